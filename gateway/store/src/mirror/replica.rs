//! Writes the replica's database page by page. Each replication round is one SQLite transaction, so after a crash of
//! either server the replica holds a state that the primary once had.

use std::{
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use protocol::id::DoctorId;
use rusqlite::{Connection, params};

use super::{CONTENT, LOCK_PAGE, PAGE, PageHash, content, hash, page_count};
use crate::{ReadTx, Result, WriteTx, blocks, cipher, cipher::Key, column::damaged, error::unavailable};

const PUT: &str = "INSERT INTO sqlite_dbpage (pgno, data) VALUES (?1, ?2)";

/// The replica's database. All methods block, and dropping it rolls back uncommitted pages.
#[derive(Debug)]
pub struct Replica {
    /// Connection for raw page access only, because its cached schema is stale after the first commit.
    db: Connection,
    path: PathBuf,
    key: Key,
    doctor: DoctorId,
    /// Database size in pages, including uncommitted ones.
    size: u32,
    /// Page 1, held back until the commit because it contains the schema that every statement reads.
    first_page: Option<Vec<u8>>,
    is_new: bool,
}

impl Replica {
    /// The newest schema version that this build supports.
    pub const SCHEMA: usize = cipher::STEPS.len();

    /// Creates the schema in an empty database file, or migrates an older one.
    ///
    /// # Errors
    /// If the store fails.
    pub fn prepare(path: &Path, key: &Key) -> Result<()> {
        cipher::writer(path, key).map(drop)
    }

    /// # Errors
    /// If the store fails.
    pub fn open(path: &Path, key: &Key, doctor: &DoctorId) -> Result<Self> {
        let db = connect(path, key)?;
        let (size, path, key, doctor) = (page_count(&db)?, path.to_owned(), key.duplicate(), doctor.clone());
        Ok(Self { db, path, key, doctor, size, first_page: None, is_new: true })
    }

    /// Runs a job on the replica's tables as of the last commit.
    ///
    /// # Errors
    /// If the store fails.
    pub fn tables<T>(&self, job: impl FnOnce(&WriteTx<'_>) -> Result<T>) -> Result<T> {
        let db = connect(&self.path, &self.key)?;
        let result = job(&WriteTx::new(&db, &self.doctor));
        cipher::check_decrypted(&db).and(result)
    }

    pub const fn size(&self) -> u32 {
        self.size
    }

    /// # Errors
    /// If the store fails.
    pub fn hashes(&self, pages: RangeInclusive<u32>) -> Result<Vec<PageHash>> {
        pages.map(|number| Ok(hash(&content(&self.db, number)?))).collect()
    }

    /// Returns the numbers and sizes of the replica's sample files.
    pub fn files(&self) -> Vec<(u64, u64)> {
        let files = fs::read_dir(blocks::folder(&self.path)).into_iter().flatten().flatten();
        let file = |file: fs::DirEntry| {
            Some((file.file_name().to_str()?.parse().ok()?, file.metadata().ok()?.len()))
        };
        files.filter_map(file).collect()
    }

    /// Writes a sample file durably, before the database row that references it is committed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn put_file(&self, file: u64, content: &[u8]) -> Result<()> {
        blocks::write_file(&self.path, file, content)
    }

    /// Deletes sample files that the database does not reference.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sweep(&self) -> Result<()> {
        ReadTx::new(&connect(&self.path, &self.key)?, &self.doctor).sweep()
    }

    /// Overwrites an existing database page, or appends the next one.
    ///
    /// # Errors
    /// If the store fails.
    pub fn put(&mut self, number: u32, content: &[u8; CONTENT]) -> Result<()> {
        let next = self.size.saturating_add(if self.size == LOCK_PAGE - 1 { 2 } else { 1 });
        if number == 0 || number == LOCK_PAGE || number > next {
            return Err(damaged(format!("received page {number} for a database of {} pages", self.size)));
        }
        if self.db.is_autocommit() {
            self.db.execute_batch("BEGIN IMMEDIATE")?;
        }
        let mut page = content.to_vec();
        page.resize(PAGE, 0);
        if number == 1 {
            self.first_page = Some(page);
            return Ok(());
        }
        self.db.prepare_cached(PUT)?.execute(params![number, page])?;
        self.size = self.size.max(number);
        Ok(())
    }

    /// Durably commits the received pages and sets the database's size to `size` pages.
    ///
    /// # Errors
    /// If the store fails.
    pub fn commit(&mut self, size: u32, empties_log: bool) -> Result<()> {
        let first_page = self.first_page.take();
        if size == 0 || size > self.size || size < self.size && first_page.is_none() {
            return Err(damaged(format!("expected {size} database pages, but found {}", self.size)));
        }
        if let Some(page) = first_page {
            self.db.prepare_cached(PUT)?.execute(params![1, page])?;
        }
        if !self.db.is_autocommit() {
            self.db
                .execute_batch("COMMIT")
                .map_err(|error| cipher::detect_disk_full(error.into(), &self.path))?;
        }
        self.size = size;
        if std::mem::take(&mut self.is_new) {
            // Close the connection to checkpoint the WAL, then truncate the file. An erasure would never reach data
            // beyond the database's logical end.
            self.db = Connection::open_in_memory()?;
            let file = fs::File::options().write(true).open(&self.path);
            file.and_then(|file| file.set_len(u64::from(size) * PAGE as u64)).map_err(unavailable)?;
            self.db = connect(&self.path, &self.key)?;
        }
        if empties_log {
            self.db.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)")?;
        }
        Ok(())
    }
}

/// Opens the database without migrating it, because its schema must match the primary's.
fn connect(path: &Path, key: &Key) -> Result<Connection> {
    let db = cipher::reader(path, key)?;
    db.execute_batch(
        "PRAGMA query_only = OFF; PRAGMA synchronous = FULL; PRAGMA journal_size_limit = 67108864",
    )?;
    Ok(db)
}
