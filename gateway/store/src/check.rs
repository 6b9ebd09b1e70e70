//! Looks for damage after an end that did not close the database: a crash, a power cut, or a copy of a folder in use, whose files are
//! of different moments. It runs beside everything else, on a connection of its own.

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

/// Steps of SQLite between two looks at whether to go on: some milliseconds.
const STEPS: i32 = 10_000;

/// What is known of the database's content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Integrity {
    /// Nothing speaks against it.
    #[default]
    Good,
    /// This table is being checked.
    Checking(String),
    /// Damage was found here. What lies there can neither be read nor written for certain.
    Damaged(String),
}

impl Integrity {
    /// Whether damage was found.
    #[must_use]
    pub const fn is_damaged(&self) -> bool {
        matches!(self, Self::Damaged(_))
    }
}

/// Notes something, unless damage was found before.
pub(crate) fn note(integrity: &Sender<Integrity>, now: Integrity) {
    integrity.send_if_modified(|was| {
        let is_news = !was.is_damaged() && *was != now;
        if is_news {
            *was = now;
        }
        is_news
    });
}

fn mark_of(database: &Path) -> PathBuf {
    database.with_extension("unchecked")
}

/// Has the next start check the database, unless a check finds it whole before.
pub(crate) fn demand(database: &Path) {
    // Where the disk does not take the mark, the check may be forgotten; nothing else depends on it.
    OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(mark_of(database)).ok();
}

/// A check that is due.
pub(crate) struct Check {
    database: PathBuf,
    /// Lies beside the database until that was found whole.
    mark: PathBuf,
}

impl Check {
    /// Asked before the database is opened, which tidies up: whether a log was left behind, or a check not finished.
    pub(crate) fn due(database: &Path) -> Option<Self> {
        let mut log = OsString::from(database);
        log.push("-wal");
        let mark = mark_of(database);
        let is_due = fs::metadata(log).is_ok_and(|log| log.len() > 0) || mark.exists();
        is_due.then(|| Self { database: database.to_owned(), mark })
    }

    /// Checks all tables, small ones first. It gives up when `closing` is set, or when the disk gets short: what is written
    /// meanwhile stays in the log. The next start then begins anew.
    pub(crate) fn run(
        &self,
        db: &Connection,
        doctor: &DoctorId,
        integrity: &Sender<Integrity>,
        closing: Arc<AtomicBool>,
    ) {
        demand(&self.database);
        let found = self.look(db, integrity, closing).and_then(|()| {
            // Pages of different moments may fit together, and rows be missing all the same.
            let lost = ReadTx::new(db, doctor).in_snapshot(|view| view.lost_piece());
            if lost? {
                tracing::error!("samples are missing in the database");
                note(integrity, Integrity::Damaged("recent".into()));
            }
            Ok(())
        });
        match found {
            Ok(()) if integrity.borrow().is_damaged() => {}
            Ok(()) => {
                fs::remove_file(&self.mark).ok();
                note(integrity, Integrity::Good);
            }
            Err(error) => {
                tracing::warn!(%error, "the check of the database was left; the next start does it");
                note(integrity, Integrity::Good);
            }
        }
    }

    fn look(&self, db: &Connection, integrity: &Sender<Integrity>, closing: Arc<AtomicBool>) -> Result<()> {
        let database = self.database.clone();
        let gives_up = move || closing.load(Ordering::Relaxed) || reserve::is_short(&database);
        db.progress_handler(STEPS, Some(gives_up))?;
        let sql = "SELECT name FROM sqlite_schema WHERE type = 'table'
                   ORDER BY name = 'samples', name IN ('audit', 'batches'), name";
        let tables: Vec<String> = collect(db, sql, [], |row| row.get(0))?;
        for table in tables {
            note(integrity, Integrity::Checking(table.clone()));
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
                note(integrity, Integrity::Damaged(table));
            }
        }
        Ok(())
    }
}
