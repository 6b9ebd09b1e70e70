//! Ephemeral X25519 key exchange (ECDH, RFC 7748), used by the cipher suites without ElGamal and for every session
//! resumption. Key shares are unauthenticated, so the login protocol signs them.

use alloc::boxed::Box;
use core::fmt;

use rand_core::CryptoRng;
use x25519_dalek::{PublicKey, ReusableSecret};

use crate::{
    error::InvalidShare,
    secret::{Secret, purpose::SharedSecret},
};

/// One party's ephemeral key for a key exchange. It is used once, then wiped.
pub struct Ephemeral {
    secret: Box<ReusableSecret>,
    public: PublicKey,
}

impl Ephemeral {
    /// Generates a key from 32 random bytes.
    #[must_use]
    pub fn generate(rng: &mut (impl CryptoRng + ?Sized)) -> Self {
        let secret = Box::new(ReusableSecret::random_from_rng(rng));
        let public = PublicKey::from(&*secret);
        Self { secret, public }
    }

    /// Returns the 32-byte public key share to send to the peer.
    #[must_use]
    pub fn public(&self) -> [u8; 32] {
        self.public.to_bytes()
    }

    /// Computes the 32-byte shared secret. It is not uniformly random, so derive keys from it with a
    /// [`Prk`](crate::Prk).
    ///
    /// # Errors
    /// [`InvalidShare`] if the length is wrong, or the point has small order and would give an all-zero secret (RFC
    /// 7748, 6.1).
    pub fn agree(self, peer: &[u8]) -> Result<Secret<SharedSecret>, InvalidShare> {
        let peer: [u8; 32] = peer.try_into().map_err(|_| InvalidShare)?;
        let shared = self.secret.diffie_hellman(&peer.into());
        if !shared.was_contributory() {
            return Err(InvalidShare);
        }
        Ok(Secret::filled(|bytes| bytes.copy_from_slice(shared.as_bytes())))
    }
}

impl fmt::Debug for Ephemeral {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ephemeral(..)")
    }
}
