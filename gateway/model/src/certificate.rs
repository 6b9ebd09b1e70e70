//! The web server's certificates.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// A certificate with its key. Its form on the disk is this one for good.
#[derive(Clone, Serialize, Deserialize)]
pub struct Certificate {
    /// DER.
    pub der: Vec<u8>,
    /// PKCS #8 DER.
    pub key: Zeroizing<Vec<u8>>,
    /// The names that it stands for.
    pub names: Vec<String>,
    /// From when to when it is good, in milliseconds since 1970.
    pub since: u64,
    /// See `since`.
    pub until: u64,
}

/// What browsers are shown.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Certificates {
    /// Who vouches.
    pub authority: Certificate,
    /// For what.
    pub page: Certificate,
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificate").field("names", &self.names).finish_non_exhaustive()
    }
}

/// The fingerprint of a certificate, as browsers and phones show it.
pub fn fingerprint(certificate: &[u8]) -> String {
    let digits = Sha256::digest(certificate).iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>();
    digits.join(":")
}
