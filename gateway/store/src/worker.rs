//! The threads that own the database connections. The writer groups queued jobs into one transaction (group commit) and
//! returns no result before the commit, which guarantees durability.

use std::{
    any::TypeId,
    collections::{BTreeSet, VecDeque},
    iter,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    thread::{Builder, JoinHandle},
    time::Duration,
};

use gateway_model::storage::StoreHealth;
use protocol::id::{DeviceId, DoctorId};
use rusqlite::Connection;
use tokio::sync::{mpsc::Receiver, watch::Sender};

use crate::{
    QUEUE, ReadTx, Result, StoreError, WriteTx, check, check::Integrity, cipher, commit_stats::CommitStats,
    error::unavailable, holes::Holes, mirror::Mirror, reserve,
};

/// Maximum jobs per transaction. It matches what a fast disk syncs at once, and bounds the first job's latency.
pub(crate) const MAX_GROUP: usize = 256;
/// Time limit for adding sample jobs to a transaction. A job count alone is not enough, because one device's backlog
/// can be as large as the live data of hundreds.
const MAX_GROUP_TIME: Duration = Duration::from_millis(50);

/// A job for the writer thread.
pub(crate) struct Write {
    /// Deadline for starting the job, on the `CommitStats` clock. Until then, other jobs may join its transaction.
    pub(crate) due: Duration,
    pub(crate) job: Job,
}

/// A write job. It receives the transaction, or the error that has already aborted it.
type Job = Box<dyn FnOnce(Result<&WriteTx<'_>>) -> Done + Send>;

/// A job for a reader thread.
pub(crate) type Read = Box<dyn FnOnce(&ReadTx<'_>) + Send>;

/// Identifies a kind of job by its call site and, for samples, its device.
type Kind = (TypeId, Option<DeviceId>);

/// A job that has run and waits for the commit.
pub(crate) struct Done {
    /// The kind of job, or `None` if it never ran.
    pub(crate) kind: Option<Kind>,
    /// The storage failure that the job encountered, if any.
    pub(crate) fault: Option<StoreError>,
    /// Sends the result to the caller once the commit's outcome is known.
    pub(crate) answer: Box<dyn FnOnce(Result<()>)>,
}

/// Derives the storage's health from the results of writes.
pub(crate) struct HealthTracker {
    health: Sender<StoreHealth>,
    integrity: Sender<Integrity>,
    /// Kinds of job whose last attempt hit corruption. Jobs that use other parts of the database may still succeed.
    failing: BTreeSet<Kind>,
}

impl HealthTracker {
    pub(crate) const fn new(health: Sender<StoreHealth>, integrity: Sender<Integrity>) -> Self {
        Self { health, integrity, failing: BTreeSet::new() }
    }

    /// Records a job's storage failure, and returns whether the rest of its transaction can still be committed.
    fn record_failure(&mut self, kind: Option<Kind>, error: &StoreError) -> bool {
        let StoreError::Corrupt(found) = error else { return false };
        self.failing.extend(kind);
        check::set_integrity(&self.integrity, Integrity::Damaged(found.clone()));
        true
    }

    fn publish(&self, now: StoreHealth) {
        let now = if now == StoreHealth::Ok && !self.failing.is_empty() { StoreHealth::Failing } else { now };
        self.health.send_if_modified(|was| std::mem::replace(was, now) != now);
    }
}

/// Starts a reader thread, which exits when it receives `None` or all store handles are dropped.
pub(crate) fn read(
    name: &str,
    open: impl Fn() -> Result<Connection> + Send + 'static,
    doctor: DoctorId,
    mut queue: Receiver<Option<Read>>,
) -> Result<JoinHandle<()>> {
    let mut db = open()?;
    spawn(name, move || {
        while let Some(Some(job)) = queue.blocking_recv() {
            job(&ReadTx::new(&db, &doctor));
            cipher::reopen_if_broken(&mut db, &open);
        }
    })
}

/// The writer thread's state.
pub(crate) struct Writer {
    pub(crate) db: Connection,
    pub(crate) doctor: DoctorId,
    pub(crate) vitality: HealthTracker,
    pub(crate) committed: Sender<()>,
    pub(crate) pace: Arc<CommitStats>,
    pub(crate) holes: Holes,
    pub(crate) mirror: Arc<Mirror>,
    /// Whether any commit has succeeded. Earlier failures are not logged, because that would bury the start-up error.
    pub(crate) has_stored: bool,
}

/// Starts the writer thread. At shutdown it finishes the queued jobs, joins the threads in `beside` and closes the
/// database.
pub(crate) fn write(
    mut writer: Writer,
    renew: impl Fn() -> Result<Connection> + Send + 'static,
    mut queue: Receiver<Option<Write>>,
    beside: Vec<JoinHandle<()>>,
    closing: Arc<AtomicBool>,
) -> Result<StoreThreads> {
    let thread = spawn("store-writer", move || {
        let mut waiting = VecDeque::new();
        let pace = Arc::clone(&writer.pace);
        while gather(&mut queue, &mut waiting, || pace.now(), thread::park_timeout) {
            let end = pace.now() + MAX_GROUP_TIME;
            let group = iter::from_fn(|| begin_next(&mut waiting, || pace.now() < end));
            if !writer.commit(group.take(MAX_GROUP).inspect(|_| pace.job_started())) {
                cipher::reopen_if_broken(&mut writer.db, &renew);
            }
        }
        closing.store(true, Ordering::Relaxed);
        for thread in beside {
            if thread.join().is_err() {
                tracing::error!("a thread of the store panicked");
            }
        }
        let Writer { db, vitality, holes, has_stored, .. } = writer;
        if let Err(error) = db.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)")
            && has_stored
        {
            tracing::warn!(%error, "cannot checkpoint the write-ahead log; it will be recovered at the next start");
        }
        drop(db);
        drop(holes);
        drop(vitality);
    })?;
    Ok(StoreThreads(Some(thread)))
}

/// Collects write jobs in deadline order until the earliest deadline arrives or there are enough for a transaction.
/// `rest` is an interruptible sleep. Returns false once the queue is closed and empty.
fn gather(
    queue: &mut Receiver<Option<Write>>,
    waiting: &mut VecDeque<Write>,
    now: impl Fn() -> Duration,
    rest: impl Fn(Duration),
) -> bool {
    // Jobs left over from the previous transaction start without further delay.
    let is_late = !waiting.is_empty();
    let mut next = if is_late { queue.try_recv().ok() } else { queue.blocking_recv() };
    if !is_late && next.is_none() {
        return false;
    }
    loop {
        while let Some(write) = next {
            match write {
                Some(write) => waiting.push_back(write),
                None => queue.close(),
            }
            next = if waiting.len() < QUEUE { queue.try_recv().ok() } else { None };
        }
        waiting.make_contiguous().sort_by_key(|write| write.due);
        let left = waiting.front().map_or(Duration::ZERO, |write| write.due.saturating_sub(now()));
        if left.is_zero() || is_late || waiting.len() >= MAX_GROUP || queue.is_closed() {
            return true;
        }
        rest(left);
        next = queue.try_recv().ok();
    }
}

/// Returns the next job for the current transaction. Once its time limit is reached, deferrable jobs are postponed, so
/// that new urgent jobs need not wait long.
fn begin_next(waiting: &mut VecDeque<Write>, has_time: impl Fn() -> bool) -> Option<Write> {
    waiting.pop_front_if(|write| write.due.is_zero() || has_time())
}

/// Owns the store's threads. Dropping it, after the queue senders, waits for the database to close, because SQLCipher
/// frees its global state at process exit and would crash any thread still using it.
#[derive(Debug)]
pub(crate) struct StoreThreads(Option<JoinHandle<()>>);

impl StoreThreads {
    /// Wakes the writer thread.
    pub(crate) fn wake(&self) {
        if let Some(writer) = &self.0 {
            writer.thread().unpark();
        }
    }
}

impl Drop for StoreThreads {
    fn drop(&mut self) {
        self.wake();
        // A job may own the last store handle, and the writer thread cannot join itself.
        if let Some(writer) = self.0.take().filter(|writer| writer.thread().id() != thread::current().id())
            && writer.join().is_err()
        {
            tracing::error!("the store's writer thread panicked");
        }
    }
}

pub(crate) fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    Builder::new().name(name.into()).spawn(body).map_err(unavailable)
}

impl Writer {
    /// Runs the jobs in one transaction, commits it and then sends their results. Returns false if the transaction
    /// failed.
    fn commit(&mut self, jobs: impl Iterator<Item = Write>) -> bool {
        let Self { db, doctor, vitality, committed, pace, holes, mirror, has_stored } = self;
        let ledger = &WriteTx::new(db, doctor);
        let full = |error| cipher::detect_disk_full(error, db.path().unwrap_or_default().as_ref());
        let changes = db.total_changes();
        let mut fault = begin(db).err();
        let (mut answers, mut worked) = (Vec::new(), Vec::new());
        for Write { job, .. } in jobs {
            let done = job(fault.clone().map_or(Ok(ledger), Err));
            match done.fault {
                None => worked.extend(done.kind),
                Some(error) if fault.is_none() => {
                    let error = full(error);
                    let is_its_own = vitality.record_failure(done.kind, &error) && !db.is_autocommit();
                    fault = (!is_its_own).then_some(error);
                }
                Some(_) => {}
            }
            answers.push(done.answer);
        }
        let commit =
            || pace.measure(|| mirror.commit(db, ledger.frees_pages())).map_err(|error| full(error.into()));
        let outcome = fault.map_or_else(commit, Err);
        if outcome.is_ok() {
            *has_stored = true;
            committed.send_replace(());
        }
        match &outcome {
            Ok(()) if reserve::is_low(ledger.path()) => vitality.publish(StoreHealth::Full),
            // An empty commit does not touch the disk, so it is no evidence of its health.
            Ok(()) if db.total_changes() == changes && vitality.failing.is_empty() => {}
            Ok(()) => {
                vitality.failing.retain(|kind| !worked.contains(kind));
                vitality.publish(StoreHealth::Ok);
            }
            Err(error) => {
                if *has_stored {
                    tracing::error!(%error, jobs = answers.len(), "the transaction failed; none of its writes were stored");
                }
                vitality.publish(error.implied_health().unwrap_or(StoreHealth::Failing));
            }
        }
        for answer in answers {
            answer(outcome.clone());
        }
        if outcome.is_ok()
            && ledger.frees_pages()
            && let Err(error) = holes.punch(db)
        {
            tracing::warn!(%error, "cannot return free database pages to the file system");
        }
        outcome.is_ok()
    }
}

/// Begins a write transaction, first rolling back any that a failure left open.
fn begin(db: &Connection) -> Result<()> {
    if !db.is_autocommit() {
        db.execute_batch("ROLLBACK")?;
    }
    Ok(db.execute_batch("BEGIN IMMEDIATE")?)
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use tokio::sync::mpsc;

    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn due(due: Duration) -> Option<Write> {
        Some(Write { due, job: Box::new(|_| unreachable!("these tests never run the jobs")) })
    }

    /// Simulates grouping from 100 ms, with the deadlines in `waiting` and the (arrival, deadline) pairs in `coming`.
    /// Returns the group's size and start time.
    fn group(waiting: &[Duration], coming: &[(Duration, Duration)]) -> (usize, Duration) {
        let (sender, mut queue) = mpsc::channel(2 * MAX_GROUP);
        waiting.iter().for_each(|at| sender.try_send(due(*at)).ok().unwrap());
        let (now, coming) = (Cell::new(ms(100)), RefCell::new(coming.iter()));
        let rest = |longest| match coming.borrow_mut().next() {
            Some((at, next)) if *at < now.get() + longest => {
                now.set(*at);
                sender.try_send(due(*next)).ok().unwrap();
            }
            _ => now.set(now.get() + longest),
        };
        let mut group = VecDeque::new();
        assert!(gather(&mut queue, &mut group, || now.get(), rest));
        (group.len(), now.get())
    }

    #[test]
    fn deferrable_jobs_are_grouped_until_first_deadline() {
        assert_eq!(group(&[ms(350)], &[]), (1, ms(350)));
        assert_eq!(group(&[ms(350), ms(351)], &[(ms(200), ms(450)), (ms(400), ms(650))]), (3, ms(350)));
    }

    #[test]
    fn urgent_job_starts_the_group_immediately() {
        assert_eq!(group(&[ms(350), Duration::ZERO, ms(350)], &[]), (3, ms(100)));
        assert_eq!(group(&[ms(350)], &[(ms(101), Duration::ZERO), (ms(102), ms(352))]), (2, ms(101)));
    }

    #[test]
    fn full_group_starts_immediately() {
        assert_eq!(group(&[ms(350); MAX_GROUP + 1], &[]), (MAX_GROUP + 1, ms(100)));
        assert_eq!(
            group(&[ms(350); MAX_GROUP - 1], &[(ms(101), ms(351)), (ms(102), ms(352))]),
            (MAX_GROUP, ms(101))
        );
    }

    #[test]
    fn queued_jobs_start_immediately_on_close() {
        let (sender, mut queue) = mpsc::channel(2);
        sender.try_send(due(ms(350))).ok().unwrap();
        drop(sender);
        let mut gather = |group: &mut VecDeque<_>| {
            gather(&mut queue, group, || ms(100), |_| panic!("the writer must not sleep"))
        };
        assert!(gather(&mut VecDeque::new()));
        assert!(!gather(&mut VecDeque::new()), "the queue is closed and empty");
    }
    #[test]
    fn long_transaction_accepts_only_urgent_jobs() {
        let (sender, mut queue) = mpsc::channel(4);
        for at in [ms(350), Duration::ZERO, ms(360), Duration::ZERO] {
            sender.try_send(due(at)).ok().unwrap();
        }
        let mut waiting = VecDeque::new();
        assert!(gather(&mut queue, &mut waiting, || ms(100), |_| panic!("the writer must not sleep")));
        let begun = iter::from_fn(|| begin_next(&mut waiting, || false)).count();
        assert_eq!((begun, waiting.len()), (2, 2));
        sender.try_send(due(Duration::ZERO)).ok().unwrap();
        assert!(gather(&mut queue, &mut waiting, || ms(101), |_| panic!("the writer must not sleep")));
        let next = iter::from_fn(|| begin_next(&mut waiting, || true)).map(|write| write.due);
        assert_eq!(next.collect::<Vec<_>>(), [Duration::ZERO, ms(350), ms(360)]);
    }
}
