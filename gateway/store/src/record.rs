//! Reads all of one patient's data for an export, oldest first and page by page.

use std::ops::Range;

use gateway_model::journal::Entry;
use protocol::{
    alert::Alert,
    id::{AlertId, ClientId, PatientId},
    time::UnixMillis,
};
use rusqlite::{Row, params};

use crate::{
    ReadTx, Result,
    alarms::{Episode, episode},
    blocks::HOUR,
    column::{Millis, Text, client_id, integer, json, lenient_json, optional_time, text, time, unsigned},
    history::SampleSegment,
    journal::entry,
    observations::ObservationRecord,
    vitals::StoredSample,
};

/// Number of rows per page.
const PAGE: u32 = 500;
/// Number of alarms per page. It is small because each may have minutes of ECG.
const ALARMS: u32 = 50;
/// If a period has data in this many hours or more, all of the patient's sample files are scanned.
const HOURS: u32 = 10_000;

/// A time range with an inclusive start and an exclusive end.
pub type Span = Range<UnixMillis>;

/// A computer or wearable, and the period for which it was assigned to a patient.
#[derive(Debug, Clone)]
pub struct DeviceAssignment {
    pub client: ClientId,
    pub name: Option<String>,
    pub since: UnixMillis,
    pub until: Option<UnixMillis>,
}

/// An alert sent to a patient, with the times of its delivery and read receipts.
pub type SentAlert = (Alert, Option<UnixMillis>, Option<UnixMillis>);

/// Iterates in arrival order over a patient's samples in a time range, as of the start of the scan. It stays valid
/// while samples are moved into files.
#[derive(Debug, Clone)]
pub struct SampleScan {
    patient: PatientId,
    span: Span,
    /// The scan's current sample cursor. It ends at `last` and skips the cursors in `needless`, whose files have no
    /// samples in the time range.
    after: u64,
    last: u64,
    needless: Range<u64>,
}

impl SampleScan {
    #[must_use]
    pub const fn is_over(&self) -> bool {
        self.after >= self.last
    }

    /// Loads the next group of samples, not yet decrypted.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn stretch(&self, view: &ReadTx<'_>) -> Result<SampleSegment> {
        view.stretch(&self.patient, self.after)
    }

    /// Passes roughly `most` samples from `stretch` to `each`. The scan advances past unreadable data.
    ///
    /// # Errors
    /// [`crate::StoreError::Corrupt`], [`crate::StoreError::Damaged`].
    pub fn read(
        &mut self,
        stretch: &SampleSegment,
        mut most: usize,
        mut each: impl FnMut(&StoredSample),
    ) -> Result<()> {
        let stopped = stretch.samples(self.after, &self.span, |stored| {
            if stored.cursor <= self.last && self.span.contains(&stored.taken()) {
                each(stored);
                most = most.saturating_sub(1);
            }
            most > 0
        });
        let reached = stopped.as_ref().ok().copied().flatten().or(stretch.until).unwrap_or(self.last);
        self.after = if self.needless.contains(&reached) { self.needless.end } else { reached };
        stopped.map(drop)
    }
}

impl ReadTx<'_> {
    /// Starts a scan of a patient's samples in a time range.
    ///
    /// # Errors
    /// [`crate::StoreError::BeingMoved`] if samples in the range await migration; [`crate::StoreError::Damaged`].
    pub fn walk(&self, patient: &PatientId, span: Span) -> Result<SampleScan> {
        self.require_migrated(span.start)?;
        let sql = "SELECT first, run FROM hours JOIN files USING (run) WHERE patient = ?1 AND hour BETWEEN ?2 AND ?3 LIMIT ?4";
        let asked = params![Text(patient), integer(span.start.0 / HOUR), integer(span.end.0 / HOUR), HOURS];
        let files = self.all(sql, asked, |row| Ok((unsigned(row, "first")?, unsigned(row, "run")?)))?;
        let packed = self.packed()?;
        let (first, run) = (files.iter().map(|file| file.0).min(), files.iter().map(|file| file.1).max());
        let (after, run) = match first.zip(run) {
            _ if files.len() >= HOURS as usize => (0, packed),
            Some((first, run)) => (first.saturating_sub(1), run),
            None => (packed, packed),
        };
        Ok(SampleScan {
            patient: patient.clone(),
            span,
            after,
            last: self.last_cursor()?,
            needless: run..packed,
        })
    }

    /// # Errors
    /// If the store fails.
    pub fn device_assignments(&self, patient: &PatientId) -> Result<Vec<DeviceAssignment>> {
        let sql = "SELECT * FROM bindings INDEXED BY wearables_of_patient WHERE patient = ?2 AND kind = 'wearable' AND state != 'pending'
                   UNION ALL SELECT * FROM bindings INDEXED BY bindings_of_client
                   WHERE doctor = ?1 AND kind = 'patient' AND client = ?2 AND state != 'pending' ORDER BY binding";
        self.all(sql, params![Text(self.doctor), Text(patient)], |row| {
            let (since, until) = (time(row, "paired_at")?, optional_time(row, "ended_at")?);
            Ok(DeviceAssignment { client: client_id(row)?, name: row.get("name")?, since, until })
        })
    }

    /// Returns a page of the patient's events that only the journal records, after row `after`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn events_of(&self, patient: &PatientId, after: u64) -> Result<Vec<Entry>> {
        let sql = "SELECT n, time, happening FROM journal INDEXED BY journal_of_records WHERE happening ->> 'patient' = ?1 AND n > ?2
                   AND happening ->> 'event' IN ('patient', 'limits', 'oxygen_scale', 'gap', 'broken_chain') ORDER BY n LIMIT ?3";
        self.all(sql, params![Text(patient), integer(after), PAGE], entry)
    }

    /// Returns a page of a patient's observations with their numbers, after the (time, number) pair `after`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn observed_of(
        &self,
        patient: &PatientId,
        after: (UnixMillis, u64),
        until: UnixMillis,
    ) -> Result<Vec<(u64, ObservationRecord)>> {
        let sql = "SELECT * FROM observed WHERE patient = ?1 AND (time, n) > (?2, ?3) AND time < ?4 ORDER BY time, n LIMIT ?5";
        self.all(sql, params![Text(patient), Millis(after.0), integer(after.1), Millis(until), PAGE], |row| {
            observed(patient, row)
        })
    }

    /// Returns a page of a patient's alarms active during `span`, numbered above `after`. An unreadable alarm is
    /// `None`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alarms_of(
        &self,
        patient: &PatientId,
        span: &Span,
        after: u64,
    ) -> Result<Vec<(u64, Option<Episode>)>> {
        let sql = "SELECT alarm, episode, ended FROM alarms INDEXED BY alarms_of_patient
                   WHERE patient = ?1 AND alarm > ?2 AND coalesce(ended, ?3) >= ?3 AND began < ?4 ORDER BY alarm LIMIT ?5";
        let asked = params![Text(patient), integer(after), Millis(span.start), Millis(span.end), ALARMS];
        self.all(sql, asked, |row| Ok((unsigned(row, "alarm")?, episode(row)?)))
    }

    /// Scans a page of alerts between id `after` and time `until`; ids sort by time. Returns those sent to the patient,
    /// and the last id scanned.
    ///
    /// # Errors
    /// If the store fails.
    pub fn alerts_of(
        &self,
        patient: &PatientId,
        after: AlertId,
        until: UnixMillis,
    ) -> Result<(Vec<SentAlert>, Option<AlertId>)> {
        let sql = "SELECT alert FROM alerts WHERE doctor = ?1 AND alert > ?2 ORDER BY alert LIMIT ?3";
        let mut ids: Vec<AlertId> =
            self.all(sql, params![Text(self.doctor), Text(after), PAGE], |row| text(row, "alert"))?;
        ids.retain(|id| id.made() < until);
        Ok((self.sent_to(patient, &ids)?, ids.last().copied()))
    }

    /// Returns the alerts among `ids` that were sent to the patient, with their receipt times.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sent_to(&self, patient: &PatientId, ids: &[AlertId]) -> Result<Vec<SentAlert>> {
        let mut sent = Vec::new();
        for id in ids {
            let sql =
                "SELECT min(received) AS came, min(received) FILTER (WHERE stage = 'acknowledged') AS read
                       FROM recipients LEFT JOIN receipts USING (doctor, alert, patient)
                       WHERE doctor = ?1 AND alert = ?2 AND patient = ?3 GROUP BY patient";
            let receipts = self.first(sql, params![Text(self.doctor), Text(id), Text(patient)], |row| {
                Ok((optional_time(row, "came")?, optional_time(row, "read")?))
            })?;
            if let Some((came, read)) = receipts {
                sent.extend(self.alert(*id)?.map(|alert| (alert, came, read)));
            }
        }
        Ok(sent)
    }
}

/// Decodes an observation row and its number.
pub(crate) fn observed(patient: &PatientId, row: &Row<'_>) -> rusqlite::Result<(u64, ObservationRecord)> {
    let observed = ObservationRecord {
        patient: patient.clone(),
        at: time(row, "time")?,
        by: row.get("who")?,
        observation: json(row, "observed")?,
        score: lenient_json(row, "score")?,
        withdrawn_by: row.get("withdrawn_by")?,
    };
    Ok((unsigned(row, "n")?, observed))
}
