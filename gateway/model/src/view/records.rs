//! Responses about stored records: the audit trail, erasure, exports and FHIR searches.

use audit::{Head, bytes};
use protocol::{id::PatientId, time::UnixMillis};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::EntryView;

/// A head, and what else is needed to begin to check or to export.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct HeadView {
    /// Signed now.
    #[schema(value_type = Object)]
    pub head: Head,
    /// The public key that has signed it.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub key: [u8; 32],
    /// All public keys under which a head is this gateway's, in hexadecimal.
    pub keys: Vec<String>,
    /// The largest complete subtrees under it.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub frontier: Vec<u8>,
    /// Rows up to this one are archived.
    pub archived: u64,
    /// Signed heads from patients' clients that contradict the journal.
    pub disputes: Vec<Dispute>,
    /// Number and time of the rows that record a restore, archived or not.
    #[schema(value_type = Vec<Vec<u64>>)]
    pub restores: Vec<(u64, UnixMillis)>,
}

/// A page of the stored journal, in order.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AuditPage {
    /// Up to 1,000.
    pub places: Vec<AuditSlot>,
    /// Rows up to this one are archived.
    pub archived: u64,
}

/// The journal rows that match a search.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AuditMatches {
    /// The newest first.
    pub rows: Vec<EntryView>,
    /// There may be more before this number.
    pub before: Option<u64>,
}

/// A journal row and its nodes in the Merkle tree.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditSlot {
    /// The number.
    pub n: u64,
    /// The tree's hashes, the leaf first; empty: it has none.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub hashes: Vec<u8>,
    /// The tree's mark of the row.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub mark: [u8; 8],
    /// The journal's row.
    #[schema(value_type = Option<Object>)]
    pub row: Option<audit::Row>,
    /// Whether the row does not fit the hash beside it.
    pub is_altered: bool,
    /// Whether it does not go on from the row before it.
    pub is_unlinked: bool,
}

/// A head that this gateway has signed, and that is not in its history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Dispute {
    /// Whose computer has shown it.
    #[schema(value_type = String)]
    pub patient: PatientId,
    /// The head.
    #[schema(value_type = Object)]
    pub head: Head,
    /// When.
    #[schema(value_type = u64)]
    pub shown: UnixMillis,
}

/// The size of a patient's record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Amounts {
    pub samples: u64,
    pub observations: u64,
    pub alarms: u64,
    /// Of the conversation.
    pub messages: u64,
    /// Of these messages.
    pub files: u64,
}

/// The preview or the state of an erasure.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ErasureView {
    pub patient: String,
    /// Null after the erasure.
    pub name: Option<String>,
    /// What would be deleted, or was just deleted.
    #[serde(flatten)]
    pub amounts: Amounts,
    /// When they were erased, RFC 3339; null: they are not.
    pub erased: Option<String>,
    /// Whether the database's files have no leftovers of it. If not, the gateway goes on trying.
    pub wiped: bool,
    /// Whether the backup still has the record.
    pub in_backup: bool,
}

/// A part of a patient's exported record.
#[derive(Serialize, Deserialize, ToSchema)]
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct ExportPart {
    /// The number with which to request the next part; null after the last.
    pub export: Option<u64>,
    /// Lines of the JSON export.
    pub entries: Vec<Value>,
    /// The samples that follow them, in postcard and base64.
    pub samples: String,
}

/// A page of FHIR resources.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct FhirPage {
    pub resources: Vec<Value>,
    /// The `_page` of the next one.
    pub next: Option<String>,
}
