//! Test fixture: a central server in its production layout, a clinic that sends to it, and checks of the records
//! received.

use std::{fs, io::Write as _};

use central::local_cluster::LocalCluster;
use region::NatsSettings;
use serde_json::{Value, json};

use super::{Program, TestHost, Ward};
use crate::vitals::more_acknowledgements;

/// Maximum number of polls: one per acknowledged sample, or about one a second. A NATS leader election alone takes up
/// to 10 s.
const MAX_POLLS: usize = 90;

/// Writes a line to stderr directly, because the test harness captures `eprintln!`.
pub(crate) fn print_uncaptured(line: &str) {
    std::io::stderr().write_all(format!("{line}\n").as_bytes()).unwrap();
}

pub(crate) fn is_installed() -> bool {
    LocalCluster::needs().inspect_err(|why| prerequisites::skip(&format!("a central server: {why}"))).is_ok()
}

/// A central server with NATS and PostgreSQL, and accounts for the clinics `north` and `south`.
pub(crate) struct Region {
    pub(crate) central: Option<Program>,
    pub(crate) stage: LocalCluster,
    pub(crate) spot: TestHost,
}

impl Region {
    pub(crate) fn open() -> Option<Self> {
        let stage = is_installed().then(|| LocalCluster::open(&["north", "south"]).unwrap())?;
        let mut region = Self { central: None, stage, spot: TestHost::new() };
        region.start_central();
        Some(region)
    }

    pub(crate) fn start_central(&mut self) {
        self.central =
            Some(self.spot.start("central", &["--config", self.stage.settings().to_str().unwrap()]));
    }

    pub(crate) const fn central(&self) -> &Program {
        self.central.as_ref().expect("central runs")
    }

    /// Returns the settings for connecting directly to a central NATS node with a clinic's certificate.
    pub(crate) fn login(&self, clinic: &str) -> NatsSettings {
        let file = |name| Some(self.stage.settings_of(clinic).with_file_name(name));
        NatsSettings {
            nats: vec![format!("tls://{}:{}", self.stage.address, self.stage.ports.clients[0])],
            allow_plain: false,
            ca: file("centre-ca.crt"),
            certificate: file("clinic.crt"),
            certificate_key: file("clinic.key"),
        }
    }

    /// Appends a line to the central server's configuration and restarts it.
    pub(crate) fn restart_with(&mut self, line: &str) {
        fs::write(self.stage.settings(), fs::read_to_string(self.stage.settings()).unwrap() + line).unwrap();
        self.central = None;
        self.start_central();
    }

    #[track_caller]
    pub(crate) fn status(&self) -> Value {
        let output = self
            .spot
            .run("central", &["status", "--json", "--config", self.stage.settings().to_str().unwrap()]);
        output.assert_exit(0, &[]);
        output.json().clone()
    }

    #[track_caller]
    pub(crate) fn number(&self, sql: &str) -> u64 {
        self.stage.ask(sql).unwrap().parse().unwrap()
    }

    /// Starts the `north` gateway and waits until it is connected. P001's wearable sends continuously; P002's only on
    /// demand.
    pub(crate) fn north(&self, spot: TestHost) -> Clinic {
        let ward =
            Ward::launched(spot, &[], &["--config", self.stage.settings_of("north").to_str().unwrap()]);
        for name in ["Quirinus", "Quentin"] {
            ward.cli_json(&["patient", "add", name, "--room", "Quokka"]);
        }
        let live = Some(ward.pair_wearable("W1", "P001", &[]));
        let first =
            ward.pair_wearable("W2", "P002", &["--speed", "0", "--samples", "1", "--tell-samples"]).end();
        let mut clinic = Clinic { ward, live, acknowledged: 0 };
        clinic.note(&first.lines);
        clinic.wait_for_connection(true);
        clinic
    }

    /// Asserts that the central server gets each of P002's acknowledged samples and each journal row exactly once.
    /// Prints the counts.
    #[track_caller]
    pub(crate) fn assert_received_once(&self, clinic: &Clinic, day: &str) {
        let rows = clinic.ward.cli(&["follow", "--reader", "test", "--after", "0", "--once"]).lines;
        let rows: Vec<_> = rows
            .iter()
            .map(|row| format!("({}, {}::timestamptz)", row["n"], row["time"]).replace('"', "'"))
            .collect();
        let sql = format!(
            "SELECT json_build_array(count(DISTINCT seq), count(*)) FROM samples WHERE (clinic, patient) = ('north', 'P002') UNION ALL
             SELECT json_build_array(count(DISTINCT n), count(*)) FROM journal WHERE clinic = 'north' AND (n, time) IN ({})",
            rows.join(", ")
        );
        let (wanted, mut found) = ([clinic.acknowledged, rows.len() as u64], Vec::<[u64; 2]>::new());
        clinic.wait(|| {
            found = self
                .stage
                .ask(&sql)
                .unwrap()
                .lines()
                .map(|line| serde_json::from_str(line).unwrap())
                .collect();
            found[0][0] >= wanted[0] && found[1][0] >= wanted[1]
        });
        let counts = [0, 1].map(|at| {
            let (wanted, [different, all]) = (wanted[at], found[at]);
            format!(
                "{wanted} acknowledged, {all} on the central server, lost {}, doubled {}",
                wanted.saturating_sub(different),
                all - different
            )
        });
        print_uncaptured(&format!("{day}: samples {}; journal {}", counts[0], counts[1]));
        assert_eq!(
            found,
            wanted.map(|count| [count; 2]),
            "{}\n{}",
            clinic.central_status(),
            json!(self.central().all(&json!({})))
        );
    }
}

pub(crate) struct Clinic {
    pub(crate) ward: Ward,
    live: Option<Program>,
    /// The number of P002's samples, as counted by the wearable.
    pub(crate) acknowledged: u64,
}

impl Clinic {
    /// Runs the closure while P002's wearable sends 300 samples at full speed. The gateway must accept them all.
    pub(crate) fn sends_while(&mut self, happens: impl FnOnce()) {
        let wearable = self.ward.wearable("W2", &["--speed", "0", "--samples", "300", "--tell-samples"]);
        wearable.wait(&json!({"event": "acknowledged"}));
        happens();
        let output = wearable.end();
        output.assert_exit(0, &[]);
        self.note(&output.lines);
    }

    /// Restarts P001's wearable, to skip its reconnection backoff after a gateway restart.
    pub(crate) fn wake(&mut self) {
        self.live.take().unwrap().kill();
        self.live = Some(self.ward.wearable("W1", &[]));
    }

    fn note(&mut self, lines: &[Value]) {
        self.acknowledged += lines.iter().filter(|line| line["event"] == "taken").count() as u64;
    }

    /// Returns the `central` section of the gateway's status.
    pub(crate) fn central_status(&self) -> Value {
        self.ward.cli_json(&["status"])["central"].clone()
    }

    #[track_caller]
    pub(crate) fn wait_for_connection(&self, connected: bool) -> Value {
        self.until("the central server connects or disconnects", || {
            Some(self.central_status())
                .filter(|centre| centre["connected"] == connected && centre["trouble"].is_null() == connected)
        })
    }

    /// Polls after each acknowledged sample, which also proves that monitoring continues.
    #[track_caller]
    pub(crate) fn until<T>(&self, what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
        let mut found = None;
        self.wait(|| {
            found = ask();
            found.is_some()
        });
        found.unwrap_or_else(|| {
            panic!("timed out waiting for: {what}; gateway status: {}", self.central_status())
        })
    }

    fn wait(&self, mut is_so: impl FnMut() -> bool) {
        for _ in 0..MAX_POLLS {
            if is_so() {
                return;
            }
            more_acknowledgements(self.live.as_ref().unwrap(), 1);
        }
    }
}
