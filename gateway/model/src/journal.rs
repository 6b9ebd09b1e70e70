//! Typed journal events. They are stored, published as JSON and rendered as messages; the messages are never parsed.

mod audit;
mod care;
mod channels;
mod consultation;
mod policy;
mod provisioning;
mod reconciliation;
mod record;
mod replication;
mod steps;
mod text;

use alarms::{Condition, EscalationTimes, Limits, Priority};
use protocol::{
    alert::Stage,
    credential::ClientKind,
    id::{AlertId, ClientId, DeviceId, HardwareId, PatientId, SessionId, WearableName},
    time::UnixMillis,
};
use serde::{Deserialize, Serialize};

pub use self::record::RecordStep;
pub use self::{
    audit::{AuditStep, ViewedData},
    channels::ChannelStep,
    consultation::{AccessStep, ConsultationStep},
    provisioning::{Provisioning, ProvisioningStep},
    reconciliation::ReconciliationStep,
    replication::ReplicaStep,
    steps::{BackupStep, Heart, Hl7Step, KeyStep, LegacyStep, SampleFileStep, StaffStep, Stay, Step},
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
        /// The gateway's version.
        version: String,
        /// Whether the data directory was newly created.
        is_new: bool,
        /// The number of pending writes that the previous run lost.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        left_unrecorded: Option<Unrecorded>,
        /// The unmonitored period before this start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        downtime: Option<crate::view::Downtime>,
    },
    /// A client opened a session.
    Session {
        /// The client that connected.
        #[serde(flatten)]
        client: Client,
        /// The session id.
        #[serde(with = "text")]
        session: SessionId,
        /// Whether the session was resumed with a token.
        resumed: bool,
        /// Whether the session uses post-quantum key exchange.
        post_quantum: bool,
        /// The client's network address.
        #[serde(default)]
        source: String,
    },
    /// A session ended.
    Disconnected {
        /// The client that disconnected.
        #[serde(flatten)]
        client: Client,
        /// A description of why the session ended.
        reason: String,
        /// Whether the patient signed out deliberately.
        #[serde(default)]
        on_purpose: bool,
        /// Whether the client is a phone whose app was closed or hidden, which is normal.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        asleep: bool,
    },
    /// A connection or message was refused.
    Refused {
        /// The sender's network address.
        source: String,
        /// The identity that the client claimed, if the handshake got that far.
        #[serde(with = "text::option")]
        client: Option<ClientId>,
        /// Which check failed.
        reason: String,
    },
    /// Further connections were refused, too many to record individually.
    MoreRefused {
        /// The number of refusals not recorded individually.
        count: u64,
    },
    /// A pairing code was issued, used or cancelled, or a client was revoked.
    Pairing {
        /// The pairing step.
        #[serde(flatten)]
        step: Step,
        /// Whether the client is a patient client or a wearable.
        #[serde(with = "text")]
        kind: ClientKind,
        /// The patient to whom the client belongs or will belong.
        patient: PatientId,
    },
    /// A step in provisioning a device.
    Provisioning(Provisioning),
    /// A device's certificate was renewed, and the previous one was revoked.
    CertificateRenewed {
        /// The device that received the certificate.
        #[serde(with = "text")]
        client: ClientId,
        /// When the new certificate expires, in RFC 3339.
        expires: String,
        /// Who requested the renewal; null if it was automatic.
        by: Option<Actor>,
    },
    /// A factory reset was sent to a device.
    FactoryReset {
        /// The device being reset.
        #[serde(with = "text")]
        client: ClientId,
        /// The device's patient; absent in older rows.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patient: Option<PatientId>,
        /// The number of samples that the device had not uploaded.
        unsent: u64,
        /// Who requested the reset.
        by: Actor,
    },
    /// A manufacturer's manifest, which binds a serial number to a device, was imported.
    ManifestImported {
        /// The device's serial number.
        serial: String,
        /// The device that the manifest describes.
        #[serde(with = "text")]
        client: ClientId,
        /// Whether the signature was verified with the manufacturer's key.
        verified: bool,
        /// Who imported the manifest.
        by: Actor,
    },
    /// A legacy device's key, assignment or state changed.
    Legacy {
        /// The change to the legacy device.
        #[serde(flatten)]
        step: LegacyStep,
        /// The device's id in the key file.
        name: WearableName,
    },
    /// An MQTT monitor's key was changed, assigned or exported.
    Key {
        /// The operation on the key.
        #[serde(flatten)]
        step: KeyStep,
        /// The device's id in the key file.
        device: WearableName,
        /// Who performed the operation.
        by: Actor,
    },
    /// Messages from a broker were dropped.
    Dropped {
        /// Why the messages were dropped.
        reason: hospital::Refusal,
        /// The number of messages dropped since the previous report.
        count: u64,
        /// The devices named in the messages' topics; at most 20.
        devices: Vec<WearableName>,
    },
    /// A patient's admission status or details changed. The event never contains the patient's name.
    Patient {
        /// The change to the patient's stay.
        #[serde(flatten)]
        step: Stay,
        /// The patient's id.
        patient: PatientId,
        /// Who made the change.
        by: Actor,
    },
    /// An alarm was raised, escalated, accepted, resolved or otherwise updated.
    Alarm {
        /// The alarm number.
        alarm: u64,
        /// The patient; null for an alarm about the gateway itself.
        patient: Option<PatientId>,
        /// The condition that raised the alarm.
        condition: Condition,
        /// The alarm's priority.
        priority: Priority,
        /// The new step in the alarm's history.
        #[serde(flatten)]
        step: alarms::Step,
    },
    /// Alarm sounds were silenced.
    Silenced {
        /// The length of the silence; 0 ends it.
        seconds: u64,
        /// Who silenced the alarms.
        by: Actor,
    },
    /// A patient's alarm limits were changed.
    Limits {
        /// The patient's id.
        patient: PatientId,
        /// The new limits.
        limits: Limits,
        /// Who changed the limits.
        by: Actor,
    },
    /// A staff member recorded observations of a patient.
    Observed {
        /// The patient's id.
        patient: PatientId,
        /// The observed values.
        observation: Observation,
        /// The resulting NEWS2 score; null if it was incomplete.
        news2: Option<u8>,
        /// Who recorded the observations.
        by: Actor,
        /// When the observations were made, in RFC 3339; absent unless they were entered later.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<String>,
        /// The oxygen flow in litres per minute.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        oxygen_flow: Option<f64>,
    },
    /// An entry was added to a patient's record, or withdrawn.
    RecordEntry {
        /// The patient's id.
        patient: PatientId,
        /// The entry's number.
        number: u64,
        /// What was added.
        #[serde(flatten)]
        step: RecordStep,
        /// Who made or withdrew the entry.
        by: Actor,
    },
    /// An observation was withdrawn because it was entered in error.
    ObservationWithdrawn {
        /// The patient's id.
        patient: PatientId,
        /// The observation's number.
        number: u64,
        /// The withdrawn values.
        observation: Observation,
        /// Who withdrew the observation.
        by: Actor,
    },
    /// A patient's SpO2 scale for NEWS2 was prescribed.
    OxygenScale {
        /// The patient's id.
        patient: PatientId,
        /// The SpO2 scale: 1 or 2.
        scale: u8,
        /// Who prescribed the scale.
        by: Actor,
    },
    /// The alarm escalation times were changed.
    AlarmTimes {
        /// The new escalation times.
        times: EscalationTimes,
        /// Who changed the times.
        by: Actor,
    },
    /// The reminder times of accepted alarms were changed.
    AlarmReminders {
        /// The new reminder times.
        reminders: alarms::Reminders,
        /// Who changed the times.
        by: Actor,
    },
    /// A vital sign was marked as no longer monitored.
    Unmonitored {
        /// The patient's id.
        patient: PatientId,
        /// The sign that is no longer monitored.
        sign: alarms::Sign,
        /// Who stopped monitoring the sign.
        by: Actor,
    },
    /// A patient's asystole began or ended. Only earlier versions wrote this event.
    Heartbeat {
        /// The patient's id.
        patient: PatientId,
        /// The new state of the heartbeat.
        heart: Heart,
    },
    /// A staff account or an access token changed.
    Staff {
        /// The change to the account or token.
        #[serde(flatten)]
        step: StaffStep,
        /// The name of the staff member or token.
        who: String,
        /// Who made the change.
        by: Actor,
    },
    /// A staff member went on or off duty, for one patient or for the ward.
    Duty {
        /// The staff member's name.
        who: String,
        /// Whether the staff member is now on duty.
        on: bool,
        /// The patient that the duty covers. If absent, going on duty covers the ward, and going off duty ends all
        /// duties.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patient: Option<PatientId>,
        /// Who made the change.
        by: Actor,
    },
    /// A notification channel changed. Channel names look like `telegram`, `Ann's telegram` or `webhook archive`.
    Channel {
        channel: String,
        #[serde(flatten)]
        step: ChannelStep,
    },
    /// A staff member's rota or quiet hours changed.
    Hours {
        /// The staff member's name.
        who: String,
        /// Whether the rota or the quiet hours changed.
        kind: HoursKind,
        /// The new schedule; null if it was removed.
        hours: Option<String>,
        /// Who made the change.
        by: Actor,
    },
    /// Activity in the conversation with a patient. The event never contains message content.
    Consultation {
        /// The patient's id.
        patient: PatientId,
        /// The kind of activity in the conversation.
        #[serde(flatten)]
        step: ConsultationStep,
        /// The staff member who acted; null for the patient or their client.
        by: Option<Actor>,
    },
    /// Access to a patient was changed or denied.
    Access {
        /// The patient's id.
        patient: PatientId,
        /// The change or denial of access.
        #[serde(flatten)]
        step: AccessStep,
        /// Who made the request.
        by: Actor,
    },
    /// A user viewed patient data. Identical reads within an hour are recorded once.
    Read {
        /// The patient; null for all patients to whom the user has access.
        patient: Option<PatientId>,
        /// The kind of data viewed.
        what: ViewedData,
        /// Who viewed the data.
        by: Actor,
    },
    /// Journal rows were archived or disputed.
    Audit {
        /// The details of the archiving or dispute.
        #[serde(flatten)]
        step: AuditStep,
    },
    /// The clinic's name or telephone number was changed.
    ClinicNamed {
        /// Who made the change.
        by: Actor,
    },
    /// Network access to the web interface was enabled or disabled.
    Pages {
        /// Whether browsers on the clinic's network can now connect.
        on_network: bool,
        /// Who made the change.
        by: Actor,
    },
    /// A user ended the sessions of all patients.
    SessionsEnded {
        /// Who ended the sessions.
        by: Actor,
    },
    /// A device's sequence numbers or timestamps skipped, so samples were lost before they reached the gateway.
    Gap {
        /// The patient's id.
        patient: PatientId,
        /// The device whose samples are missing.
        #[serde(with = "text")]
        device: DeviceId,
        /// The first missing sequence number.
        first: u64,
        /// The last missing sequence number.
        last: u64,
        /// The times of the samples before and after the gap, in RFC 3339, if known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        between: Option<[String; 2]>,
    },
    /// Undated samples were discarded: several patients have worn the device, so they cannot be attributed.
    NobodysSamples {
        /// Who wears the device now.
        patient: PatientId,
        /// The device that sent the samples.
        #[serde(with = "text")]
        device: DeviceId,
        /// The number of discarded samples.
        count: usize,
    },
    /// Samples were discarded because they were taken after the device was revoked and before it was assigned to the
    /// next patient.
    UnwornSamples {
        /// The device that sent the samples.
        #[serde(with = "text")]
        device: DeviceId,
        /// The number of discarded samples.
        count: usize,
    },
    /// Samples came late and were stored for the patient who wore the device when they were taken.
    LateSamples {
        /// The patient for whom the samples were stored.
        patient: PatientId,
        /// The device that sent the samples.
        #[serde(with = "text")]
        device: DeviceId,
        /// The number of late samples.
        count: usize,
    },
    /// A device restarted its sequence numbers because its memory was rolled back or wiped. Its samples are still
    /// stored.
    Renumbered {
        /// The patient's id.
        patient: PatientId,
        /// The device that restarted its numbering.
        #[serde(with = "text")]
        device: DeviceId,
        /// The number of samples in the renumbered batch.
        count: usize,
    },
    /// A device's hash chain of sample batches is broken: a batch was lost or altered, or the device is faulty.
    BrokenChain {
        /// The patient's id.
        patient: PatientId,
        /// The device that sent the batch.
        #[serde(with = "text")]
        device: DeviceId,
    },
    /// A wearable is connected, but its upload is overdue.
    Overdue {
        /// The wearable whose upload is overdue.
        #[serde(with = "text")]
        device: DeviceId,
    },
    /// A wearable's sampling and upload intervals were set.
    Settings {
        /// The wearable's id.
        #[serde(with = "text")]
        device: DeviceId,
        /// The sampling interval in milliseconds.
        sample_ms: u32,
        /// The upload interval in milliseconds.
        upload_ms: u32,
        /// Who set the intervals; absent if a new pairing set them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
    },
    /// A wearable was instructed to set its clock to the gateway's time.
    ClockSet {
        /// The wearable's id.
        #[serde(with = "text")]
        device: DeviceId,
        /// The time that was sent, in RFC 3339.
        set_to: String,
        /// Who set the clock.
        by: Actor,
    },
    /// A live waveform was requested from a wearable.
    WaveformAsked {
        /// The wearable's patient; absent in older rows.
        #[serde(default, with = "text::option", skip_serializing_if = "Option::is_none")]
        patient: Option<PatientId>,
        /// The wearable's id.
        #[serde(with = "text")]
        device: DeviceId,
        /// The signal's name.
        signal: String,
        /// The requested duration; 0 stops the waveform.
        seconds: u16,
        /// Whether the person made the same request within the last hour. The patient's audit log omits such repeats.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        again: bool,
        /// Who requested the waveform.
        by: Actor,
    },
    /// A firmware image was published.
    FirmwarePublished {
        /// The image number.
        image: u32,
        /// The hardware that the image is built for.
        hardware: HardwareId,
        /// The firmware version.
        version: u32,
        /// Whether the manufacturer's signature was verified.
        verified: bool,
        /// The wearables in a trial rollout; absent if the image is offered to all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        only: Vec<DeviceId>,
        /// Who published the image.
        by: Actor,
    },
    /// A firmware image was withdrawn.
    FirmwareWithdrawn {
        /// The image number.
        image: u32,
        /// Who withdrew the image.
        by: Actor,
    },
    /// A wearable reported progress with a firmware update. Only the final outcome is stored in the journal.
    Firmware {
        /// The wearable being updated.
        #[serde(with = "text")]
        device: DeviceId,
        /// The progress of the update.
        #[serde(flatten)]
        update: UpdateView,
    },
    /// An alert was sent to patients.
    Alert {
        /// The alert's id.
        #[serde(with = "text")]
        alert: AlertId,
        /// The alert's text.
        text: String,
        /// The group key epoch of a ward-wide broadcast. Not in the journal, whose row is written before sending.
        epoch: Option<String>,
        /// The number of addressed patients who have a paired client.
        recipients: usize,
        /// The number of clients that were sent the alert immediately. Not in the journal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sent: Option<usize>,
        /// The earlier alert that this one cancels.
        #[serde(with = "text::option")]
        cancels: Option<AlertId>,
        /// Whether the alert has been stored. If not, it is stored as soon as possible.
        #[serde(default = "crate::view::yes")]
        recorded: bool,
        /// Whether the alert is an emergency or an announcement; absent in older rows.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kind: Option<crate::view::AlertKind>,
        /// Who sent the alert.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
    },
    /// A patient client returned a receipt for an alert.
    Receipt {
        /// The alert's id.
        #[serde(with = "text")]
        alert: AlertId,
        /// The patient's id.
        patient: PatientId,
        /// Whether the alert was delivered or read.
        #[serde(with = "text")]
        stage: Stage,
        /// Milliseconds since the alert was raised.
        after_ms: u64,
    },
    /// A test broadcast checked whether emergency alerts reach patients.
    Drill {
        /// The test broadcast's id.
        #[serde(with = "text")]
        drill: AlertId,
        /// The number of admitted patients.
        recipients: usize,
        /// The number of patients reached.
        reached: usize,
        /// Who ran the test.
        by: Actor,
    },
    /// Storage failed or recovered.
    Storage {
        /// The new state of the storage.
        health: StoreHealth,
        /// Where the database is damaged, if that is known.
        #[serde(default)]
        damaged: Option<String>,
    },
    /// A retention hold on a patient's samples was set or lifted.
    Hold {
        /// The patient's id.
        patient: PatientId,
        /// Whether the hold is now in force.
        held: bool,
        /// Who set or lifted the hold.
        by: Actor,
    },
    /// A patient's record was exported for a period (in RFC 3339), with or without the conversation.
    RecordExported {
        patient: PatientId,
        since: Option<String>,
        until: Option<String>,
        conversation: bool,
        by: Actor,
    },
    /// A patient's record was erased.
    PatientErased { patient: PatientId, by: Actor },
    /// Old samples were thinned or deleted under the retention policy.
    Pruned {
        /// The number of samples removed.
        samples: u64,
    },
    /// A client proved that another copy of this gateway is now the primary. This copy stops serving clients.
    Replaced {
        /// When the other copy became the primary, in RFC 3339.
        since: String,
    },
    /// This copy of the gateway became the primary.
    TookOver {
        /// Who made this copy the primary.
        by: Actor,
    },
    /// The gateway was restored from a backup, or failed over to its replica.
    Restored {
        /// The point in time that was recovered, in RFC 3339.
        reaches: Option<String>,
        /// Whether the data came from the replica rather than a backup.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        second: bool,
    },
    /// The replica was added or removed, or its sync state changed.
    Second {
        /// The change in replication.
        #[serde(flatten)]
        step: ReplicaStep,
    },
    /// A superseded primary's data was merged after a failover.
    Reconciliation {
        /// What was merged, or needs attention.
        #[serde(flatten)]
        step: ReconciliationStep,
    },
    /// The backup's configuration or health changed, or its recovery key was shown.
    Backup {
        /// The kind of backup event.
        #[serde(flatten)]
        step: BackupStep,
    },
    /// The state of the connection to an MQTT broker changed.
    Mqtt {
        /// The broker's address.
        broker: String,
        /// The topic tree used on this broker.
        topics: String,
        /// Whether the broker is connected.
        connected: bool,
        /// The current error, if any.
        trouble: Option<String>,
    },
    /// The state of the connection to the central server changed.
    Central {
        /// Whether the central server is accepting records.
        connected: bool,
        /// The current error, if any.
        trouble: Option<String>,
    },
    /// The database was re-encrypted with a new key.
    KeyRotated {},
    /// The web interface started to use a new certificate, or loaded the configured one.
    WebCertificate {
        /// The server certificate's SHA-256 fingerprint.
        fingerprint: String,
        /// When the certificate expires, in RFC 3339.
        expires: String,
        /// Whether it comes from the `[https]` section rather than from the gateway's CA.
        configured: bool,
    },
    /// The protection of the database key was set.
    KeyProtected {
        /// A description of how the key is now protected.
        protection: String,
        /// Whether this state was found at start-up, after an interrupted key change.
        interrupted: bool,
    },
    /// Some of the gateway's own keys were rotated.
    OwnKeysRotated {
        /// The keys that were rotated.
        keys: Vec<crate::arguments::KeyName>,
        /// Who requested the rotation.
        by: Actor,
    },
    /// Events were lost because the queue of pending writes overflowed during a storage failure.
    NotKept {
        /// The number of lost events.
        count: u64,
    },
    /// The gateway is shutting down.
    Stopping {
        /// Who requested the shutdown; absent if the operating system or a failure caused it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
    },
    /// A free-text audit entry written by an earlier version.
    Audited {
        /// The kind of event.
        what: String,
        /// The subject of the event; may be empty.
        subject: String,
        /// Where the event originated; may be empty.
        source: String,
        /// Further details of the event.
        detail: String,
    },
    /// Monitoring resumed without a restart, after the gateway hung or its machine was suspended.
    Stalled {
        /// The unmonitored period.
        downtime: crate::view::Downtime,
    },
    /// A sample file was found damaged, or was repaired.
    SampleFile {
        /// The file's number.
        file: u64,
        /// What happened to the file.
        step: SampleFileStep,
    },
    /// Rotated keys that had been waiting for the replica took effect.
    OwnKeysActivated {},
    /// A setting was changed in the web interface.
    Configured {
        /// A description of the setting, without any secret.
        what: String,
        /// Who made the change.
        by: Actor,
    },
    /// An HL7 monitor was assigned, or staff decided whose its values are.
    Hl7 {
        /// What happened.
        #[serde(flatten)]
        step: Hl7Step,
        /// The monitor's name.
        name: WearableName,
        /// The patient to whom the monitor is assigned.
        patient: PatientId,
        /// Who made the change.
        by: Actor,
    },
    /// A patient's measurement plan was changed.
    MeasurementPlan {
        /// The patient.
        patient: PatientId,
        /// The new plan.
        plan: crate::plan::Plan,
        /// Who made the change.
        by: Actor,
    },
}

/// A client and the patient to whom it belongs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ClientFields", into = "ClientFields")]
pub struct Client {
    /// The client's id.
    pub id: ClientId,
    /// The patient to whom the client belongs.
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
    /// The row number, starting at 1.
    pub n: u64,
    /// When the event occurred.
    pub time: UnixMillis,
    /// The recorded event.
    pub happening: JournalEvent,
}

#[cfg(test)]
mod tests;
