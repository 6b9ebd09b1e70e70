//! The steps of a provisioning, as the journal keeps them and the view `provisioning_events` shows them.

use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// Which step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProvisioningStep {
    /// A technician began.
    ProvisioningModeEntered,
    /// A code that a device generated was scanned or typed.
    PairingCodeGenerated,
    /// The device proved it.
    PairingCodeValidated,
    /// It found its configuration good.
    ConfigurationReceived,
    /// It kept it.
    ConfigurationApplied,
    /// It logged in with it, or could not.
    ConnectionTested,
    /// It is provisioned.
    ProvisioningCompleted,
    /// It failed, was refused, or was called off.
    ProvisioningFailed,
    /// A technician confirmed that a device is provisioned again.
    ReprovisioningStarted,
}

/// One step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provisioning {
    /// Which.
    pub step: ProvisioningStep,
    /// The device's id; empty while that is not known.
    pub device: String,
    /// A hash of the code under a key that is never written down: it tells which steps belong together, and tests no guess.
    pub code_hash: Option<String>,
    /// Names the configuration.
    pub configuration_hash: Option<String>,
    /// Why the step failed, if it did.
    pub error: Option<String>,
    /// Who asked; null: the device did it by itself.
    pub by: Option<Actor>,
}

impl Provisioning {
    /// A step of which nothing else is known.
    #[must_use]
    pub const fn new(step: ProvisioningStep, by: Option<Actor>) -> Self {
        Self { step, device: String::new(), code_hash: None, configuration_hash: None, error: None, by }
    }
}
