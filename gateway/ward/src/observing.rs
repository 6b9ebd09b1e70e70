//! What people observe of a patient and no device measures, and the score that comes of both (`news2`, `chart`). What was observed counts until it
//! is due again by the score. A sign that is missing never makes the shown score lower: it counts as it was known last.

use gateway_model::{
    actor::By,
    journal::Happening,
    observation::{BadObservation, Observation},
    person::Order,
    view::News2View,
};
use gateway_store::{StoreError, observations::Observed};
use protocol::id::PatientId;

use crate::{pairing::PeopleError, people::StayError, services::ObservationService};

impl ObservationService<'_> {
    /// The score of a patient, or of all of whom something was observed.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`].
    pub fn news2(self, patient: Option<&PatientId>) -> Result<Vec<News2View>, PeopleError> {
        let now = self.ward.now();
        let state = self.ward.state();
        let Some(patient) = patient else {
            return Ok(state
                .directory
                .people()
                .keys()
                .filter_map(|patient| state.monitor.score_view(state.context(), patient, now))
                .collect());
        };
        if !state.directory.contains(patient) {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        // A child's observations are listed once there are some.
        if state.directory.is_child(patient, now) && !state.monitor.has_chart(patient) {
            return Err(BadObservation::Child(patient.clone()).into());
        }
        Ok(vec![state.monitor.news2_view(state.context(), patient, now, true)])
    }

    /// Somebody has observed something. It counts when it is on the disk.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn observe(
        self,
        patient: &PatientId,
        observation: Observation,
        by: &By,
    ) -> Result<News2View, PeopleError> {
        observation.signs()?;
        self.ward.admissions().known(patient).ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let (now, who) = (self.ward.now(), by.to_string());
        let score =
            self.ward.read_monitor(|monitor, cx| monitor.score_with(cx, patient, &observation, &who, now));
        let observed = Observed {
            patient: patient.clone(),
            at: now.wall,
            by: who.clone(),
            observation: observation.clone(),
            score,
            withdrawn_by: None,
        };
        let happening = Happening::Observed {
            patient: patient.clone(),
            observation: observation.clone(),
            news2: score.map(|score| score.points),
            by: by.clone(),
        };
        let noted = happening.clone();
        let kept = self.ward.store.write(move |ledger| {
            ledger.keep_observed(&observed)?;
            ledger.note(&noted, now.wall)
        });
        kept.await?;
        self.ward.change_monitor(|monitor, cx| monitor.observe(cx, patient, &observation, &who, now));
        self.ward.publish(happening);
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        Ok(self.ward.read_monitor(|monitor, cx| monitor.news2_view(cx, patient, self.ward.now(), true)))
    }

    /// By which scale a patient's oxygen is judged from now on: a clinician's order.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub async fn order_scale(
        self,
        patient: &PatientId,
        is_low: bool,
        by: &By,
    ) -> Result<News2View, PeopleError> {
        let (id, now) = (patient.clone(), self.ward.now().wall);
        let order = is_low.then(|| Order { by: by.to_string(), at: now });
        let happening =
            Happening::OxygenScale { patient: id.clone(), scale: if is_low { 2 } else { 1 }, by: by.clone() };
        let noted = happening.clone();
        let changed = self.ward.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            if person.discharged.is_some() {
                return Ok(Err(StayError::Gone { id }));
            }
            person.low_oxygen = order;
            ledger.keep_person(&person)?;
            ledger.note(&noted, now)?;
            Ok(Ok(()))
        });
        changed.await.map_err(|error| PeopleError::of_patient(error, patient))??;
        self.ward.admissions().refresh_by(patient, Some(by)).await?;
        self.ward.publish(happening);
        Ok(self.ward.read_monitor(|monitor, cx| monitor.news2_view(cx, patient, self.ward.now(), true)))
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::person::Person;
    use protocol::time::UnixMillis;

    use super::*;
    use crate::is_child;

    const NOW: UnixMillis = UnixMillis(1_797_840_000_000);

    #[test]
    fn what_cannot_be_true_is_refused_with_what_can() {
        let refused = |observation: Observation| observation.signs().unwrap_err().to_string();
        assert!(refused(Observation::default()).contains("--bp 120/80"));
        assert_eq!(
            refused(Observation { systolic: Some(80.0), diastolic: Some(120.0), ..Observation::default() }),
            "the blood pressure is typed with the higher number first, such as 120/80"
        );
        assert_eq!(
            refused(Observation { temperature: Some(98.6), ..Observation::default() }),
            "temperature is 20 to 45, not 98.6"
        );
    }

    #[test]
    fn a_child_has_no_score() {
        let mut person = Person::new("P001".parse().unwrap(), NOW);
        for (born, is_one) in [(None, false), (Some("1950-02-01"), false), (Some("2012-01-01"), true)] {
            person.details.born = born.map(str::to_owned);
            assert_eq!(is_child(person.details.born.as_deref(), NOW), is_one, "{born:?}");
        }
    }
}
