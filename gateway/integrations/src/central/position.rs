//! The upload position acknowledged by the stream. Cursors are stored under a reader name that includes the
//! incarnation, because they are valid only within it.

use gateway_model::arguments::Stream;
use gateway_store::{ReadTx, StoreError, WriteTx};
use host::entropy::system_rng;
use rand_core::Rng;
use region::{Name, PerStream};

/// The prefix of the upload's reader names. The tab prevents clashes with `gateway follow`, which rejects tabs in
/// names.
const READERS: &str = "central\t";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UploadPosition {
    pub(super) life: u64,
    /// The earlier incarnation whose saved cursors were inherited, and those cursors.
    pub(super) parent: Option<(u64, PerStream)>,
    pub(super) round: u32,
    pub(super) sent: PerStream,
}

impl UploadPosition {
    /// Loads the saved position. A new clinic name starts at the oldest stored record.
    pub(super) fn find(view: &ReadTx<'_>, name: &Name) -> Result<Self, StoreError> {
        let begin = format!("{READERS}{name}\t");
        let known = view.readers_named(&begin)?;
        let kept = known.iter().filter_map(|reader| reader.strip_prefix(&begin)?.parse::<u64>().ok()).max();
        let life = view.lives()?.own.0;
        let reader = reader(name, kept.unwrap_or(life));
        let cursor = |stream| Ok::<_, StoreError>(view.reader(&reader, stream)?.min(view.end_of(stream)?));
        let sent = PerStream { samples: cursor(Stream::Samples)?, journal: cursor(Stream::Journal)? };
        let parent = kept.filter(|kept| *kept != life).map(|kept| (kept, sent));
        Ok(Self { life, parent, round: system_rng().next_u32(), sent })
    }

    pub(super) fn save(&self, ledger: &WriteTx<'_>, name: &Name) -> Result<(), StoreError> {
        let own = reader(name, self.life);
        for other in ledger.readers_named(READERS)?.iter().filter(|other| **other != own) {
            ledger.forget_reader(other)?;
        }
        ledger.advance(&own, Stream::Samples, self.sent.samples)?;
        ledger.advance(&own, Stream::Journal, self.sent.journal)
    }

    /// Rewinds to `has`, the cursors that the central server has stored.
    pub(super) fn rewind(&mut self, has: PerStream) {
        self.sent = self.sent.each(has, u64::min);
        self.round = self.round.wrapping_add(1);
    }
}

fn reader(name: &Name, life: u64) -> String {
    format!("{READERS}{name}\t{life}")
}
