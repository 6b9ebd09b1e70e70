//! Journal rows and their hashes in the Merkle tree.

use crypto::sha256;
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::{
    bytes,
    tree::{self, Hash},
};

/// The version of the scheme for hashing a row's text.
pub const VERSION: u8 = 1;

/// A journal row. These fields and the row number are enough to compute its leaf hash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The doctor whose journal contains the row.
    pub doctor: String,
    /// When the event occurred.
    pub time: UnixMillis,
    /// A random salt, so that the hashes in a proof reveal nothing about other rows.
    #[serde(with = "bytes")]
    pub salt: [u8; 16],
    /// The journal event, as JSON.
    pub text: String,
}

impl Row {
    /// The salted hash of the row's text, which is also used in the journal's hash chain.
    #[must_use]
    pub fn salted(&self) -> Hash {
        sha256("journal leaf", &[&[VERSION], &self.salt, self.text.as_bytes()])
    }

    /// The Merkle tree entry for this row at position `n`.
    #[must_use]
    pub fn entry(&self, n: u64) -> Hash {
        let (n, time) = (n.to_be_bytes(), self.time.0.to_be_bytes());
        sha256("audit row", &[&n, self.doctor.as_bytes(), &time, &self.salted()])
    }

    /// The leaf hash for this row at position `n`.
    #[must_use]
    pub fn leaf(&self, n: u64) -> Hash {
        tree::leaf(&self.entry(n))
    }

    /// A short fingerprint that identifies the row even if its number changes.
    #[must_use]
    pub fn mark(&self) -> [u8; 8] {
        self.salted().first_chunk().copied().unwrap_or_default()
    }
}
