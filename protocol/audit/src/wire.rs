//! The bodies of AUDIT. A reply says what it answers, so neither side keeps anything of a session.

use protocol::{consult::Private, error::Fault, opcode::Opcode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{Head, Row, bytes};

/// Entries in a page, at most.
pub const PAGE: u32 = 24;
/// Bytes of a row's text in a page, at most: a page fits into a frame as long as it ends after [`PAGE_BYTES`].
pub const TEXT: usize = 8 << 10;
/// Bytes of texts and paths after which a page ends.
pub const PAGE_BYTES: usize = 32 << 10;

/// What a patient's program says. What is not answered, it asks again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The newest head, and that it goes on from the one that is kept.
    Prove {
        /// The size of that one; 0: none is.
        since: u64,
    },
    /// The rows about this patient.
    Rows {
        /// After this one.
        after: u64,
        /// Under the head of this size.
        size: u64,
    },
    /// This head was signed, and is not in the history any more. It is not answered.
    Show(Head),
}

/// What the gateway answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// To [`Request::Prove`].
    Head {
        /// As it was asked.
        since: u64,
        /// The newest.
        head: Head,
        /// Of consistency.
        #[serde(with = "bytes")]
        proof: Vec<u8>,
    },
    /// To [`Request::Rows`].
    Page {
        /// As it was asked.
        after: u64,
        /// As it was asked.
        size: u64,
        /// Rows up to this one have left the gateway's disk for an archive.
        archived: u64,
        /// In order.
        entries: Vec<Entry>,
        /// Whether more may follow.
        has_more: bool,
    },
}

/// A row about the patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its number.
    pub n: u64,
    /// `None`: it is not on the disk.
    pub row: Option<Row>,
    /// The proof of its inclusion.
    #[serde(with = "bytes")]
    pub path: Vec<u8>,
}

/// The body of a request or a reply.
#[must_use]
pub fn encode(message: &impl Serialize) -> Private {
    // Only what serde cannot size fails; none of these is.
    Private(postcard::to_allocvec(message).unwrap_or_default())
}

/// The request or reply that takes up all of a body.
///
/// # Errors
/// [`Fault::PeerMalformed`].
pub fn decode<T: DeserializeOwned>(body: &Private) -> Result<T, Fault> {
    match postcard::take_from_bytes(&body.0) {
        Ok((message, [])) => Ok(message),
        _ => Err(Fault::PeerMalformed(Opcode::Audit)),
    }
}
