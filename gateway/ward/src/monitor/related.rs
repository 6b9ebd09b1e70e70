//! Related alarms share one call. Each keeps its own priority and number; the most urgent names the others and is answered with them.

use std::cmp::Reverse;

use alarms::{Alarm, Arrhythmia, Condition, NotTaken, Sign};
use gateway_model::view::AlarmView;
use protocol::{id::DeviceId, time::Now};

use crate::State;

/// Alarms or calls that begin within this many milliseconds belong to one event.
const ONE_EVENT_MS: u64 = 30_000;

#[derive(PartialEq, Eq)]
enum Group {
    Observations,
    SpotReadings(DeviceId),
    Heart,
    LostSigns,
}

fn rank(alarm: &Alarm) -> impl Ord {
    let gravity = match alarm.condition {
        condition if condition.is_arrest() => 3,
        Condition::NoPulse | Condition::Rhythm(Arrhythmia::PulseLost) => 2,
        Condition::Rhythm(Arrhythmia::VentricularTachycardia)
        | Condition::TooLow(Sign::MeanPressure)
        | Condition::TooHigh(Sign::MeanPressure) => 1,
        _ => 0,
    };
    (alarm.urgency(), alarm.is_ongoing(), gravity, Reverse(alarm.number))
}

impl State {
    fn group(&self, alarm: &Alarm) -> Option<Group> {
        let patient = alarm.patient.as_ref().filter(|_| alarm.is_called())?;
        match (alarm.condition, alarm.device) {
            (Condition::TooLow(sign) | Condition::TooHigh(sign), Some(device))
                if sign.is_pressure() || self.is_spot_device(patient, device) =>
            {
                Some(Group::SpotReadings(device))
            }
            (Condition::SignLost(_) | Condition::CannotAnalyse, _) => Some(Group::LostSigns),
            (condition, _) if condition.is_observed() => Some(Group::Observations),
            (condition, _) => condition.is_cardiac().then_some(Group::Heart),
        }
    }

    /// Whether the call of `leader` includes `other`. A cardiac arrest is never included in another call.
    fn includes(&self, leader: &Alarm, other: &Alarm) -> bool {
        rank(leader) > rank(other)
            && leader.priority >= other.priority
            && !other.condition.is_arrest()
            && (leader.is_ongoing() || !other.is_ongoing())
            && (leader.latch, leader.call.accepted()) == (other.latch, other.call.accepted())
            && (leader.latch.is_none() || leader.began.wall.0.abs_diff(other.began.wall.0) <= ONE_EVENT_MS)
            && self.group(leader).is_some_and(|group| self.group(other) == Some(group))
    }

    fn of_same_patient<'a>(&'a self, alarm: &'a Alarm) -> impl Iterator<Item = &'a Alarm> {
        alarm.patient.iter().flat_map(|patient| self.watching.alarms.of(patient))
    }

    /// The alarms that are named in this one's call, and answered with it.
    pub(crate) fn included_in<'a>(&'a self, alarm: &'a Alarm) -> impl Iterator<Item = &'a Alarm> {
        self.of_same_patient(alarm).filter(|other| self.includes(alarm, other))
    }

    /// Whether an alarm has a call of its own. The call of a later event never replaces it, because it has escalated further.
    pub(crate) fn makes_call(&self, alarm: &Alarm) -> bool {
        let replaces = |leader: &Alarm| {
            leader.call.so_far().0.0 < alarm.call.so_far().0.0 + ONE_EVENT_MS && self.includes(leader, alarm)
        };
        alarm.is_called() && !self.of_same_patient(alarm).any(replaces)
    }

    /// An alarm whose text also names the `included` ones.
    pub(crate) fn call_view<'a>(
        &self,
        alarm: &Alarm,
        included: impl IntoIterator<Item = &'a Alarm>,
        now: Now,
    ) -> AlarmView {
        let mut view = self.alarm_view(alarm, now);
        for other in included {
            view.what.get_or_insert_with(|| view.text.clone());
            view.text.extend(["; ", &self.alarm_view(other, now).text]);
        }
        view
    }

    fn included_numbers(&self, number: u64) -> Vec<u64> {
        let alarm = self.watching.alarms.iter().find(|alarm| alarm.number == number);
        alarm.into_iter().flat_map(|alarm| self.included_in(alarm)).map(|other| other.number).collect()
    }

    /// Accepts an alarm, and those that its call includes.
    pub(crate) fn accept(&mut self, number: u64, name: &str, now: Now) -> Result<AlarmView, NotTaken> {
        let included = self.included_numbers(number);
        let accepted = self.watching.alarms.take(number, name, now)?;
        let others: Vec<Alarm> =
            included.into_iter().flat_map(|other| self.watching.alarms.take(other, name, now)).collect();
        Ok(self.call_view(&accepted, &others, now))
    }

    /// Passes on an alarm, and those that its call includes.
    pub(crate) fn pass(&mut self, number: u64, name: &str, now: Now) -> Result<(), NotTaken> {
        let mut all = [number].into_iter().chain(self.included_numbers(number));
        all.try_for_each(|number| self.watching.alarms.pass(number, name, now).map(drop))
    }
}
