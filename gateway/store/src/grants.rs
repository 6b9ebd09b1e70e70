//! Who was given which patient.

use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, optional_time, text, time},
};

/// The holder whose grant says that a patient is not the whole ward's. It outlasts the last real one, so that no revocation lets all in.
pub const NOBODY: &str = "";

/// Somebody has access to a patient.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    pub patient: PatientId,
    /// The [`key`](super::staff::key) of a member's name, or of a token's.
    pub holder: String,
    pub since: UnixMillis,
    pub by: String,
    /// Of an access that was taken in an emergency.
    pub until: Option<UnixMillis>,
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn grants(&self) -> Result<Vec<Grant>> {
        self.all("SELECT * FROM grants", [], |row| {
            Ok(Grant {
                patient: text(row, "patient")?,
                holder: row.get("holder")?,
                since: time(row, "since")?,
                by: row.get("who")?,
                until: optional_time(row, "until")?,
            })
        })
    }
}

impl WriteTx<'_> {
    /// False if they had it for good already.
    ///
    /// # Errors
    /// If the store fails.
    pub fn keep_grant(&self, Grant { patient, holder, since, by, until }: &Grant) -> Result<bool> {
        let sql = "INSERT INTO grants VALUES (?1, ?2, ?3, ?4, ?5)
                   ON CONFLICT DO UPDATE SET since = ?3, who = ?4, until = ?5 WHERE until IS NOT NULL";
        Ok(self.execute(sql, params![Text(patient), holder, Millis(*since), by, until.map(Millis)])? > 0)
    }

    /// Without a holder: all of the patient. False if there was none.
    ///
    /// # Errors
    /// If the store fails.
    pub fn end_grant(&self, patient: &PatientId, holder: Option<&str>) -> Result<bool> {
        let sql = "DELETE FROM grants WHERE patient = ?1 AND holder = coalesce(?2, holder)";
        Ok(self.execute(sql, params![Text(patient), holder])? > 0)
    }

    /// # Errors
    /// If the store fails.
    pub fn end_grants_of(&self, holder: &str) -> Result<()> {
        self.run("DELETE FROM grants WHERE holder = ?1", [holder])
    }
}
