//! The passphrase, PIN or credential that opens a sealed database key, and where it is read.

use std::{
    fmt,
    fs::File,
    io,
    io::Read,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use host::{exit::Stop, file};
use zeroize::Zeroizing;

use super::{Guard, wrong};

/// Bytes of a file with one.
const LONGEST: usize = 4_096;

/// A secret in words. Blanks around it do not count.
#[derive(Clone)]
pub struct Password {
    text: Zeroizing<String>,
    /// Whether a person is there who has just typed it.
    pub is_typed: bool,
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl Password {
    /// What a person has typed.
    #[must_use]
    pub fn typed(text: &str) -> Self {
        Self { text: Zeroizing::new(text.trim().into()), is_typed: true }
    }

    /// All that comes from a pipe.
    ///
    /// # Errors
    /// The system's; or it is empty, too long or no text.
    pub fn read(input: impl Read) -> io::Result<Self> {
        // Never moved while it grows.
        let mut bytes = Zeroizing::new(Vec::with_capacity(2 * LONGEST));
        input.take(LONGEST as u64 + 1).read_to_end(&mut bytes)?;
        let text = Zeroizing::new(file::text(&bytes)?);
        if text.trim().is_empty() || text.trim().contains('\n') || bytes.len() > LONGEST {
            return Err(io::Error::other(format!("it must be one line of at most {LONGEST} bytes")));
        }
        Ok(Self { is_typed: false, ..Self::typed(&text) })
    }

    /// That of a file which not everybody may read.
    ///
    /// # Errors
    /// A [`Stop`] that says what to do.
    pub fn of_file(path: &Path) -> Result<Self, Stop> {
        let failed = |error| wrong(format!("cannot read the secret in {}: {error}", path.display()));
        let file = File::open(path).map_err(failed)?;
        if file.metadata().is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o007 != 0) {
            return Err(wrong(format!("{0} can be read by others; run: chmod o-rwx {0}", path.display())));
        }
        Self::read(file).map_err(failed)
    }

    /// The systemd credential for this guard, if this program was given one.
    ///
    /// # Errors
    /// A [`Stop`] if it cannot be read.
    pub fn of_service(guard: &Guard) -> Result<Option<Self>, Stop> {
        let folder = std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from);
        let Some(path) = folder.map(|folder| folder.join(guard.credential())).filter(|path| path.exists())
        else {
            return Ok(None);
        };
        let read = File::open(&path).and_then(Self::read);
        read.map(Some)
            .map_err(|error| wrong(format!("cannot read the credential {}: {error}", path.display())))
    }

    /// The words themselves: for a key, a token or the pipe to the gateway, never for a log.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.text
    }
}
