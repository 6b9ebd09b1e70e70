//! A monitor's values in NEWS2, also after a lost sensor or a restart.

use super::*;

#[tokio::test]
async fn screens_and_news2_use_the_worse_of_cuff_and_line() {
    for (cuff, line, seconds, cell, scored) in [
        (60, 120, 20, "60!", 60),
        (60, 120, 700, "120/--", 120),
        (120, 60, 20, "60/--!", 60),
        (60, 210, 20, "60!", 60),
        (210, 60, 20, "60/--!", 60),
        (120, 115, 20, "115/--", 115),
        (95, 120, 20, "120/--", 95),
        (95, 120, 700, "120/--", 120),
    ] {
        let (scene, line) = (Scene::new().await, pressure(150_037, line, "") + WELL);
        scene.stream(1, "42", &(pressure(150_021, cuff, "") + &line)).await;
        scene.wait(seconds);
        scene.stream(1, "42", &line).await;
        let bed = people::beds(&scene.0.ward).await.remove(0);
        let signs = scene.0.ward.with_monitor(|monitor, cx, now| monitor.measured(cx, &id("P001"), now));
        let shown = gateway_model::bed::Bed { patient: &bed, later: Duration::ZERO }.pressure_cell();
        assert_eq!((shown.trim(), signs.get(gateway_model::news2::Part::Systolic)), (cell, Some(scored)));
    }
}

#[tokio::test]
async fn older_cuff_does_not_lower_news2_when_a_low_line_is_lost() {
    for cuff in [105, 120, 210] {
        let scene = Scene::new().await;
        scene.observe(serde_json::json!({"oxygen": false})).await;
        scene.stream(1, "42", &pressure(150_021, cuff, "")).await;
        scene.stream(3, "42", &pressure(150_037, 60, "")).await;
        scene.wait(300);
        assert_eq!(scene.score(), 3, "{cuff}");
    }
}

#[tokio::test]
async fn restart_keeps_a_silent_monitors_last_values_in_news2_until_they_are_replaced() {
    let mut scene = Scene::new().await;
    scene.observe(serde_json::json!({"spo2": 95})).await;
    scene.stream(5, "42", "OBX||NM|150456^^MDC||80\rOBX||NM|151562^^MDC||22").await;
    for _ in 0..2 {
        scene.restart().await;
        scene.wait(1);
        assert_eq!(scene.score(), 5);
    }
    scene.wait(90);
    scene.observe(serde_json::json!({"spo2": 98})).await;
    scene.crash().await;
    assert_eq!(scene.score(), 2);
    scene.stream(1, "42", "OBX||NM|151562^^MDC||15").await;
    scene.restart().await;
    assert_eq!(scene.score(), 0);
}

#[tokio::test]
async fn restart_does_not_postpone_observations_that_a_monitor_brought_forward() {
    let mut scene = Scene::new().await;
    scene.observe(serde_json::json!({"temperature": 37.0})).await;
    scene.stream(3, "42", "OBX||NM|147842^^MDC||170").await;
    scene.stream(3, "42", WELL).await;
    scene.restart().await;
    scene.wait(3_600);
    assert!(scene.alarm(Condition::ObservationDue).is_some());
}

#[tokio::test]
async fn observation_withdrawn_after_a_restart_brings_back_the_reading_that_it_replaced() {
    let mut scene = Scene::new().await;
    scene.observe(serde_json::json!({"temperature": 37.0})).await;
    scene.stream(5, "42", "OBX||NM|150456^^MDC||80").await;
    scene.wait(300);
    scene.observe(serde_json::json!({"spo2": 98})).await;
    scene.restart().await;
    scene.0.ward.observations().withdraw_observation(&id("P001"), 2, &by()).await.unwrap();
    assert_eq!(scene.score(), 3);
}

#[tokio::test]
async fn spot_check_counts_towards_news2_for_four_hours_across_a_restart() {
    let mut scene = Scene::new().await;
    let text = scene.message("R01", "", "OBX||NM|150456^^MDC||80");
    scene.deliver_from(Peer { takes_spot_checks: true, ..peer() }, &text).await;
    scene.crash().await;
    for (seconds, expected) in [(3_600, Some(80)), (4 * 3_600, None)] {
        scene.wait(seconds);
        let signs = scene.0.ward.with_monitor(|monitor, cx, now| monitor.measured(cx, &id("P001"), now));
        assert_eq!(signs.get(gateway_model::news2::Part::SpO2), expected);
    }
}
