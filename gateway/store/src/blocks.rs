//! Time series storage: sample files next to the database. A block holds about an hour of one device's samples for one
//! patient. It is compressed and encrypted with the patient's key, so deleting the key erases the samples. A file is
//! fully written before the database references it, and is immutable.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    fs::{DirBuilder, File, OpenOptions},
    io,
    io::Write,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use crypto::{AeadKey, Secret, framed, purpose};
use host::entropy::system_rng;
use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
};
use rand_core::Rng;
use rusqlite::{Row, params};

use crate::{
    ReadTx, Result, StoreError, WriteTx, cipher,
    column::{Millis, Text, damaged, integer, text, unsigned},
    error::unavailable,
    measured::Measured,
    piece::{Piece, taken},
    sample_files::DamagedFiles,
    vitals::in_series,
};

/// Format version, stored as a block's first byte.
const FORMAT_VERSION: u8 = 1;
const NONCE: usize = 12;
/// The zstd level. Samples are highly repetitive, so higher levels gain little.
const LEVEL: i32 = 3;
pub(crate) const HOUR: u64 = 3_600_000;
/// Limits the memory and time needed to write one sample file. The cost is the buffered bytes plus `ROW` for each hour
/// of a block beyond `FREE_HOURS`.
const MAX_FILE_COST: usize = 64 << 20;
const ROW: usize = 16 << 10;
/// Live samples span up to two hours in a file. If these had a cost, one sample from each of many devices would fill it.
const FREE_HOURS: usize = 2;
/// The bytes of each block that are buffered without compression.
const UNCOMPRESSED: usize = 2 << 10;

/// A sample block's location, patient and device. `run` identifies its file by the last sample cursor that the file
/// covers.
pub(crate) struct Block {
    pub(crate) run: u64,
    pub(crate) file: u64,
    start: u64,
    length: u64,
    patient: PatientId,
    pub(crate) device: DeviceId,
}

impl Block {
    /// The block's unique key: its file's `run` and its offset.
    pub(crate) const fn place(&self) -> (u64, u64) {
        (self.run, self.start)
    }
}

/// Decodes a block's location from a row of the SQL view `places`.
pub(crate) fn block(row: &Row<'_>) -> rusqlite::Result<Block> {
    Ok(Block {
        run: unsigned(row, "run")?,
        file: unsigned(row, "file")?,
        start: unsigned(row, "start")?,
        length: unsigned(row, "length")?,
        patient: text(row, "patient")?,
        device: text(row, "device")?,
    })
}

/// Decodes a row of `sample_keys`: the current key first, then earlier ones.
pub(crate) fn keys(row: &Row<'_>) -> rusqlite::Result<Vec<Secret<purpose::SampleKey>>> {
    let (key, former) = (row.get("key")?, row.get_ref("former")?.as_blob()?.as_chunks().0);
    Ok([key].iter().chain(former).map(|key| Secret::new(*key)).collect())
}

/// Reads a sample file's number and size from a row of `files`.
pub(crate) fn file_and_size(row: &Row<'_>) -> rusqlite::Result<(u64, u64)> {
    Ok((unsigned(row, "file")?, unsigned(row, "bytes")?))
}

/// A sample file that is written but not yet registered in the database.
pub(crate) struct Packed {
    file: u64,
    first: u64,
    run: u64,
    bytes: u64,
    received: UnixMillis,
    stage: u8,
    blocks: Vec<(PatientId, DeviceId, Group)>,
    new_keys: BTreeMap<PatientId, Secret<purpose::SampleKey>>,
}

impl Packed {
    /// The number of samples in each block of the file, with the block's device.
    pub(crate) fn counts(&self) -> impl Iterator<Item = (DeviceId, u64)> {
        self.blocks.iter().map(|(_, device, group)| (*device, group.samples))
    }
}

/// Collects stored sample batches and writes them to a sample file.
#[derive(Default)]
pub(crate) struct Packer {
    groups: BTreeMap<(PatientId, DeviceId), Group>,
    first: Option<u64>,
    run: u64,
    received: Option<UnixMillis>,
    weight: usize,
    compressor: zstd::bulk::Compressor<'static>,
}

/// The data collected for one block: one patient's samples from one device.
#[derive(Default)]
struct Group {
    /// The earlier pieces, compressed to save memory until the file is written.
    earlier: Vec<Box<[u8]>>,
    pieces: Vec<u8>,
    /// Hash of the batch most recently added to this block.
    last: Option<[u8; 32]>,
    samples: u64,
    numbers: Option<(i64, i64)>,
    hours: BTreeSet<u64>,
    measured: Measured,
    place: (u64, u64),
}

impl Group {
    fn take_pieces(&mut self) -> Result<Vec<u8>> {
        let (earlier, last) = (std::mem::take(&mut self.earlier), std::mem::take(&mut self.pieces));
        if earlier.is_empty() {
            return Ok(last);
        }
        Ok([zstd::stream::decode_all(&*earlier.concat()).map_err(unavailable)?, last].concat())
    }
}

impl Packer {
    /// Adds a stored batch to the file. Batches must be added in cursor order.
    pub(crate) fn add(&mut self, mut piece: Piece<'_>) -> Result<()> {
        let new = piece.new_count();
        self.first.get_or_insert_with(|| piece.head.cursor + 1 - new.max(1));
        self.run = self.run.max(piece.head.cursor);
        self.received = self.received.max(Some(piece.received));
        if piece.samples.is_empty() {
            // An empty piece belongs to an erased patient, who must not get a new encryption key.
            return Ok(());
        }
        let group = self.groups.entry((piece.patient.clone(), piece.device)).or_default();
        group.samples += new;
        for sample in piece.samples.iter() {
            let number = in_series(piece.series, sample.seq)?;
            let (first, last) = group.numbers.get_or_insert((number, number));
            (*first, *last) = ((*first).min(number), (*last).max(number));
            let hour = taken(sample, piece.switched_on, piece.received).0 / HOUR;
            let is_new = group.hours.insert(hour);
            group.measured.add(hour, sample);
            self.weight += usize::from(is_new && group.hours.len() > FREE_HOURS) * ROW;
        }
        // Sources without a login have no hash chain, so their next piece has no link to omit.
        let is_chained = piece.previous != Some([0; 32]);
        let hash = is_chained.then(|| piece.batch()).flatten().map(|batch| batch.hash());
        if piece.previous == group.last {
            piece.previous = None;
        }
        group.last = hash;
        let bytes = piece.encode()?;
        self.weight += bytes.len();
        let length = u32::try_from(bytes.len()).map_err(damaged)?;
        if !group.pieces.is_empty() && group.pieces.len() + bytes.len() + size_of::<u32>() > UNCOMPRESSED {
            group
                .earlier
                .push(self.compressor.compress(&group.pieces).map_err(unavailable)?.as_slice().into());
            group.pieces.clear();
        }
        group.pieces.reserve_exact(UNCOMPRESSED.saturating_sub(group.pieces.len()));
        group.pieces.extend(length.to_le_bytes());
        group.pieces.extend(bytes);
        Ok(())
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.weight >= MAX_FILE_COST
    }

    /// Writes the sample file, or returns `None` if nothing was added.
    pub(crate) fn write(self, view: &ReadTx<'_>) -> Result<Option<Packed>> {
        let run = self.run;
        self.write_as(view, 0, run)
    }

    /// Writes a sample file at the given retention stage, to replace any file that ends at cursor `run`.
    pub(crate) fn write_as(self, view: &ReadTx<'_>, stage: u8, run: u64) -> Result<Option<Packed>> {
        let (Some(first), Some(received)) = (self.first, self.received) else { return Ok(None) };
        // File numbers are never reused, even after a file is deleted.
        let last = view.number("SELECT seq FROM sqlite_sequence WHERE name = 'files'", [])?;
        let file = last.unwrap_or_default() + 1;
        let (mut blocks, mut content) = (Vec::new(), Vec::new());
        let mut new_keys = BTreeMap::new();
        for ((patient, device), mut group) in self.groups {
            let key = view.sample_keys(&patient)?.into_iter().next().unwrap_or_else(|| {
                let generate = || Secret::generate(&mut system_rng());
                new_keys.entry(patient.clone()).or_insert_with(generate).duplicate()
            });
            let sealed = seal(&key, &context(&patient, device, run), &group.take_pieces()?)?;
            group.place = (content.len() as u64, sealed.len() as u64);
            content.extend(sealed);
            blocks.push((patient, device, group));
        }
        write_file(view.path(), file, &content)?;
        let bytes = content.len() as u64;
        Ok(Some(Packed { file, first, run, bytes, received, stage, blocks, new_keys }))
    }
}

impl ReadTx<'_> {
    /// Returns a patient's sample encryption keys: the current one first, then earlier ones.
    fn sample_keys(&self, patient: &PatientId) -> Result<Vec<Secret<purpose::SampleKey>>> {
        let sql = "SELECT key, former FROM sample_keys WHERE patient = ?1";
        Ok(self.first(sql, [Text(patient)], keys)?.unwrap_or_default())
    }

    /// Returns all blocks in the sample file identified by `run`.
    pub(crate) fn blocks_in(&self, run: u64) -> Result<Vec<Block>> {
        self.all("SELECT * FROM places WHERE run = ?1", [integer(run)], block)
    }

    /// Looks up a block's location and keys, so that the much slower decryption can run without a database connection.
    pub(crate) fn sealed(&self, block: &Block) -> Result<Sealed> {
        let keys = self.sample_keys(&block.patient)?;
        if keys.is_empty() {
            return Err(StoreError::of_sample_file(block.file, "its encryption key is missing"));
        }
        Ok(Sealed::new(block, keys, folder(self.path()), self.damaged.cloned()))
    }

    /// Deletes sample files that the database does not reference: crash leftovers and replaced files.
    pub(crate) fn sweep(&self) -> Result<()> {
        let entries = match fs::read_dir(folder(self.path())) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(unavailable)?,
        };
        for entry in entries.filter_map(Result::ok) {
            let number = entry.file_name().to_str().and_then(|name| name.parse::<u64>().ok());
            let is_known = |number| self.exists("SELECT 1 FROM files WHERE file = ?1", [integer(number)]);
            if let Some(number) = number
                && !is_known(number)?
            {
                fs::remove_file(entry.path()).map_err(unavailable)?;
            }
        }
        Ok(())
    }
}

/// The location of an encrypted sample block, with the keys to decrypt it.
#[derive(Debug)]
pub(crate) struct Sealed {
    keys: Vec<Secret<purpose::SampleKey>>,
    context: Vec<u8>,
    folder: PathBuf,
    file: u64,
    start: u64,
    length: u64,
    damaged: Option<Arc<DamagedFiles>>,
}

impl Sealed {
    pub(crate) fn new(
        block: &Block,
        keys: Vec<Secret<purpose::SampleKey>>,
        folder: PathBuf,
        damaged: Option<Arc<DamagedFiles>>,
    ) -> Self {
        let context = context(&block.patient, block.device, block.run);
        Self { keys, context, folder, file: block.file, start: block.start, length: block.length, damaged }
    }

    /// Whether the block is authentic in this copy of its file.
    pub(crate) fn is_intact_in(&self, content: &[u8]) -> bool {
        let [start, end] =
            [self.start, self.start + self.length].map(|at| usize::try_from(at).unwrap_or(usize::MAX));
        content.get(start..end).and_then(|sealed| self.decrypt(sealed)).is_some()
    }

    fn decrypt(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = bytes.strip_prefix(&[FORMAT_VERSION])?.split_first_chunk::<NONCE>()?;
        self.keys.iter().find_map(|key| AeadKey::new(key).open(nonce, &self.context, sealed).ok())
    }

    /// Reads, decrypts and decompresses the sample block.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`].
    pub(crate) fn open(&self) -> Result<Pieces> {
        let lost = |why: &str| {
            self.damaged.iter().for_each(|damaged| damaged.set(self.file, true));
            StoreError::of_sample_file(self.file, why)
        };
        let mut sealed = vec![0; usize::try_from(self.length).map_err(damaged)?];
        let file = File::open(self.folder.join(self.file.to_string()));
        let read = file.and_then(|file| file.read_exact_at(&mut sealed, self.start));
        read.map_err(|error| lost(&error.to_string()))?;
        self.decrypt(&sealed)
            .and_then(|compressed| zstd::stream::decode_all(&*compressed).ok())
            .map(Pieces)
            .ok_or_else(|| lost("it failed its integrity check"))
    }
}

impl WriteTx<'_> {
    /// Gives every patient a new key for future sample files. Existing files are not re-encrypted.
    ///
    /// # Errors
    /// If the write fails.
    pub fn rotate_sample_keys(&self) -> Result<()> {
        for patient in
            self.all("SELECT patient FROM sample_keys", [], |row| row.get::<_, String>("patient"))?
        {
            let fresh = Secret::<purpose::SampleKey>::generate(&mut system_rng());
            let sql =
                "UPDATE sample_keys SET key = ?2, former = unhex(hex(key) || hex(former)) WHERE patient = ?1";
            self.execute(sql, params![patient, fresh.expose()])?;
        }
        Ok(())
    }

    /// Registers a written sample file in the database, so that its samples are read from the file from now on.
    pub(crate) fn register_file(&self, packed: &Packed) -> Result<()> {
        for (patient, key) in &packed.new_keys {
            let sql = "INSERT OR IGNORE INTO sample_keys (patient, key) VALUES (?1, ?2)";
            self.execute(sql, params![Text(patient), key.expose()])?;
        }
        let [file, run, first, bytes] = [packed.file, packed.run, packed.first, packed.bytes].map(integer);
        self.unregister_file(packed.run)?;
        let sql = "INSERT INTO files VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
        self.execute(sql, params![file, run, first, bytes, Millis(packed.received), packed.stage])?;
        for (patient, device, group) in &packed.blocks {
            let (first, last) = group.numbers.unwrap_or_default();
            let [start, length, samples] = [group.place.0, group.place.1, group.samples].map(integer);
            self.execute(
                "INSERT INTO blocks VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
                params![run, start, length, Text(patient), Text(device), samples, first, last],
            )?;
            for hour in &group.hours {
                let sql = "INSERT OR IGNORE INTO hours VALUES (?1, ?2, ?3)";
                self.execute(sql, params![Text(patient), integer(*hour), run])?;
            }
            self.index_quantities(packed.run, patient, &group.measured)?;
        }
        Ok(())
    }

    /// Removes the database entries of the sample file identified by `run`.
    pub(crate) fn unregister_file(&self, run: u64) -> Result<()> {
        let run = integer(run);
        self.execute("DELETE FROM blocks WHERE run = ?1", [run])?;
        self.execute("DELETE FROM hours WHERE run = ?1", [run])?;
        self.run("DELETE FROM files WHERE run = ?1", [run])
    }
}

/// The decrypted content of a sample block: a sequence of length-prefixed `Piece` values.
#[derive(Default)]
pub(crate) struct Pieces(Vec<u8>);

impl Pieces {
    /// Iterates over the block's pieces without decoding them.
    pub(crate) fn encoded(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.0.as_slice();
        std::iter::from_fn(move || {
            let (length, after) = rest.split_first_chunk::<4>()?;
            let (piece, after) =
                after.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
            rest = after;
            Some(piece)
        })
    }

    /// Decodes the block's pieces, restoring the hash chain links that were omitted to save space.
    pub(crate) fn decode_all(&self) -> Result<Vec<Piece<'static>>> {
        let mut last = None;
        let whole = |bytes| {
            let mut piece = Piece::decode(bytes)?;
            piece.previous = piece.previous.or(last);
            last = piece.batch().map(|batch| batch.hash());
            Ok(piece)
        };
        self.encoded().map(whole).collect()
    }
}

fn context(patient: &PatientId, device: DeviceId, run: u64) -> Vec<u8> {
    framed("samples", &[patient.as_str().as_bytes(), device.as_bytes(), &run.to_be_bytes()])
}

fn seal(key: &Secret<purpose::SampleKey>, context: &[u8], plain: &[u8]) -> Result<Vec<u8>> {
    let mut nonce = [0; NONCE];
    // Random nonces are safe, because a key encrypts only some tens of thousands of blocks.
    system_rng().fill_bytes(&mut nonce);
    let compressed = zstd::bulk::compress(plain, LEVEL).map_err(damaged)?;
    let sealed = AeadKey::new(key).seal(&nonce, context, &compressed).map_err(damaged)?;
    Ok([&[FORMAT_VERSION], &nonce[..], &sealed].concat())
}

/// Returns the directory of a database's sample files.
pub(crate) fn folder(database: &Path) -> PathBuf {
    database.with_file_name("samples")
}

/// Stores a sample file beside a database.
pub(crate) fn write_file(database: &Path, file: u64, content: &[u8]) -> Result<()> {
    write_atomically(&folder(database), "unfinished", file, content)
        .map_err(|error| cipher::detect_disk_full(unavailable(error), database))
}

/// Writes a sample file atomically and durably, using a temporary file and a rename.
pub(crate) fn write_atomically(folder: &Path, draft: &str, file: u64, content: &[u8]) -> io::Result<()> {
    if !folder.exists() {
        DirBuilder::new().mode(0o700).create(folder)?;
    }
    let unfinished = folder.join(draft);
    let mut new = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&unfinished)?;
    let written = new.write_all(content).and_then(|()| new.sync_all());
    if let Err(error) = written {
        // Remove the partial file, which may be what filled the disk.
        fs::remove_file(&unfinished).ok();
        return Err(error);
    }
    fs::rename(&unfinished, folder.join(file.to_string()))?;
    File::open(folder)?.sync_all()?;
    // Sync the parent too, because the samples directory may have just been created.
    folder.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}
