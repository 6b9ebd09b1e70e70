//! Database key protection by passphrase, systemd credential and PKCS#11 token, including interrupted changes and lost
//! secrets.

use std::{
    fs::{self, Permissions},
    io::{Read, Write},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Stdio},
};

use gateway::{app::DATABASE, keyfile};
use gateway_store::{Store, keyfile::Password};
use host::datadir::DataDir;
use serde_json::json;

use crate::{
    restore::start_restore,
    support::{Disk, Program, ProgramOutput, Ward, program::path_of},
};

const PASSPHRASE: &str = "five words drawn by chance, and then more of them than a PIN has room for";
const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";
const START: &str = "--id D001 --listen 127.0.0.1:0 --wearable-listen 127.0.0.1:0 --web off";

/// A stopped gateway with one patient in its database and its backup.
struct Clinic {
    ward: Ward,
    recovery_key: String,
}

impl Clinic {
    fn new() -> Self {
        let mut ward = Ward::open_with(&["--web", "off"]);
        let stick = ward.spot.path().join("stick");
        fs::create_dir(&stick).unwrap();
        ward.cli_json(&["patient", "add", "Ada Quokka"]);
        let recovery_key = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
        ward.cli_json(&["backup", stick.to_str().unwrap()]);
        ward.gateway().signal("TERM");
        ward.take_gateway().end().assert_exit(0, &[]);
        let clinic = Self { ward, recovery_key };
        clinic.write_secret("words", PASSPHRASE);
        clinic
    }

    fn write_secret(&self, name: &str, secret: &str) {
        let path = self.ward.spot.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, format!("{secret}\n")).unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
    }

    /// Starts a command line in the home directory. The line may begin with environment assignments.
    fn start(&self, line: &str) -> Program {
        let gateway = path_of("gateway");
        let word = |word| if word == "gateway" { gateway.to_str().unwrap() } else { word };
        let mut command =
            self.ward.spot.command("env", &line.split_whitespace().map(word).collect::<Vec<_>>());
        command.current_dir(self.ward.spot.path()).env("SOFTHSM2_CONF", "softhsm.conf");
        Program::start(command, None)
    }

    #[track_caller]
    fn run(&self, line: &str) -> ProgramOutput {
        self.start(line).end()
    }

    /// Starts the gateway with `line`, checks its patient and reported key protection, and returns its journal.
    #[track_caller]
    fn assert_starts(&self, line: &str, protection: &str) -> String {
        let gateway = self.start(&format!("{line} --headless {START}"));
        gateway.wait(&json!({"event": "listening"}));
        assert_eq!(self.ward.cli_json(&["status"])["key_protection"], protection);
        assert!(self.ward.cli(&["patient", "list"]).text().contains("Ada Quokka"));
        let journal = self.ward.cli(&["journal"]).text();
        gateway.signal("TERM");
        gateway.end().assert_exit(0, &[]);
        journal
    }

    #[track_caller]
    fn assert_start_fails(&self, line: &str, parts: &[&str]) {
        self.run(&format!("{line} --headless {START}")).assert_exit(78, parts);
    }

    /// Rotates the database key and asserts that the previous sealed key file no longer opens the database.
    #[track_caller]
    fn assert_rotates(&self, before: &str, after: &str) {
        let sealed = self.ward.folder().join("database.key.sealed");
        let old = fs::read(&sealed).unwrap();
        self.run(&format!("{before} gateway rotate-database-key --id D001 {after}")).assert_exit(0, &[]);
        let new = fs::read(&sealed).unwrap();
        fs::write(&sealed, old).unwrap();
        self.run(&format!("{before} gateway rotate-database-key --id D001 {after}"))
            .assert_exit(78, &["does not open"]);
        fs::write(&sealed, new).unwrap();
    }

    /// Restores the backup with the recovery key, which is the remedy for a lost secret.
    fn restore_from_backup(&self) {
        fs::rename(self.ward.folder(), self.ward.spot.path().join("away")).unwrap();
        start_restore(&self.ward, &self.recovery_key, &[]).end().assert_exit(0, &[]);
        self.assert_starts("gateway", "key file beside the database (does not protect a stolen data folder)");
    }
}

#[test]
fn passphrase_is_required_to_start_but_not_to_restore() {
    let clinic = Clinic::new();
    clinic.write_secret("short", "clinic");
    clinic.write_secret("other", "five words drawn by choice");
    let protect = |more: &str| clinic.run(&format!("gateway database-key passphrase --id D001 {more}"));
    protect("").assert_exit(64, &["--new-secret-file FILE"]);
    protect("--new-secret-file short").assert_exit(78, &["at least 12 characters"]);
    assert_eq!(protect("--new-secret-file words --json").json(), &json!({"key_protection": "passphrase"}));
    assert!(!clinic.ward.folder().join("database.key").exists());

    clinic.assert_start_fails(
        "gateway",
        &["needs its passphrase", "--secret-file", "vitalward-database-passphrase"],
    );
    clinic.assert_start_fails("gateway --secret-file other", &["wrong passphrase", "gateway restore"]);
    clinic.assert_rotates("", "--secret-file words");
    clinic.write_secret("service/vitalward-database-passphrase", PASSPHRASE);
    let journal = clinic.assert_starts("CREDENTIALS_DIRECTORY=service gateway", "passphrase");
    assert!(
        journal.contains("database key protection: passphrase") && !journal.contains("interrupted"),
        "{journal}"
    );
    assert_eq!(journal.matches("the database has a new key").count(), 2, "{journal}");

    protect("--secret-file words --new-secret-file other").assert_exit(0, &[]);
    clinic.assert_start_fails("gateway --secret-file words", &["wrong passphrase"]);
    clinic.assert_starts("gateway --secret-file other", "passphrase");
    fs::set_permissions(clinic.ward.spot.path().join("other"), Permissions::from_mode(0o644)).unwrap();
    clinic.assert_start_fails("gateway --secret-file other", &["can be read by other users", "chmod"]);
    clinic.restore_from_backup();
}

/// A gateway command running in a pseudo-terminal.
struct PtyCommand {
    script: Child,
    shown: String,
}

impl PtyCommand {
    fn open(clinic: &Clinic, arguments: &str) -> Self {
        let line = format!("exec {} {arguments}", path_of("gateway").display());
        let mut script = clinic.ward.spot.command("timeout", &["90", "script", "-qec", &line, "/dev/null"]);
        let script = script
            .env("TERM", "xterm")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { script, shown: String::new() }
    }

    #[track_caller]
    fn shows(&mut self, text: &str) {
        let (from, mut byte) = (self.shown.len(), [0]);
        while !self.shown[from..].ends_with(text) {
            let count = self.script.stdout.as_mut().unwrap().read(&mut byte).unwrap();
            assert_eq!(count, 1, "{text:?} is not in {:?}", self.shown);
            self.shown.push(byte[0].into());
        }
    }

    #[track_caller]
    fn answers(&mut self, question: &str, answer: &str) {
        self.shows(question);
        write!(self.script.stdin.as_mut().unwrap(), "{answer}\r").unwrap();
    }
}

#[test]
fn typed_passphrase_stays_hidden_from_screen_and_proc() {
    let clinic = Clinic::new();
    let mut window = PtyCommand::open(&clinic, "database-key passphrase --id D001");
    window.answers("New passphrase: ", PASSPHRASE);
    window.answers("Once more: ", PASSPHRASE);
    window.shows("Done.");
    assert!(window.script.wait().unwrap().success() && !window.shown.contains("five"), "{}", window.shown);

    let mut window = PtyCommand::open(&clinic, &format!("--plain {START}"));
    window.answers("Passphrase of the database: ", &PASSPHRASE[..64]);
    window.shows("Wrong passphrase or PIN; try again.");
    window.answers("Passphrase of the database: ", PASSPHRASE);
    let answers = std::iter::repeat_with(|| clinic.run("gateway status --json")).take(4_000);
    let status = answers
        .into_iter()
        .find(|output| output.code == Some(0))
        .expect("the gateway did not start")
        .json()
        .clone();
    let seen =
        ["cmdline", "environ"].map(|file| fs::read(format!("/proc/{}/{file}", status["pid"])).unwrap());
    clinic.run("gateway stop --yes").assert_exit(0, &[]);
    clinic.run(&format!("kill {}", window.script.id()));
    window.script.stdout.take().unwrap().read_to_string(&mut window.shown).ok();
    window.script.wait().unwrap();
    assert_eq!(status["key_protection"], "passphrase");
    let seen = String::from_utf8_lossy(&seen.concat()).into_owned();
    assert!(seen.contains("--background") && !seen.contains("five words") && !window.shown.contains("five"));
}

#[test]
fn credential_survives_key_rotation_and_can_be_replaced() {
    let clinic = Clinic::new();
    let (key, service) = (clinic.ward.folder().join("database.key"), "CREDENTIALS_DIRECTORY=service");
    // Start with the layout of earlier releases, in which the credential is the database key itself.
    let first = fs::read_to_string(&key).unwrap();
    clinic.write_secret("service/vitalward-database-key", &first);
    fs::remove_file(&key).unwrap();
    clinic.assert_starts(&format!("{service} gateway"), "systemd credential");
    clinic.run("gateway rotate-database-key --id D001").assert_exit(64, &["--secret-file FILE"]);
    clinic
        .run("gateway rotate-database-key --id D001 --secret-file service/vitalward-database-key")
        .assert_exit(0, &[]);
    clinic.assert_rotates(service, "");
    clinic.assert_starts(&format!("{service} gateway"), "systemd credential");
    clinic.assert_start_fails("gateway", &["systemd credential vitalward-database-key"]);

    let protect = |file: &str| {
        clinic.run(&format!("{service} gateway database-key credential --id D001 --new-secret-file {file}"))
    };
    protect("words").assert_exit(78, &["64 hexadecimal digits"]);
    clinic.write_secret("next/vitalward-database-key", &"7".repeat(64));
    protect("next/vitalward-database-key").assert_exit(0, &[]);
    clinic.assert_start_fails(&format!("{service} gateway"), &["wrong credential"]);
    clinic.assert_starts("CREDENTIALS_DIRECTORY=next gateway", "systemd credential");
    clinic.run("CREDENTIALS_DIRECTORY=next gateway database-key file --id D001").assert_exit(0, &[]);
    assert_ne!(fs::read_to_string(&key).unwrap(), first);
    clinic.assert_starts("gateway", "key file beside the database (does not protect a stolen data folder)");
}

#[test]
fn token_and_pin_are_required_to_start_but_not_to_restore() {
    if !Path::new(SOFTHSM).exists() {
        return prerequisites::skip("SoftHSM: apt install softhsm2");
    }
    let clinic = Clinic::new();
    let tokens = clinic.ward.spot.path().join("tokens");
    let new_token = || {
        fs::remove_dir_all(&tokens).ok();
        fs::create_dir(&tokens).unwrap();
        clinic
            .run("softhsm2-util --init-token --free --label ward --so-pin 87654321 --pin 4071")
            .assert_exit(0, &[]);
    };
    clinic.write_secret("softhsm.conf", &format!("directories.tokendir = {}", tokens.display()));
    clinic.write_secret("pin", "4071");
    new_token();
    let protect = |more: &str| clinic.run(&format!("gateway database-key pkcs11 --id D001 {more}"));
    protect("--module none.so --token ward --new-secret-file pin").assert_exit(78, &["no PKCS#11 module"]);
    clinic.write_secret("open.so", "");
    fs::set_permissions(clinic.ward.spot.path().join("open.so"), Permissions::from_mode(0o666)).unwrap();
    protect("--module open.so --token ward --new-secret-file pin")
        .assert_exit(78, &["other users can change"]);
    protect(&format!("--module {SOFTHSM} --token other --new-secret-file pin"))
        .assert_exit(78, &["no token \"other\""]);
    protect(&format!("--module {SOFTHSM} --token ward --new-secret-file words"))
        .assert_exit(78, &["wrong PIN"]);
    assert!(clinic.ward.folder().join("database.key").exists(), "nothing is changed");
    protect(&format!("--module {SOFTHSM} --token ward --new-secret-file pin")).assert_exit(0, &[]);
    assert!(!clinic.ward.folder().join("database.key").exists());

    clinic.assert_start_fails("gateway", &["the PIN of its token", "vitalward-database-pin"]);
    clinic.assert_start_fails("gateway --secret-file words", &["wrong PIN"]);
    clinic.assert_rotates("", "--secret-file pin");
    clinic.write_secret("service/vitalward-database-pin", "4071");
    let journal = clinic.assert_starts("CREDENTIALS_DIRECTORY=service gateway", "PKCS#11 token");
    assert!(journal.contains("database key protection: PKCS#11 token"), "{journal}");

    // A different token with the same label and PIN must not unlock the database.
    new_token();
    clinic.assert_start_fails(
        "gateway --secret-file pin",
        &["has no key \"vitalward-D001\"", "gateway restore"],
    );
    clinic.restore_from_backup();
}

#[test]
fn protection_change_survives_a_kill_at_every_sync() {
    let clinic = Clinic::new();
    let folder = clinic.ward.folder();
    let disk = Disk::new(&clinic.ward.spot, "disk").variables();
    let disk = disk.map(|(name, path)| format!("{name}={}", path.display())).join(" ");
    let mut is_reported = false;
    for change in ["passphrase --new-secret-file words", "file --secret-file words"] {
        clinic.run("cp -a gateway-D001 before").assert_exit(0, &[]);
        let (mut protections, mut syncs) = (std::collections::BTreeSet::new(), 1);
        while clinic.run(&format!("{disk} DISK_KILL_AT={syncs} gateway database-key {change} --id D001")).code
            != Some(0)
        {
            let data_dir = DataDir::open(&folder).unwrap();
            let found = keyfile::unlock(&data_dir, Some(&Password::typed(PASSPHRASE))).unwrap();
            let store = Store::open(&folder.join(DATABASE), &found.key, &"D001".parse().unwrap()).unwrap();
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                assert_eq!(store.read(|view| view.present_people()).await.unwrap().len(), 1);
                store.close().await;
            });
            let keys = ["database.key", "database.key.sealed", "database.key.next"];
            assert_eq!(
                keys.iter().filter(|name| folder.join(name).exists()).count(),
                1,
                "{change}, sync {syncs}"
            );
            drop(data_dir);
            if found.protection.contains("key has not been rotated yet")
                && !std::mem::replace(&mut is_reported, true)
            {
                let journal = clinic.assert_starts("gateway --secret-file words", found.protection);
                assert!(journal.contains("a key change was interrupted"), "{journal}");
            }
            protections.insert(found.protection);
            fs::remove_dir_all(&folder).unwrap();
            clinic.run("cp -a before gateway-D001").assert_exit(0, &[]);
            syncs += 1;
            assert!(syncs < 100, "{change} never succeeded");
        }
        assert!(protections.len() > 1, "kills must fall both before and after the change: {protections:?}");
        clinic.run("rm -r before").assert_exit(0, &[]);
    }
    assert!(is_reported);
}
