//! A gateway's signed word of what its journal is.

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use protocol::{id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::{bytes, tree::Hash};

const PURPOSE: &str = "audit head";

/// The first `size` rows have this root. Whoever gets one asks [`Self::is_signed_by`] once, and keeps only what was.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Which gateway says so.
    #[serde(with = "bytes")]
    pub gateway: [u8; 16],
    /// When the life began that it lives; 0: it was never restored.
    pub life: UnixMillis,
    /// Rows.
    pub size: u64,
    /// The root of their tree.
    #[serde(with = "bytes")]
    pub root: Hash,
    /// When it was signed.
    pub time: UnixMillis,
    /// By the gateway's alert key.
    #[serde(with = "bytes")]
    pub signature: [u8; 64],
}

impl Head {
    /// One that nobody has signed yet.
    #[must_use]
    pub fn new(gateway: GatewayId, life: UnixMillis, size: u64, root: Hash, time: UnixMillis) -> Self {
        Self { gateway: *gateway.as_bytes(), life, size, root, time, signature: [0; 64] }
    }

    /// The same, signed.
    #[must_use]
    pub fn signed(self, key: &SigningKey) -> Self {
        Self { signature: key.sign(PURPOSE, &[&self.said()]).to_bytes(), ..self }
    }

    /// Whether this key has signed it.
    #[must_use]
    pub fn is_signed_by(&self, key: &VerifyingKey) -> bool {
        Signature::from_bytes(&self.signature)
            .and_then(|signature| key.verify(PURPOSE, &[&self.said()], &signature))
            .is_ok()
    }

    fn said(&self) -> Vec<u8> {
        let [life, size, time] = [self.life.0, self.size, self.time.0].map(u64::to_be_bytes);
        [&self.gateway[..], &life, &size, &self.root, &time].concat()
    }
}
