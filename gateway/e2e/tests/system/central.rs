//! The central server in normal operation: its web interface, access control and isolation of clinics.

use std::{fs, path::Path};

use central::measure::simulated_batch;
use host::Clock;
use region::{NatsSettings, PerStream, Row};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::support::{
    AdjustableClock, Program, TestHost, Ward,
    program::WAIT_TIMEOUT,
    region::{Clinic, Region, is_installed},
    until,
    ward::wait_for_group_key,
};

const OF_SOUTH: &str = "SELECT count(*) FROM samples WHERE clinic = 'south' AND week <= now()";

/// Returns a request's HTTP status and body. Cookies persist between calls.
pub(crate) fn curl(spot: &TestHost, url: &str, more: &[&str]) -> (u16, String) {
    let mut curl = spot.command(
        "curl",
        &["-s", "--noproxy", "*", "-m", "15", "-w", "%{http_code}", "-b", "jar", "-c", "jar"],
    );
    let mut body =
        String::from_utf8(curl.current_dir(spot.path()).args(more).arg(url).output().unwrap().stdout)
            .unwrap();
    (body.split_off(body.len() - 3).parse().unwrap(), body)
}

/// Uses the `south` clinic's certificate to send invalid data directly to a central NATS node, bypassing its gateway.
fn south_misbehaves(region: &Region, north: &Clinic) {
    let login = region.login("south");
    let mut batch = simulated_batch(0, 1, Clock::start().now().wall);
    batch.samples[0].sample.quantities[0].unit = "a\0b".into();
    batch.samples[0].sample.taken.wall = Some(protocol::time::UnixMillis(u64::MAX));
    let odd = batch.encode().unwrap();
    // Resend the sample as if from a restored gateway (a new incarnation), dated a month earlier.
    let mut again = region::Batch { life: 1, ..batch.clone() };
    again.samples[0].sample.taken.wall = None;
    again.samples[0].received.0 -= 30 * 86_400_000;
    // After a restore, an older gateway can admit a second patient under the same id.
    let admission = json!({"event": "patient", "step": "admitted", "patient": "P003"}).to_string();
    again.rows = [1, 2]
        .map(|n| Row { n, time: protocol::time::UnixMillis(batch.made.0 + n), happening: admission.clone() })
        .into();
    again.until.journal = 2;
    let again = again.encode().unwrap();
    // One sample for an erased patient, and one that is past retention.
    let mut late = region::Batch { life: 2, ..simulated_batch(0, 2, batch.made) };
    late.samples[0].patient = "P009".parse().unwrap();
    late.samples[1].received.0 -= 400 * 86_400_000;
    late.samples[1].sample.taken.wall = None;
    let event = json!({"event": "patient_erased", "patient": "P009"}).to_string();
    let rows = vec![Row { n: 1, time: batch.made, happening: event }];
    let erasure = region::Batch {
        rows,
        until: PerStream { samples: 0, journal: 1 },
        ..simulated_batch(0, 0, batch.made)
    };
    batch.until = PerStream { samples: 1, journal: 1 };
    batch.rows.push(Row { n: 1, time: batch.made, happening: "[".repeat(4_000) });
    Runtime::new().unwrap().block_on(async {
        let stranger = NatsSettings { certificate: None, certificate_key: None, ..login.clone() };
        assert!(stranger.connect().await.is_err());
        let south = login.connect().await.unwrap();
        for subject in ["vitalward.from.north.records", "$JS.API.STREAM.INFO.VITALWARD"] {
            assert!(south.request(subject, Vec::new().into()).await.is_err(), "{subject}");
        }
        for message in [b"\x01rubbish".to_vec(), batch.encode().unwrap(), erasure.encode().unwrap(), odd] {
            south.request("vitalward.from.south.records", message.into()).await.unwrap();
        }
        north.until("south's sample", || (region.number(OF_SOUTH) == 1).then_some(()));
        for message in [again, late.encode().unwrap()] {
            south.request("vitalward.from.south.records", message.into()).await.unwrap();
        }
    });
    let stolen = region.stage.path().join("south.toml");
    let settings = fs::read_to_string(region.stage.settings()).unwrap();
    fs::write(&stolen, settings.replace("\"central.", "\"clinics/south/clinic.")).unwrap();
    region
        .spot
        .run("central", &["status", "--config", stolen.to_str().unwrap()])
        .assert_exit(1, &["cannot connect to a PostgreSQL primary"]);
}

#[test]
fn central_shows_alarms_without_names_or_erased_patients() {
    let Some(region) = Region::open() else { return };
    let mut north = region.north(TestHost::new());
    north.ward.cli_json(&["clinic", "--name", "<b>North</b>"]);
    north.ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    north.ward.cli_json(&["duty", "Ann", "on"]);
    let mut patient = north.ward.patient_line("P001", &["--create", "--pair"]);
    let code = north.ward.code(&["--patient", "P001"]);
    patient.push(&code);
    let mut patient = Program::interactive(north.ward.spot.command("patient", &patient));
    wait_for_group_key(&patient);
    assert_eq!(north.ward.alert(&["Quirinus, come in"]).0, 0);
    patient.type_line("help");
    let alarm = north.ward.gateway().wait(&json!({"event": "alarm", "condition": "help", "who": "Ann"}));
    north.ward.cli_json(&["alarm", "accept", &alarm["alarm"].to_string(), "--as", "Ann"]);

    let web = region.central().wait(&json!({"event": "listening"}))["web"].as_str().unwrap().to_owned();
    let get = |path: &str, more: &[&str]| curl(&region.spot, &format!("{web}{path}"), more);
    for more in
        [&[][..], &["-H", "Authorization: Bearer wrong"], &["-H", "Cookie: vitalward-central=99999999999.00"]]
    {
        let (code, page) = get("/clinic/north", more);
        assert!(code == 401 && !page.contains("P001"), "{page}");
    }
    assert_eq!(get("/enter", &["-d", "token=wrong"]).0, 401);
    assert_eq!(get("/enter", &["-d", &format!("token={}", region.stage.token)]).0, 303);
    let has_number =
        |page: &str| page.split("<dd>").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let page = north.until("the alarm and a number are shown", || {
        Some(get("/clinic/north", &[]).1)
            .filter(|page| page.contains("CALLS FOR HELP (accepted by Ann)") && has_number(page))
    });
    assert!(page.contains("SIMULATED") && page.contains("&lt;b&gt;North") && !page.contains("Qu"), "{page}");
    assert!(get("/", &[]).1.contains("accepted by Ann") && get("/clinic/west", &[]).0 == 404);

    south_misbehaves(&region, &north);
    for cause in ["damaged", "invalid journal event"] {
        region
            .central()
            .wait_for(cause, |line| line["clinic"] == "south" && line["reason"].to_string().contains(cause));
    }
    for kind in ["expired", "of_erased", "admitted_twice"] {
        region.central().wait(&json!({"event": "note", "clinic": "south", "kind": kind}));
    }
    north.sends_while(|| {});
    region.assert_received_once(&north, "another clinic sends invalid data");
    assert_eq!(
        region.stage.ask("SELECT clinic, refused FROM clinics ORDER BY 1").unwrap(),
        "north|0\nsouth|2"
    );
    assert_eq!(region.number(OF_SOUTH), 1);
    assert_eq!(region.stage.ask("SELECT count(*) FILTER (WHERE event = 'alert'), count(*) FILTER (WHERE happening::text ~ 'Quirinus|Quentin|Quokka') FROM journal").unwrap(), "1|0");

    let another = Ward::open_with(&["--config", region.stage.settings_of("north").to_str().unwrap()]);
    another.gateway().wait_for("a refusal", |line| {
        line["trouble"].to_string().contains("belongs to another installation")
    });
    drop(another);

    let readings =
        |patient| region.number(&format!("SELECT count(*) FROM readings WHERE patient = '{patient}'"));
    let (all, mark) = (readings("P002"), north.ward.cli_json(&["revoke", "W2", "--wrong-patient"]));
    north.until("the readings are excluded", || (readings("P002") == 0).then_some(()));
    assert!(all > 0 && readings("P001") > 0);
    // The mark extends to the next pairing, because the device uploads what it measured while revoked.
    north.ward.pair_wearable("W2", "P002", &["--speed", "0", "--samples", "1"]).end();
    north.until("the new readings count", || (readings("P002") > 0).then_some(()));
    // The marked period must end at the journal event in which the device was paired again.
    let extended = "SELECT count(*) FROM wrong_patient JOIN journal ON time = until AND happening ->> 'step' = 'enrolled'";
    north.until("the mark is extended", || (region.number(extended) == 1).then_some(()));
    let new = readings("P002");
    north.ward.cli_json(&["patient", "withdraw", "P002", &mark["number"].to_string()]);
    north.until("the readings are restored", || (readings("P002") == all + new).then_some(()));
    north.ward.cli_json(&["revoke", "W2", "--wrong-patient", "--of", "P002"]);
    north.until("only the latest assignment is excluded", || (readings("P002") == all).then_some(()));

    north.ward.cli_json(&["patient", "discharge", "P002", "--yes"]);
    north.ward.cli_json(&["erase", "P002", "--yes"]);
    region.central().wait(&json!({"event": "erased", "clinic": "north", "patient": "P002", "samples": 302}));
    let left = "SELECT (SELECT count(*) FROM samples WHERE patient = 'P002') + (SELECT count(happening) FROM journal WHERE patient = 'P002')";
    assert_eq!(region.number(left), 0);
    assert!(region.number("SELECT count(*) FROM samples WHERE patient = 'P001'") > 1);
    assert_eq!((get("/leave", &["-d", ""]).0, get("/", &[]).0), (303, 401));
}

#[test]
fn wrong_clinic_clock_is_reported_and_loses_no_records() {
    let Some(mut region) = Region::open() else { return };
    let [clinics, centres] = [AdjustableClock::new(), AdjustableClock::new()];
    centres.set(86_400, 0);
    region.spot = region.spot.with(&centres);
    region.restart_with("");
    let mut north = region.north(TestHost::new().with(&clinics));
    for (days, expected) in [(30, "d ahead of"), (-800, "d behind")] {
        clinics.set(days * 86_400, 0);
        north.sends_while(|| {});
        region.assert_received_once(&north, &format!("a clock is off by {days} days"));
        let clinic: Value = north.until("the central server reports the clock offset", || {
            Some(region.status()["clinics"][0].clone())
                .filter(|clinic| clinic["worries"].to_string().contains(expected))
        });
        assert_eq!(clinic["silent"], false);
    }
    assert_eq!(
        region
            .number("SELECT count(*) FROM weeks WHERE week NOT BETWEEN now() - interval '8 days' AND now()"),
        0
    );
}

#[test]
fn central_demo_runs_and_cleans_up() {
    if !is_installed() {
        return;
    }
    let spot = TestHost::new();
    let demo = spot.start("central", &["demo"]);
    demo.wait_within(
        3 * WAIT_TIMEOUT,
        &json!("Two clinics send SIMULATED vitals; in each, one patient has a cardiac arrest after 20 s."),
    );
    let last_word = |begin: &str| {
        let line = demo.wait_for(begin, |line| line.as_str().is_some_and(|line| line.starts_with(begin)));
        line.as_str().unwrap().rsplit(' ').next().unwrap().to_owned()
    };
    let [web, token, settings, yours] =
        ["The region:", "Its token:", "In a terminal:", "Your own clinic:"].map(last_word);
    let ward = Ward::open_with(&["--config", &yours]);
    ward.gateway().wait(&json!({"event": "central", "connected": true}));
    let region = || curl(&spot, &web, &["-H", &format!("Authorization: Bearer {token}")]);
    until("all three clinics are listed", region, |(code, page)| {
        *code == 200 && ["North clinic", "South practice", "yours"].iter().all(|one| page.contains(one))
    });
    assert!(spot.run("central", &["status", "--config", &settings]).text().contains("of 3 nodes"));

    demo.signal("INT");
    demo.end().assert_exit(0, &[]);
    let folder = Path::new(&settings).parent().unwrap();
    let in_it = |process: &fs::DirEntry| {
        fs::read_link(process.path().join("cwd")).is_ok_and(|cwd| cwd.starts_with(folder))
    };
    assert!(!folder.exists() && !fs::read_dir("/proc").unwrap().flatten().any(|process| in_it(&process)));
}

#[test]
fn plaintext_nats_and_wildcard_clinic_names_are_refused() {
    let spot = TestHost::new();
    let file = spot.path().join("gateway.toml");
    for (settings, remedy) in [
        ("clinic = 'north'\nnats = ['nats://127.0.0.1:1']", "use tls://"),
        ("clinic = '*'\nnats = ['nats://127.0.0.1:1']\nallow_plain = true", "lower-case letters"),
    ] {
        fs::write(&file, format!("[central]\n{settings}")).unwrap();
        spot.run("gateway", &["--id", "D001", "--headless", "--config", file.to_str().unwrap()])
            .assert_exit(78, &["[central]", remedy]);
    }
    spot.run("central", &["status", "--config", "missing.toml"]).assert_exit(78, &["central demo"]);
}
