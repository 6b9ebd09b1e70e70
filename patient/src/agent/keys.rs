//! Gateway key rotation: pins the new keys in place of the old ones. The next login confirms the change to the gateway.

use protocol::credential::PinnedGateway;

use super::PairedClient;
use crate::store::Binding;

impl PairedClient {
    /// Stores the gateway's new keys and returns whether that succeeded. On failure the old keys stay valid, and the
    /// next session delivers the new keys again.
    pub(super) async fn adopt(&mut self, gateway: PinnedGateway) -> bool {
        let mut next = Binding { gateway, ..self.binding.clone() };
        if next.gateway.alerts != self.binding.gateway.alerts {
            next.former.push(self.binding.gateway.alerts.clone());
        }
        let kept = next.clone();
        // Delete the session ticket first, because it would resume a session under the old keys.
        match self
            .with_store(move |store| store.drop_ticket().and_then(|()| store.update_binding(&kept)))
            .await
        {
            Ok(()) => self.binding = next,
            Err(error) => {
                tracing::warn!(%error, "cannot store the gateway's new keys");
                return false;
            }
        }
        true
    }
}
