//! Starts and controls provisioning on request from the screen, the command line or the clinic. The agent handles the
//! resulting credentials.

use host::{
    Clock,
    exit::{Exit, ExitError},
};
use protocol::id::ClientId;
use provision::{
    device::{Action, ActionError, Flags, Provisioner, Push},
    message::Identity,
    seal::MachineKey,
    view::View,
};
use tokio::sync::mpsc;

use crate::agent::AgentConfig;

/// Creates an idle provisioner, tied to a patient only if `config` names one.
pub(crate) fn open(config: &AgentConfig, flags: Flags, clock: Clock) -> (Provisioner, mpsc::Receiver<Push>) {
    // The placeholder serial number is never displayed, because a machine without an ID cannot show a provisioning
    // code.
    let machine = MachineKey::own().map_or_else(|_| "0".to_owned(), |machine| machine.fingerprint());
    #[expect(clippy::expect_used, reason = "a short alphanumeric serial number is always a valid name")]
    let serial = format!("PC-{machine}").parse().expect("the generated serial number must be a valid name");
    let id = config.id.clone().map(ClientId::Patient);
    let identity = Identity { id, serial, firmware: env!("CARGO_PKG_VERSION").to_owned() };
    Provisioner::new(identity, config.doctor.clone(), None, flags, clock)
}

/// Performs a provisioning action. Refuses to show a code if this machine could not encrypt the resulting keys.
pub(crate) async fn act(provisioner: &Provisioner, action: Action) -> Result<View, ExitError> {
    if matches!(action, Action::Start | Action::Regenerate) {
        MachineKey::own().map_err(|error| ExitError::new(Exit::Configuration, error.to_string()))?;
    }
    provisioner.act(action).await.map_err(|error| match error {
        ActionError::NotNow(_) => ExitError::new(Exit::Failed, error.to_string()),
        ActionError::Listen(..) => ExitError::new(Exit::Unavailable, error.to_string()),
    })
}
