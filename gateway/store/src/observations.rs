//! What people observed of patients, with who and when. Rows are only added.

use alarms::{Alarm, Condition, ENTERED_WITHIN};
use gateway_model::{news2::Total, observation::Observation};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, optional_time, to_json},
    record::observed,
};

/// Among so many, each sign that people observe has been.
pub const LAST: u32 = 100;

/// What somebody observed of a patient at a moment.
#[derive(Debug, Clone, PartialEq)]
pub struct Observed {
    /// Of whom.
    pub patient: PatientId,
    /// When.
    pub at: UnixMillis,
    /// Who did.
    pub by: String,
    /// What.
    pub observation: Observation,
    /// The score that it gave, if nothing was missing.
    pub score: Option<Total>,
    /// Who said that it was entered by mistake.
    pub withdrawn_by: Option<String>,
}

impl ReadTx<'_> {
    /// The last of what was observed of a patient since then, in order, with their numbers. Whatever a later version wrote that cannot be read is left out.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn observed_since(&self, patient: &PatientId, since: UnixMillis) -> Result<Vec<(u64, Observed)>> {
        let sql =
            "SELECT * FROM observed WHERE patient = ?1 AND time >= ?2 ORDER BY time DESC, n DESC LIMIT ?3";
        let rows = self
            .all(sql, params![Text(patient), Millis(since), LAST], |row| Ok(observed(patient, row).ok()))?;
        Ok(rows.into_iter().rev().flatten().collect())
    }

    /// Whether an alarm got its urgency from an observation that was withdrawn, and did not outlast that.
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
    /// Keeps what somebody observed.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_observed(&self, observed: &Observed) -> Result<()> {
        let Observed { patient, at, by, observation, score, .. } = observed;
        self.insert(
            "INSERT INTO observations (patient, time, who, observed, score) VALUES (?1, ?2, ?3, ?4, ?5)",
            params![
                Text(patient),
                Millis(*at),
                by,
                to_json(observation)?,
                score.as_ref().map(to_json).transpose()?,
            ],
        )?;
        Ok(())
    }

    /// Keeps that an observation of this patient was a mistake.
    ///
    /// # Errors
    /// The disk's.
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
