//! Tests of the `wearable` program in headless mode, as scripts use it.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, ChildStdout, Command, Output, Stdio},
};

use serde_json::Value;

use crate::mock_gateway::MockGateway;

const CODE: &str = "ABC-DEF-GH2";

fn wearable(home: &Path, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_wearable"));
    command
        .args(arguments.split(' '))
        .env("VITALWARD_HOME", home)
        .env_remove("RUST_LOG")
        .stdin(Stdio::null());
    command
}

async fn output(mut command: Command) -> Output {
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

fn lines(output: &Output) -> Vec<Value> {
    output.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(json).collect()
}

fn json(line: &[u8]) -> Value {
    serde_json::from_slice(line).unwrap()
}

/// A child process whose output is read line by line.
struct Running(Child, BufReader<ChildStdout>);

impl Running {
    fn start(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap());
        Self(child, lines)
    }

    /// Reads output lines until one has the given event type.
    async fn line(mut self, event: &'static str) -> (Self, Value) {
        let reading = tokio::task::spawn_blocking(move || {
            loop {
                let mut line = String::new();
                assert!(self.1.read_line(&mut line).unwrap() > 0, "the program exited before {event}");
                let value: Value = serde_json::from_str(&line).unwrap();
                if value["event"] == event {
                    return (self, value);
                }
            }
        });
        tokio::time::timeout(crate::mock_gateway::WAIT_TIMEOUT, reading).await.expect(event).unwrap()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[tokio::test]
async fn unpaired_headless_device_exits_78_with_advice() {
    let home = tempfile::tempdir().unwrap();
    let output = output(wearable(home.path(), "--headless")).await;
    assert_eq!(output.status.code(), Some(78));
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains("not paired yet") && stderr.contains("--pair CODE"), "{stderr}");
    assert!(home.path().join("wearable-W001/device-id").exists());
}

#[tokio::test]
async fn invalid_arguments_and_unknown_names_exit_64() {
    let home = tempfile::tempdir().unwrap();
    for line in ["--speed fast", "--pair ABC", "--nonsense"] {
        assert_eq!(output(wearable(home.path(), line)).await.status.code(), Some(64), "{line}");
    }
    assert_eq!(output(wearable(home.path(), "--help")).await.status.code(), Some(0));
    std::fs::create_dir(home.path().join("wearable-W001")).unwrap();
    let output = output(wearable(home.path(), "--name W01 --headless")).await;
    assert_eq!(output.status.code(), Some(64));
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains("W001") && stderr.contains("--create"), "{stderr}");
}

#[tokio::test]
async fn events_report_pairing_session_and_acknowledgements() {
    let (ward, home) = (MockGateway::open().await, tempfile::tempdir().unwrap());
    ward.memory().offers.push(CODE.parse().unwrap());
    let line = format!("--gateway {} --pair {CODE} --speed 0 --samples 100 --headless", ward.address);
    let output = output(wearable(home.path(), &line)).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let lines = lines(&output);
    assert!(lines.iter().any(|line| line["event"] == "mode" && line["to"] == "PairingOpen"), "{lines:?}");
    let lines: Vec<&Value> = lines
        .iter()
        .filter(|line| {
            !["mode", "code", "granted", "provisioning"].contains(&line["event"].as_str().unwrap())
        })
        .collect();
    let events: Vec<&str> = lines.iter().map(|line| line["event"].as_str().unwrap()).collect();
    assert_eq!(events[..3], ["started", "paired", "session"]);
    assert!(lines[0]["new"] == true && lines[0]["simulated"] == true && lines[0]["name"] == "W001");
    assert!(lines[1]["doctor"] == "D001" && lines[2]["resumed"] == false);
    let last = lines.last().unwrap();
    assert!(last["event"] == "acknowledged" && last["seq"] == 100, "{last}");
}

#[tokio::test]
async fn pairing_code_is_printed_as_an_event() {
    let (ward, home) = (MockGateway::open().await, tempfile::tempdir().unwrap());
    let line = format!("--gateway {} --show-code --speed 0 --headless", ward.address);
    let (device, shown) = Running::start(wearable(home.path(), &line)).line("code").await;
    ward.memory().offers.push(shown["code"].as_str().unwrap().parse().unwrap());
    device.line("paired").await.0.line("acknowledged").await;
}

#[tokio::test]
async fn repeated_kills_neither_lose_nor_duplicate_samples() {
    let (mut ward, home) = (MockGateway::open().await, tempfile::tempdir().unwrap());
    ward.memory().offers.push(CODE.parse().unwrap());
    let plain = format!("--gateway {} --speed 0 --headless", ward.address);
    let mut arguments = format!("{plain} --pair {CODE}");
    let mut enough = 0;
    for _ in 0..5 {
        let device = Running::start(wearable(home.path(), &arguments));
        enough += 50;
        ward.wait_until(|memory| memory.stored.len() > enough).await;
        enough = ward.memory().stored.len();
        drop(device); // Dropping the process kills it with SIGKILL.
        arguments.clone_from(&plain);
    }
    let output = output(wearable(home.path(), &format!("{plain} --samples 10"))).await;
    assert_eq!(output.status.code(), Some(0));
    let memory = ward.memory();
    let mut boots = vec![];
    for pair in memory.stored.windows(2) {
        let [before, after] = [&pair[0], &pair[1]];
        assert_eq!(after.seq.0, before.seq.0 + 1);
        if before.boot != after.boot {
            boots.push(after.boot);
        }
    }
    // The backlog from earlier runs is sent first, so a run may be killed before it takes a sample.
    assert!(boots.len() >= 2 && memory.unchained == 0, "{boots:?}");
}
