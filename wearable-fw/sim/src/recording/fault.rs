//! Errors for unusable recording files.

use std::{
    io,
    path::{Path, PathBuf},
};

use host::table::TableError;

/// A file that cannot be used, and why.
#[derive(Debug, thiserror::Error)]
#[error("{}: {what}", path.display())]
pub struct BadFile {
    pub path: PathBuf,
    /// Why the file is unusable.
    pub what: Fault,
}

/// Why a recording file is unusable.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// Reading failed, the file is too large, or it is not the expected text.
    #[error("cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// The file ends with an incomplete sample.
    #[error("ends in the middle of a sample: {bytes} bytes are not a multiple of {sample}")]
    Torn {
        /// The file's length in bytes.
        bytes: usize,
        /// Bytes per sample, across all channels.
        sample: usize,
    },
    /// The file has less than one second of signal.
    #[error("holds less than a second of signal")]
    Empty,
    /// A required column is missing.
    #[error("has no column {0:?}")]
    NoColumn(&'static str),
    /// A line of the file is invalid.
    #[error("line {line}: {what}")]
    Line {
        /// The line number, starting at 1.
        line: usize,
        /// Why the line is invalid.
        what: String,
    },
    /// The header is invalid or does not match the content.
    #[error("{0}")]
    Header(String),
}

impl From<TableError> for Fault {
    fn from(table: TableError) -> Self {
        match table {
            TableError::NoColumn(name) => Self::NoColumn(name),
            TableError::Line { line, what } => Self::Line { line, what },
            TableError::None(why) | TableError::Columns(why) => Self::Header(why),
        }
    }
}

impl Fault {
    /// Attaches the file's path to this error.
    #[must_use]
    pub fn of(self, path: &Path) -> BadFile {
        BadFile { path: path.to_owned(), what: self }
    }
}
