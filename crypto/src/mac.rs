//! HMAC-SHA256 (RFC 2104) over framed input, with its tags compared in constant time.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::{
    error::VerificationFailed,
    framing,
    secret::{Purpose, Secret},
};

/// Computes the 32-byte HMAC tag of `framed(purpose, parts)`.
#[must_use]
pub fn mac<P: Purpose>(key: &Secret<P>, purpose: &str, parts: &[&[u8]]) -> [u8; 32] {
    public_mac(key.expose(), purpose, parts)
}

/// Verifies a 32-byte HMAC tag in constant time.
///
/// # Errors
/// [`VerificationFailed`] if the tag's length or value is wrong.
pub fn verify_mac<P: Purpose>(
    key: &Secret<P>,
    purpose: &str,
    parts: &[&[u8]],
    tag: &[u8],
) -> Result<(), VerificationFailed> {
    framed_hmac(key.expose(), purpose, parts).verify_slice(tag).map_err(|_| VerificationFailed)
}

/// [`mac`] under a key that is *not* secret, such as a key id: a keyed hash, which authenticates nothing.
#[must_use]
pub fn public_mac(key: &[u8], purpose: &str, parts: &[&[u8]]) -> [u8; 32] {
    framed_hmac(key, purpose, parts).finalize().into_bytes().into()
}

fn framed_hmac(key: &[u8], purpose: &str, parts: &[&[u8]]) -> Hmac<Sha256> {
    let mut mac = bare(key);
    framing::feed(purpose, parts, |piece| mac.update(piece));
    mac
}

/// Creates an HMAC-SHA256 instance with no input or framing yet.
#[expect(clippy::expect_used, reason = "HMAC accepts any key length")]
pub(crate) fn bare(key: &[u8]) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("HMAC accepts any key length")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::purpose::MacKey;

    #[test]
    fn only_the_complete_correct_tag_verifies() {
        let key = Secret::<MacKey>::new([9; 32]);
        let tag = mac(&key, "t", &[b"a", b"b"]);
        assert_eq!(verify_mac(&key, "t", &[b"a", b"b"], &tag), Ok(()));
        assert_eq!(verify_mac(&key, "t", &[b"ab"], &tag), Err(VerificationFailed));
        assert_eq!(verify_mac(&key, "u", &[b"a", b"b"], &tag), Err(VerificationFailed));
        assert_eq!(verify_mac(&key, "t", &[b"a", b"b"], &tag[..31]), Err(VerificationFailed));
        assert_eq!(verify_mac(&key, "t", &[b"a", b"b"], &[]), Err(VerificationFailed));
    }
}
