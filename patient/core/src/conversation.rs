//! What a conversation needs beside [`Thread`]: checking drafts, withdrawing messages, and abandoning downloads.

use alloc::collections::{BTreeMap, BTreeSet};

use protocol::{
    consult::{Author, Body, MAX_TEXT, Record, Status, Thread},
    id::MessageId,
};

/// The number of corrupt downloads of an attachment after which it is abandoned until the next start.
const TRIES: u8 = 3;

/// Why a message cannot be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DraftError {
    /// It has neither text nor an attachment.
    Empty,
    /// Its text is longer than [`MAX_TEXT`].
    TooLong,
}

/// Checks a message before its attachment is read.
///
/// # Errors
/// [`DraftError`].
pub fn check_draft(text: &str, has_attachment: bool) -> Result<(), DraftError> {
    if text.len() > MAX_TEXT {
        Err(DraftError::TooLong)
    } else if text.trim().is_empty() && !has_attachment {
        Err(DraftError::Empty)
    } else {
        Ok(())
    }
}

/// The patient has written no message with this ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotOwnMessage;

/// Returns the entry that withdraws one of the patient's messages, or `None` if it is already withdrawn.
///
/// # Errors
/// [`NotOwnMessage`].
pub fn withdrawal(thread: &Thread, id: MessageId) -> Result<Option<Body>, NotOwnMessage> {
    let line = thread.lines().rfind(|line| line.id == id && *line.author == Author::Patient);
    Ok((line.ok_or(NotOwnMessage)?.status != Status::Withdrawn).then_some(Body::Withdrawal(id)))
}

/// Finds the stored records of withdrawn messages, which the shell must delete. A message is identified by its ID and by
/// whether the patient wrote it.
#[derive(Debug, Default)]
pub struct Withdrawals {
    stored: BTreeSet<(MessageId, bool)>,
    withdrawn: BTreeSet<(MessageId, bool)>,
}

impl Withdrawals {
    /// Takes note of a stored record.
    pub fn add(&mut self, record: &Record) {
        let Some(entry) = record.entry() else { return };
        let content = entry.content();
        match content.body {
            Body::Text { .. } => self.stored.insert((content.id, content.is_patients())),
            Body::Withdrawal(of) => self.withdrawn.insert((of, content.is_patients())),
            Body::EmergencyAccess(_) => false,
        };
    }

    /// Whether any withdrawn message is still stored.
    #[must_use]
    pub fn is_due(&self) -> bool {
        !self.stored.is_disjoint(&self.withdrawn)
    }

    /// Whether this record holds a withdrawn message.
    #[must_use]
    pub fn covers(&self, record: &Record) -> bool {
        record.entry().is_some_and(|entry| {
            let message = (entry.content().id, entry.content().is_patients());
            self.stored.contains(&message) && self.withdrawn.contains(&message)
        })
    }

    /// Records that the shell has deleted every withdrawn message.
    pub fn mark_deleted(&mut self) {
        self.stored.retain(|message| !self.withdrawn.contains(message));
    }
}

/// Counts the corrupt downloads of each message's attachment.
#[derive(Debug, Default)]
pub struct DamagedDownloads(BTreeMap<MessageId, u8>);

impl DamagedDownloads {
    /// Counts one, and returns whether the download is now abandoned.
    pub fn record(&mut self, id: MessageId, thread: &mut Thread) -> bool {
        let tries = self.0.entry(id).or_default();
        *tries = tries.saturating_add(1);
        if self.is_abandoned(id) {
            // Mark the file as complete so that synchronisation moves on to other files.
            thread.holds(id, u32::MAX);
        }
        self.is_abandoned(id)
    }

    /// Whether the attachment must be shown as not received, although the thread counts it as complete.
    #[must_use]
    pub fn is_abandoned(&self, id: MessageId) -> bool {
        self.0.get(&id).is_some_and(|tries| *tries >= TRIES)
    }
}
