//! Transfers the observations that staff recorded or withdrew on a superseded primary, which no device can resend.

use std::collections::BTreeMap;

use alarms::Latch;
use gateway_model::{
    exit::failed,
    journal::{JournalEvent, ReconciliationStep},
};
use gateway_store::{
    StoreError,
    reconciliation::{ForeignObservation, ForeignPatient, ObservationMark},
};
use host::exit::ExitError;

use super::{ObservationPage, former_primary};
use crate::services::FailoverService;

impl FailoverService<'_> {
    /// Returns the next observations after a cursor that the new primary may lack, or `None` at the end.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn export_observations(
        self,
        mark: ObservationMark,
        after: u64,
    ) -> Result<Option<ObservationPage>, StoreError> {
        let page = self.ward.store.list(move |view| {
            let stored = view.observations_since(mark, after)?;
            let Some(&(cursor, _)) = stored.last() else { return Ok(None) };
            let mut by_patient: BTreeMap<_, Vec<ForeignObservation>> = BTreeMap::new();
            for (number, record) in stored {
                match record {
                    Some((patient, observation)) => by_patient.entry(patient).or_default().push(observation),
                    None => {
                        tracing::error!(
                            number,
                            "an unreadable observation cannot be sent to the new primary"
                        );
                    }
                }
            }
            let mut groups = Vec::new();
            for (patient, observations) in by_patient {
                groups.extend(view.export_patient(&patient)?.map(|record| (record, observations)));
            }
            Ok(Some(ObservationPage { cursor, groups }))
        });
        page.await
    }

    /// Stores a superseded primary's observations and withdrawals, and updates the NEWS2 scores.
    ///
    /// # Errors
    /// If an observation is invalid or the store fails.
    pub async fn merge_observations(
        self,
        ObservationPage { groups, .. }: ObservationPage,
    ) -> Result<(), ExitError> {
        for foreign in groups.iter().flat_map(|(_, observations)| observations) {
            foreign.observation.signs().map_err(failed)?;
        }
        self.import_patients(groups.iter().map(|(record, _)| record.clone()).collect()).await?;
        for (record, observations) in groups {
            self.merge_chart(record, observations).await?;
        }
        Ok(())
    }

    async fn merge_chart(
        self,
        record: ForeignPatient,
        observations: Vec<ForeignObservation>,
    ) -> Result<(), StoreError> {
        let now = self.ward.now().wall;
        let merged = self.ward.store.write(move |ledger| {
            let patient = ledger.patient_with(&record.identity)?.ok_or(StoreError::UnknownClient)?;
            let mut changed = Vec::new();
            for observation in observations {
                changed.extend(ledger.import_observation(&patient, observation, now)?);
            }
            let Some(person) = ledger.person(&patient)?.filter(|_| !changed.is_empty()) else {
                return Ok(None);
            };
            let step = ReconciliationStep::ObservationsMerged { patient, count: changed.len() };
            let event = JournalEvent::Reconciliation { step };
            ledger.note(&event, now)?;
            Ok(Some((
                ledger.observed_since(&person.patient, person.admitted)?,
                person.patient,
                changed,
                event,
            )))
        });
        let Some((all, patient, changed, event)) = merged.await? else { return Ok(()) };
        let now = self.ward.now();
        self.ward.change_monitor(|monitor, cx| {
            for wrong in changed.iter().filter(|record| record.withdrawn_by.is_some()) {
                monitor.administer(
                    cx,
                    &patient,
                    Latch::Correction,
                    Some(&former_primary()),
                    now,
                    |monitor| {
                        monitor.forget_observed(cx, wrong, &all, now);
                    },
                );
            }
            monitor.load_chart(cx, &patient, &all, now);
            for record in changed.iter().filter(|_| cx.directory.contains(&patient)) {
                monitor.expect_merged(record, now);
            }
        });
        self.ward.publish(event);
        self.ward.monitoring().check_patients(&[patient]);
        Ok(())
    }
}
