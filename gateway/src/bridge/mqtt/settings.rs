//! `[[mqtt]]` of the settings file, and the broker that it names once it is checked and its files are read.

use std::path::PathBuf;

use host::exit::{Exit, Stop};
use mqtt::Login;
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};

/// `[[mqtt]]`. Files lie beside the settings file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MqttSettings {
    broker: String,
    topics: Topics,
    #[serde(default)]
    allow_plain: bool,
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
pub(crate) struct Broker {
    /// In small letters and with its port, however it was written.
    pub(super) url: String,
    pub(super) login: Login,
    pub(super) topics: Topics,
    pub(super) double_slash: bool,
    pub(super) addresses: bool,
}

impl Broker {
    /// All of a settings file. None is called yet.
    pub(crate) fn all(settings: &[MqttSettings]) -> Result<Vec<Self>, Stop> {
        let mut all: Vec<Self> = Vec::new();
        for (number, settings) in (1..).zip(settings) {
            let wrong =
                |why: &str| Stop::new(Exit::Configuration, format!("[[mqtt]] number {number}: {why}"));
            let broker = settings.check().map_err(|why| wrong(&why))?;
            if all.iter().any(|other| other.url == broker.url && other.topics == broker.topics) {
                return Err(wrong("an earlier one has the same broker and topics; leave one out"));
            }
            all.push(broker);
        }
        Ok(all)
    }
}

impl MqttSettings {
    /// The files that it names.
    pub(crate) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.password_file, &mut self.certificate, &mut self.certificate_key]
            .into_iter()
            .flatten()
    }

    fn check(&self) -> Result<Broker, String> {
        if self.has_password || self.broker.contains('@') {
            return Err(
                "no password belongs in this file; set user, and password_file to a file that has it".into(),
            );
        }
        let Self { broker, ca, user, password_file, certificate, certificate_key, .. } = self.clone();
        let login = Login { broker, ca, user, password_file, certificate, certificate_key };
        let access = login.read()?;
        let mistakes = [
            (
                access.is_plain() && !self.allow_plain,
                "over mqtt:// everybody on the way reads the vitals; write mqtts://, or set allow_plain = true",
            ),
            (
                self.topics != Topics::Pico && self.double_slash.or(self.addresses).is_some(),
                "double_slash and addresses are for topics = \"pico\"; leave them out",
            ),
        ];
        if let Some((_, mend)) = mistakes.into_iter().find(|(is_made, _)| *is_made) {
            return Err(mend.into());
        }
        Ok(Broker {
            url: access.url,
            login,
            topics: self.topics,
            double_slash: self.double_slash.unwrap_or(false),
            addresses: self.addresses.unwrap_or(true),
        })
    }
}
