//! Watching over patients. What devices tell and what is missing becomes [`alarms`]; they are told at once, kept as soon as
//! the disk takes them, and answered by people (`answering`). What is judged here is judged whatever the disk does.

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
    snapshot::AT_ONCE,
    state::{
        monitor::{Monitoring, StoredAlarms},
        sessions::roster::Outbound,
    },
};

/// A round yields about this often at most, so that a busy runtime cannot stretch it far.
const SLICES: usize = 20;
/// Closed alarms that are loaded at a start, so that a returning condition continues its episode.
const RECENT: u32 = 1_000;
/// A patient's alarms that are searched at a start for one that covers their last spot reading.
const RECENT_OF_PATIENT: u32 = 50;

impl MonitoringService<'_> {
    /// Looks at every patient, and at the gateway itself.
    pub fn check_all(self) {
        let patients: Vec<PatientId> = self.ward.state().directory.people().keys().cloned().collect();
        patients.chunks(AT_ONCE).for_each(|some| self.check_patients(some));
        self.check_ward();
    }

    /// The same in slices, so that arriving samples do not wait for the whole round.
    pub(crate) async fn check_all_in_slices(self) {
        let patients: Vec<PatientId> = self.ward.state().directory.people().keys().cloned().collect();
        for (index, slice) in patients.chunks(AT_ONCE.max(patients.len() / SLICES)).enumerate() {
            if index > 0 {
                tokio::task::yield_now().await;
            }
            slice.chunks(AT_ONCE).for_each(|some| self.check_patients(some));
        }
        self.check_ward();
    }

    /// Runs reminders and expiry, and checks the gateway's own storage and clock.
    fn check_ward(self) {
        let is_stuck = *self.ward.store.health().borrow() != StoreHealth::Ok;
        self.ward.with_alarms(|state, now| {
            if state.sessions.is_off() {
                return;
            }
            let (monitor, cx) = state.split();
            monitor.tick(cx, is_stuck, now);
            state.devices.collect_ecgs(&state.sessions, &mut state.journal, now);
        });
    }

    /// This is a backup that is only looked at.
    pub fn become_viewer(self) {
        self.ward.state().sessions.become_viewer();
    }

    /// Looks at some patients. A copy that is not the gateway watches over nobody.
    pub(crate) fn check_patients(self, patients: &[PatientId]) {
        let now = self.ward.now();
        let mut state = self.ward.state();
        if state.sessions.is_off() {
            return;
        }
        let (monitor, cx) = state.split();
        for patient in patients.iter().filter(|patient| cx.directory.contains(patient)) {
            monitor.check_patient(cx, patient, now);
        }
        self.ward.publish_alarms(state);
    }

    /// Reads what stood when the gateway ended.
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
            let reminders = view.alarm_reminders()?;
            Ok(StoredAlarms { alarms, last, times, reminders, monitoring, departed, recent, of_spots })
        });
        let stored = read.await?;
        self.ward.state().restore(stored, self.ward.now());
        Ok(())
    }

    /// Whether a patient has called for help, and nobody has taken that.
    pub fn has_unanswered_call(self, patient: &PatientId) -> bool {
        let state = self.ward.state();
        let call = state.monitor.alarms().get(Some(patient), Condition::Help);
        call.is_some_and(|call| call.call.owner().is_none())
    }

    /// A patient's program says that the patient calls for help, or needs none any more.
    pub fn take_help(self, patient: &PatientId, help: Help) {
        self.ward.with_alarms(|state, now| {
            state.monitor.receive_help(patient, help, now);
            // Also if nothing has changed: the client waits for this.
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
            self.ward.happened(JournalEvent::Unmonitored { patient: patient.clone(), sign, by: by.clone() });
            self.ward.with_monitor(|monitor, cx, now| monitor.unmonitor(cx, patient, sign, by, now))
        };
        // Respiration is derived from the oximeter's pulse wave, and is lost with it.
        let lost = Condition::SignLost(Sign::Respiration);
        if sign == Sign::SpO2 && self.ward.state().monitor.alarms().get(Some(patient), lost).is_some() {
            stop(Sign::Respiration);
        }
        let stopped = stop(sign);
        // It is in effect already, and a failed write is retried.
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
