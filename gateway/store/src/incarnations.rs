//! Which life of the gateway this database lives, and whether another copy of it lives a later one. What a copy must not go on with
//! ends where a life begins.

use protocol::time::UnixMillis;
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, time, unsigned},
};

/// Lives of a gateway, by when they began; 0: that of one which was never restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Incarnations {
    /// The one that is lived here.
    pub own: UnixMillis,
    /// The latest that a client has shown; it may be an earlier one.
    pub latest: UnixMillis,
}

impl Incarnations {
    /// Of a gateway that was never restored.
    pub const FIRST: Self = Self { own: UnixMillis(0), latest: UnixMillis(0) };

    /// Since when another copy is the gateway, if one is.
    #[must_use]
    pub fn replaced_since(self) -> Option<UnixMillis> {
        Some(self.latest).filter(|latest| *latest > self.own)
    }
}

impl ReadTx<'_> {
    /// The lives that are known here.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn lives(&self) -> Result<Incarnations> {
        let lives = self.first(
            "SELECT life, latest_life FROM identity WHERE doctor = ?1",
            [Text(self.doctor)],
            |row| Ok(Incarnations { own: time(row, "life")?, latest: time(row, "latest_life")? }),
        );
        Ok(lives?.unwrap_or(Incarnations::FIRST))
    }

    /// The files of samples that belong to a backup.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn copied_files(&self) -> Result<Vec<CopiedFile>> {
        let (mut files, mut last) = (Vec::new(), 0);
        loop {
            let sql = "SELECT file, bytes, hash FROM files JOIN copied_files USING (file) WHERE file > ?1 ORDER BY file LIMIT 1000";
            let more = self.all(sql, [integer(last)], |row| {
                Ok(CopiedFile {
                    file: unsigned(row, "file")?,
                    bytes: unsigned(row, "bytes")?,
                    hash: row.get("hash")?,
                })
            })?;
            let Some(newest) = more.last() else { return Ok(files) };
            last = newest.file;
            files.extend(more);
        }
    }
}

/// A file of samples that lies beside a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopiedFile {
    /// Its number and name.
    pub file: u64,
    /// Its size.
    pub bytes: u64,
    /// Its SHA-256.
    pub hash: [u8; 32],
}

impl WriteTx<'_> {
    /// A backup's database is a gateway's own from now on; these files of samples did not come with it.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn is_restored(&self, lost: &[u64]) -> Result<()> {
        for file in lost {
            let run = self.number("SELECT run FROM files WHERE file = ?1", [integer(*file)])?;
            let Some(run) = run else { continue };
            let sql = "UPDATE senders SET samples = max(senders.samples - gone, 0)
                       FROM (SELECT device AS whose, sum(samples) AS gone FROM blocks WHERE run = ?1 GROUP BY device) WHERE device = whose";
            self.execute(sql, [integer(run)])?;
            self.forget_run(run)?;
        }
        self.run("DELETE FROM copied_files", [])
    }

    /// Keeps that a client has shown a life of this gateway.
    ///
    /// # Errors
    /// [`crate::StoreError::Unavailable`].
    pub fn hear_life(&self, began: UnixMillis) -> Result<()> {
        let sql = "UPDATE identity SET latest_life = max(latest_life, ?2) WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), Millis(began)])
    }

    /// Begins a life that is later than all that are known: from now on clients follow this copy. Tokens and codes are worth nothing
    /// any more, since another copy may have taken them; alerts and stored samples go on with numbers that it cannot have given.
    /// Returns when the life began.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`] if there is no gateway yet.
    pub fn begin_life(&self, now: UnixMillis) -> Result<UnixMillis> {
        let sql =
            "UPDATE identity SET life = max(?2, life + 1, latest_life + 1) WHERE doctor = ?1 RETURNING life";
        let began = self.first(sql, params![Text(self.doctor), Millis(now)], |row| time(row, "life"))?;
        let began = began.ok_or_else(|| damaged("a life without an identity"))?;
        self.execute("DELETE FROM tokens", [])?;
        self.cancel_offers(now)?;
        // Readers outside remember the last sample that they have: the next one has a higher number, of which no other copy was near.
        self.execute("UPDATE in_files SET given = max(given, ?1)", [Millis(began)])?;
        Ok(began)
    }
}
