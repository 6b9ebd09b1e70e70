//! The bodies of AUDIT messages. Each reply echoes its request's parameters, so neither side needs per-session state.

use protocol::{consult::Private, error::Fault, opcode::Opcode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{Head, Row, bytes};

/// The maximum number of entries in a page.
pub const PAGE: u32 = 24;
/// The maximum length of a row's text in a page, in bytes. Together with [`PAGE_BYTES`], this keeps a page within one
/// frame.
pub const TEXT: usize = 8 << 10;
/// A page ends once its row texts and proofs exceed this many bytes, so that it does not hold up an alert.
pub const PAGE_BYTES: usize = protocol::pacing::SLOW_WINDOW as usize;

/// An audit request from a patient client. The client repeats requests that get no reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Requests the newest tree head, with a proof that it extends the client's stored head.
    Prove {
        /// The tree size of the client's stored head, or 0 if it has none.
        since: u64,
    },
    /// Requests the journal rows about this patient.
    Rows {
        /// Only rows with a higher number are returned.
        after: u64,
        /// The tree size for which to compute the inclusion proofs.
        size: u64,
    },
    /// Reports a signed tree head that is inconsistent with the gateway's current journal. There is no reply.
    Show(Head),
}

/// The gateway's reply to an audit request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The reply to [`Request::Prove`].
    Head {
        /// Echoed from the request.
        since: u64,
        /// The newest tree head.
        head: Head,
        /// The consistency proof from tree size `since` to `head`.
        #[serde(with = "bytes")]
        proof: Vec<u8>,
    },
    /// The reply to [`Request::Rows`].
    Page {
        /// Echoed from the request.
        after: u64,
        /// Echoed from the request.
        size: u64,
        /// Rows up to this number have been moved from the gateway's disk to an archive.
        archived: u64,
        /// The rows, in ascending order of number.
        entries: Vec<Entry>,
        /// Whether more pages may follow.
        has_more: bool,
    },
}

/// A journal row about the patient, with its inclusion proof.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The row number.
    pub n: u64,
    /// The row, or `None` if the gateway no longer stores it.
    pub row: Option<Row>,
    /// The row's inclusion proof.
    #[serde(with = "bytes")]
    pub path: Vec<u8>,
}

/// Encodes a request or reply as a message body.
#[must_use]
pub fn encode(message: &impl Serialize) -> Private {
    // Encoding fails only for sequences of unknown length, which these messages do not contain.
    Private(postcard::to_allocvec(message).unwrap_or_default())
}

/// Decodes a request or reply from a message body.
///
/// # Errors
/// [`Fault::PeerMalformed`] if the body is invalid or has trailing bytes.
pub fn decode<T: DeserializeOwned>(body: &Private) -> Result<T, Fault> {
    match postcard::take_from_bytes(&body.0) {
        Ok((message, [])) => Ok(message),
        _ => Err(Fault::PeerMalformed(Opcode::Audit)),
    }
}
