//! Phrases and formatting that all front ends share.

mod alarm;
mod journal;
mod reconciliation;

use std::{fmt::Display, time::Duration};

use alarms::Priority;
use host::text::sanitise_line;
use protocol::{alert::MAX_ALERT_TEXT, time::Readable};
use serde::Serialize;
use unicode_width::UnicodeWidthStr;

pub use self::alarm::alarm_step;
use crate::{actor::Actor, view::PatientView};

/// Advice on reusing or erasing a wearable after a discharge, when the gateway can no longer send it commands.
pub const NEXT_WEARER: &str = "You can pair a wearable with the next patient here without erasing it; old samples never enter their record. Before it leaves the clinic, erase it: slide its switch to Configuration, hold its button for 10 s, then press it again.";

/// Rewords the reason for a refused connection for display. The journal and JSON retain the original text for scripts.
pub fn refusal(reason: &str) -> &str {
    let is_unknown = reason == protocol::error::Fault::DeniedUnknown.to_string();
    if is_unknown { "it was revoked, or never paired here" } else { reason }
}
/// The warning shown when a second device is assigned to a patient.
pub const SAME_BODY: &str =
    "Both devices must be on the same body: a heartbeat on one device can mask a cardiac arrest on the other";

/// The severity with which a message is displayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    /// Routine information that needs no action.
    Plain,
    /// A success or recovery.
    Good,
    /// A problem that needs attention.
    Warning,
    /// A serious problem, such as a storage failure or an unmonitored patient.
    Severe,
}

/// Formats a short duration, such as `21 ms` or `2.6 s`.
pub fn short(ms: u64) -> String {
    if ms < 1_000 { format!("{ms} ms") } else { duration(ms) }
}

/// Capitalises the first letter.
pub fn capitalise_first(words: &str) -> String {
    let mut rest = words.chars();
    rest.next().into_iter().flat_map(char::to_uppercase).chain(rest.clone()).collect()
}

/// Formats a number of patients: `1 patient`, `3 patients`.
pub fn patients(count: usize) -> String {
    pluralise(count, "patient")
}

/// Formats a count with a singular or plural noun: `1 sample`, `3 samples`.
pub fn pluralise(count: impl TryInto<u64>, one: &str) -> String {
    match count.try_into().unwrap_or(u64::MAX) {
        1 => format!("1 {one}"),
        count => format!("{count} {one}s"),
    }
}

/// Formats a size in decimal units, such as `3.2 GB`.
pub fn bytes(count: u64) -> String {
    let tenths = |unit: u64| (count / (unit / 10), count / unit);
    let (name, (tenths, whole)) = match count {
        0..1_000_000 => ("kB", tenths(1_000)),
        1_000_000..1_000_000_000 => ("MB", tenths(1_000_000)),
        _ => ("GB", tenths(1_000_000_000)),
    };
    if whole < 10 { format!("{whole}.{} {name}", tenths % 10) } else { format!("{whole} {name}") }
}

/// Whether a patient would have to scroll to read the whole text on an 80 by 24 terminal.
pub fn is_longer_than_a_screen(text: &str) -> bool {
    const ROWS: usize = 13;
    const COLUMNS: usize = 72;
    // Wrap at word boundaries, and split a word only if it is longer than a row.
    let rows = |line: &str| {
        let (mut rows, mut used) = (1, 0);
        for word in line.split_inclusive(' ') {
            let needed = word.trim_end().width();
            if used > 0 && used + needed > COLUMNS {
                (rows, used) = (rows + 1, 0);
            }
            let end = used + needed;
            let full = end.saturating_sub(1) / COLUMNS;
            (rows, used) = (rows + full, end - full * COLUMNS + word.len() - word.trim_end().len());
        }
        rows
    };
    text.lines().map(rows).sum::<usize>() > ROWS
}

/// A text in quotes, on one line.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Replaces ids in a message with the names that `name` returns. Text from the first quote on is user input and is
/// unchanged.
pub fn named(sentence: &str, name: impl Fn(&str) -> Option<String>) -> String {
    let (ours, theirs) = sentence.split_at(sentence.find('"').unwrap_or(sentence.len()));
    let is_of_id = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut text = String::with_capacity(sentence.len());
    let mut rest = ours;
    while let Some(start) = rest.find(is_of_id) {
        let (before, from) = rest.split_at(start);
        let (word, after) = from.split_at(from.find(|c| !is_of_id(c)).unwrap_or(from.len()));
        let id = word.trim_end_matches('.');
        let end = word.strip_prefix(id).unwrap_or_default();
        text += before;
        text += name(id).as_deref().unwrap_or(id);
        text += end;
        rest = after;
    }
    text + rest + theirs
}

/// The text that cancels an alert. It quotes the original, truncated to fit. The patient client parses its prefix.
pub fn cancellation_text(text: &str) -> String {
    const CUT: &str = " ..\"";
    let mut message = format!("Called off: {}", quoted(text));
    if message.len() > MAX_ALERT_TEXT {
        let room = message.floor_char_boundary(MAX_ALERT_TEXT - CUT.len());
        message.truncate(room);
        message.truncate(message.trim_end().len());
        message += CUT;
    }
    message
}

/// Quotes a path as a single shell argument, if necessary.
pub fn shell_word(path: &std::path::Path) -> String {
    let path = path.to_string_lossy();
    if path.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        path.into_owned()
    } else {
        single_quoted(&path)
    }
}

/// Quotes a user's text as one argument of a suggested command, so that a shell expands nothing in it.
pub fn shell_text(text: &str) -> String {
    let text = text.replace(char::is_control, " ");
    if text.contains(['$', '`', '!', '"', '\\']) { single_quoted(&text) } else { format!("\"{text}\"") }
}

fn single_quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The patient's name, or their id if no name was entered.
pub fn name_or_id(patient: &PatientView) -> String {
    let name = patient.name.as_deref().map(|name| sanitise_line(name).trim().to_owned());
    name.filter(|name| !name.is_empty()).unwrap_or_else(|| patient.id.clone())
}

/// Names who accepted an alarm: `accepted by Ann`. The name is omitted if it is not a staff member's.
pub fn owner(name: &str) -> String {
    if Actor::is_reserved_name(name) {
        "accepted".into()
    } else {
        format!("accepted by {}", sanitise_line(name))
    }
}

/// Names who accepted an alarm in the shortest form: `Ann`.
pub fn short_owner(name: &str) -> String {
    if Actor::is_reserved_name(name) { "accepted".into() } else { sanitise_line(name) }
}

/// Formats a clock offset, such as `25 h ahead`.
#[must_use]
pub fn format_clock_offset(ahead_ms: i64) -> String {
    let way = if ahead_ms < 0 { "behind" } else { "ahead" };
    // Round to the minute, so that a second of latency does not turn 25 h into 24 h.
    let minutes = ahead_ms.unsigned_abs().saturating_add(30_000) / 60_000;
    let far = if minutes < 3 { ahead_ms.unsigned_abs() } else { minutes * 60_000 };
    format!("{} {way}", duration(far))
}

/// The warning for a gateway whose clock disagrees with those of its clients.
#[must_use]
pub fn gateway_clock_warning(ahead_ms: i64) -> String {
    format!(
        "this gateway's clock is probably {}: its patient apps and wearables agree on another time. Set it, for example with: sudo timedatectl set-ntp true",
        format_clock_offset(ahead_ms)
    )
}

/// The warning shown on a superseded primary. `since` is in RFC 3339.
#[must_use]
pub fn superseded_warning(since: &str) -> String {
    format!(
        "this gateway is SUPERSEDED: another machine has been the primary since {since}, and clients connect there. Switch this machine off unless its status says NOT RECONCILED, or make it the primary again: gateway take-over"
    )
}

/// The value after a prefix, or an empty string if there is no value.
pub(crate) fn prefixed(prefix: &str, value: Option<impl Display>) -> String {
    value.map_or_else(String::new, |value| format!("{prefix}{value}"))
}

/// A text marker that shows priority without relying on colour.
pub const fn priority_mark(priority: Priority) -> &'static str {
    match priority {
        Priority::High => "!!!",
        Priority::Medium => "!!",
        Priority::Low => "!",
    }
}

/// The serialised name of a unit variant; empty if the value is not serialised as a string.
pub fn variant_name(value: impl Serialize) -> String {
    serde_json::to_value(value).unwrap_or_default().as_str().unwrap_or_default().to_owned()
}

/// Milliseconds as a readable duration.
pub fn duration(ms: u64) -> String {
    Readable(Duration::from_millis(ms)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patient_screen_fits_13_lines_of_72_columns() {
        let full = ["x".repeat(72), "word ".repeat(14), "漢".repeat(36)].join("\n");
        let lines = |text: &str, count| vec![text; count].join("\n");
        assert!(!is_longer_than_a_screen(&lines(&full, 4)) && !is_longer_than_a_screen(&lines("", 13)));
        assert!(is_longer_than_a_screen(&lines(&full, 5)));
        assert!(
            !is_longer_than_a_screen(&"x".repeat(72 * 13))
                && is_longer_than_a_screen(&"x".repeat(72 * 13 + 1))
        );
        assert!(
            is_longer_than_a_screen(&format!("{} ", "x".repeat(40)).repeat(14)),
            "one word fits each line"
        );
    }

    #[test]
    fn shell_reads_a_quoted_text_unchanged() {
        for text in ["Fire in room 12", "O'Brien", "it's $HOME", "`pwd`", "say \"go\"", "a\\", "*; é", ""] {
            let script =
                format!("printf '[%s]' {} {}", shell_text(text), shell_word(format!("/{text}").as_ref()));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("[{text}][/{text}]"));
        }
        // Only an interactive shell expands `!`.
        assert_eq!(shell_text("Go!\nNow"), "'Go! Now'");
    }

    #[test]
    fn cancellation_quotes_the_alert_within_the_size_limit() {
        assert_eq!(cancellation_text("Fire on\nfloor 2"), "Called off: \"Fire on floor 2\"");
        for text in ["é ".repeat(2_000), "漢".repeat(1_365), "x".repeat(4_096)] {
            let message = cancellation_text(&text);
            assert!(
                message.len() <= MAX_ALERT_TEXT && message.len() > MAX_ALERT_TEXT - 8,
                "{}",
                message.len()
            );
            assert!(message.ends_with(" ..\""));
        }
    }
}
