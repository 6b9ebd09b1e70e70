//! Nurses and patients who hear or read sentences in the place of a screen, and answer by typing lines.

use serde_json::json;

use crate::support::{Program, SetClock, Ward};

impl Program {
    /// Waits for a sentence that has this in it.
    #[track_caller]
    pub(crate) fn says(&self, part: &str) {
        self.wait_for(part, |line| line.as_str().is_some_and(|line| line.contains(part)));
    }
}

#[test]
fn a_nurse_and_a_patient_are_told_everything_in_sentences() {
    let (ward, clock) = (Ward::open(), SetClock::new());
    ward.ask(&["clinic", "--name", "Clinic West"]);
    ward.ask(&["patient", "add", "Jörg Müßig", "--room", "12"]);
    let mut nurse = Program::attended(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.says("1 patient");
    nurse.says("Press Enter to hear how every bed is");

    // A code is asked for and typed, also in pieces.
    let code = ward.code(&["P001"]);
    let line = ["--id", "P001", "--doctor_id", "D001", "--gateway", &ward.patients, "--plain"];
    clock.set(-60, 60);
    let mut patient = Program::attended(ward.spot.with(&clock).command("patient", &line));
    patient.says("Type the code");
    patient.types(&code[..7]);
    patient.says("3 characters are missing");
    patient.types(&code);
    patient.says("You are connected to your clinic");
    nurse.says("Jörg Müßig: computer on");

    // An emergency is read out whole, with who sent it. Only then, and not before it can have been read, an Enter confirms it.
    ward.alert(&["Fire on floor 2.\nLeave by the west stairs."]);
    for part in
        ["EMERGENCY", "Fire on floor 2.", "Leave by the west stairs.", "From Clinic West", "Press Enter"]
    {
        patient.says(part);
    }
    // Its clock is wound back, so that this Enter is too early however late it comes.
    clock.set(0, 0);
    patient.types("");
    patient.says("Please read this first");
    assert_eq!(ward.ask(&["alerts"])[0]["acknowledged"], 0);
    clock.set(-60, 63);
    patient.types("");
    patient.says("Your clinic sees that you have read it");
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P001", "stage": "acknowledged"}));
    nurse.says("Jörg Müßig has read");

    // What needs somebody is told when it begins and when it ends.
    let _wearable = ward.pair_wearable("W1", "P001", &[]);
    let finger = |to: &str| ward.spot.run("wearable", &["ctl", "--name", "W1", "finger", to]).ended(0, &[]);
    finger("off");
    nurse.says("LOOK: Jörg Müßig (room 12): finger sensor off");
    finger("on");
    nurse.says("OVER after");
    nurse.types("");
    nurse.says("skin temperature 3");

    // What would cut the patient off asks first; the ward goes on without its console.
    patient.types("q");
    patient.says("emergencies neither, until you start it again. Type y for yes");
    patient.types("");
    patient.types("q");
    patient.says("Type y for yes");
    patient.types("y");
    patient.end().ended(0, &[]);
    nurse.says("Jörg Müßig: computer off");
    nurse.types("q");
    nurse.end().ended(0, &[]);
    ward.ask(&["status"]);
}

#[test]
fn a_ward_that_is_shown_comes_back_with_its_gateway() {
    let mut ward = Ward::open();
    let nurse = Program::attended(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.says("Press Enter to hear how every bed is");
    ward.take_gateway().kill();
    nurse.says("NOBODY is watched over from here");
    ward.start();
    nurse.says("The gateway is back.");
    nurse.says("OVER after");
    ward.ask(&["patient", "add", "Jörg Müßig"]);
    nurse.says("Jörg Müßig");
}

#[test]
fn an_id_needs_no_flag_and_is_found_in_any_case() {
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

    // What changes something wants the whole id.
    let uuid = ward.ask(&["wearables"])[0]["id"].as_str().unwrap().to_owned();
    ward.verb(&["revoke", &uuid[..8]]).ended(1, &["there is no patient or device"]);
    ward.verb(&["settings", &uuid[..8], "--sample", "1s", "--upload", "1s"])
        .ended(1, &["no wearable called"]);
    ward.verb(&["settings", "P001", "--sample", "1s"]).ended(1, &["P001 wears W1"]);
    assert_eq!(ward.ask(&["revoke", "p001"]), "P001");
    ward.verb(&["revoke", "P001"]).ended(1, &["no computer of P001", "P001 wears W1"]);
    assert_eq!(ward.ask(&["revoke", "w1"]), json!(uuid));

    // But the beginning of an alert's is enough to call it off, if it is the only one.
    let (_, first) = ward.alert(&["Fire"]);
    let id = first["alert"].as_str().unwrap();
    let said = ward.verb(&["alert", "--cancel", &id[..13], "--json", "--wait", "0s"]);
    assert_eq!(said.json()["cancels"], *id, "{said:?}");
    ward.verb(&["alert", "--cancel", "0"]).ended(1, &["type more of the id", "\"Fire\""]);
    ward.verb(&["alert", "--cancel", "ffff"]).ended(1, &["no alert of late"]);
}
