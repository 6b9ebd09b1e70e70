//! The Vitalward wire protocol as deterministic state machines (`no_std` with `alloc`). The caller supplies received
//! bytes, the time and randomness, and gets back events and bytes to send.
//!
//! Modules by topic:
//! - Wire format: [`opcode`], [`frame`], [`message`]; specified in `docs/reference/protocol.md`
//! - Starting a session: [`pairing`] once, then [`handshake`] (full login) or [`handshake::resume`]
//! - Session traffic: [`session`] (records), [`vitals`] and their [`reading`]s, [`alert`] (alerts and receipts),
//!   [`group`] (broadcast key)
//! - Messaging between patient and clinic: [`consult`]
//! - A phone's statements outside a session: [`portal`]
//! - Flow control for bulk data: [`pacing`]
//! - Negotiating optional messages: [`ability`]
//! - Other wearable messages: [`status`], [`cadence`], [`rhythm`], [`waveform`], [`firmware`]
//! - Complete connections: [`endpoint`]
//!
//! Samples reach the gateway's ward as [`endpoint::gateway::Event::Vitals`]. Alerts are encrypted by
//! [`group::GroupOwner::seal`] and reach the patient client as [`endpoint::client::Event::Alert`].
#![no_std]
#![warn(missing_docs)]
extern crate alloc;
#[cfg(any(test, feature = "testkit"))]
extern crate std;

pub mod ability;
pub mod alert;
pub mod backoff;
pub mod cadence;
pub mod client_error;
pub mod codec;
pub mod consult;
pub mod credential;
pub mod delta;
pub mod endpoint;
pub mod error;
pub mod firmware;
pub mod frame;
pub mod group;
pub mod handshake;
pub mod help;
pub mod home;
pub mod id;
pub mod image;
pub mod incarnation;
pub mod keys;
pub mod message;
pub mod opcode;
mod open_set;
pub mod pacing;
pub mod pairing;
pub mod patient_info;
pub mod portal;
pub mod reading;
pub mod replay;
pub mod rhythm;
pub mod session;
pub mod status;
#[cfg(feature = "testkit")]
#[expect(clippy::unwrap_used, clippy::missing_panics_doc, reason = "test helpers may panic")]
pub mod testkit;
pub mod time;
pub mod vitals;
pub mod waveform;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{client_error as mistake, incarnation as life, patient_info as own};

/// The protocol version, sent at the start of every connection.
pub const VERSION: u8 = 1;
