//! Seals a device's keys to its machine, so that a copy of its folder opens nowhere else. The machine is known by its id; whoever
//! copies that too, or runs a program on the machine as its user, is not kept out.

use std::path::{Path, PathBuf};

use crypto::{AeadKey, Prk, Secret, purpose::StorageKey};
use host::{entropy::system_rng, file};
use rand_core::Rng;
use thiserror::Error;
use zeroize::Zeroizing;

/// Names a file to use in the place of the system's: a secret of a container, or a credential that a TPM unseals.
pub const SETTING: &str = "VITALWARD_MACHINE_ID";
const SYSTEMS: [&str; 2] = ["/etc/machine-id", "/var/lib/dbus/machine-id"];
/// How a sealed file begins.
const MAGIC: &[u8] = b"vitalward sealed 1\n";

/// Why keys cannot be sealed or opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SealError {
    /// Nothing tells this machine from others.
    #[error(
        "this machine has no id to seal keys to; run systemd-machine-id-setup, or let {SETTING} name a file of 16 to 4096 random bytes"
    )]
    NoMachine,
    /// Sealed elsewhere, or damaged.
    #[error(
        "its keys are sealed to another machine, or damaged; use it there, or provision this one with a new --data-dir and --provision"
    )]
    OtherMachine,
}

/// What only this machine has.
#[derive(Debug)]
pub struct MachineKey(Prk);

impl MachineKey {
    /// This machine's.
    ///
    /// # Errors
    /// [`SealError::NoMachine`].
    pub fn own() -> Result<Self, SealError> {
        let files = std::env::var_os(SETTING)
            .map_or_else(|| SYSTEMS.map(PathBuf::from).into(), |named| vec![named.into()]);
        files.iter().find_map(|path: &PathBuf| Self::read(path)).ok_or(SealError::NoMachine)
    }

    /// Of the machine whose id is in this file.
    #[must_use]
    pub fn read(path: &Path) -> Option<Self> {
        let id = Zeroizing::new(file::read(path, 4_096).ok()?);
        (id.trim_ascii().len() >= 16).then(|| Self::of(id.trim_ascii()))
    }

    fn of(id: &[u8]) -> Self {
        Self(Prk::extract(MAGIC, &[id]))
    }

    /// Names the machine, and tells nothing of its id: eight hexadecimal digits.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        hex::encode_upper(self.0.expand::<StorageKey, 4>("machine name", &[]).expose())
    }

    /// What to write into the file.
    ///
    /// # Errors
    /// None that a length which fits into memory can cause.
    pub fn seal(&self, secret: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut salt = [0; 32];
        system_rng().fill_bytes(&mut salt);
        let key = self.key(&salt);
        let sealed = key.seal(key.only_nonce(), MAGIC, secret).map_err(|_| SealError::NoMachine)?;
        Ok([MAGIC, &salt, &sealed].concat())
    }

    /// What this machine has sealed.
    #[must_use]
    pub fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (salt, sealed) = sealed.strip_prefix(MAGIC)?.split_first_chunk()?;
        let key = self.key(salt);
        key.open(key.only_nonce(), MAGIC, sealed).ok()
    }

    fn key(&self, salt: &[u8; 32]) -> AeadKey {
        let key: Secret<StorageKey> = self.0.expand("machine seal", &[salt]);
        AeadKey::new(&key)
    }
}

/// What is in a file: opened if it is sealed, as it is if not.
///
/// # Errors
/// [`SealError`].
pub fn open(file: Vec<u8>) -> Result<Zeroizing<Vec<u8>>, SealError> {
    if !file.starts_with(MAGIC) {
        return Ok(file.into());
    }
    MachineKey::own()?.open(&file).map(Zeroizing::new).ok_or(SealError::OtherMachine)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_one_machine_seals_opens_on_no_other() {
        let sealed = MachineKey::of(b"one machine").seal(b"a private key").unwrap();
        assert!(!String::from_utf8_lossy(&sealed).contains("private"));
        assert_eq!(MachineKey::of(b"one machine").open(&sealed).unwrap(), b"a private key");
        assert_eq!(MachineKey::of(b"another").open(&sealed), None);
        assert_eq!(*open(b"of a release".to_vec()).unwrap(), b"of a release");
    }

    #[test]
    fn an_id_that_was_never_set_is_none() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "uninitialized\n").unwrap();
        assert!(MachineKey::read(file.path()).is_none());
    }
}
