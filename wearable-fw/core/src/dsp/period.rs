//! Pulse rate at rest: beats of the last 19 s, with a second witness.
//!
//! Owns the count of beats and its witnesses. Knows neither sensors nor movement.
//!
//! Waves are the turning points of the pulse band (zigzag with a threshold), beats the waves that rise nearly as much as
//! the strong ones; their mean interval is the rate, as monitors count it (an autocorrelation alone prefers the
//! commonest interval and reads low where breathing modulates the heart). Published if one of two witnesses agrees:
//! the normalised autocorrelation of the last 8 s, whose first local maximum of at least 0.85 of the greatest tells half
//! and twice the rate; or waves that fall into beats and small ones with nothing between, which noise does not, but an
//! arrhythmic pulse, which has no period, does.
//!
//! Where every beat has a second wave nearly as strong, a clear period tells which waves are beats; but only of a wearer
//! who is known to be still, because a swinging arm has a clear period, too.

use super::filter::{sort, sqrt};
use super::spectrum::{LENGTH, Span};

/// Values of the window, 19.2 s at 12.5 Hz: oximeters average 8..20 s.
pub(super) const REST: usize = 240;
/// First and last lag that can be a maximum, 250..=29 /min.
const LAGS: [usize; 2] = [3, 26];
const FIRST_MAXIMUM_PERCENT: i32 = 85;
/// Autocorrelation (per mille) below which the window is noise: clean pulses reach 600..900, artefacts 200..400.
const PERIODIC: i32 = 450;
/// Beats and autocorrelation may differ by one part of this: respiratory arrhythmia separates mean and commonest.
const AGREEMENT: i32 = 10;
/// Intervals outside these hundredths of the median hold a false beat, or miss one.
const REGULAR: core::ops::RangeInclusive<i32> = 60..=160;
/// Rise of a beat, and of a wave that may or may not be one, percent of the rise of a strong wave.
const BEAT: i32 = 45;
const DOUBTFUL: core::ops::Range<i32> = 30..60;
/// A wave smaller than both its neighbours (percent) and within 0.45 s of the first may be that beat's second wave
/// (Millasseau 2002, Clin Sci 103:371: the reflected wave of a finger's pulse comes 0.2..0.4 s after the first).
const SECOND: i32 = 90;
const SECOND_WITHIN: i32 = 256 * 45 / 8;
/// Autocorrelation (per mille) from which it may tell beats from second waves, and the part of the period (percent) in
/// which there is one beat: a second wave comes within half of it.
const CLEARLY_PERIODIC: i32 = 550;
const ALONE: i32 = 60;
/// More waves than this in 19 s are noise.
const MOST_WAVES: usize = 80;
/// Rates (0.1 /min) beyond which the methods for extreme rates apply.
const SLOW: u64 = 320;
const FAST: u64 = 1650;
/// Deviation from a pure sine, per mille, that a very fast pulse stays below. Second waves and noise exceed it.
const IMPURE: i32 = 100;
/// A beat rises by at least one part in this many within two samples; breathing is more gradual.
const STEEP: i32 = 5;
/// Samples that belong to a slow beat, with its second wave and the filter's rebound: 1.2 s.
const BEAT_SAMPLES: i32 = 15;
/// Slow beats are this many times steeper than anything between them; twice as many if there are only two.
const QUIET: i32 = 5;

/// The pulse at rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rhythm {
    /// 0.1 /min.
    pub(super) tenths: u64,
    /// Likeness of one period to the next, percent; 30 for an arrhythmic pulse.
    pub(super) percent: i32,
}

/// `None` where there is no rhythm or no witness to it.
/// `still` where an accelerometer says so: then what is periodic is no movement.
pub(super) fn rhythm(span: &Span<REST>, still: bool) -> Option<Rhythm> {
    let mut values = [0; REST];
    for (slot, value) in values.iter_mut().zip(span.newest(REST)) {
        *slot = value;
    }
    let values = values.split_at(REST - span.len()).1;
    let newest = values.split_at(values.len() - LENGTH).1;
    let ordinary = ordinary(values, newest, still);
    // At the extremes, the ordinary count may take every second beat, or the filter's rebound for a beat.
    let counted = ordinary.map_or(0, |rhythm| rhythm.tenths);
    very_fast(newest)
        .filter(|fast| counted * 10 < fast.tenths * 9)
        .or_else(|| if counted < 2 * SLOW { very_slow(values) } else { None })
        .or(ordinary)
}

/// Above [`FAST`] a beat has too few samples for a shape, and the band leaves only a sine: count its zero crossings.
fn very_fast(values: &[i32]) -> Option<Rhythm> {
    // Subtracting the mean of seven removes breathing, and keeps a pulse of half the rate.
    let mut levelled = [0; LENGTH - 6];
    for (slot, near) in levelled.iter_mut().zip(values.windows(7)) {
        *slot = near.get(3)? - near.iter().sum::<i32>() / 7;
    }
    let values = &levelled;
    let crossings = values.iter().zip(values.iter().skip(1)).filter(|(a, b)| (**a < 0) != (**b < 0)).count();
    let tenths = u64::try_from(crossings * 600 * 25 / (4 * (values.len() - 1)))
        .ok()
        .filter(|tenths| *tenths > FAST)?;
    // A pure sine has cos 2x = 2 cos^2 x - 1.
    let [first, second] = [1, 2].map(|lag| autocorrelation(values, lag));
    (second - (2 * first * first / 1000 - 1000) < IMPURE).then_some(Rhythm { tenths, percent: 30 })
}

/// Below [`SLOW`] too few beats fit for a period: they must be steep and regular, with a quiet line between them.
fn very_slow(values: &[i32]) -> Option<Rhythm> {
    let rises = values.iter().zip(values.iter().skip(2)).map(|(a, b)| b - a);
    let steepest = rises.clone().max()?;
    let (mut first, mut last, mut count, mut shortest, mut longest) = (None, 0, 0, i32::MAX, 0);
    // The steepest rise between beats, that of the wave now rising, and whether the last beat has peaked.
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
    (tenths < SLOW && regular && quiet && steep).then_some(Rhythm { tenths, percent: 30 })
}

/// Rate of an interval: 600 tenths of a minute x 12.5 Hz x 256 parts of a sample.
fn tenths(interval: i32) -> Option<u64> {
    u64::try_from(600 * 25 * 128 / interval).ok()
}

fn ordinary(values: &[i32], newest: &[i32], still: bool) -> Option<Rhythm> {
    let period = period(newest);
    let agreeing = |interval: i32| {
        period
            .filter(|(period, _)| (interval - period).abs() * AGREEMENT <= *period)
            .map(|(_, likeness)| likeness / 10)
    };
    let clear_period = period.filter(|(_, likeness)| *likeness >= CLEARLY_PERIODIC);
    let counted = beats(values, 0).and_then(|Beats { interval, clear }| {
        let doubled =
            interval < SECOND_WITHIN && clear_period.is_some_and(|(period, _)| period * 2 > interval * 3);
        Some((interval, agreeing(interval).or_else(|| (clear && !doubled).then_some(30))?))
    });
    let (interval, percent) = counted.or_else(|| {
        // Beats with a second wave as strong: what is left beside the stronger has to be regular.
        let (period, _) = clear_period.filter(|_| still)?;
        let Beats { interval, clear } = beats(values, SECOND_WITHIN.min(period * ALONE / 100))?;
        Some((interval, agreeing(interval).filter(|_| clear)?))
    })?;
    Some(Rhythm { tenths: tenths(interval)?, percent })
}

/// Period in 1/256 sample and its autocorrelation.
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

/// Correlation of the values with themselves `lag` earlier, per mille of the two parts' amplitudes.
fn autocorrelation(values: &[i32], lag: usize) -> i32 {
    let (late, early) = (values.split_at(lag).1, values.split_at(values.len() - lag).0);
    let scale = sqrt(energy(late)) * sqrt(energy(early));
    let product: i64 = late.iter().zip(early).map(|(late, early)| i64::from(*late) * i64::from(*early)).sum();
    i32::try_from(product * 1000 / scale.max(1)).unwrap_or(0)
}

struct Beats {
    /// Mean, in 1/256 sample.
    interval: i32,
    /// No doubt which waves are beats.
    clear: bool,
}

/// Waves with a stronger one closer than `alone` (1/256 sample) are none.
fn beats(values: &[i32], alone: i32) -> Option<Beats> {
    let mut waves = [Wave::default(); MOST_WAVES];
    let waves = find_waves(values, &mut waves)?;
    let mut rises = [0; MOST_WAVES];
    let rises = rises.get_mut(..waves.len())?;
    for (rise, wave) in rises.iter_mut().zip(waves.iter()) {
        *rise = wave.rise;
    }
    sort(rises);
    let strong = *rises.get(waves.len() * 3 / 4)?;
    let share = |wave: &Wave| wave.rise * 100 / strong;
    let doubtful = waves.iter().filter(|wave| DOUBTFUL.contains(&share(wave))).count();

    let mut intervals = [0; MOST_WAVES];
    let mut count = 0;
    let mut last = None;
    let (mut near, mut small) = ([Wave::default(); 3], 0);
    let hidden = |wave: &Wave| {
        waves.iter().any(|other| other.rise > wave.rise && (other.time - wave.time).abs() < alone)
    };
    for wave in waves.iter().filter(|wave| share(wave) >= BEAT && !hidden(wave)) {
        near = [near[1], near[2], *wave];
        let [before, middle, after] = near;
        let smaller = middle.rise * 100 < before.rise.min(after.rise) * SECOND;
        small += usize::from(smaller && middle.time - before.time < SECOND_WITHIN);
        if let (Some(last), Some(interval)) = (last.replace(wave.time), intervals.get_mut(count)) {
            *interval = wave.time - last;
            count += 1;
        }
    }
    // Second waves among the beats: twice the rate.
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
    /// Of the maximum, in 1/256 sample.
    time: i32,
    /// From the minimum before.
    rise: i32,
}

/// Maxima that rise by more than 0.4 rms and fall by as much after; `None` when there are too many.
fn find_waves<'a>(values: &[i32], waves: &'a mut [Wave; MOST_WAVES]) -> Option<&'a [Wave]> {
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

/// Place of the top of a parabola through three neighbours, the middle one the highest, in 1/256.
const fn vertex(middle: i32, before: i32, at: i32, after: i32) -> i32 {
    middle * 256 + 128 * (after - before) / (2 * at - before - after)
}

/// Sum of squares; below 240 x 2^30.
fn energy(values: &[i32]) -> i64 {
    values.iter().map(|value| i64::from(*value).pow(2)).sum()
}
