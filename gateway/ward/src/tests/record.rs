//! Tests of corrections to a patient's record: late rounds, devices on the wrong person, and entries on two copies.

use ::alarms::{Condition, Latch, Sign};
use gateway_model::{
    news2::Consciousness,
    observation::Observation,
    record::{Field, Fields},
    view::News2View,
};
use gateway_store::retention::RetentionPolicy;
use protocol::reading::Reason;

use super::{
    alarms::{BODY, Bed, HEART},
    people::{admit_patient, beds, id},
    *,
};
use crate::fixtures::{admitted, by, restarted, started};

fn round(respiration: f64, pulse: f64, systolic: f64) -> Observation {
    Observation {
        respiration: Some(respiration),
        pulse: Some(pulse),
        systolic: Some(systolic),
        spo2: Some(97.0),
        oxygen: Some(false),
        consciousness: Some(Consciousness::Alert),
        temperature: Some(37.0),
        ..Observation::default()
    }
}

pub(super) async fn observe(
    ward: &Ward,
    observation: Observation,
    minutes_ago: u64,
) -> Result<News2View, PeopleError> {
    let at = (minutes_ago > 0).then(|| UnixMillis(ward.now().wall.0 - minutes_ago * 60_000));
    ward.observations().record_observation(&id("P001"), observation, at, None, &by()).await
}

async fn score_alarms(ward: &Ward) -> usize {
    beds(ward).await[0].needs.iter().filter(|alarm| alarm.condition == Condition::Score).count()
}

#[tokio::test]
async fn late_normal_round_neither_lowers_the_score_nor_ends_its_alarm() {
    let mut bed = Bed::new().await;
    bed.wait(3 * 3_600);
    assert_eq!(observe(&bed.ward, round(26.0, 115.0, 95.0), 0).await.unwrap().total, Some(7));
    let score = observe(&bed.ward, round(16.0, 70.0, 120.0), 120).await.unwrap();
    assert_eq!((score.total, score_alarms(&bed.ward).await), (Some(7), 1));
    let all =
        bed.ward.observations().observed_between(&id("P001"), UnixMillis(0)..UnixMillis(u64::MAX)).await;
    let listed: Vec<_> = all.unwrap().iter().map(|one| (one.total, one.entered.is_some())).collect();
    assert_eq!(listed, [(Some(7), false), (Some(0), true)]);
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(bed.ward.observations().news2(Some(&id("P001"))).unwrap()[0].shown, 7);
    assert_eq!(observe(&bed.ward, round(16.0, 70.0, 120.0), 8 * 24 * 60).await.unwrap_err().code(), "usage");
}

#[tokio::test]
async fn late_dangerous_round_alarms_if_it_is_the_latest() {
    let bed = Bed::new().await;
    bed.wait(3 * 3_600);
    observe(&bed.ward, round(26.0, 115.0, 95.0), 120).await.unwrap();
    assert_eq!(score_alarms(&bed.ward).await, 1);
    // A round from before the first admission belongs to this stay.
    observe(&bed.ward, round(16.0, 70.0, 120.0), 200).await.unwrap();
    let listed = bed.ward.observations().observed(&id("P001")).await.unwrap();
    assert_eq!(Vec::from_iter(listed.iter().map(|one| one.earlier_stay)), [false, false]);
}

#[tokio::test]
async fn wrong_patient_readings_leave_the_score_but_their_alarm_calls_again() {
    let mut bed = Bed::new().await;
    let patient = id("P001");
    observe(&bed.ward, Observation { pulse: None, ..round(16.0, 0.0, 120.0) }, 0).await.unwrap();
    for _ in 0..12 {
        bed.wait(5);
        bed.send_readings(BODY, &[(HEART, Ok(190))]).await;
    }
    assert_eq!(beds(&bed.ward).await[0].news2.as_ref().unwrap().shown, 3);
    bed.accept_calls();
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    let in_flight = bed.send_readings(BODY, &[(HEART, Ok(190))]).await;
    assert!(in_flight.readings.is_empty(), "a sample that crosses the revocation is not shown");
    for _restart in 0..2 {
        bed.wait(600);
        let seen = beds(&bed.ward).await.remove(0);
        let latched =
            seen.needs.iter().find(|alarm| alarm.condition == Condition::TooHigh(Sign::HeartRate)).unwrap();
        assert_eq!(
            (latched.course.latch, &latched.owner, seen.news2.unwrap().shown),
            (Some(Latch::WrongPatient), &None, 0)
        );
        bed.ward.write_journal().await.unwrap();
        bed.ward = restarted(&bed.ward).await;
    }
    let marks = bed.ward.admissions().record(&patient, None).await.unwrap().entries;
    assert!(
        bed.ward
            .admissions()
            .withdraw_entry(&patient, marks[0].number, &by())
            .await
            .unwrap()
            .withdrawn
            .is_some()
    );
    let needs = beds(&bed.ward).await.remove(0).needs;
    assert!(
        !needs.is_empty() && needs.iter().all(|alarm| alarm.course.latch != Some(Latch::WrongPatient)),
        "{needs:?}"
    );
}

#[tokio::test]
async fn accepted_asystole_of_the_wrong_patient_calls_again() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(HEART, Err(Reason::NO_BEAT))]).await;
    bed.accept_calls();
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    let needs = beds(&bed.ward).await.remove(0).needs;
    let alarm = needs.iter().find(|alarm| alarm.condition == Condition::NoHeartbeat).unwrap();
    assert_eq!((alarm.course.latch, &alarm.owner), (Some(Latch::WrongPatient), &None));
}

#[tokio::test]
async fn closed_alarms_of_the_wrong_patient_call_once_per_condition() {
    let mut bed = Bed::new().await;
    let high = async |bed: &Bed| {
        let needs = beds(&bed.ward).await.remove(0).needs.into_iter();
        let high = needs.filter(|alarm| alarm.condition == Condition::TooHigh(Sign::HeartRate));
        Vec::from_iter(high.map(|alarm| (alarm.alarm, alarm.course.latch, alarm.owner)))
    };
    let mut last = 0;
    for rate in [190, 70, 190, 70] {
        for _ in 0..60 {
            bed.wait(5);
            bed.send_readings(BODY, &[(HEART, Ok(rate))]).await;
        }
        last = high(&bed).await.first().map_or(last, |alarm| alarm.0);
        bed.accept_calls();
    }
    assert_eq!(high(&bed).await, []);
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(high(&bed).await, [(last, Some(Latch::WrongPatient), None)]);
    bed.accept_calls();
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap_err();
    assert_eq!(high(&bed).await, [], "a repeated mark calls no one");
    let number = bed.ward.admissions().record(&id("P001"), None).await.unwrap().entries[0].number;
    bed.ward.admissions().withdraw_entry(&id("P001"), number, &by()).await.unwrap();
    bed.wait(60);
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    assert_eq!(high(&bed).await, [(last, Some(Latch::WrongPatient), None)], "a new mark calls again");
}

/// Stores a sample with this heart rate, and evaluates it.
async fn store_heart_rate(bed: &mut Bed, rate: i32) {
    let samples = vec![bed.sample(0, &[(HEART, Ok(rate))])];
    bed.ward.show_vitals(BODY, &id("P001"), UnixMillis(0), &samples, true);
    let batch = VitalsBatch { previous: [0; 32], samples };
    bed.ward.commit_vitals(BODY, Arc::new(vec![batch])).await.unwrap().unwrap();
}

#[tokio::test]
async fn earlier_assignment_is_marked_without_touching_the_current_one() {
    let (mut bed, name, patient) = (Bed::new().await, BODY.to_string(), id("P001"));
    store_heart_rate(&mut bed, 61).await;
    bed.wait(600);
    let since = bed.ward.now().wall;
    store_heart_rate(&mut bed, 62).await;
    bed.wait(600);
    bed.ward.pairing().revoke(ClientKind::Wearable, &name, &by()).await.unwrap();
    bed.wait(600);
    bed.session = admitted(&bed.ward, "ABC-DEF-GH3").await;
    for _ in 0..12 {
        bed.wait(5);
        store_heart_rate(&mut bed, 190).await;
    }
    let between = Some(UnixMillis(since.0 + 900_000));
    assert!(bed.ward.pairing().revoke_wrong_patient(&name, None, between, &by()).await.is_err());
    let never = bed.ward.pairing().revoke_wrong_patient(&name, Some(id("P002")), None, &by()).await;
    assert!(never.unwrap_err().to_string().contains("never assigned to P002"));
    bed.ward.pairing().revoke_wrong_patient(&name, Some(patient.clone()), Some(since), &by()).await.unwrap();
    let kept = bed.ward.records().vitals(&patient, None, 99).await.unwrap();
    assert_eq!(Vec::from_iter(kept.iter().rev().take(2).map(|sample| sample.seq)), [1, 3]);
    let seen = beds(&bed.ward).await.remove(0);
    let alarm =
        seen.needs.iter().find(|alarm| alarm.condition == Condition::TooHigh(Sign::HeartRate)).unwrap();
    assert!(alarm.course.latch.is_none() && !seen.readings.is_empty(), "{seen:?}");
    assert!(bed.ward.pairing().find(ClientKind::Wearable, &name).await.is_ok());
}

#[tokio::test]
async fn ended_asystole_is_in_error_unless_another_device_had_an_ecg() {
    let mut bed = Bed::new().await;
    bed.wait(60);
    store_heart_rate(&mut bed, 70).await;
    bed.send_readings(BODY, &[(HEART, Err(Reason::NO_BEAT))]).await;
    let alarm =
        bed.ward.state().monitor.alarms().get(Some(&id("P001")), Condition::NoHeartbeat).unwrap().clone();
    let is_wrong = async || {
        let alarm = alarm.clone();
        bed.ward.store.read(move |view| view.is_of_wrong_patient(&alarm)).await.unwrap()
    };
    assert!(!is_wrong().await);
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    assert!(is_wrong().await);
    let mut of_later_stay = alarm.clone();
    of_later_stay.began.wall = alarm.began.wall + Duration::from_secs(86_400);
    assert!(!bed.ward.store.read(move |view| view.is_of_wrong_patient(&of_later_stay)).await.unwrap());
    let (own, sample) = (DeviceId::from_bytes([2; 16]), bed.sample(0, &[(HEART, Ok(70))]));
    let (patient, now) = (id("P001"), UnixMillis(bed.ward.now().wall.0 - 60_000));
    let stored = bed.ward.store.write(move |ledger| {
        ledger.bind_sender(
            own,
            &"own".parse().unwrap(),
            protocol::id::KeyId::from_bytes([2; 16]),
            &patient,
            now,
        )?;
        let batch = VitalsBatch { previous: [0; 32], samples: vec![sample] };
        ledger.append_vitals(own, &batch, None, now + Duration::from_secs(60))?;
        ledger.is_of_wrong_patient(&alarm)
    });
    assert!(!stored.await.unwrap());
}

#[tokio::test]
async fn mark_of_a_superseded_primary_changes_the_live_alarms() {
    let (old, mut new, patient) = (Bed::new().await, Bed::new().await, id("P001"));
    new.send_readings(BODY, &[(HEART, Err(Reason::NO_BEAT))]).await;
    new.accept_calls();
    old.wait(3);
    let mark = old.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    let exported = patient.clone();
    let own = new.ward.store.read(move |view| view.export_patient(&exported)).await.unwrap();
    let latch = async || {
        let page = old.ward.failover().export_entries(0).await.unwrap().unwrap();
        // Real copies share their patients' identities.
        let mut page = serde_json::json!(page);
        page["patients"] = serde_json::json!([own]);
        new.ward.failover().merge_entries(serde_json::from_value(page).unwrap()).await.unwrap();
        let needs = beds(&new.ward).await.remove(0).needs;
        needs.iter().find(|alarm| alarm.condition == Condition::NoHeartbeat).unwrap().course.latch
    };
    assert_eq!(latch().await, Some(Latch::WrongPatient));
    old.ward.admissions().withdraw_entry(&patient, mark.number, &by()).await.unwrap();
    assert_eq!(latch().await, Some(Latch::DeviceRemoved));
    let events = journal_messages(&new.ward, |event| matches!(event, JournalEvent::RecordEntry { .. })).await;
    assert_eq!(events.len(), 2, "{events:?}");
}

#[tokio::test]
async fn withdrawn_mark_restores_the_last_readings_to_the_score() {
    let (mut bed, patient) = (Bed::new().await, id("P001"));
    observe(&bed.ward, Observation { spo2: None, ..round(16.0, 70.0, 120.0) }, 0).await.unwrap();
    bed.send_readings(BODY, &[(KnownQuantity::SPO2, Ok(93))]).await;
    let shown = async || beds(&bed.ward).await[0].news2.as_ref().unwrap().shown;
    let mark = bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    assert_eq!(shown().await, 0);
    bed.ward.admissions().withdraw_entry(&patient, mark.number, &by()).await.unwrap();
    assert_eq!(shown().await, 2);
}

#[tokio::test]
async fn another_devices_last_reading_stays_in_the_score() {
    let (mut bed, oximeter) = (Bed::new().await, DeviceId::from_bytes([2; 16]));
    observe(&bed.ward, Observation { spo2: None, ..round(16.0, 70.0, 120.0) }, 0).await.unwrap();
    for reading in [Ok(85), Err(Reason::FINGER_OFF)] {
        bed.send_readings(oximeter, &[(KnownQuantity::SPO2, reading)]).await;
        bed.wait(1);
    }
    bed.ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    assert_eq!(beds(&bed.ward).await[0].news2.as_ref().unwrap().shown, 3);
}

#[tokio::test]
async fn late_round_of_the_previous_stay_alarms_without_being_scored() {
    let bed = Bed::new().await;
    let (patient, name) = (id("P001"), Fields::from([(Field::Name, "A".to_owned())]));
    observe(&bed.ward, round(26.0, 70.0, 120.0), 0).await.unwrap();
    bed.wait(600);
    assert_eq!(observe(&bed.ward, round(16.0, 70.0, 120.0), 5).await.unwrap().total, Some(0));
    bed.accept_calls();
    bed.ward.admissions().discharge(&patient, &by()).await.unwrap();
    bed.wait(60);
    bed.ward.admissions().admit_with(Some(patient), name, &by()).await.unwrap();
    observe(&bed.ward, round(26.0, 115.0, 95.0), 3).await.unwrap();
    assert_eq!((beds(&bed.ward).await[0].news2.is_none(), score_alarms(&bed.ward).await), (true, 1));
    let listed = async |shift| {
        let all = bed.ward.observations().observed_in_shift(&id("P001"), UnixMillis(shift)).await.unwrap();
        Vec::from_iter(all.iter().map(|one| (one.observation.pulse, one.earlier_stay)))
    };
    assert_eq!(listed(u64::MAX).await, [(Some(115.0), true)]);
    assert_eq!(listed(0).await, [115.0, 70.0, 70.0].map(|pulse| (Some(pulse), true)));
}

#[tokio::test]
async fn retention_in_minutes_is_reported_and_not_applied() {
    let bed = Bed::new().await;
    for (minutes, is_held) in [(6, true), (12 * 60, false)] {
        let period = Duration::from_secs(minutes * 60);
        let store = bed.ward.store.clone().keeping(RetentionPolicy { all: period, some: period });
        let ward = Ward::new(Arc::clone(&bed.ward.identity), store, Clock::start());
        assert_eq!(ward.maintenance().retention().warning().is_some(), is_held);
    }
}

#[tokio::test]
async fn entries_of_a_superseded_primary_are_merged_once() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (old, new) = (started(folders[0].path()).await, started(folders[1].path()).await);
    let (patient, allergy) = (id("P001"), |text: &str| Fields::from([(Field::Allergies, text.to_owned())]));
    admit_patient(&old, "A").await;
    let note = old.admissions().add_note(&patient, "Nil by mouth", &by()).await.unwrap();
    let merge = async || {
        new.failover().merge_entries(old.failover().export_entries(0).await.unwrap().unwrap()).await.unwrap();
    };
    merge().await;
    for (ward, text) in [(&old, "latex"), (&new, "iodine")] {
        ward.admissions().edit_record(&patient, allergy(text), Fields::new(), &by()).await.unwrap();
    }
    old.admissions().withdraw_entry(&patient, note.number, &by()).await.unwrap();
    for _ in 0..2 {
        merge().await;
        let record = new.admissions().record(&patient, None).await.unwrap();
        assert_eq!(record.person.facts.allergies.as_deref(), Some("iodine; latex"));
        assert_eq!((record.entries.len(), record.entries[3].withdrawn.is_some()), (4, true));
    }
}

#[tokio::test]
async fn default_limits_apply_to_new_stays_and_still_warn_about_a_child() {
    let mut bed = Bed::new().await;
    let set = async |ward: &Ward, range: &str| {
        let own = [(Sign::HeartRate, Some(range.parse().unwrap()))].into();
        ward.monitoring().set_default_limits(&own, &by()).await
    };
    for risky in ["off", "20..220"] {
        assert!(set(&bed.ward, risky).await.unwrap_err().to_string().contains("not safe for every patient"));
    }
    let first = set(&bed.ward, "45..130").await.unwrap();
    let born = 1970 + bed.ward.now().wall.0 / (365 * 86_400_000) - 3;
    let child = Fields::from([(Field::Name, "A".to_owned()), (Field::Born, format!("{born}-01-01"))]);
    bed.ward.admissions().admit_with(Some(id("P009")), child, &by()).await.unwrap();
    set(&bed.ward, "48..125").await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    let limits = async |patient| bed.ward.admissions().stored(&id(patient)).await.unwrap().limits;
    assert_eq!((limits("P001").await.own.len(), limits("P009").await), (0, first));
    assert_eq!(serde_json::json!(beds(&bed.ward).await.pop())["adult_limits"], true);
}
