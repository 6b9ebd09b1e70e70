//! Writes a table that opens with default settings: CSV (RFC 4180) for programs, or a workbook for spreadsheets.

use std::{
    io::{self, Write},
    path::Path,
};

use host::{plain::local_datetime, table::row};
use protocol::time::UnixMillis;
use rust_xlsxwriter::{Format, Workbook, Worksheet, XlsxError};
use serde::Deserialize;

/// The rows of a worksheet. Further rows go on another one.
const WORKSHEET_ROWS: u32 = 1 << 20;
/// The most rows of a workbook that is built in memory.
const MEMORY_ROWS: u32 = 100_000;
/// The days from the spreadsheets' epoch to 1970.
const EPOCH_DAYS: f64 = 25_569.0;

/// The file format of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum SheetFormat {
    /// CSV in UTF-8 with commas and ISO 8601 times, for programs such as pandas and R.
    CsvUtf8,
    /// A workbook for Excel or LibreOffice.
    Xlsx,
}

/// A cell's value.
#[derive(Debug, Clone, PartialEq)]
pub enum Cell {
    Empty,
    Text(String),
    Number(f64),
    Time(UnixMillis),
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        if text.is_empty() { Self::Empty } else { Self::Text(text.into()) }
    }
}

impl From<Option<f64>> for Cell {
    fn from(number: Option<f64>) -> Self {
        number.map_or(Self::Empty, Self::Number)
    }
}

impl From<Option<UnixMillis>> for Cell {
    fn from(time: Option<UnixMillis>) -> Self {
        time.map_or(Self::Empty, Self::Time)
    }
}

struct Book {
    workbook: Workbook,
    is_on_disk: bool,
    time: Format,
    /// The next row of the last worksheet.
    row: u32,
}

/// A table with one header row.
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct Sheet<W> {
    pub to: W,
    header: Vec<String>,
    book: Option<Book>,
}

impl<W: Write + Send> Sheet<W> {
    /// Starts a table. A workbook's rows are buffered unencrypted in `scratch`; without it, their number is limited.
    ///
    /// # Errors
    /// If the write fails.
    pub fn new(to: W, format: SheetFormat, header: Vec<String>, scratch: Option<&Path>) -> io::Result<Self> {
        let mut sheet = Self { to, header, book: None };
        if format == SheetFormat::CsvUtf8 {
            let header: Vec<Cell> = sheet.header.iter().map(|name| name.as_str().into()).collect();
            return sheet.push(&header).map(|()| sheet);
        }
        let (mut workbook, time) = (Workbook::new(), Format::new().set_num_format("yyyy-mm-dd hh:mm:ss"));
        scratch.map(|folder| workbook.set_tempdir(folder)).transpose().map_err(failed)?;
        let mut book = Book { workbook, is_on_disk: scratch.is_some(), time, row: 0 };
        book.add_worksheet(&sheet.header).map_err(failed)?;
        Ok(Self { book: Some(book), ..sheet })
    }

    /// Adds a row. Missing cells at its end are empty.
    ///
    /// # Errors
    /// If the write fails, or a workbook in memory is full.
    pub fn push(&mut self, cells: &[Cell]) -> io::Result<()> {
        let Some(book) = &mut self.book else {
            let text = |at| match cells.get(at) {
                None | Some(Cell::Empty) => String::new(),
                Some(Cell::Text(text)) => text.clone(),
                Some(Cell::Number(number)) => number.to_string(),
                Some(Cell::Time(time)) => local_datetime(*time)
                    .map(|time| time.strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string())
                    .unwrap_or_default(),
            };
            let line = row((0..self.header.len()).map(text));
            return write!(self.to, "{}\r\n", line.strip_suffix('\n').unwrap_or(&line));
        };
        if !book.is_on_disk && book.row > MEMORY_ROWS {
            let message = format!(
                "a downloaded workbook holds at most {MEMORY_ROWS} rows; choose CSV or a shorter period"
            );
            return Err(io::Error::other(message));
        }
        book.push(&self.header, cells).map_err(failed)
    }

    /// Completes the file.
    ///
    /// # Errors
    /// If the write fails.
    pub fn finish(&mut self) -> io::Result<()> {
        if let Some(mut book) = self.book.take() {
            book.workbook.save_to_writer(&mut self.to).map_err(failed)?;
        }
        self.to.flush()
    }
}

impl Book {
    fn add_worksheet(&mut self, header: &[String]) -> Result<(), XlsxError> {
        let sheet = if self.is_on_disk {
            self.workbook.add_worksheet_with_constant_memory()?
        } else {
            self.workbook.add_worksheet()
        };
        sheet.set_freeze_panes(1, 0)?;
        for (column, name) in (0..).zip(header) {
            let width = u32::try_from(name.chars().count()).unwrap_or_default().max(if name == "text" {
                60
            } else {
                18
            });
            sheet.set_column_width(column, width + 2)?.write_string_with_format(
                0,
                column,
                name,
                &Format::new().set_bold(),
            )?;
        }
        self.row = 1;
        Ok(())
    }

    fn push(&mut self, header: &[String], cells: &[Cell]) -> Result<(), XlsxError> {
        if self.row == WORKSHEET_ROWS {
            self.add_worksheet(header)?;
        }
        let Self { workbook, time: format, row, .. } = self;
        let sheet: &mut Worksheet =
            workbook.worksheets_mut().last_mut().ok_or(XlsxError::RowColumnLimitError)?;
        for (column, cell) in (0..).zip(cells) {
            match cell {
                Cell::Empty => {}
                Cell::Text(text) => drop(sheet.write_string(*row, column, text)?),
                Cell::Number(number) => drop(sheet.write_number(*row, column, *number)?),
                Cell::Time(time) => {
                    // Spreadsheets have no time zones, so this is the local time.
                    let Some(time) = local_datetime(*time) else { continue };
                    let seconds =
                        time.timestamp().as_duration().as_secs_f64() + f64::from(time.offset().seconds());
                    sheet.write_number_with_format(*row, column, EPOCH_DAYS + seconds / 86_400.0, format)?;
                }
            }
        }
        *row += 1;
        Ok(())
    }
}

fn failed(error: XlsxError) -> io::Error {
    if let XlsxError::IoError(error) = error { error } else { io::Error::other(error) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_has_plain_numbers_offsets_and_no_formulas() {
        let mut sheet =
            Sheet::new(Vec::new(), SheetFormat::CsvUtf8, ["t", "a", "b", "c"].map(Into::into).into(), None)
                .unwrap();
        sheet.push(&[Cell::Time(UnixMillis(1_500)), Cell::Number(36.8), "=1+1, \"ü\"".into()]).unwrap();
        let text = String::from_utf8(sheet.to).unwrap();
        let (time, rest) = text.strip_prefix("t,a,b,c\r\n").unwrap().split_once(',').unwrap();
        assert_eq!(time.parse::<jiff::Timestamp>().unwrap().as_millisecond(), 1_500);
        assert_eq!(rest, "36.8,\"'=1+1, \"\"ü\"\"\",\r\n");
    }
}
