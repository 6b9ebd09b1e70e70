//! Loss of pulse: a measurable pulse vanishes while the finger sensor stays on.

use super::{HZ, Rhythm, pulses::Pulses};
use crate::dsp::Reason;

/// Ticks from the last pulse to the first second that counts as absent, so the count lags by one.
const GAP: u32 = 2 * HZ;
/// The pulse is lost after 25 s, so that a brief occlusion raises no alarm. The patient is pulseless after 60 s.
const LOST: u8 = 24;
const PULSELESS: u8 = 59;
/// Absent seconds that one second with a pulse cancels. A stray pulse thus only delays a finding.
const RECOVERY: u8 = 6;
/// Irregular waves below one part in this many of the usual pulse are noise.
const NOISE_PART: u32 = 5;

#[derive(Clone, Debug, Default)]
pub(super) struct Circulation {
    /// The running mean height of the pulse while its rate was measurable.
    usual_height: Option<u32>,
    absent_seconds: u8,
    finding: Option<Rhythm>,
}

impl Circulation {
    /// Evaluates the last second. Without normal beats, a lost pulse is an arrest at once.
    pub(super) fn step(&mut self, pulses: &Pulses, has_normal_beats: bool) {
        let height = pulses.height();
        if pulses.average.is_some() {
            self.usual_height = Some(self.usual_height.map_or(height, |usual| (15 * usual + height) / 16));
        }
        let Some(usual) = self.usual_height else { return };
        let is_noise = !pulses.is_steady() && height < usual / NOISE_PART;
        self.absent_seconds = if is_noise || pulses.is_absent_for(GAP) {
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

    /// The ECG shows an arrest. The pulse gets time to return after it, so that a recovery raises no new alarm.
    pub(super) fn defer(&mut self) {
        (self.absent_seconds, self.finding) = (self.absent_seconds.min(LOST * 2 / 3), None);
    }

    /// Restarts the count. A pulse is still expected afterwards, unless the sensor left the finger.
    pub(super) fn interrupt(&mut self, reason: Reason) {
        *self = Self {
            usual_height: self.usual_height.filter(|_| reason != Reason::FingerOff),
            ..Self::default()
        };
    }

    pub(super) const fn finding(&self) -> Option<Rhythm> {
        self.finding
    }

    /// Whether a measurable pulse has been gone for `seconds`, at least 2.
    pub(super) const fn has_stopped_for(&self, seconds: u8) -> bool {
        self.absent_seconds + 1 >= seconds
    }
}
