//! Serialisable views for commands, scripts and screens. The ward creates them, and the front ends format them.

mod alarm_text;
mod alarms;
mod alerts;
mod backtest;
mod backup;
mod central;
mod channels;
mod consultation;
mod damage;
mod hl7;
mod hospital;
mod keys;
mod legacy;
mod liveness;
mod mqtt;
mod news2;
mod pages;
mod patients;
mod phones;
mod plan;
mod provisioning;
pub mod reach;
mod reconciliation;
mod records;
mod replication;
mod rhythm;
mod shifts;
mod staff;
mod stays;
mod warnings;
pub mod wearables;

use std::{fmt, path::Path};

use serde::{Deserialize, Serialize};

pub use self::records::RetentionView;
pub use self::stays::{
    AssignmentView, FactsView, ImportOutcome, ImportRowView, RecordEntryView, RecordView, StayView,
    TableImportView, WRONG_PATIENT,
};
pub(crate) use self::warnings::storage;
pub use self::{
    alarms::{
        Advice, AlarmCourse, AlarmList, AlarmView, EcgView, EpisodeView, LimitsView, RuleView, StepView,
    },
    alerts::{AlertKind, AlertReport, Missing, UnreadCause},
    backtest::{BacktestAlarmView, BacktestView, CountView},
    backup::{BackupView, CopyProgress, RecoveryKeyView},
    central::CentralStatus,
    channels::{AddedChannel, ChannelKind, ChannelTest, ChannelView, Coverage, HoursKind, HoursView},
    consultation::{
        AccessView, AttachmentView, Computer, ConversationView, GrantView, MessageKind, MessageState,
        MessageView, PieceView,
    },
    damage::{IntactRows, IntactVitals, incomplete_notice},
    hl7::{Hl7MonitorView, Hl7Status, UnconfirmedView},
    hospital::{DroppedView, HospitalStatus, KeyFile, KeyImportView, KeyView},
    keys::{Holder, KEYS_WITHHELD, KeyState, OwnKeyView, RotationView},
    legacy::{ImportView, LegacyDeviceView, LegacyList, LegacyStatus, SAMPLE_KEY_ADVICE},
    liveness::{Downtime, LivenessView, PingView},
    mqtt::MqttStatus,
    news2::{News2View, ObservedView, PartView, Trend},
    pages::WebInterfaceView,
    patients::{
        ClinicView, MonitoringView, NoVitalsReason, OwnLimit, PatientView, PersonView, Reading, SignTrend,
        SpotView, Tile, TrendView,
    },
    phones::{PhoneState, PhoneView},
    plan::{PlanView, PlannedView, WeightView},
    provisioning::{CertificateView, DeviceView, JobView, ManifestView, ProvisioningAction, ResetView},
    reach::{DrillView, LastDrillView, ReachView},
    reconciliation::{PendingErasure, ReconciliationStatus},
    records::{
        Amounts, AuditMatches, AuditPage, AuditSlot, Dispute, ErasureView, ExportPart, FhirPage, HeadView,
    },
    replication::{ReplicaProgress, ReplicaState, ReplicaView},
    rhythm::{RhythmStatus, RhythmView, VF, per_minute},
    shifts::{BedCallsView, CallsView, ConditionCallsView, ShiftView, ShiftsView},
    staff::{DutyView, MemberView, OnDuty, TokenView},
    warnings::{WardWarning, WarningTopic},
    wearables::{ClockSet, ImageView, SettingsView, StatusView, UpdateView, WaveformAsked, WearableView},
};
use crate::{
    event::{SampleView, rfc3339},
    journal::{Entry, JournalEvent},
    load::Load,
    storage::{StoreHealth, Unrecorded},
};

/// The serde default for flags that older gateways omit because they were always true.
pub(crate) const fn yes() -> bool {
    true
}

/// A pairing code that is waiting to be used.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OfferView {
    /// The code to enter on the client.
    pub code: String,
    /// The kind of client: `patient` or `wearable`.
    pub kind: String,
    /// The patient to whom the client will belong.
    pub patient: String,
    /// When the code expires, in RFC 3339.
    pub expires: String,
    /// The number of attempts left to enter the code.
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
    /// The row number.
    pub n: u64,
    /// When the event occurred, in RFC 3339.
    pub time: String,
    /// The recorded event.
    #[serde(flatten)]
    #[schema(value_type = std::collections::BTreeMap<String, serde_json::Value>)]
    pub happening: JournalEvent,
}

impl EntryView {
    pub fn new(Entry { n, time, happening }: Entry) -> Self {
        Self { n, time: rfc3339(time), happening }
    }
}

/// The result of verifying the journal's hash chain.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct JournalProof {
    /// The number of consecutive valid rows, counted from the first.
    pub rows: u64,
    /// The last valid row's hash, in hexadecimal. Store it elsewhere to detect later truncation of the journal.
    pub hash: String,
    /// The first row that was changed or is missing.
    pub broken_at: Option<u64>,
}

/// A row of a stream that external readers follow.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(untagged)]
pub enum Row {
    /// A journal event.
    Happened(EntryView),
    /// A vital-sign sample.
    Sample {
        /// The sample's number in the stream.
        n: u64,
        /// The patient's id.
        patient: String,
        /// The measured values.
        #[serde(flatten)]
        sample: SampleView,
    },
}

impl Row {
    /// The row's number in its stream.
    #[must_use]
    pub const fn n(&self) -> u64 {
        match self {
            Self::Happened(entry) => entry.n,
            Self::Sample { n, .. } => *n,
        }
    }
}

/// A refused connection or message.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RefusalView {
    /// The time of the refusal, in RFC 3339.
    pub time: String,
    /// The sender's network address.
    pub source: String,
    /// The identity that the client claimed, if the handshake got that far.
    pub client: String,
    /// Which check failed.
    pub reason: String,
}

/// A client that tried to log in with keys that are not paired. Its claimed identity is unverified.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct NotPaired {
    /// The kind of client: `patient` or `wearable`.
    pub kind: String,
    /// The patient's id, or the wearable's UUID.
    pub id: String,
    /// The client's network address.
    pub source: String,
}

/// The progress of the store's housekeeping.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Compacted {
    /// Whether housekeeping is complete.
    pub done: bool,
    /// The number of samples still to be migrated from an earlier storage format.
    pub to_take_over: u64,
    /// Samples in the store.
    pub samples: u64,
    /// The store's size on disk.
    pub store_bytes: u64,
}

/// A retention hold, which exempts a patient's vital signs from deletion.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HoldView {
    /// The patient's id.
    pub patient: String,
    /// When the hold was set, in RFC 3339.
    pub since: String,
}

/// The gateway's overall status.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Status {
    /// The id of the gateway's doctor.
    pub doctor: String,
    /// The clinic's name and telephone number.
    #[serde(default)]
    pub clinic: ClinicView,
    /// The unique id of this gateway installation.
    pub gateway: String,
    /// Program version.
    pub version: String,
    /// Address of the patients' port.
    pub patients_listen: String,
    /// Address of the wearables' port.
    pub wearables_listen: String,
    /// The address for patient apps on other machines; null if only local clients can connect.
    #[serde(default)]
    pub patients_address: Option<String>,
    /// The address at which wearables on the network reach the gateway.
    #[serde(default)]
    pub wearables_address: Option<String>,
    /// Warnings about the gateway, one message each.
    #[serde(default)]
    pub worries: Vec<String>,
    /// The warnings as the web interface shows them, each with its topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ward_warnings: Vec<WardWarning>,
    /// The number of certificates in use that have expired or expire within 30 days.
    #[serde(default)]
    pub certificates_ending: usize,
    /// Patients with an open question or alarm whose care team has no member on duty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unattended: Vec<String>,
    /// Gaps in duty and notification coverage.
    #[serde(default)]
    pub coverage: Coverage,
    /// Recent downtime, and whether an alarm or a failure of the gateway would be noticed.
    #[serde(default)]
    pub liveness: LivenessView,
    /// The status of the port for legacy devices; absent if it is disabled and no patient has such a device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legacy: Option<LegacyStatus>,
    /// The status of MQTT monitors; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hospital: Option<HospitalStatus>,
    /// The status of the port for HL7 monitors; absent if it is off and no patient has such a monitor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hl7: Option<Hl7Status>,
    /// The deployment profile; absent if none is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<crate::settings::Profile>,
    /// The status of each configured MQTT broker.
    #[serde(default)]
    pub mqtt: Vec<MqttStatus>,
    /// The status of the link to the central server; absent if none is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub central: Option<CentralStatus>,
    /// The status of each notification channel.
    #[serde(default)]
    pub channels: Vec<ChannelView>,
    /// The local URL of the web interface; null if it is not running.
    #[serde(default)]
    pub web: Option<String>,
    /// The URL of the patient portal; absent if it is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub portal: Option<String>,
    /// Warnings about the patient portal, and about phones that an emergency would not reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub portal_warnings: Vec<String>,
    /// How long vitals are retained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionView>,
    /// Why the web interface is not available at its configured address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_trouble: Option<String>,
    /// Warnings about stored settings that cannot be used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_settings: Vec<String>,
    /// Warnings about the web interface's certificates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub web_certificate_warnings: Vec<String>,
    /// Address of the port for `/metrics` and `/health`, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<String>,
    /// The data directory.
    pub data_dir: String,
    /// The gateway's process id.
    #[serde(default)]
    pub pid: u32,
    /// Milliseconds since start.
    pub uptime_ms: u64,
    /// The number of connected patient apps.
    pub patients_connected: usize,
    /// The number of paired patient apps.
    pub patients_paired: usize,
    /// The number of connected wearables.
    pub wearables_connected: usize,
    /// The number of paired wearables.
    pub wearables_paired: usize,
    /// How many patients an emergency alert would reach now; absent in earlier versions.
    #[serde(default)]
    pub reach: Option<ReachView>,
    /// The result of the last test broadcast; null if there has been none.
    #[serde(default)]
    pub last_drill: Option<LastDrillView>,
    /// The fingerprint of the key that signs alerts. Third parties use it to verify proofs of receipt.
    #[serde(default)]
    pub alert_key: String,
    /// The current epoch of the broadcast group key.
    pub epoch: String,
    /// Whether the storage works.
    pub storage: StoreHealth,
    /// The part of the database that is being checked after an unclean shutdown.
    #[serde(default)]
    pub storage_checking: Option<String>,
    /// Where the database is damaged, if that is known.
    #[serde(default)]
    pub storage_damaged: Option<String>,
    /// The sample files that are damaged and have not been repaired.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<u64>,
    /// Whether rotated keys are unused until the replica has them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keys_withheld: bool,
    /// A description of how the database key is protected.
    pub key_protection: String,
    /// Samples stored since start.
    pub samples_stored: u64,
    /// Samples in the store.
    #[serde(default)]
    pub samples: u64,
    /// The store's size on disk.
    #[serde(default)]
    pub store_bytes: u64,
    /// Estimated days until the disk is full, at the last day's sample rate; absent if not known yet.
    #[serde(default)]
    pub days_left: Option<u64>,
    /// The number of samples still to be migrated from an earlier storage format.
    #[serde(default)]
    pub to_take_over: u64,
    /// The number of connections and messages refused since start-up.
    pub refused: u64,
    /// How many refusals were session resumptions. Such clients fall back to a full login automatically.
    #[serde(default)]
    pub refused_resumptions: u64,
    /// How many refusals came from wearables that connected before their code was entered, and were paired afterwards.
    #[serde(default)]
    pub refused_before_pairing: u64,
    /// The latest clients refused as unpaired within the last hour that have not logged in since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_paired: Vec<NotPaired>,
    /// Milliseconds by which the gateway's clock is ahead (negative: behind), if its clients agree on a different time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_clock_ahead_ms: Option<i64>,
    /// When another copy became the primary, in RFC 3339. If set, this gateway serves no clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_since: Option<String>,
    /// When a patient app last proved that the journal was rewritten, in RFC 3339. Reported for 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit_disputed: Option<String>,
    /// The number of pending writes that were lost when the gateway last stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_unrecorded: Option<Unrecorded>,
    /// The time of the latest backup, in RFC 3339; null if there is none.
    #[serde(default)]
    pub last_backup: Option<String>,
    /// The backup's status; absent in earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupView>,
    /// The replica's status; absent if there is no replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<ReplicaView>,
    /// What remains to be done after a failover; absent if nothing does.
    #[serde(default, skip_serializing_if = "ReconciliationStatus::is_empty")]
    pub reconciliation: ReconciliationStatus,
    /// The gateway's resource usage and limits.
    #[serde(flatten)]
    pub load: Load,
}

impl Status {
    /// The link that opens the phone app with an offer's code, if the portal is on. A browser does not send the part
    /// after `#` to any server.
    #[must_use]
    pub fn invitation_url(&self, offer: &OfferView) -> Option<String> {
        self.portal.as_ref().map(|portal| format!("{portal}/#{}", offer.code))
    }

    /// The command that starts this gateway again.
    #[must_use]
    pub fn start_command(&self) -> String {
        let Self { doctor, data_dir, .. } = self;
        let lies_in = |home: &Path| home.join(format!("gateway-{doctor}")) == Path::new(data_dir);
        if host::datadir::home().is_ok_and(|home| lies_in(&home)) {
            return format!("gateway --id {doctor}");
        }
        // This is the data directory of the packaged service, which runs as another user.
        if lies_in(Path::new("/var/lib/vitalward")) {
            return format!("sudo systemctl start vitalward-gateway@{doctor}");
        }
        format!("gateway --id {doctor} --data-dir {}", crate::text::shell_word(data_dir.as_ref()))
    }
}
