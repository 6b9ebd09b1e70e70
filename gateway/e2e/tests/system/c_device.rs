//! Compiles the C library's example device with gcc and runs it against a real gateway.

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
        TestHost, Ward,
        program::{cargo_build, until},
    },
    vitals::has_no_gap,
};

/// Path of the example program, compiled and linked as described in docs/guides/devices/building-a-device.md.
static DEVICE: LazyLock<PathBuf> = LazyLock::new(|| {
    // The C library's features force a rebuild of these crates. Optimising them would take longer than the tests.
    let quickly = ["vitalward-protocol", "wearable-core"]
        .map(|package| format!("--config=profile.dev.package.{package}.opt-level=0"));
    let folder = cargo_build(&["--package", "wearable-capi", "--lib", &quickly[0], &quickly[1]]);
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
fn c_device_pairs_uploads_and_continues_after_restart() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let (host, port) = address(&ward.wearables);
    let storage = ward.spot.path().join("c-device");
    let storage = storage.to_str().unwrap();
    let device = DEVICE.to_str().unwrap();

    ward.spot.run(device, &[host, port, storage]).assert_exit(1, &["it is not paired"]);
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let output = ward.spot.run(device, &[host, port, storage, &code]);
    output.assert_exit(0, &[]);
    for part in [
        "paired with D001",
        "logged in at D001",
        "acknowledged up to sample 10",
        "all 10 SIMULATED samples up to number 10 are acknowledged",
    ] {
        assert!(output.text().contains(part), "{part}: {output:?}");
    }
    let vitals = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100"]);
    assert_eq!(has_no_gap(&vitals), 10);
    assert!(vitals.as_array().unwrap().iter().all(|sample| sample["simulated"] == true), "{vitals}");
    assert!(
        vitals.to_string().contains("finger off"),
        "the reason for a missing value must be stored: {vitals}"
    );

    let output = ward.spot.run(device, &[host, port, storage]);
    output.assert_exit(0, &[]);
    assert!(output.text().contains("up to number 20"), "{output:?}");
    let vitals = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100"]);
    assert_eq!(has_no_gap(&vitals), 20, "sequence numbers must not be reused");
}

#[test]
fn c_device_flutter_raises_alarm_with_preceding_ecg() {
    let (device, ward) = (DEVICE.to_str().unwrap(), Ward::open());
    let _patient = ward.pair("P001", &[]);
    let (host, port) = address(&ward.wearables);
    let storage = ward.spot.path().join("c-device");
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let _device = ward.spot.start(device, &["--ecg", host, port, storage.to_str().unwrap(), &code]);
    let fibrillation = || {
        let alarms = ward.cli_json(&["alarms"]);
        let found = alarms
            .as_array()?
            .iter()
            .find(|alarm| alarm["condition"].to_string().contains("ventricular_fib"));
        found.map(|alarm| alarm["alarm"].to_string())
    };
    let number = until("the alarm", fibrillation, Option::is_some).unwrap();
    let ecg = until(
        "the alarm's ECG strip",
        || ward.cli_json(&["alarm", "show", &number])["ecg"].take(),
        |ecg| !ecg.is_null(),
    );
    assert!(ecg["onset_s"].as_f64() > Some(5.0) && ecg["simulated"] == true, "{ecg}");
    let samples: Vec<i64> =
        ecg["samples"].as_array().unwrap().iter().filter_map(serde_json::Value::as_i64).collect();
    let (beats, rest) = samples.split_at(200);
    assert!(beats.iter().any(|uv| *uv > 800) && beats.iter().all(|uv| *uv > -50), "{beats:?}");
    assert!(rest.iter().any(|uv| *uv < -500), "{rest:?}");
}

#[test]
fn check_device_passes_c_example_and_stops_when_it_exits() {
    let (device, spot) = (DEVICE.to_str().unwrap(), TestHost::new());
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
    device.end().assert_exit(0, &[]);
    let output = checking.end();
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(output.lines.last().unwrap()["not_played"].as_u64() > Some(0), "{output:?}");
}
