//! Bytes in a field, for `#[serde(with)]`: hexadecimal in files, with their length in front on the wire.

use serde::{Deserialize, Deserializer, Serializer, de::Error};

/// Writes them.
///
/// # Errors
/// The serializer's.
pub fn serialize<S: Serializer>(bytes: &impl AsRef<[u8]>, to: S) -> Result<S::Ok, S::Error> {
    if to.is_human_readable() {
        to.serialize_str(&hex::encode(bytes))
    } else {
        to.serialize_bytes(bytes.as_ref())
    }
}

/// Reads them.
///
/// # Errors
/// The deserializer's; also if they are not as many as the field has.
pub fn deserialize<'de, D: Deserializer<'de>, T: TryFrom<Vec<u8>>>(from: D) -> Result<T, D::Error> {
    let bytes = if from.is_human_readable() {
        hex::decode(String::deserialize(from)?).map_err(D::Error::custom)?
    } else {
        Vec::deserialize(from)?
    };
    T::try_from(bytes).map_err(|_| D::Error::custom("bytes of a wrong length"))
}
