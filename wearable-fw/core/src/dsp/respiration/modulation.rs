//! Respiration from the optical pulse: breathing shifts its baseline, its amplitude and its interval.
//!
//! Owns the beats it samples these at, and the decision. Knows one wavelength and no accelerometer.
//!
//! Chain: absorbance at 25 Hz; beats at the steepest rise; baseline, amplitude and interval of each (Karlen 2013,
//! doi 10.1109/TBME.2013.2246160; Charlton 2018, doi 10.1109/RBME.2017.2763681), interpolated to 4 Hz and
//! differentiated, which levels the 1/f spectrum of vasomotion; over 48 s three rates of each (`rhythm`); the median
//! of the nine. Published when four of the nine agree (so at least two modulations do) and the spectra of the last
//! 80 s have more power there than chance would put.
//!
//! The continuous `baseline` measures fast breathing and resolves its aliases. In an irregular rhythm it also replaces
//! the interval, and must confirm the rate.
#![expect(clippy::indexing_slicing, reason = "positions are bounded by constant lengths")]

use super::super::filter::{Ring, eighths, sort};
use super::super::optics::Light;
use super::super::{Measurement, Method, Quality, Rate, Reading, Reason};
use super::baseline::{Baseline, Line, SPAN};
use super::rhythm::{self, LONGEST, SHORTEST, Spectrum, Trace, UNCONFIRMED};

/// A beat's rise is the steepest within 0.28 s either side, or 0.24 s at a [`RAPID`] pulse.
const REACH: usize = 7;
/// The interval of a pulse of 150 /min, 25 Hz samples in Q8.
const RAPID: i32 = 10 * 256;
/// Without a beat for 3 s there is no pulse and no rate.
const NO_BEAT: i32 = 75;
/// A gap of a quarter of the window is bridged; after a longer one the window starts anew.
const BRIDGED: i32 = 300;
/// [`Line::lead`] from which a line is present, confirms the seen rate, and replaces it.
const PRESENT: i32 = 5;
const CLEAR: i32 = 10;
const DOMINANT: i32 = 60;
/// [`Line::over_seen`] that always rules out the seen rate.
const STRONG: i32 = 75;
/// The baseline alone measures breathing above this rate (tenths per minute), or above 3/8 of the pulse rate.
const FAST: i32 = 350;
/// A line this close to a harmonic of the pulse, in tenths per minute, is that harmonic.
const PULSE_WIDTH: i32 = 35;
/// Renewals for which a line must be dominant if only its aliases are compared with it.
const LASTING: u8 = 6;
/// Share of the power at the slowest rate, 1/10 000, that shows breathing too slow to count.
const TOO_SLOW: i32 = 3500;
/// Uneven timing alone moves baseline and amplitude. [`Window::excess`] up to which it explains them (more if
/// the intervals scatter widely), and from which it cannot.
const TIMING_ONLY: i32 = 18;
const BEYOND_TIMING: i32 = 30;
/// Mean change between successive intervals, percent, above which a rhythm is irregular whatever the excess.
const ARRHYTHMIC: i32 = 30;
/// Breathing at rest, tenths per minute. Vasomotion and ectopic patterns imitate the rates on either side.
const RESTING: core::ops::RangeInclusive<i32> = 100..=250;
/// Percent of the pulse rate from which a rate may be trigeminy.
const TRIGEMINY: i32 = 28;
/// A window that holds three of the slowest breaths.
const SETTLED: usize = 32 * rhythm::RATE_HZ;
/// A new rate every 2 s.
const RENEWAL: usize = 2 * rhythm::RATE_HZ;
/// 25 Hz samples in Q8 between two values of a trace.
const SPACING: i32 = 25 * 256 / 4;
/// A change of 3 % of the light in 0.25 s is no breathing.
const CUT: i32 = i16::MAX as i32;
/// Median amplitude below which noise hides breathing: 0.1 % of the light, Q20.
const FAINT: i32 = (1 << 20) / 1000;
/// Least mean change in 0.25 s: of baseline and amplitude 1/200 of the amplitude (a breath that moves them by 2 %),
/// of the interval what 25 Hz resolve, 2 ms in Q8.
const LEAST_PART: i32 = 200;
const LEAST_INTERVAL: i32 = 13;
/// Greatest, as a part of amplitude and interval: more is artefact or arrhythmia.
const MOST_PART: i32 = 5;
const MOST_INTERVAL_PART: i32 = 20;
/// Share of intervals (per mille, over 16 beats) off their median by 30 %: noise has half of them there.
const NOISE: i32 = 330;
/// Rates agree within the resolution of a window of 48 s, tenths per minute.
const AGREEMENT: i32 = 25;
/// Rates that agree: one modulation has three.
const VOTES: usize = 4;
/// Spectra that the evidence is a mean of: three every 2 s, 32 s of windows of 48 s.
const MEMORY: i16 = 48;
/// Share of the power near the rate beyond what an even spectrum has there, 1/10 000. A resting rate with a
/// majority of the votes needs no margin.
const ABOVE_CHANCE: i32 = 500;
/// The same in an irregular rhythm, for each percent by which successive intervals differ.
const ABOVE_CHANCE_IRREGULAR: i32 = 130;
/// The same for fewer than five breaths in a window that is not [`SETTLED`].
const ABOVE_CHANCE_EARLY: i32 = 4000;

/// Baseline, amplitude (absorbance, Q20) and interval (25 Hz samples, Q8) of a beat.
type Modulations = [i32; 3];

/// Finds beats and what they carry.
#[derive(Clone, Debug)]
struct Beats {
    absorbances: [i32; 3],
    /// Sums of three absorbances, newest last; the second is examined.
    smooth: [i32; REACH + 2],
    /// Rises of these over three samples, newest last; the centre is examined.
    rises: [i32; 2 * REACH + 1],
    heights: Ring<8>,
    /// Whether there was a beat within [`NO_BEAT`], and samples since it.
    beating: bool,
    since: i32,
    /// Place of the last beat between samples, Q8.
    fraction: i32,
    lowest: i32,
    highest: i32,
    sum: i64,
}

impl Beats {
    const fn new(absorbance: i32) -> Self {
        Self {
            absorbances: [absorbance; 3],
            smooth: [3 * absorbance; REACH + 2],
            rises: [0; 2 * REACH + 1],
            heights: Ring::new(),
            beating: false,
            since: 0,
            fraction: 0,
            lowest: 0,
            highest: 0,
            sum: 0,
        }
    }

    /// Examines the sample [`REACH`] ago: if a beat begins there, what the beat before it carried.
    #[expect(clippy::cast_possible_truncation, reason = "a mean of i32 is an i32")]
    fn push(&mut self, absorbance: i32, is_rapid: bool) -> Option<Modulations> {
        self.absorbances = [self.absorbances[1], self.absorbances[2], absorbance];
        self.smooth.copy_within(1.., 0);
        self.smooth[REACH + 1] = self.absorbances.iter().sum();
        self.rises.copy_within(1.., 0);
        self.rises[2 * REACH] = self.smooth[REACH + 1] - self.smooth[REACH - 2];

        let smooth = self.smooth[1];
        let extreme = extreme(self.smooth[0], smooth, self.smooth[2]);
        self.lowest = self.lowest.min(extreme);
        self.highest = self.highest.max(extreme);
        self.sum += i64::from(smooth);
        self.since += 1;
        if self.since > NO_BEAT {
            (self.beating, self.heights, self.since) = (false, Ring::new(), 0);
        }

        let [before, rise, after] = [self.rises[REACH - 1], self.rises[REACH], self.rises[REACH + 1]];
        // A rapid pulse has no separate second wave to reject, but taller neighbours within reach.
        let eased = usize::from(is_rapid);
        let steepest =
            (eased..2 * REACH + 1 - eased).all(|at| self.rises[at] < rise + i32::from(at >= REACH));
        if !steepest || rise <= 0 || rise < eighths(&self.heights, 4) >> (1 + eased) {
            return None;
        }
        self.heights.push(rise);
        let fraction = (128 * i64::from(after - before) / i64::from(2 * rise - before - after)) as i32;
        // What `smooth` adds to the sum's integral up to `fraction` after it.
        let edge = i64::from(smooth) * i64::from(fraction - 128);
        let beat = self.beating.then(|| {
            let interval = self.since * 256 + fraction - self.fraction;
            let baseline = (self.sum * 256 + edge) / (3 * i64::from(interval));
            [baseline as i32, (self.highest - self.lowest) / 3, interval]
        });
        (self.beating, self.since, self.fraction) = (true, 0, fraction);
        (self.lowest, self.highest, self.sum) = (extreme, extreme, -edge / 256);
        beat
    }
}

/// The middle of three values or, where it is the largest or the smallest, the vertex of the parabola through them.
fn extreme(before: i32, middle: i32, after: i32) -> i32 {
    if (middle > before) == (middle > after) && 2 * middle != before + after {
        let [slope, bend] = [i64::from(after - before), i64::from(2 * middle - before - after)];
        middle + i32::try_from(slope * slope / (8 * bend)).unwrap_or(0)
    } else {
        middle
    }
}

/// The three modulations on a common clock of 4 Hz.
#[derive(Clone, Debug)]
struct Window {
    beats: Beats,
    baseline: Baseline,
    /// Whether breathing was seen beyond doubt, so that its absence means apnoea.
    breathed: bool,
    /// Recent renewals in which the baseline showed fast breathing.
    fast: u8,
    amplitudes: Ring<8>,
    intervals: Ring<8>,
    outliers: i32,
    /// The last beat with its outliers, and the mean change between such beats in Q2.
    raw: Modulations,
    steps: Modulations,
    /// The last beat's, and 25 Hz samples in Q8 since its middle.
    modulations: Option<Modulations>,
    since: i32,
    /// 25 Hz samples in Q8 from the middle of the last beat to the next value.
    next_in: i32,
    values: Modulations,
    /// From one value to the next, cut to 16 bits; newest last.
    changes: [[i16; 3]; LONGEST],
    len: usize,
    fresh: usize,
    /// Values since the last gap in the beats.
    unbroken: usize,
    /// Mean of the last spectra, and how many it holds.
    evidence: Spectrum,
    spectra: i16,
}

impl Window {
    const fn new(absorbance: i32) -> Self {
        Self {
            beats: Beats::new(absorbance),
            baseline: Baseline::new(),
            breathed: false,
            fast: 0,
            amplitudes: Ring::new(),
            intervals: Ring::new(),
            outliers: 0,
            raw: [0; 3],
            steps: [0; 3],
            modulations: None,
            since: 0,
            next_in: 0,
            values: [0; 3],
            changes: [[0; 3]; LONGEST],
            len: 0,
            fresh: 0,
            unbroken: 0,
            evidence: Spectrum::new(),
            spectra: 0,
        }
    }

    /// A new reading when there is one.
    fn push(&mut self, absorbance: i32) -> Option<Reading<Rate>> {
        let is_rapid = (1..RAPID).contains(&self.values[2]);
        let beat = self.beats.push(absorbance, is_rapid).filter(|beat| beat[1] >= FAINT / 2);
        let smooth = &self.beats.smooth;
        self.baseline.push((smooth[REACH + 1] + smooth[REACH - 2] + smooth[REACH - 5]) / 9);
        self.since += 256;
        if self.since > BRIDGED * 256 {
            *self = Self { breathed: self.breathed, ..Self::new(absorbance) };
        }
        if beat.is_none() && self.since > NO_BEAT * if self.beats.beating { 512 } else { 256 } {
            return Some(Err(Reason::LowPerfusion));
        }
        let [baseline, amplitude, interval] = beat?;
        let distance = self.since - interval / 2;
        self.since = interval / 2;
        self.amplitudes.push(amplitude);
        self.intervals.push(interval);
        let Some(last) = self.modulations else {
            self.modulations = beat;
            self.values = [baseline, amplitude, interval];
            self.next_in = SPACING;
            self.raw = self.values;
            return Some(Err(Reason::Settling));
        };
        let usual = |value: i32, others: &Ring<8>, tenths: i32, instead: i32| {
            let median = eighths(others, 4);
            if (value - median).abs() * 10 <= median * tenths { value } else { instead }
        };
        let kept = [
            baseline,
            usual(amplitude, &self.amplitudes, 5, last[1]),
            usual(interval, &self.intervals, 3, last[2]),
        ];
        self.outliers += (if kept[2] == interval { 0 } else { 1000 } - self.outliers) / 16;
        for (which, &value) in [baseline, amplitude, interval].iter().enumerate() {
            self.steps[which] += ((value - self.raw[which]).abs() * 4 - self.steps[which]) / 24;
            self.raw[which] = value;
        }
        self.interpolate(last, kept, distance);
        if distance * 10 > 18 * eighths(&self.intervals, 4) {
            self.unbroken = 0;
        }
        self.modulations = Some(kept);
        if self.fresh < RENEWAL || self.len < SHORTEST {
            return None;
        }
        self.fresh = 0;
        let mut reading = self.rate();
        // Drop an artefact or a gap from the window as soon as enough signal follows it.
        let has_artefact = self.swing(self.len) > self.swing(SHORTEST) * if reading.is_ok() { 3 } else { 2 };
        if has_artefact || (reading.is_err() && (SHORTEST..self.len).contains(&self.unbroken)) {
            (self.len, self.spectra) = (SHORTEST, 0);
            self.baseline.forget_lines();
            reading = self.rate();
        }
        Some(reading.map(|(tenths, quality)| Measurement {
            value: rhythm::rate(tenths),
            quality,
            method: Method::PulseModulation,
            calibration: 0,
            delay_ms: self.delay_ms(),
        }))
    }

    /// The age of the middle of the window.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and positive")]
    fn delay_ms(&self) -> u32 {
        let lag = (REACH as i32 + 3) * 256 + eighths(&self.intervals, 4) / 2 + SPACING - self.next_in;
        self.len as u32 * 500 / rhythm::RATE_HZ as u32 + lag as u32 * 40 / 256
    }

    #[expect(clippy::cast_possible_truncation, reason = "between two i32; cut to 16 bits")]
    fn interpolate(&mut self, from: Modulations, to: Modulations, distance: i32) {
        while self.next_in <= distance {
            self.changes.copy_within(1.., 0);
            for which in 0..3 {
                let part = i64::from(to[which] - from[which]) * i64::from(self.next_in) / i64::from(distance);
                let value = from[which] + part as i32;
                self.changes[LONGEST - 1][which] = (value - self.values[which]).clamp(-CUT, CUT) as i16;
                self.values[which] = value;
            }
            self.len = (self.len + 1).min(LONGEST);
            self.fresh += 1;
            self.unbroken = (self.unbroken + 1).min(LONGEST);
            self.next_in += SPACING;
        }
        self.next_in -= distance;
    }

    #[expect(clippy::cast_possible_truncation, reason = "the span is small")]
    fn trace(&self, which: usize, irregular: bool) -> Option<Trace> {
        let changes = &self.changes[LONGEST - self.len..];
        let change = |at: usize| i32::from(changes[at][which]);
        match which {
            _ if !irregular => Trace::new(self.len, &change),
            2 => self.baseline.changes(self.len),
            _ => {
                Trace::new(self.len + 1 - SPAN, &|at| (at..at + SPAN).map(change).sum::<i32>() / SPAN as i32)
            }
        }
    }

    /// Mean change of the beats' baseline over the newest `len` values.
    fn swing(&self, len: usize) -> usize {
        self.changes[LONGEST - len..]
            .iter()
            .map(|changes| usize::from(changes[0].unsigned_abs()))
            .sum::<usize>()
            / len
    }

    /// Relative change of baseline plus amplitude from beat to beat, over that of the interval, in tenths.
    fn excess(&self, amplitude: i32, interval: i32) -> i32 {
        let excess = i64::from(self.steps[0] + self.steps[1]) * i64::from(interval * 10)
            / (i64::from(self.steps[2] + 1) * i64::from(amplitude));
        excess.try_into().unwrap_or(i32::MAX)
    }

    /// The rate in tenths per minute, and its quality.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "lengths and times of a window: small and positive"
    )]
    fn rate(&mut self) -> Result<(i32, Quality), Reason> {
        let amplitude = eighths(&self.amplitudes, 4);
        if amplitude < FAINT {
            return Err(Reason::LowPerfusion);
        }
        let interval = eighths(&self.intervals, 4);
        if self.outliers > NOISE {
            return Err(Reason::LowQuality);
        }
        // Half the pulse rate, in breaths per minute.
        let fastest = (60 * 25 * 256 / 2 / interval.max(1)).clamp(0, 60) as usize;
        let (excess, step) = (self.excess(amplitude, interval), self.steps[2] / 4);
        let scatter = step * 100 / interval.max(1);
        let irregular =
            scatter > ARRHYTHMIC || (excess < TIMING_ONLY.max(scatter * 3 / 2) && step > 4 * LEAST_INTERVAL);
        let beyond_timing = !irregular && excess >= BEYOND_TIMING;
        let mut rates = [0; 9];
        let (mut count, mut modulated, mut too_slow) = (0, false, [false; 3]);
        for (which, too_slow) in too_slow.iter_mut().enumerate() {
            let (least, most) = if which == 2 && !irregular {
                (LEAST_INTERVAL, interval / MOST_INTERVAL_PART)
            } else {
                (amplitude / LEAST_PART, amplitude / MOST_PART)
            };
            let Some(trace) = &self.trace(which, irregular) else { continue };
            let deviation = trace.deviation() as i32;
            modulated |= deviation >= least;
            *too_slow = self.breathed && deviation < least;
            if !(least..=most).contains(&deviation) {
                continue;
            }
            let spectrum = trace.spectrum(fastest);
            *too_slow = is_too_slow(&spectrum);
            let found = [
                trace.period(fastest).map(|(rate, _)| rate),
                spectrum.peak(),
                trace.counted().map(|count| count.rate),
            ];
            for rate in found.iter().flatten() {
                rates[count] = *rate;
                count += 1;
            }
            self.spectra = (self.spectra + 1).min(MEMORY);
            self.evidence.approach(&spectrum, self.spectra);
        }
        let pulse = 600 * 25 * 256 * 8 / self.intervals.iter().sum::<i32>().max(1);
        let (peak, lead) =
            self.baseline.peak(amplitude, |rate| self.is_pulse(rate, pulse)).unwrap_or_default();
        // Sinus arrhythmia puts a strong sideband just below the pulse rate.
        let is_sideband = (0..*RESTING.end()).contains(&(pulse - peak)) && excess < BEYOND_TIMING * 3 / 2;
        if peak > (pulse * 3 / 8).min(FAST) && lead >= DOMINANT && !is_sideband {
            self.fast = 2 * LASTING;
            // Uneven and alternating beats have lines of their own.
            let is_breathing = beyond_timing && (2 * peak - pulse).abs() > AGREEMENT;
            return if is_breathing { Ok((peak, UNCONFIRMED)) } else { Err(Reason::LowQuality) };
        }
        if self.breathed && !modulated {
            // A regular pulse that has lost all three modulations: apnoea.
            return Ok((0, UNCONFIRMED));
        }
        let rates = &mut rates[..count];
        sort(rates);
        let median = *rates.get(count / 2).ok_or(Reason::LowQuality)?;
        let votes = rates.iter().filter(|rate| (*rate - median).abs() <= AGREEMENT).count();
        let power = self.evidence.near(median);
        let is_early = self.len < SETTLED && median as usize * self.len < 5 * 600 * rhythm::RATE_HZ;
        let needed = if votes > VOTES && RESTING.contains(&median) { 0 } else { ABOVE_CHANCE };
        let needed = if irregular { ABOVE_CHANCE_IRREGULAR * scatter.clamp(15, 50) } else { needed };
        let needed = if is_early { needed.max(ABOVE_CHANCE_EARLY) } else { needed };
        if votes < VOTES || power < Spectrum::chance(median, fastest) + needed {
            // Baseline and amplitude have stopped moving, or move more slowly than can be counted.
            let too_slow = (too_slow[0] && too_slow[1]) || is_too_slow(&self.evidence);
            let credible = beyond_timing || (self.breathed && !irregular);
            return if too_slow && credible { Ok((0, UNCONFIRMED)) } else { Err(Reason::LowQuality) };
        }
        let line = self.baseline.strongest(median, pulse, self.len).ok_or(Reason::LowQuality)?;
        let confirmed = line.rate == median && line.lead >= CLEAR && median * 100 <= pulse * TRIGEMINY;
        // Few beats to a breath repeat only after several breaths, which leaves no line at that slower rate.
        let is_subharmonic = line.lead < PRESENT
            && rates[count - 1] - rates[count - 2] <= AGREEMENT / 5
            && rates[count - 2] > (median + AGREEMENT).max(pulse * 3 / 8);
        if is_subharmonic || !(confirmed || beyond_timing || (!irregular && RESTING.contains(&median))) {
            return Err(Reason::LowQuality);
        }
        self.breathed |=
            (beyond_timing || (confirmed && !irregular && line.lead >= DOMINANT)) && votes >= VOTES + 2;
        // Close to half the beats is what alternates (bigeminy, beats counted twice): tenths, four fifths of `fastest`.
        if median > fastest as i32 * 8 || self.may_be_alias(median, line, beyond_timing) {
            let dominant =
                beyond_timing && line.lead >= DOMINANT && (2 * line.rate - pulse).abs() > AGREEMENT;
            self.fast = if dominant { (self.fast + 1).min(2 * LASTING) } else { self.fast / 2 };
            return if self.fast >= LASTING { Ok((line.rate, UNCONFIRMED)) } else { Err(Reason::LowQuality) };
        }
        // One renewal does not turn fast breathing into a normal rate.
        self.fast /= 2;
        if self.fast > 0 && RESTING.contains(&median) {
            return Err(Reason::LowQuality);
        }
        let peak = self.evidence.peak().filter(|peak| (peak - median).abs() <= AGREEMENT).unwrap_or(median);
        Ok((median.midpoint(peak), Quality::clamped(((votes as i32 * 100 / 9 + power / 100) / 2).into())))
    }

    /// Whether a line of the baseline belongs to the pulse, at its present rate or one that it had for a quarter of
    /// the window. Rates are in tenths per minute.
    fn is_pulse(&self, rate: i32, pulse: i32) -> bool {
        let is_harmonic = |pulse: i32| (rate + PULSE_WIDTH) % pulse.max(1) < 2 * PULSE_WIDTH;
        let mut interval = self.values[2];
        let earlier = self.changes[LONGEST - SHORTEST..].iter().rev().filter(|changes| {
            interval -= i32::from(changes[2]);
            is_harmonic(600 * 25 * 256 / interval.max(1))
        });
        // The averages remove a harmonic above 140 /min, and the stronger fundamental above 150.
        rate < (pulse + 100).clamp(1400, 1500) && (is_harmonic(pulse) || earlier.count() > SHORTEST / 4)
    }

    const fn may_be_alias(&self, seen: i32, line: Line, beyond_timing: bool) -> bool {
        // Fast breathing averages out of a beat's baseline, but not out of its amplitude. Strong sinus arrhythmia
        // looks similar, so it needs a greater difference.
        let [baseline, amplitude, _] = self.steps;
        let needed = match 2 * amplitude / (baseline + 1) {
            ..5 => STRONG,
            5..7 if !beyond_timing => STRONG * 2 / 3,
            _ => PRESENT,
        };
        line.rate != seen && line.over_seen >= needed
    }
}

fn is_too_slow(spectrum: &Spectrum) -> bool {
    spectrum.peak() == Some(50) && spectrum.near(50) >= TOO_SLOW
}

/// Streaming respiration from the optical pulse.
#[derive(Clone, Debug)]
pub struct PulseRespiration {
    window: Option<Window>,
    reading: Reading<Rate>,
    /// 25 Hz samples since `reading`.
    age: u32,
}

impl PulseRespiration {
    pub(in super::super) const fn new() -> Self {
        Self { window: None, reading: Err(Reason::NoSignal), age: 0 }
    }

    pub(in super::super) fn push(&mut self, light: Light) {
        let absorbance = -light.infrared;
        let window = self.window.get_or_insert_with(|| {
            self.reading = Err(Reason::Settling);
            Window::new(absorbance)
        });
        self.age += 1;
        if let Some(reading) = window.push(absorbance) {
            (self.reading, self.age) = (reading, 0);
        }
    }

    /// Forgets everything: the light is of no use.
    pub(in super::super) const fn lose(&mut self, reason: Reason) {
        (self.window, self.reading) = (None, Err(reason));
    }

    /// 5..=120 breaths per minute; first after 25 s of pulse, new every 2 s.
    pub(in super::super) fn rate(&self) -> Reading<Rate> {
        self.reading
            .map(|measurement| Measurement { delay_ms: measurement.delay_ms + 40 * self.age, ..measurement })
    }
}
