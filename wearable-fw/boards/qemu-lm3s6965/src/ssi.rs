//! SPI driver for SSI0 in mode 0. The SD card's chip select is port D, pin 0.

use crate::registers::Block;

const RECEIVED: u32 = 1 << 2;
/// SPI clock, receive and transmit pins on port A.
const PINS: u32 = 1 << 5 | 1 << 4 | 1 << 2;
const SELECT: u32 = 1;

/// The SPI bus, whose only device is the SD card.
#[derive(Debug)]
pub(crate) struct Ssi {
    bytes_per_second: usize,
}

impl Ssi {
    /// Enables the SPI bus at 200 kHz with chip select inactive.
    pub(crate) fn start() -> Self {
        Block::GPIO_A.give(PINS);
        Block::GPIO_D.at(0x400).set(SELECT); // output
        Block::GPIO_D.at(0x51c).set(SELECT);
        select(false);
        Block::SSI0.at(0x004).write(0);
        Block::SSI0.at(0x000).write(8 - 1); // 8 bits, mode 0
        Block::SSI0.at(0x010).write(250); // prescaler: 50 MHz / 250
        Block::SSI0.at(0x004).write(1 << 1); // enable as master
        Self { bytes_per_second: 200_000 / 8 }
    }

    /// Raises the SPI clock to 12.5 MHz.
    pub(crate) fn hurry(&mut self) {
        Block::SSI0.at(0x010).write(4);
        self.bytes_per_second = 12_500_000 / 8;
    }

    /// Returns the bus throughput at the current clock rate.
    pub(crate) const fn bytes_per_second(&self) -> usize {
        self.bytes_per_second
    }

    /// Runs `talk` with chip select active.
    pub(crate) fn selected<T>(&mut self, talk: impl FnOnce(&mut Self) -> T) -> T {
        select(true);
        let result = talk(self);
        select(false);
        result
    }

    /// Sends one byte and returns the byte received.
    pub(crate) fn exchange(&mut self, byte: u8) -> u8 {
        Block::SSI0.at(0x008).write(byte.into());
        while Block::SSI0.at(0x00c).read() & RECEIVED == 0 {}
        Block::SSI0.at(0x008).read().to_le_bytes()[0]
    }
}

fn select(on: bool) {
    // The GPIO data register uses address bits as a pin mask. Chip select is active low.
    Block::GPIO_D.at((SELECT as usize) << 2).write(if on { 0 } else { SELECT });
}
