//! Authenticated encryption (AEAD): AES-256-GCM (NIST SP 800-38D) and, with feature `ascon`, Ascon-AEAD128 (NIST SP
//! 800-232). The caller must never reuse a nonce with the same key. The protocol layer defines sequence numbers and
//! associated data.

use alloc::vec::Vec;
use core::fmt;

// Cargo cannot drop a dependency when a feature is on, and would warn that it is unused.
#[cfg(feature = "aws-lc")]
use ::aes_gcm as _;
#[cfg(feature = "aws-lc")]
use aws_lc as aes_gcm;
#[cfg(not(feature = "aws-lc"))]
use portable as aes_gcm;

use crate::{
    error::{OpenFailed, SealFailed},
    kdf::Prk,
    secret::{Purpose, Secret},
};

#[cfg(feature = "ascon")]
mod ascon;
#[cfg(feature = "aws-lc")]
mod aws_lc;
#[cfg(any(test, not(feature = "aws-lc")))]
mod portable;

/// Length of the authentication tag in bytes, for both ciphers.
pub const TAG_LEN: usize = 16;
/// Maximum nonce length in bytes.
pub const MAX_NONCE_LEN: usize = 16;

/// An authenticated encryption algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aead {
    /// AES-256-GCM, with 32-byte keys and 12-byte nonces.
    Aes256Gcm,
    /// Ascon-AEAD128, with 16-byte keys and 16-byte nonces.
    #[cfg(feature = "ascon")]
    AsconAead128,
}

impl Aead {
    /// Derives a key for this cipher from `prk`, bound to `label` and `context`.
    #[must_use]
    pub fn expand<P: Purpose>(self, prk: &Prk, label: &str, context: &[&[u8]]) -> AeadKey {
        match self {
            Self::Aes256Gcm => AeadKey::new::<P>(&prk.expand(label, context)),
            #[cfg(feature = "ascon")]
            Self::AsconAead128 => AeadKey::ascon::<P>(&prk.expand(label, context)),
        }
    }
}

/// A key for authenticated encryption and decryption, wiped on drop.
pub struct AeadKey(Cipher);

enum Cipher {
    Aes256Gcm(aes_gcm::Cipher),
    #[cfg(feature = "ascon")]
    AsconAead128(ascon::Cipher),
}

impl AeadKey {
    /// Creates an AES-256-GCM key.
    #[must_use]
    pub fn new<P: Purpose>(key: &Secret<P>) -> Self {
        Self(Cipher::Aes256Gcm(aes_gcm::Cipher::new(key.expose())))
    }

    /// Creates an Ascon-AEAD128 key.
    #[cfg(feature = "ascon")]
    #[must_use]
    pub fn ascon<P: Purpose>(key: &Secret<P, 16>) -> Self {
        Self(Cipher::AsconAead128(ascon::Cipher::new(key.expose())))
    }

    /// Returns an all-zero nonce of the cipher's length. Use it only with a key that encrypts a single message.
    #[must_use]
    pub const fn only_nonce(&self) -> &'static [u8] {
        match self.0 {
            Cipher::Aes256Gcm(_) => &[0; 12],
            #[cfg(feature = "ascon")]
            Cipher::AsconAead128(_) => &[0; 16],
        }
    }

    /// Encrypts `plaintext` and authenticates it together with `aad`. Returns the ciphertext followed by the tag.
    ///
    /// # Errors
    /// [`SealFailed`] if the nonce's length differs from that of [`Self::only_nonce`], or the plaintext exceeds GCM's
    /// limit of 64 GiB.
    pub fn seal(&self, nonce: &[u8], aad: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, SealFailed> {
        let mut buffer = Vec::with_capacity(plaintext.len() + TAG_LEN);
        buffer.extend_from_slice(plaintext);
        self.seal_in_place(nonce, aad, &mut buffer, 0)?;
        Ok(buffer)
    }

    /// Encrypts `buffer[from..]` in place and appends the tag, so that a frame's plaintext header and encrypted body
    /// share one buffer.
    ///
    /// # Errors
    /// As [`Self::seal`], and [`SealFailed`] if `from` is out of bounds. Do not send the buffer after an error.
    pub fn seal_in_place(
        &self,
        nonce: &[u8],
        aad: &[u8],
        buffer: &mut Vec<u8>,
        from: usize,
    ) -> Result<(), SealFailed> {
        let body = buffer.get_mut(from..).ok_or(SealFailed)?;
        let tag = match &self.0 {
            Cipher::Aes256Gcm(cipher) => cipher.seal(nonce.try_into().map_err(|_| SealFailed)?, aad, body)?,
            #[cfg(feature = "ascon")]
            Cipher::AsconAead128(cipher) => {
                cipher.seal(nonce.try_into().map_err(|_| SealFailed)?, aad, body)?
            }
        };
        buffer.extend_from_slice(&tag);
        Ok(())
    }

    /// Verifies the authentication tag and returns the plaintext.
    ///
    /// # Errors
    /// [`OpenFailed`] if authentication fails. No plaintext is released.
    pub fn open(&self, nonce: &[u8], aad: &[u8], ciphertext: &[u8]) -> Result<Vec<u8>, OpenFailed> {
        match &self.0 {
            Cipher::Aes256Gcm(cipher) => {
                cipher.open(nonce.try_into().map_err(|_| OpenFailed)?, aad, ciphertext)
            }
            #[cfg(feature = "ascon")]
            Cipher::AsconAead128(cipher) => {
                cipher.open(nonce.try_into().map_err(|_| OpenFailed)?, aad, ciphertext)
            }
        }
    }
}

impl fmt::Debug for AeadKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AeadKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::secret::purpose::TrafficKey;

    fn keys() -> Vec<AeadKey> {
        vec![
            AeadKey::new(&Secret::<TrafficKey>::new([1; 32])),
            #[cfg(feature = "ascon")]
            AeadKey::ascon(&Secret::<TrafficKey, 16>::new([1; 16])),
        ]
    }

    #[test]
    fn seal_in_place_preserves_the_header() {
        for key in keys() {
            let nonce = key.only_nonce();
            let mut frame = b"head body".to_vec();
            key.seal_in_place(nonce, b"aad", &mut frame, 5).unwrap();
            assert_eq!(&frame[..5], b"head ");
            assert_eq!(&frame[5..], key.seal(nonce, b"aad", b"body").unwrap());
            assert_eq!(key.open(nonce, b"aad", &frame[5..]).unwrap(), b"body");
        }
    }

    #[test]
    fn bad_offset_ciphertext_and_nonce_lengths_are_rejected() {
        for key in keys() {
            let nonce = key.only_nonce();
            assert_eq!(key.seal_in_place(nonce, b"", &mut b"ab".to_vec(), 3), Err(SealFailed));
            assert_eq!(key.open(nonce, b"", &[0; TAG_LEN - 1]), Err(OpenFailed));
            let longer = [nonce, &[0]].concat();
            for other in [&nonce[1..], &longer, &[]] {
                assert_eq!(key.seal(other, b"", b"ab"), Err(SealFailed));
                assert_eq!(key.open(other, b"", &key.seal(nonce, b"", b"ab").unwrap()), Err(OpenFailed));
            }
        }
    }

    #[cfg(feature = "ascon")]
    #[test]
    fn each_cipher_expands_its_own_key() {
        let prk = Prk::extract(b"salt", &[b"ikm"]);
        let key = |aead: Aead| aead.expand::<TrafficKey>(&prk, "record key", &[b"context"]);
        let sealed = |key: &AeadKey| key.seal(key.only_nonce(), b"", b"text").unwrap();
        let aes = AeadKey::new::<TrafficKey>(&prk.expand("record key", &[b"context"]));
        let ascon = AeadKey::ascon::<TrafficKey>(&prk.expand("record key", &[b"context"]));
        assert_eq!(sealed(&key(Aead::Aes256Gcm)), sealed(&aes));
        assert_eq!(sealed(&key(Aead::AsconAead128)), sealed(&ascon));
        assert_ne!(sealed(&aes), sealed(&ascon));
    }

    #[cfg(feature = "aws-lc")]
    proptest::proptest! {
        #[test]
        fn the_backends_agree(key: [u8; 32], nonce: [u8; 12], aad: Vec<u8>, text: Vec<u8>) {
            let (ours, oracle) = (aws_lc::Cipher::new(&key), portable::Cipher::new(&key));
            let mut bodies = [text.clone(), text.clone()];
            let [one, other] = &mut bodies;
            let tags = [ours.seal(&nonce, &aad, one).unwrap(), oracle.seal(&nonce, &aad, other).unwrap()];
            proptest::prop_assert_eq!(&bodies[0], &bodies[1]);
            proptest::prop_assert_eq!(tags[0], tags[1]);
            let sealed = [bodies[0].as_slice(), &tags[0]].concat();
            proptest::prop_assert_eq!(ours.open(&nonce, &aad, &sealed).unwrap(), &text[..]);
            proptest::prop_assert_eq!(oracle.open(&nonce, &aad, &sealed).unwrap(), text);
        }
    }
}
