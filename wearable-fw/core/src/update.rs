//! Signed A/B over-the-air (OTA) device firmware updates (DFU): one slot runs while the other receives the next image.
//! [`protocol::image`] defines the image format and its verification.
//!
//! - [`Updater`] is used by the running firmware. [`Updater::offer`] checks a header, [`Updater::write`] streams the
//!   body into the inactive slot, [`Updater::install`] verifies it and marks it for trial, and [`Updater::confirm`]
//!   makes it permanent.
//! - [`fn@boot`] is used by the bootloader to verify and select a slot. After [`ATTEMPTS`] unconfirmed boots, it rolls
//!   back.
//! - [`factory`] installs the first image in an empty flash.
//!
//! After any power cut, torn write or bit flip, [`fn@boot`] selects a slot with a valid signature and digest if one
//! exists. Nothing is allocated. Each word is written at most once between erases, so internal flash with error
//! correction works.
//!
//! ## Slot format
//!
//! A slot starts with the image header, followed from byte 256 by one progress word per body page. The body starts on
//! the next erase page. Each page is erased when its first byte arrives, and its progress word is cleared once it is
//! complete, so even a torn word marks a complete page.
//!
//! If the same header is offered again, **a download resumes at the first incomplete page after a power cut**, or at
//! the exact byte after a lost connection. Progress words are not trusted: the digest of the whole body is always
//! checked.
//!
//! ## Boot record
//!
//! Two numbered copies with a CRC-32 are written alternately, one per page, and the newest valid copy wins. Every step
//! can safely be repeated from the older copy: a confirmed image is tried again, and a rollback is repeated. The
//! minimum version derives from both the record and the running image, so a stale copy does not allow a downgrade. If
//! both copies are lost, the older of two valid images counts as confirmed and the newer goes on trial.

use core::ops::Range;

use crypto::identity::VerifyingKey;
use embedded_storage::nor_flash::NorFlash;
use protocol::image::{Header, Refusal};
use thiserror::Error;

mod boot;
mod record;
mod slot;
#[cfg(test)]
mod tests;
mod updater;

pub use self::{
    boot::{Boot, boot},
    updater::{Updater, factory},
};
use self::{record::BootRecord, slot::SlotRegion};

/// Boots allowed for an unconfirmed image before it is rolled back.
pub const ATTEMPTS: u8 = 3;

/// Bytes per flash write, a multiple of every supported word size.
const BLOCK: usize = 256;

/// One of the two firmware image slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Slot {
    /// The first slot.
    A,
    /// The second slot.
    B,
}

impl Slot {
    /// Returns the other slot.
    #[must_use]
    pub const fn other(self) -> Self {
        match self {
            Self::A => Self::B,
            Self::B => Self::A,
        }
    }
}

/// The flash regions for firmware updates. They must be aligned to erase pages and must not overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// Two image slots of at least 2 erase pages each. Besides the body, a slot needs 256 bytes plus one word per page,
    /// rounded up to whole pages.
    pub slots: [Range<u32>; 2],
    /// The two copies of the boot record, at least one erase page each.
    pub record: [Range<u32>; 2],
}

impl Layout {
    fn slot_range(&self, slot: Slot) -> &Range<u32> {
        let [a, b] = &self.slots;
        match slot {
            Slot::A => a,
            Slot::B => b,
        }
    }

    /// Checks that the layout suits the flash's size and geometry.
    fn check<F: NorFlash>(&self, flash: &F) -> Result<(), LayoutError> {
        if !BLOCK.is_multiple_of(F::WRITE_SIZE)
            || !BLOCK.is_multiple_of(F::READ_SIZE)
            || !F::ERASE_SIZE.is_multiple_of(BLOCK)
        {
            return Err(LayoutError::Geometry);
        }
        let ranges = self.slots.iter().chain(&self.record);
        for (at, range) in ranges.clone().enumerate() {
            let (start, end) = (range.start as usize, range.end as usize);
            let aligned = start.is_multiple_of(F::ERASE_SIZE) && end.is_multiple_of(F::ERASE_SIZE);
            let overlaps = ranges.clone().skip(at + 1).any(|o| range.start < o.end && o.start < range.end);
            if start >= end || end > flash.capacity() || !aligned || overlaps {
                return Err(LayoutError::Ranges);
            }
        }
        if [Slot::A, Slot::B].into_iter().any(|slot| SlotRegion::new::<F>(self, slot).max_body_len() == 0) {
            return Err(LayoutError::Ranges);
        }
        Ok(())
    }
}

/// The board's update [`Layout`] does not suit its flash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum LayoutError {
    /// The flash's word or page size is unsupported.
    #[error(
        "updates need words that divide 256 bytes and erase pages of a multiple of 256 bytes: join pages in the board's flash driver"
    )]
    Geometry,
    /// A region is misaligned, too small, overlapping or out of bounds.
    #[error(
        "the update regions must fit in the flash, align to erase pages and not overlap; each slot needs at least two pages"
    )]
    Ranges,
}

/// The signing key and hardware name that a firmware image must match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trust {
    /// The manufacturer's public key, built into the firmware and the bootloader.
    pub maker: VerifyingKey,
    /// The device's [`HardwareId`](protocol::id::HardwareId), as text.
    pub hardware: &'static str,
}

impl Trust {
    fn verify_header(&self, header: &Header) -> Result<(), Refusal> {
        header.verify(&self.maker)?;
        if header.hardware() == self.hardware { Ok(()) } else { Err(Refusal::OTHER_HARDWARE) }
    }
}
