//! Conversations between patients and doctors.

use std::fs;

use serde_json::{Value, json};

use crate::{
    releases::{self, released},
    restore::start_restore,
    storage::{fill_while, namespace, on_a_small_disk, skipped},
    support::{AdjustableClock, Program, ProgramOutput, TestHost, Ward, ward::wait_for_group_key},
};

const HOUR: u64 = 3_600;

/// Starts a patient client that accepts commands on stdin, and waits for its login.
pub(crate) fn interactive_patient(ward: &Ward, id: &str, more: &[&str]) -> Program {
    let patient = Program::interactive(ward.spot.command("patient", &ward.patient_line(id, more)));
    wait_for_group_key(&patient);
    patient
}

pub(crate) fn newly_paired(ward: &Ward, id: &str) -> Program {
    interactive_patient(ward, id, &["--pair", &ward.code(&["--patient", id]), "--create"])
}

/// Writes a file of noise with a JPEG signature, and returns its path and content.
pub(crate) fn picture(ward: &Ward, name: &str, size: u32) -> (String, Vec<u8>) {
    let noise = (0..size).map(|n| n.wrapping_mul(2_654_435_761).to_be_bytes()[1]);
    let (path, bytes): (_, Vec<u8>) =
        (ward.spot.path().join(name), [0xff, 0xd8, 0xff].into_iter().chain(noise).collect());
    fs::write(&path, &bytes).unwrap();
    (path.display().to_string(), bytes)
}

/// Waits for the attachment of the message with this text and returns its content.
fn received(patient: &Program, text: &str) -> Vec<u8> {
    let whole =
        patient.wait_for("the file", |line| line["text"] == text && line["attachment"]["complete"] == true);
    fs::read(whole["attachment"]["path"].as_str().unwrap()).unwrap()
}

fn saved(ward: &Ward, run_command: impl FnOnce(&[&str]) -> ProgramOutput, number: &str) -> Vec<u8> {
    let path = ward.spot.path().join(format!("saved-{number}"));
    run_command(&["messages", "P001", "--save", number, "--out", path.to_str().unwrap()]).assert_exit(0, &[]);
    fs::read(path).unwrap()
}

pub(crate) fn texts(conversation: &Value) -> Vec<&str> {
    conversation["messages"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| one["text"].as_str().unwrap_or("withdrawn"))
        .collect()
}

pub(crate) fn as_member(ward: &Ward, name: &str, arguments: &[&str]) -> ProgramOutput {
    Program::start(
        ward.spot.command("gateway", &[arguments, &["--as", name, "--json"]].concat()),
        Some("4071\n"),
    )
    .end()
}

#[test]
fn journal_records_every_read_of_a_week_long_conversation() {
    let clock = AdjustableClock::new();
    let ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
    for name in ["Night", "Day", "Other"] {
        let add = ward.spot.command("gateway", &["staff", "add", name, "--role", "doctor", "--pin", "-"]);
        Program::start(add, Some("4071\n")).end().assert_exit(0, &[]);
    }
    let (mut patient, neighbour) = (newly_paired(&ward, "P001"), newly_paired(&ward, "P002"));
    as_member(&ward, "Night", &["access", "grant", "Day", "P001"]).assert_exit(0, &[]);

    // Monday night: the patient sends a photo, and the night doctor replies.
    let (wound, photo) = picture(&ward, "wound.jpg", 3_000_000);
    patient.type_line(&json!({"say": "Is this infected?", "attach": wound}).to_string());
    // Each of the photo's 420 or more chunks waits for a commit, which is slow on a busy machine.
    ward.gateway().wait_within(
        std::time::Duration::from_secs(180),
        &json!({"event": "consultation", "step": "file_came"}),
    );
    assert_eq!(as_member(&ward, "Night", &["messages"]).json()[0]["unread"], 1);
    assert_eq!(texts(as_member(&ward, "Night", &["messages", "P001"]).json()), ["Is this infected?"]);
    assert!(saved(&ward, |arguments| as_member(&ward, "Night", arguments), "1") == photo);
    patient.wait(&json!({"text": "Is this infected?", "state": "read"}));
    let (sheet, drawing) = picture(&ward, "care.jpg", 100_000);
    as_member(&ward, "Night", &["message", "No. Keep it dry.", "--to", "P001", "--attach", &sheet])
        .assert_exit(0, &[]);
    patient.wait(&json!({"text": "No. Keep it dry.", "by": "Night", "doctor": "D001"}));
    assert!(received(&patient, "No. Keep it dry.") == drawing);
    patient.type_line(r#"{"read": true}"#);
    ward.gateway().wait(&json!({"event": "consultation", "step": "read", "by": null}));
    patient.signal("TERM");
    patient.end().assert_exit(0, &[]);

    // Wednesday: the day doctor writes while the patient is offline.
    clock.set(0, 36 * HOUR);
    let both = as_member(&ward, "Day", &["messages", "P001"]).json().clone();
    assert_eq!(texts(&both), ["Is this infected?", "No. Keep it dry."]);
    assert_eq!(
        json!([both["messages"][0]["read_by"], both["messages"][1]["state"], both["question_since"]]),
        json!(["Night", "read", null])
    );
    for arguments in [&["messages", "P001"][..], &["vitals", "P001"], &["access", "grant", "Other", "P001"]] {
        as_member(&ward, "Other", arguments).assert_exit(1, &["Other has no access to P001"]);
    }
    assert_eq!(as_member(&ward, "Other", &["patients"]).json().as_array().unwrap().len(), 1);
    for text in ["Meant for somebody else", "Come on Monday"] {
        assert_eq!(as_member(&ward, "Day", &["message", text, "--to", "P001"]).json()["state"], "waiting");
    }
    as_member(&ward, "Day", &["messages", "P001", "--withdraw", "3"]).assert_exit(0, &[]);

    // Friday: an unanswered question raises an alarm.
    clock.set(0, 90 * HOUR);
    let mut patient = interactive_patient(&ward, "P001", &[]);
    patient.wait(&json!({"text": "Come on Monday"}));
    patient.wait(&json!({"state": "withdrawn", "by": "Day"}));
    patient.type_line(r#"{"say": "It bleeds a little"}"#);
    patient.wait(&json!({"text": "It bleeds a little", "state": "delivered"}));
    let handover = ward.spot.path().join("handover.html");
    as_member(&ward, "Day", &["handover", "--html", handover.to_str().unwrap()]).assert_exit(0, &[]);
    let handover = fs::read_to_string(handover).unwrap();
    assert!(handover.contains("Awaiting reply since") && !handover.contains("bleeds"));
    clock.set(0, 95 * HOUR);
    ward.gateway()
        .wait(&json!({"event": "alarm", "condition": "question", "priority": "low", "step": "began"}));

    // Sunday: a doctor outside the care team uses emergency access.
    clock.set(0, 140 * HOUR);
    as_member(&ward, "Other", &["access", "emergency", "P001", "--reason", "came in with a fever"])
        .assert_exit(0, &[]);
    assert_eq!(
        texts(as_member(&ward, "Other", &["messages", "P001", "--last", "2"]).json()),
        ["It bleeds a little", "came in with a fever"]
    );
    as_member(&ward, "Other", &["messages", "P001", "--done"]).assert_exit(0, &[]);
    ward.gateway().wait(&json!({"event": "alarm", "condition": "question", "step": "ended"}));
    patient.wait(&json!({"kind": "emergency_access", "by": "Other", "text": "came in with a fever"}));
    clock.set(0, 168 * HOUR);
    as_member(&ward, "Other", &["messages", "P001"]).assert_exit(1, &["has no access"]);

    ward.wait_for_journal(&json!({"event": "access", "step": "emergency"}));
    let audit = ward.spot.start("gateway", &["follow", "--reader", "audit", "--after", "0"]);
    let seen = audit.wait_until("all refusals", |lines| {
        let is_of_staff = |line: &&Value| {
            !line["by"].is_null()
                && ["read", "file_opened", "refused", "emergency"]
                    .contains(&line["step"].as_str().unwrap_or_default())
        };
        let row = |line: &Value| {
            json!([
                line["by"]["person"],
                line["step"],
                line["first"],
                (["last", "message", "verb"].iter().find_map(|field| line.get(field)))
            ])
        };
        let seen: Vec<Value> = lines.iter().filter(is_of_staff).map(row).collect();
        (seen.iter().filter(|row| row[1] == "refused").count() == 3).then_some(seen)
    });
    let expected = json!([
        ["Night", "read", 1, 1],
        ["Night", "file_opened", null, 1],
        ["Day", "read", 1, 2],
        ["Other", "refused", null, "messages"],
        ["Other", "refused", null, "grant_access"],
        ["Other", "emergency", null, null],
        ["Other", "read", 6, 7],
        ["Other", "refused", null, "messages"],
    ]);
    assert_eq!(json!(seen), expected);
    ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    let elsewhere = json!([
        audit.all(&json!({})),
        ward.gateway().all(&json!({})),
        neighbour.all(&json!({})),
        ward.cli_json(&["alerts"])
    ])
    .to_string();
    assert!(["infected", "wound", "dry", "bleeds"].iter().all(|word| !elsewhere.contains(word)));
    assert!(!json!(patient.all(&json!({}))).to_string().contains("somebody else"));
}

#[test]
fn messages_missing_from_backup_are_recovered_from_client() {
    let mut ward = Ward::open();
    let stick = ward.spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    let mut patient = newly_paired(&ward, "P001");
    let write = |ward: &Ward, patient: &Program, text: &str, size| {
        let (path, bytes) = picture(ward, "sent.jpg", size);
        ward.cli_json(&["message", text, "--to", "P001", "--attach", &path]);
        assert!(received(patient, text) == bytes);
        bytes
    };
    let copied = write(&ward, &patient, "copied", 70_000);
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    assert_eq!(ward.cli_json(&["backup", "--now"])["trouble"], Value::Null);
    // Unplug the backup drive, because a new message triggers another backup.
    let unplugged = stick.with_extension("unplugged");
    fs::rename(&stick, &unplugged).unwrap();
    let lost = write(&ward, &patient, "lost", 90_000);
    patient.type_line(r#"{"say": "lost, too"}"#);
    patient.wait(&json!({"text": "lost, too", "state": "delivered"}));
    patient.kill();
    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();

    fs::rename(&unplugged, &stick).unwrap();
    start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();
    ward.cli_json(&["message", "meanwhile", "--to", "P001"]);
    assert_eq!(texts(&ward.cli_json(&["messages", "P001"])), ["copied", "meanwhile"]);
    assert!(saved(&ward, |arguments| ward.cli(arguments), "1") == copied);
    let patient = interactive_patient(&ward, "P001", &[]);
    patient.wait(&json!({"text": "meanwhile"}));
    ward.gateway().wait(&json!({"event": "consultation", "step": "file_came", "is_good": true}));
    let after = ward.cli_json(&["messages", "P001"]);
    assert_eq!(texts(&after), ["copied", "meanwhile", "lost", "lost, too"]);
    assert!(
        saved(&ward, |arguments| ward.cli(arguments), "3") == lost && after["question_since"].is_string()
    );
}

#[test]
fn released_client_gets_each_message_once_as_a_notice() {
    for release in releases::named(releases::FIRST) {
        let ward = Ward::open();
        ward.cli_json(&["patient", "add", "NAME"]);
        let code = ward.code(&["--patient", "P001"]);
        let (path, _) = picture(&ward, "a.jpg", 9);
        ward.cli_json(&["message", "first", "--to", "P001"]);
        let old = released(
            &ward,
            &release,
            "patient",
            &ward.patient_line("P001", &["--pair", &code, "--create", "--acknowledge"]),
        );
        old.wait(&json!({"event": "alert", "text": "The clinic: first"}));
        ward.cli(&["message", "second", "--to", "P001", "--attach", &path]).assert_exit(0, &[]);
        old.wait_for("the second message", |line| {
            line["text"].as_str().is_some_and(|text| text.contains("second\n(With a picture"))
        });
        ward.gateway().wait(&json!({"event": "consultation", "step": "read", "last": 2}));
        let seen = ward.cli_json(&["messages", "P001"]);
        assert_eq!(
            json!([seen["computer"], seen["messages"][0]["as_notice"], seen["messages"][1]["state"]]),
            json!(["cannot_answer", true, "read"])
        );
        assert!(ward.cli(&["messages", "P001"]).text().contains("cannot answer"));
        assert_eq!(
            ward.cli_json(&["alerts"]),
            json!([]),
            "confidential messages must not be listed as alerts"
        );
        old.signal("TERM");
        old.end();

        let updated = interactive_patient(&ward, "P001", &[]);
        ward.cli_json(&["message", "third", "--to", "P001"]);
        assert_eq!(updated.wait(&json!({"event": "message"}))["text"], "third");
    }
}

#[test]
fn emergency_access_works_on_full_disk_and_notifies_later() {
    if namespace().is_none() {
        return skipped();
    }
    let Some(ward) = on_a_small_disk(TestHost::new(), &[]) else { return };
    let folder = ward.seen_folder().display().to_string();
    let as_nurse =
        |arguments: &[&str]| as_member(&ward, "Nurse", &[arguments, &["--data-dir", &folder]].concat());
    let add = ["staff", "add", "Nurse", "--role", "nurse", "--pin", "-", "--data-dir", &folder];
    Program::start(ward.spot.command("gateway", &add), Some("4071\n")).end().assert_exit(0, &[]);
    let patient = newly_paired(&ward, "P001");
    ward.cli_json(&["message", "before", "--to", "P001"]);
    for command in ["grant", "revoke"] {
        ward.cli_json(&["access", command, "Nurse", "P001"]);
    }
    let (disk, filler) = (rustix::fs::statvfs(&folder).unwrap(), ward.seen_folder().join("half"));
    fs::write(filler, vec![7; usize::try_from(disk.f_bavail * disk.f_frsize * 2 / 3).unwrap()]).unwrap();
    let (small, _) = picture(&ward, "a.jpg", 9);
    ward.cli(&["message", "--to", "P001", "--attach", &small])
        .assert_exit(1, &["too little disk space for attachments"]);
    assert_eq!(ward.cli_json(&["status"])["storage"], "ok", "attachments must be refused before vitals are");

    let make_room = fill_while(&ward, || drop(ward.cli(&["message", &"x".repeat(3_000), "--to", "P001"])));
    as_nurse(&["access", "emergency", "P001", "--reason", "found on the floor"]).assert_exit(0, &[]);
    assert_eq!(texts(as_nurse(&["messages", "P001"]).json())[0], "before");
    make_room();
    patient.wait(&json!({"kind": "emergency_access", "by": "Nurse"}));
    let journal = ward.spot.start("gateway", &["follow", "--reader", "audit", "--data-dir", &folder]);
    journal.wait(&json!({"event": "access", "step": "emergency"}));
}
