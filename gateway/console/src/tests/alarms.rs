//! Tests of the alarm banner, alarm responses and sign-in.

use ::alarms::{EscalationStage, LONGEST_SILENCE};
use gateway_model::{
    actor::Role,
    fixtures::calls,
    view::{AlarmList, AlarmView},
};

use super::*;

/// Three beds with alarms: no pulse in room 2 (alarm 1), SpO2 sensor off in room 10 (2), and asystole in room 12 (3).
fn ward_with_alarms(staff: &[(&str, Role)], on_duty: &[&str]) -> State {
    let mut state = three_patients();
    let needs = [Condition::NoPulse, Condition::FingerOff, Condition::NoHeartbeat];
    for (bed, condition) in state.patients.iter_mut().zip(needs) {
        bed.needs = vec![alarm_fixture(condition, condition.said().as_str())];
    }
    let mut list = calls(&state.patients);
    list.staff = staff.iter().map(|(name, role)| ((*name).to_owned(), *role)).collect();
    list.on_duty = on_duty.iter().map(|name| (*name).to_owned()).collect();
    if let Some(first) = on_duty.first() {
        list.alarms[0].call = Some(EscalationStage::Asked { who: (*first).to_owned() });
    }
    apply_alarm_list(&mut state, list);
    state
}

/// Applies an alarm list, and backdates the banner so that alarm keys work at once.
fn apply_alarm_list(state: &mut State, list: AlarmList) {
    state.apply_event(WardEvent::Alarms(list), START);
    state.track_banner(protocol::time::Monotonic(0));
}

fn staffed() -> State {
    ward_with_alarms(&[("Ann", Role::Nurse), ("Ben", Role::Nurse), ("Cleo", Role::Technician)], &["Ben"])
}

fn take(alarm: u64, name: Option<&str>) -> KeyOutcome {
    KeyOutcome::Ask(ConsoleRequest::call(op::TakeAlarm { alarm, name: name.map(str::to_owned) }))
}

fn taken(mut list: AlarmList, alarm: u64) -> AlarmList {
    let by = || "Ann".to_owned();
    for one in list.alarms.iter_mut().filter(|one| one.alarm == alarm) {
        (one.owner, one.call) = (Some(by()), Some(EscalationStage::Taken { by: by() }));
    }
    list
}

#[test]
fn banner_prefers_open_bed_then_most_urgent_unaccepted_alarm() {
    let mut state = ward_with_alarms(&[], &[]);
    let line = |state: &State| state.banner_alarm().map(|alarm| alarm.alarm);
    assert_eq!(line(&state), Some(3));
    keys(&mut state, "/cem\n");
    assert_eq!(line(&state), Some(2));
    key(&mut state, KeyCode::Esc);
    let list = taken(state.calls.list.clone(), 3);
    apply_alarm_list(&mut state, list);
    assert_eq!(line(&state), Some(1));
    let list = taken(taken(state.calls.list.clone(), 1), 2);
    apply_alarm_list(&mut state, list);
    assert_eq!((line(&state), state.calls.unaccepted().count()), (Some(3), 0));
    assert_eq!(keys(&mut state, "a"), KeyOutcome::Nothing);
    assert_eq!(notice(&state), "Accepted by Ann. To help, go to the patient.");
}

#[test]
fn beds_update_when_an_alarm_starts_or_ends() {
    let mut state = three_patients();
    let heart = AlarmView { for_ms: 0, ..alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT") };
    let battery = alarm_fixture(Condition::Battery, "battery 9 %");
    let bed = PatientView { needs: vec![battery, heart], ..patient("P001") };
    state.apply_event(WardEvent::Alarms(calls(&[bed])), after(1));
    let words = |state: &State| -> Vec<String> {
        let bed = state.bed(state.patient("P001").unwrap(), after(1));
        bed.words(START.wall).iter().map(gateway_model::bed::BedLabel::short).collect()
    };
    assert_eq!(words(&state), ["NO HEARTBEAT 1 s", "battery 9 %"]);
    assert_eq!(state.bell.rings(after(1).mono).map(|priority| priority as u8), Some(2), "high");
    state.apply_event(WardEvent::Alarms(AlarmList::default()), after(1));
    assert_eq!(words(&state), ["no device, unmonitored"]);
}

#[test]
fn alarm_keys_need_no_name_without_clinical_staff() {
    let mut state = ward_with_alarms(&[("Cleo", Role::Technician)], &[]);
    assert_eq!(keys(&mut state, "a"), take(3, None));
    assert_eq!(keys(&mut state, "r"), KeyOutcome::Nothing);
    assert!(notice(&state).contains("gateway staff add"), "there are no staff to escalate to");
    assert_eq!(
        keys(&mut state, "s"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Silence { time_ms: millis(LONGEST_SILENCE) }))
    );
    let silent = AlarmList { silent_ms: Some(114_000), sound: None, ..state.calls.list.clone() };
    apply_alarm_list(&mut state, silent);
    assert_eq!(
        keys(&mut state, "s"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Silence { time_ms: 0 })),
        "a second press ends the silence"
    );
    assert_eq!(keys(&mut three_patients(), "a"), KeyOutcome::Nothing);
}

#[test]
fn alarm_keys_are_ignored_just_after_the_banner_changes() {
    let mut state = ward_with_alarms(&[], &[]);
    let list = state.calls.list.clone();
    apply_alarm_list(&mut state, AlarmList { alarms: list.alarms[1..].to_vec(), ..list.clone() });
    let press = |state: &mut State, letter, ms| {
        let now = START.mono + Duration::from_millis(ms);
        input::press(state, KeyCode::Char(letter).into(), protocol::time::Now { mono: now, ..START })
    };
    state.apply_event(WardEvent::Alarms(list), START);
    for (letter, ms) in [('a', 0), ('a', 1_499), ('s', 1_499), ('r', 1_499)] {
        assert_eq!(press(&mut state, letter, ms), KeyOutcome::Nothing);
        assert!(notice(&state).contains("The alarm in the banner has just changed"), "{}", notice(&state));
        state.tick(START);
    }
    assert_eq!(press(&mut state, 'a', 1_500), take(3, None));
}

#[test]
fn only_the_assignee_accepts_without_a_pin() {
    for again in ["a", "\n", "1"] {
        assert_eq!(keys(&mut staffed(), &format!("a{again}")), take(3, Some("Ben")), "{again:?}");
    }
    let mut state = staffed();
    keys(&mut state, "a");
    key(&mut state, KeyCode::Down);
    assert_eq!(keys(&mut state, "\n4071"), KeyOutcome::Nothing);
    assert!(
        matches!(state.screens.last(), Some(Screen::Pin { name, .. }) if name == "Ann"),
        "technicians are not listed"
    );
    let asked = key(&mut state, KeyCode::Enter);
    assert_eq!(asked, take(3, None));
    let KeyOutcome::Ask(ask) = asked else { unreachable!() };
    assert!(state.desk.login(&ask).is_some() && state.desk.name().is_none(), "the PIN is not verified yet");
    let alarm = AlarmView { owner: Some("Ann".into()), ..state.calls.list.alarms[0].clone() };
    state.answered(&ask, ConsoleResponse::Taken(Box::new(alarm)), START);
    assert_eq!(
        (notice(&state), state.desk.name()),
        ("Accepted by Ann: room 12, Anna Berg, NO HEARTBEAT.", Some("Ann"))
    );
    assert_eq!(keys(&mut state, "a"), take(3, None), "a signed-in user is not prompted again");
    for (on_duty, here) in [("Ann", Some("Ann")), ("Ben", None)] {
        let list = AlarmList { on_duty: vec![on_duty.into()], ..state.calls.list.clone() };
        apply_alarm_list(&mut state, list);
        assert_eq!(state.desk.name(), here, "going off duty signs the user out");
    }
}

#[test]
fn staff_picker_preselects_no_one_off_duty() {
    let mut state = ward_with_alarms(&[("Ann", Role::Nurse)], &[]);
    assert_eq!(keys(&mut state, "aa"), KeyOutcome::Nothing);
    key(&mut state, KeyCode::Down);
    assert_eq!(keys(&mut state, "a"), take(3, Some("Ann")), "an alarm sent to all staff needs no PIN");
}

#[test]
fn wrong_pin_prompts_again_without_signing_in() {
    let mut state = staffed();
    let KeyOutcome::Ask(ask) = keys(&mut state, "a21111\n") else { panic!("{:?}", state.screens) };
    state.answered(&ask, ConsoleResponse::Unproven("this is not the PIN of Ann".into()), START);
    assert!(
        matches!(state.screens.last(), Some(Screen::Pin { name, field, .. }) if name == "Ann" && field.text().is_empty())
    );
    assert_eq!((notice(&state), state.desk.name()), ("this is not the PIN of Ann", None));
    // The alarm has meanwhile escalated to a colleague, so the former assignee needs a PIN.
    let mut state = staffed();
    let KeyOutcome::Ask(ask) = keys(&mut state, "aa") else { panic!("{:?}", state.screens) };
    state.answered(&ask, ConsoleResponse::Unproven("the PIN".into()), START);
    assert_eq!(keys(&mut state, "4071\n"), take(3, None));
}

#[test]
fn safety_critical_actions_require_sign_in() {
    let mut state = staffed();
    assert_eq!(keys(&mut state, "4y"), KeyOutcome::Nothing);
    assert!(
        !state.ends_gateway
            && matches!(state.screens.last(), Some(Screen::Who { names, .. }) if names.len() == 3)
    );
    assert_eq!(
        keys(&mut state, "34071\n"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Stop {})),
        "a technician"
    );
    assert!(state.ends_gateway && state.desk.login(&ConsoleRequest::call(op::Stop {})).is_some());
    for steps in ["3y", "\ndy", "\nt2 h\ny"] {
        let mut state = staffed();
        assert_eq!(keys(&mut state, steps), KeyOutcome::Nothing);
        assert!(matches!(state.screens.last(), Some(Screen::Who { .. })), "{steps}");
    }
    assert!(
        matches!(keys(&mut staffed(), "eFire\ny"), KeyOutcome::Ask(ask) if ask.text() == Some("Fire")),
        "an emergency broadcast needs no PIN"
    );
}

#[test]
fn unneeded_pin_digits_trigger_no_shortcuts() {
    let mut state = staffed();
    assert_eq!(keys(&mut state, "a1"), take(3, Some("Ben")));
    for (digit, second) in "482913".chars().zip((2..).step_by(2)) {
        assert_eq!(input::press(&mut state, KeyCode::Char(digit).into(), after(second)), KeyOutcome::Nothing);
        assert!(state.screens.is_empty() && notice(&state).contains("needs no PIN"), "{digit}");
    }
    input::press(&mut state, KeyCode::Char('1').into(), after(16));
    assert!(matches!(state.screens[..], [Screen::Computers { .. }]));
}

#[test]
fn user_is_signed_out_after_five_idle_minutes() {
    let mut state = staffed();
    let KeyOutcome::Ask(ask) = keys(&mut state, "u24071\n") else { panic!("{:?}", state.screens) };
    state.answered(&ask, ConsoleResponse::SignedIn, START);
    assert_eq!(state.desk.name(), Some("Ann"));
    state.tick(after(299));
    assert_eq!(state.desk.name(), Some("Ann"));
    input::press(&mut state, KeyCode::Down.into(), after(299));
    state.tick(after(598));
    assert_eq!(state.desk.name(), Some("Ann"));
    state.tick(after(599));
    assert_eq!((state.desk.name(), state.patients.len()), (None, 3));
}

#[test]
fn accepted_alarm_can_be_handed_back_from_its_bed() {
    let mut state = staffed();
    let list = taken(state.calls.list.clone(), 3);
    apply_alarm_list(&mut state, list);
    assert_eq!(keys(&mut state, "b"), KeyOutcome::Nothing);
    assert_eq!(notice(&state), "The selected bed has no accepted alarm.");
    key(&mut state, KeyCode::End);
    for steps in ["bb", "\nb\n"] {
        assert_eq!(
            keys(&mut state, steps),
            KeyOutcome::Ask(ConsoleRequest::call(op::PassAlarm { alarm: 3, name: Some("Ann".into()) }))
        );
        assert_eq!(state.banner_alarm().map(|alarm| alarm.alarm), Some(1));
    }
}

#[test]
fn bed_view_is_audited_on_opening_and_on_sign_in() {
    let mut state = staffed();
    let is_overview = |state: &mut State| {
        let ConsoleRequest::Trend { patient, span, overview, .. } = state.next_trend_request(false, START)?
        else {
            panic!()
        };
        state.trends.take(patient, span, None, START);
        Some(overview)
    };
    assert_eq!(
        [is_overview(&mut state), is_overview(&mut state)],
        [Some(true), None],
        "the bed is selected but not opened"
    );
    keys(&mut state, "\n");
    assert_eq!([is_overview(&mut state), is_overview(&mut state)], [Some(false), None]);
    let KeyOutcome::Ask(ask) = keys(&mut state, "u24071\n") else { panic!("{:?}", state.screens) };
    state.answered(&ask, ConsoleResponse::SignedIn, START);
    assert!(
        matches!(state.next_trend_request(true, START), Some(ConsoleRequest::Trend { overview: false, .. })),
        "a pending trend must not delay the audited request"
    );
}

#[test]
fn event_log_names_the_resolved_alarm() {
    use ::alarms::{Priority, Step};
    let mut state = three_patients();
    let (patient, condition) = ("P001".parse().ok(), Condition::ComputerLost);
    let over =
        JournalEvent::Alarm { alarm: 1, patient, condition, priority: Priority::Low, step: Step::Ended {} };
    state.apply_event(WardEvent::Happened(over), START);
    assert_eq!(event_texts(&state), ["Anna Berg: alarm \"app offline\" closed"]);
}

#[test]
fn out_of_limit_value_is_marked_without_an_alarm() {
    let mut state = ward();
    state.patients[0].beyond = vec![::alarms::Sign::SpO2];
    assert_eq!(shown(&state, 0), ["72", "98!", "14", "36.8"]);
    assert_eq!(shown(&state, 13), ["--"; 4]);
}
