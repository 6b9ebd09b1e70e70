//! Keys on the page of the conversation, where letters are those of a message. Help stays as near as it can be.

use std::{mem, path::PathBuf, time::Duration};

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use host::text::harmless;
use protocol::{
    consult::MAX_TEXT,
    time::{Monotonic, Now},
};

use super::{
    input::Act,
    reading::Page,
    state::Screen,
    talk::{Mode, Typed, wish},
};
use crate::conversation::{Draft, Source, Wish};

/// So many times h, and nothing else, is no word: somebody wants help and does not see that it is being typed.
const CRY: usize = 3;
/// Whoever pauses for less is still typing, perhaps with their eyes on the keys.
const PAUSE: Duration = Duration::from_secs(3);
/// After so long without a key the next one is no part of the same word.
const APART: Duration = Duration::from_secs(1);
/// In the languages of the ward's pages.
const HELP: [&str; 2] = ["help", "hilfe"];
/// Wherever h is a letter.
pub(super) const HOW_TO_CALL: &str = "To call for help press Esc, then h.";

/// Whether a message is nothing but a call for help. That must not wait until somebody reads it.
pub(super) fn is_cry(text: &str) -> bool {
    let word = text.trim().trim_end_matches(['!', '.']).to_lowercase();
    HELP.contains(&word.as_str()) || !word.is_empty() && word.chars().all(|c| c == 'h')
}

/// A path as people type it, or as a terminal does when a file is dropped on it.
pub(super) fn source(typed: &str) -> Option<Source> {
    let path = Some(typed.trim().trim_matches(['\'', '"'])).filter(|path| !path.is_empty())?;
    let below_home = path.strip_prefix("~/").zip(std::env::home_dir());
    Some(Source::Path(below_home.map_or_else(|| PathBuf::from(path), |(rest, home)| home.join(rest))))
}

/// The keys of somebody who types, and may not look at the screen. It goes with the person from one clinic to another.
#[derive(Default)]
pub(super) struct Run {
    /// When the last key came that was part of a text.
    at: Option<Monotonic>,
    last: Option<KeyCode>,
    /// How often h was pressed in a row, and whether that goes on a word.
    cries: usize,
    is_in_word: bool,
}

impl Run {
    pub(super) fn begun(now: Now) -> Self {
        Self { at: Some(now.mono), ..Self::default() }
    }

    /// Takes a key in, and says whether it completes a cry. `is_apart`: there was a pause before it.
    fn cries(&mut self, key: KeyCode, is_apart: bool, now: Now) -> bool {
        let before = self.last.replace(key);
        // Who presses it again and again is not writing, but wants to confirm.
        if before != Some(key) || !matches!(key, KeyCode::Char(' ') | KeyCode::Enter) {
            self.at = Some(now.mono);
        }
        if self.cries == 0 || is_apart {
            self.is_in_word =
                !is_apart && before.and_then(|key| key.as_char()).is_some_and(char::is_alphanumeric);
        }
        self.cries = if is_h(key) { self.cries + 1 } else { 0 };
        // "ahhh" is a word; a key that is held down gets through all the same.
        self.cries >= if self.is_in_word { 2 * CRY } else { CRY }
    }
}

const fn is_h(key: KeyCode) -> bool {
    matches!(key, KeyCode::Char('h' | 'H'))
}

/// Whether a key that comes now stands apart from those before. To be asked before the screen has taken note of it.
pub(super) fn is_apart(screen: &Screen, now: Now) -> bool {
    now.mono.since(screen.pressed) >= APART
}

/// Takes a key of somebody who has not noticed that something else has come over their text: it must confirm no emergency, and end no call.
pub(super) fn overtaken(screen: &mut Screen, key: KeyEvent, now: Now) -> Option<Act> {
    let is_typing = screen.talk.run.at.is_some_and(|at| now.mono.since(at) < PAUSE);
    let is_over = screen.reading.page != Page::Talk && !screen.is_typing();
    let scrolls = matches!(key.code, KeyCode::Up | KeyCode::Down | KeyCode::PageUp | KeyCode::PageDown);
    if !is_typing || !is_over || scrolls || key.modifiers.contains(KeyModifiers::CONTROL) {
        return None;
    }
    let is_apart = is_apart(screen, now);
    screen.wakes(now);
    // So that one that is held down is known as such afterwards.
    screen.reading.is_meant(now);
    if key.code == KeyCode::Esc {
        screen.talk.run = Run::default();
        return Some(Act::Nothing);
    }
    // A slow typist may call by mistake, which is the smaller harm.
    if screen.talk.run.cries(key.code, is_apart, now) || is_apart && is_h(key.code) {
        return Some(screen.call_for_help(now));
    }
    let how = if screen.call.is_some() { "" } else { HOW_TO_CALL };
    screen.say(format!("Please stop typing for a moment and read this. What you wrote is kept. {how}"), now);
    Some(Act::Nothing)
}

/// Takes note of a key where a code is typed, and says whether it calls for help.
pub(super) fn calls_from_code(screen: &mut Screen, key: KeyCode, is_apart: bool, now: Now) -> bool {
    let run = &mut screen.talk.run;
    let is_sure = run.last == Some(KeyCode::Esc) && is_h(key);
    let cries = run.cries(key, is_apart, now);
    if is_sure || matches!(key, KeyCode::Enter | KeyCode::Esc) {
        run.at = None;
    }
    (is_sure || cries) && screen.can_call()
}

pub(super) fn paste(screen: &mut Screen, text: &str, now: Now) {
    let lines: Vec<_> = text.split(['\r', '\n']).filter(|line| !line.is_empty()).map(harmless).collect();
    let Some(line) = line(screen) else { return };
    let text = lines.join("\n");
    if line.len() + text.len() <= MAX_TEXT {
        line.push_str(&text);
    } else {
        screen.say("That is too long for one message. Send it in parts.", now);
    }
}

fn line(screen: &mut Screen) -> Option<&mut String> {
    match screen.talk.mode {
        Mode::Text => Some(&mut screen.talk.typed.text),
        Mode::File => Some(&mut screen.talk.typed.file),
        Mode::Withdraw(_) => None,
    }
}

pub(super) fn press(screen: &mut Screen, key: KeyEvent, is_apart: bool, now: Now) -> Act {
    let talk = &mut screen.talk;
    (talk.run.at, talk.is_looked_at, talk.refused) = (Some(now.mono), true, None);
    if talk.run.cries(key.code, is_apart, now) {
        line(screen).into_iter().for_each(|line| line.truncate(line.trim_end_matches(['h', 'H']).len()));
        return screen.call_for_help(now);
    }
    let (seen, with_control) = (screen.reading.seen(), key.modifiers.contains(KeyModifiers::CONTROL));
    let reads =
        matches!(key.code, KeyCode::Up | KeyCode::Down | KeyCode::PageUp | KeyCode::PageDown | KeyCode::Esc);
    if !reads && !screen.can_write() {
        return Act::Nothing;
    }
    let talk = &mut screen.talk;
    match (talk.mode, key.code) {
        (Mode::Withdraw(id), KeyCode::Up) => {
            let earlier = talk.own().map(|letter| letter.id).skip_while(|own| *own != id).nth(1);
            talk.mode = Mode::Withdraw(earlier.unwrap_or(id));
        }
        (Mode::Withdraw(id), code) => {
            talk.mode = Mode::Text;
            if matches!(code, KeyCode::Char('y' | 'Y')) && !with_control {
                return wish(Wish::Withdraw(id));
            }
        }
        (_, KeyCode::Char('u')) if with_control => line(screen).into_iter().for_each(String::clear),
        _ if with_control => {}
        (_, KeyCode::Char(c)) => paste(screen, c.encode_utf8(&mut [0; 4]), now),
        (_, KeyCode::Backspace) => drop(line(screen).and_then(String::pop)),
        (_, KeyCode::Up | KeyCode::PageUp) => match seen.up {
            None if talk.older > 0 => {
                talk.top = talk.letters.first().map(|letter| (letter.id, 0));
                return wish(Wish::Older);
            }
            up => talk.top = up.or(talk.top),
        },
        (_, KeyCode::Down | KeyCode::PageDown) => talk.top = seen.down,
        // Also from the line for a file: after one Esc, h calls.
        (_, KeyCode::Esc) => {
            talk.run = Run::default();
            let read = screen.read_in_view();
            screen.open(Page::Home, now);
            return read.map_or(Act::Nothing, wish);
        }
        (Mode::File, KeyCode::Enter | KeyCode::Tab) => talk.mode = Mode::Text,
        (Mode::Text, KeyCode::Tab) => talk.mode = Mode::File,
        (Mode::Text, KeyCode::Enter) => return send(screen, now),
        // Beside a text it is meant for that.
        (Mode::Text, KeyCode::Delete) if talk.typed.text.is_empty() => {
            let newest = talk.own().next().map(|letter| letter.id);
            talk.mode = newest.map_or(Mode::Text, Mode::Withdraw);
        }
        _ => {}
    }
    Act::Nothing
}

fn send(screen: &mut Screen, now: Now) -> Act {
    let talk = &mut screen.talk;
    let file = source(&talk.typed.file);
    if is_cry(&talk.typed.text) {
        talk.typed.text.clear();
        return screen.call_for_help(now);
    }
    if talk.sent.is_some() {
        screen.say("This computer is still storing the message before. Press Enter again in a moment.", now);
        return Act::Nothing;
    }
    if talk.typed.text.trim().is_empty() && file.is_none() {
        return Act::Nothing;
    }
    let typed: Typed = mem::take(&mut talk.typed);
    let text = typed.text.trim().to_owned();
    (talk.sent, talk.top) = (Some(typed), None);
    wish(Wish::Say(Draft { text, file }))
}
