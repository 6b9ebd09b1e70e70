//! The line-based `--plain` mode of the console and the patient app, for screen readers.

use serde_json::json;

use crate::support::{AdjustableClock, Program, Ward};

impl Program {
    /// Waits for a line of text output that contains `part`.
    #[track_caller]
    pub(crate) fn wait_for_text(&self, part: &str) {
        self.wait_for(part, |line| line.as_str().is_some_and(|line| line.contains(part)));
    }
}

#[test]
fn plain_mode_covers_pairing_alerts_and_alarms() {
    let (ward, clock) = (Ward::open(), AdjustableClock::new());
    ward.cli_json(&["clinic", "--name", "Clinic West"]);
    ward.cli_json(&["patient", "add", "Jörg Müßig", "--room", "12"]);
    let mut nurse = Program::interactive(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.wait_for_text("1 patient");
    nurse.wait_for_text("Press Enter for the status of every bed");

    // The app asks for the pairing code and reports an incomplete one.
    let code = ward.code(&["P001"]);
    let line = ["--id", "P001", "--doctor_id", "D001", "--gateway", &ward.patients, "--plain"];
    clock.set(-60, 60);
    let mut patient = Program::interactive(ward.spot.with(&clock).command("patient", &line));
    patient.wait_for_text("Type the code");
    patient.type_line(&code[..7]);
    patient.wait_for_text("3 characters are missing");
    patient.type_line(&code);
    patient.wait_for_text("You are connected to your clinic");
    nurse.wait_for_text("Jörg Müßig: patient app online");

    // The alert is printed in full with its sender. Enter confirms it only after a minimum reading time.
    ward.alert(&["Fire on floor 2.\nLeave by the west stairs."]);
    for part in
        ["EMERGENCY", "Fire on floor 2.", "Leave by the west stairs.", "From Clinic West", "Press Enter"]
    {
        patient.wait_for_text(part);
    }
    // Set the app's clock back, so that this Enter is too early however slow the machine is.
    clock.set(0, 0);
    patient.type_line("");
    patient.wait_for_text("Please read this first");
    assert_eq!(ward.cli_json(&["alerts"])[0]["acknowledged"], 0);
    clock.set(-60, 63);
    patient.type_line("");
    patient.wait_for_text("Your clinic sees that you have read the message");
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P001", "stage": "acknowledged"}));
    nurse.wait_for_text("Jörg Müßig has read");

    // The console reports an alarm when it is raised and when it is resolved.
    let _wearable = ward.pair_wearable("W1", "P001", &[]);
    let finger =
        |to: &str| ward.spot.run("wearable", &["ctl", "--name", "W1", "finger", to]).assert_exit(0, &[]);
    finger("off");
    nurse.wait_for_text("LOW ALARM: Jörg Müßig (room 12): SpO2 sensor off");
    finger("on");
    nurse.wait_for_text("RESOLVED after");
    nurse.type_line("");
    nurse.wait_for_text("skin temperature 3");

    // Closing the patient app needs confirmation. Closing the console leaves the gateway running.
    patient.type_line("q");
    patient.wait_for_text("emergency alerts until you start the app again. Type y for yes");
    patient.type_line("");
    patient.type_line("q");
    patient.wait_for_text("Type y for yes");
    patient.type_line("y");
    patient.end().assert_exit(0, &[]);
    nurse.wait_for_text("Jörg Müßig: patient app offline");
    nurse.type_line("q");
    nurse.end().assert_exit(0, &[]);
    ward.cli_json(&["status"]);
}

#[test]
fn console_reconnects_after_a_gateway_restart() {
    let mut ward = Ward::open();
    let nurse = Program::interactive(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.wait_for_text("Press Enter for the status of every bed");
    ward.take_gateway().kill();
    nurse.wait_for_text("This console is NOT MONITORING patients");
    ward.start();
    nurse.wait_for_text("Reconnected to the gateway.");
    nurse.wait_for_text("RESOLVED after");
    ward.cli_json(&["patient", "add", "Jörg Müßig"]);
    nurse.wait_for_text("Jörg Müßig");
}

#[test]
fn ids_are_positional_and_case_insensitive() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let _wearable = ward.pair_wearable("W1", "p001", &[]);
    assert_eq!(ward.cli_json(&["vitals", "p001", "--last", "0"]), json!([]));
    assert_eq!(ward.cli_json(&["settings", "w1", "--sample", "1s", "--upload", "1s"])["sample_ms"], 1_000);
    ward.cli(&["settings", "--all", "--upload", "30s"])
        .assert_exit(64, &["delays the data from 1 of 1 wearable", "--yes"]);
    assert_eq!(ward.cli_json(&["wearables"])[0]["set"], json!([1_000, 1_000]));
    assert_eq!(ward.cli_json(&["settings", "--all", "--upload", "60s", "--yes"])[0]["upload_ms"], 60_000);
    assert_eq!(ward.cli_json(&["settings", "w1", "--sample", "30s"])["upload_ms"], 60_000);
    assert_eq!(ward.cli_json(&["message", "p001", "Good morning"])["text"], "Good morning");
    assert!(ward.cli(&["audit", "list"]).text().contains("device W1"));
    assert_eq!(ward.cli_json(&["--id", "D001", "status"])["doctor"], "D001");

    // Commands that change a device require its full id.
    let uuid = ward.cli_json(&["wearables"])[0]["id"].as_str().unwrap().to_owned();
    ward.cli(&["revoke", &uuid[..8]]).assert_exit(1, &["there is no patient or device"]);
    ward.cli(&["settings", &uuid[..8], "--sample", "1s", "--upload", "1s"])
        .assert_exit(1, &["no wearable called"]);
    ward.cli(&["settings", "P001", "--sample", "1s"]).assert_exit(1, &["P001 wears W1"]);
    assert_eq!(ward.cli_json(&["revoke", "p001"]), "P001");
    ward.cli(&["revoke", "P001"]).assert_exit(1, &["no app of P001", "P001 wears W1"]);
    assert_eq!(ward.cli_json(&["revoke", "w1"]), json!(uuid));

    // An unambiguous prefix of an alert's id is enough to cancel it.
    let (_, first) = ward.alert(&["Fire"]);
    let id = first["alert"].as_str().unwrap();
    let output = ward.cli(&["alert", "--cancel", &id[..13], "--json", "--wait", "0s"]);
    assert_eq!(output.json()["cancels"], *id, "{output:?}");
    ward.cli(&["alert", "--cancel", "0"]).assert_exit(1, &["type more of the id", "\"Fire\""]);
    ward.cli(&["alert", "--cancel", "ffff"]).assert_exit(1, &["no recent alert"]);
}
