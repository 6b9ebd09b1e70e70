//! Blood oxygen saturation and perfusion index from the red and infrared PPG.
//!
//! The input comes from [`super::optics`], and [`calibration`] maps the ratio of ratios R to a saturation. A reading
//! covers at most the last 8 s; old values are never held.
//!
//! # Method
//!
//! 1. **Slopes**: the change of ln(light) over 160 ms, about one pulse upstroke, in both wavelengths. This favours
//!    arterial blood over slow drift and venous blood (the derivative method: Webster, *Design of Pulse Oximeters*,
//!    1997, chapter 9). No filter has to settle, so one pulse gives a first value. A jump too large for a pulse, such
//!    as a change of LED current, restarts the segment.
//! 2. **Segments** of 1 s accumulate sums of squares and products. Each is linearly detrended, which removes the effect
//!    of pressing or warming the finger.
//! 3. **Ratio**: the slope of red against infrared by Deming regression (*Statistical Adjustment of Data*, 1943). Both
//!    have equal noise in counts, so the darker one is relatively noisier; ordinary least squares would underestimate R
//!    for a weak pulse. The fit covers 1.6 to 8 s and omits segments with movement or unusually high energy.
//! 4. **Validation**: red and infrared must correlate, and the standard error must be small. It is the larger of the
//!    estimates from the correlation and from a jackknife over segments (Tukey 1958). Movement can affect both
//!    wavelengths alike, often giving R near 1 (78 %), but shows as excess energy and as disagreement between segments.
//!
//! The perfusion index is 2 sqrt(2) times the rms of the detrended ln(infrared) over 2 s, which is the peak-to-peak
//! height of a sine. The median over the last 8 s is reported.
#![expect(
    clippy::indexing_slicing,
    reason = "indices are constants or counts of stored elements, so they are in bounds"
)]

pub mod calibration;

pub use calibration::{Calibration, Point};

use super::filter::{sort, sqrt};
use super::optics::{Light, RATE_HZ};
use super::{Measurement, Method, PerfusionIndex, Quality, Reading, Reason, Saturation};

/// Samples over which a slope is measured (160 ms).
const LAG: usize = 4;
/// A change of ln(light) in 40 ms (Q20) above this is an artefact. Even a strong pulse (20 % of the light) takes 100 ms
/// to rise.
const JUMP: i32 = (1 << 20) / 10;
/// Samples ignored after contact or a signal jump (0.2 s), while the LEDs and finger settle.
const SETTLING: usize = 5;
/// Samples per segment: 1 s, about one beat.
const SEGMENT: i64 = RATE_HZ as i64;
const SEGMENTS: usize = 8;
/// Minimum samples for a reading: 1.6 s, which covers one beat at 38 bpm.
const MIN_SAMPLES: i64 = 40;
/// A segment with this multiple of the usual energy (1.7 times the height) is an artefact. Breathing and extrasystoles
/// change the height by only half, and even a slow heart has an upstroke in two of three segments.
const OUTLIER: i64 = 3;
/// Time constant of the usual pulse energy, in seconds.
const LEARNING: i64 = 8;
/// If this many of the last 24 segments are outliers, the pulse has really changed and its energy becomes the new
/// reference.
const LASTING: u32 = 15;
/// The lowest saturation reported, in 0.1 %. Lower values are clamped to it.
const LOWEST: i64 = 500;
/// A ratio of ratios (Q16) this high is impossible, even for fully deoxygenated blood.
const MAX_PLAUSIBLE_RATIO: i64 = 5 << 16;
/// Squared correlation of red and infrared, percent, below which they do not show the same pulse.
const SAME_PULSE: i64 = 50;
/// Maximum standard error of a saturation reading, in 0.1 %. Combined with the calibration's 3.1 %, it stays within the
/// 4 % of ISO 80601-2-61.
const LARGEST_ERROR: i64 = 25;
/// Perfusion, 0.01 %, below which ISO 80601-2-61 no longer expects an oximeter to measure (test signals of 0.3 %).
const FAINT: i64 = 30;
/// The highest plausible perfusion index, in 0.01 %.
const TOO_STRONG: i64 = 2000;
/// Quality of a value outside the range that its calibration was validated for.
const EXTRAPOLATED: Quality = Quality(30);

/// Regression sums over up to 1 s of PPG.
#[derive(Clone, Copy, Debug, Default)]
struct Segment {
    count: i64,
    moving: bool,
    /// For each wavelength, the sum and the position-weighted sum of its slopes, in Q20.
    red: [i64; 2],
    infrared: [i64; 2],
    /// Sums of the squared red slopes, the squared infrared slopes and their products.
    products: [i64; 3],
    /// Sum, position-weighted sum and sum of squares of ln(infrared) relative to its first value, in Q16.
    level: [i64; 3],
}

impl Segment {
    fn push(&mut self, slope: Light, level: i64, moving: bool) {
        let [red, infrared] = [slope.red, slope.infrared].map(i64::from);
        for (sum, value) in [(&mut self.red, red), (&mut self.infrared, infrared)] {
            sum[0] += value;
            sum[1] += value * self.count;
        }
        for (sum, product) in self.products.iter_mut().zip([red * red, infrared * infrared, red * infrared]) {
            *sum += product;
        }
        for (sum, value) in self.level.iter_mut().zip([level, level * self.count, level * level]) {
            *sum += value;
        }
        self.count += 1;
        self.moving |= moving;
    }

    /// Returns the slopes' sums of squares and products after linear detrending.
    fn slopes(&self) -> Slopes {
        let about_line = |product, a, b| about_line(self.count, product, a, b);
        let [red, infrared, common] = self.products;
        Slopes {
            count: self.count,
            red: about_line(red, self.red, self.red),
            infrared: about_line(infrared, self.infrared, self.infrared),
            common: about_line(common, self.red, self.infrared),
        }
    }

    /// Returns the variance (Q32) of the detrended infrared level over this segment and the next.
    fn variance_with(&self, next: &Self) -> i64 {
        let count = self.count + next.count;
        let sums =
            [self.level[0] + next.level[0], self.level[1] + next.level[1] + self.count * next.level[0]];
        about_line(count, self.level[2] + next.level[2], sums, sums) / count.max(1)
    }
}

/// Removes the linear trend from a sum of products. `a` and `b` hold each factor's sum and its sum weighted by position
/// (0..count), which must be below 2^29.
const fn about_line(count: i64, product: i64, a: [i64; 2], b: [i64; 2]) -> i64 {
    if count < 2 {
        return 0;
    }
    let [tilt_a, tilt_b] = [2 * a[1] - (count - 1) * a[0], 2 * b[1] - (count - 1) * b[0]];
    product - a[0] * b[0] / count - 3 * tilt_a * tilt_b / (count * (count * count - 1))
}

/// Sums of squares and products of the red and infrared slopes, in Q40.
#[derive(Clone, Copy, Debug, Default)]
struct Slopes {
    count: i64,
    red: i64,
    infrared: i64,
    common: i64,
}

impl Slopes {
    const fn plus(self, sign: i64, other: Self) -> Self {
        Self {
            count: self.count + sign * other.count,
            red: self.red + sign * other.red,
            infrared: self.infrared + sign * other.infrared,
            common: self.common + sign * other.common,
        }
    }

    const fn energy(&self) -> i64 {
        if self.count == 0 { 0 } else { (self.red + self.infrared) / self.count }
    }

    /// Scales the sums to below 2^27, so that multiplying two cannot overflow.
    const fn scaled(self) -> Self {
        let most = if self.red > self.infrared { self.red } else { self.infrared };
        let shift = 37_u32.saturating_sub(most.leading_zeros());
        Self {
            count: self.count,
            red: self.red >> shift,
            infrared: self.infrared >> shift,
            common: self.common >> shift,
        }
    }

    /// Returns the ratio of red to infrared (Q16) by Deming regression, or `None` unless they correlate positively.
    /// `noise` is the ratio of their noise energies (Q16, at most e^2).
    fn ratio(self, noise: i64) -> Option<i64> {
        let Self { red, infrared, common, .. } = self.scaled();
        if common <= 0 {
            return None;
        }
        let less = red - ((infrared * noise) >> 16);
        let along = less + sqrt(less * less + ((4 * common * common) >> 16) * noise);
        Some(((along << 16) / (2 * common)).min(Self::LARGEST))
    }

    /// Upper limit for the ratio of ratios, beyond any calibration table.
    const LARGEST: i64 = 16 << 16;

    /// Returns the standard error of `ratio` (Q16), or `None` if red and infrared correlate too poorly.
    fn error(self, ratio: i64) -> Option<i64> {
        let Self { count, red, infrared, common } = self.scaled();
        let (all, explained) = (red * infrared, common * common);
        if explained < all / 100 * SAME_PULSE {
            return None;
        }
        let unexplained = (all - explained).max(0) / ((explained >> 16) * count).max(1);
        Some((ratio * sqrt(unexplained)) >> 8)
    }
}

/// Oximetry state accumulated since the finger made contact.
#[derive(Clone, Copy, Debug)]
struct Contact {
    /// The reason to report until there is enough data for a reading.
    until_enough: Reason,
    first_infrared: i32,
    recent: [Light; LAG],
    /// Samples since contact or the last jump, until there are enough for a slope.
    steady: usize,
    /// Recent one-second segments. The last is the newest and is still being filled.
    segments: [Segment; SEGMENTS],
    /// Discarded samples, counted so that old segments still expire while the signal is unusable.
    lost: i64,
    usual_energy: i64,
    /// One bit for each of the last 24 segments: whether it was an outlier.
    outliers: u32,
}

/// A ratio with its standard error, Q16.
#[derive(Clone, Copy, Debug)]
struct Estimate {
    ratio: i64,
    error: i64,
}

/// Returns the ratio of red to infrared noise energy (Q16), assuming equal noise in counts: exp(2 (ln infrared - ln
/// red)).
fn noise_ratio(light: Light) -> i64 {
    let exponent = 2 * i64::from(light.infrared - light.red);
    // Approximate exp(x) as (1 + x / 256)^256.
    let root = (1 << 20) + exponent.clamp(-2 << 20, 2 << 20) / 256;
    (0..8).fold(root, |power, _| (power * power) >> 20) >> 4
}

impl Contact {
    fn new(light: Light, lost: Reason) -> Self {
        Self {
            until_enough: if lost == Reason::Saturated { lost } else { Reason::Settling },
            first_infrared: light.infrared,
            recent: [light; LAG],
            steady: 1,
            segments: [Segment::default(); SEGMENTS],
            lost: 0,
            usual_energy: 0,
            outliers: 0,
        }
    }

    fn push(&mut self, light: Light, moving: bool) {
        let [oldest, .., newest] = self.recent;
        let changes = [light.red - newest.red, light.infrared - newest.infrared];
        self.recent.rotate_left(1);
        self.recent[LAG - 1] = light;
        let newest = &mut self.segments[SEGMENTS - 1];
        if changes.iter().any(|change| change.abs() > JUMP) {
            let jumped = core::mem::take(newest);
            self.steady = 1;
            self.invalidate(jumped.count + 1);
            return;
        }
        if self.steady < SETTLING + LAG {
            self.steady += 1;
            self.invalidate(1);
            return;
        }
        let slope = Light { red: light.red - oldest.red, infrared: light.infrared - oldest.infrared };
        newest.push(slope, i64::from(light.infrared - self.first_infrared) >> 4, moving);
        if newest.count == SEGMENT {
            let energy = newest.slopes().energy();
            self.update_usual_energy(energy);
            self.next_segment();
        }
    }

    fn invalidate(&mut self, samples: i64) {
        self.lost += samples;
        if self.lost >= SEGMENT {
            self.lost -= SEGMENT;
            self.next_segment();
        }
    }

    fn next_segment(&mut self) {
        self.segments.rotate_left(1);
        self.segments[SEGMENTS - 1] = Segment::default();
    }

    /// Updates the usual pulse energy from a completed segment.
    const fn update_usual_energy(&mut self, energy: i64) {
        let is_outlier = energy > OUTLIER * self.usual_energy;
        self.outliers = (self.outliers << 1 | is_outlier as u32) & 0xff_ffff;
        self.usual_energy += match self.usual_energy {
            0 => energy,
            usual if !is_outlier => (energy - usual) / LEARNING,
            usual if self.outliers.count_ones() >= LASTING => energy - usual,
            usual => usual / LEARNING,
        };
    }

    /// Returns the segments without movement, oldest first, or the reason why there are too few.
    fn at_rest(&self) -> Result<impl Iterator<Item = &Segment> + Clone, Reason> {
        if self.segments[SEGMENTS - 2..].iter().any(|segment| segment.moving) {
            return Err(Reason::Motion);
        }
        let segments = self.segments.iter().filter(|segment| segment.count > 0 && !segment.moving);
        if segments.clone().map(|segment| segment.count).sum::<i64>() >= MIN_SAMPLES {
            return Ok(segments);
        }
        let moved = self.segments.iter().any(|segment| segment.moving);
        Err(if moved { Reason::Motion } else { self.until_enough })
    }

    /// Returns the measurement delay: the time since the middle of the analysis window, in milliseconds.
    fn delay_ms(&self) -> u32 {
        let before = self.segments.iter().rev().skip(1).zip(1..).filter(|(segment, _)| segment.count > 0);
        let samples =
            before.last().map_or(0, |(_, seconds)| seconds * SEGMENT) + self.segments[SEGMENTS - 1].count;
        u32::try_from(samples / 2).unwrap_or(0) * (1000 / RATE_HZ)
    }

    /// Perfusion index, 0.01 %, and its quality.
    fn perfusion(&self) -> Result<(i64, Quality), Reason> {
        let segments = self.at_rest()?;
        let mut variances = [0; SEGMENTS - 1];
        let mut found = 0;
        for (variance, (before, after)) in variances.iter_mut().zip(segments.clone().zip(segments.skip(1))) {
            *variance = before.variance_with(after);
            found += 1;
        }
        let variances = &mut variances[..found];
        sort(variances);
        let at = |quarters| variances.get(found * quarters / 4).copied().unwrap_or(0).min(1 << 32);
        // Convert the variance to a peak-to-peak height (2 sqrt(2) rms) and remove the Q16 scaling.
        let hundredths = sqrt(8 * 100_000_000 * at(2)) >> 16;
        Ok((hundredths, Quality::clamped(sqrt(10_000 * at(1) / at(3).max(1)))))
    }

    /// Estimates the ratio of ratios and its standard error over the window.
    fn estimate(&self) -> Result<Estimate, Reason> {
        let mut parts = [Slopes::default(); SEGMENTS];
        let mut energies = [0; SEGMENTS];
        let mut found = 0;
        for ((part, energy), segment) in parts.iter_mut().zip(&mut energies).zip(self.at_rest()?) {
            *part = segment.slopes();
            *energy = part.energy();
            found += 1;
        }
        let energies = &mut energies[..found];
        sort(energies);
        let middle = energies.get(found / 2).copied().unwrap_or(0);
        let most = OUTLIER * if self.usual_energy > 0 { middle.min(self.usual_energy) } else { middle };
        let kept = || parts.iter().filter(|part| part.count > 0 && part.energy() <= most);
        let sum = |parts: &mut dyn Iterator<Item = &Slopes>| {
            parts.fold(Slopes::default(), |sum, part| sum.plus(1, *part))
        };
        let (all, whole) = (sum(&mut parts.iter()), sum(&mut kept()));
        if whole.count < MIN_SAMPLES.max(all.count / 2) {
            return Err(Reason::LowQuality);
        }
        let noise = noise_ratio(self.recent[LAG - 1]);
        let ratio = whole.ratio(noise).ok_or(Reason::LowQuality)?;
        let mut error = whole.error(ratio).ok_or(Reason::LowQuality)?;
        if kept().count() >= 3 {
            error = error.max(jackknife(whole, kept(), noise).ok_or(Reason::LowQuality)?);
        }
        Ok(Estimate { ratio, error })
    }
}

/// Estimates the standard error of the ratio (Q16) by leaving out each of `parts` in turn.
fn jackknife<'a>(whole: Slopes, parts: impl Iterator<Item = &'a Slopes>, noise: i64) -> Option<i64> {
    let mut ratios = [0; SEGMENTS];
    let mut found = 0;
    for (ratio, part) in ratios.iter_mut().zip(parts) {
        *ratio = whole.plus(-1, *part).ratio(noise)?;
        found += 1;
    }
    let ratios = &ratios[..found];
    let count = i64::try_from(found).ok()?.max(1);
    let mean = ratios.iter().sum::<i64>() / count;
    let squares: i64 = ratios.iter().map(|ratio| (ratio - mean).pow(2)).sum();
    Some(sqrt(squares * (count - 1) / count))
}

/// Streaming saturation and perfusion.
#[derive(Clone, Debug)]
pub struct Oximeter {
    calibration: Calibration,
    contact: Result<Contact, Reason>,
}

impl Oximeter {
    pub(super) const fn new(calibration: Calibration) -> Self {
        Self { calibration, contact: Err(Reason::NoSignal) }
    }

    /// Processes one PPG sample. `moving` indicates vigorous movement.
    pub(super) fn push(&mut self, light: Light, moving: bool) {
        match &mut self.contact {
            Ok(contact) => contact.push(light, moving),
            Err(reason) => self.contact = Ok(Contact::new(light, *reason)),
        }
    }

    /// Resets the oximeter because the PPG signal is unusable for `reason`.
    pub(super) const fn invalidate(&mut self, reason: Reason) {
        self.contact = Err(reason);
    }

    /// Returns the oxygen saturation over the last 1.7 to 8 s, clamped to 50 to 100 %.
    pub(super) fn saturation(&self) -> Reading<Saturation> {
        let contact = self.contact.as_ref().map_err(|reason| *reason)?;
        match contact.perfusion()?.0 {
            ..FAINT => return Err(Reason::LowPerfusion),
            FAINT..=TOO_STRONG => {}
            _ => return Err(Reason::LowQuality),
        }
        let Estimate { ratio, error } = contact.estimate()?;
        let (value, fall) =
            self.calibration.at(ratio).filter(|_| ratio < MAX_PLAUSIBLE_RATIO).ok_or(Reason::LowQuality)?;
        let error = (error * fall) >> 24;
        let value = (value + 128) >> 8;
        // The error grows as saturation falls. Tolerate more of it far below every alarm limit, where it cannot change
        // the outcome.
        let largest_error = LARGEST_ERROR.max((800 - value) / 8);
        // Treat up to 103 % as calibration error and report 100 %. Anything higher is a bad signal.
        let tenths = u16::try_from(value.max(LOWEST))
            .ok()
            .filter(|tenths| *tenths <= 1030 && error <= largest_error)
            .ok_or(Reason::LowQuality)?
            .min(1000);
        let quality = Quality::clamped(100 - 100 * error / LARGEST_ERROR);
        Ok(Measurement {
            value: Saturation(tenths),
            quality: if self.calibration.validated().contains(&tenths) {
                quality
            } else {
                quality.min(EXTRAPOLATED)
            },
            method: Method::RatioOfRatios,
            calibration: self.calibration.version(),
            delay_ms: contact.delay_ms(),
        })
    }

    /// Returns the perfusion index over the last 1.7 to 8 s.
    pub(super) fn perfusion(&self) -> Reading<PerfusionIndex> {
        let contact = self.contact.as_ref().map_err(|reason| *reason)?;
        let (hundredths, quality) = contact.perfusion()?;
        let possible = u16::try_from(hundredths).ok().filter(|value| i64::from(*value) <= TOO_STRONG);
        Ok(Measurement {
            value: possible.map(PerfusionIndex).ok_or(Reason::LowQuality)?,
            quality,
            method: Method::PulseAmplitude,
            calibration: 0,
            delay_ms: contact.delay_ms(),
        })
    }
}

#[cfg(test)]
mod tests;
