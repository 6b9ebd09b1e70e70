//! A device reading that scores 3 in NEWS2 needs an urgent review, even if it is within the alarm limits.

use serde_json::json;

use super::*;

async fn charted() -> Scene {
    let scene = Scene::new().await;
    scene.observe(json!({"systolic": 120, "consciousness": "A", "oxygen": false, "temperature": 36.8})).await;
    scene
}

#[tokio::test]
async fn sustained_score_of_3_within_the_limits_calls_staff() {
    for readings in [with(RESP, 25), with(SPO2, 91), with(SPO2, 90), [normal(), cuff(85, 55)].concat()] {
        let mut scene = charted().await;
        scene.limit(json!({"systolic": "80..180"})).await;
        scene.run(290, &readings);
        scene.assert_quiet();
        scene.run(20, &readings);
        assert_eq!([&scene.call()["priority"], &scene.call()["text"]], ["medium", "NEWS2 3: ask a doctor"]);
    }
}

#[tokio::test]
async fn score_of_3_during_an_outage_calls_staff() {
    for (first, rest) in [(normal(), with(SPO2, 91)), ([normal(), cuff(85, 55)].concat(), normal())] {
        let mut scene = charted().await;
        scene.disconnect();
        scene.run(1, &first);
        scene.run(400, &rest);
        scene.run(1, &[normal(), cuff(120, 80)].concat());
        scene.run(100, &normal());
        scene.reconnect(false);
        assert!(scene.calls().iter().any(|call| call["condition"] == "news2"), "{first:?}");
    }
}

#[tokio::test]
async fn later_limit_alarm_does_not_hide_a_score_of_3_during_an_outage() {
    let mut scene = charted().await;
    scene.disconnect();
    scene.run(400, &with(SPO2, 91));
    scene.run(100, &normal());
    let backlog = scene.backlog.take().unwrap();
    scene.run(40, &with(SPO2, 87));
    assert!(scene.calls().iter().any(|call| call["condition"] == "spo2_low"));
    scene.upload(&backlog);
    scene.run(100, &normal());
    assert_eq!(scene.call()["condition"], "news2");
}

#[tokio::test]
async fn score_of_3_adds_no_call_to_a_limit_alarm_or_against_a_widened_limit() {
    let mut scene = charted().await;
    scene.run(310, &with(SPO2, 87));
    assert_eq!(scene.call()["condition"], "spo2_low");
    let mut scene = charted().await;
    scene.send(0, &cuff(82, 45));
    scene.run(310, &normal());
    assert_eq!(scene.call()["text"], "MAP 57 < 60");
    let mut scene = charted().await;
    scene.limit(json!({"sp_o2": "88..100"})).await;
    scene.run(310, &with(SPO2, 91));
    scene.assert_quiet();
}

#[tokio::test]
async fn accepted_score_of_4_calls_again_at_5() {
    let mut scene = charted().await;
    let readings = |rate| {
        [(HR, rate), (SPO2, 91), (RESP, 16), (TEMP, 37)].map(|(known, value)| known.measured(value, 0))
    };
    scene.run(310, &readings(100));
    assert_eq!(scene.call()["value"], 4.0);
    scene.accept("A");
    scene.run(65, &readings(115));
    assert_eq!(scene.call()["value"], 5.0);
}

#[tokio::test]
async fn accepted_score_of_3_does_not_hide_a_late_score_of_6() {
    let mut scene = Scene::new().await;
    let earlier = Some(scene.ward.now().wall);
    scene.run(600, &with(SPO2, 91));
    scene.observe(json!({"respiration": 16, "pulse": 75, "systolic": 120})).await;
    assert_eq!(scene.call()["value"], 3.0);
    scene.accept("A");
    let round = serde_json::from_value(json!({"respiration": 22, "pulse": 115, "systolic": 95})).unwrap();
    scene.ward.observations().record_observation(&id("P001"), round, earlier, None, &by()).await.unwrap();
    assert_eq!(scene.call()["value"], 6.0);
}
