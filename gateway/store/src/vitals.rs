//! Taking samples in: each once, under a cursor that readers of the outbox follow; how far each device has come; gaps; and the chain of
//! its batches. What a value means is the ward's business. Readers are served by [`history`](super::history).
//!
//! A device whose memory is an older copy, or was wiped, uses numbers again for other measurements. So a number belongs to a
//! series, and the next series begins where a number is taken. Of two copies of a device that come in turns, each goes on in its own.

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
    wearers::{was_lost, was_unworn, worn_by},
};

/// How many batches a device may have sent without an acknowledgement, and so send again, and be understood. Ours sends four.
const SENT_AGAIN: usize = 64;
/// How many of them are known by heart: what twenty devices need fits into a page, which is written with each commit.
pub(crate) const BY_HEART: usize = 8;
/// Files in which the numbers of one batch are looked for.
const MOST_BLOCKS: usize = 16;
/// Bytes that are read for it, with those that each piece counts besides its own: more than a device sends in an hour, and some
/// hundredths of a second's work.
const MOST_READ: usize = 8 << 20;
const EACH_PIECE: usize = 1 << 10;

/// In the database a number lies as `series << 48 | number`.
pub(crate) const NUMBER_BITS: u32 = 48;
pub(crate) const NUMBER: u64 = (1 << NUMBER_BITS) - 1;

/// How far a device has come. Its form on the disk is this one for good.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sender {
    /// The series that its numbers belong to now.
    pub(crate) series: u64,
    /// The last series that there is.
    pub(crate) highest: u64,
    /// Where the last series end.
    pub(crate) ends: BTreeMap<u64, End>,
    /// The beginnings of its last batches' hashes.
    pub(crate) hashes: Vec<[u8; 8]>,
    /// The cursor of its last piece; 0: none since the files of blocks.
    pub(crate) piece: u64,
}

/// The end of a series.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct End {
    /// Its highest number that came.
    pub(crate) newest: Option<Seq>,
    /// Its last sample that is stored.
    pub(crate) last: Option<Neighbour>,
}

/// The stored sample of a series that has a certain number or, if none has, the last one before it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Neighbour {
    pub(crate) seq: Seq,
    pub(crate) boot: BootId,
    pub(crate) since_boot_ms: u64,
    pub(crate) patient: PatientId,
}

impl Neighbour {
    fn new(sample: &Sample, patient: &PatientId) -> Self {
        let since_boot_ms = sample.taken.since_boot_ms;
        Self { seq: sample.seq, boot: sample.boot, since_boot_ms, patient: patient.clone() }
    }

    /// Milliseconds from this one to a later sample of the same run.
    fn time_to(&self, sample: &Sample) -> Option<u64> {
        sample.taken.since_boot_ms.checked_sub(self.since_boot_ms).filter(|_| self.boot == sample.boot)
    }

    /// Whether this is the sample, or the device went on from this one to it.
    fn leads_to(&self, sample: &Sample) -> bool {
        let same_run = self.boot == sample.boot;
        if self.seq == sample.seq {
            same_run && self.since_boot_ms == sample.taken.since_boot_ms
        } else {
            same_run || self.seq.0 + 1 == sample.seq.0
        }
    }
}

impl Sender {
    /// How many series back a device is looked for when it does not go on where it was.
    pub(crate) const ENDS: usize = 8;

    /// A sample of the present series came, and is stored for this patient if there is one.
    fn came(&mut self, sample: &Sample, patient: Option<&PatientId>) {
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

/// A number as the database keeps it.
pub(crate) fn in_series(series: u64, Seq(number): Seq) -> Result<i64> {
    let fits = number <= NUMBER && series < 1 << (i64::BITS - 1 - NUMBER_BITS);
    if fits { Ok(integer(series << NUMBER_BITS | number)) } else { Err(StoreError::SequenceRange) }
}

/// The beginning of a hash.
pub(crate) fn tag(hash: &[u8; 32]) -> [u8; 8] {
    hash.first_chunk().copied().unwrap_or_default()
}

/// When a device was switched on, by this gateway's clock. It dates what the device sends while it has no time of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchedOn {
    /// Which run of the device began then.
    pub boot: BootId,
    /// When.
    pub at: UnixMillis,
}

impl SwitchedOn {
    /// When a sample was taken that says no time itself, if it is of this run.
    #[must_use]
    pub fn date(&self, sample: &Sample) -> Option<UnixMillis> {
        let is_undated = sample.taken.wall.is_none() && sample.boot == self.boot;
        is_undated.then(|| UnixMillis(self.at.0.saturating_add(sample.taken.since_boot_ms)))
    }
}

/// What became of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Appended {
    /// The last number of the batch. Everything that this device sent up to it is stored, or was missing when a later one came.
    pub acknowledged: Seq,
    /// Who wears the device now.
    pub patient: PatientId,
    /// The numbers of that patient's samples that are new, in order.
    pub stored: Vec<Seq>,
    /// How many new samples were stored for each patient who wore the device earlier.
    pub earlier: BTreeMap<PatientId, usize>,
    /// Whose each of those samples is.
    pub earlier_wearers: BTreeMap<Seq, PatientId>,
    /// Samples without a time from a device that more than one patient has worn: nobody can say whose they are. They were
    /// **not** stored.
    pub nobodys: usize,
    /// Samples from between one patient and the next, or from when the device was lost. They were **not** stored.
    pub unworn: usize,
    /// How many were there before.
    pub duplicates: usize,
    /// How many came since the device began its numbers again, if it did so in this batch. They are stored like all others.
    pub counted_anew: usize,
    /// Numbers that were skipped, each first and last.
    pub gaps: Vec<(Seq, Seq)>,
    /// When the samples on both sides of a gap were taken, by its first number; not known of one across a restart of the device.
    pub gap_times: BTreeMap<Seq, [UnixMillis; 2]>,
    /// Whether these very samples had not come before in one batch.
    pub is_new: bool,
    /// Whether the batch follows one that is stored. If not, a batch was lost or altered on its way.
    pub chain_ok: bool,
}

/// A sample as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSample {
    /// Its place in the outbox; only grows.
    pub cursor: u64,
    /// Whose it is.
    pub patient: PatientId,
    /// The device that took it.
    pub device: DeviceId,
    /// When the gateway received it.
    pub received: UnixMillis,
    /// When it was taken as the gateway reckons, if the device had no time.
    pub dated: Option<UnixMillis>,
    /// What was measured.
    pub sample: Sample,
}

/// What is stored of a device around the numbers that it sends again.
#[derive(Default)]
struct Past {
    known: BTreeMap<(u64, Seq), Neighbour>,
    /// The device's next piece in the table, if some were read.
    next: Option<u64>,
    blocks: BTreeSet<(u64, u64)>,
    read: usize,
}

impl ReadTx<'_> {
    /// How far a device has come.
    pub(crate) fn sender(&self, device: DeviceId) -> Result<Sender> {
        let sql = "SELECT state FROM senders WHERE device = ?1";
        let state = self
            .first(sql, [Text(device)], |row| Ok(postcard::from_bytes(row.get_ref("state")?.as_blob()?)))?;
        state.map_or_else(|| self.former_sender(device), |state| state.map_err(damaged))
    }

    /// The sample of this number in a series, or else the last one before it, if the series went further.
    fn neighbour(
        &self,
        device: DeviceId,
        sender: &Sender,
        (series, seq): (u64, Seq),
        past: &mut Past,
    ) -> Result<Option<Neighbour>> {
        match sender.ends.get(&series).and_then(|end| end.last.as_ref()) {
            Some(last) if last.seq > seq => {}
            last => return Ok(last.cloned()),
        }
        // What is sent again mostly came last.
        if past.misses(series, seq) {
            self.recent_of(past.next.unwrap_or(sender.piece), |head, piece| {
                past.next = Some(head.earlier);
                past.learn(piece)?;
                Ok(past.misses(series, seq))
            })?;
        }
        let number = in_series(series, seq)?;
        if !past.known.contains_key(&(series, seq)) {
            // A series is in files in the order of its numbers, but for what came late.
            let (from, until) = (in_series(series, Seq(0))?, in_series(series, Seq(NUMBER))?);
            let after = "SELECT * FROM places WHERE device = ?1 AND last_seq BETWEEN ?2 AND ?3 ORDER BY last_seq LIMIT 4";
            let before = "SELECT * FROM places WHERE device = ?1 AND last_seq BETWEEN ?2 AND ?3 ORDER BY last_seq DESC LIMIT 1";
            let mut blocks = self.all(after, params![Text(device), number, until], block)?;
            blocks.extend(self.all(before, params![Text(device), from, number - 1], block)?);
            for block in blocks {
                if !past.misses(series, seq)
                    || past.blocks.len() >= MOST_BLOCKS
                    || !past.blocks.insert(block.place())
                {
                    continue;
                }
                let learn = |pieces: Pieces| pieces.encoded().try_for_each(|piece| past.learn(piece));
                // What cannot be read must not keep the device from sending: its samples are then stored again.
                if let Err(error) = self.open_block(&block).and_then(learn) {
                    tracing::error!(%error, "samples that were sent again could not be compared");
                }
            }
            if let Some(former) = self.former_neighbour(device, series, seq)? {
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

impl Past {
    /// Whether a number is not known, and more may be read for it.
    fn misses(&self, series: u64, seq: Seq) -> bool {
        self.read < MOST_READ && !self.known.contains_key(&(series, seq))
    }

    fn learn(&mut self, piece: &[u8]) -> Result<()> {
        if self.read >= MOST_READ {
            return Ok(());
        }
        self.read += EACH_PIECE + piece.len();
        let piece = Piece::decode(piece)?;
        let known = |sample: &Sample| ((piece.series, sample.seq), Neighbour::new(sample, &piece.patient));
        self.known.extend(piece.samples.iter().map(known));
        Ok(())
    }
}

impl WriteTx<'_> {
    /// Stores the samples of a batch that are not stored yet, each for the patient who wore the device when it was taken; those
    /// without a time are dated by when the device was switched on, where that is known.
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
        self.is_about(device);
        let wearers = self.wearers(device)?;
        let patient =
            wearers.iter().find(|worn| worn.is_now).ok_or(StoreError::UnknownClient)?.patient.clone();
        let mut sender = self.sender(device)?;
        let (is_new, chain_ok) = self.follow_chain(batch, &mut sender)?;
        let mut appended = Appended {
            acknowledged: batch.last().unwrap_or(Seq(0)),
            patient,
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
        let (mut parts, mut past) = (Vec::<Part>::new(), Past::default());
        for (at, sample) in batch.samples.iter().enumerate() {
            in_series(sender.series, sample.seq)?;
            let (before, begins_anew) = self.find_place(device, sample, &mut sender, &mut past)?;
            let is_stored = before.as_ref().is_some_and(|before| before.seq == sample.seq);
            let dated = switched_on.and_then(|switched_on| switched_on.date(sample));
            let taken = sample.taken.wall.or(dated);
            let last_that_came = before.as_ref().filter(|before| Some(before.seq) == sender.newest());
            let since_before = last_that_came.and_then(|before| before.time_to(sample));
            let is_lost = was_lost(&wearers, taken, received);
            let is_unworn = is_lost || taken.is_some_and(|taken| was_unworn(&wearers, taken, received));
            let wearer = match worn_by(&wearers, taken, received).filter(|_| !is_unworn) {
                _ if is_stored => before.map(|before| before.patient),
                _ if is_lost => None,
                // Numbers only grow: what comes after a sample of the present wearer is the present wearer's.
                None => before.map(|before| before.patient).filter(|owner| *owner == appended.patient),
                known => known.cloned(),
            };
            // What a device still keeps of somebody who was erased is acknowledged, and not stored again.
            let is_erased =
                wearers.iter().any(|worn| worn.is_erased && Some(&worn.patient) == wearer.as_ref());
            let (is_stored, wearer) = (is_stored || is_erased, wearer.filter(|_| !is_erased));
            appended.counted_anew += usize::from(begins_anew || appended.counted_anew > 0);
            match &wearer {
                _ if is_stored => appended.duplicates += 1,
                None if is_unworn => appended.unworn += 1,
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
            sender.came(sample, wearer.as_ref());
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

    /// How far a device has come, and how many more of its samples are stored.
    pub(crate) fn save_sender(&self, device: DeviceId, sender: &Sender, more: u64) -> Result<()> {
        let state = postcard::to_allocvec(sender).map_err(damaged)?;
        let sql = "INSERT INTO senders VALUES (?1, ?2, ?3)
                   ON CONFLICT DO UPDATE SET state = excluded.state, samples = samples + excluded.samples";
        self.run(sql, params![Text(device), state, integer(more)])
    }

    /// Finds the series in which a sample is or goes on, and what is at or before its place there; whether the device begins its
    /// numbers again with it.
    fn find_place(
        &self,
        device: DeviceId,
        sample: &Sample,
        sender: &mut Sender,
        past: &mut Past,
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
        // What an older copy has from before is the same.
        let before = match sample.seq.0.checked_sub(1) {
            Some(before) => self.neighbour(device, sender, (sender.series, Seq(before)), past)?,
            None => None,
        };
        sender.highest += 1;
        sender.series = sender.highest;
        in_series(sender.series, sample.seq)?;
        Ok((before, true))
    }

    /// Whether a batch was not there before, and whether it follows a stored one. One that was sent again, whole or with samples added,
    /// names the same predecessor as the stored one.
    fn follow_chain(&self, batch: &VitalsBatch, sender: &mut Sender) -> Result<(bool, bool)> {
        let hash = batch.hash();
        // A device begins its chain with zeros, also when it has lost its place in it.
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
                Ok(is_new && !follows && looked_at < SENT_AGAIN)
            })?;
        }
        if is_new {
            if sender.hashes.len() >= BY_HEART {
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

/// Neighbours in a batch that belong together.
struct Part {
    samples: Range<usize>,
    patient: PatientId,
    series: u64,
    repeated: u64,
}

impl Part {
    /// Adds the sample at this place of the batch to the last part, or begins another.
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
