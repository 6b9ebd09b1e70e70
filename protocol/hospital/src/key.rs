//! The key of one device: Ascon-128 v1.2, which is not NIST's Ascon-AEAD128, without associated data.

use std::{collections::BTreeSet, fmt};

use ascon_v1::{
    Ascon128,
    aead::{Aead, KeyInit},
};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

/// Used once with a key.
pub type Nonce = [u8; 16];

/// A secret of 128 bits.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(Zeroizing<[u8; 16]>);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(hidden)")
    }
}

impl Key {
    /// The key of these bytes.
    #[must_use]
    pub fn new(bytes: [u8; 16]) -> Self {
        Self(bytes.into())
    }

    /// A new one.
    pub fn random(rng: &mut impl CryptoRng) -> Self {
        let mut key = Self::new([0; 16]);
        rng.fill_bytes(&mut *key.0);
        key
    }

    /// Its bytes, to be kept.
    #[must_use]
    pub fn expose(&self) -> &[u8; 16] {
        &self.0
    }

    /// Whether somebody typed it from an example: it counts up, or repeats itself. Less than one random key in 10^7 looks so.
    #[must_use]
    pub fn is_sample(&self) -> bool {
        let steps = self.0.iter().zip(self.0.iter().skip(1)).map(|(one, next)| next.wrapping_sub(*one));
        steps.collect::<BTreeSet<_>>().len() <= 8 || self.0.starts_with(&[0xa1, 0xb2, 0xc3, 0xd4])
    }

    /// Ciphertext and tag.
    #[must_use]
    pub fn seal(&self, nonce: &Nonce, clear: &[u8]) -> Vec<u8> {
        // It fails only for more bytes than there is memory.
        Ascon128::new(self.expose().into()).encrypt(nonce.into(), clear).unwrap_or_default()
    }

    /// What was sealed, if the tag is right.
    #[must_use]
    pub fn open(&self, nonce: &Nonce, sealed: &[u8]) -> Option<Vec<u8>> {
        Ascon128::new(self.expose().into()).decrypt(nonce.into(), sealed).ok()
    }
}
