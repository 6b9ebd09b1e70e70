//! What becomes of the second machine.

use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// What became of the second machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum SecondStep {
    /// It gets all records from now on.
    Added {
        /// Where it is called.
        address: String,
        /// By whom.
        by: Actor,
    },
    /// It does not any more.
    Removed {
        /// By whom.
        by: Actor,
    },
    /// What is acknowledged from now on is on this machine alone.
    Behind {
        /// Why.
        reason: String,
    },
    /// It has all that was acknowledged.
    InStep {},
}
