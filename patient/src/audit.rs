//! Verifies the clinic's audit journal (the access log) from the patient's computer. At each login, `auditor` requests
//! proof that the journal was not rewritten and fetches the entries about this patient. `patient audit` ([`command`])
//! verifies all entries again and prints them.

pub(crate) mod auditor;
pub mod command;
pub(crate) mod formatting;

use audit::witness::WitnessState;
pub use patient_core::Verdict;
use serde::{Deserialize, Serialize};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{AuditStatus as Standing, command as verb};

/// The audit status, emitted after each verification and at start-up if a problem is on record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditStatus {
    pub verdict: Verdict,
    /// The number of journal entries covered by the stored signed tree head.
    pub size: u64,
    /// The numbers of the journal entries about the patient that were changed or are missing.
    pub named: Vec<u64>,
}

/// The report that `patient audit` prints.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Report {
    patient: String,
    doctor: String,
    verdict: Verdict,
    /// Why the entries could not be verified again for this report, or `None` if they were.
    unchecked: Option<String>,
    memory: WitnessState,
}
