//! `gateway broker`: manages a Mosquitto broker's configuration directory, and prints the next steps.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand, value_parser};
use gateway_console::table::table;
use gateway_integrations::broker::{
    CLIENT, CONFIGURATION, CertificateInfo, Outcome, PID, SERVER, SETTINGS, Setup,
};
use gateway_model::{exit, text::shell_word};
use hospital::Bed;
use host::exit::ExitError;
use rustls::pki_types::ServerName;

use super::{json, line, now};

/// Subcommands of `gateway broker`. They do not require a running gateway.
#[derive(Debug, Clone, Subcommand)]
pub enum BrokerCommand {
    /// Write the certificates, configuration and access list for Mosquitto. A second run keeps them, and renews
    /// certificates that expire soon.
    Setup {
        /// The broker's directory and the output format.
        #[command(flatten)]
        place: BrokerArgs,
        /// The broker's port on this machine [default: unchanged; initially 8883].
        #[arg(long, value_parser = value_parser!(u16).range(1..))]
        port: Option<u16>,
        /// Also listen on this address, for devices with a certificate [default: unchanged; initially off].
        #[arg(long, value_name = "ADDRESS[:PORT]|off", value_parser = parse_network)]
        network: Option<Network>,
        /// Another host name by which devices reach this machine; can be repeated [default: unchanged].
        #[arg(long = "name", value_name = "HOST", value_parser = parse_name)]
        names: Vec<String>,
    },
    /// Issue device certificates, each allowed to publish only to its own topic.
    Allow {
        /// The broker's directory and the output format.
        #[command(flatten)]
        place: BrokerArgs,
        /// The devices' topics, such as hospital/hospital_1/ward/ward_1/patient/patient_1.
        #[arg(required = true, value_name = "TOPIC", value_parser = parse_topic)]
        beds: Vec<Bed>,
    },
    /// Renew certificates with the same CA; connected clients stay connected.
    Renew {
        /// The broker's directory and the output format.
        #[command(flatten)]
        place: BrokerArgs,
        /// The certificates to renew: server, client, or a device such as hospital_1_patient_1.
        #[arg(value_name = "NAME", default_values = [SERVER, CLIENT])]
        holders: Vec<String>,
    },
    /// Revoke all certificates of these devices, blocking them from the broker.
    Revoke {
        /// The broker's directory and the output format.
        #[command(flatten)]
        place: BrokerArgs,
        /// The device to revoke, such as hospital_1_patient_1; or client, which is then issued a new key.
        #[arg(required = true, value_name = "NAME")]
        holders: Vec<String>,
    },
}

/// The broker's directory and the output format.
#[derive(Debug, Clone, Args)]
pub struct BrokerArgs {
    /// The broker's configuration directory, such as config/mosquitto.
    dir: PathBuf,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
}

/// The broker's network address in addition to loopback, if any.
#[derive(Debug, Clone, Copy)]
pub struct Network(Option<(IpAddr, Option<u16>)>);

fn parse_network(text: &str) -> Result<Network, &'static str> {
    match (text.parse::<SocketAddr>(), text.parse()) {
        _ if text == "off" => Ok(Network(None)),
        (Ok(whole), _) if whole.port() > 0 => Ok(Network(Some((whole.ip(), Some(whole.port()))))),
        (_, Ok(address)) => Ok(Network(Some((address, None)))),
        _ => Err(
            "enter an address of this machine, such as 192.168.1.5 or 0.0.0.0:8884; use --name for a host name",
        ),
    }
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let name = text.trim_end_matches('.');
    ServerName::try_from(name).map_err(|_| "enter a host name such as broker.clinic, or an IP address")?;
    Ok(name.into())
}

fn parse_topic(text: &str) -> Result<Bed, &'static str> {
    Bed::of(text.as_bytes())
        .ok_or("enter the device's full topic, such as hospital/hospital_1/ward/ward_1/patient/patient_1")
}

impl BrokerCommand {
    pub(super) fn execute(&self) -> Result<(), ExitError> {
        let (Self::Setup { place, .. }
        | Self::Allow { place, .. }
        | Self::Renew { place, .. }
        | Self::Revoke { place, .. }) = self;
        let outcome = self
            .change(&place.dir)
            .map_err(|why| exit::configuration(format!("{}: {why:#}", place.dir.display())))?;
        if place.json { json(&outcome) } else { line(&self.format_outcome(&place.dir, &outcome)) }
    }

    fn change(&self, dir: &Path) -> anyhow::Result<Outcome> {
        let mut setup =
            if matches!(self, Self::Setup { .. }) { Setup::begin(dir) } else { Setup::open(dir) }?;
        let plan = &mut setup.plan;
        match self.clone() {
            Self::Setup { port, network, names, .. } => {
                plan.port = port.unwrap_or(plan.port);
                if let Some(Network(network)) = network {
                    plan.network = network.map(|(address, port)| (address, port.unwrap_or(plan.port)).into());
                }
                if !names.is_empty() {
                    plan.names = names;
                }
            }
            Self::Allow { beds, .. } => {
                plan.devices.extend(beds.iter().map(|bed| (bed.device.clone(), bed.topic())));
            }
            Self::Renew { holders, .. } => holders.into_iter().try_for_each(|one| setup.renew(one))?,
            Self::Revoke { holders, .. } => holders.into_iter().try_for_each(|one| setup.revoke(one))?,
        }
        setup.write(now())
    }

    fn format_outcome(&self, dir: &Path, outcome: &Outcome) -> String {
        let is_setup = matches!(self, Self::Setup { .. });
        let row = |held: &CertificateInfo| {
            let until = format!("{:.10}{}", held.expires, if held.is_new { " (new)" } else { "" });
            [held.name.clone(), until, held.file.clone()]
        };
        let rows: Vec<_> =
            outcome.certificates.iter().filter(|held| is_setup || held.is_new).map(row).collect();
        let what = match (self, outcome.network) {
            (Self::Setup { .. }, None) => {
                format!("The broker is set up at {}, for this machine only.", outcome.broker)
            }
            (Self::Setup { .. }, Some(network)) => {
                format!(
                    "The broker is set up at {}, and for devices with a certificate at mqtts://{network}.",
                    outcome.broker
                )
            }
            (Self::Allow { .. }, Some(network)) => {
                format!("Give each device certs/ca.crt, its .crt and its .key; the broker is at {network}.")
            }
            (Self::Allow { .. }, None) => {
                let dir = shell_word(dir);
                format!("Devices cannot connect until you run: gateway broker setup {dir} --network ADDRESS")
            }
            (Self::Renew { .. }, _) => {
                "The certificates were renewed. The keys and certs/ca.crt are unchanged.".into()
            }
            (Self::Revoke { holders, .. }, _) => format!("Revoked: {}.", holders.join(", ")),
        };
        let running = if outcome.needs_restart {
            "If mosquitto is running, restart it: its configuration has changed.".into()
        } else {
            let pid_file = shell_word(&dir.join(PID));
            format!("To apply this to a running mosquitto:\n  kill -HUP $(cat {pid_file})")
        };
        let parts = [
            Some(what),
            (!rows.is_empty()).then(|| table(["CERTIFICATE", "GOOD UNTIL", "FILE"], rows.into_iter()).trim_end().into()),
            (is_setup && outcome.user.as_deref() == Some("root")).then(|| {
                "mosquitto will run as root: the user mosquitto is missing or cannot access this directory. For a real ward, run the setup as another user."
                    .into()
            }),
            (!is_setup || dir.join(PID).exists()).then_some(running),
            is_setup.then(|| next_commands(dir)),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("\n\n")
    }
}

fn next_commands(dir: &Path) -> String {
    let elsewhere =
        (dir != Path::new("config/mosquitto")).then(|| format!(" --broker-dir {}", shell_word(dir)));
    format!(
        "Next, in this order and each in a terminal of its own (the patients are SIMULATED):
  mosquitto -c {}
  wearable --protocol ascon --patients 15{}
  gateway --id D001 --config {}",
        shell_word(&dir.join(CONFIGURATION)),
        elsewhere.unwrap_or_default(),
        shell_word(&dir.join(SETTINGS))
    )
}
