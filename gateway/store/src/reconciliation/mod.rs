//! Stores what a new primary needs to merge its superseded primary's data: the state at the failover, imported patients
//! and proposed erasures.

mod entries;
mod observations;
mod rights;
mod samples;

use std::collections::BTreeSet;

use alarms::Limits;
use gateway_model::person::{Details, Order, Person};
use protocol::{id::PatientId, time::UnixMillis};
use serde::{Deserialize, Serialize};

pub use self::{
    observations::{ForeignObservation, ObservationMark},
    rights::{Fingerprint, Right},
    samples::ForeignSample,
};
pub use crate::patient_identity::PatientIdentity;
use crate::{
    ReadTx, Result, WriteTx,
    column::{Text, damaged, json, text, to_json},
    grants::{Grant, RESTRICTED_MARKER},
    mirror::HistoryPosition,
    partners::Role,
};

/// The state that both servers shared at the last failover, and the progress of reconciliation.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Fork {
    pub position: Option<HistoryPosition>,
    /// The shared rights whose removal the superseded primary has not reported.
    pub rights: BTreeSet<Fingerprint>,
    /// The superseded primary's sample cursor, up to which this gateway has its samples.
    pub cursor: u64,
    pub observations: ObservationMark,
    /// The superseded primary's alarms and differing limits that have been processed.
    pub alarms: BTreeSet<Fingerprint>,
    /// Whether the journal reports that the rights could not be compared.
    pub has_diverged: bool,
    pub is_reconciled: bool,
    /// The last of this gateway's incarnations that was superseded and has sent all of its data.
    pub handed_over: Option<UnixMillis>,
}

/// A patient as another copy of the gateway knows them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForeignPatient {
    pub identity: PatientIdentity,
    /// The patient's id on that copy, which may belong to another patient here.
    pub id: PatientId,
    details: Details,
    admitted: UnixMillis,
    discharged: Option<UnixMillis>,
    limits: Limits,
    low_oxygen: Option<Order>,
    is_restricted: bool,
}

impl ReadTx<'_> {
    /// Returns the record of the last failover, if there is one.
    ///
    /// # Errors
    /// If the store fails.
    pub fn fork(&self) -> Result<Option<Fork>> {
        self.first("SELECT state FROM fork", [], |row| json(row, "state"))
    }

    /// Describes a current or former patient for another copy of the gateway.
    ///
    /// # Errors
    /// If the store fails.
    pub fn export_patient(&self, patient: &PatientId) -> Result<Option<ForeignPatient>> {
        let (identity, is_restricted) = (self.identity_of(patient)?, self.has_care_team(patient)?);
        Ok(self.person(patient)?.map(|person| {
            let Person { patient: id, details, admitted, discharged, limits, low_oxygen, .. } = person;
            ForeignPatient { identity, id, details, admitted, discharged, limits, low_oxygen, is_restricted }
        }))
    }

    /// # Errors
    /// If the store fails.
    pub fn has_care_team(&self, patient: &PatientId) -> Result<bool> {
        self.exists(
            "SELECT 1 FROM grants WHERE patient = ?1 AND holder = ?2",
            (Text(patient), RESTRICTED_MARKER),
        )
    }

    /// Returns the identities of all erased patients.
    ///
    /// # Errors
    /// If the store fails.
    pub fn erased_identities(&self) -> Result<Vec<PatientIdentity>> {
        self.erased_patients()?.iter().map(|patient| self.identity_of(patient)).collect()
    }

    /// Returns the patients whose erasure awaits confirmation.
    ///
    /// # Errors
    /// If the store fails.
    pub fn pending_erasures(&self) -> Result<Vec<PatientId>> {
        self.all("SELECT patient FROM proposed_erasures WHERE NOT is_rejected", [], |row| {
            text(row, "patient")
        })
    }
}

impl WriteTx<'_> {
    /// Records the state that a replica shares with its primary. Call it before anything else changes in a failover.
    ///
    /// # Errors
    /// If the store fails.
    pub fn record_fork(&self, now: UnixMillis) -> Result<()> {
        // An unreadable row must not prevent the failover. Without a position, reconciliation reports that it could
        // not compare the rights.
        let rights =
            self.rights(now).inspect_err(|error| tracing::error!(%error, "cannot list the access rights"));
        self.save_fork(&Fork {
            position: self.history_position()?.filter(|_| rights.is_ok()),
            rights: rights.unwrap_or_default().into_keys().collect(),
            cursor: self.last_cursor()?,
            observations: self.observation_mark().unwrap_or_default(),
            ..Fork::default()
        })
    }

    /// Adopts a promoted replica's record of its failover, in order to merge its data after superseding it. A repeated
    /// call keeps the progress. The record of any earlier failover is replaced, so its former primary is forgotten.
    ///
    /// # Errors
    /// If the store fails.
    pub fn adopt_fork(&self, Fork { position, rights, cursor, observations, .. }: Fork) -> Result<()> {
        if position.is_some() && self.fork()?.is_some_and(|own| own.position == position) {
            return Ok(());
        }
        self.delete_partner(Role::Former)?;
        self.save_fork(&Fork { position, rights, cursor, observations, ..Fork::default() })
    }

    /// Records that the new primary has all the data of one of this gateway's incarnations. If this gateway takes over
    /// again, reconciliation starts again in the other direction.
    ///
    /// # Errors
    /// If the store fails.
    pub fn record_handover(&self, incarnation: UnixMillis) -> Result<()> {
        let fork = self.fork()?.unwrap_or_default();
        self.save_fork(&Fork { handed_over: Some(incarnation), is_reconciled: false, ..fork })
    }

    /// Updates the record of the last failover.
    ///
    /// # Errors
    /// If there is none, or the store fails.
    pub fn update_fork<T>(&self, change: impl FnOnce(&mut Fork) -> T) -> Result<T> {
        let mut fork = self.fork()?.ok_or_else(|| damaged("the record of the failover is missing"))?;
        let result = change(&mut fork);
        self.save_fork(&fork).map(|()| result)
    }

    fn save_fork(&self, fork: &Fork) -> Result<()> {
        self.run("INSERT OR REPLACE INTO fork VALUES (1, ?1)", [to_json(fork)?])
    }

    /// Stores a patient whose identity is unknown here, and returns their id: the original one unless it is in use.
    /// Returns `None` for a known patient, whose record stays unchanged.
    ///
    /// # Errors
    /// If the store fails.
    pub fn import_patient(
        &self,
        foreign: ForeignPatient,
        by: &str,
        now: UnixMillis,
    ) -> Result<Option<PatientId>> {
        let ForeignPatient { identity, id, details, admitted, discharged, limits, low_oxygen, is_restricted } =
            foreign;
        if self.patient_with(&identity)?.is_some() {
            return Ok(None);
        }
        let patient = if self.is_id_taken(id.as_str())? { self.free_id()? } else { id };
        self.assign_identity(&patient, Some(&identity))?;
        if discharged.is_none() {
            self.admit(&patient, now)?;
        }
        let details = details.tidied(now.max(admitted)).unwrap_or_default();
        self.keep_person(&Person {
            details,
            discharged,
            limits,
            low_oxygen,
            ..Person::new(patient.clone(), admitted)
        })?;
        if is_restricted {
            self.restrict(&patient, by, now)?;
        }
        Ok(Some(patient))
    }

    /// Returns the id of an admitted patient whose alarm limits or oxygen scale differ on the other copy. Each
    /// difference is returned once.
    ///
    /// # Errors
    /// If the store fails.
    pub fn find_differing_limits(&self, foreign: &ForeignPatient) -> Result<Option<PatientId>> {
        let Some(patient) = self.patient_with(&foreign.identity)? else { return Ok(None) };
        let theirs = (&foreign.limits, foreign.low_oxygen.is_some());
        let differs =
            |own: Person| own.discharged.is_none() && (&own.limits, own.low_oxygen.is_some()) != theirs;
        let key = Fingerprint::of("limits", &(&foreign.identity, theirs));
        let is_new = self.person(&patient)?.is_some_and(differs)
            && self.update_fork(|fork| fork.alarms.insert(key))?;
        Ok(is_new.then_some(patient))
    }

    /// Restricts a patient to their care team without adding a member to it.
    ///
    /// # Errors
    /// If the store fails.
    pub fn restrict(&self, patient: &PatientId, by: &str, since: UnixMillis) -> Result<()> {
        let (patient, holder) = (patient.clone(), RESTRICTED_MARKER.into());
        self.save_grant(&Grant { patient, holder, since, by: by.into(), until: None }).map(drop)
    }

    /// Proposes a patient's erasure. Returns false if the patient is already erased, or it was proposed before.
    ///
    /// # Errors
    /// If the store fails.
    pub fn propose_erasure(&self, patient: &PatientId) -> Result<bool> {
        let sql = "INSERT OR IGNORE INTO proposed_erasures VALUES (?1, 0)";
        Ok(self.is_patient(patient)? && self.execute(sql, [Text(patient)])? > 0)
    }

    /// Rejects a proposed erasure.
    ///
    /// # Errors
    /// If the store fails.
    pub fn reject_erasure(&self, patient: &PatientId) -> Result<()> {
        self.run("UPDATE proposed_erasures SET is_rejected = 1 WHERE patient = ?1", [Text(patient)])
    }
}
