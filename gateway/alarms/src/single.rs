//! Alarms for single readings. They exist beside the live alarm of the same condition, so that neither ends the other.
//! Each stays open until it is accepted, and then until its reading is replaced or expires.

use std::ops::RangeInclusive;

use protocol::{
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{Alarm, Alarms, Condition, Finding, Key, Latch, Level, Moment, Priority, Step};

/// How many readings an alarm retains, so that a wrong-patient mark can split it.
const MAX_SINGLES: usize = 32;

/// One of the readings that share an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Single {
    taken: UnixMillis,
    priority: Priority,
    value: Option<Level>,
    limit: Option<Level>,
}

impl Alarm {
    /// The times of the single readings behind the alarm, or else its start.
    pub fn reading_times(&self) -> impl Iterator<Item = UnixMillis> {
        self.singles.iter().map(|one| one.taken).chain(self.singles.is_empty().then_some(self.began.wall))
    }

    /// Makes the alarm show exactly these readings.
    fn set_singles(&mut self, singles: Vec<Single>, now: Now) {
        let latest = singles.iter().map(|one| one.taken).max().unwrap_or(now.wall);
        self.began = Moment::ago(now, now.wall.since(latest));
        self.worst = singles.iter().fold(None, |worst, one| self.condition.worse(worst, one.value));
        self.value = self.worst;
        self.recurrences = singles.len().saturating_sub(1).try_into().unwrap_or(u32::MAX);
        self.singles = singles;
    }
}

impl Alarms {
    /// Reports an abnormal single reading. It joins an alarm that still calls staff, which then shows the worst value and
    /// the latest time, so that a new reading never looks old. Otherwise it calls staff again.
    pub fn report_single(
        &mut self,
        patient: &PatientId,
        condition: Condition,
        found: Finding,
        at: Moment,
        now: Now,
    ) {
        let is_superseded = |alarm: &Alarm| {
            alarm.condition == condition && alarm.was_accepted() && alarm.began.wall <= at.wall
        };
        self.end_singles(patient, is_superseded, now);
        let live = Key::live(Some(patient), condition);
        let single =
            Single { taken: at.wall, priority: found.priority, value: found.value, limit: found.limit };
        let mut open = self.active.range_mut(live.with_latched()).map(|(_, alarm)| alarm);
        let Some(alarm) = open.find(|alarm| alarm.is_of_single_reading() && !alarm.was_accepted()) else {
            let new = self.new_alarm(&live, found, now);
            return self.open(
                Alarm { began: at, latch: Some(Latch::SingleReading), singles: vec![single], ..new },
                now,
            );
        };
        if alarm.singles.len() >= MAX_SINGLES {
            let milder = alarm.singles.iter().skip(1).position(|one| one.value != alarm.worst);
            alarm.singles.remove(1 + milder.unwrap_or_default());
        }
        alarm.singles.push(single);
        alarm.recurrences += u32::from(at.wall != alarm.began.wall);
        let mut step = None;
        if at.wall >= alarm.began.wall {
            (alarm.began, step) = (at, alarm.gone.take().map(|_| Step::Again {}));
        }
        alarm.worst = condition.worse(alarm.worst, found.value);
        alarm.value = alarm.worst;
        if found.priority > alarm.priority {
            (alarm.limit, step) = (found.limit, Some(Step::Worse {}));
            alarm.worsen(found.priority, now);
        }
        self.changes.push(alarm.change(step, now));
        self.break_silence(found.priority);
    }

    /// Splits each alarm that has readings both in and outside `period`, because they are of two people.
    pub(crate) fn split_singles(
        &mut self,
        patient: &PatientId,
        device: DeviceId,
        period: &RangeInclusive<UnixMillis>,
        now: Now,
    ) {
        let of_device = |alarm: &&Alarm| alarm.is_of_single_reading() && alarm.device == Some(device);
        for key in self.of(patient).filter(of_device).map(Key::of).collect::<Vec<_>>() {
            let Some(alarm) = self.active.get_mut(&key) else { continue };
            let is_like_first =
                |one: &&Single| period.contains(&one.taken) == period.contains(&alarm.stamp());
            let (kept, moved): (Vec<Single>, Vec<Single>) = alarm.singles.iter().partition(is_like_first);
            if moved.is_empty() {
                continue;
            }
            let call = alarm.call.clone();
            alarm.set_singles(kept, now);
            self.changes.push(alarm.change(None, now));
            let mut new = self.alarm_of_singles(&key, Some(device), moved, now);
            new.call.continue_from(&call, now);
            self.open(new, now);
        }
    }

    /// Replaces a closed alarm that also has the patient's own readings by a new one with only the wrong readings.
    pub(crate) fn wearers_part(
        &mut self,
        alarm: Alarm,
        is_wrong: impl Fn(DeviceId, UnixMillis) -> bool,
        now: Now,
    ) -> Alarm {
        let (wrong, own): (Vec<Single>, Vec<Single>) = alarm
            .singles
            .iter()
            .partition(|one| alarm.device.is_some_and(|device| is_wrong(device, one.taken)));
        if own.is_empty() || wrong.is_empty() {
            alarm
        } else {
            self.alarm_of_singles(&Key::of(&alarm), alarm.device, wrong, now)
        }
    }

    fn alarm_of_singles(
        &mut self,
        key: &Key,
        device: Option<DeviceId>,
        singles: Vec<Single>,
        now: Now,
    ) -> Alarm {
        let worst = singles.iter().max_by_key(|one| one.priority);
        let (priority, limit) = worst.map_or((Priority::Low, None), |one| (one.priority, one.limit));
        let mut new = self.new_alarm(key, Finding { limit, device, ..Finding::of(priority) }, now);
        new.set_singles(singles, now);
        Alarm { latch: Some(Latch::SingleReading), ..new }
    }

    /// Ends the alarms whose readings were replaced or have expired. One that staff have not accepted keeps calling.
    pub fn end_singles(&mut self, patient: &PatientId, is_over: impl Fn(&Alarm) -> bool, now: Now) {
        let over = self
            .of(patient)
            .filter(|alarm| alarm.is_of_single_reading() && alarm.gone.is_none() && is_over(alarm));
        for key in over.map(Key::of).collect::<Vec<_>>() {
            let Some(alarm) = self.active.get_mut(&key) else { continue };
            alarm.gone = Some(Moment::of(now));
            if alarm.was_accepted() {
                self.finish(&key, Step::Ended {}, now);
            } else {
                self.changes.push(alarm.change(Some(Step::Gone {}), now));
            }
        }
    }
}
