//! Downsamples the oldest samples when storage is full. It retains one in ten, plus every sample at which the rhythm, a
//! quantity's availability or its reason for being missing changes. This preserves trends and the start and end of each
//! event.

use crc::{CRC_32_ISO_HDLC, Crc, NoTable};
use protocol::{
    id::Seq,
    vitals::{Code, KnownQuantity, Sample},
};

/// At least one in this many samples is retained, even if nothing changes.
const KEEP_ONE_IN: u64 = 10;

const CRC: Crc<u32, NoTable> = Crc::<u32, NoTable>::new(&CRC_32_ISO_HDLC);

/// Downsampling state, describing the last retained sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Thinning {
    kept: Seq,
    /// A checksum over the rhythm, and over which quantities had no value and why.
    states: u32,
}

impl Thinning {
    /// The downsampling state before the first sample.
    pub(super) const START: Self = Self { kept: Seq(0), states: 0 };

    /// Returns the downsampling state after retaining sample `kept`.
    pub(super) fn after(kept: Seq, sample: Option<&Sample>) -> Self {
        Self { kept, states: sample.map_or(0, states) }
    }

    /// Whether to retain `sample`. Samples must be checked in sequence order.
    pub(super) fn should_retain(&self, sample: &Sample) -> bool {
        sample.seq.0 >= self.kept.0.saturating_add(KEEP_ONE_IN) || states(sample) != self.states
    }

    /// Returns the sequence number of the last retained sample.
    pub(super) const fn kept(&self) -> Seq {
        self.kept
    }
}

fn states(sample: &Sample) -> u32 {
    let mut digest = CRC.digest();
    for quantity in &sample.quantities {
        match &quantity.code {
            Code::Mdc(code) => digest.update(&code.to_le_bytes()),
            Code::Loinc(code) => digest.update(code.as_bytes()),
        }
        match quantity.reading {
            Ok(rhythm) if quantity.code == KnownQuantity::RHYTHM.code => {
                digest.update(&rhythm.value.mantissa.to_le_bytes());
            }
            Ok(_) => digest.update(&[0]),
            Err(reason) => digest.update(&[1, reason.0]),
        }
    }
    digest.finalize()
}
