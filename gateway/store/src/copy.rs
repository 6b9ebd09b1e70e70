//! A second database, on another disk, that is kept equal to the gateway's row by row. Each time only those rows are compared that can have
//! changed since; once a night all are. The gateway's side is read in short snapshots into memory and never waits for the other disk;
//! the copy changes in one transaction, so a disk that is pulled out holds the last whole state.
//!
//! Left out are session tokens, the second machine, how hours went (which follows from the samples), and samples in the tables of earlier versions (`samples`, `batches`), which the gateway moves into files.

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
    transaction::collect,
};

/// Steps of SQLite between two looks at whether to go on.
const STEPS: i32 = 10_000;
/// Rows of a growing table that are brought at once.
const ROWS: i64 = 1_000;
/// Patients, alerts or files whose rows are brought at once.
const GROUPS: usize = 50;

/// Rows that are compared: those of a table for which a condition holds.
struct Part {
    table: &'static Table,
    condition: String,
    value: Value,
}

/// How far the copy is in a table.
struct Place {
    since: i64,
    /// Of the copy: the groups whose rows may have changed.
    groups: BTreeSet<Group>,
}

/// A group as JSON, after its length: numbers in their order, since what took the place of another has the higher one.
type Group = (usize, String);

/// How the backup is set up and stands, as the gateway keeps it.
#[derive(Debug, PartialEq, Eq)]
pub struct BackupRecord {
    /// Opens the copy's database.
    pub copy_key: Key,
    /// When that was made; 0: at the first start.
    pub key_made: UnixMillis,
    /// What it is made of, until a person has that.
    pub recovery: Option<Secret<purpose::RecoveryKey, 16>>,
    /// Where the copy is.
    pub folder: Option<String>,
    /// What was so then is in the copy.
    pub copied: Option<UnixMillis>,
    /// If samples of earlier versions are not in it yet: those that were received until then.
    pub lacks_until: Option<UnixMillis>,
    /// When all of the copy was last read.
    pub checked: Option<UnixMillis>,
    /// What was wrong then.
    pub found: Option<String>,
}

/// What a copy has come to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Brought {
    /// Rows that were written or deleted.
    pub rows: usize,
    /// As in [`BackupRecord`].
    pub lacks_until: Option<UnixMillis>,
    /// Bytes of the files of samples.
    pub bytes: u64,
}

impl ReadTx<'_> {
    /// The backup; `None` before the first start of a version that has it.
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

    /// Which life of the gateway this is.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn life(&self) -> Result<u64> {
        let life = self.number("SELECT life FROM identity", [])?;
        life.ok_or_else(|| damaged("there is no identity"))
    }
}

impl WriteTx<'_> {
    /// Keeps how the backup is set up and stands.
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

/// The database of a backup, open beside the gateway's own. Everything blocks on the disks.
#[derive(Debug)]
pub struct Copy {
    gateway: Connection,
    db: Connection,
    stop: Arc<AtomicBool>,
}

impl Store {
    /// Opens the database of a backup, or fills an empty file with its tables. What it does is given up when `stop` is set.
    ///
    /// # Errors
    /// [`StoreError::WrongKey`]; [`StoreError::Damaged`] if it is of another version; those of either disk.
    pub fn copy_at(&self, path: &Path, key: &Key, stop: &Arc<AtomicBool>) -> Result<Copy> {
        let (gateway, db) = (cipher::reader(&self.place.0, &self.place.1)?, cipher::copy(path, key)?);
        let copy = Copy { gateway, db, stop: Arc::clone(stop) };
        for db in [&copy.gateway, &copy.db] {
            let stop = Arc::clone(stop);
            db.progress_handler(STEPS, Some(move || stop.load(Ordering::Relaxed)))?;
        }
        Ok(copy)
    }
}

impl Copy {
    /// Whether all that is in the copy's journal is in the gateway's. If not, an older state of the gateway was put back, or two run on one.
    ///
    /// # Errors
    /// The store's.
    pub fn is_of_the_past(&self) -> Result<bool> {
        let newest = "SELECT n, hash FROM journal WHERE n = (SELECT max(n) FROM journal)";
        let last =
            self.db.query_row(newest, [], |row| Ok((row.get::<_, i64>(0)?, row.get::<_, [u8; 32]>(1)?)));
        let Some((n, hash)) = last.optional()? else { return Ok(true) };
        // Of a row that has left the gateway's disk its leaf is left, unless the copy is older than the tree.
        let leaf = "SELECT hashes FROM tree WHERE n = ?1";
        let leaf: Option<Vec<u8>> = self.db.query_row(leaf, [n], |row| row.get(0)).optional()?;
        let same = "SELECT 1 FROM journal WHERE n = ?1 AND hash = ?2 UNION ALL
                    SELECT 1 FROM tree WHERE n = ?1 AND n <= (SELECT max(last) FROM segments) AND hashes = coalesce(?3, hashes)";
        Ok(self.gateway.prepare(same)?.exists(params![n, hash, leaf])?)
    }

    /// Files of samples, with their sizes, that are not beside the copy yet.
    ///
    /// # Errors
    /// The store's.
    pub fn missing_files(&self) -> Result<Vec<(u64, u64)>> {
        // What the life before was about to add, this one has not: its files have the same numbers.
        let life: i64 = self.gateway.query_row("SELECT life FROM identity", [], |row| row.get(0))?;
        let there = "SELECT file FROM copied_files
                     WHERE file IN (SELECT file FROM files) OR coalesce((SELECT life FROM identity), ?1) = ?1";
        let there: BTreeSet<u64> = collect(&self.db, there, [life], |row| unsigned(row, "file"))?;
        let sql = "SELECT file, bytes FROM files ORDER BY file";
        let files: Vec<_> = collect(&self.gateway, sql, [], file_and_size)?;
        Ok(files.into_iter().filter(|(file, _)| !there.contains(file)).collect())
    }

    /// A file is beside the copy now, and on its disk.
    ///
    /// # Errors
    /// The store's.
    pub fn has_file(&self, file: u64, hash: &[u8; 32]) -> Result<()> {
        let sql = "INSERT OR REPLACE INTO copied_files VALUES (?1, ?2)";
        self.db.prepare_cached(sql)?.execute(params![file.cast_signed(), hash])?;
        Ok(())
    }

    /// The files beside the copy that the gateway has no more.
    ///
    /// # Errors
    /// The store's.
    pub fn needless_files(&self) -> Result<Vec<u64>> {
        let sql = "SELECT file FROM copied_files WHERE file NOT IN (SELECT file FROM files)";
        collect(&self.db, sql, [], |row| unsigned(row, "file"))
    }

    /// A file is beside the copy no more.
    ///
    /// # Errors
    /// The store's.
    pub fn has_no_file(&self, file: u64) -> Result<()> {
        self.db.prepare_cached("DELETE FROM copied_files WHERE file = ?1")?.execute([file.cast_signed()])?;
        Ok(())
    }

    /// The hashes of up to `limit` files after this one, in order.
    ///
    /// # Errors
    /// The store's.
    pub fn hashes_after(&self, file: u64, limit: u32) -> Result<Vec<(u64, [u8; 32])>> {
        let sql = "SELECT file, hash FROM copied_files WHERE file > ?1 ORDER BY file LIMIT ?2";
        collect(&self.db, sql, params![file.cast_signed(), limit], |row| {
            Ok((unsigned(row, "file")?, row.get("hash")?))
        })
    }

    /// Reads the whole database of the copy; what is wrong with it.
    ///
    /// # Errors
    /// That it could not be read.
    pub fn damage(&self) -> Result<Option<String>> {
        let found: String = self.db.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
        Ok(Some(found).filter(|found| found != "ok"))
    }

    /// Brings the copy up to date, all of it or nothing; `whole`: compares every row. `None`, and nothing is done, if the gateway has a file that
    /// is not beside the copy yet.
    ///
    /// # Errors
    /// [`StoreError`] of either disk.
    pub fn bring(&self, whole: bool, now: UnixMillis) -> Result<Option<Brought>> {
        self.db.execute_batch("BEGIN IMMEDIATE")?;
        let brought = self.bring_rows(whole, now);
        let is_done = matches!(brought, Ok(Some(_)));
        let ended = self.db.execute_batch(if is_done { "COMMIT" } else { "ROLLBACK" });
        if is_done {
            ended?;
        }
        brought
    }

    fn bring_rows(&self, whole: bool, now: UnixMillis) -> Result<Option<Brought>> {
        erasure::in_copy(&self.gateway, &self.db)?;
        let mut rows = 0;
        let begin = TABLES.iter().map(|table| since(&self.gateway, table)).collect::<Result<Vec<_>, _>>()?;
        // What is much, a part at a time.
        let has_lost = self.has_lost_files(self.files()?)?;
        for table in TABLES.iter() {
            let is_fixed = matches!(table.changes, Changes::In { is_fixed: true, .. });
            let from = if whole || (has_lost && is_fixed) { 0 } else { i64::MAX };
            let place = self.place(table, from)?;
            for part in self.parts(table, &place, whole)? {
                rows += self.put(&part, self.rows(&part)?)?;
            }
        }
        // What has changed meanwhile, all of one moment. Some of it may be there by half.
        self.db.execute("UPDATE backup SET copied = ?1", [Millis(now)])?;
        let files = self.files()?;
        let places = TABLES.iter().zip(begin).map(|(table, begin)| self.place(table, begin));
        let places = places.collect::<Result<Vec<_>, _>>()?;
        self.gateway.execute_batch("BEGIN")?;
        let read = self.read(files, &places);
        self.gateway.execute_batch("ROLLBACK")?;
        let Some(Moment { parts, firsts, lacks_until }) = read? else { return Ok(None) };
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
        let told = "UPDATE backup SET copied = ?1, lacks_until = ?2";
        self.db.execute(told, params![Millis(now), lacks_until.map(Millis)])?;
        Ok(Some(Brought { rows, lacks_until, bytes }))
    }

    /// What the gateway has that the copy may not have, all of one moment. `None` if files or a patient have gone since that was last looked at.
    fn read(&self, files: (i64, i64), places: &[Place]) -> Result<Option<Moment>> {
        if self.has_lost_files(files)? || !erasure::not_in_copy(&self.gateway, &self.db)?.is_empty() {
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
        // They are moved into files from the newest on.
        let newest = "SELECT received FROM samples ORDER BY cursor DESC LIMIT 1";
        let lacks_until = self.gateway.query_row(newest, [], |row| time(row, "received")).optional()?;
        Ok(Some(Moment { parts, firsts, lacks_until }))
    }

    /// The copy's last file, and how many there are.
    fn files(&self) -> Result<(i64, i64)> {
        let files = "SELECT coalesce(max(file), 0), count(*) FROM files";
        Ok(self.db.query_row(files, [], |row| Ok((row.get(0)?, row.get(1)?)))?)
    }

    /// Whether the gateway has fewer files up to the last that the copy has.
    fn has_lost_files(&self, (last, count): (i64, i64)) -> Result<bool> {
        let here = "SELECT count(*) FROM files WHERE file <= ?1";
        Ok(self.gateway.query_row(here, [last], |row| row.get::<_, i64>(0))? != count)
    }

    /// How far the copy is in a table, or rather up to `at_most`.
    fn place(&self, table: &Table, at_most: i64) -> Result<Place> {
        let since = since(&self.db, table)?.min(at_most);
        let groups = match &table.changes {
            Changes::In { groups, .. } => groups_in(&self.db, groups, since)?,
            Changes::Anywhere | Changes::AtTheEnd(_) => BTreeSet::new(),
        };
        Ok(Place { since, groups })
    }

    /// The parts of a table that may have changed; `whole`: also what cannot have.
    fn parts(&self, table: &'static Table, place: &Place, whole: bool) -> Result<Vec<Part>> {
        let part = |condition: &str, value| Part { table, condition: condition.into(), value };
        match &table.changes {
            Changes::Anywhere => Ok(vec![part("?1 IS NULL", Value::Null)]),
            Changes::AtTheEnd(column) => {
                // Numbers may jump: a restored gateway's go on far above those before.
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

    /// The gateway's rows of a part.
    fn rows(&self, part: &Part) -> Result<Vec<Vec<Value>>> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(StoreError::Closed);
        }
        let sql = format!("SELECT * FROM {} WHERE {}", part.table.name, part.condition);
        let mut rows = self.gateway.prepare_cached(&sql)?;
        let columns = rows.column_count();
        let row = |row: &Row<'_>| (0..columns).map(|column| row.get(column)).collect();
        Ok(rows.query_map([&part.value], row)?.collect::<Result<_, _>>()?)
    }

    /// Makes the copy's rows of a part the gateway's. Only those that differ are touched.
    fn put(&self, part: &Part, rows: Vec<Vec<Value>>) -> Result<usize> {
        let Part { table: Table { name, key, .. }, condition, value } = part;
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
        // The table of earlier versions takes no more rows, and the journal none after some that have left the disk, but for these.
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

/// What the gateway had at one moment.
struct Moment {
    parts: Vec<(Part, Vec<Vec<Value>>)>,
    /// The first row of each table that is deleted from the front: its name, column and value.
    firsts: Vec<(&'static str, &'static str, i64)>,
    lacks_until: Option<UnixMillis>,
}

/// Where what may have changed begins.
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
