//! User interface tests of the conversation page and of multiple clinics.

use crossterm::event::KeyCode;
use protocol::{
    consult::{Attachment, Author, Body, FileState, Status},
    id::MessageId,
    patient_info::Names,
    time::Now,
};

use super::{
    fixtures::{self, NOW, connected, later, notice, render_text, stop},
    input::{self, UiAction},
    multi_clinic::Screens,
    reading::Page,
    state::Screen,
};
use crate::{
    agent::{AgentCommand, AgentEvent, HelpCallStatus, StopReason},
    conversation::{ChatMessage, Conversation, ConversationAction, LocalAttachment},
};

const SIZE: (u16, u16) = (80, 24);

fn theirs(number: u8, text: &str) -> ChatMessage {
    ChatMessage {
        id: MessageId::from_bytes([number; 16]),
        time: NOW.wall,
        author: Author::Staff("Doctor A".into()),
        body: Some(Body::Text { text: text.into(), attachment: None }),
        status: Status::Delivered,
        file: None,
    }
}

fn own(number: u8, text: &str, status: Status) -> ChatMessage {
    ChatMessage { author: Author::Patient, status, ..theirs(number, text) }
}

fn conversation_event(shown: Vec<ChatMessage>, older: usize) -> AgentEvent {
    let unread = shown.iter().filter(|letter| letter.is_new()).count();
    AgentEvent::Conversation(Conversation { changed: shown.clone(), shown, older, unread })
}

fn opened(letters: Vec<ChatMessage>, older: usize) -> Screen {
    let mut screen = connected();
    screen.apply_event(&conversation_event(letters, older), NOW);
    typed(&mut screen, "m", NOW);
    screen
}

fn key(screen: &mut Screen, code: KeyCode) -> UiAction {
    input::press(screen, code.into(), NOW)
}

/// Types `text` and returns the action from its last key.
fn typed(screen: &mut Screen, text: &str, now: Now) -> UiAction {
    text.chars().fold(UiAction::Nothing, |_, c| input::press(screen, KeyCode::Char(c).into(), now))
}

fn assert_shows(screen: &mut Screen, parts: &[&str]) {
    let rendered = render_text(screen, SIZE, NOW).split_whitespace().collect::<Vec<_>>().join(" ");
    parts.iter().for_each(|part| assert!(rendered.contains(part), "{part:?} is not in {rendered}"));
}

/// Renders the screen and returns how many messages that marks as read.
fn read(screen: &mut Screen) -> usize {
    render_text(screen, SIZE, NOW);
    if let Some(ConversationAction::Read(ids)) = screen.take_read() { ids.len() } else { 0 }
}

#[test]
fn message_is_read_only_after_key_reveals_its_end() {
    let mut screen = connected();
    let long = "line\n".repeat(25);
    screen.apply_event(&conversation_event(vec![theirs(1, "Short"), theirs(2, &long)], 0), NOW);
    assert!(screen.rings(NOW).is_some());
    assert_shows(&mut screen, &["has written you 2 messages. Press m to read."]);
    assert_eq!(read(&mut screen), 0);
    typed(&mut screen, "m", NOW);
    assert_eq!(read(&mut screen), 1);
    screen.apply_event(&conversation_event(vec![theirs(2, &long), theirs(3, "One more")], 0), NOW);
    assert_eq!(read(&mut screen), 0, "messages are not marked as read without a key press");
    key(&mut screen, KeyCode::Down);
    assert_eq!(read(&mut screen), 2);
}

#[test]
fn conversation_shows_author_status_and_emergency_warning() {
    let attachment = Attachment::of("rash.txt", &[b'a'; 2_000]).unwrap();
    let file =
        Some(LocalAttachment { attachment, state: FileState::Sending(500), path: "/here/rash.txt".into() });
    let access = ChatMessage {
        body: Some(Body::EmergencyAccess("found\u{1b}[2J on the floor".into())),
        ..theirs(4, "")
    };
    let letters = vec![
        own(1, "a", Status::Read),
        ChatMessage { file, ..own(2, "b", Status::Delivered) },
        own(3, "c", Status::Waiting),
        access,
    ];
    let mut screen = opened(letters, 0);
    assert_shows(
        &mut screen,
        &["read a", "Document rash.txt, 2 kB, 25 % sent /here/rash.txt", "not sent yet c"],
    );
    assert_shows(
        &mut screen,
        &["EMERGENCY ACCESS: Doctor A", "found [2J on the floor", "not for emergencies", "Esc, then h"],
    );
    for size in [(0, 0), (1, 1), (20, 5), (40, 10), (200, 60)] {
        render_text(&mut screen, size, NOW);
    }
    screen.apply_event(&AgentEvent::Converses(false), NOW);
    assert_shows(&mut screen, &["cannot get messages from you yet"]);
}

#[test]
fn typing_does_not_confirm_emergency_and_draft_is_kept() {
    let mut screen = opened(Vec::new(), 0);
    typed(&mut screen, "my head", NOW);
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    assert_shows(&mut screen, &["E M E R G E N C Y"]);
    for second in 1..10 {
        assert!(matches!(typed(&mut screen, " ah", later(second * 1_000)), UiAction::Nothing));
        screen.confirm(NOW, |_| panic!("typing must not confirm the alert"));
    }
    typed(&mut screen, " ", later(15_000));
    screen.confirm(later(15_000), |_| true);
    typed(&mut screen, "m", later(20_000));
    assert_shows(&mut screen, &["> my head_"]);
}

#[test]
fn help_can_be_called_while_composing() {
    let writing = || opened(Vec::new(), 0);
    assert!(!is_call(typed(&mut writing(), "how high", NOW)) && is_call(typed(&mut writing(), "I hhh", NOW)));
    let mut screen = writing();
    typed(&mut screen, "Help!", NOW);
    assert!(is_call(key(&mut screen, KeyCode::Enter)));
    let mut screen = writing();
    key(&mut screen, KeyCode::Esc);
    assert!(is_call(typed(&mut screen, "h", NOW)));
    let mut screen = writing();
    screen.leave_idle_chat(later(120_000));
    assert!(is_call(typed(&mut screen, "h", later(120_000))));
}

#[test]
fn rejected_message_returns_to_input_field() {
    let mut screen = opened(Vec::new(), 0);
    typed(&mut screen, "look", NOW);
    key(&mut screen, KeyCode::Tab);
    typed(&mut screen, "/no/file", NOW);
    key(&mut screen, KeyCode::Enter);
    let UiAction::Tell(AgentCommand::Talk(ConversationAction::Say(draft))) = key(&mut screen, KeyCode::Enter)
    else {
        panic!()
    };
    assert!(draft.text == "look" && draft.file.is_some());
    screen.apply_event(&AgentEvent::MessageRefused { reason: "Busy.".into() }, NOW);
    assert_shows(&mut screen, &["> look_ Attached file /no/file", "NOT SENT. Busy."]);
    key(&mut screen, KeyCode::Enter);
    screen.apply_event(&AgentEvent::FileRefused, NOW);
    screen.apply_event(&AgentEvent::MessageRefused { reason: "No file.".into() }, NOW);
    assert_shows(&mut screen, &["> look_ NOT SENT. No file. The file was removed"]);
}

#[test]
fn only_own_messages_are_withdrawn_after_confirmation() {
    let mut screen = opened(vec![own(1, "a", Status::Read), own(2, "b", Status::Read), theirs(3, "c")], 0);
    key(&mut screen, KeyCode::Delete);
    assert!(matches!(key(&mut screen, KeyCode::Enter), UiAction::Nothing));
    key(&mut screen, KeyCode::Delete);
    key(&mut screen, KeyCode::Up);
    let first = MessageId::from_bytes([1; 16]);
    assert!(
        matches!(typed(&mut screen, "y", NOW), UiAction::Tell(AgentCommand::Talk(ConversationAction::Withdraw(id))) if id == first)
    );
}

#[test]
fn scrolling_past_top_requests_older_messages() {
    let mut screen = opened((1..=50).map(|n| own(n, &format!("<{n}>"), Status::Read)).collect(), 9_950);
    let mut rendered = render_text(&mut screen, SIZE, NOW);
    assert!(rendered.contains("<50>") && !rendered.contains("<1>"));
    while matches!(key(&mut screen, KeyCode::Up), UiAction::Nothing) {
        rendered += &render_text(&mut screen, SIZE, NOW);
        assert!(rendered.len() < 100_000, "older messages were never requested");
    }
    assert!((1..=50).all(|n| rendered.contains(&format!("<{n}>"))) && rendered.contains("9950 older"));
}

fn two() -> Screens {
    let named = |name: &str| {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Names(Names { clinic: name.into(), ..Names::default() }), NOW);
        screen
    };
    Screens::new(named("West"), vec![named("East")])
}

#[test]
fn revoked_clinic_is_flagged_and_help_goes_to_the_other() {
    let mut screens = two();
    stop(screens.iter_mut().nth(1).unwrap(), StopReason::Revoked, "Revoked");
    screens.arrange(NOW);
    assert_shows(&mut screens.shown, &["Also East: NO MESSAGES arrive", "You are connected to West."]);
    let UiAction::Turn(other) = key(&mut screens.shown, KeyCode::Right) else { panic!() };
    screens.switch_to(other, NOW);
    screens.arrange(NOW);
    assert!(
        matches!(typed(&mut screens.shown, "q", NOW), UiAction::Nothing),
        "quitting needs confirmation while West is connected"
    );
    assert!(matches!(typed(&mut screens.shown, "h", NOW), UiAction::Tell(AgentCommand::Help(true))));
    screens.apply_event(0, &AgentEvent::Help(HelpCallStatus::Heard), NOW);
    screens.arrange(NOW);
    assert_shows(&mut screens.shown, &["HELP REQUESTED. West received your call"]);
}

#[test]
fn emergency_switches_clinic_without_moving_draft() {
    let mut screens = two();
    typed(&mut screens.shown, "mfor West", NOW);
    screens.apply_event(1, &AgentEvent::Alert(notice(1, "Fire")), NOW);
    screens.arrange(later(60_000));
    assert_shows(&mut screens.shown, &["E M E R G E N C Y", "From East"]);
    typed(&mut screens.shown, " ", later(60_500));
    assert!(!screens.shown.reading.is_read(), "the reading time starts when the alert is shown");
    screens.switch_to(0, NOW);
    screens.arrange(NOW);
    assert!(
        matches!(screens.shown.reading.page, Page::Message(_)),
        "switching clinics must not hide an unconfirmed alert"
    );
    let texts: Vec<_> = screens.iter().map(|screen| &*screen.talk.typed.text).collect();
    assert_eq!(texts, ["for West", ""]);
}

#[expect(clippy::needless_pass_by_value, reason = "callers pass the result of a key press directly")]
fn is_call(act: UiAction) -> bool {
    matches!(act, UiAction::Tell(AgentCommand::Help(true)))
}

fn interrupted_screen() -> Screen {
    let mut screen = opened(Vec::new(), 0);
    typed(&mut screen, "my leg", NOW);
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    render_text(&mut screen, SIZE, NOW);
    screen
}

#[test]
fn repeated_space_confirms_emergency_but_slow_typing_does_not() {
    for (keys, confirms) in [("   ", true), (" a b c d ", false)] {
        let mut screen = interrupted_screen();
        for (step, c) in (1..).zip(keys.chars()) {
            typed(&mut screen, &c.to_string(), later(step * 1_500));
        }
        assert_eq!(screen.reading.is_read(), confirms, "{keys:?}");
    }
}

#[test]
fn help_can_be_called_when_emergency_interrupts_typing() {
    let mut screen = interrupted_screen();
    assert!(!is_call(typed(&mut screen, " h", NOW)));
    assert_shows(&mut screen, &["To call for help press Esc, then h."]);
    key(&mut screen, KeyCode::Esc);
    assert!(is_call(typed(&mut screen, "h", NOW)));
    assert!(
        is_call(typed(&mut interrupted_screen(), "h", later(1_500))),
        "a single h after a pause calls for help"
    );
}

#[test]
fn german_word_for_help_is_recognised() {
    assert!(
        super::typing::is_help_request("Hilfe!") && !super::typing::is_help_request("Danke für die Hilfe")
    );
}

#[test]
fn ordinary_typing_neither_starts_nor_cancels_call() {
    assert!(!is_call(typed(&mut opened(Vec::new(), 0), "ahhh", NOW)));
    let mut screen = opened(Vec::new(), 0);
    assert!(is_call(typed(&mut screen, "ahhhhhh", NOW)));
    screen.apply_event(&AgentEvent::Help(HelpCallStatus::Sent), NOW);
    assert!(matches!(typed(&mut screen, " nex", NOW), UiAction::Nothing));
    assert!(matches!(typed(&mut screen, "x", later(3_000)), UiAction::Tell(AgentCommand::Help(false))));
}

#[test]
fn help_can_be_called_while_second_clinic_is_pairing() {
    let mut screens = Screens::new(connected(), vec![fixtures::screen()]);
    screens.apply_event(1, &AgentEvent::CodeWanted { why: None }, NOW);
    screens.arrange(NOW);
    let screen = &mut screens.shown;
    assert_shows(screen, &["Type the code", "To call for help press Esc, then h."]);
    assert!(!is_call(typed(screen, "h", NOW)) && is_call(typed(screen, "hh", NOW)));
    key(screen, KeyCode::Esc);
    assert!(is_call(typed(screen, "h", NOW)));
}

#[test]
fn unsaved_message_stays_visible_and_is_not_lost() {
    let mut screen = opened(Vec::new(), 0);
    typed(&mut screen, "slow", NOW);
    key(&mut screen, KeyCode::Enter);
    key(&mut screen, KeyCode::Enter);
    assert_shows(&mut screen, &["Saving: slow", "still storing"]);
    screen.talk.forget();
    assert_shows(&mut screen, &["> slow_"]);
}

#[test]
fn conversation_is_read_only_after_discharge() {
    let mut screen = connected();
    screen.apply_event(&conversation_event(vec![theirs(1, "Get well")], 0), NOW);
    assert!(render_text(&mut screen, SIZE, NOW).contains("write"));
    stop(&mut screen, StopReason::Revoked, "Revoked");
    assert!(!render_text(&mut screen, SIZE, NOW).contains("write"));
    typed(&mut screen, "mThanks", NOW);
    assert!(matches!(key(&mut screen, KeyCode::Enter), UiAction::Nothing));
    assert_shows(&mut screen, &["Get well", "can no longer write to"]);
    assert!(!render_text(&mut screen, SIZE, NOW).contains("send "));
}
