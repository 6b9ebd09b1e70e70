//! The device's mode state machine, as a pure transition table. [`crate::device`] drives it.
//!
//! ```text
//!  Unprovisioned --held--> PairingOpen --granted--> Validating --validated--> Working
//!        ^                   ^   |failed                |failed       (Connecting / Online / Offline)
//!        |reset, revoked     |   v                      |                |  |lost ^ |dialing
//!        |                   +-Error <------------------+                |held in Configuration
//!        |                       |retry --> Validating                   v
//!      any state                                                      PairingOpen --fell back--> Working
//! ```

use core::fmt;

use thiserror::Error;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::InvalidTransition as NoSuchEdge;

/// Position of the slide switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    /// Normal operation.
    Working,
    /// Allows a paired device to be paired again or reset.
    Configuration,
}

/// A paired device's connection state. Sampling continues in all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// Connecting or logging in to the gateway.
    Connecting,
    /// A session is established.
    Online,
    /// Waiting to reconnect.
    Offline,
}

/// The state of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The device is not paired and has no keys.
    Unprovisioned,
    /// The user has opened the pairing window.
    PairingOpen,
    /// A gateway granted the pairing, but no login has succeeded yet.
    Validating,
    /// The device is paired with a gateway.
    Working(Link),
    /// Pairing failed and there is no previous gateway to fall back to.
    Error,
}

/// An input that can change the [`Mode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// The button was held with the switch in the given position, and the proximity check passed.
    Held(Switch),
    /// The gateway granted a binding through pairing or provisioning, and it is stored as pending.
    Granted,
    /// Pairing timed out or its validation failed, and there is no previous binding.
    Failed,
    /// Pairing timed out or its validation failed, and the previous binding stays in use.
    FellBack,
    /// A full login with the pending binding succeeded, and the binding is committed.
    Validated,
    /// The user asked to retry the pending binding.
    Retry,
    /// A connection attempt starts.
    Dialing,
    /// A session with the paired gateway was established.
    Established,
    /// The session ended or the connection failed.
    Lost,
    /// The paired gateway revoked the device in an authenticated session.
    Revoked,
    /// The user confirmed a factory reset with the switch in the given position.
    Reset(Switch),
    /// The user cancelled pairing, and there is no previous binding.
    Cancelled,
}

/// The input is not valid in the current mode, which stays unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{input:?} is not possible in {mode}")]
pub struct InvalidTransition {
    /// The current mode.
    pub mode: Mode,
    /// The rejected input.
    pub input: Input,
}

/// All mode transitions, as (from, input, to).
pub const EDGES: &[(Mode, Input, Mode)] = {
    use Input::{
        Cancelled, Dialing, Established, Failed, FellBack, Granted, Held, Lost, Reset, Retry, Revoked,
        Validated,
    };
    use Link::{Connecting, Offline, Online};
    use Mode::{Error, PairingOpen, Unprovisioned, Validating, Working};
    &[
        (Unprovisioned, Held(Switch::Working), PairingOpen),
        (Unprovisioned, Held(Switch::Configuration), PairingOpen),
        (Error, Held(Switch::Working), PairingOpen),
        (Error, Held(Switch::Configuration), PairingOpen),
        (Validating, Held(Switch::Configuration), PairingOpen),
        (Working(Connecting), Held(Switch::Configuration), PairingOpen),
        (Working(Online), Held(Switch::Configuration), PairingOpen),
        (Working(Offline), Held(Switch::Configuration), PairingOpen),
        (PairingOpen, Granted, Validating),
        (Unprovisioned, Granted, Validating),
        (Error, Granted, Validating),
        (Working(Connecting), Granted, Validating),
        (Working(Online), Granted, Validating),
        (Working(Offline), Granted, Validating),
        (PairingOpen, Cancelled, Unprovisioned),
        (Error, Cancelled, Unprovisioned),
        (PairingOpen, Failed, Error),
        (PairingOpen, FellBack, Working(Connecting)),
        (Validating, Validated, Working(Online)),
        (Validating, Failed, Error),
        (Validating, FellBack, Working(Connecting)),
        (Error, Retry, Validating),
        (Working(Connecting), Established, Working(Online)),
        (Working(Connecting), Lost, Working(Offline)),
        (Working(Online), Lost, Working(Offline)),
        (Working(Offline), Dialing, Working(Connecting)),
        (Working(Online), Revoked, Unprovisioned),
        (Unprovisioned, Reset(Switch::Configuration), Unprovisioned),
        (PairingOpen, Reset(Switch::Configuration), Unprovisioned),
        (Validating, Reset(Switch::Configuration), Unprovisioned),
        (Working(Connecting), Reset(Switch::Configuration), Unprovisioned),
        (Working(Online), Reset(Switch::Configuration), Unprovisioned),
        (Working(Offline), Reset(Switch::Configuration), Unprovisioned),
        (Error, Reset(Switch::Configuration), Unprovisioned),
    ]
};

impl Mode {
    /// Returns the initial mode. A pending binding is retried first, even if an active one exists.
    #[must_use]
    pub const fn at_boot(bound: bool, pending: bool) -> Self {
        match (bound, pending) {
            (_, true) => Self::Validating,
            (true, false) => Self::Working(Link::Connecting),
            (false, false) => Self::Unprovisioned,
        }
    }

    /// Returns the mode that follows `input`.
    ///
    /// # Errors
    /// [`InvalidTransition`] if [`EDGES`] has no such transition.
    pub fn next(self, input: Input) -> Result<Self, InvalidTransition> {
        let edge = EDGES.iter().find(|(from, on, _)| *from == self && *on == input);
        edge.map(|(_, _, to)| *to).ok_or(InvalidTransition { mode: self, input })
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unprovisioned => "Unprovisioned",
            Self::PairingOpen => "PairingOpen",
            Self::Validating => "Validating",
            Self::Working(Link::Connecting) => "Working/Connecting",
            Self::Working(Link::Online) => "Working/Online",
            Self::Working(Link::Offline) => "Working/Offline",
            Self::Error => "Error",
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, string::ToString, vec::Vec};

    use super::*;

    const MODES: [Mode; 7] = [
        Mode::Unprovisioned,
        Mode::PairingOpen,
        Mode::Validating,
        Mode::Working(Link::Connecting),
        Mode::Working(Link::Online),
        Mode::Working(Link::Offline),
        Mode::Error,
    ];
    const INPUTS: [Input; 14] = [
        Input::Held(Switch::Working),
        Input::Held(Switch::Configuration),
        Input::Granted,
        Input::Failed,
        Input::FellBack,
        Input::Validated,
        Input::Retry,
        Input::Dialing,
        Input::Established,
        Input::Lost,
        Input::Revoked,
        Input::Reset(Switch::Working),
        Input::Reset(Switch::Configuration),
        Input::Cancelled,
    ];

    /// Expected transitions, written independently of `EDGES`. Rows follow `MODES` and columns follow `INPUTS`. A cell
    /// is the next mode's initial (`C`, `N`, `F` for Connecting, Online, Offline), or a dot if the input is rejected.
    const EXPECTED: [&str; 7] = [
        "PPV.........U.", // Unprovisioned
        "..VEC.......UU", // PairingOpen
        ".P.ECN......U.", // Validating
        ".PV.....NF..U.", // Working/Connecting
        ".PV......FU.U.", // Working/Online
        ".PV....C....U.", // Working/Offline
        "PPV...V.....UU", // Error
    ];

    fn letter(mode: Mode) -> char {
        match mode {
            Mode::Working(Link::Connecting) => 'C',
            Mode::Working(Link::Online) => 'N',
            Mode::Working(Link::Offline) => 'F',
            other => other.to_string().chars().next().unwrap(),
        }
    }

    #[test]
    fn transitions_match_expected_table() {
        for (mode, row) in MODES.iter().zip(EXPECTED) {
            assert_eq!(row.len(), INPUTS.len());
            for (input, cell) in INPUTS.iter().zip(row.chars()) {
                match mode.next(*input) {
                    Ok(to) => assert_eq!(letter(to), cell, "{mode} on {input:?}"),
                    Err(refused) => {
                        assert_eq!(cell, '.', "{mode} on {input:?}");
                        assert_eq!(refused, InvalidTransition { mode: *mode, input: *input });
                    }
                }
            }
        }
    }

    #[test]
    fn transition_table_has_no_duplicates() {
        let pairs: Vec<_> = EDGES.iter().map(|(from, on, _)| std::format!("{from} {on:?}")).collect();
        assert_eq!(pairs.iter().collect::<BTreeSet<_>>().len(), pairs.len());
        let legal = EXPECTED.iter().flat_map(|row| row.chars()).filter(|cell| *cell != '.').count();
        assert_eq!(legal, EDGES.len());
    }

    #[test]
    fn boot_mode_follows_stored_bindings() {
        assert_eq!(Mode::at_boot(false, false), Mode::Unprovisioned);
        assert_eq!(Mode::at_boot(true, false), Mode::Working(Link::Connecting));
        assert_eq!([true, false].map(|bound| Mode::at_boot(bound, true)), [Mode::Validating; 2]);
    }
}
