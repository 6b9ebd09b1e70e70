//! Byte fields for `#[serde(with)]`: hexadecimal in files, length-prefixed on the wire.

use serde::{Deserialize, Deserializer, Serializer, de::Error};

/// Serialises bytes as hexadecimal in human-readable formats, and as raw bytes otherwise.
///
/// # Errors
/// Fails if the serialiser fails.
pub fn serialize<S: Serializer>(bytes: &impl AsRef<[u8]>, to: S) -> Result<S::Ok, S::Error> {
    if to.is_human_readable() {
        to.serialize_str(&hex::encode(bytes))
    } else {
        to.serialize_bytes(bytes.as_ref())
    }
}

/// Deserialises a byte field.
///
/// # Errors
/// Fails if the input is invalid or has the wrong length for the field.
pub fn deserialize<'de, D: Deserializer<'de>, T: TryFrom<Vec<u8>>>(from: D) -> Result<T, D::Error> {
    let bytes = if from.is_human_readable() {
        hex::decode(String::deserialize(from)?).map_err(D::Error::custom)?
    } else {
        Vec::deserialize(from)?
    };
    T::try_from(bytes).map_err(|_| D::Error::custom("a fixed-size field has the wrong number of bytes"))
}
