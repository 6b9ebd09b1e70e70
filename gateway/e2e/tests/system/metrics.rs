//! The gateway's `/metrics` and `/health`. `port` tests access control; `prometheus` tests the rules and dashboard.

mod port;
mod prometheus;

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use hospital::{Bed, Vitals, envelope::Content};
use protocol::time::UnixMillis;
use serde_json::{Value, json};

use crate::{
    storage,
    support::{
        AdjustableClock, TestHost, Ward,
        hospital::{Device, Hospital, now, vitals},
        mock_server::MockServer,
        program::WAIT_TIMEOUT,
    },
};

const SETTINGS: &str = "[metrics]\nlisten = '127.0.0.1:0'\n";
/// Gauge names, in the same order as a reading's values.
const GAUGES: [&str; 11] = [
    "heart_rate_bpm",
    "spo2_percent",
    "bp_systolic",
    "bp_diastolic",
    "respiratory_rate",
    "etco2",
    "fio2_percent",
    "temperature_celsius",
    "wbc_count",
    "lactate",
    "blood_glucose",
];
const BED: &str = r#"hospital="hospital_1",department="dept_1",ward="ward_1",patient="patient_1""#;

fn address(ward: &Ward) -> String {
    ward.gateway().all(&json!({"event": "listening"}))[0]["metrics"].as_str().unwrap().into()
}

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    stream
}

/// Sends an HTTP request and returns the status and body.
fn http_request(address: &str, request: &str, headers: &str) -> (u16, String) {
    let (mut stream, mut answer) = (connect(address), String::new());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
    // Ignore read errors: the server resets the connection if it did not read the whole request.
    stream.read_to_string(&mut answer).ok();
    (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.into())
}

fn get(address: &str, path: &str) -> (u16, String) {
    http_request(address, &format!("GET {path}"), &format!("Host: {address}"))
}

fn health(ward: &Ward) -> (u16, Value) {
    let (status, body) = get(&address(ward), "/health");
    (status, serde_json::from_str(&body).unwrap())
}

struct Page(String);

impl Page {
    fn of(ward: &Ward) -> Self {
        let (status, body) = get(&address(ward), "/metrics");
        assert_eq!(status, 200, "{body}");
        Self(body)
    }

    #[track_caller]
    fn has(&self, line: &str) -> &Self {
        let line = line.replace("BED", BED);
        assert!(self.0.lines().any(|found| found == line), "{line} is not in\n{}", self.0);
        self
    }

    fn series(&self, name: &str) -> usize {
        self.0.lines().filter(|line| line.split(['{', ' ']).next() == Some(name)).count()
    }
}

/// Starts a ward with metrics and an adjustable clock. Values stay current for 130 s, to tolerate a busy machine.
fn open(devices: &[&Device], more: &str) -> Option<(Hospital, AdjustableClock)> {
    let (clock, settings) = (AdjustableClock::new(), format!("interval = '30s'\n{SETTINGS}{more}"));
    Some((
        Hospital::with(devices, &settings, |options| {
            Some(Ward::launched(TestHost::new().with(&clock), &[], options))
        })?,
        clock,
    ))
}

/// Dates a reading `seconds` ahead, to match a gateway whose clock was advanced.
fn later(seconds: u64, vitals: Vitals) -> Vitals {
    Vitals { time: Some(UnixMillis(now().0 + seconds * 1_000)), ..vitals }
}

#[test]
fn series_show_only_current_values_and_no_names() {
    let device = Device::new(1);
    let Some((hospital, clock)) = open(&[&device], "") else { return };
    let ward = &hospital.ward;
    ward.cli_json(&["patient", "add", "Quokka", "--room", "Zanzibar", "--patient", "patient_1"]);
    hospital.publish_and_expect_stored("patient_1", device.sealed(&vitals(72)));
    let page = Page::of(ward);
    for (name, value) in GAUGES.iter().zip(vitals(72).values) {
        page.has(&format!("{name}{{BED}} {}", value.unwrap()));
    }
    assert_eq!(["anomaly_score", "vitalward_value_implausible"].map(|name| page.series(name)), [1, 0]);
    assert!(!["Quokka", "Zanzibar", "SIMULATED"].iter().any(|word| page.0.contains(word)), "{}", page.0);

    clock.set(0, 200);
    let page = Page::of(ward);
    page.has(r#"vitalward_bed{BED,state="lost"} 1"#);
    assert_eq!(GAUGES.map(|name| page.series(name)), [0; 11]);

    let mut lacking = later(200, vitals(25));
    (lacking.values[1], lacking.values[7]) = (None, Some(5.0));
    hospital.publish_and_expect_stored("patient_1", device.sealed(&lacking));
    let page = Page::of(ward);
    page.has("heart_rate_bpm{BED} 25")
        .has(r#"vitalward_rhythm{BED,rhythm="no_analysis"} 1"#)
        .has(r#"vitalward_value_implausible{BED,metric="temperature_celsius"} 1"#)
        .has(r#"vitalward_value_missing{BED,metric="spo2_percent"} 1"#);
    assert_eq!(["spo2_percent", "anomaly_score"].map(|name| page.series(name)), [0, 0]);

    ward.cli_json(&["patient", "standby", "patient_1", "--until", "2h"]);
    assert_eq!(Page::of(ward).has(r#"vitalward_bed{BED,state="standby"} 1"#).series("heart_rate_bpm"), 0);
    ward.cli_json(&["patient", "discharge", "patient_1", "--yes"]);
    assert!(!Page::of(ward).0.contains("patient="));
}

#[test]
fn wearable_series_are_labelled_simulated() {
    let ward = port::open(SETTINGS, &[]);
    let _patient = ward.pair("P001", &[]);
    let _wearable = ward.pair_wearable("Quokka", "P001", &["--speed", "20"]);
    let series = r#"heart_rate_bpm{hospital="unknown",department="unknown",ward="unknown",patient="P001",simulated="SIMULATED"} "#;
    let mut pages = (0..100).map(|_| {
        ward.gateway().wait(&json!({"event": "vitals"}));
        Page::of(&ward)
    });
    assert!(!pages.find(|page| page.0.contains(series)).unwrap().0.contains("Quokka"));
    assert_eq!(health(&ward).0, 200, "a gateway without a broker must be healthy");
}

#[test]
fn failures_are_counted_by_reason_with_bounded_series() {
    let device = Device::new(1);
    let Some((hospital, clock)) = open(&[&device], "") else { return };
    let good = device.sealed(&vitals(70));
    hospital.publish_and_expect_stored("patient_1", good.clone());
    Page::of(&hospital.ward).has("vitalward_messages_dropped_total 0");
    hospital.publish([
        good.clone(),
        good,
        Device::new(1).sealed(&vitals(1)),
        device.message(Content::Plain(vitals(1))),
    ]);
    hospital.publish((100..200).map(|n| Device::new(n).sealed(&vitals(1))));
    let moved = Device { bed: Bed::new("hospital_1", "Süd 2", "patient_1").unwrap(), ..device };
    hospital.publish_and_expect_stored("patient_1", moved.sealed(&vitals(71)));

    let page = Page::of(&hospital.ward);
    let own = moved.name();
    for (device, reason, count) in
        [(own, "replay", 2), (own, "auth_failed", 1), (own, "plain", 1), ("unknown", "unknown_device", 100)]
    {
        page.has(&format!(r#"decryption_failure_total{{device_id="{device}",reason="{reason}"}} {count}"#));
    }
    assert_eq!(page.series("decryption_failure_total"), 4);
    page.has(r#"decryption_success_total{device_id="hospital_1_patient_1"} 2"#)
        .has("encrypted_messages_total 5")
        .has("plain_messages_total 1")
        .has("vitalward_messages_dropped_total 104")
        .has("processing_latency_ms_count 2")
        .has("heart_rate_bpm{BED} 71");
    clock.set(0, 600);
    assert!(
        Page::of(&hospital.ward).0.contains(r#"ward="Süd 2""#),
        "the ward label must eventually follow the topic"
    );
}

#[test]
fn health_counts_beds_and_reports_a_lost_broker() {
    let devices: Vec<_> = (1..=60).map(Device::new).collect();
    let Some((mut hospital, _clock)) = open(&Vec::from_iter(&devices), "") else { return };
    hospital.publish(devices.iter().map(|device| device.sealed(&vitals(70))));
    for _ in &devices {
        hospital.ward.gateway().wait(&json!({"event": "vitals"}));
    }
    let page = Page::of(&hospital.ward);
    assert_eq!(["lactate", "decryption_success_total"].map(|name| page.series(name)), [60, 60]);
    let health_json = |status: &str, causes: &[&str]| json!({"status": status, "causes": causes, "warnings": ["no_backup"], "mqtt_connected": causes.is_empty(), "crypto_available": true, "active_patients": 60});
    assert_eq!(health(&hospital.ward), (200, health_json("healthy", &[])));
    hospital.broker.kill();
    hospital.ward.gateway().wait(&json!({"event": "mqtt", "connected": false}));
    assert_eq!(health(&hospital.ward), (503, health_json("unhealthy", &["broker_disconnected"])));
}

#[test]
fn failing_channel_and_missing_backup_are_warnings() {
    let (spot, ntfy) = (TestHost::new(), MockServer::<()>::start(|_, _| (500, json!({}))));
    let file = port::write(&spot, &format!("{SETTINGS}[ntfy]\nserver = '{}'", ntfy.url), "");
    let ward = Ward::launched(spot, &[], &["--config", &file]);
    ward.gateway().wait(&json!({"event": "channel", "step": "down"}));
    let (status, body) = health(&ward);
    assert_eq!((status, &body["warnings"]), (200, &json!(["channel_down", "no_backup"])));
    Page::of(&ward).has(r#"vitalward_channels_down{kind="ntfy"} 1"#).has("vitalward_alarms_unanswered 0");
    let disk = tempfile::tempdir().unwrap();
    ward.cli(&["backup", disk.path().to_str().unwrap()]).assert_exit(0, &[]);
    let page = Page::of(&ward);
    assert_eq!(
        page.has(r#"vitalward_warning{cause="no_backup"} 0"#).series("vitalward_backup_age_seconds"),
        1
    );
}

#[test]
fn health_reports_a_full_disk() {
    let spot = TestHost::new();
    let file = port::write(&spot, SETTINGS, "");
    let Some(ward) = storage::on_a_small_disk(spot, &["--config", &file]) else {
        return storage::skipped();
    };
    let _patient = ward.pair("P001", &[]);
    let _wearable = ward.pair_wearable("W1", "P001", &["--speed", "100"]);
    let _make_room = storage::fill(&ward);
    // A write that still fits in the write-ahead log makes storage look healthy briefly, so retry.
    while health(&ward).1["causes"] != json!(["storage_full"]) {
        ward.gateway().wait(&json!({"event": "storage", "health": "full"}));
    }
}
