//! Opens a TLS connection to the gateway and derives its channel binding. Retries are left to the agent.

use std::{io, time::Duration};

use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{
    cli::DEFAULT_GATEWAY,
    store::{Binding, ClientCertificate},
    trust::{self, HandshakeInfo, Trust},
};

/// The gateway's address and the connection timeouts.
#[derive(Debug, Clone)]
pub struct LinkSettings {
    /// The gateway address, as `HOST:PORT`.
    pub gateway: String,
    /// Whether the user specified the address. Otherwise it is the default or last known one and may be outdated.
    pub is_given: bool,
    /// Combined timeout for the TCP connection and TLS handshake.
    pub dial_limit: Duration,
    /// Retry delay after a refusal that only the clinic can fix, such as a revoked pairing or a version mismatch.
    pub patience: Duration,
}

impl LinkSettings {
    /// Returns the default settings for the given gateway address.
    #[must_use]
    pub const fn to(gateway: String) -> Self {
        Self {
            gateway,
            is_given: true,
            dial_limit: Duration::from_secs(10),
            patience: Duration::from_secs(60),
        }
    }

    /// Returns the default settings, using the local default address if none is given.
    pub(crate) fn at(gateway: Option<String>) -> Self {
        gateway.map_or_else(|| Self { is_given: false, ..Self::to(DEFAULT_GATEWAY.to_owned()) }, Self::to)
    }
}

/// Why connecting to the gateway failed.
#[derive(Debug, Error)]
pub enum LinkError {
    /// The address is unreachable or the connection timed out.
    #[error("no connection to {address}: {source}")]
    Unreachable { address: String, source: io::Error },
    /// The server is not the paired gateway. Only a TLS hello was sent to it.
    #[error("the server at {address} does not have the pinned key")]
    Stranger { address: String },
    /// The server accepted the connection, but the TLS 1.3 handshake failed.
    #[error(
        "no secure connection to {address}: check that this is the gateway's patient port, usually 7300 ({source})"
    )]
    Tls { address: String, source: io::Error },
}

/// An established TLS connection to the gateway.
#[derive(Debug)]
pub struct Connection {
    pub stream: TlsStream<TcpStream>,
    /// The security properties negotiated in the TLS handshake.
    pub secured: HandshakeInfo,
}

/// Opens a TLS connection to the gateway.
///
/// # Errors
/// [`LinkError`].
pub async fn dial(settings: &LinkSettings, trust: Trust) -> Result<Connection, LinkError> {
    dial_with(settings, trust, None).await
}

/// Connects to the gateway pinned in `binding`, presenting the client certificate if there is one.
pub(crate) async fn dial_as(settings: &LinkSettings, binding: &Binding) -> Result<Connection, LinkError> {
    dial_with(settings, Trust::Pinned(binding.gateway.tls_spki), binding.certified.as_ref()).await
}

async fn dial_with(
    settings: &LinkSettings,
    trust: Trust,
    own: Option<&ClientCertificate>,
) -> Result<Connection, LinkError> {
    let late = || {
        let message = format!("no answer within {} s", settings.dial_limit.as_secs());
        let source = io::Error::new(io::ErrorKind::TimedOut, message);
        LinkError::Unreachable { address: settings.gateway.clone(), source }
    };
    tokio::time::timeout(settings.dial_limit, Box::pin(connect(&settings.gateway, trust, own)))
        .await
        .unwrap_or_else(|_| Err(late()))
}

async fn connect(
    address: &str,
    trust: Trust,
    own: Option<&ClientCertificate>,
) -> Result<Connection, LinkError> {
    let address = || address.to_owned();
    let tls = |source| LinkError::Tls { address: address(), source };
    let unreachable = |source| LinkError::Unreachable { address: address(), source };
    let stream = host::net::connect(address()).await.map_err(unreachable)?;
    stream.set_nodelay(true).map_err(unreachable)?;
    let config = trust::config_as(trust, own).map_err(|error| tls(io::Error::other(error)))?;
    let connector = TlsConnector::from(config);
    let stream =
        connector.connect(trust::server_name(trust).map_err(tls)?, stream).await.map_err(|source| {
            let stranger = source
                .get_ref()
                .and_then(|inner| inner.downcast_ref::<rustls::Error>())
                .is_some_and(trust::is_wrong_server);
            if stranger { LinkError::Stranger { address: address() } } else { tls(source) }
        })?;
    let secured = HandshakeInfo::of(stream.get_ref().1).map_err(|error| tls(io::Error::other(error)))?;
    Ok(Connection { stream, secured })
}
