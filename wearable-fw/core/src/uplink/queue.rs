//! A queue of [`Item`]s in a flash region, built on `sequential-storage`. It uses the pages as a ring buffer, which
//! provides wear levelling.
//!
//! That library protects items with CRCs, repairs interrupted writes, rotates through the pages and erases emptied
//! ones. It does not reveal which page an item is on, so a flash adapter records the last address accessed.

use alloc::{vec, vec::Vec};
use core::{
    cell::Cell,
    fmt,
    future::Future,
    ops::Range,
    pin::pin,
    task::{Context, Poll, Waker},
};

use embedded_storage::nor_flash::NorFlashError;
use embedded_storage_async::nor_flash as wait;
use sequential_storage::{
    Error,
    cache::{Cache, Uncached, page_pointers::HeapPagePointers, page_states::HeapPageStates},
    queue::{QueueConfig, QueueStorage},
};

use super::{
    StoreError,
    item::{Item, MAX_CHECKPOINT_LEN},
};
use crate::flash::Flash;

type PageCache = Cache<HeapPageStates, HeapPagePointers, Uncached>;
type Storage<'a, F> = QueueStorage<TrackingFlash<'a, F>, PageCache>;

/// A queue needs one free page, one being emptied and at least one holding data.
const MIN_PAGES: usize = 3;
const MIN_PAGE_SIZE: usize = 256;
/// Size of the `sequential-storage` item header, in bytes.
const HEADER: usize = 8;
/// Initial size of the item buffer, in bytes. It grows for larger items.
const BUFFER: usize = 512;
/// Maximum write attempts per item when verification fails.
const TRIES: usize = 4;

/// The action to take after visiting a queue item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VisitAction {
    Keep,
    TakeOut,
    Stop,
}

/// An item's location in flash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ItemLocation {
    /// The page, counted from the start of the region.
    pub(super) page: usize,
    /// The address just past the item.
    pub(super) end: u32,
}

/// The result of appending an item to the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(super) enum PushOutcome {
    /// The item was stored on this page.
    On(usize),
    /// The queue is full: this page must be emptied first.
    Full(usize),
}

pub(super) struct Queue {
    range: Range<u32>,
    pages: usize,
    page_size: usize,
    cache: Option<PageCache>,
    /// Read buffer for one item. It grows to the longest item seen, at most a page.
    buffer: Vec<u8>,
}

impl Queue {
    /// Creates a queue over the flash region `range`.
    ///
    /// # Errors
    /// [`StoreError::Layout`] if the region is misaligned or too small.
    pub(super) fn new<F: Flash>(range: &Range<u32>) -> Result<Self, StoreError> {
        QueueConfig::<TrackingFlash<'_, F>>::try_new(range.clone()).map_err(|_| StoreError::Layout)?;
        let pages = range.len() / F::ERASE_SIZE;
        if pages < MIN_PAGES || F::ERASE_SIZE < MIN_PAGE_SIZE {
            return Err(StoreError::Layout);
        }
        Ok(Self {
            range: range.clone(),
            pages,
            page_size: F::ERASE_SIZE,
            cache: None,
            buffer: vec![0; BUFFER],
        })
    }

    /// Returns the maximum item size in bytes that leaves room for two checkpoints on the same page.
    pub(super) const fn longest<F: Flash>(&self) -> usize {
        let marks = 2 * (padded::<F>(HEADER) + padded::<F>(MAX_CHECKPOINT_LEN));
        self.page_size.saturating_sub(2 * word::<F>() + marks + padded::<F>(HEADER))
    }

    pub(super) const fn page_after(&self, page: usize) -> usize {
        (page + 1) % self.pages
    }

    /// Appends an item. If the next page holds only unreadable data, it is erased first.
    pub(super) fn push<F: Flash>(&mut self, flash: &mut F, item: &[u8]) -> Result<PushOutcome, StoreError> {
        match self.try_push(flash, item, false)? {
            PushOutcome::Full(page) if self.front_page(flash)? != Some(page) => {
                self.try_push(flash, item, true)
            }
            pushed => Ok(pushed),
        }
    }

    /// Appends an item, retrying at the next position if the write fails verification.
    fn try_push<F: Flash>(
        &mut self,
        flash: &mut F,
        item: &[u8],
        erase: bool,
    ) -> Result<PushOutcome, StoreError> {
        for _ in 0..TRIES {
            let notes = AccessLog::default();
            let pushed =
                self.with(flash, &notes, async |storage, _| match storage.push(item, erase).await {
                    Ok(()) => Ok(true),
                    Err(Error::FullStorage) => Ok(false),
                    Err(error) => Err(error),
                })?;
            // The last address accessed is in the new item or, if the queue is full, in the page that blocked it.
            let page = self.page_of(notes.last.get());
            match (pushed, notes.unlike.get()) {
                (false, _) => return Ok(PushOutcome::Full(page)),
                (true, false) => return Ok(PushOutcome::On(page)),
                (true, true) => {}
            }
        }
        Err(StoreError::WornOut)
    }

    /// Visits the items, oldest first, and removes any that cannot be parsed. The closure is `dyn` because each generic
    /// copy would cost 1.2 KB of flash.
    pub(super) fn visit<F: Flash>(
        &mut self,
        flash: &mut F,
        on: &mut dyn FnMut(Item<'_>, ItemLocation) -> VisitAction,
    ) -> Result<(), StoreError> {
        let notes = AccessLog::default();
        let (start, page_size) = (self.range.start, self.page_size);
        self.with(flash, &notes, async |storage, buffer| {
            let mut items = storage.iter().await?;
            loop {
                let item = match items.next(buffer).await {
                    Ok(Some(item)) => item,
                    Ok(None) => return Ok(()),
                    Err(Error::BufferTooSmall(needed)) if needed <= page_size => {
                        buffer.resize(needed, 0);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                let length = u32::try_from(padded::<F>(item.len())).unwrap_or(u32::MAX);
                let place = ItemLocation {
                    page: notes.last.get().saturating_sub(start) as usize / page_size,
                    end: notes.last.get().saturating_add(length),
                };
                match Item::parse(&item).map_or(VisitAction::TakeOut, |item| on(item, place)) {
                    VisitAction::Keep => {}
                    VisitAction::TakeOut => {
                        item.pop().await?;
                    }
                    VisitAction::Stop => return Ok(()),
                }
            }
        })
    }

    /// The page of the oldest item.
    pub(super) fn front_page<F: Flash>(&mut self, flash: &mut F) -> Result<Option<usize>, StoreError> {
        let mut page = None;
        self.visit(flash, &mut |_, place| {
            page = Some(place.page);
            VisitAction::Stop
        })?;
        Ok(page)
    }

    /// Removes the oldest item.
    pub(super) fn remove_front<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        let mut then = VisitAction::TakeOut;
        self.visit(flash, &mut |_, _| core::mem::replace(&mut then, VisitAction::Stop))
    }

    /// Erases every page.
    pub(super) fn erase<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        self.cache = None;
        flash.erase(self.range.start, self.range.end).map_err(|error| StoreError::Flash(error.kind()))
    }

    /// Returns the maximum number of items that the region can hold.
    pub(super) fn most_items(&self) -> u64 {
        (self.range.len() / (2 * HEADER)) as u64
    }

    /// Repairs the queue's pages and returns whether they are consistent: used pages are contiguous and only the last
    /// is open. Otherwise, newly appended items might not be found.
    ///
    /// Erases half-erased pages, and opened pages without items, which could hide newer ones.
    pub(super) fn repair<F: Flash>(&mut self, flash: &mut F) -> Result<bool, StoreError> {
        let (mut first, mut before) = (None, None);
        let (mut ends, mut with_room) = (0, 0);
        for page in 0..self.pages {
            let [start, end] = self.body::<F>(page);
            let (from, to) = (start - word_u32::<F>(), end + word_u32::<F>());
            let begun = self.is_marked(flash, from..start)?;
            let closed = self.is_marked(flash, end..to)?;
            let empty = !closed && self.written_until(flash, start..end)?.is_none();
            let used = begun && !empty;
            if !used && (begun || closed) {
                flash.erase(from, to).map_err(|error| StoreError::Flash(error.kind()))?;
            }
            with_room += usize::from(used && !closed);
            let state = (used, closed);
            ends += before.map_or(0, |before| end_of_use(before, state));
            first = first.or(Some(state));
            before = Some(state);
        }
        ends += before.zip(first).map_or(0, |(last, first)| end_of_use(last, first));
        Ok(ends <= 1 && with_room <= 1)
    }

    /// Whether a page marker is set. As in `sequential-storage`, four zero bits are enough.
    fn is_marked<F: Flash>(&mut self, flash: &mut F, marker: Range<u32>) -> Result<bool, StoreError> {
        let marker_len = (marker.end - marker.start) as usize;
        let bytes = self.buffer.get_mut(..marker_len).ok_or(StoreError::Layout)?;
        flash.read(marker.start, bytes).map_err(|error| StoreError::Flash(error.kind()))?;
        Ok(bytes.iter().map(|byte| byte.count_zeros()).sum::<u32>() >= 4)
    }

    /// Counts the written but unreadable bytes after the newest item, which may have held lost items. `front` is the
    /// page of the oldest item.
    pub(super) fn unreadable<F: Flash>(
        &mut self,
        flash: &mut F,
        newest: Option<ItemLocation>,
        front: Option<usize>,
    ) -> Result<u64, StoreError> {
        let mut bytes = 0;
        let (mut page, mut from) = newest.map_or((0, 0), |place| (place.page, place.end));
        for _ in 0..self.pages {
            let [start, end] = self.body::<F>(page);
            let from_here = self.skip_torn_items(flash, from.max(start), end)?;
            let until = self.written_until(flash, from_here..end)?;
            bytes += u64::from(until.map_or(0, |until| until - from_here));
            let closed = self.written_until(flash, end..end + word_u32::<F>())?.is_some();
            page = self.page_after(page);
            from = 0;
            if newest.is_some() && (!closed || front == Some(page)) {
                break;
            }
        }
        Ok(bytes)
    }

    /// Skips items that a power cut left without their last word, and returns the next address. Such items were never
    /// sent.
    fn skip_torn_items<F: Flash>(&mut self, flash: &mut F, mut at: u32, end: u32) -> Result<u32, StoreError> {
        let behind = |at: u32, length: usize| {
            at.saturating_add(u32::try_from(padded::<F>(length)).unwrap_or(u32::MAX))
        };
        while at < end {
            let header = self.buffer.get_mut(..padded::<F>(HEADER)).ok_or(StoreError::Layout)?;
            flash.read(at, header).map_err(|error| StoreError::Flash(error.kind()))?;
            let Some(&[_, _, _, _, low, high, ref check @ ..]) = header.first_chunk::<HEADER>() else {
                break;
            };
            let data = behind(at, HEADER);
            let next = behind(data, u16::from_le_bytes([low, high]).into());
            let is_header = *check == length_check([low, high]) && next <= end;
            let unwritten = if is_header { next - word_u32::<F>()..next } else { data..end };
            if self.written_until(flash, unwritten.clone())?.is_some() {
                break;
            }
            at = unwritten.end;
        }
        Ok(at)
    }

    /// Returns the start and end addresses of a page's item area.
    fn body<F: Flash>(&self, page: usize) -> [u32; 2] {
        let size = (self.range.end - self.range.start) / u32::try_from(self.pages).unwrap_or(u32::MAX);
        let start = self.range.start + size * u32::try_from(page).unwrap_or(u32::MAX);
        [start + word_u32::<F>(), start + size - word_u32::<F>()]
    }

    /// Returns the address just past the last non-erased byte in `range`, if any.
    fn written_until<F: Flash>(
        &mut self,
        flash: &mut F,
        range: Range<u32>,
    ) -> Result<Option<u32>, StoreError> {
        let chunk_size = (BUFFER / word::<F>() * word::<F>()).max(word::<F>());
        let mut until = None;
        let mut at = range.start;
        while at < range.end {
            let len = chunk_size.min((range.end - at) as usize);
            let chunk = self.buffer.get_mut(..len).ok_or(StoreError::Layout)?;
            flash.read(at, chunk).map_err(|error| StoreError::Flash(error.kind()))?;
            let written = last_written(chunk);
            until = written.and_then(|last| u32::try_from(last + 1).ok()).map(|last| at + last).or(until);
            at = at.saturating_add(u32::try_from(len).unwrap_or(u32::MAX));
        }
        Ok(until)
    }

    fn page_of(&self, address: u32) -> usize {
        address.saturating_sub(self.range.start) as usize / self.page_size
    }

    fn with<F: Flash, T>(
        &mut self,
        flash: &mut F,
        notes: &AccessLog,
        work: impl AsyncFnOnce(&mut Storage<'_, F>, &mut Vec<u8>) -> Result<T, Error<F::Error>>,
    ) -> Result<T, StoreError> {
        let config = QueueConfig::try_new(self.range.clone()).map_err(|_| StoreError::Layout)?;
        let cache = self.cache.take().unwrap_or_else(|| {
            Cache::new(HeapPageStates::new(self.pages), HeapPagePointers::new(self.pages), Uncached)
        });
        let mut storage = QueueStorage::new(TrackingFlash { flash, notes }, config, cache);
        let done = poll_once(work(&mut storage, &mut self.buffer));
        self.cache = Some(storage.destroy().1);
        done.unwrap_or(Err(Error::LogicBug {})).map_err(|error| match error {
            Error::Storage { value } => StoreError::Flash(value.kind()),
            Error::ItemTooBig => StoreError::TooBig,
            _ => StoreError::Damaged,
        })
    }
}

#[cfg(test)]
impl Clone for Queue {
    fn clone(&self) -> Self {
        Self { range: self.range.clone(), cache: None, buffer: self.buffer.clone(), ..*self }
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue").field("range", &self.range).finish_non_exhaustive()
    }
}

/// Returns the index of the last non-erased byte. Boot scans all free pages with this, so it is non-generic to be
/// optimised in every build.
fn last_written(bytes: &[u8]) -> Option<usize> {
    bytes.iter().rposition(|byte| *byte != 0xff)
}

/// Returns 1 if the run of used pages ends, or should end, between `page` and `next`. Each is given as (used, closed).
const fn end_of_use(page: (bool, bool), next: (bool, bool)) -> usize {
    match (page, next) {
        ((true, _), (false, _)) | ((true, false), (true, _)) => 1,
        _ => 0,
    }
}

/// Computes the `sequential-storage` checksum of an item's length: CRC-16F/4.2, avoiding the erased value 0xffff.
fn length_check(length: [u8; 2]) -> [u8; 2] {
    let mut crc = !u16::from_le_bytes(length);
    for _ in 0..16 {
        crc = (crc >> 1) ^ if crc & 1 == 1 { 0x1a2e } else { 0 };
    }
    (!crc).min(0xfffe).to_le_bytes()
}

/// Polls a future once. With a blocking flash, it always completes immediately.
fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => Some(done),
        Poll::Pending => None,
    }
}

const fn word<F: Flash>() -> usize {
    let word = if F::READ_SIZE > F::WRITE_SIZE { F::READ_SIZE } else { F::WRITE_SIZE };
    // Page markers are one word long. With fewer than 4 bytes, a few flipped bits could hide a page.
    if word < 4 { 4 } else { word }
}

fn word_u32<F: Flash>() -> u32 {
    u32::try_from(word::<F>()).unwrap_or(u32::MAX)
}

const fn padded<F: Flash>(length: usize) -> usize {
    length.next_multiple_of(word::<F>())
}

#[derive(Debug, Default)]
struct AccessLog {
    /// The last address read or written.
    last: Cell<u32>,
    /// Whether a write failed verification.
    unlike: Cell<bool>,
}

/// Adapts a blocking flash for `sequential-storage`, with words of at least 4 bytes. Verifies writes and records the
/// last address accessed.
struct TrackingFlash<'a, F> {
    flash: &'a mut F,
    notes: &'a AccessLog,
}

impl<F: Flash> wait::ErrorType for TrackingFlash<'_, F> {
    type Error = F::Error;
}

impl<F: Flash> wait::ReadNorFlash for TrackingFlash<'_, F> {
    const READ_SIZE: usize = word::<F>();

    async fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), F::Error> {
        self.notes.last.set(offset);
        self.flash.read(offset, bytes)
    }

    fn capacity(&self) -> usize {
        self.flash.capacity()
    }
}

impl<F: Flash> wait::NorFlash for TrackingFlash<'_, F> {
    const WRITE_SIZE: usize = word::<F>();
    const ERASE_SIZE: usize = F::ERASE_SIZE;

    async fn erase(&mut self, from: u32, to: u32) -> Result<(), F::Error> {
        self.flash.erase(from, to)
    }

    async fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), F::Error> {
        const CHUNK: usize = 64;
        self.notes.last.set(offset);
        self.flash.write(offset, bytes)?;
        let mut at = offset;
        for chunk in bytes.chunks(CHUNK) {
            let mut stays = [0; CHUNK];
            let (stays, _) = stays.split_at_mut(chunk.len());
            self.flash.read(at, stays)?;
            self.notes.unlike.set(self.notes.unlike.get() || stays != chunk);
            at = at.saturating_add(u32::try_from(CHUNK).unwrap_or(u32::MAX));
        }
        Ok(())
    }
}

impl<F: Flash> wait::MultiwriteNorFlash for TrackingFlash<'_, F> {}
