//! What is told of MQTT brokers.

use serde::{Deserialize, Serialize};

use crate::text::several;

/// More samples than the largest ward stores in a second.
pub(super) const FAR_BEHIND: u64 = 50_000;

/// How the bridge to a broker stands.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MqttStatus {
    /// Its address, such as `mqtts://broker.clinic:8883`.
    pub broker: String,
    /// `pico`, `ward` or `home-assistant`; of a subscription, its filter.
    pub topics: String,
    /// Whether messages pass.
    pub connected: bool,
    /// About how many stored samples the bridge has yet to go through; counted once a second.
    pub behind: u64,
    /// What is wrong, and what to do; null: nothing, or the first call is under way.
    pub trouble: Option<String>,
}

impl MqttStatus {
    pub const fn is_untried(&self) -> bool {
        !self.connected && self.trouble.is_none()
    }

    /// In a line.
    pub fn said(&self) -> String {
        let stands = match self.connected {
            true => "connected",
            false if self.is_untried() => "connecting",
            false => "NOT CONNECTED",
        };
        let behind = (self.behind > 0).then(|| format!(", {} behind", several(self.behind, "sample")));
        format!("{} ({}) {stands}{}", self.broker, self.topics, behind.unwrap_or_default())
    }

    /// What a person should know.
    pub(crate) fn worry(&self) -> Option<String> {
        let late =
            (self.behind >= FAR_BEHIND).then_some("it is catching up, so the samples that it gets are old");
        let why = self.trouble.as_deref().or(late)?;
        Some(format!("MQTT broker {} ({}): {why}", self.broker, self.topics))
    }
}
