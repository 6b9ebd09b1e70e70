//! Replay detection. Nonces are random and too many to store, but each message also has an authenticated timestamp. A
//! window holds the latest messages, and anything older than the window is rejected.

use std::{collections::VecDeque, time::Duration};

use protocol::time::UnixMillis;

use crate::key::Nonce;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{MAX_WINDOW_SIZE as MOST, WINDOW_SIZE as REMEMBERED};

/// The normal size of the replay window: a delayed message is still accepted after this many newer ones.
pub const WINDOW_SIZE: usize = 64;
/// The maximum size of the replay window. The window grows while a device's clock is ahead or stopped, so that
/// correcting the clock does not lock the device out.
pub const MAX_WINDOW_SIZE: usize = 4_096;

/// Identifies a message by its authenticated timestamp and its nonce.
pub type Mark = (UnixMillis, Nonce);

/// The replay window: the sorted timestamps and nonces of the latest messages under one key. Evicted entries are never
/// newer than the first entry, so rejecting older messages also rejects their replays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window(VecDeque<Mark>);

impl Window {
    /// A sentinel that sorts before every message under a new key. It is evicted like any other entry.
    pub const BEGINNING: Mark = (UnixMillis(0), [0xff; 16]);

    /// Restores a window from its stored entries: [`Self::BEGINNING`] and all accepted messages, except those evicted.
    #[must_use]
    pub fn of(mut kept: Vec<Mark>) -> Self {
        kept.sort_unstable();
        Self(kept.into())
    }

    /// Whether any message has been accepted under this window's key.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.0.back().is_some_and(|last| *last != Self::BEGINNING)
    }

    /// The timestamp of the accepted message that precedes this one.
    #[must_use]
    pub fn previous(&self, mark: &Mark) -> Option<UnixMillis> {
        self.0.iter().rfind(|known| *known < mark && **known != Self::BEGINNING).map(|(time, _)| *time)
    }

    /// Whether the message is certainly not a replay.
    #[must_use]
    pub fn is_new(&self, mark: &Mark) -> bool {
        let is_used = |known: &Mark| known.1 == mark.1 && *known != Self::BEGINNING;
        self.0.front() < Some(mark) && !self.0.iter().any(is_used)
    }

    /// Records a new message and returns the entries evicted to make room.
    pub fn take(&mut self, mark: Mark, now: UnixMillis) -> Vec<Mark> {
        self.0.insert(self.0.partition_point(|known| *known < mark), mark);
        let latest = self.0.back().map_or(now, |(time, _)| now.min(*time));
        let past = self.0.partition_point(|(time, _)| *time < latest);
        let spare = past.saturating_sub(WINDOW_SIZE).max(self.0.len().saturating_sub(MAX_WINDOW_SIZE));
        self.0.drain(..spare).collect()
    }

    /// Evicts and returns the entries older than `age`, except the newest of them, which remains as the lower bound.
    pub fn forget_older(&mut self, age: Duration, now: UnixMillis) -> Vec<Mark> {
        let old = self.0.partition_point(|(time, _)| now.since(*time) > age);
        let forgotten = self.0.drain(..old.saturating_sub(1)).collect();
        self.0.shrink_to_fit();
        forgotten
    }

    /// Returns all entries of the window.
    #[must_use]
    pub fn into_marks(self) -> Vec<Mark> {
        self.0.into()
    }
}

impl Default for Window {
    fn default() -> Self {
        Self::of(vec![Self::BEGINNING])
    }
}
