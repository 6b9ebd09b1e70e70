//! A centre in its production layout, a clinic that sends to it, and the count of what has arrived.

use std::{fs, io::Write as _};

use central::stage::Stage;
use serde_json::{Value, json};

use super::{Program, Spot, Ward};
use crate::vitals::more_acknowledgements;

/// Seconds of a clinic that something may take: an election alone takes up to ten.
const PATIENCE: usize = 90;

/// Not through the macro, which the test harness keeps to itself.
pub(crate) fn say(line: &str) {
    std::io::stderr().write_all(format!("{line}\n").as_bytes()).unwrap();
}

pub(crate) fn is_installed() -> bool {
    Stage::needs().inspect_err(|why| say(&format!("SKIP: {why}"))).is_ok()
}

/// The clinics `north` and `south` are admitted.
pub(crate) struct Region {
    pub(crate) central: Option<Program>,
    pub(crate) stage: Stage,
    pub(crate) spot: Spot,
}

impl Region {
    pub(crate) fn open() -> Option<Self> {
        let stage = is_installed().then(|| Stage::open(&["north", "south"]).unwrap())?;
        let mut region = Self { central: None, stage, spot: Spot::new() };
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

    /// Starts it anew, with one more line in its settings.
    pub(crate) fn set(&mut self, line: &str) {
        fs::write(self.stage.settings(), fs::read_to_string(self.stage.settings()).unwrap() + line).unwrap();
        self.central = None;
        self.start_central();
    }

    #[track_caller]
    pub(crate) fn status(&self) -> Value {
        let said = self
            .spot
            .run("central", &["status", "--json", "--config", self.stage.settings().to_str().unwrap()]);
        said.ended(0, &[]);
        said.json().clone()
    }

    #[track_caller]
    pub(crate) fn number(&self, sql: &str) -> u64 {
        self.stage.ask(sql).unwrap().parse().unwrap()
    }

    /// The gateway of `north`, once the centre has answered it. P001's wearable sends all the time, P002's when it is told to.
    pub(crate) fn north(&self, spot: Spot) -> Clinic {
        let ward =
            Ward::launched(spot, &[], &["--config", self.stage.settings_of("north").to_str().unwrap()]);
        for name in ["Quirinus", "Quentin"] {
            ward.ask(&["patient", "add", name, "--room", "Quokka"]);
        }
        let live = Some(ward.pair_wearable("W1", "P001", &[]));
        let first =
            ward.pair_wearable("W2", "P002", &["--speed", "0", "--samples", "1", "--tell-samples"]).end();
        let mut clinic = Clinic { ward, live, acknowledged: 0 };
        clinic.note(&first.lines);
        clinic.is_connected(true);
        clinic
    }

    /// Waits until the centre has all that the gateway has acknowledged to P002's wearable, and all of its journal; prints the counts.
    #[track_caller]
    pub(crate) fn has_all_once(&self, clinic: &Clinic, day: &str) {
        let rows = clinic.ward.verb(&["follow", "--reader", "story", "--after", "0", "--once"]).lines;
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
                "{wanted} acknowledged, {all} at the centre, lost {}, doubled {}",
                wanted.saturating_sub(different),
                all - different
            )
        });
        say(&format!("{day}: samples {}; journal {}", counts[0], counts[1]));
        assert_eq!(
            found,
            wanted.map(|count| [count; 2]),
            "{}\n{}",
            clinic.centre(),
            json!(self.central().all(&json!({})))
        );
    }
}

pub(crate) struct Clinic {
    pub(crate) ward: Ward,
    live: Option<Program>,
    /// Samples of P002, by its wearable's own account.
    pub(crate) acknowledged: u64,
}

impl Clinic {
    /// P002's wearable sends 300 samples as fast as it can while this happens. The ward takes them, whatever it is.
    pub(crate) fn sends_while(&mut self, happens: impl FnOnce()) {
        let wearable = self.ward.wearable("W2", &["--speed", "0", "--samples", "300", "--tell-samples"]);
        wearable.wait(&json!({"event": "acknowledged"}));
        happens();
        let said = wearable.end();
        said.ended(0, &[]);
        self.note(&said.lines);
    }

    /// Spares the story the pause of a wearable whose gateway was away.
    pub(crate) fn wake(&mut self) {
        self.live.take().unwrap().kill();
        self.live = Some(self.ward.wearable("W1", &[]));
    }

    fn note(&mut self, lines: &[Value]) {
        self.acknowledged += lines.iter().filter(|line| line["event"] == "taken").count() as u64;
    }

    /// What the gateway's status says of the centre.
    pub(crate) fn centre(&self) -> Value {
        self.ward.ask(&["status"])["central"].clone()
    }

    #[track_caller]
    pub(crate) fn is_connected(&self, connected: bool) -> Value {
        self.until("the centre comes or goes", || {
            Some(self.centre())
                .filter(|centre| centre["connected"] == connected && centre["trouble"].is_null() == connected)
        })
    }

    /// Asks again whenever the ward has taken another sample, which so is shown to go on.
    #[track_caller]
    pub(crate) fn until<T>(&self, what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
        let mut found = None;
        self.wait(|| {
            found = ask();
            found.is_some()
        });
        found.unwrap_or_else(|| panic!("never: {what}; the gateway says {}", self.centre()))
    }

    fn wait(&self, mut is_so: impl FnMut() -> bool) {
        for _ in 0..PATIENCE {
            if is_so() {
                return;
            }
            more_acknowledgements(self.live.as_ref().unwrap(), 1);
        }
    }
}
