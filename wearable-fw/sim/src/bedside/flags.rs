//! Command-line options for simulated MQTT monitors, with defaults from the broker's setup directory.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, value_parser};
use hospital::Bed;
use host::{
    exit::{Exit, ExitError},
    file,
};
use mqtt::BrokerSettings;

use crate::agent::Speed;

/// Maximum size of `gateway.toml` in bytes.
const MAX_SETTINGS: usize = 1 << 20;

/// Options that select the simulated patients and the MQTT broker.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "With --protocol ascon (also --keys, --samples, --speed)")]
pub struct BedsideFlags {
    /// Number of patients, each with one monitor, up to 10000 [default: 1]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=10_000))]
    patients: Option<u32>,

    /// Start numbering patients at N [default: 1]
    #[arg(long, value_name = "N")]
    first_patient: Option<u16>,

    /// Number of patients who go into shock within a minute, recover, and repeat
    #[arg(long, value_name = "N")]
    deteriorate: Option<u32>,

    /// Send unencrypted payloads; only a gateway with --profile development accepts them
    #[arg(long)]
    unencrypted: bool,

    /// Hospital ID used in topics and device IDs [default: hospital_1]
    #[arg(long, value_name = "ID")]
    hospital: Option<String>,

    /// Ward ID used in topics [default: ward_1]
    #[arg(long, value_name = "ID")]
    ward: Option<String>,

    /// Directory created by `gateway broker setup`, with the address, credentials and keys [default: config/mosquitto]
    #[arg(long, value_name = "DIR", conflicts_with = "broker")]
    broker_dir: Option<PathBuf>,

    /// Broker URL to use instead of the settings in --broker-dir
    #[arg(long, value_name = "mqtts://HOST[:PORT]", requires = "keys")]
    broker: Option<String>,

    /// CA certificate for verifying the broker [default: the system's trust store]
    #[arg(long, value_name = "FILE", requires = "broker")]
    ca: Option<PathBuf>,

    /// User name for the broker
    #[arg(long, value_name = "NAME", requires = "broker")]
    user: Option<String>,

    /// File containing the password for --user
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,

    /// A client certificate, for mutual TLS
    #[arg(long, value_name = "FILE", requires_all = ["broker", "certificate_key"])]
    certificate: Option<PathBuf>,

    /// Private key for --certificate
    #[arg(long, value_name = "FILE", requires = "certificate")]
    certificate_key: Option<PathBuf>,
}

/// Start-up configuration of the simulated MQTT monitors.
#[derive(Debug)]
pub struct Config {
    pub(super) patients: Vec<Patient>,
    pub(super) login: BrokerSettings,
    pub(super) keys: PathBuf,
    pub(super) is_encrypted: bool,
    pub(super) interval: Duration,
    /// Stop after this many readings per patient.
    pub(super) samples: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Patient {
    pub(super) number: u32,
    pub(super) bed: Bed,
    pub(super) deteriorates: bool,
    /// Whether this patient's readings are logged. Logging every patient could produce thousands of lines per second.
    pub(super) is_logged: bool,
}

/// Maximum number of patients whose readings are logged.
pub(super) const LOGGED: u32 = 50;

impl BedsideFlags {
    /// Returns the name of the first MQTT monitor flag that the user set, if any.
    #[must_use]
    pub fn given(&self) -> Option<&'static str> {
        // The remaining flags require --broker, so they need no separate check.
        let flags = [
            ("patients", self.patients.is_some()),
            ("first-patient", self.first_patient.is_some()),
            ("deteriorate", self.deteriorate.is_some()),
            ("unencrypted", self.unencrypted),
            ("hospital", self.hospital.is_some()),
            ("ward", self.ward.is_some()),
            ("broker-dir", self.broker_dir.is_some()),
            ("broker", self.broker.is_some()),
        ];
        flags.into_iter().find_map(|(name, is_given)| is_given.then_some(name))
    }

    /// Builds the configuration from these flags and the ones shared with other protocols.
    ///
    /// # Errors
    /// An [`ExitError`] that names the invalid flag or file.
    pub fn into_config(
        self,
        keys: Option<PathBuf>,
        speed: Speed,
        samples: Option<u64>,
    ) -> Result<Config, ExitError> {
        let usage = |message: &str| ExitError::new(Exit::Usage, message);
        let interval =
            speed.interval().ok_or_else(|| usage("with --protocol ascon, --speed must be 0.1 to 1000"))?;
        let (count, ill) = (self.patients.unwrap_or(1), self.deteriorate.unwrap_or(0));
        if ill > count {
            return Err(usage("--deteriorate is a number of patients and must be at most --patients"));
        }
        let patient = |place| {
            let number = place + u32::from(self.first_patient.unwrap_or(1));
            let hospital = self.hospital.as_deref().unwrap_or("hospital_1");
            let bed =
                Bed::new(hospital, self.ward.as_deref().unwrap_or("ward_1"), &format!("patient_{number}"))?;
            Some(Patient { number, bed, deteriorates: place < ill, is_logged: place < LOGGED })
        };
        let patients = (0..count).map(patient).collect::<Option<_>>().ok_or_else(|| {
            usage("--hospital and --ward may contain only A-Z a-z 0-9 - _ . and the device id HOSPITAL_patient_N at most 32 characters")
        })?;
        let Self { broker, broker_dir, ca, user, password_file, certificate, certificate_key, .. } = self;
        let folder = broker_dir.unwrap_or_else(|| "config/mosquitto".into());
        let login = match broker {
            Some(broker) => BrokerSettings { broker, ca, user, password_file, certificate, certificate_key },
            None if ca.is_some() || user.is_some() || certificate.is_some() => {
                return Err(usage(
                    "--broker-dir supplies its own MQTT credentials; to use other credentials, specify --broker",
                ));
            }
            None => login_of(&folder)?,
        };
        login.read().map_err(|why| ExitError::new(Exit::Configuration, why))?;
        let keys = keys.unwrap_or_else(|| folder.join("device_keys.json"));
        Ok(Config { patients, login, keys, is_encrypted: !self.unencrypted, interval, samples })
    }
}

fn login_of(folder: &Path) -> Result<BrokerSettings, ExitError> {
    let path = folder.join("gateway.toml");
    let stop = |why: &str| {
        let remedy = format!(
            "to create the broker's files, run: gateway broker setup {}; or specify --broker-dir or --broker",
            folder.display()
        );
        ExitError::new(Exit::Configuration, format!("{}: {why}; {remedy}", path.display()))
    };
    let text = file::read_text(&path, MAX_SETTINGS).map_err(|error| stop(&error.to_string()))?;
    let broker = text.parse::<toml::Table>().ok().and_then(|settings| {
        let read = settings.get("mqtt")?.as_array()?.iter().find(|table| table.get("subscribe").is_some())?;
        Some(read.get("broker")?.as_str()?.to_owned())
    });
    Ok(BrokerSettings {
        broker: broker
            .ok_or_else(|| stop("the file has no [[mqtt]] section that sets both broker and subscribe"))?,
        ca: Some(folder.join("certs/ca.crt")),
        user: Some("simulator".into()),
        password_file: Some(folder.join("simulator.password")),
        ..BrokerSettings::default()
    })
}
