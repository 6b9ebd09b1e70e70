//! The only module that uses the serialisation library. Values are encoded with postcard 1.x
//! (<https://postcard.jamesmunns.com/wire-format>): little-endian varints, length-prefixed sequences, and fields in
//! declaration order.

mod trace;

use alloc::vec::Vec;
use core::fmt;

use serde::{
    Deserializer, Serialize,
    de::{DeserializeOwned, Error as _, SeqAccess, Visitor},
};
use zeroize::Zeroizing;

use crate::{
    client_error::ClientProtocolError,
    error::{Fault, Malformed},
    opcode::Opcode,
};

/// Encodes a value.
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    // Encoding into a `Vec` fails only for sequences of unknown length, which no protocol type contains.
    postcard::to_allocvec(value).unwrap_or_default()
}

/// Encodes a secret value into a buffer that is wiped on drop. The buffer is preallocated for the largest such value,
/// because reallocation would leave an unwiped copy.
pub(crate) fn encode_secret<T: Serialize>(value: &T) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(postcard::to_extend(value, Vec::with_capacity(2048)).unwrap_or_default())
}

/// Decodes a value, rejecting trailing bytes.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    match decode_prefix(bytes)? {
        (value, []) => Ok(value),
        _ => Err(Malformed),
    }
}

/// Decodes a value from the start of `bytes` and returns it with the remaining bytes.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), Malformed> {
    postcard::take_from_bytes(bytes).map_err(|_| Malformed)
}

/// Decodes a client's whole message. On failure, the error names the malformed field.
pub(crate) fn read<T: DeserializeOwned>(opcode: Opcode, bytes: &[u8]) -> Result<T, Fault> {
    decode(bytes).map_err(|_| decode_error::<T>(opcode, bytes))
}

/// Builds the error for a client message that is not exactly one `T`, with the failing field and offset.
fn decode_error<T: DeserializeOwned>(opcode: Opcode, bytes: &[u8]) -> Fault {
    let (field, at) = trace::trace::<T>(bytes);
    Fault::Mistake(ClientProtocolError::Field { opcode, field, at })
}

/// Decodes a client's message and its trailing `N`-byte signature or MAC.
pub(crate) fn read_signed<'a, T: DeserializeOwned, const N: usize>(
    opcode: Opcode,
    proof: &'static str,
    bytes: &'a [u8],
) -> Result<(T, &'a [u8; N]), Fault> {
    let (value, rest) = decode_prefix(bytes).map_err(|_| decode_error::<T>(opcode, bytes))?;
    let at = bytes.len() - rest.len();
    Ok((
        value,
        rest.try_into()
            .map_err(|_| Fault::Mistake(ClientProtocolError::Field { opcode, field: proof, at }))?,
    ))
}

/// Deserialises a byte array field in a loop. The wire format equals that of serde's own implementation, whose unrolled
/// code costs 1.4 KB of a board's flash.
///
/// # Errors
/// Fails if the input is too short.
pub fn array<'de, const N: usize, D: Deserializer<'de>>(deserializer: D) -> Result<[u8; N], D::Error> {
    struct Bytes<const N: usize>;

    impl<'de, const N: usize> Visitor<'de> for Bytes<N> {
        type Value = [u8; N];

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "{N} bytes")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<[u8; N], A::Error> {
            let mut bytes = [0; N];
            for (at, byte) in bytes.iter_mut().enumerate() {
                *byte = seq.next_element()?.ok_or_else(|| A::Error::invalid_length(at, &self))?;
            }
            Ok(bytes)
        }
    }

    deserializer.deserialize_tuple(N, Bytes)
}
