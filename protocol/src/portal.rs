//! Signed statements that a phone posts to the patient portal outside a session. A service worker can therefore answer
//! a push message without logging in, which would displace the open app.

use alloc::{string::String, vec::Vec};

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    error::{Fault, Malformed},
    id::PatientId,
    time::UnixMillis,
};

/// The maximum size of an encoded statement, in bytes.
pub const MAX_STATEMENT: usize = 4096;
const PURPOSE: &str = "portal statement";

/// A browser's Web Push subscription (RFC 8030, RFC 8291).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The URL at the push service. It identifies the phone, so it must not be logged.
    pub endpoint: String,
    /// The browser's uncompressed P-256 key (`p256dh`).
    pub public_key: Vec<u8>,
    /// The browser's authentication secret (`auth`).
    pub auth: [u8; 16],
}

impl core::fmt::Debug for Subscription {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Subscription(..)")
    }
}

/// What a phone reports. Repeating a statement has no further effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Statement {
    /// The phone's current notification settings.
    Notifications {
        /// A number that increases with each report, so that a delayed one cannot undo a later one.
        revision: u64,
        /// `None` if the browser does not support notifications, or the patient has not allowed them.
        subscription: Option<Subscription>,
        /// The two-letter code of the language for notifications.
        language: [u8; 2],
    },
    /// The phone has shown a notification for a push message.
    Pushed {
        /// The time that the push message states.
        sent: UnixMillis,
        /// The encoded [`Receipt`](crate::alert::Receipt), if the message contained an alert that is now stored.
        receipt: Option<Vec<u8>>,
    },
    /// The phone is opening a connection, which a flood must not displace. This does not replace the login.
    Connecting,
}

impl Statement {
    /// Encodes the statement, signed with the patient's receipt key.
    #[must_use]
    pub fn sign(&self, patient: &PatientId, key: &SigningKey) -> Vec<u8> {
        let mut bytes = codec::encode(&(patient, self));
        let signature = key.sign(PURPOSE, &[&bytes]).to_bytes();
        bytes.extend_from_slice(&signature);
        bytes
    }
}

/// A received statement whose signature is not yet verified.
#[derive(Debug)]
pub struct UnverifiedStatement {
    patient: PatientId,
    statement: Statement,
    signature: [u8; 64],
}

impl UnverifiedStatement {
    /// Decodes the output of [`Statement::sign`].
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not an encoded statement, or are longer than [`MAX_STATEMENT`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        if bytes.len() > MAX_STATEMENT {
            return Err(Malformed);
        }
        let ((patient, statement), rest) = codec::decode_prefix(bytes)?;
        Ok(Self { patient, statement, signature: rest.try_into().map_err(|_| Malformed)? })
    }

    /// The patient who claims to have signed the statement.
    #[must_use]
    pub const fn patient(&self) -> &PatientId {
        &self.patient
    }

    /// Verifies the signature with that patient's receipt key.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] for an invalid signature.
    pub fn verify(self, key: &VerifyingKey) -> Result<Statement, Fault> {
        let signed = codec::encode(&(&self.patient, &self.statement));
        Signature::from_bytes(&self.signature)
            .and_then(|signature| key.verify(PURPOSE, &[&signed], &signature))
            .map_err(|_| Fault::DeniedProof("signature of a statement"))?;
        Ok(self.statement)
    }
}

#[cfg(test)]
mod tests {
    use crypto::Secret;

    use super::*;

    #[test]
    fn only_the_signed_statement_verifies() {
        let [key, other] = [1, 2].map(|seed| SigningKey::from_secret(&Secret::new([seed; 32])));
        let statement = Statement::Pushed { sent: UnixMillis(300), receipt: Some([7; 3].into()) };
        let bytes = statement.sign(&"P001".parse().unwrap(), &key);
        assert_eq!(bytes[..bytes.len() - 64], *b"\x04P001\x01\xac\x02\x01\x03\x07\x07\x07");
        let verify = |bytes: &[u8], key: &SigningKey| {
            UnverifiedStatement::decode(bytes).ok()?.verify(&key.verifying_key()).ok()
        };
        assert_eq!((verify(&bytes, &key), verify(&bytes, &other)), (Some(statement), None));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!((verify(&changed, &key), verify(&bytes[..at], &key)), (None, None), "byte {at}");
        }
    }
}
