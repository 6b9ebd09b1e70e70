//! Sanitises and wraps untrusted text for a terminal, so that it cannot move the cursor or change the text direction
//! and loses no words. Widths are in columns, not characters or bytes.

use ratatui::{style::Style, text::Span};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{NO_BREAK_SPACE as KEPT_TOGETHER, sanitise_line as harmless, truncate_to_width as begin};

/// A non-breaking space.
pub const NO_BREAK_SPACE: char = '\u{a0}';

/// Wraps text to `width` columns, splitting only words longer than a row. A character wider than `width` gets its own
/// row. Consecutive blank lines collapse into one to save scrolling.
#[must_use]
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut rows: Vec<String> = Vec::new();
    for line in text.trim().lines() {
        let line = sanitise_line(line);
        if line.trim().is_empty() && rows.last().is_some_and(String::is_empty) {
            continue;
        }
        let (mut row, mut used) = (String::new(), 0);
        for word in line.split_inclusive(' ') {
            if used > 0 && used + columns(word.trim_end()) > width {
                rows.push(std::mem::take(&mut row).trim_end().to_owned());
                used = 0;
            }
            // Iterate by grapheme, as terminal cells do, so that an accent stays with its letter.
            for cell in Span::raw(word).styled_graphemes(Style::new()) {
                let wide = columns(cell.symbol);
                if used > 0 && used + wide > width {
                    if cell.symbol == " " {
                        break;
                    }
                    rows.push(std::mem::take(&mut row));
                    used = 0;
                }
                row.push_str(cell.symbol);
                used += wide;
            }
        }
        rows.push(row.trim_end().to_owned());
    }
    rows.into_iter().map(|row| row.replace(NO_BREAK_SPACE, " ")).collect()
}

/// Returns the display width of a text in terminal columns.
#[must_use]
pub fn columns(text: &str) -> usize {
    Span::raw(text).width()
}

/// Truncates text to one row of `width` columns (at least five), ending with ` ..` if it was shortened.
#[must_use]
pub fn truncate_to_width(text: &str, width: usize) -> String {
    let line = sanitise_line(text).split_whitespace().collect::<Vec<_>>().join(" ");
    if columns(&line) <= width {
        return line;
    }
    let first = wrap(&line, width.saturating_sub(3)).into_iter().next().unwrap_or_default();
    format!("{first} ..")
}

/// Sanitises text into one line that is safe for a terminal. Control characters become spaces. Bidirectional controls,
/// which could make "on" read as "no", are removed; right-to-left letters are preserved.
#[must_use]
pub fn sanitise_line(text: &str) -> String {
    // Unicode's bidirectional controls: <https://www.unicode.org/reports/tr9/#Directional_Formatting_Characters>
    let turns = |c: &char| matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let ends_line = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
    text.chars().filter(|c| !turns(c)).map(|c| if ends_line(c) { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrap_splits_only_words_longer_than_a_row() {
        assert_eq!(wrap("Leave by the west stairs", 12), ["Leave by the", "west stairs"]);
        assert_eq!(wrap("a abcdefgh b", 3), ["a", "abc", "def", "gh", "b"]);
        assert_eq!(wrap("one\ttwo\r\n\n\n\nthree\u{1b}[31m", 20), ["one two", "", "three [31m"]);
        assert_eq!(wrap("press\u{a0}q now", 8), ["press q", "now"]);
    }

    /// Covers text whose column width differs from its character count: wide characters, accents and composite emoji.
    #[test]
    fn wrap_respects_width_and_loses_no_text() {
        let hostile = [
            "漢字".repeat(50),
            "x".repeat(1_000),
            "e\u{301} ".repeat(40),
            "\u{2764}\u{fe0f}".repeat(40),
            "👩‍👩‍👧 家族 ".repeat(20),
        ];
        for text in hostile {
            for width in [2, 3, 7, 40] {
                let rows = wrap(&text, width);
                assert!(rows.iter().all(|row| columns(row) <= width), "{width}: {rows:?}");
                let bare = |text: &str| text.replace(' ', "");
                assert_eq!(bare(&rows.concat()), bare(&text));
            }
        }
        assert!(
            !wrap("漢字", 1).is_empty() && !wrap("x", 0).is_empty(),
            "wrapping must terminate when a character is wider than the row"
        );
    }

    #[test]
    fn only_long_text_is_truncated() {
        assert_eq!(
            truncate_to_width("Fire on floor 2.\nLeave by the west stairs.", 22),
            "Fire on floor 2. .."
        );
        assert_eq!(truncate_to_width("Fire on\nfloor 2.", 22), "Fire on floor 2.");
    }

    #[test]
    fn control_and_bidi_characters_are_removed() {
        let hostile = "on\u{202e}eriF\u{202c} \u{2067}\u{1b}[2J\u{9b}31m\u{7}\u{2029}\u{200f}x \u{5d0}";
        for text in
            [wrap(hostile, 40).concat(), truncate_to_width(hostile, 40), truncate_to_width(hostile, 9)]
        {
            let is_harmful =
                |c: char| c.is_control() || "\u{202e}\u{202c}\u{2067}\u{2029}\u{200f}".contains(c);
            assert!(text.starts_with("oneriF") && !text.contains(is_harmful), "{text:?}");
        }
        assert!(wrap(hostile, 40).concat().ends_with("x \u{5d0}"), "right-to-left letters are preserved");
    }
}
