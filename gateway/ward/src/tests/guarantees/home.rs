//! Home readings and measurement plans.

use protocol::home::{
    Field::{self, *},
    HomeReading, HomeStatus, Kind, Severity, Upload, Values,
};
use serde_json::json;

use super::*;
use crate::fixtures::hold_disk;

pub(super) const HOUR: u64 = 3_600;
const SHOCK: &[(Field, u16)] = &[(Systolic, 60), (Diastolic, 30)];
const WELL: &[(Field, u16)] = &[(Systolic, 120), (Diastolic, 80), (Pulse, 70)];

impl Scene {
    /// P001 has no device, and it is midnight.
    async fn at_home() -> Self {
        let scene = Self::silent().await;
        scene.ward.pairing().revoke(ClientKind::Wearable, &BODY.to_string(), &by()).await.unwrap();
        scene.skip_to_midnight();
        scene
    }

    pub(super) fn skip_to_midnight(&self) {
        let now = host::plain::local_datetime(self.ward.now().wall).unwrap();
        self.skip(
            now.duration_until(&now.tomorrow().unwrap().start_of_day().unwrap()).unsigned_abs().as_secs(),
        );
    }

    pub(super) fn skip(&self, seconds: u64) {
        self.time.0.fetch_add(seconds, Ordering::Relaxed);
        self.ward.monitoring().check_all();
    }

    fn reading(&mut self, age: u64, values: &[(Field, u16)]) -> Upload {
        self.seq += 1;
        let values = Values(values.iter().map(|(field, value)| (*field, value * 100)).collect());
        Upload(vec![HomeReading {
            id: self.seq.try_into().unwrap(),
            age_ms: age * 1_000,
            dated: None,
            is_typed: true,
            values,
        }])
    }

    async fn deliver(&self, upload: &Upload) {
        self.ward.home().receive(&id("P001"), upload).unwrap();
        self.ward.home().store(&id("P001")).await;
        self.skip(1);
    }

    pub(super) async fn measure(&mut self, age: u64, values: &[(Field, u16)]) {
        let upload = self.reading(age, values);
        self.deliver(&upload).await;
    }

    pub(super) async fn plan(&self, schedule: Value, gain: Option<&str>) {
        let schedule = serde_json::from_value(schedule).unwrap();
        self.ward.home().change_plan(&id("P001"), &schedule, gain, &by()).await.unwrap();
    }

    fn status(&self) -> HomeStatus {
        let (state, patient) = (self.ward.state(), &id("P001"));
        state.monitor.home_status(
            state.context(),
            patient,
            state.uploads.stored(patient),
            self.ward.now().wall,
        )
    }

    /// The overdue measurements, which have an alarm that calls no one.
    fn overdue(&self) -> Vec<Kind> {
        let late = self.status().due.into_iter().filter(|(_, due)| due.by < self.ward.now().wall);
        let late: Vec<_> = late.map(|(kind, _)| kind).collect();
        assert_eq!(
            self.alarms().iter().any(|alarm| alarm["condition"] == "measurement_overdue"),
            !late.is_empty()
        );
        self.assert_quiet();
        late
    }

    async fn stored(&self) -> usize {
        self.ward.records().vitals(&id("P001"), None, 999).await.unwrap().len()
    }
}

#[tokio::test]
async fn confirmed_reading_and_its_alarm_survive_a_crash_and_count_once() {
    let mut scene = Scene::at_home().await;
    let upload = scene.reading(0, SHOCK);
    for _ in 0..2 {
        scene.deliver(&upload).await;
        scene.crash().await;
        assert_eq!((&scene.call()["priority"], &scene.call()["count"]), (&json!("high"), &Value::Null));
        assert_eq!((scene.stored().await, scene.status().stored), (1, vec![1]));
    }
    assert_eq!(scene.bed().await["spot"][0]["origin"], "typed by patient");
}

#[tokio::test]
async fn reading_that_fails_to_store_before_a_crash_is_stored_when_resent() {
    let mut scene = Scene::at_home().await;
    let upload = scene.reading(0, SHOCK);
    scene.ward.set_disk_full(true).await;
    scene.deliver(&upload).await;
    assert!(scene.status().stored.is_empty(), "the app must keep the reading");
    scene.ward.set_disk_full(false).await;
    scene.crash().await;
    assert_eq!((scene.stored().await, scene.status().stored), (0, vec![]));

    scene.deliver(&upload).await;
    assert_eq!((&scene.call()["priority"], &scene.call()["count"]), (&json!("high"), &Value::Null));
    assert_eq!((scene.stored().await, scene.status().stored), (1, vec![1]));
}

#[tokio::test]
async fn stalled_disk_delays_no_home_alarm_and_confirms_nothing() {
    let mut scene = Scene::at_home().await;
    let (first, second, disk) =
        (scene.reading(0, WELL), scene.reading(0, SHOCK), hold_disk(&scene.ward).await);
    tokio::join!(biased; scene.deliver(&first), async {
        scene.deliver(&second).await;
        assert_eq!((&scene.call()["priority"], scene.status().stored), (&json!("high"), vec![]));
        drop(disk);
    });
    assert_eq!((scene.stored().await, scene.status().stored), (2, vec![1, 2]));
}

#[tokio::test]
async fn discharge_stores_a_reading_that_waits_for_its_retry() {
    let mut scene = Scene::at_home().await;
    let upload = scene.reading(0, SHOCK);
    scene.ward.home().receive(&id("P001"), &upload).unwrap();
    scene.skip(1);
    scene.ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
    scene.ward.home().retry().await;
    assert_eq!(scene.stored().await, 1);
}

#[tokio::test]
async fn reading_that_fails_to_store_at_discharge_is_stored_later() {
    for earlier in 0..2 {
        let mut scene = Scene::at_home().await;
        for _ in 0..earlier {
            scene.measure(0, WELL).await;
        }
        scene.skip(1);
        scene.ward.set_disk_full(true).await;
        scene.measure(0, SHOCK).await;
        scene.ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
        scene.ward.home().retry().await;
        assert_eq!(scene.stored().await, earlier);

        scene.ward.set_disk_full(false).await;
        for _ in 0..2 {
            scene.skip(1);
            scene.ward.home().retry().await;
            assert_eq!(scene.stored().await, earlier + 1);
        }
        assert_eq!((&scene.call()["priority"], &scene.call()["count"]), (&json!("high"), &Value::Null));
        let source = ClientId::Wearable(protocol::home::source(&id("P001")));
        assert!(scene.ward.store.read(move |view| view.client(&source)).await.unwrap().is_none());
    }
}

#[tokio::test]
async fn app_and_ward_agree_on_every_value_at_any_age_and_on_standby() {
    let mut scene = Scene::at_home().await;
    scene.limit(json!({"sp_o2": "88..92"})).await;
    scene.standby(Some(HOUR)).await;
    let alone = [Pulse, Spo2, Temperature]
        .into_iter()
        .flat_map(|field| field.range().step_by(100).map(move |value| vec![(field, value / 100)]));
    let pressures =
        (40..260).flat_map(|upper| [10, 25].map(|less| vec![(Systolic, upper), (Diastolic, upper - less)]));
    for (values, age) in alone.chain(pressures).zip([0, 900, 72 * HOUR].into_iter().cycle()) {
        let upload = scene.reading(age, &values);
        scene.ward.home().receive(&id("P001"), &upload).unwrap();
        let called = scene
            .calls()
            .first()
            .map(|call| if call["priority"] == "high" { Severity::Dangerous } else { Severity::Abnormal });
        assert_eq!(called, scene.status().severity(&upload.0[0].values), "{values:?}");
        assert!(values != [(Spo2, 78)] || called == Some(Severity::Dangerous));
        scene.accept("A");
        scene.skip(0);
    }
}

#[tokio::test]
async fn dangerous_reading_calls_until_seen_and_again_until_rechecked() {
    let mut scene = Scene::at_home().await;
    scene.measure(0, SHOCK).await;
    scene.measure(0, WELL).await;
    assert_eq!(scene.call()["priority"], "high", "a normal value closes no unseen alarm");
    scene.accept("A");
    scene.measure(0, SHOCK).await;
    for reminder in [Value::Null, json!(true), json!(true)] {
        assert_eq!(scene.call()["reminder"], reminder);
        scene.accept("A");
        scene.restart().await;
        scene.skip(1);
        scene.assert_quiet();
        assert_eq!(scene.alarms()[0]["owner"], "A", "the ward still sees the patient, and who is responding");
        scene.skip(HOUR / 2);
    }
    scene.accept("A");
    scene.measure(0, SHOCK).await;
    assert_eq!((scene.calls().len(), scene.alarms().len()), (1, 2), "the same value calls again");
    scene.accept("A");
    scene.observe(json!({"systolic": 120})).await;
    assert_eq!(scene.alarms(), [Value::Null; 0]);
}

#[tokio::test]
async fn medium_reading_reminds_once_and_then_expires() {
    let (mut scene, mut calls) = (Scene::at_home().await, 0);
    scene.measure(0, &[(Temperature, 39)]).await;
    for _ in 0..5 {
        calls += scene.calls().len();
        scene.accept("A");
        scene.skip(HOUR);
    }
    assert_eq!((calls, scene.alarms()), (2, vec![]));
}

#[tokio::test]
async fn administration_ends_no_unseen_home_alarm() {
    let mut scene = Scene::at_home().await;
    scene.measure(0, &[(Spo2, 70), (Pulse, 30)]).await;
    scene.standby(Some(HOUR)).await;
    scene.limit(json!({"sp_o2": "off"})).await;
    scene.skip(1);
    scene.ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
    scene.restart().await;
    assert_eq!((&scene.call()["priority"], scene.alarms().len()), (&json!("high"), 2));
    scene.accept("A");
    assert_eq!(scene.alarms(), [Value::Null; 0]);
}

#[tokio::test]
async fn home_readings_hide_no_wearables_alarm() {
    for (sent, condition) in
        [(arrest(), "no_heartbeat"), (Vec::new(), "no_data"), (with(HR, 30), "heart_rate_low")]
    {
        let mut scene = Scene::new().await;
        for _ in 0..15 {
            scene.measure(0, WELL).await;
            scene.run(10, &sent);
        }
        let call = &scene.calls()[0];
        assert_eq!(json!([call["condition"], call["state"], call["count"]]), json!([condition, "on", null]));
    }
}

#[tokio::test]
async fn silence_after_home_readings_is_no_lost_monitoring() {
    let mut scene = Scene::at_home().await;
    for _ in 0..12 {
        scene.measure(0, WELL).await;
    }
    scene.restart().await;
    scene.run(700, &[]);
    assert!(scene.ward.overview().wearables().await.unwrap().is_empty());
    assert_eq!(scene.alarms(), [Value::Null; 0]);
    scene.limit(json!({"heart_rate": "75..120"})).await;
    assert_eq!(scene.call()["figures"], "HR 70 < 75");
}

#[tokio::test]
async fn impossible_reading_costs_only_itself() {
    let mut scene = Scene::at_home().await;
    let all = [&[(Systolic, 80), (Diastolic, 120)], &[][..], &[(Spo2, 101)], SHOCK]
        .map(|values| scene.reading(0, values).0);
    assert!(scene.ward.home().receive(&id("P001"), &Upload(all.concat())).is_err());
    scene.ward.home().retry().await;
    assert_eq!((&scene.call()["priority"], scene.status().stored), (&json!("high"), vec![4]));
}

#[tokio::test]
async fn home_readings_count_for_news2() {
    let mut scene = Scene::at_home().await;
    scene.observe(json!({"consciousness": "A"})).await;
    scene.measure(0, &[(Systolic, 95), (Diastolic, 60), (Pulse, 115), (Spo2, 92)]).await;
    scene.run(310, &[]);
    assert_eq!(scene.call()["figures"], "NEWS2 6");
    assert_eq!(scene.bed().await["news2"]["parts"][0]["by"], "typed by patient");
}

#[tokio::test]
async fn planned_measurement_is_overdue_until_any_source_provides_it() {
    let mut scene = Scene::at_home().await;
    scene.skip(11 * HOUR);
    scene.plan(json!({"pressure": "10:00", "weight": "10:00"}), None).await;
    scene.crash().await;
    assert_eq!(scene.overdue(), [], "the plan was set after today's deadline");
    scene.skip(23 * HOUR + 1);
    scene.measure(11 * HOUR, &[(Weight, 80)]).await;
    scene.plan(json!({"pulse": "10:00", "weight": "09:00"}), None).await;
    assert_eq!(
        scene.overdue(),
        [Kind::Pressure, Kind::Weight],
        "neither yesterday's value nor an edit counts"
    );
    scene.measure(0, &[(Weight, 80)]).await;
    scene.restart().await;
    assert_eq!(scene.overdue(), [Kind::Pressure]);
    scene.observe(json!({"systolic": 120})).await;
    assert_eq!(scene.overdue(), []);
    scene.skip(24 * HOUR);
    scene.send(0, &normal());
    scene.plan(json!({"pressure": "off"}), None).await;
    assert_eq!(scene.overdue(), [Kind::Weight]);
}

#[tokio::test]
async fn weight_gain_calls_staff_and_the_app_knows_in_advance() {
    let mut scene = Scene::at_home().await;
    scene.plan(json!({}), Some("2kg/3d")).await;
    for (days, kg, gain) in [
        (0, 80, None),
        (0, 8, None),
        (2, 82, None),
        (2, 83, None),
        (1, 85, Some(3.0)),
        (1, 86, Some(3.0)),
        (60, 90, Some(4.0)),
    ] {
        scene.skip(days * 24 * HOUR + HOUR);
        let upload = scene.reading(0, &[(Weight, kg)]);
        assert_eq!(scene.status().severity(&upload.0[0].values).is_some(), gain.is_some(), "{kg}");
        scene.deliver(&upload).await;
        scene.crash().await;
        assert_eq!(scene.calls().first().and_then(|call| call["value"].as_f64()), gain, "{kg}");
        scene.accept("A");
    }
}

#[tokio::test]
async fn new_limit_finds_a_gain_behind_many_weights() {
    let mut scene = Scene::at_home().await;
    scene.measure(24 * HOUR, &[(Weight, 80)]).await;
    for age in (0..150).rev() {
        let upload = scene.reading(age, &[(Weight, 84)]);
        scene.ward.home().receive(&id("P001"), &upload).unwrap();
    }
    scene.assert_quiet();
    scene.plan(json!({}), Some("2kg/3d")).await;
    assert_eq!(scene.call()["text"], "weight gain 4 kg, single reading: check the patient");
}

#[tokio::test]
async fn wrong_patient_mark_covers_only_its_period_and_can_be_withdrawn() {
    let mut scene = Scene::at_home().await;
    scene.plan(json!({}), Some("2kg/3d")).await;
    scene.measure(HOUR, &[(Weight, 80), (Spo2, 80)]).await;
    scene.accept("A");
    let (since, patient) = (Some(scene.ward.now().wall), id("P001"));
    scene.measure(0, &[(Weight, 70)]).await;
    let mark = scene
        .ward
        .pairing()
        .revoke_wrong_patient("patient-app", Some(patient.clone()), since, &by())
        .await
        .unwrap();
    scene.skip(60);
    for (age, kg) in [(0, 81), (30, 80), (2 * HOUR, 80)] {
        scene.measure(age, &[(Weight, kg)]).await;
    }
    assert_eq!((scene.calls(), scene.stored().await), (vec![], 4));
    assert_eq!(scene.bed().await["spot"][0]["value"], 80.0);
    scene.ward.admissions().withdraw_entry(&patient, mark.number, &by()).await.unwrap();
    assert_eq!(scene.call()["value"], 11.0);
}

#[tokio::test]
async fn worn_sensor_replaces_no_thermometers_fever() {
    let mut scene = Scene::new().await;
    scene.measure(0, &[(Temperature, 41)]).await;
    scene.run(5, &normal());
    assert_eq!(scene.bed().await["spot"][0]["value"], 41.0);
}

#[tokio::test]
async fn mark_gives_each_person_an_alarm_with_their_own_value() {
    for order in [[(600, 89), (0, 70)], [(0, 70), (600, 89)]] {
        let mut scene = Scene::at_home().await;
        let since = Some(scene.ward.now().wall);
        for (age, spo2) in order {
            scene.measure(age, &[(Spo2, spo2)]).await;
        }
        scene.crash().await;
        scene
            .ward
            .pairing()
            .revoke_wrong_patient("patient-app", Some(id("P001")), since, &by())
            .await
            .unwrap();
        let mut calls: Vec<_> =
            scene.calls().iter().map(|call| json!([call["value"], call["latch"]]).to_string()).collect();
        calls.sort();
        assert_eq!(calls, [r#"[70.0,"wrong_patient"]"#, r#"[89.0,"single_reading"]"#]);
    }
}

#[tokio::test]
async fn mark_calls_for_the_other_persons_part_of_a_closed_alarm() {
    for order in [[(600, 89), (0, 70)], [(0, 70), (600, 89)]] {
        let mut scene = Scene::at_home().await;
        let (since, patient) = (Some(scene.ward.now().wall), Some(id("P001")));
        for (age, spo2) in order.into_iter().chain([(0, 97)]) {
            scene.measure(age, &[(Spo2, spo2)]).await;
        }
        scene.accept("A");
        assert!(scene.alarms().is_empty());
        scene
            .ward
            .pairing()
            .revoke_wrong_patient("patient-app", patient.clone(), since, &by())
            .await
            .unwrap();
        scene.crash().await;
        assert_eq!(json!([scene.call()["value"], scene.call()["latch"]]), json!([70.0, "wrong_patient"]));
        let past = scene.ward.monitoring().past_alarms(patient, 9).await.unwrap();
        let shared = past.iter().find(|alarm| alarm.ended.is_some()).unwrap();
        assert_eq!(shared.origin.as_deref(), Some("includes another person's readings"));
    }
}

#[tokio::test]
async fn weighing_while_the_clock_is_far_behind_keeps_the_baseline() {
    let mut scene = Scene::at_home().await;
    scene.plan(json!({}), Some("2kg/3d")).await;
    scene.skip(400 * 24 * HOUR);
    for (days, kg) in [(0, 80), (1, 81), (-365, 81), (366, 83)] {
        scene.assert_quiet();
        scene.time.0.fetch_add(i64::cast_unsigned(days * 86_400), Ordering::Relaxed);
        scene.restart().await;
        scene.measure(0, &[(Weight, kg)]).await;
    }
    assert_eq!(scene.call()["value"], 3.0);
}

#[tokio::test]
async fn mark_makes_only_the_missed_deadlines_overdue() {
    for (own_age, others, hours_overdue) in [(24, 1, 0..2), (24, 2, 0..2), (120, 1, 95..98)] {
        let mut scene = Scene::at_home().await;
        scene.plan(json!({"weight": "10:00"}), None).await;
        scene.skip(30 * 24 * HOUR + 8 * HOUR);
        scene.measure(own_age * HOUR, &[(Weight, 80)]).await;
        let since = scene.ward.now().wall;
        for _ in 0..others {
            scene.measure(0, &[(Weight, 70)]).await;
        }
        scene
            .ward
            .pairing()
            .revoke_wrong_patient("patient-app", Some(id("P001")), Some(since), &by())
            .await
            .unwrap();
        let deadline = scene.status().due[&Kind::Weight].by;
        let overdue = (since + Duration::from_hours(2)).since(deadline).as_secs() / HOUR;
        assert!(deadline < since + Duration::from_hours(4) && hours_overdue.contains(&overdue), "{overdue}");
    }
}

#[tokio::test]
async fn readings_from_before_the_clock_was_set_back_hide_no_later_ones() {
    let mut scene = Scene::at_home().await;
    scene.plan(json!({}), Some("2kg/3d")).await;
    scene.skip(48 * HOUR);
    scene.measure(0, &[(Weight, 80), (Pulse, 70)]).await;
    scene.time.0.fetch_sub(48 * HOUR, Ordering::Relaxed);
    scene.restart().await;
    scene.measure(0, &[(Weight, 84), (Pulse, 90)]).await;
    assert_eq!((&scene.call()["value"], &scene.bed().await["spot"][0]["value"]), (&json!(4.0), &json!(90.0)));
}

#[tokio::test]
async fn single_reading_covers_no_later_episode_of_a_former_primary() {
    let mut scene = Scene::new().await;
    scene.measure(HOUR, &[(Spo2, 80)]).await;
    let first = |scene: &Scene| scene.ward.state().monitor.alarms().iter().next().unwrap().clone();
    let single = first(&scene);
    scene.run(20, &with(SPO2, 80));
    let is_covered = |alarm| ::alarms::ForeignAlarm::of(&alarm).is_covered_by(&single, true);
    assert_eq!([single.clone(), first(&scene)].map(is_covered), [true, false]);
}

#[tokio::test]
async fn reading_with_two_possible_times_hides_no_danger() {
    let mild: &[_] = &[(Systolic, 120), (Diastolic, 80), (Pulse, 125)];
    for (certain, doubtful) in [(WELL, SHOCK), (mild, SHOCK), (SHOCK, WELL), (SHOCK, mild)] {
        let mut scene = Scene::at_home().await;
        let earliest = scene.ward.now().wall;
        scene.skip(6 * HOUR);
        scene.measure(HOUR, certain).await;
        let mut upload = scene.reading(0, doubtful);
        upload.0[0].dated = Some(protocol::home::Dated { earliest, estimate: earliest });
        scene.deliver(&upload).await;
        let counted = scene.ward.state().monitor.cuff_pressure(&id("P001"), scene.ward.now().wall);
        assert_eq!(counted.map(::alarms::Level::to_f64), Some(60.0));
    }
}
