//! Stores care teams and emergency (break-glass) access: which staff members and API tokens may access which patients.

use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, optional_time, text, time},
};

/// Placeholder grant holder that marks a patient as restricted to a care team. It outlasts the last real grant, so that
/// revoking one never opens access to the whole ward.
pub const RESTRICTED_MARKER: &str = "";

/// Placeholder grant holder that lets the staff on duty monitor a restricted patient. No staff key starts with a space.
pub const ON_DUTY_MARKER: &str = " on duty";

/// A staff member's or API token's access to one patient.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    pub patient: PatientId,
    /// The lookup [`key`](super::staff::key) of the staff member or API token.
    pub holder: String,
    pub since: UnixMillis,
    pub by: String,
    /// When an emergency access expires. `None` for a permanent grant.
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
    /// Stores an access grant. Returns false if the holder already had permanent access.
    ///
    /// # Errors
    /// If the store fails.
    pub fn save_grant(&self, Grant { patient, holder, since, by, until }: &Grant) -> Result<bool> {
        let sql = "INSERT INTO grants VALUES (?1, ?2, ?3, ?4, ?5)
                   ON CONFLICT DO UPDATE SET since = ?3, who = ?4, until = ?5 WHERE until IS NOT NULL";
        Ok(self.execute(sql, params![Text(patient), holder, Millis(*since), by, until.map(Millis)])? > 0)
    }

    /// Deletes one holder's grant for a patient, or all the patient's grants if `holder` is `None`. Returns whether any
    /// existed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn delete_grant(&self, patient: &PatientId, holder: Option<&str>) -> Result<bool> {
        let sql = "DELETE FROM grants WHERE patient = ?1 AND holder = coalesce(?2, holder)";
        Ok(self.execute(sql, params![Text(patient), holder])? > 0)
    }

    /// # Errors
    /// If the store fails.
    pub fn delete_grants_of(&self, holder: &str) -> Result<()> {
        self.run("DELETE FROM grants WHERE holder = ?1", [holder])
    }
}
