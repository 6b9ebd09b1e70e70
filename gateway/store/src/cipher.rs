//! Opens the encrypted database: key, durability, migrations. It knows no table; from here a connection goes to a
//! `lane`.

use std::{fs, io::ErrorKind, path::Path, sync::Once, time::Duration};

use crypto::{Secret, purpose};
use rusqlite::{Connection, ErrorCode, OpenFlags, config::DbConfig};
use rusqlite_migration::{M, Migrations, SchemaVersion};
use zeroize::Zeroizing;

use crate::{Result, StoreError};

/// The key that encrypts a database.
pub(crate) type Key = Secret<purpose::DatabaseKey>;

/// Longest wait for another connection.
pub(crate) const BUSY_LIMIT: Duration = Duration::from_secs(5);

/// Each runs once, in order; one that was released never changes.
pub(crate) const STEPS: &[M<'_>] = &[
    M::up(include_str!("migrations/0001-first.sql")),
    M::up(include_str!("migrations/0002-wearables.sql")),
    M::up(include_str!("migrations/0003-suite.sql")),
    M::up(include_str!("migrations/0004-bindings.sql")),
    M::up(include_str!("migrations/0005-past.sql")),
    M::up(include_str!("migrations/0006-abilities.sql")),
    M::up(include_str!("migrations/0007-dated.sql")),
    M::up(include_str!("migrations/0008-journal.sql")),
    M::up(include_str!("migrations/0009-blocks.sql")),
    M::up(include_str!("migrations/0010-lives.sql")),
    M::up(include_str!("migrations/0011-backup.sql")),
    M::up(include_str!("migrations/0012-patients.sql")),
    M::up(include_str!("migrations/0013-staff.sql")),
    M::up(include_str!("migrations/0014-alarms.sql")),
    M::up(include_str!("migrations/0015-observations.sql")),
    M::up(include_str!("migrations/0016-drills.sql")),
    M::up(include_str!("migrations/0017-pages.sql")),
    M::up(include_str!("migrations/0018-drawn.sql")),
    M::up(include_str!("migrations/0019-provisioning.sql")),
    M::up(include_str!("migrations/0020-legacy.sql")),
    M::up(include_str!("migrations/0021-hospital.sql")),
    M::up(include_str!("migrations/0022-consultations.sql")),
    M::up(include_str!("migrations/0023-audit.sql")),
    M::up(include_str!("migrations/0024-erasure.sql")),
    M::up(include_str!("migrations/0025-keys.sql")),
    M::up(include_str!("migrations/0026-channels.sql")),
    M::up(include_str!("migrations/0027-ecg.sql")),
    M::up(include_str!("migrations/0028-partners.sql")),
    M::up(include_str!("migrations/0029-withdrawals.sql")),
    M::up(include_str!("migrations/0030-lost.sql")),
    M::up(include_str!("migrations/0031-monitoring.sql")),
];
const MIGRATIONS: Migrations<'_> = Migrations::from_slice(STEPS);

/// Opens the database for writing, creates it if it is not there, and brings its tables up to date.
pub(crate) fn writer(path: &Path, key: &Key) -> Result<Connection> {
    open_writer(path, key).map_err(|error| told_full(error, path))
}

/// SQLite says "disk I/O error" where there is no room for what it keeps beside the database, and where this user's share of the
/// disk is used up.
pub(crate) fn told_full(error: StoreError, database: &Path) -> StoreError {
    match error {
        StoreError::Unavailable(_) if is_full(database) => StoreError::Full,
        other => other,
    }
}

/// Whether the disk, or this user's share of it, has no room left: it is tried.
fn is_full(database: &Path) -> bool {
    let probe = database.with_extension("probe");
    let written = fs::write(&probe, [0; 64 * 1024]);
    // It may not be there.
    fs::remove_file(&probe).ok();
    written.is_err_and(|error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

fn open_writer(path: &Path, key: &Key) -> Result<Connection> {
    let mut db = open(path, key, OpenFlags::SQLITE_OPEN_CREATE)?;
    journal_mode(&db, "wal")?;
    // In WAL mode, FULL syncs the log at every commit; without it a power cut takes back what was acknowledged.
    // A log that had to grow, because somebody read for long, gives its room back.
    db.execute_batch(
        "PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON; PRAGMA journal_size_limit = 67108864",
    )?;
    let is_new = MIGRATIONS.current_version(&db)? == SchemaVersion::NoneSet;
    if !is_new && MIGRATIONS.pending_migrations(&db)? > 0 {
        tracing::warn!(
            "bringing the database up to date after an upgrade; with many samples this takes minutes"
        );
    }
    MIGRATIONS.to_latest(&mut db)?;
    Ok(db)
}

/// Opens the database, which is there already, for reading only.
pub(crate) fn reader(path: &Path, key: &Key) -> Result<Connection> {
    let db = open(path, key, OpenFlags::empty())?;
    db.execute_batch("PRAGMA query_only = ON")?;
    Ok(db)
}

/// Opens the database of a backup, or fills an empty file with its tables. It may lie on any disk, which may be pulled out at any
/// time: it needs no memory that processes share, and a commit leaves a single file.
pub(crate) fn copy(path: &Path, key: &Key) -> Result<Connection> {
    let mut db = open(path, key, OpenFlags::empty())?;
    journal_mode(&db, "delete")?;
    // Its rows are a gateway's, which checked them; they come table by table.
    db.execute_batch("PRAGMA synchronous = EXTRA; PRAGMA foreign_keys = OFF")?;
    MIGRATIONS.to_latest(&mut db)?;
    Ok(db)
}

/// Opens a connection anew that is good for nothing any more: SQLCipher leaves it so, for good, after a page that it cannot open.
pub(crate) fn renew_if_lost(db: &mut Connection, open: impl Fn() -> Result<Connection>) {
    let answers = |db: &Connection| {
        if !db.is_autocommit() {
            db.execute_batch("ROLLBACK")?;
        }
        db.prepare_cached("SELECT 1 FROM sqlite_schema")?.exists([])
    };
    if answers(db).is_err()
        && let Ok(sound) = open()
    {
        *db = sound;
    }
}

/// Whether the key opens the database, which must exist and be closed.
///
/// # Errors
/// [`StoreError::Unavailable`], [`StoreError::Full`] or [`StoreError::Damaged`] if it cannot be told.
pub fn fits(path: &Path, key: &Key) -> Result<bool> {
    match open(path, key, OpenFlags::empty()) {
        Ok(_) => Ok(true),
        Err(StoreError::WrongKey) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Encrypts every page anew under `next`, in one transaction. Nobody else may have the database open.
///
/// # Errors
/// [`StoreError::WrongKey`]; [`StoreError::Full`] or [`StoreError::Unavailable`], and the present key goes on fitting.
pub fn rekey(path: &Path, present: &Key, next: &Key) -> Result<()> {
    let db = open(path, present, OpenFlags::empty())?;
    // The write-ahead log would hold pages under both keys; the rollback journal holds those under the present one only.
    journal_mode(&db, "delete")?;
    db.execute_batch("PRAGMA synchronous = FULL")?;
    if db.query_row("PRAGMA freelist_count", [], |row| row.get::<_, i64>(0))? > 0 {
        // Every page is read, and some are holes.
        db.execute_batch("VACUUM")?;
    }
    pragma_key(&db, "rekey", next)
}

fn open(path: &Path, key: &Key, more: OpenFlags) -> Result<Connection> {
    // SQLite says that it is ready before SQLCipher's part is: of the first connections of a process, opened at once, some
    // would find no cipher.
    static READY: Once = Once::new();
    READY.call_once(|| drop(Connection::open_in_memory()));
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX | more;
    let db = Connection::open_with_flags(path, flags)?;
    // Its own log goes to the terminal, over the console; its failures come back as errors anyway.
    db.execute_batch("PRAGMA cipher_log_level = NONE")?;
    pragma_key(&db, "key", key)?;
    // cipher_memory_security stays off: wiping and locking all of SQLite's memory, not only its keys, was measured to
    // cost three quarters of the writes per second, and the lock fails beyond `ulimit -l`.
    db.execute_batch("PRAGMA temp_store = MEMORY; PRAGMA trusted_schema = OFF")?;
    db.busy_timeout(BUSY_LIMIT)?;
    db.set_prepared_statement_cache_capacity(64);
    // Otherwise SQLite compiles a statement anew at each call if a bound value might choose a partial index, or is a LIMIT.
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    // The key is first used by the first read.
    match db.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(())) {
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::NotADatabase) => Err(StoreError::WrongKey),
        other => Ok(other.map(|()| db)?),
    }
}

fn journal_mode(db: &Connection, mode: &str) -> Result<()> {
    Ok(db.pragma_update_and_check(None, "journal_mode", mode, |row| match row.get_ref(0)?.as_str()? {
        now if now == mode => Ok(()),
        other => Err(rusqlite::Error::InvalidParameterName(format!("journal mode {other}"))),
    })?)
}

fn pragma_key(db: &Connection, name: &str, key: &Key) -> Result<()> {
    let mut hex = Zeroizing::new([0; 64]);
    hex::encode_to_slice(key.expose(), &mut *hex).map_err(|_| StoreError::WrongKey)?;
    let hex = str::from_utf8(&*hex).map_err(|_| StoreError::WrongKey)?;
    Ok(db.execute_batch(&Zeroizing::new(format!("PRAGMA {name} = \"x'{hex}'\"")))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_migrations_are_valid() {
        MIGRATIONS.validate().unwrap();
    }

    /// `.cargo/config.toml` sees to it.
    #[test]
    fn each_connection_has_a_cache_of_its_own() {
        let sql = "SELECT sqlite_compileoption_used('ENABLE_MEMORY_MANAGEMENT')";
        assert!(
            !Connection::open_in_memory().unwrap().query_row(sql, [], |row| row.get::<_, bool>(0)).unwrap()
        );
    }

    #[test]
    fn a_statement_is_compiled_once_whatever_is_bound() {
        let folder = tempfile::tempdir().unwrap();
        let db = writer(&folder.path().join("ward.db"), &Secret::new([7; 32])).unwrap();
        let sql = "SELECT * FROM bindings WHERE doctor = 'D001' AND kind = ?1 AND client = 'P1' AND state = 'active'";
        let mut statement = db.prepare(sql).unwrap();
        for kind in ["patient", "wearable"] {
            assert!(!statement.exists([kind]).unwrap());
        }
        assert_eq!(statement.get_status(rusqlite::StatementStatus::RePrepare), 0);
    }
}
