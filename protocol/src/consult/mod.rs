//! The conversation of one patient with a clinic: signed [`Entry`]s that are only ever added, some with an [`Attachment`].
//!
//! The gateway gives each entry its number. The patient's program asks ([`Request`]), one thing at a time, and the gateway answers
//! ([`Reply`]) without remembering anything of the session. [`Thread`] is the patient's side of it. Both keep every entry, so a gateway
//! that comes back from a backup is given again what it has lost.

mod attachment;
mod entry;
mod thread;
mod wire;

pub use self::{
    attachment::{Attachment, BadFile, FileKind, MAX_FILE},
    entry::{Author, Body, Content, Entry, MAX_TEXT, Parties, UnverifiedEntry},
    thread::{FileState, Heard, Line, Record, Status, Step, Thread},
    wire::{CHUNK, Chunk, Cursor, PAGE, Page, Private, Rejection, Reply, Request},
};
