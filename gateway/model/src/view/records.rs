//! Responses about stored records: the audit trail, erasure, exports and FHIR searches.

use audit::{Head, bytes};
use protocol::{id::PatientId, time::UnixMillis};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::EntryView;

/// A signed head of the journal's Merkle tree, with the data needed to start a verification or export.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct HeadView {
    /// The tree head, signed at the time of the request.
    #[schema(value_type = Object)]
    pub head: Head,
    /// The public key that verifies the tree head.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub key: [u8; 32],
    /// All public keys that are valid for this gateway's tree heads, in hexadecimal.
    pub keys: Vec<String>,
    /// The hashes of the largest complete subtrees under the tree head.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub frontier: Vec<u8>,
    /// The number of the last archived row.
    pub archived: u64,
    /// Signed heads from patients' clients that contradict the journal.
    pub disputes: Vec<Dispute>,
    /// The row number and time of each restore recorded in the journal, including archived rows.
    #[schema(value_type = Vec<Vec<u64>>)]
    pub restores: Vec<(u64, UnixMillis)>,
    /// A signature, in hexadecimal, of the rows under this head whose redaction is authorised by a row beyond it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redactions: Option<String>,
}

/// A page of the stored journal, in order.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AuditPage {
    /// Up to 1,000 rows with their tree nodes.
    pub places: Vec<AuditSlot>,
    /// The number of the last archived row.
    pub archived: u64,
}

/// The journal rows that match a search.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct AuditMatches {
    /// The matching rows, newest first.
    pub rows: Vec<EntryView>,
    /// The value to pass as `before` to continue the search, if there may be more matches.
    pub before: Option<u64>,
}

/// A journal row and its nodes in the Merkle tree.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditSlot {
    /// The row number.
    pub n: u64,
    /// The row's hashes in the Merkle tree, leaf first; empty if the tree has none.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub hashes: Vec<u8>,
    /// A fingerprint stored in the tree, which identifies the row even if it is renumbered.
    #[serde(with = "bytes")]
    #[schema(value_type = String)]
    pub mark: [u8; 8],
    /// The journal's row.
    #[schema(value_type = Option<Object>)]
    pub row: Option<audit::Row>,
    /// Whether the row fails to match its stored hash.
    pub is_altered: bool,
    /// Whether the hash chain is broken between this row and the previous one.
    pub is_unlinked: bool,
}

/// A Merkle tree head that this gateway signed, but that contradicts its journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Dispute {
    /// The patient whose app presented the tree head.
    #[schema(value_type = String)]
    pub patient: PatientId,
    /// The disputed tree head.
    #[schema(value_type = Object)]
    pub head: Head,
    /// When the tree head was presented, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub shown: UnixMillis,
}

/// The size of a patient's record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Amounts {
    pub samples: u64,
    pub observations: u64,
    pub alarms: u64,
    /// The number of messages in the patient's conversation.
    pub messages: u64,
    /// The number of attachments.
    pub files: u64,
}

/// The preview or the state of an erasure.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ErasureView {
    pub patient: String,
    /// The patient's name; null after the erasure.
    pub name: Option<String>,
    /// What would be deleted, or was just deleted.
    #[serde(flatten)]
    pub amounts: Amounts,
    /// When the record was erased, in RFC 3339; null if it has not been.
    pub erased: Option<String>,
    /// Whether all traces of the record have been wiped from the database files. If not, the gateway retries.
    pub wiped: bool,
    /// Whether the backup still has the record.
    pub in_backup: bool,
}

/// A part of a patient's exported record.
#[derive(Serialize, Deserialize, ToSchema)]
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct ExportPart {
    /// The number with which to request the next part; null after the last.
    pub export: Option<u64>,
    /// Lines of the JSON export.
    pub entries: Vec<Value>,
    /// The samples that follow the entries, encoded with postcard and base64.
    pub samples: String,
    /// Record entries and details of observations, which precede `entries`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additions: Vec<Value>,
    /// The samples that were entered in error, encoded like `samples`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub samples_in_error: String,
}

/// A page of FHIR resources.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct FhirPage {
    pub resources: Vec<Value>,
    /// The damaged sample files that the search skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<u64>,
    /// The `_page` parameter for the next page.
    pub next: Option<String>,
}

/// The retention periods of vitals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetentionView {
    /// The age in milliseconds at which samples are reduced to one per minute.
    pub thin_after_ms: u64,
    /// The age in milliseconds at which samples are deleted.
    pub keep_ms: u64,
    /// Whether a period is in minutes but may mean months. Nothing is then reduced or deleted.
    pub ambiguous: bool,
}

impl RetentionView {
    pub fn warning(self) -> Option<String> {
        let text = "a retention period is only minutes long, so no vitals are deleted. \"6m\" means six minutes; for months, write 6mo";
        self.ambiguous.then(|| text.into())
    }
}
