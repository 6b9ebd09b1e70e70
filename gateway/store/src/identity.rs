//! Who this gateway is: its first keys and TLS certificate (later ones are in [`keys`](super::keys)). It does not make them.

use std::fmt;

use crypto::{Secret, identity::SigningKey, purpose};
use gateway_model::certificate::Certificates;
use protocol::{
    credential::{ClientKind, GatewayIdentity, LoginKey},
    id::DoctorId,
};
use rusqlite::{Connection, OptionalExtension, params};
use zeroize::Zeroizing;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Text, damaged, text},
};

/// The gateway's own identity.
pub struct StoredIdentity {
    /// Ids and keys of the conversation.
    pub keys: GatewayIdentity,
    /// The self-signed TLS certificate, DER.
    pub tls_certificate: Vec<u8>,
    /// Its private key, PKCS #8 DER.
    pub tls_key: Zeroizing<Vec<u8>>,
}

impl fmt::Debug for StoredIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredIdentity").field("keys", &self.keys).finish_non_exhaustive()
    }
}

/// Refuses a database that belongs to another doctor.
pub(crate) fn check_doctor(db: &Connection, doctor: &DoctorId) -> Result<()> {
    let sql = "SELECT doctor FROM identity WHERE doctor <> ?1";
    let other = db.query_row(sql, [Text(doctor)], |row| text(row, "doctor")).optional()?;
    other.map_or(Ok(()), |other| Err(StoreError::OtherDoctor(other)))
}

impl ReadTx<'_> {
    /// The gateway's identity; `None` before the first start is complete.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if a key is none.
    pub fn identity(&self) -> Result<Option<StoredIdentity>> {
        let sql = "SELECT * FROM identity WHERE doctor = ?1";
        let Some((gateway, patient, wearable, alerts, tls_spki, tls_certificate, tls_key)) =
            self.first(sql, [Text(self.doctor)], |row| {
                Ok((
                    text(row, "gateway")?,
                    Zeroizing::new(row.get("patient_login")?),
                    Zeroizing::new(row.get("wearable_login")?),
                    Secret::<purpose::Ed25519Key>::new(row.get("alert_signing")?),
                    row.get("tls_spki")?,
                    row.get("tls_certificate")?,
                    Zeroizing::new(row.get("tls_key")?),
                ))
            })?
        else {
            return Ok(None);
        };
        let keys = GatewayIdentity {
            gateway,
            doctor: self.doctor.clone(),
            patient_login: LoginKey::from_secret(ClientKind::Patient, *patient).map_err(damaged)?,
            wearable_login: LoginKey::from_secret(ClientKind::Wearable, *wearable).map_err(damaged)?,
            alerts: SigningKey::from_secret(&alerts),
            tls_spki,
        };
        Ok(Some(StoredIdentity { keys, tls_certificate, tls_key }))
    }

    /// What browsers are shown; `None`: nothing yet.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn certificates(&self) -> Result<Option<Certificates>> {
        let sql = "SELECT certificates FROM identity WHERE doctor = ?1 AND certificates IS NOT NULL";
        let kept = self.first(sql, [Text(self.doctor)], |row| row.get("certificates").map(Zeroizing::new))?;
        kept.map(|kept: Zeroizing<Vec<u8>>| postcard::from_bytes(&kept).map_err(damaged)).transpose()
    }

    /// Whether browsers of the clinic's network are let in; `None`: nobody has said so.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn is_on_network(&self) -> Result<Option<bool>> {
        let sql = "SELECT on_network FROM identity WHERE doctor = ?1";
        Ok(self.value(sql, [Text(self.doctor)])?.flatten())
    }
}

impl WriteTx<'_> {
    /// Keeps the gateway's identity, once and for all: a second one is refused, since every client has pinned the
    /// first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if there is one.
    pub fn save_identity(&self, identity: &StoredIdentity) -> Result<()> {
        let StoredIdentity { keys, tls_certificate, tls_key } = identity;
        self.insert(
            "INSERT INTO identity (doctor, gateway, patient_login, wearable_login, alert_signing, tls_spki, tls_certificate, tls_key)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
            params![
                Text(self.doctor),
                Text(keys.gateway),
                keys.patient_login.to_secret().expose(),
                keys.wearable_login.to_secret().expose(),
                keys.alerts.to_secret().expose(),
                keys.tls_spki,
                tls_certificate,
                **tls_key,
            ],
        )?;
        Ok(())
    }

    /// Keeps what browsers are shown: devices trust it from then on.
    ///
    /// # Errors
    /// The disk's.
    pub fn save_certificates(&self, certificates: &Certificates) -> Result<()> {
        let kept = Zeroizing::new(postcard::to_allocvec(certificates).map_err(damaged)?);
        let sql = "UPDATE identity SET certificates = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), *kept])
    }

    /// Forgets what browsers are shown: they are shown something new.
    ///
    /// # Errors
    /// The disk's.
    pub fn forget_web_certificates(&self) -> Result<()> {
        self.run("UPDATE identity SET certificates = NULL WHERE doctor = ?1", [Text(self.doctor)])
    }

    /// Lets browsers of the clinic's network in, or shuts them out.
    ///
    /// # Errors
    /// The disk's.
    pub fn let_network_in(&self, on_network: bool) -> Result<()> {
        let sql = "UPDATE identity SET on_network = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), on_network])
    }
}
