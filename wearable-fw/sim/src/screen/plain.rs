//! The same in sentences: what the picture would show is said when it changes, and lines are typed in the place of keys.

use std::io::{self, Write};

use host::{
    Clock,
    plain::{Lines, Teller, print},
};
use provision::{device::Action, view::View};
use ratatui::{
    crossterm::event::{KeyCode, KeyEvent, KeyModifiers},
    text::Line,
};

use super::{Input, Menu, Screen, Typed, Wish, menu, provisioning};
use crate::act::Act;

pub(super) const HELP: &str =
    "Press Enter to hear how it is. Type ? for what can be done, or q to end it; then press Enter.";

/// What was said, and who types.
pub(super) struct Plain {
    pub(super) lines: Lines,
    teller: Teller,
    clock: Clock,
    /// What its person was told to know or do.
    notice: Option<Vec<String>>,
    /// How its provisioning stood, without what changes by itself.
    provisioning: Option<View>,
}

impl Plain {
    pub(super) fn open() -> Self {
        Self {
            lines: Lines::typed(),
            teller: Teller::default(),
            clock: Clock::start(),
            notice: None,
            provisioning: None,
        }
    }

    /// Says what is new. `message`: what just happened, if something did.
    pub(super) fn tell(&mut self, screen: &Screen, message: Option<&str>) -> io::Result<()> {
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
            // The window of the button has its notice.
            if self.provisioning.replace(lasting.clone()) != Some(lasting) && screen.state.code.is_none() {
                provisioning::sentences(view).iter().try_for_each(|line| self.teller.say(now, line))?;
            }
        }
        let notice: Vec<String> = screen.notice().iter().map(sentence).collect();
        let said = self.notice.replace(notice.clone()).unwrap_or_default();
        notice.iter().filter(|line| !said.contains(line)).try_for_each(|line| self.teller.say(now, line))
    }

    /// What a line means: a number or a letter of the menu, or words.
    pub(super) fn take(line: &str, screen: &Screen) -> io::Result<Wish> {
        match line {
            "" => {
                let all = screen.head().into_iter().chain(screen.numbers()).chain(screen.rhythm());
                all.map(|line| sentence(&line)).try_for_each(|line: String| print(&line))?;
                Ok(Wish::Nothing)
            }
            "?" | "help" => {
                menu::lines(&screen.state).iter().try_for_each(|line| print(line))?;
                screen.state.provisioning.iter().try_for_each(|view| print(&provisioning::offer(view)))?;
                print("Type a number, a letter or words such as: finger off")?;
                Ok(Wish::Nothing)
            }
            "quit" => Ok(Wish::Act(Act::Stop)),
            line => match (wish(line, &screen.state), &screen.state.provisioning) {
                (Wish::Act(Act::Provision(Action::Show)), Some(view)) => {
                    writeln!(io::stdout(), "{}", view.printed()).map(|()| Wish::Nothing)
                }
                (wish, _) => Ok(wish),
            },
        }
    }
}

pub(super) fn wish(line: &str, state: &impl Menu) -> Wish {
    let is_key =
        line.chars().count() == 1 || line.starts_with(':') || line.chars().all(|c| c.is_ascii_digit());
    let keys = if is_key { line.to_owned() } else { format!(":{line}") };
    let mut typed = Typed::default();
    let press = |code| typed.take(&Input::Key(KeyEvent::new(code, KeyModifiers::NONE)), state);
    let mut wishes = keys.chars().map(KeyCode::Char).chain([KeyCode::Enter]).map(press);
    wishes.find(|wish| *wish != Wish::Nothing).unwrap_or(Wish::Nothing)
}

/// Without the blanks that put columns below one another.
fn sentence(line: &Line<'_>) -> String {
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
    fn a_line_means_what_its_keys_mean_and_words_need_no_colon() {
        let id = DeviceId::from_random([5; 16]);
        let state =
            DeviceState::new("W1".parse().unwrap(), id, Mode::Unprovisioned, Name::of("normal"), Speed::REAL);
        for (line, words) in
            [("12", "z -0.1"), ("n", "network off"), ("finger off", "finger off"), ("q", "stop")]
        {
            assert_eq!(wish(line, &state), Wish::Act(words.parse().unwrap()), "{line}");
        }
        assert!(matches!(wish("fly", &state), Wish::Wrong(_)));
    }
}
