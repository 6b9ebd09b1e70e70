//! The file formats of credentials, tickets and alerts, and their validation on load. Does no I/O.

use std::{fmt, sync::Arc};

use crypto::{Secret, identity};
use protocol::{
    alert::{Stage, UnverifiedAlert},
    credential::{ClientIdentity, ClientKind, LoginKey, LoginVerifyingKey, PinnedGateway, Suite},
    handshake::resume::Ticket,
    id::{ClientId, DoctorId, PatientId},
    incarnation::SignedIncarnation,
    time::UnixMillis,
};
use provision::configuration::Configuration;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Binding, ClientCertificate, StoredAlert};

/// Secret bytes as hexadecimal digits, wiped when dropped and never shown.
struct SecretHex(Zeroizing<String>);

impl SecretHex {
    fn of(bytes: &[u8]) -> Self {
        Self(Zeroizing::new(hex::encode(bytes)))
    }

    fn bytes<const N: usize>(&self) -> Result<Zeroizing<[u8; N]>, String> {
        let mut bytes = Zeroizing::new([0; N]);
        hex::decode_to_slice(&*self.0, &mut *bytes).map_err(|error| error.to_string())?;
        Ok(bytes)
    }
}

impl fmt::Debug for SecretHex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretHex(..)")
    }
}

impl Serialize for SecretHex {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SecretHex {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self(Zeroizing::new(text)))
    }
}

/// The credentials as stored in `identity.json` and `pending.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct IdentityFile {
    patient: PatientId,
    paired: u64,
    login_key: SecretHex,
    receipt_key: SecretHex,
    gateway: StoredGateway,
    #[serde(skip_serializing_if = "Option::is_none")]
    certified: Option<StoredCertificate>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredCertificate {
    configuration: Configuration,
    key: SecretHex,
}

impl StoredCertificate {
    fn of(ClientCertificate { configuration, key }: &ClientCertificate) -> Self {
        Self { configuration: configuration.clone(), key: SecretHex::of(key.to_secret().expose()) }
    }

    fn restore(self) -> Result<ClientCertificate, String> {
        let key = identity::SigningKey::from_secret(&Secret::new(*self.key.bytes()?));
        Ok(ClientCertificate { configuration: self.configuration, key: key.into() })
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredGateway {
    id: String,
    doctor: DoctorId,
    login: String,
    alerts: String,
    tls_spki: String,
    #[serde(default)]
    life: SignedIncarnation,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former_alerts: Vec<String>,
}

impl IdentityFile {
    pub(super) fn of(binding: &Binding) -> Self {
        let Binding { patient, identity, gateway, former, life, paired, certified } = binding;
        let receipts = identity.receipts.as_ref().map(|key| SecretHex::of(key.to_secret().expose()));
        Self {
            patient: patient.clone(),
            paired: paired.0,
            certified: certified.as_ref().map(StoredCertificate::of),
            login_key: SecretHex::of(identity.login.to_secret().expose()),
            receipt_key: receipts.unwrap_or_else(|| SecretHex::of(&[])),
            gateway: StoredGateway {
                id: gateway.gateway.to_string(),
                doctor: gateway.doctor.clone(),
                login: hex::encode(gateway.login.to_bytes()),
                alerts: hex::encode(gateway.alerts.to_bytes()),
                tls_spki: hex::encode(gateway.tls_spki),
                life: life.clone(),
                former_alerts: former.iter().map(|key| hex::encode(key.to_bytes())).collect(),
            },
        }
    }

    pub(super) fn restore(self) -> Result<Binding, String> {
        let Self { patient, paired, login_key, receipt_key, gateway, certified } = self;
        let hex = |text: &str| hex::decode(text).map_err(|error| error.to_string());
        let login = LoginKey::from_secret(ClientKind::Patient, *login_key.bytes()?);
        let receipts = identity::SigningKey::from_secret(&Secret::new(*receipt_key.bytes()?));
        let alert_key = |text: &String| {
            identity::VerifyingKey::from_bytes(&hex(text)?).map_err(|error| error.to_string())
        };
        let tls_spki =
            hex(&gateway.tls_spki)?.try_into().map_err(|_| "the TLS key hash has the wrong length")?;
        Ok(Binding {
            identity: Arc::new(ClientIdentity {
                id: ClientId::Patient(patient.clone()),
                login: login.map_err(|error| error.to_string())?,
                receipts: Some(receipts),
            }),
            patient,
            gateway: PinnedGateway {
                gateway: gateway.id.parse().map_err(|_| "invalid gateway ID")?,
                doctor: gateway.doctor,
                login: LoginVerifyingKey::from_bytes(ClientKind::Patient, &hex(&gateway.login)?)
                    .map_err(|error| error.to_string())?,
                alerts: alert_key(&gateway.alerts)?,
                tls_spki,
            },
            former: gateway.former_alerts.iter().map(alert_key).collect::<Result<_, _>>()?,
            life: gateway.life,
            paired: UnixMillis(paired),
            certified: certified.map(StoredCertificate::restore).transpose()?,
        })
    }
}

/// The session ticket as stored in `ticket.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TicketFile {
    token: SecretHex,
    /// Stored as `psk` so that the first release, which expects `key`, ignores the ticket. After a downgrade it would
    /// otherwise resume the session, receive unknown messages and exit.
    #[serde(rename = "psk")]
    key: SecretHex,
    expires: u64,
    /// The message types announced when the ticket was issued. The gateway reuses them on resumption, so a client with
    /// a different set must discard the ticket.
    abilities: String,
}

fn abilities() -> String {
    hex::encode(patient_core::abilities(true).as_bytes())
}

impl TicketFile {
    pub(super) fn of(ticket: &Ticket, expires: UnixMillis) -> Self {
        let (token, key) = (SecretHex::of(&ticket.token), SecretHex::of(ticket.key.expose()));
        Self { token, key, expires: expires.0, abilities: abilities() }
    }

    pub(super) const fn expired(&self, now: UnixMillis) -> bool {
        self.expires <= now.0
    }

    pub(super) fn restore(self) -> Option<Ticket> {
        if self.abilities != abilities() {
            return None;
        }
        let (token, key) = (*self.token.bytes().ok()?, Secret::new(*self.key.bytes().ok()?));
        Some(Ticket { token, suite: Suite::Patient, key })
    }
}

/// The last gateway address, as stored in `address.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct AddressFile {
    pub(super) gateway: String,
}

/// A call for help that staff have not accepted, as stored in `call.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CallFile {
    pub(super) called: UnixMillis,
}

/// An alert as stored in `alert-ID.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct AlertFile {
    alert: String,
    seen: u64,
    acknowledged: bool,
    /// When the alert was read. The first releases do not write this field, and ignore it.
    #[serde(skip_serializing_if = "Option::is_none")]
    read: Option<u64>,
}

impl AlertFile {
    pub(super) fn of(kept: &StoredAlert) -> Self {
        Self {
            alert: hex::encode(kept.alert.encode()),
            seen: kept.seen.0,
            acknowledged: kept.stage == Stage::Acknowledged,
            read: kept.read.map(|read| read.0),
        }
    }

    pub(super) fn restore(self, gateway: &[identity::VerifyingKey]) -> Option<StoredAlert> {
        let bytes = hex::decode(self.alert).ok()?;
        let alert =
            gateway.iter().rev().find_map(|key| UnverifiedAlert::decode(&bytes).ok()?.verify(key).ok())?;
        let stage = if self.acknowledged { Stage::Acknowledged } else { Stage::Decrypted };
        Some(StoredAlert { alert, seen: UnixMillis(self.seen), stage, read: self.read.map(UnixMillis) })
    }
}
