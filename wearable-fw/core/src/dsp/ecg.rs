//! QRS detection (R-peak detection), heart rate and signal quality for one electrocardiogram (ECG, EKG) lead.
//!
//! `signal` finds peaks in the samples, `beat_tracker` decides 1.5 s later which peaks are beats, and `templates` holds the beat
//! templates. This module derives the rate, or the reason why none is available. The algorithms are implemented from
//! the papers cited, not from existing code.

mod beat_tracker;
mod signal;
mod spikes;
mod templates;
#[cfg(test)]
mod tests;

use super::filter::Ring;
use super::variability::{Tachogram, Variability};
use super::{Measurement, Method, Quality, Rate, Reading, Reason, UnsupportedRate};
use beat_tracker::{BeatTracker, ONE};
pub(super) use signal::HZ;
use signal::{MIN_BEAT_HEIGHT, Peak, Signal, TIME_FRACTION_BITS};

/// Input limit, +-1 V in microvolt: beyond the input range of any ECG front end, and far from overflow.
const LIMIT: i32 = 1_000_000;
/// A second of ECG whose range is below this many microvolts is flat. A QRS spans at least 100.
const FLAT: i32 = 50;
/// Consecutive flat seconds that indicate ECG lead off. A single one may be a pause between slow beats.
const FLAT_SECONDS: u8 = 2;
/// After this many seconds of ECG lead off, assume that the electrodes may have been moved to another position or
/// patient.
const REAPPLIED_SECONDS: u16 = 60;
/// A shorter lead off, as when the patient collapses, keeps the minimum beat height so that P waves stay excluded.
const BRIEF_LEAD_OFF_SECONDS: u16 = 5;
/// A second of ECG is clipped if more than `1 / RAILED` of its samples are at the input limit, which is longer than any
/// QRS.
const RAILED: u16 = 8;
/// No heart moves the baseline by more microvolts per 100 ms than this, averaged over a second.
const ARTEFACT_SWING: i32 = 2000;
/// Beat timing units (1/16 tick) per second.
const UNITS_PER_SECOND: u32 = HZ << TIME_FRACTION_BITS;
/// Beats in the first 600 ms are counted but not reported, because the filters are still filling and a truncated wave
/// can look like a QRS.
const WARM_UP_TICKS: u32 = 72;
/// The heart rate is averaged over the last 10 s, as on bedside monitors, using at most [`INTERVALS`] intervals.
const AVERAGING_WINDOW: u32 = 10 * UNITS_PER_SECOND;
const INTERVALS: usize = 24;
/// Minimum beat intervals required for a heart rate, unless one of them is a pause.
const MIN_INTERVALS: u64 = 3;
/// A beat interval of 3 s or more is a pause. It counts towards the rate unless movement or clipping may have hidden
/// beats in it.
const PAUSE_SECONDS: u32 = 3;
const PAUSE: u32 = PAUSE_SECONDS * UNITS_PER_SECOND;
/// A beat interval longer than this (33 bpm) counts as slow.
const SLOW: u32 = UNITS_PER_SECOND * 9 / 5;
/// Beat intervals are capped at this length (3 bpm).
const LONGEST: u32 = 20 * UNITS_PER_SECOND;
/// The number of recent beats checked for a steady rhythm. Their intervals and heights may vary by at most one part in
/// [`STEADY_PART`].
const STEADY_BEATS: usize = 8;
const STEADY_PART: i32 = 5;
/// Steady beats required before baseline movement is attributed to the heart itself. This exceeds the number of beats
/// still undecided when electrode movement starts.
const OWN_SWING: u8 = 6;
/// Ticks without an ECG beat after which a pulse reading means that beats are being missed. Until then, the pulse
/// average may still reflect earlier beats.
const PULSE_OUTLASTS: u32 = 20 * HZ;
/// Minimum detection certainty assigned to a steady rhythm, in percent.
const STEADY_QUALITY: i32 = 60;
/// Seconds without a beat before asystole is reported.
const NO_BEAT_SECONDS: u32 = 4;
/// After this many seconds without a beat, the thresholds are relearnt if they are rejecting possible beats.
const RELEARN_SECONDS: u32 = 6;
/// For this many ticks after start-up, the thresholds may have been learnt from the artefact of attaching the electrodes.
const START_UP: u32 = 22 * HZ;
/// Minimum signal quality, in percent, for trusting beats and the heart rate.
const TRUSTED: u8 = 50;
/// The log-odds margin, in 1/256 octave, at which a beat decision counts as certain.
const CERTAIN: i32 = 240;
/// Template correlation (out of 127) reached by white noise. `SAME` is the level for real beats.
const CHANCE: i32 = 90;
const SAME: i32 = 110;

/// A detected beat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beat {
    /// Samples between the beat's R peak and the latest sample.
    pub samples_ago: u32,
    /// Whether the signal around the beat is clean enough to rely on.
    pub trusted: bool,
}

/// The beat detector's output for one tick (at [`HZ`]), which is the input to rhythm analysis.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tick {
    /// The ECG, low-pass filtered.
    pub(super) microvolt: i32,
    /// Whether the signal starts, or resumes after a gap.
    pub(super) is_first: bool,
    /// The interval ending with the beat confirmed in this step, if any.
    pub(super) interval: Option<Interval>,
}

/// The time between two beats.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    /// The interval in milliseconds, capped at 20 s.
    pub(super) ms: u32,
    /// Ticks since the beat that ends the interval.
    pub(super) age: u32,
    /// Whether the beat that ends the interval is trusted.
    pub(super) is_trusted: bool,
    /// Whether the interval is a pause in which beats may have been missed.
    pub(super) is_doubtful: bool,
}

/// The electrode state reported by the ECG front end's lead-off comparator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Electrodes {
    /// No lead-off comparator is available, so a flat signal is treated as lead off.
    #[default]
    Unknown,
    /// All electrodes are in contact, so a flat signal is treated as asystole.
    On,
    /// At least one electrode is off.
    Off,
}

/// Streaming beat detector and heart rate.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub struct Ecg {
    rate_hz: u16,
    electrodes: Electrodes,
    /// The duration of the reported or suspected ECG lead off, in samples.
    lost: u16,
    /// Whether the electrodes were off for at least [`REAPPLIED_SECONDS`] before this signal started.
    is_reapplied: bool,
    /// Whether a learnt minimum beat height was kept over an interruption, which may have been the patient's collapse.
    is_resumed: bool,
    /// Seconds since the electrodes last moved.
    calm_seconds: u8,
    /// Seconds since beats may have been hidden by clipping, a large artefact or thresholds that were too high.
    visible_seconds: u8,
    /// Whether a second with neither a beat nor electrode movement has passed since the last beat.
    rested: bool,
    /// Whether the previous beat interval contained a quiet second and no possibly missed beat.
    was_rested: bool,
    /// One bit for each of the last eight intervals: whether it was a pause.
    pauses: u8,
    /// Count of recent steady beats during apparent electrode movement.
    steady: u8,
    /// Tick at which learning started.
    started: u32,
    level: Level,
    tick: Option<Tick>,
    last: Option<Peak>,
    /// Intervals between the last beats, 1/16 tick.
    intervals: Ring<INTERVALS>,
    signal: Signal,
    chain: BeatTracker,
    tachogram: Tachogram,
}

impl Ecg {
    /// Creates a beat detector for a sample rate of 100 to 500 Hz.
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
            is_resumed: false,
            calm_seconds: 0,
            visible_seconds: u8::MAX,
            rested: false,
            was_rested: false,
            pauses: 0,
            steady: 0,
            signal: Signal::new(rate_hz),
            started: 0,
            chain: BeatTracker::new(),
            last: None,
            intervals: Ring::new(),
            tachogram: Tachogram::new(),
            tick: None,
        }
    }

    /// Sets the tick counter, to simulate a detector that has been running for a long time.
    #[cfg(test)]
    pub(super) const fn set_tick(&mut self, tick: u32) {
        self.signal.set_tick(tick);
        self.started = tick;
    }

    pub(super) const fn set_electrodes(&mut self, electrodes: Electrodes) {
        self.electrodes = electrodes;
    }

    /// Resets the detector, except for the electrode state and flat-signal tracking. The minimum beat height is reset
    /// only after a long lead off.
    pub(super) fn relearn(&mut self) {
        let floors = self.chain.floors();
        let is_resumed = self.lost / self.rate_hz < BRIEF_LEAD_OFF_SECONDS && floors.0 > MIN_BEAT_HEIGHT;
        let is_reapplied = self.lost / self.rate_hz >= REAPPLIED_SECONDS;
        let kept = (self.electrodes, self.level.clone(), is_reapplied, is_resumed);
        // Struct update syntax would copy each field separately, which takes more flash.
        *self = Self::start(self.rate_hz);
        (self.electrodes, self.level, self.is_reapplied, self.is_resumed) = kept;
        if is_resumed {
            self.chain.set_floors(floors);
        }
    }

    /// Lowers the minimum beat height if the patient has a pulse but no beat was detected for a long time.
    pub(super) fn compare_with_pulse(&mut self, has_pulse: impl FnOnce() -> bool) {
        if self.ticks_without_beat() > PULSE_OUTLASTS && has_pulse() {
            self.chain.lower_floor();
        }
    }

    /// Processes one ECG sample in microvolts, clamped to +-1 V. Returns each beat once confirmed, 1.5 s after it
    /// occurred (up to 3 s at start-up).
    #[inline(never)] // Not inlining saves flash.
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
        let now = self.signal.now();
        if let Some(peak) = self.signal.peak() {
            self.chain.add(peak, &self.signal);
            // This peak may be a QRS even if it is rejected, so the signal is not calm enough to report asystole.
            if now < START_UP && !self.is_resumed && self.chain.exceeds_p_wave(&peak) {
                self.calm_seconds = self.calm_seconds.min(1);
            }
        }
        if now.is_multiple_of(HZ) {
            let beating = self.chain.is_beating(now);
            self.signal
                .follow_swing(beating && self.ticks_without_beat() < PAUSE_SECONDS * HZ && !self.is_slow());
            let calm = self.chain.is_calm(&self.signal);
            self.calm_seconds = if calm { self.calm_seconds.saturating_add(1) } else { 0 };
            self.rested |= calm && !beating;
            let is_hidden = self.level.saturated || self.signal.whole_swing() > ARTEFACT_SWING;
            self.visible_seconds = if is_hidden { 0 } else { self.visible_seconds.saturating_add(1) };
        }
        if self.ticks_without_beat() > RELEARN_SECONDS * HZ
            && self.chain.may_miss_beats()
            && self.chain.has_learnt()
            && now.wrapping_sub(self.started) > RELEARN_SECONDS * HZ
        {
            self.chain.relearn();
            if now < START_UP {
                self.chain.forget_likeness();
            }
            self.started = now;
            // Only the first such gap is doubtful. In complete heart block, P waves cause relearning in every gap.
            if self
                .intervals
                .iter()
                .next_back()
                .is_some_and(|last| last.unsigned_abs() < RELEARN_SECONDS * UNITS_PER_SECOND)
            {
                self.visible_seconds = 0;
            }
        }
        self.tick = Some(Tick { microvolt: self.signal.smooth(), is_first: now == 1, interval: None });
        self.decide()
    }

    pub(super) const fn is_reapplied(&self) -> bool {
        self.is_reapplied
    }

    /// Returns the 100 Hz step completed by the latest sample, if any.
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
            self.chain.trust_heights(&self.signal, peak.middle);
        }
        // Electrode movement is never this regular, so the baseline swing comes from fast or wide complexes.
        let steady = self.calm_seconds == 0 && self.is_steady();
        self.steady = if steady { (self.steady + 1).min(OWN_SWING) } else { self.steady.saturating_sub(1) };
        if self.steady == OWN_SWING {
            self.signal.adopt_swing();
        }
        (peak.middle > WARM_UP_TICKS)
            .then(|| Beat { samples_ago: self.signal.samples_since(peak.place()), trusted })
    }

    /// Adds a beat interval to the rate average and returns whether it was used. `missed` means that it contains a
    /// rejected peak that may have been a beat.
    fn count(&mut self, interval: u32, missed: bool) -> bool {
        let is_pause = interval >= PAUSE;
        self.pauses = self.pauses << 1 | u8::from(is_pause);
        let is_first_pause = self.pauses == 1;
        let was_hidden = u32::from(self.visible_seconds) < interval.min(LONGEST) / UNITS_PER_SECOND;
        let is_doubtful = is_pause && (was_hidden || !self.rested || (is_first_pause && missed));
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

    /// Whether the last beat interval was long enough for the baseline to settle between beats.
    fn is_slow(&self) -> bool {
        self.intervals.iter().next_back().is_some_and(|interval| interval.unsigned_abs() > SLOW)
    }

    /// Returns the heart rate over the last 10 s, clamped to 3 to 300 bpm. The first value comes about 5 s after the
    /// lead is attached.
    ///
    /// # Errors
    /// The reason why no rate is available.
    pub fn heart_rate(&self) -> Reading<Rate> {
        let (mut count, mut sum, mut enough) = (0, 0, false);
        let quality = self.state()?;
        for interval in self.intervals.iter().rev().map(i32::unsigned_abs) {
            if enough && sum + interval > AVERAGING_WINDOW {
                break;
            }
            (count, sum) = (count + 1, sum + interval);
            enough |= count >= MIN_INTERVALS || interval >= PAUSE;
        }
        if !enough {
            return Err(Reason::Settling);
        }
        let since =
            self.last.map_or(0, |last| (self.signal.now() << TIME_FRACTION_BITS).wrapping_sub(last.place()));
        Ok(Measurement {
            value: Rate::clamped(
                u64::from(600 * UNITS_PER_SECOND) * count / u64::from(sum.max(1)),
                30..=3000,
            ),
            quality,
            method: Method::EcgBeats,
            calibration: 0,
            delay_ms: (since + sum / 2) * 1000 / UNITS_PER_SECOND + spikes::DELAY_MS,
        })
    }

    /// Returns the heart rate variability of the accepted beats.
    pub(super) fn variability(&self) -> Reading<Variability> {
        self.state()?;
        self.tachogram.variability()
    }

    /// Returns the ECG signal quality, or `None` while the detector is still learning.
    pub(super) fn signal_quality(&self) -> Option<Quality> {
        self.chain.has_learnt().then(|| self.quality())
    }

    /// Returns the signal quality, or the reason why no ECG reading is available.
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
        let silence = self.ticks_without_beat();
        if silence > NO_BEAT_SECONDS * HZ {
            // Electrode movement or amplifier recovery can hide beats, so report asystole only on a calm signal.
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

    /// Ticks without a beat: from the last beat (or start-up) to the oldest undecided peak.
    pub(super) fn ticks_without_beat(&self) -> u32 {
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

    /// Computes signal quality: the lower of decision certainty and beat similarity, reduced for electrode movement.
    fn quality(&self) -> Quality {
        let certain = self.chain.certainty() * 100 / CERTAIN;
        // Trust marginal beat decisions if they produce a steady rhythm.
        let certain = if certain < STEADY_QUALITY && self.is_steady() { STEADY_QUALITY } else { certain };
        let alike = (self.chain.likeness() - CHANCE) * 100 / (SAME - CHANCE);
        // At a slow heart rate, each beat moves the baseline, which must not count as electrode movement.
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

/// Detects a flat or saturated ECG signal, one second at a time.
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
