//! The patient portal, with a scripted phone. `gateway/tests/pages` tests the real app in browsers.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    sync::Arc,
};

use crypto::identity::SigningKey;
use host::{Clock, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedGateway},
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::PairingEndpoint,
    },
    error::{Fault, Refusal},
    handshake::{Channel, ClientOptions},
    pairing::initiator::Candidate,
    portal::{Statement, Subscription},
    time::ClockFlag,
};
use serde_json::{Value, json};
use tungstenite::{ClientRequestBuilder, WebSocket};

use crate::{
    channels::settings,
    support::{Program, TestHost, Ward, program::WAIT_TIMEOUT, site::free_port, until},
};

fn open(spot: TestHost, portal: &str) -> (Ward, String) {
    let config = settings(&spot, &format!("[portal]\n{portal}"));
    let ward = Ward::launched(spot, &[], &["--config", &config]);
    let url = ward.cli_json(&["status"])["portal"].as_str().unwrap().to_owned();
    (ward, url)
}

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address.trim_start_matches("http://")).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    stream
}

/// Sends one request, such as `GET /`, and returns the response.
fn request(url: &str, line: &str, body: &[u8]) -> String {
    let (mut stream, host, mut response) = (connect(url), url.trim_start_matches("http://"), Vec::new());
    let head = format!(
        "{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
    stream.read_to_end(&mut response).unwrap();
    String::from_utf8_lossy(&response).into()
}

fn socket(address: &str, origin: &str) -> Option<WebSocket<TcpStream>> {
    signed_socket(address, origin, "unsigned")
}

fn signed_socket(address: &str, origin: &str, signed: &str) -> Option<WebSocket<TcpStream>> {
    let uri = format!("{}/socket", address.replace("http", "ws")).parse().unwrap();
    let request = ClientRequestBuilder::new(uri)
        .with_sub_protocol(signed)
        .with_header("Origin", origin)
        .with_header("X-Forwarded-For", "192.0.2.9, 192.0.2.1");
    tungstenite::client(request, connect(address)).ok().map(|(socket, _)| socket)
}

struct Phone {
    identity: Arc<ClientIdentity>,
    gateway: PinnedGateway,
}

impl Phone {
    fn pair(address: &str, origin: &str, code: &str) -> Self {
        Self::try_pair(address, origin, code).unwrap()
    }

    fn try_pair(address: &str, origin: &str, code: &str) -> Result<Self, Fault> {
        let (mut socket, clock, rng) = (socket(address, origin).unwrap(), Clock::start(), &mut system_rng());
        let (kind, receipts) = (ClientKind::Patient, Some(SigningKey::generate(rng)));
        let candidate = Candidate {
            kind,
            wanted: None,
            name: None,
            login: LoginKey::generate(kind, rng).unwrap(),
            receipts,
        };
        let mut pairing =
            PairingEndpoint::start(candidate, code.parse().unwrap(), Channel::web(origin), clock.now(), rng);
        loop {
            while let Some(bytes) = pairing.poll_transmit() {
                socket.send(bytes.into()).unwrap();
            }
            pairing.handle_bytes(&socket.read().unwrap().into_data(), clock.now(), rng);
            if let Some(granted) = pairing.poll_outcome() {
                return granted
                    .map(|granted| Self { identity: Arc::new(granted.identity), gateway: granted.gateway });
            }
        }
    }

    /// Returns the open session's socket, or `None` if the login is refused.
    fn log_in(&self, address: &str, origin: &str, bound_to: &str) -> Option<WebSocket<TcpStream>> {
        self.log_in_on(self.dial(address, origin)?, bound_to)
    }

    fn dial(&self, address: &str, origin: &str) -> Option<WebSocket<TcpStream>> {
        signed_socket(address, origin, &hex::encode(self.sign(&Statement::Connecting)))
    }

    fn sign(&self, statement: &Statement) -> Vec<u8> {
        statement.sign(&"P001".parse().unwrap(), self.identity.receipts.as_ref().unwrap())
    }

    fn log_in_on(&self, mut socket: WebSocket<TcpStream>, bound_to: &str) -> Option<WebSocket<TcpStream>> {
        let (clock, rng) = (Clock::start(), &mut system_rng());
        let options = ClientOptions::of(ClientKind::Patient, Channel::web(bound_to), ClockFlag::Synced);
        let (identity, gateway) = (Arc::clone(&self.identity), self.gateway.clone());
        let mut endpoint =
            ClientEndpoint::connect(identity, gateway, None, options, clock.now(), rng).unwrap();
        while !endpoint.is_closed() {
            while let Some(bytes) = endpoint.poll_transmit() {
                socket.send(bytes.into()).ok()?;
            }
            endpoint.handle_bytes(&socket.read().ok()?.into_data(), clock.now(), rng);
            if std::iter::from_fn(|| endpoint.poll_event())
                .any(|event| matches!(event, Event::Established { .. }))
            {
                return Some(socket);
            }
        }
        None
    }

    fn subscribe(&self, url: &str, endpoint: Option<&str>) -> String {
        let subscription =
            endpoint.map(|it| Subscription { endpoint: it.into(), public_key: vec![4], auth: [1; 16] });
        let statement = Statement::Notifications { revision: 1, subscription, language: *b"en" };
        request(url, "POST /statement", &self.sign(&statement))
    }
}

fn invite(ward: &Ward, url: &str, more: &[&str]) -> String {
    let invitation = ward.cli_json(&[&["invite", "P001"], more].concat());
    invitation["url"].as_str().unwrap().strip_prefix(&format!("{url}/#")).unwrap().to_owned()
}

const LOCAL: &str = "listen = '127.0.0.1:0'\npush_services = []";

#[test]
fn portal_serves_the_app_and_no_staff_route() {
    let (_ward, url) = open(TestHost::new(), LOCAL);
    let page = request(&url, "GET /", &[]);
    assert!(page.contains(" 200 ") && page.contains("content-security-policy: default-src 'self'"), "{page}");
    assert!(!request(&url, "GET /worker.js", &[]).contains("{{version}}"));
    for line in
        ["GET /live", "GET /openapi.json", "GET /fhir/Patient", "GET /files/main.js", "GET /../Cargo.toml"]
    {
        assert!(request(&url, line, &[]).starts_with("HTTP/1.1 404"), "{line}");
    }
    assert!(request(&url, "POST /api/status", b"{}").starts_with("HTTP/1.1 405"));
    assert!(request(&url, "POST /statement", b"{}").starts_with("HTTP/1.1 400"));
    assert!(request(&url, "POST /statement", &[0; 5_000]).starts_with("HTTP/1.1 413"));
    assert!(socket(&url, "https://other.example").is_none());
}

#[test]
fn closed_phone_raises_no_alarm_and_a_new_one_revokes_it() {
    let (ward, url) = open(TestHost::new(), LOCAL);
    ward.cli_json(&["patient", "add", "Patient A"]);
    let old = Phone::pair(&url, &url, &invite(&ward, &url, &[]));
    assert!(old.log_in(&url, &url, "https://other.example").is_none());
    let session = old.log_in(&url, &url, &url).unwrap();
    let state = || ward.cli_json(&["patients"])[0]["phone_app"]["state"].clone();
    assert_eq!(state(), "open");
    assert!(
        old.subscribe(&url, Some("https://push.example/a"))
            .contains("does not allow this browser's push service")
    );
    assert!(old.subscribe(&url, None).starts_with("HTTP/1.1 204"));
    drop(session);
    ward.gateway().wait(&json!({"event": "disconnected", "asleep": true}));
    assert_eq!(state(), "unreachable");
    assert!(ward.cli(&["status"]).text().contains("would NOT REACH 1 phone (P001)"));

    let new = Phone::pair(&url, &url, &invite(&ward, &url, &["--replace", "--restore-conversation"]));
    let _session = new.log_in(&url, &url, &url).unwrap();
    assert!(old.log_in(&url, &url, &url).is_none());
    assert!(old.subscribe(&url, None).starts_with("HTTP/1.1 403"));
}

/// Pipelines 50 forged statements, because one request per round trip stays below the rate limit on a busy machine.
fn is_burst_refused(url: &str) -> bool {
    let (mut stream, host, mut responses) = (connect(url), url.trim_start_matches("http://"), Vec::new());
    let forged = |mode| {
        format!(
            "POST /statement HTTP/1.1\r\nHost: {host}\r\nConnection: {mode}\r\nContent-Length: 6\r\n\r\nforged"
        )
    };
    stream.write_all((forged("keep-alive").repeat(49) + &forged("close")).as_bytes()).unwrap();
    stream.read_to_end(&mut responses).unwrap();
    String::from_utf8_lossy(&responses).contains("HTTP/1.1 429")
}

#[test]
fn flood_from_a_phones_own_address_does_not_lock_it_out() {
    let (ward, url) = open(TestHost::new(), LOCAL);
    ward.cli_json(&["patient", "add", "Patient A"]);
    let phone = Phone::pair(&url, &url, &invite(&ward, &url, &[]));
    let _first_login = phone.log_in(&url, &url, &url).unwrap();
    assert!((0..400).any(|_| is_burst_refused(&url)));
    assert!(phone.subscribe(&url, None).starts_with("HTTP/1.1 204"));
    let during_login = phone.dial(&url, &url).unwrap();
    let mut idle: Vec<_> = (0..300).map(|_| connect(&url)).collect();
    assert_eq!(idle[0].read(&mut [0]).unwrap(), 0, "the oldest idle connection is closed");
    assert!(phone.log_in_on(during_login, &url).is_some());
    assert!(phone.log_in(&url, &url, &url).is_some());
}

/// `cargo bench -p benches --bench alarms` measures the effect on alarm latency.
#[test]
fn anonymous_requests_are_served_by_the_portals_own_thread() {
    let (ward, url) = open(TestHost::new(), LOCAL);
    let switches = || -> u64 {
        let threads = fs::read_dir(format!("/proc/{}/task", ward.gateway().id())).unwrap();
        let status = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
        let status: String = status.filter(|status| status.starts_with("Name:\tportal\n")).collect();
        let counts = status.lines().filter_map(|line| line.split_once("ctxt_switches:\t"));
        counts.map(|(_, count)| count.parse::<u64>().unwrap()).sum()
    };
    let before = switches();
    (0..200).for_each(|_| assert!(request(&url, "POST /statement", b"forged").starts_with("HTTP/1.1 400")));
    assert!(switches() >= before + 20);
}

#[test]
fn portal_cannot_use_up_the_attempts_of_a_wearables_code() {
    let (ward, url) = open(TestHost::new(), LOCAL);
    ward.cli_json(&["patient", "add", "Patient A"]);
    let code = ward.cli_json(&["pair", "--wearable", "P001"])["code"].as_str().unwrap().to_owned();
    let wrong = format!("{}{}", &code[..code.len() - 1], if code.ends_with('2') { '3' } else { '2' });
    let refusal = Phone::try_pair(&url, &url, &wrong).err();
    assert_eq!(refusal, Some(Fault::Refused(Refusal::CodeUnknown)));
}

#[test]
fn behind_a_proxy_the_public_origin_and_forwarded_address_count() {
    let address = format!("127.0.0.1:{}", free_port());
    let (ward, url) =
        open(TestHost::new(), &format!("listen = '{address}'\nurl = 'https://app.clinic.example'"));
    ward.cli_json(&["patient", "add", "Patient A"]);
    let address = format!("http://{address}");
    assert!(socket(&address, &address).is_none());
    let phone = Phone::pair(&address, &url, &invite(&ward, &url, &[]));
    let _session = phone.log_in(&address, &url, &url).unwrap();
    ward.gateway().wait(&json!({"event": "session", "source": "192.0.2.1:0"}));
}

#[test]
fn chosen_port_is_kept_for_the_next_start() {
    let mut ward = Ward::open_with(&["--portal", &prerequisites::own_address().to_string()]);
    let url = ward.cli_json(&["status"])["portal"].clone();
    ward.take_gateway().kill();
    let again = ward.spot.start("gateway", &["--headless"]);
    again.wait(&json!({"event": "listening"}));
    assert!(url.is_string() && ward.cli_json(&["status"])["portal"] == url, "{url}");
}

#[test]
fn certificate_is_obtained_by_acme_and_survives_a_restart() {
    if prerequisites::program("pebble", "apt install pebble").is_none() {
        return;
    }
    let (spot, [acme, management, dns, dns_management, portal]) =
        (TestHost::new(), [(); 5].map(|()| free_port()));
    let file = |name: &str| spot.path().join(name).display().to_string();
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(file("pebble.crt"), own.cert.pem()).unwrap();
    fs::write(file("pebble.key"), own.signing_key.serialize_pem()).unwrap();
    let config = json!({"pebble": {
        "listenAddress": format!("127.0.0.1:{acme}"), "managementListenAddress": format!("127.0.0.1:{management}"),
        "certificate": file("pebble.crt"), "privateKey": file("pebble.key"), "tlsPort": portal, "httpPort": portal,
    }});
    fs::write(file("pebble.json"), config.to_string()).unwrap();
    let dns = format!("127.0.0.1:{dns}");
    let resolver = format!(
        "-dns01={dns} -management=127.0.0.1:{dns_management} -http01= -https01= -tlsalpn01= -defaultIPv6="
    );
    let _resolver = spot.start("pebble-challtestsrv", &Vec::from_iter(resolver.split(' ')));
    let mut pebble = spot.command("pebble", &["-config", &file("pebble.json"), "-dnsserver", &dns]);
    pebble.env("PEBBLE_VA_NOSLEEP", "1").env("PEBBLE_WFE_NONCEREJECT", "0");
    let pebble = Program::start(pebble, None);
    let curl =
        |arguments: &[&str]| spot.run("curl", &[&["-sf", "--noproxy", "*", "-m", "10"], arguments].concat());
    let root = format!("https://127.0.0.1:{management}/roots/0");
    let fetch_root = || curl(&["--cacert", &file("pebble.crt"), "-o", &file("root.crt"), &root]).code;
    until(
        "pebble",
        || (fetch_root(), TcpStream::connect(("127.0.0.1", dns_management)).is_ok()),
        |up| *up == (Some(0), true),
    );

    let settings = format!(
        "listen = '127.0.0.1:{portal}'\nurl = 'https://app.clinic.example:{portal}'\npush_services = []\n\
         acme_directory = 'https://127.0.0.1:{acme}/dir'\nca = 'pebble.crt'"
    );
    let (mut ward, url) = open(spot.clone(), &settings);
    let resolve = format!("app.clinic.example:{portal}:127.0.0.1");
    let describe =
        || curl(&["--cacert", &file("root.crt"), "--resolve", &resolve, &format!("{url}/portal.json")]);
    let warnings = |ward: &Ward| ward.cli_json(&["status"])["portal_warnings"].clone();
    until(
        "a trusted certificate",
        || (describe().code, warnings(&ward)),
        |found| *found == (Some(0), Value::Null),
    );
    let vapid = describe().json()["vapid"].clone();
    pebble.kill();
    ward.crash_and_restart();
    assert!(vapid.is_string() && describe().json()["vapid"] == vapid);
}

#[test]
fn unusable_certificate_is_a_warning_and_not_a_failed_start() {
    let settings = "url = 'https://app.clinic.example'\ncertificate = 'app.crt'\ncertificate_key = 'app.key'";
    let (ward, _) = open(TestHost::new(), &format!("{LOCAL}\n{settings}"));
    let status = ward.cli(&["status"]).text();
    assert!(status.contains("phones CANNOT CONNECT") && status.contains("app.crt"), "{status}");
}
