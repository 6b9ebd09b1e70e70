//! Tests of alarms raised by abnormal or missing data, and of staff responses.

mod asystole;
mod no_data;

use std::sync::atomic::{AtomicU64, Ordering};

use ::alarms::{Condition, EscalationStage, Priority, Sign, State};
use gateway_model::{
    actor::Role,
    pin::Hash,
    view,
    view::{AlarmView, PatientView},
};
use host::clock::TimeSource;
use protocol::{cadence::Cadence, reading::Reason, status::Battery, vitals::Quantity};

use super::{
    people::{admit_patient, beds, id},
    *,
};
use crate::{
    alarm_responses::AlarmError,
    fixtures::{
        DEVICE, admitted, by, connection_at, hold_disk, pair, pair_as, restarted, started, verified_login,
    },
};

/// A clock that moves only when a test advances it, in seconds.
#[derive(Debug)]
struct ManualClock(AtomicU64, UnixMillis);

impl TimeSource for ManualClock {
    fn age(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
    fn wall(&self) -> UnixMillis {
        self.1 + self.age()
    }
}

pub(super) const BODY: DeviceId = DeviceId::from_bytes([7; 16]);
const DRAWER: DeviceId = DeviceId::from_bytes([1; 16]);
pub(super) const HEART: KnownQuantity = KnownQuantity::HEART_RATE;
const PULSE: KnownQuantity = KnownQuantity::PULSE_RATE;
const NO_BEAT: TestReading = (HEART, Err(Reason::NO_BEAT));
const NO_PULSE: TestReading = (PULSE, Err(Reason::LOW_PERFUSION));
const LEAD_OFF: TestReading = (HEART, Err(Reason::LEAD_OFF));

pub(super) type TestReading = (KnownQuantity, Result<i32, Reason>);

/// A test ward with patient P001 and one connected wearable.
pub(super) struct Bed {
    pub(super) ward: Arc<Ward>,
    time: &'static ManualClock,
    seq: u64,
    _folder: tempfile::TempDir,
    pub(super) session: ClientSession,
}

impl Bed {
    pub(super) async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let first = started(folder.path()).await;
        let time = &*Box::leak(Box::new(ManualClock(AtomicU64::new(0), first.now().wall)));
        let ward = Ward::new(Arc::clone(&first.identity), first.store.clone(), Clock::start_by(time));
        admit_patient(&ward, "A").await;
        let session = admitted(&ward, "ABC-DEF-GH2").await;
        Self { ward, time, seq: 0, _folder: folder, session }
    }

    pub(super) fn wait(&self, seconds: u64) {
        self.time.0.fetch_add(seconds, Ordering::Relaxed);
    }

    /// Restarts the ward after its pending writes.
    pub(super) async fn restart(&mut self) {
        self.ward.write_journal().await.unwrap();
        self.ward.monitoring().save_monitoring().await.unwrap();
        self.ward = restarted(&self.ward).await;
    }

    /// Accepts every alarm that is calling staff.
    pub(super) fn accept_calls(&self) {
        for call in self.ward.monitoring().alarms().iter().filter(|alarm| alarm.call.is_some()) {
            self.ward
                .with_monitor(|monitor, cx, now| monitor.accept(cx, call.alarm, "Nurse A", now))
                .unwrap();
        }
    }

    pub(super) fn sample(&mut self, ago: u64, readings: &[TestReading]) -> Sample {
        self.seq += 1;
        let quantity = |(known, reading): &TestReading| {
            let quantity = known.measured(reading.unwrap_or_default(), 0);
            Quantity { reading: reading.and(quantity.reading), ..quantity }
        };
        let wall = Some(UnixMillis(self.ward.now().wall.0 - ago * 1_000));
        let taken = SampleTime { since_boot_ms: self.seq, wall };
        let quantities = readings.iter().map(quantity).collect();
        Sample { seq: Seq(self.seq), boot: BootId(1), taken, simulated: true, quantities }
    }

    /// Sends these readings from a device and returns the resulting bed view.
    pub(super) async fn send_readings(&mut self, device: DeviceId, readings: &[TestReading]) -> PatientView {
        let sample = self.sample(0, readings);
        self.ward.show_vitals(device, &id("P001"), UnixMillis(0), &[sample], true);
        if readings.contains(&NO_BEAT) {
            // Asystole must persist for a few seconds before it raises an alarm.
            self.wait(3);
            let sample = self.sample(0, readings);
            self.ward.show_vitals(device, &id("P001"), UnixMillis(0), &[sample], true);
        }
        beds(&self.ward).await.remove(0)
    }
}

/// The conditions of a bed's active, unaccepted high-priority alarms.
fn alarms(bed: &PatientView) -> Vec<Condition> {
    let is_on = |need: &&AlarmView| need.priority == Priority::High && need.state == State::On;
    bed.needs.iter().filter(is_on).map(|need| need.condition).collect()
}

#[tokio::test]
async fn standby_suppresses_alarms_for_a_limited_time() {
    let mut bed = Bed::new().await;
    let (ward, patient) = (Arc::clone(&bed.ward), id("P001"));
    bed.send_readings(BODY, &[NO_BEAT]).await;
    bed.accept_calls();
    let until = ward.now().wall + Duration::from_secs(3_600);
    ward.admissions().standby(&patient, Some(until), &by()).await.unwrap();
    let seen = bed.send_readings(BODY, &[NO_BEAT]).await;
    assert!(seen.needs.is_empty() && seen.standby_until.is_some(), "{seen:?}");
    ward.admissions().standby(&patient, None, &by()).await.unwrap();
    assert_eq!(
        alarms(&bed.send_readings(BODY, &[LEAD_OFF]).await),
        [],
        "the alarm from before the standby does not return"
    );
    bed.ward = restarted(&ward).await;
    assert_eq!(
        alarms(&bed.send_readings(BODY, &[LEAD_OFF]).await),
        [],
        "the alarm does not return after a restart"
    );
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT]).await), [Condition::NoHeartbeat]);
    for end in [ward.now().wall, ward.now().wall + Duration::from_secs(30 * 86_400)] {
        assert_eq!(ward.admissions().standby(&patient, Some(end), &by()).await.unwrap_err().code(), "usage");
    }
    // Simulate a standby that was set while the clock was a year ahead.
    let ahead = Some(ward.now().wall + Duration::from_secs(366 * 86_400));
    let set = move |person: Person| Person { standby: ahead, ..person };
    let kept = ward.store.write(move |ledger| {
        let person = ledger.person(&id("P001"))?.unwrap();
        ledger.keep_person(&set(person))
    });
    kept.await.unwrap();
    bed.ward = restarted(&ward).await;
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT]).await), [Condition::NoHeartbeat]);
}

#[tokio::test]
async fn alarm_stops_being_active_when_its_device_is_revoked() {
    let mut bed = Bed::new().await;
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT]).await), [Condition::NoHeartbeat]);
    bed.ward.pairing().revoke(ClientKind::Wearable, "0707", &by()).await.unwrap();
    assert_eq!(alarms(&beds(&bed.ward).await[0]), []);
}

pub(super) fn status(cadence: Cadence, battery: Option<u8>) -> DeviceStatus {
    DeviceStatus {
        cadence,
        battery: battery.map(|percent| Battery { percent, charging: None }),
        link: LinkQuality::default(),
        waiting: 0,
        lost: 0,
        firmware: Firmware { name: String::new(), version: 1, hardware: "board".parse().unwrap() },
        update: None,
    }
}

/// The condition, priority and state of each of a bed's alarms.
fn found(bed: &PatientView) -> Vec<(Condition, Priority, State)> {
    bed.needs.iter().map(|need| (need.condition, need.priority, need.state)).collect()
}

pub(super) async fn add_nurse_on_duty(ward: &Ward, name: &str) {
    ward.personnel().add_member(name, Role::Nurse, Hash("a hash".into()), false, &by()).await.unwrap();
    ward.personnel().set_duty(name, true, None, &by()).await.unwrap();
}

#[tokio::test]
async fn high_heart_rate_alarms_after_delay_and_requests_ecg() {
    let mut bed = Bed::new().await;
    for second in 0..12 {
        let seen = bed.send_readings(BODY, &[(HEART, Ok(130))]).await;
        assert_eq!(found(&seen).len(), usize::from(second >= 10), "after {second} s");
        bed.wait(1);
    }
    let alarm = bed.ward.monitoring().alarms().remove(0);
    assert_eq!(
        (alarm.condition, alarm.priority, &*alarm.text),
        (Condition::TooHigh(Sign::HeartRate), Priority::Medium, "HR 130 > 120")
    );
    let asked = std::iter::from_fn(|| bed.session.queue.try_recv().ok()).map(|outbound| *outbound);
    assert!(asked.into_iter().any(|outbound| {
        matches!(outbound, Outbound::Instruction(Instruction::Waveform(asked)) if asked.signal == Signal::ECG)
    }));
}

#[tokio::test]
async fn alarm_escalates_until_accepted_and_survives_restart() {
    let mut bed = Bed::new().await;
    for name in ["Ann", "Bob"] {
        add_nurse_on_duty(&bed.ward, name).await;
    }
    bed.send_readings(BODY, &[NO_BEAT]).await;
    let with = |ward: &Ward| ward.monitoring().alarms()[0].call.clone().unwrap();
    let asked = |who: &str| EscalationStage::Asked { who: who.into() };
    assert_eq!(with(&bed.ward), asked("Ann"));
    bed.ward.monitoring().pass_alarm(1, &by(), Some("ann")).await.unwrap();
    assert_eq!(with(&bed.ward), asked("Bob"));
    // A nurse whom the alarm is not calling needs a PIN, and accepting without a name fails.
    let refused = bed.ward.monitoring().take_alarm(1, &by(), Some("Ann")).await.unwrap_err();
    assert_eq!((refused.code(), AlarmError::Nameless.code()), ("pin_needed", "nameless"));
    assert_eq!(bed.ward.monitoring().take_alarm(1, &by(), None).await.unwrap_err().code(), "nameless");
    bed.ward.monitoring().take_alarm(1, &by(), Some("bob")).await.unwrap();
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    // No device has reconnected yet.
    bed.ward.monitoring().check_all();
    assert_eq!(with(&bed.ward), EscalationStage::Taken { by: "Bob".into() });
    assert_eq!(bed.ward.monitoring().take_alarm(1, &by(), Some("Ann")).await.unwrap_err().code(), "taken");
    // Bob goes off duty, so the alarm calls Ann again.
    bed.ward.personnel().set_duty("Bob", false, None, &by()).await.unwrap();
    assert_eq!(with(&bed.ward), asked("Ann"));
    let steps = journal_messages(&bed.ward, |event| matches!(event, JournalEvent::Alarm { .. })).await;
    let who: Vec<&str> = steps.iter().filter_map(|text| text.strip_prefix("P001: ")).collect();
    assert_eq!(
        who,
        [
            "ALARM: NO HEARTBEAT",
            "Ann was called to the alarm (NO HEARTBEAT)",
            "Ann escalated the alarm (NO HEARTBEAT)",
            "Bob was called to the alarm (NO HEARTBEAT)",
            "Bob accepted the alarm (NO HEARTBEAT)",
            "escalated because Bob went off duty (NO HEARTBEAT)",
            "Ann was called to the alarm (NO HEARTBEAT)",
        ]
    );
}

#[tokio::test]
async fn asystole_beside_a_pulse_raises_devices_disagree() {
    let mut bed = Bed::new().await;
    for _ in 0..7 {
        bed.send_readings(DRAWER, &[(PULSE, Ok(70))]).await;
        bed.send_readings(BODY, &[NO_BEAT]).await;
        bed.wait(1);
    }
    let seen = beds(&bed.ward).await.remove(0);
    assert_eq!(found(&seen), [(Condition::DevicesDisagree, Priority::Medium, State::On)]);
}

#[tokio::test]
async fn alarms_work_during_a_disk_stall_and_are_stored_later() {
    let mut bed = Bed::new().await;
    let held = hold_disk(&bed.ward).await;
    bed.send_readings(BODY, &[NO_BEAT]).await;
    let taken = bed.ward.monitoring().take_alarm(1, &by(), None).await.unwrap();
    assert_eq!((taken.state, taken.owner.as_deref()), (State::Ack, Some("a test")));
    drop(held);
    bed.ward.write_journal().await.unwrap();
    let kept = bed.ward.monitoring().past_alarms(Some(id("P001")), 9).await.unwrap();
    assert_eq!(kept[0].owner.as_deref(), Some("a test"));
    assert_eq!(bed.ward.monitoring().alarm(1).await.unwrap().history.len(), 3);
}

#[tokio::test]
async fn low_battery_alarms_until_charged() {
    let bed = Bed::new().await;
    for (percent, expected) in [(21, ""), (20, "battery 20 %"), (22, "battery 22 %"), (24, "")] {
        bed.ward.devices().handle_status(BODY, &id("P001"), &status(Cadence::UNTOLD, Some(percent)));
        let seen = beds(&bed.ward).await.remove(0);
        let texts: Vec<&str> = seen.needs.iter().map(|need| &*need.text).collect();
        assert_eq!(texts.concat(), expected, "{percent} %");
    }
}

#[tokio::test]
async fn asystole_duration_is_marked_uncertain_after_restart() {
    for is_restarted in [false, true] {
        let mut bed = Bed::new().await;
        bed.send_readings(BODY, &[NO_BEAT]).await;
        bed.ward.write_journal().await.unwrap();
        if is_restarted {
            bed.ward = restarted(&bed.ward).await;
        }
        for _ in 0..30 {
            bed.wait(1);
            bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
        }
        bed.ward.write_journal().await.unwrap();
        let origin = bed.ward.monitoring().alarm(1).await.unwrap().alarm.origin;
        assert_eq!(origin.is_some_and(|origin| origin.starts_with("perhaps shorter")), is_restarted);
    }
}

#[tokio::test]
async fn open_alarm_lists_consecutive_restarts_at_once_as_one_step() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[NO_BEAT]).await;
    bed.ward.write_journal().await.unwrap();
    for _ in 0..2 {
        bed.ward = restarted(&bed.ward).await;
        let history = bed.ward.monitoring().alarm(1).await.unwrap().history;
        let restarts = history.iter().filter(|entry| entry.step == ::alarms::Step::Resumed {});
        assert_eq!(restarts.count(), 1, "{history:?}");
    }
}

#[tokio::test]
async fn battery_alarm_survives_a_restart() {
    let mut bed = Bed::new().await;
    let is_low =
        async |ward: &Ward| found(&beds(ward).await[0]).iter().any(|(what, ..)| *what == Condition::Battery);
    bed.ward.devices().handle_status(BODY, &id("P001"), &status(Cadence::UNTOLD, Some(8)));
    assert!(is_low(&bed.ward).await);
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    bed.ward.monitoring().check_all();
    assert!(is_low(&bed.ward).await);
    bed.ward.devices().handle_status(BODY, &id("P001"), &status(Cadence::UNTOLD, Some(90)));
    assert!(!is_low(&bed.ward).await);
}

#[tokio::test]
async fn no_pulse_alarm_persists_when_the_oximeter_goes_silent() {
    let mut bed = Bed::new().await;
    for _ in 0..12 {
        bed.send_readings(BODY, &[(KnownQuantity::SPO2, Err(Reason::LOW_PERFUSION))]).await;
        bed.wait(1);
    }
    let no_pulse = (Condition::NoPulse, Priority::High, State::On);
    assert_eq!(found(&beds(&bed.ward).await[0]), [no_pulse]);
    bed.wait(60);
    assert!(found(&beds(&bed.ward).await[0]).contains(&no_pulse), "missing data does not end the alarm");
}

#[tokio::test]
async fn old_pulse_does_not_hide_asystole() {
    let mut bed = Bed::new().await;
    let cadence = Cadence { sample_ms: 300_000, upload_ms: 300_000 };
    bed.ward.devices().handle_status(DRAWER, &id("P001"), &status(cadence, None));
    bed.send_readings(DRAWER, &[(HEART, Ok(70)), (PULSE, Ok(70))]).await;
    bed.wait(60);
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT]).await), [Condition::NoHeartbeat]);
}

#[tokio::test]
async fn accepted_alarm_survives_restart_and_ends_on_device_swap() {
    let mut bed = Bed::new().await;
    for _ in 0..12 {
        bed.send_readings(BODY, &[(HEART, Ok(130))]).await;
        bed.wait(1);
    }
    bed.ward.monitoring().take_alarm(1, &by(), None).await.unwrap();
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    let seen = bed.send_readings(BODY, &[(HEART, Ok(130))]).await;
    assert_eq!(found(&seen), [(Condition::TooHigh(Sign::HeartRate), Priority::Medium, State::Ack)]);
    bed.wait(20);
    for _ in 0..3 {
        bed.send_readings(DRAWER, &[(HEART, Ok(70))]).await;
        bed.wait(1);
    }
    let left = found(&beds(&bed.ward).await[0]);
    assert!(!left.iter().any(|found| found.0.is_of_body()), "{left:?}");
}

#[tokio::test]
async fn failed_sensor_alarms_but_absent_sensor_does_not() {
    let (ecg, oxygen) = ((HEART, Ok(70)), (KnownQuantity::SPO2, Ok(97)));
    let skin = (KnownQuantity::SKIN_TEMPERATURE, Ok(36));
    let dead = |(quantity, _): TestReading| (quantity, Err(Reason::NO_SIGNAL));
    for (before, after, alarms) in [
        ([ecg, oxygen], [ecg, dead(oxygen)], 1),
        ([ecg, skin], [ecg, dead(skin)], 1),
        ([ecg, dead(skin)], [ecg, dead(skin)], 0),
        ([dead(ecg), oxygen], [dead(ecg), oxygen], 0),
        ([ecg, dead(oxygen)], [dead(ecg), dead(oxygen)], 1),
        ([dead(ecg), dead(oxygen)], [dead(ecg), dead(oxygen)], 1),
    ] {
        let mut bed = Bed::new().await;
        bed.send_readings(BODY, &before).await;
        bed.send_readings(BODY, &after).await;
        bed.wait(6);
        let seen = bed.send_readings(BODY, &after).await;
        assert_eq!(found(&seen), [(Condition::NoSignal, Priority::Low, State::On)].repeat(alarms));
        bed.ward.write_journal().await.unwrap();
        bed.ward = restarted(&bed.ward).await;
        bed.wait(1);
        bed.ward.monitoring().check_patients(&[id("P001")]);
        assert_eq!(bed.send_readings(BODY, &after).await.needs.len(), alarms, "after a restart");
        // A sensor that is not fitted must not keep the alarm open.
        let is_well = before.contains(&ecg) || alarms == 0;
        assert_eq!(bed.send_readings(BODY, &before).await.needs.is_empty(), is_well);
    }
}

#[tokio::test]
async fn failed_device_is_identified_beside_a_working_one() {
    let (ecg, oxygen) = ((HEART, Ok(70)), KnownQuantity::SPO2);
    for [first, second] in [[BODY, DRAWER], [DRAWER, BODY]] {
        let mut bed = Bed::new().await;
        let spare = pair_as(&bed.ward, "JKM-NPQ-RS3", "P001", ClientId::Wearable(DRAWER)).await;
        let _spare = bed
            .ward
            .sessions()
            .admit(verified_login(&bed.ward, spare).await, connection_at(2))
            .await
            .unwrap();
        for (device, reading) in [(first, Ok(97)), (second, Ok(97)), (second, Err(Reason::NO_SIGNAL))] {
            bed.send_readings(device, &[ecg, (oxygen, reading)]).await;
        }
        let all = bed.ward.overview().wearables().await.unwrap().into_iter();
        let broken: Vec<String> = all.filter(|one| one.has_dead_sensor).map(|one| one.id).collect();
        assert_eq!(broken, [second.to_string()]);
    }
}

#[tokio::test]
async fn heart_rate_alarm_is_marked_outdated_during_asystole() {
    let mut bed = Bed::new().await;
    for readings in [&[(HEART, Ok(130))][..], &[NO_BEAT, NO_PULSE]] {
        for _ in 0..6 {
            bed.send_readings(BODY, readings).await;
            bed.wait(5);
        }
    }
    add_nurse_on_duty(&bed.ward, "Ann").await;
    bed.ward
        .monitoring()
        .take_alarm(bed.ward.monitoring().alarms()[0].alarm, &by(), Some("Ann"))
        .await
        .unwrap();
    let needs = bed.send_readings(BODY, &[NO_BEAT, NO_PULSE]).await.needs;
    let texts: Vec<&str> = needs.iter().take(2).map(|need| &*need.text).collect();
    assert_eq!(texts, ["NO HEARTBEAT", "HR 130 > 120 (last value, no current reading)"]);
}

#[tokio::test]
async fn first_clinician_receives_alarms_accepted_by_non_staff() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[NO_BEAT]).await;
    bed.ward.monitoring().take_alarm(1, &by(), None).await.unwrap();
    add_nurse_on_duty(&bed.ward, "Ann").await;
    assert_eq!(
        bed.ward.monitoring().alarms()[0].call,
        Some(EscalationStage::Everybody {}),
        "Ann was not on duty yet when the alarm was released"
    );
}

#[tokio::test]
async fn concurrent_checks_raise_no_alarm_during_discharge() {
    let mut bed = Bed::new().await;
    bed.wait(600);
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    let (ward, patient, by) = (&bed.ward, id("P001"), by());
    let mut discharge = std::pin::pin!(ward.admissions().discharge(&patient, &by));
    let looked_at = std::future::poll_fn(|context| {
        let polled = discharge.as_mut().poll(context);
        ward.monitoring().check_all();
        polled
    });
    looked_at.await.unwrap();
    assert_eq!(journal_messages(ward, |h| matches!(h, JournalEvent::Alarm { .. })).await, [""; 0]);
}

#[tokio::test]
async fn handover_lists_unread_emergencies_and_discharged_patients() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[NO_BEAT, NO_PULSE]).await;
    let (ward, by) = (&bed.ward, Actor::program("a test"));
    ward.admissions().discharge(&id("P001"), &by).await.unwrap();
    ward.write_journal().await.unwrap();
    let other = admit_patient(ward, "B").await.id;
    let own = [(Sign::SpO2, Some("82..".parse().unwrap()))];
    ward.monitoring().limit(&id(&other), None, own.into(), &by).await.unwrap();
    let (kind, expires_in) = (view::AlertKind::Emergency, Duration::from_secs(60));
    ward.broadcasts()
        .raise_alert(AlertRequest { kind, text: "Fire".into(), to: None, expires_in, cancels: None, by })
        .await
        .unwrap();
    let page = async |sees: bool| {
        let since = UnixMillis(ward.now().wall.0 - 3_600_000);
        let style = gateway_reports::handover::Style::Linked;
        handover::page(ward, |_| sees, true, since, Language::English, style).await.unwrap()
    };
    let written = page(true).await;
    let (here, left) = written.split_once("Discharged during this time").unwrap();
    assert!(here.contains(": Fire</h2>") && here.contains("<li>B (P002): no patient app</li>"), "{here}");
    assert!(here.contains("Custom limits: SpO₂ % below 82 (urgent below 77)"), "{here}");
    assert!(left.contains("<td>NO HEARTBEAT, discharged by a test</td>"), "{left}");
    assert!(!page(false).await.contains("<section>"), "hidden patients are omitted");
    bed.wait(61);
    assert!(!page(true).await.contains("Fire"), "the alert has expired");
}

#[tokio::test]
async fn value_is_marked_beyond_limit_before_it_alarms() {
    use ::alarms::Sign;
    let mut bed = Bed::new().await;
    let seen = bed
        .send_readings(
            BODY,
            &[(HEART, Ok(70)), (KnownQuantity::SPO2, Ok(86)), (KnownQuantity::SKIN_TEMPERATURE, Ok(31))],
        )
        .await;
    assert_eq!((seen.beyond, seen.needs), (vec![Sign::SpO2], Vec::new()));
    let seen = bed.send_readings(BODY, &[LEAD_OFF, (PULSE, Ok(130)), (KnownQuantity::SPO2, Ok(90))]).await;
    assert_eq!(seen.beyond, [Sign::HeartRate]);
    bed.wait(60);
    assert_eq!(beds(&bed.ward).await[0].beyond, []);
}
