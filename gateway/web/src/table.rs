//! What a patient's devices measured, as a table for spreadsheets: sent part by part, however long it is.

use std::io;

use axum::{
    body::Body,
    extract::Query,
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use futures_util::stream;
use gateway_model::{arguments::PAGE, event::SampleView, request::Request};
use gateway_reports::record::samples::csv;
use serde::Deserialize;

use crate::request::{Refusal, Visitor};

/// Whose, and of which time, in milliseconds since 1970.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wanted {
    patient: String,
    since: u64,
    until: u64,
}

/// Where the next part begins.
struct Next {
    visitor: Visitor,
    wanted: Wanted,
    before: Option<u64>,
    is_first: bool,
}

pub(crate) async fn vitals(visitor: Visitor, Query(wanted): Query<Wanted>) -> Result<Response, Refusal> {
    let name = format!("attachment; filename=\"vitals-{}.csv\"", in_a_name(&wanted.patient));
    let mut next = Next { visitor, wanted, before: None, is_first: true };
    // What is wrong is said before a file begins.
    let first = next.part().await?;
    let parts = stream::unfold((Ok(first), next), async |(part, mut next)| {
        let part = part.transpose()?;
        // A file that lacks something must not look whole: the download fails.
        let following = next.part().await.map_err(|Refusal(stop)| io::Error::other(stop.to_string()));
        Some((part, (following, next)))
    });
    let head = [(CONTENT_TYPE, "text/csv; charset=utf-8".to_owned()), (CONTENT_DISPOSITION, name)];
    Ok((head, Body::from_stream(parts)).into_response())
}

/// What of an id may stand in the name of a file.
fn in_a_name(id: &str) -> String {
    id.chars().filter(|letter| letter.is_ascii_alphanumeric() || *letter == '-').take(40).collect()
}

impl Next {
    /// The next rows, newest first; `None`: there are no more.
    async fn part(&mut self) -> Result<Option<String>, Refusal> {
        let Wanted { patient, since, until } = &self.wanted;
        let request = Request::Vitals {
            patient: patient.clone(),
            last: PAGE,
            before: self.before,
            since_ms: Some(*since),
            until_ms: Some(*until),
        };
        let samples = self.visitor.execute(request).await?;
        let samples: Vec<SampleView> = serde_json::from_value(samples).unwrap_or_default();
        let is_first = std::mem::take(&mut self.is_first);
        if let Some(last) = samples.last() {
            (self.before, self.wanted.until) = (last.cursor, last.taken_ms().unwrap_or(self.wanted.until));
        }
        Ok((is_first || !samples.is_empty()).then(|| csv(&samples, is_first)))
    }
}
