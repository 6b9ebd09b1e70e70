//! Broadcasts to many patients: every connected client must receive every alert.

use std::{collections::BTreeMap, time::Duration};

use gateway_console::client::Client;
use gateway_model::{
    request::Request,
    view::{AlertReport, OfferView},
};
use patient::{
    agent::{Agent, AgentConfig, AgentEvent},
    link::LinkSettings,
    store::StoreLocation,
};
use serde_json::json;
use tokio::{sync::mpsc, time::timeout};

use crate::support::{Ward, program::WAIT_TIMEOUT};

/// Sends alerts as fast as the gateway accepts them, without waiting for receipts.
pub(crate) fn raise_alerts(ward: &Ward, alerts: Vec<(String, Option<String>)>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut client = Client::connect(&ward.folder()).await.unwrap();
        for (text, to) in alerts {
            let to = to.map(|to| vec![to]);
            let request = Request::Alert {
                text,
                to,
                wait_ms: 0,
                expires_ms: 86_400_000,
                cancels: None,
                message: false,
            };
            let _report: AlertReport =
                timeout(WAIT_TIMEOUT, client.request(&request)).await.unwrap().unwrap();
        }
    });
}

#[test]
fn ten_patients_receive_every_broadcast() {
    let ward = Ward::open();
    let patients: Vec<_> = (0..10).map(|n| ward.pair(&format!("P{n:03}"), &["--acknowledge"])).collect();
    for text in ["One", "Two", "Three"] {
        let (exit, report) = ward.alert(&[text]);
        assert_eq!(
            (exit, &report["recipients"], &report["decrypted"]),
            (0, &json!(10), &json!(10)),
            "{report:#}"
        );
    }
    for patient in &patients {
        for text in ["One", "Two", "Three"] {
            let alert = patient.wait(&json!({"event": "alert", "text": text}));
            patient.wait(&json!({"event": "acknowledged", "alert": alert["alert"]}));
        }
        assert_eq!(patient.all(&json!({"event": "alert"})).len(), 3);
    }
    let ids = |alert: &serde_json::Value| alert["acknowledged"].as_u64();
    ward.gateway().wait_until("30 acknowledgements", |lines| {
        let all = lines.iter().filter(|line| line["event"] == "receipt" && line["stage"] == "acknowledged");
        (all.count() == 30).then_some(())
    });
    assert!(ward.cli_json(&["alerts"]).as_array().unwrap().iter().all(|alert| ids(alert) == Some(10)));
}

/// A patient agent's index and the alert text that it received. `None` signals that it received the group key.
type AgentReport = (usize, Option<String>);

#[test]
fn a_hundred_patients_receive_every_broadcast() {
    const COUNT: usize = 100;
    let ward = Ward::open();
    let homes = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let (sender, mut receiver) = mpsc::channel::<AgentReport>(1_024);
    // The patient agents run in this process; other tests cover the full program.
    let commands = runtime.block_on(async {
        let mut control = Client::connect(&ward.folder()).await.unwrap();
        let mut commands = Vec::new();
        for number in 0..COUNT {
            let request = Request::Pair {
                kind: "patient".into(),
                patient: format!("P{number:03}"),
                replace: false,
                code: None,
                network: None,
                valid_ms: None,
            };
            let offer: OfferView = control.request(&request).await.unwrap();
            let config = AgentConfig {
                id: None,
                doctor: Some("D001".parse().unwrap()),
                code: Some(offer.code.parse().unwrap()),
                asks_for_code: false,
                acknowledges: false,
            };
            let place = StoreLocation::Folder(homes.path().join(&offer.patient));
            let (mut handle, _task) = Agent::start(config, place, LinkSettings::to(ward.patients.clone()));
            commands.push(handle.commands);
            let sender = sender.clone();
            tokio::spawn(async move {
                let mut in_group = false;
                while let Some(event) = handle.events.recv().await {
                    let news = match event {
                        AgentEvent::Group(_) if !in_group => {
                            in_group = true;
                            None
                        }
                        AgentEvent::Alert(alert) => Some(alert.text),
                        AgentEvent::Stopped { message } => panic!("P{number:03} stopped: {message}"),
                        _ => continue,
                    };
                    sender.send((number, news)).await.unwrap();
                }
            });
        }
        commands
    });
    let mut next =
        || runtime.block_on(async { timeout(2 * WAIT_TIMEOUT, receiver.recv()).await }).ok().flatten();
    let mut members = 0;
    while members < COUNT {
        let (_, news) = next().unwrap_or_else(|| panic!("only {members} of {COUNT} logged in"));
        assert_eq!(news, None, "nothing has been sent yet");
        members += 1;
    }
    for text in ["First", "Second", "Third"] {
        let (exit, report) = ward.alert(&[text, "--wait", "30s"]);
        assert_eq!((exit, &report["recipients"], &report["decrypted"]), (0, &json!(COUNT), &json!(COUNT)));
        assert_eq!(report["missing"], json!([]));
    }
    let mut alerts: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for _ in 0..3 * COUNT {
        let (number, text) = next().expect("every alert is shown");
        alerts.entry(number).or_default().extend(text);
    }
    assert_eq!(alerts.len(), COUNT);
    assert!(alerts.values().all(|texts| texts == &["First", "Second", "Third"]), "{alerts:?}");
    drop(commands);
    runtime.shutdown_timeout(Duration::from_secs(2));
}
