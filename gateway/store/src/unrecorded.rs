//! What was done and is not on the disk, in a small file that a gateway leaves to its next start: how many alerts and receipts, and
//! whose keys are revoked. It is overwritten in place, which needs no room.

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
/// Bytes of the file, whatever it says: room for a hundred revoked keys.
const SIZE: usize = 4_096;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Left {
    /// For people.
    pub unrecorded: Unrecorded,
    /// Whose revocations are not on the disk.
    pub revoked: Vec<KeyId>,
    /// Those of them that are lost.
    pub lost: Vec<KeyId>,
}

impl Left {
    fn encode(&self) -> Vec<u8> {
        let Self { unrecorded: Unrecorded { alerts, receipts, events }, revoked, lost } = self;
        let mut text = format!("{alerts} {receipts} {events}");
        revoked.iter().for_each(|key| text += &format!(" {key}"));
        text += " lost";
        lost.iter().for_each(|key| text += &format!(" {key}"));
        // An id that is cut off is none.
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

/// The file of a gateway that runs.
#[derive(Debug, Clone)]
pub struct Note(Arc<File>);

impl Note {
    /// What the last run left, and the file for this one.
    ///
    /// # Errors
    /// If it can be neither read nor made.
    pub fn open(data_dir: &DataDir) -> anyhow::Result<(Left, Self)> {
        let found = data_dir.read(FILE)?;
        if found.as_ref().is_none_or(|found| found.len() != SIZE) {
            data_dir.write(FILE, &Left::default().encode())?;
        }
        let file = File::options().write(true).open(data_dir.path().join(FILE))?;
        Ok((found.and_then(|found| Left::decode(&found)).unwrap_or_default(), Self(Arc::new(file))))
    }

    /// Blocks on the disk.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write(&self, left: &Left) -> io::Result<()> {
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
    fn what_a_gateway_left_unrecorded_is_read_at_the_next_start() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(&folder.path().join("gateway")).unwrap();
        let (before, note) = Note::open(&data_dir).unwrap();
        assert_eq!(before, Left::default());
        for count in [3, 250, 0] {
            let revoked: Vec<KeyId> = (0..count).map(|n| KeyId::from_bytes([n; 16])).collect();
            let left = Left {
                unrecorded: Unrecorded { alerts: 1, receipts: 20, events: 3 },
                revoked,
                lost: Vec::new(),
            };
            note.write(&left).unwrap();
            let found = Note::open(&data_dir).unwrap().0;
            assert_eq!(
                (found.unrecorded, found.revoked.len()),
                (left.unrecorded, usize::from(count).min(110))
            );
            assert!(left.revoked.starts_with(&found.revoked));
        }
    }

    #[test]
    fn a_file_tells_which_are_lost_and_an_older_one_has_none() {
        let [broken, lost] = [1, 2].map(|n| KeyId::from_bytes([n; 16]));
        let left = Left { revoked: vec![broken, lost], lost: vec![lost], ..Left::default() };
        assert_eq!(Left::decode(&left.encode()).as_ref(), Some(&left));
        let older = format!("0 0 0 {broken} {lost}  \n");
        assert_eq!(Left::decode(older.as_bytes()), Some(Left { lost: Vec::new(), ..left }));
    }

    #[test]
    fn a_file_that_makes_no_sense_says_nothing() {
        for bytes in [&b""[..], b"1", b"1 2", b"a b c", b"\xff 1 2", b"-1 0 0"] {
            assert_eq!(Left::decode(bytes), None);
        }
    }
}
