//! Arguments of operations, with their defaults and bounds.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;

/// Events that a console starts with. It keeps the most important of them.
pub const RECENT_EVENTS: u32 = 2_000;

/// Whose a device will be, and what it is given.
#[derive(Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(missing_debug_implementations, reason = "it holds a passphrase")]
pub struct Assignment {
    /// The patient; absent: a new bed, or for a device that is paired the one that it has.
    #[serde(default)]
    pub patient: Option<String>,
    /// Name and passphrase of the network that a wearable is given.
    #[serde(default)]
    pub network: Option<(String, String)>,
}

/// The resources that there are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = FhirKind)]
pub enum Kind {
    Patient,
    Device,
    Observation,
    Communication,
    AuditEvent,
}

impl Kind {
    pub const ALL: [Self; 5] =
        [Self::Patient, Self::Device, Self::Observation, Self::Communication, Self::AuditEvent];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| format!("{kind:?}") == name)
    }

    /// Its parameters beside `_id`, with their types.
    pub const fn parameters(self) -> &'static [(&'static str, &'static str)] {
        const PATIENT: (&str, &str) = ("patient", "reference");
        const SUBJECT: (&str, &str) = ("subject", "reference");
        match self {
            Self::Patient => &[("identifier", "token")],
            Self::Device => &[PATIENT],
            Self::Observation => {
                &[PATIENT, SUBJECT, ("code", "token"), ("category", "token"), ("date", "date")]
            }
            Self::Communication => &[PATIENT, SUBJECT, ("category", "token"), ("sent", "date")],
            Self::AuditEvent => &[PATIENT, ("type", "token"), ("date", "date")],
        }
    }
}

/// Which rows somebody looks for.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Filter {
    /// Those about the patient of this id.
    pub patient: Option<String>,
    /// What the person of this name did.
    pub person: Option<String>,
    /// From this time on.
    pub since_ms: Option<u64>,
    /// Before this time.
    pub until_ms: Option<u64>,
    /// Only that somebody was shown data of patients, or took a copy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub readings: bool,
}

impl Filter {
    /// For a row of a file what `View::search` asks of those on the disk.
    pub fn fits(&self, row: &audit::Row) -> bool {
        let happening: Value = serde_json::from_str(&row.text).unwrap_or_default();
        let names = |wanted: &Option<String>, places: [&str; 2]| {
            let named = places.iter().find_map(|place| happening.pointer(place)?.as_str());
            wanted.as_ref().is_none_or(|wanted| named.is_some_and(|named| named.eq_ignore_ascii_case(wanted)))
        };
        let is_reading = match (happening.get("event").and_then(Value::as_str), happening.get("step")) {
            (Some("read" | "record_exported"), _) => true,
            (Some("waveform_asked"), _) => happening.get("seconds").is_some_and(|seconds| seconds != 0),
            // Without `by` it is the patient who read.
            (Some("consultation"), Some(step)) => {
                (step == "read" || step == "file_opened")
                    && happening.get("by").is_some_and(|by| !by.is_null())
            }
            _ => false,
        };
        (is_reading || !self.readings)
            && (self.since_ms.unwrap_or_default()..self.until_ms.unwrap_or(u64::MAX)).contains(&row.time.0)
            && names(&self.patient, ["/patient", "/subject"])
            && names(&self.person, ["/by/person", "/by"])
    }
}

/// A stream that readers outside follow by its numbers, which only grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stream {
    /// What happened.
    Journal,
    /// Samples.
    Samples,
}

impl Stream {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Journal => "journal",
            Self::Samples => "samples",
        }
    }
}

/// A key of the gateway's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyName {
    /// Signs alerts, messages and proofs. Before `Login`: a login key goes with the alert key that was made before it.
    Alert,
    /// Proves the gateway at logins: one for patients, one for wearables.
    Login,
    /// Of the patients' port.
    Tls,
    /// Signs the certificates of provisioned devices.
    Devices,
    /// Vouches for the pages in browsers.
    Web,
    /// Seals broadcasts.
    Group,
    /// Seal samples in files: one for each patient.
    Samples,
    /// Opens the database. It changes only while the gateway is stopped.
    Database,
}

impl KeyName {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Alert,
        Self::Login,
        Self::Tls,
        Self::Devices,
        Self::Web,
        Self::Group,
        Self::Samples,
        Self::Database,
    ];

    /// As people type it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alert => "alert",
            Self::Login => "login",
            Self::Tls => "tls",
            Self::Devices => "devices",
            Self::Web => "web",
            Self::Group => "group",
            Self::Samples => "samples",
            Self::Database => "database",
        }
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// No key has this name.
#[derive(Debug, Error)]
#[error("the gateway has no key of this name")]
pub struct NoSuchKey;

impl std::str::FromStr for KeyName {
    type Err = NoSuchKey;

    fn from_str(typed: &str) -> Result<Self, NoSuchKey> {
        Self::ALL.into_iter().find(|name| name.as_str().eq_ignore_ascii_case(typed)).ok_or(NoSuchKey)
    }
}

/// How long an alert matters if nobody says so.
pub const LIFE: Duration = Duration::from_secs(24 * 3_600);

/// How long a message does.
pub const MESSAGE_LIFE: Duration = Duration::from_secs(7 * 24 * 3_600);

/// Bytes of a file that staff send or get at once.
pub const PIECE: u32 = 1 << 20;
/// Samples that a reader of many asks for at once.
pub const PAGE: u32 = 500;
