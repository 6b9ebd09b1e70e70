//! The main test fixture: a gateway with its own home directory and loopback address, and helpers that start clients.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    AdjustableClock, Disk, ProgramOutput,
    program::{Program, path_of},
};

/// A simulated computer: a temporary home directory, optionally with an adjustable clock and a fault-injecting disk.
#[derive(Debug, Clone)]
pub(crate) struct TestHost {
    home: Arc<TempDir>,
    variables: Vec<(&'static str, PathBuf)>,
}

impl TestHost {
    pub(crate) fn new() -> Self {
        Self { home: Arc::new(tempfile::tempdir().unwrap()), variables: Vec::new() }
    }

    /// Returns a copy that shares this home directory and runs programs with `clock`.
    pub(crate) fn with(&self, clock: &AdjustableClock) -> Self {
        Self { home: Arc::clone(&self.home), variables: clock.variables() }
    }

    /// Returns a copy that shares this home directory and runs programs on `disk`.
    pub(crate) fn on(&self, disk: &Disk) -> Self {
        let mut spot = self.clone();
        for (name, path) in disk.variables() {
            match spot.variables.iter_mut().find(|(known, _)| *known == name) {
                Some((_, list)) => *list = format!("{}:{}", list.display(), path.display()).into(),
                None => spot.variables.push((name, path)),
            }
        }
        spot
    }

    pub(crate) fn path(&self) -> &Path {
        self.home.path()
    }

    /// Builds a command with this computer's environment, without starting it.
    pub(crate) fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let own = ["central", "demo", "gateway", "patient", "wearable"].contains(&program);
        let mut command = if own { Command::new(path_of(program)) } else { Command::new(program) };
        command
            .args(arguments)
            .env("VITALWARD_HOME", self.path())
            .env("VITALWARD_MDNS", "off")
            .env("VITALWARD_PROVISION_LISTEN", "127.0.0.1:0")
            // A container may have no machine id, so use the boot id.
            .env("VITALWARD_MACHINE_ID", "/proc/sys/kernel/random/boot_id")
            // Mute alert sounds during tests.
            .env("PULSE_SERVER", "none")
            .envs(self.variables.iter().cloned());
        command
    }

    pub(crate) fn start(&self, program: &str, arguments: &[&str]) -> Program {
        Program::start(self.command(program, arguments), None)
    }

    /// Runs a program and waits for it to exit.
    #[track_caller]
    pub(crate) fn run(&self, program: &str, arguments: &[&str]) -> ProgramOutput {
        self.start(program, arguments).end()
    }
}

/// A gateway with the id D001, and the home directory that it shares with its clients.
pub(crate) struct Ward {
    pub(crate) spot: TestHost,
    gateway: Option<Program>,
    pub(crate) patients: String,
    pub(crate) wearables: String,
    options: Vec<String>,
    /// A wrapper command and its arguments, placed before the gateway's command line.
    launcher: Vec<String>,
    /// The `--data-dir` for commands, if the gateway runs in its own mount namespace.
    seen_from_outside: Option<String>,
}

impl Ward {
    pub(crate) fn open() -> Self {
        Self::open_with(&[])
    }

    pub(crate) fn open_with(options: &[&str]) -> Self {
        Self::launched(TestHost::new(), &[], options)
    }

    /// Starts a gateway through a wrapper command, such as `prlimit --nofile=1024`.
    pub(crate) fn launched(spot: TestHost, launcher: &[&str], options: &[&str]) -> Self {
        let any = prerequisites::own_address().to_string();
        let words = |words: &[&str]| words.iter().map(ToString::to_string).collect();
        let mut ward = Self {
            spot,
            gateway: None,
            patients: any.clone(),
            wearables: any,
            options: words(options),
            launcher: words(launcher),
            seen_from_outside: None,
        };
        ward.start();
        ward
    }

    /// Makes later commands reach the data directory inside the gateway's mount namespace.
    pub(crate) fn use_mount_namespace(&mut self) {
        let inside = format!("/proc/{}/root{}", self.gateway().id(), self.folder().display());
        self.seen_from_outside = Some(inside);
    }

    /// Returns the path at which the test process can reach the gateway's data directory.
    pub(crate) fn seen_folder(&self) -> PathBuf {
        self.seen_from_outside.as_ref().map_or_else(|| self.folder(), PathBuf::from)
    }

    /// Starts the gateway, on the ports that it had before.
    #[track_caller]
    pub(crate) fn start(&mut self) {
        let mut arguments = vec!["--id", "D001", "--headless", "--listen", &self.patients];
        arguments.extend(["--wearable-listen", &self.wearables]);
        arguments.extend(self.options.iter().map(String::as_str));
        let mut command = self.spot.command("gateway", &arguments);
        if let Some((launcher, words)) = self.launcher.split_first() {
            let program = command.get_program().to_owned();
            let mut launched = self.spot.command(launcher, &[]);
            launched.args(words).arg(program).args(command.get_args());
            command = launched;
        }
        let gateway = Program::start(command, None);
        let listening = gateway.wait(&json!({"event": "listening", "doctor": "D001"}));
        let port = |kind: &str| listening[kind].as_str().unwrap().to_owned();
        (self.patients, self.wearables) = (port("patients"), port("wearables"));
        for address in [&self.patients, &self.wearables] {
            assert_ne!(
                address.parse::<SocketAddr>().unwrap().port(),
                0,
                "the gateway must print its actual port"
            );
        }
        self.gateway = Some(gateway);
    }

    pub(crate) const fn gateway(&self) -> &Program {
        self.gateway.as_ref().expect("the gateway is not running")
    }

    /// Returns the gateway process, or `None` after `take_gateway`.
    pub(crate) const fn running(&self) -> Option<&Program> {
        self.gateway.as_ref()
    }

    /// Takes ownership of the gateway process, in order to kill it or wait for its exit.
    pub(crate) const fn take_gateway(&mut self) -> Program {
        self.gateway.take().expect("the gateway is not running")
    }

    /// Waits until the journal has a matching event. An alarm's event line is printed before it is stored.
    #[track_caller]
    pub(crate) fn wait_for_journal(&self, wanted: &Value) {
        self.spot.start("gateway", &["follow", "--reader", "test", "--after", "0"]).wait(wanted);
    }

    /// Kills the gateway with SIGKILL and restarts it at once.
    pub(crate) fn crash_and_restart(&mut self) {
        self.take_gateway().kill();
        self.start();
    }

    pub(crate) fn folder(&self) -> PathBuf {
        self.spot.path().join("gateway-D001")
    }

    /// Runs a `gateway` command and returns its exit status and output.
    #[track_caller]
    pub(crate) fn cli(&self, arguments: &[&str]) -> ProgramOutput {
        let folder = self.seen_from_outside.as_deref();
        let folder: Vec<&str> = folder.map_or_else(Vec::new, |folder| vec!["--data-dir", folder]);
        self.spot.run("gateway", &[arguments, &folder].concat())
    }

    /// Runs a `gateway` command with `--json`, asserts that it succeeds and returns its output.
    #[track_caller]
    pub(crate) fn cli_json(&self, arguments: &[&str]) -> Value {
        let output = self.cli(&[arguments, &["--json"]].concat());
        assert_eq!(output.code, Some(0), "{arguments:?}: {output:?}");
        output.json().clone()
    }

    /// Runs `gateway pair` and returns the pairing code.
    #[track_caller]
    pub(crate) fn code(&self, arguments: &[&str]) -> String {
        self.cli_json(&[&["pair"], arguments].concat())["code"].as_str().unwrap().to_owned()
    }

    /// Starts a patient client on the given computer, with `more` as extra arguments.
    pub(crate) fn patient_at(&self, spot: &TestHost, id: &str, more: &[&str]) -> Program {
        spot.start("patient", &self.patient_line(id, more))
    }

    pub(crate) fn patient_line<'a>(&'a self, id: &'a str, more: &[&'a str]) -> Vec<&'a str> {
        let line = ["--id", id, "--doctor_id", "D001", "--gateway", &self.patients, "--headless"];
        [&line, more].concat()
    }

    /// Starts a patient client in the ward's home directory.
    pub(crate) fn patient(&self, id: &str, more: &[&str]) -> Program {
        self.patient_at(&self.spot, id, more)
    }

    /// Pairs a patient client and waits until it can receive broadcasts.
    #[track_caller]
    pub(crate) fn pair(&self, id: &str, more: &[&str]) -> Program {
        let code = self.code(&["--patient", id]);
        let patient = self.patient(id, &[&["--pair", &code, "--create"], more].concat());
        wait_for_group_key(&patient);
        patient
    }

    /// Copies a running patient's data directory to a new host. The client is suspended meanwhile, because it renames files.
    pub(crate) fn copy_patient(&self, id: &str, running: &Program) -> TestHost {
        let copy = TestHost::new();
        let [from, to] = [&self.spot, &copy].map(|host| format!("{}/patient-{id}", host.path().display()));
        running.signal("STOP");
        copy.run("cp", &["-a", &from, &to]).assert_exit(0, &[]);
        running.signal("CONT");
        copy
    }

    /// Starts a wearable in the ward's home directory.
    pub(crate) fn wearable(&self, name: &str, more: &[&str]) -> Program {
        let line = ["--name", name, "--gateway", &self.wearables, "--headless"];
        self.spot.start("wearable", &[&line, more].concat())
    }

    /// Pairs a wearable for a patient and waits for its session.
    #[track_caller]
    pub(crate) fn pair_wearable(&self, name: &str, patient: &str, more: &[&str]) -> Program {
        let code = self.code(&["--wearable", "--patient", patient]);
        let wearable = self.wearable(name, &[&["--pair", &code, "--create"], more].concat());
        wearable.wait(&json!({"event": "session", "resumed": false, "doctor": "D001"}));
        wearable
    }

    /// Sends a request that has no command, and asserts that it succeeds.
    #[track_caller]
    pub(crate) fn request(&self, request: &Value) {
        use std::io::{BufRead, BufReader, Write};
        let folder = self.cli_json(&["status"])["data_dir"].as_str().unwrap().to_owned();
        let mut socket = std::os::unix::net::UnixStream::connect(format!("{folder}/control.sock")).unwrap();
        socket.set_read_timeout(Some(super::program::WAIT_TIMEOUT)).unwrap();
        writeln!(socket, "{request}").unwrap();
        let answer = BufReader::new(socket).lines().next().unwrap().unwrap();
        assert!(!answer.contains("\"refused\""), "{answer}");
    }

    /// Runs `gateway alert` and returns its exit status and delivery report.
    #[track_caller]
    pub(crate) fn alert(&self, arguments: &[&str]) -> (i32, Value) {
        let output = self.cli(&[&["alert"], arguments, &["--yes", "--json"]].concat());
        (output.code.unwrap(), output.json().clone())
    }
}

/// Waits until a patient client has logged in and has the group key for broadcasts.
#[track_caller]
pub(crate) fn wait_for_group_key(patient: &Program) {
    patient.wait(&json!({"event": "session"}));
    patient.wait(&json!({"event": "group"}));
}
