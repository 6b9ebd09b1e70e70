//! Sends and withdraws staff messages to patients.

use std::time::Duration;

use gateway_model::{
    actor::{Actor, Role},
    journal::{ConsultationStep, JournalEvent},
    view::{Computer, MessageState, MessageView},
};
use gateway_store::StoreError;
use host::entropy::random_bytes;
use protocol::{
    consult::{Attachment, Author, Body, Content, Entry, MAX_FILE},
    id::{MessageId, PatientId},
};

use super::{ConsultError, consultation_event};
use crate::{pairing::PeopleError, services::MessagingService};

/// The author shown to the patient. Only staff members are named, because a system account name would mean nothing to a
/// patient.
fn author(by: &Actor) -> Author {
    Author::Staff(if by.is_member() { by.to_string() } else { String::new() })
}

impl MessagingService<'_> {
    pub(crate) fn sign(
        self,
        patient: &PatientId,
        id: MessageId,
        body: Body,
        by: &Actor,
    ) -> Result<Entry, ConsultError> {
        let (content, keyring) =
            (Content { id, time: self.ward.now().wall, author: author(by), body }, self.ward.keyring());
        let key = keyring.alert_key();
        content.sign(&key.verifying_key(), patient, key).map_err(|_| ConsultError::Text)
    }

    async fn require_admitted(self, patient: &PatientId) -> Result<(), ConsultError> {
        let is_here = self.ward.admissions().stored(patient).await?.discharged.is_none();
        if is_here { Ok(()) } else { Err(PeopleError::NoPatient(patient.clone()).into()) }
    }

    /// Appends a chunk to the attachment of an unsent message, if `offset` is the next expected position. Returns the
    /// number of bytes stored so far.
    ///
    /// # Errors
    /// See [`ConsultError`] for the possible causes.
    pub async fn attach(
        self,
        patient: &PatientId,
        id: MessageId,
        size: u64,
        offset: u32,
        piece: Vec<u8>,
    ) -> Result<u32, ConsultError> {
        let size = Attachment::size_of(size)?;
        self.require_admitted(patient).await?;
        let held = self.change_conversation(patient, move |ledger, patient, now| {
            ledger.expect_file(patient, id, size, Some(now))?;
            let draft = ledger.upload(patient, id)?.filter(|draft| draft.is_draft && draft.size == size);
            let held = match draft {
                Some(draft) if draft.accepts(offset, piece.len()) => {
                    Some(ledger.add_to_file(&draft, &piece)?)
                }
                // The sender is repeating a chunk because the reply was lost.
                Some(draft) if !draft.is_given_up && (offset != draft.held || piece.is_empty()) => {
                    Some(draft.held)
                }
                _ => None,
            };
            Ok((held, Vec::new()))
        });
        match held.await {
            Err(StoreError::Reserved) => Err(ConsultError::NoRoom),
            held => held?.ok_or(ConsultError::Upload),
        }
    }

    /// Sends a message to a patient and returns its number. An offline patient receives it on reconnecting. `file`
    /// names the attachment uploaded under the same id.
    ///
    /// # Errors
    /// Returns [`ConsultError`] if nothing was sent.
    pub async fn send_message(
        self,
        patient: &PatientId,
        id: MessageId,
        text: &str,
        file: Option<String>,
        by: &Actor,
    ) -> Result<u64, ConsultError> {
        self.require_admitted(patient).await?;
        let attachment = match file {
            Some(name) => Some(self.attached(patient.clone(), id, name).await?),
            None => None,
        };
        let entry = self.sign(patient, id, Body::Text { text: text.trim().into(), attachment }, by)?;
        let (seen, by) = (self.ward.state().messaging.seen_by(by, patient), by.clone());
        let sent = self.change_conversation(patient, move |ledger, patient, now| {
            if let Some(known) = ledger.message_of_id(patient, id)? {
                let (original, again) = (known.entry.content(), entry.content());
                let is_same = (&original.author, &original.body) == (&again.author, &again.body);
                return Ok((is_same.then_some(known.cursor.number), Vec::new()));
            }
            let message = ledger.add_message(patient, &entry, None, now)?;
            ledger.mark_answered(patient, message, seen)?;
            Ok((
                Some(message),
                vec![consultation_event(patient, ConsultationStep::Written { message }, Some(&by))],
            ))
        });
        sent.await?.ok_or(ConsultError::Id)
    }

    async fn attached(
        self,
        patient: PatientId,
        id: MessageId,
        name: String,
    ) -> Result<Attachment, ConsultError> {
        let read = self.ward.store.list(move |view| {
            let upload = view.upload(&patient, id)?.filter(|upload| upload.is_complete());
            let Some(upload) = upload else { return Ok(None) };
            Ok(Some(Attachment::of(&name, &view.file_bytes(&upload, 0, MAX_FILE)?)))
        });
        Ok(read.await?.ok_or(ConsultError::Upload)??)
    }

    /// Waits up to `wait` for a message to reach the patient's computer, then returns the message. Returns immediately
    /// if the computer is offline.
    ///
    /// # Errors
    /// See [`ConsultError`] for the possible causes.
    pub async fn await_delivery(
        self,
        patient: &PatientId,
        number: u64,
        wait: Duration,
    ) -> Result<MessageView, ConsultError> {
        let delivered = self.ward.next_journal_event(|event| {
            matches!(event, JournalEvent::Consultation { patient: whose, step: ConsultationStep::Delivered { last }, .. }
                if whose == patient && *last >= number)
        });
        let message = self.message_view(patient, number).await?;
        let computer = self.ward.state().context().computer(patient);
        let is_there = matches!(computer, Computer::Connected | Computer::CannotAnswer);
        if message.state != MessageState::Waiting || !is_there {
            return Ok(message);
        }
        tokio::time::timeout(wait, delivered).await.ok();
        self.message_view(patient, number).await
    }

    /// Withdraws a staff message. Staff and the patient then see only that a message was withdrawn. Doctors and the
    /// owner may also withdraw a colleague's message.
    ///
    /// # Errors
    /// See [`ConsultError`] for the possible causes.
    pub async fn withdraw(
        self,
        patient: &PatientId,
        number: u64,
        by: &Actor,
    ) -> Result<MessageView, ConsultError> {
        let patient_id = patient.clone();
        let message = self.ward.store.read(move |view| view.message(&patient_id, number)).await?;
        let message = message.ok_or_else(|| ConsultError::NoMessage(patient.clone(), number))?;
        let Content { id, author: wrote, body, .. } = message.entry.content();
        let is_responsible = matches!(by.role(), Role::Doctor | Role::Owner) && *wrote != Author::Patient;
        if !(*wrote == author(by) || is_responsible) || !matches!(body, Body::Text { .. }) {
            return Err(ConsultError::NotOwn(number));
        }
        let entry = self.sign(patient, MessageId::from_bytes(random_bytes()), Body::Withdrawal(*id), by)?;
        let event = consultation_event(patient, ConsultationStep::Withdrawn { message: number }, Some(by));
        let withdrawn = self.change_conversation(patient, move |ledger, patient, now| {
            if ledger.message(patient, number)?.is_some_and(|message| message.withdrawn.is_some()) {
                return Ok(((), Vec::new()));
            }
            ledger.add_message(patient, &entry, None, now)?;
            Ok(((), vec![event]))
        });
        withdrawn.await?;
        self.message_view(patient, number).await
    }

    /// Marks the patient's messages that the caller has read as needing no answer. Returns how many were marked.
    ///
    /// # Errors
    /// See [`ConsultError`] for the possible causes.
    pub async fn needs_no_answer(self, patient: &PatientId, by: &Actor) -> Result<usize, ConsultError> {
        let (seen, by) = (self.ward.state().messaging.seen_by(by, patient), by.clone());
        let settled = self.change_conversation(patient, move |ledger, patient, _| {
            let count = ledger.mark_answered(patient, 0, seen)?;
            let happened = (count > 0)
                .then(|| consultation_event(patient, ConsultationStep::NeedsNoAnswer {}, Some(&by)));
            Ok((count, happened.into_iter().collect()))
        });
        match settled.await? {
            0 if self.ward.state().messaging.waits_since(patient).is_some() => {
                Err(ConsultError::Unread(patient.clone()))
            }
            count => Ok(count),
        }
    }
}
