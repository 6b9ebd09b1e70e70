//! MQTT monitors that send through a real broker.

use hospital::{Bed, Vitals, envelope::Content};
use protocol::time::UnixMillis;
use serde_json::{Value, json};

use crate::storage::{fill_while, namespace, on_a_small_disk, skipped};
use crate::support::{
    TestHost, Ward,
    hospital::{Device, Hospital, TLS_LISTENER, now, vitals},
};

fn value<'a>(sample: &'a Value, name: &str) -> &'a Value {
    sample["quantities"].as_array().unwrap().iter().find(|quantity| quantity["name"] == name).unwrap()
}

/// Returns the heart rates of the patient's stored samples, oldest first.
fn heart_rates(ward: &Ward, patient: &str) -> Vec<f64> {
    let mut stored = ward.cli_json(&["vitals", patient, "--last", "5000"]).as_array().unwrap().clone();
    stored.sort_by_key(|sample| sample["seq"].as_u64());
    stored.iter().map(|sample| value(sample, "heart rate")["value"].as_f64().unwrap()).collect()
}

fn status_warnings(ward: &Ward) -> String {
    ward.cli_json(&["status"])["worries"].to_string()
}

#[test]
fn encrypted_reading_admits_patient_and_stores_all_values() {
    let device = Device::new(1);
    let Some(mut hospital) = Hospital::open(&[&device], "", &[]) else { return };
    let capture = hospital.broker.subscribe("#");
    hospital.publish_and_expect_stored("patient_1", device.sealed(&vitals(72)));
    let sample = &hospital.ward.cli_json(&["vitals", "patient_1"])[0];
    let names = ["systolic pressure", "mean pressure", "EtCO2", "FiO2", "white cells", "lactate", "glucose"];
    assert_eq!(
        names.map(|name| value(sample, name)["text"].clone()),
        ["120", "92", "38", "21", "7.2", "1.1", "95"]
    );
    let bed = &hospital.ward.cli_json(&["patients"])[0];
    assert_eq!(
        (&bed["name"], &bed["vitals_current"], &sample["origin"]),
        (&Value::Null, &json!(true), &Value::Null)
    );
    assert!(!capture.until("ciphertext").concat().contains("heart_rate"));

    let mut lacking = vitals(73);
    lacking.values[9] = None;
    let stored = hospital.publish_and_expect_stored("patient_1", device.sealed(&lacking));
    assert_eq!(value(&stored["sample"], "anomaly score")["reason"], "no score");
    hospital.ward.cli_json(&["patient", "add", "NAME", "--patient", "patient_1"]);

    hospital.ward.gateway().signal("TERM");
    let lines = [
        "Decrypted vitals from hospital_1_patient_1 | Patient: patient_1",
        "encrypted | hospital_1_patient_1 | Score: ",
    ];
    hospital.ward.take_gateway().end().assert_exit(0, &lines);
}

#[test]
fn invalid_messages_are_dropped_counted_and_journalled() {
    let (device, other) = (Device::new(1), Device::new(2));
    let Some(hospital) = Hospital::open(&[&device, &other], "", &[]) else { return };
    let good = device.sealed(&vitals(70));
    hospital.publish_and_expect_stored("patient_1", good.clone());
    let wrong = [
        ("malformed", (good.0.clone(), "x".repeat(3 << 20))),
        ("unknown_device", Device::new(3).sealed(&vitals(1))),
        ("mismatch", (other.bed.topic(), good.1.clone())),
        ("auth_failed", Device::new(1).sealed(&vitals(1))),
        ("replay", good.clone()),
        ("no_vitals", device.sealed(&Vitals::default())),
        ("plain", device.message(Content::Plain(vitals(1)))),
    ];
    for (reason, message) in &wrong {
        assert_eq!(hospital.publish_and_expect_dropped(reason, message.clone())["count"], 1);
    }
    hospital.publish([(good.0, "x".repeat(70_000))]);
    hospital.publish(wrong[1..].iter().cycle().take(6_000).map(|(_, message)| message.clone()));
    hospital.publish_and_expect_stored("patient_1", device.sealed(&vitals(71)));

    let ward = &hospital.ward;
    assert_eq!(heart_rates(ward, "patient_1"), [70.0, 71.0]);
    let status = ward.cli_json(&["status"]);
    let counts: Vec<_> =
        status["hospital"]["dropped"].as_array().unwrap().iter().map(|one| one["count"].clone()).collect();
    assert_eq!(counts, [2, 1_001, 1_001, 1_001, 1_001, 1_001, 1_001]);
    assert_eq!(
        ward.cli_json(&["patient", "list"]).as_array().unwrap().len(),
        1,
        "an invalid message must not admit a patient"
    );
    ward.wait_for_journal(
        &json!({"event": "dropped", "reason": "unknown_device", "devices": ["hospital_1_patient_3"]}),
    );
    assert!(
        ward.gateway().all(&json!({"event": "dropped"})).len() <= 2 * wrong.len(),
        "a flood must not fill the journal"
    );
    assert_eq!(
        ward.gateway().all(&json!({"event": "mqtt"})).len(),
        1,
        "a flood must not end the broker connection"
    );
}

#[test]
fn messages_are_stored_once_across_crashes_and_replays() {
    let (device, last) = (Device::new(1), Device::new(2));
    let Some(mut hospital) = Hospital::open(&[&device, &last], "", &[]) else { return };
    let began = now().0 - 3_600_000;
    let reading =
        |n: u32| device.sealed(&Vitals { time: Some(UnixMillis(began + u64::from(n) * 1_000)), ..vitals(n) });
    let messages: Vec<_> = (0..1_200).map(reading).collect();
    for some in messages.chunks(400) {
        hospital.ward.take_gateway().kill();
        hospital.publish(some.to_vec());
        hospital.ward.start();
        hospital.ward.wait_for_samples("patient_1", 1);
    }
    hospital.publish_and_expect_stored("patient_2", last.sealed(&vitals(70)));
    assert!(status_warnings(&hospital.ward).contains("hospital_1_patient_1 arrive too old"));
    assert_eq!(
        hospital.ward.cli_json(&["patients"])[0]["vitals_current"],
        false,
        "delayed readings must not count as current"
    );
    hospital.ward.crash_and_restart();
    hospital.publish(messages);
    hospital.publish_and_expect_stored("patient_2", last.sealed(&vitals(71)));
    assert_eq!(heart_rates(&hospital.ward, "patient_1"), (0..1_200).map(f64::from).collect::<Vec<_>>());
    assert_eq!(
        hospital.ward.cli_json(&["keys", "list", device.name()])[0]["dropped"],
        json!({"replay": 1_200})
    );
}

#[test]
fn full_broker_queue_keeps_its_oldest_readings_and_reports_the_gap() {
    let device = Device::new(1);
    let Some(mut hospital) = Hospital::open(&[&device], "", &[]) else { return };
    hospital.broker.start(&format!("{TLS_LISTENER}\nmax_queued_messages 10"));
    hospital.broker.open();
    hospital.ward.crash_and_restart();
    hospital.ward.gateway().wait(&json!({"event": "mqtt", "connected": true}));
    hospital.ward.take_gateway().kill();
    let start = now().0 - 100_000;
    let queued = |rate| Vitals { time: Some(UnixMillis(start + u64::from(rate) * 1_000)), ..vitals(rate) };
    hospital.publish((60..90).map(|rate| device.sealed(&queued(rate))));
    hospital.ward.start();
    hospital.ward.wait_for_samples("patient_1", 10);
    let mut shock = vitals(70);
    shock.values[2..4].copy_from_slice(&[Some(62.0), Some(35.0)]);
    hospital.publish([device.sealed(&shock)]);
    hospital.ward.wait_for_samples("patient_1", 11);
    assert_eq!(heart_rates(&hospital.ward, "patient_1"), Vec::from_iter((60..=70).map(f64::from)));
    hospital.ward.gateway().wait(&json!({"condition": "mean_pressure_low", "priority": "high"}));
    hospital.ward.gateway().wait(&json!({"condition": "gap", "patient": "patient_1"}));
    assert_eq!(hospital.ward.cli_json(&["status"])["hospital"]["gaps"], 1);
}

#[test]
fn spot_check_lost_with_the_brokers_queue_calls_staff() {
    let cuff = Device::new(1);
    let Some(mut hospital) = Hospital::open(&[&cuff], "", &[]) else { return };
    let pressure = |systolic, diastolic| {
        let mut reading = Vitals { time: Some(now()), ..Vitals::default() };
        reading.values[2..4].copy_from_slice(&[Some(systolic), Some(diastolic)]);
        cuff.sealed(&reading)
    };
    hospital.publish_and_expect_stored("patient_1", pressure(120.0, 80.0));
    hospital.ward.take_gateway().kill();
    hospital.broker.start(TLS_LISTENER);
    hospital.broker.open();
    hospital.publish([pressure(60.0, 30.0)]);
    hospital.ward.start();
    hospital.ward.gateway().wait(&json!({"condition": "mqtt_interrupted", "priority": "medium"}));
    assert_eq!(hospital.ward.cli_json(&["vitals", "patient_1"]).as_array().unwrap().len(), 1);
}

#[test]
fn shock_readings_raise_alarms_with_default_limits() {
    let device = Device::new(1);
    let Some(hospital) = Hospital::open(&[&device], "", &[]) else { return };
    let alarms = ["mean_pressure_low", "heart_rate_low", "respiration_low"]
        .map(|condition| json!({"condition": condition, "priority": "high"}));
    let is_raised = |_| {
        let mut shock = vitals(20);
        shock.values[2..5].copy_from_slice(&[Some(62.0), Some(35.0), Some(0.0)]);
        hospital.publish_and_expect_stored("patient_1", device.sealed(&shock));
        alarms.iter().all(|alarm| !hospital.ward.gateway().all(alarm).is_empty())
    };
    assert!((0..400).any(is_raised));
}

#[test]
fn news2_ignores_superseded_observations_after_restart() {
    let device = Device::new(1);
    let Some(mut hospital) = Hospital::open(&[&device], "", &[]) else { return };
    hospital.publish_and_expect_stored("patient_1", device.sealed(&vitals(70)));
    hospital.ward.cli_json(&[
        "observe",
        "patient_1",
        "--bp",
        "120/80",
        "--oxygen",
        "no",
        "--acvpu",
        "A",
        "--temp",
        "37",
    ]);
    hospital.ward.crash_and_restart();
    let missing = hospital.ward.cli_json(&["patients"])[0]["news2"]["missing"].to_string();
    assert_eq!(
        ["systolic", "oxygen", "temperature"].map(|part| missing.contains(part)),
        [true, true, false],
        "{missing}"
    );
}

#[test]
fn monitors_map_to_the_right_patient_and_never_readmit() {
    let (one, entered) = (Device::new(1), Device::new(2));
    let namesake = Device { bed: Bed::new("hospital_2", "ward_1", "patient_1").unwrap(), ..Device::new(1) };
    let Some(hospital) = Hospital::open(&[&one, &namesake, &entered], "", &[]) else { return };
    hospital.publish_and_expect_stored("hospital_1_patient_1", one.sealed(&vitals(70)));
    hospital.publish_and_expect_stored("hospital_2_patient_1", namesake.sealed(&vitals(80)));

    let ward = &hospital.ward;
    ward.cli_json(&["patient", "add", "NAME", "--patient", "Patient_2"]);
    hospital.publish_and_expect_stored("Patient_2", entered.sealed(&vitals(60)));
    ward.cli_json(&["patient", "discharge", "Patient_2", "--yes"]);
    hospital.publish_and_expect_dropped("no_patient", entered.sealed(&vitals(61)));
    assert!(status_warnings(ward).contains("gateway keys assign hospital_1_patient_2 PATIENT"));
    ward.cli_json(&["patient", "add", "NEXT", "--patient", "P007"]);
    ward.cli_json(&["keys", "assign", entered.name(), "P007"]);
    assert!(!status_warnings(ward).contains("gateway keys assign"));
    hospital.publish_and_expect_stored("P007", entered.sealed(&vitals(62)));
    assert_eq!([heart_rates(ward, "Patient_2"), heart_rates(ward, "P007")], [[60.0], [62.0]]);
    ward.cli(&["keys", "assign", one.name(), "P007"]).assert_exit(1, &["Unassign it first"]);
}

#[test]
fn future_timestamps_are_accepted_with_a_warning() {
    let device = Device::new(1);
    let Some(hospital) = Hospital::open(&[&device], "", &[]) else { return };
    let ahead = |minutes: u64| {
        device.sealed(&Vitals { time: Some(UnixMillis(now().0 + minutes * 60_000)), ..vitals(70) })
    };
    hospital.publish((1..=150).chain(1..=10).map(ahead));
    hospital.ward.wait_for_samples("patient_1", 160);
    assert_eq!(hospital.ward.cli_json(&["patients"])[0]["vitals_current"], true);
    assert!(status_warnings(&hospital.ward).contains("set the device's clock"));
    hospital.publish([device.sealed(&vitals(71))]);
    hospital.ward.wait_for_samples("patient_1", 161);
    assert!(!status_warnings(&hospital.ward).contains("set the device's clock"));
}

#[test]
fn full_disk_keeps_readings_live_and_queued_on_the_broker() {
    if namespace().is_none() {
        return skipped();
    }
    let device = Device::new(1);
    let Some(hospital) = Hospital::with(&[&device], "", |options| on_a_small_disk(TestHost::new(), options))
    else {
        return;
    };
    let ward = &hospital.ward;
    hospital.publish_and_expect_stored("patient_1", device.sealed(&vitals(60)));
    // Publish more messages than the broker delivers without acknowledgement.
    let make_room = fill_while(ward, || hospital.publish((0..50).map(|_| device.sealed(&vitals(70)))));
    let is_shown = |_| {
        hospital.publish([device.sealed(&vitals(80))]);
        ward.cli_json(&["patients"])[0]["readings"][0]["quantity"]["value"] == 80.0
    };
    let later = 1 + (0..1_000).position(is_shown).unwrap();
    make_room();
    ward.wait_for_samples("patient_1", 51 + later as u64);
    assert_eq!(heart_rates(ward, "patient_1"), [vec![60.0], vec![70.0; 50], vec![80.0; later]].concat());
}

#[test]
fn gateway_uses_tls_1_2_only_with_brokers() {
    let device = Device::new(1);
    let Some(Hospital { ward, broker, .. }) = Hospital::open(&[&device], "", &["--web", "127.0.0.1:0"])
    else {
        return;
    };
    let speaks = |address: &str| {
        ["-tls1_2", "-tls1_3"].map(|version| {
            ward.spot
                .run("openssl", &["s_client", "-connect", address, version])
                .text()
                .contains("New, TLSv1")
        })
    };
    assert_eq!(speaks(&format!("127.0.0.1:{}", broker.port)), [true, false]);
    for own in
        [&ward.patients, ward.cli_json(&["status"])["web"].as_str().unwrap().trim_start_matches("https://")]
    {
        assert_eq!(speaks(own), [false, true], "{own}");
    }
}
