//! Reads, writes and verifies the firmware image in one slot.

use embedded_storage::nor_flash::NorFlash;
use protocol::image::{HEADER, Header, Refusal};

use super::{BLOCK, Layout, Slot, Trust};

/// The addresses and geometry of one image slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct SlotRegion {
    start: u32,
    end: u32,
    /// The flash address of the image's body.
    body: u32,
    page: u32,
    word: u32,
}

const BLOCK_U32: u32 = 256;
const _: () = assert!(BLOCK_U32 as usize == BLOCK && HEADER <= BLOCK);

impl SlotRegion {
    /// Computes a slot's addresses from a validated layout.
    pub(super) fn new<F: NorFlash>(layout: &Layout, slot: Slot) -> Self {
        let range = layout.slot_range(slot);
        let size = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
        let (page, word) = (size(F::ERASE_SIZE), size(F::WRITE_SIZE));
        let length = range.end.saturating_sub(range.start);
        let words = (length / page).saturating_mul(word);
        let head = BLOCK_U32.saturating_add(words).checked_next_multiple_of(page).unwrap_or(length);
        Self { start: range.start, end: range.end, body: range.start.saturating_add(head), page, word }
    }

    /// Returns the flash address of the image's body.
    pub(super) const fn body(&self) -> u32 {
        self.body
    }

    /// Returns the maximum size of an image body.
    pub(super) const fn max_body_len(&self) -> u32 {
        self.end.saturating_sub(self.body)
    }

    /// Reads the slot's image header without verifying it.
    pub(super) fn header<F: NorFlash>(&self, flash: &mut F) -> Result<Header, Refusal> {
        let mut block = [0; BLOCK];
        flash.read(self.start, &mut block).map_err(|_| Refusal::FLASH)?;
        Header::parse(&block)
    }

    /// Verifies the slot's entire image and returns its header.
    pub(super) fn verify<F: NorFlash>(&self, flash: &mut F, trust: &Trust) -> Result<Header, Refusal> {
        let header = self.header(flash)?;
        trust.verify_header(&header)?;
        if header.length() > self.max_body_len() {
            return Err(Refusal::TOO_LARGE);
        }
        let mut check = header.body();
        let mut block = [0; BLOCK];
        for offset in (0..header.length()).step_by(BLOCK) {
            flash.read(self.body + offset, &mut block).map_err(|_| Refusal::FLASH)?;
            let left = (header.length() - offset) as usize;
            check.update(block.get(..left).unwrap_or(&block));
        }
        check.finish().map(|()| header)
    }

    /// Starts a new image: erases the header pages and writes `header`.
    pub(super) fn begin<F: NorFlash>(&self, flash: &mut F, header: &Header) -> Result<(), F::Error> {
        self.clear(flash)?;
        let mut block = [0xff; BLOCK];
        block.iter_mut().zip(header.bytes()).for_each(|(byte, header)| *byte = *header);
        flash.write(self.start, block.get(..HEADER.next_multiple_of(F::WRITE_SIZE)).unwrap_or(&block))
    }

    /// Invalidates the slot's image by erasing its header pages.
    pub(super) fn clear<F: NorFlash>(&self, flash: &mut F) -> Result<(), F::Error> {
        flash.erase(self.start, self.body)
    }

    /// Writes the next block of the image body. `offset` must be a multiple of [`BLOCK`], and only the last block may
    /// be partial.
    pub(super) fn put<F: NorFlash>(
        &self,
        flash: &mut F,
        offset: u32,
        block: &[u8; BLOCK],
        last: bool,
    ) -> Result<(), F::Error> {
        let page = offset - offset % self.page;
        if page == offset {
            flash.erase(self.body + page, self.body + page + self.page)?;
        }
        flash.write(self.body + offset, block)?;
        if last || offset + BLOCK_U32 == page + self.page {
            flash.write(
                self.progress_word_address(page),
                [0; BLOCK].get(..F::WRITE_SIZE).unwrap_or_default(),
            )?;
        }
        Ok(())
    }

    /// Returns the number of body bytes stored in completed pages.
    pub(super) fn received<F: NorFlash>(&self, flash: &mut F, header: &Header) -> Result<u32, F::Error> {
        let mut page = 0;
        let mut word = [0; BLOCK];
        while page < header.length() {
            let word = word.get_mut(..F::WRITE_SIZE).unwrap_or_default();
            flash.read(self.progress_word_address(page), word)?;
            if word.iter().all(|byte| *byte == 0xff) {
                return Ok(page);
            }
            page += self.page;
        }
        Ok(header.length())
    }

    const fn progress_word_address(&self, page: u32) -> u32 {
        self.start + BLOCK_U32 + page / self.page * self.word
    }
}
