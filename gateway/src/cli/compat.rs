//! Deprecated forwarders for programs written against earlier releases.

use host::exit::ExitError;

use super::{Cli, CliCommand, RunArgs};
use crate::config::Config;

impl Cli {
    /// Whether the command line asks for the console.
    #[deprecated(note = "use `Cli::form`")]
    #[must_use]
    pub const fn wants_screen(&self) -> bool {
        match &self.verb {
            Some(command) => matches!(command, CliCommand::Console { .. }),
            None => !self.run.headless,
        }
    }
}

impl RunArgs {
    /// The configuration that these arguments describe.
    ///
    /// # Errors
    /// [`ExitError`] if the data folder or a setting is invalid.
    #[deprecated(note = "use `start()?.config()`")]
    pub fn config(&self) -> Result<Config, ExitError> {
        self.start()?.config()
    }
}
