//! Test fixture: a gateway subscribed to a real broker, and MQTT monitors that publish to it.

use std::{fs, time::Duration};

use ::hospital::{
    Bed, Envelope, Key, Vitals,
    envelope::{ALL_TOPICS, Content, Sealed},
    keyfile::{self, Entry, Keys},
};
use host::{Clock, entropy::system_rng};
use mqtt::{BrokerSettings, Delivery, Link};
use protocol::time::UnixMillis;
use serde_json::{Value, json};

use super::{Ward, mosquitto::Mosquitto};

/// The broker's settings for the listener that the gateway and the monitors use.
pub(crate) const TLS_LISTENER: &str = "allow_anonymous true\ncertfile ca.crt\nkeyfile server.key";

/// An MQTT message's topic and payload.
pub(crate) type Message = (String, String);

pub(crate) fn now() -> UnixMillis {
    Clock::start().now().wall
}

/// Returns a reading taken now, with the given heart rate and otherwise normal values.
pub(crate) fn vitals(heart_rate: u32) -> Vitals {
    let values = [heart_rate.into(), 98.0, 120.0, 78.0, 16.0, 38.0, 21.0, 36.8, 7.2, 1.1, 95.0].map(Some);
    Vitals { values, time: Some(now()), ..Vitals::default() }
}

#[derive(Clone)]
pub(crate) struct Device {
    pub(crate) bed: Bed,
    pub(crate) key: Key,
}

impl Device {
    /// Creates the monitor `hospital_1_patient_N` with a random key.
    pub(crate) fn new(n: usize) -> Self {
        Self {
            bed: Bed::new("hospital_1", "ward_1", &format!("patient_{n}")).unwrap(),
            key: Key::random(&mut system_rng()),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.bed.device.as_str()
    }

    pub(crate) fn sealed(&self, vitals: &Vitals) -> Message {
        self.message(Content::Sealed(Sealed::new(
            vitals,
            &self.key,
            *Key::random(&mut system_rng()).expose(),
        )))
    }

    pub(crate) fn message(&self, content: Content) -> Message {
        (self.bed.topic(), Envelope { content, sent: Some(now()) }.write(&self.bed, Duration::ZERO))
    }
}

/// Returns the content of a `device_keys.json` for these devices.
pub(crate) fn key_file(devices: &[&Device]) -> String {
    let keys: Keys = devices
        .iter()
        .map(|device| (device.bed.device.clone(), Entry::new(device.key.clone(), now())))
        .collect();
    keyfile::write(&keys).to_string()
}

pub(crate) struct Hospital {
    pub(crate) ward: Ward,
    pub(crate) broker: Mosquitto,
    login: BrokerSettings,
}

impl Hospital {
    /// Starts a broker, and a gateway that subscribes over TLS 1.2 and has these devices' keys. `settings` is appended
    /// to `[[mqtt]]`. Returns `None` if mosquitto is not installed.
    pub(crate) fn open(devices: &[&Device], settings: &str, options: &[&str]) -> Option<Self> {
        Self::with(devices, settings, |config| Some(Ward::open_with(&[config, options].concat())))
    }

    /// Like `open`, but `start` launches the gateway with the options that it is given.
    pub(crate) fn with(
        devices: &[&Device],
        settings: &str,
        start: impl FnOnce(&[&str]) -> Option<Ward>,
    ) -> Option<Self> {
        let mut broker = Mosquitto::new()?;
        let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let (url, folder) = (format!("mqtts://127.0.0.1:{}", broker.port), broker.spot.path().to_owned());
        let settings = format!(
            "[[mqtt]]\nbroker = '{url}'\nca = 'ca.crt'\nsubscribe = '{ALL_TOPICS}'\nkeys = 'device_keys.json'\n{settings}"
        );
        let older =
            "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nMaxProtocol = TLSv1.2\n";
        for (name, text) in [
            ("ca.crt", certified.cert.pem()),
            ("server.key", certified.signing_key.serialize_pem()),
            ("openssl.cnf", older.into()),
            ("device_keys.json", key_file(devices)),
            ("gateway.toml", settings),
        ] {
            fs::write(folder.join(name), text).unwrap();
        }
        broker.start(TLS_LISTENER);
        broker.open();
        let file = folder.join("gateway.toml");
        let ward = start(&["--config", file.to_str().unwrap()])?;
        ward.gateway().wait(&json!({"event": "mqtt", "connected": true}));
        Some(Self {
            ward,
            broker,
            login: BrokerSettings {
                broker: url,
                ca: Some(folder.join("ca.crt")),
                ..BrokerSettings::default()
            },
        })
    }

    /// Publishes messages and waits until the broker has received them.
    pub(crate) fn publish(&self, messages: impl IntoIterator<Item = Message>) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let mut link = Link::open(&self.login, "devices", None).await.unwrap();
            for (topic, payload) in messages {
                link.publish(topic, payload, Delivery::Queued);
                if link.is_full() {
                    link.confirm().await.unwrap();
                }
            }
            link.close().await.ok();
        });
    }

    /// Publishes a message and waits for the patient's next `vitals` event, which it returns.
    #[track_caller]
    pub(crate) fn publish_and_expect_stored(&self, patient: &str, message: Message) -> Value {
        self.publish([message]);
        self.ward.gateway().wait(&json!({"event": "vitals", "patient": patient}))
    }

    /// Publishes a message and waits for its `dropped` event. Use it only for the first drop with each reason.
    #[track_caller]
    pub(crate) fn publish_and_expect_dropped(&self, reason: &str, message: Message) -> Value {
        self.publish([message]);
        self.ward.gateway().wait(&json!({"event": "dropped", "reason": reason}))
    }
}
