//! Patient monitoring. Abnormal or missing readings raise [`alarms`], which are published immediately and stored as
//! soon as possible. Evaluation continues even if the disk fails.

use std::collections::{BTreeMap, BTreeSet};

use alarms::{Condition, Sign};
use gateway_model::{actor::Actor, journal::JournalEvent, storage::StoreHealth};
use gateway_store::StoreError;
use protocol::{
    help::Help,
    id::{ClientId, PatientId},
};

use crate::{
    pairing::PeopleError,
    services::MonitoringService,
    snapshot::BEDS_PER_LOCK,
    state::{
        monitor::{Monitoring, StoredAlarms},
        sessions::roster::Outbound,
    },
};

/// Approximate maximum number of times that a check of all patients yields, so that a busy runtime cannot delay it
/// much.
const SLICES: usize = 20;
/// Number of closed alarms loaded at start-up, so that a recurring condition continues its episode.
const RECENT: u32 = 1_000;
/// Number of a patient's past alarms searched at start-up for one that covers their last spot reading.
const RECENT_OF_PATIENT: u32 = 50;

impl MonitoringService<'_> {
    /// Evaluates the alarm conditions of every patient and of the gateway itself.
    pub fn check_all(self) {
        let patients: Vec<PatientId> = self.ward.state().directory.people().keys().cloned().collect();
        patients.chunks(BEDS_PER_LOCK).for_each(|some| self.check_patients(some));
        self.check_ward();
    }

    /// Evaluates all alarm conditions, yielding between groups of patients so that incoming samples are not delayed.
    pub(crate) async fn check_all_in_slices(self) {
        let patients: Vec<PatientId> = self.ward.state().directory.people().keys().cloned().collect();
        for (index, slice) in patients.chunks(BEDS_PER_LOCK.max(patients.len() / SLICES)).enumerate() {
            if index > 0 {
                tokio::task::yield_now().await;
            }
            slice.chunks(BEDS_PER_LOCK).for_each(|some| self.check_patients(some));
        }
        self.check_ward();
    }

    /// Runs reminders and expiry, and checks unread emergencies and the gateway's own storage, brokers and clock.
    fn check_ward(self) {
        let is_stuck = *self.ward.store.health().borrow() != StoreHealth::Ok;
        let (backlog, mqtt_devices) = {
            let hospital = self.ward.mqtt().hospital();
            (hospital.backlog.priority(self.ward.now().mono), hospital.active_devices())
        };
        self.ward.with_alarms(|state, now| {
            if state.sessions.is_inactive() {
                return;
            }
            let unread = state.broadcasts.unread_emergencies(&state.directory, now);
            state.check_mqtt_interruption(&mqtt_devices, now);
            let (monitor, cx) = state.split();
            monitor.check_broadcasts(&unread, now);
            monitor.check_mqtt_backlog(backlog, now);
            monitor.tick(cx, is_stuck, now);
            state.devices.collect_ecgs(&state.sessions, &mut state.journal, now);
        });
    }

    /// Switches the ward to viewing a backup, which disables monitoring.
    pub fn become_viewer(self) {
        self.ward.state().sessions.become_viewer();
    }

    /// Evaluates these patients' alarm conditions. Does nothing on a superseded gateway or a backup viewer.
    pub(crate) fn check_patients(self, patients: &[PatientId]) {
        let now = self.ward.now();
        let mut state = self.ward.state();
        if state.sessions.is_inactive() {
            return;
        }
        let (monitor, cx) = state.split();
        for patient in patients.iter().filter(|patient| cx.directory.contains(patient)) {
            monitor.check_patient(cx, patient, now);
        }
        self.ward.publish_alarms(state);
    }

    /// Restores the alarms and monitoring state from the previous run.
    pub(crate) async fn load_alarms(self) -> Result<(), StoreError> {
        let read = self.ward.store.read(|view| Ok((view.active_alarms()?, view.alarm_times()?)));
        let ((alarms, last), times) = read.await?;
        let patients: BTreeSet<PatientId> = alarms.iter().filter_map(|alarm| alarm.patient.clone()).collect();
        let read = self.ward.store.read(move |view| {
            let people: Vec<_> =
                patients.iter().map(|patient| view.person(patient)).collect::<Result<_, _>>()?;
            let monitoring: BTreeMap<PatientId, Monitoring> = view.monitoring()?;
            // Damage in the history must not keep the gateway from starting.
            let past = |patient, limit| view.past_alarms(patient, limit).unwrap_or_default();
            let with_spots = monitoring.iter().filter(|(_, known)| !known.spots.is_empty());
            let of_spots: Vec<_> =
                with_spots.flat_map(|(patient, _)| past(Some(patient), RECENT_OF_PATIENT)).collect();
            let recent = past(None, RECENT);
            let departed =
                people.into_iter().flatten().filter(|person| person.discharged.is_some()).collect();
            let (reminders, default_limits) = (view.alarm_reminders()?, view.setting()?);
            Ok(StoredAlarms {
                alarms,
                last,
                times,
                reminders,
                default_limits,
                monitoring,
                departed,
                recent,
                of_spots,
            })
        });
        let stored = read.await?;
        let last_removal = self.ward.store.read(|view| view.last_hospital_removal()).await?;
        let mqtt_devices = self.ward.mqtt().hospital().active_devices();
        let (now, mut state) = (self.ward.now(), self.ward.state());
        state.restore(stored, now);
        state.resume_mqtt_interruption(&mqtt_devices, last_removal, now);
        Ok(())
    }

    /// Whether a patient has a call for help that no staff member has accepted.
    pub fn has_unanswered_call(self, patient: &PatientId) -> bool {
        let state = self.ward.state();
        let call = state.monitor.alarms().get(Some(patient), Condition::Help);
        call.is_some_and(|call| call.call.owner().is_none())
    }

    /// Handles a call for help, or its cancellation, from a patient client.
    pub fn handle_help(self, patient: &PatientId, help: Help) {
        self.ward.with_alarms(|state, now| {
            state.monitor.receive_help(patient, help, now);
            // Reply even if nothing changed, because the client waits for confirmation.
            state.send_help_state(patient);
        });
    }

    /// Marks a sign as no longer monitored: its absence raises no alarm until a device measures it again. Returns all signs that
    /// are so marked.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`].
    pub async fn unmonitor(
        self,
        patient: &PatientId,
        sign: Sign,
        by: &Actor,
    ) -> Result<Vec<Sign>, PeopleError> {
        self.ward.admissions().known(patient).ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let stop = |sign| {
            self.ward.log_event(JournalEvent::Unmonitored { patient: patient.clone(), sign, by: by.clone() });
            self.ward.with_monitor(|monitor, cx, now| monitor.unmonitor(cx, patient, sign, by, now))
        };
        // Respiration is derived from the oximeter's pulse wave, and is lost with it.
        let lost = Condition::SignLost(Sign::Respiration);
        if sign == Sign::SpO2 && self.ward.state().monitor.alarms().get(Some(patient), lost).is_some() {
            stop(Sign::Respiration);
        }
        let stopped = stop(sign);
        // The change is already in effect, and a failed write is retried.
        self.save_monitoring().await.ok();
        Ok(stopped)
    }

    /// Writes the monitoring states that have changed. After a failure the next call tries again.
    pub(crate) async fn save_monitoring(self) -> Result<(), StoreError> {
        let rows = self.ward.state().monitor.take_unsaved();
        let patients: Vec<_> = rows.iter().map(|(_, patient)| patient.clone()).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let written = self.ward.store.write(move |ledger| {
            rows.iter()
                .try_for_each(|(monitoring, patient)| ledger.save_monitoring(patient, monitoring.as_ref()))
        });
        written.await.inspect_err(|_| self.ward.state().monitor.mark_unsaved(patients))
    }

    pub(crate) fn send_own_vitals(self) {
        let now = self.ward.now();
        let state = self.ward.state();
        for (client, _) in state.sessions.roster().sessions() {
            if let ClientId::Patient(patient) = client
                && let Some(vitals) = state.monitor.own_vitals(state.context(), patient, now)
            {
                state.sessions.roster().send_if_room(client, Outbound::OwnVitals(vitals.into()));
            }
        }
    }
}
