//! Gateway and clients must detect within 10 s that their peer was killed, frozen or cut off.

use std::{thread, time::Duration};

use serde_json::json;

use crate::support::{Program, Proxy, Ward, ward::in_group};

/// The documented limit for detecting a lost peer.
const NOTICED: Duration = Duration::from_secs(10);

/// The ways in which a peer can be lost.
#[derive(Debug, Clone, Copy)]
enum Loss {
    Killed,
    Stopped,
    Cut,
}

impl Loss {
    fn of(self, program: &Program, wire: &Proxy) {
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
        in_group(&patient.0);
        let code = ward.code(&["--wearable", "--patient", "P001"]);
        let wearable = client("wearable", ["--name", "W001"], &ward.wearables, &code);
        wearable.0.wait(&json!({"event": "acknowledged"}));
        Self { ward, clients: [patient, wearable] }
    }
}

/// Asserts that the patient client and the wearable both detect the loss of the gateway.
fn both_notice(loss: Loss) {
    let home = Home::open();
    for (_, wire) in &home.clients {
        loss.of(home.ward.gateway(), wire);
    }
    thread::scope(|scope| {
        for (client, _) in &home.clients {
            scope.spawn(|| client.wait_within(NOTICED, &json!({"event": "disconnected"})));
        }
    });
}

/// Asserts that losing the patient client and the wearable raises an alarm for each.
fn the_gateway_notices(loss: Loss) {
    let home = Home::open();
    for (client, wire) in &home.clients {
        loss.of(client, wire);
    }
    // The alarm for an offline patient client has a 30 s grace period.
    for (condition, within) in [("no_data", NOTICED), ("computer_lost", NOTICED + Duration::from_secs(30))] {
        let alarm = json!({"event": "alarm", "patient": "P001", "condition": condition, "priority": "low", "step": "began"});
        home.ward.gateway().wait_within(within, &alarm);
    }
    let alarms = home.ward.ask(&["alarms"]);
    let said: Vec<&str> =
        alarms.as_array().unwrap().iter().map(|alarm| alarm["text"].as_str().unwrap()).collect();
    assert!(said.contains(&"no data") && said.contains(&"app offline"), "{alarms}");
}

#[test]
fn gateway_detects_killed_clients() {
    the_gateway_notices(Loss::Killed);
}

#[test]
fn gateway_detects_frozen_clients() {
    the_gateway_notices(Loss::Stopped);
}

#[test]
fn gateway_detects_cut_links() {
    the_gateway_notices(Loss::Cut);
}

#[test]
fn no_data_alarm_becomes_urgent_after_the_configured_time() {
    let home = Home::open();
    home.ward.ask(&["alarm", "times", "--no-data", "8s"]);
    let (wearable, wire) = &home.clients[1];
    Loss::Killed.of(wearable, wire);
    let no_data = |step| json!({"event": "alarm", "condition": "no_data", "step": step});
    assert_eq!(home.ward.gateway().wait(&no_data("began"))["priority"], "low");
    assert_eq!(home.ward.gateway().wait(&no_data("worse"))["priority"], "high");
    home.ward.gateway().wait(&json!({"event": "alarm", "condition": "no_data", "with": "everybody"}));
}

#[test]
fn clients_detect_a_killed_gateway() {
    both_notice(Loss::Killed);
}

#[test]
fn clients_detect_a_frozen_gateway() {
    both_notice(Loss::Stopped);
}

#[test]
fn clients_detect_a_cut_link() {
    both_notice(Loss::Cut);
}
