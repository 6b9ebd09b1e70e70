//! Provisioning steps, as stored in the journal and shown by the SQL view `provisioning_events`.

use serde::{Deserialize, Serialize};

use crate::actor::Actor;

/// A step in provisioning a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProvisioningStep {
    /// A technician started provisioning.
    ProvisioningModeEntered,
    /// A code that a device generated was scanned or typed.
    PairingCodeGenerated,
    /// The device proved that it knows the pairing code.
    PairingCodeValidated,
    /// The device received and validated its configuration.
    ConfigurationReceived,
    /// The device stored its configuration.
    ConfigurationApplied,
    /// The device tried to log in with its new configuration.
    ConnectionTested,
    /// Provisioning completed successfully.
    ProvisioningCompleted,
    /// Provisioning failed, was refused or was cancelled.
    ProvisioningFailed,
    /// A technician confirmed the re-provisioning of a device.
    ReprovisioningStarted,
}

/// The journal record of one provisioning step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provisioning {
    /// The step that was reached.
    pub step: ProvisioningStep,
    /// The device's id; empty while that is not known.
    pub device: String,
    /// A keyed hash of the pairing code, which correlates steps. The key is never stored, so guesses cannot be tested.
    pub code_hash: Option<String>,
    /// A hash that identifies the device's configuration.
    pub configuration_hash: Option<String>,
    /// Why the step failed, if it did.
    pub error: Option<String>,
    /// Who requested the step; null if the device acted on its own.
    pub by: Option<Actor>,
}

impl Provisioning {
    /// Creates a record with only the step and the actor.
    #[must_use]
    pub const fn new(step: ProvisioningStep, by: Option<Actor>) -> Self {
        Self { step, device: String::new(), code_hash: None, configuration_hash: None, error: None, by }
    }
}
