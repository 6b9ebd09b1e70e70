//! ASCII fallback for terminals whose locale lacks Unicode: replaces frames, bars and dots, and strips accents. Callers
//! apply it when drawing cells and printing lines.

use std::{borrow::Cow, env, sync::LazyLock};

use deunicode::deunicode_char;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::is_ascii_only as is_all_there_is;

/// Whether the terminal supports only ASCII.
#[must_use]
pub fn is_ascii_only() -> bool {
    static ANSWER: LazyLock<bool> = LazyLock::new(|| !shows_unicode(|name| env::var(name).ok()));
    *ANSWER
}

/// Whether the locale uses UTF-8. With no locale set, a modern Unicode terminal is assumed.
fn shows_unicode(variable: impl Fn(&str) -> Option<String>) -> bool {
    let mut named = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().filter_map(variable);
    let locale = named.find(|locale| !locale.is_empty());
    locale.is_none_or(|locale| locale.to_lowercase().replace('-', "").contains("utf8"))
}

/// Transliterates text to ASCII.
#[must_use]
pub fn text(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return text.into();
    }
    let mut plain = String::with_capacity(text.len());
    for c in text.chars() {
        match drawn(c) {
            Some(drawn) => plain.push(drawn),
            None => plain += deunicode_char(c).unwrap_or("?"),
        }
    }
    plain.into()
}

/// Converts a terminal cell's symbol to a single ASCII character.
pub(crate) fn cell(symbol: &str) -> char {
    let first = symbol.chars().next().unwrap_or(' ');
    let letter = || deunicode_char(first).and_then(|letters| letters.chars().next());
    drawn(first).or_else(letter).unwrap_or('?')
}

/// Maps box-drawing, block and Braille characters to ASCII look-alikes. ASCII passes through.
fn drawn(c: char) -> Option<char> {
    Some(match c {
        c if c.is_ascii() => c,
        // Blank out the degree sign, which would otherwise become "deg", or "d" in a single cell.
        '\u{a0}' | '°' => ' ',
        '─' | '━' | '═' | '╌' | '┄' | '┈' => '-',
        '│' | '┃' | '║' | '╎' | '┆' | '┊' => '|',
        '\u{2500}'..='\u{257f}' => '+',
        '▀' => '"',
        '▁' => '_',
        '▂' => '.',
        '▃' => '-',
        '▄' => 'o',
        '▅' => '=',
        '▆' => '*',
        '▇' => '%',
        '\u{2580}'..='\u{259f}' => '#',
        '\u{2800}'..='\u{28ff}' => dots(u32::from(c) - 0x2800),
        _ => return None,
    })
}

/// Approximates a Braille pattern with an ASCII character at the height of its dots.
const fn dots(pattern: u32) -> char {
    const UPPER: u32 = 0x01 | 0x08;
    const MIDDLE: u32 = 0x02 | 0x10 | 0x04 | 0x20;
    const LOWER: u32 = 0x40 | 0x80;
    match (pattern & UPPER != 0, pattern & MIDDLE != 0, pattern & LOWER != 0) {
        (false, false, false) => ' ',
        (true, false, false) => '\'',
        (false, true, false) => '-',
        (false, false, true) => '_',
        (true, true, false) => '"',
        (false, true, true) => '.',
        (true, _, true) => '|',
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locale_determines_unicode_support() {
        let shows = |named: &[(&str, &str)]| {
            shows_unicode(|asked| {
                named.iter().find(|(name, _)| *name == asked).map(|(_, locale)| (*locale).to_owned())
            })
        };
        for locale in ["C", "POSIX", "de_DE.ISO-8859-1", "de_DE@euro", "en_US"] {
            assert!(!shows(&[("LC_ALL", locale), ("LANG", "C.UTF-8")]), "{locale}");
        }
        for named in [&[][..], &[("LANG", "de_DE.UTF-8")], &[("LC_ALL", ""), ("LC_CTYPE", "en_US.utf8")]] {
            assert!(shows(named), "{named:?}");
        }
    }

    #[test]
    fn names_and_graphics_stay_legible_in_ascii() {
        assert_eq!(text("Jörg Müßig, Łucja, Ольга"), "Jorg Mussig, Lucja, Ol'ga");
        assert_eq!(text("┌─ 36.8 °C ▁▄█ ⠉⣀ ─┐"), "+- 36.8  C _o# '_ -+");
        let drawn: String = ["ü", "│", "漢", "e\u{301}", "x", ""].map(cell).iter().collect();
        assert!(drawn.is_ascii() && drawn.starts_with("u|") && drawn.ends_with("ex "), "{drawn}");
    }
}
