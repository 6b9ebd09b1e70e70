//! The connected clients and the group key that patients share. The roster only writes to bounded queues and performs
//! no I/O. It guarantees that a `GROUP_KEY` is queued before the first broadcast that needs it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use crypto::{Secret, purpose};
use protocol::{
    alert::Alert,
    error::Fault,
    group::{Epoch, GroupOwner, Rekey, WrappedKey},
    help::HelpState,
    id::{ClientId, GatewayId, KeyId, PatientId, SessionId},
    keys::NextKeys,
    message::{DisconnectReason, Instruction},
    patient_info::{Names, OwnVitals},
    time::{Monotonic, UnixMillis},
};
use rand_core::CryptoRng;
use tokio::sync::{SetOnce, mpsc};

use crate::keyring::TrustedKeys;

/// Capacity of a session's outbound queue. A healthy client reads a message in microseconds, so one with a full queue
/// is disconnected instead of delaying others.
pub(crate) const OUTBOUND_CAPACITY: usize = 64;

/// How long a patient who lost their connection stays in the broadcast group before the group key is replaced.
pub(crate) const GRACE: Duration = Duration::from_secs(30);

/// A message queued for sending to a client.
#[derive(Debug, Clone)]
pub enum Outbound {
    GroupKey(WrappedKey),
    /// A complete `ENC_MSG` frame, shared by all recipients.
    Broadcast(Bytes),
    /// A complete `PROBE` frame, shared by all recipients.
    Probe(Bytes),
    /// An alert sent over the patient's own session instead of under the group key.
    Direct(Arc<Alert>),
    /// An instruction for a wearable.
    Instruction(Instruction),
    /// The clinic's and patient's names, for display in the patient client.
    Names(Arc<Names>),
    /// The patient's own vital signs, for display in the patient client.
    OwnVitals(Arc<OwnVitals>),
    /// The status of the patient's call for help.
    HelpState(HelpState),
    /// Notifies a patient client that its conversation has changed.
    News,
    /// The gateway's newest keys.
    Keys(NextKeys),
    /// The status of the patient's home readings.
    Home(Arc<protocol::home::HomeStatus>),
}

/// Why the ward ends a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseReason {
    /// The gateway closes the session and sends the client this reason.
    Farewell(DisconnectReason),
    /// The client's queue is full, so the session closes without a farewell message.
    NotReading,
}

/// The ward's handle to an open session.
#[derive(Debug)]
pub(crate) struct SessionHandle {
    /// The client's patient when the session began.
    pub(crate) patient: PatientId,
    pub(crate) session: SessionId,
    pub(crate) since: UnixMillis,
    /// The client's pairing time and the connection's accept time. Of two competing sessions, the later one wins.
    pub(crate) order: (UnixMillis, Monotonic),
    pub(crate) source: String,
    pub(crate) post_quantum: bool,
    /// Whether the client supports reachability probes.
    pub(crate) takes_probes: bool,
    /// The client's probe results in this session.
    pub(crate) asked: Option<ProbeState>,
    /// The gateway keys that the client has pinned, or `None` for a source without a login.
    pub(crate) trusts: Option<TrustedKeys>,
    /// Whether the client has been sent the rotated gateway keys in this session.
    pub(crate) has_next_keys: bool,
    /// The outbound queue. Messages are boxed because even an empty channel retains up to 64 slots.
    pub(crate) queue: mpsc::Sender<Box<Outbound>>,
    pub(crate) end: Arc<SetOnce<CloseReason>>,
}

impl SessionHandle {
    fn send(&self, outbound: Outbound) -> bool {
        let queued = self.queue.try_send(Box::new(outbound)).is_ok();
        if !queued {
            self.end.set(CloseReason::NotReading).ok();
        }
        queued
    }

    fn send_if_room(&self, outbound: Outbound) -> bool {
        self.queue.capacity() > OUTBOUND_CAPACITY / 2 && self.send(outbound)
    }
}

/// The result of queuing a broadcast.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) epoch: Epoch,
    /// The patients for whom the broadcast was queued.
    pub(crate) members: BTreeSet<PatientId>,
}

/// An alert encrypted once per alert key that the recipients trust. There are several keys only for a while after a
/// rotation.
struct Frames {
    epoch: Epoch,
    as_signed: Bytes,
    others: BTreeMap<KeyId, Bytes>,
}

impl Frames {
    fn of(&self, handle: &SessionHandle) -> Bytes {
        let other = handle.trusts.as_ref().and_then(|trusts| self.others.get(&trusts.signer));
        other.unwrap_or(&self.as_signed).clone()
    }
}

/// All open sessions by client, and the patients' broadcast group.
#[derive(Debug)]
pub(crate) struct Roster {
    sessions: BTreeMap<ClientId, SessionHandle>,
    group: GroupOwner,
    /// Members whose link was lost, and when.
    lost: BTreeMap<PatientId, (SessionId, Monotonic)>,
}

impl Roster {
    pub(crate) fn new(
        gateway: GatewayId,
        generation: u64,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Self {
        let group = GroupOwner::new(gateway, generation, now, rng);
        Self { sessions: BTreeMap::new(), group, lost: BTreeMap::new() }
    }

    /// Adds a session, ending any earlier one of the same client. The newest pairing wins, then the newest connection.
    /// Completion order is ignored because, on a slow disk, an abandoned login may finish last.
    ///
    /// # Errors
    /// [`Fault::DeniedOvertaken`].
    pub(crate) fn enter(
        &mut self,
        client: ClientId,
        handle: SessionHandle,
        wrap: Secret<purpose::WrapKey>,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(), Fault> {
        let session = handle.session;
        self.insert_session(client.clone(), handle)?;
        if let ClientId::Patient(patient) = client {
            self.lost.remove(&patient);
            let rekeys = self.group.join(&patient, session, wrap, now, rng);
            self.deliver(rekeys);
        }
        Ok(())
    }

    /// Adds a session without joining the broadcast group, ending any earlier session of the same client.
    pub(crate) fn insert_session(&mut self, client: ClientId, handle: SessionHandle) -> Result<(), Fault> {
        if self.sessions.get(&client).is_some_and(|present| present.order > handle.order) {
            return Err(Fault::DeniedOvertaken);
        }
        if let Some(earlier) = self.sessions.insert(client, handle) {
            earlier.end.set(CloseReason::Farewell(DisconnectReason::Displaced)).ok();
        }
        Ok(())
    }

    /// Removes a session. A deliberate disconnection leaves the broadcast group immediately; a lost connection gets a
    /// grace period. Returns `false` if the session was already displaced.
    pub(crate) fn leave(
        &mut self,
        client: &ClientId,
        session: SessionId,
        deliberate: bool,
        now: Monotonic,
    ) -> bool {
        let current = self.sessions.get(client).is_some_and(|handle| handle.session == session);
        if current {
            self.sessions.remove(client);
            if let ClientId::Patient(patient) = client {
                if deliberate {
                    self.group.remove(patient, session);
                } else {
                    self.lost.insert(patient.clone(), (session, now));
                }
            }
        }
        current
    }

    /// Ends a client's session and group membership. The group key changes before the next broadcast or join.
    pub(crate) fn expel(&mut self, client: &ClientId, farewell: DisconnectReason) {
        if let Some(handle) = self.sessions.remove(client) {
            handle.end.set(CloseReason::Farewell(farewell)).ok();
            if let ClientId::Patient(patient) = client {
                self.group.remove(patient, handle.session);
            }
        }
        if let ClientId::Patient(patient) = client
            && let Some((session, _)) = self.lost.remove(patient)
        {
            self.group.remove(patient, session);
        }
    }

    /// Rotates the group key if that is due. When one lost connection's grace period ends, all disconnected members are
    /// removed together: none would receive the new key, and separate removals would each force another rotation.
    pub(crate) fn tick(&mut self, now: Monotonic, rng: &mut (impl CryptoRng + ?Sized)) {
        if self.lost.values().any(|(_, since)| now.since(*since) >= GRACE) {
            for (patient, (session, _)) in std::mem::take(&mut self.lost) {
                self.group.remove(&patient, session);
            }
        }
        if self.group.is_due(now) {
            self.rekey(now, rng);
        }
    }

    /// Gives all members a fresh group key.
    pub(crate) fn rekey(&mut self, now: Monotonic, rng: &mut (impl CryptoRng + ?Sized)) {
        let rekeys = self.group.rekey(now, rng);
        self.deliver(rekeys);
    }

    /// Queues rotated gateway keys for up to `most` sessions that need them and have not been sent them.
    pub(crate) fn send_next_keys(
        &mut self,
        most: usize,
        next: impl Fn(&ClientId, &TrustedKeys) -> Option<NextKeys>,
    ) {
        let waiting = self.sessions.iter_mut().filter(|(_, handle)| !handle.has_next_keys);
        let due =
            waiting.filter_map(|(client, handle)| Some((next(client, handle.trusts.as_ref()?)?, handle)));
        for (keys, handle) in due.take(most) {
            handle.has_next_keys = handle.queue.try_send(Box::new(Outbound::Keys(keys))).is_ok();
        }
    }

    /// Encrypts an alert for the group, and queues any new group keys needed to decrypt it.
    fn seal(
        &mut self,
        alert: &Alert,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Frames, Fault> {
        let sealed = self.group.seal(alert, now, rng)?;
        self.deliver(sealed.rekeys);
        let trusted = self.patients().filter_map(|(_, handle)| handle.trusts.as_ref());
        let behind = trusted.filter(|trusts| trusts.signer != alert.signer());
        let behind: BTreeMap<_, _> =
            behind.map(|trusts| (trusts.signer, Arc::clone(&trusts.identity))).collect();
        let mut others = BTreeMap::new();
        for (signer, identity) in behind {
            let sealed = self.group.seal(&alert.signed_by(&identity.alerts), now, rng)?;
            self.deliver(sealed.rekeys);
            others.insert(signer, sealed.frame.into());
        }
        Ok(Frames { epoch: sealed.epoch, as_signed: sealed.frame.into(), others })
    }

    /// Encrypts an alert once and queues the same bytes for every group member.
    ///
    /// # Errors
    /// See [`GroupOwner::seal`].
    pub(crate) fn broadcast(
        &mut self,
        alert: &Alert,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Sent, Fault> {
        let frames = self.seal(alert, now, rng)?;
        let send = |handle: &SessionHandle| handle.send(Outbound::Broadcast(frames.of(handle)));
        let reached = self
            .group
            .members()
            .filter(|(patient, session)| self.current(patient, *session).is_some_and(send));
        Ok(Sent { epoch: frames.epoch, members: reached.map(|(patient, _)| patient.clone()).collect() })
    }

    /// Encrypts a probe once and queues it for the given members, skipping those whose queues are half full.
    ///
    /// # Errors
    /// See [`GroupOwner::seal`].
    pub(crate) fn probe(
        &mut self,
        probe: &Alert,
        members: &BTreeSet<PatientId>,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(), Fault> {
        let frames = self.seal(probe, now, rng)?;
        for handle in members.iter().filter_map(|patient| self.patient(patient)) {
            handle.send_if_room(Outbound::Probe(frames.of(handle)));
        }
        Ok(())
    }

    /// Queues an alert on one patient's own session. Returns `false` if the patient is offline or the queue is full.
    pub(crate) fn direct(&self, patient: &PatientId, alert: &Arc<Alert>) -> bool {
        self.patient(patient).is_some_and(|handle| handle.send(Outbound::Direct(Arc::clone(alert))))
    }

    /// Queues an alert on one patient's own session, reserving half of the queue for new alerts. Returns whether it was
    /// queued.
    pub(crate) fn direct_if_room(&self, patient: &PatientId, alert: &Arc<Alert>) -> bool {
        self.patient(patient).is_some_and(|handle| handle.send_if_room(Outbound::Direct(Arc::clone(alert))))
    }

    /// Queues a non-essential message, unless the session's queue is already half full.
    pub(crate) fn send_if_room(&self, client: &ClientId, outbound: Outbound) {
        self.sessions.get(client).map(|handle| handle.send_if_room(outbound));
    }

    /// Queues a message for a client. Returns `false` if the client is offline or its queue is full.
    pub(crate) fn send(&self, client: &ClientId, outbound: Outbound) -> bool {
        self.sessions.get(client).is_some_and(|handle| handle.send(outbound))
    }

    fn deliver(&self, rekeys: Vec<Rekey>) {
        for Rekey { patient, session, key } in rekeys {
            // A disconnected member receives the group key on reconnecting.
            if let Some(handle) = self.current(&patient, session) {
                handle.send(Outbound::GroupKey(key));
            }
        }
    }

    fn current(&self, patient: &PatientId, session: SessionId) -> Option<&SessionHandle> {
        self.patient(patient).filter(|handle| handle.session == session)
    }

    pub(crate) const fn epoch(&self) -> Epoch {
        self.group.epoch()
    }

    pub(crate) fn session(&self, client: &ClientId) -> Option<&SessionHandle> {
        self.sessions.get(client)
    }

    /// Returns a patient client's probe results in its current session.
    pub(crate) fn probe_state(&mut self, patient: &PatientId) -> Option<&mut Option<ProbeState>> {
        self.sessions.get_mut(&ClientId::Patient(patient.clone())).map(|handle| &mut handle.asked)
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = (&ClientId, &SessionHandle)> {
        self.sessions.iter()
    }

    pub(crate) fn patient(&self, patient: &PatientId) -> Option<&SessionHandle> {
        self.sessions.get(&ClientId::Patient(patient.clone()))
    }

    pub(crate) fn patients(&self) -> impl Iterator<Item = (&PatientId, &SessionHandle)> {
        self.sessions.iter().filter_map(|(client, handle)| match client {
            ClientId::Patient(patient) => Some((patient, handle)),
            ClientId::Wearable(_) => None,
        })
    }

    /// Ends the sessions of all clients that match `which` and returns their number.
    pub(crate) fn end_all(&mut self, farewell: DisconnectReason, which: impl Fn(&ClientId) -> bool) -> usize {
        let ended: Vec<ClientId> = self.sessions.keys().filter(|client| which(client)).cloned().collect();
        for client in &ended {
            self.expel(client, farewell);
        }
        ended.len()
    }
}

/// A patient client's reachability probe results in its current session.
#[derive(Debug)]
pub(crate) struct ProbeState {
    /// When the client was first probed. `last` is the time of the latest probe.
    pub(crate) first: Monotonic,
    pub(crate) last: Monotonic,
    /// When the last acknowledged probe was sent. `cannot_keep` is the same for the last probe answered with a storage
    /// failure.
    pub(crate) proved: Option<Monotonic>,
    pub(crate) cannot_keep: Option<Monotonic>,
}

#[cfg(test)]
mod tests;
