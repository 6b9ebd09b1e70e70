//! The receipts file, which proves who received an alert. Verifying it requires only the fingerprint of the gateway's
//! key. Each line has this form:
//!
//! ```text
//! {"content":{..},"signature":"128 hexadecimal digits"}
//! ```
//!
//! The gateway's alert key signs the exact text of each `content`. The first line holds the alert and its recipient
//! list, followed by one line per recipient in that order. Every line names its alert, export, line number and the
//! recipient count, so it can be verified alone and cannot be removed, added or moved undetected. This module accesses
//! neither the store nor the network.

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
    verify::{Discrepancy, NotProved, Received, Verdict, verify},
    write::{Entry, KeyedReceipt, write, write_with_phones},
};

/// Maximum size of a receipts file in bytes, enough for 50 000 recipients.
pub const MAX_FILE: usize = 64 * 1024 * 1024;
/// The format name in the file's first line.
const FORMAT_NAME: &str = "vitalward receipts";
const VERSION: u32 = 1;
/// Domain separation label for the gateway's signatures in a receipts file.
const PURPOSE: &str = "proof";
const BEGIN: &str = "{\"content\":";
const MIDDLE: &str = ",\"signature\":\"";
const END: &str = "\"}";

/// Binds a line to its position in one export of one alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LinePosition {
    /// The alert's id.
    alert: String,
    /// When the file was exported, RFC 3339.
    exported: String,
    /// The line number, starting at 0 for the header.
    line: usize,
    /// How many recipients there are.
    of: usize,
}

/// The header of a receipts file: the alert and its recipients.
#[derive(Debug, Serialize, Deserialize)]
struct Head {
    file: String,
    version: u32,
    #[serde(flatten)]
    place: LinePosition,
    /// The gateway's public alert key, in hexadecimal.
    gateway_key: String,
    /// A human-readable copy of the signed alert's text.
    text: String,
    created: String,
    expires: String,
    /// The signed alert as sent to patients, in hexadecimal.
    signed: String,
    recipients: Vec<String>,
}

/// One recipient's line. By signing it, the gateway attests that the receipt keys belonged to this patient.
#[derive(Debug, Serialize, Deserialize)]
struct Recipient {
    #[serde(flatten)]
    place: LinePosition,
    patient: String,
    receipts: Vec<SignedReceipt>,
    /// The reason the patient has not confirmed reading the alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<String>,
}

/// A patient's signed receipt, with the key needed to verify it.
#[derive(Debug, Serialize, Deserialize)]
struct SignedReceipt {
    /// The delivery stage and its time by the patient's clock, copied from the signed receipt.
    stage: String,
    time: String,
    /// The receipt as signed by the patient client, in hexadecimal.
    signed: String,
    /// The patient's public key, and when it was enrolled.
    key: String,
    enrolled: String,
    /// `phone` for the web app, whose keys the clinic's server could read. Absent for the native client.
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<String>,
    /// The gateway key named in the receipt, if it differs from the key in the header.
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway_key: Option<String>,
}

/// A fingerprint of a gateway's alert key, short enough to read aloud.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint(KeyId);

impl Fingerprint {
    /// Computes the fingerprint of a key.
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

/// The input is not a valid key fingerprint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("a key's fingerprint must have 32 hexadecimal digits; gateway keys list alert shows it")]
pub struct InvalidFingerprint;

impl FromStr for Fingerprint {
    type Err = InvalidFingerprint;

    fn from_str(typed: &str) -> Result<Self, InvalidFingerprint> {
        let digits: String = typed.chars().filter(|c| !c.is_whitespace() && !"-:.,_".contains(*c)).collect();
        let mut bytes = [0; 16];
        hex::decode_to_slice(digits, &mut bytes).map_err(|_| InvalidFingerprint)?;
        Ok(Self(KeyId::from_bytes(bytes)))
    }
}
