//! How the MQTT brokers stand, as their bridges tell it.

use gateway_model::{journal::Happening, view::MqttStatus};

use crate::Ward;

impl Ward {
    /// Gives its place among them.
    pub fn add_broker(&self, broker: &str, topics: &str) -> usize {
        let brokers = &mut self.state().brokers;
        brokers.push(MqttStatus { broker: broker.into(), topics: topics.into(), ..MqttStatus::default() });
        brokers.len() - 1
    }

    pub fn broker_is_behind(&self, place: usize, samples: u64) {
        if let Some(status) = self.state().brokers.get_mut(place) {
            status.behind = samples;
        }
    }

    /// The journal hears how the first call went, and then when a broker comes or goes.
    pub fn broker_stands(&self, place: usize, connected: bool, trouble: Option<String>) {
        let changed = self.state().brokers.get_mut(place).and_then(|status| {
            let is_news = status.connected != connected || status.is_untried();
            (status.connected, status.trouble) = (connected, trouble);
            is_news.then(|| status.clone())
        });
        if let Some(MqttStatus { broker, topics, trouble, .. }) = changed {
            self.happened(Happening::Mqtt { broker, topics, connected, trouble });
        }
    }
}
