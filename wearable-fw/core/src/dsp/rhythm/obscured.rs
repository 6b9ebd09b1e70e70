//! Detects a cardiac arrest hidden under large slow waves, such as those of chest compressions.
//!
//! Such waves defeat the beat detector, but hardly add to the second difference of the trace. A QRS complex still
//! stands out there, so many seconds without a peak in it show that the beats have stopped.

use super::{HZ, trace::Trace};

/// A second is smooth if its largest second difference is below this many times the mean.
const CREST_FACTOR: u32 = 6;
/// The ratio of summed amplitude to summed slope for a 5 Hz sine. A faster trace may be muscle noise, which hides QRS
/// peaks.
const SLOW: u32 = 3;
/// How many of the last 32 seconds must lack a sharp peak to suggest a cardiac arrest. Defibrillation and electrode
/// artefacts may add peaks to the others.
const SUSPECT: u32 = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Obscured {
    /// One bit per second, set if the ECG had no sharp peak. The newest is bit 0.
    smooth: u32,
    pub(super) suggests_arrest: bool,
}

impl Obscured {
    /// Records a trusted beat by removing the last two seconds from the evidence for an arrest. Beats are confirmed 1.5
    /// s late, and a wide one may have no sharp peak.
    pub(super) const fn push_beat(&mut self) {
        self.smooth &= !0b11;
    }

    /// Checks the last second of ECG for sharp peaks. Called when there is neither a normal beat nor a pulse.
    pub(super) fn step(&mut self, trace: &Trace, is_unreadable: bool) {
        self.smooth = self.smooth << 1 | u32::from(is_smooth(trace));
        self.suggests_arrest = is_unreadable && self.smooth.count_ones() >= SUSPECT;
    }
}

fn is_smooth(trace: &Trace) -> bool {
    let [mut area, mut path, mut bends, mut sharpest] = [0; 4];
    for age in 0..HZ {
        let value = trace.at(age + 1);
        let slope = trace.at(age) - value;
        let bend = (slope - value + trace.at(age + 2)).unsigned_abs();
        area += value.unsigned_abs();
        path += slope.unsigned_abs();
        (bends, sharpest) = (bends + bend, bend.max(sharpest));
    }
    area > SLOW * path && sharpest * HZ < CREST_FACTOR * bends
}
