//! The backup and the replica stay intact and current: damaged files, a clean stop and key rotation.

use std::{fs, path::Path};

use serde_json::{Value, json};

use super::{Replica, ask};
use crate::{
    restore::start_restore,
    support::{
        Ward,
        https::{Https, token},
        legacy::keys,
        mosquitto::Mosquitto,
        until,
        ward::wait_for_group_key,
    },
};

/// Starts a ward in which P001 has three files of ten samples each.
fn ward_with_files(settings: &str) -> Ward {
    let ward = Ward::with_legacy(&keys(1..2), &format!("patients = {{ box1 = 'P001' }}{settings}"));
    for end in [10, 20, 30] {
        ward.pico(1).send(end - 10..end);
        ward.wait_for_samples("P001", end.into());
        until("compaction", || ward.cli_json(&["compact"]), |result| result["done"] == true);
    }
    ward
}

/// Sets up a backup and returns its recovery key.
fn back_up(ward: &Ward) -> String {
    let stick = ward.spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned()
}

/// Flips one bit of a file and returns its former content.
fn damage(file: &Path) -> Vec<u8> {
    let intact = fs::read(file).unwrap();
    let mut damaged = intact.clone();
    damaged[20] ^= 1;
    fs::write(file, damaged).unwrap();
    intact
}

#[track_caller]
fn wait_for_step(ward: &Ward, file: u64, step: &str) {
    ward.wait_for_journal(&json!({"event": "sample_file", "file": file, "step": step}));
}

fn count(list: &Value) -> usize {
    list.as_array().unwrap().len()
}

#[test]
fn damaged_file_is_repaired_from_the_backup_and_never_replaces_it() {
    let mut ward = ward_with_files("");
    back_up(&ward);
    let copy = ward.spot.path().join("stick/vitalward-D001/samples/2");
    let intact = damage(&ward.folder().join("samples/2"));
    let key = ward.cli_json(&["recovery-key", "--new"]);
    ward.cli_json(&["backup", "--now"]);
    assert!(fs::read(&copy).unwrap() == intact, "the intact copy was overwritten");
    wait_for_step(&ward, 2, "repaired_from_backup");
    assert_eq!(count(&ward.cli_json(&["vitals", "P001", "--since", "1h"])), 30);
    assert_eq!(ward.cli_json(&["status"])["damaged_files"], Value::Null);

    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    damage(&copy);
    let restored = start_restore(&ward, key["words"].as_str().unwrap(), &[]).end();
    assert_eq!((restored.code, &restored.json()["samples"]), (Some(3), &json!(20)));
}

#[test]
fn primary_and_replica_repair_each_other() {
    let ward = ward_with_files("");
    let Replica { spot, program } = Replica::beside(&ward);
    program.kill();
    let files = [ward.folder().join("samples/2"), spot.path().join("gateway-D001/samples/3")];
    let intact = files.each_ref().map(|file| damage(file));
    ward.cli(&["vitals", "P001", "--since", "1h"]).assert_exit(3, &["samples/2"]);
    let _replica = Replica::start(spot);
    wait_for_step(&ward, 2, "repaired_from_replica");
    wait_for_step(&ward, 3, "resent_to_replica");
    until("both repairs", || files.each_ref().map(|file| fs::read(file).unwrap()), |now| *now == intact);
}

#[test]
fn readers_return_what_is_intact_and_report_the_rest() {
    let Some(broker) = Mosquitto::new() else { return };
    let subscriber = broker.subscribe("Pico/box1/Physiological_Data/Pulse_Signal");
    let mut ward = ward_with_files(&broker.settings("pico"));
    damage(&ward.folder().join("samples/2"));
    let config = ward.spot.path().join("gateway.toml");
    fs::write(&config, format!("web = '127.0.0.1:0'\n{}", fs::read_to_string(&config).unwrap())).unwrap();
    ward.crash_and_restart();
    // No reader has touched the file, so only the scrub can find the damage.
    wait_for_step(&ward, 2, "damaged");
    assert!(ward.cli(&["status"]).text().contains("DAMAGED (samples/2)"));

    let vitals = ward.cli(&["vitals", "P001", "--since", "1h", "--csv"]);
    vitals.assert_exit(3, &["INCOMPLETE", "samples/2"]);
    let (https, token) = (Https::to(&ward), token(&ward, "doctor", "1h"));
    let page = https.post("/api/intact_vitals", &token, &json!({"patient": "P001", "last": 99})).1;
    assert_eq!((count(&page["samples"]), &page["damaged_files"]), (20, &json!([2])));
    let now = host::Clock::start().now().wall.0;
    let hour = json!({"patient": "P001", "since_ms": now - 3_600_000, "until_ms": now, "step_ms": 60_000});
    let trend = https.post("/api/trend", &token, &hour).1;
    assert!(trend["damaged"] == true && count(&trend["signs"]) > 0, "{trend}");
    let csv = https.curl("/vitals.csv?patient=P001&since=0&until=9000000000000", &token, &[]).1;
    let (rows, last) = csv.trim_end().rsplit_once('\n').unwrap();
    assert!(last.contains("INCOMPLETE") && rows.lines().count() > 20, "{csv}");
    let bundle = https.curl("/fhir/Observation?patient=P001&_count=100", &token, &[]).1;
    assert!(bundle.contains(r#""code":"incomplete""#) && bundle.contains(r#""mode":"match""#), "{bundle}");

    let follow = ["follow", "--reader", "r", "--stream", "samples", "--once"];
    let rows = ward.cli(&[&follow[..], &["--after", "0"]].concat());
    assert_eq!((rows.code, rows.lines.len()), (Some(3), 20), "{rows:?}");
    ward.cli(&follow).assert_exit(0, &[]);
    broker.open();
    assert_eq!(subscriber.until("|0.029|").len(), 20);
}

#[test]
fn clean_stop_updates_the_backup_or_warns() {
    let mut ward = ward_with_files("");
    let words = back_up(&ward);
    ward.pico(1).send(30..35);
    ward.wait_for_samples("P001", 35);
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    let new = ward.spot.path().join("new");
    let restored = start_restore(&ward, &words, &["--data-dir", new.to_str().unwrap()]).end();
    assert_eq!(restored.json()["samples"], 35);

    fs::remove_dir_all(ward.spot.path().join("stick")).unwrap();
    ward.start();
    ward.cli(&["stop", "--yes"]).assert_exit(0, &["NOT UPDATED", "is missing"]);
    ward.gateway().wait(&json!({"event": "backup", "step": "outdated"}));
}

#[test]
fn restore_erases_the_listed_patients() {
    let mut ward = ward_with_files("");
    ward.cli_json(&["patient", "add", "Patient B"]);
    ward.cli_json(&["hold", "P001"]);
    let words = back_up(&ward);
    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    let list = ward.spot.path().join("erased.txt");
    let restore = |ids: &str| {
        fs::write(&list, ids).unwrap();
        start_restore(&ward, &words, &["--erased", list.to_str().unwrap()]).end()
    };
    restore("P001\nnot an id\n").assert_exit(64, &["line 2"]);
    let restored = restore("P001\r\n\nP009\n");
    restored.assert_exit(0, &["no record to erase for: P009"]);
    let fields = ["erased", "samples", "let_in"].map(|field| restored.json()[field].clone());
    assert_eq!(fields, [json!(["P001"]), json!(0), json!([])]);
    fs::write(ward.spot.path().join("gateway.toml"), "").unwrap();
    ward.start();
    ward.cli(&["vitals", "P001"]).assert_exit(1, &[]);
    ward.cli(&["vitals", "P002"]).assert_exit(0, &[]);
    ward.cli_json(&["audit", "verify"]);
}

#[test]
fn rotation_does_not_strand_a_stopped_replica() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let Replica { spot, program } = Replica::of(&ward);
    program.kill();
    ward.cli(&["keys", "rotate", "alert", "tls", "--yes"]).assert_exit(0, &["NOT IN USE"]);
    ward.take_gateway().kill();
    let replica = Replica::start(spot);
    ask(&replica.spot, &["take-over", "--yes"]);
    wait_for_group_key(&patient);
    ask(&replica.spot, &["alert", "After the failover", "--yes"]);
    patient.wait(&json!({"event": "alert", "text": "After the failover"}));
}

#[test]
fn keys_wait_for_the_replica_unless_compromised() {
    let mut ward = Ward::open();
    let Replica { spot, program } = Replica::beside(&ward);
    program.kill();
    let versions = |ward: &Ward| count(&ward.cli_json(&["keys", "list", "login"]));
    let address = ward.cli_json(&["status"])["second"]["address"].clone();
    ward.cli(&["keys", "rotate", "login", "--compromised"]).assert_exit(3, &[address.as_str().unwrap()]);
    assert_eq!(versions(&ward), 2);

    ward.cli_json(&["keys", "rotate", "login"]);
    ward.crash_and_restart();
    assert_eq!((versions(&ward), &ward.cli_json(&["status"])["keys_withheld"]), (2, &json!(true)));
    let replica = Replica::start(spot);
    ward.gateway().wait(&json!({"event": "own_keys_activated"}));
    assert_eq!(versions(&ward), 3);

    replica.program.kill();
    ward.cli_json(&["keys", "rotate", "login"]);
    ward.cli(&["second", "remove", "--yes"]);
    assert_eq!(versions(&ward), 4);
}
