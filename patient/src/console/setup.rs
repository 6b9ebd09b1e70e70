//! Opens and closes the provisioning page automatically, and supplies the hint shown on other pages. Patients see
//! provisioning as "set-up"; technical terms appear only on its own page.

use protocol::time::Now;
use provision::{certificate::Status, state::State, view::View};

use super::{
    input::UiAction,
    reading::{DISPLAY_SLEEP_AFTER, Page, Reading},
    state::{ConnectionState, Screen},
};

impl Screen {
    /// Updates the provisioning status. `has_page` is true in the full-screen interface, where the provisioning page
    /// can open.
    pub(super) fn update_setup(&mut self, view: View, has_page: bool, now: Now) {
        let state = view.provisioning_state;
        let before = self.setup.as_ref().map(|before| before.provisioning_state);
        if before != Some(state) {
            self.setup_since = now.mono;
        }
        let is_at_rest = |state| matches!(state, State::NotProvisioned | State::Provisioned);
        let begins =
            state.is_ready() && before.is_none_or(|before| is_at_rest(before) || before == State::Error);
        let ends = is_at_rest(state) && before.is_some_and(|before| !is_at_rest(before));
        // Close an unattended provisioning error if the existing credentials still work, so that it does not hide the
        // patient's messages.
        let is_left = state == State::Error
            && view.is_provisioned
            && now.mono.since(self.setup_since.max(self.pressed)) >= DISPLAY_SLEEP_AFTER;
        self.setup = (!self.is_stopped()).then_some(view);
        match self.reading.page {
            Page::Setup if ends || is_left || self.is_stopped() => {
                self.reading = Reading::opened_automatically(Page::Home, now);
            }
            Page::Home if begins && has_page && self.call.is_none() => self.open(Page::Setup, now),
            _ => {}
        }
    }

    /// Returns the action for a key on the provisioning page, if the current state offers one.
    pub(super) fn setup_button(&self, key: char) -> Option<UiAction> {
        let mut buttons = self.setup.as_ref()?.buttons().into_iter();
        buttons
            .find(|(own, ..)| own.eq_ignore_ascii_case(&key))
            .map(|(.., action)| UiAction::Provision(action))
    }

    /// Returns the one-line provisioning hint for other pages, if any.
    pub(super) fn setup_offer(&self) -> Option<&'static str> {
        let view = self.setup.as_ref()?;
        if view.provisioning_state.is_ready() {
            return Some("There is a code for your clinic's technician.");
        }
        (self.standing == ConnectionState::Connected && view.certificate_status == Status::None)
            .then_some("Only for your clinic's technician: this computer's setup.")
    }
}

#[cfg(test)]
mod tests {
    use crossterm::event::KeyCode;
    use provision::device::Action;

    use super::*;
    use crate::{
        agent::{AgentCommand, AgentEvent},
        console::{
            fixtures::{NOW, connected, later, notice, render_text},
            input,
        },
    };

    fn view(state: State) -> View {
        View {
            provisioning_state: state,
            pairing_code: state.is_ready().then(|| "ABC-DEF-GH2".to_owned()),
            qr_code_data: state.is_ready().then(|| "a text".to_owned()),
            expiration_time: 525,
            error_message: None,
            is_provisioned: true,
            server_url: None,
            certificate_status: Status::None,
            certificate_expires_at: None,
        }
    }

    fn at(state: State) -> Screen {
        let mut screen = connected();
        screen.update_setup(view(state), true, NOW);
        screen
    }

    fn press(screen: &mut Screen, key: char) -> UiAction {
        input::press(screen, KeyCode::Char(key).into(), NOW)
    }

    #[test]
    fn emergency_takes_precedence_over_setup_code() {
        let mut screen = at(State::Reprovisioning);
        assert!(render_text(&mut screen, (80, 24), NOW).contains("ABC-DEF-GH2, 8:45 remaining"));
        screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
        for state in [State::Provisioned, State::Reprovisioning] {
            screen.update_setup(view(state), true, NOW);
            press(&mut screen, 'p');
            assert!(screen.awaits_confirmation() && !render_text(&mut screen, (80, 24), NOW).contains("ABC"));
        }
    }

    #[test]
    fn setup_page_accepts_current_buttons_and_help_key() {
        let mut screen = at(State::Reprovisioning);
        assert!(matches!(press(&mut screen, 's'), UiAction::Nothing));
        assert!(matches!(press(&mut screen, 'r'), UiAction::Provision(Action::Regenerate)));
        assert!(matches!(press(&mut screen, 'c'), UiAction::Provision(Action::Cancel)));
        assert!(matches!(press(&mut screen, 'h'), UiAction::Tell(AgentCommand::Help(true))));
    }

    #[test]
    fn missing_certificate_shows_silent_jargon_free_hint() {
        let mut screen = at(State::Provisioned);
        let rendered = render_text(&mut screen, (80, 24), NOW);
        assert!(
            rendered.contains("Only for") && !rendered.contains("ertificate") && screen.rings(NOW).is_none()
        );
        screen.update_setup(
            View { certificate_status: Status::Valid, ..view(State::Provisioned) },
            true,
            NOW,
        );
        assert!(!render_text(&mut screen, (80, 24), NOW).contains("Only for"));
    }

    #[test]
    fn unattended_setup_error_returns_to_home_page() {
        let mut screen = at(State::Reprovisioning);
        for (time, page) in [(600_000, Page::Setup), (720_000, Page::Home)] {
            screen.update_setup(view(State::Error), true, later(time));
            assert_eq!(screen.reading.page, page);
        }
    }
}
