//! What a hospital's devices publish on MQTT: [`vitals`] as JSON, sealed with Ascon-128 v1.2 under a [`key`] of each device, in an [`envelope`]
//! that the broker can route and not read. With them go the [`keyfile`], what tells a [`replay`], and the anomaly [`score`].
//! It knows no socket, no file and no clock.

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
