//! Store-and-forward queue: samples stay in flash until the gateway acknowledges that it has committed them. This
//! offline buffer lets the device backfill after an outage.
//!
//! Samples are sent in order, in hash-chained batches. When the main queue fills, its oldest page is downsampled
//! ("thinned") into a second queue. RAM holds only one item, the batch being built, and the last sequence number and
//! hash of each batch in flight.
//!
//! ```text
//! take -> samples --page full--> thinned (1 in 10, and every change of state) --page full--> reported as lost
//!            |                      |
//!            +----- next_batch <----+ first     acknowledge: write a checkpoint, then remove the items
//! ```
//!
//! A sample is lost if its sequence number is neither acknowledged nor in flash. Because this is derived rather than
//! recorded, a power cut cannot make it wrong.

use alloc::vec::Vec;
use core::ops::Range;

use embedded_storage::nor_flash::NorFlashErrorKind;
use protocol::{
    id::Seq,
    vitals::{MAX_SAMPLES, Sample, VitalsBatch},
};
use thiserror::Error;

pub(crate) use self::item::{decode_sample, encode_sample};
use self::{
    front::OldestItem,
    gap::GapBuilder,
    item::{Checkpoint, Checkpoints, Item},
    queue::{PushOutcome, Queue, VisitAction},
    thinning::Thinning,
};
pub use self::{gap::Gap, recovery::Recovery};
use crate::flash::Flash;

mod front;
mod gap;
mod item;
mod queue;
mod recovery;
mod thinning;

/// Sequence numbers reserved per flash write: enough for 68 minutes at one sample per second.
const RESERVE: u64 = 4_096;

/// Limits on the size and number of sample batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum unacknowledged batches; at least 1.
    pub in_flight: usize,
    /// Maximum samples per batch, 1 to 64.
    pub samples_per_batch: usize,
    /// Maximum body size of a VITALS frame, in bytes. A single larger sample is still sent. A device also keeps
    /// its unacknowledged batches within the [window](protocol::pacing).
    pub batch_bytes: usize,
}

/// An error from storing or reading samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum StoreError {
    /// The flash driver reported an error.
    #[error("the flash failed: {0}. Try again; if it persists, the chip is faulty")]
    Flash(NorFlashErrorKind),
    /// A sample region is misaligned or too small.
    #[error(
        "samples and thinned samples need at least 3 erase pages each, of at least 256 bytes: correct the layout"
    )]
    Layout,
    /// The sample is too large for a flash page.
    #[error(
        "the sample does not fit on a page: measure fewer quantities, or give the flash bigger erase pages"
    )]
    TooBig,
    /// The sample's sequence number is not greater than the previous one.
    #[error("sample number {} is not above {}: use the next sequence number", .sample.0, .last.0)]
    NotGrowing {
        /// The rejected sequence number.
        sample: Seq,
        /// The last stored sequence number.
        last: Seq,
    },
    /// Several writes in a row failed verification.
    #[error("flash writes fail verification: it is worn out, replace the device")]
    WornOut,
    /// The flash pages are in an inconsistent state.
    #[error("the flash is damaged: reopen the store to recover the readable samples")]
    Damaged,
}

/// The effect of an acknowledgement from the gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The acknowledged samples were deleted.
    Advanced {
        /// The number of samples deleted.
        deleted: u64,
    },
    /// Ignored: these samples were already acknowledged.
    Old,
    /// Ignored: the acknowledgement covers samples that were never sent, so the gateway is faulty or the wrong one.
    Future {
        /// The highest sequence number that may have been sent.
        sent: Seq,
    },
}

#[derive(Debug, Clone, Copy)]
struct InFlight {
    last: Seq,
    hash: [u8; 32],
}

/// The persistent queue of samples awaiting upload, oldest first. Sequence numbers start at 1.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone))]
pub struct Uplink {
    limits: Limits,
    samples: Queue,
    thinned: Queue,
    thinning: Thinning,
    mark: Checkpoint,
    written: Checkpoints,
    /// The number of unacknowledged samples in flash.
    waiting: u64,
    /// The highest sequence number included in a batch.
    formed: Seq,
    in_flight: Vec<InFlight>,
    /// The number of in-flight batches already sent on the current connection.
    sent: usize,
    /// Samples that could not be decoded beyond their sequence number.
    unreadable: GapBuilder,
}

impl Uplink {
    /// Writes a sample to flash, and returns the range of older samples dropped to make room, if any.
    ///
    /// # Errors
    /// [`StoreError`]. After [`StoreError::Flash`] the sample may still have been stored; check [`Self::taken`].
    pub fn take<F: Flash>(&mut self, flash: &mut F, sample: &Sample) -> Result<Option<Gap>, StoreError> {
        if sample.seq <= self.mark.taken {
            return Err(StoreError::NotGrowing { sample: sample.seq, last: self.mark.taken });
        }
        let item = encode_sample(sample);
        if item.len() > self.samples.longest::<F>().min(self.thinned.longest::<F>()) {
            return Err(StoreError::TooBig);
        }
        let mut lost = GapBuilder::default();
        let page = match self.samples.push(flash, &item)? {
            PushOutcome::On(page) => page,
            PushOutcome::Full(page) => {
                self.thin(flash, page, &mut lost)?;
                let PushOutcome::On(page) = self.samples.push(flash, &item)? else {
                    return Err(StoreError::Damaged);
                };
                page
            }
        };
        self.mark.taken = sample.seq;
        self.waiting += 1;
        // Keep one page free, so that a checkpoint can always be written.
        self.thin(flash, self.samples.page_after(page), &mut lost)?;
        Ok(lost.gap())
    }

    /// If `page` is the main queue's oldest page, frees it by downsampling its samples into the thinned queue.
    fn thin<F: Flash>(
        &mut self,
        flash: &mut F,
        page: usize,
        lost: &mut GapBuilder,
    ) -> Result<(), StoreError> {
        while let Some(front) = OldestItem::of(&mut self.samples, flash, page)? {
            match front {
                OldestItem::Sample(seq, sample) if self.is_pending(seq) => match sample {
                    Some(sample) if self.thinning.should_retain(&sample) => {
                        let page = self.push_thinned(flash, &encode_sample(&sample), lost)?;
                        // Update the state before anything else can fail, so that the sample is not copied twice.
                        self.thinning = Thinning::after(seq, Some(&sample));
                        self.drop_page(flash, page, lost)?;
                    }
                    _ => self.record_loss(seq, lost),
                },
                OldestItem::Mark(mark) if !self.written.outdates(mark) => {
                    let copy = self.next_checkpoint();
                    let page = self.push_thinned(flash, &copy.encode(), lost)?;
                    self.record_checkpoint(copy);
                    self.drop_page(flash, page, lost)?;
                }
                OldestItem::Sample(..) | OldestItem::Mark(_) => {}
            }
            self.samples.remove_front(flash)?;
        }
        Ok(())
    }

    /// Appends an item to the thinned queue and returns the next page, which the caller must free.
    fn push_thinned<F: Flash>(
        &mut self,
        flash: &mut F,
        item: &[u8],
        lost: &mut GapBuilder,
    ) -> Result<usize, StoreError> {
        let page = match self.thinned.push(flash, item)? {
            PushOutcome::On(page) => page,
            PushOutcome::Full(page) => {
                self.drop_page(flash, page, lost)?;
                let PushOutcome::On(page) = self.thinned.push(flash, item)? else {
                    return Err(StoreError::Damaged);
                };
                page
            }
        };
        Ok(self.thinned.page_after(page))
    }

    /// If `page` is the thinned queue's oldest page, frees it and counts its samples as lost.
    fn drop_page<F: Flash>(
        &mut self,
        flash: &mut F,
        page: usize,
        lost: &mut GapBuilder,
    ) -> Result<(), StoreError> {
        while let Some(front) = OldestItem::of(&mut self.thinned, flash, page)? {
            match front {
                OldestItem::Sample(seq, _) if seq > self.mark.acknowledged => self.record_loss(seq, lost),
                OldestItem::Mark(mark) if !self.written.outdates(mark) => {
                    let copy = self.next_checkpoint();
                    if let PushOutcome::On(_) = self.thinned.push(flash, &copy.encode())? {
                        self.record_checkpoint(copy);
                    }
                }
                OldestItem::Sample(..) | OldestItem::Mark(_) => {}
            }
            self.thinned.remove_front(flash)?;
        }
        Ok(())
    }

    /// Whether a sample in the main queue has been neither acknowledged nor downsampled.
    fn is_pending(&self, seq: Seq) -> bool {
        seq > self.mark.acknowledged.max(self.thinning.kept())
    }

    fn record_loss(&mut self, seq: Seq, lost: &mut GapBuilder) {
        self.waiting = self.waiting.saturating_sub(1);
        lost.add(seq, seq);
    }

    /// Deletes the samples up to `seq`, which the gateway has acknowledged.
    ///
    /// # Errors
    /// [`StoreError::Flash`] or [`StoreError::Damaged`]. Unacknowledged samples are never deleted.
    pub fn acknowledge<F: Flash>(&mut self, flash: &mut F, seq: Seq) -> Result<Acknowledgement, StoreError> {
        if seq > self.formed {
            return Ok(Acknowledgement::Future { sent: self.formed });
        }
        if seq <= self.mark.acknowledged {
            return Ok(Acknowledgement::Old);
        }
        let deleted = self.count(flash, seq)?;
        let whole = self.in_flight.iter().take_while(|batch| batch.last <= seq).count();
        let numbers = seq.0 - self.mark.acknowledged.0;
        let mark = Checkpoint {
            acknowledged: seq,
            lost: self.mark.lost.saturating_add(numbers.saturating_sub(deleted)),
            // Chain from the first acknowledged batch only: the gateway may have received the later samples in
            // different batches on another connection.
            previous: self.chain_before(whole.min(1)),
            ..self.next_checkpoint()
        };
        let written = self.write(flash, mark)?;
        self.mark = mark;
        self.waiting = self.waiting.saturating_sub(deleted);
        self.in_flight.drain(..whole);
        self.sent = self.sent.saturating_sub(whole);
        self.remove_acknowledged(flash)?;
        // If all pages were full, the checkpoint fits only now that samples have been deleted.
        if !written && self.write(flash, mark)? {
            self.remove_acknowledged(flash)?;
        }
        Ok(Acknowledgement::Advanced { deleted })
    }

    /// Counts the unacknowledged samples in flash up to sequence number `last`.
    fn count<F: Flash>(&mut self, flash: &mut F, last: Seq) -> Result<u64, StoreError> {
        let mut samples = 0;
        self.visit(flash, &mut |item| match item {
            Item::Sample(stored) if stored.seq > last => VisitAction::Stop,
            Item::Sample(_) => {
                samples += 1;
                VisitAction::Keep
            }
            Item::Mark(_) => VisitAction::Keep,
        })?;
        Ok(samples)
    }

    /// Visits the unacknowledged samples and the checkpoints, oldest first. Stopping skips only the rest of the current
    /// queue.
    fn visit<F: Flash>(
        &mut self,
        flash: &mut F,
        on: &mut dyn FnMut(Item<'_>) -> VisitAction,
    ) -> Result<(), StoreError> {
        let acknowledged = self.mark.acknowledged;
        let thinned = acknowledged.max(self.thinning.kept());
        for (queue, had) in [(&mut self.thinned, acknowledged), (&mut self.samples, thinned)] {
            queue.visit(flash, &mut |item, _| match &item {
                Item::Sample(stored) if stored.seq <= had => VisitAction::Keep,
                _ => on(item),
            })?;
        }
        Ok(())
    }

    /// Returns a checkpoint of the current state with the next serial number.
    const fn next_checkpoint(&self) -> Checkpoint {
        Checkpoint { serial: self.mark.serial.saturating_add(1), ..self.mark }
    }

    /// Appends a checkpoint to the main queue and returns whether it fitted.
    fn write<F: Flash>(&mut self, flash: &mut F, mark: Checkpoint) -> Result<bool, StoreError> {
        let pushed = self.samples.push(flash, &mark.encode())?;
        let written = matches!(pushed, PushOutcome::On(_));
        if written {
            self.record_checkpoint(mark);
        }
        Ok(written)
    }

    fn record_checkpoint(&mut self, mark: Checkpoint) {
        self.mark.serial = mark.serial;
        self.written.add(mark);
    }

    /// Removes acknowledged samples and outdated checkpoints. The newest sample is removed only once a stored
    /// checkpoint records its sequence number.
    fn remove_acknowledged<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        let (mark, written) = (self.mark, self.written);
        let remembered = written.newest.is_some_and(|newest| newest.taken >= mark.taken);
        for queue in [&mut self.thinned, &mut self.samples] {
            queue.visit(flash, &mut |item, _| match item {
                Item::Mark(mark) if written.outdates(mark) => VisitAction::TakeOut,
                Item::Mark(_) => VisitAction::Keep,
                Item::Sample(stored) if stored.seq > mark.acknowledged => VisitAction::Stop,
                Item::Sample(stored) if remembered || stored.seq < mark.taken => VisitAction::TakeOut,
                Item::Sample(_) => VisitAction::Keep,
            })?;
        }
        Ok(())
    }

    /// Whether a sample was put into a batch.
    pub fn is_batched(&self, seq: Seq) -> bool {
        seq <= self.formed
    }

    /// Whether another batch must wait for an acknowledgement.
    pub(crate) fn is_window_full(&self) -> bool {
        self.in_flight.len() >= self.limits.in_flight.max(1)
    }

    /// Sets [`Limits::batch_bytes`] for new batches.
    pub(crate) const fn set_batch_bytes(&mut self, bytes: usize) {
        self.limits.batch_bytes = bytes;
    }

    /// Restarts sending from the oldest unacknowledged batch, after a reconnect.
    pub const fn reconnected(&mut self) {
        self.sent = 0;
    }

    /// Returns the next batch to send, or `None` if the queue is empty or the in-flight limit is reached.
    ///
    /// # Errors
    /// [`StoreError::Flash`], [`StoreError::Damaged`].
    pub fn next_batch<F: Flash>(&mut self, flash: &mut F) -> Result<Option<VitalsBatch>, StoreError> {
        self.next_batch_with(flash, &|_, _| None)
    }

    /// Returns the next batch, recovering lost samples where possible. `rescue` returns the first sample in a range for
    /// which a copy exists elsewhere.
    pub(crate) fn next_batch_with<F: Flash>(
        &mut self,
        flash: &mut F,
        rescue: &impl Fn(&mut F, &Range<u64>) -> Option<Sample>,
    ) -> Result<Option<VitalsBatch>, StoreError> {
        loop {
            let again = self.in_flight.get(self.sent).map(|batch| batch.last);
            if again.is_none() && self.is_window_full() {
                return Ok(None);
            }
            let before = self.sent.checked_sub(1).and_then(|before| self.in_flight.get(before));
            let after = before.map_or(self.mark.acknowledged, |batch| batch.last);
            let previous = self.chain_before(self.sent);
            let mut samples = self.collect(flash, after, again)?;
            let next = samples
                .first()
                .map(|first| first.seq.0)
                .or_else(|| again.map(|last| last.0.saturating_add(1)));
            let lost = after.0.saturating_add(1)..next.unwrap_or(0);
            if !lost.is_empty()
                && let Some(rescued) = rescue(flash, &lost)
            {
                samples.clear();
                samples.push(rescued);
                // Rebuild the later batches, so that none grows by absorbing the rest of this one.
                self.in_flight.truncate(self.sent);
            }
            let batch = VitalsBatch { previous, samples };
            let Some(last) = batch.last() else {
                if again.is_none() {
                    return Ok(None);
                }
                // Every sample of this batch has been dropped since it was sent.
                self.in_flight.remove(self.sent);
                continue;
            };
            let sent = InFlight { last, hash: batch.hash() };
            match self.in_flight.get_mut(self.sent) {
                // Update the entry, because the batch may have lost samples since it was first sent.
                Some(batch) => *batch = sent,
                None => self.in_flight.push(sent),
            }
            self.sent += 1;
            self.formed = self.formed.max(last);
            return Ok(Some(batch));
        }
    }

    /// Returns the hash of the batch preceding the in-flight batch at index `place`.
    fn chain_before(&self, place: usize) -> [u8; 32] {
        let before = place.checked_sub(1).and_then(|before| self.in_flight.get(before));
        before.map_or(self.mark.previous, |batch| batch.hash)
    }

    /// Collects the samples following `after` for a batch: up to `until` when resending, otherwise up to the batch
    /// limits.
    fn collect<F: Flash>(
        &mut self,
        flash: &mut F,
        after: Seq,
        until: Option<Seq>,
    ) -> Result<Vec<Sample>, StoreError> {
        const HASH_AND_COUNT: usize = 32 + 1;
        let most = self.limits.samples_per_batch.clamp(1, MAX_SAMPLES);
        let most_bytes = self.limits.batch_bytes.saturating_sub(HASH_AND_COUNT);
        let (mut samples, mut bytes, mut waiting, mut full) = (Vec::new(), 0, 0, false);
        let (mut unreadable, mut gone) = (core::mem::take(&mut self.unreadable), 0);
        let visited = self.visit(flash, &mut |item| {
            let Item::Sample(stored) = item else { return VisitAction::Keep };
            waiting += 1;
            bytes += if stored.seq > after { stored.len() } else { 0 };
            full |= samples.len() >= most
                || until.is_some_and(|until| stored.seq > until)
                || (!samples.is_empty() && bytes > most_bytes && until.is_none());
            if full {
                return VisitAction::Stop;
            }
            if stored.seq > after {
                let Some(sample) = stored.decode() else {
                    unreadable.add(stored.seq, stored.seq);
                    (gone, waiting) = (gone + 1, waiting - 1);
                    return VisitAction::TakeOut;
                };
                samples.push(sample);
            }
            VisitAction::Keep
        });
        self.unreadable = unreadable;
        self.waiting = self.waiting.saturating_sub(gone);
        visited?;
        if !full {
            self.waiting = waiting;
        }
        Ok(samples)
    }

    /// Returns the samples discarded since the last call because they could not be decoded, for example after a
    /// firmware change.
    pub fn poll_unreadable(&mut self) -> Option<Gap> {
        core::mem::take(&mut self.unreadable).gap()
    }

    /// Erases all samples and the hash chain for a factory reset. Sequence numbers continue, because a gateway would
    /// treat reused ones as duplicates.
    ///
    /// # Errors
    /// [`StoreError`]; erase again.
    pub fn erase<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        let Checkpoint { serial, taken, .. } = self.next_checkpoint();
        self.mark = Checkpoint { serial, acknowledged: taken, taken, ..Checkpoint::START };
        self.waiting = 0;
        self.formed = taken;
        self.in_flight.clear();
        self.sent = 0;
        self.thinning = Thinning::START;
        // Erase the queues one at a time, so that one always holds the last sequence number.
        self.thinned.erase(flash)?;
        let PushOutcome::On(_) = self.thinned.push(flash, &self.mark.encode())? else {
            return Err(StoreError::Damaged);
        };
        self.record_checkpoint(self.mark);
        self.samples.erase(flash)?;
        self.write(flash, self.next_checkpoint()).map(drop)
    }

    /// Starts a new batch hash chain for a different gateway. Stored samples are retained.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn begin_chain<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        self.in_flight.clear();
        self.sent = 0;
        self.mark.previous = [0; 32];
        self.write(flash, self.next_checkpoint()).map(drop)
    }

    /// Returns the sequence number for the next sample.
    #[must_use]
    pub const fn next_seq(&self) -> Seq {
        Seq(self.mark.taken.0.saturating_add(1))
    }

    /// Returns the end of a new block of reserved sequence numbers. Store it elsewhere and pass it to [`Self::open`],
    /// so that numbers are not reused even if the sample store is destroyed.
    #[must_use]
    pub const fn reserve(&self) -> Seq {
        Seq(self.mark.taken.0.saturating_add(RESERVE))
    }

    /// Returns the number of unacknowledged samples.
    #[must_use]
    pub const fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Returns the total number of samples lost to downsampling, overflow or corruption. If corruption destroyed the
    /// last sequence number, the count may be up to 4096 too high, because skipped numbers count as lost.
    #[must_use]
    pub const fn lost(&self) -> u64 {
        let open = self.mark.taken.0.saturating_sub(self.mark.acknowledged.0);
        self.mark.lost.saturating_add(open.saturating_sub(self.waiting))
    }

    /// Returns the highest sequence number that the gateway has acknowledged.
    #[must_use]
    pub const fn acknowledged(&self) -> Seq {
        self.mark.acknowledged
    }

    /// Returns the last sequence number used, or 0 before the first sample.
    #[must_use]
    pub const fn taken(&self) -> Seq {
        self.mark.taken
    }
}

#[cfg(test)]
mod tests;
