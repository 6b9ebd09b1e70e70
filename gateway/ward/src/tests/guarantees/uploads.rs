//! Alarms whose samples are stored or uploaded with a delay.

use super::*;

#[tokio::test]
async fn alarm_that_ended_before_its_samples_were_stored_survives_a_crash() {
    let mut scene = Scene::new().await;
    scene.run(10, &with(SPO2, 70));
    scene.accept("A");
    scene.run(90, &normal());
    assert_eq!(scene.alarms(), [Value::Null; 0]);
    let batch = VitalsBatch { previous: [0; 32], samples: vec![scene.sample(0, &normal())] };
    scene.ward.commit_vitals(BODY, Arc::new(vec![batch])).await.unwrap().unwrap();
    scene.crash().await;
    let past = scene.ward.monitoring().past_alarms(None, 9).await.unwrap();
    assert!(past.iter().any(|alarm| alarm.worst == Some(70.0) && alarm.ended.is_some()), "{past:?}");
}

#[tokio::test]
async fn episode_inside_an_upload_asks_staff_to_check_the_patient() {
    let mut scene = Scene::new().await;
    scene.upload_every(300);
    scene.disconnect();
    scene.run(30, &with(SPO2, 70));
    scene.run(90, &normal());
    scene.reconnect(false);
    assert_eq!([&scene.call()["state"], &scene.call()["advice"]], ["latched", "late"]);
}

#[tokio::test]
async fn sensor_alarm_waits_for_its_device_after_a_restart() {
    let (mut scene, off) = (Scene::new().await, failing(SPO2, Reason::FINGER_OFF));
    scene.run(10, &off);
    scene.restart().await;
    for sample in [&[][..], &off] {
        scene.run(3, sample);
        let [alarm] = &scene.alarms()[..] else { panic!("{:?}", scene.alarms()) };
        assert!(alarm["condition"] == "finger_off" && alarm["count"].is_null(), "{alarm}");
    }
}

#[tokio::test]
async fn backlog_after_a_restart_ends_no_alarm_without_a_recovery() {
    let off = failing(SPO2, Reason::FINGER_OFF);
    for (seconds, value) in [(0, 78), (2, 78), (1, 97), (30, 78)] {
        for newest_first in [false, true] {
            let mut scene = Scene::new().await;
            scene.run(30, &with(SPO2, 78));
            let number = scene.call()["alarm"].clone();
            scene.accept("A");
            scene.restart().await;
            scene.disconnect();
            scene.run(seconds, &with(SPO2, value));
            scene.run(45, &off);
            scene.reconnect(newest_first);
            let priority = |scene: &Scene| {
                scene
                    .alarms()
                    .iter()
                    .find(|alarm| alarm["alarm"] == number)
                    .map(|alarm| alarm["priority"].clone())
            };
            scene.run(90, &off);
            assert_eq!(priority(&scene), Some("high".into()), "{seconds} s at {value}, {newest_first}");
            scene.run(90, &normal());
            assert_eq!(priority(&scene), None);
        }
    }
}

#[tokio::test]
async fn relapse_during_an_outage_shares_one_alarm_with_its_live_readings() {
    for (value, newest_first) in [(78, false), (78, true), (87, false), (87, true)] {
        let mut scene = Scene::new().await;
        scene.run(10, &with(SPO2, 80));
        scene.run(90, &normal());
        scene.disconnect();
        scene.run(40, &with(SPO2, value));
        scene.reconnect(newest_first);
        scene.run(30, &with(SPO2, value));
        assert_eq!(scene.call()["text"], format!("SpO2 {value} < 90 (2 times)"), "{newest_first}");
        scene.run(90, &normal());
        let text = format!("SpO2 was {} (2 times), partly reported late: check the patient", value.min(80));
        assert_eq!(scene.call()["text"], text, "{newest_first}");
        assert_eq!(scene.call()["advice"], "partly_late");
    }
}

#[tokio::test]
async fn alarm_from_a_backlog_shows_its_value_as_past_after_a_recovery() {
    let mut scene = Scene::new().await;
    scene.disconnect();
    scene.run(40, &with(SPO2, 87));
    scene.reconnect(false);
    scene.run(30, &with(SPO2, 88));
    assert_eq!(scene.call()["text"], "SpO2 88 < 90");
    scene.run(30, &normal());
    assert_eq!(scene.call()["text"], "SpO2 was 87, reported late: check the patient");
    assert_eq!(scene.call()["advice"], "late");
}

#[tokio::test]
async fn interrupted_series_of_pressures_is_marked_as_outdated_but_a_cuff_reading_is_not() {
    for (readings, text) in [(1, "MAP 40 < 60"), (20, "MAP 40 < 60 (last value, no current reading)")] {
        let mut scene = Scene::new().await;
        scene.run(readings, &[normal(), cuff(60, 30)].concat());
        scene.run(40, &[]);
        assert_eq!(scene.call()["text"], text);
    }
}
