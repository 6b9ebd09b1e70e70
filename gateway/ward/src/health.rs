//! The status that integrations and replication report to the ward.

use std::sync::MutexGuard;

use gateway_model::{
    event::rfc3339,
    view::{ReplicaProgress, ReplicaState, ReplicaView},
};
use gateway_store::mirror::SyncState;
use host::lock;
use protocol::time::UnixMillis;

use crate::{Ward, state::health::Health};

#[derive(Debug, Default)]
pub struct ReplicaStatus {
    /// The replica's address, or `None` if there is no replica.
    pub address: Option<String>,
    pub whole_until: Option<UnixMillis>,
    pub trouble: Option<String>,
    pub copying: Option<ReplicaProgress>,
    pub lacks: Vec<String>,
    /// Whether the replica was in sync according to the last journal event.
    pub reported_in_sync: Option<bool>,
}

impl ReplicaStatus {
    /// Records that the replica has every commit up to this time.
    pub fn confirm(&mut self, time: UnixMillis) {
        (self.whole_until, self.copying, self.trouble) = (Some(time), None, None);
    }
}

impl Ward {
    pub fn replica_status(&self) -> MutexGuard<'_, ReplicaStatus> {
        lock(&self.replica)
    }

    /// The replica's status, if there is a replica.
    pub fn replica_view(&self) -> Option<ReplicaView> {
        let state = match self.store().mirror().sync_state() {
            SyncState::Together => ReplicaState::InStep,
            SyncState::Alone | SyncState::Joining => ReplicaState::Behind,
            SyncState::Held => ReplicaState::TakingOver,
            SyncState::Refused => ReplicaState::Replaced,
        };
        let status = self.replica_status();
        Some(ReplicaView {
            is_this_machine: false,
            address: status.address.clone()?,
            state,
            whole_until: status.whole_until.map(rfc3339),
            trouble: status.trouble.clone(),
            copying: status.copying,
            lacks: status.lacks.clone(),
            data_dir: None,
        })
    }

    /// Changes the health state, and journals the events that result.
    pub fn report_health<T>(&self, report: impl FnOnce(&mut Health) -> T) -> T {
        let (result, events) = {
            let health = &mut self.state().health;
            (report(health), health.take_events())
        };
        events.into_iter().for_each(|event| self.log_event(event));
        result
    }
}
