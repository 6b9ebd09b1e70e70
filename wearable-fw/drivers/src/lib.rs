//! Register-level drivers for the wearable's sensors, built on embedded-hal 1.0.
//!
//! The drivers hold no chip state and never sleep or allocate. Create one per call, as in `Max30102::new(&mut bus)`, so
//! that several chips can share a bus without a lock. `wearable_core::sensing` schedules the calls and handles faults.
//!
//! | chip | measures | bus | data sheet |
//! |---|---|---|---|
//! | [`max30102`] | red and infrared light | I2C 0x57 | Maxim 19-7740 |
//! | [`mpu6050`] | acceleration, die temperature | I2C 0x68, 0x69 | InvenSense RM-MPU-6000A-00 |
//! | [`tmp10x`] | temperature | I2C 0x48, 0x49 (TMP102 to 0x4b) | TI SBOS397 (TMP102), SBOS648 (TMP105) |
//! | [`max30003`] | one ECG lead, lead-off status | SPI mode 0 | Maxim 19-8558 |
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(any(test, feature = "models"))]
extern crate alloc;
#[cfg(test)]
extern crate std;

#[cfg(test)]
mod bus;
mod fault;
pub mod max30003;
pub mod max30102;
#[cfg(any(test, feature = "models"))]
pub mod models;
pub mod mpu6050;
pub mod tmp10x;

pub use fault::Fault;
pub use max30003::Max30003;
pub use max30102::Max30102;
pub use mpu6050::Mpu6050;
pub use tmp10x::Tmp10x;

/// The result of draining a chip's FIFO.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drained {
    /// The number of samples written to the start of the caller's array, oldest first.
    pub count: usize,
    /// The minimum number of samples lost to a FIFO overflow after this batch, or 0 if there was none.
    pub lost: u8,
}
