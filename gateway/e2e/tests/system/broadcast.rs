//! Alert delivery: recipients, expiry, duplicates, and the report of patients who were not reached.

use serde_json::{Value, json};

use crate::support::{Program, Ward, until, ward::wait_for_group_key};

/// Returns the texts of the alerts that a patient client showed, excluding repeats.
fn shown(patient: &Program) -> Vec<String> {
    let new = patient.all(&json!({"event": "alert", "repeated": false}));
    new.iter().map(|alert| alert["text"].as_str().unwrap().to_owned()).collect()
}

fn alert_with(text: &str) -> Value {
    json!({"event": "alert", "text": text})
}

#[test]
fn targeted_alert_reaches_only_its_recipient() {
    let ward = Ward::open();
    let [first, second] = ["P001", "P002"].map(|id| ward.pair(id, &[]));
    let (exit, report) = ward.alert(&["Your mother is here", "--to", "P002"]);
    assert_eq!((exit, &report["recipients"], &report["decrypted"]), (0, &json!(1), &json!(1)));
    assert_eq!(report["epoch"], Value::Null, "a targeted alert must not use the group key");
    second.wait(&alert_with("Your mother is here"));
    let (exit, _) = ward.alert(&["To all"]);
    assert_eq!(exit, 0);
    first.wait(&alert_with("To all"));
    assert_eq!(shown(&first), ["To all"]);
}

#[test]
fn cancellation_reaches_only_the_original_recipients() {
    let ward = Ward::open();
    let [first, second] = ["P001", "P002"].map(|id| ward.pair(id, &[]));
    let (_, report) = ward.alert(&["Fire", "--to", "P001"]);
    let id = report["alert"].as_str().unwrap();
    let (exit, cancelling) = ward.alert(&["--cancel", id, "False alarm"]);
    assert_eq!((exit, &cancelling["recipients"], &cancelling["cancels"]), (0, &json!(1), &json!(id)));
    first.wait(&json!({"event": "alert", "text": "False alarm", "cancels": id}));
    let earlier =
        ward.cli_json(&["alerts"]).as_array().unwrap().iter().find(|a| a["alert"] == id).cloned().unwrap();
    assert_eq!(earlier["cancelled_by"], cancelling["alert"]);
    ward.alert(&["To all"]);
    second.wait(&alert_with("To all"));
    assert_eq!(shown(&second), ["To all"], "P002 must get neither the alert nor its cancellation");
    let (_, report) = ward.alert(&["Gas", "--to", "P002"]);
    ward.alert(&["--cancel", report["alert"].as_str().unwrap()]);
    second.wait(&alert_with("Called off: \"Gas\""));
    let unknown_id = "0190a3c2-0000-7000-8000-000000000000";
    ward.cli(&["alert", "--cancel", unknown_id, "--yes"]).assert_exit(1, &["there is no alert 0190a3c2"]);
    ward.cli(&["alert", "--cancel", "yesterday", "--yes"])
        .assert_exit(64, &["invalid alert id; expected a UUID"]);
}

#[test]
fn offline_patient_receives_missed_alerts_unless_expired() {
    let ward = Ward::open();
    let present = ward.pair("P001", &[]);
    let absent = ward.pair("P002", &[]);
    absent.kill();
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P002"}));
    let (exit, report) = ward.alert(&["Gas", "--expires", "10s", "--wait", "10200ms"]);
    assert_eq!((exit, &report["decrypted"]), (3, &json!(1)));
    assert_eq!(report["missing"][0]["reason"], "expired before it was delivered");
    let (exit, _) = ward.alert(&["Water", "--wait", "0ms"]);
    assert_eq!(exit, 3);
    present.wait(&alert_with("Gas"));
    let absent = ward.patient("P002", &["--acknowledge"]);
    wait_for_group_key(&absent);
    absent.wait(&alert_with("Water"));
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P002", "stage": "acknowledged"}));
    let (exit, _) = ward.alert(&["Over"]);
    assert_eq!(exit, 0);
    absent.wait(&alert_with("Over"));
    assert_eq!(shown(&absent), ["Water", "Over"]);
    let alerts = ward.cli_json(&["alerts"]);
    let water = &alerts[1];
    assert_eq!(
        (&water["text"], &water["decrypted"], &water["missing"]),
        (&json!("Water"), &json!(2), &json!([]))
    );
}

#[test]
fn offline_patient_receives_100_missed_alerts() {
    let ward = Ward::open();
    ward.pair("P001", &[]).kill();
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P001"}));
    let count = 100;
    crate::many_patients::raise_alerts(&ward, (0..count).map(|n| (format!("Number {n}"), None)).collect());
    let patient = ward.patient("P001", &[]);
    patient.wait_until("all alerts", |lines| {
        let shown = lines.iter().filter(|line| line["event"] == "alert" && line["repeated"] == false);
        (shown.count() == count).then_some(())
    });
    assert_eq!(patient.all(&json!({"event": "session"})).len(), 1, "in one session");
    let (exit, _) = ward.alert(&["And now"]);
    assert_eq!(exit, 0);
    let alerts = ward.cli_json(&["alerts", "--last", "200"]);
    assert!(alerts.as_array().unwrap().iter().all(|alert| alert["decrypted"] == 1), "{alerts:#}");
}

#[test]
fn alert_is_shown_once_across_a_client_crash() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let (exit, _) = ward.alert(&["Before the crash"]);
    assert_eq!(exit, 0);
    patient.wait(&alert_with("Before the crash"));
    patient.kill();
    let (exit, _) = ward.alert(&["During it", "--wait", "0ms"]);
    assert_eq!(exit, 3);
    let patient = ward.patient("P001", &[]);
    let session = patient.wait(&json!({"event": "session"}));
    assert_eq!(session["resumed"], true, "the session ticket must survive the crash");
    patient.wait(&alert_with("During it"));
    let (exit, _) = ward.alert(&["After it"]);
    assert_eq!(exit, 0);
    patient.wait(&alert_with("After it"));
    assert_eq!(shown(&patient), ["During it", "After it"]);
}

#[test]
fn hung_client_delays_no_others_and_reconnects() {
    let ward = Ward::open();
    let others = ["P001", "P002", "P003"].map(|id| ward.pair(id, &[]));
    let hung = ward.pair("P004", &[]);
    hung.signal("STOP");
    assert_eq!(ward.alert(&["Out, now", "--wait", "0ms"]).0, 3);
    // The other three patients receive the alert before the hung client times out.
    let report = until("three receipts", || ward.cli_json(&["alerts"])[0].clone(), |it| it["decrypted"] == 3);
    assert_eq!(report["recipients"], 4);
    assert_eq!(report["missing"], json!([{"patient": "P004", "reason": "connected, no receipt yet"}]));
    assert!(report["last_ms"].as_u64().unwrap() < 5_000, "{report:#}");
    for patient in &others {
        patient.wait(&alert_with("Out, now"));
    }
    let gone = ward.gateway().wait(&json!({"event": "disconnected", "client": "P004"}));
    assert!(gone["reason"].as_str().unwrap().contains("silent"), "{gone}");
    hung.signal("CONT");
    hung.wait(&alert_with("Out, now"));
    hung.wait_until("a new session", |lines| {
        (lines.iter().filter(|line| line["event"] == "session").count() == 2).then_some(())
    });
    assert_eq!(shown(&hung), ["Out, now"]);
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P004", "stage": "decrypted"}));
}

#[test]
fn session_ended_by_doctor_cannot_be_resumed() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    // Simulate a stolen copy of the patient's data directory, including the session ticket.
    let copy = ward.copy_patient("P001", &patient);
    assert_eq!(ward.cli_json(&["disconnect-all"]), 1);
    patient.end().assert_exit(0, &[]);
    // Wait for the journal row, because the same commit deletes the session token. The event line is printed earlier.
    ward.wait_for_journal(&json!({"event": "disconnected", "client": "P001"}));
    let returning = ward.patient_at(&copy, "P001", &[]);
    returning.wait(&json!({"event": "session", "resumed": false}));
    let refusals = ward.cli_json(&["refusals"]).to_string();
    assert!(refusals.contains("session token unknown, used, expired or revoked"), "{refusals}");
}

#[test]
fn disconnect_all_ends_patient_but_not_wearable_sessions() {
    let ward = Ward::open();
    let patients = ["P001", "P002"].map(|id| ward.pair(id, &[]));
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "10"]);
    assert_eq!(ward.cli_json(&["disconnect-all"]), 2);
    for patient in patients {
        patient.wait(&json!({"event": "disconnected", "reason": "ended by the doctor"}));
        patient.end().assert_exit(0, &[]);
    }
    crate::vitals::more_acknowledgements(&wearable, 3);
    assert!(wearable.all(&json!({"event": "disconnected"})).is_empty());
    let status = ward.cli_json(&["status"]);
    assert_eq!((&status["patients_connected"], &status["wearables_connected"]), (&json!(0), &json!(1)));
    let (exit, report) = ward.alert(&["Is anybody there", "--wait", "0ms"]);
    assert_eq!((exit, &report["recipients"], &report["decrypted"]), (3, &json!(2), &json!(0)));
    let patient = ward.patient("P001", &[]);
    let session = patient.wait(&json!({"event": "session"}));
    assert_eq!(session["resumed"], false, "a session ended by the doctor must not resume");
    patient.wait(&alert_with("Is anybody there"));
}
