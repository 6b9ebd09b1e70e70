//! Exit codes, the same for all programs (the numbers are those of sysexits.h where it has one).

use std::{
    borrow::Cow,
    fmt,
    io::{self, Write},
    process::ExitCode,
};

use thiserror::Error;

/// How a program or a verb ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// All of it was done.
    Done,
    /// It failed.
    Failed,
    /// A part was done, for instance receipts are missing.
    InPart,
    /// The command line is wrong (EX_USAGE).
    Usage,
    /// What is needed does not run or is taken (EX_UNAVAILABLE).
    Unavailable,
    /// The configuration or data folder is wrong (EX_CONFIG).
    Configuration,
}

impl Exit {
    /// The number.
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
    /// The exit of a number; an unknown one is a failure.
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

/// An error that knows its exit code. Put it anywhere in a chain of errors; [`Stop::exit_of`] finds it.
#[derive(Debug, Clone, Error)]
pub struct Stop {
    exit: Exit,
    message: String,
    code: Option<Cow<'static, str>>,
    summary: Option<Box<str>>,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Stop {
    /// Ends with `exit` and says `message`, which tells what to do next.
    #[must_use]
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self { exit, message: message.into(), code: None, summary: None }
    }

    /// Names the cause for programs, in a word that never changes.
    #[must_use]
    pub fn coded(self, code: impl Into<Cow<'static, str>>) -> Self {
        Self { code: Some(code.into()), ..self }
    }

    /// Adds a version of the message for readers who have no terminal.
    #[must_use]
    pub fn with_summary(self, summary: String) -> Self {
        Self { summary: Some(summary.into()), ..self }
    }

    /// The text of [`Self::with_summary`].
    #[must_use]
    pub fn summary(&self) -> Option<&str> {
        self.summary.as_deref()
    }

    /// The cause in a word, if it has one.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// The exit code that an error asks for.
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

/// The last word of a program that cannot go on: the error with its causes, and its exit code.
#[must_use]
pub fn failed(program: &str, error: &(dyn std::error::Error + 'static)) -> ExitCode {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let said = chain.map(ToString::to_string).collect::<Vec<_>>().join(": ");
    // With standard error closed the exit code still tells.
    writeln!(io::stderr(), "{program}: {}", without_numbers(&said)).ok();
    Stop::exit_of(error).into()
}

/// Without the operating system's numbers of errors, which add nothing to its words.
#[must_use]
pub fn without_numbers(text: &str) -> String {
    let mut parts = text.split(" (os error ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |said, part| said + part.split_once(')').map_or(part, |(_, rest)| rest))
}

/// Whether output was written; a reader that went away had enough of it.
///
/// # Errors
/// A [`Stop`] that says why the rest of it is missing, such as a full disk.
pub fn written(output: io::Result<()>) -> Result<(), Stop> {
    match output {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Stop::new(Exit::Failed, format!("the output could not be written: {error}")))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_errors_are_left_out() {
        assert_eq!(without_numbers("Refused (os error 111); full (os error 28)."), "Refused; full.");
        assert_eq!(without_numbers("No answer."), "No answer.");
    }
}
