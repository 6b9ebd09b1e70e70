//! Manual entry of observations (charting), and the NEWS2 score computed from them and from device readings. An
//! observation is valid until the score makes the next one due. A missing vital sign counts at its last known value, so
//! that it never lowers the displayed score.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    news2::Scale,
    observation::{BadObservation, LATEST_ENTRY, MAX_FLOW, Observation},
    person::{Order, Person},
    view::News2View,
};
use gateway_store::observations::{ObservationDetails, ObservationRecord};
use protocol::{id::PatientId, time::UnixMillis};

use crate::{is_child, pairing::PeopleError, services::ObservationService};

/// How far a browser's clock may be ahead. Such a time counts as now.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

impl ObservationService<'_> {
    /// Returns one patient's NEWS2 score, or the scores of all patients who have observations.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`].
    pub fn news2(self, patient: Option<&PatientId>) -> Result<Vec<News2View>, PeopleError> {
        let now = self.ward.now();
        let state = self.ward.state();
        let Some(patient) = patient else {
            let score = |patient| state.monitor.score_view(state.context(), patient, now);
            return Ok(state.directory.people().keys().filter_map(score).collect());
        };
        if !state.directory.contains(patient) {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        // NEWS2 does not apply to children, but their observations are listed if there are any.
        if state.directory.is_child(patient, now) && !state.monitor.has_chart(patient) {
            return Err(BadObservation::Child(patient.clone()).into());
        }
        Ok(vec![state.monitor.news2_view(state.context(), patient, now, true)])
    }

    /// Records an observation that was made now. It takes effect once it is stored.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn observe(
        self,
        patient: &PatientId,
        observation: Observation,
        by: &Actor,
    ) -> Result<News2View, PeopleError> {
        self.record_observation(patient, observation, None, None, by).await
    }

    /// Records an observation with its oxygen flow. One that was made earlier, `at`, replaces no later value.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn record_observation(
        self,
        patient: &PatientId,
        mut observation: Observation,
        at: Option<UnixMillis>,
        oxygen_flow: Option<f64>,
        by: &Actor,
    ) -> Result<News2View, PeopleError> {
        if oxygen_flow
            .is_some_and(|flow| !(flow > 0.0 && flow <= MAX_FLOW && *observation.oxygen.get_or_insert(true)))
        {
            return Err(BadObservation::Flow.into());
        }
        let (signs, now) = (observation.signs()?, self.ward.now());
        if at.is_some_and(|at| at > now.wall + CLOCK_TOLERANCE || now.wall.since(at) > LATEST_ENTRY) {
            return Err(BadObservation::Time.into());
        }
        let at = at.filter(|at| *at < now.wall);
        // A round can be entered after the discharge, if it was made before.
        let person = match (self.ward.admissions().known(patient), at) {
            (None, Some(at)) => Some(self.ward.admissions().stored(patient).await?)
                .filter(|person| person.discharged >= Some(at)),
            (person, _) => person,
        };
        let person = person.ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let scale = if person.low_oxygen.is_some() { Scale::Two } else { Scale::One };
        let typed_score =
            signs.score(scale).total().filter(|_| !is_child(person.details.born.as_deref(), now.wall));
        let mut observed = ObservationRecord {
            patient: patient.clone(),
            at: at.unwrap_or(now.wall),
            by: by.to_string(),
            observation: observation.clone(),
            score: typed_score,
            withdrawn_by: None,
        };
        if at.is_none() {
            observed.score = self.ward.read_monitor(|monitor, cx| monitor.score_with(cx, &observed, now));
        }
        let (news2, by) = (observed.score.map(|score| score.points), by.clone());
        let event = JournalEvent::Observed {
            patient: patient.clone(),
            observation,
            news2,
            by,
            at: at.map(rfc3339),
            oxygen_flow,
        };
        let (row, details) = (
            observed.clone(),
            ObservationDetails { entered: at.map(|_| now.wall), oxygen_flow, typed_score },
        );
        let stored = self.ward.record(&event, now.wall, move |ledger| {
            ledger.add_observation(&row, details, now.wall)?;
            at.map(|_| ledger.observed_since(&row.patient, person.admitted)).transpose()
        });
        let all = stored.await?;
        self.ward.change_monitor(|monitor, cx| match &all {
            Some(all) => monitor.observe_late(cx, &observed, all, now),
            None => monitor.observe(cx, &observed, now),
        });
        self.ward.publish(event);
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        Ok(self.ward.read_monitor(|monitor, cx| monitor.news2_view(cx, patient, self.ward.now(), true)))
    }

    /// Records a clinician's choice of NEWS2 oxygen saturation scale for a patient: scale 2 if `is_low`, otherwise
    /// scale 1.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub async fn order_scale(
        self,
        patient: &PatientId,
        is_low: bool,
        by: &Actor,
    ) -> Result<News2View, PeopleError> {
        let name = by.to_string();
        let order =
            move |person: &mut Person, at| person.low_oxygen = is_low.then_some(Order { by: name, at });
        let scale = if is_low { 2 } else { 1 };
        let event = JournalEvent::OxygenScale { patient: patient.clone(), scale, by: by.clone() };
        self.ward.admissions().change(patient, event, by, order).await?;
        Ok(self.ward.read_monitor(|monitor, cx| monitor.news2_view(cx, patient, self.ward.now(), true)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_797_840_000_000);

    #[test]
    fn invalid_observations_are_rejected_with_guidance() {
        let refused = |observation: Observation| observation.signs().unwrap_err().to_string();
        assert!(refused(Observation::default()).contains("--bp 120/80"));
        assert_eq!(
            refused(Observation { systolic: Some(80.0), diastolic: Some(120.0), ..Observation::default() }),
            "enter blood pressure with the higher number first, such as 120/80; omit a diastolic value below 10"
        );
        assert_eq!(
            refused(Observation { temperature: Some(98.6), ..Observation::default() }),
            "temperature must be 20 to 45, not 98.6"
        );
    }

    #[test]
    fn children_are_identified_by_date_of_birth() {
        let mut person = Person::new("P001".parse().unwrap(), NOW);
        for (born, is_one) in [(None, false), (Some("1950-02-01"), false), (Some("2012-01-01"), true)] {
            person.details.born = born.map(str::to_owned);
            assert_eq!(is_child(person.details.born.as_deref(), NOW), is_one, "{born:?}");
        }
    }
}
