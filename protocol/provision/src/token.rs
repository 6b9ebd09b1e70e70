//! The content of a device's QR code: seven JSON fields. `pairingToken` signs the other six with the key to be
//! certified, so scanning the code pins that key.

use std::net::SocketAddr;

use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::identity::{Signature, SigningKey, VerifyingKey};
use protocol::{pairing::code::PairingCode, time::UnixMillis};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{
    message::{Identity, decode, encode},
    rfc3339,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::MAX_QR_BYTES as LONGEST;

const PURPOSE: &str = "provision token";
/// Maximum length of a QR code's text in bytes.
pub const MAX_QR_BYTES: usize = 2_048;

/// The signed content of a pairing token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The device's public key, Ed25519.
    pub key: [u8; 32],
    /// The device's identity.
    pub identity: Identity,
    /// The address on which the device listens for the gateway.
    pub address: SocketAddr,
    /// When the pairing code expires, according to the device's clock.
    pub expires: UnixMillis,
    /// A nonce that changes with each QR code.
    pub random: [u8; 16],
}

#[derive(PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    device_id: String,
    device_serial: String,
    ip_address: String,
    pairing_code: String,
    pairing_token: String,
    expires_at: String,
    firmware_version: String,
}

impl Claims {
    /// Signs the claims and returns the QR code's text.
    #[must_use]
    pub fn sign(&self, code: PairingCode, key: &SigningKey) -> String {
        let mut token = encode(self);
        token.extend(key.sign(PURPOSE, &[&token, code.to_string().as_bytes()]).to_bytes());
        serde_json::to_string(&self.fields(code.to_string(), STANDARD.encode(token))).unwrap_or_default()
    }

    fn fields(&self, pairing_code: String, pairing_token: String) -> Fields {
        Fields {
            device_id: self.identity.device_id(),
            device_serial: self.identity.serial.to_string(),
            ip_address: self.address.to_string(),
            pairing_code,
            pairing_token,
            expires_at: rfc3339(self.expires),
            firmware_version: self.identity.firmware.clone(),
        }
    }
}

/// Why a scanned QR code was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum BadScan {
    /// The text is not a provisioning QR code.
    #[error(
        "this is not the QR code that a device shows for provisioning; scan the one on its screen, not the one on its label, or enter its code"
    )]
    Other,
    /// The token's signature does not match the QR code's fields.
    #[error("the QR code's signature does not match its content")]
    Forged,
}

/// A scanned QR code whose signature has been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scan {
    code: PairingCode,
    claims: Claims,
}

impl Scan {
    /// Parses and verifies the text of a QR code.
    ///
    /// # Errors
    /// [`BadScan`].
    pub fn parse(text: &str) -> Result<Self, BadScan> {
        let fields = (text.len() <= MAX_QR_BYTES).then(|| serde_json::from_str::<Fields>(text).ok());
        let fields = fields.flatten().ok_or(BadScan::Other)?;
        let scan = Self::of(&fields.device_id, &fields.pairing_code, &fields.pairing_token)?;
        let signed = scan.claims.fields(fields.pairing_code.clone(), fields.pairing_token.clone());
        if signed == fields { Ok(scan) } else { Err(BadScan::Forged) }
    }

    /// Verifies a scan given only its device ID, pairing code and token.
    ///
    /// # Errors
    /// [`BadScan::Forged`].
    pub fn of(device_id: &str, code: &str, token: &str) -> Result<Self, BadScan> {
        let read = || {
            let code: PairingCode = code.parse().ok()?;
            let token = STANDARD.decode(Some(token).filter(|token| token.len() <= MAX_QR_BYTES)?).ok()?;
            let (signed, signature) = token.split_last_chunk::<64>()?;
            let claims: Claims = decode(signed)?;
            let (key, signature) =
                (VerifyingKey::from_bytes(&claims.key).ok()?, Signature::from_bytes(signature).ok()?);
            key.verify(PURPOSE, &[signed, code.to_string().as_bytes()], &signature).ok()?;
            (claims.identity.device_id() == device_id).then_some(Self { code, claims })
        };
        read().ok_or(BadScan::Forged)
    }

    /// The pairing code.
    #[must_use]
    pub const fn code(&self) -> PairingCode {
        self.code
    }

    /// Returns the token's verified claims.
    #[must_use]
    pub const fn claims(&self) -> &Claims {
        &self.claims
    }
}
