//! Scores rhythm alarms over the whole path, from a recording to the gateway's alarm rules.
//!
//! `cases` reads the labelled records, `bed` plays them, `reference` compares alarms with annotations, `measures` computes the
//! figures and `output` adds the details to the result. The method is described in docs/reference/simulator.md.

mod bed;
mod cases;
#[cfg(test)]
mod heart_block;
mod measures;
mod output;
mod reference;
#[cfg(test)]
mod stress;

use std::{
    num::NonZero,
    panic::resume_unwind,
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

pub use self::measures::Measure;
use self::{
    cases::{Case, Outcome},
    measures::Row,
};
use crate::{Options, file::BadFile, goals::Set, report::Figure};

/// The results of the rhythm evaluation; empty if it was not run.
#[derive(Default)]
pub(crate) struct Rhythms {
    outcomes: Vec<Outcome>,
    rows: Vec<Row>,
    /// Whether the recordings directory has a `cases.csv`.
    pub(crate) is_listed: bool,
}

impl Rhythms {
    /// Plays the cases that the options select, and adds unusable files to `refused`.
    pub(crate) fn evaluate(options: &Options, refused: &mut Vec<BadFile>) -> Self {
        let list = options.recordings.as_deref().and_then(cases::find);
        let is_listed = list.is_some();
        let is_wanted = options.sets.contains(&Set::Rhythm) || options.sets.is_empty() && is_listed;
        if !is_wanted || options.plot.is_some() {
            return Self { is_listed, ..Self::default() };
        }
        let mut cases = cases::synthetic();
        if let Some(list) = &list {
            match cases::read(list) {
                Ok(listed) => cases.extend(listed),
                Err(fault) => refused.push(fault.of(list)),
            }
        }
        cases.retain(|case| options.wants(&case.name));
        let folder = list.as_deref().and_then(Path::parent).unwrap_or_else(|| Path::new(""));
        let mut outcomes = Vec::new();
        for played in play_all(&cases, folder) {
            match played {
                Ok(outcome) => outcomes.push(outcome),
                Err(bad) if refused.iter().any(|known| known.path == bad.path) => {}
                Err(bad) => refused.push(bad),
            }
        }
        Self { rows: measures::rows(&outcomes), outcomes, is_listed }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.outcomes.is_empty()
    }

    /// Whether any real recording was played, as opposed to only synthetic cases.
    pub(crate) fn has_recordings(&self) -> bool {
        self.outcomes.iter().any(|outcome| outcome.case.is_recorded())
    }

    pub(crate) fn figures(&self) -> impl Iterator<Item = Figure> {
        self.rows.iter().map(|row| row.figure.clone())
    }
}

/// Plays the cases in parallel on all cores, and returns the results in the original order.
fn play_all(cases: &[Case], folder: &Path) -> Vec<Result<Outcome, BadFile>> {
    let next = AtomicUsize::new(0);
    let play_next = || {
        let index = next.fetch_add(1, Ordering::Relaxed);
        Some((index, cases.get(index)?.play(folder)))
    };
    let mut played: Vec<_> = thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        let workers: Vec<_> =
            (0..cores).map(|_| scope.spawn(|| std::iter::from_fn(&play_next).collect::<Vec<_>>())).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    });
    played.sort_by_key(|(index, _)| *index);
    played.into_iter().map(|(_, outcome)| outcome).collect()
}
