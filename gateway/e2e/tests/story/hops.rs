//! Every hop from a patient to the clinic can be lost without a word: a program is killed, stands still, or its link is cut. Who is at
//! the other end notices within 10 s.

use std::{thread, time::Duration};

use serde_json::json;

use crate::support::{Program, Proxy, Ward, ward::in_group};

/// What is promised.
const NOTICED: Duration = Duration::from_secs(10);

/// How a program is lost to who is at the other end of `wire`.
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

/// A patient's program and a wearable, each with a wire of its own to the gateway.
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

/// The gateway is lost to a patient's program and to a wearable.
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

/// A patient's program and a wearable are lost to the gateway: two alarms, whose text a nurse understands.
fn the_gateway_notices(loss: Loss) {
    let home = Home::open();
    for (client, wire) in &home.clients {
        loss.of(client, wire);
    }
    // A computer has a grace period.
    for (condition, within) in [("no_data", NOTICED), ("computer_lost", NOTICED + Duration::from_secs(30))] {
        let alarm = json!({"event": "alarm", "patient": "P001", "condition": condition, "priority": "low", "step": "began"});
        home.ward.gateway().wait_within(within, &alarm);
    }
    let alarms = home.ward.ask(&["alarms"]);
    let said: Vec<&str> =
        alarms.as_array().unwrap().iter().map(|alarm| alarm["text"].as_str().unwrap()).collect();
    assert!(said.contains(&"no data") && said.contains(&"computer off"), "{alarms}");
}

#[test]
fn the_gateway_notices_that_a_patient_s_programs_were_killed() {
    the_gateway_notices(Loss::Killed);
}

#[test]
fn the_gateway_notices_that_a_patient_s_programs_stand_still() {
    the_gateway_notices(Loss::Stopped);
}

#[test]
fn the_gateway_notices_that_a_patient_s_links_are_cut() {
    the_gateway_notices(Loss::Cut);
}

#[test]
fn a_patient_without_monitoring_calls_somebody_after_the_time_that_was_set_and_not_before() {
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
fn a_patient_and_a_wearable_notice_that_the_gateway_was_killed() {
    both_notice(Loss::Killed);
}

#[test]
fn a_patient_and_a_wearable_notice_that_the_gateway_stands_still() {
    both_notice(Loss::Stopped);
}

#[test]
fn a_patient_and_a_wearable_notice_that_their_link_to_the_gateway_is_cut() {
    both_notice(Loss::Cut);
}
