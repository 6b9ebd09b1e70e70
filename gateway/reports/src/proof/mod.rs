//! A file that proves who received an alert, to somebody who has nothing of the gateway but the fingerprint of its key. Its lines:
//!
//! ```text
//! {"content":{..},"signature":"128 hexadecimal digits"}
//! ```
//!
//! The gateway's alert key signs the exact text of each content. The first line has the alert and the list of its recipients; one
//! follows for each of them, in that order. Every line says which alert, which export and which of how many lines it is, so that none
//! can be taken out, added or moved elsewhere, and each is judged without the others. Knows no store and no socket.

#[cfg(test)]
mod tests;
mod verify;
pub mod write;

use std::{fmt, str::FromStr};

use crypto::identity::VerifyingKey;
use protocol::{alert, id::KeyId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use self::{
    verify::{NotProved, Received, Verdict, Wrong, verify},
    write::{Entry, Proved, write},
};

/// Longest file, in bytes: that of 50 000 recipients.
pub const MAX_FILE: usize = 64 * 1024 * 1024;
/// What the first line says it is.
const FORM: &str = "vitalward receipts";
const VERSION: u32 = 1;
/// What the gateway's signatures are for.
const PURPOSE: &str = "proof";
const BEGIN: &str = "{\"content\":";
const MIDDLE: &str = ",\"signature\":\"";
const END: &str = "\"}";

/// Where a line belongs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Place {
    /// The alert's id.
    alert: String,
    /// When the file was made, RFC 3339.
    exported: String,
    /// 0: the first line.
    line: usize,
    /// How many recipients there are.
    of: usize,
}

/// Content of the first line.
#[derive(Debug, Serialize, Deserialize)]
struct Head {
    file: String,
    version: u32,
    #[serde(flatten)]
    place: Place,
    /// The gateway's public alert key, in hexadecimal.
    gateway_key: String,
    /// For people: what the signed alert says.
    text: String,
    created: String,
    expires: String,
    /// The alert as patients got it.
    signed: String,
    recipients: Vec<String>,
}

/// Content of a recipient's line: the gateway states with it that these were the patient's keys.
#[derive(Debug, Serialize, Deserialize)]
struct Recipient {
    #[serde(flatten)]
    place: Place,
    patient: String,
    receipts: Vec<Signed>,
    /// Why nobody has confirmed to have read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<String>,
}

/// A receipt.
#[derive(Debug, Serialize, Deserialize)]
struct Signed {
    /// How far the alert had come, and when by the patient's clock: what the signed receipt says.
    stage: String,
    time: String,
    /// The receipt as the patient's program signed it.
    signed: String,
    /// The key that it was signed with, and since when it was the patient's.
    key: String,
    enrolled: String,
    /// The gateway's key that it names, if that is not the first line's.
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway_key: Option<String>,
}

/// What tells a gateway's alert key from others, short enough to be read out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint(KeyId);

impl Fingerprint {
    /// That of a key.
    #[must_use]
    pub fn of(key: &VerifyingKey) -> Self {
        Self(alert::key_id(key))
    }
}

impl From<KeyId> for Fingerprint {
    fn from(id: KeyId) -> Self {
        Self(id)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, pair) in self.0.as_bytes().chunks(2).enumerate() {
            write!(f, "{}{}", if at == 0 { "" } else { "-" }, hex::encode(pair))?;
        }
        Ok(())
    }
}

/// What was typed is no fingerprint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("a key's fingerprint has 32 digits and letters from a to f; gateway keys list alert shows it")]
pub struct NoFingerprint;

impl FromStr for Fingerprint {
    type Err = NoFingerprint;

    fn from_str(typed: &str) -> Result<Self, NoFingerprint> {
        let digits: String = typed.chars().filter(|c| !c.is_whitespace() && !"-:.,_".contains(*c)).collect();
        let mut bytes = [0; 16];
        hex::decode_to_slice(digits, &mut bytes).map_err(|_| NoFingerprint)?;
        Ok(Self(KeyId::from_bytes(bytes)))
    }
}
