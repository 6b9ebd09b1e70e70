//! A manufacturer's key files: `KEY` (private, mode 0600) signs firmware and manifests, and `KEY.pub` is installed on
//! devices and gateways.
//!
//! Each holds 64 hex digits. The private file has the prefix `secret`, so that the two cannot be confused.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use crypto::{
    Secret,
    identity::{SigningKey, VerifyingKey},
};
use host::{
    exit::{Exit, ExitError},
    file,
};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

use crate::identity::parse_maker;

const SECRET: &str = "secret ";

/// Generates a key pair and writes both files. Returns the public key and its path.
///
/// # Errors
/// [`ExitError`] if one of the files exists, or cannot be written.
pub fn generate(path: &Path, rng: &mut impl CryptoRng) -> Result<(VerifyingKey, PathBuf), ExitError> {
    let public_path = public_path(path);
    if public_path.exists() {
        return Err(exists(&public_path));
    }
    let key = SigningKey::generate(rng);
    let secret = Zeroizing::new(hex::encode(key.to_secret().expose()));
    let line = Zeroizing::new([SECRET, &secret, "\n"].concat());
    create(path, line.as_bytes(), 0o600)?;
    let public = key.verifying_key();
    let digits = format!("{}\n", hex::encode(public.to_bytes()));
    create(&public_path, digits.as_bytes(), 0o644).inspect_err(|_| {
        // Remove the private key file, which would otherwise block a retry.
        fs::remove_file(path).ok();
    })?;
    Ok((public, public_path))
}

/// Reads a private key.
///
/// # Errors
/// [`ExitError`] if the file is missing, accessible to other users, or not a private key.
pub fn read_secret(path: &Path) -> Result<SigningKey, ExitError> {
    let text = Zeroizing::new(read_text(path)?);
    if parse_maker(text.as_bytes()).is_some() {
        let public = path.display().to_string();
        let secret = public.strip_suffix(".pub").unwrap_or("the private key");
        return Err(ExitError::new(Exit::Usage, format!("{public} is the public key; sign with {secret}")));
    }
    let mode = fs::metadata(path)
        .map_err(|error| io_error("check the permissions of", path, &error))?
        .permissions()
        .mode()
        & 0o777;
    if mode & 0o077 != 0 {
        let path = path.display();
        let message = format!("{path} can be read by others (mode {mode:o}); run: chmod go-rwx {path}");
        return Err(ExitError::new(Exit::Configuration, message));
    }
    let digits = text.trim().strip_prefix(SECRET);
    let mut seed = Zeroizing::new([0; 32]);
    digits
        .and_then(|digits| hex::decode_to_slice(digits, &mut *seed).ok())
        .map(|()| SigningKey::from_secret(&Secret::new(*seed)))
        .ok_or_else(|| {
            let message = format!(
                "{} is not a manufacturer's private key; create one with wearable firmware keygen --out KEY",
                path.display()
            );
            ExitError::new(Exit::Usage, message)
        })
}

/// Reads a public key.
///
/// # Errors
/// [`ExitError`] if the file is missing or is not a public key.
pub fn read_public(path: &Path) -> Result<VerifyingKey, ExitError> {
    let text = Zeroizing::new(read_text(path)?);
    if text.starts_with(SECRET) {
        let message = format!("{0} is a private key; use the public key, {0}.pub", path.display());
        return Err(ExitError::new(Exit::Usage, message));
    }
    parse_maker(text.as_bytes()).ok_or_else(|| {
        let message =
            format!("{} is not a public key (64 hex digits); use the manufacturer's KEY.pub", path.display());
        ExitError::new(Exit::Usage, message)
    })
}

/// Parses the content of a public key file.
#[deprecated(note = "use `identity::parse_maker`")]
#[must_use]
pub fn parse_public(text: &[u8]) -> Option<VerifyingKey> {
    parse_maker(text)
}

/// Reads a file of at most `limit` bytes.
///
/// # Errors
/// [`ExitError`] if it cannot be read or is longer.
pub fn read_bounded(path: &Path, limit: usize) -> Result<Vec<u8>, ExitError> {
    file::read(path, limit).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => {
            ExitError::new(Exit::Usage, format!("{} is {error}; is it the right file?", path.display()))
        }
        _ => io_error("read", path, &error),
    })
}

/// Writes a file that must not exist yet.
///
/// # Errors
/// [`ExitError`] if the file exists or cannot be written. A partly written file is removed.
pub fn create(path: &Path, bytes: &[u8], mode: u32) -> Result<(), ExitError> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file = opened.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => exists(path),
        _ => io_error("write", path, &error),
    })?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(|error| {
        // Do not leave a partly written file behind.
        fs::remove_file(path).ok();
        io_error("write", path, &error)
    })
}

fn read_text(path: &Path) -> Result<String, ExitError> {
    let bytes = Zeroizing::new(read_bounded(path, 256)?);
    file::text(&bytes).map_err(|error| io_error("read", path, &error))
}

fn public_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".pub");
    name.into()
}

/// Returns the error for an output file that already exists.
pub(crate) fn exists(path: &Path) -> ExitError {
    let message = format!(
        "{} exists and will not be overwritten; choose another name, or move the file",
        path.display()
    );
    ExitError::new(Exit::Usage, message)
}

fn io_error(what: &str, path: &Path, error: &io::Error) -> ExitError {
    ExitError::new(Exit::Usage, format!("cannot {what} {}: {error}", path.display()))
}
