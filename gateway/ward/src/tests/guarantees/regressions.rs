//! Regression tests for reported alarm bugs.

use serde_json::json;

use super::*;
use crate::{
    fixtures::{connection_at, pair_for, verified_login},
    state::devices::capabilities::MQTT_MONITOR,
};

#[tokio::test]
async fn extreme_bradycardia_is_urgent_and_scored() {
    for rate in [28, 18] {
        let mut scene = Scene::new().await;
        scene.run(6, &with(HR, rate));
        let call = scene.call();
        assert_eq!([&call["text"], &call["priority"]], [&format!("HR {rate} < 50"), "high"]);
        assert_eq!(call["origin"], "extreme value: check the patient, then the sensor");
        assert_eq!(scene.ward.observations().news2(Some(&id("P001"))).unwrap()[0].shown, 3);
    }
}

#[tokio::test]
async fn accepted_desaturation_calls_again_when_it_deepens_or_relapses() {
    let mut scene = Scene::new().await;
    for (pause, value) in [(0, 82), (0, 58), (90, 58)] {
        scene.run(pause, &with(SPO2, 91));
        scene.assert_quiet();
        scene.run(7, &with(SPO2, value));
        assert_eq!(scene.call()["text"], format!("SpO2 {value} < 90"));
        scene.accept("A");
    }
}

#[tokio::test]
async fn accepted_medium_alarm_reminds_after_30_minutes() {
    let mut scene = Scene::new().await;
    scene.run(11, &with(SPO2, 86));
    scene.accept("B");
    scene.run(1_799, &with(SPO2, 86));
    scene.assert_quiet();
    scene.run(1, &with(SPO2, 86));
    assert_eq!(scene.call()["text"], "reminder: SpO2 86 < 90");
}

#[tokio::test]
async fn accepted_score_calls_again_when_it_rises() {
    let mut scene = Scene::new().await;
    scene.observe(news2_of_7()).await;
    scene.accept("A");
    scene.run(10, &normal());
    scene.observe(json!({"consciousness": "V"})).await;
    assert_eq!(scene.call()["value"], 10.0);
}

#[tokio::test]
async fn arrest_during_a_network_gap_is_reported_late() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(22, &arrest());
    scene.run(30, &normal());
    scene.reconnect(true);
    assert_eq!(scene.call()["text"], "NO HEARTBEAT for 25 s, reported late: check the patient");
}

#[tokio::test]
async fn backlog_of_a_day_gives_one_summary() {
    let mut scene = Scene::new().await;
    let day = (0..86_400)
        .rev()
        .step_by(2)
        .map(|age| scene.sample(age + 60, &with(SPO2, if age % 600 < 60 { 72 } else { 97 })));
    let day: Vec<Sample> = day.collect();
    scene.upload(&day);
    assert_eq!(scene.call()["what"], "SpO2 72 < 90 (144 times), reported late");
}

#[tokio::test]
async fn arrest_in_samples_without_a_time_is_reported() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(10, &arrest());
    let undated = |sample: Sample| Sample {
        boot: BootId(2),
        taken: SampleTime { wall: None, ..sample.taken },
        ..sample
    };
    let samples: Vec<_> = scene.backlog.take().unwrap().into_iter().map(undated).collect();
    scene.upload(&samples);
    let before_write = scene.call();
    scene.ward.commit_vitals(BODY, Arc::new(vec![VitalsBatch { previous: [0; 32], samples }])).await.unwrap();
    assert_eq!(scene.call(), before_write);
    scene.crash().await;
    scene.run(1, &normal());
    assert_eq!(scene.call()["latch"], "undated");
}

#[tokio::test]
async fn backlog_is_evaluated_except_for_the_time_on_standby() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(10, &with(SPO2, 70));
    scene.standby(Some(60)).await;
    scene.run(50, &arrest());
    scene.run(30, &normal());
    scene.restart().await;
    scene.reconnect(true);
    assert_eq!(scene.call()["condition"], "spo2_low");
}

#[tokio::test]
async fn cuff_pressure_of_60_over_30_calls_and_is_scored() {
    let mut scene = Scene::new().await;
    scene.send(3, &cuff(60, 30));
    assert_eq!(scene.call()["text"], "MAP 40 < 60");
    scene.run(720, &normal());
    assert_eq!(scene.ward.observations().news2(Some(&id("P001"))).unwrap()[0].shown, 3);
    scene.send(0, &cuff(120, 80));
    assert_eq!(scene.call()["state"], "latched");
}

#[tokio::test]
async fn single_low_spo2_followed_by_no_data_raises_an_alarm() {
    for age in [0, 900] {
        let mut scene = Scene::silent().await;
        scene.ward.state().devices.register([BODY], MQTT_MONITOR);
        scene.send(age, &[SPO2.measured(78, 0)]);
        for seconds in [5, 200] {
            scene.run(seconds, &[]);
            let call = scene.call();
            assert_eq!([&call["condition"], &call["priority"]], ["spo2_low", "high"]);
        }
    }
}

#[tokio::test]
async fn continuous_monitor_that_fails_at_once_raises_no_data_until_staff_stop_monitoring() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    scene.ward.state().monitor.expect_continuous(&id("P001"), BODY);
    scene.run(1, &without(RESP));
    scene.run(200, &[]);
    assert_eq!(scene.call()["condition"], "no_data");
    scene.ward.monitoring().unmonitor(&id("P001"), ::alarms::Sign::SpO2, &by()).await.unwrap();
    scene.run(1, &without(RESP));
    scene.run(200, &[]);
    assert_eq!(scene.bed().await["without"], "spot_only");
}

#[tokio::test]
async fn set_of_abnormal_observations_is_one_call() {
    let scene = Scene::new().await;
    scene
        .observe(json!({"systolic": 60, "diastolic": 30, "pulse": 160, "spo2": 80, "respiration": 40}))
        .await;
    assert_eq!(scene.call()["priority"], "high");
}

#[tokio::test]
async fn childs_observations_are_checked_against_limits_without_a_score() {
    let scene = Scene::new().await;
    scene.make_child().await;
    scene.observe(json!({"temperature": 40.5, "pulse": 130})).await;
    assert_eq!((scene.alarms().len(), scene.calls().len()), (2, 1));
    let bed = scene.bed().await;
    assert!(bed["news2"].is_null() && bed["adult_limits"] == true, "{bed}");
}

#[tokio::test]
async fn spo2_of_75_in_four_of_five_readings_is_urgent() {
    let mut scene = Scene::new().await;
    [75, 75, 75, 75, 90].repeat(2).into_iter().for_each(|value| scene.run(1, &with(SPO2, value)));
    assert_eq!(scene.call()["priority"], "high");
}

#[tokio::test]
async fn oximeter_without_readings_raises_an_alarm() {
    for reason in [Reason::MOTION, Reason::FINGER_OFF] {
        let mut scene = Scene::silent().await;
        scene.run(245, &failing(SPO2, reason));
        assert_eq!(scene.call()["text"], "SpO2 not measured: check the sensor");
    }
}

#[tokio::test]
async fn asystole_with_the_electrodes_off_is_urgent() {
    let mut scene = Scene::new().await;
    scene.run(11, &[HR.reading(Err(Reason::LEAD_OFF)), SPO2.reading(Err(Reason::LOW_PERFUSION))]);
    assert_eq!(scene.call()["priority"], "high");
}

#[tokio::test]
async fn interrupted_alarm_names_the_change_and_stays_urgent() {
    let mut scene = Scene::new().await;
    scene.run(6, &with(SPO2, 70));
    scene.limit(json!({"sp_o2": "58.."})).await;
    assert_eq!(scene.call()["text"], "SpO2 70 < 90, limits changed by a test: check the patient");
    scene.accept("A");
    scene.run(5, &arrest());
    scene.standby(Some(7_200)).await;
    let call = scene.call();
    assert_eq!(
        [&call["text"], &call["priority"]],
        ["NO HEARTBEAT, put on standby by a test: check the patient", "high"]
    );
}

#[tokio::test]
async fn repeated_spot_reading_calls_and_a_normal_recheck_ends_it() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    for (value, wait) in [(37, 10), (40, 10)] {
        scene.send(0, &[TEMP.measured(value, 0)]);
        scene.run(wait, &[]);
    }
    assert_eq!(scene.call()["text"], "TEMP 40 > 38.5");
    scene.accept("A");
    scene.run(300, &[]);
    assert_eq!(scene.alarms()[0]["state"], "ack");
    scene.send(0, &[TEMP.measured(37, 0)]);
    scene.run(30, &[]);
    assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
}

#[tokio::test]
async fn critical_value_within_an_upload_raises_an_alarm() {
    let pulseless = vec![HR.reading(Err(Reason::LEAD_OFF)), SPO2.reading(Err(Reason::LOW_PERFUSION))];
    for (usual, danger) in
        [(with(SPO2, 82), with(SPO2, 55)), (normal(), pulseless), (normal(), with(HR, 135))]
    {
        let mut scene = Scene::new().await;
        scene.upload_every(60);
        scene.run(10, &usual);
        scene.accept("A");
        scene.disconnect();
        scene.run(30, &danger);
        scene.run(30, &usual);
        scene.reconnect(false);
        assert_eq!(scene.calls().len(), 1, "{danger:?}");
    }
}

#[tokio::test]
async fn cuff_with_a_slow_clock_calls_again_while_the_danger_lasts() {
    let mut scene = Scene::silent().await;
    for _ in 0..2 {
        scene.send(20, &cuff(60, 30));
        assert_eq!(scene.call()["priority"], "high");
        scene.accept("A");
        scene.run(300, &[]);
    }
}

#[tokio::test]
async fn accepted_observation_does_not_hide_a_new_one_even_on_standby() {
    let mut scene = Scene::new().await;
    scene.make_child().await;
    scene.standby(Some(3_600)).await;
    for (typed, condition) in
        [(json!({"pulse": 35}), "heart_rate_observed"), (json!({"pulse": 35, "spo2": 70}), "spo2_observed")]
    {
        scene.run(5, &[]);
        scene.observe(typed).await;
        scene.run(5, &[]);
        assert_eq!([&scene.call()["condition"], &scene.call()["state"]], [condition, "on"]);
        scene.accept("A");
    }
}

#[tokio::test]
async fn two_distant_artefacts_make_no_alarm() {
    let mut scene = Scene::new().await;
    for _ in 0..2 {
        scene.run(1, &with(SPO2, 80));
        scene.run(40, &failing(SPO2, Reason::MOTION));
    }
    scene.assert_quiet();
}

#[tokio::test]
async fn backlog_of_a_reassigned_device_alarms_for_its_earlier_wearer() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(10, &arrest());
    scene.run(20, &normal());
    let next = verified_login(&scene.ward, pair_for(&scene.ward, "JKM-NPQ-RS3", "P002").await).await;
    let (session, _) = scene.ward.sessions().admit(next, connection_at(2)).await.unwrap();
    let batch = VitalsBatch { previous: [0; 32], samples: scene.backlog.take().unwrap() };
    scene.ward.show_vitals(BODY, &session.patient, session.paired, &batch.samples, false);
    let before_write = scene.call();
    scene.ward.commit_vitals(BODY, Arc::new(vec![batch])).await.unwrap();
    assert_eq!(scene.call(), before_write);
    scene.crash().await;
    assert_eq!([&scene.call()["patient"], &scene.call()["condition"]], ["P001", "no_heartbeat"]);
}

#[tokio::test]
async fn backlog_dated_before_the_pairing_by_a_wrong_clock_alarms() {
    let mut scene = Scene::new().await;
    let paired = scene.ward.now().wall;
    scene.disconnect();
    scene.run(10, &arrest());
    scene.run(20, &normal());
    let mut samples = scene.backlog.take().unwrap();
    for taken in samples.iter_mut().filter_map(|sample| sample.taken.wall.as_mut()) {
        taken.0 -= 3 * 3_600_000;
    }
    scene.ward.show_vitals(BODY, &"P001".parse().unwrap(), paired, &samples, false);
    assert_eq!(scene.call()["condition"], "no_heartbeat");
}

#[tokio::test]
async fn danger_backdated_into_live_data_by_a_clock_step_alarms() {
    for (danger, condition) in [(arrest(), "no_heartbeat"), (with(SPO2, 70), "spo2_low")] {
        let mut scene = Scene::new().await;
        scene.run(90, &normal());
        for age in (20..30).rev() {
            scene.send(age, &danger);
        }
        scene.run(10, &normal());
        assert_eq!(scene.call()["condition"], condition);
    }
}

#[tokio::test]
async fn backlog_that_extends_an_alarm_keeps_its_identity_on_phones() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(90, &with(SPO2, 70));
    let backlog = scene.backlog.take().unwrap();
    scene.run(7, &with(SPO2, 70));
    let identity = || {
        scene
            .ward
            .notifications()
            .calls()
            .unwrap()
            .iter()
            .map(|call| (call.alarm.alarm, call.began))
            .collect::<Vec<_>>()
    };
    let before = identity();
    scene.upload(&backlog);
    assert_eq!(identity(), before);
    assert_eq!(scene.call()["for_ms"], 96_000);
}

#[tokio::test]
async fn link_down_for_20_of_25_seconds_raises_an_alarm() {
    let mut scene = Scene::new().await;
    for _ in 0..12 {
        scene.run(5, &normal());
        scene.run(20, &[]);
    }
    assert_eq!(scene.call()["priority"], "high");
}

#[tokio::test]
async fn arrest_that_ends_just_before_the_reconnect_stays_urgent() {
    for newest_first in [false, true] {
        let mut scene = Scene::new().await;
        scene.disconnect();
        scene.run(20, &arrest());
        scene.run(7, &normal());
        scene.reconnect(newest_first);
        scene.run(30, &normal());
        assert_eq!(scene.call()["priority"], "high");
    }
}

#[tokio::test]
async fn worse_reading_calls_without_cancelling_the_earlier_call() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    for (reading, wait) in [(TEMP.measured(40, 0), 100), (SPO2.measured(70, 0), 5)] {
        scene.send(0, &[reading]);
        scene.run(wait, &[]);
    }
    assert_eq!(scene.ward.notifications().calls().unwrap().len(), 2);
    let accepted = scene.ward.monitoring().take_alarm(2, &by(), Some("A")).await.unwrap();
    assert!(accepted.text.ends_with("; TEMP 40 > 38.5 (last value, no current reading)"), "{accepted:?}");
    scene.assert_quiet();
    scene.ward.monitoring().pass_alarm(2, &by(), Some("A")).await.unwrap();
    assert!(scene.alarms().iter().all(|alarm| alarm["owner"].is_null()));
}

#[tokio::test]
async fn high_score_during_an_outage_is_reported_late() {
    for (seconds, expected) in [(200, None), (320, Some(9.0))] {
        let mut scene = Scene::new().await;
        scene.observe(json!({"oxygen": true})).await;
        assert!(scene.ward.read_monitor(|monitor, cx| monitor.needs_live(cx, &id("P001"), BODY)));
        scene.disconnect();
        scene.run(seconds, &[HR.measured(115, 0), SPO2.measured(93, 0), RESP.measured(25, 0)]);
        scene.run(60, &normal());
        scene.reconnect(true);
        let score =
            scene.calls().into_iter().find(|call| call["condition"] == "news2" && call["latch"] == "late");
        assert_eq!(score.and_then(|call| call["worst"].as_f64()), expected);
    }
}

#[tokio::test]
async fn oximeter_that_sent_a_series_is_a_spot_device_again_once_unmonitored() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    scene.run(5, &[SPO2.measured(97, 0)]);
    scene.run(150, &[]);
    assert_eq!(scene.call()["condition"], "no_data");
    scene.ward.monitoring().unmonitor(&id("P001"), ::alarms::Sign::SpO2, &by()).await.unwrap();
    scene.run(1, &[SPO2.measured(97, 0)]);
    scene.run(300, &[]);
    assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
}

#[tokio::test]
async fn acknowledged_backlog_keeps_its_alarm_and_one_journal_row() {
    for crashes in [true, false] {
        let mut scene = Scene::new().await;
        scene.disconnect();
        scene.run(20, &arrest());
        scene.run(20, &normal());
        let batch = VitalsBatch { previous: [0; 32], samples: scene.reconnect(true) };
        let events = scene.ward.state().journal.alarm_events(&id("P001"));
        let rolled_back = scene.ward.store.write(move |ledger| {
            events.iter().try_for_each(|event| event.write(ledger))?;
            Err::<(), _>(StoreError::UnknownClient)
        });
        rolled_back.await.unwrap_err();
        scene.ward.commit_vitals(BODY, Arc::new(vec![batch])).await.unwrap().unwrap();
        if crashes {
            scene.crash().await;
        } else {
            scene.restart().await;
        }
        assert_eq!(scene.call()["condition"], "no_heartbeat");
        let rows = scene.ward.audit().journal(100).await.unwrap().into_iter().map(|row| json!(row));
        assert_eq!(
            rows.filter(|row| row["condition"] == "no_heartbeat" && row["step"] == "began").count(),
            1
        );
    }
}

#[tokio::test]
async fn spot_reading_calls_once_despite_a_crash_within_its_delay() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    let batch = VitalsBatch { previous: [0; 32], samples: vec![scene.sample(0, &[SPO2.measured(78, 0)])] };
    scene.upload(&batch.samples);
    scene.ward.commit_vitals(BODY, Arc::new(vec![batch])).await.unwrap().unwrap();
    scene.crash().await;
    scene.run(10, &[]);
    assert_eq!([&scene.call()["condition"], &scene.call()["priority"]], ["spo2_low", "high"]);
    scene.accept("A");
    scene.standby(Some(5)).await;
    scene.run(10, &[]);
    scene.restart().await;
    scene.run(10, &[]);
    scene.assert_quiet();
}

#[tokio::test]
async fn respiration_withheld_from_the_start_raises_an_alarm() {
    let mut scene = Scene::silent().await;
    scene.run(250, &failing(RESP, Reason::LOW_QUALITY));
    assert_eq!([&scene.call()["condition"], &scene.call()["priority"]], ["respiration_lost", "medium"]);
}

#[tokio::test]
async fn backlog_gives_an_ongoing_alarm_its_real_onset() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(300, &with(SPO2, 70));
    let backlog = scene.backlog.take().unwrap();
    scene.run(10, &with(SPO2, 72));
    scene.upload(&backlog);
    let call = scene.call();
    assert_eq!((call["worst"].as_f64(), call["for_ms"].as_u64()), (Some(70.0), Some(309_000)));
}

#[tokio::test]
async fn concurrent_alarm_changes_are_published_in_order() {
    use ::alarms::{Condition, Finding, Priority};
    let ward = &Scene::silent().await.ward;
    let mut events = ward.subscribe_to_journal();
    std::thread::scope(|threads| {
        for thread in 0..8 {
            threads.spawn(move || {
                for round in 0..10 {
                    ward.with_alarms(|state, now| {
                        for bed in 0..40 {
                            let (patient, low) =
                                (id(&format!("P{thread}{round}{bed}")), Finding::of(Priority::Low));
                            state.monitor.alarms_mut().find(
                                Some(&patient),
                                Condition::Question,
                                Some(low),
                                now,
                            );
                        }
                    });
                }
            });
        }
    });
    let numbers: Vec<_> =
        std::iter::from_fn(|| events.try_recv().ok()).map(|event| json!(event)["alarm"].as_u64()).collect();
    assert_eq!((numbers.len(), numbers.is_sorted()), (3_200, true));
}

#[tokio::test]
async fn latched_alarm_does_not_hide_a_spot_reading_across_a_restart() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    for (value, wait) in [(78, 600), (97, 600), (78, 0)] {
        scene.send(0, &[SPO2.measured(value, 0)]);
        scene.run(wait, &[]);
    }
    scene.restart().await;
    scene.run(10, &[]);
    assert_eq!([&scene.call()["state"], &scene.call()["priority"]], ["on", "high"]);
}

#[tokio::test]
async fn longer_upload_interval_is_no_loss_of_monitoring() {
    let mut scene = Scene::silent().await;
    scene.upload_every(1);
    scene.run(20, &normal());
    scene.upload_every(120);
    scene.run(120, &[]);
    assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
}

#[tokio::test]
async fn latched_alarm_names_its_worst_value() {
    let mut scene = Scene::new().await;
    [75, 78, 97].into_iter().for_each(|value| scene.run(20, &with(SPO2, value)));
    assert_eq!(scene.call()["what"], "SpO2 75 < 90");
}

#[tokio::test]
async fn episode_across_two_batches_alarms_while_earlier_batches_are_stored() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(36, &normal());
    scene.run(8, &with(SPO2, 80));
    scene.run(36, &normal());
    let next = verified_login(&scene.ward, pair_for(&scene.ward, "JKM-NPQ-RS3", "P002").await).await;
    let (session, _) = scene.ward.sessions().admit(next, connection_at(2)).await.unwrap();
    let mut in_flight = None;
    for samples in scene.backlog.take().unwrap().chunks(20) {
        scene.ward.show_vitals(BODY, &session.patient, session.paired, samples, false);
        if let Some(batch) = in_flight.replace(VitalsBatch { previous: [0; 32], samples: samples.into() }) {
            scene.ward.commit_vitals(BODY, Arc::new(vec![batch])).await.unwrap();
        }
    }
    assert_eq!([&scene.call()["patient"], &scene.call()["condition"]], ["P001", "spo2_low"]);
}
