//! What lies in the data folder of a second machine beside a gateway's files: that it follows, and the settings of the first.

use std::{
    fs,
    io::{self, ErrorKind},
    net::SocketAddr,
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
use crate::{app::DATABASE, config::Profile};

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
pub(crate) struct Inherited {
    /// For patients and wearables; `None`: for that machine alone.
    pub(crate) listen: [Option<SocketAddr>; 2],
    /// With the usual times, a second machine would delete what the clinic wanted to keep.
    pub(crate) keep: [Duration; 2],
    pub(crate) clock_tolerance: Duration,
    pub(crate) code_lifetime: Duration,
    pub(crate) require_post_quantum: bool,
    pub(crate) mdns: bool,
    pub(crate) profile: Option<Profile>,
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
    pub(crate) fn load(folder: &Path) -> Result<Option<Self>, Stop> {
        read(folder, INHERITED)
    }

    pub(super) fn keep(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(INHERITED), &serde_json::to_vec(self)?)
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
