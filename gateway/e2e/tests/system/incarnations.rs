//! Split brain: a gateway restored from backup (a new incarnation) and the superseded primary run at the same time.

use std::path::Path;

use gateway::{app::DATABASE, keyfile};
use gateway_store::Store;
use host::{Clock, datadir::DataDir};
use serde_json::{Value, json};

use crate::{
    releases::{self, released},
    support::{Program, TestHost, Ward, ward::wait_for_group_key},
    vitals::{has_no_gap, more_acknowledgements},
};

/// Starts a new incarnation in a stopped gateway's store, as a restore does.
pub(crate) fn begin_incarnation(folder: &Path) {
    let data_dir = DataDir::open(folder).unwrap();
    let key = keyfile::obtain(&data_dir).unwrap().key;
    let store = Store::open(&folder.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    let now = Clock::start().now().wall;
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        store.write(move |ledger| ledger.begin_life(now)).await.unwrap();
        store.close().await;
    });
}

/// Restarts `ward` as a new incarnation, and returns a running copy of the previous one.
fn restored(ward: &mut Ward) -> Ward {
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    let old = TestHost::new();
    let [from, to] = [ward.folder(), old.path().join("gateway-D001")].map(|path| path.display().to_string());
    old.run("cp", &["-a", &from, &to]).assert_exit(0, &[]);
    begin_incarnation(&ward.folder());
    ward.start();
    Ward::launched(old, &[], &[])
}

#[track_caller]
fn wait_for_reason(program: &Program, part: &str) -> Value {
    program.wait_for(part, |line| line["reason"].as_str().is_some_and(|reason| reason.contains(part)))
}

#[test]
fn clients_reject_the_superseded_primary() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    more_acknowledgements(&wearable, 1);
    let mut old = restored(&mut ward);
    wait_for_group_key(&patient);
    more_acknowledgements(&wearable, 1);

    // Point the clients at the superseded primary.
    patient.kill();
    wearable.kill();
    let wearable_at =
        |address: &str| ward.spot.start("wearable", &["--name", "W1", "--gateway", address, "--headless"]);
    let (patient, wearable) = (old.patient_at(&ward.spot, "P001", &[]), wearable_at(&old.wearables));
    wait_for_reason(&patient, "This gateway is an old copy: your clinic moved to another server on 20");
    wait_for_reason(&wearable, "an old copy: another gateway has been active since 20");
    let replaced = old.gateway().wait(&json!({"event": "replaced"}));
    patient.kill();
    wearable.kill();
    for release in releases::named(releases::FIRST) {
        for (program, line) in [
            ("patient", old.patient_line("P001", &[])),
            ("wearable", vec!["--name", "W1", "--gateway", &old.wearables, "--headless"]),
        ] {
            wait_for_reason(&released(&ward, &release, program, &line), "busy; trying again soon");
        }
    }
    for _ in 0..2 {
        let status = old.cli_json(&["status"]);
        assert_eq!(
            (&status["replaced_since"], &status["patients_connected"]),
            (&replaced["since"], &json!(0))
        );
        assert!(old.cli(&["status"]).text().contains("WARNING     this gateway is SUPERSEDED"));
        old.cli(&["alert", "Fire", "--yes"]).assert_exit(1, &["SUPERSEDED", "gateway take-over"]);
        assert!(old.cli(&["journal"]).text().contains("SUPERSEDED"));
        for reads in [&["alarms"][..], &["patients", "--json"], &["audit", "list"]] {
            old.cli(reads).assert_exit(0, &["WARNING: this gateway is a SUPERSEDED PRIMARY"]);
        }
        old.crash_and_restart();
    }

    let (patient, wearable) = (ward.patient("P001", &[]), wearable_at(&ward.wearables));
    wait_for_group_key(&patient);
    more_acknowledgements(&wearable, 2);
    assert_eq!(ward.alert(&["All is well"]).0, 0);
    has_no_gap(&ward.cli_json(&["vitals", "--patient", "P001", "--last", "1000"]));
    assert_eq!(ward.cli_json(&["status"])["replaced_since"], Value::Null);
}

#[test]
fn superseded_primary_can_take_over_again() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let old = restored(&mut ward);
    wait_for_group_key(&patient);
    patient.kill();
    ward.cli(&["take-over"]).assert_exit(1, &["no other copy has superseded it"]);
    let patient = old.patient_at(&ward.spot, "P001", &[]);
    old.gateway().wait(&json!({"event": "replaced"}));
    assert_eq!(patient.wait(&json!({"event": "waiting"}))["retry_ms"], 5_000);

    old.cli(&["take-over"]).assert_exit(64, &["MISSING here", "--yes"]);
    old.cli(&["take-over", "--yes"]).assert_exit(0, &[]);
    wait_for_group_key(&patient);
    assert_eq!(old.alert(&["Here we are"]).0, 0);
    patient.kill();
    let patient = ward.patient("P001", &[]);
    wait_for_reason(&patient, "This gateway is an old copy");
    ward.gateway().wait(&json!({"event": "replaced"}));
}
