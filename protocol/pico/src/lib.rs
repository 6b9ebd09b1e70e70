//! The format of the old Pico boxes, as values: bytes in, records out, and back. It knows no socket, file or clock.
//!
//! A box sends some 19 [`Record`]s a second over plain TCP and never hears an answer. They are encrypted under its [`Key`], but not
//! authenticated and not numbered: nothing that comes out of a [`Decoder`] is proof of anything. [`Replays`] finds what can be found.

pub mod key;
pub mod record;
mod replay;
pub mod stream;

use std::time::Duration;

pub use self::{
    key::Key,
    record::Record,
    replay::Replays,
    stream::{Decoder, Encoding},
};

/// Where boxes send, unless they were told another port.
pub const PORT: u16 = 9_998;
/// From one record to the next: 19.3 a second.
pub const PERIOD: Duration = Duration::from_micros(51_813);
/// After so many records the ECG of a simulator begins again.
pub const SIMULATOR_CYCLE: u64 = 400;

/// What the cipher takes at once.
pub type Block = [u8; 16];
