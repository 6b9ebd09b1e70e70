//! Beats, heart rate and signal quality of one ECG lead.
//!
//! Owns what is published of the heart's electricity, and why something is not. Knows neither rhythm classes nor
//! leads. `signal` makes peaks of samples, `chain` decides 1.5 s later which of them are beats, `shapes` knows
//! what beats look like; this file counts them. Sources are named where they are used; written from the papers, not
//! from anybody's code.

mod chain;
mod shapes;
mod signal;
mod spikes;
#[cfg(test)]
mod tests;

use super::filter::Ring;
use super::variability::{Tachogram, Variability};
use super::{Measurement, Method, Quality, Rate, Reading, Reason, UnsupportedRate};
use chain::{Chain, ONE};
pub(super) use signal::HZ;
use signal::{PLACE, Peak, Signal};

/// Input limit, +-1 V in microvolt: beyond the input range of any ECG front end, and far from overflow.
const LIMIT: i32 = 1_000_000;
/// A second whose samples span less than this (microvolt) is flat; a QRS spans at least 100.
const FLAT: i32 = 50;
/// Two flat seconds are a lost lead: one may be a pause between slow beats.
const FLAT_SECONDS: u8 = 2;
/// Electrodes that were off for this long may return in another place, or on another patient.
const REAPPLIED_SECONDS: u16 = 60;
/// A second of which more than one sample in this many is at the rail is clipped: wider than any QRS.
const RAILED: u16 = 8;
/// Fractions of ticks per second.
const UNITS_PER_SECOND: u32 = HZ << PLACE;
/// Beats of the first 600 ms are counted, but not told: the means are not full yet, and what the start cuts off looks
/// like a QRS.
const UNTOLD: u32 = 72;
/// Rate over the beats of the last 10 s, as bedside monitors average it; up to [`INTERVALS`] of them.
const AVERAGED: u32 = 10 * UNITS_PER_SECOND;
const INTERVALS: usize = 24;
/// Fewest intervals that make a rate, unless one of them is a pause.
const FEWEST: u64 = 3;
/// An interval from 3 s on is a pause. It counts towards the rate unless movement may have hidden beats in it.
const PAUSE_SECONDS: u32 = 3;
const PAUSE: u32 = PAUSE_SECONDS * UNITS_PER_SECOND;
/// An interval beyond this (33 bpm) is slow.
const SLOW: u32 = UNITS_PER_SECOND * 9 / 5;
/// Longer pauses count as this: 3 bpm.
const LONGEST: u32 = 20 * UNITS_PER_SECOND;
/// Beats are steady when this many differ by at most one part in [`STEADY_PART`], in interval and in height.
const STEADY_BEATS: usize = 8;
const STEADY_PART: i32 = 5;
/// Steady beats after which a swing is their own: more than are still undecided when movement starts.
const OWN_SWING: u8 = 6;
/// After this long without a beat, a pulse can no longer stem from the last beats.
const PULSE_OUTLASTS: u32 = 20 * HZ;
/// Least certainty of a steady rhythm, percent.
const STEADY_QUALITY: i32 = 60;
/// Without a beat for this long the heart is reported not to beat.
const NO_BEAT_SECONDS: u32 = 4;
/// Without a beat for this long, the thresholds are relearnt if they refuse possible beats.
const RELEARN_SECONDS: u32 = 6;
/// Quality from which rate and beats are trusted.
const TRUSTED: u8 = 50;
/// Odds, in 1/256 octave, of a decision that is certain: about one octave.
const CERTAIN: i32 = 240;
/// Likeness (of 127) of peaks in white noise to shapes learnt in it, and of beats.
const CHANCE: i32 = 90;
const SAME: i32 = 110;

/// A detected beat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beat {
    /// Samples between its R peak and the sample just pushed.
    pub samples_ago: u32,
    /// Whether the signal around it is clean enough to count on it.
    pub trusted: bool,
}

/// One step of the detector at [`HZ`], for rhythm analysis.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tick {
    /// The ECG, low-pass filtered.
    pub(super) microvolt: i32,
    /// Whether the signal starts, or resumes after a gap.
    pub(super) is_first: bool,
    /// The interval that ends with the beat settled in this step.
    pub(super) interval: Option<Interval>,
}

/// The time between two beats.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    /// At most 20 s.
    pub(super) ms: u32,
    /// Ticks since the second beat.
    pub(super) age: u32,
    /// Whether that beat is trusted.
    pub(super) is_trusted: bool,
    /// Whether it is a pause in which beats may have been missed.
    pub(super) is_doubtful: bool,
}

/// What the front end's lead-off comparator says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Electrodes {
    /// There is no comparator: a flat signal is taken for a lost electrode.
    #[default]
    Unknown,
    /// All in contact: a flat signal is a heart that does not beat.
    On,
    /// At least one is off.
    Off,
}

/// Streaming beat detector and heart rate.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields first: short offsets save flash.
pub struct Ecg {
    rate_hz: u16,
    electrodes: Electrodes,
    /// Samples for which the electrodes have been off, or seemed so.
    lost: u16,
    /// Whether they were off for [`REAPPLIED_SECONDS`] before this signal started.
    is_reapplied: bool,
    /// Seconds since the electrodes last moved.
    calm_seconds: u8,
    /// Whether the electrodes were still in a second without a beat, since the last beat.
    rested: bool,
    /// The same for the last interval.
    was_rested: bool,
    /// One bit for each of the last eight intervals: whether it was a pause.
    pauses: u8,
    /// Recent steady beats that look like movement.
    steady: u8,
    /// Tick at which learning started.
    started: u32,
    level: Level,
    tick: Option<Tick>,
    last: Option<Peak>,
    /// Intervals between the last beats, 1/16 tick.
    intervals: Ring<INTERVALS>,
    signal: Signal,
    chain: Chain,
    tachogram: Tachogram,
}

impl Ecg {
    /// For samples at `rate_hz`, 100..=500 Hz.
    ///
    /// # Errors
    /// [`UnsupportedRate`] outside that range.
    pub fn new(rate_hz: u16) -> Result<Self, UnsupportedRate> {
        if !(100..=500).contains(&rate_hz) {
            return Err(UnsupportedRate { signal: "ECG", hz: rate_hz, low: 100, high: 500 });
        }
        Ok(Self::start(rate_hz))
    }

    fn start(rate_hz: u16) -> Self {
        Self {
            rate_hz,
            electrodes: Electrodes::Unknown,
            level: Level::default(),
            lost: 0,
            is_reapplied: false,
            calm_seconds: 0,
            rested: false,
            was_rested: false,
            pauses: 0,
            steady: 0,
            signal: Signal::new(rate_hz),
            started: 0,
            chain: Chain::new(),
            last: None,
            intervals: Ring::new(),
            tachogram: Tachogram::new(),
            tick: None,
        }
    }

    /// As if it had run since `tick` was 0.
    #[cfg(test)]
    pub(super) const fn wake_at(&mut self, tick: u32) {
        self.signal.wake_at(tick);
        self.started = tick;
    }

    pub(super) const fn set_electrodes(&mut self, electrodes: Electrodes) {
        self.electrodes = electrodes;
    }

    /// Forgets everything but the electrodes and whether the signal is flat.
    pub(super) fn relearn(&mut self) {
        *self = Self {
            electrodes: self.electrodes,
            level: self.level.clone(),
            is_reapplied: self.lost / self.rate_hz >= REAPPLIED_SECONDS,
            ..Self::start(self.rate_hz)
        };
    }

    /// Admits peaks as small as P waves again, if there was no beat for long and the patient `has_pulse`.
    pub(super) fn compare_with_pulse(&mut self, has_pulse: impl FnOnce() -> bool) {
        if self.silence() > PULSE_OUTLASTS && has_pulse() {
            self.chain.lower_floor();
        }
    }

    /// One sample in microvolt, limited to +-1 V. Returns the beat that is settled now, 1.5 s (after the start up to
    /// 3 s) after it happened.
    #[inline(never)] // Saves flash.
    pub fn push(&mut self, microvolt: i32) -> Option<Beat> {
        let sample = microvolt.clamp(-LIMIT, LIMIT);
        self.tick = None;
        self.level.push(sample, self.rate_hz);
        if self.is_lead_off() {
            self.lost = self.lost.saturating_add(1);
            return None;
        }
        if self.lost > 0 {
            self.relearn();
        }
        if !self.signal.push(sample) {
            return None;
        }
        if let Some(peak) = self.signal.peak() {
            self.chain.add(peak, &self.signal);
        }
        let now = self.signal.now();
        if now.is_multiple_of(HZ) {
            let beating = self.chain.is_beating(now);
            self.signal.follow_swing(beating && self.silence() < PAUSE_SECONDS * HZ && !self.is_slow());
            let calm = self.chain.is_calm(&self.signal);
            self.calm_seconds = if calm { self.calm_seconds.saturating_add(1) } else { 0 };
            self.rested |= calm && !beating;
        }
        if self.silence() > RELEARN_SECONDS * HZ
            && self.chain.may_miss_beats()
            && self.chain.has_learnt()
            && now.wrapping_sub(self.started) > RELEARN_SECONDS * HZ
        {
            self.chain.relearn();
            self.started = now;
        }
        self.tick = Some(Tick { microvolt: self.signal.smooth(), is_first: now == 1, interval: None });
        self.decide()
    }

    pub(super) const fn is_reapplied(&self) -> bool {
        self.is_reapplied
    }

    /// The step that the newest sample completed.
    pub(super) const fn tick(&self) -> Option<Tick> {
        self.tick
    }

    fn decide(&mut self) -> Option<Beat> {
        let missed = self.chain.may_miss_beats();
        let peak = self.chain.decide(&self.signal, self.started)?;
        let trusted = self.quality().percent() >= TRUSTED;
        if let Some(last) = self.last.replace(peak) {
            let interval = peak.place().wrapping_sub(last.place());
            if interval < PAUSE {
                self.tachogram.push(interval, trusted);
            } else if interval < RELEARN_SECONDS * UNITS_PER_SECOND {
                self.tachogram.interrupt();
            } else {
                self.tachogram = Tachogram::new();
            }
            let is_doubtful = !self.count(interval, missed);
            if let Some(tick) = &mut self.tick {
                let ms = interval.min(LONGEST) * 1000 / UNITS_PER_SECOND;
                tick.interval =
                    Some(Interval { ms, age: self.signal.age(&peak), is_trusted: trusted, is_doubtful });
            }
        }
        self.was_rested = core::mem::take(&mut self.rested) && !missed;
        if trusted {
            self.chain.trust_heights();
        }
        // Movement does not repeat so exactly: the swing comes from fast or wide complexes.
        let steady = self.calm_seconds == 0 && self.is_steady();
        self.steady = if steady { (self.steady + 1).min(OWN_SWING) } else { self.steady.saturating_sub(1) };
        if self.steady == OWN_SWING {
            self.signal.adopt_swing();
        }
        (peak.middle > UNTOLD).then(|| Beat { samples_ago: self.signal.samples_since(peak.place()), trusted })
    }

    /// Adds an interval to the rate, and returns whether it counts. `missed`: it holds a refused peak that may have been a beat.
    fn count(&mut self, interval: u32, missed: bool) -> bool {
        let is_pause = interval >= PAUSE;
        self.pauses = self.pauses << 1 | u8::from(is_pause);
        let is_first_pause = self.pauses == 1;
        let is_doubtful = is_pause && (!self.rested || (is_first_pause && missed));
        // A single pause is not averaged with the rhythm before or after it.
        if is_doubtful || is_first_pause || (self.pauses == 0b10 && interval <= SLOW) {
            self.intervals = Ring::new();
        }
        if !is_doubtful {
            self.intervals.push(interval.min(LONGEST).cast_signed());
        }
        !is_doubtful
    }

    fn is_steady(&self) -> bool {
        are_alike(self.intervals.iter().rev()) && are_alike(self.chain.heights())
    }

    /// Whether the last interval was long enough for the swing to die away between beats.
    fn is_slow(&self) -> bool {
        self.intervals.iter().next_back().is_some_and(|interval| interval.unsigned_abs() > SLOW)
    }

    /// Heart rate over the last 10 s, saturating at 3 and 300 bpm. First value about 5 s after the lead is on.
    ///
    /// # Errors
    /// The reason why there is none.
    pub fn heart_rate(&self) -> Reading<Rate> {
        let (mut count, mut sum, mut enough) = (0, 0, false);
        let quality = self.state()?;
        for interval in self.intervals.iter().rev().map(i32::unsigned_abs) {
            if enough && sum + interval > AVERAGED {
                break;
            }
            (count, sum) = (count + 1, sum + interval);
            enough |= count >= FEWEST || interval >= PAUSE;
        }
        if !enough {
            return Err(Reason::Settling);
        }
        let since = self.last.map_or(0, |last| (self.signal.now() << PLACE).wrapping_sub(last.place()));
        Ok(Measurement {
            value: Rate::clamped(
                u64::from(600 * UNITS_PER_SECOND) * count / u64::from(sum.max(1)),
                30..=3000,
            ),
            quality,
            method: Method::EcgBeats,
            calibration: 0,
            delay_ms: (since + sum / 2) * 1000 / UNITS_PER_SECOND,
        })
    }

    /// Variability of the accepted beats' intervals.
    pub(super) fn variability(&self) -> Reading<Variability> {
        self.state()?;
        self.tachogram.variability()
    }

    /// How clean the signal is; `None` before enough of it was seen.
    pub(super) fn signal_quality(&self) -> Option<Quality> {
        self.chain.has_learnt().then(|| self.quality())
    }

    /// Why nothing can be said now, else how well it can.
    pub(super) fn state(&self) -> Result<Quality, Reason> {
        if self.electrodes != Electrodes::Off && self.level.is_unknown() {
            return Err(Reason::NoSignal);
        }
        if self.is_lead_off() {
            return Err(Reason::LeadOff);
        }
        if self.level.saturated {
            return Err(Reason::Saturated);
        }
        if self.chain.awaits_qrs(self.signal.now()) {
            return Err(Reason::Settling);
        }
        let silence = self.silence();
        if silence > NO_BEAT_SECONDS * HZ {
            // Where electrodes move, and while the front end recovers, beats may be there unseen.
            let calm = u32::from(self.calm_seconds) >= NO_BEAT_SECONDS
                || (self.rested && self.was_rested && self.is_slow());
            return Err(if calm { Reason::NoBeat } else { Reason::LowQuality });
        }
        if self.last.is_none() {
            return Err(Reason::Settling);
        }
        let quality = self.quality();
        if (silence > PAUSE_SECONDS * HZ && !self.is_slow()) || quality.percent() < TRUSTED {
            return Err(Reason::LowQuality);
        }
        Ok(quality)
    }

    /// Ticks from the last beat (or the start) to what is decided.
    pub(super) fn silence(&self) -> u32 {
        let last = self.last.map_or(0, |last| last.middle);
        self.chain.decided_until(self.signal.now()).wrapping_sub(last)
    }

    fn is_lead_off(&self) -> bool {
        match self.electrodes {
            Electrodes::Off => true,
            Electrodes::Unknown => self.level.flat_seconds >= FLAT_SECONDS,
            Electrodes::On => false,
        }
    }

    /// The lesser of how certain the last decisions and how alike the last beats were, less the movement of the
    /// electrodes.
    fn quality(&self) -> Quality {
        let certain = self.chain.certainty() * 100 / CERTAIN;
        // Close decisions that yield a steady rhythm were right.
        let certain = if certain < STEADY_QUALITY && self.is_steady() { STEADY_QUALITY } else { certain };
        let alike = (self.chain.likeness() - CHANCE) * 100 / (SAME - CHANCE);
        // Each beat of a slow heart swings the baseline by itself.
        let is_own = self.is_slow() && self.was_rested;
        let disturbed = if is_own { 0 } else { self.chain.disturbance(&self.signal) * 2 / 3 };
        Quality::clamped((certain.clamp(0, 100).min(alike) * (ONE - disturbed) / ONE).into())
    }
}

/// Whether the first [`STEADY_BEATS`] values are nearly equal.
fn are_alike(values: impl Iterator<Item = i32>) -> bool {
    let (mut count, mut low, mut high) = (0, i32::MAX, 0);
    for value in values.take(STEADY_BEATS) {
        (count, low, high) = (count + 1, value.min(low), value.max(high));
    }
    count == STEADY_BEATS && high - low <= high / STEADY_PART
}

/// What the samples of the last second say of the front end.
#[derive(Clone, Debug, Default)]
struct Level {
    samples: u16,
    span: Option<[i32; 2]>,
    railed: u16,
    flat_seconds: u8,
    saturated: bool,
}

impl Level {
    fn push(&mut self, sample: i32, rate_hz: u16) {
        let [low, high] = self.span.unwrap_or([sample; 2]);
        let [low, high] = [low.min(sample), high.max(sample)];
        self.span = Some([low, high]);
        self.railed += u16::from(sample.abs() == LIMIT);
        self.samples += 1;
        if self.samples >= rate_hz {
            let flat = high - low < FLAT;
            *self = Self {
                samples: 0,
                span: Some([sample; 2]),
                railed: 0,
                flat_seconds: if flat { self.flat_seconds.saturating_add(1) } else { 0 },
                saturated: self.railed > rate_hz / RAILED,
            };
        }
    }

    const fn is_unknown(&self) -> bool {
        self.span.is_none()
    }
}
