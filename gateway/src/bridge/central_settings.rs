//! `[central]` of the settings file. It is known also to a gateway that was built without the bridge, which then says so.

use std::path::PathBuf;

use host::exit::{Exit, Stop};
use serde::{Deserialize, Serialize};

use crate::production::Unfit;

/// `[central]`. Files lie beside the settings file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CentralSettings {
    pub(super) clinic: String,
    pub(super) nats: Vec<String>,
    #[serde(default)]
    pub(super) allow_plain: bool,
    pub(super) ca: Option<PathBuf>,
    pub(super) certificate: Option<PathBuf>,
    pub(super) certificate_key: Option<PathBuf>,
}

impl CentralSettings {
    /// The files that it names.
    pub(crate) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.certificate, &mut self.certificate_key].into_iter().flatten()
    }

    /// What the profile `production` refuses of it.
    pub(crate) fn unfit(&self) -> Option<Unfit> {
        self.allow_plain.then_some(("allow_plain", "NATS without TLS; write tls://, and delete this line"))
    }

    pub(crate) fn refusal(why: &str) -> Stop {
        Stop::new(Exit::Configuration, format!("[central]: {why}"))
    }
}
