//! API handlers for the erasures that a superseded primary proposed, and the check for a lagging replica.

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    request::{Handle, operations as op},
    view::{ErasureView, PendingErasure, ReplicaState},
};
use protocol::id::PatientId;

use super::Reply;
use crate::Api;

impl Handle<op::PendingErasures> for Api {
    async fn handle(&self, _: op::PendingErasures, by: &Actor) -> Reply<Vec<PendingErasure>> {
        let mut pending = self.ward.failover().pending_erasures().await?;
        pending.iter_mut().filter(|one| !self.sees(by, &one.patient)).for_each(|one| one.name = None);
        Ok(pending)
    }
}

impl Handle<op::ConfirmErasure> for Api {
    async fn handle(&self, op: op::ConfirmErasure, by: &Actor) -> Reply<ErasureView> {
        let patient = self.require_pending_erasure(&op.patient).await?.to_string();
        <Self as Handle<op::Erase>>::handle(self, op::Erase { patient, confirmed: true }, by).await
    }
}

impl Handle<op::RejectErasure> for Api {
    async fn handle(&self, op: op::RejectErasure, by: &Actor) -> Reply<()> {
        let patient = self.require_pending_erasure(&op.patient).await?;
        Ok(self.ward.failover().reject_erasure(patient, by).await?)
    }
}

impl Api {
    /// Whether there is a replica that may lack acknowledged changes.
    pub fn is_replica_lagging(&self) -> bool {
        self.ward.replica_view().is_some_and(|replica| replica.state != ReplicaState::InStep)
    }

    async fn require_pending_erasure(&self, typed: &str) -> Reply<PatientId> {
        let patient = self.resolve_patient(typed).await?;
        if self.ward.failover().pending_erasures().await?.iter().all(|one| one.patient != patient.as_str()) {
            return Err(ErrorCode::Unknown.error(format!("no erasure of {patient} awaits confirmation")));
        }
        Ok(patient)
    }
}
