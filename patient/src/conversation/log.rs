//! The records of a conversation in a file that only grows. A batch is its length, a checksum and its records, each behind its own length:
//! it counts whole or not at all.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use crypto::sha256;
use protocol::consult::Record;

use super::files::open_private;

const CHECKSUM: usize = 8;

pub(super) struct Log {
    path: PathBuf,
    /// Where the last whole batch ends.
    end: u64,
    /// Where a copy goes before anything is cut off, if what follows `end` is more than a torn batch.
    copy: Option<PathBuf>,
}

impl Log {
    /// Gives all records of the log in a folder to `take`. It writes nothing: a disk that is full can still be read.
    pub(super) fn open(folder: &Path, mut take: impl FnMut(Record)) -> io::Result<Self> {
        let path = folder.join("log");
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let mut rest = &*bytes;
        while let Some((mut batch, after)) = whole_batch(rest) {
            while let Some((record, more)) = part(batch) {
                let unknown = |_| io::Error::other("a newer version of this program has written it");
                take(Record::decode(record).map_err(unknown)?);
                batch = more;
            }
            rest = after;
        }
        // A power cut tears only the last one.
        let is_damaged = (1..rest.len()).any(|at| rest.get(at..).and_then(whole_batch).is_some());
        let copy = is_damaged.then(|| folder.join(format!("log-damaged-{}", hex::encode(checksum(&bytes)))));
        Ok(Self { path, end: (bytes.len() - rest.len()) as u64, copy })
    }

    pub(super) const fn is_damaged(&self) -> bool {
        self.copy.is_some()
    }

    /// Once this returns they survive a power cut.
    pub(super) fn append(&mut self, records: &[Record]) -> io::Result<()> {
        let body: Vec<u8> = records.iter().flat_map(|record| framed(&record.encode())).collect();
        let batch = framed(&[&checksum(&body)[..], &body].concat());
        let file = open_private(&self.path)?;
        if let Some(copy) = &self.copy {
            fs::copy(&self.path, copy)?;
            File::open(copy)?.sync_all()?;
            self.sync_folders()?;
            self.copy = None;
        }
        // What a power cut has torn goes now.
        file.set_len(self.end)?;
        let written = file.write_all_at(&batch, self.end).and_then(|()| file.sync_data());
        let written = written.and_then(|()| if self.end == 0 { self.sync_folders() } else { Ok(()) });
        // Somebody who is told that it was not kept must not see it sent after the next start.
        written.inspect_err(|_| drop(file.set_len(self.end)))?;
        self.end += batch.len() as u64;
        Ok(())
    }

    fn sync_folders(&self) -> io::Result<()> {
        self.path.ancestors().skip(1).take(2).try_for_each(|folder| File::open(folder)?.sync_all())
    }
}

fn checksum(body: &[u8]) -> Vec<u8> {
    sha256("conversation log", &[body]).into_iter().take(CHECKSUM).collect()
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
