//! What a key means: it moves what lies over the ward, and says what to ask the gateway. Letters mean the same wherever nothing is typed.
//! Esc goes back and never further. Nothing that other people would notice happens without a `y`.

mod answer;
mod legacy;
mod question;
mod steps;
mod talk;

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
    question::{placed, whom, wording},
    steps::{choices, matching},
};
use crate::{
    ask::Ask,
    field::Field,
    screen::{Draft, Menu, Purpose, Question, Screen, Span},
    state::State,
    talk::Prompt,
    waves::Waves,
};

/// Lines that a page key moves a list by.
const PAGE: usize = 10;
/// For so long a page that came by itself does not go by a key: that was meant for what was there before.
const UNREAD: Duration = Duration::from_secs(1);

/// The digits of a PIN follow a name, and one another, sooner than this.
const PIN_PAUSE: Duration = Duration::from_secs(3);

/// No hand presses two keys so soon after one another.
const BY_HAND: Duration = Duration::from_millis(20);

/// What a key leads to.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Act {
    Nothing,
    Ask(Ask),
    /// What was refused is wanted.
    Refresh,
    /// The console closes.
    Close,
}

/// Whether a key only goes on with a text that the terminal types in for somebody who pasted it: after a line end in it, a letter of the
/// next line would answer the question, or an alarm. `before`: when the last key came.
pub(crate) fn is_pasted(state: &State, key: KeyEvent, before: Option<Monotonic>, now: Monotonic) -> bool {
    let matters = match state.screens.last() {
        Some(Screen::Ask { .. } | Screen::Menu(Menu::Talk)) => true,
        None | Some(Screen::Bed { .. }) => {
            ['a', 'b', 'r', 's'].into_iter().any(|letter| is_letter(key, letter))
        }
        _ => false,
    };
    matters && before.is_some_and(|before| now.since(before) < BY_HAND)
}

/// Carries out a key.
pub(crate) fn press(state: &mut State, key: KeyEvent, now: Now) -> Act {
    // Whoever is writing has perhaps not looked up.
    state.desk.press(now.mono);
    state.was_loud = !state.is_typing() && state.bell.is_loud();
    if !state.is_typing() {
        state.bell.quiet(now.mono);
    }
    if let Some(since) = state.gone {
        let leaves = matches!(key.code, KeyCode::Esc | KeyCode::Enter) || is_letter(key, 'q');
        return if leaves && now.mono.since(since) >= UNREAD { Act::Close } else { Act::Nothing };
    }
    state.notice = None;
    if key.modifiers.contains(KeyModifiers::CONTROL) && matches!(key.code, KeyCode::Char('c' | 'd')) {
        return Act::Close;
    }
    // Digits are keys of the ward, too: a PIN that nobody asked for would become the text of an emergency.
    let follows_name = state.needless_pin.take().is_some_and(|last| now.mono.since(last) < PIN_PAUSE);
    if follows_name && !state.is_typing() && matches!(key.code, KeyCode::Char('0'..='9')) {
        state.needless_pin = Some(now.mono);
        return hint(state, "You were asked for this alarm, so it needs no PIN.", now);
    }
    if let Some(first) = state.screens.last_mut().and_then(Screen::scroll_mut)
        && let Some(to) = moved(Some(*first), usize::MAX, key.code, PAGE)
    {
        *first = to;
        return Act::Nothing;
    }
    let Some(screen) = state.screens.pop() else { return anywhere(state, key, now) };
    match screen {
        Screen::Bed { patient, span } => within_bed(state, patient, span, key, now),
        Screen::Messages { chosen } => within_messages(state, chosen, key, now),
        Screen::Receipts { message, .. } if is_letter(key, 'c') => {
            state.screens.push(Screen::Receipts { message: message.clone(), first: 0 });
            call_off(state, &message, now)
        }
        Screen::Receipts { .. }
        | Screen::Computers { .. }
        | Screen::Refusals { .. }
        | Screen::Shifts { .. }
        | Screen::Help { .. } => within_list(state, screen, key, now),
        Screen::Offered { code } => match key.code {
            // Out of the way, not closed: somebody may be typing it at this moment.
            KeyCode::Esc | KeyCode::Enter => Act::Nothing,
            KeyCode::Char('x' | 'X') => confirm(state, Question::TakeBack { code }),
            _ => {
                state.screens.push(Screen::Offered { code });
                hint(state, "Esc hides the code, and it still works; x takes it back.", now)
            }
        },
        Screen::Talk(open) => talk::within(state, open, key, now),
        Screen::Ask { question, .. } => question::decide(state, question, key, now),
        step => steps::within(state, step, key, now),
    }
}

/// Puts pasted text into the field that is being typed into; elsewhere it would be taken for keys.
pub(crate) fn paste(state: &mut State, text: &str, now: Now) {
    let one_line = text.trim().replace(['\r', '\n', '\t'], " ");
    for character in one_line.chars().filter(|character| !character.is_control()) {
        // A blank marks somebody there.
        let marks = character == ' ' && matches!(state.screens.last(), Some(Screen::Pick(_)));
        if state.is_typing() && !marks {
            press(state, KeyEvent::new(KeyCode::Char(character), KeyModifiers::NONE), now);
        }
    }
}

/// Ends a key press with a hint.
fn hint(state: &mut State, text: impl Into<String>, now: Now) -> Act {
    state.say(Tone::Plain, text, now);
    Act::Nothing
}

/// Ends a key press with a warning.
fn warn(state: &mut State, text: impl Into<String>, now: Now) -> Act {
    state.say(Tone::Warning, text, now);
    Act::Nothing
}

/// Ends a key press by opening screens, the uppermost last.
fn show(state: &mut State, screens: impl IntoIterator<Item = Screen>) -> Act {
    state.screens.extend(screens);
    Act::Nothing
}

/// Ends a key press with a yes-or-no question.
fn confirm(state: &mut State, question: Question) -> Act {
    show(state, [Screen::ask(question)])
}

fn is_letter(key: KeyEvent, letter: char) -> bool {
    matches!(key.code, KeyCode::Char(typed) if typed.to_ascii_lowercase() == letter)
}

/// The keys that mean the same everywhere.
fn anywhere(state: &mut State, key: KeyEvent, now: Now) -> Act {
    let KeyCode::Char(letter) = key.code else {
        if state.open_bed().is_none() {
            within_ward(state, key.code, now);
        }
        return Act::Nothing;
    };
    match letter.to_ascii_lowercase() {
        'm' | 'c' | 'e' | '2' | '/' if state.patients.is_empty() => {
            state.say(Tone::Plain, "There is no patient here: press n to admit one.", now);
        }
        // Whoever writes types at once; to whom stands above the text. What is for one must not go to all by mistake.
        'm' => match state.chosen().map(|patient| vec![patient.id.clone()]) {
            None => state.say(Tone::Plain, "Nobody is chosen: Esc goes back to the ward.", now),
            to => write(state, false, to),
        },
        // In lists of messages it calls one off.
        'c' if matches!(state.screens.last(), None | Some(Screen::Bed { .. })) => {
            return talk::open(state, now);
        }
        // It means the same wherever somebody is: who runs to the next screen because of a fire must not have warned one.
        'e' | '2' => write(state, true, None),
        'n' => state.over(Screen::Menu(Menu::New)),
        'i' if let Some(patient) = state.chosen().filter(|patient| state.bed(patient, now).wants_name()) => {
            state.over(steps::edit(state, &patient.id));
        }
        'g' => legacy::open(state, now),
        '/' => state.over(steps::pick(state, Purpose::Find)),
        '?' => state.over(Screen::Help { first: 0 }),
        'l' => {
            let chosen = state.in_order(now).first().map(|message| message.alert.clone());
            state.over(Screen::Messages { chosen });
        }
        'f' => {
            state.over(Screen::Refusals { first: 0 });
            return Act::Refresh;
        }
        'w' => {
            state.over(Screen::Shifts { first: 0 });
            return Act::Ask(Ask::call(op::Shifts {}));
        }
        'h' => {
            let open = state.open_messages(now).next();
            match open.map(|message| message.alert.clone()) {
                Some(message) => put_away(state, message, now),
                None => state.say(Tone::Plain, "There is no message to put away.", now),
            }
        }
        'x' => match state.offered.last().map(|offered| offered.offer.code.clone()) {
            Some(code) => state.over(Screen::ask(Question::TakeBack { code })),
            None => state.say(Tone::Plain, "No code is open.", now),
        },
        '1' => state.over(Screen::Computers { first: 0 }),
        '3' if !state.patients.iter().any(|patient| patient.connected) => {
            state.say(Tone::Plain, "No computer is connected.", now);
        }
        '3' => state.over(Screen::ask(Question::DisconnectAll)),
        'q' if state.was_loud => {
            let said = "It is quiet now, and the gateway still does not answer. q once more closes the view.";
            state.say(Tone::Warning, said, now);
        }
        'q' => return Act::Close,
        '4' => state.over(Screen::ask(Question::Stop)),
        letter @ ('a' | 'r' | 's') => return answer::answer(state, letter, now),
        'b' => return answer::give_back(state, now),
        'u' => return answer::sign_in(state, now),
        _ => state.say(Tone::Plain, format!("{letter} does nothing here; ? shows all keys."), now),
    }
    Act::Nothing
}

/// Chooses a bed, or opens it. An open one gives way to the chosen one.
fn within_ward(state: &mut State, key: KeyCode, now: Now) {
    let order = state.order();
    let chosen = state.chosen().map(|patient| patient.id.clone());
    if let Some(chosen) = chosen.as_ref().filter(|_| key == KeyCode::Enter) {
        return open(state, chosen);
    }
    let at = order.iter().position(|patient| Some(&patient.id) == chosen.as_ref());
    let to = if key == KeyCode::Tab {
        let at = at.unwrap_or_default();
        // The next one that needs somebody; an alarm before all others.
        let rank = |patient: &&PatientView| Bed::new(patient, Duration::ZERO).rank();
        let worst = order.iter().map(rank).filter(|rank| !matches!(rank, Rank::Taken | Rank::Fine)).min();
        let round = || (at + 1..order.len()).chain(0..=at);
        // First where the line at the top sends people.
        let first = state.calls.untaken().next().and_then(|alarm| alarm.patient.as_ref());
        let first = first.filter(|first| Some(*first) != chosen.as_ref());
        let first = order.iter().position(|patient| Some(&patient.id) == first);
        let asks = |at: &usize| order.get(*at).is_some_and(|patient| patient.question_since.is_some());
        first.or_else(|| round().find(|at| order.get(*at).map(rank) == worst)).or_else(|| round().find(asks))
    } else {
        moved(at, order.len(), key, state.seen.len().max(1))
    };
    match to.and_then(|to| order.get(to)).map(|patient| patient.id.clone()) {
        Some(id) => state.choose(&id),
        None if key == KeyCode::Tab => state.say(Tone::Plain, "Nobody needs you at the moment.", now),
        None => {}
    }
}

/// Opens a patient's own screen.
fn open(state: &mut State, patient: &str) {
    state.choose(patient);
    state.waves = Waves::default();
    state.screens = vec![Screen::Bed { patient: patient.to_owned(), span: Span::Hour }];
}

fn within_bed(state: &mut State, patient: String, span: Span, key: KeyEvent, now: Now) -> Act {
    let span = match key.code {
        KeyCode::Esc => return Act::Nothing,
        KeyCode::Left => span.longer(),
        KeyCode::Right => span.shorter(),
        _ => span,
    };
    state.screens.push(Screen::Bed { patient: patient.clone(), span });
    let view = state.patient(&patient);
    let (is_here, standby) = (view.is_some(), view.is_some_and(|patient| patient.standby_until.is_some()));
    match key.code {
        KeyCode::Left | KeyCode::Right => {}
        KeyCode::Tab => within_ward(state, key.code, now),
        KeyCode::Up | KeyCode::Down => {
            let next = match state.patients.iter().position(|bed| bed.id == patient) {
                Some(at) => moved(Some(at), state.patients.len(), key.code, 1),
                // Whose bed it was has left.
                None => state.patients.iter().position(|bed| Some(bed.id.as_str()) == state.chosen_on_ward()),
            };
            let next = next.and_then(|to| state.patients.get(to)).map(|bed| bed.id.clone());
            if let Some(next) = next.filter(|next| *next != patient) {
                state.choose(&next);
            }
        }
        KeyCode::Char('t' | 'T' | 'd' | 'D' | 'i' | 'I' | 'o' | 'O' | 'z' | 'Z') if !is_here => {
            state.say(Tone::Plain, "This patient is not here any more; Esc goes back.", now);
        }
        KeyCode::Char('t' | 'T') if standby => state.screens.push(Screen::ask(Question::Watch { patient })),
        KeyCode::Char('t' | 'T') => state.screens.push(Screen::Until { patient, field: Field::new(16) }),
        KeyCode::Char('d' | 'D') => state.screens.push(Screen::ask(Question::Discharge { patient })),
        KeyCode::Char('i' | 'I') => state.screens.push(steps::edit(state, &patient)),
        KeyCode::Char('o' | 'O') => state.screens.push(steps::observe(state, &patient, now)),
        KeyCode::Char('z' | 'Z') => return asked(state, Ask::LastObserved { patient }, now),
        _ => return anywhere(state, key, now),
    }
    Act::Nothing
}

/// A key that has no meaning of its own in a list.
fn within_list(state: &mut State, list: Screen, key: KeyEvent, now: Now) -> Act {
    if matches!(key.code, KeyCode::Esc | KeyCode::Enter) {
        return Act::Nothing;
    }
    state.screens.push(list);
    anywhere(state, key, now)
}

fn within_messages(state: &mut State, chosen: Option<String>, key: KeyEvent, now: Now) -> Act {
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
            call_off(state, &message, now)
        }
        Some(message) if is_letter(key, 'h') => {
            state.screens.push(stay);
            if state.put_away.remove(&message) {
                state.say(Tone::Plain, "On the ward again.", now);
            } else {
                put_away(state, message, now);
            }
            Act::Nothing
        }
        _ => within_list(state, stay, key, now),
    }
}

/// Takes a message off the ward's screen. An emergency that somebody should still read does not go by one key.
fn put_away(state: &mut State, message: String, now: Now) {
    let Some(report) = state.message(&message) else { return };
    if state.is_of_emergency(report) && state.is_open(report, now.wall) {
        state.screens.push(Screen::ask(Question::PutAway { message }));
    } else {
        let said = format!("Put away, and still under l: {}", state.title(report));
        state.put_away.insert(message);
        state.say(Tone::Plain, said, now);
    }
}

fn call_off(state: &mut State, message: &str, now: Now) -> Act {
    let Some(report) = state.message(message) else { return Act::Nothing };
    match state.why_valid(report, now.wall) {
        Some(why_not) => hint(state, why_not, now),
        None => confirm(state, Question::CallOff { message: message.to_owned() }),
    }
}

/// Opens the text of a message.
fn write(state: &mut State, is_emergency: bool, to: Option<Vec<String>>) {
    let draft = Draft { is_emergency, to, text: String::new() };
    state.over(Screen::Write { draft, field: Field::new(MAX_ALERT_TEXT) });
}

/// A wish is on its way; what led to it is done. What was typed comes back if the gateway refuses.
fn asked(state: &mut State, ask: Ask, now: Now) -> Act {
    if ask.can_harm() && !state.calls.list.staff.is_empty() && state.desk.login(&ask).is_none() {
        return answer::who(state, ask);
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
    talk::begin(state, &ask);
    state.wishes.begin(ask.clone(), typed, now.mono);
    Act::Ask(ask)
}

/// Where a list of `count` stands after a key that moves it; it starts at the first.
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
    /// Messages that somebody should still read and that nobody has put away, emergencies first.
    pub(crate) fn open_messages(&self, now: Now) -> impl Iterator<Item = &AlertReport> {
        let is_shown = move |message: &&AlertReport| {
            self.is_open(message, now.wall) && !self.put_away.contains(&message.alert)
        };
        self.in_order(now).into_iter().filter(is_shown)
    }
}
