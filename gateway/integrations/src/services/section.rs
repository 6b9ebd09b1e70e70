//! Turns a service's stored settings into a section of the configuration file, so that the same rules validate both.
//!
//! A section names a file for each secret and certificate. Stored ones become files in memory, which never reach a disk.

use std::{fs::File, io::Write, os::fd::AsRawFd};

use gateway_model::{
    configuration::{ServiceKind, ServiceSettings},
    settings::Profile,
};
use host::exit::ExitError;
use rustix::fs::{MemfdFlags, memfd_create};
use serde::Serialize;
use serde_json::{Value, from_value, json};

use crate::{
    channel_settings::{ChannelSettings, webhook_reader},
    channels::Channels,
    mqtt::settings::{Broker, Brokers, MqttSettings},
};

/// The stored values that a section reads from a file, each with the section's key.
const FILES: [(&str, &str); 6] = [
    ("password", "password_file"),
    ("token", "token_file"),
    ("secret", "secret_file"),
    ("ca", "ca"),
    ("certificate", "certificate"),
    ("certificate_key", "certificate_key"),
];
/// Maximum size of one service's values, in bytes.
const MAX_BYTES: usize = 64 * 1_024;

/// The sections of any number of services.
#[derive(Debug, Clone, Default)]
pub struct Sections {
    pub channels: ChannelSettings,
    pub mqtt: Vec<MqttSettings>,
}

impl Sections {
    /// Validates the sections, without connecting to any server.
    pub(super) fn validate(&self) -> Result<(Channels, Brokers), ExitError> {
        Ok((Channels::of(&self.channels)?, Brokers::of(&self.mqtt)?))
    }

    /// Adds other sections. Returns `None` if both have the same notification server.
    pub(super) fn joined(mut self, other: Self) -> Option<Self> {
        fn either<T>(own: Option<T>, other: Option<T>) -> Result<Option<T>, ()> {
            if own.is_some() && other.is_some() { Err(()) } else { Ok(own.or(other)) }
        }
        self.channels.mail = either(self.channels.mail, other.channels.mail).ok()?;
        self.channels.ntfy = either(self.channels.ntfy, other.channels.ntfy).ok()?;
        self.channels.telegram = either(self.channels.telegram, other.channels.telegram).ok()?;
        self.channels.webhooks.extend(other.channels.webhooks);
        self.mqtt.extend(other.mqtt);
        Some(self)
    }

    /// The names under which the store saves the cursors of the webhooks and publishers.
    pub(super) fn readers(&self) -> Vec<String> {
        let publishing = Brokers::of(&self.mqtt).unwrap_or_default().publishing;
        let webhooks = self.channels.webhooks.iter().map(|webhook| webhook_reader(&webhook.name));
        webhooks.chain(publishing.iter().map(Broker::reader)).collect()
    }

    /// The sections in the form of stored settings, for display.
    pub(super) fn services(&self) -> impl Iterator<Item = ServiceSettings> {
        fn service(kind: ServiceKind, section: &impl Serialize) -> ServiceSettings {
            let values = json!(section).as_object().cloned().unwrap_or_default();
            let name = values.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            ServiceSettings { kind, name, values }
        }
        let ChannelSettings { telegram, ntfy, mail, webhooks } = &self.channels;
        (mail.iter().map(|one| service(ServiceKind::Mail, one)))
            .chain(telegram.iter().map(|one| service(ServiceKind::Telegram, one)))
            .chain(ntfy.iter().map(|one| service(ServiceKind::Ntfy, one)))
            .chain(webhooks.iter().map(|one| service(ServiceKind::Webhook, one)))
            .chain(self.mqtt.iter().map(|one| service(ServiceKind::Mqtt, one)))
    }
}

/// A stored service's valid section. Its files exist as long as this value does.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) sections: Sections,
    files: Vec<(&'static str, File)>,
}

fn path(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

impl Section {
    pub(super) fn of(service: &ServiceSettings, profile: Option<Profile>) -> Result<Self, String> {
        let mut values = service.values.clone();
        if json!(values).to_string().len() > MAX_BYTES {
            return Err("the settings are larger than 64 kB".into());
        }
        // Otherwise an administrator could send any of the gateway's files to a server.
        if let Some(key) = values.keys().find(|key| key.ends_with("_file") || *key == "keys") {
            return Err(format!("{key}: only the configuration file can name files"));
        }
        let mut own = Self { sections: Sections::default(), files: Vec::new() };
        for (key, file_key) in FILES {
            let Some(value) = values.remove(key) else { continue };
            let text = value.as_str().ok_or_else(|| format!("{key}: must be text"))?;
            let file = memfd_create(key, MemfdFlags::CLOEXEC).map(File::from).map_err(std::io::Error::from);
            let file = file.and_then(|mut file| file.write_all(text.as_bytes()).map(|()| file));
            let file = file.map_err(|error| format!("{key}: cannot be loaded: {error}"))?;
            values.insert(file_key.into(), path(&file).into());
            own.files.push((key, file));
        }
        if service.kind == ServiceKind::Webhook {
            values.insert("name".into(), service.name.clone().into());
        }
        let (values, Sections { channels, mqtt }) = (Value::Object(values), &mut own.sections);
        let read = match service.kind {
            ServiceKind::Mail => from_value(values).map(|one| channels.mail = one),
            ServiceKind::Telegram => from_value(values).map(|one| channels.telegram = one),
            ServiceKind::Ntfy => from_value(values).map(|one| channels.ntfy = one),
            ServiceKind::Webhook => from_value(values).map(|one| channels.webhooks.push(one)),
            ServiceKind::Mqtt => from_value(values).map(|one| mqtt.push(one)),
        };
        let unfit = channels.unfit().into_iter().map(|(.., unfit)| unfit).next();
        let unfit = unfit.or_else(|| mqtt.iter().find_map(|one| one.unfit().next()));
        let unfit = unfit.filter(|_| profile == Some(Profile::Production));
        let unfit =
            unfit.map(|(key, remedy)| format!("{key}: not allowed in the production profile: {remedy}"));
        let invalid = || own.sections.validate().err().map(|error| error.to_string());
        match read.err().map(|error| error.to_string()).or_else(invalid).or(unfit) {
            Some(why) => Err(own.reword(&why)),
            None => Ok(own),
        }
    }

    /// Rewrites a message about a section and its files for the settings that were entered.
    pub(super) fn reword(&self, message: &str) -> String {
        let message =
            message.strip_prefix('[').and_then(|rest| rest.split_once(": ")).map_or(message, |(_, why)| why);
        let named =
            |text: String, (key, file): &(&str, File)| text.replace(&path(file), &format!("the {key}"));
        self.files.iter().fold(message.replace("_file", ""), named)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(values: &Value, profile: Option<Profile>) -> Result<Section, String> {
        let values = values.as_object().unwrap().clone();
        Section::of(&ServiceSettings { kind: ServiceKind::Mqtt, name: "ward".into(), values }, profile)
    }

    #[test]
    fn stored_settings_follow_the_rules_of_the_file_and_name_no_files() {
        let valid = json!({"broker": "mqtt://127.0.0.1", "topics": "ward", "allow_plain": true, "user": "u", "password": "p"});
        assert_eq!(section(&valid, None).unwrap().sections.validate().unwrap().1.publishing.len(), 1);
        assert!(section(&valid, Some(Profile::Production)).unwrap_err().contains("production profile"));
        for (key, value, expected) in [
            ("password_file", json!("secret.txt"), "password_file: only the configuration file"),
            ("keys", json!("keys.json"), "keys: only the configuration file"),
            ("password", json!(1), "password: must be text"),
            ("allow_plain", json!(false), "mqtt:// connections are unencrypted"),
            ("user", json!(null), "password is set but user is not"),
            ("colour", json!("red"), "unknown field `colour`"),
            ("user", json!("u".repeat(MAX_BYTES)), "the settings are larger"),
        ] {
            let mut values = valid.clone();
            values[key] = value;
            let why = section(&values, None).unwrap_err();
            assert!(why.starts_with(expected), "{why}");
        }
    }
}
