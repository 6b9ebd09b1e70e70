//! The new primary's side of reconciliation: merges patients, alarms and samples.

use alarms::{Alarm, ForeignAlarm};
use gateway_model::{
    journal::{JournalEvent, ReconciliationStep},
    person::Person,
};
use gateway_store::{
    ReadTx, StoreError,
    reconciliation::{Fingerprint, ForeignPatient, Fork},
};
use host::exit::ExitError;
use protocol::{id::ClientId, time::UnixMillis, vitals::UnverifiedBatch};

use super::{PatientSummary, SamplePage, Summary, former_primary};
use crate::{pairing::PeopleError, services::FailoverService};

/// Number of a patient's past alarms that are searched for the same episode.
const RECENT_ALARMS: u32 = 100;

/// One patient's alarms that have not been merged yet.
struct NewAlarms {
    /// `None` if the patient is erased here, or could not be stored.
    person: Option<Person>,
    alarms: Vec<(Fingerprint, ForeignAlarm)>,
    closed: Vec<Alarm>,
}

impl NewAlarms {
    fn find(
        view: &ReadTx<'_>,
        fork: &Fork,
        theirs: PatientSummary,
        now: UnixMillis,
    ) -> Result<Self, StoreError> {
        let PatientSummary { record: ForeignPatient { identity, .. }, alarms, devices } = theirs;
        let id = view.patient_with(&identity)?;
        // An alarm that was raised without its patient is raised again once the patient is stored.
        let source = (&identity, id.is_some());
        let key = |alarm: &ForeignAlarm| Fingerprint::of("alarm", &(source, alarm.condition, alarm.onset));
        let mut alarms: Vec<_> = alarms.into_iter().map(|alarm| (key(&alarm), alarm)).collect();
        for (device, pairing) in devices.into_iter().filter(|(_, pairing)| !fork.rights.contains(pairing)) {
            let here = view.client(&ClientId::Wearable(device))?;
            if here.is_none_or(|here| Some(here.patient) != id) {
                alarms.push((Fingerprint::of("device", &(source, pairing)), ForeignAlarm::unmonitored(now)));
            }
        }
        alarms.retain(|(key, _)| !fork.alarms.contains(key));
        let Some(id) = id.filter(|_| !alarms.is_empty()) else {
            return Ok(Self { person: None, alarms, closed: Vec::new() });
        };
        let past = view.past_alarms(Some(&id), RECENT_ALARMS)?.into_iter();
        let closed = past.filter(|episode| episode.ended.is_some()).map(|episode| episode.alarm).collect();
        Ok(Self { person: view.person(&id)?, alarms, closed })
    }
}

impl FailoverService<'_> {
    /// Merges a superseded primary's patients, revocations and open alarms, and proposes its erasures.
    ///
    /// # Errors
    /// If a change was not stored. Alarms are raised and clients are revoked even then; retry to complete the rest.
    pub async fn merge_summary(self, Summary { patients, rights, erased }: Summary) -> Result<(), ExitError> {
        let imported =
            self.import_patients(patients.iter().map(|patient| patient.record.clone()).collect()).await;
        // Revoke first, so that a device that was paired again on the other side counts as unpaired.
        let revoked = self.remove_rights(rights).await;
        self.adopt_alarms(patients).await?;
        imported?;
        revoked?;
        Ok(self.propose_erasures(erased).await?)
    }

    async fn import_patients(self, records: Vec<ForeignPatient>) -> Result<(), PeopleError> {
        let now = self.ward.now().wall;
        let imported = self.ward.store.write(move |ledger| {
            let mut events = Vec::new();
            for record in records {
                let former_id = record.id.clone();
                if let Some(patient) = ledger.import_patient(record, &former_primary().to_string(), now)? {
                    let step = ReconciliationStep::PatientImported { patient, former_id };
                    events.push(JournalEvent::Reconciliation { step });
                }
            }
            ledger.append_events(&events, now).map(|()| events)
        });
        let events = imported.await?;
        // Load the restrictions before the patients become visible.
        self.ward.personnel().load_staff().await?;
        for event in events {
            if let Some(patient) = event.patient() {
                self.ward.admissions().refresh(patient).await?;
            }
            self.ward.publish(event);
        }
        Ok(())
    }

    async fn adopt_alarms(self, patients: Vec<PatientSummary>) -> Result<(), StoreError> {
        let now = self.ward.now().wall;
        let found = self.ward.store.list(move |view| {
            let fork = view.fork()?.unwrap_or_default();
            patients.into_iter().map(|patient| NewAlarms::find(view, &fork, patient, now)).collect()
        });
        let found: Vec<NewAlarms> = found.await?;
        self.ward.with_monitor(|monitor, _, now| {
            for NewAlarms { person, alarms, closed } in &found {
                alarms
                    .iter()
                    .for_each(|(key, alarm)| monitor.adopt(*key, person.as_ref(), alarm, closed, now));
            }
        });
        // Store the alarms before marking them as processed, so that a crash cannot lose them.
        self.ward.write_journal().await?;
        let keys: Vec<_> = found.into_iter().flat_map(|new| new.alarms).map(|(key, _)| key).collect();
        self.ward.store.write(move |ledger| ledger.update_fork(|fork| fork.alarms.extend(keys))).await
    }

    /// Stores a superseded primary's samples. They raise no alarms, because that server has evaluated them.
    ///
    /// # Errors
    /// If a sample is invalid or the store fails.
    pub async fn merge_samples(self, SamplePage { cursor, groups }: SamplePage) -> Result<(), ExitError> {
        for foreign in groups.iter().flat_map(|(_, _, samples)| samples) {
            UnverifiedBatch::of(foreign.sample.clone()).verify().map_err(gateway_model::exit::failed)?;
        }
        self.import_patients(groups.iter().map(|(record, ..)| record.clone()).collect()).await?;
        // Use one transaction per device, so that the search for duplicates does not delay live data.
        for (record, device, samples) in groups {
            let stored = self.ward.store.write(move |ledger| {
                let patient = ledger.patient_with(&record.identity)?.ok_or(StoreError::UnknownClient)?;
                ledger.import_samples(&patient, device, samples)
            });
            let count = stored.await?;
            self.ward.state().health.count_stored(count);
        }
        Ok(self.ward.store.write(move |ledger| ledger.update_fork(|fork| fork.cursor = cursor)).await?)
    }

    /// Records that the superseded primary has sent everything.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn complete_reconciliation(self) -> Result<(), StoreError> {
        let completed = self.ward.commit_if_changed(self.ward.now().wall, |ledger| {
            let was_complete = ledger.update_fork(|fork| std::mem::replace(&mut fork.is_reconciled, true))?;
            Ok((!was_complete)
                .then_some(JournalEvent::Reconciliation { step: ReconciliationStep::Completed {} }))
        });
        completed.await.map(drop)
    }
}
