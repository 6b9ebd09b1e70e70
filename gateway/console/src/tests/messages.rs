//! Tests of broadcasts: recipients, receipts and cancellation.

use super::*;

#[test]
fn broadcast_shows_read_count_and_unread_recipients() {
    let state = three_patients();
    let mut message = AlertReport { no_computer: vec!["P003".into()], ..report(2, &["P002"]) };
    assert_eq!(state.progress(&message, START.wall), "read by 1 of 3; 1 without app");
    let since = format!("not connected since {}", time::clock(START.wall));
    let unread = state.unread(&message, START.wall).map(|(patient, why)| (patient.id.as_str(), why));
    assert_eq!(unread.collect::<Vec<_>>(), [("P002", since), ("P003", "no patient app".into())]);
    assert!(state.is_open(&message, START.wall) && !state.is_open(&message, after(86_400).wall));
    message.cancelled_by = Some("alert-2".into());
    assert!(!state.is_open(&message, START.wall));
    assert_eq!(
        state.progress(&message, START.wall),
        "1 of 3 has read it",
        "a cancelled broadcast needs no follow-up"
    );
}

#[test]
fn message_can_go_to_all_one_or_several_patients() {
    let sent = |steps: &str| {
        let mut state = three_patients();
        match keys(&mut state, steps) {
            KeyOutcome::Ask(ref ask)
                if let Some(Request::Alert { message, to, text, cancels: None, .. }) = ask.request() =>
            {
                (!message, to.clone(), text.clone())
            }
            KeyOutcome::Ask(ConsoleRequest::Talk {
                patient,
                deed: ConversationAction::Write { text, .. },
            }) => (false, Some(vec![patient]), format!("confidential: {text}")),
            other => panic!("{other:?}, {:?}", state.screens),
        }
    };
    let to = |ids: &[&str]| Some(ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>());
    assert_eq!(sent("m Tea\ta at 4 \ny"), (false, None, "Tea at 4".into()));
    assert_eq!(sent("e\tcFire\ny"), (true, to(&["P002"]), "Fire".into()));
    assert_eq!(sent("m\tsanna \nTea\ny"), (false, to(&["P001"]), "confidential: Tea".into()));
    assert_eq!(sent("2Fire\ny"), (true, None, "Fire".into()));
    assert_eq!(sent("eFire\ny"), (true, None, "Fire".into()), "an emergency is for all");
    assert_eq!(
        sent("mTea\ny"),
        (false, to(&["P002"]), "confidential: Tea".into()),
        "a message for the chosen bed"
    );
    assert_eq!(sent("\neFire\ny"), (true, None, "Fire".into()), "also from a bed");
    assert_eq!(
        sent("\nmTea\ny"),
        (false, to(&["P002"]), "confidential: Tea".into()),
        "from a bed, a message goes to that patient"
    );
}

#[test]
fn send_confirmation_names_unreachable_patients() {
    let mut state = three_patients();
    let off = PatientView { connected: false, ..named("P002", "Ben Carr", "2") };
    let patients = state.patients.iter().cloned().map(|bed| if bed.id == "P002" { off.clone() } else { bed });
    state.apply_event(snapshot_event(patients.collect(), Vec::new()), START);
    keys(&mut state, "eFire\n");
    let (title, text) = question(&state);
    assert_eq!(title, "Send this EMERGENCY to all 3 patients? y/N");
    for part in ["1 of 3 recipients gets", "App offline", "Ben Carr (since", "inform them yourself: Cem Ak"] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(!text.contains("longer than"));
    keys(&mut state, &format!("n{}\n", " and out".repeat(130)));
    assert!(question(&state).1.contains("longer than a patient's screen"), "the text was kept, and grew");
}

#[test]
fn send_confirmation_counts_on_sleeping_phones() {
    let mut state = three_patients();
    let phone_app = serde_json::from_str(r#"{"state": "asleep"}"#).unwrap();
    let asleep = PatientView { connected: false, phone_app, ..named("P002", "Ben Carr", "2") };
    state.apply_event(snapshot_event(vec![asleep], Vec::new()), START);
    keys(&mut state, "eFire\n");
    let (_, text) = question(&state);
    assert!(text.contains("phone notification: Ben Carr") && !text.contains("NO PATIENT"), "{text}");
}

#[test]
fn broadcast_is_cancelled_once_after_confirmation() {
    let mut state = three_patients();
    state.messages = vec![report(2, &["P002"])];
    keys(&mut state, "lc");
    assert!(question(&state).1.contains("Leave the building"));
    let notice_text = "Called off: \"Leave the building\"".to_owned();
    assert!(question(&state).1.contains(&notice_text));
    assert_eq!(
        keys(&mut state, "y"),
        KeyOutcome::Ask(ConsoleRequest::cancel_broadcast(
            "alert-1".into(),
            notice_text,
            DEFAULT_ALERT_LIFETIME
        ))
    );
    state.messages[0].cancelled_by = Some("alert-2".into());
    keys(&mut state, "lc");
    assert_eq!(notice(&state), "This message is already cancelled.");
}

#[test]
fn hiding_an_unread_emergency_needs_confirmation() {
    let mut state = three_patients();
    state.messages = vec![AlertReport { kind: AlertKind::Message, ..report(2, &["P002"]) }];
    assert_eq!(state.open_messages(START).count(), 1);
    keys(&mut state, "h");
    assert_eq!((state.open_messages(START).count(), state.messages.len()), (0, 1));
    for (steps, left) in [("hn", 1), ("lhn\u{1b}", 1), ("hy", 0)] {
        state.put_away.clear();
        state.screens.clear();
        state.messages = vec![report(2, &["P002"])];
        keys(&mut state, steps);
        assert_eq!(state.open_messages(START).count(), left, "{steps}");
    }
    state.put_away.clear();
    keys(&mut state, "h");
    assert!(question(&state).1.contains("Not read by: Ben Carr (room 2)"), "{:?}", question(&state));
}

/// A list response with one broadcast for each id.
fn listed(ids: &[&str]) -> ConsoleResponse {
    let message = |id: &&str| AlertReport { alert: (*id).into(), text: (*id).into(), ..report(2, &["P002"]) };
    ConsoleResponse::Listed(lists(ids.iter().map(message).collect(), START))
}

#[test]
fn new_broadcast_does_not_shift_the_selection() {
    let mut state = three_patients();
    state.apply_response(listed(&["fire"]), START);
    keys(&mut state, "l");
    state.apply_response(listed(&["ice", "fire"]), START);
    keys(&mut state, "c");
    assert!(matches!(sent(keys(&mut state, "y")), Request::Alert { cancels: Some(id), .. } if id == "fire"));
    key(&mut state, KeyCode::Up);
    assert!(matches!(sent(keys(&mut state, "cy")), Request::Alert { cancels: Some(id), .. } if id == "ice"));
}

#[test]
fn discharged_recipients_are_left_out() {
    let mut state = three_patients();
    keys(&mut state, "e\ts ");
    key(&mut state, KeyCode::Down);
    keys(&mut state, " \nFire");
    let left = |state: &State, id: &str| -> Vec<PatientView> {
        state.patients.iter().filter(|bed| bed.id != id).cloned().collect()
    };
    let patients = left(&state, "P002");
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    key(&mut state, KeyCode::Enter);
    let (title, text) = question(&state);
    assert_eq!(title, "Send this EMERGENCY to Cem Ak? y/N");
    assert!(text.contains("left out: Ben Carr (P002)"), "{text}");
    let to = Some(vec!["P003".to_owned()]);
    let fire = Draft { is_emergency: true, to, text: "Fire".into() };
    assert_eq!(key(&mut state, KeyCode::Char('y')), KeyOutcome::Ask(ConsoleRequest::send(fire)));
    keys(&mut state, "/cem\nmTea\n");
    let patients = left(&state, "P003");
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    assert_eq!(key(&mut state, KeyCode::Char('y')), KeyOutcome::Nothing);
    assert!(notice(&state).starts_with("Not sent"), "{}", notice(&state));
}

#[test]
fn broadcast_closes_when_its_last_recipient_is_discharged() {
    let mut state = three_patients();
    state.messages = vec![AlertReport { acknowledged: 0, ..report(1, &["P002"]) }];
    assert_eq!(state.open_messages(START).count(), 1);
    let patients: Vec<PatientView> = state.patients.iter().filter(|bed| bed.id != "P002").cloned().collect();
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    assert_eq!(state.open_messages(START).count(), 0);
}

#[test]
fn unread_emergency_cancellation_stays_listed() {
    let mut state = three_patients();
    let fire = AlertReport { cancelled_by: Some("over".into()), ..report(2, &["P002"]) };
    let over = AlertReport { alert: "over".into(), cancels: Some("alert-1".into()), ..report(2, &["P002"]) };
    state.messages = vec![over, fire];
    let open: Vec<String> = state.open_messages(START).map(|message| state.title(message)).collect();
    assert_eq!(open, ["cancellation of \"Leave the building\""]);
    state.messages[1].kind = AlertKind::Message;
    assert_eq!(state.open_messages(START).count(), 0, "a cancelled announcement needs no follow-up");
}

#[test]
fn unread_emergency_sorts_before_newer_messages() {
    let mut state = three_patients();
    let sent = |n: u64| AlertReport {
        alert: format!("m{n}"),
        created: rfc3339(UnixMillis(START.wall.0 - n * 60_000)),
        kind: if n == 55 { AlertKind::Emergency } else { AlertKind::Message },
        ..report(2, &["P002"])
    };
    let further =
        state.apply_response(ConsoleResponse::Listed(lists((0..50).map(sent).collect(), START)), START);
    assert_eq!(further, Some(200), "older broadcasts may still be valid");
    assert_eq!(
        state.apply_response(ConsoleResponse::Listed(lists((0..60).map(sent).collect(), START)), START),
        Some(240)
    );
    assert_eq!(
        state.apply_response(ConsoleResponse::Listed(lists((0..60).map(sent).collect(), START)), START),
        None
    );
    assert_eq!(state.in_order(START)[0].alert, "m55");
    // A partial reload keeps the older broadcasts.
    state.apply_response(ConsoleResponse::Listed(lists((0..2).map(sent).collect(), START)), START);
    assert_eq!((state.in_order(START)[0].alert.as_str(), state.messages.len()), ("m55", 60));
}

#[test]
fn send_confirmation_distinguishes_duplicate_names() {
    let patients =
        vec![named("P001", "Anna Berg", "12"), named("P002", "Anna Berg", "2"), named("P003", "Cem Ak", "3")];
    let mut state = state(snapshot_event(patients, Vec::new()));
    keys(&mut state, "m\ts ");
    key(&mut state, KeyCode::Down);
    keys(&mut state, " \nTea\n");
    assert_eq!(question(&state).0, "Send this message to Anna Berg (P002, room 2) and Cem Ak? y/N");
    state.apply_event(snapshot_event(Vec::new(), Vec::new()), START);
    assert_eq!(question(&state).0, "All recipients have left the ward");
}

#[test]
fn messages_expire_after_a_week_and_emergencies_after_a_day() {
    assert_eq!(
        [broadcast_lifetime(true), broadcast_lifetime(false)],
        [DEFAULT_ALERT_LIFETIME, DEFAULT_ANNOUNCEMENT_LIFETIME]
    );
    let mut state = three_patients();
    let off = PatientView { connected: false, ..named("P002", "Ben Carr", "2") };
    state.apply_event(snapshot_event(vec![off], Vec::new()), START);
    for (steps, expected) in
        [("m\taTea\n", "within 7 days"), ("mTea\n", "when it reconnects"), ("eFire\n", "within 24 h")]
    {
        state.screens.clear();
        keys(&mut state, steps);
        assert!(question(&state).1.contains(expected), "{:?}", question(&state));
    }
    state.messages = vec![AlertReport { kind: AlertKind::Message, ..report(1, &["P002"]) }];
    state.screens.clear();
    let Request::Alert { cancels: Some(_), expires_ms, .. } = sent(keys(&mut state, "lcy")) else { panic!() };
    assert_eq!(expires_ms, millis(DEFAULT_ANNOUNCEMENT_LIFETIME));
}
