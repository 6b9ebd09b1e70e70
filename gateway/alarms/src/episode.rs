//! How findings open, continue and close alarms.

use std::time::Duration;

use protocol::{
    id::PatientId,
    time::{Monotonic, Now, UnixMillis},
};

use super::{
    Alarm, Alarms, Condition, Escalation, Finding, Key, Latch, Level, Moment, Priority, Step,
    deterioration::Baseline, late::ADJOINING,
};

/// If the condition of an accepted alarm returns after at least this long, it is a relapse and staff are called again.
const RELAPSE: Duration = Duration::from_secs(60);
/// Closed alarms are remembered for this long, so that a recurrence can reopen them and a backlog does not raise them
/// twice.
const REMEMBERED: Duration = Duration::from_secs(3_600);

impl Alarms {
    /// Reports that a condition is present or absent.
    pub fn find(
        &mut self,
        patient: Option<&PatientId>,
        condition: Condition,
        found: Option<Finding>,
        now: Now,
    ) {
        let key = Key::live(patient, condition);
        let is_confirmed = self.confirmed.remove(&key);
        let sustained = self.sustained(&key, found.map(|found| found.priority), now);
        let Some(found) = found else {
            if is_confirmed || self.administration.is_some() || !self.keeps_open(&key, now) {
                self.end(&key, now);
            }
            return;
        };
        let ongoing = self.active.get(&key).filter(|alarm| alarm.is_ongoing());
        let reached = sustained.max(ongoing.map(|alarm| alarm.priority.min(found.priority)));
        if let Some(priority) = if is_confirmed { Some(found.priority) } else { reached } {
            self.begin(&key, Finding { priority, ..found }, is_confirmed, now);
        }
    }

    /// Reports a value that is normal again. The alarm [lingers](Condition::lingers) unless a person observed the value.
    pub fn improve(&mut self, patient: &PatientId, condition: Condition, value: Level, now: Now) {
        let alarm = self.active.get_mut(&Key::live(Some(patient), condition));
        if let Some(alarm) = alarm.filter(|alarm| alarm.gone.is_none()) {
            alarm.better = Some((alarm.better.map_or_else(|| Moment::of(now), |(since, _)| since), value));
        }
    }

    /// Lets the next finding of this condition skip the alarm delay, because it comes from a staff member's entry.
    pub fn expect(&mut self, patient: &PatientId, condition: Condition, _now: Now) {
        self.confirmed.insert(Key::live(Some(patient), condition));
    }

    /// Handles the withdrawal of the observation entered at `then`. Interrupts the alarm if that entry raised it above
    /// `rightly`, the priority that is warranted without it.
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
            self.interrupt(&Key::live(Some(patient), condition), Latch::Correction, now);
        }
        self.expect(patient, condition, now);
    }

    /// Recomputes an alarm's last and worst values after a withdrawal. `entries` are the observations of its sign,
    /// oldest first, with a finding unless they are normal or withdrawn.
    pub fn revise_values(
        &mut self,
        patient: &PatientId,
        condition: Condition,
        entries: &[(UnixMillis, Option<Finding>)],
        now: Now,
    ) {
        let Some(alarm) = self.active.get_mut(&Key::live(Some(patient), condition)) else { return };
        let first = entries.iter().rposition(|(at, _)| *at <= alarm.began.wall).unwrap_or(0);
        let mut revised = Alarm { worst: None, priority: Priority::Low, ..alarm.clone() };
        for found in entries.iter().skip(first).filter_map(|(_, found)| *found) {
            (revised.value, revised.limit) = (found.value, found.limit);
            revised.note_worst(found.value, found.priority, None);
            revised.priority = revised.priority.max(found.priority);
        }
        (alarm.value, alarm.limit, alarm.worst) =
            (revised.value, revised.limit, revised.worst.or(alarm.value));
        self.changes.push(alarm.change(None, now));
    }

    /// Handles a condition that can no longer be measured: closes its alarm only if a staff member has accepted it.
    pub fn lose_sight(&mut self, patient: Option<&PatientId>, condition: Condition, now: Now) {
        if self.get(patient, condition).is_some_and(|alarm| alarm.call.owner().is_some()) {
            self.end(&Key::live(patient, condition), now);
        }
    }

    /// The highest priority at which a finding has lasted for its condition's delay.
    fn sustained(&mut self, key: &Key, found: Option<Priority>, now: Now) -> Option<Priority> {
        let delay = key.condition.held();
        if delay.is_zero() || found.is_none() && !self.pending.contains_key(key) {
            return found;
        }
        let timers = self.pending.entry(key.clone()).or_default();
        let grades = timers.iter_mut().zip([Priority::Low, Priority::Medium, Priority::High]);
        let reached = grades
            .filter_map(|(timer, grade)| timer.add(found >= Some(grade), now.mono, delay).then_some(grade))
            .max();
        if timers.iter().all(|timer| timer.dwell.is_empty()) {
            self.pending.remove(key);
        }
        reached
    }

    fn begin(&mut self, key: &Key, found: Finding, is_confirmed: bool, now: Now) {
        let Finding { priority, value, limit, device, failing, since } = found;
        let (mut step, mut was_closed) = (None, false);
        if !self.active.contains_key(key) {
            let latched = self.continue_adopted(key).or_else(|| self.continue_late(key, now));
            let Some(earlier) = latched.or_else(|| self.reopen(key, priority, now)) else {
                let alarm = self.new_alarm(key, found, now);
                return self.open(alarm, now);
            };
            was_closed = earlier.gone.is_some();
            self.active.insert(key.clone(), earlier);
            step = Some(Step::Again {});
        }
        let Some(alarm) = self.active.get_mut(key) else { return };
        let stored = |alarm: &Alarm| {
            (alarm.worst, alarm.sensor, alarm.failing, alarm.recurrences, alarm.baseline.map(Baseline::value))
        };
        let before = stored(alarm);
        let has_returned = !alarm.is_ongoing();
        if has_returned {
            alarm.recurrences += 1;
            alarm.returned = Some(Moment::ago(now, since.unwrap_or_default()));
            step = alarm.gone.map(|_| Step::Again {});
        }
        (alarm.gone, alarm.absent, alarm.better, alarm.current) = (None, None, None, Some(priority));
        (alarm.value, alarm.limit, alarm.device) = (value, limit, device.or(alarm.device));
        (alarm.sensor, alarm.failing) = (self.sensor, failing);
        alarm.note_worst(value, priority, self.sensor);
        let taken =
            Monotonic(now.mono.0.saturating_sub(self.sample_age.as_millis().try_into().unwrap_or(u64::MAX)));
        let has_deteriorated = alarm.was_accepted() && alarm.has_deteriorated(is_confirmed, taken);
        // Deterioration at low priority must not call staff again, even if the alarm had a higher priority earlier.
        if priority > alarm.priority || has_deteriorated && (priority > Priority::Low || !alarm.is_called()) {
            alarm.worsen(priority, now);
            step = Some(Step::Worse {});
        }
        // Publish `began` for a reopened alarm, because external journal readers expect it after `ended`.
        if was_closed && alarm.is_called() {
            self.changes.push(alarm.change(Some(Step::Began {}), now));
            step.take_if(|step| *step == Step::Again {});
        }
        let sounds = step.is_some() || was_closed;
        if sounds || before != stored(alarm) {
            self.changes.push(alarm.change(step, now));
        }
        if sounds {
            self.break_silence(priority);
        }
        if has_returned {
            self.merge_late(key, Moment::ago(now, ADJOINING), now);
        }
    }

    pub(crate) fn new_alarm(&mut self, key: &Key, found: Finding, now: Now) -> Alarm {
        let Finding { priority, value, limit, device, failing, since } = found;
        self.last += 1;
        Alarm {
            number: self.last,
            patient: key.patient.clone(),
            condition: key.condition,
            priority,
            began: Moment::ago(now, since.unwrap_or_default()),
            gone: None,
            better: None,
            value,
            worst: value,
            limit,
            device,
            failing,
            call: Escalation::new(now),
            told: None,
            history: Vec::new(),
            recurrences: 0,
            returned: None,
            absent: None,
            latch: None,
            is_late: since.is_some() && (value.is_some() || matches!(key.condition, Condition::Rhythm(_))),
            baseline: None,
            current: None,
            first_began: None,
            relayed: Vec::new(),
            caveat: None,
            singles: Vec::new(),
            sensor: self.sensor,
            worst_sensor: self.sensor,
        }
    }

    pub(crate) fn open(&mut self, mut alarm: Alarm, now: Now) {
        alarm.first_began = Some(alarm.began.wall);
        self.changes.push(alarm.change(Some(Step::Began {}), now));
        self.break_silence(alarm.priority);
        self.active.insert(Key::of(&alarm), alarm);
    }

    /// Reopens the recently closed alarm of a recurring condition, if any. Its escalation resumes where it stopped.
    fn reopen(&mut self, key: &Key, priority: Priority, now: Now) -> Option<Alarm> {
        let (earlier, recurrence) = (self.ended.get(key)?, key.condition.recurrence()?);
        let pause = earlier.gone?.elapsed(now.mono);
        let is_relapse =
            earlier.was_accepted() && earlier.is_called() && (pause >= RELAPSE || earlier.is_critical());
        if is_relapse || pause > recurrence.within || priority < earlier.priority {
            return None;
        }
        let mut alarm = self.ended.remove(key)?;
        // The alarm continued to escalate while it was kept open, so that time is not deducted.
        let kept_open = alarm.absent.map_or(Duration::ZERO, |_| recurrence.settles);
        alarm.call.postpone(pause.saturating_sub(kept_open), now);
        Some(alarm)
    }

    /// Closes an alarm that was kept open in case of a recurrence once that wait is over, even if no further finding
    /// arrives.
    pub(crate) fn close_if_settled(&mut self, patient: &PatientId, condition: Condition, now: Now) {
        let key = Key::live(Some(patient), condition);
        if !self.keeps_open(&key, now) {
            self.end(&key, now);
        }
    }

    /// Whether an alarm stays open although its condition is absent, because the condition is likely to return.
    fn keeps_open(&mut self, key: &Key, now: Now) -> bool {
        let Some(alarm) = self.active.get_mut(key).filter(|alarm| alarm.gone.is_none()) else { return false };
        let is_flapping = alarm.recurrences > 0 && !alarm.is_critical() && alarm.better.is_none();
        let Some(recurrence) = key.condition.recurrence().filter(|_| is_flapping) else {
            return alarm.lingers(now.mono);
        };
        if alarm.absent.is_none() {
            alarm.absent = Some(Moment::of(now));
            self.changes.push(alarm.change(None, now));
        }
        alarm.absent.is_some_and(|absent| absent.elapsed(now.mono) < recurrence.settles)
    }

    fn end(&mut self, key: &Key, now: Now) {
        let Some(alarm) = self.active.get_mut(key).filter(|alarm| alarm.gone.is_none()) else { return };
        if let Some((reason, _)) = self.administration.as_ref().filter(|_| alarm.is_ongoing()) {
            return self.interrupt(key, *reason, now);
        }
        self.pending.get_mut(key).into_iter().flatten().for_each(|timer| timer.dwell.halve());
        (alarm.gone, alarm.better) = (Some(alarm.absent.unwrap_or_else(|| Moment::of(now))), None);
        if alarm.latches() && !alarm.was_accepted() {
            self.changes.push(alarm.change(Some(Step::Gone {}), now));
        } else {
            self.finish(key, Step::Ended {}, now);
        }
    }

    pub(crate) fn finish(&mut self, key: &Key, step: Step, now: Now) {
        let Some(mut alarm) = self.active.remove(key) else { return };
        self.changes.push(alarm.change(Some(step), now));
        self.keep_closed(alarm);
    }

    /// Remembers a closed alarm after a restart. Call it for the most recent ones, oldest first.
    pub fn remember(&mut self, mut alarm: Alarm, now: Now) {
        alarm.resume(now);
        self.keep_closed(alarm);
    }

    fn keep_closed(&mut self, alarm: Alarm) {
        if alarm.condition == Condition::UnreadEmergency {
            self.overdue_broadcasts.insert(alarm.began.wall);
        }
        if alarm.condition.recurrence().is_some() || alarm.condition == Condition::NoHeartbeat {
            self.ended.insert(Key::of(&alarm), alarm);
        }
    }

    /// Forgets the alarms that were closed long ago.
    pub fn expire(&mut self, now: Now) {
        self.ended.retain(|_, alarm| {
            let closed = alarm.history.last().map(|(at, _)| *at).max(alarm.gone.map(|gone| gone.wall));
            closed.is_some_and(|closed| now.wall.since(closed) <= REMEMBERED)
        });
    }
}
