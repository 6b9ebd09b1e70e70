//! What tells a replay. Nonces are random, and nobody can remember all of them. But a time is sealed with each: the latest are remembered,
//! and what is dated before all of these is refused.

use std::{collections::VecDeque, time::Duration};

use protocol::time::UnixMillis;

use crate::key::Nonce;

/// By so many messages one may be overtaken.
pub const REMEMBERED: usize = 64;
/// Of a clock that is ahead or stands still, up to so many are remembered, so that setting it right does not shut its device out.
pub const MOST: usize = 4_096;

/// A message: the time that is sealed in it, and its nonce.
pub type Mark = (UnixMillis, Nonce);

/// The latest marks under one key, in order. None that was forgotten is later than the first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window(VecDeque<Mark>);

impl Window {
    /// What stands before every message of a new key, until it is forgotten like one.
    pub const BEGINNING: Mark = (UnixMillis(0), [0xff; 16]);

    /// Of the marks that were kept: [`Self::BEGINNING`] and those that were taken, but for those that were forgotten.
    #[must_use]
    pub fn of(mut kept: Vec<Mark>) -> Self {
        kept.sort_unstable();
        Self(kept.into())
    }

    /// Whether any message came under its key.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.0.back().is_some_and(|last| *last != Self::BEGINNING)
    }

    /// Whether this message cannot have come before.
    #[must_use]
    pub fn is_new(&self, mark: &Mark) -> bool {
        let is_used = |known: &Mark| known.1 == mark.1 && *known != Self::BEGINNING;
        self.0.front() < Some(mark) && !self.0.iter().any(is_used)
    }

    /// Remembers one that is new; gives those that are forgotten for it.
    pub fn take(&mut self, mark: Mark, now: UnixMillis) -> Vec<Mark> {
        self.0.insert(self.0.partition_point(|known| *known < mark), mark);
        let latest = self.0.back().map_or(now, |(time, _)| now.min(*time));
        let past = self.0.partition_point(|(time, _)| *time < latest);
        let spare = past.saturating_sub(REMEMBERED).max(self.0.len().saturating_sub(MOST));
        self.0.drain(..spare).collect()
    }

    /// Forgets those of this age but the last of them, and gives them.
    pub fn forget_older(&mut self, age: Duration, now: UnixMillis) -> Vec<Mark> {
        let old = self.0.partition_point(|(time, _)| now.since(*time) > age);
        let forgotten = self.0.drain(..old.saturating_sub(1)).collect();
        self.0.shrink_to_fit();
        forgotten
    }

    /// All that it remembers.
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
