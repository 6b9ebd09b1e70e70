//! Reconciliation after a failover: the superseded primary describes its state (`export`), and the new primary merges it
//! (`merge`, `entries`, `observations`, `rights`, `erasures`). Every step can be repeated safely, and none grants access or deletes a
//! record.

mod entries;
mod erasures;
mod export;
mod merge;
mod observations;
mod rights;

use std::collections::BTreeSet;

use alarms::ForeignAlarm;
use gateway_model::{actor::Actor, view::ReconciliationStatus};
use gateway_store::reconciliation::{
    Fingerprint, ForeignObservation, ForeignPatient, ForeignSample, PatientIdentity,
};
use protocol::id::{DeviceId, KeyId, PatientId};
use serde::{Deserialize, Serialize};

use crate::{sign_outs::SignOuts, state::State};

/// A superseded primary's state, apart from its observations and samples.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Summary {
    /// The patients who are admitted or have an open alarm.
    patients: Vec<PatientSummary>,
    /// `None` if they are unreadable, or if the sender's history does not include the failover's position. A missing
    /// right then proves no revocation: the sender may have been rolled back to before it was granted.
    rights: Option<HeldRights>,
    erased: Vec<PatientIdentity>,
    #[serde(default)]
    sign_outs: SignOuts,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct PatientSummary {
    record: ForeignPatient,
    alarms: Vec<ForeignAlarm>,
    /// The patient's devices, each with the fingerprint of its pairing.
    devices: Vec<(DeviceId, Fingerprint)>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct HeldRights {
    held: BTreeSet<Fingerprint>,
    lost: BTreeSet<KeyId>,
    /// The patients who have a care team. Only ids from before the failover are looked up, and both sides agree on those.
    restricted: BTreeSet<PatientId>,
}

/// Consecutive samples of a superseded primary, by patient and device.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SamplePage {
    /// The sender's cursor of the last sample.
    pub cursor: u64,
    groups: Vec<(ForeignPatient, DeviceId, Vec<ForeignSample>)>,
}

/// Consecutive observations of a superseded primary, by patient.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ObservationPage {
    /// The sender's row number of the last observation.
    pub cursor: u64,
    groups: Vec<(ForeignPatient, Vec<ForeignObservation>)>,
}

/// Consecutive record entries of a superseded primary, with the patients whom they name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EntryPage {
    /// The sender's number of the last entry.
    pub cursor: u64,
    patients: Vec<ForeignPatient>,
    entries: Vec<gateway_store::entries::RecordEntry>,
}

/// The author of merged changes in the journal.
fn former_primary() -> Actor {
    Actor::program("the former primary")
}

impl State {
    pub(crate) fn reconciliation_status(&self) -> ReconciliationStatus {
        let mut status = self.health.reconciliation().clone();
        let without_pin = self.directory.staff().members.values().filter(|member| member.pin.is_none());
        status.disabled_pins = without_pin.map(|member| member.name.clone()).collect();
        status
    }
}
