//! What is played of the shipped recordings unless a scenario says which part: a patient who is well.
//!
//! Owns the undisturbed stretches and the synthetic breathing. Played whole, the ECG has an electrode that saturates ("no beat"
//! at 3:33) and rates above 120 /min; the pulse wave has movement, and shows breathing in a sixth of its seconds, some of
//! them at a false 7 /min. Each stretch ends at the place of a beat at which it begins, so that its seam is none.

use std::ops::Range;

/// Samples of the shipped ECG, 1:01 to 3:06: 75 to 114 /min, ventricular beats among them.
pub(super) const ECG: Range<u64> = 21_971..66_893;
/// Samples of the shipped pulse wave, 0:21 to 2:15.
pub(super) const PPG: Range<u64> = 2_110..13_521;

/// By how much a breath changes the height of the pulse, percent, and its baseline, recorded units (a pulse has about 700). The
/// recording's sensor has filtered most of both away; with half of this the firmware withholds every fourth rate.
const HEIGHT: i32 = 15;
const BASELINE: i32 = 90;
/// Parts of half a breath, and of its depth.
const PARTS: i32 = 1_000;

/// Even breaths, put into a pulse wave for the firmware to find. Synthetic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Breathing {
    per_minute: u64,
}

impl Breathing {
    /// 14 to 18 a minute.
    pub(super) const fn of(seed: u64) -> Self {
        Self { per_minute: 14 + seed % 5 }
    }

    /// Changes the amplitudes of one second.
    pub(super) fn shape(self, second: u32, amplitudes: &mut [i32]) {
        let rate = amplitudes.len() as u64;
        let whole = 2 * u64::from(PARTS.unsigned_abs());
        for (sample, amplitude) in (u64::from(second) * rate..).zip(amplitudes) {
            let phase = i32::try_from(sample * self.per_minute * whole / (60 * rate) % whole).unwrap_or(0);
            // Two parabolas are near enough to a sine, and the same bytes everywhere.
            let depth = 4 * (PARTS - phase) * (PARTS - (PARTS - phase).abs()) / PARTS;
            *amplitude += (*amplitude * HEIGHT / 100 + BASELINE) * depth / PARTS;
        }
    }
}
