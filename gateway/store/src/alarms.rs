//! Alarms, each from its beginning to its end, and after which times they go on to others.

use alarms::{Alarm, Reminders, Times};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Row, params};
use serde::{Deserialize, Serialize};

use crate::{
    column::{Millis, Text, damaged, integer, optional_time},
    error::StoreError,
    transaction::{Ledger, View},
};

/// An alarm as it is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// How it is, or was in the end.
    pub alarm: Alarm,
    /// When it ended.
    pub ended: Option<UnixMillis>,
}

impl View<'_> {
    /// Those that have not ended, and the highest number that was ever given.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn active_alarms(&self) -> Result<(Vec<Alarm>, u64), StoreError> {
        let sql = "SELECT * FROM alarms INDEXED BY active_alarms WHERE ended IS NULL ORDER BY alarm";
        let active = self.all(sql, [], episode)?;
        let sql = "SELECT max(last) AS last FROM (SELECT max(alarm) AS last FROM alarms UNION ALL SELECT max(alarm) FROM erased)";
        let last = self.first(sql, [], |row| {
            Ok(row.get::<_, Option<i64>>("last")?.map(|last| u64::try_from(last).unwrap_or_default()))
        })?;
        Ok((
            active.into_iter().flatten().map(|episode| episode.alarm).collect(),
            last.flatten().unwrap_or_default(),
        ))
    }

    /// Up to `limit` of all that there ever were, the newest first; of one patient, if one is said.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn past_alarms(&self, patient: Option<&PatientId>, limit: u32) -> Result<Vec<Episode>, StoreError> {
        let past = match patient {
            Some(patient) => {
                let sql = "SELECT * FROM alarms INDEXED BY alarms_of_patient WHERE patient = ?1 ORDER BY alarm DESC LIMIT ?2";
                self.all(sql, params![Text(patient), limit], episode)
            }
            None => self.all("SELECT * FROM alarms ORDER BY alarm DESC LIMIT ?1", [limit], episode),
        };
        Ok(past?.into_iter().flatten().collect())
    }

    /// The last `limit` before one, the newest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn alarms_before(&self, number: u64, limit: u32) -> Result<Vec<Episode>, StoreError> {
        let sql = "SELECT * FROM alarms WHERE alarm < ?1 ORDER BY alarm DESC LIMIT ?2";
        Ok(self.all(sql, params![integer(number), limit], episode)?.into_iter().flatten().collect())
    }

    /// One of them.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn alarm(&self, number: u64) -> Result<Option<Episode>, StoreError> {
        Ok(self.first("SELECT * FROM alarms WHERE alarm = ?1", [integer(number)], episode)?.flatten())
    }

    /// A number that grows with every write of an alarm.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alarms_version(&self) -> Result<i64, StoreError> {
        let sql = "SELECT version FROM alarms ORDER BY version DESC LIMIT 1";
        Ok(self.first(sql, [], |row| row.get("version"))?.unwrap_or_default())
    }

    /// Whether an alarm was written after that version.
    fn alarm_is_newer(&self, number: u64, version: i64) -> Result<bool, StoreError> {
        self.exists("SELECT 1 FROM alarms WHERE alarm = ?1 AND version > ?2", [integer(number), version])
    }

    /// The signal that was asked for when it began.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn ecg(&self, number: u64) -> Result<Option<Vec<u8>>, StoreError> {
        let sql = "SELECT ecg FROM alarms WHERE alarm = ?1";
        Ok(self.first(sql, [integer(number)], |row| row.get("ecg"))?.flatten())
    }

    /// # Errors
    /// If the store fails.
    pub fn alarm_reminders(&self) -> Result<Reminders, StoreError> {
        let sql = "SELECT alarm_reminders FROM identity WHERE doctor = ?1";
        let json = self.first(sql, [Text(self.doctor)], |row| row.get::<_, Option<String>>(0))?.flatten();
        json.map_or_else(|| Ok(Reminders::default()), |json| serde_json::from_str(&json).map_err(damaged))
    }

    /// After which times alarms go on.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn alarm_times(&self) -> Result<Times, StoreError> {
        let sql = "SELECT alarm_times FROM identity WHERE doctor = ?1";
        let kept = self.first(sql, [Text(self.doctor)], |row| row.get::<_, Option<String>>("alarm_times"))?;
        kept.flatten()
            .map_or_else(|| Ok(Times::default()), |kept| serde_json::from_str(&kept).map_err(damaged))
    }
}

impl Ledger<'_> {
    /// Keeps how an alarm is, in place of how it was.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_alarm(&self, Episode { alarm, ended }: &Episode) -> Result<(), StoreError> {
        self.execute(
            "INSERT INTO alarms VALUES (?1, ?2, ?3, ?4, ?5, NULL, (SELECT coalesce(max(version), 0) + 1 FROM alarms))
             ON CONFLICT (alarm) DO UPDATE SET began = excluded.began, ended = excluded.ended, episode = excluded.episode, version = excluded.version",
            params![
                integer(alarm.number),
                alarm.patient.as_ref().map(Text),
                Millis(alarm.began.wall),
                ended.map(Millis),
                serde_json::to_string(alarm).map_err(damaged)?,
            ],
        )?;
        Ok(())
    }

    /// Stores a copy that was taken at `version`, unless the alarm has been stored or its patient erased since then.
    ///
    /// # Errors
    /// If the store fails.
    pub fn save_alarm_copy(&self, episode: &Episode, version: i64) -> Result<(), StoreError> {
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
    pub fn keep_ecg(&self, alarm: u64, ecg: &[u8]) -> Result<(), StoreError> {
        let sql =
            "UPDATE alarms SET ecg = ?2, version = (SELECT max(version) + 1 FROM alarms) WHERE alarm = ?1";
        self.execute(sql, params![integer(alarm), ecg])?;
        Ok(())
    }

    /// # Errors
    /// If the store fails.
    pub fn save_alarm_reminders(&self, reminders: &Reminders) -> Result<(), StoreError> {
        let json = serde_json::to_string(reminders).map_err(damaged)?;
        self.execute(
            "UPDATE identity SET alarm_reminders = ?2 WHERE doctor = ?1",
            params![Text(self.doctor), json],
        )?;
        Ok(())
    }

    /// Keeps after which times alarms go on.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_alarm_times(&self, times: &Times) -> Result<(), StoreError> {
        let times = serde_json::to_string(times).map_err(damaged)?;
        self.execute(
            "UPDATE identity SET alarm_times = ?2 WHERE doctor = ?1",
            params![Text(self.doctor), times],
        )?;
        Ok(())
    }
}

/// A ward does not stand still over an alarm that cannot be read.
pub(crate) fn episode(row: &Row<'_>) -> rusqlite::Result<Option<Episode>> {
    let alarm = serde_json::from_str(row.get_ref("episode")?.as_str()?);
    let alarm = alarm.inspect_err(|error| tracing::error!(%error, "an alarm cannot be read")).ok();
    let ended = optional_time(row, "ended")?;
    Ok(alarm.map(|alarm| Episode { alarm, ended }))
}
