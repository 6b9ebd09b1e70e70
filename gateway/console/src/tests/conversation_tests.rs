//! Tests of conversations: access, loading and automatic closing.

use gateway_model::{
    actor::{Actor, Role},
    control::Login,
    fixtures::written,
    journal::{AccessStep, ConsultationStep},
    view::{AttachmentView, MessageView},
};
use protocol::consult::FileKind;

use super::*;
use crate::{
    conversations::{ConversationResult, Prompt},
    fixtures::{open_conversation, respond_with_messages},
};

fn staffed() -> State {
    let mut state = three_patients();
    state.calls.list.staff = [("Doctor A".into(), Role::Doctor), ("Nurse A".into(), Role::Nurse)].into();
    state
}

fn asked(act: KeyOutcome) -> ConsoleRequest {
    let KeyOutcome::Ask(ask) = act else { panic!("{act:?}") };
    ask
}

fn action_of(act: KeyOutcome) -> ConversationAction {
    let ConsoleRequest::Talk { deed, .. } = asked(act) else { panic!() };
    deed
}

/// Doctor A has opened the conversation with P002.
fn read_by_doctor() -> State {
    let mut state = staffed();
    let ask = asked(keys(&mut state, "c1407193\n"));
    respond_with_messages(&mut state, &ask, vec![written(1, None, "It hurts")]);
    state
}

fn apply_step(state: &mut State, patient: &str, step: ConsultationStep, is_by_staff: bool) {
    let (patient, by) = (patient.parse().unwrap(), is_by_staff.then(|| Actor::program("another screen")));
    state.apply_event(WardEvent::Happened(JournalEvent::Consultation { patient, step, by }), START);
}

fn texts(state: &State) -> Vec<&str> {
    state.conversation().unwrap().messages().iter().filter_map(|message| message.text.as_deref()).collect()
}

#[test]
fn conversation_requires_a_pin_when_staff_exist() {
    let mut state = staffed();
    assert_eq!(keys(&mut state, "c1"), KeyOutcome::Nothing);
    let ask = asked(keys(&mut state, "407193\n"));
    assert!(matches!(state.desk.login(&ask), Some(Login::Pin { name, .. }) if name == "Doctor A"));
    state.answered(&ask, ConsoleResponse::Unproven("wrong PIN".into()), START);
    assert!(matches!(state.screens.as_slice(), [Screen::Pin { .. }]), "{:?}", state.screens);
    let mut state = staffed();
    assert_eq!(keys(&mut state, "mTea\ny"), KeyOutcome::Nothing, "sending also requires sign-in");
    assert!(
        matches!(action_of(keys(&mut state, "1407193\n")), ConversationAction::Write { text, .. } if text == "Tea")
    );
}

#[test]
fn conversation_closes_on_idle_or_sign_out() {
    let mut alone = three_patients();
    open_conversation(&mut alone, vec![written(1, None, "It hurts")]);
    for mut state in [read_by_doctor(), alone] {
        keys(&mut state, "Secret\n");
        state.tick(after(299));
        assert_eq!(texts(&state), ["It hurts"]);
        state.tick(after(300));
        let all = format!("{state:?}");
        assert!(state.screens.is_empty() && !all.contains("Secret"), "{:?}", state.screens);
    }
    let mut state = read_by_doctor();
    state.desk.sign_out();
    state.tick(START);
    assert!(state.conversation().is_none());
}

#[test]
fn conversation_closes_when_access_is_revoked() {
    let mut state = read_by_doctor();
    let step = AccessStep::Revoked { who: "Doctor A".into() };
    let revoked =
        JournalEvent::Access { patient: "P002".parse().unwrap(), step, by: Actor::program("a verb") };
    state.apply_event(WardEvent::Happened(revoked), START);
    assert!(state.conversation().is_none() && notice(&state).contains("no longer have access"));
}

#[test]
fn only_changes_to_the_open_conversation_reload_it() {
    let mut state = three_patients();
    apply_step(&mut state, "P002", ConsultationStep::Written { message: 1 }, false);
    assert_eq!(state.next_conversation_request(), None, "no conversation is open");
    let mut state = read_by_doctor();
    apply_step(&mut state, "P001", ConsultationStep::Written { message: 1 }, false);
    apply_step(&mut state, "P002", ConsultationStep::Read { first: Some(1), last: 1 }, true);
    apply_step(&mut state, "P002", ConsultationStep::FileOpened { message: 1 }, true);
    assert_eq!(state.next_conversation_request(), None);
    apply_step(&mut state, "P002", ConsultationStep::Read { first: None, last: 1 }, false);
    let ask = state.next_conversation_request().unwrap();
    assert!(state.desk.login(&ask).is_some());
    apply_step(&mut state, "P002", ConsultationStep::Written { message: 2 }, false);
    assert_eq!(state.next_conversation_request(), None, "one at a time");
    respond_with_messages(&mut state, &ask, Vec::new());
    let ask = state.next_conversation_request().unwrap();
    state.answered(&ask, ConsoleResponse::Refused("no".into()), START);
    assert_eq!(state.next_conversation_request(), None, "a rejected reload is not retried");
}

#[test]
fn scrolling_up_loads_older_pages_and_defers_new_messages() {
    let mut state = three_patients();
    open_conversation(&mut state, vec![written(10_000, None, "last")]);
    key(&mut state, KeyCode::PageUp);
    state.clamp(4);
    let ask = state.next_conversation_request().unwrap();
    assert_eq!(action_of(KeyOutcome::Ask(ask.clone())), ConversationAction::Earlier(10_000));
    respond_with_messages(&mut state, &ask, vec![written(9_999, None, "earlier")]);
    assert_eq!(texts(&state), ["earlier", "last"]);
    apply_step(&mut state, "P002", ConsultationStep::Withdrawn { message: 9_999 }, false);
    assert_eq!((state.next_conversation_request(), texts(&state)), (None, vec!["last"]));
    key(&mut state, KeyCode::End);
    assert_eq!(
        state.next_conversation_request().map(KeyOutcome::Ask).map(action_of),
        Some(ConversationAction::Latest)
    );
}

#[test]
fn late_response_is_ignored_after_reopening() {
    let mut state = three_patients();
    let late = asked(keys(&mut state, "c"));
    keys(&mut state, "\u{1b}");
    input::press(&mut state, KeyCode::Char('c').into(), after(1));
    respond_with_messages(&mut state, &late, vec![written(1, None, "It hurts")]);
    assert!(texts(&state).is_empty());
}

#[test]
fn denied_user_is_offered_emergency_access() {
    let mut state = staffed();
    let ask = asked(keys(&mut state, "c1407193\n"));
    state.answered(&ask, ConsoleResponse::Talked(ConversationResult::NoAccess), START);
    assert!(matches!(state.screens.as_slice(), [Screen::Prompt { what: Prompt::Reason, .. }]));
    assert_eq!(keys(&mut state, "\nFell\n"), KeyOutcome::Nothing);
    assert_eq!(question(&state).0, "Take EMERGENCY ACCESS to Ben Carr? y/N");
    let ask = asked(keys(&mut state, "y"));
    state.answered(&ask, ConsoleResponse::Refused("say more".into()), START);
    let ask = asked(keys(&mut state, " at home\ny"));
    assert_eq!(
        action_of(KeyOutcome::Ask(ask.clone())),
        ConversationAction::Open { at: START.mono, reason: Some("Fell at home".into()) }
    );
    respond_with_messages(&mut state, &ask, vec![written(1, None, "It hurts")]);
    assert_eq!(texts(&state), ["It hurts"]);
}

#[test]
fn rejected_message_restores_text_and_attachment() {
    let mut state = read_by_doctor();
    assert_eq!(keys(&mut state, "as planned\tfplan.pdf\n\n"), KeyOutcome::Nothing);
    let ask = asked(keys(&mut state, "y"));
    let (file, reader) = (Some("plan.pdf".into()), Some("Doctor A".into()));
    let write = ConversationAction::Write { text: "as planned".into(), file, reader };
    assert_eq!(action_of(KeyOutcome::Ask(ask.clone())), write);
    assert_eq!(state.conversation().unwrap().field.text(), "");
    assert_eq!(state.wishes.status_text(START.mono), ["NOT SENT YET: the file for P002 is uploading."]);
    state.answered(&ask, ConsoleResponse::Refused("no such file".into()), START);
    assert_eq!(state.writing(), Some(write));
}

#[test]
fn conversation_menu_saves_withdraws_and_closes_questions() {
    let file = AttachmentView { name: "wound.png".into(), kind: FileKind::Png, size: 9, received: Some(9) };
    let theirs = MessageView { attachment: Some(file), ..written(1, None, "It hurts") };
    let mut state = three_patients();
    open_conversation(
        &mut state,
        vec![theirs, written(2, Some(""), "Mine"), written(3, Some("Doctor A"), "Not mine")],
    );
    assert_eq!(
        action_of(keys(&mut state, "\tv\n\n")),
        ConversationAction::Save { message: 1, to: "wound.png".into() }
    );
    assert_eq!(action_of(keys(&mut state, "\tx\ny")), ConversationAction::Withdraw(2));
    assert_eq!(action_of(keys(&mut state, "\tny")), ConversationAction::NeedsNoAnswer);
    assert!(matches!(state.screens.as_slice(), [Screen::Talk(_)]));
}

#[test]
fn accepting_an_alarm_keeps_the_conversation_draft() {
    let mut state = three_patients();
    state.patients[1].needs = vec![alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT")];
    let list = gateway_model::fixtures::calls(&state.patients);
    state.apply_event(WardEvent::Alarms(list), START);
    state.track_banner(protocol::time::Monotonic(0));
    assert!(matches!(action_of(keys(&mut state, "c")), ConversationAction::Open { .. }));
    assert_eq!(keys(&mut state, "a"), KeyOutcome::Nothing, "letters are text even while messages load");
    assert!(matches!(sent(keys(&mut state, "\ta")), Request::TakeAlarm { .. }));
    assert!(matches!(state.screens.as_slice(), [Screen::Talk(talk)] if talk.field.text() == "a"));
}

#[test]
fn messages_do_not_evict_asystole_from_the_event_log() {
    let mut state = three_patients();
    let stopped = JournalEvent::Heartbeat { patient: "P001".parse().unwrap(), heart: Heart::Stopped };
    state.apply_event(WardEvent::Happened(stopped), START);
    for message in 1..300 {
        apply_step(&mut state, "P002", ConsultationStep::Written { message }, false);
    }
    assert!(event_texts(&state).last().unwrap().contains("HEARTBEAT LOST"));
}

#[test]
fn tab_selects_an_unanswered_question_without_alarms() {
    let mut state = three_patients();
    state.patients[2].question_since = Some(rfc3339(START.wall));
    key(&mut state, KeyCode::Tab);
    assert_eq!(state.chosen().map(|bed| bed.id.as_str()), Some("P001"));
}
