//! The clap definitions of all commands.

use std::{path::PathBuf, time::Duration};

use clap::{Subcommand, builder::BoolishValueParser};
use gateway_console::observed::ObservationArgs;
use gateway_model::arguments::Stream;
use gateway_ward::alerts::DEFAULT_EMERGENCY_LIFETIME;
use host::command_line::parse_duration;
use protocol::{id::PatientId, pairing::code::PairingCode, waveform::Signal};

use super::{
    AccessCommand, ChannelArgs, CommonArgs, EraseArgs, ExportArgs, HoursArgs, MessageArgs, MessagesArgs,
    alarms::{AlarmCommand, LimitArgs},
    appliance::HotspotCommand,
    broker::BrokerCommand,
    keys::KeysCommand,
    legacy::LegacyCommand,
    limit_preview::LimitsCommand,
    patient::PatientCommand,
    proof::AlertsCommand,
    provision::{CertCommand, ProvisionCommand},
    rotate::{DatabaseKeyCommand, StoppedGatewayArgs},
    run::SettingArgs,
    selectors::{PatientSelector, WearableSelector},
    staff::{StaffCommand, Switch, TokenCommand},
    time_args::{Moment, parse_moment},
    waveform::{parse_seconds, parse_signal},
    wearables::FirmwareCommand,
};

/// The subcommands of `gateway`.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Open the ward console in this terminal.
    Console {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Print plain text instead of the full-screen console, for screen readers and basic terminals.
        #[arg(long)]
        plain: bool,
    },
    /// Open the web interface with a one-time sign-in link.
    Web {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Allow browsers on the clinic's network, and print setup instructions; `--network=no` turns this off.
        #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
        network: Option<bool>,
    },
    /// Write a printable shift handover report.
    Handover {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The start of the reporting period: 8h (ago), 14:00.
        #[arg(long, value_name = "T", default_value = "8h", value_parser = parse_moment)]
        since: Moment,
        /// The HTML file to write, or - for standard output.
        #[arg(long = "out", alias = "html", value_name = "FILE")]
        html: PathBuf,
        /// Write the report in German.
        #[arg(long)]
        german: bool,
    },
    /// Show addresses, connections, storage and warnings.
    Status {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Admit, edit, move and discharge patients.
    #[command(subcommand)]
    Patient(PatientCommand),
    /// Show or set the clinic's name and telephone number. Patients see them in their app.
    Clinic {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The clinic's name.
        #[arg(long)]
        name: Option<String>,
        /// The clinic's telephone number.
        #[arg(long)]
        phone: Option<String>,
    },
    /// Manage staff members and their PINs. Lists them by default.
    #[command(args_conflicts_with_subcommands = true)]
    Staff {
        /// The subcommand; `list` by default.
        #[command(subcommand)]
        verb: Option<StaffCommand>,
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Set a staff member's weekly duty rota. Lists the rotas by default.
    Rota(HoursArgs),
    /// Set quiet hours for an off-duty staff member's phone. Lists them by default.
    Quiet(HoursArgs),
    /// Manage alarm notifications by Telegram, ntfy or email. Lists the channels by default.
    #[command(visible_alias = "notifications")]
    Channel(ChannelArgs),
    /// Put a staff member on or off duty. Applies to the ward or to one patient.
    Duty {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The staff member's name.
        name: String,
        /// The duty state. Without --patient, off ends all of their duties.
        switch: Switch,
        /// Change duty for this patient only.
        #[arg(long, value_name = "PATIENT")]
        patient: Option<String>,
    },
    /// Manage access tokens for other programs.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Show patients' current vitals and alarms. Covers those with a paired app or device.
    Patients {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Add the connection time, and every value with its quality.
        #[arg(long)]
        wide: bool,
    },
    /// List devices with connection, battery and last data.
    #[command(visible_alias = "devices")]
    Wearables {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Add columns for intervals, link quality, buffered samples and firmware.
        #[arg(long)]
        wide: bool,
    },
    /// List active alarms and who has accepted them.
    Alarms {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// List the last N alarms, including resolved ones, newest first.
        #[arg(long, value_name = "N")]
        past: Option<u32>,
        /// List only this patient's alarms, including resolved ones.
        #[arg(long)]
        patient: Option<String>,
        /// Show alarm counts and response times per shift for the last 7 days.
        #[arg(long, conflicts_with_all = ["past", "patient"])]
        by_shift: bool,
    },
    /// Accept or escalate an alarm, or show its history.
    #[command(subcommand)]
    Alarm(AlarmCommand),
    /// Silence alarms temporarily. A new urgent alarm still sounds.
    Silence {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// How long to silence alarms, at most 2m; 0s ends the silence.
        #[arg(long = "for", value_name = "TIME", default_value = "2m", value_parser = parse_duration)]
        time: Duration,
    },
    /// Show or change a patient's alarm limits.
    #[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
    #[command(arg = super::added_flags::yes("Set risky limits without asking"))]
    Limits {
        /// An optional subcommand, run instead of showing or changing limits.
        #[command(subcommand)]
        verb: Option<LimitsCommand>,
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        #[arg(required = true)]
        patient: Option<String>,
        /// The new alarm limits.
        #[command(flatten)]
        limits: LimitArgs,
    },
    /// Record observations of a patient. NEWS2 needs them for the values that no device measures.
    #[command(arg = super::added_flags::at())]
    Observe {
        /// Selects the gateway, and the staff member who made the observations.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The observed values.
        #[command(flatten)]
        typed: ObservationArgs,
        /// Withdraw a mistaken observation; `gateway news2 PATIENT` shows its number.
        #[arg(long, value_name = "NUMBER", conflicts_with = "ObservationArgs")]
        withdraw: Option<u64>,
    },
    /// Show early warning scores (NEWS2) and the response due. Scores all patients, one patient, or each row of a CSV
    /// file.
    #[command(name = "news2")]
    News2 {
        /// Gateway selection and output options. Scoring a CSV file needs no gateway.
        #[command(flatten)]
        common: CommonArgs,
        /// A patient id, or a CSV file with the columns rr, spo2, scale, on_o2, sbp, pulse, acvpu, temp_c.
        #[arg(value_name = "PATIENT|FILE.csv")]
        what: Option<String>,
        /// Set the patient's oxygen saturation scale, as a clinician's order. Scale 2 is for a target of 88 to 92 %.
        #[arg(long, value_name = "1|2", value_parser = clap::value_parser!(u8).range(1..=2))]
        scale: Option<u8>,
    },
    /// List emergencies and announcements with their receipts. Also exports and verifies proofs of delivery.
    #[command(args_conflicts_with_subcommands = true)]
    Alerts {
        /// An optional subcommand, run instead of listing alerts.
        #[command(subcommand)]
        verb: Option<AlertsCommand>,
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Number of alerts to list, newest first.
        #[arg(long, default_value_t = 20)]
        last: u32,
    },
    /// Send a test broadcast, which patients do not see. Exits with status 3 if some were not reached.
    Drill {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// How long to wait for receipts.
        #[arg(long, default_value = "10s", value_parser = parse_duration)]
        wait: Duration,
    },
    /// List refused connections and the check that failed.
    Refusals {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Number of refusals to list, newest first.
        #[arg(long, default_value_t = 50)]
        last: usize,
    },
    /// Disconnect all patient apps. They receive no emergency alerts until they reconnect; wearables stay connected.
    DisconnectAll {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Provision patient apps and wearables by QR code. Works singly or in batches, and issues each a certificate.
    #[command(subcommand)]
    Provision(ProvisionCommand),
    /// List, rotate or revoke device certificates.
    #[command(subcommand)]
    Cert(CertCommand),
    /// Manage the keys of the gateway and of MQTT monitors.
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Set up a Mosquitto broker for MQTT monitors.
    #[command(subcommand)]
    Broker(BrokerCommand),
    /// List, import and assign legacy Pico devices.
    #[command(subcommand)]
    Legacy(LegacyCommand),
    /// Pair a patient app or wearable with a typed code. The code is valid for 10 minutes and 3 attempts.
    Pair {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Pair a wearable for the patient, instead of the patient app.
        #[arg(long)]
        wearable: bool,
        /// The patient to pair the client for.
        #[command(flatten)]
        whose: PatientSelector,
        /// Replace the patient's currently paired app. To replace a wearable, use `gateway revoke` and pair the new
        /// one.
        #[arg(long, conflicts_with = "wearable")]
        replace: bool,
        /// The pairing code that the device displays.
        #[arg(long, requires = "wearable")]
        code: Option<PairingCode>,
        /// The Wi-Fi network for the wearable; its passphrase is read from standard input.
        #[arg(long, value_name = "SSID", requires = "wearable")]
        network: Option<String>,
        /// The Wi-Fi network is open, with no passphrase.
        #[arg(long, requires = "network")]
        open_network: bool,
        /// Number of pairing codes to create, for load tests.
        #[arg(long, requires = "wearable", conflicts_with = "code", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1000))]
        count: u16,
    },
    /// Invite a patient to pair their app from home. The invitation has the gateway's address and a code that is valid
    /// for a day.
    Invite {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: PatientId,
        /// Replace the patient's currently paired app.
        #[arg(long)]
        replace: bool,
        /// Send the patient's earlier conversation to the phone that uses this invitation.
        #[arg(long)]
        restore_conversation: bool,
        /// Write a printable invitation to this HTML file.
        #[arg(long = "out", alias = "print", value_name = "FILE")]
        print: Option<PathBuf>,
        /// How long the code is valid; at most 7d.
        #[arg(long, default_value = "1d", value_parser = parse_duration)]
        valid: Duration,
    },
    /// Set how often a wearable measures and sends: 1s (live), or 30s to 5m.
    ///
    /// To see the current intervals: gateway wearables --wide
    #[command(visible_alias = "intervals")]
    Settings {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The wearable's name, or several names separated by commas.
        #[arg(value_name = "WEARABLE", required_unless_present_any = ["wearable", "all"])]
        which: Option<String>,
        /// Select the wearable by name or UUID prefix, instead of the positional argument.
        #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "which")]
        wearable: Option<String>,
        /// Apply to all paired wearables. Legacy devices and MQTT monitors cannot be configured.
        #[arg(long, conflicts_with_all = ["which", "wearable"])]
        all: bool,
        /// The interval between samples [default: unchanged, but at most --upload].
        #[arg(long, value_parser = parse_duration)]
        sample: Option<Duration>,
        /// The interval between uploads [default: unchanged, but at least --sample].
        #[arg(long, value_parser = parse_duration)]
        upload: Option<Duration>,
        /// Do not ask for confirmation when --all or a list of names lengthens intervals.
        #[arg(long)]
        yes: bool,
    },
    /// Reset wearable clocks to the gateway's time. Needed when a wrong clock left a wearable's stored time ahead of
    /// the gateway's.
    SetClock {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The wearable's name [default: all connected wearables without a valid time].
        #[arg(value_name = "WEARABLE")]
        which: Option<String>,
        /// Select the wearable by name or UUID prefix, instead of the positional argument.
        #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "which")]
        wearable: Option<String>,
    },
    /// Stream a wearable's live waveform, without storing it. Exits with status 3 if samples are missing.
    #[command(arg = super::added_flags::format("Print a table with one header row, the patient and each sample's time"))]
    Waveform {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The wearable to stream from.
        #[command(flatten)]
        which: WearableSelector,
        /// The signal: ecg, ppg-infrared, ppg-red, acceleration-x, acceleration-y, acceleration-z or pulse [default:
        /// ecg; pulse for a legacy device].
        #[arg(long, value_parser = parse_signal)]
        signal: Option<Signal>,
        /// How long to stream, in seconds.
        #[arg(long, default_value = "10", value_parser = parse_seconds)]
        seconds: u16,
        /// Print CSV, one sample per line.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Publish firmware for wearables.
    #[command(subcommand)]
    Firmware(FirmwareCommand),
    /// Broadcast a full-screen emergency to patients. Waits for receipts, and exits with status 3 if some are missing.
    ///
    /// Patients without a paired app are listed, and staff must contact them directly. They affect the exit status only
    /// with --to: an alert to all can exit with 0 without reaching them. With --json they are in the field
    /// `no_computer`.
    #[command(visible_alias = "broadcast")]
    Alert {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The text shown to patients.
        #[arg(required_unless_present = "cancel")]
        text: Option<String>,
        /// The recipients: all, or patient ids separated by commas.
        #[arg(long, default_value = "all")]
        to: String,
        /// Cancel an earlier emergency or announcement, by id or unique id prefix. The text is then optional.
        #[arg(long, value_name = "ID", conflicts_with = "to")]
        cancel: Option<String>,
        /// How long to wait for receipts.
        #[arg(long, default_value = "10s", value_parser = parse_duration)]
        wait: Duration,
        /// How long offline patients can still receive the alert.
        #[arg(long, default_value = DEFAULT_EMERGENCY_LIFETIME, value_parser = parse_duration)]
        expires: Duration,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Send a confidential message or an announcement. Unlike an emergency, it does not interrupt the patient.
    ///
    /// A message to one patient (gateway message P001 "TEXT", or --to P001) goes into their conversation, and they can
    /// reply. The exit status is 0 once it is stored, even if they are offline. A message to all or several patients is
    /// an announcement, which ALL STAFF CAN READ; its exit status is as for an emergency.
    Message(MessageArgs),
    /// List conversations, or read a patient's messages. The patient sees that they were read, and the journal records
    /// by whom.
    Messages(MessagesArgs),
    /// Manage care teams, or take emergency access. Lists who has access by default.
    #[command(args_conflicts_with_subcommands = true)]
    Access {
        /// The subcommand; `list` by default.
        #[command(subcommand)]
        verb: Option<AccessCommand>,
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show a patient's stored vitals, newest first. Lists the last samples received, or those taken in a time range.
    #[command(arg = super::added_flags::format("Print measured and typed values as one table"))]
    Vitals {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient whose vitals to show.
        #[command(flatten)]
        whose: PatientSelector,
        /// Maximum number of samples [default: 10, or all in the time range].
        #[arg(long)]
        last: Option<u32>,
        /// Show samples taken from this time on: 8h (ago), 14:00, 2026-12-20, "2026-12-20 14:00".
        #[arg(long, value_name = "T", value_parser = parse_moment)]
        since: Option<Moment>,
        /// Show samples taken before this time; a date without a time includes that whole day.
        #[arg(long, value_name = "T", value_parser = parse_moment)]
        until: Option<Moment>,
        /// Show every measured quantity with its quality.
        #[arg(long, conflicts_with_all = ["csv", "json"])]
        all: bool,
        /// Print CSV, with one column per quantity.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Import patients, staff or a rota from a CSV file, after a preview.
    Import(super::ImportArgs),
    /// Export a patient's record as HTML, CSV, XLSX, JSON or FHIR. Exits with status 3 if part of it is damaged
    /// or still being written.
    Export(ExportArgs),
    /// Permanently erase a discharged patient's record. Exits with status 3 if data remains on the disk, in the backup
    /// or on the replica.
    Erase(EraseArgs),
    /// Compact stored samples now. This is optional: it happens automatically an hour after they arrive.
    Compact {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Exempt a patient's vitals from the retention period. Without a patient, lists the holds.
    Hold {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: Option<PatientId>,
        /// Release the hold, so that the retention period applies again.
        #[arg(long, requires = "patient")]
        release: bool,
    },
    /// Show the journal: what happened, who did it, and when.
    Journal {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Number of journal rows to list, newest first.
        #[arg(long, default_value_t = 50)]
        last: u32,
        /// Verify that no journal row was changed or removed, instead of listing.
        #[arg(long, conflicts_with = "last")]
        verify: bool,
    },
    /// Search, export and verify the journal. It also shows who read which data.
    #[command(subcommand)]
    Audit(super::audit::AuditCommand),
    /// Stream events or samples as JSON lines. Resumes where this reader last stopped.
    Follow {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// A name for the consuming system; the gateway stores its position under this name.
        #[arg(long, value_name = "NAME")]
        reader: String,
        /// The stream to follow.
        #[arg(long, value_enum, default_value_t = Stream::Journal)]
        stream: Stream,
        /// Start after this row number instead of at the reader's stored position.
        #[arg(long, value_name = "N")]
        after: Option<u64>,
        /// Exit when there are no new rows, instead of waiting.
        #[arg(long)]
        once: bool,
    },
    /// Revoke a paired or provisioned patient app or device.
    Revoke(super::revoke::RevokeArgs),
    /// Show replication status, or set up a replica. Exits with status 3 if the replica is out of sync.
    #[command(args_conflicts_with_subcommands = true, visible_alias = "replica")]
    Second {
        /// An optional subcommand, run instead of showing the replication status.
        #[command(subcommand)]
        verb: Option<super::ReplicaCommand>,
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Fail over: make this machine the primary. Run it on the replica or on a superseded primary.
    #[command(visible_alias = "failover")]
    TakeOver {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Do not ask for confirmation, even if the other machine may still be running.
        #[arg(long)]
        yes: bool,
    },
    /// Show the backup's status, or set up automatic backups.
    Backup {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Back up to this directory from now on. Use another disk, such as a USB drive.
        #[arg(value_name = "DIR")]
        folder: Option<PathBuf>,
        /// Back up now, and wait until it finishes.
        #[arg(long)]
        now: bool,
    },
    /// Restore a gateway from its backup. Needs no running gateway.
    #[command(arg = super::added_flags::erased())]
    Restore {
        /// The directory that contains the backup.
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// The data directory to restore into [default: the gateway's default data directory].
        #[arg(long, value_name = "NEW")]
        data_dir: Option<PathBuf>,
        /// Use - to read the recovery key from standard input [default: prompt].
        #[arg(long, value_name = "-", value_parser = ["-"])]
        recovery_key: Option<String>,
        /// Open the backup read-only for other commands, without restoring it. Safe beside a running gateway.
        #[arg(long = "try", conflicts_with = "data_dir")]
        only_look: bool,
        /// Print the result as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Show the recovery key, which unlocks the backup. It is shown only once.
    RecoveryKey {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Generate a new recovery key; only the new key unlocks later backups.
        #[arg(long)]
        new: bool,
    },
    /// Stop the gateway. No patients are monitored until it is started again.
    Stop {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Install the gateway as a service. It then starts at boot and restarts after a failure.
    Install {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Install a user service, which needs no password, instead of a system service.
        #[arg(long)]
        user: bool,
        /// The service's settings; those of the last start by default.
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Open or close an appliance's Wi-Fi setup hotspot.
    Hotspot {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The hotspot action.
        #[arg(default_value = "status")]
        what: HotspotCommand,
        /// Open the hotspot even if that may disconnect patients.
        #[arg(long)]
        yes: bool,
    },
    /// Write an appliance's label, with its hotspot passphrase.
    Label {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The SVG file to create (62 x 29 mm); it must not exist yet.
        #[arg(long, value_name = "FILE.svg", required_unless_present = "file")]
        out: Option<PathBuf>,
        /// The label file, as a positional alternative to --out.
        #[arg(hide = true, conflicts_with = "out")]
        file: Option<PathBuf>,
    },
    /// Remove the gateway's service; all data is kept.
    Uninstall {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Re-encrypt a stopped gateway's database with a new key. The same as gateway keys rotate database.
    RotateDatabaseKey(StoppedGatewayArgs),
    /// Choose how a stopped gateway's database key is protected. Also rotates the key.
    #[command(subcommand)]
    DatabaseKey(DatabaseKeyCommand),
    /// Test a wearable against correct and faulty gateways. They are simulated, so no running gateway is needed.
    CheckDevice(check_device::CheckArgs),
    /// Check and time the cryptography with known-answer tests. Needs no running gateway.
    Selftest {
        /// Print the result as JSON.
        #[arg(long)]
        json: bool,
        /// Add a column with each primitive's sizes in bytes.
        #[arg(long)]
        wide: bool,
    },
    /// Check HL7 messages, and list and assign the bedside monitors that send them.
    #[command(subcommand)]
    Hl7(super::hl7::Hl7Command),
    /// Show or set a patient's measurement plan, such as a daily blood pressure and weight.
    Plan(super::plan::PlanArgs),
}
