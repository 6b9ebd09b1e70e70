//! Secure messaging (chat): conversations with patients. Each entry is stored before it is delivered, and each read is
//! logged in the journal.
//!
//! - `writing`, `reading`: staff operations
//! - `sync`: requests from patient clients
//! - `notices`: the fallback for first-release clients, which do not support conversations
//! - this module: shared code and unanswered questions

mod notices;
mod reading;
mod sync;
mod writing;

use gateway_model::{
    actor::Actor,
    journal::{ConsultationStep, JournalEvent},
};
use gateway_store::{StoreError, WriteTx};
use protocol::{
    consult::{AttachmentError, MAX_TEXT},
    id::{ClientId, PatientId},
    time::UnixMillis,
};
use thiserror::Error;

pub(crate) use self::reading::message_view;
use crate::{pairing::PeopleError, services::MessagingService, state::sessions::roster::Outbound};

/// An error from an operation on a patient conversation.
#[derive(Debug, Error)]
pub enum ConsultError {
    /// There is no such patient, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// The text is blank or too long.
    #[error("a message must be 1 to {MAX_TEXT} bytes long; attach a longer text as a .txt file")]
    Text,
    /// The file cannot be attached.
    #[error(transparent)]
    File(#[from] AttachmentError),
    /// The uploaded file is incomplete or belongs to another message.
    #[error("the file upload is incomplete; send the file again")]
    Upload,
    /// Disk space is low. Attachments are refused early to leave room for vital signs.
    #[error(
        "the gateway has too little disk space for attachments; free some space in its data directory. Text can still be sent"
    )]
    NoRoom,
    /// Another message already uses this id.
    #[error("another message has this id; send the message with a new id")]
    Id,
    /// The conversation has no message with this number.
    #[error("there is no message {1}; gateway messages {0} lists them")]
    NoMessage(PatientId, u64),
    /// The message has no attachment, or its upload is incomplete.
    #[error("message {1} has no fully uploaded file; gateway messages {0} shows the upload progress")]
    NoFile(PatientId, u64),
    /// The caller may not withdraw this message.
    #[error(
        "only its author can withdraw message {0}, or a doctor or the owner if staff wrote it; emergency access notices cannot be withdrawn"
    )]
    NotOwn(u64),
    /// The caller has not read all of the patient's unanswered messages.
    #[error("{0} has sent messages that you have not read; read them first: gateway messages {0}")]
    Unread(PatientId),
    /// The reason for emergency access is missing, too short or invalid.
    #[error(
        "give a one-line reason of a few words for emergency access; it is logged and shown to the patient"
    )]
    Reason,
    /// The caller already has access and does not need emergency access.
    #[error("{0} has access to {1} already")]
    HasAccess(String, PatientId),
    /// The code is not that of an open invitation for this patient.
    #[error("{0} has no open invitation with this code; create one: gateway invite {0} --replace")]
    NoInvitation(PatientId),
}

impl From<StoreError> for ConsultError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

fn consultation_event(patient: &PatientId, step: ConsultationStep, by: Option<&Actor>) -> JournalEvent {
    JournalEvent::Consultation { patient: patient.clone(), step, by: by.cloned() }
}

impl MessagingService<'_> {
    /// Loads the conversation state of one patient, or of all. If two loads overlap, the later one takes effect.
    pub(crate) async fn load_conversations(self, patient: Option<&PatientId>) -> Result<(), StoreError> {
        let (_alone, of) = (self.ward.refreshing.lock().await, patient.cloned());
        let beds: Vec<PatientId> = patient.map_or_else(
            || self.ward.state().directory.people().keys().cloned().collect(),
            |one| vec![one.clone()],
        );
        let read = self.ward.store.read(move |view| {
            // A corrupt entry must not block start-up or hide a question. The error appears when the conversation is
            // opened.
            let last = |patient_id| (view.last_unread(&patient_id).ok().flatten(), patient_id);
            Ok((view.open_questions(of.as_ref())?, beds.into_iter().map(last).collect::<Vec<_>>()))
        });
        let (open, last) = read.await?;
        let (now, mut state) = (self.ward.now(), self.ward.state());
        for (written, patient_id) in last {
            state.messaging.set_unread(&patient_id, written);
        }
        state.messaging.load_questions(patient, open, now);
        Ok(())
    }

    /// Commits a conversation change together with its journal events, then publishes the events and notifies the
    /// patient client.
    pub(crate) async fn change_conversation<T: Send + 'static>(
        self,
        patient: &PatientId,
        job: impl FnOnce(&WriteTx<'_>, &PatientId, UnixMillis) -> Result<(T, Vec<JournalEvent>), StoreError>
        + Send
        + 'static,
    ) -> Result<T, StoreError> {
        let (id, now) = (patient.clone(), self.ward.now().wall);
        let changed = self.ward.store.write(move |ledger| {
            let (done, happened) = job(ledger, &id, now)?;
            ledger.append_events(&happened, now)?;
            Ok((done, happened))
        });
        let (done, happened) = changed.await?;
        if happened.is_empty() {
            return Ok(done);
        }
        if let Err(error) = self.load_conversations(Some(patient)).await {
            tracing::error!(%error, %patient, "cannot reload a conversation's unread messages and open questions");
        }
        // Do not notify the patient client of its own changes.
        let is_news =
            happened.iter().any(|event| !matches!(event, JournalEvent::Consultation { by: None, .. }));
        happened.into_iter().for_each(|event| self.ward.publish(event));
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        if is_news {
            self.ward.state().sessions.roster().send(&ClientId::Patient(patient.clone()), Outbound::News);
            self.send_notice(patient).await;
        }
        Ok(done)
    }
}
