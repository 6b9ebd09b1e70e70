//! The extra files in a replica's data directory: its replication state and the primary's settings.

use std::{fs, io, io::ErrorKind, net::SocketAddr, path::Path, time::Duration};

use gateway_model::{
    exit,
    settings::{DATABASE, Profile, REPLICA_MARKER},
};
use host::{
    datadir::DataDir,
    exit::{Exit, ExitError},
    file,
};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::message::LocalFeature;

/// The file holding the primary's settings. It remains in use after a failover.
const INHERITED: &str = "first-settings.json";
const MAX_FILE_BYTES: usize = 4_096;

/// A replica's own state. It is stored outside the database, which must mirror the primary's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaRecord {
    pub(crate) listen: SocketAddr,
    /// Time up to which the replica has all data, by the primary's clock. It is saved periodically after commits, so
    /// the true time may be later but never earlier.
    pub(crate) whole_until: Option<UnixMillis>,
    /// Whether the primary's commits were waiting for this replica at `whole_until`.
    pub(crate) was_waited_for: bool,
    pub(crate) is_dismissed: bool,
    pub(crate) first_has: Vec<LocalFeature>,
}

/// The primary's machine-independent settings, which the replica adopts on failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InheritedSettings {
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
pub fn init_replica(data_dir: &DataDir, listen: SocketAddr) -> Result<(), ExitError> {
    let folder = data_dir.path();
    let follows = match read::<ReplicaRecord>(folder, REPLICA_MARKER)? {
        Some(follows) => ReplicaRecord { listen, ..follows },
        None if folder.join(DATABASE).exists() => {
            let message = format!(
                "{0} holds a gateway's data, so a replica cannot use it. A superseded primary's data may include records that the new primary lacks, so move it aside: mv {0} ~/vitalward-old, then run this command again",
                folder.display()
            );
            return Err(exit::configuration(message));
        }
        None => ReplicaRecord {
            listen,
            whole_until: None,
            was_waited_for: false,
            is_dismissed: false,
            first_has: Vec::new(),
        },
    };
    follows.save(folder).map_err(|error| file_error(folder, REPLICA_MARKER, &error))
}

impl ReplicaRecord {
    pub(crate) fn of(folder: &Path) -> Result<Self, ExitError> {
        read(folder, REPLICA_MARKER)?
            .ok_or_else(|| file_error(folder, REPLICA_MARKER, &"the file is missing"))
    }

    pub(crate) fn save(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(REPLICA_MARKER), &serde_json::to_vec(self)?)
    }

    /// Removes the replica state file, so that the data directory starts as a primary from now on.
    pub(crate) fn end(folder: &Path) -> Result<(), ExitError> {
        fs::remove_file(folder.join(REPLICA_MARKER))
            .map_err(|error| file_error(folder, REPLICA_MARKER, &error))
    }
}

impl InheritedSettings {
    /// # Errors
    /// If the file is unreadable or malformed.
    pub fn load(folder: &Path) -> Result<Option<Self>, ExitError> {
        read(folder, INHERITED)
    }

    /// # Errors
    /// If the file cannot be accessed.
    pub fn keep(&self, folder: &Path) -> io::Result<()> {
        file::write_private(&folder.join(INHERITED), &serde_json::to_vec(self)?)
    }
}

fn read<T: DeserializeOwned>(folder: &Path, name: &str) -> Result<Option<T>, ExitError> {
    let path = folder.join(name);
    // An inaccessible directory is reported with a clearer error when the data directory is opened.
    if !path.exists() {
        return Ok(None);
    }
    let read = file::read(&path, MAX_FILE_BYTES).and_then(|text| Ok(serde_json::from_slice(&text)?));
    match read {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| file_error(folder, name, &error)),
    }
}

fn file_error(folder: &Path, name: &str, why: &dyn std::fmt::Display) -> ExitError {
    exit::in_file(Exit::Configuration, &folder.join(name), why)
}
