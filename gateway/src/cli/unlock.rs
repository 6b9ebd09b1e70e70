//! Gets the secret that opens the database key from whoever starts a gateway, or changes that key.

use std::{
    io::{self, IsTerminal},
    path::Path,
};

use gateway_model::exit;
use gateway_store::keyfile::{self, Password, WRONG_SECRET};
use host::exit::Stop;

use super::{login::unseen, notice};
use crate::config::Config;

/// How often a person may type it.
const TRIES: usize = 3;

/// For a gateway in this process. One in the background is handed it on its standard input.
///
/// # Errors
/// A [`Stop`]: the file cannot be read, or what was typed does not open the key.
pub fn secret_of_start(config: &Config, is_background: bool) -> Result<Option<Password>, Stop> {
    if is_background {
        return Ok(Password::read(io::stdin()).ok());
    }
    given(&config.data_dir, config.secret_file.as_deref())
}

/// That of the file which was named; else, if the folder needs one, what is typed at the terminal until it opens. `None` leaves it to
/// [`keyfile::unlock`] to find a credential, or to say what is missing.
pub(super) fn given(folder: &Path, file: Option<&Path>) -> Result<Option<Password>, Stop> {
    // A file that was named at an earlier start may be gone with the need for it.
    if let Some(file) = file.filter(|_| keyfile::takes_secret(folder)) {
        return Password::of_file(file).map(Some);
    }
    let Some(guard) = keyfile::wanted(folder)? else { return Ok(None) };
    guard.is_usable()?;
    let Some(question) = guard.question().filter(|_| io::stdin().is_terminal()) else { return Ok(None) };
    let mut left = TRIES;
    loop {
        let password = Password::typed(&unseen(&question)?);
        left -= 1;
        match keyfile::check(folder, &password) {
            Err(stop) if stop.code() == Some(WRONG_SECRET) && left > 0 => notice("That is not it."),
            checked => return checked.map(|()| Some(password)),
        }
    }
}

/// The same where a gateway that runs is about to make room for the one that needs it: it must be known to open.
pub(super) fn proven(config: &Config) -> Result<Option<Password>, Stop> {
    let folder = &config.data_dir;
    let given = given(folder, config.secret_file.as_deref())?;
    match &given {
        Some(password) if !password.is_typed => keyfile::check(folder, password)?,
        Some(_) => {}
        None => keyfile::wanted(folder)?.map_or(Ok(()), |guard| Err(guard.missing()))?,
    }
    Ok(given)
}

/// Refuses to make a service that could never open its database.
pub(super) fn check_for_service(config: &Config) -> Result<(), Stop> {
    if config.secret_file.is_some() {
        return proven(config).map(drop);
    }
    let said = "a service cannot ask for the secret of its database; name a file with it: gateway install --secret-file FILE";
    keyfile::wanted(&config.data_dir)?.map_or(Ok(()), |_| Err(exit::configuration(said)))
}
