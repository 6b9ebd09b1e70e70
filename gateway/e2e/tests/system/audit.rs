//! Journal tampering: both the gateway and the patient client must identify the modified row.

use std::fs;

use audit::{Row, tree::Frontier};
use protocol::time::UnixMillis;
use rusqlite::{Connection, params};
use serde_json::{Value, json};

use crate::{
    releases::{self, released},
    restore::start_restore,
    support::{Program, ProgramOutput, TestHost, Ward, json_includes, ward::wait_for_group_key},
    vitals::more_acknowledgements,
};

/// Starts a ward in which doctor Ann has read the vitals of P001 and P002. Also returns P001's client and the number of
/// the journal row for that read, which the client has verified.
fn read_by_ann() -> (Ward, Program, u64) {
    let ward = Ward::open();
    let add = ward.spot.command("gateway", &["staff", "add", "Ann", "--role", "doctor", "--pin", "-"]);
    Program::start(add, Some("4071\n")).end().assert_exit(0, &[]);
    let patient = ward.pair("P001", &[]);
    patient.wait(&json!({"event": "audit", "verdict": "proved"}));
    ward.cli_json(&["patient", "add", "Somebody Else"]);
    for id in ["P001", "p001", "P002"] {
        let read = ward.spot.command("gateway", &["vitals", id, "--as", "Ann", "--json"]);
        Program::start(read, Some("4071\n")).end().assert_exit(0, &[]);
    }
    ward.wait_for_journal(&json!({"event": "read", "patient": "P002"}));
    let rows = ward.cli_json(&["audit", "list", "--patient", "P001", "--person", "Ann"]);
    assert_eq!(rows.as_array().unwrap().len(), 1, "a repeated read must not add a row: {rows}");
    let output = patient_audit(&ward);
    output.assert_exit(0, &[]);
    let own = &output.json()["rows"];
    assert!(
        json_includes(
            &own[0],
            &json!({"n": rows[0]["n"], "who": "Ann (doctor)", "what": "read your vital signs"})
        ),
        "{own}"
    );
    assert!(!output.text().contains("P002"), "{output:?}");
    (ward, patient, rows[0]["n"].as_u64().unwrap())
}

fn patient_audit(ward: &Ward) -> ProgramOutput {
    ward.spot.run("patient", &["audit", "--id", "P001", "--json"])
}

/// Verifies a journal export on a machine without a gateway, as an auditor would.
fn verify_offline(file: &str, more: &[&str]) -> ProgramOutput {
    TestHost::new().run("gateway", &[&["audit", "verify", file, "--json"], more].concat())
}

fn end(program: Program) {
    program.signal("TERM");
    program.end().assert_exit(0, &[]);
}

/// Stops the gateway and uses its database key to replace Ann with Bob in journal row `n`.
fn tamper_with_row(ward: &mut Ward, n: u64) -> Connection {
    end(ward.take_gateway());
    gateway_store::initialise_sqlite();
    let db = Connection::open(ward.folder().join("ward.db")).unwrap();
    let key = fs::read_to_string(ward.folder().join("database.key")).unwrap();
    db.execute_batch(&format!(
        "PRAGMA key = \"x'{}'\"; DROP TRIGGER journal_keeps; DROP TRIGGER tree_keeps;
         UPDATE journal SET happening = replace(happening, 'Ann', 'Bob') WHERE n = {n}",
        key.trim()
    ))
    .unwrap();
    db
}

/// Recomputes the journal's hash chain and Merkle tree to match the modified rows.
fn rebuild(db: &Connection) {
    let mut rows = db.prepare("SELECT n, doctor, time, salt, happening FROM journal ORDER BY n").unwrap();
    let rows = rows.query_map([], |row| {
        let time = UnixMillis(row.get::<_, i64>(2)?.cast_unsigned());
        Ok((row.get(0)?, Row { doctor: row.get(1)?, time, salt: row.get(3)?, text: row.get(4)? }))
    });
    let (mut chain, mut tree) = ([0; 32], Frontier::default());
    for (n, row) in rows.unwrap().map(Result::unwrap).collect::<Vec<(i64, Row)>>() {
        let (number, time) = (n.to_be_bytes(), row.time.0.to_be_bytes());
        chain = crypto::sha256("journal", &[&chain, &number, row.doctor.as_bytes(), &time, &row.salted()]);
        db.execute("UPDATE journal SET leaf = ?2, hash = ?3 WHERE n = ?1", params![n, row.salted(), chain])
            .unwrap();
        let hashes = tree.push(row.leaf(n.cast_unsigned())).concat();
        db.execute("UPDATE tree SET hashes = ?2, mark = ?3 WHERE n = ?1", params![n, hashes, row.mark()])
            .unwrap();
    }
}

#[track_caller]
fn verify_findings(ward: &Ward, more: &[&str], code: i32) -> Value {
    let output = ward.cli(&[&["audit", "verify", "--json"], more].concat());
    output.assert_exit(code, &[]);
    output.json()["findings"].clone()
}

#[track_caller]
fn assert_patient_detects_change(ward: &Ward, n: u64) {
    let output = patient_audit(ward);
    output.assert_exit(1, &[]);
    let findings = output.json()["findings"].as_array().unwrap();
    let wanted = json!({"n": n, "what": "changed", "was": {"who": "Ann (doctor)"}});
    assert!(findings.len() == 1 && json_includes(&findings[0], &wanted), "{output:?}");
}

#[test]
fn modified_row_is_detected_online_and_offline() {
    let (mut ward, patient, n) = read_by_ann();
    assert_eq!(verify_findings(&ward, &[], 0), json!([]));
    end(patient);
    patient_audit(&ward).assert_exit(0, &[]);
    drop(tamper_with_row(&mut ward, n));
    let changed = json!([{"what": "changed", "first": n, "last": n}]);
    assert_eq!(verify_findings(&ward, &[], 1), changed);
    patient_audit(&ward).assert_exit(69, &[]);
    ward.start();
    assert_eq!(verify_findings(&ward, &[], 1), changed);
    assert_patient_detects_change(&ward, n);
    let output = ward.spot.run("patient", &["audit"]).text();
    assert!(output.contains(&format!("Entry {n} was CHANGED")), "{output}");
    // The patient app also warns of the tampering that `patient audit` detected.
    let screen = Program::interactive(ward.spot.command("patient", &["--plain"]));
    screen.wait_for("the alarm", |line| line.as_str().is_some_and(|line| line.contains("WAS CHANGED")));
}

#[test]
fn rebuilt_journal_is_detected_at_next_login() {
    let (mut ward, patient, n) = read_by_ann();
    let kept = ward.spot.path().join("kept.jsonl").display().to_string();
    ward.cli_json(&["audit", "export", "--out", &kept]);
    rebuild(&tamper_with_row(&mut ward, n));
    assert_eq!(verify_findings(&ward, &[], 0), json!([]), "the rebuilt journal must be self-consistent");
    let findings = verify_findings(&ward, &["--against", &kept], 1);
    assert_eq!(
        (&findings[0], &findings[1]["what"]),
        (&json!({"what": "changed", "first": n, "last": n}), &json!("rebuilt"))
    );

    ward.start();
    patient.wait(&json!({"event": "audit", "verdict": "altered", "named": [n]}));
    assert_patient_detects_change(&ward, n);
    ward.gateway().wait(&json!({"event": "audit", "step": "disputed", "patient": "P001", "restored": false}));
    assert!(verify_findings(&ward, &[], 1)[0]["witness"].as_str().unwrap().starts_with("P001's computer"));
    assert_eq!(ward.alert(&["Still heard"]).0, 0);

    // The patient's tampering report survives a restart of both programs and is journalled only once.
    end(patient);
    ward.crash_and_restart();
    let patient = ward.patient("P001", &[]);
    wait_for_group_key(&patient);
    assert_patient_detects_change(&ward, n);
    assert!(ward.cli(&["status"]).text().contains("THE JOURNAL WAS REWRITTEN"));
    assert_eq!(ward.cli(&["audit", "list", "--json"]).text().matches("disputed").count(), 1);

    end(patient);
    let code = ward.code(&["--patient", "P001", "--replace"]);
    ward.patient("P001", &["--pair", &code]).wait(&json!({"event": "audit", "verdict": "proved"}));
    assert!(ward.spot.path().join("patient-P001/audit-earlier.json").exists());
}

#[test]
fn restore_is_not_reported_as_tampering() {
    let (mut ward, patient, n) = read_by_ann();
    let [stick, kept] = ["stick", "kept.jsonl"].map(|name| ward.spot.path().join(name).display().to_string());
    fs::create_dir(&stick).unwrap();
    ward.cli_json(&["backup", &stick]);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    ward.cli_json(&["backup", "--now"]);
    // Unplug the backup drive, so that the backup lacks all later rows.
    let away = format!("{stick}-away");
    fs::rename(&stick, &away).unwrap();
    ward.cli_json(&["limits", "P001"]);
    ward.wait_for_journal(&json!({"event": "read", "what": "limits"}));
    let last = patient_audit(&ward).json()["rows"][1]["n"].clone();
    ward.cli_json(&["audit", "export", "--out", &kept]);
    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    fs::rename(&away, &stick).unwrap();
    start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();

    patient.wait(&json!({"event": "audit", "verdict": "restored", "named": [last]}));
    assert!(patient.all(&json!({"verdict": "altered"})).is_empty());
    let output = patient_audit(&ward);
    output.assert_exit(3, &[]);
    assert_eq!(
        (&output.json()["rows"][0]["n"], &output.json()["findings"][0]["what"]),
        (&json!(n), &json!("lost"))
    );
    let printed = ward.spot.run("patient", &["audit", "--id", "P001"]).text();
    assert!(printed.contains("before then MAY BE MISSING"), "{printed}");
    ward.gateway().wait(&json!({"event": "audit", "step": "disputed", "restored": true}));
    assert_eq!(ward.cli_json(&["status"])["audit_disputed"], Value::Null);
    assert_eq!(verify_findings(&ward, &[], 0), json!([]));
    for command in [["audit", "verify"], ["audit", "list"], ["journal", "--verify"]] {
        assert!(ward.cli(&command).text().contains("RESTORED from a copy"));
    }
    assert_eq!(verify_findings(&ward, &["--against", &kept], 3)[0]["what"], "lost");
    // Comparing the old and new exports also reveals the lost rows, once the journal has grown past its former length.
    let size = verify_offline(&kept, &[]).json()["head"]["size"].as_u64().unwrap();
    while ward.cli_json(&["audit", "list", "--last", "1"])[0]["n"].as_u64().unwrap() <= size {
        ward.cli_json(&["patient", "add", "One More"]);
    }
    let since = format!("{kept}.since");
    ward.cli_json(&["audit", "export", "--out", &since]);
    assert_eq!(verify_offline(&since, &[]).json()["restores"].as_array().unwrap().len(), 1);
    for command in ["verify", "list"] {
        assert!(
            TestHost::new()
                .run("gateway", &["audit", command, &since])
                .text()
                .contains("RESTORED from a copy")
        );
    }
    let compared = verify_offline(&since, &["--against", &kept]);
    assert_eq!((compared.code, &compared.json()["findings"][0]["what"]), (Some(3), &json!("lost")));
    ward.cli_json(&[
        "audit",
        "export",
        "--until",
        "2999-01-01",
        "--remove",
        "--even-unread",
        "--out",
        &format!("{kept}.all"),
    ]);
    assert_eq!(
        verify_findings(&ward, &["--against", &kept], 3)[0]["what"],
        "lost",
        "the finding must remain after the restore event is archived"
    );
    let record = crate::export::exported(&ward, "P001", "record.jsonl", &[]);
    assert!(crate::export::entries(&record, "left_out")[0]["why"].as_str().unwrap().contains("audit"));
}

#[test]
fn archived_rows_remain_verifiable() {
    let (mut ward, patient, n) = read_by_ann();
    end(patient);
    let [early, file] =
        ["early.jsonl", "file.jsonl"].map(|name| ward.spot.path().join(name).display().to_string());
    ward.cli(&["follow", "--reader", "slow", "--after", "1", "--once"]).assert_exit(0, &[]);
    ward.cli_json(&["clinic", "--name", "Clinic"]);
    let read = ward.cli_json(&["audit", "list", "--patient", "P001", "--person", "ann"]);
    let readings = ward.cli_json(&["audit", "list", "--patient", "P001", "--readings"]);
    assert_eq!(readings, read, "--readings must omit admission and pairing");
    let bare = format!("{early}.head");
    ward.cli_json(&["audit", "export", "--head-only", "--out", &bare]);
    ward.cli_json(&["clinic", "--name", "Clinic West"]);
    let remove = ["audit", "export", "--until", "2999-01-01", "--remove", "--out"];
    ward.cli(&[&remove[..], &[&early]].concat()).assert_exit(1, &["slow", "--even-unread"]);
    let output = ward.cli_json(&[&remove[..], &[&file, "--even-unread"]].concat());
    assert!(output["removed"] == true && output["head"]["size"].as_u64().unwrap() > n, "{output}");
    assert_eq!(ward.cli_json(&["audit", "list", "--person", "Ann"]), json!([]));
    ward.crash_and_restart();
    ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    assert_eq!(ward.cli(&["follow", "--reader", "slow", "--once"]).lines[0]["step"], "archived");
    assert_eq!(verify_findings(&ward, &["--against", &file, "--against", &early], 0), json!([]));
    let key = ward.cli_json(&["status"])["alert_key"].as_str().unwrap().to_owned();
    let elsewhere =
        |key: &str| TestHost::new().run("gateway", &["audit", "verify", &file, "--gateway-key", key]);
    elsewhere(&key).assert_exit(0, &[]);
    elsewhere(&"0".repeat(32)).assert_exit(1, &["NOT PROVED"]);
    // Listing the export offline gives the same rows as the gateway listed.
    let listed = |more: &[&str]| TestHost::new().run("gateway", &[&["audit", "list", &file], more].concat());
    assert_eq!(read[0]["n"], n);
    assert_eq!(listed(&["--patient", "P001", "--person", "ann", "--json"]).json(), &read);
    assert!(listed(&["--patient", "P001"]).text().contains("Ann"));
    assert!(listed(&["--patient", "P077"]).text().contains("no matching rows"));
    assert!(listed(&["--patient", "P001"]).text().contains("NOT LISTED: who saw P001 in the ward overview"));
    assert!(listed(&["--last", "1"]).text().contains("older rows"));
    assert_eq!(listed(&["--patient", "P001", "--readings", "--json"]).json(), &readings);
    // An auditor can verify that each export continues the previous one, whether or not their rows overlap.
    let next = format!("{file}.next");
    ward.cli_json(&["audit", "export", "--out", &next]);
    verify_offline(&file, &["--against", &early, "--against", &bare]).assert_exit(0, &[]);
    verify_offline(&next, &["--against", &file]).assert_exit(0, &[]);
    verify_offline(&next, &["--against", &bare]).assert_exit(1, &["the rows in between"]);
    verify_offline(&file, &["--against", &next]).assert_exit(1, &["the later file first"]);
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("Ann", "Bob")).unwrap();
    listed(&[]).assert_exit(1, &["NOT PROVED"]);
    let output = patient_audit(&ward);
    output.assert_exit(0, &[]);
    assert_eq!(output.json()["rows"][0]["n"], n);
}

#[test]
fn patient_audit_shows_who_viewed_the_ecg() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    more_acknowledgements(&wearable, 1);
    ward.cli(&["waveform", "--wearable", "W1", "--signal", "ecg", "--seconds", "1"]);
    ward.wait_for_journal(&json!({"event": "waveform_asked"}));
    let output = patient_audit(&ward);
    assert_eq!(output.text().matches("watched your ECG").count(), 1, "{output:?}");
    // A discharged patient can still read the access log, and is told that discharge may be why it cannot be updated.
    end(patient);
    ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
    let output = ward.spot.run("patient", &["audit", "--id", "P001"]);
    assert!(output.text().contains("watched your ECG") && output.text().contains("discharge"), "{output:?}");
}

#[test]
fn verify_reports_export_signed_with_another_key() {
    let ward = Ward::open();
    let [first, second, third] =
        ["1", "2", "3"].map(|name| ward.spot.path().join(name).display().to_string());
    ward.cli_json(&["audit", "export", "--out", &first]);
    ward.cli_json(&["keys", "rotate", "alert", "--yes"]);
    for file in [&second, &third] {
        ward.cli_json(&["audit", "export", "--out", file]);
    }
    let against =
        |earlier: &str| TestHost::new().run("gateway", &["audit", "verify", &third, "--against", earlier]);
    assert!(against(&first).text().contains(&format!("it continues {first}, signed by ANOTHER KEY")));
    assert!(against(&second).text().contains(&format!("it continues {second}\n")));
}

#[test]
fn released_client_and_journal_work_with_the_merkle_tree() {
    for release in releases::all() {
        let ward = Ward::launched(releases::unpacked(&release), &[], &[]);
        let today = ward.patient("P001", &[]);
        today.wait(&json!({"event": "audit", "verdict": "proved"}));
        end(today);
        let old = released(&ward, &release, "patient", &ward.patient_line("P001", &[]));
        wait_for_group_key(&old);
        ward.alert(&["Old friends", "--to", "P001"]);
        old.wait(&json!({"event": "alert", "text": "Old friends"}));
        end(old);
        patient_audit(&ward).assert_exit(0, &[]);
        let file = ward.spot.path().join("all.jsonl").display().to_string();
        ward.cli_json(&["audit", "export", "--until", "2999-01-01", "--remove", "--out", &file]);
        assert_eq!(
            fs::read_to_string(&file).unwrap().contains("audited"),
            release.ends_with(releases::FIRST)
        );
        assert_eq!(verify_findings(&ward, &["--against", &file], 0), json!([]));
        ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    }
}
