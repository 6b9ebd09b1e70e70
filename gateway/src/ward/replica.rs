//! The status that replication reports to the ward.

use std::sync::{MutexGuard, PoisonError};

use protocol::time::UnixMillis;

use super::{
    Ward,
    event::rfc3339,
    view::{SecondProgress, SecondState, SecondView},
};
use crate::store::mirror::Step;

#[derive(Debug, Default)]
pub(crate) struct ReplicaStatus {
    /// Absent if there is no replica.
    pub(crate) address: Option<String>,
    pub(crate) whole_until: Option<UnixMillis>,
    pub(crate) trouble: Option<String>,
    pub(crate) copying: Option<SecondProgress>,
    pub(crate) lacks: Vec<String>,
    /// The state that was last journalled.
    pub(crate) reported_in_sync: Option<bool>,
}

impl ReplicaStatus {
    /// The replica has every commit up to this time.
    pub(crate) fn confirm(&mut self, time: UnixMillis) {
        (self.whole_until, self.copying, self.trouble) = (Some(time), None, None);
    }
}

impl Ward {
    pub(crate) fn replica_status(&self) -> MutexGuard<'_, ReplicaStatus> {
        self.replica.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The replica's status, if there is a replica.
    pub(crate) fn second_view(&self) -> Option<SecondView> {
        let state = match self.store().mirror().step() {
            Step::Together => SecondState::InStep,
            Step::Alone | Step::Joining => SecondState::Behind,
            Step::Held => SecondState::TakingOver,
            Step::Refused => SecondState::Replaced,
        };
        let status = self.replica_status();
        Some(SecondView {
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
}
