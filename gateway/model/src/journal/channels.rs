//! Journal events about notification channels. They never contain addresses.

use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// A change to a notification channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ChannelStep {
    /// A code was issued for linking a chat.
    Offered {
        /// Who issued the code.
        by: Actor,
    },
    /// The channel was added and now receives alarms.
    Added {
        /// Whether notifications include patients' names.
        names: bool,
        /// Who added the channel.
        by: Actor,
    },
    /// The channel was removed.
    Removed {
        /// Who removed the channel.
        by: Actor,
    },
    /// A test message was sent.
    Tested {
        /// Whether the channel's server confirmed the test message.
        confirmed: bool,
        /// Who sent the test message.
        by: Actor,
    },
    /// The channel has stopped confirming notifications.
    Down {
        /// The cause of the failure and its remedy.
        trouble: String,
    },
    /// The channel has recovered.
    Works {},
}
