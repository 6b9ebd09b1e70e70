//! Re-provisioning, resets and failed provisioning of a wearable, and which data survives each.

use std::{fs, os::unix::fs::PermissionsExt};

use serde_json::{Value, json};

use crate::{
    releases,
    support::{Program, ProgramOutput, TestHost, Ward},
    vitals::{has_no_gap, more_acknowledgements},
};

fn open(options: &[&str]) -> Ward {
    let ward = Ward::open_with(options);
    ward.cli(&["patient", "add", "P001"]).assert_exit(0, &[]);
    ward
}

/// Starts wearable W001 without a gateway address.
fn start(spot: &TestHost, more: &[&str]) -> Program {
    spot.start("wearable", &[&["--name", "W001", "--headless", "--speed", "10"], more].concat())
}

fn ctl(spot: &TestHost, words: &str) -> ProgramOutput {
    spot.run("wearable", &["ctl", "--json", words])
}

fn view(spot: &TestHost) -> Value {
    ctl(spot, "provision show").json().clone()
}

#[track_caller]
fn wait_for_state(wearable: &Program, state: &str) -> Value {
    wearable.wait(&json!({"event": "provisioning", "provisioningState": state}))
}

fn scan(ward: &Ward, shown: &Value) -> ProgramOutput {
    ward.cli(&["provision", "scan", shown["qrCodeData"].as_str().unwrap(), "--patient", "P001"])
}

pub(crate) fn provisioned(ward: &Ward, more: &[&str]) -> Program {
    let wearable = start(&ward.spot, &[&["--provision"], more].concat());
    scan(ward, &wait_for_state(&wearable, "ReadyToPair")).assert_exit(0, &[]);
    wait_for_state(&wearable, "Provisioned");
    wearable
}

/// Re-provisions the wearable. Before its QR code is scanned, waits for `meanwhile` sample acknowledgements in the old
/// session.
fn reprovision(ward: &Ward, wearable: &Program, meanwhile: usize) -> ProgramOutput {
    ward.cli(&["provision", "reprovision", "W001", "--yes"]).assert_exit(0, &[]);
    let shown = wait_for_state(wearable, "Reprovisioning");
    more_acknowledgements(wearable, meanwhile);
    ward.cli(&["provision", "scan", shown["qrCodeData"].as_str().unwrap()])
}

#[track_caller]
fn assert_continues_without_gap(ward: &Ward, wearable: &Program) {
    more_acknowledgements(wearable, 3);
    has_no_gap(&ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]));
}

#[test]
fn reprovisioning_keeps_samples_and_stores_the_address() {
    let ward = open(&[]);
    let wearable = provisioned(&ward, &[]);
    reprovision(&ward, &wearable, 2).assert_exit(0, &[]);
    assert_continues_without_gap(&ward, &wearable);
    wearable.kill();
    // Simulate a power cut before the address file was written.
    fs::remove_file(ward.spot.path().join("wearable-W001/gateway")).unwrap();
    let wearable = start(&ward.spot, &[]);
    assert_eq!(wait_for_state(&wearable, "Provisioned")["serverUrl"], format!("tcp://{}", ward.wearables));
    more_acknowledgements(&wearable, 1);
}

#[test]
fn failed_connection_test_keeps_the_old_pairing() {
    let ward = open(&["--address", "127.9.9.9"]);
    let wearable = ward.pair_wearable("W001", "P001", &["--speed", "10"]);
    let before = wait_for_state(&wearable, "Provisioned");
    reprovision(&ward, &wearable, 2).assert_exit(1, &["Connection Test Failed"]);
    let failed = wait_for_state(&wearable, "Error");
    assert_eq!((&failed["isProvisioned"], &failed["serverUrl"]), (&json!(true), &before["serverUrl"]));
    assert_continues_without_gap(&ward, &wearable);
    assert_eq!(ctl(&ward.spot, "provision cancel").json()["provisioningState"], "Provisioned");
    assert_eq!(fs::read(ward.spot.path().join("wearable-W001/storage-key")).unwrap().len(), 32);
}

#[test]
fn headless_wearable_exits_when_tries_or_code_run_out() {
    let ward = open(&["--address", "127.9.9.9"]);
    let wearable = start(&ward.spot, &["--provision"]);
    scan(&ward, &wait_for_state(&wearable, "ReadyToPair")).assert_exit(1, &["Connection Test Failed"]);
    for _ in 0..2 {
        ward.cli(&["provision", "retry"]).assert_exit(1, &["Connection Test Failed"]);
    }
    wearable.end().assert_exit(1, &["Connection Test Failed", "--provision"]);
    start(&TestHost::new(), &["--provision", "--code-lifetime", "1s"])
        .end()
        .assert_exit(1, &["Pairing Code Expired"]);
}

#[test]
fn provisioning_survives_a_power_cut_at_every_write() {
    for write in 1..=12 {
        let ward = open(&[]);
        let wearable = start(&ward.spot, &["--provision"]);
        let shown = wait_for_state(&wearable, "ReadyToPair");
        ctl(&ward.spot, &format!("power-cut {write}")).assert_exit(0, &[]);
        let line = ["provision", "scan", shown["qrCodeData"].as_str().unwrap(), "--patient", "P001"];
        let scanning = ward.spot.start("gateway", &line);
        if wearable.wait(&json!({"event": "boot", "reason": "power cut"}))["mode"] == "Unprovisioned" {
            assert!(write <= 3, "the configuration must be durable after two page erases and one write");
            assert_ne!(wait_for_state(&wearable, "ReadyToPair")["pairingCode"], shown["pairingCode"]);
            continue;
        }
        scanning.end().assert_exit(0, &[]);
        more_acknowledgements(&wearable, 1);
        assert_eq!(view(&ward.spot)["provisioningState"], "Provisioned", "write {write}");
    }
}

#[test]
fn provisioned_data_is_private_and_sealed_to_the_machine() {
    let ward = open(&[]);
    provisioned(&ward, &["--samples", "1"]).end().assert_exit(0, &[]);
    for file in fs::read_dir(ward.spot.path().join("wearable-W001")).unwrap().map(Result::unwrap) {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{file:?}");
    }
    let id = ward.spot.path().join("machine-id");
    let elsewhere = |arguments: &[&str]| {
        let mut command = ward.spot.command("wearable", arguments);
        command.env("VITALWARD_MACHINE_ID", &id);
        Program::start(command, None).end()
    };
    elsewhere(&["--name", "W002", "--provision"]).assert_exit(78, &["no id to seal keys to"]);
    fs::write(&id, "the id of another machine").unwrap();
    elsewhere(&[]).assert_exit(78, &["sealed to another machine"]);
    start(&ward.spot, &["--samples", "1"]).end().assert_exit(0, &[]);
}

#[test]
fn rotated_certificate_is_stored_without_ending_the_session() {
    let ward = open(&[]);
    let wearable = provisioned(&ward, &[]);
    // Let more than a second pass, because certificate times have a resolution of one second.
    more_acknowledgements(&wearable, 15);
    let before = view(&ward.spot);
    ward.cli(&["cert", "rotate", "W001"]).assert_exit(0, &[]);
    let end = "certificateExpiresAt";
    let after = wearable.wait_for("a later expiry time", |line| line[end].as_str() > before[end].as_str());
    assert_continues_without_gap(&ward, &wearable);
    assert_eq!(wearable.all(&json!({"event": "session"})).len(), 1);
    wearable.kill();
    assert_eq!(wait_for_state(&start(&ward.spot, &[]), "Provisioned")[end], after[end]);
}

#[test]
fn reset_wearable_can_be_provisioned_again() {
    let ward = open(&[]);
    let wearable = provisioned(&ward, &["--button"]);
    ward.cli(&["provision", "reset", "W001", "--yes"]).assert_exit(0, &[]);
    assert_eq!(wait_for_state(&wearable, "NotProvisioned")["serverUrl"], Value::Null);
    scan(&ward, ctl(&ward.spot, "provision start").json()).assert_exit(0, &[]);
    assert_continues_without_gap(&ward, &wearable);
}

#[test]
fn factory_reset_erases_configuration_and_samples() {
    let ward = open(&[]);
    let wearable = provisioned(&ward, &[]);
    ward.cli(&["provision", "factory-reset", "W001", "--yes"]).assert_exit(0, &[]);
    wearable.end().assert_exit(78, &["erased"]);
    assert!(!ward.spot.path().join("wearable-W001/gateway").exists());
    let wearable = start(&ward.spot, &["--button"]);
    assert_eq!(wait_for_state(&wearable, "NotProvisioned")["certificateExpiresAt"], Value::Null);
    assert_eq!(ctl(&ward.spot, "status").json()["waiting"], 0);
}

#[test]
fn button_pairing_and_provisioning_are_mutually_exclusive() {
    let ward = open(&[]);
    let wearable = ward.wearable("W001", &["--show-code"]);
    let code = || ctl(&ward.spot, "status").json()["code"].clone();
    assert_eq!(wait_for_state(&wearable, "ReadyToPair")["pairingCode"], code());
    ctl(&ward.spot, "provision start").assert_exit(1, &["Ready to Pair"]);
    assert_eq!(ctl(&ward.spot, "provision cancel").json()["provisioningState"], "NotProvisioned");
    assert_eq!(code(), Value::Null);

    let shown = ctl(&ward.spot, "provision start");
    ctl(&ward.spot, "button hold 2.1").assert_exit(0, &[]);
    assert_eq!(view(&ward.spot)["pairingCode"], code());
    scan(&ward, shown.json()).assert_exit(1, &["Network Error"]);
    let shown = ctl(&ward.spot, "provision regenerate");
    assert_eq!(code(), Value::Null);
    scan(&ward, shown.json()).assert_exit(0, &[]);
}

#[test]
fn provisioned_fleet_restarts_without_codes_or_address() {
    let ward = open(&[]);
    let line = ["fleet", "--count", "2", "--seconds", "1", "--json", "--provision"];
    let fleet = ward.spot.start("wearable", &line);
    for shown in [wait_for_state(&fleet, "ReadyToPair"), wait_for_state(&fleet, "ReadyToPair")] {
        scan(&ward, &shown).assert_exit(0, &[]);
    }
    fleet.end().assert_exit(0, &[]);
    assert_eq!(ward.spot.run("wearable", &line[..6]).json()["sessions"], 2);
}

#[test]
fn released_wearable_data_survives_reprovisioning() {
    for release in releases::data() {
        let ward = Ward::launched(releases::unpacked(&release), &[], &[]);
        let wearable = start(&ward.spot, &["--gateway", &ward.wearables]);
        wearable.wait(&json!({"event": "session"}));
        let offer = ward.spot.run("wearable", &["ctl", "provision", "show"]).text();
        assert!(offer.contains("without a certificate"), "{offer}");
        reprovision(&ward, &wearable, 0).assert_exit(0, &[]);
        wearable.wait(&json!({"event": "paired"}));
        assert!(view(&ward.spot)["certificateExpiresAt"].is_string());
        assert_eq!(ctl(&ward.spot, "status").json()["upload_ms"], 60_000);
    }
}

#[test]
fn reprovisioning_keeps_wifi_and_rejects_unusable_network() {
    let ward = open(&[]);
    let wearable = start(&ward.spot, &["--provision"]);
    let scanning = |state, network| {
        let shown = wait_for_state(&wearable, state);
        let text = shown["qrCodeData"].as_str().unwrap();
        ward.spot.start(
            "gateway",
            &["provision", "scan", text, "--patient", "P001", "--network", network, "--open-network"],
        )
    };
    let on_ward = json!({"event": "hotspot", "state": "joined", "network": "Ward"});
    scanning("ReadyToPair", "Ward").end().assert_exit(0, &[]);
    reprovision(&ward, &wearable, 1).assert_exit(0, &[]);
    more_acknowledgements(&wearable, 2);
    assert_eq!(wearable.all(&json!({"event": "hotspot"})).last(), wearable.all(&on_ward).last());

    ward.cli_json(&["provision", "reprovision", "W001", "--yes"]);
    let failing = scanning("Reprovisioning", "nowhere");
    wearable.wait(&json!({"event": "hotspot", "network": "nowhere"}));
    wearable.wait_for("the first connection attempt to end", |line| line["event"] == "disconnected");
    failing.end().assert_exit(1, &["Connection Test Failed"]);
    assert_continues_without_gap(&ward, &wearable);
}

#[test]
fn unsent_call_for_help_survives_reprovisioning() {
    let ward = open(&[]);
    let wearable = provisioned(&ward, &[]);
    ctl(&ward.spot, "network off").assert_exit(0, &[]);
    ctl(&ward.spot, "button twice").assert_exit(0, &[]);
    let waiting = || ctl(&ward.spot, "status").json()["waiting"].as_u64().unwrap();
    let before = waiting();
    while waiting() < before + 3 {}
    ward.cli_json(&["provision", "reset", "W001"]);
    wearable.kill();
    let wearable = start(&ward.spot, &["--provision"]);
    scan(&ward, &wait_for_state(&wearable, "Reprovisioning")).assert_exit(0, &[]);
    ward.gateway().wait(&json!({"event": "alarm", "condition": "help", "patient": "P001"}));
}
