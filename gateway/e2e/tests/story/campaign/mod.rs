//! The crash campaign: cycles of faults on wards of real programs, side by side, and what that cost. `tests/campaign.rs` is its
//! command line, [`crashes`](super::crashes) the share that runs with the stories.

pub(crate) mod account;
mod clinic;
pub(crate) mod judge;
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
    account::Account,
    clinic::Clinic,
    judge::{Count, Finding, Record, judge},
    plan::Cycle,
};
use crate::support::Spot;

/// Cycles of one ward; then its record is judged, and a new one opens.
const ROUND: u32 = 25;
/// Findings of a round that are printed.
const PRINTED: usize = 10;

/// What to run.
#[derive(Debug, Clone)]
pub(crate) struct Campaign {
    pub(crate) seed: u64,
    pub(crate) cycles: Range<u32>,
    /// Wards at once.
    pub(crate) jobs: u32,
}

/// What came of it.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    seed: u64,
    /// Played to their ends.
    pub(crate) cycles: u32,
    seconds: u64,
    samples: usize,
    /// Those that went out.
    emergencies: usize,
    /// How often each kind was done.
    pub(crate) faults: BTreeMap<String, u32>,
    counts: BTreeMap<Count, usize>,
    unavoidable: BTreeMap<Count, usize>,
    pub(crate) failures: Vec<Failure>,
}

/// A round in which a count rose.
#[derive(Debug, Serialize)]
pub(crate) struct Failure {
    findings: Vec<Finding>,
    /// The cycles of its ward.
    faults: Vec<String>,
    /// The programs' folders, and `campaign.log` with all that they said.
    folder: PathBuf,
    /// The flags that do the same again.
    again: String,
}

impl Campaign {
    /// Runs it; `told` hears of every round that has ended, with its account and record unless it was stuck.
    pub(crate) fn run(&self, told: impl Fn(&Report, Option<&(Account, Record)>) + Sync) -> Report {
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
                told(&report, round.ended.as_ref().ok());
            }
        };
        std::thread::scope(|scope| (0..self.jobs).for_each(|_| drop(scope.spawn(job))));
        report.into_inner().unwrap()
    }
}

struct Round {
    home: Spot,
    numbers: Range<u32>,
    /// Those that began.
    cycles: Vec<Cycle>,
    /// Or why the ward could not go on.
    ended: Result<(Account, Record), String>,
}

impl Round {
    fn play(seed: u64, numbers: Range<u32>) -> Self {
        let (home, mut cycles) = (Spot::new(), Vec::new());
        let ended = catch_unwind(AssertUnwindSafe(|| {
            let mut clinic = Clinic::open(&home, numbers.start);
            for cycle in numbers.clone().map(|number| Cycle::drawn(seed, number)) {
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
                self.emergencies += account.emergencies.keys().filter(|text| account.is_out(text)).count();
                judge(account, record)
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
            // The last one to be dropped would remove the folder.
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
        writeln!(f, "Kept: {}\nAgain: cargo campaign {}", self.folder.display(), self.again)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.failures.iter().try_for_each(|failure| writeln!(f, "{failure}"))?;
        let Self { seed, cycles, seconds, samples, emergencies, .. } = self;
        let (faults, kinds) = (self.faults.values().sum::<u32>(), self.faults.len());
        writeln!(
            f,
            "seed {seed}: {cycles} cycles in {seconds} s, {faults} faults of {kinds} kinds, {samples} samples, {emergencies} emergencies"
        )?;
        for (heading, counts) in [("must be 0", &self.counts), ("unavoidable", &self.unavoidable)] {
            writeln!(f, "{heading}:")?;
            counts.iter().try_for_each(|(count, number)| writeln!(f, "  {count:<28}{number:>6}"))?;
        }
        Ok(())
    }
}
