//! Splits a byte stream into frames and enforces their size limits, without interpreting their bodies.
//!
//! ```text
//! 0        4        5
//! +--------+--------+----------------------+
//! | length | opcode | body                 |
//! +--------+--------+----------------------+
//! length: u32, big-endian, counting opcode and body: from 1 to the current limit
//! ```

use alloc::vec::Vec;

use thiserror::Error;

use crate::opcode::Opcode;

/// The size of a frame header (length and opcode), in bytes.
pub const HEADER_LEN: usize = 5;
/// The maximum size of a frame body before login, in bytes.
pub const MAX_BODY_BEFORE_LOGIN: usize = 4 * 1024;
/// The maximum size of a frame body in an established session, in bytes.
pub const MAX_BODY: usize = 64 * 1024;

/// A protocol frame: an opcode and a body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The frame's message type.
    pub opcode: Opcode,
    /// The frame's undecoded content.
    pub body: Vec<u8>,
}

/// A framing error, after which the stream cannot be read any further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The length field is zero, although a frame needs at least an opcode.
    #[error("a frame of length zero")]
    Empty,
    /// The announced body length exceeds the current limit.
    #[error("a frame body of {length} bytes exceeds the limit of {limit}")]
    TooLong {
        /// Announced length of the body.
        length: usize,
        /// The current maximum body length.
        limit: usize,
    },
    /// The frame's opcode is unknown.
    #[error("unknown opcode {0}")]
    UnknownOpcode(u8),
}

/// Encodes a frame.
#[must_use]
pub fn encode(opcode: Opcode, body: &[u8]) -> Vec<u8> {
    let mut frame = begin(opcode, body.len());
    frame.extend_from_slice(body);
    frame
}

/// Encodes the header for a frame with a body of `body_len` bytes.
pub(crate) fn begin(opcode: Opcode, body_len: usize) -> Vec<u8> {
    let mut frame = Vec::with_capacity(HEADER_LEN + body_len);
    frame.extend_from_slice(&length_field(body_len).to_be_bytes());
    frame.push(opcode as u8);
    frame
}

/// The length field of a frame with a body of `body_len` bytes.
pub(crate) fn length_field(body_len: usize) -> u32 {
    u32::try_from(body_len).map_or(u32::MAX, |length| length.saturating_add(1))
}

/// Reassembles frames from an arbitrarily split byte stream.
#[derive(Debug)]
pub struct FrameReader {
    buffer: Vec<u8>,
    consumed: usize,
    limit: usize,
}

impl FrameReader {
    /// Creates a reader that accepts frame bodies of at most `limit` bytes.
    #[must_use]
    pub const fn new(limit: usize) -> Self {
        Self { buffer: Vec::new(), consumed: 0, limit }
    }

    /// Sets the maximum body size for frames that have not been read yet.
    pub const fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// The current maximum body size.
    #[must_use]
    pub const fn limit(&self) -> usize {
        self.limit
    }

    /// Appends received bytes to the buffer.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.consumed > 0 {
            self.buffer.drain(..self.consumed);
            self.consumed = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// The number of buffered bytes not yet returned as frames.
    #[must_use]
    pub const fn buffered(&self) -> usize {
        self.buffer.len() - self.consumed
    }

    /// For a partly received frame, returns its announced length and the number of bytes received.
    pub(crate) fn unfinished(&self) -> Option<(usize, usize)> {
        let (length, rest) = self.buffer.get(self.consumed..)?.split_first_chunk::<4>()?;
        Some((usize::try_from(u32::from_be_bytes(*length)).ok()?, rest.len()))
    }

    /// Returns the next complete frame, if one has arrived.
    ///
    /// # Errors
    /// [`FrameError`] as soon as the header is invalid, without waiting for the body.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        let pending = self.buffer.get(self.consumed..).unwrap_or_default();
        let Some((length, rest)) = pending.split_first_chunk::<4>() else {
            return Ok(None);
        };
        let body_len = match usize::try_from(u32::from_be_bytes(*length)) {
            Ok(length) => length.checked_sub(1).ok_or(FrameError::Empty)?,
            Err(_) => usize::MAX,
        };
        if body_len > self.limit {
            return Err(FrameError::TooLong { length: body_len, limit: self.limit });
        }
        let Some((number, rest)) = rest.split_first() else {
            return Ok(None);
        };
        let opcode = Opcode::from_number(*number).ok_or(FrameError::UnknownOpcode(*number))?;
        let Some(body) = rest.get(..body_len) else {
            return Ok(None);
        };
        let frame = Frame { opcode, body: body.to_vec() };
        self.consumed += HEADER_LEN + body_len;
        Ok(Some(frame))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames(reader: &mut FrameReader) -> Vec<Frame> {
        core::iter::from_fn(|| reader.next_frame().unwrap()).collect()
    }

    #[test]
    fn frame_encodes_as_length_opcode_body() {
        assert_eq!(encode(Opcode::Heartbeat, &[0xaa, 0xbb]), [0, 0, 0, 3, 80, 0xaa, 0xbb]);
    }

    #[test]
    fn two_frames_in_one_read_are_separated() {
        let mut reader = FrameReader::new(16);
        let two = [encode(Opcode::Heartbeat, &[]), encode(Opcode::EncMsg, &[7; 9])].concat();
        reader.push(&two);
        let cut = frames(&mut reader);
        assert_eq!(cut.iter().map(|f| f.opcode).collect::<Vec<_>>(), [Opcode::Heartbeat, Opcode::EncMsg]);
        assert_eq!(reader.buffered(), 0);
    }

    #[test]
    fn frame_split_across_reads_is_reassembled() {
        let mut reader = FrameReader::new(16);
        let bytes = encode(Opcode::EncMsg, &[7; 16]);
        let (last, first) = bytes.split_last().unwrap();
        for byte in first {
            reader.push(&[*byte]);
            assert_eq!(reader.next_frame(), Ok(None));
        }
        reader.push(&[*last]);
        assert_eq!(frames(&mut reader).len(), 1);
    }

    #[test]
    fn invalid_headers_are_rejected_before_the_body_arrives() {
        let refused = |bytes: &[u8]| {
            let mut reader = FrameReader::new(16);
            reader.push(bytes);
            reader.next_frame().unwrap_err()
        };
        assert_eq!(refused(&[0, 0, 0, 0]), FrameError::Empty);
        assert_eq!(refused(&[0, 0, 0, 18]), FrameError::TooLong { length: 17, limit: 16 });
        assert_eq!(refused(&[0xff; 4]), FrameError::TooLong { length: 0xffff_fffe, limit: 16 });
        assert_eq!(refused(&[0, 0, 0, 2, 99]), FrameError::UnknownOpcode(99));
    }
}
