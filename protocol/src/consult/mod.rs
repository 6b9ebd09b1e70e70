//! Messaging between a patient and the clinic: an append-only list of signed [`Entry`]s, each with an optional
//! [`Attachment`].
//!
//! The gateway numbers the entries. The patient client, implemented by [`Thread`], sends one [`Request`] at a time, and
//! the gateway sends a [`Reply`] without holding session state. Both sides store every entry, so the client can resend
//! entries that the gateway lost in a restore.

mod attachment;
mod entry;
mod thread;
mod wire;

pub use self::{
    attachment::{Attachment, AttachmentError, FileKind, MAX_FILE},
    entry::{Author, Body, Content, Entry, MAX_TEXT, Parties, UnverifiedEntry},
    thread::{FileState, Line, Record, ReplyAction, Status, Step, Thread},
    wire::{CHUNK, CHUNK_UNIT, Chunk, Cursor, PAGE, Page, Private, Rejection, Reply, Request},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{AttachmentError as BadFile, ReplyAction as Heard};
