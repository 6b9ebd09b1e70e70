//! Alarm delays (debouncing), which reduce false alarms, nuisance alarms and thus alarm fatigue. They accumulate the
//! time spent in an abnormal state, so one normal reading never resets a delay.

use std::time::Duration;

use protocol::time::Monotonic;

/// Longest time for which a bad reading counts when the next reading is good.
const CARRY_MS: u32 = 5_000;

/// A leaky integrator: bad time fills it, and good time drains it `SLOWER` times more slowly. With the default, a state that
/// is bad for more than a third of the time eventually reaches any delay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Dwell<const SLOWER: u32 = 2> {
    level_ms: u32,
    was_bad: bool,
}

impl<const SLOWER: u32> Dwell<SLOWER> {
    /// Adds a reading taken `elapsed` after the previous one. Returns whether it is bad and `delay` has been reached.
    pub(crate) fn add(&mut self, is_bad: bool, elapsed: Duration, delay: Duration) -> bool {
        if !is_bad && self.is_empty() {
            return false;
        }
        let [elapsed, delay] =
            [elapsed, delay].map(|time| u32::try_from(time.as_millis()).unwrap_or(u32::MAX));
        let bad = match (std::mem::replace(&mut self.was_bad, is_bad), is_bad) {
            (true, true) => elapsed,
            (true, false) => elapsed.min(CARRY_MS),
            (false, _) => 0,
        };
        let filled = self.level_ms.saturating_add(bad).min(delay.saturating_add(delay.min(CARRY_MS)));
        self.level_ms = filled.saturating_sub((elapsed - bad) / SLOWER);
        is_bad && self.level_ms >= delay
    }

    /// Halves the accumulated time when an alarm clears, so that one bad reading does not raise it again.
    pub(crate) const fn halve(&mut self) {
        self.level_ms /= 2;
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.level_ms == 0 && !self.was_bad
    }
}

/// A [`Dwell`] that remembers the time of its last reading.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Timer<const SLOWER: u32 = 2> {
    pub(crate) dwell: Dwell<SLOWER>,
    last: Option<Monotonic>,
}

impl<const SLOWER: u32> Timer<SLOWER> {
    /// Adds a reading taken at `now`; see [`Dwell::add`].
    pub(crate) fn add(&mut self, is_bad: bool, now: Monotonic, delay: Duration) -> bool {
        let elapsed = self.last.replace(now).map_or(Duration::ZERO, |last| now.since(last));
        self.dwell.add(is_bad, elapsed, delay)
    }

    /// Whether the last reading was bad.
    pub(crate) const fn is_bad(&self) -> bool {
        self.dwell.was_bad
    }

    /// Pauses the timer: the time until the next reading counts as neither good nor bad.
    pub(crate) const fn pause(&mut self) {
        self.last = None;
    }

    /// Raises the accumulated time to at least `least`, and returns it.
    pub(crate) fn at_least(&mut self, least: Duration) -> Duration {
        self.dwell.level_ms = self.dwell.level_ms.max(least.as_millis().try_into().unwrap_or(u32::MAX));
        Duration::from_millis(self.dwell.level_ms.into())
    }
}
