//! Settings and data that the production and development profiles accept or refuse.

use std::{fs, io::Write, net::TcpStream};

use hospital::{Key, Vitals, envelope::Content};
use serde_json::json;

use crate::support::{
    TestHost, Ward,
    hospital::{Device, Hospital, key_file, vitals},
    legacy,
};

const PRODUCTION: &[&str] = &["--profile", "production"];

#[test]
fn production_lists_every_unsafe_configuration_line() {
    let spot = TestHost::new();
    let silent_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let settings = format!(
        "allow_sample_keys = true\n[[mqtt]]\nbroker = 'mqtt://{0}'\nallow_plain = true\ntopics = 'ward'\n\
         [[mqtt]]\nsubscribe = 'hospital/#'\nbroker = 'mqtt://{0}'\nallow_plain = true\nuser = 'a'\npassword_file = 'word'\nkeys = 'keys.json'",
        silent_listener.local_addr().unwrap()
    );
    let file = spot.legacy_settings(&legacy::keys(1..2), &settings);
    fs::write(spot.path().join("word"), "please-change-me-soon").unwrap();
    fs::write(
        spot.path().join("keys.json"),
        key_file(&[&Device { key: Key::new([0; 16]), ..Device::new(1) }]),
    )
    .unwrap();
    let lines = [
        "line 4: allow_sample_keys",
        "line 6: broker",
        "line 8: topics",
        "line 11: broker",
        "line 14: password_file",
        "line 15: keys",
    ];
    spot.run("gateway", &[&["--id", "D001", "--headless", "--config", &file], PRODUCTION].concat())
        .assert_exit(78, &lines);
    let ward = Ward::launched(spot, &[], &["--config", &file]);
    assert_eq!(ward.cli_json(&["keys", "list", "hospital_1_patient_1"])[0]["sample_key"], true);
}

#[test]
fn production_drops_simulated_readings_for_real_patients() {
    let (trial, real) = (Device::new(1), Device::new(2));
    let Some(mut hospital) = Hospital::open(&[&trial, &real], "", PRODUCTION) else { return };
    let simulated = || Vitals { simulated: true, ..vitals(70) };
    hospital.ward.cli_json(&["patient", "add", "NAME", "--patient", "patient_2"]);
    hospital.publish_and_expect_dropped("simulated", real.sealed(&simulated()));
    hospital.publish_and_expect_stored("patient_2", real.sealed(&vitals(70)));
    hospital.publish_and_expect_dropped("plain", real.message(Content::Plain(vitals(70))));
    hospital.publish_and_expect_dropped("no_time", real.sealed(&Vitals { time: None, ..vitals(70) }));
    hospital.publish_and_expect_stored("patient_1", trial.sealed(&simulated()));
    hospital.ward.cli_json(&["patient", "add", "OTHER", "--patient", "patient_1"]);
    hospital.ward.crash_and_restart();
    hospital.publish_and_expect_dropped("simulated", trial.sealed(&simulated()));
}

#[test]
fn production_refuses_simulated_wearables_and_pico_devices() {
    let spot = TestHost::new();
    let file = spot.legacy_settings(&legacy::keys(1..2), "patients = { box1 = 'P001' }");
    let ward = Ward::launched(spot, &[], &[&["--config", &file], PRODUCTION].concat());
    let _wearable = ward.pair_wearable("W1", "P001", &[]);
    let key = pico::key::parse_file(&legacy::keys(1..2)).unwrap().pop_first().unwrap().1;
    let record = pico::stream::encode(&legacy::record("36.600", 1), &key, pico::Encoding::Simulator);
    let mut simulator = TcpStream::connect(ward.legacy()).unwrap();
    simulator.write_all(record.repeat(2).as_bytes()).unwrap();
    for words in ["no SIMULATED samples", "the record is SIMULATED"] {
        ward.gateway().wait_for(words, |line| line["event"] == "refused" && line.to_string().contains(words));
    }
    assert_eq!(
        (ward.cli_json(&["vitals", "P001"]), &ward.cli_json(&["patients"])[0]["readings"]),
        (json!([]), &json!([]))
    );
}

#[test]
fn development_accepts_and_marks_insecure_readings() {
    let device = Device::new(1);
    let Some(hospital) = Hospital::open(&[&device], "", &["--profile", "development"]) else { return };
    for message in
        [device.message(Content::Plain(vitals(70))), device.sealed(&Vitals { time: None, ..vitals(70) })]
    {
        assert_eq!(
            hospital.publish_and_expect_stored("patient_1", message)["sample"]["origin"],
            "insecure link"
        );
    }
    hospital.publish_and_expect_dropped("unknown_device", Device::new(2).message(Content::Plain(vitals(70))));
}
