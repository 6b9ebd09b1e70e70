//! One attempt to pair. The new keys replace everything in storage before the login that confirms the pairing.

use patient_core::Credentials;
use protocol::{
    endpoint::pairing::PairingEndpoint,
    error::{Fault, Refusal},
    handshake::Channel,
    pairing::code::PairingCode,
};

use crate::{
    interface::{Change, Command, Effect, Request, Turn},
    storage::{self, CREDENTIALS, CredentialsEntry, Entries},
};

/// The channel and the new content of the storage, or the name of the problem.
type Outcome = Result<(Channel, Entries), &'static str>;

pub(crate) struct Pairing {
    channel: Channel,
    state: State,
}

enum State {
    Dialling(PairingCode),
    Exchanging(PairingEndpoint),
    Storing(Request, String),
}

impl Pairing {
    pub(crate) fn start(code: PairingCode, channel: Channel, turn: &mut Turn) -> Self {
        turn.emit(Effect::Dial);
        Self { channel, state: State::Dialling(code) }
    }

    /// Returns the outcome once the attempt is over.
    pub(crate) fn step(&mut self, command: &Command, payload: &[u8], turn: &mut Turn) -> Option<Outcome> {
        match (command, &mut self.state) {
            (Command::Closed, State::Dialling(_) | State::Exchanging(_)) => return Some(Err("unreachable")),
            (Command::Opened, State::Dialling(code)) => {
                let Ok(candidate) = patient_core::candidate(&mut turn.rng) else {
                    return Some(Err("incompatible"));
                };
                let endpoint =
                    PairingEndpoint::start(candidate, *code, self.channel, turn.now, &mut turn.rng);
                self.state = State::Exchanging(endpoint);
            }
            (Command::Received, State::Exchanging(endpoint)) => {
                endpoint.handle_bytes(payload, turn.now, &mut turn.rng);
            }
            (Command::Tick, State::Exchanging(endpoint)) => endpoint.handle_timeout(turn.now),
            (Command::Done { request, ok }, State::Storing(awaited, value)) if request == awaited => {
                let stored = Entries([(CREDENTIALS.to_owned(), std::mem::take(value))].into());
                return Some(if *ok { Ok((self.channel, stored)) } else { Err("storage") });
            }
            _ => {}
        }
        let State::Exchanging(endpoint) = &mut self.state else { return None };
        turn.transmit(|| endpoint.poll_transmit());
        turn.wake_at(endpoint.poll_timeout());
        let granted = match endpoint.poll_outcome()? {
            Ok(granted) => granted,
            Err(fault) => return Some(Err(problem(&fault))),
        };
        let Some(credentials) = Credentials::granted(granted) else { return Some(Err("incompatible")) };
        let entry = CredentialsEntry::of(&credentials);
        let request = turn.store(vec![Change::Clear, storage::put(CREDENTIALS, &entry)]);
        self.state = State::Storing(request, storage::json(&entry));
        None
    }
}

const fn problem(fault: &Fault) -> &'static str {
    match fault {
        Fault::Refused(Refusal::CodeWrong { tries_left: 1.. }) | Fault::DeniedGateway => "wrong",
        Fault::Refused(Refusal::CodeWrong { .. } | Refusal::CodeUnknown | Refusal::CodeForAnother) => {
            "invalid"
        }
        Fault::Refused(Refusal::PairedElsewhere { .. }) => "elsewhere",
        Fault::Refused(Refusal::Version { .. } | Refusal::Suite | Refusal::Protocol) => "incompatible",
        _ => "unreachable",
    }
}
