//! Console states and key presses for tests.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use gateway_model::{
    event::{SampleView, WardEvent},
    fixtures::{START, conversation, measured, patient, picture, sample, wearable},
    request::Request,
    view::{AlertReport, MessageView, PatientView},
};
use protocol::time::Now;

use crate::{
    ask::{Answer, Ask, Lists},
    input,
    input::Act,
    state::State,
    talk::Talked,
};

/// Simulates the arrival of a sample for a patient.
pub(crate) fn hear(state: &mut State, id: &str, sample: SampleView, now: Now) {
    let bed = state.patients.iter().find(|bed| bed.id == id).cloned().unwrap_or_else(|| patient(id));
    let mut patients: Vec<PatientView> = state.patients.iter().filter(|bed| bed.id != id).cloned().collect();
    patients.push(measured(bed, sample));
    patients.sort_by(|a, b| a.id.cmp(&b.id));
    let wearables = state.wearables.clone();
    state.see(picture(patients, wearables), now);
}

/// Builds a list response that contains `messages` and was requested at `asked`.
pub(crate) fn lists(messages: Vec<AlertReport>, asked: Now) -> Lists {
    Lists { messages, offers: Vec::new(), refusals: None, asked: asked.mono }
}

pub(crate) fn state(picture: WardEvent) -> State {
    let mut state = State::new(START);
    state.see(picture, START);
    state
}

/// A ward with one patient, P001, who has a wearable and a fresh sample.
pub(crate) fn ward() -> State {
    let bed = measured(patient("P001"), sample(1, START));
    state(picture(vec![bed], vec![wearable("P001")]))
}

pub(crate) fn key(state: &mut State, code: KeyCode) -> Act {
    input::press(state, KeyEvent::new(code, KeyModifiers::NONE), START)
}

pub(crate) fn keys(state: &mut State, text: &str) -> Act {
    let code = |c| match c {
        '\n' => KeyCode::Enter,
        '\t' => KeyCode::Tab,
        '\u{1b}' => KeyCode::Esc,
        c => KeyCode::Char(c),
    };
    text.chars().fold(Act::Nothing, |_, c| key(state, code(c)))
}

/// Opens the selected patient's conversation, and fills it with `messages`.
pub(crate) fn open_talk(state: &mut State, messages: Vec<MessageView>) {
    let Act::Ask(ask) = keys(state, "c") else { panic!("{:?}", state.screens) };
    give(state, &ask, messages);
}

/// Simulates the gateway's response to a conversation request.
pub(crate) fn give(state: &mut State, ask: &Ask, messages: Vec<MessageView>) {
    let Ask::Talk { patient, .. } = ask else { panic!("{ask:?}") };
    state.answered(ask, Answer::Talked(Talked::Shown(conversation(patient, messages))), START);
    state.tick(START);
}

/// Extracts the API request that a key press produced.
pub(crate) fn sent(act: Act) -> Request {
    let Act::Ask(ask) = act else { panic!("{act:?}") };
    ask.request().unwrap().clone()
}
