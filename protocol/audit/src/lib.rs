//! The journal as a Merkle log in the shape of RFC 6962, as values: no socket, no file, no clock. No wearable builds it.
//!
//! A [`Row`] is a leaf of the [`tree`]; the gateway signs its root as a [`Head`]; [`wire`] carries heads, rows and proofs to a
//! patient's computer, whose [`witness`] compares them with what it has seen before.
#![warn(missing_docs)]

pub mod bytes;
mod head;
mod row;
pub mod tree;
pub mod wire;
pub mod witness;

pub use self::{
    head::Head,
    row::{Row, VERSION},
};
