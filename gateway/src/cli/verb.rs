//! The verbs as they are typed.

use std::{path::PathBuf, time::Duration};

use clap::{Subcommand, builder::BoolishValueParser};
use gateway_console::observed::Typed;
use gateway_model::arguments::Stream;
use gateway_ward::alerts::LIFE_TYPED;
use host::command_line::parse_duration;
use protocol::{id::PatientId, pairing::code::PairingCode, waveform::Signal};

use super::{
    AccessVerb, ChannelArgs, Common, EraseArgs, ExportArgs, HoursArgs, MessageArgs, MessagesArgs,
    alarms::{AlarmVerb, TypedLimits},
    appliance::HotspotVerb,
    broker::BrokerVerb,
    keys::KeysVerb,
    legacy::LegacyVerb,
    moment::{Moment, parse_moment},
    patient::PatientVerb,
    proof::AlertsVerb,
    provision::{CertVerb, ProvisionVerb},
    rehearsal::LimitsVerb,
    rotate::{DatabaseKeyVerb, Stopped},
    run::SettingArgs,
    staff::{StaffVerb, Switch, TokenVerb},
    waveform::{parse_seconds, parse_signal},
    wearables::FirmwareVerb,
    whom::{Which, Whose},
};

/// What can be asked of a running gateway, and of this program.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Show the ward's screen in this terminal.
    Console {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Print sentences, for screen readers and old terminals.
        #[arg(long)]
        plain: bool,
    },
    /// Show the ward in a browser, or print a link that signs you in there once.
    Web {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Let phones and other computers on the clinic's network in, too, and say how; `--network=no` ends that.
        #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
        network: Option<bool>,
    },
    /// Write what the next shift has to know of each patient, as a page to print.
    Handover {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Since when: 8h (ago), 14:00.
        #[arg(long, value_name = "T", default_value = "8h", value_parser = parse_moment)]
        since: Moment,
        /// Where to: a file, or - for standard output.
        #[arg(long = "out", alias = "html", value_name = "FILE")]
        html: PathBuf,
        /// In German.
        #[arg(long)]
        german: bool,
    },
    /// Show addresses, storage, who is there.
    Status {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Admit patients, move them, discharge them.
    #[command(subcommand)]
    Patient(PatientVerb),
    /// Say what the clinic is called, and its telephone number: patients see it on their screens.
    Clinic {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Its name.
        #[arg(long)]
        name: Option<String>,
        /// Its telephone number.
        #[arg(long)]
        phone: Option<String>,
    },
    /// Say who works here, and give them a PIN. Alone it lists them.
    #[command(args_conflicts_with_subcommands = true)]
    Staff {
        /// What to do.
        #[command(subcommand)]
        verb: Option<StaffVerb>,
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Say when somebody comes on duty and goes, week by week. Alone it lists the rotas.
    Rota(HoursArgs),
    /// Say when somebody's phone stays quiet while they are off duty. Alone it lists those hours.
    Quiet(HoursArgs),
    /// Bring alarms to phones: by Telegram, ntfy or mail. Alone it lists the channels.
    Channel(ChannelArgs),
    /// Say who is on duty, for the ward or for a single patient.
    Duty {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Who.
        name: String,
        /// On, or off: without a patient, for nobody any more.
        switch: Switch,
        /// For this patient alone.
        #[arg(long, value_name = "PATIENT")]
        patient: Option<String>,
    },
    /// Let other programs ask, each with a token of its own.
    #[command(subcommand)]
    Token(TokenVerb),
    /// Show the numbers of all who have a computer or a device, and what needs somebody.
    Patients {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// More columns: since when, every value with its quality.
        #[arg(long)]
        wide: bool,
    },
    /// List the patients' devices: which are connected, their batteries, their last data.
    #[command(alias = "devices")]
    Wearables {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// More columns: intervals, link, samples waiting, firmware.
        #[arg(long)]
        wide: bool,
    },
    /// List the alarms about patients that there are, and who has taken them.
    Alarms {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Also those that are over: so many, newest first.
        #[arg(long, value_name = "N")]
        past: Option<u32>,
        /// Those of one patient, also those that are over.
        #[arg(long)]
        patient: Option<String>,
        /// Instead how many called somebody in each shift of the last 7 days, and how soon somebody took them.
        #[arg(long, conflicts_with_all = ["past", "patient"])]
        by_shift: bool,
    },
    /// Take an alarm, pass it on, or see what became of it.
    #[command(subcommand)]
    Alarm(AlarmVerb),
    /// No alarm sounds for a while; a new urgent one does.
    Silence {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// For how long, at most 2m; 0s: there is sound again.
        #[arg(long = "for", value_name = "TIME", default_value = "2m", value_parser = parse_duration)]
        time: Duration,
    },
    /// Show or change the values beyond which there is an alarm about a patient.
    #[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
    #[command(arg = super::added::yes("Set risky limits without asking"))]
    Limits {
        /// What to do instead.
        #[command(subcommand)]
        verb: Option<LimitsVerb>,
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Whose.
        #[arg(required = true)]
        patient: Option<String>,
        /// From now on.
        #[command(flatten)]
        limits: TypedLimits,
    },
    /// Write down what you observed of a patient and no device measures; the early warning score needs it.
    Observe {
        /// Which gateway, and who observed it.
        #[command(flatten)]
        common: Common,
        /// Whom.
        patient: String,
        /// What.
        #[command(flatten)]
        typed: Typed,
        /// Withdraw an observation that was a mistake; `gateway news2 PATIENT` has its number.
        #[arg(long, value_name = "NUMBER", conflicts_with = "Typed")]
        withdraw: Option<u64>,
    },
    /// Show the early warning score (NEWS2) and what it calls for: of all, of a patient, or of each row of a table.
    #[command(name = "news2")]
    News2 {
        /// Which gateway; a table needs none.
        #[command(flatten)]
        common: Common,
        /// A patient, or a table (CSV) with the columns rr, spo2, scale, on_o2, sbp, pulse, acvpu, temp_c.
        #[arg(value_name = "PATIENT|FILE.csv")]
        what: Option<String>,
        /// Judge the patient's oxygen by this scale from now on: 2 for who should have 88 to 92 %. It is a clinician's order.
        #[arg(long, value_name = "1|2", value_parser = clap::value_parser!(u8).range(1..=2))]
        scale: Option<u8>,
    },
    /// List emergencies and announcements, and who has read them; or prove that to others.
    #[command(args_conflicts_with_subcommands = true)]
    Alerts {
        /// What else to do.
        #[command(subcommand)]
        verb: Option<AlertsVerb>,
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// How many, newest first.
        #[arg(long, default_value_t = 20)]
        last: u32,
    },
    /// Try whether an emergency would reach all patients; they see nothing of it. Exit code 3: some were not reached.
    Drill {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Longest wait for answers.
        #[arg(long, default_value = "10s", value_parser = parse_duration)]
        wait: Duration,
    },
    /// List what was refused, and which check failed.
    Refusals {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// How many, newest first.
        #[arg(long, default_value_t = 50)]
        last: usize,
    },
    /// End the sessions of all patients: no emergency reaches them until they return. Wearables go on.
    DisconnectAll {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
    /// Connect a computer or a wearable by the QR code that it shows, one or fifty; it gets a certificate.
    #[command(subcommand)]
    Provision(ProvisionVerb),
    /// List, rotate or revoke devices' certificates.
    #[command(subcommand)]
    Cert(CertVerb),
    /// List and change the gateway's keys; make and keep those of a hospital's devices.
    #[command(subcommand)]
    Keys(KeysVerb),
    /// Set up mosquitto for a hospital's devices.
    #[command(subcommand)]
    Broker(BrokerVerb),
    /// Old devices (Pico boxes): list them, import their keys, give them to patients.
    #[command(subcommand)]
    Legacy(LegacyVerb),
    /// Connect a computer or a wearable by a code that is typed. The code is good for 10 minutes and 3 tries.
    Pair {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Pair a wearable for the patient, instead of the patient's computer.
        #[arg(long)]
        wearable: bool,
        /// Whose.
        #[command(flatten)]
        whose: Whose,
        /// Take the place of the patient's present computer. A wearable is replaced with `gateway revoke` and a new pairing.
        #[arg(long, conflicts_with = "wearable")]
        replace: bool,
        /// The code that the device shows.
        #[arg(long, requires = "wearable")]
        code: Option<PairingCode>,
        /// Give the wearable this network; its passphrase is read from standard input.
        #[arg(long, value_name = "SSID", requires = "wearable")]
        network: Option<String>,
        /// That network is open: it has no passphrase.
        #[arg(long, requires = "network")]
        open_network: bool,
        /// Print so many codes, for load tests.
        #[arg(long, requires = "wearable", conflicts_with = "code", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1000))]
        count: u16,
    },
    /// Pair a patient's computer at home, by a code that works for a day. With where the gateway is, to be told or printed.
    Invite {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// The patient, for example P001.
        patient: PatientId,
        /// Take the place of the patient's present computer.
        #[arg(long)]
        replace: bool,
        /// Write a sheet to print (HTML).
        #[arg(long = "out", alias = "print", value_name = "FILE")]
        print: Option<PathBuf>,
        /// For how long the code works, at most 7d.
        #[arg(long, default_value = "1d", value_parser = parse_duration)]
        valid: Duration,
    },
    /// Set how often a wearable measures and sends: 1s (live), or 30s to 5m.
    ///
    /// How each is set now: gateway wearables --wide
    Settings {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// The wearable, by its name; several with commas between them.
        #[arg(value_name = "WEARABLE", required_unless_present_any = ["wearable", "all"])]
        which: Option<String>,
        /// The same, with a flag; the start of its UUID will do.
        #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "which")]
        wearable: Option<String>,
        /// All wearables that are paired now; old devices and a hospital's take no settings.
        #[arg(long, conflicts_with_all = ["which", "wearable"])]
        all: bool,
        /// Between two samples [default: as it is, at most --upload].
        #[arg(long, value_parser = parse_duration)]
        sample: Option<Duration>,
        /// Between two uploads; not shorter [default: as it is, at least --sample].
        #[arg(long, value_parser = parse_duration)]
        upload: Option<Duration>,
        /// Do not ask before --all, or a list of names, slows some.
        #[arg(long)]
        yes: bool,
    },
    /// Set the clock of wearables that have no time. They remember a later one than this gateway's, from a clock that was wrong.
    SetClock {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// The wearable, by its name; without it, all that are connected and have no time.
        #[arg(value_name = "WEARABLE")]
        which: Option<String>,
        /// The wearable, by name or the start of its UUID.
        #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "which")]
        wearable: Option<String>,
    },
    /// Show a signal of a wearable as it comes; it is not stored. Exit code 3: parts are missing.
    Waveform {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Which wearable.
        #[command(flatten)]
        which: Which,
        /// ecg, ppg-infrared, ppg-red, acceleration-x, acceleration-y, acceleration-z, pulse [default: ecg; of an old device: pulse].
        #[arg(long, value_parser = parse_signal)]
        signal: Option<Signal>,
        /// For how long.
        #[arg(long, default_value = "10", value_parser = parse_seconds)]
        seconds: u16,
        /// Print a table, a sample per line.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Publish firmware for wearables.
    #[command(subcommand)]
    Firmware(FirmwareVerb),
    /// Send an emergency, which takes the patients' whole screens, and wait for receipts. Exit code 3: some are missing.
    ///
    /// Patients without a computer are named, and somebody must tell them. They count for the exit code only with --to: an alert to all can end with 0 and not have reached
    /// them. With --json they are in the field `no_computer`.
    Alert {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// What patients will read.
        #[arg(required_unless_present = "cancel")]
        text: Option<String>,
        /// Everybody (all), or patients separated by commas.
        #[arg(long, default_value = "all")]
        to: String,
        /// Call off an earlier emergency or announcement, with a text if one is given. The start of its id will do where only one has it.
        #[arg(long, value_name = "ID", conflicts_with = "to")]
        cancel: Option<String>,
        /// Longest wait for receipts.
        #[arg(long, default_value = "10s", value_parser = parse_duration)]
        wait: Duration,
        /// How long absent patients still get it.
        #[arg(long, default_value = LIFE_TYPED, value_parser = parse_duration)]
        expires: Duration,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
    /// Write to one patient, confidentially, or announce something to several. It is no emergency: it waits until somebody looks.
    ///
    /// To one patient (gateway message P001 "TEXT", or --to P001) it goes into their conversation, and they can answer; exit code 0 when it is stored, also if they are away. To all
    /// or several it is an announcement, which ALL STAFF CAN READ; exit codes as for an emergency.
    Message(MessageArgs),
    /// Show who waits for an answer, or read a patient's conversation. The patient sees that it was read, and the journal by whom.
    Messages(MessagesArgs),
    /// Say who sees which patient, or take access in an emergency. Alone it lists them.
    #[command(args_conflicts_with_subcommands = true)]
    Access {
        /// What to do.
        #[command(subcommand)]
        verb: Option<AccessVerb>,
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Show a patient's vitals, newest first: the last that came, or those taken in a time.
    Vitals {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Whose.
        #[command(flatten)]
        whose: Whose,
        /// How many samples at most [default: 10, or all of the time asked for].
        #[arg(long)]
        last: Option<u32>,
        /// Only those taken since then: 8h (ago), 14:00, 2026-12-20, "2026-12-20 14:00".
        #[arg(long, value_name = "T", value_parser = parse_moment)]
        since: Option<Moment>,
        /// Only those taken before then; a day alone is included.
        #[arg(long, value_name = "T", value_parser = parse_moment)]
        until: Option<Moment>,
        /// Every quantity, each with its quality.
        #[arg(long, conflicts_with_all = ["csv", "json"])]
        all: bool,
        /// For a spreadsheet: every quantity in a column.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Write a patient's whole record into a file: to print, for a spreadsheet, or for programs. Exit code 3: some of it is damaged.
    Export(ExportArgs),
    /// Erase the record of a patient who has left, for good. Exit code 3: the backup or the disk still has some of it.
    Erase(EraseArgs),
    /// Pack all samples now, instead of an hour after they came. Nothing needs it.
    Compact {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Keep all vitals of a patient, whatever their age; without a patient, list those.
    Hold {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Whose.
        patient: Option<PatientId>,
        /// Let their time come again.
        #[arg(long, requires = "patient")]
        release: bool,
    },
    /// Show what happened, who did it, and when.
    Journal {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// How many, newest first.
        #[arg(long, default_value_t = 50)]
        last: u32,
        /// Instead, check that nothing in it was changed or taken out.
        #[arg(long, conflicts_with = "last")]
        verify: bool,
    },
    /// Show who read what, export the journal, and prove that nobody edited it.
    #[command(subcommand)]
    Audit(super::audit::AuditVerb),
    /// Print everything new as JSON lines, for another system: first what came while it was away.
    Follow {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// The other system's name; the gateway remembers how far it is.
        #[arg(long, value_name = "NAME")]
        reader: String,
        /// What to follow.
        #[arg(long, value_enum, default_value_t = Stream::Journal)]
        stream: Stream,
        /// Begin after this number, not where the reader was.
        #[arg(long, value_name = "N")]
        after: Option<u64>,
        /// End when there is nothing new.
        #[arg(long)]
        once: bool,
    },
    /// End a computer's or a device's right to connect, however it was connected.
    Revoke(super::revoke::Typed),
    /// Say how the second machine stands, or set one up. Exit code 3: it is not in step.
    #[command(args_conflicts_with_subcommands = true)]
    Second {
        /// What to do.
        #[command(subcommand)]
        verb: Option<super::SecondVerb>,
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Make this machine the gateway: the second one, or of two copies the one that says that it is old.
    TakeOver {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Do not ask, though the other machine may be at work.
        #[arg(long)]
        yes: bool,
    },
    /// Say where the backup is and how old, or have everything copied to a folder on another disk from now on, by itself.
    Backup {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// A folder on another disk, such as a stick.
        #[arg(value_name = "DIR")]
        folder: Option<PathBuf>,
        /// Copy now, and wait for it.
        #[arg(long)]
        now: bool,
    },
    /// Make a gateway out of its backup, on this machine. It needs no running gateway.
    Restore {
        /// The folder that the backup is in.
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// Where the gateway shall keep everything [default: as when it is started].
        #[arg(long, value_name = "NEW")]
        data_dir: Option<PathBuf>,
        /// With - the recovery key is read from standard input; otherwise it is asked for.
        #[arg(long, value_name = "-", value_parser = ["-"])]
        recovery_key: Option<String>,
        /// Only look: open the backup for the other verbs, also beside a running gateway.
        #[arg(long = "try", conflicts_with = "data_dir")]
        only_look: bool,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Show the recovery key, once: the words that open a backup when this machine is lost.
    RecoveryKey {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Make another one; the next backup opens with that alone.
        #[arg(long)]
        new: bool,
    },
    /// End the gateway: nobody is watched over until it is started again.
    Stop {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
    /// Make the gateway a service: it starts with this machine and is started again whenever it fails.
    Install {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// As a service of this user, which needs no password; else of the machine.
        #[arg(long)]
        user: bool,
        /// What it runs with; without any, as last time.
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Open the hotspot of an appliance, to tell it its network.
    Hotspot {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// What to do.
        #[arg(default_value = "status")]
        what: HotspotVerb,
        /// Open it even though that may cut off patients who are connected.
        #[arg(long)]
        yes: bool,
    },
    /// Write the label of an appliance, with its hotspot's passphrase.
    Label {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Where to (62 x 29 mm); it must not exist.
        #[arg(long, value_name = "FILE.svg", required_unless_present = "file")]
        out: Option<PathBuf>,
        /// The same without a flag.
        #[arg(hide = true, conflicts_with = "out")]
        file: Option<PathBuf>,
    },
    /// Take the service away again; all data is kept.
    Uninstall {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
    /// Encrypt the database of a stopped gateway anew, under a fresh key. The same as: gateway keys rotate database.
    RotateDatabaseKey(Stopped),
    /// Choose what protects the database key of a stopped gateway. It gets a fresh key with that.
    #[command(subcommand)]
    DatabaseKey(DatabaseKeyVerb),
    /// Play one good gateway and many bad ones to a wearable, and tell how it took them. It needs no running gateway.
    CheckDevice(check_device::CheckArgs),
    /// Check all cryptography of this program against known answers, and time it. It needs no running gateway.
    Selftest {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        /// More columns: the sizes of each primitive, in bytes.
        #[arg(long)]
        wide: bool,
    },
}
