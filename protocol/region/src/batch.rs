//! A stretch of a gateway's two streams. In postcard, so a change of these types is a new form.

use protocol::{
    id::{DeviceId, GatewayId, PatientId},
    time::UnixMillis,
    vitals::{Code, MAX_QUANTITIES, MAX_TEXT, Sample},
};
use serde::{Deserialize, Serialize};

use crate::{Both, HIGHEST, MOST_BYTES, pack, unpack};

/// Samples in a batch. With all its rows, the longest of them fit into a message.
pub const MOST_SAMPLES: usize = 250;
/// Rows of the journal in a batch.
pub const MOST_ROWS: usize = 100;
/// Bytes of a row's JSON.
pub const MOST_TEXT: usize = 4_096;

/// All that a gateway has after one pair of cursors and up to another. An empty one says how far the gateway believes the stream to be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The installation.
    pub gateway: GatewayId,
    /// Its life: each has numbers of its own.
    pub life: u64,
    /// The life out of whose copy this one began, and up to where both are the same, if the gateway knows. What the centre has of
    /// that need not come again.
    pub parent: Option<(u64, Both)>,
    /// Drawn anew whenever the gateway starts or goes back, so that it goes back once for a hole, however many batches lie behind that.
    pub round: u32,
    /// The gateway's clock.
    pub made: UnixMillis,
    pub after: Both,
    pub until: Both,
    /// About how many of this stretch the gateway had deleted before it could send them.
    pub gone: Both,
    pub samples: Vec<Record>,
    pub rows: Vec<Row>,
}

/// A sample as a gateway stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub cursor: u64,
    pub patient: PatientId,
    pub device: DeviceId,
    pub received: UnixMillis,
    /// When it was taken as the gateway reckons, if the device had no time.
    pub dated: Option<UnixMillis>,
    pub sample: Sample,
}

/// A row of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    pub n: u64,
    pub time: UnixMillis,
    /// A JSON object with an `event`.
    pub happening: String,
}

impl Batch {
    /// # Errors
    /// There was no memory to compress it.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        pack(&postcard::to_allocvec(self).map_err(|error| error.to_string())?)
    }

    /// # Errors
    /// Why it is none, or which limit it breaks.
    pub fn decode(message: &[u8]) -> Result<Self, String> {
        let plain = unpack(message, MOST_BYTES)?;
        let Ok((batch, [])) = postcard::take_from_bytes::<Self>(&plain) else {
            return Err("a message is no batch".into());
        };
        let Self { life, after, until, gone, samples, rows, .. } = &batch;
        let highest = Both { samples: HIGHEST, journal: HIGHEST };
        let limits = [
            (samples.len() <= MOST_SAMPLES && rows.len() <= MOST_ROWS, "has too many records"),
            (*life <= HIGHEST && !until.passes(highest), "has too high a number"),
            (!gone.passes(until.each(*after, u64::saturating_sub)), "misses more than it had"),
            (
                grow(after.samples, samples.iter().map(|record| record.cursor), until.samples)
                    && grow(after.journal, rows.iter().map(|row| row.n), until.journal),
                "has numbers that do not grow between its cursors",
            ),
            (samples.iter().all(|record| fits(&record.sample)), "has too long a sample"),
            (rows.iter().all(|row| row.happening.len() <= MOST_TEXT), "has too long a row"),
        ];
        match limits.into_iter().find(|(is_kept, _)| !is_kept) {
            Some((_, broken)) => Err(format!("a batch {broken}")),
            None => Ok(batch),
        }
    }
}

fn grow(after: u64, mut numbers: impl Iterator<Item = u64>, until: u64) -> bool {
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
        let until = Both { samples: MOST_SAMPLES as u64, journal: MOST_ROWS as u64 };
        Batch {
            gateway: GatewayId::from_bytes([2; 16]),
            life: 0,
            parent: None,
            round: 1,
            made: late,
            after: Both::default(),
            until,
            gone: Both::default(),
            samples: (1..=until.samples).map(record).collect(),
            rows: (1..=until.journal)
                .map(|n| Row { n, time: late, happening: "x".repeat(MOST_TEXT) })
                .collect(),
        }
    }

    #[test]
    fn the_longest_batch_passes_and_one_beyond_a_limit_is_refused_with_its_cause() {
        assert_eq!(Batch::decode(&longest().encode().unwrap()), Ok(longest()));
        let refused = |change: fn(&mut Batch), cause| {
            let mut batch = longest();
            change(&mut batch);
            let said = Batch::decode(&batch.encode().unwrap()).map(drop).unwrap_err();
            assert!(said.contains(cause), "{said}");
        };
        refused(|batch| batch.rows.push(batch.rows[0].clone()), "too many");
        refused(|batch| batch.life = u64::MAX, "too high");
        refused(|batch| batch.gone.journal = 101, "misses more");
        refused(|batch| batch.samples.swap(0, 1), "do not grow");
        refused(|batch| batch.until.journal -= 1, "do not grow");
        refused(|batch| batch.samples[0].sample.quantities[0].unit.push('x'), "too long a sample");
        refused(|batch| batch.rows[0].happening.push('x'), "too long a row");
    }
}
