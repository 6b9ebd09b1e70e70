//! Tests staff accounts, PINs and tokens through the real `gateway` command line.
#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

use std::{
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Output, Stdio},
};

use serde_json::Value;

/// A running gateway process, killed on drop.
struct Gateway(Child, tempfile::TempDir);

impl Drop for Gateway {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

fn program(home: &Path) -> Command {
    let mut program = Command::new(env!("CARGO_BIN_EXE_gateway"));
    program.env("VITALWARD_HOME", home).env("VITALWARD_MDNS", "off").env_remove("VITALWARD_TOKEN");
    program
}

impl Gateway {
    fn start() -> Self {
        let home = tempfile::tempdir().unwrap();
        let ports = ["--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
        let mut running = program(home.path());
        running.args(["--headless", "--id", "D001"]).args(ports).stdout(Stdio::piped());
        let mut running = running.spawn().unwrap();
        let mut first = String::new();
        BufReader::new(running.stdout.as_mut().unwrap()).read_line(&mut first).unwrap();
        assert!(first.contains("listening"), "{first}");
        Self(running, home)
    }

    fn ask(&self, token: Option<&str>, typed: &str, arguments: &[&str]) -> Output {
        let mut asking = program(self.1.path());
        asking.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        asking.envs(token.map(|token| ("VITALWARD_TOKEN", token)));
        let mut asking = asking.spawn().unwrap();
        // The command may exit without reading its input.
        asking.stdin.take().unwrap().write_all(typed.as_bytes()).ok();
        asking.wait_with_output().unwrap()
    }

    #[track_caller]
    fn answer(&self, typed: &str, arguments: &[&str]) -> Value {
        let output = self.ask(None, typed, &[arguments, &["--json"]].concat());
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }
}

#[test]
fn staff_and_tokens_are_limited_to_their_roles() {
    let gateway = Gateway::start();
    let output_text =
        |output: Output| String::from_utf8(output.stdout).unwrap() + str::from_utf8(&output.stderr).unwrap();
    assert!(output_text(gateway.ask(None, "", &["staff"])).contains("gateway staff add"));

    let nurse = gateway.answer("", &["staff", "add", "Nurse A", "--role", "nurse"]);
    let pin = nurse["pin"].as_str().unwrap();
    let admin = gateway.answer("4071\r\n", &["staff", "add", "B", "--role", "administrator", "--pin", "-"]);
    assert_eq!(admin.get("pin"), None, "a PIN chosen by the user must not be echoed");
    let enter = ["patient", "add", "Patient A", "--as", "nurse a"];
    assert_eq!(gateway.answer(pin, &enter)["id"], "P001");
    // Standard input has the caller's PIN first, then the new account's PIN.
    gateway.answer("4071\n2580\n", &["staff", "add", "C", "--role", "doctor", "--pin", "-", "--as", "B"]);
    gateway.answer("2580\n", &["duty", "Nurse A", "on", "--patient", "p001", "--as", "C"]);
    gateway.answer(pin, &["patient", "discharge", "P001", "--yes", "--as", "Nurse A"]);

    let refused = gateway.ask(None, pin, &["stop", "--yes", "--as", "Nurse A"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(output_text(refused).contains("technician or administrator"));
    let silent = gateway.ask(None, "", &["status", "--as", "Nurse A"]);
    assert_eq!(silent.status.code(), Some(64), "{silent:?}");

    let created = gateway.answer("", &["token", "create", "--role", "technician", "--expires", "1d"]);
    let token = created["token"].as_str();
    assert!(gateway.ask(token, "", &["wearables"]).status.success());
    assert!(
        output_text(gateway.ask(token, "", &["staff", "remove", "B", "--yes"]))
            .contains("token 1 has the role technician")
    );
    gateway.answer("", &["token", "revoke", "1"]);
    assert!(output_text(gateway.ask(token, "", &["wearables"])).contains("gateway token create"));
}

#[test]
fn wrong_pin_costs_one_attempt_for_every_command() {
    let gateway = Gateway::start();
    gateway.answer("4071\n", &["staff", "add", "B", "--role", "administrator", "--pin", "-"]);
    let waveform = &["waveform", "W1", "--signal", "ecg"][..];
    for (arguments, left) in
        [(waveform, 4), (&["patients"], 3), (&["journal", "--verify"], 2), (&["journal"], 1)]
    {
        let refused = gateway.ask(None, "4072\n", &[arguments, &["--as", "B"]].concat());
        assert!(
            str::from_utf8(&refused.stderr).unwrap().contains(&format!("tries left: {left}")),
            "{refused:?}"
        );
    }
    gateway.answer("4071\n", &["status", "--as", "B"]);
}
