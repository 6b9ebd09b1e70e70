//! The tamper-evident audit log: the journal as an RFC 6962 Merkle tree. This crate does no I/O, reads no clock, and is
//! not built into wearables.
//!
//! Each [`Row`] is a leaf of the [`tree`], whose root the gateway signs as a [`Head`]. [`wire`] carries heads, rows and
//! proofs to the patient client, whose [`witness`] compares them with earlier ones.
#![warn(missing_docs)]

pub mod bytes;
mod head;
mod row;
pub mod tree;
pub mod wire;
pub mod witness;

pub use self::{
    head::Head,
    row::{OriginalHashes, Row, VERSION},
};
