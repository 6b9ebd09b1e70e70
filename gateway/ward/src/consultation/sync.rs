//! Handles conversation requests from patient clients. Each reply depends only on the request and the store.

use std::{sync::Arc, time::Duration};

use crypto::identity::{SigningKey, VerifyingKey};
use gateway_model::{
    actor::Actor,
    journal::{ConsultationStep, JournalEvent},
};
use gateway_store::{
    ReadTx, StoreError, WriteTx,
    attachments::Upload,
    messages::{Message, ReadPositions},
};
use protocol::{
    consult::{
        Body, Chunk, Cursor, Entry, MAX_FILE, PAGE, Page, Parties, Private, Rejection, Reply, Request,
    },
    credential::GatewayIdentity,
    error::Fault,
    id::{MessageId, PatientId},
    pacing::SLOW_WINDOW,
    pairing::code::Selector,
    time::UnixMillis,
};

use super::{ConsultError, consultation_event};
use crate::services::MessagingService;

/// The period of the per-patient quotas below, which stop a client from filling the gateway's disk.
const DAY: Duration = Duration::from_secs(24 * 3_600);
const MAX_ENTRIES_PER_DAY: u32 = 500;
const MAX_BYTES_PER_DAY: u64 = 10 * MAX_FILE as u64;

type Computer = [u8; 32];

impl MessagingService<'_> {
    /// Handles a conversation request. `key` is the client's receipt key, and `gateway` holds the gateway keys that it
    /// has pinned.
    ///
    /// # Errors
    /// Fails if an entry is not signed for this conversation or the store is corrupt. Either ends the session.
    pub async fn consult(
        self,
        patient: PatientId,
        key: VerifyingKey,
        gateway: Arc<GatewayIdentity>,
        request: Request,
    ) -> Result<Reply, Fault> {
        let computer = key.to_bytes();
        let reply = match request {
            Request::Sync { cursor, read } => self.sync(patient, computer, gateway, cursor, read).await,
            Request::Post(entry) => {
                let verify = |gateway| {
                    let parties = Parties { gateway, patient: patient.clone(), computer: key.clone() };
                    entry.verify(&parties).or_else(|_| entry.verify_restored(&parties))
                };
                // Try older gateway keys too: the entry may have been signed before a key rotation.
                let entry = verify(gateway.alerts.verifying_key()).or_else(|fault| {
                    self.ward.keyring().verifiers().into_iter().find_map(|key| verify(key).ok()).ok_or(fault)
                })?;
                self.change_conversation(&patient, move |ledger, patient, now| {
                    post(ledger, patient, &entry, &computer, now)
                })
                .await
            }
            Request::Put(chunk) => self.put(patient, chunk).await,
            Request::Get(message, offset) => {
                self.ward.store.list(move |view| get(view, &patient, &computer, message, offset)).await
            }
        };
        reply.or_else(|error| if error.is_of_the_disk() { Ok(Reply::Busy) } else { Err(error.into()) })
    }

    /// Lets a phone that pairs with an open offer receive the patient's earlier conversation.
    ///
    /// # Errors
    /// [`ConsultError::NoInvitation`] unless the offer is open and for this patient's app.
    pub async fn allow_restore(
        self,
        patient: &PatientId,
        offer: Selector,
        by: &Actor,
    ) -> Result<(), ConsultError> {
        let event = consultation_event(patient, ConsultationStep::RestoreAllowed {}, Some(by));
        let (id, now) = (patient.clone(), self.ward.now().wall);
        let allowed = self.ward.commit_if_changed(now, move |ledger| {
            Ok(ledger.allow_restore(&id, offer, now)?.then_some(event))
        });
        allowed.await?.then_some(()).ok_or_else(|| ConsultError::NoInvitation(patient.clone()))
    }

    async fn sync(
        self,
        patient: PatientId,
        computer: Computer,
        gateway: Arc<GatewayIdentity>,
        cursor: Cursor,
        read: u64,
    ) -> Result<Reply, StoreError> {
        let (id, read) = (patient.clone(), read.min(cursor.number));
        let paged = self.ward.store.list(move |view| {
            let page = page(view, &id, &computer, &gateway.alerts, cursor)?;
            let marks = ReadPositions { computer: &computer, first: 1, delivered: cursor.number, read };
            Ok((!page.is_rewound && view.lacks_marks(&id, marks)?, page))
        });
        let (has_marks, page) = paged.await?;
        if has_marks {
            self.mark(&patient, computer.to_vec(), 1, cursor.number, read).await?;
        }
        Ok(Reply::Page(page))
    }

    /// Starting at message number `first`, marks messages up to `delivered` as delivered and up to `read` as read by
    /// the patient.
    pub(crate) async fn mark(
        self,
        patient: &PatientId,
        computer: Vec<u8>,
        first: u64,
        delivered: u64,
        read: u64,
    ) -> Result<(), StoreError> {
        let marked = self.change_conversation(patient, move |ledger, patient, now| {
            let [has, saw] =
                ledger.mark(patient, ReadPositions { computer: &computer, first, delivered, read }, now)?;
            let has = has.then_some(ConsultationStep::Delivered { last: delivered });
            let saw =
                saw.then_some(ConsultationStep::Read { first: (first > 1).then_some(first), last: read });
            Ok(((), has.into_iter().chain(saw).map(|step| consultation_event(patient, step, None)).collect()))
        });
        marked.await
    }

    async fn put(
        self,
        patient: PatientId,
        Chunk { message: id, offset, bytes }: Chunk,
    ) -> Result<Reply, StoreError> {
        // Validate the whole file before storing its last chunk. Do so off the writer thread, so that samples are not
        // delayed.
        let patient_id = patient.clone();
        let judged = self.ward.store.list(move |view| {
            let upload =
                active_upload(view, &patient_id, id)?.filter(|upload| upload.accepts(offset, bytes.0.len()));
            let last = upload.filter(|upload| (upload.size - upload.held) as usize == bytes.0.len());
            let Some((upload, message)) = last.zip(view.message_of_id(&patient_id, id)?) else {
                return Ok((bytes, None));
            };
            let mut whole = view.file_bytes(&upload, 0, MAX_FILE)?;
            whole.extend_from_slice(&bytes.0);
            let is_good = message.entry.content().attachment().is_some_and(|file| file.is(&whole));
            Ok((bytes, Some((message.cursor.number, is_good))))
        });
        let (Private(bytes), verdict) = judged.await?;
        let kept = self.change_conversation(&patient, move |ledger, patient, _| {
            let Some(upload) = active_upload(ledger, patient, id)? else {
                return Ok((Reply::NoFile(id), Vec::new()));
            };
            let is_last = upload.size.saturating_sub(offset) as usize == bytes.len();
            if !upload.accepts(offset, bytes.len()) || is_last && verdict.is_none() {
                return Ok((Reply::Stored(id, upload.held), Vec::new()));
            }
            let reply = match verdict {
                Some((_, false)) => {
                    ledger.give_up_file(&upload).map(|()| Reply::Rejected(id, Rejection::WRONG_FILE))?
                }
                _ => Reply::Stored(id, ledger.add_to_file(&upload, &bytes)?),
            };
            let came = verdict.map(|(message, is_good)| {
                consultation_event(patient, ConsultationStep::FileCame { message, is_good }, None)
            });
            Ok((reply, came.into_iter().collect()))
        });
        kept.await
    }
}

fn page(
    view: &ReadTx<'_>,
    patient: &PatientId,
    computer: &Computer,
    key: &SigningKey,
    cursor: Cursor,
) -> Result<Page, StoreError> {
    let is_rewound =
        view.message(patient, cursor.number)?.map(|message| message.cursor).unwrap_or_default() != cursor;
    let mut messages =
        view.messages_for(patient, computer, if is_rewound { 0 } else { cursor.number }, PAGE)?;
    let end = view.last_message(patient)?;
    // End the page once it fills a window, so that it does not hold up an alert on a slow link.
    let mut bytes = 0;
    let filled = messages.iter().position(|message| {
        bytes += message.entry.encode().len();
        bytes >= SLOW_WINDOW as usize
    });
    let last = filled.unwrap_or(PAGE as usize - 1);
    messages.truncate(last + 1);
    let cursor = messages.get(last).map_or(end, |last| last.cursor);
    // Re-sign the clinic's messages, and those of former clients, with the key that this computer has pinned.
    let signed = |Message { entry, cursor, computer: had, .. }: &Message| {
        if had.as_ref().is_some_and(|had| had != computer) {
            return (cursor.number, (&entry.restored(patient, key)).into());
        }
        let content = Some(entry.content()).filter(|content| !content.is_patients());
        let again = content.and_then(|content| content.clone().sign(&key.verifying_key(), patient, key).ok());
        (cursor.number, again.as_ref().unwrap_or(entry).into())
    };
    Ok(Page {
        is_rewound,
        entries: messages.iter().map(signed).collect(),
        cursor,
        has_more: cursor != end,
        read: view.first_unread(patient)?.map_or(end.number, |number| number - 1),
        lacks: view.incomplete_files(patient)?,
    })
}

/// Stores an entry sent by a patient client: either the patient's own, or a clinic entry that was lost when a backup
/// was restored.
fn post(
    ledger: &WriteTx<'_>,
    patient: &PatientId,
    entry: &Entry,
    computer: &Computer,
    now: UnixMillis,
) -> Result<(Reply, Vec<JournalEvent>), StoreError> {
    let content = entry.content();
    let rejected = |why| Ok((Reply::Rejected(content.id, why), Vec::new()));
    if let Some(known) = ledger.message_of_id(patient, content.id)? {
        return Ok((Reply::Posted(content.id, known.cursor.number), Vec::new()));
    }
    // The withdrawn message may be unknown, because the client never sends a message that is withdrawn while still
    // queued.
    let withdrawn = match content.body {
        Body::Withdrawal(of) => ledger.message_of_id(patient, of)?,
        Body::Text { .. } | Body::EmergencyAccess(_) => None,
    };
    if content.is_patients() {
        if withdrawn.as_ref().is_some_and(|message| !message.entry.content().is_patients()) {
            return rejected(Rejection::NOT_OWN);
        }
        let stands = |message: &Message| {
            message.withdrawn.is_none() && matches!(message.entry.content().body, Body::Text { .. })
        };
        let since = UnixMillis(now.0.saturating_sub((UnixMillis(0) + DAY).0));
        let (entries, bytes) = ledger.sent_by_patient(patient, since, MAX_ENTRIES_PER_DAY)?;
        let size = content.attachment().map_or(0, |file| file.size().into());
        if (entries >= MAX_ENTRIES_PER_DAY || bytes + size > MAX_BYTES_PER_DAY)
            && !withdrawn.as_ref().is_some_and(stands)
        {
            return rejected(Rejection::TOO_MUCH);
        }
    }
    let message = ledger.add_message(patient, entry, Some(computer), now)?;
    let step = match content.body {
        _ if !content.is_patients() => ConsultationStep::Recovered { message },
        Body::Withdrawal(_) => {
            ConsultationStep::Withdrawn { message: withdrawn.map_or(message, |it| it.cursor.number) }
        }
        Body::Text { .. } | Body::EmergencyAccess(_) => ConsultationStep::Written { message },
    };
    Ok((Reply::Posted(content.id, message), vec![consultation_event(patient, step, None)]))
}

/// Returns the upload for a sent message, excluding drafts and abandoned uploads.
fn active_upload(
    view: &ReadTx<'_>,
    patient: &PatientId,
    id: MessageId,
) -> Result<Option<Upload>, StoreError> {
    Ok(view.upload(patient, id)?.filter(|upload| !upload.is_draft && !upload.is_given_up))
}

fn get(
    view: &ReadTx<'_>,
    patient: &PatientId,
    computer: &Computer,
    id: MessageId,
    offset: u32,
) -> Result<Reply, StoreError> {
    let restores = view.restores_conversation(patient)?;
    let is_theirs = view.message_of_id(patient, id)?.is_some_and(|message| {
        message.withdrawn.is_none() && (restores || message.computer.is_none_or(|had| had == computer))
    });
    Ok(match active_upload(view, patient, id)?.filter(|upload| is_theirs && upload.is_complete()) {
        Some(upload) => {
            Reply::Chunk(Chunk { message: id, offset, bytes: Private(view.file_bytes(&upload, offset, 1)?) })
        }
        None => Reply::NoFile(id),
    })
}
