//! What happened, as values. The journal keeps them, event lines are made of them, and `text` says them to people; nothing
//! is read back from a text.

mod audit;
mod care;
mod channels;
mod consultation;
mod policy;
mod provisioning;
mod replication;
mod steps;
mod text;

use alarms::{Condition, Limits, Priority, Times};
use protocol::{
    alert::Stage,
    credential::ClientKind,
    id::{AlertId, ClientId, DeviceId, HardwareId, PatientId, SessionId, WearableName},
    time::UnixMillis,
};
use serde::{Deserialize, Serialize};

pub use self::{
    audit::{AuditStep, Shown},
    channels::ChannelStep,
    consultation::{AccessStep, ConsultationStep},
    provisioning::{Provisioning, ProvisioningStep},
    replication::SecondStep,
    steps::{BackupStep, Heart, KeyStep, LegacyStep, StaffStep, Stay, Step},
};
use crate::{
    actor::Actor,
    observation::Observation,
    storage::{StoreHealth, Unrecorded},
    view::{HoursKind, UpdateView},
};

/// An event. Its JSON is printed and stored in the journal, so its names must not change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum JournalEvent {
    /// The gateway started.
    Started {
        /// Its version.
        version: String,
        /// Whether its data folder is new.
        is_new: bool,
        /// What the last run could not record.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        left_unrecorded: Option<Unrecorded>,
    },
    /// A client is in session.
    Session {
        /// Which.
        #[serde(flatten)]
        client: Client,
        /// The session.
        #[serde(with = "text")]
        session: SessionId,
        /// Whether a token opened it.
        resumed: bool,
        /// Whether a later quantum computer finds the recorded traffic closed.
        post_quantum: bool,
        /// The address that it came from.
        #[serde(default)]
        source: String,
    },
    /// A session ended.
    Disconnected {
        /// Whose.
        #[serde(flatten)]
        client: Client,
        /// Why, in a sentence.
        reason: String,
        /// Whether the patient left on purpose.
        #[serde(default)]
        on_purpose: bool,
    },
    /// A connection or message was refused.
    Refused {
        /// Where it came from.
        source: String,
        /// Who it said it was, if it came that far.
        #[serde(with = "text::option")]
        client: Option<ClientId>,
        /// Which check failed.
        reason: String,
    },
    /// There were more refusals than are told one by one.
    MoreRefused {
        /// How many.
        count: u64,
    },
    /// A client was paired, or an offer waits for one.
    Pairing {
        /// How far.
        #[serde(flatten)]
        step: Step,
        /// Its kind.
        #[serde(with = "text")]
        kind: ClientKind,
        /// Whose it is or will be.
        patient: PatientId,
    },
    /// A step of a provisioning.
    Provisioning(Provisioning),
    /// A device has its next certificate, and the last one is revoked.
    CertificateRenewed {
        /// Which.
        #[serde(with = "text")]
        client: ClientId,
        /// Until when, RFC 3339.
        expires: String,
        /// Who asked for it; null: it was due.
        by: Option<Actor>,
    },
    /// A device is told to erase itself.
    FactoryReset {
        /// Which.
        #[serde(with = "text")]
        client: ClientId,
        /// Whose it was; older rows do not say.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patient: Option<PatientId>,
        /// Samples that it had not sent.
        unsent: u64,
        /// By whom.
        by: Actor,
    },
    /// A maker's word that a serial number is this device was taken.
    ManifestImported {
        /// The number.
        serial: String,
        /// The device.
        #[serde(with = "text")]
        client: ClientId,
        /// Whether the maker's key was given.
        verified: bool,
        /// By whom.
        by: Actor,
    },
    /// Something became of an old device.
    Legacy {
        /// What.
        #[serde(flatten)]
        step: LegacyStep,
        /// Its id in the file of keys.
        name: WearableName,
    },
    /// Something became of the key of a hospital's device.
    Key {
        /// What.
        #[serde(flatten)]
        step: KeyStep,
        /// Its id in a file of keys.
        device: WearableName,
        /// By whom.
        by: Actor,
    },
    /// Messages from a broker were dropped.
    Dropped {
        /// Why.
        reason: hospital::Refusal,
        /// How many, since this was told last.
        count: u64,
        /// Under whose topics; at most 20.
        devices: Vec<WearableName>,
    },
    /// A patient comes, goes, or is entered differently. What the clinic calls them stays out of it.
    Patient {
        /// What changed.
        #[serde(flatten)]
        step: Stay,
        /// Who.
        patient: PatientId,
        /// By whom.
        by: Actor,
    },
    /// Something became of an alarm.
    Alarm {
        /// Its number.
        alarm: u64,
        /// Whose; null: the gateway's own.
        patient: Option<PatientId>,
        /// What it tells of.
        condition: Condition,
        /// How urgent it is.
        priority: Priority,
        /// What became of it.
        #[serde(flatten)]
        step: alarms::Step,
    },
    /// Somebody wants no sound for a while.
    Silenced {
        /// For how long.
        seconds: u64,
        /// Who.
        by: Actor,
    },
    /// Somebody changed the limits of a patient.
    Limits {
        /// Whose.
        patient: PatientId,
        /// What they are now.
        limits: Limits,
        /// Who.
        by: Actor,
    },
    /// Somebody observed a patient.
    Observed {
        /// Whom.
        patient: PatientId,
        /// What.
        observation: Observation,
        /// The score that it gave; null: something was missing.
        news2: Option<u8>,
        /// Who did.
        by: Actor,
    },
    /// An observation was entered by mistake.
    ObservationWithdrawn {
        /// Whose.
        patient: PatientId,
        /// Its number.
        number: u64,
        /// What it said.
        observation: Observation,
        /// Who withdrew it.
        by: Actor,
    },
    /// Somebody ordered by which scale of the score a patient's oxygen is judged.
    OxygenScale {
        /// Whose.
        patient: PatientId,
        /// 1 or 2.
        scale: u8,
        /// Who did.
        by: Actor,
    },
    /// Somebody changed after which times alarms go on to others.
    AlarmTimes {
        /// What they are now.
        times: Times,
        /// Who.
        by: Actor,
    },
    /// The reminder times of accepted alarms were changed.
    AlarmReminders {
        /// The new times.
        reminders: alarms::Reminders,
        /// Who changed them.
        by: Actor,
    },
    /// A vital sign was marked as no longer monitored.
    Unmonitored {
        /// Whose.
        patient: PatientId,
        /// The sign.
        sign: alarms::Sign,
        /// Who marked it.
        by: Actor,
    },
    /// What an earlier version wrote: a patient's heart had stopped, or did no more.
    Heartbeat {
        /// Whose.
        patient: PatientId,
        /// How it is.
        heart: Heart,
    },
    /// Who works here, and with what other programs get in.
    Staff {
        /// What changed.
        #[serde(flatten)]
        step: StaffStep,
        /// Whom or which token it is about.
        who: String,
        /// By whom.
        by: Actor,
    },
    /// Somebody answers for a patient or for the ward, or does no more.
    Duty {
        /// Who.
        who: String,
        /// Whether they do.
        on: bool,
        /// For whom alone; absent: for the whole ward, and if they do no more, for nobody.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patient: Option<PatientId>,
        /// By whom.
        by: Actor,
    },
    /// Something became of a channel: `telegram`, `Ann's telegram`, `webhook archive`.
    Channel {
        channel: String,
        #[serde(flatten)]
        step: ChannelStep,
    },
    /// Somebody has another rota, or other quiet hours.
    Hours {
        /// Who.
        who: String,
        /// Which.
        kind: HoursKind,
        /// What they are now; null: none.
        hours: Option<String>,
        /// By whom.
        by: Actor,
    },
    /// Something became of the conversation with a patient. What is said stays out of it.
    Consultation {
        /// With whom.
        patient: PatientId,
        /// What.
        #[serde(flatten)]
        step: ConsultationStep,
        /// By whom; null: by the patient, or their computer.
        by: Option<Actor>,
    },
    /// Who may see a patient has changed, or somebody may not.
    Access {
        /// Which patient.
        patient: PatientId,
        /// What.
        #[serde(flatten)]
        step: AccessStep,
        /// By whom.
        by: Actor,
    },
    /// Somebody was shown data of patients; the same again within an hour is not told.
    Read {
        /// Whose; null: of all whom they may see.
        patient: Option<PatientId>,
        /// What.
        what: Shown,
        /// Who.
        by: Actor,
    },
    /// Something became of the journal itself.
    Audit {
        /// What.
        #[serde(flatten)]
        step: AuditStep,
    },
    /// Somebody changed what the clinic is called.
    ClinicNamed {
        /// By whom.
        by: Actor,
    },
    /// Somebody let browsers of the clinic's network in, or shut them out.
    Pages {
        /// Whether they are let in.
        on_network: bool,
        /// By whom.
        by: Actor,
    },
    /// Somebody ended the sessions of all patients.
    SessionsEnded {
        /// Who.
        by: Actor,
    },
    /// A device's numbers skipped: samples were lost before they came here.
    Gap {
        /// Whose.
        patient: PatientId,
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// First missing number.
        first: u64,
        /// Last missing number.
        last: u64,
        /// When the samples before and after them were taken, RFC 3339, if that is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        between: Option<[String; 2]>,
    },
    /// Samples without a time, from a device that more than one patient has worn, were not stored: nobody can say whose they
    /// are.
    NobodysSamples {
        /// Who wears the device now.
        patient: PatientId,
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// How many.
        count: usize,
    },
    /// Samples from after a device was revoked, and before the next patient got it, were not stored.
    UnwornSamples {
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// How many.
        count: usize,
    },
    /// Samples came late and were stored for the patient who wore the device when they were taken.
    LateSamples {
        /// Whose they are.
        patient: PatientId,
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// How many.
        count: usize,
    },
    /// A device began its sample numbers again: its memory is an older copy, or was wiped. Its samples are stored.
    Renumbered {
        /// Whose.
        patient: PatientId,
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// How many samples came since, in one batch.
        count: usize,
    },
    /// A batch does not name the one before it by its hash: one was lost or altered, or the device's chain is wrong.
    BrokenChain {
        /// Whose.
        patient: PatientId,
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
    },
    /// A wearable is in session and its upload is overdue.
    Overdue {
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
    },
    /// Somebody set how often a wearable measures and sends.
    Settings {
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// How often it shall measure, in milliseconds.
        sample_ms: u32,
        /// How often it shall send, in milliseconds.
        upload_ms: u32,
        /// Who; absent: a new pairing began so.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
    },
    /// A wearable was told to take this gateway's time.
    ClockSet {
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// The time, RFC 3339.
        set_to: String,
        /// By whom.
        by: Actor,
    },
    /// A wearable was asked for a signal.
    WaveformAsked {
        /// Whose it is; absent in older rows.
        #[serde(default, with = "text::option", skip_serializing_if = "Option::is_none")]
        patient: Option<PatientId>,
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// The signal's name.
        signal: String,
        /// For how long; 0: for no more of it.
        seconds: u16,
        /// Whether the same person has a row for the same within the last hour: the patient is shown only that one.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        again: bool,
        /// By whom.
        by: Actor,
    },
    /// An image of firmware was published.
    FirmwarePublished {
        /// Its number.
        image: u32,
        /// What it is made for.
        hardware: HardwareId,
        /// Its version.
        version: u32,
        /// Whether the maker's signature was checked.
        verified: bool,
        /// The wearables that it is tried on; absent: it is for all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        only: Vec<DeviceId>,
        /// By whom.
        by: Actor,
    },
    /// An image is not offered any more.
    FirmwareWithdrawn {
        /// Its number.
        image: u32,
        /// By whom.
        by: Actor,
    },
    /// How far a wearable is with an image. The journal keeps how it ended.
    Firmware {
        /// Which device.
        #[serde(with = "text")]
        device: DeviceId,
        /// How far.
        #[serde(flatten)]
        update: UpdateView,
    },
    /// An alert was raised.
    Alert {
        /// Its id.
        #[serde(with = "text")]
        alert: AlertId,
        /// What it says.
        text: String,
        /// The epoch of its broadcast, if it went to the ward; not in the journal, which has it before it is sent.
        epoch: Option<String>,
        /// Enrolled patients of its audience.
        recipients: usize,
        /// Members that it was sent to at once; not in the journal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sent: Option<usize>,
        /// The alert that it calls off.
        #[serde(with = "text::option")]
        cancels: Option<AlertId>,
        /// Whether it is on the disk; if not, it will be when that is possible.
        #[serde(default = "crate::view::yes")]
        recorded: bool,
        /// Emergency or message; absent in older rows.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kind: Option<crate::view::AlertKind>,
        /// By whom.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
    },
    /// A receipt came.
    Receipt {
        /// The alert.
        #[serde(with = "text")]
        alert: AlertId,
        /// Who.
        patient: PatientId,
        /// How far.
        #[serde(with = "text")]
        stage: Stage,
        /// Milliseconds since the alert was raised.
        after_ms: u64,
    },
    /// Somebody tried whether an emergency would arrive.
    Drill {
        /// Its id.
        #[serde(with = "text")]
        drill: AlertId,
        /// Patients here.
        recipients: usize,
        /// Those who were reached.
        reached: usize,
        /// Who.
        by: Actor,
    },
    /// The storage does not work, or works again.
    Storage {
        /// How it is.
        health: StoreHealth,
        /// Where the database is damaged, if that is known.
        #[serde(default)]
        damaged: Option<String>,
    },
    /// A patient's samples are kept whatever their age, or are not any more.
    Hold {
        /// Whose.
        patient: PatientId,
        /// Whether they are kept.
        held: bool,
        /// By whom.
        by: Actor,
    },
    /// Somebody was given a patient's record, of this time (RFC 3339), with or without the conversation.
    RecordExported {
        patient: PatientId,
        since: Option<String>,
        until: Option<String>,
        conversation: bool,
        by: Actor,
    },
    /// Somebody erased a patient's record.
    PatientErased { patient: PatientId, by: Actor },
    /// Samples went whose time had come.
    Pruned {
        /// How many.
        samples: u64,
    },
    /// A client has shown that another copy of this gateway is the gateway now. This one serves nobody any more.
    Replaced {
        /// Since when, RFC 3339.
        since: String,
    },
    /// Of two copies of this gateway, this one is the gateway from now on.
    TookOver {
        /// By whom.
        by: Actor,
    },
    /// The gateway was made out of its backup, or of the copy on its second machine.
    Restored {
        /// What was so then came back, RFC 3339.
        reaches: Option<String>,
        /// Whether it was the latter.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        second: bool,
    },
    /// The second machine: added, behind, in step.
    Second {
        /// Which of these.
        #[serde(flatten)]
        step: SecondStep,
    },
    /// The backup: set up, failing, well again.
    Backup {
        /// Which of these.
        #[serde(flatten)]
        step: BackupStep,
    },
    /// An MQTT broker takes messages, or does not.
    Mqtt {
        /// Its address.
        broker: String,
        /// Which tree it gets.
        topics: String,
        /// Whether it does.
        connected: bool,
        /// What is wrong.
        trouble: Option<String>,
    },
    /// The region's centre takes records, or does not.
    Central {
        /// Whether it does.
        connected: bool,
        /// What is wrong.
        trouble: Option<String>,
    },
    /// The database was encrypted anew.
    KeyRotated {},
    /// What protects the database key was chosen.
    KeyProtected {
        /// What does now, in words.
        protection: String,
        /// A change of the key was cut off, and this is what the next start found.
        interrupted: bool,
    },
    /// The gateway has new keys of its own.
    OwnKeysRotated {
        /// Which.
        keys: Vec<crate::arguments::KeyName>,
        /// Who wanted it.
        by: Actor,
    },
    /// So much happened while the disk took nothing that this is not in the journal.
    NotKept {
        /// How many happenings.
        count: u64,
    },
    /// The gateway ends.
    Stopping {
        /// Who asked for it; absent: the system, or it had to.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
    },
    /// What an earlier version wrote down.
    Audited {
        /// What kind of thing.
        what: String,
        /// Who or what it is about; may be empty.
        subject: String,
        /// From where; may be empty.
        source: String,
        /// What else is to be said.
        detail: String,
    },
}

/// A client, and whose it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ClientFields", into = "ClientFields")]
pub struct Client {
    /// Its id.
    pub id: ClientId,
    /// Whose it is.
    pub patient: PatientId,
}

#[derive(Serialize, Deserialize)]
struct ClientFields {
    #[serde(with = "text")]
    kind: ClientKind,
    #[serde(with = "text")]
    client: ClientId,
    patient: PatientId,
}

impl From<ClientFields> for Client {
    fn from(ClientFields { client, patient, .. }: ClientFields) -> Self {
        Self { id: client, patient }
    }
}

impl From<Client> for ClientFields {
    fn from(Client { id, patient }: Client) -> Self {
        Self { kind: id.kind(), client: id, patient }
    }
}

/// A row of the journal.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// Its number, from 1.
    pub n: u64,
    /// When it happened.
    pub time: UnixMillis,
    /// What.
    pub happening: JournalEvent,
}

#[cfg(test)]
mod tests;
