//! Commands for technicians: `gateway provision` and `gateway cert`.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use gateway_console::table::table;
use gateway_model::{
    arguments::Assignment,
    device_table::SPARE,
    exit,
    request::{Operation, Request, operations as op},
    text::{bytes, pluralise},
    time,
    view::{CertificateView, DeviceView, JobView, ManifestView, PersonView, ResetView},
};
use host::{
    exit::{Exit, ExitError},
    file,
};
use protocol::{
    id::{ClientId, PatientId},
    time::Readable,
};
use provision::{certificate::Status, manifest, state::State, token, view::countdown};

use super::{
    CommonArgs,
    ask::{PatientNames, can_ask, people, require_confirmation, warn_of_wearers},
    batch, line,
    pairing::{network, warn_of_other_wearables},
    print::{interval, or_empty},
    wearables::read_public_key,
};

/// Flags for the Wi-Fi network to configure on a wearable.
#[derive(Debug, Args)]
pub struct Network {
    /// The Wi-Fi network for the wearable; its passphrase is read from standard input.
    #[arg(long, value_name = "SSID")]
    network: Option<String>,
    /// The Wi-Fi network is open, with no passphrase.
    #[arg(long, requires = "network")]
    open_network: bool,
}

impl Network {
    pub(super) fn read(self, common: &CommonArgs) -> Result<Option<(String, String)>, ExitError> {
        // Read the PIN first: it precedes the Wi-Fi passphrase on standard input.
        common.login()?;
        let read = self.network.map(|ssid| network(ssid, self.open_network)).transpose()?;
        Ok(read.map(|network| (network.ssid().to_owned(), network.expose().to_owned())))
    }
}

/// The patient and Wi-Fi network to assign to a device.
#[derive(Debug, Args)]
pub struct AssignmentArgs {
    /// The patient to assign the device to, such as P001.
    #[arg(long)]
    patient: Option<PatientId>,
    #[command(flatten)]
    network: Network,
}

impl AssignmentArgs {
    /// Reads the assignment, or returns `None` if neither a patient nor a network was given.
    fn read(self, common: &CommonArgs) -> Result<Option<Assignment>, ExitError> {
        let (patient, network) = (self.patient.map(|id| id.to_string()), self.network.read(common)?);
        Ok((patient.is_some() || network.is_some()).then_some(Assignment { patient, network }))
    }
}

/// Arguments that select a paired device and confirm a change to it.
#[derive(Debug, Args)]
pub struct DeviceArgs {
    /// A wearable's name or UUID prefix; for a patient app, the patient id.
    device: String,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Subcommands of `gateway provision`.
#[derive(Debug, Subcommand)]
pub enum ProvisionCommand {
    /// Start provisioning, for the next code that you scan or enter. Without --patient, a new unnamed patient is
    /// admitted.
    Start {
        #[command(flatten)]
        whose: AssignmentArgs,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Provision a device from its scanned QR code. With --patient, you can skip `start`.
    Scan {
        /// The text of the QR code; - reads it from standard input.
        text: String,
        #[command(flatten)]
        whose: AssignmentArgs,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Provision a device by the code that it displays. With --patient, you can skip `start`.
    Enter {
        /// The pairing code, as XXX-XXX-XXX in upper or lower case.
        #[arg(required = true, num_args = 1..=3)]
        code: Vec<String>,
        /// The device's address, for networks that block multicast DNS.
        #[arg(long, value_name = "IP:PORT")]
        at: Option<SocketAddr>,
        #[command(flatten)]
        whose: AssignmentArgs,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Cancel provisioning; the device keeps its previous configuration.
    Cancel(CommonArgs),
    /// Retry the last failed provisioning attempt.
    Retry(CommonArgs),
    /// Provision a paired device again. It displays a new code and keeps its data; its old certificate is revoked.
    Reprovision {
        #[command(flatten)]
        named: DeviceArgs,
        #[command(flatten)]
        whose: AssignmentArgs,
    },
    /// Revoke a device, like `gateway revoke`. It returns to Not Provisioned and keeps its unsent data. Scripts are not
    /// asked to confirm.
    Reset(DeviceArgs),
    /// Erase a connected device, after showing how much unsent data it has. Administrators only.
    FactoryReset(DeviceArgs),
    /// List patient apps and wearables with their state, connection and certificate. For batteries and last data, use
    /// gateway wearables.
    List(CommonArgs),
    /// Provision the devices listed in a CSV file. Run it again to resume.
    Batch {
        /// A CSV file with the columns patient and code, and optionally serial and address.
        #[arg(value_name = "FILE.csv")]
        file: PathBuf,
        /// Write a printable label sheet to this file.
        #[arg(long = "out", alias = "labels", value_name = "FILE.html")]
        labels: Option<PathBuf>,
        /// Do not ask for confirmation if a patient appears in several rows.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        network: Network,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Write a label sheet for paired devices, for example for a replacement.
    Label {
        /// A wearable's name; for a patient app, the patient id.
        #[arg(value_name = "DEVICE", required = true)]
        devices: Vec<String>,
        /// The HTML file to write the labels to.
        #[arg(long, value_name = "FILE.html")]
        out: PathBuf,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Import a manufacturer's manifests, which map serial numbers to devices.
    ImportManifest {
        /// Manifest files, as written by `maker factory --manifest`.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// A file with the manufacturer's public key; without it the signer is not verified.
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Run all provisioning steps with a SIMULATED device and a mock station. Requires a gateway started with --profile
    /// development.
    Simulate(CommonArgs),
}

/// Subcommands of `gateway cert`.
#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// List device certificates.
    List(CommonArgs),
    /// Issue a new certificate to a connected device. The old one is revoked once the device has the new one.
    Rotate {
        /// A wearable's name or UUID prefix; for a patient app, the patient id.
        #[arg(value_name = "DEVICE")]
        name: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Revoke a device and its certificate immediately; the same as gateway provision reset.
    Revoke(DeviceArgs),
}

pub(super) async fn provision(command: ProvisionCommand) -> Result<(), ExitError> {
    let (request, common) = match command {
        ProvisionCommand::Start { whose, common } => {
            (Request::ProvisionStart { assignment: whose.read(&common)?.unwrap_or_default() }, common)
        }
        ProvisionCommand::Scan { mut text, whose, common } => {
            let start = whose.read(&common)?;
            if text == "-" {
                text = scanned_line()?;
            }
            (Request::ProvisionScan { text, start }, common)
        }
        ProvisionCommand::Enter { code, at, whose, common } => {
            let (code, address, start) = (code.concat(), at.map(|at| at.to_string()), whose.read(&common)?);
            (Request::ProvisionEnter { code, address, serial: None, start }, common)
        }
        ProvisionCommand::Cancel(common) => (Request::ProvisionCancel {}, common),
        ProvisionCommand::Retry(common) => (Request::ProvisionRetry {}, common),
        ProvisionCommand::Reprovision { named, whose } => {
            let assignment = whose.read(&named.common)?.unwrap_or_default();
            let called = PatientNames::fetch(&named.common).await;
            let request =
                |device, confirmed| op::Reprovision { device, assignment: assignment.clone(), confirmed };
            return run_confirmed(&named, request, |view| format_job(view, &called)).await;
        }
        ProvisionCommand::Reset(named) => return reset(named).await,
        ProvisionCommand::FactoryReset(named) => {
            let render = |ResetView { name, erased_samples }: &ResetView| {
                format!(
                    "{name} is erased and revoked; it had {}. Only the device's memory was erased: the patient's record stays",
                    pluralise(erased_samples.unwrap_or_default(), "unsent sample")
                )
            };
            return run_confirmed(&named, |device, confirmed| op::FactoryReset { device, confirmed }, render)
                .await;
        }
        ProvisionCommand::List(common) => return common.print(op::Devices {}, |all| devices(all)).await,
        ProvisionCommand::Batch { file, labels, yes, network, common } => {
            return batch::batch(&common, &file, labels.as_deref(), network, yes).await;
        }
        ProvisionCommand::Label { devices, out, common } => {
            return batch::label(&common, &devices, &out).await;
        }
        ProvisionCommand::ImportManifest { files, key, common } => return import(&common, &files, key).await,
        ProvisionCommand::Simulate(common) => {
            let render = |view: &JobView| {
                format!(
                    "SIMULATED: a mock station created and sent a configuration; a device applied it and tested its connection, in {} ms",
                    view.took_ms.unwrap_or_default()
                )
            };
            return common.print(op::ProvisionSimulate {}, render).await;
        }
    };
    let people = people(&common).await.unwrap_or_default();
    let render = |view: &JobView| {
        warn_if_additional_wearable(view, &people);
        format_job(view, &PatientNames::of_people(&people))
    };
    let view = common.print_response(&request, render).await.map_err(|stop| match stop.code() {
        Some("not_started") => exit::failed(format!("{stop}: gateway provision start --patient ID")),
        _ => stop,
    })?;
    if let Some(name) = view.device.filter(|_| view.took_ms.is_some() && !common.json) {
        // Provisioning has succeeded, so ignore errors from this optional lookup.
        let all = common.call(op::Wearables {}).await.unwrap_or_default();
        let set = all.iter().find(|one| one.name.as_ref() == Some(&name)).and_then(|one| one.set);
        if let Some([sample, upload]) = set.map(|both| <[u32; 2]>::from(both).map(interval)) {
            line(&format!(
                "the device measures every {sample} and sends every {upload}; to change that, for instance: gateway settings {name} --sample 1s --upload 60s"
            ))?;
            line(&format!("to print its label: gateway provision label {name} --out label.html"))?;
        }
    }
    Ok(())
}

pub(super) async fn cert(command: CertCommand) -> Result<(), ExitError> {
    match command {
        CertCommand::List(common) => common.print(op::Certificates {}, |all| certificates(all)).await,
        CertCommand::Rotate { name, common } => {
            let render = |CertificateView { name, expires, .. }: &CertificateView| {
                format!("{name} has a new certificate, valid until {}; the old one is revoked", day(expires))
            };
            common.print(op::RotateCertificate { device: name }, render).await
        }
        CertCommand::Revoke(named) => reset(named).await,
    }
}

/// Warns if the patient of a newly provisioned wearable already has another one.
pub(super) fn warn_if_additional_wearable(view: &JobView, people: &[PersonView]) {
    let device =
        view.configuration.as_ref().and_then(|pushed| pushed.get("deviceId")?.as_str()?.parse().ok());
    if let (Some(ClientId::Wearable(_)), Some(patient)) = (device, &view.patient) {
        warn_of_other_wearables(people, patient, view.device.as_deref());
    }
}

fn scanned_line() -> Result<String, ExitError> {
    use std::io::{BufRead, Read, stdin};
    let mut line = String::new();
    let read = stdin().lock().take(token::MAX_QR_BYTES as u64).read_line(&mut line);
    read.map(|_| line).map_err(|error| exit::usage(format!("standard input: {error}")))
}

async fn reset(named: DeviceArgs) -> Result<(), ExitError> {
    // As with `gateway revoke`, scripts need no `--yes`, so that a missing flag cannot block revoking a stolen device.
    let named = DeviceArgs { yes: named.yes || !can_ask(), ..named };
    let render = |reset: &ResetView| {
        format!("{} is revoked and Not Provisioned; its certificates are no longer accepted", reset.name)
    };
    run_confirmed(&named, |device, confirmed| op::ProvisionReset { device, confirmed }, render).await
}

/// Runs a destructive operation in two steps: the gateway describes its effect, and executes it after the user
/// confirms.
async fn run_confirmed<O: Operation>(
    named: &DeviceArgs,
    request: impl Fn(String, bool) -> O,
    render: impl FnOnce(&O::Response) -> String,
) -> Result<(), ExitError> {
    let DeviceArgs { device, yes, common } = named;
    warn_of_wearers(common, std::slice::from_ref(device)).await;
    if !yes && let Err(would) = common.call(request(device.clone(), false)).await {
        if would.code() != Some("unconfirmed") {
            return Err(would);
        }
        let question = PatientNames::fetch(common).await.expand_ids(&would.to_string());
        require_confirmation(false, &format!("{question} Continue?"))?;
    }
    common.print(request(device.clone(), true), render).await
}

async fn import(common: &CommonArgs, files: &[PathBuf], key: Option<PathBuf>) -> Result<(), ExitError> {
    let key = key.as_deref().map(read_public_key).transpose()?;
    let render = |ManifestView { serial, device, simulated, verified, is_new }: &ManifestView| {
        let (mark, known) =
            (if *simulated { "SIMULATED " } else { "" }, if *is_new { "" } else { ", already imported" });
        let signed = if *verified {
            "the manufacturer's signature is valid"
        } else {
            "the signer was not checked: add --key FILE"
        };
        format!("{serial} is {mark}device {device}{known}; {signed}")
    };
    for path in files {
        let manifest = file::read_text(path, manifest::MAX_MANIFEST_BYTES)
            .map_err(|error| exit::in_file(Exit::Usage, path, error))?;
        let imported = common.print(op::ImportManifest { manifest, key: key.clone() }, render).await;
        imported.map_err(|stop| exit::in_file(ExitError::exit_of(&stop), path, stop))?;
    }
    Ok(())
}

fn format_job(view: &JobView, called: &PatientNames) -> String {
    let JobView { state, patient, device, remaining_s, took_ms, .. } = view;
    let patient_label = patient.as_ref().map_or_else(|| "a new bed".into(), |patient| called.of(patient));
    let (device, left) = (device.as_deref().unwrap_or_default(), countdown(*remaining_s));
    let device = if patient.as_deref() == Some(device) { "the patient app" } else { device };
    let next = "then on this machine, run: gateway provision enter CODE (or scan TEXT)";
    match (state, took_ms) {
        (_, Some(ms)) => format!("{state}: {device} is connected for {patient_label}, after {ms} ms"),
        (State::Provisioned, _) => format!(
            "{state}: {device} had already connected for {patient_label}; `gateway provision reset` undoes that"
        ),
        (State::ReadyToPair, _) => {
            let nameless = patient.is_none().then(|| {
                format!("\nThis admits a patient without a name. {SPARE}; to stop: gateway provision cancel")
            });
            format!(
                "{state} for {patient_label}, {left}{}\non the device: wearable --provision (or patient --provision)\n{next}",
                nameless.unwrap_or_default()
            )
        }
        (State::Reprovisioning, _) => format!(
            "{state} {device} for {patient_label}, {left}\nif the device shows no code, start it with --provision\n{next}"
        ),
        _ => "provisioning is cancelled; the device keeps its previous configuration".into(),
    }
}

fn day(time: &str) -> &str {
    time.get(..10).unwrap_or(time)
}

fn devices(all: &[DeviceView]) -> String {
    if all.is_empty() {
        return "no devices yet; begin with: gateway provision start --patient ID".into();
    }
    let row = |device: &DeviceView| {
        let connection = match (device.uptime_ms, &device.last_connected) {
            (Some(ms), _) => format!("up {}", Readable(Duration::from_secs((ms / 1_000).max(1)))),
            (None, Some(_)) if device.state == State::NotProvisioned => "revoked".into(),
            (None, Some(last)) => format!("off since {}", time::exactly(last)),
            (None, None) => "never".into(),
        };
        let certificate = match (device.certificate_status, device.certificate_expires.as_deref().map(day)) {
            (Status::Valid, Some(day)) => format!("until {day}"),
            (Status::Expiring, Some(day)) => format!("EXPIRES {day}"),
            (status, _) => status.to_string(),
        };
        let name = match (&*device.name, &*device.kind) {
            ("", _) => "(open code)".into(),
            (name, "patient") => format!("{name} (app)"),
            (name, _) => name.to_owned(),
        };
        let patient = device.patient.clone().unwrap_or_default();
        let (sent, errors) = (bytes(device.bytes_sent), device.errors.to_string());
        [name, patient, device.state.to_string(), connection, sent, errors, certificate]
    };
    let without = all
        .iter()
        .find(|device| device.state == State::Provisioned && device.certificate_status == Status::None);
    let offer = or_empty(without, |DeviceView { name, .. }| {
        format!(
            "\nDevices without a certificate keep working. To issue one: gateway provision reprovision {name}"
        )
    });
    table(["DEVICE", "PATIENT", "STATE", "CONNECTION", "SENT", "ERRORS", "CERTIFICATE"], all.iter().map(row))
        + &offer
}

fn certificates(all: &[CertificateView]) -> String {
    if all.is_empty() {
        return "no certificates yet; a device gets one when it is provisioned: gateway provision start"
            .into();
    }
    let row = |one: &CertificateView| {
        [one.name.clone(), one.serial.clone(), day(&one.expires).into(), one.status.to_string()]
    };
    table(["DEVICE", "CERTIFICATE", "UNTIL", "STATUS"], all.iter().map(row))
}
