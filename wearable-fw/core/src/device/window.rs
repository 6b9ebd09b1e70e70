//! The pairing window, which allows three attempts within ten minutes.

use core::time::Duration;

use protocol::{pairing::code::PairingCode, time::Monotonic};
use rand_core::CryptoRng;

/// How long the pairing window stays open.
pub const WINDOW: Duration = Duration::from_secs(600);
/// Delay between pairing attempts while waiting for the user to enter the code.
pub const CODE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum failed pairing attempts per window. Only attempts that let the peer test a guess of the code count.
pub const TRIES: u8 = 3;

#[derive(Debug)]
pub(super) struct Window {
    /// The pairing code that this device generated and displays.
    own: PairingCode,
    /// A gateway's pairing code entered on the device. It takes precedence over the device's own code.
    entered: Option<PairingCode>,
    pub(super) until: Monotonic,
    pub(super) tries_left: u8,
}

impl Window {
    pub(super) fn open(now: Monotonic, rng: &mut impl CryptoRng) -> Self {
        Self { own: PairingCode::generate(rng), entered: None, until: now + WINDOW, tries_left: TRIES }
    }

    pub(super) const fn own(&self) -> PairingCode {
        self.own
    }

    pub(super) fn code(&self) -> PairingCode {
        self.entered.unwrap_or(self.own)
    }

    pub(super) const fn enter(&mut self, code: PairingCode) {
        self.entered = Some(code);
    }

    /// Discards a rejected code if the user entered it, reverting to the device's own code. Returns whether it was
    /// discarded.
    pub(super) fn forget(&mut self, code: PairingCode) -> bool {
        self.entered.take_if(|entered| *entered == code).is_some()
    }

    pub(super) fn is_over(&self, now: Monotonic) -> bool {
        now >= self.until || self.tries_left == 0
    }
}
