//! Key management for the database key (master key) and its protection: a plain key file, a systemd credential, a
//! passphrase or a PKCS#11 token (docs/guides/administration/database-key.md). `status` shows which is in use.
//!
//! Rotation stores the next key alongside the current one, under the same protection, before re-encrypting the
//! database. After any interruption one of the two keys works, and [`unlock`] finds out which. Changing the protection
//! first reseals the current key with an atomic rename and then rotates it, so only one secret is ever needed.

mod password;
mod sealed;
#[cfg(test)]
mod tests;
#[cfg_attr(not(feature = "pkcs11"), path = "no_token.rs")]
mod token;

use std::{fs, io::ErrorKind, os::unix::fs::MetadataExt, path::Path};

use crypto::Secret;
use gateway_model::settings::DATABASE;
use host::{
    datadir::DataDir,
    entropy::system_rng,
    exit::{Exit, ExitError},
};
use zeroize::Zeroizing;

use self::sealed::Sealed;
pub use self::{
    password::Password,
    sealed::{SealMethod, Token},
};
use crate::cipher::Key;

const FILE: &str = "database.key";
/// The encrypted key file. It takes precedence over all other key sources.
const SEALED: &str = "database.key.sealed";
const NEXT: &str = "database.key.next";
/// Marker file showing that the last start used a systemd credential as the key. Commands run from a shell cannot see
/// the credential.
const BY_CREDENTIAL: &str = "database.key.credential";
/// Marker file that exists from the start of a key change until the journal records it.
const CHANGING: &str = "database.key.changing";

/// The [`ExitError`] code for a wrong passphrase or PIN, which the user may retry.
pub const WRONG_SECRET: &str = "wrong_secret";

/// An unlocked database key and a description of its protection.
#[derive(Debug)]
pub struct DatabaseKey {
    pub key: Key,
    /// How the key is protected, as shown by `status`.
    pub protection: &'static str,
}

/// How the database key is stored.
#[derive(Debug)]
pub enum Protection {
    /// In a plaintext file next to the database.
    File,
    /// In an encrypted file next to the database.
    Sealed(SealMethod, Password),
}

/// Where the database key was found.
enum KeySource {
    Kept(Protection),
    /// The systemd credential is the database key itself.
    Credential(Password),
}

fn config_error(message: impl Into<String>) -> ExitError {
    ExitError::new(Exit::Configuration, message)
}

/// Loads the database key without a user-supplied secret, or creates one for a new data directory.
///
/// # Errors
/// If the key is missing, unreadable or needs a secret.
pub fn obtain(data_dir: &DataDir) -> Result<DatabaseKey, ExitError> {
    unlock(data_dir, None)
}

/// Loads or creates the database key, using the given passphrase, PIN or credential, or else the service's systemd
/// credential.
///
/// # Errors
/// If the key or its secret is missing or wrong.
pub fn unlock(data_dir: &DataDir, given: Option<&Password>) -> Result<DatabaseKey, ExitError> {
    Ok(find(data_dir, given)?.0)
}

/// Whether the data directory's key is protected by a secret instead of stored in plaintext.
#[must_use]
pub fn takes_secret(folder: &Path) -> bool {
    [SEALED, BY_CREDENTIAL].iter().any(|name| folder.join(name).exists())
}

/// Returns the kind of secret that the user must supply, or `None` if none is needed or a systemd credential provides
/// it.
///
/// # Errors
/// A [`ExitError`] if the sealed key cannot be read.
pub fn required_secret(folder: &Path) -> Result<Option<SealMethod>, ExitError> {
    let Some(Sealed { guard, .. }) = Sealed::in_folder(folder)? else { return Ok(None) };
    Ok(Password::of_service(&guard)?.is_none().then_some(guard))
}

/// Checks a secret against the sealed database key. This is safe while the gateway is running.
///
/// # Errors
/// A [`ExitError`], with the code [`WRONG_SECRET`] if the secret is wrong.
pub fn check(folder: &Path, password: &Password) -> Result<(), ExitError> {
    Sealed::in_folder(folder)?.map_or(Ok(()), |sealed| sealed.open(password).map(drop))
}

fn find(data_dir: &DataDir, given: Option<&Password>) -> Result<(DatabaseKey, KeySource), ExitError> {
    let has = |name| data_dir.path().join(name).exists();
    if let Some(text) = data_dir.read(SEALED)? {
        return unseal(data_dir, &Sealed::read(&text)?, given);
    }
    let given = given.filter(|_| has(BY_CREDENTIAL)).cloned();
    // Fall back to the key file if the service's credential is not yet, or no longer, the database key.
    let is_another = |credential: &Password| {
        let opens = || opens_database(data_dir, &parse(credential.expose().as_bytes())?);
        has(FILE) && has(DATABASE) && matches!(opens(), Ok(false))
    };
    if let Some(credential) =
        Password::of_service(&SealMethod::Credential)?.or(given).filter(|it| !is_another(it))
    {
        let key = parse(credential.expose().as_bytes())?;
        // A failure to write the marker must not prevent patient monitoring.
        data_dir.write(BY_CREDENTIAL, b"").ok();
        let protection = if has(FILE) {
            "systemd credential; but a database.key file is also next to the database: keep it elsewhere"
        } else {
            "systemd credential"
        };
        return Ok((DatabaseKey { key, protection }, KeySource::Credential(credential)));
    }
    let key = match data_dir.read(FILE)?.map(Zeroizing::new) {
        Some(text) => resolve_rotation(data_dir, &Protection::File, parse(&text)?)?,
        None if has(DATABASE) => {
            return Err(config_error(format!(
                "{} holds a database but no {FILE} or {SEALED}; put that file back, or supply the key as the systemd credential {}. If the key is lost, move the directory away and restore the backup: gateway restore DIR",
                data_dir.path().display(),
                SealMethod::Credential.credential()
            )));
        }
        None => {
            let key = Secret::generate(&mut system_rng());
            Protection::File.save(data_dir, FILE, &key)?;
            key
        }
    };
    remove(data_dir, BY_CREDENTIAL).ok();
    Ok((DatabaseKey { key, protection: Protection::File.describe(false) }, KeySource::Kept(Protection::File)))
}

fn unseal(
    data_dir: &DataDir,
    sealed: &Sealed,
    given: Option<&Password>,
) -> Result<(DatabaseKey, KeySource), ExitError> {
    let password = match given {
        Some(given) => given.clone(),
        None => Password::of_service(&sealed.guard)?.ok_or_else(|| sealed.guard.missing())?,
    };
    let present = sealed.open(&password)?;
    // Remove a plaintext key left by a protection change that was interrupted after writing the sealed key.
    let plain = data_dir.read(FILE)?.map(Zeroizing::new);
    if plain.is_some_and(|text| parse(&text).is_ok_and(|key| key == present)) {
        remove(data_dir, FILE)?;
    }
    remove(data_dir, &format!("{FILE}.new")).ok();
    remove(data_dir, BY_CREDENTIAL).ok();
    let protection = Protection::Sealed(sealed.guard.clone(), password);
    let key = resolve_rotation(data_dir, &protection, present.duplicate())?;
    let words = protection.describe(sealed.is_inherited && key == present);
    Ok((DatabaseKey { key, protection: words }, KeySource::Kept(protection)))
}

/// Re-encrypts the database with a new key. `choose` is called once the current key is unlocked, and may select a
/// different protection.
///
/// This blocks while the database is rewritten, and is safe to interrupt. The caller must journal the change and then
/// call [`mark_journalled`].
///
/// # Errors
/// A [`ExitError`] if there is no database yet, if a secret is missing or wrong, or if the disk fails or has no room for it.
pub fn rotate(
    data_dir: &DataDir,
    given: Option<&Password>,
    choose: impl FnOnce() -> Result<Option<Protection>, ExitError>,
) -> Result<DatabaseKey, ExitError> {
    let (database, has) = (data_dir.path().join(DATABASE), |name| data_dir.path().join(name).exists());
    if has(BY_CREDENTIAL)
        && !has(SEALED)
        && given.is_none()
        && Password::of_service(&SealMethod::Credential)?.is_none()
    {
        return Err(ExitError::new(Exit::Usage, SealMethod::Credential.missing().to_string()));
    }
    if !database.exists() {
        return Err(config_error(format!("there is no database in {}", data_dir.path().display())));
    }
    check_free_space(data_dir)?;
    let (DatabaseKey { key: present, .. }, found) = find(data_dir, given)?;
    if !opens_database(data_dir, &present)? {
        return Err(config_error("this key does not open the database; supply or restore the correct key"));
    }
    let (protection, is_other) = match (choose()?, found) {
        (Some(chosen), _) => (chosen, true),
        // The systemd credential was the database key itself. Use it to encrypt the new key, so that the service needs
        // no new credential.
        (None, KeySource::Credential(credential)) => {
            (Protection::Sealed(SealMethod::Credential, credential), true)
        }
        (None, KeySource::Kept(protection)) => (protection, false),
    };
    // Seal the key first, so that a PKCS#11 token failure occurs before anything changes.
    let inherited = is_other.then(|| protection.seal(&present, true)).transpose()?;
    let was_unjournalled = has_unjournalled_change(data_dir);
    data_dir.write(CHANGING, b"")?;
    if let Some(inherited) = inherited {
        data_dir.write(protection.file(), &inherited)?;
        remove(data_dir, if protection.file() == FILE { SEALED } else { FILE })?;
        remove(data_dir, BY_CREDENTIAL)?;
    }
    let next = Secret::generate(&mut system_rng());
    protection.save(data_dir, NEXT, &next)?;
    let outcome = crate::rekey(&database, &present, &next);
    // Test which key opens the database: SQLCipher reports success even if it could not write a page.
    if resolve_rotation(data_dir, &protection, present)? == next {
        return Ok(DatabaseKey { key: next, protection: protection.describe(false) });
    }
    let why =
        outcome.err().map_or_else(|| "there was not enough disk space".into(), |error| error.to_string());
    let mut message = format!("the database keeps its old key: {why}");
    if is_other {
        message +=
            ". The new key protection is active; to retry the key rotation, run: gateway rotate-database-key";
    } else if !was_unjournalled {
        mark_journalled(data_dir);
    }
    Err(ExitError::new(Exit::Failed, message))
}

/// Whether a key change was started but not yet recorded in the journal.
#[must_use]
pub fn has_unjournalled_change(data_dir: &DataDir) -> bool {
    data_dir.path().join(CHANGING).exists()
}

/// Marks the key change as recorded in the journal.
pub fn mark_journalled(data_dir: &DataDir) {
    // If the marker cannot be removed, the change is merely journalled twice.
    remove(data_dir, CHANGING).ok();
}

/// Checks that free space is at least the database's size, because rotation retains the old pages until all new ones
/// are written.
fn check_free_space(data_dir: &DataDir) -> Result<(), ExitError> {
    let folder = data_dir.path();
    // Count allocated blocks instead of file length, because the database may be sparse.
    let size = |name: String| fs::metadata(folder.join(name)).map_or(0, |file| file.blocks() * 512);
    let needed = size(DATABASE.into()) + size(format!("{DATABASE}-wal"));
    // If the free space is unknown, attempt the rotation anyway.
    let free =
        rustix::fs::statvfs(folder).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    if free >= needed {
        return Ok(());
    }
    let message = format!(
        "the database keeps its old key: rotation needs {} kB of free space, and {} has {} kB",
        needed.div_ceil(1_000),
        folder.display(),
        free / 1_000
    );
    Err(ExitError::new(Exit::Failed, message))
}

fn opens_database(data_dir: &DataDir, key: &Key) -> Result<bool, ExitError> {
    crate::key_opens(&data_dir.path().join(DATABASE), key).map_err(|error| config_error(error.to_string()))
}

/// After a complete or interrupted rotation, retains the key that opens the database and deletes the other.
fn resolve_rotation(data_dir: &DataDir, protection: &Protection, present: Key) -> Result<Key, ExitError> {
    let Some(text) = data_dir.read(NEXT)?.map(Zeroizing::new) else { return Ok(present) };
    // Try the current key first, because opening with it rolls back an interrupted rotation.
    let kept = if opens_database(data_dir, &present)? {
        present
    } else {
        let (next, file) = (protection.open(&text)?, protection.file());
        if !opens_database(data_dir, &next)? {
            return Err(config_error(format!(
                "neither {file} nor {NEXT} opens the database; restore the key that belongs to it"
            )));
        }
        data_dir.write(file, &text)?;
        next
    };
    remove(data_dir, NEXT)?;
    Ok(kept)
}

/// Deletes a file durably, so that later steps can rely on the deletion after a power cut.
fn remove(data_dir: &DataDir, name: &str) -> Result<(), ExitError> {
    match fs::remove_file(data_dir.path().join(name))
        .and_then(|()| fs::File::open(data_dir.path())?.sync_all())
    {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(config_error(format!("cannot remove {name}: {error}")))
        }
        _ => Ok(()),
    }
}

impl Protection {
    const fn file(&self) -> &'static str {
        match self {
            Self::File => FILE,
            Self::Sealed(..) => SEALED,
        }
    }

    /// Describes the protection for `status`. `is_inherited` means that the key has not been rotated since the
    /// protection changed.
    const fn describe(&self, is_inherited: bool) -> &'static str {
        macro_rules! called {
            ($name:literal) => {
                if is_inherited {
                    concat!(
                        $name,
                        "; but the key has not been rotated yet: stop the gateway, then gateway rotate-database-key"
                    )
                } else {
                    $name
                }
            };
        }
        match self {
            Self::File => "key file beside the database (does not protect a stolen data folder)",
            Self::Sealed(SealMethod::Passphrase, _) => called!("passphrase"),
            Self::Sealed(SealMethod::Credential, _) => called!("systemd credential"),
            Self::Sealed(SealMethod::Pkcs11(_), _) => called!("PKCS#11 token"),
        }
    }

    fn seal(&self, key: &Key, is_inherited: bool) -> Result<Zeroizing<Vec<u8>>, ExitError> {
        Ok(Zeroizing::new(match self {
            Self::File => hex::encode(key.expose()).into_bytes(),
            Self::Sealed(guard, password) => Sealed::new(guard, password, key, is_inherited)?.text(),
        }))
    }

    fn save(&self, data_dir: &DataDir, name: &str, key: &Key) -> Result<(), ExitError> {
        Ok(data_dir.write(name, &self.seal(key, false)?)?)
    }

    fn open(&self, text: &[u8]) -> Result<Key, ExitError> {
        match self {
            Self::File => parse(text),
            Self::Sealed(_, password) => Sealed::read(text)?.open(password),
        }
    }
}

fn parse(text: &[u8]) -> Result<Key, ExitError> {
    let mut bytes = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text.trim_ascii(), &mut *bytes)
        .map_err(|_| config_error("the database key is not 64 hexadecimal digits"))?;
    Ok(Secret::new(*bytes))
}
