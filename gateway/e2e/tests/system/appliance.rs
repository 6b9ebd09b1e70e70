//! Wi-Fi setup of a gateway or wearable from a phone, through the device's hotspot.

use std::{
    fs,
    io::{ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::fs::PermissionsExt,
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use host::{Clock, clock::TimeSource, entropy::system_rng};
use protocol::time::UnixMillis;
use provision::hotspot::{Hotspot, HotspotDir};
use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};

use crate::support::{Program, TestHost, Ward, program::WAIT_TIMEOUT};

#[derive(Clone)]
struct Phone {
    own: [u8; 4],
    page: SocketAddr,
    host: String,
    origin: String,
    cookie: String,
}

impl Phone {
    fn at(open: &Value) -> Self {
        let origin = open["url"].as_str().unwrap().to_owned();
        let host = origin.replace("http://", "");
        Self { own: [127, 0, 0, 1], page: host.parse().unwrap(), host, origin, cookie: String::new() }
    }

    fn signed_in(open: &Value, passphrase: &str) -> Self {
        let phone = Self::at(open);
        let answer = phone.request(&[("label", passphrase)], 303, "set-cookie");
        Self { cookie: between(&answer, "set-cookie: ", ";").into(), ..phone }
    }

    /// Posts `form`, or fetches the page if `form` is empty, and checks the response's status and text.
    #[track_caller]
    fn request(&self, form: &[(&str, &str)], status: u16, part: &str) -> String {
        let escaped = |text: &str| text.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
        let body: String = form.iter().map(|(name, text)| format!("{name}={}&", escaped(text))).collect();
        let Self { own, page, host, origin, cookie } = self;
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from((*own, 0)).into()).unwrap();
        socket.connect(&(*page).into()).unwrap();
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let (method, length) = (if form.is_empty() { "GET" } else { "POST" }, body.len());
        let head =
            format!("Host: {host}\r\nOrigin: {origin}\r\nCookie: {cookie}\r\nContent-Length: {length}");
        (&socket).write_all(format!("{method} / HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
        let mut answer = String::new();
        (&socket).read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")) && answer.contains(part), "{answer}");
        answer
    }

    #[track_caller]
    fn submit_network(&self, name: &str, passphrase: &str) {
        let answer = self.request(&[("name", name), ("passphrase", passphrase)], 202, "closes its hotspot");
        assert!(!answer.contains(passphrase));
    }

    /// Whether the setup page is closed. A connection reset counts: another test's child process can keep the listening
    /// socket open between fork and exec.
    fn page_is_closed(&self) -> bool {
        let Ok(mut page) = TcpStream::connect(self.page) else { return true };
        page.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let answer = page.write_all(b"GET / HTTP/1.1\r\n\r\n").and_then(|()| page.read(&mut [0]));
        answer.is_err_and(|error| matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe))
    }
}

fn between<'a>(text: &'a str, before: &str, behind: &str) -> &'a str {
    text.split_once(before).unwrap().1.split_once(behind).unwrap().0
}

fn radio(state: &str) -> Value {
    json!({"event": "hotspot", "state": state})
}

fn joined(network: &str) -> Value {
    json!({"event": "hotspot", "state": "joined", "network": network})
}

fn read_private_file(file: &Path) -> String {
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    String::from_utf8_lossy(&fs::read(file).unwrap()).into()
}

fn passphrase_on(label: &Path) -> String {
    between(&read_private_file(label), "id=\"passphrase\"", "<").split_once('>').unwrap().1.into()
}

fn passphrase_of(ward: &Ward) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("label.svg");
    let output = ward.cli_json(&["label", file.to_str().unwrap()]);
    let passphrase = passphrase_on(&file);
    assert!(!output.to_string().contains(&passphrase));
    passphrase
}

/// Counts the TCP ports on which a program is listening.
fn listening_port_count(program: &Program) -> usize {
    let open = fs::read_dir(format!("/proc/{}/fd", program.id())).unwrap();
    let open: Vec<_> = open.filter_map(|file| fs::read_link(file.ok()?.path()).ok()).collect();
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
    let listening: Vec<_> =
        rows.filter(|row| row[3] == "0A").map(|row| format!("socket:[{}]", row[9])).collect();
    open.iter().filter(|file| listening.iter().any(|socket| *file == Path::new(socket))).count()
}

#[test]
fn appliance_joins_network_without_leaking_passphrases() {
    let mut ward =
        Ward::launched(TestHost::new(), &["env", "VITALWARD_LOG=trace"], &["--appliance", "--web", "off"]);
    let label = passphrase_of(&ward);
    assert_eq!(
        (listening_port_count(ward.gateway()), &ward.cli_json(&["hotspot"])["state"]),
        (2, &json!("waiting"))
    );
    let open = ward.cli_json(&["hotspot", "open"]);
    assert_eq!(listening_port_count(ward.gateway()), 3);
    let phone = Phone::signed_in(&open, &label);
    let (name, secret) = ("ü".repeat(16), "p".repeat(63));
    for wrong in ["", "a\nb", &format!("{name}x")] {
        phone.request(&[("name", wrong), ("passphrase", &secret)], 422, "must be 1 to 32 bytes");
    }
    for wrong in ["", "1234567", "übermäßig", &"a".repeat(64)] {
        let page = phone.request(&[("name", "\"><b>"), ("passphrase", wrong)], 422, "must be 8 to 63");
        assert!(page.contains("&quot;&gt;&lt;b&gt;"));
    }
    phone.submit_network("nowhere", "12345678");
    ward.gateway().wait_for("a failure", |line| line["state"] == "open" && line["error"].is_string());
    let page = phone.request(&[], 200, "was not found");
    phone.submit_network(&name, &secret);
    ward.gateway().wait(&joined(&name));
    assert!(phone.page_is_closed());

    let answers = ["status", "journal", "hotspot"].map(|command| ward.cli(&[command, "--json"]));
    let kept = read_private_file(&ward.folder().join("hotspot/network"));
    let all = format!("{open} {page} {answers:?} {kept} {:?}", ward.take_gateway().kill());
    assert!(!all.contains(&label) && !all.contains(&secret));
    ward.start();
    ward.gateway().wait(&joined(&name));
    assert_eq!((listening_port_count(ward.gateway()), passphrase_of(&ward)), (2, label));
}

#[test]
fn setup_page_requires_label_one_phone_and_same_origin() {
    let ward = Ward::open_with(&["--appliance"]);
    let (label, others) = (passphrase_of(&ward), passphrase_of(&Ward::open_with(&["--appliance"])));
    let network = [("name", "Ward7"), ("passphrase", "correct horse")];
    let stranger = Phone::at(&ward.cli_json(&["hotspot", "open"]));
    stranger.request(&[], 403, "SIMULATED");
    stranger.request(&network, 403, "not the label's");
    stranger.request(&[("label", &others)], 403, "not the label's");
    stranger.request(&[("label", "")], 403, "three times");
    ward.gateway().wait(&radio("waiting"));
    assert!(stranger.page_is_closed());

    let open = ward.cli_json(&["hotspot", "open"]);
    let phone = Phone::signed_in(&open, &label);
    Phone::at(&open).request(&[("label", &label)], 409, "Another phone");
    for origin in ["http://other.example", "null", ""] {
        Phone { origin: origin.into(), ..phone.clone() }.request(&network, 403, "another origin");
    }
    Phone { host: "other.example".into(), ..phone.clone() }.request(&network, 303, &phone.origin);
    assert_eq!(ward.cli_json(&["hotspot", "close"])["state"], "waiting");
    assert!(phone.page_is_closed() && ward.gateway().all(&radio("joining")).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn hotspot_closes_after_ten_minutes_despite_more_presses() {
    #[derive(Debug)]
    struct Seconds(AtomicU64);
    impl TimeSource for Seconds {
        fn age(&self) -> Duration {
            Duration::from_secs(self.0.load(Ordering::SeqCst))
        }
        fn wall(&self) -> UnixMillis {
            UnixMillis(0)
        }
    }
    static TIME: Seconds = Seconds(AtomicU64::new(0));
    let spot = TestHost::new();
    let label = HotspotDir::within(spot.path()).make_label(&mut system_rng()).unwrap();
    let hotspot = Hotspot::start(spot.path(), None, None, Clock::start_by(&TIME), |_| {});
    assert_eq!(hotspot.press().await.ok(), None);
    let phone = Phone::signed_in(&json!(hotspot.view()), label.expose());
    TIME.0.store(599, Ordering::SeqCst);
    assert_eq!(hotspot.press().await.ok(), None);
    phone.request(&[], 200, "closes in 1 min");
    TIME.0.store(600, Ordering::SeqCst);
    tokio::time::timeout(WAIT_TIMEOUT, hotspot.closed()).await.unwrap();
    assert!(phone.page_is_closed() && hotspot.view().to_string().contains("timed out after ten minutes"));
}

#[test]
fn hotspot_and_label_require_appliance_mode() {
    let ward = Ward::open();
    ward.cli(&["hotspot", "open"]).assert_exit(1, &["--appliance"]);
    ward.cli(&["label", ward.spot.path().join("l.svg").to_str().unwrap()]).assert_exit(1, &["--appliance"]);
    assert!(!ward.folder().join("hotspot").exists());
}

#[test]
fn hotspot_and_its_damaged_files_do_not_block_patients() {
    let mut ward = Ward::open_with(&["--appliance"]);
    let phone = Phone::signed_in(&ward.cli_json(&["hotspot", "open"]), &passphrase_of(&ward));
    let _first = ward.pair("P001", &[]);
    phone.submit_network("Ward7", "correct horse");
    ward.gateway().wait(&joined("Ward7"));
    ward.cli(&["hotspot", "open"]).assert_exit(64, &["Patients are connected", "--yes"]);
    Phone::signed_in(&ward.cli_json(&["hotspot", "open", "--yes"]), &passphrase_of(&ward))
        .submit_network("nowhere", "12345678");
    ward.gateway().wait_for("a failure", |line| line["state"] == "open" && line["error"].is_string());
    ward.cli_json(&["hotspot", "close"]);
    ward.gateway().wait(&joined("Ward7"));
    for file in ["hotspot/label", "hotspot/network"] {
        fs::write(ward.folder().join(file), "nonsense").unwrap();
    }
    ward.crash_and_restart();
    assert!(ward.gateway().wait(&radio("waiting"))["error"].to_string().contains("enter the network again"));
    ward.cli(&["hotspot", "open"]).assert_exit(1, &["label is damaged"]);
    ward.pair("P002", &[]);
}

/// A mock radio program that records its calls and echoes its input to stderr. It accepts only the key of the IEEE
/// 802.11 test vector (network `IEEE`, passphrase `password`).
const RADIO: &str = r#"#!/bin/sh
printf '%s ' "$@" >> "$0.calls"
tee "$0.$1" >&2
case $1 in
open) echo lo 127.0.0.1:0 ;;
join) grep -qx psk=f42c6fc52df0ebef9ebb4b90b38a5f902e83fe1b135a70e23aed762e9710a12e "$0.join" || exit 11 ;;
esac
"#;

#[test]
fn radio_program_gets_secrets_on_stdin_and_encoded_names() {
    let spot = TestHost::new();
    let program = spot.path().join("radio");
    let noted = |what: &str| fs::read_to_string(program.with_extension(what)).unwrap();
    fs::write(&program, RADIO).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
    let mut ward = Ward::launched(spot, &[], &["--appliance", "--radio", program.to_str().unwrap()]);
    let phone = Phone::at(&ward.cli_json(&["hotspot", "open"]));
    assert!(noted("open").contains("\nwpa=2\n") && noted("open").contains("\nmax_num_sta=1\n"));
    assert!(!phone.request(&[], 200, "Name of the").contains("SIMULATED"));
    Phone { own: [127, 0, 0, 2], ..phone.clone() }.request(&[], 409, "Another phone");
    phone.submit_network("\"}#$", "quote\" # and $HOME");
    ward.gateway().wait_for("a failure", |line| line["state"] == "open" && line["error"].is_string());
    assert!(noted("join").contains("\nssid=227d2324\n") && !noted("join").contains(['"', '#', '$']));
    phone.request(&[], 200, "refused the passphrase");
    phone.submit_network("IEEE", "password");
    ward.gateway().wait(&joined("IEEE"));
    ward.cli_json(&["hotspot", "open"]);
    ward.gateway().signal("TERM");
    // The output includes random names, which can contain "psk" but not "psk=".
    let output = format!("{:?}", ward.take_gateway().end());
    for secret in ["psk=", "sae_password", "f42c6fc52df0ebef", "and $HOME"] {
        assert!(!output.contains(secret), "{output}");
    }
    assert_eq!(noted("calls"), "close open close join open close join open close ");

    fs::remove_file(&program).unwrap();
    ward.start();
    ward.cli(&["hotspot", "open"]).assert_exit(1, &["The radio failed"]);
    ward.pair("P001", &[]);
}

#[test]
fn wearable_joins_newest_network_until_factory_reset() {
    let ward = Ward::open();
    let [key, label] = ["maker", "label.svg"].map(|name| ward.spot.path().join(name).display().to_string());
    let run = |line: &[&str]| ward.spot.run("wearable", line).assert_exit(0, &[]);
    run(&["firmware", "keygen", "--out", &key]);
    run(&["factory", "--serial", "SN-1", "--key", &key, "--label", &label]);
    let label = passphrase_on(Path::new(&label));
    let ctl = |words: &str| run(&["ctl", "--name", "SN-1", words]);
    let set_up = |wearable: &Program, name: &str| {
        ctl("hotspot");
        Phone::signed_in(&wearable.wait(&radio("open")), &label).submit_network(name, "correct horse");
        wearable.wait(&joined(name));
    };
    let restarted = |wearable: Program, more: &[&str]| {
        let output = format!("{:?}", wearable.kill());
        assert!(!output.contains(&label) && !output.contains("horse"));
        ward.wearable("SN-1", &[&["--button"], more].concat())
    };
    let wearable = ward.wearable("SN-1", &["--button"]);
    wearable.wait(&json!({"event": "started"}));
    assert_eq!(listening_port_count(&wearable), 0);
    set_up(&wearable, "Home");

    ward.cli_json(&["patient", "add", "NAME", "--patient", "P001"]);
    let code = ward.code(&["--wearable", "--patient", "P001", "--network", "Ward7", "--open-network"]);
    let wearable = restarted(wearable, &["--pair", &code]);
    wearable.wait(&json!({"event": "paired"}));
    wearable.wait(&joined("Ward7"));
    let wearable = restarted(wearable, &[]);
    wearable.wait(&joined("Ward7"));
    set_up(&wearable, "Ward8");
    let wearable = restarted(wearable, &[]);
    wearable.wait(&joined("Ward8"));

    ["slide configuration", "button hold 10.2", "confirm"].into_iter().for_each(ctl);
    wearable.wait(&radio("waiting"));
    assert!(!ward.spot.path().join("wearable-SN-1/hotspot/network").exists());
    set_up(&wearable, "Home");
}
