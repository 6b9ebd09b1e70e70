//! A lenient CSV parser for files from users, spreadsheets and devices. It accepts comma, semicolon or tab separators,
//! quoted cells, headers in any case, title rows, and decimal commas if the separator is not a comma. Callers define
//! the columns.

pub use csv::StringRecord;
use csv::{ReaderBuilder, WriterBuilder};
use thiserror::Error;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::TableError as BadTable;

/// Maximum row length in bytes.
const MAX_ROW: usize = 1024;
/// Maximum row length in a table that staff import, which may have notes.
const MAX_IMPORTED_ROW: usize = 16 << 10;
/// A row appended to the text. Only a quote that is never closed can keep it from being read as a row.
const END: &str = "\u{1}";
/// Maximum number of rows: enough for five hours of samples at 100 Hz.
const MAX_ROWS: usize = 2_000_000;
/// The number of leading rows searched for the header.
const HEAD: usize = 20;

/// An error parsing a table.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TableError {
    /// A required column is missing.
    #[error("has no column {0:?}")]
    NoColumn(&'static str),
    /// A line has invalid content.
    #[error("line {line}: {what}")]
    Line {
        /// The line number, starting at 1.
        line: usize,
        /// A description of the problem with the line.
        what: String,
    },
    /// The text cannot be parsed as a table.
    #[error("is not a valid table: {0}")]
    None(String),
    /// The columns cannot be identified.
    #[error("{0}")]
    Columns(String),
}

/// A parsed CSV table. Lines starting with `#` are comments.
#[derive(Debug)]
pub struct Table {
    /// The non-empty rows, each with its line number.
    rows: Vec<(usize, StringRecord)>,
}

impl Table {
    /// Parses text as a table, detecting its separator.
    ///
    /// # Errors
    /// [`TableError::Line`] for a row that is too long, or a quote that is never closed.
    pub fn parse(text: &str) -> Result<Self, TableError> {
        Self::read(text, Some(b'#'), MAX_ROW)
    }

    /// Like [`Self::parse`], but a line that starts with `#` is a row too.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn parse_all(text: &str) -> Result<Self, TableError> {
        Self::read(text, None, MAX_IMPORTED_ROW)
    }

    fn read(text: &str, comment: Option<u8>, max_row: usize) -> Result<Self, TableError> {
        let (separator, text) = (separator(text, comment.is_some()), format!("{text}\n{END}\n"));
        let mut reader = ReaderBuilder::new()
            .delimiter(separator)
            .comment(comment)
            .has_headers(false)
            .flexible(true)
            .from_reader(text.as_bytes());
        let (mut rows, mut row) = (Vec::<(usize, StringRecord)>::new(), StringRecord::new());
        loop {
            let read = reader.read_record(&mut row).map_err(|error| TableError::None(error.to_string()))?;
            let end = usize::try_from(reader.position().byte()).unwrap_or(usize::MAX);
            if !read || end >= text.len() && row.as_slice() == END {
                return Ok(Self { rows });
            }
            // Derive the line number from the row's end, because its start position may include preceding comments.
            let within = row.iter().map(|cell| cell.matches('\n').count()).sum::<usize>();
            let next = usize::try_from(reader.position().line()).unwrap_or(usize::MAX);
            let is_unclosed = end >= text.len();
            let ended = usize::from(!is_unclosed && text.get(..end).is_some_and(|read| read.ends_with('\n')));
            let line = next.saturating_sub(ended + within).max(1);
            // Two stray quotes would turn the rows between them into one cell.
            let width = rows.last().map_or(0, |(_, previous)| previous.len());
            let is_row = |line: &str| width > 1 && line.matches(char::from(separator)).count() + 1 == width;
            if is_unclosed || row.iter().any(|cell| cell.lines().skip(1).any(is_row)) {
                let what = "has a quote that is never closed, or that encloses other rows".into();
                return Err(TableError::Line { line, what });
            }
            if row.as_slice().len() > max_row {
                return Err(TableError::Line { line, what: format!("is longer than {max_row} bytes") });
            }
            row.trim();
            if row.iter().all(str::is_empty) {
                continue;
            }
            if rows.len() == MAX_ROWS {
                return Err(TableError::Line { line, what: format!("exceeds the limit of {MAX_ROWS} rows") });
            }
            let row = if separator == b',' { row.clone() } else { row.iter().map(with_point).collect() };
            rows.push((line, row));
        }
    }

    /// Returns every row with its line number, including title and header rows.
    #[must_use]
    pub fn rows(&self) -> &[(usize, StringRecord)] {
        &self.rows
    }

    /// Finds the header row that contains all `names`, ignoring case. Returns its index and the position of each
    /// column.
    ///
    /// # Errors
    /// [`TableError::NoColumn`].
    pub fn head(&self, names: &[&'static str]) -> Result<(usize, Vec<usize>), TableError> {
        let place = |row: &StringRecord, name: &'static str| {
            row.iter().position(|cell| cell.eq_ignore_ascii_case(name)).ok_or(TableError::NoColumn(name))
        };
        let places = |row: &StringRecord| -> Result<Vec<usize>, TableError> {
            names.iter().map(|name| place(row, name)).collect()
        };
        let mut head = self.rows.iter().take(HEAD).enumerate();
        let found = head.find_map(|(at, (_, row))| Some((at, places(row).ok()?)));
        found.map_or_else(
            || {
                // To report the missing column, treat the first of the widest rows as the header.
                let rows = self.rows.iter().take(HEAD).map(|(_, row)| row);
                let widest = rows.rev().max_by_key(|row| row.len());
                Ok((0, places(&widest.cloned().unwrap_or_default())?))
            },
            Ok,
        )
    }

    /// Returns the line number and the named columns' cells for each row below the header.
    ///
    /// # Errors
    /// [`TableError::NoColumn`]; [`TableError::Line`] for a row that has too few cells.
    pub fn columns<const N: usize>(
        &self,
        names: [&'static str; N],
    ) -> Result<Vec<(usize, [&str; N])>, TableError> {
        let (head, places) = self.head(&names)?;
        self.rows.iter().skip(head + 1).map(|(line, row)| Ok((*line, cells(*line, row, &places)?))).collect()
    }

    /// Like [`Self::columns`], but parses every cell as a number.
    ///
    /// # Errors
    /// As [`Self::columns`], and [`TableError::Line`] for a cell that is not a finite number.
    pub fn numbers<const N: usize>(&self, names: [&'static str; N]) -> Result<Vec<[f64; N]>, TableError> {
        let row = |(line, cells): (usize, [&str; N])| {
            let mut numbers = [0.0; N];
            for (number, cell) in numbers.iter_mut().zip(cells) {
                *number = finite(line, cell)?;
            }
            Ok(numbers)
        };
        self.columns(names)?.into_iter().map(row).collect()
    }
}

fn cells<'a, const N: usize>(
    line: usize,
    row: &'a StringRecord,
    places: &[usize],
) -> Result<[&'a str; N], TableError> {
    let mut cells = [""; N];
    for (cell, place) in cells.iter_mut().zip(places) {
        let missing = || TableError::Line { line, what: format!("has no field {}", place + 1) };
        *cell = row.get(*place).ok_or_else(missing)?;
    }
    Ok(cells)
}

/// Formats a CSV row with its line ending, escaping cells that a spreadsheet would run as formulas.
pub fn row(cells: impl Iterator<Item = String>) -> String {
    let as_text = |cell: String| {
        let is_formula =
            cell.starts_with(['=', '+', '-', '@', '\t', '\r']) && cell.len() > 1 && number(&cell).is_none();
        if is_formula { format!("'{cell}") } else { cell }
    };
    let mut writer = WriterBuilder::new().from_writer(Vec::new());
    // Writing to memory cannot fail, and the output is UTF-8 because the cells are.
    writer.write_record(cells.map(as_text)).ok();
    writer.into_inner().ok().and_then(|row| String::from_utf8(row).ok()).unwrap_or_default()
}

/// Parses a cell as a finite number.
///
/// # Errors
/// [`TableError::Line`].
pub fn finite(line: usize, cell: &str) -> Result<f64, TableError> {
    number(cell).ok_or_else(|| TableError::Line { line, what: format!("{cell:?} is not a number") })
}

/// Parses a cell as a finite number, or returns `None`.
#[must_use]
pub fn number(cell: &str) -> Option<f64> {
    cell.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Detects the separator as the one found in the most lines, since titles and free text can mislead. On a tie the comma
/// loses, because it may be a decimal comma.
fn separator(text: &str, has_comments: bool) -> u8 {
    let lines = text.lines().filter(|line| !(has_comments && line.starts_with('#'))).take(HEAD);
    let have = |separator: u8| {
        let outside_quotes =
            |line: &str| line.split('"').step_by(2).any(|part| part.contains(char::from(separator)));
        lines.clone().filter(|line| outside_quotes(line)).count()
    };
    b"|,;\t".iter().copied().max_by_key(|separator| have(*separator)).unwrap_or(b',')
}

/// Converts a decimal comma to a point: `1,5` becomes `1.5`.
fn with_point(cell: &str) -> String {
    let is_number = cell.chars().all(|c| c.is_ascii_digit() || "+-,eE".contains(c));
    if is_number { cell.replacen(',', ".", 1) } else { cell.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_line_is_numbered_correctly_without_newline() {
        for text in ["t\n1\n2", "t\n1\n2\n", "t\r\n1\r\n2\r\n"] {
            assert_eq!(Table::parse(text).unwrap().rows()[2].0, 3, "{text:?}");
        }
    }

    fn refused(text: &str) -> String {
        match Table::parse(text).and_then(|table| table.numbers(["t", "v"])) {
            Ok(numbers) => panic!("{numbers:?}"),
            Err(fault) => fault.to_string(),
        }
    }

    #[test]
    fn columns_are_found_by_name_and_comments_skipped() {
        let table = Table::parse("# a\nx, v ,t\n1,2,3\n\n#\n4,5.5,6e1\n").unwrap();
        assert_eq!(table.numbers(["t", "v"]).unwrap(), [[3.0, 2.0], [60.0, 5.5]]);
        assert_eq!(table.columns(["t", "v"]).unwrap().last(), Some(&(6, ["6e1", "5.5"])));
    }

    #[test]
    fn csv_dialects_parse_alike() {
        for saved in [
            "t,v,remark\n1,2.5,still\n2,3.5,still\n",
            "t;v;remark\n1;2.5;still\n2;3.5;still",
            "t;v;remark\n1;2,5;still\n2;3,5;still\n;;\n",
            "t\tv\tremark\n1\t2.5\tstill, warm\n2\t3.5\tstill; cold\n",
            "\"t\",\"v\",\"remark\"\n\"1\",\"2.5\",\"still, warm\"\n\"2\",\"3.5\",\"he said \"\"cold; wet\"\"\"\n",
            "remark,T,V\n\"two\nlines, and a comma\",1,2.5\n,2,3.5\n",
            "Recording of Monday\n\nT , V\n1 , 2.5\n2 , 3.5\n",
        ] {
            let numbers = Table::parse(saved).and_then(|table| table.numbers(["t", "v"]));
            assert_eq!(numbers.unwrap(), [[1.0, 2.5], [2.0, 3.5]], "{saved}");
        }
    }

    #[test]
    fn parse_errors_report_line_number() {
        assert_eq!(refused(""), "has no column \"t\"");
        assert_eq!(refused("t,w\n"), "has no column \"v\"");
        assert_eq!(refused("t,v\n1,2\n3\n"), "line 3: has no field 2");
        assert_eq!(refused("t,v,w\n1,2,\"a\nb\"\n3,\"1,234\",\n"), "line 4: \"1,234\" is not a number");
        for hostile in ["NaN", "inf", "-inf", "1e999", "", "x", "0x10", "1 2", "\u{663}"] {
            assert!(refused(&format!("t,v\n1,{hostile}\n")).starts_with("line 2: "), "{hostile}");
        }
        assert!(refused(&format!("t,v\n1,{}\n", "2".repeat(2000))).contains("longer than"));
        assert!(refused(&format!("t,v\n1,\"2\n{}", "3,4\n".repeat(2000))).contains("never closed"));
    }
}
