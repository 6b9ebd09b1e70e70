//! The stored form of a sample batch, called a piece: one patient's samples from the batch, with enough metadata to
//! reconstruct it as received.

use std::borrow::Cow;

use protocol::{
    id::{BootId, DeviceId, PatientId, Seq},
    reading::{Measurement, Reason},
    time::UnixMillis,
    vitals::{Code, Quantity, Sample, SampleTime, VitalsBatch},
};
use serde::{Deserialize, Serialize};

use crate::{
    Result,
    column::damaged,
    vitals::{StoredSample, SwitchedOn},
};

/// A stored batch's header, which is read first to decide whether to decode the samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Cursor of the last new sample. A piece with only duplicates gets a cursor of its own.
    pub(crate) cursor: u64,
    /// Cursor of the device's previous stored piece, or 0 if there is none.
    pub(crate) earlier: u64,
    /// The earliest sample's measurement time, in Unix milliseconds.
    first: u64,
    /// Milliseconds from the earliest to the latest sample.
    span: u64,
}

impl Head {
    pub(crate) fn new(cursor: u64, earlier: u64, taken: impl Iterator<Item = UnixMillis> + Clone) -> Self {
        let taken = taken.map(|taken| taken.0);
        let (first, last) = (taken.clone().min().unwrap_or_default(), taken.max().unwrap_or_default());
        Self { cursor, earlier, first, span: last - first }
    }

    /// Decodes only the header of a stored sample batch.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn of(piece: &[u8]) -> Result<Self> {
        postcard::take_from_bytes(piece).map(|(head, _)| head).map_err(damaged)
    }

    /// Whether the samples' time range overlaps `since..until`.
    pub(crate) const fn overlaps(&self, since: UnixMillis, until: UnixMillis) -> bool {
        self.first < until.0 && self.first + self.span >= since.0
    }
}

/// Consecutive samples of a batch that share a patient and numbering series. The encoding must never change: a new
/// format needs a new column or file type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Piece<'a> {
    pub(crate) head: Head,
    pub(crate) device: DeviceId,
    pub(crate) patient: PatientId,
    /// The numbering series of the samples. A new series starts when a device reuses sequence numbers.
    pub(crate) series: u64,
    pub(crate) received: UnixMillis,
    pub(crate) switched_on: Option<SwitchedOn>,
    /// Whether the batch's hash chain continued from a stored batch.
    pub(crate) chain_ok: bool,
    /// The first sample's index in the original batch, and that batch's length.
    pub(crate) place: (u8, u8),
    /// Bit mask of duplicate samples, which are not counted again. Bit 0 is the first sample.
    pub(crate) repeated: u64,
    /// Hash of the previous batch. Omitted in a sample file if that batch is the preceding piece.
    pub(crate) previous: Option<[u8; 32]>,
    pub(crate) samples: Cow<'a, [Sample]>,
}

impl Piece<'_> {
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        postcard::to_extend(self, Vec::with_capacity(512)).map_err(damaged)
    }

    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn decode(bytes: &[u8]) -> Result<Piece<'static>> {
        postcard::from_bytes(bytes).map_err(damaged)
    }

    /// Reads the patient id from an encoded piece without decoding its samples.
    pub(crate) fn patient_of(bytes: &[u8]) -> Result<PatientId> {
        let ((_, _, patient), _) =
            postcard::take_from_bytes::<(Head, DeviceId, _)>(bytes).map_err(damaged)?;
        Ok(patient)
    }

    /// Removes an erased patient's samples, leaving a placeholder that preserves the device's chain of pieces.
    pub(crate) fn emptied(self) -> Self {
        let head = Head { first: 0, span: 0, ..self.head };
        Self { head, switched_on: None, repeated: 0, previous: None, samples: Vec::new().into(), ..self }
    }

    /// Counts the samples that are not duplicates.
    pub(crate) fn new_count(&self) -> u64 {
        (0..self.samples.len()).filter(|at| self.repeated >> at & 1 == 0).count() as u64
    }

    /// Returns the samples that are not duplicates, in order and with their cursors.
    pub(crate) fn into_stored(self) -> impl Iterator<Item = StoredSample> {
        let mut cursor = self.head.cursor - self.new_count();
        let Piece { device, patient, received, switched_on, repeated, samples, .. } = self;
        let new = samples.into_owned().into_iter().enumerate().filter(move |(at, _)| repeated >> at & 1 == 0);
        new.map(move |(_, sample)| {
            cursor += 1;
            let dated = switched_on.and_then(|switched_on| switched_on.date(&sample));
            StoredSample { cursor, patient: patient.clone(), device, received, dated, sample }
        })
    }

    /// Reconstructs the batch as received, if this piece holds all of it.
    pub(crate) fn batch(&self) -> Option<VitalsBatch> {
        let is_whole = self.place.0 == 0 && usize::from(self.place.1) == self.samples.len();
        self.previous
            .filter(|_| is_whole)
            .map(|previous| VitalsBatch { previous, samples: self.samples.to_vec() })
    }
}

/// A faster view of a `Piece` that skips its strings instead of decoding them.
#[derive(Deserialize)]
pub(crate) struct BarePiece<'a> {
    _head: Head,
    pub(crate) device: DeviceId,
    _patient: &'a [u8],
    _series: u64,
    pub(crate) received: UnixMillis,
    pub(crate) switched_on: Option<SwitchedOn>,
    _chain_ok: bool,
    _place: (u8, u8),
    repeated: u64,
    _previous: Option<[u8; 32]>,
    #[serde(borrow)]
    samples: Vec<BareSample<'a>>,
}

#[derive(Deserialize)]
struct BareSample<'a> {
    seq: Seq,
    boot: BootId,
    taken: SampleTime,
    simulated: bool,
    #[serde(borrow)]
    quantities: Vec<BareQuantity<'a>>,
}

#[derive(Deserialize)]
struct BareQuantity<'a> {
    #[serde(borrow)]
    code: BareCode<'a>,
    _unit: &'a [u8],
    reading: Result<Measurement, Reason>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "the string is only skipped during decoding")]
enum BareCode<'a> {
    Mdc(u32),
    Loinc(&'a [u8]),
}

impl<'a> BarePiece<'a> {
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self> {
        postcard::from_bytes(bytes).map_err(damaged)
    }

    /// Returns the non-duplicate samples with only the wanted quantities. Units and LOINC-coded quantities are omitted.
    pub(crate) fn new_samples(self, is_wanted: impl Fn(&Code) -> bool) -> impl Iterator<Item = Sample> {
        let repeated = self.repeated;
        let new = self.samples.into_iter().enumerate().filter(move |(at, _)| repeated >> at & 1 == 0);
        new.map(move |(_, BareSample { seq, boot, taken, simulated, quantities })| {
            let quantity = |BareQuantity { code, reading, .. }: &BareQuantity<'_>| match code {
                BareCode::Mdc(code) => {
                    let code = Some(Code::Mdc(*code)).filter(&is_wanted)?;
                    Some(Quantity { code, unit: String::new(), reading: *reading })
                }
                BareCode::Loinc(_) => None,
            };
            let quantities = quantities.iter().filter_map(quantity).collect();
            Sample { seq, boot, taken, simulated, quantities }
        })
    }
}

/// The best known measurement time: the device's, else the gateway's estimate, else the arrival time.
pub(crate) fn taken(sample: &Sample, switched_on: Option<SwitchedOn>, received: UnixMillis) -> UnixMillis {
    let dated = switched_on.and_then(|switched_on| switched_on.date(sample));
    sample.taken.wall.or(dated).unwrap_or(received)
}

#[cfg(test)]
mod tests {
    use protocol::vitals::KnownQuantity;

    use super::*;

    #[test]
    fn decoding_without_strings_matches_full_decoding() {
        let sample = |seq| Sample {
            seq: Seq(seq),
            boot: BootId(3),
            taken: SampleTime { since_boot_ms: 7, wall: Some(UnixMillis(9)) },
            simulated: true,
            quantities: vec![
                KnownQuantity::HEART_RATE.measured(72, 0),
                KnownQuantity::SDNN.measured(40, 0),
                KnownQuantity::SPO2.reading(Err(Reason::FINGER_OFF)),
            ],
        };
        let piece = Piece {
            head: Head::new(5, 1, [UnixMillis(9)].into_iter()),
            device: DeviceId::from_bytes([7; 16]),
            patient: "P001".parse().unwrap(),
            series: 2,
            received: UnixMillis(11),
            switched_on: Some(SwitchedOn { boot: BootId(3), at: UnixMillis(2) }),
            chain_ok: true,
            place: (0, 2),
            repeated: 1,
            previous: Some([1; 32]),
            samples: vec![sample(1), sample(2)].into(),
        };
        let bytes = piece.encode().unwrap();
        let bare = BarePiece::decode(&bytes).unwrap();
        assert_eq!(
            (bare.device, bare.received, bare.switched_on),
            (piece.device, piece.received, piece.switched_on)
        );
        let mut expected = piece.clone().into_stored().next().unwrap().sample;
        expected.quantities.retain(|quantity| matches!(quantity.code, Code::Mdc(_)));
        expected.quantities.iter_mut().for_each(|quantity| quantity.unit.clear());
        assert_eq!(bare.new_samples(|_| true).collect::<Vec<_>>(), [expected]);
    }
}
