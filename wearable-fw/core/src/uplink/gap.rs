//! Ranges of lost samples.

use protocol::id::Seq;

/// A range of sequence numbers in which some or all samples were lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The first lost sequence number.
    pub first: Seq,
    /// The last lost sequence number.
    pub last: Seq,
    /// The number of samples lost within the range.
    pub samples: u64,
}

/// Accumulates lost sequence numbers into one gap.
#[derive(Debug, Clone, Default)]
pub(super) struct GapBuilder(Option<Gap>);

impl GapBuilder {
    /// Records `first..=last` as lost.
    pub(super) fn add(&mut self, first: Seq, last: Seq) {
        let samples = (last.0 - first.0).saturating_add(1);
        let gap = self.0.get_or_insert(Gap { first, last, samples: 0 });
        *gap = Gap {
            first: gap.first.min(first),
            last: gap.last.max(last),
            samples: gap.samples.saturating_add(samples),
        };
    }

    pub(super) const fn gap(self) -> Option<Gap> {
        self.0
    }
}
