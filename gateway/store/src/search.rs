//! Queries for paged searches of a patient's data, newest first.

use std::ops::Range;

use protocol::{
    id::{AlertId, PatientId},
    time::UnixMillis,
    vitals::Code,
};
use rusqlite::params;

use crate::{
    ReadTx, Result,
    blocks::HOUR,
    column::{Millis, Text, integer, text, unsigned},
    observations::ObservationRecord,
    piece::{Head, Piece},
    record::observed,
    vitals::StoredSample,
};

/// Selects a patient's samples from `since` up to but excluding the (time, cursor) pair `until`.
#[expect(missing_debug_implementations, reason = "it holds functions")]
pub struct SampleSearch<'a> {
    pub since: UnixMillis,
    pub until: (UnixMillis, u64),
    pub limit: u32,
    /// The most hours of sample files to read.
    pub hours: u32,
    /// Skips the hours that have no sample file from this `run` on.
    pub first_run: u64,
    /// Skips the hours that have no quantity with a matching code and unit.
    pub quantities: Option<QuantityFilter<'a>>,
    pub is_wanted: &'a dyn Fn(&StoredSample) -> bool,
}

type QuantityFilter<'a> = &'a dyn Fn(&Code, &str) -> bool;

/// The inclusive upper bound of a page: a time and a row number.
type UpTo = (UnixMillis, u64);

impl ReadTx<'_> {
    /// Returns up to `limit` of a patient's samples, newest first, from `since` up to but excluding the (time, cursor)
    /// pair `until`. Samples that were entered in error are skipped.
    ///
    /// # Errors
    /// [`crate::StoreError::BeingMoved`] if samples in the range await migration;
    /// [`crate::StoreError::Damaged`]; [`crate::StoreError::Corrupt`] for a corrupt sample file.
    pub fn vitals_between(
        &self,
        patient: &PatientId,
        since: UnixMillis,
        until: (UnixMillis, u64),
        limit: u32,
    ) -> Result<Vec<StoredSample>> {
        let exclusions = self.exclusions(patient)?;
        let is_wanted = &|stored: &StoredSample| !exclusions.is_in_error(stored);
        let search =
            SampleSearch { since, until, limit, hours: u32::MAX, first_run: 0, quantities: None, is_wanted };
        Ok(self.search_samples(patient, &search)?.0)
    }

    /// Returns the matching samples, newest first. If it runs out of `hours`, it also returns the time down to which it
    /// has searched.
    ///
    /// # Errors
    /// As [`Self::vitals_between`].
    pub fn search_samples(
        &self,
        patient: &PatientId,
        search: &SampleSearch<'_>,
    ) -> Result<(Vec<StoredSample>, Option<UnixMillis>)> {
        self.require_migrated(search.since)?;
        let mut page = Page { patient, search, since: search.since, found: Vec::new() };
        self.recent_of_wearables(patient, |piece| page.take(piece, 0..u64::MAX))?;
        let quantities =
            search.quantities.map(|is_wanted| self.quantities_of(patient, is_wanted)).transpose()?;
        let mut before = search.until.0.0 / HOUR + 1;
        for _ in 0..search.hours {
            page.trim();
            let with_quantity = quantities.as_ref().map_or(Ok(Some(before)), |quantities| {
                self.last_hour_with(patient, quantities, before).map(|hour| hour.map(|hour| hour + 1))
            })?;
            let sql = "SELECT hour FROM hours WHERE patient = ?1 AND hour < ?2 AND hour >= ?3 AND run >= ?4 ORDER BY hour DESC LIMIT 1";
            let bounds =
                [with_quantity.unwrap_or_default(), page.since.0 / HOUR, search.first_run].map(integer);
            let Some(hour) = self.number(sql, params![Text(patient), bounds[0], bounds[1], bounds[2]])?
            else {
                return Ok((page.found, None));
            };
            let sql = "SELECT run FROM hours WHERE patient = ?1 AND hour = ?2 ORDER BY run DESC";
            for run in self.all(sql, params![Text(patient), integer(hour)], |row| unsigned(row, "run"))? {
                for block in self.blocks_of(patient, run)? {
                    for piece in self.open_block(&block)?.encoded().collect::<Vec<_>>().into_iter().rev() {
                        page.take(piece, hour * HOUR..(hour + 1).saturating_mul(HOUR))?;
                    }
                }
            }
            before = hour;
        }
        page.trim();
        Ok((page.found, Some(UnixMillis(before * HOUR))))
    }

    /// The `run` of the patient's first sample file among the latest ones that hold samples received since `time`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn first_run_since(&self, patient: &PatientId, time: UnixMillis) -> Result<u64> {
        let sql = "SELECT run FROM blocks JOIN files USING (run) WHERE patient = ?1 AND received < ?2 ORDER BY blocks.run DESC LIMIT 1";
        Ok(self.number(sql, params![Text(patient), Millis(time)])?.map_or(0, |run| run + 1))
    }

    /// When an alarm's ECG was last extended, unless an earlier release stored it.
    ///
    /// # Errors
    /// If the store fails.
    pub fn ecg_stored(&self, alarm: u64) -> Result<Option<UnixMillis>> {
        let stored =
            self.value::<Option<Millis>>("SELECT ecg_stored FROM alarms WHERE alarm = ?1", [integer(alarm)])?;
        Ok(stored.flatten().map(|Millis(time)| time))
    }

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

/// Collects one page of the newest matching samples. Once the page is full, older batches are skipped without
/// decoding: an hour of a legacy device's samples is 140 pages' worth.
struct Page<'a> {
    patient: &'a PatientId,
    search: &'a SampleSearch<'a>,
    since: UnixMillis,
    found: Vec<StoredSample>,
}

impl Page<'_> {
    /// Adds the samples of a stored batch that were measured `within` this range of Unix milliseconds.
    fn take(&mut self, piece: &[u8], within: Range<u64>) -> Result<()> {
        let SampleSearch { until, limit, is_wanted, .. } = *self.search;
        let within = within.start.max(self.since.0)..within.end.min(until.0.0.saturating_add(1));
        if Head::of(piece)?.overlaps(UnixMillis(within.start), UnixMillis(within.end)) {
            let before = self.found.len();
            self.found.extend(Piece::decode(piece)?.into_stored().filter(|stored| {
                stored.patient == *self.patient
                    && within.contains(&stored.taken().0)
                    && (stored.taken(), stored.cursor) < until
                    && is_wanted(stored)
            }));
            let limit = limit as usize;
            if before < limit && self.found.len() >= limit || self.found.len() / 2 >= limit {
                self.trim();
            }
        }
        Ok(())
    }

    fn trim(&mut self) {
        let limit = self.search.limit as usize;
        self.found.sort_unstable_by_key(|stored| std::cmp::Reverse((stored.taken(), stored.cursor)));
        self.found.truncate(limit);
        if self.found.len() == limit {
            self.since = self.found.last().map_or(self.search.until.0, StoredSample::taken);
        }
    }
}
