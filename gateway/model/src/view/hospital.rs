//! What is told of a hospital's devices, and of keys.

use std::collections::BTreeMap;

use hospital::Refusal;
use protocol::id::WearableName;
use serde::{Deserialize, Serialize};

use super::LegacyDeviceView;
use crate::text::several;

/// How the hospital's devices stand.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HospitalStatus {
    /// Whether the settings name a broker to read from.
    pub subscribed: bool,
    /// Devices whose keys are not revoked.
    pub keys: usize,
    /// Devices whose next message is not overdue.
    pub sending: usize,
    /// Those whose last reading was too old to be shown when it came.
    #[schema(value_type = Vec<String>)]
    pub late: Vec<WearableName>,
    /// Those whose last reading had no sealed time, or one in the future.
    #[schema(value_type = Vec<String>)]
    pub undated: Vec<WearableName>,
    /// New devices for which no bed can be made while the disk takes nothing.
    #[schema(value_type = Vec<String>)]
    pub without_bed: Vec<WearableName>,
    /// Since the start.
    pub dropped: Vec<DroppedView>,
}

/// Messages that were dropped for one reason.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DroppedView {
    /// Such as `auth_failed`.
    #[schema(value_type = String)]
    pub reason: Refusal,
    /// How many.
    pub count: u64,
    /// Under whose topic the last one came.
    #[schema(value_type = Option<String>)]
    pub device: Option<WearableName>,
    /// Whether that was within the last minute.
    pub goes_on: bool,
}

impl HospitalStatus {
    /// In a line.
    pub fn said(&self) -> String {
        let dropped = several(self.dropped.iter().map(|dropped| dropped.count).sum::<u64>(), "message");
        let devices = several(self.keys, "device");
        format!("{} of {devices} sending, {dropped} dropped since start", self.sending)
    }

    /// What a person should know: a sentence for each.
    pub(crate) fn worries(&self) -> Vec<String> {
        let some = |names: &[WearableName]| match names {
            [] => None,
            [one] => Some(one.to_string()),
            [one, more @ ..] => Some(format!("{one} and {} more", more.len())),
        };
        let own = [
            (!self.subscribed).then(|| "devices have keys, but nothing of theirs is read: start with --config and a file that has [[mqtt]] subscribe".into()),
            (self.keys == 0).then(|| "no device of the broker has a key yet: gateway keys import FILE, or gateway keys provision DEVICE".into()),
some(&self.without_bed).map(|who| format!("NOBODY WATCHES {who}: a new device gets its bed only when the disk works")),
            some(&self.late).map(|who| {
                format!("readings of {who} come too old to be shown or judged: they waited at the broker, or a clock is behind (a time without a zone is UTC)")
            }),
            some(&self.undated).map(|who| {
                format!("readings of {who} have no timestamp or one in the future, so a delay on their way may go unseen: set the device's clock")
            }),
        ];
        let dropped = self.dropped.iter().filter(|dropped| dropped.goes_on).map(DroppedView::worry);
        own.into_iter().flatten().chain(dropped).collect()
    }
}

impl DroppedView {
    fn worry(&self) -> String {
        let name = self.device.as_ref().map_or("an unknown sender", WearableName::as_str);
        let advice = match self.reason {
            Refusal::UnknownDevice => "If it is yours: gateway keys import FILE".into(),
            Refusal::Revoked => format!("For a new key: gateway keys provision {name}"),
            Refusal::AuthFailed | Refusal::ExpiredKey => "Tell a technician".into(),
            Refusal::Replay => format!("If its clock was set back: gateway keys rotate {name}"),
            Refusal::SampleKey => {
                format!("The profile production wants a new one: gateway keys rotate {name}")
            }
            Refusal::Plain => "Only --profile development takes that".into(),
            Refusal::NoTime | Refusal::Simulated => {
                "The profile production refuses that; see to the device, or leave out `profile`".into()
            }
            Refusal::NoPatient => format!("Give it to somebody: gateway keys assign {name} PATIENT"),
            Refusal::NotStored => "The gateway's log says why".into(),
            Refusal::Malformed | Refusal::Mismatch | Refusal::NoVitals => {
                "docs/hospital.md has the format".into()
            }
        };
        format!("dropped a message of {name}: {}. {advice}", self.reason)
    }
}

/// The key of a device, without its secret. Counts are since the gateway started, times are RFC 3339.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct KeyView {
    /// The device's id in a file of keys.
    pub device: String,
    /// `ascon-128`, or `pico` for an old box.
    pub kind: String,
    /// `active` or `revoked`.
    pub status: String,
    /// Who wears it; null: nobody.
    pub patient: Option<String>,
    /// Whether everybody can guess it.
    pub sample_key: bool,
    /// When it was provisioned.
    pub created_at: Option<String>,
    /// When it was rotated last.
    pub rotated_at: Option<String>,
    /// When it was revoked.
    pub revoked_at: Option<String>,
    /// Until when the key before is taken; null: it is not.
    pub grace_until: Option<String>,
    /// Whether the last message that was taken had an earlier key.
    pub uses_old_key: bool,
    /// When that came.
    pub last_heard: Option<String>,
    /// Messages that were taken.
    pub taken: u64,
    /// Those under its topic that were not, by reason.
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

/// What became of a file of keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct KeyImportView {
    /// Devices that had no key, or a revoked one.
    #[schema(value_type = Vec<String>)]
    pub added: Vec<WearableName>,
    /// Devices that have another key now; the one before has the usual grace.
    #[schema(value_type = Vec<String>)]
    pub rotated: Vec<WearableName>,
    /// Devices that are revoked, because the file says so.
    #[schema(value_type = Vec<String>)]
    pub revoked: Vec<WearableName>,
    /// Devices that stay as they are, because the file has an earlier key, or one that has ended here.
    #[schema(value_type = Vec<String>)]
    pub outdated: Vec<WearableName>,
    /// How many were known as they are.
    pub unchanged: usize,
    /// Devices whose keys everybody can guess.
    #[schema(value_type = Vec<String>)]
    pub sample_keys: Vec<WearableName>,
}

/// A `device_keys.json`. Each device has `key` and `status`, and may have `created_at`, `rotated_at` and `revoked_at`.
#[derive(Default, Serialize, Deserialize, utoipa::ToSchema)]
#[expect(missing_debug_implementations, reason = "keys must not reach a log")]
pub struct KeyFile(BTreeMap<String, BTreeMap<String, String>>);
