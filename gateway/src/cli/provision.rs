//! The technician's verbs: `gateway provision` and `gateway cert`.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use gateway_console::table::table;
use gateway_model::{
    arguments::Assignment,
    exit,
    request::{Operation, Request, operations as op},
    text::{bytes, several},
    time,
    view::{CertificateView, DeviceView, JobView, ManifestView, PersonView, ResetView},
};
use host::{
    exit::{Exit, Stop},
    file,
};
use protocol::{
    id::{ClientId, PatientId},
    time::Readable,
};
use provision::{certificate::Status, manifest, state::State, token, view::countdown};

use super::{
    Common,
    ask::{Called, agreed, can_ask, people, warn_of_wearers},
    batch, line,
    pairing::{network, warn_of_other_wearables},
    print::{interval, or_empty},
    wearables::read_public_key,
};

/// What to do with stock: a device that is provisioned is somebody's, and is missed when it is off.
pub(super) const SPARE: &str = "A spare is provisioned only when a patient gets it";

/// The network that wearables are given.
#[derive(Debug, Args)]
pub struct Network {
    /// Give a wearable this network; its passphrase is read from standard input.
    #[arg(long, value_name = "SSID")]
    network: Option<String>,
    /// That network is open: it has no passphrase.
    #[arg(long, requires = "network")]
    open_network: bool,
}

impl Network {
    pub(super) fn read(self, common: &Common) -> Result<Option<(String, String)>, Stop> {
        // Their PIN comes before the passphrase.
        common.login()?;
        let read = self.network.map(|ssid| network(ssid, self.open_network)).transpose()?;
        Ok(read.map(|network| (network.ssid().to_owned(), network.expose().to_owned())))
    }
}

/// Whose a device will be.
#[derive(Debug, Args)]
pub struct For {
    /// Whose the device will be, for example P001.
    #[arg(long)]
    patient: Option<PatientId>,
    #[command(flatten)]
    network: Network,
}

impl For {
    /// `None` if nothing was said.
    fn read(self, common: &Common) -> Result<Option<Assignment>, Stop> {
        let (patient, network) = (self.patient.map(|id| id.to_string()), self.network.read(common)?);
        Ok((patient.is_some() || network.is_some()).then_some(Assignment { patient, network }))
    }
}

/// A device that is paired, and the consent to change it.
#[derive(Debug, Args)]
pub struct Named {
    /// A wearable's name or the start of its UUID; for a computer its patient's id.
    device: String,
    /// Do not ask.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    common: Common,
}

/// What is typed behind `provision`.
#[derive(Debug, Subcommand)]
pub enum ProvisionVerb {
    /// Begin: the next code that you scan or enter is taken. Without --patient the device gets a new patient without a name.
    Start {
        #[command(flatten)]
        whose: For,
        #[command(flatten)]
        common: Common,
    },
    /// Provision the device whose QR code says this. With --patient it needs no start.
    Scan {
        /// What the scanner read; - reads a line of standard input.
        text: String,
        #[command(flatten)]
        whose: For,
        #[command(flatten)]
        common: Common,
    },
    /// Provision the device that shows this code. With --patient it needs no start.
    Enter {
        /// XXX-XXX-XXX, in any case.
        #[arg(required = true, num_args = 1..=3)]
        code: Vec<String>,
        /// Where the device listens, on a network that passes no multicast DNS.
        #[arg(long, value_name = "IP:PORT")]
        at: Option<SocketAddr>,
        #[command(flatten)]
        whose: For,
        #[command(flatten)]
        common: Common,
    },
    /// Give up; the device keeps what it had.
    Cancel(Common),
    /// Try the code again that failed last.
    Retry(Common),
    /// Begin for a device that is paired: it shows a new code, keeps its data, and its old certificate is revoked.
    Reprovision {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        whose: For,
    },
    /// Revoke a device, as `gateway revoke` does, in a script without asking: it is Not Provisioned again, and keeps what it has not sent.
    Reset(Named),
    /// Erase a device that is connected, after saying what it has not sent. For administrators.
    FactoryReset(Named),
    /// List computers and wearables: state, connection, certificate. Batteries and last data: gateway wearables.
    List(Common),
    /// Provision the devices of a table with the columns patient and code, and perhaps serial and address. Run it again to go on.
    Batch {
        /// The table, as a spreadsheet saves it.
        #[arg(value_name = "FILE.csv")]
        file: PathBuf,
        /// Write a sheet of labels to print.
        #[arg(long = "out", alias = "labels", value_name = "FILE.html")]
        labels: Option<PathBuf>,
        /// Do not ask about a patient who stands in several rows.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        network: Network,
        #[command(flatten)]
        common: Common,
    },
    /// Write a sheet of labels for devices that are paired, such as one that replaces another.
    Label {
        /// A wearable's name; for a computer its patient's id.
        #[arg(value_name = "DEVICE", required = true)]
        devices: Vec<String>,
        /// Where to.
        #[arg(long, value_name = "FILE.html")]
        out: PathBuf,
        #[command(flatten)]
        common: Common,
    },
    /// Learn from a maker's manifests which serial number is which device.
    ImportManifest {
        /// As `maker factory --manifest` writes them.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// The maker's public key; without it anybody may have signed them.
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        #[command(flatten)]
        common: Common,
    },
    /// Run all steps on a SIMULATED device and a mock station; only with gateway --profile development.
    Simulate(Common),
}

/// What is typed behind `cert`.
#[derive(Debug, Subcommand)]
pub enum CertVerb {
    /// List devices' certificates.
    List(Common),
    /// Give a device that is connected its next certificate now; the old one is revoked when it has it.
    Rotate {
        /// A wearable's name or the start of its UUID; for a computer its patient's id.
        #[arg(value_name = "DEVICE")]
        name: String,
        #[command(flatten)]
        common: Common,
    },
    /// Revoke a device and its certificate at once; the same as: gateway provision reset.
    Revoke(Named),
}

pub(super) async fn provision(verb: ProvisionVerb) -> Result<(), Stop> {
    let (request, common) = match verb {
        ProvisionVerb::Start { whose, common } => {
            (Request::ProvisionStart { assignment: whose.read(&common)?.unwrap_or_default() }, common)
        }
        ProvisionVerb::Scan { mut text, whose, common } => {
            let start = whose.read(&common)?;
            if text == "-" {
                text = scanned_line()?;
            }
            (Request::ProvisionScan { text, start }, common)
        }
        ProvisionVerb::Enter { code, at, whose, common } => {
            let (code, address, start) = (code.concat(), at.map(|at| at.to_string()), whose.read(&common)?);
            (Request::ProvisionEnter { code, address, serial: None, start }, common)
        }
        ProvisionVerb::Cancel(common) => (Request::ProvisionCancel {}, common),
        ProvisionVerb::Retry(common) => (Request::ProvisionRetry {}, common),
        ProvisionVerb::Reprovision { named, whose } => {
            let assignment = whose.read(&named.common)?.unwrap_or_default();
            let called = Called::ask(&named.common).await;
            let request =
                |device, confirmed| op::Reprovision { device, assignment: assignment.clone(), confirmed };
            return confirmed(&named, request, |view| job(view, &called)).await;
        }
        ProvisionVerb::Reset(named) => return reset(named).await,
        ProvisionVerb::FactoryReset(named) => {
            let said = |ResetView { name, erased_samples }: &ResetView| {
                format!(
                    "{name} is erased and revoked; it had {}. That is its own memory: the patient's record stays",
                    several(erased_samples.unwrap_or_default(), "unsent sample")
                )
            };
            return confirmed(&named, |device, confirmed| op::FactoryReset { device, confirmed }, said).await;
        }
        ProvisionVerb::List(common) => return common.print(op::Devices {}, |all| devices(all)).await,
        ProvisionVerb::Batch { file, labels, yes, network, common } => {
            return batch::batch(&common, &file, labels.as_deref(), network, yes).await;
        }
        ProvisionVerb::Label { devices, out, common } => return batch::label(&common, &devices, &out).await,
        ProvisionVerb::ImportManifest { files, key, common } => return import(&common, &files, key).await,
        ProvisionVerb::Simulate(common) => {
            let said = |view: &JobView| {
                format!(
                    "SIMULATED: a mock station made a configuration and pushed it; a device applied it and tested its connection, in {} ms",
                    view.took_ms.unwrap_or_default()
                )
            };
            return common.print(op::ProvisionSimulate {}, said).await;
        }
    };
    let people = people(&common).await.unwrap_or_default();
    let said = |view: &JobView| {
        warn_if_second(view, &people);
        job(view, &Called::of_people(&people))
    };
    let view = common.print_response(&request, said).await.map_err(|stop| match stop.code() {
        Some("not_started") => exit::failed(format!("{stop}: gateway provision start --patient ID")),
        _ => stop,
    })?;
    if let Some(name) = view.device.filter(|_| view.took_ms.is_some() && !common.json) {
        // It is provisioned, whatever comes of this.
        let all = common.call(op::Wearables {}).await.unwrap_or_default();
        let set = all.iter().find(|one| one.name.as_ref() == Some(&name)).and_then(|one| one.set);
        if let Some([sample, upload]) = set.map(|both| <[u32; 2]>::from(both).map(interval)) {
            line(&format!(
                "it measures every {sample} and sends every {upload}; to change that, for instance: gateway settings {name} --sample 1s --upload 60s"
            ))?;
            line(&format!("its label: gateway provision label {name} --out label.html"))?;
        }
    }
    Ok(())
}

pub(super) async fn cert(verb: CertVerb) -> Result<(), Stop> {
    match verb {
        CertVerb::List(common) => common.print(op::Certificates {}, |all| certificates(all)).await,
        CertVerb::Rotate { name, common } => {
            let said = |CertificateView { name, expires, .. }: &CertificateView| {
                format!("{name} has a new certificate, until {}; the old one is revoked", day(expires))
            };
            common.print(op::RotateCertificate { device: name }, said).await
        }
        CertVerb::Revoke(named) => reset(named).await,
    }
}

/// Says so if a wearable has just joined another one on its patient.
pub(super) fn warn_if_second(view: &JobView, people: &[PersonView]) {
    let device =
        view.configuration.as_ref().and_then(|pushed| pushed.get("deviceId")?.as_str()?.parse().ok());
    if let (Some(ClientId::Wearable(_)), Some(patient)) = (device, &view.patient) {
        warn_of_other_wearables(people, patient, view.device.as_deref());
    }
}

fn scanned_line() -> Result<String, Stop> {
    use std::io::{BufRead, Read, stdin};
    let mut line = String::new();
    let read = stdin().lock().take(token::LONGEST as u64).read_line(&mut line);
    read.map(|_| line).map_err(|error| exit::usage(format!("standard input: {error}")))
}

async fn reset(named: Named) -> Result<(), Stop> {
    // As with `gateway revoke`: a script that revokes a stolen device has said so by calling.
    let named = Named { yes: named.yes || !can_ask(), ..named };
    let said = |reset: &ResetView| {
        format!("{} is revoked and Not Provisioned; no certificate of it is taken any more", reset.name)
    };
    confirmed(&named, |device, confirmed| op::ProvisionReset { device, confirmed }, said).await
}

/// The gateway says what would happen, and does it when somebody has agreed to that.
async fn confirmed<O: Operation>(
    named: &Named,
    request: impl Fn(String, bool) -> O,
    said: impl FnOnce(&O::Response) -> String,
) -> Result<(), Stop> {
    let Named { device, yes, common } = named;
    warn_of_wearers(common, std::slice::from_ref(device)).await;
    if !yes && let Err(would) = common.call(request(device.clone(), false)).await {
        if would.code() != Some("unconfirmed") {
            return Err(would);
        }
        let question = Called::ask(common).await.within(&would.to_string());
        agreed(false, &format!("{question} Go on?"))?;
    }
    common.print(request(device.clone(), true), said).await
}

async fn import(common: &Common, files: &[PathBuf], key: Option<PathBuf>) -> Result<(), Stop> {
    let key = key.as_deref().map(read_public_key).transpose()?;
    let said = |ManifestView { serial, device, simulated, verified, is_new }: &ManifestView| {
        let (mark, known) =
            (if *simulated { "SIMULATED " } else { "" }, if *is_new { "" } else { ", as was known" });
        let signed = if *verified {
            "its maker signed that"
        } else {
            "who signed that was not checked: add --key FILE"
        };
        format!("{serial} is {mark}device {device}{known}; {signed}")
    };
    for path in files {
        let manifest = file::read_text(path, manifest::LONGEST)
            .map_err(|error| exit::in_file(Exit::Usage, path, error))?;
        let imported = common.print(op::ImportManifest { manifest, key: key.clone() }, said).await;
        imported.map_err(|stop| exit::in_file(Stop::exit_of(&stop), path, stop))?;
    }
    Ok(())
}

fn job(view: &JobView, called: &Called) -> String {
    let JobView { state, patient, device, remaining_s, took_ms, .. } = view;
    let whose = patient.as_ref().map_or_else(|| "a new bed".into(), |patient| called.of(patient));
    let (device, left) = (device.as_deref().unwrap_or_default(), countdown(*remaining_s));
    let device = if patient.as_deref() == Some(device) { "the computer" } else { device };
    let next = "then here: gateway provision enter CODE (or scan TEXT)";
    match (state, took_ms) {
        (_, Some(ms)) => format!("{state}: {device} is connected for {whose}, after {ms} ms"),
        (State::Provisioned, _) => format!(
            "{state}: {device} has connected for {whose} after all; `gateway provision reset` undoes that"
        ),
        (State::ReadyToPair, _) => {
            let nameless = patient.is_none().then(|| {
                format!("\nThis admits a patient without a name. {SPARE}; to stop: gateway provision cancel")
            });
            format!(
                "{state} for {whose}, {left}{}\non the device: wearable --provision (or patient --provision)\n{next}",
                nameless.unwrap_or_default()
            )
        }
        (State::Reprovisioning, _) => format!(
            "{state} {device} for {whose}, {left}\nif it shows no code by itself, start it with --provision\n{next}"
        ),
        _ => "provisioning is cancelled; the device keeps what it had".into(),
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
            (name, "patient") => format!("{name} (computer)"),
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
            "\nDevices without a certificate keep working. To give one: gateway provision reprovision {name}"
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
