//! Each sample is stored exactly once, despite device and network faults.

use serde_json::{Value, json};

use crate::support::{Program, Proxy, Ward, until};

/// Returns the sequence numbers in the output of `vitals --json`.
pub(crate) fn numbers(vitals: &Value) -> Vec<u64> {
    vitals.as_array().unwrap().iter().map(|sample| sample["seq"].as_u64().unwrap()).collect()
}

/// Asserts that the sequence numbers have no gaps or duplicates from the start, and returns the highest.
#[track_caller]
pub(crate) fn has_no_gap(vitals: &Value) -> u64 {
    let mut numbers = numbers(vitals);
    // A batch that was sent again may be stored after later ones.
    numbers.sort_unstable();
    let newest = *numbers.last().expect("there are samples");
    let oldest = numbers[0];
    assert_eq!(numbers, (oldest..=newest).collect::<Vec<u64>>(), "samples are missing or duplicated");
    assert!(oldest <= 1, "samples before {oldest} are missing");
    newest
}

/// Returns the highest acknowledged sequence number in a wearable's event lines.
pub(crate) fn acknowledged(lines: &[Value]) -> u64 {
    lines
        .iter()
        .filter(|line| line["event"] == "acknowledged")
        .map(|line| line["seq"].as_u64().unwrap())
        .max()
        .unwrap()
}

/// Waits until a wearable has received `count` more acknowledgements.
#[track_caller]
pub(crate) fn more_acknowledgements(wearable: &Program, count: usize) {
    let before = wearable.all(&json!({"event": "acknowledged"})).len();
    wearable.wait_until("more acknowledgements", |lines| {
        let now = lines.iter().filter(|line| line["event"] == "acknowledged").count();
        (now >= before + count).then_some(())
    });
}

#[test]
fn wearable_crashes_lose_no_acknowledged_samples() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let mut wearable = ward.pair_wearable("W1", "P001", &["--speed", "50"]);
    let mut seen = 0;
    for _ in 0..3 {
        more_acknowledgements(&wearable, 3);
        let output = wearable.kill();
        let acknowledged = acknowledged(&output.lines);
        assert!(acknowledged > seen, "sequence numbers must increase: {acknowledged} after {seen}");
        seen = acknowledged;
        let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
        assert!(numbers(&stored)[0] >= acknowledged);
        wearable = ward.wearable("W1", &["--speed", "50"]);
        wearable.wait(&json!({"event": "session"}));
    }
    more_acknowledgements(&wearable, 3);
    wearable.signal("TERM");
    let output = wearable.end();
    output.assert_exit(0, &[]);
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    let mut all = numbers(&stored);
    assert!(all.is_sorted_by(|a, b| a > b), "samples are duplicated or out of order: {all:?}");
    assert!(all[0] >= acknowledged(&output.lines));
    // Sequence numbers skipped after a crash must be reported as gaps.
    all.reverse();
    let missing: Vec<u64> = (all[0]..=all[all.len() - 1]).filter(|n| all.binary_search(n).is_err()).collect();
    let gaps = ward.gateway().all(&json!({"event": "gap"}));
    for number in missing {
        let is_in_gap = gaps
            .iter()
            .any(|gap| gap["first"].as_u64() <= Some(number) && Some(number) <= gap["last"].as_u64());
        assert!(is_in_gap, "sample {number} is missing but in no reported gap: {gaps:?}");
    }
}

#[test]
fn wearable_buffers_samples_while_the_gateway_is_down() {
    let mut ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "50", "--samples", "300"]);
    more_acknowledgements(&wearable, 1);
    ward.take_gateway().kill();
    wearable.wait(&json!({"event": "disconnected"}));
    // Wait for a failed reconnection, so that samples accumulate.
    wearable.wait(&json!({"event": "disconnected"}));
    ward.start();
    let output = wearable.end();
    output.assert_exit(0, &[]);
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    assert_eq!(has_no_gap(&stored), acknowledged(&output.lines));
    assert_eq!(numbers(&stored).len(), 300);
}

#[test]
fn vitals_are_separated_by_device_and_patient() {
    let ward = Ward::open();
    let _patients = ["P001", "P002"].map(|id| ward.pair(id, &[]));
    let limits = ["--speed", "0", "--samples", "40"];
    let devices = [("W1", "P001"), ("W2", "P001"), ("W3", "P002")].map(|(name, patient)| {
        let wearable = ward.pair_wearable(name, patient, &limits);
        wearable.end().assert_exit(0, &[]);
    });
    let of = |patient: &str| ward.cli_json(&["vitals", "--patient", patient, "--last", "1000"]);
    assert_eq!((of("P001").as_array().unwrap().len(), of("P002").as_array().unwrap().len()), (80, 40));
    let mut names: Vec<String> =
        of("P001").as_array().unwrap().iter().map(|s| s["device"].to_string()).collect();
    names.sort();
    names.dedup();
    assert_eq!((names.len(), devices.len()), (2, 3));
    for worn in ward.cli_json(&["wearables"]).as_array().unwrap() {
        assert_eq!(worn["worn_with_another"] == true, worn["patient"] == "P001", "{worn}");
    }
}

#[test]
fn faulty_device_stays_listed_after_a_spare_is_paired() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let _broken = ward.pair_wearable("W1", "P001", &[]);
    let bed = || ward.cli_json(&["patients"])[0].clone();
    let oxygen_is_of = |name: &str| {
        let all = ward.cli_json(&["wearables"]);
        let id = &all.as_array().unwrap().iter().find(|worn| worn["name"] == name).unwrap()["id"];
        let is_it = |read: &Value| {
            read["device"] == *id
                && read["quantity"]["name"] == "SpO2"
                && read["quantity"]["value"].is_number()
        };
        until("the bed shows this device's SpO2", bed, |bed| {
            bed["readings"].as_array().is_some_and(|all| all.iter().any(is_it))
        });
    };
    oxygen_is_of("W1");
    ward.spot.run("wearable", &["ctl", "--name", "W1", "nack", "optical", "on"]).assert_exit(0, &[]);
    let (list, named) = (|| ward.cli(&["wearables"]).text(), "\nW1: no sensor signal");
    until("the faulty device is listed", list, |text| text.contains(named));
    let _spare = ward.pair_wearable("W2", "P001", &[]);
    oxygen_is_of("W2");
    assert!(list().contains(named), "{}", list());
}

#[test]
fn finger_off_replaces_optical_values_with_a_reason() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    // The finger is off from second 30 to 45.
    let limits = ["--scenario", "finger-off", "--speed", "0", "--samples", "60", "--seed", "1"];
    ward.pair_wearable("W1", "P001", &limits).end().assert_exit(0, &[]);
    let mut samples =
        ward.cli_json(&["vitals", "--patient", "P001", "--last", "100"]).as_array().unwrap().clone();
    samples.reverse();
    let course = |name: &str| -> Vec<Value> {
        let of = |sample: &Value| {
            let all = sample["quantities"].as_array().unwrap();
            all.iter()
                .find(|quantity| quantity["name"] == name)
                .expect("every sample has this quantity")
                .clone()
        };
        samples.iter().map(of).collect()
    };
    for name in ["SpO2", "pulse rate", "perfusion index"] {
        let course = course(name);
        for (second, quantity) in course.iter().enumerate().take(45).skip(31) {
            let reading = (&quantity["value"], &quantity["reason"]);
            assert_eq!(reading, (&Value::Null, &json!("finger off")), "{name} in second {second}");
        }
    }
    let spo2 = &course("SpO2")[29];
    assert_eq!((&spo2["method"], &spo2["calibration"]), (&json!("ratio of ratios"), &json!(1)));
    assert!(spo2["quality"].as_u64() > Some(0), "{spo2}");
    assert!(course("heart rate")[40]["value"].is_number(), "the ECG must not depend on the finger sensor");
    let output = ward.cli(&["vitals", "--patient", "P001", "--last", "20", "--all"]).text();
    assert!(output.contains("SpO2 -- finger off") && output.contains("skin temperature 3"), "{output}");
    let output = ward.cli(&["vitals", "P001", "--last", "20"]).text();
    assert!(output.contains("  --  ") && output.contains("SpO2: finger off"), "{output}");
}

#[test]
fn sensor_faults_give_no_signal_instead_of_stale_values() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let scenario = ward.spot.path().join("stuck.toml");
    let at = |second: u32, what: &str| format!("[[timeline]]\nat = {second}\ndo = \"{what}\"\n");
    let head = "format = \"vitalward-scenario 1\"\ntitle = \"A bus that is held low\"\nseed = 1\n".to_owned();
    let timeline = [at(40, "bus stuck"), at(50, "bus free"), at(80, "reads late"), at(90, "reads prompt")];
    std::fs::write(&scenario, head + &timeline.concat()).unwrap();
    let limits = ["--scenario", scenario.to_str().unwrap(), "--speed", "0", "--samples", "130"];
    ward.pair_wearable("W1", "P001", &limits).end().assert_exit(0, &[]);
    let mut samples =
        ward.cli_json(&["vitals", "--patient", "P001", "--last", "200"]).as_array().unwrap().clone();
    samples.reverse();
    let reading_at = |name: &str, second: usize| -> (Value, Value) {
        let all = samples[second]["quantities"].as_array().unwrap();
        let found =
            all.iter().find(|quantity| quantity["name"] == name).expect("every sample has this quantity");
        (found["value"].clone(), found["reason"].clone())
    };
    let no_signal = (Value::Null, json!("no signal"));
    // A scenario action takes effect in the following second.
    for second in 41..=50 {
        for name in ["SpO2", "pulse rate", "skin temperature", "acceleration x"] {
            assert_eq!(reading_at(name, second), no_signal, "{name} in second {second}");
        }
        assert!(reading_at("heart rate", second).0.is_number(), "the ECG has a bus of its own: {second}");
    }
    for second in 81..=90 {
        for name in ["SpO2", "pulse rate", "heart rate"] {
            assert_eq!(reading_at(name, second), no_signal, "{name} in second {second}");
        }
        assert!(
            reading_at("acceleration x", second).0.is_number(),
            "the accelerometer's FIFO must not overflow: {second}"
        );
    }
    for name in ["SpO2", "heart rate", "skin temperature"] {
        assert!(
            reading_at(name, 75).0.is_number() && reading_at(name, 129).0.is_number(),
            "{name} must recover"
        );
    }
}

#[test]
fn wearable_traffic_reveals_no_plaintext() {
    let patient_id = "Quokka-of-room-9";
    let ward = Ward::open();
    let _patient = ward.pair(patient_id, &[]);
    let wire = Proxy::to(&ward.wearables);
    let code = ward.code(&["--wearable", "--patient", patient_id]);
    let address = wire.address();
    let line = ["--name", "Zanzibar-77", "--gateway", &address, "--headless", "--pair", &code];
    let wearable = ward.spot.start("wearable", &[&line[..], &["--speed", "0", "--samples", "200"]].concat());
    let started = wearable.wait(&json!({"event": "started"}));
    let session = wearable.wait(&json!({"event": "session"}));
    let gateway = wearable.wait(&json!({"event": "paired"}));
    wearable.end().assert_exit(0, &[]);
    let heard = wire.captures();
    let (up, down): (Vec<u8>, Vec<u8>) =
        heard.into_iter().fold(Default::default(), |(mut up, mut down), one| {
            up.extend(one.to_gateway);
            down.extend(one.to_client);
            (up, down)
        });
    assert!(up.len() > 5_000 && down.len() > 500, "the capture must include pairing, login and vitals");
    let hex = |id: &Value| -> Vec<u8> {
        let digits: Vec<u8> = id.as_str().unwrap().bytes().filter(u8::is_ascii_hexdigit).collect();
        digits.chunks(2).map(|pair| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
    };
    let text = |id: &Value| id.as_str().unwrap().as_bytes().to_vec();
    let mut secrets: Vec<Vec<u8>> =
        [patient_id, "Zanzibar-77", "D001", "vitalward-sim", "heart", "SpO2", "temperature", "/min"]
            .iter()
            .map(|word| word.as_bytes().to_vec())
            .collect();
    secrets.push(code.as_bytes()[4..].to_vec());
    secrets.push(code.replace('-', "").as_bytes()[3..].to_vec());
    secrets.extend([
        hex(&started["device"]),
        text(&started["device"]),
        hex(&gateway["gateway"]),
        hex(&session["session"]),
    ]);
    for secret in &secrets {
        let found = |bytes: &[u8]| bytes.windows(secret.len()).any(|window| window == secret.as_slice());
        assert!(!found(&up) && !found(&down), "{:?} is on the wire", String::from_utf8_lossy(secret));
    }
    // No 16-byte sequence may repeat, as it would if a keystream were reused on equal plaintexts.
    let mut pieces: Vec<&[u8]> = up.windows(16).collect();
    pieces.sort_unstable();
    assert!(pieces.windows(2).all(|pair| pair[0] != pair[1]), "a 16-byte sequence is repeated");
}

#[test]
fn flipped_bit_ends_the_session_and_loses_no_samples() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    ward.pair_wearable("W1", "P001", &["--samples", "1"]).end().assert_exit(0, &[]);
    // Flip one bit after the wearable has sent 20,000 bytes, in the middle of the vitals upload.
    let mut flipped = false;
    let wire = Proxy::tampering(&ward.wearables, move |way, before, bytes| {
        if way == crate::support::proxy::Direction::ToGateway && !flipped && before > 20_000 {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            flipped = true;
        }
    });
    let address = wire.address();
    let line = ["--name", "W1", "--gateway", &address, "--headless", "--speed", "0", "--samples", "600"];
    let output = ward.spot.start("wearable", &line).end();
    output.assert_exit(0, &[]);
    assert!(wire.captures().len() >= 2, "the wearable must have reconnected");
    let refusals = ward.cli_json(&["refusals"]);
    let reason = refusals[0]["reason"].as_str().unwrap_or_default();
    assert!(reason.contains("cannot decrypt") || reason.contains("frame"), "{refusals:#}");
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    assert_eq!(numbers(&stored).len(), 601);
    has_no_gap(&stored);
}
