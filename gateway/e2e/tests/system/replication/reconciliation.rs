//! A superseded primary sends its data to the new primary.

use serde_json::json;

use super::{ALL_VITALS, Replica, ask, assert_none_lost, step};
use crate::{
    support::{Program, Ward, https::token, until},
    vitals::{acknowledged, more_acknowledgements},
};

#[test]
fn superseded_primary_sends_alarms_revocations_and_samples() {
    let mut ward = Ward::open();
    let Replica { spot, program } = Replica::beside(&ward);
    ward.cli_json(&["patient", "add", "Patient A"]);
    ward.cli_json(&["patient", "add", "Patient B"]);
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--button"]);
    ward.cli_json(&["patient", "discharge", "P002", "--yes"]);
    until(
        "the replica is in sync",
        || ward.cli_json(&["status"]),
        |status| status["second"]["state"] == "in_step",
    );
    program.kill();
    ward.gateway().wait(&step("behind"));

    ward.cli(&["staff", "remove", "Ann", "--yes"]).assert_exit(0, &["does not have this change"]);
    ward.cli(&["erase", "P002", "--yes"]).assert_exit(3, &[]);
    ward.cli_json(&["patient", "add", "Patient C"]);
    ward.cli_json(&["observe", "P001", "--temp", "37.4"]);
    ward.spot.run("wearable", &["ctl", "--name", "W1", "button", "twice"]).assert_exit(0, &[]);
    ward.wait_for_journal(&json!({"event": "alarm", "condition": "help"}));
    more_acknowledgements(&wearable, 1);
    ward.take_gateway().kill();
    let acknowledged = acknowledged(&wearable.kill().lines);

    let new = Replica::start(spot);
    let output = new.spot.run("gateway", &["take-over", "--yes"]);
    assert!(output.text().contains("Staff accounts, PINs, tokens"), "{output:?}");
    assert_ne!(ask(&new.spot, &["patient", "add", "Patient D"])["id"].as_str().unwrap(), "P003");
    ward.start();
    new.program.wait(&json!({"event": "reconciliation", "step": "completed"}));

    let alarms = ask(&new.spot, &["alarms"]);
    assert_eq!(alarms.as_array().unwrap().iter().filter(|alarm| alarm["condition"] == "help").count(), 1);
    assert_eq!(ask(&new.spot, &["staff"]), json!([]));
    assert!(ask(&new.spot, &["news2", "P001"]).to_string().contains("37.4"));
    assert_eq!(ask(&new.spot, &["second", "erasures"])[0]["name"], "Patient B");
    ask(&new.spot, &["second", "erasures", "--reject", "P002"]);
    new.spot
        .run("gateway", &["second", "erasures", "--reject", "P002"])
        .assert_exit(1, &["no erasure of P002"]);
    ask(&new.spot, &["compact"]);
    assert_none_lost("reconciled", acknowledged, &ask(&new.spot, &ALL_VITALS));
    ask(&new.spot, &["audit", "verify"]);
}

#[test]
fn primary_that_takes_over_again_collects_its_successors_data() {
    let mut ward = Ward::open();
    let new = Replica::beside(&ward);
    ward.cli_json(&["patient", "add", "Patient A"]);
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    ward.pair_wearable("W1", "P001", &["--button"]).kill();
    let completed = json!({"event": "reconciliation", "step": "completed"});
    let wearables = ask(&new.spot, &["take-over", "--yes"])["wearables"].as_str().unwrap().to_owned();
    ward.gateway().wait(&completed);

    // The first server is off while the second one serves the ward.
    ward.take_gateway().kill();
    let wearable = ward.spot.start("wearable", &["--name", "W1", "--gateway", &wearables, "--headless"]);
    more_acknowledgements(&wearable, 2);
    ward.spot.run("wearable", &["ctl", "--name", "W1", "button", "twice"]).assert_exit(0, &[]);
    new.program.wait(&json!({"event": "alarm", "condition": "help"}));
    let acknowledged = acknowledged(&wearable.kill().lines);
    ask(&new.spot, &["staff", "remove", "Ann", "--yes"]);
    ask(&new.spot, &["stop", "--yes"]);

    ward.start();
    ward.cli_json(&["take-over", "--yes"]);
    ward.cli_json(&["staff", "add", "Bob", "--role", "nurse"]);
    let superseded = new.spot.start("gateway", &["--headless"]);
    superseded.wait(&completed);
    let alarms = ward.cli_json(&["alarms"]);
    assert_eq!(alarms.as_array().unwrap().iter().filter(|alarm| alarm["condition"] == "help").count(), 1);
    let staff = ward.cli_json(&["staff"]);
    assert!(staff.as_array().unwrap().iter().map(|member| &member["name"]).eq([&json!("Bob")]), "{staff}");
    assert_none_lost("taken over again", acknowledged, &ward.cli_json(&ALL_VITALS));
    assert!(!new.spot.run("gateway", &["status"]).text().contains("NOT RECONCILED:"));
}

#[test]
fn reconciled_primary_shows_patients_only_to_its_owner() {
    let mut ward = Ward::open();
    let new = Replica::beside(&ward);
    ward.cli_json(&["patient", "add", "Patient A"]);
    let token = token(&ward, "doctor", "1h");
    let spot = ward.spot.clone();
    let with_token = |arguments: &[&str]| {
        let mut command = spot.command("gateway", arguments);
        command.env("VITALWARD_TOKEN", &token);
        Program::start(command, None).end()
    };
    assert!(with_token(&["patients"]).text().contains("P001"));
    ask(&new.spot, &["take-over", "--yes"]);
    ward.gateway().wait(&json!({"event": "reconciliation", "step": "completed"}));
    // The restriction must not depend on reaching the new primary again.
    new.program.kill();
    ward.crash_and_restart();
    assert!(!with_token(&["patients"]).text().contains("P001"));
    with_token(&["vitals", "P001"]).assert_exit(1, &["only its owner"]);
    assert!(ward.cli(&["patients"]).text().contains("P001"));
    ward.cli_json(&["take-over", "--yes"]);
    assert!(with_token(&["patients"]).text().contains("P001"));
}
