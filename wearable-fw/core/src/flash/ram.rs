//! An in-memory NOR flash for tests. It simulates power cuts and bit flips, and counts erases.

use alloc::{vec, vec::Vec};
use core::ops::Range;

use embedded_storage::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashError, NorFlashErrorKind, ReadNorFlash, check_erase,
    check_read, check_write,
};

/// An in-memory flash with `PAGE`-byte erase pages and `WORD`-byte read and write units.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RamFlash<const PAGE: usize = 4096, const WORD: usize = 4> {
    bytes: Vec<u8>,
    erases: Vec<u32>,
    operations: u64,
    cut: Option<Cut>,
    off: bool,
}

/// A simulated power cut at the given write or erase, counted from 0 since the flash was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// Power fails before the operation starts.
    Before(u64),
    /// Power fails after the given number of 256ths of the operation, leaving the next byte half changed.
    Within(u64, u8),
}

/// A failed operation on the in-memory flash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RamFlashError {
    /// The access is out of bounds or misaligned.
    #[error("outside the flash or not aligned: {0:?}")]
    Address(NorFlashErrorKind),
    /// Power has been cut. All operations fail until [`RamFlash::power_on`].
    #[error("the flash has no power")]
    NoPower,
}

impl NorFlashError for RamFlashError {
    fn kind(&self) -> NorFlashErrorKind {
        match self {
            Self::Address(kind) => *kind,
            Self::NoPower => NorFlashErrorKind::Other,
        }
    }
}

impl<const PAGE: usize, const WORD: usize> RamFlash<PAGE, WORD> {
    /// Creates a flash with `pages` erased pages.
    #[must_use]
    pub fn new(pages: usize) -> Self {
        Self { bytes: vec![0xff; pages * PAGE], erases: vec![0; pages], operations: 0, cut: None, off: false }
    }

    /// Schedules a power cut.
    pub const fn cut_at(&mut self, cut: Cut) {
        self.cut = Some(cut);
    }

    /// Restores power and cancels any scheduled cut.
    pub const fn power_on(&mut self) {
        self.cut = None;
        self.off = false;
    }

    /// Returns the number of writes and erases so far.
    #[must_use]
    pub const fn operations(&self) -> u64 {
        self.operations
    }

    /// How often each page was erased.
    #[must_use]
    pub fn erases(&self) -> &[u32] {
        &self.erases
    }

    /// Returns the raw flash contents.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Flips `bits` at `address` to simulate corruption. An address outside the flash is ignored.
    pub fn flip(&mut self, address: usize, bits: u8) {
        if let Some(byte) = self.bytes.get_mut(address) {
            *byte ^= bits;
        }
    }

    /// Counts an operation and returns how many of its `len` bytes complete before any power cut.
    fn allowed(&mut self, len: usize) -> Result<usize, RamFlashError> {
        self.powered()?;
        let now = self.operations;
        self.operations += 1;
        match self.cut {
            Some(Cut::Before(operation)) if operation == now => {
                self.off = true;
                Err(RamFlashError::NoPower)
            }
            Some(Cut::Within(operation, done)) if operation == now => {
                self.off = true;
                Ok(len * usize::from(done) / 256)
            }
            _ => Ok(len),
        }
    }

    const fn powered(&self) -> Result<(), RamFlashError> {
        if self.off { Err(RamFlashError::NoPower) } else { Ok(()) }
    }

    fn at(&mut self, range: Range<usize>) -> Result<&mut [u8], RamFlashError> {
        self.bytes.get_mut(range).ok_or(RamFlashError::Address(NorFlashErrorKind::OutOfBounds))
    }
}

impl<const PAGE: usize, const WORD: usize> ErrorType for RamFlash<PAGE, WORD> {
    type Error = RamFlashError;
}

impl<const PAGE: usize, const WORD: usize> ReadNorFlash for RamFlash<PAGE, WORD> {
    const READ_SIZE: usize = WORD;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), RamFlashError> {
        self.powered()?;
        check_read(self, offset, bytes.len()).map_err(RamFlashError::Address)?;
        let from = offset as usize;
        bytes.copy_from_slice(self.at(from..from + bytes.len())?);
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.bytes.len()
    }
}

impl<const PAGE: usize, const WORD: usize> NorFlash for RamFlash<PAGE, WORD> {
    const WRITE_SIZE: usize = WORD;
    const ERASE_SIZE: usize = PAGE;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), RamFlashError> {
        check_erase(self, from, to).map_err(RamFlashError::Address)?;
        for page in from as usize / PAGE..to as usize / PAGE {
            let done = self.allowed(PAGE)?;
            let start = page * PAGE;
            self.at(start..start + done)?.fill(0xff);
            if done < PAGE {
                self.at(start + done..start + done + 1)?.iter_mut().for_each(|byte| *byte |= 0x55);
            }
            self.erases.iter_mut().skip(page).take(1).for_each(|erases| *erases += 1);
            self.powered()?;
        }
        Ok(())
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), RamFlashError> {
        check_write(self, offset, bytes.len()).map_err(RamFlashError::Address)?;
        let from = offset as usize;
        let done = self.allowed(bytes.len())?;
        let old = self.at(from..from + bytes.len())?;
        for (at, (old, new)) in old.iter_mut().zip(bytes).take(done + 1).enumerate() {
            *old &= if at < done { *new } else { *new | 0x55 };
        }
        self.powered()
    }
}

impl<const PAGE: usize, const WORD: usize> MultiwriteNorFlash for RamFlash<PAGE, WORD> {}

#[cfg(test)]
mod tests {
    use super::*;

    type SmallFlash = RamFlash<16, 4>;

    #[test]
    fn a_write_only_clears_bits_and_an_erase_sets_a_page() {
        let mut flash = SmallFlash::new(2);
        flash.write(4, &[0xf0; 4]).unwrap();
        flash.write(4, &[0x3f; 4]).unwrap();
        assert_eq!(flash.bytes()[3..9], [0xff, 0x30, 0x30, 0x30, 0x30, 0xff]);
        flash.erase(0, 16).unwrap();
        assert_eq!((flash.bytes(), flash.erases()), (&[0xff; 32][..], &[1, 0][..]));
        assert!(matches!(flash.write(2, &[0; 4]), Err(RamFlashError::Address(_))));
    }

    #[test]
    fn power_cut_leaves_partial_write_or_erase() {
        let mut flash = SmallFlash::new(1);
        flash.cut_at(Cut::Within(1, 128));
        flash.write(0, &[0; 4]).unwrap();
        assert_eq!(flash.write(4, &[0; 4]), Err(RamFlashError::NoPower));
        assert_eq!(flash.read(0, &mut [0; 4]), Err(RamFlashError::NoPower));
        flash.power_on();
        assert_eq!(flash.bytes()[..8], [0, 0, 0, 0, 0, 0, 0x55, 0xff]);
        flash.cut_at(Cut::Within(2, 128));
        assert_eq!(flash.erase(0, 16), Err(RamFlashError::NoPower));
        assert_eq!(flash.bytes()[..8], [0xff; 8]);
    }
}
