//! Detects loss of pulse, as in pulseless electrical activity (PEA): a clear pulse disappears while the finger sensor
//! stays on.

use super::{HZ, Rhythm, pulses::Pulses};
use crate::dsp::{Reason, optics::RATE_HZ};

/// Ticks without a pulse before a second counts as pulseless. The count of such seconds therefore lags by one.
const GAP: u32 = 2 * HZ;
/// The pulse is lost after 25 s, so that a brief occlusion raises no alarm. The patient is pulseless after 60 s.
const LOST: u8 = 24;
const PULSELESS: u8 = 59;
/// Each second with a pulse cancels this many pulseless seconds, so a stray pulse only delays a finding.
const RECOVERY: u8 = 6;
/// Irregular waves below 1/5 of the usual pulse height are noise.
const NOISE_PART: u32 = 5;
/// A pulse that was weak for this many seconds may vanish because the finger is cold.
const FADED: u8 = 30;
/// Unusable samples after which a finding is no longer reported, so that removing the sensor ends it.
const EXPIRED: u32 = 60 * RATE_HZ;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Circulation {
    /// The running mean height of the pulse while its rate was measurable.
    usual_height: Option<u32>,
    absent_seconds: u8,
    weak_seconds: u8,
    /// Unusable samples since the last evaluated second.
    unusable: u32,
    finding: Option<Rhythm>,
}

impl Circulation {
    /// Updates loss-of-pulse detection once a second. If the ECG has no normal beats, a lost pulse counts as a cardiac
    /// arrest without further delay.
    pub(super) fn step(&mut self, pulses: &Pulses, has_normal_beats: bool) {
        let (height, is_absent) = (pulses.height(), pulses.is_absent_for(GAP));
        if height == 0 && !is_absent {
            // The PPG signal has only just resumed, so it is too early to tell whether there is a pulse.
            return;
        }
        (self.finding, self.unusable) = (self.finding(), 0);
        if pulses.average.is_some() {
            self.usual_height = Some(self.usual_height.map_or(height, |usual| (15 * usual + height) / 16));
        }
        let Some(usual) = self.usual_height else { return };
        let is_noise = !pulses.is_steady() && height < usual / NOISE_PART;
        let is_absent = is_absent || is_noise;
        if !is_absent {
            self.weak_seconds = if pulses.is_weak() {
                (2 * FADED).min(self.weak_seconds + 1)
            } else {
                self.weak_seconds.saturating_sub(RECOVERY)
            };
        }
        self.absent_seconds = if is_absent && (self.weak_seconds < FADED || !has_normal_beats) {
            PULSELESS.min(self.absent_seconds + 1)
        } else {
            self.absent_seconds.saturating_sub(RECOVERY)
        };
        self.finding = match self.absent_seconds {
            0 => None,
            seconds if seconds < LOST => self.finding,
            seconds if seconds < PULSELESS && has_normal_beats => self.finding.or(Some(Rhythm::PulseLost)),
            _ => Some(Rhythm::Pulseless),
        };
    }

    /// Postpones loss-of-pulse findings while the ECG shows an arrest, so that the pulse has time to return without a
    /// new alarm.
    pub(super) fn defer(&mut self) {
        (self.absent_seconds, self.finding) = (self.absent_seconds.min(LOST * 2 / 3), None);
    }

    /// Pauses the loss-of-pulse count for one unusable PPG sample or one second without signal. If the sensor left the
    /// finger before any finding, resets the state instead.
    pub(super) fn interrupt(&mut self, reason: Reason) {
        self.unusable = EXPIRED.min(self.unusable + if reason == Reason::NoSignal { RATE_HZ } else { 1 });
        if reason == Reason::FingerOff && self.finding.is_none() {
            *self = Self::default();
        } else if self.unusable == EXPIRED {
            self.absent_seconds = 0;
        }
    }

    pub(super) fn finding(&self) -> Option<Rhythm> {
        self.finding.filter(|_| self.unusable < EXPIRED)
    }

    /// Whether a measurable pulse has been gone for `seconds`, at least 2.
    pub(super) const fn has_stopped_for(&self, seconds: u8) -> bool {
        self.absent_seconds + 1 >= seconds
    }
}
