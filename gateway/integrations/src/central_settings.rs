//! The `[central]` configuration section. Builds without the `central` feature also parse it, to report that it is
//! unsupported.

use std::path::PathBuf;

use gateway_model::{exit, settings::Unfit};
use host::exit::Stop;
use serde::{Deserialize, Serialize};

/// The `[central]` section: the connection to a central server. Paths are relative to the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CentralSettings {
    pub(crate) clinic: String,
    pub(crate) nats: Vec<String>,
    #[serde(default)]
    pub(crate) allow_plain: bool,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) certificate_key: Option<PathBuf>,
}

impl CentralSettings {
    /// Returns the file paths in this section.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.certificate, &mut self.certificate_key].into_iter().flatten()
    }

    /// Returns the setting, if any, that the `production` profile rejects.
    pub fn unfit(&self) -> Option<Unfit> {
        self.allow_plain.then_some(("allow_plain", "NATS without TLS; write tls://, and delete this line"))
    }

    pub fn refusal(why: &str) -> Stop {
        exit::configuration(format!("[central]: {why}"))
    }
}
