//! Provisioning, devices' connections and their certificates, for a technician.

use provision::{certificate::Status, state::State};
use serde::{Deserialize, Serialize};

/// An action that a technician can take next. Each corresponds to the provisioning operation of that name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = Offered)]
pub enum ProvisioningAction {
    /// Start provisioning or re-provisioning.
    Start,
    /// Scan a QR code.
    Scan,
    /// Type a code.
    Enter,
    /// Try the last code again.
    Retry,
    /// Cancel the provisioning job.
    Cancel,
    /// Run all steps on a simulated device.
    Simulate,
}

/// The status of a user's provisioning job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct JobView {
    /// The job's current state.
    #[schema(value_type = String)]
    pub state: State,
    /// The patient to whom the device is assigned; null if a new bed will be created.
    pub patient: Option<String>,
    /// The device's serial or name, once that is known.
    pub device: Option<String>,
    /// Seconds left in which to enter a code.
    pub remaining_s: u64,
    /// How many attempts were made with the last code.
    pub attempts: u8,
    /// Why the job failed, and the remedy.
    pub error: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_code: Option<String>,
    /// The error without advice for the command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_summary: Option<String>,
    /// Milliseconds from the scan to the device's login.
    pub took_ms: Option<u64>,
    /// The configuration sent to the device.
    pub configuration: Option<serde_json::Value>,
    /// The actions available in the current state.
    pub actions: Vec<ProvisioningAction>,
}

/// A wearable or a patient's computer, and its connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DeviceView {
    /// A wearable's UUID, or the patient's id; empty while its pairing code is still unused.
    pub id: String,
    /// The name that identifies the device in commands.
    pub name: String,
    /// The kind of client: `patient` or `wearable`.
    pub kind: String,
    /// The patient to whom the device belongs.
    pub patient: Option<String>,
    /// The device's provisioning state.
    #[schema(value_type = String)]
    pub state: State,
    /// The device's serial number, if it was provisioned or has a manifest.
    pub serial: Option<String>,
    /// The first, non-secret group of characters of the device's pairing code.
    pub code_group: Option<String>,
    /// The gateway address that the device was configured with.
    pub server_url: Option<String>,
    /// The status of the device's certificate; `none` if it was paired without one.
    #[schema(value_type = String)]
    pub certificate_status: Status,
    /// When the device's certificate expires, in RFC 3339.
    pub certificate_expires: Option<String>,
    /// Whether the device is connected.
    pub connected: bool,
    /// When the device last connected or disconnected, in RFC 3339.
    pub last_connected: Option<String>,
    /// How long the device has been connected, in milliseconds.
    pub uptime_ms: Option<u64>,
    /// Bytes that the device has sent since the gateway started.
    pub bytes_sent: u64,
    /// Connections lost or refused since the gateway started, excluding restarts for updates.
    pub errors: u64,
}

/// A device certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CertificateView {
    /// The name that identifies the device in commands.
    pub name: String,
    /// The certificate's serial number, in hexadecimal.
    pub serial: String,
    /// The certificate's status.
    #[schema(value_type = String)]
    pub status: Status,
    /// When the certificate expires, in RFC 3339.
    pub expires: String,
}

/// The result of resetting a device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ResetView {
    /// The name that identified the device in commands.
    pub name: String,
    /// The number of unsent samples that the device was instructed to erase; null if no erasure was requested.
    pub erased_samples: Option<u64>,
}

/// A manifest that was imported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ManifestView {
    /// The serial number.
    pub serial: String,
    /// The device's UUID.
    pub device: String,
    /// Whether the device is simulated.
    pub simulated: bool,
    /// Whether the signature was verified with the manufacturer's key.
    pub verified: bool,
    /// Whether the manifest was new to the gateway.
    pub is_new: bool,
}
