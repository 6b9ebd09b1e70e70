//! Tests of the `patient` binary: JSON output, signals and exit statuses.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "unwrap, expect and indexing are acceptable in tests"
)]

mod support;

use std::{path::Path, process::Stdio};

use gateway::ward::alarms::Condition;
use protocol::message::DisconnectReason;
use serde_json::Value;
use support::{WAIT_TIMEOUT, Ward, disconnecting_gateway};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

/// A running `patient --headless`.
struct Program {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    seen_events: Vec<Value>,
}

impl Program {
    fn start(home: &Path, arguments: &str) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_patient"))
            .args(arguments.split_whitespace())
            .env("VITALWARD_HOME", home)
            .env("VITALWARD_MDNS", "off")
            .env("VITALWARD_PROVISION_LISTEN", "127.0.0.1:0")
            .env_remove("RUST_LOG")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines, seen_events: Vec::new() }
    }

    /// Waits for the next JSON line with this event name.
    async fn next(&mut self, event: &str) -> Value {
        let waiting = async {
            while let Some(line) = self.lines.next_line().await.unwrap() {
                let line: Value = serde_json::from_str(&line).expect("every line is JSON");
                self.seen_events.push(line.clone());
                if line["event"] == event {
                    return Some(line);
                }
            }
            None
        };
        let found = timeout(WAIT_TIMEOUT, waiting).await.ok().flatten();
        found.unwrap_or_else(|| panic!("no {event} event; received {:#?}", self.seen_events))
    }

    /// Waits for the JSON line reporting that the message with this text has reached `state`.
    async fn message(&mut self, text: &str, state: &str) -> Value {
        loop {
            let line = self.next("message").await;
            if line["text"] == text && line["state"] == state {
                return line;
            }
        }
    }

    async fn type_in(&mut self, line: &str) {
        self.child.stdin.as_mut().unwrap().write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    async fn signal(&self, name: &str) {
        let pid = self.child.id().unwrap().to_string();
        assert!(
            Command::new("sh").args(["-c", &format!("kill {name} {pid}")]).status().await.unwrap().success()
        );
    }

    /// Waits for the process to exit and returns its exit status and standard error.
    async fn end(mut self) -> (i32, String) {
        let ending = async {
            while self.lines.next_line().await.unwrap().is_some() {}
            let mut stderr = String::new();
            self.child.stderr.take().unwrap().read_to_string(&mut stderr).await.unwrap();
            (self.child.wait().await.unwrap().code().unwrap(), stderr)
        };
        timeout(WAIT_TIMEOUT, ending).await.expect("the process did not exit")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn headless_client_prints_events_and_exits_cleanly() {
    let ward = Ward::start().await;
    let home = tempfile::tempdir().unwrap();
    let arguments = format!("--doctor_id D001@{} --pair - --headless --acknowledge", ward.address);
    let mut program = Program::start(home.path(), &arguments);
    let code = format!("{}\n", ward.code_for("P001").await);
    program.child.stdin.as_mut().unwrap().write_all(code.as_bytes()).await.unwrap();
    let paired = program.next("paired").await;
    assert_eq!((&paired["patient"], &paired["doctor"]), (&"P001".into(), &"D001".into()));
    assert!(
        home.path().join("patient-P001/identity.json").exists(),
        "the directory is named after the paired patient ID"
    );
    let session = program.next("session").await;
    assert_eq!((&session["resumed"], &session["protected"]), (&false.into(), &true.into()));
    program.next("group").await;
    let id = ward.raise("Leave", None).await;
    let alert = program.next("alert").await;
    assert_eq!(alert["alert"], id.to_string());
    assert_eq!((&alert["text"], &alert["priority"]), (&"Leave".into(), &"high".into()));
    assert_eq!((&alert["late"], &alert["repeated"]), (&false.into(), &false.into()));
    assert!(alert["epoch"].is_string() && alert["created"].is_u64() && alert["age_ms"].is_u64());
    for stage in ["decrypted", "acknowledged"] {
        assert_eq!(program.next("receipt").await["stage"], stage);
    }
    program.signal("-TERM").await;
    assert_eq!(program.end().await, (0, String::new()));
    ward.until_empty().await;

    let mut again =
        Program::start(home.path(), &format!("--doctor-id D001 --gateway {} --headless", ward.address));
    assert_eq!(again.next("session").await["resumed"], true);
    again.signal("-INT").await;
    assert_eq!(again.end().await.0, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_refusal_has_exit_status_and_message() {
    let (ward, other) = (Ward::start().await, Ward::start().await);
    let home = tempfile::tempdir().unwrap();
    let at = |ward: &Ward| format!("--doctor_id D001@{} --headless", ward.address);

    let (code, stderr) = Program::start(home.path(), "--headless").end().await;
    assert_eq!(code, 78);
    assert!(stderr.contains("not paired with a gateway"), "{stderr}");
    let (code, stderr) =
        Program::start(home.path(), "--doctor_id D001@a:1 --gateway b:2 --headless").end().await;
    assert_eq!((code, stderr.contains("once")), (64, true), "{stderr}");

    let (code, stderr) = Program::start(home.path(), &at(&ward)).end().await;
    assert_eq!(code, 78);
    assert!(stderr.contains("gateway pair --patient P001") && stderr.contains("--pair CODE"), "{stderr}");

    let unknown = Program::start(home.path(), &format!("{} --pair 222-222-222", at(&ward))).end().await;
    assert_eq!(unknown.0, 78);
    assert!(unknown.1.contains("not valid"), "{}", unknown.1);
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "no data directory is created");

    let mut program =
        Program::start(home.path(), &format!("{} --pair {}", at(&ward), ward.code_for("P001").await));
    program.next("group").await;
    let (code, stderr) = Program::start(home.path(), &at(&ward)).end().await;
    assert_eq!((code, stderr.contains("in use")), (69, true), "{stderr}");
    let (code, stderr) = Program::start(home.path(), &format!("{} --id P010", at(&ward))).end().await;
    assert_eq!((code, stderr.contains("available: P001")), (64, true), "{stderr}");
    ward.revoke("P001").await;
    assert_eq!(program.next("disconnected").await["reason"], "revoked");
    let (code, stderr) = program.end().await;
    assert_eq!((code, stderr.contains("gateway pair --patient P001")), (78, true), "{stderr}");

    let mut stranger = Program::start(home.path(), &at(&other));
    let refused = stranger.next("refused").await;
    let sentence = "This is NOT the gateway that you paired with. Nothing was sent.";
    assert!(refused["reason"].as_str().unwrap().starts_with(sentence));
    let (code, stderr) = stranger.end().await;
    assert_eq!((code, stderr.contains(sentence)), (1, true), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn headless_client_exits_when_doctor_ends_session() {
    let ward = Ward::start().await;
    let home = tempfile::tempdir().unwrap();
    let pair = format!("--doctor_id D001@{} --headless --pair {}", ward.address, ward.code_for("P001").await);
    let mut program = Program::start(home.path(), &pair);
    program.next("group").await;
    program.signal("-TERM").await;
    assert_eq!(program.end().await.0, 0);
    let address =
        disconnecting_gateway(&ward, &[DisconnectReason::Shutdown, DisconnectReason::EndedByDoctor]).await;
    let mut program = Program::start(home.path(), &format!("--doctor_id D001@{address} --headless"));
    assert_eq!(program.next("disconnected").await["reason"], "the other side shuts down");
    assert_eq!(program.next("disconnected").await["reason"], "ended by the doctor");
    assert_eq!(program.end().await, (0, String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn help_and_version_exit_successfully() {
    let home = tempfile::tempdir().unwrap();
    for argument in ["--help", "--version"] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_patient"));
        let output = child.arg(argument).env("VITALWARD_HOME", home.path()).output().await.unwrap();
        assert!(output.status.success());
        assert!(String::from_utf8_lossy(&output.stdout).contains("patient"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_clinics_operate_independently() {
    let (first, second) = (Ward::start().await, Ward::start_as("D002").await);
    let home = tempfile::tempdir().unwrap();
    let both = format!(
        "--id P001 --doctor_id D001@{} --doctor_id D002@{} --headless",
        first.address, second.address
    );
    for (ward, doctor) in [(&first, "D001"), (&second, "D002")] {
        let mut program =
            Program::start(home.path(), &format!("{both} --pair {}", ward.code_for("P001").await));
        assert_eq!(
            program.next("paired").await["doctor"],
            doctor,
            "the code pairs the first unpaired clinic"
        );
        while program.next("group").await["doctor"] != doctor {}
        program.signal("-TERM").await;
        program.end().await;
    }

    for (line, left_out) in
        [("--doctor_id D001", "D002"), ("--doctor_id D002", "D001"), ("--provision", "D002")]
    {
        let mut program = Program::start(home.path(), &format!("{line} --headless"));
        assert_eq!(program.next("left_out").await["doctors"], serde_json::json!([left_out]), "{line}");
        program.signal("-TERM").await;
        program.end().await;
    }

    let mut program = Program::start(home.path(), "--headless --acknowledge");
    assert_ne!(program.next("group").await["doctor"], program.next("group").await["doctor"]);
    for unclear in [r#"{"say":"to whom?"}"#, r#"{"say":"nobody","doctor":"D003"}"#] {
        program.type_in(unclear).await;
        assert!(program.next("message_refused").await["reason"].as_str().unwrap().contains("D001 or D002"));
    }
    for (ward, doctor) in [(&first, "D001"), (&second, "D002")] {
        program.type_in(&format!(r#"{{"say":"to {doctor}","doctor":"{doctor}"}}"#)).await;
        assert_eq!(program.message(&format!("to {doctor}"), "delivered").await["doctor"], doctor);
        ward.write(&format!("from {doctor}"), None).await;
        let line = program.message(&format!("from {doctor}"), "read").await;
        assert_eq!((&line["doctor"], &line["from"]), (&doctor.into(), &"clinic".into()));
    }
    assert_eq!(first.texts().await, ["to D001", "from D001"]);
    assert_eq!(second.texts().await, ["to D002", "from D002"]);
    program.type_in("help").await;
    for ward in [&first, &second] {
        ward.until("the call", async |ward| {
            ward.monitoring().alarms().iter().any(|alarm| alarm.condition == Condition::Help)
        })
        .await;
    }

    first.revoke("P001").await;
    assert_eq!(program.next("stopped").await["doctor"], "D001");
    second.raise("Fire", None).await;
    assert_eq!(program.next("alert").await["doctor"], "D002");
    assert!(program.seen_events.iter().all(|line| line.get("doctor").is_some()));
    program.signal("-TERM").await;
    assert_eq!(program.end().await.0, 78, "the exit status reports that one clinic revoked access");
}
