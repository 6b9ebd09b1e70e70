//! A recorded cardiac arrest, played through the real programs.

use std::{fs, path::PathBuf};

use serde_json::json;

use crate::support::{Ward, telegram::now, until};

/// Seconds into the recording at which fibrillation begins (`ONSET`) and playback starts (`START`).
const ONSET: u32 = 60;
const START: u32 = 35;

/// An excerpt of the CU Ventricular Tachyarrhythmia Database.
fn record() -> Option<PathBuf> {
    prerequisites::recordings("rhythms/cudb/cu01.hea")
}

#[test]
fn recorded_fibrillation_calls_a_nurse_and_stores_onset_ecg() {
    let Some(record) = record() else { return };
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A"]);
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    ward.cli_json(&["duty", "Ann", "on"]);
    let scenario = ward.spot.path().join("onset.toml");
    fs::write(&scenario, format!("format = 'vitalward-scenario 1'\ntitle = 'Onset'\nstart = {START}\n"))
        .unwrap();
    let [record, scenario] = [&record, &scenario].map(|path| path.to_str().unwrap());
    let wearable =
        ward.pair_wearable("W1", "P001", &["--recording", record, "--scenario", scenario, "--tell-samples"]);

    // Wait for the onset by counting samples, which the wearable records once per second.
    (START..ONSET).for_each(|_| drop(wearable.wait(&json!({"event": "taken"}))));
    let onset_ms = now().cast_signed();
    assert!(ward.gateway().all(&json!({"event": "alarm", "priority": "high"})).is_empty());
    let called = ward.gateway().wait(&json!({
        "event": "alarm", "condition": "ventricular_fibrillation", "priority": "high", "with": "asked", "who": "Ann",
    }));

    let number = called["alarm"].to_string();
    let stored = || ward.cli_json(&["alarm", "show", &number])["ecg"].clone();
    let ecg = until("the ECG from 3 s before the onset to 2 s after it is stored", stored, |ecg| {
        let Some(time) = ecg["time"].as_str() else { return false };
        let before = (onset_ms - time.parse::<jiff::Timestamp>().unwrap().as_millisecond()) as f64 / 1e3;
        let samples = ecg["samples"].as_array().unwrap().iter().take_while(|sample| sample.is_number());
        before >= 3.0 && samples.count() as f64 / ecg["rate_hz"].as_f64().unwrap() >= before + 2.0
    });
    assert_eq!(ecg["simulated"], true);
}
