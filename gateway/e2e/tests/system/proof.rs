//! Offline verification of alert receipts, and test broadcasts.

use std::{fs, path::PathBuf};

use serde_json::{Value, json};

use crate::support::{TestHost, Ward, until};

/// Saves the exact output of `gateway alerts export` to a file.
pub(crate) fn exported(ward: &Ward, id: &str) -> PathBuf {
    let export = || ward.spot.command("gateway", &["alerts", "export", id]).output().unwrap();
    // Retry, because a receipt is reported before it is stored and can be exported only afterwards.
    let output = until("the export succeeds", export, |output| output.status.success());
    let file = ward.spot.path().join(format!("{id}.jsonl"));
    fs::write(&file, output.stdout).unwrap();
    file
}

#[test]
fn receipts_verify_offline_with_the_key_fingerprint() {
    let mut ward = Ward::open();
    let [reader, other] = ["P001", "P002"].map(|id| ward.pair(id, &["--acknowledge"]));
    other.signal("TERM");
    other.end().assert_exit(0, &[]);
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P002"}));
    let (_, report) = ward.alert(&["Leave by the west stairs", "--wait", "1s"]);
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P001", "stage": "acknowledged"}));
    let key = ward.cli_json(&["status"])["alert_key"].as_str().unwrap().to_owned();
    let file = exported(&ward, &report["alert"].as_str().unwrap()[..13]);
    let listed = ward.cli(&["alerts"]).text();
    assert!(listed.contains("1 of 2 have read it"), "{listed}");
    drop(reader);
    ward.take_gateway().signal("TERM");

    let stranger = TestHost::new();
    let path = file.to_str().unwrap();
    let output = stranger.run("gateway", &["alerts", "verify", path, "--gateway-key", &key.to_uppercase()]);
    output.assert_exit(0, &[]);
    let text = output.text();
    for part in ["Leave by the west stairs", "1 of 2 have read it", "not read: P002", "PROVED"] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
    let output = stranger.run("gateway", &["alerts", "verify", path]);
    assert!(output.text().contains("Compare this key"), "{output:?}");
    let other_key = "0".repeat(32);
    let output = stranger.run("gateway", &["alerts", "verify", path, "--gateway-key", &other_key]);
    output.assert_exit(1, &["NOT PROVED", &key]);

    let mut lines: Vec<String> = fs::read_to_string(&file).unwrap().lines().map(str::to_owned).collect();
    lines[1] = lines[1].replacen("acknowledged", "acknowledgeD", 1);
    fs::write(&file, lines.join("\r\n")).unwrap();
    let output = stranger.run("gateway", &["alerts", "verify", path, "--gateway-key", &key, "--json"]);
    output.assert_exit(1, &["NOT PROVED", "P001"]);
    assert_eq!(output.json()["wrong"][0]["patient"], "P001");
}

#[test]
fn test_broadcast_reports_reach_and_is_hidden_from_patients() {
    let ward = Ward::open();
    let present = ward.pair("P001", &[]);
    ward.pair("P002", &[]).kill();
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P002"}));
    let output = ward.cli(&["drill", "--json"]);
    output.assert_exit(3, &[]);
    let drill = output.json();
    assert_eq!(
        (&drill["recipients"], &drill["reached"], &drill["recorded"]),
        (&json!(2), &json!(1), &json!(true))
    );
    assert_eq!(drill["missing"][0]["patient"], "P002");
    ward.gateway().wait(&json!({"event": "drill", "recipients": 2, "reached": 1}));
    let status = ward.cli_json(&["status"]);
    assert_eq!((&status["reach"]["patients"], &status["reach"]["proved"]), (&json!(2), &json!(1)));
    assert_eq!(status["last_drill"]["reached"], 1);
    let output = ward.cli(&["status"]).text();
    assert!(output.contains("1 of 2 reachable") && output.contains("last drill"), "{output}");

    let id = drill["drill"].as_str().unwrap();
    let file = exported(&ward, id);
    let output = ward.cli(&["alerts", "verify", file.to_str().unwrap(), "--json"]);
    output.assert_exit(0, &[]);
    assert_eq!((&output.json()["decrypted"], &output.json()["wrong"]), (&json!(1), &json!([])));

    // A later real alert must be the first one that the patient client shows.
    ward.alert(&["This is real", "--to", "P001"]);
    present.wait(&json!({"event": "alert", "text": "This is real"}));
    assert_eq!(present.all(&json!({"event": "alert"})).len(), 1);
    let events = present.all(&json!({}));
    assert!(events.iter().all(|line: &Value| !line.to_string().contains(id)), "{events:?}");
}
