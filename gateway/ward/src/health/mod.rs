//! The state that integrations, replication and the store report to the ward.

mod replica;
mod status;

pub use self::{replica::ReplicaStatus, status::Health};
use crate::Ward;

impl Ward {
    /// Changes the health state, and journals the events that result.
    pub fn report_health<T>(&self, report: impl FnOnce(&mut Health) -> T) -> T {
        let (result, events) = {
            let health = &mut self.state().health;
            (report(health), health.take_events())
        };
        events.into_iter().for_each(|event| self.happened(event));
        result
    }
}
