//! Streams a patient's vitals or whole record as a table, page by page.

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
    errors::{ErrorCode, usage},
    exit,
    request::Request,
    view::{IntactVitals, incomplete_notice},
};
use gateway_reports::{
    record::{Part, Timeline, Writer, samples::csv},
    sheet::SheetFormat,
};
use serde::{Deserialize, de::DeserializeOwned};
use tokio::{sync::Semaphore, task::spawn_blocking};

use crate::request::{HttpError, WebCaller};

/// Workbooks are built in memory, because a temporary file would not be encrypted. One at a time bounds that memory.
static WORKBOOKS: Semaphore = Semaphore::const_new(1);

/// The patient, and the period in Unix milliseconds. Without a format, vitals come in the released CSV format.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DownloadQuery {
    patient: String,
    since: Option<u64>,
    until: Option<u64>,
    format: Option<SheetFormat>,
}

/// A download's pagination state.
struct Download {
    visitor: WebCaller,
    wanted: DownloadQuery,
    is_record: bool,
    /// The cursor of the last sample, or the number of the export's next part.
    next: Option<u64>,
    table: Option<Timeline<Vec<u8>>>,
    /// The damaged sample files skipped so far, which the last row reports.
    damaged: BTreeSet<u64>,
    is_over: bool,
}

pub(crate) async fn vitals(
    visitor: WebCaller,
    Query(wanted): Query<DownloadQuery>,
) -> Result<Response, HttpError> {
    respond(visitor, wanted, false).await
}

pub(crate) async fn record(
    visitor: WebCaller,
    Query(wanted): Query<DownloadQuery>,
) -> Result<Response, HttpError> {
    let format = wanted.format.or(Some(SheetFormat::CsvUtf8));
    respond(visitor, DownloadQuery { format, ..wanted }, true).await
}

async fn respond(visitor: WebCaller, wanted: DownloadQuery, is_record: bool) -> Result<Response, HttpError> {
    let (extension, media_type, _turn) = if wanted.format == Some(SheetFormat::Xlsx) {
        let turn = WORKBOOKS.acquire().await.map_err(exit::failed)?;
        ("xlsx", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet", Some(turn))
    } else {
        ("csv", "text/csv; charset=utf-8", None)
    };
    let id: String = wanted
        .patient
        .chars()
        .filter(|letter| letter.is_ascii_alphanumeric() || *letter == '-')
        .take(40)
        .collect();
    let name =
        format!("attachment; filename=\"{}-{id}.{extension}\"", if is_record { "record" } else { "vitals" });
    let table = wanted.format.map(|format| Timeline::new(Vec::new(), format, &wanted.patient, None));
    let table = table.transpose().map_err(exit::failed)?;
    let mut download =
        Download { visitor, wanted, is_record, next: None, table, damaged: BTreeSet::new(), is_over: false };
    if !is_record && let Some(table) = download.table.take() {
        let DownloadQuery { patient, since, until, .. } = &download.wanted;
        let typed = Request::Observations { patient: patient.clone(), since_ms: *since, until_ms: *until };
        download.table = Some(table.newest_first(download.ask(typed).await?));
    }
    // Fetch the first bytes now, so that an error is returned before the download starts. For a workbook, that is all of it.
    let first = download.bytes().await?;
    let parts = stream::unfold((Ok(first), download), async |(part, mut download)| {
        let part = part.transpose()?;
        // Abort the download on a later error, so that a partial file does not look complete.
        let following = download.bytes().await.map_err(|HttpError(stop)| io::Error::other(stop.to_string()));
        Some((part, (following, download)))
    });
    Ok(([(CONTENT_TYPE, media_type.to_owned()), (CONTENT_DISPOSITION, name)], Body::from_stream(parts))
        .into_response())
}

impl Download {
    /// The next bytes of the file; `None` at the end.
    async fn bytes(&mut self) -> Result<Option<Vec<u8>>, HttpError> {
        while !self.is_over {
            let bytes = if self.is_record { self.record_part().await? } else { self.vitals_page().await? };
            if !bytes.is_empty() {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }

    async fn ask<T: DeserializeOwned>(&mut self, request: Request) -> Result<T, HttpError> {
        Ok(serde_json::from_value(self.visitor.download(request).await?).map_err(exit::failed)?)
    }

    /// Adds rows to the table without holding up other tasks, and returns the finished bytes.
    async fn write(
        &mut self,
        rows: impl FnOnce(&mut Timeline<Vec<u8>>) -> io::Result<()> + Send + 'static,
    ) -> Result<Vec<u8>, HttpError> {
        let Some(mut table) = self.table.take() else { return Ok(Vec::new()) };
        let written = spawn_blocking(move || rows(&mut table).map(|()| table)).await.map_err(exit::failed)?;
        let table = self.table.insert(written.map_err(|error| ErrorCode::TooMany.error(error.to_string()))?);
        Ok(std::mem::take(&mut table.sheet.to))
    }

    async fn record_part(&mut self) -> Result<Vec<u8>, HttpError> {
        let DownloadQuery { patient, since, until, .. } = &self.wanted;
        let (id, patient) = (patient.parse().map_err(usage)?, patient.clone());
        let request = match self.next {
            None => Request::Export { patient, since_ms: *since, until_ms: *until, files: false },
            Some(export) => Request::ExportMore { patient, export },
        };
        let part: Part = self.ask(request).await?;
        (self.next, self.is_over) = (part.export, part.export.is_none());
        self.write(move |table| part.unpack(&id, |entry| table.write(entry))).await
    }

    /// The next page of samples, newest first.
    async fn vitals_page(&mut self) -> Result<Vec<u8>, HttpError> {
        let (DownloadQuery { patient, since, until, .. }, before) = (&self.wanted, self.next);
        let request = Request::IntactVitals {
            patient: patient.clone(),
            last: PAGE,
            before,
            since_ms: since.or(Some(0)),
            until_ms: *until,
        };
        let IntactVitals { samples, damaged_files } = self.ask(request).await?;
        self.damaged.extend(damaged_files);
        if let Some(last) = samples.last() {
            (self.next, self.wanted.until) = (last.cursor, last.taken_ms().or(self.wanted.until));
        }
        self.is_over = samples.is_empty();
        let notice = incomplete_notice(self.damaged.iter().copied()).filter(|_| self.is_over);
        if self.table.is_none() {
            let notice = notice.map(|notice| format!("\"{notice}\"\n")).unwrap_or_default();
            return Ok((csv(&samples, before.is_none()) + &notice).into_bytes());
        }
        let rows = self.write(move |table| {
            samples.iter().try_for_each(|sample| table.add_sample(sample))?;
            notice.iter().try_for_each(|notice| table.add_notice(notice))?;
            if samples.is_empty() { table.finish() } else { Ok(()) }
        });
        rows.await
    }
}
