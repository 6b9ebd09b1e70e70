//! Stores manual observations of patients, with their author and time. The table is append-only.

use alarms::{Alarm, Condition, ENTERED_WITHIN};
use gateway_model::{
    event::rfc3339,
    news2::{Risk, Total},
    observation::{LATEST_ENTRY, Observation},
    time::millis,
    view::ObservedView,
};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;
use serde::{Deserialize, Serialize};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, lenient_json, optional_time, time, to_json},
    record::observed,
};

/// Number of recent observations loaded per patient, which should cover every manually observed sign.
pub const RECENT_LIMIT: u32 = 100;

/// A set of manual observations of a patient at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct ObservationRecord {
    /// The observed patient.
    pub patient: PatientId,
    /// When the observations were made.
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

/// What is stored with an [`ObservationRecord`], whose released fields cannot change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct ObservationDetails {
    /// When the observations were entered, if that was later than they were made.
    pub entered: Option<UnixMillis>,
    /// The oxygen flow in litres per minute.
    pub oxygen_flow: Option<f64>,
    /// The score of these values alone. It replaces a score that a wrong value went into.
    pub typed_score: Option<Total>,
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn observation(&self, patient: &PatientId, number: u64) -> Result<Option<ObservationRecord>> {
        let sql = "SELECT * FROM observed WHERE n = ?2 AND patient = ?1 LIMIT 1";
        self.first(sql, params![Text(patient), integer(number)], |row| Ok(observed(patient, row)?.1))
    }

    /// # Errors
    /// If the store fails.
    pub fn observation_details(&self, number: u64) -> Result<ObservationDetails> {
        let details = self.first("SELECT * FROM observations WHERE n = ?1", [integer(number)], |row| {
            let (entered, oxygen_flow) = (optional_time(row, "entered")?, row.get("oxygen_flow")?);
            Ok(ObservationDetails { entered, oxygen_flow, typed_score: lenient_json(row, "typed_score")? })
        });
        Ok(details?.unwrap_or_default())
    }

    /// # Errors
    /// If the store fails.
    pub fn observed_view(&self, (number, record): (u64, ObservationRecord)) -> Result<ObservedView> {
        let ObservationRecord { at, by, observation, score, withdrawn_by, .. } = record;
        let ObservationDetails { entered, oxygen_flow, .. } = self.observation_details(number)?;
        let (total, risk) = (score.map(|total| total.points), score.map_or(Risk::Incomplete, Total::risk));
        let (time, entered) = (rfc3339(at), entered.map(rfc3339));
        Ok(ObservedView {
            earlier_stay: false,
            points: std::collections::BTreeMap::new(),
            number,
            time,
            entered,
            oxygen_flow,
            by,
            observation,
            total,
            risk,
            withdrawn_by,
        })
    }

    /// When an observation was stored or withdrawn, and when the withdrawal of an earlier one last may have changed its
    /// score.
    ///
    /// # Errors
    /// If the store fails.
    pub fn observation_updated(&self, number: u64) -> Result<[UnixMillis; 2]> {
        let sql = "SELECT max(coalesce(stored, time), coalesce((SELECT time FROM withdrawals WHERE observation = one.n), 0)) AS own,
                       (SELECT coalesce(max(time), 0) FROM (SELECT withdrawals.time FROM observations AS wrong CROSS JOIN withdrawals ON observation = wrong.n
                        WHERE wrong.patient = one.patient AND wrong.time BETWEEN one.time - 12 * 3600000 AND one.time LIMIT 1000)) AS score
                   FROM observations AS one WHERE n = ?1";
        let times = self.first(sql, [integer(number)], |row| Ok([time(row, "own")?, time(row, "score")?]))?;
        Ok(times.unwrap_or([UnixMillis(0); 2]))
    }

    /// Returns the latest observations of the stay that began at `since`, oldest first, with their numbers. Rows that this
    /// version cannot parse are skipped.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn observed_since(
        &self,
        patient: &PatientId,
        since: UnixMillis,
    ) -> Result<Vec<(u64, ObservationRecord)>> {
        // An observation that was entered late may have been made before the admission.
        let earliest = UnixMillis(since.0.saturating_sub(millis(LATEST_ENTRY)));
        let earliest =
            self.previous_discharge(patient)?.map_or(earliest, |ended| ended.max(earliest).min(since));
        let sql = "SELECT * FROM observed WHERE patient = ?1 AND time >= ?4 AND coalesce(entered, time) >= ?2
                   ORDER BY time DESC, n DESC LIMIT ?3";
        let rows =
            self.all(sql, params![Text(patient), Millis(since), RECENT_LIMIT, Millis(earliest)], |row| {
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
        self.add_observation(observed, ObservationDetails::default(), observed.at).map(drop)
    }

    /// Stores a set of manual observations, and returns its number.
    ///
    /// # Errors
    /// If the write fails.
    pub fn add_observation(
        &self,
        observed: &ObservationRecord,
        details: ObservationDetails,
        now: UnixMillis,
    ) -> Result<u64> {
        let ObservationRecord { patient, at, by, observation, score, .. } = observed;
        self.insert(
            "INSERT INTO observations (patient, time, who, observed, score, entered, stored, oxygen_flow, typed_score)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
            params![
                Text(patient),
                Millis(*at),
                by,
                to_json(observation)?,
                score.as_ref().map(to_json).transpose()?,
                details.entered.map(Millis),
                Millis(now),
                details.oxygen_flow,
                details.typed_score.as_ref().map(to_json).transpose()?,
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
