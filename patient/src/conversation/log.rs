//! The log of a conversation. Each batch consists of a length, a checksum and length-prefixed records, and
//! is applied completely or not at all. Batches are appended, and rewritten only to delete withdrawn messages.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use crypto::sha256;
use patient_core::Withdrawals;
use protocol::consult::Record;

use super::files::open_private;

const CHECKSUM: usize = 8;
/// The file name prefix of the copies of a damaged log.
const DAMAGED: &str = "log-damaged-";

pub(super) struct Log {
    path: PathBuf,
    /// File offset of the end of the last valid batch.
    end: u64,
    /// Where to back up the log before truncating it. Set if the damage after `end` is more than an interrupted write.
    copy: Option<PathBuf>,
    index: Withdrawals,
}

impl Log {
    /// Opens the log in `folder` and passes each record to `take`. Writes nothing, so it works on a full disk.
    pub(super) fn open(folder: &Path, mut take: impl FnMut(Record)) -> io::Result<Self> {
        let path = folder.join("log");
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let (mut rest, mut index) = (&*bytes, Withdrawals::default());
        while let Some((mut batch, after)) = whole_batch(rest) {
            while let Some((record, more)) = part(batch) {
                let unknown =
                    |_| io::Error::other("the conversation was saved by a newer version of this app");
                let record = Record::decode(record).map_err(unknown)?;
                index.add(&record);
                take(record);
                batch = more;
            }
            rest = after;
        }
        // A power cut can damage only the last batch, so a valid batch after the damage indicates corruption.
        let is_damaged = (1..rest.len()).any(|at| rest.get(at..).and_then(whole_batch).is_some());
        let copy = is_damaged.then(|| folder.join(format!("{DAMAGED}{}", hex::encode(checksum(&bytes)))));
        Ok(Self { path, end: (bytes.len() - rest.len()) as u64, copy, index })
    }

    pub(super) const fn is_damaged(&self) -> bool {
        self.copy.is_some()
    }

    /// Appends records and syncs them to disk, so that they survive a power cut.
    pub(super) fn append(&mut self, records: &[Record]) -> io::Result<()> {
        let body: Vec<u8> = records.iter().flat_map(|record| framed(&record.encode())).collect();
        let batch = batch_of(&body);
        let file = open_private(&self.path)?;
        if let Some(copy) = &self.copy {
            fs::copy(&self.path, copy)?;
            File::open(copy)?.sync_all()?;
            self.sync_folders()?;
            self.copy = None;
        }
        // Truncate any incomplete batch left by a power cut.
        file.set_len(self.end)?;
        let written = file.write_all_at(&batch, self.end).and_then(|()| file.sync_data());
        let written = written.and_then(|()| if self.end == 0 { self.sync_folders() } else { Ok(()) });
        // Roll back a failed write, so that a message reported as not saved is not sent after a restart.
        written.inspect_err(|_| drop(file.set_len(self.end)))?;
        self.end += batch.len() as u64;
        records.iter().for_each(|record| self.index.add(record));
        Ok(())
    }

    /// Atomically rewrites the log without its withdrawn messages, if it has any. The withdrawals themselves remain.
    pub(super) fn delete_withdrawn(&mut self) -> io::Result<()> {
        // A damaged log must be backed up first, which the next append does.
        if self.is_damaged() || !self.index.is_due() {
            return Ok(());
        }
        let bytes = fs::read(&self.path)?;
        let (mut rest, mut rewritten, mut deleted) = (&*bytes, Vec::new(), Vec::new());
        while let Some((mut batch, after)) = whole_batch(rest) {
            let mut body = Vec::new();
            while let Some((record, more)) = part(batch) {
                if Record::decode(record).is_ok_and(|record| self.index.covers(&record)) {
                    deleted.push(record);
                } else {
                    body.extend(framed(record));
                }
                batch = more;
            }
            rewritten.extend(batch_of(&body));
            rest = after;
        }
        if (bytes.len() - rest.len()) as u64 != self.end {
            return Err(ErrorKind::InvalidData.into());
        }
        self.blank_in_copies(&deleted)?;
        let temporary = self.path.with_extension("new");
        let file = open_private(&temporary)?;
        file.set_len(0)?;
        let written = file.write_all_at(&rewritten, 0).and_then(|()| file.sync_all());
        written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        fs::rename(&temporary, &self.path)?;
        self.end = rewritten.len() as u64;
        self.sync_folders()?;
        self.index.mark_deleted();
        Ok(())
    }

    /// Overwrites these records with zeros in the copies of damaged logs, which cannot be parsed.
    fn blank_in_copies(&self, records: &[&[u8]]) -> io::Result<()> {
        for entry in fs::read_dir(self.path.with_file_name(""))? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(DAMAGED) {
                let (bytes, file) = (fs::read(entry.path())?, open_private(&entry.path())?);
                for record in records {
                    if let Some(at) = bytes.windows(record.len()).position(|found| found == *record) {
                        file.write_all_at(&vec![0; record.len()], at as u64)?;
                    }
                }
                file.sync_data()?;
            }
        }
        Ok(())
    }

    fn sync_folders(&self) -> io::Result<()> {
        self.path.ancestors().skip(1).take(2).try_for_each(|folder| File::open(folder)?.sync_all())
    }
}

fn checksum(body: &[u8]) -> Vec<u8> {
    sha256("conversation log", &[body]).into_iter().take(CHECKSUM).collect()
}

fn batch_of(body: &[u8]) -> Vec<u8> {
    framed(&[&checksum(body)[..], body].concat())
}

fn framed(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes()[..], bytes].concat()
}

fn part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

fn whole_batch(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (batch, rest) = part(bytes)?;
    let (sum, body) = batch.split_at_checked(CHECKSUM)?;
    (sum == checksum(body)).then_some((body, rest))
}
