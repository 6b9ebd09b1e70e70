//! What remains to be done after a failover.

use serde::{Deserialize, Serialize};

use crate::text::pluralise;

/// The unfinished parts of reconciliation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct ReconciliationStatus {
    /// On a superseded primary, why the new primary does not have its data yet.
    pub unsent: Option<String>,
    /// The number of erasures that await confirmation.
    pub pending_erasures: usize,
    /// The staff members who need a new PIN.
    pub disabled_pins: Vec<String>,
}

impl ReconciliationStatus {
    /// Whether nothing remains to be done.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let unsent = self.unsent.as_ref().map(|why| {
            format!("NOT RECONCILED: the new primary may lack this machine's alarms, revocations and samples ({why})")
        });
        let erasures = (self.pending_erasures > 0).then(|| {
            let records = pluralise(self.pending_erasures, "record");
            format!("the former primary erased {records} that this gateway still has. See: gateway replica erasures")
        });
        let pins = self.disabled_pins.iter().map(|name| {
            format!("{name} cannot sign in, because their PIN was changed on the former primary. Set a new one: gateway staff pin NAME")
        });
        unsent.into_iter().chain(erasures).chain(pins)
    }
}

/// A record that a superseded primary erased and this gateway still has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PendingErasure {
    /// The patient's id.
    pub patient: String,
    /// The patient's name, if the caller may see it.
    pub name: Option<String>,
    /// Whether the patient is admitted here, and must be discharged before the erasure.
    pub is_admitted: bool,
}
