//! Password-authenticated key exchange (PAKE): SPAKE2 over the Ed25519 group derives a strong key from the short
//! pairing code. An active attacker gets one guess per exchange, and a passive one gets none. The protocol layer limits
//! attempts and confirms the key.
//!
//! Only this file uses the `spake2` crate. That crate is unaudited, predates and differs from RFC 9382, describes
//! itself as "probably not constant-time", and does not wipe its scalar or its copy of the password.

use alloc::vec::Vec;
use core::fmt;

use rand_core::CryptoRng;
use spake2::{Ed25519Group, Identity, Password, Spake2};
use zeroize::Zeroizing;

use crate::{
    error::PakeFailed,
    secret::{Secret, purpose::PakeKey},
};

/// One party's state in a SPAKE2 exchange.
pub struct Pake(Spake2<Ed25519Group>);

impl Pake {
    /// Starts an exchange as side A, and returns the message for side B. Both sides must use the same two identities.
    #[must_use]
    pub fn start_a(
        rng: &mut (impl CryptoRng + ?Sized),
        password: &[u8],
        identity_a: &[u8],
        identity_b: &[u8],
    ) -> (Self, Vec<u8>) {
        let (a, b) = (Identity::new(identity_a), Identity::new(identity_b));
        let (state, message) = Spake2::start_a_with_rng(&Password::new(password), &a, &b, rng);
        (Self(state), message)
    }

    /// Starts an exchange as side B, and returns the message for side A.
    #[must_use]
    pub fn start_b(
        rng: &mut (impl CryptoRng + ?Sized),
        password: &[u8],
        identity_a: &[u8],
        identity_b: &[u8],
    ) -> (Self, Vec<u8>) {
        let (a, b) = (Identity::new(identity_a), Identity::new(identity_b));
        let (state, message) = Spake2::start_b_with_rng(&Password::new(password), &a, &b, rng);
        (Self(state), message)
    }

    /// Derives the shared key. The two sides' keys match only if their password and identities did, so confirm the key
    /// before trusting it.
    ///
    /// # Errors
    /// [`PakeFailed`] if the message is malformed or from the wrong side.
    pub fn finish(self, peer_message: &[u8]) -> Result<Secret<PakeKey>, PakeFailed> {
        let key = Zeroizing::new(self.0.finish(peer_message).map_err(|_| PakeFailed)?);
        Ok(Secret::new(key.as_slice().try_into().map_err(|_| PakeFailed)?))
    }
}

impl fmt::Debug for Pake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pake(..)")
    }
}
