//! Loss of pulse: a measurable pulse vanishes while the finger sensor stays on.

use super::{HZ, Rhythm, pulses::Pulses};

/// Ticks from the last pulse to the first second that counts as absent.
const GAP: u32 = 2 * HZ;
/// The pulse is lost after 25 s, so that a brief occlusion raises no alarm. The patient is pulseless after 60 s.
const LOST: u8 = 24;
const PULSELESS: u8 = 59;
/// Seconds without a pulse that one second with a pulse cancels. A stray pulse thus only delays a finding.
const RECOVERY: u8 = 6;

#[derive(Clone, Debug, Default)]
pub(super) struct Circulation {
    had_pulse: bool,
    absent_seconds: u8,
    pub(super) finding: Option<Rhythm>,
}

impl Circulation {
    /// Evaluates the last second. Movement can hide or imitate a pulse, so it counts neither way.
    pub(super) fn step(&mut self, pulses: &Pulses, has_pulse_rate: bool, is_moving: bool) {
        self.had_pulse |= has_pulse_rate;
        if !self.had_pulse || is_moving {
            return;
        }
        self.absent_seconds = if pulses.is_absent_for(GAP) {
            PULSELESS.min(self.absent_seconds + 1)
        } else {
            self.absent_seconds.saturating_sub(RECOVERY)
        };
        if self.absent_seconds == 0 {
            self.finding = None;
        } else if self.absent_seconds == PULSELESS {
            self.finding = Some(Rhythm::Pulseless);
        } else if self.absent_seconds >= LOST {
            self.finding.get_or_insert(Rhythm::PulseLost);
        }
    }

    /// Whether a measurable pulse has been gone for `seconds`, at least 2.
    pub(super) const fn has_stopped_for(&self, seconds: u8) -> bool {
        self.absent_seconds + 1 >= seconds
    }
}
