//! Amplifier overload: after a large jump of the baseline, a front end may pass no beats for several seconds.

use super::HZ;

/// Time constant of the baseline, in ticks.
const BASELINE_TICKS: i32 = 512;
/// An overload is an offset of this many microvolts from the baseline for `DURATION` ticks, which no ECG wave reaches.
const JUMP: u32 = 1500;
const DURATION: u32 = HZ / 2;
/// The beat detector's delay, in ticks.
const RECENT: u32 = 3 * HZ / 2;

#[derive(Clone, Debug, Default)]
pub(super) struct Overload {
    /// The ECG baseline in microvolts, scaled by [`BASELINE_TICKS`].
    baseline: i32,
    /// Consecutive ticks with the signal more than [`JUMP`] from the baseline.
    displaced: u32,
    /// Ticks until the last overload no longer counts as recent.
    recent: u32,
}

impl Overload {
    /// Processes one ECG sample within +-1 V.
    pub(super) const fn push(&mut self, microvolt: i32, is_first: bool) {
        if is_first {
            self.baseline = microvolt * BASELINE_TICKS;
        }
        let offset = microvolt - self.baseline / BASELINE_TICKS;
        self.baseline += offset;
        self.displaced = if offset.unsigned_abs() > JUMP { self.displaced + 1 } else { 0 };
        self.recent = if self.displaced == DURATION { RECENT } else { self.recent.saturating_sub(1) };
    }

    /// Whether the baseline jumped after the beat that the detector is now confirming.
    pub(super) const fn is_recent(&self) -> bool {
        self.recent > 0
    }
}
