//! Detects cloned wearables: two devices with the same keys would displace each other's sessions endlessly. Once a
//! clone is detected, the connected device stays and the other is asked to retry later.
//!
//! A single device that reconnects after a link failure also logs in while its old session appears open. That session
//! is silent, however, so it is replaced.

use std::time::Duration;

use protocol::{endpoint::HEARTBEAT_INTERVAL, time::Monotonic};

/// A connected device sends at least one frame within this time. A competing login can wait this long without timing
/// out.
const ACTIVITY_TIMEOUT: Duration = HEARTBEAT_INTERVAL.saturating_add(Duration::from_secs(1));
/// How long competing logins and detected clones are remembered. Longer than any device's reconnection delay.
const CLONE_MEMORY: Duration = Duration::from_secs(600);

/// Evidence that two devices are using one wearable's keys.
#[derive(Debug, Default)]
pub(crate) struct CloneDetector {
    /// When the connected device last sent data.
    heard: Option<Monotonic>,
    /// When a login last used this wearable's keys while it was already connected.
    contested: Option<Monotonic>,
    /// When a login was last refused as coming from a clone.
    refused: Option<Monotonic>,
}

impl CloneDetector {
    pub(crate) const fn record_activity(&mut self, now: Monotonic) {
        self.heard = Some(now);
    }

    /// Records a login with a connected device's keys, and returns how long to wait for activity on the existing
    /// session. The first such login does not wait, because it is usually the same device reconnecting.
    pub(crate) fn contest(&mut self, now: Monotonic) -> Duration {
        let before = self.contested.replace(now).filter(|before| now.since(*before) < CLONE_MEMORY);
        let heard = self.heard.filter(|_| before.is_some());
        heard.map_or(Duration::ZERO, |heard| (heard + ACTIVITY_TIMEOUT).since(now))
    }

    /// Whether the existing session has sent data since the competing connection opened, which proves that there are
    /// two devices.
    pub(crate) fn confirm_clone(&mut self, connected: Monotonic, now: Monotonic) -> bool {
        let are_two = self.heard > Some(connected);
        if are_two {
            self.refuse(now);
        }
        are_two
    }

    pub(crate) const fn refuse(&mut self, now: Monotonic) {
        self.refused = Some(now);
    }

    /// Whether a clone was detected recently.
    pub(crate) fn has_recent_clone(&self, now: Monotonic) -> bool {
        self.refused.is_some_and(|refused| now.since(refused) < CLONE_MEMORY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Monotonic {
        Monotonic(seconds * 1_000)
    }

    #[test]
    fn activity_during_a_second_login_reveals_a_clone() {
        let mut copies = CloneDetector::default();
        copies.record_activity(at(100));
        assert_eq!(copies.contest(at(101)), Duration::ZERO, "the first competing login does not wait");
        copies.record_activity(at(102));
        assert_eq!(copies.contest(at(103)).as_secs(), 5);
        copies.record_activity(at(107));
        assert!(copies.confirm_clone(at(103), at(108)) && copies.has_recent_clone(at(109)));
        assert!(!copies.has_recent_clone(at(709)));
    }

    #[test]
    fn frequent_reconnects_are_not_mistaken_for_a_clone() {
        let mut copies = CloneDetector::default();
        for minute in 0..100 {
            let breaks = at(minute * 60 + 9);
            copies.record_activity(breaks);
            let back = breaks + Duration::from_secs(3);
            assert!(copies.contest(back) < ACTIVITY_TIMEOUT);
            assert!(!copies.confirm_clone(back, back + ACTIVITY_TIMEOUT));
        }
        let long_gone = at(100 * 60);
        assert_eq!(
            copies.contest(long_gone),
            Duration::ZERO,
            "no wait if the old session has been silent for long enough"
        );
        assert!(!copies.has_recent_clone(long_gone));
    }
}
