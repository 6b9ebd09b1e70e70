//! Handles keyboard shortcuts (key bindings): updates the stack of open screens and produces requests to the gateway.
//!
//! Outside text fields, a letter has the same meaning everywhere. Esc goes back one step. Actions that affect other
//! people are confirmed with `y`.

mod alarm_keys;
mod confirmation;
mod conversation_keys;
mod dialogs;
mod legacy;

use std::time::Duration;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use gateway_model::{
    bed::{Bed, Rank},
    request::{Request, operations as op},
    text::Tone,
    view::{AlertReport, PatientView},
};
use protocol::{
    alert::MAX_ALERT_TEXT,
    time::{Monotonic, Now},
};

pub(crate) use self::{
    confirmation::{name_with_room, recipients_label, wording},
    dialogs::{choices, matching},
};
use crate::{
    conversations::Prompt,
    field::Field,
    requests::ConsoleRequest,
    screen::{Confirmation, Draft, Menu, Purpose, Screen, Span},
    state::State,
    waves::Waves,
};

/// Number of lines that Page Up and Page Down scroll.
const PAGE: usize = 10;
/// The "connection lost" page ignores keys for this long, as they were probably meant for the previous screen.
const OUTAGE_KEY_DELAY: Duration = Duration::from_secs(1);

/// Maximum gap between key presses for digits typed after a name to count as a PIN.
const PIN_PAUSE: Duration = Duration::from_secs(3);

/// Keys that arrive closer together than this are treated as pasted text.
const PASTE_THRESHOLD: Duration = Duration::from_millis(20);

/// The outcome of a key press.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum KeyOutcome {
    Nothing,
    Ask(ConsoleRequest),
    /// Reloads the list of refused connections.
    Refresh,
    /// Closes the console.
    Close,
}

/// Whether to ignore a key as part of pasted text. After a pasted line break, the next letter could otherwise confirm a
/// dialog or accept an alarm. `before` is the time of the previous key.
pub(crate) fn is_pasted(state: &State, key: KeyEvent, before: Option<Monotonic>, now: Monotonic) -> bool {
    let matters = match state.screens.last() {
        Some(Screen::Ask { .. } | Screen::Menu(Menu::Talk)) => true,
        None | Some(Screen::Bed { .. }) => {
            ['a', 'b', 'r', 's'].into_iter().any(|letter| is_letter(key, letter))
        }
        _ => false,
    };
    matters && before.is_some_and(|before| now.since(before) < PASTE_THRESHOLD)
}

/// Handles a key press.
pub(crate) fn press(state: &mut State, key: KeyEvent, now: Now) -> KeyOutcome {
    // Typing text does not mute the outage sound, because the user may not have seen the warning.
    state.desk.press(now.mono);
    state.was_loud = !state.is_typing() && state.bell.is_outage_sounding();
    if !state.is_typing() {
        state.bell.mute(now.mono);
    }
    if let Some(since) = state.gone {
        let leaves = matches!(key.code, KeyCode::Esc | KeyCode::Enter) || is_letter(key, 'q');
        return if leaves && now.mono.since(since) >= OUTAGE_KEY_DELAY {
            KeyOutcome::Close
        } else {
            KeyOutcome::Nothing
        };
    }
    state.notice = None;
    if key.modifiers.contains(KeyModifiers::CONTROL) && matches!(key.code, KeyCode::Char('c' | 'd')) {
        return KeyOutcome::Close;
    }
    // Swallow a PIN typed out of habit: digits are also shortcuts, and `2` would start an emergency broadcast.
    let follows_name = state.needless_pin.take().is_some_and(|last| now.mono.since(last) < PIN_PAUSE);
    if follows_name && !state.is_typing() && matches!(key.code, KeyCode::Char('0'..='9')) {
        state.needless_pin = Some(now.mono);
        return hint(state, "This alarm was sent to you, so answering it needs no PIN.", now);
    }
    if let Some(first) = state.screens.last_mut().and_then(Screen::scroll_mut)
        && let Some(to) = moved(Some(*first), usize::MAX, key.code, PAGE)
    {
        *first = to;
        return KeyOutcome::Nothing;
    }
    let Some(screen) = state.screens.pop() else { return handle_global_key(state, key, now) };
    match screen {
        Screen::Bed { patient, span } => handle_bed_key(state, patient, span, key, now),
        Screen::Messages { chosen } => handle_messages_key(state, chosen, key, now),
        Screen::Receipts { message, .. } if is_letter(key, 'c') => {
            state.screens.push(Screen::Receipts { message: message.clone(), first: 0 });
            confirm_cancellation(state, &message, now)
        }
        Screen::Receipts { .. }
        | Screen::Computers { .. }
        | Screen::Refusals { .. }
        | Screen::Shifts { .. }
        | Screen::Help { .. } => handle_list_key(state, screen, key, now),
        Screen::Offered { code } => match key.code {
            // Hide the pairing code without cancelling it, as it may be being entered right now.
            KeyCode::Esc | KeyCode::Enter => KeyOutcome::Nothing,
            KeyCode::Char('x' | 'X') => confirm(state, Confirmation::TakeBack { code }),
            _ => {
                state.screens.push(Screen::Offered { code });
                hint(state, "Esc hides the pairing code, which stays valid; x cancels it.", now)
            }
        },
        Screen::Talk(open) => conversation_keys::handle_key(state, open, key, now),
        Screen::Ask { question, .. } => confirmation::decide(state, question, key, now),
        step => dialogs::handle_key(state, step, key, now),
    }
}

/// Inserts pasted text into the active text field. Without one it is dropped, so that it cannot trigger shortcuts.
pub(crate) fn paste(state: &mut State, text: &str, now: Now) {
    let one_line = text.trim().replace(['\r', '\n', '\t'], " ");
    for character in one_line.chars().filter(|character| !character.is_control()) {
        // Skip spaces in the patient picker, where Space toggles a recipient.
        let marks = character == ' ' && matches!(state.screens.last(), Some(Screen::Pick(_)));
        if state.is_typing() && !marks {
            press(state, KeyEvent::new(KeyCode::Char(character), KeyModifiers::NONE), now);
        }
    }
}

/// Shows a hint in the footer, and takes no further action.
fn hint(state: &mut State, text: impl Into<String>, now: Now) -> KeyOutcome {
    state.show_notice(Tone::Plain, text, now);
    KeyOutcome::Nothing
}

/// Shows a warning in the footer, and takes no further action.
fn warn(state: &mut State, text: impl Into<String>, now: Now) -> KeyOutcome {
    state.show_notice(Tone::Warning, text, now);
    KeyOutcome::Nothing
}

/// Opens screens, with the last one on top.
fn show(state: &mut State, screens: impl IntoIterator<Item = Screen>) -> KeyOutcome {
    state.screens.extend(screens);
    KeyOutcome::Nothing
}

/// Opens a yes-or-no confirmation dialog.
fn confirm(state: &mut State, question: Confirmation) -> KeyOutcome {
    show(state, [Screen::ask(question)])
}

fn is_letter(key: KeyEvent, letter: char) -> bool {
    matches!(key.code, KeyCode::Char(typed) if typed.to_ascii_lowercase() == letter)
}

/// Handles the global shortcuts.
fn handle_global_key(state: &mut State, key: KeyEvent, now: Now) -> KeyOutcome {
    let KeyCode::Char(letter) = key.code else {
        if state.open_bed().is_none() {
            handle_ward_key(state, key.code, now);
        }
        return KeyOutcome::Nothing;
    };
    match letter.to_ascii_lowercase() {
        'm' | 'c' | 'e' | '2' | '/' if state.patients.is_empty() => {
            state.show_notice(Tone::Plain, "There are no patients: press n to admit one.", now);
        }
        // Open the editor at once, addressed to the selected patient, so that a private message is not broadcast by
        // mistake.
        'm' => match state.chosen().map(|patient| vec![patient.id.clone()]) {
            None => state.show_notice(Tone::Plain, "No patient is selected: Esc goes back to the ward.", now),
            to => write(state, false, to),
        },
        // In the message lists, `c` cancels a broadcast instead.
        'c' if matches!(state.screens.last(), None | Some(Screen::Bed { .. })) => {
            return conversation_keys::open(state, now);
        }
        // An emergency defaults to all patients, even from an opened bed, so that a fire warning does not reach just
        // one.
        'e' | '2' => write(state, true, None),
        'n' => state.open_screen(Screen::Menu(Menu::New)),
        'i' if let Some(patient) = state.chosen().filter(|patient| state.bed(patient, now).wants_name()) => {
            state.open_screen(dialogs::edit(state, &patient.id));
        }
        'g' => legacy::open(state, now),
        '/' => state.open_screen(dialogs::pick(state, Purpose::Find)),
        '?' => state.open_screen(Screen::Help { first: 0 }),
        'l' => {
            let chosen = state.in_order(now).first().map(|message| message.alert.clone());
            state.open_screen(Screen::Messages { chosen });
        }
        'f' => {
            state.open_screen(Screen::Refusals { first: 0 });
            return KeyOutcome::Refresh;
        }
        'w' => {
            state.open_screen(Screen::Shifts { first: 0 });
            return KeyOutcome::Ask(ConsoleRequest::call(op::Shifts {}));
        }
        'h' => {
            let open = state.open_messages(now).next();
            match open.map(|message| message.alert.clone()) {
                Some(message) => hide_broadcast(state, message, now),
                None => state.show_notice(Tone::Plain, "There is no message to hide.", now),
            }
        }
        'x' => match state.offered.last().map(|offered| offered.offer.code.clone()) {
            Some(code) => state.open_screen(Screen::ask(Confirmation::TakeBack { code })),
            None => state.show_notice(Tone::Plain, "There is no active pairing code.", now),
        },
        '1' => state.open_screen(Screen::Computers { first: 0 }),
        '3' if !state.patients.iter().any(|patient| patient.connected) => {
            state.show_notice(Tone::Plain, "No patient app is connected.", now);
        }
        '3' => state.open_screen(Screen::ask(Confirmation::DisconnectAll)),
        'q' if state.was_loud => {
            let text = "Sound muted; the gateway is still not responding. Press q once more to close.";
            state.show_notice(Tone::Warning, text, now);
        }
        'q' => return KeyOutcome::Close,
        '4' => state.open_screen(Screen::ask(Confirmation::Stop)),
        letter @ ('a' | 'r' | 's') => return alarm_keys::answer(state, letter, now),
        'b' => return alarm_keys::hand_back_alarm(state, now),
        'u' => return alarm_keys::sign_in(state, now),
        _ => state.show_notice(Tone::Plain, format!("{letter} does nothing here; ? shows all keys."), now),
    }
    KeyOutcome::Nothing
}

/// Handles the keys that select or open a bed. If a bed is open, the newly selected one replaces it.
fn handle_ward_key(state: &mut State, key: KeyCode, now: Now) {
    let order = state.order();
    let chosen = state.chosen().map(|patient| patient.id.clone());
    if let Some(chosen) = chosen.as_ref().filter(|_| key == KeyCode::Enter) {
        return open(state, chosen);
    }
    let at = order.iter().position(|patient| Some(&patient.id) == chosen.as_ref());
    let to = if key == KeyCode::Tab {
        let at = at.unwrap_or_default();
        // Tab moves to the next bed of the highest urgency.
        let rank = |patient: &&PatientView| Bed::new(patient, Duration::ZERO).rank();
        let worst = order.iter().map(rank).filter(|rank| !matches!(rank, Rank::Taken | Rank::Fine)).min();
        let round = || (at + 1..order.len()).chain(0..=at);
        // Prefer the bed with the most urgent unaccepted alarm.
        let first = state.calls.unaccepted().next().and_then(|alarm| alarm.patient.as_ref());
        let first = first.filter(|first| Some(*first) != chosen.as_ref());
        let first = order.iter().position(|patient| Some(&patient.id) == first);
        let asks = |at: &usize| order.get(*at).is_some_and(|patient| patient.question_since.is_some());
        first.or_else(|| round().find(|at| order.get(*at).map(rank) == worst)).or_else(|| round().find(asks))
    } else {
        moved(at, order.len(), key, state.seen.len().max(1))
    };
    match to.and_then(|to| order.get(to)).map(|patient| patient.id.clone()) {
        Some(id) => state.choose(&id),
        None if key == KeyCode::Tab => state.show_notice(Tone::Plain, "No patient needs attention.", now),
        None => {}
    }
}

/// Opens a patient's bed screen.
fn open(state: &mut State, patient: &str) {
    state.choose(patient);
    state.waves = Waves::default();
    state.screens = vec![Screen::Bed { patient: patient.to_owned(), span: Span::Hour }];
}

fn handle_bed_key(state: &mut State, patient: String, span: Span, key: KeyEvent, now: Now) -> KeyOutcome {
    let span = match key.code {
        KeyCode::Esc => return KeyOutcome::Nothing,
        KeyCode::Left => span.longer(),
        KeyCode::Right => span.shorter(),
        _ => span,
    };
    state.screens.push(Screen::Bed { patient: patient.clone(), span });
    let view = state.patient(&patient);
    let (is_here, standby) = (view.is_some(), view.is_some_and(|patient| patient.standby_until.is_some()));
    match key.code {
        KeyCode::Left | KeyCode::Right => {}
        KeyCode::Tab => handle_ward_key(state, key.code, now),
        KeyCode::Up | KeyCode::Down => {
            let next = match state.patients.iter().position(|bed| bed.id == patient) {
                Some(at) => moved(Some(at), state.patients.len(), key.code, 1),
                // The opened bed's patient was discharged, so continue from the ward's selection.
                None => state.patients.iter().position(|bed| Some(bed.id.as_str()) == state.chosen_on_ward()),
            };
            let next = next.and_then(|to| state.patients.get(to)).map(|bed| bed.id.clone());
            if let Some(next) = next.filter(|next| *next != patient) {
                state.choose(&next);
            }
        }
        KeyCode::Char('t' | 'T' | 'd' | 'D' | 'i' | 'I' | 'o' | 'O' | 'z' | 'Z') if !is_here => {
            state.show_notice(Tone::Plain, "This patient has left the ward; Esc goes back.", now);
        }
        KeyCode::Char('t' | 'T') if standby => {
            state.screens.push(Screen::ask(Confirmation::Watch { patient }));
        }
        KeyCode::Char('t' | 'T') => state.screens.push(Screen::Until { patient, field: Field::new(16) }),
        KeyCode::Char('d' | 'D') => state.screens.push(Screen::ask(Confirmation::Discharge { patient })),
        KeyCode::Char('i' | 'I') => state.screens.push(dialogs::edit(state, &patient)),
        KeyCode::Char('o' | 'O') => state.screens.push(dialogs::observe(state, &patient, now)),
        KeyCode::Char('z' | 'Z') => {
            return submit_request(state, ConsoleRequest::LastObserved { patient }, now);
        }
        _ => return handle_global_key(state, key, now),
    }
    KeyOutcome::Nothing
}

/// Handles other keys in a list: Esc and Enter close it, and the rest are global shortcuts.
fn handle_list_key(state: &mut State, list: Screen, key: KeyEvent, now: Now) -> KeyOutcome {
    if matches!(key.code, KeyCode::Esc | KeyCode::Enter) {
        return KeyOutcome::Nothing;
    }
    state.screens.push(list);
    handle_global_key(state, key, now)
}

fn handle_messages_key(state: &mut State, chosen: Option<String>, key: KeyEvent, now: Now) -> KeyOutcome {
    let order: Vec<String> = state.in_order(now).iter().map(|message| message.alert.clone()).collect();
    let at = order.iter().position(|message| Some(message) == chosen.as_ref());
    let message = at.and(chosen);
    if let Some(to) = moved(at, order.len(), key.code, PAGE) {
        return show(state, [Screen::Messages { chosen: order.get(to).cloned() }]);
    }
    let stay = Screen::Messages { chosen: message.clone() };
    match message {
        Some(message) if key.code == KeyCode::Enter => {
            show(state, [stay, Screen::Receipts { message, first: 0 }])
        }
        Some(message) if is_letter(key, 'c') => {
            state.screens.push(stay);
            confirm_cancellation(state, &message, now)
        }
        Some(message) if is_letter(key, 'h') => {
            state.screens.push(stay);
            if state.put_away.remove(&message) {
                state.show_notice(Tone::Plain, "The message is shown on the ward screen again.", now);
            } else {
                hide_broadcast(state, message, now);
            }
            KeyOutcome::Nothing
        }
        _ => handle_list_key(state, stay, key, now),
    }
}

/// Hides a broadcast from the ward screen. An emergency that is still unread needs confirmation first.
fn hide_broadcast(state: &mut State, message: String, now: Now) {
    let Some(report) = state.message(&message) else { return };
    if state.is_of_emergency(report) && state.is_open(report, now.wall) {
        state.screens.push(Screen::ask(Confirmation::PutAway { message }));
    } else {
        let text = format!("Message hidden; press l to find it: {}", state.title(report));
        state.put_away.insert(message);
        state.show_notice(Tone::Plain, text, now);
    }
}

fn confirm_cancellation(state: &mut State, message: &str, now: Now) -> KeyOutcome {
    let Some(report) = state.message(message) else { return KeyOutcome::Nothing };
    match state.why_not_cancellable(report, now.wall) {
        Some(why_not) => hint(state, why_not, now),
        None => confirm(state, Confirmation::CallOff { message: message.to_owned() }),
    }
}

/// Opens the message editor.
fn write(state: &mut State, is_emergency: bool, to: Option<Vec<String>>) {
    let draft = Draft { is_emergency, to, text: String::new() };
    state.open_screen(Screen::Write { draft, field: Field::new(MAX_ALERT_TEXT) });
}

/// Submits a request and closes its dialogs, asking for sign-in first if required. The input is saved, to be restored
/// if the request fails.
fn submit_request(state: &mut State, ask: ConsoleRequest, now: Now) -> KeyOutcome {
    if ask.requires_sign_in() && !state.calls.list.staff.is_empty() && state.desk.login(&ask).is_none() {
        return alarm_keys::open_staff_picker(state, ask);
    }
    state.ends_gateway |= matches!(ask.request(), Some(Request::Stop {}));
    let (stay, done): (Vec<Screen>, Vec<Screen>) = std::mem::take(&mut state.screens)
        .into_iter()
        .partition(|screen| matches!(screen, Screen::Bed { .. } | Screen::Messages { .. } | Screen::Talk(_)));
    state.screens = stay;
    let typed = done.into_iter().rev().find(|screen| {
        matches!(
            screen,
            Screen::Form(_)
                | Screen::Write { .. }
                | Screen::Until { .. }
                | Screen::Code { .. }
                | Screen::Prompt { what: Prompt::Reason, .. }
        )
    });
    conversation_keys::begin(state, &ask);
    state.wishes.begin(ask.clone(), typed, now.mono);
    KeyOutcome::Ask(ask)
}

/// The selected index in a list of `count` items after a navigation key; `None` for other keys. With no selection, it
/// starts at 0.
fn moved(at: Option<usize>, count: usize, key: KeyCode, page: usize) -> Option<usize> {
    let last = count.saturating_sub(1);
    let to = |to: usize| at.map_or(0, |_| to.min(last));
    let at = at.unwrap_or_default();
    Some(match key {
        KeyCode::Up => to(at.saturating_sub(1)),
        KeyCode::Down => to(at.saturating_add(1)),
        KeyCode::PageUp => to(at.saturating_sub(page)),
        KeyCode::PageDown => to(at.saturating_add(page)),
        KeyCode::Home => 0,
        KeyCode::End => last,
        _ => return None,
    })
}

impl State {
    /// Broadcasts that are still unread by a recipient and are not hidden, emergencies first.
    pub(crate) fn open_messages(&self, now: Now) -> impl Iterator<Item = &AlertReport> {
        let is_shown = move |message: &&AlertReport| {
            self.is_open(message, now.wall) && !self.put_away.contains(&message.alert)
        };
        self.in_order(now).into_iter().filter(is_shown)
    }
}
