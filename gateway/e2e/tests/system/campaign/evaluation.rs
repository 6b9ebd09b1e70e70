//! Compares the gateway's stored data with the expected history. docs/development/testing.md defines each count.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use super::{
    history::{ExpectedHistory, Sample},
    plan::{BEDS, Target},
};

/// The gateway's stored data at the end of a round, and the events that it reported.
#[derive(Debug, Clone, Default)]
pub(crate) struct GatewayRecord {
    /// Sequence number and values of each bed's samples, in storage order.
    pub(crate) samples: [Vec<(u64, String)>; BEDS],
    /// For each bed, the episodes whose alarm called staff.
    pub(crate) offered: [Vec<usize>; BEDS],
    pub(crate) journal: Vec<Value>,
    /// For each bed, the cycles in which the gateway reported that the wearable restarted its numbering.
    pub(crate) renumbered: [Vec<u32>; BEDS],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Count {
    SamplesLost,
    SamplesDoubled,
    SamplesDisordered,
    SamplesGivenUp,
    SamplesUntold,
    SamplesAltered,
    AlertsShownTwice,
    AlertsNeverShown,
    EpisodesWithoutAlarm,
    WardsStuck,
    // The remaining counts are unavoidable consequences of a fault, not failures.
    SamplesAfterBackup,
    SamplesOnReplacedFlash,
    SamplesWithoutTrace,
    AlertsAfterBackup,
    AlertsUnrecorded,
    AlertsForgotten,
    EpisodesUndone,
}

impl Count {
    /// The counts that must be 0 for the campaign to pass.
    pub(crate) const FAILURES: [Self; 10] = [
        Self::SamplesLost,
        Self::SamplesDoubled,
        Self::SamplesDisordered,
        Self::SamplesGivenUp,
        Self::SamplesUntold,
        Self::SamplesAltered,
        Self::AlertsShownTwice,
        Self::AlertsNeverShown,
        Self::EpisodesWithoutAlarm,
        Self::WardsStuck,
    ];
    pub(crate) const UNAVOIDABLE: [Self; 7] = [
        Self::SamplesAfterBackup,
        Self::SamplesOnReplacedFlash,
        Self::SamplesWithoutTrace,
        Self::AlertsAfterBackup,
        Self::AlertsUnrecorded,
        Self::AlertsForgotten,
        Self::EpisodesUndone,
    ];
}

/// One discrepancy, which adds 1 to its count.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Finding {
    pub(crate) count: Count,
    pub(crate) cycle: u32,
    pub(crate) what: String,
}

impl Finding {
    pub(crate) fn is_failure(&self) -> bool {
        Count::FAILURES.contains(&self.count)
    }
}

pub(crate) fn find_discrepancies(account: &ExpectedHistory, record: &GatewayRecord) -> Vec<Finding> {
    let restored =
        record.journal.iter().filter(|row| row["event"] == "restored" && row["reaches"].is_string());
    let are_restores_reported = restored.count() >= account.restorations;
    let mut findings = Vec::new();
    for bed in 0..BEDS {
        samples(account, record, bed, are_restores_reported, &mut findings);
        alerts(account, bed, are_restores_reported, &mut findings);
        let wearable = &account.wearables[bed];
        for at in wearable.episodes.iter().filter(|at| !record.offered[bed].contains(at)) {
            let sample = &wearable.samples[*at];
            let is_undone =
                sample.may_be_lost() && !record.samples[bed].contains(&(sample.seq, sample.values.clone()));
            let count = if is_undone { Count::EpisodesUndone } else { Count::EpisodesWithoutAlarm };
            let what = format!("the arrest in sample {} of {}", sample.seq, Target::Wearable(bed));
            findings.push(Finding { count, cycle: sample.cycle, what });
        }
    }
    findings
}

fn samples(
    account: &ExpectedHistory,
    record: &GatewayRecord,
    bed: usize,
    are_restores_reported: bool,
    all: &mut Vec<Finding>,
) {
    let wearable = &account.wearables[bed];
    let mut find = |count, cycle, seq| {
        all.push(Finding { count, cycle, what: format!("sample {seq} of {}", Target::Wearable(bed)) });
    };
    let measured = wearable.samples.iter().enumerate();
    let places: BTreeMap<_, _> = measured.map(|(at, sample)| ((sample.seq, &sample.values), at)).collect();
    let (mut stored, mut seen, mut latest) = (BTreeSet::new(), BTreeSet::new(), 0);
    for (seq, values) in &record.samples[bed] {
        let at = places.get(&(*seq, values)).copied();
        let sample = wearable.samples.get(at.unwrap_or(latest));
        let cycle = sample.map_or(0, |sample| sample.cycle);
        match at {
            _ if !seen.insert((seq, values)) => find(Count::SamplesDoubled, cycle, *seq),
            None if wearable.unreported.iter().any(|numbers| numbers.contains(seq)) => {}
            None => find(Count::SamplesAltered, cycle, *seq),
            Some(at) => {
                // A rolled-back wearable may resend a sample that the restored gateway lacks, so it arrives out of
                // order.
                let may_be_late = |sample: &Sample| {
                    sample.may_be_handed_over || sample.is_after_backup && sample.is_brought_back
                };
                if at < latest && !sample.is_some_and(may_be_late) {
                    find(Count::SamplesDisordered, cycle, *seq);
                }
                latest = latest.max(at);
                stored.insert(at);
            }
        }
    }
    for (cycle, numbers, count) in &wearable.given_up {
        (0..*count).for_each(|_| find(Count::SamplesGivenUp, *cycle, *numbers.start()));
    }

    let patient = Target::Patient(bed).to_string();
    let rows = |event: &'static str| {
        record
            .journal
            .iter()
            .filter(|row| row["patient"] == *patient)
            .filter(move |row| row["event"] == event)
    };
    // The gateway may have been killed after committing a journal row but before printing its event.
    let has_unreported_row = rows("renumbered").count() > record.renumbered[bed].len();
    for (_, sample) in wearable.samples.iter().enumerate().filter(|(at, _)| !stored.contains(at)) {
        let Sample { seq, cycle, undone, .. } = *sample;
        let is_gap =
            rows("gap").any(|gap| (gap["first"].as_u64()..=gap["last"].as_u64()).contains(&Some(seq)));
        let is_renumbered =
            has_unreported_row || record.renumbered[bed].iter().any(|sequence| Some(*sequence) >= undone);
        let (count, is_reported) = if sample.is_after_backup {
            // If the wearable was rolled back too, two samples share a number, so losing one leaves no gap.
            let mut undone = wearable.samples.iter().filter(|other| other.undone.is_some());
            (
                Some(Count::SamplesAfterBackup),
                are_restores_reported && (is_gap || undone.any(|other| other.seq == seq)),
            )
        } else if sample.is_wiped && (is_gap || is_renumbered) {
            (Some(Count::SamplesOnReplacedFlash), true)
        } else if sample.is_wiped {
            let has_trace = stored.iter().any(|at| wearable.samples[*at].undone == undone);
            (
                Some(if has_trace { Count::SamplesOnReplacedFlash } else { Count::SamplesWithoutTrace }),
                !has_trace,
            )
        } else if wearable.given_up.iter().any(|(_, numbers, _)| numbers.contains(&seq)) {
            (None, is_gap)
        } else {
            (Some(Count::SamplesLost), is_gap)
        };
        count
            .into_iter()
            .chain((!is_reported).then_some(Count::SamplesUntold))
            .for_each(|count| find(count, cycle, seq));
    }
}

fn alerts(account: &ExpectedHistory, bed: usize, are_restores_reported: bool, all: &mut Vec<Finding>) {
    for (text, emergency) in &account.emergencies {
        let mut find = |count, cycle| {
            all.push(Finding { count, cycle, what: format!("{text:?} at {}", Target::Patient(bed)) });
        };
        match account.patients[bed].shown.get(text) {
            Some(shown) => {
                for (cycle, is_forgotten) in shown.iter().skip(1) {
                    find(
                        if *is_forgotten { Count::AlertsForgotten } else { Count::AlertsShownTwice },
                        *cycle,
                    );
                }
            }
            None if !account.was_sent(text) => {}
            None if emergency.is_unrecorded() => find(Count::AlertsUnrecorded, emergency.cycle),
            None if emergency.is_after_backup && are_restores_reported => {
                find(Count::AlertsAfterBackup, emergency.cycle);
            }
            None => find(Count::AlertsNeverShown, emergency.cycle),
        }
    }
}
