//! The simulated legacy Pico device: its switch, setup page and menu, and the samples that the gateway stores.

use std::{
    fs,
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::PathBuf,
};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce},
    hkdf::{HKDF_SHA256, Salt},
};
use serde_json::{Value, json};

use crate::support::{
    Program, TestHost, Ward, json_includes,
    legacy::keys,
    program::{ProgramOutput, WAIT_TIMEOUT},
};

const ONE_PATIENT: &str = "patients = { box1 = 'P001' }";
const KEY: &str = "AAAAAAAAAAAAAAAA";
const IV: &str = "BBBBBBBBBBBBBBBB";
const PASSWORD: &str = "a \"password\" of more than 16 bytes";
const DEFAULT_VALUES: &str = "36.600 23.700 0.000 0.000 0.000 23.400";

fn start(spot: &TestHost, flags: &str) -> Program {
    let mut command = spot.command("wearable", &["--protocol", "pico", "--name", "box1"]);
    command.args(flags.split_whitespace()).current_dir(spot.path());
    Program::interactive(command)
}

fn ctl(spot: &TestHost, words: &str) -> ProgramOutput {
    spot.run("wearable", &["ctl", "--name", "box1", words])
}

fn event(name: &str) -> Value {
    json!({"event": name})
}

fn file(spot: &TestHost, name: &str) -> PathBuf {
    spot.path().join("wearable-box1").join(name)
}

/// Creates a data directory with the setup page's keys in Windows format (BOM, CRLF), and a dummy server.
fn prepared() -> (TestHost, TcpListener, String) {
    let (spot, server) = (TestHost::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    fs::DirBuilder::new().mode(0o700).create(file(&spot, "")).unwrap();
    fs::write(
        file(&spot, "PKEYS_SERVER_MOD.txt"),
        format!("\u{feff}{{ \"key\":\"{KEY}\",\r\n  \"iv\":\"{IV}\"}}"),
    )
    .unwrap();
    let address = server.local_addr().unwrap().to_string();
    (spot, server, address)
}

fn conf(address: &str) -> Value {
    let (ip, port) = address.split_once(':').unwrap();
    json!({"Server_ip": ip, "Server_port": port, "Wifi_name": "Station Süd, second floor", "Wifi_password": PASSWORD})
}

/// Returns the stored pulse signal (in millivolts) and other values, oldest first. Asserts that all are simulated and
/// not replayed.
fn stored(ward: &Ward) -> (Vec<i32>, Vec<String>) {
    let samples = ward.cli_json(&["vitals", "--patient", "P001", "--last", "5000"]);
    let values = |sample: &Value| {
        assert!(json_includes(sample, &json!({"origin": "insecure link", "simulated": true})), "{sample}");
        let text = |at: usize| sample["quantities"][at]["text"].as_str().unwrap();
        (text(2).replace('.', "").parse::<i32>().unwrap(), [0, 1, 3, 4, 5, 6].map(text).join(" "))
    };
    samples.as_array().unwrap().iter().rev().map(values).unzip()
}

/// A browser connected to the device's access point.
#[derive(Default)]
struct SetupBrowser {
    host: String,
    cookie: String,
    challenge: String,
}

impl SetupBrowser {
    fn near(pico: &Program) -> Self {
        let open = pico.wait(&json!({"event": "access_point", "network": "IoT_Med"}));
        Self { host: open["url"].as_str().unwrap().replace("http://", ""), ..Self::default() }
    }

    fn with_page(self) -> Self {
        let page = self.request("GET /", &[], 200);
        let between = |from, to| page.split_once(from).unwrap().1.split_once(to).unwrap().0.to_owned();
        Self { cookie: between("set-cookie: ", ';'), challenge: between("data-challenge=\"", '"'), ..self }
    }

    #[track_caller]
    fn request(&self, request: &str, body: &[u8], status: u16) -> String {
        let Self { host, cookie, .. } = self;
        let head = format!(
            "{request} HTTP/1.1\r\nHost: {host}\r\nCookie: {cookie}\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        let (mut stream, mut answer) = (TcpStream::connect(host).unwrap(), String::new());
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
        answer
    }

    fn encrypt_form(&self, conf: &Value, keys: [&str; 2]) -> Vec<u8> {
        let secret = Salt::new(HKDF_SHA256, self.challenge.as_bytes()).extract(keys.concat().as_bytes());
        let key = LessSafeKey::new(secret.expand(&[b"vitalward pico form 1"], &AES_256_GCM).unwrap().into());
        let (iv, mut bytes) = ([7; 12], conf.to_string().into_bytes());
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(iv), Aad::empty(), &mut bytes).unwrap();
        [&iv[..], &bytes].concat()
    }
}

#[test]
fn device_sends_after_setup_and_restart_is_not_a_replay() {
    let ward = Ward::with_legacy(&keys(2..3), "patients = { box2 = 'P001' }");
    let pico = start(&ward.spot, "--speed 0 --samples 500");
    ward.cli_json(&["legacy", "import", pico.wait(&event("key_for_gateway"))["file"].as_str().unwrap()]);
    ward.cli_json(&["legacy", "assign", "box1", "P001"]);
    let read = |name| serde_json::from_slice::<Value>(&fs::read(file(&ward.spot, name)).unwrap()).unwrap();
    let (for_page, for_records) = (read("PKEYS_SERVER_MOD.txt"), read("PKEYS_CLIENT_MOD.txt"));
    let [for_page, for_records] =
        [&for_page, &for_records].map(|keys| ["key", "iv"].map(|name| keys[name].as_str().unwrap()));
    let (station, conf) = (SetupBrowser::near(&pico).with_page(), conf(&ward.legacy()));
    station.request("POST /", &station.encrypt_form(&conf, for_records), 403);
    station.request("POST /", &station.encrypt_form(&conf, for_page), 200);
    pico.wait(&json!({"event": "joined", "network": conf["Wifi_name"]}));
    pico.wait(&json!({"event": "sent", "records": 500}));
    let output = pico.end();
    output.assert_exit(0, &[]);
    assert!(
        [for_page[0], for_records[0], "than 16 bytes"]
            .iter()
            .all(|secret| !format!("{output:?}").contains(secret))
    );
    assert_eq!(read("conf_file.txt"), conf);
    assert_eq!(file(&ward.spot, "conf_file.txt").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    ward.wait_for_samples("P001", 500);

    start(&ward.spot, "--speed 100 --samples 100").end().assert_exit(0, &[]);
    ward.wait_for_samples("P001", 600);
    let (pulse, others) = stored(&ward);
    assert_eq!(others, [DEFAULT_VALUES; 600]);
    assert!((0..100).all(|n| pulse[n].abs_diff(pulse[n + 400]) <= 6), "the signal must repeat: {pulse:?}");
    assert!(
        pulse[0] < 2_000 && pulse.iter().any(|peak| *peak > 3_500),
        "the signal must resemble an ECG: {pulse:?}"
    );
}

#[test]
fn setup_rejects_forged_replayed_and_second_browser_forms() {
    let (spot, _server, address) = prepared();
    let (pico, good) = (start(&spot, ""), conf(&address));
    let station = SetupBrowser::near(&pico).with_page();
    let form = station.encrypt_form(&good, [KEY, IV]);
    let second = SetupBrowser { host: station.host.clone(), ..SetupBrowser::default() };
    assert!(second.request("GET /", &[], 409).contains("Another browser"));
    second.request("POST /", &form, 409);
    for wrong in [[KEY, KEY], [IV, IV]] {
        assert!(
            station.request("POST /", &station.encrypt_form(&good, wrong), 403).contains("Check both keys")
        );
    }
    for at in [0, 30, form.len() - 1] {
        let mut changed = form.clone();
        changed[at] ^= 1;
        station.request("POST /", &changed, 403);
    }
    station.request("POST /", &station.encrypt_form(&conf("127.0.0.1:65536"), [KEY, IV]), 422);
    ctl(&spot, "slide working").assert_exit(1, &["conf_file.txt: The file is missing"]);
    station.request("POST /", &form, 200);
    pico.wait(&json!({"event": "connected", "gateway": address}));

    ctl(&spot, "slide configuration").assert_exit(0, &[]);
    SetupBrowser::near(&pico).with_page().request("POST /", &form, 403);
    ctl(&spot, "slide working").assert_exit(0, &[]);
    pico.wait(&event("connected"));
    ctl(&spot, "stop").assert_exit(0, &[]);
    pico.end().assert_exit(0, &[]);
}

#[test]
fn old_setup_form_requires_allow_old_form() {
    let (spot, _server, address) = prepared();
    let (key, (ip, port)) = (pico::Key::of_text(KEY, IV).unwrap(), address.split_once(':').unwrap());
    let fields = [("server_ip", ip), ("server_port", port), ("wifi_name", "IoT"), ("wifi_pass", "IoT")].map(
        |(name, value)| {
            let block = format!("{value:#>16}").into_bytes().try_into().unwrap();
            format!("{name}={}", hex::encode(key.encrypt(&block, key.iv())))
        },
    );
    let request = format!("GET /action_page.php?{}", fields.join("&"));
    let pico = start(&spot, "");
    assert!(SetupBrowser::near(&pico).request(&request, &[], 403).contains("--allow-old-form"));
    pico.kill();
    // The saved configuration takes precedence over `--gateway`.
    let pico = start(&spot, &format!("--allow-old-form --slide configuration --gateway localhost:{port}"));
    SetupBrowser::near(&pico).request(&request, &[], 200);
    pico.wait(&json!({"event": "connected", "gateway": address}));
}

#[test]
fn all_twelve_menu_options_change_the_stored_samples() {
    let ward = Ward::with_legacy(&keys(1..2), ONE_PATIENT);
    let address = ward.legacy().replace("127.0.0.1", "localhost");
    let mut pico = start(&ward.spot, &format!("--keys DEVICES_KEYS.txt --gateway {address} --plain"));
    let mut answer = |line: &str, part: &str| {
        pico.type_line(line);
        pico.wait_for(part, |line| line.to_string().contains(part));
    };
    answer("13", "there is no option 13; choose 1 to 12");
    answer("f", "f is not an option");
    answer("finger off", "a Pico box supports only");
    let sent = || {
        ward.spot.run("wearable", &["ctl", "--name", "box1", "--json", "status"]).json()["sent"]
            .as_u64()
            .unwrap()
    };
    // Sending a record prints no event line, so poll the device's status.
    let one_more = || {
        let before = sent();
        (0..5_000).map(|_| sent()).find(|now| *now > before).expect("the device sent no further record")
    };
    let mut count = one_more();
    for (number, what) in (1..).step_by(2).zip(["temperature", "mcu", "mpu", "x", "y", "z"]) {
        for (number, sign) in [(number + 1, '-'), (number, '+')] {
            answer(&number.to_string(), &format!("{what} {sign}"));
            count = one_more();
        }
    }
    pico.type_line("q");
    pico.end().assert_exit(0, &[]);
    ward.wait_for_samples("P001", count);
    let (_, mut values) = stored(&ward);
    values.dedup();
    let lowered = [
        "36.100 23.700 0.000 0.000 0.000 23.400",
        "36.600 23.200 0.000 0.000 0.000 23.400",
        "36.600 23.700 0.000 0.000 0.000 22.900",
        "36.600 23.700 -0.100 0.000 0.000 23.400",
        "36.600 23.700 0.000 -0.100 0.000 23.400",
        "36.600 23.700 0.000 0.000 -0.100 23.400",
    ];
    assert_eq!(values[1..], lowered.map(|lowered| [lowered, DEFAULT_VALUES]).concat());
}

#[test]
fn device_retries_until_the_gateway_is_available() {
    let mut ward = Ward::with_legacy(&keys(1..2), ONE_PATIENT);
    // Use the ward's own loopback address, so that no other test can take the port.
    let address =
        TcpListener::bind((ward.wearables.split_once(':').unwrap().0, 0)).unwrap().local_addr().unwrap();
    let pico = start(
        &ward.spot,
        &format!("--keys DEVICES_KEYS.txt --gateway {address} --data-dir new/box --headless"),
    );
    pico.wait(&event("disconnected"));
    fs::write(ward.spot.path().join("gateway.toml"), format!("[legacy]\nlisten = '{address}'")).unwrap();
    for _ in 0..2 {
        ward.crash_and_restart();
        ward.wait_for_samples("P001", 1);
    }
    pico.signal("TERM");
    pico.end().assert_exit(0, &[]);
}

#[test]
fn invalid_flags_and_files_are_reported_with_a_remedy() {
    let (spot, ..) = prepared();
    fs::write(spot.path().join("others.txt"), keys(2..3)).unwrap();
    start(&spot, "--keys others.txt").end().assert_exit(64, &["no line has the id box1"]);
    start(&spot, "--scenario fever").end().assert_exit(64, &["--scenario is for --protocol vitalward only"]);
    for (name, advice) in [("conf_file.txt", "--slide configuration"), ("PKEYS_CLIENT_MOD.txt", "remove it")]
    {
        fs::write(file(&spot, name), "{").unwrap();
        start(&spot, "").end().assert_exit(78, &[name, advice]);
    }
}
