//! Where NATS is and how to get in.

use std::{path::PathBuf, time::Duration};

use async_nats::{Client, ConnectErrorKind, ConnectOptions, ServerAddr, rustls::ClientConfig};

/// For an answer of NATS. A link that takes longer for a batch of some 20 KB is too slow for a ward.
const PATIENCE: Duration = Duration::from_secs(5);

/// What somebody wrote about NATS.
#[derive(Debug, Clone, Default)]
pub struct Login {
    /// `tls://HOST[:PORT]` or `nats://HOST[:PORT]`, of each server that may be called.
    pub nats: Vec<String>,
    pub allow_plain: bool,
    /// Who signed their certificates; `None`: an authority of the system.
    pub ca: Option<PathBuf>,
    /// The client's own, by which NATS knows it.
    pub certificate: Option<PathBuf>,
    pub certificate_key: Option<PathBuf>,
}

impl Login {
    /// Checks it, and that its files can be read.
    ///
    /// # Errors
    /// What to mend.
    pub fn check(&self) -> Result<(), String> {
        self.read().map(drop)
    }

    /// Its authority and certificate, as the files are now.
    ///
    /// # Errors
    /// What to mend.
    pub fn tls(&self) -> Result<ClientConfig, String> {
        if self.certificate.is_some() != self.certificate_key.is_some() {
            return Err("certificate and certificate_key go together; set both".into());
        }
        let Self { ca, certificate, certificate_key, .. } = self.clone();
        mqtt::Login { ca, certificate, certificate_key, ..mqtt::Login::default() }.tls()
    }

    /// Calls the servers until one answers. When the connection breaks, each is tried once more, and then the client ends: its owner calls
    /// again, and so reads renewed certificates, and nothing old waits in a buffer.
    ///
    /// # Errors
    /// Why not, and what to do.
    pub async fn connect(&self) -> Result<Client, String> {
        let (servers, tls) = self.read()?;
        let mut options = ConnectOptions::new()
            .ignore_discovered_servers()
            .max_reconnects(servers.len())
            .connection_timeout(PATIENCE)
            .request_timeout(Some(PATIENCE))
            .ping_interval(PATIENCE)
            // More than a picture of each of a thousand gateways.
            .subscription_capacity(2_048);
        if let Some(tls) = tls {
            options = options.require_tls(true).tls_client_config(tls);
        }
        options.connect(servers).await.map_err(|error| {
            let mend = match error.kind() {
                ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
                    "its accounts must name this certificate"
                }
                _ if error.to_string().to_lowercase().contains("certificate") => {
                    "see to ca, certificate and this machine's clock"
                }
                _ => "see whether it runs, and to the network",
            };
            format!("NATS cannot be reached ({error}); {mend}")
        })
    }

    fn read(&self) -> Result<(Vec<ServerAddr>, Option<ClientConfig>), String> {
        if self.nats.iter().any(|url| url.contains('@')) {
            return Err("no password belongs in this file; set certificate and certificate_key".into());
        }
        let all_are = |scheme| self.nats.iter().all(|url| url.starts_with(scheme));
        let servers: Option<Vec<ServerAddr>> = self.nats.iter().map(|url| url.parse().ok()).collect();
        let servers = servers
            .filter(|servers| !servers.is_empty() && (all_are("tls://") || all_are("nats://")))
            .ok_or("nats is written like [\"tls://nats1.region:4222\", \"tls://nats2.region:4222\"]")?;
        match all_are("tls://") {
            true => Ok((servers, Some(self.tls()?))),
            false if self.allow_plain => Ok((servers, None)),
            false => Err(
                "over nats:// everybody on the way reads all vitals; write tls://, or set allow_plain = true"
                    .into(),
            ),
        }
    }
}
