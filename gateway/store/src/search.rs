//! What there is of one patient up to a time, the newest first and so many rows at once, for searches in pages.

use protocol::{
    id::{AlertId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result,
    column::{Millis, Text, integer, text, unsigned},
    observations::Observed,
    record::observed,
};

/// A time and a number, up to which rows are wanted.
type UpTo = (UnixMillis, u64);

impl ReadTx<'_> {
    /// Observations, each with its number.
    ///
    /// # Errors
    /// If the store fails.
    pub fn observed_up_to(
        &self,
        patient: &PatientId,
        since: UnixMillis,
        (time, n): UpTo,
        limit: u32,
    ) -> Result<Vec<(u64, Observed)>> {
        let sql = "SELECT * FROM observed WHERE patient = ?1 AND time >= ?2 AND (time, n) <= (?3, ?4)
                   ORDER BY time DESC, n DESC LIMIT ?5";
        self.all(sql, params![Text(patient), Millis(since), Millis(time), integer(n), limit], |row| {
            observed(patient, row)
        })
    }

    /// When alarms began that have an ECG, and their numbers.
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

    /// The ids of alerts to anybody. They begin with their time.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alerts_up_to(&self, since: UnixMillis, time: UnixMillis, limit: u32) -> Result<Vec<AlertId>> {
        let sql = "SELECT alert FROM alerts WHERE doctor = ?1 AND alert BETWEEN ?2 AND ?3 ORDER BY alert DESC LIMIT ?4";
        let (first, last) = (AlertId::new(since, [0; 10]), AlertId::new(time, [0xff; 10]));
        self.all(sql, params![Text(self.doctor), Text(first), Text(last), limit], |row| text(row, "alert"))
    }
}
