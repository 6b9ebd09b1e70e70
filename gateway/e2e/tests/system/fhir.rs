//! FHIR over HTTPS and as an export, checked by two third-party validators.

use std::{collections::BTreeSet, fs, path::Path};

use gateway::app::DATABASE;
use gateway_store::Store;
use host::{Clock, datadir::DataDir};
use protocol::{
    id::{BootId, DeviceId, Seq},
    reading::Reason,
    time::UnixMillis,
    vitals::{Code, Decimal, KnownQuantity, Quantity, Sample, SampleTime, VitalsBatch},
    waveform::{Packed, Signal, Waveform},
};
use serde_json::{Value, json};

use crate::{
    export::{NAME, exported, populate_record},
    support::{
        Ward,
        https::{Https, WEB, token},
        json_includes,
    },
    vitals::more_acknowledgements,
};

const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;

/// Generates a year of nightly samples with gaps: every 5 minutes, then every 10 in the second half. Blood pressure is
/// taken each evening.
fn year_of_samples(first: u64) -> Vec<Sample> {
    let nights =
        (0..365).flat_map(|day| (0..480).step_by(if day < 180 { 5 } else { 10 }).map(move |at| (day, at)));
    let samples = (1_000_000..).zip(nights).filter(|(seq, _)| seq % 97 != 0).map(|(seq, (day, minute))| {
        let mut quantities = vec![
            KnownQuantity::HEART_RATE.measured(50 + i32::try_from(seq % 60).unwrap(), 0),
            match seq % 400 {
                0..30 => KnownQuantity::SPO2.reading(Err(Reason::FINGER_OFF)),
                30 => KnownQuantity::SPO2.measured(140, 0),
                _ => KnownQuantity::SPO2.measured(975, -1),
            },
        ];
        if minute == 0 || day == 364 {
            quantities.extend([
                KnownQuantity::SYSTOLIC.measured(120, 0),
                KnownQuantity::MEAN_PRESSURE.measured(93, 0),
            ]);
            quantities.extend((day % 9 > 0).then(|| KnownQuantity::DIASTOLIC.measured(80, 0)));
        }
        if day == 364 {
            let odd = KnownQuantity::HEART_RATE.measured(1, 0);
            quantities.push(Quantity { code: Code::Loinc(" a  b".into()), unit: "\0\t".into(), ..odd });
        }
        let since_boot_ms = day * DAY + minute * MINUTE + seq % 7 * 40;
        let taken = SampleTime { since_boot_ms, wall: Some(UnixMillis(first + since_boot_ms)) };
        Sample { seq: Seq(seq), boot: BootId(9), taken, simulated: true, quantities }
    });
    samples.collect()
}

/// Writes samples (half per device) and an alarm's ECG directly to a stopped gateway's store.
fn store_samples(folder: &Path, devices: [DeviceId; 2], samples: &[Sample], alarm: u64) {
    let data_dir = DataDir::open(folder).unwrap();
    let key = gateway_store::keyfile::obtain(&data_dir).unwrap().key;
    let store = Store::open(&folder.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    let now = Clock::start().now().wall;
    let wave = |first| Waveform {
        signal: Signal::ECG,
        boot: BootId(1),
        first,
        taken: SampleTime { since_boot_ms: 0, wall: Some(now) },
        rate_millihertz: 128_000,
        scale: Decimal { mantissa: 5, exponent: -3 },
        unit: "mV".into(),
        simulated: true,
        samples: Packed::pack(&[1, -2, 3]).0,
    };
    let ecg = postcard::to_allocvec(&vec![wave(0), wave(4)]).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        for (device, half) in devices.into_iter().zip(samples.chunks(samples.len().div_ceil(2))) {
            let batches =
                half.chunks(64).map(|some| VitalsBatch { previous: [0; 32], samples: some.to_vec() });
            let batches: Vec<_> = batches.collect();
            let written = store.write(move |ledger| {
                batches.iter().try_for_each(|batch| ledger.append_vitals(device, batch, None, now).map(drop))
            });
            written.await.unwrap();
            while store.keep_up(now, true).await.unwrap() {}
        }
        store.write(move |ledger| ledger.keep_ecg(alarm, &ecg)).await.unwrap();
        store.close().await;
    });
}

/// Runs the FHIR validators and returns their errors and counts per type and profile, or `None` if they are not
/// installed.
fn validate(ward: &Ward, resources: &[Value]) -> Option<Value> {
    let tools = crate::support::validators()?;
    let file = ward.spot.path().join("judged.ndjson");
    fs::write(&file, resources.iter().map(|one| one.to_string() + "\n").collect::<String>()).unwrap();
    let script = tools + "/fhir.cjs";
    let ran = ward.spot.command("node", &[&script, file.to_str().unwrap()]).output().unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    Some(serde_json::from_slice(&ran.stdout).unwrap())
}

/// Returns the (time, value) pairs of a FHIR Observation.
fn values(one: &Value) -> Vec<(f64, f64)> {
    let ms =
        |time: &Value| time.as_str().unwrap().parse::<jiff::Timestamp>().unwrap().as_millisecond() as f64;
    let Some(data) = one["valueSampledData"]["data"].as_str() else {
        return Vec::from_iter(
            one["valueQuantity"]["value"].as_f64().map(|is| (ms(&one["effectiveDateTime"]), is)),
        );
    };
    let (start, period) =
        (ms(&one["effectiveDateTime"]), one["valueSampledData"]["period"].as_f64().unwrap());
    let all = (0..).zip(data.split(' '));
    all.filter_map(|(at, value)| Some((start + f64::from(at) * period, value.parse().ok()?))).collect()
}

/// A resource without `meta.lastUpdated`, which only searches report for observations.
fn undated(resource: &Value) -> Value {
    let mut resource = resource.clone();
    resource["meta"]["lastUpdated"] = Value::Null;
    resource
}

#[test]
fn exported_and_served_fhir_passes_both_validators() {
    let mut ward = Ward::open_with(&WEB);
    let (patient, wearable, _) = populate_record(&ward);
    let second = ward.pair_wearable("W2", "P001", &["--speed", "20"]);
    more_acknowledgements(&second, 1);
    ward.cli_json(&["hold", "P001"]);
    ward.cli_json(&["patient", "add", "Bob", "--patient", "bed_2.b", "--born", "1950-02-01"]);
    let alarm =
        ward.gateway().wait(&json!({"event": "alarm", "condition": "help"}))["alarm"].as_u64().unwrap();
    let sessions = ward.gateway().all(&json!({"event": "session", "kind": "wearable"}));
    let devices: BTreeSet<DeviceId> =
        sessions.iter().map(|one| one["client"].as_str().unwrap().parse().unwrap()).collect();
    drop((patient, wearable, second));
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    let first = (Clock::start().now().wall.0 / DAY - 365) * DAY;
    let year = year_of_samples(first);
    store_samples(&ward.folder(), Vec::from_iter(devices).try_into().unwrap(), &year, alarm);
    ward.start();

    let file = fs::read_to_string(exported(&ward, "P001", "P001.fhir.ndjson", &[])).unwrap();
    let mut all: Vec<Value> = file.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let mut named = BTreeSet::new();
    for one in &all {
        let mut references =
            ["subject", "device", "patient"].iter().filter_map(|to| one[to]["reference"].as_str());
        assert!(references.all(|to| named.contains(to)), "{one}");
        assert!(named.insert(format!(
            "{}/{}",
            one["resourceType"].as_str().unwrap(),
            one["id"].as_str().unwrap()
        )));
    }
    let mut rates: Vec<_> =
        all.iter().filter(|one| one["code"]["text"] == "heart rate").flat_map(values).collect();
    rates.retain(|(time, _)| *time < (first + 365 * DAY) as f64);
    rates.sort_by(|one, other| one.0.total_cmp(&other.0));
    assert_eq!(rates.len(), year.len());
    for ((time, rate), sample) in rates.iter().zip(&year) {
        assert_eq!(*rate, sample.quantities[0].reading.unwrap().value.to_f64());
        assert!((time - sample.taken.wall.unwrap().0 as f64).abs() <= 1_001.0);
    }

    let (https, administrator) = (Https::to(&ward), token(&ward, "administrator", "1h"));
    let get = |path: &str, wanted| {
        let (status, body) = https.curl(&format!("/fhir/{path}"), &administrator, &[]);
        assert_eq!(status, wanted, "{path}: {body}");
        serde_json::from_str::<Value>(&body).unwrap()
    };
    let last_night =
        jiff::Timestamp::from_millisecond((first + 364 * DAY + 6 * MINUTE).try_into().unwrap()).unwrap();
    let last_night = format!("Observation?patient=P001&date=le{last_night}&_count=30");
    let mut served = vec![get("metadata", 200), get("Patient/P009", 404), get("Observation", 400)];
    for (search, wanted) in [
        ("Patient", json!({"id": "P001"})),
        ("Patient?identifier=bed_2.b", json!({"id": "bed-2-b.7", "birthDate": "1950-02-01"})),
        ("Device?patient=P001", json!({"status": "active", "patient": {"reference": "Patient/P001"}})),
        ("Observation?patient=P001", json!({"status": "final"})),
        (last_night.as_str(), json!({"code": {"text": "blood pressure"}})),
        (
            "Observation?patient=P001&device:missing=true",
            json!({"valueQuantity": {"value": 36.6, "code": "Cel"}}),
        ),
        ("Observation?patient=P001&code=NEWS2", json!({"valueQuantity": {"code": "{score}"}})),
        ("Observation?patient=P001&category=procedure", json!({"code": {"text": "ECG"}})),
        ("Communication?patient=P001", json!({"status": "completed", "priority": "stat"})),
        ("AuditEvent?_count=200", json!({"type": {"code": "record_exported"}, "action": "R"})),
    ] {
        let bundle = get(search, 200);
        let mut found = bundle["entry"].as_array().expect(search).iter().map(|entry| &entry["resource"]);
        let one = found
            .find(|one| json_includes(one, &wanted))
            .unwrap_or_else(|| panic!("{search}: {bundle}"))
            .clone();
        let (kind, id) = (one["resourceType"].as_str().unwrap(), one["id"].as_str().unwrap());
        assert_eq!(get(&format!("{kind}/{id}"), 200), one);
        assert!(
            kind == "AuditEvent"
                || one["device"].is_object()
                || id.starts_with("bed")
                || all.iter().any(|exported| exported["id"] == id && undated(exported) == undated(&one)),
            "{one}"
        );
        served.extend([one, bundle]);
    }
    let with = |text: &str| served.iter().find(|one| one["code"]["text"] == text).unwrap().clone();
    assert_eq!(all[0]["name"][0]["text"], NAME);
    let (ecg, exporter) = (with("ECG"), &served[served.len() - 2]["agent"]);
    assert_eq!(ecg["component"][0]["valueSampledData"]["data"], "1 -2 3 E 1 -2 3");
    assert_eq!(ecg["meta"]["tag"][0]["code"], "SIMULATED");
    assert_eq!(exporter[0]["role"][0]["text"], "owner");
    assert!(exporter[1]["who"]["display"].as_str().unwrap().starts_with("process "));

    let folder = ward.spot.path().join("all");
    let several = ["export", "--all", "--since", "1d", "--format", "fhir", "--out", folder.to_str().unwrap()];
    ward.cli(&several).assert_exit(0, &[]);
    assert!(["P001", "bed_2.b"].iter().all(|id| folder.join(format!("{id}.fhir.ndjson")).is_file()));
    ward.cli(&several).assert_exit(1, &["--overwrite"]);

    let broken = [
        ("/status", json!("nearly"), "fhir: Observation.status"),
        ("/effectiveDateTime", json!("yesterday"), "medplum: Observation.effective"),
        ("/code/coding/0/code", json!("1-8"), "BPCode"),
        ("/component/0/code/coding/0/code", json!("1-8"), "SystolicBP"),
        ("/category/0/coding/0/code", json!("survey"), "VSCat"),
        ("/component/0/valueQuantity/code", json!("kPa"), "is not mm[Hg]"),
    ];
    let pressures = broken.iter().map(|(field, value, _)| {
        let mut pressure = with("blood pressure");
        *pressure.pointer_mut(field).unwrap() = value.clone();
        pressure
    });
    let Some(output) = validate(&ward, &pressures.collect::<Vec<_>>()) else { return };
    for (field, _, error) in broken {
        assert!(output["errors"].to_string().contains(error), "{field}: {output}");
    }
    all.extend(served);
    let output = validate(&ward, &all).unwrap();
    println!("{output}");
    assert_eq!(output["errors"], json!([]));
    let kinds = "Patient Device Observation Communication AuditEvent Bundle OperationOutcome CapabilityStatement \
                 vitalsigns heartrate oxygensat resprate bodytemp bp";
    kinds.split(' ').for_each(|kind| assert!(output["kinds"][kind].is_u64(), "{kind}: {output}"));
}
