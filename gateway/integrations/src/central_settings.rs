//! The `[central]` configuration section. Builds without the `central` feature also parse it, to report that it is
//! unsupported.

use std::path::PathBuf;

use gateway_model::{exit, settings::UnsafeSetting};
use host::exit::ExitError;
use serde::{Deserialize, Serialize};

/// The `[central]` section: the connection to a central server. Paths are relative to the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CentralSettings {
    /// The name under which the central server has registered this clinic.
    pub(crate) clinic: String,
    /// The NATS URLs of the clinic's leaf node, or of the central server's nodes.
    pub(crate) nats: Vec<String>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    pub(crate) allow_plain: bool,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    pub(crate) ca: Option<PathBuf>,
    /// A PEM file with the gateway's client certificate.
    pub(crate) certificate: Option<PathBuf>,
    /// A PEM file with the client certificate's private key, without a passphrase.
    pub(crate) certificate_key: Option<PathBuf>,
}

impl CentralSettings {
    /// Returns the file paths in this section.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.certificate, &mut self.certificate_key].into_iter().flatten()
    }

    /// Returns the setting, if any, that the `production` profile rejects.
    pub fn unfit(&self) -> Option<UnsafeSetting> {
        self.allow_plain.then_some((
            "allow_plain",
            "the NATS connection may be unencrypted; use a tls:// URL, and remove allow_plain",
        ))
    }

    pub fn refusal(why: &str) -> ExitError {
        exit::configuration(format!("[central]: {why}"))
    }
}
