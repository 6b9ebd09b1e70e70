//! The conversation with one clinic, as the rest of the program sees it: [`Wish`]es go in, [`Letter`]s come out. The `scribe` keeps it, on
//! a thread of its own: a slow disk or a large file holds up no alert.

mod files;
mod log;
pub(crate) mod scribe;
#[cfg(test)]
mod tests;

use std::{fmt, path::PathBuf};

use protocol::{
    consult::{Attachment, Author, Body, FileState, Private, Status},
    id::MessageId,
    time::UnixMillis,
};

pub(crate) use self::files::FOLDER;

/// Messages that a screen gets at first, and with each [`Wish::Older`].
pub const AT_ONCE: usize = 50;

/// What the patient does in a conversation.
#[derive(Debug, Clone)]
pub enum Wish {
    /// Says something. It is kept at once, and goes when there is a connection.
    Say(Draft),
    /// Takes back an own message.
    Withdraw(MessageId),
    /// A person has seen these.
    Read(Vec<MessageId>),
    /// A person has seen all.
    ReadAll,
    /// Wants to be shown more of the past.
    Older,
}

/// What is to be said.
#[derive(Clone, Default)]
pub struct Draft {
    pub text: String,
    pub file: Option<Source>,
}

/// Where a file to attach is.
#[derive(Clone)]
pub enum Source {
    /// On this computer.
    Path(PathBuf),
    /// A browser has handed it over, under this name.
    Bytes(String, Private),
}

/// A message as a person sees it.
#[derive(Clone, PartialEq, Eq)]
pub struct Letter {
    pub id: MessageId,
    /// By its author's clock.
    pub time: UnixMillis,
    pub author: Author,
    /// Absent: it was withdrawn.
    pub body: Option<Body>,
    pub status: Status,
    pub file: Option<Enclosure>,
}

/// The file of a message.
#[derive(Clone, PartialEq, Eq)]
pub struct Enclosure {
    pub attachment: Attachment,
    pub state: FileState,
    /// Where it is, or will be when all of it has come.
    pub path: PathBuf,
}

/// How a conversation stands.
#[derive(Debug, Clone, Default)]
pub struct Conversation {
    /// What has appeared or has another state since this was told last; a file counts when it is whole.
    pub changed: Vec<Letter>,
    /// The newest messages, oldest first.
    pub shown: Vec<Letter>,
    /// How many are before those.
    pub older: usize,
    /// How many of all the patient has not read.
    pub unread: usize,
}

impl Letter {
    /// Whether the patient wrote it.
    #[must_use]
    pub const fn is_own(&self) -> bool {
        matches!(self.author, Author::Patient)
    }

    /// Whether the clinic wrote it, and the patient has not read it.
    #[must_use]
    pub fn is_new(&self) -> bool {
        !self.is_own() && self.status == Status::Delivered
    }

    /// Whether it tells that somebody has opened the patient's record in an emergency. Then its text is the reason.
    #[must_use]
    pub const fn is_access(&self) -> bool {
        matches!(self.body, Some(Body::EmergencyAccess(_)))
    }

    /// Who at the clinic wrote it, if they have a name.
    #[must_use]
    pub fn by(&self) -> Option<&str> {
        match &self.author {
            Author::Staff(name) if !name.is_empty() => Some(name),
            _ => None,
        }
    }

    /// Its words, unless it was withdrawn.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self.body.as_ref()? {
            Body::Text { text, .. } | Body::EmergencyAccess(text) => Some(text),
            Body::Withdrawal(_) => None,
        }
    }
}

// By hand: neither words nor the names of files may reach a log.
macro_rules! hidden {
    ($($name:ident),+) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    )+};
}
hidden!(Draft, Source, Letter, Enclosure);
