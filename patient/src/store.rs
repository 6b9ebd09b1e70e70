//! What is kept in the data folder: this computer's keys and the pinned gateway (`identity.json`), the ticket of the
//! last session (`ticket.json`), whom to call (`names.json`), where the gateway was last (`address.json`) and one file for each alert of the last 30 days
//! (`alert-ID.json`). Every file is 0600 and replaced as a whole. It knows no connection and no screen.
//! What provisioning adds stands in `provisioned`, where further clinics are in `further`; a [`crate::conversation`] has a folder in it.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use crypto::identity;
use host::{
    command_line::parse_address,
    datadir::{self, DataDir, DataDirError},
    text::harmless,
};
use protocol::{
    ability::Abilities,
    alert::{Alert, Stage},
    credential::{ClientIdentity, ClientKind, PinnedGateway},
    handshake::resume::Ticket,
    id::{AlertId, PatientId},
    life::Life,
    opcode::Opcode,
    own::{MAX_NAME, Names},
    time::UnixMillis,
};
use provision::seal::{self, MachineKey, SealError};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::Zeroizing;

mod audit;
pub(crate) mod further;
mod kept;
mod provisioned;
#[cfg(test)]
pub(crate) mod tests;

use self::kept::{AlertFile, KeptAddress, KeptBinding, KeptCall, KeptTicket};
pub use self::provisioned::Certified;

/// How long an alert is remembered, so that it is not shown twice. Older ones are refused.
pub const MEMORY: Duration = Duration::from_secs(30 * 24 * 3_600);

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

/// What this program announces. A ticket is good only with the list that it was given for.
pub(crate) fn abilities() -> Abilities {
    Abilities::of(ClientKind::Patient).and(Opcode::Provision)
}

/// The data folder cannot be used.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The folder, or a file in it.
    #[error("{said}")]
    Folder {
        /// What is wrong, with its cause.
        said: String,
        #[source]
        source: DataDirError,
    },
    /// A file of another version of this program.
    #[error("{} was written by another version of this program (format {found}, this one reads {VERSION})", .path.display())]
    Version {
        path: PathBuf,
        /// Its format.
        found: u32,
    },
    /// A file that is not what it should be.
    #[error("{} is damaged ({what}); move it away and pair again", .path.display())]
    Damaged {
        path: PathBuf,
        /// What is wrong with it.
        what: String,
    },
    /// Keys that this machine cannot seal or open.
    #[error("{}: {why}", .path.display())]
    Sealed { path: PathBuf, why: SealError },
    /// The disk does not answer.
    #[error("the disk does not answer")]
    Stalled,
    /// Several identities, and none was named.
    #[error("several patients are stored here: {}; say which one with --id", .0.join(", "))]
    WhichOne(Vec<String>),
}

impl From<DataDirError> for StoreError {
    fn from(source: DataDirError) -> Self {
        let cause = std::error::Error::source(&source).map(|cause| format!(": {cause}"));
        Self::Folder { said: format!("{source}{}", cause.unwrap_or_default()), source }
    }
}

/// Where identities are kept.
#[derive(Debug, Clone)]
pub enum Place {
    /// In this folder, whoever it is.
    Folder(PathBuf),
    /// Below this folder, in `patient-ID`.
    Home {
        /// The folder above.
        home: PathBuf,
        /// Make an identity that is not there, even though others are.
        create: bool,
    },
}

impl Place {
    /// The identity to use: the one named, in whatever case, else the only one. `None` if there is none yet. `pairing`: a
    /// code was given, so a new one is wanted on purpose.
    ///
    /// # Errors
    /// [`StoreError`], also for an unknown id where others are stored (a typing error).
    pub fn find(&self, id: Option<&PatientId>, pairing: bool) -> Result<Option<Store>, StoreError> {
        let folder = match (self, id) {
            (Self::Folder(folder), _) => Some(folder.clone()),
            // What a code is for, the gateway says: it may be a patient whose id differs by its case alone.
            (Self::Home { home, .. }, Some(id)) if pairing => Some(folder_of(home, id)),
            (Self::Home { home, .. }, Some(id)) => Some(meant(home, id)?),
            (Self::Home { .. }, None) if pairing => None,
            (Self::Home { home, .. }, None) => match &*known(home) {
                [] => provisioned::cut_off(home, None),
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

    /// Makes sure that something can be kept here, before a code is spent on it.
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

    /// The folder for a patient's new keys: the one that is `held`, unless it bears another patient's name.
    pub(crate) fn take(&self, id: &PatientId, held: Option<Arc<Store>>) -> Result<Arc<Store>, StoreError> {
        let fits = |held: &Arc<Store>| match self {
            Self::Folder(_) => true,
            Self::Home { home, .. } => held.path().as_os_str().eq_ignore_ascii_case(folder_of(home, id)),
        };
        held.filter(fits).map_or_else(|| self.open(id).map(Arc::new), Ok)
    }

    /// Opens the folder of a patient, making it if it is not there.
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

/// The folder of the patient of this id, or of the only one whose id differs from it by its case alone.
fn meant(home: &Path, id: &PatientId) -> Result<PathBuf, StoreError> {
    let exact = folder_of(home, id);
    let mut alike = known(home);
    alike.retain(|known| known.eq_ignore_ascii_case(id.as_str()));
    match &*alike {
        _ if exact.join(IDENTITY).exists() => Ok(exact),
        [] => Ok(provisioned::cut_off(home, Some(id)).unwrap_or(exact)),
        [only] => Ok(home.join(format!("{PROGRAM}-{only}"))),
        _ => Err(StoreError::WhichOne(alike)),
    }
}

/// Who is kept below a folder: ids, and what the clinic calls them.
#[must_use]
pub fn patients(home: &Path) -> Vec<(String, Option<String>)> {
    let name = |id: &str| {
        let kept = fs::read(home.join(format!("{PROGRAM}-{id}")).join(NAMES)).ok()?;
        let names: Names = serde_json::from_slice(&kept).ok()?;
        Some(harmless(&names.patient)).filter(|name| !name.is_empty())
    };
    known(home).into_iter().map(|id| (id.clone(), name(&id))).collect()
}

/// Ids that have a stored identity; a folder without one is a pairing that failed.
fn known(home: &Path) -> Vec<String> {
    let mut ids = datadir::existing(home, PROGRAM);
    ids.retain(|id| {
        let folder = home.join(format!("{PROGRAM}-{id}"));
        further::is_paired(&folder) || !further::kept(&folder).is_empty()
    });
    ids
}

/// Who this computer is, and for whom, since pairing.
#[derive(Debug, Clone)]
pub struct Binding {
    pub patient: PatientId,
    /// The patient's keys, made here.
    pub identity: Arc<ClientIdentity>,
    pub gateway: PinnedGateway,
    /// Its alert keys before that, the oldest first: only for what is kept here since then.
    pub former: Vec<identity::VerifyingKey>,
    /// The latest life of that gateway.
    pub life: Life,
    pub paired: UnixMillis,
    /// What provisioning gave it; none after an invitation.
    pub certified: Option<Certified>,
}

impl Binding {
    /// The gateway's alert keys since pairing, the oldest first.
    pub(crate) fn alert_keys(&self) -> impl Iterator<Item = &identity::VerifyingKey> {
        self.former.iter().chain([&self.gateway.alerts])
    }
}

/// An alert that was accepted once, and how far it came.
#[derive(Debug, Clone)]
pub struct KeptAlert {
    /// The alert, as signed.
    pub alert: Alert,
    /// When it came first.
    pub seen: UnixMillis,
    pub stage: Stage,
    /// When a person had read it, by this computer's clock; not known of those that earlier releases kept.
    pub read: Option<UnixMillis>,
}

/// A patient's data folder, locked.
#[derive(Debug)]
pub struct Store {
    folder: DataDir,
    /// Held while keys are written: a write that was given up on a slow disk must not land on a later one.
    keys: Mutex<()>,
}

impl Store {
    /// Opens and locks a folder. On a read-only disk what is there is read, and nothing can be kept.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let store = Self { folder: DataDir::open_at_least_to_read(path)?, keys: Mutex::default() };
        // A write that was cut off leaves its draft behind; what it should have replaced is whole.
        for name in store.files()?.iter().filter(|name| name.ends_with(".new")) {
            match store.remove(name) {
                // It holds keys.
                Err(error) if name.starts_with(IDENTITY) => return Err(error),
                Err(error) => tracing::warn!(%error, "a draft of earlier stays"),
                Ok(_) => {}
            }
        }
        Ok(store)
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Whether anything can be kept.
    ///
    /// # Errors
    /// [`StoreError`] that says why not.
    pub fn writable(&self) -> Result<(), StoreError> {
        Ok(datadir::writable(self.path())?)
    }

    /// Who this is, if it was paired.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn binding(&self) -> Result<Option<Binding>, StoreError> {
        let Some(kept) = self.read::<KeptBinding>(IDENTITY)? else { return Ok(None) };
        kept.restore().map(Some).map_err(|what| self.damaged(IDENTITY, what))
    }

    /// Keeps who this is, in place of who it was. What belonged to the old one is gone first.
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

    /// Keeps what was learnt about the gateway since.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn update_binding(&self, binding: &Binding) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.write_as(IDENTITY, &KeptBinding::of(binding), binding.certified.is_some())
    }

    /// Takes the ticket out: it is gone from the disk before it is used, because it works once. One that cannot go is not used.
    #[must_use]
    pub fn take_ticket(&self, now: UnixMillis) -> Option<Ticket> {
        // A ticket that cannot be read is worth no more than none: a full login follows.
        let kept = self.read::<KeptTicket>(TICKET).ok().flatten();
        let is_gone = self.remove(TICKET).unwrap_or(false);
        kept.filter(|kept| is_gone && !kept.expired(now)).and_then(KeptTicket::restore)
    }

    /// Keeps a ticket until [`Self::take_ticket`].
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_ticket(&self, ticket: &Ticket, expires: UnixMillis) -> Result<(), StoreError> {
        self.write(TICKET, &KeptTicket::of(ticket, expires))
    }

    /// Deletes the ticket, if there is one.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn drop_ticket(&self) -> Result<(), StoreError> {
        self.remove(TICKET).map(drop)
    }

    /// What people call the clinic and the patient, as far as the gateway has said it. Names that cannot be read are only
    /// missing from the screen until it says them again.
    #[must_use]
    pub fn names(&self) -> Names {
        let kept = self.read::<Names>(NAMES).unwrap_or_else(|error| {
            tracing::warn!(%error, "the names are left out");
            None
        });
        let fits = |names: &Names| {
            [&names.clinic, &names.phone, &names.patient].iter().all(|name| name.len() <= MAX_NAME)
        };
        kept.filter(fits).unwrap_or_default()
    }

    /// Keeps the names, so that the screen can say whom to call while there is no connection.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_names(&self, names: &Names) -> Result<(), StoreError> {
        self.write(NAMES, names)
    }

    /// When the patient called for help, if staff have not accepted it.
    #[must_use]
    pub fn call(&self) -> Option<UnixMillis> {
        let kept = self.read::<KeptCall>(CALL).ok().flatten();
        kept.map(|kept| kept.called)
    }

    /// Keeps that, or forgets it.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_call(&self, called: Option<UnixMillis>) -> Result<(), StoreError> {
        called.map_or_else(|| self.remove(CALL).map(drop), |called| self.write(CALL, &KeptCall { called }))
    }

    pub(crate) fn is_worn(&self) -> bool {
        self.path().join(WORN).exists()
    }

    pub(crate) fn keep_worn(&self, is_worn: bool) -> Result<(), StoreError> {
        if is_worn { Ok(self.folder.write(WORN, &[])?) } else { self.remove(WORN).map(drop) }
    }

    /// Where the gateway was when it last let this patient in.
    #[must_use]
    pub fn address(&self) -> Option<String> {
        let kept = self.read::<KeptAddress>(ADDRESS).ok().flatten();
        kept.map(|kept| kept.gateway).filter(|address| parse_address(address).is_ok())
    }

    /// Keeps it, if it is another one.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_address(&self, gateway: &str) -> Result<(), StoreError> {
        if self.address().as_deref() == Some(gateway) {
            return Ok(());
        }
        self.write(ADDRESS, &KeptAddress { gateway: gateway.to_owned() })
    }

    /// The alerts that are remembered, oldest first; forgets those that are too old. What this gateway did not sign
    /// is left out, and so is a file that cannot be used: one alert of earlier must not keep new ones away.
    ///
    /// # Errors
    /// [`StoreError`], if the folder cannot be listed.
    pub fn alerts(
        &self,
        gateway: &[identity::VerifyingKey],
        now: UnixMillis,
    ) -> Result<Vec<KeptAlert>, StoreError> {
        let mut alerts = Vec::new();
        for name in self.files()? {
            let id = name.strip_prefix("alert-").and_then(|rest| rest.strip_suffix(".json"));
            let Some(id) = id.and_then(|id| id.parse::<AlertId>().ok()) else { continue };
            if created(id) + MEMORY < now {
                if let Err(error) = self.remove(&name) {
                    tracing::warn!(%error, "a forgotten alert stays on the disk");
                }
                continue;
            }
            match self.read::<AlertFile>(&name) {
                Ok(kept) => alerts.extend(kept.and_then(|kept| kept.restore(gateway))),
                Err(error) => tracing::warn!(%error, "an alert of earlier is left out"),
            }
        }
        alerts.sort_by_key(|kept| kept.alert.id());
        Ok(alerts)
    }

    /// Keeps an alert and how far it came. Once this returns it survives a power cut.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_alert(&self, kept: &KeptAlert) -> Result<(), StoreError> {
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
        // Large enough that it does not grow and leave copies of keys behind.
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

    /// Whether it is gone: what lies on a read-only disk stays there.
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

/// When an alert's id was made: the first 48 bits of a version 7 UUID.
pub(crate) fn created(id: AlertId) -> UnixMillis {
    UnixMillis(id.as_bytes().iter().take(6).fold(0, |time, byte| time << 8 | u64::from(*byte)))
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
