//! Reminder times, changed limits, and signs that staff no longer monitor.

use ::alarms::{Reminders, Sign};

use super::*;

#[tokio::test]
async fn reminder_times_are_validated_and_survive_a_restart() {
    let mut scene = Scene::new().await;
    let after = |remind_high_ms| Reminders { remind_high_ms, ..Reminders::default() };
    assert_eq!(
        scene.ward.monitoring().set_alarm_reminders(after(0), &by()).await.unwrap_err().code(),
        "usage"
    );
    scene.ward.monitoring().set_alarm_reminders(after(60_000), &by()).await.unwrap();
    scene.run(6, &with(SPO2, 78));
    scene.accept("A");
    scene.restart().await;
    scene.run(60, &with(SPO2, 78));
    assert_eq!(scene.call()["reminder"], true);
}

#[tokio::test]
async fn unmonitored_sign_is_quiet_until_it_is_measured_again() {
    let (mut scene, off) = (
        Scene::new().await,
        [HR.measured(75, 0), TEMP.measured(37, 0), SPO2.reading(Err(Reason::FINGER_OFF))],
    );
    scene.run(260, &off);
    assert_eq!(scene.call()["condition"], "spo2_lost");
    scene.ward.monitoring().unmonitor(&id("P001"), Sign::SpO2, &by()).await.unwrap();
    scene.restart().await;
    scene.run(600, &off);
    assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
    assert_eq!(scene.bed().await["not_monitored"][0], "sp_o2");
    scene.run(5, &normal());
    scene.run(260, &off);
    assert_eq!(scene.call()["condition"], "spo2_lost");
}

#[tokio::test]
async fn monitoring_resumes_if_a_stopped_sensor_is_not_removed() {
    for (stays_on, calls) in [(540, 0), (610, 1)] {
        let mut scene = Scene::new().await;
        scene.ward.monitoring().unmonitor(&id("P001"), Sign::SpO2, &by()).await.unwrap();
        scene.run(stays_on, &normal());
        scene.run(300, &failing(SPO2, Reason::FINGER_OFF));
        assert_eq!(scene.calls().len(), calls, "{stays_on} s");
    }
}

#[tokio::test]
async fn heart_rate_without_an_oximeter_marks_spo2_as_not_monitored() {
    let mut scene = Scene::silent().await;
    scene.run(1, &cuff(120, 80));
    assert!(scene.bed().await["not_monitored"].is_null());
    scene.run(20, &without(SPO2));
    for _restart in 0..2 {
        assert_eq!(scene.bed().await["not_monitored"], serde_json::json!(["sp_o2"]));
        scene.restart().await;
    }
    scene.run(20, &normal());
    assert!(scene.bed().await["not_monitored"].is_null());
}

#[tokio::test]
async fn narrower_limits_apply_to_a_recent_spot_reading() {
    for (age, restarts, calls) in [(600, false, 1), (600, true, 1), (5 * 3_600, false, 0)] {
        let mut scene = Scene::silent().await;
        scene.run(1, &cuff(100, 70));
        scene.time.0.fetch_add(age, Ordering::Relaxed);
        if restarts {
            scene.restart().await;
        }
        scene.limit(serde_json::json!({"systolic": "110..160"})).await;
        scene.run(30, &[]);
        assert_eq!(scene.calls().iter().filter(|call| call["value"] == 100.0).count(), calls);
        scene.run(1, &cuff(120, 80));
        scene.assert_quiet();
    }
}

#[tokio::test]
async fn limits_set_on_standby_apply_to_a_spot_reading_afterwards() {
    let mut scene = Scene::silent().await;
    scene.run(1, &cuff(100, 70));
    scene.standby(Some(60)).await;
    scene.limit(serde_json::json!({"systolic": "110..160"})).await;
    scene.run(30, &[]);
    scene.assert_quiet();
    scene.restart().await;
    scene.run(40, &[]);
    assert_eq!(scene.call()["value"], 100.0);
}

#[tokio::test]
async fn child_counts_as_observed_after_a_round_without_numbers() {
    let scene = Scene::new().await;
    scene.make_child().await;
    assert!(scene.bed().await["observed_without_score"].is_null());
    scene.observe(serde_json::json!({"consciousness": "A"})).await;
    assert_eq!(scene.bed().await["observed_without_score"], true);
}
