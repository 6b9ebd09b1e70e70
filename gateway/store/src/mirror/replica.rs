//! The second machine's side: a database that is written page by page. What comes between two commits is one transaction of SQLite, so
//! whenever either machine dies, this one holds a state that the first has had.

use std::{
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use protocol::id::DoctorId;
use rusqlite::{Connection, params};

use super::{CONTENT, LOCKS, PAGE, PageHash, content, hash, page_count};
use crate::{ReadTx, Result, WriteTx, blocks, cipher, cipher::Key, column::damaged, error::unavailable};

const PUT: &str = "INSERT INTO sqlite_dbpage (pgno, data) VALUES (?1, ?2)";

/// All of it blocks. Dropping it takes back what was not committed.
#[derive(Debug)]
pub struct Replica {
    /// For pages alone: what it has learnt of tables is wrong after the first commit.
    db: Connection,
    path: PathBuf,
    key: Key,
    doctor: DoctorId,
    /// Its length in pages, with those that are not committed.
    size: u32,
    /// It says which tables there are, so it is written last: every statement looks there.
    first_page: Option<Vec<u8>>,
    is_new: bool,
}

impl Replica {
    /// How many migrations this program knows: it could not run on a database that has had more.
    pub const SCHEMA: usize = cipher::STEPS.len();

    /// Makes the tables of an empty file, and brings those of an earlier version up to date.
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

    /// Reads or writes its tables as of the last commit.
    ///
    /// # Errors
    /// If the store fails.
    pub fn tables<T>(&self, job: impl FnOnce(&WriteTx<'_>) -> Result<T>) -> Result<T> {
        job(&WriteTx::new(&connect(&self.path, &self.key)?, &self.doctor))
    }

    pub const fn size(&self) -> u32 {
        self.size
    }

    /// # Errors
    /// If the store fails.
    pub fn hashes(&self, pages: RangeInclusive<u32>) -> Result<Vec<PageHash>> {
        pages.map(|number| Ok(hash(&content(&self.db, number)?))).collect()
    }

    /// Numbers and sizes of the files of samples that are here.
    pub fn files(&self) -> Vec<(u64, u64)> {
        let files = fs::read_dir(blocks::folder(&self.path)).into_iter().flatten().flatten();
        let file = |file: fs::DirEntry| {
            Some((file.file_name().to_str()?.parse().ok()?, file.metadata().ok()?.len()))
        };
        files.filter_map(file).collect()
    }

    /// It is on the disk when this returns, and so before the row that names it.
    ///
    /// # Errors
    /// If the store fails.
    pub fn put_file(&self, file: u64, content: &[u8]) -> Result<()> {
        blocks::write_file(&self.path, file, content)
    }

    /// Removes the files of samples that no row names.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sweep(&self) -> Result<()> {
        ReadTx::new(&connect(&self.path, &self.key)?, &self.doctor).sweep()
    }

    /// A page that there is, or the next one.
    ///
    /// # Errors
    /// If the store fails.
    pub fn put(&mut self, number: u32, content: &[u8; CONTENT]) -> Result<()> {
        let next = self.size.saturating_add(if self.size == LOCKS - 1 { 2 } else { 1 });
        if number == 0 || number == LOCKS || number > next {
            return Err(damaged(format!("page {number} came for a database of {}", self.size)));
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

    /// What was put is on the disk when this returns, and the database has so many pages.
    ///
    /// # Errors
    /// If the store fails.
    pub fn commit(&mut self, size: u32, empties_log: bool) -> Result<()> {
        let first_page = self.first_page.take();
        if size == 0 || size > self.size || size < self.size && first_page.is_none() {
            return Err(damaged(format!("{size} pages should be there, and {} are", self.size)));
        }
        if let Some(page) = first_page {
            self.db.prepare_cached(PUT)?.execute(params![1, page])?;
        }
        if !self.db.is_autocommit() {
            self.db.execute_batch("COMMIT").map_err(|error| cipher::told_full(error.into(), &self.path))?;
        }
        self.size = size;
        if std::mem::take(&mut self.is_new) {
            // Closing it empties the log. The first page says where the database ends; what lies beyond no erasure would reach.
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

/// Without migrations: the tables are as the first has them.
fn connect(path: &Path, key: &Key) -> Result<Connection> {
    let db = cipher::reader(path, key)?;
    db.execute_batch(
        "PRAGMA query_only = OFF; PRAGMA synchronous = FULL; PRAGMA journal_size_limit = 67108864",
    )?;
    Ok(db)
}
