//! Lets a busy port read its messages in groups. Waking for each one costs a third of the CPU time, mostly in cache misses.

use std::time::Duration;

use protocol::time::Monotonic;

/// How long the port's idle thread lets messages gather.
pub(super) const PAUSE: Duration = Duration::from_millis(20);
/// At a lower rate, a pause would gather too few messages to save anything.
const BUSY_MESSAGES: u32 = 200;
const WINDOW: Duration = Duration::from_secs(1);
/// A sender whose message follows its last answer within this time may have a backlog, or send for many beds.
const HURRIED: Duration = Duration::from_millis(100);

/// Decides whether the port may pause.
#[derive(Debug, Default)]
pub(super) struct Coalescing {
    /// The start of the current window, and its messages.
    window: Option<(Monotonic, u32)>,
    busy_until: Option<Monotonic>,
}

impl Coalescing {
    /// Counts a message that came `gap` after its sender's last answer. A sender in a hurry ends the pauses, because each
    /// of its messages would wait for one.
    pub(super) fn count(&mut self, gap: Duration, now: Monotonic) {
        if gap < HURRIED {
            *self = Self::default();
            return;
        }
        self.window.take_if(|(start, _)| now.since(*start) > WINDOW);
        let (_, messages) = self.window.get_or_insert((now, 0));
        *messages += 1;
        if *messages >= BUSY_MESSAGES {
            *self = Self { window: None, busy_until: Some(now + WINDOW) };
        }
    }

    pub(super) fn may_pause(&self, now: Monotonic) -> bool {
        self.busy_until > Some(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_pauses_only_while_it_is_busy_and_no_sender_is_in_a_hurry() {
        for (every_ms, last_gap, at_ms, expected) in [
            (1, WINDOW, 5_000, true),
            (10, WINDOW, 5_000, false),
            (1, PAUSE, 5_000, false),
            (1, WINDOW, 6_000, false),
        ] {
            let mut port = Coalescing::default();
            (0..5_000).step_by(every_ms).for_each(|ms| port.count(WINDOW, Monotonic(ms)));
            port.count(last_gap, Monotonic(5_000));
            assert_eq!(port.may_pause(Monotonic(at_ms)), expected, "{every_ms} {last_gap:?} {at_ms}");
        }
    }
}
