//! Encoding of the items in the flash queues: samples and progress checkpoints.

use alloc::vec::Vec;

use protocol::{id::Seq, vitals::Sample};
use serde::{Deserialize, Serialize};

const SAMPLE: u8 = 0;
const MARK: u8 = 1;
/// Maximum size of an encoded checkpoint: a tag, four numbers of up to 10 bytes and a hash.
pub(super) const MAX_CHECKPOINT_LEN: usize = 1 + 4 * 10 + 32;

/// A checkpoint of upload progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// Incremented for each checkpoint written.
    pub(super) serial: u64,
    /// The highest sequence number that the gateway has acknowledged.
    pub(super) acknowledged: Seq,
    /// The last sequence number used.
    pub(super) taken: Seq,
    /// The number of samples up to `acknowledged` that never reached the gateway.
    pub(super) lost: u64,
    /// The hash that the next batch must reference as its predecessor.
    #[serde(deserialize_with = "protocol::codec::array")]
    pub(super) previous: [u8; 32],
}

impl Checkpoint {
    /// The checkpoint before the first sample.
    pub(super) const START: Self =
        Self { serial: 0, acknowledged: Seq(0), taken: Seq(0), lost: 0, previous: [0; 32] };

    pub(super) fn encode(&self) -> Vec<u8> {
        encode(MARK, self)
    }
}

/// The two newest checkpoints in flash. The older one is a fallback in case the newest is corrupted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Checkpoints {
    pub(super) newest: Option<Checkpoint>,
    before: Option<Checkpoint>,
}

impl Checkpoints {
    /// Records a checkpoint that was written or read. Duplicates are ignored.
    pub(super) fn add(&mut self, mark: Checkpoint) {
        let serial = |mark: Option<Checkpoint>| mark.map_or(0, |mark| mark.serial);
        if mark.serial > serial(self.newest) {
            self.before = self.newest.replace(mark);
        } else if mark.serial > serial(self.before) && mark.serial < serial(self.newest) {
            self.before = Some(mark);
        }
    }

    /// Whether `mark` is not one of the two newest checkpoints.
    pub(super) fn outdates(&self, mark: Checkpoint) -> bool {
        [self.newest, self.before].iter().flatten().all(|kept| kept.serial != mark.serial)
    }

    pub(super) fn merge(mut self, other: Self) -> Self {
        [other.newest, other.before].into_iter().flatten().for_each(|mark| self.add(mark));
        self
    }
}

/// A sample or checkpoint read from a queue.
#[derive(Debug)]
pub(super) enum Item<'a> {
    Sample(StoredSample<'a>),
    Mark(Checkpoint),
}

/// A stored sample with only its sequence number decoded.
#[derive(Debug)]
pub(super) struct StoredSample<'a> {
    pub(super) seq: Seq,
    bytes: &'a [u8],
}

impl<'a> Item<'a> {
    /// Parses a queue item, or returns `None` if its format is unknown.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (tag, bytes) = bytes.split_first()?;
        match *tag {
            SAMPLE => {
                let (seq, _) = postcard::take_from_bytes(bytes).ok()?;
                Some(Self::Sample(StoredSample { seq, bytes }))
            }
            MARK => postcard::from_bytes(bytes).ok().map(Self::Mark),
            _ => None,
        }
    }
}

impl StoredSample<'_> {
    /// Returns the sample's encoded size, which is the same in a batch.
    pub(super) const fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn decode(&self) -> Option<Sample> {
        postcard::from_bytes(self.bytes).ok()
    }
}

pub(crate) fn decode_sample(bytes: &[u8]) -> Option<Sample> {
    StoredSample { seq: Seq(0), bytes: bytes.strip_prefix(&[SAMPLE])? }.decode()
}

pub(crate) fn encode_sample(sample: &Sample) -> Vec<u8> {
    encode(SAMPLE, sample)
}

fn encode(tag: u8, value: &impl Serialize) -> Vec<u8> {
    // Serialising to a vector fails only for sequences of unknown length, which these types do not contain.
    postcard::to_extend(value, [tag].to_vec()).unwrap_or_default()
}
