//! The data retention policy, which purges old samples. By default, samples are kept at full resolution for a year,
//! then downsampled to one per minute and device, and deleted after eight years. The journal, alerts and receipts never
//! expire. Patients under a retention hold (legal hold) are exempt.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    blocks::{Packed, Packer},
    column::{Millis, Text, integer, text, time},
    piece::{Head, Piece},
    vitals::StoredSample,
};

const YEAR: Duration = Duration::from_secs(366 * 86_400);
const MINUTE: u64 = 60_000;
/// Retention stages of a sample file: downsampled, or reduced to the patients under a retention hold.
const THINNED: u8 = 1;
const ON_HOLD: u8 = 2;

/// Sample retention periods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionPolicy {
    /// How long samples are retained at full resolution.
    pub all: Duration,
    /// How long downsampled data is retained before deletion.
    pub some: Duration,
}

impl Default for RetentionPolicy {
    fn default() -> Self {
        Self { all: YEAR, some: 8 * YEAR }
    }
}

/// Number of consecutive sample files (about three weeks' worth) whose latest timestamp determines the age of the
/// first. This stops a file dated 1970 by an unset clock from being pruned at once.
const AGE_WINDOW_FILES: u32 = 500;

/// The prepared replacement for a sample file that is due for pruning.
pub(crate) struct Pruned {
    run: u64,
    stage: u8,
    /// The retention holds in force when the replacement was prepared.
    holds: BTreeMap<PatientId, UnixMillis>,
    left: Result<Remainder>,
}

/// The file that remains after pruning, and the number of samples removed per device.
struct Remainder {
    packed: Option<Packed>,
    gone: BTreeMap<DeviceId, u64>,
}

impl ReadTx<'_> {
    /// Returns the patients under a retention hold, with each hold's start time.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn holds(&self) -> Result<BTreeMap<PatientId, UnixMillis>> {
        let sql = "SELECT patient, since FROM holds";
        Ok(self.all(sql, [], |row| Ok((text(row, "patient")?, time(row, "since")?)))?.into_iter().collect())
    }

    /// Writes the replacement for the next sample file that is due for downsampling or deletion.
    pub(crate) fn prune(&self, now: UnixMillis, keep: RetentionPolicy) -> Result<Option<Pruned>> {
        let is_past = |received: UnixMillis, time: Duration| {
            u128::from(now.0.saturating_sub(received.0)) >= time.as_millis()
        };
        let oldest = |stage: u8| {
            let sql = "SELECT run FROM files WHERE stage = ?1 ORDER BY run LIMIT 1";
            let Some(run) = self.number(sql, [stage])? else { return Ok(None) };
            let sql = "SELECT max(received) AS received
                       FROM (SELECT received FROM files WHERE run >= ?1 ORDER BY run LIMIT ?2)";
            self.first(sql, params![integer(run), AGE_WINDOW_FILES], |row| Ok((run, time(row, "received")?)))
        };
        let (whole, thinned) = (oldest(0)?, oldest(THINNED)?);
        let due = |file: Option<(u64, UnixMillis)>, age| file.filter(|(_, received)| is_past(*received, age));
        let to_delete = due(thinned, keep.some).or_else(|| due(whole, keep.some));
        let Some((run, _)) = to_delete.or_else(|| due(whole, keep.all)) else { return Ok(None) };
        let stage = if to_delete.is_some() { ON_HOLD } else { THINNED };
        let holds = self.holds()?;
        let left = self.remainder_of(run, stage, &holds);
        match left {
            // Leave a corrupt file unchanged, without letting it block the pruning of other files.
            Ok(_) | Err(StoreError::Corrupt(_)) => Ok(Some(Pruned { run, stage, holds, left })),
            Err(error) => Err(error),
        }
    }

    fn remainder_of(
        &self,
        run: u64,
        stage: u8,
        holds: &BTreeMap<PatientId, UnixMillis>,
    ) -> Result<Remainder> {
        let (mut packer, mut gone) = (Packer::default(), BTreeMap::new());
        let mut pieces = Vec::new();
        for block in self.blocks_in(run)? {
            let mut last_minute = None;
            for piece in self.open_block(&block)?.decode_all()? {
                let count = piece.new_count();
                let left = if holds.contains_key(&piece.patient) {
                    vec![piece]
                } else if stage == THINNED {
                    thin(piece, &mut last_minute)
                } else {
                    Vec::new()
                };
                let stays = left.iter().map(Piece::new_count).sum::<u64>();
                *gone.entry(block.device).or_default() += count - stays;
                pieces.extend(left);
            }
        }
        pieces.sort_by_key(|piece| piece.head.cursor);
        pieces.into_iter().try_for_each(|piece| packer.add(piece))?;
        Ok(Remainder { packed: packer.write_as(self, stage, run)?, gone })
    }
}

/// Downsamples to the first sample of each minute, each stored as its own piece.
fn thin(piece: Piece<'static>, last_minute: &mut Option<u64>) -> Vec<Piece<'static>> {
    let alone =
        Piece { place: (0, 0), repeated: 0, previous: None, samples: Vec::new().into(), ..piece.clone() };
    let mut is_first = |stored: &StoredSample| {
        let minute = Some(stored.taken().0 / MINUTE);
        std::mem::replace(last_minute, minute) != minute
    };
    let first = piece.into_stored().filter(|stored| is_first(stored));
    first
        .map(|stored| (Head::new(stored.cursor, 0, [stored.taken()].into_iter()), stored.sample))
        .map(|(head, sample)| Piece { head, samples: vec![sample].into(), ..alone.clone() })
        .collect()
}

impl WriteTx<'_> {
    /// Replaces a sample file with its pruned version, and returns the number of samples removed.
    pub(crate) fn prune(&self, pruned: &Pruned) -> Result<u64> {
        // If the retention holds changed in the meantime, discard this result and prune the file again later.
        if self.holds()? != pruned.holds {
            return Ok(0);
        }
        let Remainder { packed, gone } = match &pruned.left {
            Ok(left) => left,
            Err(error) => {
                tracing::error!(%error, "samples due for pruning cannot be read and were left in place");
                let sql = "UPDATE files SET stage = ?2 WHERE run = ?1";
                self.execute(sql, params![integer(pruned.run), pruned.stage])?;
                return Ok(0);
            }
        };
        match packed {
            Some(packed) => self.register_file(packed)?,
            None => self.unregister_file(pruned.run)?,
        }
        for (device, gone) in gone {
            let sql = "UPDATE senders SET samples = max(samples - ?2, 0) WHERE device = ?1";
            self.execute(sql, params![Text(device), integer(*gone)])?;
        }
        Ok(gone.values().sum())
    }

    /// Places or releases a retention hold, which exempts a patient's samples from pruning.
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if the patient is unknown.
    pub fn hold(&self, patient: &PatientId, holds: bool, now: UnixMillis) -> Result<()> {
        self.refuse_if_erased(patient)?;
        if !self.is_patient(patient)? && self.wearables_of(patient)?.is_empty() {
            return Err(StoreError::UnknownClient);
        }
        if holds {
            self.execute("INSERT OR IGNORE INTO holds VALUES (?1, ?2)", params![Text(patient), Millis(now)])?;
        } else {
            self.execute("DELETE FROM holds WHERE patient = ?1", [Text(patient)])?;
            // Reset the patient's files, so that samples preserved by the hold are considered for pruning again.
            let mut run = 0;
            while let Some(next) = self.next_run_of(patient, run)? {
                run = next;
                self.execute("UPDATE files SET stage = 0 WHERE run = ?1 AND stage > 0", [integer(run)])?;
            }
        }
        Ok(())
    }
}
