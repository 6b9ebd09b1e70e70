//! The fallback for an arrest that artefact hides from every detector: a long time without a heartbeat or a pulse.
//!
//! Noise sometimes passes for a beat, so a beat only counts the time back instead of restarting it.

/// Net seconds without a beat until the report. Beats are confirmed late, and two stray ones still leave it within 30 s.
const LIMIT: u8 = 20;
/// Seconds that one second with a beat cancels.
const CREDIT: u8 = 2;
/// Seconds that a pulse leaves on the count, because the averaged pulse rate outlasts an arrest.
const PULSE_LAG: u8 = 4;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(4))] // Copying one word saves flash.
pub(super) struct Unconfirmed {
    seconds: u8,
    /// Whether this second had a beat that was trusted or resembled the patient's own.
    pub(super) has_beat: bool,
    /// Lasts until the count is back at zero, so that a brief recovery does not end the call.
    pub(super) is_reported: bool,
}

impl Unconfirmed {
    pub(super) fn push_pulse(&mut self) {
        (self.seconds, self.is_reported) = (self.seconds.min(PULSE_LAG), false);
    }

    /// Evaluates the last second.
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
