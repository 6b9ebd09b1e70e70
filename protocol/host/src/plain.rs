//! Sentences in the place of a screen: for screen readers, for terminals that cannot draw, and for who keeps what was said. A line
//! each, with the time where it matters; what a person has to say is typed and ended with Enter.

use std::{
    env,
    future::pending,
    io::{self, BufRead, IsTerminal, Read, Write},
    thread,
};

use jiff::{Timestamp, Zoned, civil::Date, tz::TimeZone};
use protocol::time::UnixMillis;
use tokio::sync::mpsc;

use crate::{
    ascii,
    text::{columns, harmless, wrap},
};

/// Most bytes of a typed line.
const LONGEST: u64 = 32_768;

/// How a program speaks to whoever started it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// A screen, drawn again and again.
    Screen,
    /// Sentences.
    Plain,
    /// Lines of JSON, for scripts.
    Json,
}

impl Form {
    /// What `--plain` and `--headless` ask for; without them a screen where there is one, sentences where a terminal cannot draw,
    /// and JSON where there is none.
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

/// Whether somebody sits there: a terminal on both sides.
#[must_use]
pub fn is_terminal() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// A text for people as standard output takes it. Whatever others wrote into it, it does nothing to a terminal; letters that this one
/// does not have are replaced.
#[must_use]
pub fn shown(text: &str) -> String {
    let text = text.split('\n').map(harmless).collect::<Vec<_>>().join("\n");
    if ascii::is_all_there_is() && io::stdout().is_terminal() {
        ascii::text(&text).into_owned()
    } else {
        text
    }
}

/// How many columns there are for people; none where the output goes into a file or another program.
#[must_use]
pub fn width() -> Option<usize> {
    /// A terminal that is narrower mostly does not know its width.
    const NARROWEST: u16 = 20;
    let (width, _) = io::stdout().is_terminal().then(crossterm::terminal::size)?.ok()?;
    Some(width).filter(|width| *width >= NARROWEST).map(Into::into)
}

/// Prints a sentence for people: a line, on a terminal as many as it takes without breaking a word.
///
/// # Errors
/// Those of standard output.
pub fn print(sentence: &str) -> io::Result<()> {
    let sentence = shown(sentence);
    let room = width().unwrap_or(usize::MAX);
    let mut out = io::stdout().lock();
    if columns(&sentence) <= room {
        return writeln!(out, "{sentence}");
    }
    let indent = sentence.len() - sentence.trim_start_matches(' ').len();
    let rows = wrap(&sentence, room.saturating_sub(indent));
    rows.iter().try_for_each(|row| writeln!(out, "{:indent$}{row}", ""))
}

/// A sound, for whoever does not look. In a file it would be rubbish.
pub fn ring() {
    let mut out = io::stdout();
    if out.is_terminal() {
        // Without sound the text remains.
        out.write_all(b"\x07").and_then(|()| out.flush()).ok();
    }
}

/// Says what happens, with the time of this machine's clock, and which day it is when that changes.
#[derive(Debug, Default)]
pub struct Teller(Option<Date>);

impl Teller {
    /// Says a sentence about `at`, on one line.
    ///
    /// # Errors
    /// Those of standard output.
    pub fn say(&mut self, at: UnixMillis, sentence: &str) -> io::Result<()> {
        let Some(time) = local(at) else { return print(&harmless(sentence)) };
        if self.0.replace(time.date()) != Some(time.date()) {
            print(&time.strftime("%A, %-d %B %Y").to_string())?;
        }
        print(&format!("{}  {}", time.strftime("%H:%M:%S"), harmless(sentence)))
    }
}

/// A time in this machine's zone, if a calendar has it.
#[must_use]
pub fn local(time: UnixMillis) -> Option<Zoned> {
    let time = Timestamp::from_millisecond(i64::try_from(time.0).ok()?).ok()?;
    Some(time.to_zoned(TimeZone::system()))
}

/// Lines as they are typed, without blanks around them.
#[derive(Debug)]
pub struct Lines {
    typed: mpsc::Receiver<String>,
    are_over: bool,
}

impl Lines {
    /// Those of standard input.
    #[must_use]
    pub fn typed() -> Self {
        Self { typed: read(), are_over: false }
    }

    /// The next line; nothing if the terminal is gone. Where a file or nothing stands in its place no line may come, and that
    /// ends no program. May be cancelled.
    pub async fn next(&mut self) -> Option<String> {
        match self.typed.recv().await {
            None if !is_terminal() => {
                self.are_over = true;
                pending().await
            }
            line => line,
        }
    }

    /// Whether nobody can type any more.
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
            let read = input.by_ref().take(LONGEST).read_until(b'\n', &mut line);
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
    fn a_terminal_that_cannot_draw_gets_sentences_and_a_pipe_json_unless_somebody_wants_sentences() {
        let form = Form::choose;
        assert_eq!(form(false, false, true, "xterm"), Form::Screen);
        for term in ["", "dumb"] {
            assert_eq!(form(false, false, true, term), Form::Plain);
            assert_eq!(form(false, false, false, term), Form::Json);
            assert_eq!(form(false, true, true, term), Form::Json);
        }
        assert_eq!(
            (form(true, false, true, "xterm"), form(true, false, false, "")),
            (Form::Plain, Form::Plain)
        );
    }
}
