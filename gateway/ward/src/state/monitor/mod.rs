//! Evaluates samples and observations, and owns the beds and their alarms. It only reads the rest of the ward's state,
//! through a [`Context`]; [`Monitor::take_changes`] returns the alarm changes for the caller to apply.

mod administration;
pub(crate) mod beds;
pub(crate) mod chart;
mod foreign;
pub(crate) mod help;
mod interruption;
mod monitoring;
mod plan;
mod related;
mod samples;
mod saved_chart;
pub(crate) mod score;
mod single;
mod spot;
mod technical;
pub(crate) mod unreadable;
mod views;
mod weight;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use alarms::{
    Alarm, Alarms, Change, Condition, EscalationTimes, Finding, Moment, Priority, Reminders, SignEvaluator,
    Step,
};
use gateway_model::person::Person;
use gateway_store::reconciliation::Fingerprint;
use protocol::{
    id::{ClientId, DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};

use self::{beds::Beds, chart::Chart, help::Answered};
pub(crate) use self::{
    monitoring::{Monitoring, StoredAlarms},
    samples::Incoming,
    technical::STARTUP_GRACE,
};
pub use self::{
    related::StaffCall,
    technical::BATTERY_LOW,
    views::{BedMetrics, Value},
};
use super::{IdMap, context::Context};

/// For each patient, when various monitoring events last occurred.
#[derive(Debug, Default)]
struct LastSeen {
    /// When a device was last assigned or removed. Missing data is counted from then, unless an open alarm began
    /// earlier.
    changed: IdMap<PatientId, Monotonic>,
    /// When a device last detected body contact.
    felt: IdMap<PatientId, Monotonic>,
    /// Since when body contact is expected again, after a restart or a standby.
    resumed: IdMap<PatientId, Monotonic>,
    /// When the patient was last on standby.
    rested: BTreeMap<PatientId, Monotonic>,
    /// When lost samples were last detected.
    gaps: BTreeMap<PatientId, Monotonic>,
    /// When the patient last called for help.
    called: BTreeMap<PatientId, Moment>,
    /// When the patient's call for help was last accepted or cancelled.
    answered: BTreeMap<PatientId, Answered>,
}

#[derive(Debug, Default)]
pub(crate) struct Monitor {
    alarms: Alarms,
    times: EscalationTimes,
    reminders: Reminders,
    /// The ward's default limits, oldest first.
    pub(crate) default_limits: Vec<alarms::Limits>,
    beds: Beds,
    /// The beds with new values, for the current and the next round of screen updates; `None` if no screen is open.
    fresh: Option<[BTreeSet<PatientId>; 2]>,
    charts: BTreeMap<PatientId, Chart>,
    /// The evaluation of each patient's vital signs against their alarm limits.
    watches: IdMap<PatientId, SignEvaluator>,
    /// The evaluation of the backlog that a reassigned device still holds for its previous wearer.
    former: BTreeMap<DeviceId, (PatientId, SignEvaluator)>,
    monitoring: IdMap<PatientId, Monitoring>,
    /// Patients whose monitoring state has changed since it was stored.
    unsaved: BTreeSet<PatientId>,
    /// Devices with an abnormal spot reading that must be stored before their upload is acknowledged.
    unsaved_spots: BTreeSet<DeviceId>,
    /// Discharged patients who still have an alarm, which needs their name and room.
    departed: BTreeMap<PatientId, Person>,
    /// Whether each device's ECG, oximeter and thermometer have given a signal.
    sensors: IdMap<DeviceId, [bool; 3]>,
    last: LastSeen,
    /// A superseded primary's alarms that were processed, so that a retry after a failed write raises none twice.
    adopted: BTreeSet<Fingerprint>,
}

impl Monitor {
    pub(crate) const fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    /// The open alarm with this number.
    pub(crate) fn alarm(&self, number: u64) -> Option<&Alarm> {
        self.alarms.iter().find(|alarm| alarm.number == number)
    }

    #[cfg(any(test, feature = "test-support"))]
    pub(crate) const fn alarms_mut(&mut self) -> &mut Alarms {
        &mut self.alarms
    }

    pub(crate) const fn times(&self) -> EscalationTimes {
        self.times
    }

    pub(crate) const fn set_times(&mut self, times: EscalationTimes) {
        self.times = times;
    }

    pub(crate) const fn reminders(&self) -> Reminders {
        self.reminders
    }

    pub(crate) const fn set_reminders(&mut self, reminders: Reminders) {
        self.reminders = reminders;
    }

    /// Silences alarm sounds and returns how long the silence lasts.
    pub(crate) fn silence(&mut self, time: Duration, now: Monotonic) -> Duration {
        self.alarms.silence(time, now)
    }

    /// Adds a step to an alarm's history.
    pub(crate) fn note(&mut self, alarm: u64, step: Step, now: Now) {
        self.alarms.note(alarm, step, now);
    }

    /// Raises or ends one of a device's own alarms. Like its readings, it raises none during a standby.
    pub(crate) fn relay(
        &mut self,
        cx: Context<'_>,
        (patient, device): (&PatientId, DeviceId),
        name: &str,
        is_active: bool,
        now: Now,
    ) {
        if cx.directory.monitored(patient, now.wall).is_some() {
            self.alarms.relay(patient, device, name, is_active, now);
        }
    }

    pub(crate) fn clear_caveat(&mut self, patient: &PatientId, device: DeviceId, now: Now) {
        self.alarms.set_caveat(patient, device, None, now);
    }

    pub(crate) fn record_gap(&mut self, patient: &PatientId, now: Monotonic) {
        self.last.gaps.insert(patient.clone(), now);
    }

    pub(super) fn record_new_device(&mut self, patient: &PatientId, now: Monotonic) {
        self.last.changed.insert(patient.clone(), now);
    }

    pub(super) fn remove_readings(&mut self, client: &ClientId) {
        self.beds.forget(client);
    }

    /// Runs reminders and expiry, and checks the gateway's own storage and clock.
    pub(crate) fn tick(&mut self, cx: Context<'_>, is_stuck: bool, now: Now) {
        // Find alarms left active because a crash interrupted a discharge or the start of a standby.
        let is_stranded = |alarm: &&Alarm| {
            let Some(patient) = alarm.patient.as_ref().filter(|_| alarm.gone.is_none()) else {
                return false;
            };
            match (cx.directory.get(patient), alarm.condition) {
                (None, _) => true,
                _ if alarm.is_of_single_reading() => false,
                (_, condition) if condition.is_observed() || condition == Condition::ObservationDue => {
                    !self.observations_count(cx, patient, now.wall)
                }
                (Some(person), condition) => {
                    person.on_standby(now.wall).is_some() && !condition.is_said_by_patient()
                }
            }
        };
        let left: BTreeSet<PatientId> =
            self.alarms.iter().filter(is_stranded).filter_map(|alarm| alarm.patient.clone()).collect();
        left.iter().for_each(|patient| self.suspend(cx, patient, None, now));
        self.end_calls(now);
        let Self { alarms, reminders, departed, former, .. } = self;
        former.retain(|_, (patient, _)| cx.directory.contains(patient));
        former.values_mut().for_each(|(patient, watch)| alarms.advance(patient, watch, now));
        alarms.remind(reminders, now);
        alarms.expire(now);
        departed.retain(|patient, _| alarms.concern(patient));

        let low = |is_so: bool| is_so.then(|| Finding::of(Priority::Low));
        let is_wrong = cx.clocks.own_error(now).is_some();
        self.alarms.find(None, Condition::Storage, low(is_stuck), now);
        self.alarms.find(None, Condition::Clock, low(is_wrong), now);
    }

    pub(crate) fn check_mqtt_backlog(&mut self, priority: Option<Priority>, now: Now) {
        self.alarms.find(None, Condition::MqttBacklog, priority.map(Finding::of), now);
    }

    /// See [`Alarms::find_unread`].
    pub(crate) fn check_broadcasts(&mut self, unread: &BTreeMap<UnixMillis, (Duration, u32)>, now: Now) {
        self.alarms.find_unread(unread, now);
    }

    /// Escalates the alarms of one patient or of all, and returns the changes since the last call.
    pub(super) fn take_changes(
        &mut self,
        cx: Context<'_>,
        only: Option<&PatientId>,
        now: Now,
    ) -> Vec<Change> {
        for (device, name) in &cx.devices.doubted {
            let Some(patient) = cx.devices.wearer(*device) else { continue };
            self.alarms.set_caveat(
                patient,
                *device,
                Some(&format!("identity unconfirmed, monitor {name}")),
                now,
            );
        }
        if self.alarms.iter().any(Alarm::is_called) {
            let (all, ward, own) =
                (cx.directory.clinicians(), cx.directory.on_duty(None), cx.directory.duties_of_patients());
            let on_duty = |patient: Option<&PatientId>| {
                patient.and_then(|patient| own.get(patient)).unwrap_or(&ward).as_slice()
            };
            self.escalate_groups(only, now);
            self.alarms.escalate(only, on_duty, &all, &self.times, now);
        }
        let changes = self.alarms.take_changes();
        for change in changes.iter().filter(|change| change.alarm.condition == Condition::Help) {
            self.answer_call(&change.alarm, change.step.as_ref(), now);
        }
        changes
    }
}
