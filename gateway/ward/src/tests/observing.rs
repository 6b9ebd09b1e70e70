//! Tests of NEWS2 computed from device readings and manual observations.

use std::time::Duration;

use ::alarms::{Condition, Priority as Urgency};
use gateway_model::{
    news2::{Consciousness, Part, Risk},
    observation::Observation,
    view::{AlarmView, News2View},
};
use protocol::{reading::Reason, vitals::KnownQuantity};

use super::{
    alarms::{BODY, Bed, TestReading},
    people::id,
    *,
};
use crate::fixtures::restarted;

const WELL: [TestReading; 3] = [
    (KnownQuantity::HEART_RATE, Ok(75)),
    (KnownQuantity::SPO2, Ok(97)),
    (KnownQuantity::RESPIRATION, Ok(16)),
];
/// Readings that score 2 NEWS2 points each while staying within their alarm limits.
const ILL: [TestReading; 3] = [
    (KnownQuantity::HEART_RATE, Ok(115)),
    (KnownQuantity::SPO2, Ok(93)),
    (KnownQuantity::RESPIRATION, Ok(22)),
];

fn at_the_bed() -> Observation {
    Observation {
        systolic: Some(105.0),
        diastolic: Some(70.0),
        oxygen: Some(false),
        consciousness: Some(Consciousness::Alert),
        temperature: Some(37.0),
        ..Observation::default()
    }
}

async fn observe(ward: &Ward, observation: Observation) -> News2View {
    ward.observations().observe(&id("P001"), observation, &Actor::program("Nurse A")).await.unwrap()
}

#[tokio::test]
async fn rising_news2_alarms_with_all_values_within_limits() {
    let mut bed = Bed::new().await;
    let seen = bed.send_readings(BODY, &WELL).await;
    assert!(seen.news2.is_none(), "there is no score without an observation");
    let score = bed.ward.observations().news2(Some(&id("P001"))).unwrap().remove(0);
    assert_eq!(
        (score.total, &*score.missing),
        (None, &[Part::Oxygen, Part::Systolic, Part::Consciousness, Part::Temperature][..])
    );
    let score = observe(&bed.ward, at_the_bed()).await;
    assert_eq!((score.total, score.risk), (Some(1), Risk::Low));
    let by = score.parts.iter().map(|part| part.by.is_some()).collect::<Vec<_>>();
    assert_eq!(by, [false, false, true, true, false, true, true]);
    let mut seen = bed.send_readings(BODY, &ILL).await;
    assert_eq!(seen.news2.as_ref().map(|score| (score.total, score.risk)), Some((Some(7), Risk::High)));
    assert!(seen.needs.is_empty(), "{:?}", seen.needs);
    for _ in 0..31 {
        bed.wait(10);
        seen = bed.send_readings(BODY, &ILL).await;
    }
    let need = &seen.needs[0];
    assert_eq!((need.condition, need.priority), (Condition::Score, Urgency::High));
    assert_eq!(need.text, "NEWS2 7: critical care NOW");
    // After the sensor slips and the gateway restarts, the high score stays until new values arrive.
    let slipped = ILL.map(|(known, _)| (known, Err(Reason::LEAD_OFF)));
    assert_eq!(bed.send_readings(BODY, &slipped).await.news2.unwrap().shown, 7);
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    let seen = bed.send_readings(BODY, &slipped).await;
    let score = seen.news2.unwrap();
    assert_eq!((score.total, score.risk), (None, Risk::Incomplete));
    assert_eq!((score.shown, score.shown_risk), (7, Risk::High));
    assert!(seen.needs.iter().any(|need| need.condition == Condition::Score));
    let seen = bed.send_readings(BODY, &WELL).await;
    assert_eq!(seen.news2.unwrap().total, Some(1));
    assert!(has_alarm_after(&mut bed, &WELL, 60).await, "the alarm is latched");
    bed.accept_calls();
    assert!(!has_alarm_after(&mut bed, &WELL, 60).await);
}

/// Whether the NEWS2 alarm is open after sending these readings for `seconds`.
async fn has_alarm_after(bed: &mut Bed, readings: &[TestReading], seconds: u64) -> bool {
    let mut seen = bed.send_readings(BODY, readings).await;
    for _ in 0..seconds / 10 {
        bed.wait(10);
        seen = bed.send_readings(BODY, readings).await;
    }
    seen.needs.iter().any(|need| need.condition == Condition::Score)
}

#[tokio::test]
async fn brief_news2_dip_ends_the_alarm_only_if_observed() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &ILL).await;
    observe(&bed.ward, Observation { systolic: Some(120.0), ..at_the_bed() }).await;
    for _dip in 0..2 {
        assert!(has_alarm_after(&mut bed, &ILL, 10).await);
        assert!(has_alarm_after(&mut bed, &WELL, 40).await);
        assert_eq!(
            bed.send_readings(BODY, &WELL).await.needs[0].text,
            "NEWS2 0, was 6: clears if stable for 1 min"
        );
    }
    observe(&bed.ward, at_the_bed()).await;
    assert!(!has_alarm_after(&mut bed, &WELL, 0).await);
}

#[tokio::test]
async fn abnormal_observation_alarms_immediately() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &WELL).await;
    observe(&bed.ward, Observation { systolic: Some(85.0), ..at_the_bed() }).await;
    let need = |needs: &[AlarmView]| needs.iter().map(|need| (need.condition, need.priority)).next();
    let seen = bed.send_readings(BODY, &WELL).await;
    assert_eq!(need(&seen.needs), Some((Condition::Score, Urgency::Low)), "3 points in a single parameter");
    let confused = Observation { consciousness: Some(Consciousness::Confusion), ..Observation::default() };
    observe(&bed.ward, confused).await;
    let seen = bed.send_readings(BODY, &WELL).await;
    let alarms: Vec<_> = seen.needs.iter().map(|need| (need.condition, need.priority)).collect();
    for condition in [Condition::Score, Condition::Consciousness] {
        assert!(alarms.contains(&(condition, Urgency::Medium)), "{alarms:?}");
    }
}

#[tokio::test]
async fn overdue_observation_raises_a_low_alarm() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &WELL).await;
    let due = |ward: &Ward| event::rfc3339(ward.now().wall + Duration::from_secs(6 * 3_600));
    let before = due(&bed.ward);
    let next = observe(&bed.ward, at_the_bed()).await.next.unwrap();
    assert!((before..=due(&bed.ward)).contains(&next), "{next}");
    bed.wait(6 * 3_600);
    let seen = bed.send_readings(BODY, &WELL).await;
    assert_eq!(
        seen.news2.as_ref().unwrap().due,
        [Part::Oxygen, Part::Systolic, Part::Consciousness, Part::Temperature]
    );
    let need = seen.needs.iter().find(|need| need.condition == Condition::ObservationDue).unwrap();
    assert_eq!((need.priority, need.call.as_ref()), (Urgency::Low, None));
    observe(&bed.ward, at_the_bed()).await;
    assert!(bed.send_readings(BODY, &WELL).await.needs.is_empty());
}

#[tokio::test]
async fn spo2_scale_2_records_who_ordered_it() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(KnownQuantity::SPO2, Ok(90))]).await;
    let oxygen = |score: News2View| (score.scale, score.parts[1].points, score.ordered_by);
    let (patient, by) = (id("P001"), Actor::program("Doctor B"));
    assert_eq!(oxygen(bed.ward.observations().news2(Some(&patient)).unwrap().remove(0)), (1, Some(3), None));
    let ordered = bed.ward.observations().order_scale(&patient, true, &by).await.unwrap();
    assert_eq!(oxygen(ordered), (2, Some(0), Some("Doctor B".into())));
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(bed.ward.observations().news2(Some(&patient)).unwrap()[0].scale, 2);
    let messages =
        journal_messages(&bed.ward, |event| matches!(event, JournalEvent::OxygenScale { .. })).await;
    assert_eq!(messages, ["Doctor B prescribed NEWS2 SpO2 scale 2 for P001"]);
    assert_eq!(oxygen(bed.ward.observations().order_scale(&patient, false, &by).await.unwrap()).0, 1);
}

/// Returns the complete and the displayed NEWS2 score for normal readings plus this one value.
async fn scored(bed: &mut Bed, known: KnownQuantity, value: i32) -> (Option<u8>, u8) {
    let score = bed.send_readings(BODY, &[&WELL[..], &[(known, Ok(value))]].concat()).await.news2.unwrap();
    (score.total, score.shown)
}

#[tokio::test]
async fn current_measured_pressure_counts_unless_observed_is_worse() {
    let mut bed = Bed::new().await;
    observe(&bed.ward, at_the_bed()).await;
    assert_eq!(scored(&mut bed, KnownQuantity::SYSTOLIC, 120).await, (Some(1), 1));
    assert_eq!(scored(&mut bed, KnownQuantity::SYSTOLIC, 88).await, (Some(3), 3));
    assert_eq!(scored(&mut bed, KnownQuantity::SYSTOLIC, 25).await, (Some(3), 3));
    bed.wait(4 * 3_600 + 1);
    observe(&bed.ward, Observation { systolic: None, diastolic: None, ..at_the_bed() }).await;
    let score = bed.send_readings(BODY, &WELL).await.news2.unwrap();
    assert_eq!((score.total, score.shown, score.missing), (None, 3, vec![Part::Systolic]));
}

#[tokio::test]
async fn device_can_report_oxygen_but_only_staff_can_record_air() {
    let mut bed = Bed::new().await;
    observe(&bed.ward, at_the_bed()).await;
    assert_eq!(scored(&mut bed, KnownQuantity::FIO2, 21).await, (Some(1), 1));
    assert_eq!(scored(&mut bed, KnownQuantity::FIO2, 28).await, (Some(3), 3));
    assert_eq!(scored(&mut bed, KnownQuantity::FIO2, 21).await, (None, 3));
    assert_eq!(observe(&bed.ward, at_the_bed()).await.total, Some(1));
}

#[tokio::test]
async fn anomaly_score_is_excluded_from_news2_alarms_and_patient_app() {
    let (mut bed, anomaly) = (Bed::new().await, KnownQuantity::ANOMALY_SCORE);
    observe(&bed.ward, at_the_bed()).await;
    assert_eq!(scored(&mut bed, anomaly, 1).await, (Some(1), 1));
    assert!(!::alarms::is_evaluated(&anomaly.code.into()));
    let now = bed.ward.now();
    let own =
        bed.ward.read_monitor(|monitor, cx| monitor.own_vitals(cx, &id("P001"), now)).unwrap().quantities;
    assert!(!own.is_empty() && own.iter().all(|quantity| quantity.code != anomaly.code));
}

#[tokio::test]
async fn news2_advice_follows_the_score_not_the_priority() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &WELL).await;
    observe(&bed.ward, Observation { systolic: Some(85.0), ..at_the_bed() }).await;
    let fast = [(KnownQuantity::HEART_RATE, Ok(115)), WELL[1], WELL[2]];
    for (wait, readings, priority, text) in [
        (0, WELL, Urgency::Low, "NEWS2 3: ask a doctor"),
        (0, fast, Urgency::Low, "NEWS2 5, rising: doctor NOW"),
        (31, fast, Urgency::Medium, "NEWS2 5: doctor NOW"),
        (0, ILL, Urgency::Medium, "NEWS2 9, rising: critical care NOW"),
        (0, WELL, Urgency::Medium, "NEWS2 3, was 9: ask a doctor"),
    ] {
        for _ in 0..wait {
            bed.send_readings(BODY, &readings).await;
            bed.wait(10);
        }
        let need = bed.send_readings(BODY, &readings).await.needs.remove(0);
        assert_eq!((need.priority, &*need.text), (priority, text));
    }
}

#[tokio::test]
async fn handover_shows_each_signs_latest_observation() {
    let bed = Bed::new().await;
    observe(&bed.ward, Observation { temperature: Some(36.1), ..Observation::default() }).await;
    let ill = Observation { temperature: Some(38.4), oxygen: Some(true), ..at_the_bed() };
    observe(&bed.ward, ill).await;
    bed.wait(13 * 3_600);
    observe(&bed.ward, Observation { pulse: Some(80.0), ..Observation::default() }).await;
    let (since, style) =
        (UnixMillis(bed.ward.now().wall.0 - 3_600_000), gateway_reports::handover::Style::Linked);
    let page = handover::page(&bed.ward, |_| true, true, since, Language::English, style).await.unwrap();
    for expected in [
        "NEWS2 at least 4 (incomplete)",
        "OVERDUE, scored with the last recorded value: air or oxygen, systolic blood pressure, consciousness, body temperature.",
        "Missing: respiratory rate, SpO₂.",
        "<td>blood pressure 105/70, A: alert, on oxygen, 38.4 °C</td>",
        "<td>pulse 80</td>",
    ] {
        assert!(page.contains(expected), "{expected}: {page}");
    }
    assert!(!page.contains("36.1"), "a superseded temperature from an earlier shift is omitted");
}

#[tokio::test]
async fn worse_observed_respiration_survives_a_restart() {
    for (counted, seconds, points) in [(&[23.0][..], 1, 2), (&[23.0, 16.0], 1, 0), (&[23.0], 7 * 3_600, 0)] {
        let mut bed = Bed::new().await;
        bed.send_readings(BODY, &WELL).await;
        for breaths in counted {
            observe(&bed.ward, Observation { respiration: Some(*breaths), ..at_the_bed() }).await;
            bed.wait(seconds);
        }
        bed.ward = restarted(&bed.ward).await;
        let score = bed.ward.observations().news2(Some(&id("P001"))).unwrap().remove(0);
        let breaths = score.parts.iter().find(|part| part.part == Part::Respiration).unwrap();
        assert_eq!(breaths.points.unwrap_or_default(), points, "{counted:?}");
        assert!(
            !score.due.contains(&Part::Respiration),
            "respiration is not due, because the device measures it"
        );
    }
}

#[tokio::test]
async fn high_news2_alarms_again_when_standby_ends() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &ILL).await;
    observe(&bed.ward, at_the_bed()).await;
    bed.accept_calls();
    let (until, by) = (bed.ward.now().wall + Duration::from_secs(20), Actor::program("Nurse A"));
    bed.ward.admissions().standby(&id("P001"), Some(until), &by).await.unwrap();
    assert_eq!(bed.send_readings(BODY, &ILL).await.needs, []);
    bed.wait(21);
    assert_eq!(bed.send_readings(BODY, &ILL).await.needs[0].text, "NEWS2 7: critical care NOW");
    let (since, style) = (UnixMillis(until.0 - 3_600_000), gateway_reports::handover::Style::Linked);
    bed.ward.write_journal().await.unwrap();
    let page = handover::page(&bed.ward, |_| true, true, since, Language::English, style).await.unwrap();
    assert_eq!(page.matches(", ended by standby</td>").count(), 1, "{page}");
}

#[tokio::test]
async fn withdrawn_observation_stays_excluded_after_restart() {
    let (mut bed, patient, by) = (Bed::new().await, id("P001"), Actor::program("Nurse B"));
    bed.send_readings(BODY, &WELL).await;
    observe(&bed.ward, at_the_bed()).await;
    bed.wait(5);
    bed.send_readings(BODY, &WELL).await;
    let collapsed = Observation {
        systolic: Some(70.0),
        pulse: Some(140.0),
        consciousness: "U".parse().ok(),
        ..Observation::default()
    };
    assert_eq!(observe(&bed.ward, collapsed).await.total, Some(9));
    let numbers: Vec<u64> =
        bed.ward.observations().observed(&patient).await.unwrap().iter().map(|one| one.number).collect();

    let after = bed.ward.observations().withdraw_observation(&patient, numbers[0], &by).await.unwrap();
    assert_eq!(after.total, Some(1));
    bed.accept_calls();
    assert_eq!(bed.send_readings(BODY, &WELL).await.needs, []);
    let kept = bed.ward.observations().observed(&patient).await.unwrap();
    assert_eq!(
        kept.iter().map(|one| one.withdrawn_by.clone()).collect::<Vec<_>>(),
        [Some(by.to_string()), None]
    );
    for number in [numbers[0], 99] {
        let refused = bed.ward.observations().withdraw_observation(&patient, number, &by).await.unwrap_err();
        assert!(refused.to_string().contains("no such observation"), "{refused}");
    }
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(bed.send_readings(BODY, &WELL).await.news2.unwrap().total, Some(1));

    bed.ward.observations().withdraw_observation(&patient, numbers[1], &by).await.unwrap();
    assert!(
        bed.send_readings(BODY, &WELL).await.news2.is_none(),
        "there is no score once all observations are withdrawn"
    );
}

#[tokio::test]
async fn observed_fever_alarms_until_remeasured_or_due() {
    let mut bed = Bed::new().await;
    let fever = Observation { temperature: Some(39.6), ..at_the_bed() };
    let describe =
        |needs: Vec<AlarmView>| needs.into_iter().map(|need| (need.priority, need.text)).collect::<Vec<_>>();
    bed.send_readings(BODY, &WELL).await;
    observe(&bed.ward, fever.clone()).await;
    assert_eq!(
        describe(bed.send_readings(BODY, &WELL).await.needs),
        [(Urgency::Medium, "observed TEMP 39.6: outside limits".into())]
    );
    observe(&bed.ward, at_the_bed()).await;
    assert_eq!(bed.send_readings(BODY, &WELL).await.needs, []);
    observe(&bed.ward, fever).await;
    bed.accept_calls();
    bed.wait(6 * 3_600);
    assert_eq!(
        describe(bed.send_readings(BODY, &WELL).await.needs),
        [(Urgency::Low, "observation due".into())]
    );
}

/// Waits one second, records the observation, then withdraws it.
async fn mistake(bed: &mut Bed, observation: Observation) -> News2View {
    bed.wait(1);
    observe(&bed.ward, observation).await;
    let number = bed.ward.observations().observed(&id("P001")).await.unwrap()[0].number;
    bed.ward
        .observations()
        .withdraw_observation(&id("P001"), number, &Actor::program("Nurse B"))
        .await
        .unwrap()
}

#[tokio::test]
async fn withdrawal_restores_the_replaced_abnormal_value() {
    let good = Observation {
        respiration: Some(16.0),
        spo2: Some(97.0),
        pulse: Some(75.0),
        ..Observation::default()
    };
    // The abnormal value was observed by a nurse, while the device reads normal.
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &WELL).await;
    observe(&bed.ward, Observation { respiration: Some(26.0), ..at_the_bed() }).await;
    assert_eq!(mistake(&mut bed, good.clone()).await.total, Some(4));
    // The abnormal values came from a device whose sensor has since slipped.
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &ILL).await;
    observe(&bed.ward, at_the_bed()).await;
    let slipped = ILL.map(|(known, _)| (known, Err(Reason::LEAD_OFF)));
    bed.send_readings(BODY, &slipped).await;
    assert_eq!(mistake(&mut bed, good).await.shown, 7);
    assert!(has_alarm_after(&mut bed, &slipped, 0).await);
    // After a restart, the abnormal score survives only in its alarm.
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(
        mistake(&mut bed, Observation { temperature: Some(36.8), ..Observation::default() }).await.shown,
        7
    );
}

#[tokio::test]
async fn observed_value_alarms_regardless_of_device_readings() {
    let mut bed = Bed::new().await;
    let device = [(KnownQuantity::SPO2, Ok(91))];
    bed.send_readings(BODY, &device).await;
    observe(
        &bed.ward,
        Observation {
            spo2: Some(85.0),
            systolic: Some(70.0),
            diastolic: Some(40.0),
            ..Observation::default()
        },
    )
    .await;
    let texts: Vec<String> =
        bed.send_readings(BODY, &device).await.needs.into_iter().map(|need| need.text).collect();
    assert_eq!(
        texts[1..],
        [
            "observed SpO2 85: outside limits",
            "observed SYS 70: outside limits",
            "observed MAP 50: outside limits"
        ]
    );
}

#[tokio::test]
async fn history_marks_the_effects_of_a_withdrawn_observation() {
    let (mut bed, patient) = (Bed::new().await, id("P001"));
    let collapsed = Observation {
        systolic: Some(70.0),
        diastolic: None,
        consciousness: "U".parse().ok(),
        ..at_the_bed()
    };
    for observation in
        [collapsed, Observation { temperature: Some(37.5), ..Observation::default() }, at_the_bed()]
    {
        bed.send_readings(BODY, &WELL).await;
        observe(&bed.ward, observation).await;
        bed.wait(6);
    }
    let recorded_totals = async || {
        bed.ward.write_journal().await.unwrap();
        let totals: Vec<_> =
            bed.ward.observations().observed(&patient).await.unwrap().iter().map(|one| one.total).collect();
        let alarms = bed.ward.monitoring().past_alarms(Some(patient.clone()), 9).await.unwrap();
        (totals, alarms.into_iter().find(|alarm| alarm.condition == Condition::Score).unwrap().origin)
    };
    assert_eq!(recorded_totals().await, (vec![Some(1), Some(6), Some(6)], None));
    bed.ward.observations().withdraw_observation(&patient, 1, &Actor::program("Nurse B")).await.unwrap();
    assert_eq!(
        recorded_totals().await,
        (vec![Some(1), None, Some(6)], Some("after a mistaken observation".into()))
    );
}

#[tokio::test]
async fn withdrawal_undoes_only_its_own_priority_and_deadline() {
    let collapsed =
        Observation { systolic: Some(70.0), consciousness: "U".parse().ok(), ..Observation::default() };
    let urgencies = |needs: Vec<AlarmView>| {
        needs.into_iter().map(|need| (need.condition, need.priority)).collect::<Vec<_>>()
    };
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &WELL).await;
    observe(&bed.ward, Observation { systolic: Some(120.0), respiration: Some(26.0), ..at_the_bed() }).await;
    bed.wait(2_400);
    bed.accept_calls();
    let before = urgencies(bed.send_readings(BODY, &WELL).await.needs);
    assert_eq!((before.len(), before[1]), (2, (Condition::Score, Urgency::Low)));
    mistake(&mut bed, collapsed).await;
    bed.accept_calls();
    assert_eq!(urgencies(bed.send_readings(BODY, &WELL).await.needs), before);

    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &ILL).await;
    mistake(&mut bed, Observation { temperature: Some(37.0), ..Observation::default() }).await;
    assert_eq!(
        urgencies(bed.send_readings(BODY, &ILL).await.needs),
        [(Condition::Score, Urgency::Medium)],
        "device readings alone still raise the alarm"
    );
    bed.ward.write_journal().await.unwrap();
    assert_eq!(bed.ward.monitoring().alarm(1).await.unwrap().alarm.origin, None);
}

#[tokio::test]
async fn withdrawal_after_a_restart_clears_its_alarm() {
    let mut bed = Bed::new().await;
    observe(
        &bed.ward,
        Observation { systolic: Some(70.0), consciousness: "U".parse().ok(), ..Observation::default() },
    )
    .await;
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert!(has_alarm_after(&mut bed, &WELL, 0).await);
    bed.ward.observations().withdraw_observation(&id("P001"), 1, &Actor::program("Nurse B")).await.unwrap();
    bed.accept_calls();
    assert_eq!(bed.send_readings(BODY, &WELL).await.needs, []);
}
