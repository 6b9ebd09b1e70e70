//! Stores manual observations of patients, with their author and time. The table is append-only.

use alarms::{Alarm, Condition, ENTERED_WITHIN};
use gateway_model::{news2::Total, observation::Observation};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, optional_time, to_json},
    record::observed,
};

/// Number of recent observations loaded per patient, which should cover every manually observed sign.
pub const RECENT_LIMIT: u32 = 100;

/// A set of manual observations of a patient at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct ObservationRecord {
    /// The observed patient.
    pub patient: PatientId,
    /// When the observations were recorded.
    pub at: UnixMillis,
    /// The staff member who recorded the observations.
    pub by: String,
    /// The observed values.
    pub observation: Observation,
    /// The resulting NEWS2 score, if all parameters were available.
    pub score: Option<Total>,
    /// The staff member who withdrew the observations as entered in error.
    pub withdrawn_by: Option<String>,
}

impl ReadTx<'_> {
    /// Returns a patient's latest observations from `since` onwards, oldest first, with their numbers. Rows that this
    /// version cannot parse are skipped.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn observed_since(
        &self,
        patient: &PatientId,
        since: UnixMillis,
    ) -> Result<Vec<(u64, ObservationRecord)>> {
        let sql =
            "SELECT * FROM observed WHERE patient = ?1 AND time >= ?2 ORDER BY time DESC, n DESC LIMIT ?3";
        let rows = self.all(sql, params![Text(patient), Millis(since), RECENT_LIMIT], |row| {
            Ok(observed(patient, row).ok())
        })?;
        Ok(rows.into_iter().rev().flatten().collect())
    }

    /// Whether an alarm got its priority from an observation that was later withdrawn, and cleared no later than that
    /// withdrawal.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn follows_mistake(&self, alarm: &Alarm) -> Result<bool> {
        let (Some(patient), Condition::Score | Condition::Observed(_) | Condition::Consciousness, Some(gone)) =
            (&alarm.patient, alarm.condition, alarm.gone)
        else {
            return Ok(false);
        };
        let sql = "SELECT (SELECT time FROM withdrawals WHERE observation = observations.n) AS withdrawn FROM observations
                   WHERE patient = ?1 AND time BETWEEN ?2 - ?3 AND ?2 ORDER BY time DESC, n DESC LIMIT 1";
        let slack = i64::try_from(ENTERED_WITHIN.as_millis()).unwrap_or_default();
        let last = self.first(sql, params![Text(patient), Millis(alarm.raised()), slack], |row| {
            optional_time(row, "withdrawn")
        })?;
        Ok(last.flatten().is_some_and(|withdrawn| gone.wall <= withdrawn + ENTERED_WITHIN))
    }
}

impl WriteTx<'_> {
    /// Stores a set of manual observations.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_observed(&self, observed: &ObservationRecord) -> Result<()> {
        self.insert_observed(observed).map(drop)
    }

    /// Returns the new row's number.
    pub(crate) fn insert_observed(&self, observed: &ObservationRecord) -> Result<u64> {
        let ObservationRecord { patient, at, by, observation, score, .. } = observed;
        self.insert(
            "INSERT INTO observations (patient, time, who, observed, score) VALUES (?1, ?2, ?3, ?4, ?5)",
            params![
                Text(patient),
                Millis(*at),
                by,
                to_json(observation)?,
                score.as_ref().map(to_json).transpose()?,
            ],
        )
        .map(i64::unsigned_abs)
    }

    /// Marks a patient's observation as entered in error.
    ///
    /// # Errors
    /// If the write fails.
    pub fn withdraw_observed(
        &self,
        patient: &PatientId,
        number: u64,
        by: &str,
        now: UnixMillis,
    ) -> Result<()> {
        let sql = "INSERT INTO withdrawals (observation, patient, time, who) VALUES (?1, ?2, ?3, ?4)";
        self.insert(sql, params![integer(number), Text(patient), Millis(now), by])?;
        Ok(())
    }
}
