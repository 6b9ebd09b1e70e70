//! Stores staff members' notification channels, rotas (on-call schedules) and quiet hours. These tables stay small.

use gateway_model::{
    hours::Hours,
    view::{ChannelKind, HoursKind},
};
use protocol::time::UnixMillis;
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, text, time},
};

/// A staff member's address on one notification channel.
#[derive(Clone, PartialEq, Eq)]
pub struct Contact {
    /// The staff member's lookup [`key`](super::staff::key).
    pub member: String,
    pub kind: ChannelKind,
    pub address: String,
    /// Whether the staff member chose to include patient names in notifications.
    pub names: bool,
    pub added: UnixMillis,
    pub added_by: String,
}

// `Debug` omits the address, because anyone who knows an ntfy topic can read its messages.
impl std::fmt::Debug for Contact {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Contact({}, {})", self.member, self.kind)
    }
}

/// A staff member's rota or quiet hours.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timetable {
    pub member: String,
    pub kind: HoursKind,
    pub hours: Hours,
    pub changed: UnixMillis,
    pub changed_by: String,
    /// The shift for which the rota has put the staff member on duty.
    pub shift: Option<String>,
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn contacts(&self) -> Result<Vec<Contact>> {
        self.all("SELECT * FROM channels ORDER BY member, kind", [], |row| {
            Ok(Contact {
                member: row.get("member")?,
                kind: text(row, "kind")?,
                address: row.get("address")?,
                names: row.get("names")?,
                added: time(row, "added")?,
                added_by: row.get("added_by")?,
            })
        })
    }

    /// Returns a notification channel's saved delivery state, or an empty string if there is none.
    ///
    /// # Errors
    /// If the store fails.
    pub fn delivery_state(&self, contact: &Contact) -> Result<String> {
        let sql = "SELECT told FROM channels WHERE member = ?1 AND kind = ?2";
        Ok(self.value(sql, params![contact.member, Text(&contact.kind)])?.unwrap_or_default())
    }

    /// # Errors
    /// If the store fails.
    pub fn timetables(&self) -> Result<Vec<Timetable>> {
        self.all("SELECT * FROM timetables ORDER BY member, kind", [], |row| {
            Ok(Timetable {
                member: row.get("member")?,
                kind: text(row, "kind")?,
                hours: text(row, "hours")?,
                changed: time(row, "changed")?,
                changed_by: row.get("changed_by")?,
                shift: row.get("shift")?,
            })
        })
    }
}

impl WriteTx<'_> {
    /// Stores a staff member's contact, replacing their existing one of the same kind.
    ///
    /// # Errors
    /// If the store fails.
    pub fn save_contact(&self, contact: &Contact) -> Result<()> {
        let Contact { member, kind, address, names, added, added_by } = contact;
        let sql = "INSERT OR REPLACE INTO channels VALUES (?1, ?2, ?3, ?4, ?5, ?6, '')";
        self.run(sql, params![member, Text(kind), address, names, Millis(*added), added_by])
    }

    /// # Errors
    /// If the store fails.
    pub fn save_delivery_state(&self, contact: &Contact, saved_state: &str) -> Result<()> {
        let sql = "UPDATE channels SET told = ?4 WHERE member = ?1 AND kind = ?2 AND added = ?3";
        self.run(sql, params![contact.member, Text(&contact.kind), Millis(contact.added), saved_state])
    }

    /// Deletes a staff member's contact, and returns whether it existed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn delete_contact(&self, member: &str, kind: ChannelKind) -> Result<bool> {
        let sql = "DELETE FROM channels WHERE member = ?1 AND kind = ?2";
        Ok(self.execute(sql, params![member, Text(&kind)])? > 0)
    }

    /// # Errors
    /// If the store fails.
    pub fn save_timetable(&self, timetable: &Timetable) -> Result<()> {
        let Timetable { member, kind, hours, changed, changed_by, shift } = timetable;
        let sql = "INSERT OR REPLACE INTO timetables VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
        self.run(sql, params![member, Text(kind), Text(hours), Millis(*changed), changed_by, shift])
    }

    /// # Errors
    /// If the store fails.
    pub fn save_shift(&self, member: &str, shift: Option<&str>) -> Result<()> {
        let sql = "UPDATE timetables SET shift = ?3 WHERE member = ?1 AND kind = ?2";
        self.run(sql, params![member, Text(&HoursKind::Rota), shift])
    }

    /// # Errors
    /// If the store fails.
    pub fn delete_timetable(&self, member: &str, kind: HoursKind) -> Result<()> {
        let sql = "DELETE FROM timetables WHERE member = ?1 AND kind = ?2";
        self.run(sql, params![member, Text(&kind)])
    }

    /// Deletes a departing staff member's channels and timetables, so that adding them again does not reactivate an old
    /// phone.
    ///
    /// # Errors
    /// If the store fails.
    pub fn delete_channels_of(&self, member: &str) -> Result<()> {
        self.execute("DELETE FROM channels WHERE member = ?1", [member])?;
        self.run("DELETE FROM timetables WHERE member = ?1", [member])
    }
}
