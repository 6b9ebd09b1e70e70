//! Patient erasure: no trace of the record may remain, even for an attacker who holds all remaining keys.

use std::{fs, path::Path};

use aws_lc_rs::cipher::{AES_256, DecryptingKey, DecryptionContext, UnboundCipherKey};
use gateway_store::recovery::RecoveryKey;
use serde_json::json;

use crate::{
    export::{entries, exported, populate_record, upgraded},
    releases,
    restore::start_restore,
    support::{Program, Ward, until},
    vitals::more_acknowledgements,
};

const PAGE: usize = 4_096;
/// The first bytes of P001's row in `sample_keys`, without and with a previous key.
const KEY_ROWS: [&[u8]; 2] = [b"\x04\x15\x4c\x0cP001", b"\x04\x15\x4c\x4cP001"];

/// Decrypts every page of the database and its write-ahead log directly, including deleted data that SQLite would hide.
fn decrypted(folder: &Path, key: &[u8]) -> Vec<u8> {
    let key = DecryptingKey::cbc(UnboundCipherKey::new(&AES_256, key).unwrap()).unwrap();
    let (database, log) = (fs::read(folder.join("ward.db")).unwrap(), fs::read(folder.join("ward.db-wal")));
    let log = log.unwrap_or_default();
    let frames =
        log.get(32..).unwrap_or_default().as_chunks::<{ 24 + PAGE }>().0.iter().map(|frame| &frame[24..]);
    let plain = |page: &[u8]| {
        // The last 80 bytes of a page hold its IV and MAC.
        let (mut text, iv) =
            (page[..PAGE - 80].to_vec(), <[u8; 16]>::try_from(&page[PAGE - 80..][..16]).unwrap());
        key.decrypt(&mut text, DecryptionContext::Iv128(iv.into())).unwrap();
        text
    };
    database.as_chunks::<PAGE>().0.iter().map(|page| &page[..]).chain(frames).flat_map(plain).collect()
}

fn decrypted_database(ward: &Ward) -> Vec<u8> {
    let key = fs::read_to_string(ward.folder().join("database.key")).unwrap();
    decrypted(&ward.folder(), &hex::decode(key.trim()).unwrap())
}

fn find(all: &[u8], part: &[u8]) -> Option<usize> {
    all.windows(part.len()).position(|there| there == part)
}

fn key_of_p001(ward: &Ward) -> Vec<u8> {
    let all = decrypted_database(ward);
    let start = KEY_ROWS.iter().find_map(|row| Some(find(&all, row)? + row.len())).unwrap();
    all[start..][..32].to_vec()
}

#[test]
fn erasure_wipes_only_that_patient_from_database_and_backup() {
    let mut ward = Ward::open();
    let (stick, away) = (ward.spot.path().join("stick"), ward.spot.path().join("away"));
    fs::create_dir(&stick).unwrap();
    let neighbour = ward.pair("P002", &[]);
    ward.cli_json(&["patient", "edit", "P002", "--name", "Neighbour"]);
    let others = ward.pair_wearable("W2", "P002", &[]);
    let (patient, wearable, photo) = populate_record(&ward);
    let to_all = ward.cli_json(&["alerts"])[0]["alert"].as_str().unwrap().to_owned();
    assert_eq!(ward.alert(&["For one alone", "--to", "P001"]).0, 0);
    let pin = ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"])["pin"].as_str().unwrap().to_owned();
    ward.cli_json(&["staff", "add", "Ben", "--role", "doctor"]);
    ward.cli_json(&["access", "grant", "Ben", "P001"]);
    let emergency = ["access", "emergency", "P001", "--reason", "found on the floor", "--as", "Ann"];
    Program::start(ward.spot.command("gateway", &emergency), Some(&format!("{pin}\n")))
        .end()
        .assert_exit(0, &[]);
    let export = ward.spot.path().join("audit.jsonl");
    ward.cli_json(&["audit", "export", "--out", export.to_str().unwrap()]);
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    let copy_key = words.parse::<RecoveryKey>().unwrap().copy_key();
    let key = key_of_p001(&ward);
    let traces: [&[u8]; 8] = [
        b"For one alone",
        b"found on the floor",
        b"\"event\":\"observed\"",
        b"Quirinus",
        b"4930012345",
        b"stitch",
        &photo[5_000..5_016],
        &key,
    ];
    let found = |all: &[u8]| traces.iter().filter(|trace| find(all, trace).is_some()).count();
    let in_backup = || decrypted(&stick.join("vitalward-D001"), copy_key.expose());
    assert_eq!((found(&decrypted_database(&ward)), found(&in_backup())), (8, 8));

    let erase = |typed| Program::start(ward.spot.command("gateway", &["erase", "P001"]), typed).end();
    erase(Some("P001\n")).assert_exit(1, &["gateway patient discharge P001"]);
    ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
    drop((patient, wearable));
    ward.cli_json(&["hold", "P001"]);
    erase(Some("P001\n")).assert_exit(1, &["on hold", "--release"]);
    ward.cli_json(&["hold", "P001", "--release"]);
    erase(None)
        .assert_exit(64, &["Quirinus", "1 observation", "2 messages, 1 file", "nothing was erased", "--yes"]);
    erase(Some("y\n")).assert_exit(1, &["nothing was erased"]);
    ward.cli_json(&["backup", "--now"]);
    let samples = |after: &str| {
        ward.cli(&["follow", "--reader", "r", "--stream", "samples", "--after", after, "--once"])
    };
    let mut before = samples("0").lines;
    before.retain(|row| row["patient"] == "P002");

    fs::rename(&stick, &away).unwrap();
    let output = erase(Some("P001\n"));
    assert!(output.code == Some(3) && output.text().contains("STILL HAS THE RECORD"), "{output:?}");
    assert_eq!(found(&decrypted_database(&ward)), 0);
    let after = samples("0").lines;
    assert!(after.starts_with(&before) && after.iter().all(|row| row["patient"] == "P002"));
    ward.crash_and_restart();
    assert!(ward.cli(&["status"]).text().contains("STILL HAS the erased records of P001"));
    fs::rename(&away, &stick).unwrap();
    assert_eq!(ward.cli_json(&["backup", "--now"])["erased_patients"], json!([]));
    assert!(found(&in_backup()) == 0 && find(&in_backup(), b"Neighbour").is_some());
    let again = ward.cli_json(&["erase", "P001"]);
    assert_eq!((&again["wiped"], &again["in_backup"]), (&json!(true), &json!(false)));

    // The id P001 cannot be reused, and the patient's client can no longer log in.
    for arguments in [
        &["patient", "add", "New", "--patient", "p001"][..],
        &["pair", "P001"],
        &["hold", "P001"],
        &["patient", "show", "P001"],
    ] {
        ward.cli(arguments).assert_exit(1, &["P001 was erased"]);
    }
    assert_eq!(ward.cli_json(&["patient", "add", "New"])["id"], "P003");
    ward.patient("P001", &[]).wait(&json!({"event": "refused"}));

    more_acknowledgements(&others, 2);
    assert_eq!(
        ward.cli_json(&["alerts"]).as_array().unwrap().len(),
        1,
        "only the ward-wide alert must remain"
    );
    let proof = ward.spot.path().join("proof.jsonl");
    fs::write(&proof, ward.spot.command("gateway", &["alerts", "export", &to_all]).output().unwrap().stdout)
        .unwrap();
    ward.cli_json(&["alerts", "verify", proof.to_str().unwrap()]);
    assert!(
        fs::read_to_string(&proof).unwrap().contains("P001"),
        "the proof must still list every recipient"
    );
    ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    ward.wait_for_journal(&json!({"event": "patient_erased", "patient": "P001"}));
    assert!(!entries(&exported(&ward, "P002", "p2.jsonl", &[]), "sample").is_empty());
    drop((neighbour, others));

    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();
    assert_eq!(found(&decrypted_database(&ward)), 0);
    assert!(
        ward.cli_json(&["audit", "verify", "--against", export.to_str().unwrap()])["redacted"].as_u64()
            > Some(3)
    );
    ward.cli(&["export", "P001", "--out", proof.with_extension("csv").to_str().unwrap()])
        .assert_exit(1, &["was erased"]);
    assert_ne!(ward.cli_json(&["vitals", "P002", "--last", "100000"]), json!([]));
}

#[test]
fn erasure_completes_after_a_crash() {
    let mut ward = Ward::open();
    let _stay = populate_record(&ward);
    let key = key_of_p001(&ward);
    ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
    let _erasing = ward.spot.start("gateway", &["erase", "P001", "--yes"]);
    ward.gateway().wait(&json!({"event": "patient_erased"}));
    ward.crash_and_restart();
    let is_wiped = || {
        [&b"Quirinus"[..], b"stitch", &key]
            .iter()
            .all(|trace| find(&decrypted_database(&ward), trace).is_none())
    };
    until(
        "the erased data is wiped",
        || ward.cli_json(&["status"]),
        |status| status["storage"] == "ok" && is_wiped(),
    );
    assert_eq!(ward.cli_json(&["patient", "list"]), json!([]));
}

#[test]
fn released_patient_data_can_be_erased() {
    for release in releases::data() {
        let ward = upgraded(&release);
        let (key, others) = (key_of_p001(&ward), ward.cli_json(&["vitals", "P002", "--last", "1000000"]));
        ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
        // The first release supported neither legal holds nor backups.
        let is_first = release.ends_with(releases::FIRST);
        if !is_first {
            ward.cli_json(&["hold", "P001", "--release"]);
        }
        let output = ward.cli(&["erase", "P001", "--yes", "--json"]);
        // Exit code 3: the release's backup folder is absent, so its copy could not be erased.
        output.assert_exit(if is_first { 0 } else { 3 }, &[]);
        let erased = output.json();
        assert_eq!(erased["in_backup"], !is_first);
        assert!(erased["samples"].as_u64() > Some(0) && erased["name"].is_null(), "{erased}");
        // The first release stored samples as JSON rows, so search for a JSON key too.
        assert_eq!(
            (find(&decrypted_database(&ward), &key), find(&decrypted_database(&ward), b"\"mantissa\"")),
            (None, None)
        );
        assert_eq!(ward.cli_json(&["vitals", "P002", "--last", "1000000"]), others);
        // The first release journalled no health data. Rows since the upgrade may hold a new `no_data` alarm.
        let rows = ward.cli(&["follow", "--reader", "r", "--after", "0", "--once"]).lines;
        let upgrade = rows.iter().rposition(|row| row["event"] == "started").unwrap();
        let redacted: Vec<usize> = (0..rows.len()).filter(|at| rows[*at]["what"] == "redacted").collect();
        assert_eq!(redacted.iter().all(|at| *at > upgrade), is_first, "{redacted:?}");
        assert_eq!(ward.cli_json(&["audit", "verify"])["redacted"], redacted.len());
        ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    }
}
