//! The eight states and every edge between them, the same at the device and at the gateway. Pure.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// How far a provisioning is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// There is no configuration.
    NotProvisioned,
    /// A code is shown, or waited for.
    ReadyToPair,
    /// The gateway calls the device, and both prove the code.
    Pairing,
    /// The configuration is on its way and is checked.
    Configuring,
    /// It is kept beside the old one, and the connection is tested.
    Validating,
    /// It works.
    Provisioned,
    /// It failed; an older configuration goes on.
    Error,
    /// As [`Self::ReadyToPair`], while an older configuration goes on.
    Reprovisioning,
}

/// What can happen in a [`State`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// A person begins.
    Start,
    /// A person wants another code.
    Regenerate,
    /// A person gives up.
    Cancel,
    /// The gateway calls.
    Call,
    /// Both have proved the code, and the gateway takes the device.
    Accept,
    /// The configuration is good and is kept.
    Apply,
    /// A login with it succeeded.
    Pass,
    /// An attempt came to nothing, and there is another.
    Miss,
    /// There is none.
    Fail,
    /// The configuration is dropped.
    Reset,
}

/// Something that a state does not allow. Nothing changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("not possible now: provisioning is at \"{0}\"")]
pub struct NotNow(pub State);

/// A state that changes only along an edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Machine {
    state: State,
    is_provisioned: bool,
}

impl Machine {
    /// With nothing under way.
    #[must_use]
    pub const fn at_rest(is_provisioned: bool) -> Self {
        Self {
            state: if is_provisioned { State::Provisioned } else { State::NotProvisioned },
            is_provisioned,
        }
    }

    /// After a start that found a configuration which is kept and not tested.
    #[must_use]
    pub const fn validating(is_provisioned: bool) -> Self {
        Self { state: State::Validating, is_provisioned }
    }

    /// As far as it was, now that a configuration has come or gone by another way.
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

    /// Where it is.
    #[must_use]
    pub const fn state(self) -> State {
        self.state
    }

    /// Whether there is a configuration that has worked.
    #[must_use]
    pub const fn is_provisioned(self) -> bool {
        self.is_provisioned
    }

    /// Whether there is such an edge.
    #[must_use]
    pub const fn allows(mut self, input: Input) -> bool {
        self.take(input).is_ok()
    }

    /// Takes an edge.
    ///
    /// # Errors
    /// [`NotNow`] if there is none.
    pub const fn take(&mut self, input: Input) -> Result<(), NotNow> {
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
            // Not while validating: the gateway may have taken the new configuration already.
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
            _ => return Err(NotNow(self.state)),
        };
        Ok(())
    }
}

impl State {
    /// Whether a code is shown, or waited for.
    #[must_use]
    pub const fn is_ready(self) -> bool {
        matches!(self, Self::ReadyToPair | Self::Reprovisioning)
    }

    /// Whether gateway and device are at work.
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
    fn each_edge_leads_where_the_table_says_and_no_other_is_taken() {
        let inputs = [Start, Regenerate, Cancel, Call, Accept, Apply, Pass, Miss, Fail, Reset];
        // r: ready, s: at rest, each by whether there is a configuration.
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
                    let mut machine = Machine { state, is_provisioned };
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
