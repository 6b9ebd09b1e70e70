//! Audit access to the journal: raw and possibly tampered rows, search, archived segments, and conflicting tree heads
//! presented by patient clients.

use std::collections::BTreeMap;

use crypto::identity::VerifyingKey;
use gateway_model::{
    arguments::{Filter, Stream},
    journal::{Entry, JournalEvent},
    view::{AuditSlot, Dispute},
};
use protocol::time::UnixMillis;
use rusqlite::params;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, integer, json, text, time, to_json, unsigned},
    journal::{Chain, RawJournalRow, audited, entry},
};

/// Maximum number of journal rows scanned by one search.
const SEARCH_WINDOW: u64 = 20_000;
/// Number of archived journal rows deleted per transaction.
const DELETE_BATCH: u32 = 1_000;

impl ReadTx<'_> {
    /// Returns the number and hash of the last archived journal row.
    ///
    /// # Errors
    /// If the store fails.
    pub fn archived(&self) -> Result<Chain> {
        let sql = "SELECT last, hash FROM segments WHERE last = (SELECT max(last) FROM segments)";
        let last =
            self.first(sql, [], |row| Ok(Chain { n: unsigned(row, "last")?, hash: row.get("hash")? }))?;
        Ok(last.unwrap_or_default())
    }

    /// Returns up to `limit` journal positions after `after` that have a row or a Merkle leaf.
    ///
    /// # Errors
    /// If the store fails.
    pub fn places_after(&self, after: u64, limit: u32) -> Result<Vec<AuditSlot>> {
        let sql = "SELECT n, hashes, mark FROM tree WHERE n > ?1 ORDER BY n LIMIT ?2";
        let planted = self.all(sql, params![integer(after), limit], |row| {
            let (n, mark) = (unsigned(row, "n")?, row.get(2).unwrap_or_default());
            Ok((n, AuditSlot { n, hashes: row.get(1).unwrap_or_default(), mark, ..AuditSlot::default() }))
        })?;
        let mut places = BTreeMap::from_iter(planted);
        for RawJournalRow { n, row, is_altered, is_unlinked, .. } in self.raw_rows_after(after, limit)? {
            let place = places.entry(n).or_insert_with(|| AuditSlot { n, ..AuditSlot::default() });
            (place.row, place.is_altered, place.is_unlinked) = (Some(row), is_altered, is_unlinked);
        }
        Ok(places.into_values().take(limit as usize).collect())
    }

    /// Returns up to `limit` matching journal rows below `before`, newest first, and the next `before` if there may be
    /// more.
    ///
    /// # Errors
    /// If the store fails.
    pub fn search(&self, filter: &Filter, before: u64, limit: u32) -> Result<(Vec<Entry>, Option<u64>)> {
        let last = "SELECT max(coalesce((SELECT n FROM journal WHERE n < ?1 ORDER BY n DESC LIMIT 1), 0),
                               coalesce((SELECT n FROM audit WHERE n < ?1 ORDER BY n DESC LIMIT 1), 0)) AS n";
        let last = self.number(last, [integer(before)])?.unwrap_or_default();
        let from = last.saturating_sub(SEARCH_WINDOW);
        let Filter { patient, person, since_ms, until_ms, readings } = filter;
        let (since, until) = (integer(since_ms.unwrap_or_default()), integer(until_ms.unwrap_or(u64::MAX)));
        let asked = params![integer(from), integer(last), since, until, patient, person, limit, readings];
        let sql = "SELECT * FROM journal NOT INDEXED WHERE n > ?1 AND n <= ?2 AND time >= ?3 AND time < ?4
                   AND (?5 IS NULL OR happening ->> 'patient' = ?5 COLLATE NOCASE)
                   AND (?6 IS NULL OR coalesce(happening ->> '$.by.person', happening ->> 'by') = ?6 COLLATE NOCASE)
                   AND (NOT ?8 OR happening ->> 'event' IN ('read', 'record_exported')
                        OR happening ->> 'event' = 'waveform_asked' AND happening ->> 'seconds' > 0
                        OR happening ->> 'event' = 'consultation' AND happening ->> 'step' IN ('read', 'file_opened')
                           AND happening ->> 'by' IS NOT NULL)
                   ORDER BY n DESC LIMIT ?7";
        // Show a placeholder for an unreadable row, so that it does not hide the others.
        let mut found = self.all(sql, asked, |row| {
            entry(row).or_else(|_| {
                let (what, detail) = ("UNREADABLE ROW".to_owned(), row.get("happening")?);
                let event =
                    JournalEvent::Audited { what, subject: String::new(), source: String::new(), detail };
                Ok(Entry { n: unsigned(row, "n")?, time: time(row, "time")?, happening: event })
            })
        })?;
        let earlier = "SELECT * FROM audit NOT INDEXED WHERE n > ?1 AND n <= ?2 AND time >= ?3 AND time < ?4
                       AND (?5 IS NULL OR subject = ?5 COLLATE NOCASE) AND ?6 IS NULL AND NOT ?8
                       ORDER BY n DESC LIMIT ?7";
        found.extend(self.all(earlier, asked, audited)?);
        found.truncate(limit as usize);
        let cut = found.last().filter(|_| found.len() == limit as usize).map(|entry| entry.n);
        Ok((found, cut.or_else(|| (from > 0).then_some(from + 1))))
    }

    /// Lists the external consumers that have not yet processed the journal up to row `n`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn readers_before(&self, n: u64) -> Result<Vec<String>> {
        let sql = "SELECT reader FROM readers WHERE doctor = ?1 AND stream = 'journal' AND cursor < ?2";
        self.all(sql, params![Text(self.doctor), integer(n)], |row| row.get(0))
    }

    /// Returns the conflicting tree heads presented by patient clients that no restore explains.
    ///
    /// # Errors
    /// If the store fails.
    pub fn disputes(&self) -> Result<Vec<Dispute>> {
        self.all("SELECT * FROM disputes WHERE NOT restored ORDER BY shown", [], |row| {
            let head = json(row, "head")?;
            Ok(Dispute { patient: text(row, "patient")?, head, shown: time(row, "shown")? })
        })
    }

    /// Returns the number and time of each journal row that records a restore, including archived rows.
    ///
    /// # Errors
    /// If the store fails.
    pub fn restores(&self) -> Result<Vec<(u64, UnixMillis)>> {
        self.all("SELECT n, time FROM restores ORDER BY n", [], |row| {
            Ok((unsigned(row, "n")?, time(row, "time")?))
        })
    }

    /// Whether any archived journal rows are still waiting to be deleted.
    ///
    /// # Errors
    /// If the store fails.
    pub fn has_archived_rows(&self) -> Result<bool> {
        let last = self.archived()?.n;
        Ok(last > 0 && self.raw_rows_after(0, 1)?.first().is_some_and(|first| first.n <= last))
    }
}

impl WriteTx<'_> {
    /// Marks the journal rows up to `last` as archived. The caller records this in the same transaction, so the journal
    /// is never empty.
    ///
    /// # Errors
    /// [`StoreError::NoSuchRow`] if row `last` is not in the database.
    pub fn close_segment(&self, last: u64) -> Result<()> {
        let Some(kept) = self.stored_row(last)? else {
            return Err(StoreError::NoSuchRow { cursor: last, last: self.end_of(Stream::Journal)? });
        };
        self.run("INSERT OR IGNORE INTO segments VALUES (?1, ?2)", params![integer(last), kept.hash])
    }

    /// Deletes one batch of archived journal rows, and returns whether there were any.
    ///
    /// # Errors
    /// If the write fails.
    pub fn drop_archived(&self) -> Result<bool> {
        let asked = params![integer(self.archived()?.n), DELETE_BATCH];
        let earlier = "DELETE FROM audit WHERE n IN (SELECT n FROM audit WHERE n <= ?1 ORDER BY n LIMIT ?2)";
        let sql = "DELETE FROM journal WHERE n IN (SELECT n FROM journal WHERE n <= ?1 ORDER BY n LIMIT ?2)";
        self.mark_pages_freed();
        Ok(self.execute(earlier, asked)? > 0 || self.execute(sql, asked)? > 0)
    }

    /// Stores a conflicting tree head from a patient client, unless it has already presented this or a later one.
    /// Returns whether it was stored.
    ///
    /// # Errors
    /// If the store fails.
    pub fn save_dispute(
        &self,
        Dispute { patient, head, shown }: &Dispute,
        is_restored: bool,
        key: &VerifyingKey,
    ) -> Result<bool> {
        let head = to_json(head)?;
        let sql = "INSERT INTO disputes VALUES (?1, ?2, ?3, ?4, ?5)
                   ON CONFLICT DO UPDATE SET head = excluded.head, key = excluded.key, shown = excluded.shown
                   WHERE excluded.head ->> 'time' > head ->> 'time'";
        Ok(self.execute(sql, params![Text(patient), is_restored, head, key.to_bytes(), Millis(*shown)])? > 0)
    }
}
