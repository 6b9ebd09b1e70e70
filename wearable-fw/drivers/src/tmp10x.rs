//! Driver for the TMP102 and TMP105 thermometers, with a resolution of 1/16 C. See the pointer, temperature and
//! configuration registers in data sheets SBOS397 (TMP102) and SBOS648 (TMP105).
//!
//! Neither has an ID register, so the chip is identified by reading back its settings. Registers are read in two
//! separate transfers, because some I2C controllers lack a repeated start.

use embedded_hal::i2c::I2c;

use crate::Fault;

const TEMPERATURE: u8 = 0;
const CONFIGURATION: u8 = 1;

const ONE_SHOT: u8 = 1 << 7;
const TWELVE_BITS: u8 = 0b11 << 5;
const SHUTDOWN: u8 = 1;
/// The TMP102's second configuration byte, at its power-up value: 4 conversions per second, alert inactive, no extended
/// mode.
const TMP102_RATE: u8 = 0xa0;

/// The thermometer model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// TMP102: 16-bit configuration, up to 35 ms per conversion.
    Tmp102,
    /// TMP105: 8-bit configuration, up to 300 ms per conversion.
    Tmp105,
}

/// The thermometer's conversion mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conversion {
    /// Converts continuously, several times a second.
    #[default]
    Continuous,
    /// Converts once after each read and then sleeps, so each read returns the temperature at the previous one.
    OneShot,
}

/// Thermometer settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// The thermometer model.
    pub part: Part,
    /// The I2C address: 0x48 or 0x49, or up to 0x4b for a TMP102.
    pub address: u8,
    /// The conversion mode.
    pub conversion: Conversion,
}

impl Default for Config {
    /// A TMP105 at address 0x49, in continuous mode.
    fn default() -> Self {
        Self { part: Part::Tmp105, address: 0x49, conversion: Conversion::default() }
    }
}

/// TMP102 and TMP105 driver.
#[derive(Debug)]
pub struct Tmp10x<I> {
    i2c: I,
    config: Config,
}

impl<I: I2c> Tmp10x<I> {
    /// Creates a driver on the given I2C bus.
    pub const fn new(i2c: I, config: Config) -> Self {
        Self { i2c, config }
    }

    /// Starts 12-bit conversion and verifies the settings. The first value is ready after one conversion time.
    ///
    /// # Errors
    /// [`Fault`].
    pub fn start(&mut self) -> Result<(), Fault> {
        self.configure()?;
        let expected = self.settings() & !ONE_SHOT;
        let [kept] = self.read(CONFIGURATION)?;
        let found = kept & (TWELVE_BITS | SHUTDOWN);
        if found == expected { Ok(()) } else { Err(Fault::WrongPart { expected, found }) }
    }

    /// Returns the most recent temperature, in 1/16 C.
    ///
    /// # Errors
    /// [`Fault`].
    pub fn temperature(&mut self) -> Result<i16, Fault> {
        let sixteenths = i16::from_be_bytes(self.read(TEMPERATURE)?) >> 4;
        if self.config.conversion == Conversion::OneShot {
            self.configure()?;
        }
        Ok(sixteenths)
    }

    const fn settings(&self) -> u8 {
        match self.config.conversion {
            Conversion::Continuous => TWELVE_BITS,
            Conversion::OneShot => ONE_SHOT | TWELVE_BITS | SHUTDOWN,
        }
    }

    fn configure(&mut self) -> Result<(), Fault> {
        let settings = self.settings();
        let bytes: &[u8] = match self.config.part {
            Part::Tmp102 => &[CONFIGURATION, settings, TMP102_RATE],
            Part::Tmp105 => &[CONFIGURATION, settings],
        };
        self.i2c.write(self.config.address, bytes).map_err(|error| Fault::from_i2c(&error))
    }

    fn read<const N: usize>(&mut self, register: u8) -> Result<[u8; N], Fault> {
        let mut bytes = [0; N];
        self.i2c.write(self.config.address, &[register]).map_err(|error| Fault::from_i2c(&error))?;
        self.i2c.read(self.config.address, &mut bytes).map_err(|error| Fault::from_i2c(&error))?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use embedded_hal::i2c::{ErrorKind, NoAcknowledgeSource};
    use embedded_hal_mock::eh1::i2c::{Mock, Transaction};
    use std::vec;

    use super::*;
    use crate::bus;

    const CONTINUOUS: Config =
        Config { part: Part::Tmp102, address: 0x48, conversion: Conversion::Continuous };
    const ONE: Config = Config { part: Part::Tmp105, address: 0x49, conversion: Conversion::OneShot };

    fn run<T>(config: Config, expected: &[Transaction], act: impl FnOnce(&mut Tmp10x<Mock>) -> T) -> T {
        bus::with_mock(expected, |bus| act(&mut Tmp10x::new(bus, config)))
    }

    /// Configuration bits R1 and R0 always read 1 on the TMP102 (SBOS397), and select 12 bits on the TMP105 (SBOS648).
    #[test]
    fn start_selects_12_bits_without_repeated_start() {
        let tmp102 = [
            Transaction::write(0x48, vec![1, 0x60, 0xa0]),
            Transaction::write(0x48, vec![1]),
            Transaction::read(0x48, vec![0x60]),
        ];
        assert_eq!(run(CONTINUOUS, &tmp102, Tmp10x::start), Ok(()));
        let tmp105 = [
            Transaction::write(0x49, vec![1, 0xe1]),
            Transaction::write(0x49, vec![1]),
            Transaction::read(0x49, vec![0x61]),
            Transaction::write(0x49, vec![0]),
            Transaction::read(0x49, vec![0x19, 0x10]),
            Transaction::write(0x49, vec![1, 0xe1]),
        ];
        let read = run(ONE, &tmp105, |chip| chip.start().and_then(|()| chip.temperature()));
        assert_eq!(read, Ok(25 * 16 + 1));
    }

    #[test]
    fn wrong_chip_missing_chip_and_bus_error_are_faults() {
        let other = [
            Transaction::write(0x49, vec![1, 0xe1]),
            Transaction::write(0x49, vec![1]),
            Transaction::read(0x49, vec![0x00]),
        ];
        assert_eq!(run(ONE, &other, Tmp10x::start), Err(Fault::WrongPart { expected: 0x61, found: 0 }));
        let nack = ErrorKind::NoAcknowledge(NoAcknowledgeSource::Address);
        let absent_chip = [Transaction::write(0x49, vec![0]).with_error(nack)];
        assert_eq!(run(ONE, &absent_chip, Tmp10x::temperature), Err(Fault::Absent));
        let held = [Transaction::write(0x49, vec![0]), {
            Transaction::read(0x49, vec![0, 0]).with_error(ErrorKind::Bus)
        }];
        assert_eq!(run(ONE, &held, Tmp10x::temperature), Err(Fault::I2c(ErrorKind::Bus)));
    }

    /// Register values and temperatures from SBOS397, table "Temperature Data Format (12 bits)".
    #[test]
    fn temperatures_match_data_sheet_table() {
        let table = [
            (0x7ff, 127.9375),
            (0x640, 100.0),
            (0x500, 80.0),
            (0x4b0, 75.0),
            (0x320, 50.0),
            (0x190, 25.0),
            (0x004, 0.25),
            (0x000, 0.0),
            (0xffc, -0.25),
            (0xe70, -25.0),
            (0xc90, -55.0),
        ];
        for (digits, degrees) in table {
            let [high, low] = u16::to_be_bytes(digits << 4);
            let expected = [Transaction::write(0x48, vec![0]), Transaction::read(0x48, vec![high, low])];
            let sixteenths = run(CONTINUOUS, &expected, Tmp10x::temperature).unwrap();
            assert_eq!(f64::from(sixteenths) / 16.0, degrees);
        }
    }
}
