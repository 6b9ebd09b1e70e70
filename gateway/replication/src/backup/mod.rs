//! Automatic backup: runs the jobs and reports their status. `schedule` schedules them, `folder` copies the files and
//! the store's `copy` module copies the database. After the first run, each is an incremental backup.
//!
//! Each job has its own thread, so a hung disk blocks only the backup.

mod erased;
pub(crate) mod folder;
pub mod restore;
mod schedule;
pub mod shutdown;
#[cfg(test)]
mod tests;

use std::{
    path::{Path, PathBuf},
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, atomic::Ordering},
    thread,
    time::Duration,
};

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::rfc3339,
    journal::{BackupStep, JournalEvent},
    view::{BackupView, CopyProgress, RecoveryKeyView},
};
use gateway_store::{
    Store, StoreError,
    copy::{BackupOutcome, BackupRecord},
    recovery::RecoveryKey,
};
use gateway_ward::{Ward, elapsed_ms};
use host::{entropy::system_rng, exit::ExitError, lock};
use protocol::time::{Monotonic, UnixMillis};
use thiserror::Error;
use tokio::{
    sync::{Notify, oneshot, watch},
    time::MissedTickBehavior,
};

pub use self::folder::BackupFailure;
use self::{
    folder::{BackupDir, BackupLabel, CheckResult, Progress},
    schedule::Due,
};

/// Interval at which the backup schedule is polled.
const TICK: Duration = Duration::from_millis(250);
/// Minimum interval between reports of an intermittent backup failure.
const REPORT_INTERVAL: Duration = Duration::from_secs(3_600);
/// The backup disk is reported as unresponsive after this long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long shutdown waits for a running backup job.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a backup waits for each write to the gateway's own database.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The backup service of a running gateway.
#[derive(Debug)]
pub struct Backup {
    ward: Arc<Ward>,
    store: Store,
    data_dir: PathBuf,
    wake: Notify,
    /// Signals a change of backup directory, so that a job stuck on the old one is abandoned.
    moved: Notify,
    /// Number of the last backup request that finished, successfully or not.
    answered: watch::Sender<u64>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    record: BackupRecord,
    bytes: Option<u64>,
    is_on_same_disk: bool,
    trouble: Option<BackupFailure>,
    /// When a backup failure was last reported.
    reported_at: Option<Monotonic>,
    /// Whether a failure has been reported with no recovery reported since.
    was_reported: bool,
    /// Time of the first urgent change that has not been backed up.
    changed: Option<Monotonic>,
    tried: Option<Monotonic>,
    asked: u64,
    check: Option<CheckResult>,
    job: Option<Job>,
    /// Ids of erased patients whose data is still in the backup.
    erased: Vec<String>,
}

/// A running backup job.
#[derive(Debug)]
struct Job {
    progress: Arc<Progress>,
    /// The byte count and time at which the job last made progress.
    moved: (u64, Monotonic),
}

/// The reason a backup operation failed.
#[derive(Debug, Error)]
pub enum BackupError {
    /// The backup directory cannot be used.
    #[error(transparent)]
    Trouble(#[from] BackupFailure),
    /// The gateway's own database failed.
    #[error("not done: {0}")]
    Store(#[from] StoreError),
    /// No backup directory is configured.
    #[error("no backup is set up; choose a directory on another disk: gateway backup DIR")]
    NotSetUp,
    /// The recovery key was deleted from the gateway after it was shown.
    #[error(
        "the recovery key was shown before and is no longer stored on this gateway. If it is lost, create a new one: gateway recovery-key --new"
    )]
    KeyForgotten,
}

impl BackupError {
    /// The machine-readable error code.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        self.kind().as_str()
    }

    const fn kind(&self) -> ErrorCode {
        match self {
            Self::Trouble(_) => ErrorCode::BackupFolder,
            Self::Store(_) => ErrorCode::Storage,
            Self::NotSetUp => ErrorCode::NoBackup,
            Self::KeyForgotten => ErrorCode::KeyForgotten,
        }
    }
}

impl From<BackupError> for ExitError {
    fn from(error: BackupError) -> Self {
        error.kind().error(error.to_string())
    }
}

impl Backup {
    /// Loads the backup settings, generating a recovery key on first use.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn open(ward: Arc<Ward>, data_dir: &Path) -> Result<Arc<Self>, StoreError> {
        let store = ward.store().clone();
        let made = store.write(|ledger| {
            if let Some(record) = ledger.backup()? {
                return Ok(record);
            }
            let key = RecoveryKey::generate(&mut system_rng());
            let record = BackupRecord {
                copy_key: key.copy_key(),
                key_made: UnixMillis(0),
                recovery: Some(key.secret().duplicate()),
                folder: None,
                copied: None,
                lacks_until: None,
                checked: None,
                found: None,
            };
            ledger.save_backup(&record)?;
            Ok(record)
        });
        let state = State {
            record: made.await?,
            bytes: None,
            is_on_same_disk: false,
            trouble: None,
            reported_at: None,
            was_reported: false,
            changed: None,
            tried: None,
            asked: 0,
            check: None,
            job: None,
            erased: erased::in_backup(&store).await?.1,
        };
        Ok(Arc::new(Self {
            ward,
            store,
            data_dir: data_dir.to_owned(),
            wake: Notify::new(),
            moved: Notify::new(),
            answered: watch::Sender::new(0),
            state: Mutex::new(state),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Runs scheduled backups and checks until it is cancelled.
    pub async fn run(&self) {
        let mut urgent = self.ward.watch_urgent_changes();
        let mut damaged = self.store.damaged_files().watch();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Ok(()) = urgent.changed() => self.mark_changed(),
                // A backup run also repairs the gateway's sample files.
                Ok(()) = damaged.changed() => self.mark_changed(),
                () = self.wake.notified() => {}
                _ = tick.tick() => {}
            }
            self.do_due().await;
        }
    }

    fn mark_changed(&self) {
        let now = self.ward.now().mono;
        self.state().changed.get_or_insert(now);
    }

    /// Runs one backup task if any is due.
    async fn do_due(&self) {
        let due = self.state().due(self.ward.now(), self.ward.identity().gateway, *self.answered.borrow());
        match due {
            Some(Due::Copy) => self.copy().await,
            Some(Due::Check) => self.check().await,
            None => {}
        }
    }

    async fn copy(&self) {
        let now = self.ward.now();
        let asked = {
            let mut state = self.state();
            (state.changed, state.tried) = (None, Some(now.mono));
            state.asked
        };
        // Alarms are published before they are stored. If storing fails or stalls, the rest is still copied. The write
        // has its own task, because cancelling it would store its batch twice.
        let ward = Arc::clone(&self.ward);
        let writing = tokio::spawn(async move { ward.write_journal().await });
        if tokio::time::timeout(WRITE_TIMEOUT, writing).await.is_err() {
            self.mark_changed();
        }
        let erased = self.load_erased().await;
        let copied = self.job(move |folder| {
            let brought = folder.copy(false, now.wall)?;
            Ok((brought, folder.database_bytes(), folder.is_on_same_disk()))
        });
        match copied.await {
            // The backup directory changed during the run. The new directory gets its own run.
            Err(BackupFailure::Stopped) => return,
            Err(error) => self.report_failure(error),
            Ok((BackupOutcome { lacks_until, bytes, .. }, database, is_on_same_disk)) => {
                let was_reported = {
                    let mut state = self.state();
                    state.bytes = Some(bytes.saturating_add(database));
                    (state.is_on_same_disk, state.trouble) = (is_on_same_disk, None);
                    (state.record.copied, state.record.lacks_until) = (Some(now.wall), lacks_until);
                    std::mem::take(&mut state.was_reported)
                };
                if was_reported {
                    self.record_event(BackupStep::Works {});
                }
                self.save_status(move |record| {
                    (record.copied, record.lacks_until) = (Some(now.wall), lacks_until);
                })
                .await;
                // After a timeout, the next run confirms them.
                tokio::time::timeout(WRITE_TIMEOUT, self.confirm_erasures(erased)).await.ok();
            }
        }
        self.answered.send_replace(asked);
    }

    async fn check(&self) {
        let (now, found) = (self.ward.now().wall, self.state().check);
        let (found, is_over) = match self.job(move |folder| folder.check(found, now)).await {
            Err(BackupFailure::Stopped) => return,
            Err(error) => {
                self.state().check = None;
                return self.report_failure(error);
            }
            Ok(found) => found,
        };
        if !is_over {
            self.state().check = Some(found);
            // Continue the check immediately, unless a backup run is due first.
            self.wake.notify_one();
            return;
        }
        let text = found.describe();
        {
            let mut state = self.state();
            state.check = None;
            (state.record.checked, state.record.found) = (Some(now), text.clone());
        }
        if let Some(found) = text.clone() {
            self.record_event(BackupStep::Damaged { found });
        }
        self.save_status(move |record| (record.checked, record.found) = (Some(now), text)).await;
    }

    /// Runs a job on its own thread until it finishes or the backup directory changes.
    async fn job<T: Send + 'static>(
        &self,
        job: impl FnOnce(&BackupDir) -> Result<T, BackupFailure> + Send + 'static,
    ) -> Result<T, BackupFailure> {
        let place = self.state().record.folder.clone();
        let folder = self.folder(place.as_ref().ok_or(BackupFailure::Stopped)?.as_ref()).await?;
        let progress = Arc::clone(&folder.progress);
        self.state().job = Some(Job { progress: Arc::clone(&progress), moved: (0, self.ward.now().mono) });
        let mut running = pin!(run_detached(move || job(&folder)));
        let mut done = None;
        let outcome = loop {
            let moved = self.moved.notified();
            if self.state().record.folder != place {
                progress.stop.store(true, Ordering::Relaxed);
                break Err(BackupFailure::Stopped);
            }
            if let Some(done) = done {
                break done;
            }
            tokio::select! {
                outcome = &mut running => done = Some(outcome),
                () = moved => {}
            }
        };
        self.state().job = None;
        outcome
    }

    async fn folder(&self, place: &Path) -> Result<BackupDir, BackupFailure> {
        let identity = self.ward.identity();
        let label = BackupLabel {
            doctor: identity.doctor.to_string(),
            gateway: identity.gateway.to_string(),
            life: self.store.read(|view| view.life()).await?,
            key_made: self.state().record.key_made.0,
        };
        Ok(BackupDir {
            path: BackupDir::path_in(place, &label.doctor),
            label,
            store: self.store.clone(),
            ward: Arc::clone(&self.ward),
            data_dir: self.data_dir.clone(),
            key: self.state().record.copy_key.duplicate(),
            progress: Arc::default(),
        })
    }

    fn report_failure(&self, error: BackupFailure) {
        let now = self.ward.now().mono;
        let reason = error.to_string();
        let mut state = self.state();
        state.trouble = Some(error);
        if !state.was_reported
            && state.reported_at.is_none_or(|reported_at| now.since(reported_at) >= REPORT_INTERVAL)
        {
            (state.reported_at, state.was_reported) = (Some(now), true);
            drop(state);
            self.record_event(BackupStep::Fails { reason });
        }
    }

    fn record_event(&self, step: BackupStep) {
        self.ward.log_event(JournalEvent::Backup { step });
    }

    /// Saves the backup status for the next start. A failed write is only logged, so that backups continue.
    async fn save_status(&self, change: impl FnOnce(&mut BackupRecord) + Send + 'static) {
        match tokio::time::timeout(WRITE_TIMEOUT, self.change(change, None)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "cannot save the backup status"),
            Err(_) => tracing::warn!("saving the backup status timed out"),
        }
    }

    async fn change(
        &self,
        change: impl FnOnce(&mut BackupRecord) + Send + 'static,
        backup_step: Option<BackupStep>,
    ) -> Result<(), StoreError> {
        let now = self.ward.now().wall;
        let event = backup_step.map(|step| JournalEvent::Backup { step });
        let noted = event.clone();
        let changed = self.store.write(move |ledger| {
            let mut record = ledger
                .backup()?
                .ok_or_else(|| StoreError::Damaged("the backup settings are missing".into()))?;
            change(&mut record);
            ledger.save_backup(&record)?;
            noted.map_or(Ok(()), |journal_event| ledger.note(&journal_event, now))?;
            Ok(record)
        });
        let record = changed.await?;
        {
            let mut state = self.state();
            if state.record.folder != record.folder {
                (state.trouble, state.check, state.bytes, state.tried) = (None, None, None, None);
                self.moved.notify_waiters();
            }
            state.record = record;
        }
        if let Some(event) = event {
            self.ward.publish(event);
        }
        Ok(())
    }

    /// Sets the backup directory and requests a first run. Returns the request number for [`Self::wait`].
    ///
    /// # Errors
    /// [`BackupFailure`] if the directory is unsuitable.
    pub async fn set_up(&self, place: PathBuf, by: &Actor) -> Result<u64, BackupError> {
        let own = BackupDir::path_in(&place, self.ward.identity().doctor.as_str());
        // Accept the `vitalward-ID` backup directory itself as well as its parent.
        let place = match (place.file_name() == own.file_name(), place.parent()) {
            (true, Some(parent)) => parent.to_owned(),
            _ => place,
        };
        let name = place.to_str().filter(|_| place.is_absolute());
        let name = name.ok_or_else(|| BackupFailure::NoFolder(place.display().to_string()))?.to_owned();
        let folder = self.folder(&place).await?;
        run_detached(move || folder.set_up()).await?;
        let (kept, by) = (name.clone(), by.clone());
        let is_new = self.state().record.folder.as_ref() != Some(&name);
        let step = is_new.then_some(BackupStep::SetUp { folder: name, by });
        let change = move |record: &mut BackupRecord| {
            if is_new {
                (record.copied, record.lacks_until, record.checked, record.found) = (None, None, None, None);
            }
            record.folder = Some(kept);
        };
        self.change(change, step).await?;
        self.ask()
    }

    /// Requests an immediate backup. Returns the request number for [`Self::wait`].
    ///
    /// # Errors
    /// [`BackupError::NotSetUp`].
    pub fn ask(&self) -> Result<u64, BackupError> {
        let mut state = self.state();
        state.record.folder.as_ref().ok_or(BackupError::NotSetUp)?;
        state.asked += 1;
        self.wake.notify_one();
        Ok(state.asked)
    }

    /// Waits up to `wait` for a backup request to finish, then returns the backup status.
    pub async fn wait(&self, copy: u64, wait: Duration) -> BackupView {
        let mut answered = self.answered.subscribe();
        tokio::time::timeout(wait, answered.wait_for(|answered| *answered >= copy)).await.ok();
        self.view()
    }

    /// Returns the recovery key if it is still stored. With `new`, generates another, which rebuilds the backup
    /// database.
    ///
    /// # Errors
    /// [`BackupError::KeyForgotten`].
    pub async fn recovery_key(&self, new: bool, by: &Actor) -> Result<RecoveryKeyView, BackupError> {
        let by = by.clone();
        let key = if new {
            let key = RecoveryKey::generate(&mut system_rng());
            let (copy_key, secret) = (key.copy_key(), key.secret().duplicate());
            let now = self.ward.now().wall;
            let change = move |record: &mut BackupRecord| {
                (record.copy_key, record.recovery) = (copy_key, Some(secret));
                record.key_made = now.max(UnixMillis(record.key_made.0 + 1));
            };
            self.change(change, Some(BackupStep::KeyMade { by })).await?;
            self.mark_changed();
            key
        } else {
            let kept = self.state().record.recovery.as_ref().map(|secret| secret.duplicate());
            let key = RecoveryKey::from_secret(kept.ok_or(BackupError::KeyForgotten)?);
            self.change(|_| (), Some(BackupStep::KeyShown { by })).await?;
            key
        };
        let words = key.words().to_string();
        Ok(RecoveryKeyView { qr: words.to_uppercase(), words })
    }

    /// Deletes the stored recovery key once the administrator has a copy.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn forget_recovery_key(&self) -> Result<(), BackupError> {
        Ok(self.change(|record| record.recovery = None, None).await?)
    }

    /// Returns the backup status.
    #[must_use]
    pub fn view(&self) -> BackupView {
        let now = self.ward.now();
        let mut state = self.state();
        let copying = state.job.as_mut().map(|job| {
            let [done, all] =
                [&job.progress.done, &job.progress.all].map(|bytes| bytes.load(Ordering::Relaxed));
            if job.moved.0 != done {
                job.moved = (done, now.mono);
            }
            CopyProgress { done, all, silent_ms: elapsed_ms(now.mono, job.moved.1) }
        });
        let State { record, bytes, is_on_same_disk, trouble, .. } = &*state;
        let hangs =
            copying.as_ref().is_some_and(|copying| Duration::from_millis(copying.silent_ms) >= STALL_TIMEOUT);
        let hangs = hangs.then(|| "the backup disk is not responding".to_owned());
        BackupView {
            folder: record.folder.clone(),
            last: record.copied.map(rfc3339),
            age_ms: record.copied.map(|copied| now.wall.0.saturating_sub(copied.0)),
            lacks_samples_until: record.lacks_until.map(rfc3339),
            bytes: *bytes,
            same_disk: *is_on_same_disk,
            trouble: hangs.or_else(|| trouble.as_ref().map(ToString::to_string)),
            checked: record.checked.map(rfc3339),
            found: record.found.clone(),
            recovery_key_waits: record.recovery.is_some(),
            erased_patients: state.erased.clone(),
            copying,
            copies: *self.answered.borrow(),
        }
    }

    /// Cancels the running backup job, waiting only briefly in case the disk hangs.
    pub async fn stop(&self) {
        let job = self.state().job.take();
        let Some(Job { progress, .. }) = job else { return };
        progress.stop.store(true, Ordering::Relaxed);
        let over = async {
            while Arc::strong_count(&progress) > 1 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, over).await.is_err() {
            tracing::warn!("the backup disk is not responding; the previous backup is unchanged");
        }
    }
}

/// Runs a job on a detached thread. On the runtime's blocking pool, a hung job would block shutdown.
async fn run_detached<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, BackupFailure> + Send + 'static,
) -> Result<T, BackupFailure> {
    let (sender, answer) = oneshot::channel();
    // The caller may have stopped waiting for the result.
    thread::Builder::new().name("backup".into()).spawn(move || drop(sender.send(job())))?;
    answer.await.unwrap_or_else(|_| Err(BackupFailure::Disk("a backup job panicked".into())))
}
