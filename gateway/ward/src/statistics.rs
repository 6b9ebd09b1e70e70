//! Ward statistics for metrics. They contain only numbers and ids, never personal details, and need no disk access.

use std::ops::Bound;

use gateway_model::{
    storage::StoreHealth,
    view::{CentralStatus, MqttStatus, ReplicaState},
};
use protocol::id::PatientId;

use crate::{services::OverviewService, snapshot::BEDS_PER_LOCK, state::monitor::BedMetrics};

/// Gateway-wide statistics.
#[derive(Debug)]
pub struct Statistics {
    pub brokers: Vec<MqttStatus>,
    pub central: Option<CentralStatus>,
    pub storage: StoreHealth,
    pub store_bytes: u64,
    pub days_left: Option<u64>,
    pub samples_stored: u64,
    pub unanswered: usize,
    pub is_replaced: bool,
    /// Whether the replica is in sync, or `None` if there is no replica.
    pub second_is_in_step: Option<bool>,
}

impl OverviewService<'_> {
    pub fn statistics(self) -> Statistics {
        let (storage, _) = self.ward.storage();
        let state = self.ward.state();
        Statistics {
            brokers: state.health.brokers(),
            central: state.health.central(),
            storage,
            store_bytes: state.health.storage().bytes,
            days_left: state.health.storage().days_left,
            samples_stored: state.health.samples_stored(),
            unanswered: state.monitor.alarms().iter().filter(|alarm| alarm.is_unanswered()).count(),
            is_replaced: state.sessions.incarnations().replaced_since().is_some(),
            second_is_in_step: self.ward.replica_view().map(|second| second.state == ReplicaState::InStep),
        }
    }

    /// Iterates over the metrics of all beds. The ward's lock is held for [`BEDS_PER_LOCK`] beds at a time, and released
    /// while the caller processes them.
    pub fn bed_metrics(self) -> impl Iterator<Item = BedMetrics> {
        let mut after = Bound::<PatientId>::Unbounded;
        let parts = std::iter::from_fn(move || {
            let (state, now) = (self.ward.state(), self.ward.now());
            let patients =
                state.directory.people().range((after.clone(), Bound::Unbounded)).take(BEDS_PER_LOCK);
            let beds: Vec<_> = patients
                .map(|(patient, _)| state.monitor.bed_metrics(state.context(), patient, now))
                .collect();
            after = Bound::Excluded(beds.last()?.patient.clone());
            Some(beds)
        });
        parts.flatten()
    }
}
