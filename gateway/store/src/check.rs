//! Checks for database corruption after an unclean shutdown: a crash, a power failure, or an inconsistent copy of a
//! live data directory. The check runs in the background on its own connection.

use std::{
    ffi::OsString,
    fs,
    fs::OpenOptions,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use protocol::id::DoctorId;
use rusqlite::{Connection, ErrorCode};
use tokio::sync::watch::Sender;

use crate::{ReadTx, Result, reserve, transaction::collect};

/// SQLite VM steps between cancellation checks (a few milliseconds).
const STEPS: i32 = 10_000;

/// The database's integrity status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Integrity {
    /// No damage is known.
    #[default]
    Good,
    /// The named table is being checked.
    Checking(String),
    /// Damage was found at the named location. Reads and writes there are unreliable.
    Damaged(String),
}

impl Integrity {
    /// Whether damage was found.
    #[must_use]
    pub const fn is_damaged(&self) -> bool {
        matches!(self, Self::Damaged(_))
    }
}

/// Updates the integrity status, unless damage has already been found.
pub(crate) fn set_integrity(integrity: &Sender<Integrity>, now: Integrity) {
    integrity.send_if_modified(|was| {
        let is_news = !was.is_damaged() && *was != now;
        if is_news {
            *was = now;
        }
        is_news
    });
}

fn marker_path(database: &Path) -> PathBuf {
    database.with_extension("unchecked")
}

/// Schedules an integrity check for the next start, unless a check passes before then.
pub(crate) fn schedule(database: &Path) {
    // Ignore a failure to create the marker file: at worst, the check is skipped.
    OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(marker_path(database)).ok();
}

/// A pending database integrity check.
pub(crate) struct Check {
    database: PathBuf,
    /// Marker file that exists until the database passes the check.
    mark: PathBuf,
}

impl Check {
    /// Returns a check if a WAL was left behind or an earlier check is unfinished. Call it before opening the database,
    /// which recovers the WAL.
    pub(crate) fn due(database: &Path) -> Option<Self> {
        let mut log = OsString::from(database);
        log.push("-wal");
        let mark = marker_path(database);
        let is_due = fs::metadata(log).is_ok_and(|log| log.len() > 0) || mark.exists();
        is_due.then(|| Self { database: database.to_owned(), mark })
    }

    /// Checks all tables, small ones first. It aborts when `closing` is set or disk space is low, because the WAL grows
    /// during the check. The next start then repeats it.
    pub(crate) fn run(
        &self,
        db: &Connection,
        doctor: &DoctorId,
        integrity: &Sender<Integrity>,
        closing: Arc<AtomicBool>,
    ) {
        schedule(&self.database);
        let found = self.check_tables(db, integrity, closing).and_then(|()| {
            // An inconsistent copy can pass SQLite's structural check and still lack sample rows.
            let lost = ReadTx::new(db, doctor).in_snapshot(|view| view.has_lost_piece());
            if lost? {
                tracing::error!("samples are missing from the database");
                set_integrity(integrity, Integrity::Damaged("recent".into()));
            }
            Ok(())
        });
        match found {
            Ok(()) if integrity.borrow().is_damaged() => {}
            Ok(()) => {
                fs::remove_file(&self.mark).ok();
                set_integrity(integrity, Integrity::Good);
            }
            Err(error) => {
                tracing::warn!(%error, "the database integrity check was interrupted; it will run again at the next start");
                set_integrity(integrity, Integrity::Good);
            }
        }
    }

    fn check_tables(
        &self,
        db: &Connection,
        integrity: &Sender<Integrity>,
        closing: Arc<AtomicBool>,
    ) -> Result<()> {
        let database = self.database.clone();
        let gives_up = move || closing.load(Ordering::Relaxed) || reserve::is_low(&database);
        db.progress_handler(STEPS, Some(gives_up))?;
        let sql = "SELECT name FROM sqlite_schema WHERE type = 'table'
                   ORDER BY name = 'samples', name IN ('audit', 'batches'), name";
        let tables: Vec<String> = collect(db, sql, [], |row| row.get(0))?;
        for table in tables {
            set_integrity(integrity, Integrity::Checking(table.clone()));
            let mut found = None;
            let checked = db.pragma(None, "integrity_check", &table, |row| {
                found.get_or_insert(row.get::<_, String>(0)?);
                Ok(())
            });
            if let Err(error) = checked {
                if error.sqlite_error_code() == Some(ErrorCode::OperationInterrupted) {
                    return Err(error.into());
                }
                found = Some(error.to_string());
            }
            if let Some(found) = found.filter(|found| found != "ok") {
                tracing::error!(table, found, "the database is damaged");
                set_integrity(integrity, Integrity::Damaged(table));
            }
        }
        Ok(())
    }
}
