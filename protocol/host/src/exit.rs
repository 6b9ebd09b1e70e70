//! Exit statuses (exit codes) shared by all programs. The numbers follow sysexits.h where it defines one.

use std::{
    borrow::Cow,
    fmt,
    io::{self, Write},
    process::ExitCode,
};

use thiserror::Error;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{ExitError as Stop, strip_os_error_codes as without_numbers};

/// The exit status of a program or command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded completely.
    Done,
    /// The command failed.
    Failed,
    /// The command succeeded only in part, for example because some receipts are missing.
    InPart,
    /// The command line is wrong (EX_USAGE).
    Usage,
    /// A required service is not running, or a resource is in use (`EX_UNAVAILABLE`).
    Unavailable,
    /// The configuration or data directory is invalid (`EX_CONFIG`).
    Configuration,
}

impl Exit {
    /// Returns the numeric exit status.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::InPart => 3,
            Self::Usage => 64,
            Self::Unavailable => 69,
            Self::Configuration => 78,
        }
    }
}

impl Exit {
    /// Converts a numeric exit status. Unknown numbers map to a general failure.
    #[must_use]
    pub const fn from_code(code: u8) -> Self {
        match code {
            0 => Self::Done,
            3 => Self::InPart,
            64 => Self::Usage,
            69 => Self::Unavailable,
            78 => Self::Configuration,
            _ => Self::Failed,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// An error that carries an exit status. [`ExitError::exit_of`] finds it anywhere in an error chain.
#[derive(Debug, Clone, Error)]
pub struct ExitError {
    exit: Exit,
    message: String,
    code: Option<Cow<'static, str>>,
    summary: Option<Box<str>>,
}

impl fmt::Display for ExitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl ExitError {
    /// Creates an error with an exit status and a message, which should include the remedy.
    #[must_use]
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self { exit, message: message.into(), code: None, summary: None }
    }

    /// Attaches a stable, machine-readable error code.
    #[must_use]
    pub fn coded(self, code: impl Into<Cow<'static, str>>) -> Self {
        Self { code: Some(code.into()), ..self }
    }

    /// Adds an alternative message for users without a terminal, such as those of the web interface.
    #[must_use]
    pub fn with_summary(self, summary: String) -> Self {
        Self { summary: Some(summary.into()), ..self }
    }

    /// Returns the alternative message set by [`Self::with_summary`].
    #[must_use]
    pub fn summary(&self) -> Option<&str> {
        self.summary.as_deref()
    }

    /// Returns the machine-readable error code, if any.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// Returns the first exit status found in an error chain, or a general failure if there is none.
    #[must_use]
    pub fn exit_of(error: &(dyn std::error::Error + 'static)) -> Exit {
        let chain = std::iter::successors(Some(error), |error| error.source());
        chain
            .filter_map(|error| error.downcast_ref::<Self>())
            .map(|stop| stop.exit)
            .next()
            .unwrap_or(Exit::Failed)
    }
}

/// Prints a fatal error with its causes to standard error and returns its exit status.
pub fn failed(program: &str, error: &(dyn std::error::Error + 'static)) -> ExitCode {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let message = chain.map(ToString::to_string).collect::<Vec<_>>().join(": ");
    // If standard error is closed, the exit status still reports the failure.
    writeln!(io::stderr(), "{program}: {}", strip_os_error_codes(&message)).ok();
    ExitError::exit_of(error).into()
}

/// Removes "(os error N)" from a message, because the number adds nothing to the description.
#[must_use]
pub fn strip_os_error_codes(text: &str) -> String {
    let mut parts = text.split(" (os error ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |message, part| message + part.split_once(')').map_or(part, |(_, rest)| rest))
}

/// Checks the result of writing output. A broken pipe counts as success, because the reader chose to stop.
///
/// # Errors
/// An [`ExitError`] for any other write failure, such as a full disk.
pub fn written(output: io::Result<()>) -> Result<(), ExitError> {
    match output {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(ExitError::new(Exit::Failed, format!("the output could not be written: {error}")))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn os_error_numbers_are_stripped() {
        assert_eq!(strip_os_error_codes("Refused (os error 111); full (os error 28)."), "Refused; full.");
        assert_eq!(strip_os_error_codes("No answer."), "No answer.");
    }
}
