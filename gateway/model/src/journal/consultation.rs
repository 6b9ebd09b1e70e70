//! What the journal has of conversations, and of who may see whom: numbers of messages, never their words.

use protocol::id::PatientId;
use serde::{Deserialize, Serialize};

use crate::{actor::By, text::Tone};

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

impl ConsultationStep {
    pub(crate) fn sentence(&self, patient: &PatientId, by: Option<&By>) -> (Tone, String) {
        let who = by.map_or_else(|| patient.to_string(), ToString::to_string);
        let of = by.map_or_else(String::new, |_| format!(" of {patient}'s conversation"));
        let said = match *self {
            Self::Written { message } if by.is_some() => {
                format!("{who} wrote message {message} to {patient}")
            }
            Self::Written { message } => format!("{who} wrote message {message} to the clinic"),
            Self::Withdrawn { message } => format!("{who} withdrew message {message}{of}"),
            Self::Recovered { message } => {
                format!("message {message}, which the backup lacked, is back from {who}'s computer")
            }
            Self::Notified { message } => {
                format!("message {message} tells {patient} of the emergency access of {who}")
            }
            Self::Delivered { last } => format!("{who}'s computer has the messages up to {last}"),
            Self::Read { first: None, last } => format!("{who} has read the messages up to {last}"),
            Self::Read { first: Some(first), last } if first == last => {
                format!("{who} read message {last}{of}")
            }
            Self::Read { first: Some(first), last } => format!("{who} read messages {first} to {last}{of}"),
            Self::FileCame { message, is_good: true } => {
                format!("the file of {who}'s message {message} is here")
            }
            Self::FileCame { message, is_good: false } => {
                return (
                    Tone::Warning,
                    format!(
                        "the file of {who}'s message {message} is not what it was said to be, and was deleted"
                    ),
                );
            }
            Self::FileOpened { message } => format!("{who} opened the file of message {message}{of}"),
            Self::NeedsNoAnswer {} => format!("what {patient} wrote needs no answer, says {who}"),
        };
        (Tone::Plain, said)
    }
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

impl AccessStep {
    pub(crate) fn sentence(&self, patient: &PatientId, by: &By) -> (Tone, String) {
        match self {
            Self::Granted { who } => (Tone::Plain, format!("{who} has access to {patient}, by {by}")),
            Self::Revoked { who } => {
                (Tone::Plain, format!("{who} has no access to {patient} any more, by {by}"))
            }
            Self::Opened {} => (Tone::Plain, format!("{patient} is the whole ward's patient again, by {by}")),
            Self::Emergency { reason, .. } => {
                (Tone::Warning, format!("{by} took EMERGENCY ACCESS to {patient}: {reason}"))
            }
            Self::Refused { verb } => {
                let wanted = match verb.as_str() {
                    "messages" => "read the messages of",
                    "attachment" => "open a file of",
                    "grant_access" | "revoke_access" | "open_access" => "change who has access to",
                    "emergency_access" => "take emergency access to",
                    "export" | "export_more" => "export the record of",
                    "erase" => "erase",
                    _ => "write in the conversation of",
                };
                (Tone::Warning, format!("{by} may not {wanted} {patient}, and tried to"))
            }
        }
    }
}
