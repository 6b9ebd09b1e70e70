//! Alarms from the early warning score and from typed observations. One set of observations makes one call.

use protocol::{
    id::PatientId,
    time::{Now, UnixMillis},
};

use crate::ward::{
    State,
    alarms::{Alarm, Condition, Finding, Level, Priority, Sign},
    observing::priority,
};

impl State {
    pub(super) fn look_at_score(&mut self, patient: &PatientId, now: Now) {
        if !self.charts.contains_key(patient) && !self.watching.alarms.concern(patient)
            || !self.observations_count(patient, now.wall)
        {
            return;
        }
        let (mut score, mut due) = (None, None);
        if self.is_scored(patient, now) {
            let (measured, scale) = (self.measured(patient, now), self.scale(patient));
            if let Some(chart) = self.charts.get_mut(patient) {
                chart.see(&measured, scale, now);
            }
            let assessed = self.assess(patient, now);
            let value = Level::of(assessed.shown.points.into());
            score = priority(assessed.shown)
                .map(|priority| Finding { value: Some(value), ..Finding::of(priority) });
            if score.is_none() {
                self.watching.alarms.improve(patient, Condition::Score, value, now);
            }
            due = (!assessed.due.is_empty()).then(|| Finding::of(Priority::Low));
        }
        self.watching.alarms.find(Some(patient), Condition::Score, score, now);
        self.watching.alarms.find(Some(patient), Condition::ObservationDue, due, now);

        let abnormal: Vec<_> =
            Sign::ALL.into_iter().filter_map(|sign| self.abnormal(patient, sign, now)).collect();
        for sign in Sign::ALL {
            let found = abnormal.iter().find(|(of, ..)| *of == sign).map(|&(_, taken, found)| {
                // An alarm that was accepted before this set cannot make its call.
                let alarm = |condition| self.watching.alarms.get(Some(patient), condition);
                let calls = |alarm: &Alarm| alarm.call.accepted().is_none_or(|accepted| accepted >= taken);
                let is_outranked = abnormal.iter().any(|&(other, at, worse)| {
                    at == taken
                        && (worse.priority, sign) > (found.priority, other)
                        && alarm(Condition::Observed(other)).is_none_or(calls)
                });
                let score_calls = score.zip(alarm(Condition::Score)).is_some_and(|(score, alarm)| {
                    score.priority.min(alarm.priority) >= found.priority && calls(alarm)
                });
                if is_outranked || score_calls { Finding { priority: Priority::Low, ..found } } else { found }
            });
            self.watching.alarms.find(Some(patient), Condition::Observed(sign), found, now);
        }
    }

    /// A standby suspends the alarms from observations, until staff enter a new one.
    pub(super) fn observations_count(&self, patient: &PatientId, now: UnixMillis) -> bool {
        let mut typed = self.charts.get(patient).into_iter().flat_map(|chart| chart.known.values());
        let start = || self.watching.monitoring.get(patient)?.standby_start();
        self.people.get(patient).is_some_and(|person| {
            person.on_standby(now).is_none()
                || typed.any(|known| known.by.is_some() && start().is_some_and(|start| known.at.wall > start))
        })
    }

    /// A typed value takes effect at once. It replaces the last value of a silent device once that value's alarm has been seen.
    pub(in crate::ward) fn replace_reading(&mut self, patient: &PatientId, sign: Sign, now: Now) {
        let super::Watching { alarms, watches, .. } = &mut self.watching;
        alarms.expect(patient, Condition::Observed(sign), now);
        let open = [Condition::TooLow(sign), Condition::TooHigh(sign)]
            .map(|condition| alarms.get(Some(patient), condition));
        let is_seen = open.into_iter().flatten().any(|alarm| alarm.is_seen() || !alarm.is_called());
        if let Some(watch) = watches.get_mut(patient).filter(|_| is_seen) {
            watch.supersede(sign, now.mono);
            alarms.tell_sign(patient, watch, sign, now);
        }
    }

    /// The last typed value of a sign with its time, if it is beyond a limit. It expires when the next observation is due, unless
    /// its alarm is still unanswered.
    fn abnormal(&self, patient: &PatientId, sign: Sign, now: Now) -> Option<(Sign, UnixMillis, Finding)> {
        let known = self.charts.get(patient)?.found.get(&sign)?;
        let (value, rule) = (known.level(), self.people.get(patient)?.limits.rule(sign)?);
        let found = Finding {
            value: Some(value),
            limit: rule.passed_by(value),
            ..Finding::of(rule.priority(value)?)
        };
        let alarm = self.watching.alarms.get(Some(patient), Condition::Observed(sign));
        let is_unanswered = alarm.is_some_and(|alarm| alarm.is_called() && alarm.call.owner().is_none());
        (is_unanswered || !known.is_due(now.mono)).then_some((sign, known.at.wall, found))
    }
}
