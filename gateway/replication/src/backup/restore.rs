//! Makes a gateway out of its backup. All is put together in a folder beside the one that it gets, so that what is cut off leaves nothing
//! that looks like a gateway.

use std::{
    fs,
    fs::{DirBuilder, File},
    io,
    io::{ErrorKind, Read, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use crypto::{Secret, purpose};
use gateway_model::{
    event::rfc3339,
    exit::{configuration, failed, usage},
    journal::JournalEvent,
    settings::DATABASE,
};
use gateway_store::{Store, StoreError, clients::Standing, keyfile, recovery::RecoveryKey};
use host::{datadir::DataDir, exit::Stop};
use protocol::{
    id::{ClientId, DoctorId},
    time::UnixMillis,
};
use rustix::fs::{FlockOperation, fcntl_lock};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::folder::{NEXT, SAMPLES, WHOSE, Whose, private};

/// A backup that somebody has found.
#[derive(Debug)]
pub struct Found {
    /// Where it is.
    pub folder: PathBuf,
    /// Whose gateway it is of.
    pub doctor: DoctorId,
}

/// What came back.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Restored {
    /// Whose gateway it is.
    pub doctor: String,
    /// Where it is now.
    pub data_dir: String,
    /// What was so then came back, RFC 3339.
    pub reaches: Option<String>,
    /// Samples of an earlier version were not in the backup yet: those that were received until then.
    pub lacks_samples_until: Option<String>,
    /// Samples that came back.
    pub samples: u64,
    /// Files of samples that the backup's disk does not give whole any more; their hours are missing.
    pub lost_files: usize,
    /// Whoever may log in. Who of them was revoked after the backup was made, it does not know.
    pub let_in: Vec<LetIn>,
}

/// A client who may log in.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LetIn {
    /// `patient` or `wearable`.
    pub kind: String,
    /// Its id.
    pub id: String,
    /// A wearable's name.
    pub name: Option<String>,
    /// Whose it is.
    pub patient: String,
    /// Since when it is paired, RFC 3339.
    pub paired: String,
    /// When it was here last, RFC 3339.
    pub last_seen: Option<String>,
}

/// The backup is fine then, which whoever has only that must hear.
fn no_room() -> Stop {
    failed(
        "the disk is full on this machine, and nothing was restored; the backup is as it was. Free space, or choose another disk with --data-dir",
    )
}

impl Found {
    /// The backup in this folder, or in one of the folders in it.
    ///
    /// # Errors
    /// A [`Stop`] that says what is there instead.
    pub fn at(place: &Path) -> Result<Self, Stop> {
        let no_backup = |what: &str| {
            let said = format!(
                "{} {what}; plug the backup's disk in, and give the folder that `gateway backup` named",
                place.display()
            );
            usage(said)
        };
        let inside = fs::read_dir(place).map_err(|error| no_backup(&format!("cannot be read: {error}")))?;
        let folders: Vec<PathBuf> =
            inside.filter_map(|entry| Some(entry.ok()?.path())).chain([place.to_owned()]).collect();
        let is_closed = |folder: &&PathBuf| {
            name_of(folder).is_some()
                && fs::read_dir(folder).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        };
        if let Some(closed) = folders.iter().find(is_closed) {
            let said = format!(
                "{} belongs to the user that the lost gateway ran as; restore it as root, then give the new folder to whoever runs the gateway: chown -R",
                closed.display()
            );
            return Err(configuration(said));
        }
        let mut found: Vec<Self> = folders.into_iter().filter_map(Self::in_folder).collect();
        match found.len() {
            0 => Err(no_backup("has no backup")),
            1 => Ok(found.remove(0)),
            _ => {
                let names: Vec<String> =
                    found.iter().map(|found| found.folder.display().to_string()).collect();
                let said = format!("there are several backups; give one of them: {}", names.join(", "));
                Err(usage(said))
            }
        }
    }

    /// The backup that this folder is. Whose it is stands in a file, and where that is damaged, in the folder's name.
    fn in_folder(folder: PathBuf) -> Option<Self> {
        let whose = fs::read(folder.join(WHOSE)).ok();
        let whose =
            whose.and_then(|text| serde_json::from_slice::<Whose>(&text).ok()).map(|whose| whose.doctor);
        let named = || {
            let has_database = [DATABASE, NEXT].iter().any(|name| folder.join(name).is_file());
            name_of(&folder).filter(|_| has_database)
        };
        let doctor = whose.or_else(named)?.parse().ok()?;
        Some(Self { folder, doctor })
    }

    /// Puts a gateway together in `data_dir`, which must not be there. `said` is told how many bytes of all are done.
    ///
    /// # Errors
    /// A [`Stop`]; then nothing is left there.
    pub async fn restore(
        &self,
        key: &RecoveryKey,
        data_dir: &Path,
        now: UnixMillis,
        said: impl Fn(u64, u64),
    ) -> Result<Restored, Stop> {
        let draft = draft_of(data_dir)?;
        let data_dir = &draft.with_extension("");
        refuse_taken(data_dir)?;
        if draft.exists() {
            // Clears an abandoned draft. Opening it fails while another restore uses it.
            drop(DataDir::open(&draft)?);
            fs::remove_dir_all(&draft).map_err(failed)?;
        }
        let restored = async {
            let folder = DataDir::open(&draft)?;
            let own = keyfile::obtain(&folder)?.key;
            let store = self.open(key, &folder, own).await?;
            let lost = self.bring_samples(&store, &draft, said).await?;
            let backup = store.read(|view| view.backup()).await.map_err(failed)?;
            let reaches = backup.and_then(|backup| backup.copied).map(rfc3339);
            let gone = lost.clone();
            let begun = store.write(move |ledger| {
                ledger.is_restored(&gone)?;
                if let Some(mut backup) = ledger.backup()? {
                    // This may be a drill, and the lost gateway not lost: a person says where this one's backup goes.
                    backup.folder = None;
                    ledger.save_backup(&backup)?;
                }
                ledger.begin_life(now)?;
                ledger.note(&JournalEvent::Restored { reaches, second: false }, now)
            });
            begun.await.map_err(failed)?;
            let restored = self.tell(&store, data_dir, lost.len()).await?;
            store.close().await;
            drop(folder);
            fs::rename(&draft, data_dir).map_err(failed)?;
            Ok(restored)
        }
        .await;
        if restored.is_err() {
            fs::remove_dir_all(&draft).ok();
        }
        restored
    }

    /// Opens a copy of the backup's database in a new folder, under another key.
    ///
    /// # Errors
    /// If the backup cannot be opened with this key.
    pub async fn open(
        &self,
        key: &RecoveryKey,
        data_dir: &DataDir,
        own: Secret<purpose::DatabaseKey>,
    ) -> Result<Store, Stop> {
        let folder = data_dir.path();
        let database = folder.join(DATABASE);
        // A disk that was pulled out while the copy was made anew has it under the other name.
        let name =
            [DATABASE, NEXT].into_iter().find(|name| self.folder.join(name).exists()).unwrap_or(DATABASE);
        // A gateway that runs waits meanwhile, and this for what it is just writing. The lock goes with the first look at the database.
        let unreadable = |error: io::Error| match error.kind() {
            ErrorKind::StorageFull => no_room(),
            _ => failed(format!("the backup's {name} cannot be read: {error}")),
        };
        let still = File::open(self.folder.join(name)).map_err(unreadable)?;
        fcntl_lock(&still, FlockOperation::LockShared).ok();
        // What a disk that was pulled out has begun, its journal takes back.
        let journal = format!("{DATABASE}-journal");
        match copy(&self.folder.join(format!("{name}-journal")), &folder.join(journal), |_| ()) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(unreadable(error)),
            _ => {}
        }
        copy(&self.folder.join(name), &database, |_| ()).map_err(unreadable)?;
        let (doctor, copy_key) = (self.doctor.clone(), key.copy_key());
        let opened = tokio::task::spawn_blocking(move || {
            if !gateway_store::fits(&database, &copy_key)? {
                return Err(StoreError::WrongKey);
            }
            gateway_store::rekey(&database, &copy_key, &own)?;
            // SQLCipher says that all went well also where it had no room.
            if gateway_store::fits(&database, &copy_key)? {
                return Err(StoreError::Full);
            }
            Store::open(&database, &own, &doctor)
        });
        opened.await.map_err(failed)?.map_err(|error| match error {
            StoreError::WrongKey => failed(
                "these words do not open this backup; compare them and their order with the paper. If somebody has made a new recovery key, take the newer words",
            ),
            StoreError::Full => no_room(),
            error => failed(error),
        })
    }

    /// Copies the files of samples; gives those that are not whole any more.
    async fn bring_samples(
        &self,
        store: &Store,
        draft: &Path,
        said: impl Fn(u64, u64),
    ) -> Result<Vec<u64>, Stop> {
        let files = store.list(|view| view.copied_files()).await.map_err(failed)?;
        let all = files.iter().map(|file| file.bytes).sum();
        let (to, mut done, mut lost) = (draft.join(SAMPLES), 0, Vec::new());
        DirBuilder::new().mode(0o700).create(&to).map_err(failed)?;
        for file in files {
            let name = file.file.to_string();
            let so_far = |bytes| said(done + bytes, all);
            let copied = copy(&self.folder.join(SAMPLES).join(&name), &to.join(&name), so_far);
            match copied {
                Ok(hash) if hash == file.hash => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => return Err(no_room()),
                _ => {
                    fs::remove_file(to.join(&name)).ok();
                    lost.push(file.file);
                }
            }
            done += file.bytes;
        }
        Ok(lost)
    }

    /// What is in a store that was made out of this backup.
    ///
    /// # Errors
    /// If the restored database cannot be read.
    pub async fn tell(&self, store: &Store, data_dir: &Path, lost_files: usize) -> Result<Restored, Stop> {
        let read = store.list(|view| Ok((view.backup()?, view.samples()?, view.clients()?)));
        let (backup, samples, clients) = read.await.map_err(failed)?;
        let active = clients.into_iter().filter(|client| client.standing == Standing::Active);
        let let_in = active.map(|client| LetIn {
            kind: client.id.kind().to_string(),
            id: client.id.to_string(),
            name: client
                .name
                .map(|name| name.to_string())
                .filter(|_| matches!(client.id, ClientId::Wearable(_))),
            patient: client.patient.to_string(),
            paired: rfc3339(client.paired_at),
            last_seen: client.last_seen.map(rfc3339),
        });
        Ok(Restored {
            doctor: self.doctor.to_string(),
            data_dir: data_dir.display().to_string(),
            reaches: backup.as_ref().and_then(|backup| backup.copied).map(rfc3339),
            lacks_samples_until: backup.and_then(|backup| backup.lacks_until).map(rfc3339),
            samples,
            lost_files,
            let_in: let_in.collect(),
        })
    }
}

/// Whose backup a folder is by its name.
fn name_of(folder: &Path) -> Option<String> {
    folder.file_name()?.to_str()?.strip_prefix("vitalward-").map(str::to_owned)
}

/// The folder in which a gateway is put together that shall be in `data_dir`.
///
/// # Errors
/// If no working directory can be prepared.
pub fn draft_of(data_dir: &Path) -> Result<PathBuf, Stop> {
    // With a slash at its end, it would lie in the folder whose place it takes.
    let whole = std::path::absolute(data_dir).map_err(failed)?;
    let mut draft = whole.components().as_path().as_os_str().to_owned();
    draft.push(".restoring");
    Ok(draft.into())
}

/// Refuses a folder that something is in.
///
/// # Errors
/// If the directory is in use.
pub fn refuse_taken(data_dir: &Path) -> Result<(), Stop> {
    if fs::read_dir(data_dir).is_ok_and(|mut files| files.next().is_some()) {
        let said = format!(
            "there is something in {0} already. If a gateway was started there by mistake, end it (gateway stop) and move that away: mv {0} {0}.mistake. Or choose another folder with --data-dir",
            data_dir.display()
        );
        return Err(configuration(said));
    }
    Ok(())
}

/// Copies a file onto the disk; gives its SHA-256.
fn copy(from: &Path, to: &Path, done: impl Fn(u64)) -> io::Result<[u8; 32]> {
    let (mut from, mut to) = (File::open(from)?, private(to)?);
    let (mut hash, mut buffer, mut bytes) = (Sha256::new(), vec![0; 1 << 20], 0);
    loop {
        let count = from.read(&mut buffer)?;
        let part = buffer.get(..count).unwrap_or_default();
        if part.is_empty() {
            to.sync_all()?;
            return Ok(hash.finalize().into());
        }
        hash.update(part);
        to.write_all(part)?;
        bytes += count as u64;
        done(bytes);
    }
}
