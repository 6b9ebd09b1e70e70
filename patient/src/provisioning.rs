//! This computer's provisioning as people reach it: from its screen, its command line, or by an order of the clinic. What comes of it
//! is the agent's business.

use host::{
    Clock,
    exit::{Exit, Stop},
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

/// At rest, and nobody's unless `config` says whose.
pub(crate) fn open(config: &AgentConfig, flags: Flags, clock: Clock) -> (Provisioner, mpsc::Receiver<Push>) {
    // A machine without an id shows no code, so nobody sees its serial.
    let machine = MachineKey::own().map_or_else(|_| "0".to_owned(), |machine| machine.fingerprint());
    #[expect(clippy::expect_used, reason = "a few letters and digits are a name")]
    let serial = format!("PC-{machine}").parse().expect("a name");
    let id = config.id.clone().map(ClientId::Patient);
    let identity = Identity { id, serial, firmware: env!("CARGO_PKG_VERSION").to_owned() };
    Provisioner::new(identity, config.doctor.clone(), None, flags, clock)
}

/// Does what somebody asks for. No code is shown whose keys could not be sealed.
pub(crate) async fn act(provisioner: &Provisioner, action: Action) -> Result<View, Stop> {
    if matches!(action, Action::Start | Action::Regenerate) {
        MachineKey::own().map_err(|error| Stop::new(Exit::Configuration, error.to_string()))?;
    }
    provisioner.act(action).await.map_err(|error| match error {
        ActionError::NotNow(_) => Stop::new(Exit::Failed, error.to_string()),
        ActionError::Listen(..) => Stop::new(Exit::Unavailable, error.to_string()),
    })
}
