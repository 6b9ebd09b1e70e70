//! Runs the manufacturers' conformance check against the simulated wearable.

use std::{process::Command, time::Duration};

use serde_json::{Value, json};
use wearable::agent::{self, DeviceConfig, Pairing};

use crate::support::{
    TestHost,
    program::{Program, path_of},
};

/// Starts `gateway check-device` on a free port, and returns it with its address and pairing code.
pub(crate) fn check_device(more: &[&str]) -> (Program, String, Pairing) {
    let mut command = Command::new(path_of("gateway"));
    command.args(["check-device", "--listen", "127.0.0.1:0", "--json"]).args(more);
    let checking = Program::start(command, None);
    let listening = checking.wait_for("the listening address", |line| line.get("listening").is_some());
    let code = listening["code"].as_str().unwrap().parse().unwrap();
    (checking, listening["listening"].as_str().unwrap().to_owned(), Pairing::Enter(code))
}

#[test]
fn simulated_wearable_passes_every_conformance_case() {
    let (checking, gateway, code) = check_device(&[]);
    // Only a device created by `wearable factory` accepts firmware images.
    let spot = TestHost::new();
    let at = |name: &str| spot.path().join(name).to_str().unwrap().to_owned();
    spot.run("wearable", &["firmware", "keygen", "--out", &at("maker")]).assert_exit(0, &[]);
    let line = ["factory", "--serial", "SN-1", "--key", &at("maker"), "--label", &at("label.svg")];
    let more = ["--data-dir", &at("wearable")];
    spot.run("wearable", &[&line[..], &more].concat()).assert_exit(0, &[]);
    let config = DeviceConfig {
        pairing: Some(code),
        // Retry quickly after a refused login; the default delay is one minute.
        refused_wait: Duration::from_millis(200),
        ..DeviceConfig::new("W001".parse().unwrap(), gateway, spot.path().join("wearable"))
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let device = runtime.block_on(async { agent::start(config) }).unwrap();
    let names = [
        "good",
        "wrong-key",
        "other-gateway",
        "other-suite",
        "old-reply",
        "unconfirmed",
        "silent",
        "refusal",
        "no-gateway",
        "oversize",
        "cut-short",
        "lost-ack",
        "two-acks",
        "future-ack",
        "twice-sent",
        "altered",
        "old-image",
    ];
    for name in names {
        let row = checking.wait(&json!({ "name": name }));
        assert_eq!(row["passed"], true, "{row}");
        if name == "old-image" {
            assert!(
                row["seen"].as_str().unwrap().contains("is not signed"),
                "the device must check the signature: {row}"
            );
        }
    }
    let output = checking.end();
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(output.lines.last().map(|line| &line["failed"]), Some(&Value::from(0)), "{output:?}");
    drop(device);
}
