//! Detects individual PPG pulses, to confirm or contradict ECG findings.
//!
//! The averaged pulse rate and SpO2 persist for many seconds after a cardiac arrest, whereas this detector lags by at
//! most one beat. A pulse is an upstroke of the infrared absorbance that is not much smaller than those before it.

use super::{HZ, TICK_MS, rate_of};
use crate::dsp::{Rate, optics::RATE_HZ};

/// Ticks per sample.
const TICKS: u32 = HZ / RATE_HZ;
/// The smallest upstroke, Q20: a perfusion index of 0.1 %.
const FAINTEST: u32 = (1 << 20) / 1000;
/// A pulse with a smaller upstroke than this counts as weak.
const WEAK: u32 = 3 * FAINTEST;
/// Time constant, in samples, with which the threshold falls after a pulse.
const DECAY: u32 = 96;
/// The longest interval of a regular pulse, in ticks.
const SLOWEST: u32 = 2 * HZ;
/// Successive similar pulses that make a regular pulse.
const REGULAR: u8 = 3;
/// Minimum duration of a regular pulse in ticks, because noise can be regular briefly.
const SHORTEST: u32 = 150;
/// The time allowed for a pulse's upstroke, in ticks.
const UPSTROKE: u32 = 24;
/// A pulse that has been regular for this many ticks predates the onset of a suspected ventricular rhythm.
const UNCHANGED: u32 = 3 * HZ;
/// The range of intervals, in ticks (200 to 40 /min), in which an irregular pulse counts as evidence of circulation.
const FASTEST_IRREGULAR: u32 = 30;
const SLOWEST_IRREGULAR: u32 = 150;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pulses {
    /// The averaged resting pulse rate that the monitor reports. It is never used to suppress a rhythm finding.
    pub(super) average: Option<Rate>,
    /// The last samples, newest first.
    light: Option<[i32; 3]>,
    /// The steepest rise of the upstroke in progress, and its age in ticks.
    upstroke: (u32, u32),
    envelope: u32,
    /// Ticks since the last pulse.
    silence: u32,
    /// The running means of the recent pulses' interval and height.
    interval: u32,
    height: u32,
    /// The number of consecutive pulses close to the mean interval and height. `steady` is their duration in ticks.
    similar: u8,
    steady: u32,
    /// Ticks spanned by successive pulses of similar height at rest, regular or not.
    unbroken: u32,
}

impl Pulses {
    /// Processes one sample of the logarithm of the infrared light.
    pub(super) fn push(&mut self, infrared: i32, is_moving: bool) {
        let [first, second, third] = self.light.unwrap_or([infrared; 3]);
        self.light = Some([infrared, first, second]);
        let rise = u32::try_from(third - infrared).unwrap_or(0);
        self.silence = self.silence.saturating_add(TICKS);
        self.envelope -= self.envelope / DECAY;
        let (height, age) = self.upstroke;
        if rise > 0 {
            self.upstroke = if rise > height { (rise, 0) } else { (height, age + TICKS) };
            return;
        }
        self.upstroke = (0, 0);
        if height >= FAINTEST.max(self.envelope * 2 / 5) {
            let interval = core::mem::replace(&mut self.silence, age) - age;
            // Convulsions and chest compressions are regular too, so during movement a regular pulse can continue but
            // not start.
            if is_moving && self.similar < REGULAR {
                (self.similar, self.unbroken) = (0, 0);
            }
            self.count(interval.min(2 * SLOWEST), height);
        }
    }

    fn count(&mut self, interval: u32, height: u32) {
        let is_as_high = height.abs_diff(self.height) <= height.min(self.height);
        let continues = is_as_high && (FASTEST_IRREGULAR..=SLOWEST_IRREGULAR).contains(&interval);
        self.unbroken = if continues { self.unbroken.saturating_add(interval) } else { 0 };
        let is_similar = interval <= SLOWEST
            && interval.abs_diff(self.interval) <= (self.interval / 5).max(TICKS)
            && is_as_high;
        if is_similar {
            (self.similar, self.steady) =
                (self.similar.saturating_add(1), self.steady.saturating_add(interval));
            (self.interval, self.height) = (self.interval.midpoint(interval), self.height.midpoint(height));
        } else {
            (self.similar, self.steady, self.interval, self.height) = (0, 0, interval, height);
        }
        self.envelope = self.envelope.midpoint(height);
    }

    /// The interval in ticks, if the pulse is regular and the next one is not overdue.
    pub(super) fn regular(&self) -> Option<u32> {
        let is_overdue = self.silence > self.interval + (self.interval / 2).max(UPSTROKE);
        (self.similar >= REGULAR && self.steady >= SHORTEST && !is_overdue).then_some(self.interval)
    }

    /// Whether pulses of similar height, regular or not, have continued for more than `ticks`.
    pub(super) const fn has_continued_for(&self, ticks: u32) -> bool {
        self.unbroken > ticks && self.silence < SLOWEST_IRREGULAR
    }

    pub(super) fn is_steady(&self) -> bool {
        self.regular().is_some() && self.steady >= UNCHANGED
    }

    pub(super) const fn height(&self) -> u32 {
        self.height
    }

    pub(super) const fn is_weak(&self) -> bool {
        self.height < WEAK
    }

    /// Whether anything like a pulse occurred in the last 3 s.
    pub(super) const fn is_present(&self) -> bool {
        self.height > 0 && self.silence < 3 * HZ
    }

    /// Whether the sensor has been on for `ticks` without finding a pulse.
    pub(super) const fn is_absent_for(&self, ticks: u32) -> bool {
        self.silence >= ticks
    }

    /// Whether a pulse has continued unchanged although the ECG seems to show ventricular beats at `interval_ms`, or
    /// fibrillation (`None`). A pulse that follows those beats, or every second one, confirms them instead.
    pub(super) fn contradicts(&self, interval_ms: Option<u32>) -> bool {
        let follows = |pulse: u32| {
            interval_ms.is_some_and(|beats| {
                beats.abs_diff(pulse * TICK_MS) <= beats / 6
                    || (2 * beats).abs_diff(pulse * TICK_MS) <= beats / 10
            })
        };
        self.is_steady() && self.regular().is_some_and(|pulse| !follows(pulse))
    }

    /// Whether beats at `interval_ms` produce a pulse. Very fast pulses are too weak to be counted one by one.
    pub(super) fn accompanies(&self, interval_ms: u32) -> bool {
        self.regular().is_some() || (self.is_present() && self.average > Some(rate_of(interval_ms * 5 / 4)))
    }

    /// Whether a regular pulse is so much faster than `rate` that the ECG must be missing beats.
    pub(super) fn outpaces(&self, rate: Rate) -> bool {
        self.regular().is_some_and(|pulse| rate_of(pulse * TICK_MS * 3 / 2) > rate)
    }
}
