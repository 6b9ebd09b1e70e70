//! The interface to secure messaging (chat) with one clinic: each [`ConversationAction`] is an action by the patient,
//! and each [`ChatMessage`] a message to display. A worker thread stores the conversation, so a slow disk or large file
//! never delays an alert.

mod files;
mod log;
#[cfg(test)]
mod tests;
pub(crate) mod worker;

use std::{fmt, path::PathBuf};

use protocol::{
    consult::{Attachment, Author, Body, FileState, Private, Status},
    id::MessageId,
    time::UnixMillis,
};

pub(crate) use self::files::FOLDER;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    ChatMessage as Letter, ConversationAction as Wish, LocalAttachment as Enclosure, MESSAGE_BATCH as AT_ONCE,
};

/// The number of messages loaded initially, and added by each [`ConversationAction::Older`].
pub const MESSAGE_BATCH: usize = 50;

/// An action by the patient in the conversation with the clinic.
#[derive(Debug, Clone)]
pub enum ConversationAction {
    /// Sends a message. It is stored at once and transmitted when connected.
    Say(Draft),
    /// Withdraws one of the patient's own messages.
    Withdraw(MessageId),
    /// Marks these messages as read.
    Read(Vec<MessageId>),
    /// Marks all messages as read.
    ReadAll,
    /// Loads another batch of older messages.
    Older,
}

/// A message to send, with an optional attachment.
#[derive(Clone, Default)]
pub struct Draft {
    pub text: String,
    pub file: Option<Source>,
}

/// The source of a file to attach.
#[derive(Clone)]
pub enum Source {
    /// A file on this computer.
    Path(PathBuf),
    /// The name and contents of a file uploaded from the browser page.
    Bytes(String, Private),
}

/// A conversation message with the details that the user interface displays.
#[derive(Clone, PartialEq, Eq)]
pub struct ChatMessage {
    pub id: MessageId,
    /// When the message was written, by its author's clock.
    pub time: UnixMillis,
    pub author: Author,
    /// The message content, or `None` if it was withdrawn.
    pub body: Option<Body>,
    pub status: Status,
    pub file: Option<LocalAttachment>,
}

/// A message's attachment, with its transfer state and local path.
#[derive(Clone, PartialEq, Eq)]
pub struct LocalAttachment {
    pub attachment: Attachment,
    pub state: FileState,
    /// The attachment's local path. The file exists only once fully downloaded.
    pub path: PathBuf,
}

/// A snapshot of the conversation for the user interface.
#[derive(Debug, Clone, Default)]
pub struct Conversation {
    /// Messages that were added or changed status since the last snapshot. An attachment counts as a change only when
    /// it completes.
    pub changed: Vec<ChatMessage>,
    /// The newest messages, oldest first.
    pub shown: Vec<ChatMessage>,
    /// The number of older messages not included in `shown`.
    pub older: usize,
    /// The number of unread messages in the whole conversation.
    pub unread: usize,
}

impl ChatMessage {
    /// Whether the patient wrote this message.
    #[must_use]
    pub const fn is_own(&self) -> bool {
        matches!(self.author, Author::Patient)
    }

    /// Whether this is an unread message from the clinic.
    #[must_use]
    pub fn is_new(&self) -> bool {
        !self.is_own() && self.status == Status::Delivered
    }

    /// Whether this message reports emergency access to the patient's record. If so, its text is the reason given.
    #[must_use]
    pub const fn is_access(&self) -> bool {
        matches!(self.body, Some(Body::EmergencyAccess(_)))
    }

    /// Returns the name of the staff member who wrote this message, if known.
    #[must_use]
    pub fn by(&self) -> Option<&str> {
        match &self.author {
            Author::Staff(name) if !name.is_empty() => Some(name),
            _ => None,
        }
    }

    /// Returns the message text, or `None` if it was withdrawn.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self.body.as_ref()? {
            Body::Text { text, .. } | Body::EmergencyAccess(text) => Some(text),
            Body::Withdrawal(_) => None,
        }
    }
}

// Implement `Debug` manually to keep message text and file names out of logs.
macro_rules! hidden {
    ($($name:ident),+) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    )+};
}
hidden!(Draft, Source, ChatMessage, LocalAttachment);
