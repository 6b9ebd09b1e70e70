//! Reads the passphrase, PIN or credential that unlocks a sealed database key.

use std::{
    fmt,
    fs::File,
    io,
    io::Read,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use host::{exit::ExitError, file};
use zeroize::Zeroizing;

use super::{SealMethod, config_error};

/// Maximum size of a secret file in bytes.
const MAX_SECRET_BYTES: usize = 4_096;

/// A passphrase, PIN or credential, with surrounding whitespace removed.
#[derive(Clone)]
pub struct Password {
    text: Zeroizing<String>,
    /// Whether the secret was entered interactively.
    pub is_typed: bool,
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl Password {
    /// Wraps a secret that was entered interactively.
    #[must_use]
    pub fn typed(text: &str) -> Self {
        Self { text: Zeroizing::new(text.trim().into()), is_typed: true }
    }

    /// Reads a secret from a pipe or file.
    ///
    /// # Errors
    /// If reading fails, or the input is empty, too long or not one line of text.
    pub fn read(input: impl Read) -> io::Result<Self> {
        // Preallocate, so that reallocation cannot leave a copy of the secret in memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(2 * MAX_SECRET_BYTES));
        input.take(MAX_SECRET_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        let text = Zeroizing::new(file::text(&bytes)?);
        if text.trim().is_empty() || text.trim().contains('\n') || bytes.len() > MAX_SECRET_BYTES {
            return Err(io::Error::other(format!(
                "the passphrase, PIN or credential must be one line of at most {MAX_SECRET_BYTES} bytes"
            )));
        }
        Ok(Self { is_typed: false, ..Self::typed(&text) })
    }

    /// Reads a secret from a file.
    ///
    /// # Errors
    /// If the file is unreadable, invalid or accessible to all users.
    pub fn of_file(path: &Path) -> Result<Self, ExitError> {
        let failed = |error| config_error(format!("cannot read the secret in {}: {error}", path.display()));
        let file = File::open(path).map_err(failed)?;
        if file.metadata().is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o007 != 0) {
            return Err(config_error(format!(
                "{0} holds a secret but can be read by other users; run: chmod o-rwx {0}",
                path.display()
            )));
        }
        Self::read(file).map_err(failed)
    }

    /// Reads the systemd credential for this kind of protection, if the process has one.
    ///
    /// # Errors
    /// A [`ExitError`] if it cannot be read.
    pub fn of_service(guard: &SealMethod) -> Result<Option<Self>, ExitError> {
        let folder = std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from);
        let Some(path) = folder.map(|folder| folder.join(guard.credential())).filter(|path| path.exists())
        else {
            return Ok(None);
        };
        let read = File::open(&path).and_then(Self::read);
        read.map(Some)
            .map_err(|error| config_error(format!("cannot read the credential {}: {error}", path.display())))
    }

    /// Returns the secret text, for key derivation, a PKCS#11 token or the pipe to the gateway. Never log it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.text
    }
}
