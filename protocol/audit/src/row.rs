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

/// The text of a redacted row, before and after the hexadecimal salted hash of its original text. It has the form of a
/// free-text event, which every release can display.
const REDACTED: [&str; 2] =
    [r#"{"event":"audited","what":"redacted","subject":"","source":"","detail":""#, r#""}"#];

/// The hashes of a row as it was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OriginalHashes {
    /// See [`Row::salted`].
    pub salted: Hash,
    /// See [`Row::leaf`].
    pub leaf: Hash,
    /// See [`Row::mark`].
    pub mark: [u8; 8],
}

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
        self.entry_with(n, &self.salted())
    }

    fn entry_with(&self, n: u64, salted: &Hash) -> Hash {
        let (n, time) = (n.to_be_bytes(), self.time.0.to_be_bytes());
        sha256("audit row", &[&n, self.doctor.as_bytes(), &time, salted])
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

    /// Replaces the text with its salted hash. The salt is erased too, so that guesses cannot be tested.
    #[must_use]
    pub fn redacted(self) -> Self {
        Self { text: REDACTED.join(&hex::encode(self.original(0).salted)), salt: [0; 16], ..self }
    }

    /// Whether the row has the form that [`Self::redacted`] produces.
    #[must_use]
    pub fn is_redacted(&self) -> bool {
        self.redacted_hash().is_some()
    }

    /// The row's hashes at position `n` before any redaction. Redacting needs no key, so a verifier that uses these
    /// hashes must also check that the redaction was authorised.
    #[must_use]
    pub fn original(&self, n: u64) -> OriginalHashes {
        let salted = self.redacted_hash().unwrap_or_else(|| self.salted());
        let mark = salted.first_chunk().copied().unwrap_or_default();
        OriginalHashes { salted, leaf: tree::leaf(&self.entry_with(n, &salted)), mark }
    }

    fn redacted_hash(&self) -> Option<Hash> {
        let ([prefix, suffix], mut hash) = (REDACTED, [0; 32]);
        hex::decode_to_slice(self.text.strip_prefix(prefix)?.strip_suffix(suffix)?, &mut hash).ok()?;
        (self.salt == [0; 16]).then_some(hash)
    }
}
