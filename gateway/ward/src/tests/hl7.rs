//! HL7 monitors on a real ward and store, in simulated time.

mod news2;
mod unreadable;

use ::alarms::{Condition, Priority, Sign};
use ::hl7::{CodeMap, Message, Outcome};
use gateway_model::record::{Field, Fields};
use jiff::{Timestamp, tz::TimeZone};
use protocol::cadence::Cadence;

use super::{people::id, *};
use crate::{
    fixtures::{Clinic, by, hold_disk, restarted},
    hl7_monitors::{Peer, Received},
};

const WELL: &str = "OBX||NM|147842^^MDC||72|/min\r";

fn pressure(systolic_code: u32, systolic: u32, time: &str) -> String {
    format!("OBX||NM|{systolic_code}^^MDC||{systolic}|mmHg||||||||{time}\r")
}

fn peer() -> Peer {
    Peer {
        name: "ward".into(),
        cadence: Cadence::UNTOLD,
        is_authenticated: true,
        trusts_clock: false,
        takes_spot_checks: false,
    }
}

/// P001, whose hospital number is 42, on the monitor `A-1`. The monitor's clock is a year ahead.
struct Scene(Clinic);

impl Scene {
    async fn new() -> Self {
        let scene = Self(Clinic::new().await);
        let fields = Fields::from([(Field::Name, "Patient A".into()), (Field::HospitalNumber, "42".into())]);
        scene.0.ward.admissions().admit_with(None, fields, &by()).await.unwrap();
        assert!(
            matches!(scene.send("42", WELL).await, Outcome::Error(why) if why.contains("A-1 is not assigned"))
        );
        scene.0.ward.hl7().assign("a-1", &id("P001"), &by()).await.unwrap();
        scene.wait(60);
        scene
    }

    fn time(&self, seconds_ago: u64) -> String {
        let at = self.0.ward.now().wall.0 / 1_000 + 365 * 86_400 - seconds_ago;
        Timestamp::from_second(at.cast_signed()).unwrap().strftime("%Y%m%d%H%M%S").to_string()
    }

    fn message(&self, kind: &str, patient: &str, rows: &str) -> String {
        format!(
            "MSH|^~\\&|||||{}||ORU^{kind}|1|P|2.6\rPID|||{patient}\rPV1||I|A^^1\rOBR|1\r{rows}",
            self.time(0)
        )
    }

    async fn deliver(&self, text: &str) -> Outcome {
        self.deliver_from(peer(), text).await
    }

    async fn deliver_from(&self, peer: Peer, text: &str) -> Outcome {
        let Message { header, beds } = Message::decode(text.as_bytes(), &TimeZone::UTC, &CodeMap::new());
        let peer = &Arc::new(peer);
        let (source, beds) = ("127.0.0.1:1".parse().unwrap(), beds.unwrap());
        self.0
            .ward
            .hl7()
            .receive(Received { peer, source, header: &header, delay: Duration::ZERO }, beds)
            .await
    }

    async fn send(&self, patient: &str, rows: &str) -> Outcome {
        self.deliver(&self.message("R01", patient, rows)).await
    }

    /// Sends the same rows once a second.
    async fn stream(&self, seconds: u32, patient: &str, rows: &str) {
        for _ in 0..seconds {
            assert_eq!(self.send(patient, rows).await, Outcome::Accepted);
            self.wait(1);
        }
    }

    async fn monitor_alarm(&self, name: &str, flags: &str, phase: &str) {
        let rows = format!("OBX||CWE|196616^^MDC||1^MDC_EVT_{name}|||{flags}\rOBX||ST|68481^^MDC||{phase}");
        assert_eq!(self.deliver(&self.message("R40", "", &rows)).await, Outcome::Accepted);
    }

    fn wait(&self, seconds: u64) {
        self.0.wait_without_disk(seconds);
        self.0.ward.monitoring().check_all();
    }

    async fn crash(&mut self) {
        self.0.ward = restarted(&self.0.ward).await;
    }

    async fn stored(&self) -> usize {
        self.0.ward.records().vitals(&id("P001"), None, 999).await.unwrap().len()
    }

    fn alarm(&self, condition: Condition) -> Option<gateway_model::view::AlarmView> {
        self.0.ward.monitoring().alarms().into_iter().find(|alarm| alarm.condition == condition)
    }

    fn accept(&self, condition: Condition) {
        let number = self.alarm(condition).unwrap().alarm;
        self.0.ward.with_alarms(|state, now| state.monitor.alarms_mut().take(number, "A", now)).unwrap();
    }

    async fn observe(&self, observation: serde_json::Value) {
        let observation = serde_json::from_value(observation).unwrap();
        self.0.ward.observations().observe(&id("P001"), observation, &by()).await.unwrap();
    }

    fn score(&self) -> u8 {
        self.0.ward.observations().news2(Some(&id("P001"))).unwrap()[0].shown
    }

    async fn restart(&mut self) {
        self.0.ward.monitoring().save_monitoring().await.unwrap();
        self.crash().await;
    }

    async fn decide(&self, other: &str, is_same: bool) {
        self.0.ward.hl7().decide("A-1", &id("P001"), other, is_same, &by()).await.unwrap();
    }
}

const SHOCK: Condition = Condition::TooLow(Sign::Systolic);

#[tokio::test]
async fn acknowledged_cuff_alarm_survives_a_crash_and_its_resend_is_stored_once() {
    let mut scene = Scene::new().await;
    scene.stream(5, "0042", WELL).await;
    let message = scene.message("R01", "42", &pressure(150_301, 60, &scene.time(20)));
    for _ in 0..2 {
        assert_eq!(scene.deliver(&message).await, Outcome::Accepted);
        scene.crash().await;
        assert_eq!((scene.alarm(SHOCK).unwrap().priority, scene.stored().await), (Priority::High, 6));
        scene.wait(3);
    }
}

#[tokio::test]
async fn repeated_cuff_is_stored_once_and_one_from_before_the_assignment_never() {
    let scene = Scene::new().await;
    for (time, stored) in [(scene.time(600), 3), (scene.time(5), 7), (String::new(), 11)] {
        let value = if stored == 3 { 60 } else { 120 };
        scene.stream(3, "42", &(pressure(150_021, value, &time) + WELL)).await;
        assert_eq!((scene.stored().await, scene.alarm(SHOCK)), (stored, None));
    }
}

#[tokio::test]
async fn undated_cuff_value_keeps_its_age_across_a_restart() {
    let mut scene = Scene::new().await;
    for _ in 0..2 {
        scene.stream(3, "42", &(pressure(150_021, 120, "") + WELL)).await;
        scene.crash().await;
    }
    assert_eq!(scene.stored().await, 7);
}

#[tokio::test]
async fn steady_delay_is_reported_or_keeps_its_age_if_the_clock_is_trusted() {
    let scene = Scene::new().await;
    scene.wait(600);
    for (trusts_clock, lag, age_s, warnings) in
        [(true, 300, 300, 0), (false, 300, 0, 1), (false, 20, 0, 1), (false, 5, 0, 0)]
    {
        for _ in 0..8 {
            scene.wait(1);
            let text =
                scene.message("R01", "42", WELL).replace(&scene.time(0), &scene.time(365 * 86_400 + lag));
            scene.deliver_from(Peer { trusts_clock, ..peer() }, &text).await;
        }
        let ward = &scene.0.ward;
        assert_eq!(people::beds(ward).await[0].vitals_age_ms, Some(age_s * 1_000));
        assert_eq!(ward.hl7().status(ward.now().mono).unwrap().lagging.len(), warnings);
    }
}

#[tokio::test]
async fn trusted_clock_is_corrected_after_a_reset_but_not_for_the_previous_patients_values() {
    for (lag, expected) in [(30 * 86_400, SHOCK), (600, Condition::NoData)] {
        let scene = Scene::new().await;
        for second in 0..200 {
            scene.wait(1);
            let text = scene.message("R01", "", &(pressure(150_021, 60, "") + WELL));
            let lag = if second == 0 { 600 } else { lag };
            scene
                .deliver_from(
                    Peer { trusts_clock: true, ..peer() },
                    &text.replace(&scene.time(0), &scene.time(365 * 86_400 + lag)),
                )
                .await;
        }
        let first = &scene.0.ward.monitoring().alarms()[0];
        assert_eq!((first.condition, first.priority), (expected, Priority::High));
    }
}

#[tokio::test]
async fn weight_counts_unless_a_monitor_merely_repeats_it() {
    let (scene, weight) = (Scene::new().await, "OBX||NM|188736^^MDC||200|lb\r");
    for (rows, kg) in [(format!("{weight}{WELL}"), None), (weight.into(), Some(90.7))] {
        scene.stream(1, "42", &rows).await;
        assert_eq!(people::beds(&scene.0.ward).await[0].monitoring.weight.as_ref().map(|last| last.kg), kg);
    }
}

#[tokio::test]
async fn arterial_pressure_alarms_when_it_stays_low_and_hides_no_cuff() {
    let scene = Scene::new().await;
    let line = |systolic| pressure(150_037, systolic, "") + WELL;
    for (seconds, systolic) in [(15, 120), (1, 20), (15, 120)] {
        scene.stream(seconds, "42", &line(systolic)).await;
    }
    assert_eq!(scene.alarm(SHOCK), None, "one artefact raises no alarm");
    scene.stream(1, "42", &(pressure(150_021, 75, "") + &line(120))).await;
    assert_eq!(scene.alarm(SHOCK).unwrap().text, "NIBP SYS 75 < 80");
    scene.stream(20, "42", &line(55)).await;
    let alarm = scene.alarm(SHOCK).unwrap();
    assert_eq!((alarm.priority, alarm.text.as_str()), (Priority::High, "ART SYS 55 < 80"));
}

#[tokio::test]
async fn low_cuff_or_line_keeps_its_priority_until_the_same_sensor_reads_normal() {
    let both = |cuff, line| pressure(150_021, cuff, "") + &pressure(150_037, line, "") + WELL;
    for (rows, text) in [(both(60, 120), "NIBP SYS 60 < 80"), (both(120, 60), "ART SYS 60 < 80")] {
        let mut scene = Scene::new().await;
        for _ in 0..2 {
            scene.stream(40, "42", &rows).await;
            let alarm = scene.alarm(SHOCK).unwrap();
            assert_eq!((alarm.priority, alarm.text.as_str()), (Priority::High, text));
            scene.crash().await;
        }
        scene.stream(15, "42", &both(110, 120)).await;
        assert!(!scene.alarm(SHOCK).unwrap().is_ongoing(), "{text}");
    }
}

#[tokio::test]
async fn assignment_survives_a_reload_that_was_read_before_it() {
    let scene = Scene::new().await;
    let ward = &scene.0.ward;
    ward.pairing().revoke(ClientKind::Wearable, "A-1", &by()).await.unwrap();
    let held = ward.hold_lists().await;
    let mut reload = std::pin::pin!(ward.overview().paired());
    assert!(futures_util::FutureExt::now_or_never(&mut reload).is_none());
    drop(held);
    ward.store.list(|_| Ok(())).await.unwrap();
    ward.hl7().assign("A-1", &id("P001"), &by()).await.unwrap();
    reload.await.unwrap();
    assert_eq!(scene.send("42", WELL).await, Outcome::Accepted);
}

#[tokio::test]
async fn lost_sensors_alarm_says_so_and_no_older_normal_value_takes_its_place() {
    let scene = Scene::new().await;
    scene.observe(serde_json::json!({"spo2": 97, "systolic": 120, "temperature": 37.0})).await;
    scene.wait(60);
    scene.stream(20, "42", &(pressure(150_037, 60, "") + "OBX||NM|150456^^MDC||80")).await;
    scene.stream(40, "42", WELL).await;
    let spots = people::beds(&scene.0.ward).await.remove(0).monitoring.spot;
    let is_marked = scene.alarm(SHOCK).unwrap().text.contains("no current reading");
    assert_eq!(
        (Vec::from_iter(spots.iter().map(|spot| spot.sign)), is_marked),
        (vec![Sign::Temperature], true)
    );
}

#[tokio::test]
async fn newer_normal_cuff_hides_no_low_line() {
    let scene = Scene::new().await;
    for rows in [pressure(150_037, 60, ""), pressure(150_021, 120, "")] {
        scene.stream(1, "42", &rows).await;
    }
    let bed = people::beds(&scene.0.ward).await.remove(0);
    assert_eq!(gateway_model::bed::Bed::new(&bed, Duration::ZERO).pressure_cell(), "60/--!");
}

#[tokio::test]
async fn slow_pulse_alarms_beside_a_normal_ecg() {
    let scene = Scene::new().await;
    // The pulse has its own time, so that it arrives as a separate sample.
    for (pulse, seconds, text) in
        [(72, 15, None), (30, 1, None), (72, 15, None), (30, 8, Some("PULSE 30 < 50"))]
    {
        for _ in 0..seconds {
            scene
                .stream(1, "42", &format!("{WELL}OBX||NM|149530^^MDC||{pulse}|/min||||||||{}", scene.time(1)))
                .await;
        }
        assert_eq!(scene.alarm(Condition::TooLow(Sign::HeartRate)).as_ref().map(|alarm| &*alarm.text), text);
    }
    scene.stream(60, "42", WELL).await;
    let lost = scene.alarm(Condition::TooLow(Sign::HeartRate)).unwrap();
    assert!(lost.priority == Priority::High && lost.text.contains("no current reading"), "{lost:?}");
}

#[tokio::test]
async fn one_time_in_the_future_costs_no_other_value() {
    let scene = Scene::new().await;
    let rows =
        format!("{WELL}OBX||NM|150364^^MDC||37|Cel||||||||20990101000000\r{}", pressure(150_021, 60, ""));
    scene.stream(1, "42", &rows).await;
    assert_eq!((scene.alarm(SHOCK).is_some(), scene.stored().await), (true, 3));
}

#[tokio::test]
async fn cuff_is_a_spot_reading_again_after_the_line_is_removed() {
    let scene = Scene::new().await;
    scene.stream(20, "42", &(pressure(150_037, 120, "") + WELL)).await;
    scene.stream(20, "42", &(pressure(150_021, 95, "") + WELL)).await;
    let pressure = scene.0.ward.state().monitor.cuff_pressure(&id("P001"), scene.0.ward.now().wall);
    assert_eq!(pressure.map(::alarms::Level::to_f64), Some(95.0));
}

#[tokio::test]
async fn text_alarm_calls_again_when_it_returns() {
    let scene = Scene::new().await;
    for (pause, is_calling) in [(0, true), (1, false), (60, true)] {
        scene.wait(pause);
        scene.stream(1, "42", "OBX||TX|1^Red Alarm^MDIL-ALERT||VTach").await;
        assert_eq!(scene.alarm(Condition::DeviceAlarm).unwrap().owner.is_none(), is_calling, "{pause}");
        scene.accept(Condition::DeviceAlarm);
    }
}

#[tokio::test]
async fn monitor_that_measures_nothing_from_the_start_raises_no_data() {
    let scene = Scene::new().await;
    scene.stream(130, "42", "OBX||NM|147842^^MDC||").await;
    assert_eq!(scene.alarm(Condition::NoData).unwrap().priority, Priority::High);
}

#[tokio::test]
async fn sign_that_was_measured_once_is_missed_but_an_unused_sensor_is_not() {
    let scene = Scene::new().await;
    let rows = |rate| format!("OBX||NM|147842^^MDC||{rate}\rOBX||NM|150456^^MDC||\rOBX||NM|151562^^MDC||15");
    scene.stream(1, "42", &rows("72")).await;
    scene.stream(100, "42", &rows("---")).await;
    let is_missed = |sign| scene.alarm(Condition::SignLost(sign)).is_some();
    assert_eq!([Sign::HeartRate, Sign::SpO2].map(is_missed), [true, false]);
}

#[tokio::test]
async fn monitors_asystole_is_listed_first() {
    let scene = Scene::new().await;
    scene.stream(1, "42", &pressure(150_021, 60, "")).await;
    for name in ["ECG_ASYSTOLE", "LO"] {
        scene.monitor_alarm(name, "PH", "start").await;
    }
    let ward = &scene.0.ward;
    for first in [&ward.monitoring().alarms()[0], &people::beds(ward).await[0].needs[0]] {
        assert_eq!(first.text, "MONITOR ALARM: ECG ASYSTOLE, LO");
    }
}

#[tokio::test]
async fn monitors_ventricular_tachycardia_is_listed_before_an_older_alarm() {
    let scene = Scene::new().await;
    scene.stream(1, "42", &pressure(150_021, 60, "")).await;
    (0..10).for_each(|_| scene.wait(1));
    let first = || scene.0.ward.monitoring().alarms().swap_remove(0);
    assert_eq!(first().priority, Priority::High);
    scene.monitor_alarm("ECG_V_TACHY", "PH", "start").await;
    assert_eq!(first().text, "MONITOR ALARM: ECG V TACHY");
}

#[tokio::test]
async fn silent_monitor_raises_no_data() {
    for (messages, rows) in [(5, WELL), (2, WELL), (1, WELL), (1, "OBX||NM|150456^^MDC||97")] {
        let scene = Scene::new().await;
        scene.stream(messages, "", rows).await;
        (0..130).for_each(|_| scene.wait(1));
        assert_eq!(scene.alarm(Condition::NoData).unwrap().priority, Priority::High);
    }
}

#[tokio::test]
async fn silence_after_a_spot_check_raises_no_alarm() {
    let oxygen = "OBX||NM|150456^^MDC||97";
    let marked = format!("{oxygen}{}^APERIODIC", "|".repeat(12));
    for (takes_spot_checks, rows) in [(true, oxygen), (false, &marked), (false, "")] {
        let scene = Scene::new().await;
        let text = scene.message("R01", "", &(pressure(150_021, 120, "") + rows));
        assert_eq!(scene.deliver_from(Peer { takes_spot_checks, ..peer() }, &text).await, Outcome::Accepted);
        (0..130).for_each(|_| scene.wait(1));
        assert_eq!(scene.0.ward.monitoring().alarms(), [], "{rows}");
    }
}

#[tokio::test]
async fn monitor_that_fails_at_its_assignment_raises_no_data() {
    let scene = Scene::new().await;
    scene.wait(250);
    scene.0.ward.each_minute().await;
    scene.wait(1);
    assert_eq!(scene.alarm(Condition::NoData).unwrap().priority, Priority::High);
}

#[tokio::test]
async fn monitors_own_alarms_call_staff_and_latch() {
    let mut scene = Scene::new().await;
    scene.monitor_alarm("LEAD_OFF", "PL", "start").await;
    assert_eq!(scene.alarm(Condition::DeviceAlarm), None);
    scene.monitor_alarm("APNEA", "PH", "start").await;
    scene.crash().await;
    assert_eq!(scene.alarm(Condition::DeviceAlarm).unwrap().text, "MONITOR ALARM: APNEA");
    scene.accept(Condition::DeviceAlarm);
    scene.monitor_alarm("APNEA", "PH", "continue").await;
    assert!(scene.alarm(Condition::DeviceAlarm).unwrap().owner.is_some());
    scene.monitor_alarm("ECG_ASYSTOLE", "PH", "start").await;
    for name in ["APNEA", "ECG_ASYSTOLE"] {
        scene.monitor_alarm(name, "PH", "end").await;
    }
    let alarm = scene.alarm(Condition::DeviceAlarm).unwrap();
    assert!(alarm.owner.is_none() && alarm.call.is_some() && alarm.text.contains("ASYSTOLE"), "{alarm:?}");
    scene.accept(Condition::DeviceAlarm);
    assert_eq!(scene.alarm(Condition::DeviceAlarm), None);

    // Without a report of its end, an alarm closes only after it was accepted.
    scene.monitor_alarm("APNEA", "PH", "start").await;
    scene.wait(700);
    scene.accept(Condition::DeviceAlarm);
    scene.wait(1);
    assert_eq!(scene.alarm(Condition::DeviceAlarm), None);
}

#[tokio::test]
async fn values_with_another_id_alarm_but_enter_the_record_only_when_confirmed() {
    let mut scene = Scene::new().await;
    for patient in ["42", "", "000000", "77~42"] {
        scene.stream(1, patient, WELL).await;
    }
    scene.stream(1, "77", &pressure(150_021, 60, "")).await;
    scene.stream(1, "", WELL).await;
    scene.crash().await;
    scene.wait(1);
    let alarm = scene.alarm(SHOCK).unwrap();
    assert_eq!(
        (alarm.priority, alarm.origin.unwrap()),
        (Priority::High, "identity unconfirmed, monitor A-1".into())
    );
    assert_eq!(
        (scene.alarm(Condition::IdentityUnconfirmed).unwrap().priority, scene.stored().await),
        (Priority::Medium, 4)
    );

    scene.decide("77", true).await;
    scene.0.ward.write_journal().await.unwrap();
    scene.crash().await;
    scene.stream(1, "77", WELL).await;
    assert_eq!((scene.stored().await, scene.alarm(Condition::IdentityUnconfirmed)), (7, None));
    assert_eq!(scene.alarm(SHOCK).unwrap().origin, None);
}

#[tokio::test]
async fn rejected_values_are_deleted_and_their_alarm_stays_open() {
    let scene = Scene::new().await;
    scene.stream(1, "77", &pressure(150_021, 60, "")).await;
    scene.decide("77", false).await;
    assert!(scene.alarm(SHOCK).unwrap().text.contains("WRONG PATIENT"));
    assert!(matches!(scene.send("77", WELL).await, Outcome::Error(_)));

    // The first id contradicts nothing for a patient without a hospital number, but the next one does.
    people::admit_patient(&scene.0.ward, "B").await;
    scene.0.ward.hl7().assign("A-1", &id("P002"), &by()).await.unwrap();
    for (patient, unconfirmed) in [("77", 0), ("78", 1)] {
        scene.stream(1, patient, WELL).await;
        assert_eq!(scene.0.ward.hl7().monitors()[0].unconfirmed.len(), unconfirmed);
    }
    assert_eq!(scene.stored().await, 0);
}

#[tokio::test]
async fn held_values_are_deleted_when_the_assignment_ends() {
    let scene = Scene::new().await;
    scene.stream(1, "77", WELL).await;
    let ward = &scene.0.ward;
    let has_held = async || {
        ward.hl7().prune().await.unwrap();
        ward.store.read(|view| view.exists("SELECT 1 FROM hl7_held", [])).await.unwrap()
    };
    assert!(has_held().await);
    ward.pairing().revoke(ClientKind::Wearable, "A-1", &by()).await.unwrap();
    assert!(!has_held().await);
}

#[tokio::test]
async fn stalled_disk_delays_no_alarm_and_acknowledges_nothing() {
    let scene = Scene::new().await;
    scene.stream(1, "42", WELL).await;
    let disk = hold_disk(&scene.0.ward).await;
    tokio::time::pause();
    let began = tokio::time::Instant::now();
    for rows in [WELL.into(), pressure(150_021, 60, "")] {
        assert!(matches!(scene.send("42", &rows).await, Outcome::Error(why) if why.contains("not stored")));
    }
    assert!(scene.alarm(SHOCK).is_some() && began.elapsed() < Duration::from_secs(4));
    tokio::time::resume();
    drop(disk);
    // The answer stays `AE` until a write has finished.
    let resent = async {
        while scene.send("42", WELL).await != Outcome::Accepted {
            scene.0.ward.store.write(|_| Ok(())).await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(60), resent).await.unwrap();
    assert_eq!(scene.stored().await, 3);
}

#[tokio::test]
async fn monitors_are_never_merged_across_beds_or_equipment() {
    let scene = Scene::new().await;
    for (location, equipment, count) in
        [("A^^1", "E1", 1), ("B", "E1", 2), ("B", "", 2), ("B", "E2", 3), ("C", "E2", 4), ("", "E1", 4)]
    {
        let rows = format!("{}{}{equipment}", WELL.trim(), "|".repeat(12));
        scene.deliver(&scene.message("R01", "", &rows).replace("A^^1", location)).await;
        assert_eq!(scene.0.ward.hl7().monitors().len(), count, "{location} {equipment}");
    }
    let status = scene.0.ward.hl7().status(scene.0.ward.now().mono).unwrap();
    assert_eq!(status.unassigned.len(), 3);
}
