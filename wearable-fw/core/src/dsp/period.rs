//! Pulse rate at rest, from the beats of the last 19 s, confirmed by an independent check.
//!
//! Waves are turning points of the band-passed PPG, and beats are the waves that rise nearly as much as the strongest.
//! The rate comes from their mean interval, as on bedside monitors. Autocorrelation alone would favour the commonest
//! interval and read low in respiratory sinus arrhythmia.
//!
//! The rate is reported if either check passes:
//!
//! - It agrees with the normalised autocorrelation of the last 8 s. Using the first maximum within 0.85 of the highest
//!   rules out half and double rates.
//! - The waves separate clearly into beats and small waves. This holds for an arrhythmic pulse, but not for noise.
//!
//! If every beat has a strong secondary wave, a clear period identifies the beats. That requires a still wearer,
//! because arm swing is periodic too.

use super::filter::{sort, sqrt};
use super::spectrum::{DecimatedBuffer, LENGTH};

/// Window length for the resting pulse rate: 19.2 s at 12.5 Hz. Oximeters average over 8 to 20 s.
pub(super) const REST_WINDOW: usize = 240;
/// The range of autocorrelation lags searched, covering 250 down to 29 /min.
const LAGS: [usize; 2] = [3, 26];
const FIRST_MAXIMUM_PERCENT: i32 = 85;
/// Autocorrelation (per mille) below which the window is noise: clean pulses reach 600..900, artefacts 200..400.
const PERIODIC: i32 = 450;
/// The mean beat interval may differ from the autocorrelation period by 1/10, to allow for respiratory sinus
/// arrhythmia.
const AGREEMENT: i32 = 10;
/// An interval outside this range, in percent of the median, indicates a false or missed beat.
const REGULAR: core::ops::RangeInclusive<i32> = 60..=160;
/// Minimum rise of a beat, in percent of a strong wave's rise. Waves in the `DOUBTFUL` range are ambiguous.
const BEAT: i32 = 45;
const DOUBTFUL: core::ops::Range<i32> = 30..60;
/// A wave below this percentage of both neighbours, within 0.45 s of the preceding beat, may be its reflected wave. In
/// a finger, that comes after 0.2 to 0.4 s (Millasseau 2002, Clin Sci 103:371).
const SECONDARY_WAVE_PERCENT: i32 = 90;
const SECONDARY_WAVE_DELAY: i32 = 256 * 45 / 8;
/// Minimum autocorrelation (per mille) for using the period to separate beats from secondary waves. Only the strongest
/// wave within `ALONE` percent of a period is a beat, because a secondary wave follows within half a period.
const CLEARLY_PERIODIC: i32 = 550;
const ALONE: i32 = 60;
/// The maximum number of waves in the 19 s window. A signal with more is rejected as noise.
const MAX_WAVES: usize = 80;
/// Pulse rates below `SLOW` or above `FAST` (in 0.1 /min) are measured by dedicated estimators.
const SLOW: u64 = 320;
const FAST: u64 = 1650;
/// Maximum deviation of a very fast pulse from a pure sine, per mille. Secondary waves and noise exceed it.
const IMPURE: i32 = 100;
/// A beat rises by at least 1/5 of the signal's range within two samples; breathing is more gradual.
const STEEP: i32 = 5;
/// Duration of a slow beat in samples (1.2 s), including its secondary wave and the filter's rebound.
const BEAT_SAMPLES: i32 = 15;
/// Slow beats must be this many times steeper than any wave between them. The factor doubles if there are only two
/// beats.
const QUIET: i32 = 5;

/// A pulse rate estimate for a wearer at rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RestingPulse {
    /// The rate in tenths per minute.
    pub(super) tenths: u64,
    /// Correlation between successive periods in percent, or 30 for an arrhythmic pulse.
    pub(super) percent: i32,
}

/// Estimates the resting pulse rate, or returns `None` if it cannot be confirmed. `still` means that the accelerometer
/// rules out periodic movement.
pub(super) fn rhythm(span: &DecimatedBuffer<REST_WINDOW>, still: bool) -> Option<RestingPulse> {
    let mut values = [0; REST_WINDOW];
    for (slot, value) in values.iter_mut().zip(span.newest(REST_WINDOW)) {
        *slot = value;
    }
    let values = values.split_at(REST_WINDOW - span.len()).1;
    let newest = values.split_at(values.len() - LENGTH).1;
    let ordinary = ordinary(values, newest, still);
    // At extreme rates, the ordinary method may skip every second beat or count the filter's rebound as a beat.
    let counted = ordinary.map_or(0, |rhythm| rhythm.tenths);
    very_fast(newest)
        .filter(|fast| counted * 10 < fast.tenths * 9)
        .or_else(|| if counted < 2 * SLOW { very_slow(values) } else { None })
        .or(ordinary)
}

/// Estimates a pulse rate above [`FAST`] from zero crossings, because the band-pass reduces such a pulse to a sine.
fn very_fast(values: &[i32]) -> Option<RestingPulse> {
    // Subtracting a seven-sample mean removes breathing but still passes a pulse at half the rate.
    let mut levelled = [0; LENGTH - 6];
    for (slot, near) in levelled.iter_mut().zip(values.windows(7)) {
        *slot = near.get(3)? - near.iter().sum::<i32>() / 7;
    }
    let values = &levelled;
    let crossings = values.iter().zip(values.iter().skip(1)).filter(|(a, b)| (**a < 0) != (**b < 0)).count();
    let tenths = u64::try_from(crossings * 600 * 25 / (4 * (values.len() - 1)))
        .ok()
        .filter(|tenths| *tenths > FAST)?;
    // Check that the signal is close to a sine, whose autocorrelations at lags 1 and 2 satisfy cos 2x = 2 cos^2 x - 1.
    let [first, second] = [1, 2].map(|lag| autocorrelation(values, lag));
    (second - (2 * first * first / 1000 - 1000) < IMPURE).then_some(RestingPulse { tenths, percent: 30 })
}

/// Estimates a pulse rate below [`SLOW`], where there are too few beats for autocorrelation. The beats must be steep,
/// regular and separated by a quiet baseline.
fn very_slow(values: &[i32]) -> Option<RestingPulse> {
    let rises = values.iter().zip(values.iter().skip(2)).map(|(a, b)| b - a);
    let steepest = rises.clone().max()?;
    let (mut first, mut last, mut count, mut shortest, mut longest) = (None, 0, 0, i32::MAX, 0);
    // `between` is the steepest rise between beats, `wave` is the steepest rise of the current wave, and `fell` is
    // whether the last beat has passed its peak.
    let (mut between, mut wave, mut fell) = (0, 0, false);
    for (rise, time) in rises.zip(0..) {
        let is_apart = time - last > BEAT_SAMPLES;
        if rise * 100 >= steepest * DOUBTFUL.end && (is_apart || first.is_none()) {
            if first.is_some() {
                (shortest, longest, count) = (shortest.min(time - last), longest.max(time - last), count + 1);
            }
            (first, last, wave) = (first.or(Some(time)), time, 0);
            fell = false;
        } else if rise <= 0 {
            (between, fell) = (between.max(wave), first.is_some());
        } else if is_apart || (fell && rise * 100 >= steepest * BEAT) {
            wave = wave.max(rise);
        }
    }
    let tenths = tenths((256 * (last - first?)).checked_div(count)?)?;
    let edge = first?.max(i32::try_from(values.len()).ok()? - last);
    let regular = longest.max(edge) * 2 <= shortest * 3;
    let quiet = between * if count > 1 { QUIET } else { 2 * QUIET } < steepest;
    let steep = steepest * STEEP >= values.iter().max()? - values.iter().min()?;
    (tenths < SLOW && regular && quiet && steep).then_some(RestingPulse { tenths, percent: 30 })
}

/// Converts a beat interval, in 1/256 sample at 12.5 Hz, to a rate in tenths per minute.
fn tenths(interval: i32) -> Option<u64> {
    u64::try_from(600 * 25 * 128 / interval).ok()
}

fn ordinary(values: &[i32], newest: &[i32], still: bool) -> Option<RestingPulse> {
    let period = period(newest);
    let agreeing = |interval: i32| {
        period
            .filter(|(period, _)| (interval - period).abs() * AGREEMENT <= *period)
            .map(|(_, likeness)| likeness / 10)
    };
    let clear_period = period.filter(|(_, likeness)| *likeness >= CLEARLY_PERIODIC);
    let counted = beats(values, 0).and_then(|Beats { interval, clear }| {
        let doubled = interval < SECONDARY_WAVE_DELAY
            && clear_period.is_some_and(|(period, _)| period * 2 > interval * 3);
        Some((interval, agreeing(interval).or_else(|| (clear && !doubled).then_some(30))?))
    });
    let (interval, percent) = counted.or_else(|| {
        // Fallback for strong secondary waves: count only the strongest wave in each period, and require a regular
        // result.
        let (period, _) = clear_period.filter(|_| still)?;
        let Beats { interval, clear } = beats(values, SECONDARY_WAVE_DELAY.min(period * ALONE / 100))?;
        Some((interval, agreeing(interval).filter(|_| clear)?))
    })?;
    Some(RestingPulse { tenths: tenths(interval)?, percent })
}

/// Returns the pulse period in 1/256 sample, and the autocorrelation at that period.
fn period(values: &[i32]) -> Option<(i32, i32)> {
    let mut correlations = [0; LAGS[1] + 2];
    for (lag, correlation) in correlations.iter_mut().enumerate().skip(LAGS[0] - 1) {
        *correlation = autocorrelation(values, lag);
    }
    let maxima = || {
        correlations.windows(3).zip(1_i32..).skip(LAGS[0] - 1).filter_map(|(near, lag)| match *near {
            [before, at, after] if before < at && at >= after => Some((lag, before, at, after)),
            _ => None,
        })
    };
    let greatest = maxima().map(|(_, _, at, _)| at).max()?;
    let (lag, before, at, after) = maxima()
        .find(|(_, _, at, _)| *at * 100 >= greatest * FIRST_MAXIMUM_PERCENT)
        .filter(|(_, _, at, _)| *at >= PERIODIC)?;
    Some((vertex(lag, before, at, after), at))
}

/// Returns the normalised autocorrelation at `lag`, per mille.
fn autocorrelation(values: &[i32], lag: usize) -> i32 {
    let (late, early) = (values.split_at(lag).1, values.split_at(values.len() - lag).0);
    let scale = sqrt(energy(late)) * sqrt(energy(early));
    let product: i64 = late.iter().zip(early).map(|(late, early)| i64::from(*late) * i64::from(*early)).sum();
    i32::try_from(product * 1000 / scale.max(1)).unwrap_or(0)
}

struct Beats {
    /// The mean beat interval, in 1/256 sample.
    interval: i32,
    /// Whether the beats are regular and clearly distinct from other waves.
    clear: bool,
}

/// Finds the beats and their mean interval, ignoring any wave within `alone` (1/256 sample) of a stronger one.
fn beats(values: &[i32], alone: i32) -> Option<Beats> {
    let mut waves = [Wave::default(); MAX_WAVES];
    let waves = find_waves(values, &mut waves)?;
    let mut rises = [0; MAX_WAVES];
    let rises = rises.get_mut(..waves.len())?;
    for (rise, wave) in rises.iter_mut().zip(waves.iter()) {
        *rise = wave.rise;
    }
    sort(rises);
    let strong = *rises.get(waves.len() * 3 / 4)?;
    let share = |wave: &Wave| wave.rise * 100 / strong;
    let doubtful = waves.iter().filter(|wave| DOUBTFUL.contains(&share(wave))).count();

    let mut intervals = [0; MAX_WAVES];
    let mut count = 0;
    let mut last = None;
    let (mut near, mut small) = ([Wave::default(); 3], 0);
    let hidden = |wave: &Wave| {
        waves.iter().any(|other| other.rise > wave.rise && (other.time - wave.time).abs() < alone)
    };
    for wave in waves.iter().filter(|wave| share(wave) >= BEAT && !hidden(wave)) {
        near = [near[1], near[2], *wave];
        let [before, middle, after] = near;
        let smaller = middle.rise * 100 < before.rise.min(after.rise) * SECONDARY_WAVE_PERCENT;
        small += usize::from(smaller && middle.time - before.time < SECONDARY_WAVE_DELAY);
        if let (Some(last), Some(interval)) = (last.replace(wave.time), intervals.get_mut(count)) {
            *interval = wave.time - last;
            count += 1;
        }
    }
    // Too many beats look like secondary waves, which would double the rate.
    if small * 4 > count {
        return None;
    }
    let intervals = intervals.get_mut(..count)?;
    sort(intervals);
    let median = *intervals.get(count / 2)?;
    let (sum, regular) = intervals
        .iter()
        .filter(|interval| REGULAR.contains(&(**interval * 100 / median)))
        .fold((0, 0), |(sum, count), interval| (sum + interval, count + 1));
    let clear = (alone > 0 || doubtful * 8 <= count) && regular * 10 >= count * 9 && regular >= 6;
    (regular >= 3 && regular * 4 >= count * 3)
        .then(|| Beats { interval: sum / i32::try_from(regular).unwrap_or(1), clear })
}

#[derive(Clone, Copy, Debug, Default)]
struct Wave {
    /// The time of the wave's maximum, in 1/256 sample.
    time: i32,
    /// The wave's height above the preceding minimum.
    rise: i32,
}

/// Finds pulse waves: maxima with a rise and a subsequent fall of more than 0.4 rms. Returns `None` if there are too
/// many.
fn find_waves<'a>(values: &[i32], waves: &'a mut [Wave; MAX_WAVES]) -> Option<&'a [Wave]> {
    let least = i32::try_from(sqrt(energy(values) * 4 / (25 * i64::try_from(values.len()).ok()?))).ok()?;
    let mut found = 0;
    let mut lowest = i32::MAX;
    let mut top: Option<(i32, i32)> = None;
    let mut near = [0; 3];
    for (value, middle) in values.iter().copied().zip(-1..) {
        near = [near[1], near[2], value];
        let [before, at, after] = near;
        if top.is_none() {
            lowest = lowest.min(value);
        }
        let highest = top.is_none_or(|(highest, _)| at > highest);
        if middle > 0 && before < at && at >= after && at - lowest > least && highest {
            top = Some((at, vertex(middle, before, at, after)));
        }
        if let Some((highest, time)) = top.filter(|(highest, _)| highest - value > least) {
            *waves.get_mut(found)? = Wave { time, rise: highest - lowest };
            found += 1;
            (lowest, top) = (value, None);
        }
    }
    waves.get(..found)
}

/// Returns a peak's position in 1/256 sample, by parabolic interpolation through three points.
const fn vertex(middle: i32, before: i32, at: i32, after: i32) -> i32 {
    middle * 256 + 128 * (after - before) / (2 * at - before - after)
}

/// Sum of squares; below 240 x 2^30.
fn energy(values: &[i32]) -> i64 {
    values.iter().map(|value| i64::from(*value).pow(2)).sum()
}
