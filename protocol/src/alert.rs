//! Alerts and receipts. The gateway signs an alert's content once, and patient clients trust only that signature,
//! however the alert arrives. A receipt is the patient's signed confirmation that an alert was decrypted or read.

use alloc::{borrow::Cow, string::String, vec::Vec};
use core::{fmt, str::FromStr};

use crypto::{
    identity::{Signature, SigningKey, VerifyingKey},
    sha256,
};
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    error::{Fault, Malformed},
    id::{AlertId, KeyId, PatientId},
    opcode::Opcode,
    open_set::open_set,
    time::UnixMillis,
};

/// The maximum length of an alert's text, in UTF-8 bytes.
pub const MAX_ALERT_TEXT: usize = 4096;

/// How urgent an alert is (IEC 60601-1-8 priorities).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Priority {
    /// The alert requires awareness.
    Low,
    /// The alert requires a prompt response.
    Medium,
    /// The alert requires an immediate response.
    High,
}

open_set! {
    /// The reason why a patient client sends no receipt for an alert.
    NoReceipt, "reason":
    /// The alert was shown but could not be stored.
    NOT_KEPT = 0, "shown, but the patient's computer cannot store anything; its disk is full or read-only";
    /// The alert had already expired by the gateway's clock.
    EXPIRED = 1, "not shown: it had expired";
    /// The alert is too old for the client to know whether it was already shown.
    OLD = 2, "not shown: it is older than 30 days";
}

/// The kind of recipients of an alert. The recipient list is omitted so that patients cannot identify each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Audience {
    /// All enrolled patients. The alert is encrypted with the group key.
    Ward,
    /// Selected patients. The alert is sent in each patient's own session, and is rejected if it arrives under the
    /// group key.
    Selected,
    /// A test broadcast, which patient clients decrypt and confirm without showing it. Sent only as PROBE.
    Drill,
}

/// The signed fields of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    id: AlertId,
    sequence: u64,
    created: UnixMillis,
    expires: UnixMillis,
    priority: Priority,
    audience: Audience,
    cancels: Option<AlertId>,
    text: String,
}

/// A new alert that has not been signed yet.
#[derive(Debug, Clone)]
pub struct Draft {
    /// The alert's ID.
    pub id: AlertId,
    /// A number that increases by one with each of the gateway's alerts, so that gaps can be detected.
    pub sequence: u64,
    /// When the alert was created.
    pub created: UnixMillis,
    /// When the alert expires. It is not delivered after that.
    pub expires: UnixMillis,
    /// The alert's urgency.
    pub priority: Priority,
    /// The kind of recipients of the alert.
    pub audience: Audience,
    /// The earlier alert that this one cancels.
    pub cancels: Option<AlertId>,
    /// The text shown to patients, 1 to [`MAX_ALERT_TEXT`] bytes long.
    pub text: String,
}

/// An alert whose signature this process has created or verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    content: Content,
    signer: KeyId,
    signature: [u8; 64],
}

impl Draft {
    /// Signs the alert with the gateway's alert key.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`] if the text is empty or too long.
    pub fn sign(self, key: &SigningKey) -> Result<Alert, Fault> {
        let Self { id, sequence, created, expires, priority, audience, cancels, text } = self;
        let content = Content { id, sequence, created, expires, priority, audience, cancels, text };
        content.check()?;
        Ok(content.sign(key))
    }
}

impl Alert {
    /// The ID of the key that signed the alert.
    #[must_use]
    pub const fn signer(&self) -> KeyId {
        self.signer
    }

    /// Returns the alert signed with `key`, for a patient who has pinned that key. Receipts refer to the content, so
    /// they match whichever key signed.
    #[must_use]
    pub fn signed_by(&self, key: &SigningKey) -> Cow<'_, Self> {
        let is_so = key_id(&key.verifying_key()) == self.signer;
        if is_so { Cow::Borrowed(self) } else { Cow::Owned(self.content.clone().sign(key)) }
    }

    /// The alert's ID.
    #[must_use]
    pub const fn id(&self) -> AlertId {
        self.content.id
    }

    /// The alert's sequence number at its gateway.
    #[must_use]
    pub const fn sequence(&self) -> u64 {
        self.content.sequence
    }

    /// When the alert was created.
    #[must_use]
    pub const fn created(&self) -> UnixMillis {
        self.content.created
    }

    /// When the alert expires.
    #[must_use]
    pub const fn expires(&self) -> UnixMillis {
        self.content.expires
    }

    /// The alert's urgency.
    #[must_use]
    pub const fn priority(&self) -> Priority {
        self.content.priority
    }

    /// The kind of recipients of the alert.
    #[must_use]
    pub const fn audience(&self) -> Audience {
        self.content.audience
    }

    /// The earlier alert that this one cancels.
    #[must_use]
    pub const fn cancels(&self) -> Option<AlertId> {
        self.content.cancels
    }

    /// The text shown to patients.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.content.text
    }

    /// The hash of the alert's content, to which receipts refer.
    #[must_use]
    pub fn content_hash(&self) -> [u8; 32] {
        sha256("alert content", &[&codec::encode(&self.content)])
    }

    /// Encodes the content and signature for transmission or storage.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode(&self.content);
        bytes.extend_from_slice(&self.signature);
        bytes
    }
}

impl Content {
    fn sign(self, key: &SigningKey) -> Alert {
        let signer = key_id(&key.verifying_key());
        let signature = key.sign("alert", &self.signed_parts(&signer).as_slices()).to_bytes();
        Alert { content: self, signer, signature }
    }

    fn check(&self) -> Result<(), Fault> {
        if self.text.is_empty() || self.text.len() > MAX_ALERT_TEXT {
            return Err(Fault::PeerLimit("alert text must be 1 to 4096 bytes"));
        }
        Ok(())
    }

    fn signed_parts(&self, gateway: &KeyId) -> SignedParts {
        SignedParts {
            fixed: codec::encode(&(
                gateway,
                self.audience,
                self.id,
                self.sequence,
                self.created,
                self.expires,
                self.priority,
                self.cancels,
            )),
            text_hash: sha256("alert text", &[self.text.as_bytes()]),
        }
    }
}

struct SignedParts {
    fixed: Vec<u8>,
    text_hash: [u8; 32],
}

impl SignedParts {
    fn as_slices(&self) -> [&[u8]; 2] {
        [&self.fixed, &self.text_hash]
    }
}

/// A received alert whose signature is not yet verified. Using it as a verified alert does not compile:
/// ```compile_fail,E0308
/// use vitalward_protocol::alert::{Alert, UnverifiedAlert};
/// fn show(alert: &Alert) {}
/// show(&UnverifiedAlert::decode(&[]).unwrap());
/// ```
#[derive(Debug)]
pub struct UnverifiedAlert {
    content: Content,
    signature: [u8; 64],
}

impl UnverifiedAlert {
    /// Decodes the output of [`Alert::encode`].
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not an encoded alert.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let (content, rest) = codec::decode_prefix(bytes)?;
        Ok(Self { content, signature: rest.try_into().map_err(|_| Malformed)? })
    }

    /// Verifies the alert's signature with the gateway's alert key.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] for an invalid signature; [`Fault::PeerLimit`] for an empty or overlong text.
    pub fn verify(self, gateway: &VerifyingKey) -> Result<Alert, Fault> {
        self.content.check()?;
        let signer = key_id(gateway);
        let parts = self.content.signed_parts(&signer);
        Signature::from_bytes(&self.signature)
            .and_then(|signature| gateway.verify("alert", &parts.as_slices(), &signature))
            .map_err(|_| Fault::DeniedProof("signature of an alert"))?;
        Ok(Alert { content: self.content, signer, signature: self.signature })
    }
}

/// The delivery stage of an alert for one patient.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// The patient's device has decrypted and displayed the alert.
    Decrypted,
    /// The patient has confirmed reading the alert.
    Acknowledged,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Decrypted => "decrypted",
            Self::Acknowledged => "acknowledged",
        })
    }
}

impl FromStr for Stage {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "decrypted" => Ok(Self::Decrypted),
            "acknowledged" => Ok(Self::Acknowledged),
            _ => Err("expected decrypted or acknowledged"),
        }
    }
}

/// A receipt whose signature this process has created or verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    claim: Claim,
    signature: [u8; 64],
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    alert: AlertId,
    content_hash: [u8; 32],
    stage: Stage,
    time: UnixMillis,
}

impl Claim {
    fn signed_bytes(&self, gateway: &VerifyingKey, patient: &PatientId) -> Vec<u8> {
        codec::encode(&(key_id(gateway), patient, self))
    }
}

impl Receipt {
    /// Signs a receipt stating that the gateway's `alert` has reached `stage` for `patient`.
    #[must_use]
    pub fn sign(
        alert: &Alert,
        stage: Stage,
        time: UnixMillis,
        patient: &PatientId,
        gateway: &VerifyingKey,
        key: &SigningKey,
    ) -> Self {
        let claim = Claim { alert: alert.id(), content_hash: alert.content_hash(), stage, time };
        let signature = key.sign("receipt", &[&claim.signed_bytes(gateway, patient)]).to_bytes();
        Self { claim, signature }
    }

    /// The ID of the alert that the receipt confirms.
    #[must_use]
    pub const fn alert(&self) -> AlertId {
        self.claim.alert
    }

    /// The hash of the alert content that the patient client decrypted.
    #[must_use]
    pub const fn content_hash(&self) -> [u8; 32] {
        self.claim.content_hash
    }

    /// The delivery stage that the receipt confirms.
    #[must_use]
    pub const fn stage(&self) -> Stage {
        self.claim.stage
    }

    /// When the alert reached this stage, by the patient's clock.
    #[must_use]
    pub const fn time(&self) -> UnixMillis {
        self.claim.time
    }

    /// Encodes the receipt as a message body, which is also stored as proof of delivery.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode(&self.claim);
        bytes.extend_from_slice(&self.signature);
        bytes
    }
}

/// A received receipt whose signature is not yet verified. Using it as a verified receipt does not compile:
/// ```compile_fail,E0308
/// use vitalward_protocol::alert::{Receipt, UnverifiedReceipt};
/// fn store(receipt: &Receipt) {}
/// store(&UnverifiedReceipt::decode(&[]).unwrap());
/// ```
#[derive(Debug)]
pub struct UnverifiedReceipt {
    claim: Claim,
    signature: [u8; 64],
}

impl UnverifiedReceipt {
    /// Decodes the output of [`Receipt::encode`].
    ///
    /// # Errors
    /// [`Fault::Mistake`] if the bytes are not an encoded receipt.
    pub fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let (claim, signature) = codec::read_signed::<Claim, 64>(Opcode::DecMsg, "signature", bytes)?;
        Ok(Self { claim, signature: *signature })
    }

    /// Verifies that `patient` signed the receipt for this gateway with their enrolled key.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if the signature is invalid.
    pub fn verify(
        self,
        patient: &PatientId,
        receipt_key: &VerifyingKey,
        gateway: &VerifyingKey,
    ) -> Result<Receipt, Fault> {
        Signature::from_bytes(&self.signature)
            .and_then(|s| receipt_key.verify("receipt", &[&self.claim.signed_bytes(gateway, patient)], &s))
            .map_err(|_| Fault::DeniedProof("signature of DEC_MSG"))?;
        Ok(Receipt { claim: self.claim, signature: self.signature })
    }
}

/// The fingerprint of an Ed25519 key.
#[must_use]
pub fn key_id(key: &VerifyingKey) -> KeyId {
    crate::credential::key_id_of("ed25519", &key.to_bytes())
}
