//! Reads samples from all three locations: the `recent` table, sample files, and unmigrated legacy tables. Every sample
//! has a cursor and is read from exactly one location.

use std::{collections::BTreeMap, ops::Range};

use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
    vitals::{Code, Sample, VitalsBatch},
};
use rusqlite::params;

use crate::{
    ReadTx, Result,
    blocks::{Block, HOUR, Pieces, Sealed, block},
    column::{Text, integer, text},
    exclusions::Exclusions,
    piece::{BarePiece, Head, Piece},
    vitals::StoredSample,
};

/// Maximum number of sample files examined to find the first one covering a time.
const MAX_FILES_SEARCHED: u32 = 1_000;

/// A patient's consecutively received samples, not yet decrypted. Decoding them is slow but needs no database
/// connection.
#[derive(Debug)]
pub struct SampleSegment {
    /// The last cursor covered, or `None` if no more samples follow.
    pub until: Option<u64>,
    blocks: Vec<Sealed>,
    recent: Vec<Vec<u8>>,
    pub exclusions: Exclusions,
}

/// A sample with its source and arrival time.
#[derive(Debug, Clone, Copy)]
pub struct ArrivedSample<'a> {
    /// The device that measured the sample.
    pub device: DeviceId,
    /// When the gateway received the sample.
    pub received: UnixMillis,
    /// When the sample was measured, if known.
    pub taken: Option<UnixMillis>,
    /// The measured values, without units.
    pub sample: &'a Sample,
}

impl SampleSegment {
    /// Passes the samples measured from `since` onwards to `each`, in arrival order and with only the wanted
    /// quantities. Samples that were entered in error are skipped.
    ///
    /// # Errors
    /// [`crate::StoreError::Corrupt`], [`crate::StoreError::Damaged`].
    pub fn read(
        &self,
        since: UnixMillis,
        is_wanted: impl Fn(&Code) -> bool,
        mut each: impl FnMut(&ArrivedSample<'_>),
    ) -> Result<()> {
        let blocks = self.blocks.iter().map(Sealed::open).collect::<Result<Vec<_>, _>>()?;
        for (_, piece) in self.pieces(&blocks, &(since..UnixMillis(u64::MAX)))? {
            let piece = BarePiece::decode(piece)?;
            let BarePiece { device, received, switched_on, .. } = piece;
            for sample in piece.new_samples(&is_wanted) {
                let dated = switched_on.and_then(|switched_on| switched_on.date(&sample));
                let taken = sample.taken.wall.or(dated);
                let time = taken.unwrap_or(received);
                if time >= since && !self.exclusions.cover(device, time, received) {
                    each(&ArrivedSample { device, received, taken, sample: &sample });
                }
            }
        }
        Ok(())
    }

    /// Passes the samples after cursor `after` that may fall within `span` to `each`, in order. If `each` returns
    /// false, finishes the current batch and returns its last cursor.
    pub(crate) fn samples(
        &self,
        after: u64,
        span: &Range<UnixMillis>,
        mut each: impl FnMut(&StoredSample) -> bool,
    ) -> Result<Option<u64>> {
        let blocks = self.blocks.iter().map(Sealed::open).collect::<Result<Vec<_>, _>>()?;
        for (head, piece) in self.pieces(&blocks, span)?.into_iter().filter(|(head, _)| head.cursor > after) {
            let stored = Piece::decode(piece)?.into_stored().filter(|stored| stored.cursor > after);
            if stored.filter(|stored| !each(stored)).count() > 0 {
                return Ok(Some(head.cursor));
            }
        }
        Ok(None)
    }

    /// Returns the stored batches that may overlap `span`, in arrival order.
    fn pieces<'a>(&'a self, blocks: &'a [Pieces], span: &Range<UnixMillis>) -> Result<Vec<(Head, &'a [u8])>> {
        let encoded = blocks.iter().flat_map(Pieces::encoded).chain(self.recent.iter().map(Vec::as_slice));
        let pieces = encoded.map(|piece| Ok((Head::of(piece)?, piece)));
        let mut pieces = pieces.collect::<Result<Vec<_>>>()?;
        pieces.retain(|(head, _)| head.overlaps(span.start, span.end));
        pieces.sort_by_key(|(head, _)| head.cursor);
        Ok(pieces)
    }
}

impl StoredSample {
    /// The best known measurement time: the device's, else the gateway's estimate, else the arrival time.
    #[must_use]
    pub fn taken(&self) -> UnixMillis {
        self.sample.taken.wall.or(self.dated).unwrap_or(self.received)
    }
}

impl ReadTx<'_> {
    /// How many samples are stored.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn samples(&self) -> Result<u64> {
        let counted = self.number("SELECT coalesce(sum(samples), 0) AS n FROM senders", [])?;
        Ok(counted.unwrap_or_default() + self.former_left()?)
    }

    /// Returns up to `limit` of a device's complete batches after `cursor`, exactly as received, so that an auditor can
    /// verify their hash chain.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`]; [`crate::StoreError::Corrupt`] for a corrupt sample file.
    pub fn batches_of(&self, device: DeviceId, cursor: u64, limit: usize) -> Result<Vec<VitalsBatch>> {
        let (mut found, mut after) = (Vec::new(), cursor);
        while found.len() < limit {
            let Some(run) = self.next_run(after)? else { break };
            let sql = "SELECT * FROM places WHERE run = ?1 AND device = ?2";
            for block in self.all(sql, params![integer(run), Text(device)], block)? {
                let pieces = self.open_block(&block)?.decode_all()?;
                found.extend(
                    pieces.iter().filter(|piece| piece.head.cursor > cursor).filter_map(Piece::batch),
                );
            }
            after = run;
        }
        let mut recent = Vec::new();
        self.recent_of(self.sender(device)?.piece, |head, piece| {
            let is_after = head.cursor > cursor;
            recent.extend(Piece::decode(piece)?.batch().filter(|_| is_after));
            Ok(is_after)
        })?;
        found.extend(recent.into_iter().rev());
        found.truncate(limit);
        Ok(found)
    }

    /// Returns the cursor up to which samples are in files or legacy tables instead of the `recent` table.
    pub(crate) fn packed(&self) -> Result<u64> {
        Ok(self.number("SELECT packed FROM in_files", [])?.unwrap_or_default())
    }

    /// Returns the highest sample cursor ever assigned.
    pub(crate) fn last_cursor(&self) -> Result<u64> {
        let sql = "SELECT max(packed, given, coalesce((SELECT max(cursor) FROM recent), 0),
                              coalesce((SELECT seq FROM sqlite_sequence WHERE name = 'samples'), 0)) AS last FROM in_files";
        Ok(self.number(sql, [])?.unwrap_or_default())
    }

    /// Visits one device's rows in `recent`, backwards from `cursor`, until the callback returns false.
    pub(crate) fn recent_of(
        &self,
        mut cursor: u64,
        mut piece: impl FnMut(Head, &[u8]) -> Result<bool>,
    ) -> Result<()> {
        let packed = self.packed()?;
        while cursor > packed {
            let sql = "SELECT piece FROM recent WHERE cursor = ?1";
            let Some(bytes) = self.value::<Vec<u8>>(sql, [integer(cursor)])? else {
                break;
            };
            let head = Head::of(&bytes)?;
            cursor = head.earlier;
            if !piece(head, &bytes)? {
                break;
            }
        }
        Ok(())
    }

    /// Visits the recent sample batches of every device that a patient has worn, including other wearers' batches.
    pub(crate) fn recent_of_wearables(
        &self,
        patient: &PatientId,
        mut visit: impl FnMut(&[u8]) -> Result<()>,
    ) -> Result<()> {
        for device in self.wearables_of(patient)? {
            self.recent_of(self.sender(device)?.piece, |_, piece| visit(piece).map(|()| true))?;
        }
        Ok(())
    }

    /// Visits the recent sample batches after `cursor` in order, until `visit` returns `false`.
    pub(crate) fn recent_after(
        &self,
        cursor: u64,
        mut visit: impl FnMut(Piece<'static>) -> Result<bool>,
    ) -> Result<()> {
        self.each("SELECT piece FROM recent WHERE cursor > ?1 ORDER BY cursor", [integer(cursor)], |row| {
            visit(Piece::decode(row.get_ref("piece")?.as_blob().map_err(rusqlite::Error::from)?)?)
        })
    }

    /// Returns the `run` (last cursor) of the first sample file after a cursor.
    fn next_run(&self, after: u64) -> Result<Option<u64>> {
        let sql = "SELECT run FROM files WHERE run > ?1 ORDER BY run LIMIT 1";
        self.number(sql, [integer(after)])
    }

    /// Returns the `run` (last cursor) of the first file after a cursor that has samples of this patient.
    pub(crate) fn next_run_of(&self, patient: &PatientId, after: u64) -> Result<Option<u64>> {
        let sql = "SELECT run FROM blocks WHERE patient = ?1 AND run > ?2 ORDER BY run LIMIT 1";
        self.number(sql, params![Text(patient), integer(after)])
    }

    /// Whether the `recent` table has lost a row: one that another row links to, or a device's latest.
    pub(crate) fn has_lost_piece(&self) -> Result<bool> {
        let packed = self.packed()?;
        let (mut last, mut is_lost) = (BTreeMap::new(), false);
        self.recent_after(packed, |piece| {
            let before = last.insert(piece.device, piece.head.cursor);
            is_lost |= piece.head.earlier > packed && before != Some(piece.head.earlier);
            Ok(!is_lost)
        })?;
        let devices: Vec<DeviceId> = self.all("SELECT device FROM senders", [], |row| text(row, "device"))?;
        for device in devices {
            let there = Some(self.sender(device)?.piece).filter(|piece| *piece > packed);
            is_lost |= there != last.remove(&device);
        }
        Ok(is_lost || !last.is_empty())
    }

    /// The devices that a patient wears or wore.
    pub(crate) fn wearables_of(&self, patient: &PatientId) -> Result<Vec<DeviceId>> {
        let sql = "SELECT client FROM bindings WHERE patient = ?1 AND kind = 'wearable'
                   UNION SELECT device FROM reconciled_devices WHERE patient = ?1";
        self.all(sql, [Text(patient)], |row| text(row, "client"))
    }

    /// The last `n` samples of a patient that were stored, the newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn last_vitals(&self, patient: &PatientId, n: u32) -> Result<Vec<StoredSample>> {
        self.vitals_before(patient, u64::MAX, n)
    }

    /// The last `n` samples of a patient that were stored before `cursor`, the newest first. Samples that were entered
    /// in error are skipped.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`]; [`crate::StoreError::Corrupt`] for a corrupt sample file.
    pub fn vitals_before(&self, patient: &PatientId, cursor: u64, n: u32) -> Result<Vec<StoredSample>> {
        let (n, exclusions, mut found) = (n as usize, self.exclusions(patient)?, Vec::new());
        let is_wanted = |stored: &StoredSample| stored.cursor < cursor && !exclusions.is_in_error(stored);
        for device in self.wearables_of(patient)? {
            let mut of_device = 0;
            self.recent_of(self.sender(device)?.piece, |_, piece| {
                let (before, piece) = (found.len(), Piece::decode(piece)?);
                if piece.patient == *patient {
                    found.extend(piece.into_stored().filter(is_wanted));
                }
                of_device += found.len() - before;
                Ok(of_device < n)
            })?;
        }
        newest_first(&mut found, n);
        let sql = "SELECT run FROM files WHERE run >= ?1 ORDER BY run LIMIT 1";
        let mut run = self.number(sql, [integer(cursor)])?;
        while found.len() < n {
            let below = run.map_or(u64::MAX, |run| run + 1);
            let sql = "SELECT run FROM blocks WHERE patient = ?1 AND run < ?2 ORDER BY run DESC LIMIT 1";
            let Some(next) = self.number(sql, params![Text(patient), integer(below)])? else {
                break;
            };
            let mut of_run = self.samples_in_file(patient, next)?;
            of_run.retain(is_wanted);
            newest_first(&mut of_run, n - found.len());
            found.append(&mut of_run);
            run = Some(next - 1);
        }
        if found.len() < n {
            found.extend(
                self.unmigrated_before(patient, cursor, n - found.len())?.into_iter().filter(is_wanted),
            );
        }
        Ok(found)
    }

    /// Returns a patient's blocks in the sample file identified by `run`.
    pub(crate) fn blocks_of(&self, patient: &PatientId, run: u64) -> Result<Vec<Block>> {
        let sql = "SELECT * FROM places WHERE patient = ?1 AND run = ?2";
        self.all(sql, params![Text(patient), integer(run)], block)
    }

    /// Decodes a patient's samples from the file identified by `run`.
    pub(crate) fn samples_in_file(&self, patient: &PatientId, run: u64) -> Result<Vec<StoredSample>> {
        let mut found = Vec::new();
        for block in self.blocks_of(patient, run)? {
            for piece in self.open_block(&block)?.encoded() {
                found.extend(Piece::decode(piece)?.into_stored());
            }
        }
        Ok(found)
    }

    /// Returns a cursor that precedes all of a patient's samples measured from `since` onwards.
    ///
    /// # Errors
    /// As [`Self::vitals_between`].
    pub fn came_after(&self, patient: &PatientId, since: UnixMillis) -> Result<u64> {
        self.require_migrated(since)?;
        // A sample measured later may have arrived earlier, from another device.
        let sql = "SELECT min(run) AS run FROM
                   (SELECT run FROM hours WHERE patient = ?1 AND hour >= ?2 ORDER BY hour LIMIT ?3)";
        let first = self
            .value::<Option<i64>>(sql, params![Text(patient), integer(since.0 / HOUR), MAX_FILES_SEARCHED])?;
        Ok(match first.flatten() {
            Some(run) => u64::try_from(run).unwrap_or_default().saturating_sub(1),
            None => self.packed()?,
        })
    }

    /// Returns about an hour of a patient's samples after a cursor, not yet decrypted.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn stretch(&self, patient: &PatientId, after: u64) -> Result<SampleSegment> {
        let exclusions = self.exclusions(patient)?;
        if let Some(run) = self.next_run_of(patient, after)? {
            let blocks = self.blocks_of(patient, run)?;
            let blocks = blocks.iter().map(|block| self.sealed(block)).collect::<Result<_, _>>()?;
            return Ok(SampleSegment { until: Some(run), blocks, recent: Vec::new(), exclusions });
        }
        let mut recent = Vec::new();
        self.recent_of_wearables(patient, |piece| {
            recent.extend((Piece::decode(piece)?.patient == *patient).then(|| piece.to_vec()));
            Ok(())
        })?;
        Ok(SampleSegment { until: None, blocks: Vec::new(), recent, exclusions })
    }

    /// Up to `limit` samples of all patients that were stored after `cursor` (0: from the first), in order.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`]; [`crate::StoreError::Corrupt`] for a corrupt sample file.
    pub fn outbox_after(&self, cursor: u64, limit: u32) -> Result<Vec<StoredSample>> {
        let mut found = self.unmigrated_after(cursor, limit)?;
        let (limit, mut after) = (limit as usize, found.last().map_or(cursor, |last| last.cursor));
        while found.len() < limit {
            let Some(run) = self.next_run(after)? else { break };
            let blocks = self.blocks_in(run)?;
            let blocks = blocks.iter().map(|block| self.open_block(block)).collect::<Result<Vec<_>, _>>()?;
            let pieces = blocks.iter().flat_map(|pieces| pieces.encoded());
            let mut pieces =
                pieces.map(|piece| Ok((Head::of(piece)?.cursor, piece))).collect::<Result<Vec<_>>>()?;
            pieces.retain(|(last, _)| *last > after);
            pieces.sort_unstable_by_key(|(last, _)| *last);
            for (_, piece) in pieces {
                if found.len() >= limit {
                    break;
                }
                found.extend(Piece::decode(piece)?.into_stored().filter(|stored| stored.cursor > cursor));
            }
            after = run;
        }
        if found.len() < limit {
            self.recent_after(after.max(self.packed()?), |piece| {
                found.extend(piece.into_stored().filter(|stored| stored.cursor > cursor));
                Ok(found.len() < limit)
            })?;
        }
        found.truncate(limit);
        Ok(found)
    }
}

fn newest_first(samples: &mut Vec<StoredSample>, n: usize) {
    samples.sort_unstable_by_key(|stored| std::cmp::Reverse(stored.cursor));
    samples.truncate(n);
}
