//! The `[metrics]` configuration section.

use std::{net::SocketAddr, path::PathBuf};

use gateway_model::settings::{UnsafeSetting, is_default_secret};
use host::file;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::port::CONNECTIONS;

const USUAL_PORT: u16 = 8000;
/// Minimum token length in bytes.
const MIN_TOKEN: usize = 16;
const MAX_TOKEN: usize = 1_024;

/// The `[metrics]` section: the Prometheus and health endpoints.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricsSettings {
    /// Listen address for `/metrics` and `/health`. Both are off if unset.
    #[serde(default, deserialize_with = "gateway_model::settings::address::<_, USUAL_PORT>")]
    pub listen: Option<SocketAddr>,
    /// File containing the bearer token that every request must present.
    pub token_file: Option<PathBuf>,
}

impl MetricsSettings {
    /// Returns the number of sockets to reserve for the metrics port.
    pub fn sockets(&self) -> usize {
        self.listen.map_or(0, |_| CONNECTIONS + 2)
    }

    fn is_on_network(&self) -> bool {
        self.listen.is_some_and(|listen| !listen.ip().to_canonical().is_loopback())
    }

    /// Reads and validates the bearer token, or returns `None` if none is required.
    pub(super) fn token(&self) -> Result<Option<Zeroizing<String>>, String> {
        let Some(path) = &self.token_file else {
            let open = "listen: anyone on the network could read vitals; use 127.0.0.1, or set token_file";
            return if self.is_on_network() { Err(open.into()) } else { Ok(None) };
        };
        let wrong = |why: String| {
            format!(
                "token_file: {}: {why}; to generate a token, run: (umask 077; openssl rand -hex 32 > FILE)",
                path.display()
            )
        };
        let text =
            Zeroizing::new(file::read_text(path, MAX_TOKEN).map_err(|error| wrong(error.to_string()))?);
        let token = text.trim();
        if token.len() < MIN_TOKEN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(wrong(format!(
                "the token must have {MIN_TOKEN} ASCII characters or more, without spaces"
            )));
        }
        Ok(Some(Zeroizing::new(token.into())))
    }

    /// Returns the settings that the `production` profile rejects.
    pub fn unfit(&self) -> impl Iterator<Item = UnsafeSetting> {
        let all = [
            self.is_on_network().then_some((
                "listen",
                "vitals would cross the network without TLS; listen on 127.0.0.1, and run Prometheus or a TLS proxy on this machine",
            )),
            self.token().ok().flatten().is_some_and(|token| is_default_secret(&token)).then_some((
                "token_file",
                "the token is easy to guess, or from an example; replace it with the output of: openssl rand -hex 32",
            )),
        ];
        all.into_iter().flatten()
    }
}
