//! Encodes and decodes the wire format of legacy Pico devices. This crate does no I/O and reads no clock.
//!
//! A device sends about 19 [`Record`]s per second over plain TCP and reads no replies. Records are encrypted under its
//! [`Key`] but neither authenticated nor numbered, so the output of a [`Decoder`] may be forged. [`ReplayDetector`] offers
//! best-effort replay detection.

pub mod key;
pub mod record;
mod replay;
pub mod stream;

use std::time::Duration;

pub use self::{
    key::Key,
    record::Record,
    replay::ReplayDetector,
    stream::{Decoder, Encoding},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::ReplayDetector as Replays;

/// The default TCP port to which legacy devices send.
pub const PORT: u16 = 9_998;
/// The interval between records, which gives 19.3 per second.
pub const PERIOD: Duration = Duration::from_micros(51_813);
/// The number of records after which a simulator's ECG repeats.
pub const SIMULATOR_CYCLE: u64 = 400;

/// One AES block.
pub type Block = [u8; 16];
