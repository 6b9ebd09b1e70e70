//! Bedside monitors that send HL7. A monitor appears with its first message, and staff assign it to a patient. The ward
//! then treats it as a wearable without a login.
//!
//! `registry` tells monitors apart, `intake` processes their messages, `writer` stores the results in order, and
//! `identity` handles values that come with another patient's id.

mod identity;
mod intake;
mod registry;
mod writer;

use std::{net::SocketAddr, sync::MutexGuard, time::Duration};

use gateway_model::{
    actor::Actor,
    bed::natural_sort_key,
    errors::ErrorCode,
    journal::{Hl7Step, JournalEvent},
    view::{Hl7MonitorView, Hl7Status},
};
use gateway_store::{StoreError, WriteTx};
use host::{exit::ExitError, lock};
use protocol::{
    cadence::Cadence,
    id::{ClientId, DeviceId, PatientId},
    time::Monotonic,
};

pub use self::intake::Received;
use self::registry::Monitor;
pub(crate) use self::registry::Registry;
use crate::{
    SessionEnd, TICK,
    services::Hl7Service,
    state::devices::capabilities::{Capabilities, HL7_MONITOR},
};

/// How long a refusal is reported, and how long a silent unassigned monitor stays listed.
const REMEMBERED: Duration = Duration::from_secs(600);
/// How often expired fingerprints of messages are deleted.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);

/// A system that may send HL7: a monitor, or a server that sends for many.
#[derive(Debug, Clone)]
pub struct Peer {
    pub name: String,
    /// How often its monitors send.
    pub cadence: Cadence,
    /// Whether it proves its identity with a certificate.
    pub is_authenticated: bool,
    /// Whether its times are right, so that a lag is a delay in delivery.
    pub trusts_clock: bool,
    /// Whether its devices take spot checks without marking them as such.
    pub takes_spot_checks: bool,
}

impl<'a> Hl7Service<'a> {
    /// The monitors. Take this lock before the ward's.
    fn registry(self) -> MutexGuard<'a, Registry> {
        lock(&self.ward.hl7)
    }

    /// Records the address on which the gateway listens for monitors.
    pub fn open(self, listen: SocketAddr) {
        self.registry().listen = Some(listen);
    }

    /// Whether monitors are waiting for their sessions, which open one at a time.
    pub fn is_opening_sessions(self) -> bool {
        self.ward.hl7_sessions.try_lock().is_err()
    }

    /// Reports a connection or message that was refused before a monitor was known.
    pub fn refuse(self, source: SocketAddr, reason: &str) {
        self.registry().refused = Some((self.ward.now().mono, format!("{}: {reason}", source.ip())));
    }

    /// Loads the monitors that have been assigned, before the ward loads its alarms.
    pub(crate) async fn load(self) -> Result<(), StoreError> {
        let read = self.ward.store.read(|view| {
            let restore = |(id, stored)| {
                let mut monitor = Monitor::new(stored);
                monitor.is_stored = true;
                monitor.identity.accepted = view.hl7_patient_ids(id)?;
                monitor.identity.held = view.hl7_held_summaries(id)?.into_iter().collect();
                Ok((id, monitor))
            };
            let monitors =
                view.hl7_monitors()?.into_iter().map(restore).collect::<Result<_, StoreError>>()?;
            Ok((monitors, view.hl7_marks()?))
        });
        let (monitors, marks) = read.await?;
        let mut registry = self.registry();
        registry.monitors = monitors;
        for (id, mark) in marks {
            registry.monitors.entry(id).and_modify(|monitor| monitor.remember(mark));
        }
        for (id, monitor) in &registry.monitors {
            self.register(*id, monitor);
        }
        Ok(())
    }

    /// Tells the ward what a monitor is, and whether its patient is in doubt.
    fn register(self, id: DeviceId, monitor: &Monitor) {
        let has_insecure_link = monitor.peer.as_ref().is_none_or(|peer| !peer.is_authenticated);
        self.ward.inputs().register([id], Capabilities { has_insecure_link, ..HL7_MONITOR });
        let doubt = (!monitor.identity.held.is_empty()).then(|| monitor.stored.name.to_string());
        self.ward.inputs().doubt_identity(id, doubt);
    }

    fn find(self, name: &str) -> Result<DeviceId, ExitError> {
        let is_named = |monitor: &Monitor| monitor.stored.name.as_str().eq_ignore_ascii_case(name.trim());
        let found = self.registry().monitors.iter().find(|(_, monitor)| is_named(monitor)).map(|(id, _)| *id);
        found.ok_or_else(|| {
            ErrorCode::Unknown.error("there is no HL7 monitor of that name. See: gateway hl7 list")
        })
    }

    /// Assigns an unassigned monitor to a patient.
    ///
    /// # Errors
    /// If the monitor is unknown or another patient's, the patient is not admitted, or the write fails.
    pub async fn assign(self, name: &str, patient: &PatientId, by: &Actor) -> Result<(), ExitError> {
        // No session may open between the assignment and the reset of the earlier one's state.
        let (id, _alone) = (self.find(name)?, self.ward.hl7_sessions.lock().await);
        let is_new = !self.ward.state().devices.wears(patient, id);
        let stored = {
            let mut registry = self.registry();
            let Some(monitor) = registry.monitors.get_mut(&id).filter(|_| is_new) else { return Ok(()) };
            self.register(id, monitor);
            monitor.is_stored = true;
            monitor.updated().clone()
        };
        let (name, by) = (stored.name.clone(), by.clone());
        let event = JournalEvent::Hl7 {
            step: Hl7Step::Assigned {},
            name: name.clone(),
            patient: patient.clone(),
            by,
        };
        let save = move |ledger: &WriteTx<'_>| {
            ledger.reset_hl7_monitor(id)?;
            ledger.save_hl7_monitor(id, &stored)
        };
        self.ward.inputs().assign(id, &name, patient, event, save).await?;
        if let Some(monitor) = self.registry().monitors.get_mut(&id) {
            monitor.identity = identity::Identity::default();
            // `last_cuff` stays, so that the previous patient's pressure is not stored again.
            monitor.marks.clear();
            self.register(id, monitor);
        }
        Ok(())
    }

    /// Lists the monitors that have a patient or have sent recently.
    pub fn monitors(self) -> Vec<Hl7MonitorView> {
        let (registry, now) = (self.registry(), self.ward.now().mono);
        let wearers = self.ward.state().devices.wearers();
        let listed =
            registry.monitors.iter().filter(|(id, one)| wearers.contains_key(id) || one.is_recent(now));
        let mut views: Vec<_> = listed.map(|(id, monitor)| monitor.view(wearers.get(id), now)).collect();
        views.sort_by_cached_key(|one| natural_sort_key(&one.name));
        views
    }

    /// The port's status, or `None` if it is off and no patient has such a monitor.
    pub(crate) fn status(self, now: Monotonic) -> Option<Hl7Status> {
        let registry = self.registry();
        if registry.listen.is_none() && registry.monitors.is_empty() {
            return None;
        }
        let wearers = self.ward.state().devices.wearers();
        let names = |is_so: &dyn Fn(bool, &Monitor) -> bool| {
            let all =
                registry.monitors.iter().filter(|(id, monitor)| is_so(wearers.contains_key(id), monitor));
            all.map(|(_, monitor)| monitor.stored.name.to_string()).collect::<Vec<_>>()
        };
        let mut status = Hl7Status::default();
        status.listen = registry.listen.map(|listen| listen.to_string());
        status.unassigned = names(&|is_assigned, monitor| !is_assigned && monitor.is_measuring(now));
        status.unreadable = names(&|is_assigned, monitor| is_assigned && monitor.has_unreadable_sign(now));
        status.lagging = names(&|is_assigned, monitor| is_assigned && monitor.may_be_delayed(now));
        let refused = registry.refused.as_ref().filter(|(at, _)| now.since(*at) < REMEMBERED);
        status.refused = refused.map(|(_, why)| why.clone());
        (status.listen.is_some() || !names(&|is_assigned, _| is_assigned).is_empty()).then_some(status)
    }

    /// Closes finished sessions, and forgets silent unassigned monitors and old fingerprints. Never returns.
    pub async fn run_upkeep(self) {
        let sessions = async {
            loop {
                self.end_sessions();
                tokio::time::sleep(TICK).await;
            }
        };
        let marks = async {
            loop {
                // The wait comes first, so that senders can resend what a restart left unacknowledged.
                tokio::time::sleep(PRUNE_INTERVAL).await;
                self.prune().await.ok();
            }
        };
        tokio::join!(sessions, marks);
    }

    /// Deletes expired fingerprints, and the values that were still held when their monitor's assignment ended.
    pub(crate) async fn prune(self) -> Result<(), StoreError> {
        let holds_values = |(id, one): (&DeviceId, &Monitor)| (!one.identity.held.is_empty()).then_some(*id);
        let holding: Vec<_> = self.registry().monitors.iter().filter_map(holds_values).collect();
        let now = self.ward.now().wall;
        let pruned = self.ward.store.write(move |ledger| {
            for id in holding {
                if ledger.client(&ClientId::Wearable(id))?.is_none() {
                    ledger.reset_hl7_monitor(id)?;
                }
            }
            ledger.prune_hl7_marks(now)
        });
        pruned.await
    }

    fn end_sessions(self) {
        let now = self.ward.now().mono;
        self.registry().monitors.retain(|_, monitor| {
            let is_recent = monitor.is_recent(now);
            let over = monitor.feed.take_if(|feed| {
                // A monitor cannot receive the ward's requests.
                while feed.next_request().is_some() {}
                feed.ended().is_some() || !is_recent
            });
            if let Some(feed) = over {
                let end = feed
                    .ended()
                    .unwrap_or_else(|| SessionEnd::Lost("the monitor has stopped sending".into()));
                feed.close(end);
            }
            monitor.is_stored || is_recent
        });
    }
}
