//! Reads the primary's changed pages for replication, on a separate connection that does not block other work.

use std::{
    collections::BTreeSet,
    mem,
    sync::{Arc, PoisonError, atomic::Ordering},
    time::Duration,
};

use host::{Clock, lock};
use rusqlite::Connection;

use super::{CONTENT, Changed, LOCK_PAGE, Mirror, content, page_count};
use crate::{
    Result, Store, StoreError, blocks, cipher,
    column::{integer, unsigned},
    holes,
    sample_files::{DamagedFiles, SampleFile},
};

/// Reader of changed database pages. The writer tracks changes while it exists. Only one may exist at a time, and all
/// methods block.
#[derive(Debug)]
pub struct Tap {
    db: Connection,
    mirror: Arc<Mirror>,
    damaged: Arc<DamagedFiles>,
    /// Database size in pages at the last snapshot, or `None` before the first.
    size: Option<u32>,
}

/// A consistent view of the database after one commit.
#[derive(Debug)]
pub struct Snapshot<'a> {
    /// The reader, whose queries see this snapshot until it is dropped.
    pub tap: &'a Tap,
    pub commit: u64,
    /// Measures the time since the snapshot was taken.
    pub age: Clock,
    /// Database size in pages.
    pub size: u32,
    pub is_tidied: bool,
    /// Pages changed since the previous snapshot. `None` for the first snapshot, in which any page may differ.
    changed: Option<BTreeSet<u32>>,
    /// Sorted free page numbers, loaded only when some may be sparse-file holes.
    free: Vec<u64>,
}

impl Store {
    pub const fn mirror(&self) -> &Arc<Mirror> {
        &self.mirror
    }

    /// # Errors
    /// If the store fails.
    pub fn tap(&self) -> Result<Tap> {
        let db = cipher::reader(&self.place.0, &self.place.1)?;
        Ok(Tap { db, mirror: Arc::clone(&self.mirror), damaged: Arc::clone(&self.damaged), size: None })
    }
}

impl Tap {
    /// Returns the database's schema version.
    ///
    /// # Errors
    /// If the store fails.
    pub fn schema(&self) -> Result<u32> {
        Ok(self.db.query_row("PRAGMA user_version", [], |row| row.get(0))?)
    }

    /// Returns the numbers and sizes of the sample files numbered above `after`, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub fn files(&self, after: u64) -> Result<Vec<(u64, u64)>> {
        let sql = "SELECT file, bytes FROM files WHERE file > ?1 ORDER BY file";
        let mut files = self.db.prepare_cached(sql)?;
        Ok(files.query_map([integer(after)], blocks::file_and_size)?.collect::<Result<_, _>>()?)
    }

    /// Returns the total size of all sample files, which changes when one is added or deleted.
    ///
    /// # Errors
    /// If the store fails.
    pub fn total_file_bytes(&self) -> Result<u64> {
        Ok(self
            .db
            .prepare_cached("SELECT bytes FROM in_files")?
            .query_row([], |row| unsigned(row, "bytes"))?)
    }

    /// Describes one of the gateway's sample files, unless it has expired.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sample_file(&self, file: u64) -> Result<Option<SampleFile>> {
        SampleFile::load(&self.db, &self.damaged, file)
    }

    /// Waits up to `longest` for a change, then takes a snapshot of the database.
    ///
    /// # Errors
    /// If the store fails.
    pub fn next(&mut self, longest: Duration) -> Result<Snapshot<'_>> {
        let mut noted = lock(&self.mirror.changed);
        if self.size.is_none() {
            *noted = Some(Changed::default());
        } else if noted.as_ref().is_some_and(|changed| changed.pages.is_empty() && !changed.is_tidied) {
            noted = self.mirror.news.wait_timeout(noted, longest).unwrap_or_else(PoisonError::into_inner).0;
        }
        let lost = || {
            StoreError::Unavailable(
                "change tracking was interrupted; all pages will be compared again".into(),
            )
        };
        let Changed { mut pages, is_tidied } = mem::take(noted.as_mut().ok_or_else(lost)?);
        self.db.execute_batch("BEGIN")?;
        // SQLite establishes the snapshot at the transaction's first read.
        let (size, commit) = (page_count(&self.db)?, self.mirror.commits.load(Ordering::Acquire));
        let age = Clock::start();
        drop(noted);
        let changed = self.size.replace(size).map(|before| {
            pages.extend(before + 1..=size);
            pages
        });
        let is_tidied = is_tidied || changed.is_none();
        let mut free = if is_tidied { holes::newest_free(&self.db, u64::MAX)? } else { Vec::new() };
        free.sort_unstable();
        Ok(Snapshot { tap: self, commit, age, size, is_tidied, changed, free })
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        // Stops the tracking of changed pages.
        *lock(&self.mirror.changed) = None;
    }
}

impl Snapshot<'_> {
    /// Returns the numbers of the pages that may have changed, in order.
    pub fn changed(&self) -> Vec<u32> {
        let is_page = |number: &u32| *number != LOCK_PAGE && (1..=self.size).contains(number);
        match &self.changed {
            Some(changed) => changed.iter().copied().filter(is_page).collect(),
            None => (1..=self.size).filter(is_page).collect(),
        }
    }

    /// Reads a page's content. Free pages are returned as zeros, because they may be unreadable sparse-file holes.
    ///
    /// # Errors
    /// If the store fails.
    pub fn page(&self, number: u32) -> Result<Vec<u8>> {
        let is_free = self.free.binary_search(&number.into()).is_ok();
        if is_free { Ok(vec![0; CONTENT]) } else { content(&self.tap.db, number) }
    }
}

impl Drop for Snapshot<'_> {
    fn drop(&mut self) {
        // If the rollback fails, the next snapshot cannot begin and reports the error.
        self.tap.db.execute_batch("ROLLBACK").ok();
    }
}
