//! Tests of which notifications are due in each alarm state.

use gateway_model::{hours::Hours, view::HoursKind};
use gateway_ward::fixtures::Clinic;
use protocol::time::UnixMillis;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use serde_json::{Value, json};

use super::*;

fn ann(has_buttons: bool) -> Recipient {
    let kind = if has_buttons { ChannelKind::Telegram } else { ChannelKind::Mail };
    Recipient { name: "Ann".into(), names: false, kind, now: UnixMillis(0), web: None }
}

fn call(number: u64, priority: &str, with: &Value) -> StaffCall {
    let alarm = json!({
        "alarm": number, "patient": "P001", "name": "Jörg Müßig", "room": "12", "condition": "help", "priority": priority, "state": "on",
        "since": "", "for_ms": 0, "owner": with["by"], "call": with, "text": "CALLS FOR HELP",
    });
    StaffCall {
        included: Vec::new(),
        alarm: serde_json::from_value(alarm).unwrap(),
        began: UnixMillis(u64::MAX),
        asked_since: UnixMillis(1),
        passed: [].into(),
        on_duty: vec!["Bob".into()],
        was_high: priority == "high",
        simulated: false,
    }
}

fn with(how: &str) -> Value {
    json!({"with": how, "who": "Ann", "by": (how == "taken").then_some("Bob")})
}

/// Returns all due notifications and confirms each as delivered.
fn sent(
    notified: &mut Notified,
    calls: &[StaffCall],
    reader: &Recipient,
    is_quiet: bool,
) -> Vec<Notification> {
    notified.update(calls, reader);
    notified.mark_undelivered(UndeliveredReason::Quiet, calls, reader, is_quiet);
    let next = || {
        let due = notified.next(calls, reader, is_quiet)?;
        let note = due.note.clone();
        notified.confirm(due, 1);
        Some(note)
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn recovered_channel_gets_current_alarm_and_missed_count() {
    let (mut notified, ann) = (Notified::default(), ann(true));
    for number in 1..=1_001 {
        let calls = [call(number, "high", &with("asked"))];
        notified.update(&calls, &ann);
        assert_eq!(notified.mark_undelivered(UndeliveredReason::Down, &calls, &ann, false), [number]);
        assert!(
            notified.mark_undelivered(UndeliveredReason::Down, &calls, &ann, false).is_empty(),
            "the failure is recorded only once"
        );
    }
    let kept = json_of(&notified);
    assert!(kept.len() < 300 && !kept.contains("J.M."), "{kept}");
    let mut notified: Notified = serde_json::from_str(&kept).unwrap();
    let calls = [call(1_001, "high", &with("asked"))];
    let [alarm, missed] = &sent(&mut notified, &calls, &ann, false)[..] else { panic!() };
    assert_eq!(alarm.title, "!!! room 12, J.M. (P001): CALLS FOR HELP");
    assert!(missed.title.contains("1000 alarms"), "{missed:?}");
    assert!(sent(&mut notified, &calls, &ann, false).is_empty());
}

#[test]
fn new_alarm_behind_a_failed_one_ends_the_backoff() {
    let (mut notified, ann) = (Notified::default(), ann(false));
    let calls = [1, 2].map(|number| call(number, "high", &with("asked")));
    let is_new = [1, 1, 2, 2].map(|open| {
        notified.update(&calls[..open], &ann);
        let due = notified.next(&calls[..open], &ann, false).unwrap();
        notified.mark_undelivered(UndeliveredReason::Down, &calls[..open], &ann, false);
        matches!(due.what, NotificationKind::Ring { is_new: true, .. })
    });
    assert_eq!(is_new, [true, false, true, false]);
}

#[test]
fn delayed_updates_are_bounded_and_open_alarms_are_kept() {
    let (mut notified, ann) = (Notified::default(), ann(false));
    let calls = Vec::from_iter((1..=50).map(|number| call(number, "high", &with("asked"))));
    sent(&mut notified, &calls, &ann, false);
    notified.drop_excess_updates(&calls[..1]);
    assert!(notified.entries.iter().map(|entry| entry.alarm.0).eq([1].into_iter().chain(31..=50)));
}

#[test]
fn phone_rings_at_each_escalation_stage() {
    let (mut notified, ann) = (Notified::default(), ann(true));
    let mut rings = |call: StaffCall| {
        sent(&mut notified, &[call], &ann, false).iter().filter(|note| note.rings.is_some()).count()
    };
    assert_eq!(rings(call(1, "high", &json!({"with": "asked", "who": "Bob"}))), 0);
    assert_eq!(
        ["asked", "everybody", "unanswered", "taken"].map(|how| rings(call(1, "high", &with(how)))),
        [1, 1, 1, 0]
    );
    assert_eq!(rings(StaffCall { asked_since: UnixMillis(2), ..call(1, "high", &with("asked")) }), 1);
    assert_eq!(notified.entries.len(), 1);
}

#[test]
fn quiet_hours_suppress_only_covered_medium_alarms() {
    for (priority, how, on_duty, rings) in [
        ("medium", "asked", &["Ann"][..], true),
        ("medium", "everybody", &["Bob", "Ann"], true),
        ("high", "everybody", &["Bob"], true),
        ("medium", "everybody", &["Bob"], false),
        ("high", "everybody", &[], true),
        ("high", "unanswered", &["Bob"], true),
        ("medium", "everybody", &[], true),
        ("medium", "unanswered", &[], true),
        ("medium", "unanswered", &["Bob"], true),
        ("medium", "asked", &["Bob"], true),
    ] {
        let (mut notified, ann) = (Notified::default(), ann(false));
        let calls = [StaffCall {
            on_duty: on_duty.iter().map(ToString::to_string).collect(),
            ..call(1, priority, &with(how))
        }];
        assert_eq!(
            sent(&mut notified, &calls, &ann, true).len(),
            usize::from(rings),
            "{priority} {how} {on_duty:?}"
        );
        assert_eq!(
            sent(&mut notified, &[], &ann, true).len(),
            usize::from(rings),
            "the notification that the alarm is resolved"
        );
        assert_eq!(
            sent(&mut notified, &[], &ann, false).len(),
            usize::from(!rings),
            "the missed count after quiet hours"
        );
    }
}

#[test]
fn recurring_alarm_rings_at_most_once_a_minute() {
    let mut notified = Notified::default();
    for (second, priority, rings) in [
        (0, "high", 1),
        (9, "medium", 0),
        (20, "high", 1),
        (25, "medium", 0),
        (30, "high", 0),
        (80, "high", 1),
        (199, "high", 0),
    ] {
        let ann = Recipient { now: UnixMillis(second * 1_000), ..ann(false) };
        assert_eq!(
            sent(&mut notified, &[call(1, priority, &with("asked"))], &ann, false).len(),
            rings,
            "{second}"
        );
    }
}

#[test]
fn phone_rings_when_escalation_returns_to_the_nurse() {
    let (mut notified, ann) = (Notified::default(), ann(false));
    let rings = ["Ann", "Bob", "Ann"].map(|who| {
        sent(&mut notified, &[call(1, "high", &json!({"with": "asked", "who": who}))], &ann, false).len()
    });
    assert_eq!(rings, [1, 0, 1]);
}

#[test]
fn outdated_notifications_are_superseded_or_closed() {
    for (kind, earlier) in [(ChannelKind::Mail, &[][..]), (ChannelKind::Ntfy, &["Earlier"])] {
        let (mut notified, ann) = (Notified::default(), Recipient { kind, ..ann(false) });
        let calls = ["asked", "everybody", "taken"].map(|how| vec![call(1, "high", &with(how))]);
        let notes = calls
            .iter()
            .chain([&Vec::new()])
            .flat_map(|calls| sent(&mut notified, calls, &ann, false))
            .collect::<Vec<_>>();
        let heads = Vec::from_iter(notes.iter().map(|note| note.title.split([' ', ':']).next().unwrap()));
        assert_eq!(heads, [&["!!!", "!!!"], earlier, &["Accepted", "Resolved"]].concat());
        assert!(notes.iter().any(|note| note.title.starts_with("Accepted by Bob")));
        assert!(notified.entries.is_empty());
    }
}

#[test]
fn simulated_label_survives_a_restart() {
    let (mut notified, ann) = (Notified::default(), ann(true));
    sent(&mut notified, &[StaffCall { simulated: true, ..call(1, "high", &with("asked")) }], &ann, false);
    let mut notified: Notified = serde_json::from_str(&json_of(&notified)).unwrap();
    let notes = sent(&mut notified, &[call(1, "high", &with("everybody"))], &ann, false);
    assert!(notes.len() == 2 && notes.iter().all(|note| note.title.ends_with("(SIMULATED)")), "{notes:?}");
}

#[test]
fn button_token_is_valid_once_for_one_alarm_and_run() {
    let (mut notified, ann) = (Notified::default(), ann(true));
    let (calls, alarm) = ([call(u64::MAX, "high", &with("asked"))], (u64::MAX, u64::MAX));
    let ticket = |notified: &mut Notified| {
        let data = sent(notified, &calls, &ann, false).remove(0).buttons.remove(0).1;
        assert!(data.len() <= 64, "{data}");
        data.rsplit_once(':').unwrap().1.to_owned()
    };
    let first = ticket(&mut notified);
    assert!(!notified.redeem_ticket((u64::MAX, 5), &first), "an alarm number reused after a restore");
    assert!(notified.redeem_ticket(alarm, &first) && !notified.redeem_ticket(alarm, &first));
    let second = ticket(&mut notified);
    let mut notified: Notified = serde_json::from_str(&json_of(&notified)).unwrap();
    assert!(!notified.redeem_ticket(alarm, "") && !notified.redeem_ticket(alarm, &second));
    let third = ticket(&mut notified);
    assert!(notified.redeem_ticket(alarm, &third));
}

#[test]
fn phone_number_is_sent_only_if_names_are_enabled() {
    let mut calls = [call(1, "high", &with("asked"))];
    calls[0].alarm.phone = Some("030 1234".into());
    for names in [false, true] {
        let notes = sent(&mut Notified::default(), &calls, &Recipient { names, ..ann(false) }, false);
        assert_eq!(format!("{notes:?}").contains("030 1234"), names);
    }
}

fn rings(notified: &mut Notified, calls: &[StaffCall], reader: &Recipient, is_quiet: bool) -> usize {
    sent(notified, calls, reader, is_quiet).iter().filter(|note| note.rings.is_some()).count()
}

fn ann_at(second: u64) -> Recipient {
    Recipient { now: UnixMillis(second * 1_000), ..ann(true) }
}

#[test]
fn a_reminder_rings_its_former_owner_in_quiet_hours() {
    let mut notified = Notified::default();
    let reminder = StaffCall { asked_since: UnixMillis(2), ..call(1, "medium", &with("asked")) };
    let course = [call(1, "medium", &with("asked")), call(1, "medium", &with("taken")), reminder];
    assert_eq!(course.map(|call| rings(&mut notified, &[call], &ann(true), true)), [1, 0, 1]);
}

#[test]
fn a_medium_alarm_rings_when_it_returns() {
    let calls = [call(1, "medium", &with("asked"))];
    let mut latched = calls.clone();
    latched[0].alarm.state = State::Latched;
    for (between, is_delivered) in [(&[][..], true), (&[], false), (&latched, true)] {
        let (mut notified, ann) = (Notified::default(), ann(true));
        sent(&mut notified, &calls, &ann, false);
        notified.update(between, &ann);
        if is_delivered {
            assert_eq!(rings(&mut notified, between, &ann, false), 0);
        }
        assert_eq!(rings(&mut notified, &calls, &ann, false), 1, "{between:?} {is_delivered}");
    }
}

#[test]
fn unanswered_alarms_share_one_repeat_a_minute() {
    let calls = Vec::from_iter((1..=20).map(|number| call(number, "high", &with("unanswered"))));
    let mut notified = Notified::default();
    assert_eq!(rings(&mut notified, &calls, &ann_at(0), false), 20);
    let repeats =
        (10..22 * 60).step_by(10).map(|second| rings(&mut notified, &calls, &ann_at(second), false));
    assert_eq!(repeats.sum::<usize>(), 20);
    assert!(notified.entries.len() == 20 && notified.entries.iter().all(|entry| entry.is_repeat));
}

#[test]
fn repeats_do_not_accumulate_during_an_outage() {
    let (mut notified, calls) =
        (Notified::default(), [1, 2].map(|number| call(number, "high", &with("unanswered"))));
    sent(&mut notified, &calls, &ann_at(0), false);
    for ann in (2..60).map(|minute| ann_at(minute * 60)) {
        notified.update(&calls, &ann);
        assert!(matches!(
            notified.next(&calls, &ann, false).unwrap().what,
            NotificationKind::Ring { is_repeat: true, .. }
        ));
        assert!(notified.mark_undelivered(UndeliveredReason::Down, &calls, &ann, false).is_empty());
    }
    assert_eq!(notified.entries.len(), 3);
}

#[test]
fn an_alarm_repeats_after_the_clock_is_set_back() {
    let (mut notified, calls) = (Notified::default(), [call(1, "high", &with("unanswered"))]);
    assert_eq!(
        [9_000, 9_120, 100, 101].map(|second| rings(&mut notified, &calls, &ann_at(second), false)),
        [1, 1, 1, 0]
    );
}

/// A nurse in the property test. `rota` and `quiet` are daily periods, as start hour and length.
struct Nurse {
    name: &'static str,
    rota: (u64, u64),
    quiet: (u64, u64),
    phone: Notified,
    /// The alarm's age in seconds when the phone last rang.
    rang: Option<u64>,
}

#[tokio::test]
async fn unaccepted_alarm_repeats_under_any_rota_and_quiet_hours() {
    for seed in 0..24 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |end: u64| rng.next_u64() % end;
        let (mut clinic, mut nurses) = (Clinic::new().await, Vec::new());
        for name in ["Ann", "Bob", "Cat"] {
            let (rota, quiet) = ((below(24), 1 + below(12)), (below(24), 12 + below(12)));
            clinic.hire(name).await;
            for (kind, (first, count)) in [(HoursKind::Rota, rota), (HoursKind::Quiet, quiet)] {
                clinic.set_hours(name, kind, &format!("{first}-{}", (first + count) % 24)).await;
            }
            nurses.push(Nurse { name, rota, quiet, phone: Notified::default(), rang: None });
        }
        // Shortly before Ann's shift begins or ends.
        let start = (24 + nurses[0].rota.0 + below(2) * nurses[0].rota.1) * 3_600 - below(600);
        let (is_high, over, accepted) = (seed % 2 == 1, 30 * (1 + below(90)), 30 * (40 + below(20)));
        let interval = if is_high { 120 } else { 600 };
        clinic.wait(start).await;
        clinic.find(Some(if is_high { Priority::High } else { Priority::Medium }));
        for age in (0..accepted + 240).step_by(30) {
            if is_high && age == over {
                clinic.find(None);
            }
            if age == accepted {
                clinic.accept("Bob");
            }
            if below(12) == 0 {
                clinic.restart().await;
                for nurse in &mut nurses {
                    nurse.phone = serde_json::from_str(&json_of(&nurse.phone)).unwrap();
                }
            }
            let case = format!("seed {seed}, after {age} s");
            let is_in = |(first, count): (u64, u64)| ((start + age) / 3_600 + 24 - first) % 24 < count;
            let is_covered = nurses.iter().any(|nurse| is_in(nurse.rota));
            let (calls, now) = (clinic.ward.notifications().calls().unwrap(), clinic.ward.now().wall);
            for Nurse { name, rota, quiet, phone, rang } in &mut nurses {
                let reader = Recipient { name: (*name).into(), now, ..ann(true) };
                let count = rings(
                    phone,
                    &calls,
                    &reader,
                    clinic.ward.personnel().has_quiet_hours_now(&name.to_lowercase()),
                );
                let sleeps = !is_high && is_covered && age < 300 && is_in(*quiet) && !is_in(*rota);
                let is_overdue = rang.is_none_or(|rang| age - rang >= interval);
                if age >= accepted || sleeps || age > 300 && !is_overdue {
                    assert_eq!(count, 0, "{name} is disturbed: {case}");
                } else if is_overdue && (age >= 120 || !is_covered) {
                    assert_eq!(count, 1, "{name} is not called: {case}");
                }
                *rang = (count > 0).then_some(age).or(*rang);
            }
            assert!(nurses.iter().any(|nurse| nurse.rang.is_some()), "no phone rang: {case}");
            let gaps = clinic.coverage().uncovered.map(|hours| hours.parse::<Hours>().unwrap());
            let gap = gaps.and_then(|gaps| gaps.began(host::plain::local_datetime(now).unwrap().datetime()));
            assert_eq!(gap.is_none(), is_covered, "{case}");
            clinic.wait(30).await;
        }
    }
}

#[test]
fn merged_alarm_is_not_reported_as_resolved() {
    let (mut notified, ann) = (Notified::default(), ann(false));
    let [first, second] = [1, 2].map(|number| call(number, "high", &with("asked")));
    assert_eq!(sent(&mut notified, &[first.clone(), second], &ann, false).len(), 2);
    let notes = sent(&mut notified, &[StaffCall { included: vec![2], ..first }], &ann, false);
    let [update] = &notes[..] else { panic!("{notes:?}") };
    assert!(update.replaces.is_some() && update.title.starts_with("!!!"), "{update:?}");
}

#[test]
fn no_alarm_is_reported_as_resolved_during_an_arrest_or_while_its_condition_persists() {
    for (condition, is_open) in [("no_heartbeat", true), ("help", true), ("spo2_low", false)] {
        let (mut notified, ann) = (Notified::default(), ann(true));
        let [first, mut second] = [1, 2].map(|number| call(number, "high", &with("asked")));
        second.alarm.condition = condition.parse().unwrap();
        sent(&mut notified, &[first], &ann, false);
        let update = &sent(&mut notified, &[second], &ann, false)[1];
        assert_eq!(update.title.starts_with("Earlier:"), is_open, "{update:?}");
        assert_eq!(update.text.contains("alarm 2 is still open"), is_open, "{update:?}");
    }
}

#[test]
fn alarm_that_closed_before_a_restart_is_not_reported_as_resolved() {
    let (mut notified, ann) = (Notified::default(), ann(true));
    let [late, live] = [1, 2].map(|number| call(number, "high", &with("asked")));
    sent(&mut notified, &[late], &ann, false);
    let mut notified: Notified = serde_json::from_str(&json_of(&notified)).unwrap();
    let update = &sent(&mut notified, &[live], &ann, false)[1];
    assert_eq!(update.title, "Closed: alarm 1");
    assert!(update.text.contains("Check the open alarms"), "{update:?}");
}
