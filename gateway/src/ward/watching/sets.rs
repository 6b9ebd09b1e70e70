//! Alarms that one set of spot readings raises together share one call: the most urgent makes it, and accepting it accepts all.

use protocol::time::Now;

use crate::ward::{
    State,
    alarms::{Alarm, NotTaken},
};

/// The values of one message from a device alarm within this many milliseconds, each after its own delay.
const ONE_MESSAGE_MS: u64 = 11_000;

impl State {
    /// The other unaccepted alarms of an alarm's set, including those of low priority.
    pub(in crate::ward) fn set_of<'a>(&'a self, alarm: &'a Alarm) -> impl Iterator<Item = &'a Alarm> {
        let is_member = |alarm: &Alarm| {
            let is_spot = || {
                alarm
                    .patient
                    .as_ref()
                    .zip(alarm.device)
                    .is_some_and(|(patient, device)| self.is_spot_device(patient, device))
            };
            alarm.is_ongoing()
                && alarm.call.owner().is_none()
                && (alarm.condition.is_observed() || alarm.condition.is_of_body() && is_spot())
        };
        let within = if alarm.device.is_some() { ONE_MESSAGE_MS } else { 0 };
        let patient = alarm.patient.as_ref().filter(|_| is_member(alarm));
        patient.into_iter().flat_map(|patient| self.watching.alarms.of(patient)).filter(move |other| {
            other.number != alarm.number
                && other.device == alarm.device
                && is_member(other)
                && other.call.so_far().0.0.abs_diff(alarm.call.so_far().0.0) <= within
        })
    }

    /// Whether an alarm calls, and no other alarm of its set does that for it.
    pub(in crate::ward) fn makes_call(&self, alarm: &Alarm) -> bool {
        alarm.is_called()
            && !self
                .set_of(alarm)
                .any(|other| (other.priority, alarm.number) > (alarm.priority, other.number))
    }

    /// Accepts an alarm, and those for which it calls.
    pub(in crate::ward) fn accept(&mut self, number: u64, name: &str, now: Now) -> Result<Alarm, NotTaken> {
        let leader =
            self.watching.alarms.iter().find(|alarm| alarm.number == number && self.makes_call(alarm));
        let followers =
            leader.into_iter().flat_map(|leader| self.set_of(leader)).filter(|alarm| alarm.is_called());
        for follower in followers.map(|alarm| alarm.number).collect::<Vec<_>>() {
            self.watching.alarms.take(follower, name, now)?;
        }
        self.watching.alarms.take(number, name, now)
    }
}
