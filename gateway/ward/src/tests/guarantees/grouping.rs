//! Related alarms share one notification, and grouping never delays their escalation.

use ::alarms::EscalationStage;
use protocol::home::Field;
use serde_json::json;

use super::*;
use crate::state::devices::capabilities::MQTT_MONITOR;

#[tokio::test]
async fn one_call_names_and_accepts_a_whole_set() {
    for is_typed in [false, true] {
        let mut scene = Scene::silent().await;
        scene.ward.state().devices.register([BODY], MQTT_MONITOR);
        if is_typed {
            scene.observe(json!({"pulse": 160, "spo2": 70})).await;
        } else {
            scene.send(0, &[cuff(60, 30), vec![HR.measured(160, 0), SPO2.measured(70, 0)]].concat());
        }
        scene.run(10, &[]);
        assert_eq!(scene.call()["priority"], "high");
        let [phoned] = &scene.ward.notifications().calls().unwrap()[..] else {
            panic!("{:?}", scene.alarms())
        };
        assert!(phoned.alarm.text.contains("HR 160") && phoned.alarm.text.contains("SpO2 70"), "{phoned:?}");
        let low_oxygen = scene.alarms().into_iter().find(|alarm| alarm["sign"] == "SpO2").unwrap();
        assert_eq!(low_oxygen["priority"], "high");
        scene.accept("A");
        scene.run(10, &[]);
        scene.assert_quiet();
    }
}

#[tokio::test]
async fn worsening_alarm_is_not_absorbed_by_a_later_call() {
    let mut scene = Scene::silent().await;
    scene.ward.state().devices.register([BODY], MQTT_MONITOR);
    for (systolic, diastolic, wait) in [(78, 60, 100), (72, 35, 10), (60, 35, 5)] {
        scene.send(0, &cuff(systolic, diastolic));
        scene.run(wait, &[]);
    }
    let calls = scene.ward.notifications().calls().unwrap();
    let texts = Vec::from_iter(calls.iter().map(|call| call.alarm.text.as_str()));
    assert!(texts.len() == 2 && texts[0].starts_with("SYS 60"), "{texts:?}");
}

/// The systolic alarm starts first. On its own, it would reach all staff after 60 s and be unanswered after 300 s.
/// The group follows it to all staff at the next check, one second later.
#[tokio::test]
async fn grouping_does_not_delay_the_escalation_of_an_earlier_alarm() {
    // A more urgent alarm follows; then one that worsens later; then two in succession.
    for later in [&[(25, 72, 35)][..], &[(25, 78, 50), (65, 72, 35)], &[(25, 78, 50), (50, 78, 20)]] {
        let mut scene = Scene::silent().await;
        scene.ward.state().devices.register([BODY], MQTT_MONITOR);
        scene.send(0, &cuff(78, 60));
        for second in 1..=300 {
            scene.run(1, &[]);
            for (_, systolic, diastolic) in later.iter().filter(|(at, ..)| *at == second) {
                scene.send(0, &cuff(*systolic, *diastolic));
            }
            let expected = match second {
                ..=60 => continue,
                61..300 => EscalationStage::Everybody {},
                _ => EscalationStage::Unanswered {},
            };
            let mut calls = scene.ward.notifications().calls().unwrap();
            calls.retain(|call| call.alarm.text.contains("SYS"));
            let stages = Vec::from_iter(calls.into_iter().flat_map(|call| call.alarm.call));
            assert_eq!(stages, [expected], "{later:?} after {second} s");
        }
    }
}

/// Three abnormal home readings, 20 s apart. The first notification replaces the second, and the third is separate.
async fn slow_series() -> Scene {
    let mut scene = Scene::new().await;
    for reading in [(Field::Pulse, 160), (Field::Spo2, 70), (Field::Temperature, 41)] {
        scene.measure(0, &[reading]).await;
        scene.skip(20);
    }
    scene
}

#[tokio::test]
async fn declining_a_separate_notification_does_not_mark_the_group_as_unanswered() {
    let mut scene = slow_series().await;
    let calls = |scene: &Scene| scene.ward.notifications().calls().unwrap();
    let last = calls(&scene).iter().map(|call| call.alarm.alarm).max().unwrap();
    for name in ["A", "B"] {
        scene.ward.with_monitor(|monitor, _, now| monitor.pass(last, name, now)).unwrap();
    }
    scene.run(5, &[]);
    let unanswered =
        calls(&scene).into_iter().filter(|call| call.alarm.call == Some(EscalationStage::Unanswered {}));
    assert_eq!(Vec::from_iter(unanswered.map(|call| call.alarm.alarm)), [last]);
}

#[tokio::test]
async fn every_reading_of_a_slow_series_reaches_the_phones() {
    let scene = slow_series().await;
    let calls = scene.ward.notifications().calls().unwrap();
    let texts = Vec::from_iter(calls.iter().map(|call| call.alarm.text.as_str()));
    for value in ["HR 160", "SpO2 70", "TEMP 41"] {
        assert!(texts.iter().any(|text| text.contains(value)), "{value}: {texts:?}");
    }
}
