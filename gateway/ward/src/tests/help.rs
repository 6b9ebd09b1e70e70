//! Tests of patients' calls for help and the staff response.

use ::alarms::{Condition, EscalationStage, Priority, State};
use protocol::help::Help;

use super::{
    alarms::{BODY, Bed, HEART, add_nurse_on_duty},
    people::id,
    *,
};
use crate::fixtures::{by, restarted};

const CALL: (KnownQuantity, Result<i32, protocol::reading::Reason>) = (KnownQuantity::CALL_FOR_HELP, Ok(1));

fn call(bed: &Bed, seconds_ago: u64) {
    bed.ward.monitoring().handle_help(&id("P001"), Help { is_needed: true, ms_ago: seconds_ago * 1_000 });
}

fn take_back(bed: &Bed) {
    bed.wait(2);
    bed.ward.monitoring().handle_help(&id("P001"), Help { is_needed: false, ms_ago: 0 });
}

/// Returns the number, priority and state of the open call for help, if any.
fn found(bed: &Bed) -> Option<(u64, Priority, State)> {
    bed.ward.monitoring().check_all();
    let alarms = bed.ward.monitoring().alarms();
    let call = alarms.iter().find(|alarm| alarm.condition == Condition::Help)?;
    Some((call.alarm, call.priority, call.state))
}

async fn take(bed: &Bed, name: &str) {
    let number = found(bed).unwrap().0;
    bed.ward.monitoring().take_alarm(number, &by(), Some(name)).await.unwrap();
}

#[tokio::test]
async fn asystole_sorts_before_older_alarms_of_equal_priority() {
    let mut bed = Bed::new().await;
    call(&bed, 0);
    bed.send_readings(BODY, &[(HEART, Err(protocol::reading::Reason::NO_BEAT))]).await;
    let first: Vec<_> = bed
        .ward
        .monitoring()
        .alarms()
        .iter()
        .take(2)
        .map(|alarm| (alarm.condition, alarm.priority))
        .collect();
    assert_eq!(first, [(Condition::NoHeartbeat, Priority::High), (Condition::Help, Priority::High)]);
}

#[tokio::test]
async fn help_call_survives_standby_and_device_removal() {
    let mut bed = Bed::new().await;
    let until = bed.ward.now().wall + Duration::from_secs(3_600);
    bed.ward.admissions().standby(&id("P001"), Some(until), &by()).await.unwrap();
    call(&bed, 0);
    assert_eq!(found(&bed), Some((1, Priority::High, State::On)));
    assert_eq!(bed.ward.monitoring().alarms()[0].text, "CALLS FOR HELP");
    let until = bed.ward.now().wall + Duration::from_secs(7_200);
    bed.ward.admissions().standby(&id("P001"), Some(until), &by()).await.unwrap();
    bed.ward.with_alarms(|state, now| state.unassign_source(&id("P001"), BODY, None, now));
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    assert_eq!(found(&bed), Some((1, Priority::High, State::On)));
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(found(&bed), Some((1, Priority::High, State::On)), "a restart changes nothing");
    // The patient may have cancelled by accident, so the alarm latches until staff check.
    take_back(&bed);
    assert_eq!(found(&bed), Some((1, Priority::Medium, State::Latched)));
    call(&bed, 0);
    assert_eq!(found(&bed), Some((1, Priority::High, State::On)));
}

#[tokio::test]
async fn repeated_help_call_escalates_only_if_staff_do_not_arrive() {
    let mut bed = Bed::new().await;
    for name in ["Ann", "Bob"] {
        add_nurse_on_duty(&bed.ward, name).await;
    }
    call(&bed, 0);
    let with = |bed: &Bed| bed.ward.monitoring().alarms()[0].call.clone().unwrap();
    let taken = || EscalationStage::Taken { by: "Ann".into() };
    take(&bed, "Ann").await;
    bed.wait(50);
    call(&bed, 55);
    call(&bed, 0);
    assert_eq!(with(&bed), taken(), "Ann is on her way");
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    bed.wait(20);
    call(&bed, 75);
    assert_eq!(with(&bed), taken(), "the client repeats the old call after reconnecting");
    call(&bed, 0);
    assert_eq!(with(&bed), EscalationStage::Asked { who: "Bob".into() }, "Ann did not come");
    bed.wait(1_800);
    assert_eq!(found(&bed).unwrap().2, State::On, "an unaccepted call does not expire");
    take(&bed, "Bob").await;
    bed.wait(300);
    assert_eq!(found(&bed).unwrap().2, State::On, "Bob is reminded once");
    take(&bed, "Bob").await;
    bed.wait(890);
    assert_eq!(found(&bed).unwrap().2, State::Ack);
    bed.wait(20);
    assert_eq!(found(&bed), None, "the call closes 15 minutes after acceptance");
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    call(&bed, 3_000);
    assert_eq!(found(&bed), None, "the repeated call was already answered");
    call(&bed, 0);
    assert!(found(&bed).is_some());
    take(&bed, "Ann").await;
    take_back(&bed);
    assert_eq!(found(&bed), None, "cancelling an accepted call closes it");
    call(&bed, 0);
    assert!(found(&bed).is_some(), "a new call raises a new alarm");
}

#[tokio::test]
async fn late_help_call_from_a_wearable_alarms_once() {
    let mut bed = Bed::new().await;
    add_nurse_on_duty(&bed.ward, "Ann").await;
    let late = bed.sample(600, &[(HEART, Ok(70)), CALL]);
    let show = |bed: &Bed, sample: &Sample| {
        bed.ward.show_vitals(BODY, &id("P001"), UnixMillis(0), std::slice::from_ref(sample), false);
    };
    show(&bed, &late);
    assert!(found(&bed).is_some());
    assert!(bed.ward.monitoring().alarms()[0].for_ms >= 600_000, "{:?}", bed.ward.monitoring().alarms());
    take(&bed, "Ann").await;
    take_back(&bed);
    show(&bed, &late);
    assert_eq!(found(&bed), None, "a resent sample raises no new alarm");
    let seen = bed.send_readings(BODY, &[(HEART, Ok(70)), CALL]).await;
    assert!(found(&bed).is_some());
    assert!(
        !format!("{:?}{:?}", seen.readings, seen.last_vitals).contains("call for help"),
        "the call is not shown as a reading"
    );
    // A call from before this patient wore the device belongs to the previous wearer.
    take(&bed, "Ann").await;
    take_back(&bed);
    let others = bed.sample(600, &[CALL]);
    let since = bed.ward.now().wall;
    bed.ward.show_vitals(BODY, &id("P001"), since, &[others], false);
    assert_eq!(found(&bed), None);
}

#[tokio::test]
async fn late_cancellation_does_not_end_a_newer_call() {
    let bed = Bed::new().await;
    let take_back = |seconds: u64| {
        let help = Help { is_needed: false, ms_ago: seconds * 1_000 };
        bed.ward.monitoring().handle_help(&id("P001"), help);
    };
    // The patient cancelled while offline and later called from the wearable. The messages may arrive in either order.
    call(&bed, 60);
    take_back(300);
    assert_eq!(found(&bed).unwrap().2, State::On);
    take_back(30);
    assert_eq!(found(&bed).unwrap().2, State::Latched);
    call(&bed, 10);
    assert_eq!(found(&bed).unwrap().2, State::On);
}

#[tokio::test]
async fn alarm_shows_phone_for_help_calls_or_patients_without_a_room() {
    let mut bed = Bed::new().await;
    call(&bed, 0);
    bed.send_readings(BODY, &[(HEART, Err(protocol::reading::Reason::NO_BEAT))]).await;
    for (room, of_the_heart) in [("", Some("030 1234")), ("12", None)] {
        let change =
            serde_json::from_value(serde_json::json!({ "room": room, "phone": "030 1234" })).unwrap();
        bed.ward.admissions().edit_person(&id("P001"), change, &by()).await.unwrap();
        let alarms = bed.ward.monitoring().alarms();
        let phones: Vec<_> = alarms.iter().take(2).map(|alarm| alarm.phone.as_deref()).collect();
        assert_eq!(phones, [of_the_heart, Some("030 1234")]);
    }
}
