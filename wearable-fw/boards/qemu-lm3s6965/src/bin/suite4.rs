//! Measures the stack usage of the suite 4 key exchange (ML-KEM-768) on this CPU. This is a separate binary that
//! `.ci/board` runs. The exchange needs more stack than the board can spare, so the board offers only suites 3 and 2.
#![no_std]
#![no_main]
#![allow(
    dead_code,
    reason = "this binary uses only part of the modules that it shares with the main firmware"
)]

#[path = "../clock.rs"]
mod clock;
#[path = "../entropy.rs"]
mod entropy;
#[path = "../memory.rs"]
mod memory;
#[path = "../registers.rs"]
mod registers;
#[path = "../uart.rs"]
mod uart;

use core::{fmt::Write as _, hint::black_box, panic::PanicInfo};

use cortex_m::peripheral::SCB;
use cortex_m_rt::entry;
use crypto::ml_kem::{CIPHERTEXT_LEN, Ephemeral};

use crate::uart::Uart;

#[entry]
fn main() -> ! {
    memory::start();
    if let Some(core) = cortex_m::Peripherals::take() {
        clock::start(core.SYST);
    }
    let mut console = Uart::CONSOLE;
    console.start();
    let key = Ephemeral::generate(&mut entropy::of_start(0));
    black_box(key.public());
    // Decapsulation does the same work for any ciphertext, so zeros are enough for the measurement.
    black_box(key.decapsulate(&[0; CIPHERTEXT_LEN]).is_ok());
    write!(console, "suite 4's key exchange alone: {}\r\n", memory::used()).ok();
    SCB::sys_reset()
}

#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    write!(&mut Uart::CONSOLE.clone(), "suite 4's key exchange failed\r\n").ok();
    SCB::sys_reset()
}
