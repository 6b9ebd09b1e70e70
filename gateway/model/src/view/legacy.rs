//! Views of legacy devices.

use serde::{Deserialize, Serialize};

use super::RefusalView;

/// The remedy for a device that uses a publicly known example key.
pub const SAMPLE_KEY_ADVICE: &str = "give the device a unique key and import it; or set allow_sample_keys = true, run `gateway stop` and start the gateway again";

/// The status of the port for legacy devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LegacyStatus {
    /// The listen address; null if the port is disabled.
    pub listen: Option<String>,
    /// Unassigned devices that are sending. Their data is neither stored nor monitored.
    pub waiting: Vec<String>,
    /// Devices that have sent nothing since they were assigned to a patient.
    pub unheard: Vec<String>,
    /// Assigned devices that are refused because they use publicly known example keys.
    pub sample_keys: Vec<String>,
    /// Devices that send only unreadable records.
    pub unreadable: Vec<String>,
    /// Connections refused in the last ten minutes, newest first, with one entry per address and reason.
    pub refused: Vec<RefusalView>,
}

/// The first name, and a suffix that counts the others.
fn first_and_more(names: &[String]) -> Option<(&String, String)> {
    let (first, others) = names.split_first()?;
    Some((first, if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) }))
}

impl LegacyStatus {
    pub(super) fn unassigned(&self) -> Option<String> {
        first_and_more(&self.waiting).map(|(name, more)| {
            format!("{name}{more} is sending but unassigned, so its data is discarded: gateway legacy assign {name} PATIENT")
        })
    }

    /// Warnings about legacy devices, one message each.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        if self.listen.is_none() {
            return vec![
                "patients have legacy devices, but their port is off: set [legacy] listen in the configuration file"
                    .into(),
            ];
        }

        let unheard = first_and_more(&self.unheard)
            .map(|(name, more)| format!("{name}{more} is assigned but has not sent yet: is it switched on?"));
        let refused = self.refused.first().map(|RefusalView { source, reason, .. }| {
            let others = if self.refused.len() > 1 { ". Others: gateway legacy list" } else { "" };
            format!("a legacy device at {source} was refused: {reason}{others}")
        });
        let sample = first_and_more(&self.sample_keys)
            .map(|(name, more)| format!("{name}{more} has a sample key and is refused: {SAMPLE_KEY_ADVICE}"));
        let unreadable = first_and_more(&self.unreadable).map(|(name, more)| {
            format!("no record of {name}{more} can be read: a sensor may be broken, or the iv in the key file mistyped. See: gateway legacy list")
        });
        [self.unassigned(), sample, unreadable, refused, unheard].into_iter().flatten().collect()
    }
}

/// The status of the legacy port, and all legacy devices with an imported key.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LegacyList {
    /// The status of the port for legacy devices.
    #[serde(flatten)]
    pub status: LegacyStatus,
    /// The devices, sorted by name.
    pub devices: Vec<LegacyDeviceView>,
}

/// A legacy device. Counts are since the gateway started.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LegacyDeviceView {
    /// The device's id in the key file.
    pub name: String,
    /// The device's UUID in the list of wearables.
    pub id: String,
    /// The device's patient; null if it is unassigned.
    pub patient: Option<String>,
    /// The device's network address; null if it is not connected.
    pub source: Option<String>,
    /// Whether the device uses a publicly known example key.
    pub sample_key: bool,
    /// The number of records read successfully.
    pub records: u64,
    /// The number of records that repeated earlier ones.
    pub replayed: u64,
    /// The number of unreadable records.
    pub refused: u64,
    /// Why the last unreadable record was rejected.
    pub last_refusal: Option<String>,
}

/// The result of importing a key file for legacy devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportView {
    /// Newly added devices.
    pub added: Vec<String>,
    /// Devices whose key was replaced.
    pub changed: Vec<String>,
    /// The number of devices that were already up to date.
    pub unchanged: usize,
    /// Devices that will be refused because they use publicly known example keys.
    pub sample_keys: Vec<String>,
}
