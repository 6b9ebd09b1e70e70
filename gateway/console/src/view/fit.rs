//! Truncates, pads and wraps text for the screen. `host::text` does the sanitising and word breaking.

use host::text::{columns, sanitise_line, wrap};
use ratatui::{
    style::Style,
    text::{Line, Span},
};

use super::palette::{marked, strong};
use crate::field::Field;

/// A private-use character that marks the cursor position while input is wrapped.
const CURSOR: char = '\u{e000}';

/// The characters between the digits of one value: `40.5`, `70/40`, `10:35`.
const SEPARATORS: [char; 3] = ['.', '/', ':'];

/// Truncates text to `width` columns with an ellipsis. It may cut within a word, because table columns are narrow,
/// but it omits a value that does not fit whole: `HR 19…` would misreport 190.
pub(super) fn cut(text: &str, width: usize) -> String {
    let text = sanitise_line(text);
    if columns(&text) <= width {
        return text;
    }
    let mark = if width > 0 { "…" } else { "" };
    let span = Span::raw(&text);
    let cells = span.styled_graphemes(Style::new()).map(|cell| cell.symbol);
    let kept = fitting(cells, width.saturating_sub(1)).concat();
    let before = kept.trim_end_matches(|c: char| c.is_ascii_digit() || SEPARATORS.contains(&c));
    let rest = text.get(kept.len()..).unwrap_or_default().trim_start_matches(SEPARATORS);
    let splits_value = before.ends_with(' ') && rest.starts_with(|c: char| c.is_ascii_digit());
    format!("{}{mark}", if splits_value { before } else { &kept })
}

/// Truncates a name. An id is abbreviated so that it keeps its distinguishing numbers: `hospital_2_patient_12` becomes
/// `h_2_p_12`.
pub(super) fn truncate_name(name: &str, width: usize) -> String {
    if columns(name) <= width
        || name.contains(' ')
        || !name.contains('_')
        || !name.ends_with(char::is_numeric)
    {
        return cut(name, width);
    }
    let words = name
        .split('_')
        .map(|word| word.get(..1).filter(|_| !word.contains(char::is_numeric)).unwrap_or(word));
    truncate_middle(&words.collect::<Vec<_>>().join("_"), width)
}

/// Truncates text in the middle, because room names can differ at either end: `Intensive 12`, `3 window`.
pub(super) fn truncate_middle(text: &str, width: usize) -> String {
    let text = sanitise_line(text);
    if columns(&text) <= width {
        return text;
    }
    let mark = if width > 0 { "…" } else { "" };
    let span = Span::raw(text);
    let cells: Vec<&str> = span.styled_graphemes(Style::new()).map(|cell| cell.symbol).collect();
    let room = width.saturating_sub(1);
    let begin = fitting(cells.iter().copied(), room / 2).concat();
    let mut end = fitting(cells.iter().rev().copied(), room - room / 2);
    end.reverse();
    begin + mark + &end.concat()
}

/// Takes the leading graphemes that fit in `room` columns, without scanning the rest.
fn fitting<'a>(cells: impl Iterator<Item = &'a str>, mut room: usize) -> Vec<&'a str> {
    let fits = |symbol: &&str| {
        let needed = columns(symbol);
        let fits = needed <= room;
        room = room.saturating_sub(needed);
        fits
    };
    cells.take_while(fits).collect()
}

/// Converts a count of lines or columns to `u16`, saturating.
pub(super) fn cells(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}

/// Truncates or pads text to exactly `width` columns.
pub(super) fn pad(text: &str, width: usize) -> String {
    let text = cut(text, width);
    let room = width.saturating_sub(columns(&text));
    text + &" ".repeat(room)
}

/// Text with a prefix, wrapped with a hanging indent.
#[derive(Debug, Default, Clone)]
pub(super) struct Row {
    before: Vec<Span<'static>>,
    text: String,
    style: Style,
}

impl Row {
    pub(super) fn new(text: impl Into<String>, style: Style) -> Self {
        Self::after(Vec::new(), text, style)
    }

    pub(super) fn plain(text: impl Into<String>) -> Self {
        Self::new(text, Style::new())
    }

    /// Builds a row with a bold label followed by text.
    pub(super) fn labelled(label: String, text: impl Into<String>) -> Self {
        Self::after(vec![Span::styled(label, strong())], text, Style::new())
    }

    /// Builds a row for a selectable list item, which is never wrapped.
    pub(super) fn choice(text: String, is_chosen: bool) -> Self {
        let style = if is_chosen { marked() } else { Style::new() };
        Self::after(vec![Span::styled(text, style)], "", style)
    }

    pub(super) fn after(before: Vec<Span<'static>>, text: impl Into<String>, style: Style) -> Self {
        Self { before, text: text.into(), style }
    }

    /// A row for an input field, with a cursor if it is active.
    pub(super) fn typed(label: String, field: &Field, is_active: bool) -> Self {
        let (before, after) = field.around_cursor();
        let cursor = if is_active { CURSOR.to_string() } else { String::new() };
        Self::after(vec![Span::raw(label)], format!("{before}{cursor}{after}"), strong())
    }

    fn indent(&self) -> usize {
        self.before.iter().map(Span::width).sum()
    }

    pub(super) fn width(&self) -> usize {
        self.indent() + columns(&self.text)
    }

    pub(super) fn lines(&self, width: usize) -> Vec<Line<'static>> {
        // If the prefix is long, start the text on the next line; beside it, only one word would fit per line.
        let is_below = self.indent() > width / 2 && self.width() > width;
        let indent = if is_below { 2 } else { self.indent() };
        let mut rows =
            wrap(&self.text, width.saturating_sub(indent)).into_iter().map(|row| self.styled(&row));
        let first = if is_below { None } else { rows.next() };
        let first: Line<'_> = self.before.iter().cloned().chain(first.into_iter().flatten()).collect();
        let below = rows.map(|row| std::iter::once(Span::raw(" ".repeat(indent))).chain(row).collect());
        std::iter::once(first).chain(below).collect()
    }

    fn styled(&self, row: &str) -> Vec<Span<'static>> {
        let Some((before, after)) = row.split_once(CURSOR) else {
            return vec![Span::styled(row.to_owned(), self.style)];
        };
        let mut rest = after.chars();
        let under = rest.next().unwrap_or(' ');
        vec![
            Span::styled(before.to_owned(), self.style),
            Span::styled(under.to_string(), marked()),
            Span::styled(rest.collect::<String>(), self.style),
        ]
    }
}

/// Truncates to `most` lines, ending the last with an ellipsis and the hint `whereto`.
pub(super) fn shorten(lines: &mut Vec<Line<'static>>, most: usize, whereto: &str, width: usize) {
    if lines.len() > most {
        lines.truncate(most);
        if let Some(last) = lines.last_mut() {
            let style = last.spans.last().map_or_else(Style::new, |span| span.style);
            let kept = cut(&last.to_string(), width.saturating_sub(columns(whereto) + 2));
            *last = Line::styled(format!("{}… {whereto}", kept.trim_end_matches('…')), style);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_never_shows_part_of_a_value() {
        assert_eq!([6, 7, 8].map(|width| cut("HR 190 > 130", width)), ["HR …", "HR 190…", "HR 190 …"]);
        assert_eq!([7, 8, 9].map(|width| cut("TEMP 40.5 high", width)), ["TEMP …"; 3]);
        assert_eq!(cut("BP 70/40 low", 8), "BP …");
        assert_eq!([cut("12345678", 5), cut("Bed P0012", 8)], ["1234…", "Bed P00…"], "ids are not values");
    }

    #[test]
    fn truncation_adds_an_ellipsis_and_keeps_graphemes_whole() {
        assert_eq!(
            [cut("abc", 3), cut("abcd", 3), cut("漢字漢", 5), cut("abc", 0)],
            ["abc", "ab…", "漢字…", ""]
        );
        assert_eq!(cut("e\u{301}e\u{301}e\u{301}", 2), "e\u{301}…");
        assert_eq!([pad("漢字漢", 4), pad("a", 2)], ["漢… ", "a "]);
        assert_eq!(
            [truncate_middle("Intensive 12", 6), truncate_middle("3 window", 7), truncate_middle("12", 5)],
            ["In… 12", "3 w…dow", "12"]
        );
    }

    #[test]
    fn long_rows_wrap_with_a_hanging_indent() {
        let render = |row: &Row, width| row.lines(width).iter().map(Line::to_string).collect::<Vec<_>>();
        let row = Row::after(vec!["ab  ".into()], "one two", Style::new());
        assert_eq!(render(&row, 20), ["ab  one two"]);
        assert_eq!(render(&row, 8), ["ab  one", "    two"]);
        assert_eq!(render(&row, 7), ["ab  ", "  one", "  two"], "the text does not fit beside the prefix");
        assert_eq!(render(&Row::default(), 7), [""]);
        let typed = Row::typed("to: ".into(), &Field::with(9, "Fire"), true).lines(9);
        assert_eq!(typed[0].to_string(), "to: Fire ", "the cursor takes one column");
        let mut lines = row.lines(8);
        shorten(&mut lines, 1, "l: all", 12);
        assert_eq!(lines[0].to_string(), "ab … l: all");
    }
}
