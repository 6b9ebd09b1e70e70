//! The Wi-Fi credentials that a wearable receives during pairing. The passphrase is never displayed and is wiped on
//! drop.

use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::Zeroizing;

/// The maximum length of a Wi-Fi network name, in bytes (IEEE 802.11).
pub const MAX_SSID: usize = 32;
/// The maximum passphrase length, in bytes. WPA2 allows 63 characters or a 64-digit hexadecimal key; WPA3 allows more.
pub const MAX_PASSPHRASE: usize = 128;
/// The minimum passphrase length, in bytes (WPA2).
pub const MIN_PASSPHRASE: usize = 8;

/// The reason why Wi-Fi credentials are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum NetworkError {
    /// The network name is invalid.
    #[error("network name must be 1 to 32 bytes, no control characters")]
    Ssid,
    /// The passphrase is invalid.
    #[error("the passphrase must be 8 to 128 printable ASCII characters, or empty for an open network")]
    Passphrase,
}

/// A network's name and passphrase.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(String, String)")]
pub struct NetworkCredentials {
    ssid: String,
    #[serde(serialize_with = "expose")]
    passphrase: Zeroizing<String>,
}

impl NetworkCredentials {
    /// Validates Wi-Fi credentials. An open network has an empty passphrase.
    ///
    /// # Errors
    /// [`NetworkError`] if the name or passphrase is invalid.
    pub fn new(ssid: String, passphrase: Zeroizing<String>) -> Result<Self, NetworkError> {
        if ssid.is_empty() || ssid.len() > MAX_SSID || ssid.chars().any(char::is_control) {
            return Err(NetworkError::Ssid);
        }
        let length = passphrase.len();
        let printable = passphrase.chars().all(|c| matches!(c, ' '..='~'));
        if !printable || !(length == 0 || (MIN_PASSPHRASE..=MAX_PASSPHRASE).contains(&length)) {
            return Err(NetworkError::Passphrase);
        }
        Ok(Self { ssid, passphrase })
    }

    /// The network's name.
    #[must_use]
    pub fn ssid(&self) -> &str {
        &self.ssid
    }

    /// Exposes the passphrase, for the radio or for encryption. Never log it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.passphrase
    }
}

impl TryFrom<(String, String)> for NetworkCredentials {
    type Error = NetworkError;
    fn try_from((ssid, passphrase): (String, String)) -> Result<Self, NetworkError> {
        Self::new(ssid, Zeroizing::new(passphrase))
    }
}

fn expose<S: serde::Serializer>(passphrase: &Zeroizing<String>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(passphrase)
}

impl fmt::Debug for NetworkCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NetworkCredentials({:?}, passphrase hidden)", self.ssid)
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, string::ToString};

    use super::*;
    use crate::codec;

    fn credentials(ssid: &str, passphrase: &str) -> Result<NetworkCredentials, NetworkError> {
        NetworkCredentials::new(ssid.into(), Zeroizing::new(passphrase.into()))
    }

    #[test]
    fn only_valid_wifi_credentials_are_accepted() {
        let (name, key, password) = ("x".repeat(32), "0f".repeat(32), "p".repeat(128));
        for (ssid, passphrase) in [("ward", "correct horse"), ("ward", ""), (&name, &key), (&name, &password)]
        {
            let good = credentials(ssid, passphrase).unwrap();
            assert_eq!(codec::decode::<NetworkCredentials>(&codec::encode(&good)).unwrap(), good);
            assert!(!format!("{good:?}").contains("horse"));
        }
        for ssid in ["", "a\nb", &"x".repeat(33)] {
            assert_eq!(credentials(ssid, ""), Err(NetworkError::Ssid));
        }
        for passphrase in ["short12", "tabs\tare out", "übermäßig", &"p".repeat(129)] {
            assert_eq!(credentials("ward", passphrase), Err(NetworkError::Passphrase));
            let bytes = codec::encode(&("ward".to_string(), passphrase.to_string()));
            assert!(codec::decode::<NetworkCredentials>(&bytes).is_err());
        }
    }
}
