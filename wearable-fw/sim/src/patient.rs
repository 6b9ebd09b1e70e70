//! The simulated patient: replays recordings and applies a scenario, one second at a time.

use crate::{
    act::{Body, SimCommand},
    recording::{Contact, Recording, Recordings, Replay, ReplayError, ReplayOptions, Signals},
    scenario::Scenario,
};

/// One second of output from the simulated patient.
#[derive(Clone, Debug, PartialEq)]
pub struct Second {
    /// Scenario commands for the device or network that are due at the start of this second.
    pub acts: Vec<SimCommand>,
    /// The raw signals at the sensors.
    pub signals: Signals,
}

/// The simulated patient, whose scenario may be changed while it runs.
#[derive(Clone, Debug)]
pub struct Patient {
    recordings: Recordings,
    seed: u64,
    worn: u32,
    scenario: Scenario,
    replay: Replay,
}

impl Patient {
    /// Creates a patient from the bundled recordings, overridden by the scenario's and then by `own`. `seed` overrides
    /// the scenario's seed.
    ///
    /// # Errors
    /// [`ReplayError`].
    pub fn new(own: Option<Recording>, scenario: Scenario, seed: Option<u64>) -> Result<Self, ReplayError> {
        let named = scenario.recordings.iter().cloned().chain(own);
        let recordings = named.fold(Recordings::shipped()?, Recordings::with);
        let seed = seed.or(scenario.seed).unwrap_or(1);
        let replay = replay(&recordings, &scenario, seed)?;
        let worn = scenario.worn;
        Ok(Self { recordings, seed, worn: 0, scenario, replay }.worn_for(worn))
    }

    /// Adds `seconds` of warm-up, as if the device had already been worn that long. Also applies after each
    /// [`Self::set_scenario`].
    #[must_use]
    pub fn worn_for(mut self, seconds: u32) -> Self {
        self.worn += seconds;
        self
    }

    /// Returns the running scenario.
    #[must_use]
    pub const fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Returns the patient's heartbeat, movement and sensor contact.
    #[must_use]
    pub const fn contact(&self) -> Contact {
        self.replay.contact()
    }

    /// Returns the sample rates of the ECG and PPG recordings in Hz.
    #[must_use]
    pub fn rates_hz(&self) -> [u16; 2] {
        [self.recordings.ecg.rate_hz(), self.recordings.ppg.rate_hz()]
    }

    /// Starts a scenario from its beginning, keeping the current recordings and seed.
    ///
    /// # Errors
    /// [`ReplayError`], in which case the current scenario continues.
    pub fn set_scenario(&mut self, scenario: Scenario) -> Result<(), ReplayError> {
        self.replay = replay(&self.recordings, &scenario, self.seed)?;
        self.scenario = scenario;
        Ok(())
    }

    /// Returns the remaining warm-up seconds, during which signal processing settles and results are discarded.
    #[must_use]
    pub fn unsettled(&self) -> u32 {
        self.worn.saturating_sub(self.replay.second())
    }

    /// Applies a change to the patient immediately.
    pub fn act(&mut self, body: Body) {
        self.replay.act(body);
    }

    pub fn next_second(&mut self) -> Second {
        let mut acts = Vec::new();
        for act in self.scenario.due(self.replay.second()) {
            match act {
                SimCommand::Body(body) => self.replay.act(body),
                other => acts.push(other),
            }
        }
        Second { acts, signals: self.replay.next_second() }
    }
}

fn replay(recordings: &Recordings, scenario: &Scenario, seed: u64) -> Result<Replay, ReplayError> {
    Replay::new(recordings, &ReplayOptions { seed, start: scenario.start, length: scenario.length })
}
