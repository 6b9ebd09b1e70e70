//! Alarm grouping prevents alarm floods: related alarms share one notification to staff. Each retains its own priority
//! and number; the most urgent lists the others, and a response to it applies to all.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use alarms::{AcceptError, Alarm, Arrhythmia, Condition, EscalationStage, Priority, Sign};
use gateway_model::view::AlarmView;
use protocol::{
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
};

use super::Monitor;
use crate::state::context::Context;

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

impl Monitor {
    fn group(&self, alarm: &Alarm) -> Option<Group> {
        let patient = alarm.patient.as_ref().filter(|_| alarm.is_called())?;
        match (alarm.condition, alarm.device) {
            (Condition::TooLow(sign) | Condition::TooHigh(sign), Some(device))
                if sign.is_pressure()
                    || alarm.is_of_single_reading()
                    || self.is_spot_device(patient, device) =>
            {
                Some(Group::SpotReadings(device))
            }
            (Condition::SignLost(_) | Condition::CannotAnalyse, _) => Some(Group::LostSigns),
            (Condition::HeartbeatUnconfirmed, _) => Some(Group::Heart),
            (condition, _) if condition.is_observed() => Some(Group::Observations),
            (condition, _) => condition.is_cardiac().then_some(Group::Heart),
        }
    }

    /// Whether the notification for `leader` also covers `other`. A cardiac arrest always has its own notification.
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
        alarm.patient.iter().flat_map(|patient| self.alarms.of(patient))
    }

    /// The related alarms that this alarm's notification lists, and that are accepted or escalated with it.
    pub(crate) fn included_in<'a>(&'a self, alarm: &'a Alarm) -> impl Iterator<Item = &'a Alarm> {
        self.of_same_patient(alarm).filter(|other| self.includes(alarm, other))
    }

    /// Whether the notification for `leader` replaces the one for `other`. A later event's notification never does,
    /// because `other` has already escalated further.
    fn replaces(&self, leader: &Alarm, other: &Alarm) -> bool {
        leader.call.lag_behind(&other.call) < Duration::from_millis(ONE_EVENT_MS)
            && self.includes(leader, other)
    }

    /// Whether an alarm notifies staff separately. Only a notification that is itself sent can replace this one.
    pub(crate) fn makes_call(&self, alarm: &Alarm) -> bool {
        let leaders = self.of_same_patient(alarm).filter(|leader| self.replaces(leader, alarm));
        alarm.is_called()
            && leaders.max_by_key(|leader| rank(leader)).is_none_or(|leader| !self.makes_call(leader))
    }

    /// Advances each notification to the escalation stage of those that it replaces, so that grouping delays no call.
    /// Covers one patient if `only` is given.
    pub(super) fn escalate_groups(&mut self, only: Option<&PatientId>, now: Now) {
        let alarms: Vec<_> =
            only.map_or_else(|| self.alarms.iter().collect(), |patient| self.alarms.of(patient).collect());
        let mut replaced = Vec::new();
        for leader in alarms.into_iter().filter(|alarm| self.makes_call(alarm)) {
            let others = self.of_same_patient(leader).filter(|other| self.replaces(leader, other));
            replaced.extend(others.map(|other| (leader.number, other.call.clone())));
        }
        for (leader, call) in &replaced {
            self.alarms.continue_escalation(*leader, call, now);
        }
    }

    /// Builds an alarm's view, with the `included` related alarms appended to its text.
    pub(crate) fn call_view<'a>(
        &self,
        cx: Context<'_>,
        alarm: &Alarm,
        included: impl IntoIterator<Item = &'a Alarm>,
        now: Now,
    ) -> AlarmView {
        let mut view = self.alarm_view(cx, alarm, now);
        for other in included {
            view.what.get_or_insert_with(|| view.text.clone());
            view.text.extend(["; ", &self.alarm_view(cx, other, now).text]);
        }
        view
    }

    fn included_numbers(&self, number: u64) -> Vec<u64> {
        let alarm = self.alarm(number);
        alarm.into_iter().flat_map(|alarm| self.included_in(alarm)).map(|other| other.number).collect()
    }

    /// Accepts an alarm and the related alarms grouped with it.
    pub(crate) fn accept(
        &mut self,
        cx: Context<'_>,
        number: u64,
        name: &str,
        now: Now,
    ) -> Result<AlarmView, AcceptError> {
        let included = self.included_numbers(number);
        let accepted = self.alarms.take(number, name, now)?;
        let others: Vec<Alarm> =
            included.into_iter().flat_map(|other| self.alarms.take(other, name, now)).collect();
        Ok(self.call_view(cx, &accepted, &others, now))
    }

    /// Escalates an alarm and the related alarms grouped with it.
    pub(crate) fn pass(&mut self, number: u64, name: &str, now: Now) -> Result<(), AcceptError> {
        let mut all = [number].into_iter().chain(self.included_numbers(number));
        all.try_for_each(|number| self.alarms.pass(number, name, now).map(drop))
    }

    /// Returns the alarms that notify staff, most urgent first, or `None` on a superseded gateway or a backup viewer.
    pub(crate) fn calls(&self, cx: Context<'_>, now: Now) -> Option<Vec<StaffCall>> {
        let calling = |alarm: &Alarm| {
            let patient = alarm.patient.as_ref();
            let newest = patient.and_then(|patient| self.beds.newest(patient, now.mono));
            let (asked_since, passed) = alarm.call.so_far();
            StaffCall {
                alarm: self.call_view(cx, alarm, self.included_in(alarm), now),
                included: self.included_in(alarm).map(|other| other.number).collect(),
                began: alarm.stamp(),
                asked_since,
                passed: passed.clone(),
                on_duty: cx.directory.on_duty(patient),
                was_high: alarm.priority == Priority::High,
                simulated: newest.is_some_and(|newest| newest.sample.simulated),
            }
        };
        let mut calls: Vec<StaffCall> =
            self.alarms.iter().filter(|alarm| self.makes_call(alarm)).map(calling).collect();
        calls.sort_by_key(|call| (Reverse(call.alarm.priority), call.alarm.alarm));
        (!cx.sessions.is_inactive()).then_some(calls)
    }
}

/// An alarm that is notifying staff or has been accepted.
#[derive(Debug, Clone)]
pub struct StaffCall {
    pub alarm: AlarmView,
    /// The numbers of the related alarms that are listed in this one's text and answered with it.
    pub included: Vec<u64>,
    /// The alarm's timestamp. It identifies the alarm together with the number, which a restored gateway may reuse.
    pub began: UnixMillis,
    /// When the current round of escalation began.
    pub asked_since: UnixMillis,
    pub passed: BTreeSet<String>,
    pub on_duty: Vec<String>,
    /// Whether the alarm is or was of high priority. `alarm` shows a latched high-priority alarm as medium.
    pub was_high: bool,
    pub simulated: bool,
}

impl StaffCall {
    pub fn is_unanswered(&self) -> bool {
        self.alarm.call == Some(EscalationStage::Unanswered {})
    }

    /// Whether the alarm is currently calling this nurse or doctor.
    pub fn asks(&self, name: &str) -> bool {
        match &self.alarm.call {
            Some(EscalationStage::Asked { who }) => who == name,
            Some(EscalationStage::Everybody {}) => !self.passed.contains(name),
            Some(EscalationStage::Unanswered {}) => true,
            Some(EscalationStage::Taken { .. }) | None => false,
        }
    }

    /// Whether the alarm overrides this person's quiet hours. They suppress only a medium-priority alarm sent to all
    /// staff, and only while an on-duty colleague may still accept it.
    pub fn breaks_quiet_of(&self, name: &str) -> bool {
        self.was_high
            || self.alarm.call != Some(EscalationStage::Everybody {})
            || self.on_duty.iter().any(|known| known == name)
            || self.on_duty.iter().all(|known| self.passed.contains(known))
    }
}
