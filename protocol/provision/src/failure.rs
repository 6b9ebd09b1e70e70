//! The six ways in which a provisioning fails, each with what to do next.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Why a provisioning failed. On the wire it is its place in this list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum Failure {
    /// The code's time is over, or the QR code is not the one that is shown.
    #[error("Pairing Code Expired: scan what the device shows now, or regenerate its code.")]
    CodeExpired,
    /// The code is wrong or used, or the token is not the device's.
    #[error(
        "Invalid Pairing Code: it is not recognized, already used, or void after three wrong tries. Check it, or regenerate it at the device."
    )]
    CodeInvalid,
    /// The configuration is not from that gateway, not for this device, older than the last, or cannot be kept.
    #[error(
        "Configuration Validation Failed: the device did not take it, and nothing changed. Check that it is meant for this gateway and has room on its disk."
    )]
    Configuration,
    /// No login with the new configuration.
    #[error(
        "Connection Test Failed: the device does not reach the gateway at its server URL. Check the gateway's --address and the firewall, then retry."
    )]
    ConnectionTest,
    /// A certificate or its request is no good.
    #[error(
        "Certificate Validation Failed: a certificate is invalid or expired. Check the clocks of gateway and device, then retry."
    )]
    Certificate,
    /// Gateway and device do not reach each other.
    #[error(
        "Network Error: gateway and device do not reach each other. Check that the device shows its code and is on the gateway's network, then retry."
    )]
    Network,
}

impl Failure {
    /// The cause in a word, for programs.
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
