//! The backup directory: a copy of the database, the sample files, a label identifying the gateway, and a README. All
//! operations block on the backup disk, which may be unplugged at any time.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    fs::{DirBuilder, DirEntry, File, OpenOptions},
    io,
    io::{ErrorKind, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use crypto::{Secret, purpose};
use gateway_model::{journal::SampleFileStep, settings::DATABASE};
use gateway_store::{
    Store, StoreError,
    copy::{BackupDatabase, BackupOutcome},
    recovery::WORDS,
    sample_files::{FileState, SampleFile},
};
use gateway_ward::Ward;
use protocol::time::UnixMillis;
use rustix::fs::{Advice, fadvise};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use thiserror::Error;

/// Unencrypted label file that identifies the gateway a backup belongs to.
pub(super) const LABEL_FILE: &str = "gateway.json";
/// Temporary name of a database being built to replace an unusable backup.
pub(super) const REBUILT_DATABASE: &str = "ward.db.new";
/// Subdirectory for sample files, in both the data directory and the backup.
pub(super) const SAMPLES: &str = "samples";
const README: &str = "README.txt";
/// Number of sample files verified in one step of a backup check.
const CHECKED_AT_ONCE: u32 = 4;
/// Placeholder hash for a sample file of which the backup has no intact copy.
const UNREADABLE: [u8; 32] = [0; 32];
/// Maximum attempts per backup run. An attempt is repeated if a new sample file appears during it.
const TRIES: usize = 10;

/// Identifies the gateway that owns a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupLabel {
    pub(super) doctor: String,
    pub(super) gateway: String,
    /// The gateway's incarnation, which increases with each restore.
    pub(super) life: u64,
    /// Creation time of the backup's recovery key. It stops a rolled-back gateway with an older key from overwriting a
    /// backup that it cannot read.
    #[serde(default)]
    pub(super) key_made: u64,
}

/// The reason a backup run failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BackupFailure {
    /// The backup disk is unplugged, or a different disk is mounted.
    #[error(
        "the backup directory is missing ({0}); plug in its disk, or choose another directory: gateway backup DIR"
    )]
    NotThere(String),
    /// The chosen backup location is not an existing directory.
    #[error("{0} is not a directory; create it, or plug in its disk")]
    NoFolder(String),
    /// The backup location is inside the data directory, so both would be lost together.
    #[error("{0} is inside the gateway's data directory; choose a directory on another disk")]
    Inside(String),
    /// The backup's path is occupied by unrelated files.
    #[error("{0} already exists and is not a backup; choose another directory")]
    Other(String),
    /// The backup belongs to another gateway. Gateways cannot share a backup.
    #[error(
        "{0} is the backup of another gateway; choose another directory. To take that gateway's place instead, stop this gateway (gateway stop), move its data directory away and restore the backup: gateway restore DIR"
    )]
    Foreign(String),
    /// This gateway was restored somewhere else.
    #[error(
        "{0} is used by a copy of this gateway that was restored elsewhere; run only one of the two gateways, or choose another backup directory"
    )]
    Later(String),
    /// The backup has data that the gateway lacks, which an update would destroy.
    #[error(
        "{0} has data that this gateway lacks: the gateway's data was rolled back, or two gateways are running from copies of the same data. Restore the backup, or choose another directory"
    )]
    Ahead(String),
    /// The backup disk is full.
    #[error("the backup's disk is full; free space on it, or use a larger one")]
    Full,
    /// An I/O error occurred on the backup disk or the gateway's disk.
    #[error("the backup cannot be written: {0}")]
    Disk(String),
    /// The backup database cannot be updated, for example because it is damaged or uses another key.
    #[error("the backup cannot be used: {0}")]
    Unusable(String),
    /// The backup job was cancelled by a shutdown or a change of backup directory.
    #[error("the gateway is shutting down")]
    Stopped,
}

impl From<io::Error> for BackupFailure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::Full,
            ErrorKind::PermissionDenied => {
                Self::Disk("the gateway's system user has no write permission for the directory".into())
            }
            _ => Self::Disk(error.to_string()),
        }
    }
}

impl From<StoreError> for BackupFailure {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full => Self::Full,
            StoreError::Unavailable(why) => Self::Disk(why),
            // Do not map this to `Unusable`, which would rebuild the backup and discard data written by the newer
            // version.
            StoreError::Newer => Self::Disk(error.to_string()),
            other => Self::Unusable(other.to_string()),
        }
    }
}

/// A backup job's progress in bytes, and its cancellation flag.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) done: AtomicU64,
    pub(super) all: AtomicU64,
    pub(super) stop: Arc<AtomicBool>,
}

impl Progress {
    fn advance(&self, bytes: usize) -> Result<(), BackupFailure> {
        self.done.fetch_add(u64::try_from(bytes).unwrap_or_default(), Ordering::Relaxed);
        if self.stop.load(Ordering::Relaxed) { Err(BackupFailure::Stopped) } else { Ok(()) }
    }
}

/// The results so far of a backup integrity check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct CheckResult {
    /// Number of the last sample file checked.
    pub(super) last: u64,
    /// Number of damaged backup files that were copied again.
    pub(super) mended: u64,
    /// Number of sample files that cannot be repaired because the original is unreadable or has changed.
    pub(super) lost: u64,
    /// Whether the backup database was damaged and has been rebuilt.
    pub(super) database: bool,
}

impl CheckResult {
    /// Describes the damage found for the administrator, or returns `None` if there was none.
    pub(super) fn describe(&self) -> Option<String> {
        let files = |count: u64| if count == 1 { "1 file".into() } else { format!("{count} files") };
        let database =
            self.database.then(|| "the backup database was damaged and has been rebuilt".to_owned());
        let mended = (self.mended > 0)
            .then(|| format!("{} of samples had to be copied again because of damage", files(self.mended)));
        let bad = database.into_iter().chain(mended).collect::<Vec<_>>().join(", and ");
        let bad = (!bad.is_empty()).then(|| format!("{bad}: replace the backup disk soon"));
        let lost = (self.lost > 0).then(|| files(self.lost));
        let lost = lost.map(|lost| {
            format!("the gateway's own disk has damaged {lost} of samples: replace that disk soon")
        });
        let all = bad.into_iter().chain(lost).collect::<Vec<_>>().join(". ");
        Some(all).filter(|all| !all.is_empty())
    }
}

/// A backup directory and the store that is copied to it.
#[derive(Debug)]
pub(super) struct BackupDir {
    pub(super) path: PathBuf,
    pub(super) label: BackupLabel,
    pub(super) store: Store,
    pub(super) ward: Arc<Ward>,
    pub(super) data_dir: PathBuf,
    pub(super) key: Secret<purpose::DatabaseKey>,
    pub(super) progress: Arc<Progress>,
}

impl BackupDir {
    /// Returns the path of this doctor's backup directory under `place`.
    pub(super) fn path_in(place: &Path, doctor: &str) -> PathBuf {
        place.join(format!("vitalward-{doctor}"))
    }

    /// Creates the backup directory, or verifies that an existing one belongs to this gateway.
    ///
    /// Only setup creates it. Otherwise a backup to an empty mount point would fill the gateway's own disk.
    pub(super) fn set_up(&self) -> Result<(), BackupFailure> {
        let name = || self.path.display().to_string();
        let place = self.path.parent().unwrap_or(&self.path);
        let real = place.canonicalize().ok().filter(|place| place.is_dir());
        let real = real.ok_or_else(|| BackupFailure::NoFolder(place.display().to_string()))?;
        if self.data_dir.canonicalize().is_ok_and(|own| real.starts_with(own)) {
            return Err(BackupFailure::Inside(place.display().to_string()));
        }
        if self.path.join(LABEL_FILE).exists() {
            return self.check_label();
        }
        // Allow leftovers from a setup that was interrupted or ran out of space.
        let own = [SAMPLES, README, "README.new", "gateway.new"];
        let is_other = |file: io::Result<DirEntry>| {
            file.is_ok_and(|file| !own.iter().any(|own| file.file_name() == *own))
        };
        if fs::read_dir(&self.path).is_ok_and(|mut files| files.any(is_other)) {
            return Err(BackupFailure::Other(name()));
        }
        DirBuilder::new().recursive(true).mode(0o700).create(self.path.join(SAMPLES))?;
        write_atomically(&self.path.join(README), readme(&self.label.doctor).as_bytes())?;
        self.write_label()
    }

    fn write_label(&self) -> Result<(), BackupFailure> {
        write_atomically(
            &self.path.join(LABEL_FILE),
            serde_json::to_string(&self.label).unwrap_or_default().as_bytes(),
        )
    }

    /// Checks that the backup exists and that this gateway may update it.
    fn check_label(&self) -> Result<(), BackupFailure> {
        let name = || self.path.display().to_string();
        let label = fs::read(self.path.join(LABEL_FILE)).map_err(|_| BackupFailure::NotThere(name()))?;
        let label: BackupLabel = serde_json::from_slice(&label).map_err(|_| BackupFailure::Other(name()))?;
        if label.gateway != self.label.gateway || label.doctor != self.label.doctor {
            return Err(BackupFailure::Foreign(name()));
        }
        if label.life > self.label.life {
            return Err(BackupFailure::Later(name()));
        }
        if label.key_made > self.label.key_made {
            return Err(BackupFailure::Ahead(name()));
        }
        if label.life < self.label.life { self.write_label() } else { Ok(()) }
    }

    /// Updates the backup incrementally. With `whole`, compares all rows instead of only recent changes.
    pub(super) fn copy(&self, whole: bool, now: UnixMillis) -> Result<BackupOutcome, BackupFailure> {
        self.check_label()?;
        let database = self.path.join(DATABASE);
        if !database.exists() {
            return self.rebuild(now);
        }
        match self.open(&database).and_then(|copy| self.update(&copy, whole, now)) {
            Err(BackupFailure::Unusable(why)) => {
                // A cancelled job also fails with `Unusable`, so check for cancellation first.
                self.progress.advance(0)?;
                tracing::warn!(why, "rebuilding the backup database");
                self.rebuild(now)
            }
            // Remove any leftover of an interrupted rebuild: it may contain a patient who has since been erased.
            Ok(brought) => remove(&self.path.join(REBUILT_DATABASE)).map(|()| brought),
            failed => failed,
        }
    }

    /// Rebuilds a backup database that is damaged or uses a previous key. The old file stays until the new one is
    /// complete.
    fn rebuild(&self, now: UnixMillis) -> Result<BackupOutcome, BackupFailure> {
        let next = self.path.join(REBUILT_DATABASE);
        remove(&self.path.join("ward.db.new-journal"))?;
        create_private(&next)?;
        let brought = self.open(&next).and_then(|copy| self.update(&copy, false, now));
        if brought.is_err() {
            // Delete the partial file, because the failure may have been a full disk.
            remove(&next)?;
            return brought;
        }
        // The old database's rollback journal must not be applied to the new one.
        remove(&self.path.join("ward.db-journal"))?;
        fs::rename(&next, self.path.join(DATABASE))?;
        self.write_label()?;
        File::open(&self.path)?.sync_all()?;
        brought
    }

    fn open(&self, database: &Path) -> Result<BackupDatabase, BackupFailure> {
        let copy = self.store.copy_at(database, &self.key, &self.progress.stop)?;
        if copy.is_of_the_past()? {
            Ok(copy)
        } else {
            Err(BackupFailure::Ahead(self.path.display().to_string()))
        }
    }

    fn update(
        &self,
        copy: &BackupDatabase,
        whole: bool,
        now: UnixMillis,
    ) -> Result<BackupOutcome, BackupFailure> {
        // Repair first, because that also works when the backup disk is full.
        self.repair_originals(copy)?;
        for _ in 0..TRIES {
            let missing = copy.missing_files()?;
            self.progress.all.fetch_add(missing.iter().map(|(_, bytes)| bytes).sum(), Ordering::Relaxed);
            for (file, _) in missing {
                copy.has_file(file, &self.copy_sample_file(copy, file)?)?;
            }
            if let Some(brought) = copy.bring(whole, now)? {
                for file in copy.needless_files()? {
                    remove(&self.file(file))?;
                    copy.has_no_file(file)?;
                }
                return Ok(brought);
            }
        }
        Err(BackupFailure::Disk("sample files are being created faster than they can be copied".into()))
    }

    fn file(&self, file: u64) -> PathBuf {
        self.path.join(SAMPLES).join(file.to_string())
    }

    /// Reads the backup's copy of a sample file, provided that it is intact.
    fn intact_copy(&self, file: &SampleFile) -> Result<Option<Vec<u8>>, BackupFailure> {
        let content = fs::read(self.file(file.number)).ok();
        self.progress.advance(content.as_ref().map_or(0, Vec::len))?;
        Ok(content.filter(|content| file.verify(content) == FileState::Intact))
    }

    /// Repairs the gateway's damaged sample files from the backup.
    fn repair_originals(&self, copy: &BackupDatabase) -> Result<(), BackupFailure> {
        for number in self.store.damaged_files().numbers() {
            if let Some(file) = copy.sample_file(number)?
                && let Some(content) = self.intact_copy(&file)?
            {
                self.ward.maintenance().repair_sample_file(
                    &file,
                    &content,
                    SampleFileStep::RepairedFromBackup,
                );
            }
        }
        Ok(())
    }

    /// Backs up a sample file and returns its hash, or `UNREADABLE` if neither copy is intact. A damaged original never
    /// replaces a file.
    fn copy_sample_file(&self, copy: &BackupDatabase, number: u64) -> Result<[u8; 32], BackupFailure> {
        let Some(file) = copy.sample_file(number)? else { return Ok(UNREADABLE) };
        // An interrupted run, or a run before the recovery key changed, may have left a copy.
        let ((state, original), existing) = (file.read(), self.intact_copy(&file)?);
        let is_needed = match state {
            FileState::Intact => existing.as_ref() != Some(&original),
            // The other patients' blocks are still worth a backup.
            FileState::Partial => matches!(self.file(number).try_exists(), Ok(false)),
            FileState::Lost => false,
        };
        if is_needed {
            write_atomically(&self.file(number), &original)?;
            File::open(self.path.join(SAMPLES))?.sync_all()?;
            self.progress.advance(original.len())?;
        }
        let intact = if state == FileState::Intact { Some(original) } else { existing };
        Ok(intact.map_or(UNREADABLE, |content| Sha256::digest(content).into()))
    }

    /// Runs one step of the backup check: first the database, then a few sample files per call. Damaged data is copied
    /// again. The returned flag is true when the check is complete.
    pub(super) fn check(
        &self,
        found: Option<CheckResult>,
        now: UnixMillis,
    ) -> Result<(CheckResult, bool), BackupFailure> {
        self.check_label()?;
        let database = self.path.join(DATABASE);
        let Some(mut found) = found else {
            evict_from_cache(&database);
            let damage = self.open(&database).and_then(|copy| Ok(copy.damage()?));
            self.progress.advance(0)?;
            let is_damaged = match damage {
                Ok(damage) => damage.is_some(),
                Err(BackupFailure::Unusable(_)) => true,
                Err(error) => return Err(error),
            };
            if is_damaged {
                self.rebuild(now)?
            } else {
                self.copy(true, now)?
            };
            return Ok((CheckResult { database: is_damaged, ..CheckResult::default() }, false));
        };
        let copy = self.open(&database)?;
        let files = copy.hashes_after(found.last, CHECKED_AT_ONCE)?;
        for (file, hash) in &files {
            found.last = *file;
            evict_from_cache(&self.file(*file));
            let Some(original) = copy.sample_file(*file)? else { continue };
            let matches = |content: &[u8]| <[u8; 32]>::from(Sha256::digest(content)) == *hash;
            match self.intact_copy(&original)? {
                Some(content) if matches(&content) => continue,
                // Only the hash covers the blocks of erased patients.
                Some(_) if *hash != UNREADABLE && !matches(&original.read().1) => {
                    found.lost += 1;
                    continue;
                }
                _ => {}
            }
            match self.copy_sample_file(&copy, *file)? {
                UNREADABLE => found.lost += 1,
                new => {
                    copy.has_file(*file, &new)?;
                    found.mended += u64::from(*hash != UNREADABLE);
                }
            }
        }
        if files.is_empty() {
            self.remove_stray_files(&copy)?;
        }
        Ok((found, files.is_empty()))
    }

    /// Deletes stray files left by interrupted backup runs.
    fn remove_stray_files(&self, copy: &BackupDatabase) -> Result<(), BackupFailure> {
        let known = copy.hashes_after(0, u32::MAX)?;
        let known: BTreeSet<OsString> = known.into_iter().map(|(file, _)| file.to_string().into()).collect();
        for file in fs::read_dir(self.path.join(SAMPLES))? {
            let file = file?;
            if !known.contains(&file.file_name()) {
                remove(&file.path())?;
            }
        }
        Ok(())
    }

    /// Size of the backup database in bytes.
    pub(super) fn database_bytes(&self) -> u64 {
        self.path.join(DATABASE).metadata().map_or(0, |database| database.len())
    }

    /// Whether the backup shares a physical disk with the data directory.
    pub(super) fn is_on_same_disk(&self) -> bool {
        let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
        let (here, there) = (device(&self.data_dir), device(&self.path));
        here == there
            || matches!((here, there), (Some(here), Some(there)) if !disks(here).is_disjoint(&disks(there)))
    }
}

/// Finds the physical disks behind a file system in Linux sysfs, following partitions and logical volumes.
fn disks(device: u64) -> BTreeSet<PathBuf> {
    let number = format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device));
    let mut found = BTreeSet::new();
    let mut above = vec![PathBuf::from("/sys/dev/block").join(number)];
    while let Some(device) = above.pop() {
        let Ok(device) = device.canonicalize() else { continue };
        let parts = fs::read_dir(device.join("slaves")).into_iter().flatten().flatten();
        let parts: Vec<PathBuf> = parts.map(|part| part.path()).collect();
        match device.parent() {
            _ if !parts.is_empty() => above.extend(parts),
            Some(disk) if device.join("partition").exists() => above.push(disk.to_owned()),
            _ => _ = found.insert(device),
        }
    }
    found
}

/// Tries to evict a file from the page cache, so that the next read tests the disk itself.
fn evict_from_cache(file: &Path) {
    if let Ok(file) = File::open(file) {
        fadvise(&file, 0, None, Advice::DontNeed).ok();
    }
}

fn remove(file: &Path) -> Result<(), BackupFailure> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// Creates an empty file that only its owner can access.
pub(super) fn create_private(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(path)
}

fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), BackupFailure> {
    let draft = path.with_extension("new");
    let mut file = create_private(&draft)?;
    if let Err(error) = file.write_all(bytes).and_then(|()| file.sync_all()) {
        // The partial file may be what filled the disk.
        remove(&draft)?;
        return Err(error.into());
    }
    Ok(fs::rename(&draft, path)?)
}

fn readme(doctor: &str) -> String {
    format!(
        "This is the backup of the Vitalward gateway of {doctor}. The gateway updates it automatically\r\n\
         while this disk is plugged in. Do not change anything in this folder.\r\n\r\n\
         It is encrypted. It cannot be read without the recovery key: {WORDS} words on paper.\r\n\r\n\
         To restore it, run this on a computer with the gateway program:\r\n\r\n\
         \x20   gateway restore FOLDER\r\n\r\n\
         FOLDER is the parent of this folder. The command asks for the recovery key.\r\n"
    )
}
