//! One connection to the gateway: dialled, inside TLS, bound to its channel. It decides nothing: who waits how long
//! before the next try is the agent's business.

use std::{io, time::Duration};

use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{
    cli::DEFAULT_GATEWAY,
    store::{Binding, Certified},
    trust::{self, Secured, Trust},
};

/// How the gateway is reached.
#[derive(Debug, Clone)]
pub struct LinkSettings {
    /// `HOST:PORT`.
    pub gateway: String,
    /// Whether somebody said so; otherwise it is where the gateway was last, and it may have moved.
    pub is_given: bool,
    /// Longest wait for TCP and TLS together.
    pub dial_limit: Duration,
    /// Wait before the next try where only the clinic can help (not paired any more, another version).
    pub patience: Duration,
}

impl LinkSettings {
    /// The usual settings for a gateway.
    #[must_use]
    pub const fn to(gateway: String) -> Self {
        Self {
            gateway,
            is_given: true,
            dial_limit: Duration::from_secs(10),
            patience: Duration::from_secs(60),
        }
    }

    /// The same where it may not have been said.
    pub(crate) fn at(gateway: Option<String>) -> Self {
        gateway.map_or_else(|| Self { is_given: false, ..Self::to(DEFAULT_GATEWAY.to_owned()) }, Self::to)
    }
}

/// No connection.
#[derive(Debug, Error)]
pub enum LinkError {
    /// Nobody answers there, or not in time.
    #[error("no connection to {address}: {source}")]
    Unreachable { address: String, source: io::Error },
    /// Somebody answers, but not the gateway that was paired. Nothing but a TLS hello was sent.
    #[error("the server at {address} does not have the pinned key")]
    Stranger { address: String },
    /// Somebody answers, but speaks no TLS 1.3.
    #[error(
        "no secure connection to {address}: no gateway's port for patients (usually 7300) answers there; check the address ({source})"
    )]
    Tls { address: String, source: io::Error },
}

/// A connection inside TLS.
#[derive(Debug)]
pub struct Connection {
    pub stream: TlsStream<TcpStream>,
    /// What its handshake says.
    pub secured: Secured,
}

/// Dials the gateway.
///
/// # Errors
/// [`LinkError`].
pub async fn dial(settings: &LinkSettings, trust: Trust) -> Result<Connection, LinkError> {
    dial_with(settings, trust, None).await
}

/// Dials the gateway that a binding pins, with its certificate if it has one.
pub(crate) async fn dial_as(settings: &LinkSettings, binding: &Binding) -> Result<Connection, LinkError> {
    dial_with(settings, Trust::Pinned(binding.gateway.tls_spki), binding.certified.as_ref()).await
}

async fn dial_with(
    settings: &LinkSettings,
    trust: Trust,
    own: Option<&Certified>,
) -> Result<Connection, LinkError> {
    let late = || {
        let said = format!("no answer within {} s", settings.dial_limit.as_secs());
        let source = io::Error::new(io::ErrorKind::TimedOut, said);
        LinkError::Unreachable { address: settings.gateway.clone(), source }
    };
    tokio::time::timeout(settings.dial_limit, Box::pin(connect(&settings.gateway, trust, own)))
        .await
        .unwrap_or_else(|_| Err(late()))
}

async fn connect(address: &str, trust: Trust, own: Option<&Certified>) -> Result<Connection, LinkError> {
    let address = || address.to_owned();
    let tls = |source| LinkError::Tls { address: address(), source };
    let unreachable = |source| LinkError::Unreachable { address: address(), source };
    let stream = TcpStream::connect(address()).await.map_err(unreachable)?;
    stream.set_nodelay(true).map_err(unreachable)?;
    let config = trust::config_as(trust, own).map_err(|error| tls(io::Error::other(error)))?;
    let connector = TlsConnector::from(config);
    let stream =
        connector.connect(trust::server_name(trust).map_err(tls)?, stream).await.map_err(|source| {
            let stranger = source
                .get_ref()
                .and_then(|inner| inner.downcast_ref::<rustls::Error>())
                .is_some_and(trust::is_stranger);
            if stranger { LinkError::Stranger { address: address() } } else { tls(source) }
        })?;
    let secured = Secured::of(stream.get_ref().1).map_err(|error| tls(io::Error::other(error)))?;
    Ok(Connection { stream, secured })
}
