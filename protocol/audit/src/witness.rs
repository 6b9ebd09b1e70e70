//! What a patient's computer remembers of one gateway's journal, and how it holds the gateway to that. A round asks for the newest
//! head, then for the patient's rows under it: the new ones, or all when somebody wants to know or the history is another one.

use std::collections::BTreeMap;

use crypto::identity::VerifyingKey;
use protocol::{id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::{
    Head, Row, bytes, tree,
    wire::{Entry, Reply, Request, TEXT},
};

/// Rows that are kept; the oldest go.
pub const MOST_ROWS: usize = 10_000;
/// Findings that are kept, and breaks.
const MOST_FINDINGS: usize = 1_000;
const MOST_BREAKS: usize = 50;

/// Two signed heads, of which the later does not go on from the earlier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Break {
    /// The one that was kept.
    pub before: Head,
    /// The one that came.
    pub after: Head,
    /// What was to prove it.
    #[serde(with = "bytes")]
    pub proof: Vec<u8>,
    /// When, by this computer's clock.
    pub found: UnixMillis,
}

impl Break {
    /// Whether the gateway says that it was restored from a backup in between.
    #[must_use]
    pub fn is_restore(&self) -> bool {
        self.after.life > self.before.life
    }
}

/// What became of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// It says something else.
    Changed,
    /// It is not there.
    Removed,
    /// It has another number.
    Moved,
    /// It is not there after a restore, and nor is any that was seen after it.
    Lost,
}

/// A row that is not what it was.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Its number.
    pub n: u64,
    /// What became of it.
    pub fate: Fate,
    /// What it was, if this computer has seen that.
    pub was: Option<Row>,
    /// When, by this computer's clock.
    pub found: UnixMillis,
}

/// What is kept on the disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    /// The newest head. Its signature was checked when it came.
    pub head: Option<Head>,
    /// Rows about the patient, each proved.
    pub rows: Vec<(u64, Row)>,
    /// Rows up to this one were forgotten for want of room.
    pub forgotten: u64,
    /// Rows about the patient that went into an archive before this computer saw them.
    pub archived: u64,
    /// Oldest first.
    pub breaks: Vec<Break>,
    /// Oldest first.
    pub findings: Vec<Finding>,
    /// All rows up to this one were asked for.
    asked: u64,
    /// Since a break, not all rows were compared yet; whether all those breaks were restores.
    unchecked: Option<bool>,
}

impl Memory {
    /// When the journal was last found to be altered.
    #[must_use]
    pub fn altered(&self) -> Option<UnixMillis> {
        let breaks = self.breaks.iter().filter(|one| !one.is_restore()).map(|one| one.found);
        breaks.chain(self.findings.iter().filter(|one| one.fate != Fate::Lost).map(|one| one.found)).max()
    }

    /// When a restore was last found to have cost it rows.
    #[must_use]
    pub fn restored(&self) -> Option<UnixMillis> {
        self.breaks.iter().filter(|one| one.is_restore()).map(|one| one.found).max()
    }

    fn find(&mut self, n: u64, fate: Fate, was: Option<Row>, found: UnixMillis) {
        if !self.findings.iter().any(|one| (one.n, one.fate, &one.was) == (n, fate, &was)) {
            keep(&mut self.findings, MOST_FINDINGS, Finding { n, fate, was, found }, |one| {
                one.fate == Fate::Lost
            });
        }
    }
}

/// Where there is no room, what a restore explains goes first, then the newest: no flood washes the first evidence away.
fn keep<T>(all: &mut Vec<T>, most: usize, new: T, is_explained: fn(&T) -> bool) {
    all.push(new);
    if all.len() > most {
        let gone = all.iter().position(is_explained).unwrap_or(most - 1);
        all.remove(gone);
    }
}

/// What a reply came to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heard {
    /// It was not waited for, or is not the gateway's: as if it had not come.
    Nothing,
    /// The round goes on: ask [`Witness::question`].
    More,
    /// The same after a break: keep the memory now, and show [`Witness::evidence`].
    Break,
    /// The round is over: keep the memory.
    Done,
}

/// The rows of a round, so far.
#[derive(Debug, Default)]
struct Reading {
    /// Where it began, and how far it is.
    from: u64,
    after: u64,
    proved: BTreeMap<u64, Row>,
    /// Kept rows that have not come again.
    missed: BTreeMap<u64, Row>,
    /// The last kept row that has.
    last_same: u64,
    archived: u64,
    forgotten: u64,
}

#[derive(Debug)]
enum Round {
    None,
    Head { is_whole: bool },
    Rows(Reading),
}

/// A memory at work.
#[derive(Debug)]
pub struct Witness {
    gateway: GatewayId,
    memory: Memory,
    round: Round,
}

impl Witness {
    /// Of this gateway.
    #[must_use]
    pub const fn new(gateway: GatewayId, memory: Memory) -> Self {
        Self { gateway, memory, round: Round::None }
    }

    /// What it knows.
    #[must_use]
    pub const fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Begins a round, in the place of any other; `is_whole`: all rows are asked for, not only new ones.
    pub fn begin(&mut self, is_whole: bool) {
        self.round = Round::Head { is_whole };
    }

    /// What it waits to have answered.
    #[must_use]
    pub fn question(&self) -> Option<Request> {
        let size = self.memory.head.as_ref().map_or(0, |head| head.size);
        match &self.round {
            Round::None => None,
            Round::Head { .. } => Some(Request::Prove { since: size }),
            Round::Rows(reading) => Some(Request::Rows { after: reading.after, size }),
        }
    }

    /// What the gateway is shown in each session: the last head that it has gone back on, with a restore and without.
    pub fn evidence(&self) -> impl Iterator<Item = Request> {
        let last = |is_restore| self.memory.breaks.iter().rfind(|one| one.is_restore() == is_restore);
        [false, true].into_iter().filter_map(last).map(|one| Request::Show(one.before.clone()))
    }

    /// Takes a reply; `key`: the gateway's alert key, as it is pinned now.
    pub fn hear(&mut self, reply: Reply, key: &VerifyingKey, now: UnixMillis) -> Heard {
        let asked = self.question();
        match reply {
            Reply::Head { since, head, proof } if asked == Some(Request::Prove { since }) => {
                if head.gateway != *self.gateway.as_bytes() || !head.is_signed_by(key) {
                    return Heard::Nothing;
                }
                self.take_head(head, proof, now)
            }
            Reply::Page { after, size, archived, entries, has_more }
                if asked == Some(Request::Rows { after, size }) =>
            {
                let numbers = || entries.iter().map(|entry| entry.n);
                let is_in_order = [after].into_iter().chain(numbers()).is_sorted_by(|a, b| a < b);
                if !is_in_order || numbers().any(|n| n > size) || has_more && entries.is_empty() {
                    return Heard::Nothing;
                }
                for entry in entries {
                    self.take_entry(entry, archived, now);
                }
                if has_more { Heard::More } else { self.finish(size, now) }
            }
            _ => Heard::Nothing,
        }
    }

    fn take_head(&mut self, head: Head, mut proof: Vec<u8>, found: UnixMillis) -> Heard {
        let memory = &mut self.memory;
        let before = memory.head.replace(head.clone()).filter(|kept| !tree::continues(kept, &head, &proof));
        let heard = if before.is_some() { Heard::Break } else { Heard::More };
        if let Some(before) = before {
            // No proof is longer.
            proof.truncate(64 * 32);
            let new = Break { before, after: head, proof, found };
            memory.unchecked = Some(memory.unchecked.unwrap_or(true) && new.is_restore());
            keep(&mut memory.breaks, MOST_BREAKS, new, Break::is_restore);
        }
        let from = match self.round {
            _ if memory.unchecked.is_some() => 0,
            Round::Head { is_whole: true } => memory.forgotten,
            _ => memory.asked,
        };
        let missed = memory.rows.iter().filter(|(n, _)| *n > from).cloned().collect();
        self.round = Round::Rows(Reading { from, after: from, missed, ..Reading::default() });
        heard
    }

    fn take_entry(&mut self, Entry { n, row, path }: Entry, archived: u64, now: UnixMillis) {
        let (Round::Rows(reading), Some(head)) = (&mut self.round, &self.memory.head) else { return };
        reading.after = n;
        let is_proved = |row: &Row| {
            row.text.len() + row.doctor.len() <= TEXT && tree::includes(head, n, &row.entry(n), &path)
        };
        let fate = match &row {
            Some(row) if is_proved(row) => None,
            Some(_) => Some(Fate::Changed),
            None if n > archived => Some(Fate::Removed),
            None => None,
        };
        // What is not handed out as it was, the tree may still have.
        let own = reading.missed.get(&n).filter(|own| is_proved(own)).cloned();
        if own.is_some() {
            reading.missed.remove(&n);
            reading.last_same = n;
        }
        if let Some(fate) = fate {
            self.memory.find(n, fate, own.clone(), now);
        }
        match own.or_else(|| row.filter(|_| fate.is_none())) {
            Some(row) => drop(reading.proved.insert(n, row)),
            None => reading.archived += u64::from(fate.is_none()),
        }
        if reading.proved.len() > MOST_ROWS {
            reading.forgotten = reading.proved.pop_first().map_or(0, |(n, _)| n);
        }
    }

    fn finish(&mut self, size: u64, now: UnixMillis) -> Heard {
        let Round::Rows(reading) = std::mem::replace(&mut self.round, Round::None) else {
            return Heard::Nothing;
        };
        let Reading { from, proved, missed, last_same, archived, forgotten, .. } = reading;
        let memory = &mut self.memory;
        let is_restore = memory.unchecked.take() == Some(true);
        let salted: BTreeMap<_, _> = proved.iter().map(|(n, row)| (row.salt, *n)).collect();
        for (n, was) in missed {
            let fate = match salted.get(&was.salt) {
                Some(now) if *now != n => Fate::Moved,
                Some(_) => Fate::Changed,
                // A backup lacks the end, and nothing else.
                None if is_restore && n > last_same => Fate::Lost,
                None if proved.contains_key(&n) => Fate::Changed,
                None => Fate::Removed,
            };
            memory.find(n, fate, Some(was), now);
        }
        if from == 0 {
            (memory.archived, memory.forgotten) = (0, 0);
        }
        if from == 0 || from == memory.asked {
            memory.archived += archived;
        }
        memory.rows.retain(|(n, _)| *n <= from);
        memory.rows.extend(proved);
        let dropped = memory.rows.drain(..memory.rows.len().saturating_sub(MOST_ROWS)).next_back();
        memory.forgotten = memory.forgotten.max(forgotten).max(dropped.map_or(0, |(n, _)| n));
        memory.asked = size;
        Heard::Done
    }
}

#[cfg(test)]
mod tests;
