//! Measures breathing in the continuous PPG baseline, independently of the heart's rate and rhythm.
//!
//! Per-beat measurements sample breathing only once per heartbeat, so their rate `seen` may be an alias: the true rate
//! may be any multiple of the pulse rate plus or minus `seen`. The candidate with the strongest spectral line in the
//! baseline is taken as the true rate.
#![expect(clippy::indexing_slicing, reason = "indices stay within the fixed array lengths")]

use super::super::filter::{Resampler, sqrt};
use super::estimators::{RATE_HZ, SHORTEST, Trace, ratio, vertex};

const LENGTH: usize = 24 * RATE_HZ;
/// The number of samples (1.5 s) over which changes are averaged in an irregular heart rhythm, to suppress beat-to-beat
/// variation.
pub(super) const SPAN: usize = 6;
/// The number of candidate respiratory rates: the observed rate and five that alias to it.
const CANDIDATES: usize = 6;
/// Half the sample rate, in tenths per minute.
const FASTEST: i32 = 1200;
/// Half the width of a spectral line, in tenths per minute.
const RESOLUTION: i32 = 50;
/// The step, in tenths per minute, of the search for a spectral peak from 6 to 108 /min.
const LINE_SPACING: i32 = 30;
const LINES: core::ops::Range<i32> = 1..37;
/// The pulse's power divided by this bounds the sidebands caused by normal amplitude modulation (up to 25 %).
const SIDEBAND_PART: i32 = 64;
/// The spectral magnitude, per sample and times [`Trace::deviation`], of a sine whose amplitude is 1 in Q20.
const SPECTRAL_GAIN: i32 = 45;

/// The candidate respiratory rate with the strongest spectral line.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    /// The respiratory rate in tenths per minute.
    pub(super) rate: i32,
    /// The ratio, in tenths, of this spectral line's power to that of the next candidate or an ordinary sideband.
    pub(super) lead: i32,
    /// The ratio, in tenths, of this spectral line's power to that of the observed rate or an ordinary sideband.
    pub(super) over_seen: i32,
    /// The amplitude (Q20) of the baseline's oscillation at the observed rate, in the newest values alone.
    pub(super) depth: i32,
}

/// The recent PPG baseline: the absorbance, smoothed and resampled to 4 Hz.
#[derive(Clone, Debug)]
pub(super) struct Baseline {
    resampler: Resampler,
    /// Baseline values in Q16, newest last. The low 16 bits suffice, because only differences are used.
    values: [i16; LENGTH],
    /// The running mean spectral power at each candidate respiratory rate. The last entry is for the pulse rate.
    powers: [i32; CANDIDATES + 1],
    /// The observed rate for which `powers` was accumulated.
    seen: i32,
}

impl Baseline {
    pub(super) const fn new() -> Self {
        Self { resampler: Resampler::new(25, 4), values: [0; LENGTH], powers: [0; CANDIDATES + 1], seen: 0 }
    }

    /// Adds one 25 Hz absorbance sample, which must be averaged over 0.36 s to limit aliasing of the pulse.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "truncating to 16 bits is intended: only differences between samples are used"
    )]
    pub(super) fn push(&mut self, absorbance: i32) {
        if let Some([value, _]) = self.resampler.push([absorbance.unsigned_abs() >> 6, 0]) {
            self.values.copy_within(1.., 0);
            self.values[LENGTH - 1] = (value >> 2) as i16;
        }
    }

    pub(super) const fn forget_lines(&mut self) {
        self.powers = [0; CANDIDATES + 1];
    }

    /// Returns a trace of the baseline's changes (Q20) over up to `len` of the newest values, smoothed over 0.75 s to
    /// suppress the pulse.
    #[expect(clippy::cast_possible_truncation, reason = "`SPAN` is a small constant that fits in an i32")]
    pub(super) fn changes(&self, len: usize) -> Option<Trace> {
        let values = &self.values[LENGTH.saturating_sub(len)..];
        Trace::new(values.len() - 2 - SPAN, &|first| {
            (first..first + 3).map(|at| i32::from(values[at + SPAN].wrapping_sub(values[at]))).sum::<i32>()
                * 16
                / (3 * SPAN as i32)
        })
    }

    fn trace(&self, len: usize) -> Option<Trace> {
        let values = &self.values[LENGTH.saturating_sub(len)..];
        Trace::new(values.len(), &|at| values[at].wrapping_sub(values[0]).into())
    }

    /// Returns the rate and [`Line::lead`] of the strongest spectral line below `ceiling`, ignoring lines caused by the
    /// pulse. `amplitude` is the pulse amplitude in Q20.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "baseline samples have only 16 bits, so the cast cannot truncate"
    )]
    pub(super) fn peak(
        &self,
        amplitude: i32,
        ceiling: i32,
        is_pulse: impl Fn(i32) -> bool,
    ) -> Option<(i32, i32)> {
        let trace = self.trace(SHORTEST)?;
        let power = trace.power();
        // The power of an ordinary sideband, 5 % of the amplitude, on the scale of the trace.
        let sideband = ratio(amplitude, 3 * trace.deviation() as i32 + 1).min(30_000);
        let mut rival = sideband * sideband;
        let (mut powers, mut best, mut best_rate) = ([0; 3], 0, 0);
        for line in LINES {
            powers = [powers[1], powers[2], equalised(&power, (line + 1) * LINE_SPACING) / 64];
            let [before, top, after] = powers;
            if top <= before || top < after {
                continue;
            }
            let rate = (line - 1) * LINE_SPACING + vertex(1, &powers) * LINE_SPACING / 256;
            if rate < ceiling && !is_pulse(rate) && !is_pulse(2 * FASTEST - rate) {
                let sum = before + top + after;
                rival = rival.max(sum.min(best));
                if sum > best {
                    (best, best_rate) = (sum, rate);
                }
            }
        }
        Some((best_rate, ratio(best * 10, rival + 1)))
    }

    /// Returns the most likely true respiratory rate behind the possibly aliased rate `seen`, using at most the newest
    /// `len` values. Rates are in tenths per minute.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "spectral power is below 2^38, and baseline samples have only 16 bits"
    )]
    pub(super) fn strongest(&mut self, seen: i32, pulse: i32, len: usize) -> Option<Line> {
        let trace = self.trace(len)?;
        if (core::mem::replace(&mut self.seen, seen) - seen).abs() > RESOLUTION {
            self.forget_lines();
        }
        let power = trace.power();
        let rates =
            [seen, pulse - seen, pulse + seen, 2 * pulse - seen, 2 * pulse + seen, 3 * pulse - seen, pulse];
        for (mean, tenths) in self.powers.iter_mut().zip(&rates) {
            *mean += (equalised(&power, *tenths) - *mean) / 4;
        }
        let powers = &self.powers;
        let (mut best, mut rival) = (0, 0);
        for at in (1..CANDIDATES).filter(|at| rates[*at] <= FASTEST) {
            rival = rival.max(powers[at].min(powers[best]));
            if powers[at] > powers[best] {
                best = at;
            }
        }
        let over = |other: i32| ratio(powers[best], other.max(powers[CANDIDATES] / SIDEBAND_PART) / 10 + 1);
        // If the sensor filters out the baseline, breathing appears only as sidebands of the pulse. Recognise that
        // case by the matching sideband of the second harmonic.
        let is_sideband = best == 1
            && powers[0] < powers[1] / 256
            && powers[3] > powers[1] / 8
            && rates[3] <= FASTEST * 5 / 4;
        let magnitude = sqrt(power((seen + 5).unsigned_abs() as usize / 10)) as i32;
        let depth = ratio(magnitude, len.min(LENGTH) as i32) * trace.deviation() as i32 / SPECTRAL_GAIN;
        Some(if is_sideband {
            Line { rate: seen, lead: 10, over_seen: 10, depth }
        } else {
            Line { rate: rates[best], lead: over(rival), over_seen: over(powers[0]), depth }
        })
    }
}

/// The power at a rate in tenths per minute, corrected for the attenuation of the two averages.
#[expect(
    clippy::cast_possible_truncation,
    reason = "spectral power is below 2^38, so it fits in an i32 after the shift"
)]
fn equalised(power: &impl Fn(usize) -> i64, tenths: i32) -> i32 {
    let rate = (tenths + 5) / 10;
    let capped = rate.clamp(0, 140);
    let gain = 32 + capped * capped * capped / 17_500;
    (power(rate.unsigned_abs() as usize) >> 16) as i32 * (gain * gain / 128)
}
