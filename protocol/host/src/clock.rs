//! The only module that reads the system clocks.

use std::{
    fmt::Debug,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use protocol::time::{Monotonic, Now, UnixMillis};
use rustix::time::{ClockId, clock_gettime};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::SystemTimeSource as Machine;

/// The clock for elapsed time. It keeps running during suspend, so that data ages correctly while the machine sleeps.
const ELAPSED_CLOCK: ClockId = ClockId::Boottime;

/// Where a [`Clock`] reads the time: this machine, or a simulation.
pub trait TimeSource: Debug + Sync {
    /// Returns the monotonic time since an arbitrary fixed point.
    fn age(&self) -> Duration;
    /// Returns the wall-clock time, which may be inaccurate.
    fn wall(&self) -> UnixMillis;
}

/// The time source backed by the real system clocks.
#[derive(Debug)]
pub struct SystemTimeSource;

impl TimeSource for SystemTimeSource {
    fn age(&self) -> Duration {
        Duration::try_from(clock_gettime(ELAPSED_CLOCK)).unwrap_or_default()
    }

    #[expect(clippy::disallowed_methods, reason = "this is the only place that may read the system clock")]
    fn wall(&self) -> UnixMillis {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnixMillis(u64::try_from(wall.as_millis()).unwrap_or(u64::MAX))
    }
}

/// A wall clock and a monotonic clock. Copies share the same monotonic origin.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    source: &'static dyn TimeSource,
    start: Duration,
}

impl Clock {
    /// Creates a clock that reads the system clocks, with monotonic time starting now.
    #[must_use]
    pub fn start() -> Self {
        Self::start_by(&SystemTimeSource)
    }

    /// Starts a clock that reads a custom time source, such as a simulation.
    #[must_use]
    pub fn start_by(source: &'static dyn TimeSource) -> Self {
        Self { source, start: source.age() }
    }

    /// Returns the current wall-clock and monotonic times.
    #[must_use]
    pub fn now(&self) -> Now {
        let mono = Monotonic(u64::try_from(self.elapsed().as_millis()).unwrap_or(u64::MAX));
        Now { wall: self.source.wall(), mono }
    }

    /// Returns the time since the clock started, at full precision for measurements.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.source.age().saturating_sub(self.start)
    }
}
