//! What the journal has of conversations, and of who may see whom: numbers of messages, never their words.

use serde::{Deserialize, Serialize};

/// What becomes of a conversation. `message`, `first` and `last` are numbers of its messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ConsultationStep {
    /// Somebody has written.
    Written {
        /// Which.
        message: u64,
    },
    /// Its author has taken one back.
    Withdrawn {
        /// Which.
        message: u64,
    },
    /// One of the clinic that a backup lacked has come back from the patient's computer.
    Recovered {
        /// Which it is now.
        message: u64,
    },
    /// The word of an emergency access is in it.
    Notified {
        /// Which.
        message: u64,
    },
    /// They are on the patient's computer.
    Delivered {
        /// Up to this one.
        last: u64,
    },
    /// Somebody was shown them.
    Read {
        /// From this one; absent: all that the patient had not read.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        first: Option<u64>,
        /// Up to this one.
        last: u64,
    },
    /// All of a file has come.
    FileCame {
        /// Whose.
        message: u64,
        /// Whether it is what its message says; if not, it was deleted.
        is_good: bool,
    },
    /// Somebody was given a file.
    FileOpened {
        /// Whose.
        message: u64,
    },
    /// What the patient has written needs no answer.
    NeedsNoAnswer {},
}

/// What becomes of who may see a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum AccessStep {
    /// Somebody was given the patient.
    Granted {
        /// Who.
        who: String,
    },
    /// They have them no more.
    Revoked {
        /// Who.
        who: String,
    },
    /// The patient is the whole ward's again.
    Opened {},
    /// Somebody has taken access in an emergency.
    Emergency {
        /// Why.
        reason: String,
        /// Until when, RFC 3339.
        until: String,
    },
    /// Somebody asked for something of the conversation, or to change who has access, and may not.
    Refused {
        /// The request, such as `messages` or `grant_access`.
        verb: String,
    },
}
