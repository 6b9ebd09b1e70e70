//! SPI driver that reads and writes 512-byte blocks on SD cards of version 2.00 or later. See the Physical Layer
//! Simplified Specification, chapter 7.
//!
//! Bus CRCs stay disabled, which is the card's default, because the stored data has its own checksums.

use crate::ssi::Ssi;

/// SD card block size in bytes.
pub(crate) const BLOCK: usize = 512;

const IDLE: u8 = 1;
const DATA: u8 = 0xfe;
/// Maximum polls while the card initialises, which takes up to one second. Each poll is 16 bytes at 200 kHz.
const TRIES: usize = 2_000;

/// An SD card on the SPI bus.
#[derive(Debug)]
pub(crate) struct SdCard {
    bus: Ssi,
    /// Address increment per block (1 or 512), or `None` until the card is initialised.
    step: Option<u32>,
}

/// The SD card is missing or reported an error.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the SD card is missing or faulty")]
pub(crate) struct CardFailed;

impl SdCard {
    /// Creates the driver. The card is initialised on first use.
    pub(crate) const fn new(bus: Ssi) -> Self {
        Self { bus, step: None }
    }

    /// Reads a block.
    pub(crate) fn read(&mut self, number: u32) -> Result<[u8; BLOCK], CardFailed> {
        let address = self.address(number)?;
        self.bus
            .selected(|bus| {
                command(bus, 17, address).filter(|status| *status == 0)?;
                (0..patience(bus))
                    .map(|_| bus.exchange(0xff))
                    .find(|byte| *byte != 0xff)
                    .filter(|byte| *byte == DATA)?;
                let block = core::array::from_fn(|_| bus.exchange(0xff));
                let _: [u8; 2] = core::array::from_fn(|_| bus.exchange(0xff)); // discard the CRC
                Some(block)
            })
            .ok_or(CardFailed)
    }

    /// Writes a block and waits until the card has stored it.
    pub(crate) fn write(&mut self, number: u32, block: &[u8; BLOCK]) -> Result<(), CardFailed> {
        let address = self.address(number)?;
        self.bus
            .selected(|bus| {
                command(bus, 24, address).filter(|status| *status == 0)?;
                for byte in [0xff, DATA].iter().chain(block).chain(&[0xff; 2]) {
                    bus.exchange(*byte);
                }
                let accepted = bus.exchange(0xff) & 0x1f == 0b0_0101;
                let status = [command(bus, 13, 0)?, bus.exchange(0xff)];
                (accepted && status == [0; 2]).then_some(())
            })
            .ok_or(CardFailed)
    }

    fn address(&mut self, number: u32) -> Result<u32, CardFailed> {
        if self.step.is_none() {
            self.step = self.start();
        }
        self.step.and_then(|step| number.checked_mul(step)).ok_or(CardFailed)
    }

    fn start(&mut self) -> Option<u32> {
        // An SD card needs clock pulses with chip select inactive to wake up.
        for _ in 0..10 {
            self.bus.exchange(0xff);
        }
        let step = self.bus.selected(|bus| {
            (0..10).find(|_| command(bus, 0, 0) == Some(IDLE))?;
            command(bus, 8, 0x1aa).filter(|status| *status == IDLE)?;
            let [.., echo] = word(bus);
            // Stop polling as soon as the card fails to respond.
            let mut status =
                (0..TRIES).map_while(|_| command(bus, 55, 0).and_then(|_| command(bus, 41, 1 << 30)));
            status.find(|status| *status == 0)?;
            // Ignore the status: QEMU's card wrongly reports idle here.
            command(bus, 58, 0)?;
            let [conditions, ..] = word(bus);
            let counts_blocks = conditions & 1 << 6 != 0;
            (echo == 0xaa).then_some(if counts_blocks { 1 } else { 512 })
        });
        if step.is_some() {
            self.bus.hurry();
        }
        step
    }
}

fn word(bus: &mut Ssi) -> [u8; 4] {
    core::array::from_fn(|_| bus.exchange(0xff))
}

/// Timeout for a card read or write: half a second, expressed in bytes on the bus.
const fn patience(bus: &Ssi) -> usize {
    bus.bytes_per_second() / 2
}

/// Waits until the card is ready, sends a command and returns its status.
fn command(bus: &mut Ssi, command: u8, argument: u32) -> Option<u8> {
    (0..patience(bus)).find(|_| bus.exchange(0xff) == 0xff)?;
    // Only CMD8 and CMD0 need a valid CRC, so their values are hard-coded.
    let check = if command == 8 { 0x87 } else { 0x95 };
    bus.exchange(0x40 | command);
    for byte in argument.to_be_bytes() {
        bus.exchange(byte);
    }
    bus.exchange(check);
    (0..8).map(|_| bus.exchange(0xff)).find(|status| status & 0x80 == 0)
}
