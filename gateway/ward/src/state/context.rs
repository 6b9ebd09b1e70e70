//! A read-only view of the ward state that monitoring and broadcasts depend on.

use gateway_model::view::Computer;
use protocol::{
    id::{ClientId, PatientId},
    time::Monotonic,
};

use super::{
    clocks::Clocks, devices::Devices, directory::Directory, messaging::Messaging, phones::Phones,
    sessions::Sessions,
};

#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) directory: &'a Directory,
    pub(crate) sessions: &'a Sessions,
    pub(crate) phones: &'a Phones,
    pub(crate) clocks: &'a Clocks,
    pub(crate) devices: &'a Devices,
    pub(crate) messaging: &'a Messaging,
}

impl Context<'_> {
    pub(crate) fn waits_for_disk(self, client: &ClientId, now: Monotonic) -> bool {
        let ClientId::Wearable(id) = client else { return false };
        self.devices.get(id).and_then(|device| device.late_from).is_some_and(|late| now >= late)
            && self.sessions.get(client).is_some()
    }

    pub(crate) fn computer(self, patient: &PatientId) -> Computer {
        let client = ClientId::Patient(patient.clone());
        match (self.sessions.get(&client), self.sessions.link(&client).map(|link| link.converses)) {
            (Some(_), Some(true)) => Computer::Connected,
            (Some(_), _) => Computer::CannotAnswer,
            (None, _) if self.directory.paired().contains(patient) => Computer::Away,
            (None, _) => Computer::None,
        }
    }
}
