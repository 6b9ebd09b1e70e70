//! Seals (encrypts) a device's keys with a key derived from the machine ID, so that a copied data directory is unusable
//! elsewhere. This does not stop an attacker who also copies the machine ID or runs code as the same user.

use std::path::{Path, PathBuf};

use crypto::{AeadKey, Prk, Secret, purpose::StorageKey};
use host::{entropy::system_rng, file};
use rand_core::Rng;
use thiserror::Error;
use zeroize::Zeroizing;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::MACHINE_ID_VARIABLE as SETTING;

/// Environment variable naming a file that replaces the system's machine ID, such as a container secret or a TPM-backed
/// credential.
pub const MACHINE_ID_VARIABLE: &str = "VITALWARD_MACHINE_ID";
const MACHINE_ID_FILES: [&str; 2] = ["/etc/machine-id", "/var/lib/dbus/machine-id"];
/// The prefix that identifies a sealed file.
const MAGIC: &[u8] = b"vitalward sealed 1\n";

/// Why keys cannot be sealed or opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SealError {
    /// No usable machine ID was found.
    #[error(
        "this machine has no id to seal keys to; run systemd-machine-id-setup, or set {MACHINE_ID_VARIABLE} to a file of 16 to 4096 random bytes"
    )]
    NoMachine,
    /// The file was sealed on another machine or is damaged.
    #[error(
        "the device's keys are sealed to another machine, or damaged; use the original machine, or provision this one with a new --data-dir and --provision"
    )]
    OtherMachine,
}

/// An encryption key derived from the machine ID.
#[derive(Debug)]
pub struct MachineKey(Prk);

impl MachineKey {
    /// Derives the key of the local machine.
    ///
    /// # Errors
    /// [`SealError::NoMachine`].
    pub fn own() -> Result<Self, SealError> {
        let files = std::env::var_os(MACHINE_ID_VARIABLE)
            .map_or_else(|| MACHINE_ID_FILES.map(PathBuf::from).into(), |named| vec![named.into()]);
        files.iter().find_map(|path: &PathBuf| Self::read(path)).ok_or(SealError::NoMachine)
    }

    /// Derives the key from a machine ID file. Returns `None` if the file is unreadable or the ID is under 16 bytes.
    #[must_use]
    pub fn read(path: &Path) -> Option<Self> {
        let id = Zeroizing::new(file::read(path, 4_096).ok()?);
        (id.trim_ascii().len() >= 16).then(|| Self::of(id.trim_ascii()))
    }

    fn of(id: &[u8]) -> Self {
        Self(Prk::extract(MAGIC, &[id]))
    }

    /// Returns eight hexadecimal digits that identify the machine without revealing its ID.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        hex::encode_upper(self.0.expand::<StorageKey, 4>("machine name", &[]).expose())
    }

    /// Encrypts a secret and returns the sealed file's content.
    ///
    /// # Errors
    /// Fails only if the secret exceeds the cipher's length limit.
    pub fn seal(&self, secret: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut salt = [0; 32];
        system_rng().fill_bytes(&mut salt);
        let key = self.key(&salt);
        let sealed = key.seal(key.only_nonce(), MAGIC, secret).map_err(|_| SealError::NoMachine)?;
        Ok([MAGIC, &salt, &sealed].concat())
    }

    /// Decrypts data sealed with this key. Returns `None` for any other data.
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

/// Decrypts a file's content if it is sealed, and otherwise returns it unchanged.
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
    fn sealed_data_opens_only_on_the_same_machine() {
        let sealed = MachineKey::of(b"one machine").seal(b"a private key").unwrap();
        assert!(!String::from_utf8_lossy(&sealed).contains("private"));
        assert_eq!(MachineKey::of(b"one machine").open(&sealed).unwrap(), b"a private key");
        assert_eq!(MachineKey::of(b"another").open(&sealed), None);
        assert_eq!(*open(b"of a release".to_vec()).unwrap(), b"of a release");
    }

    #[test]
    fn uninitialised_machine_id_is_rejected() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "uninitialized\n").unwrap();
        assert!(MachineKey::read(file.path()).is_none());
    }
}
