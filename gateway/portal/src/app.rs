//! The phone app's files, which are embedded in the program and are the same for all patients.

use std::{collections::BTreeMap, io::Write};

use axum::{
    body::Bytes,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};
use rust_embed::Embed;
use sha2::{Digest, Sha256};

use crate::routes::HEADERS;

#[derive(Embed)]
#[folder = "../../patient/web"]
struct Embedded;

#[derive(Debug)]
struct File {
    plain: Bytes,
    gzip: Bytes,
}

/// The app's files, ready to serve.
#[derive(Debug)]
pub(crate) struct App {
    files: BTreeMap<String, File>,
    /// A hash of all files and their headers. The service worker caches each version as a whole.
    version: String,
}

impl App {
    /// Compresses the files, which takes too long for an asynchronous task.
    pub(crate) fn load() -> Self {
        let mut files: BTreeMap<String, Vec<u8>> = Embedded::iter()
            // Only the type checker reads this file.
            .filter(|name| name != "types.js")
            .filter_map(|name| Some((format!("/{name}"), Embedded::get(&name)?.data.into_owned())))
            .collect();
        let headers = Sha256::new_with_prefix(format!("{HEADERS:?}"));
        let hash =
            files.iter().fold(headers, |hash, (name, bytes)| hash.chain_update(name).chain_update(bytes));
        let version = hex::encode(hash.finalize().get(..8).unwrap_or_default());
        let names = serde_json::json!(files.keys().collect::<Vec<_>>()).to_string();
        if let Some(worker) = files.get_mut("/worker.js") {
            let text = String::from_utf8_lossy(worker);
            *worker = text.replace("{{version}}", &version).replace("{{files}}", &names).into_bytes();
        }
        let prepare = |(name, plain): (String, Vec<u8>)| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
            // Writing to a `Vec` cannot fail.
            let gzip = encoder.write_all(&plain).and_then(|()| encoder.finish()).unwrap_or_default();
            (name, File { plain: plain.into(), gzip: gzip.into() })
        };
        Self { files: files.into_iter().map(prepare).collect(), version }
    }

    pub(crate) fn respond(&self, path: &str, headers: &HeaderMap) -> Response {
        let path = if path == "/" { "/index.html" } else { path };
        let Some(file) = self.files.get(path) else {
            return (StatusCode::NOT_FOUND, "not found; this address serves only the patient app\n")
                .into_response();
        };
        let has = |name, part: &str| {
            headers.get(name).and_then(|it| it.to_str().ok()).is_some_and(|it| it.contains(part))
        };
        let tag = format!("W/\"{}\"", self.version);
        let head = [
            (header::ETAG, tag.as_str()),
            (header::CONTENT_TYPE, media_type(path)),
            (header::VARY, "accept-encoding"),
        ];
        if has(header::IF_NONE_MATCH, &self.version) {
            (StatusCode::NOT_MODIFIED, head).into_response()
        } else if has(header::ACCEPT_ENCODING, "gzip") {
            (head, [(header::CONTENT_ENCODING, "gzip")], file.gzip.clone()).into_response()
        } else {
            (head, file.plain.clone()).into_response()
        }
    }
}

fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "json" => "application/json",
        "webmanifest" => "application/manifest+json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "wasm" => "application/wasm",
        _ => "application/octet-stream",
    }
}
