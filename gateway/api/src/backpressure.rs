//! Keeps the screens' queue short. A new alarm must neither wait behind outdated alarm lists, nor be pushed out of the
//! queue by a broadcast's receipts. The backlog is that of the slowest screen, so every wait is bounded.

use std::time::Duration;

use tokio::time::Instant;

/// The alarm list is published once for a burst of events, but waits at most this long for the burst to end.
const ALARM_BURST: Duration = Duration::from_millis(20);
/// For each alarm in a list, how long the next list waits for screens to catch up.
const WAIT_PER_ALARM: Duration = Duration::from_micros(250);
const LONGEST_WAIT: Duration = Duration::from_millis(500);
/// From this backlog, only `RECEIPTS_PER_INTERVAL` receipts are forwarded. The journal has them all.
const LONG_BACKLOG: usize = 512;
const RECEIPTS_PER_INTERVAL: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Backpressure {
    /// When the alarms first changed after the last list.
    changed: Option<Instant>,
    /// Until when the next list waits for screens that have a backlog.
    next_list_deadline: Option<Instant>,
    forwarded: usize,
    skipped: u64,
}

impl Backpressure {
    pub(crate) fn alarms_changed(&mut self, now: Instant) {
        self.changed.get_or_insert(now);
    }

    pub(crate) const fn has_unsent_alarms(&self) -> bool {
        self.changed.is_some()
    }

    pub(crate) fn is_list_due(&self, is_in_burst: bool, backlog: usize, now: Instant) -> bool {
        self.changed.is_some_and(|since| !is_in_burst || now >= since + ALARM_BURST)
            && (backlog == 0 || Some(now) >= self.next_list_deadline)
    }

    pub(crate) fn list_sent(&mut self, alarms: usize, now: Instant) {
        let wait = WAIT_PER_ALARM * u32::try_from(alarms).unwrap_or(u32::MAX);
        (self.changed, self.next_list_deadline) = (None, Some(now + wait.min(LONGEST_WAIT)));
    }

    pub(crate) fn admits_receipt(&mut self, backlog: usize) -> bool {
        self.forwarded += usize::from(backlog >= LONG_BACKLOG);
        let is_admitted = backlog < LONG_BACKLOG || self.forwarded <= RECEIPTS_PER_INTERVAL;
        self.skipped += u64::from(!is_admitted);
        is_admitted
    }

    /// Starts the next interval. Returns the number of skipped receipts once their burst is over, and otherwise 0.
    pub(crate) fn next_interval(&mut self) -> u64 {
        if std::mem::take(&mut self.forwarded) > RECEIPTS_PER_INTERVAL {
            0
        } else {
            std::mem::take(&mut self.skipped)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_list_waits_a_bounded_time_for_a_burst_or_a_slow_screen() {
        for (alarms, is_in_burst, backlog, expected_ms) in
            [(2_000, false, 0, 0), (0, true, 0, 20), (20, false, 1, 5), (9_000, false, 1, 500)]
        {
            let (mut queue, start) = (Backpressure::default(), Instant::now());
            queue.list_sent(alarms, start);
            let due = (0..1_000).find(|ms| {
                let now = start + Duration::from_millis(*ms);
                queue.alarms_changed(now);
                queue.is_list_due(is_in_burst, backlog, now)
            });
            assert_eq!(due, Some(expected_ms));
        }
    }

    #[test]
    fn receipts_are_skipped_and_counted_only_behind_a_long_backlog() {
        let mut queue = Backpressure::default();
        for (backlog, expected) in [(512, (64, 0)), (1_024, (64, 0)), (511, (1_000, 1_872))] {
            assert_eq!(
                ((0..1_000).filter(|_| queue.admits_receipt(backlog)).count(), queue.next_interval()),
                expected
            );
        }
    }
}
