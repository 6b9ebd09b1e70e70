//! The key of the encrypted database, and what protects it: a file beside the database, a systemd credential, a passphrase or a
//! PKCS#11 token (docs/database-key.md). `status` says which it is.
//!
//! A rotation writes the next key beside the present one, under the same protection, before the database changes, so that whatever it
//! is interrupted by, one of the two fits; [`unlock`] finds out which. A change of the protection seals the present key anew, which
//! one rename does, and then rotates it. So there is never more than one secret to ask for.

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
    exit::{Exit, Stop},
};
use zeroize::Zeroizing;

use self::sealed::Sealed;
pub use self::{
    password::Password,
    sealed::{Guard, Token},
};
use crate::cipher::Key;

const FILE: &str = "database.key";
/// Where it is there, it counts.
const SEALED: &str = "database.key.sealed";
const NEXT: &str = "database.key.next";
/// Lies in the folder of a gateway whose key was the credential itself at its last start: a shell does not see that there is one.
const BY_CREDENTIAL: &str = "database.key.credential";
/// Lies there from the first step of a change until the journal has it.
const CHANGING: &str = "database.key.changing";

/// The code of a [`Stop`] that another passphrase or PIN may mend.
pub const WRONG_SECRET: &str = "wrong_secret";

/// A database key and what protects it, in words for `status`.
#[derive(Debug)]
pub struct DatabaseKey {
    pub key: Key,
    /// What protects it.
    pub protection: &'static str,
}

/// How a key is kept.
#[derive(Debug)]
pub enum Protection {
    /// In the clear, beside the database.
    File,
    /// Beside it, and sealed.
    Sealed(Guard, Password),
}

/// What a key was found under.
enum Found {
    Kept(Protection),
    /// The credential is the key itself.
    Credential(Password),
}

fn wrong(message: impl Into<String>) -> Stop {
    Stop::new(Exit::Configuration, message)
}

/// Finds the key where nobody has a secret to give, or makes one for a new data folder.
///
/// # Errors
/// A [`Stop`] that says what to do.
pub fn obtain(data_dir: &DataDir) -> Result<DatabaseKey, Stop> {
    unlock(data_dir, None)
}

/// The same with the passphrase, PIN or credential that somebody gave; without one, the service's credential is tried.
///
/// # Errors
/// A [`Stop`] that says what to do.
pub fn unlock(data_dir: &DataDir, given: Option<&Password>) -> Result<DatabaseKey, Stop> {
    Ok(find(data_dir, given)?.0)
}

/// Whether the key of this folder is anything but a file in the clear.
#[must_use]
pub fn takes_secret(folder: &Path) -> bool {
    [SEALED, BY_CREDENTIAL].iter().any(|name| folder.join(name).exists())
}

/// Whose secret somebody must give to open this folder: none if it needs none, or a credential has it.
///
/// # Errors
/// A [`Stop`] if the sealed key cannot be read.
pub fn wanted(folder: &Path) -> Result<Option<Guard>, Stop> {
    let Some(Sealed { guard, .. }) = Sealed::in_folder(folder)? else { return Ok(None) };
    Ok(Password::of_service(&guard)?.is_none().then_some(guard))
}

/// Whether a secret opens the key of this folder, which a gateway may be using.
///
/// # Errors
/// A [`Stop`], coded [`WRONG_SECRET`] if it is another one.
pub fn check(folder: &Path, password: &Password) -> Result<(), Stop> {
    Sealed::in_folder(folder)?.map_or(Ok(()), |sealed| sealed.open(password).map(drop))
}

fn find(data_dir: &DataDir, given: Option<&Password>) -> Result<(DatabaseKey, Found), Stop> {
    let has = |name| data_dir.path().join(name).exists();
    if let Some(text) = data_dir.read(SEALED)? {
        return unseal(data_dir, &Sealed::read(&text)?, given);
    }
    let given = given.filter(|_| has(BY_CREDENTIAL)).cloned();
    // A service may have its credential before or after the time in which that is the key.
    let is_another = |credential: &Password| {
        let opens = || fits(data_dir, &parse(credential.expose().as_bytes())?);
        has(FILE) && has(DATABASE) && matches!(opens(), Ok(false))
    };
    if let Some(credential) = Password::of_service(&Guard::Credential)?.or(given).filter(|it| !is_another(it))
    {
        let key = parse(credential.expose().as_bytes())?;
        // A disk that takes no note of it is no reason to watch over nobody.
        data_dir.write(BY_CREDENTIAL, b"").ok();
        let protection = if has(FILE) {
            "systemd credential; but a database.key lies beside the database too: keep it elsewhere"
        } else {
            "systemd credential"
        };
        return Ok((DatabaseKey { key, protection }, Found::Credential(credential)));
    }
    let key = match data_dir.read(FILE)?.map(Zeroizing::new) {
        Some(text) => settle(data_dir, &Protection::File, parse(&text)?)?,
        None if has(DATABASE) => {
            return Err(wrong(format!(
                "{} holds a database but no {FILE} or {SEALED}; put that file back, or give the key as systemd credential {}. If it is lost, move the folder away and take the backup: gateway restore DIR",
                data_dir.path().display(),
                Guard::Credential.credential()
            )));
        }
        None => {
            let key = Secret::generate(&mut system_rng());
            Protection::File.keep(data_dir, FILE, &key)?;
            key
        }
    };
    remove(data_dir, BY_CREDENTIAL).ok();
    Ok((DatabaseKey { key, protection: Protection::File.words(false) }, Found::Kept(Protection::File)))
}

fn unseal(
    data_dir: &DataDir,
    sealed: &Sealed,
    given: Option<&Password>,
) -> Result<(DatabaseKey, Found), Stop> {
    let password = match given {
        Some(given) => given.clone(),
        None => Password::of_service(&sealed.guard)?.ok_or_else(|| sealed.guard.missing())?,
    };
    let present = sealed.open(&password)?;
    // What a change has left that was cut off between writing the one file and removing the other.
    let plain = data_dir.read(FILE)?.map(Zeroizing::new);
    if plain.is_some_and(|text| parse(&text).is_ok_and(|key| key == present)) {
        remove(data_dir, FILE)?;
    }
    remove(data_dir, &format!("{FILE}.new")).ok();
    remove(data_dir, BY_CREDENTIAL).ok();
    let protection = Protection::Sealed(sealed.guard.clone(), password);
    let key = settle(data_dir, &protection, present.duplicate())?;
    let words = protection.words(sealed.is_inherited && key == present);
    Ok((DatabaseKey { key, protection: words }, Found::Kept(protection)))
}

/// Encrypts the database anew under a fresh key and puts that key in the place of the old one: under another protection if `choose`
/// gives one, which is asked when the present one has opened. Nothing is lost if it is interrupted. Blocks for as long as rewriting
/// the database takes. Whoever has put it into the journal says so with [`is_told`].
///
/// # Errors
/// A [`Stop`] if there is no database yet, if a secret is missing or wrong, or if the disk fails or has no room for it.
pub fn rotate(
    data_dir: &DataDir,
    given: Option<&Password>,
    choose: impl FnOnce() -> Result<Option<Protection>, Stop>,
) -> Result<DatabaseKey, Stop> {
    let (database, has) = (data_dir.path().join(DATABASE), |name| data_dir.path().join(name).exists());
    if has(BY_CREDENTIAL)
        && !has(SEALED)
        && given.is_none()
        && Password::of_service(&Guard::Credential)?.is_none()
    {
        return Err(Stop::new(Exit::Usage, Guard::Credential.missing().to_string()));
    }
    if !database.exists() {
        return Err(wrong(format!("there is no database in {}", data_dir.path().display())));
    }
    check_room(data_dir)?;
    let (DatabaseKey { key: present, .. }, found) = find(data_dir, given)?;
    if !fits(data_dir, &present)? {
        return Err(wrong("this key does not open the database; give or restore the one that belongs to it"));
    }
    let (protection, is_other) = match (choose()?, found) {
        (Some(chosen), _) => (chosen, true),
        // From now on it seals the key, so the service goes on with the credential that it has.
        (None, Found::Credential(credential)) => (Protection::Sealed(Guard::Credential, credential), true),
        (None, Found::Kept(protection)) => (protection, false),
    };
    // What a token refuses, it refuses before anything is changed.
    let inherited = is_other.then(|| protection.seal(&present, true)).transpose()?;
    let was_untold = is_untold(data_dir);
    data_dir.write(CHANGING, b"")?;
    if let Some(inherited) = inherited {
        data_dir.write(protection.file(), &inherited)?;
        remove(data_dir, if protection.file() == FILE { SEALED } else { FILE })?;
        remove(data_dir, BY_CREDENTIAL)?;
    }
    let next = Secret::generate(&mut system_rng());
    protection.keep(data_dir, NEXT, &next)?;
    let outcome = crate::rekey(&database, &present, &next);
    // Which key fits is asked of the database: SQLCipher says that all went well also where it could not write a page.
    if settle(data_dir, &protection, present)? == next {
        return Ok(DatabaseKey { key: next, protection: protection.words(false) });
    }
    let why =
        outcome.err().map_or_else(|| "there was no room for all of it".into(), |error| error.to_string());
    let mut said = format!("the database keeps its old key: {why}");
    if is_other {
        said += ". The new protection is in force; for a new key: gateway rotate-database-key";
    } else if !was_untold {
        is_told(data_dir);
    }
    Err(Stop::new(Exit::Failed, said))
}

/// Whether a change of the key was begun of which the journal does not know.
#[must_use]
pub fn is_untold(data_dir: &DataDir) -> bool {
    data_dir.path().join(CHANGING).exists()
}

/// The journal has it.
pub fn is_told(data_dir: &DataDir) {
    // At worst it is told twice.
    remove(data_dir, CHANGING).ok();
}

/// A rotation needs the room of the database once more: the old pages are kept until all new ones are written.
fn check_room(data_dir: &DataDir) -> Result<(), Stop> {
    let folder = data_dir.path();
    // Where pages were given back, a file is longer than what it takes.
    let size = |name: String| fs::metadata(folder.join(name)).map_or(0, |file| file.blocks() * 512);
    let needed = size(DATABASE.into()) + size(format!("{DATABASE}-wal"));
    // Where it cannot be told, it is tried.
    let free =
        rustix::fs::statvfs(folder).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    if free >= needed {
        return Ok(());
    }
    let message = format!(
        "the database keeps its old key: a new one takes {} kB of free space, and {} has {} kB",
        needed.div_ceil(1_000),
        folder.display(),
        free / 1_000
    );
    Err(Stop::new(Exit::Failed, message))
}

fn fits(data_dir: &DataDir, key: &Key) -> Result<bool, Stop> {
    crate::fits(&data_dir.path().join(DATABASE), key).map_err(|error| wrong(error.to_string()))
}

/// Which of two keys fits after a rotation, finished or not; it alone is kept.
fn settle(data_dir: &DataDir, protection: &Protection, present: Key) -> Result<Key, Stop> {
    let Some(text) = data_dir.read(NEXT)?.map(Zeroizing::new) else { return Ok(present) };
    // The present key first: it takes back a rotation that was cut off in the middle.
    let kept = if fits(data_dir, &present)? {
        present
    } else {
        let (next, file) = (protection.open(&text)?, protection.file());
        if !fits(data_dir, &next)? {
            return Err(wrong(format!(
                "neither {file} nor {NEXT} opens the database; restore the key that belongs to it"
            )));
        }
        data_dir.write(file, &text)?;
        next
    };
    remove(data_dir, NEXT)?;
    Ok(kept)
}

/// For good: what comes next may rely on it after a power cut.
fn remove(data_dir: &DataDir, name: &str) -> Result<(), Stop> {
    match fs::remove_file(data_dir.path().join(name))
        .and_then(|()| fs::File::open(data_dir.path())?.sync_all())
    {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(wrong(format!("cannot remove {name}: {error}")))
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

    /// `is_inherited`: the key is the one that it had under the protection before.
    const fn words(&self, is_inherited: bool) -> &'static str {
        macro_rules! called {
            ($name:literal) => {
                if is_inherited {
                    concat!(
                        $name,
                        "; but the key is that of before: stop the gateway, then gateway rotate-database-key"
                    )
                } else {
                    $name
                }
            };
        }
        match self {
            Self::File => "key file beside the database (does not protect a stolen data folder)",
            Self::Sealed(Guard::Passphrase, _) => called!("passphrase"),
            Self::Sealed(Guard::Credential, _) => called!("systemd credential"),
            Self::Sealed(Guard::Pkcs11(_), _) => called!("PKCS#11 token"),
        }
    }

    fn seal(&self, key: &Key, is_inherited: bool) -> Result<Zeroizing<Vec<u8>>, Stop> {
        Ok(Zeroizing::new(match self {
            Self::File => hex::encode(key.expose()).into_bytes(),
            Self::Sealed(guard, password) => Sealed::new(guard, password, key, is_inherited)?.text(),
        }))
    }

    fn keep(&self, data_dir: &DataDir, name: &str, key: &Key) -> Result<(), Stop> {
        Ok(data_dir.write(name, &self.seal(key, false)?)?)
    }

    fn open(&self, text: &[u8]) -> Result<Key, Stop> {
        match self {
            Self::File => parse(text),
            Self::Sealed(_, password) => Sealed::read(text)?.open(password),
        }
    }
}

fn parse(text: &[u8]) -> Result<Key, Stop> {
    let mut bytes = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text.trim_ascii(), &mut *bytes)
        .map_err(|_| wrong("the database key is not 64 hexadecimal digits"))?;
    Ok(Secret::new(*bytes))
}
