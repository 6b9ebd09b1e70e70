//! Resolves which gateway to start and its settings. Flags are saved, so a manual start can omit those used last time.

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
    settings::{WebListen, is_replica_dir, parse_listen},
};
use host::{
    command_line::parse_duration,
    datadir::{self, DataDir},
    exit::ExitError,
};
use protocol::id::DoctorId;
use serde::{Deserialize, Serialize};

use crate::config::{Config, ConfigFile, ExtraConfig, PATIENTS_PORT, WEARABLES_PORT, parse_public_address};

/// The file in the data directory that stores the flags of the last start.
const LAST_START: &str = "started.toml";
/// The file that stores `--portal` of the last start. Released gateways reject unknown keys in [`LAST_START`].
const LAST_PORTAL: &str = "started-portal.txt";

/// Options for starting a gateway.
#[derive(Debug, Clone, Default, Args)]
pub struct RunArgs {
    /// The gateway's id, such as D001; optional if only one exists.
    #[arg(long)]
    pub id: Option<DoctorId>,
    /// Create a new gateway even if others exist.
    #[arg(long)]
    pub create: bool,
    /// The data directory [default: ~/.local/share/vitalward/gateway-ID].
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Settings of the gateway.
    #[command(flatten)]
    pub settings: SettingArgs,
    /// Print one JSON object per event instead of opening the console.
    #[arg(long)]
    pub headless: bool,
    /// Print plain text instead of the full-screen console, for screen readers and basic terminals.
    #[arg(long, conflicts_with = "headless")]
    pub plain: bool,
    /// Internal: run as the background process that the console starts.
    #[arg(long, hide = true, requires = "headless")]
    pub background: bool,
    /// Internal: save these flags for the next start, which a headless start normally does not.
    #[arg(long, hide = true, requires = "headless")]
    pub remember: bool,
}

/// Flags that override the configuration file.
#[derive(Debug, Clone, Default, Args)]
pub struct SettingArgs {
    /// Accept patient apps and wearables from the network, not only from this machine; `--lan=no` turns this off.
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub lan: Option<bool>,
    /// The address to listen on for patient apps; port 0 picks a free port [default: 127.0.0.1:7300].
    #[arg(long, value_name = "ADDRESS", value_parser = |text: &str| parse_listen(text, PATIENTS_PORT))]
    pub listen: Option<SocketAddr>,
    /// The address to listen on for wearables; port 0 picks a free port [default: 127.0.0.1:7301].
    #[arg(long, value_name = "ADDRESS", value_parser = |text: &str| parse_listen(text, WEARABLES_PORT))]
    pub wearable_listen: Option<SocketAddr>,
    /// The address of the web interface, or off [default: 127.0.0.1:8443, or a free port].
    #[arg(long, value_name = "ADDRESS|off")]
    pub web: Option<WebListen>,
    /// Serve the patient app to phones at this address, or off. Outside this machine it needs `[portal]` in the
    /// configuration file [default: off].
    #[arg(long, value_name = "ADDRESS|off", value_parser = parse_portal)]
    pub portal: Option<WebListen>,
    /// The host name or address that clients use to reach this machine [default: its network address].
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_public_address)]
    pub address: Option<String>,
    /// Advertise the gateway over mDNS, so that local clients find it after its address changes [default: yes].
    #[arg(long, value_name = "yes|no", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub mdns: Option<bool>,
    /// How long a device's provisioning code is valid [default: 10m].
    #[arg(long, value_name = "TIME", value_parser = provision::device::parse_lifetime)]
    pub code_lifetime: Option<Duration>,
    /// The deployment profile: production rejects insecure settings; development accepts unencrypted payloads and
    /// simulated provisioning [default: neither].
    #[arg(long, value_name = "production|development", hide_possible_values = true)]
    pub profile: Option<gateway_model::settings::Profile>,
    /// Run as an appliance, whose button opens a hotspot for Wi-Fi setup from a phone; `--appliance=no` turns this off.
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub appliance: Option<bool>,
    /// The program that controls an appliance's Wi-Fi radio [default: a SIMULATED radio].
    #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text))]
    pub radio: Option<PathBuf>,
    /// A file with the passphrase, PIN or credential that unlocks the database key [default: prompt].
    #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text))]
    pub secret_file: Option<PathBuf>,
    /// The maximum difference between a client's clock and the gateway's [default: 30s].
    #[arg(long, value_parser = parse_duration)]
    pub clock_tolerance: Option<Duration>,
    /// Reject patient apps without post-quantum TLS key exchange, and wearables without suite 4.
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    pub require_post_quantum: Option<bool>,
    /// The age at which vitals are reduced to one sample per minute for each wearable [default: 366d].
    #[arg(long, value_parser = crate::config::parse_retention)]
    pub thin_vitals_after: Option<Duration>,
    /// The retention period, after which vitals are deleted: 90d, 6mo or 8y [default: 8y].
    #[arg(long, value_parser = crate::config::parse_retention)]
    pub keep_vitals: Option<Duration>,
    /// The configuration file (TOML); flags override it.
    #[arg(long)]
    pub config: Option<PathBuf>,
}

fn parse_portal(text: &str) -> Result<WebListen, String> {
    text.parse()
        .ok()
        .filter(|listen| *listen == WebListen::Off)
        .map_or_else(|| parse_listen(text, gateway_portal::PORT).map(WebListen::At), Ok)
}

impl SettingArgs {
    fn to_settings(&self) -> Settings {
        let typed =
            |duration: Option<Duration>| duration.map(|duration| format!("{}ms", duration.as_millis()));
        Settings {
            // Save an absolute path, because the next start may have another working directory.
            config: self.config.clone().map(|path| std::path::absolute(&path).unwrap_or(path)),
            flags: ConfigFile {
                listen: self.listen,
                wearable_listen: self.wearable_listen,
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
            }
            .with_lan(self.lan),
        }
    }
}

/// The settings given on the command line, as saved for the next start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Path of the configuration file.
    pub config: Option<PathBuf>,
    /// Flags that override the configuration file.
    #[serde(default)]
    pub flags: ConfigFile,
}

impl Settings {
    /// Loads the settings saved by the last start in this data directory, if any.
    ///
    /// # Errors
    /// An [`ExitError`] if they are unreadable, because falling back to defaults could make the gateway unreachable.
    pub fn last(data_dir: &Path) -> Result<Option<Self>, ExitError> {
        let file = data_dir.join(LAST_START);
        let wrong = |why: String| {
            let message = format!(
                "{}: {why}. Fix this file, or delete it to start with the default settings",
                file.display()
            );
            exit::configuration(message)
        };
        match fs::read_to_string(&file) {
            Ok(text) => toml::from_str(&text).map(Some).map_err(|error| wrong(error.to_string())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(wrong(error.to_string())),
        }
    }

    /// Fills in unset values from `last`.
    fn with_fallback(self, last: Self) -> Self {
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

    /// Converts the settings back to command-line flags.
    #[must_use]
    pub fn flags(&self) -> Vec<OsString> {
        let mut flags: Vec<OsString> = Vec::new();
        for (key, value) in toml::Table::try_from(&self.flags).unwrap_or_default() {
            let flag = format!("--{}", key.replace('_', "-"));
            let word = |wanted| if wanted { "yes" } else { "no" };
            match value {
                // The value of these flags is optional, so it must be attached with `=`.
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

/// The settings that are saved as durations in milliseconds.
const DURATIONS: [&str; 4] = ["code_lifetime", "clock_tolerance", "thin_vitals_after", "keep_vitals"];

/// Rewrites a duration in its largest exact unit: `7200000ms` becomes `2h`.
fn in_largest_unit(duration: &str) -> Option<String> {
    let ms = parse_duration(duration).ok()?.as_millis();
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (length, unit) = units.into_iter().find(|(length, _)| ms.is_multiple_of(*length))?;
    Some(format!("{}{unit}", ms / length))
}

/// The resolved id, data directory and settings of a gateway to start.
#[derive(Debug, Clone)]
pub struct StartPlan {
    /// The gateway's id, such as D001.
    pub id: DoctorId,
    /// The gateway's data directory.
    pub data_dir: PathBuf,
    /// The flags and configuration file to start with.
    pub settings: Settings,
    /// Whether the settings differ from those of the last start.
    pub is_changed: bool,
    /// Whether to save the settings for the next start.
    pub(super) keeps: bool,
    /// Whether `--config` was given now, rather than at the last start.
    pub(super) is_config_given: bool,
    /// The value of `--portal`, which the released [`Settings`] cannot hold.
    pub(super) portal: Option<WebListen>,
}

impl RunArgs {
    /// Resolves the gateway and its settings. Scripts and services (`--headless --id`) get only the flags that they
    /// pass; otherwise omitted flags keep their last values.
    ///
    /// # Errors
    /// An [`ExitError`] if the id is unknown, or is required but missing.
    pub fn start(&self) -> Result<StartPlan, ExitError> {
        let id = self.id.clone().map_or_else(|| self.infer_id(), Ok)?;
        let data_dir = datadir::resolve("gateway", id.as_str(), self.data_dir.as_deref(), self.create)?;
        // Use an absolute path, because it is reported to commands that run in other directories.
        let data_dir = std::path::absolute(&data_dir).unwrap_or(data_dir);
        let typed = self.settings.to_settings();
        if self.headless && self.id.is_some() {
            // A one-off scripted start must not overwrite the saved settings.
            let keeps = self.remember || !data_dir.join(LAST_START).exists();
            return Ok(StartPlan {
                id,
                data_dir,
                settings: typed,
                is_changed: false,
                is_config_given: true,
                keeps,
                portal: self.settings.portal,
            });
        }
        let last = Settings::last(&data_dir)?.unwrap_or_default();
        let settings = typed.with_fallback(last.clone());
        let last_portal =
            fs::read_to_string(data_dir.join(LAST_PORTAL)).ok().and_then(|text| parse_portal(&text).ok());
        let portal = self.settings.portal.or(last_portal);
        let is_changed = settings != last || portal != last_portal;
        Ok(StartPlan {
            id,
            data_dir,
            is_changed,
            is_config_given: self.settings.config.is_some(),
            settings,
            keeps: true,
            portal,
        })
    }

    /// Infers the gateway's id from the data directory's name, or from the only existing gateway.
    fn infer_id(&self) -> Result<DoctorId, ExitError> {
        let named = |name: &str| name.strip_prefix("gateway-").and_then(|id| id.parse().ok());
        let found = match &self.data_dir {
            Some(folder) => folder.file_name().and_then(|name| named(name.to_str()?)),
            None => match &*datadir::existing(&datadir::home()?, "gateway") {
                [only] => only.parse().ok(),
                [] => None,
                several => {
                    let ids = several.join(" or --id ");
                    return Err(exit::usage(format!("several gateways exist here; select one: --id {ids}")));
                }
            },
        };
        found.ok_or_else(|| exit::usage("specify which gateway to run, for example: gateway --id D001"))
    }
}

impl StartPlan {
    /// Saves the settings for the next start. Port 0 is replaced with the actual port, because clients reconnect to it.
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
        let portal =
            self.portal.map_or(Ok(()), |portal| data_dir.write(LAST_PORTAL, String::from(portal).as_bytes()));
        if let Err(error) = data_dir.write(LAST_START, text.as_bytes()).and(portal) {
            tracing::warn!(%error, "cannot save the flags for the next start");
        }
    }

    /// Replaces port 0 of `--portal` with the port that was chosen, because phones are paired with one address.
    #[must_use]
    pub fn with_portal_at(mut self, actual: Option<SocketAddr>) -> Self {
        self.portal = self.portal.map(|typed| actual.map_or(typed, WebListen::At));
        self
    }

    pub(super) fn target(&self) -> Target {
        Target { id: None, data_dir: Some(self.data_dir.clone()) }
    }

    /// The word for this instance in messages: "gateway" or "replica".
    pub(super) fn role(&self) -> &'static str {
        if is_replica_dir(&self.data_dir) { "replica" } else { "gateway" }
    }

    /// Builds the full configuration from the defaults, the configuration file and the flags.
    ///
    /// # Errors
    /// An [`ExitError`] if the configuration file is missing or invalid.
    pub fn config(&self) -> Result<Config, ExitError> {
        let mut config = Config::new(self.id.clone(), self.data_dir.clone());
        crate::replication::inherit(&mut config)?;
        if let Some(path) = &self.settings.config {
            let read = ConfigFile::read(path).and_then(|file| file.apply(&mut config));
            read.map_err(|error| match self.is_config_given || !self.data_dir.join(LAST_START).exists() {
                true => error,
                false => exit::reworded(
                    &error,
                    format!(
                        "{error} (the configuration file of the last start; use --config to choose another)"
                    ),
                ),
            })?;
        }
        self.settings.flags.apply(&mut config)?;
        if config.require_post_quantum && config.legacy.listen.is_some() {
            let message = "legacy devices cannot meet require_post_quantum; remove either that setting or [legacy] listen";
            return Err(exit::configuration(message));
        }
        if let Some(path) = &self.settings.config {
            crate::production::check(&config, path)?;
        }
        config.announced = true;
        Ok(config)
    }

    /// Reads the sections of the configuration file that [`Self::config`] does not cover.
    ///
    /// # Errors
    /// An [`ExitError`] if the configuration file is missing or invalid.
    pub fn extra_config(&self) -> Result<ExtraConfig, ExitError> {
        let read = self.settings.config.as_deref().map(ConfigFile::read_with_extra).transpose()?;
        let (file, mut extra) = read.unwrap_or_default();
        extra.has_listen =
            [&file, &self.settings.flags].iter().any(|set| set.listen.or(set.wearable_listen).is_some());
        match self.portal {
            Some(WebListen::At(address)) => extra.portal.listen = Some(address),
            Some(WebListen::Off) => extra.portal.listen = None,
            None => {}
        }
        Ok(extra)
    }

    /// The arguments that start this gateway headless with the same settings.
    #[must_use]
    pub fn command_line(&self) -> Vec<OsString> {
        let arguments =
            ["--headless", "--remember", "--id", self.id.as_str(), "--data-dir"].map(OsString::from);
        let folder = self.data_dir.clone().into_os_string();
        let portal =
            self.portal.into_iter().flat_map(|portal| ["--portal".into(), String::from(portal).into()]);
        arguments.into_iter().chain([folder]).chain(self.settings.flags()).chain(portal).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    fn start(line: &str, folder: &Path) -> StartPlan {
        let line = line.split_whitespace().map(OsString::from);
        let run = Cli::try_parse_from(line.chain(["--data-dir".into(), folder.into()])).unwrap().run;
        run.start().unwrap()
    }

    #[test]
    fn omitted_flags_are_remembered_except_for_scripts() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("gateway-D001");
        let line =
            "gateway --id D001 --lan --address clinic.example --keep-vitals 400d --require-post-quantum";
        let first = start(line, &folder);
        let config = first.config().unwrap();
        let on_lan = ("0.0.0.0:7300".parse().unwrap(), "0.0.0.0:7301".parse().unwrap());
        assert_eq!((config.listen, config.wearable_listen), on_lan);
        let keep = |start: &StartPlan| {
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
        assert_eq!(
            start("gateway", &folder).settings,
            first.settings,
            "a scripted start leaves the saved settings unchanged"
        );
        fs::write(folder.join(LAST_START), "lan = 1").unwrap();
        let args = RunArgs { data_dir: Some(folder.clone()), ..RunArgs::default() };
        assert!(args.start().unwrap_err().to_string().contains("started.toml"));
    }

    #[test]
    fn ephemeral_port_is_reused_at_the_next_start() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("gateway-D001");
        let first = start("gateway --id D001 --listen 127.0.0.1:0", &folder);
        let taken = "127.0.0.1:40000".parse().unwrap();
        first.keep(&DataDir::open(&folder).unwrap(), taken, taken);
        let config = start("gateway", &folder).config().unwrap();
        assert_eq!((config.listen, config.wearable_listen.port()), (taken, WEARABLES_PORT));
    }

    #[test]
    fn saved_flags_are_shown_in_readable_units() {
        let parent = tempfile::tempdir().unwrap();
        let flags = "--clock-tolerance 1500ms --code-lifetime 2h --mdns no";
        let first = start(&format!("gateway --id D001 {flags}"), &parent.path().join("gateway-D001"));
        assert_eq!(first.settings.flags().join(" ".as_ref()), flags);
    }

    #[test]
    fn background_command_line_preserves_all_settings() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("gateway-D001");
        let line = "gateway --id D001 --lan --mdns no --clock-tolerance 5s --require-post-quantum --config x.toml --appliance --radio r --secret-file s";
        let first = start(line, &folder);
        let line = ["gateway".into()].into_iter().chain(first.command_line());
        let second = Cli::try_parse_from(line).unwrap().run.start().unwrap();
        assert_eq!((second.data_dir, second.settings), (first.data_dir, first.settings));
    }
}
