//! Device provisioning, shared by the gateway, patient client and wearable. A device shows a QR code and a pairing
//! code, and a technician scans or types one. The gateway then connects to the device, pairs with it and sends a signed
//! configuration. Authorisation is left to the gateway, and storage to the device.
//!
//! - Data types: [`state`], [`failure`], [`token`] (QR code content), [`certificate`], [`configuration`], [`message`],
//!   [`manifest`]
//! - The device and gateway sides of the exchange: [`device`] and [`station`]
//! - Display: [`view`], [`qr`]
//! - Wi-Fi setup before provisioning: [`hotspot`], [`label`]
//! - Encryption of stored keys: [`seal`]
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

/// Maximum automatic attempts per provisioning step, and maximum guesses per pairing code.
pub const ATTEMPTS: u8 = 3;

fn rfc3339(time: UnixMillis) -> String {
    let time = i64::try_from(time.0).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}
