//! Ventricular fibrillation, flutter and fast tachycardia: an ECG that oscillates without resting between complexes.
//!
//! Needs no beats. Two measures, both independent of amplitude and polarity, are added for each second: the leakage of a
//! filter that cancels a sine of the mean frequency (Kuo and Dillman 1978, Computers in Cardiology 5:347), and the share of
//! time in which the trace is flat compared with its steepest slope.

use core::ops::RangeInclusive;

use super::{HZ, trace::Trace};

/// The sum of both measures, in percent, below which a second counts towards an oscillation.
const THRESHOLD: i32 = 100;
/// The most that one second adds to the evidence, or takes from it.
const STEP: i32 = 25;
/// Evidence that confirms an oscillation: four clear seconds.
const CONFIRMED: i32 = 4 * STEP;
/// Half periods in ticks: 10 to 2.3 Hz.
const HALF_PERIODS: RangeInclusive<u32> = 5..=22;
/// Smaller peaks (microvolts) are asystole.
const SMALLEST: u32 = 50;
/// A slope below one part in this many of the steepest is flat.
const FLAT_PART: u32 = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Oscillation {
    evidence: i32,
    is_confirmed: bool,
}

impl Oscillation {
    /// Evaluates the last second. A pulse that `contradicts` prevents a finding but never ends one, because chest
    /// compressions produce a pulse too.
    pub(super) fn step(&mut self, trace: &Trace, contradicts: bool) {
        let step = organisation(trace).map_or(-STEP, |sum| (THRESHOLD - sum).clamp(-STEP, STEP));
        self.evidence = (self.evidence + step).clamp(0, CONFIRMED + STEP);
        self.is_confirmed =
            if self.is_confirmed { self.evidence > 0 } else { self.evidence >= CONFIRMED && !contradicts };
    }

    pub(super) const fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }
}

/// Leakage plus flat time of the last second, in percent; `None` if it is too small, slow or fast for fibrillation.
fn organisation(trace: &Trace) -> Option<i32> {
    let [mut area, mut path, mut peak, mut steepest] = [0; 4];
    for age in 0..HZ {
        let (size, slope) = (trace.at(age).unsigned_abs(), trace.slope(age));
        (area, path, peak, steepest) = (area + size, path + slope, size.max(peak), slope.max(steepest));
    }
    // For a sine, area over path is the half period over pi.
    let half_period = (area * 22 / 7 + path / 2).checked_div(path)?;
    if peak < SMALLEST || !HALF_PERIODS.contains(&half_period) {
        return None;
    }
    let (mut leaked, mut flat) = (0, 0);
    for age in 0..HZ {
        let earlier = trace.at(age + half_period);
        leaked += (trace.at(age) + earlier).unsigned_abs();
        area += earlier.unsigned_abs();
        flat += u32::from(trace.slope(age) * FLAT_PART < steepest);
    }
    Some((100 * leaked / area + 100 * flat / HZ).cast_signed())
}
