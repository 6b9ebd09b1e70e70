//! Encryption at rest: opens the database, applying the key, durability settings and database migrations. The
//! connections are then handed to the threads in `worker`.

use std::{fs, io::ErrorKind, path::Path, sync::Once, time::Duration};

use crypto::{Secret, purpose};
use rusqlite::{Connection, ErrorCode, OpenFlags, config::DbConfig};
use rusqlite_migration::{M, Migrations, SchemaVersion};
use zeroize::Zeroizing;

use crate::{Result, StoreError};

mod exit;

/// The key that encrypts a database.
pub(crate) type Key = Secret<purpose::DatabaseKey>;

/// How long to wait for a database lock held by another connection.
pub(crate) const BUSY_LIMIT: Duration = Duration::from_secs(5);

/// Schema migrations, each applied once and in order. Never change a released migration.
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
    M::up(include_str!("migrations/0032-downtime.sql")),
    M::up(include_str!("migrations/0033-access.sql")),
    M::up(include_str!("migrations/0034-withheld-keys.sql")),
    M::up(include_str!("migrations/0035-reconciliation.sql")),
    M::up(include_str!("migrations/0036-phones.sql")),
    M::up(include_str!("migrations/0037-record.sql")),
    M::up(include_str!("migrations/0038-settings.sql")),
    M::up(include_str!("migrations/0039-hl7.sql")),
    M::up(include_str!("migrations/0040-home.sql")),
    M::up(include_str!("migrations/0041-paired-patients.sql")),
];
const MIGRATIONS: Migrations<'_> = Migrations::from_slice(STEPS);

/// Opens the database for writing, creating and migrating it as needed.
pub(crate) fn writer(path: &Path, key: &Key) -> Result<Connection> {
    open_writer(path, key).map_err(|error| detect_disk_full(error, path))
}

/// Reclassifies an I/O error as a full disk where that is the cause. SQLite reports only "disk I/O error" for an
/// exceeded quota or when its auxiliary files cannot grow.
pub(crate) fn detect_disk_full(error: StoreError, database: &Path) -> StoreError {
    match error {
        StoreError::Unavailable(_) if is_full(database) => StoreError::Full,
        other => other,
    }
}

/// Tests for a full disk or exceeded quota by writing a probe file.
fn is_full(database: &Path) -> bool {
    let probe = database.with_extension("probe");
    let written = fs::write(&probe, [0; 64 * 1024]);
    // The probe file may not have been created.
    fs::remove_file(&probe).ok();
    written.is_err_and(|error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

fn open_writer(path: &Path, key: &Key) -> Result<Connection> {
    let mut db = open(path, key, OpenFlags::SQLITE_OPEN_CREATE)?;
    journal_mode(&db, "wal")?;
    // In WAL mode, FULL syncs every commit, so a power cut cannot lose acknowledged writes. The size limit shrinks a
    // WAL that grew during a long read.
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

/// Opens an existing database read-only.
pub(crate) fn reader(path: &Path, key: &Key) -> Result<Connection> {
    let db = open(path, key, OpenFlags::empty())?;
    db.execute_batch("PRAGMA query_only = ON")?;
    Ok(db)
}

/// Opens a backup database, creating the schema if the file is empty. It uses a rollback journal to suit any removable
/// disk: that needs no shared memory, and a commit leaves a single file.
pub(crate) fn copy(path: &Path, key: &Key) -> Result<Connection> {
    let mut db = open(path, key, OpenFlags::empty())?;
    journal_mode(&db, "delete")?;
    // Disable foreign keys: the gateway has already checked the rows, and they are copied table by table.
    db.execute_batch("PRAGMA synchronous = EXTRA; PRAGMA foreign_keys = OFF")?;
    MIGRATIONS.to_latest(&mut db)?;
    Ok(db)
}

/// Reopens a broken connection. SQLCipher leaves a connection permanently unusable after a page fails to decrypt.
pub(crate) fn reopen_if_broken(db: &mut Connection, open: impl Fn() -> Result<Connection>) {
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

/// Fails if this connection has read a damaged page. SQLCipher returns zeros for a page that fails to decrypt, and
/// reports the failure only at the next page access. So call this before trusting a series of reads.
pub(crate) fn check_decrypted(db: &Connection) -> Result<()> {
    // This statement must not be cached, because SQLCipher evaluates it while preparing it.
    if db.query_row("PRAGMA cipher_status", [], |row| row.get::<_, String>(0))? == "1" {
        Ok(())
    } else {
        Err(StoreError::Corrupt("a page failed its integrity check".into()))
    }
}

/// Reads a decrypted database page.
pub(crate) fn page(db: &Connection, number: u32) -> Result<Vec<u8>> {
    let mut page = db.prepare_cached("SELECT data FROM sqlite_dbpage WHERE pgno = ?1")?;
    let page = page.query_row([number], |row| row.get(0))?;
    check_decrypted(db)?;
    Ok(page)
}

/// Whether the key opens the database, which must exist and be closed.
///
/// # Errors
/// [`StoreError::Unavailable`], [`StoreError::Full`] or [`StoreError::Damaged`] if this cannot be determined.
pub fn key_opens(path: &Path, key: &Key) -> Result<bool> {
    match open(path, key, OpenFlags::empty()) {
        Ok(_) => Ok(true),
        Err(StoreError::WrongKey) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether any page fails authentication. The database must not be a sparse file.
///
/// # Errors
/// If the database cannot be opened.
pub fn has_damaged_page(path: &Path, key: &Key) -> Result<bool> {
    Ok(open(path, key, OpenFlags::empty())?.prepare("PRAGMA cipher_integrity_check")?.exists([])?)
}

/// Re-encrypts every page with `next`, in one transaction. No other connection may be open.
///
/// # Errors
/// [`StoreError::WrongKey`], [`StoreError::Full`] or [`StoreError::Unavailable`]. The key is then unchanged.
pub fn rekey(path: &Path, present: &Key, next: &Key) -> Result<()> {
    let db = open(path, present, OpenFlags::empty())?;
    // Use a rollback journal, which holds pages under the current key only. A WAL would mix both keys.
    journal_mode(&db, "delete")?;
    db.execute_batch("PRAGMA synchronous = FULL")?;
    if db.query_row("PRAGMA freelist_count", [], |row| row.get::<_, i64>(0))? > 0 {
        // Rekeying reads every page, but free pages may be sparse-file holes, which cannot be decrypted.
        db.execute_batch("VACUUM")?;
    }
    pragma_key(&db, "rekey", next)
}

/// Initialises SQLCipher. Call it before any other use of SQLite, in tests too: SQLite reports itself initialised before
/// SQLCipher is, so a concurrent first connection could find no cipher.
///
/// The process then skips the C exit handlers registered so far, because SQLCipher's can damage a database.
pub fn initialise_sqlite() {
    static READY: Once = Once::new();
    READY.call_once(|| {
        drop(Connection::open_in_memory());
        exit::skip_earlier_handlers();
    });
}

fn open(path: &Path, key: &Key, more: OpenFlags) -> Result<Connection> {
    initialise_sqlite();
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX | more;
    let db = Connection::open_with_flags(path, flags)?;
    // Disable SQLCipher's log, which would write over the console. Its failures are returned as errors anyway.
    db.execute_batch("PRAGMA cipher_log_level = NONE")?;
    pragma_key(&db, "key", key)?;
    // Leave cipher_memory_security off. Wiping and locking all of SQLite's memory, not only keys, cut measured write
    // throughput by 75%, and locking fails beyond `ulimit -l`.
    db.execute_batch("PRAGMA temp_store = MEMORY; PRAGMA trusted_schema = OFF")?;
    db.busy_timeout(BUSY_LIMIT)?;
    db.set_prepared_statement_cache_capacity(64);
    // Keep query plans stable. Otherwise SQLite recompiles a statement on every call if a bound value is a LIMIT or
    // could select a partial index.
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    // Read the schema to test the key, which SQLCipher does not use until the first read.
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
mod tests;
