//! Pairing: runs the code exchange while the window is open, stores a grant as the pending binding and handles
//! failures.

use alloc::{
    boxed::Box,
    string::{String, ToString},
};
use core::time::Duration;

use crypto::identity::SigningKey;
use protocol::{
    credential::{ClientKind, LoginKey},
    endpoint::pairing::{Outcome, PairingEndpoint},
    error::{Fault, Refusal},
    handshake::Channel,
    id::ClientId,
    pairing::{
        code::PairingCode,
        initiator::{Candidate, Granted},
    },
    time::Monotonic,
};
use rand_core::CryptoRng;

use super::{CODE_INTERVAL, Device, Event, binding::Binding, connection::State, refusal};
use crate::{flash::Flash, mode::Input, proximity::Proximity};

/// The time allowed for the first successful login after a gateway grants a pairing.
pub const VALIDATION_LIMIT: Duration = Duration::from_secs(600);

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    pub(super) fn pair(&mut self, now: Monotonic) {
        let near = self.proximity.poll_code();
        let Some(window) = &mut self.window else { return };
        if let Some(code) = near {
            window.enter(code);
        }
        let candidate = Candidate {
            kind: ClientKind::Wearable,
            wanted: Some(ClientId::Wearable(self.setup.id)),
            name: Some(self.setup.name.clone()),
            login: LoginKey::Ed25519(SigningKey::generate(&mut self.rng)),
            receipts: None,
        };
        let (code, time) = (window.code(), self.clock.now(now));
        let endpoint = PairingEndpoint::start(candidate, code, Channel::Plain, time, &mut self.rng);
        self.line.state = State::Pairing { endpoint: Box::new(endpoint), code, frames: 0 };
    }

    pub(super) fn handle_outcome(&mut self, outcome: Outcome, code: PairingCode, now: Monotonic) {
        let Some(window) = &mut self.window else { return self.close_connection(now) };
        let refused = match outcome {
            Ok(granted) => return self.handle_grant(granted, now),
            // The user has not entered the device's code at the gateway yet.
            Err(Fault::Refused(Refusal::CodeUnknown)) if !window.forget(code) => None,
            Err(Fault::Refused(Refusal::CodeUnknown)) => Some(refusal::CODE_NOT_OPEN.into()),
            Err(Fault::Refused(Refusal::CodeWrong { .. }) | Fault::DeniedGateway) => {
                window.forget(code);
                Some(refusal::OTHER_CODE.into())
            }
            Err(Fault::PeerFrame(_)) => Some(refusal::NO_WEARABLES_PORT.into()),
            Err(fault @ (Fault::Refused(Refusal::Busy | Refusal::Storage) | Fault::PeerSlow)) => {
                self.events.emit(Event::Disconnected(fault.to_string()));
                None
            }
            Err(fault) => Some(fault.to_string()),
        };
        self.end_pairing_attempt(refused, now);
    }

    /// Ends an unsuccessful pairing attempt. It counts towards the limit only if the peer could test a guess of the
    /// code.
    pub(super) fn end_pairing_attempt(&mut self, refused: Option<String>, now: Monotonic) {
        let could_guess = matches!(self.line.state, State::Pairing { frames: 2.., .. });
        self.close_connection(now + CODE_INTERVAL);
        if let Some(why) = refused
            && self.line.refusal.as_deref() != Some(&why)
        {
            self.events.emit(Event::Refused(why.clone()));
            self.line.refusal = Some(why);
        }
        if let Some(window) = &mut self.window {
            window.tries_left = window.tries_left.saturating_sub(could_guess.into());
            if window.is_over(now) {
                self.abandon_pairing(refusal::WINDOW_OVER, now);
            }
        }
    }

    /// Stores the grant as the pending binding, then validates it by logging in on the same connection. Storing it
    /// first ensures that a power cut cannot lose a pairing that the gateway considers complete.
    fn handle_grant(&mut self, granted: Granted, now: Monotonic) {
        let (doctor, gateway) = (granted.gateway.doctor.clone(), granted.gateway.gateway);
        let before = self.configuration.pending.replace(Binding::from(granted));
        if !self.try_commit() {
            self.configuration.pending = before;
            return self.abandon_pairing(refusal::BINDING_NOT_STORED, now);
        }
        self.window = None;
        self.ticket = None;
        self.line.refusal = None;
        self.transition(Input::Granted);
        self.events.emit(Event::Granted { doctor, gateway });
        self.line.validating = now + VALIDATION_LIMIT;
        self.log_in(now);
    }

    /// Abandons pairing and falls back to the existing binding, if any. A pending binding stays in flash and is retried
    /// at the next boot or on request.
    pub(super) fn abandon_pairing(&mut self, why: &str, now: Monotonic) {
        self.window = None;
        self.close_connection(now);
        self.refuse(why);
        self.line.refusal = Some(why.into());
        let is_bound = self.configuration.bound.is_some();
        self.transition(if is_bound { Input::FellBack } else { Input::Failed });
        self.line.try_at(now);
    }

    pub(super) fn validate_again(&mut self, now: Monotonic) {
        self.line.validating = now + VALIDATION_LIMIT;
        self.transition(Input::Retry);
        self.line.try_at(now);
    }
}
