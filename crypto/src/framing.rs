//! Encodes the input of every signature, MAC, hash and key derivation: a purpose string followed by its parts, each
//! with a length prefix. The encoding is unambiguous, so input for one purpose is never valid for another.

use alloc::vec::Vec;

/// The domain separation prefix of every purpose: the project name and the version of its cryptographic design.
const DOMAIN: &str = "vitalward/1/";

/// Encodes `"vitalward/1/" + purpose` followed by the parts, each prefixed with its length in bytes as a big-endian
/// `u32`.
///
/// # Panics
/// If a part is 4 GiB or longer. Network frames are limited to far less before they get here.
#[must_use]
pub fn framed(purpose: &str, parts: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    feed(purpose, parts, |piece| bytes.extend_from_slice(piece));
    bytes
}

/// Like [`framed`], but writes into `buffer` without allocating. Returns `None` if the buffer is too small.
pub(crate) fn framed_within<'a>(buffer: &'a mut [u8], purpose: &str, parts: &[&[u8]]) -> Option<&'a [u8]> {
    let mut end = 0;
    feed(purpose, parts, |piece| {
        let begin = end;
        end += piece.len();
        if let Some(room) = buffer.get_mut(begin..end) {
            room.copy_from_slice(piece);
        }
    });
    buffer.get(..end)
}

/// Streams the [`framed`] encoding to a hash or MAC without building it in memory.
pub(crate) fn feed(purpose: &str, parts: &[&[u8]], mut absorb: impl FnMut(&[u8])) {
    absorb(&length(DOMAIN.len() + purpose.len()));
    absorb(DOMAIN.as_bytes());
    absorb(purpose.as_bytes());
    feed_parts(parts, absorb);
}

/// Streams the length-prefixed parts without a purpose string.
pub(crate) fn feed_parts(parts: &[&[u8]], mut absorb: impl FnMut(&[u8])) {
    for part in parts {
        absorb(&length(part.len()));
        absorb(part);
    }
}

#[expect(
    clippy::expect_used,
    reason = "`expect` fails only at 4 GiB, which network input cannot reach; truncating the length would be insecure"
)]
fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).expect("each framed part must be shorter than 4 GiB").to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_length_prefixed_and_domain_separated() {
        assert_eq!(framed("t", &[b"ab", b""]), b"\0\0\0\x0dvitalward/1/t\0\0\0\x02ab\0\0\0\0");
    }

    #[test]
    fn framed_within_matches_framed_if_the_buffer_fits() {
        let whole = framed("t", &[b"ab", b""]);
        let mut buffer = [0xff; 64];
        assert_eq!(framed_within(&mut buffer, "t", &[b"ab", b""]), Some(whole.as_slice()));
        assert_eq!(framed_within(&mut buffer[..whole.len()], "t", &[b"ab", b""]), Some(whole.as_slice()));
        assert_eq!(framed_within(&mut buffer[..whole.len() - 1], "t", &[b"ab", b""]), None);
    }

    #[test]
    fn moving_a_boundary_changes_the_encoding() {
        assert_ne!(framed("t", &[b"ab", b"c"]), framed("t", &[b"a", b"bc"]));
        assert_ne!(framed("t", &[b"ab"]), framed("t", &[b"ab", b""]));
        assert_ne!(framed("ta", &[b"b"]), framed("t", &[b"ab"]));
    }
}
