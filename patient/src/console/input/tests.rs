//! Tests of keyboard handling.

use host::clock::Clock;
use protocol::time::Now;

use super::*;
use crate::{
    agent::{AgentEvent, AlertNotice, HelpCallStatus},
    console::{
        fixtures::{NOW, connected, id, later, message, notice, render_text, screen},
        plain::Plain,
    },
};

const SIZE: (u16, u16) = (80, 24);

fn key(screen: &mut Screen, code: KeyCode, now: Now) -> UiAction {
    press(screen, KeyEvent::new(code, KeyModifiers::NONE), now)
}

fn control(screen: &mut Screen, c: char) -> UiAction {
    press(screen, KeyEvent::new(KeyCode::Char(c), KeyModifiers::CONTROL), NOW)
}

fn type_in(screen: &mut Screen, text: &str) {
    for c in text.chars() {
        assert!(matches!(key(screen, KeyCode::Char(c), NOW), UiAction::Nothing));
    }
}

/// Returns the alerts that the preceding key presses acknowledged.
fn confirmed(screen: &mut Screen, now: Now) -> Vec<protocol::id::AlertId> {
    let mut confirmed = Vec::new();
    screen.confirm(now, |id| {
        confirmed.push(id);
        true
    });
    confirmed
}

#[test]
fn quitting_or_pausing_requires_confirmation_with_y() {
    for (pressed, means) in [('q', "Close this app?"), ('2', "Close"), ('1', "Pause messages?")] {
        let mut screen = connected();
        assert!(matches!(key(&mut screen, KeyCode::Char(pressed), NOW), UiAction::Nothing));
        let rendered = render_text(&mut screen, SIZE, NOW);
        let rendered = rendered.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(rendered.contains(means) && rendered.contains("messages or emergency alerts"), "{rendered}");
        assert!(matches!(key(&mut screen, KeyCode::Enter, NOW), UiAction::Nothing));
        assert_eq!(screen.question, None, "Enter means no");
        key(&mut screen, KeyCode::Char(pressed), NOW);
        let act = key(&mut screen, KeyCode::Char('y'), NOW);
        assert!(matches!(act, UiAction::Quit | UiAction::Tell(AgentCommand::Leave)), "{act:?}");
    }
}

#[test]
fn holding_ctrl_c_does_not_bypass_confirmation() {
    let mut screen = connected();
    for _ in 0..50 {
        assert!(matches!(control(&mut screen, 'c'), UiAction::Nothing));
        assert_eq!(screen.question, Some(ConfirmPrompt::Close));
    }
    assert!(matches!(control(&mut screen, 'y'), UiAction::Nothing));
    control(&mut screen, 'c');
    assert!(matches!(key(&mut screen, KeyCode::Char('y'), NOW), UiAction::Quit));
}

#[test]
fn quit_needs_no_confirmation_if_no_alert_can_be_missed() {
    let out = AgentEvent::Disconnected { reason: "ended by the doctor".into(), stays_out: true };
    for event in [out, AgentEvent::Stopped { message: "No.".into() }] {
        let mut screen = connected();
        screen.apply_event(&event, NOW);
        assert!(matches!(key(&mut screen, KeyCode::Char('q'), NOW), UiAction::Quit), "{event:?}");
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
        screen.apply_event(&event, NOW);
        assert!(
            matches!(key(&mut screen, KeyCode::Char('q'), NOW), UiAction::Nothing),
            "quitting with an unread alert needs confirmation"
        );
    }
    let mut screen = screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: None }, NOW);
    assert!(matches!(control(&mut screen, 'c'), UiAction::Quit));
}

#[test]
fn escape_stops_at_home_page() {
    let mut screen = connected();
    for open in ['?', 'd'] {
        key(&mut screen, KeyCode::Char(open), NOW);
        assert_ne!(screen.reading.page, Page::Home);
        for _ in 0..3 {
            assert!(matches!(key(&mut screen, KeyCode::Esc, NOW), UiAction::Nothing));
            assert_eq!((screen.reading.page, screen.question), (Page::Home, None));
        }
    }
}

#[test]
fn r_reconnects_after_doctor_ends_session() {
    let mut screen = connected();
    assert!(
        matches!(key(&mut screen, KeyCode::Char('r'), NOW), UiAction::Nothing),
        "r does nothing while connected"
    );
    let ended = AgentEvent::Disconnected { reason: "ended by the doctor".into(), stays_out: true };
    screen.apply_event(&ended, NOW);
    assert!(matches!(key(&mut screen, KeyCode::Char('1'), NOW), UiAction::Nothing));
    assert!(matches!(key(&mut screen, KeyCode::Char('r'), NOW), UiAction::Tell(AgentCommand::Return)));
}

#[test]
fn space_enter_or_a_confirms_emergency() {
    for pressed in [KeyCode::Char(' '), KeyCode::Enter, KeyCode::Char('a')] {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
        render_text(&mut screen, SIZE, NOW);
        assert_eq!(
            confirmed(&mut screen, later(60_000)),
            [],
            "an alert is not confirmed without a key press"
        );
        key(&mut screen, pressed, later(60_000));
        assert_eq!(confirmed(&mut screen, later(60_000)), [id(1)]);
        assert_eq!(screen.reading.page, Page::Home);
    }
}

#[test]
fn emergency_cannot_be_confirmed_before_its_end_is_shown() {
    let mut screen = connected();
    let text = "Leave the building. ".repeat(60) + "Go to exit B.";
    screen.apply_event(&AgentEvent::Alert(notice(1, &text)), NOW);
    for step in 1..100 {
        let rendered = render_text(&mut screen, SIZE, NOW);
        let now = later(step * 20_000);
        key(&mut screen, KeyCode::Char(' '), now);
        if rendered.contains("Press SPACE") {
            assert!(rendered.contains("Go to exit B."), "{rendered}");
            assert_eq!(confirmed(&mut screen, now), [id(1)]);
            return assert!(step > 1);
        }
        assert!(rendered.contains("Press Down for more"), "{rendered}");
        assert_eq!(confirmed(&mut screen, now), []);
        key(&mut screen, KeyCode::Down, now);
    }
    panic!("scrolling never reached the end of the alert");
}

#[test]
fn wake_key_does_not_confirm_emergency() {
    for pressed in [KeyCode::Char(' '), KeyCode::Enter, KeyCode::Char('q')] {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, "Fire on floor 2. Leave by the west stairs.")), NOW);
        render_text(&mut screen, SIZE, NOW);
        let night = 4 * 3_600_000;
        // Holding down the key that woke the display must not confirm the alert either.
        for held in [0, 660, 693, 726] {
            assert!(matches!(key(&mut screen, pressed, later(night + held)), UiAction::Nothing));
            assert_eq!((confirmed(&mut screen, later(night + held)), screen.question), (vec![], None));
            let rendered = render_text(&mut screen, SIZE, later(night + held));
            assert!(rendered.contains("Please read this"), "{rendered}");
            if pressed == KeyCode::Char('q') {
                break;
            }
        }
        key(&mut screen, KeyCode::Char(' '), later(night + 5_000));
        assert_eq!(confirmed(&mut screen, later(night + 5_000)), [id(1)]);
    }
}

#[test]
fn wake_key_has_no_effect_on_any_page() {
    let night = 4 * 3_600_000;
    for page in [Page::Home, Page::Keys, Page::Message(id(1))] {
        for pressed in [KeyCode::Enter, KeyCode::Esc, KeyCode::Char('q'), KeyCode::Down] {
            let mut screen = connected();
            screen.apply_event(&AgentEvent::Alert(message(1, "Drink enough")), NOW);
            screen.open(page, NOW);
            screen.apply_event(&AgentEvent::Alert(message(2, "Your visit is at 10.")), later(night));
            assert!(matches!(key(&mut screen, pressed, later(night)), UiAction::Nothing));
            assert_eq!((screen.reading.page, screen.question), (page, None));
            assert!(render_text(&mut screen, SIZE, later(night)).contains("Press it again"));
        }
    }
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Drink enough")), later(night));
    for held in [0, 660, 693, 726, 5_000] {
        render_text(&mut screen, SIZE, later(night + held));
        assert_eq!(screen.reading.page, Page::Home, "{held}");
        key(&mut screen, KeyCode::Enter, later(night + held));
    }
    assert_eq!(screen.reading.page, Page::Message(id(1)));
}

#[test]
fn scroll_position_survives_idle_period() {
    let mut screen = connected();
    let text: Vec<_> = (1..=400).map(|number| format!("no{number}.")).collect();
    screen.apply_event(&AgentEvent::Alert(notice(1, &text.join(" "))), NOW);
    render_text(&mut screen, SIZE, NOW);
    key(&mut screen, KeyCode::Down, later(60_000));
    let page =
        |message: String| message.split_whitespace().find(|word| word.starts_with("no")).unwrap().to_owned();
    let second = page(render_text(&mut screen, SIZE, later(60_000)));
    assert_ne!(second, "no1.");
    key(&mut screen, KeyCode::Down, later(300_000));
    assert_eq!(page(render_text(&mut screen, SIZE, later(300_000))), second);
}

#[test]
fn slowly_typed_pairing_code_loses_no_characters() {
    let mut screen = screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: None }, NOW);
    for (c, at) in "abcdefgh2".chars().zip(1..) {
        key(&mut screen, KeyCode::Char(c), later(at * 300_000));
    }
    let act = key(&mut screen, KeyCode::Enter, later(3_000_000));
    assert!(matches!(act, UiAction::Tell(AgentCommand::Code(_))), "{act:?}");
}

#[test]
fn incoming_message_does_not_change_selection() {
    for choosing in [0, 1] {
        let mut screen = connected();
        let read = |number| AlertNotice { acknowledged: true, ..message(number, "Read") };
        let (patient, doctor) = ("P001".parse().unwrap(), "D001".parse().unwrap());
        let kept = (1..=3).map(read).collect();
        screen.apply_event(&AgentEvent::Identified { patient, doctor, kept }, NOW);
        for _ in 0..choosing {
            key(&mut screen, KeyCode::Down, later(1_000));
        }
        let chosen = id(3 - choosing);
        screen.apply_event(&AgentEvent::Alert(message(4, "New")), later(2_000));
        assert!(render_text(&mut screen, SIZE, later(2_000)).contains("Choose with Up, then press Enter"));
        key(&mut screen, KeyCode::Enter, later(2_000));
        assert_eq!(screen.reading.page, Page::Message(chosen));
        key(&mut screen, KeyCode::Esc, later(3_000));
        assert!(render_text(&mut screen, SIZE, later(3_000)).contains("1 new message. Press Enter"));
        key(&mut screen, KeyCode::Enter, later(4_000));
        assert_eq!(
            screen.reading.page,
            Page::Message(id(4)),
            "the new message is selected after returning to the list"
        );
    }
}

#[test]
fn resize_counts_text_as_seen_only_after_reading_time() {
    let text = "Leave by the west stairs, and take nobody's lift but your own two feet.\n".repeat(20);
    for (seconds, is_read) in [(1, false), (60, true)] {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, &text)), NOW);
        render_text(&mut screen, (120, 40), NOW);
        screen.reading.resized(later(seconds * 1_000));
        let rendered = render_text(&mut screen, SIZE, later(seconds * 1_000));
        assert!(
            rendered.contains("Press Down for more.") && rendered.contains("Press SPACE") == is_read,
            "{rendered}"
        );
        key(&mut screen, KeyCode::Char(' '), later(100_000));
        assert_eq!(confirmed(&mut screen, later(100_000)).len(), usize::from(is_read));
    }
}

#[test]
fn cancellation_of_read_emergency_fills_screen() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    render_text(&mut screen, SIZE, NOW);
    key(&mut screen, KeyCode::Char(' '), later(5_000));
    assert_eq!(confirmed(&mut screen, later(5_000)), [id(1)]);
    assert!(screen.rings(later(5_000)).is_some());
    let call_off = AlertNotice { cancels: Some(id(1)), ..notice(2, "False alarm") };
    screen.apply_event(&AgentEvent::Alert(call_off), later(20_000));
    assert!(screen.rings(later(20_000)).is_some() && screen.rings(later(60_000)).is_none(), "once");
    key(&mut screen, KeyCode::Esc, later(20_000));
    let rendered = render_text(&mut screen, SIZE, later(20_000));
    assert!(
        rendered.contains("CANCELLED") && rendered.contains("\"Fire\"") && rendered.contains("Press SPACE"),
        "{rendered}"
    );
    assert_eq!(confirmed(&mut screen, later(60_000)), []);
    key(&mut screen, KeyCode::Char(' '), later(60_000));
    assert_eq!((confirmed(&mut screen, later(60_000)), screen.reading.page), (vec![id(2)], Page::Home));
}

#[test]
fn cancelling_announcement_or_unknown_alert_does_not_interrupt() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Your visit is at 10.")), NOW);
    for (number, called_off) in [(2, 1), (3, 9)] {
        let call_off = AlertNotice { cancels: Some(id(called_off)), ..notice(number, "Called off") };
        screen.apply_event(&AgentEvent::Alert(call_off), NOW);
        assert_eq!(screen.reading.page, Page::Home);
    }
}

#[test]
fn minimum_reading_time_grows_with_text_length() {
    let first = |text: &str| {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, text)), NOW);
        let times = (0..60).map(|seconds| later(seconds * 1_000));
        let mut reads = times.filter(|now| {
            render_text(&mut screen, SIZE, *now);
            key(&mut screen, KeyCode::Char(' '), *now);
            let is_read = !confirmed(&mut screen, *now).is_empty();
            assert!(is_read || screen.hint(*now).is_some_and(|hint| hint.contains("can confirm in")));
            is_read
        });
        reads.next().unwrap().mono.since(NOW.mono).as_secs()
    };
    assert!(first("Fire") <= 2);
    let lines = "Leave by the west stairs, and take nobody's lift but your own two feet.\n".repeat(14);
    assert!((10..20).contains(&first(&lines)));
}

/// A held key starts repeating after a third to two thirds of a second, then repeats many times a second.
#[test]
fn held_key_does_not_confirm_next_emergency() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Flood")), NOW);
    render_text(&mut screen, SIZE, NOW);
    key(&mut screen, KeyCode::Char(' '), later(5_000));
    assert_eq!(confirmed(&mut screen, later(5_000)), [id(1)]);
    assert!(render_text(&mut screen, SIZE, later(5_000)).contains("Flood"));
    for held in (5_660..9_000).step_by(33) {
        key(&mut screen, KeyCode::Char(' '), later(held));
        assert_eq!(confirmed(&mut screen, later(held)), [], "{held}");
    }
    key(&mut screen, KeyCode::Char(' '), later(10_000));
    assert_eq!(confirmed(&mut screen, later(10_000)), [id(2)]);
}

#[test]
fn held_key_does_not_open_message_after_emergency() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Drink")), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Fire")), NOW);
    render_text(&mut screen, SIZE, NOW);
    key(&mut screen, KeyCode::Enter, later(5_000));
    assert_eq!(confirmed(&mut screen, later(5_000)), [id(2)]);
    for held in (5_660..9_000).step_by(33) {
        key(&mut screen, KeyCode::Enter, later(held));
        assert_eq!(screen.reading.page, Page::Home);
    }
    key(&mut screen, KeyCode::Enter, later(10_000));
    assert_eq!(screen.reading.page, Page::Message(id(1)));
}

#[test]
fn emergency_dismisses_quit_prompt() {
    let mut screen = connected();
    key(&mut screen, KeyCode::Char('q'), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    assert!(matches!(key(&mut screen, KeyCode::Char('y'), NOW), UiAction::Nothing));
}

#[test]
fn announcement_is_confirmed_by_scrolling_to_its_end() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, &"Please drink enough today. ".repeat(80))), NOW);
    render_text(&mut screen, SIZE, NOW);
    assert_eq!(confirmed(&mut screen, NOW), [], "listing a message does not confirm it");
    key(&mut screen, KeyCode::Enter, NOW);
    render_text(&mut screen, SIZE, NOW);
    assert_eq!(confirmed(&mut screen, NOW), [], "the end of the message has not been shown yet");
    for _ in 0..10 {
        key(&mut screen, KeyCode::Down, NOW);
        render_text(&mut screen, SIZE, NOW);
    }
    assert_eq!(confirmed(&mut screen, NOW), [id(1)]);
    assert_eq!(screen.reading.page, Page::Message(id(1)), "the message stays open after confirmation");
    assert_eq!(confirmed(&mut screen, NOW), [], "once");
}

#[test]
fn confirmation_is_retried_when_agent_is_busy() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Drink")), NOW);
    key(&mut screen, KeyCode::Enter, NOW);
    render_text(&mut screen, SIZE, NOW);
    screen.confirm(NOW, |_| false);
    assert_eq!(confirmed(&mut screen, NOW), [id(1)]);
}

#[test]
fn cancelling_open_emergency_does_not_confirm_it() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    render_text(&mut screen, SIZE, NOW);
    let call_off = AlertNotice { cancels: Some(id(1)), ..notice(2, "False alarm") };
    screen.apply_event(&AgentEvent::Alert(call_off), later(5_000));
    render_text(&mut screen, SIZE, later(5_000));
    assert_eq!(confirmed(&mut screen, later(60_000)), []);
    key(&mut screen, KeyCode::Char(' '), later(60_000));
    assert_eq!(
        confirmed(&mut screen, later(60_000)),
        [id(1), id(2)],
        "the alert and its cancellation are confirmed together"
    );
}

#[test]
fn cancellation_is_read_before_next_emergency() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Flood")), NOW);
    render_text(&mut screen, SIZE, NOW);
    let call_off = AlertNotice { cancels: Some(id(1)), ..notice(3, "False alarm") };
    screen.apply_event(&AgentEvent::Alert(call_off), later(5_000));
    screen.apply_event(&AgentEvent::Alert(notice(4, "Storm")), later(6_000));
    let rendered = render_text(&mut screen, SIZE, later(6_000));
    assert!(
        rendered.contains("CANCELLED") && rendered.contains("\"Fire\"") && !rendered.contains("Flood"),
        "{rendered}"
    );
    key(&mut screen, KeyCode::Char(' '), later(20_000));
    assert_eq!(confirmed(&mut screen, later(20_000)), [id(1), id(3)]);
    assert!(render_text(&mut screen, SIZE, later(20_000)).contains("Flood"));
    screen.apply_event(
        &AgentEvent::Alert(AlertNotice { cancels: Some(id(2)), ..notice(5, "No flood") }),
        later(21_000),
    );
    key(&mut screen, KeyCode::Esc, later(22_000));
    assert!(
        render_text(&mut screen, SIZE, later(22_000)).contains("\"Flood\""),
        "Esc must not dismiss the cancellation"
    );
    key(&mut screen, KeyCode::Char(' '), later(40_000));
    assert_eq!(confirmed(&mut screen, later(40_000)), [id(2), id(5)]);
    assert!(render_text(&mut screen, SIZE, later(40_000)).contains("Storm"));
}

#[test]
fn long_cancelled_text_does_not_delay_next_emergency() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, &"Leave by the west stairs. ".repeat(80))), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Flood")), NOW);
    screen.apply_event(
        &AgentEvent::Alert(AlertNotice { cancels: Some(id(1)), ..notice(3, "False alarm") }),
        NOW,
    );
    render_text(&mut screen, SIZE, NOW);
    key(&mut screen, KeyCode::Char(' '), later(5_000));
    assert_eq!(confirmed(&mut screen, later(5_000)), [id(1), id(3)]);
}

#[test]
fn emergency_interrupts_cancelled_announcement() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Your visit is at 10.")), NOW);
    key(&mut screen, KeyCode::Enter, NOW);
    screen
        .apply_event(&AgentEvent::Alert(AlertNotice { cancels: Some(id(1)), ..message(2, "No visit") }), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(3, "Fire")), NOW);
    assert!(render_text(&mut screen, SIZE, NOW).contains("Fire"));
}

#[test]
fn arrow_keys_select_older_messages() {
    let mut screen = connected();
    for number in 1..=3 {
        let read = AlertNotice { acknowledged: true, ..message(number, &format!("Text {number}")) };
        screen.apply_event(&AgentEvent::Alert(read), later(number.into()));
    }
    for pressed in [KeyCode::Down, KeyCode::Down, KeyCode::Down, KeyCode::Up, KeyCode::Enter] {
        key(&mut screen, pressed, NOW);
    }
    assert_eq!(screen.reading.page, Page::Message(id(2)));
}

#[test]
fn code_entry_ignores_separators_and_can_be_cleared() {
    let mut screen = screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: None }, NOW);
    type_in(&mut screen, "zzz");
    assert!(matches!(control(&mut screen, 'u'), UiAction::Nothing));
    type_in(&mut screen, " abc-defgh2 ");
    let UiAction::Tell(AgentCommand::Code(code)) = key(&mut screen, KeyCode::Enter, NOW) else {
        panic!("expected a pairing code")
    };
    assert_eq!(code, "ABC-DEF-GH2".parse().unwrap());
    control(&mut screen, 'u');
    paste(&mut screen, "  abc def gh2\r\n");
    assert!(matches!(key(&mut screen, KeyCode::Enter, NOW), UiAction::Tell(AgentCommand::Code(_))));
}

#[test]
fn incomplete_code_reports_missing_characters() {
    let mut screen = screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: Some("Wrong code; 2 tries are left.".into()) }, NOW);
    for (more, expected) in [("abcdef", "3 characters are missing."), ("gh", "1 character is missing.")] {
        type_in(&mut screen, more);
        assert!(matches!(key(&mut screen, KeyCode::Enter, NOW), UiAction::Nothing));
        assert_eq!(screen.hint(NOW), Some(expected));
    }
    key(&mut screen, KeyCode::Char('o'), NOW);
    assert!(render_text(&mut screen, SIZE, NOW).contains("Codes never contain 0, O, 1, I or L."));
}

#[test]
fn enter_opens_message_received_while_idle() {
    let mut screen = connected();
    let read = AlertNotice { acknowledged: true, ..message(1, "Old") };
    screen.apply_event(&AgentEvent::Alert(read), NOW);
    key(&mut screen, KeyCode::Up, NOW);
    screen.apply_event(&AgentEvent::Alert(message(2, "New")), later(30_000));
    key(&mut screen, KeyCode::Enter, later(35_000));
    assert_eq!(screen.reading.page, Page::Message(id(2)));
}

#[test]
fn h_calls_for_help_from_any_page_without_confirmation() {
    let calls = |act| matches!(act, UiAction::Tell(AgentCommand::Help(true)));
    let mut screen = connected();
    assert!(
        calls(key(&mut screen, KeyCode::Char('h'), later(600_000))),
        "h works as the first key after an idle period"
    );
    screen.apply_event(&AgentEvent::Alert(message(1, "Lunch")), NOW);
    key(&mut screen, KeyCode::Enter, later(600_500));
    key(&mut screen, KeyCode::Char('q'), later(601_000));
    assert!(screen.question.is_some());
    assert!(
        calls(key(&mut screen, KeyCode::Char('H'), later(601_500))),
        "h works while a message and a prompt are open"
    );
    assert_eq!((screen.question, screen.reading.page), (None, Page::Home));
    screen.apply_event(&AgentEvent::Alert(notice(2, "Fire")), later(602_000));
    assert!(calls(key(&mut screen, KeyCode::Char('h'), later(602_500))));
    assert_eq!(screen.reading.page, Page::Message(id(2)), "the emergency alert stays open");
    screen.apply_event(&AgentEvent::Help(HelpCallStatus::Heard), later(602_500));
    let ends = |act| matches!(act, UiAction::Tell(AgentCommand::Help(false)));
    assert!(
        ends(key(&mut screen, KeyCode::Char('x'), later(1_603_000))),
        "x works as the first key after an idle period"
    );
}

#[test]
fn typing_help_in_plain_mode_calls_for_help() {
    let mut plain = Plain::open(Clock::start());
    for line in ["h", "help", "Help me!"] {
        let act = plain.handle_line(&mut connected(), line, NOW);
        assert!(matches!(act, Ok(UiAction::Tell(AgentCommand::Help(true)))), "{line}");
    }
}

#[test]
fn quit_prompt_warns_of_undelivered_call() {
    for (call, is_reported) in [(HelpCallStatus::Sent, true), (HelpCallStatus::Heard, false)] {
        let mut screen = connected();
        screen.call = Some(call);
        key(&mut screen, KeyCode::Char('q'), NOW);
        assert_eq!(render_text(&mut screen, SIZE, NOW).contains("HAS NOT ARRIVED"), is_reported);
    }
}

#[test]
fn call_without_running_agent_fails_immediately() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Stopped { message: "No.".into() }, NOW);
    assert!(matches!(key(&mut screen, KeyCode::Char('h'), NOW), UiAction::Nothing));
    assert!(render_text(&mut screen, SIZE, NOW).contains("YOUR CLINIC WAS NOT REACHED"));
    key(&mut screen, KeyCode::Char('x'), NOW);
    assert_eq!(screen.call, None);
    // During pairing code entry, h is an ordinary character and does not call for help.
    let mut screen = super::super::fixtures::screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: None }, NOW);
    type_in(&mut screen, "h");
    assert_eq!(screen.call, None);
}

#[test]
fn unknown_key_shows_hint() {
    let mut screen = connected();
    type_in(&mut screen, "z");
    assert!(render_text(&mut screen, SIZE, NOW).contains("This key does nothing here. ? shows all keys."));
}

#[test]
fn rejected_code_is_shown_for_comparison() {
    let mut screen = screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: None }, NOW);
    type_in(&mut screen, "abcdefghj");
    key(&mut screen, KeyCode::Enter, NOW);
    screen.apply_event(&AgentEvent::CodeWanted { why: Some("It does not work.".into()) }, NOW);
    assert!(render_text(&mut screen, SIZE, NOW).contains("You typed ABC-DEF-GHJ. It does not work."));
}
