//! The journal for whoever checks it: its rows as they lie on the disk, whatever was done to them; searching it; segments that leave
//! the disk; and heads that patients hold against it.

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
    journal::{Chain, Kept, audited, entry},
};

/// Numbers that one search looks through.
const SEARCHED: u64 = 20_000;
/// Rows of a segment that are deleted in one transaction.
const DELETED: u32 = 1_000;

impl ReadTx<'_> {
    /// The last row that has left the disk.
    ///
    /// # Errors
    /// If the store fails.
    pub fn archived(&self) -> Result<Chain> {
        let sql = "SELECT last, hash FROM segments WHERE last = (SELECT max(last) FROM segments)";
        let last =
            self.first(sql, [], |row| Ok(Chain { n: unsigned(row, "last")?, hash: row.get("hash")? }))?;
        Ok(last.unwrap_or_default())
    }

    /// Up to `limit` numbers after `after` under which there is anything.
    ///
    /// # Errors
    /// The disk's.
    pub fn places_after(&self, after: u64, limit: u32) -> Result<Vec<AuditSlot>> {
        let sql = "SELECT n, hashes, mark FROM tree WHERE n > ?1 ORDER BY n LIMIT ?2";
        let planted = self.all(sql, params![integer(after), limit], |row| {
            let (n, mark) = (unsigned(row, "n")?, row.get(2).unwrap_or_default());
            Ok((n, AuditSlot { n, hashes: row.get(1).unwrap_or_default(), mark, ..AuditSlot::default() }))
        })?;
        let mut places = BTreeMap::from_iter(planted);
        for Kept { n, row, is_altered, is_unlinked, .. } in self.kept_after(after, limit)? {
            let place = places.entry(n).or_insert_with(|| AuditSlot { n, ..AuditSlot::default() });
            (place.row, place.is_altered, place.is_unlinked) = (Some(row), is_altered, is_unlinked);
        }
        Ok(places.into_values().take(limit as usize).collect())
    }

    /// Up to `limit` rows before number `before` that fit, the newest first; and before which number to go on, if there may be more.
    ///
    /// # Errors
    /// The disk's.
    pub fn search(&self, filter: &Filter, before: u64, limit: u32) -> Result<(Vec<Entry>, Option<u64>)> {
        let last = "SELECT max(coalesce((SELECT n FROM journal WHERE n < ?1 ORDER BY n DESC LIMIT 1), 0),
                               coalesce((SELECT n FROM audit WHERE n < ?1 ORDER BY n DESC LIMIT 1), 0)) AS n";
        let last = self.number(last, [integer(before)])?.unwrap_or_default();
        let from = last.saturating_sub(SEARCHED);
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
        // One that was made unreadable hides no other.
        let mut found = self.all(sql, asked, |row| {
            entry(row).or_else(|_| {
                let (what, detail) = ("UNREADABLE ROW".to_owned(), row.get("happening")?);
                let happening =
                    JournalEvent::Audited { what, subject: String::new(), source: String::new(), detail };
                Ok(Entry { n: unsigned(row, "n")?, time: time(row, "time")?, happening })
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

    /// Readers outside that have not dealt with all rows up to this one.
    ///
    /// # Errors
    /// If the store fails.
    pub fn readers_before(&self, n: u64) -> Result<Vec<String>> {
        let sql = "SELECT reader FROM readers WHERE doctor = ?1 AND stream = 'journal' AND cursor < ?2";
        self.all(sql, params![Text(self.doctor), integer(n)], |row| row.get(0))
    }

    /// Those that no restore explains.
    ///
    /// # Errors
    /// If the store fails.
    pub fn disputes(&self) -> Result<Vec<Dispute>> {
        self.all("SELECT * FROM disputes WHERE NOT restored ORDER BY shown", [], |row| {
            let head = json(row, "head")?;
            Ok(Dispute { patient: text(row, "patient")?, head, shown: time(row, "shown")? })
        })
    }

    /// Number and time of each row that told of a restore, also if it has left the disk.
    ///
    /// # Errors
    /// If the store fails.
    pub fn restores(&self) -> Result<Vec<(u64, UnixMillis)>> {
        self.all("SELECT n, time FROM restores ORDER BY n", [], |row| {
            Ok((unsigned(row, "n")?, time(row, "time")?))
        })
    }

    /// Whether rows are still on the disk that have left it by the books.
    ///
    /// # Errors
    /// If the store fails.
    pub fn has_archived_rows(&self) -> Result<bool> {
        let last = self.archived()?.n;
        Ok(last > 0 && self.kept_after(0, 1)?.first().is_some_and(|first| first.n <= last))
    }
}

impl WriteTx<'_> {
    /// Rows up to `last` may leave the disk. The caller notes that in the same transaction, so the journal is never empty.
    ///
    /// # Errors
    /// [`StoreError::NoSuchRow`] if that row is not on the disk.
    pub fn close_segment(&self, last: u64) -> Result<()> {
        let Some(kept) = self.stored_row(last)? else {
            return Err(StoreError::NoSuchRow { cursor: last, last: self.end_of(Stream::Journal)? });
        };
        self.run("INSERT OR IGNORE INTO segments VALUES (?1, ?2)", params![integer(last), kept.hash])
    }

    /// Deletes some rows of closed segments; whether there were any.
    ///
    /// # Errors
    /// The disk's.
    pub fn drop_archived(&self) -> Result<bool> {
        let asked = params![integer(self.archived()?.n), DELETED];
        let earlier = "DELETE FROM audit WHERE n IN (SELECT n FROM audit WHERE n <= ?1 ORDER BY n LIMIT ?2)";
        let sql = "DELETE FROM journal WHERE n IN (SELECT n FROM journal WHERE n <= ?1 ORDER BY n LIMIT ?2)";
        self.freed_pages();
        Ok(self.execute(earlier, asked)? > 0 || self.execute(sql, asked)? > 0)
    }

    /// Keeps a head that a patient has shown, unless they have shown it or a later one; whether it is new.
    ///
    /// # Errors
    /// If the store fails.
    pub fn keep_dispute(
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
