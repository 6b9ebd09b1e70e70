//! Lenient parsing of the JSON, IDs and timestamps that monitors send.

use jiff::{Timestamp, civil::DateTime, tz::Offset};
use protocol::time::UnixMillis;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Parses JSON, reading `NaN` as `null`. Python writes missing numbers as `NaN`, which would otherwise invalidate the
/// whole message.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let text = str::from_utf8(bytes).ok()?;
    serde_json::from_str(text).ok().or_else(|| {
        let mended = text.replace(": NaN", ":null").replace(":NaN", ":null");
        serde_json::from_str(&mended).ok()
    })
}

/// Converts an ID to text. Some devices send the ward `"3"` as the number `3`.
pub(crate) fn id(value: Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text),
        other => Some(other.to_string()),
    }
}

/// Parses an ISO 8601 timestamp, assuming UTC if it has no time zone.
pub(crate) fn time(text: &str) -> Option<UnixMillis> {
    let time = text.parse().or_else(|_| Offset::UTC.to_timestamp(text.parse::<DateTime>()?));
    time.ok()?.as_millisecond().try_into().ok().map(UnixMillis)
}

pub(crate) fn time_text(time: UnixMillis) -> String {
    format!("{:.3}", Timestamp::from_millisecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX))
}
