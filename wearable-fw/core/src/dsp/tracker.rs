//! Tracks the pulse rate during movement with a probability distribution (the belief) over rates.
//!
//! Each second, the accelerometer's normalised amplitude spectrum is subtracted from those of both wavelengths
//! (spectral subtraction, Boll 1979). The result is the likelihood in a forward filter (Rabiner 1989) that allows a
//! drift of about 3 /min per second. Every rate retains a small probability, so a lost pulse can be reacquired.
//!
//! The filter alone would follow artefacts. A rate is therefore reported only if, over several seconds, its peak is
//! separate from the movement's peaks and prominent in the residual spectrum. It must also not be a harmonic of a slow
//! pulse whose fundamental is hidden by the band-pass or by movement.
#![expect(
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "loops over spectrum bins have constant bounds; probabilities sum to at most `ONE`, and products are rescaled before casting"
)]

use super::filter::sqrt;
use super::spectrum::{BINS, FIRST, Spectrum, tenths};

/// Fixed-point 1.0: the total probability over all rates.
const ONE: u32 = 1 << 20;
/// Bins either side that count as the same rate: 8.8 /min, the half width of a spectral line.
const NEAR: usize = 3;

/// Movement power below this level (-10 dB from its peak) is ignored.
const MOVEMENT_FLOOR: u32 = 0xffff / 10;
/// Minimum percentage of PPG power at the pulse rate, outside the movement's peaks. In recordings of running, artefacts
/// alone (the pulse replaced by functions of the acceleration) give 0 to 2, and real pulses 5 to 40.
const CLEAR_PERCENT: i32 = 5;
/// Minimum percentage of the power left after removing movement that must be at the pulse rate. A flat spectrum gives
/// 10, and noise peaks rarely reach 30.
const LONE_PERCENT: i32 = 30;
/// Minimum probability, in percent, for reporting a rate.
const MIN_PROBABILITY_PERCENT: i32 = 60;
/// If a slower pulse's harmonics reach this percentage of the tracked peak's power, the tracked rate may itself be a
/// harmonic.
const HARMONICS_PERCENT: i32 = 6;
/// A rate below this (in 0.1 /min) is reported even if it may be a harmonic, because it already indicates a slow pulse.
const SLOW: u64 = 495;
/// Up to bin `UNRESOLVED` (67 /min), a slower pulse's harmonics may be too close together to resolve. Up to
/// `LAST_HARMONIC` (97 /min), a harmonic may be stronger than the pulse itself.
const UNRESOLVED: usize = 13;
const LAST_HARMONIC: usize = 23;

/// The probability distribution over pulse rates, and the evidence for the most likely one.
#[derive(Clone, Debug)]
pub(super) struct Tracker {
    belief: [u32; BINS],
    /// The most likely bin. `clear` and `lone` are its shares of the total and residual power, averaged over about 8 s
    /// (percent, Q8).
    best: usize,
    clear: i32,
    lone: i32,
    /// The result of [`harmonics`], averaged over about 8 s.
    harmonics: i32,
}

/// The most likely pulse rate and its confidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Estimate {
    /// The rate in tenths per minute.
    pub(super) tenths: u64,
    /// Confidence in percent: the lower of the rate's probability and its share of the residual power.
    pub(super) percent: i32,
}

impl Tracker {
    pub(super) const fn new() -> Self {
        Self { belief: [ONE / BINS as u32; BINS], best: 0, clear: 0, lone: 0, harmonics: 0 }
    }

    /// Updates the tracker with the latest second's spectra.
    pub(super) fn step(&mut self, lights: &[Spectrum; 2], movement: &Spectrum) {
        let (lights, movement) = (lights.each_ref().map(relative), relative(movement));
        let rests = lights.map(|light| residual(&light, &movement));
        self.update(&likelihood(&lights, &rests));
        let best = self.best();
        if best.abs_diff(self.best) > NEAR {
            // The best rate has jumped, so discard the evidence collected for the previous one.
            (self.clear, self.lone, self.harmonics) = (0, 0, 0);
        }
        self.best = best;
        let near = near(best);
        let [mut clear, mut lone, mut others] = [0; 3];
        for (light, rest) in lights.iter().zip(&rests) {
            let stands =
                near.clone().filter(|bin| movement[*bin] < MOVEMENT_FLOOR).map(|bin| light[bin]).sum::<u32>();
            clear += share(stands, light) / 2;
            lone += share(rest[near.clone()].iter().sum(), rest) / 2;
            others += harmonics(light, &movement, best) / 2;
        }
        self.clear += (clear - self.clear) / 8;
        self.lone += (lone - self.lone) / 8;
        self.harmonics += (others - self.harmonics) / 8;
    }

    fn update(&mut self, likelihood: &[u32; BINS]) {
        let predicted = self.drifted();
        let mut sum = 0;
        for (belief, (predicted, likelihood)) in
            self.belief.iter_mut().zip(predicted.into_iter().zip(likelihood))
        {
            *belief = ((u64::from(predicted) * u64::from(*likelihood)) >> 14) as u32;
            sum += *belief;
        }
        let share = (u64::from(ONE) << 24) / u64::from(sum.max(1));
        for belief in &mut self.belief {
            *belief = ((u64::from(*belief) * share) >> 24) as u32;
        }
    }

    /// Predicts the rate distribution one second ahead: it spreads exponentially (3/8 per bin), plus a uniform floor of
    /// 1/1000.
    fn drifted(&self) -> [u32; BINS] {
        let mut drifted = self.belief;
        let mut carried = 0;
        for bin in 0..BINS {
            drifted[bin] += carried;
            carried = (carried + self.belief[bin]) * 3 / 8;
        }
        carried = 0;
        for bin in (0..BINS).rev() {
            drifted[bin] += carried + ONE / 1024 / BINS as u32;
            carried = (carried + self.belief[bin]) * 3 / 8;
        }
        drifted
    }

    /// Returns the pulse rate if its probability and spectral evidence are sufficient.
    pub(super) fn estimate(&self) -> Option<Estimate> {
        let near = near(self.best);
        let belief = &self.belief[near.clone()];
        let weighted =
            belief.iter().zip(near.start as u64..).map(|(belief, bin)| u64::from(*belief) * bin).sum::<u64>();
        let mass = u64::from(belief.iter().sum::<u32>()).max(1);
        let believed = (mass * 100 / u64::from(ONE)) as i32;
        let (clear, lone) = (self.clear >> 8, self.lone >> 8);
        let tenths = tenths(weighted * 256 / mass);
        let hides_slow_pulse = tenths >= SLOW && self.harmonics >> 8 >= HARMONICS_PERCENT;
        (believed >= MIN_PROBABILITY_PERCENT
            && clear >= CLEAR_PERCENT
            && lone >= LONE_PERCENT
            && !hides_slow_pulse)
            .then(|| Estimate { tenths, percent: believed.min(lone) })
    }

    fn best(&self) -> usize {
        (0..BINS).max_by_key(|bin| self.belief[near(*bin)].iter().sum::<u32>()).unwrap_or(0)
    }
}

/// Returns the power at frequencies that only a pulse slower than `best` would produce, in percent (Q8) of the power at
/// `best`, capped at 25.
fn harmonics(light: &[u32; BINS], movement: &[u32; BINS], best: usize) -> i32 {
    if best > LAST_HARMONIC {
        return 0;
    }
    let bin = |twelfths: usize| ((best + FIRST) * twelfths + 6) / 12 - FIRST;
    let at = |twelfths| light[bin(twelfths)];
    let unexplained = |twelfths| if movement[bin(twelfths)] < 0x8000 { at(twelfths) } else { 0 };
    let power = if best <= UNRESOLVED {
        unexplained(18).max(unexplained(21))
    } else {
        // Measure the harmonics of a half and a third of the rate against the noise between them.
        let half = unexplained(18).saturating_sub(at(15).midpoint(at(21)));
        let third = at(8).min(at(16)).min(4 * at(20)).saturating_sub(3 * at(18));
        half.max(third)
    };
    (power * 25_600 / (light[best] + 1)).min(25 << 8).cast_signed()
}

fn near(bin: usize) -> core::ops::Range<usize> {
    bin.saturating_sub(NEAR)..BINS.min(bin + NEAR + 1)
}

/// Returns the PPG power spectrum left after subtracting the movement's normalised amplitudes.
fn residual(light: &[u32; BINS], movement: &[u32; BINS]) -> [u32; BINS] {
    core::array::from_fn(|bin| subtract_amplitudes(light[bin], movement[bin]))
}

/// Returns the likelihood of each rate given the spectra with movement removed, in Q14 (at most 1.25).
fn likelihood(lights: &[[u32; BINS]; 2], rests: &[[u32; BINS]; 2]) -> [u32; BINS] {
    // Normalising by peak height matches the amplitudes only roughly, so always retain 1/12 of the original power.
    let stays = |light: usize, bin: usize| rests[light][bin].max(lights[light][bin] / 12);
    let powers: [u32; BINS] = core::array::from_fn(|bin| stays(0, bin) + stays(1, bin));
    let greatest = powers.iter().copied().max().unwrap_or(0).max(1);
    powers.map(|power| (power << 14) / greatest + (1 << 12))
}

/// Returns `part` as a percentage (Q8) of the total power.
fn share(part: u32, powers: &[u32; BINS]) -> i32 {
    (u64::from(part) * 25_600 / u64::from(powers.iter().sum::<u32>().max(1))) as i32
}

/// Subtracts two powers as amplitudes, and returns the remaining power or 0.
const fn subtract_amplitudes(light: u32, movement: u32) -> u32 {
    if light <= movement {
        0
    } else {
        light + movement - 2 * sqrt((light * movement) as i64).cast_unsigned() as u32
    }
}

/// Normalises a spectrum to its peak, in Q16 (below 2^16).
fn relative(spectrum: &Spectrum) -> [u32; BINS] {
    let greatest = spectrum.iter().copied().max().unwrap_or(0);
    let shift = (u32::BITS - greatest.leading_zeros()).saturating_sub(16);
    let greatest = (greatest >> shift).max(1);
    spectrum.map(|power| ((power >> shift) * 0xffff) / greatest)
}
