//! Calls for help: the patient sees who responds, or the clinic's telephone number if the gateway is unreachable.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Program, Ward, ward::wait_for_group_key};

/// Starts a ward with Ann and Bob on duty, and a client for P001 that accepts commands on stdin.
fn ward() -> (Ward, Program) {
    let ward = Ward::open();
    for nurse in ["Ann", "Bob"] {
        ward.cli_json(&["staff", "add", nurse, "--role", "nurse"]);
        ward.cli_json(&["duty", nurse, "on"]);
    }
    ward.cli_json(&["clinic", "--phone", "030 1234"]);
    let code = ward.code(&["--patient", "P001"]);
    let line = ward.patient_line("P001", &["--pair", &code, "--create"]);
    let patient = Program::interactive(ward.spot.command("patient", &line));
    wait_for_group_key(&patient);
    (ward, patient)
}

fn help(state: &str) -> Value {
    json!({"event": "help", "state": state})
}

#[test]
fn call_for_help_survives_crash_and_names_the_responder() {
    let (mut ward, mut patient) = ward();
    patient.type_line("help");
    patient.wait(&help("heard"));
    let alarm =
        json!({"event": "alarm", "condition": "help", "priority": "high", "with": "asked", "who": "Ann"});
    let number = ward.gateway().wait(&alarm)["alarm"].to_string();
    ward.wait_for_journal(&alarm);
    ward.crash_and_restart();
    assert_eq!(ward.cli_json(&["alarms"])[0]["text"], "CALLS FOR HELP");
    ward.cli_json(&["alarm", "accept", &number, "--as", "Ann"]);
    patient.wait(&json!({"event": "help", "state": "coming", "by": "Ann"}));
    patient.type_line("over");
    patient.wait(&help("over"));
    ward.gateway().wait(&json!({"event": "alarm", "condition": "help", "step": "ended"}));
}

#[test]
fn double_press_on_wearable_calls_for_help() {
    let (ward, patient) = ward();
    let wearable = ward.pair_wearable("W1", "P001", &["--button"]);
    ward.cli_json(&["settings", "--wearable", "W1", "--sample", "300s", "--upload", "300s"]);
    wearable.wait(&json!({"event": "settings", "sample_ms": 300_000}));
    ward.spot.run("wearable", &["ctl", "--name", "W1", "button", "twice"]).assert_exit(0, &[]);
    let asked = ward.gateway().wait(&json!({"event": "alarm", "condition": "help", "who": "Ann"}));
    ward.cli_json(&["alarm", "accept", &asked["alarm"].to_string(), "--as", "Ann"]);
    patient.wait(&json!({"event": "help", "state": "coming", "by": "Ann"}));
}

#[test]
fn undelivered_call_shows_clinic_phone_within_ten_seconds() {
    let (mut ward, mut patient) = ward();
    patient.type_line("help");
    patient.wait(&help("heard"));
    patient.type_line("over");
    patient.wait(&help("over"));
    // A frozen gateway neither responds nor closes the connection.
    ward.gateway().signal("STOP");
    patient.type_line("help");
    let lost = json!({"event": "help", "state": "not_reached", "phone": "030 1234"});
    patient.wait_within(Duration::from_secs(10), &lost);
    // The client keeps retrying and reports when the call is delivered.
    ward.crash_and_restart();
    patient.wait(&help("heard"));
    assert_eq!(ward.cli_json(&["alarms"])[0]["condition"], "help");
}
