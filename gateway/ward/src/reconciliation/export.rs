//! The superseded primary's side of reconciliation. Sending needs no write, so it also works on a full disk.

use std::collections::BTreeMap;

use gateway_model::journal::{JournalEvent, ReconciliationStep};
use gateway_store::{
    StoreError,
    clients::EnrolledClient,
    grants::RESTRICTED_MARKER,
    mirror::HistoryPosition,
    reconciliation::{ForeignSample, Right},
};
use protocol::id::ClientId;

use super::{HeldRights, PatientSummary, SamplePage, Summary};
use crate::services::FailoverService;

const SAMPLES_PER_PAGE: u32 = 4_096;

impl FailoverService<'_> {
    /// Describes this gateway for the new primary, which took over at `fork`. Includes pending alarms and revocations.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn export_summary(self, fork: Option<HistoryPosition>) -> Result<Summary, StoreError> {
        let (unsaved, now) = (self.ward.unrecorded(), self.ward.now().wall);
        let alarms = self.ward.state().monitor.export_alarms();
        let sign_outs = host::lock(&self.ward.sign_outs).clone();
        let summary = self.ward.store.list(move |view| {
            // An unreadable credential must not hold back the alarms. The new primary then asks for a manual check.
            let rights = view.rights(now).inspect_err(|error| tracing::error!(%error, "cannot list the access rights"));
            let fork = fork.filter(|_| rights.is_ok());
            let mut rights = rights.unwrap_or_default();
            rights.retain(|_, right| !matches!(right, Right::Pairing(client) if unsaved.revoked.contains(&client.key_id)));
            let mut patients = BTreeMap::new();
            for id in view.present_patients()?.into_iter().chain(alarms.iter().map(|(id, _)| id.clone())) {
                if let Some(record) = view.export_patient(&id)? {
                    patients.insert(id, PatientSummary { record, alarms: Vec::new(), devices: Vec::new() });
                }
            }
            for (id, alarm) in alarms {
                patients.entry(id).and_modify(|patient| patient.alarms.push(alarm));
            }
            for (fingerprint, right) in &rights {
                if let Right::Pairing(EnrolledClient { id: ClientId::Wearable(device), patient, .. }) = right
                    && let Some(patient) = patients.get_mut(patient)
                {
                    patient.devices.push((*device, *fingerprint));
                }
            }
            let rights = if fork.map_or(Ok(false), |fork| view.descends_from(&fork))? {
                let markers = view.grants()?.into_iter().filter(|grant| grant.holder == RESTRICTED_MARKER);
                Some(HeldRights {
                    held: rights.into_keys().collect(),
                    lost: view.lost_keys()?.into_iter().chain(unsaved.lost).collect(),
                    restricted: markers.map(|grant| grant.patient).collect(),
                })
            } else {
                None
            };
            Ok(Summary {
                patients: patients.into_values().collect(),
                rights,
                erased: view.erased_identities()?,
                sign_outs,
            })
        });
        summary.await
    }

    /// Returns the next samples after a cursor, or `None` at the end.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn export_samples(self, after: u64) -> Result<Option<SamplePage>, StoreError> {
        let page = self.ward.store.list(move |view| {
            // A damaged file must not hold back later samples. The status reports the damage.
            let (stored, _) = view.intact(|view| view.outbox_after(after, SAMPLES_PER_PAGE))?;
            let Some(cursor) = stored.last().map(|last| last.cursor) else { return Ok(None) };
            let mut by_source: BTreeMap<_, Vec<ForeignSample>> = BTreeMap::new();
            for sample in stored {
                by_source.entry((sample.patient.clone(), sample.device)).or_default().push(sample.into());
            }
            let mut groups = Vec::new();
            for ((patient, device), samples) in by_source {
                groups.extend(view.export_patient(&patient)?.map(|record| (record, device, samples)));
            }
            Ok(Some(SamplePage { cursor, groups }))
        });
        page.await
    }

    /// Records that the new primary has all of this gateway's data.
    pub async fn complete_handover(self) {
        let own = self.own_incarnation();
        self.ward.state().health.set_handed_over(Some(own));
        if let Err(error) = self.ward.store.write(move |ledger| ledger.record_handover(own)).await {
            tracing::warn!(%error, "cannot store that reconciliation is complete; it is repeated after a restart");
        }
        self.ward.log_event(JournalEvent::Reconciliation { step: ReconciliationStep::Completed {} });
    }

    /// Whether this gateway is superseded, and the new primary has all of its data.
    pub fn has_handed_over(self) -> bool {
        let state = self.ward.state();
        state.health.handed_over() == Some(state.sessions.incarnations().own)
    }

    pub(crate) async fn load_handover(self) {
        match self.ward.store.read(|view| view.fork()).await {
            Ok(fork) => self.ward.state().health.set_handed_over(fork.and_then(|fork| fork.handed_over)),
            // A damaged record must not prevent monitoring.
            Err(error) => tracing::warn!(%error, "cannot read the record of the last failover"),
        }
    }
}
