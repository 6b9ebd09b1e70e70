//! Detailed client errors that the gateway reports to help client developers. The client itself receives only
//! [`Fault::refusal`](crate::error::Fault::refusal). Devices never raise these errors, so their firmware omits the
//! texts.

use core::fmt;

use thiserror::Error;

use crate::{message::SUPPORTS_PATIENTS, opcode::Opcode};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::ClientProtocolError as Mistake;

/// A client's protocol error, with diagnostic details.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ClientProtocolError {
    /// A message's body does not match the format of its opcode.
    #[error("peer sent a malformed {opcode:?}: {field} at byte {at}")]
    Field {
        /// The opcode of the malformed message.
        opcode: Opcode,
        /// The name of the field that cannot be decoded.
        field: &'static str,
        /// The field's byte offset in the body, or in its plaintext if the body is encrypted.
        at: usize,
    },
    /// A key share has the wrong length for the offered suites.
    #[error("key share of {came} bytes; the offered suites need {wanted}")]
    Share {
        /// The expected length, in bytes.
        wanted: usize,
        /// The received length, in bytes.
        came: usize,
    },
    /// The login stopped in the middle of a frame, possibly because the client included the length field itself in the
    /// length.
    #[error("login not complete: {announced} bytes announced, {came} came")]
    Unfinished {
        /// The value of the frame's length field.
        announced: usize,
        /// The number of bytes received after the length field.
        came: usize,
    },
    /// The client uses the wrong transport for this port.
    #[error("{0}")]
    Channel(&'static str),
    /// The resumption token is valid, but the MAC was not made with its key.
    #[error("MAC of RESUME is wrong")]
    ResumeMac,
    /// Another device used the same pairing code first.
    #[error("pairing code was used by another device")]
    CodeUsed,
}

pub(crate) fn say(mistake: &ClientProtocolError, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if SUPPORTS_PATIENTS { fmt::Display::fmt(mistake, f) } else { Ok(()) }
}
