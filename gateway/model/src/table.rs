//! The reader for tables that users import. It decodes the file, finds the header by the usual names of its columns,
//! and accounts for every line.

use std::collections::BTreeMap;

use host::{
    file,
    table::{StringRecord, Table, TableError},
};
use jiff::{civil::Date, fmt::strtime};

/// The number of leading rows searched for the header.
const HEAD: usize = 20;

/// A column that an import understands.
#[derive(Debug, Clone, Copy)]
pub struct Column {
    name: &'static str,
    /// Other headings, separated by spaces and written as [`heading`] returns them.
    aliases: &'static str,
    is_required: bool,
}

impl Column {
    pub const fn required(name: &'static str, aliases: &'static str) -> Self {
        Self { name, aliases, is_required: true }
    }

    pub const fn optional(name: &'static str, aliases: &'static str) -> Self {
        Self { name, aliases, is_required: false }
    }

    /// The positions of the header's cells that name this column. Its own name takes precedence over an alias.
    fn places(&self, header: &StringRecord) -> Vec<usize> {
        let find = |is_match: &dyn Fn(&str) -> bool| -> Vec<usize> {
            header.iter().enumerate().filter(|(_, cell)| is_match(&heading(cell))).map(|(at, _)| at).collect()
        };
        let exact = find(&|cell| cell == heading(self.name));
        if exact.is_empty() { find(&|cell| self.is_alias(cell)) } else { exact }
    }

    fn is_alias(&self, heading: &str) -> bool {
        self.aliases.split_whitespace().any(|alias| alias == heading)
    }
}

/// Reduces a heading to lower-case letters and digits, without a unit in brackets.
fn heading(cell: &str) -> String {
    let name = cell.split(['(', '[']).next().unwrap_or_default();
    host::ascii::text(name).chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase()
}

/// A user's table with its columns identified.
#[derive(Debug)]
pub struct UserTable {
    pub header: StringRecord,
    places: BTreeMap<&'static str, usize>,
    rows: Vec<(usize, StringRecord)>,
    /// The skipped lines, and any assumption about the file. Show them to the user.
    pub notices: Vec<String>,
}

/// A data row of a [`UserTable`].
#[derive(Debug, Clone, Copy)]
pub struct Row<'a> {
    pub line: usize,
    pub cells: &'a StringRecord,
    table: &'a UserTable,
}

impl UserTable {
    /// Reads a file's content. A line that starts with `#` is data if it has the table's columns.
    ///
    /// # Errors
    /// If the file is not a text table, or a column is missing or doubled.
    pub fn read(bytes: &[u8], columns: &[Column]) -> Result<Self, TableError> {
        let mut notices = Vec::new();
        let table = Table::parse_all(&decode(bytes, &mut notices)?)?;
        let known =
            |row: &StringRecord| columns.iter().filter(|column| !column.places(row).is_empty()).count();
        let is_complete =
            |row: &StringRecord| columns.iter().all(|it| !it.is_required || !it.places(row).is_empty());
        // A comment may list the columns too, so the later row wins unless only it is a comment.
        let head = table.rows().iter().take(HEAD).enumerate().rev();
        let head = head.max_by_key(|(_, (_, row))| (is_complete(row), known(row), !is_marked(row)));
        let (head, header) = head.map(|(at, (_, row))| (at, row.clone())).unwrap_or_default();
        let (mut places, mut missing) = (BTreeMap::new(), Vec::new());
        for column in columns {
            let name = |at: usize| format!("{:?} (column {})", header.get(at).unwrap_or_default(), at + 1);
            match column.places(&header)[..] {
                [] => missing.extend(column.is_required.then(|| format!("{:?}", column.name))),
                [only] => {
                    places.insert(column.name, only);
                    let others = header
                        .iter()
                        .enumerate()
                        .filter(|(at, cell)| *at != only && column.is_alias(&heading(cell)));
                    notices.extend(
                        others.map(|(at, _)| format!("{} is not used, because {} is", name(at), name(only))),
                    );
                }
                [one, other, ..] => {
                    let (one, other) = (name(one), name(other));
                    return Err(TableError::Columns(format!(
                        "has two columns for {}: {one} and {other}; remove or rename one",
                        column.name
                    )));
                }
            }
        }
        if !missing.is_empty() {
            let found: Vec<String> = header.iter().take(30).map(|cell| format!("{cell:.40}")).collect();
            let found = if found.is_empty() {
                "it is empty".into()
            } else {
                format!("its headings are: {}", found.join(", "))
            };
            return Err(TableError::Columns(format!("has no column {}; {found}", missing.join(", "))));
        }
        let needed =
            columns.iter().filter(|column| column.is_required).filter_map(|column| places.get(column.name));
        let needed = needed.max().map_or(header.len(), |last| last + 1).max(2);
        let mut rows = Vec::new();
        for (at, (line, row)) in table.rows().iter().enumerate().filter(|(at, _)| *at != head) {
            if at < head {
                notices.push(format!("line {line} was skipped: it is above the header"));
            } else if is_marked(row) && row.len() < needed
                || is_marked(row) && row.iter().skip(1).all(str::is_empty)
            {
                notices.push(format!("line {line} was skipped: it is a comment"));
            } else if *row == header {
                notices.push(format!("line {line} was skipped: it repeats the header"));
            } else {
                rows.push((*line, row.clone()));
            }
        }
        Ok(Self { header, places, rows, notices })
    }

    pub fn rows(&self) -> impl ExactSizeIterator<Item = Row<'_>> {
        self.rows.iter().map(|(line, cells)| Row { line: *line, cells, table: self })
    }

    pub fn has(&self, column: &str) -> bool {
        self.places.contains_key(column)
    }

    /// The unit in a column's heading: `mmHg` for `BP (mmHg)`.
    pub fn unit(&self, column: &str) -> Option<&str> {
        let (_, unit) = self.header.get(*self.places.get(column)?)?.split_once(['(', '['])?;
        Some(unit.trim_end_matches([')', ']']).trim())
    }

    /// The headings of the columns that the import does not use.
    pub fn unused(&self) -> impl Iterator<Item = &str> {
        let is_unused =
            |(at, cell): &(usize, &str)| !cell.is_empty() && !self.places.values().any(|place| place == at);
        self.header.iter().enumerate().filter(is_unused).map(|(_, cell)| cell)
    }
}

fn is_marked(row: &StringRecord) -> bool {
    row.get(0).is_some_and(|first| first.starts_with('#'))
}

/// Decodes Unicode, or else the code page in which Excel saves plain CSV in Western Europe and the Americas.
fn decode(bytes: &[u8], notices: &mut Vec<String>) -> Result<String, TableError> {
    // The magic bytes of ZIP (.xlsx, .ods) and of .xls files.
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err(TableError::Columns("is a spreadsheet workbook; save it as CSV".into()));
    }
    let has_utf8 = || bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    let decoded = file::text(bytes).or_else(|error| {
        if bytes.contains(&0) || has_utf8() {
            return Err(error);
        }
        notices
            .push("the file is not UTF-8, so it was read as Windows-1252; check any accented letters".into());
        file::text(encoding_rs::WINDOWS_1252.decode_without_bom_handling(bytes).0.as_bytes())
    });
    decoded.map_err(|error| TableError::None(error.to_string()))
}

impl<'a> Row<'a> {
    /// A column's cell, unless it is empty.
    pub fn get(&self, column: &str) -> Option<&'a str> {
        self.cells.get(*self.table.places.get(column)?).filter(|cell| !cell.is_empty())
    }

    /// Checks that no separator inside a cell has shifted the columns.
    ///
    /// # Errors
    /// A message if the row has more cells than the header.
    pub fn check_width(&self) -> Result<(), String> {
        if self.cells.iter().skip(self.table.header.len()).all(str::is_empty) {
            return Ok(());
        }
        Err("the row has more cells than the header; check for an unquoted decimal comma or a comma in a name".into())
    }

    /// Parses a column's date. The column's other dates decide whether 01/02/1950 starts with the day or the month.
    ///
    /// # Errors
    /// A message if the date is invalid or ambiguous.
    pub fn date(&self, column: &str) -> Result<Option<Date>, String> {
        let Some(cell) = self.get(column) else { return Ok(None) };
        let hint = "write it as 1950-02-01";
        match readings(cell) {
            [None, None] => Err(format!("{cell:?} is not a date with a four-digit year; {hint}")),
            [Some(one), Some(other)] if one != other => {
                let all = || self.table.rows().filter_map(|row| row.get(column)).map(readings);
                let day_first = all().any(|dates| matches!(dates, [Some(_), None]));
                if day_first == all().any(|dates| matches!(dates, [None, Some(_)])) {
                    return Err(format!("{cell:?} could be {one} or {other}; {hint}"));
                }
                Ok(Some(if day_first { one } else { other }))
            }
            [one, other] => Ok(one.or(other)),
        }
    }
}

/// A date read with the day first and with the month first. Both are the same if its form leaves no doubt.
fn readings(cell: &str) -> [Option<Date>; 2] {
    // Spreadsheets append midnight to a date.
    let text = [" 00:00:00", "T00:00:00", " 00:00", " 0:00"]
        .iter()
        .fold(cell, |text, time| text.trim_end_matches(time));
    let read = |forms: &[&str]| {
        let date =
            |form: &&str| strtime::parse(form, text).ok()?.to_date().ok().filter(|date| date.year() >= 1_000);
        forms.iter().find_map(date)
    };
    let certain = [
        "%Y-%m-%d",
        "%Y/%m/%d",
        "%Y.%m.%d",
        "%d.%m.%Y",
        "%d %b %Y",
        "%d %B %Y",
        "%d-%b-%Y",
        "%b %d, %Y",
        "%B %d, %Y",
    ];
    let certain = read(&certain).or_else(|| read(&["%Y%m%d"]).filter(|_| text.len() == 8));
    [certain.or_else(|| read(&["%d/%m/%Y", "%d-%m-%Y"])), certain.or_else(|| read(&["%m/%d/%Y", "%m-%d-%Y"]))]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const COLUMNS: [Column; 3] = [
        Column::required("name", "patientname"),
        Column::required("born", "dob dateofbirth"),
        Column::optional("room", "bed"),
    ];

    fn read(text: &str) -> Result<UserTable, String> {
        UserTable::read(text.as_bytes(), &COLUMNS).map_err(|error| error.to_string())
    }

    #[test]
    fn hash_line_with_the_tables_columns_is_data() {
        let table = read("Ward 3\n#,Patient name,DOB\n#1,A,x\n# a remark\n2,B,y\n# another,,\n").unwrap();
        assert_eq!(
            Vec::from_iter(table.rows().map(|row| (row.line, row.get("name").unwrap()))),
            [(3, "A"), (5, "B")]
        );
        assert_eq!(
            table.notices.iter().map(|notice| &notice[..6]).collect::<Vec<_>>(),
            ["line 1", "line 4", "line 6"]
        );
    }

    #[test]
    fn comment_with_a_separator_is_no_row() {
        let table =
            UserTable::read(b"name,room,born\n# Monday, ward 3\n", &[Column::optional("name", "")]).unwrap();
        assert_eq!((table.rows().len(), table.notices.len()), (0, 1));
    }

    #[test]
    fn missing_and_doubled_columns_are_named() {
        assert_eq!(
            read("who,when\n").unwrap_err(),
            "has no column \"name\", \"born\"; its headings are: who, when"
        );
        assert!(
            read("name,DOB,Date of birth\n")
                .unwrap_err()
                .starts_with("has two columns for born: \"DOB\" (column 2)")
        );
        assert!(read("name,born,dob\n").unwrap().notices[0].starts_with("\"dob\" (column 3) is not used"));
    }

    #[test]
    fn stray_quotes_cannot_swallow_rows() {
        for text in [
            "name,born,room\nA,x,\"1\nB,y,2\n",
            "name,born,room\nA,x,\"1\nB,y,2\nC,z,3\"\n",
            "name,born\nA,\"x",
        ] {
            assert!(
                read(text).unwrap_err().starts_with("line 2: has a quote that is never closed"),
                "{text}"
            );
        }
        assert_eq!(read("name,born,room\nA,x,\"first, and\nsecond line\"\n").unwrap().rows().len(), 1);
    }

    #[test]
    fn windows_code_page_is_read_and_reported() {
        let table = UserTable::read(b"name;born\r\nM\xfcller;x\r\n", &COLUMNS).unwrap();
        assert_eq!(table.rows().next().unwrap().get("name"), Some("Müller"));
        assert!(table.notices[0].contains("Windows-1252"));
    }

    #[test]
    fn date_order_comes_from_the_column_and_is_never_guessed() {
        let first = |dates: &[&str]| {
            let table = read(&format!("name;born\nA;{}", dates.join("\nA;"))).unwrap();
            table.rows().next().unwrap().date("born").map(|date| date.unwrap().to_string())
        };
        for dates in [
            &["1.2.1950"][..],
            &["1 Feb 1950"],
            &["19500201"],
            &["1950-02-01 00:00:00"],
            &["01/02/1950", "13/02/1950"],
            &["2/1/1950", "2/13/1950"],
        ] {
            assert_eq!(first(dates).as_deref(), Ok("1950-02-01"), "{dates:?}");
        }
        for dates in
            [&["01/02/1950"][..], &["01/02/1950", "13/02/1950", "02/13/1950"], &["01.02.50"], &["18295"]]
        {
            assert!(first(dates).unwrap_err().ends_with("write it as 1950-02-01"), "{dates:?}");
        }
    }

    proptest! {
        #[test]
        fn every_line_is_a_row_or_is_named(lines in prop::collection::vec("[#a]{1,2}(,[#a \"]{0,2}){0,3}", 0..8)) {
            let Ok(table) = read(&format!("name,born,room\n{}", lines.join("\n"))) else { return Ok(()) };
            let continued: usize = table.rows().flat_map(|row| row.cells).map(|cell| cell.matches('\n').count()).sum();
            let has_quotes = lines.concat().contains('"');
            prop_assert!(has_quotes && continued < lines.len() || table.rows().len() + table.notices.len() == lines.len());
        }
    }
}
