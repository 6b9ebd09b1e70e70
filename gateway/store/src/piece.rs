//! What is kept of a batch: the samples that are one patient's, with all that is needed to give the batch back as it came.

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

/// What is read of a piece to see whether the rest is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// The cursor of its last new sample; a piece without any has a number of its own.
    pub(crate) cursor: u64,
    /// The device's piece before this one; 0: none.
    pub(crate) earlier: u64,
    /// When its first sample was taken, in milliseconds since 1970.
    first: u64,
    /// How much later its last one was.
    span: u64,
}

impl Head {
    pub(crate) fn new(cursor: u64, earlier: u64, taken: impl Iterator<Item = UnixMillis> + Clone) -> Self {
        let taken = taken.map(|taken| taken.0);
        let (first, last) = (taken.clone().min().unwrap_or_default(), taken.max().unwrap_or_default());
        Self { cursor, earlier, first, span: last - first }
    }

    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn of(piece: &[u8]) -> Result<Self> {
        postcard::take_from_bytes(piece).map(|(head, _)| head).map_err(damaged)
    }

    /// Whether samples of it were taken since a time and before another.
    pub(crate) const fn is_of(&self, since: UnixMillis, until: UnixMillis) -> bool {
        self.first < until.0 && self.first + self.span >= since.0
    }
}

/// Neighbours in a batch that belong to one patient and one series. Its form on the disk is this one for good: what has another one
/// lies in another column or kind of file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Piece<'a> {
    pub(crate) head: Head,
    pub(crate) device: DeviceId,
    pub(crate) patient: PatientId,
    /// The series that its numbers belong to.
    pub(crate) series: u64,
    pub(crate) received: UnixMillis,
    pub(crate) switched_on: Option<SwitchedOn>,
    /// Whether the batch followed one that was stored.
    pub(crate) chain_ok: bool,
    /// Its first sample's place in the batch, and how many the batch had.
    pub(crate) place: (u8, u8),
    /// A bit for each sample that had come before, the first one's lowest. It is not counted again.
    pub(crate) repeated: u64,
    /// The batch's link to the one before; `None` in a block, where that is the piece before.
    pub(crate) previous: Option<[u8; 32]>,
    pub(crate) samples: Cow<'a, [Sample]>,
}

impl Piece<'_> {
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        postcard::to_allocvec(self).map_err(damaged)
    }

    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn decode(bytes: &[u8]) -> Result<Piece<'static>> {
        postcard::from_bytes(bytes).map_err(damaged)
    }

    /// Whose an encoded one is, without reading its samples.
    pub(crate) fn whose(bytes: &[u8]) -> Result<PatientId> {
        let ((_, _, patient), _) =
            postcard::take_from_bytes::<(Head, DeviceId, _)>(bytes).map_err(damaged)?;
        Ok(patient)
    }

    /// What stays of it when its patient is erased: its place among its device's pieces.
    pub(crate) fn emptied(self) -> Self {
        let head = Head { first: 0, span: 0, ..self.head };
        Self { head, switched_on: None, repeated: 0, previous: None, samples: Vec::new().into(), ..self }
    }

    /// How many of its samples arrived for the first time.
    pub(crate) fn new_count(&self) -> u64 {
        (0..self.samples.len()).filter(|at| self.repeated >> at & 1 == 0).count() as u64
    }

    /// Those samples as readers get them, in order.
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

    /// The batch as it came, if this is all of it.
    pub(crate) fn batch(&self) -> Option<VitalsBatch> {
        let is_whole = self.place.0 == 0 && usize::from(self.place.1) == self.samples.len();
        self.previous
            .filter(|_| is_whole)
            .map(|previous| VitalsBatch { previous, samples: self.samples.to_vec() })
    }
}

/// A `Piece` where nobody needs its texts: they are bytes that are read over.
#[derive(Deserialize)]
pub(crate) struct Bare<'a> {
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
#[expect(dead_code, reason = "a text is read over")]
enum BareCode<'a> {
    Mdc(u32),
    Loinc(&'a [u8]),
}

impl<'a> Bare<'a> {
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self> {
        postcard::from_bytes(bytes).map_err(damaged)
    }

    /// The samples that came with it for the first time, with the wanted quantities. None has a unit, and none a LOINC code.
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

/// When a sample was taken, as far as that is known.
pub(crate) fn taken(sample: &Sample, switched_on: Option<SwitchedOn>, received: UnixMillis) -> UnixMillis {
    let dated = switched_on.and_then(|switched_on| switched_on.date(sample));
    sample.taken.wall.or(dated).unwrap_or(received)
}

#[cfg(test)]
mod tests {
    use protocol::vitals::KnownQuantity;

    use super::*;

    #[test]
    fn a_piece_without_its_texts_says_the_same() {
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
        let bare = Bare::decode(&bytes).unwrap();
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
