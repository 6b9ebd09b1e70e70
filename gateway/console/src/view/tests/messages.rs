//! Rendering tests for broadcasts.

use super::*;

#[test]
fn broadcasts_list_unread_recipients() {
    let mut beds = beds(3);
    beds.messages = vec![report(3, &["P002"])];
    for size in [(80, 24), (120, 40)] {
        assert_shows(
            &drawn(&mut beds, size, START),
            &["Leave the building", "1 of 3 has read it", "unread: Name 2"],
        );
    }
    keys(&mut beds, "l\n");
    assert_shows(
        &drawn(&mut beds, (80, 24), START),
        &["Not read by:", "Name 2", "not connected since", "c cancel"],
    );
}

#[test]
fn broadcast_shows_as_unsent_until_the_gateway_confirms() {
    let mut beds = beds(12);
    let KeyOutcome::Ask(ask) = keys(&mut beds, "eFire on floor 2\ny") else { panic!() };
    keys(&mut beds, "?");
    beds.show_notice(Tone::Warning, "something else", START);
    for size in SIZES {
        assert_shows(&drawn(&mut beds, size, after(4)), &["NOT SENT YET: \"Fire on floor 2\""]);
        assert_shows(&drawn(&mut beds, size, after(12)), &["NOT SENT YET after 12 s: telephone"]);
    }
    beds.answered(&ask, ConsoleResponse::Sent(Box::new(report(3, &["P002"]))), after(12));
    assert!(!drawn(&mut beds, (80, 24), after(12)).contains("NOT SENT"));
    // The gateway stops before it confirms the next broadcast.
    let KeyOutcome::Ask(ask) = keys(&mut beds, "eFlood\ny") else { panic!() };
    beds.apply_response(ConsoleResponse::Gone, after(13));
    assert_shows(
        &drawn(&mut beds, (80, 24), after(13)),
        &["Lost the connection", "NOT SENT YET", "\"Flood\""],
    );
    beds.answered(&ask, ConsoleResponse::Refused("gone".into()), after(13));
    assert_shows(&drawn(&mut beds, (80, 24), after(13)), &["Perhaps NOT SENT: \"Flood\""]);
}

#[test]
fn unread_emergency_stays_visible_after_newer_messages() {
    let mut beds = beds(12);
    let message = |n: usize| AlertReport {
        alert: format!("m{n}"),
        text: if n == 20 { "FIRE on floor 2".into() } else { format!("Message {n}") },
        kind: if n == 20 { AlertKind::Emergency } else { AlertKind::Message },
        ..report(3, &["P002"])
    };
    beds.messages = (0..=20).map(message).collect();
    for size in [(80, 24), (120, 40), (200, 60)] {
        assert_shows(&drawn(&mut beds, size, START), &["FIRE on floor 2", "unread: Name 2"]);
    }
    let all_patients: Vec<String> = beds.patients.iter().map(|bed| bed.id.clone()).collect();
    beds.messages = vec![report(12, &all_patients.iter().map(String::as_str).collect::<Vec<_>>())];
    beds.status.as_mut().unwrap().backup = Some(BackupView::default());
    assert_shows(&drawn(&mut beds, (80, 24), START), &["NO BACKUP", "unread: Name 1 (", "… l: all"]);
}

#[test]
fn receipts_list_unread_recipients_above_a_long_text() {
    let mut beds = known();
    let text = "Leave by the west stairs. ".repeat(100);
    beds.messages = vec![AlertReport { text, no_computer: vec!["P001".into()], ..report(2, &["P002"]) }];
    keys(&mut beds, "l\n");
    let screen = drawn(&mut beds, (80, 24), START);
    assert_shows(&screen, &["read by 1 of 3; 1 without app", "no patient app; phone 555 1234", "EMERGENCY"]);
    assert!(row(&screen, "room 1  Name 1") < row(&screen, "room 2  Name 2"), "{screen}");
}

#[test]
fn long_confirmation_shows_its_scroll_position() {
    let mut beds = beds(3);
    keys(&mut beds, &format!("e{}FINIS\n", "Leave by the west stairs. ".repeat(70)));
    let screen = drawn(&mut beds, (80, 24), START);
    assert!(screen.contains(" line 18 of ") && !screen.contains("FINIS"), "{screen}");
    key(&mut beds, crossterm::event::KeyCode::End);
    assert_shows(&drawn(&mut beds, (80, 24), START), &["FINIS", "y yes"]);
}

#[test]
fn cancel_key_is_hidden_for_cancelled_broadcasts() {
    let mut beds = beds(3);
    let off = AlertReport { alert: "off".into(), cancels: Some("alert-1".into()), ..report(3, &["P002"]) };
    beds.messages = vec![off, AlertReport { cancelled_by: Some("off".into()), ..report(3, &["P002"]) }];
    keys(&mut beds, "l");
    let screen = drawn(&mut beds, (80, 24), START);
    assert_shows(&screen, &["cancellation of \"Leave", "no longer valid: EMERGENCY \"Leave"]);
    assert!(!screen.contains("c cancel"), "{screen}");
}

#[test]
fn receipts_name_the_patients_who_have_read() {
    let mut beds = beds(2);
    beds.messages = vec![AlertReport { read: vec!["P001".into()], ..report(2, &["P002"]) }];
    keys(&mut beds, "l\n");
    let text = format!("Read by: {}", beds.names.get("P001"));
    assert_shows(&drawn(&mut beds, (80, 24), START), &["Not read by:", &text]);
}
