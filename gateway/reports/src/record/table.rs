//! Exports a patient record as a table that spreadsheets such as Excel read correctly in any locale, with one row per
//! entry and one column per known quantity.
//!
//! The CSV separator is a comma or semicolon depending on locale, but UTF-16 files always use tabs. Locales with a
//! decimal comma read 12.5 as 12 May, but `125E-1` is the same number everywhere.

use std::{fmt::Write as _, io, io::Write};

use gateway_model::{
    event::{QuantityView, readable},
    observation::Observation,
    record::Resuscitation,
    time::parsed,
};
use gateway_store::vitals::StoredSample;
use host::{plain::local_datetime, text::sanitise_line};
use protocol::{
    id::DeviceId,
    reading::Measurement,
    reading::Method,
    rhythm::Rhythm,
    time::UnixMillis,
    vitals::{Decimal, KnownQuantity, Quantity},
};

use super::{
    Entry, Writer,
    entry_text::{EntryFormatter, Row},
};

/// Number of quantities with columns before `sample number`. Newer columns go at the end, so that released ones keep
/// their positions.
const KNOWN: usize = 28;
/// Maximum length of text that a spreadsheet might mistake for a date.
const DATE: usize = 32;

/// The notation for decimal numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Decimals {
    /// Exponent notation (366E-1), read as 36.6 in every locale.
    #[default]
    Any,
    /// Decimal point (36.6).
    Point,
    /// Decimal comma (36,6).
    Comma,
}

/// Writes a patient record as a spreadsheet table.
#[derive(Debug)]
pub struct Table<W> {
    to: W,
    decimals: Decimals,
    words: EntryFormatter,
    line: String,
    bytes: Vec<u8>,
    /// The previous row's formatted minute and device, cached because they rarely change between rows.
    minute: Option<(u64, String)>,
    device: Option<(DeviceId, String)>,
}

impl<W: Write> Table<W> {
    /// Creates the table writer and writes the header row.
    ///
    /// # Errors
    /// If the write fails.
    pub fn new(to: W, decimals: Decimals) -> io::Result<Self> {
        let mut line = "\u{feff}time\tentry\twho\ttext\toutcome\tsimulated\tNEWS2".to_owned();
        for KnownQuantity { name, unit, .. } in KnownQuantity::ALL.iter().take(KNOWN) {
            line += &match readable(unit) {
                unit if unit == "1" || unit.starts_with('{') => format!("\t{name}"),
                unit => format!("\t{name} ({unit})"),
            };
        }
        line.extend(
            KnownQuantity::ALL.iter().take(KNOWN).map(|known| format!("\tquality of {}", known.name)),
        );
        line += "\tsample number\tms since 1970\trhythm\trhythm rate (/min)";
        let mut table = Self {
            to,
            decimals,
            words: EntryFormatter::default(),
            line,
            bytes: Vec::new(),
            minute: None,
            device: None,
        };
        table.end_line()?;
        Ok(table)
    }

    fn end_line(&mut self) -> io::Result<()> {
        self.line += "\r\n";
        self.bytes.clear();
        self.line.encode_utf16().for_each(|unit| self.bytes.extend_from_slice(&unit.to_le_bytes()));
        self.line.clear();
        self.to.write_all(&self.bytes)
    }

    /// Writes a row's first cell: the local time, to the second.
    fn time(&mut self, time: Option<UnixMillis>) {
        let Some(time) = time else { return };
        let minute = time.0 / 60_000;
        if self.minute.as_ref().is_none_or(|(known, _)| *known != minute) {
            self.minute =
                local_datetime(time).map(|time| (minute, time.strftime("%Y-%m-%d %H:%M:").to_string()));
        }
        if let Some((_, minute)) = &self.minute {
            write!(self.line, "{minute}{:02}", time.0 / 1_000 % 60).ok();
        }
    }

    /// Writes a row's numeric cells: values, qualities, sample number and timestamp.
    fn numbers(
        &mut self,
        values: &[Option<(Decimal, Option<u8>)>; KNOWN],
        seq: Option<u64>,
        time: Option<UnixMillis>,
    ) {
        for value in values {
            self.line.push('\t');
            value.iter().for_each(|(value, _)| number(&mut self.line, *value, self.decimals));
        }
        let qualities = values.iter().map(|value| value.and_then(|(_, quality)| quality).map(u64::from));
        for whole in qualities.chain([seq, time.map(|time| time.0)]) {
            self.line.push('\t');
            whole.map(|whole| write!(self.line, "{whole}"));
        }
    }

    fn sample(&mut self, StoredSample { device, dated, sample, .. }: &StoredSample) -> io::Result<()> {
        let time = sample.taken.wall.or(*dated);
        let (mut values, mut notes) = ([None; KNOWN], Vec::new());
        notes.extend(time.is_none().then(|| "time unknown".to_owned()));
        notes.extend(dated.map(|_| "time by the gateway".to_owned()));
        notes.extend(
            sample.insecure_origin().or_else(|| sample.patient_origin()).map(|origin| origin.to_string()),
        );
        notes.extend(
            sample.quantities.iter().any(alarms::is_arterial).then(|| Method::ARTERIAL_LINE.to_string()),
        );
        let (rhythm, mut rate) = (Rhythm::of(&sample.quantities).and_then(Result::ok), None);
        for quantity @ Quantity { code, unit, reading } in &sample.quantities {
            let column =
                KnownQuantity::ALL.iter().position(|known| *code == known.code && unit == known.unit);
            let place = column.and_then(|column| values.get_mut(column)).filter(|place| place.is_none());
            match (place, reading) {
                (Some(place), Ok(Measurement { value, quality, .. })) if quantity.is_plausible() => {
                    *place = Some((*value, *quality));
                }
                _ if *code == KnownQuantity::RHYTHM.code && rhythm.is_some() => {}
                (_, Ok(measured)) if *code == KnownQuantity::RHYTHM_RATE.code && column.is_some() => {
                    rate = Some(measured.value);
                }
                // Describe missing, implausible and unknown values in the text column. The wording is part of the
                // export format and must not change.
                _ => notes.push(
                    QuantityView::new(quantity)
                        .said()
                        .replace("lead off", "electrode off")
                        .replace("sensor saturated", "sensor at its end"),
                ),
            }
        }
        self.time(time);
        if self.device.as_ref().is_none_or(|(known, _)| known != device) {
            self.device = Some((*device, user_cell(&self.words.device(&device.to_string()))));
        }
        let who = self.device.as_ref().map_or("", |(_, who)| who);
        let simulated = if sample.simulated { "SIMULATED" } else { "" };
        write!(self.line, "\tsample\t{who}\t{}\t\t{simulated}\t", generated_cell(&notes.join("; "))).ok();
        self.numbers(&values, Some(sample.seq.0), time);
        self.line.push('\t');
        rhythm.map(|rhythm| write!(self.line, "{rhythm}"));
        self.line.push('\t');
        rate.iter().for_each(|rate| number(&mut self.line, *rate, self.decimals));
        self.end_line()
    }
}

impl<W: Write> Writer for Table<W> {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        let (mut values, mut score) = ([None; KNOWN], String::new());
        match entry {
            Entry::Sample(stored) => return self.sample(stored),
            Entry::Observation { observation, news2, withdrawn_by: None, .. } => {
                values = observed(observation);
                score.extend(news2.map(|points| points.to_string()));
            }
            _ => {}
        }
        for Row { kind, time, who, text, outcome } in self.words.rows(entry) {
            // What a released command does must not add rows to the released format.
            let is_implied = matches!(entry, Entry::RecordEntry(entry) if !entry.content.can_be_withdrawn());
            if is_implied || kind == "resuscitation" && text == Resuscitation::NotRecorded.to_string() {
                continue;
            }
            let time = time.as_deref().and_then(parsed);
            self.time(time);
            let is_typed = matches!(
                entry,
                Entry::Patient(_) | Entry::Alert { .. } | Entry::Message(_) | Entry::RecordEntry(_)
            );
            let text = if is_typed { user_cell(&text) } else { generated_cell(&text) };
            write!(
                self.line,
                "\t{kind}\t{}\t{text}\t{}\t\t{score}",
                user_cell(&who),
                generated_cell(&outcome)
            )
            .ok();
            self.numbers(&values, None, time);
            self.line += "\t\t";
            self.end_line()?;
        }
        Ok(())
    }
}

/// Maps a manual observation to the same columns as device measurements.
fn observed(observation: &Observation) -> [Option<(Decimal, Option<u8>)>; KNOWN] {
    let decimal = |value: f64| {
        let text = format!("{value:.3}");
        let (whole, part) = text.trim_end_matches('0').split_once('.')?;
        Some(Decimal {
            mantissa: format!("{whole}{part}").parse().ok()?,
            exponent: -i8::try_from(part.len()).ok()?,
        })
    };
    std::array::from_fn(|column| {
        let code = KnownQuantity::ALL.get(column)?.code;
        Some((decimal(observation.quantities().find(|(known, _)| known.code == code)?.1)?, None))
    })
}

fn number(line: &mut String, value: Decimal, decimals: Decimals) {
    let Decimal { mut mantissa, mut exponent } = value;
    while exponent < 0 && mantissa % 10 == 0 {
        (mantissa, exponent) = (mantissa / 10, exponent + 1);
    }
    match decimals {
        _ if exponent == 0 => write!(line, "{mantissa}"),
        Decimals::Any => write!(line, "{mantissa}E{exponent}"),
        Decimals::Point => write!(line, "{value}"),
        Decimals::Comma => line.write_str(&value.to_string().replace('.', ",")),
    }
    .ok();
}

/// Escapes generated text, which may start with user input. Text that starts with a letter cannot be read as a formula
/// or number.
fn generated_cell(text: &str) -> String {
    cell(text, false)
}

/// Escapes user-entered text, including text such as `May 5` that a spreadsheet would convert to a date.
fn user_cell(text: &str) -> String {
    let has_month = text.chars().take(3).all(char::is_alphabetic) && text.contains(char::is_numeric);
    cell(text, has_month && text.chars().count() <= DATE)
}

fn cell(text: &str, is_like_a_date: bool) -> String {
    if text.is_empty() {
        return String::new();
    }
    let text = sanitise_line(text);
    let mark = if is_like_a_date || !text.starts_with(char::is_alphabetic) { "'" } else { "" };
    format!("\"{mark}{}\"", text.replace('"', "\"\""))
}
