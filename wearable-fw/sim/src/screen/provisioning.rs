//! The provisioning page: its layout, key bindings and plain-text version.

use host::terminal::Input;
use provision::{certificate::Status, device::Action, state::State, view::View};
use ratatui::{
    Frame,
    crossterm::event::KeyCode,
    text::Line,
    widgets::{Block, Borders},
};

use super::{InputAction, Screen};
use crate::act::{SimCommand, UserInput};

/// The key that opens and closes the provisioning page.
pub(super) const KEY: char = 'g';

/// Returns the menu hint for the provisioning page.
pub(super) fn menu_hint(view: &View) -> String {
    if view.provisioning_state == State::Provisioned && view.certificate_status == Status::None {
        format!("{KEY} provisioning: paired without a certificate; add one there")
    } else {
        format!("{KEY} provisioning: {}", view.provisioning_state)
    }
}

/// Draws the provisioning page without side borders, to leave room for the QR code.
pub(super) fn draw(frame: &mut Frame<'_>, title: Line<'_>, screen: &Screen, view: &View) {
    let foot = format!(" Esc back  e call for help  q quit  {}", screen.message);
    let block = Block::new().borders(Borders::TOP | Borders::BOTTOM).title(title);
    frame.render_widget(view, block.inner(frame.area()));
    frame.render_widget(block.title_bottom(format!("{} ", foot.trim_end())), frame.area());
}

/// Handles a key on the provisioning page. `None` means return to the menu.
pub(super) fn handle_key(input: &Input, view: &View) -> Option<InputAction> {
    let Input::Key(key) = input else { return Some(InputAction::Nothing) };
    let button = view.buttons().into_iter().find(|(letter, ..)| key.code.is_char(*letter));
    match key.code {
        KeyCode::Esc | KeyCode::Char(KEY) => None,
        KeyCode::Char('c' | 'd') if !key.modifiers.is_empty() => Some(InputAction::Act(SimCommand::Stop)),
        KeyCode::Char('e') => Some(InputAction::Act(SimCommand::Person(UserInput::Twice))),
        KeyCode::Char('q') => Some(InputAction::Act(SimCommand::Stop)),
        _ => Some(
            button
                .map_or(InputAction::Nothing, |(.., action)| InputAction::Act(SimCommand::Provision(action))),
        ),
    }
}

/// Returns the page as plain text, suitable for screen readers. The QR code is printed only on request.
pub(super) fn plain_lines(view: &View) -> Vec<String> {
    let qr = view.qr_code_data.as_ref().map(|_| (KEY, "Print the QR code", Action::Show));
    let buttons = qr.into_iter().chain(view.buttons());
    let buttons =
        buttons.map(|(_, words, action)| format!("{words}: type {}", SimCommand::Provision(action)));
    view.sentences().into_iter().chain(buttons).collect()
}
