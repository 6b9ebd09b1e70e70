//! The gateway has new keys: they are pinned in the place of the old ones, and the next login shows that.

use protocol::credential::PinnedGateway;

use super::Member;
use crate::store::Binding;

impl Member {
    /// Whether they are on the disk. If not, the old ones go on working, and the next session brings the new ones again.
    pub(super) async fn adopt(&mut self, gateway: PinnedGateway) -> bool {
        let mut next = Binding { gateway, ..self.binding.clone() };
        if next.gateway.alerts != self.binding.gateway.alerts {
            next.former.push(self.binding.gateway.alerts.clone());
        }
        let kept = next.clone();
        // The ticket first: it would open a session of the old keys.
        match self
            .with_store(move |store| store.drop_ticket().and_then(|()| store.update_binding(&kept)))
            .await
        {
            Ok(()) => self.binding = next,
            Err(error) => {
                tracing::warn!(%error, "the gateway's new keys could not be kept");
                return false;
            }
        }
        true
    }
}
