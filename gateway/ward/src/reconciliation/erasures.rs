//! A superseded primary's erasures await confirmation: they cannot be undone, and the record may have grown here.

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, ReconciliationStep},
    view::PendingErasure,
};
use gateway_store::{StoreError, reconciliation::PatientIdentity};
use protocol::id::PatientId;

use crate::services::FailoverService;

impl FailoverService<'_> {
    pub(super) async fn propose_erasures(self, erased: Vec<PatientIdentity>) -> Result<(), StoreError> {
        let now = self.ward.now().wall;
        let proposed = self.ward.store.write(move |ledger| {
            let mut events = Vec::new();
            for identity in &erased {
                if let Some(patient) = ledger.patient_with(identity)?
                    && ledger.propose_erasure(&patient)?
                {
                    events.push(JournalEvent::Reconciliation {
                        step: ReconciliationStep::ErasureProposed { patient },
                    });
                }
            }
            ledger.append_events(&events, now).map(|()| events)
        });
        proposed.await?.into_iter().for_each(|event| self.ward.publish(event));
        self.count_pending_erasures().await
    }

    /// Updates the number of pending erasures in the gateway's status.
    pub(crate) async fn count_pending_erasures(self) -> Result<(), StoreError> {
        let _alone = self.ward.refreshing.lock().await;
        let pending = self.ward.store.read(|view| view.pending_erasures()).await?;
        self.ward.state().health.set_pending_erasures(pending.len());
        Ok(())
    }

    /// Lists the erasures that await confirmation. Erasing the record confirms one.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn pending_erasures(self) -> Result<Vec<PendingErasure>, StoreError> {
        let pending = self.ward.store.list(|view| {
            let mut all = Vec::new();
            for patient in view.pending_erasures()? {
                all.extend(view.person(&patient)?.map(|person| PendingErasure {
                    patient: patient.to_string(),
                    name: person.details.name,
                    is_admitted: person.discharged.is_none(),
                }));
            }
            Ok(all)
        });
        pending.await
    }

    /// Rejects a pending erasure, so that the record is retained.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn reject_erasure(self, patient: PatientId, by: &Actor) -> Result<(), StoreError> {
        let step = ReconciliationStep::ErasureRejected { patient: patient.clone(), by: by.clone() };
        let event = JournalEvent::Reconciliation { step };
        self.ward.commit(event, self.ward.now().wall, move |ledger| ledger.reject_erasure(&patient)).await?;
        self.count_pending_erasures().await
    }
}
