//! Encryption at rest, file permissions, and full, read-only or unsuitable disks.

use std::{
    fs::{self, OpenOptions, Permissions},
    io::Write,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    support::{TestHost, Ward, program::path_of, until, ward::wait_for_group_key},
    vitals::{acknowledged, has_no_gap, more_acknowledgements, numbers},
};

/// Returns the path and content of every regular file under a directory.
fn everything_in(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            files.extend(everything_in(&entry.path()));
        } else if kind.is_file() {
            files.push((entry.path(), fs::read(entry.path()).unwrap()));
        }
    }
    files
}

#[test]
fn data_directory_is_private_and_contains_no_plaintext() {
    let mut ward = Ward::open();
    let patient = ward.pair("Quokka-of-room-9", &[]);
    ward.pair_wearable("Zanzibar-77", "Quokka-of-room-9", &["--speed", "0", "--samples", "100"])
        .end()
        .assert_exit(0, &[]);
    let (exit, _) = ward.alert(&["The marmalade is on fire"]);
    assert_eq!(exit, 0);
    let look = |ward: &Ward| {
        let files = everything_in(&ward.folder());
        assert!(files.iter().any(|(path, _)| path.ends_with("ward.db")));
        for (path, content) in &files {
            assert!(!content.starts_with(b"SQLite format 3"), "{}", path.display());
            for secret in ["Quokka-of-room-9", "Zanzibar-77", "marmalade", "CREATE TABLE", "temperature"] {
                let found = content.windows(secret.len()).any(|window| window == secret.as_bytes());
                assert!(!found, "{secret} appears in {}", path.display());
            }
            let mode = fs::metadata(path).unwrap().permissions().mode() & 0o777;
            assert_eq!(mode & 0o077, 0, "{} has mode {mode:o}", path.display());
        }
    };
    ward.gateway().signal("STOP");
    look(&ward);
    ward.gateway().signal("CONT");
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    look(&ward);
    assert!(
        fs::metadata(ward.folder().join("ward.db")).unwrap().len() > 20_000,
        "the database must hold the data"
    );
    drop(patient);
}

#[test]
fn data_directory_and_port_cannot_be_shared() {
    let ward = Ward::open();
    let line = ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    ward.spot.run("gateway", &line).assert_exit(69, &["gateway-D001 is in use by another running program"]);
    assert_eq!(ward.cli_json(&["status"])["doctor"], "D001", "the running gateway must be unaffected");
    // A gateway with another data directory cannot use the same port either.
    let elsewhere = TestHost::new();
    let line = ["--id", "D001", "--headless", "--listen", &ward.patients, "--wearable-listen", "127.0.0.1:0"];
    elsewhere.run("gateway", &line).assert_exit(69, &["cannot listen on", "is another gateway running?"]);
}

#[test]
fn group_readable_directories_and_keys_are_refused() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    patient.kill();
    wearable.kill();
    ward.take_gateway().kill();
    let refuses = |program: &str, arguments: &[&str], path: PathBuf| {
        let mode = fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode & 0o077, 0, "{} was made with mode {mode:o}", path.display());
        fs::set_permissions(&path, Permissions::from_mode(mode | 0o040)).unwrap();
        let command = format!("chmod go-rwx {}", path.display());
        ward.spot.run(program, arguments).assert_exit(78, &["can be read by others", &command]);
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    };
    let gateway =
        ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    refuses("gateway", &gateway, ward.folder());
    refuses("gateway", &gateway, ward.folder().join("database.key"));
    let patient = ward.patient_line("P001", &[]);
    refuses("patient", &patient, ward.spot.path().join("patient-P001"));
    refuses("patient", &patient, ward.spot.path().join("patient-P001/identity.json"));
    let wearable = ["--name", "W1", "--gateway", &ward.wearables, "--headless"];
    refuses("wearable", &wearable, ward.spot.path().join("wearable-W1"));
}

#[test]
fn missing_or_wrong_key_does_not_recreate_the_database() {
    let mut ward = Ward::open();
    ward.take_gateway().kill();
    let line = ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let (key, away) = (ward.folder().join("database.key"), ward.spot.path().join("away"));
    fs::rename(&key, &away).unwrap();
    ward.spot.run("gateway", &line).assert_exit(78, &["holds a database but no database.key"]);
    fs::write(&key, "00".repeat(32)).unwrap();
    fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    assert_eq!(ward.spot.run("gateway", &line).code, Some(78), "a wrong key must be refused");
    fs::remove_file(&key).unwrap();
    fs::rename(&away, &key).unwrap();
    ward.start();
}

#[test]
fn data_directory_path_is_limited_to_496_bytes() {
    let spot = TestHost::new();
    let root = fs::canonicalize(spot.path()).unwrap();
    let at = |length: usize| {
        let mut path = root.clone();
        while path.as_os_str().len() < length {
            path.push("x".repeat((length - path.as_os_str().len() - 1).min(100)));
        }
        assert_eq!(path.as_os_str().len(), length);
        path.to_str().unwrap().to_owned()
    };
    let line = ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let start = |folder: &str| spot.start("gateway", &[&line, &["--data-dir", folder][..]].concat());
    let longest = at(496);
    let gateway = start(&longest);
    gateway.wait(&json!({"event": "listening"}));
    let status = spot.run("gateway", &["status", "--json", "--data-dir", &longest]);
    assert_eq!(status.json()["storage"], "ok", "{status:?}");
    start(&at(497)).end().assert_exit(78, &["has 497 bytes", "at most 496", "shorter --data-dir"]);
}

#[test]
fn network_file_system_is_reported_as_unsuitable() {
    let server = Path::new("/usr/lib/openssh/sftp-server");
    let (spot, has_client) = (TestHost::new(), Command::new("sshfs").arg("--version").output().is_ok());
    let may_mount = fs::File::open("/dev/fuse").is_ok();
    let Some(namespace) = namespace().filter(|_| server.exists() && has_client && may_mount) else {
        return prerequisites::skip("sshfs: apt install sshfs openssh-sftp-server, and run as root");
    };
    // Connect sshfs directly to `sftp-server` through pipes, without a network.
    let served = "mkdir far near && printf '#!/bin/sh\nexec /usr/lib/openssh/sftp-server' > ssh && chmod +x ssh &&
        sshfs -o ssh_command=\"$PWD/ssh\" \"here:$PWD/far\" near && { \"$@\"; code=$?; umount near; exit $code; }";
    let home = spot.path().to_str().unwrap();
    let gateway = path_of("gateway");
    let served = format!("cd {home} && {served}");
    let line = [gateway.to_str().unwrap(), "--id", "D001", "--headless", "--data-dir", "near/gateway-D001"];
    let any = ["--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let words = [&namespace[1..], &["sh", "-c", &served, "sh"], &line, &any].concat();
    spot.run(namespace[0], &words)
        .assert_exit(78, &["network or FUSE file system", "--data-dir on a local disk"]);
}

/// Returns the `unshare` command that can create a mount namespace on this machine, if any.
pub(crate) fn namespace() -> Option<&'static [&'static str]> {
    let ways: [&'static [&'static str]; 2] = [&["unshare", "-m"], &["unshare", "-rm"]];
    ways.into_iter().find(|way| {
        let mut command = Command::new(way[0]);
        command.args(&way[1..]).args(["sh", "-c", "mount -t tmpfs -o size=1m test /mnt"]);
        command.output().is_ok_and(|out| out.status.success())
    })
}

/// Reports that a test was skipped because namespaces are unavailable.
pub(crate) fn skipped() {
    prerequisites::skip("mount namespaces: run as root, or allow `unshare -r`");
}

#[test]
fn full_disk_at_start_up_is_reported() {
    let Some(namespace) = namespace() else { return skipped() };
    let mut ward = Ward::open();
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    // Copy the data directory onto a small tmpfs mounted at the same path, and fill that.
    let fill = "cp -a \"$1\" \"$1.kept\" && mount -t tmpfs -o size=3m,mode=700 test \"$1\" && cp -a \"$1.kept/.\" \"$1\" &&
        rm -r \"$1.kept\" && { cat /dev/zero > \"$1/filler\"; shift; exec \"$@\"; }";
    let (folder, gateway) = (ward.folder(), path_of("gateway"));
    let (folder, gateway) = (folder.to_str().unwrap(), gateway.to_str().unwrap());
    let spot = ward.spot.clone();
    let on_full_disk = |arguments: &[&str]| {
        let line = [&namespace[1..], &["sh", "-c", fill, "sh", folder, gateway], arguments].concat();
        spot.run(namespace[0], &line)
    };
    let line = ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    on_full_disk(&line).assert_exit(78, &["the disk is full"]);
    on_full_disk(&["rotate-database-key", "--id", "D001"]).assert_exit(1, &["keeps its old key", "has 0 kB"]);

    // After a crash, the database opens without needing space, so the failure comes at the first write.
    ward.start();
    ward.take_gateway().kill();
    let stderr = on_full_disk(&line).err;
    assert!(stderr.contains("gateway: the disk is full") && !stderr.contains("gateway::"), "{stderr}");
}

#[test]
fn client_on_read_only_disk_shows_alerts_without_receipts() {
    let Some(namespace) = namespace() else { return skipped() };
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    patient.signal("TERM");
    patient.end().assert_exit(0, &[]);
    let folder = ward.spot.path().join("patient-P001");
    assert!(folder.join("ticket.json").exists(), "the test needs a single-use ticket that cannot be deleted");
    let read_only = "mount --bind \"$0\" \"$0\" && mount -o remount,bind,ro \"$0\" && exec \"$@\"";
    let program = path_of("patient");
    let start = |more: &[&str]| {
        let line = ["sh", "-c", read_only, folder.to_str().unwrap(), program.to_str().unwrap()];
        let arguments = ward.patient_line("P001", more);
        ward.spot.start(namespace[0], &[&namespace[1..], &line, &arguments].concat())
    };
    let code = ward.code(&["--patient", "P001", "--replace"]);
    start(&["--pair", &code]).end().assert_exit(78, &["cannot write in", "Read-only"]);
    for text in ["Leave by the west stairs", "And again after a restart"] {
        let patient = start(&["--acknowledge"]);
        patient.wait_for("the storage warning", |line| {
            line["event"] == "refused" && line["reason"].as_str().unwrap().contains("cannot save data")
        });
        wait_for_group_key(&patient);
        let (exit, report) = ward.alert(&[text, "--wait", "1s"]);
        assert_eq!((exit, &report["decrypted"]), (3, &json!(0)), "{report:#}");
        let why = || ward.cli_json(&["alerts"])[0]["missing"][0]["reason"].to_string();
        until("the report explains the missing receipt", why, |why| why.contains("cannot store anything"));
        patient.wait(&json!({"event": "alert", "text": text}));
        patient.signal("TERM");
        let output = patient.end();
        output.assert_exit(0, &[]);
        assert!(!output.lines.iter().any(|line| line["event"] == "receipt"), "{output:?}");
    }
}

/// Starts a gateway with its data directory on a 12 MB tmpfs. Returns `None` if mounting is not possible.
pub(crate) fn on_a_small_disk(spot: TestHost, options: &[&str]) -> Option<Ward> {
    let folder = spot.path().join("gateway-D001");
    fs::create_dir(&folder).unwrap();
    let mount = format!("mount -t tmpfs -o size=12m,mode=700 test {} && exec \"$@\"", folder.display());
    let launcher = [namespace()?, &["sh", "-c", &mount, "sh"]].concat();
    let mut ward = Ward::launched(spot, &launcher, options);
    ward.use_mount_namespace();
    Some(ward)
}

/// Fills the gateway's small disk and waits for the storage alarm. Returns a closure that frees the space.
pub(crate) fn fill(ward: &Ward) -> impl FnOnce() + use<> {
    fill_while(ward, || ())
}

/// Like `fill`, for an idle gateway: calls `sent` to trigger a write once the disk is full.
pub(crate) fn fill_while<F: FnOnce()>(ward: &Ward, sent: F) -> impl FnOnce() + use<F> {
    let inside = ward.seen_folder().join("filler");
    let mut filler = OpenOptions::new().create(true).append(true).open(&inside).unwrap();
    for block in [65_536, 4_096, 1] {
        while filler.write_all(&vec![7; block]).is_ok() {}
    }
    sent();
    let full = ward.gateway().wait(&json!({"event": "storage"}));
    assert_eq!(full["health"], "full");
    ward.gateway().wait(&json!({"event": "alarm", "condition": "storage", "step": "began"}));
    move || fs::remove_file(inside).unwrap()
}

#[test]
fn full_disk_raises_alarm_and_recovers_without_data_loss() {
    let Some(ward) = on_a_small_disk(TestHost::new(), &[]) else { return skipped() };
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "100"]);
    more_acknowledgements(&wearable, 5);

    let make_room = fill(&ward);
    // Poll, because a write that still fits in the write-ahead log makes storage "ok" briefly.
    until(
        "the status reports the full disk",
        || ward.cli_json(&["status"]),
        |status| status["storage"] == "full",
    );
    let stored = || numbers(&ward.cli_json(&["vitals", "--patient", "P001", "--last", "1"]))[0];
    let last = stored();
    let (exit, report) = ward.alert(&["The oxygen is off"]);
    assert_eq!(
        (exit, &report["decrypted"], &report["recorded"]),
        (0, &json!(1), &json!(false)),
        "{report:#}"
    );
    patient.wait(&json!({"event": "alert", "text": "The oxygen is off"}));
    // Live readings must keep arriving although earlier batches are unacknowledged.
    let is_live = |bed: &Value| {
        let seq = bed["last_vitals"]["seq"].as_u64().unwrap();
        bed["vitals_current"] == true && seq > last + 500
    };
    assert!((0..10_000).any(|_| is_live(&ward.cli_json(&["patients"])[0])), "new samples are not shown");
    let seen = acknowledged(&wearable.all(&json!({"event": "acknowledged"})));
    assert!(stored() == last && seen <= last, "only stored samples may be acknowledged: {seen}, {last}");

    make_room();
    ward.gateway().wait(&json!({"event": "storage", "health": "ok"}));
    more_acknowledgements(&wearable, 3);
    let (exit, _) = ward.alert(&["Heard again"]);
    assert_eq!(exit, 0);
    patient.wait(&json!({"event": "alert", "text": "Heard again"}));
    let heard: Vec<Value> = patient.all(&json!({"event": "alert", "text": "The oxygen is off"}));
    assert_eq!(heard.len(), 1);
    let is_recorded = || {
        let alerts = ward.cli_json(&["alerts"]);
        let mut alerts = alerts.as_array().unwrap().iter();
        alerts.any(|alert| {
            alert["text"] == "The oxygen is off" && alert["recorded"] == true && alert["decrypted"] == 1
        })
    };
    // The gateway retries pending writes once a second.
    assert!(
        (0..1_000).any(|_| is_recorded()),
        "the alert was never recorded: {:#}",
        ward.cli_json(&["alerts"])
    );
    assert_eq!(wearable.all(&json!({"event": "disconnected"})), Vec::<Value>::new());
    wearable.signal("TERM");
    let output = wearable.end();
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    assert!(has_no_gap(&stored) >= acknowledged(&output.lines));
}

#[test]
fn database_key_rotation_needs_a_stop_and_keeps_all_data() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &["--acknowledge"]);
    assert_eq!(ward.alert(&["Before the rotation"]).0, 0);
    let folder = ward.folder();
    let rotate = ["rotate-database-key", "--id", "D001", "--data-dir", folder.to_str().unwrap()];
    ward.cli(&rotate).assert_exit(69, &["in use by another running program"]);

    let old = fs::read(folder.join("database.key")).unwrap();
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    ward.spot.run("gateway", &rotate).assert_exit(0, &[]);
    let new = fs::read(folder.join("database.key")).unwrap();
    assert_ne!(new, old);
    assert_eq!(fs::metadata(folder.join("database.key")).unwrap().permissions().mode() & 0o777, 0o600);

    ward.start();
    assert_eq!(ward.cli_json(&["alerts"])[0]["text"], "Before the rotation");
    patient.wait_until("the session after the rotation", |lines| {
        (lines.iter().filter(|line| line["event"] == "session").count() >= 2).then_some(())
    });
    assert_eq!(ward.alert(&["After the rotation"]).0, 0);
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    fs::write(folder.join("database.key"), old).unwrap();
    ward.spot
        .run("gateway", &["--id", "D001", "--headless", "--data-dir", folder.to_str().unwrap()])
        .assert_exit(78, &["key"]);
}

#[test]
fn key_rotation_without_space_fails_and_keeps_the_old_key() {
    let mut ward = Ward::open();
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    let key = ward.folder().join("database.key");
    let (old, gateway) = (fs::read(&key).unwrap(), path_of("gateway"));
    for kilobytes in ["60", "100", "120"] {
        // A file size limit makes SQLCipher fail partway through the re-encryption.
        let limited = "trap '' XFSZ; ulimit -f $0; exec \"$@\"";
        let line =
            ["-c", limited, kilobytes, gateway.to_str().unwrap(), "rotate-database-key", "--id", "D001"];
        ward.spot.run("bash", &line).assert_exit(1, &["the database keeps its old key"]);
        assert_eq!(fs::read(&key).unwrap(), old);
        assert!(!ward.folder().join("database.key.next").exists());
    }
    ward.start();
}

#[test]
fn key_rotation_requires_the_systemd_credential_in_use() {
    let mut ward = Ward::open();
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    // Create the credential from the key file, and leave the file in place.
    let (key, credentials) = (ward.folder().join("database.key"), ward.spot.path().join("credentials"));
    fs::create_dir(&credentials).unwrap();
    fs::copy(&key, credentials.join("vitalward-database-key")).unwrap();
    let (seen, gateway) = (format!("CREDENTIALS_DIRECTORY={}", credentials.display()), path_of("gateway"));
    let any = ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let service = ward.spot.start("env", &[&[seen.as_str(), gateway.to_str().unwrap()], &any[..]].concat());
    service.wait(&json!({"event": "listening"}));
    let protection = ward.cli_json(&["status"])["key_protection"].to_string();
    assert!(protection.contains("systemd credential; but a database.key"), "{protection}");
    service.signal("TERM");
    service.end().assert_exit(0, &[]);
    let old = fs::read(&key).unwrap();
    ward.cli(&["rotate-database-key", "--id", "D001"])
        .assert_exit(64, &["unlocking the database requires the systemd credential"]);
    assert_eq!(fs::read(&key).unwrap(), old);
}
