//! Client authentication, and the errors that rejected clients receive.

use std::process::Command;

use serde_json::json;

use crate::support::{TestHost, Ward, ward::wait_for_group_key};

/// The error that every client must report when it reaches the wrong gateway.
const WRONG_GATEWAY: &str = "This is NOT the gateway that you paired with. Nothing was sent.";

#[test]
fn wrong_doctor_id_is_refused_and_nothing_is_stored() {
    let ward = Ward::open();
    let code = ward.code(&["--patient", "P001"]);
    let elsewhere = TestHost::new();
    let line = ["--id", "P001", "--doctor_id", "D002", "--gateway", &ward.patients, "--headless"];
    let output = elsewhere.run("patient", &[&line[..], &["--pair", &code]].concat());
    output.assert_exit(78, &["belongs to D001, not to D002. Nothing was stored."]);
    assert!(!elsewhere.path().join("patient-P001/identity.json").exists());
    assert_eq!(ward.cli_json(&["patients"]), json!([]), "a client that never logged in must not be paired");

    let patient = ward.pair("P001", &[]);
    patient.signal("TERM");
    patient.end().assert_exit(0, &[]);
    let output = ward.spot.run("patient", &line);
    output.assert_exit(
        78,
        &["P001 on this computer is paired with D001's gateway, not with D002's. Check --doctor_id"],
    );
}

#[test]
fn unpaired_clients_explain_how_to_pair() {
    let ward = Ward::open();
    let output = ward.patient("P001", &[]).end();
    output.assert_exit(
        78,
        &["This computer is not paired with D001's gateway", "gateway pair --patient P001", "--pair CODE"],
    );
    assert!(!ward.spot.path().join("patient-P001").exists(), "nothing is left behind");
    let output = ward.wearable("W1", &[]).end();
    output.assert_exit(78, &["not paired yet", "--pair CODE", "--show-code"]);
}

#[test]
fn revoked_login_is_logged_and_explains_how_to_pair() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    patient.signal("TERM");
    patient.end().assert_exit(0, &[]);
    ward.cli(&["revoke", "--patient", "P001"]).assert_exit(0, &[]);
    let patient = ward.patient("P001", &[]);
    let refused = patient.wait_for("how to pair", |line| {
        line["event"] == "refused" && line["reason"].as_str().unwrap().contains("does not know this computer")
    });
    assert!(refused["reason"].as_str().unwrap().contains("gateway pair --patient P001"), "{refused}");
    ward.gateway().wait(&json!({"event": "refused", "client": "P001"}));
    let refusals = ward.cli_json(&["refusals"]);
    let reasons: Vec<&str> =
        refusals.as_array().unwrap().iter().map(|r| r["reason"].as_str().unwrap()).collect();
    assert!(reasons.contains(&"no client with this id is enrolled"), "{refusals:#}");
    assert!(ward.cli(&["refusals"]).text().contains("it was revoked"));
    for field in ["time", "source", "client", "reason"] {
        assert!(refusals[0][field].is_string(), "{refusals:#}");
    }
    assert_eq!(ward.cli_json(&["status"])["patients_connected"], 0);
}

#[test]
fn clients_send_nothing_to_an_impostor_gateway() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    wearable.wait(&json!({"event": "acknowledged"}));
    let own = ward.cli_json(&["status"]);
    ward.take_gateway().kill();

    // The impostor has the same doctor id and ports, but its own data directory and keys.
    let stranger = TestHost::new();
    let line =
        ["--id", "D001", "--headless", "--listen", &ward.patients, "--wearable-listen", &ward.wearables];
    let gateway = stranger.start("gateway", &line);
    gateway.wait(&json!({"event": "listening"}));
    let refused = patient.wait(&json!({"event": "refused"}));
    assert!(refused["reason"].as_str().unwrap().starts_with(WRONG_GATEWAY), "{refused}");
    patient.end().assert_exit(1, &[WRONG_GATEWAY]);
    let refused = wearable.wait(&json!({"event": "refused"}));
    assert!(refused["reason"].as_str().unwrap().starts_with(WRONG_GATEWAY), "{refused}");
    // An unauthenticated peer cannot make a wearable exit: it runs until it is stopped locally.
    wearable.signal("TERM");
    wearable.end().assert_exit(0, &[]);

    let ask = |command: &str| stranger.run("gateway", &[command, "--json"]).json().clone();
    let status = ask("status");
    assert_ne!(status["gateway"], own["gateway"]);
    for id in [&status, &own].map(|status| status["gateway"].as_str().unwrap()) {
        assert!(&id[13..15] == "-4" && "89ab".contains(&id[19..20]), "not a version 4 UUID: {id}");
    }
    assert_eq!((&status["samples_stored"], &status["patients_paired"]), (&json!(0), &json!(0)));
    assert_eq!(ask("patients"), json!([]));
    gateway.kill();

    // When the real gateway returns, no samples are missing.
    ward.start();
    wait_for_group_key(&ward.patient("P001", &[]));
    let wearable = ward.wearable("W1", &["--samples", "1"]);
    assert_eq!(wearable.end().code, Some(0), "the buffered samples must be delivered");
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    crate::vitals::has_no_gap(&stored);
}

#[test]
fn revoked_patient_is_disconnected_and_gets_no_alerts() {
    let ward = Ward::open();
    let stays = ward.pair("P001", &[]);
    let goes = ward.pair("P002", &[]);
    ward.cli(&["revoke", "--patient", "P002"]).assert_exit(0, &[]);
    goes.wait(&json!({"event": "disconnected", "reason": "revoked"}));
    let (exit, report) = ward.alert(&["For those who belong here"]);
    assert_eq!((exit, &report["recipients"], &report["decrypted"]), (0, &json!(1), &json!(1)));
    stays.wait(&json!({"event": "alert", "text": "For those who belong here"}));
    let output = goes.end();
    output.assert_exit(78, &["The clinic has removed this computer's access", "gateway pair --patient P002"]);
    assert!(output.lines.iter().all(|line| line["event"] != "alert"), "{output:?}");
    ward.cli(&["revoke", "--patient", "P002"]).assert_exit(1, &["no patient called P002 is paired"]);
}

#[test]
fn revoked_wearable_exits_and_keeps_its_samples() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    ward.pair_wearable("Watch", "P001", &["--speed", "0", "--samples", "1"]).end().assert_exit(0, &[]);
    let copy = TestHost::new();
    let from = ward.spot.path().join("wearable-Watch");
    assert!(Command::new("cp").arg("-a").arg(from).arg(copy.path()).status().unwrap().success());
    let wearable = ward.wearable("Watch", &["--speed", "10"]);
    wearable.wait(&json!({"event": "acknowledged"}));
    ward.cli(&["revoke", "--wearable", "Watch", "--lost"]).assert_exit(0, &[]);
    let journal = ward.cli_json(&["journal"]);
    assert!(journal.as_array().unwrap().iter().any(|row| row["lost"] == true), "{journal}");
    wearable.end().assert_exit(78, &["has revoked this wearable", "The samples taken so far are kept."]);
    assert_eq!(ward.cli_json(&["wearables"]), json!([]));
    ward.cli_json(&["patient", "add", "New", "--patient", "P777"]);
    for (list, expected) in
        [("wearables", "without a device: P001, P777"), ("patients", "nothing is paired: P777")]
    {
        let listed = ward.cli(&[list]).text();
        assert!(listed.contains(expected), "{listed}");
    }
    ward.wearable("Watch", &[]).end().assert_exit(78, &["not paired yet"]);
    // A login refusal is unauthenticated and could be forged, so the wearable keeps running.
    let line = ["--name", "Watch", "--gateway", &ward.wearables, "--headless"];
    let copied = copy.start("wearable", &line);
    let refused = copied.wait(&json!({"event": "refused"}));
    assert!(refused["reason"].as_str().unwrap().contains("not paired (any more)"), "{refused}");
    copied.signal("TERM");
    copied.end().assert_exit(0, &[]);
}

#[test]
fn only_one_client_can_use_an_identity() {
    let ward = Ward::open();
    let first = ward.pair("P001", &[]);
    ward.patient("P001", &[]).end().assert_exit(69, &["in use by another running program"]);

    // A copy of the data directory has the same keys. Its login ends the first session, with an explanation.
    let copy = ward.copy_patient("P001", &first);
    let second = ward.patient_at(&copy, "P001", &[]);
    wait_for_group_key(&second);
    first.wait(&json!({"event": "disconnected"}));
    first.end().assert_exit(1, &["Another session of P001 was opened with the same keys"]);
    let (exit, report) = ward.alert(&["To one only"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(1)));
}
