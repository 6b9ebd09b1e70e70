//! Finds records that are played again. One record proves nothing: equal values give equal bytes, and a patient at rest has many. But
//! no sensor gives a whole run of them twice. Every [`RUN`]th run is remembered and every run is looked up, so that a replay is found
//! wherever it begins, within twice as many records.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

use crate::{Encoding, Record, SIMULATOR_CYCLE};

/// Records in a run: 1.7 s.
const RUN: u64 = 32;
/// Runs that are remembered: an hour.
const REMEMBERED: usize = 2_200;

/// What one box has sent lately, over all its connections.
#[derive(Debug, Default)]
pub struct Replays {
    /// A hash of the last run: each record shifts out two bits of those before it.
    run: u64,
    /// Records so far, and before this connection.
    count: u64,
    connected: u64,
    /// Runs, and with which record they ended.
    known: BTreeMap<u64, u64>,
    oldest_first: VecDeque<u64>,
    /// Up to which record the last finding holds.
    found_until: u64,
}

impl Replays {
    /// A new connection begins.
    pub const fn connect(&mut self) {
        (self.connected, self.found_until) = (self.count, 0);
    }

    /// Takes the next record; whether it is part of a replay.
    pub fn hear(&mut self, record: &Record, encoding: Encoding) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(record);
        self.run = (self.run << (64 / RUN)).wrapping_add(hash);
        self.count += 1;
        if let Some(&before) = self.known.get(&self.run) {
            // The old simulator leaves out the first of its samples.
            let cycles = [SIMULATOR_CYCLE, SIMULATOR_CYCLE - 1];
            let is_cycle = before > self.connected
                && cycles.iter().any(|cycle| (self.count - before).is_multiple_of(*cycle));
            if !(is_cycle && encoding == Encoding::Simulator) {
                self.found_until = self.count + 2 * RUN;
                if encoding == Encoding::Simulator {
                    // One that was started again is in its own cycle after one round.
                    self.known.insert(self.run, self.count);
                }
            }
        }
        let is_due = (self.count - self.connected).is_multiple_of(RUN);
        if is_due && self.known.insert(self.run, self.count).is_none() {
            self.oldest_first.push_back(self.run);
            if self.oldest_first.len() > REMEMBERED {
                self.oldest_first.pop_front().map(|oldest| self.known.remove(&oldest));
            }
        }
        self.count <= self.found_until
    }
}
