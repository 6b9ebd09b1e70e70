//! Verifies and repairs sample files, and tracks the damaged ones. Every block is authenticated with its patient's key,
//! so the database alone decides whether a copy is intact.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use host::{Clock, lock};
use protocol::time::Monotonic;
use rusqlite::{Connection, OptionalExtension};
use tokio::sync::watch;

use crate::{
    ReadTx, Result, Store, StoreError,
    blocks::{self, Block, Pieces, Sealed},
    column::{integer, unsigned},
    error::unavailable,
    transaction::collect,
    vitals::StoredSample,
};

/// How long the sample stream waits for a repair before it skips damaged samples. Its consumers never go back for them.
pub const REPAIR_GRACE: Duration = Duration::from_secs(5);
/// Delay between two files of a scrub. At this rate, eight years of hourly files take less than a day.
pub const SCRUB_STEP: Duration = Duration::from_secs(1);
/// Delay between two scrubs.
const SCRUB_PAUSE: Duration = Duration::from_secs(86_400);

/// The damaged files that a read skipped: each file's number, and the last sample cursor that it covers.
pub type Skipped = BTreeMap<u64, u64>;

/// The sample files that are known to be damaged or missing. After a restart, reads and the scrub find them again.
#[derive(Debug, Default)]
pub struct DamagedFiles {
    /// Each file's number, and the time since its damage was found.
    files: watch::Sender<BTreeMap<u64, Clock>>,
    /// Serialises repairs, which share a temporary file.
    repairing: Mutex<()>,
}

impl DamagedFiles {
    pub fn numbers(&self) -> Vec<u64> {
        self.files.borrow().keys().copied().collect()
    }

    pub fn contains(&self, file: u64) -> bool {
        self.files.borrow().contains_key(&file)
    }

    /// Returns a channel that is notified when a file is added or removed.
    pub fn watch(&self) -> watch::Receiver<BTreeMap<u64, Clock>> {
        self.files.subscribe()
    }

    pub(crate) fn set(&self, file: u64, is_damaged: bool) {
        self.files.send_if_modified(|files| match is_damaged {
            true => !files.contains_key(&file) && files.insert(file, Clock::start()).is_none(),
            false => files.remove(&file).is_some(),
        });
    }

    fn is_past_grace(&self, file: u64) -> bool {
        self.files.borrow().get(&file).is_some_and(|found| found.elapsed() >= REPAIR_GRACE)
    }
}

/// How much of a sample file's content is authentic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileState {
    Intact,
    /// Some blocks are still readable, so the file is better than none.
    Partial,
    Lost,
}

/// A sample file as the database describes it. Its methods block, but need no database connection.
#[derive(Debug)]
pub struct SampleFile {
    pub number: u64,
    bytes: u64,
    folder: PathBuf,
    blocks: Vec<Sealed>,
    damaged: Arc<DamagedFiles>,
}

impl SampleFile {
    /// Returns `None` if the database does not refer to the file, for example because it has expired.
    pub(crate) fn load(db: &Connection, damaged: &Arc<DamagedFiles>, number: u64) -> Result<Option<Self>> {
        let folder = blocks::folder(db.path().unwrap_or_default().as_ref());
        // Read the blocks first: a file that expires between the queries must not appear to have none.
        let sql = "SELECT * FROM places JOIN sample_keys USING (patient) WHERE file = ?1";
        let blocks = collect(db, sql, [integer(number)], |row| {
            Ok(Sealed::new(&blocks::block(row)?, blocks::keys(row)?, folder.clone(), None))
        })?;
        let sql = "SELECT bytes FROM files WHERE file = ?1";
        let bytes = db.query_row(sql, [integer(number)], |row| unsigned(row, "bytes")).optional()?;
        if bytes.is_none() {
            damaged.set(number, false);
        }
        Ok(bytes.map(|bytes| Self { number, bytes, folder, blocks, damaged: Arc::clone(damaged) }))
    }

    /// Authenticates a copy of the file. The blocks of erased patients have no key and are ignored.
    pub fn verify(&self, content: &[u8]) -> FileState {
        match self.blocks.iter().filter(|block| block.is_intact_in(content)).count() {
            intact if intact == self.blocks.len() && content.len() as u64 == self.bytes => FileState::Intact,
            0 => FileState::Lost,
            _ => FileState::Partial,
        }
    }

    /// Reads and authenticates the database's own copy, and records whether it is damaged.
    pub fn read(&self) -> (FileState, Vec<u8>) {
        let content = fs::read(self.folder.join(self.number.to_string()));
        let state = content.as_ref().map_or(FileState::Lost, |content| self.verify(content));
        self.damaged.set(self.number, state != FileState::Intact);
        (state, content.unwrap_or_default())
    }

    /// Replaces the database's own copy with `content`, if that is intact. Returns whether it is.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn repair(&self, content: &[u8]) -> Result<bool> {
        if self.verify(content) != FileState::Intact {
            return Ok(false);
        }
        let _alone = lock(&self.damaged.repairing);
        blocks::write_atomically(&self.folder, "repairing", self.number, content).map_err(unavailable)?;
        self.damaged.set(self.number, false);
        Ok(true)
    }
}

/// Schedules the background verification (scrub) of all sample files, newest first.
#[derive(Debug, Clone, Copy, Default)]
pub struct Scrub {
    last: Option<u64>,
    due: Option<Monotonic>,
}

impl Scrub {
    /// If a file is due, returns the argument for [`ReadTx::sample_file_before`].
    pub fn due(&self, now: Monotonic) -> Option<u64> {
        self.due.is_none_or(|due| now >= due).then(|| self.last.unwrap_or(u64::MAX))
    }

    /// Records the file that was verified, or `None` if none was left.
    pub fn advance(&mut self, file: Option<u64>, now: Monotonic) {
        (self.last, self.due) = (file, Some(now + if file.is_some() { SCRUB_STEP } else { SCRUB_PAUSE }));
    }
}

impl Store {
    pub const fn damaged_files(&self) -> &Arc<DamagedFiles> {
        &self.damaged
    }

    /// Verifies the newest sample file numbered below `before`, and returns its number.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn verify_file_before(&self, before: u64) -> Result<Option<u64>> {
        let verify = move |view: &ReadTx<'_>| {
            Ok(view.sample_file_before(before)?.inspect(|file| drop(file.read())).map(|file| file.number))
        };
        self.read_on(&self.upkeep, verify).await
    }

    /// Verifies a sample file. Returns `None` if it has expired.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn verify_file(&self, file: u64) -> Result<Option<FileState>> {
        self.read_on(&self.upkeep, move |view| Ok(view.sample_file(file)?.map(|file| file.read().0))).await
    }
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn sample_file(&self, number: u64) -> Result<Option<SampleFile>> {
        SampleFile::load(self.db, &self.damaged.cloned().unwrap_or_default(), number)
    }

    /// Returns the newest sample file numbered below `before`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sample_file_before(&self, before: u64) -> Result<Option<SampleFile>> {
        let sql = "SELECT file FROM files WHERE file < ?1 ORDER BY file DESC LIMIT 1";
        self.number(sql, [integer(before)])?.map_or(Ok(None), |file| self.sample_file(file))
    }

    /// Runs queries that skip damaged sample blocks instead of failing. The caller must report what was skipped.
    ///
    /// # Errors
    /// The job's error.
    pub fn intact<T>(&self, job: impl FnOnce(&ReadTx<'_>) -> Result<T>) -> Result<(T, Skipped)> {
        let skipped = RefCell::default();
        let found = job(&ReadTx { skipped: Some(&skipped), ..*self })?;
        Ok((found, skipped.into_inner()))
    }

    /// Like [`Self::outbox_after`], but skips samples that were not repaired within [`REPAIR_GRACE`].
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] until that time has passed; the caller should retry.
    pub fn intact_outbox_after(&self, cursor: u64, limit: u32) -> Result<(Vec<StoredSample>, Skipped)> {
        let (samples, skipped) = self.intact(|view| view.outbox_after(cursor, limit))?;
        match skipped.keys().find(|file| self.damaged.is_some_and(|all| !all.is_past_grace(**file))) {
            Some(file) => Err(StoreError::of_sample_file(*file, "waiting for a repair")),
            None => Ok((samples, skipped)),
        }
    }

    /// Reads, decrypts and decompresses a sample block. Within [`Self::intact`], a damaged block is empty.
    pub(crate) fn open_block(&self, block: &Block) -> Result<Pieces> {
        match (self.sealed(block)?.open(), self.skipped) {
            (Err(_), Some(skipped)) => {
                skipped.borrow_mut().insert(block.file, block.run);
                Ok(Pieces::default())
            }
            (opened, _) => opened,
        }
    }
}
