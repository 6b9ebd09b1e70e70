//! Key derivation with HKDF-SHA256 (RFC 5869). Each key exchange yields one [`Prk`], from which every key is derived
//! under its own label. The protocol layer defines the labels.

use core::fmt;

use hkdf::{Hkdf, HkdfExtract, InvalidLength};
use sha2::Sha256;
use zeroize::Zeroize;

use crate::{
    framing::{self, framed},
    secret::{Purpose, Secret},
};

/// An HKDF pseudorandom key, from which other keys are derived.
pub struct Prk(pub(crate) Secret<Self>);

impl Purpose for Prk {
    const NAME: &'static str = "Prk";
}

impl Prk {
    /// Runs HKDF-Extract over the parts of `ikm`. Each is length-prefixed as in [`framed`], so that their boundaries
    /// are unambiguous.
    #[must_use]
    pub fn extract(salt: &[u8], ikm: &[&[u8]]) -> Self {
        Self::extract_bare(salt, |absorb| framing::feed_parts(ikm, absorb))
    }

    /// Runs HKDF-Extract over the raw bytes that `feed` supplies, without framing.
    pub(crate) fn extract_bare(salt: &[u8], feed: impl FnOnce(&mut dyn FnMut(&[u8]))) -> Self {
        let mut extract = HkdfExtract::<Sha256>::new(Some(salt));
        feed(&mut |piece| extract.input_ikm(piece));
        let (mut prk, _) = extract.finalize();
        let secret = Secret::filled(|bytes| bytes.copy_from_slice(&prk));
        prk.zeroize();
        Self(secret)
    }

    /// Runs HKDF-Extract on this key with a new salt, to bind the agreed secret to a longer transcript.
    #[must_use]
    pub fn chain(&self, salt: &[u8]) -> Self {
        Self::extract(salt, &[self.0.expose()])
    }

    /// Uses an existing uniform key as the pseudorandom key (RFC 5869, 3.3), for ratchets.
    #[must_use]
    pub fn from_secret<P: Purpose>(secret: &Secret<P>) -> Self {
        Self(Secret::filled(|bytes| bytes.copy_from_slice(secret.expose())))
    }

    /// Derives a key by HKDF-Expand, with `framed(label, context)` as the `info` parameter.
    #[must_use]
    #[expect(
        clippy::expect_used,
        clippy::missing_panics_doc,
        reason = "`expect` cannot fail: the output length is checked at compile time"
    )]
    pub fn expand<P: Purpose, const N: usize>(&self, label: &str, context: &[&[u8]]) -> Secret<P, N> {
        const { assert!(N <= 255 * 32, "HKDF limit is 255 blocks") };
        let info = framed(label, context);
        Secret::filled(|bytes| {
            self.expand_bare(&info, bytes).expect("HKDF output must be at most 255 blocks");
        })
    }

    /// Runs HKDF-Expand with unframed `info`. Fails if the output exceeds 255 blocks.
    #[expect(clippy::expect_used, reason = "`expect` cannot fail: the key length is fixed at compile time")]
    pub(crate) fn expand_bare(&self, info: &[u8], okm: &mut [u8]) -> Result<(), InvalidLength> {
        Hkdf::<Sha256>::from_prk(self.0.expose())
            .expect("the HKDF pseudorandom key must be as long as a SHA-256 hash")
            .expand(info, okm)
    }
}

impl fmt::Debug for Prk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Prk(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::purpose::TrafficKey;

    fn expand(prk: &Prk, label: &str, context: &[&[u8]]) -> Secret<TrafficKey> {
        prk.expand(label, context)
    }

    #[test]
    fn every_input_affects_the_derived_key() {
        let prk = Prk::extract(b"salt", &[b"ab", b"c"]);
        let key = expand(&prk, "c2g", &[b"th"]);
        assert_eq!(key, expand(&prk, "c2g", &[b"th"]));
        assert_ne!(key, expand(&prk, "g2c", &[b"th"]));
        assert_ne!(key, expand(&prk, "c2g", &[b"t", b"h"]));
        assert_ne!(key, expand(&Prk::extract(b"salt", &[b"a", b"bc"]), "c2g", &[b"th"]));
        assert_ne!(key, expand(&Prk::extract(b"other", &[b"ab", b"c"]), "c2g", &[b"th"]));
        assert_ne!(key, expand(&prk.chain(b"salt"), "c2g", &[b"th"]));
    }

    #[test]
    fn ratchet_step_derives_a_different_key() {
        let key = expand(&Prk::extract(b"salt", &[b"ikm"]), "group", &[]);
        assert_ne!(key, expand(&Prk::from_secret(&key), "group", &[]));
    }
}
