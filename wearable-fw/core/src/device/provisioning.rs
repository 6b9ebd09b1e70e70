//! Gateway-initiated provisioning: adopts and tests a binding that the host received, and passes the gateway's
//! provisioning commands to the host.
//!
//! Each binding has a *note*: opaque host data such as the gateway's address and certificates. Both are stored in one
//! record, so a power cut cannot separate them.

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use protocol::{
    ability::Abilities, credential::ClientKind, message::FromClient, opcode::Opcode,
    pairing::initiator::Granted, time::Monotonic,
};
use rand_core::CryptoRng;

use super::{Device, Event, VALIDATION_LIMIT, binding::Binding, connection::State, refusal};
use crate::{
    flash::Flash,
    mode::{Input, Link, Mode},
    proximity::Proximity,
};

/// Login attempts allowed for testing a newly provisioned binding.
const ATTEMPTS: u8 = 3;
/// Timeout for each test login, including connecting.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(10);
/// Delay between test logins.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Extra login attempts for a device's first binding if a power cut interrupted its test.
const EXTRA_ATTEMPTS: u8 = 10;
/// Maximum provisioning commands queued for the host. Further commands get no reply.
const MAX_QUEUED_ORDERS: usize = 4;

const TEST_FAILED: &str = "login with the new configuration failed; the previous one is kept";

#[derive(Debug, Default)]
pub(super) struct Provisioning {
    takes_orders: bool,
    orders: VecDeque<Vec<u8>>,
    /// Login attempts used in the current binding test.
    attempts: u8,
    /// The deadline of the current login attempt.
    until: Option<Monotonic>,
    /// When a binding that failed its test was last retried.
    second_chance: Option<Monotonic>,
    chances_spent: u8,
}

impl Provisioning {
    pub(super) fn abilities(&self) -> Abilities {
        let usual = Abilities::of(ClientKind::Wearable);
        if self.takes_orders { usual.and(Opcode::Provision) } else { usual }
    }

    pub(super) fn queue_order(&mut self, order: &[u8]) {
        if self.takes_orders && self.orders.len() < MAX_QUEUED_ORDERS {
            self.orders.push_back(order.to_vec());
        }
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Atomically stores a grant and its host data (`note`) as the pending binding, and starts testing it. Returns
    /// false, with nothing changed, if the write fails.
    ///
    /// Success emits [`Event::Bound`]; three failed logins restore the old binding. The old session is closed first so
    /// that its messages cannot affect the new binding. After this call, [`LinkWish::HangUp`](super::LinkWish::HangUp)
    /// may also cancel a dial.
    pub fn adopt(&mut self, mut granted: Granted, note: Vec<u8>, now: Monotonic) -> bool {
        if self.configuration.erasing && !self.erase() {
            return false;
        }
        // A grant without network credentials keeps the current ones.
        granted.network = granted.network.or_else(|| self.configuration.bound.as_ref()?.network.clone());
        let (doctor, gateway) = (granted.gateway.doctor.clone(), granted.gateway.gateway);
        let before = self.configuration.pending.replace(Binding::from(granted));
        if !self.commit_notes([self.note().map(Vec::from), Some(note)]) {
            self.configuration.pending = before;
            return false;
        }
        self.window = None;
        self.line.refusal = None;
        // Disable the extra automatic attempts: a technician is present and decides whether to retry.
        (self.provisioning.second_chance, self.provisioning.chances_spent) = (None, EXTRA_ATTEMPTS);
        self.begin_test(ATTEMPTS, now);
        self.events.emit(Event::Granted { doctor, gateway });
        true
    }

    /// Returns the host data stored with the active binding, if it was provisioned.
    #[must_use]
    pub fn note(&self) -> Option<&[u8]> {
        self.note_of(self.configuration.bound.as_ref()?)
    }

    /// Returns the host data of the provisioned binding under test, which contains the address to connect to.
    #[must_use]
    pub fn tested_note(&self) -> Option<&[u8]> {
        if self.mode == Mode::Validating { self.pending_note() } else { None }
    }

    /// Replaces the host data of the active binding. Returns false and retains the old data if the write fails.
    pub fn keep_note(&mut self, note: Vec<u8>) -> bool {
        self.commit_notes([Some(note), self.pending_note().map(Vec::from)])
    }

    /// Advertises support for PROVISION messages, starting with the next full login.
    pub const fn take_orders(&mut self) {
        self.provisioning.takes_orders = true;
    }

    /// Returns the body of the next PROVISION message received from the gateway.
    pub fn poll_order(&mut self) -> Option<Vec<u8>> {
        self.provisioning.orders.pop_front()
    }

    /// Sends a PROVISION reply if a session is established.
    pub fn answer_order(&mut self, body: &[u8], now: Monotonic) {
        self.send_message(&FromClient::Provision(body), now);
    }

    /// Performs a factory reset on the gateway's command, without user confirmation. Sends `answer` only once the reset
    /// is certain to survive a power cut. Returns false, with nothing changed, if the flash write fails.
    pub fn factory_reset(&mut self, answer: &[u8], now: Monotonic) -> bool {
        self.configuration.erasing = true;
        if !self.try_commit() {
            self.configuration.erasing = false;
            return false;
        }
        self.answer_order(answer, now);
        self.reset(now);
        true
    }

    /// Returns whether the device is still retrying a first binding that was untested at boot. After a power cut, the
    /// gateway may start later than the device.
    #[must_use]
    pub fn awaits_gateway(&self) -> bool {
        self.mode == Mode::Error
            && self.pending_note().is_some()
            && self.provisioning.chances_spent < EXTRA_ATTEMPTS
    }

    /// Returns when the pairing window closes, if it is open.
    #[must_use]
    pub fn window_until(&self) -> Option<Monotonic> {
        self.window.as_ref().map(|window| window.until)
    }

    /// Closes the pairing window or leaves [`Mode::Error`]. The device returns to its existing binding, or becomes
    /// unprovisioned.
    pub fn cancel(&mut self, now: Monotonic) {
        if self.mode.next(Input::Cancelled).is_err() {
            return;
        }
        self.window = None;
        self.line.refusal = None;
        self.abort_connection(now);
        if self.configuration.bound.is_some() {
            return self.transition(Input::FellBack);
        }
        if self.configuration.pending.take().is_some() {
            self.commit_notes([None, None]);
        }
        self.transition(Input::Cancelled);
    }

    /// Returns the next deadline for [`Self::advance_binding_test`].
    pub(super) fn test_due(&self) -> Option<Monotonic> {
        let last = self.provisioning.second_chance.filter(|_| self.awaits_gateway());
        last.map(|last| last + self.setup.refused_wait).or(self.provisioning.until)
    }

    /// Counts and times out the login attempts of a binding test. Runs whenever the host polls the link.
    pub(super) fn advance_binding_test(&mut self, now: Monotonic) {
        // Retry the pending binding: if the gateway accepted it but its replies were lost, the old binding no longer
        // works.
        if (self.mode == Mode::Working(Link::Offline) || self.awaits_gateway())
            && self.pending_note().is_some()
            && self.provisioning.second_chance.is_none_or(|last| now.since(last) >= self.setup.refused_wait)
        {
            self.provisioning.second_chance = Some(now);
            self.provisioning.chances_spent = self.provisioning.chances_spent.saturating_add(1);
            self.begin_test(1, now);
        }
        if self.tested_note().is_none() {
            (self.provisioning.attempts, self.provisioning.until) = (0, None);
            return;
        }
        match (&self.line.state, self.provisioning.until) {
            (State::Waiting(at), None) if now >= *at && !self.line.hang_up => {
                self.provisioning.attempts += 1;
                self.provisioning.until = Some(now + ATTEMPT_LIMIT);
            }
            (State::Waiting(_), Some(_)) => self.end_attempt(now),
            (_, Some(until)) if now >= until => {
                self.events.emit(Event::Disconnected(refusal::GATEWAY_UNREACHABLE.into()));
                self.end_attempt(now);
            }
            _ => {}
        }
    }

    fn begin_test(&mut self, attempts: u8, now: Monotonic) {
        self.abort_connection(now);
        self.ticket = None;
        (self.provisioning.attempts, self.provisioning.until) = (ATTEMPTS - attempts, None);
        self.line.validating = now + VALIDATION_LIMIT;
        self.transition(Input::Granted);
    }

    fn end_attempt(&mut self, now: Monotonic) {
        self.provisioning.until = None;
        self.abort_connection(now);
        if self.provisioning.attempts < ATTEMPTS {
            self.line.try_at(now + RETRY_DELAY);
        } else {
            let tested = self.network().cloned();
            self.abandon_pairing(TEST_FAILED, now);
            if tested.as_ref() != self.network() {
                // The radio needs time to return to the old network.
                self.provisioning.second_chance = Some(now);
            }
        }
    }

    /// Closes the connection and cancels any dial, because the next one may use a different address.
    fn abort_connection(&mut self, now: Monotonic) {
        self.close_session(now);
        self.line.state = State::Waiting(now);
        self.line.hang_up = true;
    }

    fn pending_note(&self) -> Option<&[u8]> {
        self.note_of(self.configuration.pending.as_ref()?)
    }

    fn note_of(&self, binding: &Binding) -> Option<&[u8]> {
        self.configuration.notes.iter().find(|(of, _)| *of == binding.fingerprint()).map(|(_, note)| &**note)
    }

    /// Stores the configuration with new host data (`notes`) for the active and the pending binding, in that order.
    /// Returns whether the write succeeded.
    fn commit_notes(&mut self, notes: [Option<Vec<u8>>; 2]) -> bool {
        let both = [&self.configuration.bound, &self.configuration.pending].into_iter().zip(notes);
        let notes =
            both.filter_map(|(binding, note)| Some((binding.as_ref()?.fingerprint(), note?))).collect();
        let before = core::mem::replace(&mut self.configuration.notes, notes);
        let is_kept = self.try_commit();
        if !is_kept {
            self.configuration.notes = before;
        }
        is_kept
    }
}
