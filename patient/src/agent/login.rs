//! A login in progress, which one task can start and another can complete.

use std::{collections::VecDeque, sync::Arc};

use host::{Clock, entropy::system_rng};
use protocol::{
    credential::ClientKind,
    endpoint::client::{ClientEndpoint, Event},
    handshake::{ClientOptions, resume::Ticket},
    time::ClockFlag,
};

use super::{AgentError, Link};
use crate::{
    link::Connection,
    store::{Binding, abilities},
    wording,
};

pub(crate) struct Login {
    pub(crate) link: Link,
    pub(super) post_quantum: bool,
    /// Events already read from the connection but not yet handled.
    pub(super) heard: VecDeque<Event>,
}

impl Login {
    pub(crate) fn begin(
        binding: &Binding,
        connection: Connection,
        ticket: Option<Ticket>,
        clock: Clock,
    ) -> Result<Self, AgentError> {
        let Connection { stream, secured } = connection;
        let terms = ClientOptions {
            life: binding.life.clone(),
            abilities: abilities(),
            ..ClientOptions::of(ClientKind::Patient, secured.channel, ClockFlag::Unsynced)
        };
        let (identity, gateway) = (Arc::clone(&binding.identity), binding.gateway.clone());
        let endpoint =
            ClientEndpoint::connect(identity, gateway, ticket, terms, clock.now(), &mut system_rng())
                .map_err(|fault| AgentError::Protocol(wording::sentence(&fault.to_string())))?;
        Ok(Self {
            link: Link::new(stream, endpoint, clock),
            post_quantum: secured.post_quantum,
            heard: VecDeque::new(),
        })
    }
}
