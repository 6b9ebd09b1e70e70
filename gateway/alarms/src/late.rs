//! Alarms from late data. They are latched from the start, carry the time of the measurement, and summarise all late episodes of
//! one condition until a person accepts them.

use std::time::Duration;

use protocol::{id::PatientId, time::Now};

use super::{Alarm, Alarms, Condition, Finding, Key, Latch, Moment, Step, deterioration::Baseline};

/// A late episode that ends at most this long before a live alarm begins is merged into it. This allows for the longest
/// high-priority alarm delay.
pub(crate) const ADJOINING: Duration = Duration::from_secs(20);
/// A late episode that continues for this long after its alarm was accepted calls staff again. This happens when all of
/// a device's readings arrive late.
pub(crate) const STILL_GOING: Duration = Duration::from_secs(240);

impl Alarms {
    /// Reports an episode that lasted from `onset` until `end`. Repeating or extending a report raises nothing new.
    pub(crate) fn report_late(
        &mut self,
        patient: &PatientId,
        condition: Condition,
        found: Finding,
        [onset, end]: [Moment; 2],
        latch: Latch,
        now: Now,
    ) {
        let live = Key::live(Some(patient), condition);
        let covers = |alarm: &&Alarm| {
            let known = alarm
                .baseline
                .filter(|_| alarm.is_ongoing() && alarm.was_accepted())
                .map(Baseline::value)
                .or(alarm.worst);
            let closed = alarm.call.accepted().filter(|_| alarm.latch.is_some());
            let is_relapse = alarm.latch.is_none()
                && alarm.is_critical()
                && alarm.call.accepted().is_some_and(|accepted| onset.wall > accepted);
            alarm.priority >= found.priority
                && !is_relapse
                && !alarm.is_of_single_reading()
                && closed.is_none_or(|closed| end.wall <= closed + STILL_GOING)
                && alarm.began.wall <= end.wall + ADJOINING
                && alarm.gone.is_none_or(|gone| onset.wall <= gone.wall)
                && !found.value.zip(known).is_some_and(|(value, known)| alarm.is_markedly_worse(value, known))
        };
        let summary = self.summary(&live).map(Key::of);
        let known = self.active.range(live.with_latched()).chain(self.ended.range(live.with_latched()));
        let mut others = known.filter(|(key, _)| Some(*key) != summary.as_ref()).map(|(_, alarm)| alarm);
        if let Some(other) = others.find(covers) {
            if other.is_ongoing() {
                self.merge_late(&live, onset, now);
            }
            return;
        }
        let Some(alarm) = summary.and_then(|key| self.active.get_mut(&key)) else {
            let new = self.new_alarm(&live, found, now);
            return self.open(
                Alarm { began: onset, gone: Some(end), latch: Some(latch), is_late: true, ..new },
                now,
            );
        };
        // Durations are shown to the second, so a smaller extension need not be stored.
        let stored = |alarm: &Alarm| {
            let length = alarm.gone.map_or(Duration::ZERO, |gone| gone.wall.since(alarm.began.wall));
            (alarm.worst, alarm.recurrences, length.as_secs())
        };
        let before = stored(alarm);
        let last = alarm.gone.unwrap_or(end);
        alarm.recurrences += u32::from(onset.wall > last.wall || end.wall < alarm.began.wall);
        alarm.began = std::cmp::min_by_key(alarm.began, onset, |moment| moment.wall);
        alarm.gone = Some(std::cmp::max_by_key(last, end, |moment| moment.wall));
        alarm.note_worst(found.value, found.priority, self.sensor);
        (alarm.value, alarm.sensor) = (alarm.worst, alarm.worst_sensor);
        let is_worse = found.priority > alarm.priority;
        if is_worse {
            alarm.worsen(found.priority, now);
        }
        if is_worse || before != stored(alarm) {
            self.changes.push(alarm.change(is_worse.then_some(Step::Worse {}), now));
        }
        if is_worse {
            self.break_silence(found.priority);
        }
    }

    /// Reports an abnormal observation that staff entered late.
    pub fn report_observed(
        &mut self,
        patient: &PatientId,
        condition: Condition,
        found: Finding,
        at: Moment,
        now: Now,
    ) {
        self.report_late(patient, condition, found, [at, at], Latch::Late, now);
    }

    /// The open alarm that summarises a condition's late episodes, if any.
    fn summary(&self, live: &Key) -> Option<&Alarm> {
        let mut all = self.active.range(live.with_latched()).map(|(_, alarm)| alarm);
        all.find(|alarm| matches!(alarm.latch, Some(Latch::Late | Latch::Undated)))
    }

    /// Turns a late alarm into the live alarm if its episode is ongoing.
    pub(crate) fn continue_late(&mut self, live: &Key, now: Now) -> Option<Alarm> {
        let is_recent = |alarm: &&Alarm| alarm.gone.is_some_and(|gone| gone.elapsed(now.mono) <= ADJOINING);
        let key = self.summary(live).filter(is_recent).filter(|alarm| alarm.recurrences == 0).map(Key::of)?;
        Some(Alarm { latch: None, gone: None, ..self.active.remove(&key)? })
    }

    /// Closes a late alarm that turns out to be only the beginning of the live alarm's episode, which began by `onset`.
    pub(crate) fn merge_late(&mut self, live: &Key, onset: Moment, now: Now) {
        let Some(summary) = &self.summary(live).map(Key::of) else { return };
        let is_same =
            |late: &&Alarm| late.recurrences == 0 && late.gone.is_some_and(|gone| onset.wall <= gone.wall);
        let Some(late) = self.active.get(summary).filter(is_same).cloned() else { return };
        let unseen = self.active.get_mut(live).filter(|alarm| !alarm.was_accepted());
        let Some(alarm) = unseen.filter(|alarm| alarm.priority >= late.priority) else { return };
        let began = std::cmp::min_by_key(alarm.began, late.began, |moment| moment.wall);
        (alarm.began, alarm.is_late) = (began, true);
        alarm.note_worst(late.worst, late.priority, late.worst_sensor);
        if late.is_called() {
            alarm.call.continue_from(&late.call, now);
        }
        self.changes.push(alarm.change(None, now));
        let merged = Step::Merged { into: alarm.number };
        self.changes.extend(self.active.get_mut(summary).map(|late| late.change(Some(merged), now)));
        self.finish(summary, Step::Ended {}, now);
    }
}
