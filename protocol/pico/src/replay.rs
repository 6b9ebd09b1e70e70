//! Replay detection for legacy devices.
//!
//! Single records often repeat for a patient at rest, but a real sensor never repeats a whole run of them. Every
//! [`RUN`]th run is stored and every run is looked up, so a replay is detected within two run lengths wherever it
//! starts.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

use crate::{Encoding, Record, SIMULATOR_CYCLE};

/// The number of consecutive records compared as one run (1.7 s).
const RUN: u64 = 32;
/// The number of stored runs of records, covering about an hour.
const MAX_STORED_RUNS: usize = 2_200;

/// Detects replays among one legacy device's recent records, across all its connections.
#[derive(Debug, Default)]
pub struct ReplayDetector {
    /// A rolling hash of the latest run of records. Each new record shifts out two bits of the earlier ones.
    run: u64,
    /// The total number of records received. `connected` is that number at the start of the current connection.
    count: u64,
    connected: u64,
    /// Maps each stored run's hash to the number of its last record.
    known: BTreeMap<u64, u64>,
    oldest_first: VecDeque<u64>,
    /// Records up to this number count as part of the last detected replay.
    found_until: u64,
}

impl ReplayDetector {
    /// Marks the start of a new connection.
    pub const fn connect(&mut self) {
        (self.connected, self.found_until) = (self.count, 0);
    }

    /// Adds the next record and returns whether it is part of a replay.
    pub fn hear(&mut self, record: &Record, encoding: Encoding) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(record);
        self.run = (self.run << (64 / RUN)).wrapping_add(hash);
        self.count += 1;
        if let Some(&before) = self.known.get(&self.run) {
            // The legacy simulator skips its first sample, so its cycle is one record shorter.
            let cycles = [SIMULATOR_CYCLE, SIMULATOR_CYCLE - 1];
            let is_cycle = before > self.connected
                && cycles.iter().any(|cycle| (self.count - before).is_multiple_of(*cycle));
            if !(is_cycle && encoding == Encoding::Simulator) {
                self.found_until = self.count + 2 * RUN;
                if encoding == Encoding::Simulator {
                    // Record these repeated records as belonging to the current connection, so that a restarted
                    // simulator is flagged as a replay for only one cycle of its ECG.
                    self.known.insert(self.run, self.count);
                }
            }
        }
        let is_due = (self.count - self.connected).is_multiple_of(RUN);
        if is_due && self.known.insert(self.run, self.count).is_none() {
            self.oldest_first.push_back(self.run);
            if self.oldest_first.len() > MAX_STORED_RUNS {
                self.oldest_first.pop_front().map(|oldest| self.known.remove(&oldest));
            }
        }
        self.count <= self.found_until
    }
}
