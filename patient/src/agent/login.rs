//! A login in progress or its session, which one task can start and another can continue.

use std::{collections::VecDeque, io};

use host::{Clock, drive::ClientLink, entropy::system_rng};
use protocol::{
    endpoint::client::{ClientEndpoint, Event},
    message::DisconnectReason,
};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::AgentError;
use crate::{link::Connection, store::Binding, wording};

pub(crate) struct Login {
    pub(crate) link: ClientLink<TlsStream<TcpStream>>,
    pub(super) post_quantum: bool,
    /// Events already read from the connection but not yet handled.
    pub(super) heard: VecDeque<Event>,
}

impl Login {
    /// Begins a full login without a running client.
    pub(crate) fn begin(binding: &Binding, connection: Connection, clock: Clock) -> Result<Self, AgentError> {
        let endpoint = binding
            .credentials()
            .log_in(
                connection.secured.channel,
                None,
                patient_core::abilities(true),
                clock.now(),
                &mut system_rng(),
            )
            .map_err(|fault| AgentError::Protocol(wording::sentence(&fault.to_string())))?;
        Ok(Self::new(connection, endpoint, clock))
    }

    pub(super) fn new(
        Connection { stream, secured }: Connection,
        endpoint: ClientEndpoint,
        clock: Clock,
    ) -> Self {
        let link = ClientLink::new(stream, endpoint, clock);
        Self { link, post_quantum: secured.post_quantum, heard: VecDeque::new() }
    }

    /// Returns the next unhandled event. Cancel-safe.
    pub(super) async fn next_event(&mut self) -> io::Result<Event> {
        match self.heard.pop_front() {
            Some(event) => Ok(event),
            None => self.link.next_event().await,
        }
    }

    pub(super) async fn close(self, farewell: DisconnectReason) {
        // A failed close is harmless, because the gateway detects the dropped connection.
        if let Err(error) = Box::pin(self.link.close(farewell)).await {
            tracing::debug!(%error, "the disconnect message may not have reached the gateway");
        }
    }
}
