//! The continuous baseline of the optical pulse, which shows breathing whatever the rate and rhythm of the beats.
//!
//! Beats sample the breathing, so a rate `seen` in them may be an alias of any multiple of the pulse rate plus or minus
//! `seen`. The real rate has the strongest spectral line in the baseline.
#![expect(clippy::indexing_slicing, reason = "positions are bounded by constant lengths")]

use super::super::filter::Resampler;
use super::rhythm::{RATE_HZ, Trace};

const LENGTH: usize = 24 * RATE_HZ;
/// In an irregular rhythm, changes are averaged over 1.5 s to suppress the scatter of the beats.
pub(super) const SPAN: usize = 6;
/// The seen rate and five that alias to it.
const CANDIDATES: usize = 6;
/// Half the sample rate, in tenths per minute.
const FASTEST: i32 = 1200;
/// Half the width of a line, in tenths per minute.
const RESOLUTION: i32 = 50;
/// Ordinary amplitude modulation (up to 25 %) has sidebands below this part of the pulse's power.
const SIDEBAND_PART: i32 = 64;

/// The strongest of the candidate rates.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    /// Tenths per minute.
    pub(super) rate: i32,
    /// Its power over that of the next candidate or of an ordinary sideband, in tenths.
    pub(super) lead: i32,
    /// The same, with the seen rate as the only other candidate.
    pub(super) over_seen: i32,
}

/// The absorbance at 4 Hz.
#[derive(Clone, Debug)]
pub(super) struct Baseline {
    resampler: Resampler,
    /// The low 16 bits of each value in Q16, newest last: only differences count.
    values: [i16; LENGTH],
    /// Running means of the power of each candidate, then of the pulse.
    powers: [i32; CANDIDATES + 1],
    /// The rate that they belong to.
    seen: i32,
}

impl Baseline {
    pub(super) const fn new() -> Self {
        Self { resampler: Resampler::new(25, 4), values: [0; LENGTH], powers: [0; CANDIDATES + 1], seen: 0 }
    }

    /// One sample at 25 Hz, averaged over 0.24 s so that the pulse's harmonics do not alias.
    #[expect(clippy::cast_possible_truncation, reason = "only the low bits are kept")]
    pub(super) fn push(&mut self, absorbance: i32) {
        if let Some([value, _]) = self.resampler.push([absorbance.unsigned_abs() >> 6, 0]) {
            self.values.copy_within(1.., 0);
            self.values[LENGTH - 1] = (value >> 2) as i16;
        }
    }

    pub(super) const fn forget_lines(&mut self) {
        self.powers = [0; CANDIDATES + 1];
    }

    /// Changes in Q20 over at most the newest `len` values, smoothed over 0.75 s to suppress the pulse.
    #[expect(clippy::cast_possible_truncation, reason = "the span is small")]
    pub(super) fn changes(&self, len: usize) -> Option<Trace> {
        let values = &self.values[LENGTH.saturating_sub(len)..];
        Trace::new(values.len() - 2 - SPAN, &|first| {
            (first..first + 3).map(|at| i32::from(values[at + SPAN].wrapping_sub(values[at]))).sum::<i32>()
                * 16
                / (3 * SPAN as i32)
        })
    }

    /// The likeliest origin of `seen`, over at most the newest `len` values. Rates are in tenths per minute.
    #[expect(clippy::cast_possible_truncation, reason = "a power is below 2^39")]
    pub(super) fn strongest(&mut self, seen: i32, pulse: i32, len: usize) -> Option<Line> {
        let values = &self.values[LENGTH.saturating_sub(len)..];
        let trace = Trace::new(values.len(), &|at| values[at].wrapping_sub(values[0]).into())?;
        if (core::mem::replace(&mut self.seen, seen) - seen).abs() > RESOLUTION {
            self.forget_lines();
        }
        let power = trace.power();
        let rates =
            [seen, pulse - seen, pulse + seen, 2 * pulse - seen, 2 * pulse + seen, 3 * pulse - seen, pulse];
        for (mean, tenths) in self.powers.iter_mut().zip(&rates) {
            let rate = (tenths + 5) / 10;
            // Approximates the inverse of what the two averages take from fast rates.
            let gain = 8 + rate.clamp(0, 140).pow(3) / 50_000;
            *mean += ((power(rate.unsigned_abs() as usize) >> 16) as i32 * gain - *mean) / 4;
        }
        let powers = &self.powers;
        let (mut best, mut rival) = (0, 0);
        for at in (1..CANDIDATES).filter(|at| rates[*at] <= FASTEST) {
            rival = rival.max(powers[at].min(powers[best]));
            if powers[at] > powers[best] {
                best = at;
            }
        }
        let over = |other: i32| powers[best] / (other.max(powers[CANDIDATES] / SIDEBAND_PART) / 10 + 1);
        // A sensor that removes the baseline leaves only sidebands, and the second harmonic has the same one.
        let is_sideband = best == 1
            && powers[0] < powers[1] / 256
            && powers[3] > powers[1] / 8
            && rates[3] <= FASTEST * 5 / 4;
        Some(if is_sideband {
            Line { rate: seen, lead: 10, over_seen: 10 }
        } else {
            Line { rate: rates[best], lead: over(rival), over_seen: over(powers[0]) }
        })
    }
}
