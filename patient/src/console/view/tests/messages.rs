//! Tests of how alerts and their cancellations are displayed and sounded.

use super::*;

#[test]
fn whole_emergency_text_is_shown_at_every_size() {
    // Use unique words that each fit the narrowest window.
    let text: Vec<_> = (1..=150).map(|number| format!("no{number}.")).collect();
    let small = [(20, 5), (10, 2), (8, 1)];
    let mut windows: Vec<_> = SIZES.into_iter().chain(small).map(|size| vec![size]).collect();
    // Also cover windows that are resized while the alert is being read.
    windows.extend([vec![(40, 12), (120, 40)], vec![SIZE, (40, 12), (60, 15)], vec![(10, 2), SIZE, (20, 5)]]);
    for sizes in windows {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, &text.join(" "))), NOW);
        let mut seen = Vec::new();
        for (step, size) in (1..).zip(sizes.iter().cycle()) {
            if sizes.len() > 1 {
                screen.reading.resized(later(step * 2_000));
            }
            let rendered = render_text(&mut screen, *size, NOW);
            seen.extend(rendered.split_whitespace().map(str::to_owned));
            if screen.reading.confirm(later(step * 2_000)).is_ok() {
                break;
            }
            screen.reading.down();
        }
        seen.retain(|word| text.contains(word));
        // Remove duplicates, because consecutive screens overlap by one row.
        let mut first = std::collections::BTreeSet::new();
        seen.retain(|word| first.insert(word.clone()));
        assert_eq!(seen, text, "{sizes:?}");
    }
}

#[test]
fn next_emergency_waits_until_first_is_confirmed() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire on floor 2")), NOW);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Flood")), later(1_000));
    let rendered = words(&mut screen, SIZE, later(2_000));
    assert_shows(&rendered, &["E M E R G E N C Y", "Fire on floor 2", "1 more EMERGENCY after this"]);
    assert!(!rendered.contains("Flood"));
    screen.reading.confirm(later(3_000)).unwrap();
    screen.confirm(later(3_000), |_| true);
    assert_shows(&words(&mut screen, SIZE, later(3_000)), &["Flood", "Press SPACE"]);
}

#[test]
fn short_emergency_uses_large_letters_in_large_window() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire on floor 2. Leave by the west stairs.")), NOW);
    assert!(render_text(&mut screen, (120, 40), NOW).contains('█'));
    let small = render_text(&mut screen, SIZE, NOW);
    assert!(!small.contains('█') && small.contains("Leave by the west stairs."), "{small}");
}

#[test]
fn only_active_emergencies_are_red() {
    let is_red = |screen: &Screen, palette| {
        let mut terminal = Terminal::new(TestBackend::new(80, 24)).unwrap();
        let draw = |frame: &mut Frame<'_>| {
            draw(frame, screen, palette, NOW);
        };
        terminal.draw(draw).unwrap();
        terminal.backend().buffer().content().iter().any(|cell| cell.bg == Color::Red)
    };
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Drink enough")), NOW);
    assert!(!is_red(&screen, Palette::Colours));
    assert_shows(&words(&mut screen, SIZE, NOW), &["There is 1 new message", "Drink enough new"]);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Fire")), NOW);
    assert!(is_red(&screen, Palette::Colours) && !is_red(&screen, Palette::Plain));
    screen.apply_event(
        &AgentEvent::Alert(AlertNotice { cancels: Some(id(2)), ..notice(3, "False alarm") }),
        NOW,
    );
    assert!(!is_red(&screen, Palette::Colours));
}

#[test]
fn cancellation_quotes_only_the_cancelled_alert() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire on floor 2. Leave by the west stairs.")), NOW);
    screen.apply_event(&AgentEvent::Alert(message(2, "Ice on the roads")), NOW);
    screen.apply_event(
        &AgentEvent::Alert(AlertNotice { cancels: Some(id(1)), ..notice(3, "False alarm.") }),
        NOW,
    );
    let both = words(&mut screen, SIZE, NOW);
    assert_shows(&both, &["CANCELLED", "\"Fire on floor 2. Leave by the west stairs.\"", "\"False alarm.\""]);
    assert_shows(&both, &["no longer applies", "All other messages still apply."]);
    assert!(!both.contains("Ice"));
    screen.reading.confirm(later(5_000)).unwrap();
    screen.confirm(later(5_000), |_| true);
    let list = render_text(&mut screen, SIZE, NOW);
    let row = |part: &str| list.lines().find(|line| line.contains(part)).unwrap_or_else(|| panic!("{list}"));
    assert!(row("Cancelled: \"Fire on floor 2.").contains("read"));
    assert!(row("Ice on the roads").ends_with("new"));
}

#[test]
fn cancelled_alert_is_quoted_once_for_any_gateway_release() {
    let fire = "Fire on floor 2.\nLeave by the west stairs.";
    for (text, own) in [
        ("Called off: \"Fire on floor 2 ..\"", None),
        ("Called off: \"Fire on floor 2. Leave by the west stairs.\"", None),
        ("The earlier alert is called off.", None),
        ("Called off: \"Fire on floor 2 ..\" It was a drill.", Some("\"It was a drill.\"")),
        ("It was a drill on floor 3.", Some("\"It was a drill on floor 3.\"")),
        ("Called off: \"Flood ..\"", Some("\"Called off: \"Flood ..\"\"")),
    ] {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(notice(1, fire)), NOW);
        screen.apply_event(&AgentEvent::Alert(AlertNotice { cancels: Some(id(1)), ..notice(3, text) }), NOW);
        let rendered = words(&mut screen, SIZE, NOW);
        assert_eq!(rendered.matches("Fire on floor 2").count(), 1, "{rendered}");
        assert_shows(&rendered, &["\"Fire on floor 2. Leave by the west stairs.\"", "cancelled it at"]);
        assert_shows(&rendered, own.as_slice());
        assert!(
            own.is_some() || !rendered.contains("Called off: ") && !rendered.contains("earlier alert"),
            "{rendered}"
        );
    }
}

#[test]
fn cancellation_of_unreceived_alert_is_explained() {
    let mut screen = connected();
    screen.apply_event(
        &AgentEvent::Alert(AlertNotice { cancels: Some(id(1)), ..notice(3, "Called off.") }),
        NOW,
    );
    assert_shows(&words(&mut screen, SIZE, NOW), &["Nothing to do: cancelled before it arrived"]);
    screen.open(Page::Message(id(3)), NOW);
    assert_shows(
        &words(&mut screen, SIZE, NOW),
        &[
            "need not do anything",
            "never reached this computer",
            "\"Called off.\"",
            "other messages still apply",
        ],
    );
    let named = "Called off: \"Ice on the roads\"";
    screen.apply_event(&AgentEvent::Alert(AlertNotice { cancels: Some(id(2)), ..notice(4, named) }), NOW);
    screen.open(Page::Home, NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &[named]);
    screen.open(Page::Message(id(4)), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["never reached this computer", ": \"Ice on the roads\""]);
}

#[test]
fn read_emergency_stays_marked_in_list() {
    let mut screen = connected();
    for read in [notice(1, "Fire on floor 2"), message(2, "Drink enough")] {
        screen.apply_event(&AgentEvent::Alert(AlertNotice { acknowledged: true, ..read }), NOW);
    }
    for size in [(40, 12), (60, 15), SIZE, (120, 40)] {
        let list = render_text(&mut screen, size, NOW);
        assert_shows(&list, &["Emergency: Fire", "Drink enough"]);
        assert_eq!(list.matches("Emergency").count(), 1, "{list}");
    }
}

#[test]
fn emergency_can_be_dismissed_after_agent_stops() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    stop(&mut screen, StopReason::Revoked, "Off.");
    assert_shows(&words(&mut screen, SIZE, NOW), &["Fire", "no longer monitors you"]);
    screen.reading.confirm(later(5_000)).unwrap();
    screen.confirm(later(5_000), |_| true);
    assert_eq!(screen.reading.page, Page::Home);
}

#[test]
fn emergency_age_ignores_gateway_clock_skew() {
    for created in [NOW.wall + Duration::from_secs(7_200), UnixMillis(NOW.wall.0 - 7_200_000)] {
        let mut screen = connected();
        let alert = AlertNotice { created, age: Duration::from_secs(8), ..notice(1, "Fire") };
        screen.apply_event(&AgentEvent::Alert(alert), NOW);
        assert_shows(&words(&mut screen, SIZE, later(12_000)), &["(20 s ago)"]);
    }
}

#[test]
fn old_emergency_shows_its_date_in_heading() {
    let mut screen = connected();
    let alert = AlertNotice { age: Duration::from_secs(86_400), ..notice(1, "Fire") };
    screen.apply_event(&AgentEvent::Alert(alert), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["E M E R G E N C Y sent yesterday"]);
}

#[test]
fn late_alert_is_marked_and_duplicate_is_hidden() {
    let mut screen = connected();
    let late = AlertNotice { late: true, age: Duration::from_secs(240), ..notice(1, "Fire") };
    screen.apply_event(&AgentEvent::Alert(late.clone()), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["arrived 4 min late"]);
    screen.apply_event(&AgentEvent::Alert(AlertNotice { repeated: true, ..late }), NOW);
    assert_eq!(screen.messages.newest_first().count(), 1);
}

#[test]
fn announcement_rings_once_and_emergency_until_confirmed() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(message(1, "Drink")), NOW);
    assert_eq!(rings(&mut screen, 0..60), [(0, Priority::Low)]);
    screen.apply_event(&AgentEvent::Alert(notice(2, "Fire")), later(60_000));
    assert_eq!(rings(&mut screen, 60..75), [(60, Priority::High), (70, Priority::High)]);
    screen.apply_event(&AgentEvent::Acknowledged(id(2)), later(75_000));
    assert_eq!(rings(&mut screen, 75..3_600), []);
}

#[test]
fn read_status_survives_restart() {
    let mut screen = screen();
    let (patient, doctor) = ("P001".parse().unwrap(), "D001".parse().unwrap());
    let read = AlertNotice { acknowledged: true, read: Some(NOW.wall), ..notice(1, "Ice") };
    screen.apply_event(&AgentEvent::Identified { patient, doctor, kept: vec![read, notice(2, "Fire")] }, NOW);
    assert!(screen.rings(NOW).is_some());
    assert_shows(&words(&mut screen, SIZE, NOW), &["E M E R G E N C Y Fire"]);
    screen.reading.confirm(later(5_000)).unwrap();
    screen.confirm(later(5_000), |_| true);
    let read = format!("Ice read {}", crate::wording::moment(NOW.wall, NOW.wall));
    assert_shows(&words(&mut screen, SIZE, NOW), &[&read]);
}
