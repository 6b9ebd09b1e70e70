//! MQTT monitors (`wearable --protocol ascon` and a Python implementation) with a real broker and gateway.

use std::{fs, process::Command};

use base64::{Engine, prelude::BASE64_STANDARD};
use hospital::{Bed, Envelope, INPUTS, envelope::Content};
use serde_json::{Value, json};

use crate::support::{Program, Ward, mosquitto::installed, site::BrokerSetup};

const CAPTURE: &str = "mosquitto_sub -h localhost -p PORT --cafile DIR/certs/ca.crt -t hospital/#";

fn names(object: &Value) -> String {
    let mut names: Vec<&str> = object.as_object().unwrap().keys().map(String::as_str).collect();
    names.sort_unstable();
    names.join(" ")
}

/// Returns the values of the patient's newest sample.
fn values(ward: &Ward, patient: &str) -> Vec<f64> {
    let samples = ward.cli_json(&["vitals", patient, "--last", "1"]);
    samples[0]["quantities"].as_array().unwrap().iter().filter_map(|one| one["value"].as_f64()).collect()
}

#[test]
fn printed_commands_connect_15_monitors_with_encryption() {
    let Some(site) = BrokerSetup::open("") else { return };
    let line = "wearable --protocol ascon --patients 15";
    assert!(site.run_ok("gateway broker setup DIR").text().contains(&format!("  {line}\n")));
    let capture = site.start(&format!("{CAPTURE} -v -C 30"));
    let devices = site.start(line);
    devices.wait(&json!({"event": "keys", "made": 15}));
    let ward = site.ward(&[]);
    for n in 1..=15 {
        ward.gateway().wait(
            &json!({"event": "vitals", "patient": format!("patient_{n}"), "sample": {"simulated": true}}),
        );
    }
    let beds = ward.cli_json(&["patients"]);
    assert_eq!(beds.as_array().unwrap().iter().filter(|bed| bed["vitals_current"] == true).count(), 15);
    assert!(devices.wait(&json!({"event": "sent"}))["score"].is_number());
    assert_eq!(values(&ward, "patient_15").len(), INPUTS.len() + 2, "with the mean pressure and the score");

    let captured = capture.end().text();
    assert_eq!(captured.lines().count(), 30);
    for (topic, payload) in captured.lines().map(|line| line.split_once(' ').unwrap()) {
        let envelope = Envelope::read(payload.as_bytes(), &Bed::of(topic.as_bytes()).unwrap()).unwrap();
        assert!(matches!(envelope.content, Content::Sealed(_)));
        let fields: Value = serde_json::from_str(payload).unwrap();
        let inside = BASE64_STANDARD.decode(fields["ciphertext"].as_str().unwrap()).unwrap();
        let seen = String::from_utf8_lossy(&inside) + payload;
        assert!(INPUTS.iter().all(|(name, _)| !seen.contains(&format!("\"{name}\""))), "{seen}");
    }
    devices.signal("INT");
    devices
        .end()
        .assert_exit(0, &["encrypted | hospital_1_patient_1 | Score: ", "SIMULATED", "gateway keys import"]);
}

#[test]
fn unencrypted_readings_require_development_profile() {
    let Some(site) = BrokerSetup::open("") else { return };
    let devices = site.start("wearable --protocol ascon --unencrypted --speed 5");
    devices.wait(&json!({"event": "sent", "encrypted": false}));
    site.ward(&["--profile", "development"]).wait_for_samples("patient_1", 1);
    for options in [&[][..], &["--profile", "production"]] {
        let ward = site.ward(options);
        ward.gateway().wait(&json!({"event": "dropped", "reason": "plain"}));
        assert_eq!(ward.cli_json(&["patients"]), json!([]));
    }
}

#[test]
fn deteriorate_flag_affects_only_the_chosen_patients() {
    let Some(site) = BrokerSetup::open("") else { return };
    let line = "wearable --protocol ascon --patients 2 --deteriorate 1 --speed 200 --samples";
    site.run_ok(&format!("{line} 0"));
    let ward = site.ward(&[]);
    site.run_ok(&format!("{line} 70"));
    for (patient, is_ill) in [("patient_1", true), ("patient_2", false)] {
        ward.wait_for_samples(patient, 70);
        let now = values(&ward, patient);
        assert_eq!([now[0] > 120.0, now[1] < 90.0, now[2] < 90.0], [is_ill; 3], "{now:?}");
    }
}

#[test]
fn monitor_survives_key_rotation_during_broker_outage() {
    let Some(mut site) = BrokerSetup::open("") else { return };
    let ward = site.ward(&[]);
    site.key(&ward, "provision");
    let device = site.start("wearable --protocol ascon --speed 5");
    ward.wait_for_samples("patient_1", 1);
    site.stop_broker();
    device.wait(&json!({"event": "mqtt", "connected": false}));
    site.key(&ward, "rotate");
    site.start_broker();
    for _ in ["at the start", "after the rotation"] {
        device.wait(&json!({"event": "keys", "made": 0}));
    }
    fs::write(site.file("device_keys.json"), "{").unwrap();
    device.wait(&json!({"event": "keys_unread"}));
    device.signal("INT");
    ward.wait_for_samples(
        "patient_1",
        device.wait(&json!({"event": "ended", "lost": 0}))["sent"].as_u64().unwrap(),
    );
    assert_ne!(ward.cli_json(&["keys", "list"])[0]["uses_old_key"], true);
    assert!(device.all(&json!({"encrypted": false})).is_empty());
    site.run("wearable --protocol ascon").assert_exit(78, &["device_keys.json: line 1"]);
}

#[test]
fn simulator_bounds_its_backlog_and_runs_10000_monitors() {
    let Some(mut site) = installed().map(|_| BrokerSetup::set_up("")) else { return };
    let devices = site.start("wearable --protocol ascon --patients 2 --speed 1000 --samples 301");
    devices.wait(&json!({"event": "backlog_full"}));
    site.start_broker();
    devices.wait(&json!({"event": "ended", "sent": 600, "lost": 2}));
    site.start("wearable --protocol ascon --patients 10000 --samples 1")
        .wait(&json!({"event": "ended", "sent": 10_000}));
}

/// Starts `peer.py` in `role`. Returns `None` if its Python packages are missing.
fn peer(site: &BrokerSetup, role: &str) -> Option<Program> {
    let python = prerequisites::python("ascon, paho.mqtt.enums")?;
    let mut command = Command::new(python);
    command
        .args(["-uc", include_str!("support/peer.py"), role, &site.port.to_string()])
        .current_dir(site.file(""));
    Some(Program::start(command, None))
}

#[test]
fn gateway_stores_readings_from_python_over_tls_1_2() {
    let Some(site) = BrokerSetup::open("") else { return };
    let ward = site.ward(&[]);
    site.key(&ward, "provision");
    let Some(device) = peer(&site, "device") else { return };
    device.end().assert_exit(0, &[]);
    ward.wait_for_samples("patient_1", 3);
    assert_eq!(
        values(&ward, "patient_1")[..11],
        [73.0, 97.0, 118.0, 79.0, 15.0, 37.0, 21.0, 36.9, 6.4, 1.2, 101.0]
    );
}

#[test]
fn python_decrypts_simulator_envelopes() {
    let Some(site) = BrokerSetup::open("") else { return };
    let Some(backend) = peer(&site, "backend") else { return };
    backend.wait(&json!({"subscribed": "TLSv1.2"}));
    site.run_ok("wearable --protocol ascon --patients 3 --samples 1");
    for patient in ["patient_1", "patient_2", "patient_3"] {
        let got = backend.wait(&json!({
            "topic": format!("hospital/hospital_1/ward/ward_1/patient/{patient}"),
            "qos": 1,
            "envelope": {"device_id": format!("hospital_1_{patient}"), "hospital": "hospital_1", "ward": "ward_1", "encrypted": true},
            "vitals": {"patient_id": patient, "simulated": true, "fio2": 21},
        }));
        assert_eq!(
            names(&got["envelope"]),
            "ciphertext device_id encrypted hospital latency_encrypt_ms nonce timestamp timestamp_us ward"
        );
        assert_eq!(
            names(&got["vitals"]),
            "blood_glucose bp_diastolic bp_systolic etco2 fio2 heart_rate lactate patient_id respiratory_rate simulated \
             spo2 temperature timestamp wbc_count"
        );
    }
}
