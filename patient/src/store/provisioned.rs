//! Stores provisioned credentials and their session ticket, encrypted with this machine's key. New credentials stay in
//! `pending.json` until they log in successfully. An atomic rename activates them, so a power cut leaves either the old
//! or the new set intact.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use crypto::identity::SigningKey;
use host::datadir::{self, DataDirError};
use protocol::{handshake::resume::Ticket, id::PatientId, time::UnixMillis};
use provision::configuration::Configuration;

use super::{
    ADDRESS, Binding, CALL, IDENTITY, IdentityFile, NAMES, PENDING, PROGRAM, Store, StoreError, TICKET,
    TicketFile, WORN,
};

/// The TLS client certificate and key of a provisioned computer.
#[derive(Debug, Clone)]
pub struct ClientCertificate {
    pub configuration: Configuration,
    /// The certificate's private key, generated on this computer.
    pub key: Arc<SigningKey>,
}

impl Binding {
    /// Returns the gateway address from the provisioned configuration, if any.
    pub(crate) fn address(&self) -> Option<String> {
        self.certified.as_ref().map(|certified| certified.configuration.address().to_owned())
    }
}

/// Finds the data directory of the most recently interrupted first-time provisioning.
pub(super) fn find_interrupted(home: &Path, wanted: Option<&PatientId>) -> Option<PathBuf> {
    let mut ids = datadir::existing(home, PROGRAM);
    ids.retain(|id| wanted.is_none_or(|wanted| id.eq_ignore_ascii_case(wanted.as_str())));
    let folders = ids.iter().map(|id| home.join(format!("{PROGRAM}-{id}")));
    let pending =
        folders.filter_map(|folder| Some((folder.join(PENDING).metadata().ok()?.modified().ok()?, folder)));
    pending.max().map(|(_, folder)| folder)
}

impl Store {
    /// Loads the pending credentials. Unreadable ones are ignored, so that the current credentials keep working.
    pub(crate) fn pending(&self) -> Option<Binding> {
        let kept = self.read::<IdentityFile>(PENDING);
        kept.inspect_err(|error| tracing::warn!(%error, "ignoring an unreadable pending configuration"))
            .ok()??
            .restore()
            .ok()
    }

    pub(crate) fn save_pending(&self, binding: &Binding) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.write_as(PENDING, &IdentityFile::of(binding), true)
    }

    pub(crate) fn drop_pending(&self) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.remove(PENDING).map(drop)
    }

    /// Replaces the active credentials with the pending ones. Messages, names and any call for help are preserved.
    pub(crate) fn promote(&self) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.drop_ticket()?;
        self.remove(ADDRESS)?;
        let path = self.path().join(IDENTITY);
        let moved = fs::rename(self.path().join(PENDING), &path)
            .and_then(|()| fs::File::open(self.path())?.sync_all());
        Ok(moved.map_err(|source| DataDirError::Io { action: "write", path, source })?)
    }

    pub(crate) fn save_sealed_ticket(&self, ticket: &Ticket, expires: UnixMillis) -> Result<(), StoreError> {
        self.write_as(TICKET, &TicketFile::of(ticket, expires), true)
    }

    /// Deletes this client's files and leaves other files alone. The identity is deleted last, so that the gateway can
    /// repeat an interrupted erase.
    pub(crate) fn erase(&self) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.writable()?;
        let mut names = self.files()?;
        for name in names.iter().filter(|name| name.starts_with(crate::conversation::FOLDER)) {
            let path = self.path().join(name);
            fs::remove_dir_all(&path).map_err(|source| DataDirError::Io {
                action: "delete",
                path,
                source,
            })?;
        }
        names.retain(|name| name.starts_with("alert-") && name.contains(".json"));
        let own = [
            TICKET,
            NAMES,
            ADDRESS,
            CALL,
            WORN,
            super::audit::AUDIT,
            super::audit::EARLIER,
            PENDING,
            IDENTITY,
        ];
        names.extend(own.into_iter().flat_map(|name| [format!("{name}.new"), name.to_owned()]));
        names.iter().try_for_each(|name| self.remove(name).map(drop))
    }
}
