//! What becomes of channels to people and programs. Addresses stay out of it.

use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// What became of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ChannelStep {
    /// A code waits for a chat.
    Offered {
        /// Who made it.
        by: Actor,
    },
    /// Alarms go there from now on.
    Added {
        /// Whether with the names of patients.
        names: bool,
        /// By whom.
        by: Actor,
    },
    /// They do not any more.
    Removed {
        /// By whom.
        by: Actor,
    },
    /// Somebody sent a test message.
    Tested {
        /// Whether the other side confirmed it.
        confirmed: bool,
        /// Who.
        by: Actor,
    },
    /// It confirms nothing.
    Down {
        /// Why, and what to do.
        trouble: String,
    },
    /// It does again.
    Works {},
}
