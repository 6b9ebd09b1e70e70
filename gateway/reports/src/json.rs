//! JSON helpers shared by the export formats.

use std::{io, io::Write};

use serde::Serialize;

/// Writes a value as one line of JSON.
pub(crate) fn write_line(to: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *to, value)?;
    to.write_all(b"\n")
}

/// The serialised name of a unit variant; empty if the value is not serialised as a string.
pub(crate) fn variant_name(value: impl Serialize) -> String {
    serde_json::to_value(value).unwrap_or_default().as_str().unwrap_or_default().to_owned()
}
