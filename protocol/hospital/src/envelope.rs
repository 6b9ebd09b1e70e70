//! The topic and JSON envelope of an MQTT monitor's message. Only the ciphertext is authenticated, so the IDs outside
//! it must match the device whose key decrypts it.

use std::time::Duration;

use base64::{Engine, prelude::BASE64_STANDARD};
use protocol::{
    id::{PatientId, WearableName},
    time::UnixMillis,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use thiserror::Error;

use crate::{Key, Vitals, json, key::Nonce};

/// The MQTT topic filter that matches all monitors.
pub const ALL_TOPICS: &str = "hospital/+/ward/+/patient/+";
/// The maximum message length in bytes, about seven times the typical length.
pub const MAX_MESSAGE: usize = 4 << 10;
/// The maximum length of a ward name, in bytes.
const MAX_WARD: usize = 40;

/// The reason for dropping an MQTT monitor's message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    #[error("the topic or envelope is malformed, or the message is longer than 4 KiB")]
    Malformed,
    #[error("there is no key for the device")]
    UnknownDevice,
    #[error("the device id, topic and patient do not match")]
    Mismatch,
    #[error("the device's key is revoked")]
    Revoked,
    #[error("authentication failed: the message was altered or encrypted with another key")]
    AuthFailed,
    #[error("the message uses an old key whose grace period has ended")]
    ExpiredKey,
    #[error("the message is a duplicate or older than the device's replay window")]
    Replay,
    #[error("the message contains no vitals")]
    NoVitals,
    #[error("the message is not encrypted")]
    Plain,
    #[error("the encrypted data has no timestamp")]
    NoTime,
    #[error("the device uses an easily guessed example key")]
    SampleKey,
    #[error("the reading is SIMULATED, but the patient is real")]
    Simulated,
    #[error("the device is not assigned to a patient")]
    NoPatient,
    #[error("the reading was displayed but could not be stored")]
    NotStored,
}

impl Refusal {
    /// The reason's name in JSON and metrics, such as `auth_failed`.
    #[must_use]
    pub fn name(self) -> String {
        json::id(json!(self)).unwrap_or_default()
    }
}

/// A monitor's location and identity, as given by its MQTT topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bed {
    pub hospital: String,
    pub ward: String,
    /// The hospital's ID for the patient in this bed.
    pub patient: PatientId,
    /// The device name, in the form `HOSPITAL_PATIENT`.
    pub device: WearableName,
}

impl Bed {
    /// Creates a bed, or returns `None` if any of the IDs is invalid.
    #[must_use]
    pub fn new(hospital: &str, ward: &str, patient: &str) -> Option<Self> {
        let is_word = |c: char| c.is_alphanumeric() || " -_.".contains(c);
        if !WearableName::is_valid(hospital)
            || !(1..=MAX_WARD).contains(&ward.len())
            || !ward.chars().all(is_word)
        {
            return None;
        }
        let (patient, device) = (patient.parse().ok()?, format!("{hospital}_{patient}").parse().ok()?);
        Some(Self { hospital: hospital.into(), ward: ward.into(), patient, device })
    }

    /// Parses a bed from an MQTT topic.
    #[must_use]
    pub fn of(topic: &[u8]) -> Option<Self> {
        let (hospital, rest) = str::from_utf8(topic).ok()?.strip_prefix("hospital/")?.split_once("/ward/")?;
        let (ward, patient) = rest.split_once("/patient/")?;
        Self::new(hospital, ward, patient)
    }

    /// The MQTT topic on which this bed's monitor publishes.
    #[must_use]
    pub fn topic(&self) -> String {
        format!("hospital/{}/ward/{}/patient/{}", self.hospital, self.ward, self.patient)
    }

    fn parse_vitals(&self, fields: Map<String, Value>) -> Result<Vitals, Refusal> {
        let vitals = Vitals::read(fields);
        if vitals.patient.as_ref().is_some_and(|patient| patient != self.patient.as_str()) {
            return Err(Refusal::Mismatch);
        }
        if vitals.values.iter().any(Option::is_some) { Ok(vitals) } else { Err(Refusal::NoVitals) }
    }
}

/// Encrypted vitals and their nonce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sealed {
    pub nonce: Nonce,
    ciphertext: Vec<u8>,
}

impl Sealed {
    /// Encrypts the vitals.
    #[must_use]
    pub fn new(vitals: &Vitals, key: &Key, nonce: Nonce) -> Self {
        Self { nonce, ciphertext: key.seal(&nonce, vitals.write().to_string().as_bytes()) }
    }

    /// Decrypts the vitals received from `bed`.
    ///
    /// # Errors
    /// [`Refusal::AuthFailed`] for a wrong key or altered data, [`Refusal::NoVitals`] if there are no values, or
    /// [`Refusal::Mismatch`] if they name another patient.
    pub fn open(&self, key: &Key, bed: &Bed) -> Result<Vitals, Refusal> {
        let clear = key.open(&self.nonce, &self.ciphertext).ok_or(Refusal::AuthFailed)?;
        bed.parse_vitals(json::parse(&clear).ok_or(Refusal::NoVitals)?)
    }
}

/// The vitals in an envelope, encrypted or not.
#[derive(Debug, Clone, PartialEq)]
pub enum Content {
    Sealed(Sealed),
    /// Unencrypted vitals, whose sender is not authenticated.
    Plain(Vitals),
}

/// The payload of an MQTT monitor's message.
#[derive(Debug, Clone, PartialEq)]
pub struct Envelope {
    pub content: Content,
    /// When the device sent the message. This is not authenticated, so the broker could alter it.
    pub sent: Option<UnixMillis>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct EnvelopeJson {
    device_id: Option<String>,
    hospital: Value,
    ward: Value,
    encrypted: bool,
    ciphertext: Option<String>,
    nonce: Option<String>,
    vitals: Option<Map<String, Value>>,
    timestamp_us: Value,
}

impl Envelope {
    /// Parses a payload received on the topic of `bed`.
    ///
    /// # Errors
    /// [`Refusal::Malformed`], [`Refusal::Mismatch`], [`Refusal::NoVitals`].
    pub fn read(payload: &[u8], bed: &Bed) -> Result<Self, Refusal> {
        let fitting = Some(payload).filter(|payload| payload.len() <= MAX_MESSAGE);
        let written: EnvelopeJson = fitting.and_then(json::parse).ok_or(Refusal::Malformed)?;
        let differs = |value: Value, topic: &str| json::id(value).is_some_and(|value| value != topic);
        if written.device_id.ok_or(Refusal::Malformed)? != bed.device.as_str()
            || differs(written.hospital, &bed.hospital)
            || differs(written.ward, &bed.ward)
        {
            return Err(Refusal::Mismatch);
        }
        let bytes = |text: Option<String>| {
            text.and_then(|text| BASE64_STANDARD.decode(text).ok()).ok_or(Refusal::Malformed)
        };
        let content = if written.encrypted {
            let nonce = bytes(written.nonce)?.try_into().map_err(|_| Refusal::Malformed)?;
            Content::Sealed(Sealed { nonce, ciphertext: bytes(written.ciphertext)? })
        } else {
            Content::Plain(bed.parse_vitals(written.vitals.ok_or(Refusal::Malformed)?)?)
        };
        let sent = written.timestamp_us.as_u64().map(|micros| UnixMillis(micros / 1_000));
        Ok(Self { content, sent: sent.filter(|sent| *sent >= crate::vitals::EARLIEST) })
    }

    /// Serialises the payload for the topic of `bed`. `sealing` is the time that encryption took.
    #[must_use]
    pub fn write(&self, bed: &Bed, sealing: Duration) -> String {
        let around = [
            ("device_id", json!(bed.device)),
            ("hospital", json!(bed.hospital)),
            ("ward", json!(bed.ward)),
            ("encrypted", json!(matches!(self.content, Content::Sealed(_)))),
            ("timestamp", json!(self.sent.map(json::time_text))),
            ("timestamp_us", json!(self.sent.map(|sent| sent.0.saturating_mul(1_000)))),
        ];
        let content = match &self.content {
            Content::Sealed(Sealed { nonce, ciphertext }) => vec![
                ("ciphertext", json!(BASE64_STANDARD.encode(ciphertext))),
                ("nonce", json!(BASE64_STANDARD.encode(nonce))),
                ("latency_encrypt_ms", json!((sealing.as_secs_f64() * 1e6).round() / 1e3)),
            ],
            Content::Plain(vitals) => vec![("vitals", vitals.write())],
        };
        around.into_iter().chain(content).collect::<Value>().to_string()
    }
}
