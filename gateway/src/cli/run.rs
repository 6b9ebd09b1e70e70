//! Which gateway to run, and with what: as typed, or as last time. Whoever starts one by hand need not remember how.

use std::{
    ffi::OsString,
    fs,
    io::ErrorKind,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, builder::BoolishValueParser};
use gateway_console::client::Target;
use gateway_model::{
    exit,
    settings::{WebListen, follows, parse_listen},
};
use host::{
    command_line::parse_duration,
    datadir::{self, DataDir},
    exit::Stop,
};
use protocol::id::DoctorId;
use serde::{Deserialize, Serialize};

use crate::config::{Config, ConfigFile, PATIENTS_PORT, WEARABLES_PORT, parse_reached};

/// In the data folder: how the gateway was started last.
const LAST_START: &str = "started.toml";

/// How to run a gateway.
#[derive(Debug, Clone, Default, Args)]
pub struct RunArgs {
    /// The gateway's id, such as D001; not needed where one gateway is kept.
    #[arg(long)]
    pub id: Option<DoctorId>,
    /// Make a new gateway even where others exist.
    #[arg(long)]
    pub create: bool,
    /// Where to keep everything [default: ~/.local/share/vitalward/gateway-ID].
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Settings of the gateway.
    #[command(flatten)]
    pub settings: SettingArgs,
    /// Print one JSON object per event instead of showing the ward's screen.
    #[arg(long)]
    pub headless: bool,
    /// Print sentences instead of showing the ward's screen, for screen readers and old terminals.
    #[arg(long, conflicts_with = "headless")]
    pub plain: bool,
    /// Be the process behind a console that may be closed.
    #[arg(long, hide = true, requires = "headless")]
    pub background: bool,
    /// Go on like this at the next start, though all of it is said.
    #[arg(long, hide = true, requires = "headless")]
    pub remember: bool,
}

/// What a gateway runs with.
#[derive(Debug, Clone, Default, Args)]
pub struct SettingArgs {
    /// Let computers and wearables on the network in, not only those of this machine; `--lan=no` ends that.
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub lan: Option<bool>,
    /// Address for patients; port 0 takes a free one [default: 127.0.0.1:7300].
    #[arg(long, value_name = "ADDRESS", value_parser = |text: &str| parse_listen(text, PATIENTS_PORT))]
    pub listen: Option<SocketAddr>,
    /// Address for wearables; port 0 takes a free one [default: 127.0.0.1:7301].
    #[arg(long, value_name = "ADDRESS", value_parser = |text: &str| parse_listen(text, WEARABLES_PORT))]
    pub wearable_listen: Option<SocketAddr>,
    /// Address for browsers, or off [default: 127.0.0.1:8443, or a free port].
    #[arg(long, value_name = "ADDRESS|off")]
    pub web: Option<WebListen>,
    /// Under which name or address others reach this machine [default: that of its network].
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_reached)]
    pub address: Option<String>,
    /// Whether computers and wearables on the same network find it when it has moved [default: yes].
    #[arg(long, value_name = "yes|no", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub mdns: Option<bool>,
    /// For how long the code that a device shows is taken [default: 10m].
    #[arg(long, value_name = "TIME", value_parser = provision::device::parse_lifetime)]
    pub code_lifetime: Option<Duration>,
    /// production refuses what is unfit for patients; development takes plain payloads and simulates provisioning [default: neither].
    #[arg(long, value_name = "production|development", hide_possible_values = true)]
    pub profile: Option<gateway_model::settings::Profile>,
    /// Be an appliance, whose button opens a hotspot, where a phone tells it its network; `--appliance=no` ends that.
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub appliance: Option<bool>,
    /// The program that works an appliance's radio [default: a SIMULATED radio].
    #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text))]
    pub radio: Option<PathBuf>,
    /// A file with the passphrase, PIN or credential of the database key [default: it is asked for].
    #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text))]
    pub secret_file: Option<PathBuf>,
    /// How far the clock of a computer or wearable may be off [default: 30s].
    #[arg(long, value_parser = parse_duration)]
    pub clock_tolerance: Option<Duration>,
    /// Refuse patients whose TLS has no post-quantum key exchange, and wearables without suite 4.
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub require_post_quantum: Option<bool>,
    /// After how long only one sample a minute is kept of each wearable [default: 366d].
    #[arg(long, value_parser = parse_duration)]
    pub thin_vitals_after: Option<Duration>,
    /// After how long vitals are deleted [default: 2928d, eight years].
    #[arg(long, value_parser = parse_duration)]
    pub keep_vitals: Option<Duration>,
    /// Settings file (TOML); flags win over it.
    #[arg(long)]
    pub config: Option<PathBuf>,
}

impl SettingArgs {
    fn typed(&self) -> Settings {
        let on_lan =
            |port| self.lan.map(|lan| SocketAddr::from((if lan { [0; 4] } else { [127, 0, 0, 1] }, port)));
        let typed =
            |duration: Option<Duration>| duration.map(|duration| format!("{}ms", duration.as_millis()));
        Settings {
            // It may be read again from another folder.
            config: self.config.clone().map(|path| std::path::absolute(&path).unwrap_or(path)),
            flags: ConfigFile {
                listen: self.listen.or_else(|| on_lan(PATIENTS_PORT)),
                wearable_listen: self.wearable_listen.or_else(|| on_lan(WEARABLES_PORT)),
                web: self.web,
                appliance: self.appliance,
                radio: self.radio.clone(),
                secret_file: self.secret_file.clone(),
                address: self.address.clone(),
                mdns: self.mdns,
                code_lifetime: typed(self.code_lifetime),
                profile: self.profile,
                clock_tolerance: typed(self.clock_tolerance),
                require_post_quantum: self.require_post_quantum,
                thin_vitals_after: typed(self.thin_vitals_after),
                keep_vitals: typed(self.keep_vitals),
                ..ConfigFile::default()
            },
        }
    }
}

/// What was typed for a start beside which gateway it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The settings file.
    pub config: Option<PathBuf>,
    /// What wins over it.
    #[serde(default)]
    pub flags: ConfigFile,
}

impl Settings {
    /// Those of the last start from this folder, if there was one.
    ///
    /// # Errors
    /// A [`Stop`] if they cannot be read: without them others could no longer reach the gateway.
    pub fn last(data_dir: &Path) -> Result<Option<Self>, Stop> {
        let file = data_dir.join(LAST_START);
        let wrong = |why: String| {
            let said =
                format!("{}: {why}. Without this file it starts with the usual settings", file.display());
            exit::configuration(said)
        };
        match fs::read_to_string(&file) {
            Ok(text) => toml::from_str(&text).map(Some).map_err(|error| wrong(error.to_string())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(wrong(error.to_string())),
        }
    }

    /// These, and `last` for what they do not say.
    fn over(self, last: Self) -> Self {
        let (flags, last_flags) = (self.flags, last.flags);
        Self {
            config: self.config.or(last.config),
            flags: ConfigFile {
                listen: flags.listen.or(last_flags.listen),
                wearable_listen: flags.wearable_listen.or(last_flags.wearable_listen),
                web: flags.web.or(last_flags.web),
                appliance: flags.appliance.or(last_flags.appliance),
                radio: flags.radio.or(last_flags.radio),
                secret_file: flags.secret_file.or(last_flags.secret_file),
                address: flags.address.or(last_flags.address),
                mdns: flags.mdns.or(last_flags.mdns),
                code_lifetime: flags.code_lifetime.or(last_flags.code_lifetime),
                profile: flags.profile.or(last_flags.profile),
                clock_tolerance: flags.clock_tolerance.or(last_flags.clock_tolerance),
                require_post_quantum: flags.require_post_quantum.or(last_flags.require_post_quantum),
                thin_vitals_after: flags.thin_vitals_after.or(last_flags.thin_vitals_after),
                keep_vitals: flags.keep_vitals.or(last_flags.keep_vitals),
                ..ConfigFile::default()
            },
        }
    }

    /// As they are typed.
    #[must_use]
    pub fn flags(&self) -> Vec<OsString> {
        let mut flags: Vec<OsString> = Vec::new();
        for (key, value) in toml::Table::try_from(&self.flags).unwrap_or_default() {
            let flag = format!("--{}", key.replace('_', "-"));
            let word = |wanted| if wanted { "yes" } else { "no" };
            match value {
                // Flags that need no value.
                toml::Value::Boolean(wanted) if key == "require_post_quantum" || key == "appliance" => {
                    flags.push(format!("{flag}={}", word(wanted)).into());
                }
                toml::Value::Boolean(wanted) => flags.extend([flag.into(), word(wanted).into()]),
                toml::Value::String(text) if DURATIONS.contains(&key.as_str()) => {
                    flags.extend([flag.into(), in_largest_unit(&text).unwrap_or(text).into()]);
                }
                toml::Value::String(text) => flags.extend([flag.into(), text.into()]),
                other => flags.extend([flag.into(), other.to_string().into()]),
            }
        }
        let config = self.config.iter().flat_map(|path| ["--config".into(), path.clone().into_os_string()]);
        flags.extend(config);
        flags
    }
}

/// Settings that are remembered in milliseconds.
const DURATIONS: [&str; 4] = ["code_lifetime", "clock_tolerance", "thin_vitals_after", "keep_vitals"];

/// `2h` for `7200000ms`.
fn in_largest_unit(duration: &str) -> Option<String> {
    let ms = parse_duration(duration).ok()?.as_millis();
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (length, unit) = units.into_iter().find(|(length, _)| ms.is_multiple_of(*length))?;
    Some(format!("{}{unit}", ms / length))
}

/// A gateway that is to run.
#[derive(Debug, Clone)]
pub struct Start {
    /// Its doctor.
    pub id: DoctorId,
    /// Where it keeps everything.
    pub data_dir: PathBuf,
    /// With what.
    pub settings: Settings,
    /// Whether that is another one than last time.
    pub is_changed: bool,
    /// Whether the next start shall be like it.
    pub(super) keeps: bool,
}

impl RunArgs {
    /// What was asked for. Scripts and services say all of it (`--headless --id`); for anybody else what is left out is as last time.
    ///
    /// # Errors
    /// A [`Stop`] for an unknown id, or for none where it is needed.
    pub fn start(&self) -> Result<Start, Stop> {
        let id = self.id.clone().map_or_else(|| self.only_one(), Ok)?;
        let data_dir = datadir::resolve("gateway", id.as_str(), self.data_dir.as_deref(), self.create)?;
        // Verbs are told of it, and they may be typed anywhere.
        let data_dir = std::path::absolute(&data_dir).unwrap_or(data_dir);
        let typed = self.settings.typed();
        if self.headless && self.id.is_some() {
            // A script that runs once must not decide how it goes on.
            let keeps = self.remember || !data_dir.join(LAST_START).exists();
            return Ok(Start { id, data_dir, settings: typed, is_changed: false, keeps });
        }
        let last = Settings::last(&data_dir)?.unwrap_or_default();
        let settings = typed.over(last.clone());
        Ok(Start { id, data_dir, is_changed: settings != last, settings, keeps: true })
    }

    /// The gateway whose folder this is, or the only one below the home folder.
    fn only_one(&self) -> Result<DoctorId, Stop> {
        let named = |name: &str| name.strip_prefix("gateway-").and_then(|id| id.parse().ok());
        let found = match &self.data_dir {
            Some(folder) => folder.file_name().and_then(|name| named(name.to_str()?)),
            None => match &*datadir::existing(&datadir::home()?, "gateway") {
                [only] => only.parse().ok(),
                [] => None,
                several => {
                    let ids = several.join(" or --id ");
                    return Err(exit::usage(format!(
                        "several gateways are kept here; say which: --id {ids}"
                    )));
                }
            },
        };
        found.ok_or_else(|| exit::usage("say whose gateway to run, for example: gateway --id D001"))
    }
}

impl Start {
    /// Keeps its settings for the next start, and where it listens if any port would do: clients look for it there.
    pub fn keep(&self, data_dir: &DataDir, patients: SocketAddr, wearables: SocketAddr) {
        if !self.keeps {
            return;
        }
        let mut kept = self.settings.clone();
        let ports = [(&mut kept.flags.listen, patients), (&mut kept.flags.wearable_listen, wearables)];
        for (listen, taken) in ports {
            *listen = listen.map(|typed| if typed.port() == 0 { taken } else { typed });
        }
        let text = toml::to_string(&kept).unwrap_or_default();
        if let Err(error) = data_dir.write(LAST_START, text.as_bytes()) {
            tracing::warn!(%error, "the next start will not know with what this one was made");
        }
    }

    pub(super) fn target(&self) -> Target {
        Target { id: None, data_dir: Some(self.data_dir.clone()) }
    }

    /// What messages call it.
    pub(super) fn role(&self) -> &'static str {
        if follows(&self.data_dir) { "second machine" } else { "gateway" }
    }

    /// Everything that the gateway runs with.
    ///
    /// # Errors
    /// A [`Stop`] for a settings file that is wrong or missing.
    pub fn config(&self) -> Result<Config, Stop> {
        let mut config = Config::new(self.id.clone(), self.data_dir.clone());
        crate::replication::inherit(&mut config)?;
        if let Some(path) = &self.settings.config {
            let read = ConfigFile::read(path).and_then(|file| file.apply(&mut config));
            read.map_err(|error| match self.is_changed || !self.data_dir.join(LAST_START).exists() {
                true => error,
                false => exit::reworded(
                    &error,
                    format!("{error} (the settings file of the last start; --config names another)"),
                ),
            })?;
        }
        self.settings.flags.apply(&mut config)?;
        if config.require_post_quantum && config.legacy.listen.is_some() {
            let said =
                "old devices cannot meet require_post_quantum; leave out either that or [legacy] listen";
            return Err(exit::configuration(said));
        }
        if let Some(path) = &self.settings.config {
            crate::production::check(&config, path)?;
        }
        config.announced = true;
        Ok(config)
    }

    /// The command line that starts exactly this, without a screen.
    #[must_use]
    pub fn command_line(&self) -> Vec<OsString> {
        let said = ["--headless", "--remember", "--id", self.id.as_str(), "--data-dir"].map(OsString::from);
        let folder = self.data_dir.clone().into_os_string();
        said.into_iter().chain([folder]).chain(self.settings.flags()).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    fn start(line: &str, folder: &Path) -> Start {
        let line = line.split_whitespace().map(OsString::from);
        let run = Cli::try_parse_from(line.chain(["--data-dir".into(), folder.into()])).unwrap().run;
        run.start().unwrap()
    }

    #[test]
    fn what_a_start_leaves_out_is_as_last_time_unless_a_script_says_all_of_it() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("gateway-D001");
        let line =
            "gateway --id D001 --lan --address clinic.example --keep-vitals 400d --require-post-quantum";
        let first = start(line, &folder);
        let config = first.config().unwrap();
        let on_lan = ("0.0.0.0:7300".parse().unwrap(), "0.0.0.0:7301".parse().unwrap());
        assert_eq!((config.listen, config.wearable_listen), on_lan);
        let keep = |start: &Start| {
            let data_dir = DataDir::open(&folder).unwrap();
            start.keep(&data_dir, config.listen, config.wearable_listen);
        };
        keep(&first);
        for again in ["gateway", "gateway --id D001", "gateway --headless"] {
            let again = start(again, &folder);
            assert_eq!(
                (again.id.as_str(), &again.settings, again.is_changed),
                ("D001", &first.settings, false)
            );
        }
        let other = start("gateway --mdns no --require-post-quantum=no", &folder);
        assert!(other.is_changed);
        let config = other.config().unwrap();
        assert_eq!((config.listen, config.address.as_deref()), (on_lan.0, Some("clinic.example")));
        assert_eq!((config.mdns, config.require_post_quantum), (false, false));

        let script = start("gateway --id D001 --headless", &folder);
        assert_eq!(script.settings, Settings::default());
        keep(&script);
        assert_eq!(start("gateway", &folder).settings, first.settings, "it ran once");
        fs::write(folder.join(LAST_START), "lan = 1").unwrap();
        let args = RunArgs { data_dir: Some(folder.clone()), ..RunArgs::default() };
        assert!(args.start().unwrap_err().to_string().contains("started.toml"));
    }

    #[test]
    fn a_port_that_was_free_by_chance_is_taken_again() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("gateway-D001");
        let first = start("gateway --id D001 --listen 127.0.0.1:0", &folder);
        let taken = "127.0.0.1:40000".parse().unwrap();
        first.keep(&DataDir::open(&folder).unwrap(), taken, taken);
        let config = start("gateway", &folder).config().unwrap();
        assert_eq!((config.listen, config.wearable_listen.port()), (taken, WEARABLES_PORT));
    }

    #[test]
    fn remembered_flags_are_shown_as_people_type_them() {
        let parent = tempfile::tempdir().unwrap();
        let flags = "--clock-tolerance 1500ms --code-lifetime 2h --mdns no";
        let first = start(&format!("gateway --id D001 {flags}"), &parent.path().join("gateway-D001"));
        assert_eq!(first.settings.flags().join(" ".as_ref()), flags);
    }

    #[test]
    fn what_is_started_in_the_background_is_what_was_typed() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("gateway-D001");
        let line = "gateway --id D001 --lan --mdns no --clock-tolerance 5s --require-post-quantum --config x.toml --appliance --radio r --secret-file s";
        let first = start(line, &folder);
        let line = ["gateway".into()].into_iter().chain(first.command_line());
        let second = Cli::try_parse_from(line).unwrap().run.start().unwrap();
        assert_eq!((second.data_dir, second.settings), (first.data_dir, first.settings));
    }
}
