//! One property test per alarm guarantee, over random scenarios. `VITALWARD_SEED` replays a scenario, and
//! `VITALWARD_SIM_RUNS` sets how many run.

use std::{collections::BTreeMap, ops::RangeInclusive};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde_json::json;

use super::*;

pub(super) struct ScenarioRng(ChaCha8Rng);

impl ScenarioRng {
    pub(super) fn seconds(&mut self, range: RangeInclusive<u64>) -> u64 {
        range.start() + self.0.next_u64() % (range.end() - range.start() + 1)
    }

    /// Returns a random value between `a` and `b` inclusive, given in either order.
    pub(super) fn between(&mut self, a: i32, b: i32) -> i32 {
        a.min(b) + i32::try_from(self.0.next_u32() % (a.abs_diff(b) + 1)).unwrap()
    }

    pub(super) fn flip(&mut self) -> bool {
        self.between(0, 1) == 1
    }

    pub(super) fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.0.next_u32() as usize % all.len()].clone()
    }

    pub(super) async fn maybe_restart(&mut self, scene: &mut Scene) {
        if self.flip() {
            scene.restart().await;
        }
    }
}

pub(super) fn seeds() -> impl Iterator<Item = ScenarioRng> {
    let setting = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let all = setting("VITALWARD_SEED")
        .map_or_else(|| 0..setting("VITALWARD_SIM_RUNS").unwrap_or(24), |seed| seed..seed + 1);
    all.inspect(|seed| println!("VITALWARD_SEED={seed}"))
        .map(|seed| ScenarioRng(ChaCha8Rng::seed_from_u64(seed)))
}

/// A high or low alarm condition for one vital sign, with the thresholds from the manual.
#[derive(Clone, Copy)]
struct Danger {
    condition: &'static str,
    sign: KnownQuantity,
    normal: i32,
    /// The mildest value that raises a high-priority alarm.
    urgent: i32,
    extreme: i32,
    /// The change in value that counts as a marked deterioration.
    step: i32,
    /// Seconds until an urgent value alarms.
    delay: u64,
}

#[rustfmt::skip]
 const DANGERS: [Danger; 5] = [
    Danger { condition: "heart_rate_low", sign: HR, normal: 75, urgent: 39, extreme: 5, step: -7, delay: 5 },
    Danger { condition: "heart_rate_high", sign: HR, normal: 75, urgent: 151, extreme: 320, step: 20, delay: 5 },
    Danger { condition: "spo2_low", sign: SPO2, normal: 97, urgent: 84, extreme: 20, step: -5, delay: 5 },
    Danger { condition: "respiration_low", sign: RESP, normal: 16, urgent: 7, extreme: 0, step: -3, delay: 15 },
    Danger { condition: "respiration_high", sign: RESP, normal: 16, urgent: 36, extreme: 90, step: 8, delay: 15 },
];

impl Danger {
    fn urgent(self, dice: &mut ScenarioRng) -> Vec<Quantity> {
        with(self.sign, dice.between(self.urgent, self.extreme))
    }

    /// Ranks this condition's alarm: 0 if it is not calling staff, 1 for medium and 2 for high priority.
    fn rank(self, scene: &Scene) -> u8 {
        let calls = scene.calls().into_iter().filter(|call| call["condition"] == self.condition);
        calls.map(|call| 1 + u8::from(call["priority"] == "high")).max().unwrap_or(0)
    }
}

#[tokio::test]
async fn worse_values_never_give_a_lower_priority() {
    for mut dice in seeds() {
        let danger = dice.pick(&DANGERS);
        let mut scenes = [(Scene::new().await, 0), (Scene::new().await, 0)];
        for _ in 0..12 {
            let mild = dice.between(danger.normal, danger.urgent + danger.step);
            let worse = if dice.flip() { mild } else { dice.between(mild, danger.extreme) };
            let is_gap = dice.between(0, 5) == 0;
            for _ in 0..dice.seconds(1..=20) {
                for ((scene, highest), value) in scenes.iter_mut().zip([mild, worse]) {
                    scene.run(1, &if is_gap { Vec::new() } else { with(danger.sign, value) });
                    *highest = danger.rank(scene).max(*highest);
                }
                assert!(scenes[1].1 >= scenes[0].1, "{worse} is weaker than {mild}");
            }
        }
        let [(mut scene, _), _] = scenes;
        scene.run(danger.delay + 1, &danger.urgent(&mut dice));
        assert_eq!(danger.rank(&scene), 2);
    }
}

#[tokio::test]
async fn accepted_alarm_calls_again_if_it_worsens_or_persists() {
    for mut dice in seeds() {
        let (danger, mut scene) = (dice.pick(&DANGERS), Scene::new().await);
        let mut value = danger.urgent;
        scene.run(20, &with(danger.sign, value));
        for _ in 0..2 {
            let (owner, other) = dice.pick(&[("A", "B"), ("B", "A")]);
            scene.accept(owner);
            let waited = dice.seconds(1..=150);
            scene.run(waited, &with(danger.sign, value));
            dice.maybe_restart(&mut scene).await;
            scene.assert_quiet();
            match dice.between(0, 2) {
                0 => {
                    value += danger.step;
                    scene.run(7, &with(danger.sign, value));
                }
                1 => {
                    let better = dice.between(danger.normal, danger.urgent - danger.step);
                    scene.run(dice.seconds(65..=100), &with(danger.sign, better));
                    scene.assert_quiet();
                    scene.run(danger.delay + 2, &with(danger.sign, value));
                }
                _ => {
                    scene.run(299 - waited, &with(danger.sign, value));
                    scene.assert_quiet();
                    scene.run(1, &with(danger.sign, value));
                    assert_eq!(scene.call()["call"]["who"], owner);
                    dice.maybe_restart(&mut scene).await;
                    scene.run(30, &with(danger.sign, value));
                    assert_eq!(scene.call()["call"]["who"], other);
                }
            }
            assert_eq!(danger.rank(&scene), 2, "{:?}", scene.alarms());
        }
    }
}

#[tokio::test]
async fn every_reading_is_evaluated() {
    for mut dice in seeds() {
        let mut scene = Scene::new().await;
        // For each condition: when it first began, and how often.
        let mut expected = BTreeMap::<&str, (UnixMillis, u64)>::new();
        scene.disconnect();
        for _ in 0..dice.between(1, 8) {
            let danger = dice.pick(&DANGERS);
            let kinds = [(danger.condition, danger.urgent(&mut dice)), ("no_heartbeat", arrest())];
            let (condition, values) = dice.pick(&kinds);
            expected.entry(condition).or_insert_with(|| (scene.ward.now().wall, 0)).1 += 1;
            scene.run(dice.seconds(17..=40), &values);
            scene.run(dice.seconds(20..=120), &normal());
        }
        dice.maybe_restart(&mut scene).await;
        let backlog = scene.reconnect(dice.flip());
        scene.run(20, &normal());
        let calls = scene.calls();
        assert_eq!(calls.len(), expected.len(), "{expected:?}: {calls:?}");
        for call in calls {
            let (began, count) = expected[call["condition"].as_str().unwrap()];
            assert_eq!([&call["state"], &call["priority"]], ["latched", "high"]);
            assert_eq!(call["count"].as_u64().unwrap_or(1), count, "{call}");
            assert!(
                gateway_model::time::parsed(call["since"].as_str().unwrap()).unwrap().0.abs_diff(began.0)
                    <= 4_000,
                "{call}"
            );
        }
        assert!(scene.bed().await["beyond"].is_null(), "a late value is shown as current");
        // The acknowledgement was lost, so the device sends the backlog again.
        scene.accept("A");
        dice.maybe_restart(&mut scene).await;
        scene.upload(&backlog);
        scene.run(20, &normal());
        scene.assert_quiet();
    }
}

#[tokio::test]
async fn critical_episode_across_an_outage_alarms_once() {
    for mut dice in seeds() {
        let (danger, mut scene) = (dice.pick(&DANGERS), Scene::new().await);
        let kinds = [(danger.condition, danger.urgent(&mut dice)), ("no_heartbeat", arrest())];
        let (condition, values) = dice.pick(&kinds);
        let before = dice.seconds(0..=danger.delay);
        scene.run(before, &values);
        scene.disconnect();
        scene.run(danger.delay + 1 - before, &values);
        let afterwards = dice.pick(&[values, normal()]);
        scene.run(dice.seconds(1..=90), &afterwards);
        scene.reconnect(dice.flip());
        scene.run(30, &afterwards);
        assert_eq!(scene.call()["condition"], condition);
    }
}

#[tokio::test]
async fn one_spot_reading_is_enough() {
    for mut dice in seeds() {
        let (mut scene, stream) =
            if dice.flip() { (Scene::new().await, normal()) } else { (Scene::silent().await, Vec::new()) };
        scene.send(1_000, &cuff(120, 80));
        scene.run(dice.seconds(20..=300), &stream);
        let (low, high) =
            ((dice.between(45, 69), dice.between(20, 40)), (dice.between(221, 260), dice.between(90, 140)));
        let ((systolic, diastolic), is_urgent) = dice.pick(&[(low, true), (high, true), ((115, 75), false)]);
        let age = dice.pick(&[Some(0), Some(3), Some(900), None]);
        match age {
            Some(age) => scene.send(age, &cuff(systolic, diastolic)),
            None => scene.observe(json!({"systolic": systolic, "diastolic": diastolic})).await,
        }
        for waited in [0, dice.seconds(150..=280)] {
            scene.run(waited, &stream);
            let priorities: Vec<Value> = scene.calls().iter().map(|call| call["priority"].clone()).collect();
            assert_eq!(priorities, ["high"].repeat(is_urgent.into()), "{:?}", scene.alarms());
            assert!(scene.alarms().iter().all(|alarm| alarm["condition"] != "no_data"));
            let shown = &scene.bed().await["spot"][0];
            assert_eq!(shown["value"], f64::from(systolic));
            assert_eq!(shown["age_ms"], (age.unwrap_or(0) + waited) * 1_000);
            dice.maybe_restart(&mut scene).await;
        }
    }
}

#[tokio::test]
async fn brief_normal_values_do_not_reset_an_alarm() {
    for mut dice in seeds() {
        // Values are urgent at least half of the time, but never continuously for the whole alarm delay.
        let (danger, mut scene) = (dice.pick(&DANGERS), Scene::new().await);
        let mut elapsed = 0;
        while danger.rank(&scene) < 2 {
            assert!(elapsed <= danger.delay * 6, "no alarm after {elapsed} s");
            let bad = dice.seconds(1..=4);
            let good = dice.seconds(1..=bad);
            scene.run(good, &normal());
            scene.run(bad, &danger.urgent(&mut dice));
            elapsed += good + bad;
        }
        // A medium alarm that keeps returning is one alarm, and escalates.
        let mut scene = Scene::new().await;
        for _ in 0..5 {
            scene.run(dice.seconds(10..=40), &normal());
            dice.maybe_restart(&mut scene).await;
            scene.run(dice.seconds(15..=30), &with(SPO2, 86));
        }
        let call = scene.call();
        assert_eq!([&call["alarm"], &call["count"]], [1, 5]);
        assert_ne!(call["call"]["with"], "asked", "{call}");
    }
}

#[tokio::test]
async fn flapping_link_is_one_alarm_and_escalates_if_mostly_down() {
    for mut dice in seeds() {
        let (mut scene, is_mostly_down) = (Scene::new().await, dice.flip());
        let (down, up) = if is_mostly_down { (70..=100, 1..=5) } else { (15..=30, 30..=60) };
        for _ in 0..6 {
            scene.run(dice.seconds(up.clone()), &normal());
            scene.run(dice.seconds(down.clone()), &[]);
        }
        let [alarm] = &scene.alarms()[..] else { panic!("{:?}", scene.alarms()) };
        assert_eq!([&alarm["alarm"], &alarm["count"]], [1, 6]);
        assert_eq!(alarm["priority"], if is_mostly_down { "high" } else { "low" });
    }
}

#[tokio::test]
async fn loss_of_one_sign_escalates() {
    for mut dice in seeds() {
        let mut scene = Scene::new().await;
        let (sign, condition) = dice.pick(&[
            (HR, "heart_rate_lost"),
            (SPO2, "spo2_lost"),
            (RESP, "respiration_lost"),
            (TEMP, "temperature_lost"),
        ]);
        let reason = dice.pick(&[
            Reason::MOTION,
            Reason::LOW_QUALITY,
            Reason::FINGER_OFF,
            Reason::SETTLING,
            Reason::NO_SIGNAL,
        ]);
        let lost = dice.pick(&[without(sign), failing(sign, reason), with(sign, 999)]);
        dice.maybe_restart(&mut scene).await;
        scene.run(120, &lost);
        assert!(!scene.alarms().is_empty());
        scene.assert_quiet();
        dice.maybe_restart(&mut scene).await;
        for _ in 0..2 {
            scene.run(dice.seconds(0..=3), &normal());
            scene.run(100, &lost);
        }
        assert_eq!(scene.call()["condition"], condition);
    }
}

#[tokio::test]
async fn administration_never_ends_an_unseen_alarm() {
    for mut dice in seeds() {
        let (mut scene, patient) = (Scene::new().await, id("P001"));
        let values = dice.pick(&[arrest(), with(SPO2, 70), with(SPO2, 86), with(HR, 135)]);
        scene.observe(dice.pick(&[news2_of_7(), json!({"temperature": 40}), json!({"spo2": 80})])).await;
        scene.run(15, &values);
        let unseen = scene.calls();
        assert!(!unseen.is_empty());
        let mut actions: Vec<u8> = (0..8).filter(|_| dice.flip()).collect();
        actions.sort_by_cached_key(|_| dice.0.next_u32());
        for action in actions.into_iter().chain([8]) {
            match action {
                0 => scene.standby(Some(7_200)).await,
                1 => scene.standby(None).await,
                2 => scene.limit(json!({"sp_o2": "58..", "heart_rate": "off", "temperature": "off"})).await,
                3 => drop(scene.ward.pairing().revoke(ClientKind::Wearable, "0707", &by()).await.unwrap()),
                4 => scene.make_child().await,
                5 => drop(scene.ward.observations().order_scale(&patient, true, &by()).await.unwrap()),
                6 => drop(scene.ward.observations().withdraw_observation(&patient, 1, &by()).await.unwrap()),
                7 => drop(scene.ward.personnel().set_duty("A", false, None, &by()).await.unwrap()),
                _ => drop(scene.ward.admissions().discharge(&patient, &by()).await.unwrap()),
            }
            dice.maybe_restart(&mut scene).await;
            scene.run(dice.seconds(1..=70), &[]);
            let calls = scene.calls();
            for alarm in &unseen {
                let is_same = |call: &Value| call["alarm"] == alarm["alarm"] && call["name"] == "Patient A";
                assert!(calls.iter().any(is_same), "action {action} ended {alarm}");
            }
        }
        scene.accept("B");
        assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
    }
}

#[tokio::test]
async fn prescribed_limits_apply_and_are_marked() {
    for mut dice in seeds() {
        let (name, sign, lows, highs, safe) = dice.pick(&[
            ("sp_o2", SPO2, (70, 88), (92, 96), (85, 100)),
            ("heart_rate", HR, (30, 110), (120, 220), (40, 150)),
            ("respiration", RESP, (6, 35), (40, 70), (8, 35)),
        ]);
        let (low, high) = (dice.between(lows.0, lows.1), dice.between(highs.0, highs.1));
        let mut scene = Scene::new().await;
        scene.limit(json!({name: format!("{low}..{high}")})).await;
        dice.maybe_restart(&mut scene).await;
        let marked = &scene.bed().await["own_limits"][0];
        assert_eq!(marked["range"], format!("{low}..{high}"));
        assert_eq!(marked["risk"] == "hides_danger", low < safe.0 || high > safe.1);
        for _ in 0..2 {
            scene.run(100, &with(sign, dice.between(low, high)));
            assert!(scene.alarms().is_empty(), "{:?}", scene.alarms());
            scene.run(61, &with(sign, dice.pick(&[low - 1, high + 1])));
            assert_eq!(scene.call()["priority"], "medium");
        }
    }
}
