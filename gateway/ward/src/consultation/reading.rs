//! Lets staff read conversations. Each read is logged in the journal before the content is returned.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    actor::Actor,
    arguments::ATTACHMENT_CHUNK_BYTES,
    event::rfc3339,
    journal::ConsultationStep,
    view::{AttachmentView, Computer, ConversationView, MessageKind, MessageState, MessageView, PieceView},
};
use gateway_store::{
    ReadTx, StoreError,
    attachments::Upload,
    messages::{Message, NOTICE},
};
use host::text::sanitise_line;
use protocol::{
    consult::{Attachment, Author, Body, Content},
    id::PatientId,
};

use super::{ConsultError, consultation_event};
use crate::{pairing::PeopleError, services::MessagingService};

/// Maximum number of messages returned per request.
const MAX_MESSAGES: u32 = 200;
/// A message that arrives with more than this delay also shows when it was written.
const LATE_MESSAGE_DELAY: Duration = Duration::from_secs(300);

impl MessagingService<'_> {
    /// Returns summaries of these patients' conversations: the oldest unanswered questions first, then the most
    /// recently active.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn conversations(self, patients: Vec<PatientId>) -> Result<Vec<ConversationView>, StoreError> {
        let read = self.ward.store.list(move |view| {
            let with_id = |patient: PatientId| Ok((conversation_summary(view, &patient)?, patient));
            patients.into_iter().map(with_id).collect::<Result<Vec<_>, StoreError>>()
        });
        let begun = read.await?.into_iter().filter(|(heading, _)| heading.last.is_some());
        let mut all: Vec<_> =
            begun.map(|(heading, patient)| self.with_live_state(heading, &patient)).collect();
        all.sort_by_key(|one| {
            (one.question_since.is_none(), one.question_since.clone(), std::cmp::Reverse(one.last.clone()))
        });
        Ok(all)
    }

    /// Returns all admitted patients, and the discharged patients who have an unanswered question.
    pub fn correspondents(self) -> Vec<PatientId> {
        let state = self.ward.state();
        let left = state.messaging.waiting().filter(|patient| !state.directory.contains(patient));
        state.directory.people().keys().chain(left).cloned().collect()
    }

    fn with_live_state(self, heading: ConversationView, patient: &PatientId) -> ConversationView {
        let state = self.ward.state();
        let question_since = state.messaging.waits_since(patient).map(rfc3339);
        ConversationView { computer: state.context().computer(patient), question_since, ..heading }
    }

    /// Returns a conversation's latest messages, or those before number `before`, and marks them as read.
    ///
    /// # Errors
    /// [`ConsultError::People`].
    pub async fn messages(
        self,
        patient: &PatientId,
        last: u32,
        before: Option<u64>,
        by: &Actor,
    ) -> Result<ConversationView, ConsultError> {
        let (id, computer) = (patient.clone(), self.ward.state().context().computer(patient));
        let read = self.ward.store.list(move |view| {
            let messages = view.messages_before(&id, before.unwrap_or(u64::MAX), last.min(MAX_MESSAGES))?;
            let ends = messages.last().zip(messages.first());
            let range = ends.map(|(first, last)| [first, last].map(|one| one.cursor.number));
            Ok((view.person(&id)?.is_some(), range))
        });
        let (is_known, range) = read.await?;
        if !is_known {
            return Err(PeopleError::NoPatient(patient.clone()).into());
        }
        if let Some(range @ [first, last]) = range {
            self.log_read(patient, ConsultationStep::Read { first: Some(first), last }, Some(range), by)
                .await?;
            self.ward.state().messaging.mark_seen(by, patient, last);
        }
        let ([first, last], id) = (range.unwrap_or([1, 0]), patient.clone());
        let read = self.ward.store.list(move |view| {
            let messages =
                view.messages_before(&id, last + 1, u32::try_from(last + 1 - first).unwrap_or(MAX_MESSAGES))?;
            let views = messages.iter().rev().map(|message| message_view(view, &id, message, computer));
            let messages = views.filter_map(Result::transpose).collect::<Result<_, _>>()?;
            Ok(ConversationView {
                messages,
                before: (first > 1).then_some(first),
                ..conversation_summary(view, &id)?
            })
        });
        Ok(self.with_live_state(read.await?, patient))
    }

    pub(super) async fn message_view(
        self,
        patient: &PatientId,
        number: u64,
    ) -> Result<MessageView, ConsultError> {
        let (id, computer) = (patient.clone(), self.ward.state().context().computer(patient));
        let read = self.ward.store.read(move |view| {
            view.message(&id, number)?.map_or(Ok(None), |message| message_view(view, &id, &message, computer))
        });
        read.await?.ok_or_else(|| ConsultError::NoMessage(patient.clone(), number))
    }

    /// Returns one chunk of a message's attachment and logs the access.
    ///
    /// # Errors
    /// See [`ConsultError`] for the possible causes.
    pub async fn attachment(
        self,
        patient: &PatientId,
        number: u64,
        offset: u32,
        by: &Actor,
    ) -> Result<PieceView, ConsultError> {
        let id = patient.clone();
        let read = self.ward.store.list(move |view| {
            let message = view.message(&id, number)?.filter(|message| message.withdrawn.is_none());
            let Some(message) = message else { return Ok(None) };
            let content = message.entry.content();
            let upload = view.upload(&id, content.id)?.filter(Upload::is_complete);
            let Some((file, upload)) = content.attachment().zip(upload) else { return Ok(None) };
            let data = STANDARD.encode(view.file_bytes(&upload, offset, ATTACHMENT_CHUNK_BYTES)?);
            Ok(Some(PieceView { of: attachment_view(file, Some(upload)), data }))
        });
        let piece = read.await?.ok_or_else(|| ConsultError::NoFile(patient.clone(), number))?;
        self.log_read(patient, ConsultationStep::FileOpened { message: number }, None, by).await?;
        Ok(piece)
    }

    /// Logs a read in the journal and marks the messages in `read` as read. A full disk must not keep a doctor from
    /// reading: the event is then written later, and the messages stay unread.
    async fn log_read(
        self,
        patient: &PatientId,
        step: ConsultationStep,
        read: Option<[u64; 2]>,
        by: &Actor,
    ) -> Result<(), StoreError> {
        let (event, now) = (consultation_event(patient, step, Some(by)), self.ward.now().mono);
        if self.ward.state().messaging.was_just_shown(&event, now) {
            return Ok(());
        }
        let (noted, who) = (event.clone(), by.to_string());
        let marked = self.change_conversation(patient, move |ledger, patient, now| {
            read.map(|range| ledger.mark_read(patient, range, &who, now)).transpose()?;
            Ok(((), vec![noted]))
        });
        match marked.await {
            Err(error) if error.is_of_the_disk() => self.ward.log_event(event.clone()),
            marked => marked?,
        }
        self.ward.state().messaging.record_shown(event, now);
        Ok(())
    }
}

/// Reads a conversation's summary, without its messages.
fn conversation_summary(view: &ReadTx<'_>, patient: &PatientId) -> Result<ConversationView, StoreError> {
    Ok(ConversationView {
        patient: patient.to_string(),
        name: view.person(patient)?.and_then(|person| person.details.name),
        computer: Computer::None,
        last: view.messages_before(patient, u64::MAX, 1)?.first().map(|last| rfc3339(last.time)),
        unread: view.unread_messages(patient, true)?.len(),
        question_since: None,
        messages: Vec::new(),
        before: None,
    })
}

/// Builds the view of a message. Returns `None` for an entry that only withdraws another message.
pub(crate) fn message_view(
    view: &ReadTx<'_>,
    patient: &PatientId,
    message: &Message,
    computer: Computer,
) -> Result<Option<MessageView>, StoreError> {
    let Content { id, time: written, author, body } = message.entry.content();
    let (kind, text, file) = match body {
        Body::Text { text, attachment } => (MessageKind::Text, text, attachment.as_ref()),
        Body::EmergencyAccess(reason) => (MessageKind::EmergencyAccess, reason, None),
        Body::Withdrawal(_) => return Ok(None),
    };
    let (state, since) = match (message.withdrawn, message.read, message.delivered) {
        (Some(since), ..) => (MessageState::Withdrawn, since),
        (_, Some(since), _) => (MessageState::Read, since),
        (.., Some(since)) => (MessageState::Delivered, since),
        _ => (MessageState::Waiting, message.time),
    };
    let stands = message.withdrawn.is_none();
    let file = file
        .filter(|_| stands)
        .map(|file| Ok::<_, StoreError>(attachment_view(file, view.upload(patient, *id)?)));
    Ok(Some(MessageView {
        number: message.cursor.number,
        id: id.to_string(),
        time: rfc3339(message.time),
        written: (message.time.since(*written) > LATE_MESSAGE_DELAY).then(|| rfc3339(*written)),
        by: match author {
            Author::Patient => None,
            Author::Staff(name) => Some(name.clone()),
        },
        kind,
        text: stands.then(|| text.lines().map(sanitise_line).collect::<Vec<_>>().join("\n")),
        attachment: file.transpose()?,
        state,
        state_since: rfc3339(since),
        read_by: message.read_by.clone(),
        as_notice: message.computer.as_deref() == Some(NOTICE)
            || state == MessageState::Waiting && computer == Computer::CannotAnswer,
        waits: message.waits && stands,
    }))
}

fn attachment_view(file: &Attachment, upload: Option<Upload>) -> AttachmentView {
    let received = upload.filter(|upload| !upload.is_given_up).map(|upload| upload.held);
    AttachmentView { name: file.file_name(), kind: file.kind(), size: file.size(), received }
}
