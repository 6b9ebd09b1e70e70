//! Obtains the secret that unlocks the database key, when starting a gateway or rotating that key.

use std::{
    io::{self, IsTerminal},
    path::Path,
};

use gateway_model::exit;
use gateway_store::keyfile::{self, Password, WRONG_SECRET};
use host::exit::ExitError;

use super::{login::prompt_hidden, notice};
use crate::config::Config;

/// Number of attempts allowed at the secret prompt.
const MAX_ATTEMPTS: usize = 3;

/// Obtains the database secret for a gateway in this process. A background gateway reads it from standard input.
///
/// # Errors
/// An [`ExitError`] if the secret file is unreadable or the entered secret is wrong.
pub fn startup_secret(config: &Config, is_background: bool) -> Result<Option<Password>, ExitError> {
    if is_background {
        return Ok(Password::read(io::stdin()).ok());
    }
    obtain_secret(&config.data_dir, config.secret_file.as_deref())
}

/// Reads the database secret from `file`, or prompts for it if one is required. With `None`, [`keyfile::unlock`] looks
/// for a systemd credential or reports what is missing.
pub(super) fn obtain_secret(folder: &Path, file: Option<&Path>) -> Result<Option<Password>, ExitError> {
    // Ignore a remembered secret file if the key no longer needs a secret: the file may have been deleted.
    if let Some(file) = file.filter(|_| keyfile::takes_secret(folder)) {
        return Password::of_file(file).map(Some);
    }
    let Some(guard) = keyfile::required_secret(folder)? else { return Ok(None) };
    guard.is_usable()?;
    let Some(question) = guard.question().filter(|_| io::stdin().is_terminal()) else { return Ok(None) };
    let mut left = MAX_ATTEMPTS;
    loop {
        let password = Password::typed(&prompt_hidden(&question)?);
        left -= 1;
        match keyfile::check(folder, &password) {
            Err(stop) if stop.code() == Some(WRONG_SECRET) && left > 0 => {
                notice("Wrong passphrase or PIN; try again.");
            }
            checked => return checked.map(|()| Some(password)),
        }
    }
}

/// Obtains the database secret and verifies it, so that a running gateway is not stopped for a restart that would fail.
pub(super) fn verified_secret(config: &Config) -> Result<Option<Password>, ExitError> {
    let folder = &config.data_dir;
    let given = obtain_secret(folder, config.secret_file.as_deref())?;
    match &given {
        Some(password) if !password.is_typed => keyfile::check(folder, password)?,
        Some(_) => {}
        None => keyfile::required_secret(folder)?.map_or(Ok(()), |guard| Err(guard.missing()))?,
    }
    Ok(given)
}

/// Refuses to install a service that could not unlock its database.
pub(super) fn check_for_service(config: &Config) -> Result<(), ExitError> {
    if config.secret_file.is_some() {
        return verified_secret(config).map(drop);
    }
    let message = "a service cannot ask for the secret of its database; specify a file that contains the secret: gateway install --secret-file FILE";
    keyfile::required_secret(&config.data_dir)?.map_or(Ok(()), |_| Err(exit::configuration(message)))
}
