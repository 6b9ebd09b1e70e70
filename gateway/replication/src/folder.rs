//! What lies in the data folder of a second machine beside a gateway's files: that it follows, and the settings of the first.

use std::{fs, io, io::ErrorKind, net::SocketAddr, path::Path, time::Duration};

use gateway_model::{
    exit,
    settings::{DATABASE, FOLLOWS, Profile},
};
use host::{
    datadir::DataDir,
    exit::{Exit, Stop},
    file,
};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::message::Equipment;

/// Stays when it has taken over.
const INHERITED: &str = "first-settings.json";
const LONGEST: usize = 4_096;

/// What a second machine remembers outside its database, which is not its own to write in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Follows {
    pub(crate) listen: SocketAddr,
    /// By the first's clock. It is written after the commit and not after each, so it never says too much.
    pub(crate) whole_until: Option<UnixMillis>,
    /// Whether the first's promises waited for this machine then.
    pub(crate) was_waited_for: bool,
    pub(crate) is_dismissed: bool,
    pub(crate) first_has: Vec<Equipment>,
}

/// Settings of the first that mean the same on another machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherited {
    /// For patients and wearables; `None`: for that machine alone.
    pub listen: [Option<SocketAddr>; 2],
    /// With the usual times, a second machine would delete what the clinic wanted to keep.
    pub keep: [Duration; 2],
    pub clock_tolerance: Duration,
    pub code_lifetime: Duration,
    pub require_post_quantum: bool,
    pub mdns: bool,
    pub profile: Option<Profile>,
}

/// Makes a new data folder that of a second machine; one that is already listens there from its next start.
///
/// # Errors
/// If the directory holds a primary or cannot be written.
pub fn begin_following(data_dir: &DataDir, listen: SocketAddr) -> Result<(), Stop> {
    let folder = data_dir.path();
    let follows = match read::<Follows>(folder, FOLLOWS)? {
        Some(follows) => Follows { listen, ..follows },
        None if folder.join(DATABASE).exists() => {
            let said = format!(
                "{0} holds a gateway. If it is the old first machine, keep its records, which may have some that the other lacks: \
                 mv {0} ~/vitalward-old, then type this again",
                folder.display()
            );
            return Err(exit::configuration(said));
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
    pub(crate) fn of(folder: &Path) -> Result<Self, Stop> {
        read(folder, FOLLOWS)?.ok_or_else(|| wrong(folder, FOLLOWS, &"it is gone"))
    }

    pub(crate) fn keep(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(FOLLOWS), &serde_json::to_vec(self)?)
    }

    /// The folder is a gateway's from now on.
    pub(crate) fn end(folder: &Path) -> Result<(), Stop> {
        fs::remove_file(folder.join(FOLLOWS)).map_err(|error| wrong(folder, FOLLOWS, &error))
    }
}

impl Inherited {
    /// # Errors
    /// If the file is unreadable or malformed.
    pub fn load(folder: &Path) -> Result<Option<Self>, Stop> {
        read(folder, INHERITED)
    }

    /// # Errors
    /// If the file cannot be accessed.
    pub fn keep(&self, folder: &Path) -> io::Result<()> {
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
    exit::in_file(Exit::Configuration, &folder.join(name), why)
}
