//! Views of MQTT monitors and device keys.

use std::collections::BTreeMap;

use hospital::Refusal;
use protocol::id::WearableName;
use serde::{Deserialize, Serialize};

use super::LegacyDeviceView;
use super::WarningTopic::{self, Devices, Setup, Unmonitored};
use crate::text::pluralise;

/// The status of the MQTT monitors.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HospitalStatus {
    /// Whether a broker subscription is configured.
    pub subscribed: bool,
    /// The number of devices with an active key.
    pub keys: usize,
    /// The number of devices that are sending on schedule.
    pub sending: usize,
    /// Devices whose last reading was already too old to display when it arrived.
    #[schema(value_type = Vec<String>)]
    pub late: Vec<WearableName>,
    /// Devices whose last reading had no authenticated timestamp, or one in the future.
    #[schema(value_type = Vec<String>)]
    pub undated: Vec<WearableName>,
    /// New devices for which no bed can be created while storage is failing.
    #[schema(value_type = Vec<String>)]
    pub without_bed: Vec<WearableName>,
    /// Messages dropped since start-up, by reason.
    pub dropped: Vec<DroppedView>,
    /// The number of gaps in the monitors' timestamps since start-up, excluding silences that the gateway observed.
    #[serde(default)]
    pub gaps: u64,
}

/// Messages that were dropped for one reason.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DroppedView {
    /// Why the messages were dropped, such as `auth_failed`.
    #[schema(value_type = String)]
    pub reason: Refusal,
    /// The number of dropped messages.
    pub count: u64,
    /// The device named in the topic of the last dropped message.
    #[schema(value_type = Option<String>)]
    pub device: Option<WearableName>,
    /// Whether a message was dropped for this reason within the last minute.
    pub goes_on: bool,
}

impl HospitalStatus {
    /// A one-line summary of the MQTT monitors' status.
    pub fn said(&self) -> String {
        let dropped = pluralise(self.dropped.iter().map(|dropped| dropped.count).sum::<u64>(), "message");
        let devices = pluralise(self.keys, "device");
        let gaps = match self.gaps {
            0 => String::new(),
            gaps => format!("; {} in the readings", pluralise(gaps, "gap")),
        };
        format!("{} of {devices} sending, {dropped} dropped since start{gaps}", self.sending)
    }

    /// Warnings about MQTT monitors, one message each.
    pub(crate) fn warnings(&self) -> Vec<(WarningTopic, String)> {
        let some = |names: &[WearableName]| match names {
            [] => None,
            [one] => Some(one.to_string()),
            [one, more @ ..] => Some(format!("{one} and {} more", more.len())),
        };
        let own = [
            (!self.subscribed).then(|| "MQTT monitors have keys, but there is no subscription: start with --config and a file that has [[mqtt]] subscribe".into()),
            (self.keys == 0).then(|| "no MQTT monitor has a key yet; to add one, run: gateway keys import FILE, or gateway keys provision DEVICE".into()),
            some(&self.without_bed).map(|who| format!("NOT MONITORING {who}: a new device cannot get a bed until storage works again")),
            some(&self.late).map(|who| {
                format!("readings of {who} arrive too old, so screens and alarms may lag: the broker delayed them, or a clock is behind (a time without a zone is UTC)")
            }),
            some(&self.undated).map(|who| {
                format!("readings of {who} have no timestamp or one in the future, so delays may go undetected: set the device's clock")
            }),
        ];
        let dropped = self.dropped.iter().filter(|dropped| dropped.goes_on).map(DroppedView::warning);
        let topics = [Devices, Setup, Unmonitored, Devices, Devices];
        let own = topics.into_iter().zip(own).filter_map(|(topic, text)| Some((topic, text?)));
        own.chain(dropped.map(|text| (Devices, text))).collect()
    }
}

impl DroppedView {
    fn warning(&self) -> String {
        let name = self.device.as_ref().map_or("an unknown sender", WearableName::as_str);
        let advice = match self.reason {
            Refusal::UnknownDevice => {
                "If the device is yours, import its key: gateway keys import FILE".into()
            }
            Refusal::Revoked => format!("Issue a new key: gateway keys provision {name}"),
            Refusal::AuthFailed | Refusal::ExpiredKey => "Contact a technician".into(),
            Refusal::Replay => {
                format!("If the device's clock was set back, rotate its key: gateway keys rotate {name}")
            }
            Refusal::SampleKey => {
                format!("The production profile requires a new key: gateway keys rotate {name}")
            }
            Refusal::Plain => "Only --profile development accepts unencrypted messages".into(),
            Refusal::NoTime | Refusal::Simulated => {
                "The production profile rejects such messages; check the device, or remove `profile`".into()
            }
            Refusal::NoPatient => {
                format!("Assign the device to a patient: gateway keys assign {name} PATIENT")
            }
            Refusal::NotStored => "See the gateway's log for the cause".into(),
            Refusal::Malformed | Refusal::Mismatch | Refusal::NoVitals => {
                "See docs/reference/mqtt-monitors.md for the message format".into()
            }
        };
        format!("dropped a message from {name}: {}. {advice}", self.reason)
    }
}

/// The key of a device, without its secret. Counts are since the gateway started, times are RFC 3339.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct KeyView {
    /// The device's id in the key file.
    pub device: String,
    /// The key type: `ascon-128`, or `pico` for a legacy device.
    pub kind: String,
    /// The key's status: `active` or `revoked`.
    pub status: String,
    /// The device's patient; null if it is unassigned.
    pub patient: Option<String>,
    /// Whether the key is an easily guessed example key.
    pub sample_key: bool,
    /// When the key was created.
    pub created_at: Option<String>,
    /// When the key was last rotated.
    pub rotated_at: Option<String>,
    /// When the key was revoked.
    pub revoked_at: Option<String>,
    /// Until when the previous key is still accepted; null outside a grace period.
    pub grace_until: Option<String>,
    /// Whether the last accepted message used an earlier key.
    pub uses_old_key: bool,
    /// When the last accepted message arrived.
    pub last_heard: Option<String>,
    /// The number of accepted messages.
    pub taken: u64,
    /// The number of messages dropped on the device's topic, by reason.
    #[schema(value_type = BTreeMap<String, u64>)]
    pub dropped: BTreeMap<Refusal, u64>,
}

impl From<LegacyDeviceView> for KeyView {
    fn from(LegacyDeviceView { name, patient, sample_key, records, refused, .. }: LegacyDeviceView) -> Self {
        let dropped = (refused > 0).then_some((Refusal::Malformed, refused)).into_iter().collect();
        let (kind, status) = ("pico".into(), "active".into());
        Self { device: name, kind, status, patient, sample_key, taken: records, dropped, ..Self::default() }
    }
}

/// The result of importing a key file for MQTT monitors.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct KeyImportView {
    /// Devices that had no key, or a revoked one.
    #[schema(value_type = Vec<String>)]
    pub added: Vec<WearableName>,
    /// Devices whose key was replaced. The previous key has the default grace period.
    #[schema(value_type = Vec<String>)]
    pub rotated: Vec<WearableName>,
    /// Devices that were revoked because the file marks them as revoked.
    #[schema(value_type = Vec<String>)]
    pub revoked: Vec<WearableName>,
    /// Devices left unchanged because the file has an earlier key, or one that is no longer valid on this gateway.
    #[schema(value_type = Vec<String>)]
    pub outdated: Vec<WearableName>,
    /// The number of devices that were already up to date.
    pub unchanged: usize,
    /// Devices with easily guessed example keys.
    #[schema(value_type = Vec<String>)]
    pub sample_keys: Vec<WearableName>,
}

/// A `device_keys.json`. Each device has `key` and `status`, and may have `created_at`, `rotated_at` and `revoked_at`.
#[derive(Default, Serialize, Deserialize, utoipa::ToSchema)]
#[expect(missing_debug_implementations, reason = "keys must not reach a log")]
pub struct KeyFile(BTreeMap<String, BTreeMap<String, String>>);
