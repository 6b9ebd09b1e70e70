//! Single readings, from sources that do not monitor their patient, such as a cuff at home. Each is evaluated once, at any
//! age and also on standby. It never counts as a live value, so it cannot end or hide another source's alarm.

use alarms::{Alarm, Condition, Finding, Limits, Moment, Priority, Sign};
use protocol::{
    home::{Severity, Values},
    id::PatientId,
    time::{Now, UnixMillis},
    vitals::KnownQuantity,
};

use super::{
    Incoming, Monitor,
    spot::{SCORED_FOR, Spot, limit_condition},
};
use crate::state::context::Context;

impl Monitor {
    pub(crate) fn evaluate_single(&mut self, cx: Context<'_>, input: Incoming<'_>, now: Now) {
        let Incoming { device, patient, sample } = input;
        let Some(person) = cx.directory.get(patient) else { return };
        let taken = sample.taken.wall.unwrap_or(now.wall);
        for quantity in &sample.quantities {
            self.raise_single(patient, &Spot::new(device, sample, taken, quantity), &person.limits, now);
        }
        self.show_single(input, now);
    }

    /// Shows a single reading, and counts it towards NEWS2 and the measurement plan.
    pub(crate) fn show_single(&mut self, input: Incoming<'_>, now: Now) {
        let Incoming { device, patient, sample } = input;
        let taken = sample.taken.wall.unwrap_or(now.wall);
        for quantity in &sample.quantities {
            let Some((sign, _)) = Sign::measured(quantity) else { continue };
            let spot = Spot::new(device, sample, taken, quantity);
            self.change_monitoring(patient).spots.add_single(sign, spot, now.wall);
        }
        self.follow_plan(input, taken, now);
        self.mark_fresh(patient);
    }

    /// Whether a home reading is abnormal, and no milder than the spot readings that it would replace.
    pub(crate) fn is_worst_reading(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        values: &Values,
        now: UnixMillis,
    ) -> bool {
        let limits = cx.directory.limits(patient);
        let replaces_danger = self.spots(patient).any(|(_, spot)| {
            values.0.keys().any(|field| spot.quantity.code == field.quantity().code)
                && spot.breach(&limits).is_some_and(|(_, priority)| priority == Priority::High)
        });
        let needed = if replaces_danger { Severity::Dangerous } else { Severity::Abnormal };
        self.home_status(cx, patient, Vec::new(), now).severity(values) >= Some(needed)
    }

    /// Raises a latched alarm if the reading is abnormal.
    pub(super) fn raise_single(&mut self, patient: &PatientId, spot: &Spot, limits: &Limits, now: Now) {
        let Some(((sign, value), (side, priority))) = Sign::measured(&spot.quantity).zip(spot.breach(limits))
        else {
            return;
        };
        let limit = limits.rule(sign).and_then(|rule| rule.passed_by(value));
        let found = Finding { value: Some(value), limit, device: Some(spot.device), ..Finding::of(priority) };
        let at = Moment::ago(now, now.wall.since(spot.taken));
        self.alarms.report_single(patient, limit_condition(sign, side), found, at, now);
    }

    /// The single readings that still count: they are recent, and nothing newer was measured or observed.
    fn recent_singles(&self, patient: &PatientId, now: UnixMillis) -> impl Iterator<Item = &Spot> {
        self.spots(patient).filter(|(_, spot)| spot.is_single).filter_map(move |(sign, spot)| {
            // A blood pressure is replaced as a whole.
            let (leading, _) =
                self.recent_spot(patient, if sign.is_pressure() { Sign::Systolic } else { *sign }, now)?;
            (leading.taken == spot.taken).then_some(spot)
        })
    }

    /// A quantity's recent single reading, or else that of a device which takes only spot checks.
    pub(super) fn scored_spot<'a>(
        &'a self,
        patient: &'a PatientId,
        known: KnownQuantity,
        now: UnixMillis,
    ) -> Option<&'a Spot> {
        let checks =
            self.spots(patient).filter_map(|(sign, _)| Some(self.recent_spot(patient, *sign, now)?.0));
        let checks = checks.filter(|spot| self.is_spot_device(patient, spot.device));
        self.recent_singles(patient, now)
            .chain(checks)
            .find(|spot| !spot.is_outscored && spot.quantity.code == known.code)
    }

    /// Ends the alarms of readings that are old, superseded or within new limits.
    pub(super) fn check_singles(&mut self, cx: Context<'_>, patient: &PatientId, now: Now) {
        if !self.alarms.of(patient).any(Alarm::is_of_single_reading) {
            return;
        }
        let limits = cx.directory.limits(patient);
        let abnormal = |spot: &Spot| {
            Some((limit_condition(Sign::measured(&spot.quantity)?.0, spot.breach(&limits)?.0), spot.taken))
        };
        let gain = self
            .monitoring
            .get(patient)
            .and_then(|known| Some((Condition::WeightGain, known.weight_gain()?.1)));
        let gain = gain.filter(|(_, taken)| now.wall.since(*taken) <= SCORED_FOR);
        let standing: Vec<_> =
            self.recent_singles(patient, now.wall).filter_map(abnormal).chain(gain).collect();
        self.alarms.end_singles(
            patient,
            |alarm| !standing.contains(&(alarm.condition, alarm.began.wall)),
            now,
        );
    }
}
