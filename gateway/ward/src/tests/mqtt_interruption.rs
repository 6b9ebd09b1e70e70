//! The alarm for spot checks that an interrupted MQTT subscription may have lost.

use ::alarms::{Alarm, Condition, Priority};
use ::hospital::{Bed, Key, Vitals};
use gateway_model::view::Downtime;

use super::{hospital::send, people::id, *};
use crate::{
    Health,
    fixtures::{Clinic, by},
    mqtt_monitors::KeyChange,
};

const CUFF: (&str, [Option<f64>; 4]) = ("cuff", [None, None, Some(120.0), Some(80.0)]);
const LISTED_SPOT_DEVICE: (&str, [Option<f64>; 4]) = ("spot", [Some(72.0), Some(97.0), None, None]);
const MONITOR: (&str, [Option<f64>; 4]) = ("monitor", LISTED_SPOT_DEVICE.1);
const REMOVALS: [Removal; 2] = [Removal::Discharge, Removal::Revocation];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Removal {
    Discharge,
    Revocation,
}

/// A ward with a connected subscription, whose device has sent one reading.
struct Scene {
    clinic: Clinic,
    name: &'static str,
    device: (Bed, Key),
}

impl Scene {
    async fn new((name, values): (&'static str, [Option<f64>; 4])) -> Self {
        let (clinic, bed) = (Clinic::new().await, Bed::new("h", "w", name).unwrap());
        let keys = clinic
            .ward
            .mqtt()
            .change_keys(&[bed.device.to_string()], KeyChange::Provision, &by())
            .await
            .unwrap();
        let scene = Self { clinic, name, device: (bed.clone(), keys[&bed.device].key.clone()) };
        scene.subscribe();
        scene.set_connected(true);
        scene.send(values, 0).await;
        assert!(scene.alarm_after(1).is_none());
        scene
    }

    async fn send(&self, values: [Option<f64>; 4], age_seconds: u64) {
        let (ward, (bed, key)) = (&self.clinic.ward, &self.device);
        let mut vitals =
            Vitals { time: Some(UnixMillis(ward.now().wall.0 - age_seconds * 1_000)), ..Vitals::default() };
        vitals.values[..4].copy_from_slice(&values);
        send(ward, bed, key, &vitals).await;
    }

    fn subscribe(&self) {
        self.clinic
            .ward
            .report_health(|health| health.add_subscription("mqtt", "hospital/#", Duration::from_secs(1)));
    }

    fn set_connected(&self, is_connected: bool) {
        self.clinic.ward.report_health(|health| health.set_broker(0, is_connected, None));
    }

    async fn restart_after(&mut self, seconds: u64) {
        let from = self.clinic.ward.now().wall;
        self.clinic.wait_without_disk(seconds);
        self.clinic.ward.log_event(JournalEvent::Started {
            version: "1".into(),
            is_new: false,
            left_unrecorded: None,
            downtime: Some(Downtime::new(from, self.clinic.ward.now().wall)),
        });
        self.clinic.restart().await;
        self.subscribe();
        self.set_connected(true);
    }

    /// Runs the alarm loop for this long, and returns the interruption's alarm.
    fn alarm_after(&self, seconds: u64) -> Option<Alarm> {
        for _ in 0..seconds {
            self.clinic.wait_without_disk(1);
            self.clinic.ward.monitoring().check_all();
        }
        self.clinic.ward.state().monitor.alarms().get(None, Condition::MqttInterrupted).cloned()
    }

    fn priority_after(&self, seconds: u64) -> Option<Priority> {
        self.alarm_after(seconds).map(|alarm| alarm.priority)
    }

    async fn remove_device(&self, removal: Removal) {
        let (ward, bed) = (&self.clinic.ward, &self.device.0);
        if removal == Removal::Revocation {
            ward.mqtt().change_keys(&[bed.device.to_string()], KeyChange::Revoke, &by()).await.unwrap();
        } else {
            ward.admissions().discharge(&id(self.name), &by()).await.unwrap();
        }
    }

    fn accept(&self, alarm: &Alarm) {
        let ward = &self.clinic.ward;
        ward.with_alarms(|state, now| state.monitor.alarms_mut().take(alarm.number, "nurse", now)).unwrap();
    }
}

#[tokio::test]
async fn minute_without_the_broker_calls_staff_only_if_a_patient_has_a_spot_device() {
    for (device, is_spot) in [(CUFF, true), (LISTED_SPOT_DEVICE, true), (MONITOR, false)] {
        let scene = Scene::new(device).await;
        let began = scene.clinic.ward.now().wall;
        scene.set_connected(false);
        let alarm = scene.alarm_after(60).map(|alarm| (alarm.priority, alarm.began.wall));
        assert_eq!(alarm, is_spot.then_some((Priority::Medium, began)), "{}", device.0);
    }
}

#[tokio::test]
async fn brief_interruptions_share_a_low_alarm_that_stays_open_until_accepted() {
    let mut scene = Scene::new(CUFF).await;
    for seconds in [1, 58, 58] {
        scene.set_connected(false);
        assert_eq!(scene.priority_after(seconds), Some(Priority::Low));
        scene.set_connected(true);
        assert_eq!(scene.priority_after(240), Some(Priority::Low));
    }
    scene.restart_after(5).await;
    assert_eq!(scene.priority_after(5), Some(Priority::Low));
    scene.accept(&scene.alarm_after(1).unwrap());
    assert!(scene.alarm_after(1).is_none());
}

#[tokio::test]
async fn unaccepted_brief_interruption_calls_staff_after_15_minutes() {
    for is_device_removed in [false, true] {
        let scene = Scene::new(CUFF).await;
        scene.set_connected(false);
        let number = scene.alarm_after(1).unwrap().number;
        scene.set_connected(true);
        if is_device_removed {
            scene.remove_device(Removal::Revocation).await;
        }
        assert_eq!(scene.priority_after(898), Some(Priority::Low));
        let alarm = scene.alarm_after(1).unwrap();
        assert_eq!((alarm.number, alarm.priority), (number, Priority::Medium), "{is_device_removed}");
        scene.accept(&alarm);
        assert!(scene.alarm_after(1).is_none());
    }
}

#[tokio::test]
async fn restart_loop_without_the_broker_calls_staff_after_15_minutes() {
    for is_accepted in [false, true] {
        let mut scene = Scene::new(CUFF).await;
        scene.set_connected(false);
        let first = scene.alarm_after(1).unwrap();
        if is_accepted {
            scene.accept(&first);
        }
        for round in 1..=18 {
            scene.restart_after(5).await;
            scene.set_connected(false);
            let alarm = scene.alarm_after(45).unwrap();
            assert_eq!(alarm.is_called() && !alarm.was_accepted(), round == 18, "{round}, {is_accepted}");
        }
        scene.accept(&scene.alarm_after(1).unwrap());
        assert!(scene.alarm_after(1).unwrap().was_accepted());
        scene.set_connected(true);
        let alarm = scene.alarm_after(1).unwrap();
        assert_eq!((alarm.priority, alarm.was_accepted()), (Priority::Medium, false));
        // The interruption's length is accurate to one check.
        assert!(alarm.began.wall.abs_diff(first.began.wall) <= Duration::from_secs(1));
    }
}

#[tokio::test]
async fn restart_calls_staff_if_the_clock_was_set_back_to_before_the_alarm() {
    let mut scene = Scene::new(CUFF).await;
    assert!(scene.alarm_after(120).is_none());
    scene.set_connected(false);
    assert_eq!(scene.priority_after(1), Some(Priority::Low));
    scene.clinic.set_clock_back(100);
    scene.restart_after(5).await;
    assert_eq!(scene.priority_after(1), Some(Priority::Medium));
}

#[tokio::test]
async fn accepting_the_alarm_early_in_an_interruption_does_not_prevent_the_call() {
    for has_earlier_call in [false, true] {
        let scene = Scene::new(CUFF).await;
        if has_earlier_call {
            scene.clinic.ward.report_health(Health::report_possible_loss);
            assert_eq!(scene.priority_after(5), Some(Priority::Medium));
        }
        scene.set_connected(false);
        scene.accept(&scene.alarm_after(5).unwrap());
        let alarm = scene.alarm_after(55).unwrap();
        assert_eq!((alarm.priority, alarm.call.owner()), (Priority::Medium, None), "{has_earlier_call}");
    }
}

#[tokio::test]
async fn reconnection_calls_staff_again_because_they_can_only_then_see_what_is_missing() {
    for is_restart in [false, true] {
        let mut scene = Scene::new(CUFF).await;
        scene.set_connected(false);
        let first = scene.alarm_after(60).unwrap();
        scene.accept(&first);
        assert!(scene.alarm_after(60).unwrap().was_accepted());
        if is_restart {
            scene.restart_after(5).await;
        }
        scene.set_connected(true);
        let second = scene.alarm_after(5).unwrap();
        assert_eq!((second.was_accepted(), second.began.wall), (false, first.began.wall));
        assert_eq!(second.priority, Priority::Medium);
        scene.accept(&second);
        assert!(scene.alarm_after(1).is_none());
    }
}

#[tokio::test]
async fn lost_queue_raises_an_alarm_that_stays_open_until_accepted() {
    let mut scene = Scene::new(CUFF).await;
    scene.clinic.ward.report_health(Health::report_possible_loss);
    assert_eq!(scene.priority_after(1), Some(Priority::Medium));
    let number = scene.alarm_after(1).unwrap().number;
    scene.restart_after(5).await;
    let alarm = scene.alarm_after(3_600).unwrap();
    assert_eq!((alarm.number, alarm.priority), (number, Priority::Medium));
    scene.accept(&alarm);
    assert!(scene.alarm_after(1).is_none());
}

#[tokio::test]
async fn downtime_or_stall_counts_as_an_interruption() {
    for (seconds, is_restart) in [(50, true), (600, true), (50, false), (600, false)] {
        let mut scene = Scene::new(CUFF).await;
        let began = scene.clinic.ward.now().wall;
        if is_restart {
            scene.restart_after(seconds).await;
        } else {
            scene.clinic.wait_without_disk(seconds);
        }
        let alarm = scene.alarm_after(30).unwrap();
        let priority = if seconds > 60 { Priority::Medium } else { Priority::Low };
        assert_eq!((alarm.priority, alarm.began.wall), (priority, began), "{seconds} s, {is_restart}");
    }
}

#[tokio::test]
async fn missing_or_second_subscription_counts_as_an_interruption() {
    let scenes = [Scene::new(CUFF).await, Scene::new(CUFF).await];
    scenes[0].clinic.ward.report_health(|health| health.remove_broker(0));
    scenes[1].subscribe();
    assert_eq!(scenes.map(|scene| scene.priority_after(60)), [Some(Priority::Medium); 2]);
}

#[tokio::test]
async fn shorter_interruption_calls_staff_if_the_monitors_could_fill_a_default_queue() {
    let scene = Scene::new(CUFF).await;
    let ward = &scene.clinic.ward;
    let beds = Vec::from_iter((0..200).map(|n| Bed::new("h", "w", &format!("p{n}")).unwrap()));
    let names = Vec::from_iter(beds.iter().map(|bed| bed.device.to_string()));
    let keys = ward.mqtt().change_keys(&names, KeyChange::Provision, &by()).await.unwrap();
    // Half of the keys are spares.
    let vitals = Vitals { values: [Some(95.0); 11], time: Some(ward.now().wall), ..Vitals::default() };
    for bed in &beds[..100] {
        send(ward, bed, &keys[&bed.device].key, &vitals).await;
    }
    assert!(scene.alarm_after(30).is_none());
    scene.clinic.ward.report_health(|health| health.report_subscription_outage(Duration::from_secs(4)));
    scene.set_connected(false);
    assert_eq!(scene.priority_after(5), Some(Priority::Low));
    assert_eq!(scene.priority_after(1), Some(Priority::Medium));
}

#[tokio::test]
async fn revoking_every_key_lets_the_alarm_end() {
    let scene = Scene::new(CUFF).await;
    scene.set_connected(false);
    scene.accept(&scene.alarm_after(60).unwrap());
    scene.remove_device(Removal::Revocation).await;
    assert!(scene.alarm_after(1).is_none());
    assert!(scene.alarm_after(120).is_none());
}

#[tokio::test]
async fn removing_the_last_spot_device_does_not_delay_or_prevent_the_call() {
    for (is_accepted, is_queue_lost) in [(false, false), (false, true), (true, false), (true, true)] {
        let scene = Scene::new(CUFF).await;
        scene.set_connected(false);
        let low = scene.alarm_after(30).unwrap();
        if is_accepted {
            scene.accept(&low);
        }
        scene.remove_device(Removal::Revocation).await;
        if is_queue_lost {
            scene.clinic.ward.report_health(Health::report_possible_loss);
            scene.set_connected(true);
        }
        let alarm = scene.alarm_after(if is_queue_lost { 1 } else { 30 });
        let call = alarm.as_ref().map(|alarm| (alarm.priority, alarm.call.owner()));
        assert_eq!(call, Some((Priority::Medium, None)), "{is_accepted}, {is_queue_lost}");
        scene.accept(&alarm.unwrap());
        assert!(scene.alarm_after(1).is_none());
    }
}

#[tokio::test]
async fn discharging_the_last_spot_devices_patient_does_not_prevent_any_call() {
    for (has_earlier_call, accepted_after) in [(false, 5), (false, 90), (true, 5)] {
        let scene = Scene::new(CUFF).await;
        let ward = &scene.clinic.ward;
        if has_earlier_call {
            ward.report_health(Health::report_possible_loss);
            assert_eq!(scene.priority_after(5), Some(Priority::Medium));
        }
        scene.set_connected(false);
        let first = scene.alarm_after(accepted_after).unwrap();
        ward.admissions().discharge(&id("cuff"), &by()).await.unwrap();
        scene.accept(&first);
        let expect_call_after = |seconds| {
            let alarm = scene.alarm_after(seconds);
            let call = alarm.as_ref().map(|alarm| (alarm.priority, alarm.call.owner()));
            assert_eq!(call, Some((Priority::Medium, None)), "{has_earlier_call}, {accepted_after}");
            scene.accept(&alarm.unwrap());
        };
        if accepted_after < 60 {
            expect_call_after(60 - accepted_after);
        }
        assert!(scene.alarm_after(60).is_some_and(|alarm| alarm.was_accepted()));
        scene.set_connected(true);
        expect_call_after(1);
        assert!(scene.alarm_after(1).is_none());
        scene.set_connected(false);
        assert!(scene.alarm_after(60).is_none());
    }
}

#[tokio::test]
async fn late_detection_counts_a_spot_device_that_was_removed_during_the_interruption() {
    for (device, removed_ago, is_expected) in
        [(CUFF, 1, true), (CUFF, 30, true), (CUFF, 32, false), (MONITOR, 1, false)]
    {
        for removal in REMOVALS {
            let scene = Scene::new(device).await;
            scene.remove_device(removal).await;
            assert!(scene.alarm_after(removed_ago).is_none());
            scene
                .clinic
                .ward
                .report_health(|health| health.report_subscription_outage(Duration::from_secs(30)));
            scene.set_connected(false);
            let expected = is_expected.then_some(Priority::Medium);
            assert_eq!(scene.priority_after(30), expected, "{}, {removed_ago} s, {removal:?}", device.0);
        }
    }
}

#[tokio::test]
async fn downtime_or_stall_counts_a_spot_device_that_was_removed_before_the_next_check() {
    for (is_restart, removal) in REMOVALS.into_iter().flat_map(|removal| [(false, removal), (true, removal)])
    {
        let mut scene = Scene::new(CUFF).await;
        if is_restart {
            scene.restart_after(120).await;
        } else {
            scene.clinic.wait_without_disk(120);
        }
        scene.remove_device(removal).await;
        assert_eq!(scene.priority_after(1), Some(Priority::Medium), "{is_restart}, {removal:?}");
    }
}

#[tokio::test]
async fn restart_counts_a_device_that_was_removed_before_a_failure_could_be_detected() {
    for (removed_ago, expected) in [(30, Some(Priority::Medium)), (61, None)] {
        for removal in REMOVALS {
            let mut scene = Scene::new(CUFF).await;
            scene.remove_device(removal).await;
            assert!(scene.alarm_after(removed_ago).is_none());
            scene.restart_after(120).await;
            assert_eq!(scene.priority_after(1), expected, "{removed_ago} s, {removal:?}");
        }
    }
}

#[tokio::test]
async fn restart_ignores_a_recent_discharge_if_the_key_was_revoked_long_before() {
    let mut scene = Scene::new(CUFF).await;
    scene.remove_device(Removal::Revocation).await;
    assert!(scene.alarm_after(120).is_none());
    scene.remove_device(Removal::Discharge).await;
    scene.restart_after(120).await;
    assert!(scene.alarm_after(1).is_none());
}

#[tokio::test]
async fn alarm_for_a_revoked_device_ends_without_the_broker_once_staff_accept_its_call() {
    let mut scene = Scene::new(CUFF).await;
    scene.remove_device(Removal::Revocation).await;
    scene.restart_after(5).await;
    scene.set_connected(false);
    scene.accept(&scene.alarm_after(60).filter(Alarm::is_called).unwrap());
    assert!(scene.alarm_after(120).is_none());
}

#[tokio::test]
async fn restart_during_an_interruption_keeps_the_call_at_reconnection() {
    let mut scene = Scene::new(CUFF).await;
    scene.set_connected(false);
    assert!(scene.alarm_after(60).is_some());
    scene.restart_after(5).await;
    scene.set_connected(false);
    scene.accept(&scene.alarm_after(5).unwrap());
    assert!(scene.alarm_after(5).unwrap().was_accepted());
    scene.set_connected(true);
    assert!(!scene.alarm_after(5).unwrap().was_accepted());
}

#[tokio::test]
async fn one_brokers_reconnection_calls_staff_while_another_stays_down() {
    let scene = Scene::new(CUFF).await;
    scene.subscribe();
    scene.accept(&scene.alarm_after(60).unwrap());
    scene.set_connected(false);
    assert!(scene.alarm_after(5).unwrap().was_accepted());
    scene.set_connected(true);
    assert!(!scene.alarm_after(5).unwrap().was_accepted());
}

#[tokio::test]
async fn abnormal_reading_from_the_backlog_sorts_before_the_technical_alarm() {
    let mut scene = Scene::new(CUFF).await;
    scene.restart_after(120).await;
    scene.send([None, None, Some(75.0), Some(60.0)], 60).await;
    assert!(scene.alarm_after(5).is_some());
    let alarms = scene.clinic.ward.monitoring().alarms();
    assert_eq!(
        Vec::from_iter(alarms.iter().map(|alarm| (alarm.condition, alarm.priority))),
        [Condition::TooLow(::alarms::Sign::Systolic), Condition::MqttInterrupted]
            .map(|one| (one, Priority::Medium))
    );
}
