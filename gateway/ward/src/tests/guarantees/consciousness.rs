//! Alarms from the level of consciousness (ACVPU) that staff record.

use gateway_store::observations::ObservationRecord;
use serde_json::json;

use super::*;

#[tokio::test]
async fn each_fall_in_consciousness_calls_staff_at_any_age() {
    for is_child in [false, true] {
        let mut scene = Scene::new().await;
        if is_child {
            scene.make_child().await;
        }
        for (level, priority) in [("C", "medium"), ("V", "medium"), ("P", "high"), ("U", "high")] {
            scene.observe(json!({"consciousness": level})).await;
            let call = scene.call();
            assert_eq!(call["priority"], priority);
            assert_eq!(call["text"], format!("reduced consciousness (ACVPU {level})"));
            assert!(call["value"].is_null() && call["worst"].is_null(), "a level is not a number: {call}");
            scene.accept("A");
            scene.observe(json!({"consciousness": level})).await;
            scene.restart().await;
            scene.run(5, &normal());
            scene.assert_quiet();
        }
    }
}

#[tokio::test]
async fn fall_that_was_stored_just_before_a_crash_calls_staff() {
    for [accepted, stored] in [["C", "V"], ["P", "U"]] {
        let mut scene = Scene::new().await;
        scene.observe(json!({"consciousness": accepted})).await;
        scene.accept("A");
        scene.restart().await;
        scene.run(60, &normal());
        let record = ObservationRecord {
            patient: id("P001"),
            at: scene.ward.now().wall,
            by: "A".into(),
            observation: serde_json::from_value(json!({"consciousness": stored})).unwrap(),
            score: None,
            withdrawn_by: None,
        };
        scene.ward.store.write(move |ledger| ledger.keep_observed(&record)).await.unwrap();
        scene.crash().await;
        scene.run(1, &normal());
        assert_eq!(scene.call()["figures"], format!("ACVPU {stored}"));
    }
}

#[tokio::test]
async fn accepted_confusion_hides_neither_a_late_fall_nor_a_withdrawal() {
    let (mut scene, patient) = (Scene::new().await, id("P001"));
    let earlier = Some(scene.ward.now().wall);
    scene.run(600, &normal());
    scene.observe(json!({"consciousness": "C"})).await;
    scene.accept("A");
    let drowsy = serde_json::from_value(json!({"consciousness": "V"})).unwrap();
    scene.ward.observations().record_observation(&patient, drowsy, earlier, None, &by()).await.unwrap();
    assert_eq!([&scene.call()["figures"], &scene.call()["latch"]], ["ACVPU V", "late"]);
    scene.run(60, &normal());
    scene.observe(json!({"consciousness": "U"})).await;
    scene.accept("A");
    scene.ward.observations().withdraw_observation(&patient, 3, &by()).await.unwrap();
    scene.run(5, &normal());
    scene.accept("A");
    assert_eq!(scene.alarms()[0]["priority"], "medium");
}

#[tokio::test]
async fn ended_alarm_does_not_name_a_withdrawn_level() {
    let mut scene = Scene::new().await;
    for level in ["P", "U"] {
        scene.observe(json!({"consciousness": level})).await;
        scene.run(60, &normal());
    }
    scene.ward.observations().withdraw_observation(&id("P001"), 2, &by()).await.unwrap();
    scene.observe(json!({"consciousness": "A"})).await;
    assert_eq!([&scene.call()["figures"], &scene.call()["state"]], ["ACVPU P", "latched"]);
}
