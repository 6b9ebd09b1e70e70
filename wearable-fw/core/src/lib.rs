//! Portable core of the wearable firmware: signal processing, storage and uplink.
//!
//! It does not depend on any board, file system, socket or clock. The simulator and the boards feed it samples and send
//! its output to the gateway.
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(feature = "link")]
extern crate alloc;
#[cfg(test)]
extern crate std;

#[cfg(feature = "link")]
pub mod clock;
#[cfg(feature = "link")]
pub mod config;
#[cfg(feature = "link")]
pub mod device;
pub mod dsp;
pub mod flash;
pub mod mode;
#[cfg(feature = "link")]
pub mod proximity;
pub mod sensing;
#[cfg(feature = "link")]
pub mod update;
#[cfg(feature = "link")]
pub mod uplink;
