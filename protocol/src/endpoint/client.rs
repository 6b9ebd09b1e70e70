//! A client's end of a connection, from HELLO or RESUME to the end of the session. It trusts only the pinned gateway.

use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec::Vec};
use core::cmp::Ordering;

use crypto::{Secret, purpose};
use rand_core::CryptoRng;

use super::{LOGIN_LIMIT, Link, SILENCE_LIMIT};
use crate::{
    alert::{Alert, Audience, UnverifiedAlert},
    codec,
    consult::Private,
    credential::{ClientIdentity, ClientKind, PinnedGateway, Suite},
    delta::DeltaCodec,
    error::{Fault, Refusal},
    frame::{self, Frame},
    group::{Epoch, GroupMember},
    handshake::{
        ClientOptions, Established,
        initiator::{AwaitConfirmation, AwaitReply},
        resume::{AwaitResumeReply, Ticket},
    },
    help::HelpState,
    id::{Seq, SessionId},
    incarnation::SignedIncarnation,
    message::{DisconnectReason, FromClient, Instruction, SUPPORTS_PATIENTS, ToClient},
    opcode::Opcode,
    patient_info::{Names, OwnVitals},
    session::Session,
    time::{Monotonic, Now, UnixMillis},
    vitals::VitalsBatch,
};

/// An event that the client endpoint reports to its caller.
#[derive(Debug)]
pub enum Event {
    /// A session is established: the pinned gateway and this client have authenticated each other.
    Established {
        /// The session's ID.
        session: SessionId,
        /// The cipher suite negotiated in the original full login.
        suite: Suite,
        /// Whether the session was resumed with a token.
        resumed: bool,
        /// The gateway's time, from an authenticated message.
        gateway_time: UnixMillis,
    },
    /// A single-use ticket to store, which resumes the session later without a full login.
    Ticket {
        /// The resumption token and its key.
        ticket: Ticket,
        /// When the ticket expires.
        expires: UnixMillis,
    },
    /// A group key has arrived, so broadcasts of this epoch can now be decrypted.
    GroupKey(Epoch),
    /// A verified alert from the pinned gateway. Show it unless its ID is a duplicate, and send a receipt in either
    /// case.
    Alert {
        /// The verified alert.
        alert: Alert,
        /// The epoch of the group key that encrypted the alert, or `None` if it was sent directly in this session.
        epoch: Option<Epoch>,
    },
    /// A broadcast failed decryption or verification. The gateway will resend it when no receipt arrives.
    AlertRefused(Fault),
    /// A test broadcast. Do not show or store it; reply with a receipt, or with the reason for sending none.
    Probe(Alert),
    /// The gateway has committed all samples up to this sequence number.
    VitalsAcked(Seq),
    /// An instruction from the gateway to this device.
    Instruction(Instruction),
    /// The reason why the gateway is restricting its service to this patient client. The session continues.
    Notice(Refusal),
    /// The display names of the clinic and the patient.
    Names(Names),
    /// The latest vitals and status of the patient's own devices.
    OwnVitals(OwnVitals),
    /// The status of the patient's call for help.
    HelpState(HelpState),
    /// A messaging reply to pass to [`Thread::hear`](crate::consult::Thread::hear).
    Consult(Private),
    /// An audit reply to pass to the witness in `vitalward-audit`.
    Audit(Private),
    /// The gateway has a newer incarnation. Store it and pass it as [`ClientOptions::life`] until the next pairing.
    Life(SignedIncarnation),
    /// The gateway's new, verified keys. Discard the ticket, pin these keys and log in again, because this session
    /// still uses the old ones.
    Keys(Box<PinnedGateway>),
    /// The gateway's time, from an authenticated heartbeat.
    GatewayTime(UnixMillis),
    /// The session ended normally, because the gateway closed it or it expired.
    Disconnected(DisconnectReason),
    /// The connection was closed because of this error.
    Closed(Fault),
    /// HOME: an encoded [`HomeStatus`](crate::home::HomeStatus).
    Home(Private),
}

/// Whether a frame was authenticated as the gateway's, and so counts as a sign of life.
enum FrameOrigin {
    Gateway,
    Anybody,
}

#[derive(Debug)]
enum State {
    Resuming(AwaitResumeReply),
    AwaitReply(AwaitReply),
    AwaitConfirmation(AwaitConfirmation),
    Established { session: Session, suite: Suite, group: GroupMember, resume: Secret<purpose::ResumeKey> },
    Closed,
}

impl State {
    const fn name(&self) -> &'static str {
        match self {
            Self::Resuming(_) => "waiting for RESUME_REPLY",
            Self::AwaitReply(_) => "waiting for HELLO_REPLY",
            Self::AwaitConfirmation(_) => "waiting for KEY_VERIFICATION",
            Self::Established { .. } => "in session",
            Self::Closed => "closed",
        }
    }
}

/// The client's state machine for one connection.
#[derive(Debug)]
pub struct ClientEndpoint {
    identity: Arc<ClientIdentity>,
    pinned: PinnedGateway,
    terms: ClientOptions,
    link: Link,
    state: State,
    /// Whether the gateway's incarnation has been checked in this session.
    has_checked_incarnation: bool,
    events: VecDeque<Event>,
}

impl ClientEndpoint {
    /// Starts a connection to the pinned gateway. Resumes with `ticket` if `terms` allow its suite, and otherwise
    /// performs a full login.
    ///
    /// # Errors
    /// [`Fault::PeerSuite`] if `terms` list no suite, or one that the client kind, channel or build does not support.
    pub fn connect(
        identity: Arc<ClientIdentity>,
        pinned: PinnedGateway,
        ticket: Option<Ticket>,
        terms: ClientOptions,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Self, Fault> {
        let link = Link::new(now);
        let events = VecDeque::new();
        let mut endpoint = Self {
            identity,
            pinned,
            terms,
            link,
            state: State::Closed,
            has_checked_incarnation: false,
            events,
        };
        match ticket.filter(|ticket| endpoint.terms.suites.contains(&ticket.suite)) {
            Some(ticket) => {
                let identity = Arc::clone(&endpoint.identity);
                let (state, resume) = AwaitResumeReply::start(identity, ticket, &endpoint.terms, now, rng);
                endpoint.state = State::Resuming(state);
                endpoint.link.send(frame::encode(Opcode::Resume, &resume), now);
            }
            None => endpoint.log_in(now, rng)?,
        }
        Ok(endpoint)
    }

    fn log_in(&mut self, now: Now, rng: &mut (impl CryptoRng + ?Sized)) -> Result<(), Fault> {
        let identity = Arc::clone(&self.identity);
        let (state, hello) = AwaitReply::start(identity, self.pinned.clone(), self.terms.clone(), now, rng)?;
        self.state = State::AwaitReply(state);
        self.link.send(frame::encode(Opcode::Hello, &hello), now);
        Ok(())
    }

    /// Processes bytes received from the gateway.
    pub fn handle_bytes(&mut self, bytes: &[u8], now: Now, rng: &mut (impl CryptoRng + ?Sized)) {
        if self.is_closed() {
            return;
        }
        self.link.reader.push(bytes);
        while !self.is_closed() {
            let handled = match self.link.reader.next_frame() {
                Ok(Some(frame)) => self.handle_frame(&frame, now, rng),
                Ok(None) => return,
                Err(fault) => Err(fault.into()),
            };
            match handled {
                Ok(FrameOrigin::Gateway) => self.link.mark_alive(now),
                Ok(FrameOrigin::Anybody) => {}
                Err(fault) => self.close(fault),
            }
        }
    }

    fn handle_frame(
        &mut self,
        frame: &Frame,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<FrameOrigin, Fault> {
        let out_of_order = Fault::PeerOutOfOrder { opcode: frame.opcode, state: self.state.name() };
        match (core::mem::replace(&mut self.state, State::Closed), frame.opcode) {
            (established @ State::Established { .. }, opcode) => {
                self.state = established;
                return match (opcode, self.identity.id.kind()) {
                    (Opcode::EncMsg | Opcode::Probe, ClientKind::Patient) if SUPPORTS_PATIENTS => {
                        Ok(self.handle_broadcast(opcode, &frame.body))
                    }
                    (Opcode::EncMsg | Opcode::Probe, _) => Err(out_of_order),
                    _ => self.handle_record(frame, now).map(|()| FrameOrigin::Gateway),
                };
            }
            (State::Resuming(_), Opcode::Error) if refusal(frame) == Refusal::Token => {
                self.log_in(now, rng)?;
            }
            (_, Opcode::Error) => return Err(Fault::Refused(refusal(frame))),
            (State::Resuming(state), Opcode::ResumeReply) => {
                let established = state.handle_reply(&frame.body, now)?;
                self.establish(established);
            }
            (State::AwaitReply(state), Opcode::HelloReply) => {
                let (state, proof) = state.handle_reply(&frame.body, rng)?;
                self.link.send(frame::encode(Opcode::KeyVerification, &proof), now);
                self.state = State::AwaitConfirmation(state);
            }
            (State::AwaitConfirmation(state), Opcode::KeyVerification) => {
                let established = state.handle_confirmation(frame, now)?;
                self.establish(established);
            }
            _ => return Err(out_of_order),
        }
        Ok(FrameOrigin::Gateway)
    }

    fn establish(&mut self, established: Established) {
        let Established { session, suite, wrap, resume, resumed, peer_time, .. } = established;
        let group = GroupMember::new(self.pinned.gateway, &wrap);
        let session_id = session.id();
        self.link.allow_large_frames();
        self.state = State::Established { session, suite, group, resume };
        self.events.push_back(Event::Established {
            session: session_id,
            suite,
            resumed,
            gateway_time: peer_time,
        });
    }

    fn handle_record(&mut self, record: &Frame, now: Now) -> Result<(), Fault> {
        let State::Established { session, .. } = &mut self.state else { return Ok(()) };
        let Some(plaintext) = session.open(record, now)? else { return Ok(()) };
        // A gateway that has not announced its incarnation (LIFE) by now runs an older release. Treat it as never
        // restored from a backup.
        if !matches!(record.opcode, Opcode::SessionToken | Opcode::Abilities | Opcode::Life) {
            self.check_incarnation(SignedIncarnation::default(), now)?;
        }
        let State::Established { session, suite, group, resume } = &mut self.state else { return Ok(()) };
        let event = match ToClient::decode(record.opcode, &plaintext)? {
            ToClient::Life(life) => return self.check_incarnation(life, now),
            ToClient::Keys(next) => Event::Keys(Box::new(next.verify(&self.pinned)?)),
            ToClient::Token(issued) => Event::Ticket {
                ticket: Ticket { token: issued.token, suite: *suite, key: resume.duplicate() },
                expires: issued.expires,
            },
            ToClient::GroupKey(key) if SUPPORTS_PATIENTS => Event::GroupKey(group.handle_key(&key)?),
            ToClient::DirectMsg(alert) if SUPPORTS_PATIENTS => match alert.verify(&self.pinned.alerts)? {
                alert if alert.audience() == Audience::Drill => {
                    return Err(Fault::PeerLimit("a test broadcast must be sent as PROBE"));
                }
                alert => Event::Alert { alert, epoch: None },
            },
            ToClient::VitalsAck(seq) => Event::VitalsAcked(seq),
            ToClient::Instruction(instruction) => match self.identity.id.kind() {
                ClientKind::Wearable => Event::Instruction(instruction),
                ClientKind::Patient if record.opcode == Opcode::Provision => Event::Instruction(instruction),
                ClientKind::Patient => {
                    let state = "in session as a patient's client";
                    return Err(Fault::PeerOutOfOrder { opcode: record.opcode, state });
                }
            },
            ToClient::Abilities(abilities) => {
                session.peer = abilities;
                return Ok(());
            }
            ToClient::Notice(why) if SUPPORTS_PATIENTS => Event::Notice(why),
            ToClient::Names(names) if SUPPORTS_PATIENTS => Event::Names(names),
            ToClient::OwnVitals(vitals) if SUPPORTS_PATIENTS => Event::OwnVitals(vitals),
            ToClient::HelpState(state) if SUPPORTS_PATIENTS => Event::HelpState(state),
            ToClient::Consult(body) if SUPPORTS_PATIENTS => Event::Consult(body),
            ToClient::Audit(body) if SUPPORTS_PATIENTS => Event::Audit(body),
            ToClient::Home(body) if SUPPORTS_PATIENTS => Event::Home(body),
            // Wearable builds never decode these patient-only messages.
            ToClient::GroupKey(_)
            | ToClient::DirectMsg(_)
            | ToClient::Notice(_)
            | ToClient::Names(_)
            | ToClient::OwnVitals(_)
            | ToClient::Consult(_)
            | ToClient::Audit(_)
            | ToClient::Home(_)
            | ToClient::HelpState(_) => return Ok(()),
            ToClient::Heartbeat(time) => Event::GatewayTime(time),
            ToClient::Disconnect(farewell) => {
                self.state = State::Closed;
                Event::Disconnected(farewell)
            }
        };
        self.events.push_back(event);
        Ok(())
    }

    /// Compares the gateway's incarnation with the newest known one. If the gateway is superseded, notifies it and
    /// disconnects.
    fn check_incarnation(&mut self, announced: SignedIncarnation, now: Now) -> Result<(), Fault> {
        if core::mem::replace(&mut self.has_checked_incarnation, true) {
            return Ok(());
        }
        let since = self.terms.life.claimed();
        match announced.claimed().cmp(&since) {
            Ordering::Equal => Ok(()),
            Ordering::Greater => {
                announced.verify(&self.pinned.alerts)?;
                self.events.push_back(Event::Life(announced));
                Ok(())
            }
            Ordering::Less => {
                let known = core::mem::take(&mut self.terms.life);
                self.say(&FromClient::Life(&known), now)?;
                self.disconnect(DisconnectReason::Shutdown, now);
                Err(Fault::DeniedOldCopy { since })
            }
        }
    }

    fn handle_broadcast(&mut self, opcode: Opcode, body: &[u8]) -> FrameOrigin {
        let State::Established { group, .. } = &mut self.state else { return FrameOrigin::Anybody };
        let gateway = &self.pinned.alerts;
        let audience = if opcode == Opcode::Probe { Audience::Drill } else { Audience::Ward };
        let believed = group.open_if(opcode, body, |bytes| {
            let alert =
                UnverifiedAlert::decode(bytes).map_err(|_| Fault::PeerMalformed(opcode))?.verify(gateway)?;
            // A group member could re-encrypt a private alert for the whole group, so check the signed audience.
            if alert.audience() != audience {
                return Err(Fault::PeerLimit("only ward-wide alerts may use the group key"));
            }
            Ok(alert)
        });
        let (event, life) = match believed {
            Ok((_, probe)) if opcode == Opcode::Probe => (Event::Probe(probe), FrameOrigin::Gateway),
            // Ignore an invalid test broadcast; the gateway will notice the missing receipt.
            Err(_) if opcode == Opcode::Probe => return FrameOrigin::Anybody,
            Ok((epoch, alert)) => (Event::Alert { alert, epoch: Some(epoch) }, FrameOrigin::Gateway),
            Err(fault) => (Event::AlertRefused(fault), FrameOrigin::Anybody),
        };
        self.events.push_back(event);
        life
    }

    /// Queues a message for the gateway. Does nothing unless a session is established and the gateway supports the
    /// message.
    ///
    /// # Errors
    /// [`Fault::LocalSessionSpent`] if encryption fails, or [`Fault::LocalTooLong`] if the message is too long.
    pub fn say(&mut self, message: &FromClient<'_>, now: Now) -> Result<(), Fault> {
        let (opcode, body) = message.encode();
        if self.takes(opcode) { self.send_record(opcode, &body, now) } else { Ok(()) }
    }

    /// Sends a batch as DELTA with this session's `codec`, or as VITALS to a gateway that does not support that.
    ///
    /// # Errors
    /// As [`Self::say`]. Close the session then, because the codec is ahead of the gateway's.
    pub fn send_vitals(
        &mut self,
        batch: &VitalsBatch,
        codec: &mut DeltaCodec,
        now: Now,
    ) -> Result<(), Fault> {
        if self.takes(Opcode::Delta) {
            self.send_record(Opcode::Delta, &codec.encode(batch), now)
        } else {
            self.say(&FromClient::Vitals(batch), now)
        }
    }

    /// Whether a session is established and the gateway is known to support `opcode`.
    #[must_use]
    pub fn takes(&self, opcode: Opcode) -> bool {
        matches!(&self.state, State::Established { session, .. } if session.peer.takes(opcode))
    }

    /// Sends arbitrary bytes as an encrypted record, to simulate an authenticated but misbehaving client.
    ///
    /// # Errors
    /// As [`Self::say`].
    #[cfg(feature = "testkit")]
    pub fn say_bytes(&mut self, opcode: Opcode, body: &[u8], now: Now) -> Result<(), Fault> {
        self.send_record(opcode, body, now)
    }

    fn send_record(&mut self, opcode: Opcode, body: &[u8], now: Now) -> Result<(), Fault> {
        if let State::Established { session, .. } = &mut self.state {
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

    /// Closes the session cleanly and sends the reason to the gateway.
    pub fn disconnect(&mut self, farewell: DisconnectReason, now: Now) {
        let result = self.say(&FromClient::Disconnect(farewell), now);
        self.state = State::Closed;
        self.events.extend(result.err().map(Event::Closed));
    }

    fn close(&mut self, fault: Fault) {
        self.state = State::Closed;
        self.events.push_back(Event::Closed(fault));
    }

    /// Whether a session is established.
    #[must_use]
    pub const fn is_established(&self) -> bool {
        matches!(self.state, State::Established { .. })
    }

    /// Whether the connection is closed.
    #[must_use]
    pub const fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed)
    }

    /// When to call [`Self::handle_timeout`] next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Monotonic> {
        match &self.state {
            State::Closed => None,
            State::Established { session, .. } => {
                Some(self.link.heartbeat_due().min(self.link.silence_due()).min(session.expires()))
            }
            _ => Some(self.link.last_heard + LOGIN_LIMIT),
        }
    }

    /// Handles the heartbeats and timeouts that are due at `now`.
    pub fn handle_timeout(&mut self, now: Now) {
        match &self.state {
            State::Closed => {}
            State::Established { session, .. } => {
                if now.mono >= self.link.silence_due() {
                    self.close(Fault::PeerSilent(SILENCE_LIMIT));
                } else if now.mono >= session.expires() {
                    self.disconnect(DisconnectReason::Spent, now);
                    self.events.push_back(Event::Disconnected(DisconnectReason::Spent));
                } else if now.mono >= self.link.heartbeat_due()
                    && let Err(fault) = self.say(&FromClient::Heartbeat, now)
                {
                    self.close(fault);
                }
            }
            _ if now.mono >= self.link.last_heard + LOGIN_LIMIT => self.close(Fault::PeerSlow),
            _ => {}
        }
    }

    /// Returns the next pending event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns the next bytes to send to the gateway.
    pub fn poll_transmit(&mut self) -> Option<Vec<u8>> {
        self.link.outgoing.pop_front()
    }
}

/// Decodes the refusal in an ERROR frame. An undecodable refusal counts as a protocol mismatch.
pub(super) fn refusal(frame: &Frame) -> Refusal {
    codec::decode(&frame.body).unwrap_or(Refusal::Protocol)
}
