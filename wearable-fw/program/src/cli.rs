//! The command line: what a person types, checked, and turned into what the device is started with. It opens nothing but
//! the recording.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use clap::{Parser, Subcommand, ValueEnum};
use evaluate::cli::EvaluateArgs;
use host::{
    command_line::{ClientFlags, GivenCode, parse_address},
    datadir,
    exit::{Exit, Stop},
};
use maker::{factory::FactoryArgs, firmware::FirmwareArgs};
use protocol::{
    credential::{ClientKind, Suite},
    id::WearableName,
};
use wearable::{
    agent::{DEFAULT_GATEWAY, DeviceConfig, Pairing, Speed},
    bedside::BedsideFlags,
    ctl::{CtlArgs, FIRST, PressArgs},
    fleet::FleetArgs,
    identity::last_gateway,
    pico_box::{self, PicoFlags},
    recording::{Hints, Kind, Record, Recording},
    scenario::Scenario,
};

/// Headings in the help.
const CONNECTING: &str = "Connecting";
const SIMULATED: &str = "What is SIMULATED";
const TESTS: &str = "For tests";

/// What a person typed.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "wearable",
    version,
    args_conflicts_with_subcommands = true,
    about = "A SIMULATED wearable: replays recorded signals and sends vitals to a clinic's gateway",
    after_help = "The first time it needs a code. The clinic makes one for --pair with:\n\n    gateway pair --wearable P001\n\n\
                  Or the device shows its own (--show-code, or hold the button), and the\n\
                  clinic adds --code to that line. With --provision it shows a QR code, and\n\
                  nobody types an address.\n\n\
                  Keys and samples are kept in --data-dir, else in $VITALWARD_HOME or\n\
                  ~/.local/share/vitalward, in wearable-NAME.\n\nNot a medical device.",
    mut_arg("provision", |flag| flag.help_heading(CONNECTING)),
    mut_arg("provision_listen", |flag| flag.help_heading(CONNECTING)),
    mut_arg("code_lifetime", |flag| flag.help_heading(CONNECTING)),
    mut_arg("data_dir", |flag| flag.help("Where to keep keys and samples")),
    mut_arg("create", |flag| flag.help("Make a new wearable even though others are stored here"))
)]
pub(crate) struct Args {
    /// Something else than being a device
    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,

    /// What it speaks: pico makes it an old Pico box, ascon a hospital's devices on MQTT
    #[arg(long, value_name = "NAME", default_value = "vitalward")]
    pub(crate) protocol: Protocol,

    /// What people call it [default: the only one here; at first W001]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<WearableName>,

    /// Where the gateway takes wearables [default: where it was last; at first 127.0.0.1:7301]; for a Pico box HOST alone means port 9998
    #[arg(long, value_name = "HOST:PORT", help_heading = CONNECTING)]
    pub(crate) gateway: Option<String>,

    /// Pair with the code that the gateway shows; "-" reads it from standard input
    #[arg(long, value_name = "CODE|-", conflicts_with_all = ["show_code", "provision"], help_heading = CONNECTING)]
    pub(crate) pair: Option<GivenCode>,

    /// Pair with a code that this device makes and shows
    #[arg(long, conflicts_with = "provision", help_heading = CONNECTING)]
    pub(crate) show_code: bool,

    /// Or by a QR code.
    #[command(flatten)]
    pub(crate) provisioning: provision::device::Flags,

    /// Play your own recording: the ECG and pulse wave of a WFDB record (.hea), or one signal of a CSV or .rec file
    #[arg(long, value_name = "FILE", help_heading = SIMULATED)]
    pub(crate) recording: Option<PathBuf>,

    /// Samples a second of a --recording that does not say it
    #[arg(long, value_name = "HZ", requires = "recording", value_parser = parse_rate, help_heading = SIMULATED)]
    pub(crate) recording_rate: Option<f64>,

    /// Which signal of the --recording: a lead or column (V5), ecg or ppg; or what its only one is ("ecg mV")
    #[arg(long, value_name = "NAME", requires = "recording", help_heading = SIMULATED)]
    pub(crate) recording_signal: Option<String>,

    /// Seconds of record time in a second: 0.1 to 1000, or 0 for as fast as the gateway acknowledges [default: the
    /// scenario's, or 1]
    #[arg(long, value_name = "FACTOR", help_heading = SIMULATED)]
    pub(crate) speed: Option<Speed>,

    /// What happens to the simulated patient and device: a name (`wearable scenarios` lists them) or a file
    #[arg(long, value_name = "NAME|FILE", default_value = "normal", help_heading = SIMULATED)]
    pub(crate) scenario: String,

    /// Which simulated patient [default: the scenario's, or 1]
    #[arg(long, value_name = "N", help_heading = SIMULATED)]
    pub(crate) seed: Option<u64>,

    /// Cipher suites to offer, the preferred first: 4 (X25519 and ML-KEM-768 together), 2 (X25519), 3 (as 2, with
    /// Ascon-AEAD128)
    #[arg(long, value_name = "N,N,...", value_delimiter = ',', value_parser = parse_suite, help_heading = CONNECTING)]
    pub(crate) suites: Vec<Suite>,

    /// Go on without a gateway and wait for the button (`wearable press`), even without a screen
    #[arg(long, help_heading = CONNECTING)]
    pub(crate) button: bool,

    /// The program that works its Wi-Fi radio [default: a SIMULATED radio]
    #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text), help_heading = CONNECTING)]
    pub(crate) radio: Option<PathBuf>,

    /// End when N samples were taken and everything is acknowledged
    #[arg(long, value_name = "N", help_heading = TESTS)]
    pub(crate) samples: Option<u64>,

    /// Among the event lines, one for each sample with its number and values
    #[arg(long, help_heading = TESTS)]
    pub(crate) tell_samples: bool,

    /// Data folder and screen.
    #[command(flatten)]
    pub(crate) flags: ClientFlags,

    /// Of a Pico box.
    #[command(flatten)]
    pub(crate) pico: PicoFlags,

    /// Of a hospital's devices.
    #[command(flatten)]
    pub(crate) bedside: BedsideFlags,
}

/// Which kind of device it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Protocol {
    Vitalward,
    Pico,
    Ascon,
}

/// What the program does when it is not to be a device.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Verb {
    /// Do something to a running wearable, or ask how it is
    Ctl(CtlArgs),
    /// Press the button of a running wearable
    Press(PressArgs),
    /// List the scenarios that come with the program
    Scenarios,
    /// Be many wearables at once, for load
    Fleet(FleetArgs),
    /// Run the firmware's signal processing over recordings and score it against their reference answers
    Evaluate(EvaluateArgs),
    /// The same as: maker firmware
    Firmware(FirmwareArgs),
    /// The same as: maker factory
    Factory(FactoryArgs),
}

fn numbered(number: usize) -> Result<WearableName, Stop> {
    format!("W{number:03}").parse().map_err(|error| Stop::new(Exit::Usage, format!("{error}")))
}

fn parse_suite(text: &str) -> Result<Suite, String> {
    let suite = text.parse().ok().and_then(Suite::from_number);
    suite
        .filter(|suite| ClientKind::Wearable.suites().contains(suite))
        .ok_or_else(|| format!("{text:?} is no suite of a wearable: 2, 3 or 4"))
}

impl Args {
    /// Checks what depends on the protocol.
    ///
    /// # Errors
    /// [`Stop`] with [`Exit::Usage`]: a flag of another protocol, or no address.
    pub(crate) fn checked(mut self) -> Result<Self, Stop> {
        use Protocol::{Ascon, Pico, Vitalward};
        // What the environment says is for all programs, and no mistake.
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
            let said = format!("--{flag} is for --protocol {of} only; leave it out, or choose one of these");
            return Err(Stop::new(Exit::Usage, said));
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
            let said =
                format!("--{flag} is for --protocol {of:?} only; leave it out, or choose that protocol");
            return Err(Stop::new(Exit::Usage, said.to_lowercase()));
        }
        if let Some(address) = &mut self.gateway {
            if self.protocol == Pico && (!address.contains(':') || address.ends_with(']')) {
                *address = format!("{address}:{}", pico::PORT);
            }
            parse_address(address).map_err(|why| Stop::new(Exit::Usage, format!("--gateway {why}")))?;
        }
        Ok(self)
    }

    /// What a Pico box is started with.
    ///
    /// # Errors
    /// Those of [`Self::device`].
    pub(crate) fn into_pico(mut self) -> Result<pico_box::Config, Stop> {
        // The file tells whether the name is mistyped.
        self.flags.create |= self.pico.keys.is_some();
        let (name, data_dir) = self.device()?;
        let Self { gateway, speed, samples, pico: flags, .. } = self;
        Ok(pico_box::Config { name, data_dir, gateway, speed: speed.unwrap_or(Speed::REAL), samples, flags })
    }

    /// The device's name and its data folder.
    ///
    /// # Errors
    /// [`Stop`]: an unknown name where others exist, or no place for data.
    pub(crate) fn device(&self) -> Result<(WearableName, PathBuf), Stop> {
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
            // Whoever pairs another one beside it need not think of a name.
            _ if self.pair.is_some() || self.show_code || self.provisioning.provision => (1..=kept.len() + 1)
                .map(numbered)
                .find(|name| name.as_ref().is_ok_and(|name| !datadir::is_in_use(&place(name))))
                .unwrap_or_else(first)?,
            [only] => only.parse().map_err(|error| Stop::new(Exit::Usage, format!("{error}")))?,
            [] => first()?,
            several if several.iter().any(|kept| kept == FIRST) => first()?,
            several => {
                let said = format!(
                    "several wearables are kept here; say which: --name {}",
                    several.join(" or --name ")
                );
                return Err(Stop::new(Exit::Usage, said));
            }
        };
        let folder = place(&name);
        Ok((name, folder))
    }

    /// What the device is started with.
    ///
    /// # Errors
    /// [`Stop`] with [`Exit::Usage`] for a recording that cannot be used.
    pub(crate) fn into_config(
        self,
        name: WearableName,
        data_dir: PathBuf,
        pairing: Option<Pairing>,
    ) -> Result<DeviceConfig, Stop> {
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

/// Returns the file's main signal, adds its companion to the scenario, and reports what is played.
fn open_recording(path: &Path, hints: &Hints, scenario: &mut Scenario) -> Result<Recording, Stop> {
    let Record { main, companion, summary, .. } =
        Record::open(path, hints).map_err(|bad| Stop::new(Exit::Usage, format!("--recording {bad}")))?;
    let is_in_scenario = scenario.recordings.iter().any(|other| other.kind() != main.kind());
    let other = match (main.kind(), is_in_scenario, companion) {
        (Kind::Ecg, true, _) => "; the scenario overrides the pulse wave",
        (Kind::Ppg, true, _) => "; the scenario overrides the ECG",
        (Kind::Ecg, false, None) => "; there is no pulse wave, so a synthetic one follows its beats",
        (Kind::Ppg, false, None) => "; the ECG is the shipped one, from another person",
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
    rate.ok_or_else(|| format!("{text:?} is not 1 to 10000 samples a second"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> anyhow::Result<Args> {
        Ok(Args::try_parse_from(line.split(' '))?.checked()?)
    }

    #[test]
    fn a_pico_box_has_its_usual_port() {
        for (typed, meant) in [("host", "host:9998"), ("[::1]", "[::1]:9998"), ("host:7", "host:7")] {
            assert_eq!(
                parse(&format!("wearable --protocol pico --gateway {typed}")).unwrap().gateway.unwrap(),
                meant
            );
        }
    }

    #[test]
    fn the_documented_lines_are_understood() {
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
    fn mistakes_are_refused() {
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
        assert_eq!(Stop::exit_of(&refused), Exit::Usage);
        assert!(refused.to_string().contains("/nonexistent.rec: cannot be read"), "{refused}");
        let flood = parse("wearable --scenario flood")
            .unwrap()
            .into_config("W001".parse().unwrap(), "x".into(), None)
            .unwrap_err();
        assert_eq!(Stop::exit_of(&flood), Exit::Usage);
        assert!(flood.to_string().contains("\"flood\"; there is: normal, desaturation"), "{flood}");
    }
}
