//! Tests pairing codes and session tokens against the real gateway. The tests relay every byte themselves.

use std::{collections::BTreeMap, sync::Arc};

use crypto::identity::SigningKey;
use gateway_model::actor::Actor;
use gateway_ward::pairing::{Invitation, OFFER_LIFETIME};
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey},
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::{Outcome, PairingEndpoint},
    },
    error::{Fault, Refusal},
    handshake::{Channel, ClientOptions, resume::Ticket},
    id::{ClientId, DeviceId},
    message::DisconnectReason,
    pairing::{
        code::PairingCode,
        initiator::{Candidate, Granted},
    },
    testkit::ConnId,
    time::ClockFlag,
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
use simulation::Node;

struct Clinic {
    node: Node,
    rng: ChaCha20Rng,
    connections: u64,
    /// The gateway's unread output, per connection.
    unread: BTreeMap<ConnId, Vec<u8>>,
}

/// A client's end of a connection.
struct ClientSession {
    endpoint: ClientEndpoint,
    conn: ConnId,
    events: Vec<Event>,
}

impl ClientSession {
    fn refusal(&self) -> Option<&Refusal> {
        self.events.iter().find_map(|event| match event {
            Event::Closed(Fault::Refused(refusal)) => Some(refusal),
            _ => None,
        })
    }

    fn ticket(&mut self) -> Ticket {
        let place = self.events.iter().position(|event| matches!(event, Event::Ticket { .. }));
        match self.events.remove(place.expect("the gateway must issue a ticket")) {
            Event::Ticket { ticket, .. } => ticket,
            _ => unreachable!(),
        }
    }
}

const fn channel(kind: ClientKind) -> Channel {
    match kind {
        ClientKind::Patient => Channel::Tls { exporter: [0x42; 32] },
        ClientKind::Wearable => Channel::Plain,
    }
}

fn patient(id: &str) -> ClientId {
    ClientId::Patient(id.parse().unwrap())
}

impl Clinic {
    fn new() -> Self {
        let (node, rng) = (Node::new(0), ChaCha20Rng::seed_from_u64(1));
        Self { node, rng, connections: 0, unread: BTreeMap::new() }
    }

    /// Issues a pairing code for a client of P001.
    fn invite(&mut self, kind: ClientKind, replaces: bool) -> PairingCode {
        let patient = "P001".parse().unwrap();
        let (by, network, code) = (Actor::program("a test"), None, None);
        let invitation = Invitation { kind, patient, replaces, code, network, lifetime: OFFER_LIFETIME, by };
        let offer = self.node.ask(async |ward| ward.pairing().invite(invitation).await.unwrap());
        offer.code.parse().unwrap()
    }

    fn open(&mut self, kind: ClientKind) -> ConnId {
        self.connections += 1;
        let conn = ConnId(self.connections);
        self.node.accept(conn, kind, channel(kind));
        conn
    }

    /// Sends `bytes` and returns the gateway's unread output on that connection.
    fn send(&mut self, conn: ConnId, bytes: &[u8]) -> Vec<u8> {
        self.node.deliver(conn, bytes);
        self.node.settle();
        for (conn, bytes) in self.node.take_output() {
            self.unread.entry(conn).or_default().extend(bytes.unwrap_or_default());
        }
        self.unread.remove(&conn).unwrap_or_default()
    }

    /// Runs pairing up to the grant. With `cut`, drops the connection after the gateway's first response.
    fn pair(&mut self, id: &ClientId, code: PairingCode, cut: bool) -> (Option<Outcome>, ConnId) {
        let (kind, rng) = (id.kind(), &mut self.rng);
        let candidate = Candidate {
            kind,
            wanted: Some(id.clone()),
            name: None,
            login: LoginKey::generate(kind, rng).unwrap(),
            receipts: (kind == ClientKind::Patient).then(|| SigningKey::generate(rng)),
        };
        let mut endpoint = PairingEndpoint::start(candidate, code, channel(kind), self.node.now(), rng);
        let conn = self.open(kind);
        loop {
            let bytes: Vec<u8> = std::iter::from_fn(|| endpoint.poll_transmit()).flatten().collect();
            let outcome = endpoint.poll_outcome();
            if outcome.is_some() {
                return (outcome, conn);
            }
            let answer = self.send(conn, &bytes);
            if cut {
                assert!(!answer.is_empty());
                self.node.cut(conn);
                return (None, conn);
            }
            endpoint.handle_bytes(&answer, self.node.now(), &mut self.rng);
        }
    }

    fn connect(
        &mut self,
        identity: &Arc<ClientIdentity>,
        ticket: Option<Ticket>,
        conn: ConnId,
    ) -> ClientSession {
        let kind = identity.id.kind();
        let (pinned, now) = (self.node.identity().pinned(kind), self.node.now());
        let terms = ClientOptions::of(kind, channel(kind), ClockFlag::Synced);
        let identity = Arc::clone(identity);
        let endpoint = ClientEndpoint::connect(identity, pinned, ticket, terms, now, &mut self.rng);
        ClientSession { endpoint: endpoint.unwrap(), conn, events: Vec::new() }
    }

    /// Relays bytes between client and gateway until both are idle.
    fn run(&mut self, talk: &mut ClientSession) {
        loop {
            talk.events.extend(std::iter::from_fn(|| talk.endpoint.poll_event()));
            let bytes: Vec<u8> = std::iter::from_fn(|| talk.endpoint.poll_transmit()).flatten().collect();
            let answer = self.send(talk.conn, &bytes);
            if bytes.is_empty() && answer.is_empty() {
                return;
            }
            talk.endpoint.handle_bytes(&answer, self.node.now(), &mut self.rng);
        }
    }

    fn session(&mut self, identity: &Arc<ClientIdentity>, ticket: Option<Ticket>) -> ClientSession {
        let conn = self.open(identity.id.kind());
        let mut talk = self.connect(identity, ticket, conn);
        self.run(&mut talk);
        talk
    }

    /// Pairs and logs in on the same connection.
    fn paired(&mut self, id: &ClientId, code: PairingCode) -> (Arc<ClientIdentity>, ClientSession) {
        let (outcome, conn) = self.pair(id, code, false);
        let Granted { identity, .. } = outcome.unwrap().unwrap();
        let identity = Arc::new(identity);
        let mut talk = self.connect(&identity, None, conn);
        self.run(&mut talk);
        assert!(talk.endpoint.is_established());
        (identity, talk)
    }

    fn is_known(&mut self, id: &ClientId) -> bool {
        let id = id.clone();
        self.node.look(move |view| Ok(view.client(&id)?.or(view.pending_client(&id)?).is_some()))
    }
}

/// Returns a clinic and the ID of the client to pair. For a wearable, its patient P001 is paired first.
fn clinic_for_pairing(kind: ClientKind) -> (Clinic, ClientId) {
    let mut clinic = Clinic::new();
    if kind == ClientKind::Patient {
        return (clinic, patient("P001"));
    }
    let code = clinic.invite(ClientKind::Patient, false);
    clinic.paired(&patient("P001"), code);
    (clinic, ClientId::Wearable(DeviceId::from_random([1; 16])))
}

const KINDS: [ClientKind; 2] = [ClientKind::Patient, ClientKind::Wearable];

fn refused(outcome: Option<Outcome>) -> Refusal {
    match outcome {
        Some(Err(Fault::Refused(refusal))) => refusal,
        other => panic!("{other:?}"),
    }
}

#[test]
fn code_allows_three_attempts_including_dropped_connections() {
    for kind in KINDS {
        let (mut clinic, id) = clinic_for_pairing(kind);
        let code = clinic.invite(kind, false);
        let password = if code.to_string().ends_with("222-222") { "333333" } else { "222222" };
        let wrong: PairingCode = format!("{}{password}", code.selector).parse().unwrap();
        assert_eq!(refused(clinic.pair(&id, wrong, false).0), Refusal::CodeWrong { tries_left: 2 });
        clinic.pair(&id, wrong, true);
        assert_eq!(refused(clinic.pair(&id, wrong, false).0), Refusal::CodeWrong { tries_left: 0 });
        assert_eq!(
            refused(clinic.pair(&id, code, false).0),
            Refusal::CodeUnknown,
            "the correct code must fail after three wrong attempts"
        );
        assert!(!clinic.is_known(&id));
    }
}

#[test]
fn used_and_expired_codes_are_refused() {
    for kind in KINDS {
        let (mut clinic, id) = clinic_for_pairing(kind);
        let code = clinic.invite(kind, true);
        clinic.paired(&id, code);
        assert_eq!(refused(clinic.pair(&id, code, false).0), Refusal::CodeUnknown, "used");

        let code = clinic.invite(kind, true);
        let end = clinic.node.time() + 600_000;
        while clinic.node.time() < end {
            clinic.node.work_until(end);
        }
        assert_eq!(refused(clinic.pair(&id, code, false).0), Refusal::CodeUnknown, "expired");
    }
}

#[test]
fn older_code_cannot_replace_a_newer_pairing() {
    let mut clinic = Clinic::new();
    let [first, second] = [(); 2].map(|()| clinic.invite(ClientKind::Patient, false));
    clinic.paired(&patient("P001"), first);
    let refusal = refused(clinic.pair(&patient("P001"), second, false).0);
    assert!(matches!(refusal, Refusal::PairedElsewhere { .. }), "{refusal:?}");
}

#[test]
fn new_pairing_revokes_the_old_one_only_after_a_full_login() {
    let mut clinic = Clinic::new();
    let id = patient("P001");
    let code = clinic.invite(ClientKind::Patient, false);
    let (old, _) = clinic.paired(&id, code);
    let code = clinic.invite(ClientKind::Patient, true);
    let (outcome, conn) = clinic.pair(&id, code, false);
    let mut olds = clinic.session(&old, None);
    assert!(olds.endpoint.is_established(), "the old client must work until the new one logs in");
    let ticket = olds.ticket();

    let new = Arc::new(outcome.unwrap().unwrap().identity);
    let mut talk = clinic.connect(&new, None, conn);
    clinic.run(&mut talk);
    assert!(talk.endpoint.is_established());
    clinic.run(&mut olds);
    assert!(olds.events.iter().any(|event| matches!(event, Event::Disconnected(DisconnectReason::Revoked))));
    assert_eq!(clinic.session(&old, None).refusal(), Some(&Refusal::NotPaired));
    let resumed = clinic.session(&old, Some(ticket));
    assert_eq!(
        resumed.refusal(),
        Some(&Refusal::NotPaired),
        "both the old token and the old key must be revoked"
    );
}

#[test]
fn delayed_resume_does_not_displace_a_newer_session() {
    let mut clinic = Clinic::new();
    let code = clinic.invite(ClientKind::Patient, false);
    let (identity, mut first) = clinic.paired(&patient("P001"), code);
    let ticket = first.ticket();
    let conn = clinic.open(ClientKind::Patient);
    let held_back = clinic.connect(&identity, Some(ticket), conn).endpoint.poll_transmit().unwrap();
    let mut talk = clinic.session(&identity, None);
    clinic.send(conn, &held_back);
    let refusals = clinic.node.ask(async |ward| ward.sessions().refusals(1));
    assert_eq!(refusals[0].reason, Fault::DeniedToken.to_string(), "a newer token has replaced the old one");
    clinic.run(&mut talk);
    assert!(talk.endpoint.is_established());
    assert!(clinic.node.ask(async |ward| ward.overview().patients().await.unwrap()[0].connected));
}
