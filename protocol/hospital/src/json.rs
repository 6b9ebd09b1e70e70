//! Ids and times as devices write them in JSON.

use jiff::{Timestamp, civil::DateTime, tz::Offset};
use protocol::time::UnixMillis;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Python writes a number that it lacks as `NaN`, which is no JSON. The other values count all the same.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let text = str::from_utf8(bytes).ok()?;
    serde_json::from_str(text).ok().or_else(|| {
        let mended = text.replace(": NaN", ":null").replace(":NaN", ":null");
        serde_json::from_str(&mended).ok()
    })
}

/// Some write the ward `"3"` as `3`.
pub(crate) fn id(value: Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text),
        other => Some(other.to_string()),
    }
}

/// ISO 8601; without a zone it is UTC.
pub(crate) fn time(text: &str) -> Option<UnixMillis> {
    let time = text.parse().or_else(|_| Offset::UTC.to_timestamp(text.parse::<DateTime>()?));
    time.ok()?.as_millisecond().try_into().ok().map(UnixMillis)
}

pub(crate) fn time_text(time: UnixMillis) -> String {
    format!("{:.3}", Timestamp::from_millisecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX))
}
