//! A mock I2C bus for driver tests, which expects an exact sequence of transactions.

use embedded_hal_mock::eh1::i2c::{Mock, Transaction};
use std::vec;

/// Runs `act` on a mock bus and asserts that exactly the `expected` transactions occur.
pub(crate) fn with_mock<T>(expected: &[Transaction], act: impl FnOnce(Mock) -> T) -> T {
    let mut bus = Mock::new(expected);
    let done = act(bus.clone());
    bus.done();
    done
}

/// An expected read that starts at `register` and returns `bytes`.
pub(crate) fn read(address: u8, register: u8, bytes: &[u8]) -> Transaction {
    Transaction::write_read(address, vec![register], bytes.to_vec())
}

/// An expected write of `value` to `register`.
pub(crate) fn write(address: u8, register: u8, value: u8) -> Transaction {
    Transaction::write(address, vec![register, value])
}
