//! The crash campaign (chaos testing): injects faults into parallel wards of real processes and counts lost or
//! duplicated data. `tests/campaign.rs` is its command line; [`crashes`](super::crashes) runs a short campaign with the
//! end-to-end tests.

mod clinic;
pub(crate) mod evaluation;
pub(crate) mod history;
mod network;
pub(crate) mod plan;

use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::Mutex,
};

use host::Clock;
use serde::Serialize;

use self::{
    clinic::Clinic,
    evaluation::{Count, Finding, GatewayRecord, find_discrepancies},
    history::ExpectedHistory,
    plan::Cycle,
};
use crate::support::TestHost;

/// Maximum number of cycles in a round. Each round uses a new ward, whose data is checked at the end.
const ROUND: u32 = 25;
/// Maximum number of findings printed per round.
const PRINTED: usize = 10;

/// The parameters of a campaign.
#[derive(Debug, Clone)]
pub(crate) struct Campaign {
    pub(crate) seed: u64,
    pub(crate) cycles: Range<u32>,
    /// Number of wards run in parallel.
    pub(crate) jobs: u32,
}

/// The results of a campaign.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    seed: u64,
    /// Number of completed cycles.
    pub(crate) cycles: u32,
    seconds: u64,
    samples: usize,
    /// Number of emergency alerts sent.
    emergencies: usize,
    /// Number of cardiac arrests that the wearables measured.
    episodes: usize,
    /// How many times each kind of fault was injected.
    pub(crate) faults: BTreeMap<String, u32>,
    counts: BTreeMap<Count, usize>,
    unavoidable: BTreeMap<Count, usize>,
    pub(crate) failures: Vec<Failure>,
}

/// A round with at least one failed check.
#[derive(Debug, Serialize)]
pub(crate) struct Failure {
    findings: Vec<Finding>,
    /// A description of each cycle in the round.
    faults: Vec<String>,
    /// The directory with the programs' data and their output (`campaign.log`).
    folder: PathBuf,
    /// The flags that reproduce the round.
    again: String,
}

impl Campaign {
    /// Runs the campaign. The callback runs after each round, with its expected and stored data unless the ward got
    /// stuck.
    pub(crate) fn run(
        &self,
        on_report: impl Fn(&Report, Option<&(ExpectedHistory, GatewayRecord)>) + Sync,
    ) -> Report {
        let length = (self.cycles.end - self.cycles.start).div_ceil(self.jobs).min(ROUND);
        let rounds = Mutex::new(self.cycles.clone().step_by(length as usize));
        let next = || rounds.lock().unwrap().next();
        let zeros = |counts: &[Count]| counts.iter().map(|count| (*count, 0)).collect();
        let (counts, unavoidable) = (zeros(&Count::FAILURES), zeros(&Count::UNAVOIDABLE));
        let report = Mutex::new(Report { seed: self.seed, counts, unavoidable, ..Report::default() });
        let clock = Clock::start();
        let begun = clock.now().mono;
        let job = || {
            while let Some(first) = next() {
                let round = Round::play(self.seed, first..self.cycles.end.min(first + length));
                let mut report = report.lock().unwrap();
                report.seconds = clock.now().mono.since(begun).as_secs();
                report.add(&round);
                on_report(&report, round.ended.as_ref().ok());
            }
        };
        std::thread::scope(|scope| (0..self.jobs).for_each(|_| drop(scope.spawn(job))));
        report.into_inner().unwrap()
    }
}

struct Round {
    home: TestHost,
    numbers: Range<u32>,
    /// The cycles that were started.
    cycles: Vec<Cycle>,
    /// The expected and stored data, or the reason why the ward got stuck.
    ended: Result<(ExpectedHistory, GatewayRecord), String>,
}

impl Round {
    fn play(seed: u64, numbers: Range<u32>) -> Self {
        let (home, mut cycles) = (TestHost::new(), Vec::new());
        let ended = catch_unwind(AssertUnwindSafe(|| {
            let mut clinic = Clinic::open(&home, numbers.start);
            for cycle in numbers.clone().map(|number| Cycle::generate(seed, number)) {
                cycles.push(cycle.clone());
                clinic.play(&cycle);
            }
            clinic.close()
        }));
        let ended = ended.map_err(|why| why.downcast_ref::<String>().cloned().unwrap_or_default());
        Self { home, numbers, cycles, ended }
    }
}

impl Report {
    fn add(&mut self, Round { home, numbers, cycles, ended }: &Round) {
        let mut findings = match ended {
            Ok((account, record)) => {
                self.cycles += numbers.end - numbers.start;
                self.samples +=
                    account.wearables.iter().map(|wearable| wearable.samples.len()).sum::<usize>();
                self.emergencies += account.emergencies.keys().filter(|text| account.was_sent(text)).count();
                self.episodes +=
                    account.wearables.iter().map(|wearable| wearable.episodes.len()).sum::<usize>();
                find_discrepancies(account, record)
            }
            Err(why) => {
                let cycle = cycles.last().map_or(numbers.start, |cycle| cycle.number);
                vec![Finding { count: Count::WardsStuck, cycle, what: why.clone() }]
            }
        };
        for fault in cycles.iter().flat_map(|cycle| &cycle.faults) {
            *self.faults.entry(fault.kind()).or_default() += 1;
        }
        for finding in &findings {
            let counts = if finding.is_failure() { &mut self.counts } else { &mut self.unavoidable };
            *counts.entry(finding.count).or_default() += 1;
        }
        findings.retain(Finding::is_failure);
        findings.sort_by_key(|finding| finding.cycle);
        if !findings.is_empty() {
            let again =
                format!("--seed {} --first {} --cycles {} --jobs 1", self.seed, numbers.start, numbers.len());
            let faults = cycles.iter().map(ToString::to_string).collect();
            self.failures.push(Failure { findings, faults, folder: home.path().into(), again });
            // Leak a handle so that the temporary directory stays for inspection.
            std::mem::forget(home.clone());
        }
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&serde_json::json!(self).as_str().unwrap().replace('_', " "))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Finding { count, cycle, what } in self.findings.iter().take(PRINTED) {
            writeln!(f, "FAILED in cycle {cycle}, {count}: {what}")?;
        }
        if self.findings.len() > PRINTED {
            writeln!(f, "and {} more", self.findings.len() - PRINTED)?;
        }
        self.faults.iter().try_for_each(|cycle| writeln!(f, "  {cycle}"))?;
        writeln!(f, "Data and logs: {}\nTo reproduce: cargo campaign {}", self.folder.display(), self.again)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.failures.iter().try_for_each(|failure| writeln!(f, "{failure}"))?;
        let Self { seed, cycles, seconds, samples, emergencies, episodes, .. } = self;
        let (faults, kinds) = (self.faults.values().sum::<u32>(), self.faults.len());
        writeln!(
            f,
            "seed {seed}: {cycles} cycles in {seconds} s, {faults} faults of {kinds} kinds, {samples} samples, {emergencies} emergencies, {episodes} episodes"
        )?;
        for (heading, counts) in [("must be 0", &self.counts), ("unavoidable", &self.unavoidable)] {
            writeln!(f, "{heading}:")?;
            counts.iter().try_for_each(|(count, number)| writeln!(f, "  {count:<28}{number:>6}"))?;
        }
        Ok(())
    }
}
