//! Key handling for accepting (acknowledging), escalating and silencing alarms, and for sign-in: the staff picker and,
//! where required, the PIN prompt.

use alarms::LONGEST_SILENCE;
use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{
    request::{Request, operations as op},
    text,
    text::Tone,
    time::millis,
};
use protocol::time::Now;

use super::{KeyOutcome, PAGE, hint, is_letter, moved, show, submit_request, warn};
use crate::{requests::ConsoleRequest, screen::Screen, state::State};

/// Handles the alarm banner's keys: `a` accepts, `r` escalates and `s` silences all alarms.
pub(super) fn answer(state: &mut State, letter: char, now: Now) -> KeyOutcome {
    if letter == 's' && state.calls.silence(now.mono).is_some() {
        return submit_request(state, ConsoleRequest::call(op::Silence { time_ms: 0 }), now);
    }
    let Some(alarm) = state.banner_alarm() else {
        return hint(state, "There is no alarm.", now);
    };
    let (alarm, owner) = (alarm.alarm, alarm.owner.as_deref().map(text::owner));
    if state.banner_just_changed(now.mono) {
        let message =
            format!("The alarm in the banner has just changed. Read it, then press {letter} again.");
        return warn(state, message, now);
    }
    match (letter, owner) {
        ('a', None) => {
            respond_as_staff(state, ConsoleRequest::call(op::TakeAlarm { alarm, name: None }), now)
        }
        ('s', None) => {
            submit_request(state, ConsoleRequest::call(op::Silence { time_ms: millis(LONGEST_SILENCE) }), now)
        }
        ('r', None) if !state.calls.has_clinical_staff() => {
            let message = "There are no staff to escalate this alarm to. To add a nurse: gateway staff add NAME --role nurse";
            hint(state, message, now)
        }
        ('r', _) => respond_as_staff(state, ConsoleRequest::call(op::PassAlarm { alarm, name: None }), now),
        (_, owner) => {
            let owner = owner.map_or_else(String::new, |owner| text::capitalise_first(&owner));
            hint(state, format!("{owner}. To help, go to the patient."), now)
        }
    }
}

/// Hands back an accepted alarm of the selected bed, so that it escalates again.
pub(super) fn hand_back_alarm(state: &mut State, now: Now) -> KeyOutcome {
    let Some(alarm) = state.accepted_alarm().map(|alarm| alarm.alarm) else {
        return hint(state, "The selected bed has no accepted alarm.", now);
    };
    respond_as_staff(state, ConsoleRequest::call(op::PassAlarm { alarm, name: None }), now)
}

/// Sends an alarm response, first asking which staff member is responding if that is unknown.
fn respond_as_staff(state: &mut State, ask: ConsoleRequest, now: Now) -> KeyOutcome {
    let role = state.desk.name().and_then(|name| state.calls.list.staff.get(name));
    if !state.calls.has_clinical_staff() || role.is_some_and(|role| role.is_clinical()) {
        return submit_request(state, ask, now);
    }
    open_staff_picker(state, ask)
}

/// Signs the current user out, or starts sign-in if there is none.
pub(super) fn sign_in(state: &mut State, now: Now) -> KeyOutcome {
    if let Some(name) = state.desk.name() {
        let message = format!("{name} is signed out.");
        state.desk.sign_out();
        hint(state, message, now)
    } else if state.calls.list.staff.is_empty() {
        hint(state, "There are no staff accounts yet. To add one: gateway staff add NAME --role nurse", now)
    } else {
        open_staff_picker(state, ConsoleRequest::SignIn)
    }
}

/// Opens the staff picker to identify who is making a request.
pub(super) fn open_staff_picker(state: &mut State, ask: ConsoleRequest) -> KeyOutcome {
    let names = state.calls.people(ask.alarm());
    // For an alarm, preselect only its assignee or staff on duty, so that a double key press cannot pick an absent
    // colleague.
    let is_likely = ask.alarm().is_none()
        || names.first().is_some_and(|first| state.calls.is_likely_responder(ask.alarm(), first));
    show(state, [Screen::Who { ask, names, chosen: is_likely.then_some(0) }])
}

/// Handles a key in the staff picker. The key that opened the picker also confirms the selection.
pub(super) fn choose(
    state: &mut State,
    ask: ConsoleRequest,
    names: Vec<String>,
    chosen: Option<usize>,
    key: KeyEvent,
    now: Now,
) -> KeyOutcome {
    let again = match ask.request() {
        Some(Request::TakeAlarm { .. }) => "a",
        Some(Request::PassAlarm { .. }) => "rb",
        _ => "u",
    };
    let is_again = again.chars().any(|letter| is_letter(key, letter));
    let at = match key.code.as_char().and_then(|typed| typed.to_digit(10)) {
        Some(digit) => (digit as usize).checked_sub(1),
        None => chosen.filter(|_| key.code == KeyCode::Enter || is_again),
    };
    if let Some(name) = at.and_then(|at| names.get(at)).cloned() {
        let is_enough = ask.alarm().is_some_and(|alarm| state.calls.may_respond_without_pin(alarm, &name));
        if is_enough {
            state.needless_pin = Some(now.mono);
            return submit_request(state, ask.by(Some(name)), now);
        }
        return show(state, [Screen::Who { ask: ask.clone(), names, chosen: at }, Screen::pin(ask, name)]);
    }
    let to = moved(chosen, names.len(), key.code, PAGE);
    if to.is_none() {
        state.show_notice(
            Tone::Plain,
            "Select with Up and Down, confirm with Enter, or go back with Esc.",
            now,
        );
    }
    show(state, [Screen::Who { ask, names, chosen: to.or(chosen) }])
}
