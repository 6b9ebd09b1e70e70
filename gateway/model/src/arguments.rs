//! Arguments of operations, with their defaults and bounds.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;

/// The number of recent events that a console loads at start-up. It retains the most important ones.
pub const RECENT_EVENTS: u32 = 2_000;

/// The patient and Wi-Fi network to assign to a device.
#[derive(Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(missing_debug_implementations, reason = "it holds a passphrase")]
pub struct Assignment {
    /// The patient's id. If omitted, a new device gets a new bed and a paired device keeps its patient.
    #[serde(default)]
    pub patient: Option<String>,
    /// The name and passphrase of the Wi-Fi network for a wearable.
    #[serde(default)]
    pub network: Option<(String, String)>,
}

/// The supported FHIR resource types.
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

    /// The resource's FHIR search parameters other than `_id`, with their types.
    pub const fn parameters(self) -> &'static [(&'static str, &'static str)] {
        const PATIENT: (&str, &str) = ("patient", "reference");
        const SUBJECT: (&str, &str) = ("subject", "reference");
        const STATUS: (&str, &str) = ("status", "token");
        const UPDATED: (&str, &str) = ("_lastUpdated", "date");
        match self {
            Self::Patient => &[("identifier", "token"), ("active", "token"), UPDATED],
            Self::Device => &[PATIENT, STATUS],
            Self::Observation => &[
                PATIENT,
                SUBJECT,
                ("code", "token"),
                ("combo-code", "token"),
                ("component-code", "token"),
                ("category", "token"),
                STATUS,
                ("_tag", "token"),
                ("date", "date"),
                UPDATED,
            ],
            Self::Communication => {
                &[PATIENT, SUBJECT, ("category", "token"), STATUS, ("sent", "date"), UPDATED]
            }
            Self::AuditEvent => &[PATIENT, ("type", "token"), ("date", "date"), UPDATED],
        }
    }
}

/// What an imported table lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum ImportKind {
    /// Columns: name, and optionally born, room, phone, hospital number, issuer, allergies, notes, patient.
    Patients,
    /// Columns: name, role.
    Staff,
    /// Columns: name; date or days; start and end, or hours.
    Rota,
}

impl ImportKind {
    pub const fn permission(self) -> crate::permission::Permission {
        use crate::permission::Permission;
        match self {
            Self::Patients => Permission::Admit,
            Self::Staff => Permission::Staff,
            Self::Rota => Permission::Duty,
        }
    }
}

/// Search criteria for journal rows.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Filter {
    /// Only rows about the patient with this id.
    pub patient: Option<String>,
    /// Only actions by the person with this name.
    pub person: Option<String>,
    /// Only rows at or after this time, in milliseconds since 1970.
    pub since_ms: Option<u64>,
    /// Only rows before this time, in milliseconds since 1970.
    pub until_ms: Option<u64>,
    /// Only rows that record the viewing or export of patient data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub readings: bool,
}

impl Filter {
    /// Whether an exported row matches the filter. Must agree with the store's journal search.
    pub fn matches(&self, row: &audit::Row) -> bool {
        let event: Value = serde_json::from_str(&row.text).unwrap_or_default();
        let names = |wanted: &Option<String>, places: [&str; 2]| {
            let named = places.iter().find_map(|place| event.pointer(place)?.as_str());
            wanted.as_ref().is_none_or(|wanted| named.is_some_and(|named| named.eq_ignore_ascii_case(wanted)))
        };
        let is_reading = match (event.get("event").and_then(Value::as_str), event.get("step")) {
            (Some("read" | "record_exported"), _) => true,
            (Some("waveform_asked"), _) => event.get("seconds").is_some_and(|seconds| seconds != 0),
            // A row without `by` records the patient reading their own messages.
            (Some("consultation"), Some(step)) => {
                (step == "read" || step == "file_opened") && event.get("by").is_some_and(|by| !by.is_null())
            }
            _ => false,
        };
        (is_reading || !self.readings)
            && (self.since_ms.unwrap_or_default()..self.until_ms.unwrap_or(u64::MAX)).contains(&row.time.0)
            && names(&self.patient, ["/patient", "/subject"])
            && names(&self.person, ["/by/person", "/by"])
    }
}

/// A stream of rows that external readers follow by increasing row number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stream {
    /// Journal events.
    Journal,
    /// Vital-sign samples.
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

/// The name of one of the gateway's own keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyName {
    /// Signs alerts, messages and proofs. Ordered before `Login`, because each login key is tied to the preceding alert
    /// key.
    Alert,
    /// Authenticates the gateway at login. There is one key for patients and one for wearables.
    Login,
    /// The TLS key of the port for patient clients.
    Tls,
    /// Signs the certificates of provisioned devices.
    Devices,
    /// Signs the web interface's TLS certificate.
    Web,
    /// Encrypts broadcasts.
    Group,
    /// Encrypts sample files. There is one key per patient.
    Samples,
    /// Encrypts the database. It can be rotated only while the gateway is stopped.
    Database,
}

impl KeyName {
    /// Whether clients reject a copy of the gateway that lacks the current version of this key.
    #[must_use]
    pub const fn is_pinned(self) -> bool {
        matches!(self, Self::Login | Self::Alert | Self::Tls | Self::Devices)
    }

    /// All key names.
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

    /// The key's name on the command line.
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

/// The default time until an emergency alert expires.
pub const DEFAULT_ALERT_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// The default time until an announcement expires.
pub const DEFAULT_ANNOUNCEMENT_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3_600);

/// The maximum number of attachment bytes uploaded or downloaded per request.
pub const ATTACHMENT_CHUNK_BYTES: u32 = 1 << 20;
/// The number of samples to request per page in bulk reads.
pub const PAGE: u32 = 500;
