//! A patient's computer shows a code and a technician scans it; then its certificate lives, is renewed, and ends.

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

use provision::seal::{MachineKey, SETTING};
use serde_json::{Value, json};

use crate::{
    releases::{self, released},
    support::{Program, Proxy, Said, SetClock, Spot, Ward, program::PATIENCE, ward::in_group},
};

const DAY: i64 = 86_400;

fn start(spot: &Spot, more: &[&str]) -> Program {
    spot.start("patient", &[&["--headless"], more].concat())
}

#[track_caller]
fn reaches(patient: &Program, state: &str) -> Value {
    patient.wait(&json!({"event": "provisioning", "provisioningState": state}))
}

#[track_caller]
fn ctl(spot: &Spot, action: &str) -> Value {
    spot.run("patient", &["ctl", "provision", action, "--json"]).json().clone()
}

fn scan_line(shown: &Value) -> Vec<&str> {
    // A computer that is paired says itself whose it is.
    let whose: &[&str] = if shown["isProvisioned"] == true { &[] } else { &["--patient", "P001"] };
    [&["provision", "scan", shown["qrCodeData"].as_str().unwrap()], whose].concat()
}

fn scan(ward: &Ward, shown: &Value) -> Said {
    ward.verb(&scan_line(shown))
}

/// P001, on a computer that knew neither an id nor an address.
pub(crate) fn provisioned(ward: &Ward) -> Program {
    let patient = start(&ward.spot, &["--provision"]);
    scan(ward, &reaches(&patient, "ReadyToPair")).ended(0, &[]);
    reaches(&patient, "Provisioned");
    in_group(&patient);
    patient
}

fn ordered_to_show(ward: &Ward, patient: &Program) -> Value {
    ward.ask(&["provision", "reprovision", "P001", "--yes"]);
    reaches(patient, "Reprovisioning")
}

#[track_caller]
fn gets(ward: &Ward, patient: &Program, text: &str) {
    assert_eq!(ward.alert(&[text]).1["decrypted"], 1);
    patient.wait(&json!({"event": "alert", "text": text}));
}

#[track_caller]
fn is_refused(patient: &Program, words: &str) {
    let waiting = patient.wait(&json!({"event": "waiting", "retry_ms": 60_000}));
    assert!(waiting["reason"].as_str().unwrap().contains(words), "{waiting}");
    assert!(patient.all(&json!({"event": "session"})).is_empty());
}

fn folder(spot: &Spot) -> PathBuf {
    spot.path().join("patient-P001")
}

fn files(spot: &Spot) -> Vec<PathBuf> {
    let all = fs::read_dir(folder(spot)).unwrap().map(|entry| entry.unwrap().path());
    all.filter(|path| path.extension().is_some_and(|end| end == "json")).collect()
}

/// Another home with the folder as it is now.
fn copied(spot: &Spot) -> Spot {
    let copy = Spot::new();
    host::datadir::DataDir::open(&folder(&copy)).unwrap();
    for file in files(spot) {
        fs::copy(&file, folder(&copy).join(file.file_name().unwrap())).unwrap();
    }
    copy
}

fn on_machine(spot: &Spot, id: &str, more: &[&str]) -> Program {
    let file = spot.path().join("machine-id");
    fs::write(&file, id).unwrap();
    let mut command = spot.command("patient", &[&["--headless"], more].concat());
    command.env(SETTING, file);
    Program::start(command, None)
}

/// The way to the server URL, which is broken at first.
struct Road {
    proxy: Proxy,
    is_broken: Arc<AtomicBool>,
    used: mpsc::Receiver<()>,
    _gateway: Program,
}

fn behind_a_road() -> (Ward, Road) {
    let mut ward = Ward::open();
    let (is_broken, (tell, used)) = (Arc::new(AtomicBool::new(true)), mpsc::channel());
    let breaks = Arc::clone(&is_broken);
    let proxy = Proxy::tampering(&ward.patients, move |_, _, bytes| {
        if breaks.load(Ordering::SeqCst) {
            bytes.fill(0);
        }
        tell.send(()).ok();
    });
    ward.take_gateway().kill();
    let line = format!(
        "--id D001 --headless --listen {} --wearable-listen {} --address {}",
        ward.patients, ward.wearables, proxy.address
    );
    let gateway = ward.spot.start("gateway", &line.split(' ').collect::<Vec<_>>());
    gateway.wait(&json!({"event": "listening"}));
    (ward, Road { proxy, is_broken, used, _gateway: gateway })
}

/// The power fails once the configuration is kept, and before it has logged in.
fn cut_off(ward: &Ward, road: &Road, patient: Program, shown: &Value) -> Program {
    let technician = ward.spot.start("gateway", &scan_line(shown));
    road.used.recv_timeout(PATIENCE).unwrap();
    patient.kill();
    road.is_broken.store(false, Ordering::SeqCst);
    technician
}

#[test]
fn a_scanned_computer_gets_alerts_and_keeps_its_keys_sealed_to_its_machine() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    gets(&ward, &patient, "Welcome");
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
        .ended(78, &["sealed to another machine"]);
    start(&ward.spot, &[]).wait(&json!({"event": "session", "resumed": true}));
}

#[test]
fn a_computer_that_is_nobodys_answers_ctl_and_leaves_nothing_behind() {
    let spot = Spot::new();
    spot.run("patient", &["ctl", "provision", "show"]).ended(69, &["patient --provision"]);
    let patient = start(&spot, &["--provision"]);
    let shown = reaches(&patient, "ReadyToPair");
    assert!(shown["qrCodeData"].as_str().unwrap().contains(r#""deviceSerial":"PC-"#));
    let status = ctl(&spot, "show");
    assert!((1..=600).contains(&status["expirationTime"].as_u64().unwrap()), "{status}");
    assert!(status["qrCodeData"].as_str().unwrap().contains(shown["pairingCode"].as_str().unwrap()));
    // Its eight properties; and to the last of them belongs a date.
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
    spot.run("patient", &["ctl", "provision", "regenerate"]).ended(1, &["not possible now"]);
    assert_eq!(ctl(&spot, "start")["provisioningState"], "ReadyToPair");
    patient.signal("TERM");
    patient.end().ended(0, &[]);
    assert_eq!(fs::read_dir(spot.path()).unwrap().count(), 0);
}

#[test]
fn without_a_machine_id_or_a_control_socket_no_code_is_shown_and_alerts_come() {
    let ward = Ward::open();
    on_machine(&ward.spot, "", &["--provision"]).end().ended(78, &["no id to seal keys to"]);
    ward.pair("P001", &[]).kill();
    let socket = folder(&ward.spot).join("control.sock");
    fs::remove_file(&socket).and_then(|()| fs::create_dir(&socket)).unwrap();
    let patient = on_machine(&ward.spot, "", &[]);
    in_group(&patient);
    ward.ask(&["provision", "reprovision", "P001", "--yes"]);
    patient.wait(&json!({"event": "refused"}));
    gets(&ward, &patient, "As ever");
    assert!(patient.all(&json!({"event": "provisioning"})).is_empty());
}

#[test]
fn the_same_keys_without_the_certificate_are_refused() {
    let ward = Ward::open();
    provisioned(&ward).kill();
    let file = folder(&ward.spot).join("identity.json");
    let machine = MachineKey::read(Path::new("/proc/sys/kernel/random/boot_id")).unwrap();
    let mut kept: Value = serde_json::from_slice(&machine.open(&fs::read(&file).unwrap()).unwrap()).unwrap();
    kept.as_object_mut().unwrap().remove("certified").unwrap();
    fs::write(&file, kept.to_string()).unwrap();
    is_refused(&start(&ward.spot, &[]), "does not know this computer");
}

#[test]
fn after_three_failed_logins_the_old_session_goes_on_and_a_retry_succeeds() {
    let (ward, road) = behind_a_road();
    let patient = ward.pair("P001", &[]);
    scan(&ward, &ordered_to_show(&ward, &patient)).ended(1, &["Connection Test Failed"]);
    assert_eq!(reaches(&patient, "Error")["isProvisioned"], true);
    assert_eq!(road.proxy.heard().len(), 3);
    gets(&ward, &patient, "Still here");
    assert_eq!(patient.all(&json!({"event": "session"})).len(), 1);
    road.is_broken.store(false, Ordering::SeqCst);
    ward.ask(&["provision", "retry"]);
    in_group(&patient);
    let address = fs::read_to_string(folder(&ward.spot).join("address.json")).unwrap();
    assert!(address.contains(&road.proxy.address()), "the one that was typed is gone");
}

#[test]
fn a_first_provisioning_goes_on_after_a_power_cut() {
    let (ward, road) = behind_a_road();
    let patient = start(&ward.spot, &["--provision"]);
    let shown = reaches(&patient, "ReadyToPair");
    let _technician = cut_off(&ward, &road, patient, &shown);
    let patient = start(&ward.spot, &[]);
    in_group(&patient);
    gets(&ward, &patient, "Back");
}

#[test]
fn a_computer_that_missed_that_its_new_keys_were_taken_heals_itself() {
    let (ward, road) = behind_a_road();
    let patient = ward.pair("P001", &[]);
    let shown = ordered_to_show(&ward, &patient);
    let _technician = cut_off(&ward, &road, patient, &shown);
    let unaware = copied(&ward.spot);
    start(&ward.spot, &[]).wait(&json!({"event": "provisioning", "certificateStatus": "valid"}));

    road.is_broken.store(true, Ordering::SeqCst);
    let mut patient = Program::attended(unaware.command("patient", &["--headless"]));
    is_refused(&patient, "does not know this computer");
    road.is_broken.store(false, Ordering::SeqCst);
    // It does not wait for the next minute then.
    patient.types("help");
    patient.wait(&json!({"event": "help", "state": "heard"}));
    assert!(!folder(&unaware).join("pending.json").exists());
}

#[test]
fn a_rotation_leaves_no_gap_and_the_folder_from_before_it_is_refused() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    let before = copied(&ward.spot);
    ward.ask(&["cert", "rotate", "P001"]);
    gets(&ward, &patient, "Afterwards");
    is_refused(&start(&before, &[]), "taken back this computer's permission");
    assert_eq!(patient.all(&json!({"event": "session"})).len(), 1);
    patient.kill();
    in_group(&start(&ward.spot, &[]));
}

#[test]
fn a_power_cut_within_a_renewal_locks_nobody_out() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    // The certificate is issued, and never reaches the disk.
    let draft = folder(&ward.spot).join("identity.json.new");
    fs::create_dir(&draft).unwrap();
    assert_ne!(ward.verb(&["cert", "rotate", "P001"]).code, Some(0));
    assert!(patient.kill().err.contains("not kept yet"));
    fs::remove_dir(draft).unwrap();
    in_group(&start(&ward.spot, &[]));
}

#[test]
fn a_computer_that_was_off_for_400_days_is_renewed_and_for_500_refused() {
    let clock = SetClock::new();
    let mut ward = Ward::launched(Spot::new().with(&clock), &[], &[]);
    provisioned(&ward).kill();
    clock.set(400 * DAY, 0);
    ward.crash_and_restart();
    let patient = start(&ward.spot, &[]);
    patient.wait(&json!({"event": "provisioning", "certificateStatus": "valid"}));
    gets(&ward, &patient, "A year later");
    patient.kill();
    clock.set((400 + 500) * DAY, 0);
    ward.crash_and_restart();
    is_refused(&start(&ward.spot, &[]), "away for too long");
}

#[test]
fn an_invited_computer_keeps_all_after_an_abort_and_its_messages_after_a_success() {
    for release in [None].into_iter().chain(releases::all().into_iter().map(Some)) {
        let ward = Ward::open();
        let code = ward.code(&["--patient", "P001"]);
        let line = ward.patient_line("P001", &["--pair", &code]);
        in_group(&release.map_or_else(
            || ward.spot.start("patient", &line),
            |release| released(&ward, &release, "patient", &line),
        ));
        let patient = ward.patient("P001", &[]);
        in_group(&patient);
        assert!(patient.all(&json!({"event": "provisioning"})).is_empty());
        ordered_to_show(&ward, &patient);
        gets(&ward, &patient, "While the code is shown");
        assert_eq!(ctl(&ward.spot, "cancel")["certificateStatus"], "none");
        gets(&ward, &patient, "After the abort");
        let (before, kept) = (copied(&ward.spot), files(&ward.spot));

        scan(&ward, &ctl(&ward.spot, "start")).ended(0, &[]);
        in_group(&patient);
        gets(&ward, &patient, "With a certificate");
        assert!(kept.iter().all(|file| file.exists()));
        assert!(patient.all(&json!({"event": "disconnected"})).is_empty());
        is_refused(&start(&before, &[]), "does not know this computer");
    }
}

#[test]
fn a_reset_computer_is_not_provisioned_and_an_invitation_pairs_it_without_a_certificate() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    ward.ask(&["provision", "reset", "P001", "--yes"]);
    reaches(&patient, "NotProvisioned");
    patient.end().ended(78, &["off its list"]);
    let patient = ward.pair("P001", &[]);
    gets(&ward, &patient, "Invited");
    assert_eq!(ctl(&ward.spot, "show")["certificateStatus"], "none");
}

#[test]
fn another_doctor_or_patient_does_not_get_the_folder() {
    let (ward, elsewhere) = (Ward::open(), Spot::new());
    let patient = provisioned(&ward);
    let shown = ctl(&ward.spot, "start");
    let said = ward.verb(&["provision", "scan", shown["qrCodeData"].as_str().unwrap(), "--patient", "P002"]);
    assert_ne!(said.code, Some(0));
    let line = ["--id", "D002", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let other = elsewhere.start("gateway", &line);
    other.wait(&json!({"event": "listening"}));
    elsewhere.run("gateway", &["provision", "start", "--patient", "P001"]).ended(0, &[]);
    elsewhere
        .run("gateway", &scan_line(&ctl(&ward.spot, "regenerate")))
        .ended(1, &["Configuration Validation Failed"]);
    assert!(!folder(&ward.spot).join("pending.json").exists());
    gets(&ward, &patient, "Still mine");
}

#[test]
fn a_factory_reset_leaves_no_key_and_no_message() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    gets(&ward, &patient, "Private");
    ward.ask(&["provision", "factory-reset", "P001", "--yes"]);
    patient.end().ended(78, &["erased"]);
    assert!(files(&ward.spot).is_empty());
    assert!(ward.verb(&["audit", "list", "--patient", "P001"]).text().contains("is told to erase itself"));
    provisioned(&ward);
}

#[test]
fn a_re_provisioning_takes_no_other_computer_and_moves_none() {
    let ward = Ward::open();
    let patient = provisioned(&ward);
    ward.verb(&["provision", "reprovision", "P001", "--patient", "P002", "--yes"])
        .ended(1, &["goes to no other"]);
    ordered_to_show(&ward, &patient);
    let next_bed = Spot::new();
    let neighbours = start(&next_bed, &["--provision"]);
    scan(&ward, &reaches(&neighbours, "ReadyToPair"))
        .ended(1, &["not the device that is being re-provisioned"]);
    ward.ask(&["provision", "cancel"]);
    gets(&ward, &patient, "Still mine");
    assert_eq!(ctl(&ward.spot, "show")["provisioningState"], "Provisioned", "its code is gone");
}
