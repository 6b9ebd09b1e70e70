//! The results of reads that skip damaged sample files.

use serde::{Deserialize, Serialize};

use super::Row;
use crate::event::SampleView;

/// Maximum number of files named in a message.
const MAX_NAMED: usize = 5;

/// A page of a patient's readable samples.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct IntactVitals {
    /// The samples, newest first.
    pub samples: Vec<SampleView>,
    /// The damaged sample files that were skipped; empty if the page is complete.
    pub damaged_files: Vec<u64>,
}

/// A page of the sample stream's readable rows.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct IntactRows {
    /// The rows, in order.
    pub rows: Vec<Row>,
    /// The position from which to continue.
    pub done: u64,
    /// The damaged sample files that were skipped; empty if the page is complete.
    pub damaged_files: Vec<u64>,
}

fn names(files: impl IntoIterator<Item = u64>) -> Option<String> {
    let mut files = files.into_iter();
    let mut names: Vec<_> = files.by_ref().take(MAX_NAMED).map(|file| format!("samples/{file}")).collect();
    names.extend(Some(files.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    (!names.is_empty()).then(|| names.join(", "))
}

/// The notice for a result that omits these files' damaged samples, if there are any.
pub fn incomplete_notice(files: impl IntoIterator<Item = u64>) -> Option<String> {
    names(files).map(|names| format!("INCOMPLETE: damaged samples were left out ({names})"))
}

/// The status warning for files that have not been repaired.
pub(super) fn warning(files: &[u64]) -> Option<String> {
    names(files.iter().copied()).map(|names| {
        format!(
            "some past vitals are DAMAGED ({names}); monitoring is not affected. To repair them, connect a backup drive or replica that has an intact copy"
        )
    })
}
