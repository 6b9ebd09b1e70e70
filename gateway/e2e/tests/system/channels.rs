//! Notifications through real ntfy and SMTP servers and a mock webhook receiver; on-call rotas and quiet hours.

use std::fs;

use aws_lc_rs::hmac;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::support::{
    AdjustableClock, Program, TestHost, Ward,
    mock_server::{MockRequest, MockServer},
    site::free_port,
    until,
};

/// The test secret, used as token, password and signing key.
const SECRET: &str = "U0lNVUxBVEVEIHNlY3JldCBvZiBhIHN0b3J5";
pub(crate) const NTFY_TOKEN: &str = "tk_simulated0token0of0a0story000";

#[derive(Debug, Default)]
struct Inbox {
    taken: Vec<MockRequest>,
    fails: Option<u16>,
}

fn handle_webhook(server: &MockServer<Inbox>, asked: &MockRequest) -> (u16, Value) {
    server.with(|inbox| {
        inbox.taken.extend((inbox.fails.is_none() && !asked.text.is_empty()).then(|| asked.clone()));
        (inbox.fails.unwrap_or(200), json!({}))
    })
}

pub(crate) fn settings(spot: &TestHost, text: &str) -> String {
    fs::write(spot.path().join("secret"), SECRET).unwrap();
    fs::write(spot.path().join("ward.toml"), text).unwrap();
    spot.path().join("ward.toml").display().to_string()
}

pub(crate) fn ward(spot: TestHost, text: &str) -> Ward {
    let settings = settings(&spot, text);
    let ward = Ward::launched(spot, &["env", "TZ=UTC"], &["--config", &settings]);
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    ward
}

fn admit_with_wearable(ward: &Ward) -> Program {
    ward.cli_json(&["patient", "add", "Jörg Müßig", "--room", "12"]);
    ward.pair_wearable("W1", "P001", &["--button"])
}

/// Calls for help with the wearable's button and returns the alarm number.
fn call_for_help(ward: &Ward) -> String {
    ward.spot.run("wearable", &["ctl", "--name", "W1", "button", "twice"]).assert_exit(0, &[]);
    ward.gateway().wait(&json!({"event": "alarm", "condition": "help"}))["alarm"].to_string()
}

/// Starts an ntfy server that requires the token in `ntfy.token`, and returns it with its URL.
pub(crate) fn ntfy(spot: &TestHost) -> Option<(Program, String)> {
    prerequisites::program("ntfy", "micromamba install -c conda-forge ntfy")?;
    let (address, folder) = (format!("127.0.0.1:{}", free_port()), spot.path().display());
    // The password hash is a dummy that matches no password.
    let settings = json!({
        "listen-http": address, "log-format": "json", "log-file": "/dev/stdout",
        "auth-file": format!("{folder}/users.db"), "auth-default-access": "deny-all",
        "auth-users": [format!("ward:$2a$10${}:admin", "a".repeat(53))], "auth-tokens": [format!("ward:{NTFY_TOKEN}")],
    });
    fs::write(spot.path().join("ntfy.yml"), settings.to_string()).unwrap();
    fs::write(spot.path().join("ntfy.token"), NTFY_TOKEN).unwrap();
    let server = spot.start("ntfy", &["serve", "--config", &format!("{folder}/ntfy.yml")]);
    server.wait_for("ntfy to listen", |line| line.to_string().contains("Listening on"));
    Some((server, format!("http://{address}")))
}

/// Subscribes to an ntfy topic, as a phone would.
pub(crate) fn subscribe(spot: &TestHost, url: &str, topic: &Value) -> Program {
    let (bearer, stream) =
        (format!("Authorization: Bearer {NTFY_TOKEN}"), format!("{url}/{}/json", topic.as_str().unwrap()));
    let phone = spot.start("curl", &["-sN", "--retry", "9", "--retry-connrefused", "-H", &bearer, &stream]);
    phone.wait(&json!({"event": "open"}));
    phone
}

#[test]
fn arrest_while_offline_reaches_ntfy_after_reconnect() {
    let spot = TestHost::new();
    let Some((_server, url)) = ntfy(&spot) else { return };
    let ward = ward(spot.clone(), &format!("[ntfy]\nserver = '{url}'\ntoken_file = 'ntfy.token'"));
    ward.cli_json(&["duty", "Ann", "on"]);
    let phone = subscribe(&spot, &url, &ward.cli_json(&["channel", "add", "Ann", "ntfy"])["address"]);
    ward.cli_json(&["patient", "add", "Patient A"]);
    let ecg = concat!(env!("CARGO_MANIFEST_DIR"), "/../../wearable-fw/sim/recordings/mitdb-208.rec");
    let wearable = ward.pair_wearable("W1", "P001", &["--recording", ecg, "--tell-samples"]);
    // Time each step by counting samples, which the wearable records once per second.
    for (seconds, part, action) in
        [(8, "network", "off"), (1, "heart", "stop"), (20, "heart", "beat"), (30, "network", "on")]
    {
        (0..seconds).for_each(|_| drop(wearable.wait(&json!({"event": "taken"}))));
        spot.run("wearable", &["ctl", "--name", "W1", part, action]).assert_exit(0, &[]);
    }
    let stored = || ward.cli(&["vitals", "--patient", "P001", "--last", "200"]).text();
    until("the arrest is stored", stored, |rows| rows.contains("NO BEAT"));

    let is_report = |text: &str| text.contains("NO HEARTBEAT") && text.contains("reported late");
    let rung = phone.wait_for("the arrest", |line| line["title"].as_str().is_some_and(is_report));
    assert!(rung["priority"].as_u64() >= Some(4), "{rung}");
    let alarms = ward.cli_json(&["alarms"]);
    let arrests = Vec::from_iter(
        alarms.as_array().unwrap().iter().filter(|alarm| alarm["condition"] == "no_heartbeat"),
    );
    let [arrest] = arrests[..] else { panic!("{alarms}") };
    assert!(arrest["state"] == "latched" && is_report(arrest["text"].as_str().unwrap()), "{arrest}");
    let shown = ward.cli(&["alarm", "show", &arrest["alarm"].to_string()]);
    assert!(shown.text().contains("latched until accepted"), "{shown:?}");
    let file = spot.path().join("handover.html");
    ward.cli(&["handover", "--out", file.to_str().unwrap()]).assert_exit(0, &[]);
    let page = fs::read_to_string(file).unwrap();
    assert!(page.split("<td>").skip(1).any(is_report), "{page}");
}

#[test]
fn alarm_in_rota_gap_overrides_quiet_hours_and_repeats() {
    let (spot, clock) = (TestHost::new(), AdjustableClock::new());
    let Some((_server, url)) = ntfy(&spot) else { return };
    let ward = ward(spot.with(&clock), &format!("[ntfy]\nserver = '{url}'\ntoken_file = 'ntfy.token'"));
    let phone = subscribe(&spot, &url, &ward.cli_json(&["channel", "add", "Ann", "ntfy"])["address"]);
    let [from, to] = [4, 12].map(|ahead| (crate::support::telegram::now() / 3_600_000 + ahead) % 24);
    ward.cli_json(&["quiet", "Ann", "0-24"]);
    for command in [&["rota", "Ann", &format!("{from}:30-{to}:30")][..], &["rota"], &["status"]] {
        let text = ward.cli(command).text();
        assert!(text.contains(&format!("no rota covers {to:02}:30-{from:02}:30")), "{text}");
    }
    let _wearable = admit_with_wearable(&ward);
    ward.cli_json(&["limits", "P001", "--hr", "45..80"]);
    phone.wait(&json!({"priority": 4}));
    let alarm: u64 = call_for_help(&ward).parse().unwrap();
    let first = phone.wait(&json!({"priority": 5}));
    clock.set(121, 0);
    assert_eq!(phone.wait(&json!({"priority": 5}))["title"], first["title"]);
    phone.wait(&json!({"priority": 2, "sequence_id": first["sequence_id"]}));
    assert_eq!(ward.gateway().all(&json!({"alarm": alarm, "step": "told"})).len(), 1);
}

#[test]
fn quiet_hours_suppress_ntfy_until_on_duty() {
    let (spot, clock) = (TestHost::new(), AdjustableClock::new());
    let Some((_server, url)) = ntfy(&spot) else { return };
    let ward = ward(spot.with(&clock), &format!("[ntfy]\nserver = '{url}'\ntoken_file = 'ntfy.token'"));
    ward.cli_json(&["staff", "add", "Bob", "--role", "nurse"]);
    ward.cli_json(&["duty", "Bob", "on"]);
    ward.cli_json(&["alarm", "times", "--next", "1s"]);
    ward.cli(&["channel", "add", "Ann", "mail", "ann@ward.invalid"]).assert_exit(1, &["no [mail]"]);
    let topic = ward.cli_json(&["channel", "add", "Ann", "ntfy", "--names"])["address"].clone();
    let phone = subscribe(&spot, &url, &topic);
    let message = json!({"event": "message"});
    let token = ward.cli_json(&["token", "create", "--role", "nurse", "--expires", "1h"]);
    for (arguments, code) in [
        (&["channel", "list"][..], 0),
        (&["channel", "add", "Ann", "ntfy"], 1),
        (&["quiet", "Ann", "0-24"], 1),
    ] {
        let mut command = ward.spot.command("gateway", arguments);
        command.env("VITALWARD_TOKEN", token["token"].as_str().unwrap());
        let output = Program::start(command, None).end();
        assert!(output.code == Some(code) && !output.text().contains(topic.as_str().unwrap()), "{output:?}");
    }
    assert_eq!(ward.cli_json(&["quiet", "Ann", "0-24"])["now"], true);
    let _wearable = admit_with_wearable(&ward);
    ward.cli_json(&["limits", "P001", "--hr", "45..80"]);
    let held = ward
        .gateway()
        .wait(&json!({"step": "not_told", "who": "Ann", "why": "quiet hours, and not on duty"}));
    assert!(phone.all(&message).is_empty());

    let hour = crate::support::telegram::now() / 3_600_000 % 24;
    ward.cli_json(&["rota", "Ann", &format!("{hour}-{}", (hour + 2) % 24)]);
    let rung = phone.wait(&message);
    assert_eq!(rung["priority"], 4, "{rung}");
    assert!(rung["title"].as_str().unwrap().starts_with("!! room 12, Jörg Müßig (P001): HR"), "{rung}");
    ward.cli_json(&["alarm", "accept", &held["alarm"].to_string(), "--as", "Bob"]);
    let settled = phone.wait(&json!({"priority": 2, "sequence_id": rung["sequence_id"].as_str().unwrap()}));
    assert!(settled["title"].as_str().unwrap().starts_with("Accepted by Bob"), "{settled}");
    clock.set(2 * 3_600, 0);
    ward.gateway().wait(&json!({"event": "duty", "who": "Ann", "on": false, "by": {"person": "the rota"}}));

    // A high-priority alarm overrides quiet hours.
    call_for_help(&ward);
    assert!(phone.wait(&json!({"priority": 5}))["title"].as_str().unwrap().contains("CALLS FOR HELP"));
}

#[test]
fn updates_leave_ntfys_default_rate_limit_to_alarms() {
    let spot = TestHost::new();
    let Some((_server, url)) = ntfy(&spot) else { return };
    let ward = ward(spot.clone(), &format!("[ntfy]\nserver = '{url}'\ntoken_file = 'ntfy.token'"));
    let nurses = Vec::from_iter((1..=12).map(|number| format!("Nurse {number}")));
    for nurse in &nurses {
        ward.cli_json(&["staff", "add", nurse, "--role", "nurse"]);
        ward.cli_json(&["channel", "add", nurse, "ntfy"]);
    }
    // Four calls to all staff need 48 of ntfy's 60 requests. Their updates would need up to 96 more.
    let mut patients = ["P001", "P002", "P003", "P004"].map(|id| {
        let code = ward.code(&["--patient", id]);
        let line = ward.patient_line(id, &["--pair", &code, "--create"]);
        let patient = Program::interactive(ward.spot.command("patient", &line));
        crate::support::ward::wait_for_group_key(&patient);
        patient
    });
    for patient in &mut patients {
        patient.type_line("help");
        let told = Vec::from_iter(
            nurses.iter().map(|who| ward.gateway().wait(&json!({"step": "told", "who": who}))),
        );
        ward.cli_json(&["alarm", "accept", &told[0]["alarm"].to_string(), "--as", "Ann"]);
        patient.type_line("over");
    }
    // A busy ntfy occasionally returns 403 for a valid token. The waits above prove that the retry arrived.
    let mut failures = ward.gateway().all(&json!({"step": "not_told"}));
    failures.retain(|failure| !failure["why"].to_string().contains("403 Forbidden"));
    assert_eq!(failures, Vec::<Value>::new());
}

#[test]
fn corrected_ntfy_token_works_without_a_restart() {
    let spot = TestHost::new();
    let Some((_server, url)) = ntfy(&spot) else { return };
    let ward = ward(spot.clone(), &format!("[ntfy]\nserver = '{url}'\ntoken_file = 'secret'"));
    let phone = subscribe(&spot, &url, &ward.cli_json(&["channel", "add", "Ann", "ntfy"])["address"]);
    assert!(ward.cli(&["channel", "test", "Ann"]).text().contains("401 Unauthorized"));
    fs::write(spot.path().join("secret"), NTFY_TOKEN).unwrap();
    ward.cli_json(&["channel", "test", "Ann"]);
    phone.wait(&json!({"title": "Test", "priority": 5}));
}

#[test]
fn webhook_gets_signed_events_in_order_after_an_outage() {
    let hook = MockServer::start(handle_webhook);
    let text = format!(
        "[[webhook]]\nname = 'archive'\nurl = '{}/in?a=b'\nsecret_file = 'secret'\nevents = ['staff']",
        hook.url
    );
    hook.with(|inbox| inbox.fails = Some(307));
    let mut ward = ward(TestHost::new(), &text);
    let down =
        ward.gateway().wait(&json!({"event": "channel", "channel": "webhook archive", "step": "down"}));
    assert!(down["trouble"].as_str().unwrap().contains("redirects are not followed"));
    ward.cli_json(&["duty", "Ann", "on"]);
    ward.cli_json(&["staff", "add", "Bob", "--role", "nurse"]);
    ward.crash_and_restart();
    ward.cli_json(&["staff", "add", "Cat", "--role", "nurse"]);
    hook.with(|inbox| inbox.fails = None);
    let rows = hook.wait("three rows", |inbox| (inbox.taken.len() >= 3).then(|| inbox.taken.clone()));
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row.body["data"]["who"])), ["Ann", "Bob", "Cat"]);
    for MockRequest { path, headers, text, .. } in rows {
        let signed = format!("{}.{}.{text}", headers["webhook-id"], headers["webhook-timestamp"]);
        let tag = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, &STANDARD.decode(SECRET).unwrap()),
            signed.as_bytes(),
        );
        assert_eq!(
            (&*path, &headers["webhook-signature"]),
            ("/in?a=b", &format!("v1,{}", STANDARD.encode(tag)))
        );
    }
    assert_eq!(ward.cli_json(&["channel", "test", "archive"])[0]["answer"], "the server returned 200 OK");
}

#[test]
fn alarm_email_uses_starttls_and_a_password() {
    let Some(python) = prerequisites::python("aiosmtpd") else { return };
    let (spot, own) =
        (TestHost::new(), rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let [certificate, key] = ["ca.pem", "key.pem"].map(|name| spot.path().join(name).display().to_string());
    fs::write(&certificate, own.cert.pem()).unwrap();
    fs::write(&key, own.signing_key.serialize_pem()).unwrap();
    let server = spot.start(&python, &["-c", include_str!("support/smtp.py"), &certificate, &key, SECRET]);
    let port = server.wait(&json!({}))["port"].clone();
    let more = "from = 'ward@ward.invalid'\nuser = 'ward'\npassword_file = 'secret'\nca = 'ca.pem'";
    let mut ward = ward(spot, &format!("[mail]\nserver = 'smtp+starttls://127.0.0.1:{port}'\n{more}"));
    ward.cli(&["channel", "add", "Ann", "mail", "a@ward.invalid\r\nBcc: b@ward.invalid"])
        .assert_exit(64, &["one email address"]);
    ward.cli_json(&["channel", "add", "Ann", "mail", "ann@ward.invalid", "--names"]);
    assert_eq!(ward.cli_json(&["channel", "test", "Ann"])[0]["answer"], "the mail server says 250 queued");
    server.wait(&json!({"subject": "Test", "ehlo": "ward.invalid", "auto-submitted": "auto-generated"}));
    let (_wearable, alarm) = (admit_with_wearable(&ward), call_for_help(&ward));
    let mail = server.wait(&json!({"rcpt": ["ann@ward.invalid"]}));
    assert!(
        mail["subject"].as_str().unwrap().starts_with("!!! room 12, Jörg Müßig (P001): CALLS FOR HELP"),
        "{mail}"
    );
    assert!(
        !mail["text"].as_str().unwrap().contains("CALLS FOR HELP"),
        "the body must not repeat the subject: {mail}"
    );
    ward.cli_json(&["alarm", "accept", &alarm, "--as", "Ann"]);
    println!("{mail}\n{}", server.wait(&json!({"in-reply-to": mail["message-id"]})));
    ward.spot.run("wearable", &["ctl", "--name", "W1", "heart", "vf"]).assert_exit(0, &[]);
    let is_rhythm =
        |subject: &str| subject.starts_with("!!!") && subject.contains("VENTRICULAR FIBRILLATION");
    server.wait_for("the rhythm alarm", |mail| mail["subject"].as_str().is_some_and(is_rhythm));
    fs::write(ward.spot.path().join("secret"), "another").unwrap();
    ward.crash_and_restart();
    let down = ward.gateway().wait(&json!({"event": "channel", "channel": "mail", "step": "down"}));
    assert!(down["trouble"].as_str().unwrap().contains("535"), "{down}");
    fs::write(ward.spot.path().join("secret"), SECRET).unwrap();
    ward.gateway().wait(&json!({"event": "channel", "channel": "mail", "step": "works"}));

    // The same server, set up without a configuration file.
    let ward = Ward::open();
    let values = json!({"server": format!("smtp+starttls://127.0.0.1:{port}"), "from": "stored@ward.invalid",
        "user": "ward", "password": SECRET, "ca": own.cert.pem()});
    ward.request(&json!({"verb": "configure_service", "kind": "mail", "values": values}));
    ward.cli_json(&["staff", "add", "Bob", "--role", "nurse"]);
    ward.cli_json(&["channel", "add", "Bob", "mail", "bob@ward.invalid"]);
    ward.cli_json(&["channel", "test", "Bob"]);
    server.wait(&json!({"subject": "Test", "rcpt": ["bob@ward.invalid"]}));
}

#[test]
fn invalid_channel_settings_are_refused_without_leaks() {
    let (spot, server) = (TestHost::new(), MockServer::start(handle_webhook));
    let url = &server.url;
    for (text, expected) in [
        (format!("[telegram]\napi = '{url}'\ntoken = '{SECRET}'"), "token_file"),
        (format!("[telegram]\napi = '{url}'\ntoken_file = '{SECRET}'"), "cannot read the file"),
        (
            format!("[[webhook]]\nname = 'a'\nurl = '{url}'\nsecret_file = 'secret'\nevents = ['alarms']"),
            "events: ",
        ),
        (
            format!("profile = 'production'\n[ntfy]\nserver = '{url}'\nallow_plain = true"),
            "line 4: allow_plain",
        ),
    ] {
        let line =
            ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
        let ended = spot.run("gateway", &[&line[..], &["--config", &settings(&spot, &text)]].concat());
        ended.assert_exit(78, &[expected]);
        assert!(!ended.err.contains(SECRET), "{ended:?}");
    }
}
