//! Downloads, installs and confirms updates from within the running firmware.

use embedded_storage::nor_flash::NorFlash;
use protocol::image::{Header, Refusal};

use super::{BLOCK, BootRecord, Layout, LayoutError, Slot, SlotRegion, Trust};

/// Writes firmware images to the inactive slot.
#[derive(Debug)]
pub struct Updater {
    layout: Layout,
    trust: Trust,
    running: Slot,
    version: u32,
    record: BootRecord,
    receiving: Option<Download>,
}

/// A firmware download in progress.
#[derive(Debug)]
struct Download {
    header: Header,
    /// Body bytes received so far.
    offset: u32,
    /// The partial [`BLOCK`] not yet written to flash, padded with 0xff.
    block: [u8; BLOCK],
}

impl Updater {
    /// Opens the updater. `running` is the slot that [`fn@super::boot`] selected.
    ///
    /// # Errors
    /// [`LayoutError`].
    pub fn open<F: NorFlash>(
        flash: &mut F,
        layout: Layout,
        trust: Trust,
        running: Slot,
    ) -> Result<Self, LayoutError> {
        layout.check(flash)?;
        let version =
            SlotRegion::new::<F>(&layout, running).header(flash).map_or(0, |header| header.version());
        let record =
            BootRecord::load(flash, &layout).unwrap_or_else(|| BootRecord::new(running, None, version));
        Ok(Self { layout, trust, running, version, record, receiving: None })
    }

    /// Returns the running firmware's version.
    #[must_use]
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Whether the running firmware still needs to be confirmed.
    #[must_use]
    pub fn on_trial(&self) -> bool {
        self.record.trial.is_some_and(|attempts| attempts > 0) && self.running != self.record.runs
    }

    /// Whether an image is verified and starts at the next boot.
    #[must_use]
    pub fn is_installed(&self) -> bool {
        self.record.trial == Some(0) && self.running == self.record.runs
    }

    /// Returns the highest rolled-back version, if it is newer than the running one. Versions up to it are refused.
    #[must_use]
    pub const fn rolled_back(&self) -> Option<u32> {
        let version = self.record.rolled_back;
        if version > self.version { Some(version) } else { None }
    }

    /// Returns the header of the image being downloaded and the number of body bytes received.
    #[must_use]
    pub fn receiving(&self) -> Option<(&Header, u32)> {
        self.receiving.as_ref().map(|receiving| (&receiving.header, receiving.offset))
    }

    /// Checks an image's header and returns the body offset to request next. If that equals the image's length, call
    /// [`Self::install`].
    ///
    /// Blocks for a signature check, plus an erase for a new image or a hash for a complete one.
    ///
    /// # Errors
    /// The reason for refusing the image. Nothing has changed, except after [`Refusal::FLASH`].
    pub fn offer<F: NorFlash>(&mut self, flash: &mut F, header: &[u8]) -> Result<u32, Refusal> {
        let header = Header::parse(header)?;
        self.trust.verify_header(&header)?;
        let area = self.area::<F>();
        if self.on_trial() {
            return Err(Refusal::BUSY);
        }
        if header.version() <= self.version || header.version() < self.record.floor {
            return Err(Refusal::NOT_NEWER);
        }
        // Also refuse versions below the rolled-back one; otherwise the device could alternate between two bad images
        // forever.
        if header.version() <= self.record.rolled_back {
            return Err(Refusal::ROLLED_BACK);
        }
        if header.length() > area.max_body_len() {
            return Err(Refusal::TOO_LARGE);
        }
        if let Some(receiving) = self.receiving.as_ref().filter(|receiving| receiving.header == header) {
            return Ok(receiving.offset);
        }
        self.receiving = None;
        let stored = area.header(flash).is_ok_and(|stored| stored == header);
        let mut offset = if stored { area.received(flash, &header).map_err(|_| Refusal::FLASH)? } else { 0 };
        // Verify a completed download again, because it may have been corrupted since.
        if !stored || (offset == header.length() && area.verify(flash, &self.trust).is_err()) {
            self.cancel_pending_trial(flash)?;
            area.begin(flash, &header).map_err(|_| Refusal::FLASH)?;
            offset = 0;
        }
        self.receiving = Some(Download { header, offset, block: [0xff; BLOCK] });
        Ok(offset)
    }

    /// Writes a chunk of the image body and returns the next offset. Chunks at any other offset are ignored. Blocks for
    /// the write, plus an erase at the start of each page.
    ///
    /// # Errors
    /// [`Refusal::INCOMPLETE`] for data past the end or without an offer. After [`Refusal::FLASH`], offer the image
    /// again.
    pub fn write<F: NorFlash>(&mut self, flash: &mut F, offset: u32, bytes: &[u8]) -> Result<u32, Refusal> {
        let area = self.area::<F>();
        let receiving = self.receiving.as_mut().ok_or(Refusal::INCOMPLETE)?;
        if offset != receiving.offset {
            return Ok(receiving.offset);
        }
        let taken = receiving.take(flash, area, bytes);
        if taken == Err(Refusal::FLASH) {
            self.receiving = None;
        }
        taken
    }

    /// Verifies the downloaded image, marks it for trial at the next [`fn@super::boot`] and returns its version. Blocks
    /// for a signature check and a hash of the image.
    ///
    /// # Errors
    /// [`Refusal::INCOMPLETE`] if the download is unfinished. If verification fails, the slot is cleared.
    pub fn install<F: NorFlash>(&mut self, flash: &mut F) -> Result<u32, Refusal> {
        let receiving = self.receiving.take_if(|receiving| receiving.offset == receiving.header.length());
        let wanted = receiving.ok_or(Refusal::INCOMPLETE)?.header;
        let area = self.area::<F>();
        let verified = area
            .verify(flash, &self.trust)
            .and_then(|header| if header == wanted { Ok(header.version()) } else { Err(Refusal::ALTERED) });
        match verified {
            Ok(_) => self.save(flash, BootRecord { runs: self.running, trial: Some(0), ..self.record })?,
            Err(_) => area.clear(flash).map_err(|_| Refusal::FLASH)?,
        }
        verified
    }

    /// Makes the running firmware permanent. Does nothing unless it is on trial.
    ///
    /// # Errors
    /// [`Refusal::FLASH`] if the write fails. Retry, or the firmware will be rolled back.
    pub fn confirm<F: NorFlash>(&mut self, flash: &mut F) -> Result<(), Refusal> {
        if !self.on_trial() {
            return Ok(());
        }
        let floor = self.record.floor.max(self.version);
        self.save(flash, BootRecord { runs: self.running, trial: None, floor, ..self.record })
    }

    /// Cancels a pending trial before its image is overwritten.
    fn cancel_pending_trial<F: NorFlash>(&mut self, flash: &mut F) -> Result<(), Refusal> {
        if self.record.trial.is_none() {
            return Ok(());
        }
        self.save(flash, BootRecord { runs: self.running, trial: None, ..self.record })
    }

    fn save<F: NorFlash>(&mut self, flash: &mut F, mut record: BootRecord) -> Result<(), Refusal> {
        record.save(flash, &self.layout).map_err(|_| Refusal::FLASH)?;
        self.record = record;
        Ok(())
    }

    fn area<F: NorFlash>(&self) -> SlotRegion {
        SlotRegion::new::<F>(&self.layout, self.running.other())
    }
}

impl Download {
    fn take<F: NorFlash>(&mut self, flash: &mut F, area: SlotRegion, bytes: &[u8]) -> Result<u32, Refusal> {
        let length = self.header.length();
        if bytes.len() > (length - self.offset) as usize {
            return Err(Refusal::INCOMPLETE);
        }
        for byte in bytes {
            let at = self.offset as usize % BLOCK;
            if let Some(place) = self.block.get_mut(at) {
                *place = *byte;
            }
            self.offset += 1;
            let last = self.offset == length;
            if last || at + 1 == BLOCK {
                let begin = (self.offset - 1) / 256 * 256;
                area.put(flash, begin, &self.block, last).map_err(|_| Refusal::FLASH)?;
                self.block = [0xff; BLOCK];
            }
        }
        Ok(self.offset)
    }
}

/// Installs the first firmware image in slot A, where [`fn@super::boot`] will find it.
///
/// # Errors
/// The reason for refusing the image, or [`Refusal::FLASH`].
pub fn factory<F: NorFlash>(
    flash: &mut F,
    layout: &Layout,
    trust: &Trust,
    image: &[u8],
) -> Result<u32, Refusal> {
    let (header, body) = protocol::image::split(image)?;
    trust.verify_header(&header)?;
    layout.check(flash).map_err(|_| Refusal::FLASH)?;
    let area = SlotRegion::new::<F>(layout, Slot::A);
    if header.length() > area.max_body_len() {
        return Err(Refusal::TOO_LARGE);
    }
    for range in &layout.record {
        flash.erase(range.start, range.end).map_err(|_| Refusal::FLASH)?;
    }
    SlotRegion::new::<F>(layout, Slot::B).clear(flash).map_err(|_| Refusal::FLASH)?;
    area.begin(flash, &header).map_err(|_| Refusal::FLASH)?;
    let mut receiving = Download { header, offset: 0, block: [0xff; BLOCK] };
    receiving.take(flash, area, body)?;
    area.verify(flash, trust).map(|header| header.version())
}
