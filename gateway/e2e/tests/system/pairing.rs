//! Pairing of patient clients and wearables: codes, attempt limits and replacement.

use serde_json::{Value, json};

use crate::{
    support::{Program, ProgramOutput, TestHost, Ward, ward::wait_for_group_key},
    vitals::more_acknowledgements,
};

/// Changes the last character of a pairing code, keeping its selector prefix.
fn mistyped(code: &str) -> String {
    let mut letters: Vec<char> = code.chars().collect();
    let last = letters.last_mut().unwrap();
    *last = if *last == '2' { '3' } else { '2' };
    letters.into_iter().collect()
}

/// Tries a pairing code once, from a new patient client.
#[track_caller]
fn try_code(ward: &Ward, id: &str, code: &str) -> ProgramOutput {
    ward.patient_at(&TestHost::new(), id, &["--pair", code]).end()
}

#[test]
fn pairing_code_is_closed_after_three_wrong_attempts() {
    let ward = Ward::open();
    let code = ward.code(&["--patient", "P001"]);
    let wrong = mistyped(&code);
    try_code(&ward, "P001", &wrong).assert_exit(78, &["Wrong code; 2 tries are left."]);
    try_code(&ward, "P001", &wrong).assert_exit(78, &["Wrong code; 1 try is left."]);
    try_code(&ward, "P001", &wrong)
        .assert_exit(78, &["Wrong code, and no tries are left.", "gateway pair --patient P001"]);
    try_code(&ward, "P001", &code)
        .assert_exit(78, &["This code is not valid (mistyped, used or expired).", "gateway pair"]);
    let refusals = ward.cli_json(&["refusals"]).to_string();
    assert!(refusals.contains("wrong pairing code, 0 tries left"), "{refusals}");
    assert!(refusals.contains("no open pairing offer has this code"), "{refusals}");
    assert_eq!(ward.cli_json(&["patients"]), json!([]));
}

#[test]
fn pairing_code_works_once_and_only_for_its_patient() {
    let ward = Ward::open();
    let code = ward.code(&["--patient", "P001"]);
    try_code(&ward, "P002", &code).assert_exit(78, &["another patient"]);
    let code = ward.code(&["--patient", "P001"]);
    let patient = ward.patient("P001", &["--pair", &code]);
    let paired = patient.wait(&json!({"event": "paired"}));
    assert_eq!((&paired["patient"], &paired["doctor"]), (&json!("P001"), &json!("D001")));
    wait_for_group_key(&patient);
    try_code(&ward, "P001", &code).assert_exit(78, &["This code is not valid (mistyped, used or expired)."]);
    let for_wearable = ward.code(&["--wearable", "--patient", "P001"]);
    try_code(&ward, "P001", &for_wearable).assert_exit(78, &["another patient or kind of device"]);
}

#[test]
fn printed_pairing_command_works_without_an_id() {
    let ward = Ward::open();
    let output = ward.cli(&["pair", "--patient", "P001"]).text();
    assert!(output.contains("good for 10 minutes and 3 tries"), "{output}");
    let line = output.split("machine:").nth(1).unwrap().trim();
    assert!(line.starts_with("patient --id P001 --doctor_id D001 --gateway "), "{line}");
    let words: Vec<&str> =
        line.split_whitespace().skip(1).filter(|w| !["--id", "P001"].contains(w)).collect();
    let computer = TestHost::new();
    let patient = computer.start("patient", &[&words[..], &["--headless"]].concat());
    patient.wait(&json!({"event": "paired", "patient": "P001"}));
    wait_for_group_key(&patient);
    patient.kill();
    // With only one identity stored, later starts need no `--id`.
    let line = ["--doctor-id", &format!("D001@{}", ward.patients), "--headless"];
    computer.start("patient", &line).wait(&json!({"event": "session"}));
}

#[test]
fn pairing_code_can_be_read_from_stdin() {
    let ward = Ward::open();
    let code = ward.code(&["--patient", "P001"]);
    let command = ward.spot.command("patient", &ward.patient_line("P001", &["--pair", "-"]));
    let patient = Program::start(command, Some(&format!("{}\n", code.to_lowercase())));
    wait_for_group_key(&patient);
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let line = ["--name", "W1", "--gateway", &ward.wearables, "--headless", "--pair", "-"];
    let wearable = Program::start(ward.spot.command("wearable", &line), Some(&format!("{code}\n")));
    wearable.wait(&json!({"event": "paired", "doctor": "D001"}));
    wearable.wait(&json!({"event": "session"}));
    let nonsense = ward.spot.command("patient", &ward.patient_line("P009", &["--pair", "-", "--create"]));
    assert_eq!(Program::start(nonsense, Some("no code\n")).end().code, Some(64));
}

#[test]
fn wearable_code_can_be_entered_at_the_gateway() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.wearable("W1", &["--show-code"]);
    let code = wearable.wait(&json!({"event": "code"}));
    ward.gateway().wait(&json!({"event": "refused"}));
    let offer =
        ward.cli_json(&["pair", "--wearable", "--patient", "P001", "--code", code["code"].as_str().unwrap()]);
    assert_eq!(
        (&offer["kind"], &offer["patient"], &offer["tries_left"]),
        (&json!("wearable"), &json!("P001"), &json!(3))
    );
    wearable.wait(&json!({"event": "paired"}));
    wearable.wait(&json!({"event": "session"}));
    wearable.wait(&json!({"event": "acknowledged"}));
    assert_eq!(ward.cli_json(&["wearables"])[0]["patient"], "P001");
    let output = ward.cli(&["status"]).text();
    assert!(
        output.contains("refused     0 since start, plus") && !output.contains("for details, run"),
        "{output}"
    );
}

#[test]
fn second_pairing_requires_replace() {
    let ward = Ward::open();
    // Issue two codes before either is used.
    let [early, late] = [(); 2].map(|()| ward.code(&["--patient", "P001"]));
    let first = ward.patient("P001", &["--pair", &early]);
    wait_for_group_key(&first);
    let output = try_code(&ward, "P001", &late);
    output.assert_exit(
        78,
        &[
            "P001 is paired with another computer (since 20",
            "If it was replaced or lost, ask the clinic for: gateway pair --patient P001 --replace",
        ],
    );
    ward.cli(&["pair", "--patient", "P001"]).assert_exit(
        1,
        &["P001 is paired with another computer (since ", "gateway pair --patient P001 --replace"],
    );
    let (exit, report) = ward.alert(&["Still here"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(1)));
    first.wait(&json!({"event": "alert", "text": "Still here"}));
}

#[test]
fn replacing_a_computer_revokes_the_old_one() {
    let ward = Ward::open();
    let old = ward.pair("P001", &[]);
    let code = ward.code(&["--patient", "P001", "--replace"]);
    let (exit, _) = ward.alert(&["Before"]);
    assert_eq!(exit, 0, "an unused code must not revoke the old computer");
    let new_computer = TestHost::new();
    let new = ward.patient_at(&new_computer, "P001", &["--pair", &code]);
    wait_for_group_key(&new);
    old.wait(&json!({"event": "alert", "text": "Before"}));
    old.wait(&json!({"event": "disconnected"}));
    let (exit, report) = ward.alert(&["After"]);
    assert_eq!((exit, &report["recipients"], &report["decrypted"]), (0, &json!(1), &json!(1)));
    new.wait(&json!({"event": "alert", "text": "After"}));
    let output = old.end();
    let shown: Vec<&Value> = output.lines.iter().filter(|line| line["event"] == "alert").collect();
    assert_eq!(shown.len(), 1, "{output:?}");
    // The old computer can neither resume its session nor log in again.
    let old = ward.patient("P001", &[]);
    let refused = old.wait_for("how to pair", |line| {
        line["event"] == "refused" && line["reason"].as_str().unwrap().contains("gateway pair --patient P001")
    });
    assert!(refused["reason"].as_str().unwrap().contains("does not know this computer"), "{refused}");
    assert!(old.all(&json!({"event": "session"})).is_empty());
    let (exit, _) = ward.alert(&["And still"]);
    assert_eq!(exit, 0);
}

#[test]
fn displaced_wearable_clone_backs_off_and_reports_why() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    ward.pair_wearable("W1", "P001", &["--speed", "0", "--samples", "5"]).end().assert_exit(0, &[]);
    let at = |name: &str| ward.spot.path().join(name).to_str().unwrap().to_owned();
    ward.spot.run("cp", &["-a", &at("wearable-W1"), &at("wearable-W2")]).assert_exit(0, &[]);
    let first = ward.wearable("W1", &[]);
    first.wait(&json!({"event": "session"}));
    let second = ward.wearable("W2", &[]);
    let why = "another device with the same keys is on";
    first.wait_for("the reason for backing off", |line| {
        line["event"] == "refused" && line["reason"].as_str().unwrap().contains(why)
    });
    let status = ward.spot.run("wearable", &["ctl", "--name", "W1", "--json", "status"]);
    assert!(status.json()["refusal"].as_str().unwrap().contains(why), "{status:?}");
    more_acknowledgements(&second, 5);
    for wearable in [first, second] {
        assert!(
            wearable.all(&json!({"event": "session"})).len() <= 2,
            "the clones keep displacing each other"
        );
    }
}
