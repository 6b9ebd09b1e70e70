//! Verifies the clinic's audit journal (the access log) from the patient's computer. At each login, `auditor` requests
//! proof that the journal was not rewritten and fetches the entries about this patient. `patient audit` ([`command`])
//! verifies all entries again and prints them.

pub(crate) mod auditor;
pub mod command;
pub(crate) mod formatting;

use std::time::Duration;

use audit::witness::WitnessState;
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{AuditStatus as Standing, command as verb};

/// How long the screen shows a notice of an altered or restored journal. `patient audit` reports both permanently.
const ALTERED_IS_SHOWN: Duration = Duration::from_secs(30 * 86_400);
const RESTORED_IS_SHOWN: Duration = Duration::from_secs(3 * 86_400);

/// The result of verifying the clinic's audit journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The journal provably still contains all its earlier entries.
    Proved,
    /// The gateway reports that it was restored from a backup that lacked the latest journal entries.
    Restored,
    /// The gateway supplies no proof: it does not respond, or no longer accepts AUDIT messages.
    Unproved,
    /// The journal was rewritten, or an entry about the patient was changed or removed.
    Altered,
}

impl Verdict {
    /// Derives the verdict from the stored findings. With `now`, ignores findings too old to show on screen.
    fn of(memory: &WitnessState, is_unproved: bool, now: Option<UnixMillis>) -> Self {
        let counts = |found: Option<UnixMillis>, shown| {
            found.is_some_and(|found| now.is_none_or(|now| now.since(found) < shown))
        };
        if counts(memory.altered(), ALTERED_IS_SHOWN) {
            Self::Altered
        } else if is_unproved {
            Self::Unproved
        } else if counts(memory.restored(), RESTORED_IS_SHOWN) {
            Self::Restored
        } else {
            Self::Proved
        }
    }
}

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
