//! Who is in session, and the group key that they share. A value: it owns membership and its order, pushes into
//! bounded queues, and knows no socket and no store. The order in a queue is the promise: a GROUP_KEY is queued before
//! the first broadcast that needs it, under one lock.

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
    message::{Farewell, Instruction},
    own::{Names, OwnVitals},
    time::{Monotonic, UnixMillis},
};
use rand_core::CryptoRng;
use tokio::sync::{SetOnce, mpsc};

use crate::keyring::Trusted;

/// Messages that may wait for one session. A patient's client reads one in microseconds; one that does not read for
/// this long is gone, and must not make others wait.
pub(crate) const QUEUE: usize = 64;

/// For this long, a lost link causes no new group key: its holder is still an authorised member.
pub(crate) const GRACE: Duration = Duration::from_secs(30);

/// Something for a session to send.
#[derive(Debug, Clone)]
pub enum Outbound {
    GroupKey(WrappedKey),
    /// A whole ENC_MSG frame, the same bytes for all.
    Broadcast(Bytes),
    /// The same of PROBE.
    Probe(Bytes),
    /// In the patient's own session.
    Direct(Arc<Alert>),
    /// To a wearable.
    Instruction(Instruction),
    /// To a patient's screen.
    Names(Arc<Names>),
    /// To a patient's screen.
    OwnVitals(Arc<OwnVitals>),
    /// To a patient who calls for help.
    HelpState(HelpState),
    /// To a patient in whose conversation something has changed.
    News,
    /// The gateway's newest keys.
    Keys(NextKeys),
}

/// Why the ward ends a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The peer is told.
    Farewell(Farewell),
    /// The peer would not hear it.
    NotReading,
}

/// What the ward holds of a session.
#[derive(Debug)]
pub(crate) struct SessionHandle {
    pub(crate) session: SessionId,
    pub(crate) since: UnixMillis,
    /// When its client was paired, and when its connection was accepted.
    pub(crate) order: (UnixMillis, Monotonic),
    pub(crate) source: String,
    pub(crate) post_quantum: bool,
    /// Whether its program can say that it would get an emergency.
    pub(crate) takes_probes: bool,
    /// What it has said of that.
    pub(crate) asked: Option<Asked>,
    /// By which keys it knows the gateway; `None`: it has no login.
    pub(crate) trusts: Option<Trusted>,
    /// Whether it was handed newer ones.
    pub(crate) has_next_keys: bool,
    /// Of boxes: an empty queue keeps room for up to 64 of what it carries.
    pub(crate) queue: mpsc::Sender<Box<Outbound>>,
    pub(crate) end: Arc<SetOnce<End>>,
}

impl SessionHandle {
    fn send(&self, outbound: Outbound) -> bool {
        let queued = self.queue.try_send(Box::new(outbound)).is_ok();
        if !queued {
            self.end.set(End::NotReading).ok();
        }
        queued
    }

    fn send_if_room(&self, outbound: Outbound) -> bool {
        self.queue.capacity() > QUEUE / 2 && self.send(outbound)
    }
}

/// A broadcast that is queued.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) epoch: Epoch,
    /// Members whose queues took it.
    pub(crate) members: BTreeSet<PatientId>,
}

/// An alert, sealed once for each alert key that members trust. That is one, except for a while after a rotation.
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

/// Sessions by client, and the group of the patients among them.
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

    /// Takes a session in. An earlier one of the same client is ended. The newest pairing wins, then the newest connection, not
    /// the login that is ready last: behind a slow disk, that is one which the client gave up.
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
        self.seat(client.clone(), handle)?;
        if let ClientId::Patient(patient) = client {
            self.lost.remove(&patient);
            let rekeys = self.group.join(&patient, session, wrap, now, rng);
            self.deliver(rekeys);
        }
        Ok(())
    }

    /// The same for a client that is no member of the group.
    pub(crate) fn seat(&mut self, client: ClientId, handle: SessionHandle) -> Result<(), Fault> {
        if self.sessions.get(&client).is_some_and(|present| present.order > handle.order) {
            return Err(Fault::DeniedOvertaken);
        }
        if let Some(earlier) = self.sessions.insert(client, handle) {
            earlier.end.set(End::Farewell(Farewell::Displaced)).ok();
        }
        Ok(())
    }

    /// Lets a session go. A deliberate end takes effect on the group at once; a lost link has its grace. False if
    /// the session was displaced before.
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

    /// Ends a client's session and its membership: the group key changes before anything else is sealed or anybody
    /// joins.
    pub(crate) fn expel(&mut self, client: &ClientId, farewell: Farewell) {
        if let Some(handle) = self.sessions.remove(client) {
            handle.end.set(End::Farewell(farewell)).ok();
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

    /// Gives the members a fresh key if one is due. When the grace of one lost link is over, all lost ones are expelled: none of them
    /// gets that key, and one by one each would cost the whole ward another.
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

    /// Queues new keys for at most so many sessions that were handed none yet, and for which there are some.
    pub(crate) fn hand_over(&mut self, most: usize, next: impl Fn(&ClientId, &Trusted) -> Option<NextKeys>) {
        let waiting = self.sessions.iter_mut().filter(|(_, handle)| !handle.has_next_keys);
        let due =
            waiting.filter_map(|(client, handle)| Some((next(client, handle.trusts.as_ref()?)?, handle)));
        for (keys, handle) in due.take(most) {
            handle.has_next_keys = handle.queue.try_send(Box::new(Outbound::Keys(keys))).is_ok();
        }
    }

    /// Seals an alert for the group, and queues the new group keys that its frames need.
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

    /// Seals an alert once and queues the same bytes for every member.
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

    /// Seals a probe once and queues the same bytes for some members, as far as that leaves half of their queues for what matters.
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

    /// Queues an alert for one patient's own session; false if there is none.
    pub(crate) fn direct(&self, patient: &PatientId, alert: &Arc<Alert>) -> bool {
        self.patient(patient).is_some_and(|handle| handle.send(Outbound::Direct(Arc::clone(alert))))
    }

    /// Queues an alert for one patient's own session if it leaves half of the queue for what is new; false if not, or
    /// if there is no session.
    pub(crate) fn direct_if_room(&self, patient: &PatientId, alert: &Arc<Alert>) -> bool {
        self.patient(patient).is_some_and(|handle| handle.send_if_room(Outbound::Direct(Arc::clone(alert))))
    }

    /// Queues for a session what may as well be left out, if it leaves half of the queue for what matters.
    pub(crate) fn send_if_room(&self, client: &ClientId, outbound: Outbound) {
        self.sessions.get(client).map(|handle| handle.send_if_room(outbound));
    }

    /// Queues something for a client's session; false if there is none, or it does not read.
    pub(crate) fn send(&self, client: &ClientId, outbound: Outbound) -> bool {
        self.sessions.get(client).is_some_and(|handle| handle.send(outbound))
    }

    fn deliver(&self, rekeys: Vec<Rekey>) {
        for Rekey { patient, session, key } in rekeys {
            // One whose link is lost gets a key when it is back.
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

    /// What a patient's program has answered to probes in its present session.
    pub(crate) fn asked(&mut self, patient: &PatientId) -> Option<&mut Option<Asked>> {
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

    /// Ends every session of a kind of client.
    pub(crate) fn end_all(&mut self, farewell: Farewell, which: impl Fn(&ClientId) -> bool) -> usize {
        let ended: Vec<ClientId> = self.sessions.keys().filter(|client| which(client)).cloned().collect();
        for client in &ended {
            self.expel(client, farewell);
        }
        ended.len()
    }
}

/// How it stands with a patient's program in its present session.
#[derive(Debug)]
pub(crate) struct Asked {
    /// When it was asked first, and last.
    pub(crate) first: Monotonic,
    pub(crate) last: Monotonic,
    /// When the last probe was sent that it gave a receipt of, and the last that it can keep nothing of.
    pub(crate) proved: Option<Monotonic>,
    pub(crate) cannot_keep: Option<Monotonic>,
}

#[cfg(test)]
mod tests {
    use protocol::{
        alert::{Audience, Draft, Priority},
        id::AlertId,
    };
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::*;

    const NOW: Monotonic = Monotonic(0);

    struct Inbox {
        queue: mpsc::Receiver<Box<Outbound>>,
        end: Arc<SetOnce<End>>,
        session: SessionId,
    }

    impl Inbox {
        fn drain(&mut self) -> Vec<&'static str> {
            std::iter::from_fn(|| self.queue.try_recv().ok())
                .map(|outbound| match *outbound {
                    Outbound::GroupKey(_) => "key",
                    Outbound::Broadcast(_) => "broadcast",
                    Outbound::Probe(_) => "probe",
                    Outbound::Direct(_) => "direct",
                    Outbound::Instruction(_) => "instruction",
                    Outbound::Names(_) => "names",
                    Outbound::OwnVitals(_) => "vitals",
                    Outbound::HelpState(_) => "help",
                    Outbound::News => "news",
                    Outbound::Keys(_) => "keys",
                })
                .collect()
        }
    }

    fn roster() -> (Roster, ChaCha20Rng) {
        let mut rng = ChaCha20Rng::seed_from_u64(7);
        (Roster::new(GatewayId::from_bytes([1; 16]), 1, NOW, &mut rng), rng)
    }

    fn client(n: u8) -> ClientId {
        ClientId::Patient(format!("P{n}").parse().unwrap())
    }

    fn handle(
        session: SessionId,
        queue: mpsc::Sender<Box<Outbound>>,
        end: Arc<SetOnce<End>>,
    ) -> SessionHandle {
        SessionHandle {
            session,
            since: UnixMillis(0),
            order: (UnixMillis(0), NOW),
            source: String::new(),
            post_quantum: true,
            takes_probes: true,
            asked: None,
            trusts: None,
            has_next_keys: false,
            queue,
            end,
        }
    }

    fn enter(roster: &mut Roster, rng: &mut ChaCha20Rng, n: u8, session: u8, depth: usize) -> Inbox {
        let (queue, inbox) = mpsc::channel(depth);
        let ended = Arc::new(SetOnce::new());
        let end = Arc::clone(&ended);
        let session = SessionId::from_bytes([session; 16]);
        let handle = handle(session, queue, end);
        roster.enter(client(n), handle, Secret::generate(rng), NOW, rng).unwrap();
        Inbox { queue: inbox, end: ended, session }
    }

    fn alert() -> Alert {
        let draft = Draft {
            id: AlertId::from_bytes([2; 16]),
            sequence: 1,
            created: UnixMillis(0),
            expires: UnixMillis(1),
            priority: Priority::High,
            audience: Audience::Ward,
            cancels: None,
            text: "x".into(),
        };
        draft.sign(&crypto::identity::SigningKey::from_secret(&Secret::new([3; 32]))).unwrap()
    }

    #[test]
    fn the_new_key_is_queued_before_the_broadcast_that_needs_it() {
        let (mut roster, mut rng) = roster();
        let mut first = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        let second = enter(&mut roster, &mut rng, 2, 2, QUEUE);
        assert_eq!(first.drain(), ["key"]);
        assert!(roster.leave(&client(2), second.session, true, NOW));
        let sent = roster.broadcast(&alert(), NOW, &mut rng).unwrap();
        assert_eq!(sent.members.len(), 1);
        assert_eq!(first.drain(), ["key", "broadcast"]);
    }

    #[test]
    fn a_lost_link_keeps_its_membership_for_the_grace_only() {
        let (mut roster, mut rng) = roster();
        let inbox = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        let before = roster.epoch().generation;
        roster.leave(&client(1), inbox.session, false, NOW);
        roster.tick(NOW + GRACE.saturating_sub(Duration::from_millis(1)), &mut rng);
        assert_eq!(roster.epoch().generation, before);
        roster.tick(NOW + GRACE, &mut rng);
        assert_eq!(roster.epoch().generation, before + 1);
    }

    #[test]
    fn links_that_are_lost_one_after_the_other_cost_the_ward_one_key() {
        let (mut roster, mut rng) = roster();
        let mut stays = enter(&mut roster, &mut rng, 99, 99, QUEUE);
        let second = |n: u8| NOW + Duration::from_secs(n.into());
        for n in 1..=20 {
            let inbox = enter(&mut roster, &mut rng, n, n, QUEUE);
            roster.leave(&client(n), inbox.session, false, second(n));
        }
        stays.drain();
        (21..=90).for_each(|n| roster.tick(second(n), &mut rng));
        assert_eq!((stays.drain(), roster.group.members().count()), (vec!["key"], 1));
    }

    #[test]
    fn one_who_does_not_read_is_ended_and_the_others_get_the_broadcast() {
        let (mut roster, mut rng) = roster();
        let stuck = enter(&mut roster, &mut rng, 1, 1, 1);
        let mut reader = enter(&mut roster, &mut rng, 2, 2, QUEUE);
        let sent = roster.broadcast(&alert(), NOW, &mut rng).unwrap();
        assert_eq!(sent.members, ["P2".parse().unwrap()].into());
        assert_eq!(stuck.end.get().copied(), Some(End::NotReading));
        assert_eq!(reader.drain(), ["key", "broadcast"]);
    }

    #[test]
    fn a_newer_session_of_the_same_client_displaces_the_older() {
        let (mut roster, mut rng) = roster();
        let older = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        let _newer = enter(&mut roster, &mut rng, 1, 2, QUEUE);
        assert_eq!(older.end.get().copied(), Some(End::Farewell(Farewell::Displaced)));
        assert!(!roster.leave(&client(1), older.session, false, NOW), "its end does not touch the newer one");
        assert_eq!(roster.sessions().count(), 1);
    }

    #[test]
    fn a_login_that_its_client_gave_up_does_not_displace_the_one_on_a_newer_connection() {
        let (mut roster, mut rng) = roster();
        let inbox = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        let present = roster.sessions.get_mut(&client(1)).unwrap();
        present.order = (UnixMillis(0), NOW + Duration::from_secs(10));
        let (queue, _late) = mpsc::channel(QUEUE);
        let given_up = handle(SessionId::from_bytes([2; 16]), queue, Arc::default());
        let entered = roster.enter(client(1), given_up, Secret::generate(&mut rng), NOW, &mut rng);
        assert_eq!(entered, Err(Fault::DeniedOvertaken));
        assert_eq!(inbox.end.get().copied(), None);
        assert_eq!(roster.session(&client(1)).unwrap().session, inbox.session);
    }

    #[test]
    fn a_replaced_computer_cannot_ratchet_on_to_what_its_successor_reads() {
        let (mut roster, mut rng) = roster();
        let old = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        let before = roster.epoch().generation;
        roster.expel(&client(1), Farewell::Revoked);
        let _new = enter(&mut roster, &mut rng, 1, 2, QUEUE);
        assert_eq!(roster.epoch().generation, before + 1, "a fresh key, not a step of the old one");
        assert_eq!(old.end.get().copied(), Some(End::Farewell(Farewell::Revoked)));
    }

    #[test]
    fn a_probe_goes_only_to_whom_it_is_for_and_leaves_room_for_what_matters() {
        let (mut roster, mut rng) = roster();
        let mut asked = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        let mut other = enter(&mut roster, &mut rng, 2, 2, QUEUE);
        let all = BTreeSet::from(["P1".parse().unwrap()]);
        for _ in 0..QUEUE {
            roster.probe(&alert(), &all, NOW, &mut rng).unwrap();
        }
        assert_eq!(asked.drain().iter().filter(|said| **said == "probe").count(), QUEUE / 2 - 1);
        assert_eq!((other.drain(), asked.end.get().copied()), (vec!["key"], None));
    }

    #[test]
    fn an_expelled_member_is_out_before_the_next_seal() {
        let (mut roster, mut rng) = roster();
        let mut inbox = enter(&mut roster, &mut rng, 1, 1, QUEUE);
        inbox.drain();
        roster.expel(&client(1), Farewell::Revoked);
        let sent = roster.broadcast(&alert(), NOW, &mut rng).unwrap();
        assert!(sent.members.is_empty());
        assert_eq!(inbox.drain(), Vec::<&str>::new());
    }
}
