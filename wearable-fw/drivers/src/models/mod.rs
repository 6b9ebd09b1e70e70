//! Register-level models of the sensor chips, for simulators and boards without the hardware.
//!
//! The caller forwards bus bytes through [`Registers`] or [`max30003::Transfer`]. FIFOs are heap-allocated and overflow
//! as the data sheets specify. Converter noise, conversion time and the effects of LED current, range and filters are
//! not modelled.

pub mod max30003;
pub mod max30102;
pub mod mpu6050;
#[cfg(test)]
mod tests;
pub mod tmp105;

/// Register access to a simulated I2C chip. `pointer` is the register address written first, and `at` is the byte's
/// index within the transfer.
pub trait Registers {
    /// Handles one byte written by the bus master.
    fn write(&mut self, pointer: u8, at: u8, value: u8);

    /// Returns one byte read by the bus master.
    fn read(&mut self, pointer: u8, at: u8) -> u8;
}
