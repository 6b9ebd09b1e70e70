//! Serves the HTML shell and static files, which are the same for all users and contain no patient data, and the
//! handover report.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Path, Query, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{Html, IntoResponse, Response},
};
use gateway_api::Api;
use gateway_model::messages::Language;
use gateway_reports::handover::SharedFiles;
use maud::{DOCTYPE, html};
use rust_embed::Embed;
use serde::Deserialize;

use crate::request::{HttpError, WebCaller};

/// The web interface's embedded static files.
#[derive(Embed)]
#[folder = "files"]
pub(crate) struct Files;

/// The design tokens, which the patient app shares.
#[derive(Embed)]
#[folder = "../../patient/web/design"]
struct Design;

/// The first path segments that `files/main.js` routes.
const PAGES: [&str; 15] = [
    "", "access", "admin", "alarms", "bed", "devices", "events", "gateway", "messages", "patients",
    "settings", "staff", "trust", "ward", "worklist",
];

/// Serves the HTML shell. Other paths get 404, so that a misdirected health check fails.
pub(crate) async fn page(uri: Uri) -> Response {
    if !uri.path().split('/').nth(1).is_some_and(|name| PAGES.contains(&name)) {
        let message =
            "not found; the ward overview is at /, and /health and /metrics are on the metrics port\n";
        return (StatusCode::NOT_FOUND, message).into_response();
    }
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="dark light";
                title { "Vitalward" }
                link rel="icon" href="/files/icon.svg";
                @for sheet in ["tokens", "components", "wall", "style", "triage"] {
                    link rel="stylesheet" href={ "/files/" (sheet) ".css" };
                }
                script type="module" src="/files/main.js" {}
            }
            body {
                noscript { "This page needs JavaScript. Everything can also be done in a terminal: gateway console" }
            }
        }
    };
    Html(page.into_string()).into_response()
}

pub(crate) async fn file(Path(name): Path<String>, headers: HeaderMap) -> Response {
    let code = name.strip_suffix(".json");
    if let Some(language) = Language::ALL.iter().find(|language| code == Some(language.code())) {
        let head = [(header::CACHE_CONTROL, "no-cache"), (header::CONTENT_TYPE, "application/json")];
        return (head, language.catalogue()).into_response();
    }
    let Some(file) = Files::get(&name).or_else(|| SharedFiles::get(&name)).or_else(|| Design::get(&name))
    else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let tag = format!("\"{}\"", hex::encode(file.metadata.sha256_hash()));
    let kind = match name.rsplit_once('.').map_or("", |(_, end)| end) {
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "application/octet-stream",
    };
    // Make browsers revalidate cached files, which may change with a gateway upgrade.
    let known = [(header::CACHE_CONTROL, "no-cache".to_owned()), (header::ETAG, tag.clone())];
    if headers.get(header::IF_NONE_MATCH).is_some_and(|held| held.as_bytes() == tag.as_bytes()) {
        return (StatusCode::NOT_MODIFIED, known).into_response();
    }
    (known, [(header::CONTENT_TYPE, kind)], file.data).into_response()
}

/// Serves the CA certificate for installation on other devices.
pub(crate) async fn authority(State(api): State<Arc<Api>>) -> Response {
    let certificate = api.web_listener().borrow().authority.clone();
    ([(header::CONTENT_TYPE, "application/x-x509-ca-cert")], certificate).into_response()
}

/// Query parameters for the handover report: its period in hours, and its language.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HandoverQuery {
    hours: u64,
    #[serde(default)]
    german: bool,
}

/// Serves the printable shift handover report.
pub(crate) async fn handover(
    visitor: WebCaller,
    Query(HandoverQuery { hours, german }): Query<HandoverQuery>,
) -> Result<Html<String>, HttpError> {
    let period = Duration::from_hours(hours.min(24 * 31));
    Ok(Html(visitor.api.handover(&visitor.session, visitor.ends.source, period, german).await?))
}
