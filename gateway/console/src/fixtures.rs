//! Console states and key presses for tests.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use gateway_model::{
    event::{SampleView, WardEvent},
    fixtures::{START, conversation, measured, patient, sample, snapshot_event, wearable},
    request::Request,
    view::{AlertReport, MessageView, PatientView},
};
use protocol::time::Now;

use crate::{
    conversations::ConversationResult,
    input,
    input::KeyOutcome,
    requests::{ConsoleRequest, ConsoleResponse, Lists},
    state::State,
};

/// Simulates the arrival of a sample for a patient.
pub(crate) fn receive_sample(state: &mut State, id: &str, sample: SampleView, now: Now) {
    let bed = state.patients.iter().find(|bed| bed.id == id).cloned().unwrap_or_else(|| patient(id));
    let mut patients: Vec<PatientView> = state.patients.iter().filter(|bed| bed.id != id).cloned().collect();
    patients.push(measured(bed, sample));
    patients.sort_by(|a, b| a.id.cmp(&b.id));
    let wearables = state.wearables.clone();
    state.apply_event(snapshot_event(patients, wearables), now);
}

/// Builds a list response that contains `messages` and was requested at `asked`.
pub(crate) fn lists(messages: Vec<AlertReport>, asked: Now) -> Lists {
    Lists { messages, offers: Vec::new(), refusals: None, asked: asked.mono }
}

pub(crate) fn state(picture: WardEvent) -> State {
    let mut state = State::new(START);
    state.apply_event(picture, START);
    state
}

/// A ward with one patient, P001, who has a wearable and a fresh sample.
pub(crate) fn ward() -> State {
    let bed = measured(patient("P001"), sample(1, START));
    state(snapshot_event(vec![bed], vec![wearable("P001")]))
}

pub(crate) fn key(state: &mut State, code: KeyCode) -> KeyOutcome {
    input::press(state, KeyEvent::new(code, KeyModifiers::NONE), START)
}

pub(crate) fn keys(state: &mut State, text: &str) -> KeyOutcome {
    let code = |c| match c {
        '\n' => KeyCode::Enter,
        '\t' => KeyCode::Tab,
        '\u{1b}' => KeyCode::Esc,
        c => KeyCode::Char(c),
    };
    text.chars().fold(KeyOutcome::Nothing, |_, c| key(state, code(c)))
}

/// Opens the selected patient's conversation, and fills it with `messages`.
pub(crate) fn open_conversation(state: &mut State, messages: Vec<MessageView>) {
    let KeyOutcome::Ask(ask) = keys(state, "c") else { panic!("{:?}", state.screens) };
    respond_with_messages(state, &ask, messages);
}

/// Simulates the gateway's response to a conversation request.
pub(crate) fn respond_with_messages(state: &mut State, ask: &ConsoleRequest, messages: Vec<MessageView>) {
    let ConsoleRequest::Talk { patient, .. } = ask else { panic!("{ask:?}") };
    state.answered(
        ask,
        ConsoleResponse::Talked(ConversationResult::Shown(conversation(patient, messages))),
        START,
    );
    state.tick(START);
}

/// Extracts the API request that a key press produced.
pub(crate) fn sent(act: KeyOutcome) -> Request {
    let KeyOutcome::Ask(ask) = act else { panic!("{act:?}") };
    ask.request().unwrap().clone()
}
