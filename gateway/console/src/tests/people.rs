//! Tests of admission, discharge, observations and pairing.

use super::*;

#[test]
fn admission_leads_to_pairing() {
    let mut state = three_patients();
    assert_eq!(keys(&mut state, "np\n\n\n"), KeyOutcome::Nothing);
    assert!(notice(&state).starts_with("Type at least a name"));
    let details = |name: Option<&str>, room: Option<&str>| Details {
        name: name.map(str::to_owned),
        room: room.map(str::to_owned),
        ..Details::default()
    };
    assert_eq!(
        keys(&mut state, " Dora Eng \n4\n\n"),
        KeyOutcome::Ask(ConsoleRequest::AdmitIfNew { person: details(Some("Dora Eng"), Some("4")) })
    );
    let person = PersonView { id: "P004".into(), name: Some("Dora Eng".into()), ..PersonView::default() };
    state.apply_response(ConsoleResponse::Admitted(person), START);
    let pair = |kind, code: Option<&str>| {
        let code = code.map(str::to_owned);
        KeyOutcome::Ask(ConsoleRequest::pair(kind, "P004".into(), false, code))
    };
    assert_eq!(
        keys(&mut state, "d\n"),
        pair("wearable", None),
        "a device can be paired without a patient app"
    );
    // An admitted patient can be found in the picker.
    state.patients.push(named("P004", "Dora Eng", "4"));
    keys(&mut state, "ncDORA\n");
    keys(&mut state, "dfye-vgvm\n");
    assert_eq!(notice(&state), "2 characters are missing.");
    assert_eq!(keys(&mut state, "vb\n"), pair("wearable", Some("FYE-VGV-MVB")));
}

#[test]
fn replacing_a_patient_app_needs_confirmation() {
    let mut state = three_patients();
    keys(&mut state, "ncanna\nc");
    assert_eq!(question(&state).0, "Replace the patient app of Anna Berg? y/N");
    let pair = ConsoleRequest::pair("patient", "P001".into(), true, None);
    assert_eq!(keys(&mut state, "y"), KeyOutcome::Ask(pair));
}

#[test]
fn rejected_form_is_restored() {
    let mut state = three_patients();
    let KeyOutcome::Ask(ask) = keys(&mut state, "npDora\n4\n\n") else { panic!("{:?}", state.screens) };
    assert!(state.screens.is_empty());
    state.answered(&ask, ConsoleResponse::Refused("room 4 is taken".into()), START);
    let Some(Screen::Form(form)) = state.screens.last() else { panic!("{:?}", state.screens) };
    assert_eq!((form.lines[0].field.text(), notice(&state)), ("Dora", "room 4 is taken"));
}

#[test]
fn observations_are_validated_before_sending() {
    let mut state = three_patients();
    assert_eq!(keys(&mut state, "\no120/80\nx\n"), KeyOutcome::Nothing);
    assert!(notice(&state).starts_with("Type A (alert)"), "{}", notice(&state));
    // The cursor is on the invalid field.
    key(&mut state, KeyCode::Backspace);
    let typed = ["120/80", "a", "no", "", "", "", ""].map(str::to_owned);
    let observation = crate::observed::typed(&typed).unwrap().observation();
    assert_eq!(
        keys(&mut state, "a\nno\n\n\n\n\n"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Observe { patient: "P002".into(), observation }))
    );
    // The form omits signs that a device is measuring.
    let mut state = ward();
    keys(&mut state, "\no");
    let Some(Screen::Form(form)) = state.screens.last() else { panic!("{:?}", state.screens) };
    let labels: Vec<&str> = form.lines.iter().map(|line| line.label).collect();
    assert_eq!(
        labels,
        ["Blood pressure (120/80)", "Consciousness (ACVPU)", "On oxygen (yes, no)", "Temperature"]
    );
}

#[test]
fn unchanged_form_fields_are_not_sent() {
    let mut state = three_patients();
    assert_eq!(
        keys(&mut state, "\ni\n3\n\n\n\n"),
        KeyOutcome::Ask(ConsoleRequest::call(op::EditRecord {
            patient: "P002".into(),
            changes: [(gateway_model::record::Field::Room, "23".into())].into(),
            expected: [(gateway_model::record::Field::Room, "2".into())].into(),
        }))
    );
}

#[test]
fn hidden_pairing_code_stays_valid_until_cancelled() {
    let mut state = three_patients();
    let offered = || ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true };
    state.apply_response(offered(), START);
    assert_eq!(key(&mut state, KeyCode::Esc), KeyOutcome::Nothing);
    assert!(state.screens.is_empty() && state.offered.len() == 1);
    assert_eq!(keys(&mut state, "xn"), KeyOutcome::Nothing);
    assert_eq!(
        keys(&mut state, "xy"),
        KeyOutcome::Ask(ConsoleRequest::call(op::CancelOffer { code: "FYE-VGV-MVB".into() }))
    );
    state.apply_response(ConsoleResponse::OfferCancelled { code: "FYE-VGV-MVB".into() }, START);
    assert_eq!(notice(&state), "The code FYE-VGV-MVB no longer works.");
    state.apply_response(offered(), START);
    state.tick(after(600));
    assert!(state.offered.is_empty() && state.screens.is_empty() && notice(&state).contains("has expired"));
}

#[test]
fn pairing_code_dialog_closes_after_pairing() {
    let mut state = three_patients();
    state.apply_response(ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true }, START);
    let enrolled = |patient: &str| {
        WardEvent::Happened(JournalEvent::Pairing {
            step: Step::Enrolled { client: None, key: None, source: String::new() },
            kind: ClientKind::Patient,
            patient: patient.parse().unwrap(),
        })
    };
    state.apply_event(enrolled("P002"), START);
    assert_eq!(state.offered.len(), 1, "a different patient was paired");
    assert_eq!(notice(&state), "The patient app of Ben Carr is connected now. To add a device: n, then c.");
    state.apply_event(enrolled("P001"), START);
    assert!(state.offered.is_empty() && state.screens.is_empty());
    assert_eq!(notice(&state), "The patient app of Anna Berg is connected now.");
    state.apply_response(ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true }, START);
    state.apply_response(ConsoleResponse::Listed(lists(Vec::new(), after(1))), after(1));
    assert_eq!(
        (state.offered.len(), state.screens.len()),
        (0, 1),
        "the reload removed the code before the event arrived"
    );
    state.apply_event(enrolled("P001"), after(1));
    assert!(state.screens.is_empty(), "a successfully used code must not be shown as invalid");
}

#[test]
fn standby_and_discharge_need_confirmation() {
    let mut state = three_patients();
    assert_eq!(keys(&mut state, "\ntsoon\n"), KeyOutcome::Nothing);
    key(&mut state, KeyCode::Esc);
    assert_eq!(keys(&mut state, "t14\ny"), KeyOutcome::Nothing);
    key(&mut state, KeyCode::Enter);
    assert_eq!(notice(&state), "Type a time such as 14:30, or a duration: 2 h, 30 min.", "14y");
    key(&mut state, KeyCode::Backspace);
    key(&mut state, KeyCode::Enter);
    assert_eq!(notice(&state), "14 could be a time or a duration: type 14:30, 14 h or 14 min.");
    key(&mut state, KeyCode::Esc);
    keys(&mut state, "t2 h\n");
    let title = question(&state).0;
    assert!(title.starts_with("No alarms for Ben Carr until ") && title.ends_with(" (2 h)? y/N"), "{title}");
    let until_ms = Some(after(7_200).wall.0);
    assert_eq!(
        keys(&mut state, "y"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Standby { patient: "P002".into(), until_ms }))
    );
    keys(&mut state, "d");
    let (title, text) = question(&state);
    assert!(title == "Discharge Ben Carr? y/N" && text.contains("Monitoring ends"), "{title} {text}");
    assert_eq!(
        keys(&mut state, "y"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Discharge { patient: "P002".into() }))
    );
}

#[test]
fn stale_list_does_not_remove_a_new_pairing_code() {
    let mut state = three_patients();
    state.apply_response(ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true }, after(2));
    state.apply_response(ConsoleResponse::Listed(lists(Vec::new(), after(1))), after(3));
    assert_eq!(state.offered.len(), 1);
    state.apply_response(ConsoleResponse::Listed(lists(Vec::new(), after(3))), after(4));
    assert_eq!(state.offered.len(), 0, "it was used");
}

#[test]
fn pairing_defaults_to_the_open_bed() {
    let mut state = three_patients();
    keys(&mut state, "/cem\nnc\n");
    assert!(
        matches!(state.screens.last(), Some(Screen::Menu(Menu::Connect { patient })) if patient == "P003")
    );
}

#[test]
fn duplicate_admission_needs_confirmation() {
    let mut state = three_patients();
    keys(&mut state, "npanna berg\n12\n\n");
    assert_eq!(question(&state).0, "Admit a second anna berg in room 12? y/N");
    let is_admission = |outcome| matches!(outcome, KeyOutcome::Ask(ConsoleRequest::AdmitIfNew { .. }));
    assert!(is_admission(keys(&mut state, "y")));
    assert!(is_admission(keys(&mut state, "npAnna Berg\n4\n\n")), "another room");
}

#[test]
fn returning_patient_is_confirmed_before_admission() {
    let asked = || {
        let mut state = three_patients();
        let KeyOutcome::Ask(ask) = keys(&mut state, "npdora eng\n4\n\n") else { panic!() };
        let ConsoleRequest::AdmitIfNew { person } = ask.clone() else { panic!() };
        let former = [("P007", "1950-02-01"), ("P008", "1981-07-09")].map(|(id, born)| PersonView {
            id: id.into(),
            name: Some("Dora Eng".into()),
            born: Some(born.into()),
            ..PersonView::default()
        });
        state.answered(&ask, ConsoleResponse::MayBeReturning { person, former: former.into() }, START);
        state
    };
    assert!(question(&asked()).1.contains("Dora Eng (P007), born 1950-02-01"));
    assert!(
        matches!(sent(keys(&mut asked(), "ny")), Request::AdmitPatient { patient: Some(id), .. } if id == "P008")
    );
    assert!(matches!(sent(keys(&mut asked(), "nn")), Request::Admit { patient: None, .. }));
    let mut state = asked();
    assert_eq!(keys(&mut state, "x"), KeyOutcome::Nothing);
    assert!(
        notice(&state).starts_with("NOT ADMITTED") && matches!(state.screens.last(), Some(Screen::Form(_)))
    );
}

#[test]
fn ending_monitoring_warns_of_active_alarms() {
    for steps in ["d", "t2 h\n"] {
        let mut state = alarmed();
        keys(&mut state, &format!("\t\n{steps}"));
        let (title, text) = question(&state);
        assert!(text.starts_with("ACTIVE ALARM: NO HEARTBEAT for 7 min"), "{title} {text}");
    }
    let mut state = alarmed();
    keys(&mut state, "4");
    assert!(question(&state).1.starts_with("There is an active ALARM"));
}

#[test]
fn discharge_selects_the_neighbour_in_either_event_order() {
    for is_answer_first in [true, false] {
        let mut state = three_patients();
        keys(&mut state, "/cem\nd");
        let left = state.patients.iter().filter(|bed| bed.id != "P003").cloned().collect();
        let discharged = Some(rfc3339(START.wall));
        let person = PersonView { id: "P003".into(), discharged, ..PersonView::default() };
        let picture = snapshot_event(left, Vec::new());
        if is_answer_first {
            state.apply_response(ConsoleResponse::Changed(person), START);
            state.apply_event(picture, START);
        } else {
            state.apply_event(picture, START);
            state.apply_response(ConsoleResponse::Changed(person), START);
        }
        assert_eq!(state.chosen_on_ward(), Some("P001"));
    }
}

#[test]
fn discharge_confirmation_lists_outstanding_items() {
    let mut state = alarmed();
    let bed = &mut state.patients[2];
    bed.needs.extend([
        alarm_fixture(Condition::NoPulse, "no pulse found"),
        alarm_fixture(Condition::Battery, "battery 9 %"),
    ]);
    bed.question_since = Some(rfc3339(START.wall));
    bed.last_unread = Some(rfc3339(START.wall));
    state.messages = vec![AlertReport { no_computer: vec!["P001".into()], ..report(1, &[]) }];
    keys(&mut state, "/anna\nd");
    let text = question(&state).1;
    for open in [
        "NO HEARTBEAT",
        "no pulse found",
        "is NOT ANSWERED",
        "clinic's message",
        "EMERGENCY \"Leave the",
        "battery 9 %",
    ] {
        assert!(text.contains(open), "{open} in {text}");
    }
    keys(&mut state, "n/ben\nd");
    assert!(question(&state).1.starts_with("Monitoring ends"));
}

#[test]
fn the_last_observation_is_shown_before_it_is_withdrawn() {
    let (mut state, patient) = (three_patients(), "P002".to_owned());
    assert_eq!(
        keys(&mut state, "\nz"),
        KeyOutcome::Ask(ConsoleRequest::LastObserved { patient: patient.clone() })
    );
    let last = serde_json::json!({
        "number": 7, "time": "2026-12-20T10:00:00Z", "by": "Ann", "observation": { "systolic": 70 }, "risk": "incomplete",
    });
    let answer = ConsoleResponse::LastObserved {
        patient: patient.clone(),
        last: serde_json::from_value(last).unwrap(),
    };
    state.answered(&ConsoleRequest::LastObserved { patient: patient.clone() }, answer, START);
    assert!(format!("{:?}", state.screens).contains("Ann: blood pressure 70"));
    assert_eq!(
        keys(&mut state, "y"),
        KeyOutcome::Ask(ConsoleRequest::call(op::WithdrawObservation { patient, number: 7 }))
    );
}
