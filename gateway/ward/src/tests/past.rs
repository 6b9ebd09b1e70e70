//! Tests that history lists apply their filter before their limit.

use ::alarms::{Condition, Finding, Priority};
use gateway_model::{observation::Observation, view::AlertKind};
use gateway_store::alarms::Episode;

use super::{
    people::{admit_patient, id},
    *,
};
use crate::fixtures::{Clinic, by};

/// P001 with an arrest that began ten days before it was raised, and `count` ended alarms after it.
async fn arrest_and(count: u64, patient: &str, priority: Priority) -> Clinic {
    let clinic = Clinic::new().await;
    admit_patient(&clinic.ward, "A").await;
    let found = Finding { since: Some(Duration::from_secs(10 * 86_400)), ..Finding::of(Priority::High) };
    clinic.ward.with_alarms(|state, now| {
        state.monitor.alarms_mut().find(Some(&id("P001")), Condition::NoHeartbeat, Some(found), now);
    });
    clinic.wait(7).await;
    clinic.accept("Ann");
    clinic.ward.with_alarms(|state, now| {
        let mut alarm = state.monitor.alarms().iter().next().unwrap().clone();
        (alarm.patient, alarm.condition, alarm.priority) = (Some(id(patient)), Condition::Help, priority);
        for _ in 0..count {
            alarm.number += 1;
            state.journal.push_alarm(Episode { alarm: alarm.clone(), ended: Some(now.wall) });
        }
    });
    clinic
}

async fn handover(ward: &Ward) -> String {
    let (since, style) =
        (UnixMillis(ward.now().wall.0 - 3_600_000), gateway_reports::handover::Style::Linked);
    handover::page(ward, |_| true, true, since, Language::English, style).await.unwrap()
}

#[tokio::test]
async fn the_handover_has_every_alarm_that_called_whether_stored_or_pending() {
    for (priority, rows) in [(Priority::Low, 1), (Priority::Medium, 211)] {
        let clinic = arrest_and(210, "P001", priority).await;
        for _ in ["pending", "stored"] {
            let page = handover(&clinic.ward).await;
            assert!(page.contains("<td>NO HEARTBEAT"), "{page}");
            assert_eq!(page.matches("<td>Ann, accepted after 7.0 s").count(), rows);
            clinic.ward.write_journal().await.unwrap();
        }
    }
}

#[tokio::test]
async fn messages_do_not_push_an_emergency_out_of_the_handover() {
    let clinic = arrest_and(0, "P001", Priority::Low).await;
    for (kind, text) in [(AlertKind::Emergency, "Fire")].into_iter().chain([(AlertKind::Message, "Tea"); 200])
    {
        let expires_in = Duration::from_secs(60);
        let request = AlertRequest { kind, text: text.into(), to: None, expires_in, cancels: None, by: by() };
        clinic.ward.broadcasts().raise_alert(request).await.unwrap();
    }
    assert!(handover(&clinic.ward).await.contains(": Fire</h2>"));
}

#[tokio::test]
async fn handover_notes_truncated_observations() {
    let clinic = arrest_and(0, "P001", Priority::Low).await;
    for (count, is_cut) in [(99, false), (2, true)] {
        for _ in 0..count {
            let observation = Observation { pulse: Some(70.0), ..Observation::default() };
            clinic.ward.observations().observe(&id("P001"), observation, &by()).await.unwrap();
        }
        assert_eq!(handover(&clinic.ward).await.contains("Only the last 100 are shown."), is_cut);
    }
}

#[tokio::test]
async fn hidden_patients_do_not_use_up_the_list_of_past_alarms() {
    let clinic = arrest_and(600, "P002", Priority::Low).await;
    clinic.ward.write_journal().await.unwrap();
    let own = clinic.ward.records().visible_alarms(15, |patient| *patient == id("P001")).await.unwrap();
    assert_eq!(Vec::from_iter(own.iter().map(|alarm| alarm.alarm)), [1]);
    assert_eq!(clinic.ward.records().visible_alarms(15, |_| true).await.unwrap().len(), 15);
}

#[tokio::test]
async fn late_alarms_count_in_the_shift_that_was_notified() {
    let clinic = arrest_and(600, "P001", Priority::High).await;
    clinic.ward.write_journal().await.unwrap();
    let calls = clinic.ward.records().shifts().await.unwrap().shifts.remove(0).calls;
    assert_eq!((calls.alarms, calls.unanswered, calls.taken_after_ms), (601, 0, Some(7_000)));
}

#[tokio::test]
async fn technical_events_do_not_push_an_alarm_out_of_the_feed() {
    let ward = &arrest_and(0, "P001", Priority::Low).await.ward;
    (0..600).for_each(|_| ward.log_event(JournalEvent::KeyRotated {}));
    ward.write_journal().await.unwrap();
    let events = ward.records().recent_events(2, JournalEvent::is_for_ward).await.unwrap();
    assert_eq!(events.len(), 2);
    assert!(events.iter().all(|event| matches!(event.happening, JournalEvent::Alarm { .. })), "{events:?}");
}

#[tokio::test]
async fn alarm_that_ended_unaccepted_keeps_its_priority_in_the_history() {
    let clinic = Clinic::new().await;
    admit_patient(&clinic.ward, "A").await;
    for found in [Some(Finding::of(Priority::High)), None] {
        clinic.ward.with_alarms(|state, now| {
            state.monitor.alarms_mut().find(Some(&id("P001")), Condition::NoData, found, now);
        });
    }
    clinic.ward.write_journal().await.unwrap();
    let past = clinic.ward.records().visible_alarms(15, |_| true).await.unwrap();
    let listed = Vec::from_iter(past.iter().map(|alarm| (alarm.priority, alarm.ended.is_some())));
    assert_eq!(listed, [(Priority::High, true)]);
}
