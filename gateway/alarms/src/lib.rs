//! Alarms as values: what was found goes in with the time, and alarms come out. It knows no store, no socket and no screen.
//!
//! - `limits`: which values are an alarm; `watch`: samples against them; `signs`: what follows from that
//! - `call`: who is asked to take an alarm, and what follows when nobody does
//! - `alarm`: one alarm, as a value
//! - here: all alarms from their beginning to their end, and the sound
//!
//! An alarm ends in two ways alone: what it tells of is over, or a person says that nobody needs to watch over the patient. One of high
//! priority that nobody has taken stays even then, until somebody has seen it.

mod alarm;
mod call;
mod condition;
mod limits;
mod signs;
#[cfg(test)]
mod traces;
mod watch;

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    id::PatientId,
    time::{Monotonic, Now, UnixMillis},
};
use thiserror::Error;

use self::alarm::HISTORY;
pub use self::{
    alarm::{Alarm, Change, ENTERED_WITHIN, Finding, State, Step},
    call::{Call, Moment, Standing, Times},
    condition::{Condition, Priority},
    limits::{Level, Limits, NoRange, Profile, Range, Rule, Senseless, Side, Sign},
    signs::{Heard, OUT_OF_SIGHT, is_judged},
    watch::{BACK, IMPLAUSIBLE, Watch, feels_body, is_replayed},
};

/// Longest time without sound.
pub const LONGEST_SILENCE: Duration = Duration::from_secs(120);

/// What was over for so long and is so again calls people anew.
const ANEW: Duration = Duration::from_secs(60);

/// Why an answer to an alarm counts for nothing.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NotTaken {
    /// There is none with this number, or it is over.
    #[error("alarm {0} is over, or never was; gateway alarms lists those that are")]
    Over(u64),
    /// Somebody else has it.
    #[error("{by} has taken it already; nothing more to do")]
    Taken {
        /// Who.
        by: String,
    },
}

/// No sound, for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Silence {
    until: Monotonic,
    /// The most urgent alarm that there was.
    covers: Priority,
}

/// Something that is no alarm, or none so urgent, before it has been so for a while: when it began, and how urgent it was at least.
type Pending = BTreeMap<Key, (Moment, Priority)>;

type Key = (Option<PatientId>, Condition);

/// All alarms that there are.
#[derive(Debug, Default)]
pub struct Alarms {
    active: BTreeMap<Key, Alarm>,
    pending: Pending,
    /// The highest number that was ever given.
    last: u64,
    silence: Option<Silence>,
    changes: Vec<Change>,
}

impl Alarms {
    /// As they were when the gateway ended.
    #[must_use]
    pub fn resumed(alarms: Vec<Alarm>, last: u64, now: Now) -> Self {
        let resume = |mut alarm: Alarm| {
            alarm.began.resume(now);
            alarm.gone.iter_mut().for_each(|gone| gone.resume(now));
            alarm.call.resume(now);
            let is_told = matches!(alarm.history.last(), Some((_, Step::Resumed {})));
            if alarm.gone.is_none() && !is_told {
                alarm.change(Some(Step::Resumed {}), now);
            }
            ((alarm.patient.clone(), alarm.condition), alarm)
        };
        Self { active: alarms.into_iter().map(resume).collect(), last, ..Self::default() }
    }

    /// Those that there are, by patient.
    pub fn iter(&self) -> impl Iterator<Item = &Alarm> {
        self.active.values()
    }

    /// A patient's alarms.
    pub fn of<'a>(&'a self, patient: &PatientId) -> impl Iterator<Item = &'a Alarm> + use<'a> {
        let from = (Some(patient.clone()), Condition::FIRST);
        let patient = patient.clone();
        self.active
            .range(from..)
            .map(|(_, alarm)| alarm)
            .take_while(move |alarm| alarm.patient.as_ref() == Some(&patient))
    }

    /// Whether there is anything of a patient: an alarm, or what may become one.
    #[must_use]
    pub fn concern(&self, patient: &PatientId) -> bool {
        let from = (Some(patient.clone()), Condition::FIRST);
        let pending = self.pending.range(&from..).next().map(|((whose, _), _)| whose);
        let active = self.active.range(&from..).next().map(|((whose, _), _)| whose);
        [pending, active].contains(&Some(&from.0))
    }

    /// The alarm that tells of this.
    #[must_use]
    pub fn get(&self, patient: Option<&PatientId>, condition: Condition) -> Option<&Alarm> {
        self.active.get(&(patient.cloned(), condition))
    }

    /// Whether anything has changed since somebody asked last.
    #[must_use]
    pub const fn has_news(&self) -> bool {
        !self.changes.is_empty()
    }

    /// What has changed since somebody asked last, in order.
    pub fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// It is so, or is not.
    pub fn find(
        &mut self,
        patient: Option<&PatientId>,
        condition: Condition,
        found: Option<Finding>,
        now: Now,
    ) {
        match found {
            Some(found) => self.begin(patient, condition, found, now),
            None if !condition.lingers().is_zero()
                && self.get(patient, condition).is_some_and(|alarm| alarm.lingers(now.mono)) => {}
            None => self.end(patient, condition, now),
        }
    }

    /// It is not so, and the value is this. An alarm that stands [lingers](Condition::lingers) when that is found.
    pub fn improve(&mut self, patient: &PatientId, condition: Condition, value: Level, now: Now) {
        let key = (Some(patient.clone()), condition);
        if let Some(alarm) = self.active.get_mut(&key).filter(|alarm| alarm.gone.is_none()) {
            // Unless somebody has just seen it.
            let is_seen = self
                .pending
                .remove(&key)
                .is_some_and(|(since, _)| since.elapsed(now.mono) >= condition.held());
            let since = alarm.better.map_or_else(|| Moment::of(now), |(since, _)| since);
            alarm.better = (!is_seen).then_some((since, value));
        }
    }

    /// Somebody has seen it with their own eyes: if it is so, it is an alarm at once; if not, the alarm is over at once.
    pub fn expect(&mut self, patient: &PatientId, condition: Condition, now: Now) {
        let long_ago = Moment::ago(now, condition.held());
        self.pending.insert((Some(patient.clone()), condition), (long_ago, Priority::High));
    }

    /// What was found then was a mistake. An alarm that became more urgent by it than `rightly` ends; what is so begins another.
    pub fn correct(
        &mut self,
        patient: &PatientId,
        condition: Condition,
        then: UnixMillis,
        rightly: Option<Priority>,
        now: Now,
    ) {
        let is_wrong = |alarm: &Alarm| Some(alarm.priority) > rightly && alarm.was_raised_at(then);
        if self.get(Some(patient), condition).is_some_and(is_wrong) {
            self.end(Some(patient), condition, now);
        }
        self.expect(patient, condition, now);
    }

    /// Whoever has taken it has not come: others are asked.
    pub fn ask_others(&mut self, patient: &PatientId, condition: Condition, now: Now) {
        let alarm = self.active.get_mut(&(Some(patient.clone()), condition));
        if let Some(alarm) = alarm.filter(|alarm| alarm.call.owner().is_some()) {
            alarm.call.ask_others(now);
            let priority = alarm.priority;
            self.changes.push(alarm.change(Some(Step::Again {}), now));
            self.break_silence(priority);
        }
    }

    /// Nobody can say any more whether it is so. Who has taken it has nothing left to do; until then it stays.
    pub fn lose_sight(&mut self, patient: Option<&PatientId>, condition: Condition, now: Now) {
        let is_taken = self.get(patient, condition).is_some_and(|alarm| alarm.call.owner().is_some());
        if is_taken {
            self.end(patient, condition, now);
        }
    }

    fn begin(&mut self, patient: Option<&PatientId>, condition: Condition, found: Finding, now: Now) {
        let Finding { mut priority, value, limit, device, failing, since } = found;
        let key = (patient.cloned(), condition);
        let known = self.active.get(&key).map(|alarm| alarm.priority);
        if known.is_some_and(|known| priority <= known) {
            self.pending.remove(&key);
        } else if !condition.held().is_zero() {
            // So urgent it must have been all the time.
            let (began, least) =
                self.pending.entry(key.clone()).or_insert_with(|| (Moment::of(now), priority));
            *least = priority.min(*least);
            priority = *least;
            if began.elapsed(now.mono) >= condition.held() {
                self.pending.remove(&key);
            } else if let Some(known) = known {
                priority = known;
            } else {
                return;
            }
        }
        let Some(alarm) = self.active.get_mut(&key) else {
            self.last += 1;
            let mut alarm = Alarm {
                number: self.last,
                patient: patient.cloned(),
                condition,
                priority,
                began: Moment::ago(now, since.unwrap_or_default()),
                gone: None,
                better: None,
                value,
                worst: value,
                limit,
                device,
                failing,
                call: Call::new(now),
                told: None,
                history: Vec::new(),
            };
            self.changes.push(alarm.change(Some(Step::Began {}), now));
            self.active.insert(key, alarm);
            self.break_silence(priority);
            return;
        };
        let step = if priority > alarm.priority {
            // What somebody took was less than this.
            alarm.call.renew(now);
            Some(Step::Worse {})
        } else {
            // What nobody had seen and comes back is another reason to run.
            let is_old = alarm.gone.is_some_and(|gone| gone.elapsed(now.mono) >= ANEW);
            if is_old && alarm.call.owner().is_none() {
                alarm.call.renew(now);
            }
            alarm.gone.map(|_| Step::Again {})
        };
        // It does not fall: whoever was called for the worst must still come.
        alarm.priority = alarm.priority.max(priority);
        (alarm.gone, alarm.better) = (None, None);
        (alarm.value, alarm.limit, alarm.device) = (value, limit, device.or(alarm.device));
        let worst = condition.worse(alarm.worst, value);
        let is_new = (alarm.worst, alarm.failing) != (worst, failing);
        (alarm.worst, alarm.failing) = (worst, failing);
        if step.is_some() || is_new {
            let is_heard = step.is_some();
            self.changes.push(alarm.change(step, now));
            if is_heard {
                self.break_silence(priority);
            }
        }
    }

    fn end(&mut self, patient: Option<&PatientId>, condition: Condition, now: Now) {
        let key = (patient.cloned(), condition);
        self.pending.remove(&key);
        let Some(alarm) = self.active.get_mut(&key) else { return };
        // A network that is back needs nobody.
        let is_urgent = alarm.priority == Priority::High && condition.is_of_body();
        let stays = alarm.call.owner().is_none() && is_urgent;
        let was_gone = alarm.gone.is_some();
        alarm.better = None;
        alarm.gone.get_or_insert_with(|| Moment::of(now));
        if !stays {
            self.finish(&key, Step::Ended {}, now);
        } else if !was_gone {
            self.changes.push(alarm.change(Some(Step::Gone {}), now));
        }
    }

    fn finish(&mut self, key: &Key, step: Step, now: Now) {
        if let Some(mut alarm) = self.active.remove(key) {
            self.changes.push(alarm.change(Some(step), now));
        }
    }

    /// A patient has no device any more: nothing is so, and what nobody has seen stays.
    pub fn leave(&mut self, patient: &PatientId, now: Now) {
        let of_devices = self.of(patient).filter(|alarm| alarm.condition.is_said_by_devices());
        let conditions: Vec<Condition> = of_devices.map(|alarm| alarm.condition).collect();
        conditions.into_iter().for_each(|condition| self.end(Some(patient), condition, now));
    }

    /// Nobody needs to watch over a patient any more: a person said so. What the patient says counts all the same.
    pub fn dismiss(&mut self, patient: &PatientId, now: Now) {
        let watched = self.of(patient).filter(|alarm| !alarm.condition.is_said_by_patient());
        let keys: Vec<Key> = watched.map(|alarm| (alarm.patient.clone(), alarm.condition)).collect();
        for key in keys {
            if let Some(alarm) = self.active.get_mut(&key) {
                alarm.gone.get_or_insert_with(|| Moment::of(now));
            }
            self.finish(&key, Step::Dismissed {}, now);
        }
    }

    fn numbered(&mut self, number: u64) -> Result<&mut Alarm, NotTaken> {
        self.active.values_mut().find(|alarm| alarm.number == number).ok_or(NotTaken::Over(number))
    }

    /// Somebody says "I take it". Of two, the first has it.
    ///
    /// # Errors
    /// [`NotTaken`].
    pub fn take(&mut self, number: u64, by: &str, now: Now) -> Result<Alarm, NotTaken> {
        let alarm = self.numbered(number)?;
        if let Some(owner) = alarm.call.owner().filter(|owner| *owner != by) {
            return Err(NotTaken::Taken { by: owner.to_owned() });
        }
        let is_new = alarm.call.owner().is_none();
        alarm.call.take(by);
        let standing = Standing::Taken { by: by.to_owned() };
        alarm.told = Some(standing.clone());
        let change = alarm.change(is_new.then_some(Step::Call { standing }), now);
        let taken = change.alarm.clone();
        if is_new {
            self.changes.push(change);
        }
        if taken.gone.is_some() {
            self.finish(&(taken.patient.clone(), taken.condition), Step::Ended {}, now);
        }
        Ok(taken)
    }

    /// Somebody passes it on, or gives it back.
    ///
    /// # Errors
    /// [`NotTaken`].
    pub fn pass(&mut self, number: u64, by: &str, now: Now) -> Result<Alarm, NotTaken> {
        let alarm = self.numbered(number)?;
        if let Some(owner) = alarm.call.owner().filter(|owner| *owner != by) {
            return Err(NotTaken::Taken { by: owner.to_owned() });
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

    /// Takes down who was told, or was not. That changes nothing, and leaves half of the history to what does.
    pub fn note(&mut self, number: u64, step: Step, now: Now) {
        let Ok(alarm) = self.numbered(number) else { return };
        let has_room = alarm.history.len() < HISTORY / 2;
        let change = alarm.change(has_room.then(|| step.clone()), now);
        self.changes.push(Change { step: Some(step), ..change });
    }

    /// Somebody goes off duty or leaves: what they took of patients for whom they do not answer any more is nobody's, and others are
    /// asked.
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

    /// Takes note of the time, and of who is there: tells with whom each alarm is now. `on_duty` and `all`: see [`Call::standing`].
    pub fn tick<'a>(
        &mut self,
        on_duty: impl Fn(Option<&PatientId>) -> &'a [String],
        all: &[String],
        times: &Times,
        now: Now,
    ) {
        let mut is_unanswered = false;
        for alarm in self.active.values_mut().filter(|alarm| alarm.is_called()) {
            let standing = alarm.call.standing(on_duty(alarm.patient.as_ref()), all, times, now.mono);
            if alarm.told.as_ref() != Some(&standing) {
                is_unanswered |= standing == Standing::Unanswered {};
                alarm.told = Some(standing.clone());
                alarm.call.tell(&standing);
                self.changes.push(alarm.change(Some(Step::Call { standing }), now));
            }
        }
        if is_unanswered {
            self.silence = None;
        }
    }

    /// No sound for a while, at most [`LONGEST_SILENCE`]; for how long.
    pub fn silence(&mut self, time: Duration, now: Monotonic) -> Duration {
        let time = time.min(LONGEST_SILENCE);
        let covers = self.loudest().unwrap_or(Priority::Low);
        self.silence = Some(Silence { until: now + time, covers }).filter(|_| !time.is_zero());
        time
    }

    /// A new alarm is heard in any silence if it is of high priority, or more urgent than all that there were.
    fn break_silence(&mut self, priority: Priority) {
        self.silence = self.silence.filter(|silence| priority < Priority::High && priority <= silence.covers);
    }

    /// For how long there is no sound.
    #[must_use]
    pub fn silent_for(&self, now: Monotonic) -> Option<Duration> {
        self.silence.map(|silence| silence.until.since(now)).filter(|left| !left.is_zero())
    }

    /// How urgent the alarms are that nobody has taken.
    #[must_use]
    pub fn loudest(&self) -> Option<Priority> {
        let untaken = self.active.values().filter(|alarm| alarm.call.owner().is_none());
        untaken.map(Alarm::urgency).max()
    }
}

#[cfg(test)]
mod tests;
