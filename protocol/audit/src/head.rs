//! Signed tree heads, with which a gateway commits to the contents of its journal.

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use protocol::{id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::{bytes, tree::Hash};

const PURPOSE: &str = "audit head";

/// A gateway's signed statement of the Merkle root of its first `size` journal rows. A recipient must verify it with
/// [`Self::is_signed_by`] before storing it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The ID of the signing gateway.
    #[serde(with = "bytes")]
    pub gateway: [u8; 16],
    /// The start of the gateway's current incarnation, or 0 if the gateway was never restored from a backup.
    pub life: UnixMillis,
    /// The number of journal rows covered.
    pub size: u64,
    /// The Merkle root of the covered rows.
    #[serde(with = "bytes")]
    pub root: Hash,
    /// When the tree head was signed.
    pub time: UnixMillis,
    /// The signature, made with the gateway's alert key.
    #[serde(with = "bytes")]
    pub signature: [u8; 64],
}

impl Head {
    /// Creates an unsigned tree head.
    #[must_use]
    pub fn new(gateway: GatewayId, life: UnixMillis, size: u64, root: Hash, time: UnixMillis) -> Self {
        Self { gateway: *gateway.as_bytes(), life, size, root, time, signature: [0; 64] }
    }

    /// Signs the tree head with `key`.
    #[must_use]
    pub fn signed(self, key: &SigningKey) -> Self {
        Self { signature: key.sign(PURPOSE, &[&self.signed_bytes()]).to_bytes(), ..self }
    }

    /// Whether the tree head has a valid signature from `key`.
    #[must_use]
    pub fn is_signed_by(&self, key: &VerifyingKey) -> bool {
        Signature::from_bytes(&self.signature)
            .and_then(|signature| key.verify(PURPOSE, &[&self.signed_bytes()], &signature))
            .is_ok()
    }

    fn signed_bytes(&self) -> Vec<u8> {
        let [life, size, time] = [self.life.0, self.size, self.time.0].map(u64::to_be_bytes);
        [&self.gateway[..], &life, &size, &self.root, &time].concat()
    }
}
