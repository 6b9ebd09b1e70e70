//! The patient's data directory. It holds this computer's keys and the pinned gateway (`identity.json`), the session
//! ticket (`ticket.json`), names and the clinic's telephone number (`names.json`), the last gateway address
//! (`address.json`), and the alerts of the last 30 days (`alert-ID.json`). Every file has mode 0600 and is replaced
//! atomically.
//!
//! Submodules cover provisioned credentials and additional clinics. A [`crate::conversation`] has its own subdirectory.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use crypto::identity;
use host::{
    command_line::parse_address,
    datadir::{self, DataDir, DataDirError},
    text::sanitise_line,
};
pub use patient_core::{ALERT_RETENTION, StoredAlert};
use patient_core::{Credentials, created};
use protocol::{
    credential::{ClientIdentity, PinnedGateway},
    handshake::resume::Ticket,
    id::{AlertId, PatientId},
    incarnation::SignedIncarnation,
    patient_info::{MAX_NAME, Names},
    time::UnixMillis,
};
use provision::seal::{self, MachineKey, SealError};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::Zeroizing;

mod audit;
pub(crate) mod extra_clinics;
mod formats;
mod provisioned;
#[cfg(test)]
pub(crate) mod tests;

use self::formats::{AddressFile, AlertFile, CallFile, IdentityFile, TicketFile};
pub use self::provisioned::ClientCertificate;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    ALERT_RETENTION as MEMORY, ClientCertificate as Certified, StoreLocation as Place,
    StoredAlert as KeptAlert,
};

pub(crate) const PROGRAM: &str = "patient";
const VERSION: u32 = 1;
const IDENTITY: &str = "identity.json";
const PENDING: &str = "pending.json";
const TICKET: &str = "ticket.json";
const NAMES: &str = "names.json";
const ADDRESS: &str = "address.json";
const CALL: &str = "call.json";
/// An empty file that exists while the patient wears a device.
const WORN: &str = "worn";

/// An error accessing the patient's data directory.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The data directory or one of its files cannot be accessed.
    #[error("{said}")]
    Folder {
        /// The error message, including its cause.
        said: String,
        #[source]
        source: DataDirError,
    },
    /// A file has an unsupported format version.
    #[error("{} was written by another version of this program (format {found}, this one reads {VERSION})", .path.display())]
    Version {
        path: PathBuf,
        /// The format version found in the file.
        found: u32,
    },
    /// A stored file is corrupt.
    #[error("{} is damaged ({what}); move it away and pair again", .path.display())]
    Damaged {
        path: PathBuf,
        /// A description of the corruption.
        what: String,
    },
    /// The stored keys cannot be encrypted or decrypted with this machine's key.
    #[error("{}: {why}", .path.display())]
    Sealed { path: PathBuf, why: SealError },
    /// A disk operation timed out.
    #[error("the disk is not responding")]
    Stalled,
    /// Several patients are stored and none was selected.
    #[error("several patients are stored here: {}; choose one with --id", .0.join(", "))]
    WhichOne(Vec<String>),
}

impl From<DataDirError> for StoreError {
    fn from(source: DataDirError) -> Self {
        let cause = std::error::Error::source(&source).map(|cause| format!(": {cause}"));
        Self::Folder { said: format!("{source}{}", cause.unwrap_or_default()), source }
    }
}

/// Where patient data directories are located.
#[derive(Debug, Clone)]
pub enum StoreLocation {
    /// Use exactly this directory, regardless of the patient ID.
    Folder(PathBuf),
    /// Use a `patient-ID` subdirectory of `home`.
    Home {
        /// The parent of all patient data directories.
        home: PathBuf,
        /// Whether to allow a new patient ID when other patients are already stored.
        create: bool,
    },
}

impl StoreLocation {
    /// Opens the store for `id` (ignoring case), or the only store if no ID is given. Returns `None` if there is none
    /// yet. `pairing` means that a code was given, so a new ID is intentional.
    ///
    /// # Errors
    /// [`StoreError`], including for an unknown ID when others are stored, which is probably a typo.
    pub fn find(&self, id: Option<&PatientId>, pairing: bool) -> Result<Option<Store>, StoreError> {
        let folder = match (self, id) {
            (Self::Folder(folder), _) => Some(folder.clone()),
            // Match the ID exactly when pairing: the code may be for another patient whose ID differs only in case.
            (Self::Home { home, .. }, Some(id)) if pairing => Some(folder_of(home, id)),
            (Self::Home { home, .. }, Some(id)) => Some(resolve_directory(home, id)?),
            (Self::Home { .. }, None) if pairing => None,
            (Self::Home { home, .. }, None) => match &*known(home) {
                [] => provisioned::find_interrupted(home, None),
                [only] => Some(home.join(format!("{PROGRAM}-{only}"))),
                several => return Err(StoreError::WhichOne(several.to_vec())),
            },
        };
        let found = match folder.filter(|folder| folder.exists()) {
            Some(folder) => Some(Store::open(&folder)?),
            None => None,
        };
        if let (None, Self::Home { home, create: false }, Some(id), false) = (&found, self, id, pairing) {
            let existing = known(home);
            if !existing.is_empty() {
                return Err(DataDirError::Unknown { wanted: id.to_string(), existing }.into());
            }
        }
        Ok(found)
    }

    /// Checks that the location is writable before a single-use pairing code is spent.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn prepare(&self) -> Result<(), StoreError> {
        match self {
            Self::Folder(folder) => DataDir::open(folder).map(drop)?,
            Self::Home { home, .. } => fs::create_dir_all(home).map_err(|source| DataDirError::Io {
                action: "make",
                path: home.clone(),
                source,
            })?,
        }
        let (Self::Folder(folder) | Self::Home { home: folder, .. }) = self;
        Ok(datadir::writable(folder)?)
    }

    /// Returns the store for a patient's new keys, reusing `held` unless it is another patient's directory.
    pub(crate) fn take(&self, id: &PatientId, held: Option<Arc<Store>>) -> Result<Arc<Store>, StoreError> {
        let fits = |held: &Arc<Store>| match self {
            Self::Folder(_) => true,
            Self::Home { home, .. } => held.path().as_os_str().eq_ignore_ascii_case(folder_of(home, id)),
        };
        held.filter(fits).map_or_else(|| self.open(id).map(Arc::new), Ok)
    }

    /// Opens a patient's data directory, creating it if necessary.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(&self, id: &PatientId) -> Result<Store, StoreError> {
        match self {
            Self::Folder(folder) => Store::open(folder),
            Self::Home { home, .. } => Store::open(&folder_of(home, id)),
        }
    }
}

fn folder_of(home: &Path, id: &PatientId) -> PathBuf {
    home.join(format!("{PROGRAM}-{id}"))
}

/// Resolves a patient ID to its data directory: the exact match, or else the only case-insensitive match.
fn resolve_directory(home: &Path, id: &PatientId) -> Result<PathBuf, StoreError> {
    let exact = folder_of(home, id);
    let mut alike = known(home);
    alike.retain(|known| known.eq_ignore_ascii_case(id.as_str()));
    match &*alike {
        _ if exact.join(IDENTITY).exists() => Ok(exact),
        [] => Ok(provisioned::find_interrupted(home, Some(id)).unwrap_or(exact)),
        [only] => Ok(home.join(format!("{PROGRAM}-{only}"))),
        _ => Err(StoreError::WhichOne(alike)),
    }
}

/// Lists the IDs and display names of the patients stored under `home`.
#[must_use]
pub fn patients(home: &Path) -> Vec<(String, Option<String>)> {
    let name = |id: &str| {
        let kept = fs::read(home.join(format!("{PROGRAM}-{id}")).join(NAMES)).ok()?;
        let names: Names = serde_json::from_slice(&kept).ok()?;
        Some(sanitise_line(&names.patient)).filter(|name| !name.is_empty())
    };
    known(home).into_iter().map(|id| (id.clone(), name(&id))).collect()
}

/// Lists the patient IDs that have a stored identity, skipping directories left by failed pairings.
fn known(home: &Path) -> Vec<String> {
    let mut ids = datadir::existing(home, PROGRAM);
    ids.retain(|id| {
        let folder = home.join(format!("{PROGRAM}-{id}"));
        extra_clinics::is_paired(&folder) || !extra_clinics::paired_clinics(&folder).is_empty()
    });
    ids
}

/// The credentials established by pairing: the patient's identity and the pinned gateway.
#[derive(Debug, Clone)]
pub struct Binding {
    pub patient: PatientId,
    /// The patient's keys, generated on this computer.
    pub identity: Arc<ClientIdentity>,
    pub gateway: PinnedGateway,
    /// The gateway's previous alert keys, oldest first. Used only to verify data stored before a key rotation.
    pub former: Vec<identity::VerifyingKey>,
    /// The gateway's latest known incarnation, which changes at each restore or failover.
    pub life: SignedIncarnation,
    pub paired: UnixMillis,
    /// The client certificate from provisioning, or `None` if paired by invitation.
    pub certified: Option<ClientCertificate>,
}

impl Binding {
    /// The part that the client core works with.
    pub(crate) fn credentials(&self) -> Credentials {
        let Self { patient, identity, gateway, former, life, .. } = self.clone();
        Credentials { patient, identity, gateway, former, life }
    }

    /// The gateway's alert keys since pairing, the oldest first.
    pub(crate) fn alert_keys(&self) -> impl Iterator<Item = &identity::VerifyingKey> {
        self.former.iter().chain([&self.gateway.alerts])
    }
}

/// A patient's data directory, locked for this process.
#[derive(Debug)]
pub struct Store {
    folder: DataDir,
    /// Serialises key writes, so that a timed-out write on a slow disk cannot overwrite a later one.
    keys: Mutex<()>,
}

impl Store {
    /// Opens and locks a data directory. On a read-only disk, reads work and writes fail.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let store = Self { folder: DataDir::open_at_least_to_read(path)?, keys: Mutex::default() };
        // Remove temporary files left by interrupted writes. The files that they were to replace are intact.
        for name in store.files()?.iter().filter(|name| name.ends_with(".new")) {
            match store.remove(name) {
                // A leftover identity file contains private keys, so failing to delete it is fatal.
                Err(error) if name.starts_with(IDENTITY) => return Err(error),
                Err(error) => tracing::warn!(%error, "cannot delete a leftover temporary file"),
                Ok(_) => {}
            }
        }
        Ok(store)
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Checks that the data directory is writable.
    ///
    /// # Errors
    /// [`StoreError`] with the reason if it is not.
    pub fn writable(&self) -> Result<(), StoreError> {
        Ok(datadir::writable(self.path())?)
    }

    /// Loads the pairing credentials, or `None` if this computer is not paired.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn binding(&self) -> Result<Option<Binding>, StoreError> {
        let Some(kept) = self.read::<IdentityFile>(IDENTITY)? else { return Ok(None) };
        kept.restore().map(Some).map_err(|what| self.damaged(IDENTITY, what))
    }

    /// Stores new pairing credentials, after deleting the previous pairing's ticket, names, call for help and device
    /// marker.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_binding(&self, binding: &Binding) -> Result<(), StoreError> {
        self.drop_ticket()?;
        self.remove(NAMES)?;
        self.remove(CALL)?;
        self.remove(WORN)?;
        self.update_binding(binding)?;
        self.drop_pending()
    }

    /// Saves changes to the current credentials, such as rotated gateway keys.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn update_binding(&self, binding: &Binding) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.write_as(IDENTITY, &IdentityFile::of(binding), binding.certified.is_some())
    }

    /// Deletes and returns the single-use session ticket. A ticket that cannot be deleted is not returned.
    #[must_use]
    pub fn take_ticket(&self, now: UnixMillis) -> Option<Ticket> {
        // Treat an unreadable ticket as missing, which leads to a full login.
        let kept = self.read::<TicketFile>(TICKET).ok().flatten();
        let is_gone = self.remove(TICKET).unwrap_or(false);
        kept.filter(|kept| is_gone && !kept.expired(now)).and_then(TicketFile::restore)
    }

    /// Stores a session ticket for [`Self::take_ticket`].
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_ticket(&self, ticket: &Ticket, expires: UnixMillis) -> Result<(), StoreError> {
        self.write(TICKET, &TicketFile::of(ticket, expires))
    }

    /// Deletes the ticket, if there is one.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn drop_ticket(&self) -> Result<(), StoreError> {
        self.remove(TICKET).map(drop)
    }

    /// Loads the clinic's and patient's display names. If unreadable, they stay empty until the gateway sends them
    /// again.
    #[must_use]
    pub fn names(&self) -> Names {
        let kept = self.read::<Names>(NAMES).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the stored clinic and patient names");
            None
        });
        let fits = |names: &Names| {
            [&names.clinic, &names.phone, &names.patient].iter().all(|name| name.len() <= MAX_NAME)
        };
        kept.filter(fits).unwrap_or_default()
    }

    /// Stores the names and telephone number, so that the screen can show whom to call while offline.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_names(&self, names: &Names) -> Result<(), StoreError> {
        self.write(NAMES, names)
    }

    /// Returns the time of a stored call for help that staff have not accepted.
    #[must_use]
    pub fn call(&self) -> Option<UnixMillis> {
        let kept = self.read::<CallFile>(CALL).ok().flatten();
        kept.map(|kept| kept.called)
    }

    /// Stores the time of an unaccepted call for help, or deletes it if `called` is `None`.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_call(&self, called: Option<UnixMillis>) -> Result<(), StoreError> {
        called.map_or_else(|| self.remove(CALL).map(drop), |called| self.write(CALL, &CallFile { called }))
    }

    pub(crate) fn is_worn(&self) -> bool {
        self.path().join(WORN).exists()
    }

    pub(crate) fn save_worn(&self, is_worn: bool) -> Result<(), StoreError> {
        if is_worn { Ok(self.folder.write(WORN, &[])?) } else { self.remove(WORN).map(drop) }
    }

    /// Returns the gateway address stored at the last successful login.
    #[must_use]
    pub fn address(&self) -> Option<String> {
        let kept = self.read::<AddressFile>(ADDRESS).ok().flatten();
        kept.map(|kept| kept.gateway).filter(|address| parse_address(address).is_ok())
    }

    /// Stores the gateway address if it has changed.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_address(&self, gateway: &str) -> Result<(), StoreError> {
        if self.address().as_deref() == Some(gateway) {
            return Ok(());
        }
        self.write(ADDRESS, &AddressFile { gateway: gateway.to_owned() })
    }

    /// Loads the stored alerts, oldest first, and deletes those past retention. Skips alerts not signed by this
    /// gateway, and unreadable files, so that one bad file cannot block new alerts.
    ///
    /// # Errors
    /// [`StoreError`] if the directory cannot be listed.
    pub fn alerts(
        &self,
        gateway: &[identity::VerifyingKey],
        now: UnixMillis,
    ) -> Result<Vec<StoredAlert>, StoreError> {
        let mut alerts = Vec::new();
        for name in self.files()? {
            let id = name.strip_prefix("alert-").and_then(|rest| rest.strip_suffix(".json"));
            let Some(id) = id.and_then(|id| id.parse::<AlertId>().ok()) else { continue };
            if created(id) + ALERT_RETENTION < now {
                if let Err(error) = self.remove(&name) {
                    tracing::warn!(%error, "cannot delete an alert that is past retention");
                }
                continue;
            }
            match self.read::<AlertFile>(&name) {
                Ok(kept) => alerts.extend(kept.and_then(|kept| kept.restore(gateway))),
                Err(error) => tracing::warn!(%error, "skipping an unreadable stored alert"),
            }
        }
        alerts.sort_by_key(|kept| kept.alert.id());
        Ok(alerts)
    }

    /// Stores an alert and its acknowledgement status durably, so that they survive a power cut.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_alert(&self, kept: &StoredAlert) -> Result<(), StoreError> {
        self.write(&format!("alert-{}.json", kept.alert.id()), &AlertFile::of(kept))
    }

    fn read<T: for<'de> Deserialize<'de>>(&self, name: &str) -> Result<Option<T>, StoreError> {
        let Some(bytes) = self.folder.read(name)? else { return Ok(None) };
        let bytes = seal::open(bytes).map_err(|why| self.sealed(why))?;
        let damaged = |error: serde_json::Error| self.damaged(name, error.to_string());
        let Format { version } = serde_json::from_slice(&bytes).map_err(damaged)?;
        if version != VERSION {
            return Err(StoreError::Version { path: self.path().join(name), found: version });
        }
        serde_json::from_slice(&bytes).map(Some).map_err(damaged)
    }

    fn write<T: Serialize>(&self, name: &str, content: &T) -> Result<(), StoreError> {
        self.write_as(name, content, false)
    }

    fn write_as<T: Serialize>(&self, name: &str, content: &T, is_sealed: bool) -> Result<(), StoreError> {
        // Preallocate the buffer, because growing it would leave unwiped copies of keys in memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(16 * 1024));
        serde_json::to_writer(&mut *bytes, &Versioned { version: VERSION, content })
            .map_err(|error| self.damaged(name, error.to_string()))?;
        if is_sealed {
            bytes = MachineKey::own()
                .and_then(|machine| machine.seal(&bytes))
                .map_err(|why| self.sealed(why))?
                .into();
        }
        Ok(self.folder.write(name, &bytes)?)
    }

    /// Deletes a file and returns whether it is gone. Returns false on a read-only disk.
    fn remove(&self, name: &str) -> Result<bool, StoreError> {
        let path = self.path().join(name);
        let removed = match fs::remove_file(&path) {
            Ok(()) => fs::File::open(self.path()).and_then(|folder| folder.sync_all()).map(|()| true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => Ok(false),
            Err(error) => Err(error),
        };
        removed.map_err(|source| DataDirError::Io { action: "delete", path, source }.into())
    }

    fn files(&self) -> Result<Vec<String>, StoreError> {
        let failed = |source| DataDirError::Io { action: "list", path: self.path().to_owned(), source };
        let entries = fs::read_dir(self.path()).map_err(failed)?;
        Ok(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect())
    }

    fn sealed(&self, why: SealError) -> StoreError {
        StoreError::Sealed { path: self.path().to_owned(), why }
    }

    fn damaged(&self, name: &str, what: impl Into<String>) -> StoreError {
        StoreError::Damaged { path: self.path().join(name), what: what.into() }
    }
}

#[derive(Deserialize)]
struct Format {
    version: u32,
}

#[derive(Serialize)]
struct Versioned<'a, T> {
    version: u32,
    #[serde(flatten)]
    content: &'a T,
}
