//! Agonal rhythm: low, wide deflections on a resting baseline, without a pulse. It is reported as asystole.
//!
//! One such deflection resembles a cycle of slow fibrillation, but fibrillation does not rest between its cycles.

use super::{HZ, trace::Trace};

/// Ticks examined each second.
const WINDOW: u32 = 5 * HZ / 2;
/// The range of a deflection's steepest slope, in microvolts per tick. A steeper one is a QRS complex or an artefact. A
/// flatter trace is no evidence either way, because it may be fine fibrillation.
const FLAT: u32 = 50;
const STEEP: u32 = 120;
/// The trace rests if its slope stays below 1/3 of the steepest for more than `REST` ticks, which is longer than any
/// cycle of fibrillation.
const REST_PART: u32 = 3;
const REST: u32 = 60;
/// The ratio of summed amplitude to summed slope for a 4 Hz sine. Narrow complexes have less.
const WIDE: u32 = 4;
/// Net agonal seconds before asystole is reported. Any other activity subtracts `PENALTY` each second.
const CONFIRMED: u8 = 7;
const PENALTY: u8 = 2;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Agonal {
    seconds: u8,
    /// Stays set until `seconds` is back at zero.
    pub(super) is_reported: bool,
}

impl Agonal {
    /// Evaluates the trace once a second. Returns `true` if it rules out fibrillation.
    pub(super) fn step(&mut self, trace: &Trace) -> bool {
        let [mut area, mut path, mut steepest, mut rest] = [0; 4];
        for age in 0..WINDOW {
            let slope = trace.slope(age);
            (area, path, steepest) = (area + trace.at(age).unsigned_abs(), path + slope, slope.max(steepest));
        }
        if steepest < FLAT {
            return false;
        }
        if steepest < STEEP && area > WIDE * path {
            for age in 0..WINDOW {
                rest = if REST_PART * trace.slope(age) < steepest { rest + 1 } else { 0 };
                if rest > REST {
                    self.seconds = CONFIRMED.min(self.seconds + 1);
                    self.is_reported |= self.seconds == CONFIRMED;
                    return self.is_reported;
                }
            }
        }
        self.seconds = self.seconds.saturating_sub(PENALTY);
        self.is_reported &= self.seconds > 0;
        false
    }
}
