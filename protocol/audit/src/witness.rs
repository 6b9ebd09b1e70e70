//! Lets a patient client detect changes to a gateway's journal by comparing it with stored heads and rows.
//!
//! Each audit round requests the newest tree head, then the patient's new rows. All rows are requested if the user asks
//! for a full check or the head is inconsistent with the previous one.

use std::collections::BTreeMap;

use crypto::identity::VerifyingKey;
use protocol::{id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::{
    Head, Row, bytes, tree,
    wire::{Entry, Reply, Request, TEXT},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    Inconsistency as Break, MAX_ROWS as MOST_ROWS, ReplyOutcome as Heard, RowChange as Fate,
    WitnessState as Memory,
};

/// The maximum number of stored rows. The oldest are dropped first.
pub const MAX_ROWS: usize = 10_000;
/// The maximum number of stored findings.
const MAX_FINDINGS: usize = 1_000;
const MAX_BREAKS: usize = 50;

/// A consistency failure: two signed tree heads, of which the later does not extend the earlier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inconsistency {
    /// The previously stored tree head.
    pub before: Head,
    /// The newly received tree head.
    pub after: Head,
    /// The consistency proof that failed verification.
    #[serde(with = "bytes")]
    pub proof: Vec<u8>,
    /// When the inconsistency was detected, by the client's clock.
    pub found: UnixMillis,
}

impl Inconsistency {
    /// Whether the gateway claims to have been restored from a backup between the two tree heads.
    #[must_use]
    pub fn is_restore(&self) -> bool {
        self.after.life > self.before.life
    }
}

/// The way in which a journal row was altered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RowChange {
    /// The row's content has changed.
    Changed,
    /// The row is missing.
    Removed,
    /// The row has a different number.
    Moved,
    /// The row and all later known rows are missing after a restore from a backup.
    Lost,
}

/// A journal row that was found to be altered or missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The row number.
    pub n: u64,
    /// How the row was altered.
    pub fate: RowChange,
    /// The original row, if this client had seen it.
    pub was: Option<Row>,
    /// When the alteration was detected, by the client's clock.
    pub found: UnixMillis,
}

/// The audit state that a patient client stores on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessState {
    /// The newest tree head. Its signature was verified on receipt.
    pub head: Option<Head>,
    /// Rows about the patient whose inclusion proofs have been verified.
    pub rows: Vec<(u64, Row)>,
    /// Rows up to this number were dropped to stay within the storage limit.
    pub forgotten: u64,
    /// The number of rows about the patient that were archived before this client saw them.
    pub archived: u64,
    /// Detected inconsistencies between tree heads, oldest first.
    pub breaks: Vec<Inconsistency>,
    /// Altered or missing rows, oldest first.
    pub findings: Vec<Finding>,
    /// All rows up to this number have been requested.
    asked: u64,
    /// `Some` if an inconsistent tree head was found and all rows must still be rechecked. The value is `true` if the
    /// gateway attributes every such inconsistency to a restore from a backup.
    unchecked: Option<bool>,
}

impl WitnessState {
    /// When the journal was last found to be altered.
    #[must_use]
    pub fn altered(&self) -> Option<UnixMillis> {
        let breaks = self.breaks.iter().filter(|one| !one.is_restore()).map(|one| one.found);
        breaks
            .chain(self.findings.iter().filter(|one| one.fate != RowChange::Lost).map(|one| one.found))
            .max()
    }

    /// When the client last detected that a restore had removed rows from the journal.
    #[must_use]
    pub fn restored(&self) -> Option<UnixMillis> {
        self.breaks.iter().filter(|one| one.is_restore()).map(|one| one.found).max()
    }

    fn record_finding(&mut self, n: u64, fate: RowChange, was: Option<Row>, found: UnixMillis) {
        if !self.findings.iter().any(|one| (one.n, one.fate, &one.was) == (n, fate, &was)) {
            push_bounded(&mut self.findings, MAX_FINDINGS, Finding { n, fate, was, found }, |one| {
                one.fate == RowChange::Lost
            });
        }
    }
}

/// Appends to a bounded list. On overflow, drops an item that a restore explains, or else the previous newest item, so
/// that a flood cannot evict the earliest evidence.
fn push_bounded<T>(all: &mut Vec<T>, most: usize, new: T, is_explained: fn(&T) -> bool) {
    all.push(new);
    if all.len() > most {
        let gone = all.iter().position(is_explained).unwrap_or(most - 1);
        all.remove(gone);
    }
}

/// The outcome of handling an audit reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyOutcome {
    /// The reply was ignored because it was unexpected, invalid or not signed by the gateway.
    Nothing,
    /// The audit round continues: send the request from [`Witness::question`].
    More,
    /// The tree head is inconsistent: save the state now, send [`Witness::evidence`], and continue the audit round.
    Break,
    /// The audit round is complete: save the state.
    Done,
}

/// The rows received so far in an audit round.
#[derive(Debug, Default)]
struct RowScan {
    /// The row number after which the round started. `after` is the last row received.
    from: u64,
    after: u64,
    proved: BTreeMap<u64, Row>,
    /// Stored rows that this round has not yet confirmed.
    missed: BTreeMap<u64, Row>,
    /// The number of the last stored row that this round has confirmed.
    last_same: u64,
    archived: u64,
    forgotten: u64,
}

#[derive(Debug)]
enum Round {
    None,
    Head { is_whole: bool },
    Rows(RowScan),
}

/// The state machine that audits a gateway's journal against stored heads and rows.
#[derive(Debug)]
pub struct Witness {
    gateway: GatewayId,
    memory: WitnessState,
    round: Round,
}

impl Witness {
    /// Creates a witness for `gateway` from its stored state.
    #[must_use]
    pub const fn new(gateway: GatewayId, memory: WitnessState) -> Self {
        Self { gateway, memory, round: Round::None }
    }

    /// The audit state to store on disk.
    #[must_use]
    pub const fn memory(&self) -> &WitnessState {
        &self.memory
    }

    /// Starts an audit round, replacing any in progress. With `is_whole`, all rows are requested instead of only new
    /// ones.
    pub fn begin(&mut self, is_whole: bool) {
        self.round = Round::Head { is_whole };
    }

    /// The request that currently awaits a reply, if any.
    #[must_use]
    pub fn question(&self) -> Option<Request> {
        let size = self.memory.head.as_ref().map_or(0, |head| head.size);
        match &self.round {
            Round::None => None,
            Round::Head { .. } => Some(Request::Prove { since: size }),
            Round::Rows(reading) => Some(Request::Rows { after: reading.after, size }),
        }
    }

    /// The stored tree heads to report to the gateway in each session as evidence that its journal changed: one from
    /// the latest inconsistency that a restore explains, and one from the latest unexplained inconsistency.
    pub fn evidence(&self) -> impl Iterator<Item = Request> {
        let last = |is_restore| self.memory.breaks.iter().rfind(|one| one.is_restore() == is_restore);
        [false, true].into_iter().filter_map(last).map(|one| Request::Show(one.before.clone()))
    }

    /// Handles an audit reply. `key` is the gateway's currently pinned alert key.
    pub fn hear(&mut self, reply: Reply, key: &VerifyingKey, now: UnixMillis) -> ReplyOutcome {
        let asked = self.question();
        match reply {
            Reply::Head { since, head, proof } if asked == Some(Request::Prove { since }) => {
                if head.gateway != *self.gateway.as_bytes() || !head.is_signed_by(key) {
                    return ReplyOutcome::Nothing;
                }
                self.handle_head(head, proof, now)
            }
            Reply::Page { after, size, archived, entries, has_more }
                if asked == Some(Request::Rows { after, size }) =>
            {
                let numbers = || entries.iter().map(|entry| entry.n);
                let is_in_order = [after].into_iter().chain(numbers()).is_sorted_by(|a, b| a < b);
                if !is_in_order || numbers().any(|n| n > size) || has_more && entries.is_empty() {
                    return ReplyOutcome::Nothing;
                }
                for entry in entries {
                    self.handle_entry(entry, archived, now);
                }
                if has_more { ReplyOutcome::More } else { self.finish(size, now) }
            }
            _ => ReplyOutcome::Nothing,
        }
    }

    fn handle_head(&mut self, head: Head, mut proof: Vec<u8>, found: UnixMillis) -> ReplyOutcome {
        let memory = &mut self.memory;
        let before = memory.head.replace(head.clone()).filter(|kept| !tree::continues(kept, &head, &proof));
        let heard = if before.is_some() { ReplyOutcome::Break } else { ReplyOutcome::More };
        if let Some(before) = before {
            // A valid proof has at most 64 hashes.
            proof.truncate(64 * 32);
            let new = Inconsistency { before, after: head, proof, found };
            memory.unchecked = Some(memory.unchecked.unwrap_or(true) && new.is_restore());
            push_bounded(&mut memory.breaks, MAX_BREAKS, new, Inconsistency::is_restore);
        }
        let from = match self.round {
            _ if memory.unchecked.is_some() => 0,
            Round::Head { is_whole: true } => memory.forgotten,
            _ => memory.asked,
        };
        let missed = memory.rows.iter().filter(|(n, _)| *n > from).cloned().collect();
        self.round = Round::Rows(RowScan { from, after: from, missed, ..RowScan::default() });
        heard
    }

    fn handle_entry(&mut self, Entry { n, row, path }: Entry, archived: u64, now: UnixMillis) {
        let (Round::Rows(reading), Some(head)) = (&mut self.round, &self.memory.head) else { return };
        reading.after = n;
        let is_proved = |row: &Row| {
            row.text.len() + row.doctor.len() <= TEXT && tree::includes(head, n, &row.entry(n), &path)
        };
        let fate = match &row {
            Some(row) if is_proved(row) => None,
            Some(_) => Some(RowChange::Changed),
            None if n > archived => Some(RowChange::Removed),
            None => None,
        };
        // Even if the gateway sent a changed row or none, the proof may still confirm the client's stored copy.
        let own = reading.missed.get(&n).filter(|own| is_proved(own)).cloned();
        if own.is_some() {
            reading.missed.remove(&n);
            reading.last_same = n;
        }
        if let Some(fate) = fate {
            self.memory.record_finding(n, fate, own.clone(), now);
        }
        match own.or_else(|| row.filter(|_| fate.is_none())) {
            Some(row) => drop(reading.proved.insert(n, row)),
            None => reading.archived += u64::from(fate.is_none()),
        }
        if reading.proved.len() > MAX_ROWS {
            reading.forgotten = reading.proved.pop_first().map_or(0, |(n, _)| n);
        }
    }

    fn finish(&mut self, size: u64, now: UnixMillis) -> ReplyOutcome {
        let Round::Rows(reading) = std::mem::replace(&mut self.round, Round::None) else {
            return ReplyOutcome::Nothing;
        };
        let RowScan { from, proved, missed, last_same, archived, forgotten, .. } = reading;
        let memory = &mut self.memory;
        let is_restore = memory.unchecked.take() == Some(true);
        let salted: BTreeMap<_, _> = proved.iter().map(|(n, row)| (row.salt, *n)).collect();
        for (n, was) in missed {
            let fate = match salted.get(&was.salt) {
                Some(now) if *now != n => RowChange::Moved,
                Some(_) => RowChange::Changed,
                // A restore can lose rows only from the end of the journal.
                None if is_restore && n > last_same => RowChange::Lost,
                None if proved.contains_key(&n) => RowChange::Changed,
                None => RowChange::Removed,
            };
            memory.record_finding(n, fate, Some(was), now);
        }
        if from == 0 {
            (memory.archived, memory.forgotten) = (0, 0);
        }
        if from == 0 || from == memory.asked {
            memory.archived += archived;
        }
        memory.rows.retain(|(n, _)| *n <= from);
        memory.rows.extend(proved);
        let dropped = memory.rows.drain(..memory.rows.len().saturating_sub(MAX_ROWS)).next_back();
        memory.forgotten = memory.forgotten.max(forgotten).max(dropped.map_or(0, |(n, _)| n));
        memory.asked = size;
        ReplyOutcome::Done
    }
}

#[cfg(test)]
mod tests;
