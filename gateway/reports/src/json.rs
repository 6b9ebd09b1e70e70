//! JSON helpers shared by the export formats.

use std::{io, io::Write};

use serde::Serialize;

/// Writes a value as one line of JSON.
pub(crate) fn write_line(to: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *to, value)?;
    to.write_all(b"\n")
}
