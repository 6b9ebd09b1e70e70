//! Conversations with patients. An entry is on the disk before anybody hears of it, and who is shown one is in the journal.
//!
//! - what staff do: `writing`, `reading`
//! - what a patient's program asks: `sync`; what one of the first release gets instead: `notices`
//! - here: what all of them share, and questions that wait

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
    consult::{BadFile, MAX_TEXT},
    id::{ClientId, PatientId},
    time::UnixMillis,
};
use thiserror::Error;

pub(crate) use self::reading::message_view;
use crate::{pairing::PeopleError, services::MessagingService, state::sessions::roster::Outbound};

/// Why nothing was done in a conversation.
#[derive(Debug, Error)]
pub enum ConsultError {
    /// There is no such patient, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// The text is blank or too long.
    #[error("a message has 1 to {MAX_TEXT} bytes; a longer text can be attached as a .txt file")]
    Text,
    /// The file cannot be attached.
    #[error(transparent)]
    File(#[from] BadFile),
    /// What has come is not all of the file, or not for this message.
    #[error("the file has not arrived whole at the gateway; send it again")]
    Upload,
    /// Files stop long before vitals would.
    #[error(
        "the gateway's disk has too little room for files; free some space in its data folder. Text can still be sent"
    )]
    NoRoom,
    /// The id is that of another message.
    #[error("another message has this id; draw a new one")]
    Id,
    /// There is none of this number.
    #[error("there is no message {1}; gateway messages {0} lists them")]
    NoMessage(PatientId, u64),
    /// It has none, or not yet.
    #[error("message {1} has no file that is here whole; gateway messages {0} says how far it is")]
    NoFile(PatientId, u64),
    /// It is somebody else's.
    #[error("message {0} can only be withdrawn by who wrote it, and an emergency access by nobody")]
    NotOwn(u64),
    /// They have not read what waits.
    #[error("you have not read all that {0} wrote; read it first: gateway messages {0}")]
    Unread(PatientId),
    /// It says nothing.
    #[error("say in one line of a few words why you need it now: the patient and the journal are told")]
    Reason,
    /// They need no emergency access.
    #[error("{0} has access to {1} already")]
    HasAccess(String, PatientId),
}

impl From<StoreError> for ConsultError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

fn told(patient: &PatientId, step: ConsultationStep, by: Option<&Actor>) -> JournalEvent {
    JournalEvent::Consultation { patient: patient.clone(), step, by: by.cloned() }
}

impl MessagingService<'_> {
    /// Loads one patient's conversation state, or all. Of two concurrent loads the later one wins.
    pub(crate) async fn load_conversations(self, patient: Option<&PatientId>) -> Result<(), StoreError> {
        let (_alone, of) = (self.ward.refreshing.lock().await, patient.cloned());
        let beds: Vec<PatientId> = patient.map_or_else(
            || self.ward.state().directory.people().keys().cloned().collect(),
            |one| vec![one.clone()],
        );
        let read = self.ward.store.read(move |view| {
            // A damaged entry holds up neither the start nor a question; its conversation tells of it.
            let last = |whose| (view.last_unread(&whose).ok().flatten(), whose);
            Ok((view.open_questions(of.as_ref())?, beds.into_iter().map(last).collect::<Vec<_>>()))
        });
        let (open, last) = read.await?;
        let (now, mut state) = (self.ward.now(), self.ward.state());
        for (written, whose) in last {
            state.messaging.set_unread(&whose, written);
        }
        state.messaging.load_questions(patient, open, now);
        Ok(())
    }

    /// Does a change and journals it in one commit; then the ward and the patient's program hear of it.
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
            ledger.note_all(&happened, now)?;
            Ok((done, happened))
        });
        let (done, happened) = changed.await?;
        if happened.is_empty() {
            return Ok(done);
        }
        if let Err(error) = self.load_conversations(Some(patient)).await {
            tracing::error!(%error, %patient, "what waits in a conversation could not be read");
        }
        // What the patient's program did itself is no news to it.
        let is_news = happened
            .iter()
            .any(|happening| !matches!(happening, JournalEvent::Consultation { by: None, .. }));
        happened.into_iter().for_each(|happening| self.ward.publish(happening));
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        if is_news {
            self.ward.state().sessions.roster().send(&ClientId::Patient(patient.clone()), Outbound::News);
            self.send_notice(patient).await;
        }
        Ok(done)
    }
}
