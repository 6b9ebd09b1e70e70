//! Gateway incarnations, which guard against split brain. Restoring a gateway from a backup starts a new incarnation.
//! If the original machine comes back, two gateways have the same keys, and clients accept only the newest incarnation.

use alloc::vec::Vec;

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    error::{Fault, Malformed},
    time::UnixMillis,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::SignedIncarnation as Life;

/// The maximum encoded length: a varint timestamp and a signature.
const MAX_LEN: usize = 10 + 64;
/// The error detail for an incarnation that fails verification.
const INVALID_SIGNATURE: &str = "signature of LIFE";

/// A gateway incarnation: its start time, signed with the gateway's alert key so that it cannot be forged. The default
/// value means that the gateway was never restored.
///
/// Clients store the newest incarnation and present it to any superseded gateway. The value stays encoded, because
/// small devices only need to pass it on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedIncarnation(Vec<u8>);

impl SignedIncarnation {
    /// Creates an incarnation that started at `began`, signed with the gateway's alert key.
    #[must_use]
    pub fn sign(began: UnixMillis, key: &SigningKey) -> Self {
        let began = codec::encode(&began);
        let signature = key.sign("life", &[&began]).to_bytes();
        Self([began.as_slice(), &signature].concat())
    }

    pub(crate) fn decode(body: &[u8]) -> Result<Self, Malformed> {
        if body.len() > MAX_LEN { Err(Malformed) } else { Ok(Self(body.to_vec())) }
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The incarnation's unverified start time, or 0 if it has none.
    pub(crate) fn claimed(&self) -> UnixMillis {
        codec::decode_prefix(&self.0).map_or(UnixMillis(0), |(began, _)| began)
    }

    /// Verifies the incarnation with the gateway's alert key and returns its start time.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if the signature is invalid.
    pub fn verify(&self, gateway: &VerifyingKey) -> Result<UnixMillis, Fault> {
        let (began, signature) =
            self.0.split_last_chunk::<64>().ok_or(Fault::DeniedProof(INVALID_SIGNATURE))?;
        Signature::from_bytes(signature)
            .and_then(|signature| gateway.verify("life", &[began], &signature))
            .map_err(|_| Fault::DeniedProof(INVALID_SIGNATURE))?;
        Ok(self.claimed())
    }
}
