//! `[[mqtt]]` of the settings file, and what it asks of a broker once it is checked.

use std::{io::ErrorKind, path::PathBuf};

use gateway_model::{
    actor::Actor,
    exit,
    settings::{Unfit, is_default_secret},
};
use gateway_ward::{Ward, hospital::Source};
use hospital::{envelope::ALL_TOPICS, keyfile};
use host::{command_line::parse_duration, exit::Stop, file};
use mqtt::Login;
use protocol::{
    cadence::{Cadence, Interval},
    id::WearableName,
};
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};
use zeroize::Zeroizing;

/// Longest filter, in bytes.
const MAX_FILTER: usize = 200;

/// `[[mqtt]]`. Files lie beside the settings file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MqttSettings {
    broker: String,
    topics: Option<Topics>,
    subscribe: Option<String>,
    keys: Option<PathBuf>,
    #[serde(default, deserialize_with = "gateway_model::settings::length")]
    interval: Option<String>,
    #[serde(default)]
    allow_plain: bool,
    #[serde(default)]
    broker_may_read: bool,
    ca: Option<PathBuf>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    /// Known only to be refused with what to do instead.
    #[serde(default, rename = "password", deserialize_with = "is_there", skip_serializing)]
    has_password: bool,
    certificate: Option<PathBuf>,
    certificate_key: Option<PathBuf>,
    double_slash: Option<bool>,
    addresses: Option<bool>,
}

fn is_there<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(from).map(|_| true)
}

/// Which tree a broker gets.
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

/// A broker, how to get in, and what it gets.
#[derive(Debug)]
pub struct Broker {
    /// In small letters and with its port, however it was written.
    pub(super) url: String,
    pub(super) login: Login,
    pub(super) topics: Topics,
    pub(super) double_slash: bool,
    pub(super) addresses: bool,
}

/// A broker, how to get in, and what is read from it.
#[derive(Debug)]
pub struct Subscription {
    pub(super) source: Source,
    pub(super) login: Login,
    pub(super) filter: String,
    keys: Option<PathBuf>,
}

/// All of a settings file. None is called yet.
#[derive(Debug, Default)]
pub struct Brokers {
    pub publishing: Vec<Broker>,
    pub subscriptions: Vec<Subscription>,
}

impl Brokers {
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(settings: &[MqttSettings]) -> Result<Self, Stop> {
        let mut all = Self::default();
        for (number, settings) in (1..).zip(settings) {
            all.add(settings)
                .map_err(|why| exit::configuration(format!("[[mqtt]] number {number}: {why}")))?;
        }
        Ok(all)
    }

    fn add(&mut self, settings: &MqttSettings) -> Result<(), String> {
        let url = settings.check()?;
        let twice = || Err("an earlier one has the same broker and topics; leave one out".into());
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
            let source = Source { url, cadence: settings.cadence()? };
            let keys = settings.keys.clone();
            self.subscriptions.push(Subscription { source, login: settings.login(), filter, keys });
        }
        Ok(())
    }

    /// Takes the files of `keys` if the database never had any; later it only tells where they have more.
    ///
    /// # Errors
    /// If a key file cannot be imported.
    pub async fn import_keys(&self, ward: &Ward) -> Result<(), Stop> {
        let is_first = ward.mqtt().hospital().devices.is_empty();
        let is_new = |name: &&WearableName| !ward.mqtt().hospital().devices.contains_key(*name);
        let wrong = |why: String| exit::configuration(format!("[[mqtt]] keys: {why}"));
        let mut all = keyfile::Keys::new();
        for path in self.subscriptions.iter().flat_map(|subscription| &subscription.keys) {
            let keys = match file::read_text(path, keyfile::MAX_FILE).map(Zeroizing::new) {
                Ok(text) => keyfile::parse(&text).map_err(|error| error.to_string()),
                // The status says that there is no key yet, and how to get one.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => Err(error.to_string()),
            };
            let path = path.display();
            if is_first {
                all.extend(keys.map_err(|why| wrong(format!("{path}: {why}")))?);
            } else if let Some(name) = keys.unwrap_or_default().keys().find(is_new) {
                tracing::warn!(
                    "[[mqtt]] keys counts at the first start only, and has more now ({name}); to take them: gateway keys import {path}"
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
    /// The files that it names.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let Self { ca, password_file, certificate, certificate_key, keys, .. } = self;
        [ca, password_file, certificate, certificate_key, keys].into_iter().flatten()
    }

    /// What the profile `production` refuses of it.
    pub fn unfit(&self) -> impl Iterator<Item = Unfit> {
        let password = self.login().read().ok().and_then(|access| access.password);
        let keys = self.keys.as_ref().and_then(|path| file::read_text(path, keyfile::MAX_FILE).ok());
        let keys = keys.and_then(|text| keyfile::parse(&Zeroizing::new(text)).ok()).unwrap_or_default();
        let is_plain = self.broker.trim().to_ascii_lowercase().starts_with("mqtt:");
        let all = [
            is_plain.then_some(("broker", "MQTT without TLS; write mqtts://")),
            (self.topics.is_some() && !self.broker_may_read).then_some((
                "topics",
                "what is published has no Ascon, so the broker reads it; delete this line, or add broker_may_read = true",
            )),
            password.is_some_and(|password| is_default_secret(&password)).then_some((
                "password_file",
                "the password is short, or from an example; give the broker and this file 16 random characters or more",
            )),
            keys.values().any(|entry| entry.is_active && entry.key.is_sample()).then_some((
                "keys",
                "the file has sample keys, which everybody can guess; delete this line, then: gateway keys provision DEVICE",
            )),
        ];
        all.into_iter().flatten()
    }

    fn login(&self) -> Login {
        let Self { broker, ca, user, password_file, certificate, certificate_key, .. } = self.clone();
        Login { broker, ca, user, password_file, certificate, certificate_key }
    }

    fn cadence(&self) -> Result<Cadence, String> {
        let Some(typed) = &self.interval else { return Ok(Cadence::UNTOLD) };
        let ms = parse_duration(typed).ok().and_then(|interval| u32::try_from(interval.as_millis()).ok());
        let ms = ms.filter(|ms| (Interval::LIVE.millis()..=Interval::LONGEST.millis()).contains(ms));
        Ok(ms
            .map(|ms| Cadence { sample_ms: ms, upload_ms: ms })
            .ok_or("interval says how often devices send: \"1s\" to \"5m\"")?)
    }

    /// Gives the broker's address.
    fn check(&self) -> Result<String, String> {
        if self.has_password || self.broker.contains('@') {
            return Err(
                "no password belongs in this file; set user, and password_file to a file that has it".into(),
            );
        }
        let access = self.login().read()?;
        let mistake = if access.is_plain() && !self.allow_plain {
            "over mqtt:// everybody on the way reads what the broker reads; write mqtts://, or set allow_plain = true"
        } else if self.topics.is_none() && self.subscribe.is_none() {
            "set topics to publish, subscribe to read, or both"
        } else if self.topics != Some(Topics::Pico) && self.double_slash.or(self.addresses).is_some() {
            "double_slash and addresses are for topics = \"pico\"; leave them out"
        } else if self.subscribe.is_none() && (self.keys.is_some() || self.interval.is_some()) {
            "keys and interval are for subscribe; set that, or leave them out"
        } else if !self.subscribe.as_deref().is_none_or(finds_devices) {
            &format!("subscribe is \"{ALL_TOPICS}\", or that with an id in the place of a +")
        } else {
            return Ok(access.url);
        };
        Err(mistake.into())
    }
}

/// Whether a filter lets any device's topic through.
fn finds_devices(filter: &str) -> bool {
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
