//! Keyboard handling. Any action that would stop emergency alerts needs confirmation, and Esc never goes beyond the
//! home page.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use host::invitation::Invitation;
use protocol::{
    pairing::code::{ALPHABET, PairingCode},
    time::Now,
};
use provision::device::Action;

use super::{
    reading::Page,
    state::{ConfirmPrompt, ConnectionState, Screen},
    typing,
};
use crate::{agent::AgentCommand, conversation::Draft, wording::sentence};

/// Length of a pairing code, including dashes.
const CODE_WITH_DASHES: usize = 11;

/// The action that the main loop performs in response to user input.
#[derive(Debug)]
pub(super) enum UiAction {
    Nothing,
    Tell(AgentCommand),
    Provision(Action),
    /// Switch to the clinic with this index.
    Turn(usize),
    /// Send a message to the clinic with this index, even if another is displayed.
    Write(usize, Draft),
    Quit,
}

/// Enters a pasted pairing code, extracting it from a full invitation if necessary. Pasted text never triggers
/// shortcuts.
pub(super) fn paste(screen: &mut Screen, text: &str) {
    let code = text.parse().map(|invitation: Invitation| invitation.code.to_string());
    if let ConnectionState::Asking { typed, .. } = &mut screen.standing {
        code.as_deref().unwrap_or(text).chars().for_each(|c| add(typed, c));
    }
}

/// Applies a key press to the screen state and returns any action for the main loop.
pub(super) fn press(screen: &mut Screen, key: KeyEvent, now: Now) -> UiAction {
    screen.forget_hint();
    let with_control = key.modifiers.contains(KeyModifiers::CONTROL);
    // Terminals report Esc quickly followed by h as Alt-h.
    let is_sure = key.modifiers.contains(KeyModifiers::ALT) && matches!(key.code, KeyCode::Char('h' | 'H'));
    if !is_sure && let Some(act) = typing::intercept_typing(screen, key, now) {
        return act;
    }
    if matches!(key.code, KeyCode::Char('h' | 'H')) && !with_control && (is_sure || !screen.is_typing()) {
        screen.talk.run = typing::TypingTracker::default();
        // The help key works on every page, even as the first key after the display has gone to sleep.
        screen.wakes(now);
        return screen.call_for_help(now);
    }
    let is_apart = typing::is_apart(screen, now);
    // The key that cancels a call for help also works on the first press after the display has gone to sleep.
    let ends_call = screen.call.is_some() && matches!(key.code, KeyCode::Char('x' | 'X')) && !with_control;
    if screen.wakes(now) && !ends_call {
        let hint = if screen.reading.page == Page::Home || !screen.reading.came_by_itself {
            "That key press only woke the screen. Press it again."
        } else {
            "Please read this message, then press SPACE."
        };
        screen.show_hint(hint, now);
        return UiAction::Nothing;
    }
    if with_control && matches!(key.code, KeyCode::Char('c' | 'd')) {
        // A repeated Ctrl-C still asks for confirmation: the key may be held down, or meant to copy text.
        return close(screen);
    }
    if let Some(question) = screen.question.take() {
        return match (key.code, question) {
            _ if with_control => UiAction::Nothing,
            (KeyCode::Char('y' | 'Y'), ConfirmPrompt::Close) => UiAction::Quit,
            (KeyCode::Char('y' | 'Y'), ConfirmPrompt::Leave) => UiAction::Tell(AgentCommand::Leave),
            _ => UiAction::Nothing,
        };
    }
    if let (KeyCode::Left | KeyCode::Right, Page::Home) = (key.code, screen.reading.page)
        && let Some(other) = screen.neighbour(key.code == KeyCode::Right)
    {
        return UiAction::Turn(other);
    }
    if screen.reading.page == Page::Home
        && screen.is_typing()
        && typing::calls_from_code(screen, key.code, is_apart, now)
    {
        return screen.call_for_help(now);
    }
    match (&mut screen.standing, screen.reading.page) {
        (_, Page::Talk) => typing::press(screen, key, is_apart, now),
        // Tab opens the set-up page here, because the usual key, P, can occur in a pairing code.
        (ConnectionState::Asking { .. }, Page::Home) if key.code == KeyCode::Tab => {
            screen.talk.run = typing::TypingTracker::default();
            screen.open(Page::Setup, now);
            UiAction::Nothing
        }
        (ConnectionState::Asking { typed, .. }, Page::Home) => match type_code(typed, key.code, with_control)
        {
            Ok(act) => {
                screen.tried = (key.code == KeyCode::Enter).then(|| typed.clone());
                act
            }
            Err(hint) => {
                screen.show_hint(hint, now);
                UiAction::Nothing
            }
        },
        _ if with_control => UiAction::Nothing,
        _ => handle_shortcut(screen, key.code, now),
    }
}

/// Quits, but asks for confirmation first if alerts would be missed or an emergency alert is unread.
pub(super) fn close(screen: &mut Screen) -> UiAction {
    let loses = screen.loses_by_closing() || screen.others().any(|other| other.loses_by_closing);
    if !loses && !screen.awaits_confirmation() {
        return UiAction::Quit;
    }
    screen.question = Some(ConfirmPrompt::Close);
    UiAction::Nothing
}

fn add(typed: &mut String, c: char) {
    let c = c.to_ascii_uppercase();
    if typed.len() < CODE_WITH_DASHES && c.is_ascii() && ALPHABET.contains(&(c as u8)) {
        if matches!(typed.len(), 3 | 7) {
            typed.push('-');
        }
        typed.push(c);
    }
}

fn type_code(typed: &mut String, key: KeyCode, with_control: bool) -> Result<UiAction, String> {
    match key {
        KeyCode::Char('u') if with_control => typed.clear(),
        KeyCode::Backspace => {
            typed.pop();
        }
        KeyCode::Char(c) if "0O1IL".contains(c.to_ascii_uppercase()) => {
            return Err("Codes never contain 0, O, 1, I or L.".to_owned());
        }
        KeyCode::Char(c) if !with_control => add(typed, c),
        KeyCode::Enter => {
            let code = typed.parse::<PairingCode>().map_err(|error| sentence(&error.to_string()))?;
            return Ok(UiAction::Tell(AgentCommand::Code(code)));
        }
        _ => {}
    }
    Ok(UiAction::Nothing)
}

fn handle_shortcut(screen: &mut Screen, key: KeyCode, now: Now) -> UiAction {
    if screen.reading.page == Page::Setup
        && let Some(act) = key.as_char().and_then(|key| screen.setup_button(key))
    {
        return act;
    }
    let is_out = matches!(screen.standing, ConnectionState::Out { .. });
    let is_away = is_out || matches!(screen.standing, ConnectionState::Waiting { .. });
    match key {
        KeyCode::Char('x' | 'X') if screen.call.is_some() => return screen.end_call(now),
        KeyCode::Char('q' | 'Q' | '2') => return close(screen),
        KeyCode::Char('r' | 'R') if is_away => return UiAction::Tell(AgentCommand::Return),
        KeyCode::Char('1') if screen.loses_by_closing() => screen.question = Some(ConfirmPrompt::Leave),
        KeyCode::Char('1') if is_out => {
            screen.show_hint("Messages are already paused. Press r to resume them.", now);
        }
        _ if screen.reading.page == Page::Home => handle_home_key(screen, key, now),
        _ => handle_reader_key(screen, key, now),
    }
    UiAction::Nothing
}

fn handle_home_key(screen: &mut Screen, key: KeyCode, now: Now) {
    match key {
        KeyCode::Up => screen.choose(false),
        KeyCode::Down => screen.choose(true),
        KeyCode::Enter if screen.reading.is_deliberate(now) => match screen.chosen() {
            Some(id) => screen.open(Page::Message(id), now),
            None if !screen.talk.letters.is_empty() => screen.open_chat(now),
            None => screen.show_hint("There are no messages yet.", now),
        },
        KeyCode::Char('m' | 'M') if screen.patient.is_some() => screen.open_chat(now),
        KeyCode::Char('?') => screen.open(Page::Keys, now),
        KeyCode::Char('d' | 'D') => screen.open(Page::Details, now),
        KeyCode::Char('p' | 'P') if screen.setup.is_some() => screen.open(Page::Setup, now),
        // Silently ignore extra presses of the keys that confirm an emergency alert.
        KeyCode::Esc | KeyCode::Enter | KeyCode::Char(' ' | 'a' | 'A') => {}
        _ => screen.show_hint("This key does nothing here. ? shows all keys.", now),
    }
}

fn handle_reader_key(screen: &mut Screen, key: KeyCode, now: Now) {
    match key {
        KeyCode::Up | KeyCode::PageUp => screen.reading.up(),
        KeyCode::Down | KeyCode::PageDown => screen.reading.down(),
        KeyCode::Enter | KeyCode::Char(' ' | 'a' | 'A') if screen.reading.came_by_itself => {
            if let Err(hint) = screen.reading.confirm(now) {
                screen.show_hint(hint, now);
            }
        }
        _ if screen.awaits_confirmation() => {
            screen.show_hint("This alert stays open until you confirm reading it.", now);
        }
        KeyCode::Esc | KeyCode::Backspace => screen.open(Page::Home, now),
        _ => screen.show_hint("Esc goes back.", now),
    }
}

#[cfg(test)]
mod tests;
