//! Tests the `demo` program as a user or script runs it, and its library as other tests use it.
#![allow(clippy::unwrap_used, reason = "clippy.toml allows unwrap in tests, but not in their helpers")]

use std::{
    process::{Command, Output},
    time::Duration,
};

use demo::Ward;
use serde_json::Value;

fn demo(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_demo")).args(arguments).env_remove("VITALWARD_LOG").output().unwrap()
}

fn events(output: &Output) -> Vec<Value> {
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn count(events: &[Value], of: impl Fn(&Value) -> bool) -> usize {
    events.iter().filter(|event| of(event)).count()
}

#[test]
fn patients_pair_send_vitals_and_receive_a_broadcast() {
    let output = demo(&["--seconds", "6", "--json"]);
    let events = events(&output);
    let is = |event: &Value, from: &str, name: &str| event["from"] == from && event["event"] == name;
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{:?}\n{stdout}", output.status);
    assert!(events.iter().all(|event| event["simulated"] == true && event["at_ms"].is_u64()), "{stdout}");

    for number in 1..=3 {
        let (patient, wearable) = (format!("P00{number}"), format!("W00{number}"));
        for client in [&patient, &wearable] {
            assert_eq!(count(&events, |e| is(e, client, "paired")), 1, "{client}\n{stdout}");
            assert_eq!(count(&events, |e| is(e, client, "session")), 1, "{client}\n{stdout}");
        }
        let vitals = |e: &Value| is(e, "gateway", "vitals") && e["patient"] == *patient;
        assert!(count(&events, vitals) >= 2, "{patient}\n{stdout}");
        assert_eq!(count(&events, |e| is(e, &patient, "alert")), 1, "{patient}\n{stdout}");
        for stage in ["decrypted", "acknowledged"] {
            let receipt =
                |e: &Value| is(e, "gateway", "receipt") && e["patient"] == *patient && e["stage"] == stage;
            assert_eq!(count(&events, receipt), 1, "{patient} {stage}\n{stdout}");
        }
    }
    let hybrid =
        |e: &Value| is(e, "gateway", "session") && e["kind"] == "patient" && e["post_quantum"] == true;
    assert_eq!(count(&events, hybrid), 3, "{stdout}");

    let summary = events.last().unwrap();
    assert!(is(summary, "demo", "summary"), "{summary}");
    assert_eq!((&summary["ok"], &summary["interrupted"]), (&true.into(), &false.into()), "{summary}");
    for field in ["recipients", "decrypted", "acknowledged"] {
        assert_eq!(summary[field], 3, "{field} {summary}");
    }
    let samples = &summary["samples"];
    assert_eq!((&samples["lost"], &samples["twice"]), (&0.into(), &0.into()), "{summary}");
    assert!(samples["stored"].as_u64() >= Some(6), "{summary}");
    let folder = events.iter().find(|e| is(e, "gateway", "listening")).unwrap()["data_dir"].as_str().unwrap();
    assert!(!std::path::Path::new(folder).exists(), "{folder} is left behind");
}

#[test]
fn offline_patient_receives_the_alert_after_reconnecting() {
    let output = demo(&["--seconds", "14", "--patients", "2"]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{:?}\n{stdout}", output.status);
    for sentence in [
        "SIMULATED",
        "P001 logged in: ElGamal signatures verified both ways, TLS with post-quantum key exchange",
        "2 of 2 received the alert, 2 read it",
        "1 of 2 received the alert, 1 read it; missing: P002",
        "P002 reconnected automatically",
        "P002 received the missed alert",
        "none lost, none duplicated",
        "All checks passed.",
    ] {
        assert!(stdout.contains(sentence), "{sentence:?} in\n{stdout}");
    }
    assert!(!stdout.contains("TROUBLE"), "{stdout}");
}

#[test]
fn second_nurse_accepts_the_escalated_asystole_alarm() {
    let output = demo(&["--seconds", "20", "--patients", "2"]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{:?}\n{stdout}", output.status);
    let steps = [
        "ALARM: NO HEARTBEAT",
        "Nurse A was called to the alarm",
        "Nurse A escalated the alarm",
        "Nurse B was called to the alarm",
        "Nurse B accepted the alarm",
    ];
    let mut rest = &*stdout;
    for step in steps {
        let at = rest
            .find(step)
            .unwrap_or_else(|| panic!("{step:?} is not there, or not in this order:\n{stdout}"));
        rest = &rest[at..];
    }
}

#[test]
fn usage_error_exits_with_64_and_help_with_0() {
    assert_eq!(demo(&["--patients", "0"]).status.code(), Some(64));
    let help = demo(&["--help"]);
    assert_eq!(help.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&help.stdout).contains("Not a medical device"));
}

#[test]
fn missing_temporary_directory_suggests_tmpdir() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_demo"));
    let output = command.args(["--seconds", "3"]).env("TMPDIR", "/nonexistent").output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && stderr.contains("set TMPDIR"), "{:?} {stderr}", output.status);
}

#[tokio::test(flavor = "multi_thread")]
async fn ward_delivers_alerts_and_removes_its_data_on_stop() {
    let ward = Ward::start(2).await.unwrap();
    let folder = ward.data_dir().to_owned();
    let report = ward.broadcast("Please come to the desk.", Duration::from_secs(30)).await.unwrap();
    assert_eq!((report.recipients, report.decrypted, report.missing.len()), (2, 2, 0));
    let report = ward.count(&report.alert, Duration::from_secs(30)).await.unwrap();
    assert_eq!(report.acknowledged, 2);
    // Wearables store no samples before pairing, so wait for the first one.
    for bed in ward.beds() {
        bed.wearable.state.clone().wait_for(|state| state.taken.0 > 0).await.unwrap();
    }
    let stocks = ward.stop().await.unwrap();
    assert_eq!(stocks.len(), 2);
    assert!(stocks.iter().all(|stock| stock.lost == 0 && stock.twice == 0 && stock.stored > 0), "{stocks:?}");
    assert!(!folder.exists());
}
