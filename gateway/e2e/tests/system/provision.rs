//! Provisioning by QR code or typed code, singly and in batches, without entering an address.

use std::{
    fs,
    io::{Read, Write},
    process::Command,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::event::rfc3339;
use host::Clock;
use serde_json::{Value, json};

use crate::support::{Program, Proxy, TestHost, Ward, program::path_of};

/// Launcher that enables multicast DNS. It stays on loopback, because all programs listen only there.
const WITH_MDNS: [&str; 2] = ["env", "VITALWARD_MDNS=on"];

fn start_unprovisioned(ward: &Ward, name: &str) -> Program {
    let mut command = ward.spot.command("wearable", &["--name", name, "--provision", "--headless"]);
    command.env("VITALWARD_MDNS", "on");
    Program::start(command, None)
}

/// Waits for the device's QR code and returns its text and parsed fields.
fn wait_for_qr_code(device: &Program) -> (String, Value) {
    let view = device.wait(&json!({"event": "provisioning", "provisioningState": "ReadyToPair"}));
    let text = view["qrCodeData"].as_str().unwrap().to_owned();
    let fields = serde_json::from_str(&text).unwrap();
    (text, fields)
}

#[test]
fn a_scan_provisions_a_wearable_and_vitals_arrive() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A", "--room", "ICU-3B"]);
    assert_eq!(ward.cli_json(&["provision", "start", "--patient", "p001"])["state"], "ReadyToPair");
    let wearable = start_unprovisioned(&ward, "W1");
    let ((text, fields), clock) = (wait_for_qr_code(&wearable), Clock::start());
    let now = || rfc3339(Clock::start().now().wall);
    let began = now();
    let done = ward.cli_json(&["provision", "scan", &text]);
    let logged_in = began..=now();
    ward.gateway().wait(&json!({"event": "vitals", "patient": "P001"}));
    println!(
        "from the QR code to stored vitals: {} ms, of which {} ms until the login",
        clock.elapsed().as_millis(),
        done["took_ms"]
    );

    let (pushed, url) = (&done["configuration"], json!(format!("tcp://{}", ward.wearables)));
    assert_eq!(
        [&pushed["deviceId"], &pushed["bedId"], &pushed["serverUrl"]],
        [&fields["deviceId"], &json!("ICU-3B"), &url]
    );
    assert!(pushed.get("clientPrivateKey").is_none());
    wearable
        .wait(&json!({"provisioningState": "Provisioned", "serverUrl": url, "certificateStatus": "valid"}));
    let listed = &ward.cli_json(&["provision", "list"])[0];
    assert!(
        listed["connected"] == true && listed["bytes_sent"].as_u64() > Some(0) && listed["errors"] == 0,
        "{listed}"
    );
    ward.cli(&["provision", "scan", &text, "--patient", "P001"]).assert_exit(1, &["Invalid Pairing Code"]);
    wearable.kill();
    ward.gateway().wait(&json!({"event": "disconnected"}));
    assert_eq!(ward.cli_json(&["provision", "list"])[0]["errors"], 1);

    // `last_connected` is the time of the most recent login.
    let last = |listed: &Value| listed["last_connected"].as_str().unwrap().to_owned();
    assert!(logged_in.contains(&last(listed)), "{logged_in:?} {listed}");
    let began = now();
    let wearable = ward.spot.start("wearable", &["--name", "W1", "--headless"]);
    wearable.wait(&json!({"event": "acknowledged"}));
    let listed = &ward.cli_json(&["provision", "list"])[0];
    assert!((began..=now()).contains(&last(listed)), "{listed}");

    // Verify the issued certificate independently with OpenSSL.
    let [root, own] = ["caCertificate", "clientCertificate"].map(|name| {
        let (path, text) = (ward.spot.path().join(name), pushed[name].as_str().unwrap());
        fs::write(&path, format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n"))
            .unwrap();
        path
    });
    match Command::new("openssl")
        .args(["verify", "-x509_strict", "-purpose", "sslclient", "-CAfile"])
        .args([root, own])
        .output()
    {
        Ok(verified) => assert!(verified.status.success(), "{verified:?}"),
        Err(_) => prerequisites::skip("openssl: apt install openssl"),
    }
}

#[test]
fn replacement_wearable_inherits_intervals_and_gets_a_label() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A"]);
    let _broken = ward.pair_wearable("W1", "P001", &[]);
    ward.cli_json(&["settings", "W1", "--upload", "30s"]);
    let uuid = ward.cli_json(&["revoke", "W1"]).as_str().unwrap().to_owned();
    for history in [&["journal"][..], &["audit", "list"]] {
        let output = ward.cli(history).text();
        assert!(
            output.contains("W1") && !output.contains(&uuid[..8]),
            "a revoked device must still be shown by name: {output}"
        );
    }
    let new = start_unprovisioned(&ward, "W2");
    let typed = ward.cli(&["provision", "enter", "ABC-DEF-GH2", "--patient", "P001"]);
    typed.assert_exit(1, &["multicast DNS is off at this gateway"]);
    ward.cli_json(&["provision", "cancel"]);
    let output = ward.cli(&["provision", "scan", &wait_for_qr_code(&new).0, "--patient", "P001"]).text();
    assert!(output.contains("sends every 30 s") && output.contains("gateway provision label W2"), "{output}");
    new.wait(&json!({"event": "settings", "upload_ms": 30_000}));
    let sheet = ward.spot.path().join("label.html").display().to_string();
    ward.cli(&["provision", "label", "W1", "--out", &sheet]).assert_exit(1, &["no device called W1"]);
    ward.cli_json(&["provision", "label", "w2", "--out", &sheet]);
    assert!(fs::read_to_string(sheet).unwrap().contains("<b>W2</b>P001"));
}

#[test]
fn terminal_qr_code_is_readable_by_zbarimg() {
    const PIXELS: usize = 4;
    let ward = Ward::open();
    let wearable = start_unprovisioned(&ward, "W1");
    let (_, fields) = wait_for_qr_code(&wearable);
    let printed = ward.spot.run("wearable", &["ctl", "--name", "W1", "provision", "show"]).text();
    assert!(
        printed.contains(fields["pairingCode"].as_str().unwrap()) && printed.contains(" remaining"),
        "{printed}"
    );
    let rows = printed.lines().take_while(|row| row.chars().all(|block| " █▀▄".contains(block)));
    let rows: Vec<Vec<char>> = rows.map(|row| row.chars().collect()).collect();
    // Surround the QR code with a dark border, like a terminal's background.
    let side = (rows[0].len() + 16) * PIXELS;
    let pixel = |at: usize| {
        let (x, y) = ((at % side / PIXELS).checked_sub(8)?, (at / side / PIXELS).checked_sub(8)?);
        (!['█', ['▀', '▄'][y % 2]].contains(rows.get(y / 2)?.get(x)?)).then_some(255)
    };
    let mut picture = format!("P5 {side} {side} 255\n").into_bytes();
    picture.extend((0..side * side).map(|at| pixel(at).unwrap_or(0_u8)));
    let file = ward.spot.path().join("terminal.pgm");
    fs::write(&file, picture).unwrap();
    let Ok(read) = Command::new("zbarimg")
        .args(["--raw", "--quiet", "--nodbus", "-Sdisable", "-Sqrcode.enable"])
        .arg(file)
        .output()
    else {
        return prerequisites::skip("zbar-tools: apt install zbar-tools");
    };
    ward.cli_json(&["provision", "start"]);
    let scan = ward.spot.command("gateway", &["provision", "scan", "-"]);
    Program::start(scan, Some(&String::from_utf8(read.stdout).unwrap())).end().assert_exit(0, &[]);
}

#[test]
fn fifty_devices_are_provisioned_in_a_resumable_batch() {
    let ward = Ward::launched(TestHost::new(), &WITH_MDNS, &[]);
    let (mut devices, mut table) = (Vec::new(), String::from("\u{feff}Ward 7;;\r\nPatient;Serial;Code\r\n"));
    for n in 1..=50 {
        if n < 50 {
            ward.cli_json(&["patient", "add", &format!("Patient {n}"), "--room", "<b>7"]);
        }
        let device = start_unprovisioned(&ward, &format!("W{n}"));
        let (code, serial) =
            (wait_for_qr_code(&device).1["pairingCode"].to_string().to_lowercase(), format!("W{n}"));
        table += &format!("P{n:03};{};{code}\r\n", if n % 2 == 0 { &serial } else { "" });
        devices.push(device);
    }
    let [file, labels] =
        ["ward.csv", "labels.html"].map(|name| ward.spot.path().join(name).display().to_string());
    fs::write(&file, table).unwrap();
    let line = ["provision", "batch", &file, "--labels", &labels, "--json"];
    let (clock, first) = (Clock::start(), ward.spot.start("gateway", &line));
    for n in 1..50 {
        first.wait(
            &json!({"outcome": "provisioned", "device": format!("W{n}"), "patient": format!("P{n:03}")}),
        );
    }
    first.end().assert_exit(3, &["49 of 50 provisioned"]);
    println!("provisioning 49 devices by code: {} ms", clock.elapsed().as_millis());

    ward.cli_json(&["patient", "add", "Patient 50"]);
    let second = ward.cli(&line);
    second.assert_exit(0, &[]);
    assert_eq!(second.lines.iter().filter(|row| row["outcome"] == "already").count(), 49);
    for n in 1..=50 {
        ward.gateway().wait(&json!({"event": "vitals", "patient": format!("P{n:03}")}));
    }
    let sheet = fs::read_to_string(labels).unwrap();
    assert_eq!(sheet.matches("SIMULATED").count(), sheet.matches("<div>").count());
    assert!(
        sheet.matches("<svg").count() == 50
            && sheet.contains("room &lt;b&gt;7")
            && !sheet.contains("Patient 1")
    );
}

#[test]
fn provisioning_capture_leaks_nothing_and_cannot_be_replayed() {
    // Make the connection test fail, so that the device keeps listening with the same code.
    let ward = Ward::open_with(&["--address", "127.255.255.254"]);
    ward.cli_json(&["patient", "add", "Patient A", "--room", "ICU-3B"]);
    let wearable = start_unprovisioned(&ward, "SERIAL-1");
    let (_, fields) = wait_for_qr_code(&wearable);
    let [code, address, token] =
        ["pairingCode", "ipAddress", "pairingToken"].map(|name| fields[name].as_str().unwrap());
    let tap = Proxy::to(address);
    let line =
        ["provision", "enter", code, "--at", &tap.address(), "--patient", "P001", "--network", "Ward-Seven"];
    Program::start(ward.spot.command("gateway", &line), Some("correct horse\n"))
        .end()
        .assert_exit(1, &["Connection Test Failed"]);

    // In provisioning the gateway opens the connection, so the proxy's directions are swapped.
    let (to_device, from_device) =
        tap.captures().into_iter().map(|heard| (heard.to_gateway, heard.to_client)).next().unwrap();
    let (all, password) = ([&to_device[..], &from_device].concat(), code[4..].replace('-', ""));
    let public_key = &STANDARD.decode(token).unwrap()[..32];
    let words = [&password, &code[4..], "correct horse", "Ward-Seven", "ICU-3B", "SERIAL-1", "Vitalward"];
    assert!(all.len() > 1_000);
    for hidden in words.map(str::as_bytes).into_iter().chain([public_key]) {
        assert!(!all.windows(hidden.len()).any(|bytes| bytes == hidden), "{}", hidden.escape_ascii());
    }

    wearable.wait(&json!({"provisioningState": "Error"}));
    let mut again = std::net::TcpStream::connect(address).unwrap();
    again.write_all(&to_device).unwrap();
    let mut answer = Vec::new();
    // Ignore read errors: the device may reset the connection without reading everything.
    again.read_to_end(&mut answer).ok();
    assert!(
        !answer.is_empty() && answer[..44] != from_device[..44],
        "the device must reply with a fresh PAKE message"
    );
    wearable.wait(&json!({"provisioningState": "ReadyToPair", "isProvisioned": false}));
}

#[test]
fn provisioning_enforces_roles_and_journals_refusals() {
    let ward = Ward::open();
    for role in ["nurse", "doctor", "technician", "administrator"] {
        let name = format!("The {role}");
        let pin = ward.cli_json(&["staff", "add", &name, "--role", role])["pin"].as_str().unwrap().to_owned();
        for (line, who) in [
            (&["start"][..], "technician"),
            (&["reprovision", "W1", "--yes"], "technician"),
            (&["factory-reset", "W1", "--yes"], "administrator"),
        ] {
            let command = ward.spot.command("gateway", &[&["provision"], line, &["--as", &name]].concat());
            let output = Program::start(command, Some(&pin)).end();
            assert_eq!(
                output.err.contains(&format!("may only be done by: {who}")),
                role != who,
                "{output:?}"
            );
            if role != who {
                ward.gateway().wait(&json!({"step": "provisioning_failed", "by": {"person": name}}));
            }
        }
    }
}

#[test]
fn simulated_provisioning_requires_development_profile() {
    Ward::open().cli(&["provision", "simulate"]).assert_exit(1, &["--profile development"]);
    let ward = Ward::open_with(&["--profile", "development"]);
    let simulated = ward.cli_json(&["provision", "simulate"]);
    assert!(simulated["state"] == "Provisioned" && simulated["device"] == "SIMULATED", "{simulated}");
    assert_eq!(ward.cli_json(&["provision", "list"]), json!([]));
}

#[test]
fn factory_manifest_is_imported_unless_altered() {
    let ward = Ward::open();
    let [key, label, manifest] =
        ["maker", "label.svg", "manifest.json"].map(|name| ward.spot.path().join(name).display().to_string());
    let maker = path_of("maker").display().to_string();
    ward.spot.run(&maker, &["firmware", "keygen", "--out", &key]).assert_exit(0, &[]);
    ward.spot
        .run(
            &maker,
            &["factory", "--serial", "SN-7", "--key", &key, "--label", &label, "--manifest", &manifest],
        )
        .assert_exit(0, &[]);
    let imported =
        ward.cli_json(&["provision", "import-manifest", &manifest, "--key", &format!("{key}.pub")]);
    let wearable = start_unprovisioned(&ward, "SN-7");
    let (text, fields) = wait_for_qr_code(&wearable);
    assert!(imported["verified"] == true && imported["device"] == fields["deviceId"]);
    assert!(
        ward.cli(&["provision", "start"])
            .text()
            .contains("admits a patient without a name. Provision a spare")
    );
    let done = ward.cli_json(&["provision", "scan", &text]);
    assert_eq!(done["device"], "SN-7");
    let patient = done["patient"].as_str().unwrap();
    ward.cli_json(&["patient", "discharge", patient, "--yes"]);
    assert!(
        ward.cli_json(&["provision", "list"])[0]["last_connected"].is_string(),
        "the last connection time must survive discharge"
    );
    assert!(ward.cli(&["patient", "show", patient]).text().contains("none: nothing is measured"));
    fs::write(&manifest, fs::read_to_string(&manifest).unwrap().replace("SN-7", "SN-8")).unwrap();
    ward.cli(&["provision", "import-manifest", &manifest]).assert_exit(64, &["was altered"]);
}

#[test]
fn restored_gateway_accepts_certificate_newer_than_backup() {
    let mut ward = Ward::open();
    let patient = ward.spot.start("patient", &["--provision", "--headless"]);
    ward.cli_json(&["provision", "scan", &wait_for_qr_code(&patient).0, "--patient", "P001"]);
    let stick = ward.spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    ward.cli_json(&["backup", "--now"]);
    let unplugged = stick.with_extension("unplugged");
    fs::rename(&stick, &unplugged).unwrap();
    let newer = ward.cli_json(&["cert", "rotate", "P001"]);
    ward.take_gateway().kill();
    fs::rename(&unplugged, &stick).unwrap();
    fs::remove_dir_all(ward.folder()).unwrap();
    crate::restore::start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();
    ward.gateway().wait(&json!({"event": "session", "patient": "P001"}));
    if ward.cli_json(&["cert", "list"])[0] != newer {
        ward.gateway().wait(&json!({"event": "certificate_renewed"}));
    }
    assert_eq!(ward.cli_json(&["cert", "list"])[0], newer);
}
