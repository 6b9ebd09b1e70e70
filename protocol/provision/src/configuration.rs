//! What a gateway pushes to a device, and what the device checks before it keeps it. There is no private key in it: the device made
//! its own. A wearable's network travels beside it, in the grant, so that a configuration holds nothing secret.

use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::identity::{Signature, SigningKey, VerifyingKey};
use host::command_line::parse_address;
use protocol::{credential::ClientKind, id::ClientId, pairing::initiator::Granted, time::UnixMillis};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    certificate::{Certificate, Root},
    failure::Failure,
    message::{Order, encode},
    rfc3339,
};

const PURPOSE: &str = "provision configuration";

/// The server URL of a port at `HOST:PORT`.
#[must_use]
pub fn server_url(kind: ClientKind, address: &str) -> String {
    match kind {
        ClientKind::Patient => format!("tls://{address}"),
        ClientKind::Wearable => format!("tcp://{address}"),
    }
}

/// What a device needs to know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Configuration {
    /// Where it logs in: [`server_url`].
    pub server_url: String,
    /// The gateway's authority, DER.
    pub ca_certificate: Vec<u8>,
    /// Its own certificate, DER.
    pub client_certificate: Vec<u8>,
    /// Who it is.
    pub device_id: ClientId,
    /// Its patient's room and bed at that time, or else their id.
    pub bed_id: String,
    /// Later than that of any configuration which the device took before.
    pub timestamp: UnixMillis,
}

impl Configuration {
    /// `HOST:PORT` of the server URL.
    #[must_use]
    pub fn address(&self) -> &str {
        self.server_url.split_once("://").map_or("", |(_, address)| address)
    }

    /// Signed by the key that signs a gateway's alerts, which the grant pins.
    #[must_use]
    pub fn sign(self, gateway: &SigningKey) -> SignedConfiguration {
        let signature = gateway.sign(PURPOSE, &[&encode(&self)]).to_bytes().to_vec();
        SignedConfiguration { content: self, signature }
    }

    /// The device's certificate, whatever its age.
    ///
    /// # Errors
    /// [`Failure::Certificate`].
    pub fn certificate(&self) -> Result<Certificate, Failure> {
        let verified =
            Root::new(self.ca_certificate.clone())?.verify(&self.client_certificate, UnixMillis(0));
        verified.ok().filter(|certificate| certificate.client == self.device_id).ok_or(Failure::Certificate)
    }

    /// The same with the certificate that an order brings, if that is from the authority, for the same pairing, and of this key.
    ///
    /// # Errors
    /// [`Failure::Certificate`].
    pub fn renewed(&self, order: Order, key: &VerifyingKey) -> Result<(Self, Certificate), Failure> {
        let next = match order {
            Order::Certificate(client_certificate) => Self { client_certificate, ..self.clone() },
            Order::Authority(ca_certificate, client_certificate) => {
                Self { ca_certificate, client_certificate, ..self.clone() }
            }
            _ => return Err(Failure::Certificate),
        };
        let certificate = next.certificate()?;
        let fits = certificate.key == *key && certificate.login == self.certificate()?.login;
        if fits { Ok((next, certificate)) } else { Err(Failure::Certificate) }
    }
}

/// A configuration on its way, of which a device believes nothing yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedConfiguration {
    content: Configuration,
    signature: Vec<u8>,
}

impl SignedConfiguration {
    /// Checks authority, signature, id and time, and that the certificate is a good one of the device's `key`.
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
        // Either clock may be wrong: it is over only if both say so.
        let is_good = certificate.expires >= now.min(content.timestamp);
        let is_own =
            certificate.key == *key && certificate.login == granted.identity.login.verifying_key().key_id();
        if is_good && is_own { Ok(content) } else { Err(Failure::Certificate) }
    }

    /// Names it in the journal.
    #[must_use]
    pub fn hash(&self) -> String {
        hex::encode(crypto::sha256(PURPOSE, &[&encode(self)]))
    }

    /// As a technician's program is told it.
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
