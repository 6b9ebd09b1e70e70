//! A file of fixed size that holds one compressed, encrypted value. It is overwritten in place, so it can be written on a full disk.
//!
//! It has two copies, written one after the other, so that a power cut damages at most one. Each is a 4-byte big-endian length, a
//! nonce and the ciphertext, padded with zeros.

use std::{
    fs::File,
    io,
    io::{Seek, SeekFrom, Write},
    os::unix::fs::OpenOptionsExt,
};

use crypto::AeadKey;
use host::{datadir::DataDir, entropy::random_bytes};

const FILE: &str = "pending";
/// Size in bytes of each of the file's two copies.
const COPY: usize = 256 << 10;
const NONCE: usize = 12;

#[derive(Debug)]
pub struct Reserved {
    file: File,
    key: AeadKey,
    /// Length of the part of each copy that may contain non-zero bytes.
    used: usize,
}

impl Reserved {
    /// Opens or creates the file, and returns the value that it holds.
    ///
    /// # Errors
    /// If its files cannot be read, created or written.
    pub fn open(data_dir: &DataDir, key: AeadKey) -> anyhow::Result<(Option<Vec<u8>>, Self)> {
        // Only log failures: monitoring must start even if the reserved file is unusable.
        let log = |error: &dyn std::fmt::Display| tracing::error!(%error, "the reserved space for pending alarms is not usable");
        let found = data_dir.read(FILE).inspect_err(|error| log(error)).ok().flatten().unwrap_or_default();
        if found.len() != 2 * COPY {
            data_dir.write(FILE, &vec![0; 2 * COPY]).inspect_err(|error| log(error)).ok();
        }
        let value = found.chunks(COPY).find_map(|copy| {
            let (length, rest) = copy.split_first_chunk()?;
            let (nonce, rest) = rest.split_at_checked(NONCE)?;
            let sealed = rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
            zstd::decode_all(&*key.open(nonce, &[], sealed).ok()?).ok()
        });
        let used = if found.iter().any(|byte| *byte != 0) { COPY } else { 0 };
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(data_dir.path().join(FILE))?;
        Ok((value, Self { file, key, used }))
    }

    /// Replaces the value. Returns false, and changes nothing, if it does not fit. Blocks on the disk.
    ///
    /// # Errors
    /// If the file cannot be accessed.
    pub fn write(&mut self, value: &[u8]) -> io::Result<bool> {
        let nonce = random_bytes::<NONCE>();
        let sealed = self.key.seal(&nonce, &[], &zstd::encode_all(value, 0)?);
        let sealed = sealed.map_err(|_| io::Error::other("encryption failed"))?;
        let length = u32::try_from(sealed.len()).unwrap_or(u32::MAX).to_be_bytes();
        let copy = [&length[..], &nonce, &sealed].concat();
        if copy.len() > COPY { Ok(false) } else { self.overwrite(copy).map(|()| true) }
    }

    /// Erases the value. Blocks on the disk.
    ///
    /// # Errors
    /// If the file cannot be accessed.
    pub fn clear(&mut self) -> io::Result<()> {
        if self.is_clear() { Ok(()) } else { self.overwrite(Vec::new()) }
    }

    pub const fn is_clear(&self) -> bool {
        self.used == 0
    }

    fn overwrite(&mut self, mut copy: Vec<u8>) -> io::Result<()> {
        let length = copy.len();
        self.used = self.used.max(length);
        copy.resize(self.used, 0);
        for start in [0, COPY as u64] {
            self.file.seek(SeekFrom::Start(start))?;
            self.file.write_all(&copy)?;
            self.file.sync_data()?;
        }
        self.used = length;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crypto::{Secret, purpose::StorageKey};

    use super::*;

    #[test]
    fn value_survives_damage_to_one_copy_and_is_fully_erased() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(&folder.path().join("gateway")).unwrap();
        let open =
            |key| Reserved::open(&data_dir, AeadKey::new(&Secret::<StorageKey>::new([key; 32]))).unwrap();
        for damaged in [0, 20, COPY + 20] {
            assert!(open(1).1.write(b"P001").unwrap());
            let mut bytes = data_dir.read(FILE).unwrap().unwrap();
            bytes[damaged] ^= 0xff;
            data_dir.write(FILE, &bytes).unwrap();
            assert_eq!((open(1).0, open(2).0), (Some(b"P001".to_vec()), None));
        }
        open(1).1.clear().unwrap();
        assert!(data_dir.read(FILE).unwrap() == Some(vec![0; 2 * COPY]));
    }
}
