//! The default excerpts of the bundled recordings, with synthetic breathing, which simulate a stable patient.
//!
//! The full ECG has electrode saturation ("no beat" at 3:33) and rates above 120 /min. The full pulse wave has motion
//! artefacts and yields a respiratory rate only a sixth of the time, sometimes a false 7 /min. Each excerpt starts and
//! ends at the same phase of a beat, so it loops seamlessly.

use std::ops::Range;

/// Sample range of the bundled ECG's default excerpt (1:01 to 3:06): 75 to 114 /min, with some ventricular beats.
pub(super) const ECG: Range<u64> = 21_971..66_893;
/// Sample range of the bundled pulse wave's default excerpt (0:21 to 2:15).
pub(super) const PPG: Range<u64> = 2_110..13_521;

/// How much breathing modulates the pulse height (percent) and baseline (recorded units; a pulse is about 700). The
/// recording's sensor filtered out most natural modulation. At half these values, the firmware withholds a quarter of
/// its respiratory rates.
const HEIGHT: i32 = 15;
const BASELINE: i32 = 90;
/// Fixed-point scale for the phase of half a breath and for its depth.
const PARTS: i32 = 1_000;

/// Regular synthetic breathing, added to a pulse wave for the firmware to detect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Breathing {
    per_minute: u64,
}

impl Breathing {
    /// Chooses a rate of 14 to 18 breaths per minute from the seed.
    pub(super) const fn of(seed: u64) -> Self {
        Self { per_minute: 14 + seed % 5 }
    }

    /// Applies the breathing modulation to one second of pulse wave.
    pub(super) fn shape(self, second: u32, amplitudes: &mut [i32]) {
        let rate = amplitudes.len() as u64;
        let whole = 2 * u64::from(PARTS.unsigned_abs());
        for (sample, amplitude) in (u64::from(second) * rate..).zip(amplitudes) {
            let phase = i32::try_from(sample * self.per_minute * whole / (60 * rate) % whole).unwrap_or(0);
            // Approximate a sine with two parabolas, which gives identical results on every platform.
            let depth = 4 * (PARTS - phase) * (PARTS - (PARTS - phase).abs()) / PARTS;
            *amplitude += (*amplitude * HEIGHT / 100 + BASELINE) * depth / PARTS;
        }
    }
}
