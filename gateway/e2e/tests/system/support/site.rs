//! Test fixture: a directory prepared with `gateway broker setup config/mosquitto`, and a mosquitto that uses it.

use std::{
    fs::{self, Permissions},
    net::TcpListener,
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    sync::atomic::{AtomicU16, Ordering},
};

use serde_json::{Value, json};

use super::{Program, ProgramOutput, TestHost, Ward, mosquitto::installed};

/// Returns a free port below the ephemeral range, so that it stays free while its server restarts.
pub(crate) fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let first = 12_000 + u16::try_from(std::process::id() % 300).unwrap() * 60;
    let mut ports = std::iter::repeat_with(|| first + NEXT.fetch_add(1, Ordering::SeqCst));
    ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).unwrap()
}

pub(crate) struct BrokerSetup {
    broker: Option<Program>,
    pub(crate) spot: TestHost,
    pub(crate) port: u16,
}

impl BrokerSetup {
    /// Sets up and starts a broker. Returns `None` if mosquitto is not installed.
    pub(crate) fn open(flags: &str) -> Option<Self> {
        installed()?;
        let mut site = Self::set_up(flags);
        site.start_broker();
        Some(site)
    }

    pub(crate) fn set_up(flags: &str) -> Self {
        let site = Self { broker: None, spot: TestHost::new(), port: free_port() };
        // Make the directory accessible, so that a mosquitto started as root can drop its privileges.
        fs::set_permissions(site.spot.path(), Permissions::from_mode(0o755)).unwrap();
        site.run_ok(&format!("gateway broker setup DIR --port PORT {flags}"));
        fs::write(site.file("gateway.toml"), site.read("gateway.toml").replace(":8000\"", ":0\"")).unwrap();
        site
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.spot.path().join("config/mosquitto").join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap()
    }

    /// Starts a command line, replacing `DIR` and `PORT` with the broker's directory and port.
    pub(crate) fn start(&self, line: &str) -> Program {
        let line = line.replace("DIR", "config/mosquitto").replace("PORT", &self.port.to_string());
        let words: Vec<&str> = line.split_whitespace().collect();
        let mut command = self.spot.command(words[0], &words[1..]);
        command.current_dir(self.spot.path());
        Program::start(command, None)
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> ProgramOutput {
        self.start(line).end()
    }

    /// Runs a command line and asserts that it succeeds.
    #[track_caller]
    pub(crate) fn run_ok(&self, line: &str) -> ProgramOutput {
        let output = self.run(line);
        output.assert_exit(0, &[]);
        output
    }

    /// Starts mosquitto from an unrelated working directory, which its configuration must not depend on.
    pub(crate) fn start_broker(&mut self) {
        let mut command = self.spot.command("sh", &["-c", "exec \"$0\" -c \"$1\" 2>&1"]);
        command.args([installed().unwrap(), self.file("mosquitto.conf")]);
        self.broker = Some(Program::start(command, None));
        self.wait_for_log(" running");
    }

    /// Stops the broker. Call this only after it has served a client, because it can miss a signal just after starting.
    pub(crate) fn stop_broker(&mut self) {
        let broker = self.broker.take().unwrap();
        broker.signal("TERM");
        broker.end().assert_exit(0, &[]);
    }

    /// Reloads the broker with SIGHUP, as the `gateway broker` commands instruct.
    pub(crate) fn reload(&self) {
        let broker = self.broker.as_ref().unwrap();
        assert_eq!(self.read("data/mosquitto.pid").trim(), broker.id().to_string());
        broker.signal("HUP");
        self.wait_for_log("Reloading config");
    }

    /// Waits for the next broker log line that ends with `end`, ignoring final punctuation.
    #[track_caller]
    pub(crate) fn wait_for_log(&self, end: &str) {
        let is_it =
            |line: &Value| line.as_str().is_some_and(|line| line.trim_end_matches([')', '.']).ends_with(end));
        self.broker.as_ref().unwrap().wait_for(end, is_it);
    }

    /// Starts a new gateway and waits until it has subscribed to the broker.
    pub(crate) fn ward(&self, options: &[&str]) -> Ward {
        let settings = self.file("gateway.toml");
        let ward = Ward::open_with(&[&["--config", settings.to_str().unwrap()], options].concat());
        ward.gateway().wait(&json!({"event": "mqtt", "connected": true}));
        ward
    }

    /// Provisions or rotates the key of `hospital_1_patient_1` and writes it to the key file.
    pub(crate) fn key(&self, ward: &Ward, command: &str) {
        ward.cli_json(&[
            "keys",
            command,
            "hospital_1_patient_1",
            "--out",
            self.file("device_keys.json").to_str().unwrap(),
        ]);
    }
}
