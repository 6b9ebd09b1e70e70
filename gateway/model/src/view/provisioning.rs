//! Provisioning, devices' connections and their certificates, for a technician.

use provision::{certificate::Status, state::State};
use serde::{Deserialize, Serialize};

/// What a technician can do next; each is the request of that name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Offered {
    /// Begin, also to re-provision.
    Start,
    /// Scan a QR code.
    Scan,
    /// Type a code.
    Enter,
    /// Try the last code again.
    Retry,
    /// Give up.
    Cancel,
    /// Run all steps on a simulated device.
    Simulate,
}

/// How one person's provisioning stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct JobView {
    /// How far it is.
    #[schema(value_type = String)]
    pub state: State,
    /// Whose the device will be, or is; null: a new bed's.
    pub patient: Option<String>,
    /// The device's serial or name, once that is known.
    pub device: Option<String>,
    /// Seconds for which a code is still taken.
    pub remaining_s: u64,
    /// How many attempts were made with the last code.
    pub attempts: u8,
    /// Why it failed, and what to do.
    pub error: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_code: Option<String>,
    /// The error without advice for the command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_summary: Option<String>,
    /// Milliseconds from the scan to the device's login.
    pub took_ms: Option<u64>,
    /// What the device was given.
    pub configuration: Option<serde_json::Value>,
    /// What this state allows.
    pub actions: Vec<Offered>,
}

/// A wearable or a patient's computer, and its connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DeviceView {
    /// A wearable's UUID, or the patient's id; empty while only a code waits for it.
    pub id: String,
    /// What verbs call it.
    pub name: String,
    /// `patient` or `wearable`.
    pub kind: String,
    /// Whose it is.
    pub patient: Option<String>,
    /// How far it is.
    #[schema(value_type = String)]
    pub state: State,
    /// What it calls itself, if it was provisioned or has a manifest.
    pub serial: Option<String>,
    /// The first group of the code that it was provisioned with, which is public.
    pub code_group: Option<String>,
    /// Where it was told to log in.
    pub server_url: Option<String>,
    /// How its certificate stands; `none`: it was paired without one.
    #[schema(value_type = String)]
    pub certificate_status: Status,
    /// When that ends, RFC 3339.
    pub certificate_expires: Option<String>,
    /// Whether it is in session.
    pub connected: bool,
    /// When it last logged in or left, RFC 3339.
    pub last_connected: Option<String>,
    /// For how long it is in session.
    pub uptime_ms: Option<u64>,
    /// Bytes that it has sent in sessions since the gateway started.
    pub bytes_sent: u64,
    /// Connections that were lost or refused since then; a restart for an update is none.
    pub errors: u64,
}

/// A certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CertificateView {
    /// What verbs call its device.
    pub name: String,
    /// Its number, in hexadecimal.
    pub serial: String,
    /// How it stands.
    #[schema(value_type = String)]
    pub status: Status,
    /// When it ends, RFC 3339.
    pub expires: String,
}

/// A device that belongs to nobody any more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ResetView {
    /// What verbs called it.
    pub name: String,
    /// Samples that it had not sent when it was told to erase them; null: it was not told so.
    pub erased_samples: Option<u64>,
}

/// A manifest that was imported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ManifestView {
    /// The serial number.
    pub serial: String,
    /// The device's UUID.
    pub device: String,
    /// Whether the device is a program.
    pub simulated: bool,
    /// Whether the maker's key was given, and had signed it.
    pub verified: bool,
    /// Whether the gateway did not know it yet.
    pub is_new: bool,
}
