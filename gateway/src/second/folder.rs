//! What lies in the data folder of a second machine beside a gateway's files: that it follows, and the settings of the first.

use std::{
    fs,
    io::{self, ErrorKind},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::Path,
    time::Duration,
};

use host::{
    datadir::DataDir,
    exit::{Exit, Stop},
    file,
};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::message::Equipment;
use crate::{
    app::DATABASE,
    config::{Config, Profile},
    keyfile,
    store::retention::Keep,
};

/// While it is there, the folder is a second machine's and no gateway runs on it.
const FOLLOWS: &str = "follows.json";
/// Stays when it has taken over.
const INHERITED: &str = "first-settings.json";
const LONGEST: usize = 4_096;

/// What a second machine remembers outside its database, which is not its own to write in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Follows {
    pub(super) listen: SocketAddr,
    /// By the first's clock. It is written after the commit and not after each, so it never says too much.
    pub(super) whole_until: Option<UnixMillis>,
    /// Whether the first's promises waited for this machine then.
    pub(super) was_waited_for: bool,
    pub(super) is_dismissed: bool,
    pub(super) first_has: Vec<Equipment>,
}

/// Settings of the first that mean the same on another machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Inherited {
    /// For patients and wearables; `None`: for that machine alone.
    listen: [Option<SocketAddr>; 2],
    /// With the usual times, a second machine would delete what the clinic wanted to keep.
    keep: [Duration; 2],
    clock_tolerance: Duration,
    code_lifetime: Duration,
    require_post_quantum: bool,
    mdns: bool,
    profile: Option<Profile>,
}

/// Whether a data folder is that of a second machine.
#[must_use]
pub fn follows(folder: &Path) -> bool {
    folder.join(FOLLOWS).exists()
}

/// Makes a new data folder that of a second machine; one that is already listens there from its next start.
pub(crate) fn begin_following(data_dir: &DataDir, listen: SocketAddr) -> Result<(), Stop> {
    let folder = data_dir.path();
    let follows = match read::<Follows>(folder, FOLLOWS)? {
        Some(follows) => Follows { listen, ..follows },
        None if folder.join(DATABASE).exists() => {
            let said = format!(
                "{0} holds a gateway. If it is the old first machine, keep its records, which may have some that the other lacks: \
                 mv {0} ~/vitalward-old, then type this again",
                folder.display()
            );
            return Err(Stop::new(Exit::Configuration, said));
        }
        None => Follows {
            listen,
            whole_until: None,
            was_waited_for: false,
            is_dismissed: false,
            first_has: Vec::new(),
        },
    };
    follows.keep(folder).map_err(|error| wrong(folder, FOLLOWS, &error))
}

impl Follows {
    pub(super) fn of(folder: &Path) -> Result<Self, Stop> {
        read(folder, FOLLOWS)?.ok_or_else(|| wrong(folder, FOLLOWS, &"it is gone"))
    }

    pub(super) fn keep(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(FOLLOWS), &serde_json::to_vec(self)?)
    }

    /// The folder is a gateway's from now on.
    pub(super) fn end(folder: &Path) -> Result<(), Stop> {
        fs::remove_file(folder.join(FOLLOWS)).map_err(|error| wrong(folder, FOLLOWS, &error))
    }
}

impl Inherited {
    pub(super) fn of(config: &Config) -> Self {
        let elsewhere = |listen: SocketAddr| {
            let any: IpAddr =
                if listen.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
            (!listen.ip().is_loopback()).then(|| SocketAddr::new(any, listen.port()))
        };
        Self {
            listen: [config.listen, config.wearable_listen].map(elsewhere),
            keep: [config.keep.all, config.keep.some],
            clock_tolerance: config.clock_tolerance,
            code_lifetime: config.code_lifetime,
            require_post_quantum: config.require_post_quantum,
            mdns: config.mdns,
            profile: config.profile,
        }
    }

    pub(super) fn keep(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(INHERITED), &serde_json::to_vec(self)?)
    }
}

/// Puts the first machine's settings in the place of the defaults, in a folder that has followed one.
pub(crate) fn inherit(config: &mut Config) -> Result<(), Stop> {
    let Some(first) = read::<Inherited>(&config.data_dir, INHERITED)? else { return Ok(()) };
    let ([patients, wearables], [all, some]) = (first.listen, first.keep);
    config.listen = patients.unwrap_or(config.listen);
    config.wearable_listen = wearables.unwrap_or(config.wearable_listen);
    config.keep = Keep { all, some };
    (config.clock_tolerance, config.code_lifetime) = (first.clock_tolerance, first.code_lifetime);
    (config.require_post_quantum, config.mdns) = (first.require_post_quantum, first.mdns);
    config.profile = first.profile;
    Ok(())
}

impl Equipment {
    pub(super) fn of(config: &Config) -> Vec<Self> {
        let all = [
            (Self::Channels, !config.channels.is_empty()),
            (Self::Brokers, !config.mqtt.is_empty()),
            (Self::OldDevices, config.legacy.listen.is_some()),
            (Self::Metrics, config.metrics.listen.is_some()),
            (Self::Scores, config.score.is_some()),
            (Self::KeyProtection, keyfile::takes_secret(&config.data_dir)),
        ];
        all.into_iter().filter_map(|(one, is_there)| is_there.then_some(one)).collect()
    }
}

fn read<T: DeserializeOwned>(folder: &Path, name: &str) -> Result<Option<T>, Stop> {
    let path = folder.join(name);
    // A folder that cannot be looked into is refused, in better words, by whoever opens it.
    if !path.exists() {
        return Ok(None);
    }
    let read = file::read(&path, LONGEST).and_then(|text| Ok(serde_json::from_slice(&text)?));
    match read {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| wrong(folder, name, &error)),
    }
}

fn wrong(folder: &Path, name: &str, why: &dyn std::fmt::Display) -> Stop {
    Stop::new(Exit::Configuration, format!("{}: {why}", folder.join(name).display()))
}
