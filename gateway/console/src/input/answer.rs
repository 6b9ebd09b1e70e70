//! Alarms are answered, and people say who they are: a choice of names, and a PIN where the gateway needs one.

use std::time::Duration;

use alarms::LONGEST_SILENCE;
use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{text, text::Tone};
use protocol::time::Now;

use super::{Act, PAGE, asked, is_letter, moved};
use crate::{ask::Ask, field::Field, screen::Screen, state::State};

/// Keys about the alarm in the line at the top: `a` takes it, `r` passes it on, `s` silences all.
pub(super) fn answer(state: &mut State, letter: char, now: Now) -> Act {
    if letter == 's' && state.calls.silence(now.mono).is_some() {
        return asked(state, Ask::Silence(Duration::ZERO), now);
    }
    let Some(alarm) = state.in_line() else {
        state.say(Tone::Plain, "There is no alarm.", now);
        return Act::Nothing;
    };
    let (number, owner) = (alarm.alarm, alarm.owner.as_deref().map(text::owner));
    if state.is_line_unread(now.mono) {
        let said =
            format!("Another alarm came into the line at this moment. Read it; then press {letter} again.");
        state.say(Tone::Warning, said, now);
        return Act::Nothing;
    }
    let ask = match (letter, owner) {
        ('a', None) => Ask::Take { alarm: number, name: None },
        ('s', None) => return asked(state, Ask::Silence(LONGEST_SILENCE), now),
        ('r', None) if !state.calls.have_names() => {
            let said = "It is for everybody: nobody is asked by name here yet. To begin: gateway staff add NAME --role nurse";
            state.say(Tone::Plain, said, now);
            return Act::Nothing;
        }
        ('r', _) => Ask::Pass { alarm: number, name: None },
        (_, owner) => {
            let said = format!(
                "{}. To help, go there.",
                owner.map_or_else(String::new, |owner| text::begin(&owner))
            );
            state.say(Tone::Plain, said, now);
            return Act::Nothing;
        }
    };
    by_somebody(state, ask, now)
}

/// Gives back the alarm that somebody has taken of the chosen bed.
pub(super) fn give_back(state: &mut State, now: Now) -> Act {
    let Some(alarm) = state.held().map(|alarm| alarm.alarm) else {
        state.say(Tone::Plain, "Nobody has taken an alarm of the chosen bed.", now);
        return Act::Nothing;
    };
    by_somebody(state, Ask::Pass { alarm, name: None }, now)
}

/// Answers an alarm, once it is known who does.
fn by_somebody(state: &mut State, ask: Ask, now: Now) -> Act {
    let role = state.desk.name().and_then(|name| state.calls.list.staff.get(name));
    if !state.calls.have_names() || role.is_some_and(|role| role.is_clinical()) {
        return asked(state, ask, now);
    }
    who(state, ask);
    Act::Nothing
}

/// Somebody comes to this screen, or goes.
pub(super) fn sign_in(state: &mut State, now: Now) {
    if let Some(name) = state.desk.name() {
        let said = format!("{name} is signed out.");
        state.desk.leave();
        state.say(Tone::Plain, said, now);
    } else if state.calls.list.staff.is_empty() {
        let said = "Nobody has a PIN here yet. To begin: gateway staff add NAME --role nurse";
        state.say(Tone::Plain, said, now);
    } else {
        who(state, Ask::SignIn);
    }
}

/// Asks who wants that.
pub(super) fn who(state: &mut State, ask: Ask) {
    let names = state.calls.people(ask.alarm());
    // Where nobody is asked or on duty, a second key must not name somebody who is at home.
    let is_likely =
        ask.alarm().is_none() || names.first().is_some_and(|first| state.calls.is_near(ask.alarm(), first));
    let chosen = is_likely.then_some(0);
    state.screens.push(Screen::Who { ask, names, chosen });
}

/// A key while somebody is chosen. The key that led here chooses, too.
pub(super) fn choose(
    state: &mut State,
    ask: Ask,
    names: Vec<String>,
    chosen: Option<usize>,
    key: KeyEvent,
    now: Now,
) -> Act {
    let again = match ask {
        Ask::Take { .. } => "a",
        Ask::Pass { .. } => "rb",
        _ => "u",
    };
    let is_again = again.chars().any(|letter| is_letter(key, letter));
    let digit = match key.code {
        KeyCode::Char(digit) => digit.to_digit(10).and_then(|digit| usize::try_from(digit).ok()),
        _ => None,
    };
    let at = match digit {
        Some(digit) => digit.checked_sub(1),
        None => chosen.filter(|_| key.code == KeyCode::Enter || is_again),
    };
    if let Some(name) = at.and_then(|at| names.get(at)).cloned() {
        let is_enough = ask.alarm().is_some_and(|alarm| state.calls.is_with(alarm, &name));
        if is_enough {
            state.needless_pin = Some(now.mono);
            return asked(state, ask.by(Some(name)), now);
        }
        state.screens.extend([Screen::Who { ask: ask.clone(), names, chosen: at }, Screen::pin(ask, name)]);
        return Act::Nothing;
    }
    let to = moved(chosen, names.len(), key.code, PAGE);
    if to.is_none() {
        state.say(Tone::Plain, "Up and Down choose, Enter is the marked one, Esc goes back.", now);
    }
    state.screens.push(Screen::Who { ask, names, chosen: to.or(chosen) });
    Act::Nothing
}

/// A key while a PIN is typed.
pub(super) fn type_pin(
    state: &mut State,
    ask: Ask,
    name: String,
    mut field: Field,
    key: KeyEvent,
    now: Now,
) -> Act {
    if key.code == KeyCode::Enter && !field.text().is_empty() {
        state.desk.prove(ask.clone(), name, field.text().to_owned());
        return asked(state, ask, now);
    }
    field.press(key);
    state.screens.push(Screen::Pin { ask, name, field });
    Act::Nothing
}
