//! Writes measured and typed values as one table, in order of time and in the same columns. As a record's [`Writer`],
//! it adds a row for every other entry.

use std::{
    collections::VecDeque,
    io::{self, Write},
    path::Path,
};

use gateway_model::{
    event::{SampleView, readable},
    news2::Consciousness,
    time::parsed,
    view::ObservedView,
};
use gateway_store::vitals::StoredSample;
use host::plain::local_datetime;
use protocol::{time::UnixMillis, vitals::KnownQuantity};

use super::{
    Entry, Writer,
    entry_text::{EntryFormatter, Row},
};
use crate::sheet::{Cell, Sheet, SheetFormat};

/// The columns before the quantities. A new quantity adds its column at the end.
const COLUMNS: [&str; 14] = [
    "patient",
    "time",
    "UTC offset",
    "entry",
    "who",
    "text",
    "outcome",
    "simulated",
    "entered",
    "number",
    "NEWS2",
    "consciousness",
    "oxygen",
    "oxygen flow (L/min)",
];
const IN_ERROR: &str = "entered in error";

/// A patient's table in one of the [`SheetFormat`]s.
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct Timeline<W> {
    pub sheet: Sheet<W>,
    patient: String,
    words: EntryFormatter,
    /// The observations that wait for the samples before them.
    typed: VecDeque<ObservedView>,
    is_newest_first: bool,
}

impl<W: Write + Send> Timeline<W> {
    /// Starts a record's table, oldest first. See [`Sheet::new`] for `scratch`.
    ///
    /// # Errors
    /// If the write fails.
    pub fn new(to: W, format: SheetFormat, patient: &str, scratch: Option<&Path>) -> io::Result<Self> {
        let quantities =
            KnownQuantity::ALL.iter().map(|KnownQuantity { name, unit, .. }| match readable(unit) {
                unit if unit == "1" || unit.starts_with('{') || *name == KnownQuantity::RHYTHM.name => {
                    (*name).to_owned()
                }
                unit => format!("{name} ({unit})"),
            });
        let sheet = Sheet::new(
            to,
            format,
            COLUMNS.map(String::from).into_iter().chain(quantities).collect(),
            scratch,
        )?;
        Ok(Self {
            sheet,
            patient: patient.into(),
            words: EntryFormatter::default(),
            typed: VecDeque::new(),
            is_newest_first: false,
        })
    }

    /// Makes this a table of vitals, newest first, with these observations in the same order.
    #[must_use]
    pub fn newest_first(self, typed: Vec<ObservedView>) -> Self {
        Self { typed: typed.into(), is_newest_first: true, ..self }
    }

    /// Adds a sample, after the observations that precede it.
    ///
    /// # Errors
    /// If the write fails.
    pub fn add_sample(&mut self, sample: &SampleView) -> io::Result<()> {
        self.sample(sample, false)
    }

    /// Adds a row that reports missing data.
    ///
    /// # Errors
    /// If the write fails.
    pub fn add_notice(&mut self, text: &str) -> io::Result<()> {
        self.row(None, ["left out", "", text, ""], Vec::new())
    }

    /// Adds the remaining observations and completes the file.
    ///
    /// # Errors
    /// If the write fails.
    pub fn finish(&mut self) -> io::Result<()> {
        self.add_typed(|_| true)?;
        self.sheet.finish()
    }

    fn row(&mut self, time: Option<UnixMillis>, texts: [&str; 4], rest: Vec<Cell>) -> io::Result<()> {
        let offset = time.and_then(local_datetime).map(|time| f64::from(time.offset().seconds()) / 3_600.0);
        let first = [self.patient.as_str().into(), time.into(), offset.into()];
        self.sheet.push(&first.into_iter().chain(texts.map(Cell::from)).chain(rest).collect::<Vec<_>>())
    }

    fn sample(&mut self, sample: &SampleView, is_in_error: bool) -> io::Result<()> {
        let (time, is_newest_first) = (sample.taken().and_then(parsed), self.is_newest_first);
        self.add_typed(|typed| time.is_some() && (typed > time) == is_newest_first)?;
        let mut notes: Vec<String> = sample.exported_origin().into_iter().collect();
        notes.extend(time.is_none().then(|| "time unknown".into()));
        notes.extend(sample.time_by_gateway.as_ref().map(|_| "time by the gateway".into()));
        let mut values = vec![Cell::Empty; KnownQuantity::ALL.len()];
        for quantity in sample.quantities.iter().filter(|_| !is_in_error) {
            let column = KnownQuantity::ALL
                .iter()
                .position(|known| known.name == quantity.name && known.unit == quantity.unit);
            match (column.and_then(|column| values.get_mut(column)), quantity.measured()) {
                (Some(cell @ Cell::Empty), Some(measured)) if measured.plausible => {
                    *cell = measured.label.as_deref().map_or(Cell::Number(measured.value), Cell::from);
                }
                _ => notes.push(quantity.said()),
            }
        }
        let simulated = if sample.simulated { "SIMULATED" } else { "" };
        let mut rest = vec![simulated.into(), parsed(&sample.received).into(), number(sample.seq)];
        rest.resize(COLUMNS.len() - 7, Cell::Empty);
        let (who, outcome) = (self.words.device(&sample.device), if is_in_error { IN_ERROR } else { "" });
        self.row(time, ["sample", &who, &notes.join("; "), outcome], [rest, values].concat())
    }

    fn add_typed(&mut self, is_due: impl Fn(Option<UnixMillis>) -> bool) -> io::Result<()> {
        while let Some(typed) = self.typed.pop_front_if(|typed| is_due(parsed(&typed.time))) {
            let ObservedView { time, entered, observation, withdrawn_by, .. } = &typed;
            let mut rest =
                vec![Cell::Empty, parsed(entered.as_ref().unwrap_or(time)).into(), number(typed.number)];
            if withdrawn_by.is_none() {
                let level =
                    Consciousness::ALL.iter().find(|(known, ..)| Some(*known) == observation.consciousness);
                rest.extend([
                    typed.total.map(f64::from).into(),
                    level.map_or(Cell::Empty, |(_, letter, _)| Cell::Text(letter.to_string())),
                    observation.oxygen.map_or("", |is_given| if is_given { "yes" } else { "no" }).into(),
                    typed.oxygen_flow.into(),
                ]);
                let value = |known: &KnownQuantity| {
                    observation.quantities().find(|(typed, _)| typed.code == known.code)
                };
                rest.extend(
                    KnownQuantity::ALL.iter().map(|known| Cell::from(value(known).map(|(_, value)| value))),
                );
            }
            let outcome = withdrawn_by
                .as_ref()
                .map(|name| format!("{IN_ERROR}, withdrawn by {name}"))
                .unwrap_or_default();
            self.row(parsed(time), ["observation", &typed.by, &typed.describe(), &outcome], rest)?;
        }
        Ok(())
    }
}

#[expect(clippy::cast_precision_loss, reason = "sample and row numbers are below 2^48")]
const fn number(number: u64) -> Cell {
    Cell::Number(number as f64)
}

impl<W: Write + Send> Writer for Timeline<W> {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        match entry {
            Entry::Record(head) => self.patient.clone_from(&head.patient),
            Entry::Sample(stored) | Entry::SampleInError(stored) => {
                let StoredSample { device, received, sample, dated, .. } = stored;
                let view = SampleView::new(&device.to_string(), *received, sample, *dated);
                return self.sample(&view, matches!(entry, Entry::SampleInError(_)));
            }
            Entry::Observation { .. } => {
                self.typed.extend(self.words.observed(entry));
                return Ok(());
            }
            Entry::End {} => self.add_typed(|_| true)?,
            _ => {}
        }
        for Row { kind, time, who, text, outcome } in self.words.rows(entry) {
            self.row(time.as_deref().and_then(parsed), [kind, &who, &text, &outcome], Vec::new())?;
        }
        if matches!(entry, Entry::End {}) { self.finish() } else { Ok(()) }
    }
}
