//! Error constructors, one for each exit status. They set no error code; [`crate::errors`] has those that do.

use std::{fmt::Display, path::Path};

use host::exit::{Exit, ExitError};

pub fn failed(message: impl Display) -> ExitError {
    ExitError::new(Exit::Failed, message.to_string())
}

pub fn partial(message: impl Display) -> ExitError {
    ExitError::new(Exit::InPart, message.to_string())
}

pub fn usage(message: impl Display) -> ExitError {
    ExitError::new(Exit::Usage, message.to_string())
}

pub fn unavailable(message: impl Display) -> ExitError {
    ExitError::new(Exit::Unavailable, message.to_string())
}

pub fn configuration(message: impl Display) -> ExitError {
    ExitError::new(Exit::Configuration, message.to_string())
}

/// An error about a file: `PATH: cause`.
pub fn in_file(exit: Exit, path: &Path, cause: impl Display) -> ExitError {
    ExitError::new(exit, format!("{}: {cause}", path.display()))
}

/// A new message with the exit status of `cause`. The error code is not carried over.
pub fn reworded(cause: &ExitError, message: String) -> ExitError {
    ExitError::new(ExitError::exit_of(cause), message)
}
