//! What becomes of channels to people and programs. Addresses stay out of it.

use serde::{Deserialize, Serialize};

use crate::{actor::By, text::Tone, view::HoursKind};

/// What became of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ChannelStep {
    /// A code waits for a chat.
    Offered {
        /// Who made it.
        by: By,
    },
    /// Alarms go there from now on.
    Added {
        /// Whether with the names of patients.
        names: bool,
        /// By whom.
        by: By,
    },
    /// They do not any more.
    Removed {
        /// By whom.
        by: By,
    },
    /// Somebody sent a test message.
    Tested {
        /// Whether the other side confirmed it.
        confirmed: bool,
        /// Who.
        by: By,
    },
    /// It confirms nothing.
    Down {
        /// Why, and what to do.
        trouble: String,
    },
    /// It does again.
    Works {},
}

impl ChannelStep {
    pub(crate) fn sentence(&self, channel: &str) -> (Tone, String) {
        match self {
            Self::Offered { by } => (Tone::Plain, format!("a code for {channel} is open, by {by}")),
            Self::Added { names, by } => {
                let names = if *names { ", with the names of patients" } else { "" };
                (Tone::Good, format!("{channel} was added{names}, by {by}"))
            }
            Self::Removed { by } => (Tone::Plain, format!("{channel} was removed, by {by}")),
            Self::Tested { confirmed: true, by } => {
                (Tone::Plain, format!("{channel} confirmed a test, by {by}"))
            }
            Self::Tested { by, .. } => (Tone::Warning, format!("{channel} did NOT confirm a test, by {by}")),
            Self::Down { trouble } => (Tone::Warning, format!("{channel} is DOWN: {trouble}")),
            Self::Works {} => (Tone::Good, format!("{channel} works again")),
        }
    }
}

impl HoursKind {
    pub(crate) fn sentence(self, who: &str, hours: Option<&str>, by: &By) -> (Tone, String) {
        let what = if self == Self::Rota { "rota" } else { "quiet hours" };
        match hours {
            Some(hours) => (Tone::Plain, format!("{who} has the {what} {hours}, by {by}")),
            None => (Tone::Plain, format!("{who} has no {what} any more, by {by}")),
        }
    }
}
