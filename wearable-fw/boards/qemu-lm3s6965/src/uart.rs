//! The two serial ports, 115200 8N1: UART0 is the link to the gateway and UART1 is the console.
//!
//! The UART0 interrupt drains the 16-byte FIFO into a queue. While the queue is full, the interrupt is masked and QEMU
//! stops reading its socket. Real hardware needs RTS/CTS for this flow control; without it, bytes are lost, decryption
//! fails and the device reconnects.

use core::{cell::RefCell, fmt};

use cortex_m::peripheral::SCB;
use critical_section::Mutex;
use heapless::Deque;
use lm3s6965::interrupt;

use crate::{
    clock::CORE_HZ,
    registers::{Block, Register},
};

const BAUD: u32 = 115_200;
/// Size of the UART's receive FIFO in bytes.
const FIFO: usize = 16;
const BUSY: u32 = 1 << 3;
const RECEIVE_EMPTY: u32 = 1 << 4;
const TRANSMIT_FULL: u32 = 1 << 5;
const RECEIVE_INTERRUPTS: u32 = 1 << 6 | 1 << 4;

static RECEIVED: Mutex<RefCell<Deque<u8, 512>>> = Mutex::new(RefCell::new(Deque::new()));

/// A serial port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Uart(Block);

impl Uart {
    pub(crate) const LINK: Self = Self(Block::UART0);
    pub(crate) const CONSOLE: Self = Self(Block::UART1);

    /// Configures and enables the serial port, without receive interrupts.
    pub(crate) fn start(self) {
        // The receive and transmit pins are A0 and A1 for the gateway link, D2 and D3 for the console.
        let (port, pins) =
            if self == Self::LINK { (Block::GPIO_A, 0b11) } else { (Block::GPIO_D, 0b11 << 2) };
        port.give(pins);
        let divisor = (4 * CORE_HZ + BAUD / 2) / BAUD; // fixed point, in units of 1/64
        self.0.at(0x024).write(divisor / 64);
        self.0.at(0x028).write(divisor % 64);
        self.0.at(0x02c).write(0b11 << 5 | 1 << 4); // 8N1, FIFO
        self.0.at(0x030).write(1 << 9 | 1 << 8 | 1); // enable receiver, transmitter and UART
    }

    const fn data(self) -> Register {
        self.0.at(0x000)
    }

    const fn flags(self) -> Register {
        self.0.at(0x018)
    }

    const fn interrupt_mask(self) -> Register {
        self.0.at(0x038)
    }

    /// Returns the next byte in the receive FIFO, if any.
    pub(crate) fn receive(self) -> Option<u8> {
        (self.flags().read() & RECEIVE_EMPTY == 0).then(|| self.data().read().to_le_bytes()[0])
    }

    /// Sends `bytes`, blocking while the transmit FIFO is full.
    pub(crate) fn send(self, bytes: &[u8]) {
        for byte in bytes {
            while self.flags().read() & TRANSMIT_FULL != 0 {}
            self.data().write(u32::from(*byte));
        }
    }
}

impl fmt::Write for Uart {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.send(text.as_bytes());
        Ok(())
    }
}

/// Resets the chip once both serial ports have finished transmitting.
pub(crate) fn restart() -> ! {
    for line in [Uart::LINK, Uart::CONSOLE] {
        while line.flags().read() & BUSY != 0 {}
    }
    SCB::sys_reset()
}

/// Enables the gateway link's receive interrupt. [`received`] calls this again after freeing queue space.
pub(crate) fn listen() {
    Uart::LINK.interrupt_mask().write(RECEIVE_INTERRUPTS);
}

/// Moves bytes received from the gateway into `buffer` and returns their count.
pub(crate) fn received(buffer: &mut [u8]) -> usize {
    let count = critical_section::with(|cs| {
        let mut queue = RECEIVED.borrow_ref_mut(cs);
        let mut count = 0;
        for slot in buffer {
            let Some(byte) = queue.pop_front() else { break };
            *slot = byte;
            count += 1;
        }
        count
    });
    listen();
    count
}

/// Discards unread bytes left over from the previous gateway connection.
pub(crate) fn forget_received() {
    critical_section::with(|cs| RECEIVED.borrow_ref_mut(cs).clear());
    for _ in 0..FIFO {
        Uart::LINK.receive();
    }
    listen();
}

#[interrupt]
fn UART0() {
    critical_section::with(|cs| {
        let mut queue = RECEIVED.borrow_ref_mut(cs);
        while !queue.is_full() {
            let Some(byte) = Uart::LINK.receive() else { return };
            // The push cannot fail: the loop condition checked for space.
            queue.push_back(byte).ok();
        }
        Uart::LINK.interrupt_mask().write(0);
    });
}
