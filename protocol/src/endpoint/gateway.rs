//! The gateway's end of a connection.
//!
//! Steps that need the client list, the store or heavy computation are handed to the caller as [`Work`]. No further
//! frames are processed until the caller returns the outcome through [`GatewayEndpoint::proceed`] or
//! [`GatewayEndpoint::refuse`].

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use super::{HEARTBEAT_INTERVAL, LOGIN_LIMIT, Link, SILENCE_LIMIT};
use crate::{
    ability::Abilities,
    alert::{NoReceipt, UnverifiedReceipt},
    client_error::ClientProtocolError,
    codec,
    consult::{Private, Request},
    credential::ClientKind,
    delta::DeltaCodec,
    error::{Fault, Refusal},
    firmware::{FirmwareRequest, FirmwareStatus},
    frame::{self, Frame, FrameError},
    handshake::{
        Channel,
        responder::{AwaitProof, ClaimedProof, Login},
        resume::Resumption,
    },
    help::Help,
    id::AlertId,
    incarnation::SignedIncarnation,
    message::{DisconnectReason, FromGateway, ToGateway},
    opcode::Opcode,
    pairing::responder::{AwaitEnrol, Enrolment, Pairing},
    session::Session,
    status::DeviceStatus,
    time::{Monotonic, Now, UnixMillis},
    vitals::{Sample, VitalsBatch},
    waveform::Waveform,
};

/// The first two bytes of a TLS connection, which appear as the upper half of a frame length.
const TLS: usize = 0x1603;

/// A handshake or pairing step that the caller must perform.
#[derive(Debug)]
pub enum Work {
    /// Check that the login is not a replay, then call [`Login::answer`].
    Login(Login),
    /// Look up the client's pinned key, then call [`ClaimedProof::verify`].
    Proof(ClaimedProof),
    /// Look up the token, call [`Resumption::verify`], consume the token, then reply.
    Resume(Resumption),
    /// Deduct one attempt from the pairing code, then call [`Pairing::answer`].
    Pair(Pairing),
    /// Store the client's keys as pending, then call [`Enrolment::grant`].
    Enrol(Enrolment),
}

/// The state that the endpoint enters once the caller completes a step.
#[derive(Debug)]
pub enum Next {
    /// Await the client's proof, after answering a [`Login`].
    Proof(AwaitProof),
    /// Await the client's keys, after answering a [`Pairing`].
    Enrol(AwaitEnrol),
    /// Await a full login with the new keys, after granting a pairing.
    Login,
    /// Start the session, after a verified login or resumption.
    Session(Session),
}

/// An event that the gateway endpoint reports to its caller.
#[derive(Debug)]
pub enum Event {
    /// A handshake or pairing step that the caller must perform.
    Work(Work),
    /// A decrypted and validated batch of samples. Commit them before sending the acknowledgement.
    Vitals(VitalsBatch),
    /// A wearable's status report.
    Status(DeviceStatus),
    /// Samples of a requested waveform.
    Waveform(Waveform),
    /// A wearable requests a chunk of a firmware image.
    FirmwareRequest(FirmwareRequest),
    /// A wearable reports the progress of a firmware update.
    FirmwareStatus(FirmwareStatus),
    /// A receipt for an alert. The caller must verify it with the patient's key.
    Receipt(UnverifiedReceipt),
    /// The reason why the patient client sends no receipt for this alert.
    NoReceipt(AlertId, NoReceipt),
    /// The patient calls for help or cancels the call.
    Help(Help),
    /// A messaging request from the patient client, which awaits a reply.
    Consult(Request),
    /// The patient client's request for journal proofs, to be decoded by `vitalward-audit`.
    Audit(Private),
    /// A wearable's newest sample, for display only. It is sent again later for storage.
    LiveSample(Sample),
    /// The client's claim that this gateway has a newer incarnation. The caller must verify it.
    Life(SignedIncarnation),
    /// The client's undecoded reply to a provisioning instruction.
    Provision(Vec<u8>),
    /// The client closed the session cleanly.
    Disconnected(DisconnectReason),
    /// The connection failed with this error. Send any remaining output, then close it.
    Closed(Fault),
    /// HOME: an encoded [`Upload`](crate::home::Upload).
    Home(Private),
}

#[derive(Debug)]
enum State {
    AwaitFirst,
    AwaitHello,
    AwaitProof(AwaitProof),
    AwaitEnrol(AwaitEnrol),
    Working,
    Established(Session),
    Closed,
}

impl State {
    const fn name(&self) -> &'static str {
        match self {
            Self::AwaitFirst => "waiting for HELLO, RESUME or PAIR_START",
            Self::AwaitHello => "waiting for HELLO",
            Self::AwaitProof(_) => "waiting for KEY_VERIFICATION",
            Self::AwaitEnrol(_) => "waiting for PAIR_ENROL",
            Self::Working => "working on a login",
            Self::Established(_) => "in session",
            Self::Closed => "closed",
        }
    }
}

/// The gateway's state machine for one connection.
#[derive(Debug)]
pub struct GatewayEndpoint {
    kind: ClientKind,
    channel: Channel,
    link: Link,
    /// When the gateway last sent its time to the client.
    time_sent_at: Monotonic,
    /// The bytes that have postponed the silence timeout since the last valid record.
    unverified: u16,
    delta: DeltaCodec,
    state: State,
    events: VecDeque<Event>,
}

impl GatewayEndpoint {
    /// Creates the endpoint for a new connection on the port for clients of `kind`.
    #[must_use]
    pub const fn new(kind: ClientKind, channel: Channel, now: Now) -> Self {
        Self {
            kind,
            channel,
            link: Link::new(now),
            time_sent_at: now.mono,
            unverified: 0,
            delta: DeltaCodec(None),
            state: State::AwaitFirst,
            events: VecDeque::new(),
        }
    }

    /// Processes bytes received from the client.
    pub fn handle_bytes(&mut self, bytes: &[u8], now: Now) {
        if matches!(self.state, State::Closed) {
            return;
        }
        self.link.reader.push(bytes);
        self.read_frames(now);
    }

    /// Records that the transport received `bytes` more bytes, so that a long frame on a slow link does not end the
    /// session. Call this before [`Self::handle_bytes`].
    ///
    /// The bytes are not authenticated yet. Each therefore postpones the silence timeout by only 1 ms (8 kbit/s), and
    /// at most 64 KiB count until the next valid record.
    pub fn handle_progress(&mut self, bytes: usize, now: Now) {
        if self.is_established() {
            let before = self.unverified;
            self.unverified = before.saturating_add(u16::try_from(bytes).unwrap_or(u16::MAX));
            let credit = Duration::from_millis((self.unverified - before).into());
            self.link.last_heard = now.mono.min(self.link.last_heard + credit);
        }
    }

    fn read_frames(&mut self, now: Now) {
        while !matches!(self.state, State::Working | State::Closed) {
            match self.link.reader.next_frame() {
                Ok(Some(frame)) => {
                    if let Err(fault) = self.handle_frame(frame, now) {
                        self.refuse(fault, now);
                    }
                }
                Ok(None) => return,
                Err(fault) => return self.refuse(self.framing_fault(fault), now),
            }
        }
        // Bound the buffer, because a client may keep sending while the caller's work is pending.
        if self.link.reader.buffered() > self.link.reader.limit() + frame::HEADER_LEN {
            self.refuse(Fault::PeerLimit("too much data before the reply"), now);
        }
    }

    fn framing_fault(&self, fault: FrameError) -> Fault {
        match fault {
            FrameError::TooLong { length, .. } if length >> 16 == TLS && self.channel == Channel::Plain => {
                Fault::Mistake(ClientProtocolError::Channel(
                    "client speaks TLS; this is the wearables' port, which uses plain TCP",
                ))
            }
            fault => fault.into(),
        }
    }

    fn handle_frame(&mut self, frame: Frame, now: Now) -> Result<(), Fault> {
        let state = self.state.name();
        match (core::mem::replace(&mut self.state, State::Working), frame.opcode) {
            (State::Established(mut session), _) => {
                let opened = session.open(&frame, now);
                self.state = State::Established(session);
                if let Some(plaintext) = opened? {
                    let message = match (frame.opcode, self.kind) {
                        (Opcode::Delta, ClientKind::Wearable) => {
                            ToGateway::Vitals(self.delta.decode(&plaintext)?)
                        }
                        (opcode, _) => ToGateway::decode(opcode, &plaintext)?,
                    };
                    self.handle_message(message)?;
                }
                self.link.mark_alive(now);
                self.unverified = 0;
                return Ok(());
            }
            (State::AwaitFirst | State::AwaitHello, Opcode::Hello) => {
                let login = Login::parse(frame.body, self.kind, self.channel)?;
                self.events.push_back(Event::Work(Work::Login(login)));
            }
            (State::AwaitFirst, Opcode::Resume) => {
                let resumption = Resumption::parse(frame.body, self.kind, self.channel)?;
                self.events.push_back(Event::Work(Work::Resume(resumption)));
            }
            (State::AwaitFirst, Opcode::PairStart) => {
                let pairing = Pairing::parse(frame.body, self.kind, self.channel)?;
                self.events.push_back(Event::Work(Work::Pair(pairing)));
            }
            (State::AwaitProof(expected), Opcode::KeyVerification) => {
                self.events.push_back(Event::Work(Work::Proof(expected.open(frame.body)?)));
            }
            (State::AwaitEnrol(expected), Opcode::PairEnrol) => {
                self.events.push_back(Event::Work(Work::Enrol(expected.open(&frame.body)?)));
            }
            (_, opcode) => return Err(Fault::PeerOutOfOrder { opcode, state }),
        }
        Ok(())
    }

    fn handle_message(&mut self, message: ToGateway) -> Result<(), Fault> {
        let out_of_place =
            |opcode| Fault::PeerOutOfOrder { opcode, state: "in session with another kind of client" };
        let event = match (message, self.kind) {
            (ToGateway::Heartbeat, _) => return Ok(()),
            (ToGateway::Vitals(batch), ClientKind::Wearable) => Event::Vitals(batch.verify()?),
            (ToGateway::Vitals(_), _) => return Err(out_of_place(Opcode::Vitals)),
            (ToGateway::Status(status), ClientKind::Wearable) => Event::Status(status),
            (ToGateway::Status(_), _) => return Err(out_of_place(Opcode::DeviceStatus)),
            (ToGateway::Waveform(waveform), ClientKind::Wearable) => Event::Waveform(waveform),
            (ToGateway::Waveform(_), _) => return Err(out_of_place(Opcode::Waveform)),
            (ToGateway::FirmwareRequest(request), ClientKind::Wearable) => Event::FirmwareRequest(request),
            (ToGateway::FirmwareRequest(_), _) => return Err(out_of_place(Opcode::FirmwareRequest)),
            (ToGateway::FirmwareStatus(status), ClientKind::Wearable) => Event::FirmwareStatus(status),
            (ToGateway::FirmwareStatus(_), _) => return Err(out_of_place(Opcode::FirmwareStatus)),
            (ToGateway::Receipt(receipt), ClientKind::Patient) => Event::Receipt(receipt),
            (ToGateway::Receipt(_), _) => return Err(out_of_place(Opcode::DecMsg)),
            (ToGateway::NoReceipt(alert, why), ClientKind::Patient) => Event::NoReceipt(alert, why),
            (ToGateway::NoReceipt(..), _) => return Err(out_of_place(Opcode::NoReceipt)),
            (ToGateway::Help(help), ClientKind::Patient) => Event::Help(help),
            (ToGateway::Help(_), _) => return Err(out_of_place(Opcode::Help)),
            (ToGateway::Consult(request), ClientKind::Patient) => Event::Consult(request),
            (ToGateway::Consult(_), _) => return Err(out_of_place(Opcode::Consult)),
            (ToGateway::Audit(body), ClientKind::Patient) => Event::Audit(body),
            (ToGateway::Home(body), ClientKind::Patient) => Event::Home(body),
            (ToGateway::Audit(_), _) => return Err(out_of_place(Opcode::Audit)),
            (ToGateway::Home(_), _) => return Err(out_of_place(Opcode::Home)),
            (ToGateway::LiveSample(batch), ClientKind::Wearable) => match batch.verify()?.samples.pop() {
                Some(sample) => Event::LiveSample(sample),
                None => return Ok(()),
            },
            (ToGateway::LiveSample(_), _) => return Err(out_of_place(Opcode::LiveSample)),
            (ToGateway::Life(life), _) => Event::Life(life),
            (ToGateway::Provision(body), _) => Event::Provision(body),
            (ToGateway::Disconnect(farewell), _) => {
                self.state = State::Closed;
                Event::Disconnected(farewell)
            }
        };
        self.events.push_back(event);
        Ok(())
    }

    /// Completes the pending work: sends the reply `frame` and enters the `next` state.
    pub fn proceed(&mut self, next: Next, frame: Vec<u8>, now: Now) {
        if !matches!(self.state, State::Working) {
            return;
        }
        self.link.send(frame, now);
        self.time_sent_at = now.mono;
        // Restart the timeout so that the gateway's processing time does not count against the client.
        self.link.mark_alive(now);
        self.state = match next {
            Next::Proof(state) => State::AwaitProof(state),
            Next::Enrol(state) => State::AwaitEnrol(state),
            Next::Login => State::AwaitHello,
            Next::Session(session) => {
                self.link.allow_large_frames();
                State::Established(session)
            }
        };
        self.read_frames(now);
    }

    /// Closes the connection because of `fault`, sending the client only what it may know. After an unusable token, the
    /// connection instead stays open for a full login.
    pub fn refuse(&mut self, fault: Fault, now: Now) {
        if matches!(self.state, State::Closed) {
            return;
        }
        if let (Some(refusal), false) = (fault.refusal(), self.is_established()) {
            self.link.send(frame::encode(Opcode::Error, &codec::encode(&refusal)), now);
        }
        // Accept only HELLO from now on, so that one connection cannot try several tokens.
        if fault.refusal() == Some(Refusal::Token) && matches!(self.state, State::Working) {
            self.link.mark_alive(now);
            self.state = State::AwaitHello;
            return self.read_frames(now);
        }
        self.state = State::Closed;
        self.events.push_back(Event::Closed(fault));
    }

    /// Queues a message for the client. Does nothing unless a session is established and the client supports the
    /// message.
    ///
    /// # Errors
    /// [`Fault::LocalSessionSpent`] if encryption fails, or [`Fault::LocalTooLong`] if the message is too long.
    pub fn say(&mut self, message: &FromGateway<'_>, now: Now) -> Result<(), Fault> {
        let (opcode, body) = message.encode();
        match &self.state {
            State::Established(session) if session.peer.takes(opcode) => self.send_record(opcode, &body, now),
            _ => Ok(()),
        }
    }

    /// Sends the client its resumption token and the list of optional messages that this gateway supports.
    ///
    /// # Errors
    /// As [`Self::say`].
    pub fn welcome(&mut self, token: [u8; 16], expires: UnixMillis, now: Now) -> Result<(), Fault> {
        self.say(&FromGateway::Token(token, expires), now)?;
        let mut taken = Abilities::of_gateway(self.kind);
        if matches!(&self.state, State::Established(session) if session.peer.takes(Opcode::Provision)) {
            taken = taken.and(Opcode::Provision);
        }
        self.say(&FromGateway::Abilities(taken), now)
    }

    /// Sends arbitrary bytes as an encrypted record, to simulate an authenticated but misbehaving gateway.
    ///
    /// # Errors
    /// As [`Self::say`].
    #[cfg(feature = "testkit")]
    pub fn say_bytes(&mut self, opcode: Opcode, body: &[u8], now: Now) -> Result<(), Fault> {
        self.send_record(opcode, body, now)
    }

    fn send_record(&mut self, opcode: Opcode, body: &[u8], now: Now) -> Result<(), Fault> {
        if let State::Established(session) = &mut self.state {
            let record = session.seal(opcode, body, now)?;
            self.link.send(record, now);
        }
        Ok(())
    }

    /// The number of received bytes that have not been processed yet.
    #[cfg(feature = "testkit")]
    #[must_use]
    pub const fn buffered(&self) -> usize {
        self.link.reader.buffered()
    }

    /// Closes the session cleanly and sends the reason to the client.
    pub fn disconnect(&mut self, farewell: DisconnectReason, now: Now) {
        let result = self.say(&FromGateway::Disconnect(farewell), now);
        self.state = State::Closed;
        self.events.extend(result.err().map(Event::Closed));
    }

    /// Closes the endpoint after the transport is lost, without emitting an event. Returns a fault if a login frame was
    /// incomplete, since the client may have miscalculated its length.
    pub fn hang_up(&mut self) -> Option<Fault> {
        match core::mem::replace(&mut self.state, State::Closed) {
            State::Established(_) | State::Working | State::Closed => None,
            _ => self.unfinished(),
        }
    }

    fn unfinished(&self) -> Option<Fault> {
        let (announced, came) = self.link.reader.unfinished()?;
        Some(Fault::Mistake(ClientProtocolError::Unfinished { announced, came }))
    }

    /// Restarts the silence timeout after the caller paused reading, so that the pause does not count against the
    /// client.
    pub const fn excuse(&mut self, now: Now) {
        self.link.mark_alive(now);
    }

    /// Whether a session is established.
    #[must_use]
    pub const fn is_established(&self) -> bool {
        matches!(self.state, State::Established(_))
    }

    /// Whether the connection is closed.
    #[must_use]
    pub const fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed)
    }

    /// Records that the caller sent a broadcast on this link, which postpones the next heartbeat.
    #[deprecated(note = "remove this call: heartbeats are independent of broadcasts")]
    pub const fn note_sent(&mut self, now: Now) {
        self.link.last_sent = now.mono;
    }

    /// Sends the gateway's time to the client. Call this before each alert, so that the client evaluates the alert
    /// correctly even after a clock change.
    pub fn tell_time(&mut self, now: Now) {
        self.time_sent_at = now.mono;
        if let Err(fault) = self.say(&FromGateway::Heartbeat(now.wall), now) {
            self.refuse(fault, now);
        }
    }

    /// When to call [`Self::handle_timeout`] next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Monotonic> {
        match &self.state {
            State::Closed | State::Working => None,
            State::Established(session) => {
                let heartbeat = self.time_sent_at + HEARTBEAT_INTERVAL;
                Some(heartbeat.min(self.link.silence_due()).min(session.expires()))
            }
            _ => Some(self.link.last_heard + LOGIN_LIMIT),
        }
    }

    /// Handles the heartbeats and timeouts that are due at `now`.
    pub fn handle_timeout(&mut self, now: Now) {
        match &self.state {
            State::Closed | State::Working => {}
            State::Established(session) => {
                if now.mono >= self.link.silence_due() {
                    return self.refuse(Fault::PeerSilent(SILENCE_LIMIT), now);
                }
                if now.mono >= session.expires() {
                    self.disconnect(DisconnectReason::Spent, now);
                    return self.events.push_back(Event::Closed(Fault::LocalSessionSpent));
                }
                if now.mono >= self.time_sent_at + HEARTBEAT_INTERVAL {
                    self.tell_time(now);
                }
            }
            _ if now.mono >= self.link.last_heard + LOGIN_LIMIT => {
                self.refuse(self.unfinished().unwrap_or(Fault::PeerSlow), now);
            }
            _ => {}
        }
    }

    /// Returns the next pending event.
    pub fn poll_event(&mut self) -> Option<Event> {
        if self.events.is_empty() {
            // Free the empty queue, because events are large and thousands of sessions may be idle.
            self.events.shrink_to_fit();
        }
        self.events.pop_front()
    }

    /// Returns the next bytes to send to the client.
    pub fn poll_transmit(&mut self) -> Option<Vec<u8>> {
        self.link.outgoing.pop_front()
    }
}
