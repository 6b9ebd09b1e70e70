//! Stores alarms and their escalation times.

use alarms::{Alarm, EscalationTimes, Reminders};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Params, Row, params};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, optional_time, to_json},
};

/// A stored alarm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// The alarm's current or final state.
    pub alarm: Alarm,
    /// When the alarm ended.
    pub ended: Option<UnixMillis>,
}

impl ReadTx<'_> {
    /// Returns the active alarms and the highest alarm number ever assigned.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn active_alarms(&self) -> Result<(Vec<Alarm>, u64)> {
        let sql = "SELECT * FROM alarms INDEXED BY active_alarms WHERE ended IS NULL ORDER BY alarm";
        let active = self.episodes(sql, [])?.into_iter().map(|episode| episode.alarm).collect();
        let sql = "SELECT max(last) AS last FROM (SELECT max(alarm) AS last FROM alarms UNION ALL SELECT max(alarm) FROM erased)";
        let last: Option<i64> = self.value(sql, [])?.flatten();
        Ok((active, last.and_then(|last| u64::try_from(last).ok()).unwrap_or_default()))
    }

    /// Returns up to `limit` active or ended alarms, newest first, optionally for one patient.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn past_alarms(&self, patient: Option<&PatientId>, limit: u32) -> Result<Vec<Episode>> {
        match patient {
            Some(patient) => {
                let sql = "SELECT * FROM alarms INDEXED BY alarms_of_patient WHERE patient = ?1 ORDER BY alarm DESC LIMIT ?2";
                self.episodes(sql, params![Text(patient), limit])
            }
            None => self.episodes("SELECT * FROM alarms ORDER BY alarm DESC LIMIT ?1", [limit]),
        }
    }

    /// Returns up to `limit` alarms numbered below `number`, newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alarms_before(&self, number: u64, limit: u32) -> Result<Vec<Episode>> {
        let sql = "SELECT * FROM alarms WHERE alarm < ?1 ORDER BY alarm DESC LIMIT ?2";
        self.episodes(sql, params![integer(number), limit])
    }

    /// Returns the alarm with this number.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alarm(&self, number: u64) -> Result<Option<Episode>> {
        Ok(self.first("SELECT * FROM alarms WHERE alarm = ?1", [integer(number)], episode)?.flatten())
    }

    /// Returns the alarm table's version counter, which increases whenever an alarm is written.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alarms_version(&self) -> Result<i64> {
        let sql = "SELECT version FROM alarms ORDER BY version DESC LIMIT 1";
        Ok(self.value(sql, [])?.unwrap_or_default())
    }

    /// Whether the alarm was written after `version`.
    fn alarm_is_newer(&self, number: u64, version: i64) -> Result<bool> {
        self.exists("SELECT 1 FROM alarms WHERE alarm = ?1 AND version > ?2", [integer(number), version])
    }

    /// Returns the ECG stored with an alarm.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn ecg(&self, number: u64) -> Result<Option<Vec<u8>>> {
        let sql = "SELECT ecg FROM alarms WHERE alarm = ?1";
        Ok(self.value(sql, [integer(number)])?.flatten())
    }

    /// # Errors
    /// If the store fails.
    pub fn alarm_reminders(&self) -> Result<Reminders> {
        self.json_setting("SELECT alarm_reminders FROM identity WHERE doctor = ?1")
    }

    /// Returns the alarm escalation times.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alarm_times(&self) -> Result<EscalationTimes> {
        self.json_setting("SELECT alarm_times FROM identity WHERE doctor = ?1")
    }

    /// Reads a setting of this doctor, or its default if none is stored.
    fn json_setting<T: DeserializeOwned + Default>(&self, sql: &str) -> Result<T> {
        let stored: Option<String> = self.value(sql, [Text(self.doctor)])?.flatten();
        stored.map_or_else(|| Ok(T::default()), |stored| serde_json::from_str(&stored).map_err(damaged))
    }

    /// Runs a query for alarms, skipping rows that cannot be decoded.
    fn episodes(&self, sql: &str, params: impl Params) -> Result<Vec<Episode>> {
        Ok(self.all(sql, params, episode)?.into_iter().flatten().collect())
    }
}

impl WriteTx<'_> {
    /// Inserts or updates an alarm.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_alarm(&self, Episode { alarm, ended }: &Episode) -> Result<()> {
        self.run(
            "INSERT INTO alarms VALUES (?1, ?2, ?3, ?4, ?5, NULL, (SELECT coalesce(max(version), 0) + 1 FROM alarms), NULL)
             ON CONFLICT (alarm) DO UPDATE SET began = excluded.began, ended = excluded.ended, episode = excluded.episode, version = excluded.version",
            params![
                integer(alarm.number),
                alarm.patient.as_ref().map(Text),
                Millis(alarm.began.wall),
                ended.map(Millis),
                to_json(alarm)?,
            ],
        )
    }

    /// Stores a snapshot of an alarm taken at `version`, unless the alarm has been stored or its patient erased since
    /// then.
    ///
    /// # Errors
    /// If the store fails.
    pub fn save_alarm_copy(&self, episode: &Episode, version: i64) -> Result<()> {
        let erasure = episode.alarm.patient.as_ref().map(|patient| self.erasure(patient));
        if erasure.transpose()?.flatten().is_none() && !self.alarm_is_newer(episode.alarm.number, version)? {
            self.keep_alarm(episode)?;
        }
        Ok(())
    }

    /// Stores the ECG recorded for an alarm.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_ecg(&self, alarm: u64, ecg: &[u8]) -> Result<()> {
        let sql =
            "UPDATE alarms SET ecg = ?2, version = (SELECT max(version) + 1 FROM alarms) WHERE alarm = ?1";
        self.run(sql, params![integer(alarm), ecg])
    }

    /// # Errors
    /// If the store fails.
    pub fn save_alarm_reminders(&self, reminders: &Reminders) -> Result<()> {
        let sql = "UPDATE identity SET alarm_reminders = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), to_json(reminders)?])
    }

    /// Stores the alarm escalation times.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_alarm_times(&self, times: &EscalationTimes) -> Result<()> {
        let sql = "UPDATE identity SET alarm_times = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), to_json(times)?])
    }
}

/// Decodes an alarm row. An unreadable alarm is logged and skipped, so that it cannot stop the ward.
pub(crate) fn episode(row: &Row<'_>) -> rusqlite::Result<Option<Episode>> {
    let alarm = serde_json::from_str(row.get_ref("episode")?.as_str()?);
    let alarm = alarm
        .inspect_err(|error| tracing::error!(%error, "a stored alarm cannot be read and was skipped"))
        .ok();
    let ended = optional_time(row, "ended")?;
    Ok(alarm.map(|alarm| Episode { alarm, ended }))
}
