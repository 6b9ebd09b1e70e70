//! Settings of a gateway: defaults, then the configuration file, then the command line. Parsed once into values that
//! cannot be wrong.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use gateway_api::scorers::ScoreSettings;
use gateway_ingest::legacy::settings::LegacySettings;
pub use gateway_integrations::metrics::MetricsSettings;
use gateway_integrations::{
    central_settings::CentralSettings,
    channel_settings::{ChannelSettings, MailSettings, NtfySettings, TelegramSettings, WebhookSettings},
    mqtt::settings::MqttSettings,
};
pub use gateway_model::settings::{CLOCK_TOLERANCE, Profile, WEB_PORT, WebListen, parse_listen};
use gateway_model::{
    exit,
    settings::{address, length},
};
use gateway_store::retention::Keep;
pub use host::command_line::parse_duration;
use host::{
    command_line::parse_address,
    exit::{Exit, Stop},
    file,
};
use protocol::id::DoctorId;
use provision::device::{CODE_LIFETIME, parse_lifetime};
use serde::{Deserialize, Serialize};

/// Default port for patients.
pub const PATIENTS_PORT: u16 = 7300;
/// Default port for wearables.
pub const WEARABLES_PORT: u16 = 7301;

/// Longest configuration file, in bytes.
pub(crate) const MAX_FILE: usize = 64 * 1_024;

/// What a gateway runs with.
#[derive(Debug, Clone)]
pub struct Config {
    pub id: DoctorId,
    /// Where it keeps everything.
    pub data_dir: PathBuf,
    /// Whether that is thrown away at its end, as the demo's: it asks for no backup.
    pub is_temporary: bool,
    /// Address of the patients' port; port 0 takes a free one.
    pub listen: SocketAddr,
    /// Address of the wearables' port; port 0 takes a free one.
    pub wearable_listen: SocketAddr,
    /// Where browsers are served; `None`: at the usual port of this machine, or at a free one.
    pub web: Option<WebListen>,
    /// Whether it is a box with a button and a hotspot.
    pub appliance: bool,
    /// The program that works that box's radio; `None`: it is simulated.
    pub radio: Option<PathBuf>,
    /// A file with the passphrase, PIN or credential of the database key.
    pub secret_file: Option<PathBuf>,
    /// That secret, wherever the program got it.
    pub secret: Option<gateway_store::keyfile::Password>,
    /// How far a client's clock may be off.
    pub clock_tolerance: Duration,
    /// Whether patients whose TLS has no post-quantum key exchange and wearables without suite 4 are refused.
    pub require_post_quantum: bool,
    /// For how long vitals are kept.
    pub keep: Keep,
    /// Under which name or address others reach it, if it was said.
    pub address: Option<String>,
    /// Whether clients on the same network find it when it has moved.
    pub mdns: bool,
    /// For how long a device's code is taken.
    pub code_lifetime: Duration,
    /// What it is run for.
    pub profile: Option<Profile>,
    /// An old peer that asks for scores.
    pub score: Option<ScoreSettings>,
    /// Old devices.
    pub legacy: LegacySettings,
    /// The port for Prometheus.
    pub metrics: MetricsSettings,
    /// MQTT brokers.
    pub mqtt: Vec<MqttSettings>,
    /// The region's centre.
    pub central: Option<CentralSettings>,
    /// Telegram, ntfy, mail and webhooks.
    pub channels: ChannelSettings,
    /// Whether verbs find it wherever its data folder is. Not a demo's: nobody's alert shall go there.
    pub announced: bool,
}

impl Config {
    /// The defaults for a doctor and a data folder.
    #[must_use]
    pub fn new(id: DoctorId, data_dir: PathBuf) -> Self {
        let loopback = |port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
        Self {
            id,
            data_dir,
            is_temporary: false,
            listen: loopback(PATIENTS_PORT),
            wearable_listen: loopback(WEARABLES_PORT),
            web: None,
            appliance: false,
            radio: None,
            secret_file: None,
            secret: None,
            clock_tolerance: CLOCK_TOLERANCE,
            require_post_quantum: false,
            keep: Keep::default(),
            address: None,
            mdns: true,
            code_lifetime: CODE_LIFETIME,
            profile: None,
            score: None,
            legacy: LegacySettings::default(),
            metrics: MetricsSettings::default(),
            mqtt: Vec::new(),
            central: None,
            channels: ChannelSettings::default(),
            announced: false,
        }
    }
}

/// The configuration file (TOML). Every key is optional and has the name of its flag.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigFile {
    /// `listen = "127.0.0.1:7300"`.
    #[serde(default, deserialize_with = "address::<_, PATIENTS_PORT>")]
    pub listen: Option<SocketAddr>,
    /// `wearable_listen = "127.0.0.1:7301"`.
    #[serde(default, deserialize_with = "address::<_, WEARABLES_PORT>")]
    pub wearable_listen: Option<SocketAddr>,
    /// `web = "127.0.0.1:8443"`, or `"off"`.
    pub web: Option<WebListen>,
    /// `appliance = false`.
    pub appliance: Option<bool>,
    /// `radio = "/usr/local/sbin/radio"`.
    pub radio: Option<PathBuf>,
    /// `secret_file = "/run/keys/vitalward"`.
    pub secret_file: Option<PathBuf>,
    /// `clock_tolerance = "30s"`.
    #[serde(default, deserialize_with = "length")]
    pub clock_tolerance: Option<String>,
    /// `require_post_quantum = false`.
    pub require_post_quantum: Option<bool>,
    /// `thin_vitals_after = "366d"`.
    #[serde(default, deserialize_with = "length")]
    pub thin_vitals_after: Option<String>,
    /// `keep_vitals = "2928d"`.
    #[serde(default, deserialize_with = "length")]
    pub keep_vitals: Option<String>,
    /// `address = "clinic.example"`.
    pub address: Option<String>,
    /// `mdns = true`.
    pub mdns: Option<bool>,
    /// `code_lifetime = "10m"`.
    #[serde(default, deserialize_with = "length")]
    pub code_lifetime: Option<String>,
    /// `profile = "production"`.
    pub profile: Option<Profile>,
    /// `[legacy]`, which has no flags.
    pub legacy: Option<LegacySettings>,
    /// `[score]`, likewise.
    pub score: Option<ScoreSettings>,
    /// `[metrics]`, likewise.
    pub metrics: Option<MetricsSettings>,
    /// `[[mqtt]]`, likewise.
    pub mqtt: Option<Vec<MqttSettings>>,
    /// `[central]`, likewise.
    pub central: Option<CentralSettings>,
    /// `[telegram]`, likewise.
    pub telegram: Option<TelegramSettings>,
    /// `[ntfy]`, likewise.
    pub ntfy: Option<NtfySettings>,
    /// `[mail]`, likewise.
    pub mail: Option<MailSettings>,
    /// `[[webhook]]`, likewise.
    pub webhook: Option<Vec<WebhookSettings>>,
}

impl ConfigFile {
    /// Reads a file.
    ///
    /// # Errors
    /// A [`Stop`] with [`Exit::Configuration`] that names the place.
    pub fn read(path: &Path) -> Result<Self, Stop> {
        let wrong = |why: String| exit::in_file(Exit::Configuration, path, why);
        let text = file::read_text(path, MAX_FILE).map_err(|error| wrong(error.to_string()))?;
        let mut read: Self = toml::from_str(&text).map_err(|error| {
            if text.lines().any(|line| line.trim() == "[mqtt]") {
                return wrong("write [[mqtt]], with two brackets, once for each broker".into());
            }
            if text.lines().any(|line| line.trim() == "[webhook]") {
                return wrong("write [[webhook]], with two brackets, once for each".into());
            }
            // Somebody may have written a broker's password into the line, and this goes to a log.
            let tables = ["mqtt", "[central]", "[score]", "telegram", "ntfy", "mail", "webhook"];
            let before = error.span().and_then(|span| text.get(..span.start));
            match before.filter(|before| tables.iter().any(|table| before.contains(table))) {
                Some(before) => wrong(format!("line {}: {}", before.split('\n').count(), error.message())),
                None => wrong(error.to_string()),
            }
        })?;
        // A service starts in another folder than whoever wrote this.
        for named in read.files() {
            *named = path.with_file_name("").join(&named);
        }
        Ok(read)
    }

    /// The files that its tables name.
    fn files(&mut self) -> Vec<&mut PathBuf> {
        let mut files = Vec::new();
        files.extend(self.legacy.iter_mut().flat_map(|legacy| &mut legacy.keys));
        files.extend(self.score.iter_mut().map(|score| &mut score.hs256_secret_file));
        files.extend(self.metrics.iter_mut().flat_map(|metrics| &mut metrics.token_file));
        files.extend(self.central.iter_mut().flat_map(CentralSettings::files));
        files.extend(self.mqtt.iter_mut().flatten().flat_map(MqttSettings::files));
        files.extend(self.telegram.iter_mut().flat_map(|one| one.ca.iter_mut().chain([&mut one.token_file])));
        files.extend(self.ntfy.iter_mut().flat_map(|one| one.ca.iter_mut().chain(&mut one.token_file)));
        files.extend(self.mail.iter_mut().flat_map(|one| one.ca.iter_mut().chain(&mut one.password_file)));
        let webhooks = self.webhook.iter_mut().flatten();
        files.extend(webhooks.flat_map(|one| one.ca.iter_mut().chain([&mut one.secret_file])));
        files
    }

    /// Puts the file's settings over the defaults.
    ///
    /// # Errors
    /// A [`Stop`] with [`Exit::Configuration`].
    pub fn apply(&self, config: &mut Config) -> Result<(), Stop> {
        let duration = |name: &str, text: &Option<String>, default: Duration| {
            let parsed = text.as_deref().map_or(Ok(default), parse_duration);
            parsed.map_err(|why| exit::configuration(format!("{name}: {why}")))
        };
        config.clock_tolerance = duration("clock_tolerance", &self.clock_tolerance, config.clock_tolerance)?;
        config.keep.all = duration("thin_vitals_after", &self.thin_vitals_after, config.keep.all)?;
        config.keep.some = duration("keep_vitals", &self.keep_vitals, config.keep.some)?;
        config.listen = self.listen.unwrap_or(config.listen);
        config.wearable_listen = self.wearable_listen.unwrap_or(config.wearable_listen);
        config.web = self.web.or(config.web);
        config.appliance = self.appliance.unwrap_or(config.appliance);
        config.radio = self.radio.clone().or_else(|| config.radio.take());
        config.secret_file = self.secret_file.clone().or_else(|| config.secret_file.take());
        config.require_post_quantum = self.require_post_quantum.unwrap_or(config.require_post_quantum);
        if let Some(address) = &self.address {
            config.address = Some(parse_reached(address).map_err(exit::configuration)?);
        }
        config.mdns = self.mdns.unwrap_or(config.mdns);
        if let Some(text) = &self.code_lifetime {
            config.code_lifetime =
                parse_lifetime(text).map_err(|why| exit::configuration(format!("code_lifetime: {why}")))?;
        }
        config.profile = self.profile.or(config.profile);
        config.score = self.score.clone().or_else(|| config.score.take());
        overlay(&mut config.legacy, &self.legacy);
        overlay(&mut config.metrics, &self.metrics);
        overlay(&mut config.mqtt, &self.mqtt);
        config.central = self.central.clone().or_else(|| config.central.take());
        let channels = &mut config.channels;
        channels.telegram = self.telegram.clone().or_else(|| channels.telegram.take());
        channels.ntfy = self.ntfy.clone().or_else(|| channels.ntfy.take());
        channels.mail = self.mail.clone().or_else(|| channels.mail.take());
        overlay(&mut channels.webhooks, &self.webhook);
        Ok(())
    }
}

/// A name or an address under which a gateway is reached: `clinic.example`, `192.0.2.7`, `[2001:db8::7]`, each with a port if that is
/// another one outside.
///
/// # Errors
/// What is wrong with the text.
pub fn parse_reached(text: &str) -> Result<String, String> {
    let text = text.trim();
    let is_whole = parse_address(text).is_ok();
    let is_host = !text.is_empty() && parse_address(&format!("{text}:1")).is_ok();
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]_".contains(c));
    if is_plain && (is_whole || is_host) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "{text:?} is no name or address of a machine; write clinic.example, 192.0.2.7 or 192.0.2.7:7300"
    ))
}

fn overlay<T: Clone>(setting: &mut T, given: &Option<T>) {
    if let Some(given) = given {
        setting.clone_from(given);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_overrides_defaults_and_unknown_keys_are_refused() {
        let mut config = Config::new("D001".parse().unwrap(), PathBuf::new());
        let file: ConfigFile = toml::from_str("listen = \"0.0.0.0:9000\"\nclock_tolerance = \"5s\"").unwrap();
        file.apply(&mut config).unwrap();
        assert_eq!((config.listen.port(), config.clock_tolerance), (9000, Duration::from_secs(5)));
        let file: ConfigFile = toml::from_str("thin_vitals_after = \"30d\"\nkeep_vitals = \"400d\"").unwrap();
        file.apply(&mut config).unwrap();
        assert_eq!([config.keep.all, config.keep.some].map(|time| time.as_secs() / 86_400), [30, 400]);
        assert!(toml::from_str::<ConfigFile>("lisen = \"0.0.0.0:9000\"").is_err());
        let file: ConfigFile = toml::from_str("clock_tolerance = 30").unwrap();
        assert!(file.apply(&mut config).unwrap_err().to_string().contains("write 500ms, 30s"));
    }

    #[test]
    fn an_address_is_read_as_people_type_it_or_they_are_shown_how() {
        for (typed, means) in [
            ("localhost:7400", "127.0.0.1:7400"),
            ("localhost", "127.0.0.1:7300"),
            ("0.0.0.0", "0.0.0.0:7300"),
            ("::1", "[::1]:7300"),
            ("[::1]:9", "[::1]:9"),
        ] {
            assert_eq!(parse_listen(typed, 7300).unwrap().to_string(), means, "{typed}");
        }
        for bad in ["", "7300", "ward", "localhost:70000", "::1:7300"] {
            assert!(parse_listen(bad, 7300).unwrap_err().contains("write 127.0.0.1:7300"), "{bad}");
        }
    }
}
