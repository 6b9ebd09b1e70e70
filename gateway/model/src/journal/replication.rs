//! Journal events about the replica.

use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// A change in the replica's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ReplicaStep {
    /// A replica was added, and now receives all records.
    Added {
        /// The replica's network address.
        address: String,
        /// Who added the replica.
        by: Actor,
    },
    /// The replica was removed.
    Removed {
        /// Who removed the replica.
        by: Actor,
    },
    /// The replica is lagging, so newly acknowledged writes exist only on the primary.
    Behind {
        /// Why the replica is lagging.
        reason: String,
    },
    /// The replica is in sync: it has every acknowledged write.
    InStep {},
}
