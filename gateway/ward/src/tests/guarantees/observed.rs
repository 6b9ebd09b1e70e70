//! The values that alarms for manual observations show.

use serde_json::json;

use super::*;

#[tokio::test]
async fn observed_alarm_keeps_its_worst_value() {
    for (first, second, worst, text) in [
        (190, 125, 190, "observed HR 125: outside limits, worst value 190"),
        (28, 45, 28, "observed HR 45: outside limits, worst value 28"),
        (30, 125, 30, "observed HR 125: outside limits, worst value 30"),
        (125, 30, 30, "observed HR 30: outside limits"),
        (125, 190, 190, "observed HR 190: outside limits"),
    ] {
        let mut scene = Scene::new().await;
        scene.make_child().await;
        for pulse in [first, second] {
            scene.observe(json!({ "pulse": pulse })).await;
            scene.run(5, &normal());
        }
        assert_eq!(
            (scene.call()["worst"].as_f64(), &scene.call()["text"]),
            (Some(worst.into()), &json!(text))
        );
    }
}

#[tokio::test]
async fn withdrawal_leaves_the_worst_of_the_other_values() {
    for (pulses, withdrawn, value, worst) in [
        (&[190, 125][..], 1, 125.0, 125.0),
        (&[180, 220, 125], 2, 125.0, 180.0),
        (&[190, 190, 125], 2, 125.0, 190.0),
        (&[190, 125, 80], 1, 125.0, 125.0),
        (&[125, 190, 80], 2, 125.0, 125.0),
    ] {
        let mut scene = Scene::new().await;
        scene.make_child().await;
        for pulse in pulses {
            scene.observe(json!({ "pulse": pulse })).await;
            scene.run(5, &normal());
        }
        scene.ward.observations().withdraw_observation(&id("P001"), withdrawn, &by()).await.unwrap();
        scene.run(5, &normal());
        assert_eq!([&scene.call()["value"], &scene.call()["worst"]], [value, worst], "{pulses:?}");
    }
}

#[tokio::test]
async fn alarm_text_does_not_round_a_temperature() {
    for temperature in [30.4, 33.5, 34.9, 39.6] {
        let scene = Scene::new().await;
        scene.make_child().await;
        scene.observe(json!({ "temperature": temperature })).await;
        assert_eq!(scene.call()["text"], format!("observed TEMP {temperature}: outside limits"));
    }
}

#[tokio::test]
async fn withdrawn_only_value_is_not_the_worst_of_a_later_one() {
    let mut scene = Scene::new().await;
    scene.make_child().await;
    scene.observe(json!({"pulse": 190})).await;
    scene.run(5, &normal());
    scene.ward.observations().withdraw_observation(&id("P001"), 1, &by()).await.unwrap();
    scene.run(5, &normal());
    scene.observe(json!({"pulse": 125})).await;
    let alarms = scene.alarms();
    assert_eq!([&alarms[0]["value"], &alarms[0]["worst"]], [125.0; 2], "{alarms:?}");
    assert_eq!(alarms[1]["latch"], "correction", "{alarms:?}");
}
