//! Idempotent sample ingestion with deduplication. Stores each sample once with an outbox cursor, and tracks each
//! device's progress, gaps and batch hash chain. The ward interprets the values, and [`history`](super::history) reads
//! them back.
//!
//! A device that was wiped or rolled back reuses sequence numbers. Each number therefore belongs to a *series*, and a
//! conflict starts a new series. Two clones of a device that connect alternately each continue their own.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use gateway_model::{event::SampleView, view::Row};
use protocol::{
    id::{BootId, DeviceId, PatientId, Seq},
    time::UnixMillis,
    vitals::{Sample, VitalsBatch},
};
use rusqlite::params;
use serde::{Deserialize, Serialize};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    blocks::{Pieces, block},
    column::{Millis, Text, damaged, integer},
    piece::{Head, Piece, taken},
    wearers::{Unattributed, attribute},
};

/// Maximum number of unacknowledged batches that are recognised when a device resends them. Vitalward's firmware has at
/// most four.
const MAX_RESENT_BATCHES: usize = 64;
/// Number of recent batch hashes cached per device. The state of twenty devices then fits in one database page, which
/// every commit rewrites.
pub(crate) const CACHED_HASHES: usize = 8;
/// Maximum number of sample blocks searched for duplicates of one batch.
const MAX_BLOCKS: usize = 16;
/// Byte budget for one batch's duplicate search, including `EACH_PIECE` of overhead per piece. It covers over an hour
/// of a device's data and takes tens of milliseconds.
const MAX_READ_BYTES: usize = 8 << 20;
const EACH_PIECE: usize = 1 << 10;

/// Sample numbers are stored as `series << 48 | number`.
pub(crate) const NUMBER_BITS: u32 = 48;
pub(crate) const NUMBER: u64 = (1 << NUMBER_BITS) - 1;

/// A device's upload state. Its stored encoding must never change.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct UploadState {
    /// The device's current numbering series.
    pub(crate) series: u64,
    /// The highest numbering series started so far.
    pub(crate) highest: u64,
    /// The end positions of the most recent numbering series.
    pub(crate) ends: BTreeMap<u64, SeriesEnd>,
    /// Hash prefixes of the device's latest batches.
    pub(crate) hashes: Vec<[u8; 8]>,
    /// Cursor of the device's latest stored piece, or 0 if it has none in the current storage format.
    pub(crate) piece: u64,
}

/// The end position of one numbering series.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SeriesEnd {
    /// The highest sequence number received in the series.
    pub(crate) newest: Option<Seq>,
    /// The last stored sample of the series.
    pub(crate) last: Option<Neighbour>,
}

/// The stored sample at, or closest before, a given sequence number. Used to detect duplicates and restarted numbering.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Neighbour {
    pub(crate) seq: Seq,
    pub(crate) boot: BootId,
    pub(crate) since_boot_ms: u64,
    pub(crate) patient: PatientId,
}

impl Neighbour {
    pub(crate) fn new(sample: &Sample, patient: &PatientId) -> Self {
        let since_boot_ms = sample.taken.since_boot_ms;
        Self { seq: sample.seq, boot: sample.boot, since_boot_ms, patient: patient.clone() }
    }

    /// Milliseconds from this sample to a later one, if the device did not reboot in between.
    fn time_to(&self, sample: &Sample) -> Option<u64> {
        sample.taken.since_boot_ms.checked_sub(self.since_boot_ms).filter(|_| self.boot == sample.boot)
    }

    /// Whether `sample` is a duplicate of this stored sample or continues from it.
    fn leads_to(&self, sample: &Sample) -> bool {
        let same_run = self.boot == sample.boot;
        if self.seq == sample.seq {
            same_run && self.since_boot_ms == sample.taken.since_boot_ms
        } else {
            same_run || self.seq.0 + 1 == sample.seq.0
        }
    }
}

impl UploadState {
    /// Number of recent numbering series searched when a sample does not continue the current one.
    pub(crate) const ENDS: usize = 8;

    /// Advances the current series past a received sample. `patient` is `None` if the sample was not stored.
    pub(crate) fn record_received(&mut self, sample: &Sample, patient: Option<&PatientId>) {
        let end = self.ends.entry(self.series).or_default();
        end.newest = end.newest.max(Some(sample.seq));
        if let Some(patient) = patient
            && end.last.as_ref().is_none_or(|last| last.seq < sample.seq)
        {
            end.last = Some(Neighbour::new(sample, patient));
        }
        while self.ends.len() > Self::ENDS {
            self.ends.pop_first();
        }
    }

    pub(crate) fn newest(&self) -> Option<Seq> {
        self.ends.get(&self.series)?.newest
    }
}

/// Combines a numbering series and a sequence number into the integer stored in the database.
pub(crate) fn in_series(series: u64, Seq(number): Seq) -> Result<i64> {
    let fits = number <= NUMBER && series < 1 << (i64::BITS - 1 - NUMBER_BITS);
    if fits { Ok(integer(series << NUMBER_BITS | number)) } else { Err(StoreError::SequenceRange) }
}

/// Returns the first eight bytes of a hash.
pub(crate) fn tag(hash: &[u8; 32]) -> [u8; 8] {
    hash.first_chunk().copied().unwrap_or_default()
}

/// A device's boot time by the gateway's clock. It is used to date samples sent while the device's clock is unset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchedOn {
    /// The id of this boot.
    pub boot: BootId,
    /// When the device booted.
    pub at: UnixMillis,
}

impl SwitchedOn {
    /// Estimates the measurement time of a sample from this boot that has no timestamp.
    #[must_use]
    pub fn date(&self, sample: &Sample) -> Option<UnixMillis> {
        let is_undated = sample.taken.wall.is_none() && sample.boot == self.boot;
        is_undated.then(|| UnixMillis(self.at.0.saturating_add(sample.taken.since_boot_ms)))
    }
}

/// The result of storing a sample batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Appended {
    /// The batch's last sequence number, to acknowledge. Every sample up to it has been processed or recorded as a gap.
    pub acknowledged: Seq,
    /// The patient who wore the device when the batch arrived.
    pub patient: PatientId,
    /// Sequence numbers of the new samples stored for that patient, in order.
    pub stored: Vec<Seq>,
    /// How many new samples were stored for each patient who wore the device earlier.
    pub earlier: BTreeMap<PatientId, usize>,
    /// The patient of each sample that was stored for a previous wearer.
    pub earlier_wearers: BTreeMap<Seq, PatientId>,
    /// Number of samples **discarded** because they have no timestamp and the device has had several wearers.
    pub nobodys: usize,
    /// Number of samples **discarded** because they were measured while the device was unassigned or lost.
    pub unworn: usize,
    /// Number of samples that were already stored.
    pub duplicates: usize,
    /// Number of samples after the device restarted its numbering within this batch. They are stored normally.
    pub counted_anew: usize,
    /// Inclusive ranges of skipped sequence numbers.
    pub gaps: Vec<(Seq, Seq)>,
    /// Times of the samples on either side of each gap, keyed by its first number. Unknown if the gap spans a reboot.
    pub gap_times: BTreeMap<Seq, [UnixMillis; 2]>,
    /// Whether this exact batch had not been received before.
    pub is_new: bool,
    /// Whether the batch's hash chain continues from a stored batch. If not, a batch was lost or altered in transit.
    pub chain_ok: bool,
}

/// A stored sample with its metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSample {
    /// The sample's position in the outbox stream. Cursors only increase.
    pub cursor: u64,
    /// The patient the sample belongs to.
    pub patient: PatientId,
    /// The device that measured the sample.
    pub device: DeviceId,
    /// When the gateway received the sample.
    pub received: UnixMillis,
    /// The measurement time estimated by the gateway, if the device's clock was unset.
    pub dated: Option<UnixMillis>,
    /// The measurement as sent by the device.
    pub sample: Sample,
}

/// Cache of a device's stored samples, loaded while checking one batch for duplicates.
#[derive(Default)]
pub(crate) struct DuplicateCache {
    pub(crate) known: BTreeMap<(u64, Seq), Neighbour>,
    /// Cursor at which to resume reading the device's rows in `recent`.
    next: Option<u64>,
    blocks: BTreeSet<(u64, u64)>,
    read: usize,
}

impl ReadTx<'_> {
    /// Loads a device's upload state.
    pub(crate) fn sender(&self, device: DeviceId) -> Result<UploadState> {
        let sql = "SELECT state FROM senders WHERE device = ?1";
        let state = self
            .first(sql, [Text(device)], |row| Ok(postcard::from_bytes(row.get_ref("state")?.as_blob()?)))?;
        state.map_or_else(|| self.unmigrated_sender(device), |state| state.map_err(damaged))
    }

    /// Finds the stored sample with this sequence number, or the closest earlier one in the same numbering series.
    fn neighbour(
        &self,
        device: DeviceId,
        sender: &UploadState,
        (series, seq): (u64, Seq),
        past: &mut DuplicateCache,
    ) -> Result<Option<Neighbour>> {
        match sender.ends.get(&series).and_then(|end| end.last.as_ref()) {
            Some(last) if last.seq > seq => {}
            last => return Ok(last.cloned()),
        }
        // Search recent rows first, because resent samples are usually the latest ones.
        if past.misses(series, seq) {
            self.recent_of(past.next.unwrap_or(sender.piece), |head, piece| {
                past.next = Some(head.earlier);
                past.load_piece(piece)?;
                Ok(past.misses(series, seq))
            })?;
        }
        let number = in_series(series, seq)?;
        if !past.known.contains_key(&(series, seq)) {
            // Sample files hold a series in sequence order, except for late arrivals.
            let (from, until) = (in_series(series, Seq(0))?, in_series(series, Seq(NUMBER))?);
            let after = "SELECT * FROM places WHERE device = ?1 AND last_seq BETWEEN ?2 AND ?3 ORDER BY last_seq LIMIT 4";
            let before = "SELECT * FROM places WHERE device = ?1 AND last_seq BETWEEN ?2 AND ?3 ORDER BY last_seq DESC LIMIT 1";
            let mut blocks = self.all(after, params![Text(device), number, until], block)?;
            blocks.extend(self.all(before, params![Text(device), from, number - 1], block)?);
            for block in blocks {
                if !past.misses(series, seq)
                    || past.blocks.len() >= MAX_BLOCKS
                    || !past.blocks.insert(block.place())
                {
                    continue;
                }
                let learn = |pieces: Pieces| pieces.encoded().try_for_each(|piece| past.load_piece(piece));
                // An unreadable block must not stop the upload. Its samples are simply stored again.
                if let Err(error) = self.open_block(&block).and_then(learn) {
                    tracing::error!(%error, "cannot check resent samples for duplicates");
                }
            }
            if let Some(former) = self.unmigrated_neighbour(device, series, seq)? {
                past.known.entry((series, former.seq)).or_insert(former);
            }
        }
        Ok(past
            .known
            .range((series, Seq(0))..=(series, seq))
            .next_back()
            .map(|(_, neighbour)| neighbour.clone()))
    }
}

impl DuplicateCache {
    /// Whether the sequence number is not cached and the read budget allows further searching.
    fn misses(&self, series: u64, seq: Seq) -> bool {
        self.read < MAX_READ_BYTES && !self.known.contains_key(&(series, seq))
    }

    fn load_piece(&mut self, piece: &[u8]) -> Result<()> {
        if self.read >= MAX_READ_BYTES {
            return Ok(());
        }
        self.read += EACH_PIECE + piece.len();
        let piece = Piece::decode(piece)?;
        let known = |sample: &Sample| ((piece.series, sample.seq), Neighbour::new(sample, &piece.patient));
        self.known.extend(piece.samples.iter().map(known));
        Ok(())
    }
}

/// When samples reached the gateway, and the patient of the session that delivered them.
#[derive(Debug, Clone)]
pub struct Arrival {
    pub patient: PatientId,
    pub time: UnixMillis,
}

impl WriteTx<'_> {
    /// Stores a batch's new samples, each for the patient who wore the device when it was measured. Samples without a
    /// timestamp are dated from the device's boot time, if known.
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if the device is not active; [`StoreError::SequenceRange`].
    pub fn append_vitals(
        &self,
        device: DeviceId,
        batch: &VitalsBatch,
        switched_on: Option<SwitchedOn>,
        received: UnixMillis,
    ) -> Result<Appended> {
        let active =
            self.wearers(device)?.into_iter().find(|worn| worn.is_now).ok_or(StoreError::UnknownClient)?;
        let arrival = Arrival { patient: active.patient, time: received };
        self.append_queued_vitals(device, batch, switched_on, received, &arrival)
    }

    /// Like [`Self::append_vitals`], for a batch that a revocation or discharge may have overtaken. Samples that were
    /// taken or arrived before the revocation are still stored, and later ones count as [`Appended::unworn`].
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if the device was never paired with that patient; [`StoreError::SequenceRange`].
    pub fn append_queued_vitals(
        &self,
        device: DeviceId,
        batch: &VitalsBatch,
        switched_on: Option<SwitchedOn>,
        received: UnixMillis,
        arrival: &Arrival,
    ) -> Result<Appended> {
        self.set_device(device);
        let mut wearers = self.wearers(device)?;
        // The samples cannot be a later wearer's, whatever the device's clock says.
        while wearers.pop_if(|worn| worn.patient != arrival.patient).is_some() {}
        let latest = wearers.iter().max_by_key(|worn| worn.is_now).ok_or(StoreError::UnknownClient)?;
        let mut sender = self.sender(device)?;
        let (is_new, chain_ok) = self.follow_chain(batch, &mut sender)?;
        let mut appended = Appended {
            acknowledged: batch.last().unwrap_or(Seq(0)),
            patient: latest.patient.clone(),
            stored: Vec::new(),
            earlier: BTreeMap::new(),
            earlier_wearers: BTreeMap::new(),
            nobodys: 0,
            unworn: 0,
            duplicates: 0,
            counted_anew: 0,
            gaps: Vec::new(),
            gap_times: BTreeMap::new(),
            is_new,
            chain_ok,
        };
        if !is_new {
            appended.duplicates = batch.samples.len();
            return Ok(appended);
        }
        let (mut parts, mut past) = (Vec::<Part>::new(), DuplicateCache::default());
        for (at, sample) in batch.samples.iter().enumerate() {
            in_series(sender.series, sample.seq)?;
            let (before, begins_anew) = self.find_series(device, sample, &mut sender, &mut past)?;
            let is_stored = before.as_ref().is_some_and(|before| before.seq == sample.seq);
            let dated = switched_on.and_then(|switched_on| switched_on.date(sample));
            let taken = sample.taken.wall.or(dated);
            let last_that_came = before.as_ref().filter(|before| Some(before.seq) == sender.newest());
            let since_before = last_that_came.and_then(|before| before.time_to(sample));
            let before = before.map(|before| before.patient);
            let preceding = wearers.iter().find(|worn| Some(&worn.patient) == before.as_ref());
            let attributed = latest
                .check_end(taken, arrival.time)
                .and_then(|()| attribute(&wearers, taken, received, preceding));
            let wearer = if is_stored { before } else { attributed.ok().cloned() };
            // Acknowledge an erased patient's samples that are still on the device, but do not store them.
            let is_erased =
                wearers.iter().any(|worn| worn.is_erased && Some(&worn.patient) == wearer.as_ref());
            let (is_stored, wearer) = (is_stored || is_erased, wearer.filter(|_| !is_erased));
            appended.counted_anew += usize::from(begins_anew || appended.counted_anew > 0);
            match &wearer {
                _ if is_stored => appended.duplicates += 1,
                None if attributed == Err(Unattributed::Unworn) => appended.unworn += 1,
                None => appended.nobodys += 1,
                Some(patient) if *patient == appended.patient => appended.stored.push(sample.seq),
                Some(patient) => {
                    *appended.earlier.entry(patient.clone()).or_default() += 1;
                    appended.earlier_wearers.insert(sample.seq, patient.clone());
                }
            }
            if let Some(Seq(last)) = sender.newest().filter(|Seq(last)| sample.seq.0 > last + 1) {
                let gap = (Seq(last + 1), Seq(sample.seq.0 - 1));
                self.append_gap(device, sender.series, gap, received)?;
                appended.gaps.push(gap);
                let times = taken
                    .zip(since_before)
                    .map(|(taken, ms)| [UnixMillis(taken.0.saturating_sub(ms)), taken]);
                appended.gap_times.extend(times.map(|times| (gap.0, times)));
            }
            sender.record_received(sample, wearer.as_ref());
            if let Some(patient) = wearer {
                past.known.insert((sender.series, sample.seq), Neighbour::new(sample, &patient));
                Part::extend(&mut parts, at, patient, sender.series, is_stored);
            }
        }
        let new = batch.samples.len() - appended.duplicates - appended.nobodys - appended.unworn;
        let mut cursor = self.last_cursor()?;
        for Part { samples, patient, series, repeated } in parts {
            let place = (u8::try_from(samples.start), u8::try_from(batch.samples.len()));
            let samples = batch.samples.get(samples).unwrap_or_default();
            cursor += (samples.len() - repeated.count_ones() as usize).max(1) as u64;
            let taken = samples.iter().map(|sample| taken(sample, switched_on, received));
            let piece = Piece {
                head: Head::new(cursor, std::mem::replace(&mut sender.piece, cursor), taken),
                device,
                patient,
                series,
                received,
                switched_on,
                chain_ok,
                place: (place.0.map_err(damaged)?, place.1.map_err(damaged)?),
                repeated,
                previous: Some(batch.previous),
                samples: samples.into(),
            };
            self.execute("INSERT INTO recent VALUES (?1, ?2)", params![integer(cursor), piece.encode()?])?;
        }
        self.save_sender(device, &sender, new as u64)?;
        Ok(appended)
    }

    /// Saves a device's upload state and adds `more` to its sample count.
    pub(crate) fn save_sender(&self, device: DeviceId, sender: &UploadState, more: u64) -> Result<()> {
        let state = postcard::to_allocvec(sender).map_err(damaged)?;
        let sql = "INSERT INTO senders VALUES (?1, ?2, ?3)
                   ON CONFLICT DO UPDATE SET state = excluded.state, samples = samples + excluded.samples";
        self.run(sql, params![Text(device), state, integer(more)])
    }

    /// Selects the numbering series for a sample. Returns the stored sample at or before its number, and whether it
    /// starts a new series.
    pub(crate) fn find_series(
        &self,
        device: DeviceId,
        sample: &Sample,
        sender: &mut UploadState,
        past: &mut DuplicateCache,
    ) -> Result<(Option<Neighbour>, bool)> {
        let here = self.neighbour(device, sender, (sender.series, sample.seq), past)?;
        if here.as_ref().is_some_and(|here| here.leads_to(sample)) {
            return Ok((here, false));
        }
        for series in sender.ends.keys().rev().copied().collect::<Vec<_>>() {
            let there = self.neighbour(device, sender, (series, sample.seq), past)?;
            if there.as_ref().is_some_and(|there| there.leads_to(sample)) {
                sender.series = series;
                return Ok((there, false));
            }
        }
        if here.as_ref().is_none_or(|here| here.seq != sample.seq) {
            return Ok((here, false));
        }
        // A rolled-back device shares its earlier samples with the previous series.
        let before = match sample.seq.0.checked_sub(1) {
            Some(before) => self.neighbour(device, sender, (sender.series, Seq(before)), past)?,
            None => None,
        };
        sender.highest += 1;
        sender.series = sender.highest;
        in_series(sender.series, sample.seq)?;
        Ok((before, true))
    }

    /// Returns whether a batch is new, and whether it continues the stored hash chain. A resent batch, even with
    /// samples added, has the same predecessor as the stored one.
    fn follow_chain(&self, batch: &VitalsBatch, sender: &mut UploadState) -> Result<(bool, bool)> {
        let hash = batch.hash();
        // An all-zero predecessor starts a hash chain. A device also uses it after losing its chain state.
        let mut follows = batch.previous == [0; 32] || sender.hashes.contains(&tag(&batch.previous));
        let mut is_new = !sender.hashes.contains(&tag(&hash));
        if is_new && !follows {
            let mut looked_at = 0;
            self.recent_of(sender.piece, |_, piece| {
                if let Some(stored) = Piece::decode(piece)?.batch() {
                    let is_it = stored.hash() == hash;
                    is_new &= !is_it;
                    follows |= is_it || stored.previous == batch.previous;
                }
                looked_at += 1;
                Ok(is_new && !follows && looked_at < MAX_RESENT_BATCHES)
            })?;
        }
        if is_new {
            if sender.hashes.len() >= CACHED_HASHES {
                sender.hashes.remove(0);
            }
            sender.hashes.push(tag(&hash));
        }
        Ok((is_new, follows))
    }

    fn append_gap(
        &self,
        device: DeviceId,
        series: u64,
        (first, last): (Seq, Seq),
        noticed: UnixMillis,
    ) -> Result<()> {
        let (first, last) = (in_series(series, first)?, in_series(series, last)?);
        let sql = "INSERT INTO gaps VALUES (?1, ?2, ?3, ?4, ?5) ON CONFLICT DO NOTHING";
        self.run(sql, params![Text(self.doctor), Text(device), first, last, Millis(noticed)])
    }
}

/// Consecutive samples of a batch that share a patient and numbering series.
struct Part {
    samples: Range<usize>,
    patient: PatientId,
    series: u64,
    repeated: u64,
}

impl Part {
    /// Adds the batch's sample at index `at` to the last group, or starts a new group.
    fn extend(parts: &mut Vec<Self>, at: usize, patient: PatientId, series: u64, is_repeated: bool) {
        match parts.last_mut() {
            Some(last) if last.samples.end == at && last.patient == patient && last.series == series => {
                last.repeated |= u64::from(is_repeated) << last.samples.len();
                last.samples.end += 1;
            }
            _ => parts.push(Self { samples: at..at + 1, patient, series, repeated: is_repeated.into() }),
        }
    }
}

impl From<&StoredSample> for Row {
    fn from(stored: &StoredSample) -> Self {
        let StoredSample { cursor, patient, device, received, dated, sample } = stored;
        let sample = SampleView::new(&device.to_string(), *received, sample, *dated);
        Self::Sample { n: *cursor, patient: patient.to_string(), sample }
    }
}
