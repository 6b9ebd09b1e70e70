//! NEWS2 and manual observations: each patient's chart and the alarms that it raises.

use std::collections::BTreeMap;

use alarms::{Condition, Finding, Level, Limits, Moment, Priority, ReceivedSample, Sign};
use gateway_model::{
    event::rfc3339,
    news2::{Consciousness, Part, Risk, Signs, Total},
    observation::Observation,
    view::{News2View, PartView},
};
use gateway_store::observations::ObservationRecord;
use protocol::{
    id::PatientId,
    time::{Now, UnixMillis},
    vitals::{KnownQuantity, Quantity},
};

use super::{
    Monitor,
    beds::find_quantity,
    chart::{Assessment, Chart, ChartValue},
};
use crate::state::context::Context;

/// The inspired oxygen percentage from which a patient counts as on supplemental oxygen. Room air has 21 %.
const SUPPLEMENTAL_OXYGEN_FIO2: f64 = 21.5;
/// The quantities from which NEWS2 parameters are measured. Of two for one parameter, the later takes precedence.
pub(super) const SOURCES: [(Part, KnownQuantity); 6] = [
    (Part::Oxygen, KnownQuantity::FIO2),
    (Part::Respiration, KnownQuantity::RESPIRATION),
    (Part::SpO2, KnownQuantity::SPO2),
    (Part::Systolic, KnownQuantity::SYSTOLIC),
    (Part::Pulse, KnownQuantity::PULSE_RATE),
    (Part::Pulse, KnownQuantity::HEART_RATE),
];

impl Monitor {
    pub(super) fn check_score(&mut self, cx: Context<'_>, patient: &PatientId, now: Now) {
        self.evaluate_chart(cx, patient, now);
        let changed = self.charts.get(patient).and_then(|chart| {
            chart.changes(&self.monitoring.get(patient)?.chart, cx.directory.scale(patient))
        });
        if let Some(chart) = changed {
            self.change_monitoring(patient).chart = chart;
        }
    }

    fn evaluate_chart(&mut self, cx: Context<'_>, patient: &PatientId, now: Now) {
        if !self.charts.contains_key(patient) && !self.alarms.concern(patient)
            || !self.observations_count(cx, patient, now.wall)
        {
            return;
        }
        let (mut score, mut due) = (None, None);
        if self.is_scored(cx, patient, now) {
            let (measured, scale) = (self.measured(cx, patient, now), cx.directory.scale(patient));
            if let Some(chart) = self.charts.get_mut(patient) {
                chart.apply_readings(&measured, scale, now);
            }
            let assessed = self.assess(cx, patient, now);
            let value = Level::of(assessed.shown.points.into());
            score = self
                .score_priority(cx, patient, assessed.shown, &measured, None)
                .map(|priority| Finding { value: Some(value), ..Finding::of(priority) });
            if score.is_none() {
                self.alarms.improve(patient, Condition::Score, value, now);
            }
            due = (!assessed.due.is_empty()).then(|| Finding::of(Priority::Low));
        }
        self.alarms.find(Some(patient), Condition::Score, score, now);
        self.alarms.find(Some(patient), Condition::ObservationDue, due, now);

        for condition in [Condition::Consciousness].into_iter().chain(Sign::ALL.map(Condition::Observed)) {
            let found = self.abnormal(cx, patient, condition, now);
            self.alarms.find(Some(patient), condition, found, now);
        }
    }

    /// Scores a sample with the observations that were known when it was taken, so that late data can raise the score's alarm.
    pub(super) fn score_sample(
        &mut self,
        cx: Context<'_>,
        heard: &ReceivedSample<'_>,
        taken: UnixMillis,
        now: Now,
    ) {
        let Some(chart) = self.charts.get(heard.patient) else { return };
        let signs = scored_signs(|known| find_quantity(heard.sample, &known), None);
        let score_of = |signs| chart.score_at(signs, cx.directory.scale(heard.patient), taken);
        // A cuff pressure from earlier in the same backlog is not charted yet.
        let cuff = self
            .recent_spot(heard.patient, Sign::Systolic, taken)
            .filter(|(spot, _)| spot.taken <= taken && !spot.is_outscored);
        let with_cuff =
            cuff.map(|(_, cuff)| scored_signs(|known| find_quantity(heard.sample, &known), Some(cuff)));
        let signs = with_cuff.filter(|with_cuff| score_of(*with_cuff) >= score_of(signs)).unwrap_or(signs);
        let score = score_of(signs);
        let priority = self
            .score_priority(cx, heard.patient, score, &signs, Some(taken))
            .filter(|_| !cx.directory.is_child(heard.patient, now));
        if let Some(watch) = self.watches.get_mut(heard.patient) {
            self.alarms.evaluate_score(watch, heard, Level::of(score.points.into()), priority, now);
        }
    }

    /// Like [`priority`], but calls staff if a device reading scores 3 within the default limits. It needs an urgent
    /// review, and no limit alarm reports it. A clinician who widens that limit has accepted such readings.
    fn score_priority(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        score: Total,
        measured: &Signs,
        taken: Option<UnixMillis>,
    ) -> Option<Priority> {
        // An alarm that began after the readings were taken does not report them.
        let is_open = |condition| {
            self.alarms
                .get(Some(patient), condition)
                .is_some_and(|alarm| taken.is_none_or(|taken| alarm.onset().wall <= taken))
        };
        let is_unreported = |part, sign| {
            let (limits, value) = (&cx.directory.get(patient)?.limits, Level::of(measured.get(part)?.into()));
            let (own, default) = (limits.rule(sign)?.range, Limits::default().rule(sign)?.range);
            let is_covered = if sign == Sign::Respiration {
                own.high? > default.high? || value < default.low? || is_open(Condition::TooHigh(sign))
            } else {
                own.low < default.low
                    || default.high.is_some_and(|high| value > high)
                    || is_open(Condition::TooLow(sign))
                    || sign == Sign::Systolic && is_open(Condition::TooLow(Sign::MeanPressure))
            };
            let points = measured.score(cx.directory.scale(patient)).points(part)?;
            Some(points == 3 && !is_covered && beyond(limits, sign, value).is_none())
        };
        // A pulse that scores 3 is always outside the default limits.
        let parts = [
            (Part::Respiration, Sign::Respiration),
            (Part::SpO2, Sign::SpO2),
            (Part::Systolic, Sign::Systolic),
        ];
        match priority(score) {
            Some(Priority::Low)
                if parts.iter().any(|(part, sign)| is_unreported(*part, *sign) == Some(true)) =>
            {
                Some(Priority::Medium)
            }
            other => other,
        }
    }

    /// Whether a patient's observations can raise alarms. A standby suspends them until staff enter a new observation.
    pub(super) fn observations_count(&self, cx: Context<'_>, patient: &PatientId, now: UnixMillis) -> bool {
        let mut typed = self.charts.get(patient).into_iter().flat_map(|chart| chart.known.values());
        let start = || self.monitoring.get(patient)?.standby_start();
        cx.directory.get(patient).is_some_and(|person| {
            person.on_standby(now).is_none()
                || typed.any(|known| known.by.is_some() && start().is_some_and(|start| known.at.wall > start))
        })
    }

    /// Applies a manually entered value immediately. It supersedes a silent device's last value once staff have seen
    /// that value's alarm.
    pub(crate) fn replace_reading(&mut self, patient: &PatientId, sign: Sign, now: Now) {
        let Self { alarms, watches, .. } = self;
        alarms.expect(patient, Condition::Observed(sign), now);
        let open = [Condition::TooLow(sign), Condition::TooHigh(sign)]
            .map(|condition| alarms.get(Some(patient), condition));
        let is_seen = open.into_iter().flatten().any(|alarm| alarm.was_accepted() || !alarm.is_called());
        if let Some(watch) = watches.get_mut(patient).filter(|_| is_seen) {
            watch.supersede(sign, now.mono);
            alarms.tell_sign(patient, watch, sign, now);
        }
    }

    /// Returns a finding if the last manually entered value is abnormal. It expires when the next observation is due,
    /// unless its alarm is still unanswered.
    fn abnormal(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        condition: Condition,
        now: Now,
    ) -> Option<Finding> {
        let chart = self.charts.get(patient)?;
        let (known, found) = if let Some(sign) = condition.sign() {
            let known = chart.found.get(&sign)?;
            (known, beyond(&cx.directory.get(patient)?.limits, sign, known.level())?)
        } else {
            let known = chart.known.get(&Part::Consciousness)?;
            (known, reduced_consciousness(known.value)?)
        };
        let alarm = self.alarms.get(Some(patient), condition);
        let is_unanswered = alarm.is_some_and(|alarm| alarm.is_called() && alarm.call.owner().is_none());
        (is_unanswered || !known.is_due(now.mono)).then_some(found)
    }

    /// Returns the current device readings for NEWS2. Temperature is excluded because devices measure the skin,
    /// whatever they label it.
    pub(crate) fn measured(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> Signs {
        self.measured_beside(cx, patient, Signs::default(), now)
    }

    /// Like [`Self::measured`], without the spot readings that a new observation of these signs replaces.
    fn measured_beside(&self, cx: Context<'_>, patient: &PatientId, observed: Signs, now: Now) -> Signs {
        let is_monitored = !cx.directory.is_on_standby(patient, now.wall);
        let is_unobserved =
            |known| !SOURCES.iter().any(|(part, source)| *source == known && observed.get(*part).is_some());
        let current = |known| {
            let live = self.beds.current(patient, known, now.mono).filter(|_| is_monitored);
            let single = || self.scored_spot(patient, known, now.wall).filter(|_| is_unobserved(known));
            live.map(|live| live.quantity).or_else(|| Some(&single()?.quantity))
        };
        let cuff = self.cuff_pressure(patient, now.wall).filter(|_| is_unobserved(KnownQuantity::SYSTOLIC));
        let signs = scored_signs(current, cuff);
        if cuff.is_none() || !current(KnownQuantity::SYSTOLIC).is_some_and(alarms::is_arterial) {
            return signs;
        }
        // Either the cuff or the line may be wrong, so the worse one counts.
        let points = |signs: &Signs| signs.score(cx.directory.scale(patient)).points(Part::Systolic);
        std::cmp::max_by_key(signs, scored_signs(current, None), points)
    }

    pub(crate) fn assess(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> Assessment {
        let empty = Chart::default();
        let chart = self.charts.get(patient).unwrap_or(&empty);
        chart.assess(&self.measured(cx, patient, now), cx.directory.scale(patient), now.mono)
    }

    /// Whether the patient has a NEWS2 score: they have an observation and are not a child.
    pub(crate) fn is_scored(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> bool {
        self.charts.contains_key(patient) && !cx.directory.is_child(patient, now)
    }

    /// Returns a patient's NEWS2 summary for display, if they have a score.
    pub(crate) fn score_view(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> Option<News2View> {
        self.is_scored(cx, patient, now).then(|| self.news2_view(cx, patient, now, false))
    }

    pub(crate) fn news2_view(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        now: Now,
        is_whole: bool,
    ) -> News2View {
        let person = cx.directory.get(patient);
        let Assessment { signs, score, shown, due, next } = self.assess(cx, patient, now);
        let (chart, measured) = (self.charts.get(patient), self.measured(cx, patient, now));
        let measured =
            chart.map_or(measured, |chart| chart.counted(&measured, cx.directory.scale(patient), now.mono));
        let total = score.total();
        let shown_risk = if total.is_some() { shown.risk() } else { shown.risk().max(Risk::Incomplete) };
        let part = |part: Part| {
            let value = signs.get(part);
            let known = chart.and_then(|chart| chart.known.get(&part));
            let observed = known.filter(|_| value.is_some() && measured.get(part).is_none());
            let single = SOURCES
                .iter()
                .filter(|(fed, _)| *fed == part && observed.is_none())
                .find_map(|(_, known)| self.scored_spot(patient, *known, now.wall));
            PartView {
                part,
                value: value.map(|value| format_value(part, value)),
                points: score.points(part),
                by: observed
                    .and_then(|known| known.by.clone())
                    .or_else(|| super::spot::patient_origin(&single?.quantity)),
                time: observed.map(|known| known.at.wall).or_else(|| Some(single?.taken)).map(rfc3339),
            }
        };
        let view = News2View {
            patient: patient.to_string(),
            name: person.and_then(|person| person.details.name.clone()),
            total: total.map(|total| total.points),
            shown: shown.points,
            risk: total.map_or(Risk::Incomplete, Total::risk),
            shown_risk,
            response: shown_risk.response().into(),
            missing: score.missing().collect(),
            due,
            trend: chart.and_then(|chart| chart.trend(total?.points, now.wall)),
            next: next.map(rfc3339),
            scale: cx.directory.scale(patient).number(),
            ordered_by: person.and_then(|person| Some(person.low_oxygen.as_ref()?.by.clone())),
            parts: Part::ALL.map(part).into_iter().filter(|part| is_whole || part.points > Some(0)).collect(),
            observed: Vec::new(),
            child: false,
        };
        if cx.directory.is_child(patient, now) { view.without_score() } else { view }
    }

    /// Builds a chart from stored observations, given oldest first. Returns `None` if all are withdrawn or invalid.
    fn chart_of(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        observed: &[(u64, ObservationRecord)],
        now: Now,
    ) -> Option<Chart> {
        let has_monitor = cx.devices.wears_any(patient, |device| device.reports_pressure);
        let is_measured = cx.devices.wears_any(patient, |device| device.detects_contact);
        let (mut made, mut outdone) = (None::<Chart>, BTreeMap::new());
        for (_, ObservationRecord { at, by, observation, score, withdrawn_by, .. }) in observed {
            let (Ok(signs), None) = (observation.signs(), withdrawn_by) else { continue };
            // Devices may since have measured newer values of these parameters, which are not known here.
            let is_old = |part: Part| match part {
                Part::Respiration | Part::SpO2 | Part::Pulse => true,
                Part::Systolic => has_monitor,
                Part::Oxygen => has_monitor && observation.oxygen == Some(false),
                Part::Consciousness | Part::Temperature => false,
            };
            let (scored, chart) = (signs.score(cx.directory.scale(patient)), made.get_or_insert_default());
            chart.observe(observation, Moment::ago(now, now.wall.since(*at)), by);
            chart.shorten_validity(score.unwrap_or_else(|| scored.at_least()));
            if let Some(score) = score {
                chart.record_score(*score, *at);
            }
            for part in Part::ALL.into_iter().filter(|part| signs.get(*part).is_some()) {
                let is_good = scored.points(part).is_none_or(|points| points == 0);
                outdone.insert(part, (is_measured && is_old(part)).then_some(is_good));
            }
        }
        // Of the possibly outdated observations, drop the normal ones and retain the abnormal ones until they are due.
        made.as_mut()?.known.retain(|part, known| {
            outdone.get(part).copied().flatten().is_none_or(|is_good| !is_good && !known.is_due(now.mono))
        });
        made
    }

    /// Removes a withdrawn observation from a patient's chart. `all` must already mark it as withdrawn.
    pub(crate) fn forget_observed(
        &mut self,
        cx: Context<'_>,
        wrong: &ObservationRecord,
        all: &[(u64, ObservationRecord)],
        now: Now,
    ) {
        let ObservationRecord { patient, at, observation, .. } = wrong;
        let without = self.chart_of(cx, patient, all, now);
        let Some(chart) = self.charts.get_mut(patient) else { return };
        // A new observation may have been added since `all` was read.
        let is_new = |known: &ChartValue| known.by.is_some() && known.at.wall > *at;
        let was_only = without.is_none() && !chart.known.values().any(is_new);
        chart.withdraw(&observation.signs().unwrap_or_default(), *at, without.unwrap_or_default());
        // After a restart, the restored minimum score may be the last trace of the mistaken observation, so reset it.
        if self.alarms.get(Some(patient), Condition::Score).is_some_and(|alarm| alarm.was_raised_at(*at)) {
            chart.floor = Total::default();
        }
        if let Some(found) = chart.consciousness().and_then(reduced_consciousness) {
            self.alarms.correct(patient, Condition::Consciousness, *at, Some(found.priority), now);
        }
        self.revise_observed_alarms(cx, wrong, all, now);
        let rightly = self.score_priority(
            cx,
            patient,
            self.assess(cx, patient, now).shown,
            &self.measured(cx, patient, now),
            None,
        );
        self.alarms.correct(patient, Condition::Score, *at, rightly, now);
        // If this was the only observation, remove the chart, unless device readings alone warrant a NEWS2 alarm.
        if was_only && rightly.is_none() {
            self.charts.remove(patient);
        }
    }

    /// Removes a withdrawn observation's values from the open alarms.
    fn revise_observed_alarms(
        &mut self,
        cx: Context<'_>,
        ObservationRecord { patient, observation: wrong, .. }: &ObservationRecord,
        all: &[(u64, ObservationRecord)],
        now: Now,
    ) {
        let Some(person) = cx.directory.get(patient) else { return };
        for (condition, _) in findings(wrong, &person.limits) {
            let entries = all.iter().filter_map(|(_, one)| {
                let (_, found) =
                    findings(&one.observation, &person.limits).find(|(of, _)| *of == condition)?;
                Some((one.at, found.filter(|_| one.withdrawn_by.is_none())))
            });
            let mut entries: Vec<_> = entries.collect();
            entries.sort_by_key(|(at, _)| *at);
            self.alarms.revise_values(patient, condition, &entries, now);
        }
    }

    pub(crate) fn has_chart(&self, patient: &PatientId) -> bool {
        self.charts.contains_key(patient)
    }

    /// Charts an admitted patient's stored observations, or merges them into the existing chart.
    pub(crate) fn load_chart(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        observed: &[(u64, ObservationRecord)],
        now: Now,
    ) {
        let loaded = self.chart_of(cx, patient, observed, now).filter(|_| cx.directory.contains(patient));
        match (loaded, self.charts.get_mut(patient)) {
            (Some(loaded), Some(chart)) => chart.merge(loaded, cx.directory.scale(patient), now.mono),
            (loaded, _) => self.charts.extend(loaded.map(|chart| (patient.clone(), chart))),
        }
    }

    /// Lets a merged observation raise its alarms without the delay for device readings.
    pub(crate) fn expect_merged(
        &mut self,
        ObservationRecord { patient, observation, .. }: &ObservationRecord,
        now: Now,
    ) {
        let signs = observation.limited().map(|(sign, _)| Condition::Observed(sign));
        for condition in signs.chain([Condition::Score]) {
            self.alarms.expect(patient, condition, now);
        }
    }

    /// Charts an observation that was entered late. `all` includes it if it belongs to this stay. If later values have
    /// superseded a dangerous one, or it is a recent one of the previous stay, its worst finding raises a latched alarm, because staff may not have acted on it.
    pub(crate) fn observe_late(
        &mut self,
        cx: Context<'_>,
        late: &ObservationRecord,
        all: &[(u64, ObservationRecord)],
        now: Now,
    ) {
        let ObservationRecord { patient, observation, at, .. } = late;
        let is_of_stay = all.iter().any(|(_, one)| one.at == *at && one.observation == *observation);
        let Some(person) = cx
            .directory
            .get(patient)
            .filter(|_| is_of_stay || now.wall.since(*at) < gateway_model::news2::LONGEST)
        else {
            return;
        };
        self.load_chart(cx, patient, all, now);
        // Loading drops the normal values that a device may have superseded. Without a floor from before a restart, the
        // chart still has those readings, so the newer value can win.
        if let Some(chart) =
            self.charts.get_mut(patient).filter(|chart| is_of_stay && chart.floor.points == 0)
        {
            let mut own = Chart::default();
            own.observe(observation, Moment::ago(now, now.wall.since(*at)), &late.by);
            own.shorten_validity(late.score.unwrap_or_default());
            let is_superseded = |part: &Part| {
                all.iter().any(|(_, one)| {
                    one.at > *at
                        && one.withdrawn_by.is_none()
                        && one.observation.signs().is_ok_and(|signs| signs.get(*part).is_some())
                })
            };
            own.known.retain(|part, _| !is_superseded(part));
            chart.merge(own, cx.directory.scale(patient), now.mono);
        }
        self.expect_merged(late, now);
        self.check_score(cx, patient, now);
        let score = observation.signs().unwrap_or_default().score(cx.directory.scale(patient)).at_least();
        let scored = priority(score).filter(|_| !cx.directory.is_child(patient, now));
        let scored = scored.map(|priority| {
            (
                Condition::Score,
                Finding { value: Some(Level::of(score.points.into())), ..Finding::of(priority) },
            )
        });
        let abnormal = findings(observation, &person.limits).filter_map(|(of, found)| Some((of, found?)));
        let is_unreported = |(condition, found): &(Condition, Finding)| {
            found.priority > Priority::Low
                && self.alarms.get(Some(patient), *condition).is_none_or(|alarm| {
                    alarm.priority < found.priority
                        || match condition {
                            Condition::Consciousness => alarm.value < found.value,
                            Condition::Score => Total::of_alarm(alarm.value).risk() < score.risk(),
                            _ => false,
                        }
                })
        };
        if let Some((condition, found)) =
            abnormal.chain(scored).filter(is_unreported).max_by_key(|(_, found)| found.priority)
        {
            self.alarms.report_observed(
                patient,
                condition,
                found,
                Moment::ago(now, now.wall.since(*at)),
                now,
            );
        }
    }

    /// The chart after an observation, and the device readings that count beside it.
    fn chart_with(&self, cx: Context<'_>, observed: &ObservationRecord, now: Now) -> (Chart, Signs) {
        let ObservationRecord { patient, observation, by, .. } = observed;
        let mut chart = self.charts.get(patient).cloned().unwrap_or_default();
        chart.observe(observation, Moment::of(now), by);
        let measured = self.measured_beside(cx, patient, observation.signs().unwrap_or_default(), now);
        chart.apply_readings(&measured, cx.directory.scale(patient), now);
        (chart, measured)
    }

    /// The score that an observation would give.
    pub(crate) fn score_with(
        &self,
        cx: Context<'_>,
        observed: &ObservationRecord,
        now: Now,
    ) -> Option<Total> {
        let (patient, (chart, measured)) = (&observed.patient, self.chart_with(cx, observed, now));
        let assessed = chart.assess(&measured, cx.directory.scale(patient), now.mono);
        assessed.score.total().filter(|_| !cx.directory.is_child(patient, now))
    }

    /// Adds an observation, unless the patient has been discharged meanwhile.
    pub(crate) fn observe(&mut self, cx: Context<'_>, observed: &ObservationRecord, now: Now) {
        let ObservationRecord { patient, observation, .. } = observed;
        if cx.directory.contains(patient) {
            self.charts.insert(patient.clone(), self.chart_with(cx, observed, now).0);
            self.alarms.expect(patient, Condition::Score, now);
            for (sign, _) in observation.limited() {
                self.replace_reading(patient, sign, now);
            }
        }
    }
}

fn beyond(limits: &Limits, sign: Sign, value: Level) -> Option<Finding> {
    let rule = limits.rule(sign)?;
    Some(Finding { value: Some(value), limit: rule.passed_by(value), ..Finding::of(rule.priority(value)?) })
}

/// The alarm condition of each value in an observation, with a finding if the value is abnormal.
fn findings(
    observation: &Observation,
    limits: &Limits,
) -> impl Iterator<Item = (Condition, Option<Finding>)> {
    let signs = observation.limited().map(|(sign, tenths)| {
        (Condition::Observed(sign), beyond(limits, sign, Level::of(f64::from(tenths) / 10.0)))
    });
    let level = observation.consciousness;
    signs.chain(level.map(|level| (Condition::Consciousness, reduced_consciousness(level.number()))))
}

/// Reduced consciousness needs its own alarm: NEWS2 gives a confused or unresponsive adult only 3 points, and a child none.
fn reduced_consciousness(level: i16) -> Option<Finding> {
    let priority = if level >= Consciousness::Pain.number() { Priority::High } else { Priority::Medium };
    (level >= Consciousness::Confusion.number())
        .then(|| Finding { value: Some(Level::of(level.into())), ..Finding::of(priority) })
}

/// The signs that NEWS2 takes from measured quantities and from a cuff's systolic pressure.
pub(crate) fn scored_signs<'a>(
    quantity: impl Fn(KnownQuantity) -> Option<&'a Quantity>,
    cuff: Option<Level>,
) -> Signs {
    let value = |known| {
        let quantity = quantity(known)?;
        let is_possible = quantity.is_plausible() || Sign::measured(quantity).is_some();
        Some(quantity.reading.ok().filter(|_| is_possible)?.value.to_f64())
    };
    // Only staff can record "air", because a device cannot detect a nasal cannula.
    let has_oxygen = value(KnownQuantity::FIO2).is_some_and(|percent| percent >= SUPPLEMENTAL_OXYGEN_FIO2);
    let mut signs = Signs::default().with(Part::Oxygen, has_oxygen.then_some(1));
    for (part, known) in SOURCES.into_iter().filter(|(part, _)| *part != Part::Oxygen) {
        let cuff = cuff.filter(|_| part == Part::Systolic);
        if let Some(value) = cuff.map(Level::to_f64).or_else(|| value(known)) {
            // Clamp instead of rejecting: a value that would be a typing error from staff is a worst-case reading from
            // a monitor.
            let (least, most) = part.range();
            signs.set(part, value.clamp(least.into(), most.into())).ok();
        }
    }
    signs
}

/// The alarm priority for a NEWS2 score, or `None` if it raises no alarm.
pub(crate) fn priority(score: Total) -> Option<Priority> {
    match score.risk() {
        Risk::Low | Risk::Incomplete => None,
        Risk::LowMedium => Some(Priority::Low),
        Risk::Medium => Some(Priority::Medium),
        Risk::High => Some(Priority::High),
    }
}

/// Formats a NEWS2 parameter's value with its unit.
fn format_value(part: Part, value: i16) -> String {
    match part {
        Part::Respiration | Part::Pulse => format!("{value} /min"),
        Part::SpO2 => format!("{value} %"),
        Part::Oxygen => if value == 0 { "air" } else { "oxygen" }.into(),
        Part::Systolic => format!("{value} mmHg"),
        Part::Consciousness => {
            let known = usize::try_from(value).ok().and_then(|at| Consciousness::ALL.get(at));
            known.map_or_else(String::new, |(_, letter, word)| format!("{letter}, {word}"))
        }
        Part::Temperature => format!("{:.1} °C", f64::from(value) / 10.0),
    }
}
