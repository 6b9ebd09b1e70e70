//! Presents two AT24C512 EEPROMs on the I2C bus as one NOR flash, handling page boundaries and write delays.
//!
//! An EEPROM can set bits without erasing. This driver only clears them, so that the storage code runs under the rules
//! of real flash.

use core::ops::Range;

use embedded_hal::i2c::{I2c, Operation};
use embedded_storage::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashError, NorFlashErrorKind, ReadNorFlash, check_erase,
    check_read, check_write,
};

/// I2C address of the first EEPROM (address pins grounded). The second has the next address.
const ADDRESS: u8 = 0x50;
/// Address of the boot counter, at the end of the last EEPROM and outside the emulated flash.
const STARTS_AT: u32 = 0x1_ff00;
/// EEPROM page size in bytes. A write must not cross a page boundary.
const PAGE: usize = 128;
/// Attempts per transfer. The EEPROM does not respond during a 5 ms page write, which equals 200 attempts of 25 us.
const TRIES: u32 = 400;

/// Driver for the pair of EEPROMs.
#[derive(Debug)]
pub(crate) struct Eeprom<I>(I);

/// An error from reading or writing the EEPROM.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EepromError {
    /// The access is out of bounds or misaligned.
    #[error("outside the EEPROM")]
    Range(NorFlashErrorKind),
    /// The EEPROM does not respond.
    #[error("the EEPROM does not answer")]
    Bus,
}

impl NorFlashError for EepromError {
    fn kind(&self) -> NorFlashErrorKind {
        match self {
            Self::Range(kind) => *kind,
            Self::Bus => NorFlashErrorKind::Other,
        }
    }
}

impl<I: I2c> Eeprom<I> {
    pub(crate) const fn new(bus: I) -> Self {
        Self(bus)
    }

    /// Runs an I2C transfer with retries, because the EEPROM does not respond while it is writing.
    fn transfer(&mut self, at: u32, data: Operation<'_>) -> Result<(), EepromError> {
        let [_, chip, high, low] = at.to_be_bytes();
        let operations = &mut [Operation::Write(&[high, low]), data];
        let mut tries = (0..TRIES).map(|_| self.0.transaction(ADDRESS + chip, operations));
        tries.find_map(Result::ok).ok_or(EepromError::Bus)
    }

    /// Reads bytes within a single page.
    fn fetch(&mut self, at: u32, bytes: &mut [u8]) -> Result<(), EepromError> {
        self.transfer(at, Operation::Read(bytes))
    }

    /// Writes bytes within a single page.
    fn store(&mut self, at: u32, bytes: &[u8]) -> Result<(), EepromError> {
        self.transfer(at, Operation::Write(bytes))
    }

    /// Increments and returns the boot count. It is written alternately to two pages, because a power cut can corrupt
    /// the page being written.
    pub(crate) fn count_start(&mut self) -> Result<u32, EepromError> {
        let place = |starts: u32| STARTS_AT + starts % 2 * 0x80;
        let mut before = 0;
        for at in [place(0), place(1)] {
            let (mut count, mut check) = ([0; 4], [0; 4]);
            self.fetch(at, &mut count)?;
            self.fetch(at + 4, &mut check)?;
            let [count, check] = [count, check].map(u32::from_le_bytes);
            if count == !check {
                before = before.max(count);
            }
        }
        let starts = before.wrapping_add(1);
        let [count, check] = [starts, !starts].map(u32::to_le_bytes);
        self.store(place(starts), &count)?;
        self.store(place(starts) + 4, &check)?;
        Ok(starts)
    }
}

/// Splits an access at page boundaries, yielding each piece's address and its range within the data.
fn pages(offset: u32, length: usize) -> impl Iterator<Item = (u32, Range<usize>)> {
    let mut part = 0..0;
    core::iter::from_fn(move || {
        let at = offset + u32::try_from(part.end).ok()?;
        let room = PAGE - at as usize % PAGE;
        part = part.end..length.min(part.end + room);
        (!part.is_empty()).then(|| (at, part.clone()))
    })
}

impl<I> ErrorType for Eeprom<I> {
    type Error = EepromError;
}

impl<I: I2c> ReadNorFlash for Eeprom<I> {
    const READ_SIZE: usize = 1;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), EepromError> {
        check_read(self, offset, bytes.len()).map_err(EepromError::Range)?;
        pages(offset, bytes.len())
            .try_for_each(|(at, part)| self.fetch(at, bytes.get_mut(part).unwrap_or_default()))
    }

    fn capacity(&self) -> usize {
        STARTS_AT as usize / Self::ERASE_SIZE * Self::ERASE_SIZE
    }
}

impl<I: I2c> NorFlash for Eeprom<I> {
    const WRITE_SIZE: usize = 1;
    const ERASE_SIZE: usize = 1_024;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), EepromError> {
        check_erase(self, from, to).map_err(EepromError::Range)?;
        pages(from, (to - from) as usize).try_for_each(|(at, _)| self.store(at, &[0xff; PAGE]))
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), EepromError> {
        check_write(self, offset, bytes.len()).map_err(EepromError::Range)?;
        pages(offset, bytes.len()).try_for_each(|(at, part)| {
            let (mut page, new) = ([0; PAGE], bytes.get(part).unwrap_or_default());
            let page = page.get_mut(..new.len()).unwrap_or_default();
            self.fetch(at, page)?;
            page.iter_mut().zip(new).for_each(|(old, new)| *old &= new);
            self.store(at, page)
        })
    }
}

impl<I: I2c> MultiwriteNorFlash for Eeprom<I> {}
