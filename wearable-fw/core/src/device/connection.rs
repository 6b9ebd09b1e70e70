//! The device's single gateway connection: dialling, [pairing](super::pairing), login, session and retries.

use alloc::{
    boxed::Box,
    string::{String, ToString},
    vec::Vec,
};
use core::time::Duration;

use protocol::{
    backoff::Backoff,
    credential::{ClientKind, PinnedGateway, Suite},
    endpoint::{
        client::{self, ClientEndpoint},
        pairing::PairingEndpoint,
    },
    error::{Fault, Refusal},
    handshake::{Channel, ClientOptions},
    id::SessionId,
    incarnation::SignedIncarnation,
    message::{DisconnectReason, FromClient},
    pacing::Pacer,
    pairing::code::PairingCode,
    time::{Monotonic, UnixMillis},
};
use rand_core::CryptoRng;

use super::{CODE_INTERVAL, Device, Event, VALIDATION_LIMIT, binding::Binding, is_connecting, refusal};
use crate::{
    flash::Flash,
    mode::{Input, Mode},
    proximity::Proximity,
};

/// Two session takeovers within this period indicate another device with the same keys.
const CLONE_DETECTION_WINDOW: Duration = Duration::from_secs(3_600);

/// The connection action that the device requests from its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkWish {
    /// No action is needed.
    Nothing,
    /// Connect to the gateway, then call [`Device::handle_connected`], or [`Device::handle_closed`] on failure.
    Dial,
    /// Send the remaining output of [`Device::poll_transmit`], then close the connection. No callback is required.
    HangUp,
}

#[derive(Debug)]
pub(super) enum State {
    /// Waiting until the given time for the next connection attempt.
    Waiting(Monotonic),
    /// The host is opening a connection.
    Dialing,
    Pairing {
        endpoint: Box<PairingEndpoint>,
        /// The pairing code used in this attempt.
        code: PairingCode,
        /// The number of frames sent. The second frame lets the peer test one guess of the pairing code.
        frames: u8,
    },
    /// Logging in, or in an established session.
    Session(Box<ClientEndpoint>),
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) state: State,
    pub(super) hang_up: bool,
    backoff: Backoff,
    /// When another device with the same keys last took over the session.
    displaced: Option<Monotonic>,
    pub(super) refusal: Option<String>,
    /// The deadline for validating the pending binding by logging in.
    pub(super) validating: Monotonic,
}

impl Connection {
    pub(super) fn new(now: Monotonic) -> Self {
        Self {
            state: State::Waiting(now),
            hang_up: false,
            backoff: Backoff::default(),
            displaced: None,
            refusal: None,
            validating: now + VALIDATION_LIMIT,
        }
    }

    pub(super) fn refusal(&self) -> Option<&str> {
        self.refusal.as_deref()
    }

    /// Schedules the next connection attempt and resets the backoff, unless an attempt is in progress.
    pub(super) fn try_at(&mut self, at: Monotonic) {
        if let State::Waiting(next) = &mut self.state {
            *next = at;
            self.backoff.reset();
        }
    }

    pub(super) fn session(&mut self) -> Option<&mut ClientEndpoint> {
        match &mut self.state {
            State::Session(endpoint) if endpoint.is_established() => Some(endpoint),
            _ => None,
        }
    }

    pub(super) fn is_established(&self) -> bool {
        matches!(&self.state, State::Session(endpoint) if endpoint.is_established())
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Returns whether the host should connect, disconnect or do nothing.
    pub fn poll_link(&mut self, now: Monotonic) -> LinkWish {
        #[cfg(feature = "provisioning")]
        self.advance_binding_test(now);
        if core::mem::take(&mut self.line.hang_up) {
            return LinkWish::HangUp;
        }
        match self.line.state {
            State::Waiting(at) if now >= at && is_connecting(self.mode) => {
                self.line.state = State::Dialing;
                self.transition(Input::Dialing);
                LinkWish::Dial
            }
            _ => LinkWish::Nothing,
        }
    }

    /// Starts pairing or login after the host has opened the requested connection.
    pub fn handle_connected(&mut self, now: Monotonic) {
        match self.line.state {
            State::Dialing if is_connecting(self.mode) => {}
            State::Dialing | State::Waiting(_) => {
                self.line.state = State::Waiting(now);
                self.line.hang_up = true;
                return;
            }
            State::Pairing { .. } | State::Session(_) => return,
        }
        self.outbox.clear();
        if self.window.is_some() {
            self.pair(now);
        } else {
            self.log_in(now);
        }
        self.pump(now);
    }

    /// Processes bytes received from the peer.
    pub fn handle_bytes(&mut self, bytes: &[u8], now: Monotonic) {
        let time = self.clock.now(now);
        match &mut self.line.state {
            State::Pairing { endpoint, .. } => endpoint.handle_bytes(bytes, time, &mut self.rng),
            State::Session(endpoint) => endpoint.handle_bytes(bytes, time, &mut self.rng),
            State::Waiting(_) | State::Dialing => return,
        }
        self.pump(now);
        self.transmit(now);
    }

    /// Handles a closed connection or a failed connection attempt.
    pub fn handle_closed(&mut self, now: Monotonic) {
        match self.line.state {
            State::Waiting(_) => {}
            State::Dialing => {
                self.line.state = State::Waiting(now);
                self.retry_after_disconnect(refusal::GATEWAY_UNREACHABLE.into(), now);
            }
            State::Pairing { .. } => {
                self.events.emit(Event::Disconnected(refusal::CLOSED.into()));
                self.end_pairing_attempt(None, now);
            }
            State::Session(_) => self.retry_after_disconnect(refusal::CLOSED.into(), now),
        }
        self.line.hang_up = false;
    }

    /// Returns the next bytes to send to the peer.
    pub fn poll_transmit(&mut self) -> Option<Vec<u8>> {
        self.drain();
        self.outbox.pop_front()
    }

    /// Returns the time at which to call [`Self::handle_timeout`] next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Monotonic> {
        let connection = match &self.line.state {
            State::Waiting(at) => is_connecting(self.mode).then_some(*at),
            State::Dialing => None,
            State::Pairing { endpoint, .. } => endpoint.poll_timeout(),
            State::Session(endpoint) => endpoint.poll_timeout(),
        };
        let upload = self.upload.filter(|_| self.line.is_established());
        let validating = (self.mode == Mode::Validating).then_some(self.line.validating);
        #[cfg(feature = "provisioning")]
        let validating = self.test_due().or(validating);
        let window = self.window.as_ref().map(|window| window.until);
        let (person, trial) = (self.controls.poll_timeout(), self.updates.poll_timeout());
        let all = [connection, upload, validating, window, person, trial, self.strips.poll_timeout()];
        all.into_iter().flatten().min()
    }

    /// Processes expired timers.
    pub fn handle_timeout(&mut self, now: Monotonic) {
        if self.controls.handle_timeout(now) {
            self.events.emit(Event::ResetAsked);
        }
        if self.updates.handle_timeout(now) {
            self.events.emit(Event::Restart);
        }
        let time = self.clock.now(now);
        match &mut self.line.state {
            State::Pairing { endpoint, .. } => endpoint.handle_timeout(time),
            State::Session(endpoint) if endpoint.poll_timeout().is_some_and(|due| now >= due) => {
                endpoint.handle_timeout(time);
            }
            _ => {}
        }
        self.pump(now);
        if self.window.as_ref().is_some_and(|window| window.is_over(now)) {
            self.abandon_pairing(refusal::WINDOW_OVER, now);
        }
        if self.mode == Mode::Validating && now >= self.line.validating {
            self.abandon_pairing(refusal::NOT_VALIDATED, now);
        }
        self.send_status_if_changed(now);
        self.transmit(now);
    }

    /// Closes the session gracefully. Call this before switching the board off.
    pub fn shut_down(&mut self, now: Monotonic) {
        self.close_session(now);
    }

    pub(super) fn close_session(&mut self, now: Monotonic) {
        let time = self.clock.now(now);
        if let Some(endpoint) = self.line.session() {
            endpoint.disconnect(DisconnectReason::Shutdown, time);
        }
        self.close_connection(now);
    }

    /// Closes the connection after its queued output and schedules a new attempt at `next`. A dial in progress
    /// continues.
    pub(super) fn close_connection(&mut self, next: Monotonic) {
        self.drain();
        self.waveforms.stop();
        self.strips.stop();
        match &mut self.line.state {
            State::Waiting(at) => *at = next,
            State::Dialing => {}
            State::Pairing { .. } | State::Session(_) => {
                self.line.state = State::Waiting(next);
                self.line.hang_up = true;
            }
        }
    }

    pub(super) fn drain(&mut self) {
        match &mut self.line.state {
            State::Pairing { endpoint, frames, .. } => {
                while let Some(bytes) = endpoint.poll_transmit() {
                    *frames = frames.saturating_add(1);
                    self.outbox.push_back(bytes);
                }
            }
            State::Session(endpoint) => {
                while let Some(bytes) = endpoint.poll_transmit() {
                    self.outbox.push_back(bytes);
                }
            }
            State::Waiting(_) | State::Dialing => {}
        }
    }

    /// Processes all pending events from the protocol endpoint.
    pub(super) fn pump(&mut self, now: Monotonic) {
        loop {
            self.drain();
            match &mut self.line.state {
                State::Pairing { endpoint, code, .. } => match (endpoint.poll_outcome(), *code) {
                    (Some(outcome), code) => self.handle_outcome(outcome, code, now),
                    (None, _) => return,
                },
                State::Session(endpoint) => match endpoint.poll_event() {
                    Some(event) => self.handle_event(event, now),
                    None => return,
                },
                State::Waiting(_) | State::Dialing => return,
            }
        }
    }

    pub(super) fn log_in(&mut self, now: Monotonic) {
        let configuration = &self.configuration;
        let is_new = self.mode == Mode::Validating;
        let binding = if is_new { &configuration.pending } else { &configuration.bound };
        let Some(binding) = binding else { return self.close_connection(now) };
        let endpoint = ClientEndpoint::connect(
            binding.identity(self.setup.id),
            binding.gateway.clone(),
            self.ticket.take(),
            ClientOptions {
                suites: self.setup.suites.clone(),
                // A new pairing accepts any incarnation of the gateway, because the user chose it explicitly.
                life: if is_new { SignedIncarnation::default() } else { configuration.life.clone() },
                #[cfg(feature = "provisioning")]
                abilities: self.provisioning.abilities(),
                ..ClientOptions::of(ClientKind::Wearable, Channel::Plain, self.clock.flag())
            },
            self.clock.now(now),
            &mut self.rng,
        );
        match endpoint {
            Ok(endpoint) => self.line.state = State::Session(Box::new(endpoint)),
            Err(fault) => self.retry_after_disconnect(fault.to_string(), now),
        }
    }

    fn handle_event(&mut self, event: client::Event, now: Monotonic) {
        match event {
            client::Event::Established { session, suite, resumed, gateway_time } => {
                if self.activate_binding(gateway_time, now) {
                    self.begin_session(session, suite, resumed, now);
                }
            }
            client::Event::Ticket { ticket, .. } => self.ticket = Some(ticket),
            client::Event::Life(life) => {
                self.configuration.life = life;
                self.try_commit();
            }
            client::Event::Keys(mut next) => self.pin_keys(&mut next, now),
            client::Event::GatewayTime(time) => self.sync_clock(time, now),
            client::Event::VitalsAcked(seq) => self.handle_acknowledgement(seq, now),
            client::Event::Instruction(instruction) => self.handle_instruction(&instruction, now),
            client::Event::Disconnected(DisconnectReason::Revoked) => self.handle_revocation(now),
            client::Event::Disconnected(farewell) => {
                self.retry_after_disconnect(farewell.to_string(), now);
                if farewell == DisconnectReason::Displaced {
                    self.handle_displacement(now);
                }
            }
            client::Event::Closed(fault) => self.handle_fault(&fault, now),
            // These events concern patient clients; wearables get no group key or alerts.
            client::Event::GroupKey(_)
            | client::Event::Alert { .. }
            | client::Event::AlertRefused(_)
            | client::Event::Probe(_)
            | client::Event::Notice(_)
            | client::Event::Names(_)
            | client::Event::OwnVitals(_)
            | client::Event::Consult(_)
            | client::Event::Audit(_)
            | client::Event::Home(_)
            | client::Event::HelpState(_) => {}
        }
    }

    /// After a login, sets the clock, activates the binding that was used and discards the other. Returns false if a
    /// new binding could not be stored.
    fn activate_binding(&mut self, gateway_time: UnixMillis, now: Monotonic) -> bool {
        if self.mode == Mode::Validating {
            self.clock.forget();
            self.configuration.floor = None;
        }
        self.sync_clock(gateway_time, now);
        if self.mode != Mode::Validating {
            // The existing binding works, so discard the abandoned pending one.
            if self.configuration.pending.take().is_some() {
                self.try_commit();
            }
            self.transition(Input::Established);
            return true;
        }
        let pending = self.configuration.pending.take();
        let gateway = |binding: &Option<Binding>| binding.as_ref().map(|binding| binding.gateway.gateway);
        // Restart the hash chain before switching, so that the new gateway never sees a reference to a batch sent to
        // the previous one.
        if gateway(&pending) != gateway(&self.configuration.bound)
            && let Err(error) = self.uplink.begin_chain(&mut self.flash)
        {
            self.events.emit(Event::Storage(error.to_string()));
        }
        let before = core::mem::replace(&mut self.configuration.bound, pending);
        let life = core::mem::take(&mut self.configuration.life);
        if !self.try_commit() {
            self.configuration.life = life;
            self.configuration.pending = core::mem::replace(&mut self.configuration.bound, before);
            self.retry_after_disconnect(refusal::BINDING_NOT_STORED.into(), now);
            return false;
        }
        self.transition(Input::Validated);
        if let Some(bound) = &self.configuration.bound {
            let (doctor, gateway) = (bound.gateway.doctor.clone(), bound.gateway.gateway);
            self.events.emit(Event::Bound { doctor, gateway });
        }
        true
    }

    /// Pins the gateway's new keys and reconnects with them. If the flash write fails, the old keys stay in use.
    fn pin_keys(&mut self, next: &mut PinnedGateway, now: Monotonic) {
        let mut exchange = |device: &mut Self| {
            device.configuration.bound.iter_mut().for_each(|bound| core::mem::swap(&mut bound.gateway, next));
        };
        exchange(self);
        if !self.try_commit() {
            return exchange(self);
        }
        self.ticket = None;
        self.close_session(now);
        self.transition(Input::Lost);
    }

    fn begin_session(&mut self, session: SessionId, suite: Suite, resumed: bool, now: Monotonic) {
        self.line.backoff.reset();
        self.line.refusal = None;
        self.status.begin_session();
        self.uplink.reconnected();
        self.pacer = Pacer::default();
        #[cfg(feature = "delta")]
        core::mem::take(&mut self.delta);
        self.expedited.iter_mut().flatten().for_each(|one| one.is_sent = false);
        self.upload = None;
        if let Some(bound) = &self.configuration.bound {
            let doctor = bound.gateway.doctor.clone();
            self.events.emit(Event::Session { session, suite, resumed, doctor });
        }
        self.send_status(now);
        self.confirm_image(now);
        self.transmit(now);
    }

    pub(super) fn sync_clock(&mut self, gateway_time: UnixMillis, now: Monotonic) {
        if let Err(refused) = self.clock.learn(gateway_time, now) {
            return self.refuse(&refused.to_string());
        }
        if let Some(floor) = self.clock.floor_to_keep(now) {
            self.clock.keep_floor(floor);
            self.configuration.floor = Some(floor);
            self.try_commit();
        }
    }

    fn handle_revocation(&mut self, now: Monotonic) {
        self.configuration.bound = None;
        self.configuration.pending = None;
        self.try_commit();
        self.ticket = None;
        self.close_connection(now);
        self.transition(Input::Revoked);
        self.refuse(refusal::REVOKED);
        self.line.refusal = Some(refusal::REVOKED.into());
    }

    /// Handles a connection fault. Faults are unauthenticated, so they never remove the binding or change the time.
    fn handle_fault(&mut self, fault: &Fault, now: Monotonic) {
        match fault {
            Fault::Refused(refusal @ (Refusal::Busy | Refusal::Storage)) => {
                self.retry_after_disconnect(refusal.to_string(), now);
                // A gateway that detects two devices with the same keys keeps the connected one and refuses the other
                // as busy.
                let has_rival =
                    self.line.displaced.is_some_and(|last| now.since(last) < CLONE_DETECTION_WINDOW);
                if has_rival && *refusal == Refusal::Busy {
                    self.refuse(refusal::SAME_KEYS);
                    self.line.refusal = Some(refusal::SAME_KEYS.into());
                }
            }
            Fault::DeniedGateway => self.retry_after_refusal(refusal::OTHER_GATEWAY.into(), now),
            Fault::DeniedOldCopy { since } => {
                self.retry_after_refusal(refusal::superseded_message(*since), now);
            }
            Fault::Refused(refusal) => {
                if matches!(refusal, Refusal::Clock { .. }) {
                    self.clock.doubt();
                }
                self.retry_after_refusal(refusal::refusal_message(refusal, self.clock.wall(now)), now);
            }
            fault => self.retry_after_disconnect(fault.to_string(), now),
        }
    }

    /// Backs off after repeated session takeovers, which indicate a cloned device. A single takeover may just be this
    /// device's own delayed login.
    fn handle_displacement(&mut self, now: Monotonic) {
        let before = self.line.displaced.replace(now);
        if before.is_some_and(|last| now.since(last) < CLONE_DETECTION_WINDOW) {
            self.retry_after_refusal(refusal::SAME_KEYS.into(), now);
        }
    }

    /// Reports a refusal and retries after a long delay: either the peer is not the gateway, or the problem needs
    /// manual action.
    fn retry_after_refusal(&mut self, sentence: String, now: Monotonic) {
        self.close_connection(now + self.setup.refused_wait);
        self.transition(Input::Lost);
        self.line.refusal = Some(sentence.clone());
        self.events.emit(Event::Refused(sentence));
    }

    /// Reports a lost connection and retries with backoff. The delay is short during pairing, because the user is
    /// waiting.
    pub(super) fn retry_after_disconnect(&mut self, reason: String, now: Monotonic) {
        let wait = self.line.backoff.wait(&mut self.rng);
        let wait = if self.window.is_some() { wait.min(CODE_INTERVAL) } else { wait };
        self.close_connection(now + wait);
        self.transition(Input::Lost);
        self.line.refusal = None;
        self.events.emit(Event::Disconnected(reason));
    }

    /// Sends a message if a session is established.
    pub(super) fn send_message(&mut self, message: &FromClient<'_>, now: Monotonic) {
        let time = self.clock.now(now);
        if let Some(endpoint) = self.line.session()
            && let Err(fault) = endpoint.say(message, time)
        {
            self.retry_after_disconnect(fault.to_string(), now);
        }
    }
}
