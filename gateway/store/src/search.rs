//! Queries for paged searches of a patient's data, newest first.

use protocol::{
    id::{AlertId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result,
    column::{Millis, Text, integer, text, unsigned},
    observations::ObservationRecord,
    record::observed,
};

/// The inclusive upper bound of a page: a time and a row number.
type UpTo = (UnixMillis, u64);

impl ReadTx<'_> {
    /// Returns a page of a patient's observations with their numbers, newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn observed_up_to(
        &self,
        patient: &PatientId,
        since: UnixMillis,
        (time, n): UpTo,
        limit: u32,
    ) -> Result<Vec<(u64, ObservationRecord)>> {
        let sql = "SELECT * FROM observed WHERE patient = ?1 AND time >= ?2 AND (time, n) <= (?3, ?4)
                   ORDER BY time DESC, n DESC LIMIT ?5";
        self.all(sql, params![Text(patient), Millis(since), Millis(time), integer(n), limit], |row| {
            observed(patient, row)
        })
    }

    /// Returns the start times and numbers of a patient's alarms that have an ECG, newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn ecgs_up_to(
        &self,
        patient: &PatientId,
        since: UnixMillis,
        (time, n): UpTo,
        limit: u32,
    ) -> Result<Vec<(u64, u64)>> {
        let sql = "SELECT began, alarm FROM alarms INDEXED BY ecg_of_patient
                   WHERE patient = ?1 AND ecg IS NOT NULL AND began >= ?2 AND (began, alarm) <= (?3, ?4)
                   ORDER BY began DESC, alarm DESC LIMIT ?5";
        self.all(sql, params![Text(patient), Millis(since), Millis(time), integer(n), limit], |row| {
            Ok((unsigned(row, "began")?, unsigned(row, "alarm")?))
        })
    }

    /// Returns the ids of all patients' alerts in a time range, newest first. Alert ids sort by creation time.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alerts_up_to(&self, since: UnixMillis, time: UnixMillis, limit: u32) -> Result<Vec<AlertId>> {
        let sql = "SELECT alert FROM alerts WHERE doctor = ?1 AND alert BETWEEN ?2 AND ?3 ORDER BY alert DESC LIMIT ?4";
        let (first, last) = (AlertId::new(since, [0; 10]), AlertId::new(time, [0xff; 10]));
        self.all(sql, params![Text(self.doctor), Text(first), Text(last), limit], |row| text(row, "alert"))
    }
}
