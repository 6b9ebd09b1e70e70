//! The broker's files and their permissions. When started as root, mosquitto switches user before reading its key.

use std::{
    fs,
    fs::{File, Permissions},
    io,
    io::ErrorKind,
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use host::file;
use zeroize::Zeroizing;

/// Maximum file size in bytes, enough for a `broker.json` with about 100 000 devices.
const MAX_FILE: usize = 32 << 20;

/// The users allowed to read a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    Anybody,
    Owner,
    Broker,
}

/// A broker directory, locked against concurrent commands.
#[derive(Debug)]
pub(super) struct Folder {
    /// The absolute path, because mosquitto resolves relative paths against its working directory.
    pub(super) path: PathBuf,
    /// The name of the user that the broker runs as, if that user has one.
    pub(super) user: Option<String>,
    uid: u32,
    _lock: File,
}

/// Runs `id`, which also finds users that are not in /etc/passwd.
fn id(arguments: &[&str]) -> Option<String> {
    let said = Command::new("id").args(arguments).output().ok().filter(|said| said.status.success())?;
    Some(str::from_utf8(&said.stdout).ok()?.trim().to_owned())
}

fn if_there<T>(done: io::Result<T>) -> io::Result<Option<T>> {
    match done {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        done => done.map(Some),
    }
}

impl Folder {
    pub(super) fn open(path: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(path).context("cannot create the directory")?;
        let path = path.canonicalize()?;
        let is_a_line = path.to_str().is_some_and(|path| !path.contains(char::is_control));
        ensure!(is_a_line, "mosquitto cannot read a path with these characters; choose another directory");
        let (lock, own) = (File::open(&path)?, rustix::process::geteuid().as_raw());
        ensure!(
            lock.metadata()?.uid() == own,
            "the directory belongs to another user; run this command as that user"
        );
        lock.lock()?;
        let lets_pass = |folder: &Path| folder.metadata().is_ok_and(|folder| folder.mode() & 1 == 1);
        let can_hand_over = own == 0 && path.ancestors().all(lets_pass);
        let service = can_hand_over.then(|| id(&["-u", "mosquitto"])?.parse::<u32>().ok()).flatten();
        let user = if service.is_some() { Some("mosquitto".into()) } else { id(&["-un"]) };
        Ok(Self { path, user, uid: service.unwrap_or(own), _lock: lock })
    }

    /// Creates the subdirectories with their permissions, and a `.gitignore` that excludes the secrets.
    pub(super) fn prepare(&self) -> anyhow::Result<()> {
        self.write(".gitignore", "# Secrets, and paths of this machine.\n*\n", Reader::Anybody)?;
        for (name, reader) in
            [("certs", Reader::Anybody), ("devices", Reader::Owner), ("data", Reader::Broker)]
        {
            let path = self.path.join(name);
            fs::create_dir_all(&path).and_then(|()| self.give(&path, reader, 0o755)).context(name)?;
        }
        // Fix the database's owner: the broker may have run as another user before the directory was moved.
        if_there(lchown(self.path.join("data/mosquitto.db"), Some(self.uid), None))?;
        Ok(())
    }

    pub(super) fn read(&self, name: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
        if_there(file::read_text(&self.path.join(name), MAX_FILE).map(Zeroizing::new))
            .with_context(|| format!("cannot read {name}"))
    }

    pub(super) fn write(&self, name: &str, text: &str, reader: Reader) -> anyhow::Result<()> {
        let (path, failed) = (self.path.join(name), || format!("cannot write {name}"));
        if self.read(name)?.is_none_or(|kept| *kept != text) {
            file::write_private(&path, text.as_bytes()).with_context(failed)?;
        }
        self.give(&path, reader, 0o644).with_context(failed)
    }

    pub(super) fn remove(&self, name: &str) -> anyhow::Result<()> {
        if_there(fs::remove_file(self.path.join(name))).with_context(|| format!("cannot delete {name}"))?;
        Ok(())
    }

    /// Sets a path's mode and owner for `reader`. `open` is the mode to use if it is public.
    fn give(&self, path: &Path, reader: Reader, open: u32) -> io::Result<()> {
        let mode = if reader == Reader::Anybody { open } else { open & 0o700 };
        fs::set_permissions(path, Permissions::from_mode(mode))?;
        lchown(path, (reader == Reader::Broker).then_some(self.uid), None)
    }
}
