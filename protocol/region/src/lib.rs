//! The messages between gateways and the central server, and their NATS connection. This crate uses neither side's
//! database.
//!
//! | subject | message | delivery |
//! |---|---|---|
//! | `vitalward.from.NAME.records` | a [`Batch`] | stored and acknowledged by the NATS stream |
//! | `vitalward.from.NAME.now` | a [`ClinicSnapshot`] | bypasses the stream, so a backlog cannot delay it |
//! | `vitalward.to.NAME` | the server's [`SnapshotReply`] | also bypasses the stream |

mod batch;
mod login;
mod rate;
mod snapshot;

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

pub use self::{
    batch::{Batch, MAX_BATCH_ROWS, MAX_BATCH_SAMPLES, MAX_ROW_BYTES, Record, Row},
    login::NatsSettings,
    rate::UploadRate,
    snapshot::{Alarm, Bed, ClinicSnapshot, MAX_SNAPSHOT_ALARMS, MAX_SNAPSHOT_BEDS, Priority, SnapshotReply},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    ALL_SNAPSHOTS as ALL_PICTURES, ClinicSnapshot as Picture, MAX_BATCH_ROWS as MOST_ROWS,
    MAX_BATCH_SAMPLES as MOST_SAMPLES, MAX_MESSAGE_BYTES as MOST_BYTES, MAX_ROW_BYTES as MOST_TEXT,
    MAX_SNAPSHOT_ALARMS as MOST_ALARMS, MAX_SNAPSHOT_BEDS as MOST_BEDS, NatsSettings as Login,
    PerStream as Both, SnapshotReply as Answer,
};

/// The NATS wildcard subject for all clinics' batches.
pub const ALL_RECORDS: &str = "vitalward.from.*.records";
/// The NATS wildcard subject for all clinics' ward snapshots.
pub const ALL_SNAPSHOTS: &str = "vitalward.from.*.now";
/// The maximum message size in bytes, which is the default limit of NATS.
pub const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// The format version, sent as the first byte of every message.
const FORMAT_VERSION: u8 = 1;

/// A gateway's name at the central server. NATS permissions reserve each name's subjects for that gateway, so the
/// subject identifies a message's sender.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Name(String);

impl Name {
    /// Extracts the sending gateway's name from a NATS subject.
    #[must_use]
    pub fn of_subject(subject: &str) -> Option<Self> {
        subject.strip_prefix("vitalward.from.")?.split_once('.')?.0.parse().ok()
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The NATS subject for this gateway's batches.
    #[must_use]
    pub fn records(&self) -> String {
        ALL_RECORDS.replace('*', &self.0)
    }

    /// The NATS subject for this gateway's ward snapshots.
    #[must_use]
    pub fn pictures(&self) -> String {
        ALL_SNAPSHOTS.replace('*', &self.0)
    }

    /// The NATS subject for the central server's replies to this gateway's snapshots.
    #[must_use]
    pub fn answers(&self) -> String {
        format!("vitalward.to.{self}")
    }
}

impl FromStr for Name {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fits = (1..=32).contains(&text.len())
            && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        fits.then(|| Self(text.into())).ok_or(
            "a clinic's name must have 1 to 32 lower-case letters, digits and hyphens, such as \"north-2\"",
        )
    }
}

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A cursor or count for each of a gateway's two streams: samples and journal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PerStream {
    pub samples: u64,
    pub journal: u64,
}

impl PerStream {
    /// Combines two values by applying `with` to each stream separately.
    #[must_use]
    pub fn each(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self { samples: with(self.samples, other.samples), journal: with(self.journal, other.journal) }
    }

    /// Whether `self` exceeds `other` in either stream.
    #[must_use]
    pub const fn passes(self, other: Self) -> bool {
        self.samples > other.samples || self.journal > other.journal
    }
}

/// An upper bound for cursors and incarnations. No gateway reaches it, and it is safe for database sums and JSON
/// numbers.
const MAX_CURSOR: u64 = 1 << 52;

fn pack(plain: &[u8]) -> Result<Vec<u8>, String> {
    let packed = zstd::bulk::compress(plain, 1).map_err(|error| error.to_string())?;
    Ok([&[FORMAT_VERSION], packed.as_slice()].concat())
}

fn unpack(message: &[u8], limit: usize) -> Result<Vec<u8>, String> {
    match message.split_first() {
        Some((&FORMAT_VERSION, packed)) => zstd::bulk::decompress(packed, limit)
            .map_err(|_| format!("a message is damaged, or has more than {limit} bytes")),
        _ => Err("a message has an unsupported format; if a gateway sent it, update central".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_must_be_one_subject_token_without_wildcards() {
        let name: Name = "north-2".parse().unwrap();
        assert_eq!(Name::of_subject(&name.records()), Some(name));
        for bad in ["", "*", ">", "a.b", "a b", "North", &"n".repeat(33)] {
            assert!(bad.parse::<Name>().is_err(), "{bad}");
        }
    }

    #[test]
    fn decompression_bombs_and_unknown_formats_are_rejected() {
        let bomb = pack(&vec![0; 8 * MAX_MESSAGE_BYTES]).unwrap();
        assert!(bomb.len() < 1_000 && unpack(&bomb, MAX_MESSAGE_BYTES).unwrap_err().contains("more than"));
        assert!(unpack(&[2, 0], MAX_MESSAGE_BYTES).unwrap_err().contains("update central"));
    }
}
