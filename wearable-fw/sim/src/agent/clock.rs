//! The simulated board's clock, which counts from start-up and can be advanced to simulate skew.

use std::time::Duration;

use host::Clock;
use protocol::time::Monotonic;

/// A monotonic clock with an adjustable offset.
#[derive(Debug, Clone, Copy)]
pub(super) struct BoardClock {
    clock: Clock,
    ahead: Duration,
}

impl BoardClock {
    pub(super) fn start() -> Self {
        Self { clock: Clock::start(), ahead: Duration::ZERO }
    }

    pub(super) fn now(&self) -> Monotonic {
        self.clock.now().mono + self.ahead
    }

    /// Moves the clock forward.
    pub(super) fn jump(&mut self, by: Duration) {
        self.ahead = self.ahead.saturating_add(by);
    }

    /// Returns the time remaining until `then`.
    pub(super) fn until(&self, then: Monotonic) -> Duration {
        then.since(self.now())
    }
}
