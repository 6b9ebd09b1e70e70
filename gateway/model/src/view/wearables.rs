//! A wearable: what it told of itself, what it is set to, and its firmware.

use protocol::{
    firmware::{FirmwareStatus, UpdateState},
    id::HardwareId,
    time::UnixMillis,
};
use serde::{Deserialize, Serialize};

/// A paired wearable.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct WearableView {
    /// Its UUID.
    pub id: String,
    /// Its name.
    pub name: Option<String>,
    /// Who wears it.
    pub patient: String,
    /// Whether it is in session.
    pub connected: bool,
    /// Since when (in session), or when it was last seen; RFC 3339.
    pub since: Option<String>,
    /// Whether it is in session and its upload is overdue.
    pub overdue: bool,
    /// Sample and upload interval, in milliseconds, that it was set to here.
    pub set: Option<(u32, u32)>,
    /// What it told of itself since the gateway started.
    pub status: Option<StatusView>,
    /// Whether the update in that is of an image that is offered to it no more: it tells for good how far it came, or why it refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub update_withdrawn: bool,
    /// Whether its patient wears a further device; their values are taken as those of one body.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worn_with_another: bool,
    /// Whether a sensor of it that should give a signal gives none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_dead_sensor: bool,
    /// Whether it stays live whatever it is set to, because of its patient's alarms, limits or NEWS2.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept_live: bool,
    /// The suite of its session, or of its last one.
    pub suite: Option<u8>,
    /// Whether what is recorded of it stays closed to a later quantum computer; absent before its first session.
    pub post_quantum: Option<bool>,
    /// Whether a second device with the same keys was refused within the last ten minutes.
    #[serde(default)]
    pub copied: bool,
    /// Whether its last samples said no time: it heard a later one before, and waits for that.
    #[serde(default)]
    pub has_no_time: bool,
    /// Whether `gateway set-clock` can help it.
    #[serde(default)]
    pub takes_clock: bool,
    /// `insecure link`: it is an old device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Whether it is a hospital's device, which sends through a broker.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub brokered: bool,
    /// How long ago its last sample came, in milliseconds; absent: none did since the gateway started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_age_ms: Option<u64>,
    /// Whether that sample was simulated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
}

impl WearableView {
    /// What a verb finds it by.
    pub fn name_or_id(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.id)
    }

    /// Whether it tells nothing of itself, and can be told nothing.
    pub const fn only_sends(&self) -> bool {
        self.brokered || self.origin.is_some()
    }
}

/// What a wearable told of itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct StatusView {
    /// How often it measures, in milliseconds.
    pub sample_ms: u32,
    /// How often it sends, in milliseconds.
    pub upload_ms: u32,
    /// Charge in percent, if it knows.
    pub battery: Option<u8>,
    /// Whether it is being charged, if it knows.
    pub charging: Option<bool>,
    /// Signal strength in dBm, if its link is a radio.
    pub signal_dbm: Option<i8>,
    /// Times that its link came back since its reset.
    pub reconnects: u32,
    /// Samples that wait on it.
    pub waiting: u64,
    /// Samples that it lost over its life.
    pub lost: u64,
    /// Its firmware's name.
    pub firmware: String,
    /// Its firmware's version.
    pub firmware_version: u32,
    /// Its hardware.
    pub hardware: String,
    /// The last update that it heard of.
    pub update: Option<UpdateView>,
    /// How long ago it told this, in milliseconds.
    pub age_ms: u64,
}

impl StatusView {
    /// Whether it tells of fetching or refusing an image that is none of these.
    pub fn waits_in_vain<'a>(&self, mut offered: impl Iterator<Item = &'a PublishedImage>) -> bool {
        let Some(update) = &self.update else { return false };
        let is_open = [UpdateState::RECEIVING, UpdateState::REFUSED]
            .iter()
            .any(|state| state.to_string() == update.state);
        is_open
            && !offered
                .any(|image| image.version == update.version && image.hardware.as_str() == self.hardware)
    }
}

/// How far a wearable is with an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UpdateView {
    /// Such as `receiving`.
    pub state: String,
    /// The image's version.
    pub version: u32,
    /// Bytes received.
    pub received: u32,
    /// Bytes that there are.
    pub length: u32,
    /// Why it is not taken.
    pub refusal: Option<String>,
    /// Whether the device goes on with its old firmware.
    #[serde(default)]
    pub failed: bool,
}

impl UpdateView {
    pub fn new(update: FirmwareStatus) -> Self {
        Self {
            state: update.state.to_string(),
            version: update.version,
            received: update.received,
            length: update.length,
            refusal: update.refusal.map(|refusal| refusal.to_string()),
            failed: [UpdateState::REFUSED, UpdateState::ROLLED_BACK].contains(&update.state),
        }
    }
}

/// What a wearable is set to.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SettingsView {
    /// The wearable's UUID.
    pub wearable: String,
    /// How often it shall measure, in milliseconds.
    pub sample_ms: u32,
    /// How often it shall send, in milliseconds.
    pub upload_ms: u32,
    /// Whether it is in session and was told; if not, it is told after its next login.
    pub told: bool,
    /// Whether it stays live whatever it is set to, because of its patient's alarms, limits or NEWS2.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept_live: bool,
}

/// What a wearable was told to take for the time.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ClockSet {
    /// The wearable's UUID.
    pub wearable: String,
    /// The gateway's time, RFC 3339.
    pub time: String,
}

/// A signal that was asked for.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct WaveformAsked {
    /// The wearable's UUID.
    pub device: String,
    /// The signal's name.
    pub signal: String,
}

/// A published image.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImageView {
    /// Its number.
    pub image: u32,
    /// The hardware that it is for.
    pub hardware: String,
    /// Its version.
    pub version: u32,
    /// Bytes after the header.
    pub length: u32,
    /// Whether the gateway checked its signature; each device does in any case.
    pub verified: bool,
    /// When it was published, RFC 3339.
    pub published: String,
    /// The UUIDs of the wearables that alone are offered it, until the gateway ends; absent: all are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<String>,
    /// The number of a newer image that all are offered in its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<u32>,
}

/// A published image, without its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishedImage {
    /// Its number.
    pub image: u32,
    /// The hardware that it is for.
    pub hardware: HardwareId,
    /// Its version.
    pub version: u32,
    /// Bytes after the header.
    pub length: u32,
    /// Whether its signature was checked when it was published.
    pub verified: bool,
    /// When it was published.
    pub published: UnixMillis,
}

#[cfg(test)]
mod tests {
    use protocol::time::UnixMillis;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_image_that_is_offered_no_more_is_not_shown_as_arriving() {
        let is_shown = |state: &str, hardware: &str, version: u32| {
            let update = json!({ "state": state, "version": 2, "received": 0, "length": 9, "failed": false });
            let status = json!({
                "sample_ms": 1, "upload_ms": 1, "reconnects": 0, "waiting": 0, "lost": 0, "firmware": "",
                "firmware_version": 1, "hardware": "x", "age_ms": 0, "update": update,
            });
            let hardware = hardware.parse().unwrap();
            let image = PublishedImage {
                image: 1,
                hardware,
                version,
                length: 9,
                verified: true,
                published: UnixMillis(0),
            };
            !serde_json::from_value::<StatusView>(status).unwrap().waits_in_vain([&image].into_iter())
        };
        assert!(is_shown("receiving", "x", 2) && is_shown("confirmed", "x", 3));
        assert!(!is_shown("receiving", "x", 3) && !is_shown("refused", "y", 2));
    }
}
