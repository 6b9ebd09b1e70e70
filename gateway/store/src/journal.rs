//! The journal: an append-only, tamper-evident audit log (audit trail) that integrations also follow. Each row is
//! written in the transaction of the change it records. Rows are hash-chained to reveal changes and deletions, and each
//! is a leaf of the Merkle `tree`, which third parties can verify.
//!
//! The oldest rows may be in the legacy `audit` table, with its original hash formula. Newer rows include their text in
//! the chain through a salted hash, so `redaction` can erase the text without breaking the chain.

use audit::VERSION;
use crypto::sha256;
use gateway_model::{
    arguments::Stream,
    journal::{Entry, JournalEvent},
};
use host::entropy::system_rng;
use protocol::{id::DeviceId, time::UnixMillis};
use rand_core::Rng;
use rusqlite::{Row, RowIndex, params};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, integer, json, time, to_json, unsigned},
};

/// Journal rows verified per step, so that other queries can run in between.
const VERIFIED_AT_ONCE: u32 = 5_000;

impl ReadTx<'_> {
    /// Returns up to `limit` journal rows after number `after`, in order. Pass 0 to start at the beginning.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn journal_after(&self, after: u64, limit: u32) -> Result<Vec<Entry>> {
        let earlier = "SELECT * FROM audit NOT INDEXED WHERE doctor = ?1 AND n > ?2 ORDER BY n LIMIT ?3";
        let mut entries = self.all(earlier, params![Text(self.doctor), integer(after), limit], audited)?;
        let left = limit.saturating_sub(u32::try_from(entries.len()).unwrap_or(u32::MAX));
        let sql = "SELECT * FROM journal NOT INDEXED WHERE doctor = ?1 AND n > ?2 ORDER BY n LIMIT ?3";
        entries.extend(self.all(sql, params![Text(self.doctor), integer(after), left], entry)?);
        Ok(entries)
    }

    /// Returns the last `limit` journal rows, newest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn last_of_journal(&self, limit: u32) -> Result<Vec<Entry>> {
        let sql = "SELECT * FROM journal NOT INDEXED WHERE doctor = ?1 ORDER BY n DESC LIMIT ?2";
        let mut entries = self.all(sql, params![Text(self.doctor), limit], entry)?;
        let left = limit.saturating_sub(u32::try_from(entries.len()).unwrap_or(u32::MAX));
        let earlier = "SELECT * FROM audit NOT INDEXED WHERE doctor = ?1 ORDER BY n DESC LIMIT ?2";
        entries.extend(self.all(earlier, params![Text(self.doctor), left], audited)?);
        Ok(entries)
    }

    /// Verifies the journal's whole hash chain.
    ///
    /// # Errors
    /// [`StoreError::JournalBroken`] with the number of the first altered row.
    pub fn verify_journal(&self) -> Result<Chain> {
        let mut chain = Chain::default();
        while let Some(further) = self.verify_more(chain)? {
            chain = further;
        }
        Ok(chain)
    }

    /// Verifies the next part of the journal's hash chain. Returns `None` at the end.
    ///
    /// # Errors
    /// As [`Self::verify_journal`].
    pub fn verify_more(&self, chain: Chain) -> Result<Option<Chain>> {
        let archived = self.archived()?;
        let mut last = if archived.n > chain.n { archived } else { chain };
        let authorised = self.redactions(last.n, last.n..last.n + u64::from(VERIFIED_AT_ONCE))?;
        for kept in self.raw_rows_after(last.n, VERIFIED_AT_ONCE)? {
            if kept.n != last.n + 1 || kept.is_altered || kept.is_unlinked {
                return Err(StoreError::JournalBroken(last.n + 1));
            }
            if kept.row.is_redacted() && authorised.binary_search(&kept.n).is_err() {
                return Err(StoreError::JournalBroken(kept.n));
            }
            last = Chain { n: kept.n, hash: kept.hash };
        }
        if last.n == chain.n && self.tree_size()? > last.n {
            return Err(StoreError::JournalBroken(last.n + 1));
        }
        Ok((last.n > chain.n).then_some(last))
    }

    /// Returns up to `limit` raw journal rows after number `after`, including malformed or altered ones.
    pub(crate) fn raw_rows_after(&self, after: u64, limit: u32) -> Result<Vec<RawJournalRow>> {
        let last = "SELECT coalesce((SELECT n FROM audit WHERE n > ?1 ORDER BY n LIMIT 1),
                                    (SELECT n FROM journal WHERE n > ?1 ORDER BY n LIMIT 1)) - 1";
        let last = self.value::<Option<i64>>(last, [integer(after)])?.flatten();
        let before =
            "SELECT coalesce((SELECT hash FROM journal WHERE n = ?1), (SELECT hash FROM audit WHERE n = ?1),
                                      (SELECT hash FROM segments WHERE last = ?1), zeroblob(32))";
        let mut before = self.first(before, [last], |row| Ok(bytes(row, 0)))?.unwrap_or_default();
        let sql = "SELECT * FROM audit WHERE n > ?1 ORDER BY n LIMIT ?2";
        let mut all = self.all(sql, params![integer(after), limit], |row| {
            let (prev, hash): ([u8; 32], _) = (bytes(row, "prev_hash"), bytes(row, "hash"));
            let text = audited(row).ok().and_then(|entry| serde_json::to_string(&entry.happening).ok());
            let salt = prev.first_chunk().copied().unwrap_or_default();
            Ok(RawJournalRow {
                n: unsigned(row, "n")?,
                row: raw_row(row, salt, text.unwrap_or_default()),
                hash,
                is_altered: audit_hash(row).ok() != Some(hash),
                is_unlinked: std::mem::replace(&mut before, hash) != prev,
            })
        })?;
        let left = limit.saturating_sub(u32::try_from(all.len()).unwrap_or(u32::MAX));
        let after = all.last().map_or(after, |kept| kept.n);
        let sql = "SELECT * FROM journal WHERE n > ?1 ORDER BY n LIMIT ?2";
        all.extend(self.all(sql, params![integer(after), left], |found| {
            let row = raw_row(found, bytes(found, "salt"), found.get("happening").unwrap_or_default());
            let (n, leaf, hash) = (unsigned(found, "n")?, bytes(found, "leaf"), bytes(found, "hash"));
            let is_altered = found.get("version") != Ok(VERSION) || row.original(n).salted != leaf;
            let linked = row_hash(&std::mem::replace(&mut before, hash), n, &row.doctor, row.time, &leaf);
            Ok(RawJournalRow { n, row, hash, is_altered, is_unlinked: linked != hash })
        })?);
        Ok(all)
    }

    /// Returns raw journal row `n`, if it exists.
    pub(crate) fn stored_row(&self, n: u64) -> Result<Option<RawJournalRow>> {
        Ok(self.raw_rows_after(n.saturating_sub(1), 1)?.pop().filter(|kept| kept.n == n))
    }

    /// Returns the cursor that a consumer last acknowledged in a stream.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn reader(&self, reader: &str, stream: Stream) -> Result<u64> {
        Ok(self.known_reader(reader, stream)?.unwrap_or_default())
    }

    fn known_reader(&self, reader: &str, stream: Stream) -> Result<Option<u64>> {
        let sql = "SELECT cursor FROM readers WHERE doctor = ?1 AND reader = ?2 AND stream = ?3";
        self.number(sql, params![Text(self.doctor), reader, stream.name()])
    }

    /// Returns the highest cursor assigned in the journal or sample stream.
    ///
    /// # Errors
    /// If the store fails.
    pub fn end_of(&self, stream: Stream) -> Result<u64> {
        Ok(match stream {
            Stream::Journal => {
                let sql = "SELECT max(coalesce((SELECT max(n) FROM journal), 0), coalesce((SELECT max(n) FROM audit), 0)) AS n";
                self.number(sql, [])?.unwrap_or_default()
            }
            Stream::Samples => self.last_cursor()?,
        })
    }

    /// Estimates the number of samples stored after `cursor`, excluding the cursors skipped by the last restore.
    ///
    /// # Errors
    /// If the store fails.
    pub fn waiting_after(&self, cursor: u64) -> Result<u64> {
        let sql = "SELECT max(0, given - max(?1, coalesce((SELECT run FROM files WHERE run <= given ORDER BY run DESC LIMIT 1), 0),
                              coalesce((SELECT max(cursor) FROM recent WHERE cursor <= given), 0))) AS skipped FROM in_files";
        let skipped = self.number(sql, [integer(cursor)])?.unwrap_or_default();
        Ok(self.last_cursor()?.saturating_sub(cursor + skipped))
    }
}

impl WriteTx<'_> {
    /// Appends an event to the journal in the current transaction.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn note(&self, event: &JournalEvent, now: UnixMillis) -> Result<()> {
        let last = |row: &Row<'_>| Ok((unsigned(row, "n")?, row.get::<_, [u8; 32]>("hash")?));
        let newest = "SELECT n, hash FROM journal WHERE n = (SELECT max(n) FROM journal)";
        let last = match self.first(newest, [], last)? {
            None => self.first("SELECT n, hash FROM audit WHERE n = (SELECT max(n) FROM audit)", [], last)?,
            found => found,
        };
        let ((last, before), planted) = (last.unwrap_or_default(), self.tree_size()?);
        // Do not reuse the number of a row that was deleted from the end of the journal.
        let n = last.max(planted) + 1;
        let text = to_json(event)?;
        let mut row = audit::Row { doctor: self.doctor.to_string(), time: now, salt: [0; 16], text };
        system_rng().fill_bytes(&mut row.salt);
        let leaf = row.salted();
        let hash = row_hash(&before, n, &row.doctor, now, &leaf);
        self.execute(
            "INSERT INTO journal VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
            params![integer(n), row.doctor, Millis(now), VERSION, row.salt, row.text, leaf, hash],
        )?;
        if let JournalEvent::Restored { .. } = event {
            self.execute("INSERT INTO restores VALUES (?1, ?2)", params![integer(n), Millis(now)])?;
        }
        // If the Merkle tree is still backfilling older rows, it adds this row later.
        if planted + 1 == n { self.append_leaf(n, Some(&row), event.shown_to()) } else { Ok(()) }
    }

    /// Appends several events to the journal, in order.
    ///
    /// # Errors
    /// As [`Self::note`].
    pub fn append_events(&self, events: &[JournalEvent], now: UnixMillis) -> Result<()> {
        events.iter().try_for_each(|event| self.note(event, now))
    }

    /// Appends an event whose original write failed or timed out. A login is skipped if its slow commit succeeded after
    /// all.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn note_late(&self, event: &JournalEvent, at: UnixMillis) -> Result<()> {
        if let JournalEvent::Session { session, .. } = event {
            // Skip a login that is already stored. Matching its id as text first avoids parsing most events as JSON.
            let lately = "SELECT 1 FROM journal WHERE doctor = ?1 AND n > (SELECT max(n) FROM journal) - 1000
                          AND instr(happening, ?2) AND happening ->> 'session' = ?2 LIMIT 1";
            if self.exists(lately, params![Text(self.doctor), Text(session)])? {
                return Ok(());
            }
        }
        self.note(event, at)
    }

    /// Journals a wearable's firmware update result, unless it repeats the previous one.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn note_update(&self, device: DeviceId, event: &JournalEvent, now: UnixMillis) -> Result<()> {
        let sql = "SELECT * FROM journal
                   WHERE doctor = ?1 AND happening ->> 'device' = ?2 AND happening ->> 'event' = 'firmware' ORDER BY n DESC LIMIT 1";
        let last = self.first(sql, params![Text(self.doctor), Text(device)], entry)?;
        if last.is_some_and(|last| last.happening == *event) { Ok(()) } else { self.note(event, now) }
    }

    /// Registers a stream consumer and returns its cursor. A new consumer starts at the end of the stream.
    ///
    /// # Errors
    /// If the store fails.
    pub fn register_reader(&self, reader: &str, stream: Stream) -> Result<u64> {
        let end = self.end_of(stream)?;
        let cursor = self.known_reader(reader, stream)?.map_or(end, |known| known.min(end));
        self.advance(reader, stream, cursor)?;
        Ok(cursor)
    }

    /// Records that a consumer has processed a stream up to `cursor`.
    ///
    /// # Errors
    /// [`StoreError::NoSuchRow`] if `cursor` is beyond the end, which would make the consumer skip future rows.
    pub fn advance(&self, reader: &str, stream: Stream, cursor: u64) -> Result<()> {
        let last = self.end_of(stream)?;
        if cursor > last {
            return Err(StoreError::NoSuchRow { cursor, last });
        }
        let sql =
            "INSERT INTO readers VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET cursor = excluded.cursor";
        self.run(sql, params![Text(self.doctor), reader, stream.name(), integer(cursor)])
    }
}

/// A verified position in the journal's hash chain. A copy stored elsewhere can later prove that the journal was not
/// truncated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Chain {
    /// Number of the last verified row.
    pub n: u64,
    /// Chain hash of the last verified row.
    pub hash: [u8; 32],
}

/// A raw journal row, with the results of its integrity checks.
pub(crate) struct RawJournalRow {
    pub(crate) n: u64,
    /// The row's content. For the legacy `audit` table, the text is the JSON of [`JournalEvent::Audited`].
    pub(crate) row: audit::Row,
    pub(crate) hash: [u8; 32],
    /// Whether the row's content does not match its stored hash.
    pub(crate) is_altered: bool,
    /// Whether the row's hash does not chain from the previous row's.
    pub(crate) is_unlinked: bool,
}

fn raw_row(row: &Row<'_>, salt: [u8; 16], text: String) -> audit::Row {
    let time = UnixMillis(row.get::<_, i64>("time").unwrap_or_default().cast_unsigned());
    audit::Row { doctor: row.get("doctor").unwrap_or_default(), time, salt, text }
}

/// Reads a fixed-size byte column, or returns zeros if its type or length is wrong.
fn bytes<const N: usize>(row: &Row<'_>, column: impl RowIndex) -> [u8; N] {
    row.get(column).unwrap_or([0; N])
}

fn row_hash(before: &[u8; 32], n: u64, doctor: &str, time: UnixMillis, leaf: &[u8; 32]) -> [u8; 32] {
    sha256("journal", &[before, &n.to_be_bytes(), doctor.as_bytes(), &time.0.to_be_bytes(), leaf])
}

fn audit_hash(row: &Row<'_>) -> rusqlite::Result<[u8; 32]> {
    let text = |column| row.get::<_, String>(column);
    let (prev, n, at) = (row.get::<_, [u8; 32]>("prev_hash")?, unsigned(row, "n")?, time(row, "time")?);
    let parts = [text("event")?, text("subject")?, text("source")?, text("detail")?];
    let [event, subject, source, detail] = parts.each_ref().map(String::as_bytes);
    let (n, at) = (n.to_be_bytes(), at.0.to_be_bytes());
    Ok(sha256("audit", &[&prev, &n, text("doctor")?.as_bytes(), &at, event, subject, source, detail]))
}

pub(crate) fn entry(row: &Row<'_>) -> rusqlite::Result<Entry> {
    let event = json(row, "happening")?;
    Ok(Entry { n: unsigned(row, "n")?, time: time(row, "time")?, happening: event })
}

pub(crate) fn audited(row: &Row<'_>) -> rusqlite::Result<Entry> {
    let event = JournalEvent::Audited {
        what: row.get("event")?,
        subject: row.get("subject")?,
        source: row.get("source")?,
        detail: row.get("detail")?,
    };
    Ok(Entry { n: unsigned(row, "n")?, time: time(row, "time")?, happening: event })
}
