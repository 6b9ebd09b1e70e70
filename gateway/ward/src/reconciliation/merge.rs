//! The new primary's side of reconciliation: merges patients, alarms and samples.

use std::{pin::pin, time::Duration};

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
use tokio::time::timeout;

use super::{PatientSummary, SamplePage, Summary, former_primary};
use crate::{pairing::PeopleError, services::FailoverService};

/// Number of a patient's past alarms that are searched for the same episode.
const RECENT_ALARMS: u32 = 100;
/// How long a new patient's alarm waits for their record to be stored. It is then raised for the ward.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(3);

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
    pub async fn merge_summary(
        self,
        Summary { patients, rights, erased, sign_outs }: Summary,
    ) -> Result<(), ExitError> {
        self.ward.merge_sign_outs(sign_outs);
        // Alarms must not wait for the disk. The last call repeats the earlier ones, and reports any error.
        self.adopt_alarms(&patients, |new| new.person.is_some()).await.ok();
        let records = patients.iter().map(|patient| patient.record.clone()).collect();
        let mut importing = pin!(self.import_patients(records));
        let in_time = timeout(IMPORT_TIMEOUT, &mut importing).await;
        self.adopt_alarms(&patients, |_| true).await.ok();
        let imported = if let Ok(imported) = in_time { imported } else { importing.await };
        let revoked = self.remove_rights(rights).await;
        let keys = self.adopt_alarms(&patients, |_| true).await?;
        // Store the alarms before marking them as processed, so that a crash cannot lose them.
        self.ward.write_journal().await?;
        self.ward.store.write(move |ledger| ledger.update_fork(|fork| fork.alarms.extend(keys))).await?;
        imported?;
        revoked?;
        Ok(self.propose_erasures(erased).await?)
    }

    pub(super) async fn import_patients(self, records: Vec<ForeignPatient>) -> Result<(), PeopleError> {
        let now = self.ward.now().wall;
        let imported = self.ward.store.write(move |ledger| {
            let mut events = Vec::new();
            for record in records {
                let differing = ledger.find_differing_limits(&record)?;
                events.extend(differing.map(|patient| JournalEvent::Reconciliation {
                    step: ReconciliationStep::LimitsDiffer { patient },
                }));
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

    /// Raises the selected patients' alarms, each at most once, and returns their fingerprints. Does not write.
    async fn adopt_alarms(
        self,
        patients: &[PatientSummary],
        select: fn(&NewAlarms) -> bool,
    ) -> Result<Vec<Fingerprint>, StoreError> {
        let (patients, now) = (patients.to_vec(), self.ward.now().wall);
        let found = self.ward.store.list(move |view| {
            let fork = view.fork()?.unwrap_or_default();
            patients.into_iter().map(|patient| NewAlarms::find(view, &fork, patient, now)).collect()
        });
        let mut found: Vec<NewAlarms> = found.await?;
        found.retain(select);
        self.ward.with_monitor(|monitor, _, now| {
            for NewAlarms { person, alarms, closed } in &found {
                alarms
                    .iter()
                    .for_each(|(key, alarm)| monitor.adopt(*key, person.as_ref(), alarm, closed, now));
            }
        });
        Ok(found.into_iter().flat_map(|new| new.alarms).map(|(key, _)| key).collect())
    }

    /// Stores a superseded primary's samples. That server has evaluated them, so here only the patient's own
    /// readings are shown.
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
            let mut reported: Vec<_> =
                samples.iter().filter(|foreign| foreign.sample.patient_origin().is_some()).cloned().collect();
            let stored = self.ward.store.write(move |ledger| {
                let patient = ledger.patient_with(&record.identity)?.ok_or(StoreError::UnknownClient)?;
                if !reported.is_empty() {
                    let person = ledger.person(&patient)?.ok_or(StoreError::UnknownClient)?;
                    // Use the end of the previous stay, because the copies may disagree on the admission time.
                    let since = ledger.stays(&person)?.pop().and_then(|(stay, _)| stay.since_ms).unwrap_or(0);
                    let exclusions = ledger.exclusions(&patient)?;
                    reported.retain(|one| {
                        let taken = one.sample.taken.wall.unwrap_or(one.received);
                        one.received.0 >= since && !exclusions.cover(device, taken, one.received)
                    });
                }
                Ok((ledger.import_samples(&patient, device, samples)?, reported, patient))
            });
            let (count, reported, patient) = stored.await?;
            self.ward.with_monitor(|monitor, cx, now| {
                for sample in
                    reported.iter().map(|one| &one.sample).filter(|_| cx.directory.contains(&patient))
                {
                    let input = crate::state::monitor::Incoming { device, patient: &patient, sample };
                    monitor.show_single(input, now);
                }
            });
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
