//! The board-specific check that a user is near the device. It runs before a pairing window opens, so that a stuck or
//! accidentally pressed button does not start pairing.

use protocol::pairing::code::PairingCode;

/// A board's means of detecting a nearby user or gateway tag.
pub trait Proximity {
    /// Whether a person, or the gateway's tag, is within reach now.
    fn is_near(&self) -> bool;

    /// Returns any pairing code received over a short-range channel since the last call. It is used only while the
    /// pairing window is open.
    fn poll_code(&mut self) -> Option<PairingCode> {
        None
    }
}

/// A proximity check that always passes, because reading the code on the device's display or label already requires
/// being near it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Label;

impl Proximity for Label {
    fn is_near(&self) -> bool {
        true
    }
}

/// SIMULATED short-range channel (such as NFC): its range and the code that it carries are set by hand.
#[derive(Debug, Clone, Copy, Default)]
pub struct ShortRange {
    /// Whether the peer is in range.
    pub near: bool,
    /// The pairing code to deliver once the peer is in range.
    pub code: Option<PairingCode>,
}

impl Proximity for ShortRange {
    fn is_near(&self) -> bool {
        self.near
    }

    fn poll_code(&mut self) -> Option<PairingCode> {
        if self.near { self.code.take() } else { None }
    }
}
