//! Returns unused database space to the file system by punching holes at free pages. SQLite itself shrinks a file only
//! by rewriting it, which a nearly full disk has no room for. Holes are safe, because SQLite never reads a free page
//! before writing it.

use std::{fs::File, time::Duration};

use rusqlite::Connection;
use rustix::fs::{FallocateFlags, fallocate};

use crate::{
    Result,
    cipher::{self, BUSY_LIMIT},
    error::unavailable,
};

const PAGE: u64 = 4_096;
/// Minimum number of newly freed pages worth reclaiming (16 MB).
const MIN_FREED_PAGES: u64 = 4_096;
/// Offset in the database header of the first freelist page's number.
const FREELIST_OFFSET: usize = 32;

/// Tracks the free database pages that have been returned to the file system.
#[derive(Debug, Default)]
pub(crate) struct Holes {
    /// The database file. It stays open, because closing it would release SQLite's POSIX locks.
    file: Option<File>,
    /// Number of free pages already returned to the file system.
    made: u64,
}

impl Holes {
    /// Punches holes at newly freed pages, if there are enough. Only the writer may call this, between transactions.
    pub(crate) fn punch(&mut self, db: &Connection) -> Result<()> {
        let free = db.query_row("PRAGMA freelist_count", [], |row| row.get::<_, i64>(0))?.unsigned_abs();
        self.made = self.made.min(free);
        if free < self.made + MIN_FREED_PAGES {
            return Ok(());
        }
        // Checkpoint first, so that the WAL cannot rewrite the pages. If a reader may still need them, try again next
        // time.
        db.busy_timeout(Duration::ZERO)?;
        let is_read = db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get::<_, bool>(0));
        db.busy_timeout(BUSY_LIMIT)?;
        if is_read? {
            return Ok(());
        }
        let mut pages = newest_free(db, free - self.made)?;
        pages.sort_unstable();
        let path = db.path().unwrap_or_default();
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(File::options().write(true).open(path).map_err(unavailable)?),
        };
        for together in pages.chunk_by(|a, b| a + 1 == *b) {
            let Some(first) = together.first() else { continue };
            let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            if let Err(error) = fallocate(&*file, flags, (first - 1) * PAGE, together.len() as u64 * PAGE) {
                // Some file systems do not support holes. SQLite still reuses the free pages.
                tracing::debug!(%error, "cannot return free database pages to the file system");
                break;
            }
        }
        self.made = free;
        Ok(())
    }
}

/// Returns at least `count` of the most recently freed pages, if there are that many. Trunk pages are excluded, because
/// they hold the freelist itself.
pub(crate) fn newest_free(db: &Connection, count: u64) -> Result<Vec<u64>> {
    let read = |number| cipher::page(db, number);
    let number = |page: &[u8], at: usize| {
        page.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_be_bytes(*bytes))
    };
    let (mut pages, mut next) = (Vec::new(), number(&read(1)?, FREELIST_OFFSET));
    while next != 0 && (pages.len() as u64) < count {
        let list = read(next)?;
        let entries = number(&list, 4) as usize;
        pages.extend(
            (0..entries).map(|entry| u64::from(number(&list, 8 + 4 * entry))).filter(|page| *page > 1),
        );
        next = number(&list, 0);
    }
    Ok(pages)
}
