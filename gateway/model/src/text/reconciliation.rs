//! The messages of the journal events about reconciliation.

use super::Tone::{self, Good, Plain, Severe, Warning};
use crate::journal::ReconciliationStep;

impl ReconciliationStep {
    pub(super) fn sentence(&self) -> (Tone, String) {
        match self {
            Self::PatientImported { patient, former_id } => {
                let id = super::prefixed(" as ", Some(former_id).filter(|id| *id != patient));
                (
                    Warning,
                    format!("{patient} was admitted on the former primary{id}; pair their devices again"),
                )
            }
            Self::ObservationsMerged { patient, count } => {
                let observations = super::pluralise(*count, "observation");
                (Plain, format!("merged {observations} of {patient} from the former primary"))
            }
            Self::LimitsDiffer { patient } => (
                Warning,
                format!(
                    "{patient} had other alarm limits or another SpO2 scale on the former primary; check them"
                ),
            ),
            Self::PatientRestricted { patient } => (
                Warning,
                format!("{patient} was given a care team on the former primary; grant access again"),
            ),
            Self::PinDisabled { who } => (
                Warning,
                format!("{who}'s PIN was changed on the former primary and is disabled; set a new one"),
            ),
            Self::ErasureProposed { patient } => (
                Warning,
                format!("{patient} was erased on the former primary; confirm or reject the erasure"),
            ),
            Self::ErasureRejected { patient, by } => {
                (Plain, format!("{by} rejected the erasure of {patient}"))
            }
            Self::Diverged {} => (
                Severe,
                "the former primary's history does not match this gateway's; repeat its revocations manually"
                    .into(),
            ),
            Self::Completed {} => (Good, "reconciliation after the failover is complete".into()),
        }
    }
}
