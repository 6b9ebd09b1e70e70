//! Alarms, each from its beginning to its end, and after which times they go on to others.

use alarms::{Alarm, Reminders, Times};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Params, Row, params};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, optional_time, to_json},
};

/// An alarm as it is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// How it is, or was in the end.
    pub alarm: Alarm,
    /// When it ended.
    pub ended: Option<UnixMillis>,
}

impl ReadTx<'_> {
    /// Those that have not ended, and the highest number that was ever given.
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

    /// Up to `limit` of all that there ever were, the newest first; of one patient, if one is said.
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

    /// The last `limit` before one, the newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alarms_before(&self, number: u64, limit: u32) -> Result<Vec<Episode>> {
        let sql = "SELECT * FROM alarms WHERE alarm < ?1 ORDER BY alarm DESC LIMIT ?2";
        self.episodes(sql, params![integer(number), limit])
    }

    /// One of them.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alarm(&self, number: u64) -> Result<Option<Episode>> {
        Ok(self.first("SELECT * FROM alarms WHERE alarm = ?1", [integer(number)], episode)?.flatten())
    }

    /// A number that grows with every write of an alarm.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alarms_version(&self) -> Result<i64> {
        let sql = "SELECT version FROM alarms ORDER BY version DESC LIMIT 1";
        Ok(self.value(sql, [])?.unwrap_or_default())
    }

    /// Whether an alarm was written after that version.
    fn alarm_is_newer(&self, number: u64, version: i64) -> Result<bool> {
        self.exists("SELECT 1 FROM alarms WHERE alarm = ?1 AND version > ?2", [integer(number), version])
    }

    /// The signal that was asked for when it began.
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

    /// After which times alarms go on.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alarm_times(&self) -> Result<Times> {
        self.json_setting("SELECT alarm_times FROM identity WHERE doctor = ?1")
    }

    /// Reads a setting of this doctor, or its default if none is stored.
    fn json_setting<T: DeserializeOwned + Default>(&self, sql: &str) -> Result<T> {
        let stored: Option<String> = self.value(sql, [Text(self.doctor)])?.flatten();
        stored.map_or_else(|| Ok(T::default()), |stored| serde_json::from_str(&stored).map_err(damaged))
    }

    /// The readable alarms that a query returns.
    fn episodes(&self, sql: &str, params: impl Params) -> Result<Vec<Episode>> {
        Ok(self.all(sql, params, episode)?.into_iter().flatten().collect())
    }
}

impl WriteTx<'_> {
    /// Keeps how an alarm is, in place of how it was.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_alarm(&self, Episode { alarm, ended }: &Episode) -> Result<()> {
        self.run(
            "INSERT INTO alarms VALUES (?1, ?2, ?3, ?4, ?5, NULL, (SELECT coalesce(max(version), 0) + 1 FROM alarms))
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

    /// Stores a copy that was taken at `version`, unless the alarm has been stored or its patient erased since then.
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

    /// Keeps the signal that was asked for when an alarm began.
    ///
    /// # Errors
    /// The disk's.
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

    /// Keeps after which times alarms go on.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_alarm_times(&self, times: &Times) -> Result<()> {
        let sql = "UPDATE identity SET alarm_times = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), to_json(times)?])
    }
}

/// A ward does not stand still over an alarm that cannot be read.
pub(crate) fn episode(row: &Row<'_>) -> rusqlite::Result<Option<Episode>> {
    let alarm = serde_json::from_str(row.get_ref("episode")?.as_str()?);
    let alarm = alarm.inspect_err(|error| tracing::error!(%error, "an alarm cannot be read")).ok();
    let ended = optional_time(row, "ended")?;
    Ok(alarm.map(|alarm| Episode { alarm, ended }))
}
