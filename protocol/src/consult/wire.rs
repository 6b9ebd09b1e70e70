//! The bodies of CONSULT messages, which carry a patient's conversation with the clinic.

use alloc::vec::Vec;
use core::fmt;

use crypto::sha256;
use serde::{Deserialize, Serialize};

use super::UnverifiedEntry;
use crate::{id::MessageId, open_set::open_set};

/// The maximum size of a file chunk, in bytes. Earlier gateways accept no shorter chunk, except at the end of a file.
pub const CHUNK: u32 = 32 << 10;
/// Every uploaded chunk except the last is a multiple of this many bytes, which bounds the number of chunks in a file.
pub const CHUNK_UNIT: u32 = 1 << 10;
/// The maximum number of entries in a page, chosen so that even the longest entries fit in one frame.
pub const PAGE: u32 = 14;

/// Confidential bytes. `Debug` prints only their length, to keep them out of logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Private(pub Vec<u8>);

impl fmt::Debug for Private {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A position in a conversation, with a hash of the history up to it. A gateway that has lost part of that history no
/// longer recognises the cursor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The number of the last entry, counting from 1.
    pub number: u64,
    /// A hash chain over the IDs of all entries up to this position.
    pub chain: [u8; 32],
}

impl Cursor {
    /// Returns the cursor after appending the entry `id`.
    #[must_use]
    pub fn after(self, id: MessageId) -> Self {
        Self { number: self.number + 1, chain: sha256("consultation chain", &[&self.chain, id.as_bytes()]) }
    }
}

/// A chunk of a message's attachment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    /// The ID of the message that has the attachment.
    pub message: MessageId,
    /// The chunk's byte offset in the file.
    pub offset: u32,
    /// The chunk's content, at most [`CHUNK`] bytes.
    pub bytes: Private,
}

/// A messaging request from a patient client. The client waits for the reply before sending another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Requests the entries after `cursor`. The reply is [`Reply::Page`].
    Sync {
        /// The position up to which the patient client has stored all entries.
        cursor: Cursor,
        /// The patient has read all entries up to this number.
        read: u64,
    },
    /// Submits an entry for the gateway to store. The reply is [`Reply::Posted`].
    Post(UnverifiedEntry),
    /// Uploads a chunk of an attachment. The reply is [`Reply::Stored`].
    Put(Chunk),
    /// Requests a message's attachment from this byte offset. The reply is [`Reply::Chunk`].
    Get(MessageId, u32),
}

/// A page of the conversation entries that follow a cursor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Whether the gateway did not recognise the cursor. If so, the page starts at the first entry and all earlier
    /// entry numbers are invalid.
    pub is_rewound: bool,
    /// The entries and their numbers, omitting those withdrawn or delivered to another computer.
    pub entries: Vec<(u64, UnverifiedEntry)>,
    /// The cursor after this page's entries.
    pub cursor: Cursor,
    /// Whether more pages follow.
    pub has_more: bool,
    /// Staff have read all of the patient's messages up to this number.
    pub read: u64,
    /// Attachments that the gateway has not fully received, each with the number of bytes that it has.
    pub lacks: Vec<(MessageId, u32)>,
}

open_set! {
    /// The reason why the gateway permanently rejects a message or its attachment.
    Rejection, "reason":
    /// The patient has exceeded the daily quota.
    TOO_MUCH = 0, "too much was sent within a day; telephone the clinic";
    /// The uploaded file does not match the metadata in its message.
    WRONG_FILE = 1, "the file arrived damaged; send it again";
    /// The entry withdraws a message that its author did not write.
    NOT_OWN = 2, "you can withdraw only your own messages";
}

/// A messaging reply or notification from the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// An unsolicited notification that the conversation has changed.
    News,
    /// The reply to [`Request::Sync`].
    Page(Page),
    /// The posted entry is stored under this number. A duplicate gets its existing number.
    Posted(MessageId, u64),
    /// The gateway has stored this many bytes of the attachment.
    Stored(MessageId, u32),
    /// The reply to [`Request::Get`].
    Chunk(Chunk),
    /// The gateway rejects a [`Request::Post`] or [`Request::Put`].
    Rejected(MessageId, Rejection),
    /// The gateway does not expect the file of a [`Request::Put`], or does not have the file of a [`Request::Get`].
    NoFile(MessageId),
    /// The gateway cannot write to its disk at the moment. Retry in a few seconds.
    Busy,
}
