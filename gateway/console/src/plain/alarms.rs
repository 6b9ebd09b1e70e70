//! Announces alarms in plain mode when they start, need accepting again, or end.

use std::{collections::BTreeMap, time::Duration};

use alarms::{Priority, Step};
use gateway_model::{bed::BedLabel, journal::JournalEvent};
use protocol::time::{Monotonic, Readable};

use crate::{events::Entry, input::name_with_room, state::State};

struct Announced {
    text: String,
    since: Monotonic,
    is_accepted: bool,
    /// Whether the alarm was reported late or interrupted, so that its end does not mean the patient has recovered.
    has_latch: bool,
}

/// The open alarms that have been announced, by number.
#[derive(Default)]
pub(super) struct Announcer(BTreeMap<u64, Announced>);

impl Announcer {
    /// Returns the announcements for alarms that have changed since the last call.
    pub(super) fn news(&mut self, state: &State, now: Monotonic) -> Vec<String> {
        let (mut before, mut calls) = (std::mem::take(&mut self.0), Vec::new());
        for alarm in &state.calls.list.alarms {
            let patient = alarm.patient.as_deref().and_then(|id| state.patient(id));
            let patient_label = patient
                .map_or_else(|| state.alarm_location(alarm).1, |patient| name_with_room(state, patient));
            let (is_accepted, has_latch) = (alarm.owner.is_some(), alarm.course.latch.is_some());
            let known = before.remove(&alarm.alarm);
            let since = known.as_ref().map_or(now, |known| known.since);
            let unchanged =
                known.filter(|known| known.has_latch == has_latch && (is_accepted || !known.is_accepted));
            let text = unchanged.map(|known| known.text).unwrap_or_else(|| {
                let text = format!(
                    "{patient_label}: {}{}",
                    BedLabel::of(alarm, Duration::ZERO).brief(),
                    alarm.whence()
                );
                calls.push(match alarm.priority {
                    Priority::High => format!("HIGH ALARM: {text}"),
                    Priority::Medium => format!("MEDIUM ALARM: {text}"),
                    Priority::Low => format!("LOW ALARM: {text}"),
                });
                text
            });
            self.0.insert(alarm.alarm, Announced { text, since, is_accepted, has_latch });
        }
        let ends = before.into_iter().map(|(number, Announced { text, since, has_latch, .. })| {
            // An accepted alarm closes as soon as it is interrupted, so only the event log shows the interruption.
            let interrupts = |entry: &Entry| {
                matches!(entry.what, JournalEvent::Alarm { alarm, step: Step::Interrupted { .. } | Step::Dismissed {}, .. } if alarm == number)
            };
            if has_latch || state.log.newest_first().any(interrupts) {
                format!("CLOSED, the condition may persist: {text}")
            } else {
                format!("RESOLVED after {}: {text}", Readable(now.since(since)))
            }
        });
        ends.chain(calls).collect()
    }
}

#[cfg(test)]
mod tests {
    use alarms::{Condition, Latch};
    use gateway_model::{
        fixtures::{START, alarm_fixture},
        view::AlarmView,
    };

    use super::*;
    use crate::fixtures::ward;

    #[test]
    fn each_alarm_and_reminder_is_announced_once() {
        let (mut state, mut announcer) = (ward(), Announcer::default());
        let mut news = |alarms: &[&AlarmView]| -> Vec<String> {
            state.calls.list.alarms = alarms.iter().copied().cloned().collect();
            let lines = announcer.news(&state, START.mono);
            lines.iter().map(|line| line.split([' ', ',']).next().unwrap().to_owned()).collect()
        };
        let live = alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT");
        let mut late = AlarmView { alarm: 2, ..live.clone() };
        late.course.latch = Some(Latch::Late);
        assert_eq!(news(&[&late]), ["HIGH"]);
        assert_eq!(news(&[&live, &late]), ["HIGH"], "a second alarm of the same condition");
        assert_eq!(news(&[&live]), ["CLOSED"]);
        assert!(news(&[&AlarmView { owner: Some("Ann".into()), ..live.clone() }]).is_empty());
        assert_eq!(news(&[&live]), ["HIGH"], "a reminder");
        assert_eq!(news(&[]), ["RESOLVED"]);
        assert_eq!(news(&[&live]), ["HIGH"], "reopened");
    }
}
