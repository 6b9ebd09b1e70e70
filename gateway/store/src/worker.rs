//! The threads that own the connections. The writer is where durability is decided: it gathers the jobs that
//! wait into one transaction, and answers none before the commit. It knows no table.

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
    QUEUE, ReadTx, Result, StoreError, WriteTx, check, check::Integrity, cipher, error::unavailable,
    holes::Holes, mirror::Mirror, pace::Pace, reserve,
};

/// Most jobs in one transaction: what a fast disk syncs at once, and the longest that the first of them waits.
pub(crate) const GROUP: usize = 256;
/// How long a transaction takes in samples. One device that comes back after an hour sends as many as hundreds do in a second.
const LONGEST: Duration = Duration::from_millis(50);

/// A job for the writer.
pub(crate) struct Write {
    /// When it has to begin, by the clock of `Pace`; until then others may join its transaction.
    pub(crate) due: Duration,
    pub(crate) job: Job,
}

/// It is given the ledger, or the reason why its transaction is lost already.
type Job = Box<dyn FnOnce(Result<&WriteTx<'_>>) -> Done + Send>;

/// A job for the reader.
pub(crate) type Read = Box<dyn FnOnce(&ReadTx<'_>) + Send>;

/// What a job does, and for which device if it is about samples.
type Kind = (TypeId, Option<DeviceId>);

/// A job that has run and waits for the commit.
pub(crate) struct Done {
    /// `None` if it had no chance.
    pub(crate) kind: Option<Kind>,
    /// A failure of the storage.
    pub(crate) fault: Option<StoreError>,
    /// Tells the caller, once it is known how the commit went.
    pub(crate) answer: Box<dyn FnOnce(Result<()>)>,
}

/// What the writes say about the storage.
pub(crate) struct Vitality {
    health: Sender<StoreHealth>,
    integrity: Sender<Integrity>,
    /// What met damage when it was last tried, though others may work: a part of the database.
    failing: BTreeSet<Kind>,
}

impl Vitality {
    pub(crate) const fn new(health: Sender<StoreHealth>, integrity: Sender<Integrity>) -> Self {
        Self { health, integrity, failing: BTreeSet::new() }
    }

    /// A job failed by itself; whether the others of its group can still be stored.
    fn fails(&mut self, kind: Option<Kind>, error: &StoreError) -> bool {
        let StoreError::Corrupt(found) = error else { return false };
        self.failing.extend(kind);
        check::note(&self.integrity, Integrity::Damaged(found.clone()));
        true
    }

    fn publish(&self, now: StoreHealth) {
        let now = if now == StoreHealth::Ok && !self.failing.is_empty() { StoreHealth::Failing } else { now };
        self.health.send_if_modified(|was| std::mem::replace(was, now) != now);
    }
}

/// Starts a reader's thread. It ends when its queue gives `None` or every handle is gone.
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
            cipher::renew_if_lost(&mut db, &open);
        }
    })
}

/// What the writer's thread owns.
pub(crate) struct Writer {
    pub(crate) db: Connection,
    pub(crate) doctor: DoctorId,
    pub(crate) vitality: Vitality,
    pub(crate) committed: Sender<()>,
    pub(crate) pace: Arc<Pace>,
    pub(crate) holes: Holes,
    pub(crate) mirror: Arc<Mirror>,
    /// Until it has, a failure is that of the start, which says so itself: the log would only bury that sentence.
    pub(crate) has_stored: bool,
}

/// Starts the writer's thread. It ends like the readers', after it has done what waited, and closes the database
/// when the threads `beside` it have let go of it.
pub(crate) fn write(
    mut writer: Writer,
    renew: impl Fn() -> Result<Connection> + Send + 'static,
    mut queue: Receiver<Option<Write>>,
    beside: Vec<JoinHandle<()>>,
    closing: Arc<AtomicBool>,
) -> Result<Running> {
    let thread = spawn("store-writer", move || {
        let mut waiting = VecDeque::new();
        let pace = Arc::clone(&writer.pace);
        while gather(&mut queue, &mut waiting, || pace.now(), thread::park_timeout) {
            let end = pace.now() + LONGEST;
            let group = iter::from_fn(|| begin_next(&mut waiting, || pace.now() < end));
            if !writer.commit(group.take(GROUP).inspect(|_| pace.begin())) {
                cipher::renew_if_lost(&mut writer.db, &renew);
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
            tracing::warn!(%error, "the log could not be moved into the database; the next start does it");
        }
        drop(db);
        drop(holes);
        drop(vitality);
    })?;
    Ok(Running(Some(thread)))
}

/// Takes in the jobs that come, the first that is due in front, until that one is due or a group is full. `rest` ends early when such
/// a job comes. False if there are none and no more will come.
fn gather(
    queue: &mut Receiver<Option<Write>>,
    waiting: &mut VecDeque<Write>,
    now: impl Fn() -> Duration,
    rest: impl Fn(Duration),
) -> bool {
    // What the last transaction had no time for.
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
        if left.is_zero() || is_late || waiting.len() >= GROUP || queue.is_closed() {
            return true;
        }
        rest(left);
        next = queue.try_recv().ok();
    }
}

/// The next job of a transaction. Those that had time are left for the next one when this one has taken long: what comes meanwhile waits
/// for its end.
fn begin_next(waiting: &mut VecDeque<Write>, has_time: impl Fn() -> bool) -> Option<Write> {
    waiting.pop_front_if(|write| write.due.is_zero() || has_time())
}

/// The threads, for as long as any handle lives. Dropping it, after the handle's ends of the queues, waits until the
/// database is closed: SQLCipher takes its tables down when the process exits, and crashes whoever still uses them.
#[derive(Debug)]
pub(crate) struct Running(Option<JoinHandle<()>>);

impl Running {
    /// Ends the writer's rest.
    pub(crate) fn wake(&self) {
        if let Some(writer) = &self.0 {
            writer.thread().unpark();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.wake();
        // A job may own the last handle; its own thread cannot wait for itself.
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
    /// Runs the jobs in one transaction, commits it, and then answers them. False if nothing of it is stored.
    fn commit(&mut self, jobs: impl Iterator<Item = Write>) -> bool {
        let Self { db, doctor, vitality, committed, pace, holes, mirror, has_stored } = self;
        let ledger = &WriteTx::new(db, doctor);
        let full = |error| cipher::told_full(error, db.path().unwrap_or_default().as_ref());
        let changes = db.total_changes();
        let mut fault = begin(db).err();
        let (mut answers, mut worked) = (Vec::new(), Vec::new());
        for Write { job, .. } in jobs {
            let done = job(fault.clone().map_or(Ok(ledger), Err));
            match done.fault {
                None => worked.extend(done.kind),
                Some(error) if fault.is_none() => {
                    let error = full(error);
                    let is_its_own = vitality.fails(done.kind, &error) && !db.is_autocommit();
                    fault = Some(error).filter(|_| !is_its_own);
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
            Ok(()) if reserve::is_short(ledger.path()) => vitality.publish(StoreHealth::Full),
            // A commit that changed nothing did not ask the disk.
            Ok(()) if db.total_changes() == changes && vitality.failing.is_empty() => {}
            Ok(()) => {
                vitality.failing.retain(|kind| !worked.contains(kind));
                vitality.publish(StoreHealth::Ok);
            }
            Err(error) => {
                if *has_stored {
                    tracing::error!(%error, jobs = answers.len(), "nothing of this group is stored");
                }
                vitality.publish(error.reveals().unwrap_or(StoreHealth::Failing));
            }
        }
        for answer in answers {
            answer(outcome.clone());
        }
        if outcome.is_ok()
            && ledger.frees_pages()
            && let Err(error) = holes.make(db)
        {
            tracing::warn!(%error, "free pages of the database stay on the disk");
        }
        outcome.is_ok()
    }
}

/// Opens the transaction, after whatever a failed one left open.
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
        Some(Write { due, job: Box::new(|_| unreachable!("nothing is carried out here")) })
    }

    /// Gathers the next group out of jobs that wait at 100 ms and others that come while the writer rests, each at its time; how many
    /// share the transaction, and when it begins.
    fn group(waiting: &[Duration], coming: &[(Duration, Duration)]) -> (usize, Duration) {
        let (sender, mut queue) = mpsc::channel(2 * GROUP);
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
    fn jobs_that_have_time_gather_until_the_first_of_them_is_due() {
        assert_eq!(group(&[ms(350)], &[]), (1, ms(350)));
        assert_eq!(group(&[ms(350), ms(351)], &[(ms(200), ms(450)), (ms(400), ms(650))]), (3, ms(350)));
    }

    #[test]
    fn one_that_has_none_takes_them_along_at_once() {
        assert_eq!(group(&[ms(350), Duration::ZERO, ms(350)], &[]), (3, ms(100)));
        assert_eq!(group(&[ms(350)], &[(ms(101), Duration::ZERO), (ms(102), ms(352))]), (2, ms(101)));
    }

    #[test]
    fn a_full_group_rests_for_nothing() {
        assert_eq!(group(&[ms(350); GROUP + 1], &[]), (GROUP + 1, ms(100)));
        assert_eq!(group(&[ms(350); GROUP - 1], &[(ms(101), ms(351)), (ms(102), ms(352))]), (GROUP, ms(101)));
    }

    #[test]
    fn what_is_left_when_the_store_closes_rests_for_nothing() {
        let (sender, mut queue) = mpsc::channel(2);
        sender.try_send(due(ms(350))).ok().unwrap();
        drop(sender);
        let mut gather =
            |group: &mut VecDeque<_>| gather(&mut queue, group, || ms(100), |_| panic!("it rests"));
        assert!(gather(&mut VecDeque::new()));
        assert!(!gather(&mut VecDeque::new()), "nothing more comes");
    }
    #[test]
    fn a_transaction_that_takes_long_begins_what_is_urgent_and_no_more_samples() {
        let (sender, mut queue) = mpsc::channel(4);
        for at in [ms(350), Duration::ZERO, ms(360), Duration::ZERO] {
            sender.try_send(due(at)).ok().unwrap();
        }
        let mut waiting = VecDeque::new();
        assert!(gather(&mut queue, &mut waiting, || ms(100), |_| panic!("it rests")));
        let begun = iter::from_fn(|| begin_next(&mut waiting, || false)).count();
        assert_eq!((begun, waiting.len()), (2, 2));
        sender.try_send(due(Duration::ZERO)).ok().unwrap();
        assert!(gather(&mut queue, &mut waiting, || ms(101), |_| panic!("it rests")));
        let next = iter::from_fn(|| begin_next(&mut waiting, || true)).map(|write| write.due);
        assert_eq!(next.collect::<Vec<_>>(), [Duration::ZERO, ms(350), ms(360)]);
    }
}
