//! What is due, by how alarms stand.

use protocol::time::UnixMillis;
use serde_json::{Value, json};

use super::*;

fn ann(has_buttons: bool) -> Reader {
    let kind = if has_buttons { ChannelKind::Telegram } else { ChannelKind::Mail };
    Reader { name: "Ann".into(), names: false, kind, now: UnixMillis(0) }
}

fn call(number: u64, priority: &str, with: &Value) -> Calling {
    let alarm = json!({
        "alarm": number, "patient": "P001", "name": "Jörg Müßig", "room": "12", "condition": "help", "priority": priority, "state": "on",
        "since": "", "for_ms": 0, "owner": with["by"], "call": with, "text": "CALLS FOR HELP",
    });
    Calling {
        alarm: serde_json::from_value(alarm).unwrap(),
        began: UnixMillis(u64::MAX),
        asked_since: UnixMillis(1),
        passed: [].into(),
        on_duty: vec!["Bob".into()],
        simulated: false,
    }
}

fn with(how: &str) -> Value {
    json!({"with": how, "who": "Ann", "by": (how == "taken").then_some("Bob")})
}

/// All that is due, each confirmed.
fn sent(told: &mut Told, calls: &[Calling], reader: &Reader, is_quiet: bool) -> Vec<Note> {
    told.look(calls, reader);
    told.excuse(Excuse::Quiet, calls, reader, is_quiet);
    let next = || {
        let due = told.next(calls, reader, is_quiet)?;
        let note = due.note.clone();
        told.confirm(due, 1);
        Some(note)
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn after_a_thousand_alarms_in_vain_a_chat_gets_the_one_that_stands_and_a_count() {
    let (mut told, ann) = (Told::default(), ann(true));
    for number in 1..=1_001 {
        let calls = [call(number, "high", &with("asked"))];
        told.look(&calls, &ann);
        assert_eq!(told.excuse(Excuse::Down, &calls, &ann, false), [number]);
        assert!(told.excuse(Excuse::Down, &calls, &ann, false).is_empty(), "the history hears it once");
    }
    let kept = json_of(&told);
    assert!(kept.len() < 300 && !kept.contains("J.M."), "{kept}");
    let mut told: Told = serde_json::from_str(&kept).unwrap();
    let calls = [call(1_001, "high", &with("asked"))];
    let [alarm, missed] = &sent(&mut told, &calls, &ann, false)[..] else { panic!() };
    assert_eq!(alarm.title, "!!! room 12, J.M.: CALLS FOR HELP");
    assert!(missed.title.contains("1000 alarms"), "{missed:?}");
    assert!(sent(&mut told, &calls, &ann, false).is_empty());
}

#[test]
fn a_phone_rings_when_it_is_asked_when_all_are_when_nobody_answers_and_when_all_are_asked_anew() {
    let (mut told, ann) = (Told::default(), ann(true));
    let mut rings = |call: Calling| {
        sent(&mut told, &[call], &ann, false).iter().filter(|note| note.rings.is_some()).count()
    };
    assert_eq!(rings(call(1, "high", &json!({"with": "asked", "who": "Bob"}))), 0);
    assert_eq!(
        ["asked", "everybody", "unanswered", "taken"].map(|how| rings(call(1, "high", &with(how)))),
        [1, 1, 1, 0]
    );
    assert_eq!(rings(Calling { asked_since: UnixMillis(2), ..call(1, "high", &with("asked")) }), 1);
    assert_eq!(told.entries.len(), 1);
}

#[test]
fn quiet_hours_hold_back_nothing_on_duty_and_nothing_urgent() {
    for (priority, how, on_duty, rings) in [
        ("medium", "asked", &["Ann"][..], true),
        ("medium", "everybody", &["Bob", "Ann"], true),
        ("high", "everybody", &["Bob"], true),
        ("medium", "everybody", &["Bob"], false),
        ("high", "everybody", &[], true),
        ("high", "unanswered", &["Bob"], true),
        ("medium", "unanswered", &[], false),
    ] {
        let (mut told, ann) = (Told::default(), ann(false));
        let calls = [Calling {
            on_duty: on_duty.iter().map(ToString::to_string).collect(),
            ..call(1, priority, &with(how))
        }];
        assert_eq!(
            sent(&mut told, &calls, &ann, true).len(),
            usize::from(rings),
            "{priority} {how} {on_duty:?}"
        );
        assert_eq!(sent(&mut told, &[], &ann, true).len(), usize::from(rings), "that it is over");
        assert_eq!(sent(&mut told, &[], &ann, false).len(), usize::from(!rings), "the count, in the morning");
    }
}

#[test]
fn a_heart_that_stops_again_rings_again_and_one_that_comes_and_goes_once_a_minute() {
    let mut told = Told::default();
    for (second, priority, rings) in [
        (0, "high", 1),
        (9, "medium", 0),
        (20, "high", 1),
        (25, "medium", 0),
        (30, "high", 0),
        (80, "high", 1),
        (200, "high", 0),
    ] {
        let ann = Reader { now: UnixMillis(second * 1_000), ..ann(false) };
        assert_eq!(
            sent(&mut told, &[call(1, priority, &with("asked"))], &ann, false).len(),
            rings,
            "{second}"
        );
    }
}

#[test]
fn a_phone_rings_when_the_turn_comes_back() {
    let (mut told, ann) = (Told::default(), ann(false));
    let rings = ["Ann", "Bob", "Ann"].map(|who| {
        sent(&mut told, &[call(1, "high", &json!({"with": "asked", "who": who}))], &ann, false).len()
    });
    assert_eq!(rings, [1, 0, 1]);
}

#[test]
fn no_channel_is_left_with_what_is_no_longer_so() {
    for (kind, earlier) in [(ChannelKind::Mail, &[][..]), (ChannelKind::Ntfy, &["Earlier"])] {
        let (mut told, ann) = (Told::default(), Reader { kind, ..ann(false) });
        let calls = ["asked", "everybody", "taken"].map(|how| vec![call(1, "high", &with(how))]);
        let notes = calls
            .iter()
            .chain([&Vec::new()])
            .flat_map(|calls| sent(&mut told, calls, &ann, false))
            .collect::<Vec<_>>();
        let heads = Vec::from_iter(notes.iter().map(|note| note.title.split([' ', ':']).next().unwrap()));
        assert_eq!(heads, [&["!!!", "!!!"], earlier, &["Bob", "Over"]].concat());
        assert!(told.entries.is_empty());
    }
}

#[test]
fn what_was_simulated_stays_so_after_a_restart() {
    let (mut told, ann) = (Told::default(), ann(true));
    sent(&mut told, &[Calling { simulated: true, ..call(1, "high", &with("asked")) }], &ann, false);
    let mut told: Told = serde_json::from_str(&json_of(&told)).unwrap();
    let notes = sent(&mut told, &[call(1, "high", &with("everybody"))], &ann, false);
    assert!(notes.len() == 2 && notes.iter().all(|note| note.title.ends_with("(SIMULATED)")), "{notes:?}");
}

#[test]
fn a_button_works_once_for_its_own_alarm_and_not_after_a_restart() {
    let (mut told, ann) = (Told::default(), ann(true));
    let (calls, alarm) = ([call(u64::MAX, "high", &with("asked"))], (u64::MAX, u64::MAX));
    let ticket = |told: &mut Told| {
        let data = sent(told, &calls, &ann, false).remove(0).buttons.remove(0).1;
        assert!(data.len() <= 64, "{data}");
        data.rsplit_once(':').unwrap().1.to_owned()
    };
    let first = ticket(&mut told);
    assert!(!told.spend((u64::MAX, 5), &first), "its number again, after a restore");
    assert!(told.spend(alarm, &first) && !told.spend(alarm, &first));
    let second = ticket(&mut told);
    let mut told: Told = serde_json::from_str(&json_of(&told)).unwrap();
    assert!(!told.spend(alarm, "") && !told.spend(alarm, &second));
    let third = ticket(&mut told);
    assert!(told.spend(alarm, &third));
}

#[test]
fn a_telephone_number_goes_only_where_names_do() {
    let mut calls = [call(1, "high", &with("asked"))];
    calls[0].alarm.phone = Some("030 1234".into());
    for names in [false, true] {
        let notes = sent(&mut Told::default(), &calls, &Reader { names, ..ann(false) }, false);
        assert_eq!(format!("{notes:?}").contains("030 1234"), names);
    }
}
