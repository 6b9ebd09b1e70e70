//! Encrypted, non-volatile configuration storage. Commits alternate between two flash slots, which makes them atomic
//! even on power loss. A device without an intact record is unprovisioned; there is no default configuration.
//!
//! ```text
//! slot   0: "VWC1"   4: version u32   8: sealed length u32   12: nonce 12   24: sealed   then: CRC-32 of all before
//! sealed AES-256-GCM under the board's storage key, AAD = the slot's first 12 bytes and the device's id
//! ```
//! All numbers are little-endian. Fields of the sealed content may be appended but never moved. If both slots are
//! intact, the higher version wins.

use alloc::{vec, vec::Vec};
use core::{fmt, marker::PhantomData, ops::Range};

use crc::{CRC_32_ISO_HDLC, Crc, NoTable};
use crypto::{Secret, aead::AeadKey, purpose::StorageKey};
use embedded_storage::nor_flash::{NorFlashError, NorFlashErrorKind};
use protocol::id::DeviceId;
use rand_core::CryptoRng;
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::flash::Flash;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::LoadedConfig as Found;

const MAGIC: [u8; 4] = *b"VWC1";
const HEADER_LEN: usize = 24;
/// Header bytes authenticated as associated data. The nonce that follows is authenticated implicitly.
const HEADER_AAD_LEN: usize = 12;
/// Zero bytes appended before decoding, so that fields missing from an older record read as `None`, `false` or 0. Extra
/// fields from newer firmware are ignored. A record therefore survives updates and rollbacks, **provided that fields
/// are only ever appended**.
const DECODE_PADDING: usize = 8;
const CRC: Crc<u32, NoTable> = Crc::<u32, NoTable>::new(&CRC_32_ISO_HDLC);

/// An encoded record.
type Content = Zeroizing<Vec<u8>>;

/// The result of loading the configuration from flash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoadedConfig<T> {
    /// The newest intact record.
    Record(T),
    /// Both slots are erased: a new device, or one after a factory reset.
    Nothing,
    /// The slots contain data, but neither holds a valid record for this key and device.
    Unreadable,
}

impl<T> LoadedConfig<T> {
    /// The record, if there is one.
    pub fn record(self) -> Option<T> {
        match self {
            Self::Record(record) => Some(record),
            Self::Nothing | Self::Unreadable => None,
        }
    }
}

/// An error from reading, writing or erasing the configuration. The previous commit remains valid, unless it was being
/// erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The flash driver reported an error.
    #[error("the flash failed: {0}. Try again; if it persists, the chip is faulty")]
    Flash(NorFlashErrorKind),
    /// The configuration region is not an even number of aligned erase pages.
    #[error("the configuration needs an even number of erase pages: correct the board's layout")]
    Layout,
    /// The encoded configuration does not fit in a slot.
    #[error(
        "the configuration takes {needed} bytes and a slot has {slot}: give it more pages in the board's layout"
    )]
    TooBig {
        /// Bytes required.
        needed: usize,
        /// Slot size in bytes.
        slot: usize,
    },
    /// The data read back differs from the data written.
    #[error("the configuration write failed verification: the flash is worn out, replace the device")]
    WornOut,
}

/// Stores one encrypted `T` in flash.
pub struct ConfigStore<T> {
    slots: [Range<u32>; 2],
    key: AeadKey,
    device: DeviceId,
    /// The slot of the newest record and its version.
    newest: Option<(usize, u32)>,
    content: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> ConfigStore<T> {
    /// Opens the store and loads the newest intact record.
    ///
    /// # Errors
    /// [`ConfigError::Flash`] or [`ConfigError::Layout`]. A damaged record is reported through [`LoadedConfig`], not as an
    /// error.
    pub fn open<F: Flash>(
        flash: &mut F,
        range: &Range<u32>,
        key: &Secret<StorageKey>,
        device: DeviceId,
    ) -> Result<(Self, LoadedConfig<T>), ConfigError> {
        let slot = range.end.saturating_sub(range.start) / 2;
        let page = u32::try_from(F::ERASE_SIZE).map_err(|_| ConfigError::Layout)?;
        if slot == 0 || !slot.is_multiple_of(page) || !range.start.is_multiple_of(page) {
            return Err(ConfigError::Layout);
        }
        let middle = range.start + slot;
        let mut store = Self {
            slots: [range.start..middle, middle..range.end],
            key: AeadKey::new(key),
            device,
            newest: None,
            content: PhantomData,
        };
        let [first, second] = &store.slots;
        let records = [store.read(flash, first)?, store.read(flash, second)?];
        let [first, second] = records.each_ref().map(|record| match record {
            LoadedConfig::Record((version, _)) => Some(*version),
            LoadedConfig::Nothing | LoadedConfig::Unreadable => None,
        });
        let newer = usize::from(second > first);
        // To save stack, decode only the newer record, and fall back to the older one if that fails.
        for index in [newer, 1 - newer] {
            if let Some(LoadedConfig::Record((version, content))) = records.get(index)
                && let Ok(record) = postcard::from_bytes(content)
            {
                store.newest = Some((index, *version));
                return Ok((store, LoadedConfig::Record(record)));
            }
        }
        let erased = records.iter().all(|record| matches!(record, LoadedConfig::Nothing));
        Ok((store, if erased { LoadedConfig::Nothing } else { LoadedConfig::Unreadable }))
    }

    fn read<F: Flash>(
        &self,
        flash: &mut F,
        slot: &Range<u32>,
    ) -> Result<LoadedConfig<(u32, Content)>, ConfigError> {
        let Some(bytes) = read_record(flash, slot)? else { return Ok(LoadedConfig::Unreadable) };
        if bytes.is_empty() {
            return Ok(LoadedConfig::Nothing);
        }
        Ok(self.unseal(&bytes).map_or(LoadedConfig::Unreadable, LoadedConfig::Record))
    }

    fn unseal(&self, record: &[u8]) -> Option<(u32, Content)> {
        let (head, sealed) = record.split_first_chunk::<HEADER_LEN>()?;
        let (bound, nonce) = head.split_first_chunk::<HEADER_AAD_LEN>()?;
        let version = u32::from_le_bytes(*head.get(4..)?.first_chunk()?);
        let nonce: &[u8; 12] = nonce.first_chunk()?;
        let opened = self.key.open(nonce, &self.aad(bound), sealed).ok().map(Zeroizing::new)?;
        // Preallocate, because a reallocation would leave a copy of the secrets in freed memory.
        let mut content = Zeroizing::new(Vec::with_capacity(opened.len() + DECODE_PADDING));
        content.extend_from_slice(&opened);
        content.resize(opened.len() + DECODE_PADDING, 0);
        Some((version, content))
    }

    fn aad(&self, bound: &[u8]) -> Vec<u8> {
        [bound, self.device.as_bytes()].concat()
    }

    /// Atomically replaces the stored configuration. After an error, the previous one remains; a power cut leaves the
    /// old or the new one intact.
    ///
    /// # Errors
    /// [`ConfigError`].
    pub fn commit<F: Flash>(
        &mut self,
        flash: &mut F,
        content: &T,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(), ConfigError> {
        let (index, version) = match self.newest {
            Some((index, version)) => (1 - index, version.checked_add(1).ok_or(ConfigError::WornOut)?),
            None => (0, 1),
        };
        let [first, second] = &self.slots;
        let slot = if index == 0 { first } else { second }.clone();
        let mut record = self.seal(version, content, rng)?;
        let intact = record.clone();
        record.extend_from_slice(&CRC.checksum(&record).to_le_bytes());
        record.resize(record.len().next_multiple_of(F::WRITE_SIZE), 0xff);
        if record.len() > slot.len() {
            return Err(ConfigError::TooBig { needed: record.len(), slot: slot.len() });
        }
        flash.erase(slot.start, slot.end)?;
        let written = flash.write(slot.start, &record).map_err(ConfigError::from);
        let kept = written.and_then(|()| match read_record(flash, &slot)? {
            Some(read) if read == intact => Ok(()),
            _ => Err(ConfigError::WornOut),
        });
        if kept.is_err() {
            // The failed write may still have left a valid record, so erase it before the next boot can load it. If
            // the flash cannot erase, that boot will fail anyway.
            flash.erase(slot.start, slot.end).ok();
        }
        kept?;
        self.newest = Some((index, version));
        Ok(())
    }

    fn seal(
        &self,
        version: u32,
        content: &T,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Vec<u8>, ConfigError> {
        // Preallocate, because a reallocation would leave a copy of the secrets in freed memory.
        let room = Vec::with_capacity(2048);
        let too_big = ConfigError::TooBig { needed: usize::MAX, slot: 0 };
        let content = postcard::to_extend(content, room).map(Zeroizing::new).map_err(|_| too_big)?;
        let length = u32::try_from(content.len() + crypto::aead::TAG_LEN).map_err(|_| too_big)?;
        let fields = [MAGIC, version.to_le_bytes(), length.to_le_bytes()];
        let bound = fields.as_flattened();
        let mut nonce = [0; 12];
        rng.fill_bytes(&mut nonce);
        let sealed = self.key.seal(&nonce, &self.aad(bound), &content).map_err(|_| too_big)?;
        Ok([bound, &nonce, &sealed].concat())
    }

    /// Erases the configuration. The newest record is erased last, so that a power cut cannot restore an older one.
    ///
    /// # Errors
    /// [`ConfigError::Flash`]; erase again.
    pub fn erase<F: Flash>(&mut self, flash: &mut F) -> Result<(), ConfigError> {
        let [first, second] = &self.slots;
        let order = if matches!(self.newest, Some((0, _))) { [second, first] } else { [first, second] };
        for slot in order {
            flash.erase(slot.start, slot.end)?;
        }
        self.newest = None;
        Ok(())
    }

    /// Returns the number of commits since the last erase.
    #[must_use]
    pub fn version(&self) -> u32 {
        self.newest.map_or(0, |(_, version)| version)
    }
}

/// The record of a slot without its CRC; empty if the slot is erased, `None` if it is damaged.
fn read_record<F: Flash>(flash: &mut F, slot: &Range<u32>) -> Result<Option<Vec<u8>>, ConfigError> {
    let mut read = |len: usize| -> Result<Option<Vec<u8>>, ConfigError> {
        let mut bytes = vec![0; len.next_multiple_of(F::READ_SIZE)];
        if bytes.len() > slot.len() {
            return Ok(None);
        }
        flash.read(slot.start, &mut bytes)?;
        Ok(Some(bytes))
    };
    let Some(head) = read(HEADER_LEN)? else { return Ok(None) };
    if head.iter().all(|byte| *byte == 0xff) {
        return Ok(Some(Vec::new()));
    }
    let Some((magic, rest)) = head.split_first_chunk::<4>() else { return Ok(None) };
    let length = rest.get(4..).and_then(|rest| rest.first_chunk()).map(|length| u32::from_le_bytes(*length));
    let Some(length) = length.filter(|length| *magic == MAGIC && *length < slot.end - slot.start) else {
        return Ok(None);
    };
    let end = HEADER_LEN + length as usize;
    let Some(mut record) = read(end + 4)? else { return Ok(None) };
    let crc = record.get(end..).and_then(|rest| rest.first_chunk()).map(|crc| u32::from_le_bytes(*crc));
    record.truncate(end);
    Ok((crc == Some(CRC.checksum(&record))).then_some(record))
}

impl<E: NorFlashError> From<E> for ConfigError {
    fn from(error: E) -> Self {
        Self::Flash(error.kind())
    }
}

impl<T> fmt::Debug for ConfigStore<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigStore").field("newest", &self.newest).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
