//! Tests of the alarm life cycle.

use protocol::{id::DeviceId, time::UnixMillis};

use super::*;

const fn at(seconds: u64) -> Now {
    Now { wall: UnixMillis(1_000_000 + seconds * 1_000), mono: Monotonic(seconds * 1_000) }
}

fn patient() -> PatientId {
    "P001".parse().unwrap()
}

fn found(priority: Priority) -> Option<Finding> {
    Some(Finding::of(priority))
}

const HEART: Condition = Condition::NoHeartbeat;

fn steps(alarms: &mut Alarms) -> Vec<Step> {
    alarms.take_changes().into_iter().filter_map(|change| change.step).collect()
}

#[test]
fn high_priority_alarm_latches_until_accepted() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    alarms.find(Some(&patient), HEART, found(Priority::High), at(0));
    alarms.find(Some(&patient), HEART, None, at(30));
    let state = |alarms: &Alarms| alarms.iter().map(Alarm::state).collect::<Vec<_>>();
    assert_eq!(state(&alarms), [State::Latched]);
    alarms.find(Some(&patient), HEART, found(Priority::High), at(40));
    assert_eq!(state(&alarms), [State::On]);
    alarms.find(Some(&patient), HEART, None, at(50));
    assert_eq!(alarms.take(1, "A", at(99)).unwrap().state(), State::Off);
    assert_eq!(state(&alarms), []);
    assert_eq!(alarms.take(1, "B", at(99)), Err(AcceptError::Over(1)));
    let taken = Step::Call { standing: EscalationStage::Taken { by: "A".into() } };
    let expected = [Step::Began {}, Step::Gone {}, Step::Again {}, Step::Gone {}, taken, Step::Ended {}];
    assert_eq!(steps(&mut alarms), expected);
}

#[test]
fn latched_alarm_that_returns_keeps_its_escalation() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    let mut is_so = |finding, seconds| {
        alarms.find(Some(&patient), HEART, finding, at(seconds));
        alarms.iter().next().unwrap().call.clone()
    };
    let first = is_so(found(Priority::High), 0);
    is_so(None, 10);
    assert_eq!(is_so(found(Priority::High), 69), first);
    is_so(None, 80);
    assert_eq!(is_so(found(Priority::High), 140), first);
}

#[test]
fn worsening_does_not_postpone_the_call_to_all_staff() {
    let (patient, times) = (patient(), EscalationTimes::default());
    let staff = ["A", "B", "C", "D"].map(str::to_owned);
    let asked = |who: &str| EscalationStage::Asked { who: who.into() };
    let (all, unanswered) = (EscalationStage::Everybody {}, EscalationStage::Unanswered {});
    let (waiting, fresh) = ([asked("A"), all.clone(), unanswered], [asked("A"), asked("A"), all]);
    for (before, is_accepted, expected) in [
        (Priority::Medium, false, &waiting),
        (Priority::Medium, true, &fresh),
        (Priority::Low, false, &fresh),
    ] {
        let mut alarms = Alarms::default();
        alarms.find(Some(&patient), HEART, found(before), at(0));
        if is_accepted {
            alarms.take(1, "B", at(10)).unwrap();
        }
        alarms.find(Some(&patient), HEART, found(Priority::High), at(110));
        let call = &alarms.iter().next().unwrap().call;
        let mut restarted: Escalation = serde_json::from_value(serde_json::json!(call)).unwrap();
        restarted.resume(at(110));
        for call in [call, &restarted] {
            let stages = [110, 120, 300].map(|second| call.standing(&staff, &staff, &times, at(second).mono));
            assert_eq!(&stages, expected, "{before:?}, accepted: {is_accepted}");
        }
    }
}

/// Whether each open alarm calls all staff at `now`.
fn call_all_staff(alarms: &Alarms, now: Now) -> Vec<bool> {
    let (staff, times) = (["A", "B", "C", "D", "E"].map(str::to_owned), EscalationTimes::default());
    let stage = |alarm: &Alarm| alarm.call.standing(&staff, &staff, &times, now.mono);
    alarms.iter().map(|alarm| stage(alarm) == EscalationStage::Everybody {}).collect()
}

#[test]
fn inherited_deadline_is_stored_once() {
    let mut alarms = Alarms::default();
    alarms.find(Some(&patient()), HEART, found(Priority::High), at(25));
    alarms.take_changes();
    for second in 25..30 {
        alarms.continue_escalation(1, &Escalation::new(at(0)), at(second));
    }
    let stored = Vec::from_iter(alarms.take_changes().into_iter().map(|change| change.alarm));
    assert_eq!(stored.len(), 1);
    assert_eq!(call_all_staff(&Alarms::resumed(stored, 1, at(30)), at(120)), [true]);
}

/// Earlier releases stored the stage only as `told`.
#[test]
fn unanswered_alarm_of_an_earlier_release_stays_unanswered_when_it_worsens() {
    let (mut alarms, staff, times) = (Alarms::default(), ["A".to_owned()], EscalationTimes::default());
    alarms.find(Some(&patient()), HEART, found(Priority::Medium), at(0));
    let declined = alarms.pass(1, "A", at(5)).unwrap();
    let unanswered = Some(EscalationStage::Unanswered {});
    let mut alarms = Alarms::resumed(vec![Alarm { told: unanswered.clone(), ..declined }], 1, at(10));
    for priority in [Priority::Medium, Priority::High] {
        alarms.find(Some(&patient()), HEART, found(priority), at(20));
        alarms.tick(|_| &staff, &staff, &times, at(20));
    }
    assert_eq!(alarms.iter().next().unwrap().told, unanswered);
}

#[test]
fn splitting_an_alarm_does_not_postpone_the_call_to_all_staff() {
    let (mut alarms, patient, device) = (Alarms::default(), patient(), DeviceId::from_random([1; 16]));
    let low = Finding { device: Some(device), ..Finding::of(Priority::High) };
    for now in [at(0), at(10)] {
        alarms.report_single(&patient, Condition::TooLow(Sign::SpO2), low, Moment::of(now), now);
    }
    alarms.disown(&patient, device, &(at(0).wall..=at(5).wall), |_| false, at(110));
    assert_eq!(call_all_staff(&alarms, at(120)), [true, true]);
}

#[test]
fn reopened_alarm_keeps_its_waiting_time_after_the_clock_is_set_back() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    let set_back = |second| Now { wall: at(second - 100).wall, ..at(second) };
    let mut find = |finding, now| alarms.find(Some(&patient), Condition::NoData, finding, now);
    find(found(Priority::Medium), at(0));
    find(None, set_back(110));
    find(found(Priority::Medium), set_back(120));
    assert_eq!(call_all_staff(&alarms, set_back(130)), [true]);
}

#[test]
fn merging_a_late_alarm_does_not_postpone_the_call_to_all_staff() {
    // A low-priority alarm calls no staff, so it has no deadline to pass on.
    for (late, is_due) in [(Priority::High, true), (Priority::Low, false)] {
        let (mut alarms, patient) = (Alarms::default(), patient());
        let episode = [0, 10].map(|second| Moment::of(at(second)));
        alarms.report_late(&patient, HEART, Finding::of(late), episode, Latch::Late, at(10));
        alarms.find(Some(&patient), HEART, found(Priority::High), at(110));
        alarms.merge_late(&Key::live(Some(&patient), HEART), episode[0], at(110));
        assert_eq!(call_all_staff(&alarms, at(130)), [is_due], "{late:?}");
    }
}

#[test]
fn accepted_alarm_ends_with_its_condition() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    alarms.find(Some(&patient), HEART, found(Priority::High), at(0));
    alarms.take(1, "A", at(99)).unwrap();
    assert_eq!(alarms.iter().next().unwrap().state(), State::Ack);
    assert_eq!(
        alarms.take(1, "B", at(99)),
        Err(AcceptError::Taken { by: "A".into() }),
        "an alarm has only one owner"
    );
    assert_eq!(alarms.loudest(), None);
    alarms.find(Some(&patient), HEART, None, at(9));
    assert_eq!(alarms.iter().count(), 0);
}

#[test]
fn accepted_alarm_calls_again_when_it_worsens() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    let fast = Condition::TooHigh(Sign::HeartRate);
    alarms.find(Some(&patient), fast, found(Priority::Medium), at(0));
    alarms.take(1, "A", at(99)).unwrap();
    alarms.find(Some(&patient), fast, found(Priority::Medium), at(60));
    assert_eq!(alarms.iter().next().unwrap().call.owner(), Some("A"));
    alarms.find(Some(&patient), fast, found(Priority::High), at(70));
    assert_eq!(alarms.iter().next().unwrap().call.owner(), None);
    alarms.take(1, "A", at(99)).unwrap();
    alarms.release("A", |_| false, at(80));
    assert_eq!(alarms.iter().next().unwrap().state(), State::On, "A went off duty");
}

#[test]
fn unmeasurable_alarm_stays_open_until_accepted() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    let fast = Condition::TooHigh(Sign::HeartRate);
    alarms.find(Some(&patient), fast, found(Priority::Medium), at(0));
    alarms.lose_sight(Some(&patient), fast, at(10));
    assert_eq!(alarms.iter().next().unwrap().state(), State::On);
    alarms.take(1, "A", at(20)).unwrap();
    alarms.lose_sight(Some(&patient), fast, at(30));
    assert_eq!(alarms.iter().count(), 0);
}

#[test]
fn no_data_alarm_does_not_latch() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    alarms.find(Some(&patient), Condition::NoData, found(Priority::High), at(0));
    alarms.find(Some(&patient), Condition::NoData, None, at(200));
    assert_eq!(alarms.iter().count(), 0);
}

#[test]
fn silence_is_capped_and_ended_by_high_priority() {
    let (mut alarms, patient) = (Alarms::default(), patient());
    let [fast, slow] = [Sign::HeartRate, Sign::Respiration].map(Condition::TooHigh);
    alarms.find(Some(&patient), fast, found(Priority::Medium), at(0));
    assert_eq!(alarms.silence(Duration::from_secs(600), at(0).mono), LONGEST_SILENCE);
    alarms.find(Some(&patient), slow, found(Priority::Medium), at(5));
    assert_eq!(alarms.silent_for(at(20).mono), Some(Duration::from_secs(100)));
    assert_eq!(alarms.silent_for(at(120).mono), None);
    alarms.silence(LONGEST_SILENCE, at(20).mono);
    alarms.find(Some(&patient), HEART, found(Priority::High), at(21));
    assert_eq!(alarms.silent_for(at(21).mono), None);
    alarms.silence(LONGEST_SILENCE, at(22).mono);
    alarms.find(Some(&patient), Condition::NoData, found(Priority::High), at(23));
    assert_eq!(alarms.silent_for(at(23).mono), None, "a second high-priority alarm must end the silence");
    alarms.find(Some(&patient), HEART, None, at(30));
    alarms.silence(LONGEST_SILENCE, at(31).mono);
    alarms.find(Some(&patient), HEART, found(Priority::High), at(40));
    assert_eq!(alarms.silent_for(at(40).mono), None, "recurring asystole must end the silence");
}

#[test]
fn late_episode_is_stored_to_the_second() {
    let mut alarms = Alarms::default();
    let stored = (4..=85).filter(|&end| {
        let span = [0, end].map(|second| Moment::of(at(second)));
        alarms.report_late(&patient(), HEART, Finding::of(Priority::High), span, Latch::Late, at(300));
        !alarms.take_changes().is_empty()
    });
    assert_eq!(Vec::from_iter(stored), Vec::from_iter(4..=85));
}

#[test]
fn merged_late_alarm_names_the_live_alarm_that_replaces_it() {
    let mut alarms = Alarms::default();
    alarms.find(Some(&patient()), HEART, found(Priority::High), at(300));
    for end in [10, 295] {
        alarms.take_changes();
        let span = [0, end].map(|second| Moment::of(at(second)));
        alarms.report_late(&patient(), HEART, Finding::of(Priority::High), span, Latch::Late, at(301));
    }
    assert_eq!(steps(&mut alarms), [Step::Merged { into: 1 }, Step::Ended {}]);
    assert_eq!(
        Vec::from_iter(alarms.iter().map(|alarm| (alarm.number, alarm.began.wall))),
        [(1, at(0).wall)]
    );
}
