//! Rendering tests for alarms.

use gateway_model::event::QuantityView;
use protocol::vitals::KnownQuantity;

use super::*;
use crate::view::ward;

/// Twelve beds with three alarms (asystole, high heart rate and SpO2 sensor off), all assigned to Ben.
fn ward_with_alarms() -> State {
    use ::alarms::{EscalationStage, Sign};
    let mut beds = beds(12);
    let asked = Some(EscalationStage::Asked { who: "Ben".into() });
    let found = [
        (2, Condition::NoHeartbeat, "NO HEARTBEAT"),
        (6, Condition::TooHigh(Sign::HeartRate), "HR 132 > 120"),
        (8, Condition::FingerOff, "SpO2 sensor off"),
    ];
    for bed in &mut beds.patients {
        bed.needs.clear();
    }
    for (at, condition, text) in found {
        beds.patients[at].needs = vec![AlarmView { call: asked.clone(), ..alarm_fixture(condition, text) }];
    }
    let mut list = gateway_model::fixtures::calls(&beds.patients);
    list.staff = [
        ("Ann".into(), gateway_model::actor::Role::Nurse),
        ("Ben".into(), gateway_model::actor::Role::Doctor),
    ]
    .into();
    list.on_duty = vec!["Ben".into()];
    beds.apply_event(WardEvent::Alarms(list), START);
    beds.track_banner(protocol::time::Monotonic(0));
    beds
}

#[test]
fn disconnected_console_keeps_alarms_with_room_and_telephone() {
    let mut ward = ward_with_alarms();
    let person = serde_json::json!({"id": ward.patients[2].id, "phone": "5550103", "admitted": "", "has_computer": false, "wearables": []});
    ward.people = vec![serde_json::from_value(person).unwrap()];
    ward.mark_disconnected(START);
    for size in [(40, 12), (80, 24)] {
        let parts = [
            "Lost the connection",
            "Last known alarms (3",
            "room 3, Name 3: NO HEARTBEAT",
            "5550103",
            "HR 132",
        ];
        assert_shows(&drawn(&mut ward, size, START), &parts);
    }
}

#[test]
fn three_alarms_are_legible_at_any_size() {
    let mut ward = ward_with_alarms();
    let beds = ["!!! Name 3", "!!  Name 7", "NO HEARTBEAT", "HR 132 > 120", "!   Name 9", "SpO2 sensor off"];
    for size in [(60, 16), (80, 24), (120, 40)] {
        let screen = drawn(&mut ward, size, START);
        assert_shows(
            &screen,
            &[" !!! room 3, Name 3: NO HEARTBEAT", ", asking Ben", "2 ALARMS", "1 low priority"],
        );
        assert_shows(&screen, &["a accept  r escalate  s silence", "On duty: Ben"]);
        let beds = if size.1 > 16 { &beds[..] } else { &beds[..4] };
        assert_shows(&screen, beds);
    }
    assert_shows(&drawn(&mut ward, (80, 24), START), &["NO HEARTBEAT for 7 min, asking Ben, and 1 more"]);
    assert_shows(&drawn(&mut ward, (40, 12), START), &["!!! room 3, Name 3: NO HEARTBEAT"]);
    keys(&mut ward, "a");
    let asked = ["Who is accepting: room 3, Name 3, NO HEARTBEAT?", "1   Ben", "doctor, on duty", "2   Ann"];
    assert_shows(&drawn(&mut ward, (80, 24), START), &asked);
    keys(&mut ward, "24071");
    let screen = drawn(&mut ward, (80, 24), START);
    assert!(screen.contains("PIN of Ann") && screen.contains("****") && !screen.contains("4071"), "{screen}");
}

#[test]
fn accepted_alarm_shows_its_owner_without_highlight() {
    let mut ward = ward_with_alarms();
    let grounds = |ward: &mut State| {
        let buffer = buffer(ward, (120, 40), Palette::Colours, START);
        [Color::Red, Color::Yellow].map(|colour| buffer.content().iter().any(|cell| cell.bg == colour))
    };
    assert_eq!(grounds(&mut ward), [true, true]);
    let mut list = ward.calls.list.clone();
    for alarm in &mut list.alarms {
        alarm.owner = Some("Ann".into());
        alarm.call = Some(::alarms::EscalationStage::Taken { by: "Ann".into() });
    }
    let silent = gateway_model::view::AlarmList { silent_ms: Some(114_000), ..list };
    ward.apply_event(WardEvent::Alarms(silent), START);
    assert_eq!(grounds(&mut ward), [false, false]);
    let expected = ["Accepted by Ann: room 3, Name 3: NO HEARTBEAT for 7 min", "silent 1:54"];
    assert_shows(&drawn(&mut ward, (80, 24), START), &expected);
    assert_shows(&drawn(&mut ward, (80, 24), START), &["!!! Name 3", "NO HEARTBEAT 7 min (accepted by Ann)"]);
    assert_shows(&drawn(&mut ward, (80, 24), START), &["1 ALARM"]);
}

#[test]
fn bed_screen_shows_a_more_urgent_alarm_elsewhere() {
    let mut ward = ward_with_alarms();
    keys(&mut ward, "/name 7\n");
    let screen = drawn(&mut ward, (80, 24), START);
    let line = screen.lines().nth(1).unwrap();
    assert_shows(line, &["!! room 7, Name 7: HR 132 > 120", "!!! room 3 (Tab)"]);

    ward.calls.list.alarms[1].priority = Priority::High;
    assert_shows(&drawn(&mut ward, (80, 24), START), &["!!! room 7, Name 7", "!!! room 3 (Tab)"]);
}

#[test]
fn w_shows_alarm_statistics() {
    let mut ward = ward();
    assert_eq!(keys(&mut ward, "w"), KeyOutcome::Ask(ConsoleRequest::call(op::Shifts {})));
    let calls = CallsView { alarms: 12, urgent: 3, unanswered: 1, taken_after_ms: Some(34_000) };
    let shifts = ShiftsView {
        total: calls,
        shifts: vec![ShiftView { since: rfc3339(START.wall), calls }],
        beds: vec![BedCallsView {
            patient: "P001".into(),
            name: Some("Anna Berg".into()),
            calls,
            shifts: vec![12],
        }],
        conditions: vec![ConditionCallsView { condition: Condition::NoPulse, alarms: 7 }],
    };
    ward.apply_response(ConsoleResponse::Shifts(shifts), START);
    let screen = drawn(&mut ward, (80, 24), START);
    assert_shows(&screen, &["SHIFT", "12.0", "TAKEN AFTER", "34 s", "Anna Berg", "no pulse found"]);
    keys(&mut ward, "\u{1b}");
    assert!(!drawn(&mut ward, (80, 24), START).contains("SHIFT"));
}

#[test]
fn hidden_alarm_count_keeps_its_priority_mark() {
    use ::alarms::Sign;
    let grave =
        |sign, text| AlarmView { priority: Priority::High, ..alarm_fixture(Condition::TooLow(sign), text) };
    let mut ward = beds(2);
    ward.patients[0].name = Some("Maximiliana Theodora".into());
    ward.patients[0].needs = vec![
        grave(Sign::HeartRate, "HR 35 < 50"),
        grave(Sign::SpO2, "SpO2 80 < 90"),
        grave(Sign::Respiration, "RESP 6 < 10"),
    ];
    assert_shows(&drawn(&mut ward, (80, 24), START), &["HR low; SpO2 low; RESP low"]);
    ward.patients[0].needs.insert(0, alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT"));
    assert_shows(&drawn(&mut ward, (80, 24), START), &["NO HEARTBEAT; HR low; SpO2 low;+1!!!"]);
    let coloured = buffer(&mut ward, (80, 24), Palette::Colours, START);
    let is_oxygen = |cells: &&[ratatui::buffer::Cell]| cells.iter().map(|cell| cell.symbol()).eq(["9", "8"]);
    assert_eq!(coloured.content().windows(2).find(is_oxygen).unwrap()[0].fg, Color::Red);
}

#[test]
fn accepted_help_call_shows_timeout_and_hand_back_key() {
    let (state, owner) = (::alarms::State::Ack, Some("Ann".into()));
    let help = AlarmView {
        state,
        owner,
        priority: Priority::High,
        ..alarm_fixture(Condition::Help, "CALLS FOR HELP")
    };
    let mut ward = crate::fixtures::state(snapshot_event(
        vec![PatientView { needs: vec![help], ..patient("P001") }],
        Vec::new(),
    ));
    assert_shows(&drawn(&mut ward, (80, 24), START), &["ends 15 min after accepting", "b hand back"]);
    keys(&mut ward, "\n");
    assert_shows(&drawn(&mut ward, (80, 24), START), &["(accepted by Ann), ends 15 min after accepting"]);
}

#[test]
fn low_alarm_never_displaces_an_accepted_high_one() {
    let mut ward = ward_with_alarms();
    ward.calls.list.alarms[0].owner = Some("Ann".into());
    assert_shows(&drawn(&mut ward, (80, 24), START), &["2 ALARMS", "Name 7: HR 132", "1 more"]);
    ward.calls.list.alarms.remove(1);
    for typed in ["", "/name 9\n"] {
        keys(&mut ward, typed);
        assert_shows(&drawn(&mut ward, (80, 24), START), &["1 ALARM", "Name 3: NO HEARTBEAT"]);
    }
}

#[test]
fn discharged_patients_alarm_can_be_accepted() {
    let mut alarm = alarm_fixture(
        Condition::NoHeartbeat,
        "NO HEARTBEAT, discharged by the night nurse: check the patient",
    );
    (alarm.patient, alarm.name) = (Some("P009".into()), Some("Patient Z".into()));
    (alarm.state, alarm.since) = (::alarms::State::Latched, rfc3339(START.wall));
    alarm.course.latch = Some(::alarms::Latch::Discharge);
    let mut ward = state(snapshot_event(Vec::new(), Vec::new()));
    ward.calls.list.alarms = vec![alarm];
    ward.track_banner(protocol::time::Monotonic(0));
    let banner = format!("Patient Z: at {} NO HEARTBEAT, discharged", time::clock(START.wall));
    assert_shows(&drawn(&mut ward, (80, 24), START), &[&banner]);
    assert_eq!(
        keys(&mut ward, "a"),
        KeyOutcome::Ask(ConsoleRequest::call(op::TakeAlarm { alarm: 1, name: None }))
    );
}

#[test]
fn reduced_monitoring_and_spot_readings_are_shown_on_the_bed() {
    use serde_json::json;
    let spot = |sign, value| json!({ "sign": sign, "value": value, "time": "", "age_ms": 300_000, "beyond": true, "simulated": false });
    let monitoring = json!({
        "spot": [spot("systolic", 60), spot("diastolic", 30)],
        "own_limits": [{ "sign": "sp_o2", "range": "58..", "risk": "hides_danger" }, { "sign": "heart_rate", "range": "45..130" }],
        "not_monitored": ["respiration"],
    });
    let mut bed = measured(named("P001", "Patient A", "1"), sample(1, START));
    bed.monitoring = serde_json::from_value(monitoring).unwrap();
    let mut typed_only = state(snapshot_event(vec![bed.clone()], Vec::new()));
    assert_shows(&drawn(&mut typed_only, (80, 24), START), &["36.8   60/30!"]);
    bed.readings[2].quantity = QuantityView::new(&KnownQuantity::SYSTOLIC.measured(60, 0));
    bed.readings[2].current = false;
    let mut ward = state(snapshot_event(vec![bed], Vec::new()));
    assert_shows(&drawn(&mut ward, (40, 12), START), &["#Patient A"]);
    assert_shows(&drawn(&mut ward, (80, 24), START), &["SpO2 RISKY limits 58..", "36.8   60/30!"]);
    keys(&mut ward, "\n");
    let notes =
        ["SpO2 RISKY limits 58..", "RESP NOT MONITORED", "BP 60/30! (6 min ago)", "HR limits 45..130"];
    assert_shows(&drawn(&mut ward, (80, 24), after(60)), &notes);
}

#[test]
fn an_extreme_value_is_marked_as_beyond_its_limit() {
    let mut bed = measured(patient("P001"), sample(1, START));
    bed.readings[0].quantity = QuantityView::new(&KnownQuantity::HEART_RATE.measured(28, 0));
    bed.beyond = vec![::alarms::Sign::HeartRate];
    assert_shows(&drawn(&mut state(snapshot_event(vec![bed], Vec::new())), (80, 24), START), &["28!"]);
}

#[test]
fn a_count_of_hidden_alarms_does_not_read_as_a_score() {
    let score = AlarmView {
        value: Some(9.0),
        priority: Priority::High,
        ..alarm_fixture(Condition::Score, "NEWS2 9: critical care NOW")
    };
    let words = [score, alarm_fixture(Condition::NoPulse, "no pulse found")]
        .map(|alarm| gateway_model::bed::BedLabel::of(&alarm, std::time::Duration::ZERO));
    assert_eq!(ward::fitting(&words, 20), "NEWS2 9; 1 more!!");
}

#[test]
fn fibrillation_replaces_the_heart_rate_until_it_is_stale() {
    let mut ward = state(snapshot_event(vec![gateway_model::fixtures::fibrillating()], Vec::new()));
    for typed in ["", "\n"] {
        keys(&mut ward, typed);
        assert_shows(&drawn(&mut ward, (80, 24), START), &["  VF ", "rhythm: ventricular fibrillation"]);
        let later = drawn(&mut ward, (80, 24), after(13));
        assert!(!later.contains("VF") && !later.contains("fibrillation"), "{later}");
    }
}

#[test]
fn bed_explains_missing_rhythm_analysis() {
    for (quantity, text) in [
        (KnownQuantity::HEART_RATE.measured(72, 0), "no rhythm analysis"),
        (KnownQuantity::RHYTHM.reading(Err(Reason::NO_SIGNAL)), "ECG OFF"),
        (KnownQuantity::RHYTHM.reading(Err(Reason::MOTION)), "cannot analyse ECG"),
    ] {
        let mut ward =
            state(snapshot_event(vec![gateway_model::fixtures::analysed(&[quantity])], Vec::new()));
        assert_shows(&drawn(&mut ward, (80, 24), START), &[text]);
    }
}

#[test]
fn rhythm_finding_precedes_the_beds_notes() {
    let mut bed = gateway_model::fixtures::analysed(&[KnownQuantity::RHYTHM.reading(Err(Reason::MOTION))]);
    bed.monitoring.not_monitored = vec![::alarms::Sign::SpO2];
    let mut ward = state(snapshot_event(vec![bed], Vec::new()));
    assert_shows(&drawn(&mut ward, (160, 24), START), &["cannot analyse ECG; SpO2 NOT MONITORED"]);
}

#[test]
fn banner_drops_the_asystole_term_during_fibrillation() {
    let mut ward = ward_with_alarms();
    assert_shows(&drawn(&mut ward, (120, 40), START), &["NO HEARTBEAT for 7 min (asystole)"]);
    let alarms = &mut ward.calls.list.alarms;
    alarms.push(AlarmView {
        alarm: 99,
        condition: "ventricular_fibrillation".parse().unwrap(),
        ..alarms[0].clone()
    });
    assert!(!drawn(&mut ward, (120, 40), START).contains("asystole"));
}

#[test]
fn banner_counts_the_unanswered_alarms_behind_the_first() {
    let mut ward = ward_with_alarms();
    ward.calls.list.alarms[1].call = Some(::alarms::EscalationStage::Unanswered {});
    assert_shows(&drawn(&mut ward, (80, 24), START), &["Name 3: NO HEARTBEAT", "; +1 UNANSWERED"]);
    assert_shows(&drawn(&mut ward, (120, 40), START), &["and 1 more: 1 UNANSWERED"]);
}

#[test]
fn standby_is_shown_before_a_long_alarm_text() {
    let mut ward = ward_with_alarms();
    ward.patients[2].standby_until = Some("2030-01-01T12:00:00.000Z".into());
    ward.patients[2].needs[0].text += " for 20 s, put on standby by Ann";
    ward.patients[2].needs[0].course.latch = Some(::alarms::Latch::Standby);
    assert_shows(&drawn(&mut ward, (80, 24), START), &["STANDBY NO HEARTBEAT"]);
}

#[test]
fn abbreviated_alarms_keep_their_owner() {
    let alarm = |condition: &str, text| AlarmView {
        priority: Priority::High,
        ..alarm_fixture(condition.parse().unwrap(), text)
    };
    let vf = alarm("ventricular_fibrillation", "VENTRICULAR FIBRILLATION");
    let vf = AlarmView { owner: Some("Night Nurse A".into()), state: ::alarms::State::Ack, ..vf };
    let words = [vf, alarm("ventricular_tachycardia", "ventricular tachycardia 180 /min")]
        .map(|alarm| gateway_model::bed::BedLabel::of(&alarm, std::time::Duration::ZERO));
    assert_eq!(ward::fitting(&words, 26), "VF (Night Nurse A); VT");
    assert_eq!(ward::fitting(&words, 20), "VF (Night …); VT");
    assert_eq!(ward::fitting(&words, 10), "VF; VT", "an owner never hides an alarm");
}

#[test]
fn unaccepted_arrest_never_shares_another_alarms_owner() {
    let spo2 = alarm_fixture(Condition::TooLow(::alarms::Sign::SpO2), "SpO2 80 < 90");
    let spo2 = AlarmView { owner: Some("Ann".into()), state: ::alarms::State::Ack, ..spo2 };
    let needs = vec![alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT"), spo2];
    let bed = PatientView { needs, ..patient("P001") };
    let words = gateway_model::bed::Bed::new(&bed, std::time::Duration::ZERO).words(START.wall);
    let full: Vec<String> = gateway_model::bed::BedLabel::in_line(&words).collect();
    assert_eq!(full, ["NO HEARTBEAT for 7 min (not accepted)", "SpO2 80 < 90 (accepted by Ann)"]);
    for line in (10..120).map(|width| ward::fitting(&words, width)) {
        assert!(!line.contains("Ann"), "{line}");
    }
    assert_eq!(ward::fitting(&words, 32), "NO HEARTBEAT 7 min; SpO2 80 < 90");
}

#[test]
fn abbreviated_single_reading_keeps_its_value_and_does_not_look_live() {
    let mut spo2 = alarm_fixture(Condition::TooLow(::alarms::Sign::SpO2), "SpO2 79 < 90, single reading");
    (spo2.value, spo2.course.latch) = (Some(79.0), Some(::alarms::Latch::SingleReading));
    let words = [spo2, alarm_fixture(Condition::Help, "CALLS FOR HELP")]
        .map(|alarm| AlarmView { priority: Priority::High, ..alarm })
        .map(|alarm| gateway_model::bed::BedLabel::of(&alarm, std::time::Duration::ZERO));
    assert_eq!(ward::fitting(&words, 20), "SpO2 79@; HELP");
}

#[test]
fn discharged_patients_alarm_is_listed_beside_a_more_urgent_one() {
    let mut ward = ward_with_alarms();
    let mut list = ward.calls.list.clone();
    list.alarms.push(AlarmView {
        alarm: 99,
        patient: Some("P099".into()),
        name: Some("Name 99".into()),
        room: Some("99".into()),
        priority: Priority::High,
        ..alarm_fixture(Condition::TooLow(::alarms::Sign::SpO2), "SpO2 82 < 90, discharged")
    });
    ward.apply_event(WardEvent::Alarms(list), START);
    for size in [(40, 12), (59, 24), (80, 15), (80, 24), (120, 40)] {
        let parts = ["!!! room 3, Name 3: NO HEARTBEAT", "!!! room 99, Name 99: SpO2 82 < 90"];
        assert_shows(&drawn(&mut ward, size, START), &parts);
    }
    let last = ward.calls.list.alarms.last().unwrap().clone();
    ward.calls.list.alarms.extend((100..104).map(|alarm| AlarmView { alarm, ..last.clone() }));
    assert_shows(&drawn(&mut ward, (80, 24), START), &["all 5: gateway alarms"]);
    assert_shows(&drawn(&mut ward, (40, 6), START), &["!!! Name 3", "room 99", "all 5: gateway alarms"]);
}

#[test]
fn narrow_row_keeps_the_name_of_a_monitors_alarm() {
    let mut alarm = alarm_fixture(Condition::DeviceAlarm, "MONITOR ALARM: Asystole (ECG)");
    alarm.course.figures = Some("Asystole (ECG)".into());
    let words = [gateway_model::bed::BedLabel::of(&alarm, std::time::Duration::ZERO)];
    assert_eq!([25, 9].map(|width| ward::fitting(&words, width)), ["Asystole (ECG)", "Asystole…"]);
}

#[test]
fn narrow_row_abbreviates_an_observation_before_cutting_it() {
    let mut fast = alarm_fixture(Condition::Observed(::alarms::Sign::HeartRate), "observed HR 190 > 130");
    fast.value = Some(190.0);
    let line = |second, width| {
        let words =
            [(fast.clone(), Priority::High), (alarm_fixture(Condition::Help, "CALLS FOR HELP"), second)]
                .map(|(alarm, priority)| AlarmView { priority, ..alarm })
                .map(|alarm| gateway_model::bed::BedLabel::of(&alarm, std::time::Duration::ZERO));
        ward::fitting(&words, width)
    };
    for width in 10..24 {
        assert_eq!(line(Priority::Low, width), "HR 190@;+1");
    }
    assert_eq!(line(Priority::High, 10), "HR 190@;+1");
    assert_eq!(line(Priority::Low, 9), "HR …;+1");
}

#[test]
fn abbreviated_observation_keeps_its_worst_value() {
    let mut alarm = alarm_fixture(
        Condition::Observed(::alarms::Sign::HeartRate),
        "observed HR 125: outside limits, worst value 190",
    );
    (alarm.value, alarm.worst) = (Some(125.0), Some(190.0));
    let words = [gateway_model::bed::BedLabel::of(&alarm, std::time::Duration::ZERO)];
    assert_eq!([26, 12].map(|width| ward::fitting(&words, width)), ["HR 190@ then 125", "HR 190@ the…"]);
}

#[test]
fn shortened_banner_says_that_its_own_alarm_is_unanswered() {
    for (count, end) in [(2, ", UNANSWERED; +1"), (1, ", UNANSWERED")] {
        let mut ward = ward_with_alarms();
        ward.calls.list.alarms.truncate(count);
        for alarm in &mut ward.calls.list.alarms {
            alarm.call = Some(::alarms::EscalationStage::Unanswered {});
            alarm.text = "NO HEARTBEAT for 20 s, put on standby by Nurse A: check the patient".into();
        }
        for width in 50..=80 {
            let screen = drawn(&mut ward, (width, 24), START);
            let banner = screen.lines().nth(1).unwrap().trim_end();
            assert!(banner.contains("NO HEARTBEAT") && banner.ends_with(end), "{banner}");
        }
    }
}

#[test]
fn banner_never_cuts_the_count_of_other_alarms() {
    let mut ward = ward_with_alarms();
    ward.calls.list.alarms[1].call = Some(::alarms::EscalationStage::Unanswered {});
    ward.calls.list.alarms[0].text =
        "NO HEARTBEAT for 20 s, put on standby by Nurse A: check the patient".into();
    for (size, end) in [((80, 24), "…; +1 UNANSWERED"), ((60, 16), "…; +1"), ((40, 12), "…")] {
        let screen = drawn(&mut ward, size, START);
        let banner = screen.lines().nth(1).unwrap();
        assert!(banner.contains("NO HEARTBEAT") && banner.ends_with(end), "{banner}");
    }
}
