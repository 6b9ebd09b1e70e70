//! The campaign's expected history: the samples that wearables measured, the alerts that patient clients showed, and
//! the faults that affected each. Its only inputs from the gateway are the responses to `gateway alert` and the samples
//! held just before a restore.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use serde_json::Value;

use super::plan::BEDS;

/// A sample that a wearable stored in its flash.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    pub(crate) seq: u64,
    pub(crate) values: String,
    pub(crate) cycle: u32,
    is_acknowledged: bool,
    /// The sample was pending when the wearable was killed, so its acknowledgement line may have been lost.
    may_be_acknowledged: bool,
    /// The sample was acknowledged before a successful backup began.
    is_backed_up: bool,
    /// The sample was acknowledged, but the gateway was then restored from a backup that may predate it.
    pub(crate) is_after_backup: bool,
    /// The sample was still pending when the wearable's flash was replaced by an older copy.
    pub(crate) is_wiped: bool,
    /// The cycle in which the wearable was rolled back to a copy that predates this sample.
    pub(crate) undone: Option<u32>,
    /// A rollback of the wearable made this acknowledged sample pending again.
    pub(crate) is_brought_back: bool,
    /// A failover followed this sample, so the superseded primary may hand it over late.
    pub(crate) may_be_handed_over: bool,
}

impl Sample {
    /// Whether a restore of the gateway or the wearable may have destroyed the only copy.
    pub(crate) const fn may_be_lost(&self) -> bool {
        self.is_after_backup || self.is_wiped
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Wearable {
    /// All samples, in order of measurement.
    pub(crate) samples: Vec<Sample>,
    /// For each cardiac arrest, the index of the first sample that reports it.
    pub(crate) episodes: Vec<usize>,
    /// Indices of the samples that await acknowledgement.
    waiting: Vec<usize>,
    /// The sample count and pending indices when the data directory was last copied.
    copy: (usize, Vec<usize>),
    /// Whether the wearable's latest session predates a restore of the gateway.
    has_old_gateway: bool,
    /// The last known sequence number: now, and when the data directory was copied.
    last: (u64, u64),
    /// Sequence numbers that the wearable may have used just before a kill, without printing an event.
    pub(crate) unreported: Vec<RangeInclusive<u64>>,
    /// Samples that the wearable reported dropping: cycle, sequence numbers and count.
    pub(crate) given_up: Vec<(u32, RangeInclusive<u64>, u64)>,
}

/// The maximum number of samples that a killed wearable may have stored without printing an event: four seconds' worth.
const MAX_UNREPORTED: u64 = 8;

/// Joins a sample's values into one string for comparison.
pub(crate) fn joined<'a>(values: impl Iterator<Item = &'a Value>) -> String {
    values.map(|value| value.as_str().unwrap_or("--")).collect::<Vec<_>>().join(" ")
}

impl Wearable {
    pub(crate) fn record_event(&mut self, cycle: u32, line: &Value) {
        let number = |field: &str| line[field].as_u64().unwrap_or_default();
        match line["event"].as_str() {
            Some("taken") => {
                let values = joined(line["values"].as_array().unwrap().iter());
                self.last.0 = number("seq");
                self.waiting.push(self.samples.len());
                self.samples.push(Sample { seq: number("seq"), values, cycle, ..Sample::default() });
            }
            Some("acknowledged") => self.waiting.retain(|at| {
                let sample = &mut self.samples[*at];
                let is_meant = sample.seq <= number("seq");
                sample.is_acknowledged |= is_meant;
                sample.is_after_backup |= is_meant && self.has_old_gateway && !sample.is_backed_up;
                !is_meant
            }),
            Some("session") => self.has_old_gateway = false,
            Some("gap") if number("lost") > 0 => {
                self.given_up.push((cycle, number("first")..=number("last"), number("lost")));
            }
            _ => {}
        }
    }

    /// Whether the sample at index `at` and all earlier ones are acknowledged.
    pub(crate) fn has_delivered(&self, at: usize) -> bool {
        self.samples.len() > at && self.waiting.iter().all(|waits| *waits > at)
    }

    pub(crate) fn record_kill(&mut self) {
        self.unreported.push(self.last.0 + 1..=self.last.0 + MAX_UNREPORTED);
        for at in &self.waiting {
            let sample = &mut self.samples[*at];
            sample.may_be_acknowledged = true;
            sample.is_after_backup |= self.has_old_gateway && !sample.is_backed_up;
        }
    }

    pub(crate) fn record_copy(&mut self) {
        (self.copy, self.last.1) = ((self.samples.len(), self.waiting.clone()), self.last.0);
    }

    pub(crate) fn record_rollback(&mut self, cycle: u32) {
        let (count, waiting) = self.copy.clone();
        for (at, sample) in self.samples.iter_mut().enumerate() {
            sample.is_brought_back |= waiting.contains(&at) && sample.is_acknowledged;
            if at >= count && sample.undone.is_none() {
                (sample.undone, sample.is_wiped) = (Some(cycle), !sample.is_acknowledged);
            }
        }
        (self.waiting, self.last.0) = (waiting, self.last.1);
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Patient {
    /// For each alert text, every time the client displayed it as new: the cycle, and whether a fault had erased the
    /// client's record of the alert.
    pub(crate) shown: BTreeMap<String, Vec<(u32, bool)>>,
    /// The alerts that the client should remember.
    known: BTreeSet<String>,
    /// The value of `known` when the data directory was copied.
    copy: BTreeSet<String>,
    /// Alerts shown since the client reported a storage failure, or `None` while its storage works.
    unstored: Option<BTreeSet<String>>,
}

impl Patient {
    pub(crate) fn record_event(&mut self, cycle: u32, line: &Value) {
        let text_field = |field: &str| line[field].as_str().unwrap_or_default();
        match text_field("event") {
            "alert" | "unread" => {
                let is_forgotten = self.known.insert(text_field("text").into());
                let shown = self.shown.entry(text_field("text").into()).or_default();
                if shown.is_empty() || line["repeated"] == false {
                    shown.push((cycle, is_forgotten));
                    self.unstored
                        .iter_mut()
                        .for_each(|unstored| unstored.extend([text_field("text").into()]));
                }
            }
            "refused" if text_field("reason").contains("cannot store anything") => {
                self.unstored.get_or_insert_default();
            }
            "stores_again" => self.unstored = None,
            _ => {}
        }
    }

    pub(crate) fn record_kill(&mut self) {
        self.known = &self.known - &self.unstored.take().unwrap_or_default();
    }

    pub(crate) fn record_copy(&mut self) {
        self.copy.clone_from(&self.known);
    }

    pub(crate) fn record_rollback(&mut self) {
        self.known.clone_from(&self.copy);
    }
}

/// The outcome of a `gateway alert` command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AlertOutcome {
    Awaited,
    Recorded,
    /// The alert was sent but not stored (`recorded` is false).
    NotRecorded,
    /// The command failed; the alert may or may not have been sent.
    Failed,
}

#[derive(Debug, Clone)]
pub(crate) struct Emergency {
    pub(crate) cycle: u32,
    pub(crate) answer: AlertOutcome,
    /// The gateway was killed after this alert was raised and before the ward settled.
    met_kill: bool,
    is_settled: bool,
    is_backed_up: bool,
    /// The gateway was restored from a backup that may predate this alert.
    pub(crate) is_after_backup: bool,
}

impl Emergency {
    pub(crate) const fn raised(cycle: u32) -> Self {
        let answer = AlertOutcome::Awaited;
        Self {
            cycle,
            answer,
            met_kill: false,
            is_settled: false,
            is_backed_up: false,
            is_after_backup: false,
        }
    }

    /// Whether a kill may have lost this alert before the gateway confirmed storing it.
    pub(crate) fn is_unrecorded(&self) -> bool {
        self.met_kill && self.answer != AlertOutcome::Recorded
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ExpectedHistory {
    pub(crate) wearables: [Wearable; BEDS],
    pub(crate) patients: [Patient; BEDS],
    /// Emergency alerts, keyed by text.
    pub(crate) emergencies: BTreeMap<String, Emergency>,
    /// How many times the gateway was restored from its backup or failed over.
    pub(crate) restorations: usize,
}

impl ExpectedHistory {
    /// Whether an alert counts as sent: its command did not fail, or a patient client showed it.
    pub(crate) fn was_sent(&self, text: &str) -> bool {
        self.emergencies[text].answer != AlertOutcome::Failed
            || self.patients.iter().any(|patient| patient.shown.contains_key(text))
    }

    /// Returns the alerts whose command or delivery is still outstanding.
    pub(crate) fn awaited(&self) -> Vec<&String> {
        let is_missed = |text: &str| self.patients.iter().any(|patient| !patient.shown.contains_key(text));
        let awaited = self.emergencies.iter().filter(|(text, emergency)| {
            let is_owed = self.was_sent(text) && !emergency.is_unrecorded() && !emergency.is_after_backup;
            emergency.answer == AlertOutcome::Awaited || is_owed && is_missed(text)
        });
        awaited.map(|(text, _)| text).collect()
    }

    pub(crate) fn record_settled(&mut self) {
        self.emergencies.values_mut().for_each(|emergency| emergency.is_settled = true);
    }

    pub(crate) fn record_gateway_kill(&mut self) {
        self.emergencies.values_mut().for_each(|emergency| emergency.met_kill |= !emergency.is_settled);
    }

    /// Records the start of a backup, which must contain everything acknowledged so far.
    pub(crate) fn record_backup(&mut self) {
        for sample in self.wearables.iter_mut().flat_map(|wearable| &mut wearable.samples) {
            sample.is_backed_up |= sample.is_acknowledged;
        }
        for emergency in self.emergencies.values_mut() {
            emergency.is_backed_up |= emergency.answer == AlertOutcome::Recorded;
        }
    }

    /// Records a failover. It excuses no lost sample, but the replica may lack an undelivered alert.
    pub(crate) fn record_failover(&mut self) {
        self.restorations += 1;
        for sample in self.wearables.iter_mut().flat_map(|wearable| &mut wearable.samples) {
            sample.may_be_handed_over = true;
        }
        self.emergencies.values_mut().for_each(|one| one.is_after_backup |= !one.is_settled);
    }

    /// Records a gateway restore. `had` holds the samples stored just before it, so that losses from earlier faults are
    /// not attributed to the restore.
    pub(crate) fn record_gateway_restore(&mut self, had: &[Vec<(u64, String)>; BEDS]) {
        self.restorations += 1;
        for (wearable, had) in self.wearables.iter_mut().zip(had) {
            wearable.has_old_gateway = true;
            for sample in wearable.samples.iter_mut().filter(|sample| !sample.is_backed_up) {
                let was_there =
                    had.iter().any(|(seq, values)| (*seq, values) == (sample.seq, &sample.values));
                sample.is_after_backup |= was_there && (sample.is_acknowledged || sample.may_be_acknowledged);
            }
        }
        self.emergencies
            .values_mut()
            .for_each(|one| one.is_after_backup |= !one.is_backed_up && !one.is_settled);
    }
}
