//! The bootloader's slot selection and rollback. The selected image is verified at every boot (secure boot).

use embedded_storage::nor_flash::NorFlash;
use protocol::image::{Header, Refusal};

use super::{ATTEMPTS, BootRecord, Layout, LayoutError, Slot, SlotRegion, Trust};

/// The firmware image selected for booting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Boot {
    /// The selected slot.
    pub slot: Slot,
    /// The image's header.
    pub header: Header,
    /// The flash address of the image's body.
    pub body: u32,
    /// Whether the image is on trial and must be confirmed.
    pub trial: bool,
    /// The version (0 if unreadable) of a preferred image that was skipped, and the reason.
    pub given_up: Option<(u32, Refusal)>,
}

/// Selects the slot to boot: the image on trial if it has attempts left, else the confirmed image, else any valid one.
/// Returns `None` if neither is valid; the device must then be reflashed with the manufacturer's tool.
///
/// A trial boot is counted in flash first, and is skipped if that write fails.
///
/// # Errors
/// [`LayoutError`].
pub fn boot<F: NorFlash>(flash: &mut F, layout: &Layout, trust: &Trust) -> Result<Option<Boot>, LayoutError> {
    layout.check(flash)?;
    let Some(mut record) = BootRecord::load(flash, layout).or_else(|| recover(flash, layout, trust)) else {
        return Ok(None);
    };
    let mut given_up = None;
    if let Some(attempts) = record.trial {
        let slot = record.runs.other();
        match verified(flash, layout, trust, slot) {
            Ok(boot) if attempts < ATTEMPTS => {
                let counted = BootRecord { trial: Some(attempts + 1), ..record }.save(flash, layout);
                if counted.is_ok() {
                    return Ok(Some(Boot { trial: true, ..boot }));
                }
                given_up = Some((boot.header.version(), Refusal::FLASH));
            }
            Ok(boot) => {
                let version = boot.header.version();
                given_up = Some((version, Refusal::ROLLED_BACK));
                record = BootRecord { trial: None, rolled_back: record.rolled_back.max(version), ..record };
                // Ignore a failed write: the next boot reaches the same decision.
                record.save(flash, layout).ok();
            }
            Err((version, refusal)) => {
                given_up = Some((version, refusal));
                record.trial = None;
                record.save(flash, layout).ok();
            }
        }
    }
    match verified(flash, layout, trust, record.runs) {
        Ok(boot) => Ok(Some(Boot { given_up, ..boot })),
        Err(refused) => {
            let Ok(boot) = verified(flash, layout, trust, record.runs.other()) else { return Ok(None) };
            record = BootRecord { runs: boot.slot, trial: None, ..record };
            record.save(flash, layout).ok();
            Ok(Some(Boot { given_up: Some(refused), ..boot }))
        }
    }
}

/// Rebuilds the boot record from the slots, on a new device or when both copies are damaged.
fn recover<F: NorFlash>(flash: &mut F, layout: &Layout, trust: &Trust) -> Option<BootRecord> {
    let mut version = |slot| verified(flash, layout, trust, slot).ok().map(|boot| boot.header.version());
    let mut record = match (version(Slot::A), version(Slot::B)) {
        (None, None) => return None,
        (Some(a), None) => BootRecord::new(Slot::A, None, a),
        (None, Some(b)) => BootRecord::new(Slot::B, None, b),
        (Some(a), Some(b)) if b > a => BootRecord::new(Slot::A, Some(0), a),
        (Some(_), Some(b)) => BootRecord::new(Slot::B, Some(0), b),
    };
    record.save(flash, layout).ok();
    Some(record)
}

fn verified<F: NorFlash>(
    flash: &mut F,
    layout: &Layout,
    trust: &Trust,
    slot: Slot,
) -> Result<Boot, (u32, Refusal)> {
    let area = SlotRegion::new::<F>(layout, slot);
    match area.verify(flash, trust) {
        Ok(header) => Ok(Boot { slot, header, body: area.body(), trial: false, given_up: None }),
        Err(refusal) => Err((area.header(flash).map_or(0, |header| header.version()), refusal)),
    }
}
