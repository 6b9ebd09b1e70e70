//! What verbs, scripts and screens are told: plain serialisable values, made by the ward, formatted elsewhere.

mod alarms;
mod alerts;
mod backup;
mod central;
mod channels;
mod consultation;
mod hospital;
mod keys;
mod legacy;
mod mqtt;
mod news2;
mod pages;
mod patients;
mod provisioning;
pub mod reach;
mod records;
mod rehearsal;
mod replication;
mod rhythm;
mod shifts;
mod staff;
pub mod wearables;

use std::{fmt, path::Path};

use serde::{Deserialize, Serialize};

pub use self::{
    alarms::{
        Advice, AlarmCourse, AlarmList, AlarmView, EcgView, EpisodeView, LimitsView, RuleView, StepView,
    },
    alerts::{AlertKind, AlertReport, Missing, UnreadCause},
    backup::{BackupView, CopyProgress, RecoveryKeyView},
    central::CentralStatus,
    channels::{AddedChannel, ChannelKind, ChannelTest, ChannelView, Coverage, HoursKind, HoursView},
    consultation::{
        AccessView, AttachmentView, Computer, ConversationView, GrantView, MessageKind, MessageState,
        MessageView, PieceView,
    },
    hospital::{DroppedView, HospitalStatus, KeyFile, KeyImportView, KeyView},
    keys::{Holder, KeyState, OwnKeyView, RotationView},
    legacy::{ImportView, LegacyDeviceView, LegacyList, LegacyStatus, SAMPLE_KEY_ADVICE},
    mqtt::MqttStatus,
    news2::{News2View, ObservedView, PartView, Trend},
    pages::PagesView,
    patients::{
        ClinicView, MonitoringView, OwnLimit, PatientView, PersonView, Reading, SignTrend, SpotView, Tile,
        TrendView, Without,
    },
    provisioning::{CertificateView, DeviceView, JobView, ManifestView, Offered, ResetView},
    reach::{DrillView, LastDrillView, ReachView},
    records::{
        Amounts, AuditMatches, AuditPage, AuditSlot, Dispute, ErasureView, ExportPart, FhirPage, HeadView,
    },
    rehearsal::{CountView, RehearsalView, SpellView},
    replication::{SecondProgress, SecondState, SecondView},
    rhythm::{RhythmStatus, RhythmView, VF, per_minute},
    shifts::{BedCallsView, CallsView, ConditionCallsView, ShiftView, ShiftsView},
    staff::{DutyView, MemberView, OnDuty, TokenView},
    wearables::{ClockSet, ImageView, SettingsView, StatusView, UpdateView, WaveformAsked, WearableView},
};
use crate::{
    event::{SampleView, rfc3339},
    journal::{Entry, JournalEvent},
    load::Load,
    storage::{StoreHealth, Unrecorded},
    text::{own_clock, replaced, several},
};

/// Older gateways sent nothing that was not recorded.
pub(crate) const fn yes() -> bool {
    true
}

/// An open offer to pair.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OfferView {
    /// The code, to be carried to the client by a person.
    pub code: String,
    /// The kind of client that it is for.
    pub kind: String,
    /// Whose it will be.
    pub patient: String,
    /// When it closes, RFC 3339.
    pub expires: String,
    /// Guesses that remain.
    pub tries_left: u8,
}

impl fmt::Debug for OfferView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OfferView({} for {}, code hidden)", self.kind, self.patient)
    }
}

/// A row of the journal.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct EntryView {
    /// Its number.
    pub n: u64,
    /// When it happened, RFC 3339.
    pub time: String,
    /// What happened.
    #[serde(flatten)]
    #[schema(value_type = std::collections::BTreeMap<String, serde_json::Value>)]
    pub happening: JournalEvent,
}

impl EntryView {
    pub fn new(Entry { n, time, happening }: Entry) -> Self {
        Self { n, time: rfc3339(time), happening }
    }
}

/// Whether the journal is what was written.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct JournalProof {
    /// How many rows follow one another, from the first.
    pub rows: u64,
    /// The last one's hash, in hexadecimal. Kept elsewhere, it proves later that nothing was taken off the end.
    pub hash: String,
    /// The first row that was changed or is missing.
    pub broken_at: Option<u64>,
}

/// A row of a stream that readers outside follow.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(untagged)]
pub enum Row {
    /// Of the journal.
    Happened(EntryView),
    /// A sample.
    Sample {
        /// Its number in the stream.
        n: u64,
        /// Whose it is.
        patient: String,
        /// What was measured.
        #[serde(flatten)]
        sample: SampleView,
    },
}

impl Row {
    /// Its number.
    #[must_use]
    pub const fn n(&self) -> u64 {
        match self {
            Self::Happened(entry) => entry.n,
            Self::Sample { n, .. } => *n,
        }
    }
}

/// Something that was refused.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RefusalView {
    /// When, RFC 3339.
    pub time: String,
    /// Where it came from.
    pub source: String,
    /// Who it said it was, if it came that far.
    pub client: String,
    /// Which check failed.
    pub reason: String,
}

/// A computer or wearable that came with keys which are not paired here. Nothing proves that it is who it says.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct NotPaired {
    /// `patient` or `wearable`.
    pub kind: String,
    /// The patient's id, or the wearable's UUID.
    pub id: String,
    /// Where it came from.
    pub source: String,
}

/// How far the store is with what it does by itself.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Compacted {
    /// Whether all is done.
    pub done: bool,
    /// Samples that are still in the form of an earlier version.
    pub to_take_over: u64,
    /// Samples in the store.
    pub samples: u64,
    /// What the store takes on the disk.
    pub store_bytes: u64,
}

/// A patient whose vitals are kept whatever their age.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HoldView {
    /// Whose.
    pub patient: String,
    /// Since when, RFC 3339.
    pub since: String,
}

/// With fewer days until the disk is full, people are told.
const SHORT_OF_ROOM: u64 = 14;

/// The gateway as a whole.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Status {
    /// Its doctor.
    pub doctor: String,
    /// What the clinic is called.
    #[serde(default)]
    pub clinic: ClinicView,
    /// The installation.
    pub gateway: String,
    /// Program version.
    pub version: String,
    /// Address of the patients' port.
    pub patients_listen: String,
    /// Address of the wearables' port.
    pub wearables_listen: String,
    /// Where patients' computers elsewhere reach it; null: only programs of this machine do.
    #[serde(default)]
    pub patients_address: Option<String>,
    /// Where wearables elsewhere reach it.
    #[serde(default)]
    pub wearables_address: Option<String>,
    /// What a person should know of it, a sentence for each.
    #[serde(default)]
    pub worries: Vec<String>,
    /// Those for the top of the ward's page.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ward_warnings: Vec<WardWarning>,
    /// Certificates in use that end within 30 days, or have ended.
    #[serde(default)]
    pub certificates_ending: usize,
    /// Patients with a question or an alarm who were given to nobody on duty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unattended: Vec<String>,
    /// When alarms find no one on duty, or no phone.
    #[serde(default)]
    pub coverage: Coverage,
    /// The port for old devices; absent: there is none, and no patient has such a device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legacy: Option<LegacyStatus>,
    /// Devices behind a broker; absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hospital: Option<HospitalStatus>,
    /// What it is run for; absent: nobody said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<crate::settings::Profile>,
    /// The MQTT brokers of the settings.
    #[serde(default)]
    pub mqtt: Vec<MqttStatus>,
    /// The region's centre; absent: the settings name none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub central: Option<CentralStatus>,
    /// The channels to people and programs.
    #[serde(default)]
    pub channels: Vec<ChannelView>,
    /// Where browsers of this machine find the ward; null: they are not served.
    #[serde(default)]
    pub web: Option<String>,
    /// Why they are not served where they should be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_trouble: Option<String>,
    /// Address of the port for `/metrics` and `/health`, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<String>,
    /// The data folder.
    pub data_dir: String,
    /// Its process.
    #[serde(default)]
    pub pid: u32,
    /// Milliseconds since start.
    pub uptime_ms: u64,
    /// Patients in session.
    pub patients_connected: usize,
    /// Patients that are paired.
    pub patients_paired: usize,
    /// Wearables in session.
    pub wearables_connected: usize,
    /// Wearables that are paired.
    pub wearables_paired: usize,
    /// How many patients an emergency would reach now; absent: an earlier version, which does not know.
    #[serde(default)]
    pub reach: Option<ReachView>,
    /// How the last drill went; null: there was none.
    #[serde(default)]
    pub last_drill: Option<LastDrillView>,
    /// The fingerprint of the key that signs alerts, and with which receipts are proved elsewhere.
    #[serde(default)]
    pub alert_key: String,
    /// The group epoch in force.
    pub epoch: String,
    /// Whether the storage works.
    pub storage: StoreHealth,
    /// What of the database is being checked, because the gateway did not close it when it ended.
    #[serde(default)]
    pub storage_checking: Option<String>,
    /// Where the database is damaged, if that is known.
    #[serde(default)]
    pub storage_damaged: Option<String>,
    /// What protects the database key, in words.
    pub key_protection: String,
    /// Samples stored since start.
    pub samples_stored: u64,
    /// Samples in the store.
    #[serde(default)]
    pub samples: u64,
    /// What the store takes on the disk.
    #[serde(default)]
    pub store_bytes: u64,
    /// In how many days the disk is full if samples go on coming as in the last day; absent: not known yet.
    #[serde(default)]
    pub days_left: Option<u64>,
    /// Samples that are still in the form of an earlier version.
    #[serde(default)]
    pub to_take_over: u64,
    /// Refusals since start.
    pub refused: u64,
    /// Of these, resumptions: such a client logs in afresh by itself.
    #[serde(default)]
    pub refused_resumptions: u64,
    /// Of these, tries of wearables whose code was not open yet, and that were paired then.
    #[serde(default)]
    pub refused_before_pairing: u64,
    /// The last of those who were refused within an hour for not being paired, and have not logged in since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_paired: Vec<NotPaired>,
    /// Milliseconds by which this gateway's clock is ahead (negative: behind) of what its clients agree on, when it is the odd one
    /// out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_clock_ahead_ms: Option<i64>,
    /// Since when another copy of this gateway is the gateway, RFC 3339: this one serves nobody.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_since: Option<String>,
    /// When a patient's computer last proved that the journal was rewritten, RFC 3339; for 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit_disputed: Option<String>,
    /// What the gateway could not record before it last ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_unrecorded: Option<Unrecorded>,
    /// The time whose state is in the backup, RFC 3339; null: there is none.
    #[serde(default)]
    pub last_backup: Option<String>,
    /// How the backup stands; absent: an earlier version, which has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupView>,
    /// How the second machine stands; absent: there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<SecondView>,
    /// How near it is to its limits.
    #[serde(flatten)]
    pub load: Load,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct WardWarning {
    pub text: String,
    /// Whether the remedy is a command on the gateway's machine.
    pub needs_terminal: bool,
}

impl Status {
    /// Fills in `worries` and `ward_warnings` from the other fields.
    pub fn resolve_warnings(&mut self) {
        self.worries = self.all_worries();
        // The ward's page has a button for this one.
        let unassigned = self.legacy.as_ref().and_then(LegacyStatus::unassigned);
        let warning = |text: &String| WardWarning {
            text: text.clone(),
            needs_terminal: !crate::errors::split_command(text).1.is_empty(),
        };
        self.ward_warnings =
            self.worries.iter().filter(|text| unassigned.as_ref() != Some(text)).map(warning).collect();
    }

    /// The command that starts this gateway again.
    #[must_use]
    pub fn start_command(&self) -> String {
        let Self { doctor, data_dir, .. } = self;
        let lies_in = |home: &Path| home.join(format!("gateway-{doctor}")) == Path::new(data_dir);
        if host::datadir::home().is_ok_and(|home| lies_in(&home)) {
            return format!("gateway --id {doctor}");
        }
        // Where the package's service has it, which is another user.
        if lies_in(Path::new("/var/lib/vitalward")) {
            return format!("sudo systemctl start vitalward-gateway@{doctor}");
        }
        format!("gateway --id {doctor} --data-dir {}", crate::text::shell_word(data_dir.as_ref()))
    }

    /// What a person should know: a sentence for each.
    #[must_use]
    pub fn all_worries(&self) -> Vec<String> {
        let storage = storage(self.storage, self.storage_damaged.as_deref());
        let clock = self.gateway_clock_ahead_ms.map(own_clock);
        let left = self.left_unrecorded.as_ref().map(ToString::to_string);
        let room = self.days_left.and_then(short_of_room);
        let old_copy = self.replaced_since.as_deref().map(replaced);
        let backup = self.backup.iter().flat_map(BackupView::worries);
        let worries = old_copy.into_iter().chain(storage).chain(room).chain(clock).chain(left);
        let certificates = (self.certificates_ending > 0).then(|| {
            let devices = several(self.certificates_ending as u64, "device");
            format!("certificate ending or ended on {devices}; switched on, a device renews it. See: gateway cert list")
        });
        let phone = (self.patients_paired > 0 && self.clinic.phone.is_none()).then(|| {
            "patients have no number to telephone for help: gateway clinic --phone NUMBER".to_owned()
        });
        worries
            .chain(self.audit_disputed.iter().map(|at| {
                format!("THE JOURNAL WAS REWRITTEN, as a patient's computer proved at {at}. See: gateway audit verify")
            }))
            .chain(consultation::unattended(&self.unattended))
            .chain(ChannelView::worries(&self.channels))
.chain(self.coverage.warnings())
            .chain(self.second.iter().flat_map(SecondView::worries))
            .chain(self.load.worries())
            .chain(self.legacy.iter().flat_map(LegacyStatus::worries))
            .chain(self.mqtt.iter().filter_map(MqttStatus::worry))
            .chain(self.central.iter().flat_map(CentralStatus::worries))
            .chain(self.hospital.iter().flat_map(HospitalStatus::worries))
            .chain(backup)
            .chain(self.web_trouble.clone())
            .chain(certificates)
            .chain(phone)
            .collect()
    }
}

/// What is said when the disk is full in so many days.
fn short_of_room(days: u64) -> Option<String> {
    (days < SHORT_OF_ROOM).then(|| {
        format!(
            "the disk is full in about {}; give it more room, or choose a shorter keep_vitals",
            several(days, "day")
        )
    })
}

/// What a storage that does not work means, and what to do.
pub(crate) fn storage(health: StoreHealth, damaged: Option<&str>) -> Option<String> {
    let (what, todo) = match (health, damaged) {
        (StoreHealth::Ok, _) => return None,
        (StoreHealth::Full, _) => ("IS FULL", "Free space; it goes on by itself"),
        (StoreHealth::Failing, Some(place)) => return Some(damage(place)),
        (StoreHealth::Failing, None) => ("FAILS", "See to the disk"),
    };
    Some(format!(
        "STORAGE {what}: nothing new is stored; wearables keep their samples; alarms and emergencies go on. {todo}"
    ))
}

/// What a damaged database means and what to do.
fn damage(place: &str) -> String {
    format!(
        "the database is DAMAGED ({place}), as a copy of a folder in use is. What cannot be stored, wearables keep. Stop the gateway and put a backup back"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_are_told_two_weeks_before_the_disk_is_full() {
        assert!(short_of_room(13).is_some_and(|said| said.contains("13 days")));
        assert_eq!(short_of_room(14), None);
    }
}
