//! Basic nursing workflows: admission, an asystole alarm, unread alerts and discharge.

use serde_json::json;

use crate::support::{Ward, ward::wait_for_group_key};

#[test]
fn nurse_sees_asystole_and_who_has_not_read_an_alert() {
    let ward = Ward::open();
    ward.cli_json(&["clinic", "--name", "Clinic", "--phone", "030 1234"]);
    let enter =
        |name: &str, room: &str| ward.cli_json(&["patient", "add", name, "--room", room])["id"].clone();
    assert_eq!(
        [enter("Patient A", "1"), enter("Patient B", "2"), enter("Patient C", "3")],
        ["P001", "P002", "P003"]
    );
    let _reader = ward.pair("P001", &["--acknowledge"]);
    // Patient ids are matched case-insensitively.
    let code = ward.code(&["--patient", "p002"]);
    let other = ward.patient("P002", &["--pair", &code, "--create"]);
    wait_for_group_key(&other);

    // A patient can be monitored without a patient client.
    let stops = ward.spot.path().join("stops.toml");
    let scenario = "format = \"vitalward-scenario 1\"\ntitle = \"The heart stops\"\n[[timeline]]\nat = 1\ndo = \"heart stop\"\n";
    std::fs::write(&stops, scenario).unwrap();
    let _wearable = ward.pair_wearable("W1", "p003", &["--scenario", stops.to_str().unwrap()]);
    ward.gateway()
        .wait(&json!({"event": "alarm", "patient": "P003", "condition": "no_heartbeat", "step": "began"}));
    let beds = ward.cli_json(&["patients"]);
    let bed = beds.as_array().unwrap().iter().find(|bed| bed["id"] == "P003").unwrap();
    assert_eq!(
        (&bed["name"], &bed["room"], &bed["has_computer"]),
        (&json!("Patient C"), &json!("3"), &json!(false))
    );
    let need = &bed["needs"][0];
    assert_eq!((&need["condition"], &need["priority"]), (&json!("no_heartbeat"), &json!("high")));

    let (exit, report) = ward.alert(&["Leave by the west stairs"]);
    assert_eq!((exit, &report["missing"], &report["no_computer"]), (0, &json!([]), &json!(["P003"])));
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P001", "stage": "acknowledged"}));
    let unread = || ward.cli_json(&["alerts"])[0]["unread"].clone();
    let cause = json!({"code": "on the screen, no answer", "since": null});
    assert_eq!(unread(), json!([{"patient": "P002", "reason": cause["code"], "cause": cause}]));
    other.signal("TERM");
    other.end().assert_exit(0, &[]);
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P002"}));
    let reason = unread()[0]["reason"].as_str().unwrap().to_owned();
    assert!(reason.starts_with("was on the screen, computer off since 20"), "{reason}");
    let output = ward.cli(&["alerts"]).text();
    assert!(
        output.contains("not read: Patient B (P002)") && output.contains("NO APP: Patient C (P003)"),
        "{output}"
    );

    // The journal, which other systems follow, must not contain patients' names.
    assert!(!ward.cli(&["journal", "--json"]).text().contains("Patient "));
}

#[test]
fn new_patient_receives_unexpired_announcement() {
    let ward = Ward::open();
    let _present = ward.pair("P001", &[]);
    let output = ward.cli(&["message", "Visitors from 3 to 5", "--yes", "--json"]);
    assert_eq!((output.code, &output.json()["kind"]), (Some(0), &json!("message")));
    let id = output.json()["alert"].as_str().unwrap();
    let proof = ward.spot.path().join("receipts.jsonl").display().to_string();
    ward.cli(&["alerts", "export", id, "--out", &proof]).assert_exit(0, &[]);
    ward.cli(&["alerts", "export", id, "--out", &proof]).assert_exit(1, &["already exists"]);
    for arguments in [&["alerts"][..], &["alerts", "verify", &proof]] {
        let output = ward.cli(arguments).text();
        assert!(output.contains(&format!("  announcement  {id}")), "{output}");
    }
    ward.alert(&["Only you", "--to", "P001"]);
    let newcomer = ward.pair("P002", &[]);
    newcomer.wait(&json!({"event": "alert", "text": "Visitors from 3 to 5", "priority": "low"}));
    assert_eq!(newcomer.all(&json!({"event": "alert"})).len(), 1);
}

#[test]
fn discharge_revokes_client_and_reserves_the_id() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A", "--born", "1950-02-01"]);
    let patient = ward.pair("P001", &[]);
    ward.cli_json(&["patient", "standby", "p001", "--until", "2h"]);
    assert!(ward.cli_json(&["patient", "move", "p001", "14"])["standby_until"].is_string());
    ward.cli(&["patient", "discharge", "p001"])
        .assert_exit(64, &["nothing was done. Discharge", "add --yes"]);
    assert!(ward.cli_json(&["patient", "discharge", "p001", "--yes"])["discharged"].is_string());
    patient.end().assert_exit(78, &["removed this computer's access"]);
    assert_eq!(ward.cli_json(&["patients"]), json!([]));
    assert_eq!(ward.cli_json(&["patient", "add", "Patient B"])["id"], "P002");
    ward.cli(&["patient", "add", "Patient B", "--patient", "P001"])
        .assert_exit(1, &["P001 belonged to Patient A"]);
    let all_patients = ward.cli_json(&["patient", "list"]);
    assert_eq!((&all_patients[0]["room"], &all_patients[1]["name"]), (&json!("14"), &json!("Patient B")));
}
