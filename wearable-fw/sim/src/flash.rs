//! File-backed NOR flash, modelled on the W25Q64 (8 MiB, 4 KiB erase pages). Each operation is durable, and power cuts
//! and bit flips can be injected.
//!
//! The file stores the complement of each byte, so that a new sparse file reads as erased flash.

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use embedded_storage::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashError, NorFlashErrorKind, ReadNorFlash, check_erase,
    check_read, check_write,
};
use thiserror::Error;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::FaultInjector as Trouble;

/// Erase page size in bytes.
pub const PAGE: u32 = 4_096;
/// Read and write granularity in bytes.
const WORD: usize = 4;

/// Why a flash operation failed.
#[derive(Debug, Error)]
pub enum FlashError {
    /// An access was out of bounds or misaligned, which is a bug.
    #[error("flash access is out of bounds or misaligned: {0}")]
    Address(NorFlashErrorKind),
    /// A write tried to set cleared bits, which only an erase can do. This is a bug.
    #[error("a write at {0:#x} would set bits that are cleared")]
    BitsNotErased(u32),
    /// A simulated power cut occurred. Reopening the flash restores power.
    #[error("the flash has lost power")]
    NoPower,
    /// An I/O error on the backing file.
    #[error("cannot use the flash file: {0}")]
    File(#[from] io::Error),
}

impl NorFlashError for FlashError {
    fn kind(&self) -> NorFlashErrorKind {
        match self {
            Self::Address(kind) => *kind,
            Self::BitsNotErased(_) | Self::NoPower | Self::File(_) => NorFlashErrorKind::Other,
        }
    }
}

/// The durability of flash writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durable {
    /// Writes are synced to disk and survive a power cut on the host.
    Disk,
    /// Writes survive a process exit but are not synced, which is faster for large fleets.
    Program,
}

#[derive(Debug)]
pub struct FileFlash {
    file: Arc<File>,
    capacity: u32,
    durable: Durable,
    faults: FaultInjector,
    /// The file and size of a second flash chip, addressed after the first.
    second: Option<(PathBuf, u32)>,
}

/// Injects flash faults. It stays valid across device reboots.
#[derive(Debug, Clone)]
pub struct FaultInjector {
    file: Arc<File>,
    capacity: u32,
    power: Arc<Mutex<Power>>,
}

#[derive(Debug, Default)]
struct Power {
    /// Cut power during the nth write or erase from now, where 1 is the next.
    cut_in: Option<u32>,
    is_off: bool,
}

impl FileFlash {
    /// Opens a flash file, creating an erased one with mode 0600 if needed. `capacity` must be a multiple of [`PAGE`].
    ///
    /// # Errors
    /// Fails on an I/O error, or if the existing file has a different size.
    pub fn open(path: &Path, capacity: u32, durable: Durable) -> io::Result<Self> {
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o600).open(path)?;
        match file.metadata()?.len() {
            // The file is new, or its creation was interrupted.
            0 => {
                file.set_len(capacity.into())?;
                file.sync_all()?;
            }
            length if length != u64::from(capacity) => {
                let message = format!(
                    "the file has {length} bytes instead of {capacity}; restore it, or start a new device with another --name"
                );
                return Err(io::Error::new(io::ErrorKind::InvalidData, message));
            }
            _ => {}
        }
        let file = Arc::new(file);
        let faults = FaultInjector { file: Arc::clone(&file), capacity, power: Arc::default() };
        Ok(Self { file, capacity, durable, faults, second: None })
    }

    /// Restores power and reopens the flash for a reboot.
    #[must_use]
    pub fn power_on(faults: &FaultInjector, durable: Durable) -> Self {
        *faults.power() = Power::default();
        let FaultInjector { file, capacity, .. } = faults;
        Self { file: Arc::clone(file), capacity: *capacity, durable, faults: faults.clone(), second: None }
    }

    /// Adds a second flash chip, addressed after the first and subject to the same power cuts.
    pub(crate) fn with_second(self, path: PathBuf, capacity: u32) -> io::Result<Self> {
        Self::open(&path, capacity, self.durable)?;
        Ok(Self { second: Some((path, capacity)), ..self })
    }

    /// Maps a flash address to a file and offset. The second chip's file is opened on demand to save file descriptors
    /// in a fleet.
    fn locate(&self, offset: u32) -> io::Result<(Arc<File>, u64)> {
        Ok(match self.second.as_ref().zip(offset.checked_sub(self.capacity)) {
            Some(((path, _), at)) => {
                (Arc::new(OpenOptions::new().read(true).write(true).open(path)?), at.into())
            }
            None => (Arc::clone(&self.file), offset.into()),
        })
    }

    /// Returns the fault injector for this flash.
    #[must_use]
    pub fn trouble(&self) -> FaultInjector {
        self.faults.clone()
    }

    /// Returns how many of `length` bytes get written: all of them, or half if a scheduled power cut occurs now.
    fn allowed(&self, length: usize) -> Result<usize, FlashError> {
        let mut power = self.faults.power();
        if power.is_off {
            return Err(FlashError::NoPower);
        }
        match &mut power.cut_in {
            Some(1) => {
                power.is_off = true;
                Ok(length / 2)
            }
            Some(left) => {
                *left -= 1;
                Ok(length)
            }
            None => Ok(length),
        }
    }

    fn put(&self, offset: u32, complement: &[u8]) -> Result<(), FlashError> {
        let whole = complement.len();
        let done = self.allowed(whole)?;
        let (file, at) = self.locate(offset)?;
        file.write_all_at(complement.get(..done).unwrap_or_default(), at)?;
        if self.durable == Durable::Disk {
            file.sync_data()?;
        }
        if done < whole { Err(FlashError::NoPower) } else { Ok(()) }
    }
}

impl FaultInjector {
    fn power(&self) -> MutexGuard<'_, Power> {
        self.power.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Schedules a power cut during the `n`th write or erase from now, where 1 is the next.
    pub fn cut_at(&self, n: u32) {
        self.power().cut_in = Some(n.max(1));
    }

    /// Whether power has failed.
    #[must_use]
    pub fn is_off(&self) -> bool {
        self.power().is_off
    }

    /// Returns the flash capacity in bits.
    #[must_use]
    pub const fn bits(&self) -> u32 {
        self.capacity * 8
    }

    /// Flips one bit, as radiation or wear would.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn flip(&self, bit: u32) -> io::Result<()> {
        let (place, mut byte) = (u64::from(bit % self.bits() / 8), [0]);
        self.file.read_exact_at(&mut byte, place)?;
        self.file.write_all_at(&byte.map(|byte| byte ^ 1 << (bit % 8)), place)
    }
}

impl ErrorType for FileFlash {
    type Error = FlashError;
}

impl ReadNorFlash for FileFlash {
    const READ_SIZE: usize = WORD;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), FlashError> {
        if self.faults.is_off() {
            return Err(FlashError::NoPower);
        }
        check_read(self, offset, bytes.len()).map_err(FlashError::Address)?;
        let (file, at) = self.locate(offset)?;
        file.read_exact_at(bytes, at)?;
        bytes.iter_mut().for_each(|byte| *byte = !*byte);
        Ok(())
    }

    fn capacity(&self) -> usize {
        (self.capacity + self.second.as_ref().map_or(0, |(_, capacity)| *capacity)) as usize
    }
}

impl NorFlash for FileFlash {
    const WRITE_SIZE: usize = WORD;
    const ERASE_SIZE: usize = PAGE as usize;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), FlashError> {
        check_erase(self, from, to).map_err(FlashError::Address)?;
        (from..to).step_by(Self::ERASE_SIZE).try_for_each(|page| self.put(page, &[0; PAGE as usize]))
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), FlashError> {
        check_write(self, offset, bytes.len()).map_err(FlashError::Address)?;
        let mut there = vec![0; bytes.len()];
        self.read(offset, &mut there)?;
        if there.iter().zip(bytes).any(|(old, new)| new & !old != 0) {
            return Err(FlashError::BitsNotErased(offset));
        }
        let complement: Vec<u8> = bytes.iter().map(|byte| !byte).collect();
        self.put(offset, &complement)
    }
}

impl MultiwriteNorFlash for FileFlash {}

#[cfg(test)]
mod tests {
    use super::*;

    fn flash() -> (tempfile::TempDir, FileFlash) {
        let folder = tempfile::tempdir().unwrap();
        let flash = FileFlash::open(&folder.path().join("flash"), 4 * PAGE, Durable::Disk).unwrap();
        (folder, flash)
    }

    fn read(flash: &mut FileFlash, offset: u32) -> [u8; 4] {
        let mut bytes = [0; 4];
        flash.read(offset, &mut bytes).unwrap();
        bytes
    }

    #[test]
    fn flash_has_nor_semantics_and_persists() {
        let (folder, mut flash) = flash();
        assert_eq!(read(&mut flash, 4 * PAGE - 4), [0xff; 4]);
        flash.write(8, &[0xf0, 1, 2, 3]).unwrap();
        assert!(matches!(flash.write(8, &[0xff, 0, 0, 0]), Err(FlashError::BitsNotErased(8))));
        flash.write(8, &[0x30, 1, 0, 3]).unwrap();
        drop(flash);
        let path = folder.path().join("flash");
        let mut flash = FileFlash::open(&path, 4 * PAGE, Durable::Disk).unwrap();
        assert_eq!(read(&mut flash, 8), [0x30, 1, 0, 3]);
        flash.erase(0, PAGE).unwrap();
        assert_eq!(read(&mut flash, 8), [0xff; 4]);
        let mode = std::os::unix::fs::PermissionsExt::mode(&path.metadata().unwrap().permissions());
        assert_eq!(mode & 0o777, 0o600);
        assert!(flash.write(2, &[0; 4]).is_err() && flash.write(4 * PAGE, &[0; 4]).is_err());
        assert!(flash.erase(0, 5).is_err());
    }

    #[test]
    fn file_of_wrong_size_is_rejected_unchanged() {
        let (folder, flash) = flash();
        drop(flash);
        let path = folder.path().join("flash");
        for capacity in [3 * PAGE, 5 * PAGE] {
            let refused = FileFlash::open(&path, capacity, Durable::Disk).unwrap_err().to_string();
            assert!(refused.contains("the file has 16384 bytes"), "{refused}");
        }
        assert_eq!(path.metadata().unwrap().len(), u64::from(4 * PAGE));
    }

    #[test]
    fn power_cut_tears_the_write_and_blocks_access() {
        let (_folder, mut flash) = flash();
        let faults = flash.trouble();
        faults.cut_at(2);
        flash.write(0, &[0; 4]).unwrap();
        assert!(!faults.is_off());
        assert!(matches!(flash.write(4, &[0; 4]), Err(FlashError::NoPower)));
        assert!(faults.is_off());
        assert!(matches!(flash.read(0, &mut [0; 4]), Err(FlashError::NoPower)));
        drop(flash);
        let mut flash = FileFlash::power_on(&faults, Durable::Disk);
        assert_eq!((read(&mut flash, 0), read(&mut flash, 4)), ([0; 4], [0, 0, 0xff, 0xff]));
    }

    #[test]
    fn flip_inverts_one_bit() {
        let (_folder, mut flash) = flash();
        flash.trouble().flip(8 * 5 + 1).unwrap();
        assert_eq!(read(&mut flash, 4), [0xff, 0xfd, 0xff, 0xff]);
        flash.trouble().flip(u32::MAX).unwrap();
    }
}
