//! Rhythm alarms follow the same guarantees as all others.

use protocol::rhythm::Rhythm;
use serde_json::json;

use super::{properties::seeds, *};

/// Each rhythm finding that notifies staff, with its rate and the expected condition and priority.
const FINDINGS: [(Rhythm, i32, &str, &str); 10] = [
    (Rhythm::VENTRICULAR_FIBRILLATION, 0, "ventricular_fibrillation", "high"),
    (Rhythm::ASYSTOLE, 0, "no_heartbeat", "high"),
    (Rhythm::SUSTAINED_VT, 110, "ventricular_tachycardia", "high"),
    (Rhythm::VENTRICULAR_TACHYCARDIA, 110, "ventricular_tachycardia", "medium"),
    (Rhythm::PULSELESS, 0, "pulse_lost", "high"),
    (Rhythm::PULSE_LOST, 0, "pulse_lost", "medium"),
    (Rhythm::PAUSE, 0, "pause", "medium"),
    (Rhythm::BRADYCARDIA, 35, "extreme_bradycardia", "high"),
    (Rhythm::TACHYCARDIA, 145, "extreme_tachycardia", "medium"),
    (Rhythm::TACHYCARDIA, 151, "extreme_tachycardia", "high"),
];

/// Builds a wearable's sample for a rhythm finding. A `rate` of 0 omits the rhythm rate.
fn finding(rhythm: Rhythm, rate: i32) -> Vec<Quantity> {
    let others = match rate {
        _ if rhythm >= Rhythm::ASYSTOLE => arrest(),
        0 => normal(),
        _ => [with(HR, rate), vec![KnownQuantity::RHYTHM_RATE.measured(rate, 0)]].concat(),
    };
    [others, vec![rhythm.quantity()]].concat()
}

fn sinus() -> Vec<Quantity> {
    finding(Rhythm::NO_FINDING, 0)
}

fn unreadable(reason: Reason) -> Vec<Quantity> {
    [
        failing(HR, reason),
        vec![KnownQuantity::PULSE_RATE.measured(75, 0), KnownQuantity::RHYTHM.reading(Err(reason))],
    ]
    .concat()
}

async fn monitored() -> Scene {
    let mut scene = Scene::silent().await;
    scene.run(20, &sinus());
    scene
}

#[tokio::test]
async fn possible_arrest_sorts_before_older_alarms_of_equal_priority() {
    for (rhythm, rate, condition) in
        [(Rhythm::SUSTAINED_VT, 110, "ventricular_tachycardia"), (Rhythm::PULSELESS, 0, "pulse_lost")]
    {
        let mut scene = monitored().await;
        scene.observe(json!({"consciousness": "U"})).await;
        scene.run(5, &sinus());
        assert_eq!(scene.alarms()[0]["priority"], "high");
        scene.run(2, &finding(rhythm, rate));
        assert_eq!(scene.alarms()[0]["condition"], condition);
    }
}

#[tokio::test]
async fn first_report_calls_and_latches_until_accepted() {
    for (rhythm, rate, condition, priority) in FINDINGS {
        let mut scene = monitored().await;
        scene.run(1, &finding(rhythm, rate));
        assert_eq!([&scene.call()["condition"], &scene.call()["priority"]], [condition, priority]);
        scene.run(90, &sinus());
        assert_eq!(scene.call()["state"], "latched");
        scene.accept("A");
        assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
    }
}

#[tokio::test]
async fn episode_is_one_call_whatever_the_link_and_the_staff_do() {
    for mut dice in seeds() {
        let ((rhythm, rate, condition, _), mut scene) = (dice.pick(&FINDINGS), monitored().await);
        let is_late = dice.flip();
        if is_late {
            scene.disconnect();
        }
        scene.run(dice.seconds(1..=40), &finding(rhythm, rate));
        dice.maybe_restart(&mut scene).await;
        let afterwards = dice.pick(&[sinus(), unreadable(Reason::MOTION), finding(rhythm, rate)]);
        scene.run(dice.seconds(1..=40), &afterwards);
        if is_late {
            scene.reconnect(dice.flip());
        }
        scene.run(20, &afterwards);
        assert_eq!(scene.call()["condition"], condition);
        match dice.between(0, 2) {
            0 => scene.standby(Some(3_600)).await,
            1 => scene.limit(json!({"heart_rate": "off"})).await,
            _ => drop(scene.ward.pairing().revoke(ClientKind::Wearable, "0707", &by()).await.unwrap()),
        }
        scene.run(5, &[]);
        assert!(scene.calls().iter().any(|call| call["condition"] == condition), "{:?}", scene.alarms());
    }
}

#[tokio::test]
async fn accepted_rhythm_calls_again_when_it_worsens_lasts_or_returns() {
    let (mut scene, fibrillation) = (monitored().await, finding(Rhythm::VENTRICULAR_FIBRILLATION, 0));
    for (seconds, sample) in [
        (1, finding(Rhythm::VENTRICULAR_TACHYCARDIA, 110)),
        (10, finding(Rhythm::SUSTAINED_VT, 170)),
        (7, finding(Rhythm::SUSTAINED_VT, 200)),
        (10, fibrillation.clone()),
        (300, fibrillation.clone()),
    ] {
        scene.assert_quiet();
        scene.run(seconds, &sample);
        assert!(
            scene.calls().iter().any(|call| call["condition"].as_str().unwrap().starts_with("ventricular")),
            "{sample:?}"
        );
        scene.accept("A");
        scene.restart().await;
    }
    scene.run(1, &sinus());
    scene.run(1, &fibrillation);
    assert_eq!(scene.call()["text"], "VENTRICULAR FIBRILLATION");
    scene.run(15, &unreadable(Reason::LEAD_OFF));
    assert_eq!(scene.call()["text"], "VENTRICULAR FIBRILLATION (last value, no current reading)");
    scene.run(1, &fibrillation);
    scene.run(15, &finding(Rhythm::SUSTAINED_VT, 186));
    let alarms = scene.alarms();
    assert!(
        alarms.iter().any(|alarm| alarm["text"] == "VENTRICULAR FIBRILLATION (earlier finding)"),
        "{alarms:?}"
    );
}

#[tokio::test]
async fn brief_vt_after_reattaching_the_leads_does_not_end_fibrillation() {
    let mut scene = monitored().await;
    scene.run(10, &finding(Rhythm::VENTRICULAR_FIBRILLATION, 0));
    scene.accept("A");
    scene.run(5, &unreadable(Reason::LEAD_OFF));
    scene.run(1, &finding(Rhythm::VENTRICULAR_TACHYCARDIA, 180));
    assert!(scene.alarms().iter().any(|alarm| alarm["condition"] == "ventricular_fibrillation"));
    scene.run(15, &finding(Rhythm::VENTRICULAR_TACHYCARDIA, 180));
    scene.accept("A");
    scene.run(1, &finding(Rhythm::VENTRICULAR_FIBRILLATION, 0));
    assert_eq!(scene.call()["condition"], "ventricular_fibrillation", "a later relapse calls again");
}

#[tokio::test]
async fn backlog_after_a_restart_calls_again_only_for_a_relapse() {
    let low_spo2 = [with(SPO2, 70), vec![Rhythm::NO_FINDING.quantity()]].concat();
    for critical in [finding(Rhythm::VENTRICULAR_FIBRILLATION, 0), finding(Rhythm::ASYSTOLE, 0), low_spo2] {
        for (recovery, newest_first) in [(0, false), (0, true), (30, false), (30, true)] {
            let mut scene = monitored().await;
            scene.run(20, &critical);
            scene.accept("A");
            scene.run(15, &critical);
            scene.disconnect();
            scene.run(recovery, &sinus());
            scene.run(50, &critical);
            scene.restart().await;
            scene.reconnect(newest_first);
            scene.run(10, &critical);
            assert_eq!(scene.calls().len(), usize::from(recovery > 0), "{:?}", scene.alarms());
        }
    }
}

#[tokio::test]
async fn rhythm_is_not_shown_as_current_beside_a_normal_ecg() {
    for restarts in [false, true] {
        let mut scene = monitored().await;
        scene.run(5, &finding(Rhythm::SUSTAINED_VT, 186));
        scene.run(30, &finding(Rhythm::VENTRICULAR_FIBRILLATION, 0));
        if restarts {
            scene.restart().await;
        }
        for _ in 0..10 {
            scene.run(1, &sinus());
            let alarms = scene.alarms();
            let vt = alarms.iter().find(|alarm| alarm["condition"] == "ventricular_tachycardia").unwrap();
            assert!(vt["advice"] == "earlier" || vt["advice"] == "ended", "{vt}");
        }
    }
}

#[tokio::test]
async fn rate_findings_follow_the_patients_limits() {
    for (limits, rhythm, [tolerated, alarming]) in
        [("35..120", Rhythm::BRADYCARDIA, [36, 24]), ("60..180", Rhythm::TACHYCARDIA, [170, 205])]
    {
        let mut scene = monitored().await;
        scene.limit(json!({"heart_rate": limits})).await;
        scene.run(30, &finding(rhythm, tolerated));
        scene.assert_quiet();
        scene.run(1, &finding(rhythm, alarming));
        assert_eq!(scene.call()["value"], f64::from(alarming));
    }
}

#[tokio::test]
async fn atrial_fibrillation_is_one_low_alarm() {
    let mut scene = monitored().await;
    for _ in 0..3 {
        scene.run(200, &sinus());
        scene.run(60, &finding(Rhythm::ATRIAL_FIBRILLATION, 0));
    }
    let [alarm] = &scene.alarms()[..] else { panic!("{:?}", scene.alarms()) };
    assert_eq!([&alarm["condition"], &alarm["priority"]], ["atrial_fibrillation", "low"]);
    assert_eq!(alarm["alarm"], 1);
}

#[tokio::test]
async fn unreadable_ecg_escalates_despite_a_good_pulse_until_it_is_unmonitored() {
    for reason in [Reason::LOW_QUALITY, Reason::LEAD_OFF] {
        let mut scene = monitored().await;
        scene.run(65, &unreadable(reason));
        assert!(scene.alarms().iter().any(|alarm| alarm["condition"] == "cannot_analyse_ecg"));
        scene.restart().await;
        scene.run(230, &unreadable(reason));
        scene.assert_quiet();
        scene.run(10, &unreadable(reason));
        assert_eq!(scene.call()["condition"], "cannot_analyse_ecg");
        scene.ward.monitoring().unmonitor(&id("P001"), ::alarms::Sign::HeartRate, &by()).await.unwrap();
        scene.run(310, &unreadable(reason));
        scene.assert_quiet();
        scene.run(5, &sinus());
        scene.run(310, &unreadable(reason));
        assert_eq!(scene.call()["condition"], "cannot_analyse_ecg");
    }
}

/// A sample with a noisy ECG and the oximeter off, giving `reason` in place of a rhythm.
fn noise(reason: Reason) -> Vec<Quantity> {
    vec![
        HR.reading(Err(Reason::LOW_QUALITY)),
        SPO2.reading(Err(Reason::FINGER_OFF)),
        KnownQuantity::RHYTHM.reading(Err(reason)),
    ]
}

#[tokio::test]
async fn unconfirmed_heartbeat_calls_at_once_and_escalates_across_a_restart() {
    for restarts in [false, true] {
        let mut scene = monitored().await;
        scene.run(19, &noise(Reason::LOW_QUALITY));
        scene.assert_quiet();
        for (seconds, reason, priority) in [
            (2, Reason::LOW_PERFUSION, "medium"),
            (5, Reason::LEAD_OFF, "medium"),
            (70, Reason::LOW_PERFUSION, "high"),
        ] {
            scene.run(seconds, &noise(reason));
            assert_eq!(
                [&scene.call()["condition"], &scene.call()["priority"]],
                ["heartbeat_unconfirmed", priority]
            );
            if restarts {
                scene.restart().await;
            }
        }
        scene.run(5, &sinus());
        assert_eq!(scene.call()["state"], "latched");
    }
}

#[tokio::test]
async fn unconfirmed_heartbeat_calls_again_after_a_pulse_and_outlasts_brief_vt() {
    let (mut scene, hidden) = (monitored().await, noise(Reason::LOW_PERFUSION));
    scene.run(75, &hidden);
    scene.accept("A");
    scene.run(10, &unreadable(Reason::LOW_QUALITY));
    scene.run(1, &hidden);
    assert_eq!(scene.call()["condition"], "heartbeat_unconfirmed");
    scene.accept("A");
    for _ in 0..4 {
        scene.run(3, &[HR.measured(110, 0), Rhythm::VENTRICULAR_TACHYCARDIA.quantity()]);
        scene.run(15, &noise(Reason::LOW_QUALITY));
    }
    let alarm =
        scene.alarms().into_iter().find(|alarm| alarm["condition"] == "heartbeat_unconfirmed").unwrap();
    assert_eq!([&alarm["priority"], &alarm["owner"]], [&json!("high"), &Value::Null]);
    // The incessant VT is now high priority too, and one notification names both.
    let calls = scene.ward.notifications().calls().unwrap();
    assert!(calls.iter().any(|call| call.alarm.text.contains(alarm["text"].as_str().unwrap())));
}

#[tokio::test]
async fn unconfirmed_heartbeat_during_an_outage_is_one_call() {
    for (afterwards, state) in [(sinus(), "latched"), (noise(Reason::LOW_PERFUSION), "on")] {
        let mut scene = monitored().await;
        scene.disconnect();
        scene.run(15, &noise(Reason::LOW_PERFUSION));
        scene.run(30, &afterwards);
        scene.reconnect(true);
        scene.run(10, &afterwards);
        assert_eq!([&scene.call()["condition"], &scene.call()["state"]], ["heartbeat_unconfirmed", state]);
    }
}

#[tokio::test]
async fn heartbeat_needs_no_confirmation_beside_a_pulse_or_once_unmonitored() {
    let mut scene = monitored().await;
    let oximeter = [scene.sample(0, &[SPO2.measured(97, 0)])];
    scene.ward.show_vitals(DeviceId::from_bytes([1; 16]), &id("P001"), UnixMillis(0), &oximeter, false);
    scene.run(5, &noise(Reason::LOW_PERFUSION));
    scene.assert_quiet();
    scene.ward.monitoring().unmonitor(&id("P001"), ::alarms::Sign::HeartRate, &by()).await.unwrap();
    scene.run(30, &noise(Reason::LOW_PERFUSION));
    scene.assert_quiet();
}

#[tokio::test]
async fn unconfirmed_heartbeat_still_raises_no_data() {
    let mut scene = monitored().await;
    scene.run(125, &noise(Reason::LOW_PERFUSION));
    assert!(scene.calls().iter().any(|call| call["condition"] == "no_data" && call["priority"] == "high"));
}

#[tokio::test]
async fn second_arrest_during_an_outage_calls_again() {
    let (mut scene, fibrillation) = (monitored().await, finding(Rhythm::VENTRICULAR_FIBRILLATION, 0));
    scene.run(5, &fibrillation);
    scene.accept("A");
    scene.disconnect();
    for sample in [sinus(), fibrillation, sinus()] {
        scene.run(25, &sample);
    }
    scene.reconnect(true);
    assert_eq!([&scene.call()["latch"], &scene.call()["priority"]], ["late", "high"]);
}

#[tokio::test]
async fn pulse_loss_calls_despite_an_unanswered_rhythm_alarm() {
    let mut scene = monitored().await;
    scene.run(1, &finding(Rhythm::BRADYCARDIA, 35));
    scene.run(10, &finding(Rhythm::PULSE_LOST, 0));
    assert_eq!([&scene.call()["state"], &scene.call()["priority"]], ["on", "high"]);
    scene.run(1, &finding(Rhythm::PULSELESS, 0));
    assert_eq!(scene.call()["condition"], "pulse_lost");
}

#[tokio::test]
async fn present_rhythm_leads_when_an_arrest_changes() {
    let mut scene = monitored().await;
    for (rhythm, _, condition, _) in [FINDINGS[1], FINDINGS[0], FINDINGS[1]] {
        scene.run(10, &finding(rhythm, 0));
        assert_eq!(
            [&scene.alarms()[0]["condition"], &scene.bed().await["needs"][0]["condition"]],
            [condition; 2]
        );
    }
}

#[tokio::test]
async fn another_devices_heart_rate_does_not_weaken_confirmed_asystole() {
    let mut scene = monitored().await;
    let compressions = [HR, KnownQuantity::RHYTHM].map(|known| known.reading(Err(Reason::MOTION))).to_vec();
    let phases = [(finding(Rhythm::ASYSTOLE, 0), normal()), (compressions, without(SPO2))];
    for (second, (own, other)) in phases.iter().flat_map(|phase| [phase; 40]).enumerate() {
        if second == 60 {
            scene.restart().await;
        }
        let other = [scene.sample(0, other)];
        scene.ward.show_vitals(DeviceId::from_bytes([1; 16]), &id("P001"), UnixMillis(0), &other, false);
        scene.run(1, own);
        let call = scene.call();
        assert_eq!([&call["condition"], &call["priority"], &call["state"]], ["no_heartbeat", "high", "on"]);
    }
    scene.run(12, &sinus());
    assert_eq!(scene.call()["state"], "latched");
}

#[tokio::test]
async fn fibrillation_that_ended_within_a_delayed_upload_stays_urgent() {
    let mut scene = monitored().await;
    scene.upload_every(60);
    scene.disconnect();
    scene.run(10, &finding(Rhythm::VENTRICULAR_FIBRILLATION, 0));
    scene.run(40, &sinus());
    scene.reconnect(false);
    assert_eq!([&scene.call()["state"], &scene.call()["priority"]], ["latched", "high"]);
}

#[tokio::test]
async fn medium_call_does_not_absorb_a_latched_high_alarm() {
    let mut scene = monitored().await;
    scene.run(1, &finding(Rhythm::SUSTAINED_VT, 110));
    scene.run(10, &sinus());
    scene.run(1, &finding(Rhythm::PAUSE, 0));
    assert_eq!(scene.calls().len(), 2, "{:?}", scene.alarms());
}

#[tokio::test]
async fn device_that_may_delay_alarms_is_marked_and_kept_live_during_one() {
    for (extra, delay) in [(vec![], json!(61_000)), (vec![Rhythm::NO_FINDING.quantity()], Value::Null)] {
        let mut scene = Scene::silent().await;
        let is_kept_live =
            |scene: &Scene| scene.ward.read_monitor(|monitor, cx| monitor.needs_live(cx, &id("P001"), BODY));
        scene.run(20, &[normal(), extra.clone()].concat());
        assert!(scene.bed().await["alarm_delay_ms"].is_null());
        scene.upload_every(60);
        assert_eq!(scene.bed().await["alarm_delay_ms"], delay);
        assert!(!is_kept_live(&scene));
        scene.run(12, &[with(SPO2, 86), extra].concat());
        assert_eq!(is_kept_live(&scene), !delay.is_null());
    }
}

#[tokio::test]
async fn rollback_to_firmware_without_rhythm_analysis_is_marked() {
    let mut scene = monitored().await;
    scene.upload_every(60);
    let restarted = Sample { boot: BootId(2), ..scene.sample(0, &normal()) };
    scene.upload(&[restarted]);
    assert_eq!(scene.bed().await["alarm_delay_ms"], 61_000);
}

#[tokio::test]
async fn brief_vt_becomes_high_priority_unless_the_rhythm_recovers() {
    for (between, priority) in [(noise(Reason::LOW_QUALITY), "high"), (sinus(), "medium")] {
        let mut scene = monitored().await;
        for _ in 0..5 {
            scene.run(15, &between);
            scene.run(3, &[HR.measured(110, 0), Rhythm::VENTRICULAR_TACHYCARDIA.quantity()]);
        }
        let call = &scene.calls()[0];
        assert_eq!([&call["condition"], &call["priority"]], ["ventricular_tachycardia", priority]);
    }
}

#[tokio::test]
async fn upload_delay_does_not_count_as_vt_duration() {
    let mut scene = monitored().await;
    scene.upload_every(300);
    scene.run(100, &[]);
    let run = [HR.measured(110, 0), Rhythm::VENTRICULAR_TACHYCARDIA.quantity()];
    let mut samples = Vec::from([72, 71, 70].map(|age| scene.sample(age, &run)));
    samples.extend((0..70).rev().map(|age| scene.sample(age, &sinus())));
    scene.upload(&samples);
    let call = scene.call();
    assert_eq!([&call["condition"], &call["priority"]], ["ventricular_tachycardia", "medium"]);
}

#[tokio::test]
async fn restart_with_a_backlog_does_not_change_which_rhythm_alarms_persist() {
    for (rhythm, rate, condition, _) in FINDINGS {
        let mut states = Vec::new();
        for restarts in [false, true] {
            let (mut scene, off) = (monitored().await, [HR, KnownQuantity::RHYTHM]);
            let off = off.map(|known| known.reading(Err(Reason::LEAD_OFF)));
            scene.run(30, &finding(rhythm, rate));
            scene.accept("A");
            if restarts {
                scene.restart().await;
            }
            scene.disconnect();
            scene.run(45, &off);
            scene.reconnect(false);
            scene.run(10, &off);
            states.push(scene.alarms().iter().any(|alarm| alarm["condition"] == condition));
        }
        assert_eq!(states[0], states[1], "{condition}");
    }
}

#[tokio::test]
async fn restored_alarm_waits_for_its_device_if_another_reconnects_first() {
    let fibrillation = finding(Rhythm::VENTRICULAR_FIBRILLATION, 0);
    for (abnormal, condition) in [(with(SPO2, 78), "spo2_low"), (fibrillation, "ventricular_fibrillation")] {
        let mut scene = monitored().await;
        scene.run(30, &abnormal);
        scene.accept("A");
        scene.restart().await;
        let ended = (1..90).find(|_| {
            scene.run(1, &[]);
            let sample = scene.sample(0, &sinus());
            scene.ward.show_vitals(
                DeviceId::from_bytes([9; 16]),
                &id("P001"),
                UnixMillis(0),
                &[sample],
                false,
            );
            scene.alarms().iter().all(|alarm| alarm["condition"] != condition)
        });
        assert!(ended > Some(60), "{condition}: {ended:?}");
    }
}
