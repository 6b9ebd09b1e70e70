//! Stores message attachments in chunks, so that an interrupted transfer can resume.

use std::time::Duration;

use protocol::{
    consult::{CHUNK, CHUNK_UNIT},
    id::{MessageId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text},
    reserve,
};

/// How long an uploaded attachment is retained if its message is never sent.
const DRAFT_LIFETIME: Duration = Duration::from_secs(24 * 3_600);
/// Maximum number of incomplete attachments requested from a patient client at once.
const MAX_REQUESTED_FILES: u32 = 32;

/// The progress of an attachment upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Upload {
    n: i64,
    pub size: u32,
    pub held: u32,
    pub is_draft: bool,
    pub is_given_up: bool,
}

impl Upload {
    pub const fn is_complete(&self) -> bool {
        self.held == self.size && !self.is_given_up
    }

    /// Whether `bytes` bytes at `offset` continue the upload. They must be a multiple of [`CHUNK_UNIT`] or the rest of
    /// the file.
    pub const fn accepts(&self, offset: u32, bytes: usize) -> bool {
        let rest = self.size.saturating_sub(self.held) as usize;
        let fits = bytes == rest || bytes < rest && bytes.is_multiple_of(CHUNK_UNIT as usize);
        offset == self.held && bytes > 0 && fits && !self.is_given_up
    }
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn upload(&self, patient: &PatientId, message: MessageId) -> Result<Option<Upload>> {
        let sql = "SELECT * FROM attachments WHERE patient = ?1 AND message = ?2";
        self.first(sql, params![Text(patient), message.as_bytes()], |row| {
            Ok(Upload {
                n: row.get("n")?,
                size: row.get("size")?,
                held: row.get("held")?,
                is_draft: row.get::<_, Option<i64>>("draft")?.is_some(),
                is_given_up: row.get("given_up")?,
            })
        })
    }

    /// Reads `most` bytes of an attachment from `offset`, rounded up to the next multiple of [`CHUNK`] in the file.
    ///
    /// # Errors
    /// If the store fails.
    pub fn file_bytes(&self, upload: &Upload, offset: u32, most: u32) -> Result<Vec<u8>> {
        let (mut bytes, begin) = (Vec::new(), offset - offset % CHUNK);
        let end = offset.saturating_add(most).checked_next_multiple_of(CHUNK).unwrap_or(u32::MAX);
        let sql =
            "SELECT bytes FROM chunks WHERE attachment = ?1 AND start >= ?2 AND start < ?3 ORDER BY start";
        self.each(sql, params![upload.n, begin, end], |row| {
            bytes.extend_from_slice(row.get_ref(0)?.as_blob().map_err(rusqlite::Error::from)?);
            Ok(true)
        })?;
        bytes.drain(..bytes.len().min((offset - begin) as usize));
        Ok(bytes)
    }

    /// Returns a patient's newest incomplete attachments, with the bytes received of each.
    ///
    /// # Errors
    /// If the store fails.
    pub fn incomplete_files(&self, patient: &PatientId) -> Result<Vec<(MessageId, u32)>> {
        let sql = "SELECT message, held FROM attachments INDEXED BY open_attachments
                   WHERE patient = ?1 AND NOT given_up AND (held < size OR draft IS NOT NULL) AND draft IS NULL ORDER BY n DESC LIMIT ?2";
        self.all(sql, params![Text(patient), MAX_REQUESTED_FILES], |row| {
            Ok((MessageId::from_bytes(row.get(0)?), row.get(1)?))
        })
    }
}

impl WriteTx<'_> {
    /// Registers an attachment for upload. `draft` is the start time of an upload that precedes its message;
    /// registering it again with `None` makes it permanent.
    ///
    /// # Errors
    /// If the store fails.
    pub fn expect_file(
        &self,
        patient: &PatientId,
        message: MessageId,
        size: u32,
        draft: Option<UnixMillis>,
    ) -> Result<()> {
        let sql = "INSERT INTO attachments (patient, message, size, held, draft, given_up, version)
                   VALUES (?1, ?2, ?3, 0, ?4, 0, (SELECT coalesce(max(version), 0) + 1 FROM attachments))
                   ON CONFLICT DO UPDATE SET draft = NULL, version = excluded.version WHERE ?4 IS NULL";
        self.run(sql, params![Text(patient), message.as_bytes(), size, draft.map(Millis)])
    }

    /// Appends bytes that the upload [accepts](Upload::accepts), and returns the total received.
    ///
    /// # Errors
    /// If the store fails.
    pub fn add_to_file(&self, upload: &Upload, bytes: &[u8]) -> Result<u32> {
        if reserve::is_low_for_attachments(self.path()) {
            return Err(StoreError::Reserved);
        }
        let mut held = upload.held;
        // No row spans a multiple of `CHUNK`, so that reads can start and end there.
        let (first, rest) = bytes.split_at(bytes.len().min((CHUNK - held % CHUNK) as usize));
        for chunk in std::iter::once(first).chain(rest.chunks(CHUNK as usize)) {
            let sql = "INSERT INTO chunks (attachment, start, bytes) VALUES (?1, ?2, ?3)";
            self.execute(sql, params![upload.n, held, chunk])?;
            held += u32::try_from(chunk.len()).unwrap_or(CHUNK);
        }
        let sql = "UPDATE attachments SET held = ?2, version = (SELECT max(version) + 1 FROM attachments) WHERE n = ?1";
        self.execute(sql, params![upload.n, held])?;
        Ok(held)
    }

    /// # Errors
    /// If the store fails.
    pub fn give_up_file(&self, upload: &Upload) -> Result<()> {
        self.give_up(upload.n)
    }

    /// Deletes expired draft attachments whose message was never sent.
    ///
    /// # Errors
    /// If the store fails.
    pub fn give_up_drafts(&self, now: UnixMillis) -> Result<()> {
        let sql = "SELECT n FROM attachments INDEXED BY open_attachments
                   WHERE NOT given_up AND (held < size OR draft IS NOT NULL) AND draft + ?1 < ?2";
        let old = self.all(sql, [Millis(UnixMillis(0) + DRAFT_LIFETIME), Millis(now)], |row| row.get(0))?;
        old.into_iter().try_for_each(|n| self.give_up(n))
    }

    fn give_up(&self, n: i64) -> Result<()> {
        self.execute("DELETE FROM chunks WHERE attachment = ?1", [n])?;
        let sql = "UPDATE attachments SET given_up = 1, version = (SELECT max(version) + 1 FROM attachments) WHERE n = ?1";
        self.run(sql, [n])
    }
}
