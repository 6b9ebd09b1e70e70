//! The transaction handles passed to store jobs: [`ReadTx`] and [`WriteTx`]. This module has the shared helpers; domain
//! methods are in `clients`, `vitals`, `alerts` and so on.

use std::{
    cell::{Cell, OnceCell, RefCell},
    ops::Deref,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Arc,
};

use protocol::id::{DeviceId, DoctorId};
use rusqlite::{Connection, OptionalExtension, Params, Row, types::FromSql};

use crate::{
    Result, StoreError, cipher, reserve,
    sample_files::{DamagedFiles, Skipped},
};

/// Read access to one doctor's database.
#[derive(Debug)]
pub struct ReadTx<'a> {
    pub(crate) db: &'a Connection,
    pub(crate) doctor: &'a DoctorId,
    /// Where reads report damaged sample files.
    pub(crate) damaged: Option<&'a Arc<DamagedFiles>>,
    /// If set, reads skip damaged sample blocks and list their files here.
    pub(crate) skipped: Option<&'a RefCell<Skipped>>,
}

/// Read and write access to one doctor's database, within an open transaction.
#[derive(Debug)]
pub struct WriteTx<'a> {
    view: ReadTx<'a>,
    /// The device whose samples the last job stored.
    device: Cell<Option<DeviceId>>,
    /// Whether a job deleted enough data to try reclaiming disk space.
    frees_pages: Cell<bool>,
    /// Whether only reserved disk space is left. It is cached per transaction, because little is written before the
    /// commit.
    is_short: OnceCell<bool>,
}

impl<'a> ReadTx<'a> {
    pub(crate) const fn new(db: &'a Connection, doctor: &'a DoctorId) -> Self {
        Self { db, doctor, damaged: None, skipped: None }
    }

    /// Runs `job` in one snapshot.
    pub(crate) fn in_snapshot<T>(&self, job: impl FnOnce(&Self) -> Result<T>) -> Result<T> {
        self.db.execute_batch("BEGIN")?;
        let result = catch_panic(|| job(self));
        self.end_snapshot()?;
        result
    }

    /// Ends the snapshot, and fails if the job has read a damaged page, which also explains any error of the job.
    fn end_snapshot(&self) -> Result<()> {
        let checked = cipher::check_decrypted(self.db);
        self.db.execute_batch("ROLLBACK")?;
        checked
    }

    /// Runs a query and decodes its first row, if any.
    pub(crate) fn first<T>(
        &self,
        sql: &str,
        params: impl Params,
        row: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Option<T>> {
        Ok(self.db.prepare_cached(sql)?.query_row(params, row).optional()?)
    }

    /// The first value of a single-column query.
    pub(crate) fn value<T: FromSql>(&self, sql: &str, params: impl Params) -> Result<Option<T>> {
        self.first(sql, params, |row| row.get(0))
    }

    /// Like [`Self::value`], for an integer that is never negative or null.
    pub(crate) fn number(&self, sql: &str, params: impl Params) -> Result<Option<u64>> {
        Ok(self.value(sql, params)?.map(i64::unsigned_abs))
    }

    /// Runs a query and decodes all its rows.
    pub(crate) fn all<T>(
        &self,
        sql: &str,
        params: impl Params,
        row: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>> {
        Ok(self.db.prepare_cached(sql)?.query_map(params, row)?.collect::<Result<_, _>>()?)
    }

    /// Passes each row of a query to `row` until that returns `false`.
    pub(crate) fn each(
        &self,
        sql: &str,
        params: impl Params,
        mut row: impl FnMut(&Row<'_>) -> Result<bool>,
    ) -> Result<()> {
        let mut statement = self.db.prepare_cached(sql)?;
        let mut rows = statement.query(params)?;
        while let Some(next) = rows.next()? {
            if !row(next)? {
                break;
            }
        }
        Ok(())
    }

    /// The database file's path.
    pub(crate) fn path(&self) -> &Path {
        self.db.path().unwrap_or_default().as_ref()
    }

    /// Whether a query returns at least one row.
    ///
    /// # Errors
    /// If the store fails.
    pub fn exists(&self, sql: &str, params: impl Params) -> Result<bool> {
        Ok(self.db.prepare_cached(sql)?.exists(params)?)
    }
}

impl<'a> WriteTx<'a> {
    pub(crate) const fn new(db: &'a Connection, doctor: &'a DoctorId) -> Self {
        Self {
            view: ReadTx::new(db, doctor),
            device: Cell::new(None),
            frees_pages: Cell::new(false),
            is_short: OnceCell::new(),
        }
    }

    /// The device whose samples the last job stored, if any. Corruption is tracked per device, because it may affect
    /// only one.
    pub(crate) const fn device(&self) -> Option<DeviceId> {
        self.device.get()
    }

    pub(crate) const fn frees_pages(&self) -> bool {
        self.frees_pages.get()
    }

    pub(crate) fn mark_pages_freed(&self) {
        self.frees_pages.set(true);
    }

    pub(crate) fn set_device(&self, device: DeviceId) {
        self.device.set(Some(device));
    }

    /// Runs `job` in a savepoint, which is rolled back if the job fails or panics.
    pub(crate) fn in_savepoint<T>(&self, job: impl FnOnce(&Self) -> Result<T>) -> Result<T> {
        self.device.set(None);
        self.execute("SAVEPOINT job", [])?;
        let result = catch_panic(|| job(self));
        self.end_savepoint(result.as_ref().err())?;
        result
    }

    /// Releases or rolls back a job's savepoint. It is separate from the generic caller so that it is compiled only
    /// once.
    fn end_savepoint(&self, failure: Option<&StoreError>) -> Result<()> {
        let is_ended = (failure.is_none() || self.execute("ROLLBACK TO job", []).is_ok())
            && self.execute("RELEASE job", []).is_ok();
        if self.db.is_autocommit() || !is_ended {
            // The whole transaction is lost: SQLite rolls back automatically after some errors, and SQLCipher cannot
            // continue after a page fails to decrypt.
            self.db.execute_batch("ROLLBACK").ok();
            let cause = failure.filter(|error| error.implied_health().is_some()).cloned();
            return Err(
                cause.unwrap_or_else(|| StoreError::Unavailable("the transaction was rolled back".into()))
            );
        }
        Ok(())
    }

    /// Fails if only the reserved disk space is left.
    ///
    /// # Errors
    /// [`StoreError::Reserved`].
    pub fn leave_reserve(&self) -> Result<()> {
        if *self.is_short.get_or_init(|| reserve::is_low(self.path())) {
            Err(StoreError::Reserved)
        } else {
            Ok(())
        }
    }

    /// Executes a statement and returns the number of rows changed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn execute(&self, sql: &str, params: impl Params) -> Result<usize> {
        Ok(self.db.prepare_cached(sql)?.execute(params)?)
    }

    /// Executes a statement, ignoring how many rows it changed.
    pub(crate) fn run(&self, sql: &str, params: impl Params) -> Result<()> {
        self.execute(sql, params).map(drop)
    }

    /// Executes an insert and returns the new row's id.
    ///
    /// # Errors
    /// If the store fails.
    pub fn insert(&self, sql: &str, params: impl Params) -> Result<i64> {
        Ok(self.db.prepare_cached(sql)?.insert(params)?)
    }
}

impl<'a> Deref for WriteTx<'a> {
    type Target = ReadTx<'a>;
    fn deref(&self) -> &ReadTx<'a> {
        &self.view
    }
}

/// Collects the rows of an infrequent query on any connection, without caching the statement.
pub(crate) fn collect<T, C: FromIterator<T>>(
    db: &Connection,
    sql: &str,
    params: impl Params,
    row: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
) -> Result<C> {
    Ok(db.prepare(sql)?.query_map(params, row)?.collect::<Result<_, _>>()?)
}

/// Converts a job's panic into an error, so that the store stays available to other callers.
fn catch_panic<T>(job: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(job)).unwrap_or(Err(StoreError::Panicked))
}
