//! Erases a discharged patient's record from the store and from memory, after checking that erasure is allowed. This
//! data deletion serves the GDPR right to erasure (right to be forgotten).

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    person::Person,
    view::{Amounts, ErasureView},
};
use gateway_store::{ReadTx, Store, StoreError};
use protocol::{id::PatientId, time::UnixMillis};
use thiserror::Error;

use crate::{pairing::PeopleError, people::revoke_all_clients, services::RecordService};

/// The reason why a patient's record could not be erased.
#[derive(Debug, Error)]
pub enum EraseError {
    /// The patient is still admitted.
    #[error(
        "{0} is still admitted; only a discharged patient's record can be erased. First reset their devices, while they can still connect (gateway provision factory-reset DEVICE), then: gateway patient discharge {0}"
    )]
    Here(PatientId),
    /// The patient's record is under a retention hold.
    #[error(
        "the record of {0} is on hold and cannot be erased. If the record is no longer needed, release the hold: gateway hold {0} --release"
    )]
    OnHold(PatientId),
    /// Another record shows this one's allergies.
    #[error(
        "{0} is linked to {1}, whose record shows its allergies. Copy what still applies, then: gateway patient unlink {0} {1}"
    )]
    Linked(PatientId, PatientId),
    /// An alarm, such as a call for help, is still open after the patient's discharge.
    #[error("an alarm about {0} is still open; resolve it first: gateway alarms")]
    Alarm(PatientId),
    /// There is no such patient, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
}

impl From<StoreError> for EraseError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

/// Returns the patient if their record may be erased.
fn erasable(view: &ReadTx<'_>, patient: &PatientId) -> Result<Person, EraseError> {
    let person = view.person(patient)?.ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
    if person.discharged.is_none() {
        return Err(EraseError::Here(person.patient));
    }
    if view.holds()?.contains_key(patient) {
        return Err(EraseError::OnHold(person.patient));
    }
    if let Some(other) = view
        .entries_about(patient, "link", 1_000)?
        .iter()
        .find_map(gateway_store::entries::RecordEntry::linked)
        && view.person(&other)?.is_some()
    {
        return Err(EraseError::Linked(person.patient, other));
    }
    view.refuse_if_being_moved()?;
    Ok(person)
}

/// Repeats erasures in a restored database that is not yet in use, and returns the patients that it contained. The
/// backup may predate their discharge and the release of a hold, so neither prevents the erasure.
///
/// # Errors
/// Fails if the store returns an error.
pub async fn erase_again(
    store: &Store,
    patients: Vec<PatientId>,
    now: UnixMillis,
) -> Result<Vec<PatientId>, StoreError> {
    let erased = store.write_alone(move |ledger| {
        let (by, mut erased) = (Actor::program("the restore"), Vec::new());
        for patient in patients {
            if ledger.person(&patient)?.is_none() {
                continue;
            }
            ledger.append_events(&revoke_all_clients(ledger, &patient, &by, now)?.1, now)?;
            ledger.hold(&patient, false, now)?;
            ledger.erase(&patient, now)?;
            ledger.note(&JournalEvent::PatientErased { patient: patient.clone(), by: by.clone() }, now)?;
            erased.push(patient);
        }
        Ok(erased)
    });
    let erased = erased.await?;
    store.wipe().await?;
    Ok(erased)
}

impl RecordService<'_> {
    /// Returns what erasing a patient's record would delete, or the erasure's progress if it is already erased.
    ///
    /// # Errors
    /// See [`EraseError`] for the possible causes.
    pub async fn erasure(self, patient: &PatientId) -> Result<ErasureView, EraseError> {
        let id = patient.clone();
        let read = self.ward.store.list(move |view| {
            let known = ErasureView { patient: id.to_string(), ..ErasureView::default() };
            if let Some(erasure) = view.erasure(&id)? {
                let (wiped, in_backup) = (erasure.is_wiped, erasure.is_in_backup);
                let erased = Some(rfc3339(erasure.time));
                return Ok(Ok(ErasureView { erased, wiped, in_backup, ..known }));
            }
            let amounts = view.amounts(&id)?;
            Ok(erasable(view, &id).map(|person| ErasureView { name: person.details.name, amounts, ..known }))
        });
        let view = read.await??;
        if self.ward.state().monitor.alarms().of(patient).next().is_some() {
            return Err(EraseError::Alarm(patient.clone()));
        }
        Ok(view)
    }

    /// Erases a patient's record atomically, unless it is already erased, then wipes the residual data. Returns the
    /// amounts deleted.
    ///
    /// # Errors
    /// Returns [`EraseError`] if nothing was erased.
    pub async fn erase(self, patient: &PatientId, by: &Actor) -> Result<Amounts, EraseError> {
        // Flush pending writes so that they cannot recreate erased data. The journal is flushed again below, because
        // an alarm may end during the check.
        self.ward.broadcasts().write_pending().await;
        self.ward.grants().write_emergencies().await;
        self.ward.write_journal().await?;
        let ErasureView { amounts, erased, .. } = self.erasure(patient).await?;
        if erased.is_none() {
            self.ward.write_journal().await?;
            let (id, now) = (patient.clone(), self.ward.now().wall);
            let event = JournalEvent::PatientErased { patient: id.clone(), by: by.clone() };
            let noted = event.clone();
            let erased = self.ward.store.write_alone(move |ledger| {
                if let Err(refusal) = erasable(ledger, &id) {
                    return Ok(Err(refusal));
                }
                ledger.erase(&id, now)?;
                ledger.note(&noted, now).map(Ok)
            });
            erased.await??;
            self.forget(patient).await;
            self.ward.publish(event);
        } else {
            // Earlier releases erased a record without redacting the journal.
            for id in self.ward.store.list(|view| view.erased_patients()).await? {
                let (checked, now) = (id.clone(), self.ward.now().wall);
                if !self.ward.store.list(move |view| view.rows_to_redact(&checked)).await?.is_empty() {
                    self.ward.store.write_alone(move |ledger| ledger.erase(&id, now)).await?;
                }
            }
        }
        self.wipe().await;
        Ok(amounts)
    }

    /// Removes an erased patient's remaining state from memory. Discharge already removed the name, values and score.
    async fn forget(self, patient: &PatientId) {
        {
            let mut state = self.ward.state();
            state.messaging.forget(patient);
            state.sessions.forget(patient);
            state.uploads.forget(patient);
        }
        if let Err(error) = self.ward.failover().count_pending_erasures().await {
            tracing::warn!(%error, "cannot count the erasures that await confirmation");
        }
        if let Err(error) = self.ward.personnel().load_staff().await {
            tracing::warn!(%error, "cannot reload the staff; an erased patient's access grants stay in memory until the next start");
        }
    }

    /// Wipes the residual data of erasures, including those interrupted by a crash.
    pub(crate) async fn wipe(self) {
        match self.ward.store.wipe().await {
            Ok(true) => {}
            Ok(false) => {
                tracing::warn!(
                    "erased data remains in the database's write-ahead log because a reader is using it"
                );
            }
            Err(error) => tracing::warn!(%error, "cannot wipe the residual data of an erasure yet"),
        }
    }
}
