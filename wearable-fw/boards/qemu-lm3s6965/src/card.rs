//! Presents the SD card as NOR flash by emulating its rules: an erase sets a page to ones, and a write only clears
//! bits.

use core::ops::Range;

use embedded_storage::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashError, NorFlashErrorKind, ReadNorFlash, check_erase,
    check_read, check_write,
};

use crate::sd::{BLOCK, CardFailed, SdCard};

/// Bytes of the SD card that the board uses. The card may be larger.
pub(crate) const CARD_BYTES: u32 = 1 << 20;

const BLOCK_BYTES: u32 = 512;

/// An SD card that behaves like NOR flash.
#[derive(Debug)]
pub(crate) struct Card(SdCard);

/// An error from reading or writing the SD card.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum CardError {
    /// The access is out of bounds or misaligned.
    #[error("outside the card")]
    Range(NorFlashErrorKind),
    /// The card is missing or reported an error.
    #[error(transparent)]
    Failed(#[from] CardFailed),
}

impl NorFlashError for CardError {
    fn kind(&self) -> NorFlashErrorKind {
        match self {
            Self::Range(kind) => *kind,
            Self::Failed(_) => NorFlashErrorKind::Other,
        }
    }
}

impl Card {
    pub(crate) const fn new(card: SdCard) -> Self {
        Self(card)
    }
}

/// Returns the number of the block containing `offset`, and the range within it that an access of `length` bytes
/// covers.
fn place(offset: u32, length: usize) -> (u32, Range<usize>) {
    let start = (offset % BLOCK_BYTES) as usize;
    (offset / BLOCK_BYTES, start..BLOCK.min(start + length))
}

impl ErrorType for Card {
    type Error = CardError;
}

impl ReadNorFlash for Card {
    const READ_SIZE: usize = 1;

    fn read(&mut self, mut offset: u32, mut bytes: &mut [u8]) -> Result<(), CardError> {
        check_read(self, offset, bytes.len()).map_err(CardError::Range)?;
        while !bytes.is_empty() {
            let (number, part) = place(offset, bytes.len());
            let block = self.0.read(number)?;
            let found = block.get(part).unwrap_or_default();
            let (now, rest) = bytes.split_at_mut(found.len());
            now.copy_from_slice(found);
            (bytes, offset) = (rest, (number + 1) * BLOCK_BYTES);
        }
        Ok(())
    }

    fn capacity(&self) -> usize {
        CARD_BYTES as usize
    }
}

impl NorFlash for Card {
    const WRITE_SIZE: usize = 1;
    const ERASE_SIZE: usize = 1_024;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), CardError> {
        check_erase(self, from, to).map_err(CardError::Range)?;
        let mut blocks = from / BLOCK_BYTES..to / BLOCK_BYTES;
        Ok(blocks.try_for_each(|number| self.0.write(number, &[0xff; BLOCK]))?)
    }

    fn write(&mut self, mut offset: u32, mut bytes: &[u8]) -> Result<(), CardError> {
        check_write(self, offset, bytes.len()).map_err(CardError::Range)?;
        while !bytes.is_empty() {
            let (number, part) = place(offset, bytes.len());
            let mut block = self.0.read(number)?;
            let old = block.get_mut(part).unwrap_or_default();
            let (now, rest) = bytes.split_at(old.len());
            old.iter_mut().zip(now).for_each(|(old, new)| *old &= new);
            self.0.write(number, &block)?;
            (bytes, offset) = (rest, (number + 1) * BLOCK_BYTES);
        }
        Ok(())
    }
}

impl MultiwriteNorFlash for Card {}
