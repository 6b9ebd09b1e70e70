//! The patient as a witness of the clinic's journal: at each login the `auditor` has the gateway prove that it has rewritten nothing,
//! and fetches the rows about this patient; `patient audit` ([`verb`]) has all of them proved again and prints them, in `words`.

pub(crate) mod auditor;
pub mod verb;
pub(crate) mod words;

use std::time::Duration;

use audit::witness::Memory;
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

/// For how long screens tell of an altered journal, and of a restore. `patient audit` does for good.
const ALTERED_IS_SHOWN: Duration = Duration::from_secs(30 * 86_400);
const RESTORED_IS_SHOWN: Duration = Duration::from_secs(3 * 86_400);

/// How the clinic's journal stands with this computer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It has all that it had.
    Proved,
    /// The gateway says that it was restored from a backup, which lacked the journal's end.
    Restored,
    /// The gateway does not prove it: it does not answer, or has ceased to take AUDIT.
    Unproved,
    /// It was rewritten, or a row about the patient was changed or taken away.
    Altered,
}

impl Verdict {
    /// By what was found; `now`: only by what screens still tell then.
    fn of(memory: &Memory, is_unproved: bool, now: Option<UnixMillis>) -> Self {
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

/// What is told after each round, and at the start if something is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    pub verdict: Verdict,
    /// Rows that the kept head has.
    pub size: u64,
    /// Numbers of the rows about the patient that are not what they were.
    pub named: Vec<u64>,
}

/// What `patient audit` is told.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Report {
    patient: String,
    doctor: String,
    verdict: Verdict,
    /// Why all was not proved again just now.
    unchecked: Option<String>,
    memory: Memory,
}
