//! The line-based `--plain` mode of the console and the patient app, for screen readers.

use serde_json::json;

use crate::support::{Program, SetClock, Ward};

impl Program {
    /// Waits for a line of text output that contains `part`.
    #[track_caller]
    pub(crate) fn says(&self, part: &str) {
        self.wait_for(part, |line| line.as_str().is_some_and(|line| line.contains(part)));
    }
}

#[test]
fn plain_mode_covers_pairing_alerts_and_alarms() {
    let (ward, clock) = (Ward::open(), SetClock::new());
    ward.ask(&["clinic", "--name", "Clinic West"]);
    ward.ask(&["patient", "add", "Jörg Müßig", "--room", "12"]);
    let mut nurse = Program::attended(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.says("1 patient");
    nurse.says("Press Enter for the status of every bed");

    // The app asks for the pairing code and reports an incomplete one.
    let code = ward.code(&["P001"]);
    let line = ["--id", "P001", "--doctor_id", "D001", "--gateway", &ward.patients, "--plain"];
    clock.set(-60, 60);
    let mut patient = Program::attended(ward.spot.with(&clock).command("patient", &line));
    patient.says("Type the code");
    patient.types(&code[..7]);
    patient.says("3 characters are missing");
    patient.types(&code);
    patient.says("You are connected to your clinic");
    nurse.says("Jörg Müßig: patient app online");

    // The alert is printed in full with its sender. Enter confirms it only after a minimum reading time.
    ward.alert(&["Fire on floor 2.\nLeave by the west stairs."]);
    for part in
        ["EMERGENCY", "Fire on floor 2.", "Leave by the west stairs.", "From Clinic West", "Press Enter"]
    {
        patient.says(part);
    }
    // Set the app's clock back, so that this Enter is too early however slow the machine is.
    clock.set(0, 0);
    patient.types("");
    patient.says("Please read this first");
    assert_eq!(ward.ask(&["alerts"])[0]["acknowledged"], 0);
    clock.set(-60, 63);
    patient.types("");
    patient.says("Your clinic sees that you have read it");
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P001", "stage": "acknowledged"}));
    nurse.says("Jörg Müßig has read");

    // The console reports an alarm when it is raised and when it is resolved.
    let _wearable = ward.pair_wearable("W1", "P001", &[]);
    let finger = |to: &str| ward.spot.run("wearable", &["ctl", "--name", "W1", "finger", to]).ended(0, &[]);
    finger("off");
    nurse.says("LOW ALARM: Jörg Müßig (room 12): SpO2 sensor off");
    finger("on");
    nurse.says("RESOLVED after");
    nurse.types("");
    nurse.says("skin temperature 3");

    // Closing the patient app needs confirmation. Closing the console leaves the gateway running.
    patient.types("q");
    patient.says("emergency alerts until you start the app again. Type y for yes");
    patient.types("");
    patient.types("q");
    patient.says("Type y for yes");
    patient.types("y");
    patient.end().ended(0, &[]);
    nurse.says("Jörg Müßig: patient app offline");
    nurse.types("q");
    nurse.end().ended(0, &[]);
    ward.ask(&["status"]);
}

#[test]
fn console_reconnects_after_a_gateway_restart() {
    let mut ward = Ward::open();
    let nurse = Program::attended(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.says("Press Enter for the status of every bed");
    ward.take_gateway().kill();
    nurse.says("This console is NOT MONITORING patients");
    ward.start();
    nurse.says("Reconnected to the gateway.");
    nurse.says("RESOLVED after");
    ward.ask(&["patient", "add", "Jörg Müßig"]);
    nurse.says("Jörg Müßig");
}

#[test]
fn ids_are_positional_and_case_insensitive() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let _wearable = ward.pair_wearable("W1", "p001", &[]);
    assert_eq!(ward.ask(&["vitals", "p001", "--last", "0"]), json!([]));
    assert_eq!(ward.ask(&["settings", "w1", "--sample", "1s", "--upload", "1s"])["sample_ms"], 1_000);
    ward.verb(&["settings", "--all", "--upload", "30s"]).ended(64, &["slows 1 of 1 wearable", "--yes"]);
    assert_eq!(ward.ask(&["wearables"])[0]["set"], json!([1_000, 1_000]));
    assert_eq!(ward.ask(&["settings", "--all", "--upload", "60s", "--yes"])[0]["upload_ms"], 60_000);
    assert_eq!(ward.ask(&["settings", "w1", "--sample", "30s"])["upload_ms"], 60_000);
    assert_eq!(ward.ask(&["message", "p001", "Good morning"])["text"], "Good morning");
    assert!(ward.verb(&["audit", "list"]).text().contains("device W1"));
    assert_eq!(ward.ask(&["--id", "D001", "status"])["doctor"], "D001");

    // Commands that change a device require its full id.
    let uuid = ward.ask(&["wearables"])[0]["id"].as_str().unwrap().to_owned();
    ward.verb(&["revoke", &uuid[..8]]).ended(1, &["there is no patient or device"]);
    ward.verb(&["settings", &uuid[..8], "--sample", "1s", "--upload", "1s"])
        .ended(1, &["no wearable called"]);
    ward.verb(&["settings", "P001", "--sample", "1s"]).ended(1, &["P001 wears W1"]);
    assert_eq!(ward.ask(&["revoke", "p001"]), "P001");
    ward.verb(&["revoke", "P001"]).ended(1, &["no computer of P001", "P001 wears W1"]);
    assert_eq!(ward.ask(&["revoke", "w1"]), json!(uuid));

    // An unambiguous prefix of an alert's id is enough to cancel it.
    let (_, first) = ward.alert(&["Fire"]);
    let id = first["alert"].as_str().unwrap();
    let said = ward.verb(&["alert", "--cancel", &id[..13], "--json", "--wait", "0s"]);
    assert_eq!(said.json()["cancels"], *id, "{said:?}");
    ward.verb(&["alert", "--cancel", "0"]).ended(1, &["type more of the id", "\"Fire\""]);
    ward.verb(&["alert", "--cancel", "ffff"]).ended(1, &["no recent alert"]);
}
