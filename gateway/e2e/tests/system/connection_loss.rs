//! Gateway and clients must detect within 10 s that their peer was killed, frozen or cut off.

use std::{thread, time::Duration};

use serde_json::json;

use crate::support::{Program, Proxy, Ward, ward::wait_for_group_key};

/// The documented limit for detecting a lost peer.
const DETECTION_LIMIT: Duration = Duration::from_secs(10);

/// The ways in which a peer can be lost.
#[derive(Debug, Clone, Copy)]
enum Loss {
    Killed,
    Stopped,
    Cut,
}

impl Loss {
    fn inject(self, program: &Program, wire: &Proxy) {
        match self {
            Self::Killed => program.signal("KILL"),
            Self::Stopped => program.signal("STOP"),
            Self::Cut => wire.cut(),
        }
    }
}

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
fn assert_clients_detect(loss: Loss) {
    let home = Home::open();
    for (_, wire) in &home.clients {
        loss.inject(home.ward.gateway(), wire);
    }
    thread::scope(|scope| {
        for (client, _) in &home.clients {
            scope.spawn(|| client.wait_within(DETECTION_LIMIT, &json!({"event": "disconnected"})));
        }
    });
}

/// Asserts that losing the patient client and the wearable raises an alarm for each.
fn assert_gateway_detects(loss: Loss) {
    let home = Home::open();
    for (client, wire) in &home.clients {
        loss.inject(client, wire);
    }
    // The alarm for an offline patient client has a 30 s grace period.
    for (condition, within) in
        [("no_data", DETECTION_LIMIT), ("computer_lost", DETECTION_LIMIT + Duration::from_secs(30))]
    {
        let alarm = json!({"event": "alarm", "patient": "P001", "condition": condition, "priority": "low", "step": "began"});
        home.ward.gateway().wait_within(within, &alarm);
    }
    let alarms = home.ward.cli_json(&["alarms"]);
    let texts: Vec<&str> =
        alarms.as_array().unwrap().iter().map(|alarm| alarm["text"].as_str().unwrap()).collect();
    assert!(texts.contains(&"no data") && texts.contains(&"app offline"), "{alarms}");
}

#[test]
fn gateway_detects_killed_clients() {
    assert_gateway_detects(Loss::Killed);
}

#[test]
fn gateway_detects_frozen_clients() {
    assert_gateway_detects(Loss::Stopped);
}

#[test]
fn gateway_detects_cut_links() {
    assert_gateway_detects(Loss::Cut);
}

#[test]
fn no_data_alarm_becomes_urgent_after_the_configured_time() {
    let home = Home::open();
    home.ward.cli_json(&["alarm", "times", "--no-data", "8s"]);
    let (wearable, wire) = &home.clients[1];
    Loss::Killed.inject(wearable, wire);
    let no_data = |step| json!({"event": "alarm", "condition": "no_data", "step": step});
    assert_eq!(home.ward.gateway().wait(&no_data("began"))["priority"], "low");
    assert_eq!(home.ward.gateway().wait(&no_data("worse"))["priority"], "high");
    home.ward.gateway().wait(&json!({"event": "alarm", "condition": "no_data", "with": "everybody"}));
}

#[test]
fn clients_detect_a_killed_gateway() {
    assert_clients_detect(Loss::Killed);
}

#[test]
fn clients_detect_a_frozen_gateway() {
    assert_clients_detect(Loss::Stopped);
}

#[test]
fn clients_detect_a_cut_link() {
    assert_clients_detect(Loss::Cut);
}
