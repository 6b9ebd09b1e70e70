//! What provisioning adds to a folder: a binding with a certificate, sealed to this machine like its ticket, which lies in
//! `pending.json` until it has logged in. One rename makes it the identity, so a power cut leaves the old one or the new one whole.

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
    ADDRESS, Binding, CALL, IDENTITY, KeptBinding, KeptTicket, NAMES, PENDING, PROGRAM, Store, StoreError,
    TICKET, WORN,
};

/// What a provisioned computer shows in TLS.
#[derive(Debug, Clone)]
pub struct Certified {
    pub configuration: Configuration,
    /// The certificate's private key, made here.
    pub key: Arc<SigningKey>,
}

impl Binding {
    /// Where its configuration says that the gateway is.
    pub(crate) fn address(&self) -> Option<String> {
        self.certified.as_ref().map(|certified| certified.configuration.address().to_owned())
    }
}

/// The folder of the latest first provisioning that did not come to its end.
pub(super) fn cut_off(home: &Path, wanted: Option<&PatientId>) -> Option<PathBuf> {
    let mut ids = datadir::existing(home, PROGRAM);
    ids.retain(|id| wanted.is_none_or(|wanted| id.eq_ignore_ascii_case(wanted.as_str())));
    let folders = ids.iter().map(|id| home.join(format!("{PROGRAM}-{id}")));
    let pending =
        folders.filter_map(|folder| Some((folder.join(PENDING).metadata().ok()?.modified().ok()?, folder)));
    pending.max().map(|(_, folder)| folder)
}

impl Store {
    /// One that cannot be read must not keep the old binding from working.
    pub(crate) fn pending(&self) -> Option<Binding> {
        let kept = self.read::<KeptBinding>(PENDING);
        kept.inspect_err(|error| tracing::warn!(%error, "a new configuration is left out"))
            .ok()??
            .restore()
            .ok()
    }

    pub(crate) fn keep_pending(&self, binding: &Binding) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.write_as(PENDING, &KeptBinding::of(binding), true)
    }

    pub(crate) fn drop_pending(&self) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.remove(PENDING).map(drop)
    }

    /// The pending binding takes the old one's place. Messages, names and a call for help stay.
    pub(crate) fn promote(&self) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        self.drop_ticket()?;
        self.remove(ADDRESS)?;
        let path = self.path().join(IDENTITY);
        let moved = fs::rename(self.path().join(PENDING), &path)
            .and_then(|()| fs::File::open(self.path())?.sync_all());
        Ok(moved.map_err(|source| DataDirError::Io { action: "write", path, source })?)
    }

    pub(crate) fn keep_sealed_ticket(&self, ticket: &Ticket, expires: UnixMillis) -> Result<(), StoreError> {
        self.write_as(TICKET, &KeptTicket::of(ticket, expires), true)
    }

    /// Deletes all that this program keeps, and nothing else that lies there. The identity goes last: until then the order can be
    /// given again.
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
