//! Watchdog that resets the board if the main loop hangs for 40 s.

use crate::{clock::CORE_HZ, registers::Block};

/// Watchdog period in half seconds; the second expiry resets the board. The timeout is longer than a boot that reads
/// every EEPROM page, or an image verification.
const HALF_SECONDS: u32 = 40;

/// Starts the watchdog, which cannot be stopped afterwards.
pub(crate) fn start() {
    Block::WATCHDOG.at(0x000).write(HALF_SECONDS * (CORE_HZ / 2));
    Block::WATCHDOG.at(0x008).write(1 << 1 | 1); // enable reset and counter
}

/// Restarts the watchdog's countdown.
pub(crate) fn feed() {
    Block::WATCHDOG.at(0x00c).write(0);
}
