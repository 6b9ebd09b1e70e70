//! What is said in a conversation. Its signature names gateway and patient: it is worth nothing in anybody else's.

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
    own::MAX_NAME,
    time::UnixMillis,
};

/// Longest text, in bytes of UTF-8. With a name and a remark it fits into an alert, as which the first release gets it.
pub const MAX_TEXT: usize = 3_500;

/// Who says it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// The patient; their computer signs.
    Patient,
    /// Somebody at the clinic, as people call them; empty: somebody without a name. The gateway signs.
    Staff(String),
}

/// What is said.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A message.
    Text {
        /// Up to [`MAX_TEXT`] bytes; empty only beside a file.
        text: String,
        /// Its file.
        attachment: Option<Attachment>,
    },
    /// This message of the same side is shown no more.
    Withdrawal(MessageId),
    /// The author has taken access to the patient's record in an emergency, for this reason.
    EmergencyAccess(String),
}

/// An entry without its signature.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// Chosen by who writes: said again, it is the same entry.
    pub id: MessageId,
    /// When it was written, by its author's clock. It orders nothing.
    pub time: UnixMillis,
    /// Who says it.
    pub author: Author,
    /// What.
    pub body: Body,
}

// By hand: what is confidential must not reach a log.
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
    /// Signs it for the conversation of `patient` with the gateway of this alert key.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`].
    pub fn sign(self, gateway: &VerifyingKey, patient: &PatientId, key: &SigningKey) -> Result<Entry, Fault> {
        self.check()?;
        let signature = key.sign("consultation", &[&self.signed_bytes(gateway, patient)]).to_bytes();
        Ok(Entry { content: self, signature })
    }

    /// Its file.
    #[must_use]
    pub const fn attachment(&self) -> Option<&Attachment> {
        match &self.body {
            Body::Text { attachment, .. } => attachment.as_ref(),
            Body::Withdrawal(_) | Body::EmergencyAccess(_) => None,
        }
    }

    /// Whether the patient says it.
    #[must_use]
    pub const fn is_patients(&self) -> bool {
        matches!(self.author, Author::Patient)
    }

    fn signed_bytes(&self, gateway: &VerifyingKey, patient: &PatientId) -> Vec<u8> {
        codec::encode(&(key_id(gateway), patient, self))
    }

    fn check(&self) -> Result<(), Fault> {
        let limit = match (&self.author, &self.body) {
            (Author::Staff(name), _) if name.len() > MAX_NAME => "a name has at most 200 bytes",
            (Author::Patient, Body::EmergencyAccess(_)) => "only staff take emergency access",
            (_, Body::Text { text, .. } | Body::EmergencyAccess(text))
                if text.len() > MAX_TEXT || text.trim().is_empty() && self.attachment().is_none() =>
            {
                "a message has 1 to 3500 bytes"
            }
            _ if self.attachment().is_some_and(|file| !file.is_within_limits()) => {
                "a file has 1 byte to 20 MB, and its name at most 50 characters"
            }
            _ => return Ok(()),
        };
        Err(Fault::PeerLimit(limit))
    }
}

/// Whose conversation it is, and whose signatures count in it.
#[derive(Debug, Clone)]
pub struct Parties {
    /// The gateway's alert key.
    pub gateway: VerifyingKey,
    /// The patient.
    pub patient: PatientId,
    /// The receipt key of the patient's computer.
    pub computer: VerifyingKey,
}

/// An entry whose signature this program made or checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    content: Content,
    signature: [u8; 64],
}

impl Entry {
    /// What it says.
    #[must_use]
    pub const fn content(&self) -> &Content {
        &self.content
    }

    /// Content and signature as bytes, for the wire or a store.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [&codec::encode(&self.content), &self.signature[..]].concat()
    }

    /// Reads what this program has put into its own store. For what a peer sends there is [`UnverifiedEntry`].
    ///
    /// # Errors
    /// [`Malformed`] if it is none.
    pub fn from_store(bytes: &[u8]) -> Result<Self, Malformed> {
        let (content, signature) = codec::decode_prefix(bytes)?;
        Ok(Self { content, signature: signature.try_into().map_err(|_| Malformed)? })
    }
}

/// An entry as it travels.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnverifiedEntry(Vec<u8>);
hidden!(UnverifiedEntry);

impl From<&Entry> for UnverifiedEntry {
    fn from(entry: &Entry) -> Self {
        Self(entry.encode())
    }
}

impl UnverifiedEntry {
    /// Whether it says that it is the patient's.
    pub(super) fn claims_the_patient(&self) -> bool {
        Entry::from_store(&self.0).is_ok_and(|entry| entry.content.is_patients())
    }

    /// The entry, if its author has signed it for this conversation.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if not; [`Fault::PeerLimit`].
    pub fn verify(&self, parties: &Parties) -> Result<Entry, Fault> {
        const WRONG: Fault = Fault::DeniedProof("signature of an entry of CONSULT");
        let entry = Entry::from_store(&self.0).map_err(|_| WRONG)?;
        entry.content.check()?;
        let key = if entry.content.is_patients() { &parties.computer } else { &parties.gateway };
        let signed = entry.content.signed_bytes(&parties.gateway, &parties.patient);
        Signature::from_bytes(&entry.signature)
            .and_then(|signature| key.verify("consultation", &[&signed], &signature))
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

    fn said(author: Author, text: &str, signer: u8) -> Result<UnverifiedEntry, Fault> {
        let body = Body::Text { text: text.into(), attachment: None };
        let content = Content { id: MessageId::from_bytes([7; 16]), time: UnixMillis(1), author, body };
        let Parties { gateway, patient, .. } = parties(1, "P001");
        content.sign(&gateway, &patient, &key(signer)).map(|entry| (&entry).into())
    }

    #[test]
    fn an_entry_counts_only_unchanged_from_its_author_and_in_its_own_conversation() {
        let staff = || Author::Staff("A".into());
        for (author, signer, forger) in [(Author::Patient, 2, 1), (staff(), 1, 2)] {
            let entry = said(author.clone(), "It itches", signer).unwrap();
            let verified = entry.verify(&parties(1, "P001")).unwrap();
            assert!(!format!("{entry:?}{verified:?}{:?}", verified.content().body).contains("itches"));
            assert!(entry.verify(&parties(1, "P002")).is_err() && entry.verify(&parties(3, "P001")).is_err());
            assert!(said(author, "It itches", forger).unwrap().verify(&parties(1, "P001")).is_err());
            for at in 0..entry.0.len() {
                let mut edited = entry.clone();
                edited.0[at] ^= 1;
                assert!(edited.verify(&parties(1, "P001")).is_err(), "byte {at}");
            }
        }
    }

    #[test]
    fn a_text_is_neither_blank_nor_too_long() {
        assert!(said(Author::Patient, &"a".repeat(MAX_TEXT), 2).is_ok());
        for text in [" \n", &"a".repeat(MAX_TEXT + 1)] {
            assert!(matches!(said(Author::Patient, text, 2), Err(Fault::PeerLimit(_))));
        }
    }
}
