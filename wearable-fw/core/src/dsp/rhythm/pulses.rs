//! Single pulses at the finger, as evidence for or against a finding in the ECG.
//!
//! The pulse rate and SpO2 are averages that outlive an arrest by many seconds; this is at most one beat old. A pulse is an
//! upstroke of the infrared absorbance that is not much smaller than those before it.

use super::HZ;
use crate::dsp::optics::RATE_HZ;

/// Ticks per sample.
const TICKS: u32 = HZ / RATE_HZ;
/// The smallest upstroke, Q20: a perfusion index of 0.1 %.
const FAINTEST: u32 = (1 << 20) / 1000;
/// Time constant, in samples, with which the threshold falls after a pulse.
const DECAY: u32 = 96;
/// The longest interval of a regular pulse, in ticks.
const SLOWEST: u32 = 2 * HZ;
/// Successive similar pulses that make a regular pulse.
const REGULAR: u8 = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct Pulses {
    /// The last samples, newest first.
    light: Option<[i32; 3]>,
    /// The steepest rise of the upstroke in progress, and its age in ticks.
    upstroke: (u32, u32),
    envelope: u32,
    /// Ticks since the last pulse.
    silence: u32,
    /// Running means of recent pulses.
    interval: u32,
    height: u32,
    /// Successive pulses that were near those means, and the ticks that they span.
    similar: u8,
    steady: u32,
}

impl Pulses {
    /// One logarithm of the infrared light. Returns whether it completes a pulse.
    pub(super) fn push(&mut self, infrared: i32) -> bool {
        let [first, second, third] = self.light.unwrap_or([infrared; 3]);
        self.light = Some([infrared, first, second]);
        let rise = u32::try_from(third - infrared).unwrap_or(0);
        self.silence = self.silence.saturating_add(TICKS);
        self.envelope -= self.envelope / DECAY;
        let (height, age) = self.upstroke;
        if rise > 0 {
            self.upstroke = if rise > height { (rise, 0) } else { (height, age + TICKS) };
            return false;
        }
        self.upstroke = (0, 0);
        let is_pulse = height >= FAINTEST.max(self.envelope * 2 / 5);
        if is_pulse {
            let interval = core::mem::replace(&mut self.silence, age) - age;
            self.count(interval.min(2 * SLOWEST), height);
        }
        is_pulse
    }

    fn count(&mut self, interval: u32, height: u32) {
        let is_similar = interval <= SLOWEST
            && interval.abs_diff(self.interval) <= self.interval / 5
            && height.abs_diff(self.height) <= height.min(self.height);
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
        (self.similar >= REGULAR && self.silence <= self.interval * 3 / 2).then_some(self.interval)
    }

    /// Whether a regular pulse has continued unchanged for `ticks`.
    pub(super) fn is_steady_for(&self, ticks: u32) -> bool {
        self.regular().is_some() && self.steady >= ticks
    }
}
