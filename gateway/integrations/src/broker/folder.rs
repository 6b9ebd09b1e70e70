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
pub(super) enum FileAccess {
    Anybody,
    Owner,
    Broker,
}

/// A broker directory, locked against concurrent commands.
#[derive(Debug)]
pub(super) struct BrokerDir {
    /// The absolute path, because mosquitto resolves relative paths against its working directory.
    pub(super) path: PathBuf,
    /// The name of the user that the broker runs as, if that user has one.
    pub(super) user: Option<String>,
    uid: u32,
    _lock: File,
}

/// Runs `id`, which also finds users that are not in /etc/passwd.
fn id(arguments: &[&str]) -> Option<String> {
    let output = Command::new("id").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(str::from_utf8(&output.stdout).ok()?.trim().to_owned())
}

fn ignore_missing<T>(done: io::Result<T>) -> io::Result<Option<T>> {
    match done {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        done => done.map(Some),
    }
}

impl BrokerDir {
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
        self.write(".gitignore", "# Secrets, and paths of this machine.\n*\n", FileAccess::Anybody)?;
        for (name, reader) in
            [("certs", FileAccess::Anybody), ("devices", FileAccess::Owner), ("data", FileAccess::Broker)]
        {
            let path = self.path.join(name);
            fs::create_dir_all(&path).and_then(|()| self.set_access(&path, reader, 0o755)).context(name)?;
        }
        // Fix the database's owner: the broker may have run as another user before the directory was moved.
        ignore_missing(lchown(self.path.join("data/mosquitto.db"), Some(self.uid), None))?;
        Ok(())
    }

    pub(super) fn read(&self, name: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
        ignore_missing(file::read_text(&self.path.join(name), MAX_FILE).map(Zeroizing::new))
            .with_context(|| format!("cannot read {name}"))
    }

    pub(super) fn write(&self, name: &str, text: &str, reader: FileAccess) -> anyhow::Result<()> {
        let (path, failed) = (self.path.join(name), || format!("cannot write {name}"));
        if self.read(name)?.is_none_or(|kept| *kept != text) {
            file::write_private(&path, text.as_bytes()).with_context(failed)?;
        }
        self.set_access(&path, reader, 0o644).with_context(failed)
    }

    pub(super) fn remove(&self, name: &str) -> anyhow::Result<()> {
        ignore_missing(fs::remove_file(self.path.join(name)))
            .with_context(|| format!("cannot delete {name}"))?;
        Ok(())
    }

    /// Sets a path's mode and owner for `reader`. `open` is the mode to use if it is public.
    fn set_access(&self, path: &Path, reader: FileAccess, open: u32) -> io::Result<()> {
        let mode = if reader == FileAccess::Anybody { open } else { open & 0o700 };
        fs::set_permissions(path, Permissions::from_mode(mode))?;
        lchown(path, (reader == FileAccess::Broker).then_some(self.uid), None)
    }
}
