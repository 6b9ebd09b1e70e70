//! A row of the journal as the tree has it.

use crypto::sha256;
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::{
    bytes,
    tree::{self, Hash},
};

/// How the hash of a row's text is made.
pub const VERSION: u8 = 1;

/// With its number, all that is needed to check it alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Whose journal it is in.
    pub doctor: String,
    /// When it happened.
    pub time: UnixMillis,
    /// Random, so that the hashes in a proof tell nothing of other rows.
    #[serde(with = "bytes")]
    pub salt: [u8; 16],
    /// What happened, in JSON.
    pub text: String,
}

impl Row {
    /// The hash of its text, which the journal's chain holds as well.
    #[must_use]
    pub fn salted(&self) -> Hash {
        sha256("journal leaf", &[&[VERSION], &self.salt, self.text.as_bytes()])
    }

    /// What the tree is given for it as row `n`.
    #[must_use]
    pub fn entry(&self, n: u64) -> Hash {
        let (n, time) = (n.to_be_bytes(), self.time.0.to_be_bytes());
        sha256("audit row", &[&n, self.doctor.as_bytes(), &time, &self.salted()])
    }

    /// Its leaf in the tree as row `n`.
    #[must_use]
    pub fn leaf(&self, n: u64) -> Hash {
        tree::leaf(&self.entry(n))
    }

    /// By which it is known again under another number.
    #[must_use]
    pub fn mark(&self) -> [u8; 8] {
        self.salted().first_chunk().copied().unwrap_or_default()
    }
}
