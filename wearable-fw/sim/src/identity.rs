//! What the maker gives a device, for life: its UUID and the key that seals its configuration. Files of mode 0600 in the
//! data folder stand for the board's own key store. Knows no gateway.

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

/// In the device's folder: its UUID, as text.
pub const DEVICE_ID: &str = "device-id";
/// In the device's folder: 32 bytes that seal its configuration; once it is provisioned, sealed to the machine.
pub const STORAGE_KEY: &str = "storage-key";
/// In the device's folder: whose firmware it takes.
pub const MAKER: &str = "maker.pub";
/// In the device's folder: where its gateway was last.
const GATEWAY: &str = "gateway";
/// In the device's folder: its flash.
pub const FLASH: &str = "flash";

/// An identity that cannot be read or kept.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The data folder refused.
    #[error(transparent)]
    Folder(#[from] DataDirError),
    /// This is not its machine.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// A file is not what this program wrote.
    #[error("{0} in the data folder is damaged; restore it, or start a new device with another --name")]
    Damaged(&'static str),
    /// A device without it is another one: what it keeps could not be read, or would be sent as somebody else's.
    #[error(
        "{0} is missing in the data folder of a device that was made already; restore it, or start a new device with \
         another --name. What this one keeps is of no use without it."
    )]
    Missing(&'static str),
}

/// Who the device is.
#[derive(Debug)]
pub struct Identity {
    pub device: DeviceId,
    /// Seals its configuration.
    pub storage_key: Secret<StorageKey>,
}

impl Identity {
    /// The identity in a folder, made if there is no device yet. Before the flash is: where that is, or a maker's key, both
    /// halves of an identity were.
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

/// Seals the storage key, and with it all keys, to this machine, unless it is.
pub(crate) fn seal_keys(dir: &DataDir) -> Result<(), IdentityError> {
    if let Some(bare) = dir.read(STORAGE_KEY)?.map(Zeroizing::new).filter(|key| key.len() == 32) {
        dir.write(STORAGE_KEY, &MachineKey::own()?.seal(&bare)?)?;
    }
    Ok(())
}

/// Where the gateway of the device in this folder was when it last answered.
#[must_use]
pub fn last_gateway(data_dir: &Path) -> Option<String> {
    let kept = fs::read_to_string(data_dir.join(GATEWAY)).ok()?;
    parse_address(kept.trim()).ok()
}

/// Keeps it, if it is another one.
pub(crate) fn keep_gateway(dir: &DataDir, address: &str) {
    if last_gateway(dir.path()).as_deref() != Some(address)
        && let Err(error) = dir.write(GATEWAY, format!("{address}\n").as_bytes())
    {
        tracing::warn!(%error, "the gateway's address could not be kept");
    }
}

/// Forgets it.
pub(crate) fn forget_gateway(dir: &DataDir) {
    // There may be none, and it is no secret.
    fs::remove_file(dir.path().join(GATEWAY)).ok();
}

/// A maker's public key as its file has it: 64 hex digits.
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
    fn a_making_that_was_cut_off_goes_on_and_a_storage_key_that_is_lost_is_never_replaced() {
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
    fn an_identity_is_made_once_and_never_replaced() {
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
