//! The gateway's memory: one encrypted SQLite database and the rules that keep it whole.
//!
//! A caller gives [`Store::write`] a job; one writer thread runs the jobs that wait, each in its own savepoint, in
//! one transaction, syncs once, and only then answers them all (**group commit**: persist, then answer). A job speaks
//! to a [`WriteTx`], whose methods are the domain; no SQL leaves this folder. [`Store::read`] and [`Store::list`] run beside
//! it, each on a connection of its own, and are given a [`ReadTx`], which cannot write.
//!
//! | for | file |
//! |---|---|
//! | the threads, group commit, health | `worker`, `pace` |
//! | what vitals leave free on the disk | `reserve` |
//! | damage, after an end that did not close the database | `check` |
//! | key, durability, migrations | `cipher`, `migrations/` |
//! | the database's key, and the recovery words | [`keyfile`], [`recovery`] |
//! | what a full disk left unwritten | [`unrecorded`] |
//! | what the database does not use any more | `holes` |
//! | who the gateway is, and whether another copy is it now | [`identity`], [`incarnations`] |
//! | who may log in, and how they came | [`clients`], [`offers`], [`tokens`], [`certificates`] |
//! | old devices: their keys and connections | [`legacy`] |
//! | a hospital's devices: their keys, and marks against replays | [`hospital`] |
//! | who works here, on duty for whom, and tokens for other programs | [`staff`] |
//! | samples: taking them in, and whose they are | [`vitals`], `wearers` |
//! | samples: reading them, wherever they lie | [`history`] |
//! | samples: how an hour went, to be drawn | [`drawn`] |
//! | samples: for how long | [`retention`] |
//! | samples: into files, and out of the tables of earlier versions | [`upkeep`], `piece`, `blocks`, `former` |
//! | what wearables are told: settings, firmware | `wearables` |
//! | alerts and receipts; drills | [`alerts`], [`drills`] |
//! | alarms, and who took them | [`alarms`] |
//! | what people observed | [`observations`] |
//! | conversations with patients, their files, and who was given which patient | [`messages`], [`attachments`], [`grants`] |
//! | all of one patient: for an export, and erasing it | [`record`], [`erasure`], `wipe` |
//! | where staff are told of alarms, and their rotas | `channels` |
//! | the backup: a second database that is kept equal | [`copy`] |
//! | a second machine: its pages, who waits for it, and its secret | `mirror`, `partners` |
//! | what happened, and how far readers outside have come | [`journal`] |
//! | the proofs of that; searching it, and what leaves the disk | `tree`, [`audit`] |
//!
//! It does not know sockets, sessions, clocks or what a value means for a patient. Next: [`WriteTx`].

pub mod alarms;
pub mod alerts;
pub mod attachments;
pub mod audit;
mod blocks;
pub mod certificates;
pub mod channels;
mod check;
mod cipher;
pub mod clients;
mod column;
pub mod compat;
pub mod copy;
pub mod drawn;
pub mod drills;
pub mod ecg;
pub mod erasure;
mod error;
mod former;
pub mod grants;
pub mod history;
mod holes;
pub mod hospital;
pub mod identity;
pub mod incarnations;
pub mod journal;
pub mod keyfile;
pub mod keys;
pub mod legacy;
pub mod messages;
pub mod mirror;
pub mod observations;
pub mod offers;
mod outward;
mod pace;
pub mod partners;
mod patients;
mod piece;
pub mod record;
pub mod recovery;
mod reserve;
pub mod retention;
mod search;
pub mod staff;
pub mod tokens;
mod transaction;
mod tree;
pub mod unrecorded;
pub mod upkeep;
pub mod vitals;
mod wearables;
pub mod wearers;
mod wipe;
mod worker;

use std::{
    any::TypeId,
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
    error::Result,
    holes::Holes,
    mirror::{Mirror, Step},
    pace::Pace,
    retention::Keep,
    worker::{Done, Read, Running, Vitality, Write},
};
pub use self::{
    check::Integrity,
    cipher::{fits, rekey},
    error::StoreError,
    transaction::{ReadTx, WriteTx},
};

/// Jobs that may wait for each connection; a caller who comes later waits for a place.
const QUEUE: usize = 1024;
/// How many of them may be samples: for what is urgent there is always a place.
const SAMPLES: usize = QUEUE / 2;

/// What a write is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sort {
    Usual,
    Samples,
    IfAwaited,
    Here,
}

/// While it exists, a simulation's time stands still.
pub type Stillness = Box<dyn Send>;

/// A handle to the open database; clones share it. The last one that is dropped does what [`Store::close`] does, and
/// blocks meanwhile.
#[derive(Debug, Clone)]
pub struct Store {
    writes: mpsc::Sender<Option<Write>>,
    reads: mpsc::Sender<Option<Read>>,
    lists: mpsc::Sender<Option<Read>>,
    upkeep: mpsc::Sender<Option<Read>>,
    health: watch::Receiver<StoreHealth>,
    integrity: watch::Receiver<Integrity>,
    commits: watch::Receiver<()>,
    pace: Arc<Pace>,
    mirror: Arc<Mirror>,
    still: Option<fn() -> Stillness>,
    /// Places for jobs that have time.
    places: Arc<Semaphore>,
    keep: Keep,
    /// Held by whoever moves samples.
    alone: Arc<tokio::sync::Mutex<()>>,
    place: Arc<(PathBuf, Key)>,
    // After the queues: a thread ends when they do.
    running: Arc<Running>,
}

impl Store {
    /// Opens the database of `doctor` at `path`, or creates it, and starts its threads. Blocks on the disk.
    /// The caller holds the lock of the data folder.
    ///
    /// # Errors
    /// [`StoreError::WrongKey`], [`StoreError::OtherDoctor`], [`StoreError::Newer`] if this database is not the one
    /// that was meant; [`StoreError::Full`], [`StoreError::Unavailable`] or [`StoreError::Damaged`] if it cannot be
    /// used now.
    pub fn open(path: &Path, key: &Key, doctor: &DoctorId) -> Result<Self> {
        let check = Check::due(path);
        let writer = cipher::writer(path, key)?;
        identity::check_doctor(&writer, doctor)?;
        let place = Arc::new((path.to_owned(), key.duplicate()));
        let (reads_at, writes_at) = (Arc::clone(&place), Arc::clone(&place));
        let reader = move || cipher::reader(&reads_at.0, &reads_at.1);
        let renew = move || {
            check::demand(&writes_at.0);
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
        let pace = Arc::new(Pace::new());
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
        let vitality = Vitality::new(health_sender, integrity_sender);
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
            still: None,
            places: Arc::new(Semaphore::new(SAMPLES)),
            keep: Keep::default(),
            alone: Arc::default(),
            place,
            running: Arc::new(running),
        })
    }

    /// A handle for a simulation: its jobs take none of its time, however busy this machine is.
    #[must_use]
    pub fn in_no_time(self, still: fn() -> Stillness) -> Self {
        Self { still: Some(still), ..self }
    }

    /// A handle that keeps samples for so long.
    #[must_use]
    pub fn keeping(self, keep: Keep) -> Self {
        Self { keep, ..self }
    }

    /// Runs `job` in the next transaction and returns what it gave, **after** that transaction is on the disk, and
    /// on that of a second machine that is in step. A job that fails leaves nothing behind and does not touch those beside it. A caller who stops waiting does not
    /// stop the job.
    ///
    /// # Errors
    /// Those of the job; [`StoreError::Full`] or [`StoreError::Unavailable`] if its transaction could not be
    /// committed; [`StoreError::Panicked`]; [`StoreError::Closed`].
    pub async fn write<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.submit(job, Sort::Usual, Duration::ZERO).await
    }

    /// As [`Self::write`], for an emergency: it does not wait for a second machine, which gets it as soon as anything else.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn write_here<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.submit(job, Sort::Here, Duration::ZERO).await
    }

    /// As [`Self::write`], but up to `patience` may pass before the job begins, so that others join its transaction: what a commit
    /// writes besides their rows is written once for all. It begins at once with a job that has no patience, or when there is room for
    /// no more.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn write_within<T, F>(&self, patience: Duration, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        let _place = self.places.acquire().await;
        self.submit(job, Sort::Samples, patience).await
    }

    /// As [`Self::write`], but a job whose caller went away before it began is not begun: behind a slow disk, a login that was
    /// given up must not take effect.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn write_if_awaited<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.submit(job, Sort::IfAwaited, Duration::ZERO).await
    }

    async fn submit<T, F>(&self, job: F, sort: Sort, patience: Duration) -> Result<T>
    where
        F: FnOnce(&WriteTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        let _still = self.still.map(|still| still());
        // A gateway that knows that it is replaced still keeps its own journal.
        let may_be_refused = sort == Sort::Samples || self.mirror.step() != Step::Refused;
        let (sender, answer) = oneshot::channel();
        let job = Box::new(move |ledger: Result<&WriteTx<'_>>| {
            if sort == Sort::IfAwaited && sender.is_closed() {
                return Done { kind: None, fault: None, answer: Box::new(|_| ()) };
            }
            let beside = ledger.as_ref().ok().copied();
            let result = ledger.and_then(|ledger| ledger.in_savepoint(job));
            // Each place in the source that writes has a type of its own.
            let kind = beside.map(|ledger| (TypeId::of::<F>(), ledger.device()));
            let fault = result.as_ref().err().filter(|error| error.reveals().is_some()).cloned();
            // A caller who went away is not owed an answer.
            Done { kind, fault, answer: Box::new(|committed| drop(sender.send(committed.and(result)))) }
        });
        // A simulation's time does not pass while it waits.
        let is_urgent = patience.is_zero() || self.still.is_some();
        let due = if is_urgent { Duration::ZERO } else { self.pace.now() + patience };
        self.enqueue(Some(Write { due, job })).await?;
        let done = answer.await.map_err(|_| StoreError::Closed)??;
        if sort != Sort::Here
            && let Some(both) = self.mirror.both()
            && !both.await
            && may_be_refused
        {
            // It is on this disk, where nobody will look for it.
            return Err(StoreError::Unavailable(
                "the second machine has taken over, and does not have this; do it there".into(),
            ));
        }
        Ok(done)
    }

    /// The writer rests while all that wait have time and there is room for more: only who changes that wakes it.
    async fn enqueue(&self, write: Option<Write>) -> Result<()> {
        let is_urgent = write.as_ref().is_none_or(|write| write.due.is_zero());
        self.writes.send(write).await.map_err(|_| StoreError::Closed)?;
        if self.pace.wait() >= worker::GROUP - 1 || is_urgent {
            self.running.wake();
        }
        Ok(())
    }

    /// Looks something up for a login or an alert, in one snapshot of what is committed. It must be short: others wait.
    ///
    /// # Errors
    /// Those of the job; [`StoreError::Panicked`]; [`StoreError::Closed`].
    pub async fn read<T, F>(&self, job: F) -> Result<T>
    where
        F: FnOnce(&ReadTx<'_>) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.read_on(&self.reads, job).await
    }

    /// Reads a list for a person or a script, in one snapshot of what is committed. However long it takes, only other lists
    /// wait.
    ///
    /// # Errors
    /// Those of the job; [`StoreError::Panicked`]; [`StoreError::Closed`].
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
        let _still = self.still.map(|still| still());
        let (sender, answer) = oneshot::channel();
        let read: Read = Box::new(|view| drop(sender.send(view.in_snapshot(job))));
        queue.send(Some(read)).await.map_err(|_| StoreError::Closed)?;
        answer.await.map_err(|_| StoreError::Closed)?
    }

    /// Whether the last write reached the disk. It changes with the writes: callers go on trying, and the first
    /// that works says [`StoreHealth::Ok`]. It ends when the store is closed.
    #[must_use]
    pub fn health(&self) -> watch::Receiver<StoreHealth> {
        self.health.clone()
    }

    /// Changes whenever something was written.
    #[must_use]
    pub fn commits(&self) -> watch::Receiver<()> {
        self.commits.clone()
    }

    /// What is known of the database's content. It is checked in the background if its last user did not close it.
    #[must_use]
    pub fn integrity(&self) -> watch::Receiver<Integrity> {
        self.integrity.clone()
    }

    /// What the longest commit of the last minute took, or has taken so far: how slow the disk is.
    #[must_use]
    pub fn longest_commit(&self) -> Duration {
        self.pace.longest()
    }

    /// Waits until one of the threads has ended: after [`Self::close`], or because it panicked.
    pub async fn ended(&self) {
        tokio::select! {
            () = self.writes.closed() => {}
            () = self.reads.closed() => {}
            () = self.lists.closed() => {}
            () = self.upkeep.closed() => {}
        }
    }

    /// Takes no more jobs, does those that wait, moves the log into the database, and closes it. Later calls through
    /// other handles are answered [`StoreError::Closed`].
    pub async fn close(mut self) {
        // A queue that is gone was closed before.
        self.reads.send(None).await.ok();
        self.lists.send(None).await.ok();
        self.upkeep.send(None).await.ok();
        self.enqueue(None).await.ok();
        // The writer thread drops the health's sender last of all.
        while self.health.changed().await.is_ok() {}
    }
}

#[cfg(test)]
mod tests;
