//! The bodies of CONSULT.

use alloc::vec::Vec;
use core::fmt;

use crypto::sha256;
use serde::{Deserialize, Serialize};

use super::UnverifiedEntry;
use crate::{id::MessageId, open_set::open_set};

/// Bytes of a chunk, unless it is a file's last. An alert or a call for help waits behind one at most.
pub const CHUNK: u32 = 32 << 10;
/// Entries in a page, at most: so many of the longest fit into a frame.
pub const PAGE: u32 = 14;

/// Bytes that no log shows.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Private(pub Vec<u8>);

impl fmt::Debug for Private {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A place in a conversation, and all that came before it. A gateway that has lost some of that does not know it any more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The number of the last entry, from 1 on.
    pub number: u64,
    /// A hash over the ids up to there.
    pub chain: [u8; 32],
}

impl Cursor {
    /// After one more entry.
    #[must_use]
    pub fn after(self, id: MessageId) -> Self {
        Self { number: self.number + 1, chain: sha256("consultation chain", &[&self.chain, id.as_bytes()]) }
    }
}

/// A part of the file of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    /// The message.
    pub message: MessageId,
    /// Where in the file it begins.
    pub offset: u32,
    /// Up to [`CHUNK`].
    pub bytes: Private,
}

/// What a patient's program asks. It asks the next when it has the answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// What comes after this? Answered by [`Reply::Page`].
    Sync {
        /// All up to here is on the patient's disk.
        cursor: Cursor,
        /// The patient has seen all up to this number.
        read: u64,
    },
    /// Keep this entry. Answered by [`Reply::Posted`].
    Post(UnverifiedEntry),
    /// Keep this part of a file that you lack. Answered by [`Reply::Stored`].
    Put(Chunk),
    /// The file of this message, from this offset on. Answered by [`Reply::Chunk`].
    Get(MessageId, u32),
}

/// What comes after a cursor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The cursor is unknown here: the entries are the first ones, and all numbers from before are void.
    pub is_rewound: bool,
    /// With their numbers. What was withdrawn, and what another computer has got, is left out.
    pub entries: Vec<(u64, UnverifiedEntry)>,
    /// After these.
    pub cursor: Cursor,
    /// Whether more follow.
    pub has_more: bool,
    /// Somebody at the clinic has read all that the patient wrote up to this number.
    pub read: u64,
    /// Files that the gateway lacks, and how many bytes of each it has.
    pub lacks: Vec<(MessageId, u32)>,
}

open_set! {
    /// Why the gateway will never take a message, or its file.
    Rejection, "reason":
    /// The patient has sent very much within a day.
    TOO_MUCH = 0, "too much was sent within a day; telephone the clinic";
    /// The file is not what its message says.
    WRONG_FILE = 1, "the file arrived damaged; send it again";
    /// It withdraws what its author did not write.
    NOT_OWN = 2, "only one's own messages can be withdrawn";
}

/// What the gateway says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// Unasked: something has changed.
    News,
    /// To [`Request::Sync`].
    Page(Page),
    /// The entry is on the disk under this number, since now or from before.
    Posted(MessageId, u64),
    /// So many bytes of the file are on the disk.
    Stored(MessageId, u32),
    /// To [`Request::Get`].
    Chunk(Chunk),
    /// To [`Request::Post`] and [`Request::Put`].
    Rejected(MessageId, Rejection),
    /// To [`Request::Put`] and [`Request::Get`]: the gateway does not want this file, or does not have it.
    NoFile(MessageId),
    /// The gateway's disk does not take it now: ask again in some seconds.
    Busy,
}
