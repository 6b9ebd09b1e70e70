//! Reads a queue's oldest item before it is downsampled or dropped.

use protocol::{id::Seq, vitals::Sample};

use super::{
    StoreError,
    item::{Checkpoint, Item},
    queue::{Queue, VisitAction},
};
use crate::flash::Flash;

/// The oldest item of a queue.
pub(super) enum OldestItem {
    /// A sample's sequence number, and its contents if they can be decoded.
    Sample(Seq, Option<Sample>),
    Mark(Checkpoint),
}

impl OldestItem {
    /// Returns the queue's oldest item if it is on `page`.
    pub(super) fn of<F: Flash>(
        queue: &mut Queue,
        flash: &mut F,
        page: usize,
    ) -> Result<Option<Self>, StoreError> {
        let mut front = None;
        queue.visit(flash, &mut |item, place| {
            if place.page == page {
                front = Some(match item {
                    Item::Sample(stored) => Self::Sample(stored.seq, stored.decode()),
                    Item::Mark(mark) => Self::Mark(mark),
                });
            }
            VisitAction::Stop
        })?;
        Ok(front)
    }
}
