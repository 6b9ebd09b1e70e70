//! The database page by page on a second machine. The writer only notes which pages a commit has changed; a [`Tap`] reads them beside
//! it, and a [`Replica`] writes them over there in a transaction of its own, under its own key. Who was promised something waits here
//! until the second has confirmed it, or has had its time. It knows no socket, and no table but those of files and journal.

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
use crate::{ReadTx, Result, blocks};

const PAGE: usize = 4_096;
/// What of a page is SQLite's. The rest is the cipher's, and differs between two machines.
pub const CONTENT: usize = PAGE - 80;
/// The page at 1 GiB, where SQLite takes its locks: it is never read or written.
const LOCKS: u32 = (1 << 18) + 1;
/// How long a promise waits for the second.
pub const PATIENCE: Duration = Duration::from_secs(1);
/// It is counted in parts, so that a sleep of this machine uses up only one: who wakes first hears whether it was replaced.
const PARTS: u32 = 10;
/// Frames after which SQLite by itself moves its log into the database.
const CHECKPOINT: i32 = 1_000;

/// By which two machines find out whether they have the same page.
pub type PageHash = [u8; 16];

/// How far a database has come.
#[derive(Debug, Serialize, Deserialize)]
pub struct Past {
    gateway: String,
    /// Number and hash of the newest row of its journal.
    journal: (i64, [u8; 32]),
    /// The cursor of its newest sample: these make no rows there.
    samples: u64,
}

impl ReadTx<'_> {
    /// `None` before there is a gateway.
    ///
    /// # Errors
    /// If the store fails.
    pub fn past(&self) -> Result<Option<Past>> {
        let sql = "SELECT (SELECT gateway FROM identity), n, hash FROM journal ORDER BY n DESC LIMIT 1";
        let samples = self.last_cursor()?;
        self.first(sql, [], |row| {
            Ok(Past { gateway: row.get(0)?, journal: (row.get(1)?, row.get(2)?), samples })
        })
    }

    /// Whether that is an earlier state of this database. Of rows that were archived, it is believed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn has_passed(&self, other: &Past) -> Result<bool> {
        let sql = "SELECT 1 FROM journal WHERE n = ?1 AND hash = ?2 UNION ALL SELECT 1 FROM segments WHERE last >= ?1";
        let is_later =
            self.past()?.is_some_and(|own| own.gateway == other.gateway && own.samples >= other.samples);
        Ok(is_later && self.exists(sql, other.journal)?)
    }

    /// How many files of samples that rows name are not there.
    ///
    /// # Errors
    /// If the store fails.
    pub fn lacking_samples(&self) -> Result<usize> {
        let folder = blocks::folder(self.path());
        let files = self.all("SELECT file FROM files", [], |row| row.get::<_, i64>(0))?;
        Ok(files.iter().filter(|file| !folder.join(file.to_string()).exists()).count())
    }
}

/// Whether promises wait for a second machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Step {
    /// There is none, or it is behind.
    #[default]
    Alone,
    /// They do, and it is still getting what was promised without it.
    Joining,
    /// It has all that was promised.
    Together,
    /// It is taking over: promises wait until it is known whether it has, however long that takes.
    Held,
    /// It has taken over: no sample is acknowledged here, and nothing that was waiting for it.
    Refused,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Standing {
    pub step: Step,
    /// The last commit that is on both disks.
    confirmed: u64,
}

impl Standing {
    const fn waits_for(&self, commit: u64) -> bool {
        matches!(self.step, Step::Joining | Step::Together | Step::Held) && self.confirmed < commit
    }
}

/// What the tap has not taken yet. However long that lasts, it is no more than the numbers of all pages.
#[derive(Debug, Default)]
struct Changed {
    pages: BTreeSet<u32>,
    /// Something was deleted for good: free pages may be holes here, and the second's log must not keep it.
    is_tidied: bool,
}

/// What writer, tap and those who wait share.
#[derive(Debug, Default)]
pub struct Mirror {
    /// `None`: nobody taps, or not all was noted. Held across a commit, so that a snapshot and the changes up to it are taken at once.
    changed: Mutex<Option<Changed>>,
    news: Condvar,
    commits: AtomicU64,
    standing: watch::Sender<Standing>,
}

thread_local! {
    /// How many frames the log had after the last commit of this thread. SQLite's hook takes no closure.
    static FRAMES: Cell<u64> = const { Cell::new(0) };
}

impl Mirror {
    /// Commits the writer's transaction, and notes what it has changed.
    pub(crate) fn commit(&self, db: &Connection, is_tidied: bool) -> rusqlite::Result<()> {
        let mut noted = lock(&self.changed);
        let Some(changed) = &mut *noted else {
            self.commits.fetch_add(1, Ordering::AcqRel);
            return db.execute_batch("COMMIT");
        };
        // Each time, since the connection may be a new one.
        db.wal_hook(Some(count_frames));
        FRAMES.set(0);
        db.execute_batch("COMMIT")?;
        if FRAMES.get() == 0 && !is_tidied {
            return Ok(());
        }
        changed.is_tidied |= is_tidied;
        if let Err(error) = last_transaction(db, FRAMES.get(), &mut changed.pages) {
            // An erasure has just emptied the log. The tap ends, and the next one compares all pages.
            tracing::debug!(%error, "which pages were changed is not known");
            *noted = None;
        }
        self.commits.fetch_add(1, Ordering::AcqRel);
        self.news.notify_one();
        Ok(())
    }

    /// Whether what is committed may be promised; `None` where nothing waits for a second machine.
    pub(crate) fn both(&self) -> Option<Boxed<'_, bool>> {
        (self.step() != Step::Alone).then(|| Box::pin(self.confirmed()) as Boxed<'_, bool>)
    }

    /// Waits until the second has all that is committed, or goes on without it. All, since a job that changed nothing may promise
    /// what an earlier one wrote.
    async fn confirmed(&self) -> bool {
        let (commit, mut standing) = (self.commits.load(Ordering::Acquire), self.watch());
        let mut parts = 0;
        while timeout(PATIENCE / PARTS, standing.wait_for(|now| !now.waits_for(commit))).await.is_err() {
            parts += 1;
            self.standing.send_if_modified(|now| {
                let is_late = parts >= PARTS && now.step != Step::Held && now.waits_for(commit);
                if is_late {
                    now.step = Step::Alone;
                }
                is_late
            });
        }
        let now = *self.standing.borrow();
        now.step != Step::Refused || now.confirmed >= commit
    }

    pub fn step(&self) -> Step {
        self.standing.borrow().step
    }

    pub fn watch(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    pub fn go(&self, step: Step) {
        self.standing.send_modify(|now| now.step = step);
    }

    /// The second has this commit on its disk. Whoever says [`Step::Joining`] does so before it takes the snapshot that it confirms.
    pub fn confirm(&self, commit: u64) {
        self.standing.send_modify(|now| {
            now.confirmed = commit;
            if now.step == Step::Joining {
                now.step = Step::Together;
            }
        });
    }

    /// Ends the wait of a tap.
    pub fn wake(&self) {
        self.news.notify_one();
    }
}

/// Takes the place of SQLite's own hook, and so does its work, too.
#[expect(clippy::unnecessary_wraps, reason = "the form of a hook")]
fn count_frames(log: &Wal, frames: i32) -> rusqlite::Result<()> {
    FRAMES.set(frames.unsigned_abs().into());
    if frames >= CHECKPOINT {
        // The commit stands; the next one tries again.
        log.checkpoint().ok();
    }
    Ok(())
}

/// The pages of the transaction that ends with this frame of the log: <https://www.sqlite.org/fileformat2.html#wal_file_format>.
/// SQLite has no locks on that file, which closing it would take away.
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

/// [`CONTENT`] bytes.
fn content(db: &Connection, number: u32) -> Result<Vec<u8>> {
    let mut page = db.prepare_cached("SELECT data FROM sqlite_dbpage WHERE pgno = ?1")?;
    let mut page: Vec<u8> = page.query_row([number], |row| row.get(0))?;
    page.truncate(CONTENT);
    Ok(page)
}

pub fn hash(content: &[u8]) -> PageHash {
    crypto::sha256("page", &[content]).first_chunk().copied().unwrap_or_default()
}
