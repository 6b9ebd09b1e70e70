//! A disk that stalls for 12 s (longer than the login and idle timeouts), and a gateway crash on a full disk.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use serde_json::json;

use crate::{
    releases,
    support::{Disk, Program, TestHost, Ward, program::path_of, until, ward::wait_for_group_key},
    vitals::more_acknowledgements,
};

/// Returns the environment assignments for a fault-injecting disk, and the file whose creation makes it stall.
pub(crate) fn disk(spot: &TestHost) -> ([String; 2], PathBuf) {
    let disk = Disk::new(spot, "disk");
    (disk.variables().map(|(name, path)| format!("{name}={}", path.display())), disk.switch("stalling"))
}

/// A gateway on a disk that can be made to stall.
struct StallingGateway {
    ward: Ward,
    switch: PathBuf,
}

impl StallingGateway {
    fn open() -> Self {
        Self::with(&path_of("gateway"))
    }

    /// Starts the given gateway executable on a disk that can be made to stall.
    fn with(gateway: &Path) -> Self {
        let spot = TestHost::new();
        let (words, switch) = disk(&spot);
        // The shell replaces the default gateway executable with the given one.
        let instead = format!("shift; exec {} \"$@\"", gateway.display());
        let launcher = ["env", &words[0], &words[1], "sh", "-c", &instead, "sh"];
        let ward = Ward::launched(spot, &launcher, &[]);
        Self { ward, switch }
    }

    /// Makes the next commit take 12 s.
    fn stall(&self) {
        File::create(&self.switch).unwrap();
    }
}

#[test]
fn alert_is_shown_promptly_when_the_patient_disk_stalls() {
    let ward = Ward::open();
    ward.pair("P001", &[]).kill();
    let (words, switch) = disk(&ward.spot);
    let program = path_of("patient");
    let line =
        [&[&*words[0], &*words[1], program.to_str().unwrap()], &ward.patient_line("P001", &[])[..]].concat();
    let patient = ward.spot.start("env", &line);
    wait_for_group_key(&patient);
    File::create(&switch).unwrap();
    ward.alert(&["Leave the building", "--wait", "0ms"]);
    let alert = patient.wait(&json!({"event": "alert", "text": "Leave the building"}));
    assert!(!switch.exists(), "the disk must have stalled");
    assert!(alert["age_ms"].as_u64() < Some(10_000), "{alert}");
    let (exit, report) = ward.alert(&["Meet in the garden", "--wait", "20s"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(1)), "{report:#}");
    assert!(never_disconnected(&patient));
}

#[test]
fn restart_reports_writes_lost_in_a_crash_on_a_full_disk() {
    let mut disk = StallingGateway::open();
    let patient = disk.ward.pair("P001", &[]);
    disk.ward.pair("P002", &[]).kill();
    let full = disk.switch.with_extension("full");
    File::create(&full).unwrap();
    disk.ward.cli(&["revoke", "--patient", "P002"]).assert_exit(3, &["not recorded"]);
    let (exit, report) = disk.ward.alert(&["Leave the building"]);
    assert_eq!((exit, &report["recorded"]), (0, &json!(false)), "{report:#}");
    patient.wait(&json!({"event": "alert", "text": "Leave the building"}));
    let note = disk.ward.folder().join("unrecorded");
    let is_noted = || {
        disk.ward.cli_json(&["status"]);
        std::fs::read_to_string(&note).unwrap().starts_with("1 1 ")
    };
    assert!((0..1_000).any(|_| is_noted()), "the pending writes were never noted");
    disk.ward.take_gateway().kill();
    std::fs::remove_file(full).unwrap();
    disk.ward.start();
    let left = &disk.ward.cli_json(&["status"])["left_unrecorded"];
    assert_eq!((&left["alerts"], &left["receipts"]), (&json!(1), &json!(1)));
    assert!(left["events"].as_u64() >= Some(1), "{left}");
    let lines = disk.ward.cli(&["status"]).lines;
    let is_warning = |line: &serde_json::Value| {
        line.as_str()
            .is_some_and(|line| line.contains("1 alert and 1 receipt") && line.contains("NOT RECORDED"))
    };
    assert!(lines.iter().any(is_warning), "{lines:?}");
    // The alert that was never stored can still be cancelled, and the revocation still holds.
    disk.ward.cli(&["alert", "--cancel", report["alert"].as_str().unwrap()]).assert_exit(0, &[]);
    patient.wait(&json!({"event": "alert", "cancels": report["alert"]}));
    let revoked = disk.ward.patient("P002", &[]);
    revoked.wait_for("the reason for the refusal", |line| {
        line["event"] == "refused" && line["reason"].as_str().unwrap().contains("does not know this computer")
    });
    disk.ward.gateway().signal("TERM");
    disk.ward.take_gateway().end().assert_exit(0, &[]);
    disk.ward.start();
    assert_eq!(
        disk.ward.cli_json(&["status"])["left_unrecorded"],
        serde_json::Value::Null,
        "must be reported only once"
    );
    assert_eq!(disk.ward.cli_json(&["patients"]).as_array().unwrap().len(), 1);
}

#[test]
fn alarms_and_emergencies_survive_a_full_disk_and_a_crash() {
    let StallingGateway { mut ward, switch } = StallingGateway::open();
    ward.pair("P001", &[]).kill();
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--button"]);
    let full = ["full", "crammed"].map(|name| switch.with_extension(name));
    full.iter().for_each(|switch| drop(File::create(switch).unwrap()));
    assert_eq!(ward.alert(&["Leave the building", "--wait", "0ms"]).1["recorded"], false);
    ward.spot.run("wearable", &["ctl", "--name", "W1", "button", "twice"]).assert_exit(0, &[]);
    let number = ward.gateway().wait(&json!({"event": "alarm", "condition": "help"}))["alarm"].to_string();
    wearable.kill();
    let accepted = ward.cli_json(&["alarm", "accept", &number, "--as", "Ann"]);
    // Wait for two updates of the preallocated `pending` file, because the first may have begun before the alarm was
    // accepted.
    for text in ["Use the stairs", "Meet in the garden"] {
        let head = || std::fs::read(ward.folder().join("pending")).ok().map(|bytes| bytes[..16].to_vec());
        let before = head();
        ward.alert(&[text, "--wait", "0ms"]);
        until("the reserved file is updated", head, |now| now.is_none() || *now != before);
    }
    ward.take_gateway().kill();
    full.iter().for_each(|switch| std::fs::remove_file(switch).unwrap());
    ward.start();
    let alarms = ward.cli_json(&["alarms"]);
    let is_same =
        |alarm: &serde_json::Value| ["alarm", "owner", "since"].iter().all(|key| alarm[key] == accepted[key]);
    assert!(alarms.as_array().unwrap().iter().any(is_same), "{alarms}");
    assert_eq!(ward.cli_json(&["alerts"])[0]["missing"][0]["patient"], "P001");
    ward.patient("P001", &[]).wait(&json!({"event": "alert", "text": "Leave the building"}));
}

/// Whether the program has never been disconnected.
fn never_disconnected(program: &Program) -> bool {
    program.all(&json!({"event": "disconnected"})).is_empty()
}

#[test]
fn disk_stall_ends_no_session_and_writes_catch_up() {
    let disk = StallingGateway::open();
    let patient = disk.ward.pair("P001", &[]);
    let wearable = disk.ward.pair_wearable("W1", "P001", &[]);
    more_acknowledgements(&wearable, 1);
    disk.stall();
    let (exit, report) = disk.ward.alert(&["Help is needed in room 7"]);
    assert_eq!(
        (exit, &report["decrypted"], &report["recorded"]),
        (0, &json!(1), &json!(false)),
        "{report:#}"
    );
    more_acknowledgements(&wearable, 3);
    assert!(!disk.switch.exists(), "the disk must have stalled");
    let status = disk.ward.cli_json(&["status"]);
    assert_eq!((&status["storage"], &status["storage_slow"]), (&json!("ok"), &json!(true)));
    assert!(status["longest_commit_ms"].as_u64() >= Some(10_000), "{status:#}");
    assert!(never_disconnected(&patient) && never_disconnected(&wearable));
    let (exit, report) = disk.ward.alert(&["Still there?"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(1)));
    let is_recorded = || {
        let alerts = disk.ward.cli_json(&["alerts"]);
        let mut alerts = alerts.as_array().unwrap().iter();
        alerts.all(|alert| alert["recorded"] == true && alert["decrypted"] == 1)
    };
    assert!((0..1_000).any(|_| is_recorded()), "the alerts were never recorded");
}

/// A client abandons a session resumption that is stuck on the disk, and logs in again. When the abandoned attempt
/// completes, it must not displace the new session.
#[test]
fn patients_reconnect_after_restart_on_a_stalling_disk() {
    let mut disk = StallingGateway::open();
    let mut patients = vec![disk.ward.pair("P001", &[]), disk.ward.pair("P002", &[])];
    for (n, release) in releases::all().iter().enumerate() {
        let id = format!("P1{n:02}");
        let code = disk.ward.code(&["--patient", &id]);
        let mut old = disk.ward.spot.command("env", &[]);
        old.arg(release.join("patient")).args(disk.ward.patient_line(&id, &["--pair", &code, "--create"]));
        let old = Program::start(old, None);
        wait_for_group_key(&old);
        patients.push(old);
    }
    // Freeze the clients, so that none reconnects before the disk stalls.
    patients.iter().for_each(|patient| patient.signal("STOP"));
    disk.ward.take_gateway().kill();
    disk.ward.start();
    disk.stall();
    patients.iter().for_each(|patient| patient.signal("CONT"));
    for patient in &patients {
        wait_for_group_key(patient);
    }
    assert!(!disk.switch.exists(), "the disk must have stalled");
    let (exit, report) = disk.ward.alert(&["Everybody there?"]);
    assert_eq!((exit, &report["decrypted"]), (0, &json!(patients.len())), "{report:#}");
}

/// A gateway from an earlier release lets an abandoned login displace the new session. The current client must
/// reconnect, not exit.
#[test]
fn client_reconnects_to_released_gateway_on_a_stalling_disk() {
    for release in releases::all() {
        let mut disk = StallingGateway::with(&release.join("gateway"));
        let patients = ["P001", "P002", "P003"].map(|id| disk.ward.pair(id, &[]));
        disk.ward.take_gateway().kill();
        disk.ward.start();
        disk.stall();
        patients.iter().for_each(wait_for_group_key);
        disk.ward.gateway().wait_until("all three patients to be connected", |lines| {
            let last =
                |id: &str| lines.iter().rfind(|line| line["client"] == id).map(|line| line["event"].clone());
            ["P001", "P002", "P003"].iter().all(|id| last(id) == Some(json!("session"))).then_some(())
        });
        let (exit, report) = disk.ward.alert(&["Everybody there?"]);
        assert_eq!((exit, &report["decrypted"]), (0, &json!(3)), "{report:#}");
    }
}
