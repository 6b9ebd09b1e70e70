//! Page-level database replication. The writer records which pages each commit changes, a [`Tap`] reads them
//! concurrently, and a [`Replica`] applies them transactionally under its own key. Writes wait here for the replica's
//! confirmation or a timeout. Networking happens elsewhere.

mod replica;
mod tap;
#[cfg(test)]
mod tests;

use std::{
    cell::Cell,
    collections::BTreeSet,
    fs::File,
    io,
    os::unix::fs::FileExt,
    sync::{
        Condvar, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use host::{Boxed, lock};
use rusqlite::{Connection, hooks::Wal};
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::timeout};

pub use self::{
    replica::Replica,
    tap::{Snapshot, Tap},
};
use crate::{ReadTx, Result, blocks, cipher};

const PAGE: usize = 4_096;
/// Bytes of SQLite content per page. The rest is cipher metadata, which differs between servers.
pub const CONTENT: usize = PAGE - 80;
/// The page at 1 GiB, where SQLite takes its locks: it is never read or written.
const LOCK_PAGE: u32 = (1 << 18) + 1;
/// How long a write waits for the replica's confirmation.
pub const REPLICA_TIMEOUT: Duration = Duration::from_secs(1);
/// The replica timeout is split into this many waits. A system suspend uses up only one, so a resumed primary still has
/// time to find out whether it was superseded.
const TIMEOUT_SLICES: u32 = 10;
/// WAL size in frames that triggers a checkpoint, matching SQLite's default.
const CHECKPOINT: i32 = 1_000;

/// Hash by which the primary and replica compare a database page.
pub type PageHash = [u8; 16];

/// A database's position in its history, used to detect a rollback or divergence.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryPosition {
    gateway: String,
    /// Number and hash of the newest journal row.
    journal: (i64, [u8; 32]),
    /// Cursor of the newest sample. It is tracked separately, because samples create no journal rows.
    samples: u64,
}

impl ReadTx<'_> {
    /// Returns this database's position in its history, or `None` if it is not initialised.
    ///
    /// # Errors
    /// If the store fails.
    pub fn history_position(&self) -> Result<Option<HistoryPosition>> {
        let sql = "SELECT (SELECT gateway FROM identity), n, hash FROM journal ORDER BY n DESC LIMIT 1";
        let samples = self.last_cursor()?;
        self.first(sql, [], |row| {
            Ok(HistoryPosition { gateway: row.get(0)?, journal: (row.get(1)?, row.get(2)?), samples })
        })
    }

    /// Whether `other` is this database's current or an earlier state. Archived journal rows are assumed to match.
    ///
    /// # Errors
    /// If the store fails.
    pub fn descends_from(&self, other: &HistoryPosition) -> Result<bool> {
        let sql = "SELECT 1 FROM journal WHERE n = ?1 AND hash = ?2 UNION ALL SELECT 1 FROM segments WHERE last >= ?1";
        let is_later = self
            .history_position()?
            .is_some_and(|own| own.gateway == other.gateway && own.samples >= other.samples);
        Ok(is_later && self.exists(sql, other.journal)?)
    }

    /// Counts the sample files that the database references but that are missing on disk.
    ///
    /// # Errors
    /// If the store fails.
    pub fn missing_sample_files(&self) -> Result<usize> {
        let folder = blocks::folder(self.path());
        let files = self.all("SELECT file FROM files", [], |row| row.get::<_, i64>(0))?;
        Ok(files.iter().filter(|file| !folder.join(file.to_string()).exists()).count())
    }
}

/// The replication state, which determines whether writes wait for the replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SyncState {
    /// Writes do not wait: there is no replica, or it is lagging.
    #[default]
    Alone,
    /// Writes wait for the replica, which is still receiving earlier commits.
    Joining,
    /// The replica is in sync: it has every acknowledged write.
    Together,
    /// A failover is in progress. Writes wait without a timeout until its result is known.
    Held,
    /// The replica has become the primary. Sample writes, and writes that were awaiting its confirmation, fail here.
    Refused,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct SyncStatus {
    pub step: SyncState,
    /// The last commit that is durable on both the primary and the replica.
    confirmed: u64,
}

impl SyncStatus {
    const fn waits_for(&self, commit: u64) -> bool {
        matches!(self.step, SyncState::Joining | SyncState::Together | SyncState::Held)
            && self.confirmed < commit
    }
}

/// Changes not yet read for replication. Only page numbers are stored, so the database's size bounds it.
#[derive(Debug, Default)]
struct Changed {
    pages: BTreeSet<u32>,
    /// Whether data was permanently deleted. Free pages may then be sparse-file holes, and the replica must truncate
    /// its WAL.
    is_tidied: bool,
}

/// Replication state shared by the writer thread, the page reader and waiting callers.
#[derive(Debug, Default)]
pub struct Mirror {
    /// Changed pages, or `None` if tracking is off or incomplete. The lock is held across each commit, so that a
    /// snapshot matches its change set.
    changed: Mutex<Option<Changed>>,
    news: Condvar,
    commits: AtomicU64,
    standing: watch::Sender<SyncStatus>,
}

thread_local! {
    /// WAL frame count after this thread's last commit. It is thread-local because SQLite's hook cannot be a closure.
    static FRAMES: Cell<u64> = const { Cell::new(0) };
}

impl Mirror {
    /// Commits the writer's transaction and records the changed pages.
    pub(crate) fn commit(&self, db: &Connection, is_tidied: bool) -> rusqlite::Result<()> {
        let mut noted = lock(&self.changed);
        let Some(changed) = &mut *noted else {
            self.commits.fetch_add(1, Ordering::AcqRel);
            return db.execute_batch("COMMIT");
        };
        // Install the hook before every commit, because the connection may have been reopened.
        db.wal_hook(Some(count_frames));
        FRAMES.set(0);
        db.execute_batch("COMMIT")?;
        if FRAMES.get() == 0 && !is_tidied {
            return Ok(());
        }
        changed.is_tidied |= is_tidied;
        if let Err(error) = last_transaction(db, FRAMES.get(), &mut changed.pages) {
            // An erasure has just truncated the WAL. Stop tracking, so that replication restarts with a full page
            // comparison.
            tracing::debug!(%error, "cannot determine which database pages changed");
            *noted = None;
        }
        self.commits.fetch_add(1, Ordering::AcqRel);
        self.news.notify_one();
        Ok(())
    }

    /// Returns a future that waits for the replica and yields whether the write may be acknowledged, or `None` if no
    /// wait is needed.
    pub(crate) fn replica_confirmation(&self) -> Option<Boxed<'_, bool>> {
        (self.sync_state() != SyncState::Alone).then(|| Box::pin(self.confirmed()) as Boxed<'_, bool>)
    }

    /// Waits until the replica confirms all commits so far, or the wait times out. Even a job that changed nothing must
    /// wait, because its result may acknowledge data that an earlier job wrote.
    async fn confirmed(&self) -> bool {
        let (commit, mut standing) = (self.commits.load(Ordering::Acquire), self.watch());
        let mut parts = 0;
        while timeout(REPLICA_TIMEOUT / TIMEOUT_SLICES, standing.wait_for(|now| !now.waits_for(commit)))
            .await
            .is_err()
        {
            parts += 1;
            self.standing.send_if_modified(|now| {
                let is_late = parts >= TIMEOUT_SLICES && now.step != SyncState::Held && now.waits_for(commit);
                if is_late {
                    now.step = SyncState::Alone;
                }
                is_late
            });
        }
        let now = *self.standing.borrow();
        now.step != SyncState::Refused || now.confirmed >= commit
    }

    pub fn sync_state(&self) -> SyncState {
        self.standing.borrow().step
    }

    pub fn watch(&self) -> watch::Receiver<SyncStatus> {
        self.standing.subscribe()
    }

    pub fn set_sync_state(&self, step: SyncState) {
        self.standing.send_modify(|now| now.step = step);
    }

    /// Records that `commit` is durable on the replica. Set [`SyncState::Joining`] before taking the snapshot that this
    /// confirms.
    pub fn confirm(&self, commit: u64) {
        self.standing.send_modify(|now| {
            now.confirmed = commit;
            if now.step == SyncState::Joining {
                now.step = SyncState::Together;
            }
        });
    }

    /// Wakes the replication thread if it is waiting for changes.
    pub fn wake(&self) {
        self.news.notify_one();
    }
}

/// WAL hook that records the frame count. It replaces SQLite's default hook, so it must also run checkpoints.
#[expect(clippy::unnecessary_wraps, reason = "the hook's signature requires a Result")]
fn count_frames(log: &Wal, frames: i32) -> rusqlite::Result<()> {
    FRAMES.set(frames.unsigned_abs().into());
    if frames >= CHECKPOINT {
        // A failed checkpoint does not affect the commit, and the next commit retries it.
        log.checkpoint().ok();
    }
    Ok(())
}

/// Collects the pages of the transaction that ends at this WAL frame:
/// <https://www.sqlite.org/fileformat2.html#wal_file_format>. Opening and closing the WAL is safe, because SQLite holds
/// no locks on it.
fn last_transaction(db: &Connection, frames: u64, pages: &mut BTreeSet<u32>) -> io::Result<()> {
    const HEAD: u64 = 32;
    const FRAME: u64 = 24 + PAGE as u64;
    let log = File::open(format!("{}-wal", db.path().unwrap_or_default()))?;
    for frame in (0..frames).rev() {
        let mut head = [[0; 4]; 2];
        log.read_exact_at(head.as_flattened_mut(), HEAD + frame * FRAME)?;
        let [page, size_after_commit] = head.map(u32::from_be_bytes);
        if size_after_commit != 0 && frame + 1 < frames {
            break;
        }
        pages.insert(page);
    }
    Ok(())
}

fn page_count(db: &Connection) -> Result<u32> {
    Ok(db.prepare_cached("PRAGMA page_count")?.query_row([], |row| row.get(0))?)
}

/// Reads the [`CONTENT`] bytes of a database page.
fn content(db: &Connection, number: u32) -> Result<Vec<u8>> {
    let mut page = cipher::page(db, number)?;
    page.truncate(CONTENT);
    Ok(page)
}

pub fn hash(content: &[u8]) -> PageHash {
    crypto::sha256("page", &[content]).first_chunk().copied().unwrap_or_default()
}
