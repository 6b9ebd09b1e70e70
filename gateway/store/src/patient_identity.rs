//! Identifies patients across copies of a gateway. A patient id cannot do that, because staff may enter the same id for
//! different people on both sides of a partition.

use host::entropy::random_bytes;
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;
use serde::{Deserialize, Serialize};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Text, text},
};

/// A patient's globally unique identity, which outlasts erasure. For a patient admitted before identities existed, it
/// is the patient id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PatientIdentity(PatientId);

/// The six digits that distinguish the patient ids of the incarnation that starts at `began`. They come from the
/// time, because a counter would repeat if one backup were restored twice.
pub(crate) fn series(began: UnixMillis) -> String {
    (100_000 + began.0 % 900_000).to_string()
}

impl ReadTx<'_> {
    /// Returns the identity of a current, former or erased patient.
    ///
    /// # Errors
    /// If the store fails.
    pub fn identity_of(&self, patient: &PatientId) -> Result<PatientIdentity> {
        let sql = "SELECT identity FROM patient_identities WHERE patient = ?1";
        let stored = self.first(sql, [Text(patient)], |row| text(row, "identity"))?;
        Ok(PatientIdentity(stored.unwrap_or_else(|| patient.clone())))
    }

    /// Returns the id of the current, former or erased patient with this identity.
    ///
    /// # Errors
    /// If the store fails.
    pub fn patient_with(&self, identity: &PatientIdentity) -> Result<Option<PatientId>> {
        let sql = "SELECT patient FROM patient_identities WHERE identity = ?1";
        let stored = self.first(sql, [Text(&identity.0)], |row| text(row, "patient"))?;
        let patient = stored.unwrap_or_else(|| identity.0.clone());
        let is_match = self.alike(&patient)?.contains(&patient) && self.identity_of(&patient)? == *identity;
        Ok(is_match.then_some(patient))
    }
}

impl WriteTx<'_> {
    /// Gives a patient who is not stored yet this identity, or else a random one. An identity never changes.
    pub(crate) fn assign_identity(
        &self,
        patient: &PatientId,
        identity: Option<&PatientIdentity>,
    ) -> Result<()> {
        if self.is_patient(patient)? {
            return Ok(());
        }
        let identity =
            identity.map_or_else(|| hex::encode(random_bytes::<16>()), |known| known.0.to_string());
        self.run(
            "INSERT OR IGNORE INTO patient_identities VALUES (NULL, ?1, ?2)",
            params![Text(patient), identity],
        )
    }
}
