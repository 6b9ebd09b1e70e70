//! Fallback for a cardiac arrest that artefacts hide from every detector: reports a long period without a confirmed
//! heartbeat or pulse.
//!
//! Noise sometimes looks like a beat, so a beat reduces the timer instead of resetting it.

/// Net seconds without a beat before reporting. Even with the detection delay and two stray beats, the report comes
/// within 30 s.
const LIMIT: u8 = 20;
/// Seconds subtracted from the no-beat timer for each second with a beat.
const CREDIT: u8 = 2;
/// A pulse resets the no-beat timer to this many seconds rather than zero, because the averaged pulse rate outlasts an
/// arrest.
const PULSE_LAG: u8 = 4;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(4))] // Word alignment makes the code that copies this struct smaller.
pub(super) struct Unconfirmed {
    seconds: u8,
    /// Whether this second had a beat that was trusted or resembled the patient's own, and was not diminished.
    pub(super) has_beat: bool,
    /// Whether the missing heartbeat is being reported. It stays set until the timer reaches zero, so that a brief
    /// recovery does not end the alarm.
    pub(super) is_reported: bool,
}

impl Unconfirmed {
    pub(super) fn push_pulse(&mut self) {
        (self.seconds, self.is_reported) = (self.seconds.min(PULSE_LAG), false);
    }

    /// Whether the timer has run further than a pulse would allow. The dominant complex must not change then.
    pub(super) const fn is_in_doubt(self) -> bool {
        self.seconds > PULSE_LAG + 1
    }

    /// Updates the no-beat timer at the end of each second.
    pub(super) fn step(&mut self) {
        if core::mem::take(&mut self.has_beat) {
            self.seconds = self.seconds.saturating_sub(CREDIT);
            self.is_reported &= self.seconds > 0;
        } else if self.seconds < LIMIT - 1 {
            self.seconds += 1;
        } else {
            self.is_reported = true;
        }
    }
}
