//! Messages and emergencies on the screen.

use super::*;

#[test]
fn messages_name_who_has_not_read_them() {
    let mut beds = beds(3);
    beds.messages = vec![report(3, &["P002"])];
    for size in [(80, 24), (120, 40)] {
        assert_shows(
            &drawn(&mut beds, size, START),
            &["Leave the building", "1 of 3 has read it", "not yet: Name 2"],
        );
    }
    keys(&mut beds, "l\n");
    assert_shows(
        &drawn(&mut beds, (80, 24), START),
        &["Not yet:", "Name 2", "not connected since", "c call off"],
    );
}

#[test]
fn a_message_without_an_answer_says_that_it_is_not_sent_until_there_is_one() {
    let mut beds = beds(12);
    let Act::Ask(ask) = keys(&mut beds, "eFire on floor 2\ny") else { panic!() };
    keys(&mut beds, "?");
    beds.say(Tone::Warning, "something else", START);
    for size in SIZES {
        assert_shows(&drawn(&mut beds, size, after(4)), &["NOT SENT YET: \"Fire on floor 2\""]);
        assert_shows(&drawn(&mut beds, size, after(12)), &["NOT SENT YET after 12 s: telephone"]);
    }
    beds.answered(&ask, Answer::Sent(Box::new(report(3, &["P002"]))), after(12));
    assert!(!drawn(&mut beds, (80, 24), after(12)).contains("NOT SENT"));
    // The gateway ends before it has answered the next one.
    let Act::Ask(ask) = keys(&mut beds, "eFlood\ny") else { panic!() };
    beds.hear(Answer::Gone, after(13));
    assert_shows(
        &drawn(&mut beds, (80, 24), after(13)),
        &["not there any more", "NOT SENT YET", "\"Flood\""],
    );
    beds.answered(&ask, Answer::Refused("gone".into()), after(13));
    assert_shows(&drawn(&mut beds, (80, 24), after(13)), &["Perhaps NOT SENT: \"Flood\""]);
}

#[test]
fn an_unread_emergency_is_seen_however_many_messages_came_later() {
    let mut beds = beds(12);
    let message = |n: usize| AlertReport {
        alert: format!("m{n}"),
        text: if n == 20 { "FIRE on floor 2".into() } else { format!("Message {n}") },
        kind: if n == 20 { AlertKind::Emergency } else { AlertKind::Message },
        ..report(3, &["P002"])
    };
    beds.messages = (0..=20).map(message).collect();
    for size in [(80, 24), (120, 40), (200, 60)] {
        assert_shows(&drawn(&mut beds, size, START), &["FIRE on floor 2", "not yet: Name 2"]);
    }
    let everybody: Vec<String> = beds.patients.iter().map(|bed| bed.id.clone()).collect();
    beds.messages = vec![report(12, &everybody.iter().map(String::as_str).collect::<Vec<_>>())];
    beds.status.as_mut().unwrap().backup = Some(BackupView::default());
    assert_shows(&drawn(&mut beds, (80, 24), START), &["NO BACKUP", "not yet: Name 1 (", "… l: all"]);
}

#[test]
fn who_has_not_read_a_long_emergency_stands_above_it_with_room_and_telephone() {
    let mut beds = known();
    let text = "Leave by the west stairs. ".repeat(100);
    beds.messages = vec![AlertReport { text, no_computer: vec!["P001".into()], ..report(2, &["P002"]) }];
    keys(&mut beds, "l\n");
    let screen = drawn(&mut beds, (80, 24), START);
    assert_shows(&screen, &["read by 1 of 3; tell 1 yourself", "no computer; phone 555 1234", "EMERGENCY"]);
    assert!(row(&screen, "room 1  Name 1") < row(&screen, "room 2  Name 2"), "{screen}");
}

#[test]
fn a_long_text_that_is_asked_about_says_that_there_is_more() {
    let mut beds = beds(3);
    keys(&mut beds, &format!("e{}FINIS\n", "Leave by the west stairs. ".repeat(70)));
    let screen = drawn(&mut beds, (80, 24), START);
    assert!(screen.contains(" line 18 of ") && !screen.contains("FINIS"), "{screen}");
    key(&mut beds, crossterm::event::KeyCode::End);
    assert_shows(&drawn(&mut beds, (80, 24), START), &["FINIS", "y yes"]);
}

#[test]
fn only_what_can_be_called_off_offers_it() {
    let mut beds = beds(3);
    let off = AlertReport { alert: "off".into(), cancels: Some("alert-1".into()), ..report(3, &["P002"]) };
    beds.messages = vec![off, AlertReport { cancelled_by: Some("off".into()), ..report(3, &["P002"]) }];
    keys(&mut beds, "l");
    let screen = drawn(&mut beds, (80, 24), START);
    assert_shows(&screen, &["call-off of \"Leave", "no longer valid: EMERGENCY \"Leave"]);
    assert!(!screen.contains("c call off"), "{screen}");
}

#[test]
fn who_has_read_an_emergency_is_named() {
    let mut beds = beds(2);
    beds.messages = vec![AlertReport { read: vec!["P001".into()], ..report(2, &["P002"]) }];
    keys(&mut beds, "l\n");
    let said = format!("Read by: {}", beds.names.get("P001"));
    assert_shows(&drawn(&mut beds, (80, 24), START), &["Not yet:", &said]);
}
