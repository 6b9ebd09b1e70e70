//! Alarm escalation and acceptance, including across a gateway crash.

use serde_json::{Value, json};

use crate::support::Ward;

/// Starts a ward with two nurses on duty and a wearable that simulates a cardiac arrest.
fn ward() -> (Ward, crate::support::Program) {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A", "--room", "9"]);
    for nurse in ["Ann", "Bob"] {
        ward.cli_json(&["staff", "add", nurse, "--role", "nurse"]);
        ward.cli_json(&["duty", nurse, "on"]);
    }
    let stops = ward.spot.path().join("stops.toml");
    let scenario = "format = \"vitalward-scenario 1\"\ntitle = \"The heart stops\"\n[[timeline]]\nat = 1\ndo = \"heart stop\"\n";
    std::fs::write(&stops, scenario).unwrap();
    let wearable = ward.pair_wearable("W1", "P001", &["--scenario", stops.to_str().unwrap()]);
    (ward, wearable)
}

fn asystole_event(step: &Value) -> Value {
    let mut event = json!({"event": "alarm", "condition": "no_heartbeat", "priority": "high"});
    event.as_object_mut().unwrap().extend(step.as_object().unwrap().clone());
    event
}

#[test]
fn alarm_escalation_and_owner_survive_a_crash() {
    let (mut ward, _wearable) = ward();
    let asked = ward.gateway().wait(&asystole_event(&json!({"with": "asked", "who": "Ann"})));
    let number = asked["alarm"].to_string();
    assert_eq!(
        ward.cli_json(&["alarm", "reject", &number, "--as", "Ann"])["call"],
        json!({"with": "asked", "who": "Bob"})
    );
    // The command can return before its write commits, so wait for the journal before crashing.
    ward.wait_for_journal(&asystole_event(&json!({"with": "asked", "who": "Bob"})));
    ward.crash_and_restart();
    let alarm = |ward: &Ward| {
        let alarms = ward.cli_json(&["alarms"]);
        let found = alarms.as_array().unwrap().iter().find(|alarm| alarm["condition"] == "no_heartbeat");
        found.unwrap_or_else(|| panic!("the asystole alarm is missing: {alarms}")).clone()
    };
    assert_eq!(
        (alarm(&ward)["alarm"].to_string(), &alarm(&ward)["call"]["who"]),
        (number.clone(), &json!("Bob"))
    );

    // Accepting an alarm requires the nurse's name, and a PIN unless that nurse is the one being notified. Only one
    // nurse can accept it.
    ward.cli(&["alarm", "accept", &number]).assert_exit(64, &["name the staff member who is responding"]);
    ward.cli(&["alarm", "accept", &number, "--as", "Ann"]).assert_exit(64, &["PIN of Ann"]);
    assert_eq!(ward.cli_json(&["alarm", "accept", &number, "--as", "Bob"])["state"], "ack");
    ward.cli(&["alarm", "accept", &number, "--as", "Ann"])
        .assert_exit(1, &["Bob has already accepted this alarm"]);
    ward.wait_for_journal(&asystole_event(&json!({"with": "taken"})));
    ward.crash_and_restart();
    assert_eq!((&alarm(&ward)["owner"], &alarm(&ward)["state"]), (&json!("Bob"), &json!("ack")));

    let details = ward.cli_json(&["alarm", "show", &number]);
    let steps: Vec<&str> =
        details["history"].as_array().unwrap().iter().map(|step| step["step"].as_str().unwrap()).collect();
    assert_eq!(steps, ["began", "call", "passed", "call", "resumed", "call", "resumed"], "{details}");
}

#[test]
fn alarm_with_text_suggests_alert_and_silence_is_capped() {
    let ward = Ward::open();
    ward.cli(&["alarm", "Fire"]).assert_exit(64, &["gateway alert \"Fire\""]);
    ward.cli(&["alarm", "Fire", "in", "room", "12"]).assert_exit(64, &["gateway alert \"Fire in room 12\""]);
    ward.cli(&["alarm", "Fire!!", "$HOME"]).assert_exit(64, &["gateway alert 'Fire!! $HOME'"]);
    ward.cli(&["alarm", "acept", "13"]).assert_exit(64, &["accept | reject | show 13"]);
    assert_eq!(ward.cli_json(&["silence", "--for", "1h"]), 120_000);
    assert_eq!(ward.cli_json(&["alarms"]), json!([]));
}

#[test]
fn alarm_limits_are_set_and_validated() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A"]);
    let limits = ward.cli_json(&["limits", "p001", "--hr", "45..130", "--temp", "..38,5"]);
    assert_eq!(limits["limits"]["heart_rate"]["range"], "45..130");
    assert_eq!(limits["limits"]["temperature"]["range"], "..38.5");
    assert_eq!(
        ward.cli_json(&["limits", "P001", "--profile", "minute"])["limits"]["systolic"]["held_ms"],
        60_000
    );
    ward.cli(&["limits", "P001", "--spo2", "100..90"]).assert_exit(64, &["lower limit first"]);
    ward.cli(&["limits", "P009"]).assert_exit(1, &["P009"]);
}
