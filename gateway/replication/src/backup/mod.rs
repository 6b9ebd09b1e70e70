//! The backup that nobody has to think of: how it stands, and what people are told. When something is copied is `due`, how is
//! `folder`, and for the database `copy`.
//!
//! Each job runs on a thread of its own, so a disk that hangs holds up nothing but the backup.

mod due;
mod erased;
mod folder;
pub mod restore;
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
    copy::{BackupRecord, Brought},
    recovery::RecoveryKey,
};
use gateway_ward::{Ward, elapsed_ms};
use host::{entropy::system_rng, exit::Stop, lock};
use protocol::time::{Monotonic, UnixMillis};
use thiserror::Error;
use tokio::{
    sync::{Notify, broadcast::error::RecvError, oneshot, watch},
    time::MissedTickBehavior,
};

pub use self::folder::Trouble;
use self::{
    due::Due,
    folder::{Folder, Found, Progress, Whose},
};

/// How often it is looked whether something is due.
const TICK: Duration = Duration::from_millis(250);
/// Trouble that comes and goes is told so often at most.
const TOLD: Duration = Duration::from_secs(3_600);
/// A disk that does nothing for so long is said not to answer.
const SILENCE: Duration = Duration::from_secs(60);
/// How long the gateway's end waits for a job.
const FAREWELL: Duration = Duration::from_secs(2);

/// The backup of a gateway that runs.
#[derive(Debug)]
pub struct Backup {
    ward: Arc<Ward>,
    store: Store,
    data_dir: PathBuf,
    wake: Notify,
    /// Another folder was chosen: a job that hangs on the one before is left alone.
    moved: Notify,
    /// The number of the last copy that was asked for and made, or tried.
    answered: watch::Sender<u64>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    record: BackupRecord,
    bytes: Option<u64>,
    is_on_same_disk: bool,
    trouble: Option<Trouble>,
    /// When trouble was last told.
    told: Option<Monotonic>,
    /// Whether people were told of trouble, and not yet that it is over.
    was_told: bool,
    /// Something has changed since that must be copied soon.
    changed: Option<Monotonic>,
    tried: Option<Monotonic>,
    asked: u64,
    check: Option<Found>,
    job: Option<Job>,
    /// Patients who were erased, and are still in the copy.
    erased: Vec<String>,
}

/// A job that runs.
#[derive(Debug)]
struct Job {
    progress: Arc<Progress>,
    /// How far it was when it was last seen to move.
    moved: (u64, Monotonic),
}

/// Why something about the backup was not done.
#[derive(Debug, Error)]
pub enum BackupError {
    /// Where it should lie.
    #[error(transparent)]
    Trouble(#[from] Trouble),
    /// The gateway's own database.
    #[error("not done: {0}")]
    Store(#[from] StoreError),
    /// Nothing is copied anywhere.
    #[error("no backup is set up; choose a folder on another disk: gateway backup DIR")]
    NotSetUp,
    /// It was shown before.
    #[error(
        "the recovery key was shown before, and this gateway has forgotten it. If nobody has it, make another one: gateway recovery-key --new"
    )]
    KeyForgotten,
}

impl BackupError {
    /// The cause in a word, for programs.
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

impl From<BackupError> for Stop {
    fn from(error: BackupError) -> Self {
        error.kind().error(error.to_string())
    }
}

impl Backup {
    /// The backup as it was set up; a gateway that never had one gets its recovery key here.
    ///
    /// # Errors
    /// The store's.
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
            told: None,
            was_told: false,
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

    /// Does what is due, whenever it is; never returns.
    pub async fn run(&self) {
        let mut happenings = self.ward.happenings();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                happened = happenings.recv() => match happened {
                    Ok(happened) if !happened.needs_backup_now() => {}
                    // Some of those that were missed may have mattered.
                    Ok(_) | Err(RecvError::Lagged(_)) => self.has_changed(),
                    Err(RecvError::Closed) => return,
                },
                () = self.wake.notified() => {}
                _ = tick.tick() => {}
            }
            self.do_due().await;
        }
    }

    fn has_changed(&self) {
        let now = self.ward.now().mono;
        self.state().changed.get_or_insert(now);
    }

    /// Does one thing that is due now, if there is any.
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
        let erased = self.learn_erased().await;
        let copied = self.job(move |folder| {
            let brought = folder.copy(false, now.wall)?;
            Ok((brought, folder.database_bytes(), folder.is_on_same_disk()))
        });
        match copied.await {
            // Another folder was chosen meanwhile, which is due by itself.
            Err(Trouble::Stopped) => return,
            Err(trouble) => self.fails(trouble),
            Ok((Brought { lacks_until, bytes, .. }, database, is_on_same_disk)) => {
                let was_told = {
                    let mut state = self.state();
                    state.bytes = Some(bytes.saturating_add(database));
                    (state.is_on_same_disk, state.trouble) = (is_on_same_disk, None);
                    (state.record.copied, state.record.lacks_until) = (Some(now.wall), lacks_until);
                    std::mem::take(&mut state.was_told)
                };
                if was_told {
                    self.tell(BackupStep::Works {});
                }
                self.keep(move |record| (record.copied, record.lacks_until) = (Some(now.wall), lacks_until))
                    .await;
                self.has_erased(erased).await;
            }
        }
        self.answered.send_replace(asked);
    }

    async fn check(&self) {
        let (now, found) = (self.ward.now().wall, self.state().check);
        let (found, is_over) = match self.job(move |folder| folder.check(found, now)).await {
            Err(Trouble::Stopped) => return,
            Err(trouble) => {
                self.state().check = None;
                return self.fails(trouble);
            }
            Ok(found) => found,
        };
        if !is_over {
            self.state().check = Some(found);
            // On with it, unless there is something to copy.
            self.wake.notify_one();
            return;
        }
        let said = found.sentence();
        {
            let mut state = self.state();
            state.check = None;
            (state.record.checked, state.record.found) = (Some(now), said.clone());
        }
        if let Some(found) = said.clone() {
            self.tell(BackupStep::Damaged { found });
        }
        self.keep(move |record| (record.checked, record.found) = (Some(now), said)).await;
    }

    /// Runs a job on a thread of its own, until it is done or another folder is chosen.
    async fn job<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Folder) -> Result<T, Trouble> + Send + 'static,
    ) -> Result<T, Trouble> {
        let place = self.state().record.folder.clone();
        let folder = self.folder(place.as_ref().ok_or(Trouble::Stopped)?.as_ref()).await?;
        let progress = Arc::clone(&folder.progress);
        self.state().job = Some(Job { progress: Arc::clone(&progress), moved: (0, self.ward.now().mono) });
        let mut running = pin!(apart(move || job(&folder)));
        let mut done = None;
        let outcome = loop {
            let moved = self.moved.notified();
            if self.state().record.folder != place {
                progress.stop.store(true, Ordering::Relaxed);
                break Err(Trouble::Stopped);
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

    async fn folder(&self, place: &Path) -> Result<Folder, Trouble> {
        let identity = self.ward.identity();
        let whose = Whose {
            doctor: identity.doctor.to_string(),
            gateway: identity.gateway.to_string(),
            life: self.store.read(|view| view.life()).await?,
            key_made: self.state().record.key_made.0,
        };
        Ok(Folder {
            path: Folder::in_place(place, &whose.doctor),
            whose,
            store: self.store.clone(),
            data_dir: self.data_dir.clone(),
            key: self.state().record.copy_key.duplicate(),
            progress: Arc::default(),
        })
    }

    fn fails(&self, trouble: Trouble) {
        let now = self.ward.now().mono;
        let reason = trouble.to_string();
        let mut state = self.state();
        state.trouble = Some(trouble);
        if !state.was_told && state.told.is_none_or(|told| now.since(told) >= TOLD) {
            (state.told, state.was_told) = (Some(now), true);
            drop(state);
            self.tell(BackupStep::Fails { reason });
        }
    }

    fn tell(&self, step: BackupStep) {
        self.ward.happened(JournalEvent::Backup { step });
    }

    /// Keeps how the backup stands for the next start. A disk that does not take it keeps nothing from being copied.
    async fn keep(&self, change: impl FnOnce(&mut BackupRecord) + Send + 'static) {
        if let Err(error) = self.change(change, None).await {
            tracing::warn!(%error, "how the backup stands could not be kept");
        }
    }

    async fn change(
        &self,
        change: impl FnOnce(&mut BackupRecord) + Send + 'static,
        told: Option<BackupStep>,
    ) -> Result<(), StoreError> {
        let now = self.ward.now().wall;
        let told = told.map(|step| JournalEvent::Backup { step });
        let noted = told.clone();
        let changed = self.store.write(move |ledger| {
            let mut record = ledger.backup()?.ok_or_else(|| StoreError::Damaged("no backup".into()))?;
            change(&mut record);
            ledger.save_backup(&record)?;
            noted.map_or(Ok(()), |happening| ledger.note(&happening, now))?;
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
        if let Some(told) = told {
            self.ward.publish(told);
        }
        Ok(())
    }

    /// Keeps copies in this folder from now on. Gives the number of the first copy, for [`Self::wait`].
    ///
    /// # Errors
    /// [`Trouble`] if it is no place for them.
    pub async fn set_up(&self, place: PathBuf, by: &Actor) -> Result<u64, BackupError> {
        let own = Folder::in_place(&place, self.ward.identity().doctor.as_str());
        // The folder in it may have been named.
        let place = match (place.file_name() == own.file_name(), place.parent()) {
            (true, Some(parent)) => parent.to_owned(),
            _ => place,
        };
        let name = place.to_str().filter(|_| place.is_absolute());
        let name = name.ok_or_else(|| Trouble::NoFolder(place.display().to_string()))?.to_owned();
        let folder = self.folder(&place).await?;
        apart(move || folder.set_up()).await?;
        let (kept, by) = (name.clone(), by.clone());
        let is_new = self.state().record.folder.as_ref() != Some(&name);
        let told = is_new.then_some(BackupStep::SetUp { folder: name, by });
        let change = move |record: &mut BackupRecord| {
            if is_new {
                (record.copied, record.lacks_until, record.checked, record.found) = (None, None, None, None);
            }
            record.folder = Some(kept);
        };
        self.change(change, told).await?;
        self.ask()
    }

    /// Asks for a copy of what is so now; gives its number, for [`Self::wait`].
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

    /// How the backup stands when this copy was made or tried, or else after `wait`.
    pub async fn wait(&self, copy: u64, wait: Duration) -> BackupView {
        let mut answered = self.answered.subscribe();
        tokio::time::timeout(wait, answered.wait_for(|answered| *answered >= copy)).await.ok();
        self.view()
    }

    /// The recovery key, which nobody has yet, or a new one; then everything is copied anew.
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
            self.has_changed();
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

    /// A person has the recovery key: it is forgotten here.
    ///
    /// # Errors
    /// The store's.
    pub async fn forget_recovery_key(&self) -> Result<(), BackupError> {
        Ok(self.change(|record| record.recovery = None, None).await?)
    }

    /// How the backup stands.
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
            copying.as_ref().is_some_and(|copying| Duration::from_millis(copying.silent_ms) >= SILENCE);
        let hangs = hangs.then(|| "the backup's disk does not answer".to_owned());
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

    /// Ends what is being done. A disk that hangs is not waited for.
    pub async fn stop(&self) {
        let job = self.state().job.take();
        let Some(Job { progress, .. }) = job else { return };
        progress.stop.store(true, Ordering::Relaxed);
        let over = async {
            while Arc::strong_count(&progress) > 1 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        if tokio::time::timeout(FAREWELL, over).await.is_err() {
            tracing::warn!("the backup's disk does not answer; the copy there is as it was before");
        }
    }
}

/// Does something on a thread of its own, which nobody has to wait for: not the runtime's, whose end would.
async fn apart<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, Trouble> + Send + 'static,
) -> Result<T, Trouble> {
    let (sender, answer) = oneshot::channel();
    // Whoever asked may have gone on.
    thread::Builder::new().name("backup".into()).spawn(move || drop(sender.send(job())))?;
    answer.await.unwrap_or_else(|_| Err(Trouble::Disk("a job of the backup panicked".into())))
}
