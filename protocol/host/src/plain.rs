//! Line-based text input and output, for accessibility with screen readers, basic terminals and transcripts. Each
//! message is one line, timestamped where useful, and the user types commands followed by Enter.

use std::{
    env,
    future::pending,
    io::{self, BufRead, IsTerminal, Read, Write},
    thread,
};

use jiff::{Timestamp, ZonedDateTime, civil::Date, tz::TimeZone};
use protocol::time::UnixMillis;
use tokio::sync::mpsc;

use crate::{
    ascii,
    text::{columns, sanitise_line, wrap},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{OutputMode as Form, TimestampedPrinter as Teller, printable as shown};

/// Maximum length of an input line, in bytes.
const MAX_LINE_BYTES: u64 = 32_768;

/// A program's output mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputMode {
    /// A full-screen terminal interface.
    Screen,
    /// Plain lines of text, suitable for screen readers.
    Plain,
    /// Lines of JSON, for scripts.
    Json,
}

impl OutputMode {
    /// Selects the output mode from `--plain` and `--headless`. The default is full-screen on a capable terminal, plain
    /// text on a dumb one, and JSON without one.
    #[must_use]
    pub fn of(plain: bool, headless: bool) -> Self {
        let term = env::var("TERM").unwrap_or_default();
        Self::choose(plain, headless, is_terminal(), &term)
    }

    fn choose(plain: bool, headless: bool, is_terminal: bool, term: &str) -> Self {
        match (headless, plain, is_terminal) {
            (true, ..) | (false, false, false) => Self::Json,
            (false, true, _) => Self::Plain,
            (false, false, true) if matches!(term, "" | "dumb" | "unknown") => Self::Plain,
            (false, false, true) => Self::Screen,
        }
    }
}

/// Whether both standard input and standard output are terminals.
#[must_use]
pub fn is_terminal() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Prepares untrusted text for standard output: removes control characters, and transliterates it on ASCII-only
/// terminals.
#[must_use]
pub fn printable(text: &str) -> String {
    let text = text.split('\n').map(sanitise_line).collect::<Vec<_>>().join("\n");
    if ascii::is_ascii_only() && io::stdout().is_terminal() { ascii::text(&text).into_owned() } else { text }
}

/// Returns the terminal width in columns, or `None` if output is redirected.
#[must_use]
pub fn width() -> Option<usize> {
    /// Reported widths below this are ignored, because they usually mean that the terminal does not know its size.
    const NARROWEST: u16 = 20;
    let (width, _) = io::stdout().is_terminal().then(crossterm::terminal::size)?.ok()?;
    Some(width).filter(|width| *width >= NARROWEST).map(Into::into)
}

/// Prints a message, word-wrapped if standard output is a terminal.
///
/// # Errors
/// Fails if writing to standard output fails.
pub fn print(sentence: &str) -> io::Result<()> {
    let sentence = printable(sentence);
    let room = width().unwrap_or(usize::MAX);
    let mut out = io::stdout().lock();
    if columns(&sentence) <= room {
        return writeln!(out, "{sentence}");
    }
    let indent = sentence.len() - sentence.trim_start_matches(' ').len();
    let rows = wrap(&sentence, room.saturating_sub(indent));
    rows.iter().try_for_each(|row| writeln!(out, "{:indent$}{row}", ""))
}

/// Rings the terminal bell. Does nothing if output is redirected.
pub fn ring() {
    let mut out = io::stdout();
    if out.is_terminal() {
        // Ignore a failure to ring the bell, because the text is still shown.
        out.write_all(b"\x07").and_then(|()| out.flush()).ok();
    }
}

/// Prints messages with local timestamps, and a date line whenever the day changes.
#[derive(Debug, Default)]
pub struct TimestampedPrinter(Option<Date>);

impl TimestampedPrinter {
    /// Prints a message prefixed with the time `at`.
    ///
    /// # Errors
    /// Fails if writing to standard output fails.
    pub fn say(&mut self, at: UnixMillis, sentence: &str) -> io::Result<()> {
        let Some(time) = local_datetime(at) else { return print(&sanitise_line(sentence)) };
        if self.0.replace(time.date()) != Some(time.date()) {
            print(&time.strftime("%A, %-d %B %Y").to_string())?;
        }
        print(&format!("{}  {}", time.strftime("%H:%M:%S"), sanitise_line(sentence)))
    }
}

/// Converts a timestamp to the local time zone, or returns `None` if it is out of range.
#[must_use]
pub fn local_datetime(time: UnixMillis) -> Option<ZonedDateTime> {
    let time = Timestamp::from_millisecond(i64::try_from(time.0).ok()?).ok()?;
    Some(time.to_zoned_datetime(TimeZone::system()))
}

/// The released form of [`local_datetime`], which returns a type of jiff 0.2.
#[doc(hidden)]
#[must_use]
pub fn local(time: UnixMillis) -> Option<jiff_v0::Zoned> {
    let time = jiff_v0::Timestamp::from_millisecond(i64::try_from(time.0).ok()?).ok()?;
    Some(time.to_zoned(jiff_v0::tz::TimeZone::system()))
}

/// An asynchronous reader of input lines, with surrounding whitespace trimmed.
#[derive(Debug)]
pub struct Lines {
    typed: mpsc::Receiver<String>,
    are_over: bool,
}

impl Lines {
    /// Starts reading lines from standard input.
    #[must_use]
    pub fn typed() -> Self {
        Self { typed: read(), are_over: false }
    }

    /// Returns the next line, or `None` if the terminal closed. At the end of redirected input it waits forever, so
    /// that the program keeps running. Cancel-safe.
    pub async fn next(&mut self) -> Option<String> {
        match self.typed.recv().await {
            None if !is_terminal() => {
                self.are_over = true;
                pending().await
            }
            line => line,
        }
    }

    /// Whether redirected standard input has reached its end.
    #[must_use]
    pub const fn are_over(&self) -> bool {
        self.are_over
    }
}

fn read() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(16);
    thread::spawn(move || {
        let mut input = io::stdin().lock();
        loop {
            let mut line = Vec::new();
            let read = input.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line);
            let typed = String::from_utf8_lossy(&line).trim().to_owned();
            if !read.is_ok_and(|count| count > 0) || sender.blocking_send(typed).is_err() {
                return;
            }
        }
    });
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_mode_follows_flags_and_terminal_capability() {
        let form = OutputMode::choose;
        assert_eq!(form(false, false, true, "xterm"), OutputMode::Screen);
        for term in ["", "dumb"] {
            assert_eq!(form(false, false, true, term), OutputMode::Plain);
            assert_eq!(form(false, false, false, term), OutputMode::Json);
            assert_eq!(form(false, true, true, term), OutputMode::Json);
        }
        assert_eq!(
            (form(true, false, true, "xterm"), form(true, false, false, "")),
            (OutputMode::Plain, OutputMode::Plain)
        );
    }
}
