//! The backup's folder on another disk: the copy of the database, the files of samples beside it, whose they are, and a word to whoever
//! finds it. Everything blocks on that disk, which may be pulled out at any moment.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    fs::{DirBuilder, DirEntry, File, OpenOptions},
    io,
    io::{ErrorKind, Read, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use crypto::{Secret, purpose};
use gateway_model::settings::DATABASE;
use gateway_store::{
    Store, StoreError,
    copy::{Brought, Copy},
    recovery::WORDS,
};
use protocol::time::UnixMillis;
use rustix::fs::{Advice, fadvise};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use thiserror::Error;

/// Names whose copy it is, for those who have no key.
pub(super) const WHOSE: &str = "gateway.json";
/// A copy that takes the place of one that cannot be used.
pub(super) const NEXT: &str = "ward.db.new";
/// Of the data folder, and of the backup's.
pub(super) const SAMPLES: &str = "samples";
const README: &str = "README.txt";
/// Files that are read again at once.
const CHECKED_AT_ONCE: u32 = 4;
/// In the place of a hash: the gateway itself cannot read this file.
const UNREADABLE: [u8; 32] = [0; 32];
/// How often the gateway may be one file ahead.
const TRIES: usize = 10;

/// Whose copy it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Whose {
    pub(super) doctor: String,
    pub(super) gateway: String,
    /// Which life of it; a restored gateway begins a later one.
    pub(super) life: u64,
    /// When the recovery key was made that opens it: older data that was put back knows only the one before, and cannot see what it has.
    #[serde(default)]
    pub(super) key_made: u64,
}

/// Why there is no backup now, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Trouble {
    /// Its disk is not plugged in, or another one is.
    #[error(
        "the backup's folder is not there ({0}); plug its disk in, or choose another with: gateway backup DIR"
    )]
    NotThere(String),
    /// There is no place for it.
    #[error("{0} is no folder; make it, or plug in the disk that it is on")]
    NoFolder(String),
    /// It would be lost with what it is for.
    #[error("{0} lies in the gateway's own folder; choose one on another disk")]
    Inside(String),
    /// Something else has its name.
    #[error("{0} is there and is no backup; choose another folder")]
    Other(String),
    /// Two gateways must not write into one copy.
    #[error(
        "{0} is the backup of another gateway; choose another folder. If that one is lost and this one is to replace it: gateway stop, move its data folder away, then gateway restore DIR"
    )]
    Foreign(String),
    /// This gateway was restored somewhere else.
    #[error(
        "{0} is the backup of this gateway after it was restored elsewhere; let only one of them run, or choose another folder"
    )]
    Later(String),
    /// It would lose what only the copy knows.
    #[error(
        "{0} knows what this gateway does not: old data was put back here, or two gateways run with the same data. Restore the backup, or choose another folder"
    )]
    Ahead(String),
    /// There is no room.
    #[error("the backup's disk is full; free space on it, or take a larger one")]
    Full,
    /// A disk fails, its own or this gateway's.
    #[error("the backup cannot be written: {0}")]
    Disk(String),
    /// What is there is no database that this gateway can go on with.
    #[error("the backup cannot be used: {0}")]
    Unusable(String),
    /// The gateway ends.
    #[error("the gateway ends")]
    Stopped,
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::Full,
            ErrorKind::PermissionDenied => {
                Self::Disk("the user that the gateway runs as may not write there".into())
            }
            _ => Self::Disk(error.to_string()),
        }
    }
}

impl From<StoreError> for Trouble {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full => Self::Full,
            StoreError::Unavailable(why) => Self::Disk(why),
            // It would be made anew, without what that version knew.
            StoreError::Newer => Self::Disk(error.to_string()),
            other => Self::Unusable(other.to_string()),
        }
    }
}

/// How far a job is, for those who wait for it and for whoever ends it.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) done: AtomicU64,
    pub(super) all: AtomicU64,
    pub(super) stop: Arc<AtomicBool>,
}

impl Progress {
    fn advance(&self, bytes: usize) -> Result<(), Trouble> {
        self.done.fetch_add(u64::try_from(bytes).unwrap_or_default(), Ordering::Relaxed);
        if self.stop.load(Ordering::Relaxed) { Err(Trouble::Stopped) } else { Ok(()) }
    }
}

/// What a check has found so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Found {
    /// The last file that was read.
    pub(super) last: u64,
    /// Files of the copy that were damaged and are copied anew.
    pub(super) mended: u64,
    /// Files that the gateway itself cannot read or has otherwise than they were.
    pub(super) lost: u64,
    /// Whether the copy's database was damaged, and is made anew.
    pub(super) database: bool,
}

impl Found {
    /// What people are told, if something was wrong.
    pub(super) fn sentence(&self) -> Option<String> {
        let files = |count: u64| if count == 1 { "1 file".into() } else { format!("{count} files") };
        let database = self.database.then(|| "its database was damaged and is copied anew".to_owned());
        let mended = (self.mended > 0)
            .then(|| format!("{} of samples were damaged and are copied anew", files(self.mended)));
        let bad = database.into_iter().chain(mended).collect::<Vec<_>>().join(", and ");
        let bad = (!bad.is_empty()).then(|| format!("{bad}: use another disk soon"));
        let lost = (self.lost > 0).then(|| files(self.lost));
        let lost = lost.map(|lost| {
            format!("the gateway's own disk has damaged {lost} of samples: use another one soon")
        });
        let all = bad.into_iter().chain(lost).collect::<Vec<_>>().join(". ");
        Some(all).filter(|all| !all.is_empty())
    }
}

/// A backup's folder, and what is copied there.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) path: PathBuf,
    pub(super) whose: Whose,
    pub(super) store: Store,
    pub(super) data_dir: PathBuf,
    pub(super) key: Secret<purpose::DatabaseKey>,
    pub(super) progress: Arc<Progress>,
}

impl Folder {
    /// The folder of a gateway in `place`.
    pub(super) fn in_place(place: &Path, doctor: &str) -> PathBuf {
        place.join(format!("vitalward-{doctor}"))
    }

    /// Makes the folder, or finds that there is a copy of this gateway. This alone makes it: what has its name on a disk that is not
    /// there would fill the gateway's own.
    pub(super) fn set_up(&self) -> Result<(), Trouble> {
        let name = || self.path.display().to_string();
        let place = self.path.parent().unwrap_or(&self.path);
        let real = place.canonicalize().ok().filter(|place| place.is_dir());
        let real = real.ok_or_else(|| Trouble::NoFolder(place.display().to_string()))?;
        if self.data_dir.canonicalize().is_ok_and(|own| real.starts_with(own)) {
            return Err(Trouble::Inside(place.display().to_string()));
        }
        if self.path.join(WHOSE).exists() {
            return self.find();
        }
        // A set-up that was cut off, or found the disk full, goes on.
        let own = [SAMPLES, README, "README.new", "gateway.new"];
        let is_other = |file: io::Result<DirEntry>| {
            file.is_ok_and(|file| !own.iter().any(|own| file.file_name() == *own))
        };
        if fs::read_dir(&self.path).is_ok_and(|mut files| files.any(is_other)) {
            return Err(Trouble::Other(name()));
        }
        DirBuilder::new().recursive(true).mode(0o700).create(self.path.join(SAMPLES))?;
        write_whole(&self.path.join(README), readme(&self.whose.doctor).as_bytes())?;
        self.sign()
    }

    fn sign(&self) -> Result<(), Trouble> {
        write_whole(&self.path.join(WHOSE), serde_json::to_string(&self.whose).unwrap_or_default().as_bytes())
    }

    /// Whether it is there, and a copy of this gateway.
    fn find(&self) -> Result<(), Trouble> {
        let name = || self.path.display().to_string();
        let whose = fs::read(self.path.join(WHOSE)).map_err(|_| Trouble::NotThere(name()))?;
        let whose: Whose = serde_json::from_slice(&whose).map_err(|_| Trouble::Other(name()))?;
        if whose.gateway != self.whose.gateway || whose.doctor != self.whose.doctor {
            return Err(Trouble::Foreign(name()));
        }
        if whose.life > self.whose.life {
            return Err(Trouble::Later(name()));
        }
        if whose.key_made > self.whose.key_made {
            return Err(Trouble::Ahead(name()));
        }
        if whose.life < self.whose.life { self.sign() } else { Ok(()) }
    }

    /// Brings the copy up to date; `whole`: compares all of it.
    pub(super) fn copy(&self, whole: bool, now: UnixMillis) -> Result<Brought, Trouble> {
        self.find()?;
        let database = self.path.join(DATABASE);
        if !database.exists() {
            return self.copy_anew(now);
        }
        match self.open(&database).and_then(|copy| self.bring(&copy, whole, now)) {
            Err(Trouble::Unusable(why)) => {
                // What is given up looks like that, too.
                self.progress.advance(0)?;
                tracing::warn!(why, "the backup's database is made anew");
                self.copy_anew(now)
            }
            // One that was cut off while it was made anew may have a patient who was erased since.
            Ok(brought) => remove(&self.path.join(NEXT)).map(|()| brought),
            failed => failed,
        }
    }

    /// Makes a database beside the one that cannot be used: damaged, or under the key before this one. That stays until the new one is whole.
    fn copy_anew(&self, now: UnixMillis) -> Result<Brought, Trouble> {
        let next = self.path.join(NEXT);
        remove(&self.path.join("ward.db.new-journal"))?;
        private(&next)?;
        let brought = self.open(&next).and_then(|copy| self.bring(&copy, false, now));
        if brought.is_err() {
            // Its room may be what is missing.
            remove(&next)?;
            return brought;
        }
        // It belongs to the database whose place this one takes.
        remove(&self.path.join("ward.db-journal"))?;
        fs::rename(&next, self.path.join(DATABASE))?;
        self.sign()?;
        File::open(&self.path)?.sync_all()?;
        brought
    }

    fn open(&self, database: &Path) -> Result<Copy, Trouble> {
        let copy = self.store.copy_at(database, &self.key, &self.progress.stop)?;
        if copy.is_of_the_past()? { Ok(copy) } else { Err(Trouble::Ahead(self.path.display().to_string())) }
    }

    fn bring(&self, copy: &Copy, whole: bool, now: UnixMillis) -> Result<Brought, Trouble> {
        for _ in 0..TRIES {
            let missing = copy.missing_files()?;
            self.progress.all.fetch_add(missing.iter().map(|(_, bytes)| bytes).sum(), Ordering::Relaxed);
            for (file, bytes) in missing {
                copy.has_file(file, &self.bring_file(file, bytes)?)?;
            }
            if let Some(brought) = copy.bring(whole, now)? {
                for file in copy.needless_files()? {
                    remove(&self.file(file))?;
                    copy.has_no_file(file)?;
                }
                return Ok(brought);
            }
        }
        Err(Trouble::Disk("files of samples come faster than they are copied".into()))
    }

    fn file(&self, file: u64) -> PathBuf {
        self.path.join(SAMPLES).join(file.to_string())
    }

    /// Copies a file of samples and gives its hash. One that the gateway cannot read does not keep the rest from being copied; if it was deleted
    /// just now, its row goes next.
    fn bring_file(&self, file: u64, bytes: u64) -> Result<[u8; 32], Trouble> {
        let (source, target) = (self.data_dir.join(SAMPLES).join(file.to_string()), self.file(file));
        // From a copy that was interrupted, or under another key.
        if target.metadata().is_ok_and(|there| there.len() == bytes)
            && let (Ok(here), Ok(there)) =
                (self.hash(&source, &mut io::sink()), self.hash(&target, &mut io::sink()))
            && here == there
        {
            return Ok(there);
        }
        let draft = target.with_extension("new");
        let mut copy = private(&draft)?;
        let hash = match self.hash(&source, &mut copy) {
            Ok(hash) => hash,
            Err(error) => {
                remove(&draft)?;
                return if matches!(error, Trouble::NotThere(_)) { Ok(UNREADABLE) } else { Err(error) };
            }
        };
        copy.sync_all()?;
        fs::rename(&draft, &target)?;
        File::open(self.path.join(SAMPLES))?.sync_all()?;
        Ok(hash)
    }

    /// The hash of a file, which is written into `copy` on the way. [`Trouble::NotThere`] if it cannot be read.
    fn hash(&self, file: &Path, copy: &mut impl Write) -> Result<[u8; 32], Trouble> {
        let unreadable = |error: io::Error| Trouble::NotThere(error.to_string());
        let mut file = File::open(file).map_err(unreadable)?;
        let (mut hash, mut piece) = (Sha256::new(), vec![0; 1 << 20]);
        loop {
            let count = file.read(&mut piece).map_err(unreadable)?;
            let Some(read) = piece.get(..count).filter(|read| !read.is_empty()) else { break };
            hash.update(read);
            copy.write_all(read)?;
            self.progress.advance(count)?;
        }
        Ok(hash.finalize().into())
    }

    /// Reads the copy again from its disk, a part each time: first the database, then some files of samples. What is damaged is copied anew.
    /// True at the end.
    pub(super) fn check(&self, found: Option<Found>, now: UnixMillis) -> Result<(Found, bool), Trouble> {
        self.find()?;
        let database = self.path.join(DATABASE);
        let Some(mut found) = found else {
            forget_cached(&database);
            let damage = self.open(&database).and_then(|copy| Ok(copy.damage()?));
            self.progress.advance(0)?;
            let is_damaged = match damage {
                Ok(damage) => damage.is_some(),
                Err(Trouble::Unusable(_)) => true,
                Err(trouble) => return Err(trouble),
            };
            if is_damaged {
                self.copy_anew(now)?
            } else {
                self.copy(true, now)?
            };
            return Ok((Found { database: is_damaged, ..Found::default() }, false));
        };
        let copy = self.open(&database)?;
        let files = copy.hashes_after(found.last, CHECKED_AT_ONCE)?;
        for (file, hash) in &files {
            found.last = *file;
            forget_cached(&self.file(*file));
            let there = self.hash(&self.file(*file), &mut io::sink());
            self.progress.advance(0)?;
            if *hash != UNREADABLE && there == Ok(*hash) {
                continue;
            }
            let source = self.data_dir.join(SAMPLES).join(file.to_string());
            match self.hash(&source, &mut io::sink()) {
                // Its own disk has changed it since: what is left of the copy is worth more.
                Ok(here) if *hash == UNREADABLE || here == *hash => {
                    remove(&self.file(*file))?;
                    copy.has_file(*file, &self.bring_file(*file, 0)?)?;
                    found.mended += u64::from(*hash != UNREADABLE);
                }
                _ => found.lost += 1,
            }
        }
        if files.is_empty() {
            self.tidy(&copy)?;
        }
        Ok((found, files.is_empty()))
    }

    /// Deletes what copies that were cut off have left.
    fn tidy(&self, copy: &Copy) -> Result<(), Trouble> {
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

    /// Bytes of the copy's database.
    pub(super) fn database_bytes(&self) -> u64 {
        self.path.join(DATABASE).metadata().map_or(0, |database| database.len())
    }

    /// Whether the gateway's data would be lost with the same disk.
    pub(super) fn is_on_same_disk(&self) -> bool {
        let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
        let (here, there) = (device(&self.data_dir), device(&self.path));
        here == there
            || matches!((here, there), (Some(here), Some(there)) if !disks(here).is_disjoint(&disks(there)))
    }
}

/// The disks below a file system, where Linux says so: a partition's, or those of a volume that is made of others.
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

/// What is read next comes from the disk, not from memory. Where that cannot be had, it is read all the same.
fn forget_cached(file: &Path) {
    if let Ok(file) = File::open(file) {
        fadvise(&file, 0, None, Advice::DontNeed).ok();
    }
}

fn remove(file: &Path) -> Result<(), Trouble> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// An empty file that only its owner can read.
pub(super) fn private(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(path)
}

fn write_whole(path: &Path, bytes: &[u8]) -> Result<(), Trouble> {
    let draft = path.with_extension("new");
    let mut file = private(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    Ok(fs::rename(&draft, path)?)
}

fn readme(doctor: &str) -> String {
    format!(
        "This is the backup of the Vitalward gateway of {doctor}. The gateway keeps it up to date by itself\r\n\
         while this disk is plugged in. Do not change anything in this folder.\r\n\r\n\
         It is encrypted. Whoever finds it can read nothing without the recovery key: {WORDS} words on paper.\r\n\r\n\
         To restore it, on a computer with the program gateway:\r\n\r\n\
         \x20   gateway restore FOLDER\r\n\r\n\
         FOLDER is the one that this folder is in. It asks for the recovery key.\r\n"
    )
}
