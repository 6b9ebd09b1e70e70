//! Exports a patient's vital signs as CSV, streamed page by page.

use std::{collections::BTreeSet, io};

use axum::{
    body::Body,
    extract::Query,
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use futures_util::stream;
use gateway_model::{
    arguments::PAGE,
    exit,
    request::Request,
    view::{IntactVitals, incomplete_notice},
};
use gateway_reports::record::samples::csv;
use serde::Deserialize;

use crate::request::{HttpError, WebCaller};

/// Query parameters for the export: the patient, and the period in Unix milliseconds.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExportQuery {
    patient: String,
    since: u64,
    until: u64,
}

/// The export's pagination state.
struct ExportCursor {
    visitor: WebCaller,
    wanted: ExportQuery,
    before: Option<u64>,
    is_first: bool,
    /// The damaged sample files skipped so far, which the last row reports.
    damaged: BTreeSet<u64>,
    is_over: bool,
}

pub(crate) async fn vitals(
    visitor: WebCaller,
    Query(wanted): Query<ExportQuery>,
) -> Result<Response, HttpError> {
    let name = format!("attachment; filename=\"vitals-{}.csv\"", file_name_part(&wanted.patient));
    let mut next = ExportCursor {
        visitor,
        wanted,
        before: None,
        is_first: true,
        damaged: BTreeSet::new(),
        is_over: false,
    };
    // Fetch the first page now, so that an error is returned before the download starts.
    let first = next.part().await?;
    let parts = stream::unfold((Ok(first), next), async |(part, mut next)| {
        let part = part.transpose()?;
        // Abort the download on a later error, so that a partial file does not look complete.
        let following = next.part().await.map_err(|HttpError(stop)| io::Error::other(stop.to_string()));
        Some((part, (following, next)))
    });
    let head = [(CONTENT_TYPE, "text/csv; charset=utf-8".to_owned()), (CONTENT_DISPOSITION, name)];
    Ok((head, Body::from_stream(parts)).into_response())
}

/// Reduces an id to characters that are safe in a file name.
fn file_name_part(id: &str) -> String {
    id.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '-').take(40).collect()
}

impl ExportCursor {
    /// The next page of CSV rows, newest first; `None` at the end.
    async fn part(&mut self) -> Result<Option<String>, HttpError> {
        if self.is_over {
            return Ok(None);
        }
        let ExportQuery { patient, since, until } = &self.wanted;
        let request = Request::IntactVitals {
            patient: patient.clone(),
            last: PAGE,
            before: self.before,
            since_ms: Some(*since),
            until_ms: Some(*until),
        };
        let samples = self.visitor.execute(request).await?;
        let IntactVitals { samples, damaged_files } =
            serde_json::from_value(samples).map_err(exit::failed)?;
        self.damaged.extend(damaged_files);
        let is_first = std::mem::take(&mut self.is_first);
        if let Some(last) = samples.last() {
            (self.before, self.wanted.until) = (last.cursor, last.taken_ms().unwrap_or(self.wanted.until));
        }
        self.is_over = samples.is_empty();
        let notice = incomplete_notice(self.damaged.iter().copied()).filter(|_| self.is_over);
        let notice = notice.map(|notice| format!("\"{notice}\"\n")).unwrap_or_default();
        Ok(Some(csv(&samples, is_first) + &notice).filter(|rows| !rows.is_empty()))
    }
}
