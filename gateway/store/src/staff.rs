//! Who works here, who is on duty for whom, and the tokens of other programs. There are few of each.

use gateway_model::{actor::Role, pin::Hash};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Row, params, types::FromSqlError};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, optional_time, text, time, unsigned},
};

/// Somebody who works here, or did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// What people call them.
    pub name: String,
    /// What they are.
    pub role: Role,
    /// What is kept of their PIN; who has left has none.
    pub pin: Option<Hash>,
    /// When they came.
    pub added: UnixMillis,
    /// When they left.
    pub removed: Option<UnixMillis>,
}

/// The same for all names that differ by capitals alone.
#[must_use]
pub fn key(name: &str) -> String {
    name.to_lowercase()
}

/// Somebody answers for a patient, or for all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Duty {
    /// The [`key`] of who does.
    pub member: String,
    /// For whom; absent: for the whole ward.
    pub patient: Option<PatientId>,
    /// Since when.
    pub since: UnixMillis,
}

/// A token with which another program asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// Its number; 0: it gets one.
    pub number: u64,
    /// The hash of the token.
    pub hash: [u8; 32],
    /// What it may do.
    pub role: Role,
    /// What it is for.
    pub label: Option<String>,
    /// When it was made.
    pub made: UnixMillis,
    /// By whom.
    pub made_by: String,
    /// The first moment at which it is worth nothing.
    pub expires: UnixMillis,
}

impl ReadTx<'_> {
    /// Those who work here, by name.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn staff(&self) -> Result<Vec<Member>> {
        self.all("SELECT * FROM staff WHERE removed IS NULL ORDER BY member", [], member)
    }

    /// Who has or had this name.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn member(&self, name: &str) -> Result<Option<Member>> {
        self.first("SELECT * FROM staff WHERE member = ?1", [key(name)], member)
    }

    /// Who is on duty, in the order in which they came.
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

    /// All tokens that were not taken back, the oldest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn access(&self) -> Result<Vec<Access>> {
        self.all("SELECT * FROM access WHERE expires > 0 ORDER BY access", [], |row| {
            Ok(Access {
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
    /// Keeps what is known of a member of the staff, in place of what was.
    ///
    /// # Errors
    /// The disk's.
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

    /// Somebody answers for a patient from now on, or for all; false if they did already.
    ///
    /// # Errors
    /// The disk's.
    pub fn begin_duty(&self, duty: &Duty) -> Result<bool> {
        let begun = self.execute(
            "INSERT OR IGNORE INTO duty VALUES (?1, ?2, ?3, (SELECT coalesce(max(turn), 0) + 1 FROM duty))",
            params![duty.member, patient(duty.patient.as_ref()), Millis(duty.since)],
        )?;
        Ok(begun > 0)
    }

    /// Somebody does not answer for a patient any more; without one, for nobody. False if they did not before.
    ///
    /// # Errors
    /// The disk's.
    pub fn end_duty(&self, name: &str, of: Option<&PatientId>) -> Result<bool> {
        let sql = "DELETE FROM duty WHERE member = ?1 AND ?2 IN ('', patient)";
        Ok(self.execute(sql, params![key(name), patient(of)])? > 0)
    }

    /// Nobody answers for a patient alone any more, who leaves.
    ///
    /// # Errors
    /// The disk's.
    pub fn end_duties_for(&self, patient: &PatientId) -> Result<()> {
        self.run("DELETE FROM duty WHERE patient = ?1", [Text(patient)])
    }

    /// Keeps a token and gives it a number.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_access(&self, access: Access) -> Result<Access> {
        let Access { number: _, hash, role, label, made, made_by, expires } = &access;
        let number = self.insert(
            "INSERT INTO access (hash, role, label, made, made_by, expires) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            params![hash, Text(role), label, Millis(*made), made_by, Millis(*expires)],
        )?;
        Ok(Access { number: number.unsigned_abs(), ..access })
    }

    /// Takes a token back.
    ///
    /// # Errors
    /// The disk's.
    pub fn end_access(&self, number: u64) -> Result<()> {
        self.run("UPDATE access SET expires = 0 WHERE access = ?1", [integer(number)])
    }
}

/// The column of a duty.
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

/// What is said of who asks with a token.
pub fn token_name(access: &Access) -> String {
    let label = access.label.as_ref().map_or_else(String::new, |label| format!(" ({label})"));
    format!("token {}{label}", access.number)
}
