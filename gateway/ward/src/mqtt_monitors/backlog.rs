//! Detects that readings are queuing at a broker. The broker does not report that its queue is full, so staff must be
//! called before that happens.

use std::time::Duration;

use alarms::Priority;
use protocol::time::Monotonic;

/// The time in the queue that counts as a backlog.
const MAX_DELAY: Duration = Duration::from_secs(10);
/// A pause between batches shows that the queue was empty if it is longer than this and than recent batches.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The limit on how far a slow batch extends that pause.
const SLOWEST_BATCH: Duration = Duration::from_secs(60);
/// How long an overload counts after its last report. A congested connection is reported about every 15 s.
const OVERLOAD_HOLD: Duration = Duration::from_secs(20);
/// An overload that lasts this long may be hiding a patient's high-priority alarm. The alarm's own delay is added.
const LASTING_OVERLOAD: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    storing: Option<Batch>,
    idle_since: Option<Monotonic>,
    /// How long recent batches took. A gateway that is short of CPU time also needs longer between batches.
    pace: Duration,
    /// When the last delayed batch finished. A prompt batch does not clear it, because it may be from another broker.
    last_delayed: Option<Monotonic>,
    /// The first and the latest report of the most recent overload.
    overload: Option<(Monotonic, Monotonic)>,
}

#[derive(Debug, Clone, Copy)]
struct Batch {
    since: Monotonic,
    preparation: Duration,
    is_delayed: bool,
}

impl Backlog {
    /// Records the start of a batch that waited at the broker for `delay`, and took `preparation` to read and decrypt.
    pub(super) fn begin_batch(&mut self, delay: Duration, preparation: Duration, now: Monotonic) {
        let is_continuous =
            self.idle_since.is_some_and(|since| now.since(since) <= preparation + MAX_PAUSE.max(self.pace));
        let is_delayed = is_continuous && delay >= MAX_DELAY;
        self.storing = Some(Batch { since: now, preparation, is_delayed });
    }

    pub(super) fn end_batch(&mut self, now: Monotonic) {
        if self.is_storing_late(now) {
            self.last_delayed = Some(now);
        }
        if let Some(batch) = self.storing.take() {
            self.pace = (batch.preparation + now.since(batch.since)).clamp(self.pace / 2, SLOWEST_BATCH);
        }
        self.idle_since = Some(now);
    }

    /// Records that even the live preview cannot keep up.
    pub(super) fn report_overload(&mut self, now: Monotonic) {
        self.overload = Some((self.overloaded_since(now).unwrap_or(now), now));
    }

    fn overloaded_since(&self, now: Monotonic) -> Option<Monotonic> {
        self.overload.filter(|(_, last)| now.since(*last) < OVERLOAD_HOLD).map(|(first, _)| first)
    }

    fn is_storing_late(&self, now: Monotonic) -> bool {
        self.storing.is_some_and(|batch| batch.is_delayed || now.since(batch.since) >= MAX_DELAY)
    }

    /// The priority of the backlog's alarm, or `None` if there is no backlog.
    pub(crate) fn priority(&self, now: Monotonic) -> Option<Priority> {
        let is_lasting = self.overloaded_since(now).is_some_and(|first| now.since(first) >= LASTING_OVERLOAD);
        self.exists(now).then_some(if is_lasting { Priority::High } else { Priority::Medium })
    }

    pub(super) fn exists(&self, now: Monotonic) -> bool {
        self.is_storing_late(now)
            || self.overloaded_since(now).is_some()
            || self.last_delayed.is_some_and(|at| now.since(at) <= MAX_DELAY + self.pace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_reading_after_a_pause_is_no_backlog() {
        let mut backlog = Backlog::default();
        let found = [0, 20_000, 20_100].map(Monotonic).map(|now| {
            backlog.begin_batch(Duration::from_secs(100), Duration::ZERO, now);
            backlog.end_batch(now);
            backlog.exists(now)
        });
        assert_eq!(found, [false, false, true]);
    }

    #[test]
    fn separate_brief_overloads_stay_at_medium_priority() {
        let mut backlog = Backlog::default();
        for second in 0..100 {
            let now = Monotonic(second * 1_000);
            if second % 25 == 0 {
                backlog.report_overload(now);
            }
            assert_eq!(backlog.priority(now), (second % 25 < 20).then_some(Priority::Medium), "{second} s");
        }
    }

    #[test]
    fn backlog_lasts_through_slow_batches_and_ends_after_them() {
        for (pause, preparation, storing) in [(0, 4, 8), (3, 15, 9), (5, 20, 40)] {
            let (mut backlog, cycle) = (Backlog::default(), pause + preparation + storing);
            for second in 1..=5 * cycle {
                let now = Monotonic(second * 1_000);
                if second % cycle == pause + preparation {
                    backlog.begin_batch(Duration::from_secs(40), Duration::from_secs(preparation), now);
                } else if second % cycle == 0 {
                    backlog.end_batch(now);
                }
                assert!(
                    second < 2 * cycle - storing || backlog.exists(now),
                    "{second} s, cycle of {cycle} s"
                );
            }
            assert!(!backlog.exists(Monotonic((5 * cycle + 71) * 1_000)));
        }
    }
}
