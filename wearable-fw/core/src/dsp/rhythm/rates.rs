//! Pauses, extreme bradycardia and extreme tachycardia, from the intervals between beats.

use super::{Rhythm, rate_of};

/// The mean beat intervals at the bradycardia (40 /min) and tachycardia (140 /min) thresholds.
const BRADYCARDIA_MS: u32 = 1500;
const TACHYCARDIA_MS: u32 = 429;
/// Bradycardia or tachycardia ends once the mean interval is 1/16 back inside its threshold.
const HYSTERESIS: u32 = 16;
/// Two consecutive beat intervals longer than this also count as bradycardia.
const LONG_MS: u32 = 3000;
const PAUSE_MS: u32 = 4000;
/// How many of the last 16 beats must be trusted to report tachycardia.
const TRUSTED: u32 = 12;
/// Seconds for which a finding stays reported. For bradycardia, one beat interval is added.
const HELD: u32 = 4;

/// Whether the time since the last beat has been detected or reported as a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gap {
    Unnoticed,
    Open,
    Reported,
}

#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub(super) struct Rates {
    /// One bit per beat, set if it was trusted. The newest is bit 0.
    trusted: u16,
    gap: Gap,
    /// Whether amplifier overload explains the missing beats, so that no pause is reported.
    pub(super) is_overloaded: bool,
    /// The current finding and the seconds until it expires.
    held: Option<(Rhythm, u32)>,
    /// Newest first. Unknown intervals are too long for any tachycardia.
    intervals_ms: [u16; 16],
}

impl Rates {
    pub(super) const fn new() -> Self {
        Self {
            intervals_ms: [u16::MAX; 16],
            trusted: 0,
            gap: Gap::Unnoticed,
            is_overloaded: false,
            held: None,
        }
    }

    /// Adds a beat and its preceding interval. `is_complete` is false if the interval may contain missed beats.
    pub(super) fn push(&mut self, interval_ms: u32, is_trusted: bool, is_complete: bool) {
        let is_pause =
            (self.gap == Gap::Open || (interval_ms >= PAUSE_MS && is_complete)) && self.is_pause_new();
        self.gap = Gap::Unnoticed;
        self.intervals_ms.copy_within(..15, 1);
        self.intervals_ms[0] = u16::try_from(interval_ms).unwrap_or(u16::MAX);
        self.trusted = self.trusted << 1 | u16::from(is_trusted && is_complete);
        if let Some(mean) = self.bradycardia_ms() {
            self.held = Some((Rhythm::Bradycardia(rate_of(mean)), HELD + mean / 1000));
        } else if is_pause {
            self.held = Some((Rhythm::Pause, HELD));
        } else if let Some(mean) = self.tachycardia_ms() {
            self.held = Some((Rhythm::Tachycardia(rate_of(mean)), HELD));
        }
    }

    /// Advances by one second. A pause is reported only once it ends, so that asystole raises a single alarm.
    pub(super) fn step(&mut self, has_no_beat: bool, is_asystole: bool) {
        match self.gap {
            _ if is_asystole => self.gap = Gap::Reported,
            Gap::Unnoticed if has_no_beat => self.gap = Gap::Open,
            // Report the pause if the ECG becomes unreadable before the next beat, as can happen when the patient
            // faints.
            Gap::Open if !has_no_beat && self.is_pause_new() => {
                (self.gap, self.held) = (Gap::Reported, self.held.or(Some((Rhythm::Pause, HELD))));
            }
            _ => {}
        }
        self.held = self.held.and_then(|(rhythm, seconds)| Some((rhythm, seconds.checked_sub(1)?)));
    }

    pub(super) fn finding(&self) -> Option<Rhythm> {
        self.held.map(|(rhythm, _)| rhythm)
    }

    fn is_pause_new(&self) -> bool {
        self.gap != Gap::Reported && !self.is_overloaded && self.trusted & 1 == 1
    }

    fn bradycardia_ms(&self) -> Option<u32> {
        let count = if self.newest(2).all(|interval| interval > LONG_MS) { 2 } else { 4 };
        let mean = self.newest(count).sum::<u32>() / count;
        let margin =
            if matches!(self.finding(), Some(Rhythm::Bradycardia(_))) { mean / HYSTERESIS } else { 0 };
        let is_one_pause = self.newest(count).any(|interval| interval >= 2 * mean);
        (mean + margin > BRADYCARDIA_MS && !is_one_pause && self.trusted.trailing_ones() >= count)
            .then_some(mean)
    }

    fn tachycardia_ms(&self) -> Option<u32> {
        let mean = self.newest(16).sum::<u32>() / 16;
        let margin =
            if matches!(self.finding(), Some(Rhythm::Tachycardia(_))) { mean / HYSTERESIS } else { 0 };
        (mean - margin < TACHYCARDIA_MS && self.trusted.count_ones() >= TRUSTED).then_some(mean)
    }

    fn newest(&self, count: u32) -> impl Iterator<Item = u32> {
        self.intervals_ms.iter().take(count as usize).map(|interval| u32::from(*interval))
    }
}
