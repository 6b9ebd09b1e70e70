//! Gateway crashes and clean shutdowns: acknowledged data survives exactly once, and clients reconnect automatically.

use std::{collections::BTreeMap, time::Duration};

use host::Clock;
use serde_json::{Value, json};

use crate::{
    support::{Program, Ward, ward::wait_for_group_key},
    vitals::{acknowledged, has_no_gap, more_acknowledgements, numbers},
};

/// Time limit from restarting the gateway until all clients have reconnected.
const RECONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Waits until a program has opened `count` sessions in total.
#[track_caller]
fn wait_for_sessions(program: &Program, count: usize) {
    program.wait_until("another session", |lines| {
        (lines.iter().filter(|line| line["event"] == "session").count() >= count).then_some(())
    });
}

#[test]
fn crash_under_load_loses_no_acknowledged_data() {
    let mut ward = Ward::open();
    let patients = ["P001", "P002", "P003"].map(|id| ward.pair(id, &["--acknowledge"]));
    let wearables = [("W1", "P001"), ("W2", "P002")]
        .map(|(name, patient)| ward.pair_wearable(name, patient, &["--speed", "40"]));
    let mut promised: BTreeMap<String, u64> = BTreeMap::new();
    let clock = Clock::start();
    for round in 0..3 {
        for wearable in &wearables {
            more_acknowledgements(wearable, 2);
        }
        // Kill the gateway while broadcasts are being delivered.
        let broadcasts: Vec<_> = (0..4)
            .map(|n| {
                let text = format!("Round {round}, number {n}");
                ward.spot.start("gateway", &["alert", &text, "--yes", "--json", "--wait", "5s"])
            })
            .collect();
        ward.gateway().wait_until("receipts of this round", |lines| {
            (lines.iter().filter(|line| line["event"] == "receipt").count() >= 3).then_some(())
        });
        ward.take_gateway().kill();
        for broadcast in broadcasts {
            let output = broadcast.end();
            if let Some(report) = output.lines.first() {
                let decrypted = report["decrypted"].as_u64().unwrap();
                promised.insert(report["alert"].as_str().unwrap().to_owned(), decrypted);
            } else {
                // The command started after the kill, or lost its connection.
                output.assert_exit(69, &["gateway: "]);
            }
        }
        let down = clock.now().mono;
        ward.start();
        for client in patients.iter().chain(&wearables) {
            wait_for_sessions(client, round + 2);
        }
        let out = clock.now().mono.since(down);
        assert!(out < RECONNECT_LIMIT, "back in service after {out:?}");
        let stored: BTreeMap<String, u64> = ward
            .cli_json(&["alerts", "--last", "100"])
            .as_array()
            .unwrap()
            .iter()
            .map(|alert| (alert["alert"].as_str().unwrap().to_owned(), alert["decrypted"].as_u64().unwrap()))
            .collect();
        for (alert, decrypted) in &promised {
            assert!(
                stored.get(alert) >= Some(decrypted),
                "{alert} with {decrypted} receipts is missing from {stored:?}"
            );
        }
    }
    for wearable in &wearables {
        more_acknowledgements(wearable, 3);
    }
    let (exit, report) = ward.alert(&["The end"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(3)));

    for (wearable, patient) in wearables.into_iter().zip(["P001", "P002"]) {
        wearable.signal("TERM");
        let output = wearable.end();
        output.assert_exit(0, &[]);
        let stored = ward.cli_json(&["vitals", "--patient", patient, "--last", "100000"]);
        assert!(has_no_gap(&stored) >= acknowledged(&output.lines));
    }
    // Every stored alert must be shown to each patient exactly once, and have all its receipts.
    let recorded = ward.cli_json(&["alerts", "--last", "100"]);
    for patient in &patients {
        for alert in recorded.as_array().unwrap() {
            patient.wait(&json!({"event": "alert", "alert": alert["alert"], "repeated": false}));
        }
        let new = patient.all(&json!({"event": "alert", "repeated": false}));
        assert_eq!(new.len(), recorded.as_array().unwrap().len(), "nothing is shown twice");
    }
    ward.cli(&["alert", "Receipts?", "--yes"]).assert_exit(0, &[]);
    let missing: Vec<&Value> =
        recorded.as_array().unwrap().iter().filter(|alert| alert["missing"] != json!([])).collect();
    for alert in missing {
        // A receipt was still in transit at the first query, so query again.
        let id = &alert["alert"];
        let now = ward.cli_json(&["alerts", "--last", "100"]);
        let now = now.as_array().unwrap().iter().find(|alert| alert["alert"] == *id).unwrap().clone();
        assert_eq!(now["decrypted"], 3, "{now:#}");
    }
}

#[test]
fn sessions_resume_after_a_crash() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    more_acknowledgements(&wearable, 1);
    ward.crash_and_restart();
    for client in [&patient, &wearable] {
        client.wait(&json!({"event": "session", "resumed": true}));
    }
    ward.gateway().wait(&json!({"event": "session", "client": "P001", "resumed": true}));
    patient.wait(&json!({"event": "group"}));
    let (exit, _) = ward.alert(&["We are back"]);
    assert_eq!(exit, 0);
    more_acknowledgements(&wearable, 1);
}

#[test]
fn alert_for_offline_patient_survives_a_crash() {
    let mut ward = Ward::open();
    ward.pair("P001", &[]).kill();
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P001"}));
    let (exit, report) = ward.alert(&["Remember me", "--wait", "0ms"]);
    assert_eq!((exit, report["missing"].as_array().unwrap().len()), (3, 1));
    // The command can return before the alert is stored, so wait for the journal before crashing.
    ward.wait_for_journal(&json!({"event": "alert"}));
    ward.crash_and_restart();
    let patient = ward.patient("P001", &["--acknowledge"]);
    let alert = patient.wait(&json!({"event": "alert", "text": "Remember me", "repeated": false}));
    assert_eq!(alert["alert"], report["alert"]);
    ward.gateway().wait(&json!({"event": "receipt", "patient": "P001", "stage": "acknowledged"}));
    let now = &ward.cli_json(&["alerts"])[0];
    assert_eq!(
        (&now["decrypted"], &now["acknowledged"], &now["missing"]),
        (&json!(1), &json!(1), &json!([]))
    );
}

#[test]
fn clean_shutdown_notifies_clients_and_they_reconnect() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "10"]);
    more_acknowledgements(&wearable, 1);
    ward.gateway().signal("TERM");
    let output = ward.take_gateway().end();
    output.assert_exit(0, &[]);
    assert!(output.lines.contains(&json!({"event": "stopping"})), "{output:?}");
    for client in [&patient, &wearable] {
        let gone = client.wait(&json!({"event": "disconnected"}));
        assert!(gone["reason"].as_str().unwrap().contains("shut"), "{gone}");
    }
    ward.cli(&["status"]).assert_exit(69, &["start one with"]);
    ward.start();
    wait_for_group_key(&patient);
    wait_for_sessions(&patient, 2);
    wait_for_sessions(&wearable, 2);
    let (exit, _) = ward.alert(&["Good morning"]);
    assert_eq!(exit, 0);
    more_acknowledgements(&wearable, 1);
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    has_no_gap(&stored);
    assert!(!numbers(&stored).is_empty());
    // Ctrl-C also causes a clean shutdown.
    ward.gateway().signal("INT");
    ward.take_gateway().end().assert_exit(0, &[]);
}

#[test]
fn data_survives_crash_and_clean_shutdown() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    ward.pair_wearable("W1", "P001", &["--samples", "30", "--speed", "0"]).end().assert_exit(0, &[]);
    ward.alert(&["Written down"]);
    ward.wait_for_journal(&json!({"event": "receipt"}));
    let lists = |ward: &Ward| {
        let alert = ward.cli_json(&["alerts"])[0].clone();
        let fields = ["alert", "text", "created", "expires", "recipients", "decrypted"];
        let alert: Vec<Value> = fields.iter().map(|field| alert[field].clone()).collect();
        let vitals = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100"]);
        let wearable = ward.cli_json(&["wearables"])[0]["id"].clone();
        (alert, vitals, wearable, ward.cli_json(&["patients"])[0]["id"].clone())
    };
    let before = lists(&ward);
    assert_eq!(before.1.as_array().unwrap().len(), 30);
    ward.crash_and_restart();
    assert_eq!(lists(&ward), before);
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    ward.start();
    assert_eq!(lists(&ward), before);
    wait_for_sessions(&patient, 2);
}
