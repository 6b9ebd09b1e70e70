//! Keyboard handling on the conversation page, where letters enter text. Calling for help must remain easy there.

use std::{mem, path::PathBuf, time::Duration};

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use host::text::sanitise_line;
use protocol::{
    consult::MAX_TEXT,
    time::{Monotonic, Now},
};

use super::{
    chat::{DraftInput, Mode, conversation_action},
    input::UiAction,
    reading::Page,
    state::Screen,
};
use crate::conversation::{ConversationAction, Draft, Source};

/// This many consecutive presses of h call for help: the patient may not have noticed that the key is entering text.
const HELP_KEY_PRESSES: usize = 3;
/// After a pause shorter than this, the patient is assumed to be still typing and perhaps not looking at the screen.
const TYPING_TIMEOUT: Duration = Duration::from_secs(3);
/// A key pressed after a pause this long is not part of the previous word.
const WORD_GAP: Duration = Duration::from_secs(1);
/// The word "help" in each language of the web interface.
const HELP: [&str; 2] = ["help", "hilfe"];
/// The instruction for calling for help, shown wherever the h key enters text.
pub(super) const HOW_TO_CALL: &str = "To call for help press Esc, then h.";

/// Whether a message is only "help" or repeated h. Such a message becomes a call for help, because it cannot wait for
/// staff to read it.
pub(super) fn is_help_request(text: &str) -> bool {
    let word = text.trim().trim_end_matches(['!', '.']).to_lowercase();
    HELP.contains(&word.as_str()) || !word.is_empty() && word.chars().all(|c| c == 'h')
}

/// Parses a typed or drag-and-dropped file path, removing quotes and expanding `~/`.
pub(super) fn source(typed: &str) -> Option<Source> {
    let path = Some(typed.trim().trim_matches(['\'', '"'])).filter(|path| !path.is_empty())?;
    let below_home = path.strip_prefix("~/").zip(std::env::home_dir());
    Some(Source::Path(below_home.map_or_else(|| PathBuf::from(path), |(rest, home)| home.join(rest))))
}

/// Tracks the recent keys of a user who may be typing without looking at the screen. It carries over when the displayed
/// clinic changes.
#[derive(Default)]
pub(super) struct TypingTracker {
    /// When the user last typed a key as text.
    at: Option<Monotonic>,
    last: Option<KeyCode>,
    /// The number of consecutive h presses. `is_in_word` is true if they continue a word.
    cries: usize,
    is_in_word: bool,
}

impl TypingTracker {
    pub(super) fn begun(now: Now) -> Self {
        Self { at: Some(now.mono), ..Self::default() }
    }

    /// Records a key and returns whether repeated h presses now amount to a call for help. `is_apart` means that a
    /// pause preceded the key.
    fn completes_help_request(&mut self, key: KeyCode, is_apart: bool, now: Now) -> bool {
        let before = self.last.replace(key);
        // Repeated Space or Enter is an attempt to confirm an alert, so it does not count as typing.
        if before != Some(key) || !matches!(key, KeyCode::Char(' ') | KeyCode::Enter) {
            self.at = Some(now.mono);
        }
        if self.cries == 0 || is_apart {
            self.is_in_word =
                !is_apart && before.and_then(|key| key.as_char()).is_some_and(char::is_alphanumeric);
        }
        self.cries = if is_h(key) { self.cries + 1 } else { 0 };
        // Inside a word such as "ahhh", require twice as many h presses. Holding the key still calls for help.
        self.cries >= if self.is_in_word { 2 * HELP_KEY_PRESSES } else { HELP_KEY_PRESSES }
    }
}

const fn is_h(key: KeyCode) -> bool {
    matches!(key, KeyCode::Char('h' | 'H'))
}

/// Whether a pause precedes the current key press. Call this before the screen records the key.
pub(super) fn is_apart(screen: &Screen, now: Now) -> bool {
    now.mono.since(screen.pressed) >= WORD_GAP
}

/// Intercepts keys from a user who keeps typing after another page has appeared, so that they neither confirm an alert
/// nor cancel a call for help.
pub(super) fn intercept_typing(screen: &mut Screen, key: KeyEvent, now: Now) -> Option<UiAction> {
    let is_typing = screen.talk.run.at.is_some_and(|at| now.mono.since(at) < TYPING_TIMEOUT);
    let is_over = screen.reading.page != Page::Talk && !screen.is_typing();
    let scrolls = matches!(key.code, KeyCode::Up | KeyCode::Down | KeyCode::PageUp | KeyCode::PageDown);
    if !is_typing || !is_over || scrolls || key.modifiers.contains(KeyModifiers::CONTROL) {
        return None;
    }
    let is_apart = is_apart(screen, now);
    screen.wakes(now);
    // Record the key's time, so that a held key is later recognised as auto-repeat.
    screen.reading.is_deliberate(now);
    if key.code == KeyCode::Esc {
        screen.talk.run = TypingTracker::default();
        return Some(UiAction::Nothing);
    }
    // A slow typist may call for help by accident, which is safer than missing a real call.
    if screen.talk.run.completes_help_request(key.code, is_apart, now) || is_apart && is_h(key.code) {
        return Some(screen.call_for_help(now));
    }
    let how = if screen.call.is_some() { "" } else { HOW_TO_CALL };
    screen.show_hint(
        format!("Please stop typing for a moment and read this. What you wrote is kept. {how}"),
        now,
    );
    Some(UiAction::Nothing)
}

/// Records a key pressed during pairing code entry and returns whether it triggers a call for help.
pub(super) fn calls_from_code(screen: &mut Screen, key: KeyCode, is_apart: bool, now: Now) -> bool {
    let run = &mut screen.talk.run;
    let is_sure = run.last == Some(KeyCode::Esc) && is_h(key);
    let cries = run.completes_help_request(key, is_apart, now);
    if is_sure || matches!(key, KeyCode::Enter | KeyCode::Esc) {
        run.at = None;
    }
    (is_sure || cries) && screen.can_call()
}

pub(super) fn paste(screen: &mut Screen, text: &str, now: Now) {
    let lines: Vec<_> = text.split(['\r', '\n']).filter(|line| !line.is_empty()).map(sanitise_line).collect();
    let Some(line) = line(screen) else { return };
    let text = lines.join("\n");
    if line.len() + text.len() <= MAX_TEXT {
        line.push_str(&text);
    } else {
        screen.show_hint("Your text is too long for one message. Send it in parts.", now);
    }
}

fn line(screen: &mut Screen) -> Option<&mut String> {
    match screen.talk.mode {
        Mode::Text => Some(&mut screen.talk.typed.text),
        Mode::File => Some(&mut screen.talk.typed.file),
        Mode::Withdraw(_) => None,
    }
}

pub(super) fn press(screen: &mut Screen, key: KeyEvent, is_apart: bool, now: Now) -> UiAction {
    let talk = &mut screen.talk;
    (talk.run.at, talk.is_looked_at, talk.refused) = (Some(now.mono), true, None);
    if talk.run.completes_help_request(key.code, is_apart, now) {
        line(screen).into_iter().for_each(|line| line.truncate(line.trim_end_matches(['h', 'H']).len()));
        return screen.call_for_help(now);
    }
    let (seen, with_control) = (screen.reading.seen(), key.modifiers.contains(KeyModifiers::CONTROL));
    let reads =
        matches!(key.code, KeyCode::Up | KeyCode::Down | KeyCode::PageUp | KeyCode::PageDown | KeyCode::Esc);
    if !reads && !screen.can_write() {
        return UiAction::Nothing;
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
                return conversation_action(ConversationAction::Withdraw(id));
            }
        }
        (_, KeyCode::Char('u')) if with_control => line(screen).into_iter().for_each(String::clear),
        _ if with_control => {}
        (_, KeyCode::Char(c)) => paste(screen, c.encode_utf8(&mut [0; 4]), now),
        (_, KeyCode::Backspace) => drop(line(screen).and_then(String::pop)),
        (_, KeyCode::Up | KeyCode::PageUp) => match seen.up {
            None if talk.older > 0 => {
                talk.top = talk.letters.first().map(|letter| (letter.id, 0));
                return conversation_action(ConversationAction::Older);
            }
            up => talk.top = up.or(talk.top),
        },
        (_, KeyCode::Down | KeyCode::PageDown) => talk.top = seen.down,
        // Esc leaves the page even from the attachment field, so that Esc then h always calls for help.
        (_, KeyCode::Esc) => {
            talk.run = TypingTracker::default();
            let read = screen.read_in_view();
            screen.open(Page::Home, now);
            return read.map_or(UiAction::Nothing, conversation_action);
        }
        (Mode::File, KeyCode::Enter | KeyCode::Tab) => talk.mode = Mode::Text,
        (Mode::Text, KeyCode::Tab) => talk.mode = Mode::File,
        (Mode::Text, KeyCode::Enter) => return send(screen, now),
        // Delete withdraws a message only if the draft is empty; otherwise the user probably meant to edit the draft.
        (Mode::Text, KeyCode::Delete) if talk.typed.text.is_empty() => {
            let newest = talk.own().next().map(|letter| letter.id);
            talk.mode = newest.map_or(Mode::Text, Mode::Withdraw);
        }
        _ => {}
    }
    UiAction::Nothing
}

fn send(screen: &mut Screen, now: Now) -> UiAction {
    let talk = &mut screen.talk;
    let file = source(&talk.typed.file);
    if is_help_request(&talk.typed.text) {
        talk.typed.text.clear();
        return screen.call_for_help(now);
    }
    if talk.sent.is_some() {
        screen.show_hint(
            "This computer is still storing the previous message. Press Enter again in a moment.",
            now,
        );
        return UiAction::Nothing;
    }
    if talk.typed.text.trim().is_empty() && file.is_none() {
        return UiAction::Nothing;
    }
    let typed: DraftInput = mem::take(&mut talk.typed);
    let text = typed.text.trim().to_owned();
    (talk.sent, talk.top) = (Some(typed), None);
    conversation_action(ConversationAction::Say(Draft { text, file }))
}
