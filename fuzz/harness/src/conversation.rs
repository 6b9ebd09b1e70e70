//! Runs the real gateway and clients over a network controlled by the fuzz input. It covers login, resumption, vital
//! signs, alerts, receipts, revocation and enrolment. Outsiders and misbehaving clients delay, merge, split, reorder,
//! replay, alter, drop, reflect, misroute and forge messages.

mod invariants;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, LazyLock, Mutex, PoisonError},
    time::Duration,
};

use arbitrary::{Arbitrary, Unstructured};
use crypto::{Secret, identity::SigningKey};
use gateway_model::{actor::Actor, view::AlertKind};
use gateway_store::{clients::BindingState, offers::Offer, tokens::TokenRecord};
use gateway_ward::{
    alerts::{AlertError, AlertRequest},
    pairing::PeopleError,
};
use protocol::{
    ability::Abilities,
    alert::{Alert, Receipt, Stage},
    credential::{ClientIdentity, ClientKind, LoginKey},
    endpoint::client::{ClientEndpoint, Event},
    frame,
    handshake::{
        ClientOptions,
        resume::{TOKEN_LIFETIME, Ticket, token_hash},
    },
    id::{AlertId, BootId, ClientId, DeviceId, Seq},
    message::{DisconnectReason, FromClient},
    opcode::Opcode,
    pairing::code::PairingCode,
    testkit::ConnId,
    time::ClockFlag,
    vitals::{KnownQuantity, MAX_SAMPLES, Sample, SampleTime, VitalsBatch},
};
use rand_chacha::{ChaCha20Rng, rand_core::Rng};
use simulation::Node;

use crate::fixture::{PATIENT, WEARABLE, channel, pinned, rng};

const MAX_OPERATIONS: usize = 64;
/// Maximum body length of a forged message.
const MAX_FORGED_BODY: usize = 256;

/// The recipient of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Arbitrary)]
enum Destination {
    Gateway,
    Client,
}

/// One direction of a client's connection.
#[derive(Debug, Clone, Copy, Arbitrary)]
struct Wire {
    who: u8,
    to: Destination,
}

/// A step chosen by the fuzzer. Client and message indices wrap around to the valid range.
#[derive(Debug, Arbitrary)]
enum Operation {
    Connect(u8),
    LogIn(u8),
    Deliver(Wire, u8),
    DeliverPart(Wire, u8),
    Settle,
    Swap(Wire),
    Duplicate(Wire),
    Alter(Wire, u16, u8),
    Drop(Wire),
    Reflect(Wire),
    Cross(Wire, u8),
    Replay(Wire, u8),
    MakeUp(Wire, u8, Vec<u8>),
    Inject(Wire, Vec<u8>),
    /// Injects a frame with an arbitrary declared length and a body far larger than the fuzz input.
    Flood(Wire, u16, u8),
    /// Sends an arbitrary message encrypted with the client's real session keys.
    Misuse(u8, u8, Vec<u8>),
    Pass(u16),
    Cut(u8),
    Leave(u8),
    Measure(u8),
    Raise(Option<u8>),
    Acknowledge(u8),
    Revoke(u8),
    Enrol(u8),
    CrashGateway,
}

/// A client's connection: its endpoint and the messages in flight.
struct ClientConnection {
    endpoint: ClientEndpoint,
    conn: ConnId,
    to_gateway: VecDeque<Vec<u8>>,
    to_client: VecDeque<Vec<u8>>,
    /// Whether the gateway has closed the connection.
    closed: bool,
}

impl ClientConnection {
    fn wire(&mut self, to: Destination) -> &mut VecDeque<Vec<u8>> {
        match to {
            Destination::Gateway => &mut self.to_gateway,
            Destination::Client => &mut self.to_client,
        }
    }
}

struct Client {
    identity: Arc<ClientIdentity>,
    ticket: Option<Ticket>,
    talk: Option<ClientConnection>,
    shown: Vec<Alert>,
    unsent: VecDeque<Seq>,
    acknowledged: Option<Seq>,
}

impl Client {
    fn new(identity: &Arc<ClientIdentity>) -> Self {
        let (unsent, identity) = (VecDeque::new(), Arc::clone(identity));
        Self { identity, ticket: None, talk: None, shown: Vec::new(), unsent, acknowledged: None }
    }
}

struct World {
    node: Node,
    clients: Vec<Client>,
    alerts: Vec<AlertId>,
    /// How many times each sample was stored, counting database rows up to `cursor`.
    rows: BTreeMap<(DeviceId, Seq), u32>,
    cursor: u64,
    connections: u64,
    recorded: Vec<Vec<u8>>,
    last_seq: u64,
    rng: ChaCha20Rng,
}

/// A stopped gateway with all clients paired, copied for each fuzz input.
static GATEWAY: LazyLock<Mutex<Node>> = LazyLock::new(|| {
    let mut world = World::of(Node::new(1_000_000));
    (0..world.clients.len()).for_each(|who| world.enrol(who));
    world.node.crash();
    Mutex::new(world.node)
});

static SECOND_PATIENT: LazyLock<Arc<ClientIdentity>> = LazyLock::new(|| {
    Arc::new(ClientIdentity {
        id: ClientId::Patient("P002".parse().unwrap()),
        login: LoginKey::from_secret(ClientKind::Patient, [21; 32]).unwrap(),
        receipts: Some(SigningKey::from_secret(&Secret::new([22; 32]))),
    })
});

/// Checks that patients see only genuine alerts addressed to them, acknowledged samples are stored exactly once, only
/// enrolled clients have sessions, receipts are genuine, and clients buffer at most one frame. Afterwards, a normal
/// login, sample and alert must succeed.
pub fn conversation(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let mut world = World::new();
    for _ in 0..MAX_OPERATIONS {
        if input.is_empty() {
            break;
        }
        let Ok(operation) = Operation::arbitrary(&mut input) else { break };
        world.apply(operation);
        world.check();
    }
    world.recover();
}

impl World {
    /// Starts with two patients and a wearable, all enrolled and connected.
    fn new() -> Self {
        let mut world = Self::of(GATEWAY.lock().unwrap_or_else(PoisonError::into_inner).copy());
        for who in 0..world.clients.len() {
            world.issue_ticket(who);
            world.connect(who);
        }
        world.settle();
        world
    }

    fn of(node: Node) -> Self {
        Self {
            node,
            clients: [&*PATIENT, &*SECOND_PATIENT, &*WEARABLE].map(Client::new).into(),
            alerts: Vec::new(),
            rows: BTreeMap::new(),
            cursor: 0,
            connections: 0,
            recorded: Vec::new(),
            last_seq: 0,
            rng: rng(1),
        }
    }

    fn client_index(&self, number: u8) -> usize {
        usize::from(number) % self.clients.len()
    }

    /// Returns the queue of messages in flight in one direction, unless it is empty.
    fn wire(&mut self, Wire { who, to }: Wire) -> Option<&mut VecDeque<Vec<u8>>> {
        let who = self.client_index(who);
        self.clients[who].talk.as_mut().map(|talk| talk.wire(to)).filter(|wire| !wire.is_empty())
    }

    fn apply(&mut self, operation: Operation) {
        match operation {
            Operation::Connect(who) => self.connect(self.client_index(who)),
            Operation::LogIn(who) => {
                let who = self.client_index(who);
                self.clients[who].ticket = None;
                self.connect(who);
            }
            Operation::Deliver(wire, messages) => {
                self.deliver(self.client_index(wire.who), wire.to, 1 + usize::from(messages % 4));
            }
            Operation::DeliverPart(wire, bytes) => {
                if let Some(messages) = self.wire(wire) {
                    let first = messages.pop_front().unwrap_or_default();
                    let (part, rest) = first.split_at(usize::from(bytes) % first.len().max(1));
                    messages.push_front(rest.to_vec());
                    messages.push_front(part.to_vec());
                    self.deliver(self.client_index(wire.who), wire.to, 1);
                }
            }
            Operation::Settle => self.settle(),
            Operation::Swap(wire) => {
                if let Some(messages) = self.wire(wire).filter(|messages| messages.len() > 1) {
                    messages.swap(0, 1);
                }
            }
            Operation::Duplicate(wire) => {
                if let Some(messages) = self.wire(wire) {
                    messages.push_front(messages[0].clone());
                }
            }
            Operation::Alter(wire, byte, mask) => {
                if let Some(messages) = self.wire(wire) {
                    let at = usize::from(byte) % messages[0].len();
                    messages[0][at] ^= mask;
                }
            }
            Operation::Drop(wire) => drop(self.wire(wire).and_then(VecDeque::pop_front)),
            Operation::Reflect(wire) => {
                let back =
                    if wire.to == Destination::Gateway { Destination::Client } else { Destination::Gateway };
                if let Some(message) = self.wire(wire).map(|messages| messages[0].clone()) {
                    self.put(Wire { to: back, ..wire }, message);
                }
            }
            Operation::Cross(wire, who) => {
                if let Some(message) = self.wire(wire).map(|messages| messages[0].clone()) {
                    self.put(Wire { who, ..wire }, message);
                }
            }
            Operation::Replay(wire, which) => {
                if let Some(which) = usize::from(which).checked_rem(self.recorded.len()) {
                    self.put(wire, self.recorded[which].clone());
                }
            }
            Operation::MakeUp(wire, opcode, body) => {
                let body = &body[..body.len().min(MAX_FORGED_BODY)];
                self.put(wire, frame::encode(any_opcode(opcode), body));
            }
            Operation::Inject(wire, bytes) => self.put(wire, bytes),
            Operation::Flood(wire, announced, kib) => {
                let mut flood = frame::encode(Opcode::Heartbeat, &vec![0; usize::from(kib) * 1024]);
                flood.splice(..4, u32::from(announced).to_be_bytes());
                self.put(wire, flood);
            }
            Operation::Misuse(who, opcode, body) => {
                let (who, now) = (self.client_index(who), self.node.now());
                if let Some(talk) = &mut self.clients[who].talk {
                    let body = &body[..body.len().min(MAX_FORGED_BODY)];
                    talk.endpoint.say_bytes(any_opcode(opcode), body, now).unwrap();
                }
            }
            Operation::Pass(ms) => self.advance_time(Duration::from_millis(ms.into())),
            Operation::Cut(who) => self.cut(self.client_index(who)),
            Operation::Leave(who) => {
                let (who, now) = (self.client_index(who), self.node.now());
                if let Some(talk) = &mut self.clients[who].talk {
                    talk.endpoint.disconnect(DisconnectReason::EndedByPatient, now);
                }
            }
            Operation::Measure(samples) => self.measure(usize::from(samples % 8) + 1),
            Operation::Raise(selected) => drop(self.raise(selected)),
            Operation::Acknowledge(who) => self.acknowledge(self.client_index(who)),
            Operation::Revoke(who) => {
                let id = &self.clients[self.client_index(who)].identity.id;
                let (kind, name) = (id.kind(), id.to_string());
                let revoked = self
                    .node
                    .ask(async |ward| ward.pairing().revoke(kind, &name, &Actor::program("fate")).await);
                assert!(matches!(revoked, Ok(_) | Err(PeopleError::NoSuchClient { .. })), "{revoked:?}");
            }
            Operation::Enrol(who) => self.enrol(self.client_index(who)),
            Operation::CrashGateway => {
                self.node.crash();
                (0..self.clients.len()).for_each(|who| self.clients[who].talk = None);
                self.node.start();
            }
        }
        self.collect_output();
    }

    /// Enrols a client directly in the database, unless it is already enrolled.
    fn enrol(&mut self, who: usize) {
        let client = pinned(&self.clients[who].identity);
        let (now, code) = (self.node.now().wall, PairingCode::generate(&mut self.rng));
        let offer = Offer {
            code,
            kind: client.id.kind(),
            patient: "P001".parse().unwrap(),
            replaces: true,
            created: now,
            expires: now + Duration::from_secs(60),
            tries_left: 1,
            network: None,
        };
        let patient = match &client.id {
            ClientId::Patient(patient) => patient.clone(),
            ClientId::Wearable(_) => offer.patient.clone(),
        };
        let offer = Offer { patient, ..offer };
        self.node.write(move |ledger| {
            if ledger.client(&client.id)?.is_some_and(|known| known.standing == BindingState::Active) {
                return Ok(());
            }
            ledger.create_offer(&offer)?;
            ledger.enrol_pending(&client, None, offer.code.selector, now)?;
            ledger.confirm_enrolment(&client.id, client.login.key_id(), now)
        });
    }

    /// Gives a client a resumption ticket, because a full ElGamal login per input would make fuzzing too slow.
    fn issue_ticket(&mut self, who: usize) {
        let client = &mut self.clients[who];
        let (id, now) = (client.identity.id.clone(), self.node.now().wall);
        let suite = id.kind().suites()[0];
        let mut token = [0; 16];
        self.rng.fill_bytes(&mut token);
        let ticket = Ticket { token, suite, key: Secret::generate(&mut self.rng) };
        let record = TokenRecord {
            suite,
            key_id: client.identity.login.verifying_key().key_id(),
            psk: ticket.key.duplicate(),
            expires: now + TOKEN_LIFETIME,
            abilities: Abilities::of(id.kind()),
            client: id,
        };
        client.ticket = Some(ticket);
        self.node.write(move |ledger| ledger.save_token(&token_hash(&token), &record, now));
    }

    /// Reconnects a client, resuming its session if it has a ticket.
    fn connect(&mut self, who: usize) {
        self.cut(who);
        self.connections += 1;
        let conn = ConnId(self.connections);
        let client = &mut self.clients[who];
        let (identity, kind) = (Arc::clone(&client.identity), client.identity.id.kind());
        self.node.accept(conn, kind, channel(kind));
        let (pinned, ticket) = (self.node.identity().pinned(kind), client.ticket.take());
        let terms = ClientOptions::of(kind, channel(kind), ClockFlag::Synced);
        let now = self.node.now();
        let endpoint = ClientEndpoint::connect(identity, pinned, ticket, terms, now, &mut self.rng);
        let (to_gateway, to_client) = (VecDeque::new(), VecDeque::new());
        client.talk = Some(ClientConnection {
            endpoint: endpoint.unwrap(),
            conn,
            to_gateway,
            to_client,
            closed: false,
        });
        self.collect_output();
    }

    fn cut(&mut self, who: usize) {
        if let Some(talk) = self.clients[who].talk.take() {
            self.node.cut(talk.conn);
        }
    }

    /// Queues the pending output of the gateway and clients, and handles the clients' events.
    fn collect_output(&mut self) {
        self.node.settle();
        for (conn, bytes) in self.node.take_output() {
            let talk =
                self.clients.iter_mut().filter_map(|client| client.talk.as_mut()).find(|t| t.conn == conn);
            match (talk, bytes) {
                (Some(talk), Some(bytes)) => {
                    record(&mut self.recorded, &bytes);
                    talk.to_client.push_back(bytes);
                }
                (Some(talk), None) => talk.closed = true,
                (None, _) => {}
            }
        }
        for who in 0..self.clients.len() {
            while let Some(event) =
                self.clients[who].talk.as_mut().and_then(|talk| talk.endpoint.poll_event())
            {
                self.handle_event(who, event);
            }
            if let Some(talk) = &mut self.clients[who].talk {
                while let Some(bytes) = talk.endpoint.poll_transmit() {
                    record(&mut self.recorded, &bytes);
                    talk.to_gateway.push_back(bytes);
                }
            }
        }
    }

    fn handle_event(&mut self, who: usize, event: Event) {
        let client = &mut self.clients[who];
        match event {
            Event::Ticket { ticket, .. } => client.ticket = Some(ticket),
            Event::Alert { alert, .. } => {
                let ClientId::Patient(patient) = &client.identity.id else {
                    panic!("a wearable received an alert");
                };
                let id = alert.id();
                let stored = self.node.look(move |view| Ok(view.alert(id)?.zip(view.progress(id)?)));
                let (made, progress) =
                    stored.expect("a client received an alert that the gateway did not create");
                assert_eq!(made, alert, "the received alert differs from the stored one");
                let is_meant = progress.recipients.iter().any(|recipient| recipient.patient == *patient);
                assert!(is_meant, "a patient received another patient's alert");
                if !client.shown.contains(&alert) {
                    client.shown.push(alert.clone());
                }
                self.give_receipt(who, &alert, Stage::Decrypted);
            }
            Event::VitalsAcked(seq) => {
                client.unsent.retain(|unsent| *unsent > seq);
                client.acknowledged = client.acknowledged.max(Some(seq));
                self.send_vitals(who);
            }
            Event::Established { .. } => self.send_vitals(who),
            Event::Closed(_) | Event::Disconnected(_) => {
                assert!(client.talk.as_ref().is_some_and(|talk| talk.endpoint.is_closed()));
            }
            _ => {}
        }
    }

    fn put(&mut self, Wire { who, to }: Wire, message: Vec<u8>) {
        let who = self.client_index(who);
        if let Some(talk) = &mut self.clients[who].talk
            && !message.is_empty()
        {
            talk.wire(to).push_front(message);
        }
    }

    /// Delivers the next queued messages to their recipient in a single read.
    fn deliver(&mut self, who: usize, to: Destination, messages: usize) {
        let now = self.node.now();
        let Some(talk) = &mut self.clients[who].talk else { return };
        let wire = talk.wire(to);
        let bytes: Vec<u8> = wire.drain(..messages.min(wire.len())).flatten().collect();
        match to {
            Destination::Gateway => self.node.deliver(talk.conn, &bytes),
            Destination::Client => talk.endpoint.handle_bytes(&bytes, now, &mut self.rng),
        }
        self.collect_output();
    }

    /// Delivers messages in order until none is in flight.
    fn settle(&mut self) {
        self.collect_output();
        loop {
            let mut moved = false;
            for who in 0..self.clients.len() {
                for to in [Destination::Gateway, Destination::Client] {
                    let waits = self.clients[who].talk.as_mut().is_some_and(|talk| !talk.wire(to).is_empty());
                    if waits {
                        moved = true;
                        self.deliver(who, to, usize::MAX);
                    }
                }
            }
            if !moved {
                return;
            }
        }
    }

    fn advance_time(&mut self, duration: Duration) {
        let end = self.node.time() + u64::try_from(duration.as_millis()).unwrap();
        while self.node.time() < end {
            self.node.work_until(end);
        }
        for client in &mut self.clients {
            if let Some(talk) = &mut client.talk {
                talk.endpoint.handle_timeout(self.node.now());
            }
        }
        self.collect_output();
    }

    fn wearable(&self) -> usize {
        self.clients.iter().position(|client| client.identity.id.kind() == ClientKind::Wearable).unwrap()
    }

    fn measure(&mut self, samples: usize) {
        let wearable = self.wearable();
        for _ in 0..samples {
            self.last_seq += 1;
            self.clients[wearable].unsent.push_back(Seq(self.last_seq));
        }
        self.send_vitals(wearable);
        self.collect_output();
    }

    /// Sends the client's unacknowledged samples, oldest first.
    fn send_vitals(&mut self, who: usize) {
        let now = self.node.now();
        let client = &mut self.clients[who];
        let Some(talk) = client.talk.as_mut().filter(|talk| talk.endpoint.is_established()) else { return };
        if !client.unsent.is_empty() {
            let samples = client.unsent.iter().take(MAX_SAMPLES).copied().map(sample).collect();
            let batch = VitalsBatch { previous: [0; 32], samples };
            talk.endpoint.say(&FromClient::Vitals(&batch), now).unwrap();
        }
    }

    /// Raises an emergency alert. Returns `None` if the selected patient is not enrolled.
    fn raise(&mut self, selected: Option<u8>) -> Option<AlertId> {
        let chosen = selected.map(|number| match &self.clients[self.client_index(number)].identity.id {
            ClientId::Patient(patient) => BTreeSet::from([patient.clone()]),
            ClientId::Wearable(_) => BTreeSet::new(),
        });
        let request = AlertRequest {
            text: "evacuate".into(),
            kind: AlertKind::Emergency,
            to: chosen,
            expires_in: Duration::from_secs(3_600),
            cancels: None,
            by: Actor::program("fate"),
        };
        let raised = match self.node.ask(async |ward| ward.broadcasts().raise_alert(request).await) {
            Err(AlertError::Unknown(_)) => None,
            raised => Some(raised.unwrap()),
        };
        self.alerts.extend(raised);
        self.collect_output();
        raised
    }

    fn acknowledge(&mut self, who: usize) {
        if let Some(alert) = self.clients[who].shown.last().cloned() {
            self.give_receipt(who, &alert, Stage::Acknowledged);
        }
    }

    fn give_receipt(&mut self, who: usize, alert: &Alert, stage: Stage) {
        let (gateway, now) = (self.node.identity().alerts.verifying_key(), self.node.now());
        let client = &mut self.clients[who];
        if let (Some(talk), Some(key), ClientId::Patient(patient)) =
            (&mut client.talk, &client.identity.receipts, &client.identity.id)
        {
            let receipt = Receipt::sign(alert, stage, now.wall, patient, &gateway, key);
            talk.endpoint.say(&FromClient::Receipt(&receipt), now).unwrap();
        }
    }
}

fn record(recorded: &mut Vec<Vec<u8>>, bytes: &[u8]) {
    if recorded.len() < 64 {
        recorded.push(bytes.to_vec());
    }
}

fn any_opcode(number: u8) -> Opcode {
    Opcode::ALL[usize::from(number) % Opcode::ALL.len()]
}

fn sample(seq: Seq) -> Sample {
    Sample {
        seq,
        boot: BootId(7),
        taken: SampleTime { since_boot_ms: 1_000, wall: None },
        simulated: true,
        quantities: vec![KnownQuantity::HEART_RATE.measured(72, 0)],
    }
}
