//! What happened, for those who ask later and for readers that follow. Rows are only added, each with the transaction that did
//! what it tells, and each carries the hash of the one before, so that a row that was changed or taken out shows. (Rows taken off
//! the end do not; for that, a copy of the last hash must be kept elsewhere.)
//!
//! Up to some row this is the table `audit` of earlier versions, whose rows keep their formula. From there on a row's hash holds
//! what it tells through a salted leaf: whoever erases the text later can leave the leaf, and the chain still holds.

use crypto::sha256;
use host::entropy::system_rng;
use protocol::{id::DeviceId, time::UnixMillis};
use rand_core::Rng;
use rusqlite::{Row, params, types::FromSqlError};
use serde::{Deserialize, Serialize};

use super::{
    column::{Millis, Text, damaged, integer, time, unsigned},
    error::StoreError,
    ledger::{Ledger, View},
};
use crate::happening::Happening;

/// Rows that are followed at once; other lists come between.
const VERIFIED_AT_ONCE: u32 = 5_000;
/// How hashes of new rows are made.
const VERSION: u8 = 1;

/// A row of the journal.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// Its number, from 1.
    pub n: u64,
    /// When it happened.
    pub time: UnixMillis,
    /// What.
    pub happening: Happening,
}

/// A stream that readers outside follow by its numbers, which only grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stream {
    /// What happened.
    Journal,
    /// Samples.
    Samples,
}

impl Stream {
    const fn name(self) -> &'static str {
        match self {
            Self::Journal => "journal",
            Self::Samples => "samples",
        }
    }
}

impl View<'_> {
    /// Up to `limit` rows after number `after` (0: from the first), in order.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn journal_after(&self, after: u64, limit: u32) -> Result<Vec<Entry>, StoreError> {
        let earlier = "SELECT * FROM audit NOT INDEXED WHERE doctor = ?1 AND n > ?2 ORDER BY n LIMIT ?3";
        let mut entries = self.all(earlier, params![Text(self.doctor), integer(after), limit], audited)?;
        let left = limit.saturating_sub(u32::try_from(entries.len()).unwrap_or(u32::MAX));
        let sql = "SELECT * FROM journal NOT INDEXED WHERE doctor = ?1 AND n > ?2 ORDER BY n LIMIT ?3";
        entries.extend(self.all(sql, params![Text(self.doctor), integer(after), left], entry)?);
        Ok(entries)
    }

    /// The last `limit` rows, the newest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn last_of_journal(&self, limit: u32) -> Result<Vec<Entry>, StoreError> {
        let sql = "SELECT * FROM journal NOT INDEXED WHERE doctor = ?1 ORDER BY n DESC LIMIT ?2";
        let mut entries = self.all(sql, params![Text(self.doctor), limit], entry)?;
        let left = limit.saturating_sub(u32::try_from(entries.len()).unwrap_or(u32::MAX));
        let earlier = "SELECT * FROM audit NOT INDEXED WHERE doctor = ?1 ORDER BY n DESC LIMIT ?2";
        entries.extend(self.all(earlier, params![Text(self.doctor), left], audited)?);
        Ok(entries)
    }

    /// Follows the chain from the first row to the last.
    ///
    /// # Errors
    /// [`StoreError::JournalBroken`] with the number of the first row that is not what was written.
    pub fn verify_journal(&self) -> Result<Chain, StoreError> {
        let mut chain = Chain::default();
        while let Some(further) = self.verify_more(chain)? {
            chain = further;
        }
        Ok(chain)
    }

    /// Follows the chain a little further; `None` at its end.
    ///
    /// # Errors
    /// As [`Self::verify_journal`].
    pub fn verify_more(&self, Chain { n: from, hash }: Chain) -> Result<Option<Chain>, StoreError> {
        let mut chain = Ok(Chain { n: from, hash });
        let mut follow = |n: u64, hash: [u8; 32], made: &dyn Fn(&[u8; 32]) -> bool| {
            if let Ok(last) = chain {
                let is_whole = n == last.n + 1 && made(&last.hash);
                chain =
                    if is_whole { Ok(Chain { n, hash }) } else { Err(StoreError::JournalBroken(last.n + 1)) };
            }
        };
        let sql = "SELECT * FROM audit WHERE n > ?1 ORDER BY n LIMIT ?2";
        self.all(sql, params![integer(from), VERIFIED_AT_ONCE], |row| {
            let (prev, hash): ([u8; 32], [u8; 32]) = (row.get("prev_hash")?, row.get("hash")?);
            let is_whole = audit_hash(row)? == hash;
            follow(unsigned(row, "n")?, hash, &|last| is_whole && *last == prev);
            Ok(())
        })?;
        let sql = "SELECT * FROM journal WHERE n > ?1 ORDER BY n LIMIT ?2";
        let is_past_audit = !self.exists("SELECT 1 FROM audit WHERE n > ?1 LIMIT 1", [integer(from)])?;
        if is_past_audit {
            self.all(sql, params![integer(from), VERIFIED_AT_ONCE], |row| {
                let (text, salt): (String, [u8; 16]) = (row.get("happening")?, row.get("salt")?);
                let (written, version): ([u8; 32], u8) = (row.get("leaf")?, row.get("version")?);
                let is_its_own = version == VERSION && leaf(&salt, &text) == written;
                let (n, doctor, at) =
                    (unsigned(row, "n")?, row.get::<_, String>("doctor")?, time(row, "time")?);
                let hash: [u8; 32] = row.get("hash")?;
                follow(n, hash, &|last| is_its_own && row_hash(last, n, &doctor, at, &written) == hash);
                Ok(())
            })?;
        }
        let chain = chain?;
        Ok((chain.n > from).then_some(chain))
    }

    /// How far a reader has said that it has come.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn reader(&self, reader: &str, stream: Stream) -> Result<u64, StoreError> {
        Ok(self.known_reader(reader, stream)?.unwrap_or_default())
    }

    fn known_reader(&self, reader: &str, stream: Stream) -> Result<Option<u64>, StoreError> {
        self.first(
            "SELECT cursor FROM readers WHERE doctor = ?1 AND reader = ?2 AND stream = ?3",
            params![Text(self.doctor), reader, stream.name()],
            |row| unsigned(row, "cursor"),
        )
    }

    /// The highest number that a stream has given.
    pub(crate) fn end_of(&self, stream: Stream) -> Result<u64, StoreError> {
        Ok(match stream {
            Stream::Journal => {
                let sql = "SELECT max(coalesce((SELECT max(n) FROM journal), 0), coalesce((SELECT max(n) FROM audit), 0)) AS n";
                self.first(sql, [], |row| unsigned(row, "n"))?.unwrap_or_default()
            }
            Stream::Samples => self.last_cursor()?,
        })
    }

    /// About how many samples were stored after a cursor. The numbers that the last restore skipped are not counted.
    pub(crate) fn waiting_after(&self, cursor: u64) -> Result<u64, StoreError> {
        let sql = "SELECT max(0, given - max(?1, coalesce((SELECT run FROM files WHERE run <= given ORDER BY run DESC LIMIT 1), 0),
                              coalesce((SELECT max(cursor) FROM recent WHERE cursor <= given), 0))) AS skipped FROM in_files";
        let skipped = self.first(sql, [integer(cursor)], |row| unsigned(row, "skipped"))?.unwrap_or_default();
        Ok(self.last_cursor()?.saturating_sub(cursor + skipped))
    }
}

impl Ledger<'_> {
    /// Writes down what this transaction does.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn note(&self, happening: &Happening, now: UnixMillis) -> Result<(), StoreError> {
        let last = |row: &Row<'_>| Ok((unsigned(row, "n")?, row.get::<_, [u8; 32]>("hash")?));
        let newest = "SELECT n, hash FROM journal WHERE n = (SELECT max(n) FROM journal)";
        let last = match self.first(newest, [], last)? {
            None => self.first("SELECT n, hash FROM audit WHERE n = (SELECT max(n) FROM audit)", [], last)?,
            found => found,
        };
        let (n, before) = last.map_or((1, [0; 32]), |(n, hash)| (n + 1, hash));
        let text = serde_json::to_string(happening).map_err(damaged)?;
        let mut salt = [0; 16];
        system_rng().fill_bytes(&mut salt);
        let leaf = leaf(&salt, &text);
        let hash = row_hash(&before, n, self.doctor.as_str(), now, &leaf);
        self.execute(
            "INSERT INTO journal VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
            params![integer(n), Text(self.doctor), Millis(now), VERSION, salt, text, leaf, hash],
        )?;
        Ok(())
    }

    /// Writes down what could not be written at its time. A login whose commit took long may be there after all.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn note_late(&self, happening: &Happening, at: UnixMillis) -> Result<(), StoreError> {
        if let Happening::Session { session, .. } = happening {
            let lately = "SELECT 1 FROM journal WHERE doctor = ?1 AND n > (SELECT max(n) FROM journal) - 1000
                          AND happening ->> 'session' = ?2 LIMIT 1";
            if self.exists(lately, params![Text(self.doctor), Text(session)])? {
                return Ok(());
            }
        }
        self.note(happening, at)
    }

    /// Writes down how an update of a wearable ended, unless that was its last one's end, too.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn note_update(
        &self,
        device: DeviceId,
        happening: &Happening,
        now: UnixMillis,
    ) -> Result<(), StoreError> {
        let last = self.first(
            "SELECT * FROM journal
             WHERE doctor = ?1 AND happening ->> 'device' = ?2 AND happening ->> 'event' = 'firmware' ORDER BY n DESC LIMIT 1",
            params![Text(self.doctor), Text(device)],
            entry,
        )?;
        if last.is_some_and(|last| last.happening == *happening) { Ok(()) } else { self.note(happening, now) }
    }

    /// How far a reader has come; a new one begins at the stream's end.
    pub(crate) fn join(&self, reader: &str, stream: Stream) -> Result<u64, StoreError> {
        let end = self.end_of(stream)?;
        let cursor = self.known_reader(reader, stream)?.map_or(end, |known| known.min(end));
        self.advance(reader, stream, cursor)?;
        Ok(cursor)
    }

    /// A reader has dealt with all up to this number.
    ///
    /// # Errors
    /// [`StoreError::NoSuchRow`] if there was none yet: the reader would miss all until then.
    pub fn advance(&self, reader: &str, stream: Stream, cursor: u64) -> Result<(), StoreError> {
        let last = self.end_of(stream)?;
        if cursor > last {
            return Err(StoreError::NoSuchRow { cursor, last });
        }
        self.execute(
            "INSERT INTO readers VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET cursor = excluded.cursor",
            params![Text(self.doctor), reader, stream.name(), integer(cursor)],
        )?;
        Ok(())
    }
}

/// How far the chain was followed. Kept elsewhere, the last number and hash prove later that nothing was taken off the end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Chain {
    /// The last row.
    pub n: u64,
    /// Its hash.
    pub hash: [u8; 32],
}

fn leaf(salt: &[u8; 16], happening: &str) -> [u8; 32] {
    sha256("journal leaf", &[&[VERSION], salt, happening.as_bytes()])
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

fn entry(row: &Row<'_>) -> rusqlite::Result<Entry> {
    let happening = serde_json::from_str(row.get_ref("happening")?.as_str()?).map_err(FromSqlError::other)?;
    Ok(Entry { n: unsigned(row, "n")?, time: time(row, "time")?, happening })
}

fn audited(row: &Row<'_>) -> rusqlite::Result<Entry> {
    let happening = Happening::Audited {
        what: row.get("event")?,
        subject: row.get("subject")?,
        source: row.get("source")?,
        detail: row.get("detail")?,
    };
    Ok(Entry { n: unsigned(row, "n")?, time: time(row, "time")?, happening })
}
