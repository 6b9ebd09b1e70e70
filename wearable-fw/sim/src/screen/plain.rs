//! The plain-text interface, which prints changes as lines of text and reads typed lines instead of key presses.

use std::io::{self, Write};

use host::{
    Clock,
    plain::{Lines, TimestampedPrinter, print},
};
use provision::{device::Action, view::View};
use ratatui::{
    crossterm::event::{KeyCode, KeyEvent, KeyModifiers},
    text::Line,
};

use super::{Input, InputAction, InputBuffer, Menu, Screen, menu, provisioning};
use crate::act::SimCommand;

pub(super) const HELP: &str =
    "Press Enter for the status. Type ? for the options, or q to quit; then press Enter.";

/// The plain-text interface's input, and the output it printed last.
pub(super) struct Plain {
    pub(super) lines: Lines,
    teller: TimestampedPrinter,
    clock: Clock,
    /// The notices printed last, or `None` before the first output.
    notice: Option<Vec<String>>,
    /// The provisioning status printed last, without its countdown and rotating QR code.
    provisioning: Option<View>,
}

impl Plain {
    pub(super) fn open() -> Self {
        Self {
            lines: Lines::typed(),
            teller: TimestampedPrinter::default(),
            clock: Clock::start(),
            notice: None,
            provisioning: None,
        }
    }

    /// Prints `message`, if any, and whatever has changed since the last call.
    pub(super) fn print_changes(&mut self, screen: &Screen, message: Option<&str>) -> io::Result<()> {
        let now = self.clock.now().wall;
        if self.notice.is_none() {
            print(&format!("SIMULATED wearable {}. Not a medical device.", screen.state.name))?;
            print(HELP)?;
        }
        if let Some(message) = message.filter(|message| !message.is_empty()) {
            self.teller.say(now, message)?;
        }
        if let Some(view) = &screen.state.provisioning {
            let lasting = View { expiration_time: 0, qr_code_data: None, ..view.clone() };
            // Do not print the provisioning status during pairing by button, which has its own notice.
            if self.provisioning.replace(lasting.clone()) != Some(lasting) && screen.state.code.is_none() {
                provisioning::plain_lines(view).iter().try_for_each(|line| self.teller.say(now, line))?;
            }
        }
        let notice: Vec<String> = screen.notice().iter().map(unpadded).collect();
        let previous = self.notice.replace(notice.clone()).unwrap_or_default();
        notice.iter().filter(|line| !previous.contains(line)).try_for_each(|line| self.teller.say(now, line))
    }

    /// Interprets an input line as a menu number, a shortcut letter or a command.
    pub(super) fn handle_line(line: &str, screen: &Screen) -> io::Result<InputAction> {
        match line {
            "" => {
                let all = screen.head().into_iter().chain(screen.numbers()).chain(screen.rhythm());
                all.map(|line| unpadded(&line)).try_for_each(|line: String| print(&line))?;
                Ok(InputAction::Nothing)
            }
            "?" | "help" => {
                menu::lines(&screen.state).iter().try_for_each(|line| print(line))?;
                screen
                    .state
                    .provisioning
                    .iter()
                    .try_for_each(|view| print(&provisioning::menu_hint(view)))?;
                print("Type a number, a letter or a command such as: finger off")?;
                Ok(InputAction::Nothing)
            }
            "quit" => Ok(InputAction::Act(SimCommand::Stop)),
            line => match (parse_line(line, &screen.state), &screen.state.provisioning) {
                (InputAction::Act(SimCommand::Provision(Action::Show)), Some(view)) => {
                    writeln!(io::stdout(), "{}", view.printed()).map(|()| InputAction::Nothing)
                }
                (wish, _) => Ok(wish),
            },
        }
    }
}

pub(super) fn parse_line(line: &str, state: &impl Menu) -> InputAction {
    let is_key =
        line.chars().count() == 1 || line.starts_with(':') || line.chars().all(|c| c.is_ascii_digit());
    let keys = if is_key { line.to_owned() } else { format!(":{line}") };
    let mut typed = InputBuffer::default();
    let press = |code| typed.take(&Input::Key(KeyEvent::new(code, KeyModifiers::NONE)), state);
    let mut wishes = keys.chars().map(KeyCode::Char).chain([KeyCode::Enter]).map(press);
    wishes.find(|wish| *wish != InputAction::Nothing).unwrap_or(InputAction::Nothing)
}

/// Converts a screen line to plain text without column padding.
fn unpadded(line: &Line<'_>) -> String {
    line.to_string().split_whitespace().collect::<Vec<_>>().join(" ")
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

    #[test]
    fn lines_accept_menu_keys_and_commands_without_colon() {
        let id = DeviceId::from_random([5; 16]);
        let state =
            DeviceState::new("W1".parse().unwrap(), id, Mode::Unprovisioned, Name::of("normal"), Speed::REAL);
        for (line, words) in
            [("12", "z -0.1"), ("n", "network off"), ("finger off", "finger off"), ("q", "stop")]
        {
            assert_eq!(parse_line(line, &state), InputAction::Act(words.parse().unwrap()), "{line}");
        }
        assert!(matches!(parse_line("fly", &state), InputAction::Wrong(_)));
    }
}
