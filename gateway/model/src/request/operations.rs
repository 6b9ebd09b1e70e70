//! Every operation of the API, declared once. [`Policy`] explains the properties; they may use the arguments.
//!
//! The access tests send each `example` in every role, so it must not make the gateway contact a device or another machine.

use std::collections::BTreeMap;

use alarms::{Profile, Range, Reminders, Sign, Times};

use super::{
    Audit::{self, Handler, Read},
    Exposure::{Browser, Local, Polled, Unattended},
    Policy,
    Scope::{self, Patient, Ward},
};
use crate::{
    arguments::{Assignment, Filter, KeyName, Kind, Stream},
    event::SampleView,
    journal::Shown,
    observation::Observation,
    permission::Permission,
    person::Details,
    view::{self, ChannelKind, HoursKind},
};

const MINUTE: u64 = 60_000;

operations! {
    /// Returns the gateway's status.
    Status {} -> view::Status {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Lists the beds with their current values and alarms.
    Patients {} -> Vec<view::PatientView> {
        permission: Permission::See, scope: Ward, audit: Read(Shown::Ward), exposure: Browser, example: {},
    }
    /// Lists the patients' records.
    People {
        /// Also who was.
        #[serde(default)]
        all: bool,
    } -> Vec<view::PersonView> {
        permission: Permission::See, scope: Ward, audit: Read(Shown::Ward), exposure: Browser, example: {},
    }
    /// Returns the record of a current or former patient.
    Person { patient: String } -> view::PersonView {
        permission: Permission::See, scope: Patient(patient), audit: Read(Shown::Details), exposure: Browser,
        example: { "patient": "P001" },
    }
    /// Admits a patient, or readmits a discharged one.
    Admit {
        /// The id; absent: the next free one.
        patient: Option<String>,
        /// What is known of them.
        person: Details,
    } -> view::PersonView {
        permission: Permission::Admit, scope: Scope::of(patient.as_deref()), audit: Handler, exposure: Browser,
        example: { "person": { "name": "B" } },
    }
    /// Changes a patient's record.
    EditPatient {
        patient: String,
        /// What is to be changed; an empty text takes it away.
        person: Details,
    } -> view::PersonView {
        permission: Permission::Admit, scope: Patient(patient), audit: Read(Shown::Details), exposure: Browser,
        example: { "patient": "P001", "person": {} },
    }
    /// Pauses or resumes a patient's monitoring.
    Standby {
        patient: String,
        /// Until when nobody needs to watch over them, in milliseconds since 1970; absent: from now on somebody does.
        until_ms: Option<u64>,
    } -> view::PersonView {
        permission: Permission::Unwatch, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001" },
    }
    /// Discharges a patient and revokes their devices.
    Discharge { patient: String } -> view::PersonView {
        permission: Permission::Unwatch, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001" },
    }
    /// Returns or changes the clinic's name and telephone number.
    Clinic {
        /// Its name; an empty text takes it away.
        name: Option<String>,
        /// Its telephone number; the same.
        phone: Option<String>,
    } -> view::ClinicView {
        permission: if name.is_none() && phone.is_none() { Permission::See } else { Permission::Staff }, scope: Ward,
        audit: Handler, exposure: Browser, example: { "name": "Clinic" },
    }
    /// Lists the staff.
    Staff {} -> Vec<view::MemberView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Adds a staff member. The response includes a generated PIN.
    AddStaff {
        /// What people call them.
        name: String,
        /// `nurse`, `doctor`, `technician` or `administrator`.
        role: String,
        /// Their PIN; absent: one is made up.
        pin: Option<String>,
        /// Whether it is the one who had this name before.
        #[serde(default)]
        again: bool,
    } -> view::MemberView {
        permission: Permission::Staff, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "C", "role": "nurse" },
    }
    /// Removes a staff member and returns their name.
    RemoveStaff { name: String } -> String {
        permission: Permission::Staff, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody" },
    }
    /// Changes a PIN. The response includes a generated PIN.
    ChangePin {
        name: String,
        /// The new one; absent: one is made up.
        pin: Option<String>,
    } -> view::MemberView {
        permission: Permission::Staff, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody" },
    }
    /// Puts a staff member on or off duty.
    Duty {
        /// Who comes or goes.
        name: String,
        /// Whether they are on duty from now on.
        on: bool,
        /// For whom alone; absent: for the whole ward, and who goes, for nobody any more.
        patient: Option<String>,
    } -> view::DutyView {
        permission: Permission::Duty, scope: Scope::of(patient.as_deref()), audit: Handler, exposure: Browser,
        example: { "name": "nobody", "on": true },
    }
    /// Lists the notification channels.
    Channels {} -> Vec<view::ChannelView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Adds a channel. `address` is a mailbox or topic; `names` sends patients' names instead of initials.
    AddChannel {
        name: String,
        kind: ChannelKind,
        address: Option<String>,
        #[serde(default)]
        names: bool,
    } -> view::AddedChannel {
        permission: Permission::Phone, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody", "kind": "ntfy" },
    }
    /// Removes a channel and returns its name.
    RemoveChannel { name: String, kind: ChannelKind } -> String {
        permission: Permission::Phone, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody", "kind": "ntfy" },
    }
    /// Tests a staff member's channels, or a server.
    TestChannel { name: String } -> Vec<view::ChannelTest> {
        permission: Permission::Phone, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody" },
    }
    /// Lists rotas or quiet hours.
    Hours { kind: HoursKind } -> Vec<view::HoursView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: { "kind": "rota" },
    }
    /// Sets a rota, such as `Mon-Fri 06:00-14:00`, or removes it with `off`.
    Rota { name: String, hours: String } -> Option<view::HoursView> {
        permission: Permission::Duty, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody", "hours": "off" },
    }
    /// Sets quiet hours in the format of a rota, or removes them with `off`.
    QuietHours { name: String, hours: String } -> Option<view::HoursView> {
        permission: Permission::Phone, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "nobody", "hours": "off" },
    }
    /// Lists the access tokens.
    Tokens {} -> Vec<view::TokenView> {
        permission: Permission::Staff, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Creates an access token. Its secret is returned only once.
    CreateToken {
        /// What it may do: as in `AddStaff`, or `scorer` for `POST /predict` alone.
        role: String,
        /// For how long it works, in milliseconds.
        valid_ms: u64,
        /// What it is for.
        label: Option<String>,
    } -> view::TokenView {
        permission: Permission::Staff, scope: Ward, audit: Handler, exposure: Browser,
        example: { "role": "nurse", "valid_ms": 1000 },
    }
    /// Revokes an access token and returns its number.
    RevokeToken { number: u64 } -> u64 {
        permission: Permission::Staff, scope: Ward, audit: Handler, exposure: Browser, example: { "number": 9 },
    }
    /// Summarises a patient's vital signs over a period.
    Trend {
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
    } -> view::TrendView {
        permission: Permission::See, scope: Patient(patient),
        audit: if *overview { Audit::Overview { since_ms: *since_ms } } else { Read(Shown::Vitals) },
        exposure: Browser, example: { "patient": "P001", "since_ms": 0, "until_ms": 9000, "step_ms": 1000 },
    }
    /// Lists the wearables.
    Wearables {} -> Vec<view::WearableView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Returns the names of devices by UUID, including revoked ones.
    DeviceNames {} -> BTreeMap<String, String> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Lists the open alarms, most urgent first, or past alarms.
    Alarms {
        /// Instead so many of all that there ever were, newest first.
        past: Option<u32>,
        /// Of these only those of a patient.
        patient: Option<String>,
    } -> Vec<view::AlarmView> {
        permission: Permission::See, scope: Scope::of(patient.as_deref()),
        audit: Read(if patient.is_some() { Shown::Alarms } else { Shown::Ward }), exposure: Browser,
        example: {},
    }
    /// Returns an alarm with its history and ECG.
    Alarm { alarm: u64 } -> view::EpisodeView {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: { "alarm": 9 },
    }
    /// Accepts an alarm.
    TakeAlarm {
        alarm: u64,
        /// Who, if it is somebody who is asked now; absent: who sends this.
        name: Option<String>,
    } -> view::AlarmView {
        permission: Permission::Alarms, scope: Scope::Alarm(*alarm), audit: Handler,
        exposure: if name.is_some() { Unattended } else { Browser }, example: { "alarm": 9 },
    }
    /// Passes an alarm to the next person.
    PassAlarm {
        alarm: u64,
        /// As in `TakeAlarm`.
        name: Option<String>,
    } -> view::AlarmView {
        permission: Permission::Alarms, scope: Scope::Alarm(*alarm), audit: Handler,
        exposure: if name.is_some() { Unattended } else { Browser }, example: { "alarm": 9 },
    }
    /// Silences alarm sounds, and returns for how many milliseconds.
    Silence {
        /// For how long somebody wants none; at most two minutes. 0: from now on there is sound.
        time_ms: u64,
    } -> u64 {
        permission: Permission::Alarms, scope: Ward, audit: Handler, exposure: Unattended,
        example: { "time_ms": 0 },
    }
    /// Returns or changes a patient's alarm limits.
    Limits {
        patient: String,
        /// Begin with these rules, and without limits of the patient's own.
        profile: Option<Profile>,
        /// Limits of the patient's own; of one sign null: as the rules say.
        #[serde(default)]
        #[schema(value_type = Option<BTreeMap<String, String>>)]
        own: Option<BTreeMap<Sign, Option<Range>>>,
    } -> view::LimitsView {
        permission: if profile.is_none() && own.is_none() { Permission::See } else { Permission::Limits },
        scope: Patient(patient),
        audit: if profile.is_none() && own.is_none() { Read(Shown::Limits) } else { Handler },
        exposure: Browser, example: { "patient": "P001" },
    }
    /// Returns the limits and risks that a change would give, without making it.
    PreviewLimits {
        patient: String,
        /// As in `Limits`.
        profile: Option<Profile>,
        /// As in `Limits`.
        #[serde(default)]
        #[schema(value_type = BTreeMap<String, String>)]
        own: BTreeMap<Sign, Option<Range>>,
    } -> view::LimitsView {
        permission: Permission::See, scope: Patient(patient), audit: Read(Shown::Limits), exposure: Browser,
        example: { "patient": "P001" },
    }
    /// Returns one patient's NEWS2 with its parts, or the scores of all observed patients.
    News2 { patient: Option<String> } -> Vec<view::News2View> {
        permission: Permission::See, scope: Scope::of(patient.as_deref()),
        audit: Read(if patient.is_some() { Shown::Score } else { Shown::Ward }), exposure: Browser,
        example: {},
    }
    /// Records an observation.
    Observe { patient: String, observation: Observation } -> view::News2View {
        permission: Permission::Observe, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "observation": {} },
    }
    /// Withdraws an observation that was entered by mistake.
    WithdrawObservation { patient: String, number: u64 } -> view::News2View {
        permission: Permission::Observe, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "number": 1 },
    }
    /// Prescribes the SpO2 scale for NEWS2.
    OxygenScale {
        patient: String,
        /// 1, or 2 for who should have 88 to 92 %.
        scale: u8,
    } -> view::News2View {
        permission: Permission::Order, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "scale": 1 },
    }
    /// Backtests other limits on stored samples.
    Rehearse {
        /// Whose; absent: all patients'.
        #[serde(default)]
        patients: Vec<String>,
        /// Since when, in milliseconds since 1970; at most 31 days.
        since_ms: u64,
        /// As in `Limits`.
        profile: Option<Profile>,
        /// As in `Limits`.
        #[serde(default)]
        #[schema(value_type = BTreeMap<String, String>)]
        own: BTreeMap<Sign, Option<Range>>,
    } -> Vec<view::RehearsalView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, wait_ms: 10 * MINUTE,
        example: { "since_ms": 0 },
    }
    /// Counts the calls and response times of the last 7 days.
    Shifts {} -> view::ShiftsView {
        permission: Permission::See, scope: Ward, audit: Read(Shown::Ward), exposure: Browser, example: {},
    }
    /// Returns or changes the escalation times.
    AlarmTimes {
        /// After which times alarms go on from now on.
        times: Option<Times>,
    } -> Times {
        permission: if times.is_none() { Permission::See } else { Permission::Limits }, scope: Ward, audit: Handler,
        exposure: Browser,
        example: { "times": { "next_ms": 1, "all_ms": 2, "nobody_ms": 3, "unwatched_ms": 4 } },
    }
    /// Returns or changes the reminder times of accepted alarms.
    AlarmReminders {
        /// The new reminder times for accepted alarms.
        reminders: Option<Reminders>,
    } -> Reminders {
        permission: if reminders.is_none() { Permission::See } else { Permission::Limits }, scope: Ward, audit: Handler,
        exposure: Browser, example: { "reminders": { "remind_high_ms": 1000, "remind_medium_ms": 2000 } },
    }
    /// Marks a sign as not monitored until a device measures it again. Returns all such signs.
    Unmonitor {
        patient: String,
        /// The sign, named as in `Limits`.
        #[schema(value_type = String)]
        sign: Sign,
    } -> Vec<Sign> {
        permission: Permission::Limits, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "sign": "sp_o2" },
    }
    /// Lists alerts, newest first.
    Alerts {
        /// How many at most.
        limit: u32,
    } -> Vec<view::AlertReport> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: { "limit": 1 },
    }
    /// Lists the unexpired alerts, and those that they cancel.
    ValidAlerts {} -> Vec<view::AlertReport> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Returns the file that proves who received an alert or drill.
    Proof {
        /// Its id, or the beginning of it.
        alert: String,
    } -> String {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: { "alert": "0190" },
    }
    /// Tests whether an emergency would arrive. Patients see nothing.
    Drill {
        /// Longest wait for answers.
        wait_ms: u64,
    } -> view::DrillView {
        permission: Permission::Alert, scope: Ward, audit: Handler, exposure: Browser, wait_ms: *wait_ms,
        example: { "wait_ms": 0 },
    }
    /// Lists rejected connections, newest first.
    Refusals {
        /// How many at most.
        limit: usize,
    } -> Vec<view::RefusalView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: { "limit": 1 },
    }
    /// Lists the open pairing codes.
    Offers {
        /// Only this patient's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patient: Option<String>,
    } -> Vec<view::OfferView> {
        permission: Permission::Pair, scope: Scope::of(patient.as_deref()), audit: Handler, exposure: Browser,
        example: {},
    }
    /// Ends all sessions and returns their count.
    DisconnectAll {} -> usize {
        permission: Permission::Pair, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Opens a pairing code.
    Pair {
        /// `patient` or `wearable`.
        kind: String,
        patient: String,
        /// Take the place of the patient's present computer.
        replace: bool,
        /// The code that a device shows.
        code: Option<String>,
        /// Name and passphrase of the network that a wearable is given.
        network: Option<(String, String)>,
        /// For how long the code works, in milliseconds; absent: 10 minutes. Earlier gateways know nothing of it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        valid_ms: Option<u64>,
    } -> view::OfferView {
        permission: Permission::Pair, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "kind": "wearable", "patient": "P001", "replace": false, "code": null },
    }
    /// Lists the devices with their provisioning state.
    Devices {} -> Vec<view::DeviceView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Returns the caller's provisioning job.
    Provisioning {} -> view::JobView {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Starts a provisioning job.
    ProvisionStart {
        /// Whose it will be.
        #[serde(default)]
        assignment: Assignment,
    } -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: {},
    }
    /// Provisions the device that shows a QR code.
    ProvisionScan {
        /// What the QR code says.
        text: String,
        /// Start in the same step.
        start: Option<Assignment>,
    } -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "text": "" },
    }
    /// Provisions a device from three fields of its QR code; for a new bed unless a job was started.
    #[serde(rename_all = "camelCase")]
    ProvisionPair {
        /// As in the QR code.
        device_id: String,
        /// As in the QR code.
        pairing_code: String,
        /// As in the QR code.
        pairing_token: String,
    } -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "deviceId": "", "pairingCode": "", "pairingToken": "" },
    }
    /// Provisions a device from a typed code.
    ProvisionEnter {
        /// The code, or the text of an earlier QR code with it, whose address and key count.
        code: String,
        /// Where the device listens; absent: the network is asked.
        address: Option<String>,
        /// The only serial that is taken.
        serial: Option<String>,
        /// Start in the same step.
        start: Option<Assignment>,
    } -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "code": "" },
    }
    /// Retries the code that failed last.
    ProvisionRetry {} -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: {},
    }
    /// Cancels the caller's provisioning job.
    ProvisionCancel {} -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Provisions a SIMULATED device on a temporary gateway.
    ProvisionSimulate {} -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: {},
    }
    /// Starts a provisioning job for a paired device.
    Reprovision {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
        /// Whose it will be.
        #[serde(default)]
        assignment: Assignment,
        /// Without it nothing is done, and the refusal `unconfirmed` says what would be.
        #[serde(default)]
        confirmed: bool,
    } -> view::JobView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "device": "W" },
    }
    /// Revokes a device and its certificates.
    ProvisionReset {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
        /// Without it nothing is done, and the refusal `unconfirmed` says what would be.
        #[serde(default)]
        confirmed: bool,
    } -> view::ResetView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "device": "W" },
    }
    /// Revokes a device and erases its data.
    FactoryReset {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
        /// Without it nothing is done, and the refusal `unconfirmed` says what would be.
        #[serde(default)]
        confirmed: bool,
    } -> view::ResetView {
        permission: Permission::Erase, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "device": "W" },
    }
    /// Imports a manufacturer's manifest.
    ImportManifest {
        /// The text of the file.
        manifest: String,
        /// The maker's public key, in hexadecimal.
        key: Option<String>,
    } -> view::ManifestView {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser, example: { "manifest": "" },
    }
    /// Lists the legacy devices.
    Legacy {} -> view::LegacyList {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Imports keys of legacy devices.
    LegacyImport {
        /// The text of a file of keys.
        keys: String,
    } -> view::ImportView {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser, example: { "keys": "" },
    }
    /// Assigns a legacy device to a patient.
    LegacyAssign {
        /// An old device that is nobody's.
        name: String,
        /// Who wears it from now on.
        patient: String,
    } -> view::LegacyDeviceView {
        permission: Permission::Pair, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "name": "W", "patient": "P001" },
    }
    /// Deletes a legacy device's key and returns its name.
    LegacyRemove { name: String } -> String {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser, example: { "name": "W" },
    }
    /// Lists the keys of all devices, or of one.
    Keys { device: Option<String> } -> Vec<view::KeyView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Creates keys for devices that have none. Returns a `device_keys.json`.
    KeysProvision { devices: Vec<String> } -> view::KeyFile {
        permission: Permission::Keys, scope: Ward, audit: Handler, exposure: Browser,
        example: { "devices": ["h_p"] },
    }
    /// Rotates keys and returns a `device_keys.json`. Old keys work for `grace_ms`, by default ten minutes.
    KeysRotate { devices: Vec<String>, grace_ms: Option<u64> } -> view::KeyFile {
        permission: Permission::Keys, scope: Ward, audit: Handler, exposure: Browser,
        example: { "devices": ["h_p"] },
    }
    /// Revokes devices' keys.
    KeysRevoke { devices: Vec<String> } -> Vec<view::KeyView> {
        permission: Permission::Keys, scope: Ward, audit: Handler, exposure: Browser,
        example: { "devices": ["h_p"] },
    }
    /// Imports the text of a `device_keys.json`.
    KeysImport { keys: String } -> view::KeyImportView {
        permission: Permission::Keys, scope: Ward, audit: Handler, exposure: Browser, example: { "keys": "" },
    }
    /// Returns a `device_keys.json` for these devices, or for all if the list is empty.
    KeysExport { devices: Vec<String> } -> view::KeyFile {
        permission: Permission::Keys, scope: Ward, audit: Handler, exposure: Browser,
        example: { "devices": ["h_p"] },
    }
    /// Assigns an unassigned MQTT monitor to a patient.
    KeysAssign { device: String, patient: String } -> Vec<view::KeyView> {
        permission: Permission::Pair, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "device": "h_p", "patient": "P001" },
    }
    /// Lists the gateway's own keys.
    OwnKeys {} -> Vec<view::OwnKeyView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Rotates the gateway's own keys. Needs a working backup unless `without_backup` is set.
    RotateOwnKeys {
        keys: Vec<KeyName>,
        #[serde(default)]
        without_backup: bool,
    } -> view::RotationView {
        permission: Permission::Keys, scope: Ward, audit: Handler, exposure: Local, wait_ms: 3 * MINUTE,
        example: { "keys": ["group"] },
    }
    /// Lists the device certificates.
    Certificates {} -> Vec<view::CertificateView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Renews a device's certificate.
    RotateCertificate {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        device: String,
    } -> view::CertificateView {
        permission: Permission::Equip, scope: Ward, audit: Audit::Provisioning, exposure: Browser,
        wait_ms: 3 * MINUTE, example: { "device": "W" },
    }
    /// Sets a wearable's sampling and upload intervals.
    Settings {
        /// The wearable, by name or start of UUID.
        name: String,
        /// How often it shall measure, in milliseconds.
        sample_ms: u32,
        /// How often it shall send, in milliseconds.
        upload_ms: u32,
    } -> view::SettingsView {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser,
        example: { "name": "W", "sample_ms": 1000, "upload_ms": 1000 },
    }
    /// Sets wearables' clocks to the gateway's time.
    SetClock {
        /// The wearable, by name or start of UUID; absent: all that have no time.
        name: Option<String>,
    } -> Vec<view::ClockSet> {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser, example: { "name": "W" },
    }
    /// Requests a live waveform. Its samples arrive as events.
    Waveform {
        /// The wearable, by name or start of UUID.
        name: String,
        /// The signal, by name.
        signal: String,
        /// For how long; 0: stop.
        seconds: u16,
    } -> view::WaveformAsked {
        permission: Permission::See, scope: Scope::Client { kind: "wearable", name }, audit: Handler,
        exposure: Browser, example: { "name": "W", "signal": "ecg", "seconds": 1 },
    }
    /// Publishes a firmware image.
    PublishFirmware {
        /// Header and body, in hexadecimal.
        image: String,
        /// The maker's public key, in hexadecimal.
        key: Option<String>,
        /// The wearables to try it on, by name or start of UUID; absent: it is for all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        only: Vec<String>,
    } -> view::ImageView {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser,
        example: { "image": "", "key": null },
    }
    /// Lists the firmware images.
    Firmware {} -> Vec<view::ImageView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Withdraws a firmware image and returns its number.
    WithdrawFirmware { image: u32 } -> u32 {
        permission: Permission::Equip, scope: Ward, audit: Handler, exposure: Browser, example: { "image": 1 },
    }
    /// Cancels a pairing code, and returns whether it was open.
    CancelOffer { code: String } -> bool {
        permission: Permission::Pair, scope: Ward, audit: Handler, exposure: Browser,
        example: { "code": "ABC-DEF-GH2" },
    }
    /// Sends an emergency or announcement, and waits for receipts.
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
    } -> view::AlertReport {
        permission: Permission::Alert, scope: Ward, audit: Handler, exposure: Browser, wait_ms: *wait_ms,
        example: { "text": "x", "to": null, "wait_ms": 0, "expires_ms": 1000, "cancels": null },
    }
    /// Lists the caller's conversations without their messages, unanswered first.
    Conversations {} -> Vec<view::ConversationView> {
        permission: Permission::Consult, scope: Ward, audit: Handler, exposure: Polled, example: {},
    }
    /// Returns messages of a conversation and marks them as read.
    Messages {
        patient: String,
        /// How many at most, up to 200: the last ones.
        last: u32,
        /// Only those before this number.
        before: Option<u64>,
    } -> view::ConversationView {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Polled,
        example: { "patient": "P001", "last": 9 },
    }
    /// Sends a message to a patient.
    Message {
        patient: String,
        /// What they will read.
        text: String,
        /// A UUID that who asks has drawn: asked again with it, nothing is sent twice.
        id: String,
        /// The name of the file that `Attach` has brought under this id.
        attachment: Option<String>,
        /// Longest wait until it is on the patient's computer.
        #[serde(default)]
        wait_ms: u64,
    } -> view::MessageView {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Browser,
        wait_ms: *wait_ms,
        example: { "patient": "P001", "text": "x", "id": "00000000-0000-4000-8000-000000000001" },
    }
    /// Uploads part of an attachment, and returns the offset to continue from.
    Attach {
        patient: String,
        /// As in `Message`.
        id: String,
        /// Bytes of the whole file.
        size: u64,
        /// Where this piece begins.
        offset: u32,
        /// The piece in base64: a multiple of 32 KiB or the last, up to 1 MiB.
        data: String,
    } -> u32 {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "id": "00000000-0000-4000-8000-000000000001", "size": 9, "offset": 0, "data": "" },
    }
    /// Returns up to 1 MiB of an attachment.
    Attachment {
        patient: String,
        /// The message's number.
        message: u64,
        /// From where.
        #[serde(default)]
        offset: u32,
    } -> view::PieceView {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Polled,
        example: { "patient": "P001", "message": 1 },
    }
    /// Withdraws the caller's own message.
    Withdraw {
        patient: String,
        /// The message's number.
        message: u64,
    } -> view::MessageView {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "message": 1 },
    }
    /// Marks a patient's read messages as needing no answer, and returns their count.
    NeedsNoAnswer { patient: String } -> usize {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001" },
    }
    /// Lists the grants of access to patients.
    Access {} -> Vec<view::AccessView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Grants access to a patient. After the first grant, only staff with a grant see that patient.
    GrantAccess {
        /// A member of the staff, or `token 3`.
        name: String,
        patient: String,
    } -> view::AccessView {
        permission: Permission::Give, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "name": "nobody", "patient": "P001" },
    }
    /// Revokes a grant.
    RevokeAccess {
        /// As in `GrantAccess`.
        name: String,
        patient: String,
    } -> view::AccessView {
        permission: Permission::Give, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "name": "nobody", "patient": "P001" },
    }
    /// Makes a patient visible to the whole ward again.
    OpenAccess { patient: String } -> view::AccessView {
        permission: Permission::Give, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001" },
    }
    /// Gives the caller access for an hour, and notifies the patient.
    EmergencyAccess {
        patient: String,
        /// Why, for the patient and the journal.
        reason: String,
    } -> view::AccessView {
        permission: Permission::Consult, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "reason": "" },
    }
    /// Lists stored samples, newest first.
    Vitals {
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
    } -> Vec<SampleView> {
        permission: Permission::See, scope: Patient(patient), audit: Read(Shown::Vitals), exposure: Browser,
        example: { "patient": "P001", "last": 1 },
    }
    /// Starts to export a patient's record and returns the first part. `files` includes attachments.
    Export { patient: String, since_ms: Option<u64>, until_ms: Option<u64>, files: bool } -> view::ExportPart {
        permission: Permission::Record, scope: Patient(patient), audit: Handler, exposure: Local,
        wait_ms: 10 * MINUTE, example: { "patient": "P001", "files": true },
    }
    /// Returns the next part of an export.
    ExportMore { patient: String, export: u64 } -> view::ExportPart {
        permission: Permission::Record, scope: Patient(patient), audit: Handler, exposure: Local,
        wait_ms: 10 * MINUTE, example: { "patient": "P001", "export": 1 },
    }
    /// Returns a page of a FHIR search: `resources`, and in `next` the following `_page`.
    Fhir {
        /// Of which resources.
        kind: Kind,
        patient: Option<String>,
        /// Names and values, as in an address.
        #[serde(default)]
        parameters: Vec<(String, String)>,
    } -> view::FhirPage {
        permission: if *kind != Kind::AuditEvent { Permission::See } else { Permission::Export },
        scope: Scope::of(patient.as_deref()), audit: Audit::of_fhir(*kind, patient.is_some()),
        exposure: Browser, example: { "kind": "Patient" },
    }
    /// Reports what an erasure would delete. With `confirmed`, deletes it permanently.
    Erase { patient: String, confirmed: bool } -> view::ErasureView {
        permission: Permission::Forget, scope: Patient(patient), audit: Handler, exposure: Local,
        wait_ms: 10 * MINUTE, example: { "patient": "P001", "confirmed": false },
    }
    /// Runs one step of the store's housekeeping.
    Compact {} -> view::Compacted {
        permission: Permission::Maintain, scope: Ward, audit: Handler, exposure: Local, example: {},
    }
    /// Lists the retention holds.
    Holds {} -> Vec<view::HoldView> {
        permission: Permission::Maintain, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Sets or lifts a retention hold.
    Hold {
        patient: String,
        /// Whether nothing of them may be thinned out or deleted.
        held: bool,
    } -> Vec<view::HoldView> {
        permission: Permission::Maintain, scope: Patient(patient), audit: Handler, exposure: Browser,
        example: { "patient": "P001", "held": true },
    }
    /// Revokes a client and returns its id.
    Revoke {
        /// `patient` or `wearable`.
        kind: String,
        /// Its id, name or start of UUID.
        name: String,
        /// It is lost: if a wearable turns up, what it has not sent goes into no record.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        lost: bool,
    } -> String {
        permission: Permission::Pair, scope: Scope::Client { kind, name }, audit: Handler, exposure: Browser,
        example: { "kind": "wearable", "name": "W" },
    }
    /// Makes this copy the primary, and returns the time in RFC 3339.
    TakeOver {} -> String {
        permission: Permission::Maintain, scope: Ward, audit: Handler, exposure: Local, wait_ms: MINUTE,
        example: {},
    }
    /// Stops the gateway, and with it all monitoring.
    Stop {} -> () {
        permission: Permission::Maintain, scope: Ward, audit: Handler, exposure: Local, example: {},
    }
    /// Lists journal events, newest first.
    Journal {
        /// How many at most.
        last: u32,
    } -> Vec<view::EntryView> {
        permission: Permission::Export, scope: Ward, audit: Handler, exposure: Browser, example: { "last": 1 },
    }
    /// Lists the recent events that the console shows.
    RecentEvents {} -> Vec<view::EntryView> {
        permission: Permission::Export, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Verifies the journal's hash chain.
    VerifyJournal {} -> view::JournalProof {
        permission: Permission::Export, scope: Ward, audit: Handler, exposure: Browser, wait_ms: 60 * MINUTE,
        example: {},
    }
    /// Searches the journal. Returns `rows`, and in `before` where to continue.
    AuditList {
        #[serde(default)]
        filter: Filter,
        /// Only those before this number.
        before: Option<u64>,
        /// How many at most.
        last: u32,
    } -> view::AuditMatches {
        permission: Permission::Export, scope: Ward, audit: Handler, exposure: Browser, example: { "last": 1 },
    }
    /// Returns a page of the stored journal and its Merkle tree.
    AuditRows {
        /// After this number.
        after: u64,
    } -> view::AuditPage {
        permission: Permission::Export, scope: Ward, audit: Handler, exposure: Local, example: { "after": 0 },
    }
    /// Returns a signed head of the Merkle tree.
    AuditHead {
        /// Of so many rows; absent: of all.
        size: Option<u64>,
    } -> view::HeadView {
        permission: Permission::Export, scope: Ward, audit: Handler, exposure: Local, example: {},
    }
    /// Deletes journal rows that are in a verified archive.
    AuditArchive {
        /// Up to this one.
        last: u64,
        /// The root of the file's head, in hexadecimal.
        root: String,
        /// Also those that a reader outside has not dealt with.
        #[serde(default)]
        even_unread: bool,
    } -> () {
        permission: Permission::Backup, scope: Ward, audit: Handler, exposure: Local, wait_ms: 60 * MINUTE,
        example: { "last": 1, "root": "" },
    }
    /// Returns the next rows of a stream for an external reader.
    Follow {
        /// The reader's name; the gateway remembers how far it is.
        reader: String,
        stream: Stream,
        /// The number up to which the reader has dealt with all; absent: as far as the gateway remembers.
        done: Option<u64>,
        /// How many at most.
        limit: u32,
        /// Longest wait for the next, where there is none yet.
        wait_ms: u64,
    } -> Vec<view::Row> {
        permission: Permission::Export, scope: Ward,
        audit: if *stream == Stream::Samples { Read(Shown::Samples) } else { Handler }, exposure: Local,
        wait_ms: *wait_ms,
        example: { "reader": "r", "stream": "journal", "done": null, "limit": 1, "wait_ms": 0 },
    }
    /// Returns the backup's status.
    Backup {
        /// When this copy was made or tried; 0: at once.
        #[serde(default)]
        copy: u64,
        /// Longest wait for that.
        #[serde(default)]
        wait_ms: u64,
    } -> view::BackupView {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, wait_ms: *wait_ms,
        example: {},
    }
    /// Starts a backup. Returns the number to wait for with `backup`.
    BackUp {
        /// Where copies are kept from now on, an absolute path; absent: where they are.
        folder: Option<String>,
    } -> u64 {
        permission: Permission::Backup, scope: Ward, audit: Handler, exposure: Browser,
        example: { "folder": null },
    }
    /// Returns the replica's status, if there is a replica.
    Second {} -> Option<view::SecondView> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Returns when another copy became the primary, if one has. Does not wait for the disk.
    ReplacedSince {} -> Option<String> {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, example: {},
    }
    /// Adds the replica that shows this code.
    AddSecond {
        /// Its name or address, with a port or without.
        address: String,
        /// What it shows.
        code: String,
    } -> Option<view::SecondView> {
        permission: Permission::Backup, scope: Ward, audit: Handler, exposure: Local, wait_ms: MINUTE,
        example: { "address": "", "code": "" },
    }
    /// Removes the replica, and returns whether it could be notified.
    RemoveSecond {} -> bool {
        permission: Permission::Backup, scope: Ward, audit: Handler, exposure: Local, wait_ms: MINUTE, example: {},
    }
    /// Returns the recovery key, until the gateway has deleted its copy.
    RecoveryKey {
        /// Make another one.
        new: bool,
    } -> view::RecoveryKeyView {
        permission: Permission::Backup, scope: Ward, audit: Handler, exposure: Local, example: { "new": false },
    }
    /// Returns the shift handover as an HTML page.
    Handover {
        /// Since when, in milliseconds since 1970.
        since_ms: u64,
        /// In German.
        #[serde(default)]
        german: bool,
    } -> String {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Browser, wait_ms: 10 * MINUTE,
        example: { "since_ms": 0 },
    }
    /// Returns or changes where the web interface is served.
    Web {
        /// Make a link that signs in who asks, once.
        #[serde(default)]
        link: bool,
        /// Whether browsers of the clinic's network are let in from now on; absent: as it is.
        network: Option<bool>,
    } -> view::PagesView {
        permission: if !link && network.is_none() { Permission::See } else { Permission::Open }, scope: Ward,
        audit: Handler, exposure: Local, example: {},
    }
    /// Deletes the gateway's copy of the recovery key.
    ForgetRecoveryKey {} -> () {
        permission: Permission::Backup, scope: Ward, audit: Handler, exposure: Local, example: {},
    }
    /// Streams events, one per line, until the connection closes.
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
    } -> () {
        permission: Permission::See, scope: Ward, audit: Handler, exposure: Local, example: {},
    }
    /// Lists what is still open for a patient, and what a discharge would do.
    PreviewDischarge { patient: String } -> Vec<crate::messages::Message> {
        permission: Permission::See, scope: Patient(patient), audit: Read(Shown::Details), exposure: Browser,
        example: { "patient": "P001" },
    }
}
