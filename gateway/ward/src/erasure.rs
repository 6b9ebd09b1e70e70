//! Erases the record of a patient who has left: who may be erased, and what the ward forgets with the store.

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    person::Person,
    view::{Amounts, ErasureView},
};
use gateway_store::{ReadTx, StoreError};
use protocol::id::PatientId;
use thiserror::Error;

use crate::{pairing::PeopleError, services::RecordService};

/// Why a patient was not erased.
#[derive(Debug, Error)]
pub enum EraseError {
    /// Somebody watches over them, and their devices send.
    #[error(
        "{0} is a patient here; only who has left can be erased. First reset their devices, while they can still connect (gateway provision factory-reset DEVICE), then: gateway patient discharge {0}"
    )]
    Here(PatientId),
    /// Somebody wanted their record kept.
    #[error("the record of {0} is on hold. If it need not be kept any more: gateway hold {0} --release")]
    OnHold(PatientId),
    /// An alarm outlasts their stay, such as a call for help.
    #[error("an alarm about {0} is still open; somebody has to see to it first: gateway alarms")]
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

/// Who may be erased.
fn erasable(view: &ReadTx<'_>, patient: &PatientId) -> Result<Person, EraseError> {
    let person = view.person(patient)?.ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
    if person.discharged.is_none() {
        return Err(EraseError::Here(person.patient));
    }
    if view.holds()?.contains_key(patient) {
        return Err(EraseError::OnHold(person.patient));
    }
    view.refuse_if_being_moved()?;
    Ok(person)
}

impl RecordService<'_> {
    /// What erasing a patient would take; of one who was erased, how that stands.
    ///
    /// # Errors
    /// [`EraseError`].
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

    /// Erases a patient, all or nothing, unless that was done before; then wipes what it leaves. Gives what went.
    ///
    /// # Errors
    /// [`EraseError`], and nothing was erased.
    pub async fn erase(self, patient: &PatientId, by: &Actor) -> Result<Amounts, EraseError> {
        // What waits for the disk must not bring anything back. An alarm may end while it is looked at.
        self.ward.broadcasts().write_pending().await;
        self.ward.grants().write_emergencies().await;
        self.ward.write_journal().await?;
        let ErasureView { amounts, erased, .. } = self.erasure(patient).await?;
        if erased.is_none() {
            self.ward.write_journal().await?;
            let (id, now) = (patient.clone(), self.ward.now().wall);
            let happening = JournalEvent::PatientErased { patient: id.clone(), by: by.clone() };
            let noted = happening.clone();
            let erased = self.ward.store.write_alone(move |ledger| {
                if let Err(refusal) = erasable(ledger, &id) {
                    return Ok(Err(refusal));
                }
                ledger.erase(&id, now)?;
                ledger.note(&noted, now).map(Ok)
            });
            erased.await??;
            self.forget(patient).await;
            self.ward.publish(happening);
        }
        self.wipe().await;
        Ok(amounts)
    }

    /// Name, values and score left the memory at the discharge.
    async fn forget(self, patient: &PatientId) {
        {
            let mut state = self.ward.state();
            state.messaging.forget(patient);
            state.sessions.forget(patient);
        }
        if let Err(error) = self.ward.personnel().load_staff().await {
            tracing::warn!(%error, "who was given an erased patient is known until the next start");
        }
    }

    /// Finishes erasures, also those that a crash cut off.
    pub(crate) async fn wipe(self) {
        match self.ward.store.wipe().await {
            Ok(true) => {}
            Ok(false) => {
                tracing::warn!("what was erased is still in the database's log, which is being read");
            }
            Err(error) => tracing::warn!(%error, "leftovers of what was erased are not wiped yet"),
        }
    }
}
