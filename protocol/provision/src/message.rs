//! The bodies of PROVISION frames, used during provisioning and in later sessions. `docs/reference/protocol.md` specifies the
//! encoding.
//!
//! ```text
//! gateway                                   device
//!   Call                          ->
//!                                 <-  PAIR_START (or a Failure)
//!   PAIR_REPLY                    ->
//!                                 <-  PAIR_ENROL; encrypted from here on: Request
//!   Configure (or Refused)        ->
//!                                 <-  Report: configuration valid (or a Failure)
//!   Apply                         ->      stores it, logs in at the server URL
//!                                 <-  Report, only on failure
//! ```

use protocol::{
    id::{ClientId, WearableName},
    time::UnixMillis,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{configuration::SignedConfiguration, failure::Failure};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{ProvisionCommand as Order, ProvisionResponse as Answer};

/// Domain separator for the device's signature over the pairing transcript.
pub(crate) const PROOF: &str = "provision request";

/// Serialises a provisioning message.
#[must_use]
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    // Serialisation fails only for sequences of unknown length, which no message contains.
    postcard::to_allocvec(message).unwrap_or_default()
}

/// Deserialises a message. Returns `None` if it is malformed or followed by extra bytes.
#[must_use]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (message, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(message)
}

/// The identity that a device claims in its QR code and provisioning request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The wearable's ID, or for a patient's computer the patient ID if known.
    pub id: Option<ClientId>,
    /// The device's display name. A factory-made wearable uses its serial number.
    pub serial: WearableName,
    /// The firmware or software version.
    pub firmware: String,
}

impl Identity {
    /// Returns the QR code's `deviceId`: the client ID, or the serial of a computer with no patient yet.
    #[must_use]
    pub fn device_id(&self) -> String {
        self.id.as_ref().map_or_else(|| self.serial.to_string(), ToString::to_string)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) version: u8,
    pub(crate) selector: [u8; 3],
    /// The nonce from the scanned QR code, if any.
    pub(crate) scanned: Option<[u8; 16]>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) identity: Identity,
    /// How long the device has been showing its pairing code.
    pub(crate) age_ms: u64,
    /// The timestamp of the last configuration that the device accepted.
    pub(crate) latest: UnixMillis,
    /// A PKCS #10 certificate signing request.
    pub(crate) signing_request: Vec<u8>,
    /// Signature over the pairing transcript, made with the key in the signing request.
    pub(crate) proof: Vec<u8>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Verdict {
    /// The `PAIR_GRANT` body and the signed configuration.
    Configure(Vec<u8>, SignedConfiguration),
    /// The pairing code was correct, but the technician must act before the gateway accepts the device.
    Refused,
    Apply,
}

pub(crate) type Report = Result<(), Failure>;

/// A provisioning command from the gateway to a connected device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProvisionCommand {
    /// Show a pairing code while continuing normal operation.
    Show,
    /// Erase the keys, configuration and all stored data, and reply with [`ProvisionResponse::Erasing`].
    Erase,
    /// Generate a new key and reply with [`ProvisionResponse::SigningRequest`]. Sent only to a patient's computer.
    Renew,
    /// Replace the device certificate and reply with [`ProvisionResponse::Installed`]. A wearable's certificate is for its login
    /// key.
    Certificate(Vec<u8>),
    /// Stop showing the pairing code, because the technician cancelled.
    Cancel,
    /// Install a new CA certificate (first field) and device certificate (second field) after the gateway has rotated
    /// its CA.
    Authority(Vec<u8>, Vec<u8>),
}

/// A device's response to a [`ProvisionCommand`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProvisionResponse {
    /// The device is erasing itself and will send nothing further.
    Erasing,
    /// A PKCS #10 certificate signing request for the new key.
    SigningRequest(Vec<u8>),
    /// The device has stored the certificate with this serial number.
    Installed([u8; 16]),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_matches_protocol_specification() {
        assert_eq!(encode(&Call { version: 1, selector: *b"ABC", scanned: None }), b"\x01ABC\x00");
        assert_eq!(encode(&[Verdict::Refused, Verdict::Apply]), [1, 2]);
        assert_eq!(
            encode(&[Ok(()), Err(Failure::CodeExpired), Err(Failure::ConnectionTest)]),
            [0, 1, 0, 1, 3]
        );
        assert_eq!(
            encode(&[
                ProvisionCommand::Show,
                ProvisionCommand::Erase,
                ProvisionCommand::Renew,
                ProvisionCommand::Certificate(vec![9])
            ]),
            [0, 1, 2, 3, 1, 9]
        );
        assert_eq!(
            encode(&[ProvisionResponse::Erasing, ProvisionResponse::SigningRequest(vec![9])]),
            [0, 1, 1, 9]
        );
        assert_eq!(encode(&ProvisionCommand::Authority(vec![8], vec![9])), [5, 1, 8, 1, 9]);
        assert_eq!(decode::<ProvisionCommand>(&[0, 0]), None, "trailing bytes must be rejected");
    }
}
