//! The signed entries of a conversation. Each signature covers the gateway and the patient, so an entry is invalid in
//! any other conversation.

use alloc::{string::String, vec::Vec};
use core::fmt;

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::Attachment;
use crate::{
    alert::key_id,
    codec,
    error::{Fault, Malformed},
    id::{MessageId, PatientId},
    patient_info::MAX_NAME,
    time::UnixMillis,
};

/// The maximum message length, in UTF-8 bytes. First-release clients receive messages as alerts, so this leaves room in
/// an alert for the author's name and a note.
pub const MAX_TEXT: usize = 3_500;
const WRITTEN: &str = "consultation";
const RESTORED: &str = "restored consultation";

/// The author of a conversation entry.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// The patient, whose computer signs the entry.
    Patient,
    /// A staff member's display name, which is empty if they have none. The gateway signs the entry.
    Staff(String),
}

/// The payload of a conversation entry.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A text message with an optional attachment.
    Text {
        /// The text, up to [`MAX_TEXT`] bytes. It may be empty only if there is an attachment.
        text: String,
        /// The attached file, if any.
        attachment: Option<Attachment>,
    },
    /// Withdraws an earlier message from the same party (patient or clinic), so that it is no longer shown.
    Withdrawal(MessageId),
    /// Records that the author used emergency access to the patient's record, with the reason.
    EmergencyAccess(String),
}

/// A conversation entry without its signature.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// An ID chosen by the author, so that a resent entry is recognised as a duplicate.
    pub id: MessageId,
    /// When the entry was written, by its author's clock. Not used for ordering.
    pub time: UnixMillis,
    /// The entry's author.
    pub author: Author,
    /// The entry's payload.
    pub body: Body,
}

// `Debug` prints only the ID, to keep confidential content out of logs.
impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Content({})", self.id)
    }
}

macro_rules! hidden {
    ($($name:ident),+) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    )+};
}
hidden!(Author, Body);

impl Content {
    /// Signs the entry for the conversation between `patient` and the gateway whose alert key is `gateway`.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`] if the content is invalid or too long.
    pub fn sign(self, gateway: &VerifyingKey, patient: &PatientId, key: &SigningKey) -> Result<Entry, Fault> {
        self.check()?;
        let signature = key.sign(WRITTEN, &[&self.signed_bytes(gateway, patient)]).to_bytes();
        Ok(Entry { content: self, signature })
    }

    /// The attached file, if any.
    #[must_use]
    pub const fn attachment(&self) -> Option<&Attachment> {
        match &self.body {
            Body::Text { attachment, .. } => attachment.as_ref(),
            Body::Withdrawal(_) | Body::EmergencyAccess(_) => None,
        }
    }

    /// Whether the patient wrote the entry.
    #[must_use]
    pub const fn is_patients(&self) -> bool {
        matches!(self.author, Author::Patient)
    }

    fn signed_bytes(&self, gateway: &VerifyingKey, patient: &PatientId) -> Vec<u8> {
        codec::encode(&(key_id(gateway), patient, self))
    }

    fn check(&self) -> Result<(), Fault> {
        let limit = match (&self.author, &self.body) {
            (Author::Staff(name), _) if name.len() > MAX_NAME => "name exceeds 200 bytes",
            (Author::Patient, Body::EmergencyAccess(_)) => "emergency access is staff-only",
            (_, Body::Text { text, .. } | Body::EmergencyAccess(text))
                if text.len() > MAX_TEXT || text.trim().is_empty() && self.attachment().is_none() =>
            {
                "text must be 1 to 3500 bytes"
            }
            _ if self.attachment().is_some_and(|file| !file.is_within_limits()) => {
                "file must be 1 byte to 20 MB, its name at most 50 characters"
            }
            _ => return Ok(()),
        };
        Err(Fault::PeerLimit(limit))
    }
}

/// The parties to a conversation and the keys that verify their entries.
#[derive(Debug, Clone)]
pub struct Parties {
    /// The gateway's alert key.
    pub gateway: VerifyingKey,
    /// The patient's ID.
    pub patient: PatientId,
    /// The receipt key of the patient's computer.
    pub computer: VerifyingKey,
}

/// A conversation entry whose signature this program has created or verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    content: Content,
    signature: [u8; 64],
}

impl Entry {
    /// The entry's signed content.
    #[must_use]
    pub const fn content(&self) -> &Content {
        &self.content
    }

    /// Returns a copy that the gateway signs with its alert key for a replacement phone, which does not know the key of
    /// the patient's former client. The signature is not valid for a new entry.
    #[must_use]
    pub fn restored(&self, patient: &PatientId, key: &SigningKey) -> Self {
        let signature = key.sign(RESTORED, &[&self.content.signed_bytes(&key.verifying_key(), patient)]);
        Self { content: self.content.clone(), signature: signature.to_bytes() }
    }

    /// Encodes the content and signature for transmission or storage.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [&codec::encode(&self.content), &self.signature[..]].concat()
    }

    /// Decodes an entry from trusted local storage, without verifying it. Use [`UnverifiedEntry`] for data from a peer.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not an encoded entry.
    pub fn from_store(bytes: &[u8]) -> Result<Self, Malformed> {
        let (content, signature) = codec::decode_prefix(bytes)?;
        Ok(Self { content, signature: signature.try_into().map_err(|_| Malformed)? })
    }
}

/// An encoded conversation entry whose signature is not yet verified.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnverifiedEntry(Vec<u8>);
hidden!(UnverifiedEntry);

impl From<&Entry> for UnverifiedEntry {
    fn from(entry: &Entry) -> Self {
        Self(entry.encode())
    }
}

impl UnverifiedEntry {
    /// Whether the entry claims to be written by the patient.
    pub(super) fn claims_the_patient(&self) -> bool {
        Entry::from_store(&self.0).is_ok_and(|entry| entry.content.is_patients())
    }

    /// Verifies that the entry's author signed it for this conversation.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] for an invalid signature; [`Fault::PeerLimit`] for invalid content.
    pub fn verify(&self, parties: &Parties) -> Result<Entry, Fault> {
        let key = if self.claims_the_patient() { &parties.computer } else { &parties.gateway };
        self.verify_with(WRITTEN, key, parties)
    }

    /// Verifies that the gateway signed the entry with [`Entry::restored`].
    ///
    /// # Errors
    /// As [`Self::verify`].
    pub fn verify_restored(&self, parties: &Parties) -> Result<Entry, Fault> {
        self.verify_with(RESTORED, &parties.gateway, parties)
    }

    fn verify_with(&self, purpose: &str, key: &VerifyingKey, parties: &Parties) -> Result<Entry, Fault> {
        const WRONG: Fault = Fault::DeniedProof("signature of a CONSULT entry");
        let entry = Entry::from_store(&self.0).map_err(|_| WRONG)?;
        entry.content.check()?;
        let signed = entry.content.signed_bytes(&parties.gateway, &parties.patient);
        Signature::from_bytes(&entry.signature)
            .and_then(|signature| key.verify(purpose, &[&signed], &signature))
            .map_err(|_| WRONG)?;
        Ok(entry)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use crypto::Secret;

    use super::*;

    fn key(n: u8) -> SigningKey {
        SigningKey::from_secret(&Secret::new([n; 32]))
    }

    fn parties(gateway: u8, patient: &str) -> Parties {
        let (gateway, computer) = (key(gateway).verifying_key(), key(2).verifying_key());
        Parties { gateway, patient: patient.parse().unwrap(), computer }
    }

    fn signed_entry(author: Author, text: &str, signer: u8) -> Result<UnverifiedEntry, Fault> {
        let body = Body::Text { text: text.into(), attachment: None };
        let content = Content { id: MessageId::from_bytes([7; 16]), time: UnixMillis(1), author, body };
        let Parties { gateway, patient, .. } = parties(1, "P001");
        content.sign(&gateway, &patient, &key(signer)).map(|entry| (&entry).into())
    }

    #[test]
    fn signature_binds_content_author_and_conversation() {
        let staff = || Author::Staff("A".into());
        for (author, signer, forger) in [(Author::Patient, 2, 1), (staff(), 1, 2)] {
            let entry = signed_entry(author.clone(), "It itches", signer).unwrap();
            let verified = entry.verify(&parties(1, "P001")).unwrap();
            assert!(!format!("{entry:?}{verified:?}{:?}", verified.content().body).contains("itches"));
            assert!(entry.verify(&parties(1, "P002")).is_err() && entry.verify(&parties(3, "P001")).is_err());
            assert!(signed_entry(author, "It itches", forger).unwrap().verify(&parties(1, "P001")).is_err());
            for at in 0..entry.0.len() {
                let mut edited = entry.clone();
                edited.0[at] ^= 1;
                assert!(edited.verify(&parties(1, "P001")).is_err(), "byte {at}");
            }
        }
    }

    #[test]
    fn blank_or_overlong_text_is_rejected() {
        assert!(signed_entry(Author::Patient, &"a".repeat(MAX_TEXT), 2).is_ok());
        for text in [" \n", &"a".repeat(MAX_TEXT + 1)] {
            assert!(matches!(signed_entry(Author::Patient, text, 2), Err(Fault::PeerLimit(_))));
        }
    }
}
