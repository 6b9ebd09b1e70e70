//! Two devices with the same keys: somebody has copied a wearable's memory. Each would throw the other out, without end. So the one
//! that is in session stays as soon as that is noticed, and the other is told to come back later.
//!
//! A single device whose link broke logs in anew as well, while its old session still looks open from here. But that one says
//! nothing any more, and gives way.

use std::time::Duration;

use protocol::{endpoint::HEARTBEAT_INTERVAL, time::Monotonic};

/// A device in session has said something after so long. A login that waits for it is still answered in time.
const SIGN_OF_LIFE: Duration = HEARTBEAT_INTERVAL.saturating_add(Duration::from_secs(1));
/// How long a contested session and a copy are remembered. Longer than any device waits between two logins.
const MEMORY: Duration = Duration::from_secs(600);

/// Signs that a wearable's keys are on two devices.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// When the device in session last said something.
    heard: Option<Monotonic>,
    /// When somebody last logged in with its keys while it was in session.
    contested: Option<Monotonic>,
    /// When such a login was last refused.
    refused: Option<Monotonic>,
}

impl Copies {
    pub(crate) const fn hear(&mut self, now: Monotonic) {
        self.heard = Some(now);
    }

    /// Somebody logs in with the keys of the device in session: how long that one has to give a sign of life. The first time
    /// none: mostly it is the same device.
    pub(crate) fn contest(&mut self, now: Monotonic) -> Duration {
        let before = self.contested.replace(now).filter(|before| now.since(*before) < MEMORY);
        let heard = self.heard.filter(|_| before.is_some());
        heard.map_or(Duration::ZERO, |heard| (heard + SIGN_OF_LIFE).since(now))
    }

    /// Whether the device in session has spoken since another connected with its keys.
    pub(crate) fn are_two(&mut self, connected: Monotonic, now: Monotonic) -> bool {
        let are_two = self.heard > Some(connected);
        if are_two {
            self.refuse(now);
        }
        are_two
    }

    pub(crate) const fn refuse(&mut self, now: Monotonic) {
        self.refused = Some(now);
    }

    /// Whether there was a copy lately.
    pub(crate) fn are_known(&self, now: Monotonic) -> bool {
        self.refused.is_some_and(|refused| now.since(refused) < MEMORY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Monotonic {
        Monotonic(seconds * 1_000)
    }

    #[test]
    fn a_device_that_goes_on_speaking_while_its_keys_log_in_again_has_a_copy() {
        let mut copies = Copies::default();
        copies.hear(at(100));
        assert_eq!(copies.contest(at(101)), Duration::ZERO, "the first comes in at once");
        copies.hear(at(102));
        assert_eq!(copies.contest(at(103)).as_secs(), 5);
        copies.hear(at(107));
        assert!(copies.are_two(at(103), at(108)) && copies.are_known(at(109)));
        assert!(!copies.are_known(at(709)));
    }

    #[test]
    fn a_device_whose_link_breaks_often_is_no_copy_of_itself() {
        let mut copies = Copies::default();
        for minute in 0..100 {
            let breaks = at(minute * 60 + 9);
            copies.hear(breaks);
            let back = breaks + Duration::from_secs(3);
            assert!(copies.contest(back) < SIGN_OF_LIFE);
            assert!(!copies.are_two(back, back + SIGN_OF_LIFE));
        }
        let long_gone = at(100 * 60);
        assert_eq!(
            copies.contest(long_gone),
            Duration::ZERO,
            "a silence that is long enough already is not waited for"
        );
        assert!(!copies.are_known(long_gone));
    }
}
