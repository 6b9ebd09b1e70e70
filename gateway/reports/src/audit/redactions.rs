//! An export that ends before an erasure contains redacted rows, but not the later row that authorises them. The
//! gateway therefore signs their numbers together with the export's Merkle root.

use audit::Head;
use crypto::identity::{Signature, SigningKey, VerifyingKey};

const PURPOSE: &str = "audit redactions";

fn encode(rows: &[u64]) -> Vec<u8> {
    rows.iter().flat_map(|n| n.to_be_bytes()).collect()
}

/// Signs ascending row numbers, and returns the signature in hexadecimal.
pub(super) fn sign(head: &Head, rows: &[u64], key: &SigningKey) -> String {
    hex::encode(key.sign(PURPOSE, &[&head.root, &encode(rows)]).to_bytes())
}

/// An export's signature of its redactions.
#[derive(Debug, Clone)]
pub(super) struct SignedRedactions {
    pub(super) root: [u8; 32],
    pub(super) key: VerifyingKey,
    pub(super) signature: String,
}

impl SignedRedactions {
    /// Whether the signature covers exactly these rows.
    pub(super) fn covers(&self, rows: &[u64]) -> bool {
        Signature::from_bytes(&hex::decode(&self.signature).unwrap_or_default())
            .and_then(|signature| self.key.verify(PURPOSE, &[&self.root, &encode(rows)], &signature))
            .is_ok()
    }
}
