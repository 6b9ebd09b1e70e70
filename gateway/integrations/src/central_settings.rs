//! `[central]` of the settings file. It is known also to a gateway that was built without the bridge, which then says so.

use std::path::PathBuf;

use gateway_model::{exit, settings::Unfit};
use host::exit::Stop;
use serde::{Deserialize, Serialize};

/// `[central]`. Files lie beside the settings file.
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
    /// The files that it names.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.certificate, &mut self.certificate_key].into_iter().flatten()
    }

    /// What the profile `production` refuses of it.
    pub fn unfit(&self) -> Option<Unfit> {
        self.allow_plain.then_some(("allow_plain", "NATS without TLS; write tls://, and delete this line"))
    }

    pub fn refusal(why: &str) -> Stop {
        exit::configuration(format!("[central]: {why}"))
    }
}
