//! Converts protocol values to and from SQL columns: ids as text, times as integers.

use std::{error::Error, fmt::Display, str::FromStr};

use protocol::{
    credential::{ClientKind, Suite},
    id::ClientId,
    time::UnixMillis,
};
use rusqlite::{
    Row, ToSql,
    types::{FromSql, FromSqlError, FromSqlResult, ToSqlOutput, ValueRef},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{Result, StoreError};

/// A value stored as text, written with `Display` and read with `FromStr`.
pub(crate) struct Text<T>(pub(crate) T);

impl<T: Display> ToSql for Text<T> {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(self.0.to_string().into())
    }
}

impl<T: FromStr<Err: Error + Send + Sync + 'static>> FromSql for Text<T> {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        value.as_str()?.parse().map(Self).map_err(FromSqlError::other)
    }
}

/// A time stored in Unix milliseconds. Times beyond the year 292 million, which only a hostile peer sends, are clamped.
pub(crate) struct Millis(pub(crate) UnixMillis);

impl ToSql for Millis {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(integer(self.0.0).into())
    }
}

impl FromSql for Millis {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        let millis = u64::try_from(value.as_i64()?).map_err(FromSqlError::other)?;
        Ok(Self(UnixMillis(millis)))
    }
}

/// Converts a `u64` to SQLite's signed integer, saturating at the maximum.
pub(crate) fn integer(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Reads an integer column that is never negative.
pub(crate) fn unsigned(row: &Row<'_>, column: &str) -> rusqlite::Result<u64> {
    Ok(row.get::<_, i64>(column)?.unsigned_abs())
}

/// Parses an id or another value from a text column.
pub(crate) fn text<T: FromStr<Err: Error + Send + Sync + 'static>>(
    row: &Row<'_>,
    column: &str,
) -> rusqlite::Result<T> {
    Ok(row.get::<_, Text<T>>(column)?.0)
}

/// Reads a timestamp column.
pub(crate) fn time(row: &Row<'_>, column: &str) -> rusqlite::Result<UnixMillis> {
    Ok(row.get::<_, Millis>(column)?.0)
}

/// Reads a nullable timestamp column.
pub(crate) fn optional_time(row: &Row<'_>, column: &str) -> rusqlite::Result<Option<UnixMillis>> {
    Ok(row.get::<_, Option<Millis>>(column)?.map(|millis| millis.0))
}

/// Parses a JSON column.
pub(crate) fn json<T: DeserializeOwned>(row: &Row<'_>, column: &str) -> rusqlite::Result<T> {
    Ok(serde_json::from_str(row.get_ref(column)?.as_str()?).map_err(FromSqlError::other)?)
}

/// Parses a nullable JSON column, treating invalid JSON as null.
pub(crate) fn lenient_json<T: DeserializeOwned>(row: &Row<'_>, column: &str) -> rusqlite::Result<Option<T>> {
    Ok(row.get::<_, Option<String>>(column)?.and_then(|json| serde_json::from_str(&json).ok()))
}

/// Serialises a value for a JSON column.
pub(crate) fn to_json(value: &impl Serialize) -> Result<String> {
    serde_json::to_string(value).map_err(damaged)
}

/// Reads the client kind from the `kind` column.
pub(crate) fn kind(row: &Row<'_>) -> rusqlite::Result<ClientKind> {
    match row.get_ref("kind")?.as_str()? {
        "patient" => Ok(ClientKind::Patient),
        _ => Ok(ClientKind::Wearable),
    }
}

/// Converts a stored number to a cipher suite.
pub(crate) fn suite(number: u8) -> rusqlite::Result<Suite> {
    Ok(Suite::from_number(number).ok_or(FromSqlError::InvalidType)?)
}

/// Reads a client id from the `kind` and `client` columns.
pub(crate) fn client_id(row: &Row<'_>) -> rusqlite::Result<ClientId> {
    Ok(match kind(row)? {
        ClientKind::Patient => ClientId::Patient(text(row, "client")?),
        ClientKind::Wearable => ClientId::Wearable(text(row, "client")?),
    })
}

/// Builds the error for a stored value that is invalid or cannot be decoded.
pub(crate) fn damaged(what: impl Display) -> StoreError {
    StoreError::Damaged(what.to_string())
}
