//! Technical alarms, checked once a second: missing data, lead-off, sensor off, low battery and wrong clocks.

use std::time::Duration;

use alarms::{Condition, Finding, Level, Priority, Sign};
use gateway_model::view::NoVitalsReason;
use protocol::{
    cadence::Cadence,
    id::{ClientId, DeviceId, PatientId},
    reading::Reason,
    time::{Monotonic, Now},
    vitals::KnownQuantity,
};

use super::{LastSeen, Monitor};
use crate::state::{
    context::Context,
    devices::{AssignedDevice, device::Device},
    monitor::beds,
    sessions::Absence,
};

/// A disconnected device counts as missing once its samples are overdue by this long.
const OVERDUE_MARGIN: Duration = Duration::from_secs(3);
/// How long the alarm for lost samples stays active.
const GAP_ALARM_DURATION: Duration = Duration::from_secs(600);
/// A wearable's sensors, by what they measure.
const SENSORS: [KnownQuantity; 3] =
    [KnownQuantity::HEART_RATE, KnownQuantity::SPO2, KnownQuantity::SKIN_TEMPERATURE];
/// How long the alarm for a replayed reading stays active.
const REPLAY_ALARM_DURATION: Duration = Duration::from_secs(60);
/// The time that wearables are given to reconnect after the gateway starts.
pub(crate) const STARTUP_GRACE: Monotonic = Monotonic(15_000);
/// Battery thresholds in percent: the alarm starts at or below the first and clears above the second.
pub const BATTERY_LOW: (u8, u8) = (20, 23);

impl Monitor {
    /// Returns why a patient has no current vital signs, or `None` if they have some.
    pub(crate) fn no_vitals_reason(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        time: Now,
    ) -> Option<NoVitalsReason> {
        let now = time.mono;
        let newest = self.beds.newest(patient, now);
        if newest.is_some_and(|newest| newest.is_current(now)) {
            return None;
        }
        let worn = cx.devices.worn_by(patient);
        let session = |worn: &AssignedDevice| cx.sessions.is_connected(worn.device);
        let is_overdue = |worn: &AssignedDevice| {
            session(worn) && cx.devices.get(&worn.device).is_some_and(|device| device.is_overdue(now))
        };
        // An unused or spot-check device must not hide the loss of one that was monitoring the patient.
        let monitors = || worn.iter().filter(|worn| !self.is_spot_device(patient, worn.device));
        Some(if worn.is_empty() {
            NoVitalsReason::NoWearable
        } else if cx.directory.is_on_standby(patient, time.wall) {
            NoVitalsReason::Standby
        } else if self.has_only_spot_devices(cx, patient) {
            NoVitalsReason::SpotOnly
        } else if newest.is_none()
            && !worn.iter().any(is_overdue)
            && (now < STARTUP_GRACE
                || monitors().all(|worn| !worn.was_here)
                || monitors().any(session)
                || self.first_is_late(cx, patient, now) <= OVERDUE_MARGIN)
        {
            NoVitalsReason::Waiting
        } else if worn.iter().any(|worn| cx.waits_for_disk(&ClientId::Wearable(worn.device), now)) {
            NoVitalsReason::Disk
        } else if cx.clocks.was_just_set(time) && newest.is_some() {
            NoVitalsReason::ClockChanged
        } else {
            NoVitalsReason::Lost
        })
    }

    fn has_only_spot_devices(&self, cx: Context<'_>, patient: &PatientId) -> bool {
        let worn = cx.devices.worn_by(patient);
        !worn.is_empty() && worn.iter().all(|worn| self.is_spot_device(patient, worn.device))
    }

    /// How overdue the first sample from a patient's currently assigned devices is.
    fn first_is_late(&self, cx: Context<'_>, patient: &PatientId, now: Monotonic) -> Duration {
        let due = |worn: &AssignedDevice| {
            let known = cx.devices.get(&worn.device).filter(|_| !cx.devices.only_sends(worn.device));
            known.map_or(Cadence::UNTOLD, Device::cadence).age_by_design()
        };
        let since = self.last.changed.get(patient).copied().unwrap_or(Monotonic(0));
        now.since(since).saturating_sub(cx.devices.worn_by(patient).iter().map(due).min().unwrap_or_default())
    }

    /// How long a patient has been unmonitored, or `None` if monitoring has not been lost.
    fn unmonitored_for(&self, cx: Context<'_>, patient: &PatientId, time: Now) -> Option<Duration> {
        let now = time.mono;
        let newest = self.beds.newest(patient, now);
        let due = newest.map(beds::LatestSample::due).unwrap_or_default();
        let late = newest.map(|newest| newest.age(now).saturating_sub(due));
        let without = self.no_vitals_reason(cx, patient, time);
        let lost = match without {
            None => {
                // The last values are still displayed, but a disconnected device will send no new ones.
                let is_there = |worn: &AssignedDevice| cx.sessions.is_connected(worn.device);
                let is_gone =
                    late > Some(OVERDUE_MARGIN) && !cx.devices.worn_by(patient).iter().any(is_there);
                // A device without body contact is not monitoring the patient.
                let felt = self.last.felt.get(patient);
                let resumed = self.last.resumed.get(patient).filter(|_| self.expects_contact(patient));
                // Only contact after a restart ends an alarm that was open before it.
                let open = if felt > resumed { Duration::ZERO } else { self.no_data_age(patient, now) };
                let felt = felt.or(resumed).map(|at| now.since(*at).saturating_sub(due).max(open));
                let is_bare = |felt: &Duration| *felt >= Duration::from_millis(self.times.unwatched_ms);
                late.filter(|_| is_gone).or_else(|| felt.filter(is_bare))
            }
            Some(NoVitalsReason::Lost | NoVitalsReason::Disk) => {
                let late = late.unwrap_or_else(|| self.first_is_late(cx, patient, now));
                Some(self.last.changed.get(patient).map_or(late, |at| late.min(now.since(*at))))
            }
            Some(_) => None,
        };
        // Time on standby, for example during an examination, does not count as lost monitoring.
        let rested = self.last.rested.get(patient).map(|until| now.since(*until));
        lost.filter(|_| !self.has_only_spot_devices(cx, patient))
            .map(|lost| rested.map_or(lost, |rested| rested.min(lost)))
    }

    /// The age of the open "no data" alarm, which preserves the duration of a loss across a restart.
    fn no_data_age(&self, patient: &PatientId, now: Monotonic) -> Duration {
        let open = self.alarms.get(Some(patient), Condition::NoData).filter(|alarm| alarm.is_ongoing());
        open.map_or(Duration::ZERO, |alarm| alarm.onset().elapsed(now))
    }

    fn expects_contact(&self, patient: &PatientId) -> bool {
        self.monitoring.get(patient).is_some_and(|known| known.coverage.expects_contact())
    }

    /// Starts the timeout for body contact, because a restart or a standby discards the time of the last one.
    pub(super) fn resume_contact(&mut self, patient: &PatientId, now: Monotonic) {
        if self.expects_contact(patient) {
            self.last.resumed.insert(patient.clone(), now);
        }
    }

    fn no_data(&mut self, cx: Context<'_>, patient: &PatientId, now: Now) -> Option<Finding> {
        let lost =
            self.unmonitored_for(cx, patient, now).map(|lost| lost.max(self.no_data_age(patient, now.mono)));
        let Self { monitoring, times, .. } = self;
        let known = if lost.is_some() {
            monitoring.entry(patient.clone()).or_default()
        } else {
            monitoring.get_mut(patient)?
        };
        known.coverage.link(lost, times, now.mono)
    }

    /// Whether a device has a failed sensor and needs replacing. Adding a spare ends the patient's alarm, so staff need
    /// this to identify the faulty device.
    pub(crate) fn has_dead_sensor(&self, patient: &PatientId, device: DeviceId, now: Monotonic) -> bool {
        let alarm = self.alarms.get(Some(patient), Condition::NoSignal);
        let is_named = alarm.is_some_and(|alarm| alarm.device == Some(device));
        let has_sensed = self.sensors.get(&device).copied().unwrap_or_default();
        SENSORS.into_iter().zip(has_sensed).any(|(known, has_worked)| {
            (has_worked || is_named) && self.beds.has_signal(patient, device, known, now) == Some(false)
        })
    }

    /// Records which sensors have produced a signal, including on devices whose values are not displayed.
    fn note_sensors(&mut self, cx: Context<'_>, patient: &PatientId, now: Monotonic) {
        for AssignedDevice { device, .. } in cx.devices.worn_by(patient) {
            for (sensor, has_worked) in SENSORS.into_iter().zip(self.sensors.entry(*device).or_default()) {
                *has_worked =
                    *has_worked || self.beds.has_signal(patient, *device, sensor, now) == Some(true);
            }
        }
    }

    /// Checks for an ECG, oximeter or thermometer with no signal. Returns `None` if no device reports on them. A sensor
    /// that never had a signal is assumed not to be fitted, unless both the ECG and the oximeter have none.
    fn dead_sensor(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        now: Monotonic,
    ) -> Option<(Condition, Option<Finding>)> {
        let sensors = SENSORS.map(|known| {
            let reading = self.beds.current(patient, known, now)?;
            Some((reading.from.device, reading.quantity.reading == Err(Reason::NO_SIGNAL)))
        });
        let is_sure = sensors.iter().take(2).all(|sensor| sensor.is_some_and(|(_, is_dead)| is_dead));
        // After a restart, only the open alarm records which sensors used to work. Leave it unchanged until its device
        // sends again.
        let alarm = self.alarms.get(Some(patient), Condition::NoSignal);
        let (alarm_device, failed) = alarm.map(|alarm| (alarm.device, alarm.failing)).unwrap_or_default();
        let is_awaited = |worn: &AssignedDevice| {
            Some(worn.device) == alarm_device
                && cx.devices.get(&worn.device).is_none_or(|device| device.heard.is_none())
        };
        if sensors == [None; 3] || cx.devices.worn_by(patient).iter().any(is_awaited) {
            return None;
        }
        let mut dead = Finding::of(Priority::Low);
        for (at, (sensor, fails)) in sensors.into_iter().zip(&mut dead.failing).enumerate() {
            let Some((device, is_dead)) = sensor else { continue };
            let Some(has_worked) = self.sensors.entry(device).or_default().get_mut(at) else {
                continue;
            };
            *has_worked |= alarm_device == Some(device) && failed.get(at) == Some(&true);
            *fails = is_dead && *has_worked;
            if *fails || is_dead && is_sure {
                dead.device.get_or_insert(device);
            }
        }
        Some((Condition::NoSignal, dead.device.map(|_| dead)))
    }

    /// Evaluates a patient's technical alarms and NEWS2. A condition that cannot be determined stays unchanged, except
    /// that per-sample conditions, such as ECG lead off, end when the samples stop.
    pub(crate) fn check_patient(&mut self, cx: Context<'_>, patient: &PatientId, time: Now) {
        let now = time.mono;
        self.check_question(cx, patient, time);
        self.check_singles(cx, patient, time);
        if cx.directory.is_on_standby(patient, time.wall) {
            self.last.rested.insert(patient.clone(), now);
            self.resume_contact(patient, now);
            return self.check_score(cx, patient, time);
        }
        if let Some(before) = self.monitoring.get_mut(patient).and_then(|known| known.rated_by.take()) {
            self.change_monitoring(patient);
            self.reevaluate_spots(cx, patient, &before, time);
        }
        self.note_sensors(cx, patient, now);
        let dead = self.dead_sensor(cx, patient, now);
        let without = self.no_vitals_reason(cx, patient, time);
        let is_known = !matches!(without, Some(NoVitalsReason::Waiting | NoVitalsReason::ClockChanged));
        let no_data = is_known.then(|| self.no_data(cx, patient, time));
        if let Some(watch) = self.watches.get_mut(patient) {
            self.alarms.advance(patient, watch, time);
        }
        let alarms = &self.alarms;
        let stands = |condition| alarms.get(Some(patient), condition);
        let low = |is_so: bool| is_so.then(|| Finding::of(Priority::Low));
        let of_device = |device: DeviceId| Finding { device: Some(device), ..Finding::of(Priority::Low) };
        let mut found: Vec<(Condition, Option<Finding>)> = Vec::with_capacity(12);

        found.extend(no_data.map(|found| (Condition::NoData, found)));

        let current = |known: KnownQuantity| {
            let reading = self.beds.current(patient, known, now)?;
            Some((reading.quantity.reading.err(), reading.from.device))
        };
        let (ecg, oxygen) = (current(KnownQuantity::HEART_RATE), current(KnownQuantity::SPO2));
        let sensor = |measurement: Option<(Option<Reason>, DeviceId)>, wanted: Reason| {
            measurement.filter(|(reason, _)| *reason == Some(wanted)).map(|(_, device)| of_device(device))
        };
        let watch = self.watches.get(patient);
        let has_stopped = watch.is_some_and(|watch| watch.is_in_arrest(now));
        let silent = watch.and_then(|watch| watch.contradicted_device(now)).filter(|_| !has_stopped);
        let loose = sensor(ecg, Reason::NO_BEAT).filter(|_| !has_stopped && silent.is_none());
        let medium = |found: Finding| Finding { priority: Priority::Medium, ..found };
        if without.is_none() {
            found.push((Condition::DevicesDisagree, silent.map(of_device).map(medium)));
        }
        let monitoring = self.monitoring.get(patient);
        let is_expected =
            |sign| monitoring.is_none_or(|known| known.coverage.stopped().all(|stopped| stopped != sign));
        // After a restart, sensor alarms stay open until the device reconnects or becomes overdue.
        if is_known {
            found.extend([
                (Condition::LooseElectrode, loose),
                (
                    Condition::ElectrodeOff,
                    sensor(ecg, Reason::LEAD_OFF).filter(|_| is_expected(Sign::HeartRate)),
                ),
                (
                    Condition::FingerOff,
                    sensor(oxygen, Reason::FINGER_OFF).filter(|_| is_expected(Sign::SpO2)),
                ),
            ]);
        }
        found.extend(dead);

        let computer = ClientId::Patient(patient.clone());
        // A phone is normally disconnected.
        let is_out = cx.directory.paired().contains(patient)
            && cx.sessions.get(&computer).is_none()
            && cx.phones.get(patient).is_none();
        let signed_out = is_out && cx.sessions.absence(patient) > Some(Absence::LinkLost);
        let is_lost = is_out && cx.sessions.absence(patient) == Some(Absence::LinkLost);
        let has_gap = self.last.gaps.get(patient).is_some_and(|at| now.since(*at) < GAP_ALARM_DURATION);
        found.extend([
            (Condition::SignedOut, low(signed_out)),
            (Condition::ComputerLost, low(is_lost)),
            (Condition::MeasurementOverdue, low(self.due(patient).any(|(_, due)| due.by < time.wall))),
            (Condition::Gap, low(has_gap)),
        ]);

        let worn = cx.devices.worn_by(patient);
        let device = |worn: &AssignedDevice| cx.devices.get(&worn.device);
        let battery = worn.iter().filter_map(|worn| {
            let battery_status = device(worn)?.battery().filter(|battery| battery.charging != Some(true))?;
            Some((battery_status.percent, worn.device))
        });
        let limit = if stands(Condition::Battery).is_some() { BATTERY_LOW.1 } else { BATTERY_LOW.0 };
        let battery = battery.min().filter(|(percent, _)| *percent <= limit);
        let battery = battery
            .map(|(percent, device)| Finding { value: Some(Level::of(percent.into())), ..of_device(device) });
        let first = |is_so: &dyn Fn(&AssignedDevice) -> bool| {
            worn.iter().find(|worn| is_so(worn)).map(|worn| of_device(worn.device))
        };
        // This applies only with several devices. If a patient's only device is off, the "no data" alarm covers it.
        let off = first(&|worn| {
            worn.was_here
                && !self.is_spot_device(patient, worn.device)
                && !cx.sessions.is_connected(worn.device)
        });
        let first_known = |is_so: &dyn Fn(&Device) -> bool| first(&|worn| device(worn).is_some_and(is_so));
        let no_time = first_known(&|device| device.uptime.has_no_time());
        let replayed =
            first_known(&|device| device.replayed_at.is_some_and(|at| now.since(at) < REPLAY_ALARM_DURATION));
        let is_wrong = cx.clocks.of(&computer, time).is_some();
        // After a restart, leave a battery alarm open until the device reports its status.
        let is_unreported = |worn: &AssignedDevice| {
            stands(Condition::Battery).is_some_and(|alarm| alarm.device == Some(worn.device))
                && device(worn).and_then(Device::firmware).is_none()
        };
        if !worn.iter().any(is_unreported) {
            found.push((Condition::Battery, battery));
        }
        found.extend([
            (Condition::DeviceOff, off.filter(|_| worn.len() > 1 && without.is_none())),
            (Condition::DeviceCopied, first_known(&|device| device.copies.has_recent_clone(now))),
            (Condition::Replayed, replayed),
            (Condition::UnreadableValue, self.unreadable_finding(patient, time.wall)),
            (
                Condition::IdentityUnconfirmed,
                first(&|worn| cx.devices.doubted.contains_key(&worn.device)).map(medium),
            ),
            (Condition::Clock, no_time.or_else(|| low(is_wrong))),
        ]);
        let is_explained = without.is_some() || no_data.flatten().is_some() || has_stopped;
        self.check_signs(patient, is_explained, time, &mut found);
        self.check_score(cx, patient, time);
        // Fast path: most patients have no findings and no open alarms.
        if found.iter().all(|(_, found)| found.is_none()) && !self.alarms.concern(patient) {
            return;
        }
        for (condition, found) in found {
            self.alarms.find(Some(patient), condition, found, time);
        }
        let Self { alarms, watches, last: LastSeen { felt, .. }, .. } = self;
        alarms.judge_again(patient, watches.get(patient), felt.get(patient).copied(), time);
    }

    pub(crate) fn check_question(&mut self, cx: Context<'_>, patient: &PatientId, now: Now) {
        let waited = cx.messaging.has_waited(patient, now.mono);
        let waited = waited.filter(|waited| *waited >= Duration::from_millis(self.times.question_ms));
        if waited.is_some() || self.alarms.concern(patient) {
            let found = waited.map(|since| Finding { since: Some(since), ..Finding::of(Priority::Low) });
            self.alarms.find(Some(patient), Condition::Question, found, now);
        }
    }
}
