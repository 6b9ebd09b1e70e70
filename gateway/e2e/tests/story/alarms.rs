//! An alarm on its way to a person, with real programs: offered, passed on, taken; and a gateway that dies in the middle.

use serde_json::{Value, json};

use crate::support::Ward;

/// A ward in which somebody's heart stops after a while, and two nurses are on duty. Each has a PIN.
fn ward() -> (Ward, crate::support::Program) {
    let ward = Ward::open();
    ward.ask(&["patient", "add", "Patient A", "--room", "9"]);
    for nurse in ["Ann", "Bob"] {
        ward.ask(&["staff", "add", nurse, "--role", "nurse"]);
        ward.ask(&["duty", nurse, "on"]);
    }
    let stops = ward.spot.path().join("stops.toml");
    let scenario = "format = \"vitalward-scenario 1\"\ntitle = \"The heart stops\"\n[[timeline]]\nat = 1\ndo = \"heart stop\"\n";
    std::fs::write(&stops, scenario).unwrap();
    let wearable = ward.pair_wearable("W1", "P001", &["--scenario", stops.to_str().unwrap()]);
    (ward, wearable)
}

fn heart(step: &Value) -> Value {
    let mut event = json!({"event": "alarm", "condition": "no_heartbeat", "priority": "high"});
    event.as_object_mut().unwrap().extend(step.as_object().unwrap().clone());
    event
}

#[test]
fn an_alarm_is_offered_passed_on_and_taken_by_a_named_person_also_when_the_gateway_dies_in_between() {
    let (mut ward, _wearable) = ward();
    let asked = ward.gateway().wait(&heart(&json!({"with": "asked", "who": "Ann"})));
    let number = asked["alarm"].to_string();
    assert_eq!(
        ward.ask(&["alarm", "reject", &number, "--as", "Ann"])["call"],
        json!({"with": "asked", "who": "Bob"})
    );
    // The answer waits for the disk only for a moment.
    ward.has_recorded(&heart(&json!({"with": "asked", "who": "Bob"})));
    ward.crash_and_restart();
    let alarm = |ward: &Ward| {
        let alarms = ward.ask(&["alarms"]);
        let found = alarms.as_array().unwrap().iter().find(|alarm| alarm["condition"] == "no_heartbeat");
        found.unwrap_or_else(|| panic!("it is gone: {alarms}")).clone()
    };
    assert_eq!(
        (alarm(&ward)["alarm"].to_string(), &alarm(&ward)["call"]["who"]),
        (number.clone(), &json!("Bob"))
    );

    // Without a name nobody has it; who is not asked needs a PIN; who is asked takes it, and then it is theirs alone.
    ward.verb(&["alarm", "accept", &number]).ended(64, &["say who takes it"]);
    ward.verb(&["alarm", "accept", &number, "--as", "Ann"]).ended(64, &["PIN of Ann"]);
    assert_eq!(ward.ask(&["alarm", "accept", &number, "--as", "Bob"])["state"], "ack");
    ward.verb(&["alarm", "accept", &number, "--as", "Ann"]).ended(1, &["Bob has taken it already"]);
    ward.has_recorded(&heart(&json!({"with": "taken"})));
    ward.crash_and_restart();
    assert_eq!((&alarm(&ward)["owner"], &alarm(&ward)["state"]), (&json!("Bob"), &json!("ack")));

    let told = ward.ask(&["alarm", "show", &number]);
    let steps: Vec<&str> =
        told["history"].as_array().unwrap().iter().map(|step| step["step"].as_str().unwrap()).collect();
    assert_eq!(steps, ["began", "call", "passed", "call", "resumed", "call"], "{told}");
}

#[test]
fn who_means_an_alert_is_told_so_and_a_silence_is_short() {
    let ward = Ward::open();
    ward.verb(&["alarm", "Fire"]).ended(64, &["gateway alert \"Fire\""]);
    assert_eq!(ward.ask(&["silence", "--for", "1h"]), 120_000);
    assert_eq!(ward.ask(&["alarms"]), json!([]));
}

#[test]
fn limits_of_a_patient_are_changed_by_who_may_and_say_what_they_do() {
    let ward = Ward::open();
    ward.ask(&["patient", "add", "Patient A"]);
    let limits = ward.ask(&["limits", "p001", "--hr", "45..130", "--temp", "..38,5"]);
    assert_eq!(limits["limits"]["heart_rate"]["range"], "45..130");
    assert_eq!(limits["limits"]["temperature"]["range"], "..38.5");
    assert_eq!(ward.ask(&["limits", "P001", "--profile", "minute"])["limits"]["systolic"]["held_ms"], 60_000);
    ward.verb(&["limits", "P001", "--spo2", "100..90"]).ended(64, &["the lower first"]);
    ward.verb(&["limits", "P009"]).ended(1, &["P009"]);
}
