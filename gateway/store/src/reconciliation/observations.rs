//! Exchanges the observations that staff recorded or withdrew on another copy of the gateway.

use gateway_model::{news2::Total, observation::Observation};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;
use serde::{Deserialize, Serialize};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, optional_time, text, to_json, unsigned},
    observations::{ObservationDetails, ObservationRecord},
    record::observed,
};

const PAGE: u32 = 1_000;

/// The row number and time of the last observation before a failover. Neither identifies later rows on its own: an
/// erasure frees row numbers, and a clock can step back.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct ObservationMark {
    number: u64,
    time: Option<UnixMillis>,
}

/// An observation without its patient, whose id may differ between the copies.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForeignObservation {
    at: UnixMillis,
    by: String,
    pub observation: Observation,
    score: Option<Total>,
    withdrawn_by: Option<String>,
    #[serde(default)]
    details: ObservationDetails,
}

/// A row's number, and its content unless that is unreadable.
type NumberedObservation = (u64, Option<(PatientId, ForeignObservation)>);

impl ReadTx<'_> {
    pub(super) fn observation_mark(&self) -> Result<ObservationMark> {
        let sql = "SELECT n, time FROM observations WHERE n = (SELECT max(n) FROM observations)";
        let mark = |row: &rusqlite::Row<'_>| {
            Ok(ObservationMark { number: unsigned(row, "n")?, time: optional_time(row, "time")? })
        };
        Ok(self.first(sql, [], mark)?.unwrap_or_default())
    }

    /// Returns a page of the observations that are newer than `mark` or withdrawn, numbered above `after`. An unreadable
    /// row is `None`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn observations_since(&self, mark: ObservationMark, after: u64) -> Result<Vec<NumberedObservation>> {
        let sql = "SELECT * FROM observed WHERE n > ?1 AND (n > ?2 OR coalesce(entered, time) > ?3 OR withdrawn_by IS NOT NULL) ORDER BY n LIMIT ?4";
        let rows = self.all(
            sql,
            params![integer(after), integer(mark.number), mark.time.map(Millis), PAGE],
            |row| {
                let record = text(row, "patient").and_then(|patient| observed(&patient, row));
                Ok((unsigned(row, "n")?, record.ok().map(|(_, record)| record)))
            },
        )?;
        let export = |(number, record): (u64, Option<ObservationRecord>)| {
            let details = self.observation_details(number)?;
            let foreign =
                record.map(|ObservationRecord { patient, at, by, observation, score, withdrawn_by }| {
                    (patient, ForeignObservation { at, by, observation, score, withdrawn_by, details })
                });
            Ok((number, foreign))
        };
        rows.into_iter().map(export).collect()
    }
}

impl WriteTx<'_> {
    /// Stores an observation and its withdrawal, and returns the observation if either was new here. Nothing is stored
    /// for an erased patient.
    ///
    /// # Errors
    /// If the store fails.
    pub fn import_observation(
        &self,
        patient: &PatientId,
        ForeignObservation { at, by, observation, score, withdrawn_by, details }: ForeignObservation,
        now: UnixMillis,
    ) -> Result<Option<ObservationRecord>> {
        if !self.is_patient(patient)? {
            return Ok(None);
        }
        let sql = "SELECT n, withdrawn_by IS NOT NULL FROM observed WHERE patient = ?1 AND time = ?2 AND who = ?3 AND observed = ?4";
        let known =
            self.first(sql, params![Text(patient), Millis(at), by, to_json(&observation)?], |row| {
                Ok((unsigned(row, "n")?, row.get(1)?))
            })?;
        let record = ObservationRecord { patient: patient.clone(), at, by, observation, score, withdrawn_by };
        let number = match known {
            Some((_, is_withdrawn)) if is_withdrawn || record.withdrawn_by.is_none() => return Ok(None),
            Some((number, _)) => number,
            None => self.add_observation(&record, details, now)?,
        };
        if let Some(by) = &record.withdrawn_by {
            self.withdraw_observed(patient, number, by, now)?;
        }
        Ok(Some(record))
    }
}
