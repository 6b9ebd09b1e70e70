//! Disaster recovery: restoring a backup after the gateway's machine is lost.

use std::{
    fs::{self, DirBuilder, File, Permissions},
    io::Write,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::Path,
    process::Command,
};

use rustix::fs::{FlockOperation, fcntl_lock};
use serde_json::{Value, json};

use crate::{
    storage::{namespace, skipped},
    support::{Program, TestHost, Ward, program::path_of, until},
    vitals::{more_acknowledgements, numbers},
};

/// `gateway restore`, with the recovery key on standard input.
pub(crate) fn start_restore(ward: &Ward, words: &str, more: &[&str]) -> Program {
    let stick = ward.spot.path().join("stick").display().to_string();
    let line = [&["restore", &stick, "--recovery-key", "-", "--json"], more].concat();
    Program::start(ward.spot.command("gateway", &line), Some(words))
}

#[test]
fn recovery_key_and_restore_print_the_next_steps() {
    let ward = Ward::open();
    let [stick, new] = ["stick", "new"].map(|name| ward.spot.path().join(name).display().to_string());
    fs::create_dir(&stick).unwrap();
    assert!(ward.cli(&["recovery-key"]).text().contains("    gateway --id D001 --"));
    ward.cli_json(&["backup", &stick]);
    let words = ward.cli_json(&["recovery-key", "--new"])["words"].as_str().unwrap().to_owned();
    let line = ["restore", &stick, "--recovery-key", "-", "--data-dir", &new];
    let output = Program::start(ward.spot.command("gateway", &line), Some(&words)).end().text();
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["new --lan", "some vitals are missing", "The same recovery key"] {
        assert!(output.contains(part), "{part} in {output}");
    }
}

#[test]
fn restored_gateway_serves_existing_clients() {
    let mut ward = Ward::open();
    fs::create_dir(ward.spot.path().join("stick")).unwrap();
    let stick = ward.spot.path().join("stick").display().to_string();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    more_acknowledgements(&wearable, 3);
    assert_eq!(ward.alert(&["Before noon"]).0, 0);
    assert_eq!(ward.cli_json(&["compact"])["done"], true);
    assert_eq!(ward.cli_json(&["backup", &stick])["trouble"], Value::Null);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    let copied = numbers(&ward.cli_json(&["vitals", "P001", "--last", "1000"]));
    assert_eq!(ward.cli_json(&["backup", "--now"])["trouble"], Value::Null);
    // Unplug the backup drive, so that the backup lacks the next samples.
    let unplugged = format!("{stick}-unplugged");
    fs::rename(&stick, &unplugged).unwrap();
    more_acknowledgements(&wearable, 2);

    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    fs::rename(&unplugged, &stick).unwrap();

    // First inspect the backup read-only with `--try`.
    let looking = start_restore(&ward, &words, &["--try"]);
    let seen = looking.wait(&json!({"doctor": "D001"}));
    let at = seen["data_dir"].as_str().unwrap();
    let vitals = ward.spot.run("gateway", &["vitals", "P001", "--since", "1h", "--json", "--data-dir", at]);
    let seen = numbers(vitals.json());
    assert!(copied.iter().all(|number| seen.contains(number)), "{copied:?} in {seen:?}");
    ward.spot
        .run("gateway", &["alert", "Fire", "--yes", "--data-dir", at])
        .assert_exit(1, &["read-only view"]);
    looking.signal("TERM");
    looking.end().assert_exit(0, &[]);
    assert!(!Path::new(at).exists());

    let other = "legal winner thank year wave sausage worth useful legal winner thank yellow";
    start_restore(&ward, other, &[]).end().assert_exit(1, &["do not open this backup"]);
    assert!(!ward.folder().exists());
    let summary = start_restore(&ward, &words, &[]).end().json().clone();
    assert_eq!(summary["lost_files"], 0, "{summary}");
    let let_in: Vec<&Value> =
        summary["let_in"].as_array().unwrap().iter().map(|client| &client["patient"]).collect();
    assert_eq!(let_in, ["P001", "P001"]);
    ward.start();

    // Clients reconnect without pairing again.
    patient.wait_until("another session", |lines| {
        (lines.iter().filter(|line| line["event"] == "group").count() > 1).then_some(())
    });
    more_acknowledgements(&wearable, 2);
    let (code, report) = ward.alert(&["We are here"]);
    assert_eq!(code, 0, "{report}");
    patient.wait(&json!({"event": "alert", "text": "We are here"}));
    let now = numbers(&ward.cli_json(&["vitals", "P001", "--last", "100000"]));
    assert!(copied.iter().all(|number| now.contains(number)) && now[0] > copied[0] + 2, "{now:?}");
    let journal = ward.cli(&["journal"]).text();
    assert!(journal.contains("was restored with data as of") && journal.contains("are missing"), "{journal}");
    let record = ward.spot.path().join("P001.html");
    ward.cli(&["export", "P001", "--out", record.to_str().unwrap()]).assert_exit(0, &[]);
    assert!(fs::read_to_string(record).unwrap().contains("the gateway was restored from an older copy"));
    assert_eq!(
        ward.cli_json(&["status"])["backup"]["folder"],
        Value::Null,
        "a trial restore must not take over the backup"
    );
    assert_eq!(ward.cli_json(&["backup", &stick])["trouble"], Value::Null);
    start_restore(&ward, &words, &[]).end().assert_exit(78, &["is not empty"]);
}

#[test]
fn status_lists_clients_paired_after_the_backup() {
    let mut ward = Ward::open();
    let [stick, drawer] = ["stick", "drawer"].map(|name| ward.spot.path().join(name));
    fs::create_dir(&stick).unwrap();
    ward.cli_json(&["patient", "add", "Patient A"]);
    let _known = ward.pair_wearable("W1", "P001", &[]);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    assert_eq!(ward.cli_json(&["backup", stick.to_str().unwrap()])["trouble"], Value::Null);
    ward.gateway().signal("STOP");
    assert!(Command::new("cp").arg("-a").args([&stick, &drawer]).status().unwrap().success());
    ward.gateway().signal("CONT");
    let later = ward.pair("P002", &[]);
    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    fs::remove_dir_all(&stick).unwrap();
    fs::rename(drawer, stick).unwrap();
    start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();

    ward.gateway().wait(&json!({"event": "refused", "reason": "no client with this id is enrolled"}));
    ward.gateway().wait(&json!({"event": "vitals", "patient": "P001"}));
    let output = ward.cli(&["status"]).text();
    assert!(output.contains("only had to log in again") && output.contains("gateway pair P002"), "{output}");
    assert_eq!(output.matches("not paired").count(), 1, "{output}");
    drop(later);
    ward.cli_json(&["patient", "add", "Patient B", "--patient", "P002"]);
    let _anew = ward.pair("P002", &[]);
    assert_eq!(ward.cli_json(&["status"])["not_paired"], Value::Null);
}

#[test]
fn interrupted_restore_leaves_no_files() {
    let spot = TestHost::new();
    let (stick, temporary) = (spot.path().join("stick"), spot.path().join("tmp"));
    let backup = stick.join("vitalward-D001");
    fs::create_dir_all(&backup).unwrap();
    fs::create_dir(&temporary).unwrap();
    fs::write(backup.join("gateway.json"), r#"{"doctor":"D001","gateway":"","life":0}"#).unwrap();
    // A FIFO in place of the database simulates a hung disk.
    let pipe = backup.join("ward.db");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let words = "legal winner thank year wave sausage worth useful legal winner thank yellow";
    for (more, code) in [(&["--try"][..], 0), (&[], 1)] {
        let line = [&["restore", stick.to_str().unwrap(), "--recovery-key", "-"], more].concat();
        let mut command = spot.command("gateway", &line);
        command.env("TMPDIR", &temporary);
        let program = Program::start(command, Some(words));
        // Opening the FIFO blocks until the restore has opened it for reading.
        let writer = File::options().write(true).open(&pipe).unwrap();
        program.signal("TERM");
        program.end().assert_exit(code, &[]);
        drop(writer);
        assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
        assert_eq!(
            fs::read_dir(spot.path()).unwrap().count(),
            2,
            "only the backup and temporary directories must remain"
        );
    }
}

/// Makes a backup and stops the gateway. Returns the ward and its recovery key.
fn stopped_with_backup() -> (Ward, String) {
    let mut ward = Ward::open();
    let stick = ward.spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    assert_eq!(ward.cli_json(&["backup", stick.to_str().unwrap()])["trouble"], Value::Null);
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    (ward, words)
}

#[test]
fn restore_waits_for_a_backup_write_in_progress() {
    let (ward, words) = stopped_with_backup();
    let database = ward.spot.path().join("stick/vitalward-D001/ward.db");
    let whole = fs::read(&database).unwrap();
    let mut file = File::options().write(true).open(&database).unwrap();
    fcntl_lock(&file, FlockOperation::LockExclusive).unwrap();
    file.set_len(whole.len() as u64 / 2).unwrap();
    let looking = start_restore(&ward, &words, &["--try"]);
    let id = looking.id().to_string();
    let waits = |locks: &String| {
        locks.lines().any(|lock| lock.contains("->") && lock.split(' ').any(|word| word == id))
    };
    until("the restore waits for the lock", || fs::read_to_string("/proc/locks").unwrap(), waits);
    file.write_all(&whole).unwrap();
    drop(file);
    looking.wait(&json!({"doctor": "D001"}));
    looking.signal("HUP");
    looking.end().assert_exit(0, &[]);
}

#[test]
fn restore_reports_a_full_target_disk() {
    let Some(namespace) = namespace() else { return skipped() };
    let (ward, words) = stopped_with_backup();
    let (stick, new) = (ward.spot.path().join("stick"), ward.spot.path().join("new"));
    fs::create_dir(&new).unwrap();
    let database = fs::metadata(stick.join("vitalward-D001/ward.db")).unwrap().len();
    // One disk is too small for the database; the other holds it but has no space to re-encrypt it.
    for size in [database / 2, database + 65_536] {
        let mount = format!("mount -t tmpfs -o size={size} test {} && exec \"$@\"", new.display());
        let mut command = ward.spot.command(namespace[0], &namespace[1..]);
        command.args(["sh", "-c", &mount, "sh"]).arg(path_of("gateway")).arg("restore").arg(&stick);
        command.args(["--recovery-key", "-", "--data-dir"]).arg(new.join("gateway-D001"));
        Program::start(command, Some(&words)).end().assert_exit(1, &["the disk is full on this machine"]);
    }
}

#[test]
fn restore_explains_a_backup_owned_by_another_user() {
    let unprivileged = ["--reuid=65534", "--regid=65534", "--clear-groups"];
    if !Command::new("setpriv").args(unprivileged).arg("true").output().is_ok_and(|out| out.status.success())
    {
        return prerequisites::skip("a second user: run as root");
    }
    let spot = TestHost::new();
    let stick = spot.path().join("stick");
    DirBuilder::new().recursive(true).mode(0o700).create(stick.join("vitalward-D001")).unwrap();
    for folder in [spot.path(), &stick] {
        fs::set_permissions(folder, Permissions::from_mode(0o755)).unwrap();
    }
    let mut command = spot.command("setpriv", &unprivileged);
    command.arg(path_of("gateway")).arg("restore").arg(&stick);
    Program::start(command, None).end().assert_exit(78, &["is readable only by", "as root"]);
}
