//! What can be asked of a running gateway. Which right each request needs is in `needs`.

use std::{collections::BTreeMap, fmt};

use alarms::{Profile, Range, Reminders, Sign, Times};
use serde::{Deserialize, Serialize};

use crate::{
    arguments::{Assignment, Filter, Stream},
    observation::Observation,
    person::Details,
    view::{ChannelKind, HoursKind},
};

/// What can be asked of a running gateway.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(tag = "verb", rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// [`Status`](crate::ward::view::Status).
    Status {},
    /// List of [`PatientView`](crate::ward::view::PatientView).
    Patients {},
    /// List of [`PersonView`](crate::ward::view::PersonView): who is a patient here.
    People {
        /// Also who was.
        #[serde(default)]
        all: bool,
    },
    /// [`PersonView`](crate::ward::view::PersonView) of somebody who is or was one.
    Person {
        /// Who.
        patient: String,
    },
    /// [`PersonView`](crate::ward::view::PersonView) of who was entered. Who was discharged is admitted again.
    Admit {
        /// The id; absent: the next free one.
        #[serde(default)]
        patient: Option<String>,
        /// What is known of them.
        person: Details,
    },
    /// [`PersonView`](crate::ward::view::PersonView) after the change.
    EditPatient {
        /// Who.
        patient: String,
        /// What is to be changed; an empty text takes it away.
        person: Details,
    },
    /// [`PersonView`](crate::ward::view::PersonView) after the change.
    Standby {
        /// Who.
        patient: String,
        /// Until when nobody needs to watch over them, in milliseconds since 1970; absent: from now on somebody does.
        #[serde(default)]
        until_ms: Option<u64>,
    },
    /// [`PersonView`](crate::ward::view::PersonView): they leave, and nothing of theirs may connect any more.
    Discharge {
        /// Who.
        patient: String,
    },
    /// [`ClinicView`](crate::ward::view::ClinicView), after the change if there is one.
    Clinic {
        /// Its name; an empty text takes it away.
        #[serde(default)]
        name: Option<String>,
        /// Its telephone number; the same.
        #[serde(default)]
        phone: Option<String>,
    },
    /// List of [`MemberView`](crate::ward::view::MemberView): who works here.
    Staff {},
    /// [`MemberView`](crate::ward::view::MemberView) of who was added, with the PIN if it was made up.
    AddStaff {
        /// What people call them.
        name: String,
        /// `nurse`, `doctor`, `technician` or `administrator`.
        role: String,
        /// Their PIN; absent: one is made up.
        #[serde(default)]
        pin: Option<String>,
        /// Whether it is the one who had this name before.
        #[serde(default)]
        again: bool,
    },
    /// Name of who does not work here any more.
    RemoveStaff {
        /// Who.
        name: String,
    },
    /// [`MemberView`](crate::ward::view::MemberView), with the PIN if it was made up.
    ChangePin {
        /// Whose.
        name: String,
        /// The new one; absent: one is made up.
        #[serde(default)]
        pin: Option<String>,
    },
    /// [`DutyView`](crate::ward::view::DutyView) after the change.
    Duty {
        /// Who comes or goes.
        name: String,
        /// Whether they are on duty from now on.
        on: bool,
        /// For whom alone; absent: for the whole ward, and who goes, for nobody any more.
        #[serde(default)]
        patient: Option<String>,
    },
    /// List of [`ChannelView`](crate::ward::view::ChannelView).
    Channels {},
    /// [`AddedChannel`](crate::ward::view::AddedChannel). `address`: the mailbox, or the topic; `names`: of patients, not only initials.
    AddChannel {
        name: String,
        kind: ChannelKind,
        address: Option<String>,
        #[serde(default)]
        names: bool,
    },
    /// What the channel was called.
    RemoveChannel { name: String, kind: ChannelKind },
    /// List of [`ChannelTest`](crate::ward::view::ChannelTest): of a member's channels, or of a server.
    TestChannel { name: String },
    /// List of [`HoursView`](crate::ward::view::HoursView).
    Hours { kind: HoursKind },
    /// [`HoursView`](crate::ward::view::HoursView) after it; `hours`: such as `Mon-Fri 06:00-14:00`. With `off`: null.
    Rota { name: String, hours: String },
    /// The same for quiet hours.
    QuietHours { name: String, hours: String },
    /// List of [`TokenView`](crate::ward::view::TokenView).
    Tokens {},
    /// [`TokenView`](crate::ward::view::TokenView) with the token, which nobody can see again.
    CreateToken {
        /// What it may do: as in `AddStaff`, or `scorer` for `POST /predict` alone.
        role: String,
        /// For how long it works, in milliseconds.
        valid_ms: u64,
        /// What it is for.
        #[serde(default)]
        label: Option<String>,
    },
    /// Number of the token that was taken back.
    RevokeToken {
        /// Its number.
        number: u64,
    },
    /// [`TrendView`](crate::ward::view::TrendView).
    Trend {
        /// Whose.
        patient: String,
        /// Since when, in milliseconds since 1970.
        since_ms: u64,
        /// Until when.
        until_ms: u64,
        /// How much time a point stands for, in milliseconds.
        step_ms: u64,
        /// The ward's screen draws it beside all beds, and nobody has opened this one. Counts only for the owner, and for an hour at most.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        overview: bool,
    },
    /// List of [`WearableView`](crate::ward::view::WearableView).
    Wearables {},
    /// The names of all devices that have one, by UUID; of revoked ones, too.
    DeviceNames {},
    /// List of [`AlarmView`](crate::ward::view::AlarmView): the alarms that there are, the most urgent first.
    Alarms {
        /// Instead so many of all that there ever were, newest first.
        #[serde(default)]
        past: Option<u32>,
        /// Of these only those of a patient.
        #[serde(default)]
        patient: Option<String>,
    },
    /// [`EpisodeView`](crate::ward::view::EpisodeView).
    Alarm {
        /// Its number.
        alarm: u64,
    },
    /// [`AlarmView`](crate::ward::view::AlarmView): somebody says "I take it".
    TakeAlarm {
        /// Its number.
        alarm: u64,
        /// Who, if it is somebody who is asked now; absent: who sends this.
        #[serde(default)]
        name: Option<String>,
    },
    /// [`AlarmView`](crate::ward::view::AlarmView): somebody passes it on.
    PassAlarm {
        /// Its number.
        alarm: u64,
        /// As in `TakeAlarm`.
        #[serde(default)]
        name: Option<String>,
    },
    /// For how many milliseconds there is no sound.
    Silence {
        /// For how long somebody wants none; at most two minutes. 0: from now on there is sound.
        time_ms: u64,
    },
    /// [`LimitsView`](crate::ward::view::LimitsView), after the change if there is one.
    Limits {
        /// Whose.
        patient: String,
        /// Begin with these rules, and without limits of the patient's own.
        #[serde(default)]
        profile: Option<Profile>,
        /// Limits of the patient's own; of one sign null: as the rules say.
        #[serde(default)]
        #[schema(value_type = Option<BTreeMap<String, String>>)]
        own: Option<BTreeMap<Sign, Option<Range>>>,
    },
    /// [`LimitsView`](crate::ward::view::LimitsView) as it would be after the same `Limits` request, with its risks. Changes nothing.
    PreviewLimits {
        /// Whose.
        patient: String,
        /// As in `Limits`.
        #[serde(default)]
        profile: Option<Profile>,
        /// As in `Limits`.
        #[serde(default)]
        #[schema(value_type = BTreeMap<String, String>)]
        own: BTreeMap<Sign, Option<Range>>,
    },
    /// List of [`News2View`](crate::ward::view::News2View): of one patient with its parts, else of all of whom something was observed.
    News2 {
        /// Whose.
        #[serde(default)]
        patient: Option<String>,
    },
    /// [`News2View`](crate::ward::view::News2View) after it: somebody has observed a patient.
    Observe {
        /// Whom.
        patient: String,
        /// What.
        observation: Observation,
    },
    /// [`News2View`](crate::ward::view::News2View) after it: an observation was entered by mistake.
    WithdrawObservation {
        /// Whose.
        patient: String,
        /// Its number.
        number: u64,
    },
    /// [`News2View`](crate::ward::view::News2View) after it: a clinician orders how a patient's oxygen is judged.
    OxygenScale {
        /// Whose.
        patient: String,
        /// 1, or 2 for who should have 88 to 92 %.
        scale: u8,
    },
    /// List of [`RehearsalView`](crate::ward::view::RehearsalView): what a change of limits would have done. It changes nothing.
    Rehearse {
        /// Whose; absent: all patients'.
        #[serde(default)]
        patients: Vec<String>,
        /// Since when, in milliseconds since 1970; at most 31 days.
        since_ms: u64,
        /// As in `Limits`.
        #[serde(default)]
        profile: Option<Profile>,
        /// As in `Limits`.
        #[serde(default)]
        #[schema(value_type = BTreeMap<String, String>)]
        own: BTreeMap<Sign, Option<Range>>,
    },
    /// [`ShiftsView`](crate::ward::view::ShiftsView): how often alarms called somebody in the last 7 days, and how soon somebody came.
    Shifts {},
    /// [`Times`], after the change if there is one.
    AlarmTimes {
        /// After which times alarms go on from now on.
        #[serde(default)]
        times: Option<Times>,
    },
    /// [`Reminders`], after the change if there is one.
    AlarmReminders {
        /// The new reminder times for accepted alarms.
        #[serde(default)]
        reminders: Option<Reminders>,
    },
    /// List of the signs that are not monitored. Marks a sign as no longer monitored, until a device measures it again.
    Unmonitor {
        /// Whose.
        patient: String,
        /// The sign, named as in `Limits`.
        #[schema(value_type = String)]
        sign: Sign,
    },
    /// List of [`AlertReport`](crate::ward::view::AlertReport), newest first.
    Alerts {
        /// How many at most.
        limit: u32,
    },
    /// The same for all alerts that have not expired, and for those that they cancel.
    ValidAlerts {},
    /// The text of a file that proves who received an alert, or how a drill went.
    Proof {
        /// Its id, or the beginning of it.
        alert: String,
    },
    /// [`DrillView`](crate::ward::view::DrillView): whether an emergency would arrive, with nothing to be seen by patients.
    Drill {
        /// Longest wait for answers.
        wait_ms: u64,
    },
    /// List of [`RefusalView`](crate::ward::view::RefusalView), newest first.
    Refusals {
        /// How many at most.
        limit: usize,
    },
    /// List of [`OfferView`](crate::ward::view::OfferView).
    Offers {
        /// Only this patient's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patient: Option<String>,
    },
    /// Number of sessions ended.
    DisconnectAll {},
    /// [`OfferView`](crate::ward::view::OfferView).
    Pair {
        /// `patient` or `wearable`.
        kind: String,
        /// The patient.
        patient: String,
        /// Take the place of the patient's present computer.
        replace: bool,
        /// The code that a device shows.
        code: Option<String>,
        /// Name and passphrase of the network that a wearable is given.
        #[serde(default)]
        network: Option<(String, String)>,
        /// For how long the code works, in milliseconds; absent: 10 minutes. Earlier gateways know nothing of it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        valid_ms: Option<u64>,
    },
    /// List of [`DeviceView`](crate::ward::view::DeviceView).
    Devices {},
    /// [`JobView`](crate::ward::view::JobView): how the provisioning of who asks stands.
    Provisioning {},
    /// The same after it has begun.
    ProvisionStart {
        /// Whose it will be.
        #[serde(default)]
        assignment: Assignment,
    },
    /// The same after the device that shows this QR code has logged in.
    ProvisionScan {
        /// What the QR code says.
        text: String,
        /// Start in the same step.
        #[serde(default)]
        start: Option<Assignment>,
    },
    /// The same by three of its fields; it starts by itself, for a new bed, if it was not started.
    #[serde(rename_all = "camelCase")]
    ProvisionPair {
        /// As in the QR code.
        device_id: String,
        /// As in the QR code.
        pairing_code: String,
        /// As in the QR code.
        pairing_token: String,
    },
    /// The same by a code that was typed.
    ProvisionEnter {
        /// The code, or the text of an earlier QR code with it, whose address and key count.
        code: String,
        /// Where the device listens; absent: the network is asked.
        #[serde(default)]
        address: Option<String>,
        /// The only serial that is taken.
        #[serde(default)]
        serial: Option<String>,
        /// Start in the same step.
        #[serde(default)]
        start: Option<Assignment>,
    },
    /// The same by the code that failed last.
    ProvisionRetry {},
    /// [`JobView`](crate::ward::view::JobView) after giving up.
    ProvisionCancel {},
    /// [`JobView`](crate::ward::view::JobView) of a SIMULATED device at a mock station.
    ProvisionSimulate {},
    /// [`JobView`](crate::ward::view::JobView) after it has begun for a device that is paired.
    Reprovision {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
        /// Whose it will be.
        #[serde(default)]
        assignment: Assignment,
        /// Without it nothing is done, and the refusal `unconfirmed` says what would be.
        #[serde(default)]
        confirmed: bool,
    },
    /// [`ResetView`](crate::ward::view::ResetView): the device and its certificates are revoked.
    ProvisionReset {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
        /// Without it nothing is done, and the refusal `unconfirmed` says what would be.
        #[serde(default)]
        confirmed: bool,
    },
    /// The same, and it erases all that it keeps.
    FactoryReset {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
        /// Without it nothing is done, and the refusal `unconfirmed` says what would be.
        #[serde(default)]
        confirmed: bool,
    },
    /// [`ManifestView`](crate::ward::view::ManifestView).
    ImportManifest {
        /// The text of the file.
        manifest: String,
        /// The maker's public key, in hexadecimal.
        #[serde(default)]
        key: Option<String>,
    },
    /// [`LegacyList`](crate::ward::view::LegacyList): the old devices.
    Legacy {},
    /// [`ImportView`](crate::ward::view::ImportView).
    LegacyImport {
        /// The text of a file of keys.
        keys: String,
    },
    /// [`LegacyDeviceView`](crate::ward::view::LegacyDeviceView).
    LegacyAssign {
        /// An old device that is nobody's.
        name: String,
        /// Who wears it from now on.
        patient: String,
    },
    /// The name of the old device whose key is forgotten.
    LegacyRemove {
        /// Which.
        name: String,
    },
    /// List of [`KeyView`](crate::ward::view::KeyView): of all devices, or of one.
    Keys { device: Option<String> },
    /// New keys for devices that have none, as a `device_keys.json`.
    KeysProvision { devices: Vec<String> },
    /// New keys, likewise. The old ones are taken for `grace_ms`; without it, for ten minutes.
    KeysRotate { devices: Vec<String>, grace_ms: Option<u64> },
    /// List of [`KeyView`](crate::ward::view::KeyView): those that open nothing any more.
    KeysRevoke { devices: Vec<String> },
    /// [`KeyImportView`](crate::ward::view::KeyImportView). `keys` is the text of a `device_keys.json`.
    KeysImport { keys: String },
    /// The keys of these devices, as a `device_keys.json`; of none: all.
    KeysExport { devices: Vec<String> },
    /// List of [`KeyView`](crate::ward::view::KeyView): the device that was nobody's, and is this patient's now.
    KeysAssign { device: String, patient: String },
    /// List of [`OwnKeyView`](crate::ward::view::OwnKeyView).
    OwnKeys {},
    /// [`RotationView`](crate::ward::view::RotationView). Unless `without_backup`, not while the backup cannot be made.
    RotateOwnKeys {
        keys: Vec<crate::arguments::KeyName>,
        #[serde(default)]
        without_backup: bool,
    },
    /// List of [`CertificateView`](crate::ward::view::CertificateView).
    Certificates {},
    /// [`CertificateView`](crate::ward::view::CertificateView) that the device has now.
    RotateCertificate {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
    },
    /// [`SettingsView`](crate::ward::view::SettingsView).
    Settings {
        /// The wearable, by name or start of UUID.
        name: String,
        /// How often it shall measure, in milliseconds.
        sample_ms: u32,
        /// How often it shall send, in milliseconds.
        upload_ms: u32,
    },
    /// List of [`ClockSet`](crate::ward::view::ClockSet).
    SetClock {
        /// The wearable, by name or start of UUID; absent: all that have no time.
        name: Option<String>,
    },
    /// [`WaveformAsked`](crate::ward::view::WaveformAsked); the samples come as events.
    Waveform {
        /// The wearable, by name or start of UUID.
        name: String,
        /// The signal, by name.
        signal: String,
        /// For how long; 0: stop.
        seconds: u16,
    },
    /// [`ImageView`](crate::ward::view::ImageView).
    PublishFirmware {
        /// Header and body, in hexadecimal.
        image: String,
        /// The maker's public key, in hexadecimal.
        key: Option<String>,
        /// The wearables to try it on, by name or start of UUID; absent: it is for all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        only: Vec<String>,
    },
    /// List of [`ImageView`](crate::ward::view::ImageView).
    Firmware {},
    /// Number of the image that was withdrawn.
    WithdrawFirmware {
        /// Its number.
        image: u32,
    },
    /// Whether an offer was open.
    CancelOffer {
        /// Its code.
        code: String,
    },
    /// [`AlertReport`](crate::ward::view::AlertReport) after the wait.
    Alert {
        /// What people will read.
        text: String,
        /// Patients; absent: the whole ward.
        to: Option<Vec<String>>,
        /// Longest wait for receipts.
        wait_ms: u64,
        /// How long it matters.
        expires_ms: u64,
        /// The alert that it calls off.
        cancels: Option<String>,
        /// Whether it is a message and no emergency.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        message: bool,
    },
    /// List of [`ConversationView`](crate::ward::view::ConversationView) without messages: those that who asks may read, waiting ones first.
    Conversations {},
    /// [`ConversationView`](crate::ward::view::ConversationView). Who asks has read these messages, and the journal says so.
    Messages {
        /// Whose.
        patient: String,
        /// How many at most, up to 200: the last ones.
        last: u32,
        /// Only those before this number.
        #[serde(default)]
        before: Option<u64>,
    },
    /// [`MessageView`](crate::ward::view::MessageView) after the wait.
    Message {
        /// To whom.
        patient: String,
        /// What they will read.
        text: String,
        /// A UUID that who asks has drawn: asked again with it, nothing is sent twice.
        id: String,
        /// The name of the file that `Attach` has brought under this id.
        #[serde(default)]
        attachment: Option<String>,
        /// Longest wait until it is on the patient's computer.
        #[serde(default)]
        wait_ms: u64,
    },
    /// How many bytes are there of the file for a message that is yet to be sent: go on from there.
    Attach {
        /// To whom.
        patient: String,
        /// As in `Message`.
        id: String,
        /// Bytes of the whole file.
        size: u64,
        /// Where this piece begins.
        offset: u32,
        /// The piece in base64: a multiple of 32 KiB or the last, up to 1 MiB.
        data: String,
    },
    /// [`PieceView`](crate::ward::view::PieceView): up to 1 MiB of the file of a message.
    Attachment {
        /// Whose.
        patient: String,
        /// The message's number.
        message: u64,
        /// From where.
        #[serde(default)]
        offset: u32,
    },
    /// [`MessageView`](crate::ward::view::MessageView): its author takes a message back.
    Withdraw {
        /// Whose conversation.
        patient: String,
        /// The message's number.
        message: u64,
    },
    /// How many messages of a patient, which somebody has read, need no answer.
    NeedsNoAnswer {
        /// Whose.
        patient: String,
    },
    /// List of [`AccessView`](crate::ward::view::AccessView): who was given which patient.
    Access {},
    /// [`AccessView`](crate::ward::view::AccessView) after it. From the first grant on, only those who were given the patient see them.
    GrantAccess {
        /// A member of the staff, or `token 3`.
        name: String,
        /// Which patient.
        patient: String,
    },
    /// [`AccessView`](crate::ward::view::AccessView) after it.
    RevokeAccess {
        /// As in `GrantAccess`.
        name: String,
        /// Which patient.
        patient: String,
    },
    /// [`AccessView`](crate::ward::view::AccessView) after it: the patient is the whole ward's again.
    OpenAccess {
        /// Which patient.
        patient: String,
    },
    /// [`AccessView`](crate::ward::view::AccessView) after it: who asks has access for an hour. The patient is told.
    EmergencyAccess {
        /// Which patient.
        patient: String,
        /// Why, for the patient and the journal.
        reason: String,
    },
    /// List of [`SampleView`](crate::ward::event::SampleView), newest first.
    Vitals {
        /// Whose.
        patient: String,
        /// How many at most.
        last: u32,
        /// Only those that were stored before this cursor, which the last one of the answer before had.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        before: Option<u64>,
        /// Only those taken since then, in milliseconds since 1970; and before `until_ms`, or at it and stored before `before`. The newest
        /// that was taken comes first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        since_ms: Option<u64>,
        /// See `since_ms`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until_ms: Option<u64>,
    },
    /// The first [`Part`](crate::record::Part) of a patient's record, of a time if one is said; `files`: with those of messages.
    Export { patient: String, since_ms: Option<u64>, until_ms: Option<u64>, files: bool },
    /// The next one, by the number that the last one named.
    ExportMore { patient: String, export: u64 },
    /// A page of a FHIR search: its `resources`, and in `next` the `_page` of the one after it.
    Fhir {
        /// Of which resources.
        kind: crate::arguments::Kind,
        /// Whose.
        patient: Option<String>,
        /// Names and values, as in an address.
        #[serde(default)]
        parameters: Vec<(String, String)>,
    },
    /// [`ErasureView`](crate::ward::erasure::ErasureView): what would go; `confirmed`: it goes, for good.
    Erase { patient: String, confirmed: bool },
    /// [`Compacted`](crate::ward::view::Compacted): does a part of what the store does by itself in time.
    Compact {},
    /// List of [`HoldView`](crate::ward::view::HoldView).
    Holds {},
    /// The same, after the change.
    Hold {
        /// Whose vitals.
        patient: String,
        /// Whether nothing of them may be thinned out or deleted.
        held: bool,
    },
    /// Id of the client that was revoked.
    Revoke {
        /// `patient` or `wearable`.
        kind: String,
        /// Its id, name or start of UUID.
        name: String,
        /// It is lost: if a wearable turns up, what it has not sent goes into no record.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        lost: bool,
    },
    /// When this copy of the gateway, which another had replaced, became the gateway again: now, RFC 3339.
    TakeOver {},
    /// To end: nobody is watched over until it is started again.
    Stop {},
    /// List of [`EntryView`](crate::ward::view::EntryView), newest first.
    Journal {
        /// How many at most.
        last: u32,
    },
    /// The same for the recent events that concern the ward.
    RecentEvents {},
    /// [`JournalProof`](crate::ward::view::JournalProof): whether the journal is what was written.
    VerifyJournal {},
    /// [`Found`](crate::audit::Found): rows of the journal that fit, as far as one search goes.
    AuditList {
        /// Which.
        #[serde(default)]
        filter: Filter,
        /// Only those before this number.
        before: Option<u64>,
        /// How many at most.
        last: u32,
    },
    /// [`Page`](crate::audit::Page): journal and tree as they lie on the disk.
    AuditRows {
        /// After this number.
        after: u64,
    },
    /// [`HeadView`](crate::audit::HeadView).
    AuditHead {
        /// Of so many rows; absent: of all.
        size: Option<u64>,
    },
    /// Rows that are in a verified file leave the disk.
    AuditArchive {
        /// Up to this one.
        last: u64,
        /// The root of the file's head, in hexadecimal.
        root: String,
        /// Also those that a reader outside has not dealt with.
        #[serde(default)]
        even_unread: bool,
    },
    /// List of [`Row`](crate::ward::view::Row), in order: what a reader outside has not dealt with yet.
    Follow {
        /// The reader's name; the gateway remembers how far it is.
        reader: String,
        /// Which stream.
        stream: Stream,
        /// The number up to which the reader has dealt with all; absent: as far as the gateway remembers.
        done: Option<u64>,
        /// How many at most.
        limit: u32,
        /// Longest wait for the next, where there is none yet.
        wait_ms: u64,
    },
    /// [`BackupView`](crate::ward::view::BackupView).
    Backup {
        /// When this copy was made or tried; 0: at once.
        #[serde(default)]
        copy: u64,
        /// Longest wait for that.
        #[serde(default)]
        wait_ms: u64,
    },
    /// Number of the copy that will have what is so now, to wait for with `Backup`.
    BackUp {
        /// Where copies are kept from now on, an absolute path; absent: where they are.
        folder: Option<String>,
    },
    /// [`SecondView`](crate::ward::view::SecondView); null: there is no second machine.
    Second {},
    /// Since when another copy has been the gateway, RFC 3339; null: this one is. Unlike [`Self::Status`] it waits for no disk.
    ReplacedSince {},
    /// The same, of the machine that shows this code, which gets all records from now on.
    AddSecond {
        /// Its name or address, with a port or without.
        address: String,
        /// What it shows.
        code: String,
    },
    /// Whether the second machine has heard that it is that no more.
    RemoveSecond {},
    /// [`RecoveryKeyView`](crate::ward::view::RecoveryKeyView). It is shown until somebody has it.
    RecoveryKey {
        /// Make another one.
        new: bool,
    },
    /// The text of a page (HTML) with what the next shift has to know of each patient.
    Handover {
        /// Since when, in milliseconds since 1970.
        since_ms: u64,
        /// In German.
        #[serde(default)]
        german: bool,
    },
    /// [`PagesView`](crate::ward::view::PagesView): where browsers are served.
    Web {
        /// Make a link that signs in who asks, once.
        #[serde(default)]
        link: bool,
        /// Whether browsers of the clinic's network are let in from now on; absent: as it is.
        #[serde(default)]
        network: Option<bool>,
    },
    /// Nothing: somebody has the recovery key, and the gateway forgets it.
    ForgetRecoveryKey {},
    /// From now on every event, one per line, until the connection closes.
    Watch {
        /// Instead of samples, how everything stands as that changes: what a screen needs.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        picture: bool,
        /// Whether the screen can join the parts in which the picture of a large ward comes.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        parts: bool,
        /// Only the signals of this wearable, by UUID; somebody has to ask the device for them with `Waveform`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signals_of: Option<String>,
    },
}

// By hand: requests carry pairing codes and passphrases, which must not reach a log.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Request(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_no_pairing_code() {
        let code = "ABC-DEF-GH2";
        let request = Request::CancelOffer { code: code.into() };
        assert!(!format!("{request:?}").contains("DEF"));
    }
}
