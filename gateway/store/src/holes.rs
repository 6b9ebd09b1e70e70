//! Gives the disk back what the database does not use any more. SQLite keeps such pages for later, and shortens its file only by writing
//! all of it anew, for which a disk that is nearly full has no room. So holes are made where they were: the file keeps its length, not
//! its size. SQLite never reads a free page before it has written it.

use std::{fs::File, time::Duration};

use rusqlite::Connection;
use rustix::fs::{FallocateFlags, fallocate};

use crate::{Result, cipher::BUSY_LIMIT, error::unavailable};

const PAGE: u64 = 4_096;
/// Pages that are worth the trouble: 16 MB.
const ENOUGH: u64 = 4_096;
/// Where the first page names the first one of the list of free pages.
const LIST: usize = 32;

/// The holes of a database.
#[derive(Debug, Default)]
pub(crate) struct Holes {
    /// Stays open as long as the database: closing it would take SQLite's locks off the file.
    file: Option<File>,
    /// Free pages that are holes already.
    made: u64,
}

impl Holes {
    /// Makes holes of the pages that became free, if they are many. The caller alone writes, and is between two transactions.
    pub(crate) fn make(&mut self, db: &Connection) -> Result<()> {
        let free = db.query_row("PRAGMA freelist_count", [], |row| row.get::<_, i64>(0))?.unsigned_abs();
        self.made = self.made.min(free);
        if free < self.made + ENOUGH {
            return Ok(());
        }
        // A reader of an earlier state may still want them: then next time. The log must not bring them back either.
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
                // Some file systems cannot; SQLite uses the pages again.
                tracing::debug!(%error, "free pages of the database stay on the disk");
                break;
            }
        }
        self.made = free;
        Ok(())
    }
}

/// At least so many of the pages that became free last. Some pages of the list hold the numbers of the others, and are left.
pub(crate) fn newest_free(db: &Connection, count: u64) -> Result<Vec<u64>> {
    let mut page = db.prepare_cached("SELECT data FROM sqlite_dbpage WHERE pgno = ?1")?;
    let mut read = |number: u32| page.query_row([number], |row| row.get::<_, Vec<u8>>(0));
    let number = |page: &[u8], at: usize| {
        page.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_be_bytes(*bytes))
    };
    let (mut pages, mut next) = (Vec::new(), number(&read(1)?, LIST));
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
