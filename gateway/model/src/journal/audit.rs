//! Journal events about reads of patient data and about the journal itself.

use protocol::id::PatientId;
use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// The kind of patient data that a user viewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ViewedData {
    /// Name, room, birth date, notes.
    Details,
    /// Stored vitals, as numbers or as a chart.
    Vitals,
    /// Alarms, with their ECG.
    Alarms,
    /// The emergency alerts and announcements sent to the patient, with receipts.
    Alerts,
    /// The early warning score, with observations.
    Score,
    /// The patient's alarm limits.
    Limits,
    /// The patient's section of a shift handover.
    Handover,
    /// An overview of all beds to which the user has access.
    Ward,
    /// The stream of all patients' samples.
    Samples,
    /// The whole journal, as for an audit export.
    Journal,
}

/// An event that concerns the journal itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum AuditStep {
    /// Journal rows were archived to a file and deleted from the database.
    Archived {
        /// The first archived row.
        first: u64,
        /// The last archived row.
        last: u64,
        /// Who archived the rows.
        by: Actor,
    },
    /// A patient client presented a Merkle tree head that this gateway signed, but that contradicts its journal.
    Disputed {
        /// The patient whose client presented the tree head.
        patient: PatientId,
        /// The number of rows that the tree head covers.
        rows: u64,
        /// When the tree head was signed, in RFC 3339.
        signed: String,
        /// Whether the gateway has been restored since signing, which would explain the mismatch.
        restored: bool,
    },
    /// An erasure removed the content of earlier rows. Verification accepts only the redactions listed in such rows.
    Redacted {
        /// The numbers of the redacted rows; at most 200.
        rows: Vec<u64>,
    },
}
