//! Answers the probes with which the gateway tests alert delivery. A probe gets a receipt like an alert, but is never
//! shown, emitted or stored.

use protocol::{
    alert::{Alert, NoReceipt, Priority, Receipt, Stage},
    error::Fault,
    message::FromClient,
};

use super::{Agent, Link, PairedClient};
use crate::store::{Binding, Store};

impl Agent {
    pub(super) async fn answer_probe(
        &self,
        member: &PairedClient,
        link: &mut Link,
        probe: &Alert,
    ) -> Result<(), Fault> {
        // A test broadcast (high priority) also checks that the disk is writable.
        let keeps = member.stores
            && (probe.priority() < Priority::High || member.with_store(Store::writable).await.is_ok());
        let Binding { patient, identity, gateway, .. } = &member.binding;
        let Some(key) = identity.receipts.as_ref().filter(|_| keeps) else {
            return link.say(&FromClient::NoReceipt(probe.id(), NoReceipt::NOT_KEPT));
        };
        let now = self.clock.now().wall;
        let receipt = Receipt::sign(probe, Stage::Decrypted, now, patient, &gateway.alerts, key);
        link.say(&FromClient::Receipt(&receipt))
    }
}
