//! Provisioning errors. Each message includes a remedy.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Why provisioning failed. Encoded on the wire by variant index, so the order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum Failure {
    /// The pairing code has expired, or the scanned QR code has been replaced.
    #[error("Pairing Code Expired: scan what the device shows now, or regenerate its code.")]
    CodeExpired,
    /// The pairing code is wrong or already used, or the token belongs to another device.
    #[error(
        "Invalid Pairing Code: it is not recognized, already used, or void after three wrong tries. Check it, or regenerate it at the device."
    )]
    CodeInvalid,
    /// The configuration comes from the wrong gateway, is for another device, is outdated, or cannot be stored.
    #[error(
        "Configuration Validation Failed: the device rejected the configuration, and nothing changed. Check that the device is meant for this gateway and has free disk space."
    )]
    Configuration,
    /// The device could not log in with the new configuration.
    #[error(
        "Connection Test Failed: the device cannot reach the gateway at its server URL. Check the gateway's --address and the firewall, then retry."
    )]
    ConnectionTest,
    /// A certificate or signing request is invalid.
    #[error(
        "Certificate Validation Failed: a certificate is invalid or expired. Check the clocks of gateway and device, then retry."
    )]
    Certificate,
    /// The gateway and the device cannot reach each other.
    #[error(
        "Network Error: gateway and device cannot reach each other. Check that the device shows its code and is on the gateway's network, then retry."
    )]
    Network,
}

impl Failure {
    /// Returns the machine-readable error code.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::CodeExpired => "pairing_code_expired",
            Self::CodeInvalid => "invalid_pairing_code",
            Self::Configuration => "configuration_validation_failed",
            Self::ConnectionTest => "connection_test_failed",
            Self::Certificate => "certificate_validation_failed",
            Self::Network => "network_error",
        }
    }
}
