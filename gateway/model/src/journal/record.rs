//! Journal events about record entries. They hold no clinical text.

use serde::{Deserialize, Serialize};

/// What was added to a patient's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
#[non_exhaustive]
pub enum RecordStep {
    /// A note was added.
    Note {},
    /// The record was linked to another one of the same person.
    Link {},
    /// A device's readings were marked as entered in error.
    WrongPatient {
        /// The device's UUID.
        device: String,
        /// The start of the readings, in RFC 3339.
        since: String,
        /// The end of the readings, in RFC 3339.
        until: String,
        /// Whether samples that arrived in the period count whatever their own time.
        whole: bool,
    },
    /// A wrong-patient mark was withdrawn.
    ReadingsRestored {
        /// The device's UUID.
        device: String,
        /// The start of the withdrawn mark, in RFC 3339.
        since: String,
    },
    /// A note or link was withdrawn.
    Withdrawn {},
}

impl RecordStep {
    pub(crate) fn describe(&self, entry: u64) -> String {
        match self {
            Self::Note {} => "added a note".into(),
            Self::Link {} => "linked another record of the same person".into(),
            Self::WrongPatient { since, .. } => {
                format!("marked a device's readings since {since} as entered in error: wrong patient")
            }
            Self::ReadingsRestored { since, .. } => format!("restored a device's readings since {since}"),
            Self::Withdrawn {} => format!("withdrew record entry {entry}"),
        }
    }
}
