//! Batches of a gateway's samples and journal rows. They are encoded with postcard, so changing these types requires a
//! new format version.

use protocol::{
    id::{DeviceId, GatewayId, PatientId},
    time::UnixMillis,
    vitals::{Code, MAX_QUANTITIES, MAX_TEXT, Sample},
};
use serde::{Deserialize, Serialize};

use crate::{MAX_CURSOR, MAX_MESSAGE_BYTES, PerStream, pack, unpack};

/// The maximum number of samples in a batch. A full batch of the longest samples and rows still fits in one message.
pub const MAX_BATCH_SAMPLES: usize = 250;
/// The maximum number of journal rows in a batch.
pub const MAX_BATCH_ROWS: usize = 100;
/// The maximum length of a journal row's JSON, in bytes.
pub const MAX_ROW_BYTES: usize = 4_096;

/// A gateway's samples and journal rows between two pairs of cursors. An empty batch reports how far the gateway
/// believes it has sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The sending gateway's ID.
    pub gateway: GatewayId,
    /// The gateway's incarnation. Each incarnation has its own cursor numbering.
    pub life: u64,
    /// The incarnation from which this one was restored, and the cursors up to which they match, if known. Shared
    /// records that the central server already has need not be resent.
    pub parent: Option<(u64, PerStream)>,
    /// A random ID for the current upload pass, which changes whenever the gateway starts or rewinds its cursors to
    /// resend. It lets the gateway rewind only once per gap, however many batches follow the gap.
    pub round: u32,
    /// When the batch was created, by the gateway's clock.
    pub made: UnixMillis,
    pub after: PerStream,
    pub until: PerStream,
    /// The approximate number of records in this range that the gateway deleted before it could send them.
    pub gone: PerStream,
    pub samples: Vec<Record>,
    pub rows: Vec<Row>,
}

/// A sample with the metadata that the gateway stores for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub cursor: u64,
    pub patient: PatientId,
    pub device: DeviceId,
    pub received: UnixMillis,
    /// The gateway's estimate of when the sample was taken, if the device's clock was not set.
    pub dated: Option<UnixMillis>,
    pub sample: Sample,
}

/// A row of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    pub n: u64,
    pub time: UnixMillis,
    /// The journal event, as a JSON object with an `event` key.
    pub happening: String,
}

impl Batch {
    /// Encodes and compresses the batch.
    ///
    /// # Errors
    /// Fails if compression runs out of memory.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        pack(&postcard::to_allocvec(self).map_err(|error| error.to_string())?)
    }

    /// Decodes and validates a batch.
    ///
    /// # Errors
    /// Fails if the message is malformed or exceeds a limit.
    pub fn decode(message: &[u8]) -> Result<Self, String> {
        let plain = unpack(message, MAX_MESSAGE_BYTES)?;
        let Ok((batch, [])) = postcard::take_from_bytes::<Self>(&plain) else {
            return Err("the message is not a valid batch".into());
        };
        let Self { life, after, until, gone, samples, rows, .. } = &batch;
        let highest = PerStream { samples: MAX_CURSOR, journal: MAX_CURSOR };
        let limits = [
            (samples.len() <= MAX_BATCH_SAMPLES && rows.len() <= MAX_BATCH_ROWS, "has too many records"),
            (*life <= MAX_CURSOR && !until.passes(highest), "has an incarnation or cursor that is too high"),
            (
                !gone.passes(until.each(*after, u64::saturating_sub)),
                "reports more deleted records than its range contains",
            ),
            (
                is_ascending_within(after.samples, samples.iter().map(|record| record.cursor), until.samples)
                    && is_ascending_within(after.journal, rows.iter().map(|row| row.n), until.journal),
                "has record numbers that are out of order or out of range",
            ),
            (samples.iter().all(|record| fits(&record.sample)), "has an oversized sample"),
            (rows.iter().all(|row| row.happening.len() <= MAX_ROW_BYTES), "has an oversized journal row"),
        ];
        match limits.into_iter().find(|(is_kept, _)| !is_kept) {
            Some((_, broken)) => Err(format!("a batch {broken}")),
            None => Ok(batch),
        }
    }
}

fn is_ascending_within(after: u64, mut numbers: impl Iterator<Item = u64>, until: u64) -> bool {
    numbers.try_fold(after, |last, next| (next > last).then_some(next)).is_some_and(|last| last <= until)
}

fn fits(sample: &Sample) -> bool {
    sample.quantities.len() <= MAX_QUANTITIES
        && sample.quantities.iter().all(|quantity| {
            quantity.unit.len() <= MAX_TEXT
                && !matches!(&quantity.code, Code::Loinc(code) if code.len() > MAX_TEXT)
        })
}

#[cfg(test)]
mod tests {
    use protocol::{
        id::{BootId, Seq},
        reading::{Measurement, Method},
        vitals::{Decimal, Quantity, SampleTime},
    };

    use super::*;

    fn longest() -> Batch {
        let (text, late) = ("x".repeat(MAX_TEXT), UnixMillis(u64::MAX));
        let value = Decimal { mantissa: i32::MIN, exponent: -9 };
        let reading =
            Ok(Measurement { value, quality: Some(100), method: Method::MONITOR, calibration: u16::MAX });
        let sample = Sample {
            seq: Seq(u64::MAX),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: u64::MAX, wall: Some(late) },
            simulated: true,
            quantities: vec![
                Quantity { code: Code::Loinc(text.clone()), unit: text, reading };
                MAX_QUANTITIES
            ],
        };
        let (patient, device) = ("P".repeat(32), DeviceId::from_bytes([1; 16]));
        let record = |cursor| Record {
            cursor,
            patient: patient.parse().unwrap(),
            device,
            received: late,
            dated: Some(late),
            sample: sample.clone(),
        };
        let until = PerStream { samples: MAX_BATCH_SAMPLES as u64, journal: MAX_BATCH_ROWS as u64 };
        Batch {
            gateway: GatewayId::from_bytes([2; 16]),
            life: 0,
            parent: None,
            round: 1,
            made: late,
            after: PerStream::default(),
            until,
            gone: PerStream::default(),
            samples: (1..=until.samples).map(record).collect(),
            rows: (1..=until.journal)
                .map(|n| Row { n, time: late, happening: "x".repeat(MAX_ROW_BYTES) })
                .collect(),
        }
    }

    #[test]
    fn batch_limits_are_enforced_with_specific_errors() {
        assert_eq!(Batch::decode(&longest().encode().unwrap()), Ok(longest()));
        let refused = |change: fn(&mut Batch), cause| {
            let mut batch = longest();
            change(&mut batch);
            let error = Batch::decode(&batch.encode().unwrap()).map(drop).unwrap_err();
            assert!(error.contains(cause), "{error}");
        };
        refused(|batch| batch.rows.push(batch.rows[0].clone()), "too many");
        refused(|batch| batch.life = u64::MAX, "too high");
        refused(|batch| batch.gone.journal = 101, "more deleted records");
        refused(|batch| batch.samples.swap(0, 1), "out of order or out of range");
        refused(|batch| batch.until.journal -= 1, "out of order or out of range");
        refused(|batch| batch.samples[0].sample.quantities[0].unit.push('x'), "oversized sample");
        refused(|batch| batch.rows[0].happening.push('x'), "oversized journal row");
    }
}
