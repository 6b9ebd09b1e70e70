//! What two machines of a gateway say once each knows who the other is. The first speaks, and the second answers where it says so here.
//! A message is one of these in postcard, and after it the bytes that it is about.

use std::{collections::BTreeSet, io, io::ErrorKind};

use gateway_store::{StoreError, mirror::Past};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::folder::Inherited;

/// Bytes of a file, or of hashes, in one message.
pub(crate) const CHUNK: usize = 256 << 10;
/// Far more than a file of samples can have.
pub(crate) const LONGEST_FILE: usize = 256 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FromPrimary {
    /// Answered by `FromReplica::Welcome`, and `FromReplica::Files` until one is empty.
    Hello { life: UnixMillis, schema: u32, settings: Inherited, has: Vec<Equipment> },
    /// Instead: it is the second no more. Answered by `FromReplica::Done`.
    Dismissed,
    /// With the next bytes of a file of samples.
    File { file: u64, is_whole: bool },
    /// Answered by `FromReplica::Hashes` until one is empty.
    Compare,
    /// With the content of these pages. There may be none, to say that the first is still there.
    Pages(Vec<u32>),
    /// Answered by `FromReplica::Done` when all that came is on the disk.
    Commit(Commit),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Commit {
    /// Pages that the database has.
    pub(crate) size: u32,
    /// All that the first had at this time, by its clock, has come.
    pub(crate) time: UnixMillis,
    /// Whether the first's promises wait for the second.
    pub(crate) is_waited_for: bool,
    /// Something was deleted that no log may keep.
    pub(crate) is_tidied: bool,
    /// Files of samples may have gone.
    pub(crate) sweeps: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FromReplica {
    Welcome {
        past: Option<Past>,
        has: Vec<Equipment>,
    },
    /// Numbers and sizes of files of samples that it has.
    Files(Vec<(u64, u64)>),
    /// With the hashes of its next pages.
    Hashes,
    Done,
    /// Instead of any answer: it is taking over. One of the next two follows.
    HoldOn,
    /// Instead of any answer: it is a gateway itself, whose life began then.
    Lives(UnixMillis),
    /// Instead of any answer: why it cannot go on.
    Cannot(String),
}

/// What is set up on a machine, and does not come with the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Equipment {
    Channels,
    Brokers,
    OldDevices,
    Metrics,
    Scores,
    KeyProtection,
}

impl Equipment {
    /// What the first has and the second has not, in words.
    pub(crate) fn lacking(first: &[Self], second: &[Self]) -> Vec<String> {
        let words = |lacking: &Self| match lacking {
            Self::Channels => "settings for phones and webhooks",
            Self::Brokers => "settings for MQTT",
            Self::OldDevices => "a port for old devices",
            Self::Metrics => "a port for metrics",
            Self::Scores => "settings for [score]",
            Self::KeyProtection => "a protection of its database key",
        };
        let lacking: BTreeSet<_> = first.iter().filter(|one| !second.contains(one)).collect();
        lacking.into_iter().map(words).map(Into::into).collect()
    }
}

/// Why a connection has ended.
#[derive(Debug)]
pub(crate) enum Ended {
    /// In words that follow "the second machine is behind:".
    Trouble(String),
    /// The second is taking over.
    HoldOn,
    /// The second is a gateway itself, whose life began then.
    Lives(UnixMillis),
}

impl Ended {
    pub(crate) fn said(what: impl Into<String>) -> Self {
        Self::Trouble(what.into())
    }

    pub(crate) fn nonsense() -> Self {
        Self::said(
            "what answers there is not understood; check the address, and that both run the same version",
        )
    }
}

impl From<io::Error> for Ended {
    fn from(error: io::Error) -> Self {
        Self::said(match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => "it does not answer".into(),
            ErrorKind::ConnectionRefused => "its program does not run".into(),
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                "the connection broke".into()
            }
            ErrorKind::InvalidData => return Self::nonsense(),
            _ => format!("it cannot be reached ({error})"),
        })
    }
}

impl From<StoreError> for Ended {
    fn from(error: StoreError) -> Self {
        Self::said(error.to_string())
    }
}

impl From<rustls::Error> for Ended {
    fn from(error: rustls::Error) -> Self {
        Self::said(error.to_string())
    }
}
