//! The message format of MQTT monitors: JSON [`vitals`], encrypted with Ascon-128 v1.2 under a per-device [`key`], in
//! an [`envelope`] that the broker can route but not decrypt.
//!
//! The crate also provides the [`keyfile`] format, [`replay`] detection and the anomaly [`score`]. It does no I/O and
//! reads no clock.

pub mod envelope;
mod json;
pub mod key;
pub mod keyfile;
pub mod replay;
pub mod score;
pub mod vitals;

pub use self::{
    envelope::{Bed, Envelope, Refusal},
    key::Key,
    vitals::{INPUTS, Vitals},
};
