//! Settings that several crates need, and what the production profile rejects.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use host::{command_line::parse_address, nearby};
use protocol::{endpoint::gateway::Event, error::Fault};
use serde::{Deserialize, Deserializer, Serialize};

use crate::storage::Unrecorded;

/// Name of the database in the data folder.
pub const DATABASE: &str = "ward.db";

/// What is known of a gateway besides its ward.
#[derive(Debug, Clone)]
pub struct Facts {
    /// The patients' port.
    pub patients: SocketAddr,
    /// The wearables' port.
    pub wearables: SocketAddr,
    /// The port for Prometheus.
    pub metrics: Option<SocketAddr>,
    /// Under which name or address others reach this machine, if it was said.
    pub address: Option<String>,
    pub data_dir: PathBuf,
    /// What protects the database key, in words.
    pub key_protection: &'static str,
    /// What the last run could not record.
    pub left_unrecorded: Unrecorded,
    /// As `Config::is_temporary`.
    pub is_temporary: bool,
    /// Whether it is a backup that somebody looks at: nothing may be changed.
    pub is_only_shown: bool,
    /// For how long a device's code is taken.
    pub code_lifetime: Duration,
    /// Whether multicast DNS may leave this machine.
    pub mdns: bool,
    /// What it is run for.
    pub profile: Option<Profile>,
}

impl Facts {
    /// Where a port is reached from other machines. A port that was said beside the name is the patients'.
    pub fn reached_at(&self, listen: SocketAddr, is_patients: bool) -> Option<String> {
        let own = nearby::reached_at(listen)?;
        self.said_address(listen, is_patients).or_else(|| Some(own.to_string()))
    }

    /// The same as far as somebody said it.
    pub fn said_address(&self, listen: SocketAddr, is_patients: bool) -> Option<String> {
        let said = self.address.as_ref()?;
        match parse_address(said) {
            Err(_) => Some(format!("{said}:{}", listen.port())),
            Ok(whole) if is_patients => Some(whole),
            Ok(whole) => Some(format!("{}:{}", whole.rsplit_once(':')?.0, listen.port())),
        }
    }
}
/// Default port for browsers.
pub const WEB_PORT: u16 = 8443;
/// Default for how far a client's clock may be off.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(30);

/// What a gateway is run for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = GatewayProfile)]
pub enum Profile {
    /// For patients: what is unfit for them is refused.
    Production,
    /// To try things: provisioning can be simulated, and plain payloads are taken.
    Development,
}

/// Where browsers are served, if they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum WebListen {
    /// Nowhere.
    Off,
    /// At this address; port 0 takes a free one.
    At(SocketAddr),
}

impl FromStr for WebListen {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        if typed.trim().eq_ignore_ascii_case("off") {
            return Ok(Self::Off);
        }
        parse_listen(typed, WEB_PORT).map(Self::At).map_err(|why| format!("{why}; off: for nobody"))
    }
}

impl TryFrom<String> for WebListen {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<WebListen> for String {
    fn from(listen: WebListen) -> Self {
        match listen {
            WebListen::Off => "off".into(),
            WebListen::At(address) => address.to_string(),
        }
    }
}

/// A number has no unit, and is refused like a text without one: with an example.
///
/// # Errors
/// If the value is neither text nor a number.
pub fn length<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Typed {
        Text(String),
        Number(i64),
    }
    Ok(Some(match Typed::deserialize(from)? {
        Typed::Text(text) => text,
        Typed::Number(number) => number.to_string(),
    }))
}

/// Where a port listens, as people type it: an address with a port or without, or `localhost`.
///
/// # Errors
/// How it is written.
pub fn parse_listen(text: &str, usual_port: u16) -> Result<SocketAddr, String> {
    let typed = text.trim().replace("localhost", "127.0.0.1");
    // `::1:7300` is an address, too, but nobody means that one.
    let is_meant = |alone: &IpAddr| alone.is_ipv4() || alone.is_loopback() || alone.is_unspecified();
    let alone = || typed.parse().ok().filter(is_meant).map(|alone| SocketAddr::new(alone, usual_port));
    typed.parse().ok().or_else(alone).ok_or_else(|| {
        format!(
            "{text:?} is no address to listen on; write 127.0.0.1:{usual_port} for this machine alone, 0.0.0.0:{usual_port} for all \
             networks, or [::1]:{usual_port}"
        )
    })
}

/// Words of secrets that nobody has chosen.
const DEFAULTS: [&str; 12] = [
    "admin",
    "change",
    "default",
    "example",
    "hospital",
    "mosquitto",
    "passw",
    "public",
    "secret",
    "test",
    "vitalward",
    "12345",
];

/// Somebody has paired the wearable, so its patient is real.
pub const SIMULATED: Fault = Fault::PeerLimit(
    "no SIMULATED samples under the profile production; revoke the device, or start with --profile development",
);

pub fn is_simulated(event: &Event) -> bool {
    match event {
        Event::Vitals(batch) => batch.samples.iter().any(|sample| sample.simulated),
        Event::LiveSample(sample) => sample.simulated,
        _ => false,
    }
}

/// The key of a setting that is not fit for patients, and what to do.
pub type Unfit = (&'static str, &'static str);

/// Whether a password or secret is short, or from somebody's example.
pub fn is_default_secret(secret: &str) -> bool {
    let small = secret.to_lowercase();
    let mut words = small.split(|c: char| !c.is_alphanumeric());
    secret.chars().collect::<std::collections::BTreeSet<_>>().len() < 8
        || secret.len() < 12
        || words.any(|word| DEFAULTS.iter().any(|default| word.starts_with(default)))
}

/// While it is there, the folder is a second machine's and no gateway runs on it.
pub const FOLLOWS: &str = "follows.json";

/// Whether a data folder is that of a second machine.
#[must_use]
pub fn follows(folder: &Path) -> bool {
    folder.join(FOLLOWS).exists()
}

/// # Errors
/// If the text is not an address or port.
pub fn address<'de, D: Deserializer<'de>, const PORT: u16>(from: D) -> Result<Option<SocketAddr>, D::Error> {
    parse_listen(&String::deserialize(from)?, PORT).map(Some).map_err(serde::de::Error::custom)
}
