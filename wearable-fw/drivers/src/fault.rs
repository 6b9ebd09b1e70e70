//! Sensor driver errors, with advice on fixing them.

use embedded_hal::{i2c, spi};

/// An error in communicating with a sensor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Fault {
    /// The sensor does not acknowledge its I2C address or drive its SPI data line.
    #[error(
        "the sensor does not answer; check that it is fitted and powered, its address pins and its bus wires"
    )]
    Absent,
    /// The chip's identity does not match the expected part.
    #[error(
        "the chip ID is {found:#04x}, expected {expected:#04x}: the wrong chip is fitted; replace it or change the board's sensors"
    )]
    WrongPart {
        /// The value specified in the data sheet.
        expected: u8,
        /// The value read from the chip.
        found: u8,
    },
    /// The sensor responds, but stays in reset or does not retain its settings.
    #[error("the sensor is stuck in reset or does not keep its settings; switch its supply off and on")]
    Stuck,
    /// The I2C bus failed.
    #[error(
        "the I2C bus failed ({0}); if a line is held low, clock SCL nine times or switch the sensors off and on"
    )]
    I2c(i2c::ErrorKind),
    /// The SPI bus failed.
    #[error("the SPI bus failed ({0}); check the bus settings (mode 0) and the chip select")]
    Spi(spi::ErrorKind),
}

impl Fault {
    pub(crate) fn from_i2c(error: &impl i2c::Error) -> Self {
        match error.kind() {
            i2c::ErrorKind::NoAcknowledge(_) => Self::Absent,
            kind => Self::I2c(kind),
        }
    }

    pub(crate) fn from_spi(error: &impl spi::Error) -> Self {
        Self::Spi(error.kind())
    }
}
