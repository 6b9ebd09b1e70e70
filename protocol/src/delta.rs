//! The body of DELTA: a batch whose samples are encoded as changes to the previous sample. Both ends keep the last sample
//! of a session's DELTA messages. The decoded batch, and therefore its hash, is the one that VITALS would carry.

use alloc::{boxed::Box, vec::Vec};

use serde::{Deserialize, Serialize};

use crate::{
    codec,
    error::Fault,
    id::{BootId, Seq},
    opcode::Opcode,
    reading::Measurement,
    time::UnixMillis,
    vitals::{
        Decimal, MAX_QUANTITIES, MAX_SAMPLES, Quantity, Sample, SampleTime, UnverifiedBatch, VitalsBatch,
    },
};

#[derive(Serialize, Deserialize)]
struct DeltaBatch {
    previous: [u8; 32],
    samples: Vec<DeltaSample>,
}

/// Each number is a wrapping difference.
#[derive(Serialize, Deserialize)]
struct DeltaSample {
    seq: u64,
    boot: u64,
    since_boot_ms: u64,
    wall: Option<u64>,
    simulated: bool,
    quantities: Vec<Change>,
}

/// How a quantity differs from the one at the same position in the previous sample.
#[derive(Serialize, Deserialize)]
enum Change {
    Same,
    /// The difference of the mantissas.
    Value(i32),
    ValueAndQuality(i32, u8),
    New(Box<Quantity>),
}

impl Change {
    fn between(before: Option<&Quantity>, now: &Quantity) -> Self {
        let step = before.and_then(|before| before.reading.ok()).zip(now.reading.ok()).map(|(old, new)| {
            let step = new.value.mantissa.wrapping_sub(old.value.mantissa);
            new.quality
                .filter(|_| new.quality != old.quality)
                .map_or(Self::Value(step), |quality| Self::ValueAndQuality(step, quality))
        });
        let mut short = [Self::Same].into_iter().chain(step);
        short
            .find(|change| change.apply(before).as_ref() == Some(now))
            .unwrap_or_else(|| Self::New(now.clone().into()))
    }

    fn apply(&self, before: Option<&Quantity>) -> Option<Quantity> {
        let (step, quality) = match self {
            Self::Same => return before.cloned(),
            Self::New(quantity) => return Some(Quantity::clone(quantity)),
            Self::Value(step) => (*step, None),
            Self::ValueAndQuality(step, quality) => (*step, Some(*quality)),
        };
        let old = before?.reading.ok()?;
        let value = Decimal { mantissa: old.value.mantissa.wrapping_add(step), ..old.value };
        Some(Quantity {
            reading: Ok(Measurement { value, quality: quality.or(old.quality), ..old }),
            ..before?.clone()
        })
    }
}

/// The numbers and quantities to which the next sample refers.
fn base(before: Option<&Sample>) -> ([u64; 4], &[Quantity]) {
    before.map_or(([0; 4], &[]), |Sample { seq, boot, taken, quantities, .. }| {
        ([seq.0, boot.0, taken.since_boot_ms, taken.wall.map_or(0, |wall| wall.0)], quantities)
    })
}

impl DeltaSample {
    fn between(before: Option<&Sample>, now: &Sample) -> Self {
        let ([seq, boot, since_boot_ms, wall], old) = base(before);
        Self {
            seq: now.seq.0.wrapping_sub(seq),
            boot: now.boot.0.wrapping_sub(boot),
            since_boot_ms: now.taken.since_boot_ms.wrapping_sub(since_boot_ms),
            wall: now.taken.wall.map(|time| time.0.wrapping_sub(wall)),
            simulated: now.simulated,
            quantities: now
                .quantities
                .iter()
                .enumerate()
                .map(|(at, one)| Change::between(old.get(at), one))
                .collect(),
        }
    }

    fn apply(&self, before: Option<&Sample>) -> Option<Sample> {
        let ([seq, boot, since_boot_ms, wall], old) = base(before);
        let changes = self.quantities.iter().enumerate().take(MAX_QUANTITIES + 1);
        Some(Sample {
            seq: Seq(seq.wrapping_add(self.seq)),
            boot: BootId(boot.wrapping_add(self.boot)),
            taken: SampleTime {
                since_boot_ms: since_boot_ms.wrapping_add(self.since_boot_ms),
                wall: self.wall.map(|step| UnixMillis(wall.wrapping_add(step))),
            },
            simulated: self.simulated,
            quantities: changes.map(|(at, change)| change.apply(old.get(at))).collect::<Option<_>>()?,
        })
    }
}

/// One end's state of the delta encoding. Each session needs a new one.
#[derive(Debug, Default)]
pub struct DeltaCodec(pub(crate) Option<Box<Sample>>);

impl DeltaCodec {
    /// Encodes the session's next DELTA body.
    pub fn encode(&mut self, batch: &VitalsBatch) -> Vec<u8> {
        let mut before = self.0.as_deref();
        let samples =
            batch.samples.iter().map(|now| DeltaSample::between(before.replace(now), now)).collect();
        self.0 = before.cloned().map(Box::new);
        codec::encode(&DeltaBatch { previous: batch.previous, samples })
    }

    /// Decodes the session's next DELTA body.
    ///
    /// # Errors
    /// If it is malformed, or changes a value that the previous sample does not have.
    pub fn decode(&mut self, body: &[u8]) -> Result<UnverifiedBatch, Fault> {
        let DeltaBatch { previous, samples: deltas } = codec::read(Opcode::Delta, body)?;
        let mut samples: Vec<Sample> = Vec::new();
        // One item beyond a limit is enough for verification to reject the batch.
        for delta in deltas.iter().take(MAX_SAMPLES + 1) {
            let sample = delta.apply(samples.last().or(self.0.as_deref()));
            samples.push(sample.ok_or(Fault::PeerLimit("a change needs a value in the previous sample"))?);
        }
        self.0 = samples.last().cloned().map(Box::new);
        Ok(UnverifiedBatch::new(previous, samples))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, option, prelude::*};

    use super::*;
    use crate::{reading::Reason, vitals::KnownQuantity};

    fn batch(most: usize) -> impl Strategy<Value = VitalsBatch> {
        let reading = option::of((prop_oneof![70..72, any::<i32>()], -1..1_i8, option::of(99..101_u8)));
        let sample = (any::<(u64, u64, Option<u64>, bool)>(), 0..2_usize, vec(reading, 0..5));
        (any::<[u8; 32]>(), vec(sample, 1..most)).prop_map(|(previous, all)| {
            let mut samples = Vec::new();
            for (seq, ((boot, since_boot_ms, wall, simulated), skipped, readings)) in (0..).zip(all) {
                let quantities =
                    KnownQuantity::ALL.iter().skip(skipped).zip(readings).map(|(known, reading)| {
                        known.reading(reading.ok_or(Reason::LEAD_OFF).map(|(mantissa, exponent, quality)| {
                            Measurement { quality, ..known.measured(mantissa, exponent).reading.unwrap() }
                        }))
                    });
                let taken = SampleTime { since_boot_ms, wall: wall.map(UnixMillis) };
                samples.push(Sample {
                    seq: Seq(seq),
                    boot: BootId(boot),
                    taken,
                    simulated,
                    quantities: quantities.collect(),
                });
            }
            VitalsBatch { previous, samples }
        })
    }

    proptest! {
        #[test]
        fn delta_carries_and_rejects_the_same_batches_as_vitals(batches in vec(batch(MAX_SAMPLES + 9), 1..4)) {
            let (mut sender, mut receiver) = (DeltaCodec::default(), DeltaCodec::default());
            for batch in batches {
                let expected = UnverifiedBatch::decode(&batch.encode()).unwrap().verify();
                prop_assert_eq!(&receiver.decode(&sender.encode(&batch)).unwrap().verify(), &expected);
                if expected.is_err() {
                    break;
                }
            }
        }

        #[test]
        fn change_without_a_sample_before_is_rejected(batch in batch(2)) {
            let mut sender = DeltaCodec::default();
            sender.encode(&batch);
            let decoded = DeltaCodec::default().decode(&sender.encode(&batch));
            prop_assert_eq!(decoded.is_ok(), batch.samples[0].quantities.is_empty());
        }
    }
}
