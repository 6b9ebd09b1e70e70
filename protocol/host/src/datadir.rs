//! Locates a program's data directory, keeps it private to its owner, and locks it to one process at a time.

use std::{
    error::Error as _,
    fs::{self, DirBuilder, File, OpenOptions, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use thiserror::Error;

use crate::exit::{Exit, ExitError};

/// Why a data directory cannot be used. The messages include a remedy.
#[derive(Debug, Error)]
pub enum DataDirError {
    /// Another process holds the data directory's lock.
    #[error("{} is in use by another running program; stop that one first, or choose another --data-dir{}", .0.display(), advice(.0))]
    InUse(PathBuf),
    /// Other users can access the data directory or a file in it.
    #[error("{} can be read by others (mode {mode:o}); run: chmod go-rwx {}{}", .path.display(), .path.display(), advice(.path))]
    TooOpen {
        /// The directory or file whose permissions are too open.
        path: PathBuf,
        /// The path's permission bits.
        mode: u32,
    },
    /// The requested ID has no data directory but other IDs do, which suggests a typo.
    #[error("no data directory exists for {wanted}; available: {}. Add --create to make a new one", .existing.join(", "))]
    Unknown {
        /// The requested ID.
        wanted: String,
        /// The IDs that have a data directory.
        existing: Vec<String>,
    },
    /// No data directory can be determined from `--data-dir`, `VITALWARD_HOME` or `HOME`.
    #[error("cannot determine the data directory; give --data-dir DIR or set VITALWARD_HOME")]
    Nowhere,
    /// A file system operation failed.
    #[error("cannot {action} {}{}", .path.display(), advice(.path))]
    Io {
        /// The operation that failed, such as "read".
        action: &'static str,
        /// The path on which the operation failed.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
}

impl DataDirError {
    /// Returns the process exit status for this error.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        match self {
            Self::InUse(_) => Exit::Unavailable,
            Self::Unknown { .. } => Exit::Usage,
            Self::TooOpen { .. } | Self::Nowhere | Self::Io { .. } => Exit::Configuration,
        }
    }
}

impl From<DataDirError> for ExitError {
    fn from(error: DataDirError) -> Self {
        let why = error.source().map_or_else(String::new, |source| format!(": {source}"));
        Self::new(error.exit(), format!("{error}{why}"))
    }
}

/// Returns a hint to append to errors if `folder` is on a network or FUSE file system. These are allowed, but may lack
/// locks, sockets or permission bits.
#[must_use]
pub fn advice(folder: &Path) -> &'static str {
    let found = folder.ancestors().find_map(|folder| rustix::fs::statfs(folder).ok());
    let kind = found.map(|system| system.f_type.to_le_bytes());
    // The magic numbers of statfs(2): NFS, SMB, CIFS, SMB2, FUSE (sshfs), 9P, Ceph, AFS.
    match kind.as_ref().and_then(|kind| kind.first_chunk()).copied().map(u32::from_le_bytes) {
        Some(
            0x6969 | 0x517b | 0xff53_4d42 | 0xfe53_4d42 | 0x6573_5546 | 0x0102_1997 | 0x00c3_6400
            | 0x5346_414f,
        ) => {
            " (it is on a network or FUSE file system, which may lack locks, sockets or permissions: choose \
             a --data-dir on a local disk)"
        }
        _ => "",
    }
}

/// Returns the parent of all data directories: `VITALWARD_HOME`, else `vitalward` in `XDG_DATA_HOME` or
/// `~/.local/share`.
///
/// # Errors
/// [`DataDirError::Nowhere`].
pub fn home() -> Result<PathBuf, DataDirError> {
    home_of(|name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from))
}

/// Whether `VITALWARD_HOME` sets [`home`] explicitly, in which case installations elsewhere must be ignored.
#[must_use]
pub fn is_home_chosen() -> bool {
    std::env::var_os("VITALWARD_HOME").is_some_and(|value| !value.is_empty())
}

fn home_of(given: impl Fn(&str) -> Option<PathBuf>) -> Result<PathBuf, DataDirError> {
    if let Some(home) = given("VITALWARD_HOME") {
        return Ok(home);
    }
    let usual = given("HOME").map(|home| home.join(".local/share/vitalward"));
    // The XDG specification requires relative paths to be ignored.
    let chosen = given("XDG_DATA_HOME").filter(|data| data.is_absolute()).map(|data| data.join("vitalward"));
    match (chosen, usual) {
        // Earlier versions ignored `XDG_DATA_HOME`, so keep using the directory that they created.
        (Some(chosen), Some(usual)) if !chosen.exists() && usual.exists() => Ok(usual),
        (chosen, usual) => chosen.or(usual).ok_or(DataDirError::Nowhere),
    }
}

/// Lists, sorted, the IDs for which `program` has a data directory under `home`: `D001` for `gateway-D001`.
#[must_use]
pub fn existing(home: &Path, program: &str) -> Vec<String> {
    let prefix = format!("{program}-");
    let mut ids: Vec<String> = fs::read_dir(home)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.strip_prefix(&prefix).map(str::to_owned))
        .collect();
    ids.sort();
    ids
}

/// Returns the data directory for `id`: `given`, or else one under [`home`]. If other IDs exist, an unknown one
/// requires `create`, so that a typo cannot start an empty clinic.
///
/// # Errors
/// [`DataDirError::Unknown`], [`DataDirError::Nowhere`].
pub fn resolve(program: &str, id: &str, given: Option<&Path>, create: bool) -> Result<PathBuf, DataDirError> {
    if let Some(given) = given {
        return Ok(given.to_owned());
    }
    let home = home()?;
    let existing = existing(&home, program);
    if create || existing.is_empty() || existing.iter().any(|known| known == id) {
        return Ok(home.join(format!("{program}-{id}")));
    }
    Err(DataDirError::Unknown { wanted: id.to_owned(), existing })
}

/// Whether a running program holds this data directory's lock.
#[must_use]
pub fn is_in_use(folder: &Path) -> bool {
    let lock = File::open(folder.join("lock"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Checks that a directory is writable.
///
/// # Errors
/// [`DataDirError::Io`], usually because the disk is read-only.
pub fn writable(folder: &Path) -> Result<(), DataDirError> {
    rustix::fs::access(folder, rustix::fs::Access::WRITE_OK).map_err(|error| DataDirError::Io {
        action: "write in",
        path: folder.to_owned(),
        source: error.into(),
    })
}

/// A data directory that is locked for this process until dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    is_new: bool,
    lock: File,
}

impl Drop for DataDir {
    fn drop(&mut self) {
        // Unlock explicitly: closing the file is not enough while a newly forked child still holds its descriptor.
        self.lock.unlock().ok();
    }
}

impl DataDir {
    /// Opens and locks a data directory, creating it with mode 0700 if necessary.
    ///
    /// # Errors
    /// [`DataDirError::InUse`], [`DataDirError::TooOpen`], [`DataDirError::Io`].
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        let failed = |action| move |source| DataDirError::Io { action, path: path.to_owned(), source };
        let is_new = !path.exists();
        if is_new {
            DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed("make"))?;
        }
        refuse_open_mode(path)?;
        let lock_path = path.join("lock");
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(lock_path)
            .map_err(failed("open the lock file in"))?;
        Self::locked(path, is_new, lock)
    }

    /// Like [`Self::open`], but also succeeds on a read-only disk, for programs that are useful without writing.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_at_least_to_read(path: &Path) -> Result<Self, DataDirError> {
        match Self::open(path) {
            Err(DataDirError::Io { action, path, source })
                if source.kind() == io::ErrorKind::ReadOnlyFilesystem =>
            {
                let lock = File::open(path.join("lock")).or_else(|_| File::open(&path));
                let failed = |_| DataDirError::Io { action, path: path.clone(), source };
                Self::locked(&path, false, lock.map_err(failed)?)
            }
            opened => opened,
        }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "no notification exists for another process releasing the lock, so sleep and retry"
    )]
    fn locked(path: &Path, is_new: bool, lock: File) -> Result<Self, DataDirError> {
        /// Delay before retrying the lock, which another process may hold briefly just to check whether it is in use.
        const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);
        let mut locked = lock.try_lock();
        if matches!(locked, Err(TryLockError::WouldBlock)) {
            thread::sleep(LOCK_RETRY_DELAY);
            locked = lock.try_lock();
        }
        match locked {
            Ok(()) => Ok(Self { path: path.to_owned(), is_new, lock }),
            Err(TryLockError::WouldBlock) => Err(DataDirError::InUse(path.to_owned())),
            Err(TryLockError::Error(source)) => {
                Err(DataDirError::Io { action: "lock", path: path.to_owned(), source })
            }
        }
    }

    /// Returns the data directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether [`Self::open`] created the directory.
    #[must_use]
    pub const fn is_new(&self) -> bool {
        self.is_new
    }

    /// Reads a private file; `None` if it does not exist.
    ///
    /// # Errors
    /// [`DataDirError::TooOpen`] if others may read it, [`DataDirError::Io`].
    pub fn read(&self, name: &str) -> Result<Option<Vec<u8>>, DataDirError> {
        let path = self.path.join(name);
        match fs::read(&path) {
            Ok(bytes) => {
                refuse_open_mode(&path)?;
                Ok(Some(bytes))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(DataDirError::Io { action: "read", path, source }),
        }
    }

    /// Writes an owner-only file (0600) atomically, by syncing a temporary file and renaming it.
    ///
    /// # Errors
    /// [`DataDirError::Io`].
    pub fn write(&self, name: &str, bytes: &[u8]) -> Result<(), DataDirError> {
        let path = self.path.join(name);
        crate::file::write_private(&path, bytes).map_err(|source| DataDirError::Io {
            action: "write",
            path,
            source,
        })
    }
}

fn refuse_open_mode(path: &Path) -> Result<(), DataDirError> {
    let metadata = fs::metadata(path).map_err(|source| DataDirError::Io {
        action: "inspect",
        path: path.to_owned(),
        source,
    })?;
    let mode = metadata.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(DataDirError::TooOpen { path: path.to_owned(), mode });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder() -> (tempfile::TempDir, PathBuf) {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("gateway-D001");
        (parent, path)
    }

    #[test]
    fn directory_lock_is_exclusive() {
        let (_parent, path) = folder();
        let first = DataDir::open(&path).unwrap();
        assert!(first.is_new());
        assert!(matches!(DataDir::open(&path), Err(DataDirError::InUse(_))));
        drop(first);
        assert!(!DataDir::open(&path).unwrap().is_new());
    }

    #[test]
    fn directory_or_file_readable_by_others_is_rejected() {
        let (_parent, path) = folder();
        let dir = DataDir::open(&path).unwrap();
        dir.write("key", b"secret").unwrap();
        assert_eq!(fs::metadata(path.join("key")).unwrap().permissions().mode() & 0o777, 0o600);
        fs::set_permissions(path.join("key"), fs::Permissions::from_mode(0o640)).unwrap();
        assert!(matches!(dir.read("key"), Err(DataDirError::TooOpen { mode: 0o640, .. })));
        drop(dir);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        assert!(matches!(DataDir::open(&path), Err(DataDirError::TooOpen { mode: 0o755, .. })));
    }

    #[test]
    fn a_write_replaces_the_whole_file() {
        let (_parent, path) = folder();
        let dir = DataDir::open(&path).unwrap();
        assert_eq!(dir.read("state").unwrap(), None);
        dir.write("state", b"first, longer").unwrap();
        dir.write("state", b"second").unwrap();
        assert_eq!(dir.read("state").unwrap().unwrap(), b"second");
    }

    #[test]
    fn xdg_data_home_is_used_unless_only_old_directory_exists() {
        let parent = tempfile::tempdir().unwrap();
        let (home, data) = (parent.path().join("home"), parent.path().join("data"));
        let of = |xdg: &str| {
            let given = |name: &str| match name {
                "HOME" => Some(home.clone()),
                "XDG_DATA_HOME" => Some(xdg.into()),
                _ => None,
            };
            home_of(given).unwrap()
        };
        let (usual, chosen) = (home.join(".local/share/vitalward"), data.join("vitalward"));
        assert_eq!(of(data.to_str().unwrap()), chosen);
        assert_eq!(of("relative"), usual);
        fs::create_dir_all(&usual).unwrap();
        assert_eq!(of(data.to_str().unwrap()), usual);
        fs::create_dir_all(&chosen).unwrap();
        assert_eq!(of(data.to_str().unwrap()), chosen);
    }

    #[test]
    fn existing_ids_are_listed_per_program() {
        let (parent, _) = folder();
        for name in ["gateway-D002", "gateway-D001", "patient-P001"] {
            fs::create_dir(parent.path().join(name)).unwrap();
        }
        assert_eq!(existing(parent.path(), "gateway"), ["D001", "D002"]);
    }
}
