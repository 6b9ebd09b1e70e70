//! Templates for mosquitto 2's files and for the configuration of a gateway that subscribes to it.

use base64::{Engine, prelude::BASE64_STANDARD};
use hospital::envelope::{ALL_TOPICS, MAX_MESSAGE};
use sha2::{Digest, Sha512};

use super::{PID, Plan, folder::BrokerDir};

const CUSTOM_LINES_MARKER: &str = "# Your own lines stay if they are below this one.\n";
/// Maximum MQTT packet size: the largest message plus room for its topic.
const MAX_PACKET: usize = MAX_MESSAGE + 512;

/// Combines newly generated text with the user's custom lines from the previous file.
pub(super) fn with_custom_lines(text: &str, before: Option<&str>) -> String {
    let own = before.and_then(|before| before.split_once(CUSTOM_LINES_MARKER)).map_or("", |(_, own)| own);
    format!(
        "# Every `gateway broker` command regenerates this file. Add your own lines at the end.\n{text}\n{CUSTOM_LINES_MARKER}{own}"
    )
}

pub(super) fn configuration(plan: &Plan, folder: &BrokerDir) -> String {
    let (path, port) = (folder.path.display(), plan.port);
    let user = folder.user.as_ref().map(|user| format!("user {user}\n")).unwrap_or_default();
    let tls = format!(
        "certfile {path}/certs/server.crt
keyfile {path}/certs/server.key
# Minimum accepted version.
tls_version tlsv1.2
ciphers ECDHE+AESGCM:ECDHE+CHACHA20"
    );
    let network = plan.network.map(|network| {
        format!(
            "
# Network clients need a certificate. Its name is their user name.
listener {} {}
{tls}
cafile {path}/certs/ca.crt
crlfile {path}/certs/revoked.crl
require_certificate true
use_identity_as_username true
",
            network.port(),
            network.ip()
        )
    });
    format!(
        "{user}pid_file {path}/{PID}
allow_anonymous true
password_file {path}/passwords
acl_file {path}/acl
max_packet_size {MAX_PACKET}
set_tcp_nodelay true

# Readings wait here until the gateway has them on its disk; it acknowledges hundreds at once.
persistence true
persistence_location {path}/data/
autosave_interval 60
persistent_client_expiration 30d
max_queued_messages 1000000
max_queued_bytes 1000000000
max_inflight_messages 4000

# This machine. Not ::1, which would keep mosquitto from starting where IPv6 is off; clients of `localhost` try both.
listener {port} 127.0.0.1
{tls}
{}",
        network.unwrap_or_default()
    )
}

pub(super) fn access_list(plan: &Plan) -> String {
    // On reload, mosquitto drops the `topic` permissions of offline persistent sessions and stops queuing messages for
    // them. A `pattern` rule avoids this but applies to every client, so use it only without a network listener.
    let acl_keyword = if plan.network.is_some() { "topic" } else { "pattern" };
    let logins = format!(
        "# Anybody on this machine.
{acl_keyword} read hospital/#

user gateway
topic read hospital/#

user simulator
topic write {ALL_TOPICS}
"
    );
    let devices =
        plan.devices.iter().map(|(device, topic)| format!("\nuser {device}\ntopic write {topic}\n"));
    std::iter::once(logins).chain(devices).collect()
}

/// Formats a password entry as `mosquitto_passwd -H sha512` does. A random password needs no slow hash.
pub(super) fn password_line(user: &str, password: &str, salt: [u8; 12]) -> String {
    let hash = Sha512::new().chain_update(password).chain_update(salt).finalize();
    format!("{user}:$6${}${}", BASE64_STANDARD.encode(salt), BASE64_STANDARD.encode(hash))
}

pub(super) fn settings(broker: &str) -> String {
    format!(
        r#"# For `gateway --config`. Yours to change: `gateway broker setup` only keeps the broker's port right.
[[mqtt]]
broker = "{broker}"
ca = "certs/ca.crt"
user = "gateway"
password_file = "gateway.password"
subscribe = "{ALL_TOPICS}"
keys = "device_keys.json"

[metrics]
listen = "127.0.0.1:8000"
"#
    )
}
