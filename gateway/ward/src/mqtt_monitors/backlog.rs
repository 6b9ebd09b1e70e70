//! Detects that readings are queuing at a broker. The broker does not report that its queue is full, so staff must be
//! called before that happens.

use std::time::Duration;

use protocol::time::Monotonic;

/// The time in the queue that counts as a backlog.
const MAX_DELAY: Duration = Duration::from_secs(10);
/// A longer pause between batches shows that the queue was empty.
const MAX_PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    storing_since: Option<Monotonic>,
    idle_since: Option<Monotonic>,
    /// When the last delayed batch began or finished. A prompt batch does not clear it, because it may be from another
    /// broker.
    last_delayed: Option<Monotonic>,
}

impl Backlog {
    /// Records the start of a batch whose readings have waited for `delay`.
    pub(super) fn begin_batch(&mut self, delay: Duration, now: Monotonic) {
        self.storing_since = Some(now);
        if delay >= MAX_DELAY && self.idle_since.is_some_and(|since| now.since(since) <= MAX_PAUSE) {
            self.last_delayed = Some(now);
        }
    }

    pub(super) fn end_batch(&mut self, now: Monotonic) {
        if self.is_stalled(now) {
            self.last_delayed = Some(now);
        }
        (self.storing_since, self.idle_since) = (None, Some(now));
    }

    fn is_stalled(&self, now: Monotonic) -> bool {
        self.storing_since.is_some_and(|since| now.since(since) >= MAX_DELAY)
    }

    pub(crate) fn exists(&self, now: Monotonic) -> bool {
        self.is_stalled(now) || self.last_delayed.is_some_and(|at| now.since(at) <= MAX_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_reading_after_a_pause_is_no_backlog() {
        let mut backlog = Backlog::default();
        let found = [0, 20_000, 20_100].map(Monotonic).map(|now| {
            backlog.begin_batch(Duration::from_secs(100), now);
            backlog.end_batch(now);
            backlog.exists(now)
        });
        assert_eq!(found, [false, false, true]);
    }
}
