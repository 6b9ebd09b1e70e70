//! A primary that continued alone sends its data to the new primary when it restarts.

use serde_json::json;

use super::{ALL_VITALS, Replica, ask, assert_none_lost, step};
use crate::{
    support::{Ward, until},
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
    assert_eq!(ask(&new.spot, &["second", "erasures"])[0]["name"], "Patient B");
    ask(&new.spot, &["second", "erasures", "--reject", "P002"]);
    new.spot
        .run("gateway", &["second", "erasures", "--reject", "P002"])
        .assert_exit(1, &["no erasure of P002"]);
    ask(&new.spot, &["compact"]);
    assert_none_lost("reconciled", acknowledged, &ask(&new.spot, &ALL_VITALS));
    ask(&new.spot, &["audit", "verify"]);
}
