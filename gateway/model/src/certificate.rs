//! The web server's certificates.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// A certificate with its private key. It is stored in this form, so the fields must not change.
#[derive(Clone, Serialize, Deserialize)]
pub struct Certificate {
    /// The DER-encoded certificate.
    pub der: Vec<u8>,
    /// The private key, in PKCS #8 DER.
    pub key: Zeroizing<Vec<u8>>,
    /// The host names and addresses that the certificate covers.
    pub names: Vec<String>,
    /// The start of validity, in milliseconds since 1970.
    pub since: u64,
    /// The end of validity, in milliseconds since 1970.
    pub until: u64,
}

/// The certificate chain presented to browsers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Certificates {
    /// The certificate authority.
    pub authority: Certificate,
    /// The server certificate, signed by `authority`.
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
