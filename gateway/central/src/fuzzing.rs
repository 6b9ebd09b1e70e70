//! Exposes this crate's private decoders to the `central` fuzz target. Not a stable interface.

use std::net::IpAddr;

use axum::http::{HeaderMap, HeaderValue};
use protocol::time::UnixMillis;
use region::{ClinicSnapshot, Row};

use crate::{
    rows::EventJson,
    settings::RawSettings,
    status::ClinicStatus,
    web::{
        credentials::{Credential, SharedToken, forwarded_address},
        pages,
    },
};

/// Returns a journal event's JSON as it would be stored, and the patient whom it erases.
#[must_use]
pub fn journal_event(json: &str) -> Option<(String, Option<String>)> {
    let event = EventJson::of(&Row { n: 1, time: UnixMillis(0), happening: json.into() }).ok()?;
    Some((event.text, event.erases))
}

/// Renders the pages that show a snapshot.
#[must_use]
pub fn render(snapshot: ClinicSnapshot) -> String {
    let mut status = ClinicStatus::default();
    status.apply_snapshot(snapshot, true);
    pages::clinic(&status).into_string() + &pages::region(&[status]).into_string()
}

/// Reads the bytes as a sign-in form and as each request header. Returns whether the shared `token` accepts any of
/// them, and the forwarded address.
#[must_use]
pub fn request(bytes: &[u8], token: &str) -> (bool, Option<IpAddr>) {
    let mut headers = HeaderMap::new();
    if let Ok(value) = HeaderValue::from_bytes(bytes) {
        for name in ["authorization", "cookie", "x-forwarded-for"] {
            headers.insert(name, value.clone());
        }
    }
    let token = SharedToken(token.to_owned().into());
    let mut credentials =
        Credential::from_headers(&headers).into_iter().chain([Credential::from_form(bytes)]);
    (credentials.any(|credential| token.accepts(&credential)), forwarded_address(&headers))
}

/// Parses a configuration without opening the files that it names. Returns the web interface's address.
#[must_use]
pub fn configuration(text: &str) -> Option<IpAddr> {
    let settings: RawSettings = toml::from_str(text).ok()?;
    settings.postgres().ok()?;
    Some(settings.web().ok()??.ip())
}
