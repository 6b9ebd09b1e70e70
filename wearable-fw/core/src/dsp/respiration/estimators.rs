//! Three independent respiratory rate estimators for a 4 Hz trace. `modulation` and `impedance` combine their results.
//!
//! - autocorrelation: the first maximum close to the highest (Schrumpf 2016, doi 10.1515/cdbme-2016-0054)
//! - spectrum: the highest power (Karlen 2013, doi 10.1109/TBME.2013.2246160)
//! - breath counting: "count-orig" (Schaefer & Kratky 2008, doi 10.1007/s10439-007-9428-1)
#![expect(
    clippy::indexing_slicing,
    reason = "lags and indices stay within the trace, and phase indices wrap at the lookup table's length"
)]
#![expect(
    clippy::cast_possible_truncation,
    reason = "samples are limited to 12 bits, so a sum of 192 products fits in an i32"
)]

use core::ops::RangeInclusive;

use super::super::filter::{sort, sqrt};
use super::super::{Quality, Rate};

/// Sample rate of a respiration trace: the Nyquist rate for 1 Hz breathing, doubled to allow breath counting.
pub(super) const RATE_HZ: usize = 4;
/// Maximum trace length in samples (48 s).
pub(super) const LONGEST: usize = 48 * RATE_HZ;
/// The range that all three estimators measure, in breaths per minute.
pub(super) const BREATHS: RangeInclusive<usize> = 5..=60;

/// Shortest trace that gives a rate, 22 s.
pub(super) const SHORTEST: usize = 22 * RATE_HZ;

/// The quality assigned to a rate outside the range in which several estimators can confirm it.
pub(super) const UNCONFIRMED: Quality = Quality(30);

/// Clamps a respiratory rate between the lowest of [`BREATHS`] and half the trace's sample rate.
pub(super) fn rate(tenths: i32) -> Rate {
    Rate::clamped(u64::try_from(tenths).unwrap_or(0), 50..=1200)
}

/// Tolerance for comparing rates, in tenths per minute: the resolution of a 48 s window.
const AGREEMENT: i32 = 25;

/// Whether two rates in tenths per minute are the same within [`AGREEMENT`].
pub(super) const fn agree(one: i32, other: i32) -> bool {
    -AGREEMENT <= one - other && one - other <= AGREEMENT
}

/// Divides, treating a divisor below 1 as 1. This avoids panic code, which saves flash.
pub(super) const fn ratio(dividend: i32, divisor: i32) -> i32 {
    if divisor > 0 { dividend / divisor } else { dividend }
}

/// The period is the first autocorrelation peak that reaches this percentage of the highest. Later peaks are its
/// multiples.
const FIRST_MAXIMUM_PERCENT: i32 = 80;
/// Values beyond this many mean deviations are clipped as artefacts. A sine reaches 1.6.
const CUT: i64 = 3;
const SCALE: i32 = 2047;

/// A zero-mean respiration trace, normalised so that the clipping limit equals `SCALE`.
#[derive(Clone, Debug)]
pub(super) struct Trace {
    values: [i32; LONGEST],
    len: usize,
    deviation: i64,
}

impl Trace {
    /// Builds a trace from the first `len` values of `sample` (8 to [`LONGEST`]). Returns `None` if the signal is flat.
    // Not generic: a copy for each caller costs flash.
    pub(super) fn new(len: usize, sample: &dyn Fn(usize) -> i32) -> Option<Self> {
        let mut values = [0; LONGEST];
        for (at, value) in values.get_mut(..len)?.iter_mut().enumerate() {
            *value = sample(at);
        }
        let samples = values[..len].iter().copied().map(i64::from);
        let count = i64::try_from(len).ok().filter(|count| *count >= 8)?;
        let mean = samples.clone().sum::<i64>() / count;
        let deviation = samples.map(|value| (value - mean).abs()).sum::<i64>() / count;
        // Reduce the clipping limit to 20 bits, so that the division fits in 32 bits.
        let cut = CUT * deviation;
        let shift = (44 - cut.leading_zeros() as i32).max(0);
        let unit = (cut >> shift) as i32;
        if unit <= 0 {
            return None;
        }
        for value in &mut values[..len] {
            *value = ((i64::from(*value) - mean).min(cut).max(-cut) >> shift) as i32 * SCALE / unit;
        }
        Some(Self { values, len, deviation })
    }

    /// Mean deviation in the unit of the samples.
    pub(super) const fn deviation(&self) -> i64 {
        self.deviation
    }

    fn values(&self) -> &[i32] {
        &self.values[..self.len]
    }

    /// Estimates the rate by autocorrelation, up to `fastest` breaths per minute. Returns it in tenths per minute, with
    /// the correlation per mille.
    pub(super) fn period(&self, fastest: usize) -> Option<(i32, i32)> {
        const LAGS: usize = 60 * RATE_HZ / *BREATHS.start() + 2;
        let shortest = (60 * RATE_HZ).div_ceil(fastest.max(1)).max(2);
        let last = LAGS.min(self.len / 2);
        let values = self.values();
        let product =
            |left: &[i32], right: &[i32]| -> i32 { left.iter().zip(right).map(|(l, r)| l * r).sum() };
        // The energies of the two overlapping parts of the trace at the current lag.
        let mut energies = [product(values, values); 2];
        let mut correlations = [0; LAGS];
        for lag in 1..last {
            energies[0] -= values[lag - 1] * values[lag - 1];
            energies[1] -= values[self.len - lag] * values[self.len - lag];
            if lag >= shortest - 1 {
                let scale = sqrt(i64::from(energies[0]) * i64::from(energies[1]));
                correlations[lag] = (i64::from(product(&values[lag..], values)) * 1000 / scale.max(1)) as i32;
            }
        }
        // Scanning from the longest lag down needs only a running maximum, because any higher peak replaces the
        // choice.
        let (mut greatest, mut first) = (1, None);
        for lag in (shortest..last.saturating_sub(1)).rev() {
            let top = correlations[lag];
            if correlations[lag - 1] < top
                && top >= correlations[lag + 1]
                && top * 100 >= greatest * FIRST_MAXIMUM_PERCENT
            {
                (greatest, first) = (greatest.max(top), Some(lag));
            }
        }
        let lag = first?;
        let period = vertex(lag, &correlations);
        Some((ratio(60 * 10 * 256 * RATE_HZ as i32, period), correlations[lag]))
    }

    /// Rate in tenths per minute by counting breaths: maxima above a fifth of their third quartile, with the trace
    /// below its mean between them.
    pub(super) fn counted(&self) -> Option<Count> {
        // Returns the smoothed value at local maxima and wherever it is negative, and 0 elsewhere.
        let height = |at: usize| {
            let around = &self.values[at..at + 5];
            let smooth = around[1] + around[2] + around[3];
            if around[0] < around[3] && around[1] >= around[4] { smooth } else { smooth.min(0) }
        };
        let mut heights = [0; LONGEST / 2];
        let mut maxima = 0;
        for at in 0..self.len - 4 {
            heights[maxima] = height(at);
            maxima += usize::from(heights[maxima] > 0);
        }
        let heights = &mut heights[..maxima];
        sort(heights);
        let threshold = heights.get(maxima * 3 / 4)? / 5;
        let (mut first, mut last, mut breaths, mut below) = (0, 0, 0, true);
        for at in 0..self.len - 4 {
            let height = height(at);
            if height < 0 {
                below = true;
            } else if below && height > threshold {
                below = false;
                first = if breaths == 0 { at } else { first };
                last = at;
                breaths += 1;
            }
        }
        let rate = (60 * 10 * RATE_HZ * (breaths.max(1) - 1)).checked_div(last - first)?;
        Some(Count { rate: rate as i32, silence: (self.len - 2 - last) as i32 })
    }

    /// Estimates the respiratory rate, in tenths per minute, from how often the trace crosses its mean. This also works
    /// above [`BREATHS`].
    pub(super) fn crossed(&self) -> i32 {
        let crossings = self.values().windows(2).filter(|pair| (pair[0] < 0) != (pair[1] < 0)).count();
        (crossings * 300 * RATE_HZ / (self.len - 1)) as i32
    }

    /// Share of the power at each whole rate per minute up to `fastest`, in 1/10 000.
    pub(super) fn spectrum(&self, fastest: usize) -> Spectrum {
        let power_at = self.power();
        let mut power = [0; Spectrum::LINES];
        let mut whole = 0;
        for (rate, power) in power.iter_mut().enumerate() {
            if (*BREATHS.start()..=fastest).contains(&rate) {
                *power = power_at(rate);
                whole += *power;
            }
        }
        let mut spectrum = Spectrum::new();
        for (share, power) in spectrum.shares.iter_mut().zip(&power) {
            *share = (power * 10_000 / whole.max(1)) as i16;
        }
        spectrum
    }

    /// Power as a function of the rate per minute.
    pub(super) fn power(&self) -> impl Fn(usize) -> i64 {
        // Split the trace into even and odd parts about its centre; they need only cosine and only sine terms
        // respectively.
        let half = self.len / 2;
        let mut parts = [(0, 0); LONGEST / 2];
        for (at, part) in parts.iter_mut().enumerate().take(half) {
            // (1 - u^2)^2 for u from 0 to 1 approximates a Hann window within 4 %.
            let u = ((2 * at + 1) * 128 / half) as i32;
            let bell = (65_536 - u * u) >> 6;
            let windowed = |value: i32| (((value * bell) >> 10) * bell) >> 10;
            let [after, before] = [windowed(self.values[half + at]), windowed(self.values[half - 1 - at])];
            *part = (after + before, after - before);
        }
        move |rate| {
            let mut turn = rate % TURN;
            let (mut cosine, mut sine) = (0, 0);
            for (even, odd) in &parts[..half] {
                cosine += even * i32::from(COSINES[turn]);
                sine += odd * i32::from(COSINES[(turn + TURN * 3 / 4) % TURN]);
                turn = (turn + 2 * rate) % TURN;
            }
            let square = |sum: i32| i64::from(sum >> 10) * i64::from(sum >> 10);
            square(cosine) + square(sine)
        }
    }
}

/// The result of counting breaths.
#[derive(Clone, Copy, Debug)]
pub(super) struct Count {
    /// The mean rate between the first and last breath, in tenths per minute.
    pub(super) rate: i32,
    /// Samples since the last breath.
    pub(super) silence: i32,
}

/// Power at each rate per minute.
#[derive(Clone, Debug)]
pub(super) struct Spectrum {
    shares: [i16; Self::LINES],
}

impl Spectrum {
    const LINES: usize = *BREATHS.end() + 1;

    pub(super) const fn new() -> Self {
        Self { shares: [0; Self::LINES] }
    }

    /// Blends `other` into this spectrum with weight 1/`part`.
    pub(super) fn approach(&mut self, other: &Self, part: i32) {
        for (share, other) in self.shares.iter_mut().zip(&other.shares) {
            *share += ratio((other - *share).into(), part) as i16;
        }
    }

    /// Returns the rate with the highest power, in tenths per minute.
    pub(super) fn peak(&self) -> Option<i32> {
        let (line, share) = (0..).zip(&self.shares).max_by_key(|(_, share)| **share)?;
        let inside = (BREATHS.start() + 1..*BREATHS.end()).contains(&line) && *share > 0;
        let lines: [i32; Self::LINES] = self.shares.map(i32::from);
        Some(if inside { vertex(line, &lines) } else { line as i32 * 256 } * 10 / 256)
    }

    /// Returns the share of power, in 1/10 000, within 2.5 /min of the rate `tenths`. That is the resolution of a 48 s
    /// window.
    pub(super) fn near(&self, tenths: i32) -> i32 {
        (0..)
            .zip(&self.shares)
            .filter(|(line, _)| (line * 10 - tenths).abs() <= 25)
            .map(|(_, share)| i32::from(*share))
            .sum()
    }

    /// Returns the value that [`Spectrum::near`] would have for a flat spectrum up to `fastest`.
    pub(super) fn chance(tenths: i32, fastest: usize) -> i32 {
        let (first, last) = (*BREATHS.start() as i32, fastest.min(*BREATHS.end()) as i32);
        let near = ((tenths + 25) / 10).min(last) - ((tenths - 25 + 9) / 10).max(first) + 1;
        near.max(0) * (10_000 / (last - first + 1).max(1))
    }
}

/// Position of the parabola's vertex through three values around a maximum, in 1/256.
pub(super) fn vertex(at: usize, values: &[i32]) -> i32 {
    let [before, top, after] = [values[at - 1], values[at], values[at + 1]];
    at as i32 * 256 + ratio(128 * (after - before), 2 * top - before - after)
}

/// Length of the cosine table, chosen so that a rate of `n` per minute advances `n` entries per half sample.
const TURN: usize = 2 * 60 * RATE_HZ;

/// One full cosine period in Q12.
const COSINES: [i16; TURN] = {
    // cos(2 pi / 480) in Q30; cos((n + 1) a) = 2 cos(a) cos(n a) - cos((n - 1) a).
    const STEP: i64 = 1_073_649_834;
    let mut table = [0; TURN];
    let (mut before, mut now) = (STEP, 1 << 30);
    let mut at = 0;
    while at < TURN {
        table[at] = ((now + (1 << 17)) >> 18) as i16;
        (before, now) = (now, ((STEP * now) >> 29) - before);
        at += 1;
    }
    table
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cosine_table_matches_floating_point() {
        for (at, entry) in (0..).zip(COSINES) {
            let exact = (f64::from(at) / 240.0 * std::f64::consts::PI).cos() * 4096.0;
            assert!((f64::from(entry) - exact).abs() < 1.0, "{at}: {entry} {exact}");
        }
    }
}
