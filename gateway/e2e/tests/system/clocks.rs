//! System suspend and clock changes must neither make stale data look current nor lose an alert.

use serde_json::{Value, json};

use crate::{
    releases,
    support::{AdjustableClock, Program, TestHost, Ward, until, ward::wait_for_group_key},
    wearable_clones::{start, versions},
};

const HOUR: u64 = 3_600;

/// Returns P001's entry from `gateway patients`.
fn bed(ward: &Ward) -> Value {
    ward.cli_json(&["patients"])[0].clone()
}

/// Waits until the vitals of P001 are current.
fn wait_for_current_vitals(ward: &Ward, wearable: &Program) {
    while bed(ward)["vitals_current"] != true {
        wearable.wait(&json!({"event": "acknowledged"}));
    }
}

#[test]
fn resume_from_suspend_marks_vitals_stale_and_reconnects() {
    let clock = AdjustableClock::new();
    let ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    wait_for_current_vitals(&ward, &wearable);
    // Freeze the wearable, so that the first query after the suspend precedes any new sample.
    wearable.signal("STOP");
    clock.set(0, 8 * HOUR);
    let morning = bed(&ward);
    assert_eq!(morning["vitals_current"], false, "{morning:#}");
    until(
        "the old session has timed out",
        || ward.cli_json(&["status"]),
        |status| status["wearables_connected"] == 0,
    );
    wearable.signal("CONT");
    let (exit, report) = ward.alert(&["Good morning", "--wait", "60s"]);
    assert_eq!(exit, 0, "{report:#}");
    wearable.wait(&json!({"event": "session"}));
    wait_for_current_vitals(&ward, &wearable);
}

#[test]
fn alert_age_includes_time_in_suspend() {
    let [clock, gateways] = [AdjustableClock::new(), AdjustableClock::new()];
    let ward = Ward::launched(TestHost::new().with(&gateways), &[], &[]);
    let computer = TestHost::new().with(&clock);
    let patient = pair(&ward, &computer, "patient");
    patient.signal("STOP");
    ward.alert(&["Leave the building", "--wait", "0ms"]);
    clock.set(0, 18);
    // The client may drop its silent session before it reads the alert, and then gets the time from a new login.
    gateways.set(18, 0);
    patient.signal("CONT");
    let alert = patient.wait(&json!({"event": "alert", "text": "Leave the building"}));
    assert!(alert["age_ms"].as_u64() >= Some(18_000), "{alert}");
}

#[test]
fn vitals_recover_quickly_after_a_gateway_clock_change() {
    let clock = AdjustableClock::new();
    let ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    wait_for_current_vitals(&ward, &wearable);
    for by in [-90, 3_600, 0] {
        clock.set(by, 0);
        let was_clock_set = |bed: Value| bed["clock_was_set"] == true;
        assert!((0..1_000).any(|_| was_clock_set(bed(&ward))), "the clock change of {by} s was not reported");
        let acknowledged = || wearable.all(&json!({"event": "acknowledged"})).len();
        let before = acknowledged();
        let offset = |sample: &Value| {
            let at =
                |field: &str| sample[field].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok());
            Some(at("received")?.duration_since(at("time")?).as_secs())
        };
        let is_right = |bed: &Value| {
            bed["vitals_current"] == true
                && offset(&bed["last_vitals"]).is_some_and(|off| (0..5).contains(&off))
        };
        while !is_right(&bed(&ward)) {
            assert!(acknowledged() < before + 8, "set by {by} s: {:#}", bed(&ward));
            wearable.wait(&json!({"event": "acknowledged"}));
        }
    }
}

/// Returns the patient client of each release and of the current build.
fn programs() -> Vec<String> {
    let released = releases::all().into_iter().map(|release| release.join("patient").display().to_string());
    released.chain(["patient".to_owned()]).collect()
}

/// Pairs P001 on the given computer, using a patient client executable from [`programs`].
fn pair(ward: &Ward, spot: &TestHost, program: &str) -> Program {
    let code = ward.code(&["--patient", "P001"]);
    let patient = spot.start(program, &ward.patient_line("P001", &["--pair", &code, "--create"]));
    wait_for_group_key(&patient);
    patient
}

/// Asserts that the patient client decrypts the original broadcast, not a copy resent because its clock is wrong. Only
/// the original has a group key epoch.
#[track_caller]
fn assert_reads_original_broadcast(ward: &Ward, patient: &Program, program: &str) {
    let (exit, report) = ward.alert(&["Leave the building"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(1)), "{program}: {report:#}");
    let alert = patient.wait(&json!({"event": "alert", "text": "Leave the building"}));
    assert!(alert["epoch"].is_string(), "{program}: {alert}");
}

#[test]
fn alert_arrives_after_patient_clock_jumps_25_hours_ahead() {
    for program in programs() {
        let (ward, clock) = (Ward::open(), AdjustableClock::new());
        let computer = TestHost::new().with(&clock);
        let patient = pair(&ward, &computer, &program);
        clock.set(25 * 3_600, 0);
        assert_reads_original_broadcast(&ward, &patient, &program);
    }
}

#[test]
fn alert_arrives_after_gateway_clock_jumps_two_days_back() {
    for program in programs() {
        let (clock, computer) = (AdjustableClock::new(), TestHost::new());
        let ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
        let patient = pair(&ward, &computer, &program);
        clock.set(-48 * 3_600, 0);
        assert_reads_original_broadcast(&ward, &patient, &program);
    }
}

#[test]
fn patient_with_wrong_clock_is_warned_and_gets_alerts() {
    for program in programs() {
        let (ward, clock) = (Ward::open_with(&["--clock-tolerance", "20s"]), AdjustableClock::new());
        let computer = TestHost::new().with(&clock);
        let patient = pair(&ward, &computer, &program);
        patient.signal("TERM");
        patient.end().assert_exit(0, &[]);
        for by in [90, -90] {
            clock.set(by, 0);
            let patient = computer.start(&program, &ward.patient_line("P001", &[]));
            let refused = patient.wait(&json!({"event": "refused"}));
            let reason = refused["reason"].as_str().unwrap();
            for part in ["clock", "says 20", "the gateway 20", "timedatectl"] {
                assert!(reason.contains(part), "{program}: {part:?} is not in {reason}");
            }
            assert!((85..=95).any(|off| reason.contains(&format!(" {off} s"))), "{reason}");
            wait_for_group_key(&patient);
            let ahead = bed(&ward)["clock_ahead_ms"].as_i64().unwrap_or_default();
            assert!((ahead / 1_000 - by).abs() < 5, "{program}: {ahead}");
            let (exit, report) = ward.alert(&["Leave the building"]);
            assert_eq!((exit, &report["decrypted"]), (0, &json!(1)), "{program}: {report:#}");
            patient.signal("TERM");
            patient.end().assert_exit(0, &[]);
        }
    }
}

#[test]
fn gateway_with_wrong_clock_warns_and_delivers_alerts() {
    let clock = AdjustableClock::new();
    let mut ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
    let computer = TestHost::new();
    let patients: Vec<Program> = (1..=2)
        .map(|n| {
            let id = format!("P00{n}");
            let code = ward.code(&["--patient", &id]);
            computer.start("patient", &ward.patient_line(&id, &["--pair", &code, "--create"]))
        })
        .collect();
    patients.iter().for_each(wait_for_group_key);
    assert_eq!(ward.cli_json(&["status"])["gateway_clock_ahead_ms"], Value::Null);
    // Simulate a restart after a power cut, with no time server available.
    ward.take_gateway().kill();
    clock.set(-10_800, 0);
    ward.start();
    for patient in &patients {
        patient.wait_until("a session with the restarted gateway", |lines| {
            (lines.iter().filter(|line| line["event"] == "group").count() >= 2).then_some(())
        });
    }
    let (exit, report) = ward.alert(&["Leave the building"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(2)), "{report:#}");
    let is_wrong = |status: &Value| {
        status["gateway_clock_ahead_ms"].as_i64().is_some_and(|ahead| (ahead + 10_800_000).abs() < 5_000)
    };
    assert!(is_wrong(&report) && is_wrong(&ward.cli_json(&["status"])), "{report:#}");
}

#[test]
fn wearable_paired_under_a_fast_clock_recovers_its_time() {
    for version in versions() {
        let clock = AdjustableClock::new();
        clock.set(172_800, 0);
        let ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
        let _patient = ward.pair("P001", &[]);
        let code = ward.code(&["--wearable", "--patient", "P001"]);
        let wearable = start(&ward, version.as_deref(), &["--pair", &code, "--create"]);
        wait_for_current_vitals(&ward, &wearable);
        clock.set(0, 0);
        let reckoned = |bed: &Value| !bed["last_vitals"]["time_by_gateway"].is_null();
        let wait_for = |is_so: &dyn Fn(&Value) -> bool| {
            while !is_so(&bed(&ward)) {
                wearable.wait(&json!({"event": "acknowledged"}));
            }
        };
        wait_for(&|bed| reckoned(bed) && bed["vitals_current"] == true);
        assert_eq!(ward.cli_json(&["wearables"])[0]["has_no_time"], true);
        let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "1"]);
        assert!(stored[0]["time_by_gateway"].is_string(), "{stored:#}");
        if version.is_some_and(|release| release.ends_with(releases::FIRST)) {
            let cure = "pair it again: gateway pair --wearable --patient P001";
            ward.cli(&["set-clock", "--wearable", "W1"]).assert_exit(1, &[cure]);
        } else {
            ward.cli(&["set-clock"]).assert_exit(0, &[]);
            wait_for(&|bed| !reckoned(bed) && bed["vitals_current"] == true);
            assert_eq!(ward.cli_json(&["wearables"])[0]["has_no_time"], false);
        }
    }
}
