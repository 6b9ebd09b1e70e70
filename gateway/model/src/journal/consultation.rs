//! Journal events about conversations and access to patients. They contain message numbers, never message content.

use serde::{Deserialize, Serialize};

/// An event in a conversation. `message`, `first` and `last` are message numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ConsultationStep {
    /// A message was written.
    Written {
        /// The message number.
        message: u64,
    },
    /// A message was withdrawn.
    Withdrawn {
        /// The message number.
        message: u64,
    },
    /// A staff message that was missing from a restored backup was recovered from the patient client.
    Recovered {
        /// The message's new number.
        message: u64,
    },
    /// A notice of emergency access was added to the conversation.
    Notified {
        /// The notice's message number.
        message: u64,
    },
    /// Messages were delivered to the patient client.
    Delivered {
        /// The last delivered message.
        last: u64,
    },
    /// Messages were read.
    Read {
        /// The first message read; absent if the patient read all of their unread messages.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        first: Option<u64>,
        /// The last message read.
        last: u64,
    },
    /// An attachment was received in full.
    FileCame {
        /// The message that the attachment belongs to.
        message: u64,
        /// Whether the file matches its description in the message. If not, it was deleted.
        is_good: bool,
    },
    /// An attachment was opened.
    FileOpened {
        /// The message that the attachment belongs to.
        message: u64,
    },
    /// The patient's messages were marked as needing no reply.
    NeedsNoAnswer {},
    /// A staff member allowed an invited phone to receive the earlier conversation.
    RestoreAllowed {},
}

/// A change or denial of access to a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum AccessStep {
    /// Access to the patient was granted.
    Granted {
        /// The staff member or token that gained access.
        who: String,
    },
    /// Access to the patient was revoked.
    Revoked {
        /// The staff member or token that lost access.
        who: String,
    },
    /// All ward staff have access to the patient again.
    Opened {},
    /// A staff member used emergency access.
    Emergency {
        /// The reason that the staff member gave.
        reason: String,
        /// When the emergency access expires, in RFC 3339.
        until: String,
    },
    /// A request concerning the patient's conversation, record or care team was denied.
    Refused {
        /// The denied operation, such as `messages` or `grant_access`.
        verb: String,
    },
}
