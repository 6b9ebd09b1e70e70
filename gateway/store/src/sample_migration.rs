//! Reads and migrates samples in the format of earlier releases: one JSON row per sample, in the tables `samples` and
//! `batches`.

use protocol::{
    id::{BootId, DeviceId, PatientId, Seq},
    time::UnixMillis,
    vitals::{Sample, SampleTime, VitalsBatch},
};
use rusqlite::{Row, params, types::FromSqlError};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    blocks::{Packed, Packer},
    column::{Text, integer, json, optional_time, text, time, unsigned},
    piece::{Head, Piece},
    vitals::{
        CACHED_HASHES, NUMBER, NUMBER_BITS, Neighbour, SeriesEnd, StoredSample, SwitchedOn, UploadState,
        in_series, tag,
    },
};

/// Migrated rows deleted per transaction, which takes a few milliseconds.
const DELETE_BATCH: u32 = 500;
/// Number of legacy rows migrated into one sample file.
const ROWS_PER_FILE: u32 = 20_000;

impl ReadTx<'_> {
    /// Returns the cursor from which legacy sample rows have already been migrated into files.
    fn unmigrated_end(&self) -> Result<u64> {
        Ok(self.number("SELECT first FROM files ORDER BY run LIMIT 1", [])?.unwrap_or(u64::MAX))
    }

    /// Returns up to `limit` unmigrated samples after `cursor`, in order.
    pub(crate) fn unmigrated_after(&self, cursor: u64, limit: u32) -> Result<Vec<StoredSample>> {
        let sql = "SELECT * FROM samples NOT INDEXED WHERE doctor = ?1 AND cursor > ?2 AND cursor < ?3 ORDER BY cursor LIMIT ?4";
        self.all(
            sql,
            params![Text(self.doctor), integer(cursor), integer(self.unmigrated_end()?), limit],
            row,
        )
    }

    /// Returns up to `limit` of a patient's unmigrated samples before `cursor`, newest first.
    pub(crate) fn unmigrated_before(
        &self,
        patient: &PatientId,
        cursor: u64,
        limit: usize,
    ) -> Result<Vec<StoredSample>> {
        self.all(
            "SELECT * FROM samples WHERE doctor = ?1 AND patient = ?2 AND cursor < ?3 ORDER BY cursor DESC LIMIT ?4",
            params![Text(self.doctor), Text(patient), integer(cursor.min(self.unmigrated_end()?)), integer(limit as u64)],
            row,
        )
    }

    /// Finds a device's legacy sample with this sequence number, or the closest earlier one in the same numbering
    /// series.
    pub(crate) fn unmigrated_neighbour(
        &self,
        device: DeviceId,
        series: u64,
        seq: Seq,
    ) -> Result<Option<Neighbour>> {
        self.first(
            "SELECT seq, boot, since_boot_ms, patient FROM samples
             WHERE doctor = ?1 AND device = ?2 AND seq BETWEEN ?3 AND ?4 ORDER BY seq DESC LIMIT 1",
            params![Text(self.doctor), Text(device), in_series(series, Seq(0))?, in_series(series, seq)?],
            |row| {
                let since_boot_ms = unsigned(row, "since_boot_ms")?;
                Ok(Neighbour {
                    seq: number(row)?.1,
                    boot: boot(row)?,
                    since_boot_ms,
                    patient: text(row, "patient")?,
                })
            },
        )
    }

    /// Fails if samples received since this time have not been migrated into files yet.
    pub(crate) fn require_migrated(&self, since: UnixMillis) -> Result<()> {
        let sql = "SELECT received FROM samples WHERE cursor < ?1 ORDER BY cursor DESC LIMIT 1";
        match self.first(sql, [integer(self.unmigrated_end()?)], |row| time(row, "received"))? {
            Some(back_to) if back_to >= since => Err(StoreError::BeingMoved { back_to }),
            _ => Ok(()),
        }
    }

    /// Returns the number of legacy samples that await migration.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn former_left(&self) -> Result<u64> {
        let end = integer(self.unmigrated_end()?);
        let newest = "SELECT cursor FROM samples WHERE cursor < ?1 ORDER BY cursor DESC LIMIT 1";
        let Some(newest) = self.number(newest, [end])? else { return Ok(0) };
        let oldest = self.number("SELECT cursor FROM samples ORDER BY cursor LIMIT 1", [])?;
        Ok(newest + 1 - oldest.unwrap_or(newest))
    }

    /// Writes the newest unmigrated samples into one sample file.
    pub(crate) fn pack_unmigrated(&self) -> Result<Option<Packed>> {
        let sql = "SELECT samples.*, batches.previous, batches.hash, batches.chain_ok FROM samples NOT INDEXED LEFT JOIN batches USING (batch)
                   WHERE cursor < ?1 ORDER BY cursor DESC LIMIT ?2";
        let mut rows = self.all(sql, params![integer(self.unmigrated_end()?), ROWS_PER_FILE], |found| {
            let batch = Batch {
                row: found.get("batch")?,
                previous: found.get("previous")?,
                hash: found.get("hash")?,
                chain_ok: found.get::<_, Option<bool>>("chain_ok")?.unwrap_or(true),
            };
            Ok((batch, number(found)?.0, row(found)?))
        })?;
        if rows.len() == ROWS_PER_FILE as usize
            && let Some((cut, ..)) = rows.last().cloned()
        {
            // If the row limit split a batch, defer that batch to the next file, unless it is the only one in this
            // file.
            let rest = rows.iter().rposition(|(batch, ..)| batch.row != cut.row);
            rows.truncate(rest.map_or(rows.len(), |rest| rest + 1));
        }
        rows.reverse();
        let mut packer = Packer::default();
        let together = |(a, series, one): &(Batch, u64, StoredSample),
                        (b, next_series, next): &(Batch, u64, StoredSample)| {
            a.row == b.row
                && series == next_series
                && one.patient == next.patient
                && one.cursor + 1 == next.cursor
                && switched_on(one) == switched_on(next)
        };
        for piece in rows.chunk_by(together) {
            let Some((batch, series, last)) = piece.last() else { continue };
            let samples: Vec<Sample> = piece.iter().map(|(.., stored)| stored.sample.clone()).collect();
            let whole = batch.previous.map(|previous| VitalsBatch { previous, samples: samples.clone() });
            let is_whole = whole.is_some_and(|whole| Some(whole.hash()) == batch.hash);
            packer.add(Piece {
                head: Head::new(last.cursor, 0, piece.iter().map(|(.., stored)| stored.taken())),
                device: last.device,
                patient: last.patient.clone(),
                series: *series,
                received: last.received,
                switched_on: switched_on(last),
                chain_ok: batch.chain_ok,
                // The legacy tables did not store positions within a batch, so they are known only for complete
                // batches.
                place: (0, if is_whole { u8::try_from(samples.len()).unwrap_or_default() } else { 0 }),
                repeated: 0,
                previous: batch.previous,
                samples: samples.into(),
            })?;
        }
        packer.write(self)
    }

    /// Reconstructs the upload state of a device that has sent nothing since the upgrade, from the legacy tables.
    pub(crate) fn unmigrated_sender(&self, device: DeviceId) -> Result<UploadState> {
        let came = self.first(
            "SELECT seq, batch FROM high_water WHERE doctor = ?1 AND device = ?2",
            params![Text(self.doctor), Text(device)],
            |row| Ok((number(row)?, row.get::<_, Option<i64>>("batch")?)),
        )?;
        let Some(((series, newest), batch)) = came else { return Ok(UploadState::default()) };
        let sql = "SELECT seq FROM samples WHERE doctor = ?1 AND device = ?2 ORDER BY seq DESC LIMIT 1";
        let highest = self.first(sql, params![Text(self.doctor), Text(device)], number)?;
        let highest = highest.map_or(series, |(highest, _)| highest.max(series));
        let mut sender = UploadState { series, highest, ..UploadState::default() };
        for series in (0..=highest).rev().take(UploadState::ENDS) {
            let last = self.unmigrated_neighbour(device, series, Seq(NUMBER))?;
            let newest = (series == sender.series).then_some(newest);
            sender
                .ends
                .insert(series, SeriesEnd { newest: newest.max(last.as_ref().map(|last| last.seq)), last });
        }
        // Load the latest batch hashes: the device resends batches whose acknowledgements the upgrade interrupted.
        let mut next = batch;
        while let Some(batch) = next.filter(|_| sender.hashes.len() < CACHED_HASHES) {
            let link = self.first("SELECT hash, earlier FROM batches WHERE batch = ?1", [batch], |row| {
                Ok((row.get("hash")?, row.get("earlier")?))
            })?;
            let Some((hash, earlier)) = link else { break };
            sender.hashes.insert(0, tag(&hash));
            next = earlier;
        }
        Ok(sender)
    }
}

impl WriteTx<'_> {
    /// Saves each device's sample count and upload state for a migrated file, before the legacy rows are deleted.
    pub(crate) fn migrate_senders(&self, packed: &Packed) -> Result<()> {
        packed
            .counts()
            .try_for_each(|(device, samples)| self.save_sender(device, &self.sender(device)?, samples))
    }

    /// Deletes one batch of migrated legacy rows, and returns whether there were any.
    pub(crate) fn drop_migrated(&self) -> Result<bool> {
        let samples = "DELETE FROM samples WHERE cursor >= ?1
                       AND cursor >= (SELECT min(cursor) FROM (SELECT cursor FROM samples ORDER BY cursor DESC LIMIT ?2))";
        let batches = "DELETE FROM batches WHERE NOT EXISTS (SELECT 1 FROM samples)
                       AND batch >= (SELECT min(batch) FROM (SELECT batch FROM batches ORDER BY batch DESC LIMIT ?1))";
        let is_some = self.execute(samples, params![integer(self.unmigrated_end()?), DELETE_BATCH])? > 0
            || self.execute(batches, [DELETE_BATCH])? > 0;
        if is_some {
            self.mark_pages_freed();
        }
        Ok(is_some)
    }
}

/// A batch's hash chain data from the legacy `batches` table.
#[derive(Clone)]
struct Batch {
    row: i64,
    previous: Option<[u8; 32]>,
    hash: Option<[u8; 32]>,
    chain_ok: bool,
}

fn switched_on(StoredSample { dated, sample, .. }: &StoredSample) -> Option<SwitchedOn> {
    let at = dated.as_ref()?.0.checked_sub(sample.taken.since_boot_ms)?;
    Some(SwitchedOn { boot: sample.boot, at: UnixMillis(at) })
}

/// Splits the `seq` column into the numbering series and the device's sequence number.
fn number(row: &Row<'_>) -> rusqlite::Result<(u64, Seq)> {
    let seq = unsigned(row, "seq")?;
    Ok((seq >> NUMBER_BITS, Seq(seq & NUMBER)))
}

fn boot(row: &Row<'_>) -> rusqlite::Result<BootId> {
    let boot = u64::from_str_radix(row.get_ref("boot")?.as_str()?, 16);
    Ok(BootId(boot.map_err(FromSqlError::other)?))
}

fn row(row: &Row<'_>) -> rusqlite::Result<StoredSample> {
    let quantities = json(row, "quantities")?;
    Ok(StoredSample {
        cursor: unsigned(row, "cursor")?,
        patient: text(row, "patient")?,
        device: text(row, "device")?,
        received: time(row, "received")?,
        dated: optional_time(row, "dated")?,
        sample: Sample {
            seq: number(row)?.1,
            boot: boot(row)?,
            taken: SampleTime {
                since_boot_ms: unsigned(row, "since_boot_ms")?,
                wall: optional_time(row, "taken")?,
            },
            simulated: row.get("simulated")?,
            quantities,
        },
    })
}
