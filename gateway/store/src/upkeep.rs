//! What the store does by itself so that it lasts for years: samples go from the tables into files. It is done in small steps, so that no
//! acknowledgement waits, and each may be cut off anywhere: first the file, then the transaction that counts it in, then the rows go.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use protocol::time::UnixMillis;
use rusqlite::params;

use crate::{
    ReadTx, Result, Store, WriteTx,
    blocks::{Packed, Packer},
    column::{integer, time, unsigned},
    piece::Piece,
    reserve,
};

/// How long samples stay in the table at most, and at least: what a device sends again is compared there.
const LONGEST: Duration = Duration::from_secs(3_600);
const SHORTEST: Duration = Duration::from_secs(600);
/// So many samples go into a file at once, however young they are: what may be held in memory, and read for a page of the outbox.
const MOST: u64 = 100_000;
const DAY: u64 = 86_400_000;
/// What came in less time says nothing of days.
const AN_HOUR: u64 = 3_600_000;
/// Rows that go in one transaction: some milliseconds.
const AT_ONCE: u32 = 1_000;

impl Store {
    /// Does the next thing that is due; false if there is none. `all`: what came lately is due, too.
    ///
    /// # Errors
    /// [`crate::StoreError::Full`], [`crate::StoreError::Unavailable`]: the same may work later.
    pub async fn keep_up(&self, now: UnixMillis, all: bool) -> Result<bool> {
        let _alone = self.alone.lock().await;
        if self.write(|ledger| Ok(ledger.drop_packed()? || ledger.drop_former()?)).await? {
            return Ok(true);
        }
        let packed = self.read_on(&self.upkeep, move |view| match view.pack_recent(now, all)? {
            None => Ok(view.pack_former()?.map(|packed| (packed, true))),
            recent => Ok(recent.map(|packed| (packed, false))),
        });
        let Some((packed, is_former)) = packed.await? else { return Ok(false) };
        self.write(move |ledger| {
            if is_former {
                ledger.take_over_senders(&packed)?;
            }
            ledger.enter(&packed)
        })
        .await?;
        Ok(true)
    }

    /// Thins or deletes the next file whose time has come; `None` if there is none.
    ///
    /// # Errors
    /// As [`Self::keep_up`].
    pub async fn prune(&self, now: UnixMillis) -> Result<Option<u64>> {
        let (_alone, keep) = (self.alone.lock().await, self.keep);
        let Some(pruned) = self.read_on(&self.upkeep, move |view| view.prune(now, keep)).await? else {
            return Ok(None);
        };
        self.write(move |ledger| ledger.prune(&pruned)).await.map(Some)
    }

    /// Removes files that are of no use any more. Whoever still read them had a minute since the last time.
    ///
    /// # Errors
    /// As [`Self::keep_up`].
    pub async fn sweep(&self) -> Result<()> {
        let _alone = self.alone.lock().await;
        self.read_on(&self.upkeep, |view| view.sweep()).await
    }

    /// As [`Self::write`], while no file of samples is being made.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn write_alone<T: Send + 'static>(
        &self,
        job: impl FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _alone = self.alone.lock().await;
        self.write(job).await
    }
}

/// How much there is, and how it grows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Figures {
    /// Samples that are stored.
    pub samples: u64,
    /// Bytes on the disk.
    pub bytes: u64,
    /// Until the disk is full, if samples go on coming as in the last day.
    pub days_left: Option<u64>,
    /// Samples that are still in the tables of an earlier version.
    pub to_take_over: u64,
}

impl ReadTx<'_> {
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn figures(&self, now: UnixMillis) -> Result<Figures> {
        let in_files = self.number("SELECT bytes FROM in_files", [])?;
        let log = PathBuf::from(format!("{}-wal", self.path().display()));
        // Where pages were given back, a file is longer than what it takes.
        let taken = |path: &Path| fs::metadata(path).map_or(0, |file| file.blocks() * 512);
        // What came since the file before the last day, or since the first one.
        let (mut new, mut last) = (0, None);
        self.each("SELECT bytes, received FROM files ORDER BY run DESC LIMIT 1000", [], |row| {
            let (bytes, received) = (unsigned(row, "bytes")?, time(row, "received")?);
            new += last.replace((bytes, received)).map_or(0, |(bytes, _)| bytes);
            Ok(now.0.saturating_sub(received.0) < DAY)
        })?;
        let spent = last.map_or(0, |(_, since)| now.0.saturating_sub(since.0));
        let days_left = reserve::room(self.path())
            .filter(|_| new > 0 && spent >= AN_HOUR)
            .map(|room| u128::from(room) * u128::from(spent) / u128::from(new) / u128::from(DAY));
        Ok(Figures {
            samples: self.samples()?,
            bytes: in_files.unwrap_or_default() + taken(self.path()) + taken(&log),
            days_left: days_left.map(|days| u64::try_from(days).unwrap_or(u64::MAX)),
            to_take_over: self.former_left()?,
        })
    }

    fn pack_recent(&self, now: UnixMillis, all: bool) -> Result<Option<Packed>> {
        let packed = self.packed()?;
        let waiting = "SELECT coalesce(max(cursor) - min(cursor), 0) AS n FROM recent";
        let is_full = self.number(waiting, [])?.unwrap_or_default() >= MOST;
        // Times far ahead of the clock are those of a clock that was set back.
        let came_before = |piece: &Piece<'_>, age: Duration| piece.received.abs_diff(now) >= age;
        let (mut packer, mut count) = (Packer::default(), 0);
        self.recent_after(packed, |piece| {
            let is_due = all || is_full || came_before(&piece, if count == 0 { LONGEST } else { SHORTEST });
            count += piece.samples.len() as u64;
            if is_due {
                packer.add(piece)?;
            }
            Ok(is_due && count < MOST && !packer.is_full())
        })?;
        packer.write(self)
    }
}

impl WriteTx<'_> {
    /// Takes out some rows that are in files; whether there were any.
    fn drop_packed(&self) -> Result<bool> {
        let sql = "DELETE FROM recent WHERE cursor <= ?1
                   AND cursor <= (SELECT max(cursor) FROM (SELECT cursor FROM recent ORDER BY cursor LIMIT ?2))";
        Ok(self.execute(sql, params![integer(self.packed()?), AT_ONCE])? > 0)
    }
}
