//! Identifier newtypes, whose characters and length are validated once, when parsed.

use alloc::string::String;
use core::{cmp::Ordering, fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use thiserror::Error;

/// The maximum length of a text ID, in characters.
pub const MAX_TEXT_ID: usize = 32;

/// A text id that is empty, too long, or has a character outside `A-Z a-z 0-9 - _ .`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("an id must have 1 to 32 characters of A-Z a-z 0-9 - _ . (e.g. P001)")]
pub struct InvalidId;

/// Implements bytewise ordering, comparing 16 bytes at a time because a large ward looks up IDs millions of times per
/// second.
macro_rules! ordered {
    ($name:ident) => {
        impl Ord for $name {
            fn cmp(&self, other: &Self) -> Ordering {
                let number = |bytes: &[u8; 16]| u128::from_be_bytes(*bytes);
                self.0.as_chunks().0.iter().map(number).cmp(other.0.as_chunks().0.iter().map(number))
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }
    };
}

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        /// Has 1 to 32 characters of `A-Z a-z 0-9 - _ .`. IDs are used as directory names, so they cannot consist only
        /// of dots.
        // Zero-padded and stored inline, so that map lookups compare keys without following a pointer.
        #[derive(Clone, PartialEq, Eq, Hash)]
        pub struct $name([u8; MAX_TEXT_ID]);
        ordered!($name);

        impl $name {
            /// The id as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                text_of(&self.0)
            }

            /// Whether `text` is a valid ID.
            #[must_use]
            pub fn is_valid(text: &str) -> bool {
                let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
                let dots_only = text.chars().all(|c| c == '.');
                !dots_only && text.len() <= MAX_TEXT_ID && text.chars().all(allowed)
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;
            fn from_str(text: &str) -> Result<Self, InvalidId> {
                if Self::is_valid(text) { Ok(Self(zero_padded(text))) } else { Err(InvalidId) }
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({})", stringify!($name), self.as_str())
            }
        }
    };
}

fn zero_padded(text: &str) -> [u8; MAX_TEXT_ID] {
    let mut bytes = [0; MAX_TEXT_ID];
    bytes.iter_mut().zip(text.bytes()).for_each(|(place, byte)| *place = byte);
    bytes
}

fn text_of(filled_up: &[u8]) -> &str {
    filled_up.split(|byte| *byte == 0).next().and_then(|text| str::from_utf8(text).ok()).unwrap_or_default()
}

text_id! {
    /// The ID of the doctor whom a gateway serves, such as `D001`.
    DoctorId
}
text_id! {
    /// The ID of a patient enrolled at a gateway, such as `P001`.
    PatientId
}
text_id! {
    /// A wearable's user-assigned name.
    WearableName
}
text_id! {
    /// The ID of the hardware that firmware is built for, such as `lm3s6965`.
    HardwareId
}

macro_rules! byte_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub struct $name(#[serde(deserialize_with = "crate::codec::array")] [u8; 16]);
        ordered!($name);

        impl $name {
            /// Creates an ID from 16 raw bytes.
            #[must_use]
            pub const fn from_bytes(bytes: [u8; 16]) -> Self {
                Self(bytes)
            }

            /// The id as 16 bytes.
            #[must_use]
            pub const fn as_bytes(&self) -> &[u8; 16] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(uuid::Uuid::from_bytes(self.0).hyphenated().encode_lower(&mut [0; 36]))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;
            fn from_str(text: &str) -> Result<Self, InvalidId> {
                uuid::Uuid::try_parse(text).map(|id| Self(id.into_bytes())).map_err(|_| InvalidId)
            }
        }
    };
}

byte_id! {
    /// The ID of a gateway installation: a version 4 UUID generated at its first start.
    GatewayId
}
byte_id! {
    /// A wearable's ID: a version 4 UUID generated at its first start.
    DeviceId
}
byte_id! {
    /// A session's ID, derived from the same handshake secret and transcript as the session keys.
    SessionId
}
byte_id! {
    /// An alert's ID: a version 7 UUID, so that IDs sort by time.
    AlertId
}
byte_id! {
    /// The ID of a conversation entry, chosen at random by its author.
    MessageId
}
byte_id! {
    /// The fingerprint of a public key: the first 16 bytes of its hash.
    KeyId
}

impl DeviceId {
    /// Builds a version 4 UUID from 16 random bytes.
    #[must_use]
    pub const fn from_random(bytes: [u8; 16]) -> Self {
        Self(uuid::Builder::from_random_bytes(bytes).into_uuid().into_bytes())
    }
}

impl GatewayId {
    /// Builds a version 4 UUID from 16 random bytes.
    #[must_use]
    pub const fn from_random(bytes: [u8; 16]) -> Self {
        Self(uuid::Builder::from_random_bytes(bytes).into_uuid().into_bytes())
    }
}

impl AlertId {
    /// A version 7 UUID: the time of creation in its first 48 bits, then randomness.
    #[must_use]
    pub const fn new(created: crate::time::UnixMillis, random: [u8; 10]) -> Self {
        Self(uuid::Builder::from_unix_timestamp_millis(created.0, &random).into_uuid().into_bytes())
    }

    /// The creation time encoded in the ID's first 48 bits.
    #[must_use]
    pub fn made(&self) -> crate::time::UnixMillis {
        let millis = self.0.iter().take(6).fold(0, |time, byte| time << 8 | u64::from(*byte));
        crate::time::UnixMillis(millis)
    }
}

/// The ID of a patient client or a wearable.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ClientId {
    /// A patient's client.
    Patient(PatientId),
    /// A wearable.
    Wearable(DeviceId),
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Patient(id) => id.fmt(f),
            Self::Wearable(id) => id.fmt(f),
        }
    }
}

impl FromStr for ClientId {
    type Err = InvalidId;
    /// Distinguishes the two kinds of ID by length: a wearable's hyphenated UUID is longer than any patient ID.
    fn from_str(text: &str) -> Result<Self, InvalidId> {
        if text.len() > MAX_TEXT_ID {
            text.parse().map(Self::Wearable)
        } else {
            text.parse().map(Self::Patient)
        }
    }
}

/// A sample's sequence number, which increases by one per sample over the wearable's lifetime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Seq(pub u64);

/// A random ID for one boot of a wearable, which changes at every reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BootId(pub u64);

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn text_ids_enforce_documented_characters_and_length() {
        for good in ["1", "P001", "a-b_c.d", &"x".repeat(32)] {
            assert_eq!(good.parse::<PatientId>().unwrap().as_str(), good);
        }
        for bad in ["", ".", "..", "a b", "../x", "ä", "P001\n", &"x".repeat(33)] {
            assert_eq!(bad.parse::<PatientId>(), Err(InvalidId), "{bad:?}");
        }
    }

    #[test]
    fn text_ids_sort_like_strings() {
        let long = "x".repeat(16);
        let texts = ["-", "P", "P1", "P10", "P2", "a", &long, &[&long, "A"].concat(), &long.repeat(2), "y"];
        for (one, other) in texts.iter().flat_map(|one| texts.map(|other| (*one, other))) {
            assert_eq!(one.parse::<PatientId>().unwrap().cmp(&other.parse().unwrap()), one.cmp(other));
        }
    }

    #[test]
    fn path_traversal_id_fails_to_deserialise() {
        let wire = postcard::to_allocvec("../../etc").unwrap();
        assert!(postcard::from_bytes::<DoctorId>(&wire).is_err());
    }

    #[test]
    fn alert_ids_sort_by_time() {
        let early = AlertId::new(crate::time::UnixMillis(1_000), [0xff; 10]);
        let late = AlertId::new(crate::time::UnixMillis(1_001), [0; 10]);
        assert!(early < late);
        assert_eq!(early.to_string().parse::<AlertId>().unwrap(), early);
    }
}
