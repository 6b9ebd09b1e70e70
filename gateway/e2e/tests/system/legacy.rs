//! Legacy Pico devices on the gateway's legacy port.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
};

use serde_json::{Value, json};

use crate::storage::{fill, on_a_small_disk, skipped};
use crate::support::{
    TestHost, Ward, json_includes,
    legacy::{PicoBox, captured, keys, record},
    program::WAIT_TIMEOUT,
    until,
};

const ONE_PATIENT: &str = "patients = { box1 = 'P001' }";

/// Returns the patient's stored samples, oldest first.
fn stored(ward: &Ward, patient: &str) -> Vec<Value> {
    ward.cli_json(&["vitals", "--patient", patient, "--last", "5000"])
        .as_array()
        .unwrap()
        .iter()
        .rev()
        .cloned()
        .collect()
}

/// Returns the patient's stored pulse signal values, in millivolts.
fn pulses(ward: &Ward, patient: &str) -> Vec<u32> {
    let pulse =
        |sample: &Value| sample["quantities"][2]["text"].as_str().unwrap().replace('.', "").parse().unwrap();
    stored(ward, patient).iter().map(pulse).collect()
}

#[track_caller]
fn wait_for_refusal(ward: &Ward, words: &str) {
    ward.gateway()
        .wait_for(words, |line| line["event"] == "refused" && line["reason"].to_string().contains(words));
}

#[track_caller]
fn assert_closed(mut stream: &TcpStream) {
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let read = stream.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(read, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{read:?}");
}

/// Sends records at the device's normal rate until the returned handle is dropped.
pub(crate) fn sending(pico: PicoBox, temperature: &'static str) -> mpsc::Sender<()> {
    let (on, off) = mpsc::channel();
    thread::spawn(move || {
        let due = (0..).take_while(|_| off.recv_timeout(pico::PERIOD) == Err(RecvTimeoutError::Timeout));
        due.for_each(|n| pico.send_json(&record(temperature, n)));
    });
    on
}

#[test]
fn captured_traffic_is_stored_and_flagged_when_replayed() {
    let Some(keys) = captured("DEVICES_KEYS.txt") else { return };
    let patients =
        "allow_sample_keys = true\npatients = { iot_med_dev_01 = 'P001', iot_med_dev_02 = 'P002' }";
    let ward = Ward::with_legacy(&keys, patients);
    for (file, patient, count) in
        [("capture_negative_axes.bin", "P001", 251), ("capture_simulator.bin", "P002", 232)]
    {
        for (round, cut) in [(1, 7), (2, 100_000)] {
            let mut stream = TcpStream::connect(ward.legacy()).unwrap();
            stream.set_nodelay(true).unwrap();
            captured(file).unwrap().as_bytes().chunks(cut).for_each(|piece| stream.write_all(piece).unwrap());
            ward.wait_for_samples(patient, round * count as u64);
        }
        let samples = stored(&ward, patient);
        assert_eq!((samples.len(), &pulses(&ward, patient)[..3]), (2 * count, &[1_830, 1_795, 1_815][..]));
        assert!(
            samples[..count]
                .iter()
                .all(|sample| json_includes(sample, &json!({"origin": "insecure link", "simulated": true})))
        );
        assert!(samples[count + 31..].iter().all(|sample| sample["origin"] == "insecure link, replayed"));
        ward.gateway().wait(&json!({"event": "alarm", "condition": "replayed", "patient": patient}));
    }
}

#[test]
fn legacy_port_is_closed_unless_configured() {
    if prerequisites::program("ss", "apt install iproute2").is_none() {
        return;
    }
    let sockets = |ward: &Ward| {
        let listening = ward.spot.run("ss", &["-Hltnp"]).text();
        listening.matches(&format!("pid={},", ward.gateway().id())).count()
    };
    let mut ward = Ward::with_legacy(&keys(1..2), ONE_PATIENT);
    let with_port = sockets(&ward);
    fs::write(ward.spot.path().join("gateway.toml"), "[legacy]\nkeys = 'DEVICES_KEYS.txt'").unwrap();
    ward.crash_and_restart();
    assert_eq!((sockets(&ward), sockets(&Ward::open())), (with_port - 1, with_port - 1));
    assert!(ward.cli_json(&["status"])["worries"].to_string().contains("their port is off"));
}

#[test]
fn unknown_device_can_be_imported_assigned_and_reassigned() {
    let ward = Ward::with_legacy(&keys(1..2), ONE_PATIENT);
    let stranger = ward.pico(2);
    stranger.send(0..1);
    wait_for_refusal(&ward, "gateway legacy import FILE");
    assert_closed(&stranger.stream);
    let file = ward.spot.path().join("more.txt");
    fs::write(&file, format!("\u{feff}{}", keys(1..3).replace('\n', "\r\n"))).unwrap();
    assert!(json_includes(
        &ward.cli_json(&["legacy", "import", file.to_str().unwrap()]),
        &json!({"added": ["box2"], "unchanged": 1})
    ));

    let pico = ward.pico(2);
    pico.send(0..1);
    ward.gateway().wait(&json!({"event": "legacy", "step": "waiting", "name": "box2"}));
    assert!(json_includes(
        &ward.cli_json(&["status"])["legacy"],
        &json!({"waiting": ["box2"], "refused": []})
    ));
    ward.cli(&["legacy", "assign", "box2", "P002"]).assert_exit(1, &["there is no patient P002"]);
    ward.cli_json(&["patient", "add", "Second bed"]);
    for (patient, records) in [("P001", 10..20), ("P002", 20..30)] {
        ward.cli_json(&["legacy", "assign", "BOX2", patient]);
        ward.gateway().wait(&json!({"event": "session", "patient": patient}));
        pico.send(records.clone());
        ward.wait_for_samples(patient, 10);
        assert_eq!(pulses(&ward, patient), records.collect::<Vec<_>>());
        ward.cli(&["legacy", "remove", "box2", "--yes"]).assert_exit(1, &[patient, "gateway revoke"]);
        ward.cli_json(&["revoke", "box2", "--yes"]);
        ward.gateway().wait(&json!({"event": "legacy", "step": "waiting", "name": "box2"}));
    }
    ward.cli(&["legacy", "assign", "box1", "P002"]).assert_exit(1, &["box1 is assigned to P001"]);
    ward.cli_json(&["legacy", "remove", "box2", "--yes"]);
    assert_closed(&pico.stream);
    assert!(ward.gateway().all(&json!({"event": "gap"})).is_empty());
}

#[test]
fn bad_record_is_counted_without_closing_the_connection() {
    let ward = Ward::with_legacy(&keys(1..2), ONE_PATIENT);
    let pico = ward.pico(1);
    pico.send_json(&record("nan", 0));
    wait_for_refusal(&ward, "Temp is not a decimal number");
    pico.send(1..3);
    pico.send_json(&record("36.600", 3).replace("Acel_z", "z"));
    pico.send(4..5);
    ward.wait_for_samples("P001", 3);
    assert_eq!(pulses(&ward, "P001"), [1, 2, 4]);
    let counted = json!({"records": 3, "refused": 2, "last_refusal": "Acel_z is missing"});
    assert!(json_includes(&ward.cli_json(&["legacy", "list"])["devices"][0], &counted));
    assert_eq!(ward.gateway().all(&json!({"event": "refused"})).len(), 1, "the journal is not flooded");
    (0..20).for_each(|n| pico.send_json(&record("", n)));
    until(
        "the status lists the device as unreadable",
        || ward.cli_json(&["status"]),
        |status| status["legacy"]["unreadable"] == json!(["box1"]),
    );
}

#[test]
fn sample_keys_plaintext_and_excess_devices_are_refused() {
    let sample = r#"{"id":"sample", "key":"BBBBBBBBBBBBBBBB", "iv":"AAAAAAAAAAAAAAAA"}"#;
    let ward = Ward::with_legacy(&(keys(1..3) + sample), &format!("{ONE_PATIENT}\nmax_connections = 1"));
    let (key, clear) = (pico::Key::new([b'B'; 16], [b'A'; 16]), record("36.600", 0));
    let connect = |_| TcpStream::connect(ward.legacy()).unwrap();
    for (sent, words) in [
        (pico::stream::encode(&clear, &key, pico::Encoding::Device), "sample key"),
        (clear, "unencrypted JSON"),
    ] {
        connect(0).write_all(sent.as_bytes()).unwrap();
        wait_for_refusal(&ward, words);
    }
    ward.cli_json(&["legacy", "assign", "sample", "P001"]);
    assert!(
        ward.cli_json(&["status"])["worries"].to_string().contains("sample has a sample key and is refused")
    );
    let _silent: Vec<_> = (0..50).map(connect).collect();
    let pico = ward.pico(1);
    pico.send(0..1);
    ward.wait_for_samples("P001", 1);
    ward.pico(2).send(0..1);
    wait_for_refusal(&ward, "max_connections");
}

#[test]
fn active_device_is_monitored_and_not_displaced_by_a_clone() {
    let ward = Ward::with_legacy(&keys(1..2), ONE_PATIENT);
    let on = sending(ward.pico(1), "41.500");
    ward.wait_for_samples("P001", 1);
    let reading = &ward.cli_json(&["patients"])[0]["readings"][0];
    assert!(
        json_includes(reading, &json!({"origin": "insecure link", "simulated": false, "current": true})),
        "{reading}"
    );
    let wave = ward.spot.start(
        "gateway",
        &["waveform", "--wearable", "box1", "--signal", "pulse", "--seconds", "40", "--json"],
    );
    let piece = wave.wait(&json!({"signal": "pulse", "unit": "V", "origin": "insecure link"}));
    assert_eq!(piece["samples"][0].as_u64().unwrap() + 1, piece["first"]);
    ward.cli(&["settings", "--wearable", "box1", "--sample", "30s", "--upload", "30s"])
        .assert_exit(1, &["cannot receive commands"]);

    let second = ward.pico(1);
    second.send(9_000..9_010);
    wait_for_refusal(&ward, "a second device has its key");
    ward.gateway().wait(&json!({"event": "alarm", "condition": "device_copied"}));
    ward.gateway().wait_within(2 * WAIT_TIMEOUT, &json!({"event": "alarm", "condition": "temperature_high"}));
    assert!(!pulses(&ward, "P001").contains(&9_000));
    drop(on);
    ward.gateway().wait(&json!({"event": "alarm", "condition": "no_data"}));
}

#[test]
fn keys_assignments_and_numbering_persist_across_restarts() {
    let mut ward = Ward::with_legacy(&keys(1..3), "patients = { box1 = 'P001', box2 = 'P002' }");
    // The first connection stays open, as if the device had lost power.
    let before = ward.pico(1);
    before.send(0..5);
    ward.wait_for_samples("P001", 5);
    let after = ward.pico(1);
    after.send(5..7);
    ward.wait_for_samples("P001", 7);
    after.send(7..10);
    after.send_json("{}");
    wait_for_refusal(&ward, "a record of box1");
    // Records 7 to 9 are received but not yet written, so the shutdown must flush them.
    let gateway = ward.take_gateway();
    gateway.signal("TERM");
    gateway.end().assert_exit(0, &[]);
    ward.start();
    ward.cli_json(&["patient", "discharge", "P002", "--yes"]);
    fs::remove_file(ward.spot.path().join("DEVICES_KEYS.txt")).unwrap();
    ward.crash_and_restart();
    ward.pico(1).send(10..15);
    ward.pico(2).send(0..1);
    ward.gateway().wait(&json!({"event": "legacy", "step": "waiting", "name": "box2"}));
    ward.wait_for_samples("P001", 5);
    assert_eq!(pulses(&ward, "P001"), (0..15).collect::<Vec<_>>());
    assert!(stored(&ward, "P001").iter().zip(1..).all(|(sample, seq)| sample["seq"] == seq));
}

#[test]
fn records_are_shown_on_full_disk_and_stored_later() {
    let spot = TestHost::new();
    let settings = spot.legacy_settings(&keys(1..2), ONE_PATIENT);
    let Some(ward) = on_a_small_disk(spot, &["--config", &settings]) else {
        return skipped();
    };
    let on = sending(ward.pico(1), "36.600");
    ward.wait_for_samples("P001", 1);
    let make_room = fill(&ward);
    drop(on);
    ward.gateway().wait(&json!({"event": "disconnected"}));
    ward.pico(1).send_json(&record("37.700", 99_999));
    ward.gateway().wait(&json!({"event": "disconnected"}));
    assert_eq!(ward.cli_json(&["patients"])[0]["readings"][0]["quantity"]["text"], "37.700");
    make_room();
    let sent = ward.cli_json(&["legacy", "list"])["devices"][0]["records"].as_u64().unwrap();
    ward.wait_for_samples("P001", sent);
    assert_eq!(
        pulses(&ward, "P001"),
        (0..u32::try_from(sent).unwrap() - 1).chain([99_999]).collect::<Vec<_>>()
    );
}

#[test]
fn invalid_legacy_settings_prevent_start_up() {
    let twins = keys(1..2) + &keys(1..2).replace("box1", "box2").replace("5uJa", "0002");
    for (keys, settings, words) in [
        (twins, "[legacy]", "box1 and box2 would have the same key"),
        (keys(1..2) + "{", "[legacy]", "keys.txt: line 2"),
        (keys(1..2), "[legacy]\npatients = { box7 = 'P001' }", "box7"),
        (keys(1..2), "require_post_quantum = true\n[legacy]", "legacy devices cannot meet"),
    ] {
        let spot = TestHost::new();
        let file = spot.path().join("gateway.toml");
        fs::write(spot.path().join("keys.txt"), keys).unwrap();
        let ports = "listen = '127.0.0.1:0'\nwearable_listen = '127.0.0.1:0'";
        fs::write(&file, format!("{ports}\n{settings}\nlisten = '127.0.0.1:0'\nkeys = 'keys.txt'")).unwrap();
        spot.run("gateway", &["--id", "D001", "--headless", "--config", file.to_str().unwrap()])
            .assert_exit(78, &[words]);
    }
}
