//! Opens a secret URL in the desktop's browser.

use std::{
    env, fs,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::PathBuf,
    process::{Command, Stdio},
};

use rand_core::Rng;

use crate::entropy::system_rng;

/// An owner-only HTML file that redirects to a URL, and is deleted on drop. It keeps the URL out of the browser's
/// command line, which other users can read.
#[derive(Debug)]
pub struct RedirectFile {
    path: PathBuf,
    is_persistent: bool,
}

impl RedirectFile {
    /// Creates the file in the user's runtime directory, or else in the temporary directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn to(url: &str) -> io::Result<Self> {
        let own = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from).filter(|folder| folder.is_dir());
        let path =
            own.unwrap_or_else(env::temp_dir).join(format!("vitalward-{:x}.html", system_rng().next_u64()));
        let mut file = fs::File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        let (made, url) = (Self { path, is_persistent: false }, url.replace('"', "%22"));
        write!(
            file,
            r#"<!DOCTYPE html><meta http-equiv="refresh" content="0;url={url}"><a href="{url}">Vitalward</a>"#
        )?;
        Ok(made)
    }

    /// Opens the file in the browser, without waiting for it.
    ///
    /// # Errors
    /// Fails if `xdg-open` cannot be started.
    pub fn open(&self) -> io::Result<()> {
        let mut opener = Command::new("xdg-open");
        opener.arg(&self.path).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        opener.spawn().map(drop)
    }

    /// Leaves the file in place, for a program that exits before the browser has read it.
    pub fn persist(mut self) {
        self.is_persistent = true;
    }
}

impl Drop for RedirectFile {
    fn drop(&mut self) {
        if !self.is_persistent {
            fs::remove_file(&self.path).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn redirect_file_is_private_and_deleted_on_drop() {
        let file = RedirectFile::to("http://127.0.0.1:1/secret/").unwrap();
        let path = file.path.clone();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(fs::read_to_string(&path).unwrap().contains("url=http://127.0.0.1:1/secret/"));
        drop(file);
        assert!(!path.exists());
    }
}
