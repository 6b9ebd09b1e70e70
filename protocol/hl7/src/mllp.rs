//! The Minimal Lower Layer Protocol (MLLP), which frames each message as `0B message 1C 0D`.

use thiserror::Error;

/// The largest message in bytes. The buffer of a connection never grows much beyond it.
pub const MAX_MESSAGE: usize = 1 << 20;
const START: u8 = 0x0b;
const END: u8 = 0x1c;

/// Why a stream cannot be read any further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum FrameError {
    #[error("the message is larger than 1 MiB")]
    TooLarge,
    #[error("the data is not in an MLLP frame")]
    Unframed,
}

/// Finds the messages in a stream.
#[derive(Debug, Default)]
pub struct Frames {
    buffer: Vec<u8>,
    /// The number of bytes at the start of the buffer that contain no end of a frame.
    searched: usize,
}

impl Frames {
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Whether a frame has begun. Call it after [`Self::next_message`] has returned `None`.
    #[must_use]
    pub const fn is_incomplete(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Removes and returns the next complete message.
    ///
    /// # Errors
    /// If the message is too large, or other data precedes its frame.
    pub fn next_message(&mut self) -> Result<Option<Vec<u8>>, FrameError> {
        let padding = self.buffer.iter().take_while(|byte| byte.is_ascii_whitespace() || **byte == 0).count();
        self.buffer.drain(..padding);
        if self.buffer.first().is_some_and(|byte| *byte != START) {
            return Err(FrameError::Unframed);
        }
        let end = memchr::memchr(END, self.buffer.get(self.searched..).unwrap_or_default());
        let length = end.map_or(self.buffer.len(), |end| self.searched + end);
        if length > MAX_MESSAGE + 1 {
            return Err(FrameError::TooLarge);
        }
        if end.is_none() {
            self.searched = length;
            return Ok(None);
        }
        let rest = self.buffer.split_off(length + 1);
        let mut message = std::mem::replace(&mut self.buffer, rest);
        self.searched = 0;
        message.pop();
        // A sender that abandons a message begins a new frame.
        message.drain(..=memchr::memrchr(START, &message).unwrap_or_default());
        Ok(Some(message))
    }
}

/// Wraps a message in a frame.
#[must_use]
pub fn frame(message: &[u8]) -> Vec<u8> {
    [&[START], message, &[END, b'\r']].concat()
}

/// Splits a file into messages, with or without frames. Text before the first message is ignored.
#[must_use]
pub fn messages_of_file(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut messages: Vec<Vec<u8>> = Vec::new();
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    for line in bytes.split(|byte| [b'\r', b'\n', START, END].contains(byte)).map(<[u8]>::trim_ascii) {
        if line.starts_with(b"MSH") {
            messages.push(Vec::new());
        }
        if let Some(message) = messages.last_mut().filter(|_| !line.is_empty()) {
            message.extend(line.iter().chain(b"\r"));
        }
    }
    messages
}
