//! A device whose firmware is written in C: the example of the C interface, compiled by gcc, against the real gateway.

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use serde_json::json;
use wearable::agent::Pairing;

use crate::{
    conformance::check_device,
    support::{
        Spot, Ward,
        program::{built, until},
    },
    vitals::has_no_gap,
};

/// The example, compiled and linked with the library as docs/makers.md says.
static DEVICE: LazyLock<PathBuf> = LazyLock::new(|| {
    // With its own features these are compiled once more; optimising them would take longer than the stories.
    let quickly = ["vitalward-protocol", "wearable-core"]
        .map(|package| format!("--config=profile.dev.package.{package}.opt-level=0"));
    let folder = built(&["--package", "wearable-capi", "--lib", &quickly[0], &quickly[1]]);
    let capi = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../wearable-fw/capi");
    let program = folder.join("examples/c_device");
    let compiled = Command::new("gcc")
        .args(["-std=c11", "-Wall", "-Wextra", "-Werror", "-I"])
        .arg(capi.join("include"))
        .arg(capi.join("example/device.c"))
        .arg(folder.join("libvitalward_device.a"))
        .args(["-lpthread", "-ldl", "-lm", "-o"])
        .arg(&program)
        .status();
    assert!(compiled.expect("gcc is installed").success());
    program
});

fn address(of: &str) -> (&str, &str) {
    of.rsplit_once(':').unwrap()
}

#[test]
fn a_device_in_c_pairs_sends_its_samples_and_goes_on_after_a_restart() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let (host, port) = address(&ward.wearables);
    let storage = ward.spot.path().join("c-device");
    let storage = storage.to_str().unwrap();
    let device = DEVICE.to_str().unwrap();

    ward.spot.run(device, &[host, port, storage]).ended(1, &["it is not paired"]);
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let said = ward.spot.run(device, &[host, port, storage, &code]);
    said.ended(0, &[]);
    for part in [
        "paired with D001",
        "logged in at D001",
        "acknowledged up to sample 10",
        "all 10 SIMULATED samples up to number 10 are acknowledged",
    ] {
        assert!(said.text().contains(part), "{part}: {said:?}");
    }
    let vitals = ward.ask(&["vitals", "--patient", "P001", "--last", "100"]);
    assert_eq!(has_no_gap(&vitals), 10);
    assert!(vitals.as_array().unwrap().iter().all(|sample| sample["simulated"] == true), "{vitals}");
    assert!(vitals.to_string().contains("finger off"), "a reason travels like a value: {vitals}");

    let said = ward.spot.run(device, &[host, port, storage]);
    said.ended(0, &[]);
    assert!(said.text().contains("up to number 20"), "{said:?}");
    let vitals = ward.ask(&["vitals", "--patient", "P001", "--last", "100"]);
    assert_eq!(has_no_gap(&vitals), 20, "numbers are never used twice");
}

#[test]
fn flutter_in_the_raw_ecg_of_a_c_device_raises_an_alarm_with_the_beats_before_it() {
    let (device, ward) = (DEVICE.to_str().unwrap(), Ward::open());
    let _patient = ward.pair("P001", &[]);
    let (host, port) = address(&ward.wearables);
    let storage = ward.spot.path().join("c-device");
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let _device = ward.spot.start(device, &["--ecg", host, port, storage.to_str().unwrap(), &code]);
    let fibrillation = || {
        let alarms = ward.ask(&["alarms"]);
        let found = alarms
            .as_array()?
            .iter()
            .find(|alarm| alarm["condition"].to_string().contains("ventricular_fib"));
        found.map(|alarm| alarm["alarm"].to_string())
    };
    let number = until("the alarm", fibrillation, Option::is_some).unwrap();
    let ecg =
        until("its strip", || ward.ask(&["alarm", "show", &number])["ecg"].take(), |ecg| !ecg.is_null());
    assert!(ecg["onset_s"].as_f64() > Some(5.0) && ecg["simulated"] == true, "{ecg}");
    let samples: Vec<i64> =
        ecg["samples"].as_array().unwrap().iter().filter_map(serde_json::Value::as_i64).collect();
    let (beats, rest) = samples.split_at(200);
    assert!(beats.iter().any(|uv| *uv > 800) && beats.iter().all(|uv| *uv > -50), "{beats:?}");
    assert!(rest.iter().any(|uv| *uv < -500), "{rest:?}");
}

#[test]
fn the_example_passes_the_check_while_it_runs_and_the_check_ends_when_it_is_gone() {
    let (device, spot) = (DEVICE.to_str().unwrap(), Spot::new());
    let only = ["--only", "lost-ack,two-acks,future-ack,altered", "--only", "old-image", "--wait", "10s"];
    let (checking, gateway, code) = check_device(&only);
    let ((host, port), Pairing::Enter(code)) = (address(&gateway), code) else { unreachable!() };
    let storage = spot.path().join("c-device");
    let device = spot.start(device, &["--forever", host, port, storage.to_str().unwrap(), &code.to_string()]);
    for name in ["good", "lost-ack"] {
        let row = checking.wait(&json!({ "name": name }));
        assert_eq!(row["passed"], true, "{row}");
    }
    device.signal("TERM");
    device.end().ended(0, &[]);
    let said = checking.end();
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.lines.last().unwrap()["not_played"].as_u64() > Some(0), "{said:?}");
}
