//! Provisioning: a device shows a QR code and a pairing code, a technician scans or types one, the gateway calls the device, and
//! through the ordinary pairing the device gets a signed configuration. This is what gateway, patient and wearable share of it; who
//! may be provisioned is the gateway's business, and where a configuration is kept is the device's.
//!
//! - values: [`state`], [`failure`], [`token`] (what the QR code says), [`certificate`], [`configuration`], [`message`], [`manifest`]
//! - the two ends of a call: [`device`] and [`station`]
//! - for people: [`view`], [`qr`]
//! - before all that, a box gets onto a network: [`hotspot`], [`label`]
//! - keys at rest: [`seal`]
#![warn(missing_docs)]

pub mod certificate;
pub mod configuration;
pub mod device;
pub mod failure;
pub mod hotspot;
pub mod label;
pub mod manifest;
pub mod message;
pub mod qr;
pub mod seal;
pub mod state;
pub mod station;
pub mod token;
pub mod view;
mod wire;

use protocol::time::UnixMillis;

/// Tries of a step before a person is asked; also the guesses that a code allows.
pub const ATTEMPTS: u8 = 3;

fn rfc3339(time: UnixMillis) -> String {
    let time = i64::try_from(time.0).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}
