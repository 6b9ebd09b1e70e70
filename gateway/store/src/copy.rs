//! Maintains the backup database as a row-by-row copy on another disk. Each run compares only rows that may have
//! changed, and a nightly run compares all. The gateway's database is read into memory in short snapshots, so it never
//! waits for the backup disk. The backup changes in one transaction, so an unplugged disk holds the last consistent
//! state.
//!
//! The backup excludes session tokens, the replica's pairing, hourly trends (derived from samples), and the legacy
//! tables `samples` and `batches`, which the gateway migrates into files.

mod tables;

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use crypto::{Secret, purpose};
use protocol::time::UnixMillis;
use rusqlite::{Connection, OptionalExtension, Row, params, params_from_iter, types::Value};

use self::tables::{Changes, TABLES, Table};
use crate::{
    ReadTx, Result, Store, StoreError, WriteTx,
    blocks::file_and_size,
    cipher,
    cipher::Key,
    column::{Millis, damaged, optional_time, time, unsigned},
    erasure,
    sample_files::{DamagedFiles, SampleFile},
    transaction::collect,
};

/// SQLite VM steps between cancellation checks.
const STEPS: i32 = 10_000;
/// Rows of an append-only table copied per batch.
const ROWS: i64 = 1_000;
/// Number of patients, alerts or files whose rows are copied per batch.
const GROUPS: usize = 50;

/// A batch of rows to compare with the backup, selected by an SQL condition.
struct RowBatch {
    table: &'static Table,
    condition: String,
    value: Value,
}

/// How far one table has been backed up.
struct TablePosition {
    since: i64,
    /// The backup's row groups that may have changed.
    groups: BTreeSet<Group>,
}

/// The JSON key of a group of rows, preceded by its length so that numbers sort numerically. A group is then processed
/// before its replacement, which has a higher number.
type Group = (usize, String);

/// The stored backup settings and status.
#[derive(Debug, PartialEq, Eq)]
pub struct BackupRecord {
    /// The encryption key of the backup database.
    pub copy_key: Key,
    /// When the backup key was created, or 0 if that was at the first start.
    pub key_made: UnixMillis,
    /// The recovery key from which `copy_key` is derived. Stored only until the administrator has a copy.
    pub recovery: Option<Secret<purpose::RecoveryKey, 16>>,
    /// The backup location, if one is configured.
    pub folder: Option<String>,
    /// Time of the last successful backup.
    pub copied: Option<UnixMillis>,
    /// If set, samples received up to this time are missing from the backup because they await migration.
    pub lacks_until: Option<UnixMillis>,
    /// When the whole backup was last verified.
    pub checked: Option<UnixMillis>,
    /// The damage found by the last verification, if any.
    pub found: Option<String>,
}

/// The result of a backup run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupOutcome {
    /// Number of rows written or deleted.
    pub rows: usize,
    /// If set, samples received up to this time are missing from the backup because they await migration.
    pub lacks_until: Option<UnixMillis>,
    /// Total size of the sample files in bytes.
    pub bytes: u64,
}

impl ReadTx<'_> {
    /// Returns the backup settings and status, or `None` before they are initialised at start-up.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn backup(&self) -> Result<Option<BackupRecord>> {
        self.first("SELECT * FROM backup", [], |row| {
            Ok(BackupRecord {
                copy_key: Secret::new(row.get("copy_key")?),
                key_made: time(row, "key_made")?,
                recovery: row.get::<_, Option<_>>("recovery")?.map(Secret::new),
                folder: row.get("folder")?,
                copied: optional_time(row, "copied")?,
                lacks_until: optional_time(row, "lacks_until")?,
                checked: optional_time(row, "checked")?,
                found: row.get("found")?,
            })
        })
    }

    /// Returns the gateway's incarnation, which increases with each restore or failover.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn life(&self) -> Result<u64> {
        let life = self.number("SELECT life FROM identity", [])?;
        life.ok_or_else(|| damaged("the gateway's identity is missing"))
    }
}

impl WriteTx<'_> {
    /// Stores the backup settings and status.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn save_backup(&self, record: &BackupRecord) -> Result<()> {
        self.run(
            "INSERT OR REPLACE INTO backup VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
            params![
                record.copy_key.expose(),
                Millis(record.key_made),
                record.recovery.as_ref().map(Secret::expose),
                record.folder,
                record.copied.map(Millis),
                record.lacks_until.map(Millis),
                record.checked.map(Millis),
                record.found,
            ],
        )
    }
}

/// Connections to a backup database and the gateway's own. All methods block on disk I/O.
#[derive(Debug)]
pub struct BackupDatabase {
    gateway: Connection,
    db: Connection,
    stop: Arc<AtomicBool>,
    damaged: Arc<DamagedFiles>,
}

impl Store {
    /// Opens a backup database, creating the schema if the file is empty. Setting `stop` cancels its operations.
    ///
    /// # Errors
    /// [`StoreError::WrongKey`]; [`StoreError::Newer`] if a later version wrote it; an I/O error on either disk.
    pub fn copy_at(&self, path: &Path, key: &Key, stop: &Arc<AtomicBool>) -> Result<BackupDatabase> {
        let gateway = cipher::reader(&self.place.0, &self.place.1).map_err(gateway_error)?;
        let db = cipher::copy(path, key)?;
        let copy = BackupDatabase { gateway, db, stop: Arc::clone(stop), damaged: Arc::clone(&self.damaged) };
        for db in [&copy.gateway, &copy.db] {
            let stop = Arc::clone(stop);
            db.progress_handler(STEPS, Some(move || stop.load(Ordering::Relaxed)))?;
        }
        Ok(copy)
    }
}

/// Reports damage to the gateway's database so that the caller cannot take it for damage to the backup.
fn gateway_error(error: StoreError) -> StoreError {
    match error {
        // The store was opened with this key, so `WrongKey` means that the first page is damaged.
        StoreError::Corrupt(_) | StoreError::WrongKey => StoreError::Unavailable(
            "the gateway's own database is damaged; stop the gateway and restore the backup".into(),
        ),
        other => other,
    }
}

impl BackupDatabase {
    /// Returns the result of reads from the gateway's database, unless one of them met a damaged page.
    fn checked<T>(&self, result: Result<T>) -> Result<T> {
        cipher::check_decrypted(&self.gateway).map_err(gateway_error).and(result)
    }

    /// Whether the backup's journal is a prefix of the gateway's. If not, the gateway was rolled back, or two gateways
    /// share the backup.
    ///
    /// # Errors
    /// If the store fails.
    pub fn is_of_the_past(&self) -> Result<bool> {
        let newest = "SELECT n, hash FROM journal WHERE n = (SELECT max(n) FROM journal)";
        let last =
            self.db.query_row(newest, [], |row| Ok((row.get::<_, i64>(0)?, row.get::<_, [u8; 32]>(1)?)));
        let Some((n, hash)) = last.optional()? else { return Ok(true) };
        // If the gateway has archived the row, compare its Merkle leaf, unless the backup predates the tree.
        let leaf = "SELECT hashes FROM tree WHERE n = ?1";
        let leaf: Option<Vec<u8>> = self.db.query_row(leaf, [n], |row| row.get(0)).optional()?;
        let same = "SELECT 1 FROM journal WHERE n = ?1 AND hash = ?2 UNION ALL
                    SELECT 1 FROM tree WHERE n = ?1 AND n <= (SELECT max(last) FROM segments) AND hashes = coalesce(?3, hashes)";
        let is_same = self.gateway.prepare(same).and_then(|mut same| same.exists(params![n, hash, leaf]));
        self.checked(is_same.map_err(Into::into))
    }

    /// Returns the numbers and sizes of the sample files not yet backed up.
    ///
    /// # Errors
    /// If the store fails.
    pub fn missing_files(&self) -> Result<Vec<(u64, u64)>> {
        // Ignore files from a previous incarnation's unfinished backup run: this incarnation reuses their numbers.
        let life = self.gateway.query_row("SELECT life FROM identity", [], |row| row.get(0));
        let life: i64 = self.checked(life.map_err(Into::into))?;
        let there = "SELECT file FROM copied_files
                     WHERE file IN (SELECT file FROM files) OR coalesce((SELECT life FROM identity), ?1) = ?1";
        let there: BTreeSet<u64> = collect(&self.db, there, [life], |row| unsigned(row, "file"))?;
        let sql = "SELECT file, bytes FROM files ORDER BY file";
        let files: Vec<_> = self.checked(collect(&self.gateway, sql, [], file_and_size))?;
        Ok(files.into_iter().filter(|(file, _)| !there.contains(file)).collect())
    }

    /// Describes one of the gateway's sample files, unless it has expired.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sample_file(&self, file: u64) -> Result<Option<SampleFile>> {
        self.checked(SampleFile::load(&self.gateway, &self.damaged, file))
    }

    /// Records that a sample file has been durably copied to the backup.
    ///
    /// # Errors
    /// If the store fails.
    pub fn has_file(&self, file: u64, hash: &[u8; 32]) -> Result<()> {
        let sql = "INSERT OR REPLACE INTO copied_files VALUES (?1, ?2)";
        self.db.prepare_cached(sql)?.execute(params![file.cast_signed(), hash])?;
        Ok(())
    }

    /// Returns the backed-up sample files that the gateway has deleted.
    ///
    /// # Errors
    /// If the store fails.
    pub fn needless_files(&self) -> Result<Vec<u64>> {
        let sql = "SELECT file FROM copied_files WHERE file NOT IN (SELECT file FROM files)";
        collect(&self.db, sql, [], |row| unsigned(row, "file"))
    }

    /// Records that a sample file has been deleted from the backup.
    ///
    /// # Errors
    /// If the store fails.
    pub fn has_no_file(&self, file: u64) -> Result<()> {
        self.db.prepare_cached("DELETE FROM copied_files WHERE file = ?1")?.execute([file.cast_signed()])?;
        Ok(())
    }

    /// Returns the hashes of up to `limit` backed-up files numbered above `file`, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub fn hashes_after(&self, file: u64, limit: u32) -> Result<Vec<(u64, [u8; 32])>> {
        let sql = "SELECT file, hash FROM copied_files WHERE file > ?1 ORDER BY file LIMIT ?2";
        collect(&self.db, sql, params![file.cast_signed(), limit], |row| {
            Ok((unsigned(row, "file")?, row.get("hash")?))
        })
    }

    /// Runs an integrity check on the backup database, and returns the first problem found.
    ///
    /// # Errors
    /// If the backup cannot be read.
    pub fn damage(&self) -> Result<Option<String>> {
        let found: String = self.db.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
        Ok(Some(found).filter(|found| found != "ok"))
    }

    /// Updates the backup database atomically. With `whole`, compares every row. Returns `None` without changes if the
    /// caller must retry, for example after copying a new sample file.
    ///
    /// # Errors
    /// If either database fails.
    pub fn bring(&self, whole: bool, now: UnixMillis) -> Result<Option<BackupOutcome>> {
        let last_erasure = || {
            let last = self.gateway.query_row("SELECT max(n) FROM erased", [], |row| row.get(0));
            self.checked::<Option<i64>>(last.map_err(Into::into))
        };
        let before = last_erasure()?;
        self.db.execute_batch("BEGIN IMMEDIATE")?;
        // An erasure during a full comparison redacts journal rows, which only the next attempt can apply.
        let brought = self
            .checked(self.update_rows(whole, now))
            .or_else(|error| if last_erasure()? > before { Ok(None) } else { Err(error) });
        let is_done = matches!(brought, Ok(Some(_)));
        let ended = self.db.execute_batch(if is_done { "COMMIT" } else { "ROLLBACK" });
        if is_done {
            ended?;
        }
        brought
    }

    fn update_rows(&self, whole: bool, now: UnixMillis) -> Result<Option<BackupOutcome>> {
        erasure::apply_to_backup(&self.gateway, &self.db)?;
        let mut rows = 0;
        let begin = TABLES.iter().map(|table| since(&self.gateway, table)).collect::<Result<Vec<_>, _>>()?;
        // First pass: copy the bulk of the changes in small batches.
        let has_lost = self.has_lost_files(self.files()?)?;
        for table in TABLES.iter() {
            let is_fixed = matches!(table.changes, Changes::In { is_fixed: true, .. });
            let from = if whole || (has_lost && is_fixed) { 0 } else { i64::MAX };
            let place = self.place(table, from)?;
            for part in self.parts(table, &place, whole)? {
                rows += self.put(&part, self.rows(&part)?)?;
            }
        }
        // Second pass: copy, from one snapshot, what changed during the first pass and may be only partly copied.
        self.db.execute("UPDATE backup SET copied = ?1", [Millis(now)])?;
        let files = self.files()?;
        let places = TABLES.iter().zip(begin).map(|(table, begin)| self.place(table, begin));
        let places = places.collect::<Result<Vec<_>, _>>()?;
        self.gateway.execute_batch("BEGIN")?;
        let read = self.read(files, &places);
        self.gateway.execute_batch("ROLLBACK")?;
        let Some(ChangeSet { parts, firsts, lacks_until }) = read? else { return Ok(None) };
        for (part, found) in parts {
            rows += self.put(&part, found)?;
        }
        for (table, column, first) in firsts {
            rows += self.db.execute(&format!("DELETE FROM {table} WHERE {column} < ?1"), [first])?;
        }
        let is_missing = "SELECT 1 FROM files WHERE file NOT IN (SELECT file FROM copied_files)";
        if self.db.prepare(is_missing)?.exists([])? {
            return Ok(None);
        }
        let sum = "SELECT coalesce(sum(bytes), 0) AS bytes FROM files";
        let bytes = self.db.query_row(sum, [], |row| unsigned(row, "bytes"))?;
        let sql = "UPDATE backup SET copied = ?1, lacks_until = ?2";
        self.db.execute(sql, params![Millis(now), lacks_until.map(Millis)])?;
        Ok(Some(BackupOutcome { rows, lacks_until, bytes }))
    }

    /// Reads the rows that the backup may lack, within one snapshot. Returns `None` if files were deleted or a patient
    /// was erased during this run.
    fn read(&self, files: (i64, i64), places: &[TablePosition]) -> Result<Option<ChangeSet>> {
        if self.has_lost_files(files)? || !erasure::pending_for_backup(&self.gateway, &self.db)?.is_empty() {
            return Ok(None);
        }
        let (mut parts, mut firsts) = (Vec::new(), Vec::new());
        for (table, place) in TABLES.iter().zip(places) {
            for part in self.parts(table, place, false)? {
                let rows = self.rows(&part)?;
                parts.push((part, rows));
            }
            if let Changes::AtTheEnd(column) = table.changes {
                let first = format!("SELECT coalesce(min({column}), {}) FROM {}", i64::MAX, table.name);
                firsts.push((table.name, column, self.gateway.query_row(&first, [], |row| row.get(0))?));
            }
        }
        // Legacy samples are migrated newest first, so the newest one left bounds what the backup lacks.
        let newest = "SELECT received FROM samples ORDER BY cursor DESC LIMIT 1";
        let lacks_until = self.gateway.query_row(newest, [], |row| time(row, "received")).optional()?;
        Ok(Some(ChangeSet { parts, firsts, lacks_until }))
    }

    /// Returns the backup's highest sample file number and its file count.
    fn files(&self) -> Result<(i64, i64)> {
        let files = "SELECT coalesce(max(file), 0), count(*) FROM files";
        Ok(self.db.query_row(files, [], |row| Ok((row.get(0)?, row.get(1)?)))?)
    }

    /// Whether the gateway has deleted any sample file that the backup lists.
    fn has_lost_files(&self, (last, count): (i64, i64)) -> Result<bool> {
        let here = "SELECT count(*) FROM files WHERE file <= ?1";
        Ok(self.gateway.query_row(here, [last], |row| row.get::<_, i64>(0))? != count)
    }

    /// Returns how far a table has been backed up, as a key or version no higher than `at_most`.
    fn place(&self, table: &Table, at_most: i64) -> Result<TablePosition> {
        let since = since(&self.db, table)?.min(at_most);
        let groups = match &table.changes {
            Changes::In { groups, .. } => groups_in(&self.db, groups, since)?,
            Changes::Anywhere | Changes::AtTheEnd(_) => BTreeSet::new(),
        };
        Ok(TablePosition { since, groups })
    }

    /// Returns the row batches of a table that may have changed. With `whole`, includes immutable rows.
    fn parts(&self, table: &'static Table, place: &TablePosition, whole: bool) -> Result<Vec<RowBatch>> {
        let part = |condition: &str, value| RowBatch { table, condition: condition.into(), value };
        match &table.changes {
            Changes::Anywhere => Ok(vec![part("?1 IS NULL", Value::Null)]),
            Changes::AtTheEnd(column) => {
                // Skip gaps in the numbering, which jumps far ahead after a restore.
                let next = format!("SELECT min({column}) FROM {} WHERE {column} > ?1", table.name);
                let next =
                    |after: i64| self.gateway.query_row(&next, [after], |row| row.get::<_, Option<i64>>(0));
                let condition = format!("{column} > ?1 AND {column} <= ?1 + {ROWS}");
                let (mut parts, mut after) = (Vec::new(), place.since);
                while let Some(first) = next(after)? {
                    parts.push(part(&condition, (first - 1).into()));
                    after = first - 1 + ROWS;
                }
                Ok(parts)
            }
            Changes::In { groups, of, is_fixed, .. } => {
                let here = groups_in(&self.gateway, groups, place.since)?;
                let changed: Vec<&str> = if *is_fixed && place.since == 0 && !whole {
                    here.symmetric_difference(&place.groups).map(|group| group.1.as_str()).collect()
                } else {
                    here.union(&place.groups).map(|group| group.1.as_str()).collect()
                };
                Ok(changed
                    .chunks(GROUPS)
                    .map(|groups| part(of, format!("[{}]", groups.join(",")).into()))
                    .collect())
            }
        }
    }

    /// Reads one batch of rows from the gateway's database.
    fn rows(&self, part: &RowBatch) -> Result<Vec<Vec<Value>>> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(StoreError::Closed);
        }
        let sql = format!("SELECT * FROM {} WHERE {}", part.table.name, part.condition);
        let mut rows = self.gateway.prepare_cached(&sql)?;
        let columns = rows.column_count();
        let row = |row: &Row<'_>| (0..columns).map(|column| row.get(column)).collect();
        Ok(rows.query_map([&part.value], row)?.collect::<Result<_, _>>()?)
    }

    /// Makes one batch of the backup's rows match the gateway's, writing only the differences.
    fn put(&self, part: &RowBatch, rows: Vec<Vec<Value>>) -> Result<usize> {
        let RowBatch { table: Table { name, key, .. }, condition, value } = part;
        self.db.execute_batch(&format!("CREATE TEMP TABLE here AS SELECT * FROM {name} WHERE 0"))?;
        let marks = vec!["?"; rows.first().map_or(0, Vec::len)].join(", ");
        for row in rows {
            self.db
                .prepare_cached(&format!("INSERT INTO here VALUES ({marks})"))?
                .execute(params_from_iter(row))?;
        }
        let gone = format!(
            "DELETE FROM {name} WHERE ({key}) IN
                 (SELECT {key} FROM (SELECT * FROM {name} WHERE {condition} EXCEPT SELECT * FROM here))"
        );
        let new = format!(
            "INSERT INTO {name} SELECT * FROM (SELECT * FROM here EXCEPT SELECT * FROM {name} WHERE {condition}) ORDER BY 1"
        );
        // Suspend the triggers that forbid inserts into the legacy `audit` table and gaps in the journal. Archiving
        // leaves such gaps.
        let trigger = match *name {
            "audit" => Some("audit_is_closed"),
            "journal" => Some("journal_appends"),
            _ => None,
        };
        let mut guard = String::new();
        if let Some(trigger) = trigger {
            let sql = "SELECT sql FROM sqlite_schema WHERE name = ?1";
            guard = self.db.query_row(sql, [trigger], |row| row.get(0))?;
            self.db.execute_batch(&format!("DROP TRIGGER {trigger}"))?;
        }
        let changed = self.db.execute(&gone, [value])? + self.db.execute(&new, [value])?;
        self.db.execute_batch(&format!("{guard}; DROP TABLE here"))?;
        Ok(changed)
    }
}

/// The changes read from one snapshot of the gateway's database.
struct ChangeSet {
    parts: Vec<(RowBatch, Vec<Vec<Value>>)>,
    /// For each table whose oldest rows get deleted: its name, key column and lowest remaining key.
    firsts: Vec<(&'static str, &'static str, i64)>,
    lacks_until: Option<UnixMillis>,
}

/// Returns the key or version from which a table's rows may have changed.
fn since(db: &Connection, table: &Table) -> Result<i64> {
    let sql = match &table.changes {
        Changes::Anywhere => return Ok(0),
        Changes::AtTheEnd(column) => format!("SELECT coalesce(max({column}), 0) FROM {}", table.name),
        Changes::In { since, .. } => since.to_owned(),
    };
    Ok(db.query_row(&sql, [], |row| row.get(0))?)
}

fn groups_in(db: &Connection, groups: &str, since: i64) -> Result<BTreeSet<Group>> {
    let sql = format!("WITH changed (one) AS ({groups}) SELECT json_quote(one) FROM changed");
    collect(db, &sql, [since], |row| row.get(0).map(|group: String| (group.len(), group)))
}
