//! Parses and validates the `[[mqtt]]` configuration sections.

use std::{io::ErrorKind, path::PathBuf};

use gateway_model::{
    actor::Actor,
    exit,
    settings::{UnsafeSetting, is_default_secret},
    text::shell_word,
};
use gateway_ward::{Ward, mqtt_monitors::Source};
use hospital::{envelope::ALL_TOPICS, keyfile};
use host::{command_line::parse_duration, exit::ExitError, file};
use mqtt::BrokerSettings;
use protocol::{
    cadence::{Cadence, Interval},
    id::WearableName,
};
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};
use zeroize::Zeroizing;

/// Maximum length of a topic filter in bytes.
const MAX_FILTER: usize = 200;

/// An `[[mqtt]]` section: a broker to publish or subscribe to. Paths are relative to the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MqttSettings {
    /// The broker's URL: `mqtts://HOST` (port 8883) or `mqtt://HOST` (port 1883).
    broker: String,
    /// The topic layout to publish: `"pico"`, `"ward"` or `"home-assistant"`.
    topics: Option<Topics>,
    /// The topic filter for receiving from MQTT monitors, such as `"hospital/+/ward/+/patient/+"`.
    subscribe: Option<String>,
    /// A file with the monitors' keys. It is imported at startup if the database has no such keys yet.
    keys: Option<PathBuf>,
    /// How often the monitors send, up to `"5m"`. Default: `"1s"`.
    #[serde(default, deserialize_with = "gateway_model::settings::length")]
    interval: Option<String>,
    /// The names of devices that take spot checks, so that their silence raises no `no data` alarm. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    spot_devices: Vec<WearableName>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    allow_plain: bool,
    /// Confirm that the broker may read published vitals. The `production` profile requires this for `topics`.
    #[serde(default)]
    broker_may_read: bool,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    ca: Option<PathBuf>,
    /// The user name for signing in to the broker.
    user: Option<String>,
    /// A file that contains the user's password.
    password_file: Option<PathBuf>,
    /// Whether `password` is set. The key is parsed only to reject it with advice to use `password_file`.
    #[serde(default, rename = "password", deserialize_with = "is_there", skip_serializing)]
    has_password: bool,
    /// A PEM file with the gateway's client certificate.
    certificate: Option<PathBuf>,
    /// A PEM file with the client certificate's private key, without a passphrase.
    certificate_key: Option<PathBuf>,
    /// In the `pico` layout, put two slashes before `Internal_Device_Data`. Default: `false`.
    double_slash: Option<bool>,
    /// In the `pico` layout, also publish IP addresses and ports. Default: `true`.
    addresses: Option<bool>,
}

fn is_there<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(from).map(|_| true)
}

/// The topic layout to publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Topics {
    Pico,
    Ward,
    HomeAssistant,
}

impl Topics {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Pico => "pico",
            Self::Ward => "ward",
            Self::HomeAssistant => "home-assistant",
        }
    }
}

/// A broker to publish to, with its credentials and topic layout.
#[derive(Debug)]
pub struct Broker {
    /// The broker's URL, normalised to lower case with an explicit port.
    pub(super) url: String,
    pub(super) login: BrokerSettings,
    pub(super) topics: Topics,
    pub(super) double_slash: bool,
    pub(super) addresses: bool,
}

impl Broker {
    /// The name of the publisher's cursors. The tabs prevent clashes with `gateway follow`, which rejects them in names.
    pub(crate) fn reader(&self) -> String {
        format!("mqtt\t{}\t{}", self.url, self.topics.name())
    }
}

/// A broker to subscribe to, with its credentials and topic filter.
#[derive(Debug)]
pub struct Subscription {
    pub(super) source: Source,
    pub(super) login: BrokerSettings,
    pub(super) filter: String,
    keys: Option<PathBuf>,
}

/// All configured brokers, validated but not yet connected.
#[derive(Debug, Default)]
pub struct Brokers {
    pub publishing: Vec<Broker>,
    pub subscriptions: Vec<Subscription>,
}

impl Brokers {
    /// Validates the `[[mqtt]]` sections.
    ///
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(settings: &[MqttSettings]) -> Result<Self, ExitError> {
        let mut all = Self::default();
        for (number, settings) in (1..).zip(settings) {
            all.add(settings)
                .map_err(|why| exit::configuration(format!("[[mqtt]] number {number}: {why}")))?;
        }
        Ok(all)
    }

    fn add(&mut self, settings: &MqttSettings) -> Result<(), String> {
        let url = settings.check()?;
        let twice = || {
            Err("an earlier section has the same broker and topics; remove one of the two [[mqtt]] sections"
                .into())
        };
        if let Some(topics) = settings.topics {
            if self.publishing.iter().any(|other| other.url == url && other.topics == topics) {
                return twice();
            }
            self.publishing.push(Broker {
                url: url.clone(),
                login: settings.login(),
                topics,
                double_slash: settings.double_slash.unwrap_or(false),
                addresses: settings.addresses.unwrap_or(true),
            });
        }
        if let Some(filter) = settings.subscribe.clone() {
            if self.subscriptions.iter().any(|other| other.source.url == url && other.filter == filter) {
                return twice();
            }
            let source =
                Source { url, cadence: settings.cadence()?, spot_devices: settings.spot_devices.clone() };
            let keys = settings.keys.clone();
            self.subscriptions.push(Subscription { source, login: settings.login(), filter, keys });
        }
        Ok(())
    }

    /// Checks that every broker accepts the login.
    pub(crate) async fn probe(&self) -> Result<(), String> {
        let logins = self
            .publishing
            .iter()
            .map(|one| &one.login)
            .chain(self.subscriptions.iter().map(|one| &one.login));
        for login in logins.collect::<Vec<_>>() {
            let id = super::reconnect::client_id(&host::entropy::random_bytes::<16>(), "test");
            mqtt::Link::open(login, &id, None).await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Imports the `keys` files if the database has never had keys. Later starts only warn if the files list new
    /// devices.
    ///
    /// # Errors
    /// If a key file cannot be imported.
    pub async fn import_keys(&self, ward: &Ward) -> Result<(), ExitError> {
        let is_first = ward.mqtt().hospital().devices.is_empty();
        let is_new = |name: &&WearableName| !ward.mqtt().hospital().devices.contains_key(*name);
        let wrong = |why: String| exit::configuration(format!("[[mqtt]] keys: {why}"));
        let mut all = keyfile::Keys::new();
        for path in self.subscriptions.iter().flat_map(|subscription| &subscription.keys) {
            let keys = match file::read_text(path, keyfile::MAX_FILE).map(Zeroizing::new) {
                Ok(text) => keyfile::parse(&text).map_err(|error| error.to_string()),
                // A missing file is not an error: the status reports that there are no keys and how to add one.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => Err(error.to_string()),
            };
            let path = shell_word(path);
            if is_first {
                all.extend(keys.map_err(|why| wrong(format!("{path}: {why}")))?);
            } else if let Some(name) = keys.unwrap_or_default().keys().find(is_new) {
                tracing::warn!(
                    "[[mqtt]] keys is imported at the first start only, and the file now has new devices ({name}); to import them, run: gateway keys import {path}"
                );
            }
        }
        if !all.is_empty() {
            let imported = ward.mqtt().import_keys(all, &Actor::program("the settings file")).await;
            imported.map_err(|why| wrong(why.to_string()))?;
        }
        Ok(())
    }
}

impl MqttSettings {
    /// Returns the file paths in this section.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let Self { ca, password_file, certificate, certificate_key, keys, .. } = self;
        [ca, password_file, certificate, certificate_key, keys].into_iter().flatten()
    }

    /// Returns the settings that the `production` profile rejects.
    pub fn unfit(&self) -> impl Iterator<Item = UnsafeSetting> {
        let password = self.login().read().ok().and_then(|access| access.password);
        let keys = self.keys.as_ref().and_then(|path| file::read_text(path, keyfile::MAX_FILE).ok());
        let keys = keys.and_then(|text| keyfile::parse(&Zeroizing::new(text)).ok()).unwrap_or_default();
        let is_plain = self.broker.trim().to_ascii_lowercase().starts_with("mqtt:");
        let all = [
            is_plain.then_some(("broker", "MQTT without TLS; use mqtts://")),
            (self.topics.is_some() && !self.broker_may_read).then_some((
                "topics",
                "published data is not encrypted with Ascon, so the broker can read it; remove the topics setting, or add broker_may_read = true",
            )),
            password.is_some_and(|password| is_default_secret(&password)).then_some((
                "password_file",
                "the password is short, or from an example; set one of at least 16 random characters on the broker and in password_file",
            )),
            keys.values().any(|entry| entry.is_active && entry.key.is_sample()).then_some((
                "keys",
                "the file has sample keys, which anyone can guess; remove the keys setting, then run: gateway keys provision DEVICE",
            )),
        ];
        all.into_iter().flatten()
    }

    fn login(&self) -> BrokerSettings {
        let Self { broker, ca, user, password_file, certificate, certificate_key, .. } = self.clone();
        BrokerSettings { broker, ca, user, password_file, certificate, certificate_key }
    }

    fn cadence(&self) -> Result<Cadence, String> {
        let Some(typed) = &self.interval else { return Ok(Cadence::UNTOLD) };
        let ms = parse_duration(typed).ok().and_then(|interval| u32::try_from(interval.as_millis()).ok());
        let ms = ms.filter(|ms| (Interval::LIVE.millis()..=Interval::LONGEST.millis()).contains(ms));
        Ok(ms
            .map(|ms| Cadence { sample_ms: ms, upload_ms: ms })
            .ok_or("interval, the time between a device's messages, must be \"1s\" to \"5m\"")?)
    }

    /// Validates the section and returns the broker's normalised URL.
    fn check(&self) -> Result<String, String> {
        if self.has_password || self.broker.contains('@') {
            return Err(
                "no password is allowed in this file; put it in a separate file, and set user and password_file".into(),
            );
        }
        let access = self.login().read()?;
        let mistake = if access.is_plain() && !self.allow_plain {
            "mqtt:// connections are unencrypted; use mqtts://, or set allow_plain = true"
        } else if self.topics.is_none() && self.subscribe.is_none() {
            "this section neither publishes nor subscribes; set topics (to publish), subscribe (to receive readings), or both"
        } else if self.topics != Some(Topics::Pico) && self.double_slash.or(self.addresses).is_some() {
            "double_slash and addresses apply only to topics = \"pico\"; leave them out"
        } else if self.subscribe.is_none()
            && (self.keys.is_some() || self.interval.is_some() || !self.spot_devices.is_empty())
        {
            "spot_devices, keys and interval require subscribe; set subscribe, or remove those settings"
        } else if !self.subscribe.as_deref().is_none_or(matches_device_topics) {
            &format!("subscribe must be \"{ALL_TOPICS}\", optionally with an id in place of a + wildcard")
        } else {
            return Ok(access.url);
        };
        Err(mistake.into())
    }
}

/// Returns whether a topic filter can match an MQTT monitor's topic.
fn matches_device_topics(filter: &str) -> bool {
    let (levels, wanted) = (filter.split('/'), ALL_TOPICS.split('/'));
    let length = levels.clone().count().cmp(&wanted.clone().count());
    let fits = |(level, wanted): (&str, &str)| {
        !level.is_empty() && (wanted == "+" || [wanted, "+", "#"].contains(&level))
    };
    mqtt::valid_filter(filter)
        && filter.len() <= MAX_FILTER
        && filter.starts_with("hospital/")
        && (length.is_eq() || length.is_lt() && filter.ends_with('#'))
        && levels.zip(wanted).all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spot_devices_reach_the_subscription() {
        let section = serde_json::json!({
            "broker": "mqtt://127.0.0.1", "allow_plain": true, "subscribe": ALL_TOPICS, "spot_devices": ["h_cuff"],
        });
        let brokers = Brokers::of(&[serde_json::from_value(section).unwrap()]).unwrap();
        assert_eq!(brokers.subscriptions[0].source.spot_devices, ["h_cuff".parse().unwrap()]);
    }
}
