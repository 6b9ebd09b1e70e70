//! The gateway's persistent storage: one encrypted SQLite database and its sample files.
//!
//! [`Store::write`] queues a job for the single writer thread. That thread runs the queued jobs in one transaction,
//! each in its own savepoint, syncs once, and only then returns their results (**group commit**). A job calls domain
//! methods on a [`WriteTx`], so all SQL stays in this crate. [`Store::read`] and [`Store::list`] run concurrently on
//! their own connections, with a read-only [`ReadTx`].
//!
//! | topic | module |
//! |---|---|
//! | threads, group commit, health | `worker`, `commit_stats` |
//! | reserved disk space | `reserve` |
//! | integrity check after an unclean shutdown | `check` |
//! | encryption, durability, migrations | `cipher`, `migrations/` |
//! | database key and recovery key | [`keyfile`], [`recovery`] |
//! | writes pending because the disk is full | [`unrecorded`] |
//! | reclaiming free pages | `holes` |
//! | gateway identity and incarnations | [`identity`], [`incarnations`] |
//! | pairing and client credentials | [`clients`], [`offers`], [`tokens`], [`certificates`] |
//! | phones' notification settings; the portal's secrets | [`phones`] |
//! | legacy devices | [`legacy`] |
//! | MQTT monitors and replay protection | [`hospital`] |
//! | staff, duties and API tokens | [`staff`] |
//! | samples: ingestion and attribution to patients | [`vitals`], `wearers` |
//! | samples: queries | [`history`] |
//! | samples: verification and repair of files | [`sample_files`] |
//! | samples: hourly trends | [`hourly_trends`] |
//! | samples: retention | [`retention`] |
//! | samples: packing into files, and migration | [`maintenance`], `piece`, `blocks`, `sample_migration` |
//! | wearable settings and firmware | `wearables` |
//! | alerts, receipts and test broadcasts | [`alerts`], [`drills`] |
//! | alarms | [`alarms`] |
//! | manual observations | [`observations`] |
//! | patient messages, attachments and care teams | [`messages`], [`attachments`], [`grants`] |
//! | record export and erasure | [`record`], [`erasure`], `wipe` |
//! | notification channels and rotas | `channels` |
//! | backup database | [`copy`] |
//! | page replication and the replica's pairing | `mirror`, `partners` |
//! | merging a superseded primary's data | [`reconciliation`], `patient_identity` |
//! | journal and consumer cursors | [`journal`] |
//! | journal proofs, search and archiving | `tree`, [`audit`] |
//!
//! The store handles no sockets, sessions, clocks or clinical rules. Start reading at [`WriteTx`].

pub mod alarms;
pub mod alerts;
pub mod attachments;
pub mod audit;
mod blocks;
mod central_sync;
pub mod certificates;
pub mod channels;
mod check;
mod cipher;
pub mod clients;
mod column;
mod commit_stats;
pub mod compat;
pub mod copy;
pub mod downtime;
pub mod drills;
pub mod ecg;
pub mod entries;
pub mod erasure;
mod error;
pub mod exclusions;
pub mod grants;
pub mod history;
pub mod hl7;
mod holes;
mod home;
pub mod hospital;
pub mod hourly_trends;
pub mod identity;
pub mod incarnations;
pub mod journal;
pub mod keyfile;
pub mod keys;
pub mod legacy;
pub mod maintenance;
pub mod measured;
pub mod messages;
pub mod mirror;
pub mod observations;
pub mod offers;
mod owner;
pub mod partners;
mod patient_identity;
mod patients;
pub mod phones;
mod piece;
pub mod reconciliation;
pub mod record;
pub mod recovery;
mod redaction;
mod reserve;
pub mod retention;
pub mod sample_files;
mod sample_migration;
pub mod search;
pub mod settings;
pub mod staff;
pub mod tokens;
mod transaction;
mod tree;
pub mod unrecorded;
pub mod vitals;
mod wearables;
pub mod wearers;
mod wipe;
mod worker;

use std::{
    any::{Any, TypeId},
    path::{Path, PathBuf},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use gateway_model::storage::StoreHealth;
use protocol::id::DoctorId;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use self::{
    check::Check,
    cipher::Key,
    commit_stats::CommitStats,
    error::Result,
    holes::Holes,
    mirror::{Mirror, SyncState},
    retention::RetentionPolicy,
    worker::{Done, HealthTracker, Read, StoreThreads, Write},
};
pub use self::{
    check::Integrity,
    cipher::{has_damaged_page, initialise_sqlite, key_opens, rekey},
    error::StoreError,
    owner::OwnedStore,
    transaction::{ReadTx, WriteTx},
};

/// Job queue capacity per database connection. Callers wait while the queue is full (backpressure).
const QUEUE: usize = 1024;
/// Maximum number of queued sample writes, which leaves room for urgent jobs.
const SAMPLES: usize = QUEUE / 2;

/// How a write is scheduled and confirmed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteMode {
    Usual,
    Samples,
    IfAwaited,
    Here,
}

/// Guard that pauses simulated time until it is dropped.
pub type TimePause = Box<dyn Send>;

/// A shared handle to the open database. Dropping the last clone closes it like [`Store::close`], and blocks until
/// done.
#[derive(Debug, Clone)]
pub struct Store {
    writes: mpsc::Sender<Option<Write>>,
    reads: mpsc::Sender<Option<Read>>,
    lists: mpsc::Sender<Option<Read>>,
    upkeep: mpsc::Sender<Option<Read>>,
    health: watch::Receiver<StoreHealth>,
    integrity: watch::Receiver<Integrity>,
    commits: watch::Receiver<()>,
    pace: Arc<CommitStats>,
    mirror: Arc<Mirror>,
    damaged: Arc<sample_files::DamagedFiles>,
    still: Option<fn() -> TimePause>,
    /// Limits the number of deferrable jobs in the write queue.
    places: Arc<Semaphore>,
    keep: RetentionPolicy,
    /// Lock that serialises packing, pruning and erasure of samples.
    alone: Arc<tokio::sync::Mutex<()>>,
    place: Arc<(PathBuf, Key)>,
    // Declared after the queues, because the threads exit only once those are dropped.
    running: Arc<StoreThreads>,
}

/// A job's result without its type. The queueing code is then compiled once, instead of for hundreds of call sites.
type Erased = Box<dyn Any + Send>;
type WriteJob = Box<dyn FnOnce(&WriteTx<'_>) -> Result<Erased> + Send>;
type ReadJob = Box<dyn FnOnce(&ReadTx<'_>) -> Result<Erased> + Send>;

fn erase<T: Any + Send>(value: T) -> Erased {
    Box::new(value)
}

fn downcast<T: Any>(result: Result<Erased>) -> Result<T> {
    result.map(|value| *value.downcast().unwrap_or_else(|_| unreachable!("the job returned this type")))
}

impl Store {
    /// Opens or creates the database of `doctor` at `path`, and starts its threads. Blocks on disk I/O. The caller must
    /// hold the data directory's lock.
    ///
    /// # Errors
    /// [`StoreError::WrongKey`], [`StoreError::OtherDoctor`] or [`StoreError::Newer`] if the database does not match;
    /// [`StoreError::Full`], [`StoreError::Unavailable`] or [`StoreError::Damaged`] if it cannot be used now.
    pub fn open(path: &Path, key: &Key, doctor: &DoctorId) -> Result<Self> {
        let check = Check::due(path);
        let writer = cipher::writer(path, key)?;
        identity::check_doctor(&writer, doctor)?;
        let place = Arc::new((path.to_owned(), key.duplicate()));
        let (reads_at, writes_at) = (Arc::clone(&place), Arc::clone(&place));
        let reader = move || cipher::reader(&reads_at.0, &reads_at.1);
        let renew = move || {
            check::schedule(&writes_at.0);
            cipher::writer(&writes_at.0, &writes_at.1)
        };
        let (writes, write_queue) = mpsc::channel(QUEUE);
        let (reads, read_queue) = mpsc::channel(QUEUE);
        let (lists, list_queue) = mpsc::channel(QUEUE);
        let (upkeep, upkeep_queue) = mpsc::channel(QUEUE);
        let (health_sender, health) = watch::channel(StoreHealth::Ok);
        let begin = if check.is_some() { Integrity::Checking("all".into()) } else { Integrity::Good };
        let (integrity_sender, integrity) = watch::channel(begin);
        let (committed, commits) = watch::channel(());
        let pace = Arc::new(CommitStats::new());
        let mirror = Arc::new(Mirror::default());
        let closing = Arc::new(AtomicBool::new(false));
        let mut beside = vec![
            worker::read("store-reader", reader.clone(), doctor.clone(), read_queue)?,
            worker::read("store-lister", reader.clone(), doctor.clone(), list_queue)?,
            worker::read("store-upkeep", reader.clone(), doctor.clone(), upkeep_queue)?,
        ];
        if let Some(check) = check {
            let (db, integrity, closing) = (reader()?, integrity_sender.clone(), Arc::clone(&closing));
            let doctor = doctor.clone();
            beside
                .push(worker::spawn("store-checker", move || check.run(&db, &doctor, &integrity, closing))?);
        }
        let vitality = HealthTracker::new(health_sender, integrity_sender);
        let writer = worker::Writer {
            db: writer,
            doctor: doctor.clone(),
            vitality,
            committed,
            pace: Arc::clone(&pace),
            holes: Holes::default(),
            mirror: Arc::clone(&mirror),
            has_stored: false,
        };
        let running = worker::write(writer, renew, write_queue, beside, closing)?;
        Ok(Self {
            writes,
            reads,
            lists,
            upkeep,
            health,
            integrity,
            commits,
            pace,
            mirror,
            damaged: Arc::default(),
            still: None,
            places: Arc::new(Semaphore::new(SAMPLES)),
            keep: RetentionPolicy::default(),
            alone: Arc::default(),
            place,
            running: Arc::new(running),
        })
    }

    /// Returns a handle that pauses the simulation's clock during each job, so that machine load cannot affect
    /// simulated timing.
    #[must_use]
    pub fn in_no_time(self, still: fn() -> TimePause) -> Self {
        Self { still: Some(still), ..self }
    }

    /// Returns a handle with the given sample retention periods.
    #[must_use]
    pub fn keeping(self, keep: RetentionPolicy) -> Self {
        Self { keep, ..self }
    }

    pub const fn retention(&self) -> RetentionPolicy {
        self.keep
    }

    /// Runs `job` in the next transaction, and returns its result **after** the commit is durable locally and on an
    /// in-sync replica. A failed job is rolled back without affecting others. Dropping the future does not cancel a
    /// queued job.
    ///
    /// # Errors
    /// The job's error; [`StoreError::Full`] or [`StoreError::Unavailable`] if its transaction could not be committed;
    /// [`StoreError::Panicked`]; [`StoreError::Closed`].
    pub async fn write<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.submit(job, WriteMode::Usual, Duration::ZERO).await
    }

    /// Like [`Self::write`], but does not wait for the replica's confirmation. Used for emergency broadcasts; the write
    /// is still replicated.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn write_local<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.submit(job, WriteMode::Here, Duration::ZERO).await
    }

    /// Like [`Self::write`], but the job may be delayed by up to `patience` to share the commit overhead with others.
    /// It starts earlier if an urgent job arrives or the group is full.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn write_within<T, F>(&self, patience: Duration, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        let _place = self.places.acquire().await;
        self.submit(job, WriteMode::Samples, patience).await
    }

    /// Like [`Self::write`], but skips the job if the caller stops waiting before it starts. A login abandoned because
    /// of a slow disk must not take effect.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn write_if_awaited<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.submit(job, WriteMode::IfAwaited, Duration::ZERO).await
    }

    async fn submit<T, F>(&self, job: F, sort: WriteMode, patience: Duration) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        let job: WriteJob = Box::new(|ledger| job(ledger).map(erase));
        // Each closure has a unique type, so its `TypeId` identifies the call site.
        downcast(self.submit_erased(job, TypeId::of::<F>(), sort, patience).await)
    }

    async fn submit_erased(
        &self,
        job: WriteJob,
        site: TypeId,
        sort: WriteMode,
        patience: Duration,
    ) -> Result<Erased> {
        let _still = self.still.map(|still| still());
        // A gateway that already knows it is superseded rejects only sample writes, so that it can still write its
        // journal.
        let may_be_refused = sort == WriteMode::Samples || self.mirror.sync_state() != SyncState::Refused;
        let (sender, answer) = oneshot::channel();
        let job = Box::new(move |ledger: Result<&WriteTx<'_>>| {
            if sort == WriteMode::IfAwaited && sender.is_closed() {
                return Done { kind: None, fault: None, answer: Box::new(|_| ()) };
            }
            let beside = ledger.as_ref().ok().copied();
            let result = ledger.and_then(|ledger| ledger.in_savepoint(job));
            let kind = beside.map(|ledger| (site, ledger.device()));
            let fault = result.as_ref().err().filter(|error| error.implied_health().is_some()).cloned();
            // Ignore a send failure: the caller has stopped waiting.
            Done { kind, fault, answer: Box::new(|committed| drop(sender.send(committed.and(result)))) }
        });
        // Never delay a job in a simulation, where time is paused while the job waits.
        let is_urgent = patience.is_zero() || self.still.is_some();
        let due = if is_urgent { Duration::ZERO } else { self.pace.now() + patience };
        self.enqueue(Some(Write { due, job })).await?;
        let done = answer.await.map_err(|_| StoreError::Closed)??;
        if sort != WriteMode::Here
            && let Some(both) = self.mirror.replica_confirmation()
            && !both.await
            && may_be_refused
        {
            // The write is committed only on this superseded primary, so report it as failed.
            return Err(StoreError::Unavailable(
                "the replica has taken over and does not have this change; make the change again on the new primary".into(),
            ));
        }
        Ok(done)
    }

    /// Queues a write. The writer thread is woken early only for an urgent job or a full group.
    async fn enqueue(&self, write: Option<Write>) -> Result<()> {
        let is_urgent = write.as_ref().is_none_or(|write| write.due.is_zero());
        self.writes.send(write).await.map_err(|_| StoreError::Closed)?;
        if self.pace.job_queued() >= worker::MAX_GROUP - 1 || is_urgent {
            self.running.wake();
        }
        Ok(())
    }

    /// Runs a latency-sensitive read, such as for a login or alert, in one snapshot. Keep it short, because it blocks
    /// other reads.
    ///
    /// # Errors
    /// The job's error; [`StoreError::Panicked`]; [`StoreError::Closed`].
    pub async fn read<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&ReadTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.read_on(&self.reads, job).await
    }

    /// Runs a potentially slow read, such as a listing, in one snapshot. It blocks only other calls to this method.
    ///
    /// # Errors
    /// The job's error; [`StoreError::Panicked`]; [`StoreError::Closed`].
    pub async fn list<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&ReadTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.read_on(&self.lists, job).await
    }

    /// Runs `job` in one snapshot on the reader thread that serves `queue`.
    async fn read_on<T, F>(&self, queue: &mpsc::Sender<Option<Read>>, job: F) -> Result<T>
    where
        F: FnOnce(&ReadTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        downcast(self.read_erased(queue, Box::new(|view| job(view).map(erase))).await)
    }

    async fn read_erased(&self, queue: &mpsc::Sender<Option<Read>>, job: ReadJob) -> Result<Erased> {
        let _still = self.still.map(|still| still());
        let (sender, answer) = oneshot::channel();
        let damaged = Arc::clone(&self.damaged);
        let read: Read = Box::new(move |view| {
            let view = ReadTx { damaged: Some(&damaged), ..*view };
            drop(sender.send(view.in_snapshot(job)));
        });
        queue.send(Some(read)).await.map_err(|_| StoreError::Closed)?;
        answer.await.map_err(|_| StoreError::Closed)?
    }

    /// Watches storage health, which reflects the last write. It returns to [`StoreHealth::Ok`] when a retry succeeds.
    /// The channel closes with the store.
    #[must_use]
    pub fn health(&self) -> watch::Receiver<StoreHealth> {
        self.health.clone()
    }

    /// Returns a watch channel that is notified after every commit.
    #[must_use]
    pub fn commits(&self) -> watch::Receiver<()> {
        self.commits.clone()
    }

    /// Watches the database's integrity status. A check runs in the background after an unclean shutdown.
    #[must_use]
    pub fn integrity(&self) -> watch::Receiver<Integrity> {
        self.integrity.clone()
    }

    /// Returns the longest commit duration in the last minute, including a commit in progress, as a measure of disk
    /// latency.
    #[must_use]
    pub fn longest_commit(&self) -> Duration {
        self.pace.longest()
    }

    /// Waits until any store thread exits, after [`Self::close`] or a panic.
    pub async fn ended(&self) {
        tokio::select! {
            () = self.writes.closed() => {}
            () = self.reads.closed() => {}
            () = self.lists.closed() => {}
            () = self.upkeep.closed() => {}
        }
    }

    /// Finishes the queued jobs, checkpoints the WAL and closes the database. Later calls through other handles fail
    /// with [`StoreError::Closed`].
    pub async fn close(mut self) {
        // Ignore send failures, which mean that the store is already closed.
        self.reads.send(None).await.ok();
        self.lists.send(None).await.ok();
        self.upkeep.send(None).await.ok();
        self.enqueue(None).await.ok();
        // Wait for the health channel to close, which is the writer thread's last action.
        while self.health.changed().await.is_ok() {}
    }
}

#[cfg(test)]
mod tests;
