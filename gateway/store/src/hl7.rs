//! Stores HL7 monitors, the values that await a decision about their patient, and the fingerprints of stored values.

use std::net::IpAddr;

use protocol::{
    id::{DeviceId, PatientId, WearableName},
    time::UnixMillis,
    vitals::Quantity,
};
use rusqlite::params;
use serde::{Deserialize, Serialize};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, json, text, time, to_json, unsigned},
};

/// A monitor, as it identified itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hl7Monitor {
    pub name: WearableName,
    /// The name of the configured peer that it sends through.
    pub peer: String,
    pub address: IpAddr,
    pub location: String,
    pub equipment: Option<String>,
    /// By how many milliseconds the times of its continuous values, and of its other messages, are behind.
    pub behind_ms: [Option<i64>; 2],
    /// The fingerprint of its last cuff measurement that had no time of its own.
    pub last_cuff: Option<i64>,
}

/// Values that came with another patient's id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HeldValues {
    pub taken: UnixMillis,
    pub simulated: bool,
    pub quantities: Vec<Quantity>,
}

/// How many held values a monitor has for one patient id, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldSummary {
    pub since: UnixMillis,
    pub count: u64,
}

#[expect(clippy::missing_errors_doc, reason = "each fails only if the store does")]
impl ReadTx<'_> {
    pub fn hl7_monitors(&self) -> Result<Vec<(DeviceId, Hl7Monitor)>> {
        self.all("SELECT * FROM hl7_monitors", [], |row| Ok((text(row, "device")?, json(row, "content")?)))
    }

    /// A monitor's accepted patient ids, and whether staff confirmed each.
    pub fn hl7_patient_ids(&self, device: DeviceId) -> Result<Vec<(String, bool)>> {
        let sql = "SELECT id, confirmed FROM hl7_patient_ids WHERE device = ?1";
        self.all(sql, [Text(device)], |row| Ok((row.get("id")?, row.get("confirmed")?)))
    }

    pub fn hl7_held_summaries(&self, device: DeviceId) -> Result<Vec<(String, HeldSummary)>> {
        let sql =
            "SELECT id, min(taken) AS since, count(*) AS count FROM hl7_held WHERE device = ?1 GROUP BY id";
        self.all(sql, [Text(device)], |row| {
            Ok((row.get("id")?, HeldSummary { since: time(row, "since")?, count: unsigned(row, "count")? }))
        })
    }

    /// The first held values of a patient id, with their row numbers.
    pub fn hl7_held(&self, device: DeviceId, id: &str) -> Result<Vec<(i64, HeldValues)>> {
        let sql = "SELECT n, content FROM hl7_held WHERE device = ?1 AND id = ?2 ORDER BY n LIMIT 512";
        self.all(sql, params![Text(device), id], |row| Ok((row.get("n")?, json(row, "content")?)))
    }

    /// All fingerprints, those that expire first at the front.
    pub fn hl7_marks(&self) -> Result<Vec<(DeviceId, i64)>> {
        self.all("SELECT * FROM hl7_marks ORDER BY expires", [], |row| {
            Ok((text(row, "device")?, row.get("mark")?))
        })
    }
}

#[expect(clippy::missing_errors_doc, reason = "each fails only if the store does")]
impl WriteTx<'_> {
    pub fn save_hl7_monitor(&self, device: DeviceId, monitor: &Hl7Monitor) -> Result<()> {
        let sql =
            "INSERT INTO hl7_monitors VALUES (?1, ?2) ON CONFLICT DO UPDATE SET content = excluded.content";
        self.run(sql, params![Text(device), to_json(monitor)?])
    }

    /// Deletes the patient ids and held values of a monitor's earlier assignment.
    pub fn reset_hl7_monitor(&self, device: DeviceId) -> Result<()> {
        self.run("DELETE FROM hl7_patient_ids WHERE device = ?1", [Text(device)])?;
        self.run("DELETE FROM hl7_held WHERE device = ?1", [Text(device)])
    }

    pub fn accept_hl7_patient_id(
        &self,
        device: DeviceId,
        id: &str,
        patient: &PatientId,
        is_confirmed: bool,
    ) -> Result<()> {
        self.refuse_if_erased(patient)?;
        let sql = "INSERT OR REPLACE INTO hl7_patient_ids VALUES (?1, ?2, ?3, ?4)";
        self.run(sql, params![Text(device), id, Text(patient), is_confirmed])
    }

    pub fn hold_hl7_values(
        &self,
        device: DeviceId,
        id: &str,
        patient: &PatientId,
        values: &HeldValues,
    ) -> Result<()> {
        self.refuse_if_erased(patient)?;
        let row = params![Text(device), id, Text(patient), Millis(values.taken), to_json(values)?];
        self.run("INSERT INTO hl7_held VALUES (NULL, ?1, ?2, ?3, ?4, ?5)", row)
    }

    /// Deletes the held values of a patient id up to a row number.
    pub fn delete_hl7_held(&self, device: DeviceId, id: &str, last: i64) -> Result<()> {
        self.run(
            "DELETE FROM hl7_held WHERE device = ?1 AND id = ?2 AND n <= ?3",
            params![Text(device), id, last],
        )
    }

    pub fn add_hl7_mark(&self, device: DeviceId, mark: i64, expires: UnixMillis) -> Result<()> {
        self.run(
            "INSERT OR IGNORE INTO hl7_marks VALUES (?1, ?2, ?3)",
            params![Millis(expires), Text(device), mark],
        )
    }

    pub fn prune_hl7_marks(&self, now: UnixMillis) -> Result<()> {
        self.run("DELETE FROM hl7_marks WHERE expires < ?1", [Millis(now)])
    }
}
