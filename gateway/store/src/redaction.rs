//! Redacts the journal rows that hold erased patients' health data. A redacted row keeps its hashes, so signed tree
//! heads and proofs stay valid. A later row lists each redaction, which distinguishes it from tampering.

use std::ops::Range;

use gateway_model::journal::{AccessStep, AuditStep, JournalEvent};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Text, integer, text, unsigned},
};

/// Maximum number of redactions that one journal row authorises.
const ROWS_PER_EVENT: usize = 200;

impl ReadTx<'_> {
    /// Returns the ids of all erased patients.
    ///
    /// # Errors
    /// If the store fails.
    pub fn erased_patients(&self) -> Result<Vec<PatientId>> {
        self.all("SELECT patient FROM erased", [], |row| text(row, "patient"))
    }

    /// Returns the numbers of the journal rows that hold a patient's health data or a deleted alert, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub fn rows_to_redact(&self, patient: &PatientId) -> Result<Vec<u64>> {
        // The query lists the events to retain, so that a new kind of event is redacted by default. They record
        // access, stays and devices. Only an erasure deletes an alert.
        let sql = "SELECT n FROM journal INDEXED BY journal_of_patients
                   WHERE happening ->> 'patient' IS NOT NULL AND happening ->> 'patient' = ?1
                     AND (happening ->> 'step' IS 'emergency' AND happening ->> 'reason' IS NOT ''
                       OR happening ->> 'event' NOT IN (
                         'access', 'read', 'waveform_asked', 'record_exported', 'consultation', 'receipt', 'audit',
                         'patient', 'patient_erased', 'hold', 'duty',
                         'session', 'disconnected', 'pairing', 'legacy', 'key', 'factory_reset'))
                   UNION
                   SELECT n FROM journal INDEXED BY journal_of_alerts
                   WHERE happening ->> 'event' = 'alert' AND NOT EXISTS
                       (SELECT 1 FROM alerts WHERE doctor = journal.doctor AND alert = happening ->> 'alert')
                   ORDER BY n";
        self.all(sql, [Text(patient)], |row| unsigned(row, "n"))
    }

    /// Returns the unarchived rows up to `last` whose redaction is authorised by a row after `last`, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub fn redacted_after(&self, last: u64) -> Result<Vec<u64>> {
        self.redactions(last, self.archived()?.n..last)
    }

    /// Returns the rows above `among.start` and up to `among.end` that rows after `after` list as redacted, in order.
    pub(crate) fn redactions(&self, after: u64, among: Range<u64>) -> Result<Vec<u64>> {
        let sql = "SELECT DISTINCT value FROM journal INDEXED BY journal_of_redactions, json_each(happening, '$.rows')
                   WHERE happening ->> 'step' = 'redacted' AND n > ?1 AND value > ?2 AND value <= ?3 ORDER BY value";
        self.all(sql, [after, among.start, among.end].map(integer), |row| unsigned(row, "value"))
    }
}

impl WriteTx<'_> {
    /// Redacts a patient's health data, and journals which rows were redacted.
    pub(crate) fn redact_journal(&self, patient: &PatientId, now: UnixMillis) -> Result<()> {
        for rows in self.rows_to_redact(patient)?.chunks(ROWS_PER_EVENT) {
            rows.iter().try_for_each(|&n| self.retain_emergency_access(n, now))?;
            self.redact_rows(rows)?;
            self.note(&JournalEvent::Audit { step: AuditStep::Redacted { rows: rows.to_vec() } }, now)?;
        }
        Ok(())
    }

    /// If row `n` records emergency access, journals it again without the reason. A row can only be redacted whole.
    fn retain_emergency_access(&self, n: u64, now: UnixMillis) -> Result<()> {
        let sql = "SELECT happening FROM journal WHERE n = ?1 AND happening ->> 'step' = 'emergency'";
        let stored = self.first(sql, [integer(n)], |row| row.get::<_, String>(0))?;
        if let Some(JournalEvent::Access { patient, step: AccessStep::Emergency { until, .. }, by }) =
            stored.and_then(|json| serde_json::from_str(&json).ok())
        {
            let step = AccessStep::Emergency { reason: String::new(), until };
            self.note(&JournalEvent::Access { patient, step, by }, now)?;
        }
        Ok(())
    }

    /// Each row keeps the hash of its actual text, so a row that was tampered with still fails verification.
    pub(crate) fn redact_rows(&self, rows: &[u64]) -> Result<()> {
        for &n in rows {
            let Some(row) = self.stored_row(n)?.map(|stored| stored.row.redacted()) else { continue };
            let sql = "UPDATE journal SET salt = ?2, happening = ?3 WHERE n = ?1";
            self.run(sql, params![integer(n), row.salt, row.text])?;
        }
        Ok(())
    }
}
