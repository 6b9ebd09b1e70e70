//! Publishing to MQTT, with a real mosquitto broker.

use std::{fs, io::Write, net::TcpStream, ops::Range};

use gateway::{app::DATABASE, keyfile};
use gateway_store::Store;
use host::{Clock, datadir::DataDir};
use pico::{Encoding, stream::encode};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use crate::{
    legacy::sending,
    support::{
        TestHost, Ward, json_includes,
        legacy::{captured, keys},
        mosquitto::{Mosquitto, Subscriber},
    },
};

const PULSE: &str = "Pico/box1/Physiological_Data/Pulse_Signal";
const STATE: &str = "vitalward/D001/beds/P001/state";

fn ward_with(mqtt: &str) -> Ward {
    Ward::with_legacy(&keys(1..2), &format!("patients = {{ box1 = 'P001' }}{mqtt}"))
}

#[track_caller]
fn wait_for_connection(ward: &Ward, connected: bool) -> Value {
    ward.gateway().wait(&json!({"event": "mqtt", "connected": connected}))
}

fn stop(ward: &mut Ward) {
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
}

fn payload(line: &str) -> &str {
    line.split('|').nth(1).unwrap()
}

/// Waits for the value `last` on [`PULSE`] and returns all values received, in millivolts.
#[track_caller]
fn pulses(subscriber: &Subscriber, last: u32) -> Vec<u32> {
    let lines = subscriber.until(&format!("|{}.{:03}|", last / 1_000, last % 1_000));
    lines.iter().map(|line| payload(line).replace('.', "").parse().unwrap()).collect()
}

/// Sends legacy device records and waits until they are stored. Call it only once per gateway run, because the wait
/// counts all samples since start-up.
fn store(ward: &Ward, pulses: Range<u32>) {
    let count = pulses.len() as u64;
    ward.pico(1).send(pulses);
    ward.wait_for_samples("P001", count);
}

#[test]
fn pico_topics_match_the_legacy_server_capture() {
    let Some((golden, broker)) = captured("golden_mqtt.txt").zip(Mosquitto::new()) else { return };
    let (keys, all) = (captured("DEVICES_KEYS.txt").unwrap(), broker.subscribe("#"));
    broker.open();
    let patients =
        "allow_sample_keys = true\npatients = { iot_med_dev_03 = 'P001', iot_med_dev_04 = 'P002' }";
    let ward = Ward::with_legacy(&keys, &format!("{patients}{}", broker.settings("pico")));
    let mut wanted = Vec::new();
    for (name, key) in pico::key::parse_file(&keys).unwrap().into_iter().skip(2).take(2) {
        let lines = golden.lines().filter(|line| line.contains(name.as_str()));
        let values: Vec<&str> =
            lines.clone().filter(|line| !line.contains("_address")).map(payload).collect();
        let mut stream = TcpStream::connect(ward.legacy()).unwrap();
        for [body, pulse, x, y, z, mcu, mpu] in values.as_chunks().0 {
            let record = format!(
                r#"{{"Temp":"{body}","TempMcu":"{mcu}","PulseSig":"{pulse}","Acel_x":"{x}","Acel_y":"{y}","Acel_z":"{z}","TempMpu":"{mpu}"}}"#
            );
            stream.write_all(encode(&record, &key, Encoding::Simulator).as_bytes()).unwrap();
        }
        wanted.extend(lines.map(|line| {
            let end = if line.contains("Internal_Server") { stream.peer_addr() } else { stream.local_addr() };
            let port = end.unwrap().port().to_string();
            if line.contains("Port_address") { line.replace(payload(line), &port) } else { line.to_owned() }
        }));
        assert_eq!(all.lines(wanted.len()), wanted);
    }
    assert_eq!(wanted.len(), golden.lines().count());
}

#[test]
fn brokers_are_independent_and_pico_topics_omit_wearables() {
    let Some((late, double)) = Mosquitto::new().zip(Mosquitto::new()) else { return };
    let (of_late, of_double) = (late.subscribe("#"), double.subscribe("#"));
    double.open();
    let ward = ward_with(
        &(late.settings("pico") + &double.settings("pico") + "double_slash = true\naddresses = false"),
    );
    ward.cli_json(&["patient", "add", "Patient B", "--patient", "P002"]);
    let _wearable = ward.pair_wearable("W1", "P002", &[]);
    ward.wait_for_samples("P002", 1);
    store(&ward, 0..2);
    let lines = of_double.lines(14);
    assert_eq!(lines[2], "Pico/box1/Physiological_Data/Accelerometer/x|-0.10|q0|r0");
    assert_eq!(lines[13..], ["Pico/box1//Internal_Device_Data/Temperature/MPU|23.400|q0|r0"]);
    late.open();
    assert_eq!(of_late.lines(18)[17..], ["Pico/box1/Internal_Device_Data/Temperature/MPU|23.400|q0|r0"]);
}

#[test]
fn offline_broker_catches_up_after_crashes_and_compaction() {
    let Some(mut broker) = Mosquitto::new() else { return };
    let mut ward = ward_with("");
    store(&ward, 0..10);
    let file = ward.spot.path().join("gateway.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + &broker.settings("pico")).unwrap();
    ward.crash_and_restart();
    store(&ward, 10..310);
    assert_eq!(ward.cli_json(&["compact"])["done"], true);
    ward.crash_and_restart();
    wait_for_connection(&ward, false);
    let status = ward.cli_json(&["status"]);
    assert!(
        json_includes(&status["mqtt"][0], &json!({"topics": "pico", "connected": false, "behind": 300})),
        "{status}"
    );
    let output = ward.cli(&["status"]).text();
    assert!(output.contains("NOT CONNECTED") && output.contains("WARNING     MQTT broker"), "{output}");
    store(&ward, 310..330);
    let subscriber = broker.subscribe(PULSE);
    broker.open();
    wait_for_connection(&ward, true);
    assert_eq!(pulses(&subscriber, 329), Vec::from_iter(10..330));
    assert_eq!(
        ward.gateway().all(&json!({"event": "mqtt"})).len(),
        2,
        "reconnection attempts must not each be reported"
    );

    // Neither a clean shutdown nor a broker crash while idle causes duplicates.
    stop(&mut ward);
    ward.start();
    wait_for_connection(&ward, true);
    assert_eq!(subscriber.lines(0).len(), 320);
    drop(subscriber);
    broker.start("allow_anonymous true");
    wait_for_connection(&ward, false);
    store(&ward, 330..340);
    let subscriber = broker.subscribe(PULSE);
    broker.open();
    assert_eq!(pulses(&subscriber, 339), Vec::from_iter(330..340));
}

#[test]
fn dropped_connection_repeats_at_most_one_batch() {
    let Some(broker) = Mosquitto::new() else { return };
    let (mut ward, subscriber) = (ward_with(&broker.settings("pico")), broker.subscribe(PULSE));
    store(&ward, 0..520);
    ward.take_gateway().kill();
    // Cut the connection after about 370 records.
    broker.open_for(140_000);
    ward.start();
    let pulses = pulses(&subscriber, 519);
    let runs: Vec<&[u32]> = pulses.chunk_by(|one, next| one + 1 == *next).collect();
    assert!(runs.len() == 2 && runs[0].len() > 250, "{runs:?}");
    assert_eq!((runs[0][0], runs[1][0]), (0, 250));
}

/// Writes the CA `ca.pem`, the certificates `broker.pem` and `client.pem` with their keys, and an unrelated CA
/// `other.pem`.
fn make_certificates(spot: &TestHost) {
    let write = |name: String, pem: String| fs::write(spot.path().join(name), pem).unwrap();
    let [ca, _] = ["ca", "other"].map(|name| {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        write(format!("{name}.pem"), ca.pem());
        ca
    });
    for name in ["broker", "client"] {
        let (key, params) =
            (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".into()]).unwrap());
        write(format!("{name}.pem"), params.signed_by(&key, &ca).unwrap().pem());
        write(format!("{name}.key"), key.serialize_pem());
    }
}

#[test]
fn broker_authentication_works_and_failures_are_explained() {
    let Some(mut broker) = Mosquitto::new() else { return };
    let folder = broker.spot.path().to_owned();
    make_certificates(&broker.spot);
    broker
        .start_in_directory("mosquitto_passwd", &["-c", "-b", "users", "ward", "open sesame"])
        .end()
        .assert_exit(0, &[]);
    for (name, text) in [
        ("right", "\u{feff}open sesame\r\n"),
        ("wrong", "sesame"),
        ("acl", "user ward\ntopic write vitalward/#\n"),
    ] {
        fs::write(folder.join(name), text).unwrap();
    }
    broker.start("cafile ca.pem\ncertfile broker.pem\nkeyfile broker.key\nrequire_certificate true\npassword_file users\nacl_file acl");
    broker.open();
    let good = format!(
        "[[mqtt]]\nbroker = 'mqtts://127.0.0.1:{}'\ntopics = 'ward'\nca = 'ca.pem'\nuser = 'ward'\npassword_file = 'right'\n\
         certificate = 'client.pem'\ncertificate_key = 'client.key'",
        broker.port
    );
    let file = folder.join("gateway.toml");
    fs::write(&file, &good).unwrap();
    let mut ward = Ward::open_with(&["--config", file.to_str().unwrap()]);
    wait_for_connection(&ward, true);
    broker.subscribe("#").until("vitalward/D001/status|online");
    for (right, wrong, words) in [
        ("right", "wrong", "check user and password_file"),
        ("ca.pem", "other.pem", "not signed by a trusted CA"),
        ("127.0.0.1", "localhost", "not valid for name"),
        ("certificate", "#", "requires a client certificate"),
    ] {
        fs::write(&file, good.replace(right, wrong)).unwrap();
        ward.crash_and_restart();
        for output in
            [wait_for_connection(&ward, false).to_string(), ward.cli_json(&["status"])["worries"].to_string()]
        {
            assert!(output.contains(words) && !output.contains("sesame"), "{words}: {output}");
        }
    }
}

#[test]
fn invalid_mqtt_settings_prevent_start_up() {
    let (spot, silent_listener) = (TestHost::new(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    make_certificates(&spot);
    let file = spot.path().join("gateway.toml");
    let good = format!(
        "[[mqtt]]\nbroker = 'mqtts://{}'\ntopics = 'ward'\nca = 'ca.pem'\n",
        silent_listener.local_addr().unwrap()
    );
    let with = |more: &str| good.clone() + more;
    for (settings, words) in [
        (good.replace("mqtts:", "mqtt:").replace("ca = ", "#"), "allow_plain = true"),
        (good.replace("mqtts://", ""), "broker must be a URL like"),
        (good.replace("//", "//ward:sesame@"), "password_file"),
        (good.replace("'ward'", "'all'"), "home-assistant"),
        (good.replace("ca.pem", "client.key"), "must be a certificate"),
        (with("password = 'sesame'"), "password_file"),
        (with("user = 'a'\npassword_file = 'missing'"), "missing"),
        (with("certificate = 'client.pem'"), "set both"),
        (with("certificate = 'client.pem'\ncertificate_key = 'broker.key'"), "must match it"),
        (with("double_slash = true"), "pico"),
        (with(&good), "number 2"),
    ] {
        fs::write(&file, settings).unwrap();
        let output = spot.run("gateway", &["--id", "D001", "--headless", "--config", file.to_str().unwrap()]);
        output.assert_exit(78, &[words]);
        assert!(!output.err.contains("sesame"), "{output:?}");
    }
}

#[test]
fn ward_topics_publish_samples_alarms_and_staleness() {
    let Some(broker) = Mosquitto::new() else { return };
    broker.open();
    let (all, ward) = (broker.subscribe("#"), ward_with(&broker.settings("ward")));
    ward.cli_json(&["patient", "add", "Secret Name", "--patient", "P002", "--room", "Secret Room"]);
    let sends = sending(ward.pico(1), "36.600");
    let wanted = json!({"n": 1, "origin": "insecure link", "simulated": false});
    let sample = all.json("vitalward/D001/beds/P001/samples", &wanted);
    assert!(
        sample["time"].is_string()
            && json_includes(&sample["quantities"][0], &json!({"value": 36.6, "unit": "Cel"}))
    );
    let temperature = |reading: Value| json!({"readings": {"body_temperature": reading}});
    all.json(STATE, &temperature(json!({"value": 36.6, "origin": "insecure link"})));
    drop(sends);
    let _wearable = ward.pair_wearable("W1", "P002", &[]);
    all.json("vitalward/D001/beds/P002/samples", &json!({"simulated": true}));
    all.json(STATE, &temperature(json!({"value": null, "reason": "stale"})));
    all.json("vitalward/D001/alarms", &json!({"patient": "P001", "condition": "no_data", "step": "began"}));
    all.until(r#""alarms":[{"alarm""#);
    let mark = ward.cli_json(&["revoke", "W1", "--wrong-patient"]);
    let corrected = |step| {
        all.json(
            "vitalward/D001/beds/P002/corrections",
            &json!({"correction": {"step": step, "device": mark["content"]["device"]}}),
        )
    };
    corrected("wrong_patient");
    let replay =
        ward.cli(&["follow", "--reader", "r", "--stream", "samples", "--after", "0", "--once"]).lines;
    for row in &replay {
        let has_values = [&row["quantities"], &row["entered_in_error"]].map(|values| values[0].is_object());
        assert_eq!(has_values, [row["patient"] == "P001", row["patient"] == "P002"], "{row}");
    }
    assert!(replay.iter().any(|row| row["patient"] == "P002"));
    ward.cli_json(&["patient", "withdraw", "P002", &mark["number"].to_string()]);
    corrected("readings_restored");
    ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
    assert!(!all.until(&format!("{STATE}||q1|r1")).concat().contains("Secret"));
}

#[test]
fn stored_broker_publishes_without_a_restart_until_it_is_removed() {
    let Some(broker) = Mosquitto::new() else { return };
    broker.open();
    let (all, ward) = (broker.subscribe("#"), ward_with(""));
    let url = broker.settings("ward").split('\'').nth(1).unwrap().to_owned();
    let values =
        json!({"broker": url, "allow_plain": true, "topics": "ward", "user": "ward", "password": "sesame"});
    let configure = |values: &Value| {
        ward.request(&json!({"verb": "configure_service", "kind": "mqtt", "name": "hub", "values": values}));
    };
    configure(&values);
    let _wearable = ward.pair_wearable("W1", "P001", &[]);
    all.json("vitalward/D001/beds/P001/samples", &json!({"simulated": true}));
    configure(&Value::Null);
    all.until("vitalward/D001/status|offline");
    assert_eq!(ward.cli_json(&["status"])["mqtt"].as_array().map_or(0, Vec::len), 0);
}

#[test]
fn stopped_or_superseded_gateway_is_marked_offline() {
    let Some(broker) = Mosquitto::new() else { return };
    broker.open();
    let (status, mut ward) = (broker.subscribe("vitalward/D001/status"), ward_with(&broker.settings("ward")));
    status.until("|online|q1|r1");
    ward.take_gateway().kill();
    status.until("|offline|q1|r1");
    assert!(broker.subscribe(STATE).json(STATE, &json!({"patient": "P001"}))["valid_until"].is_string());
    ward.start();
    status.until("|online|q1|r1");
    stop(&mut ward);
    status.until("|offline|q1|r1");

    let key = keyfile::obtain(&DataDir::open(&ward.folder()).unwrap()).unwrap().key;
    let store = Store::open(&ward.folder().join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        store.write(|ledger| ledger.hear_life(Clock::start().now().wall)).await.unwrap();
        store.close().await;
    });
    ward.start();
    assert!(wait_for_connection(&ward, false).to_string().contains("superseded"));
    assert_eq!(status.lines(0).len(), 4);
}

#[test]
fn home_assistant_discovery_is_republished_until_discharge() {
    const CONFIG: &str = "homeassistant/sensor/vitalward_D001_P001/body_temperature/config";
    let Some(mut broker) = Mosquitto::new() else { return };
    let mut ward = ward_with(&(broker.settings("home-assistant") + &broker.settings("ward")));
    let sends = sending(ward.pico(1), "36.600");
    for _ in 0..2 {
        broker.start("allow_anonymous true");
        let all = broker.subscribe("#");
        broker.open();
        let wanted = json!({"name": "body temperature (insecure link)", "unit_of_measurement": "°C", "expire_after": 15});
        let config = all.json(CONFIG, &wanted);
        let [state, status] =
            ["state_topic", "availability_topic"].map(|topic| config[topic].as_str().unwrap());
        all.json(state, &json!({"readings": {"body_temperature": {"value": 36.6}}}));
        all.until(STATE);
        let lines = all.until(&format!("{status}|online|q1|r1"));
        let mut of_beds = lines.iter().filter(|line| line.starts_with("vitalward-ha/D001/beds"));
        assert!(
            of_beds.all(|line| line.starts_with(state) && line.ends_with("|r0")),
            "only the current state may be published, without the retain flag"
        );
    }
    drop(sends);

    // Discharge the patient while the broker is unreachable. The gateway must still clear the bed's retained topics
    // after a restart.
    broker.open_for(0);
    ward.crash_and_restart();
    ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
    ward.take_gateway().kill();
    let all = broker.subscribe("#");
    all.json(CONFIG, &json!({}));
    broker.open();
    ward.start();
    all.until(&format!("{CONFIG}||q1|r1"));
    all.until(&format!("{STATE}||q1|r1"));
    ward.cli_json(&["patient", "add", "Patient B", "--patient", "P.2"]);
    let _wearable = ward.pair_wearable("W1", "P.2", &[]);
    all.json(
        "homeassistant/sensor/vitalward_D001_P-d2/heart_rate/config",
        &json!({"name": "heart rate (SIMULATED)"}),
    );
    all.json(
        "homeassistant/sensor/vitalward_D001_P-d2/alarm_priority/config",
        &json!({"value_template": "{{ value_json.alarm_priority }}"}),
    );
}
