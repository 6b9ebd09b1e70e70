//! Respiratory rate from one PPG wavelength, whose baseline, amplitude and beat interval all vary with breathing.
//!
//! `beats` measures these three modulations at each steepest rise of the 25 Hz absorbance (Karlen 2013, doi
//! 10.1109/TBME.2013.2246160; Charlton 2018, doi 10.1109/RBME.2017.2763681). They are interpolated to 4 Hz and
//! differentiated, which flattens the 1/f spectrum of vasomotion. Three estimators per modulation give nine rates over
//! 48 s. The median is reported if four agree, which takes at least two modulations, and the spectra of the last 80 s
//! have above-chance power there.
//!
//! The continuous `baseline` measures fast breathing and resolves its aliases. In an irregular rhythm it also replaces
//! the interval, and must oscillate at the rate more deeply than beat timing can explain.
//!
//! Breathing close to a harmonic of the pulse looks like slow breathing or apnoea in the beats, but it changes their
//! height or shape without moving their baseline. No slow rate is reported then.
#![expect(clippy::indexing_slicing, reason = "indices stay within the fixed array lengths")]

mod decision;
mod votes;

use self::decision::RESTING;
use super::super::filter::{Ring, octile};
use super::super::optics::Light;
use super::super::{Measurement, Method, Quality, Rate, Reading, Reason};
use super::baseline::Baseline;
use super::beats::{Beats, Modulations, NO_BEAT, REACH};
use super::estimators::{self, LONGEST, SHORTEST, Spectrum, UNCONFIRMED, agree, ratio};

/// The longest gap between beats that is interpolated: a quarter of the window. A longer gap restarts the analysis.
const BRIDGED: i32 = 300;
/// Below this quality, a window containing a gap is shortened to the signal after the gap.
const DOUBTFUL: Quality = Quality(40);
/// Samples between rate updates (2 s).
const UPDATE_INTERVAL: usize = 2 * estimators::RATE_HZ;
/// The spacing of the 4 Hz trace values, in 25 Hz samples (Q8).
const SPACING: i32 = 25 * 256 / 4;
/// Limit on the change per 0.25 s. Breathing never changes the light by this much (3 %).
const CUT: i32 = i16::MAX as i32;
/// Median amplitude below which noise hides breathing: 0.1 % of the light, Q20.
const FAINT: i32 = (1 << 20) / 1000;
/// A gap of 2 s between beats is a pause. The beat detector needs [`LEARNING`] beats to recover from one.
const PAUSE: i32 = 50 * 256;
const LEARNING: i32 = 4;
/// The baseline has moved if it differs from the last beat's by more than the amplitude divided by this.
const MOVED_PART: i32 = 42;
/// Beats over which the changes between beats are averaged.
const STEPS: i32 = 24;
/// Beats over which shape and distortion are averaged.
const SHAPES: i32 = 32;
/// Weight for the shape distortion expected from a pulse rate change: (relative interval change times this) squared.
const PACE_WEIGHT: i32 = 170;

/// Analysis window with the beats' baseline, amplitude and interval, resampled to 4 Hz.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
struct Window {
    /// Whether breathing has been clearly detected, so that a later lack of modulation can be reported as apnoea.
    breathed: bool,
    /// Count of recent updates in which the baseline showed fast breathing.
    fast: u8,
    /// One of the shorter recent beat intervals, because missed beats lengthen the others.
    pace: i32,
    /// The last reported respiratory rate in tenths per minute, or 0. It is kept across gaps.
    published: i32,
    /// The baseline's dominant spectral line in tenths per minute, if it may stand in for a vote, or 0.
    dominant: i32,
    /// The last rate that beat timing could not explain, in tenths per minute, and the number of updates for which it
    /// remains established.
    established: i32,
    support: i32,
    /// Beats since the start or a pause, up to [`LEARNING`].
    learnt: i32,
    /// The number of beats averaged in `steps`. Starting above 0 limits the weight of the first, least reliable ones.
    averaged: i32,
    outliers: i32,
    /// Time since the middle of the last beat, in 25 Hz samples (Q8). `next_in` is the time from that beat to the next
    /// trace value.
    since: i32,
    next_in: i32,
    len: usize,
    fresh: usize,
    /// The number of trace values since the last gap between beats.
    unbroken: usize,
    /// The number of spectra averaged in `evidence`.
    spectra: i32,
    /// Mean shape of the beats in which the baseline moved. `shapes` counts them.
    usual_shape: [i32; 3],
    shapes: i32,
    /// Decaying sum of deviations from the usual beat shape that neither the baseline nor the pulse rate explains.
    distortion: i32,
    /// The last beat's measurements before outlier removal. `steps` is their mean beat-to-beat change, in Q2.
    raw: Modulations,
    steps: Modulations,
    /// The last beat's measurements after outlier removal; zeros before the first beat.
    modulations: Modulations,
    values: Modulations,
    amplitudes: Ring<8>,
    intervals: Ring<8>,
    /// Differences between successive trace values, clamped to 16 bits, newest last.
    changes: [[i16; 3]; LONGEST],
    /// The running mean of recent modulation spectra.
    evidence: Spectrum,
    beats: Beats,
    baseline: Baseline,
}

impl Window {
    const fn new(absorbance: i32, published: i32) -> Self {
        Self {
            breathed: false,
            fast: 0,
            pace: 0,
            published,
            dominant: 0,
            established: 0,
            support: 0,
            learnt: 0,
            averaged: 2,
            outliers: 0,
            since: 0,
            next_in: 0,
            len: 0,
            fresh: 0,
            unbroken: 0,
            spectra: 0,
            usual_shape: [0; 3],
            shapes: 0,
            distortion: 0,
            raw: [0; 3],
            steps: [0; 3],
            modulations: [0; 3],
            values: [0; 3],
            amplitudes: Ring::new(),
            intervals: Ring::new(),
            changes: [[0; 3]; LONGEST],
            evidence: Spectrum::new(),
            beats: Beats::new(absorbance),
            baseline: Baseline::new(),
        }
    }

    #[inline(never)] // Keeps a second window out of the caller's stack frame.
    const fn restart(&mut self, absorbance: i32) {
        let breathed = self.breathed;
        *self = Self::new(absorbance, self.published);
        self.breathed = breathed;
    }

    /// Processes one absorbance sample and returns a reading if it has been updated.
    #[inline(never)] // Not inlining saves flash.
    fn push(&mut self, absorbance: i32) -> Option<Reading<Rate>> {
        let beat =
            self.beats.push(absorbance, self.pace, self.len < SHORTEST).filter(|beat| beat[1] >= FAINT / 2);
        self.baseline.push(self.beats.mean());
        self.since += 256;
        if self.since > BRIDGED * 256 {
            self.restart(absorbance);
        }
        if beat.is_none() && self.since > NO_BEAT * if self.beats.beating { 512 } else { 256 } {
            return Some(Err(Reason::LowPerfusion));
        }
        let beat @ [baseline, amplitude, interval] = beat?;
        let distance = self.since - interval / 2;
        self.since = interval / 2;
        self.amplitudes.push(amplitude);
        self.intervals.push(interval);
        self.pace = octile(&self.intervals, 2);
        let longest = 18 * octile(&self.intervals, 4);
        let is_gap = distance * 10 > longest;
        if is_gap && distance + self.since > PAUSE {
            self.learnt = 0;
        } else if interval > PAUSE && interval * 10 > longest {
            // At a slow pulse, one missed beat gives a long interval instead of a gap. Exclude it and the next
            // interval from the beat-to-beat variation.
            self.learnt = self.learnt.min(LEARNING - 2);
        }
        self.learn(&beat);
        let last = self.modulations;
        if last[2] == 0 {
            (self.modulations, self.values, self.next_in) = (beat, beat, SPACING);
            return Some(Err(Reason::Settling));
        }
        let usual = |value: i32, others: &Ring<8>, tenths: i32, instead: i32| {
            let median = octile(others, 4);
            if (value - median).abs() * 10 <= median * tenths { value } else { instead }
        };
        let kept = [
            baseline,
            usual(amplitude, &self.amplitudes, 5, last[1]),
            usual(interval, &self.intervals, 3, last[2]),
        ];
        self.outliers += (if kept[2] == interval { 0 } else { 1000 } - self.outliers) / 16;
        self.interpolate(last, kept, distance);
        if is_gap {
            self.unbroken = 0;
        }
        self.modulations = kept;
        if self.fresh < UPDATE_INTERVAL || self.len < SHORTEST {
            return None;
        }
        self.fresh = 0;
        self.support = (self.support - 1).max(0);
        let amplitude = octile(&self.amplitudes, 4);
        let mut reading = self.rate(amplitude);
        // Drop an artefact or a gap from the window as soon as enough signal follows it.
        let has_artefact =
            self.swing(self.len) > self.swing(SHORTEST) * if reading.is_some() { 3 } else { 2 };
        if has_artefact
            || (reading.is_none_or(|(_, quality)| quality < DOUBTFUL)
                && (SHORTEST..self.len).contains(&self.unbroken))
        {
            (self.len, self.spectra) = (SHORTEST, 0);
            self.baseline.forget_lines();
            reading = self.rate(amplitude);
        }
        // A known rate needs less evidence. A slow line may be vasomotion, so it counts only after a gap or an artefact.
        let slowest = if self.len < LONGEST { 1 } else { *RESTING.start() };
        if reading.is_none() && self.dominant >= slowest && agree(self.dominant, self.published) {
            reading = Some((self.dominant, UNCONFIRMED));
        }
        self.published = reading.map_or(self.published, |(tenths, _)| tenths);
        let reason = if amplitude < FAINT { Reason::LowPerfusion } else { Reason::LowQuality };
        Some(reading.ok_or(reason).map(|(tenths, quality)| Measurement {
            value: estimators::rate(tenths),
            quality,
            method: Method::PulseModulation,
            calibration: 0,
            delay_ms: self.delay_ms(),
        }))
    }

    /// Updates the mean changes between beats, their usual shape and the distortion.
    #[inline(never)] // Not inlining saves flash.
    fn learn(&mut self, beat: &Modulations) {
        if self.learnt < LEARNING {
            self.learnt += 1;
        } else {
            let moved = (beat[0] - self.raw[0]).abs() > beat[1] / MOVED_PART;
            self.shapes += i32::from(moved && self.shapes < SHAPES);
            self.averaged = (self.averaged + 1).min(STEPS);
            let mut unexplained = 0;
            for (which, value) in beat.iter().enumerate() {
                self.steps[which] +=
                    ratio((value - self.raw[which]).abs() * 4 - self.steps[which], self.averaged);
                let departure = self.beats.shape[which] - self.usual_shape[which];
                if moved {
                    self.usual_shape[which] += ratio(departure, self.shapes);
                } else if which < 2 {
                    unexplained += departure.abs();
                } else if self.shapes > SHAPES / 4 {
                    // A change of the pulse rate beyond that of sinus arrhythmia also changes the shape.
                    let change = ratio(departure * PACE_WEIGHT, *value);
                    // Make no such allowance for a doubled interval, which means that breaths were being counted as
                    // beats.
                    if (change - PACE_WEIGHT / 2).abs() > 5 {
                        unexplained -= change * change;
                    }
                }
            }
            self.distortion += unexplained.clamp(0, 255) - self.distortion / SHAPES;
        }
        self.raw = *beat;
    }

    /// Returns the measurement delay: the time since the middle of the analysis window, in milliseconds.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and positive")]
    fn delay_ms(&self) -> u32 {
        let lag = (REACH as i32 + 3) * 256 + octile(&self.intervals, 4) / 2 + SPACING - self.next_in;
        self.len as u32 * 500 / estimators::RATE_HZ as u32 + lag as u32 * 40 / 256
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "an interpolated value lies between two i32 values, and each change is clamped to fit in an i16"
    )]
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

    /// Mean change of the beats' baseline over the newest `len` values.
    fn swing(&self, len: usize) -> usize {
        self.changes[LONGEST - len..]
            .iter()
            .map(|changes| usize::from(changes[0].unsigned_abs()))
            .sum::<usize>()
            / len
    }
}

/// Streaming respiration from the optical pulse.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub struct PulseRespiration {
    reading: Reading<Rate>,
    /// 25 Hz samples since `reading` was computed.
    age: u32,
    /// The window's last reported rate, which outlives the window.
    published: i32,
    window: Option<Window>,
}

impl PulseRespiration {
    pub(in super::super) const fn new() -> Self {
        Self { window: None, reading: Err(Reason::NoSignal), age: 0, published: 0 }
    }

    pub(in super::super) fn push(&mut self, light: Light) {
        let absorbance = -light.infrared;
        let window = self.window.get_or_insert_with(|| {
            self.reading = Err(Reason::Settling);
            Window::new(absorbance, self.published)
        });
        self.age += 1;
        if let Some(reading) = window.push(absorbance) {
            (self.reading, self.age, self.published) = (reading, 0, window.published);
        }
    }

    /// Resets the respiration analysis because the PPG signal is unusable for `reason`.
    pub(in super::super) const fn invalidate(&mut self, reason: Reason) {
        (self.window, self.reading) = (None, Err(reason));
    }

    /// Returns the respiratory rate (5 to 120 /min), first available after 25 s of pulse and updated every 2 s.
    pub(in super::super) fn rate(&self) -> Reading<Rate> {
        self.reading
            .map(|measurement| Measurement { delay_ms: measurement.delay_ms + 40 * self.age, ..measurement })
    }
}
