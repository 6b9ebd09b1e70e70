//! A device's permanent identity: its UUID and the key that encrypts its configuration. Files with mode 0600 in the
//! data directory stand in for a hardware key store.

use std::{fs, path::Path};

use crypto::{Secret, identity::VerifyingKey, purpose::StorageKey};
use host::{
    command_line::parse_address,
    datadir::{DataDir, DataDirError},
    entropy::system_rng,
    file,
};
use protocol::id::DeviceId;
use provision::seal::{self, MachineKey, SealError};
use rand_core::Rng;
use thiserror::Error;
use zeroize::Zeroizing;

/// Name of the file that holds the device's UUID as text.
pub const DEVICE_ID: &str = "device-id";
/// Name of the file that holds the 32-byte key encrypting the configuration. It is sealed to the machine after
/// provisioning.
pub const STORAGE_KEY: &str = "storage-key";
/// Name of the file that holds the manufacturer's public key for verifying firmware.
pub const MAKER: &str = "maker.pub";
/// Name of the file that holds the last gateway address.
const GATEWAY: &str = "gateway";
/// Name of the file that backs the simulated flash.
pub const FLASH: &str = "flash";

/// Why a device identity cannot be read or stored.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The data directory cannot be accessed.
    #[error(transparent)]
    Folder(#[from] DataDirError),
    /// The storage key cannot be sealed or unsealed on this machine.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The named identity file is malformed.
    #[error("{0} in the data directory is damaged; restore it, or start a new device with another --name")]
    Damaged(&'static str),
    /// The named identity file is missing. It is not regenerated, because stored data would become unreadable or be
    /// attributed to another device.
    #[error(
        "{0} is missing from this device's data directory; restore it, or start a new device with \
         another --name. The stored data is unusable without that file."
    )]
    Missing(&'static str),
}

/// A device's permanent ID and storage key.
#[derive(Debug)]
pub struct Identity {
    pub device: DeviceId,
    /// The key that encrypts the device's configuration.
    pub storage_key: Secret<StorageKey>,
}

impl Identity {
    /// Loads the identity from a data directory, or creates one for a new device. If a flash or manufacturer key file
    /// exists, the device is not new, and a missing identity file is an error.
    ///
    /// # Errors
    /// [`IdentityError`].
    pub fn open(dir: &DataDir) -> Result<Self, IdentityError> {
        let storage_key = match dir.read(STORAGE_KEY)?.map(seal::open).transpose()? {
            Some(bytes) => {
                let bytes: [u8; 32] =
                    bytes.as_slice().try_into().map_err(|_| IdentityError::Damaged(STORAGE_KEY))?;
                Secret::new(bytes)
            }
            None if [DEVICE_ID, MAKER, FLASH].iter().any(|name| dir.path().join(name).exists()) => {
                return Err(IdentityError::Missing(STORAGE_KEY));
            }
            None => {
                let fresh = Secret::generate(&mut system_rng());
                dir.write(STORAGE_KEY, fresh.expose())?;
                fresh
            }
        };
        let device = match dir.read(DEVICE_ID)? {
            Some(text) => String::from_utf8(text)
                .ok()
                .and_then(|text| text.trim().parse().ok())
                .ok_or(IdentityError::Damaged(DEVICE_ID))?,
            None if [MAKER, FLASH].iter().any(|name| dir.path().join(name).exists()) => {
                return Err(IdentityError::Missing(DEVICE_ID));
            }
            None => {
                let mut random = [0; 16];
                system_rng().fill_bytes(&mut random);
                let fresh = DeviceId::from_random(random);
                dir.write(DEVICE_ID, format!("{fresh}\n").as_bytes())?;
                fresh
            }
        };
        Ok(Self { device, storage_key })
    }
}

/// Seals the storage key, which protects all other keys, to this machine. Does nothing if it is already sealed.
pub(crate) fn seal_keys(dir: &DataDir) -> Result<(), IdentityError> {
    if let Some(bare) = dir.read(STORAGE_KEY)?.map(Zeroizing::new).filter(|key| key.len() == 32) {
        dir.write(STORAGE_KEY, &MachineKey::own()?.seal(&bare)?)?;
    }
    Ok(())
}

/// Returns the gateway address saved at the device's last session.
#[must_use]
pub fn last_gateway(data_dir: &Path) -> Option<String> {
    let kept = fs::read_to_string(data_dir.join(GATEWAY)).ok()?;
    parse_address(kept.trim()).ok()
}

/// Saves the gateway address if it has changed.
pub(crate) fn save_gateway(dir: &DataDir, address: &str) {
    if last_gateway(dir.path()).as_deref() != Some(address)
        && let Err(error) = dir.write(GATEWAY, format!("{address}\n").as_bytes())
    {
        tracing::warn!(%error, "cannot save the gateway's address");
    }
}

/// Deletes the saved gateway address.
pub(crate) fn forget_gateway(dir: &DataDir) {
    // Ignore errors: the file may not exist, and the address is not secret.
    fs::remove_file(dir.path().join(GATEWAY)).ok();
}

/// Parses a manufacturer's public key file, which holds 64 hex digits.
#[must_use]
pub fn parse_maker(text: &[u8]) -> Option<VerifyingKey> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(file::text(text).ok()?.trim(), &mut bytes).ok()?;
    VerifyingKey::from_bytes(&bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creation_resumes_but_never_replaces_a_lost_key() {
        let parent = tempfile::tempdir().unwrap();
        let dir = DataDir::open(&parent.path().join("w")).unwrap();
        let made = Identity::open(&dir).unwrap();
        fs::remove_file(dir.path().join(DEVICE_ID)).unwrap();
        let again = Identity::open(&dir).unwrap();
        assert_eq!(made.storage_key.expose(), again.storage_key.expose());
        fs::remove_file(dir.path().join(STORAGE_KEY)).unwrap();
        for others in [[Some(DEVICE_ID), None], [None, Some(MAKER)], [None, Some(FLASH)]] {
            for name in [DEVICE_ID, MAKER, FLASH] {
                fs::remove_file(dir.path().join(name)).ok();
            }
            others.into_iter().flatten().for_each(|name| dir.write(name, b"x").unwrap());
            let refused = Identity::open(&dir).unwrap_err().to_string();
            assert!(
                refused.contains("storage-key is missing") && refused.contains("another --name"),
                "{refused}"
            );
        }
    }

    #[test]
    fn identity_is_created_once_and_never_replaced() {
        let parent = tempfile::tempdir().unwrap();
        let dir = DataDir::open(&parent.path().join("w")).unwrap();
        let made = Identity::open(&dir).unwrap();
        let again = Identity::open(&dir).unwrap();
        assert_eq!(made.device, again.device);
        assert_eq!(made.storage_key.expose(), again.storage_key.expose());
        for name in [DEVICE_ID, STORAGE_KEY] {
            let good = dir.read(name).unwrap().unwrap();
            dir.write(name, b"nonsense").unwrap();
            assert!(matches!(Identity::open(&dir), Err(IdentityError::Damaged(file)) if file == name));
            dir.write(name, &good).unwrap();
        }
        dir.write(FLASH, b"").unwrap();
        for name in [DEVICE_ID, STORAGE_KEY] {
            let good = dir.read(name).unwrap().unwrap();
            fs::remove_file(dir.path().join(name)).unwrap();
            assert!(matches!(Identity::open(&dir), Err(IdentityError::Missing(file)) if file == name));
            dir.write(name, &good).unwrap();
        }
        assert!(!format!("{made:?}").contains(&format!("{:?}", made.storage_key.expose())));
    }
}
