//! A message on the broker: its topic, and the JSON around the vitals. Nothing outside the ciphertext is authenticated, so all of it has
//! to agree with the key that opens it.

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

/// The filter for all devices.
pub const ALL_TOPICS: &str = "hospital/+/ward/+/patient/+";
/// Longest message, in bytes: some seven times the usual one.
pub const MAX_MESSAGE: usize = 4 << 10;
/// Longest name of a ward, in bytes.
const MAX_WARD: usize = 40;

/// Why a message is dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    #[error("topic or envelope are not in the format, or it is longer than 4 KiB")]
    Malformed,
    #[error("there is no key for the device")]
    UnknownDevice,
    #[error("device id, topic and patient do not agree")]
    Mismatch,
    #[error("its key is revoked")]
    Revoked,
    #[error("its tag is wrong: it was altered, or sealed with another key")]
    AuthFailed,
    #[error("it has the old key, whose grace is over")]
    ExpiredKey,
    #[error("it came before, or is dated before all that is remembered of the device")]
    Replay,
    #[error("it holds no vitals")]
    NoVitals,
    #[error("it is not encrypted")]
    Plain,
    #[error("no timestamp is sealed with it")]
    NoTime,
    #[error("everybody can guess its key")]
    SampleKey,
    #[error("it is SIMULATED, and the patient is real")]
    Simulated,
    #[error("the device is no patient's")]
    NoPatient,
    #[error("it was shown, but the store failed")]
    NotStored,
}

impl Refusal {
    /// In JSON and in metrics, such as `auth_failed`.
    #[must_use]
    pub fn name(self) -> String {
        json::id(json!(self)).unwrap_or_default()
    }
}

/// Where a device is, as its topic says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bed {
    pub hospital: String,
    pub ward: String,
    /// The id that the hospital has for who lies there.
    pub patient: PatientId,
    /// `HOSPITAL_PATIENT`.
    pub device: WearableName,
}

impl Bed {
    /// `None` if these make no ids.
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

    /// Of a topic.
    #[must_use]
    pub fn of(topic: &[u8]) -> Option<Self> {
        let (hospital, rest) = str::from_utf8(topic).ok()?.strip_prefix("hospital/")?.split_once("/ward/")?;
        let (ward, patient) = rest.split_once("/patient/")?;
        Self::new(hospital, ward, patient)
    }

    /// Where its device publishes.
    #[must_use]
    pub fn topic(&self) -> String {
        format!("hospital/{}/ward/{}/patient/{}", self.hospital, self.ward, self.patient)
    }

    fn holds(&self, fields: Map<String, Value>) -> Result<Vitals, Refusal> {
        let vitals = Vitals::read(fields);
        if vitals.patient.as_ref().is_some_and(|patient| patient != self.patient.as_str()) {
            return Err(Refusal::Mismatch);
        }
        if vitals.values.iter().any(Option::is_some) { Ok(vitals) } else { Err(Refusal::NoVitals) }
    }
}

/// Vitals that only a key opens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sealed {
    pub nonce: Nonce,
    ciphertext: Vec<u8>,
}

impl Sealed {
    /// Seals them.
    #[must_use]
    pub fn new(vitals: &Vitals, key: &Key, nonce: Nonce) -> Self {
        Self { nonce, ciphertext: key.seal(&nonce, vitals.write().to_string().as_bytes()) }
    }

    /// Opens what came from a bed.
    ///
    /// # Errors
    /// [`Refusal::AuthFailed`] unless this is its key; [`Refusal::NoVitals`], [`Refusal::Mismatch`].
    pub fn open(&self, key: &Key, bed: &Bed) -> Result<Vitals, Refusal> {
        let clear = key.open(&self.nonce, &self.ciphertext).ok_or(Refusal::AuthFailed)?;
        bed.holds(json::parse(&clear).ok_or(Refusal::NoVitals)?)
    }
}

/// What is in an envelope.
#[derive(Debug, Clone, PartialEq)]
pub enum Content {
    Sealed(Sealed),
    /// Anybody may have written it.
    Plain(Vitals),
}

/// The payload of a message.
#[derive(Debug, Clone, PartialEq)]
pub struct Envelope {
    pub content: Content,
    /// When it left the device, if the broker has not changed that.
    pub sent: Option<UnixMillis>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Written {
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
    /// Reads what came under the topic of a bed.
    ///
    /// # Errors
    /// [`Refusal::Malformed`], [`Refusal::Mismatch`], [`Refusal::NoVitals`].
    pub fn read(payload: &[u8], bed: &Bed) -> Result<Self, Refusal> {
        let fitting = Some(payload).filter(|payload| payload.len() <= MAX_MESSAGE);
        let written: Written = fitting.and_then(json::parse).ok_or(Refusal::Malformed)?;
        let differs = |said: Value, topic: &str| json::id(said).is_some_and(|said| said != topic);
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
            Content::Plain(bed.holds(written.vitals.ok_or(Refusal::Malformed)?)?)
        };
        let sent = written.timestamp_us.as_u64().map(|micros| UnixMillis(micros / 1_000));
        Ok(Self { content, sent: sent.filter(|sent| *sent >= crate::vitals::EARLIEST) })
    }

    /// The payload for the topic of a bed; `sealing`: how long that took.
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
