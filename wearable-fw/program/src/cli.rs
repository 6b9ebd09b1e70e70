//! Parses and validates the command line, and builds the device's configuration from it.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use clap::{Parser, Subcommand, ValueEnum};
use evaluate::cli::EvaluateArgs;
use host::{
    command_line::{ClientFlags, GivenCode, parse_address},
    datadir,
    exit::{Exit, ExitError},
};
use maker::{factory::FactoryArgs, firmware::FirmwareArgs};
use protocol::{
    credential::{ClientKind, Suite},
    id::WearableName,
};
use wearable::{
    agent::{DEFAULT_GATEWAY, DeviceConfig, Pairing, Speed},
    bedside::BedsideFlags,
    ctl::{CtlArgs, DEFAULT_NAME, PressArgs},
    fleet::FleetArgs,
    identity::last_gateway,
    pico_box::{self, PicoFlags},
    recording::{Hints, Kind, Record, Recording},
    scenario::Scenario,
};

/// Section headings in `--help`.
const CONNECTING: &str = "Connecting";
const SIMULATED: &str = "SIMULATED signals";
const TESTS: &str = "For tests";

/// The command-line arguments.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "wearable",
    version,
    args_conflicts_with_subcommands = true,
    about = "A SIMULATED wearable: replays recorded signals and sends vitals to a clinic's gateway",
    after_help = "The first start needs a pairing code for --pair. The clinic creates one with:\n\n    gateway pair --wearable P001\n\n\
                  Alternatively, the device shows a code (--show-code, or hold the button), and\n\
                  the clinic adds --code to that command. With --provision, the device shows a\n\
                  QR code and needs no gateway address.\n\n\
                  Keys and samples are stored in --data-dir, by default wearable-NAME in\n\
                  $VITALWARD_HOME or ~/.local/share/vitalward.\n\nNot a medical device.",
    mut_arg("provision", |flag| flag.help_heading(CONNECTING)),
    mut_arg("provision_listen", |flag| flag.help_heading(CONNECTING)),
    mut_arg("code_lifetime", |flag| flag.help_heading(CONNECTING)),
    mut_arg("data_dir", |flag| flag.help("Directory for keys and samples")),
    mut_arg("create", |flag| flag.help("Create a new wearable even if others are stored here"))
)]
pub(crate) struct Args {
    /// A command to run instead of simulating a device
    #[command(subcommand)]
    pub(crate) verb: Option<WearableCommand>,

    /// Protocol to use: pico simulates a legacy Pico device, ascon simulates MQTT monitors
    #[arg(long, value_name = "NAME", default_value = "vitalward")]
    pub(crate) protocol: Protocol,

    /// Device name [default: the only stored wearable, or W001]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<WearableName>,

    /// The gateway's address for wearables [default: the last one used, or 127.0.0.1:7301]; with --protocol pico, the
    /// port defaults to 9998
    #[arg(long, value_name = "HOST:PORT", help_heading = CONNECTING)]
    pub(crate) gateway: Option<String>,

    /// Pair with the code that the gateway shows; "-" reads it from standard input
    #[arg(long, value_name = "CODE|-", conflicts_with_all = ["show_code", "provision"], help_heading = CONNECTING)]
    pub(crate) pair: Option<GivenCode>,

    /// Generate and show a pairing code to enter at the gateway
    #[arg(long, conflicts_with = "provision", help_heading = CONNECTING)]
    pub(crate) show_code: bool,

    /// Options for provisioning by QR code.
    #[command(flatten)]
    pub(crate) provisioning: provision::device::Flags,

    /// Play your own recording: the ECG and pulse wave of a WFDB record (.hea), or one signal of a CSV or .rec file
    #[arg(long, value_name = "FILE", help_heading = SIMULATED)]
    pub(crate) recording: Option<PathBuf>,

    /// Sample rate of the --recording, if the file does not specify it
    #[arg(long, value_name = "HZ", requires = "recording", value_parser = parse_rate, help_heading = SIMULATED)]
    pub(crate) recording_rate: Option<f64>,

    /// Signal to play from the --recording: a lead or column (V5), ecg or ppg; for an unlabelled signal, its type and
    /// unit ("ecg mV")
    #[arg(long, value_name = "NAME", requires = "recording", help_heading = SIMULATED)]
    pub(crate) recording_signal: Option<String>,

    /// Playback speed: 0.1 to 1000 times real time, or 0 for as fast as the gateway acknowledges [default: the
    /// scenario's, or 1]
    #[arg(long, value_name = "FACTOR", help_heading = SIMULATED)]
    pub(crate) speed: Option<Speed>,

    /// Scenario to simulate: a built-in name (see `wearable scenarios`) or a file
    #[arg(long, value_name = "NAME|FILE", default_value = "normal", help_heading = SIMULATED)]
    pub(crate) scenario: String,

    /// Random seed that selects the simulated patient [default: the scenario's, or 1]
    #[arg(long, value_name = "N", help_heading = SIMULATED)]
    pub(crate) seed: Option<u64>,

    /// Cipher suites to offer, the preferred first: 4 (X25519 and ML-KEM-768 together), 2 (X25519), 3 (as 2, with
    /// Ascon-AEAD128)
    #[arg(long, value_name = "N,N,...", value_delimiter = ',', value_parser = parse_suite, help_heading = CONNECTING)]
    pub(crate) suites: Vec<Suite>,

    /// Keep running while unpaired and wait for the button (`wearable press`), even when headless
    #[arg(long, help_heading = CONNECTING)]
    pub(crate) button: bool,

    /// Program that controls the Wi-Fi radio [default: a SIMULATED radio]
    #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text), help_heading = CONNECTING)]
    pub(crate) radio: Option<PathBuf>,

    /// Exit once N samples have been taken and acknowledged
    #[arg(long, value_name = "N", help_heading = TESTS)]
    pub(crate) samples: Option<u64>,

    /// Also print an event line with each sample's sequence number and values
    #[arg(long, help_heading = TESTS)]
    pub(crate) tell_samples: bool,

    /// Data directory and display options.
    #[command(flatten)]
    pub(crate) flags: ClientFlags,

    /// Options for a legacy Pico device.
    #[command(flatten)]
    pub(crate) pico: PicoFlags,

    /// Options for MQTT monitors.
    #[command(flatten)]
    pub(crate) bedside: BedsideFlags,
}

/// The protocol that the simulated device uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Protocol {
    Vitalward,
    Pico,
    Ascon,
}

/// The subcommands of `wearable`.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum WearableCommand {
    /// Control a running wearable or show its status
    Ctl(CtlArgs),
    /// Press the button of a running wearable
    Press(PressArgs),
    /// List the built-in scenarios
    Scenarios,
    /// Simulate many wearables for load testing
    Fleet(FleetArgs),
    /// Score the firmware's signal processing against annotated recordings
    Evaluate(EvaluateArgs),
    /// The same as: maker firmware
    Firmware(FirmwareArgs),
    /// The same as: maker factory
    Factory(FactoryArgs),
}

fn numbered(number: usize) -> Result<WearableName, ExitError> {
    format!("W{number:03}").parse().map_err(|error| ExitError::new(Exit::Usage, format!("{error}")))
}

fn parse_suite(text: &str) -> Result<Suite, String> {
    let suite = text.parse().ok().and_then(Suite::from_number);
    suite
        .filter(|suite| ClientKind::Wearable.suites().contains(suite))
        .ok_or_else(|| format!("{text:?} is not a cipher suite for wearables; use 2, 3 or 4"))
}

impl Args {
    /// Validates the options that depend on `--protocol`.
    ///
    /// # Errors
    /// [`ExitError`] with [`Exit::Usage`] for another protocol's flag or an invalid gateway address.
    pub(crate) fn checked(mut self) -> Result<Self, ExitError> {
        use Protocol::{Ascon, Pico, Vitalward};
        // The environment variable applies to all programs, so it is not a usage error with other protocols.
        let listens = self.provisioning.provision_listen.is_some()
            && std::env::var_os("VITALWARD_PROVISION_LISTEN").is_none();
        let is_ascon = self.protocol == Ascon;
        let shared = [
            ("keys", Vitalward, self.pico.keys.is_some()),
            ("name", Ascon, self.name.is_some()),
            ("gateway", Ascon, self.gateway.is_some()),
            ("data-dir", Ascon, self.flags.data_dir.is_some()),
            ("create", Ascon, self.flags.create),
        ];
        if let Some((flag, ..)) =
            shared.iter().find(|(_, not_of, is_given)| *is_given && *not_of == self.protocol)
        {
            let of = if is_ascon { "vitalward or pico" } else { "pico or ascon" };
            let message = format!(
                "--{flag} is for --protocol {of} only; leave it out, or choose one of those protocols"
            );
            return Err(ExitError::new(Exit::Usage, message));
        }
        let bedside = self.bedside.given();
        let flags = [
            (bedside.unwrap_or_default(), Ascon, bedside.is_some()),
            ("pair", Vitalward, self.pair.is_some()),
            ("show-code", Vitalward, self.show_code),
            ("provision", Vitalward, self.provisioning.provision),
            ("provision-listen", Vitalward, listens),
            ("code-lifetime", Vitalward, self.provisioning.code_lifetime.is_some()),
            ("recording", Vitalward, self.recording.is_some()),
            ("scenario", Vitalward, self.scenario != "normal"),
            ("seed", Vitalward, self.seed.is_some()),
            ("suites", Vitalward, !self.suites.is_empty()),
            ("button", Vitalward, self.button),
            ("tell-samples", Vitalward, self.tell_samples),
            ("radio", Vitalward, self.radio.is_some()),
            ("slide", Pico, self.pico.slide.is_some()),
            ("allow-old-form", Pico, self.pico.allow_old_form),
        ];
        if let Some((flag, of, _)) = flags.iter().find(|(_, of, is_given)| *is_given && *of != self.protocol)
        {
            let message =
                format!("--{flag} is for --protocol {of:?} only; leave it out, or choose that protocol");
            return Err(ExitError::new(Exit::Usage, message.to_lowercase()));
        }
        if let Some(address) = &mut self.gateway {
            if self.protocol == Pico && (!address.contains(':') || address.ends_with(']')) {
                *address = format!("{address}:{}", pico::PORT);
            }
            parse_address(address).map_err(|why| ExitError::new(Exit::Usage, format!("--gateway {why}")))?;
        }
        Ok(self)
    }

    /// Builds the configuration of a legacy Pico device.
    ///
    /// # Errors
    /// See [`Self::device`].
    pub(crate) fn into_pico(mut self) -> Result<pico_box::Config, ExitError> {
        // `--keys` implies `--create`, because the key file already catches a mistyped name.
        self.flags.create |= self.pico.keys.is_some();
        let (name, data_dir) = self.device()?;
        let Self { gateway, speed, samples, pico: flags, .. } = self;
        Ok(pico_box::Config { name, data_dir, gateway, speed: speed.unwrap_or(Speed::REAL), samples, flags })
    }

    /// Resolves the device's name and data directory.
    ///
    /// # Errors
    /// [`ExitError`] if the name is unknown or ambiguous among the stored wearables, or no data directory is available.
    pub(crate) fn device(&self) -> Result<(WearableName, PathBuf), ExitError> {
        let given = self.flags.data_dir.as_deref();
        if let Some(name) = &self.name {
            return Ok((
                name.clone(),
                datadir::resolve(
                    "wearable",
                    name.as_str(),
                    given,
                    self.flags.create || self.provisioning.provision,
                )?,
            ));
        }
        let first = || numbered(1);
        if let Some(folder) = given {
            return Ok((first()?, folder.to_owned()));
        }
        let home = datadir::home()?;
        let kept = datadir::existing(&home, "wearable");
        let place = |name: &WearableName| home.join(format!("wearable-{name}"));
        let name = match &*kept {
            // When pairing without `--name`, pick the first numbered name that no running wearable uses.
            _ if self.pair.is_some() || self.show_code || self.provisioning.provision => (1..=kept.len() + 1)
                .map(numbered)
                .find(|name| name.as_ref().is_ok_and(|name| !datadir::is_in_use(&place(name))))
                .unwrap_or_else(first)?,
            [only] => only.parse().map_err(|error| ExitError::new(Exit::Usage, format!("{error}")))?,
            [] => first()?,
            several if several.iter().any(|kept| kept == DEFAULT_NAME) => first()?,
            several => {
                let message = format!(
                    "several wearables are stored here; choose one: --name {}",
                    several.join(" or --name ")
                );
                return Err(ExitError::new(Exit::Usage, message));
            }
        };
        let folder = place(&name);
        Ok((name, folder))
    }

    /// Builds the wearable's configuration.
    ///
    /// # Errors
    /// [`ExitError`] with [`Exit::Usage`] for a recording that cannot be used.
    pub(crate) fn into_config(
        self,
        name: WearableName,
        data_dir: PathBuf,
        pairing: Option<Pairing>,
    ) -> Result<DeviceConfig, ExitError> {
        let hints = Hints { rate_hz: self.recording_rate, signal: self.recording_signal };
        let mut scenario = Scenario::load(&self.scenario)?;
        let recording =
            self.recording.map(|path| open_recording(&path, &hints, &mut scenario)).transpose()?;
        let speed = self.speed.or_else(|| scenario.speed.and_then(Speed::new)).unwrap_or(Speed::REAL);
        let is_gateway_chosen = self.gateway.is_some();
        let gateway = self.gateway.or_else(|| last_gateway(&data_dir));
        let gateway = gateway.unwrap_or_else(|| DEFAULT_GATEWAY.to_owned());
        let usual = DeviceConfig::new(name, gateway, data_dir);
        Ok(DeviceConfig {
            suites: if self.suites.is_empty() { usual.suites.clone() } else { self.suites },
            is_gateway_chosen,
            pairing,
            provision: self.provisioning,
            attended: self.button,
            control: true,
            recording,
            scenario,
            seed: self.seed,
            radio: self.radio,
            speed,
            samples: self.samples,
            ..usual
        })
    }
}

/// Returns a recording's main signal, adds its second signal (ECG or pulse wave) to the scenario, and prints a summary.
fn open_recording(path: &Path, hints: &Hints, scenario: &mut Scenario) -> Result<Recording, ExitError> {
    let Record { main, companion, summary, .. } =
        Record::open(path, hints).map_err(|bad| ExitError::new(Exit::Usage, format!("--recording {bad}")))?;
    let is_in_scenario = scenario.recordings.iter().any(|other| other.kind() != main.kind());
    let other = match (main.kind(), is_in_scenario, companion) {
        (Kind::Ecg, true, _) => "; the scenario overrides the pulse wave",
        (Kind::Ppg, true, _) => "; the scenario overrides the ECG",
        (Kind::Ecg, false, None) => "; there is no pulse wave, so a synthetic one follows the ECG's beats",
        (Kind::Ppg, false, None) => "; the ECG is the bundled recording of a different person",
        (_, false, Some(companion)) => {
            scenario.recordings.push(companion);
            ""
        }
    };
    writeln!(io::stderr(), "{}: {summary}{other}", path.display()).ok();
    Ok(main)
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| (1.0..=10_000.0).contains(rate));
    rate.ok_or_else(|| format!("{text:?} is not a sample rate from 1 to 10000 Hz"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> anyhow::Result<Args> {
        Ok(Args::try_parse_from(line.split(' '))?.checked()?)
    }

    #[test]
    fn pico_gateway_port_defaults_to_9998() {
        for (typed, meant) in [("host", "host:9998"), ("[::1]", "[::1]:9998"), ("host:7", "host:7")] {
            assert_eq!(
                parse(&format!("wearable --protocol pico --gateway {typed}")).unwrap().gateway.unwrap(),
                meant
            );
        }
    }

    #[test]
    fn documented_command_lines_parse() {
        let args = parse(
            "wearable --name W7 --gateway [::1]:7 --pair ABC-DEF-GH2 --speed 2.5 --data-dir /tmp/w --headless",
        );
        let args = args.unwrap();
        assert_eq!(args.device().unwrap(), ("W7".parse().unwrap(), "/tmp/w".into()));
        assert_eq!(args.gateway.as_deref(), Some("[::1]:7"));
        assert_eq!(args.pair, Some(GivenCode::Code("ABC-DEF-GH2".parse().unwrap())));
        let config = args.into_config("W7".parse().unwrap(), "/tmp/w".into(), Some(Pairing::Show)).unwrap();
        assert_eq!(config.speed.interval(), Some(std::time::Duration::from_millis(400)));
        assert_eq!(config.pairing, Some(Pairing::Show));

        let plain = parse("wearable").unwrap();
        assert!(plain.name.is_none() && plain.gateway.is_none());
        assert!(!plain.flags.headless && !plain.show_code && plain.speed.is_none());
        let other =
            parse("wearable --show-code --scenario finger-off --seed 4 --create --samples 9").unwrap();
        assert!(other.show_code && other.flags.create && other.samples == Some(9));
        let config = other.into_config("W001".parse().unwrap(), "/tmp/w".into(), None).unwrap();
        assert_eq!((config.scenario.name.as_str(), config.speed), ("finger-off", Speed::REAL));
        assert_eq!(parse("wearable --speed 0").unwrap().speed, Some(Speed::UNLIMITED));
        assert_eq!(parse("wearable --pair -").unwrap().pair, Some(GivenCode::FromStdin));
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            "wearable --name ../x",
            "wearable --gateway host",
            "wearable --gateway ::1:7301",
            "wearable --pair ABC",
            "wearable --pair - --show-code",
            "wearable --provision --show-code",
            "wearable --provision --pair -",
            "wearable --speed -1",
            "wearable --speed 5000",
            "wearable --speed fast",
            "wearable --samples x",
            "wearable --keys FILE",
            "wearable --protocol pico --show-code",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
        let args = parse("wearable --recording /nonexistent.rec").unwrap();
        let refused = args.into_config("W001".parse().unwrap(), "x".into(), None).unwrap_err();
        assert_eq!(ExitError::exit_of(&refused), Exit::Usage);
        assert!(refused.to_string().contains("/nonexistent.rec: cannot be read"), "{refused}");
        let flood = parse("wearable --scenario flood")
            .unwrap()
            .into_config("W001".parse().unwrap(), "x".into(), None)
            .unwrap_err();
        assert_eq!(ExitError::exit_of(&flood), Exit::Usage);
        assert!(flood.to_string().contains("\"flood\"; choose from: normal, desaturation"), "{flood}");
    }
}
