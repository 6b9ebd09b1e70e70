//! Tests of the console's state and key handling, without a terminal.

mod alarms;
mod conversation_tests;
mod messages;
mod people;

use std::time::Duration;

use ::alarms::Condition;
use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use gateway_model::{
    arguments::{DEFAULT_ALERT_LIFETIME, DEFAULT_ANNOUNCEMENT_LIFETIME},
    bed::{Rank, Sign},
    event::{NO_BEAT, QuantityView, WardEvent, WardSnapshot, rfc3339},
    fixtures::{
        START, WORN, after, alarm_fixture, ecg, measured, named, no_reading, offer, patient, quantity,
        report, sample, snapshot_event, wearable,
    },
    journal::{Client, Heart, JournalEvent, Step},
    person::Details,
    request::{Request, operations as op},
    text::Tone,
    time,
    time::millis,
    view::{AlertKind, AlertReport, EntryView, NoVitalsReason, PatientView, PersonView, WearableView},
};
use protocol::{
    alert::Stage,
    credential::ClientKind,
    id::{AlertId, ClientId},
    reading::Reason,
    time::UnixMillis,
};

use super::{
    conversations::ConversationAction,
    fixtures::{key, keys, lists, receive_sample, sent, state, ward},
    input,
    input::KeyOutcome,
    messages::broadcast_lifetime,
    requests::{ConsoleRequest, ConsoleResponse, Lists},
    screen::{Confirmation, Draft, Menu, Screen, Span},
    state::State,
};

fn notice(state: &State) -> &str {
    state.notice.as_ref().map_or("", |notice| &notice.text)
}

fn shown(state: &State, seconds: u64) -> [String; 4] {
    let bed = state.bed(&state.patients[0], after(seconds));
    Sign::ALL.map(|sign| bed.number(sign).short().trim().to_owned())
}

/// The event log's texts, newest first.
fn event_texts(state: &State) -> Vec<String> {
    state.log.newest_first().map(|entry| entry.describe(state, |id| state.names.get(id).into()).1).collect()
}

fn order(state: &State) -> Vec<&str> {
    state.patients.iter().map(|patient| patient.id.as_str()).collect()
}

/// A ward of three named patients, of whom P003 has no patient app.
fn three_patients() -> State {
    let alone = PatientView { connected: false, has_computer: false, ..named("P003", "Cem Ak", "10") };
    let patients = vec![named("P001", "Anna Berg", "12"), named("P002", "Ben Carr", "2"), alone];
    state(snapshot_event(patients, vec![wearable("P001")]))
}

fn question(state: &State) -> (String, String) {
    let Some(Screen::Ask { question, .. }) = state.screens.last() else { panic!("{:?}", state.screens) };
    let (title, lines) = input::wording(question, state, START);
    (title, lines.join("\n"))
}

#[test]
fn readings_are_hidden_after_their_age_limit() {
    let state = ward();
    assert_eq!(shown(&state, 12), ["72", "98", "14", "36.8"]);
    assert_eq!(shown(&state, 13), ["--"; 4]);
    let bed = state.bed(&state.patients[0], after(13));
    assert_eq!((bed.rank(), bed.words(START.wall)[0].whole()), (Rank::Low, "no data for 13 s".into()));
}

#[test]
fn snapshot_round_trips_through_json() {
    let written = snapshot_event(vec![measured(patient("P001"), sample(1, START))], Vec::new());
    let patients = |event: &WardEvent| match event {
        WardEvent::Picture(picture) => picture.get().unwrap().patients.clone(),
        other => panic!("{other:?}"),
    };
    let line = serde_json::to_string(&written).unwrap();
    assert_eq!(patients(&WardEvent::of_line(&line).unwrap()), patients(&written));
    assert!(
        serde_json::from_str::<WardSnapshot>(&line).is_ok() && line.starts_with(r#"{"event":"picture","#)
    );
}

#[test]
fn pulse_replaces_heart_rate_except_in_asystole() {
    let heart = |heart: Option<Reason>, pulse: QuantityView| {
        let mut state = ward();
        let mut newer = sample(2, START);
        newer.quantities = heart.map(|reason| no_reading("heart rate", reason)).into_iter().collect();
        newer.quantities.push(pulse);
        receive_sample(&mut state, "P001", newer, START);
        let number = state.bed(&state.patients[0], START).number(Sign::Heart);
        (number.short(), number.why_not)
    };
    let pulse = || quantity("pulse rate", "70", "/min");
    assert_eq!(heart(None, pulse()), ("70*".into(), None));
    assert_eq!(heart(Some(Reason::LEAD_OFF), pulse()), ("70*".into(), None));
    assert_eq!(heart(Some(Reason::NO_BEAT), pulse()), ("-- ".into(), Some(NO_BEAT.into())));
}

#[test]
fn bed_shows_skin_or_body_temperature() {
    for name in ["skin temperature", "body temperature"] {
        let mut state = ward();
        let mut newer = sample(2, START);
        newer.quantities = vec![quantity(name, "36.83", "Cel")];
        receive_sample(&mut state, "P001", newer, START);
        let number = state.bed(&state.patients[0], START).number(Sign::Temperature);
        assert_eq!(number.short(), "36.8 ", "{name}");
    }
}

#[test]
fn beds_stay_sorted_by_room_during_alarms() {
    let mut state = three_patients();
    assert_eq!(order(&state), ["P002", "P003", "P001"], "room 2 before 10 before 12");
    let alarm = PatientView {
        needs: vec![alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT")],
        without: Some(NoVitalsReason::Lost),
        ..named("P001", "Anna Berg", "12")
    };
    let patients = vec![
        alarm,
        named("P002", "Ben Carr", "2"),
        named("P003", "Cem Ak", "10"),
        patient("P010"),
        patient("P9"),
    ];
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    assert_eq!(order(&state), ["P002", "P003", "P001", "P9", "P010"]);
    state.fit(40, 12);
    assert_eq!(state.order()[0].id, "P001", "a small screen shows the most urgent bed first");
}

#[test]
fn event_log_includes_past_events_with_names() {
    let mut state = three_patients();
    let client = Client { id: ClientId::Wearable(WORN), patient: "P001".parse().unwrap() };
    let lost =
        JournalEvent::Disconnected { client, reason: "link lost".into(), on_purpose: false, asleep: false };
    let beats = JournalEvent::Heartbeat { patient: "P002".parse().unwrap(), heart: Heart::Stopped };
    let refused =
        JournalEvent::Refused { source: "10.0.0.9:1".into(), client: None, reason: "unknown".into() };
    state.apply_event(WardEvent::Happened(refused), START);
    state.apply_event(WardEvent::Happened(lost.clone()), START);
    let entry = |n, event| EntryView { n, time: rfc3339(START.wall), happening: event };
    state.apply_response(ConsoleResponse::Past(vec![entry(2, lost), entry(1, beats)]), START);
    assert_eq!(event_texts(&state), ["Anna Berg: device W001 offline", "Ben Carr: HEARTBEAT LOST"]);
}

#[test]
fn escape_closes_one_screen_at_a_time() {
    let mut state = three_patients();
    keys(&mut state, "\nm\t");
    assert_eq!(state.screens.len(), 3, "the bed, the editor and the recipient menu");
    for left in [2, 1, 0, 0, 0] {
        assert_eq!(key(&mut state, KeyCode::Esc), KeyOutcome::Nothing);
        assert_eq!(state.screens.len(), left);
    }
    assert_eq!(notice(&state), "");
}

#[test]
fn stopping_the_gateway_needs_confirmation() {
    let mut state = three_patients();
    let control_c = KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL);
    assert_eq!(input::press(&mut state, control_c, START), KeyOutcome::Close);
    assert_eq!(keys(&mut state, "q"), KeyOutcome::Close);
    assert_eq!(keys(&mut state, "4"), KeyOutcome::Nothing);
    let (title, text) = question(&state);
    assert_eq!(title, "Stop monitoring 2 patients? y/N");
    assert!(text.contains("no patient is monitored"));
    assert_eq!(key(&mut state, KeyCode::Enter), KeyOutcome::Nothing);
    assert_eq!(notice(&state), "Monitoring continues.");
    assert_eq!(keys(&mut state, "4y"), KeyOutcome::Ask(ConsoleRequest::call(op::Stop {})));
    assert!(state.ends_gateway);
    state.apply_response(ConsoleResponse::Refused("not allowed".into()), START);
    assert!(!state.ends_gateway, "after a rejected stop, a shutdown is unexpected");
}

#[test]
fn key_that_mutes_the_outage_sound_does_not_quit() {
    let mut state = three_patients();
    state.tick(after(6));
    assert!(state.bell.rings(after(6).mono).is_some(), "the gateway is silent");
    let q = KeyEvent::new(KeyCode::Char('q'), KeyModifiers::NONE);
    assert_eq!(input::press(&mut state, q, after(7)), KeyOutcome::Nothing);
    assert!(notice(&state).contains("q once more"));
    assert_eq!(input::press(&mut state, q, after(8)), KeyOutcome::Close);
}

#[test]
fn disconnecting_all_apps_needs_confirmation() {
    let mut state = three_patients();
    assert_eq!(keys(&mut state, "3n"), KeyOutcome::Nothing);
    keys(&mut state, "3");
    assert!(question(&state).1.contains("NO emergencies"));
    assert_eq!(keys(&mut state, "y"), KeyOutcome::Ask(ConsoleRequest::call(op::DisconnectAll {})));
}

#[test]
fn search_matches_name_room_or_id_ignoring_case() {
    for typed in ["ANNA", "12", "p001", "berg 12"] {
        let mut state = three_patients();
        keys(&mut state, &format!("/{typed}\n"));
        assert_eq!(state.open_bed(), Some(("P001", Span::Hour)), "{typed}");
    }
}

#[test]
fn bed_arrow_keys_change_period_and_patient() {
    let mut state = three_patients();
    keys(&mut state, "\n");
    assert_eq!(state.open_bed(), Some(("P002", Span::Hour)));
    key(&mut state, KeyCode::Left);
    key(&mut state, KeyCode::Left);
    key(&mut state, KeyCode::Down);
    assert_eq!(state.open_bed(), Some(("P003", Span::Days)));
    key(&mut state, KeyCode::Esc);
    assert_eq!(state.chosen().unwrap().id, "P003");
}

#[test]
fn waveforms_are_requested_only_for_the_open_bed() {
    let mut state = ward();
    assert_eq!(state.viewed_wearable(), None);
    keys(&mut state, "\n");
    assert_eq!(state.viewed_wearable(), Some(WORN.to_string().as_str()));
    key(&mut state, KeyCode::Esc);
    assert_eq!(state.viewed_wearable(), None);
}

#[test]
fn pasted_text_triggers_no_shortcuts() {
    let mut state = three_patients();
    input::paste(&mut state, "2 y", START);
    assert!(state.screens.is_empty());
    keys(&mut state, "2");
    input::paste(&mut state, "Fire\ny\n", START);
    assert!(matches!(state.screens.last(), Some(Screen::Write { field, .. }) if field.text() == "Fire y"));
}

#[test]
fn unbracketed_paste_cannot_confirm_a_dialog() {
    let mut state = three_patients();
    let is_pasted = |state: &State, ms| {
        input::is_pasted(
            state,
            KeyCode::Char('a').into(),
            Some(START.mono),
            START.mono + Duration::from_millis(ms),
        )
    };
    keys(&mut state, "eFire");
    assert!(!is_pasted(&state, 0), "the editor accepts fast input");
    keys(&mut state, "\n");
    assert!(is_pasted(&state, 1) && !is_pasted(&state, 50));
    state.screens.clear();
    assert!(is_pasted(&state, 1), "pasted text must not accept an alarm");
}

#[test]
fn gateway_errors_are_shown_with_local_times() {
    let mut state = ward();
    let message = format!("P001 is paired since {}.", rfc3339(START.wall));
    state.apply_response(ConsoleResponse::Refused(message), START);
    assert_eq!(notice(&state), format!("P001 is paired since {}.", time::clock(START.wall)));
    assert_eq!(state.notice.as_ref().unwrap().tone, Tone::Warning);
    let lists = Lists { refusals: Some(Vec::new()), ..lists(Vec::new(), START) };
    state.reload_error = Some("disk".into());
    state.apply_response(ConsoleResponse::Listed(lists), START);
    assert_eq!(state.reload_error, None);
}

#[test]
fn lost_or_unresponsive_gateway_sounds_an_alarm() {
    let mut attached = state(snapshot_event(vec![patient("P001")], Vec::new()));
    assert_eq!(attached.silence(after(5).mono), None);
    assert_eq!(attached.silence(after(6).mono), Some(Duration::from_secs(6)));
    let rings = |state: &mut State, second| {
        state.tick(after(second));
        state.bell.rings(after(second).mono).is_some()
    };
    assert!(!rings(&mut attached, 5));
    assert!(rings(&mut attached, 6), "an unresponsive gateway must trigger the sound");
    assert!(!rings(&mut attached, 7));
    attached.apply_event(WardEvent::Happened(JournalEvent::Stopping { by: None }), after(8));
    assert!(attached.gone.is_some() && rings(&mut attached, 8), "at once");
}

#[test]
fn superseded_gateway_sounds_an_alarm() {
    let mut state = state(snapshot_event(vec![patient("P001")], Vec::new()));
    state.tick(after(1));
    assert!(state.bell.rings(after(1).mono).is_none());
    state.status.as_mut().unwrap().replaced_since = Some("2026-12-21T12:10:00.000Z".into());
    state.tick(after(2));
    assert!(state.bell.rings(after(2).mono).is_some());
}

#[test]
fn typing_does_not_mute_the_outage_sound() {
    let mut state = three_patients();
    keys(&mut state, "m");
    state.tick(after(6));
    assert!(state.bell.rings(after(6).mono).is_some(), "the gateway is silent");
    input::press(&mut state, KeyEvent::new(KeyCode::Char('F'), KeyModifiers::NONE), after(7));
    assert!(state.bell.rings(after(16).mono).is_some());
}

#[test]
fn stray_keys_do_not_close_the_connection_lost_page() {
    let mut state = three_patients();
    keys(&mut state, "eFire on fl");
    state.apply_response(ConsoleResponse::Gone, START);
    let mut press =
        |code, seconds| input::press(&mut state, KeyEvent::new(code, KeyModifiers::NONE), after(seconds));
    assert_eq!(press(KeyCode::Char('o'), 5), KeyOutcome::Nothing);
    assert_eq!(press(KeyCode::Enter, 0), KeyOutcome::Nothing, "the page has only just appeared");
    for code in [KeyCode::Char('q'), KeyCode::Esc, KeyCode::Enter] {
        assert_eq!(press(code, 1), KeyOutcome::Close);
    }
}

#[test]
fn repeated_control_c_opens_no_dialogs() {
    let mut state = three_patients();
    keys(&mut state, "mFire");
    for _ in 0..5 {
        input::press(&mut state, KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL), START);
    }
    keys(&mut state, "n");
    assert!(matches!(state.screens.as_slice(), [Screen::Write { .. }]), "{:?}", state.screens);
}

#[test]
fn late_waveform_is_not_drawn_for_the_next_patient() {
    let other = WearableView { id: "other".into(), ..wearable("P002") };
    let patients = vec![named("P001", "Anna Berg", "1"), named("P002", "Ben Carr", "2")];
    let mut state = state(snapshot_event(patients, vec![wearable("P001"), other]));
    keys(&mut state, "\n");
    state.apply_waveform(ecg(&WORN.to_string()), START);
    assert!(!state.waves.ecg.samples.is_empty());
    key(&mut state, KeyCode::Down);
    state.apply_waveform(ecg(&WORN.to_string()), START);
    assert!(state.waves.ecg.samples.is_empty(), "the samples belong to the previous patient");
    state.apply_waveform(ecg("other"), START);
    assert!(!state.waves.ecg.samples.is_empty());
}

#[test]
fn declining_to_discard_keeps_the_draft() {
    let mut state = three_patients();
    keys(&mut state, "mFire");
    key(&mut state, KeyCode::Esc);
    assert!(matches!(state.screens.last(), Some(Screen::Ask { question: Confirmation::Forget, .. })));
    keys(&mut state, "n");
    assert!(matches!(state.screens.last(), Some(Screen::Write { field, .. }) if field.text() == "Fire"));
}

#[test]
fn responses_open_no_screen_while_typing() {
    let mut state = three_patients();
    keys(&mut state, "mI");
    let answers = [
        ConsoleResponse::Sent(Box::new(report(2, &["P002"]))),
        ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true },
        ConsoleResponse::Admitted(PersonView { id: "P004".into(), ..PersonView::default() }),
    ];
    for answer in answers {
        state.apply_response(answer, START);
        assert!(matches!(state.screens.as_slice(), [Screen::Write { .. }]), "{:?}", state.screens);
        assert!(!notice(&state).is_empty());
    }
    keys(&mut state, "cy roads");
    assert!(matches!(state.screens.last(), Some(Screen::Write { field, .. }) if field.text() == "Icy roads"));
}

#[test]
fn rejected_draft_reopens_when_the_user_is_free() {
    let mut state = three_patients();
    let KeyOutcome::Ask(fire) = keys(&mut state, "eFire\ny") else { panic!("{:?}", state.screens) };
    keys(&mut state, "mTea");
    state.answered(&fire, ConsoleResponse::Refused("no".into()), START);
    assert!(matches!(state.screens.last(), Some(Screen::Write { field, .. }) if field.text() == "Tea"));
    key(&mut state, KeyCode::Esc);
    keys(&mut state, "y");
    state.tick(START);
    assert!(matches!(state.screens.last(), Some(Screen::Write { field, .. }) if field.text() == "Fire"));
}

#[test]
fn event_log_merges_past_and_live_events_without_duplicates() {
    let mut state = three_patients();
    let beat = |heart| JournalEvent::Heartbeat { patient: "P001".parse().unwrap(), heart };
    let past = |n, minutes: u64, heart| EntryView {
        n,
        time: rfc3339(UnixMillis(START.wall.0 - minutes * 60_000)),
        happening: beat(heart),
    };
    state.apply_event(WardEvent::Happened(beat(Heart::Stopped)), after(1));
    let stops = [past(5, 0, Heart::Stopped), past(4, 10, Heart::Beats), past(3, 12, Heart::Stopped)];
    let earlier = [past(2, 100, Heart::Beats), past(1, 102, Heart::Stopped)];
    state.apply_response(ConsoleResponse::Past(stops.into_iter().chain(earlier).collect()), after(1));
    let (gone, beats) = ("Anna Berg: HEARTBEAT LOST", "Anna Berg: heartbeat returned");
    assert_eq!(event_texts(&state), [gone, beats, gone, beats, gone]);
}

#[test]
fn receipts_do_not_evict_asystole_from_the_event_log() {
    let mut state = three_patients();
    let heart = Heart::Stopped;
    state.apply_event(
        WardEvent::Happened(JournalEvent::Heartbeat { patient: "P001".parse().unwrap(), heart }),
        START,
    );
    for n in 0..600 {
        let (alert, patient) = (AlertId::from_bytes([1; 16]), format!("P{n:03}").parse().unwrap());
        let stage = if n % 2 == 0 { Stage::Decrypted } else { Stage::Acknowledged };
        let receipt = JournalEvent::Receipt { alert, patient, stage, after_ms: 3 };
        state.apply_event(WardEvent::Happened(receipt), after(1));
    }
    assert_eq!(event_texts(&state).last().unwrap(), "Anna Berg: HEARTBEAT LOST");
}

#[test]
fn admission_does_not_shift_the_picker_selection() {
    let mut state = three_patients();
    keys(&mut state, "/");
    let first = [named("P000", "Ada", "1")];
    let patients = first.into_iter().chain(state.patients.clone()).collect();
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    key(&mut state, KeyCode::Enter);
    assert_eq!(state.open_bed(), Some(("P002", Span::Hour)));
}

#[test]
fn alarms_and_admissions_do_not_change_the_selected_bed() {
    let mut state = three_patients();
    assert_eq!(state.chosen().unwrap().id, "P002");
    state.fit(50, 12);
    let mut patients = state.patients.clone();
    patients[2].needs = vec![alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT")];
    patients.push(named("P000", "Ada", "1"));
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    assert_eq!(state.chosen().unwrap().id, "P002");
}

#[test]
fn discharged_patients_bed_ignores_action_keys() {
    let mut state = three_patients();
    keys(&mut state, "\n");
    let patients: Vec<PatientView> = state.patients.iter().filter(|bed| bed.id != "P002").cloned().collect();
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    assert_eq!(notice(&state), "Ben Carr (P002) has left the ward.");
    for letter in ["m", "d", "i", "t"] {
        keys(&mut state, letter);
        assert_eq!(state.screens.len(), 1, "{letter}");
    }
    key(&mut state, KeyCode::Esc);
    assert_eq!(state.chosen().unwrap().id, "P003", "the neighbour");
}

#[test]
fn erasure_removes_the_cached_patient_name() {
    let mut state = three_patients();
    let patients: Vec<PatientView> = state.patients.iter().filter(|bed| bed.id != "P002").cloned().collect();
    state.apply_event(snapshot_event(patients, Vec::new()), START);
    assert_eq!(state.names.get("P002"), "Ben Carr (P002)");
    let erased = JournalEvent::PatientErased {
        patient: "P002".parse().unwrap(),
        by: gateway_model::actor::Actor::program("a test"),
    };
    state.apply_event(erased.into(), START);
    assert_eq!(state.names.get("P002"), "P002");
}

/// The ward from `three_patients`, with an asystole alarm in room 12.
fn alarmed() -> State {
    let mut state = three_patients();
    let mut patients = state.patients.clone();
    patients[2].needs = vec![alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT")];
    state.apply_event(snapshot_event(patients, vec![wearable("P001")]), START);
    state
}

#[test]
fn tab_opens_the_next_bed_that_needs_attention() {
    let mut state = alarmed();
    keys(&mut state, "\n\t");
    assert_eq!(state.open_bed(), Some(("P001", Span::Hour)));
    let mut calm = three_patients();
    keys(&mut calm, "\n\t");
    assert_eq!((calm.open_bed().unwrap().0, notice(&calm)), ("P002", "No patient needs attention."));
}

#[test]
fn discarding_input_needs_confirmation() {
    let mut state = three_patients();
    let is_there = |state: &State| matches!(state.screens.last(), Some(Screen::Write { field, .. }) if field.text() == "Fire");
    keys(&mut state, "eFire\n");
    for code in [KeyCode::Down, KeyCode::PageDown, KeyCode::Up] {
        key(&mut state, code);
        assert!(question(&state).0.starts_with("Send"), "scrolling must not close the dialog");
    }
    key(&mut state, KeyCode::Esc);
    assert!(is_there(&state), "{:?}", state.screens);
    key(&mut state, KeyCode::Esc);
    assert_eq!(question(&state).0, "Discard what you typed? y/N");
    key(&mut state, KeyCode::Enter);
    assert!(is_there(&state), "{:?}", state.screens);
    key(&mut state, KeyCode::Esc);
    key(&mut state, KeyCode::Esc);
    assert!(state.screens.is_empty());
    keys(&mut state, "npDora");
    key(&mut state, KeyCode::Esc);
    assert_eq!(question(&state).0, "Discard what you typed? y/N", "a form, too");
}
