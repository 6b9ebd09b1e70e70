//! Debounced driver for the active-low button on port F, pin 1.

use crate::registers::Block;

const PIN: u32 = 1 << 1;
/// Consecutive equal readings, one per tick, required to accept a change of button state.
const STEADY: u8 = 3;

/// The button's debouncing state.
#[derive(Debug)]
pub(crate) struct Button {
    pressed: bool,
    changing: u8,
}

impl Button {
    /// Configures the button's pin as an input with a pull-up. The initial state is pressed, so that a button that is
    /// stuck at boot triggers nothing.
    pub(crate) fn start() -> Self {
        let port = Block::GPIO_F;
        port.at(0x510).set(PIN); // pull-up
        port.at(0x51c).set(PIN); // digital enable
        Self { pressed: true, changing: 0 }
    }

    /// Samples the button and returns its new state if it changed. Call once per tick.
    pub(crate) fn poll(&mut self) -> Option<bool> {
        // The GPIO data register uses address bits as a pin mask.
        let low = Block::GPIO_F.at((PIN as usize) << 2).read() & PIN == 0;
        self.changing = if low == self.pressed { 0 } else { self.changing + 1 };
        if self.changing < STEADY {
            return None;
        }
        self.changing = 0;
        self.pressed = low;
        Some(low)
    }
}
