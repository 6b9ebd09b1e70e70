//! Keys on the page of the conversation, where letters are those of a message. Help stays as near as it can be.

use std::{mem, path::PathBuf, time::Duration};

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use host::text::harmless;
use protocol::{consult::MAX_TEXT, time::Now};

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

/// Whether a message is nothing but a call for help. That must not wait until somebody reads it.
pub(super) fn is_cry(text: &str) -> bool {
    let word = text.trim().trim_end_matches(['!', '.']).to_lowercase();
    word == "help" || !word.is_empty() && word.chars().all(|c| c == 'h')
}

/// A path as people type it, or as a terminal does when a file is dropped on it.
pub(super) fn source(typed: &str) -> Option<Source> {
    let path = Some(typed.trim().trim_matches(['\'', '"'])).filter(|path| !path.is_empty())?;
    let below_home = path.strip_prefix("~/").zip(std::env::home_dir());
    Some(Source::Path(below_home.map_or_else(|| PathBuf::from(path), |(rest, home)| home.join(rest))))
}

/// Takes a key of somebody who has not noticed that something else has come over their text: it must confirm no emergency.
pub(super) fn overtaken(screen: &mut Screen, key: KeyEvent, now: Now) -> Option<Act> {
    let is_typing = screen.talk.typed_at.is_some_and(|at| now.mono.since(at) < PAUSE);
    if !is_typing || screen.reading.page == Page::Talk || key.modifiers.contains(KeyModifiers::CONTROL) {
        return None;
    }
    screen.wakes(now);
    if counts_as_cry(screen, key.code) {
        return Some(cry(screen, now));
    }
    screen.talk.typed_at = Some(now.mono);
    screen.say("Please stop typing for a moment and read this. What you wrote is kept.", now);
    Some(Act::Nothing)
}

fn counts_as_cry(screen: &mut Screen, key: KeyCode) -> bool {
    let talk = &mut screen.talk;
    talk.cries = if matches!(key, KeyCode::Char('h' | 'H')) { talk.cries + 1 } else { 0 };
    talk.cries >= CRY
}

fn cry(screen: &mut Screen, now: Now) -> Act {
    (screen.talk.cries, screen.talk.typed_at) = (0, None);
    screen.call_for_help(now)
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

pub(super) fn press(screen: &mut Screen, key: KeyEvent, now: Now) -> Act {
    let talk = &mut screen.talk;
    (talk.typed_at, talk.is_looked_at, talk.refused) = (Some(now.mono), true, None);
    if counts_as_cry(screen, key.code) {
        line(screen).into_iter().for_each(|line| line.truncate(line.trim_end_matches(['h', 'H']).len()));
        return cry(screen, now);
    }
    let (seen, with_control) = (screen.reading.seen(), key.modifiers.contains(KeyModifiers::CONTROL));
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
            talk.typed_at = None;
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
        return cry(screen, now);
    }
    if talk.sent.is_some() || talk.typed.text.trim().is_empty() && file.is_none() {
        return Act::Nothing;
    }
    let typed: Typed = mem::take(&mut talk.typed);
    let text = typed.text.trim().to_owned();
    (talk.sent, talk.top) = (Some(typed), None);
    wish(Wish::Say(Draft { text, file }))
}
