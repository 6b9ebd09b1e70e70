//! The state of the gateway's storage.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::text::several;

/// What the disk did with the last write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StoreHealth {
    /// It was stored.
    #[default]
    Ok,
    /// There was no space for it.
    Full,
    /// The disk or the file system failed.
    Failing,
}

impl fmt::Display for StoreHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Alerts and receipts that are not on the disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Unrecorded {
    /// Alerts that were sent.
    pub alerts: usize,
    /// Receipts that came back.
    pub receipts: usize,
    /// What else happened.
    #[serde(default, skip_serializing_if = "is_none")]
    pub events: usize,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the form that serde takes")]
const fn is_none(count: &usize) -> bool {
    *count == 0
}

impl Unrecorded {
    /// Whether all is on the disk.
    #[must_use]
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

impl fmt::Display for Unrecorded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [(self.alerts, "alert"), (self.receipts, "receipt"), (self.events, "event")];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        let all = counts.map(|(count, name)| several(count, name)).collect::<Vec<_>>().join(" and ");
        write!(f, "{all} NOT RECORDED before the gateway last ended")?;
        if self.alerts > 0 {
            f.write_str(
                ". Check who still lacks an alert, and resend any that is not listed: gateway alerts",
            )?;
        }
        Ok(())
    }
}
