//! Per-device encryption with Ascon-128 v1.2, without associated data. This cipher differs from NIST's Ascon-AEAD128.

use std::{collections::BTreeSet, fmt};

use ascon_v1::{
    Ascon128,
    aead::{Aead, KeyInit},
};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

/// A nonce, which must never be reused with the same key.
pub type Nonce = [u8; 16];

/// A monitor's 128-bit secret key.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(Zeroizing<[u8; 16]>);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(hidden)")
    }
}

impl Key {
    /// Creates a key from raw bytes.
    #[must_use]
    pub fn new(bytes: [u8; 16]) -> Self {
        Self(bytes.into())
    }

    /// Generates a random key.
    pub fn random(rng: &mut impl CryptoRng) -> Self {
        let mut key = Self::new([0; 16]);
        rng.fill_bytes(&mut *key.0);
        key
    }

    /// Exposes the secret bytes for storage.
    #[must_use]
    pub fn expose(&self) -> &[u8; 16] {
        &self.0
    }

    /// Whether the key looks copied from an example, because its bytes count up or repeat. Fewer than one random key in
    /// 10^7 matches.
    #[must_use]
    pub fn is_sample(&self) -> bool {
        let steps = self.0.iter().zip(self.0.iter().skip(1)).map(|(one, next)| next.wrapping_sub(*one));
        steps.collect::<BTreeSet<_>>().len() <= 8 || self.0.starts_with(&[0xa1, 0xb2, 0xc3, 0xd4])
    }

    /// Encrypts `clear` and returns the ciphertext followed by the tag.
    #[must_use]
    pub fn seal(&self, nonce: &Nonce, clear: &[u8]) -> Vec<u8> {
        // Encryption fails only for inputs too large to fit in memory.
        Ascon128::new(self.expose().into()).encrypt(nonce.into(), clear).unwrap_or_default()
    }

    /// Decrypts `sealed`, or returns `None` if authentication fails.
    #[must_use]
    pub fn open(&self, nonce: &Nonce, sealed: &[u8]) -> Option<Vec<u8>> {
        Ascon128::new(self.expose().into()).decrypt(nonce.into(), sealed).ok()
    }
}
