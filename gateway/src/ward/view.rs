//! What verbs, scripts and screens are told: plain serialisable values, made by the ward, formatted elsewhere.

mod alarms;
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
mod reach;
mod rehearsal;
mod second;
mod shifts;
mod staff;

use std::fmt;

use protocol::{
    alert::Priority,
    firmware::{FirmwareStatus, UpdateState},
};
use serde::{Deserialize, Serialize};

pub(crate) use self::legacy::SAMPLE_KEY_ADVICE;
pub use self::{
    alarms::{AlarmList, AlarmView, EcgView, EpisodeView, LimitsView, RuleView, StepView},
    backup::{BackupView, CopyProgress, RecoveryKeyView},
    central::CentralStatus,
    channels::{AddedChannel, ChannelKind, ChannelTest, ChannelView, HoursKind, HoursView},
    consultation::{
        AccessView, AttachmentView, Computer, ConversationView, GrantView, MessageKind, MessageState,
        MessageView, PieceView,
    },
    hospital::{DroppedView, HospitalStatus, KeyImportView, KeyView},
    keys::{Holder, KeyState, OwnKeyView, RotationView},
    legacy::{ImportView, LegacyDeviceView, LegacyList, LegacyStatus},
    mqtt::MqttStatus,
    news2::{News2View, ObservedView, PartView, Trend},
    pages::PagesView,
    patients::{ClinicView, PatientView, PersonView, Reading, SignTrend, TrendView, Without},
    provisioning::{CertificateView, DeviceView, JobView, ManifestView, Offered, ResetView},
    reach::{DrillView, LastDrillView, ReachView},
    rehearsal::{CountView, RehearsalView, SpellView},
    second::{SecondProgress, SecondState, SecondView},
    shifts::{BedCallsView, CallsView, ConditionCallsView, ShiftView, ShiftsView},
    staff::{DutyView, MemberView, OnDuty, TokenView},
};
use super::{
    clocks::own_clock,
    event::{SampleView, rfc3339},
    lives::replaced,
};
use crate::{
    happening::Happening,
    load::Load,
    sentence::several,
    store::{StoreHealth, journal::Entry},
    unrecorded::Unrecorded,
};

/// A paired wearable.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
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
}

impl WearableView {
    /// Whether it tells nothing of itself, and can be told nothing.
    pub(crate) const fn only_sends(&self) -> bool {
        self.brokered || self.origin.is_some()
    }
}

/// What a wearable told of itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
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

/// How far a wearable is with an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
    pub(super) fn new(update: FirmwareStatus) -> Self {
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
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SettingsView {
    /// The wearable's UUID.
    pub wearable: String,
    /// How often it shall measure, in milliseconds.
    pub sample_ms: u32,
    /// How often it shall send, in milliseconds.
    pub upload_ms: u32,
    /// Whether it is in session and was told; if not, it is told after its next login.
    pub told: bool,
}

/// What a wearable was told to take for the time.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClockSet {
    /// The wearable's UUID.
    pub wearable: String,
    /// The gateway's time, RFC 3339.
    pub time: String,
}

/// A signal that was asked for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WaveformAsked {
    /// The wearable's UUID.
    pub device: String,
    /// The signal's name.
    pub signal: String,
}

/// A published image.
#[derive(Debug, Clone, Serialize, Deserialize)]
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
}

/// How far an alert has come.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AlertReport {
    /// Its id.
    pub alert: String,
    /// What it says.
    pub text: String,
    /// Whether it is an emergency or a message.
    #[serde(default)]
    pub kind: AlertKind,
    /// When it was raised, RFC 3339.
    pub created: String,
    /// When it ceases to matter, RFC 3339.
    pub expires: String,
    /// The group epoch of its broadcast; absent if it went to chosen patients, or before this start.
    pub epoch: Option<String>,
    /// Enrolled patients of its audience.
    pub recipients: usize,
    /// Those whose device opened it.
    pub decrypted: usize,
    /// Those who confirmed having read it.
    pub acknowledged: usize,
    /// Those whose device did not, and why.
    pub missing: Vec<Missing>,
    /// Those who have not confirmed that they read it, and why, as far as is known.
    #[serde(default)]
    pub unread: Vec<Missing>,
    /// Patients whom it concerns and who have no computer: somebody must tell them.
    #[serde(default)]
    pub no_computer: Vec<String>,
    /// Median time from raising to the stored receipt, in milliseconds.
    pub p50_ms: Option<u64>,
    /// 99th percentile of it.
    pub p99_ms: Option<u64>,
    /// The last of them.
    pub last_ms: Option<u64>,
    /// The alert that this one calls off.
    pub cancels: Option<String>,
    /// The alert that called this one off.
    pub cancelled_by: Option<String>,
    /// Whether it is on the gateway's disk. If not, it was sent all the same, and is recorded when that is possible.
    #[serde(default = "yes")]
    pub recorded: bool,
    /// As in [`Status`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_clock_ahead_ms: Option<i64>,
}

/// Two kinds of what patients are sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertKind {
    /// It takes the patient's whole screen.
    #[default]
    Emergency,
    /// It waits until somebody looks.
    Message,
}

impl AlertKind {
    /// What a signed priority means to patients.
    pub(crate) const fn of(priority: Priority) -> Self {
        match priority {
            Priority::High => Self::Emergency,
            Priority::Low | Priority::Medium => Self::Message,
        }
    }
}

/// Older gateways sent nothing that was not recorded.
pub(super) const fn yes() -> bool {
    true
}

/// A recipient without a receipt.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Missing {
    /// Who.
    pub patient: String,
    /// Why, as far as is known.
    pub reason: String,
}

/// An open offer to pair.
#[derive(Clone, Serialize, Deserialize)]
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
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EntryView {
    /// Its number.
    pub n: u64,
    /// When it happened, RFC 3339.
    pub time: String,
    /// What happened.
    #[serde(flatten)]
    pub happening: Happening,
}

impl EntryView {
    pub(crate) fn new(Entry { n, time, happening }: Entry) -> Self {
        Self { n, time: rfc3339(time), happening }
    }
}

/// Whether the journal is what was written.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct JournalProof {
    /// How many rows follow one another, from the first.
    pub rows: u64,
    /// The last one's hash, in hexadecimal. Kept elsewhere, it proves later that nothing was taken off the end.
    pub hash: String,
    /// The first row that was changed or is missing.
    pub broken_at: Option<u64>,
}

/// A row of a stream that readers outside follow.
#[derive(Debug, Clone, Serialize, Deserialize)]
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
#[derive(Debug, Clone, Serialize, Deserialize)]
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

/// How far the store is with what it does by itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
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
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HoldView {
    /// Whose.
    pub patient: String,
    /// Since when, RFC 3339.
    pub since: String,
}

/// With fewer days until the disk is full, people are told.
const SHORT_OF_ROOM: u64 = 14;

/// The gateway as a whole.
#[derive(Debug, Clone, Serialize, Deserialize)]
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
    /// Certificates in use that end within 30 days, or have ended.
    #[serde(default)]
    pub certificates_ending: usize,
    /// Patients with a question or an alarm who were given to nobody on duty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unattended: Vec<String>,
    /// The port for old devices; absent: there is none, and no patient has such a device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legacy: Option<LegacyStatus>,
    /// Devices behind a broker; absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hospital: Option<HospitalStatus>,
    /// What it is run for; absent: nobody said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<crate::config::Profile>,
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

impl Status {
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
        worries
            .chain(self.audit_disputed.iter().map(|at| {
                format!("THE JOURNAL WAS REWRITTEN, as a patient's computer proved at {at}. See: gateway audit verify")
            }))
            .chain(consultation::unattended(&self.unattended))
            .chain(ChannelView::worries(&self.channels))
            .chain(self.second.iter().flat_map(SecondView::worries))
            .chain(self.load.worries())
            .chain(self.legacy.iter().flat_map(LegacyStatus::worries))
            .chain(self.mqtt.iter().filter_map(MqttStatus::worry))
            .chain(self.central.iter().flat_map(CentralStatus::worries))
            .chain(self.hospital.iter().flat_map(HospitalStatus::worries))
            .chain(backup)
            .chain(self.web_trouble.clone())
            .chain(certificates)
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
        "STORAGE {what}: nothing new is stored; wearables keep their samples, alerts go out. {todo}"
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
