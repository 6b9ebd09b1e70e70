//! Operates a wearable's button, switch, network and power through `wearable ctl`, against a real gateway.

use serde_json::{Value, json};

use crate::{
    support::{Program, ProgramOutput, TestHost, Ward},
    vitals::{has_no_gap, numbers},
};

/// Runs a `wearable ctl` command and asserts that it succeeds.
#[track_caller]
fn ctl(ward: &Ward, name: &str, words: &str) {
    let output = try_ctl(ward, name, words);
    assert_eq!(output.code, Some(0), "{words}: {output:?}");
}

fn try_ctl(ward: &Ward, name: &str, words: &str) -> ProgramOutput {
    let words: Vec<&str> = words.split(' ').collect();
    ward.spot.run("wearable", &[&["ctl", "--name", name], &words[..]].concat())
}

#[track_caller]
fn status(ward: &Ward, name: &str) -> Value {
    ward.spot.run("wearable", &["ctl", "--name", name, "--json", "status"]).json().clone()
}

/// Starts an unpaired wearable that waits for its button to be pressed.
#[track_caller]
fn unpaired(ward: &Ward, name: &str) -> Program {
    let wearable = ward.wearable(name, &["--button", "--create"]);
    wearable.wait(&json!({"event": "started", "simulated": true}));
    wearable
}

fn vitals(ward: &Ward) -> Value {
    ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"])
}

#[test]
fn holding_the_button_shows_a_working_pairing_code() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = unpaired(&ward, "W1");
    assert_eq!(status(&ward, "W1")["mode"], "Unprovisioned");
    let output = ward.spot.run("wearable", &["press", "--name", "W1", "--hold", "2.1"]).text();
    wearable.wait(&json!({"event": "mode", "from": "Unprovisioned", "to": "PairingOpen"}));
    let code = wearable.wait(&json!({"event": "code"}))["code"].as_str().unwrap().to_owned();
    assert!(output.starts_with("done") && output.ends_with(&code), "{output}");
    assert_eq!(status(&ward, "W1")["code"], code);
    ward.cli_json(&["pair", "--wearable", "--patient", "P001", "--code", &code]);
    wearable.wait(&json!({"event": "mode", "from": "PairingOpen", "to": "Validating"}));
    wearable.wait(&json!({"event": "paired", "doctor": "D001"}));
    wearable.wait(&json!({"event": "acknowledged", "seq": 1}));
    let status = status(&ward, "W1");
    assert_eq!((&status["mode"], &status["code"]), (&json!("Working/Online"), &Value::Null));
}

#[test]
fn pairing_requires_an_open_window_on_both_sides() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = unpaired(&ward, "W1");
    // With a pairing window open only on the gateway, the device rejects the code. A short button press does not open
    // the device's window.
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    ctl(&ward, "W1", &format!("code {code}"));
    wearable.wait_for("no window", |line| {
        line["reason"].as_str().is_some_and(|why| why.contains("no pairing window"))
    });
    ctl(&ward, "W1", "button press");
    assert_eq!(status(&ward, "W1")["mode"], "Unprovisioned");
    // With a pairing window open only on the device, the gateway does not know the device's code.
    ctl(&ward, "W1", "button hold 2.1");
    wearable.wait(&json!({"event": "code"}));
    ward.gateway().wait_for("an unknown code", |line| {
        line["reason"].as_str().is_some_and(|why| why.contains("no open pairing offer"))
    });
    assert_eq!(status(&ward, "W1")["mode"], "PairingOpen");
    assert_eq!(ward.cli_json(&["wearables"]), json!([]));
    // With a window open on both sides, pairing succeeds.
    ctl(&ward, "W1", &format!("code {code}"));
    wearable.wait(&json!({"event": "paired"}));
}

#[test]
fn pairing_with_a_replacement_gateway_loses_no_samples() {
    let mut ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    ward.pair_wearable("W1", "P001", &["--samples", "3", "--speed", "0"]).end().assert_exit(0, &[]);
    ward.take_gateway().kill();
    // Start a different gateway installation on the same addresses.
    let elsewhere = TestHost::new();
    let folder = elsewhere.path().join("other").display().to_string();
    let line = ["--id", "D001", "--headless", "--data-dir", &folder, "--listen", &ward.patients];
    let other = elsewhere.start("gateway", &[&line[..], &["--wearable-listen", &ward.wearables]].concat());
    other.wait(&json!({"event": "listening"}));
    let there =
        |words: &[&str]| elsewhere.run("gateway", &[words, &["--data-dir", &folder, "--json"]].concat());
    let code = there(&["pair", "--patient", "P001"]).json()["code"].as_str().unwrap().to_owned();
    let _patient = ward.patient_at(&elsewhere, "P001", &["--pair", &code, "--create"]);
    other.wait(&json!({"event": "session", "kind": "patient"}));

    let wearable = ward.wearable("W1", &["--button", "--speed", "10"]);
    let refused = wearable.wait(&json!({"event": "refused"}));
    assert!(refused["reason"].as_str().unwrap().starts_with("This is NOT the gateway"), "{refused}");
    ctl(&ward, "W1", "slide configuration");
    ctl(&ward, "W1", "button hold 2.1");
    let code = wearable.wait(&json!({"event": "code"}))["code"].as_str().unwrap().to_owned();
    there(&["pair", "--wearable", "--patient", "P001", "--code", &code]).assert_exit(0, &[]);
    wearable.wait(&json!({"event": "paired"}));
    wearable.wait(&json!({"event": "session"}));
    let taken = status(&ward, "W1")["taken"].as_u64().unwrap();
    wearable.wait_for("the samples so far", |line| line["seq"].as_u64() >= Some(taken));
    let stored = there(&["vitals", "--patient", "P001", "--last", "100000"]);
    let mut stored = numbers(stored.json());
    stored.reverse();
    assert!(stored[0] == 4 && *stored.last().unwrap() >= taken, "{stored:?}");
    assert!(stored.windows(2).all(|pair| pair[1] == pair[0] + 1), "{stored:?}");
}

#[test]
fn offline_samples_are_delivered_in_order() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    // The network is off from second 60 to 180.
    let limits = ["--scenario", "offline", "--speed", "60", "--samples", "240"];
    let output = ward.pair_wearable("W1", "P001", &limits).end();
    output.assert_exit(0, &[]);
    for words in ["network off", "network on"] {
        assert!(output.lines.iter().any(|line| line["what"] == words), "{output:?}");
    }
    let stored = vitals(&ward);
    assert_eq!(has_no_gap(&stored), 240);
    let times: Vec<&str> =
        stored.as_array().unwrap().iter().map(|sample| sample["time"].as_str().unwrap_or_default()).collect();
    assert!(times.is_sorted_by(|newer, older| newer >= older), "newest first: {times:?}");
}

#[test]
fn power_cuts_during_writes_lose_no_stored_samples() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--button", "--speed", "20"]);
    wearable.wait(&json!({"event": "acknowledged"}));
    for write in [1, 2, 3, 5] {
        ctl(&ward, "W1", &format!("power-cut {write}"));
        wearable.wait(&json!({"event": "boot", "reason": "power cut"}));
        wearable.wait(&json!({"event": "session", "resumed": false}));
    }
    ctl(&ward, "W1", "reboot");
    wearable.wait(&json!({"event": "boot", "reason": "reboot"}));
    ctl(&ward, "W1", "finish");
    let output = wearable.end();
    output.assert_exit(0, &[]);
    let mut stored = numbers(&vitals(&ward));
    assert!(
        stored.is_sorted_by(|newer, older| newer > older),
        "samples are duplicated or out of order: {stored:?}"
    );
    stored.reverse();
    // Sequence numbers skipped after a power cut are reported as gaps. Each cut may also lose the one sample that was
    // being written.
    let is_in_gap = |number: u64| {
        let mut gaps =
            output.lines.iter().filter(|line| line["event"] == "gap" && line["reason"] == "restart");
        gaps.any(|gap| (gap["first"].as_u64()..=gap["last"].as_u64()).contains(&Some(number)))
    };
    let missing =
        (1..=*stored.last().unwrap()).filter(|n| stored.binary_search(n).is_err() && !is_in_gap(*n));
    assert!(missing.clone().count() <= 4, "{:?}: {:#?}", missing.collect::<Vec<_>>(), output.lines);
}

#[test]
fn nineteen_samples_a_second_are_all_acknowledged() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let output = ward.pair_wearable("W1", "P001", &["--speed", "19", "--samples", "95"]).end();
    output.assert_exit(0, &[]);
    assert!(
        output.lines.iter().all(|line| line["event"] != "gap" && line["event"] != "disconnected"),
        "{output:?}"
    );
    assert_eq!(has_no_gap(&vitals(&ward)), 95);
}

#[test]
fn interval_settings_reach_the_wearable_and_survive_reboot() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--button"]);
    let _second = ward.pair_wearable("W2", "P001", &[]);
    ward.cli(&["settings", "W1,W3", "--sample", "30s"]).assert_exit(1, &["called W3"]);
    let both = ward.cli_json(&["settings", "W1,W2", "--sample", "30s", "--upload", "60s", "--yes"]);
    assert_eq!(both.as_array().unwrap().len(), 2);
    wearable.wait(&json!({"event": "settings", "sample_ms": 30_000, "upload_ms": 60_000}));
    ctl(&ward, "W1", "reboot");
    wearable.wait(&json!({"event": "session", "resumed": false}));
    let status = status(&ward, "W1");
    assert_eq!((&status["sample_ms"], &status["upload_ms"]), (&json!(30_000), &json!(60_000)));
}

#[test]
fn wearable_reports_its_cipher_suite() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    for (name, suite) in [("W2", "2"), ("W3", "3"), ("W4", "4,2")] {
        let wearable = ward.pair_wearable(name, "P001", &["--suites", suite, "--samples", "1"]);
        let number: u64 = suite[..1].parse().unwrap();
        let session = wearable.all(&json!({"event": "session"}));
        assert_eq!(session[0]["suite"], number, "{session:?}");
    }
}

#[test]
fn ctl_stop_returns_after_the_wearable_has_stopped() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--button", "--speed", "10"]);
    wearable.wait(&json!({"event": "acknowledged"}));
    ctl(&ward, "W1", "stop");
    // The data directory is unlocked at once, and the stopped process exits with status 0.
    let again = ward.wearable("W1", &["--button"]);
    again.wait(&json!({"event": "session", "resumed": false}));
    wearable.end().assert_exit(0, &[]);
    ctl(&ward, "W1", "network off");
    ctl(&ward, "W1", "stop");
    again.end().assert_exit(0, &[]);
}

#[test]
fn ctl_reports_invalid_commands_and_stopped_wearables() {
    let ward = Ward::open();
    let _wearable = unpaired(&ward, "W1");
    try_ctl(&ward, "W1", "fly").assert_exit(64, &["\"fly\" is not a valid command", "wearable ctl words"]);
    try_ctl(&ward, "W1", "scenario flood").assert_exit(1, &["choose from: normal, desaturation"]);
    std::fs::create_dir(ward.spot.path().join("wearable-W9")).unwrap();
    try_ctl(&ward, "W9", "status").assert_exit(69, &["wearable W9 is not running here"]);
}

#[test]
fn fleet_pairs_once_and_delivers_all_samples() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let codes = ward.spot.path().join("codes");
    let offers = ward.cli(&["pair", "--wearable", "--patient", "P001", "--count", "5", "--json"]).text();
    std::fs::write(&codes, offers).unwrap();
    let fleet = |count: &str, more: &[&str]| {
        let line = ["fleet", "--count", count, "--gateway", &ward.wearables, "--seconds", "2", "--json"];
        ward.spot.run("wearable", &[&line[..], more].concat())
    };
    let codes = codes.display().to_string();
    for more in [&["--codes", &codes][..], &[]] {
        let output = fleet("5", more);
        output.assert_exit(0, &[]);
        let report = output.json();
        assert_eq!(
            (&report["paired"], &report["lost"], &report["waiting"]),
            (&json!(5), &json!(0), &json!(0)),
            "{report}"
        );
        assert!(
            report["acknowledged"].as_u64() >= Some(5) && report["acknowledged"] == report["taken"],
            "{report}"
        );
    }
    let report = fleet("6", &[]);
    report.assert_exit(3, &[]);
    assert!(report.json()["trouble"].as_str().unwrap().contains("no code is left"), "{report:?}");
    assert_eq!(ward.cli_json(&["wearables"]).as_array().unwrap().len(), 5);
}
