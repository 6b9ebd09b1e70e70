//! What gateways and their region's centre say to each other, and how both get into NATS. It knows neither's database.
//!
//! | subject | carries | way |
//! |---|---|---|
//! | `vitalward.from.NAME.records` | a [`Batch`] | through the stream, which acknowledges it |
//! | `vitalward.from.NAME.now` | a [`Picture`] | past the stream: no backlog makes it old |
//! | `vitalward.to.NAME` | an [`Answer`] to that | likewise |

mod batch;
mod login;
mod picture;

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

pub use self::{
    batch::{Batch, MOST_ROWS, MOST_SAMPLES, MOST_TEXT, Record, Row},
    login::Login,
    picture::{Alarm, Answer, Bed, MOST_ALARMS, MOST_BEDS, Picture, Priority},
};

/// All clinics' batches.
pub const ALL_RECORDS: &str = "vitalward.from.*.records";
/// All clinics' pictures.
pub const ALL_PICTURES: &str = "vitalward.from.*.now";
/// Longest message, in bytes: what NATS takes unless it is told otherwise.
pub const MOST_BYTES: usize = 1 << 20;
/// The first byte of every message.
const FORM: u8 = 1;

/// What the centre calls a gateway. NATS lets nobody else use its subjects, so this alone says whose a message is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Name(String);

impl Name {
    /// Whose subject this is.
    #[must_use]
    pub fn of_subject(subject: &str) -> Option<Self> {
        subject.strip_prefix("vitalward.from.")?.split_once('.')?.0.parse().ok()
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The subject of its batches.
    #[must_use]
    pub fn records(&self) -> String {
        ALL_RECORDS.replace('*', &self.0)
    }

    /// The subject of its pictures.
    #[must_use]
    pub fn pictures(&self) -> String {
        ALL_PICTURES.replace('*', &self.0)
    }

    /// The subject of the answers to these.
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
        fits.then(|| Self(text.into()))
            .ok_or("a clinic's name has 1 to 32 small letters, digits and hyphens, such as \"north-2\"")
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

/// A number for each of a gateway's two streams: how far, or how many.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Both {
    pub samples: u64,
    pub journal: u64,
}

impl Both {
    /// Stream by stream.
    #[must_use]
    pub fn each(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self { samples: with(self.samples, other.samples), journal: with(self.journal, other.journal) }
    }

    /// Whether it is further than the other in any stream.
    #[must_use]
    pub const fn passes(self, other: Self) -> bool {
        self.samples > other.samples || self.journal > other.journal
    }
}

/// Higher than any number of a gateway, and low enough for sums in a database and for numbers in JSON.
const HIGHEST: u64 = 1 << 52;

fn pack(plain: &[u8]) -> Result<Vec<u8>, String> {
    let packed = zstd::bulk::compress(plain, 1).map_err(|error| error.to_string())?;
    Ok([&[FORM], packed.as_slice()].concat())
}

fn unpack(message: &[u8], limit: usize) -> Result<Vec<u8>, String> {
    match message.split_first() {
        Some((&FORM, packed)) => zstd::bulk::decompress(packed, limit)
            .map_err(|_| format!("a message is damaged, or has more than {limit} bytes")),
        _ => {
            Err("a message has a form that this version does not know; if a gateway sent it, update central"
                .into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_token_of_a_subject_and_no_wildcard() {
        let name: Name = "north-2".parse().unwrap();
        assert_eq!(Name::of_subject(&name.records()), Some(name));
        for bad in ["", "*", ">", "a.b", "a b", "North", &"n".repeat(33)] {
            assert!(bad.parse::<Name>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_small_message_does_not_unpack_into_a_large_one() {
        let bomb = pack(&vec![0; 8 * MOST_BYTES]).unwrap();
        assert!(bomb.len() < 1_000 && unpack(&bomb, MOST_BYTES).unwrap_err().contains("more than"));
        assert!(unpack(&[2, 0], MOST_BYTES).unwrap_err().contains("update central"));
    }
}
