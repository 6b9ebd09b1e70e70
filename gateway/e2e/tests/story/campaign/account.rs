//! What wearables said they measured, what patients' programs showed, and which fault met what. Nothing in it comes from the gateway
//! but the answer that whoever raised an emergency got, and what it had when it was thrown away.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use serde_json::Value;

use super::plan::BEDS;

/// A sample that was on a wearable's flash.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    pub(crate) seq: u64,
    pub(crate) values: String,
    pub(crate) cycle: u32,
    is_acknowledged: bool,
    /// It waited when the wearable was killed, whose last lines may not have come out.
    may_be_acknowledged: bool,
    /// Acknowledged before a backup began that ended well.
    is_backed_up: bool,
    /// Acknowledged by a gateway that was then replaced by a backup which need not have it.
    pub(crate) is_after_backup: bool,
    /// It waited on a flash that was replaced by an older copy.
    pub(crate) is_wiped: bool,
    /// The cycle in which the wearable was set back to before it.
    pub(crate) undone: Option<u32>,
    /// An older copy brought it back after it had been acknowledged.
    pub(crate) is_brought_back: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Wearable {
    /// In the order in which they were measured.
    pub(crate) samples: Vec<Sample>,
    /// Which of them wait on its flash.
    waiting: Vec<usize>,
    /// How many there were when its folder was copied, and which waited.
    copy: (usize, Vec<usize>),
    /// Whether its last session is one with a gateway that was replaced.
    has_old_gateway: bool,
    /// The last number that it is known to have used, and that of its copy.
    last: (u64, u64),
    /// Numbers that it may have used just before it was killed, without a line.
    pub(crate) unsaid: Vec<RangeInclusive<u64>>,
    /// What it said it gave up: the cycle, the numbers, how many.
    pub(crate) given_up: Vec<(u32, RangeInclusive<u64>, u64)>,
}

/// How many samples' lines may die with a wearable: four seconds of them.
const UNSAID: u64 = 8;

/// The values of a sample in one text.
pub(crate) fn joined<'a>(values: impl Iterator<Item = &'a Value>) -> String {
    values.map(|value| value.as_str().unwrap_or("--")).collect::<Vec<_>>().join(" ")
}

impl Wearable {
    pub(crate) fn hear(&mut self, cycle: u32, line: &Value) {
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

    /// Whether a sample from this one on, and all before it, are acknowledged.
    pub(crate) fn has_delivered(&self, at: usize) -> bool {
        self.samples.len() > at && self.waiting.iter().all(|waits| *waits > at)
    }

    pub(crate) fn is_killed(&mut self) {
        self.unsaid.push(self.last.0 + 1..=self.last.0 + UNSAID);
        for at in &self.waiting {
            let sample = &mut self.samples[*at];
            sample.may_be_acknowledged = true;
            sample.is_after_backup |= self.has_old_gateway && !sample.is_backed_up;
        }
    }

    pub(crate) fn is_copied(&mut self) {
        (self.copy, self.last.1) = ((self.samples.len(), self.waiting.clone()), self.last.0);
    }

    pub(crate) fn is_set_back(&mut self, cycle: u32) {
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
    /// Each time that an emergency was shown as new: the cycle, and whether this computer had been made to forget it.
    pub(crate) shown: BTreeMap<String, Vec<(u32, bool)>>,
    /// What it should remember.
    known: BTreeSet<String>,
    /// The same when its folder was copied.
    copy: BTreeSet<String>,
    /// What it showed since it said that it cannot store anything; `None`: it can.
    unstored: Option<BTreeSet<String>>,
}

impl Patient {
    pub(crate) fn hear(&mut self, cycle: u32, line: &Value) {
        let said = |field: &str| line[field].as_str().unwrap_or_default();
        match said("event") {
            "alert" | "unread" => {
                let is_forgotten = self.known.insert(said("text").into());
                let shown = self.shown.entry(said("text").into()).or_default();
                if shown.is_empty() || line["repeated"] == false {
                    shown.push((cycle, is_forgotten));
                    self.unstored.iter_mut().for_each(|unstored| unstored.extend([said("text").into()]));
                }
            }
            "refused" if said("reason").contains("cannot store anything") => {
                self.unstored.get_or_insert_default();
            }
            "stores_again" => self.unstored = None,
            _ => {}
        }
    }

    pub(crate) fn is_killed(&mut self) {
        self.known = &self.known - &self.unstored.take().unwrap_or_default();
    }

    pub(crate) fn is_copied(&mut self) {
        self.copy.clone_from(&self.known);
    }

    pub(crate) fn is_set_back(&mut self) {
        self.known.clone_from(&self.copy);
    }
}

/// What whoever raised an emergency was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Awaited,
    Recorded,
    /// It is sent, and `recorded` is false.
    NotRecorded,
    /// It failed: it was not sent, or may have been.
    Failed,
}

#[derive(Debug, Clone)]
pub(crate) struct Emergency {
    pub(crate) cycle: u32,
    pub(crate) answer: Answer,
    /// The gateway was killed before the ward next came to rest.
    met_kill: bool,
    is_settled: bool,
    is_backed_up: bool,
    /// The gateway was replaced by a backup which need not have it.
    pub(crate) is_after_backup: bool,
}

impl Emergency {
    pub(crate) const fn raised(cycle: u32) -> Self {
        let answer = Answer::Awaited;
        Self {
            cycle,
            answer,
            met_kill: false,
            is_settled: false,
            is_backed_up: false,
            is_after_backup: false,
        }
    }

    /// Whether it may have died with a gateway that had never promised to keep it.
    pub(crate) fn is_unrecorded(&self) -> bool {
        self.met_kill && self.answer != Answer::Recorded
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Account {
    pub(crate) wearables: [Wearable; BEDS],
    pub(crate) patients: [Patient; BEDS],
    /// By their texts.
    pub(crate) emergencies: BTreeMap<String, Emergency>,
    /// How often the gateway was replaced by its backup.
    pub(crate) restorations: usize,
}

impl Account {
    /// Whether an emergency is out: who raised it was told so, or somebody saw it.
    pub(crate) fn is_out(&self, text: &str) -> bool {
        self.emergencies[text].answer != Answer::Failed
            || self.patients.iter().any(|patient| patient.shown.contains_key(text))
    }

    /// Emergencies that must still come.
    pub(crate) fn awaited(&self) -> Vec<&String> {
        let is_missed = |text: &str| self.patients.iter().any(|patient| !patient.shown.contains_key(text));
        let awaited = self.emergencies.iter().filter(|(text, emergency)| {
            let is_owed = self.is_out(text) && !emergency.is_unrecorded() && !emergency.is_after_backup;
            emergency.answer == Answer::Awaited || is_owed && is_missed(text)
        });
        awaited.map(|(text, _)| text).collect()
    }

    pub(crate) fn has_rested(&mut self) {
        self.emergencies.values_mut().for_each(|emergency| emergency.is_settled = true);
    }

    pub(crate) fn gateway_is_killed(&mut self) {
        self.emergencies.values_mut().for_each(|emergency| emergency.met_kill |= !emergency.is_settled);
    }

    /// A backup begins: it must have all that was promised until now.
    pub(crate) fn is_backed_up(&mut self) {
        for sample in self.wearables.iter_mut().flat_map(|wearable| &mut wearable.samples) {
            sample.is_backed_up |= sample.is_acknowledged;
        }
        for emergency in self.emergencies.values_mut() {
            emergency.is_backed_up |= emergency.answer == Answer::Recorded;
        }
    }

    /// `had`: the samples of the gateway that is thrown away. What an earlier fault has lost, the backup does not excuse.
    pub(crate) fn gateway_is_restored(&mut self, had: &[Vec<(u64, String)>; BEDS]) {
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
