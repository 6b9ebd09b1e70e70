//! Stores precomputed hourly trend points, so that a year's chart loads in milliseconds. The ward defines their
//! encoding.

use std::{collections::BTreeSet, ops::Range};

use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Params, params};

use crate::{
    ReadTx, Result, WriteTx,
    blocks::HOUR,
    column::{Text, integer, text, unsigned},
    piece::Piece,
};

/// An hour whose trend is not yet computed: the patient, the hour since the Unix epoch, and the latest sample file
/// covering it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingTrendHour {
    pub patient: PatientId,
    pub hour: u64,
    run: u64,
    exclusions: u64,
}

impl ReadTx<'_> {
    /// Returns a patient's stored trend points for a range of hours.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn drawn(&self, patient: &PatientId, hours: &Range<u64>) -> Result<Vec<(u64, Vec<u8>)>> {
        let sql =
            "SELECT hour, points FROM drawn WHERE patient = ?1 AND hour >= ?2 AND hour < ?3 LIMIT 10000";
        let asked = params![Text(patient), integer(hours.start), integer(hours.end)];
        self.all(sql, asked, |row| Ok((unsigned(row, "hour")?, row.get("points")?)))
    }

    /// Returns up to `limit` of a patient's hours whose trend is not yet computed, newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn undrawn(
        &self,
        patient: &PatientId,
        hours: &Range<u64>,
        limit: usize,
    ) -> Result<Vec<PendingTrendHour>> {
        let sql = "SELECT patient, hour FROM undrawn WHERE patient = ?1 AND hour >= ?2 AND hour < ?3
                   ORDER BY hour DESC LIMIT ?4";
        let asked = params![Text(patient), integer(hours.start), integer(hours.end), integer(limit as u64)];
        self.query_pending_trends(sql, asked)
    }

    /// Finds the latest hour before `hour` with uncomputed trends, and returns its entries for all patients.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn undrawn_before(&self, hour: u64) -> Result<Vec<PendingTrendHour>> {
        let sql =
            "SELECT patient, hour FROM undrawn WHERE hour = (SELECT max(hour) FROM undrawn WHERE hour < ?1)";
        self.query_pending_trends(sql, params![integer(hour)])
    }

    fn query_pending_trends(&self, sql: &str, asked: impl Params) -> Result<Vec<PendingTrendHour>> {
        let found = self.all(sql, asked, |row| Ok((text(row, "patient")?, unsigned(row, "hour")?)))?;
        let run = |(patient, hour)| {
            Ok(PendingTrendHour {
                run: self.last_run(&patient, hour)?,
                exclusions: self.exclusion_version(&patient)?,
                patient,
                hour,
            })
        };
        found.into_iter().map(run).collect()
    }

    /// Returns the hours for which a patient's devices have samples that are not yet in sample files.
    ///
    /// # Errors
    /// [`crate::StoreError::BeingMoved`] if samples from hour `since` onwards await migration;
    /// [`crate::StoreError::Damaged`].
    pub fn hours_in_no_file(&self, patient: &PatientId, since: u64) -> Result<BTreeSet<u64>> {
        self.require_migrated(UnixMillis(since.saturating_mul(HOUR)))?;
        let mut hours = BTreeSet::new();
        self.recent_of_wearables(patient, |piece| {
            hours.extend(Piece::decode(piece)?.into_stored().map(|stored| stored.taken().0 / HOUR));
            Ok(())
        })?;
        Ok(hours)
    }

    fn last_run(&self, patient: &PatientId, hour: u64) -> Result<u64> {
        let sql = "SELECT max(run) AS run FROM hours WHERE patient = ?1 AND hour = ?2";
        let run = self.value::<Option<i64>>(sql, params![Text(patient), integer(hour)])?;
        Ok(run.flatten().and_then(|run| u64::try_from(run).ok()).unwrap_or_default())
    }
}

impl WriteTx<'_> {
    /// Stores an hour's trend points. If its samples changed in the meantime, the hour stays pending instead.
    ///
    /// # Errors
    /// If the write fails.
    pub fn draw(
        &self,
        PendingTrendHour { patient, hour, run, exclusions }: &PendingTrendHour,
        points: &[u8],
    ) -> Result<()> {
        if self.last_run(patient, *hour)? != *run || self.exclusion_version(patient)? != *exclusions {
            return Ok(());
        }
        let sql = "INSERT OR REPLACE INTO drawn VALUES (?1, ?2, ?3)";
        self.execute(sql, params![Text(patient), integer(*hour), points])?;
        let sql = "DELETE FROM undrawn WHERE patient = ?1 AND hour = ?2";
        self.run(sql, params![Text(patient), integer(*hour)])
    }
}
