//! The extra files in a replica's data directory: its replication state and the primary's settings.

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

/// The file holding the primary's settings. It remains in use after a failover.
const INHERITED: &str = "first-settings.json";
const LONGEST: usize = 4_096;

/// A replica's own state. It is stored outside the database, which must mirror the primary's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Follows {
    pub(crate) listen: SocketAddr,
    /// Time up to which the replica is complete, by the primary's clock. It is saved periodically after commits, so it
    /// never overstates.
    pub(crate) whole_until: Option<UnixMillis>,
    /// Whether the primary's commits were waiting for this replica at `whole_until`.
    pub(crate) was_waited_for: bool,
    pub(crate) is_dismissed: bool,
    pub(crate) first_has: Vec<Equipment>,
}

/// The primary's machine-independent settings, which the replica adopts on failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherited {
    /// Listen addresses for patients and wearables. `None` if the primary listens on loopback only.
    pub listen: [Option<SocketAddr>; 2],
    /// Retention periods. With the defaults, a promoted replica could delete data that the clinic chose to retain.
    pub keep: [Duration; 2],
    pub clock_tolerance: Duration,
    pub code_lifetime: Duration,
    pub require_post_quantum: bool,
    pub mdns: bool,
    pub profile: Option<Profile>,
}

/// Initialises a data directory as a replica. For an existing replica, sets the listen address for its next start.
///
/// # Errors
/// If the directory holds a primary or cannot be written.
pub fn begin_following(data_dir: &DataDir, listen: SocketAddr) -> Result<(), Stop> {
    let folder = data_dir.path();
    let follows = match read::<Follows>(folder, FOLLOWS)? {
        Some(follows) => Follows { listen, ..follows },
        None if folder.join(DATABASE).exists() => {
            let said = format!(
                "{0} holds a gateway. If it is the superseded primary, keep its data, which may include records that the new primary lacks: \
                 mv {0} ~/vitalward-old, then run this command again",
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
        read(folder, FOLLOWS)?.ok_or_else(|| wrong(folder, FOLLOWS, &"the file is missing"))
    }

    pub(crate) fn keep(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(FOLLOWS), &serde_json::to_vec(self)?)
    }

    /// Removes the replica state file, so that the data directory starts as a primary from now on.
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
    // An inaccessible directory is reported with a clearer error when the data directory is opened.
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
