//! Gateway and clients must detect within 10 s that their peer was killed, frozen or cut off.

use std::{thread, time::Duration};

use serde_json::json;

use crate::support::{Program, Proxy, Ward, ward::wait_for_group_key};

/// The documented limit for detecting a lost peer.
const DETECTION_LIMIT: Duration = Duration::from_secs(10);

/// A patient client and a wearable, each connected to the gateway through its own proxy.
struct Home {
    ward: Ward,
    clients: [(Program, Proxy); 2],
}

impl Home {
    fn open() -> Self {
        let ward = Ward::open();
        let client = |program, name: [&str; 2], port: &str, code: &str| {
            let wire = Proxy::to(port);
            let address = wire.address();
            let line =
                [&name[..], &["--gateway", &address, "--headless", "--create", "--pair", code]].concat();
            (ward.spot.start(program, &line), wire)
        };
        let code = ward.code(&["--patient", "P001"]);
        let patient = client("patient", ["--id", "P001"], &ward.patients, &code);
        wait_for_group_key(&patient.0);
        let code = ward.code(&["--wearable", "--patient", "P001"]);
        let wearable = client("wearable", ["--name", "W001"], &ward.wearables, &code);
        wearable.0.wait(&json!({"event": "acknowledged"}));
        Self { ward, clients: [patient, wearable] }
    }
}

/// Asserts that the patient client and the wearable both detect the loss of the gateway.
fn assert_clients_detect(home: &Home) {
    thread::scope(|scope| {
        for (client, _) in &home.clients {
            scope.spawn(|| client.wait_within(DETECTION_LIMIT, &json!({"event": "disconnected"})));
        }
    });
}

/// Asserts that the gateway detects the loss of both clients. The ward's tests cover the patient client's later alarm.
fn assert_gateway_detects(home: &Home) {
    for event in [
        json!({"event": "alarm", "patient": "P001", "condition": "no_data", "priority": "low", "step": "began"}),
        json!({"event": "disconnected", "client": "P001", "on_purpose": false}),
    ] {
        home.ward.gateway().wait_within(DETECTION_LIMIT, &event);
    }
    let alarms = home.ward.cli_json(&["alarms"]);
    assert!(alarms.as_array().unwrap().iter().any(|alarm| alarm["text"] == "no data"), "{alarms}");
}

#[test]
fn killed_clients_raise_an_alarm_that_becomes_urgent_after_the_configured_time() {
    let home = Home::open();
    home.ward.cli_json(&["alarm", "times", "--no-data", "8s"]);
    home.clients.iter().for_each(|(client, _)| client.signal("KILL"));
    assert_gateway_detects(&home);
    let worse = json!({"event": "alarm", "condition": "no_data", "step": "worse"});
    assert_eq!(home.ward.gateway().wait(&worse)["priority"], "high");
    home.ward.gateway().wait(&json!({"event": "alarm", "condition": "no_data", "with": "everybody"}));
}

#[test]
fn gateway_detects_frozen_clients() {
    let home = Home::open();
    home.clients.iter().for_each(|(client, _)| client.signal("STOP"));
    assert_gateway_detects(&home);
}

#[test]
fn both_ends_detect_a_cut_link() {
    let home = Home::open();
    home.clients.iter().for_each(|(_, wire)| wire.cut());
    thread::scope(|scope| {
        scope.spawn(|| assert_clients_detect(&home));
        assert_gateway_detects(&home);
    });
}

#[test]
fn clients_detect_a_killed_or_frozen_gateway() {
    for signal in ["KILL", "STOP"] {
        let home = Home::open();
        home.ward.gateway().signal(signal);
        assert_clients_detect(&home);
    }
}
