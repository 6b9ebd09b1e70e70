//! Journal events about merging a superseded primary's data after a failover.

use protocol::id::PatientId;
use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// A result of reconciliation. Revocations and alarms also have their usual events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReconciliationStep {
    /// A patient who was admitted only on the superseded primary was added.
    PatientImported {
        /// The patient's id.
        patient: PatientId,
        /// The patient's id on the superseded primary.
        former_id: PatientId,
    },
    /// Observations that staff recorded or withdrew on the superseded primary were stored.
    ObservationsMerged {
        /// The patient's id.
        patient: PatientId,
        /// The number of sets of observations.
        count: usize,
    },
    /// A patient's alarm limits or SpO2 scale differ on the superseded primary. They were not changed here.
    LimitsDiffer {
        /// The patient's id.
        patient: PatientId,
    },
    /// A patient was restricted to a care team, whose members were not added.
    PatientRestricted {
        /// The patient's id.
        patient: PatientId,
    },
    /// A PIN was disabled because it was changed on the superseded primary.
    PinDisabled {
        /// The staff member's name.
        who: String,
    },
    /// The superseded primary erased a patient, and the erasure awaits confirmation here.
    ErasureProposed {
        /// The patient's id.
        patient: PatientId,
    },
    /// A proposed erasure was rejected.
    ErasureRejected {
        /// The patient's id.
        patient: PatientId,
        /// Who rejected the erasure.
        by: Actor,
    },
    /// The servers' histories do not match, so no revocations were applied.
    Diverged {},
    /// The new primary has stored everything that the superseded primary sent.
    Completed {},
}

impl ReconciliationStep {
    pub(super) const fn patient(&self) -> Option<&PatientId> {
        match self {
            Self::PatientImported { patient, .. }
            | Self::ObservationsMerged { patient, .. }
            | Self::LimitsDiffer { patient }
            | Self::PatientRestricted { patient }
            | Self::ErasureProposed { patient }
            | Self::ErasureRejected { patient, .. } => Some(patient),
            Self::PinDisabled { .. } | Self::Diverged {} | Self::Completed {} => None,
        }
    }
}
