//! What the journal has of who read what, and of itself.

use protocol::id::PatientId;
use serde::{Deserialize, Serialize};

use crate::{actor::By, text::Tone};

/// What somebody was shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shown {
    /// Name, room, birth date, notes.
    Details,
    /// Stored vitals, as numbers or as a chart.
    Vitals,
    /// Alarms, with their ECG.
    Alarms,
    /// Emergencies and announcements that were sent to them, with their receipts.
    Alerts,
    /// The early warning score, with observations.
    Score,
    /// Limits of alarms.
    Limits,
    /// Their part of a handover.
    Handover,
    /// Of no one patient: a list or screen of all beds that the person may see.
    Ward,
    /// Of no one patient: the stream of all samples.
    Samples,
}

impl Shown {
    pub(crate) fn sentence(self, patient: Option<&PatientId>, by: &By) -> (Tone, String) {
        let what = match self {
            Self::Details => "details",
            Self::Vitals => "vitals",
            Self::Alarms => "alarms",
            Self::Alerts => "alerts",
            Self::Score => "score",
            Self::Limits => "limits",
            Self::Handover => "handover",
            Self::Ward => "overview of the ward",
            Self::Samples => "stream of all samples",
        };
        let whose = patient.map_or_else(String::new, |patient| format!(" of {patient}"));
        (Tone::Plain, format!("{by} read the {what}{whose}"))
    }
}

/// What becomes of the journal itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum AuditStep {
    /// Rows are in a file, and leave the disk.
    Archived {
        /// From this one.
        first: u64,
        /// Up to this one.
        last: u64,
        /// By whom.
        by: By,
    },
    /// A patient's computer has shown a head that this gateway has signed, and that is not in its history.
    Disputed {
        /// Whose.
        patient: PatientId,
        /// The head's size.
        rows: u64,
        /// When it was signed, RFC 3339.
        signed: String,
        /// Whether the gateway was restored since.
        restored: bool,
    },
}

impl AuditStep {
    pub(crate) fn sentence(&self) -> (Tone, String) {
        match self {
            Self::Archived { first, last, by } => (
                Tone::Plain,
                format!("rows {first} to {last} of the journal left the disk for a file, by {by}"),
            ),
            Self::Disputed { patient, rows, restored: true, .. } => (
                Tone::Plain,
                format!("{patient}'s computer knew the journal up to row {rows}; the backup lacked its end"),
            ),
            Self::Disputed { patient, rows, signed, .. } => (
                Tone::Severe,
                format!(
                    "THE JOURNAL WAS REWRITTEN: {patient}'s computer proves that its first {rows} rows were others at {signed}"
                ),
            ),
        }
    }
}
