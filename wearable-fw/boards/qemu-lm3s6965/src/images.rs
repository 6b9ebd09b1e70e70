//! Definitions shared by the bootloader and the firmware: the layout of image slots on the SD card, the trusted signing
//! key and the marker of the booted slot.

use crypto::identity::VerifyingKey;
use embedded_storage::nor_flash::{NorFlash, ReadNorFlash};
use protocol::image::{HEADER, Header};
use wearable_core::update::{Layout, Slot, Trust};

/// The hardware name that a firmware image must match.
pub(crate) const HARDWARE: &str = "qemu-lm3s6965";

/// The manufacturer's public key. TEST ONLY unless the build supplies another key (see build.rs).
static MAKER: &[u8; 32] = include_bytes!(concat!(env!("OUT_DIR"), "/maker"));

const PAGE: u32 = 1_024;
/// Size of an image slot: the chip's flash size plus one page for the image header.
const SLOT: u32 = 256 * 1_024 + PAGE;
/// Offset of the booted-slot marker, after the image slots and the boot record.
const STARTED: u32 = 2 * SLOT + 2 * PAGE;

/// Returns the byte ranges of the image slots and the boot record on the SD card.
pub(crate) const fn layout() -> Layout {
    let record = 2 * SLOT;
    Layout { slots: [0..SLOT, SLOT..record], record: [record..record + PAGE, record + PAGE..STARTED] }
}

/// Returns the key and hardware name for verifying images, or `None` if the embedded key is invalid.
pub(crate) fn trust() -> Option<Trust> {
    Some(Trust { maker: VerifyingKey::from_bytes(MAKER).ok()?, hardware: HARDWARE })
}

/// Records on the SD card which slot the bootloader selected. RAM would not work, because QEMU exits when the
/// bootloader finishes.
#[allow(dead_code, reason = "the loader's part")]
pub(crate) fn leave_word<F: NorFlash>(card: &mut F, slot: Slot) -> Result<(), F::Error> {
    let word = word(slot);
    if read::<1, _>(card, STARTED)? == word {
        return Ok(());
    }
    card.erase(STARTED, STARTED + PAGE)?;
    card.write(STARTED, &word)
}

/// Returns the booted slot and its firmware version, or `None` if the bootloader did not run. Clears the marker, which
/// is valid for one boot only.
pub(crate) fn started<F: NorFlash>(card: &mut F) -> Option<(Slot, u32)> {
    let left = read::<1, _>(card, STARTED).ok()?;
    card.write(STARTED, &[0]).ok()?;
    let slot = [Slot::A, Slot::B].into_iter().find(|slot| word(*slot) == left)?;
    let [a, b] = layout().slots;
    let range = if slot == Slot::A { a } else { b };
    let header = Header::parse(&read::<HEADER, _>(card, range.start).ok()?).ok()?;
    Some((slot, header.version()))
}

/// Returns the slot's letter, as printed on the console and stored in the booted-slot marker.
pub(crate) const fn word(slot: Slot) -> [u8; 1] {
    match slot {
        Slot::A => *b"A",
        Slot::B => *b"B",
    }
}

fn read<const N: usize, F: ReadNorFlash>(card: &mut F, at: u32) -> Result<[u8; N], F::Error> {
    let mut bytes = [0; N];
    card.read(at, &mut bytes)?;
    Ok(bytes)
}
