//! Loads the monitors' key file, and reloads it when it changes.

use std::{fs::File, io::ErrorKind, os::unix::fs::MetadataExt, path::Path, time::SystemTime};

use anyhow::ensure;
use hospital::{
    Bed, Key,
    keyfile::{self, Entry, Keys},
};
use host::{entropy::system_rng, file};
use protocol::time::UnixMillis;
use zeroize::Zeroizing;

use super::Config;

/// A file's inode, size and modification time, used to detect changes.
type Stamp = Option<(u64, u64, SystemTime)>;

pub(super) struct KeyFile<'a> {
    path: &'a Path,
    keys: Keys,
    stamp: Stamp,
}

fn stamp(path: &Path) -> Stamp {
    let file = path.metadata().ok()?;
    Some((file.ino(), file.len(), file.modified().ok()?))
}

fn read(path: &Path) -> anyhow::Result<Keys> {
    match file::read_text(path, keyfile::MAX_FILE).map(Zeroizing::new) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Keys::new()),
        Ok(text) if text.trim().is_empty() => Ok(Keys::new()),
        text => Ok(keyfile::parse(&text?)?),
    }
}

impl<'a> KeyFile<'a> {
    /// Loads the key file and generates any missing keys. Also returns how many were generated.
    pub(super) fn open(config: &'a Config, now: UnixMillis) -> anyhow::Result<(Self, usize)> {
        let path = &config.keys;
        // Lock the directory so that concurrent simulators do not overwrite each other's keys.
        let folder = File::open(std::path::absolute(path)?.with_file_name(""))?;
        folder.lock().ok();
        let mut file = Self { path, stamp: stamp(path), keys: read(path)? };
        let known = file.keys.len();
        for patient in &config.patients {
            let new = || Entry::new(Key::random(&mut system_rng()), now);
            file.keys.entry(patient.bed.device.clone()).or_insert_with(new);
        }
        let made = file.keys.len() - known;
        if made > 0 {
            let text = keyfile::write(&file.keys);
            ensure!(
                text.len() <= keyfile::MAX_FILE,
                "the file has no room for more keys; choose another with --keys"
            );
            file::write_private(path, text.as_bytes())?;
            file.stamp = stamp(path);
        }
        Ok((file, made))
    }

    /// Reloads the key file if it has changed. A device that was removed from the file keeps its last key.
    pub(super) fn refresh(&mut self) -> anyhow::Result<bool> {
        let stamp = stamp(self.path);
        if std::mem::replace(&mut self.stamp, stamp) == stamp {
            return Ok(false);
        }
        self.keys.extend(read(self.path)?);
        Ok(true)
    }

    /// Returns the key of a bed's monitor, or `None` if it is revoked.
    pub(super) fn of(&self, bed: &Bed) -> Option<&Key> {
        self.keys.get(&bed.device).filter(|entry| entry.is_active).map(|entry| &entry.key)
    }
}
