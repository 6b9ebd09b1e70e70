//! Interprets key presses: digits form a menu number, a letter acts immediately, and a colon starts a typed command.

use host::terminal::Input;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::Menu;
use crate::act::SimCommand;

/// Maximum length of a typed command.
const MAX_COMMAND_LEN: usize = 60;

/// The result of interpreting user input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InputAction {
    /// A command to send to the device.
    Act(SimCommand),
    /// Invalid input, with the error message to show.
    Wrong(String),
    /// No action other than redrawing the screen.
    Nothing,
}

/// The input buffer: a menu number, or a colon followed by a command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InputBuffer(pub(super) String);

impl InputBuffer {
    /// Processes one input event and returns the resulting action.
    pub fn take(&mut self, input: &Input, state: &impl Menu) -> InputAction {
        let Input::Key(KeyEvent { code, modifiers, .. }) = input else { return InputAction::Nothing };
        if modifiers.contains(KeyModifiers::CONTROL) {
            return match code {
                KeyCode::Char('c' | 'd') => InputAction::Act(SimCommand::Stop),
                _ => unknown_key(&format!("Ctrl-{code}")),
            };
        }
        let words = self.0.starts_with(':');
        match code {
            KeyCode::Esc => self.0.clear(),
            KeyCode::Backspace => drop(self.0.pop()),
            KeyCode::Enter => return self.enter(state),
            KeyCode::Char(letter) if words && self.0.len() < MAX_COMMAND_LEN && letter.is_ascii() => {
                self.0.push(*letter);
            }
            KeyCode::Char(_) if words => {}
            KeyCode::Char(digit @ '0'..='9') if self.0.len() < 3 => self.0.push(*digit),
            KeyCode::Char(':') => self.0 = ":".into(),
            KeyCode::Char('q') => return InputAction::Act(SimCommand::Stop),
            KeyCode::Char(letter) => {
                self.0.clear();
                let option = state.letter(letter.to_ascii_lowercase());
                return option.map_or_else(|| unknown_key(&letter.to_string()), InputAction::Act);
            }
            other => return unknown_key(&other.to_string()),
        }
        InputAction::Nothing
    }

    fn enter<M: Menu>(&mut self, state: &M) -> InputAction {
        let typed = std::mem::take(&mut self.0);
        if let Some(words) = typed.strip_prefix(':') {
            return words
                .parse()
                .map_or_else(|unclear| InputAction::Wrong(format!("{unclear}")), InputAction::Act);
        }
        if typed.is_empty() {
            return InputAction::Nothing;
        }
        let act = typed.parse().ok().and_then(|number| state.number(number));
        act.map_or_else(
            || InputAction::Wrong(format!("there is no option {typed}; choose 1 to {}", M::NUMBERS)),
            InputAction::Act,
        )
    }
}

fn unknown_key(key: &str) -> InputAction {
    InputAction::Wrong(format!("{key} is not an option; type a menu letter, a number and Enter, or :command"))
}

#[cfg(test)]
mod tests {
    use protocol::id::DeviceId;
    use wearable_core::mode::Mode;

    use super::*;
    use crate::{
        act::Name,
        agent::{DeviceState, Speed},
    };

    fn unpaired() -> DeviceState {
        let (name, id) = ("W001".parse().unwrap(), DeviceId::from_random([5; 16]));
        DeviceState::new(name, id, Mode::Unprovisioned, Name::of("normal"), Speed::REAL)
    }

    fn type_in(text: &str) -> InputAction {
        let state = unpaired();
        let mut typed = InputBuffer::default();
        let keys = text.chars().map(|letter| match letter {
            '\n' => KeyCode::Enter,
            '<' => KeyCode::Backspace,
            '\u{1b}' => KeyCode::Esc,
            letter => KeyCode::Char(letter),
        });
        let wishes =
            keys.map(|code| typed.take(&Input::Key(KeyEvent::new(code, KeyModifiers::NONE)), &state));
        wishes.last().unwrap()
    }

    fn act(words: &str) -> InputAction {
        InputAction::Act(words.parse().unwrap())
    }

    #[test]
    fn numbers_letters_and_commands_are_accepted() {
        assert_eq!(type_in("1"), InputAction::Nothing);
        assert_eq!(type_in("1\n"), act("temperature +0.5"));
        assert_eq!(type_in("12\n"), act("z -0.1"));
        assert_eq!(type_in("19<2\n"), act("z -0.1"));
        assert_eq!(type_in("1\u{1b}n"), act("network off"));
        assert_eq!(type_in("N"), act("network off"));
        assert_eq!(type_in(":spo2 84 over 60\n"), act("spo2 84 over 60"));
        assert_eq!(type_in("q"), act("stop"));
    }

    #[test]
    fn invalid_input_gives_an_error_message() {
        for (text, expected) in
            [("99\n", "no option 99"), ("?", "? is not an option"), (":fly\n", "not a valid command")]
        {
            let InputAction::Wrong(message) = type_in(text) else { panic!("{text}") };
            assert!(message.contains(expected), "{message}");
        }
        assert_eq!(type_in("\n"), InputAction::Nothing);
        assert_eq!(type_in(&format!(":{}\u{1b}\n", "x".repeat(200))), InputAction::Nothing);
    }

    #[test]
    fn ctrl_c_stops_the_device() {
        let state = unpaired();
        let interrupt = Input::Key(KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL));
        assert_eq!(InputBuffer::default().take(&interrupt, &state), InputAction::Act(SimCommand::Stop));
    }
}
