//! Alarms from the level of consciousness (ACVPU) that staff record.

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
            assert_eq!(scene.call()["priority"], priority);
            scene.accept("A");
            scene.observe(json!({"consciousness": level})).await;
            scene.restart().await;
            scene.run(5, &normal());
            scene.assert_quiet();
        }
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
    assert_eq!(scene.call()["condition"], "consciousness");
    scene.run(60, &normal());
    scene.observe(json!({"consciousness": "U"})).await;
    scene.accept("A");
    scene.ward.observations().withdraw_observation(&patient, 3, &by()).await.unwrap();
    scene.run(5, &normal());
    scene.accept("A");
    assert_eq!(scene.alarms()[0]["priority"], "medium");
}
