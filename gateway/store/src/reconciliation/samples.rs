//! Stores samples that another copy of the gateway has already acknowledged and attributed to a patient.

use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
    vitals::{MAX_SAMPLES, Sample},
};
use rusqlite::params;
use serde::{Deserialize, Serialize};

use crate::{
    Result, WriteTx,
    column::{Text, integer},
    piece::{Head, Piece, taken},
    vitals::{DuplicateCache, Neighbour, StoredSample, SwitchedOn, in_series},
};

/// A sample with the times that another copy of the gateway recorded for it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForeignSample {
    pub received: UnixMillis,
    switched_on: Option<SwitchedOn>,
    pub sample: Sample,
}

impl From<StoredSample> for ForeignSample {
    fn from(StoredSample { received, dated, sample, .. }: StoredSample) -> Self {
        let booted = dated.map(|dated| UnixMillis(dated.0.saturating_sub(sample.taken.since_boot_ms)));
        Self { received, switched_on: booted.map(|at| SwitchedOn { boot: sample.boot, at }), sample }
    }
}

impl WriteTx<'_> {
    /// Stores the samples that are new here, and returns their number. The device need not be paired, and its hash chain
    /// is unaffected. Nothing is stored for an erased patient.
    ///
    /// # Errors
    /// If the store fails, or a sequence number is out of range.
    pub fn import_samples(
        &self,
        patient: &PatientId,
        device: DeviceId,
        samples: Vec<ForeignSample>,
    ) -> Result<usize> {
        if !self.is_patient(patient)? {
            return Ok(0);
        }
        self.leave_reserve()?;
        let (mut sender, mut past, mut new) = (self.sender(device)?, DuplicateCache::default(), Vec::new());
        let live_series = sender.series;
        for ForeignSample { received, switched_on, sample } in samples {
            in_series(sender.series, sample.seq)?;
            let (before, _) = self.find_series(device, &sample, &mut sender, &mut past)?;
            if before.is_none_or(|before| before.seq != sample.seq) {
                sender.record_received(&sample, Some(patient));
                past.known.insert((sender.series, sample.seq), Neighbour::new(&sample, patient));
                new.push(((sender.series, received, switched_on), sample));
            }
        }
        sender.series = live_series;
        let mut cursor = self.last_cursor()?;
        for group in new.chunk_by(|one, next| one.0 == next.0).flat_map(|alike| alike.chunks(MAX_SAMPLES)) {
            let Some(&((series, received, switched_on), _)) = group.first() else { continue };
            cursor += group.len() as u64;
            let times = group.iter().map(|(_, sample)| taken(sample, switched_on, received));
            let piece = Piece {
                head: Head::new(cursor, std::mem::replace(&mut sender.piece, cursor), times),
                device,
                patient: patient.clone(),
                series,
                received,
                switched_on,
                chain_ok: true,
                place: (0, 0),
                repeated: 0,
                previous: None,
                samples: group.iter().map(|(_, sample)| sample.clone()).collect(),
            };
            self.execute("INSERT INTO recent VALUES (?1, ?2)", params![integer(cursor), piece.encode()?])?;
        }
        self.execute(
            "INSERT OR IGNORE INTO reconciled_devices VALUES (?1, ?2)",
            params![Text(patient), Text(device)],
        )?;
        self.save_sender(device, &sender, new.len() as u64).map(|()| new.len())
    }
}
