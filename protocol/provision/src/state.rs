//! The provisioning state machine, shared by the device and the gateway. Does no I/O.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{InvalidTransition as NotNow, StateMachine as Machine};

/// The current stage of provisioning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// The device has no configuration.
    NotProvisioned,
    /// The device is showing a pairing code, or the gateway is waiting for one.
    ReadyToPair,
    /// The gateway connects to the device, and both prove that they know the pairing code.
    Pairing,
    /// The configuration is being sent and verified.
    Configuring,
    /// The new configuration is stored alongside the old one, and the connection is being tested.
    Validating,
    /// The device has a working configuration.
    Provisioned,
    /// Provisioning failed. Any previous configuration stays in use.
    Error,
    /// Like [`Self::ReadyToPair`], but a previous configuration is still in use.
    Reprovisioning,
}

/// An event that triggers a [`State`] transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// The user starts provisioning.
    Start,
    /// The user requests a new pairing code.
    Regenerate,
    /// The user cancels provisioning.
    Cancel,
    /// The gateway connects to the device.
    Call,
    /// Both sides have proved that they know the code, and the gateway accepts the device.
    Accept,
    /// The configuration is valid and is being stored.
    Apply,
    /// A login with the new configuration succeeded.
    Pass,
    /// An attempt failed, but attempts remain.
    Miss,
    /// Provisioning failed and will not be retried automatically.
    Fail,
    /// The configuration is deleted.
    Reset,
}

/// Error for a transition that the current state does not allow. The state is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("this provisioning action is not possible now: the provisioning state is \"{0}\"")]
pub struct InvalidTransition(pub State);

/// The provisioning state machine, which allows only valid transitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateMachine {
    state: State,
    is_provisioned: bool,
}

impl StateMachine {
    /// Creates an idle state machine.
    #[must_use]
    pub const fn at_rest(is_provisioned: bool) -> Self {
        Self {
            state: if is_provisioned { State::Provisioned } else { State::NotProvisioned },
            is_provisioned,
        }
    }

    /// Creates the state machine for a device that started with a stored but untested configuration.
    #[must_use]
    pub const fn validating(is_provisioned: bool) -> Self {
        Self { state: State::Validating, is_provisioned }
    }

    /// Adjusts the state after a configuration was added or removed outside provisioning, preserving any progress.
    #[must_use]
    pub const fn with(self, is_provisioned: bool) -> Self {
        let state = match self.state {
            State::NotProvisioned | State::Provisioned => return Self::at_rest(is_provisioned),
            State::ReadyToPair if is_provisioned => State::Reprovisioning,
            State::Reprovisioning if !is_provisioned => State::ReadyToPair,
            state => state,
        };
        Self { state, is_provisioned }
    }

    /// Returns the current state.
    #[must_use]
    pub const fn state(self) -> State {
        self.state
    }

    /// Whether the device has a configuration that has worked.
    #[must_use]
    pub const fn is_provisioned(self) -> bool {
        self.is_provisioned
    }

    /// Whether `input` is allowed in the current state.
    #[must_use]
    pub const fn allows(mut self, input: Input) -> bool {
        self.take(input).is_ok()
    }

    /// Performs the transition for `input`.
    ///
    /// # Errors
    /// [`InvalidTransition`] if the current state does not allow it.
    pub const fn take(&mut self, input: Input) -> Result<(), InvalidTransition> {
        use State::{
            Configuring, Error, NotProvisioned, Pairing, Provisioned, ReadyToPair, Reprovisioning, Validating,
        };
        self.state = match (self.state, input) {
            (NotProvisioned | Provisioned | Error, Input::Start)
            | (ReadyToPair | Reprovisioning | Error, Input::Regenerate)
            | (Pairing | Configuring, Input::Miss) => {
                if self.is_provisioned {
                    Reprovisioning
                } else {
                    ReadyToPair
                }
            }
            // Validation cannot be cancelled, because the gateway may already have switched to the new configuration.
            (ReadyToPair | Reprovisioning | Pairing | Configuring | Error, Input::Cancel) => {
                Self::at_rest(self.is_provisioned).state
            }
            (ReadyToPair | Reprovisioning | Error, Input::Call) => Pairing,
            (Pairing, Input::Accept) => Configuring,
            (Configuring, Input::Apply) => Validating,
            (Validating, Input::Pass) => {
                self.is_provisioned = true;
                Provisioned
            }
            (ReadyToPair | Reprovisioning | Pairing | Configuring | Validating, Input::Fail) => Error,
            (_, Input::Reset) => {
                self.is_provisioned = false;
                NotProvisioned
            }
            _ => return Err(InvalidTransition(self.state)),
        };
        Ok(())
    }
}

impl State {
    /// Whether provisioning is waiting for the pairing code to be scanned or entered.
    #[must_use]
    pub const fn is_ready(self) -> bool {
        matches!(self, Self::ReadyToPair | Self::Reprovisioning)
    }

    /// Whether an exchange between gateway and device is in progress.
    #[must_use]
    pub const fn is_under_way(self) -> bool {
        matches!(self, Self::Pairing | Self::Configuring | Self::Validating)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::NotProvisioned => "Not Provisioned",
            Self::ReadyToPair => "Ready to Pair",
            Self::Pairing => "Pairing",
            Self::Configuring => "Configuring",
            Self::Validating => "Validating",
            Self::Provisioned => "Provisioned",
            Self::Error => "Error",
            Self::Reprovisioning => "Re-provisioning",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Input::*, State::*, *};

    #[test]
    fn transitions_match_the_state_table() {
        let inputs = [Start, Regenerate, Cancel, Call, Accept, Apply, Pass, Miss, Fail, Reset];
        // In the table, `r` is the ready state and `s` the idle state. Both depend on whether the device is
        // provisioned.
        let table = [
            (NotProvisioned, "r........N"),
            (ReadyToPair, ".rsP....EN"),
            (Reprovisioning, ".rsP....EN"),
            (Pairing, "..s.C..rEN"),
            (Configuring, "..s..V.rEN"),
            (Validating, "......D.EN"),
            (Provisioned, "r........N"),
            (Error, "rrsP.....N"),
        ];
        for (is_provisioned, ready, rest) in
            [(false, ReadyToPair, NotProvisioned), (true, Reprovisioning, Provisioned)]
        {
            for (state, row) in table {
                for (input, cell) in inputs.into_iter().zip(row.chars()) {
                    let mut machine = StateMachine { state, is_provisioned };
                    assert_eq!(machine.take(input).is_ok(), cell != '.', "{input:?} in {state}");
                    let to = [
                        state,
                        ready,
                        rest,
                        Pairing,
                        Configuring,
                        Validating,
                        Provisioned,
                        Error,
                        NotProvisioned,
                    ];
                    assert_eq!(machine.state, to[".rsPCVDEN".find(cell).unwrap()], "{input:?} in {state}");
                    assert_eq!(machine.is_provisioned, cell == 'D' || is_provisioned && cell != 'N');
                }
            }
        }
    }
}
