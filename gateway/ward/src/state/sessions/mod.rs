//! Which clients are connected, which may connect, and why the others left.

mod ending;
mod revocations;
pub(crate) mod roster;

use std::collections::{BTreeMap, BTreeSet};

use crypto::{Secret, purpose};
use gateway_model::actor::Actor;
use gateway_store::incarnations::Incarnations;
use host::entropy::system_rng;
use protocol::{
    error::Fault,
    id::{ClientId, DeviceId, KeyId, PatientId, SessionId},
    message::{DisconnectReason, Instruction},
    time::{Monotonic, UnixMillis},
};
use tokio::sync::oneshot;

pub use self::ending::{LeavingSession, SessionEnd};
pub(crate) use self::revocations::Revoked;
use self::roster::{Outbound, Roster, SessionHandle};

/// A client's connection statistics and pending requests since start-up.
#[derive(Debug, Default)]
pub(crate) struct Link {
    /// Whether the client's last session announced support for provisioning commands (PROVISION).
    pub(crate) takes_orders: bool,
    /// Whether the client's last session announced support for conversations (CONSULT).
    pub(crate) converses: bool,
    pub(crate) bytes: u64,
    pub(crate) errors: u64,
    pub(crate) renewal: Option<Renewal>,
    /// Delivers the device's count of unsent samples to a waiting request.
    pub(crate) unsent: Option<oneshot::Sender<u64>>,
    /// Delivers the device's confirmation of a factory reset to a waiting request.
    pub(crate) erasing: Option<oneshot::Sender<()>>,
}

impl Link {
    /// Takes the actor who requested the pending renewal.
    pub(crate) fn take_requester(&mut self) -> Option<Actor> {
        self.renewal.as_mut()?.by.take()
    }

    /// Whether a signing request is expected. Each renewal accepts only one.
    pub(crate) fn accept_signing_request(&mut self) -> bool {
        self.renewal.as_mut().is_some_and(|renewal| std::mem::take(&mut renewal.awaits_request))
    }
}

/// A certificate renewal that has been requested from a device.
#[derive(Debug)]
pub(crate) struct Renewal {
    pub(crate) at: Monotonic,
    pub(crate) by: Option<Actor>,
    pub(crate) awaits_request: bool,
}

/// Why a patient's computer is not connected. Later variants take precedence over earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Absence {
    LinkLost,
    EndedByClinic,
    SignedOut,
}

#[derive(Debug)]
pub(crate) struct Sessions {
    roster: Roster,
    links: super::IdMap<ClientId, Link>,
    absences: BTreeMap<PatientId, Absence>,
    /// Connections that hold a session, with their patients. Some may have left the roster already.
    connections: BTreeMap<(ClientId, SessionId), PatientId>,
    /// Revocations that are not stored yet.
    revoked: Vec<Revoked>,
    /// Clients whose stored tokens are rejected because their invalidation could not be saved.
    void_tokens: BTreeSet<ClientId>,
    /// Revoked certificate serial numbers for the TLS handshake. This cache may lag behind the store, which each login
    /// also checks.
    revoked_certificates: BTreeSet<[u8; 16]>,
    /// Installed certificates that have expired or soon will.
    certificates_ending: usize,
    lives: Incarnations,
    is_stopping: bool,
    /// This gateway only displays a backup.
    is_viewer: bool,
}

impl Sessions {
    pub(crate) fn new(roster: Roster) -> Self {
        Self {
            roster,
            links: super::IdMap::default(),
            absences: BTreeMap::new(),
            connections: BTreeMap::new(),
            revoked: Vec::new(),
            void_tokens: BTreeSet::new(),
            revoked_certificates: BTreeSet::new(),
            certificates_ending: 0,
            lives: Incarnations::FIRST,
            is_stopping: false,
            is_viewer: false,
        }
    }

    /// Opens a session. A patient joins the broadcast group with `wrap`.
    pub(crate) fn open(
        &mut self,
        client: &ClientId,
        key: KeyId,
        handle: SessionHandle,
        wrap: Option<Secret<purpose::WrapKey>>,
        now: Monotonic,
    ) -> Result<(), Fault> {
        let (session, patient) = (handle.session, handle.patient.clone());
        match wrap {
            Some(wrap) => self.roster.enter(client.clone(), handle, wrap, now, &mut system_rng())?,
            None => self.roster.insert_session(client.clone(), handle)?,
        }
        // A new pairing replaces a revoked one.
        self.revoked.retain(|revoked| revoked.client != *client || revoked.key == key);
        if let ClientId::Patient(patient) = client {
            self.absences.remove(patient);
        }
        self.connections.insert((client.clone(), session), patient);
        Ok(())
    }

    /// Records the end of a session. Returns whether it was the client's current one.
    pub(crate) fn close(&mut self, session: &LeavingSession, reason: &SessionEnd, now: Monotonic) -> bool {
        let was_current =
            self.roster.leave(&session.client, session.session, !matches!(reason, SessionEnd::Lost(_)), now);
        let is_computer = was_current && matches!(session.client, ClientId::Patient(_));
        let absence = match reason {
            SessionEnd::ByClient(DisconnectReason::EndedByPatient) if is_computer => Absence::SignedOut,
            SessionEnd::Lost(_) if is_computer => Absence::LinkLost,
            SessionEnd::ByWard(DisconnectReason::EndedByDoctor) => Absence::EndedByClinic,
            _ => return was_current,
        };
        self.mark_absent(&session.patient, absence);
        was_current
    }

    /// Records that a connection has closed. Returns whether its session was still open.
    pub(crate) fn release(&mut self, client: &ClientId, session: SessionId, now: Monotonic) -> bool {
        self.connections.remove(&(client.clone(), session));
        self.roster.leave(client, session, false, now)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    /// Whether one of the patient's sessions has ended, but may still be storing what it received.
    pub(crate) fn is_draining(&self, patient: &PatientId) -> bool {
        self.connections.iter().any(|((client, session), owner)| {
            owner == patient && self.get(client).is_none_or(|current| current.session != *session)
        })
    }

    pub(crate) fn get(&self, client: &ClientId) -> Option<&SessionHandle> {
        self.roster.session(client)
    }

    pub(crate) fn is_connected(&self, device: DeviceId) -> bool {
        self.get(&ClientId::Wearable(device)).is_some()
    }

    /// Queues an instruction for a wearable and returns whether that succeeded.
    pub(crate) fn instruct(&self, device: DeviceId, instruction: Instruction) -> bool {
        self.roster.send(&ClientId::Wearable(device), Outbound::Instruction(instruction))
    }

    pub(crate) const fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Mutable access to the roster, for operations on the broadcast group.
    pub(crate) const fn roster_mut(&mut self) -> &mut Roster {
        &mut self.roster
    }

    pub(crate) fn link(&self, client: &ClientId) -> Option<&Link> {
        self.links.get(client)
    }

    /// Returns a client's link, creating it if needed. Call this only for authenticated clients.
    pub(crate) fn link_mut(&mut self, client: &ClientId) -> &mut Link {
        self.links.entry(client.clone()).or_default()
    }

    /// Adds to the statistics of a client that has logged in before.
    pub(crate) fn count(&mut self, client: &ClientId, bytes: usize, errors: u64) {
        if let Some(link) = self.links.get_mut(client) {
            link.bytes += bytes as u64;
            link.errors += errors;
        }
    }

    pub(crate) fn restart_renewals(&mut self) {
        self.links.values_mut().for_each(|link| link.renewal = None);
    }

    pub(crate) fn absence(&self, patient: &PatientId) -> Option<Absence> {
        self.absences.get(patient).copied()
    }

    pub(crate) fn mark_absent(&mut self, patient: &PatientId, absence: Absence) {
        let known = self.absences.entry(patient.clone()).or_insert(absence);
        *known = absence.max(*known);
    }

    pub(crate) fn forget(&mut self, patient: &PatientId) {
        self.links.remove(&ClientId::Patient(patient.clone()));
        self.absences.remove(patient);
    }

    pub(crate) const fn incarnations(&self) -> Incarnations {
        self.lives
    }

    pub(crate) const fn set_incarnations(&mut self, lives: Incarnations) {
        self.lives = lives;
    }

    /// Ends all sessions if another gateway's incarnation is the newest so far. Returns whether it is.
    pub(crate) fn yield_to(&mut self, began: UnixMillis) -> bool {
        let is_newest = began > self.lives.own.max(self.lives.latest);
        if is_newest {
            self.lives.latest = began;
            self.roster.end_all(DisconnectReason::Shutdown, |_| true);
        }
        is_newest
    }

    pub(crate) const fn stop(&mut self) {
        self.is_stopping = true;
    }

    pub(crate) const fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    pub(crate) const fn become_viewer(&mut self) {
        self.is_viewer = true;
    }

    /// Whether this gateway is superseded or only views a backup. Devices cannot connect then, so missing data raises
    /// no alarm.
    pub(crate) fn is_inactive(&self) -> bool {
        self.is_viewer || self.lives.replaced_since().is_some()
    }
}
