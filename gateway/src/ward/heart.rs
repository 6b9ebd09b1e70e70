//! Whether a heart beats, as far as a patient's devices tell. An ECG without a beat is believed when no pulse speaks against it.

use std::time::Duration;

use protocol::{
    id::PatientId,
    reading::Reason,
    time::{Monotonic, Now, UnixMillis},
    vitals::{KnownQuantity, Quantity, Sample},
};

use super::{
    State,
    alarms::{Condition, Moment},
};

/// After so long without a beat a device says so.
const NOTICED_AFTER: Duration = Duration::from_secs(4);
/// For so long it has stood still before that is an alarm: recorded hearts whose electrodes slip are without a beat for 3 s.
const SURE: Duration = Duration::from_secs(7);
/// For so long a heart must beat until its alarm ends.
const BEATS_AGAIN: Duration = Duration::from_secs(10);

/// A heart that does not beat.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stopped {
    noticed: Moment,
    /// Since when no sample says that it beats; samples may come late.
    since: Option<Moment>,
    /// When it was first seen to beat again. Some beats may be none.
    beats: Option<Monotonic>,
}

impl Stopped {
    pub(super) const fn noticed(noticed: Moment) -> Self {
        Self { noticed, since: None, beats: None }
    }

    /// For how long it has not been beating.
    pub(super) fn lasts(&self, now: Monotonic) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed(now)).max(self.noticed.elapsed(now))
    }

    /// Whether that is an alarm.
    pub(super) fn is_sure(&self, now: Monotonic) -> bool {
        self.beats.is_none() && self.lasts(now) >= SURE
    }

    /// Whether it was seen to beat since, and not yet for long enough.
    pub(super) const fn beats_again(&self) -> bool {
        self.beats.is_some()
    }

    /// Hears what was so before, oldest first.
    fn hear(&mut self, taken: UnixMillis, beats: bool, now: Now) {
        let began = Moment::ago(now, now.wall.since(taken) + NOTICED_AFTER);
        let is_longer = |since: &Moment| since.elapsed(now.mono) >= began.elapsed(now.mono);
        self.since = (!beats).then(|| self.since.filter(is_longer).unwrap_or(began));
    }
}

/// Hears what the newest sample of a device says of a heart; whether one that had stopped beats again. An ECG without a beat is believed when
/// no pulse speaks against it; then it takes beats for a while, or a pulse while the ECG is no witness, to end it.
pub(super) fn hear_heart(state: &mut State, patient: &PatientId, sample: &Sample, now: Now) -> bool {
    let heart = state.beds.heart(patient, now.mono);
    let said = sample.quantities.iter().find(|quantity| quantity.code == KnownQuantity::HEART_RATE.code);
    let said = said.map(|heart| heart.reading);
    let Some(stopped) = state.watching.stopped.get_mut(patient) else {
        if heart.beats || !heart.has_no_beat || heart.has_pulse {
            return false;
        }
        let mut stopped = Stopped::noticed(Moment::of(now));
        stopped.hear(sample.taken.wall.unwrap_or(now.wall).min(now.wall), false, now);
        state.watching.stopped.insert(patient.clone(), stopped);
        return false;
    };
    if let (Some(taken), Some(said)) = (sample.taken.wall.filter(|taken| *taken < stopped.noticed.wall), said)
    {
        stopped.hear(taken, super::beds::is_sign_of_life(said), now);
    }
    let is_alarm = state.watching.alarms.get(Some(patient), Condition::NoHeartbeat).is_some();
    if !heart.beats && (heart.has_no_beat || !heart.has_pulse) {
        stopped.beats = None;
        // A device that counts again has seen a beat: the pause was too short for an alarm.
        if !is_alarm && !heart.has_no_beat && said == Some(Err(Reason::SETTLING)) {
            state.watching.stopped.remove(patient);
        }
        return false;
    }
    let since = *stopped.beats.get_or_insert(now.mono);
    if is_alarm && now.mono.since(since) < BEATS_AGAIN {
        return false;
    }
    state.watching.stopped.remove(patient);
    true
}

/// Whether a device's samples may say something about a heart. Of thousands a second, few do.
pub(super) fn are_about_heart(state: &State, patient: &PatientId, samples: &[Sample]) -> bool {
    let says_stop = |quantity: &Quantity| {
        quantity.code == KnownQuantity::HEART_RATE.code && quantity.reading == Err(Reason::NO_BEAT)
    };
    state.watching.stopped.contains_key(patient)
        || samples.iter().any(|sample| sample.quantities.iter().any(says_stop))
}
