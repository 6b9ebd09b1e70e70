//! The bodies of PROVISION frames: in a call, and later in sessions. Byte by byte in `docs/protocol.md`.
//!
//! ```text
//! gateway                                   device
//!   Call                          ->
//!                                 <-  PAIR_START (or a Failure)
//!   PAIR_REPLY                    ->
//!                                 <-  PAIR_ENROL; sealed from here on: Request
//!   Configure (or Refused)        ->
//!                                 <-  Report: it is good (or a Failure)
//!   Apply                         ->      keeps it, logs in at the server URL
//!                                 <-  Report, only if that fails
//! ```

use protocol::{
    id::{ClientId, WearableName},
    time::UnixMillis,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{configuration::SignedConfiguration, failure::Failure};

/// What the device's key signs of a pairing.
pub(crate) const PROOF: &str = "provision request";

/// The bytes of a message.
#[must_use]
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    // Fails only for types that serde cannot size; none of these is.
    postcard::to_allocvec(message).unwrap_or_default()
}

/// The message that takes up all of these bytes.
#[must_use]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (message, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(message)
}

/// What a device says of itself, in its QR code and in its request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// A wearable's id; of a computer its patient's, if it knows that.
    pub id: Option<ClientId>,
    /// What people know it by: a wearable's name, which from a factory is its serial number.
    pub serial: WearableName,
    /// The version of what it runs.
    pub firmware: String,
}

impl Identity {
    /// Its `deviceId`; a computer that is nobody's yet goes by its serial.
    #[must_use]
    pub fn device_id(&self) -> String {
        self.id.as_ref().map_or_else(|| self.serial.to_string(), ToString::to_string)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) version: u8,
    pub(crate) selector: [u8; 3],
    /// The random part of the token that was scanned.
    pub(crate) scanned: Option<[u8; 16]>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) identity: Identity,
    /// How long its code has been shown.
    pub(crate) age_ms: u64,
    /// The time of the last configuration that it took.
    pub(crate) latest: UnixMillis,
    /// PKCS #10.
    pub(crate) signing_request: Vec<u8>,
    /// By the key in that, over the pairing's transcript.
    pub(crate) proof: Vec<u8>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Verdict {
    /// The body of PAIR_GRANT, and what goes with it.
    Configure(Vec<u8>, SignedConfiguration),
    /// The code was right, and the technician has to do something first.
    Refused,
    Apply,
}

pub(crate) type Report = Result<(), Failure>;

/// What a gateway wants of a device in session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Show a code; everything goes on meanwhile.
    Show,
    /// Erase keys, configuration and all that is kept, and answer [`Answer::Erasing`].
    Erase,
    /// To a patient's computer: make a new key, and answer [`Answer::SigningRequest`].
    Renew,
    /// Keep this certificate in the place of the old one, and answer [`Answer::Installed`]. A wearable's is for its login key.
    Certificate(Vec<u8>),
    /// The technician has given up: show the code no more.
    Cancel,
    /// As `Certificate`, after the gateway has changed its authority: first that one's certificate, then the device's.
    Authority(Vec<u8>, Vec<u8>),
}

/// What a device says to an [`Order`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// Its last word.
    Erasing,
    /// PKCS #10.
    SigningRequest(Vec<u8>),
    /// The certificate with this serial number is on its disk.
    Installed([u8; 16]),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_those_of_the_protocols_page() {
        assert_eq!(encode(&Call { version: 1, selector: *b"ABC", scanned: None }), b"\x01ABC\x00");
        assert_eq!(encode(&[Verdict::Refused, Verdict::Apply]), [1, 2]);
        assert_eq!(
            encode(&[Ok(()), Err(Failure::CodeExpired), Err(Failure::ConnectionTest)]),
            [0, 1, 0, 1, 3]
        );
        assert_eq!(
            encode(&[Order::Show, Order::Erase, Order::Renew, Order::Certificate(vec![9])]),
            [0, 1, 2, 3, 1, 9]
        );
        assert_eq!(encode(&[Answer::Erasing, Answer::SigningRequest(vec![9])]), [0, 1, 1, 9]);
        assert_eq!(encode(&Order::Authority(vec![8], vec![9])), [5, 1, 8, 1, 9]);
        assert_eq!(decode::<Order>(&[0, 0]), None, "a byte too many");
    }
}
