//! For a carrier that a gateway can call: a grant that came that way is adopted and tested, and the gateway's orders are handed on.
//! With the grant comes a *note*, which only the carrier understands (where the gateway is, certificates). It lies in the same record
//! as its binding, so no power cut parts the two.

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use protocol::{
    ability::Abilities, credential::ClientKind, message::FromClient, opcode::Opcode,
    pairing::initiator::Granted, time::Monotonic,
};
use rand_core::CryptoRng;

use super::{Device, Event, VALIDATION_LIMIT, binding::Binding, line::State, refusal};
use crate::{
    flash::Flash,
    mode::{Input, Link, Mode},
    proximity::Proximity,
};

/// Logins that an adopted binding is given.
const ATTEMPTS: u8 = 3;
/// For each, dialling included.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(10);
/// Between two.
const PAUSE: Duration = Duration::from_secs(1);
/// Further logins of a first binding after a power cut.
const CHANCES: u8 = 10;
/// Orders that may wait for the carrier; later ones stay unanswered.
const ORDERS: usize = 4;

const TEST_FAILED: &str = "no login with the new configuration worked; what there was before is kept";

#[derive(Debug, Default)]
pub(super) struct Provisioning {
    takes_orders: bool,
    orders: VecDeque<Vec<u8>>,
    /// Of the test that is under way.
    attempts: u8,
    /// The end of the attempt that is under way.
    until: Option<Monotonic>,
    /// When a binding that had failed its test was last tried all the same.
    second_chance: Option<Monotonic>,
    chances_spent: u8,
}

impl Provisioning {
    pub(super) fn abilities(&self) -> Abilities {
        let usual = Abilities::of(ClientKind::Wearable);
        if self.takes_orders { usual.and(Opcode::Provision) } else { usual }
    }

    pub(super) fn hear(&mut self, order: &[u8]) {
        if self.takes_orders && self.orders.len() < ORDERS {
            self.orders.push_back(order.to_vec());
        }
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Keeps a grant and its note as the pending binding, in one write, and tests it: three logins, then [`Event::Bound`] or back to
    /// the old one. The old session ends first, so nothing that is said in it can touch the new binding. From now on
    /// [`LinkWish::HangUp`](super::LinkWish::HangUp) may also end a dial. False: it could not be kept, and nothing changed.
    pub fn adopt(&mut self, mut granted: Granted, note: Vec<u8>, now: Monotonic) -> bool {
        if self.configuration.erasing && !self.erase() {
            return false;
        }
        // New keys do not take it off its network.
        granted.network = granted.network.or_else(|| self.configuration.bound.as_ref()?.network.clone());
        let (doctor, gateway) = (granted.gateway.doctor.clone(), granted.gateway.gateway);
        let before = self.configuration.pending.replace(Binding::from(granted));
        if !self.commit_notes([self.note().map(Vec::from), Some(note)]) {
            self.configuration.pending = before;
            return false;
        }
        self.window = None;
        self.line.refusal = None;
        // A technician stands by, and decides about further tries.
        (self.provisioning.second_chance, self.provisioning.chances_spent) = (None, CHANCES);
        self.begin_test(ATTEMPTS, now);
        self.events.tell(Event::Granted { doctor, gateway });
        true
    }

    /// The note of its binding, if that was adopted.
    #[must_use]
    pub fn note(&self) -> Option<&[u8]> {
        self.note_of(self.configuration.bound.as_ref()?)
    }

    /// The note of the binding that is being tested, if that was adopted: it says where to dial.
    #[must_use]
    pub fn tested_note(&self) -> Option<&[u8]> {
        if self.mode == Mode::Validating { self.pending_note() } else { None }
    }

    /// Replaces the note of its binding. False: the old one stands.
    pub fn keep_note(&mut self, note: Vec<u8>) -> bool {
        self.commit_notes([Some(note), self.pending_note().map(Vec::from)])
    }

    /// Announces PROVISION from the next full login on.
    pub const fn take_orders(&mut self) {
        self.provisioning.takes_orders = true;
    }

    /// The body of the next PROVISION that the gateway said in a session.
    pub fn poll_order(&mut self) -> Option<Vec<u8>> {
        self.provisioning.orders.pop_front()
    }

    /// Says a PROVISION in the session, if there is one.
    pub fn answer_order(&mut self, body: &[u8], now: Monotonic) {
        self.say(&FromClient::Provision(body), now);
    }

    /// The factory reset without a question, on the gateway's order. The answer is said only once no power cut can prevent the reset;
    /// false: the flash fails, and nothing changed.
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

    /// Whether it goes on trying a first binding that it found untested at its start: after a power cut the gateway may start later.
    #[must_use]
    pub fn awaits_gateway(&self) -> bool {
        self.mode == Mode::Error && self.pending_note().is_some() && self.provisioning.chances_spent < CHANCES
    }

    /// When the button's window closes, while it is open.
    #[must_use]
    pub fn window_until(&self) -> Option<Monotonic> {
        self.window.as_ref().map(|window| window.until)
    }

    /// Closes the button's window, or leaves [`Mode::Error`]. A binding goes on; without one the device is unprovisioned.
    pub fn cancel(&mut self, now: Monotonic) {
        if self.mode.next(Input::Cancelled).is_err() {
            return;
        }
        self.window = None;
        self.line.refusal = None;
        self.break_off(now);
        if self.configuration.bound.is_some() {
            return self.change(Input::FellBack);
        }
        if self.configuration.pending.take().is_some() {
            self.commit_notes([None, None]);
        }
        self.change(Input::Cancelled);
    }

    /// When [`Self::watch_test`] has something to do.
    pub(super) fn test_due(&self) -> Option<Monotonic> {
        let last = self.provisioning.second_chance.filter(|_| self.awaits_gateway());
        last.map(|last| last + self.setup.refused_wait).or(self.provisioning.until)
    }

    /// Counts and times the attempts, before each look at the line.
    pub(super) fn watch_test(&mut self, now: Monotonic) {
        // The gateway may have taken the new binding while its answers got lost: then the old one never works again.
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
                self.events.tell(Event::Disconnected(refusal::NOBODY_ANSWERS.into()));
                self.end_attempt(now);
            }
            _ => {}
        }
    }

    fn begin_test(&mut self, attempts: u8, now: Monotonic) {
        self.break_off(now);
        self.ticket = None;
        (self.provisioning.attempts, self.provisioning.until) = (ATTEMPTS - attempts, None);
        self.line.validating = now + VALIDATION_LIMIT;
        self.change(Input::Granted);
    }

    fn end_attempt(&mut self, now: Monotonic) {
        self.provisioning.until = None;
        self.break_off(now);
        if self.provisioning.attempts < ATTEMPTS {
            self.line.try_at(now + PAUSE);
        } else {
            let tested = self.network().cloned();
            self.fail(TEST_FAILED, now);
            if tested.as_ref() != self.network() {
                // The radio needs time to return to the old network.
                self.provisioning.second_chance = Some(now);
            }
        }
    }

    /// Ends a dial too: the next one may lead elsewhere.
    fn break_off(&mut self, now: Monotonic) {
        self.part(now);
        self.line.state = State::Waiting(now);
        self.line.hang_up = true;
    }

    fn pending_note(&self) -> Option<&[u8]> {
        self.note_of(self.configuration.pending.as_ref()?)
    }

    fn note_of(&self, binding: &Binding) -> Option<&[u8]> {
        self.configuration.notes.iter().find(|(of, _)| *of == binding.mark()).map(|(_, note)| &**note)
    }

    /// Commits with these notes for the binding and the pending one.
    fn commit_notes(&mut self, notes: [Option<Vec<u8>>; 2]) -> bool {
        let both = [&self.configuration.bound, &self.configuration.pending].into_iter().zip(notes);
        let notes = both.filter_map(|(binding, note)| Some((binding.as_ref()?.mark(), note?))).collect();
        let before = core::mem::replace(&mut self.configuration.notes, notes);
        let is_kept = self.try_commit();
        if !is_kept {
            self.configuration.notes = before;
        }
        is_kept
    }
}
