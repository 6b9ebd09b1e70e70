//! Settings that several crates need, and what the production profile rejects.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use host::{command_line::parse_address, discovery};
use protocol::{endpoint::gateway::Event, error::Fault};
use serde::{Deserialize, Deserializer, Serialize};

use crate::storage::Unrecorded;

/// The file name of the database in the data directory.
pub const DATABASE: &str = "ward.db";

/// The addresses and start-up settings of a running gateway.
#[derive(Debug, Clone)]
pub struct GatewayInfo {
    /// The patients' port.
    pub patients: SocketAddr,
    /// The wearables' port.
    pub wearables: SocketAddr,
    /// The port for Prometheus.
    pub metrics: Option<SocketAddr>,
    /// The host name or address at which clients reach this machine, if configured.
    pub address: Option<String>,
    pub data_dir: PathBuf,
    /// A description of how the database key is protected.
    pub key_protection: &'static str,
    /// The number of pending writes that the previous run lost.
    pub left_unrecorded: Unrecorded,
    /// Whether the data directory is discarded on exit, as in the demo, and so needs no backup.
    pub is_temporary: bool,
    /// Whether the gateway is showing a backup in read-only mode.
    pub is_only_shown: bool,
    /// How long a device's pairing code is valid.
    pub code_lifetime: Duration,
    /// Whether multicast DNS may leave this machine.
    pub mdns: bool,
    /// The deployment profile, if configured.
    pub profile: Option<Profile>,
}

impl GatewayInfo {
    /// The address at which other machines reach a listener. A port in the configured address applies to patients only.
    pub fn reached_at(&self, listen: SocketAddr, is_patients: bool) -> Option<String> {
        let own = discovery::reached_at(listen)?;
        self.configured_address(listen, is_patients).or_else(|| Some(own.to_string()))
    }

    /// A listener's external address, derived from the configured address; `None` if none is configured.
    pub fn configured_address(&self, listen: SocketAddr, is_patients: bool) -> Option<String> {
        let configured = self.address.as_ref()?;
        match parse_address(configured) {
            Err(_) => Some(format!("{configured}:{}", listen.port())),
            Ok(whole) if is_patients => Some(whole),
            Ok(whole) => Some(format!("{}:{}", whole.rsplit_once(':')?.0, listen.port())),
        }
    }
}
/// Default port for browsers.
pub const WEB_PORT: u16 = 8443;
/// The default for the maximum difference between a client's clock and the gateway's.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(30);

/// The gateway's deployment profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = GatewayProfile)]
pub enum Profile {
    /// For real patients: rejects unsafe settings and simulated data.
    Production,
    /// For testing: allows simulated provisioning and unencrypted payloads.
    Development,
}

/// The listen address of the web interface, or `off`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum WebListen {
    /// The web interface is disabled.
    Off,
    /// Listen on this address. Port 0 selects a free port.
    At(SocketAddr),
}

impl FromStr for WebListen {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        if typed.trim().eq_ignore_ascii_case("off") {
            return Ok(Self::Off);
        }
        parse_listen(typed, WEB_PORT)
            .map(Self::At)
            .map_err(|why| format!("{why}; or use \"off\" to disable the web interface"))
    }
}

impl TryFrom<String> for WebListen {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<WebListen> for String {
    fn from(listen: WebListen) -> Self {
        match listen {
            WebListen::Off => "off".into(),
            WebListen::At(address) => address.to_string(),
        }
    }
}

/// Deserialises a duration as text. A bare number is passed on, so that it gets the usual error about a missing unit.
///
/// # Errors
/// If the value is neither text nor a number.
pub fn length<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Typed {
        Text(String),
        Number(i64),
    }
    Ok(Some(match Typed::deserialize(from)? {
        Typed::Text(text) => text,
        Typed::Number(number) => number.to_string(),
    }))
}

/// Parses a listen address: an IP address or `localhost`, with an optional port.
///
/// # Errors
/// If the text is invalid. The message shows the accepted forms.
pub fn parse_listen(text: &str, usual_port: u16) -> Result<SocketAddr, String> {
    let typed = text.trim().replace("localhost", "127.0.0.1");
    // `::1:7300` is a valid IPv6 address, but almost certainly a typo for `[::1]:7300`.
    let is_meant = |alone: &IpAddr| alone.is_ipv4() || alone.is_loopback() || alone.is_unspecified();
    let alone = || typed.parse().ok().filter(is_meant).map(|alone| SocketAddr::new(alone, usual_port));
    typed.parse().ok().or_else(alone).ok_or_else(|| {
        format!(
            "{text:?} is not a valid listen address; write 127.0.0.1:{usual_port} for this machine only, 0.0.0.0:{usual_port} for all \
             networks, or [::1]:{usual_port}"
        )
    })
}

/// Word prefixes that mark a secret as a default or placeholder.
const DEFAULTS: [&str; 12] = [
    "admin",
    "change",
    "default",
    "example",
    "hospital",
    "mosquitto",
    "passw",
    "public",
    "secret",
    "test",
    "vitalward",
    "12345",
];

/// The fault for simulated samples in production, where a paired wearable is assumed to belong to a real patient.
pub const SIMULATED: Fault = Fault::PeerLimit(
    "no SIMULATED samples are accepted in the production profile; revoke the device, or start with --profile development",
);

pub fn is_simulated(event: &Event) -> bool {
    match event {
        Event::Vitals(batch) => batch.samples.iter().any(|sample| sample.simulated),
        Event::LiveSample(sample) => sample.simulated,
        _ => false,
    }
}

/// The key of a setting that is unsafe for production, and the remedy.
pub type UnsafeSetting = (&'static str, &'static str);

/// Whether a password or secret is too short, too repetitive or looks like a placeholder.
pub fn is_default_secret(secret: &str) -> bool {
    let small = secret.to_lowercase();
    let mut words = small.split(|c: char| !c.is_alphanumeric());
    secret.chars().collect::<std::collections::BTreeSet<_>>().len() < 8
        || secret.len() < 12
        || words.any(|word| DEFAULTS.iter().any(|default| word.starts_with(default)))
}

/// The file that marks a data directory as a replica's. No gateway runs on the directory while it exists.
pub const REPLICA_MARKER: &str = "follows.json";

/// Whether a data directory belongs to a replica.
#[must_use]
pub fn is_replica_dir(folder: &Path) -> bool {
    folder.join(REPLICA_MARKER).exists()
}

/// Deserialises a listen address, with `PORT` as the default port.
///
/// # Errors
/// If the text is not a valid listen address.
pub fn address<'de, D: Deserializer<'de>, const PORT: u16>(from: D) -> Result<Option<SocketAddr>, D::Error> {
    parse_listen(&String::deserialize(from)?, PORT).map(Some).map_err(serde::de::Error::custom)
}
