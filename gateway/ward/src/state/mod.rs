//! The ward's in-memory state. Each field of [`State`] owns one part of it, as a synchronous struct with private fields
//! that uses neither the store nor the ward. This file has the changes that span several parts. All parts share one
//! lock, which orders revocation, rekeying and broadcast.

pub(crate) mod audit;
pub(crate) mod broadcasts;
pub(crate) mod clocks;
pub(crate) mod context;
pub(crate) mod devices;
pub(crate) mod directory;
pub(crate) mod health;
pub(crate) mod journal;
pub(crate) mod liveness;
pub(crate) mod messaging;
pub(crate) mod monitor;
pub(crate) mod phones;
pub(crate) mod refusals;
pub(crate) mod sessions;
pub(crate) mod trials;
pub(crate) mod uploads;

use std::time::Duration;

use alarms::{Change, Condition, Step};
use gateway_model::{
    actor::Actor,
    journal::JournalEvent,
    person::Person,
    view::{Coverage, LivenessView},
};
use gateway_store::{alarms::Episode, clients::EnrolledClient};
use protocol::{
    id::{ClientId, DeviceId, PatientId},
    message::DisconnectReason,
    time::{Now, UnixMillis},
    vitals::Sample,
};

use self::{
    audit::Audit,
    broadcasts::Broadcasts,
    clocks::Clocks,
    context::Context,
    devices::Devices,
    directory::Directory,
    health::Health,
    journal::JournalQueue,
    liveness::Liveness,
    messaging::Messaging,
    monitor::{Incoming, Monitor},
    phones::Phones,
    refusals::Refusals,
    sessions::{
        Absence, Sessions,
        roster::{Outbound, Roster},
    },
    trials::Trials,
    uploads::Uploads,
};
use crate::state::{monitor::StoredAlarms, sessions::Revoked};

/// How long an MQTT connection may have been failing undetected when the gateway stopped: twice the keep-alive period.
const MAX_UNDETECTED: Duration = Duration::from_secs(60);

/// A map for ids that are looked up with every sample. Its seed is fixed, so that simulations repeat. Only admitted patients
/// and authorised sources become keys.
pub(crate) type IdMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::FixedState>;

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) directory: Directory,
    pub(crate) sessions: Sessions,
    pub(crate) phones: Phones,
    pub(crate) clocks: Clocks,
    pub(crate) refusals: Refusals,
    pub(crate) devices: Devices,
    pub(crate) trials: Trials,
    pub(crate) uploads: Uploads,
    pub(crate) monitor: Monitor,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) messaging: Messaging,
    pub(crate) journal: JournalQueue,
    pub(crate) audit: Audit,
    pub(crate) health: Health,
    pub(crate) liveness: Liveness,
}

impl State {
    pub(crate) fn new(roster: Roster) -> Self {
        Self {
            directory: Directory::default(),
            sessions: Sessions::new(roster),
            phones: Phones::default(),
            clocks: Clocks::default(),
            refusals: Refusals::default(),
            devices: Devices::default(),
            trials: Trials::default(),
            uploads: Uploads::default(),
            monitor: Monitor::default(),
            broadcasts: Broadcasts::default(),
            messaging: Messaging::default(),
            journal: JournalQueue::default(),
            audit: Audit::default(),
            health: Health::default(),
            liveness: Liveness::default(),
        }
    }

    pub(crate) const fn context(&self) -> Context<'_> {
        let Self { directory, sessions, phones, clocks, devices, messaging, .. } = self;
        Context { directory, sessions, phones, clocks, devices, messaging }
    }

    /// Borrows the monitor mutably, together with a read-only view of the state that it depends on.
    pub(crate) const fn split(&mut self) -> (&mut Monitor, Context<'_>) {
        let Self { monitor, directory, sessions, phones, clocks, devices, messaging, .. } = self;
        (monitor, Context { directory, sessions, phones, clocks, devices, messaging })
    }

    /// Counts the downtime before this start as an interruption of the MQTT subscriptions. It continues that of an open
    /// alarm that has called staff, or whose age is unknown. `last_removal` is when an MQTT device was last taken out of use.
    pub(crate) fn resume_mqtt_interruption(
        &mut self,
        active_devices: &[(DeviceId, bool)],
        last_removal: Option<UnixMillis>,
        now: Now,
    ) {
        let open = self.monitor.alarms().get(None, Condition::MqttInterrupted);
        let open = open.filter(|alarm| alarm.is_called() || alarm.began.wall > now.wall);
        let Some(began) = open.map(|alarm| alarm.began.wall).or_else(|| self.liveness.last_downtime()) else {
            return;
        };
        // The kind of a removed device is not stored, so it counts as a spot device.
        let had_spot = last_removal.is_some_and(|removed| began.since(removed) <= MAX_UNDETECTED)
            || self.monitor.count_mqtt_devices(&self.devices, active_devices).has_spot;
        self.health.resume_interruption(now.wall.since(began), had_spot, now.mono);
        // The length is unknown if the clock went back.
        if open.is_some() || began > now.wall {
            self.health.report_possible_loss();
        }
    }

    pub(crate) fn check_mqtt_interruption(&mut self, active_devices: &[(DeviceId, bool)], now: Now) {
        if let Some(age) = self.monitor.overdue_mqtt_interruption(now) {
            self.health.report_subscription_outage(age);
        }
        let devices = self.monitor.count_mqtt_devices(&self.devices, active_devices);
        let interruption = self.health.check_subscriptions(devices, now.mono);
        self.monitor.check_mqtt_interruption(interruption, now);
    }

    /// Whether a device no longer monitors this patient. Its connection and its pending commits learn of that later, and
    /// may deliver another person's sample in the meantime.
    pub(crate) fn is_former_device(&self, patient: &PatientId, device: DeviceId) -> bool {
        self.devices.was_taken_from(patient, device)
            && self
                .sessions
                .get(&ClientId::Wearable(device))
                .is_none_or(|session| session.patient != *patient)
    }

    /// Displays and evaluates samples. `worn` is when the patient began wearing the device. `is_live` marks samples
    /// sent ahead of a backlog.
    pub(crate) fn receive(
        &mut self,
        device: DeviceId,
        patient: &PatientId,
        worn: UnixMillis,
        samples: &[Sample],
        is_live: bool,
        now: Now,
    ) {
        if self.is_former_device(patient, device) {
            return;
        }
        self.devices.entry(device, now.mono).upload(samples, is_live, now.mono);
        let (monitor, cx) = self.split();
        monitor.mark_fresh(patient);
        let input = |sample| Incoming { device, patient, sample };
        samples.iter().for_each(|sample| monitor.find_help_call(cx, input(sample), worn, now));
        let mut only = Some(patient);
        for sample in samples {
            let sender = self.devices.entry(device, now.mono);
            let taken = sample.taken.wall.or_else(|| sender.date(sample, now));
            if taken.is_some_and(|taken| taken >= worn || worn > now.wall) {
                sender.wearers.confirm(sample.seq);
                let (monitor, cx) = self.split();
                let dated = monitor.show(cx, input(sample), now);
                monitor.evaluate(cx, input(sample), dated, now);
            } else if let Some(wearer) = sender.wearers.of(sample.seq, taken, now.wall).cloned() {
                let (monitor, cx) = self.split();
                let late = Incoming { device, patient: &wearer, sample };
                monitor.evaluate_late(cx, late, wearer != *patient, now);
                only = None;
            } else if !is_live {
                sender.unassigned.insert(sample.seq);
            }
        }
        if self.monitor.alarms().has_news() {
            self.settle(only, now);
        }
    }

    /// Advances alarm escalation, then publishes the alarm changes and queues them for storage. `only` limits
    /// escalation to one patient, so that a new alarm does not wait for a pass over the whole ward.
    pub(crate) fn settle(&mut self, only: Option<&PatientId>, now: Now) {
        let (monitor, cx) = self.split();
        for Change { alarm, step } in monitor.take_changes(cx, only, now) {
            self.devices.record_ecg(&self.sessions, &alarm, step.as_ref(), now);
            if let (Condition::Help, Some(patient)) = (alarm.condition, &alarm.patient) {
                self.send_help_state(patient);
            }
            let ended = matches!(step, Some(Step::Ended {} | Step::Dismissed {})).then_some(now.wall);
            if let Some(step) = step {
                let (patient, condition, priority) = (alarm.patient.clone(), alarm.condition, alarm.priority);
                let event = JournalEvent::Alarm { alarm: alarm.number, patient, condition, priority, step };
                self.journal.push_event(now.wall, event.clone());
                // Publish under the lock, so that an "accepted" event cannot overtake the "called" event.
                self.journal.bus().publish(event);
            }
            self.journal.push_alarm(Episode { alarm, ended });
        }
        if self.journal.has_alarms() {
            self.journal.bus().wake_writer();
        }
    }

    pub(crate) fn restore(&mut self, stored: StoredAlarms, now: Now) {
        let (monitor, cx) = self.split();
        monitor.restore(cx, stored, now);
        for alarm in self.monitor.alarms().iter().filter(|alarm| alarm.is_ongoing()) {
            let Some(patient) = &alarm.patient else { continue };
            match alarm.condition {
                Condition::SignedOut => self.sessions.mark_absent(patient, Absence::SignedOut),
                Condition::ComputerLost => self.sessions.mark_absent(patient, Absence::LinkLost),
                _ => {}
            }
        }
    }

    pub(crate) fn update_person(&mut self, person: &Person, by: Option<&Actor>, now: Now) {
        if let Some(before) = self.directory.insert(person.clone()) {
            let (monitor, cx) = self.split();
            monitor.update_person(cx, &before, person, by, now);
            self.send_home_status(&person.patient, now);
        }
    }

    /// Discharges a patient and disconnects their clients in one step. Disconnecting first would raise a "no data"
    /// alarm.
    pub(crate) fn discharge(&mut self, patient: &PatientId, clients: &[ClientId], by: &Actor, now: Now) {
        let record = self.directory.remove(patient);
        let (monitor, cx) = self.split();
        monitor.discharge(cx, patient, record, by, now);
        for client in clients {
            self.expel(client);
            if let ClientId::Wearable(device) = client {
                self.unassign_source(patient, *device, None, now);
            }
        }
    }

    /// Revokes, disconnects and unassigns a client in one step. A disconnected device that was still assigned would
    /// raise a "no data" alarm.
    pub(crate) fn revoke(&mut self, revoked: &Revoked, now: Now) {
        self.sessions.revoke(revoked.clone());
        self.expel(&revoked.client);
        match &revoked.client {
            ClientId::Patient(patient) => self.directory.set_paired(patient, false),
            ClientId::Wearable(device) => {
                self.unassign_source(&revoked.patient, *device, revoked.by.as_ref(), now);
            }
        }
    }

    pub(crate) fn expel(&mut self, client: &ClientId) {
        self.sessions.roster_mut().expel(client, DisconnectReason::Revoked);
        self.monitor.remove_readings(client);
        if let ClientId::Patient(patient) = client {
            self.phones.remove(patient);
        }
    }

    /// Assigns a device to a patient, and removes it from any other.
    pub(crate) fn assign_source(
        &mut self,
        patient: &PatientId,
        device: DeviceId,
        name: Option<String>,
        now: Now,
    ) {
        if let Some(other) = self.devices.wearer(device).filter(|other| *other != patient).cloned() {
            self.unassign_source(&other, device, None, now);
        }
        self.monitor.record_new_device(patient, now.mono);
        self.devices.assign(patient, device, name);
    }

    pub(crate) fn unassign_source(
        &mut self,
        patient: &PatientId,
        device: DeviceId,
        by: Option<&Actor>,
        now: Now,
    ) {
        self.devices.unassign(patient, device);
        let (monitor, cx) = self.split();
        monitor.unassign_source(cx, patient, device, by, now);
    }

    /// Reloads the device assignments. A patient left without a device is treated as unmonitored, not as recovered.
    pub(crate) fn load_assignments(&mut self, clients: &[EnrolledClient], version: u64, now: Now) {
        let [added, removed] = self.devices.load(self.sessions.valid(clients), version, now.wall);
        // The store may list a new device before its first login is complete.
        added.iter().for_each(|(patient, _)| self.monitor.record_new_device(patient, now.mono));
        removed.iter().for_each(|(patient, device)| self.unassign_source(patient, *device, None, now));
    }

    /// Applies the rotas' shift changes, and releases the alarms accepted by staff who go off duty.
    pub(crate) fn change_shifts(&mut self, now: Now) {
        if !self.sessions.is_inactive() {
            for name in self.directory.change_shifts(now) {
                let (monitor, cx) = self.split();
                monitor.release(cx, &name, now);
            }
        }
    }

    pub(crate) fn coverage(&self, now: Now) -> Coverage {
        self.directory.coverage(self.health.has_phones(), now.wall)
    }

    pub(crate) fn liveness_view(&self, now: Now) -> LivenessView {
        if self.sessions.is_inactive() {
            return LivenessView::default();
        }
        let needs_screen =
            !self.directory.people().is_empty() && !self.health.reaches_clinician(&self.directory);
        self.liveness.view(needs_screen, now)
    }

    pub(crate) fn is_paired(&self, client: &ClientId) -> bool {
        match client {
            ClientId::Patient(patient) => self.directory.paired().contains(patient),
            ClientId::Wearable(device) => self.devices.wearer(*device).is_some(),
        }
    }

    pub(crate) fn send_names(&self, patient: &PatientId) {
        let names = Outbound::Names(self.directory.names(patient).into());
        self.sessions.roster().send_if_room(&ClientId::Patient(patient.clone()), names);
    }

    /// Sends a patient's phone which of its readings are stored, what is due, and the limits.
    pub(crate) fn send_home_status(&self, patient: &PatientId, now: Now) {
        if self.phones.get(patient).is_some() {
            let status =
                self.monitor.home_status(self.context(), patient, self.uploads.stored(patient), now.wall);
            self.sessions
                .roster()
                .send_if_room(&ClientId::Patient(patient.clone()), Outbound::Home(status.into()));
        }
    }

    /// Sends a patient the state of their call for help.
    pub(crate) fn send_help_state(&self, patient: &PatientId) {
        let state = Outbound::HelpState(self.monitor.help_state(self.context(), patient));
        self.sessions.roster().send(&ClientId::Patient(patient.clone()), state);
    }
}

#[cfg(test)]
mod tests;
