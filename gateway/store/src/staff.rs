//! Stores staff members, their duties and API tokens. These tables stay small.

use gateway_model::{actor::Role, pin::Hash};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Row, params, types::FromSqlError};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, optional_time, text, time, unsigned},
};

/// A current or former staff member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The staff member's display name.
    pub name: String,
    /// The staff member's role.
    pub role: Role,
    /// The PIN's hash. Removed staff members have none.
    pub pin: Option<Hash>,
    /// When the staff member was added.
    pub added: UnixMillis,
    /// When the staff member was removed.
    pub removed: Option<UnixMillis>,
}

/// Returns the case-insensitive lookup key for a name.
#[must_use]
pub fn key(name: &str) -> String {
    name.to_lowercase()
}

/// A staff member's duty for one patient or the whole ward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Duty {
    /// The lookup [`key`] of the staff member on duty.
    pub member: String,
    /// The patient covered, or `None` for the whole ward.
    pub patient: Option<PatientId>,
    /// When the duty began.
    pub since: UnixMillis,
}

/// An API token for an external program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiToken {
    /// The token's number, or 0 before it is stored.
    pub number: u64,
    /// The hash of the token.
    pub hash: [u8; 32],
    /// The role that determines the token's permissions.
    pub role: Role,
    /// A description of the token's purpose.
    pub label: Option<String>,
    /// When the token was created.
    pub made: UnixMillis,
    /// The user who created the token.
    pub made_by: String,
    /// When the API token expires. It is invalid from this moment on.
    pub expires: UnixMillis,
}

impl ReadTx<'_> {
    /// Returns the name and JSON content of each record of sign-outs or failed PIN attempts.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sign_in_records(&self) -> Result<Vec<(String, String)>> {
        self.all("SELECT name, content FROM sign_in_records", [], |row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Returns the current staff members, ordered by name.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn staff(&self) -> Result<Vec<Member>> {
        self.all("SELECT * FROM staff WHERE removed IS NULL ORDER BY member", [], member)
    }

    /// Returns the current or former staff member with this name.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn member(&self, name: &str) -> Result<Option<Member>> {
        self.first("SELECT * FROM staff WHERE member = ?1", [key(name)], member)
    }

    /// Returns the current duties, in the order in which staff went on duty.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn duties(&self) -> Result<Vec<Duty>> {
        self.all("SELECT * FROM duty ORDER BY turn", [], |row| {
            let for_all = row.get_ref("patient")?.as_str()?.is_empty();
            Ok(Duty {
                member: row.get("member")?,
                patient: if for_all { None } else { Some(text(row, "patient")?) },
                since: time(row, "since")?,
            })
        })
    }

    /// Returns all API tokens that are not revoked, oldest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn access(&self) -> Result<Vec<ApiToken>> {
        self.all("SELECT * FROM access WHERE expires > 0 ORDER BY access", [], |row| {
            Ok(ApiToken {
                number: unsigned(row, "access")?,
                hash: row.get("hash")?,
                role: role(row)?,
                label: row.get("label")?,
                made: time(row, "made")?,
                made_by: row.get("made_by")?,
                expires: time(row, "expires")?,
            })
        })
    }
}

impl WriteTx<'_> {
    /// Inserts or replaces a record of sign-outs or failed PIN attempts.
    ///
    /// # Errors
    /// If the write fails.
    pub fn save_sign_in_record(&self, name: &str, content: &str) -> Result<()> {
        self.run("INSERT OR REPLACE INTO sign_in_records VALUES (?1, ?2)", [name, content])
    }

    /// Inserts or updates a staff member.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_member(&self, member: &Member) -> Result<()> {
        let Member { name, role, pin, added, removed } = member;
        self.run(
            "INSERT OR REPLACE INTO staff VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            params![
                key(name),
                name,
                Text(role),
                pin.as_ref().map(|pin| &pin.0),
                Millis(*added),
                removed.map(Millis),
            ],
        )
    }

    /// Puts a staff member on duty for a patient or the whole ward. Returns false if they already were.
    ///
    /// # Errors
    /// If the write fails.
    pub fn begin_duty(&self, duty: &Duty) -> Result<bool> {
        let begun = self.execute(
            "INSERT OR IGNORE INTO duty VALUES (?1, ?2, ?3, (SELECT coalesce(max(turn), 0) + 1 FROM duty))",
            params![duty.member, patient(duty.patient.as_ref()), Millis(duty.since)],
        )?;
        Ok(begun > 0)
    }

    /// Ends a staff member's duty for one patient, or all their duties if `of` is `None`. Returns whether any ended.
    ///
    /// # Errors
    /// If the write fails.
    pub fn end_duty(&self, name: &str, of: Option<&PatientId>) -> Result<bool> {
        let sql = "DELETE FROM duty WHERE member = ?1 AND ?2 IN ('', patient)";
        Ok(self.execute(sql, params![key(name), patient(of)])? > 0)
    }

    /// Ends all duties specific to a patient who is being discharged.
    ///
    /// # Errors
    /// If the write fails.
    pub fn end_duties_for(&self, patient: &PatientId) -> Result<()> {
        self.run("DELETE FROM duty WHERE patient = ?1", [Text(patient)])
    }

    /// Stores an API token and assigns its number.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_access(&self, access: ApiToken) -> Result<ApiToken> {
        let ApiToken { number: _, hash, role, label, made, made_by, expires } = &access;
        let number = self.insert(
            "INSERT INTO access (hash, role, label, made, made_by, expires) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            params![hash, Text(role), label, Millis(*made), made_by, Millis(*expires)],
        )?;
        Ok(ApiToken { number: number.unsigned_abs(), ..access })
    }

    /// Revokes an API token.
    ///
    /// # Errors
    /// If the write fails.
    pub fn end_access(&self, number: u64) -> Result<()> {
        self.run("UPDATE access SET expires = 0 WHERE access = ?1", [integer(number)])
    }
}

/// The value of the `duty.patient` column, which is empty for the whole ward.
fn patient(patient: Option<&PatientId>) -> &str {
    patient.map_or("", PatientId::as_str)
}

fn member(row: &Row<'_>) -> rusqlite::Result<Member> {
    Ok(Member {
        name: row.get("name")?,
        role: role(row)?,
        pin: row.get::<_, Option<String>>("pin")?.map(Hash),
        added: time(row, "added")?,
        removed: optional_time(row, "removed")?,
    })
}

fn role(row: &Row<'_>) -> rusqlite::Result<Role> {
    Role::of_token(row.get_ref("role")?.as_str()?).map_err(|error| FromSqlError::Other(error.into()).into())
}

/// The name that identifies the caller using an API token.
pub fn token_name(access: &ApiToken) -> String {
    let label = access.label.as_ref().map_or_else(String::new, |label| format!(" ({label})"));
    format!("token {}{label}", access.number)
}
