//! The last reported state of brokers, the central server, notification channels and the store.

mod channels;
pub(crate) mod subscriptions;

use std::collections::BTreeMap;

use gateway_model::{
    journal::JournalEvent,
    view::{CentralStatus, ChannelKind, MqttStatus, ReconciliationStatus},
};
use gateway_store::maintenance::StorageStats;
use protocol::time::UnixMillis;

pub use self::channels::personal_channel_name;
use self::{channels::ChannelHealth, subscriptions::Subscriptions};

/// The status of integrations and storage. A connection's first result is journalled; after that, only changes between
/// connected and disconnected are.
#[derive(Debug, Default)]
pub struct Health {
    /// Removed brokers leave a gap, so that the indices of the others stay valid.
    brokers: Vec<Option<MqttStatus>>,
    subscriptions: Subscriptions,
    central: Option<CentralStatus>,
    central_was_connected: Option<bool>,
    /// The name, kind and host of each configured notification server.
    servers: Vec<(String, ChannelKind, String)>,
    channels: BTreeMap<String, ChannelHealth>,
    storage: StorageStats,
    reconciliation: ReconciliationStatus,
    /// The last of this gateway's incarnations that was superseded and has sent all of its data.
    handed_over: Option<UnixMillis>,
    /// The number of samples stored since start-up.
    samples_stored: u64,
    events: Vec<JournalEvent>,
}

impl Health {
    /// Registers an MQTT broker and returns its index.
    pub fn add_broker(&mut self, broker: &str, topics: &str) -> usize {
        self.brokers.push(Some(MqttStatus {
            broker: broker.into(),
            topics: topics.into(),
            ..MqttStatus::default()
        }));
        self.brokers.len() - 1
    }

    pub fn remove_broker(&mut self, index: usize) {
        self.subscriptions.intervals.remove(&index);
        self.brokers.get_mut(index).and_then(Option::take);
    }

    pub fn set_broker_lag(&mut self, index: usize, samples: u64) {
        if let Some(Some(status)) = self.brokers.get_mut(index) {
            status.behind = samples;
        }
    }

    pub fn set_broker(&mut self, index: usize, connected: bool, error: Option<String>) {
        let Some(Some(status)) = self.brokers.get_mut(index) else { return };
        if status.connected != connected || status.is_untried() {
            let MqttStatus { broker, topics, .. } = status.clone();
            self.events.push(JournalEvent::Mqtt { broker, topics, connected, trouble: error.clone() });
        }
        (status.connected, status.trouble) = (connected, error);
    }

    pub fn set_central(&mut self, status: CentralStatus) {
        let (connected, error) = (status.connected, status.trouble.clone());
        if (connected || error.is_some()) && self.central_was_connected.replace(connected) != Some(connected)
        {
            self.events.push(JournalEvent::Central { connected, trouble: error });
        }
        self.central = Some(status);
    }

    /// Sets or clears the reason why this superseded primary has not sent all of its data.
    pub fn set_unreconciled(&mut self, reason: Option<String>) {
        self.reconciliation.unsent = reason;
    }

    pub(crate) const fn set_handed_over(&mut self, incarnation: Option<UnixMillis>) {
        self.handed_over = incarnation;
    }

    pub(crate) const fn handed_over(&self) -> Option<UnixMillis> {
        self.handed_over
    }

    pub(crate) const fn set_pending_erasures(&mut self, count: usize) {
        self.reconciliation.pending_erasures = count;
    }

    pub(crate) const fn reconciliation(&self) -> &ReconciliationStatus {
        &self.reconciliation
    }

    pub(crate) fn set_storage(&mut self, figures: StorageStats) {
        self.storage = figures;
    }

    pub(crate) fn count_stored(&mut self, samples: usize) {
        self.samples_stored += samples as u64;
    }

    pub(crate) fn brokers(&self) -> Vec<MqttStatus> {
        self.brokers.iter().flatten().cloned().collect()
    }

    pub(crate) fn central(&self) -> Option<CentralStatus> {
        self.central.clone()
    }

    pub(crate) const fn storage(&self) -> &StorageStats {
        &self.storage
    }

    pub(crate) const fn samples_stored(&self) -> u64 {
        self.samples_stored
    }

    pub(crate) fn take_events(&mut self) -> Vec<JournalEvent> {
        std::mem::take(&mut self.events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_attempt_and_changes_are_journalled() {
        let mut health = Health::default();
        let index = health.add_broker("mqtt://127.0.0.1", "ward/#");
        let counts = [false, false, true, true, false].map(|connected| {
            health.set_broker(index, connected, (!connected).then(|| "refused".into()));
            health.take_events().len()
        });
        assert_eq!(counts, [1, 0, 1, 0, 1]);
    }
}
