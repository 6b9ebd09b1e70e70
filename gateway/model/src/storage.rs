//! The state of the gateway's storage.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::text::pluralise;

/// The outcome of the most recent write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StoreHealth {
    /// The write succeeded.
    #[default]
    Ok,
    /// The disk is full.
    Full,
    /// The disk or the file system failed.
    Failing,
}

impl fmt::Display for StoreHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Counts of the alerts, receipts and events that could not be stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Unrecorded {
    /// Alerts that were sent but not stored.
    pub alerts: usize,
    /// Receipts that were received but not stored.
    pub receipts: usize,
    /// Other journal events that were not stored.
    #[serde(default, skip_serializing_if = "is_none")]
    pub events: usize,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes the field by reference")]
const fn is_none(count: &usize) -> bool {
    *count == 0
}

impl Unrecorded {
    /// Whether everything was stored.
    #[must_use]
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

impl fmt::Display for Unrecorded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [(self.alerts, "alert"), (self.receipts, "receipt"), (self.events, "event")];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        let all = counts.map(|(count, name)| pluralise(count, name)).collect::<Vec<_>>().join(" and ");
        write!(f, "{all} NOT RECORDED before the gateway last stopped")?;
        if self.alerts > 0 {
            f.write_str(
                ". Check which patients have not received an alert, and resend any alert missing from: gateway alerts",
            )?;
        }
        Ok(())
    }
}
