//! Alarm rules without I/O: the caller supplies findings and the time, and receives alarm changes.
//!
//! - From readings to findings: `limits` and `prescribed`; `watch` (a patient), `course` (one measurement), `track`
//!   (one ordered series) and `dwell` (delays); `heart` and `rhythm` (cardiac arrest and arrhythmias); `coverage`
//!   (missing readings)
//! - From findings to alarms: `signs`, `episode`, `deterioration`, `late`, `foreign`, `relayed` and `administration`
//! - From alarms to people: `escalation` (escalation), and here accepting, reminders and sound
//!
//! `docs/concepts/guarantees.md` states the guarantees that these rules implement.

mod administration;
mod alarm;
mod channel;
mod condition;
mod course;
mod coverage;
mod deterioration;
mod dwell;
mod episode;
mod escalation;
mod foreign;
mod heart;
mod late;
mod limits;
mod prescribed;
mod relayed;
mod rhythm;
mod signs;
mod single;
#[cfg(test)]
mod traces;
mod track;
mod unread;
mod watch;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Duration,
};

use protocol::{
    id::PatientId,
    time::{Monotonic, Now, UnixMillis},
};
use thiserror::Error;

use self::{alarm::MAX_HISTORY, channel::Sensor, deterioration::Baseline, dwell::Timer};
pub use self::{
    alarm::{Alarm, Change, ENTERED_WITHIN, Finding, Latch, State, Step},
    channel::is_arterial,
    condition::{Condition, Priority},
    coverage::Coverage,
    escalation::{Escalation, EscalationStage, EscalationTimes, Moment, Reminders},
    foreign::ForeignAlarm,
    limits::{Level, Limits, ParseRangeError, Profile, Range, Rule, Side, Sign},
    prescribed::{LimitOutOfRange, LimitRisk},
    rhythm::Arrhythmia,
    signs::{ReceivedSample, UNMEASURED_AFTER, is_evaluated},
    track::RECOVERY_DELAY,
    unread::UNREAD_AFTER,
    watch::{IMPLAUSIBLE, SignEvaluator, has_body_contact, is_replayed},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    AcceptError as NotTaken, Escalation as Call, EscalationStage as Standing, EscalationTimes as Times,
    LimitOutOfRange as Senseless, ParseRangeError as NoRange, RECOVERY_DELAY as BACK,
    ReceivedSample as Heard, SignEvaluator as Watch, UNMEASURED_AFTER as OUT_OF_SIGHT,
    has_body_contact as feels_body, is_evaluated as is_judged,
};

/// The longest time for which alarms can be silenced.
pub const LONGEST_SILENCE: Duration = Duration::from_secs(120);

/// Why an alarm cannot be accepted or escalated.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AcceptError {
    /// The alarm is already resolved or does not exist.
    #[error("alarm {0} is resolved or does not exist; gateway alarms lists the open alarms")]
    Over(u64),
    /// Another staff member has already accepted the alarm.
    #[error("{by} has already accepted this alarm; no action is needed")]
    Taken {
        /// The staff member who accepted the alarm.
        by: String,
    },
}

/// A period during which alarm sounds are silenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Silence {
    until: Monotonic,
    /// The highest unaccepted alarm priority when the silence began.
    covers: Priority,
}

/// Identifies an open alarm. A patient has at most one live alarm per condition, plus any number of [latched](Latch)
/// ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    patient: Option<PatientId>,
    condition: Condition,
    /// The number of a latched alarm, or of a broadcast's alarm; `None` for the live alarm.
    latched: Option<u64>,
}

impl Key {
    fn live(patient: Option<&PatientId>, condition: Condition) -> Self {
        Self { patient: patient.cloned(), condition, latched: None }
    }

    fn of(alarm: &Alarm) -> Self {
        Self {
            latched: (alarm.latch.is_some() || alarm.condition == Condition::UnreadEmergency)
                .then_some(alarm.number),
            ..Self::live(alarm.patient.as_ref(), alarm.condition)
        }
    }

    fn with_latched(&self) -> RangeInclusive<Self> {
        self.clone()..=Self { latched: Some(u64::MAX), ..self.clone() }
    }
}

/// The ward's open, pending and recently closed alarms.
#[derive(Debug, Default)]
pub struct Alarms {
    active: BTreeMap<Key, Alarm>,
    /// Recently closed alarms.
    ended: BTreeMap<Key, Alarm>,
    /// The time for which a condition has been present, at each priority.
    pending: BTreeMap<Key, [Timer; 3]>,
    /// Conditions whose next finding needs no delay.
    confirmed: BTreeSet<Key>,
    /// The sending times of the emergency broadcasts that need no further alarm.
    overdue_broadcasts: BTreeSet<UnixMillis>,
    /// The age of the sample being evaluated. Arrival times cannot measure durations, because the samples of one upload
    /// arrive together.
    sample_age: Duration,
    /// The sensor behind the finding that is being reported.
    sensor: Option<Sensor>,
    administration: Option<(Latch, Option<String>)>,
    /// The highest alarm number assigned so far.
    last: u64,
    silence: Option<Silence>,
    changes: Vec<Change>,
}

impl Alarms {
    /// Restores the alarms that were open when the gateway stopped.
    #[must_use]
    pub fn resumed(alarms: Vec<Alarm>, last: u64, now: Now) -> Self {
        let resume = |mut alarm: Alarm| {
            alarm.resume(now);
            let is_resumed = matches!(alarm.history.last(), Some((_, Step::Resumed {})));
            if alarm.gone.is_none() && !is_resumed {
                alarm.change(Some(Step::Resumed {}), now);
            }
            (Key::of(&alarm), alarm)
        };
        Self { active: alarms.into_iter().map(resume).collect(), last, ..Self::default() }
    }

    /// The open alarms, ordered by patient.
    pub fn iter(&self) -> impl Iterator<Item = &Alarm> {
        self.active.values()
    }

    /// A patient's alarms.
    pub fn of<'a>(&'a self, patient: &PatientId) -> impl Iterator<Item = &'a Alarm> + use<'a> {
        let from = Key::live(Some(patient), Condition::FIRST);
        let patient = patient.clone();
        self.active
            .range(from..)
            .map(|(_, alarm)| alarm)
            .take_while(move |alarm| alarm.patient.as_ref() == Some(&patient))
    }

    /// Whether a patient has an open alarm, or a pending condition that may raise one.
    #[must_use]
    pub fn concern(&self, patient: &PatientId) -> bool {
        let from = Key::live(Some(patient), Condition::FIRST);
        let pending = self.pending.range(&from..).next().map(|(key, _)| key);
        let active = self.active.range(&from..).next().map(|(key, _)| key);
        [pending, active, self.confirmed.range(&from..).next()]
            .into_iter()
            .flatten()
            .any(|key| key.patient == from.patient)
    }

    /// The live alarm for a patient's condition, if any.
    #[must_use]
    pub fn get(&self, patient: Option<&PatientId>, condition: Condition) -> Option<&Alarm> {
        self.active.get(&Key::live(patient, condition))
    }

    /// Whether there are changes that `take_changes` has not returned yet.
    #[must_use]
    pub const fn has_news(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Returns the alarm changes since the last call, in order.
    pub fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// Calls other staff because the person who accepted the alarm has not come.
    pub fn ask_others(&mut self, patient: &PatientId, condition: Condition, now: Now) {
        let alarm = self.active.get_mut(&Key::live(Some(patient), condition));
        if let Some(alarm) = alarm.filter(|alarm| alarm.call.owner().is_some()) {
            alarm.call.ask_others(now);
            let priority = alarm.priority;
            self.changes.push(alarm.change(Some(Step::Again {}), now));
            self.break_silence(priority);
        }
    }

    /// Reminds the owners of accepted alarms whose condition persists beyond the reminder time. Without a response, the
    /// alarm escalates.
    pub fn remind(&mut self, reminders: &Reminders, now: Now) {
        let is_due = |alarm: &&mut Alarm| {
            let mut after = reminders.after(alarm.current.unwrap_or(alarm.priority));
            if alarm.condition == Condition::UnreadEmergency {
                after = after.min(unread::TIME_TO_TELEPHONE);
            }
            // Remind only once about a condition that no measurement ends, because its reminders would never stop.
            // That includes a single reading that is not dangerous.
            let is_done = || {
                (matches!(alarm.condition, Condition::Help | Condition::UnreadEmergency)
                    || alarm.is_of_single_reading() && alarm.priority < Priority::High)
                    && alarm.was_reminded()
            };
            alarm.call.accepted.is_some_and(|accepted| accepted.elapsed(now.mono) >= after)
                && alarm.is_ongoing()
                && alarm.better.is_none()
                && !is_done()
        };
        let mut loudest = None;
        for alarm in self.active.values_mut().filter(is_due) {
            alarm.call.remind(now);
            self.changes.push(alarm.change(Some(Step::Reminder {}), now));
            loudest = loudest.max(Some(alarm.priority));
        }
        if let Some(priority) = loudest {
            self.break_silence(priority);
        }
    }

    fn numbered(&mut self, number: u64) -> Result<&mut Alarm, AcceptError> {
        self.active.values_mut().find(|alarm| alarm.number == number).ok_or(AcceptError::Over(number))
    }

    /// Accepts (acknowledges) an alarm on behalf of `by`. If two people accept it, the first becomes its owner.
    ///
    /// # Errors
    /// [`AcceptError`] if the alarm is not open or has another owner.
    pub fn take(&mut self, number: u64, by: &str, now: Now) -> Result<Alarm, AcceptError> {
        let alarm = self.numbered(number)?;
        if let Some(owner) = alarm.call.owner().filter(|owner| *owner != by) {
            return Err(AcceptError::Taken { by: owner.to_owned() });
        }
        let is_new = alarm.call.owner().is_none();
        if is_new {
            alarm.call.accept(by, now);
            alarm.baseline = Baseline::of(alarm);
        }
        let standing = EscalationStage::Taken { by: by.to_owned() };
        alarm.told = Some(standing.clone());
        let change = alarm.change(is_new.then_some(Step::Call { standing }), now);
        let taken = change.alarm.clone();
        if is_new {
            self.changes.push(change);
        }
        if taken.gone.is_some() {
            self.finish(&Key::of(&taken), Step::Ended {}, now);
        }
        Ok(taken)
    }

    /// Escalates an alarm to the next person, giving it up if `by` had accepted it.
    ///
    /// # Errors
    /// [`AcceptError`] if the alarm is not open or has another owner.
    pub fn pass(&mut self, number: u64, by: &str, now: Now) -> Result<Alarm, AcceptError> {
        let alarm = self.numbered(number)?;
        if let Some(owner) = alarm.call.owner().filter(|owner| *owner != by) {
            return Err(AcceptError::Taken { by: owner.to_owned() });
        }
        let was_quiet = alarm.call.owner().is_some();
        alarm.call.pass(by, now);
        let change = alarm.change(Some(Step::Passed { by: by.to_owned(), left: false }), now);
        let passed = change.alarm.clone();
        self.changes.push(change);
        if was_quiet {
            self.break_silence(passed.priority);
        }
        Ok(passed)
    }

    /// Records the outcome of a notification. These steps may fill only half of the history, to leave room for state
    /// changes.
    pub fn note(&mut self, number: u64, step: Step, now: Now) {
        let Ok(alarm) = self.numbered(number) else { return };
        let has_room = alarm.history.len() < MAX_HISTORY / 2;
        let change = alarm.change(has_room.then(|| step.clone()), now);
        self.changes.push(Change { step: Some(step), ..change });
    }

    /// Escalates the alarms that `owner` had accepted when they go off duty or are removed. They retain the alarms of
    /// patients for whom `answers` is true.
    pub fn release(&mut self, owner: &str, answers: impl Fn(Option<&PatientId>) -> bool, now: Now) {
        let is_theirs =
            |alarm: &&mut Alarm| alarm.call.owner() == Some(owner) && !answers(alarm.patient.as_ref());
        let mut loudest = None;
        for alarm in self.active.values_mut().filter(is_theirs) {
            alarm.call.renew(now);
            let step = Some(Step::Passed { by: owner.to_owned(), left: true });
            self.changes.push(alarm.change(step, now));
            loudest = loudest.max(Some(alarm.priority));
        }
        if let Some(priority) = loudest {
            self.break_silence(priority);
        }
    }

    /// Lets an alarm continue the escalation of another alarm whose notification it replaces.
    pub fn continue_escalation(&mut self, number: u64, replaced: &Escalation, now: Now) {
        let Ok(alarm) = self.numbered(number) else { return };
        let before = alarm.call.clone();
        alarm.call.continue_from(replaced, now);
        if !before.lag_behind(&alarm.call).is_zero() {
            // Store the earlier deadlines, because the other alarm may close before a restart.
            let change = alarm.change(None, now);
            self.changes.push(change);
        }
    }

    /// Advances every alarm's escalation and records stage changes. For `on_duty` and `all`, see [`Escalation::standing`].
    pub fn tick<'a>(
        &mut self,
        on_duty: impl Fn(Option<&PatientId>) -> &'a [String],
        all: &[String],
        times: &EscalationTimes,
        now: Now,
    ) {
        self.escalate(None, on_duty, all, times, now);
    }

    /// Advances escalation like [`Self::tick`], but for a single patient if `only` is given.
    pub fn escalate<'a>(
        &mut self,
        only: Option<&PatientId>,
        on_duty: impl Fn(Option<&PatientId>) -> &'a [String],
        all: &[String],
        times: &EscalationTimes,
        now: Now,
    ) {
        let mut is_unanswered = false;
        let alarms = self.active.range_mut(Key::live(only, Condition::FIRST)..).map(|(_, alarm)| alarm);
        let alarms = alarms.take_while(|alarm| only.is_none() || alarm.patient.as_ref() == only);
        for alarm in alarms.filter(|alarm| alarm.is_called()) {
            let standing = alarm.call.standing(on_duty(alarm.patient.as_ref()), all, times, now.mono);
            alarm.call.record_stage(&standing);
            if alarm.told.as_ref() != Some(&standing) {
                is_unanswered |= standing == EscalationStage::Unanswered {};
                alarm.told = Some(standing.clone());
                self.changes.push(alarm.change(Some(Step::Call { standing }), now));
            }
        }
        if is_unanswered {
            self.silence = None;
        }
    }

    /// Silences (snoozes) alarm sounds for at most [`LONGEST_SILENCE`], and returns the duration applied.
    pub fn silence(&mut self, time: Duration, now: Monotonic) -> Duration {
        let time = time.min(LONGEST_SILENCE);
        let covers = self.loudest().unwrap_or(Priority::Low);
        self.silence = (!time.is_zero()).then_some(Silence { until: now + time, covers });
        time
    }

    /// Ends the silence if a new alarm has high priority or outranks the alarms that were silenced.
    fn break_silence(&mut self, priority: Priority) {
        self.silence = self.silence.filter(|silence| priority < Priority::High && priority <= silence.covers);
    }

    /// The time for which alarms remain silenced.
    #[must_use]
    pub fn silent_for(&self, now: Monotonic) -> Option<Duration> {
        self.silence.map(|silence| silence.until.since(now)).filter(|left| !left.is_zero())
    }

    /// The highest priority among the alarms that have not been accepted.
    #[must_use]
    pub fn loudest(&self) -> Option<Priority> {
        let untaken = self.active.values().filter(|alarm| alarm.call.owner().is_none());
        untaken.map(Alarm::urgency).max()
    }
}

#[cfg(test)]
mod tests;
