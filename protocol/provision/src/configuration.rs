//! The configuration that a gateway pushes to a device, and the device's validation of it. It contains no secrets: the
//! device generates its own private key, and a wearable's Wi-Fi credentials are sent in the pairing grant.

use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::identity::{Signature, SigningKey, VerifyingKey};
use host::command_line::parse_address;
use protocol::{credential::ClientKind, id::ClientId, pairing::initiator::Granted, time::UnixMillis};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    certificate::{Certificate, Root},
    failure::Failure,
    message::{ProvisionCommand, encode},
    rfc3339,
};

const PURPOSE: &str = "provision configuration";

/// Builds the server URL for `HOST:PORT`, with the scheme that this kind of client uses.
#[must_use]
pub fn server_url(kind: ClientKind, address: &str) -> String {
    match kind {
        ClientKind::Patient => format!("tls://{address}"),
        ClientKind::Wearable => format!("tcp://{address}"),
    }
}

/// The settings and certificates that a device needs to connect to its gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Configuration {
    /// The gateway URL that the device connects to; see [`server_url`].
    pub server_url: String,
    /// The gateway's CA certificate, DER-encoded.
    pub ca_certificate: Vec<u8>,
    /// The device's certificate, DER-encoded.
    pub client_certificate: Vec<u8>,
    /// The device's client ID.
    pub device_id: ClientId,
    /// The patient's room and bed at provisioning time, or the patient ID if there is none.
    pub bed_id: String,
    /// Creation time, which must be later than that of the device's previous configuration.
    pub timestamp: UnixMillis,
}

impl Configuration {
    /// Returns the `HOST:PORT` part of the server URL.
    #[must_use]
    pub fn address(&self) -> &str {
        self.server_url.split_once("://").map_or("", |(_, address)| address)
    }

    /// Signs the configuration with the gateway's alert-signing key, which the device pins during pairing.
    #[must_use]
    pub fn sign(self, gateway: &SigningKey) -> SignedConfiguration {
        let signature = gateway.sign(PURPOSE, &[&encode(&self)]).to_bytes().to_vec();
        SignedConfiguration { content: self, signature }
    }

    /// Verifies and returns the device's certificate, ignoring its expiry.
    ///
    /// # Errors
    /// [`Failure::Certificate`].
    pub fn certificate(&self) -> Result<Certificate, Failure> {
        let verified =
            Root::new(self.ca_certificate.clone())?.verify(&self.client_certificate, UnixMillis(0));
        verified.ok().filter(|certificate| certificate.client == self.device_id).ok_or(Failure::Certificate)
    }

    /// Returns a copy of this configuration with the renewed certificate from `order`.
    ///
    /// # Errors
    /// [`Failure::Certificate`] unless the certificate is signed by the CA, belongs to the same pairing and certifies
    /// `key`.
    pub fn renewed(
        &self,
        order: ProvisionCommand,
        key: &VerifyingKey,
    ) -> Result<(Self, Certificate), Failure> {
        let next = match order {
            ProvisionCommand::Certificate(client_certificate) => Self { client_certificate, ..self.clone() },
            ProvisionCommand::Authority(ca_certificate, client_certificate) => {
                Self { ca_certificate, client_certificate, ..self.clone() }
            }
            _ => return Err(Failure::Certificate),
        };
        let certificate = next.certificate()?;
        let fits = certificate.key == *key && certificate.login == self.certificate()?.login;
        if fits { Ok((next, certificate)) } else { Err(Failure::Certificate) }
    }
}

/// A signed configuration that the device has not yet verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedConfiguration {
    content: Configuration,
    signature: Vec<u8>,
}

impl SignedConfiguration {
    /// Verifies the signature, server URL, device ID and timestamp, and that the certificate is valid for the device's
    /// `key`.
    pub(crate) fn verify(
        self,
        granted: &Granted,
        key: &VerifyingKey,
        latest: UnixMillis,
        now: UnixMillis,
    ) -> Result<Configuration, Failure> {
        let Self { content, signature } = self;
        let is_signed = Signature::from_bytes(&signature).is_ok_and(|signature| {
            granted.gateway.alerts.verify(PURPOSE, &[&encode(&content)], &signature).is_ok()
        });
        let is_url = content.server_url.bytes().all(|c| c.is_ascii_graphic())
            && parse_address(content.address())
                .is_ok_and(|address| server_url(content.device_id.kind(), &address) == content.server_url);
        if !is_signed || !is_url || content.device_id != granted.identity.id || content.timestamp <= latest {
            return Err(Failure::Configuration);
        }
        let certificate = content.certificate()?;
        // The device's or the gateway's clock may be wrong, so the certificate counts as expired only if both agree.
        let is_good = certificate.expires >= now.min(content.timestamp);
        let is_own =
            certificate.key == *key && certificate.login == granted.identity.login.verifying_key().key_id();
        if is_good && is_own { Ok(content) } else { Err(Failure::Certificate) }
    }

    /// Returns the hash that identifies this configuration in the journal.
    #[must_use]
    pub fn hash(&self) -> String {
        hex::encode(crypto::sha256(PURPOSE, &[&encode(self)]))
    }

    /// Returns the configuration as JSON for provisioning tools.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let Self { content, signature } = self;
        json!({
            "serverUrl": content.server_url,
            "caCertificate": STANDARD.encode(&content.ca_certificate),
            "clientCertificate": STANDARD.encode(&content.client_certificate),
            "deviceId": content.device_id.to_string(),
            "bedId": content.bed_id,
            "timestamp": rfc3339(content.timestamp),
            "signature": STANDARD.encode(signature),
        })
    }
}
