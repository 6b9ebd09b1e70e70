//! The keys with which the client logs in, and the rotation of the gateway's keys.

use alloc::{sync::Arc, vec::Vec};

use crypto::identity::VerifyingKey;
use protocol::{
    ability::Abilities,
    credential::{ClientIdentity, ClientKind, PinnedGateway},
    endpoint::client::ClientEndpoint,
    error::Fault,
    handshake::{Channel, ClientOptions, resume::Ticket},
    id::PatientId,
    incarnation::SignedIncarnation,
    message::DisconnectReason,
    opcode::Opcode,
    time::{ClockFlag, Now},
};
use rand_core::CryptoRng;

use crate::{Cause, Client, StorageRequest, storage::Then};

/// The patient's keys and the pinned gateway.
#[derive(Debug, Clone)]
pub struct Credentials {
    pub patient: PatientId,
    pub identity: Arc<ClientIdentity>,
    pub gateway: PinnedGateway,
    /// The gateway's previous alert keys, oldest first. Used only to verify data stored before a key rotation.
    pub former: Vec<VerifyingKey>,
    /// The gateway's latest known incarnation, which changes at each restore or failover.
    pub life: SignedIncarnation,
}

impl Credentials {
    /// Begins a login on `channel`: a resumption if there is a ticket, and otherwise a full login.
    ///
    /// # Errors
    /// As [`ClientEndpoint::connect`].
    pub fn log_in(
        &self,
        channel: Channel,
        ticket: Option<Ticket>,
        now: Now,
        rng: &mut impl CryptoRng,
    ) -> Result<ClientEndpoint, Fault> {
        let terms = ClientOptions {
            life: self.life.clone(),
            abilities: abilities(),
            ..ClientOptions::of(ClientKind::Patient, channel, ClockFlag::Unsynced)
        };
        ClientEndpoint::connect(Arc::clone(&self.identity), self.gateway.clone(), ticket, terms, now, rng)
    }
}

/// Returns the message types that this client announces. A session ticket is valid only with the list it was issued
/// for.
#[must_use]
pub fn abilities() -> Abilities {
    Abilities::of(ClientKind::Patient).and(Opcode::Provision)
}

impl Client {
    /// Stores the gateway's new keys. If that fails, the old keys stay valid, and the next session delivers the new ones
    /// again.
    pub(crate) fn rotate_keys(&mut self, gateway: PinnedGateway) {
        let mut next = Credentials { gateway, ..self.credentials.clone() };
        if next.gateway.alerts != self.credentials.gateway.alerts {
            next.former.push(self.credentials.gateway.alerts.clone());
        }
        // Delete the session ticket first, because it would resume a session under the old keys.
        self.store(StorageRequest::DropTicket, Then::StoreKeys(next));
    }

    /// Switches to stored keys. The next login confirms the change to the gateway.
    pub(crate) fn use_keys(&mut self, next: Credentials) {
        self.credentials = next;
        self.end(Cause::NewKeys, Some(DisconnectReason::Spent));
    }
}
