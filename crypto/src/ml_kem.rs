//! Post-quantum key exchange with ephemeral ML-KEM-768 (FIPS 203, formerly Kyber), using the `ml-kem` crate. One side
//! sends an encapsulation key and the other returns a ciphertext. It is always combined with X25519. The exchange is
//! unauthenticated, so the login protocol signs both messages.

use core::fmt;

use ::ml_kem::{
    FromSeed, MlKem768,
    kem::{Decapsulate, Encapsulate, KeyExport, TryKeyInit},
    ml_kem_768,
};
use rand_core::CryptoRng;
use zeroize::Zeroize;

use crate::{
    error::InvalidShare,
    secret::{
        Secret,
        purpose::{KemSeed, SharedSecret},
    },
};

/// Length of an encapsulation key in bytes.
pub const ENCAPSULATION_KEY_LEN: usize = 1184;
/// Length of a ciphertext in bytes.
pub const CIPHERTEXT_LEN: usize = 1088;

/// An ephemeral decapsulation key, used once and then wiped. It is stored as a 64-byte seed and expanded on each use,
/// to avoid holding about 7 KiB while waiting for the peer.
pub struct Ephemeral(Secret<KemSeed, 64>);

impl Ephemeral {
    /// Generates a key from 64 random bytes, the seed (d, z) of FIPS 203.
    #[must_use]
    pub fn generate(rng: &mut (impl CryptoRng + ?Sized)) -> Self {
        Self(Secret::generate(rng))
    }

    fn expand(&self) -> ml_kem_768::DecapsulationKey {
        MlKem768::from_seed(self.0.expose().into()).0
    }

    /// The encapsulation key for the peer.
    #[must_use]
    pub fn public(&self) -> [u8; ENCAPSULATION_KEY_LEN] {
        self.expand().encapsulation_key().to_bytes().into()
    }

    /// Recovers the shared secret from the peer's ciphertext. A modified ciphertext yields a different secret rather
    /// than an error (FIPS 203, implicit rejection).
    ///
    /// # Errors
    /// [`InvalidShare`] if the length is wrong.
    pub fn decapsulate(self, ciphertext: &[u8]) -> Result<Secret<SharedSecret>, InvalidShare> {
        let ciphertext = ciphertext.try_into().map_err(|_| InvalidShare)?;
        let mut shared = self.expand().decapsulate(ciphertext);
        Ok(move_into_secret(&mut shared))
    }
}

impl fmt::Debug for Ephemeral {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ephemeral(..)")
    }
}

/// Encapsulates a new shared secret to the public key `peer`. Returns the ciphertext and the secret.
///
/// # Errors
/// [`InvalidShare`] if the key has the wrong length or is not in reduced form (FIPS 203, 7.2).
pub fn encapsulate(
    peer: &[u8],
    rng: &mut (impl CryptoRng + ?Sized),
) -> Result<([u8; CIPHERTEXT_LEN], Secret<SharedSecret>), InvalidShare> {
    let peer = ml_kem_768::EncapsulationKey::new_from_slice(peer).map_err(|_| InvalidShare)?;
    let (ciphertext, mut shared) = peer.encapsulate_with_rng(rng);
    Ok((ciphertext.into(), move_into_secret(&mut shared)))
}

fn move_into_secret(shared: &mut ::ml_kem::SharedKey) -> Secret<SharedSecret> {
    let secret = Secret::filled(|bytes| bytes.copy_from_slice(shared));
    shared.as_mut_slice().zeroize();
    secret
}
