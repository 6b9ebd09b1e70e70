//! Tracks whether a sensor chip is working, and restarts it after a failure.

use wearable_drivers::{Drained, Fault};

use super::SensorError;
use crate::dsp::Reason;

/// A sensor that delivers no samples for this many seconds is restarted. One empty second could just be a late poll.
const QUIET_SECONDS: u8 = 2;

/// The operating state of one sensor chip.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chip {
    state: State,
    overflows: u32,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Off(SensorError),
    On { has_brought: bool, quiet_seconds: u8 },
}

/// The result of draining a sensor's FIFO.
#[derive(Clone, Copy, Debug)]
pub(super) struct FifoBatch {
    pub(super) count: usize,
    /// Whether samples were lost after this batch.
    pub(super) gap: bool,
}

impl Chip {
    pub(super) const fn new() -> Self {
        Self { state: State::Off(SensorError::Starting), overflows: 0 }
    }

    /// Starts the sensor if it is off.
    pub(super) fn start(&mut self, start: impl FnOnce() -> Result<(), Fault>) {
        if matches!(self.state, State::Off(_)) {
            self.state = match start() {
                Ok(()) => State::On { has_brought: false, quiet_seconds: 0 },
                Err(fault) => State::Off(fault.into()),
            };
        }
    }

    /// Reads one value if the sensor is on.
    pub(super) fn read<T>(&mut self, read: impl FnOnce() -> Result<T, Fault>) -> Option<T> {
        let value = self.query(read)?;
        self.state = State::On { has_brought: true, quiet_seconds: 0 };
        Some(value)
    }

    /// Drains the sensor's FIFO if it is on.
    pub(super) fn drain(&mut self, drain: impl FnOnce() -> Result<Drained, Fault>) -> FifoBatch {
        let Some(Drained { count, lost }) = self.query(drain) else {
            return FifoBatch { count: 0, gap: true };
        };
        if count > 0 || lost > 0 {
            self.state = State::On { has_brought: true, quiet_seconds: 0 };
        }
        self.overflows = self.overflows.saturating_add(u32::from(lost > 0));
        FifoBatch { count, gap: lost > 0 }
    }

    /// Advances by one second, and returns whether the sensor has just timed out.
    pub(super) const fn end_second(&mut self) -> bool {
        let State::On { quiet_seconds, .. } = &mut self.state else { return false };
        *quiet_seconds += 1;
        let is_silent = *quiet_seconds > QUIET_SECONDS;
        if is_silent {
            self.state = State::Off(SensorError::Silent);
        }
        is_silent
    }

    pub(super) const fn state(&self) -> Result<(), SensorError> {
        match self.state {
            State::On { has_brought: true, .. } => Ok(()),
            State::On { .. } => Err(SensorError::Starting),
            State::Off(error) => Err(error),
        }
    }

    /// Returns the reason to report when this sensor has no value.
    pub(super) const fn reason(&self) -> Reason {
        match self.state {
            State::On { .. } => Reason::Settling,
            State::Off(_) => Reason::NoSignal,
        }
    }

    pub(super) const fn overflows(&self) -> u32 {
        self.overflows
    }

    /// Queries the sensor if it is on. A reply does not count as a sample, so it does not reset the timeout.
    pub(super) fn query<T>(&mut self, ask: impl FnOnce() -> Result<T, Fault>) -> Option<T> {
        match self.state {
            State::On { .. } => ask().map_err(|fault| self.state = State::Off(fault.into())).ok(),
            State::Off(_) => None,
        }
    }
}
