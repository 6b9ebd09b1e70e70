//! Fuzzes an established session over a hostile network. Records must be accepted at most once, in order and
//! unmodified.

use std::collections::VecDeque;

use arbitrary::{Arbitrary, Unstructured};
use crypto::Secret;
use protocol::{
    ability::Abilities,
    credential::{ClientKind, Suite},
    endpoint::{
        client::{self, ClientEndpoint},
        gateway::{self, GatewayEndpoint, Next, Work},
    },
    frame::{self, HEADER_LEN, MAX_BODY},
    handshake::{
        ClientOptions,
        resume::{ResumeRecord, Ticket},
    },
    id::{BootId, Seq},
    message::{FromClient, FromGateway},
    opcode::Opcode,
    time::{ClockFlag, Now},
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
};
use rand_chacha::ChaCha20Rng;

use crate::fixture::{self, NOW, channel, rng};

const MAX_OPERATIONS: usize = 64;

/// The recipient of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Arbitrary)]
enum Destination {
    Gateway,
    Client,
}

/// A step chosen by the fuzzer: sending, tampering with or delivering records. Indices wrap around to the valid range.
#[derive(Debug, Arbitrary)]
enum Operation {
    Say(Destination),
    SayBytes(Destination, u8, Vec<u8>),
    Pass {
        minutes: u8,
    },
    Alter(Destination, u8, u16, u8),
    Cut(Destination, u8, u16),
    Drop(Destination, u8),
    Duplicate(Destination, u8),
    Swap(Destination, u8, u8),
    Reflect(Destination, u8),
    Inject(Destination, Vec<u8>),
    /// Injects a frame with an arbitrary declared length and a body far larger than the fuzz input.
    Flood(Destination, u16, u8),
    Deliver(Destination, u8),
    DeliverIn(Destination, u8, u8),
}

/// The state of one direction of the session.
#[derive(Default)]
struct Direction {
    wire: VecDeque<Vec<u8>>,
    sent_count: u64,
    accepted: Vec<u64>,
    /// Whether this direction has been free of tampering so far.
    honest: bool,
    /// Whether every message sent so far carries a sequence number.
    numbered: bool,
    delivered: u64,
}

struct Session {
    kind: ClientKind,
    client: ClientEndpoint,
    gateway: GatewayEndpoint,
    to_gateway: Direction,
    to_client: Direction,
    now: Now,
    rng: ChaCha20Rng,
}

/// Checks that, despite any tampering, each side accepts only a prefix of the messages that its peer sent. An untouched
/// direction loses nothing, arbitrary encrypted content is parsed or rejected, and neither side buffers more than one
/// frame.
pub fn records(data: &[u8]) {
    let mut input = Unstructured::new(data);
    // Choose the cipher suite by input length, so that the same bytes describe the same operations for every suite.
    let suite = [Suite::Wearable, Suite::Ascon, Suite::Patient][data.len() % 3];
    let mut session = Session::begin(suite);
    for _ in 0..MAX_OPERATIONS {
        if input.is_empty() {
            break;
        }
        let Ok(operation) = Operation::arbitrary(&mut input) else { break };
        session.apply(operation);
        session.check();
    }
}

impl Session {
    fn begin(suite: Suite) -> Self {
        let (mut rng, kind) = (rng(1), suite.kind());
        let (client, channel) = (fixture::client(kind), channel(kind));
        let ticket = Ticket { token: [7; 16], suite, key: Secret::new([8; 32]) };
        let key_id = client.login.verifying_key().key_id();
        let record = ResumeRecord {
            client: client.id.clone(),
            suite,
            key_id,
            key: ticket.key.duplicate(),
            abilities: Abilities::of(kind),
        };
        let pinned = fixture::gateway(kind);
        let terms =
            ClientOptions { suites: vec![suite], ..ClientOptions::of(kind, channel, ClockFlag::Synced) };
        let mut client = ClientEndpoint::connect(client, pinned, Some(ticket), terms, NOW, &mut rng).unwrap();
        let mut gateway = GatewayEndpoint::new(kind, channel, NOW);
        gateway.handle_bytes(&client.poll_transmit().unwrap(), NOW);
        let Some(gateway::Event::Work(Work::Resume(resumption))) = gateway.poll_event() else {
            unreachable!("the gateway must accept the client's valid RESUME")
        };
        let verified = resumption.verify(Some(record)).unwrap();
        let (established, frame) = verified.answer(NOW, &mut rng).unwrap();
        gateway.proceed(Next::Session(established.session), frame, NOW);
        client.handle_bytes(&gateway.poll_transmit().unwrap(), NOW, &mut rng);
        assert!(matches!(client.poll_event(), Some(client::Event::Established { resumed: true, .. })));
        let numbered = kind == ClientKind::Wearable;
        let fresh = || Direction { honest: true, numbered, ..Direction::default() };
        Self { kind, client, gateway, to_gateway: fresh(), to_client: fresh(), now: NOW, rng }
    }

    fn direction(&mut self, to: Destination) -> &mut Direction {
        match to {
            Destination::Gateway => &mut self.to_gateway,
            Destination::Client => &mut self.to_client,
        }
    }

    /// Marks a direction as tampered with, and returns its queue and a valid index into it.
    fn tamper(&mut self, to: Destination, at: u8) -> Option<(&mut VecDeque<Vec<u8>>, usize)> {
        let direction = self.direction(to);
        direction.honest = false;
        let at = usize::from(at).checked_rem(direction.wire.len())?;
        Some((&mut direction.wire, at))
    }

    fn apply(&mut self, operation: Operation) {
        match operation {
            Operation::Say(to) => self.send_numbered(to),
            Operation::SayBytes(to, opcode, body) => self.send_raw(to, opcode, &body),
            Operation::Pass { minutes } => {
                let passed = std::time::Duration::from_secs(60 * u64::from(minutes));
                self.now = Now { wall: self.now.wall + passed, mono: self.now.mono + passed };
            }
            Operation::Alter(to, at, byte, mask) => {
                if let Some((wire, at)) = self.tamper(to, at) {
                    let byte = usize::from(byte) % wire[at].len();
                    wire[at][byte] ^= mask;
                }
            }
            Operation::Cut(to, at, length) => {
                if let Some((wire, at)) = self.tamper(to, at) {
                    let length = usize::from(length) % wire[at].len();
                    wire[at].truncate(length.max(1));
                }
            }
            Operation::Drop(to, at) => {
                if let Some((wire, at)) = self.tamper(to, at) {
                    wire.remove(at);
                }
            }
            Operation::Duplicate(to, at) => {
                if let Some((wire, at)) = self.tamper(to, at) {
                    let copy = wire[at].clone();
                    wire.insert(at, copy);
                }
            }
            Operation::Swap(to, one, other) => {
                if let Some((wire, one)) = self.tamper(to, one) {
                    let other = usize::from(other) % wire.len();
                    wire.swap(one, other);
                }
            }
            Operation::Reflect(to, at) => {
                let other =
                    if to == Destination::Gateway { Destination::Client } else { Destination::Gateway };
                if let Some(copy) = self.tamper(to, at).map(|(wire, at)| wire[at].clone()) {
                    self.direction(other).honest = false;
                    self.direction(other).wire.push_back(copy);
                }
            }
            Operation::Inject(to, bytes) if !bytes.is_empty() => {
                self.direction(to).honest = false;
                self.direction(to).wire.push_back(bytes);
            }
            Operation::Inject(..) => {}
            Operation::Flood(to, announced, kib) => {
                let mut flood = frame::encode(Opcode::Vitals, &vec![0; usize::from(kib) * 1024]);
                flood.splice(..4, u32::from(announced).to_be_bytes());
                self.direction(to).honest = false;
                self.direction(to).wire.push_back(flood);
            }
            Operation::Deliver(to, messages) => self.deliver(to, messages, usize::MAX),
            Operation::DeliverIn(to, messages, piece) => {
                self.deliver(to, messages, usize::from(piece).max(1));
            }
        }
    }

    /// Sends the next numbered message. Patient sessions have no numbered message, so they send an empty one.
    fn send_numbered(&mut self, to: Destination) {
        if self.kind == ClientKind::Patient {
            return self.send_raw(to, 0, &[]);
        }
        let direction = self.direction(to);
        direction.sent_count += 1;
        let number = Seq(direction.sent_count);
        match to {
            Destination::Gateway => self.client.say(&FromClient::Vitals(&batch(number)), self.now).unwrap(),
            Destination::Client => self.gateway.say(&FromGateway::VitalsAck(number), self.now).unwrap(),
        }
        self.transmit();
    }

    /// Sends an arbitrary message encrypted with the real session keys.
    fn send_raw(&mut self, to: Destination, opcode: u8, body: &[u8]) {
        let opcode = Opcode::ALL[usize::from(opcode) % Opcode::ALL.len()];
        self.direction(to).numbered = false;
        match to {
            Destination::Gateway => self.client.say_bytes(opcode, body, self.now).unwrap(),
            Destination::Client => self.gateway.say_bytes(opcode, body, self.now).unwrap(),
        }
        self.transmit();
    }

    fn transmit(&mut self) {
        self.to_gateway.wire.extend(std::iter::from_fn(|| self.client.poll_transmit()));
        self.to_client.wire.extend(std::iter::from_fn(|| self.gateway.poll_transmit()));
    }

    /// Delivers the next one to four messages, in reads of at most `piece` bytes.
    fn deliver(&mut self, to: Destination, messages: u8, piece: usize) {
        let direction = self.direction(to);
        let count = (1 + usize::from(messages % 4)).min(direction.wire.len());
        let bytes: Vec<u8> = direction.wire.drain(..count).flatten().collect();
        direction.delivered += count as u64;
        for bytes in bytes.chunks(piece.min(bytes.len()).max(1)) {
            match to {
                Destination::Gateway => self.gateway.handle_bytes(bytes, self.now),
                Destination::Client => self.client.handle_bytes(bytes, self.now, &mut self.rng),
            }
        }
        while let Some(event) = self.gateway.poll_event() {
            match event {
                gateway::Event::Vitals(batch) => self.to_gateway.accepted.push(batch.last().unwrap().0),
                gateway::Event::Closed(_) | gateway::Event::Disconnected(_) => {
                    assert!(self.gateway.is_closed());
                }
                _ => assert!(!self.to_gateway.numbered, "the gateway accepted a message that was never sent"),
            }
        }
        while let Some(event) = self.client.poll_event() {
            match event {
                client::Event::VitalsAcked(seq) => self.to_client.accepted.push(seq.0),
                client::Event::Closed(_) | client::Event::Disconnected(_) => assert!(self.client.is_closed()),
                client::Event::Alert { .. } => panic!("the client accepted an unsigned alert"),
                _ => assert!(!self.to_client.numbered, "the client accepted a message that was never sent"),
            }
        }
        self.transmit();
    }

    fn check(&self) {
        for (direction, receiver_closed) in
            [(&self.to_gateway, self.gateway.is_closed()), (&self.to_client, self.client.is_closed())]
        {
            if direction.numbered {
                let in_order = direction.accepted.iter().copied().eq(1..=direction.accepted.len() as u64);
                assert!(
                    in_order && direction.accepted.len() as u64 <= direction.sent_count,
                    "{:?}",
                    direction.accepted
                );
                if direction.honest && !receiver_closed {
                    assert_eq!(
                        direction.accepted.len() as u64,
                        direction.delivered,
                        "a record was not delivered although the fuzzer had not tampered with it"
                    );
                }
            }
        }
        assert!(self.gateway.is_closed() || self.gateway.buffered() <= HEADER_LEN + MAX_BODY);
        assert!(self.client.is_closed() || self.client.buffered() <= HEADER_LEN + MAX_BODY);
    }
}

fn batch(seq: Seq) -> VitalsBatch {
    let sample = Sample {
        seq,
        boot: BootId(7),
        taken: SampleTime { since_boot_ms: 1_000, wall: None },
        simulated: true,
        quantities: vec![KnownQuantity::HEART_RATE.measured(72, 0)],
    };
    VitalsBatch { previous: [0; 32], samples: vec![sample] }
}
