//! What is told of old devices.

use serde::{Deserialize, Serialize};

use super::RefusalView;

/// What to do about a key that everybody knows.
pub const SAMPLE_KEY_ADVICE: &str =
    "give it its own and import that; or set allow_sample_keys = true, then `gateway stop` and start again";

/// How the port for old devices stands.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LegacyStatus {
    /// Its address; null: it is off.
    pub listen: Option<String>,
    /// Devices that send and are no patient's: nothing of theirs is stored or watched.
    pub waiting: Vec<String>,
    /// Devices that have sent nothing since they were given to their patient.
    pub unheard: Vec<String>,
    /// Patients' devices that are not let in, because everybody knows their keys.
    pub sample_keys: Vec<String>,
    /// Devices that send nothing but records that cannot be read.
    pub unreadable: Vec<String>,
    /// Connections that were refused in the last ten minutes, the newest first; each cause once for an address.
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
            format!("{name}{more} sends and is no patient's, so nothing of it is kept: gateway legacy assign {name} PATIENT")
        })
    }

    /// What a person should know: a sentence for each.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        if self.listen.is_none() {
            return vec![
                "patients have old devices, but their port is off: the settings have no [legacy] listen"
                    .into(),
            ];
        }

        let unheard = first_and_more(&self.unheard).map(|(name, more)| {
            format!("{name}{more} is a patient's and has not sent yet: is it switched on?")
        });
        let refused = self.refused.first().map(|RefusalView { source, reason, .. }| {
            let others = if self.refused.len() > 1 { ". Others: gateway legacy list" } else { "" };
            format!("an old device at {source} was refused: {reason}{others}")
        });
        let sample = first_and_more(&self.sample_keys).map(|(name, more)| {
            format!("{name}{more} has a sample key and is not let in: {SAMPLE_KEY_ADVICE}")
        });
        let unreadable = first_and_more(&self.unreadable).map(|(name, more)| {
            format!("no record of {name}{more} can be read: is a sensor broken, or its iv mistyped? See: gateway legacy list")
        });
        [self.unassigned(), sample, unreadable, refused, unheard].into_iter().flatten().collect()
    }
}

/// The port, and all devices whose keys are known.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LegacyList {
    /// The port.
    #[serde(flatten)]
    pub status: LegacyStatus,
    /// By name.
    pub devices: Vec<LegacyDeviceView>,
}

/// An old device. Counts are since the gateway started.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LegacyDeviceView {
    /// Its id in the file of keys.
    pub name: String,
    /// Its UUID as a wearable.
    pub id: String,
    /// Who wears it; null: nobody.
    pub patient: Option<String>,
    /// From which address it is connected; null: it is not.
    pub source: Option<String>,
    /// Whether everybody knows its key.
    pub sample_key: bool,
    /// Records that were read.
    pub records: u64,
    /// Those of them that it had sent before.
    pub replayed: u64,
    /// Records that could not be read.
    pub refused: u64,
    /// Why the last of these could not.
    pub last_refusal: Option<String>,
}

/// What became of a file of keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportView {
    /// Devices that were not known.
    pub added: Vec<String>,
    /// Devices that have another key now.
    pub changed: Vec<String>,
    /// How many were known as they are.
    pub unchanged: usize,
    /// Devices that will be refused, because everybody knows their keys.
    pub sample_keys: Vec<String>,
}
