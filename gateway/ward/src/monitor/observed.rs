//! Alarms from the early warning score and from typed observations.

use alarms::{Condition, Finding, Heard, Level, Priority, Sign};
use gateway_model::news2::{Consciousness, Part};
use protocol::{
    id::PatientId,
    time::{Now, UnixMillis},
};

use crate::{
    State,
    observing::{priority, scored_signs},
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

        for condition in [Condition::Consciousness].into_iter().chain(Sign::ALL.map(Condition::Observed)) {
            let found = self.abnormal(patient, condition, now);
            self.watching.alarms.find(Some(patient), condition, found, now);
        }
    }

    /// Scores a sample with the observations that were known when it was taken, so that late data can raise the score's alarm.
    pub(super) fn score_sample(&mut self, heard: &Heard<'_>, taken: UnixMillis, now: Now) {
        let Some(chart) = self.charts.get(heard.patient) else { return };
        let signs = scored_signs(
            |known| heard.sample.quantities.iter().find(|quantity| quantity.code == known.code),
            None,
        );
        let score = chart.score_at(signs, self.scale(heard.patient), taken);
        let priority = priority(score).filter(|_| !self.is_child(heard.patient, now));
        if let Some(watch) = self.watching.watches.get_mut(heard.patient) {
            self.watching.alarms.hear_score(watch, heard, Level::of(score.points.into()), priority, now);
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
    pub(crate) fn replace_reading(&mut self, patient: &PatientId, sign: Sign, now: Now) {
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

    /// The last typed value of a condition, if it is abnormal. It expires when the next observation is due, unless
    /// its alarm is still unanswered.
    fn abnormal(&self, patient: &PatientId, condition: Condition, now: Now) -> Option<Finding> {
        let chart = self.charts.get(patient)?;
        let (known, found) = if let Some(sign) = condition.sign() {
            let known = chart.found.get(&sign)?;
            let (value, rule) = (known.level(), self.people.get(patient)?.limits.rule(sign)?);
            (
                known,
                Finding {
                    value: Some(value),
                    limit: rule.passed_by(value),
                    ..Finding::of(rule.priority(value)?)
                },
            )
        } else {
            // NEWS2 gives an unresponsive adult only 3 points, and a child none.
            let known = chart
                .known
                .get(&Part::Consciousness)
                .filter(|known| known.value >= Consciousness::Voice.number())?;
            (
                known,
                Finding::of(if known.value >= Consciousness::Pain.number() {
                    Priority::High
                } else {
                    Priority::Medium
                }),
            )
        };
        let alarm = self.watching.alarms.get(Some(patient), condition);
        let is_unanswered = alarm.is_some_and(|alarm| alarm.is_called() && alarm.call.owner().is_none());
        (is_unanswered || !known.is_due(now.mono)).then_some(found)
    }
}
