//! Automatic backups, including to a drive that is full or hangs.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    process::Command,
};

use gateway_store::{Store, clients::BindingState, recovery::RecoveryKey};
use serde_json::{Value, json};

use crate::{
    storage::{namespace, skipped},
    support::{TestHost, Ward},
};

/// Opens the backup with the recovery key and returns the ids of its active clients.
fn paired(place: &Path, words: &str) -> Vec<String> {
    let key = words.parse::<RecoveryKey>().unwrap().copy_key();
    let database = place.join("vitalward-D001/ward.db");
    let copy = tempfile::tempdir().unwrap();
    // Reread the backup until it is stable, because the gateway may be committing to it.
    let at_rest = |read: &Vec<u8>| {
        !database.with_extension("db-journal").exists() && *read == fs::read(&database).unwrap()
    };
    let read = std::iter::repeat_with(|| fs::read(&database).unwrap()).take(100_000).find(at_rest);
    fs::write(copy.path().join("ward.db"), read.unwrap()).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let store = Store::open(&copy.path().join("ward.db"), &key, &"D001".parse().unwrap()).unwrap();
        let found = store.read(|view| view.verify_journal().and_then(|_| view.clients())).await.unwrap();
        store.close().await;
        let active = found.into_iter().filter(|client| client.standing == BindingState::Active);
        active.map(|client| client.id.to_string()).collect()
    })
}

#[test]
fn backup_updates_automatically_and_opens_with_recovery_key() {
    let mut ward = Ward::open();
    let place = ward.spot.path().join("stick");
    fs::create_dir(&place).unwrap();
    let status = ward.cli_json(&["status"]);
    assert_eq!(
        (&status["last_backup"], &status["backup"]["recovery_key_waits"]),
        (&Value::Null, &json!(true))
    );
    ward.cli(&["backup", "--now"]).assert_exit(1, &["no backup is set up"]);
    ward.cli(&["backup", "nowhere"]).assert_exit(1, &["is not a directory"]);

    let patient = ward.pair("P001", &[]);
    let stick = place.to_str().unwrap();
    let view = ward.cli_json(&["backup", stick]);
    assert_eq!(
        (&view["folder"], &view["same_disk"], &view["trouble"]),
        (&json!(stick), &json!(true), &Value::Null)
    );
    let key = ward.cli_json(&["recovery-key"]);
    ward.cli(&["recovery-key"]).assert_exit(1, &["was shown before", "--new"]);
    let words = key["words"].as_str().unwrap();
    assert_eq!(paired(&place, words), ["P001"]);

    // A pairing triggers a backup automatically.
    ward.pair("P002", &[]);
    let has_both = || paired(&place, words) == ["P001", "P002"];
    assert!((0..1_000).any(|_| has_both()), "the pairing did not trigger a backup");
    ward.cli(&["revoke", "--patient", "P001"]).assert_exit(0, &[]);
    assert_eq!(ward.cli_json(&["backup", "--now"])["trouble"], Value::Null);
    ward.take_gateway().kill();
    assert_eq!(paired(&place, key["qr"].as_str().unwrap()), ["P002"]);

    ward.start();
    assert!(
        ward.cli_json(&["status"])["last_backup"].is_string(),
        "the last backup time must survive a restart"
    );
    let journal = ward.cli(&["journal"]).text();
    assert!(journal.contains("set the backup location to") && !journal.contains(&words[..12]), "{journal}");
    drop(patient);
}

#[test]
fn full_backup_drive_is_reported_and_keeps_the_last_backup() {
    let Some(namespace) = namespace() else { return skipped() };
    let spot = TestHost::new();
    let stick = spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    let mount = format!("mount -t tmpfs -o size=2m test {} && exec \"$@\"", stick.display());
    let ward = Ward::launched(spot, &[namespace, &["sh", "-c", &mount, "sh"]].concat(), &[]);
    let view = ward.cli_json(&["backup", stick.to_str().unwrap()]);
    assert_eq!((&view["trouble"], &view["same_disk"]), (&Value::Null, &json!(false)));
    let inside = format!("/proc/{}/root{}", ward.gateway().id(), stick.display());
    let filler = Path::new(&inside).join("filler");
    let mut file = File::create(&filler).unwrap();
    while file.write_all(&[7; 512]).is_ok() {}
    drop(file);
    ward.pair("P001", &[]);
    ward.cli(&["backup", "--now"]).assert_exit(1, &[]);
    ward.gateway().wait(&json!({"event": "backup", "step": "fails"}));
    assert_eq!(ward.cli_json(&["status"])["storage"], "ok", "the gateway's own disk is not full");
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    assert_eq!(paired(Path::new(&inside), &words), Vec::<String>::new());
    fs::remove_file(filler).unwrap();
    assert_eq!(ward.cli_json(&["backup", "--now"])["trouble"], Value::Null);
    ward.gateway().wait(&json!({"event": "backup", "step": "works"}));
    assert_eq!(paired(Path::new(&inside), &words), ["P001"]);
}

#[test]
fn hung_backup_drive_blocks_neither_alerts_nor_shutdown() {
    let mut ward = Ward::open();
    let place = ward.spot.path().join("stick");
    fs::create_dir(&place).unwrap();
    ward.cli_json(&["backup", place.to_str().unwrap()]);
    // Simulate a hung disk: reading a FIFO that has no writer blocks for ever.
    let pipe = place.join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    fs::rename(&pipe, place.join("vitalward-D001/gateway.json")).unwrap();
    let patient = ward.pair("P001", &[]);
    let is_stuck = || !ward.cli_json(&["status"])["backup"]["copying"].is_null();
    assert!((0..1_000).any(|_| is_stuck()), "the pairing did not trigger a backup");
    assert_eq!(ward.alert(&["The oxygen is off"]).0, 0);
    patient.wait(&json!({"event": "alert"}));
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
}
