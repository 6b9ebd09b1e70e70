//! A small file that carries failed writes over to the next start: counts of unsaved alerts and receipts, and revoked
//! keys. It is overwritten in place, so it works on a full disk.

pub mod reserved;

use std::{
    fs::File,
    io,
    io::{Seek, Write},
    sync::Arc,
};

use gateway_model::storage::Unrecorded;
use host::datadir::DataDir;
use protocol::id::KeyId;

const FILE: &str = "unrecorded";
/// Fixed file size in bytes, enough for a hundred revoked keys.
const SIZE: usize = 4_096;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnsavedWrites {
    /// Counts of unsaved records, for reporting to staff.
    pub unrecorded: Unrecorded,
    /// Keys whose revocation is not yet stored in the database.
    pub revoked: Vec<KeyId>,
    /// The revoked keys whose devices were reported lost.
    pub lost: Vec<KeyId>,
}

impl UnsavedWrites {
    fn encode(&self) -> Vec<u8> {
        let Self { unrecorded: Unrecorded { alerts, receipts, events }, revoked, lost } = self;
        let mut text = format!("{alerts} {receipts} {events}");
        revoked.iter().for_each(|key| text += &format!(" {key}"));
        text += " lost";
        lost.iter().for_each(|key| text += &format!(" {key}"));
        // If the list overflows the file, the truncated key id fails to parse and is ignored.
        let mut bytes = text.into_bytes();
        bytes.resize(SIZE - 1, b' ');
        bytes.push(b'\n');
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut words = std::str::from_utf8(bytes).ok()?.split_whitespace();
        let mut count = || words.next()?.parse().ok();
        let unrecorded = Unrecorded { alerts: count()?, receipts: count()?, events: count()? };
        let mut keys = || words.by_ref().map_while(|key| key.parse().ok()).collect();
        Some(Self { unrecorded, revoked: keys(), lost: keys() })
    }
}

/// The open file in which a running gateway records its failed writes.
#[derive(Debug, Clone)]
pub struct UnsavedWritesFile(Arc<File>);

impl UnsavedWritesFile {
    /// Opens the file and returns the failed writes left by the previous run.
    ///
    /// # Errors
    /// If the file cannot be read or created.
    pub fn open(data_dir: &DataDir) -> anyhow::Result<(UnsavedWrites, Self)> {
        let found = data_dir.read(FILE)?;
        if found.as_ref().is_none_or(|found| found.len() != SIZE) {
            data_dir.write(FILE, &UnsavedWrites::default().encode())?;
        }
        let file = File::options().write(true).open(data_dir.path().join(FILE))?;
        Ok((found.and_then(|found| UnsavedWrites::decode(&found)).unwrap_or_default(), Self(Arc::new(file))))
    }

    /// Overwrites the file, and blocks until it is synced.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write(&self, left: &UnsavedWrites) -> io::Result<()> {
        let mut file = &*self.0;
        file.rewind()?;
        file.write_all(&left.encode())?;
        file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_writes_are_read_at_next_start() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(&folder.path().join("gateway")).unwrap();
        let (before, note) = UnsavedWritesFile::open(&data_dir).unwrap();
        assert_eq!(before, UnsavedWrites::default());
        for count in [3, 250, 0] {
            let revoked: Vec<KeyId> = (0..count).map(|n| KeyId::from_bytes([n; 16])).collect();
            let left = UnsavedWrites {
                unrecorded: Unrecorded { alerts: 1, receipts: 20, events: 3 },
                revoked,
                lost: Vec::new(),
            };
            note.write(&left).unwrap();
            let found = UnsavedWritesFile::open(&data_dir).unwrap().0;
            assert_eq!(
                (found.unrecorded, found.revoked.len()),
                (left.unrecorded, usize::from(count).min(110))
            );
            assert!(left.revoked.starts_with(&found.revoked));
        }
    }

    #[test]
    fn lost_keys_round_trip_and_are_absent_in_older_format() {
        let [broken, lost] = [1, 2].map(|n| KeyId::from_bytes([n; 16]));
        let left =
            UnsavedWrites { revoked: vec![broken, lost], lost: vec![lost], ..UnsavedWrites::default() };
        assert_eq!(UnsavedWrites::decode(&left.encode()).as_ref(), Some(&left));
        let older = format!("0 0 0 {broken} {lost}  \n");
        assert_eq!(UnsavedWrites::decode(older.as_bytes()), Some(UnsavedWrites { lost: Vec::new(), ..left }));
    }

    #[test]
    fn malformed_file_is_ignored() {
        for bytes in [&b""[..], b"1", b"1 2", b"a b c", b"\xff 1 2", b"-1 0 0"] {
            assert_eq!(UnsavedWrites::decode(bytes), None);
        }
    }
}
