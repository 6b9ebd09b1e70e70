//! Provisioning of a patient's computer by QR code, and its certificate's renewal, expiry and revocation.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
};

use provision::seal::{MACHINE_ID_VARIABLE, MachineKey};
use serde_json::{Value, json};

use crate::{
    releases::{self, released},
    support::{
        AdjustableClock, Program, ProgramOutput, Proxy, TestHost, Ward, program::WAIT_TIMEOUT,
        ward::wait_for_group_key,
    },
};

const DAY: i64 = 86_400;

fn start(spot: &TestHost, more: &[&str]) -> Program {
    spot.start("patient", &[&["--headless"], more].concat())
}

#[track_caller]
fn wait_for_state(patient: &Program, state: &str) -> Value {
    patient.wait(&json!({"event": "provisioning", "provisioningState": state}))
}

#[track_caller]
fn ctl(spot: &TestHost, action: &str) -> Value {
    spot.run("patient", &["ctl", "provision", action, "--json"]).json().clone()
}

fn scan_line(shown: &Value) -> Vec<&str> {
    // An already paired computer identifies its own patient, so `--patient` is omitted.
    let patient_flags: &[&str] = if shown["isProvisioned"] == true { &[] } else { &["--patient", "P001"] };
    [&["provision", "scan", shown["qrCodeData"].as_str().unwrap()], patient_flags].concat()
}

fn scan(ward: &Ward, shown: &Value) -> ProgramOutput {
    ward.cli(&scan_line(shown))
}

/// Provisions P001 on a computer that was started without an id or gateway address.
pub(crate) fn provisioned(ward: &Ward) -> Program {
    let patient = start(&ward.spot, &["--provision"]);
    scan(ward, &wait_for_state(&patient, "ReadyToPair")).assert_exit(0, &[]);
    wait_for_state(&patient, "Provisioned");
    wait_for_group_key(&patient);
    patient
}

fn begin_reprovisioning(ward: &Ward, patient: &Program) -> Value {
    ward.cli_json(&["provision", "reprovision", "P001", "--yes"]);
    wait_for_state(patient, "Reprovisioning")
}

#[track_caller]
fn assert_receives_alert(ward: &Ward, patient: &Program, text: &str) {
    assert_eq!(ward.alert(&[text]).1["decrypted"], 1);
    patient.wait(&json!({"event": "alert", "text": text}));
}

#[track_caller]
fn wait_for_refusal(patient: &Program, words: &str) {
    let waiting = patient.wait(&json!({"event": "waiting", "retry_ms": 60_000}));
    assert!(waiting["reason"].as_str().unwrap().contains(words), "{waiting}");
    assert!(patient.all(&json!({"event": "session"})).is_empty());
}

fn folder(spot: &TestHost) -> PathBuf {
    spot.path().join("patient-P001")
}

fn files(spot: &TestHost) -> Vec<PathBuf> {
    let all = fs::read_dir(folder(spot)).unwrap().map(|entry| entry.unwrap().path());
    all.filter(|path| path.extension().is_some_and(|end| end == "json")).collect()
}

/// Copies the patient's JSON files to a new home directory.
fn copied(spot: &TestHost) -> TestHost {
    let copy = TestHost::new();
    host::datadir::DataDir::open(&folder(&copy)).unwrap();
    for file in files(spot) {
        fs::copy(&file, folder(&copy).join(file.file_name().unwrap())).unwrap();
    }
    copy
}

fn on_machine(spot: &TestHost, id: &str, more: &[&str]) -> Program {
    let file = spot.path().join("machine-id");
    fs::write(&file, id).unwrap();
    let mut command = spot.command("patient", &[&["--headless"], more].concat());
    command.env(MACHINE_ID_VARIABLE, file);
    Program::start(command, None)
}

/// A proxy at the gateway's advertised address, which corrupts all traffic while `is_broken` is set.
struct FaultyRoute {
    proxy: Proxy,
    is_broken: Arc<AtomicBool>,
    used: mpsc::Receiver<()>,
    _gateway: Program,
}

fn ward_with_faulty_route() -> (Ward, FaultyRoute) {
    let mut ward = Ward::open();
    let (is_broken, (sender, used)) = (Arc::new(AtomicBool::new(true)), mpsc::channel());
    let breaks = Arc::clone(&is_broken);
    let proxy = Proxy::tampering(&ward.patients, move |_, _, bytes| {
        if breaks.load(Ordering::SeqCst) {
            bytes.fill(0);
        }
        sender.send(()).ok();
    });
    ward.take_gateway().kill();
    let line = format!(
        "--id D001 --headless --listen {} --wearable-listen {} --address {}",
        ward.patients, ward.wearables, proxy.address
    );
    let gateway = ward.spot.start("gateway", &line.split(' ').collect::<Vec<_>>());
    gateway.wait(&json!({"event": "listening"}));
    (ward, FaultyRoute { proxy, is_broken, used, _gateway: gateway })
}

/// Simulates a power cut after the client stores its new configuration but before it logs in.
fn cut_off(ward: &Ward, road: &FaultyRoute, patient: Program, shown: &Value) -> Program {
    let technician = ward.spot.start("gateway", &scan_line(shown));
    road.used.recv_timeout(WAIT_TIMEOUT).unwrap();
    patient.kill();
    road.is_broken.store(false, Ordering::SeqCst);
    technician
}

#[test]
fn provisioned_computer_gets_alerts_and_seals_its_keys() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    assert_receives_alert(&ward, &patient, "Welcome");
    let view = ctl(&ward.spot, "show");
    assert_eq!(view["certificateStatus"], "valid");
    assert_eq!(view["serverUrl"], format!("tls://{}", ward.patients));
    patient.kill();
    for file in files(&ward.spot) {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    for name in ["identity.json", "ticket.json"] {
        assert!(fs::read(folder(&ward.spot).join(name)).unwrap().starts_with(b"vitalward sealed"));
    }
    on_machine(&copied(&ward.spot), "the id of another machine", &[])
        .end()
        .assert_exit(78, &["sealed to another machine"]);
    start(&ward.spot, &[]).wait(&json!({"event": "session", "resumed": true}));
}

#[test]
fn unprovisioned_computer_answers_ctl_and_leaves_no_files() {
    let spot = TestHost::new();
    spot.run("patient", &["ctl", "provision", "show"]).assert_exit(69, &["patient --provision"]);
    let patient = start(&spot, &["--provision"]);
    let shown = wait_for_state(&patient, "ReadyToPair");
    assert!(shown["qrCodeData"].as_str().unwrap().contains(r#""deviceSerial":"PC-"#));
    let status = ctl(&spot, "show");
    assert!((1..=600).contains(&status["expirationTime"].as_u64().unwrap()), "{status}");
    assert!(status["qrCodeData"].as_str().unwrap().contains(shown["pairingCode"].as_str().unwrap()));
    // The status has eight properties, plus the certificate's expiry date.
    let all = json!({
        "provisioningState": "ReadyToPair",
        "pairingCode": shown["pairingCode"],
        "qrCodeData": status["qrCodeData"],
        "expirationTime": status["expirationTime"],
        "errorMessage": null,
        "isProvisioned": false,
        "serverUrl": null,
        "certificateStatus": "none",
        "certificateExpiresAt": null,
    });
    assert_eq!(status, all);
    assert_ne!(ctl(&spot, "regenerate")["pairingCode"], shown["pairingCode"]);
    assert_eq!(ctl(&spot, "cancel")["provisioningState"], "NotProvisioned");
    spot.run("patient", &["ctl", "provision", "regenerate"]).assert_exit(1, &["not possible now"]);
    assert_eq!(ctl(&spot, "start")["provisioningState"], "ReadyToPair");
    patient.signal("TERM");
    patient.end().assert_exit(0, &[]);
    assert_eq!(fs::read_dir(spot.path()).unwrap().count(), 0);
}

#[test]
fn missing_machine_id_blocks_provisioning_but_not_alerts() {
    let ward = Ward::open();
    on_machine(&ward.spot, "", &["--provision"]).end().assert_exit(78, &["no id to seal keys to"]);
    ward.pair("P001", &[]).kill();
    let socket = folder(&ward.spot).join("control.sock");
    fs::remove_file(&socket).and_then(|()| fs::create_dir(&socket)).unwrap();
    let patient = on_machine(&ward.spot, "", &[]);
    wait_for_group_key(&patient);
    ward.cli_json(&["provision", "reprovision", "P001", "--yes"]);
    patient.wait(&json!({"event": "refused"}));
    assert_receives_alert(&ward, &patient, "As ever");
    assert!(patient.all(&json!({"event": "provisioning"})).is_empty());
}

#[test]
fn provisioned_keys_are_refused_without_the_certificate() {
    let ward = Ward::open();
    provisioned(&ward).kill();
    let file = folder(&ward.spot).join("identity.json");
    let machine = MachineKey::read(Path::new("/proc/sys/kernel/random/boot_id")).unwrap();
    let mut kept: Value = serde_json::from_slice(&machine.open(&fs::read(&file).unwrap()).unwrap()).unwrap();
    kept.as_object_mut().unwrap().remove("certified").unwrap();
    fs::write(&file, kept.to_string()).unwrap();
    wait_for_refusal(&start(&ward.spot, &[]), "does not know this computer");
}

#[test]
fn failed_connection_test_keeps_session_and_can_be_retried() {
    let (ward, road) = ward_with_faulty_route();
    let patient = ward.pair("P001", &[]);
    scan(&ward, &begin_reprovisioning(&ward, &patient)).assert_exit(1, &["Connection Test Failed"]);
    assert_eq!(wait_for_state(&patient, "Error")["isProvisioned"], true);
    assert_eq!(road.proxy.captures().len(), 3);
    assert_receives_alert(&ward, &patient, "Still here");
    assert_eq!(patient.all(&json!({"event": "session"})).len(), 1);
    road.is_broken.store(false, Ordering::SeqCst);
    ward.cli_json(&["provision", "retry"]);
    wait_for_group_key(&patient);
    let address = fs::read_to_string(folder(&ward.spot).join("address.json")).unwrap();
    assert!(address.contains(&road.proxy.address()), "the provisioned address must replace the typed one");
}

#[test]
fn first_provisioning_resumes_after_a_power_cut() {
    let (ward, road) = ward_with_faulty_route();
    let patient = start(&ward.spot, &["--provision"]);
    let shown = wait_for_state(&patient, "ReadyToPair");
    let _technician = cut_off(&ward, &road, patient, &shown);
    let patient = start(&ward.spot, &[]);
    wait_for_group_key(&patient);
    assert_receives_alert(&ward, &patient, "Back");
}

#[test]
fn computer_recovers_after_missing_its_key_confirmation() {
    let (ward, road) = ward_with_faulty_route();
    let patient = ward.pair("P001", &[]);
    let shown = begin_reprovisioning(&ward, &patient);
    let _technician = cut_off(&ward, &road, patient, &shown);
    let unaware = copied(&ward.spot);
    start(&ward.spot, &[]).wait(&json!({"event": "provisioning", "certificateStatus": "valid"}));

    road.is_broken.store(true, Ordering::SeqCst);
    let mut patient = Program::interactive(unaware.command("patient", &["--headless"]));
    wait_for_refusal(&patient, "does not know this computer");
    road.is_broken.store(false, Ordering::SeqCst);
    // A call for help makes the client retry at once instead of after its one-minute backoff.
    patient.type_line("help");
    patient.wait(&json!({"event": "help", "state": "heard"}));
    assert!(!folder(&unaware).join("pending.json").exists());
}

#[test]
fn rotation_keeps_the_session_and_revokes_old_certificate() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    let before = copied(&ward.spot);
    ward.cli_json(&["cert", "rotate", "P001"]);
    assert_receives_alert(&ward, &patient, "Afterwards");
    wait_for_refusal(&start(&before, &[]), "withdrawn this computer's permission");
    assert_eq!(patient.all(&json!({"event": "session"})).len(), 1);
    patient.kill();
    wait_for_group_key(&start(&ward.spot, &[]));
}

#[test]
fn interrupted_renewal_does_not_lock_out_the_client() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    // Put a directory at the temporary file's path, so that the client cannot store the newly issued certificate.
    let draft = folder(&ward.spot).join("identity.json.new");
    fs::create_dir(&draft).unwrap();
    assert_ne!(ward.cli(&["cert", "rotate", "P001"]).code, Some(0));
    assert!(patient.kill().err.contains("cannot store the new certificate"));
    fs::remove_dir(draft).unwrap();
    wait_for_group_key(&start(&ward.spot, &[]));
}

#[test]
fn certificate_renews_after_400_days_offline_but_not_500() {
    let clock = AdjustableClock::new();
    let mut ward = Ward::launched(TestHost::new().with(&clock), &[], &[]);
    provisioned(&ward).kill();
    clock.set(400 * DAY, 0);
    ward.crash_and_restart();
    let patient = start(&ward.spot, &[]);
    patient.wait(&json!({"event": "provisioning", "certificateStatus": "valid"}));
    assert_receives_alert(&ward, &patient, "A year later");
    patient.kill();
    clock.set((400 + 500) * DAY, 0);
    ward.crash_and_restart();
    wait_for_refusal(&start(&ward.spot, &[]), "offline for too long");
}

#[test]
fn reprovisioning_an_invited_computer_keeps_its_data() {
    for release in [None].into_iter().chain(releases::all().into_iter().map(Some)) {
        let ward = Ward::open();
        let code = ward.code(&["--patient", "P001"]);
        let line = ward.patient_line("P001", &["--pair", &code]);
        wait_for_group_key(&release.map_or_else(
            || ward.spot.start("patient", &line),
            |release| released(&ward, &release, "patient", &line),
        ));
        let patient = ward.patient("P001", &[]);
        wait_for_group_key(&patient);
        assert!(patient.all(&json!({"event": "provisioning"})).is_empty());
        begin_reprovisioning(&ward, &patient);
        assert_receives_alert(&ward, &patient, "While the code is shown");
        assert_eq!(ctl(&ward.spot, "cancel")["certificateStatus"], "none");
        assert_receives_alert(&ward, &patient, "After the abort");
        let (before, kept) = (copied(&ward.spot), files(&ward.spot));

        scan(&ward, &ctl(&ward.spot, "start")).assert_exit(0, &[]);
        wait_for_group_key(&patient);
        assert_receives_alert(&ward, &patient, "With a certificate");
        assert!(kept.iter().all(|file| file.exists()));
        assert!(patient.all(&json!({"event": "disconnected"})).is_empty());
        wait_for_refusal(&start(&before, &[]), "does not know this computer");
    }
}

#[test]
fn reset_computer_can_pair_without_a_certificate() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    ward.cli_json(&["provision", "reset", "P001", "--yes"]);
    wait_for_state(&patient, "NotProvisioned");
    patient.end().assert_exit(78, &["removed this computer's access"]);
    let patient = ward.pair("P001", &[]);
    assert_receives_alert(&ward, &patient, "Invited");
    assert_eq!(ctl(&ward.spot, "show")["certificateStatus"], "none");
}

#[test]
fn computer_cannot_move_to_another_doctor_or_patient() {
    let (ward, elsewhere) = (Ward::open(), TestHost::new());
    let patient = provisioned(&ward);
    let shown = ctl(&ward.spot, "start");
    let output = ward.cli(&["provision", "scan", shown["qrCodeData"].as_str().unwrap(), "--patient", "P002"]);
    assert_ne!(output.code, Some(0));
    let line = ["--id", "D002", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let other = elsewhere.start("gateway", &line);
    other.wait(&json!({"event": "listening"}));
    elsewhere.run("gateway", &["provision", "start", "--patient", "P001"]).assert_exit(0, &[]);
    elsewhere
        .run("gateway", &scan_line(&ctl(&ward.spot, "regenerate")))
        .assert_exit(1, &["Configuration Validation Failed"]);
    assert!(!folder(&ward.spot).join("pending.json").exists());
    assert_receives_alert(&ward, &patient, "Still mine");
}

#[test]
fn factory_reset_erases_keys_and_messages() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    assert_receives_alert(&ward, &patient, "Private");
    ward.cli_json(&["provision", "factory-reset", "P001", "--yes"]);
    patient.end().assert_exit(78, &["erased"]);
    assert!(files(&ward.spot).is_empty());
    assert!(ward.cli(&["audit", "list", "--patient", "P001"]).text().contains("sent a factory reset to"));
    provisioned(&ward);
}

#[test]
fn reprovisioning_rejects_another_computer_or_patient() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    ward.cli(&["provision", "reprovision", "P001", "--patient", "P002", "--yes"])
        .assert_exit(1, &["cannot be reassigned"]);
    begin_reprovisioning(&ward, &patient);
    let next_bed = TestHost::new();
    let neighbours = start(&next_bed, &["--provision"]);
    scan(&ward, &wait_for_state(&neighbours, "ReadyToPair"))
        .assert_exit(1, &["not the device that is being re-provisioned"]);
    ward.cli_json(&["provision", "cancel"]);
    assert_receives_alert(&ward, &patient, "Still mine");
    assert_eq!(
        ctl(&ward.spot, "show")["provisioningState"],
        "Provisioned",
        "the code must no longer be shown"
    );
}
