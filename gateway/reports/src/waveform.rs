//! Writes a waveform as a table with one row per sample.

use std::{
    io::{self, Write},
    path::Path,
    time::Duration,
};

use gateway_model::time::parsed;

use crate::sheet::{Cell, Sheet, SheetFormat};

/// Consecutive samples of one signal.
#[derive(Debug, Clone, Copy)]
pub struct Strip<'a> {
    pub signal: &'a str,
    pub unit: &'a str,
    /// The first sample's time, in RFC 3339.
    pub time: Option<&'a str>,
    /// The first sample's number since the start of the table.
    pub first: u32,
    pub rate_hz: f64,
    pub is_simulated: bool,
}

/// A patient's waveform in one of the [`SheetFormat`]s.
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct WaveformTable<W> {
    pub sheet: Sheet<W>,
    patient: String,
}

impl<W: Write + Send> WaveformTable<W> {
    /// See [`Sheet::new`] for `scratch`.
    ///
    /// # Errors
    /// If the write fails.
    pub fn new(to: W, format: SheetFormat, patient: String, scratch: &Path) -> io::Result<Self> {
        let header = ["patient", "time", "seconds", "signal", "value", "unit", "simulated"].map(String::from);
        Ok(Self { sheet: Sheet::new(to, format, header.into(), Some(scratch))?, patient })
    }

    /// Adds a strip's values, of which `None` is a missing sample.
    ///
    /// # Errors
    /// If the write fails.
    pub fn add(&mut self, strip: Strip<'_>, values: impl Iterator<Item = Option<f64>>) -> io::Result<()> {
        let rounded = |number: f64| Some((number * 1e6).round() / 1e6).filter(|number| number.is_finite());
        let (start, simulated) =
            (strip.time.and_then(parsed), if strip.is_simulated { "SIMULATED" } else { "" });
        for (at, value) in (0..).zip(values) {
            let time = start
                .zip(Duration::try_from_secs_f64(f64::from(at) / strip.rate_hz).ok())
                .map(|(start, after)| start + after);
            let seconds = rounded(f64::from(strip.first.saturating_add(at)) / strip.rate_hz);
            let (patient, value) = (Cell::from(self.patient.as_str()), value.and_then(rounded).into());
            self.sheet.push(&[
                patient,
                time.into(),
                seconds.into(),
                strip.signal.into(),
                value,
                strip.unit.into(),
                simulated.into(),
            ])?;
        }
        Ok(())
    }
}
