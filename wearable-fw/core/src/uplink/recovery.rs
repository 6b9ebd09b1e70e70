//! Recovers the sample queue at boot: restores progress, completes interrupted operations and accounts for unreadable
//! data.

use alloc::vec::Vec;

use protocol::id::Seq;

use super::{
    Gap, Limits, RESERVE, StoreError, Uplink,
    gap::GapBuilder,
    item::{Checkpoint, Checkpoints, Item},
    queue::{ItemLocation, Queue, VisitAction},
    thinning::Thinning,
};
use crate::flash::{Flash, Layout};

/// The state of the sample queue as recovered at boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recovery {
    /// The number of unacknowledged samples.
    pub waiting: u64,
    /// The total number of lost samples; see [`Uplink::lost`].
    pub lost: u64,
    /// Sequence numbers missing from the full-resolution queue, because of corruption or a skip at an earlier boot.
    /// Reported at every boot until acknowledged.
    pub missing: Option<Gap>,
    /// Sequence numbers skipped because unreadable data may have held samples that were already sent. An interrupted
    /// write causes a skip only if just its last word is torn.
    pub skipped: Option<Gap>,
}

/// A summary of a queue's contents.
struct Scan {
    marks: Checkpoints,
    samples: u64,
    first: Option<Seq>,
    last: Seq,
    missing: GapBuilder,
    /// Bytes of the shortest sample.
    shortest: Option<usize>,
    front: Option<usize>,
    newest: Option<ItemLocation>,
    /// The maximum number of samples that were in pages erased during repair.
    erased: u64,
}

impl Scan {
    fn new() -> Self {
        Self {
            marks: Checkpoints::default(),
            samples: 0,
            first: None,
            last: Seq(0),
            missing: GapBuilder::default(),
            shortest: None,
            front: None,
            newest: None,
            erased: 0,
        }
    }

    /// Scans a queue, and erases it if its pages are inconsistent.
    fn of<F: Flash>(queue: &mut Queue, flash: &mut F) -> Result<Self, StoreError> {
        let mended = queue.repair(flash)?;
        match Self::try_of(queue, flash) {
            Ok(scan) if mended => Ok(scan),
            Ok(_) | Err(StoreError::Damaged) => {
                queue.erase(flash)?;
                Ok(Self { erased: queue.most_items(), ..Self::new() })
            }
            Err(error) => Err(error),
        }
    }

    fn try_of<F: Flash>(queue: &mut Queue, flash: &mut F) -> Result<Self, StoreError> {
        let mut scan = Self::new();
        queue.visit(flash, &mut |item, place| {
            scan.front = scan.front.or(Some(place.page));
            scan.newest = Some(place);
            match item {
                Item::Mark(mark) => scan.marks.add(mark),
                Item::Sample(stored) => scan.sample(stored.seq, stored.len()),
            }
            VisitAction::Keep
        })?;
        Ok(scan)
    }

    fn sample(&mut self, seq: Seq, len: usize) {
        if self.first.is_some() && seq.0 > self.last.0.saturating_add(1) {
            self.missing.add(Seq(self.last.0 + 1), Seq(seq.0 - 1));
        }
        self.samples += 1;
        self.first = self.first.or(Some(seq));
        self.last = self.last.max(seq);
        self.shortest = Some(self.shortest.map_or(len, |shortest| shortest.min(len)));
    }
}

impl Uplink {
    /// Opens the sample store, scanning both queues once or twice. An erased flash gives an empty store.
    ///
    /// `reserved` is the last value from [`Self::reserve`]. Numbering continues after it if corruption has destroyed
    /// the last sequence number.
    ///
    /// # Errors
    /// [`StoreError::Flash`] or [`StoreError::Layout`]. Corruption is reported in [`Recovery`] instead.
    pub fn open<F: Flash>(
        flash: &mut F,
        layout: &Layout,
        limits: Limits,
        reserved: Seq,
    ) -> Result<(Self, Recovery), StoreError> {
        let mut uplink = Self {
            limits,
            samples: Queue::new::<F>(&layout.samples)?,
            thinned: Queue::new::<F>(&layout.thinned)?,
            thinning: Thinning::START,
            mark: Checkpoint::START,
            written: Checkpoints::default(),
            waiting: 0,
            formed: Seq(0),
            in_flight: Vec::new(),
            sent: 0,
            unreadable: GapBuilder::default(),
        };
        let mut thinned = Scan::of(&mut uplink.thinned, flash)?;
        let mut samples = Scan::of(&mut uplink.samples, flash)?;
        uplink.restore_checkpoint(&thinned, &samples, reserved);
        uplink.restore_thinning(flash, thinned.last)?;
        let skipped = uplink.skip(flash, &thinned, &samples, reserved)?;
        let had = uplink.mark.acknowledged;
        let interrupted = thinned.first.is_some_and(|first| first <= had)
            || samples.first.is_some_and(|first| !uplink.is_pending(first));
        if interrupted {
            uplink.remove_acknowledged(flash)?;
            uplink.remove_thinned(flash)?;
            thinned = Scan::of(&mut uplink.thinned, flash)?;
            samples = Scan::of(&mut uplink.samples, flash)?;
        }
        uplink.waiting = thinned.samples + samples.samples;
        if uplink.written.newest.is_none() {
            // Write a first checkpoint, so that a missing checkpoint later indicates corruption.
            uplink.write(flash, uplink.next_checkpoint())?;
        }
        let (waiting, lost) = (uplink.waiting, uplink.lost());
        Ok((uplink, Recovery { waiting, lost, missing: samples.missing.gap(), skipped }))
    }

    /// Restores the newest checkpoint. If there is none, all numbers before the first stored sample (or up to
    /// `reserved`) count as acknowledged.
    fn restore_checkpoint(&mut self, thinned: &Scan, samples: &Scan, reserved: Seq) {
        self.written = thinned.marks.merge(samples.marks);
        self.mark = self.written.newest.unwrap_or_else(|| {
            let first = thinned.first.or(samples.first);
            let acknowledged = first.map_or(reserved, |first| Seq(first.0.saturating_sub(1)));
            Checkpoint { acknowledged, ..Checkpoint::START }
        });
        self.mark.taken = self.mark.taken.max(thinned.last).max(samples.last).max(self.mark.acknowledged);
        // Any stored sample may have been sent before the restart.
        self.formed = self.mark.taken;
    }

    fn restore_thinning<F: Flash>(&mut self, flash: &mut F, last: Seq) -> Result<(), StoreError> {
        let thinning = &mut self.thinning;
        self.thinned.visit(flash, &mut |item, _| {
            if let Item::Sample(stored) = item
                && stored.seq == last
            {
                *thinning = Thinning::after(last, stored.decode().as_ref());
            }
            VisitAction::Keep
        })
    }

    /// Skips the sequence numbers that unreadable data may have used, because those samples may already have been sent.
    fn skip<F: Flash>(
        &mut self,
        flash: &mut F,
        thinned: &Scan,
        samples: &Scan,
        reserved: Seq,
    ) -> Result<Option<Gap>, StoreError> {
        /// The size of a sample without quantities, including its header.
        const SHORTEST: u64 = 24;
        let bytes = self.samples.unreadable(flash, samples.newest, samples.front)?;
        let shortest = [samples.shortest, thinned.shortest].into_iter().flatten().min();
        let shortest = shortest.map_or(SHORTEST, |len| (len as u64).max(SHORTEST));
        // Double the estimate, because a lost sample may have been as little as half the size of the shortest one
        // seen.
        let in_bytes = if bytes == 0 { 0 } else { 1 + 2 * bytes / shortest };
        let mut numbers = in_bytes + samples.erased;
        let last = self.mark.taken.0.saturating_add(numbers);
        if self.written.newest.is_none() || last.saturating_add(RESERVE) < reserved.0 {
            numbers = numbers.max(reserved.0.saturating_sub(self.mark.taken.0));
        }
        if numbers == 0 {
            return Ok(None);
        }
        let first = self.next_seq();
        self.mark.taken = Seq(self.mark.taken.0.saturating_add(numbers));
        Ok(Some(Gap { first, last: self.mark.taken, samples: numbers }))
    }

    /// Removes samples from the main queue that had already been downsampled when a power cut occurred.
    fn remove_thinned<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        let kept = self.thinning.kept();
        self.samples.visit(flash, &mut |item, _| match item {
            Item::Mark(_) => VisitAction::Keep,
            Item::Sample(stored) if stored.seq > kept => VisitAction::Stop,
            Item::Sample(_) => VisitAction::TakeOut,
        })
    }
}
