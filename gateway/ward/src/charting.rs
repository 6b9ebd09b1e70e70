//! Stored observations: listing them, rebuilding the charts at start-up, and withdrawing entries made in error.

use alarms::Latch;
use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    news2::{Risk, Total},
    observation::BadObservation,
    person::Person,
    view::{News2View, ObservedView},
};
use gateway_store::{StoreError, observations::ObservationRecord};
use protocol::{id::PatientId, time::UnixMillis};

use crate::{pairing::PeopleError, services::ObservationService};

impl ObservationService<'_> {
    /// Loads the latest observations of all admitted patients.
    pub(crate) async fn load_observations(self) -> Result<(), StoreError> {
        let now = self.ward.now();
        let admission = |person: &Person| (person.patient.clone(), person.admitted);
        let here: Vec<_> = self.ward.state().directory.people().values().map(admission).collect();
        let all = self.ward.store.read(move |view| {
            let of = |(patient, admitted)| Ok((view.observed_since(&patient, admitted)?, patient));
            here.into_iter().map(of).collect::<Result<Vec<_>, StoreError>>()
        });
        for (observed, patient) in all.await? {
            self.ward.change_monitor(|monitor, cx| monitor.load_chart(cx, &patient, &observed, now));
        }
        Ok(())
    }

    /// Returns a patient's observations since admission, newest first.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn observed(self, patient: &PatientId) -> Result<Vec<ObservedView>, PeopleError> {
        let (id, since) = (patient.clone(), self.admitted(patient));
        let observed = self.ward.store.list(move |view| view.observed_since(&id, since)).await?;
        let view =
            |(number, ObservationRecord { at, by, observation, score, withdrawn_by, .. })| ObservedView {
                number,
                time: rfc3339(at),
                by,
                observation,
                total: score.map(|total| total.points),
                risk: score.map_or(Risk::Incomplete, Total::risk),
                withdrawn_by,
            };
        Ok(observed.into_iter().rev().map(view).collect())
    }

    fn admitted(self, patient: &PatientId) -> UnixMillis {
        self.ward.admissions().known(patient).map_or(UnixMillis(0), |person| person.admitted)
    }

    /// Withdraws an observation that was entered in error. It stays in the record, marked as withdrawn, and no longer
    /// affects scores.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn withdraw_observation(
        self,
        patient: &PatientId,
        number: u64,
        by: &Actor,
    ) -> Result<News2View, PeopleError> {
        self.news2(Some(patient))?;
        let (id, author, since, now) =
            (patient.clone(), by.clone(), self.admitted(patient), self.ward.now().wall);
        let withdrawn = self.ward.store.write(move |ledger| {
            let is_it = |(n, one): &(u64, ObservationRecord)| *n == number && one.withdrawn_by.is_none();
            let Some((_, wrong)) = ledger.observed_since(&id, since)?.into_iter().find(is_it) else {
                return Ok(Err(BadObservation::NoneToWithdraw(id)));
            };
            ledger.withdraw_observed(&id, number, &author.to_string(), now)?;
            let left = ledger.observed_since(&id, since)?;
            let event = JournalEvent::ObservationWithdrawn {
                patient: id,
                number,
                observation: wrong.observation.clone(),
                by: author,
            };
            ledger.note(&event, now)?;
            Ok(Ok((event, wrong, left)))
        });
        let (event, wrong, left) = withdrawn.await??;
        let now = self.ward.now();
        self.ward.change_monitor(|monitor, cx| {
            monitor.administer(cx, patient, Latch::Correction, Some(by), now, |monitor| {
                monitor.forget_observed(cx, &wrong, &left, now);
            });
        });
        self.ward.publish(event);
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        Ok(self.ward.read_monitor(|monitor, cx| monitor.news2_view(cx, patient, self.ward.now(), true)))
    }
}
