//! What the journal has of who read what, and of itself.

use protocol::id::PatientId;
use serde::{Deserialize, Serialize};

use crate::actor::Actor;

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
        by: Actor,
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
