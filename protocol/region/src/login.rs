//! NATS connection settings and credentials.

use std::{path::PathBuf, time::Duration};

use async_nats::{Client, ConnectErrorKind, ConnectOptions, ServerAddr, rustls::ClientConfig};

/// The timeout for a response from NATS. A link that needs longer for a batch of about 20 KB is too slow for a ward.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// The unvalidated settings for connecting to NATS.
#[derive(Debug, Clone, Default)]
pub struct NatsSettings {
    /// The URL of each NATS server: `tls://HOST[:PORT]` or `nats://HOST[:PORT]`.
    pub nats: Vec<String>,
    pub allow_plain: bool,
    /// The CA certificate file for verifying the servers. `None` uses the system's CA certificates.
    pub ca: Option<PathBuf>,
    /// The client certificate file, which identifies this client to NATS.
    pub certificate: Option<PathBuf>,
    pub certificate_key: Option<PathBuf>,
}

impl NatsSettings {
    /// Validates the settings and checks that their files can be read.
    ///
    /// # Errors
    /// Returns a message that names the setting to fix.
    pub fn check(&self) -> Result<(), String> {
        self.read().map(drop)
    }

    /// Builds the TLS configuration from the current CA and client certificate files.
    ///
    /// # Errors
    /// Returns a message that names the setting to fix.
    pub fn tls(&self) -> Result<ClientConfig, String> {
        if self.certificate.is_some() != self.certificate_key.is_some() {
            return Err("certificate and certificate_key must be used together; set both".into());
        }
        let Self { ca, certificate, certificate_key, .. } = self.clone();
        mqtt::BrokerSettings { ca, certificate, certificate_key, ..mqtt::BrokerSettings::default() }.tls()
    }

    /// Connects to the first NATS server that responds.
    ///
    /// After a disconnection, the client retries each server once and then stops. The caller then connects again, which
    /// loads renewed certificates and discards stale buffered messages.
    ///
    /// # Errors
    /// Returns a message with the cause and a remedy.
    pub async fn connect(&self) -> Result<Client, String> {
        let (servers, tls) = self.read()?;
        let mut options = ConnectOptions::new()
            .ignore_discovered_servers()
            .max_reconnects(servers.len())
            .connection_timeout(REPLY_TIMEOUT)
            .request_timeout(Some(REPLY_TIMEOUT))
            .ping_interval(REPLY_TIMEOUT)
            // Enough for one snapshot from each of more than 1,000 gateways.
            .subscription_capacity(2_048);
        if let Some(tls) = tls {
            options = options.require_tls(true).tls_client_config(tls);
        }
        options.connect(servers).await.map_err(|error| {
            let remedy = match error.kind() {
                ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
                    "add this client certificate to the NATS accounts"
                }
                _ if error.to_string().to_lowercase().contains("certificate") => {
                    "check ca, certificate and this machine's clock"
                }
                _ => "check that NATS is running, and check the network",
            };
            format!("NATS cannot be reached ({error}); {remedy}")
        })
    }

    fn read(&self) -> Result<(Vec<ServerAddr>, Option<ClientConfig>), String> {
        if self.nats.iter().any(|url| url.contains('@')) {
            return Err(
                "NATS URLs must not contain a user or password; set certificate and certificate_key".into()
            );
        }
        let all_are = |scheme| self.nats.iter().all(|url| url.starts_with(scheme));
        let servers: Option<Vec<ServerAddr>> = self.nats.iter().map(|url| url.parse().ok()).collect();
        let servers = servers
            .filter(|servers| !servers.is_empty() && (all_are("tls://") || all_are("nats://")))
            .ok_or(
                "nats must be a list of URLs like [\"tls://nats1.region:4222\", \"tls://nats2.region:4222\"]",
            )?;
        match all_are("tls://") {
            true => Ok((servers, Some(self.tls()?))),
            false if self.allow_plain => Ok((servers, None)),
            false => {
                Err("nats:// sends all vitals unencrypted; use tls://, or set allow_plain = true".into())
            }
        }
    }
}
